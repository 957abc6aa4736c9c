"""The command line of `python -m benches.java_coverage`."""

import re
from pathlib import Path

import click

from benches.java_coverage.builds import ProbedBuild
from benches.java_coverage.reports import Execution, branches_by_area, executed_lines, render_branches
from benches.java_coverage.servers import SERVERS
from lab.errors import LabError
from lab.systems.downloads.downloading import ToolFailed
from lab.systems.toolchains.java_releases import ReleaseMissing


def _file_and_lines(text: str) -> tuple[str, range]:
    """Parse FILE:LINE or FILE:FIRST-LAST. Raises ValueError."""
    if not (match := re.fullmatch(r"(.+):(\d+)(?:-(\d+))?", text)):
        raise ValueError("write lines as in CommitLog.java:511-523")
    file, first, last = match.groups()
    return file, range(int(first), int(last or first) + 1)


@click.group()
def main() -> None:
    """Measure which code of Apache RocketMQ or Apache Kafka the lab's runs execute."""


@main.command()
@click.argument("version")
@click.argument("folder", type=Path)
@click.option("--system", type=click.Choice(list(SERVERS)), default="rocketmq", show_default=True)
def instrument(version: str, folder: Path, system: str) -> None:
    """Copy a release or an unpacked build to the new FOLDER, with probes. Give FOLDER to --version."""
    if folder.exists():
        raise click.UsageError(f"{folder} exists already")
    ProbedBuild(folder.resolve()).create(SERVERS[system], version)


@main.command()
@click.argument("folder", type=Path)
@click.argument("places", nargs=-1, type=_file_and_lines, metavar="[FILE:FIRST-LAST]...")
def report(folder: Path, places: tuple[tuple[str, range], ...]) -> None:
    """Print the branches that all runs of FOLDER have reached, or these lines. Exits with 1 if a line never ran."""
    build = ProbedBuild(folder.resolve())
    measured = build.report()
    if not places:
        click.echo(render_branches(branches_by_area(measured, build.server)))
    executions = set()
    for file, numbers in places:
        for number, execution in executed_lines(measured, file, numbers).items():
            click.echo(f"{file}:{number}  {execution}")
            executions.add(execution)
    raise SystemExit(1 if Execution.NEVER in executions else 0)


if __name__ == "__main__":
    try:
        main(prog_name="python -m benches.java_coverage")
    except (LabError, ReleaseMissing, ToolFailed) as error:
        click.echo(error, err=True)
        raise SystemExit(2) from None
