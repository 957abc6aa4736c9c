"""`make brokers`: assesses each cluster that has no result yet, and stores it for the page of the measurements."""

import sys
import time
from collections.abc import Callable
from pathlib import Path

import click

from lab.advice.assessment.assess import assess
from lab.batch.origin import OriginMeter
from lab.errors import ExitCode, LabError
from tools.campaigns.brokers.clusters import CLUSTERS
from tools.campaigns.brokers.column import Column, column_of, read_columns, with_repeated_cells, write_columns
from tools.campaigns.brokers.stalls import measure_stalls, read_stalls, stalls_file, write_stalls


@click.command()
@click.option("--only", multiple=True, type=click.Choice([*CLUSTERS]), help="Assess only this cluster; repeatable.")
@click.option("--again", is_flag=True, help="Forget the finished assessments of the chosen clusters.")
@click.option("--to", "path", default="docs/measured/brokers.json", show_default=True, type=click.Path(path_type=Path))
@click.option("--out", default="runs/brokers", show_default=True, type=click.Path(path_type=Path), help="For the runs.")
@click.option("--jobs", type=click.IntRange(1), help="Number of parallel runs; by default as many as fit.")
@click.option("--stalls", is_flag=True, help="Measure only the table of stalls, one run at a time.")
@click.option("--event", "events", multiple=True, help="Repeat only this event, without the advice; repeatable.")
def main(
    only: tuple[str, ...], again: bool, path: Path, out: Path, jobs: int | None, stalls: bool, events: tuple[str, ...]
) -> None:
    """Assess each broker as shipped and as recommended, and store the results. Needs root and a quiet machine.

    After an interruption, the same command without --again continues with the run that was under way. A cluster that
    is not chosen, or whose server has not been fetched, keeps its stored column.
    """
    if stalls:
        sys.exit(_update_stalls(only or tuple(CLUSTERS), again, path, out / "stalls"))
    if events:
        sys.exit(_repeat_events(only or tuple(CLUSTERS), events, path, out, jobs))
    chosen = only or tuple(CLUSTERS)
    progress = out / "columns.json"
    finished = {name: column for name, column in _current_columns(progress).items() if not (again and name in chosen)}
    write_columns(progress, finished)
    for name in (name for name in chosen if name not in finished):
        click.echo(f"assessing {CLUSTERS[name].title} {CLUSTERS[name].version}", err=True)
        try:
            finished[name] = _assessed(name, out, jobs)
            write_columns(progress, finished)
        except LabError as error:
            click.echo(f"  not assessed: {error}", err=True)
        except KeyboardInterrupt:
            click.echo("interrupted; the same command without --again continues", err=True)
            sys.exit(ExitCode.UNKNOWN)
    if columns := _current_columns(path) | {name: finished[name] for name in chosen if name in finished}:
        write_columns(path, columns)
        click.echo(f"{len(columns)} of {len(CLUSTERS)} clusters are in {path}")
    if not all(name in finished for name in chosen):
        sys.exit(ExitCode.SETUP_FAILED)


def _repeat_events(chosen: tuple[str, ...], events: tuple[str, ...], path: Path, out: Path, jobs: int | None) -> int:
    """Repeat the events on those chosen clusters that are stored, store each at once, and return the exit code."""
    columns = _current_columns(path)

    def repeat(name: str) -> None:
        columns[name] = with_repeated_cells(columns[name], _assessed(name, out, jobs, events))
        write_columns(path, columns)

    return _measure_each([name for name in chosen if name in columns], repeat)


def _update_stalls(chosen: tuple[str, ...], again: bool, path: Path, out: Path) -> int:
    """Measure the chosen clusters that have no stalls yet, store each at once, and return the exit code."""
    stalls = read_stalls(stalls_file(path))

    def measure(name: str) -> None:
        stalls[name] = measure_stalls(name, out)
        write_stalls(stalls_file(path), stalls)

    return _measure_each([name for name in chosen if again or name not in stalls], measure)


def _measure_each(names: list[str], measure: Callable[[str], None]) -> int:
    """Call `measure` for each cluster, also after one has failed, and return the exit code. Ctrl-C ends the series."""
    exit_code = 0
    for name in names:
        click.echo(f"measuring {CLUSTERS[name].title} {CLUSTERS[name].version}", err=True)
        try:
            measure(name)
        except LabError as error:
            click.echo(f"  not measured: {error}", err=True)
            exit_code = ExitCode.SETUP_FAILED
        except KeyboardInterrupt:
            click.echo("interrupted; the same command without --again continues", err=True)
            return ExitCode.UNKNOWN
    return exit_code


def _current_columns(path: Path) -> dict[str, Column]:
    """Return those columns of a file that have the version which the page shall show."""
    versions = {name: cluster.version for name, cluster in CLUSTERS.items()}
    return {name: column for name, column in read_columns(path).items() if column.version == versions.get(name)}


def _assessed(name: str, out: Path, jobs: int | None, events: tuple[str, ...] = ()) -> Column:
    """Assess one cluster, or continue its assessment; with `events`, only these and without the advice.

    Raises LabError, and KeyboardInterrupt after Ctrl-C.
    """
    cluster = CLUSTERS[name]
    meter = OriginMeter()
    plan = cluster.write_plan(out / f"{name}.toml")
    began = time.monotonic()
    advice = cluster.is_shipped and not events
    assessment = assess(plan, only=events, advice=advice, zones=cluster.zones, latency=False, jobs=jobs, out=out)
    wall_s = round(time.monotonic() - began, 1)
    pace = f"{jobs} at a time" if jobs else "as many at a time as fitted"
    return column_of(assessment, f"The runs went on {pace}.", wall_s, meter.origin())


if __name__ == "__main__":
    main()
