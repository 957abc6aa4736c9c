"""Writes the comparison of two runs as an HTML page with links to their reports."""

import os
from pathlib import Path

from checkers.safe_files import replace_file
from lab.errors import PlanError, SetupError
from lab.finished_runs.comparison import RunComparison
from lab.finished_runs.html_pages import can_replace, render_page


def write_page(comparison: RunComparison, path: Path) -> None:
    """Write the page.

    Raises PlanError instead of replacing a file of the user, SetupError if the file cannot be written.
    """
    reports = [
        os.path.relpath(folder.report, path.absolute().parent) if run.reported else None
        for run, folder in zip(comparison.runs, comparison.folders, strict=True)
    ]
    try:
        if not can_replace(path):
            raise PlanError(f"{path} exists already and was not written by the lab; choose another name")
        replace_file(path, render_page("comparison.html.j2", comparison=comparison, reports=reports))
    except OSError as error:
        raise SetupError(f"cannot write {path}: {error.strerror}") from None
