"""Tells a real outage of deliveries from a wait behind a consumer's backlog, or for a redelivery."""

from collections.abc import Iterator, Sequence
from functools import cached_property
from typing import Final, NamedTuple

import numpy as np

from checkers.facts.availability.deliveries import consumer_groups
from checkers.facts.availability.outages import MIN_OUTAGE_NS, NOTABLE_NS, Outage, fault_end
from checkers.facts.availability.timeline import Requests, Timeline
from checkers.facts.facts import Facts
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.queues.deliveries_under_way import hits_consumer, under_way
from checkers.facts.queues.group_deliveries import deliveries_to
from checkers.facts.queues.group_members import Members, members_of
from checkers.facts.queues.held_messages import ready_times
from checkers.facts.service.client_absences import absent_hosts
from checkers.history.columns import Int, Mask
from checkers.results.exemptions import LISTED, Exemption, ExemptionKind, span_s

MIN_SPARE_SHARE: Final = 0.1
"""A consumer that handles no message for less than this share of a time works off a backlog."""


class Backlogs:
    """What the consumers of a timeline did while its messages waited."""

    def __init__(self, facts: Facts) -> None:
        self._facts = facts
        self._members_by_threads: dict[frozenset[int] | None, Members] = {}

    def members(self, wait: Outage) -> Members:
        """Return when each consumer that could have ended a wait was busy, and when it polled in vain."""
        threads = wait.timeline.members
        if threads not in self._members_by_threads:
            self._members_by_threads[threads] = members_of(self._facts.history, threads)
        return self._members_by_threads[threads]

    @cached_property
    def _consumer_faults(self) -> list[RecordedFault]:
        """The faults that kill, pause or cut off the host of a consumer."""
        history = self._facts.history
        return [one for one in self._facts.faults if absent_hosts(history, one) and hits_consumer(history, one)]

    def _spare_ns(self, wait: Outage, begin: int, end: int) -> int:
        """Return the longest part of a span in which one consumer polled, or was stopped by a fault."""
        absent_ns = (min(end, fault.heal_end) - max(begin, fault.inject_begin) for fault in self._consumer_faults)
        return max(*self.members(wait).asking_ns(begin, end), *absent_ns, 0)

    def were_all_busy(self, wait: Outage) -> bool:
        """Tell whether every consumer handled messages for nearly all of a wait. No backlog explains a failed read."""
        begin, end = wait.certain
        is_of_messages = wait.timeline.requests is Requests.MESSAGES
        return is_of_messages and self._spare_ns(wait, begin, end) < MIN_SPARE_SHARE * (end - begin)

    def began_as_backlog(self, wait: Outage) -> bool:
        """Tell whether a wait began after a fault while none was in force, and consumers had hardly any spare time
        until its end or the next fault. Then it is not that fault's."""
        if wait.timeline.requests is not Requests.MESSAGES or wait.fault is None:
            return False
        begin, end = wait.certain
        if fault_end(wait.fault) >= begin or any(fault.covers(begin) for fault in self._facts.faults):
            return False
        end = min([end, *(fault.inject_begin for fault in wait.other_faults if fault.inject_begin > begin)])
        return self._spare_ns(wait, begin, end) < max(min(MIN_OUTAGE_NS, end - begin), MIN_SPARE_SHARE * (end - begin))

    def have_all_polled(self, wait: Outage) -> bool:
        """Tell whether every consumer polled in vain for long enough to rule out that it was just busy."""
        begin, end = wait.certain
        return min(self.members(wait).asking_ns(begin, end)) >= max(NOTABLE_NS, MIN_SPARE_SHARE * (end - begin))

    def was_any_busy(self, wait: Outage) -> bool:
        """Tell whether some consumer worked for most of a wait, and polled too little to show an outage."""
        begin, end = wait.certain
        return 2 * min(self.members(wait).asking_ns(begin, end)) < end - begin and not self.have_all_polled(wait)


def redelivery_exemption(facts: Facts, wait: Outage) -> Exemption | None:
    """Return the exemption for a wait that began after all faults in the last second of the load, if its messages only
    awaited their redelivery. It looks like an outage because no newer message follows."""
    load_end = facts.span.load_end
    begin = wait.certain[0]
    if not load_end - NOTABLE_NS < begin or wait.possible[1] <= load_end:
        return None
    if any(min(fault_end(fault), load_end) >= begin for fault in facts.faults):
        return None
    if not (events := _redelivery_evidence(facts, wait.timeline, at=begin)):
        return None
    return Exemption(
        kind=ExemptionKind.LAST_SECOND,
        source="the end of the load",
        harm="a last wait for a redelivery",
        evidence=tuple(events[:LISTED]),
        span_s=span_s(begin, load_end),
    )


def _redelivery_evidence(facts: Facts, waits: Timeline, at: int) -> list[int]:
    """Return events that prove an earlier delivery attempt for every message still waiting at the time `at`; else [].

    If the newest message still waits, the consumers may really have stopped, so the result is [] too. `waits` has no
    message ids, so its messages are matched to sends by the time at which they became deliverable.
    """
    ready_at = waits.due  # when each message became deliverable; None if `waits` describes reads
    if ready_at is None:
        return []
    is_waiting = waits.end > at
    is_newest = ready_at == ready_at.max()
    if (is_waiting & is_newest).any():
        return []
    return _delivery_evidence(facts, _sends_ready_at(facts, ready_at[is_waiting]), until=at)


def _sends_ready_at(facts: Facts, times: Int) -> Int:
    """Return the rows of the acknowledged sends whose messages became deliverable at exactly one of these times."""
    return np.flatnonzero(facts.is_acknowledged_by_send & np.isin(ready_times(facts.history), times))


def _delivery_evidence(facts: Facts, send_rows: Int, until: int) -> list[int]:
    """Return events which show an attempt to deliver each of these sends; [] if one had none. An attempt is a delivery
    recorded by the time `until`, or one that a fault may have interrupted."""
    attempts = [*_recorded_deliveries(facts, send_rows, until), *_interrupted_deliveries(facts, send_rows)]
    was_attempted_by_send = np.zeros(len(send_rows), dtype=bool)
    events: list[int] = []
    for attempt in attempts:
        was_attempted_by_send |= attempt.covers_send
        events += attempt.events
    return events if was_attempted_by_send.all() else []


class _DeliveryAttempts(NamedTuple):
    """Events that show the delivery of the marked sends."""

    covers_send: Mask
    events: Sequence[int]


def _recorded_deliveries(facts: Facts, send_rows: Int, until: int) -> Iterator[_DeliveryAttempts]:
    """Yield for each consumer group which of these sends it had received by the time `until`."""
    history = facts.history
    messages = history.sends.value[send_rows]
    for group in consumer_groups(facts):
        deliveries = deliveries_to(history, group)
        is_relevant = np.isin(deliveries.value, messages) & (history.events.time[deliveries.event] <= until)
        received = deliveries.value[is_relevant]
        yield _DeliveryAttempts(covers_send=np.isin(messages, received), events=deliveries.event[is_relevant].tolist())


def _interrupted_deliveries(facts: Facts, send_rows: Int) -> Iterator[_DeliveryAttempts]:
    """Yield for each fault of brokers or consumers a mask of the sends whose delivery it may have interrupted.

    No consumer records such a delivery, so the fault's own events (`ops`) stand in as evidence for it. A user's command
    does not count as a fault here.
    """
    history = facts.history
    # `faults` has all faults, and `cluster_faults` leaves out those that hit only clients.
    faults = [fault for fault in facts.faults if fault in facts.cluster_faults or hits_consumer(history, fault)]
    for fault, was_in_flight in zip(faults, under_way(history, faults, facts.send_queue, send_rows), strict=True):
        if was_in_flight.any() and not fault.is_command:
            yield _DeliveryAttempts(covers_send=was_in_flight, events=fault.ops)
