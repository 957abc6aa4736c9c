"""The command line of `make track-record`, which reproduces every known broker defect on real servers."""

import sys
from collections.abc import Sequence
from pathlib import Path

import click

from checkers.text.formatting import many
from lab.batch.result_file import has_runs_of_other_code
from lab.batch.suite import Execution
from lab.cli.batches.defect_runs.agenda import FILE, results_of
from lab.cli.batches.defect_runs.defects import selected_defects
from lab.cli.batches.defect_runs.results import exit_code_of, report_lines
from lab.errors import ExitCode, LabError, PlanError
from lab.interrupts import sigterm_as_interrupt
from lab.show import progress_display
from lab.systems.fetching import fetching
from lab.systems.interface.known_losses import KnownLoss


@click.command()
@click.option("--only", multiple=True, metavar="ID|SYSTEM", help="Only these defects, as in 'dledger-*'; repeatable.")
@click.option("--list", "is_listed", is_flag=True, help="Print the commands of defects and controls, and run nothing.")
@click.option("--jobs", type=click.IntRange(1), help="Number of parallel runs; by default as many as fit.")
@click.option("--fresh", is_flag=True, help="Forget the runs of earlier calls.")
@click.option("--keep", is_flag=True, help="Keep the runs of earlier calls although the lab's code has changed.")
@click.option("--out", default="runs/track-record", show_default=True, type=click.Path(path_type=Path))
def main(only: tuple[str, ...], is_listed: bool, jobs: int | None, fresh: bool, keep: bool, out: Path) -> None:
    """Run the plan of every known defect until it shows, and then its control. Needs root.

    Exits with 1 if a defect does not show within its tries, or its control shows it; else with 3 if runs were unknown
    or could not start; else with 0. Until all defects hold, the next call keeps the runs of unchanged plans.
    """
    try:
        defects = selected_defects(only)
        if is_listed:
            click.echo("\n".join(map(_commands_text, defects)))
            return
        if not (fresh or keep) and has_runs_of_other_code(out / FILE):
            raise PlanError(f"{out} has runs of other code of the lab: --keep continues them, --fresh starts over")
        sys.exit(_run(defects, out, Execution(jobs, fresh=fresh, keeps_other_code=keep), is_whole_table=not only))
    except LabError as error:
        click.echo(f"track-record: {error}", err=True)
        sys.exit(error.exit_code)


def _commands_text(defect: KnownLoss) -> str:
    """Return the lines of ``--list`` for a defect: the command that reproduces it, and that of its control run, which
    must not show it."""
    control = defect.effective_control
    command = f"lab run {defect.control_run}" if defect.control_run else control.reason
    tries = many(defect.tries, "try", "tries")
    return f"{defect.id}, at most {tries}: lab run {defect.run}\n  control ({control.kind}): {command}"


def _run(defects: Sequence[KnownLoss], out: Path, execution: Execution, *, is_whole_table: bool) -> ExitCode:
    """Carry out the runs and print the report. Raises PlanError and SetupError."""
    show = progress_display()
    with sigterm_as_interrupt(), fetching(show):
        results = results_of(defects, out, execution, show, is_whole_table=is_whole_table)
    click.echo("\n".join(report_lines(results)))
    return exit_code_of(results)


if __name__ == "__main__":
    main()
