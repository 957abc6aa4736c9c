"""One topic of a user's cluster as the audit sees it: its settings, the lines that set them, and its guarantees.

No server is needed.
"""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Any, Final

import msgspec

from checkers.declarations.claims import Claims
from checkers.declarations.remedy import MODE, ZONES, Remedy
from lab.advice.advisors import advisor_of
from lab.advice.config_parsing.configuration import Configuration
from lab.advice.config_parsing.editing import Changing, Editing, Spelling
from lab.advice.config_parsing.inventory import Client, Holder, Location, TopicId, Unbuilt
from lab.advice.config_parsing.unwrapping import Form
from lab.advice.findings.finding import Fix
from lab.errors import PlanError
from lab.plan.mistakes import value_at
from lab.plan.plan import Load, Plan
from lab.plan.plan_from_tables import plan_from_tables
from lab.plan.settings.assignments import (
    SETTING_TABLES,
    Assignment,
    Layer,
    Origin,
    assignments_in,
    role_and_key,
    slot_of,
)
from lab.plan.settings.declared import Scope
from lab.plan.settings.resolved import Resolved
from lab.plan.settings.sentences import EMPTY, shown_text
from lab.stages.checking.remedied import lacking_changes, with_changes
from lab.systems.interface.modes import mode_named
from lab.systems.registry import driver_of

_VARIABLE: Final = re.compile(r"[A-Z][A-Z0-9]*_[A-Z0-9_]+")


@dataclass(frozen=True)
class Subject:
    """It has the user's values, including those that the lab would leave out. `shape` has no settings that count."""

    configuration: Configuration
    shape: Plan
    assignments: Sequence[Assignment]  # of two in one slot, the later one counts
    origins: Mapping[str, Sequence[Location]]
    unbuilt: Unbuilt
    holders: Mapping[str, Sequence[Holder]]
    is_spread: bool = False  # advice has replaced the user's placement with an even one
    topic: str = ""  # its name; empty for one with the defaults

    @cached_property
    def plan(self) -> Plan:
        """The cluster with these settings."""
        tables: dict[str, Any] = {name: {} for name in SETTING_TABLES}
        for one in self.assignments:
            if one.slot is not None:
                tables[one.slot[0]][one.slot[1]] = one.text
        return msgspec.structs.replace(self.shape, **tables)

    @cached_property
    def values(self) -> Resolved:
        """The values in force."""
        origins = {one.slot: one.origin for one in self.assignments if one.slot is not None}
        return driver_of(self.shape).resolved_settings(self.plan, origins)

    @cached_property
    def claims(self) -> Claims:
        """What the system claims. Raises PlanError for settings that cannot work."""
        try:
            return advisor_of(self.shape).stated_claims(self.plan, self.values)
        except (ValueError, ArithmeticError) as error:
            raise PlanError(str(error)) from None

    def with_values(self, values: Iterable[Assignment], without: Iterable[str] = ()) -> Subject:
        """Return the subject with further values, and without its own for the settings with these keys."""
        names = {*map(self.name_of, without)}
        kept = [one for one in self.assignments if not names or self.name_of(one.key) not in names]
        return replace(self, assignments=[*kept, *values])

    def changed(self, changes: Mapping[str, str]) -> Subject:
        """Return the subject with changes in the flat form of a `Remedy`. Raises PlanError if they cannot work."""
        remedy = Remedy.from_table(changes)
        if remedy.topology.pop(ZONES, None):
            return replace(self, is_spread=True).changed(remedy.changes)
        if remedy.topology:
            return self._with_topology(Remedy(topology=remedy.topology)).changed(remedy.settings)
        values = [Assignment(key, text, Origin(Layer.OPTION), slot=slot_of(key)) for key, text in changes.items()]
        changed = self.with_values(values, without=changes)
        _ = changed.claims
        return changed

    def lacking(self, settings: Mapping[str, str]) -> dict[str, str]:
        """Return those of these changes that are not in force."""
        return lacking_changes(self.shape, self.values, settings)

    def _with_topology(self, remedy: Remedy) -> Subject:
        """Return the subject with a remedy's mode and numbers of nodes.

        Another mode may remove settings, and add some.
        """
        nodes = {name: getattr(self.shape.cluster, name) for name in ("replicas", "roles", "mode")}
        before = {**self.configuration.tables, **{name: getattr(self.plan, name) for name in SETTING_TABLES}}
        before = with_changes(before | {"cluster": {**before.get("cluster", {}), **nodes}}, {})
        after = with_changes(before, remedy.changes)
        kept = [one for one in self.assignments if one.slot is None or value_at(after, one.slot) is not None]
        added = [one for one in assignments_in(after) if one.slot and one.text != value_at(before, one.slot)]
        cluster = plan_from_tables(after)[0].cluster
        shape = driver_of(self.shape).with_needs(msgspec.structs.replace(self.shape, cluster=cluster))
        return replace(self, shape=shape, assignments=[*kept, *added])

    def given_value(self, setting: str) -> str | None:
        """Return the value that the user's files or options give a setting."""
        value = self.values.in_force(setting)
        return value.text if value is not None and value.is_given else None

    def has_line(self, key: str, value: str) -> bool:
        """Return whether each file that a key belongs in has this value, even if the lab does not apply it."""
        holders = self.holders.get(key, ())
        return bool(holders) and all(holder.part.value(holder.key, "") == value for holder in holders)

    def name_of(self, key: str) -> str:
        """Return the name of a setting, whatever its spelling and its role."""
        return self.values.declared.name_of(role_and_key(key)[1])

    def shown(self, setting: str) -> str:
        """Return the value in force as KEY=VALUE."""
        value = self.values.in_force(setting)
        return f"the default of {setting}" if value is None else self.shown_value(value)

    def shown_value(self, value: Assignment) -> str:
        """Return a value as KEY=VALUE, unless it is a secret."""
        return f"{value.key}={shown_text(self.values, value.key, value.text) or EMPTY}"

    def is_assumed(self, setting: str) -> bool:
        """Return whether no file was read that has this setting, or that would have it."""
        return self.given_value(setting) is None and not self.locations(setting)

    def is_uncertain(self, setting: str) -> bool:
        """Return whether the value in force is not given, or whether a start script may change it."""
        value = self.values.in_force(setting)
        if value is None or not value.is_given:
            return True
        has_scripts = any(nodes.start_scripts for nodes in self.configuration.deployment.nodes)
        is_of_servers = self.values.declared.scope_of(value.key) is Scope.SERVER
        return has_scripts and is_of_servers and value.origin.layer is Layer.FILE

    def locations(self, setting: str) -> tuple[Location, ...]:
        """Return the lines that give a setting, or else the files in which it belongs. That of the value in force is
        the first."""
        value = self.values.in_force(setting)
        known: list[Location] = []
        for key in dict.fromkeys((self.values.key_to_change(setting), setting)):
            known = known or [*(self.origins.get(key) or self.origins.get(self.name_of(key), ()))]
        path = self.configuration.inventory.paths.get(value.origin.file) if value else None
        if value is None or path is None:
            return tuple(known)
        line = value.origin.line or None
        own = [one for one in known if (one.file, one.line) == (path, line)]
        return tuple(dict.fromkeys([*(own or [Location(path, line, slot_of(value.key)[1])]), *known]))

    def where(self, setting: str) -> str:
        """Return the place of a setting for a reader."""
        value = self.values.in_force(setting)
        if value is not None and value.is_given:
            return str(value.origin)
        for location in self.locations(setting):
            return f"{self.configuration.inventory.name_of(location.file)}: {location.key} is not set"
        return f"{setting} is not set in any file"

    def place_of(self, setting: str) -> tuple[str, Location | None]:
        """Return the place of a setting for readers and for programs; without one, the place that tells the nodes."""
        if setting:
            return self.where(setting), next(iter(self.locations(setting)), None) or self._file_for(setting)
        configuration = self.configuration
        inventory = self.configuration.inventory
        count = configuration.deployment.count()
        places = [count.place] if count else [one.place for own in inventory.addresses.values() for one in own]
        for place in places:
            return str(place), Location(place.path, place.line or None, place.key)
        for name in (name for name in configuration.files if name in inventory.paths):
            return name, Location(inventory.paths[name], None, "")
        return configuration.name, None

    def _file_for(self, setting: str) -> Location | None:
        """Return a file that has other settings of the same scope."""
        scope_of = self.values.declared.scope_of
        files = (one.file for key, own in self.origins.items() if scope_of(key) is scope_of(setting) for one in own)
        return next((Location(file, None, slot_of(setting)[1]) for file in files), None)

    def fixes(self, settings: Mapping[str, str]) -> tuple[Fix, ...]:
        """Return these changes with their places."""
        return tuple(Fix(key, value, self.locations(key), self._typed(key, value)) for key, value in settings.items())

    def _typed(self, setting: str, value: str) -> str:
        """Return a setting as the user's files take it; nothing for a dump, and for a setting of one role."""
        editing = advisor_of(self.shape).editing
        form = self.configuration.form
        if editing is None or form in (None, Form.DUMP) or role_and_key(setting)[0]:
            return ""
        change = Changing(self.name_of(setting), value, None, self.values)
        typed = editing.as_typed(change)
        if form is not Form.NATIVE:
            typed = self._in_deployment(editing, change) or typed
        return f"{typed.line} in {typed.within}" if typed.within else typed.line

    def _in_deployment(self, editing: Editing, change: Changing) -> Spelling | None:
        """Return a setting as an operator's resource or a container takes it, if that is not as in a native file."""
        terms = next((nodes.operator_terms for nodes in self.configuration.deployment.with_role()), None)
        if change.scope is Scope.TOPIC and terms:
            for member in editing.members(terms.topic_kind, change) if terms.topic_kind else ():
                *outer, key = member.path
                return Spelling(f"{key}: {member.text}", f"the {terms.topic_kind}'s {'.'.join(outer)}")
        if change.scope is not Scope.SERVER or editing.spelling(change):
            return None
        if terms and terms.settings:
            return Spelling(f"{change.key}{terms.separator or editing.separator}{change.value}", terms.settings)
        own = [place.key for place in self.locations(change.name) if place.line]
        keys = own or [place.key for places in self.origins.values() for place in places if place.line]
        if variables := [key for key in keys if _VARIABLE.fullmatch(key)]:
            name = variables[0] if own else editing.variable(change.key, variables)
            return Spelling(f"{name}={change.value}") if name else None
        return None

    def needs_of_clients(self, remedy: Remedy) -> str:
        """Return what the application needs for a remedy's mode and settings, as clauses."""
        name = remedy.topology.get(MODE)
        mode = mode_named(driver_of(self.shape).modes(), name) if name else None
        releases = (self.claims.needed_releases.get(setting) for setting in remedy.settings)
        return "; ".join(filter(None, (mode.needs_of_clients if mode else "", *releases)))


def subject_of(
    configuration: Configuration, plan: Plan, topic: TopicId | None, clients: Sequence[Client] | None = None
) -> Subject:
    """Return a topic of the configuration whose plan this is; without a topic, the one that its tables describe. With
    ``clients``, it has only these. Raises PlanError for the mistakes of that topic."""
    inventory = configuration.inventory
    if (topic is None and clients is None) or inventory.read_topic is None:
        assignments = driver_of(plan).resolved_settings(plan, configuration.value_origins).assignments
        subject = Subject(configuration, plan, assignments, configuration.origins, inventory.unbuilt, inventory.holders)
    else:
        read = inventory.read_topic(topic, clients)
        if read.mistakes:
            raise PlanError("; ".join(read.mistakes))
        replicas = read.cluster["replicas"]
        roles = read.cluster.get("roles", {})
        mode = read.cluster.get("mode", "")
        cluster = msgspec.structs.replace(plan.cluster, replicas=replicas, roles=roles, mode=mode)
        shape = msgspec.structs.replace(plan, cluster=cluster)
        if clients is not None and inventory.clients:
            shape = msgspec.structs.replace(
                shape, load=msgspec.structs.replace(plan.load, client=read.library or Load().client)
            )
        subject = Subject(configuration, shape, read.assignments, read.origins, read.unbuilt, read.holders)
        subject = replace(subject, shape=driver_of(plan).with_needs(subject.plan))  # the mode may follow its settings
    named = inventory.tried if topic is None and clients is None else topic
    subject = replace(subject, topic=named.name) if named else subject
    left_out = [*subject.unbuilt.left_out, *_defaults_of_topic(subject)]
    return subject.with_values(left_out, without=[one.key for one in left_out]) if left_out else subject


def _defaults_of_topic(subject: Subject) -> Iterator[Assignment]:
    """Yield the vendor's defaults for the topic that the lab changes only to be able to test it."""
    values = subject.values
    for setting in values.declared:
        if setting.lab and setting.lab.with_files and values.declared.scope_of(setting.name) is Scope.TOPIC:
            value = values.in_force(setting.name)
            default = values.default(setting.name)
            if value is not None and default is not None and value.origin.layer is Layer.LAB:
                yield replace(default, slot=slot_of(setting.name))
