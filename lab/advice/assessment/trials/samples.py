"""Decides how often `lab assess --downtime` must measure a downtime before it can pass, and keeps the longest one."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from lab.advice.assessment.event_result import CONSUMERS, PRODUCERS, VALID, Measurement, Row
from lab.advice.assessment.trials.downtimes import longest_interval
from lab.advice.events.event import Event
from lab.advice.findings.forecast import Failure
from lab.apps.fault_steps.timers import MOST_SAMPLES

FEWEST_SAMPLES: Final = 2
NOTABLE_STALL_S: Final = 1.0
MOST_FAILED_RUNS: Final = 3
"""Sampling ends after so many runs that gave fewer samples than planned."""
_STOPPING: Final = frozenset({Failure.BROKER_DOWN, Failure.ALL_DOWN, Failure.QUICK_RESTART, Failure.CONSUMER_DOWN})
"""These failures may stop the service even if one sample shows no stall."""


def samples_wanted(event: Event, longest_s: float, allowed_s: float) -> int:
    """Return how many samples of an event's downtime --downtime needs in all, given the longest one so far and the
    limit. A downtime above half the limit needs the most, and an event that stops nothing needs one."""
    if longest_s > allowed_s / 2:
        return MOST_SAMPLES
    stops_service = longest_s >= NOTABLE_STALL_S or not _STOPPING.isdisjoint(event.failures)
    return FEWEST_SAMPLES if stops_service else 1


def longest_down_s(row: Row) -> float:
    """Return the longer downtime of producers and consumers by its upper bound, or by the lower if it has none."""
    measured = row.measured
    downtimes = filter(None, (measured.producers_down_s, measured.consumers_down_s))
    return float(max((lower if upper is None else upper for lower, upper in downtimes), default=0.0))


def merge_downtimes(row: Row, runs: Sequence[Row]) -> Row:
    """Return the result of an event with the longest downtimes and the most duplicates that any of its `runs` had."""
    merged = row.measured
    for other in (run.measured for run in runs):
        merged = replace(merged, further_outages=tuple(dict.fromkeys(merged.further_outages + other.further_outages)))
        for who in (PRODUCERS, CONSUMERS):
            merged = _take_longer_downtime(merged, other, who)
        if other.second_copies:
            merged = replace(merged, second_copies=max(other.second_copies, merged.second_copies or 0))
        if other.redelivered:
            merged = replace(merged, redelivered=max(other.redelivered, merged.redelivered or 0))
    return replace(row, measured=merged)


def _take_longer_downtime(own: Measurement, other: Measurement, who: str) -> Measurement:
    """Return `own` with the downtime of `who`, the producers or the consumers, raised to that of the `other` run where
    that is longer.

    If both bounds then come from the other run, so do the facts that explain them: whether and how long the clients
    waited for the end of the fault, and the wait for a CPU.
    """
    longest = longest_interval(own.down_s(who), other.down_s(who))
    if longest == own.down_s(who):
        return own
    own = replace(own, producers_down_s=longest) if who == PRODUCERS else replace(own, consumers_down_s=longest)
    if longest != other.down_s(who):  # only one of its bounds is higher
        return own
    waited = {*own.waited_for_healing, *({who} & {*other.waited_for_healing})}
    return replace(
        own,
        waited_for_healing=tuple(clients for clients in (PRODUCERS, CONSUMERS) if clients in waited),
        waited_for_promotion=own.waited_for_promotion or other.waited_for_promotion,
        until_healing_s={**own.until_healing_s, who: other.until_healing_s.get(who, 0.0)},
        processor_wait_s=max(own.processor_wait_s, other.processor_wait_s),
        machine_stalled_s=max(own.machine_stalled_s, other.machine_stalled_s),
    )


def require_samples(row: Row, missing: int) -> Row:
    """Return the result of an event with the verdict unknown if it would pass, but --downtime needs `missing` more
    measurements of its downtime. Else return it as it is."""
    if not missing or row.result.gate != VALID:
        return row
    taken = len(row.measured.sampled_down_s)
    reason = f"Only {taken} of {taken + missing} samples of the downtime were taken, so --downtime cannot be judged."
    return row.undecided_by_downtime(reason)
