"""For `lab assess` with several clusters: where each is safer or less safe than the first, and which to choose."""

from collections.abc import Sequence
from dataclasses import dataclass

from lab.advice.assessment.conclusions.programs import program_table
from lab.advice.assessment.conclusions.table import Result, Table, is_safe_and_serves, row_result
from lab.advice.assessment.event_result import Row
from lab.advice.assessment.result import Candidate


@dataclass(frozen=True, slots=True)
class Recommendation:
    """To keep the first candidate and apply its advice, since no other one is safe."""

    excepts_accepted: bool  # it holds only for the events that the user has not accepted
    stalling: list[Row]  # with the advice, sends stop in these
    with_two_replicas: list[str]  # the candidates for which a third replica may change the result
    deprecated: list[str]


@dataclass(frozen=True, slots=True)
class Differences:
    """The rows of a candidate, compared with those of the first one."""

    safer: list[Row]
    less_safe: list[Row]
    luckier: list[Row]  # it lost nothing where the first one did, but does not promise that
    needs_no_operator: bool  # where the first one needs a promotion


def recommendation(first: Candidate, others: Sequence[Candidate]) -> Recommendation | None:
    """Return the recommendation to keep the `first` cluster and apply its advice, rather than move to another.

    Return None unless the first is safe with its advice, and each other one is proven unsafe even with its own.
    """
    if program_table(first).loses:  # no run has shown that the advice helps the user's programs
        return None
    advised = Table(first.advised_rows).unaccepted
    are_others_unsafe = all(Table(other.advised_rows or other.rows).unaccepted.is_unsafe for other in others)
    if not advised.is_safe or not are_others_unsafe:
        return None
    return Recommendation(
        excepts_accepted=len(advised.rows) < len(first.advised_rows),
        stalling=advised.stalling,
        with_two_replicas=[candidate.name for candidate in (first, *others) if candidate.replicas == 2],
        deprecated=[other.name for other in others if other.is_deprecated],
    )


def differences(other: Candidate, first: Candidate) -> Differences:
    """Return the events in which the `other` cluster is safer or less safe than the `first`, both without advice."""
    first_rows = {row.event: row for row in first.rows}
    rows = [row for row in other.rows if row.event in first_rows]
    return Differences(
        safer=[row for row in rows if _is_safer(row, first_rows[row.event])],
        less_safe=[row for row in rows if _is_safer(first_rows[row.event], row)],
        luckier=[row for row in Table(rows).lucky if first_rows[row.event].measured.lost],
        needs_no_operator=any(
            first_rows[row.event].measured.needs_promotion and is_safe_and_serves(row) for row in rows
        ),
    )


def _is_safer(row: Row, other: Row) -> bool:
    """Return whether `row` survived as promised, and `other`, the same event on another cluster, lost messages or did
    not recover. Further checks do not count, since systems differ in them."""
    return row_result(row, with_limit=False) is Result.PROMISED and other.needs_advice
