"""The commands on stored runs: `runs`, `compare`, `open`. The package lab.stages.results implements them."""

import json
import os
import shutil
import sys
from pathlib import Path

import click

from lab.cli.console import RUNS, end, out_option
from lab.cli.options.output_options import COMPARISON_PAGE, OutputFile, WritingCommand
from lab.errors import ExitCode, deferred_write_error
lazy from checkers.safe_files import replace_file
lazy from checkers.text.escaping import visible
lazy from lab.batch.comparison.stored_pair import pair_result
lazy from lab.batch.table.documents import render_page, render_screen
lazy from lab.cli.screens.newer_work import print_newer_work
lazy from lab.stages.results import browser
lazy from lab.stages.results.assessments import assessment_page, runs_to_list, stored_assessments
lazy from lab.stages.results.browser import show_assessment, show_page
lazy from lab.stages.results.comparison import compare as compared
lazy from lab.stages.results.index_page import write_index
lazy from lab.stages.results.run_folders import folders_without_run, require_run
lazy from lab.stages.results.stored_comparisons import comparison_page, stored_comparisons
lazy from lab.stages.results.text_tables import (
    assessments_text,
    comparisons_text,
    runs_json,
    runs_text,
)

SHOWN = 20


@click.command()
@out_option
@click.option(
    "--all",
    "every",
    is_flag=True,
    help=f"Also list the runs of assessments, on a terminal more than {SHOWN} runs, and in a pipe uncut lines.",
)
@click.option("--json", "as_json", is_flag=True, help="All runs as JSON on stdout.")
def runs(out: Path, every: bool, as_json: bool) -> None:
    """List assessments, comparisons and runs, newest first, with verdict, lost messages and changed settings.

    Other commands take a run by the name that is printed here, by its plan's name (the newest run of the plan), or as
    latest or previous. The folder's index.html shows the same with links to the reports.
    """
    stored_runs = write_index(out)
    if other_folders := folders_without_run(out):
        click.echo(
            f"lab: these folders contain no run: {visible(', '.join(str(out / name) for name in other_folders))}",
            err=True,
        )
    if as_json:
        end(ExitCode.VALID, runs_json(stored_runs, out))
    prefix = "" if out == RUNS else f"{out}/"
    width = _terminal_width()
    assessments = stored_assessments(out)
    shown = runs_to_list(stored_runs, assessments, with_all=every)
    shortens = width is None and not every  # in a pipe, each row stays one line
    parts = [assessments_text(assessments, name_prefix=prefix, width=width, shortens=shortens)] if assessments else []
    if comparisons := stored_comparisons(out):
        parts.append(comparisons_text(comparisons, name_prefix=prefix, width=width, shortens=shortens))
    if shown or not assessments:
        limit = SHOWN if sys.stdout.isatty() and not every else None
        parts.append(runs_text(shown, out, name_prefix=prefix, width=width, limit=limit, shortens=shortens))
    if len(shown) < len(stored_runs):
        parts.append("`lab open NAME` shows a page; `lab runs --all` lists the runs of assessments.")
    end(ExitCode.VALID, "\n\n".join(parts))


@click.command(cls=WritingCommand)
@click.argument("first", metavar="A", default="previous")
@click.argument("second", metavar="B", default="latest")
@click.option(
    "--page", type=OutputFile(COMPARISON_PAGE), metavar="FILE.html", help="Write the comparison as a page, too."
)
@click.option("--json", "as_json", is_flag=True, help="The comparison as JSON on stdout.")
def compare(first: str, second: str, page: Path | None, as_json: bool) -> None:
    """Compare two runs: the settings that differ, then the results side by side.

    By default the latest run is compared with the previous one. To run a plan with several settings, use
    `lab run --vary`.
    """
    comparison = compared(require_run(first, RUNS).path, require_run(second, RUNS).path)
    result = pair_result(comparison)
    if page is not None:
        with deferred_write_error():
            replace_file(page, render_page(result, page.absolute()), is_named=True)
    if as_json:
        end(ExitCode.VALID, json.dumps(comparison.to_json(), indent=1))
    end(ExitCode.VALID, render_screen(result, page, _terminal_width()))


@click.command("open")
@click.argument("name", metavar="[RUN|ASSESSMENT|COMPARISON]", required=False)
def open_(name: str | None) -> None:
    """Show the page of a run, an assessment or a comparison in the browser; without a browser, print its path.

    By default it is the latest run, or the assessment or comparison that this run belongs to.
    """
    if (page := assessment_page(name, RUNS)) is not None:
        if name is None:
            print_newer_work(page, RUNS)
        end(ExitCode.VALID, show_assessment(page))
    if (page := comparison_page(name, RUNS)) is not None:
        if name is None:
            print_newer_work(page, RUNS)
        end(ExitCode.VALID, show_page(page.resolve()))
    folder = require_run(name or "latest", RUNS)
    if name in (None, "latest"):
        print_newer_work(folder.history, RUNS)
    end(ExitCode.VALID, browser.show_report(folder))


def _terminal_width() -> int | None:
    """Return the width of the terminal, or that of COLUMNS. None without either: then lines are not wrapped."""
    return shutil.get_terminal_size().columns if sys.stdout.isatty() or "COLUMNS" in os.environ else None
