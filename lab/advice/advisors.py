"""The interface by which a broker plugs into `lab audit` and `lab assess` (`Advisor`), and its lookup by name."""

import functools
from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from importlib import import_module
from importlib.util import find_spec
from typing import Any, Final

from msgspec.structs import replace

from checkers.declarations.loss_bounds import Outlook
from checkers.declarations.weakest_claims import weakest_claims
from lab.advice.loss_bounds import hazards_of
from lab.plan.system_names import ENTRIES, OWN_NODES, is_compose_file, is_system_file, system_named
from lab.systems.interface.node_plans import distinct
from lab.systems.registry import driver_of
from lab.systems.system_files.claims import claims_of_promise
lazy from checkers.declarations.claims import Claims
lazy from checkers.results.result_warnings import WarningKind
lazy from lab.advice.config_parsing.dump_commands import DumpCommand
lazy from lab.advice.config_parsing.editing import Editing
lazy from lab.advice.config_parsing.file_reading import Reader
lazy from lab.advice.config_parsing.libraries import Library
lazy from lab.advice.config_parsing.unwrapping import Unwrapper
lazy from lab.advice.findings.rule import Rule
lazy from lab.plan.plan import Plan
lazy from lab.plan.settings.formats.text_files import TextFile
lazy from lab.plan.settings.resolved import Resolved
lazy from lab.systems.interface.modes import ModeChoice
lazy from lab.systems.system_files.api import Promise

ARCHIVED_START: Final = (
    "The downtime includes the start of a node. The lab's JVMs start from a class archive once it has one, so yours "
    "may need some seconds more."
)


class Advisor:
    """The knowledge about one system. The defaults are those of a user's system file and of a compose file."""

    reader: Reader | None = None
    """Recognizes and reads the configuration files of the system's users."""
    unwrappers: Sequence[Unwrapper] = ()
    """These turn dumps, manifests and compose files into files for the `reader`."""
    dump_commands: Sequence[DumpCommand] = ()
    """The commands whose output the `reader` takes in place of files, for the manual and for refusals."""
    libraries: Sequence[Library] = ()
    """The client libraries that the audit recognizes in applications."""
    editing: Editing | None = None
    """How advice is written into the files that the `reader` takes, and applied to a running cluster."""
    uncompared_settings: str = ""
    """A pattern for the declared settings whose effect a forecast does not wholly cover, such as the timers of a
    failover. A baseline does not pass a change of them."""
    start_note: str = ""
    """A sentence for each downtime that includes the start of a node, if the lab's nodes start sooner than a user's."""
    mode_choice: ModeChoice | None = None
    """The recommendation that every assessment of these servers shows."""

    def stated_claims(self, plan: Plan, values: Resolved) -> Claims:
        """Return `Driver.claims_without_server` with the whole `Outlook`: how much a failure can lose, which quorums
        the service needs, and the hazards of the settings. Raises ValueError and PlanError for wrong settings."""
        if not plan.nodes:
            return self._claims_of_equal_nodes(plan, values)
        driver = driver_of(plan)
        plans = distinct(one for of_group in driver.plans_of_groups(plan).values() for one in of_group)
        return weakest_claims([self._claims_of_equal_nodes(one, driver.resolved_settings(one)) for one in plans])

    def _claims_of_equal_nodes(self, plan: Plan, values: Resolved) -> Claims:
        driver = driver_of(plan)
        claims = driver.claims_without_server(plan, values)
        file = driver.system_file(plan)
        hazards = () if file is None else tuple(hazards_of(file.promise(plan)))
        return replace(claims, outlook=Outlook(hazards=hazards))

    def audit_rules(self) -> Sequence[Rule[Any]]:
        """Return the system's own rules. Their checks get the `Inventory.nodes` that its reader has found."""
        return ()

    def light_load_suffices(self, plan: Plan) -> bool:
        """Return whether a few producers are known to put messages at risk in every event. This needs no server."""
        return False

    def usual_load(self, plan: Plan) -> dict[str, Any]:
        """Return the keys of [load] with which the lab's clients behave as applications do by default."""
        return {}

    def takeover_load(self, plan: Plan) -> dict[str, Any]:
        """Return the keys of [load] with which one consumer takes over the messages of another; none if the usual
        consumers do that."""
        return {}

    def assessment_notes(self, plan: Plan) -> Sequence[str]:
        """Return sentences that no run shows, and that a reader needs who chooses a cluster by its assessment."""
        return ()

    def noted_remarks(self, plan: Plan) -> tuple[WarningKind, ...]:
        """Return the kinds of a run's warnings that the `assessment_notes` have in other words."""
        return ()


class ShippedAdvisor(Advisor, ABC):
    """For a shipped system file. It is not executed, so an audit needs no client library."""

    @abstractmethod
    def stated(self, values: Resolved) -> tuple[Promise, Outlook]:
        """Return the promise and the outlook of a topic. Raises ValueError for settings that cannot work."""

    def _claims_of_equal_nodes(self, plan: Plan, values: Resolved) -> Claims:
        promise, outlook = self.stated(values)
        return claims_of_promise(promise, plan, outlook)

    def light_load_suffices(self, plan: Plan) -> bool:
        """A small backlog might stay below a limit that removes messages by their number or size."""
        try:
            limits = self.stated_claims(plan, driver_of(plan).resolved_settings(plan)).limits
        except ValueError:  # a wrong setting, which the check of the plan reports
            return False
        return all(limit.messages is None for limit in limits)


def advisor_of(plan: Plan) -> Advisor:
    """Return the advisor of the system that a plan tests."""
    return advisor_named(plan.cluster.system)


@functools.cache
def advisor_named(system: str) -> Advisor:
    """Return the advisor for a value of ``cluster.system``. An unknown name gets that of the default driver."""
    if is_compose_file(system) or is_system_file(system):
        return Advisor()
    name = system_named(system)
    if name == OWN_NODES or name not in ENTRIES:
        module = "rocketmq.own_advisor"
    elif find_spec(f"{__package__}.brokers.{name}"):
        module = f"{name}.advisor"
    else:
        return Advisor()
    advisor: Advisor = import_module(f"{__package__}.brokers.{module}").ADVISOR
    return advisor


@functools.cache
def readers() -> Mapping[str, Reader]:
    """Return the reader of each system that has one."""
    return {name: reader for name in ENTRIES if (reader := advisor_named(name).reader) is not None}


def recognized_systems(files: Sequence[TextFile]) -> dict[str, list[TextFile]]:
    """Return the names of the systems that have configuration files among these, each with its files."""
    return {name: own for name, reader in readers().items() if (own := reader.recognized(files))}
