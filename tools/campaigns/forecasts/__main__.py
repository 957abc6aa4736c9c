"""`make forecasts`: runs a failure on random deployments, and reports the predictions of `lab audit` that were wrong.

Each deployment gets one failure scenario.
"""

import sys
from collections.abc import Sequence
from pathlib import Path

import click

from lab.advice.assessment.chosen_candidates import fetch_servers
from lab.batch.origin import render_origins
from lab.batch.suite import Execution
from lab.errors import ExitCode, LabError
from lab.interrupts import sigterm_as_interrupt
from lab.show import progress_display
from lab.systems.fetching import fetching
from tools.campaigns.forecasts.deployments import choices_of, systems
from tools.campaigns.forecasts.draws import Draw, draw_of
from tools.campaigns.forecasts.score import exit_code_of, report_lines
from tools.campaigns.forecasts.trials import comparisons_of


@click.command()
@click.option("--only", multiple=True, type=click.Choice(systems()), help="Draw only for this broker; repeatable.")
@click.option("--first", default=1, show_default=True, type=click.IntRange(0), metavar="SEED", help="The first seed.")
@click.option("--draws", "count", type=click.IntRange(1), metavar="N", help="For each broker; by default 30 or 8.")
@click.option("--list", "is_listed", is_flag=True, help="Print the draws with their forecasts, and run nothing.")
@click.option("--jobs", type=click.IntRange(1), help="Number of parallel runs; by default as many as fit.")
@click.option("--fresh", is_flag=True, help="Forget the runs of earlier calls.")
@click.option("--out", default="runs/forecasts", show_default=True, type=click.Path(path_type=Path))
def main(
    only: tuple[str, ...], first: int, count: int | None, is_listed: bool, jobs: int | None, fresh: bool, out: Path
) -> None:
    """Compare the forecasts of `lab audit` with real servers. Needs root.

    Exits with 1 if a run contradicts a forecast; else with 3 if a draw is undecided; else with 0. The same command
    continues an interrupted call, unless the lab's code has changed.
    """
    try:
        draws = [
            draw_of(system, seed, out)
            for system in dict.fromkeys(only or systems())
            for seed in range(first, first + (count or choices_of(system).draws))
        ]
        if is_listed:
            click.echo("\n".join(map(_listed, draws)))
        else:
            sys.exit(_compare(draws, out, Execution(jobs, fresh=fresh)))
    except LabError as error:
        click.echo(f"forecasts: {error}", err=True)
        sys.exit(error.exit_code)


def _listed(draw: Draw) -> str:
    forecast = draw.forecast
    expected = f"{forecast.loss_text}, service {forecast.service.name.lower()}"
    return f"{draw.name} {forecast.event}: {expected}\n  {', '.join(draw.deployment.options)}"


def _compare(draws: Sequence[Draw], out: Path, execution: Execution) -> ExitCode:
    """Run the draws and print the report. Raises PlanError and SetupError."""
    with fetching(progress_display()):
        fetch_servers([draw.configuration() for draw in {draw.system: draw for draw in draws}.values()], None)
    with sigterm_as_interrupt():
        comparisons = comparisons_of(draws, out, execution, progress_display())
    click.echo("\n".join(report_lines(comparisons)))
    if comparisons:
        click.echo(render_origins(origin for measured in comparisons for origin in measured.origins))
    if missing := len(draws) - len(comparisons):
        click.echo(f"interrupted with {missing} draws to go; the same command without --fresh continues", err=True)
    return exit_code_of(comparisons, is_complete=not missing)


if __name__ == "__main__":
    main()
