"""`make brokers`: assesses each cluster that has no result yet, and then writes the page."""

import os
import sys
from datetime import UTC, datetime
from pathlib import Path

import click
import msgspec

from lab.assessment.assess import assess
from lab.campaigns.brokers.clusters import CLUSTERS
from lab.campaigns.brokers.page import Column, column_of, page
from lab.errors import ExitCode, LabError


@click.command()
@click.option("--only", multiple=True, type=click.Choice([*CLUSTERS]), help="Assess only this cluster; repeatable.")
@click.option("--again", is_flag=True, help="Forget the finished assessments of the chosen clusters.")
@click.option("--page", "path", default="docs/measured/brokers.md", show_default=True, type=click.Path(path_type=Path))
@click.option("--out", default="runs/brokers", show_default=True, type=click.Path(path_type=Path), help="For the runs.")
@click.option("--jobs", default=1, show_default=True, type=click.IntRange(1), help="Runs at a time.")
def main(only: tuple[str, ...], again: bool, path: Path, out: Path, jobs: int) -> None:
    """Assess the shipped brokers as root on a quiet machine, which takes hours, and write one page about them.

    A cluster whose server has not been fetched is named and left out. After an interruption, the same command without
    --again continues with the run that was under way. Two runs of RocketMQ at a time overload two cores.
    """
    chosen = only or tuple(CLUSTERS)
    results = {name: out / f"{name}-{cluster.version}.json" for name, cluster in CLUSTERS.items()}
    for name in chosen if again else ():
        results[name].unlink(missing_ok=True)
    for name in (name for name in chosen if not results[name].exists()):
        click.echo(f"assessing {CLUSTERS[name].title} {CLUSTERS[name].version}", err=True)
        try:
            unfinished = results[name].with_suffix(".new")
            unfinished.write_bytes(msgspec.json.encode(_assessed(name, out, jobs)))
            unfinished.replace(results[name])
        except LabError as error:
            click.echo(f"  left out: {error}", err=True)
        except KeyboardInterrupt:
            click.echo("interrupted; the same command without --again continues", err=True)
            sys.exit(ExitCode.UNKNOWN)
    columns = [msgspec.json.decode(result.read_bytes(), type=Column) for result in results.values() if result.exists()]
    if columns:
        path.write_text(
            page(columns, [CLUSTERS[name].title for name in results if not results[name].exists()]), "utf-8"
        )
        click.echo(f"{len(columns)} of {len(CLUSTERS)} clusters are in {path}")
    if not all(results[name].exists() for name in chosen):
        sys.exit(ExitCode.SETUP_FAILED)


def _assessed(name: str, out: Path, jobs: int) -> Column:
    """Assess one cluster, or continue its assessment. Raises LabError, and KeyboardInterrupt after Ctrl-C."""
    cluster, load_before = CLUSTERS[name], os.getloadavg()[0]
    assessment = assess(cluster.write_plan(out / f"{name}.toml"), latency=False, jobs=jobs, out=out)
    circumstances = (
        f"The runs ended on {datetime.now(UTC):%Y-%m-%d}, on {os.cpu_count()} processors, {jobs} at a time; "
        f"the load average before them was {load_before:.1f}."
    )
    return column_of(cluster.title, assessment, circumstances)


if __name__ == "__main__":
    main()
