"""What the advice achieves against the user's losses, and what it costs."""

from collections.abc import Sequence
from dataclasses import dataclass

from checkers.remedy import ChangeKind
from lab.assessment.conclusions.advice import steps_of
from lab.assessment.conclusions.downtime import Stop, stop_of
from lab.assessment.conclusions.known_losses import unavoidable
from lab.assessment.conclusions.risks import rows_by_stop
from lab.assessment.conclusions.table import excludes_loss
from lab.assessment.result import INVALID, NOT_TRIED, AdviceStep, Candidate, Change, ExpectedCost, Goal, Row, Worse
from lab.finished_runs.spread import Difference


@dataclass(frozen=True, slots=True)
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


@dataclass(frozen=True, slots=True)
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


def steps_in_turn(candidate: Candidate) -> list[AdviceStep]:
    """Return the steps that build on each other, without the alternative for the servers alone."""
    return [step for step in steps_of(candidate) if step.goal is not Goal.SERVERS_ALONE]


def benefit_of(candidate: Candidate) -> Benefit:
    """Compare each of the user's rows with that of the last step which has run its event."""
    advised = {row.event: row for step in steps_in_turn(candidate) for row in step.rows if row.verdict != NOT_TRIED}
    tried = [row for row in candidate.rows if row.verdict != NOT_TRIED]
    failing = [row for row in tried if row.event in advised and advised[row.event].verdict == INVALID]
    passing = [row for row in tried if row.event in advised and excludes_loss(advised[row.event])]
    without_result = [row for row in tried if row not in failing and row not in passing]
    unhelped = [row for row in without_result if row.needs_advice or row.verdict == INVALID]
    hopeless = [row for row in unhelped if row.advice and row.advice.is_unavoidable]
    cured = [row for row in passing if row.needs_advice]
    stopped = [row for row in tried if stop_of(row) and row.event in advised]
    return Benefit(
        cured=cured,
        unpromised=[row for row in cured if not advised[row.event].is_promised],
        still_failing=failing,
        unavoidable=hopeless,
        unconfirmed=[row for row in unhelped if row not in hopeless],
        still_stopping=[row for row in stopped if stop_of(advised[row.event])],
        resuming=[row for row in stopped if row in passing and not stop_of(advised[row.event])],
        not_repeated=len(without_result) - len(unhelped),
    )


def remaining_known_losses(candidate: Candidate) -> int:
    """Return how many losses from other tests of the lab the candidate may have even with the advice."""
    of_steps = (exposure.loss for step in steps_in_turn(candidate) for exposure in step.defects)
    return len({loss.id for loss in (*unavoidable(candidate), *of_steps)})


def cost_of(candidate: Candidate, steps: Sequence[AdviceStep]) -> Cost:
    """Return what these steps cost together. What got worse with any of them counts."""
    changes = [change for step in steps for change in step.changes]
    worse = {(event, worsening.kind) for step in steps for event, worsening in step.worsenings.items()}
    rows_by_kind = {kind: [row for row in candidate.rows if (row.event, kind) in worse] for kind in Worse}
    resumed = {row.event for row in candidate.rows if not stop_of(row)} - {event for event, _ in worse}
    stopped = {row.event: row for step in steps for row in step.rows if row.event in resumed and stop_of(row)}
    expected = {cost.event: cost for step in steps for cost in step.expected_costs}
    stops_without_replica = any(step.stops_sends for step in steps)
    return Cost(
        topology=[change for change in changes if change.kind is ChangeKind.TOPOLOGY],
        changes_application=any(change.kind is ChangeKind.APPLICATION or change.needs_of_clients for change in changes),
        stops_without_replica=stops_without_replica,
        worse={kind: rows for kind, rows in rows_by_kind.items() if rows},
        new_stops=rows_by_stop([*stopped.values()]),
        duplicates=added_duplicates(candidate.rows, [row for step in steps for row in step.rows]),
        latency=_latency(steps),
        expected=[cost for cost in expected.values() if cost.is_of_slow_disk or not stops_without_replica],
    )


def added_duplicates(rows: Sequence[Row], advised_rows: Sequence[Row]) -> Duplicates | None:
    """Return the duplicates of the events that have more of them with the advice; None if there is no such event."""
    before = {row.event: row.second_copies for row in rows}
    after: dict[str, int] = {}
    for row in advised_rows:
        if row.second_copies and row.second_copies > (before.get(row.event) or 0):
            after[row.event] = max(row.second_copies, after.get(row.event, 0))
    counted = [copies for event in after if (copies := before.get(event)) is not None]
    return Duplicates(sum(after.values()), sum(counted) if len(counted) == len(after) else None) if after else None


def _latency(steps: Sequence[AdviceStep]) -> Difference | None:
    costs = [step.latency_cost for step in reversed(steps)]
    figures: list[Difference] = [figure for cost in costs if cost is not None for figure in cost.differences]
    of_last_step = figures[0] if figures and costs[0] is not None else None
    return next((figure for figure in figures if figure.finding == "slower"), of_last_step)
