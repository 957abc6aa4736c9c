"""For how long did consumers get nothing although a message waited for them? A part of C14.

A consumer that is dead, paused or left without a partition records no failure. So the waiting of the messages is taken
for the operations of a scope, and `checkers/facts/outages.py` finds the outages in them as it does in sends. Such a
stall belongs to a fault only if it began with it.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import cached_property
from typing import Final, NamedTuple

import numpy as np

from checkers.excuses import LISTED, Excuse, ExcuseKind, span_s
from checkers.facts.bound_queues import delivering_queues
from checkers.facts.client_absences import absent_hosts
from checkers.facts.deliveries_under_way import hits_consumer, under_way
from checkers.facts.drain import split_queue
from checkers.facts.facts import Facts
from checkers.facts.fault_effects import Effect
from checkers.facts.fault_windows import Window
from checkers.facts.group_deliveries import RECEIVERS, deliveries_to, occurrences
from checkers.facts.group_members import Members, members_of
from checkers.facts.held_messages import ready_times
from checkers.facts.idle_time import IdleTime
from checkers.facts.outages import (
    MIN_OUTAGE_NS,
    STABLE_SERVICE_NS,
    FaultPeriod,
    Outage,
    ScopeOperations,
    fault_periods,
    outages,
    outages_of,
)
from checkers.facts.send_answers import PROMISED
from checkers.facts.subscriptions import is_nearly_idle, member_threads, subscribed_sends
from checkers.history.columns import FAIL, HANDLE, NEVER, Int, Mask

DELIVERY: Final = "delivery"

STALL_THRESHOLD_NS: Final = 1_000_000_000
"""Consumers stall once they have asked in vain for this long. A stall that is as old at an injection did
not begin with that fault."""

BUSY: Final = 0.9
"""A member that handles messages for this share of a time works off a backlog."""


class Standstills:
    """Tells the outages of consumers that began with a fault from the others, and from the waits behind a backlog."""

    def __init__(self, facts: Facts, threads: frozenset[int] | None = None) -> None:
        self._facts = facts
        self._threads = threads
        self._by_threads = {threads: self}
        self.excuses: list[Excuse] = []  # those that `of` has used

    def for_scope(self, scope: ScopeOperations) -> Standstills:
        """Return a cached instance that considers only the consumer threads that serve a scope, such as one queue. It
        appends to the same list of `excuses`."""
        if scope.members not in self._by_threads:
            narrowed = self._by_threads[scope.members] = Standstills(self._facts, scope.members)
            narrowed.excuses = self.excuses
        return self._by_threads[scope.members]

    @cached_property
    def _members(self) -> Members:
        return members_of(self._facts.history, self._threads)

    @cached_property
    def _consumer_faults(self) -> list[Window]:
        """The faults that kill, pause or cut off the host of a consumer."""
        history = self._facts.history
        return [w for w in self._facts.windows if absent_hosts(history, w) and hits_consumer(history, w)]

    @cached_property
    def _periods(self) -> list[FaultPeriod]:
        return fault_periods(self._facts.windows, self._facts.span.load_end)

    def of(self, scope: ScopeOperations) -> list[Outage]:
        """Return the outages of consumers in a scope, such as one queue.

        Two kinds are left out: all consumers were merely busy with a backlog, or a message waited for its redelivery
        when the load ended. The second kind is recorded in `excuses`.
        """
        load = (self._facts.span.load_begin, self._facts.span.load_end)
        counted = []
        for outage in outages(scope, self._facts.windows, load):
            were_busy = not scope.may_wait and self._not_busy_ns(*outage.certain_span) < _least_asking_ns(outage)
            if were_busy:
                continue
            excuse = self._last_wait_excuse(scope, outage)
            if excuse is None:
                counted.append(outage)
            elif excuse not in self.excuses:
                self.excuses.append(excuse)
        return counted

    def _last_wait_excuse(self, scope: ScopeOperations, outage: Outage) -> Excuse | None:
        """Return an excuse for an apparent outage of consumers in the last second of the load; None if it is a real
        one.

        It is excused if all faults were over, the newest message was handled, and the waiting ones had been delivered
        before. Those wait for a redelivery, which looks like an outage only because no newer message follows.
        """
        if scope.due is None:
            return None
        facts = self._facts
        begin = outage.certain_begin
        load_end = facts.span.load_end
        ready_at = scope.due  # for each message
        handled_at = scope.end
        is_in_last_second = load_end - STALL_THRESHOLD_NS < begin and load_end < outage.possible_end
        was_newest_handled = int(handled_at[ready_at == ready_at.max()].max()) <= begin
        if not (is_in_last_second and was_newest_handled and all(fault.end < begin for fault in self._periods)):
            return None
        is_waiting = np.isin(ready_times(facts.history), ready_at[handled_at > begin])
        waiting_sends = np.flatnonzero(facts.is_acknowledged_by_send & is_waiting)
        evidence = _first_deliveries(facts, waiting_sends, until=begin)
        if not evidence:
            return None
        return Excuse(
            kind=ExcuseKind.LAST_SECOND,
            source="the end of the load",
            harm="a last wait for a redelivery",
            evidence=tuple(evidence[:LISTED]),
            span_s=span_s(begin, load_end),
        )

    def _not_busy_ns(self, begin: int, end: int) -> int:
        """Return the longest time within a span that any one consumer did not spend on handling messages: it was asking
        for more, or a fault had killed, paused or isolated it."""
        away = (min(end, fault.heal_end) - max(begin, fault.inject_begin) for fault in self._consumer_faults)
        return max(*self._members.asking_ns(begin, end), *away, 0)

    def began_before(self, outage: Outage, window: Window) -> bool:
        """Tell whether consumers had already stalled when the fault `window` was injected. This is never said of the
        promotion of a replica, which belongs to the recovery from an earlier fault and shares its outage."""
        normal_wait_ns = STALL_THRESHOLD_NS + (self._facts.history.meta.handling_ns or 0)
        return window.inject_begin - outage.certain_begin >= normal_wait_ns and not window.has_only(Effect.PROMOTES)

    def began_with(self, outage: Outage, window: Window, period: FaultPeriod) -> bool:
        """Tell whether an outage began during a fault, or while the system may still have recovered from it."""
        last_delivery, _ = outage.possible_span
        stall_begin, _ = outage.certain_span
        latest_onset = period.end + self._allowed_recovery_ns()
        if last_delivery <= period.end:  # while the load is idle, no message can show the stall
            latest_onset += self._facts.idle.idle_ns(period.end, stall_begin)
        began_too_late = outage.noticed - MIN_OUTAGE_NS > latest_onset
        if began_too_late or self.began_before(outage, window):
            return False
        began_during_fault = stall_begin <= period.end
        return began_during_fault or self._may_be_late_effect(outage)

    def _allowed_recovery_ns(self) -> int:
        """Return how long after a fault the system may need to recover and to redeliver interrupted messages."""
        meta = self._facts.history.meta
        recovery_ns = max(meta.recovery_ns, round(meta.progress.grace_s * 1e9), STABLE_SERVICE_NS)
        redelivery_ns = round((meta.claims.redelivery_s or 0) * 1e9)
        return recovery_ns + redelivery_ns

    def _may_be_late_effect(self, outage: Outage) -> bool:
        """Tell whether an outage may be a late effect of a healed fault: it did not begin with another fault, and until
        the next fault the members were not merely busy with a backlog."""
        begin, end = outage.certain_span
        for fault, period in zip(self._facts.windows, self._periods, strict=True):
            overlaps = begin <= period.end and period.begin < end
            if not overlaps or not fault.may_disturb_service(ignoring=[Effect.PROMOTES]):  # such faults cause no outage
                continue
            if not self.began_before(outage, fault):
                return False
            end = period.begin  # judge only the part before that fault
        length_ns = end - begin
        least_free_ns = max(min(MIN_OUTAGE_NS, length_ns), (1 - BUSY) * length_ns)
        return self._not_busy_ns(begin, end) >= least_free_ns

    def without_fault(self, scopes: Sequence[ScopeOperations]) -> Outage | None:
        """Return the longest stall of consumers in these scopes that neither a fault nor a busy member explains."""
        stalls: list[Outage] = []
        for scope in scopes:
            stalls += self.for_scope(scope)._unexplained(scope)
        return max(stalls, key=lambda outage: outage.certain_end - outage.certain_begin, default=None)

    def _unexplained(self, scope: ScopeOperations) -> list[Outage]:
        """Return the outages of a scope that began with no fault, and during which all members asked for messages."""
        found = self.of(scope)
        of_faults: set[Outage] = set()
        for fault, period in zip(self._facts.windows, self._periods, strict=True):
            if not fault.has_only(Effect.PROMOTES):
                nearby = outages_of(period, found)
                of_faults.update(outage for outage in nearby if self.began_with(outage, fault, period))
        return [outage for outage in found if outage not in of_faults and self._have_all_asked(outage)]

    def _have_all_asked(self, outage: Outage) -> bool:
        """Tell whether no member was too busy to ask during an outage. A queue may wait for any one of them."""
        shortest_ns = min(self._members.asking_ns(*outage.certain_span))
        return shortest_ns >= max(STALL_THRESHOLD_NS, _least_asking_ns(outage))


def _first_deliveries(facts: Facts, send_rows: Int, until: int) -> list[int]:
    """Return the indices of events which prove that each of these sends was delivered by the time `until`; empty
    if one was not.

    The proof is a recorded delivery, or a fault that may have interrupted the delivery before a consumer recorded it.
    """
    history = facts.history
    values = history.sends.value[send_rows]
    is_delivered = np.zeros(len(send_rows), dtype=bool)
    events: list[int] = []
    for group in [RECEIVERS] if history.lab("receive") else history.meta.consumer_groups:
        deliveries = deliveries_to(history, group)
        is_earlier = np.isin(deliveries.value, values) & (history.events.time[deliveries.event] <= until)
        is_delivered |= np.isin(values, deliveries.value[is_earlier])
        events += deliveries.event[is_earlier].tolist()
    faults = [fault for fault in facts.windows if fault in facts.cluster_windows or hits_consumer(history, fault)]
    for fault, was_in_flight in zip(faults, under_way(history, faults, facts.send_queue, send_rows), strict=True):
        if was_in_flight.any() and not fault.is_command:
            is_delivered |= was_in_flight
            events += fault.ops
    return events if is_delivered.all() else []


def _least_asking_ns(outage: Outage) -> float:
    """Return for how long a member must have asked for messages during an outage in order not to count as busy."""
    return (1 - BUSY) * (outage.certain_end - outage.certain_begin)


def reads_show_outages(facts: Facts) -> bool:
    """Tell whether the outages of consumers can be measured from their failed reads, instead of from waiting messages.

    That needs at most one consumer group, whose members read in order, do not use gRPC (the event `receive`), need no
    time to handle a message, and are never stopped.
    """
    history = facts.history
    meta = facts.history.meta
    if history.lab("receive") or len(meta.consumer_groups) > 1:  # one group's reads would hide another's outage
        return False
    are_ever_stopped = any(
        absent_hosts(history, fault) or fault.has(Effect.CHANGES_CONSUMERS) for fault in facts.windows
    )
    if not meta.consumer_groups:
        return True
    return meta.abilities.consumers_read_in_order and meta.handling_ns is None and not are_ever_stopped


def waiting_scopes(facts: Facts) -> list[ScopeOperations]:
    """Return how long messages waited for consumers, as `ScopeOperations`s in which outages can be searched.

    Each consumer group has one scope for all its messages and one for each queue. gRPC consumers know no queues.
    """
    history = facts.history
    is_grpc = bool(history.lab("receive"))
    groups = [RECEIVERS] if is_grpc else list(dict.fromkeys(history.meta.consumer_groups))
    if not groups:
        return []
    ready_at = ready_times(history)
    scopes: list[ScopeOperations] = []
    for group in groups:
        scopes += _scopes_of_group(facts, group, ready_at, is_grpc=is_grpc)
    idle = idle_without_backlog(facts, [scope for scope in scopes if scope.name == DELIVERY])
    return [replace(scope, idle=idle) for scope in scopes]


def _scopes_of_group(facts: Facts, group: str, ready_at: Int, *, is_grpc: bool) -> Iterator[ScopeOperations]:
    """Yield how long acknowledged messages waited for one consumer group: all together, and then by queue. `ready_at`
    has for each send the time from which its message could be delivered."""
    history = facts.history
    is_expected = facts.is_acknowledged_by_send & history.sends.is_from_workload & (ready_at <= facts.span.load_end)
    queue_of_send = delivering_queues(history, facts.send_queue, group)
    if is_grpc:
        sends_by_scope = {DELIVERY: is_expected}
    else:
        sends_by_scope = _sends_by_scope(facts, queue_of_send, is_expected & subscribed_sends(history, group))
    consumption = _consumption(facts, group, is_grpc=is_grpc)
    for name, is_in_scope in sends_by_scope.items():
        waits = _waits_in_scope(facts, group, name, is_in_scope, ready_at, consumption)
        topics = {split_queue(facts.queue_name(queue)).topic for queue in _known_queues(queue_of_send[is_in_scope])}
        yield replace(waits, members=member_threads(history.meta, group, topics))


class _Consumption(NamedTuple):
    """For each send: when a consumer group first took its message (or NEVER), whether this or the final read proves
    that the message exists, and whether it has expired instead."""

    taken_at: Int
    exists: Mask
    is_expired: Mask


def _consumption(facts: Facts, group: str, *, is_grpc: bool) -> _Consumption:
    """Find when a consumer group first took the message of each send, and which messages expired unread. A rejected
    message counts as taken, since the wait for its retry is no stall."""
    history = facts.history
    sent_values = history.sends.value
    accepted = deliveries_to(history, group) if is_grpc else occurrences(history, group, HANDLE)
    rejected = occurrences(history, group, HANDLE, FAIL)
    taken_at = np.minimum(accepted.first_times(history), rejected.first_times(history))[sent_values]
    is_in_final_read = facts.logs.in_final_read_by_value[sent_values]
    exists = (taken_at < NEVER) | is_in_final_read
    return _Consumption(taken_at, exists, is_expired=~exists & facts.retention.too_late[sent_values])


def _waits_in_scope(
    facts: Facts, group: str, name: str, is_in_scope: Mask, ready_at: Int, consumption: _Consumption
) -> ScopeOperations:
    """Return from when until when the messages of the marked sends waited for a consumer group. One that expired has
    waited until the group took the next message. All arrays have an element for each send."""
    history = facts.history
    taken_at, exists, is_expired = consumption
    next_taken_at = _next_times(taken_at[is_in_scope & exists], ready_at)
    wait_end = np.where(is_expired, next_taken_at, taken_at)
    _, _, queue_name = name.partition(" ")  # "delivery lab/broker-a/0"
    if is_nearly_idle(history.meta, queue_name):  # a single message that is being handled is no stall
        delivered_at = deliveries_to(history, group).first_times(history)[history.sends.value]
        wait_end = np.minimum(wait_end, delivered_at)
    has_waited = is_in_scope & (exists | is_expired)
    return message_waits(name, ready_at[has_waited], wait_end[has_waited])


def _next_times(times: Int, starts: Int) -> Int:
    """Return for each of `starts` the earliest of `times` that is not before it; NEVER if there is none."""
    ordered: Int = np.append(np.sort(times), NEVER)
    return ordered[np.searchsorted(ordered, starts)]


def _known_queues(queues: Int) -> list[int]:
    return [int(queue) for queue in np.unique(queues) if queue >= 0]


def _sends_by_scope(facts: Facts, queues: Int, owed: Mask) -> dict[str, Mask]:
    """Split the sends that `owed` marks by their `queues`, and return a mask under a name such as "delivery
    lab/broker-a/0" for each. The entry "delivery" has all of them, except those to nearly idle topics."""
    parts = {DELIVERY: owed.copy()}
    for queue in _known_queues(queues[owed]):
        name = facts.queue_name(queue)
        parts[f"{DELIVERY} {name}"] = owed & (queues == queue)
        if is_nearly_idle(facts.history.meta, name):
            parts[DELIVERY] &= queues != queue
    return parts


def idle_without_backlog(facts: Facts, waits: Sequence[ScopeOperations]) -> IdleTime:
    """Return the idle time in which no message waited for a consumer. The scopes are from `message_waits`."""
    idle = facts.idle
    for scope in waits:
        idle = idle.subtract_waits(scope.begin, scope.end)
    return idle


def message_waits(name: str, ready: Int, done: Int) -> ScopeOperations:
    """Describe the waiting of messages as a scope of operations, in which outages are found as they are in sends.

    A wait ends when the message is served (`done`). It begins when the previous one ended, or later when a message was
    `ready`. A message that was never served waits only if it became ready after the last delivery.
    """
    is_served = done < NEVER
    last_delivery = done[is_served].max(initial=-1)
    counted = np.flatnonzero(is_served | (ready > last_delivery))
    order = counted[np.argsort(done[counted], kind="stable")]
    ready = ready[order]
    done = done[order]
    oldest_waiting = np.minimum.accumulate(ready[::-1])[::-1]  # among this message and those served after it
    previous_done = np.concatenate([[0], done])[: len(done)]
    begin = np.where(done < NEVER, np.clip(oldest_waiting, previous_done, done), ready)
    return ScopeOperations(name, begin, done, np.full(len(done), PROMISED), is_complete=True, due=ready)
