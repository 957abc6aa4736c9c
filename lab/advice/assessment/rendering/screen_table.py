"""The short table of events, which fits a terminal of 80 columns."""

from collections.abc import Iterator, Sequence
from typing import Final

from checkers.document.blocks import Group, Items, Paragraph, Table, TableRow
from checkers.text.formatting import listed
from lab.advice.assessment.rendering import phrases
from lab.advice.assessment.rendering.causes import cause_line
from lab.advice.assessment.rendering.downtimes import (
    longest_recovery_text,
    recovery_texts,
    samples_legend,
    samples_text,
)
from lab.advice.assessment.rendering.folding import Folded, folded_rows, passed_text, worst_first
from lab.advice.assessment.result import CONSUMERS, PRODUCERS, Row
from lab.plan.settings.sentences import ShownSetting
from lab.stages.results.formatting import NOTHING, cell
from lab.systems.interface.known_losses import KnownLoss

HEAD: Final = ("event", "result", "producers down", "consumers down")
UNTIL_HEALED: Final = "*"
ONE_GROUP: Final = "†"
MOST_REPEATED: Final = 3
"""If more events than this have duplicates, or a recovery time, a folded table has one line for all of them."""


def events_table(
    rows: Sequence[Row],
    settings: Sequence[ShownSetting] = (),
    *,
    folds: bool,
    defects: Sequence[KnownLoss] = (),
) -> Group:
    """Return the table of events for a terminal. Below each event stand the cause of its failure, the
    measurements of its downtime, and its duplicates. A cause may name the `settings` and known `defects`.

    With `folds`, the events that have passed or do not apply are only named below the table.
    """
    duplicating = [row for row in rows if phrases.duplicates_text(row)]
    recovering = [row for row in rows if recovery_texts(row)]
    sums_duplicates = folds and len(duplicating) > MOST_REPEATED
    sums_recoveries = folds and len(recovering) > MOST_REPEATED
    if folds:
        parts = folded_rows(rows, can_unfold=sums_duplicates)
    else:
        parts = Folded(worst_first(rows), passed=[], inapplicable=[])

    table_rows = []
    for row in parts.shown:
        cause = cause_line(row, settings, defects) if _is_failure(row) else ""
        recoveries = [] if sums_recoveries else recovery_texts(row)
        duplicates = "" if sums_duplicates else phrases.duplicates_text(row)
        warnings = [Paragraph(text) for text in (cause, *recoveries, samples_text(row), duplicates)]
        table_rows.append(TableRow((row.event, *row_cells(row)), warnings))

    below = [
        *_footnotes(parts.shown),
        *_further_outage_texts(rows),
        longest_recovery_text(recovering) if sums_recoveries else "",
        _total_duplicates_text(duplicating) if sums_duplicates else "",
        *(f"{', '.join(events)}: {warning}" for warning, events in _events_by_warning(parts.shown, settings).items()),
        *(f"{row.event}: {row.without_procedure.text}" for row in rows if row.without_procedure),
        *_folded_texts(parts),
        samples_legend(rows),
    ]
    return Group([Table.of(HEAD, table_rows), Items(below, bullet="")])


def _total_duplicates_text(rows: Sequence[Row]) -> str:
    """Return a sentence with the sums of the duplicates in these events."""
    totals = {
        "stored twice": sum(row.measured.second_copies or 0 for row in rows),
        "delivered again": sum(row.measured.redelivered or 0 for row in rows),
    }
    figures = ", ".join(f"{total:,} {kind}" for kind, total in totals.items() if total)
    return f"Duplicates in {len(rows)} events: {figures}."


def row_cells(row: Row) -> tuple[str, str, str]:
    """Return the result and the two downtimes of a row, as short as a table of 80 columns needs them."""
    return phrases.shown_row(row).headline, _downtime_cell(row, PRODUCERS), _downtime_cell(row, CONSUMERS)


def _downtime_cell(row: Row, who: str) -> str:
    """Return the downtime of the producers or the consumers (`who`) for a table, with the marks of its footnotes."""
    if (interval := row.measured.down_s(who)) is None:
        return NOTHING
    marks = UNTIL_HEALED if who in row.measured.waited_for_healing else ""
    marks += ONE_GROUP if who == PRODUCERS and row.measured.groups_down else ""
    return f"{cell(interval, ' s')} {marks}".strip()


def _is_failure(row: Row) -> bool:
    """Return whether an event is shown as a failure, in red."""
    return phrases.shown_row(row).tone == "invalid"


def _events_by_warning(rows: Sequence[Row], settings: Sequence[ShownSetting]) -> dict[str, list[str]]:
    """Return the names of the events without a result, by the sentence that says why. That is often the same for many,
    so it stands once below the table."""
    events: dict[str, list[str]] = {}
    for row in rows:
        if row.policy.is_applicable and row.reason and not _is_failure(row):
            events.setdefault(cause_line(row, settings), []).append(row.event)
    return events


def _footnotes(rows: Sequence[Row]) -> Iterator[str]:
    """Yield the explanation of each mark that the downtimes of these events have."""
    if any(row.measured.waited_for_healing for row in rows):
        yield f"{UNTIL_HEALED} includes the time until the lab ended the fault"
    if any(row.measured.groups_down for row in rows):
        yield f"{ONE_GROUP} one group was down, and another went on acknowledging"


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
        events = ", ".join(row.event for row in parts.passed)
        yield f"{phrases.MARKS['valid']} {passed_text(parts.passed)} (--verbose shows them): {events}"
    if parts.inapplicable:
        yield f"{phrases.MARKS['untried']} This cluster cannot have {listed(row.event for row in parts.inapplicable)}."
