"""The `Driver` classes for brokers that a Python adapter (system file) describes, whether shipped or a user's own."""

from collections.abc import Iterator, Mapping, Sequence
from functools import cache
from importlib import import_module
from importlib.util import find_spec
from types import ModuleType
from typing import Any, Final

from msgspec.structs import replace

from checkers.declarations.loss_bounds import Capacity, Outlook
from lab.errors import PlanError
from lab.plan.aging_table import MILESTONES, AgingSign, AgingSigns
from lab.plan.duration import NS_PER_S
from lab.plan.plan import BROKER, DIGEST_KEY, Plan
from lab.plan.settings.assignments import assignments_in
from lab.plan.settings.resolved import Resolved
from lab.plan.workload_catalogue import ClientNeed
from lab.systems.driver import DEFAULT_FAULTS, RELEASE_TIME_LIMIT, Choices, Driver, Review
from lab.systems.interface.modes import Mode, mode_chosen_by
from lab.systems.interface.plan_settings import context_of, setting_tables
from lab.systems.system_files.mode_plans import mode_mistakes, remove_other_modes, with_mode_defaults
from lab.systems.system_files.possible_routes import with_possible_routes
from lab.systems.system_files.system_file import SystemFile
from lab.systems.system_files.whole_numbers import with_plain_numbers
lazy from checkers.declarations.claims import Claims
lazy from lab.infrastructure import Hosts
lazy from lab.plan.mistakes import Mistake, ParsedToml
lazy from lab.plan.settings.assignments import Origins
lazy from lab.plan.settings.declared import Declarations
lazy from lab.plan.topology import Topology
lazy from lab.recording.rundir import RunDir
lazy from lab.systems.compose.drivers.interface import ComposeDriver
lazy from lab.systems.downloads.downloading import Download, Needed
lazy from lab.systems.downloads.program_files import digest_of_programs
lazy from lab.systems.interface.contract import System
lazy from lab.systems.interface.known_losses import KnownLoss
lazy from lab.systems.servers import ShippedDownload
lazy from lab.systems.system_files import programs
lazy from lab.systems.system_files.adapter import SystemOfFile
lazy from lab.systems.system_files.calls.workload import FileWorkload
lazy from lab.systems.system_files.claims import claims_of, claims_of_promise
lazy from lab.systems.system_files.load_clients.client_needs import unmet_needs
lazy from lab.systems.system_files.plan_checks import (
    rocketmq_only_keys,
    system_file_mistakes,
    with_declared_roles,
    with_possible_readers,
)
lazy from lab.systems.system_files.programs import change_refusal, program_words
lazy from lab.systems.system_files.system_file import digest_of, path_of, source_of, system_file_of
lazy from nemesis.injectors.planned_restarts import Change


class SystemFileDriver(Driver):
    """A system in the form of a system file, which is executed to answer."""

    takes_own_workloads = True
    overtime_ns = 120 * NS_PER_S
    topic_punctuation = "%|_-.:"

    def default_tables(self, choices: Choices) -> dict[str, Any]:
        faults = {} if choices.faults else {"faults": list(DEFAULT_FAULTS), "count": len(DEFAULT_FAULTS)}
        tables: dict[str, Any] = {"time_limit": RELEASE_TIME_LIMIT, "nemesis": faults}
        if mode := choices.mode or mode_chosen_by(self.modes(), choices.settings):
            tables["cluster"] = {"mode": mode}
        return tables

    def resolved_settings(self, plan: Plan, origins: Origins | None = None) -> Resolved:
        return self.system_file(plan).resolved(plan, origins)

    def with_roles(self, plan: Plan, source: ParsedToml) -> Plan:
        return with_declared_roles(plan, source)

    def knows_nodes(self, plan: Plan) -> bool:
        return DIGEST_KEY in plan.versions  # only the file knows the names of its roles

    def mistakes(self, plan: Plan) -> Iterator[Mistake]:
        return rocketmq_only_keys(plan)

    def unmet_needs(self, plan: Plan) -> dict[ClientNeed, str]:
        return unmet_needs(system_file_of(plan), plan)

    def installed_review(self, plan: Plan) -> Review:
        return Review([*system_file_mistakes(plan)])

    def with_versions(self, plan: Plan) -> Plan:
        return replace(plan, versions={DIGEST_KEY: digest_of(source_of(path_of(plan)))} | self.build_checksums(plan))

    def polls_per_round(self, plan: Plan) -> int:
        """Return 0, since an empty answer takes half a second: such polls need too little room to count."""
        return 0

    def with_possible_load(self, plan: Plan) -> Plan:
        if (workload := self.workload(plan)) is not None:
            return replace(plan, load=replace(plan.load, readers=0, topic=workload.topic or plan.load.topic))
        return with_possible_routes(self.system_file(plan), with_possible_readers(plan))

    def own_workloads(self, plan: Plan) -> dict[str, str]:
        definitions = self.system_file(plan).workloads
        return {name: (one.__doc__ or "").strip().partition("\n")[0] for name, one in definitions.items()}

    def workload(self, plan: Plan) -> FileWorkload | None:
        return None if plan.load.sends_messages else self.system_file(plan).workload(plan)

    def change_refusal(self, plan: Plan, change: Change) -> str:
        mode = self.mode(plan)
        lacks_mode = mode.version_refusal(change.version) if mode else ""
        return lacks_mode or change_refusal(self.system_file(plan), plan, change)

    def system_file(self, plan: Plan) -> SystemFile:
        return system_file_of(plan)

    def programs_digest(self, plan: Plan) -> str:
        return digest_of_programs(program_words(self.system_file(plan), plan))

    def can_shift_clocks(self, plan: Plan) -> bool:
        return "clock" not in programs.refused_faults(system_file_of(plan), plan)

    def claims(self, plan: Plan) -> Claims:
        file = system_file_of(plan)
        return claims_of(file, plan, programs.refused_faults(file, plan))

    def claims_without_server(self, plan: Plan, values: Resolved) -> Claims:
        return claims_of(self.system_file(plan), plan, {})

    def aging_signs(self, plan: Plan) -> AgingSigns:
        """Return the files that show the age of a node's store, as the plan's system file names them."""
        return aging_signs(self.system_file(plan), plan)

    def system(self, plan: Plan, topology: Topology, folder: RunDir, hosts: Hosts) -> System:
        return SystemOfFile(plan, topology, folder, hosts)


class ShippedDriver(SystemFileDriver):
    """A system whose folder lab/systems/NAME has its file ``system.py``, a module ``download`` with an instance SERVER,
    and perhaps ``settings`` with DECLARED, ``promise`` with ``stated_promise``, ``compose`` with COMPOSE_DRIVER,
    ``modes`` with MODES and ``known_losses`` with KNOWN_LOSSES."""

    def __init__(self, name: str) -> None:
        self._name = name

    def download(self) -> Download:
        return ShippedDownload(self._name)

    def needed_downloads(self, plan: Plan, version: str) -> list[Needed]:
        return [Needed(self._name, version)]

    def modes(self) -> Sequence[Mode]:
        return module.MODES if (module := _shipped_module(self._name, "modes")) else ()

    def move_to_mode(self, tables: dict[str, Any], name: str) -> None:
        remove_other_modes(tables, name, self.modes(), self.declared_settings())

    def with_needs(self, plan: Plan) -> Plan:
        return with_mode_defaults(plan, self.mode(plan))

    def with_versions(self, plan: Plan) -> Plan:
        """The plan gets the default release if it names none, so that a stored run keeps it."""
        version = plan.cluster.version or self.download().default_version
        return super().with_versions(replace(plan, cluster=replace(plan.cluster, version=version)))

    def mistakes(self, plan: Plan) -> Iterator[Mistake]:
        yield from mode_mistakes(plan, self.modes())
        yield from super().mistakes(plan)

    def declared_settings(self) -> Declarations:
        return module.DECLARED if (module := _shipped_module(self._name, "settings")) else super().declared_settings()

    def resolved_settings(self, plan: Plan, origins: Origins | None = None) -> Resolved:
        """The declarations alone decide, so a dry run needs no client library."""
        if not plan.load.sends_messages:  # such a workload may have defaults of its own
            return super().resolved_settings(plan, origins)
        cluster = with_mode_defaults(plan, self.mode(plan)).cluster
        context = context_of(plan, cluster.version, {BROKER: cluster.replicas, **cluster.roles}, self.modes())
        return Resolved(self.declared_settings(), assignments_in(setting_tables(plan), origins), context)

    def claims_without_server(self, plan: Plan, values: Resolved) -> Claims:
        """With a module ``promise`` the system file is not executed, so no client library is needed."""
        if (module := _shipped_module(self._name, "promise")) is None:
            return super().claims_without_server(plan, values)
        promise = module.stated_promise(values)
        return claims_of_promise(promise, plan, Outlook(capacity=self.capacity(values)))

    def capacity(self, values: Resolved) -> Capacity:
        """Return how much a queue takes with these settings before it drops or refuses messages."""
        return Capacity()

    def compose_driver(self) -> ComposeDriver | None:
        package = f"lab.systems.{self._name}.compose"
        return import_module(package).COMPOSE_DRIVER if find_spec(package) else None

    def known_losses(self) -> Sequence[KnownLoss]:
        return module.KNOWN_LOSSES if (module := _shipped_module(self._name, "known_losses")) else ()


@cache
def _shipped_module(system: str, name: str) -> ModuleType | None:
    """Import a module in the folder of a shipped system; None if the system has no such module."""
    module = f"lab.systems.{system}.{name}"
    return import_module(module) if find_spec(module) else None


class UsersFile(SystemFileDriver):
    """A system file that a plan names by its path."""

    may_elect_unprompted = True

    def mode(self, plan: Plan) -> Mode | None:
        return self.system_file(plan).mode

    def foreign_programs(self, plan: Plan) -> list[str]:
        return [f"the code in the system file {plan.cluster.system}"]

    def kept_file(self, plan: Plan) -> bytes:
        return self.system_file(plan).source


DRIVER: Final = UsersFile()


# --- Asks a system file for the files that show the age of a store, and checks its answer.


def aging_signs(file: SystemFile, plan: Plan) -> AgingSigns:
    """Return the files that show the age of a node's store, as a system file names them for a plan's settings.

    There are none if the file has no method `aging_signs`. Raises PlanError if that returns something else.
    """
    if not file.has("aging_signs"):
        return {}
    method = getattr(file.system, "aging_signs")  # noqa: B009 - it is optional
    settings = file.settings(plan)
    signs: object = file.call_now("aging_signs", lambda: with_plain_numbers(method(settings)))
    if not isinstance(signs, Mapping) or not all(word in MILESTONES and _is_sign(signs[word]) for word in signs):
        raise PlanError(
            f"{file.place(method)}: aging_signs() must return a table from {' or '.join(MILESTONES)} to an AgingSign "
            "with a glob pattern inside the store"
        )
    return signs


def _is_sign(sign: object) -> bool:
    if not isinstance(sign, AgingSign) or not isinstance(sign.files, str) or not isinstance(sign.sooner, Mapping):
        return False
    is_inside = bool(sign.files) and not sign.files.startswith("/") and ".." not in sign.files
    numbers = (sign.file_bytes, sign.period_s, sign.least_file_bytes, sign.retention_s)
    has_numbers = all(isinstance(number, int | float) for number in numbers)
    has_settings = all(isinstance(settings, Mapping) for settings in (sign.smaller_files, sign.retention))
    has_part = sign.part is None or (isinstance(sign.part, tuple) and [*map(type, sign.part)] == [int, int])
    return is_inside and has_numbers and has_part and has_settings
