"""Writes a comparison as a page with a plot of each figure and links to the runs, and beside it as JSON and CSV."""

import os
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from markupsafe import Markup

from checkers.document import blocks
from checkers.document.blocks import (
    Block,
    Code,
    Group,
    Items,
    Link,
    Paragraph,
    Section,
    Span,
    Text,
    Title,
    Tone,
    verdict_tone,
)
from checkers.safe_files import replace_file
from checkers.text.escaping import relative_url, visible
from lab.batch.comparison import table
from lab.batch.comparison.conclusion import Standing, conclusion, has_vendor_warning, recommendation, standing_of
from lab.batch.comparison.data import render_csv, render_json
from lab.batch.comparison.figures import CellResult, Comparison, Figure, Run, range_text
from lab.batch.comparison.notes import footnotes
from lab.batch.origin import render_origins
from lab.errors import deferred_write_error
from lab.stages.results.html_pages import document_page
from lab.stages.results.index_page import write_index

_TONES: Final[dict[Standing, Tone]] = {
    Standing.KEPT: "valid",
    Standing.LOST: "invalid",
    Standing.UNHANDLED: "invalid",
    Standing.BROKEN: "invalid",
}
_ABOUT_TABLE: Final = (
    "A range goes from the lowest to the highest run. The guaranteed copies are those of a message when it is "
    "acknowledged. The table as "
)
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


def write_files(comparison: Comparison, page: Path) -> None:
    """Write the page, and the other two files under its name, and list it in the index. Raises SetupError."""
    plots = [plot for figure in table.shown_figures(comparison) for plot in _plot(comparison, figure, page.parent)]
    reports = [Section(cell.label, [_run_line(run, page.parent) for run in cell.runs]) for cell in comparison.cells]
    sections = [
        Section("", list(_results(comparison, page.stem))),
        Section("Each run", [Paragraph(_ABOUT_PLOTS, is_minor=True), Group(plots, "panels")] if plots else []),
        Section("Reports", [Paragraph(render_origins(comparison.origins), is_minor=True), *reports]),
    ]
    style = Path(__file__).with_suffix(".css").read_text(encoding="utf-8")
    content = document_page(table.title(comparison), sections, style)
    with deferred_write_error():
        replace_file(page.with_suffix(".json"), f"{render_json(comparison)}\n".encode())
        replace_file(page.with_suffix(".csv"), f"{render_csv(comparison)}\n".encode())
        replace_file(page, content)
    write_index(page.parent)


def _results(comparison: Comparison, stem: str) -> Iterator[Block]:
    """Yield the conclusion, and the table with its warnings. `stem` is the name of the files without their suffix."""
    yield Title(table.title(comparison))
    yield Paragraph(conclusion(comparison))
    yield Paragraph(Span(recommendation(comparison), is_strong=True))
    results = list(table.result_rows(comparison))
    numbered = table.numbered_warnings(comparison, results)
    rows: list[list[Text]] = []
    own_tones = [_tone(comparison, cell) for cell in comparison.cells]
    for row in results:
        tones = map(verdict_tone, row.verdicts) if row.verdicts else own_tones
        rows.append([row.name + table.references(numbered, row), *map(Span, row.texts, tones, strict=False)])
    if len(values := table.head_rows(comparison)) > 1:  # a column's name may leave some of its values out
        rows += map(list, values)
    yield Group([blocks.Table.of(["", *(cell.label for cell in comparison.cells)], rows)], "results")
    others = [shared.render(None) for shared in footnotes(comparison).remarks if shared not in numbered.values()]
    notes: list[Text] = [
        table.legend(comparison),
        *(f"[{number}] {shared.render(None)}" for number, shared in numbered.items()),
        (_ABOUT_TABLE, Link("CSV", f"{stem}.csv"), " or ", Link("JSON", f"{stem}.json"), "."),
        ("Command: ", Code(comparison.command)),
        ("Equal in all cells that have them: ", *((Code(setting), " ") for setting in comparison.fixed_settings)),
    ]
    yield from (Paragraph(note, is_minor=True) for note in notes)
    yield Section("About these runs", [Items(others)])


def _tone(comparison: Comparison, cell: CellResult) -> Tone:
    """Return the colour of a column. It is green only if the conclusion has no warning of the cell."""
    standing = standing_of(comparison, cell)
    return "unknown" if standing is Standing.KEPT and has_vendor_warning(cell) else _TONES.get(standing, "unknown")


def _report(run: Run, folder: Path) -> str:
    return os.path.relpath(run.outcome.report, folder) if run.outcome.report else ""


def _run_line(run: Run, folder: Path) -> Paragraph:
    outcome = run.outcome
    verdict = Span(outcome.verdict, verdict_tone(outcome.verdict), is_strong=True)
    reason = f"{' (from an earlier call)' * run.is_earlier}: {outcome.cause or outcome.reason}"
    return Paragraph((Link(f"seed {run.seed}", _report(run, folder)), " ", verdict, reason), is_minor=True)


def _plot(comparison: Comparison, figure: Figure, folder: Path) -> list[Section]:
    """Return a drawing with a line for each cell and a dot for each of its runs; nothing if the figure is always 0."""
    axis_end = max(bound or 0 for run in comparison.runs if run.is_decided for bound in run.figures.get(figure, ()))
    if not axis_end:
        return []
    strips = []
    for cell in comparison.cells:
        runs = [run for run in cell.decided_runs if figure in run.figures]
        drawing = _BASELINE
        for number, run in enumerate(runs, 1):
            lower, upper = run.figures[figure]
            report = _report(run, folder)
            drawing += _DOT.format(
                verdict=run.outcome.verdict,
                href=report and Markup(' href="{}"').format(relative_url(report)),
                title=f"seed {run.seed}: {range_text(figure, (lower, upper))}",
                x=100 * lower / axis_end,
                end=100 if upper is None else 100 * upper / axis_end,
                y=5 + 16 * number / (len(runs) + 1),
            )
        strips.append(_STRIP.format(visible(cell.label), drawing, range_text(figure, cell.range_of(figure))))
    strips.append(_STRIP.format("", _AXIS.format(range_text(figure, (axis_end, axis_end))), ""))
    return [Section(figure.label, [blocks.Figure(Markup().join(strips))])]
