"""Writes a comparison as a page with a plot of each figure and links to the runs, and beside it as JSON and CSV."""

import os
from functools import partial
from pathlib import Path
from typing import Final

from checkers.safe_files import replace_file
from lab.batch.comparison import table
from lab.batch.comparison.conclusion import Standing, conclusion, has_vendor_warning, recommendation, standing_of
from lab.batch.comparison.data import render_csv, render_json
from lab.batch.comparison.figures import CellResult, Comparison, Figure
from lab.batch.origin import render_origins
from lab.errors import SetupError
from lab.finished_runs.html_pages import render_page
from lab.finished_runs.index_page import write_index

_COLOURS: Final = {
    Standing.KEPT: "valid",
    Standing.LOST: "invalid",
    Standing.UNHANDLED: "invalid",
    Standing.BROKEN: "invalid",
}


def write_files(comparison: Comparison, page: Path) -> None:
    """Write the page, and the other two files under its name, and list it in the index. Raises SetupError."""
    axis_ends = {figure: _axis_end(comparison, figure) for figure in table.shown_figures(comparison)}
    content = render_page(
        "batch/comparison/page.html.j2",
        comparison=comparison,
        table=table,
        conclusion=conclusion(comparison),
        recommendation=recommendation(comparison),
        colours=[_colour(comparison, cell) for cell in comparison.cells],
        axis_ends={figure: end for figure, end in axis_ends.items() if end},
        relative=partial(os.path.relpath, start=page.parent),
        origin=render_origins(comparison.origins),
        stem=page.stem,
    )
    try:
        replace_file(page.with_suffix(".json"), f"{render_json(comparison)}\n".encode())
        replace_file(page.with_suffix(".csv"), f"{render_csv(comparison)}\n".encode())
        replace_file(page, content)
    except OSError as error:
        raise SetupError(f"cannot write the comparison to {page.parent}: {error.strerror}") from None
    write_index(page.parent)


def _colour(comparison: Comparison, cell: CellResult) -> str:
    """Return the verdict whose colour a column has. It is green only if the conclusion has no warning of the cell."""
    standing = standing_of(comparison, cell)
    return "unknown" if standing is Standing.KEPT and has_vendor_warning(cell) else _COLOURS.get(standing, "unknown")


def _axis_end(comparison: Comparison, figure: Figure) -> float:
    """Return the largest finite bound of a figure in any decided run."""
    return max(bound or 0 for run in comparison.runs if run.is_decided for bound in run.figures.get(figure, ()))
