"""For how long did consumers get nothing although a message waited for them? A part of C14.

A consumer that is dead, paused or left without a partition records no failure. So the waiting of the messages is taken
for the operations of a scope, and `checkers/facts/outages.py` finds the outages in them as it does in sends. Such a
stall belongs to a fault only if it began with it.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from functools import cached_property
from typing import Final

import numpy as np

from checkers.excuses import LISTED, Excuse, ExcuseKind, span_s
from checkers.facts.bound_queues import delivering_queues
from checkers.facts.client_absences import absent_hosts
from checkers.facts.deliveries_under_way import hits_consumer, under_way
from checkers.facts.drain import split_queue
from checkers.facts.facts import Facts
from checkers.facts.fault_effects import TOLERATED, Effect
from checkers.facts.fault_windows import Window
from checkers.facts.group_deliveries import RECEIVERS, deliveries_to, occurrences
from checkers.facts.group_members import Members, members_of
from checkers.facts.held_messages import ready_times
from checkers.facts.idle_time import IdleTime
from checkers.facts.outages import HOLD_NS, WAIT_NS, FaultPeriod, Outage, Scope, fault_periods, outages, outages_of
from checkers.facts.send_answers import PROMISED
from checkers.facts.subscriptions import is_nearly_idle, member_threads, subscribed_sends
from checkers.history.columns import FAIL, HANDLE, NEVER, Int, Mask

DELIVERY: Final = "delivery"

STANDSTILL_NS: Final = 1_000_000_000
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

    def for_scope(self, scope: Scope) -> Standstills:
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

    def of(self, scope: Scope) -> list[Outage]:
        """Return the outages of consumers in a scope, such as one queue.

        Two kinds are left out: all consumers were merely busy with a backlog, or a message waited for its redelivery
        when the load ended. The second kind is recorded in `excuses`.
        """
        load = (self._facts.span.load_begin, self._facts.span.load_end)
        counted = []
        for outage in outages(scope, self._facts.windows, load):
            were_busy = not scope.may_wait and self._not_busy_ns(*outage.certain) < _least_asking_ns(outage)
            if were_busy:
                continue
            excuse = self._last_wait_excuse(scope, outage)
            if excuse is None:
                counted.append(outage)
            elif excuse not in self.excuses:
                self.excuses.append(excuse)
        return counted

    def _last_wait_excuse(self, scope: Scope, outage: Outage) -> Excuse | None:
        """Return an excuse for an apparent outage of consumers in the last second of the load; None if it is a real
        one.

        It is excused if all faults were over, the newest message was handled, and the waiting ones had been delivered
        before. Those wait for a redelivery, which looks like an outage only because no newer message follows.
        """
        if scope.due is None:
            return None
        facts = self._facts
        begin = outage.certain[0]
        load_end = facts.span.load_end
        newest_handled = int(scope.end[scope.due == scope.due.max()].max())
        is_at_end = load_end - STANDSTILL_NS < begin and load_end < outage.possible[1]
        if not is_at_end or newest_handled > begin or any(period.end >= begin for period in self._periods):
            return None
        is_waiting = np.isin(ready_times(facts.history), scope.due[scope.end > begin])
        waiting = np.flatnonzero(facts.promised & is_waiting)
        if not (evidence := _first_deliveries(facts, waiting, begin)):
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
        normal_wait_ns = STANDSTILL_NS + (self._facts.history.meta.handling_ns or 0)
        return window.inject_begin - outage.certain[0] >= normal_wait_ns and not window.has_only(Effect.PROMOTES)

    def began_with(self, outage: Outage, window: Window, period: FaultPeriod) -> bool:
        """Tell whether an outage began during a fault, or while the system may still have recovered from it."""
        meta = self._facts.history.meta
        recovery_ns = max(meta.recovery_ns, round(meta.progress.grace_s * 1e9), HOLD_NS)
        latest_onset = period.end + recovery_ns + round((meta.claims.redelivery_s or 0) * 1e9)
        if outage.possible[0] <= period.end:  # no delivery since; the first message after idle time shows the stall
            latest_onset += self._facts.idle.idle_ns(period.end, outage.certain[0])
        if outage.noticed - WAIT_NS > latest_onset or self.began_before(outage, window):
            return False
        return outage.certain[0] <= period.end or self._may_be_late_effect(outage)

    def _may_be_late_effect(self, outage: Outage) -> bool:
        """Tell whether an outage may be a late effect of a healed fault: it did not begin with another fault, and until
        the next fault the members were not merely busy with a backlog."""
        begin, end = outage.certain
        for other, period in zip(self._facts.windows, self._periods, strict=True):
            if begin <= period.end and period.begin < end and not other.has_only(Effect.PROMOTES, *TOLERATED):
                if not self.began_before(outage, other):
                    return False
                end = period.begin
        length_ns = end - begin
        required_ns = max(min(WAIT_NS, length_ns), (1 - BUSY) * length_ns)
        return self._not_busy_ns(begin, end) >= required_ns

    def without_fault(self, scopes: Sequence[Scope]) -> Outage | None:
        """Return the longest stall of consumers in these scopes that neither a fault nor a busy member explains."""
        stalls: list[Outage] = []
        for scope in scopes:
            stalls += self.for_scope(scope)._unexplained(scope)
        return max(stalls, key=lambda outage: outage.certain[1] - outage.certain[0], default=None)

    def _unexplained(self, scope: Scope) -> list[Outage]:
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
        shortest_ns = min(self._members.asking_ns(*outage.certain))
        return shortest_ns >= max(STANDSTILL_NS, _least_asking_ns(outage))


def _first_deliveries(facts: Facts, rows: Int, until: int) -> list[int]:
    """Return the indices of events which prove that each of the sends `rows` was delivered by the time `until`; empty
    if one was not.

    The proof is a recorded delivery, or a fault that may have interrupted the delivery before a consumer recorded it.
    """
    history = facts.history
    values = history.sends.value[rows]
    is_delivered = np.zeros(len(rows), dtype=bool)
    events: list[int] = []
    for group in [RECEIVERS] if history.lab("receive") else history.meta.consumer_groups:
        deliveries = deliveries_to(history, group)
        is_earlier = np.isin(deliveries.value, values) & (history.events.time[deliveries.event] <= until)
        is_delivered |= np.isin(values, deliveries.value[is_earlier])
        events += deliveries.event[is_earlier].tolist()
    faults = [fault for fault in facts.windows if fault in facts.cluster_windows or hits_consumer(history, fault)]
    for fault, is_caught in zip(faults, under_way(history, faults, facts.send_queue, rows), strict=True):
        if is_caught.any() and not fault.is_command:
            is_delivered |= is_caught
            events += fault.ops
    return events if is_delivered.all() else []


def _least_asking_ns(outage: Outage) -> float:
    """Return for how long a member must have asked for messages during an outage in order not to count as busy."""
    return (1 - BUSY) * (outage.certain[1] - outage.certain[0])


def reads_show_outages(facts: Facts) -> bool:
    """Tell whether the outages of consumers can be measured from their failed reads, instead of from waiting messages.

    That needs at most one consumer group, whose members read in order, do not use gRPC (the event `receive`), need no
    time to handle a message, and are never stopped.
    """
    history = facts.history
    meta = facts.history.meta
    if history.lab("receive") or len(meta.consumer_groups) > 1:  # one group's reads would hide another's outage
        return False
    is_absent = any(absent_hosts(history, window) or window.has(Effect.CHANGES_CONSUMERS) for window in facts.windows)
    return not meta.consumer_groups or (
        meta.abilities.consumers_read_in_order and meta.handling_ns is None and not is_absent
    )


def waiting_scopes(facts: Facts) -> list[Scope]:
    """Return how long messages waited for consumers, as `Scope`s in which outages can be searched.

    Each consumer group has one scope for all its messages and one for each queue. gRPC consumers know no queues.
    """
    history = facts.history
    sends = facts.history.sends
    meta = facts.history.meta
    is_grpc = bool(history.lab("receive"))
    if is_grpc:
        progress = {RECEIVERS: deliveries_to(history, RECEIVERS)}
    elif not (progress := {group: occurrences(history, group, HANDLE) for group in meta.consumer_groups}):
        return []
    ready = ready_times(facts.history)
    owed = facts.promised & (sends.sentinel == 0) & (ready <= facts.span.load_end)
    scopes = []
    for group, served in progress.items():
        queues = delivering_queues(history, facts.send_queue, group)
        parts = {DELIVERY: owed} if is_grpc else _sends_by_scope(facts, queues, owed & subscribed_sends(history, group))
        rejected = occurrences(history, group, HANDLE, FAIL)  # the wait for a retry is no stall
        done = np.minimum(served.first_times(history), rejected.first_times(history))[sends.value]
        exists = (done < NEVER) | facts.logs.drained[sends.value]
        is_expired = ~exists & facts.retention.too_late[sends.value]
        for name, rows in parts.items():
            # A message that expired has waited until the group got a newer one in its place.
            until = np.where(is_expired, _next_times(done[rows & exists], ready), done)
            queue_name = name.partition(" ")[2]  # "delivery lab/broker-a/0"
            if is_nearly_idle(meta, queue_name):  # a single message that is being handled is no stall
                until = np.minimum(until, deliveries_to(history, group).first_times(history)[sends.value])
            has_waited = rows & (exists | is_expired)
            waits = message_waits(name, ready[has_waited], until[has_waited])
            topics = {split_queue(facts.queue_name(queue))[0] for queue in _known_queues(queues[rows])}
            scopes.append(replace(waits, members=member_threads(meta, group, topics)))
    idle = idle_without_backlog(facts, [scope for scope in scopes if scope.name == DELIVERY])
    return [replace(scope, idle=idle) for scope in scopes]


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


def idle_without_backlog(facts: Facts, waits: Sequence[Scope]) -> IdleTime:
    """Return the idle time in which no message waited for a consumer. The scopes are from `message_waits`."""
    idle = facts.idle
    for scope in waits:
        idle = idle.subtract_waits(scope.begin, scope.end)
    return idle


def message_waits(name: str, ready: Int, done: Int) -> Scope:
    """Describe the waiting of messages as a scope of operations, in which outages are found as they are in sends.

    A wait ends when the message is served (`done`). It begins when the previous one ended, or later when a message was
    `ready`. A message that was never served waits only if it became ready after the last delivery.
    """
    is_served = done < NEVER
    order = np.flatnonzero(is_served | (ready > done[is_served].max(initial=-1)))
    order = order[np.argsort(done[order], kind="stable")]
    ready = ready[order]
    done = done[order]
    oldest_waiting = np.minimum.accumulate(ready[::-1])[::-1]  # among this message and those served after it
    previous_done = np.concatenate([[0], done])[: len(done)]
    begin = np.where(done < NEVER, np.clip(oldest_waiting, previous_done, done), ready)
    return Scope(name, begin, done, np.full(len(done), PROMISED), is_complete=True, due=ready)
