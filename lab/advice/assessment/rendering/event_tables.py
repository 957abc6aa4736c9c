"""Builds the tables of failure scenarios in the report of `lab assess`, for the clusters and the user's programs."""

from collections.abc import Collection, Iterator, Sequence
from typing import Final

from checkers.document.blocks import (
    Block,
    Column,
    Command,
    Details,
    Items,
    Lines,
    Paragraph,
    Prose,
    Section,
    Span,
    Table,
    TableRow,
    Text,
)
from checkers.text.formatting import many, sentence
from lab.advice.assessment.conclusions.table import excludes_loss
from lab.advice.assessment.event_result import CONSUMERS, PRODUCERS, Row
from lab.advice.assessment.program_result import ProgramRow
from lab.advice.assessment.rendering import folding, phrases, programs, steps
from lab.advice.assessment.rendering.causes import cause_line
from lab.advice.assessment.rendering.drawings import timeline_figure
from lab.advice.assessment.rendering.privacy import report_command
from lab.advice.assessment.result import Candidate
from lab.stages.results.formatting import NOTHING, count

_EVENT: Final = Column("event", kind="event")
_DOWNTIMES: Final = dict(zip(phrases.FIGURES[-2:], (PRODUCERS, CONSUMERS), strict=True))


def event_blocks(candidate: Candidate) -> Iterator[Block]:
    """Yield the events of one cluster, the worst first. Those that have passed or do not apply are folded."""
    parts = folding.folded_rows(candidate.rows, candidate.advised_rows)
    yield _events_table(candidate, parts.shown)
    yield _passed_section(parts.passed, _events_table(candidate, parts.passed))
    reasons = [(Span(f"{row.title}.", is_strong=True), " ", Prose(sentence(row.reason))) for row in parts.inapplicable]
    title = f"{many(len(reasons), 'event does', 'events do')} not apply to this cluster"
    yield Section(title, [Items(reasons)], is_folded=True)


def compared_event_blocks(candidates: Sequence[Candidate]) -> Iterator[Block]:
    """Yield the events with a column for each cluster. Those that all clusters have passed are folded."""
    shown, passed = folding.compared_rows(candidates)
    yield _compared_table(candidates, shown)
    yield _passed_section([row for _, rows in passed for row in rows if row], _compared_table(candidates, passed))


def program_blocks(candidate: Candidate, *, is_brief: bool = False) -> Iterator[Block]:
    """Yield the table of the user's own programs and its remarks; nothing without programs. One that `is_brief` has
    the names of the events instead of their titles, and no commands."""
    rows = []
    for shown in programs.shown_programs(candidate):
        event, _, result, *downtimes = shown.cells
        cells = [event if is_brief else shown.row.title, _headline(shown.row), Span(result, shown.tone, is_strong=True)]
        run = Details("", [] if is_brief else _commands(shown.programs))
        rows.append(TableRow([*cells, *downtimes], [Paragraph(Prose(" ".join(shown.remarks))), run], shown.tone))
    if rows:
        head = [_EVENT, *(Column(name, kind="result") for name in programs.HEAD[1:])]
        yield Table.of(head, rows, is_wide=not is_brief, kind="events")
        yield from (Paragraph(Prose(text), is_caution=True) for text in programs.common_remarks(candidate))


def _passed_section(rows: Sequence[Row], table: Table) -> Section:
    return Section(folding.passed_text(rows), [table], is_folded=True, tone="valid")


def _events_table(candidate: Candidate, rows: Sequence[Row]) -> Table:
    head = [_EVENT, Column("result", kind="result"), Column("timeline", has_figures=True, kind="when")]
    head += [Column(name, kind="figure") for name in _DOWNTIMES]
    head += [Column("with the advice", kind="result")] if candidate.advised_rows else []
    table_rows = []
    for row in rows:
        cells = [row.title, _result(row), timeline_figure(row), *(_downtime(row, name) for name in _DOWNTIMES)]
        cells += [_advised_results(candidate, row.event)] if candidate.advised_rows else []
        cause = cause_line(row, candidate.configuration.settings)
        details = Details(Prose(cause), [Command(row.event, "event"), *_explanations(candidate, row, cause)])
        table_rows.append(TableRow(cells, [details], phrases.shown_row(row).tone))
    return Table(head, table_rows, is_wide=True, kind="events")


def _compared_table(candidates: Sequence[Candidate], events: Sequence[folding.EventRows]) -> Table:
    table_rows = []
    for worst, rows in events:
        pairs = [*zip(candidates, rows, strict=True)]
        cells = [worst.title, *(_compared_cell(candidate, row) for candidate, row in pairs)]
        causes = [Section(candidate.name, [*_explanations(candidate, row)]) for candidate, row in pairs if row]
        details = Details(Span("Causes and evidence", is_minor=True), [Command(worst.event, "event"), *causes])
        table_rows.append(TableRow(cells, [details], phrases.shown_row(worst).tone))
    return Table.of([_EVENT, *(candidate.name for candidate in candidates)], table_rows, is_wide=True, kind="events")


def _compared_cell(candidate: Candidate, row: Row | None) -> Text:
    """Return the result of an event in one of several clusters, with the cause of a failure and the downtimes."""
    if row is None:
        return Span("does not apply", is_minor=True)
    shown = phrases.shown_row(row)
    cause = cause_line(row, candidate.configuration.settings) if shown.tone == "invalid" else ""
    figures = dict(zip(phrases.FIGURES, shown.figures, strict=True))
    downtimes = [Span(f"{name}: {figures[name]}", is_minor=True) for name in _DOWNTIMES if figures[name] != NOTHING]
    advised = (Span("with the advice:", is_minor=True), " ", _advised_results(candidate, row.event))
    parts = [_result(row), Prose(cause), timeline_figure(row), *downtimes]
    return Lines([*parts, advised] if candidate.advised_rows else parts)


def _headline(row: Row) -> Text:
    shown = phrases.shown_row(row)
    return Span(shown.headline, shown.tone, is_strong=True)


def _result(row: Row, label: str = "") -> Text:
    """Return the result of an event after this label, if any, and its duplicates."""
    before = (Span(f"{label}:", is_minor=True), " ") if label else ""
    return Lines([(before, _headline(row)), Span(phrases.duplicates_text(row), is_minor=True)])


def _downtime(row: Row, name: str) -> Text:
    """Return the cell of the column "producers down" or "consumers down". A stall without an end is red."""
    who = _DOWNTIMES[name]
    text = phrases.downtime_text(row, who)
    parts = [Span(text, "invalid", is_strong=True) if name in phrases.shown_row(row).endless_figures else text]
    if who == PRODUCERS and row.measured.groups_down:
        parts.append(Span("other groups went on", is_minor=True))
    if who == PRODUCERS and row.measured.downtime_samples > 1:
        parts.append(Span(f"longest of {row.measured.downtime_samples} samples", is_minor=True))
    return Lines(parts)


def _advised_results(candidate: Candidate, event: str) -> Text:
    """Return the results of an event with each step of the advice."""
    parts = []
    for label, step, row in steps.advised_results(candidate, event):
        parts.append(_result(row, label))
        if event in step.worsenings:
            parts.append(Span(steps.worsening_label(candidate, event), "invalid", is_strong=True))
    return Lines(parts or [Span("not run", is_minor=True)])


def _explanations(candidate: Candidate, row: Row, cause: str = "") -> Iterator[Block]:
    """Yield all that explains an event: its own run, its runs with the advice, and its forecast. The `cause`, and the
    guarantee that several events share, stand elsewhere."""
    oldest_loss = phrases.shown_row(row).other_figures[:1] if row.measured.lost and row.measured.lost_age_s else ()
    yield from _run_blocks(row, "", oldest_loss, said=(cause, phrases.shared_promise(candidate.rows)))
    for label, step, advised in steps.advised_results(candidate, row.event):
        title = Span(f"With {label or 'the advice'}.", is_strong=True)
        figures = phrases.shown_row(advised).other_figures
        yield from _run_blocks(advised, title, figures, said=(phrases.shared_promise(step.rows),))
    if row.judgement.forecast:
        yield Paragraph(Prose(phrases.forecast_text(row.judgement.forecast)), is_minor=True)


def _run_blocks(row: Row, title: Text, figures: Sequence[str], said: Collection[str]) -> Iterator[Block]:
    """Yield these figures of one run, its remarks apart from those that are already `said`, and its commands."""
    remarks = [text for text in phrases.shown_row(row).remarks if text not in said]
    texts = [*remarks, sentence("; ".join(figures))]
    if row.measured.acknowledged and not row.measured.lost:
        doubt = "" if excludes_loss(row) else "; no loss is proven, and none is ruled out"
        texts.append(f"{count(row.measured.acknowledged)} messages were acknowledged{doubt}.")
    yield Paragraph((title, " " if title else "", Prose(" ".join(filter(None, texts)))))
    yield Paragraph(Prose(phrases.advice_text(row)))
    yield from _commands(row)


def _commands(run: Row | ProgramRow) -> list[Block]:
    return [Command(report_command(run.report), "its report"), Command(run.command, "to repeat it")]
