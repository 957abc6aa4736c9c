"""How a further candidate differs from the first one, and which of them to choose."""

from collections.abc import Sequence
from dataclasses import dataclass

from lab.assessment.conclusions.programs import program_table
from lab.assessment.conclusions.table import Result, Table, is_safe_and_serves, result_of
from lab.assessment.result import Candidate, Row


@dataclass(frozen=True, slots=True)
class Alternative:
    """A candidate to move to."""

    name: str
    needs_advice: bool


@dataclass(frozen=True, slots=True)
class Recommendation:
    """To keep the first candidate and apply its advice, since no other one is safe."""

    excepts_accepted: bool  # it holds only for the events that the user has not accepted
    stalling: list[Row]  # with the advice, sends stop in these
    alternatives: list[Alternative]  # safe in those events, and they go on sending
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
    """Return the recommendation; None unless the first is safe with its advice, and each other one is proven unsafe."""
    advised = Table(first.advised_rows).unaccepted
    if program_table(first).loses:  # no run has shown that the advice helps them
        return None
    if not advised.is_safe or not all(Table(each.advised_rows or each.rows).unaccepted.is_unsafe for each in others):
        return None
    supported = [each for each in others if not each.is_deprecated] if advised.stalling else []
    return Recommendation(
        excepts_accepted=len(advised.rows) < len(first.advised_rows),
        stalling=advised.stalling,
        alternatives=[found for each in supported if (found := _alternative(each, advised.stalling))],
        with_two_replicas=[each.name for each in (first, *others) if each.replicas == 2],
        deprecated=[each.name for each in others if each.is_deprecated],
    )


def differences(other: Candidate, first: Candidate) -> Differences:
    """Compare two candidates with their own settings."""
    firsts = {row.event: row for row in first.rows}
    rows = [row for row in other.rows if row.event in firsts]
    return Differences(
        safer=[row for row in rows if _is_safer(row, firsts[row.event])],
        less_safe=[row for row in rows if _is_safer(firsts[row.event], row)],
        luckier=[row for row in Table(rows).lucky if firsts[row.event].lost],
        needs_no_operator=any(firsts[row.event].needs_promotion and is_safe_and_serves(row) for row in rows),
    )


def _alternative(candidate: Candidate, stalling: Sequence[Row]) -> Alternative | None:
    for needs_advice, rows in ((False, candidate.rows), (True, candidate.advised_rows)):
        serving = {row.event for row in rows if is_safe_and_serves(row)}
        if all(row.event in serving for row in stalling):
            return Alternative(candidate.name, needs_advice)
    return None


def _is_safer(row: Row, other: Row) -> bool:
    """Return whether `row` survived as promised, and `other` lost messages or did not recover. Further checks do not
    count, since systems differ in them."""
    return result_of(row, with_limit=False) is Result.PROMISED and other.needs_advice
