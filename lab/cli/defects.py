"""The command `defects`, which tells whether a release or the user's own build has the known defects."""

from pathlib import Path
from typing import Any

import click

from lab.cli.console import RUNS, end
from lab.cli.options.output_options import JUNIT, WritingCommand
from lab.cli.options.preparation import fetched_before_sudo
from lab.errors import ExitCode
from nodes.output_files import Output
lazy from lab.cli.batches.defect_runs.build_check import check_build, fetch_servers, listing, selection_of


def _fetch_all(system: str | None, version: str | None, only: tuple[str, ...], is_listed: bool, **_: Any) -> None:
    """Download the servers that `lab defects` will run. With --list (`is_listed`), it runs none."""
    if not is_listed:
        fetch_servers(selection_of(system, version, only, accept=()))


@click.command(cls=WritingCommand, implied=lambda asked: [Output("--to", asked["to"] / "junit.xml", JUNIT)])
@click.option("--system", help="Only the defects of this broker, such as nats.")
@click.option("--version", help="A release, or the path of your own build; by default the release of each plan.")
@click.option("--only", multiple=True, metavar="ID", help="Only these defects, as in 'dledger-*'; repeatable.")
@click.option("--accept", multiple=True, metavar="ID", help="These defects may show without a failure; repeatable.")
@click.option("--list", "is_listed", is_flag=True, help="Print the defects that would be tried, and run nothing.")
@click.option("--jobs", type=click.IntRange(1), metavar="N", help="Number of parallel runs; by default as many as fit.")
@click.option(
    "--to", type=click.Path(path_type=Path), default="lab-defects", show_default=True, help="Folder for junit.xml."
)
@click.option(
    "--out", type=click.Path(path_type=Path), default=RUNS / "defects", show_default=True, help="Folder for the runs."
)
@fetched_before_sudo(_fetch_all)
def defects(
    system: str | None,
    version: str | None,
    only: tuple[str, ...],
    accept: tuple[str, ...],
    is_listed: bool,
    jobs: int | None,
    to: Path,
    out: Path,
) -> None:
    """Try the known defects of a broker on a release, or on your own build.

    lab defects --system nats --version ./nats-server

    Exits with 1 if a defect shows and is not accepted, else with 3 if one is undecided, and else with 0. Plans with
    power cuts or disk faults need root.
    """
    selection = selection_of(system, version, only, accept)
    if is_listed:
        end(ExitCode.VALID, listing(selection))
    end(*check_build(selection, jobs, out, to))
