"""The command `lab search`: looks for lost messages in many runs with random faults, on real servers or simulated."""

import sys
from pathlib import Path
from typing import Any, Final

import click
from click.core import ParameterSource
lazy import msgspec

from lab.cli.console import end, enter_namespace, out_option, parse_time
from lab.errors import PlanError
from lab.hosts.privileges.sudo_user import lab_command
from lab.interrupts import sigterm_as_interrupt
lazy from checkers.text.passwords import masked_command
lazy from lab.batch.real_search import result_text
lazy from lab.batch.real_search.file_coverage import CrashSeeds
lazy from lab.batch.real_search.search import Limits
lazy from lab.cli.batches.real_search_run import run_real_search
lazy from lab.cli.batches.search_run import SearchOptions, render_json, render_text, run_search, tables_to_search
lazy from lab.plan.duration import Duration
lazy from lab.plan.mistakes import ParsedToml
lazy from lab.plan.plan import MASTER_SLAVE, ClusterTable
lazy from lab.show import progress_display
lazy from lab.stages.checking.options import RunOptions

SIMULATED_SEEDS: Final = 100
REAL_WITHIN: Final = "15m"
PLAN_OPTIONS: Final = (
    "system",
    "version",
    "mode",
    "replicas",
    "settings",
    "nemesis",
    "workload",
    "client",
    "rate",
    "time_limit",
    "aging",
    "flaws",
)
REAL_OPTIONS: Final = ("scheduler", "repeats", "shrink_within", "file_moments", "accept")


def _duration(_: click.Context, option: click.Parameter, value: str | None) -> Duration | None:
    try:
        return None if value is None else parse_time(option.opts[0], value)
    except ValueError as error:
        raise click.BadParameter(str(error)) from None


@click.command()
@click.argument("plan", required=False, type=click.Path(path_type=Path))
@click.option(
    "--system", help="System under test, as for `lab run`; all but python (built-in broker) run on real servers."
)
@click.option("--version", metavar="VERSION|DIR", help="The system's release.")
@click.option("--mode", help="The system's topology, such as master-slave, dledger or zookeeper.")
@click.option("--real-nodes", is_flag=True, help="Run the built-in brokers on real hosts instead of simulating them.")
@click.option(
    "--within",
    metavar="TIME",
    callback=_duration,
    help=f"Start no new seed after this time; on real servers {REAL_WITHIN} unless --seeds is given.",
)
@click.option(
    "--seeds",
    type=click.IntRange(1, 10**7),
    metavar="N",
    help=f"How many; in simulation {SIMULATED_SEEDS} unless --within is given.",
)
@click.option(
    "--first", type=click.IntRange(0, 2**62), default=1, show_default=True, metavar="N", help="The first seed."
)
@click.option(
    "--jobs",
    type=click.IntRange(1, 1024),
    metavar="N",
    help="Parallel runs; by default one for each core, on real servers as many as the machine has room for.",
)
@click.option("--scheduler", metavar="ADDRESS", help="Real servers: run on the machines of a Dask cluster.")
@click.option("--keep-going", is_flag=True, help="Try all seeds instead of stopping at the first failure.")
@click.option(
    "--accept",
    multiple=True,
    metavar="ID",
    help="Real servers: this known defect is no finding; repeatable. `known`: all of the release.",
)
@click.option("--as-written", is_flag=True, help="Change only the seed; draw no clients and no settings.")
@click.option(
    "--repeats",
    type=click.IntRange(0, 100),
    default=4,
    show_default=True,
    metavar="N",
    help="Real servers: runs that measure how often the plan of a finding fails.",
)
@click.option("--shrink/--no-shrink", default=True, help="Find the smallest plan that still fails.")
@click.option(
    "--shrink-within",
    metavar="TIME",
    default="10m",
    show_default=True,
    callback=_duration,
    help="Real servers: time for shrinking all findings, in addition to --within.",
)
@click.option("--real/--no-real", default=True, help="Simulation: try the smallest plan in the real lab, too.")
@click.option("--replicas", type=int, metavar="N", help="Nodes of each broker group, the master included.")
@click.option(
    "--set", "settings", multiple=True, metavar="KEY=VALUE", help="Override a setting of the system; repeatable."
)
@click.option(
    "--nemesis",
    multiple=True,
    metavar="FAULT[:TARGET]",
    help="Draw faults from these and those of the plan; repeatable.",
)
@click.option("--workload", help="What clients do, as for `lab run`.")
@click.option("--client", help="Library of the clients, as for `lab run`.")
@click.option("--rate", type=int, metavar="N", help="Sends a second; fewer make a seed cheaper.")
@click.option("--time-limit", metavar="TIME", help="How long the load of each run lasts.")
@click.option(
    "--aging", metavar="rolled-file|checkpoint", help="Real servers: every run waits for this before its first fault."
)
@click.option(
    "--file-moments",
    type=click.Choice(["some", "all", "none"]),
    default="some",
    show_default=True,
    help="Real servers: which seeds crash nodes at their file operations.",
)
@click.option("--flaw", "flaws", multiple=True, metavar="NAME", hidden=True, help="Plant a flaw into the nodes.")
@click.option("--fresh", is_flag=True, help="Start over instead of continuing an interrupted call.")
@click.option("--json", "as_json", is_flag=True, help="The result as JSON on stdout.")
@out_option
@click.pass_context
def search(
    context: click.Context, /, plan: Path | None, out: Path, as_json: bool, real_nodes: bool, **asked: Any
) -> None:
    """Search a system for lost messages, with faults that it promises to survive. A plan may narrow the search.

    lab search --system nats --version 2.10.22 --set sync_interval=always --within 15m

    Built-in brokers are simulated unless --real-nodes is given. The search stops at the first finding, shrinks it, and
    prints the command that repeats it. It continues an interrupted call with the same plan and options.

    On real servers it exits with 1 for a finding, 0 without one, and 3 if fewer than half of the runs had a verdict, or
    an unknown run lacked messages or did not recover.
    """
    overrides = {key: asked.pop(key) for key in PLAN_OPTIONS}
    if plan is None and overrides["system"] is None and not real_nodes:
        raise click.UsageError("name a system or a plan: lab search --system nats --version 2.10.22")
    tables, source = tables_to_search(plan, RunOptions(**overrides))
    cluster = tables.get("cluster")
    if real_nodes or (
        isinstance(cluster, dict) and cluster.get("system", ClusterTable().system) != ClusterTable().system
    ):
        _search_real_servers({**tables, "simulated": False}, source, out, as_json=as_json, **asked)
    if overrides["aging"] is not None:
        raise PlanError("--aging is for real servers; add --real-nodes, or leave it out")
    for name in REAL_OPTIONS:
        del asked[name]
        if context.get_parameter_source(name) is not ParameterSource.DEFAULT:
            raise PlanError(f"--{name.replace('_', '-')} is for real servers; add --real-nodes, or leave it out")
    if plan is None:  # the default load of `lab run` is too heavy for many simulated seeds
        plan = Path("search-master-slave" if tables["cluster"]["mode"] == MASTER_SLAVE else "search-dledger")
    asked["seeds"] = asked["seeds"] or (SIMULATED_SEEDS if asked["within"] is None else 10**7)
    with sigterm_as_interrupt():
        result = run_search(plan, RunOptions(simulated=True, **overrides), SearchOptions(**asked), out)
    end(result.exit_code, render_json(result) if as_json else render_text(result))


def _search_real_servers(tables: dict[str, Any], source: ParsedToml, out: Path, *, as_json: bool, **asked: Any) -> None:
    if not asked["real"]:
        raise PlanError("--no-real is for a simulated search, and this one runs on real servers")
    if asked["scheduler"] is None:
        enter_namespace()
    is_unlimited = asked["within"] is None and asked["seeds"] is None
    limits = Limits(
        within=Duration.parse(REAL_WITHIN) if is_unlimited else asked["within"],
        shrink_within=asked["shrink_within"] if asked["shrink"] else Duration(0),
        accepted=tuple(sorted(set(asked["accept"]))),
        **{key: asked[key] for key in ("first", "seeds", "keep_going", "repeats")},
    )
    options = {key: asked[key] for key in ("as_written", "jobs", "scheduler", "fresh")}
    options["file_moments"] = CrashSeeds(asked["file_moments"])
    show = progress_display()
    try:
        with sigterm_as_interrupt():
            command = masked_command(lab_command(*sys.argv[1:]))
            result = run_real_search(tables, source, limits, out, show, command=command, **options)
    finally:
        show.close()
    end(result.exit_code, msgspec.json.encode(result).decode() if as_json else result_text.render_text(result))
