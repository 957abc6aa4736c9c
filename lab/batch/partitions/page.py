"""Writes the partition matrix as a document with a drawing of each cut, and as JSON and CSV."""

import csv
import io
import os
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import msgspec

from checkers.document.blocks import (
    Block,
    Facts,
    Figure,
    Lines,
    Link,
    Paragraph,
    Prose,
    Section,
    Span,
    Table,
    Text,
    Title,
)
from checkers.document.markdown import to_markdown
from checkers.safe_files import replace_file
from checkers.text.escaping import spreadsheet_cell
from checkers.text.formatting import many
from lab.batch.origin import render_origins
from lab.batch.partitions.answer import answer
from lab.batch.partitions.drawing import LEGEND, render_cut
from lab.batch.partitions.figures import BY_FAILOVER, Figures, Outage, course_of
from lab.batch.partitions.matrix import Key, Matrix
from lab.batch.partitions.measured_cut import cut_of
from lab.batch.partitions.screen import LINKS_LEGEND, UNTESTED, further_notes, lost_text, timer_notes
from lab.batch.suite_table import TableCell, write_page
from lab.errors import deferred_write_error
from lab.stages.results.outcome import Outcome

_FIGURES_LEGEND = (
    "An outage is the longest of the worst group or queue under the cut alone, and began with the cut unless its cell "
    f"says otherwise. Deliveries are {UNTESTED} if no message waited for a consumer, as when sends were down. "
    f"{BY_FAILOVER} marks a loss by cut and failover: in a further run, the leader was lost before the healing, and a "
    "follower took over. A number in parentheses counts messages that were on one node only."
)


def write_files(
    matrix: Matrix, page: Path, title: str, command: str, caption: Callable[[Outcome], str] = lambda _: ""
) -> None:
    """Write the page, and beside it the same as Markdown, JSON and CSV. `caption` returns a further text for the
    drawing of a run. Raises SetupError and OSError."""
    table = matrix.table
    has_signs = any(cut.signs for cut in matrix.cuts.values())
    notes = (*timer_notes(matrix), _FIGURES_LEGEND, LINKS_LEGEND * has_signs, *further_notes(matrix), *matrix.notes)
    settings = [
        (column or "settings", ", ".join(one.settings)) for column, one in matrix.clusters.items() if one.settings
    ]
    content: list[Block] = [
        *(Paragraph(Span(sentence, is_strong=True)) for sentence in answer(matrix)),
        *(Paragraph(Prose(limit), is_caution=True) for limit in matrix.limits),
        _overview(matrix, page.parent),
        *(Paragraph(Prose(note), is_minor=True) for note in (*notes, render_origins(matrix.origins)) if note),
        Section("The settings that decide", [Facts(settings)]),
        Section("Each cut", [_drawings(matrix, page.parent, caption), table.footnotes.block()]),
    ]
    markdown = to_markdown([Title(table.titled(title)), *content])
    with deferred_write_error():
        replace_file(page.with_suffix(".json"), render_json(matrix, title, command).encode())
        replace_file(page.with_suffix(".csv"), render_csv(matrix).encode())
    write_page(page, table.titled(title), command, table, [*content, Paragraph(LEGEND, is_minor=True)], markdown)


def _overview(matrix: Matrix, folder: Path) -> Table:
    """Return the figures with a row for each cell, for a document in a `folder`."""
    has_columns = len(matrix.clusters) > 1
    head = ("cut", *["cluster"] * has_columns, "verdict", "lost", "sends down", "deliveries down", "what happened")
    rows: Iterator[tuple[Text, ...]] = (
        (
            cut,
            *[matrix.heading(column)] * has_columns,
            _linked(Span(cell.verdict, cell.tone), cell.worst, folder),
            lost_text(cell),
            "; ".join(map(_outage_text, [cell.sends, *cell.further])) or "not measured",
            _outage_text(cell.deliveries) or (UNTESTED if cell.sends else "not measured"),
            cell.text,
        )
        for (cut, column), cell in matrix.figures.items()
    )
    return Table.of(head, rows)


def _outage_text(outage: Outage | None) -> str:
    if outage is None:
        return ""
    return ", ".join(filter(None, (outage.length, "in part" * outage.is_partial, outage.beginning)))


def _linked(text: Text, outcome: Outcome, folder: Path) -> Link:
    has_report = outcome.report and Path(outcome.report).exists()
    return Link(text, os.path.relpath(outcome.report or "", folder) if has_report else "")


def _drawings(matrix: Matrix, folder: Path, caption: Callable[[Outcome], str]) -> Table:
    """Return a row for each cut, with what it separates and its drawing in each cluster."""

    def content(cell: TableCell | None) -> Text:
        if cell is None:
            return ""
        figures = matrix.figures[cell.cell.key]
        cut = cut_of(figures.shown)
        lines = [*_explanations(figures), caption(figures.shown) if cut else ""]
        if cell.cell.expected:
            lines.append(f"{cell.state.value} (expected: {cell.cell.expected})")
        parts: list[Text] = [_linked(Span(figures.text, figures.tone), figures.worst, folder)]
        parts += [Figure(render_cut(cut))] if cut else []
        parts += [_linked("the run of the cut alone", figures.shown, folder)] * (figures.worst is not figures.shown)
        return Lines([*parts, *(Span(line, is_minor=True) for line in lines if line)])

    columns = matrix.table.configurations
    rows = ((name, text, *(content(cells.get(one)) for one in columns)) for name, text, cells in matrix.table.rows)
    return Table.of(("cut", "what is separated", *(column or "result" for column in columns)), rows, is_wide=True)


def _explanations(cell: Figures) -> Iterator[str]:
    """Yield what a cell's figures and words leave out."""
    if cut := cut_of(cell.shown):
        yield f"the cut lasted {cut.lasted_s:.0f} s"
    if cell.single_copies and cell.lost:
        yield f"at its healing, {many(cell.single_copies, 'acknowledged message')} had no second copy"
    if cell.shown.linearizable:
        yield cell.shown.linearizable.render()
    if cell.left_majority_unused:
        yield "a connected majority could have served"


def _cell_json(key: Key, cell: Figures) -> dict[str, Any]:
    """Return a cell as JSON values. Its lists and tables come last."""
    course, measured = course_of(cell.shown), cut_of(cell.shown)
    return {
        "cut": key[0],
        "column": key[1],
        "verdict": cell.verdict,
        "what_happened": cell.text,
        "lost": cell.lost,
        "lost_by_failover": cell.is_lost_by_failover,
        "single_copies": cell.single_copies,
        "sends_down_s": cell.sends and cell.sends.seconds,
        "sends_down_from_s": cell.sends and cell.sends.from_s,
        "further_outages": [{"seconds": one.seconds, "from_s": one.from_s} for one in cell.further],
        "deliveries_down_s": cell.deliveries and cell.deliveries.seconds,
        "deliveries_down_from_s": cell.deliveries and cell.deliveries.from_s,
        "takeover_s": course and course.takeover_s,
        "stops_service": cell.sends and cell.stops_service,
        "majority_unused": course and cell.left_majority_unused,
        "linearizable": cell.linearizable,
        "lasted_s": measured and round(measured.lasted_s, 1),
        "folder": cell.worst.folder,
        "failover_folder": cell.failover.folder if cell.failover is not None else None,
        "known_defects": list(cell.worst.known_losses),
        "remedy": cell.remedy.to_table(),
        "course": course and course.to_json(),
        "runs": [run.folder for run in cell.runs if run is not cell.failover],
    }


def render_json(matrix: Matrix, title: str, command: str) -> str:
    """Render the matrix with its answer, and with where and when it was measured."""
    value = {
        "title": title,
        "conclusion": " ".join(answer(matrix)),
        "command": command,
        "origins": matrix.origins,
        "took_s": round(matrix.took_s),
        "simulated": matrix.table.simulated,
        "cells": [_cell_json(key, cell) for key, cell in matrix.figures.items()],
        "settings": {column: cluster.settings for column, cluster in matrix.clusters.items()},
        "notes": [*matrix.limits, *timer_notes(matrix), *matrix.notes],
        **matrix.table.footnotes.to_json(),
    }
    return msgspec.json.encode(value).decode()


def render_csv(matrix: Matrix) -> str:
    """Render a line for each cell, with the plain values of its JSON."""
    cells = [_cell_json(key, cell) for key, cell in matrix.figures.items()]
    text = io.StringIO()
    keys = [key for key in cells[0] if key not in ("known_defects", "remedy", "course", "runs")]
    writer = csv.DictWriter(text, keys, extrasaction="ignore", lineterminator="\n")
    writer.writeheader()
    writer.writerows({key: spreadsheet_cell(value) for key, value in cell.items()} for cell in cells)
    return text.getvalue().removesuffix("\n")
