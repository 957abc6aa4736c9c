"""The commands that run a plan or check a run: `run`, `check`, `show`, `report`, `replay`.

They import the heavy modules themselves, so that `lab --help` is quick.
"""

import contextlib
from collections.abc import Mapping, Sequence
from dataclasses import fields
from functools import partial
from pathlib import Path
from typing import Any

import click

from lab.cli.console import BEGAN, RUNS, RunPath, end, enter_namespace, out_option, verbose_option
from lab.cli.options.comparison_options import ComparisonOptions, comparison_options, pop_comparison
from lab.cli.options.completed_command import offers_completion
from lab.cli.options.consent import ask_for_consent, yes_option
from lab.cli.options.machine_refusal import offers_simulation
from lab.cli.options.option_help import SectionedCommand
from lab.cli.options.output_options import (
    HISTORY_PAGE,
    LINEARIZATION,
    MINIMAL_HISTORY,
    PICTURE,
    OutputFile,
    WritingCommand,
)
from lab.cli.options.preparation import downloads_allowed, prepared_by
from lab.cli.options.run_options import simulated_option, times_option
from lab.errors import ExitCode, PlanError
from lab.interrupts import sigterm_as_interrupt
from lab.plan.system_names import names_text
from lab.plan.workload_catalogue import workload_names
from lab.stages.results.cpu_tuning import tuned_for_computing, tuned_for_short_command
from nodes.output_files import Output
lazy from checkers.linearizability.formats.history_files import find_history
lazy from checkers.results.reasons import SentenceKind
lazy from lab.batch.repeatable_plans import replay_plan
lazy from lab.batch.repeated_runs import replay as replay_often
lazy from lab.cli import run_and_judge
lazy from lab.cli.batches.comparison_cells import cell_drafts
lazy from lab.cli.models.check_model import CheckOptions, check_model, minimal_path
lazy from lab.cli.models.run_models import meta_of_calls
lazy from lab.cli.options.compared_by_plan import cuts_of_plan, varied_by_plan
lazy from lab.cli.options.plan_with_options import tables_to_replay, tables_to_run
lazy from lab.cli.rechecking import HISTORY, check_history, history_of, parse_show_arguments, report_again, show_run
lazy from lab.cli.run_and_judge import carry_out_checked
lazy from lab.cli.screens.newer_work import print_newer_work
lazy from lab.cli.screens.verdict_output import verdict_output
lazy from lab.cli.stored_rows import stored_story
lazy from lab.recording.rundir import RunDir
lazy from lab.show import progress_display
lazy from lab.stages.checking.checked_plan import check_plan, check_tables, plan_of_tables
lazy from lab.stages.checking.options import RunOptions
lazy from lab.stages.checking.reachable_gates import refuse_unreachable_gates
lazy from lab.stages.preview import checked_preview
lazy from lab.stages.results.run_folders import require_run
lazy from lab.systems.fetching import fetch_missing

_RUN_SECTIONS = {
    "The cluster": "--system --version --mode --set --replicas --groups --namesrvs --role --proxies --latency "
    "--cluster --topic",
    "The load": "--workload --rate --clients --time-limit --client --client-version --route-poll",
    "Faults and checks": "--nemesis --interval --upgrade-to --seed --checker --monitor --monitor-alarm",
    "Comparing several runs": "--vary --cuts --seeds --jobs --scheduler --fresh --csv",
    "Output": "--out --verbose --json",
    "How to run": "--simulated --dry-run --offline --sudo --yes",
}
_check_files_option = click.option(
    "--checker",
    "check_files",
    multiple=True,
    metavar="FILE.py",
    help="Also run this check of your own; may be repeated.",
)


def _pop_comparison(plan: Path | None, options: dict[str, Any]) -> ComparisonOptions | None:
    return pop_comparison(options, plan_varies=bool(varied_by_plan(plan)), plan_cuts=cuts_of_plan(plan))


def _fetch(
    plan: Path | None, out: Path, verbose: bool, as_json: bool, dry_run: bool, offline: bool, **options: Any
) -> None:
    comparison = _pop_comparison(plan, options)
    if offline or (comparison and comparison.scheduler):
        return
    with downloads_allowed(), contextlib.suppress(PlanError):  # the command reports it with all other mistakes
        if comparison:
            cells, _ = cell_drafts(plan, RunOptions(**options), comparison.vary, comparison.seed_count)
            plans = [plan_of_tables(cell.tables, cell.source) for cell in cells]
        else:
            plans = [plan_of_tables(*tables_to_run(plan, RunOptions(**options)))]
        for each in plans:
            fetch_missing(each)


def _check_plan(plan: Path | None, **asked: Any) -> None:
    options = {field.name: asked[field.name] for field in fields(RunOptions) if field.name in asked}
    cells, _ = cell_drafts(plan, RunOptions(**options), asked["vary"])
    for cell in cells:
        refuse_unreachable_gates(plan_of_tables(cell.tables, cell.source))


@click.command(
    cls=SectionedCommand,
    sections=_RUN_SECTIONS,
    epilog="Shipped plans run by name, as in `lab run demo`; `lab new --list` and `lab drills` list them.",
)
@click.argument("plan", required=False, type=click.Path(path_type=Path))
@click.argument("files", required=False, type=click.Path(path_type=Path))
@click.option("--cluster", "cluster_of_files", metavar="NAME", help="With FILES: the cluster, if they have several.")
@click.option("--topic", "topic_of_files", metavar="NAME", help="With FILES: the topic, if they have several.")
@click.option(
    "--system",
    help=f"System under test: {names_text()}.",
)
@click.option("--version", metavar="VERSION|PATH", help="The system's release, or your own server or unpacked release.")
@click.option("--upgrade-to", metavar="VERSION", help="Upgrade to this version, fail over, and roll back.")
@click.option("--mode", help="The system's topology, such as master-slave, dledger or zookeeper.")
@click.option("--replicas", type=int, metavar="N", help="Nodes of each broker group, the master included.")
@click.option("--groups", type=int, metavar="N", help="Broker groups.")
@click.option("--namesrvs", type=int, metavar="N", help="Name servers.")
@click.option("--role", "roles", multiple=True, metavar="ROLE=N", help="Nodes of a further role, such as controller=3.")
@click.option("--proxies", type=int, metavar="N", help="Proxies for gRPC clients.")
@click.option(
    "--set",
    "settings",
    multiple=True,
    metavar="KEY=VALUE",
    help="A setting of the servers, the topic or the clients; or a plan's key, such as cluster.promote_as.",
)
@click.option("--client", help="Library of the clients: python (ours), java or grpc (RocketMQ's own).")
@click.option("--client-version", metavar="VERSION|DIR", help="Release of client java (5.3.3 by default).")
@click.option(
    "--route-poll",
    metavar="TIME",
    help="How often clients ask for routes (30s by default); ours also ask after a failure, unless they route as-java.",
)
@click.option("--latency", metavar="TIME", help="Round-trip time between the plan's zones.")
@click.option(
    "--workload",
    metavar="NAME|FILE.py",
    help=f"What clients do: {workload_names()}; a workload of the system, such as register; or your own.",
)
@click.option(
    "--nemesis",
    multiple=True,
    metavar="FAULT[:TARGET]",
    help="Draw faults from these, which may be your own FILE.py; may be repeated.",
)
@click.option("--interval", metavar="TIME", help="The mean time from one drawn fault to the next (15s by default).")
@click.option(
    "--checker",
    "checkers",
    multiple=True,
    metavar="NAME|FILE.py",
    help="A further check that must hold; may be repeated.",
)
@click.option("--rate", type=int, metavar="N", help="Sends a second.")
@click.option("--clients", type=int, metavar="N", help="Sending clients.")
@click.option("--time-limit", metavar="TIME", help="How long load lasts, for example 30s (10s at least).")
@click.option("--seed", type=int, metavar="N", help="Seed of all random choices.")
@click.option(
    "--monitor",
    metavar="COMMAND",
    help="Also test a monitor: lab, or a command that exits with 0 while all is well.",
)
@click.option("--monitor-alarm", metavar="TEXT", help="For a command that always exits with 0: the text of its alarms.")
@click.option("--flaw", "flaws", multiple=True, metavar="NAME", hidden=True, help="Plant a flaw into the nodes.")
@click.option(
    "--lever-flaw", "lever_flaws", multiple=True, metavar="NAME", hidden=True, help="Plant a flaw into the nemesis."
)
@click.option(
    "--client-flaw", "client_flaws", multiple=True, metavar="NAME", hidden=True, help="Plant a flaw into the clients."
)
@comparison_options
@simulated_option
@out_option
@verbose_option
@click.option("--json", "as_json", is_flag=True, help="The verdict as JSON on stdout.")
@click.option("--dry-run", is_flag=True, help="Print the whole plan and the schedule of its faults; start nothing.")
@offers_completion(_check_plan)
@offers_simulation(_check_plan)
@prepared_by(_fetch)
def run(plan: Path | None, out: Path, verbose: bool, as_json: bool, dry_run: bool, **options: Any) -> None:
    """Run a plan (a TOML file, or the name of a shipped one) and judge it.

    Without one: three name servers, one DLedger group of three, a cut around the leader and a kill of the leader.
    A compose file in its place is run with a kill, a partition and, as root, a power cut.

    With --vary, --seeds or --cuts the result is a table of several runs, and the exit code is that of the worst.
    With FILES, which are those of `lab audit`, the plan runs on your cluster: lab run cut-destroy-promote conf/
    """
    if dry_run:
        click.get_current_context().with_resource(tuned_for_short_command())
    comparison = _pop_comparison(plan, options)
    if comparison and comparison.cuts:
        with tuned_for_computing():
            from lab.cli.batches.partitions_run import run_partitions

        end(*run_partitions(plan, RunOptions(**options), comparison, out, as_json=as_json, dry_run=dry_run))
    if comparison:
        with tuned_for_computing():
            from lab.cli.batches.comparison_run import run_comparison

        end(*run_comparison(plan, RunOptions(**options), comparison, out, as_json=as_json, dry_run=dry_run))
    if dry_run:
        end(ExitCode.VALID, checked_preview(*tables_to_run(plan, RunOptions(**options)), as_json=as_json))
    if not tables_to_run(plan, RunOptions(**options))[0].get("simulated"):
        enter_namespace()
    code, text = run_and_judge.run_and_report(
        plan, RunOptions(**options), out, as_json=as_json, began=BEGAN, verbose=verbose
    )
    end(code, text)


def _minimal_history(asked: Mapping[str, Any]) -> list[Output]:
    if not asked["minimize"]:
        return []
    return [Output("--minimize", minimal_path(_history(asked["history"])), MINIMAL_HISTORY)]


@click.command(cls=WritingCommand, implied=_minimal_history)
@click.argument("history", type=RunPath(), default="latest")
@click.option(
    "--checker",
    "checkers",
    multiple=True,
    metavar="NAME|FILE.py",
    help="Only this checker, or also your own; may be repeated.",
)
@click.option("--model", metavar="NAME|module:Class", help="Is it linearizable? As fifo-queue, append-log, register, …")
@click.option(
    "--format",
    type=click.Choice(["jsonl", "edn", "porcupine", "openchaos", "lab"]),
    help="Format of the file; recognized by default.",
)
@click.option("--init", metavar="JSON", help="The model's initial state.")
@click.option(
    "--null-read", type=click.Choice(["observed", "unknown"]), help="What a null read of a register or counter means."
)
@click.option(
    "--failed-cas", type=click.Choice(["dropped", "observed"]), help="How to read a failed cas without an error."
)
@click.option(
    "--delivery",
    type=click.Choice(["exactly-once", "at-most-once", "at-least-once", "per-key"]),
    help="What the queue promises; per-key: order only within the key of [key, value].",
)
@click.option(
    "--level",
    type=click.Choice(["read-committed", "snapshot-isolation", "serializable", "strict-serializable"]),
    help="The isolation of transactions (list-append, rw-register).",
)
@click.option("--unknown-fields", is_flag=True, help="Ignore members that the JSON-lines format does not have.")
@click.option("--fields", multiple=True, metavar="time=ts,…|FILE.toml", help="Names of the members of events.")
@click.option("--keyed/--no-keyed", default=None, help="Values are [key, value], and each key is an object of its own.")
@click.option("--skip", multiple=True, metavar="F", help="Leave out operations of this name: they change nothing.")
@click.option(
    "--assume", multiple=True, metavar="NAME=ANSWER", help="Choose between interpretations of an ambiguous file."
)
@click.option("--minimize", is_flag=True, help="Write a small invalid part of it to NAME.minimal.jsonl.")
@click.option("--report", type=OutputFile(HISTORY_PAGE), metavar="FILE.html", help="Write a page about the history.")
@click.option("--picture", type=OutputFile(PICTURE), metavar="FILE.svg", help="Draw the counter-example.")
@click.option(
    "--emit-linearization", "linearization", type=OutputFile(LINEARIZATION), metavar="FILE", help="Write a legal order."
)
@click.option("--budget", multiple=True, metavar="LIMIT", help="30s, 2GB, 1000000nodes or none; may be repeated.")
@click.option("--engine", type=click.Choice(["auto", "core", "fallback"]), help="Compiled core or pure Python.")
@verbose_option
@click.option("--json", "as_json", is_flag=True, help="The verdict as JSON on stdout.")
def check(history: Path, checkers: tuple[str, ...], verbose: bool, as_json: bool, **judging: Any) -> None:
    """Judge a stored history (a file, or a run as `lab runs` names it; by default the latest run).

    With --model a history of any harness. If a run's workload has a model of its own, --model FILE.py names the
    workload's file. `lab report` also writes the run's report.html anew.
    """
    code, text = check_any(history, checkers, judging, as_json=as_json, verbose=verbose)
    end(code, text)


@click.command()
@click.argument("run", required=False)
@click.argument("check", metavar="[CHECK|ID]", required=False)
@click.option("--model", metavar="FILE.py", help="The file of the run's workload, if that has a model of its own.")
@_check_files_option
def show(run: str | None, check: str | None, model: str | None, check_files: tuple[str, ...]) -> None:
    """Show one check of a run in full (as read-as-written), or all tables; by default of the latest run.

    With a message's ID from `lab export`, tell what happened to it. Ends with 0 whatever the verdict is.
    """
    click.get_current_context().with_resource(tuned_for_computing())
    try:
        path, shown_check = parse_show_arguments(run, check)
    except PlanError as error:  # the last argument is no run and no check, but it may be a message
        if run is None:
            raise
        run_name, row_id = ("latest", run) if check is None else (run, check)
        if story := stored_story(run_name, row_id):
            end(ExitCode.VALID, story)
        if "/" in row_id:
            raise PlanError(f"{error}\nThe run {run_name} has no message {row_id} either; see `lab export`.") from None
        raise
    try:
        end(ExitCode.VALID, show_run(path, shown_check, model, check_files))
    finally:  # below the tables, which fill several screens
        if run in (None, "latest", shown_check):
            print_newer_work(RunDir(path).history, RUNS)


@click.command()
@click.argument("folder", metavar="RUN", type=RunPath(), default="latest")
@verbose_option
@click.option("--json", "as_json", is_flag=True, help="The verdict as JSON on stdout.")
@click.option("--model", metavar="FILE.py", help="The file of the run's workload, if that has a model of its own.")
@_check_files_option
def report(folder: Path, verbose: bool, as_json: bool, model: str | None, check_files: tuple[str, ...]) -> None:
    """Judge a run again and write its report.html anew."""
    code, text = report_again(folder, as_json=as_json, verbose=verbose, model=model, check_files=check_files)
    end(code, text)


@click.command()
@click.argument("folder", metavar="RUN", type=RunPath(), default="latest")
@times_option
@out_option
@verbose_option
@click.option("--json", "as_json", is_flag=True, help="The verdict as JSON on stdout.")
@yes_option
def replay(folder: Path, times: int, out: Path, verbose: bool, as_json: bool, yes: bool) -> None:
    """Run a stored run's plan again, with its seed; with --times, tell how often it fails.

    Faults repeat their recorded targets, partitions and crash states where the nodes' roles allow it. The result names
    those that differ. Programs that the plan names start only with your consent: on a terminal, or by --yes.
    """
    if not folder.is_file():  # the name of a run, also where a shipped plan has the same name
        folder = require_run(str(folder), RUNS).path
    tables, source = tables_to_replay(folder)
    if not tables.get("simulated"):
        enter_namespace()
    plan = plan_of_tables(tables, source)
    ask_for_consent(plan, yes=yes)
    replayed = RunDir(folder.resolve()) if folder.is_dir() else None
    repeating = plan if replayed is None else replay_plan(replayed, plan, times)
    if times > 1:
        with sigterm_as_interrupt():
            end(*replay_often(repeating, times, out, progress_display(), as_json=as_json, replayed=replayed))
    carry_out = partial(carry_out_checked, out=out, began=BEGAN, replayed=replayed)
    if repeating is plan or plan.simulated:  # only the seed repeats the timing of a simulated run, too
        result = carry_out(check_tables(tables, source), show=progress_display())
        summary = result.verdict.summary
        if repeating is not plan and summary.verdict != "invalid" and summary.sentences_of(SentenceKind.OTHER_FAULTS):
            click.echo("lab: the seed draws other faults now, so the recorded schedule follows", err=True)
            result = carry_out(check_plan(repeating), show=progress_display())
    else:
        result = carry_out(check_plan(repeating), show=progress_display())
    end(*verdict_output(result.verdict, result.folder, result.plan, as_json=as_json, verbose=verbose))


@tuned_for_computing()
def check_any(
    path: Path, only: Sequence[str], judging: Mapping[str, Any], *, as_json: bool, verbose: bool = False
) -> tuple[ExitCode, str]:
    """Carry out `lab check`: with a model if the options name one, else with the lab's own checkers.

    Only the needed checkers are imported, so that small histories are quick. Raises PlanError where options contradict
    each other.
    """
    model_options = {name: value for name, value in judging.items() if value not in (None, False, ())}
    if judging.get("keyed") is False:
        model_options["keyed"] = False
    if "model" not in model_options:
        if model_options:
            name = next(iter(model_options)).replace("_", "-")
            raise PlanError(f"--{name} needs --model: without one the lab's own checkers judge a run's history")
        return check_history(path, only, as_json=as_json, verbose=verbose)
    if model_options.keys() == {"model"} and meta_of_calls(_history(path)):
        return check_history(path, only, as_json=as_json, verbose=verbose, model=model_options["model"])
    if only:
        raise PlanError("--checker and --model exclude each other: a model is judged alone")
    return check_model(_history(path), CheckOptions(**model_options), as_json=as_json)


def _history(path: Path) -> Path:
    """Return the history file of a run's folder. A folder of another harness stays as it is. Raises PlanError."""
    if not path.is_dir():
        return path
    return path if find_history(path) and not (path / HISTORY).exists() else history_of(path)
