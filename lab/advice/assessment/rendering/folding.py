"""Sorts the failure scenarios in the table of `lab assess`, worst first, and decides which of them are collapsed."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from checkers.text.formatting import many
from lab.advice.assessment.conclusions.downtime import service_stop
from lab.advice.assessment.conclusions.table import Result, row_result
from lab.advice.assessment.event_result import Row
from lab.advice.assessment.program_result import ProgramResult
from lab.advice.assessment.rendering.downtimes import wait_text
from lab.advice.assessment.result import Candidate

FEWEST_FOLDED: Final = 4
"""Fewer rows that have passed take hardly more room than the line that would stand for them."""
_MILDEST_LAST: Final = (
    Result.ENDLESS_DOWNTIME, Result.AT_RISK, Result.UNDECIDED, Result.NOT_TRIED, Result.UNPROMISED, Result.PROMISED,
    Result.NOT_APPLICABLE,
)  # fmt: skip

EventRows = tuple[Row, list[Row | None]]
"""The worst row of an event, and its row in each of several columns."""


@dataclass(frozen=True, slots=True)
class Folded:
    """The rows of a table in three parts, each with the worst first."""

    shown: list[Row]
    passed: list[Row]
    inapplicable: list[Row]


def worst_first(rows: Sequence[Row]) -> list[Row]:
    """Return the results of events in the order of the table: the failures by the number of lost messages, then those
    in which the service stopped, then the doubtful ones, then the others by their downtime."""
    return sorted(rows, key=_sort_key)


def _sort_key(row: Row) -> tuple[int, bool, int, float]:
    """Return a key that is lower for a worse result. All failures share the lowest rank, and a stop of the service
    ranks like an endless downtime. Within a rank, accepted events come last."""
    result = row_result(row)
    rank = _MILDEST_LAST.index(result) if result in _MILDEST_LAST else -1
    if service_stop(row):
        rank = min(rank, 0)
    producers_down_s, _ = row.measured.producers_down_s or (0.0, None)
    return rank, row.policy.is_accepted, -(row.measured.lost or 0), -producers_down_s


def has_passed(row: Row) -> bool:
    """Return whether a reader can skip an event: it lost nothing in any run, as the settings guarantee, the service
    resumed by itself, and the user's programs, if any, had neither a loss nor duplicates."""
    is_disputed = any(run.verdict != row.verdict for run in row.other_runs)
    if row.programs and (row.programs.result is not ProgramResult.NO_LOSS or row.programs.has_duplicates):
        return False
    return row_result(row) is Result.PROMISED and not (service_stop(row) or is_disputed)


def _events_not_passed(advised_rows: Sequence[Row]) -> set[str]:
    """Return the names of the events that were run with the advice and have not passed, so that they stay visible."""
    return {row.event for row in advised_rows if not (row.policy.is_skipped or has_passed(row))}


def _has_duplicates(row: Row) -> bool:
    """Return whether an event had messages that were stored twice or delivered again."""
    return bool(row.measured.second_copies or row.measured.redelivered)


def folded_rows(rows: Sequence[Row], advised_rows: Sequence[Row] = ()) -> Folded:
    """Return the results of a cluster's events in three parts: those to show, those that have passed and are summed up
    in one line, and those that do not apply.

    An event is shown if it has not passed with the advice (`advised_rows`).
    """
    ordered = worst_first(rows)
    visible = _events_not_passed(advised_rows)
    passed = [row for row in ordered if has_passed(row) and row.event not in visible]
    passed = passed if len(passed) >= FEWEST_FOLDED else []
    shown = [row for row in ordered if row.policy.is_applicable and row not in passed]
    return Folded(shown, passed, [row for row in ordered if not row.policy.is_applicable])


def passed_text(rows: Sequence[Row]) -> str:
    """Return the clause that stands for the folded events that have passed, with their longest wait and how many of
    them had duplicates."""
    text = f"{many(len({row.event for row in rows}), 'event')} lost nothing, as promised"
    if longest := wait_text(rows):
        text += f", and clients waited for at most {longest}"
    if duplicating := len({row.event for row in rows if _has_duplicates(row)}):
        text += f"; {duplicating} had duplicates"
    return text


def compared_rows(candidates: Sequence[Candidate]) -> tuple[list[EventRows], list[EventRows]]:
    """Return the events for the table of several clusters, the worst first, each with its result in every cluster. The
    first list has those to show, and the second those that all clusters have passed, which are folded."""
    worst_by_event: dict[str, Row] = {}
    for row in worst_first([row for candidate in candidates for row in candidate.rows]):
        worst_by_event.setdefault(row.event, row)
    columns = [{row.event: row for row in candidate.rows} for candidate in candidates]
    events = [(worst, [column.get(event) for column in columns]) for event, worst in worst_by_event.items()]

    visible = _events_not_passed([row for candidate in candidates for row in candidate.advised_rows])
    passed = [
        (worst, rows)
        for worst, rows in events
        if worst.event not in visible and all(row and has_passed(row) for row in rows)
    ]
    if len(passed) < FEWEST_FOLDED:
        passed = []
    return [event for event in events if event not in passed], passed
