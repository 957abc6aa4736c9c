"""Writes ``index.html`` in the folder of runs: a list of all runs with links to their reports."""

import contextlib
from pathlib import Path
from typing import Final

from checkers.safe_files import replace_file
from lab.finished_runs.html_pages import can_replace, render_page
from lab.finished_runs.listing import StoredRun, downtime_footnote, list_runs
from lab.finished_runs.settings import settings_text
from lab.finished_runs.stored_comparisons import stored_comparisons

INDEX: Final = "index.html"
TRIES: Final = 5


def write_index(runs: Path) -> list[StoredRun]:
    """Write the page again and return the runs that it lists.

    The page is left alone if its folder cannot be written, or if it was not written by the lab. Several runs may end at
    the same time and write the page without a lock. Each therefore lists the runs again after writing, and writes once
    more if there are new ones, so that no run is missing in the end.
    """
    stored_runs = list_runs(runs)
    with contextlib.suppress(OSError):
        for _ in range(TRIES if stored_runs and can_replace(runs / INDEX) else 0):
            page = render_page(
                "index.html.j2",
                runs=stored_runs,
                footnote=downtime_footnote(stored_runs),
                comparisons=stored_comparisons(runs),
                settings_text=settings_text,
            )
            replace_file(runs / INDEX, page)
            listed_runs = stored_runs
            stored_runs = list_runs(runs)
            if stored_runs == listed_runs:
                break
    return stored_runs
