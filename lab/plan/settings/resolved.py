"""Decides which value each setting of a broker has, from its defaults and from what the user has set.

Servers, clients, the broker's guarantees and results all get their values from here.

This module also compares these values with those that a running server reports.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from typing import Any, NamedTuple

from checkers.text.passwords import secrets_in
from lab.plan.settings.assignments import Assignment, Layer, Origin, Slot, property_text
from lab.plan.settings.declared import Computed, Declarations, Scope, Setting


@dataclass(frozen=True, slots=True, kw_only=True)
class Context:
    """What defaults may depend on, apart from other settings."""

    version: tuple[int, ...] = ()
    mode: str = ""
    roles: Mapping[str, int] = field(default_factory=dict)  # the number of nodes; the first role acknowledges messages
    library: str = "python"  # the plan's load.client
    workload: str = "queue"
    topic: str = ""  # the name of the load's topic
    configures_servers: bool = True  # False if they run as a compose file says, and so without the lab's deviations
    compresses: bool = False  # the plan's load.compress
    sends_batches: bool = False


class Shadowed(NamedTuple):
    """A value that the user has chosen, and the other one that counts in its place."""

    ignored: Assignment
    in_force: Assignment


class Resolved:
    """The settings of one cluster. ``settings[key]`` is the text in force, and every method takes any key.

    Of several assignments to one setting, that of the highest `Layer` counts. Within a layer, one for a single role
    comes before one for all, and then the order of `Setting.keys` decides; of two options the later one counts.
    It never changes, and so computes each value once.

    The values of single nodes are not in force here, but in the plans of `lab.systems.interface.node_plans`. Only
    `has`, `lacking`, `is_given` and `listed` count them.
    """

    def __init__(
        self, declared: Declarations, assignments: Iterable[Assignment] = (), context: Context | None = None
    ) -> None:
        self.declared = declared
        self.context = context or Context()
        self.version = self.context.version or declared.version
        self.assignments = tuple(one for one in assignments if not self._repeats_declaration(one))
        self._values: dict[tuple[str, str], Assignment | None] = {}
        self._derived: dict[Callable[[Resolved], Any], Any] = {}
        self._by_name: dict[str, list[Assignment]] = {}
        self._of_nodes: dict[str, list[Assignment]] = {}
        for assignment in self.assignments:
            by_name = self._of_nodes if assignment.node else self._by_name
            by_name.setdefault(declared.name_of(assignment.key), []).append(assignment)

    def __getitem__(self, key: str) -> str:
        """Return the text of the value `in_force`. Raises KeyError if the setting is unset."""
        if (value := self.in_force(key)) is None:
            raise KeyError(key)
        return value.text

    def get(self, key: str, unset: str = "") -> str:
        """Return the text of the value `in_force`, or else ``unset``."""
        value = self.in_force(key)
        return unset if value is None else value.text

    def of_node(self, number: int) -> Resolved:
        """Return the settings of the node with this number in its role, counted from 0. In them, each
        `Setting.per_node` has a single value."""
        assignments = []
        for assignment in self.assignments:
            texts = assignment.text.split(",")
            own = replace(assignment, text=texts[min(number, len(texts) - 1)].strip())
            assignments.append(own if self.declared[assignment.key].per_node else assignment)
        return Resolved(self.declared, assignments, self.context)

    def in_force(self, key: str, role: str = "") -> Assignment | None:
        """Return the value that decides: that of this setting, or of one that overrides it. None if all are unset."""
        return self.value(self.declared.most_specific(key).name, role)

    def value(self, key: str, role: str = "") -> Assignment | None:
        """Return the value that this very setting has or inherits on the nodes of a role, by default of the first."""
        if (key, role) not in self._values:
            self._values[key, role] = self._resolve(key, role)
        return self._values[key, role]

    def derived[T](self, function: Callable[[Resolved], T]) -> T:
        """Return what a pure function makes of these settings. It is called once, so do not change its result."""
        if function not in self._derived:
            self._derived[function] = function(self)
        result: T = self._derived[function]
        return result

    def _resolve(self, key: str, role: str) -> Assignment | None:
        setting = self.declared[key]
        own = self._configured(setting, self.deciding_role(key) or role or self._first_role)
        inherited = self.value(setting.overrides, role) if setting.overrides else None
        if setting.candidates is not None:
            inherited = setting.candidates.chosen(self) or inherited
        if own is None:
            return inherited or self.default(key)
        if inherited is None or setting.prevails is None or inherited == self.default(inherited.key):
            return own
        return own if setting.prevails(self, own.text, inherited.text) else inherited

    def default(self, key: str) -> Assignment | None:
        """Return the vendor's default in this version; None if there is none."""
        setting = self.declared[key]
        text = self._computed(setting.default)
        return None if text is None else Assignment(setting.name, text, Origin(Layer.DEFAULT))

    def deciding_role(self, key: str) -> str:
        """Return the role whose value of a setting counts for the whole cluster; empty if each node uses its own."""
        role = self._computed(self.declared[key].role) or ""
        return role if self.context.roles.get(role) else ""

    def applies(self, key: str) -> bool:
        """Return whether a setting has an effect in the cluster's mode."""
        modes = self.declared[key].modes
        return not modes or self.context.mode in modes

    def key_to_change(self, key: str) -> str:
        """Return the key with which --set changes the value in force, spelled as the user has spelled it."""
        value = self.in_force(key)
        return key if value is None else value.key

    def has(self, key: str, text: str) -> bool:
        """Return whether the value in force means the same as this one, on all nodes."""
        if (value := self.in_force(key)) is None:
            return False
        values = (value, *self._of_nodes.get(self.declared.name_of(value.key), ()))
        return all(self.declared[key].is_same(one.text, text) for one in values)

    def lacking(self, wanted: Mapping[str, str]) -> dict[str, str]:
        """Return those of these values that are not in force, each under its `key_to_change`."""
        return {self.key_to_change(key): text for key, text in wanted.items() if not self.has(key, text)}

    def is_given(self, key: str) -> bool:
        """Return whether the user has chosen a value for this very setting, for any role or node."""
        name = self.declared.name_of(key)
        return any(one.is_given for one in (*self._by_name.get(name, ()), *self._of_nodes.get(name, ())))

    def table(self, scope: Scope, role: str = "") -> dict[str, str]:
        """Return what the lab must configure on the nodes of a role, on the topic or on the clients, by the names of
        the settings without "topic." and "client.".

        Vendors' defaults are left out and overridden values are not, so that the servers apply their own defaults and
        precedence, and can then confirm or contradict this class.
        """
        table = {}
        for name in dict.fromkeys([*(setting.name for setting in self.declared), *self._by_name]):
            if self.declared.scope_of(name) is not scope:
                continue
            if (value := self._configured(self.declared[name], role or self._first_role)) is not None:
                table[name if scope is Scope.SERVER else name.removeprefix(f"{scope}.")] = value.text
        return table

    def listed(self) -> list[Assignment]:
        """Return the values in force of the deciding settings and of all that are assigned, each once. A setting has
        several if roles or nodes have their own."""
        values: list[Assignment | None] = []
        deciding = (setting.name for setting in self.declared if setting.deciding and self.applies(setting.name))
        for name in (*deciding, *self._by_name, *self._of_nodes):
            values += [*self._of_nodes.get(name, ()), self.in_force(name)]
            roles = (one.role for one in self._by_name.get(name, ()) if one.role)
            values += [self.in_force(name, role) for role in roles]
        # The line of a node's file also gives the value for nodes without a file.
        lines = {(one.key, one.origin) for own in self._of_nodes.values() for one in own if one.origin.file}
        return [one for one in dict.fromkeys(values) if one and (one.node or (one.key, one.origin) not in lines)]

    def deviations(self) -> dict[str, Assignment]:
        """Return, by name, the values in force that the lab has declared in place of the vendor's defaults."""
        deviations = {}
        for setting in self.declared:
            value = self._deviation(setting)
            if value is not None and value == self.in_force(setting.name) and self.applies(setting.name):
                deviations[setting.name] = value
        return deviations

    def shadowed(self) -> Iterator[Shadowed]:
        """Yield the user's values that have no effect, except those that a higher layer or a role has replaced. Of the
        values in configuration files only those of deciding settings count, since topics override many others."""
        for assignment in self.assignments:
            in_force = self.in_force(assignment.key, assignment.role)
            if not (assignment.is_given and assignment.slot) or in_force is None or self.is_replaced(assignment):
                continue
            if assignment.node or self._only_undoes_deviation(assignment):
                continue
            is_for_other_roles = in_force.role and not assignment.role and not self.deciding_role(assignment.key)
            setting = self.declared[assignment.key]
            is_minor = assignment.origin.layer is Layer.FILE and not setting.deciding
            if not (is_for_other_roles or is_minor or setting.is_same(assignment.text, in_force.text)):
                yield Shadowed(assignment, in_force)

    def is_replaced(self, assignment: Assignment) -> bool:
        """Return whether a higher layer or a later option sets the same setting for the same nodes."""
        chosen = self._configured(self.declared[assignment.key], assignment.role)
        if chosen is None or chosen is assignment or assignment.node:
            return False
        return chosen.origin.layer > assignment.origin.layer or chosen.origin.layer is Layer.OPTION

    def replaced_slots(self) -> list[Slot]:
        """Return where the plan holds the values that are replaced."""
        return [one.slot for one in self.assignments if one.slot is not None and self.is_replaced(one)]

    @property
    def _first_role(self) -> str:
        return next(iter(self.context.roles), "")

    def _configured(self, setting: Setting, role: str) -> Assignment | None:
        """Return what the nodes of a role get for a setting; None if they keep the vendor's default."""
        candidates = [one for one in self._by_name.get(setting.name, ()) if one.role in ("", role)]
        if not candidates:
            return self._deviation(setting)
        if len(candidates) == 1:
            return candidates[0]
        return max(reversed(candidates), key=lambda assignment: _precedence(setting, assignment))

    def _deviation(self, setting: Setting) -> Assignment | None:
        if setting.lab is None or not self._is_configured_by_lab(setting.name):
            return None
        text = self._computed(setting.lab.value)
        if text is None or text == self._computed(setting.default):
            return None
        return Assignment(setting.name, text, Origin(Layer.LAB))

    def _only_undoes_deviation(self, assignment: Assignment) -> bool:
        """Return whether a plan restores the vendor's default for all nodes, as those of an assessment do."""
        default = self.default(assignment.key)
        if default is None or assignment.role or assignment.origin.layer is not Layer.PLAN:
            return False
        return self.declared[assignment.key].lab is not None and assignment.text == default.text

    def _is_configured_by_lab(self, key: str) -> bool:
        return self.context.configures_servers or self.declared.scope_of(key) is not Scope.SERVER

    def _repeats_declaration(self, assignment: Assignment) -> bool:
        """Return whether this is an entry of a system file's ``settings`` that says what its declaration says."""
        is_of_system_file = assignment.origin.layer is Layer.LAB and assignment.slot is None
        return is_of_system_file and assignment.text == self.declared[assignment.key].fixed_value

    def _computed(self, value: Computed) -> str | None:
        return value(self) if callable(value) else value


def _precedence(setting: Setting, assignment: Assignment) -> tuple[bool, Layer, bool, int]:
    """Return a sort key, by which the assignment that counts is the greatest."""
    layer = assignment.origin.layer
    keys = setting.keys
    position = keys.index(assignment.key) if assignment.key in keys else len(keys)
    is_in_plan = assignment.slot is not None
    return is_in_plan, layer, bool(assignment.role), 0 if layer is Layer.OPTION else -position


def whole_number(values: Resolved, key: str, unset: int = 0) -> int:
    """Return the value in force, or ``unset`` if it is no whole number."""
    text = values.get(key)
    return int(text) if text.isdecimal() and len(text) < 20 else unset


# --- Compares the resolved settings with what a running server reports.


class Difference(NamedTuple):
    """A setting with which a server does not run as the lab has resolved it."""

    key: str
    reported: str | None  # None if the server has no such setting
    expected: Assignment | None  # None if the lab takes the setting for unset


def differences(settings: Resolved, reported: Mapping[str, object], role: str = "") -> list[Difference]:
    """Return the declared or given settings for which a node of this role reports another `Resolved.value`.

    In ``reported``, None stands for a setting that the server does not have, and an empty string for one that is unset.
    A setting that is missing there is not compared, since no server reports all.
    """
    found = []
    for key in sorted(reported, key=str):
        if not isinstance(key, str) or not (key in settings.declared or settings.is_given(key)):
            continue
        setting = settings.declared[key]
        expected = settings.value(key, role)
        text = None if reported[key] is None else property_text(reported[key])
        if expected is None:
            is_confirmed = not text or not setting.deciding
        elif text is None:
            is_confirmed = not expected.is_given and not setting.deciding
        else:
            is_confirmed = setting.is_same(expected.text, text)
        if not is_confirmed:
            found.append(Difference(key, text, expected))
    return found


def reported_values(found: Iterable[Difference]) -> dict[str, str]:
    """Return the values that a server has in place of the resolved ones, without passwords."""
    values = {one.key: one.reported for one in found if one.reported is not None}
    return {key: value for key, value in values.items() if not secrets_in({key: value})}
