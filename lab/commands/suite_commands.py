"""The commands on scenarios, plans with expected verdicts: `scenario list`, `scenario run` and `suite`."""

from pathlib import Path
from typing import Any

import click

from lab.commands.console import NearestGroup, end, enter_namespace, out_option
from lab.commands.pipeline_commands import simulated_option
from lab.errors import ExitCode

system_option = click.option("--system", help="System under test: python (our nodes) or rocketmq (Apache's).")
version_option = click.option("--version", metavar="VERSION|DIR", help="Release of system rocketmq.")


@click.group(cls=NearestGroup)
def scenario() -> None:
    """Named plans with the verdict that each configuration must reach."""


@scenario.command("list")
def scenario_list() -> None:
    """List all scenarios, with the verdicts that brokerlab's own nodes must reach."""
    from lab.commands.scenarios import list_text, plans_folder, read_scenarios

    end(ExitCode.VALID, list_text(read_scenarios(plans_folder())))


@scenario.command("run")
@click.argument("name")
@click.option(
    "--config",
    "configuration",
    metavar="NAME",
    help="async, sync, sync-flush, dledger3, dledger5 or dledger3-async; by default sync, or the first it has.",
)
@click.option("--seed", type=int, metavar="N", help="Override the plan's seed.")
@click.option("--rate", type=int, metavar="N", help="Sends a second; overrides the plan's rate.")
@system_option
@version_option
@simulated_option
@click.option("--json", "as_json", is_flag=True, help="The verdict as JSON on stdout.")
@out_option
def scenario_run(
    name: str, configuration: str | None, seed: int | None, out: Path, as_json: bool, **options: Any
) -> None:
    """Run one scenario in one configuration; exits with 0 if the verdict is the expected one."""
    from lab.commands.scenarios import plans_folder, read_scenarios, run_scenario
    from lab.plan_checks.options import RunOptions

    if not options["simulated"]:
        enter_namespace()
    scenarios = read_scenarios(plans_folder())
    code, text = run_scenario(
        scenarios, name, configuration, out, seed=seed, options=RunOptions(**options), as_json=as_json
    )
    end(code, text)


@click.command()
@click.option(
    "--only", multiple=True, metavar="NAME,…", help="Only these scenarios and configurations (S7, async); repeatable."
)
@click.option("--jobs", type=click.IntRange(1), default=1, metavar="N", help="Number of parallel runs.")
@click.option(
    "--repeat",
    type=click.IntRange(1),
    metavar="K",
    help="Runs of each cell; by default 1, or 3 where a loss is expected.",
)
@system_option
@version_option
@simulated_option
@click.option("--scheduler", metavar="ADDRESS", help="Run on the machines of a Dask cluster.")
@click.option("--fresh", is_flag=True, help="Start over instead of continuing an interrupted call.")
@click.option("--markdown", "as_markdown", is_flag=True, help="Print the table as Markdown.")
@out_option
def suite(out: Path, **asked: Any) -> None:
    """Run every scenario in every configuration; the result is a table and an HTML page.

    Continues an interrupted call with the same options. Exits with 0 if every cell is as expected.
    """
    from lab.batch.termination import sigterm_as_interrupt
    from lab.commands.suite_run import run_suite

    if not asked["simulated"]:
        enter_namespace()
    with sigterm_as_interrupt():
        code, text = run_suite(out, **asked)
    end(code, text)
