"""The command `lab shrink`: finds the smallest test plan that still fails as a stored run did."""

from pathlib import Path

import click

from lab.cli.console import RUNS, RunPath, end, enter_namespace, parse_time
from lab.cli.options.consent import ask_for_consent, yes_option
from lab.cli.options.output_options import SMALLEST_PLAN, OutputFile, WritingCommand
from lab.errors import ExitCode
from lab.interrupts import sigterm_as_interrupt
lazy from lab.batch.shrinking import shrink as shrunk
lazy from lab.recording.rundir import RunDir
lazy from lab.show import progress_display
lazy from lab.stages.results.run_folders import require_run
lazy from lab.stages.results.settings import stored_plan


@click.command(cls=WritingCommand)
@click.argument("folder", metavar="RUN", type=RunPath(), default="latest")
@click.option(
    "--tries",
    type=click.IntRange(1, 99),
    default=3,
    show_default=True,
    help="If failures are rare: runs that must pass before a smaller plan is rejected.",
)
@click.option("--within", metavar="TIME", default="30m", show_default=True, help="Time limit of the search.")
@click.option(
    "--jobs", type=click.IntRange(1, 16), default=1, show_default=True, metavar="N", help="Number of parallel runs."
)
@click.option(
    "--to",
    type=OutputFile(SMALLEST_PLAN),
    metavar="FILE",
    help="File for the smallest plan; by default in the run's folder.",
)
@click.option(
    "--out", type=click.Path(path_type=Path), help="Folder for the runs of the search; by default in the run's folder."
)
@yes_option
def shrink(folder: Path, tries: int, within: str, jobs: int, to: Path | None, out: Path | None, yes: bool) -> None:
    """Find the smallest plan that still fails as a failed run did: fewer faults, less time, fewer clients and nodes.

    A search that was interrupted or reached its time limit continues with the next call. Programs that the plan names
    start only with your consent: on a terminal, or by --yes.
    """
    try:
        limit = parse_time("--within", within)
    except ValueError as error:
        raise click.BadParameter(str(error), param_hint="--within") from None
    run = RunDir(require_run(str(folder), RUNS).path.resolve())
    plan = stored_plan(run)
    if not plan.simulated:
        enter_namespace()
    ask_for_consent(plan, yes=yes)
    with sigterm_as_interrupt():
        code, text = shrunk(run.path, out, to, tries, limit, progress_display(), jobs, plan)
    end(ExitCode(code), text)
