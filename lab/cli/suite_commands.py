"""The commands on test plans with expected verdicts: `scenario list`, `scenario run`, `drills`, `suite` and `ci`."""

import os
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import click

from lab.cli.console import NearestGroup, end, enter_namespace, out_option
from lab.cli.options.machine_refusal import offers_simulation
from lab.cli.options.output_options import (
    BATCH_RESULTS,
    CI_SUMMARY,
    DRILL_FIGURES,
    JUNIT,
    LAB_PAGE,
    RUN_REPORT,
    SUITE_TABLE,
    WritingCommand,
)
from lab.cli.options.preparation import downloads_allowed, prepared_by
from lab.cli.options.run_options import simulated_option, times_option
from lab.errors import ExitCode
from lab.interrupts import sigterm_as_interrupt
from nodes.output_files import Output, refuse_overwriting
lazy from lab.batch.ci import run_ci
lazy from lab.batch.drills.catalogue import drills_named
lazy from lab.batch.drills.figures import PUBLISHED, read_columns
lazy from lab.batch.drills.rendering import render_list
lazy from lab.cli.batches.scenario_catalogue import list_text, read_scenarios, select_cells
lazy from lab.cli.batches.shipped_suites import SuiteRequest, possible_plans, run_suite
lazy from lab.cli.options.plan_with_options import plan_of
lazy from lab.cli.run_and_judge import carry_out
lazy from lab.cli.screens.result_screen import result_text
lazy from lab.cli.screens.verdict_output import json_text, planted
lazy from lab.show import progress_display
lazy from lab.stages.checking.options import RunOptions
lazy from lab.stages.results.expectation import exit_code_of, state_of
lazy from lab.stages.results.outcome import decode_outcome
lazy from lab.systems.fetching import fetch_missing

system_option = click.option("--system", help="System under test: python (built-in broker) or rocketmq (Apache's).")
version_option = click.option("--version", metavar="VERSION|DIR", help="Release of system rocketmq.")


@click.group(cls=NearestGroup)
def scenario() -> None:
    """Named plans with the verdict that each configuration must reach."""


@scenario.command("list")
def scenario_list() -> None:
    """List all scenarios, with the verdicts that brokerlab's own nodes must reach."""
    end(ExitCode.VALID, list_text(read_scenarios()))


def _check_scenario(name: str, configuration: str | None, out: Path, as_json: bool, **options: Any) -> None:
    scenarios = read_scenarios()
    chosen = scenarios.scenario(name)
    scenarios.plan(chosen, configuration or chosen.default, RunOptions(**options))


@scenario.command("run")
@click.argument("name")
@click.option(
    "--config",
    "configuration",
    metavar="NAME",
    help="async, sync, sync-flush, dledger3 or dledger5; by default sync, or the first it has.",
)
@click.option("--seed", type=int, metavar="N", help="Override the plan's seed.")
@click.option("--rate", type=int, metavar="N", help="Sends a second; overrides the plan's rate.")
@system_option
@version_option
@simulated_option
@click.option("--json", "as_json", is_flag=True, help="The verdict as JSON on stdout.")
@out_option
@offers_simulation(_check_scenario)
def scenario_run(name: str, configuration: str | None, out: Path, as_json: bool, **options: Any) -> None:
    """Run one scenario in one configuration; exits with 0 if the verdict is the expected one."""
    if not options["simulated"]:
        enter_namespace()
    scenarios = read_scenarios()
    chosen = scenarios.scenario(name)
    cell, plan = scenarios.cell(chosen, configuration or chosen.default, RunOptions(**options))
    result = carry_out(plan, out, show=progress_display())
    code = exit_code_of([state_of([decode_outcome(result.verdict.encode())], cell.expected)])
    if as_json:
        end(code, json_text(result.verdict, result.folder, planted(plan)))
    end(code, result_text(result.verdict, result.folder, expected=cell.expected or ""))


@click.command()
@click.argument("names", nargs=-1)
@click.option("--language", type=click.Choice(["en", "zh"]), default="en", help="English, or zh for 中文.")
def drills(names: tuple[str, ...], language: str) -> None:
    """List the usual questions about RocketMQ's availability, each with its command and its measured answer.

    This starts nothing. `lab run drills/NAME` runs one drill, and `lab suite --drills` all of them.
    """
    end(ExitCode.VALID, render_list(drills_named(names), read_columns(PUBLISHED), language))


def _check_suite(of_drills: bool, only: tuple[str, ...], **asked: Any) -> None:
    options = RunOptions(system=asked["system"], version=asked["version"], simulated=asked["simulated"])
    if of_drills:
        possible_plans(drills_named(only), options)
    else:
        select_cells(read_scenarios(), only, options)


def _fetch(of_drills: bool, offline: bool, **asked: Any) -> None:
    if of_drills and not (offline or asked["simulated"] or asked["scheduler"]):
        with downloads_allowed():
            request = SuiteRequest(asked["out"], of_drills=True, system=asked["system"], version=asked["version"])
            fetch_missing(plan_of(drills_named(asked["only"])[0].plan, request.options))  # all have the same servers


def _suite_files(asked: Mapping[str, Any]) -> list[Output]:
    stem = "drills" if asked["of_drills"] else "suite"
    formats = {"html": LAB_PAGE, "md": SUITE_TABLE, "jsonl": BATCH_RESULTS}
    formats |= {"json": DRILL_FIGURES} if asked["of_drills"] else {}
    return [Output("--out", asked["out"] / f"{stem}.{suffix}", file_format) for suffix, file_format in formats.items()]


@click.command(cls=WritingCommand, implied=_suite_files)
@click.option("--drills", "of_drills", is_flag=True, help="Run the drills of `lab drills` instead of the scenarios.")
@click.option(
    "--only",
    multiple=True,
    metavar="NAME,…",
    help="Only these scenarios and configurations (S7, async), or drills; repeatable.",
)
@click.option("--jobs", type=click.IntRange(1), metavar="N", help="Number of parallel runs; by default as many as fit.")
@click.option(
    "--repeat",
    type=click.IntRange(1),
    metavar="K",
    help="Runs of each cell; by default 1, or 3 where a scenario expects a loss.",
)
@system_option
@version_option
@simulated_option
@click.option("--scheduler", metavar="ADDRESS", help="Run on the machines of a Dask cluster.")
@click.option("--fresh", is_flag=True, help="Start over instead of continuing an interrupted call.")
@click.option("--markdown", "as_markdown", is_flag=True, help="Print the table as Markdown.")
@out_option
@offers_simulation(_check_suite)
@prepared_by(_fetch)
def suite(**asked: Any) -> None:
    """Run every scenario in every configuration, or every drill; the result is a table and an HTML page.

    Continues an interrupted call with the same options. Exits with 0 if every cell is as expected.
    """
    if not asked["simulated"]:
        enter_namespace()
    with sigterm_as_interrupt():
        code, text = run_suite(SuiteRequest(**asked))
    end(code, text)


def _check_plans(plans: tuple[Path, ...], version: str | None, settings: tuple[str, ...], **asked: Any) -> None:
    for file in plans:
        plan_of(file, RunOptions(version=version, settings=settings, simulated=asked["simulated"]))


def _fetch_version(
    plans: tuple[Path, ...], version: str | None, settings: tuple[str, ...], offline: bool, **_: Any
) -> None:
    """Download the release that the options of `lab ci` name, if they name one."""
    if version == "":  # an unset variable of a pipeline must not test the plan's release in place of the build
        raise click.BadParameter("it is empty; write a release or a path", param_hint="--version")
    options = RunOptions(version=version, settings=settings)
    if options.version and not offline:
        with downloads_allowed():
            for file in plans:
                fetch_missing(plan_of(file, options))


def _ci_files(asked: Mapping[str, Any]) -> list[Output]:
    return [Output("--to", asked["to"] / "junit.xml", JUNIT), Output("--to", asked["to"] / "summary.md", CI_SUMMARY)]


@click.command(cls=WritingCommand, implied=_ci_files)
@click.argument("plans", nargs=-1, required=True, type=click.Path(path_type=Path))
@click.option("--version", help="The system's release, or the path of your own build, for all plans.")
@click.option(
    "--set", "settings", multiple=True, metavar="KEY=VALUE", help="Override a setting in all plans; repeatable."
)
@times_option
@click.option(
    "--to",
    type=click.Path(path_type=Path),
    default=Path("lab-ci"),
    show_default=True,
    help="Folder for junit.xml, summary.md and the reports.",
)
@simulated_option
@out_option
@offers_simulation(_check_plans)
@prepared_by(_fetch_version)
def ci(
    plans: tuple[Path, ...],
    version: str | None,
    settings: tuple[str, ...],
    times: int,
    to: Path,
    simulated: bool,
    out: Path,
) -> None:
    """Run plans as tests of a pipeline: JUnit XML, a summary in Markdown, annotations on GitHub.

    A plan passes if all runs have the verdict in its judge.expect (valid by default); unknown never passes. If that key
    names a finding, such as lost, one run must have it, as for `lab scenario` and `lab suite`.
    """
    options = RunOptions(version=version, settings=settings, simulated=simulated)
    read = [(file, plan_of(file, options)) for file in plans]
    names = sorted({plan.name for _, plan in read})
    refuse_overwriting([Output("--to", to / "reports" / f"{name}.html", RUN_REPORT) for name in names])
    if not all(plan.simulated for _, plan in read):
        enter_namespace()
    with sigterm_as_interrupt():
        end(*run_ci(read, times, out, to, progress_display(), sys.stdout, os.environ))
