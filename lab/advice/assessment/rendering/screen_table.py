"""Renders the table of failure scenarios of `lab assess` for a terminal of 80 columns, with the causes of failures."""

from collections.abc import Iterator, Sequence
from typing import Final

from checkers.document.blocks import Group, Items, Table
from checkers.text.formatting import listed
from lab.advice.assessment.event_result import CONSUMERS, NOT_TRIED, PRODUCERS, Row
from lab.advice.assessment.rendering import phrases
from lab.advice.assessment.rendering.causes import cause_line
from lab.advice.assessment.rendering.folding import Folded, folded_rows, passed_text, worst_first
from lab.advice.assessment.result import Candidate
from lab.stages.results.formatting import cell

HEAD: Final = ("event", "result", "producers down", "consumers down")


def events_table(rows: Sequence[Row], *, folds: bool) -> Group:
    """Return the table of events for a terminal, and below it what its downtimes include and omit.

    With `folds`, the events that have passed or do not apply are only named.
    """
    parts = folded_rows(rows) if folds else Folded(worst_first(rows), passed=[], inapplicable=[])
    table = Table.of(HEAD, [(row.event, *row_cells(row)) for row in parts.shown])
    below = [*_folded_texts(parts), *_downtime_texts(parts.shown), *_further_outage_texts(rows)]
    return Group([table, Items(below, bullet="")])


def row_cells(row: Row) -> tuple[str, str, str]:
    """Return the result and the two downtimes of a row, as short as a table of 80 columns needs them."""
    return phrases.shown_row(row).headline, _downtime_cell(row, PRODUCERS), _downtime_cell(row, CONSUMERS)


def cause_texts(candidate: Candidate) -> list[str]:
    """Return each reason why events have failed or have no result once, after the names of these events."""
    defects = [exposure.loss for exposure in candidate.known_defects]
    events_by_cause: dict[str, list[str]] = {}
    for row in worst_first(candidate.rows):
        if row.policy.is_applicable and (row.reason or phrases.shown_row(row).tone == "invalid"):
            events_by_cause.setdefault(cause_line(row, candidate.configuration.settings, defects), []).append(row.event)
        if row.without_procedure:
            events_by_cause.setdefault(row.without_procedure.text, []).append(row.event)
    return [f"{', '.join(events)}: {cause}" for cause, events in events_by_cause.items() if cause]


def _downtime_cell(row: Row, who: str) -> str:
    """Return the downtime of the producers or the consumers (`who`) in words and figures."""
    if (interval := row.measured.down_s(who)) is None:
        return "not measured" if row.verdict != NOT_TRIED else ""
    return cell(interval, " s").replace("≤", "up to").replace(">", "over")


def _downtime_texts(rows: Sequence[Row]) -> Iterator[str]:
    """Yield the events whose downtime depends on the lab, or is not that of the whole cluster."""
    if waiting := listed(row.event for row in rows if row.measured.waited_for_healing):
        yield f"In {waiting}, the downtime includes the time until the lab ended the fault."
    if partial := listed(row.event for row in rows if row.measured.groups_down):
        yield f"In {partial}, one group was down, and another went on acknowledging."


def _further_outage_texts(rows: Sequence[Row]) -> Iterator[str]:
    """Yield a line for each outage that no cell shows, after the events whose runs had it."""
    events_by_outage: dict[str, list[str]] = {}
    for row in rows:
        for outage in row.measured.further_outages:
            events_by_outage.setdefault(outage.text, []).append(row.event)
    yield from (f"{listed(dict.fromkeys(events))}: {text}" for text, events in events_by_outage.items())


def _folded_texts(parts: Folded) -> Iterator[str]:
    """Yield the lines that stand for the events which the table omits: those that have passed, and those that the
    cluster cannot have."""
    if parts.passed:
        yield f"{passed_text(parts.passed)}: {', '.join(row.event for row in parts.passed)}"
    if parts.inapplicable:
        yield f"This cluster cannot have {listed(row.event for row in parts.inapplicable)}."
