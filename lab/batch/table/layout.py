"""Arranges the results of many test runs in the rows and columns of one table.

One axis of plans gives a row to each cell, and two axes a grid with a phrase in each cell. A few cells that differ
only by their settings stand side by side.
"""

import os
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from pathlib import Path
from typing import Final, NamedTuple

from checkers.document.blocks import Link, Span, Table, Text, Tone, plain, verdict_tone
from checkers.results.linearizability_result import NO, SENDS, YES
from checkers.text.formatting import many
from lab.batch.partitions.outages import CutEffects, Outage
from lab.batch.suite_cells import VALID
from lab.batch.table.figures import (
    ACKNOWLEDGED,
    DOWNTIME,
    LOST,
    MEDIAN,
    NEVER_HANDLED,
    P99,
    Figure,
    range_text,
)
from lab.batch.table.result import UNKNOWN, BatchResult, CellResult
from lab.plan.judge_table import expectation_text
from lab.stages.results.expectation import State
from lab.stages.results.formatting import NOTHING

SIDE_BY_SIDE: Final = 5
_MOST_FIELDS: Final = 16
"""With more, the main table leaves the losses of the single faults to the page."""
_FAULTS_SHOWN: Final = 10
_BY_FAILOVER: Final = "when the leader then failed"


class Field(NamedTuple):
    """A setting or a figure, with its text for each cell. Only a page has those that are not `is_main`."""

    name: str
    texts: Sequence[Text]
    is_main: bool = True


def main_table(result: BatchResult, folder: Path | None = None) -> Table:
    """Return the table of a terminal, or that of a document in a `folder`, which links to the runs' reports."""
    settings = [one for one in _setting_fields(result) if one.is_main]
    if not (result.axis and len(result.columns) > 1):
        return _table(
            result, [*settings * (not result.axis), *(one for one in _fields(result, folder) if one.is_main)], folder
        )
    firsts = [[cell.column for cell in result.cells].index(column) for column in result.columns]
    in_heads = () if any(cell.name for cell in result.cells) else result.cells[0].values
    rows: list[list[Text]] = [
        [one.name, *(one.texts[first] for first in firsts)] for one in settings if one.name not in in_heads
    ]
    by_key = {(cell.row, cell.column): cell for cell in result.cells}
    for row in dict.fromkeys(cell.row for cell in result.cells):
        cells = (by_key.get((row, column)) for column in result.columns)
        name = _described(row, next(cell for cell in result.cells if cell.row == row), folder)
        rows.append([name, *(linked(_summary(cell), cell, folder) if cell else NOTHING for cell in cells)])
    return Table.of([result.axis, *(cells[0].heading or name for name, cells in result.columns.items())], rows)


def _described(name: str, cell: CellResult, folder: Path | None) -> Text:
    """Return the name of a row, and in a document what its plan tests. A matrix draws that instead."""
    return (name, " ", Span(f"({cell.text})", is_minor=True)) if folder and cell.text and not cell.cut else name


def full_table(result: BatchResult, folder: Path) -> Table:
    """Return every setting that differs and every figure."""
    settings = [one for one in _setting_fields(result) if not (result.axis and one.is_main)]  # the main table has them
    return _table(result, [*settings, *_fields(result, folder)], folder)


def _table(result: BatchResult, fields: Sequence[Field], folder: Path | None) -> Table:
    def marked(name: str, cell: CellResult) -> str:
        return f"{name} (recommended)" if cell in result.recommended else name

    labels = [marked(cell.label, cell) for cell in result.cells]
    if result.axis or len(result.cells) > SIDE_BY_SIDE:
        names = map(partial(_described, folder=folder), labels, result.cells, strict=True)
        rows: list[list[Text]] = [[name, *(one.texts[number] for one in fields)] for number, name in enumerate(names)]
        head = [result.axis, *(one.name for one in fields)]
        if result.cells[0].values and not any(cell.name or cell.row for cell in result.cells):
            return Table.of(head[1:], [row[1:] for row in rows])  # the labels would repeat the varied values
        return Table.of(head, rows)
    rows = [[one.name, *one.texts] for one in fields]
    if folder is None and any(cell.name for cell in result.cells):
        labels = [marked(cell.name, cell) for cell in result.cells]
    elif folder is None and all(cell.values for cell in result.cells):
        return Table.of(map(plain, rows[0]), rows[1:])
    return Table.of(["", *(labels if len(labels) > 1 else [""])], rows)


def is_same_key(key: str, other: str) -> bool:
    """Return whether two keys mean one setting. One of them may begin with a table, as ``broker.`` does."""
    return key in (other, other.partition(".")[2]) or other == key.partition(".")[2]


def _setting_fields(result: BatchResult) -> Iterator[Field]:
    """Yield the varied keys, and all other settings that differ. One that some clusters merely lack is not main."""
    varied = dict.fromkeys(key for cell in result.cells for key in cell.values)
    for key in varied:
        yield Field(key, [cell.values.get(key) or NOTHING for cell in result.cells])
    for key in dict.fromkeys(key for cell in result.cells for key in cell.settings):
        values = [cell.settings.get(key, NOTHING) for cell in result.cells]
        if len(set(values)) > 1 and not any(is_same_key(key, one) for one in varied):
            yield Field(
                key.removeprefix("cluster.").removeprefix("client."), values, is_main=len({*values} - {NOTHING}) > 1
            )


def _fields(result: BatchResult, folder: Path | None) -> list[Field]:
    """Return the results that some cell has."""
    cells = result.cells
    is_matrix, is_comparison = any(cell.cut for cell in cells), not result.axis
    fields: dict[str, Field] = {}

    def add(name: str, text_of: Callable[[CellResult], Text], *, is_main: bool = False) -> None:
        if any(map(plain, texts := [text_of(cell) for cell in cells])):
            fields[name] = Field(name, [text if plain(text) else NOTHING for text in texts], is_main)

    add("verdict", lambda cell: linked(Span(cell.rate, verdict_tone(cell.verdict)), cell, folder), is_main=True)
    add("result", _state_text, is_main=True)
    figures = shown_figures(result)
    of_faults = [figure for figure in figures if figure.is_loss and figure is not LOST]
    losing = [one for one in of_faults if any((cell.range_of(one) or (0, 0))[1] for cell in cells)]
    main = {LOST, NEVER_HANDLED} if is_matrix else {LOST, NEVER_HANDLED, DOWNTIME, ACKNOWLEDGED}
    if is_comparison:
        main = {LOST, NEVER_HANDLED, DOWNTIME, MEDIAN, P99}
        settings = sum(one.is_main for one in _setting_fields(result))
        main.update(losing if settings + len(main) + len(losing) <= _MOST_FIELDS else ())
    for figure in figures:
        add(figure.label, partial(_figure_text, figure), is_main=figure in main)
    add("sends down", lambda cell: _sends_text(cell.cut) if cell.cut and cell.runs else "", is_main=True)
    add("deliveries down", lambda cell: _deliveries_text(cell.cut) if cell.cut and cell.runs else "", is_main=True)
    for subject in result.linearizable_subjects:
        is_main = subject != SENDS and (is_matrix or is_comparison)
        add(f"linearizable {subject}", partial(_linearizable_text, subject), is_main=is_main)
    add("the longest outage hit", lambda cell: cell.down_part)
    add("guaranteed copies", lambda cell: cell.guarantee.text if cell.guarantee else "")
    add("settings allow loss", lambda cell: {True: YES, False: NO, None: ""}[cell.allows_loss])
    add(f"lost on {result.stored_servers}, measured earlier", _stored_text, is_main=True)
    for name in dict.fromkeys(name for cell in cells for name in cell.facts):
        texts = [cell.facts.get(name) or NOTHING for cell in cells]
        is_link = any(isinstance(text, Link) for text in texts)  # a terminal would break its path
        fields[name] = Field(name, texts, is_main=folder is not None or not is_link)
    return [one for one in fields.values() if any(text != NOTHING for text in one.texts)]


def shown_figures(result: BatchResult) -> list[Figure]:
    """Return the figures that some cell has. A fault without a loss is left out among many, or if some cells lack it.
    The single faults of different plans have no common heading."""
    has_many_faults = sum(bool(figure.fault) for figure in result.figures) > _FAULTS_SHOWN
    figures = []
    for figure in result.figures:
        ranges = [cell.range_of(figure) for cell in result.cells]
        least = 1 if figure.fault and (has_many_faults or None in ranges) else figure.shown_from
        is_reached = any(upper is None or upper >= least for _, upper in filter(None, ranges))
        is_counted = figure is LOST and any(cell.lost is not None for cell in result.cells)
        if figure.label and (is_reached or is_counted) and not (figure.fault and result.axis):
            figures.append(figure)
    return figures


def linked(text: Text, cell: CellResult, folder: Path | None) -> Text:
    """Return a text that links to the report of a cell's worst run, for a document in a `folder`."""
    return report_link(text, cell.report or cell.worst.outcome.report, folder)


def report_link(text: Text, report: str | None, folder: Path | None) -> Text:
    """Return a text that links to a report, if that exists."""
    return Link(text, os.path.relpath(report, folder)) if folder and report and os.path.exists(report) else text


def _state_text(cell: CellResult) -> Text:
    if cell.state is None:
        return ""
    word = "failed" if cell.state is State.OTHERWISE else cell.state.value
    expected = f": expected {expectation_text(cell.expected)}" * bool(cell.expected and not cell.is_settled)
    tone: Tone = "valid" if cell.is_settled else "invalid" if cell.state is State.OTHERWISE else "unknown"
    return Span(cell.finding or word + expected, tone)


def _figure_text(figure: Figure, cell: CellResult) -> Text:
    bounds = cell.range_of(figure)
    text = range_text(figure, bounds) if bounds else ""
    if figure is DOWNTIME and cell.down_part:
        return f"{text} (partial)"
    if figure is LOST and cell.lost:
        text = text if bounds and (bounds[1] or 0) >= cell.lost else f"{cell.lost:,}"  # an unknown run lost more
        return Span(f"{text} {_BY_FAILOVER}" if cell.is_lost_by_failover else text, "invalid")
    if figure is LOST and (cell.may_have_lost or (cell.lost is not None and not bounds)):
        return Span(UNKNOWN, "unknown")
    if figure is LOST and cell.single_copies:
        return Span(f"0, but {_single_copies_text(cell)}", "unpromised")
    return Span(text, "invalid") if bounds and bounds[0] and (figure.is_loss or figure is NEVER_HANDLED) else text


def _single_copies_text(cell: CellResult) -> str:
    return f"{many(cell.single_copies, 'write' if cell.worst.outcome.operations else 'message')} on one node only"


def _toned(text: str, outage: Outage) -> Text:
    return Span(text, "stopped") if outage.stops else text if outage.seconds >= 0.05 else NO


def _sends_text(cut: CutEffects) -> Text:
    return _toned(cut.sends_text(), cut.sends) if cut.sends else Span("not measured", "unknown")


def _deliveries_text(cut: CutEffects) -> Text:
    """While sends are down, no message may wait for a consumer."""
    return _toned(cut.deliveries.text(), cut.deliveries) if cut.deliveries else "not tested"


def _linearizable_text(subject: str, cell: CellResult) -> Text:
    answers = cell.linearizable(subject)
    results = (outcome.linearizable for outcome in cell.outcomes)
    is_allowed = all(one is not None and (one.is_allowed or not one.anomalies) for one in results)
    tone: Tone = ("unpromised" if is_allowed else "invalid") if answers[NO] else "unknown"
    text = _answers_text(answers, cell) + " (allowed)" * bool(answers[NO] and is_allowed)
    return Span(text, "valid" if answers[YES] == cell.run_count else tone)


def _answers_text(answers: Counter[str], cell: CellResult) -> str:
    """Return ``yes`` if all runs say so, and else a text such as ``no in 1 of 5 runs``. Undecided runs count, too."""
    worst = min(answers, key=lambda answer: (answer != NO, answer == YES), default="")
    is_whole = answers[worst] in (0, cell.run_count) or (cell.failover and worst != YES)
    return worst if is_whole else f"{worst} in {answers[worst]} of {cell.run_count} runs"


def _stored_text(cell: CellResult) -> Text:
    if cell.stored is None:
        return ""
    text = range_text(LOST, cell.stored.lost)
    return text if cell.stored.verdict == VALID else Span(text, verdict_tone(cell.stored.verdict))


def _summary(cell: CellResult) -> Text:
    """Return the phrase of a cell in a grid, after its verdict and its state unless they are good."""
    parts = [cell.rate * (cell.rate != VALID), what_happened(cell) if cell.runs else ""]
    text = ": ".join(filter(None, parts)) or VALID
    if cell.state and not cell.is_settled and cell.runs:
        text += f" ({plain(_state_text(cell))})"
    tone = verdict_tone(cell.verdict)
    if tone == "valid" and cell.cut:  # green only if nothing was at risk, and the service went on
        harm: Tone = "unpromised" if cell.single_copies else "stopped" if cell.cut.stops_service else tone
        tone = harm if cell.cut.sends else "unknown"
    return Span(text, tone)


def what_happened(cell: CellResult) -> str:
    """Return what became of a cell's messages and of its service, such as ``lost 26 messages; down for 2.0 s``."""
    parts = []
    if cell.lost:
        parts.append(f"lost {many(cell.lost, 'message')}" + f" {_BY_FAILOVER}" * cell.is_lost_by_failover)
    elif cell.single_copies or cell.may_have_lost:
        parts.append(_single_copies_text(cell) if cell.single_copies else "may have lost messages")
    if cell.cut:
        parts += _service_phrases(cell.cut)
    elif (bounds := cell.range_of(DOWNTIME)) and (bounds[1] is None or bounds[1] >= 1):
        length = f"more than {bounds[0]:.1f} s" if bounds[1] is None else f"{bounds[1]:.1f} s"
        parts.append(f"down for {length}{', in part' * bool(cell.down_part)}")
    return "; ".join(parts)


def _service_phrases(cut: CutEffects) -> Iterator[str]:
    sends, deliveries = cut.sends, cut.deliveries
    if sends is None:
        yield from ["sends not measured"] * cut.shown.ran
        return
    if sends.is_notable:
        yield f"down {cut.sends_text('for ')}"
    if deliveries and deliveries.is_notable and not sends.stops and (deliveries.stops or not sends.is_notable):
        yield f"deliveries down {deliveries.text('for ')}"
    elif not sends.is_notable:
        yield "kept serving"
