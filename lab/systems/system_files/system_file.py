"""Loads a system file, the Python adapter for one broker, and validates its attributes, settings and guarantees."""

import contextlib
import copy
import dataclasses
import inspect
from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any, Final

from checkers.linearizability.models import method_header, takes
from checkers.text.passwords import secrets_in
from lab.errors import PlanError, SetupError
from lab.plan.load_routes import routes_of
from lab.plan.plan import BROKER, DIGEST_KEY, SHIPPED_SYSTEMS, Plan
from lab.plan.settings.assignments import Assignment, Layer, Origin, Origins, assignments_in
from lab.plan.settings.declared import Declarations, TopicKind
from lab.plan.settings.resolved import Resolved
from lab.plan.synonyms import nearest
from lab.plan.topology import has_effect, property_text
from lab.plan.workload_catalogue import SHARINGS
from lab.systems.interface.changes import changed_plan, rolled_plans, with_features
from lab.systems.interface.modes import Mode, mode_named
from lab.systems.interface.node_plans import plans_of_nodes
from lab.systems.interface.plan_settings import context_of, setting_tables
from lab.systems.interface.words import Words
from lab.systems.system_files.api import SUCCESSORS, MessageSystem, Promise, Role, Settings
from lab.systems.system_files.attribute_checks import (
    ALL_FILES,
    START_S,
    attribute_needs,
    role_needs,
    switch_value,
)
from lab.systems.system_files.calls.workload import FileWorkload, workload_in_file
from lab.systems.system_files.consumer_promises import stated_promise
from lab.systems.system_files.failure_texts import CallFailedError as CallFailedError
from lab.systems.system_files.failure_texts import FileSource, short
from lab.systems.system_files.method_signatures import METHODS, OPTIONAL_METHODS, PARTITION_METHODS
from lab.systems.system_files.mode_plans import roles_in
from lab.systems.system_files.promise_checks import promise_mistakes
from lab.systems.system_files.shipped_classes import system_in_mode
from lab.systems.system_files.source_files import digest_of as digest_of
from lab.systems.system_files.source_files import executed_module
from lab.systems.system_files.source_files import source_of as source_of
from lab.systems.system_files.whole_numbers import with_plain_numbers
from nemesis.effects import Need
lazy from lab.systems.servers import missing_text

SHIPPED: Final = Path(__file__).parents[1]
loaded: Final[dict[tuple[Path, str], SystemFile]] = {}
"""The files that this process has executed or read, by their path and digest."""


def shipped_file(name: str) -> Path:
    """Return the system file in the folder of a system that comes with the lab."""
    return SHIPPED / name / "system.py"


def path_of(plan: Plan) -> Path:
    """Return the system file that a plan names, by its path or as a shipped system."""
    name = plan.cluster.system
    return shipped_file(name) if name in SHIPPED_SYSTEMS else Path(name).absolute()


def system_file_of(plan: Plan) -> SystemFile:
    """Execute the plan's system file, once for each content. Raises PlanError, and SetupError if a shipped system lacks
    its client library.

    A checked plan has the digest of the file, and keeps that content although the file is edited during its run.
    """
    path = path_of(plan)
    if (file := loaded.get((path, plan.versions.get(DIGEST_KEY, "")))) is not None:
        return file.in_mode(plan.cluster.mode).with_topic_of(plan)
    if plan.cluster.names_compose_file:
        raise SetupError(f"{path.name} has not been read yet: only a checked plan knows its services")
    try:
        source = source_of(path)
        if (key := (path, digest_of(source))) not in loaded:
            loaded[key] = SystemFile(path, source)
        return loaded[key].in_mode(plan.cluster.mode).with_topic_of(plan)
    except PlanError as error:
        if plan.cluster.system in SHIPPED_SYSTEMS and isinstance(error.__cause__, ImportError):
            raise SetupError(missing_text(plan.cluster.system, plan.cluster.version)) from None
        raise


class SystemFile(FileSource):
    """An executed system file: ``system`` is the instance of its class ``System``. The constructor raises PlanError."""

    needs_program = True
    has_modes = True
    checks_role_names = True

    def __init__(self, path: Path, source: bytes) -> None:
        super().__init__(path, source, is_shipped=path.parent.parent == SHIPPED)
        self.digest = digest_of(source)
        self.system: MessageSystem = self.new_system()
        self.modes = self._listed("modes", Mode) if self.has_modes else []
        self._declaring_system = self.system
        self._by_mode: dict[str, SystemFile] = {}
        self._describe(mode_named(self.modes, ""))

    def in_mode(self, name: str) -> SystemFile:
        """Return the file with the roles and methods of a mode. The checks of a plan report an unknown name."""
        if (mode := mode_named(self.modes, name)) is None:
            return self
        if mode.name not in self._by_mode:
            copy.copy(self)._describe(mode)
        return self._by_mode[mode.name]

    def with_topic_of(self, plan: Plan) -> SystemFile:
        """Return the file with the words and the positions of the kind of topic that a plan's settings choose."""
        if self.declared.topic_kind is None:
            return self
        kind = self.declared.topic_kind(self.resolved(plan))
        if kind == self.declared.topic_kind(Resolved(self.declared)):
            return self
        if kind not in self._by_topic_kind:
            file = self._by_topic_kind[kind] = copy.copy(self)
            file.has_positions = kind.has_positions
            file.words = dataclasses.replace(self.words, topic=kind.noun, queue=kind.noun)
        return self._by_topic_kind[kind]

    def _describe(self, mode: Mode | None) -> None:
        """Check the system of a mode, and take over its attributes."""
        self.mode = mode
        if mode is not None:
            self.system = self.call_now("in_mode", partial(system_in_mode, self._declaring_system, mode.name))
        self._by_topic_kind: dict[TopicKind, SystemFile] = {}
        self._loaded_workloads: dict[str, FileWorkload] = {}
        self.is_partitioned = self._attribute("partitioned", False) is True
        methods = {name: arguments for name, arguments in METHODS.items() if self.needs_program or name != "program"}
        optional: dict[str, tuple[str, ...]] = dict(OPTIONAL_METHODS)
        if not self.has("client"):  # the checks of a plan refuse a workload that sends messages
            del methods["client"]
            optional["create"] = methods.pop("create")
        if mistakes := [*self.method_mistakes(self.system, methods, optional), *self._attribute_mistakes()]:
            raise PlanError("\n  ".join(mistakes))
        self.election_s: float | None = with_plain_numbers(self._attribute("election_s", None))
        self.start_s = float(self._attribute("start_s", START_S))
        self.message_files = str(self._attribute("message_files", ALL_FILES))
        self.has_positions: bool = switch_value(self._attribute, "positions")
        self.resends: bool = switch_value(self._attribute, "resends")
        self.has_leaders: bool = switch_value(self._attribute, "leaders")
        self.takes_other_settings: bool = switch_value(self._attribute, "other_settings")
        self.consumer_reconnects: bool = switch_value(self._attribute, "consumer_reconnects")
        self.clients_never_block = self._is_shipped and self._attribute("_clients_never_block", False) is True
        self.roles: tuple[Role, ...] = tuple(self._declared_roles() or [Role(BROKER)])
        declared = self._attribute("declared_settings", None)
        self.declared = declared if isinstance(declared, Declarations) else Declarations()
        title = self._attribute("name", None)
        self.words: Words = self._attribute("words", Words())
        self.title = title if isinstance(title, str) else ""
        if mode is not None:
            self._by_mode[mode.name] = self

    def new_system(self) -> Any:
        """Execute the file, and return an instance of its class ``System``. Raises PlanError."""
        kind: Any = getattr(executed_module(self), "System", None)
        if not callable(kind):
            raise PlanError(f"{self.path}: it defines no class System (`lab docs your-system`)")
        return self.call_now("System", kind)

    def has(self, method: str, instance: object = None) -> bool:
        """Return whether the system, or this client of it, has an optional method."""
        return callable(self._attribute(method, None, instance))

    @property
    def workloads(self) -> Mapping[str, Any]:
        """The classes of the system's own workloads by name."""
        return {str(name): one for name, one in self._attribute("workloads", {}).items()}

    def workload(self, plan: Plan) -> FileWorkload | None:
        """Return the plan's workload without messages; None if it has none, or an unknown one. Raises PlanError."""
        if plan.load.sends_messages:
            return None
        if plan.load.has_workload_file:
            return workload_in_file(plan)
        name = plan.load.workload
        if name not in self._loaded_workloads and name in self.workloads:
            self._loaded_workloads[name] = FileWorkload(self, self.workloads[name])
        return self._loaded_workloads.get(name)

    def workload_settings(self, plan: Plan) -> Settings:
        """Return the `settings` together with those that only the plan's workload has. Raises PlanError."""
        settings = self.settings(plan)
        if (workload := self.workload(plan)) is None:
            return settings
        resolved = self.resolved(plan)
        for key in workload.settings:
            if (value := resolved.value(key)) is not None:
                settings[key] = value.text
        workload.file.note_secrets(self._secrets | secrets_in(settings))
        return settings

    def _workload_defaults(self, plan: Plan) -> Mapping[str, str]:
        workload = self.workload(plan)
        return {} if workload is None else workload.settings

    def _keys_of_workload_only(self, plan: Plan) -> set[str]:
        defaults = self._attribute("settings", {})
        return {key for key in self._workload_defaults(plan) if key not in defaults and key not in self.declared}

    def _resolved_for_system(self, plan: Plan) -> Resolved:
        """Return `resolved` without the settings that only the workload has, which a server would refuse."""
        resolved = self.resolved(plan)
        hidden = self._keys_of_workload_only(plan)
        if not hidden:
            return resolved
        return Resolved(self.declared, [one for one in resolved.assignments if one.key not in hidden], resolved.context)

    def version_name(self, node: str, version: str) -> str:
        """Return how results name a version with which a node runs."""
        return version

    def partition_argument(self, partition: int) -> tuple[Any, ...]:
        """Return the last arguments for a method that reads or writes one partition."""
        return (partition,) if self.is_partitioned else ()

    def role_counts(self, plan: Plan) -> dict[str, int]:
        """Return how many nodes each role has, the brokers first."""
        brokers, *others = self.roles
        return {brokers.name: plan.cluster.replicas} | {
            role.name: plan.cluster.roles.get(role.name, role.count) for role in others
        }

    def resolved(self, plan: Plan, origins: Origins | None = None) -> Resolved:
        """Return the values in force: the file's own settings, overruled by those of the workload and the plan."""
        roles = self.role_counts(plan)
        of_workload = self._workload_defaults(plan)
        assignments = [one for one in self.own_assignments() if one.key not in of_workload or one.is_given]
        assignments += [Assignment(key, text, Origin(Layer.LAB)) for key, text in of_workload.items()]
        assignments += assignments_in(setting_tables(plan), origins, roles)
        return Resolved(self.declared, assignments, context_of(plan, self.server_version(plan), roles, self.modes))

    def own_assignments(self) -> list[Assignment]:
        """Return the values that hold unless the plan has others."""
        defaults = self._attribute("settings", {})
        return [Assignment(key, property_text(value), Origin(Layer.LAB)) for key, value in defaults.items()]

    def server_version(self, plan: Plan) -> str:
        """Return the version whose defaults hold; empty for the default version."""
        return plan.cluster.version

    def settings(self, plan: Plan, role: str = "") -> Settings:
        """Return the `resolved` settings as the file's methods get them, for the nodes of a role or else of the first.
        Raises PlanError for an unknown one, since a misspelled setting would test another configuration than the user
        believes."""
        defaults = {**self._attribute("settings", {}), **self._workload_defaults(plan)}
        resolved = self._resolved_for_system(plan)
        given = [one.key for one in resolved.assignments if one.origin.layer >= Layer.PLAN]
        for key in given:
            if key not in defaults and key not in self.declared and not self.takes_other_settings:
                known = [*dict.fromkeys([*defaults, *(setting.name for setting in self.declared)])]
                hint = nearest(key, known) if known else "; its class System declares no `settings`"
                raise PlanError(f"{self.name} has no setting {key!r}{hint}")
        chosen_by_lab = (setting.name for setting in self.declared if setting.lab and setting.deciding)
        keys = (*defaults, *self.declared.fixed_values(), *chosen_by_lab, *given)
        values = {key: resolved.value(key, role) for key in keys}
        settings = Settings.of({key: value.text for key, value in values.items() if value is not None}, resolved)
        self.note_secrets(secrets_in(settings))
        settings.version = plan.cluster.version
        settings.roles = self.role_counts(plan)
        settings.partitions = plan.load.queues
        settings.given = frozenset(settings.keys() & given)
        settings.topic = plan.load.topic
        settings.group = plan.load.group if plan.load.consumes else ""
        settings.labels = {topic.name: topic.labels for topic in routes_of(plan.load).topics}
        settings.mode = resolved.context.mode
        settings.node_values = plan.cluster.node_values
        settings.library = plan.load.client
        settings.workload = plan.load.workload
        settings.compresses = plan.load.compress
        settings.members_change = plan.cluster.spares > 0 or has_effect(plan, Need.MEMBERSHIP, Need.SPARE_NODE)
        return settings

    def promise(self, plan: Plan) -> Promise:
        """Return what an acknowledgement promises with the settings of any node, and with those that its rolls give to
        the nodes. Raises PlanError."""
        promises = [*map(self._promise, plans_of_nodes(plan, self.declared))]
        for later in self._later_plans(plan):
            with contextlib.suppress(PlanError):  # the check of that roll reports it
                promises += [*map(self._promise, plans_of_nodes(later, self.declared))]
        return _weakest_promise(promises) if promises[1:] else promises[0]

    def _later_plans(self, plan: Plan) -> list[Plan]:
        """Return a plan for each state into which rolls and the final step of an upgrade may bring the cluster."""
        plans = rolled_plans(plan, self.resolved(plan), partial(changed_plan, declared=self.declared))
        features = [setting.name for setting in self.declared if setting.feature]
        if features and has_effect(plan, Need.FINAL_STEP):
            plans += [with_features(state, dict.fromkeys(features), self.declared) for state in (plan, *plans)]
        return plans

    def _promise(self, plan: Plan) -> Promise:
        settings = self.settings(plan)
        nodes = plan.cluster.replicas
        promise = self.call_now("promise", lambda: with_plain_numbers(stated_promise(self.system, settings, nodes)))
        place = f"{self.place(self.system.promise)}: promise()"
        if not isinstance(promise, Promise):
            raise PlanError(f"{place} returned {short(promise)}; a Promise is expected")
        if promise.sharing not in ("", *SHARINGS):
            raise PlanError(f"{place} returned sharing={short(promise.sharing)}; use one of {', '.join(SHARINGS)}")
        for mistake in promise_mistakes(promise, settings, nodes, partial(self._is_setting, settings)):
            raise PlanError(f"{place} {mistake}")
        return promise

    def _is_setting(self, settings: Settings, name: str) -> bool:
        return self.takes_other_settings or name in settings or name in self.declared

    def method_mistakes(
        self, instance: object, required: Mapping[str, tuple[str, ...]], optional: Mapping[str, tuple[str, ...]]
    ) -> list[str]:
        """Return a text for each method that is missing or does not take the contract's arguments."""
        mistakes = []
        for name, arguments in {**required, **optional}.items():
            if self.is_partitioned and name in PARTITION_METHODS:
                arguments = (*arguments, "partition")
            method = self._attribute(name, None, instance)
            header = method_header(name, arguments)
            if not callable(method):
                if name in required:
                    mistakes.append(f"{self.name}: class {type(instance).__name__} lacks the method {header}")
                continue
            if not takes(method, arguments):
                mistakes.append(f"{self.place(method)}: {name}() takes other arguments than {header}")
            if name in ("promise", "program") and inspect.iscoroutinefunction(method):
                mistakes.append(f"{self.place(method)}: {name}() talks to no node and cannot be async")
        return mistakes

    def _attribute(self, name: str, default: Any, instance: object = None) -> Any:
        """Return an attribute of the system. Raises PlanError if it is a property that raises an exception."""
        return self.call_now(name, lambda: getattr(self.system if instance is None else instance, name, default))

    def _listed[Result](self, name: str, kind: type[Result]) -> list[Result]:
        """Return the file's roles or modes. Raises PlanError if the attribute is something else."""
        values = self._attribute(name, ())
        if not isinstance(values, list | tuple) or not all(isinstance(one, kind) for one in values):
            raise PlanError(f"{self.attribute_place(name)}: class System needs a list of {kind.__name__} as {name}")
        return [*values]

    def _declared_roles(self) -> list[Role]:
        roles = with_plain_numbers(self._listed("roles", Role))
        mode = self.mode
        return roles if mode is None else self.call_now("modes", lambda: roles_in(mode, self.modes, roles))

    def _attribute_mistakes(self) -> list[str]:
        needs = attribute_needs(self._attribute)
        if self.checks_role_names:
            needs += [("roles", need) for need in role_needs(self._declared_roles())]
        return [f"{self.attribute_place(name)}: class System needs {need}" for name, need in needs]


# --- The promise that holds in a run whose nodes differ in their settings, or change them or their version.


def promise_strength(promise: Promise) -> tuple[int, bool, bool]:
    """Return a key that orders promises by what an acknowledgement waits for."""
    return promise.copies, promise.synced, promise.written


def _weakest_promise(promises: Sequence[Promise]) -> Promise:
    """Return what holds whichever of these promises the nodes make. The advice is that of the weakest one."""

    def most(values: Sequence[float | None]) -> float | None:
        return max((value for value in values if value is not None), default=None)

    weakest = min(promises, key=promise_strength)
    successors = [promise.successor for promise in promises if promise.successor]
    resends = [promise.resends for promise in promises if promise.resends is not None]
    return replace(
        weakest,
        synced=all(promise.synced for promise in promises),
        written=all(promise.written for promise in promises),
        reads_committed=all(promise.reads_committed for promise in promises),
        all_in_sync=all(promise.all_in_sync for promise in promises),
        can_reject=all(promise.can_reject for promise in promises),
        needs={role: max(other.needs.get(role, 0) for other in promises) for one in promises for role in one.needs},
        stall_s=most([promise.stall_s for promise in promises]),
        redelivery_s=most([promise.redelivery_s for promise in promises]),
        lag_s=max(promise.lag_s for promise in promises),
        rerouting_s=max(promise.rerouting_s for promise in promises),
        rerouting_setting=max(promises, key=lambda promise: promise.rerouting_s).rerouting_setting,
        start_needs_last_node=any(promise.start_needs_last_node for promise in promises),
        successor=max(successors, key=SUCCESSORS.index, default=""),
        resends=max(resends, default=None),
        restarted_need_leader=any(promise.restarted_need_leader for promise in promises),
        serves_during_partial_cuts=all(promise.serves_during_partial_cuts for promise in promises),
        why_no_replica=next((promise.why_no_replica for promise in promises if promise.why_no_replica), ""),
        groups_expire=any(promise.groups_expire for promise in promises),
        limits=list(dict.fromkeys(limit for promise in promises for limit in promise.limits)),
    )
