"""The order of a table's rows, and which of them a reader can skip."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from checkers.text.formatting import many
from lab.assessment.conclusions.downtime import stop_of
from lab.assessment.conclusions.table import Result, result_of
from lab.assessment.program_result import ProgramResult
from lab.assessment.rendering.downtimes import wait_text
from lab.assessment.result import Candidate, Row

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
    """Return the failures by the number of lost messages, then the rows with a stop, then the doubtful rows, then the
    others by their downtime."""

    def mildness(row: Row) -> tuple[int, bool, int, float]:
        result = result_of(row)
        rank = _MILDEST_LAST.index(result) if result in _MILDEST_LAST else -1
        rank = min(rank, 0) if stop_of(row) else rank
        return rank, row.is_accepted, -(row.lost or 0), -(row.producers_down_s or (0.0,))[0]

    return sorted(rows, key=mildness)


def has_passed(row: Row) -> bool:
    """Return whether a row has kept its promise in every run, and the service resumed by itself."""
    is_disputed = any(run.verdict != row.verdict for run in row.other_runs)
    if row.programs and (row.programs.result is not ProgramResult.NO_LOSS or row.programs.has_duplicates):
        return False
    return result_of(row) is Result.PROMISED and not (stop_of(row) or is_disputed)


def _not_passed(advised_rows: Sequence[Row]) -> set[str]:
    return {row.event for row in advised_rows if not (row.is_skipped or has_passed(row))}


def _has_duplicates(row: Row) -> bool:
    return bool(row.second_copies or row.redelivered)


def folded_rows(rows: Sequence[Row], advised_rows: Sequence[Row] = (), *, can_unfold: bool = True) -> Folded:
    """Return the parts of a table. An event stays visible if it has not passed in one of the `advised_rows`, and with
    duplicates unless the reader `can_unfold` its row."""
    ordered = worst_first(rows)
    visible = _not_passed(advised_rows)
    visible |= {row.event for row in rows if _has_duplicates(row) and not can_unfold}
    passed = [row for row in ordered if has_passed(row) and row.event not in visible]
    passed = passed if len(passed) >= FEWEST_FOLDED else []
    shown = [row for row in ordered if row.is_applicable and row not in passed]
    return Folded(shown, passed, [row for row in ordered if not row.is_applicable])


def passed_text(rows: Sequence[Row]) -> str:
    """Return the clause that stands for the rows that have passed."""
    longest = wait_text(rows)
    outage = longest and f", and clients waited for at most {longest}"
    events = many(len({row.event for row in rows}), "event")
    doubled = len({row.event for row in rows if _has_duplicates(row)})
    return f"{events} lost nothing, as promised{outage}{f'; {doubled} had duplicates' if doubled else ''}"


def compared_rows(candidates: Sequence[Candidate]) -> tuple[list[EventRows], list[EventRows]]:
    """Return the events of several candidates, the worst first: those to show, and those that all have passed."""
    columns = [candidate.rows for candidate in candidates]
    visible = _not_passed([row for candidate in candidates for row in candidate.advised_rows])
    worst: dict[str, Row] = {}
    for row in worst_first([row for rows in columns for row in rows]):
        worst.setdefault(row.event, row)
    by_event = [{row.event: row for row in rows} for rows in columns]
    events = [(row, [column.get(event) for column in by_event]) for event, row in worst.items()]
    passed = [(worst_row, rows) for worst_row, rows in events if all(row and has_passed(row) for row in rows)]
    passed = [(worst_row, rows) for worst_row, rows in passed if worst_row.event not in visible]
    passed = passed if len(passed) >= FEWEST_FOLDED else []
    return [event for event in events if event not in passed], passed
