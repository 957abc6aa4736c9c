"""Checks the downtimes of one test run against the limit of `lab assess --downtime`."""

from collections.abc import Mapping
from dataclasses import replace

from checkers.checks.service.recovery_time import leaves_bound_undecided
from checkers.results.summary import Interval, outage_text
from lab.advice.assessment.event_result import CONSUMERS, VALID, Row
from lab.advice.assessment.trials.operator_steps import has_waited_for_promotion
from lab.advice.events.event import Event
from lab.advice.events.observed import ObservedFault


def apply_downtime_limit(event: Event, row: Row, faults: Mapping[str, ObservedFault], allowed_s: float) -> Row:
    """Return the result of a run after comparing the stalls of its clients with `allowed_s`, the limit of --downtime.

    A stall that is certainly too long sets `exceeds_downtime`. One that may be too long makes a valid result unknown,
    and so does one that exceeds the limit only by the time for which a node waited for a CPU or the machine stalled.
    So does one that lasted until the lab promoted a follower, since a human operator may take any time. An outage
    without a fault is judged as in `lab run`.
    """
    stalls = [
        interval for interval in (row.measured.producers_down_s, _consumers_stall(event, row)) if interval is not None
    ]
    if any(lower - row.measured.processor_wait_s - row.measured.machine_stalled_s > allowed_s for lower, _ in stalls):
        return replace(row, judgement=replace(row.judgement, exceeds_downtime=True))
    if row.measured.stalls:
        return replace(
            row,
            notes=(*row.notes, "Such a stall exceeds every limit."),
            judgement=replace(row.judgement, exceeds_downtime=True),
        )
    if row.verdict != VALID:
        return row
    for outage in row.measured.unrelated_down_s:
        is_unexplained_gap = not outage[0] and (
            outage[1] is None or outage[1] > allowed_s
        )  # nothing was measured in it
        if is_unexplained_gap or leaves_bound_undecided(outage, allowed_s):
            return row.undecided_by_downtime(
                f"Clients stalled for {outage_text(outage, 1)}, but no fault is shown to be the cause, so --downtime "
                "cannot be judged."
            )
    if not stalls:
        return row.undecided_by_downtime("No stall of the clients was measured, so --downtime cannot be judged.")
    if has_waited_for_promotion(faults):
        return row.undecided_by_downtime(
            "Clients stalled until the lab promoted a follower. Your operator may take longer than --downtime."
        )
    if doubtful := [interval for interval in stalls if interval[1] is None or interval[1] > allowed_s]:
        length = outage_text(doubtful[0], 1)
        if row.measured.processor_wait_s:
            length += f" while a node waited for a CPU for {row.measured.processor_wait_s:.1f} s"
        elif row.measured.machine_stalled_s:
            length += f" in a run in which this machine stalled for {row.measured.machine_stalled_s:.1f} s"
        return row.undecided_by_downtime(f"Clients stalled for {length}, which may be more than --downtime allows.")
    if any(fault.reaction.consumers is False for fault in faults.values()):
        return row.undecided_by_downtime(
            "Clients stalled until the fault was healed, which may be more than --downtime allows."
        )
    return row


def _consumers_stall(event: Event, row: Row) -> Interval | None:
    """Return the bounds of the consumers' downtime, without an absence whose length the lab has chosen to exceed a
    limit of the topic."""
    if row.measured.consumers_down_s is None or not event.keeps_consumers_away:
        return row.measured.consumers_down_s
    return max(
        0.0, row.measured.consumers_down_s[0] - row.measured.until_healing_s.get(CONSUMERS, 0.0)
    ), row.measured.own_wait_s(CONSUMERS)
