"""Reads the shipped scenarios: named plans with the verdict that each configuration must reach."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

import msgspec

from lab.batch.suite_cells import INVALID, Cell, cell_of_plan
from lab.cli.options.plan_with_options import plan_of
from lab.errors import PlanError
from lab.plan.judge_table import expected_finding
from lab.plan.plan import PINNED, ROCKETMQ, Plan
from lab.plan.planfile import nearest
from lab.plan.shipped_plans import SHIPPED
from lab.stages.checking.options import RunOptions

CATALOGUE: Final = SHIPPED / "scenarios" / "catalogue.toml"
WHOSE_VERDICTS: Final = """\
"Our nodes" are brokerlab's own RocketMQ-compatible brokers. Their verdicts say
nothing about Apache RocketMQ, for which only known differences are listed.
Apache's DLedger acknowledges before it syncs, and has lost messages after kills
and power cuts (`lab docs rocketmq`). To test it: lab assess, or
lab suite --system rocketmq --version VERSION."""
DEFAULT: Final = "sync"
AS_PLANNED: Final = RunOptions()


class Configuration(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The values of --set and --replicas with which the plans of one column run."""

    set: tuple[str, ...] = ()
    replicas: int | None = None


class ScenarioCell(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The file of a shipped plan, with the verdict that it must reach. A broker without a verdict does not run it."""

    plan: str
    expect: str = ""
    apache: str | None = None  # only where it differs


class Scenario(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A failure, with its `cells` by the names of their configurations."""

    name: str
    text: str
    cells: dict[str, ScenarioCell]

    @property
    def default(self) -> str:
        """The configuration that runs unless another is named: sync, or the first if there is no verdict for sync."""
        return DEFAULT if DEFAULT in self.cells else next(iter(self.cells))

    def verdicts(self, system: str | None = None) -> dict[str, str]:
        """Return the verdict that each configuration must reach on a system."""
        verdicts = {
            name: cell.apache if system == ROCKETMQ and cell.apache is not None else cell.expect
            for name, cell in self.cells.items()
        }
        return {name: verdict for name, verdict in verdicts.items() if verdict}


class Scenarios(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """All scenarios, and the configurations by their names."""

    all: tuple[Scenario, ...] = msgspec.field(name="scenarios")
    configurations: dict[str, Configuration]

    def scenario(self, name: str) -> Scenario:
        """The scenario of this name. Raises PlanError with the nearest one."""
        for scenario in self.all:
            if scenario.name.lower() == name.lower():
                return scenario
        raise PlanError(f"unknown scenario {name!r}{nearest(name, [scenario.name for scenario in self.all])}")

    def plan(self, scenario: Scenario, configuration: str, options: RunOptions = AS_PLANNED) -> Plan:
        """The plan of a scenario in a configuration, with options laid over it. Raises PlanError with the nearest
        name."""
        if configuration not in self.configurations:
            raise PlanError(f"unknown configuration {configuration!r}{nearest(configuration, self.configurations)}")
        judged = scenario.verdicts(options.system)
        if not judged:
            other = "the built-in broker" if scenario.verdicts() else "releases of RocketMQ: --system rocketmq"
            raise PlanError(f"scenario {scenario.name} is only for {other}")
        if configuration not in judged:
            configurations = ", ".join(judged)
            raise PlanError(f"scenario {scenario.name} has no configuration {configuration}, only {configurations}")
        column = self.configurations[configuration]
        settings = (*column.set, *options.settings)
        if options.system:  # the expected verdicts of releases were found with this routing
            settings = (f"load.routing={PINNED}", *settings)
        options = replace(options, settings=settings, replicas=column.replicas)
        plan = plan_of(SHIPPED / scenario.cells[configuration].plan, options)
        if column.replicas is None:
            return plan
        return msgspec.structs.replace(plan, name=f"{scenario.name.lower()}-{configuration}")  # names its runs' folders

    def cell(self, scenario: Scenario, configuration: str, options: RunOptions = AS_PLANNED) -> tuple[Cell, Plan]:
        """Return the cell of the suite's table with its plan. Its `invalid` means the finding that the plan names."""
        plan = self.plan(scenario, configuration, options)
        verdict = scenario.verdicts(options.system)[configuration]
        expect = expected_finding(plan.judge.expect) if verdict == INVALID else verdict
        return cell_of_plan(scenario.name, scenario.text, configuration, expect, plan), plan


def read_scenarios() -> Scenarios:
    """Return the shipped scenarios."""
    return msgspec.toml.decode(CATALOGUE.read_bytes(), type=Scenarios)


def list_text(scenarios: Scenarios) -> str:
    """Render all scenarios with their expected verdicts, for `lab scenario list`."""
    lines = []
    for scenario in scenarios.all:
        lines.append(f"{scenario.name:5} {scenario.text}")
        differing = {name: cell.apache for name, cell in scenario.cells.items() if cell.apache}
        for prefix, expect in (("built-in broker: ", scenario.verdicts()), ("Apache RocketMQ: ", differing)):
            if expect:
                lines.append(f"      {prefix}{', '.join(f'{name} {verdict}' for name, verdict in expect.items())}")
    return "\n".join([*lines, "", WHOSE_VERDICTS])


def select_cells(scenarios: Scenarios, only: Sequence[str] = (), options: RunOptions = AS_PLANNED) -> dict[Cell, Plan]:
    """Return the cells of the suite's table with their plans: each scenario in each of its configurations.

    `only` restricts them to scenarios and configurations by name; a text may have several names, separated by commas.
    Raises PlanError for an unknown name.
    """
    names = {scenario.name.lower(): scenario.name for scenario in scenarios.all}
    wanted_scenarios = set[str]()
    wanted_configurations = set[str]()
    for name in (part.strip() for text in only for part in text.split(",")):
        if name.lower() in names:
            wanted_scenarios.add(names[name.lower()])
        elif name in scenarios.configurations:
            wanted_configurations.add(name)
        else:
            choices = [*names.values(), *scenarios.configurations]
            raise PlanError(f"--only {name!r} is not a scenario and no configuration{nearest(name, choices)}")
    cells = dict(
        scenarios.cell(scenario, configuration, options)
        for scenario in scenarios.all
        if not wanted_scenarios or scenario.name in wanted_scenarios
        for configuration in scenario.verdicts(options.system)
        if not wanted_configurations or configuration in wanted_configurations
    )
    if not cells:
        raise PlanError(f"--only {' '.join(only)} leaves no cell; `lab scenario list` names them")
    return cells
