"""For `lab assess`: computes which losses the recommended settings prevent, and what these settings cost."""

from collections.abc import Sequence
from dataclasses import dataclass

from checkers.declarations.remedy import ChangeKind
from lab.advice.assessment.conclusions.advice import advice_steps
from lab.advice.assessment.conclusions.downtime import Stop, service_stop
from lab.advice.assessment.conclusions.known_losses import unavoidable_known_losses
from lab.advice.assessment.conclusions.risks import rows_by_stop
from lab.advice.assessment.conclusions.table import excludes_loss
from lab.advice.assessment.event_result import INVALID, NOT_TRIED, Row
from lab.advice.assessment.result import AdviceStep, Candidate, Change, ExpectedCost, Goal, Worse
from lab.stages.results.spread import Difference


@dataclass(frozen=True, slots=True, kw_only=True)
class Benefit:
    """The events with all steps of the advice. Each list has the user's rows."""

    cured: list[Row]  # they had cost messages, and have lost none with the advice
    unpromised: list[Row]  # those of `cured` whose risk it only reduces
    still_failing: list[Row]
    unavoidable: list[Row]
    unconfirmed: list[Row]  # they had failed, and have no result with the advice
    still_stopping: list[Row]
    resuming: list[Row]  # the service had stopped, and goes on with the advice
    not_repeated: int  # further events without a result with the advice


@dataclass(frozen=True, slots=True)
class Duplicates:
    """The messages that were stored twice, in the events in which the advice has raised their number."""

    with_advice: int
    without: int | None  # None if a run has not counted them


@dataclass(frozen=True, slots=True, kw_only=True)
class Cost:
    """What some steps of the advice cost."""

    topology: list[Change]
    changes_application: bool
    stops_without_replica: bool
    worse: dict[Worse, list[Row]]  # the user's rows
    new_stops: dict[Stop, list[Row]]  # the rows with the advice, in events that are not among `worse`
    duplicates: Duplicates | None
    latency: Difference | None  # the figure that got slower, or else the median with the last step
    expected: list[ExpectedCost]  # in events without a run, apart from the stop without a replica


def main_steps(candidate: Candidate) -> list[AdviceStep]:
    """Return the sets of advised changes that build on each other: against the failure of one node, and then against a
    power cut. The alternative for users who can change only their servers is left out."""
    return [step for step in advice_steps(candidate) if step.goal is not Goal.SERVERS_ALONE]


def advice_benefit(candidate: Candidate) -> Benefit:
    """Return which events the advice cures, and which still fail or stop with it.

    The result of each event with the user's settings is compared with that of the last step that has run the event.
    """
    advised = {row.event: row for step in main_steps(candidate) for row in step.rows if row.verdict != NOT_TRIED}
    tried = [row for row in candidate.rows if row.verdict != NOT_TRIED]
    repeated = [row for row in tried if row.event in advised]

    failing = [row for row in repeated if advised[row.event].verdict == INVALID]
    passing = [row for row in repeated if excludes_loss(advised[row.event])]
    cured = [row for row in passing if row.needs_advice]
    stopped = [row for row in repeated if service_stop(row)]

    without_result = [row for row in tried if row not in failing and row not in passing]
    unhelped = [row for row in without_result if row.needs_advice or row.verdict == INVALID]
    unavoidable_rows = [row for row in unhelped if row.advice and row.advice.is_unavoidable]
    return Benefit(
        cured=cured,
        unpromised=[row for row in cured if not advised[row.event].judgement.is_promised],
        still_failing=failing,
        unavoidable=unavoidable_rows,
        unconfirmed=[row for row in unhelped if row not in unavoidable_rows],
        still_stopping=[row for row in stopped if _is_same_stop(row, advised[row.event])],
        resuming=[row for row in stopped if row in passing and not service_stop(advised[row.event])],
        not_repeated=len(without_result) - len(unhelped),
    )


def _is_same_stop(row: Row, advised: Row) -> bool:
    """Return whether the service stops with the advice as without it. The stop of one group is not the cluster's."""
    stops = service_stop(row), service_stop(advised)
    return all(stops) and (stops[0] is Stop.ONE_GROUP) == (stops[1] is Stop.ONE_GROUP)


def count_remaining_known_losses(candidate: Candidate) -> int:
    """Return how many losses from other tests of the lab the candidate may have even with the advice."""
    step_defects = (exposure.loss for step in main_steps(candidate) for exposure in step.defects)
    return len({loss.id for loss in (*unavoidable_known_losses(candidate), *step_defects)})


def advice_cost(candidate: Candidate, steps: Sequence[AdviceStep]) -> Cost:
    """Return what these steps of the advice cost together: more nodes, changes of the application, worse results, new
    stops, duplicates and latency. What got worse with any of the steps counts."""
    changes = [change for step in steps for change in step.changes]
    advised_rows = [row for step in steps for row in step.rows]
    worsenings = {(event, worsening.kind) for step in steps for event, worsening in step.worsenings.items()}
    worse_rows = {kind: [row for row in candidate.rows if (row.event, kind) in worsenings] for kind in Worse}

    worse_events = {event for event, _ in worsenings}
    before = {row.event: row for row in candidate.rows if row.event not in worse_events}
    stopped = (row for row in advised_rows if row.event in before and service_stop(row))
    newly_stopped = {row.event: row for row in stopped if not _is_same_stop(before[row.event], row)}

    expected = {cost.event: cost for step in steps for cost in step.expected_costs}
    stops_without_replica = any(step.stops_sends for step in steps)
    return Cost(
        topology=[change for change in changes if change.kind is ChangeKind.TOPOLOGY],
        changes_application=any(change.kind is ChangeKind.APPLICATION or change.needs_of_clients for change in changes),
        stops_without_replica=stops_without_replica,
        worse={kind: rows for kind, rows in worse_rows.items() if rows},
        new_stops=rows_by_stop([*newly_stopped.values()]),
        duplicates=added_duplicates(candidate.rows, advised_rows),
        latency=_notable_latency_difference(steps),
        expected=[cost for cost in expected.values() if cost.is_of_slow_disk or not stops_without_replica],
    )


def added_duplicates(rows: Sequence[Row], advised_rows: Sequence[Row]) -> Duplicates | None:
    """Return how many messages were stored twice with and without the advice, summed over the events in which the
    advice has raised that number. Return None if there is no such event."""
    before = {row.event: row.measured.second_copies for row in rows}
    after: dict[str, int] = {}
    for row in advised_rows:
        if row.measured.second_copies and row.measured.second_copies > (before.get(row.event) or 0):
            after[row.event] = max(row.measured.second_copies, after.get(row.event, 0))
    if not after:
        return None
    counted_before = [copies for event in after if (copies := before.get(event)) is not None]
    is_fully_counted = len(counted_before) == len(after)
    return Duplicates(with_advice=sum(after.values()), without=sum(counted_before) if is_fully_counted else None)


def _notable_latency_difference(steps: Sequence[AdviceStep]) -> Difference | None:
    """Return the one latency figure, with and without the advice, that the summary reports.

    It is a figure that got slower, from the last of the `steps` of the advice that has one. Otherwise it is the median
    with the last step, or None if that step was not measured.
    """
    costs = [step.latency_cost for step in reversed(steps)]
    figures: list[Difference] = [figure for cost in costs if cost is not None for figure in cost.differences]
    last_median = figures[0] if figures and costs[0] is not None else None
    return next((figure for figure in figures if figure.finding == "slower"), last_median)
