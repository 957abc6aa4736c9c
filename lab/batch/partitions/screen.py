"""Renders the partition matrix for a terminal: what may scroll away, the table, and the answer."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import accumulate
from pathlib import Path
from typing import Final

from checkers.results.fault_course import AfterElection
from checkers.results.result_warnings import WarningKind
from checkers.text.formatting import listed
from checkers.text.tables import GAP, column_widths, render_columns, render_fitted
from lab.batch.partitions.answer import answer, shortened
from lab.batch.partitions.figures import AGAIN, BY_FAILOVER, MAJORITY, NOT_LINEARIZABLE, Figures, Outage, course_of
from lab.batch.partitions.matrix import Matrix
from lab.batch.suite_cells import INVALID, VALID
from lab.batch.suite_table import MARKS, TableCell
from lab.plan.schedules.cuts import SIGNS
from lab.stages.results.last_screen import COLUMNS, free_rows, note_lines, render_last_screen, wrapped

FIGURES: Final = ("lost", "sends", "delivery")
UNTESTED: Final = "untested"
MEANINGS: Final = {
    "✗ ": "✗ invalid: a guarantee was violated",
    "? ": "? unknown: the run could not decide",
    BY_FAILOVER: f"{BY_FAILOVER} by cut and failover",
    "0 (": "(n) on one node only",
    " at risk": "at risk: on one node only",
    " part": "part: some sends",
    UNTESTED: f"{UNTESTED}: no message waited for a consumer",
    "–": "– not measured",
    AGAIN: f"{AGAIN} a further outage",
    MAJORITY: f"{MAJORITY} a connected majority could have served",
    NOT_LINEARIZABLE: f"{NOT_LINEARIZABLE} not linearizable",
}
FIGURES_LEGEND: Final = "lost: acknowledged messages; sends, delivery: how long they were down"
LINKS_LEGEND: Final = "L leads, A and B follow. L>A: packets from L to A are lost; L<>A: both ways."
ISOLATION_NOTE: Final = (
    "isolate-leader also cuts the clients off the leader; its match in `lab assess` is pause-leader. The assessment's "
    "isolate-leader leaves them connected, as split-clients does for half of them."
)
_BELOW_TABLE: Final = (WarningKind.PLANTED_FLAWS, WarningKind.MACHINE, WarningKind.VENDOR_DIFFERS)
_LEAST_ANSWER_ROWS: Final = 4
_LONGEST_LIST_IN_NOTE: Final = 50

Rows = list[Sequence[str]]


def lost_text(cell: Figures) -> str:
    """Return the number of lost messages, or else those that were on one node only in parentheses."""
    if cell.lost is None or cell.may_have_lost:
        return "?" if cell.may_have_lost else "–"
    alone = f" ({cell.single_copies:,})" * bool(cell.single_copies and not cell.lost)
    return f"{cell.lost:,}{BY_FAILOVER * cell.is_lost_by_failover}{alone}"


def _footnote_marks(matrix: Matrix) -> dict[str, str]:
    """Return a mark such as [1] for each beginning of an outage that is not that of its cut."""
    beginnings = (outage.beginning for cell in matrix.figures.values() for outage in cell.outages)
    return {text: f"[{number}]" for number, text in enumerate(dict.fromkeys(filter(None, beginnings)), 1)}


def _figure_texts(cell: Figures, footnotes: Mapping[str, str]) -> tuple[str, str, str]:
    def text(outage: Outage) -> str:
        return f"{outage.length}{' part' * outage.is_partial} {footnotes.get(outage.beginning, '')}".strip()

    deliveries = text(cell.deliveries) if cell.deliveries else UNTESTED if cell.sends else "–"
    sends = f" {AGAIN} ".join(map(text, [cell.sends, *cell.further])) if cell.sends else "–"
    return lost_text(cell), sends, deliveries


def _legend_lines(entries: Iterable[str], width: int) -> list[str]:
    """Return lines with as many whole entries as fit."""
    lines: list[str] = []
    for entry in entries:
        if lines and len(longer := f"{lines[-1]}; {entry}") <= width:
            lines[-1] = longer
        else:
            lines.append(entry)
    return lines


def _marked(matrix: Matrix, cell: TableCell, text: str) -> str:
    """Return a text after the sign for its cell's verdict, or for whether that is as expected."""
    verdict = matrix.figures[cell.cell.key].verdict
    mark = MARKS[cell.state] if cell.cell.expected else {VALID: "", INVALID: "✗"}.get(verdict, "?")
    return f"{mark} {text}".strip() if cell.runs else text


def _brief(matrix: Matrix, cell: TableCell | None) -> str:
    return _marked(matrix, cell, matrix.figures[cell.cell.key].brief) if cell else "–"


def _tables(matrix: Matrix, width: int) -> Iterator[list[str]]:
    """Yield the forms of the table that fit the width, each with its legend, from the fullest to the briefest."""
    table = matrix.table
    corner = table.titled("cut")
    headings = [matrix.heading(column) for column in table.configurations]
    has_signs = [cut.signs is not None for cut in matrix.cuts.values()]
    is_expected = any(cell.cell.expected for cell in table.cells)
    footnotes = _footnote_marks(matrix)
    meanings = {"✓ ": "✓ as expected", **MEANINGS, "✗ ": "✗ not as expected"} if is_expected else MEANINGS
    meanings = meanings | {mark: f"{mark} {text}" for text, mark in footnotes.items()}

    def with_legend(lines: list[str], rows: Rows, *first: str) -> list[str]:
        texts = "\n".join(text for row in rows for text in row[1:])
        signs = _legend_lines((meaning for sign, meaning in meanings.items() if sign in texts), width)
        return [*lines, *[LINKS_LEGEND] * any(has_signs), *first, *signs]

    rows: Rows
    if len(headings) == 1 and not is_expected:
        rows = [(corner, "verdict", *FIGURES, "what happened")]
        for (cut, _), one in matrix.figures.items():
            rows.append((cut, one.verdict, *_figure_texts(one, footnotes), f"{one.text} {one.marks}".strip()))
        lines, words_below = render_fitted(rows, width), render_columns(rows, width=width)
        is_shorter = len(words_below) < len(lines) and max(map(len, words_below)) <= width
        yield with_legend(words_below if is_shorter else lines, rows, FIGURES_LEGEND)
    if not is_expected:
        rows = [(corner, *FIGURES * len(headings)), *_figure_rows(matrix, footnotes)]
        lines = [*_headings_above(rows, headings), *render_columns(rows)]
        if max(map(len, lines)) <= width:
            yield with_legend(lines, rows, FIGURES_LEGEND)
    if len(headings) == 1 and all(has_signs) and len(has_signs) > len(SIGNS) ** 2:
        headings, rows = [f"and A{sign}B" if sign else "alone" for sign in SIGNS], _rows_by_links(matrix)
        meanings["–"] = "– no cut, or like the cell to its left"
    else:
        columns = table.configurations
        rows = [(name, *(_brief(matrix, own.get(column)) for column in columns)) for name, _, own in table.rows]
    yield with_legend(render_fitted([(corner, *headings), *rows], width), rows)


def _figure_rows(matrix: Matrix, footnotes: Mapping[str, str]) -> Iterator[Sequence[str]]:
    for name, _, cells in matrix.table.rows:
        row = [name]
        for cell in map(cells.get, matrix.table.configurations):
            lost, *outages = _figure_texts(matrix.figures[cell.cell.key], footnotes) if cell else ("–", "", "")
            row += [_marked(matrix, cell, lost) if cell else lost, *outages]
        yield row


def _headings_above(rows: Rows, headings: Sequence[str]) -> list[str]:
    """Return the lines with each cluster's heading above its figures. One that is too wide has a line to itself."""
    starts = list(accumulate(each + len(GAP) for each in column_widths(rows)))[:: len(FIGURES)]
    lines = [""]
    for start, heading in zip(starts, headings, strict=False):
        if len(lines[-1]) + len(GAP) > start:
            lines.append("")
        lines[-1] = lines[-1].ljust(start) + heading
    return lines if len(headings) > 1 else []


def _rows_by_links(matrix: Matrix) -> Rows:
    """Return the cuts of three brokers with a row for each state of the leader's links, and a column for each state of
    the link between the followers."""
    rows: dict[str, dict[str, TableCell]] = {}
    for cell in matrix.table.cells:
        *of_leader, between = matrix.cuts[cell.cell.scenario].signs or ("", "", "")
        name = "+".join(f"L{sign}{follower}" for sign, follower in zip(of_leader, "AB", strict=True) if sign)
        rows.setdefault(name, {})[between] = cell
    return [
        (name or "none of L", *(_brief(matrix, row.get(sign)) for sign in SIGNS))
        for name, row in sorted(rows.items(), key=lambda row: row[0].count("L"))
    ]


def timer_notes(matrix: Matrix) -> Iterator[str]:
    """Yield the timers that the lab has shortened, if a failover or a pause shows their effect."""
    timers = dict.fromkeys(timer for cluster in matrix.clusters.values() for timer in cluster.shortened_timers)
    if timers and any(map(_depends_on_timers, matrix.figures.values())):
        yield f"The times are those of the lab's shorter timers: {listed(timers)}."


def _depends_on_timers(cell: Figures) -> bool:
    course = course_of(cell.shown)
    return (course is not None and course.takeover_s is not None) or bool(cell.pauses)


def further_notes(matrix: Matrix) -> Iterator[str]:
    """Yield what the advice costs, how the outages after elections divide, and what an assessment calls the cuts."""
    advised = (column for (_, column), cell in matrix.figures.items() if cell.single_copies)
    yield from filter(None, dict.fromkeys(matrix.clusters[column].to_copy.drawback for column in advised))
    by_causes: dict[str, dict[str, AfterElection]] = {}
    for (cut, column), cell in matrix.figures.items():
        if (course := course_of(cell.shown)) and (after := course.after_election):
            name = f"{cut} ({matrix.heading(column)})" if len(matrix.clusters) > 1 else cut
            by_causes.setdefault(", ".join(delay.name for delay in after.delays), {})[name] = after
    for causes, outages in by_causes.items():
        until = _range_text([after.until_election_s for after in outages.values()])
        later = _range_text([after.after_election_s for after in outages.values()])
        parts = f"Down for {until} until the election, and for {later} after it ({causes or 'no known cause'})"
        yield f"{shortened(list(outages), _LONGEST_LIST_IN_NOTE)}: {parts}."
    if "isolate-leader" in matrix.cuts:
        yield ISOLATION_NOTE


def _range_text(seconds: Sequence[float]) -> str:
    least, most = round(min(seconds)), round(max(seconds))
    return f"{least} s" if least == most else f"{least}–{most} s"


def _answers(matrix: Matrix, width: int) -> Iterator[list[str]]:
    """Yield the lines of the answer with ever fewer names. Beside several columns it only counts the cuts."""
    for longest_list in (*(range(3 * width, 0, -20) if len(matrix.clusters) == 1 else ()), 0):
        yield [line for text in answer(matrix, longest_list) for line in wrapped(text, width, "  ")]
    yield wrapped(" ".join(answer(matrix, 0)), width)


def render_matrix(matrix: Matrix, page: Path, width: int = COLUMNS) -> str:
    """Render the matrix. Its last screen has the table, the notes that limit its figures, and the answer. If the cells
    have expected verdicts, it ends with how many met them."""
    interruption = ["Interrupted; the same command continues from here."] * matrix.is_interrupted
    expectations = matrix.table.expectation_lines()
    before_answer = [*interruption, *expectations, f"page: {page}"]
    warnings = matrix.table.footnotes.remarks
    limits = [*timer_notes(matrix), *(shared.render() for shared in warnings if shared.remark.kind in _BELOW_TABLE)]
    room = free_rows([line for text in limits for line in note_lines(text, width)], before_answer, width)
    *answers, paragraph = _answers(matrix, width)
    tables = list(_tables(matrix, width))
    table = next((one for one in tables if len(one) + min(len(answers[-1]), len(paragraph)) <= room), tables[-1])
    answer_lines = next((one for one in answers if len(one) <= max(room - len(table), _LEAST_ANSWER_ROWS)), paragraph)
    return render_last_screen(
        table,
        before_answer if expectations else [*before_answer, *answer_lines],
        details=[
            *(answer(matrix) if expectations else ()),
            *matrix.table.footnotes.causes,
            *(shared.render() for shared in warnings if shared.remark.kind not in _BELOW_TABLE),
        ],
        warnings=[*limits, *matrix.limits, *further_notes(matrix)],
        width=width,
    )
