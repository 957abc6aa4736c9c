"""The command `bisect`, which finds the first release that fails as a stored run did."""

from pathlib import Path
from typing import Any

import click

from lab.batch.bisection.inference import CONFIDENCE, TRIES
from lab.cli.console import RunPath, end, parse_time
from lab.cli.options.consent import yes_option
from lab.cli.options.preparation import fetched_before_sudo
lazy from lab.batch.bisection.inference import Bisection
lazy from lab.batch.suite import Execution
lazy from lab.cli.batches.bisect_run import fetch_releases, run_bisection


def _fetch_all(folder: Path, good: str, releases: tuple[str, ...], **_: Any) -> None:
    fetch_releases(folder, good, releases)


@click.command()
@click.argument("folder", metavar="RUN", type=RunPath(), default="latest")
@click.option("--good", required=True, metavar="VERSION", help="An older release that should not fail; it is run, too.")
@click.option(
    "--releases", multiple=True, metavar="VERSION,…", help="Try only these in between, and do not ask the registry."
)
@click.option(
    "--confidence",
    type=click.FloatRange(60, 99.9),
    default=round(100 * CONFIDENCE),
    show_default=True,
    metavar="PERCENT",
    help="When to stop: a higher value asks for more runs of the releases that pass.",
)
@click.option(
    "--tries", type=click.IntRange(1, 200), default=TRIES, show_default=True, help="The most runs of one release."
)
@click.option("--within", metavar="TIME", help="Start no run after this time.")
@click.option("--jobs", type=click.IntRange(1), default=1, metavar="N", help="Number of parallel runs.")
@click.option("--scheduler", metavar="ADDRESS", help="Run on the machines of a Dask cluster.")
@click.option("--fresh", is_flag=True, help="Start over instead of using the runs of earlier calls.")
@click.option(
    "--out", type=click.Path(path_type=Path), help="Folder for the runs of the search; by default in the run's folder."
)
@click.option("--json", "as_json", is_flag=True, help="The result as JSON on stdout.")
@yes_option
@fetched_before_sudo(_fetch_all)
def bisect(within: str | None, confidence: float, tries: int, jobs: int, scheduler: str | None, **asked: Any) -> None:
    """Find the first release that fails as a failed run did: lab bisect RUN --good 5.3.3.

    It downloads the releases that it needs, repeats a plan that fails only sometimes, and skips releases that cannot
    run. An interrupted search continues with the next call. Exits with 0 if it has found that release, and else with 3.
    """
    try:
        within_s = float("inf") if within is None else parse_time("--within", within).s
    except ValueError as error:
        raise click.BadParameter(str(error), param_hint="--within") from None
    execution = Execution(jobs, scheduler, asked.pop("fresh"))
    end(*run_bisection(bisection=Bisection(confidence / 100, tries), execution=execution, within_s=within_s, **asked))
