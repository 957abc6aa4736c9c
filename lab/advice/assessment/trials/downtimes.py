"""For `lab assess`: splits a run's outages into the downtime of its failure scenario and further outages.

An outage that began with no fault does not count as the scenario's.
"""

from collections.abc import Iterator, Sequence
from typing import Final

from checkers.facts.service.downtime import downtime_of
from checkers.facts.service.group_outages import GroupOutage
from checkers.results.summary import Interval, Onset, further_outages, onset_of_record, time_away, worst_recovery
from lab.advice.assessment.event_result import CONSUMERS, PRODUCERS, FurtherOutage, Row
from lab.advice.events.event import Event, Victim
from lab.advice.events.observed import Observed, ObservedFault
from lab.apps.fault_steps.faults import OPERATOR
from lab.stages.results.outcome import RECOVERY, Outcome

SAME_OUTAGE_S: Final = 1.0
"""A time without acknowledgements that exceeds the outage of a fault by less than this may be that outage."""


def other_outages(event: Event, outcome: Outcome, observed: Observed) -> Iterator[FurtherOutage]:
    """Yield the outages of a run besides the longest one of each fault."""
    listed = further_outages(outcome.outages)
    for record in (*listed, *(one for one in outcome.outages_without_fault if one not in listed)):
        down = downtime_of(record)
        yield FurtherOutage(PRODUCERS, time_away(record), onset_of_record(record), down.groups if down else ())
    # The fault of a consumer explains any gap, since the producers share its host and may all stop with it.
    if not event.victim.is_consumer and (gap_s := unexplained_gap_s(outcome)):
        yield FurtherOutage(PRODUCERS, (0.0, gap_s), Onset.NO_FAULT)
    unrelated = outcome.consumer_standstill_s
    if unrelated and unrelated[1] is None and outcome.never_handled:  # those messages count as a loss
        unrelated = None
    unrelated = longest_interval(unrelated, *(fault.earlier_standstill_s for fault in observed.faults.values()))
    if unrelated and (unrelated[0] or longest_interval(unrelated, outcome.consumer_rto_s) != outcome.consumer_rto_s):
        yield FurtherOutage(CONSUMERS, unrelated, Onset.NO_FAULT)


def group_outages(event: Event, observed: Observed) -> tuple[GroupOutage, ...]:
    """Return the longest outage of each group of brokers that was down while other groups served.

    Return none if the longest downtime of the producers was one of the whole cluster, as in a step of a rolling
    restart.
    """
    faults = [fault for name, fault in observed.faults.items() if name not in (*event.preparations, OPERATOR)]
    longest = max(faults, key=_producers_down_s, default=None)
    if longest is None or (_producers_down_s(longest) > SAME_OUTAGE_S and not longest.groups_down):
        return ()
    outages = [outage for fault in faults for outage in fault.groups_down]
    outages.sort(key=lambda outage: (outage.group, outage.seconds))
    longest_by_group = {outage.group: outage for outage in outages}
    return tuple(longest_by_group.values())


def _producers_down_s(fault: ObservedFault) -> float:
    """Return for how many seconds producers were certainly down after a fault."""
    begin, end = fault.producers_span or (0.0, 0.0)
    return end - begin


def times_until_healing(row: Row, observed: Observed, lasting: Sequence[ObservedFault]) -> dict[str, float]:
    """Return for producers and consumers how many seconds of their downtime they only waited for the lab to end the
    `lasting` faults. Clients that resumed by themselves have no entry."""
    waiting = set(row.measured.waited_for_healing)
    if row.victim is Victim.ALL_BROKERS:
        waiting |= {PRODUCERS, CONSUMERS}
    elif row.victim is Victim.CONSUMER:
        waiting.add(CONSUMERS)
    spans = {
        PRODUCERS: [fault.producers_span for fault in observed.faults.values() if fault.producers_span],
        CONSUMERS: [fault.consumers_span for fault in observed.faults.values() if fault.consumers_span],
    }
    return {
        who: _time_until_healing_s(downtime, spans[who], lasting)
        for who in (PRODUCERS, CONSUMERS)
        if (downtime := row.measured.down_s(who)) and lasting and who in waiting
    }


def _time_until_healing_s(
    downtime: Interval, spans: Sequence[tuple[float, float]], lasting: Sequence[ObservedFault]
) -> float:
    """Return how many seconds of a `downtime` passed before the last of the `lasting` faults was healed.

    `spans` are the certain parts of the outages that began with a fault. Without one, the downtime may have begun as
    early as the fault.
    """
    lower_s, upper_s = downtime
    healings = [fault.span[1] for fault in lasting if fault.span]
    if not (spans and healings and lower_s):
        fault_s = max(fault.lasted_s for fault in lasting)
        return fault_s if upper_s is None else min(fault_s, upper_s)
    begin, end = max(spans, key=lambda span: span[1] - span[0])
    if end - begin < lower_s - SAME_OUTAGE_S:  # the longest downtime is another one
        return 0.0
    return max(0.0, min(end, max(healings)) - begin)


def unexplained_gap_s(outcome: Outcome) -> float:
    """Return the longest time without an acknowledgement if no outage explains it, and else 0."""
    gap_s: float = outcome.check(RECOVERY).figure("largest gap s") or 0.0
    _, explained_s = longest_interval(outcome.rto_s, worst_recovery(outcome.outages_without_fault)) or (0.0, 0.0)
    if explained_s is None:
        return 0.0
    return gap_s if gap_s > explained_s + SAME_OUTAGE_S else 0.0


def longest_interval(*intervals: Interval | None) -> Interval | None:
    """Return the bounds of the longest of these outages; None if none was measured."""
    if not (measured := [interval for interval in intervals if interval is not None]):
        return None
    ends = [upper for _, upper in measured if upper is not None]
    return max(lower for lower, _ in measured), max(ends) if len(ends) == len(measured) else None
