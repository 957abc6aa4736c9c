"""Loads a system file, checks it against the contract, and words its mistakes with the file's name and line."""

import ast
import contextlib
import copy
import dataclasses
import graphlib
import hashlib
import inspect
import re
import sys
import traceback
from collections.abc import Callable, Mapping
from functools import partial
from pathlib import Path
from types import ModuleType
from typing import Any, Final, TypeVar

from checkers.claims import Repair
from checkers.remedy import MODE, Remedy
from checkers.text.escaping import visible_line
from checkers.text.passwords import masked_text, secrets_in
from lab.errors import LabError, PlanError, SetupError
from lab.plans.plan import BROKER, DIGEST_KEY, SHIPPED_SYSTEMS, Plan
from lab.plans.synonyms import nearest
from lab.plans.topology import PROXY, has_effect, property_text
from lab.settings.assignments import Assignment, Layer, Origin, Origins, assignments_in
from lab.settings.declared import Declarations, TopicKind
from lab.settings.resolved import Resolved
from lab.systems.interface.changes import changed_plan, rolled_plans, with_features
from lab.systems.interface.modes import Mode, mode_named
from lab.systems.interface.plan_settings import context_of, setting_tables
from lab.systems.interface.words import Words
from lab.systems.system_files.api import REPLICA, SUCCESSORS, Limit, MessageSystem, Promise, Role, Settings
from lab.systems.system_files.call_thread import NoReturnError
from lab.systems.system_files.error_kinds import error_code, is_answer
from lab.systems.system_files.mode_plans import named_mode, roles_in
from lab.systems.system_files.shipped_classes import system_in_mode
from lab.systems.system_files.weakest_promise import weakest_promise
from nemesis.effects import Need
from nemesis.targets import WORDS as TARGET_WORDS

Result = TypeVar("Result")
SHIPPED: Final = Path(__file__).parents[1]
BYTES_MAX: Final = 1_000_000
START_S: Final = 30.0  # unless the file sets `start_s`
ALL_FILES: Final = "**/*"
TEXT_MAX: Final = 400
METHODS: Final = {
    "promise": ("settings", "node_count"),
    "program": ("node",),
    "create": ("node", "topic"),
    "status": ("node", "topic"),
    "client": ("nodes",),
}
OPTIONAL_METHODS: Final = {
    "replica": ("node", "topic"),
    "hand_over": ("leader", "node", "topic"),
    "add_member": ("leader", "node", "topic"),
    "remove_member": ("leader", "node", "topic"),
    "promote": ("node", "topic"),
    "leads": ("node",),
    "coordinates": ("node", "topic", "group"),
    "begin_checkpoint": ("node",),
    "aging_signs": ("settings",),
    "version": ("node",),
    "read_settings": ("node", "topic"),
    "delete_topics": ("node",),
    "step_down": ("node", "topic"),
    "why_unsupported": ("version", "next_version"),
    "features": ("node",),
    "finalize": ("node",),
    "topic_changes": ("settings",),
    "alter_topic": ("node", "topic", "change", "value"),
    "topic_value": ("node", "topic", "change"),
    "topics": ("node",),
    "pending": ("nodes", "topic"),
    "guide": ("nodes",),
    "habits": ("settings", "sent", "received"),
    "consumer": ("nodes", "topic", "group", "name"),
    "transactor": ("nodes", "name", "timeout_s"),
    "in_mode": ("mode",),
}
CLIENT_METHODS: Final = {
    "send": ("topic", "body", "timeout_s"),
    "ends": ("topic",),
    "read": ("topic", "position", "limit"),
    "close": (),
}
OPTIONAL_CLIENT_METHODS: Final = {"stored": ("topic",), "publish": ("topic", "body", "keys", "timeout_s")}
CONSUMER_METHODS: Final = {"receive": ("timeout_s",), "acknowledge": ("delivery",), "close": ()}
TRANSACTOR_METHODS: Final = {"begin": (), "send": ("topic", "body"), "commit": (), "abort": (), "close": ()}
PIPELINE_METHODS: Final = {"consumed": ("topic", "position"), "progress": ("topic",)}
PARTITION_METHODS: Final = ("replica", "send", "ends", "read")
"""The methods that take the number of a partition as their last argument, in a system that has several."""
LATER_NAMES: Final = (
    "step_down", "why_unsupported", "features", "finalize", "coordinates", "begin_checkpoint",
    "promote", "leads", "version", "read_settings", "stored", "consumer", "publish", "delete_topics", "topics", "guide",
    "habits", "transactor", "in_mode", "aging_signs", "pending", "topic_changes", "alter_topic", "topic_value",
)  # fmt: skip
"""A file for an earlier release may use these names for something else. They count only with the right arguments."""
SWITCHES: Final = {"positions": True, "resends": False, "partitioned": False, "leaders": True, "other_settings": False}
LATER_SWITCHES: Final = ("partitioned", "leaders", "other_settings")
"""A file for an earlier release may have a table, a list or a method under these names."""
DURATION_MAX_S: Final = 86_400
NODES_MAX: Final = 64
ROLE_NAME: Final = re.compile(r"(?=.{1,20}$)(?!(?:site|client|monitor|isolate)-)[a-z][a-z0-9]*(?:[-_][a-z][a-z0-9]*)*")
PROGRAMMING_ERRORS: Final = (NameError, AttributeError, TypeError, ImportError)
loaded: Final[dict[tuple[Path, str], "SystemFile"]] = {}
"""The files that this process has executed or read, by their path and digest."""


class CallFailedError(Exception):
    """A method of a system file raised an exception, did not return in time, or returned something that the contract
    does not allow. The text has the file's name and line.

    ``is_mistake`` is set if this looks like a mistake in the file, and not like a failure of the cluster.
    """

    is_final = False  # the file says that another attempt will fail, too
    code = "ERROR"  # for the history
    is_refusal = False  # a server has answered with this error

    def __init__(self, text: str, *, is_mistake: bool) -> None:
        super().__init__(text)
        self.is_mistake = is_mistake


def shipped_file(name: str) -> Path:
    """Return the system file in the folder of a system that comes with the lab."""
    return SHIPPED / name / "system.py"


def path_of(plan: Plan) -> Path:
    """Return the system file that a plan names, by its path or as a shipped system."""
    name = plan.cluster.system
    return shipped_file(name) if name in SHIPPED_SYSTEMS else Path(name).absolute()


def system_file_of(plan: Plan) -> "SystemFile":
    """Execute the plan's system file, once for each content. Raises PlanError, and SetupError if a shipped system lacks
    its client library.

    A checked plan has the digest of the file, and keeps that content although the file is edited during its run.
    """
    path = path_of(plan)
    if (file := loaded.get((path, plan.versions.get(DIGEST_KEY, "")))) is not None:
        return file.in_mode(named_mode(plan)).with_topic_of(plan)
    if plan.cluster.names_compose_file:
        raise SetupError(f"{path.name} has not been read yet: only a checked plan knows its services")
    try:
        source = source_of(path)
        if (key := (path, digest_of(source))) not in loaded:
            loaded[key] = SystemFile(path, source)
        return loaded[key].in_mode(named_mode(plan)).with_topic_of(plan)
    except PlanError as error:
        if plan.cluster.system in SHIPPED_SYSTEMS and isinstance(error.__cause__, ImportError):
            from lab.systems.servers import missing_text

            raise SetupError(missing_text(plan.cluster.system, plan.cluster.version)) from None
        raise


def source_of(path: Path) -> bytes:
    """Return the content of a system file without executing it. Raises PlanError."""
    try:
        if path.exists() and not path.is_file():
            raise PlanError(f"cannot read the system file {path}: it is not a regular file")
        with path.open("rb") as file:
            source = file.read(BYTES_MAX + 1)
    except OSError as error:
        first = "; `lab new --system FILE` writes a first one" if isinstance(error, FileNotFoundError) else ""
        raise PlanError(f"cannot read the system file {path}: {error.strerror}{first}") from None
    if len(source) > BYTES_MAX:
        raise PlanError(f"{path} is not a system file: it has more than {BYTES_MAX:,} bytes")
    return source


def digest_of(source: bytes) -> str:
    """Return a short digest of a system file, by which runs with different files are told apart."""
    return hashlib.sha256(source).hexdigest()[:12]


class SystemFile:
    """An executed system file: ``system`` is the instance of its class ``System``. The constructor raises PlanError."""

    needs_program = True
    has_modes = True
    checks_role_names = True

    def __init__(self, path: Path, source: bytes) -> None:
        self.path = path
        self._is_shipped = path.parent.parent == SHIPPED
        self.name = f"the lab's {path.parent.name} driver" if self._is_shipped else path.name
        self.source = source
        self.digest = digest_of(source)
        self._secrets: set[str] = set()  # in the settings that the file has got
        self.system: MessageSystem = self.new_system()
        self.modes = self._listed("modes", Mode) if self.has_modes else []
        self._declaring_system = self.system
        self._by_mode: dict[str, SystemFile] = {}
        self._describe(mode_named(self.modes, ""))

    def in_mode(self, name: str) -> "SystemFile":
        """Return the file with the roles and methods of a mode. The checks of a plan report an unknown name."""
        if (mode := mode_named(self.modes, name)) is None:
            return self
        if mode.name not in self._by_mode:
            copy.copy(self)._describe(mode)
        return self._by_mode[mode.name]

    def with_topic_of(self, plan: Plan) -> "SystemFile":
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
        self._unusable: set[str] = set()
        self.is_partitioned = self._attribute("partitioned", False) is True
        methods = {name: arguments for name, arguments in METHODS.items() if self.needs_program or name != "program"}
        if mistakes := [*self.method_mistakes(self.system, methods, OPTIONAL_METHODS), *self._attribute_mistakes()]:
            raise PlanError("\n  ".join(mistakes))
        self.election_s: float | None = self._attribute("election_s", None)
        self.start_s = float(self._attribute("start_s", START_S))
        self.message_files = str(self._attribute("message_files", ALL_FILES))
        self.has_positions, self.resends, self.has_leaders, self.takes_other_settings = (
            self._switch(name) for name in ("positions", "resends", "leaders", "other_settings")
        )
        self.consumer_reconnects = self._attribute("consumer_reconnects", False) is True
        self.clients_never_block = self._is_shipped and self._attribute("_clients_never_block", False) is True
        self.roles: tuple[Role, ...] = tuple(self._declared_roles() or [Role(BROKER)])
        declared = self._attribute("declared_settings", None)
        self.declared = declared if isinstance(declared, Declarations) else Declarations()
        words, title = self._attribute("words", None), self._attribute("name", None)
        self.words: Words = words if isinstance(words, Words) else Words()
        self.title = title if isinstance(title, str) else ""
        if mode is not None:
            self._by_mode[mode.name] = self

    def new_system(self) -> Any:
        """Execute the file, and return an instance of its class ``System``. Raises PlanError."""
        module = ModuleType(f"brokerlab_system_{self.digest}")
        module.__file__ = str(self.path)
        sys.modules[module.__name__] = module  # dataclasses look their module up
        try:
            exec(compile(self.source, str(self.path), "exec", dont_inherit=True), module.__dict__)
        except KeyboardInterrupt:
            raise
        except BaseException as error:
            raise PlanError(self.error_text(error)) from error
        kind: Any = getattr(module, "System", None)
        if not callable(kind):
            raise PlanError(f"{self.path}: it defines no class System (docs/your-system.md)")
        return self.call_now("System", kind)

    def masked(self, text: str) -> str:
        """Return a string without the passwords that are known to belong to the system."""
        return masked_text(text, self._secrets)

    def has(self, method: str, instance: object = None) -> bool:
        """Return whether the system, or this client of it, has an optional method."""
        return method not in self._unusable and callable(self._attribute(method, None, instance))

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
        """Return the values in force: the file's own settings, overruled by those of the plan."""
        roles = self.role_counts(plan)
        assignments = [*self.own_assignments(), *assignments_in(setting_tables(plan), origins, roles)]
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
        defaults, resolved = self._attribute("settings", {}), self.resolved(plan)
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
        self._secrets = self._secrets | secrets_in(settings)
        settings.version, settings.roles = plan.cluster.version, self.role_counts(plan)
        settings.partitions, settings.given = plan.load.queues, frozenset(settings.keys() & given)
        settings.topic, settings.group = plan.load.topic, plan.load.group if plan.load.consumes else ""
        settings.mode, settings.node_values = resolved.context.mode, plan.cluster.node_values
        settings.library, settings.workload = plan.load.client, plan.load.workload
        settings.members_change = plan.cluster.spares > 0 or has_effect(plan, Need.MEMBERSHIP, Need.SPARE_NODE)
        return settings

    def promise(self, plan: Plan) -> Promise:
        """Return what an acknowledgement promises with the plan's settings, and with those that its rolls give to the
        nodes. Raises PlanError."""
        promises = [self._promise(plan)]
        for later in self._later_plans(plan):
            with contextlib.suppress(PlanError):  # the check of that roll reports it
                promises.append(self._promise(later))
        return weakest_promise(promises) if promises[1:] else promises[0]

    def _later_plans(self, plan: Plan) -> list[Plan]:
        """Return a plan for each state into which rolls and the final step of an upgrade may bring the cluster."""
        plans = rolled_plans(plan, self.resolved(plan), partial(changed_plan, declared=self.declared))
        features = [setting.name for setting in self.declared if setting.feature]
        if features and has_effect(plan, Need.FINAL_STEP):
            plans += [with_features(state, dict.fromkeys(features), self.declared) for state in (plan, *plans)]
        return plans

    def _takes(self, advice: Mapping[str, str], settings: Settings) -> bool:
        remedy = Remedy.from_table({str(key): value for key, value in advice.items()})
        has_numbers = all(value.isdecimal() for key, value in remedy.topology.items() if key != MODE)
        are_known = all(key in settings or key in self.declared for key in remedy.settings)
        return has_numbers and (self.takes_other_settings or are_known)

    def _promise(self, plan: Plan) -> Promise:
        settings, nodes = self.settings(plan), plan.cluster.replicas
        promise: object = self.call_now("promise", lambda: self.system.promise(settings, nodes))
        place = f"{self.place(self.system.promise)}: promise()"
        if not isinstance(promise, Promise):
            raise PlanError(f"{place} returned {short(promise)}; a Promise is expected")
        if type(promise.copies) is not int or not 1 <= promise.copies <= nodes:
            raise PlanError(f"{place} says copies={short(promise.copies)}; the cluster has {nodes} node(s)")
        if promise.replicas is not None and (
            type(promise.replicas) is not int or not promise.copies <= promise.replicas <= nodes
        ):
            raise PlanError(f"{place} says replicas={short(promise.replicas)}; {promise.copies} to {nodes} is expected")
        to_be_atomic = promise.to_be_atomic
        tables = {
            "untried_faults": promise.untried_faults,
            "to_be_atomic": to_be_atomic.settings if isinstance(to_be_atomic, Remedy) else to_be_atomic,
        }
        if name := next((name for name, table in tables.items() if not isinstance(table, Mapping)), ""):
            raise PlanError(f"{place} says {name}={short(tables[name])}; a table is expected")
        for name in (
            "synced",
            "reads_committed",
            "consuming_removes",
            "all_in_sync",
            "restarted_need_leader",
            "atomic",
        ):
            if type(getattr(promise, name)) is not bool:
                raise PlanError(f"{place} says {name}={short(getattr(promise, name))}; True or False is expected")
        if not isinstance(promise.limits, list | tuple) or not all(map(_is_limit, promise.limits)):
            expected = "a list of Limit is expected, each with one of messages, size and age_s, which is not negative"
            raise PlanError(f"{place} says limits={short(promise.limits)}; {expected}")
        _check_repairs(promise.repairs, place)
        for_consumers = (promise.to_acknowledge_late, promise.to_keep_progress)
        for advice in (promise.to_sync, promise.to_write, promise.to_copy, promise.to_stop_eviction, *for_consumers):
            if not isinstance(advice, Mapping) or not self._takes(advice, settings):
                raise PlanError(f"{place} advises {short(advice)}; a table of its `settings` is expected")
        counts = {REPLICA: nodes, **settings.roles}
        if not isinstance(promise.needs, Mapping) or not all(
            type(count) is int and 0 <= count <= counts.get(role, -1) for role, count in promise.needs.items()
        ):
            raise PlanError(f"{place} says needs={short(promise.needs)}; the cluster has {counts}")
        if promise.stall_s is not None and not _is_duration(promise.stall_s):
            raise PlanError(f"{place} says stall_s={short(promise.stall_s)}; seconds up to a day are expected")
        if (settings.group or promise.redelivery_s is not None) and not _is_duration(promise.redelivery_s):
            raise PlanError(f"{place} says redelivery_s={short(promise.redelivery_s)}; consumers need it, in seconds")
        if promise.resends is not None and type(promise.resends) is not bool:
            raise PlanError(f"{place} says resends={short(promise.resends)}; True, False or None is expected")
        if promise.successor not in ("", *SUCCESSORS):
            raise PlanError(f"{place} says successor={short(promise.successor)}; known: {', '.join(SUCCESSORS)}")
        return promise

    def call_now(self, method: str, call: Callable[[], Result]) -> Result:
        """Call a method that needs no running cluster. Raises PlanError with the line of its exception."""
        try:
            return call()
        except (LabError, KeyboardInterrupt):
            raise
        except BaseException as error:
            raise PlanError(self.error_text(error, method)) from None

    def failure(self, error: BaseException, method: Callable[..., Any]) -> CallFailedError:
        """Return the failure of a call to a running cluster that raised this exception."""
        frames = traceback.extract_tb(error.__traceback__)
        is_own = bool(frames) and frames[-1].filename == str(self.path)
        text = self.error_text(error, getattr(method, "__name__", ""), self.place(method))
        failure = CallFailedError(text, is_mistake=is_own and isinstance(error, PROGRAMMING_ERRORS))
        failure.code = error_code(error)
        failure.is_refusal = is_answer(error) and not failure.is_mistake
        return failure

    def wrong_result(self, method: Callable[..., Any], result: object, expected: str) -> CallFailedError:
        """Return the failure of a call whose result the contract does not allow."""
        name = getattr(method, "__name__", "it")
        text = f"{self.place(method)}: {name}() returned {short(result)}; {expected} is expected"
        return CallFailedError(text, is_mistake=True)

    def error_text(self, error: BaseException, method: str = "", place: str = "") -> str:
        """Return an exception as one line, with the last line of this file in its traceback, or else ``place``.
        Of the lab's own code it has only the message, unless the exception looks like a bug."""
        lines = [
            frame.lineno for frame in traceback.extract_tb(error.__traceback__) if frame.filename == str(self.path)
        ]
        try:
            text = str(error)
        except Exception:  # its own __str__ has failed
            text = ""
        if isinstance(error, SyntaxError) and error.filename == str(self.path):
            lines, text = [error.lineno], error.msg
        is_labs_code = self._is_shipped or not self.source  # a compose file's driver has no source
        if is_labs_code and not isinstance(error, (*PROGRAMMING_ERRORS, KeyError, IndexError)):
            return visible_line(self.masked(_message_of(error, text, method))[:TEXT_MAX])
        place = f"{self.name}:{lines[-1]}" if lines else place or self.name
        kind = TimeoutError if isinstance(error, NoReturnError) else type(error)
        parts = (place, f"{method}()" if method else "", kind.__name__, self.masked(text)[:TEXT_MAX])
        return visible_line(": ".join(part for part in parts if part))

    def place(self, function: object) -> str:
        """Return the file's name, with the line on which a function begins if the file defines it."""
        code = getattr(function, "__code__", None)
        is_own = code is not None and code.co_filename == str(self.path) and not self._is_shipped
        return f"{self.name}:{code.co_firstlineno}" if code is not None and is_own else self.name

    def method_mistakes(
        self, instance: object, required: Mapping[str, tuple[str, ...]], optional: Mapping[str, tuple[str, ...]]
    ) -> list[str]:
        """Return a text for each method that is missing or does not take the contract's arguments."""
        mistakes = []
        for name, arguments in {**required, **optional}.items():
            if self.is_partitioned and name in PARTITION_METHODS:
                arguments = (*arguments, "partition")
            method, header = self._attribute(name, None, instance), f"{name}({', '.join(('self', *arguments))})"
            if not callable(method):
                if name in required:
                    mistakes.append(f"{self.name}: class {type(instance).__name__} lacks the method {header}")
                continue
            try:
                inspect.signature(method).bind(*arguments)
            except TypeError:
                if name in LATER_NAMES:
                    self._unusable.add(name)
                    continue
                mistakes.append(f"{self.place(method)}: {name}() takes other arguments than {header}")
            except ValueError:  # a compiled method does not tell its arguments
                continue
            if name in ("promise", "program") and inspect.iscoroutinefunction(method):
                mistakes.append(f"{self.place(method)}: {name}() talks to no node and cannot be async")
        return mistakes

    def _attribute(self, name: str, default: Any, instance: object = None) -> Any:
        """Return an attribute of the system. Raises PlanError if it is a property that raises an exception."""
        return self.call_now(name, lambda: getattr(self.system if instance is None else instance, name, default))

    def _switch(self, name: str) -> Any:
        value = self._attribute(name, SWITCHES[name])
        return SWITCHES[name] if name in LATER_SWITCHES and not isinstance(value, str | int) else value

    def _attribute_place(self, name: str) -> str:
        """Return the file's name, with the line that sets an attribute of the class System, or else the class's."""
        classes = [one for one in ast.parse(self.source).body if isinstance(one, ast.ClassDef) and one.name == "System"]
        lines = [
            part.lineno
            for one in classes
            for part in ast.walk(one)
            if isinstance(part, ast.Name | ast.Attribute)
            and isinstance(part.ctx, ast.Store)
            and name == (part.id if isinstance(part, ast.Name) else part.attr)
        ] or [one.lineno for one in classes]
        return f"{self.name}:{max(lines)}" if lines else self.name

    def _listed(self, name: str, kind: type[Result]) -> list[Result]:
        """Return the file's roles or modes; none if the attribute is something else, as it may be in an older file."""
        values = self._attribute(name, ())
        return [one for one in values if isinstance(one, kind)] if isinstance(values, list | tuple) else []

    def _declared_roles(self) -> list[Role]:
        roles, mode = self._listed("roles", Role), self.mode
        return roles if mode is None else self.call_now("modes", lambda: roles_in(mode, self.modes, roles))

    def _attribute_mistakes(self) -> list[str]:
        needs = [(name, f"True or False as {name}") for name in SWITCHES if type(self._switch(name)) is not bool]
        election_s = self._attribute("election_s", "")
        if election_s is not None and not _is_duration(election_s):
            needs.append(("election_s", "election_s, the seconds that an election may take, or None without elections"))
        if not _is_duration(self._attribute("start_s", START_S)):
            needs.append(("start_s", "a number of seconds, up to a day, as start_s"))
        settings = self._attribute("settings", {})
        if not isinstance(settings, Mapping) or not all(isinstance(key, str) for key in settings):
            needs.append(("settings", "a table of names and defaults as settings"))
        pattern = self._attribute("message_files", ALL_FILES)
        if not isinstance(pattern, str) or not pattern or pattern.startswith("/") or ".." in pattern:
            needs.append(("message_files", "a glob pattern inside the store as message_files"))
        words = self._attribute("words", None)
        if isinstance(words, Words) and not all(isinstance(word, str) for word in dataclasses.astuple(words)):
            needs.append(("words", "strings in its words"))
        if self.checks_role_names:
            needs += [("roles", need) for need in _role_mistakes(self._declared_roles())]
        return [f"{self._attribute_place(name)}: class System needs {need}" for name, need in needs]


def _role_mistakes(roles: list[Role]) -> list[str]:
    """Return what a list of roles needs and does not have."""
    names = [role.name for role in roles]
    taken = {*TARGET_WORDS, REPLICA, "monitor", "partition", "site"}
    taken -= {
        "producer",
        "producers",
        "consumer",
        "consumers",
        "cluster",
    }  # in a fault, a role of that name comes first
    mistakes = []
    for role in roles:
        if not isinstance(role.name, str) or not ROLE_NAME.fullmatch(role.name):
            return [f"up to 20 lower-case letters, digits and hyphens as the name of a role, not {short(role.name)}"]
        is_usual = role.name == (BROKER if role is roles[0] else PROXY)
        if (role.name in taken and not is_usual) or names.count(role.name) > 1:
            mistakes.append(f"another name than {role.name!r} for a role, since that means something else in faults")
        if type(role.count) is not int or not 0 <= role.count <= NODES_MAX:
            mistakes.append(f"a count from 0 to {NODES_MAX} for the role {role.name}")
        if not isinstance(role.after, list | tuple | set) or not all(name in names for name in role.after):
            return [f"a list of its roles as `after` of the role {role.name}"]
    try:
        graphlib.TopologicalSorter({role.name: role.after for role in roles}).prepare()
    except graphlib.CycleError:
        mistakes.append("roles that do not wait for each other in a circle")
    return mistakes


def _message_of(error: BaseException, text: str, method: str) -> str:
    """Return what an exception with this text means to a user. Some libraries say it only by the name of its class."""
    if isinstance(error, TimeoutError):
        return f"the request {method!r} timed out" + (f": {text}" if text else "")
    return text or re.sub(r"(?<=[a-z])(?=[A-Z])", " ", type(error).__name__).lower()


def short(value: object) -> str:
    """Return the beginning of a value's representation, for a message."""
    try:
        text = visible_line(repr(value))
    except Exception:  # its own __repr__ has failed, or it is a number with too many digits
        text = f"a value of the type {type(value).__name__}"
    return text if len(text) <= 80 else f"{text[:80]}…"


def _check_repairs(repairs: object, place: str) -> None:
    if not isinstance(repairs, list | tuple) or not all(map(_is_repair, repairs)):
        raise PlanError(f"{place} says repairs={short(repairs)}; a list of Repair with texts is expected")


def _is_repair(repair: object) -> bool:
    texts = (repair.sign, repair.procedure, repair.source) if isinstance(repair, Repair) else (None,)
    return all(isinstance(text, str) and text for text in texts)


def _is_limit(limit: object) -> bool:
    if not isinstance(limit, Limit) or not isinstance(limit.setting, str) or type(limit.overhead) is not int:
        return False
    given = [amount for amount in (limit.messages, limit.size, limit.age_s) if amount is not None]
    kinds = (int,) if limit.age_s is None else (int, float)
    return len(given) == 1 and type(given[0]) in kinds and 0 <= given[0] < 2**63 and limit.overhead >= 0


def _is_duration(value: object) -> bool:
    return isinstance(value, int | float) and not isinstance(value, bool) and 0 < value <= DURATION_MAX_S
