"""The commands on stored runs: `runs`, `compare`, `open`. The package lab.stored implements them."""

import json
import shutil
import sys
from pathlib import Path

import click

from lab.commands.console import RUNS, end, out_option
from lab.errors import ExitCode

SHOWN = 20


@click.command()
@out_option
@click.option("--all", "every", is_flag=True, help=f"List all runs on a terminal, not only the newest {SHOWN}.")
@click.option("--json", "as_json", is_flag=True, help="All runs as JSON on stdout.")
def runs(out: Path, every: bool, as_json: bool) -> None:
    """List the runs, newest first, with changed settings, verdict, lost messages and recovery time.

    Other commands take a run by the name that is printed here, by its plan's name (the newest run of the plan), or as
    latest or previous. The folder's index.html shows the same with links to the reports.
    """
    from lab.stored.index_page import write_index
    from lab.stored.run_folders import folders_without_run
    from lab.stored.text_tables import runs_json, runs_text

    stored_runs = write_index(out)
    if other_folders := folders_without_run(out):
        from checkers.text.escaping import visible

        click.echo(
            f"lab: these folders contain no run: {visible(', '.join(str(out / name) for name in other_folders))}",
            err=True,
        )
    if as_json:
        end(ExitCode.VALID, runs_json(stored_runs, out))
    prefix = "" if out == RUNS else f"{out}/"
    width = _terminal_width()
    end(
        ExitCode.VALID,
        runs_text(stored_runs, out, name_prefix=prefix, width=width, limit=None if every or not width else SHOWN),
    )


@click.command()
@click.argument("first", metavar="A", default="previous")
@click.argument("second", metavar="B", default="latest")
@click.option(
    "--page", type=click.Path(path_type=Path), metavar="FILE.html", help="Write the comparison as a page, too."
)
@click.option("--json", "as_json", is_flag=True, help="The comparison as JSON on stdout.")
def compare(first: str, second: str, page: Path | None, as_json: bool) -> None:
    """Compare two runs: the settings that differ, then the results side by side.

    By default the latest run is compared with the previous one.
    """
    from lab.stored.comparison import compare as compared
    from lab.stored.run_folders import require_run
    from lab.stored.text_tables import comparison_text

    comparison = compared(require_run(first, RUNS).path, require_run(second, RUNS).path)
    if page is not None:
        from lab.stored.comparison_page import write_page

        write_page(comparison, page)
    if as_json:
        end(ExitCode.VALID, json.dumps(comparison.to_json(), indent=1))
    end(ExitCode.VALID, comparison_text(comparison, _terminal_width()) + (f"\n\npage: {page}" if page else ""))


@click.command("open")
@click.argument("run", default="latest")
def open_(run: str) -> None:
    """Show a run's report in the browser (by default the latest run's); without a browser, print its path."""
    from lab.stored.browser import show_report
    from lab.stored.run_folders import require_run

    end(ExitCode.VALID, show_report(require_run(run, RUNS)))


def _terminal_width() -> int | None:
    """Return the width of the terminal. None if stdout is no terminal: then lines are not wrapped."""
    return shutil.get_terminal_size().columns if sys.stdout.isatty() else None
