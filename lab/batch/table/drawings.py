"""Draws the charts on the HTML page of a table of test runs: each compared measurement, and each network partition."""

import os
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from markupsafe import Markup

from checkers.document import blocks
from checkers.document.blocks import Block, Group, Lines, Paragraph, Section, Span, Table, Text
from checkers.results.fault_course import CourseKind
from checkers.text.escaping import relative_url, visible
from checkers.text.formatting import many
from lab.batch.partitions.drawing import LEGEND, render_cut
from lab.batch.partitions.measured_cut import cut_of
from lab.batch.partitions.outages import CutEffects, course_of, seconds_text
from lab.batch.table.figures import Figure, range_text
from lab.batch.table.layout import linked, shown_figures, what_happened
from lab.batch.table.result import BatchResult, CellResult

_ABOUT_PLOTS: Final = (
    "A dot is a ",
    Span("○ valid", "valid"),
    " or an ",
    Span("● invalid", "invalid"),
    " run, and links to its report. Where a figure is uncertain, a line leads to its upper bound.",
)
_STRIP: Final = Markup('<div class="strip"><span>{}</span><svg>{}</svg><span class="num">{}</span></div>')
_BASELINE: Final = Markup('<line class="baseline" x2="100%" y1="13" y2="13"/>')
_AXIS: Final = Markup('<text y="12" text-anchor="middle">0</text><text x="100%" y="12" text-anchor="middle">{}</text>')
_DOT: Final = Markup(
    '<a class="{verdict}"{href}><title>{title}</title><line x1="{x:.1f}%" x2="{end:.1f}%" y1="{y:.1f}" y2="{y:.1f}"/>'
    '<circle cx="{x:.1f}%" cy="{y:.1f}" r="4"/></a>'
)


def plots(result: BatchResult, folder: Path) -> list[Block]:
    """Return a plot of each figure, if the cells have the same faults."""
    figures = [] if result.axis else shown_figures(result)
    panels = [plot for figure in figures for plot in _plot(result, figure, folder)]
    return [Paragraph(_ABOUT_PLOTS, is_minor=True), Group(panels, "panels")] if panels else []


def _plot(result: BatchResult, figure: Figure, folder: Path) -> list[Section]:
    """Return a drawing with a line for each cell and a dot for each of its runs; nothing if the figure is always 0."""
    bounds = (bound or 0 for run in result.runs if run.is_decided for bound in run.figures.get(figure, ()))
    if not (axis_end := max(bounds, default=0)):
        return []
    strips = []
    for cell in result.cells:
        runs = [run for run in cell.measured_runs if figure in run.figures]
        drawing = _BASELINE
        for number, run in enumerate(runs, 1):
            lower, upper = run.figures[figure]
            report = run.outcome.report and relative_url(os.path.relpath(run.outcome.report, folder))
            drawing += _DOT.format(
                verdict=run.outcome.verdict,
                href=Markup(' href="{}"').format(report) if report else "",
                title=f"seed {run.seed}: {range_text(figure, (lower, upper))}",
                x=100 * lower / axis_end,
                end=100 if upper is None else 100 * upper / axis_end,
                y=5 + 16 * number / (len(runs) + 1),
            )
        strips.append(_STRIP.format(visible(cell.label), drawing, range_text(figure, cell.range_of(figure))))
    strips.append(_STRIP.format("", _AXIS.format(range_text(figure, (axis_end, axis_end))), ""))
    return [Section(figure.label, [blocks.Figure(Markup().join(strips))])]


def cut_drawings(result: BatchResult, folder: Path) -> list[Block]:
    """Return a row for each cut of a matrix, with what it separates and its drawing in each cluster."""

    def content(cell: CellResult | None) -> Text:
        if cell is None or cell.cut is None:
            return ""
        drawing = [blocks.Figure(render_cut(cut))] if (cut := cut_of(cell.cut.shown)) else []
        course = (Span(line, is_minor=True) for line in _course_lines(cell.cut))
        return Lines([linked(what_happened(cell), cell, folder), *drawing, *course])

    cells = {(cell.row, cell.column): cell for cell in result.cells if cell.cut}
    texts = {cell.row: cell.text for cell in cells.values()}
    rows = [(row, text, *(content(cells.get((row, one))) for one in result.columns)) for row, text in texts.items()]
    head = ("cut", "what is separated", *(column or "result" for column in result.columns))
    return [Table.of(head, rows), Paragraph(LEGEND, is_minor=True)] if rows else []


def _course_lines(effects: CutEffects) -> Iterator[str]:
    if cut := cut_of(effects.shown):
        yield f"the cut lasted {cut.lasted_s:.0f} s"
    if effects.single_copies:
        yield f"at its healing, {many(effects.single_copies, 'acknowledged message')} had no second copy"
    if (course := course_of(effects.shown)) and course.kind is CourseKind.KEPT_ELECTING:
        yield "the cluster kept holding elections"
    elif course and course.takeover_s is not None:
        yield f"another node led after {seconds_text(course.takeover_s)}"
    if course and (after := course.after_election):
        causes = ", ".join(delay.name for delay in after.delays) or "no known cause"
        until, later = seconds_text(after.until_election_s), seconds_text(after.after_election_s)
        yield f"down for {until} until the election, and for {later} after it ({causes})"
    if effects.left_majority_unused:
        yield "a connected majority could have served"
