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
        """Return an instance that considers only the members that serve a scope, and shares the `excuses`."""
        if scope.members not in self._by_threads:
            narrowed = self._by_threads[scope.members] = Standstills(self._facts, scope.members)
            narrowed.excuses = self.excuses
        return self._by_threads[scope.members]

    @cached_property
    def _members(self) -> Members:
        return members_of(self._facts.history, self._threads)

    @cached_property
    def _absences(self) -> list[Window]:
        history = self._facts.history
        return [w for w in self._facts.windows if absent_hosts(history, w) and hits_consumer(history, w)]

    @cached_property
    def _periods(self) -> list[FaultPeriod]:
        return fault_periods(self._facts.windows, self._facts.span.load_end)

    def of(self, scope: Scope) -> list[Outage]:
        """Return the outages of a scope, without those during which every member was there and busy, and without a
        last wait for a redelivery."""
        load = (self._facts.span.load_begin, self._facts.span.load_end)
        counted = []
        for outage in outages(scope, self._facts.windows, load):
            if not scope.may_wait and self._not_busy_ns(*outage.certain) < _least_asking_ns(outage):
                continue
            excuse = self._last_wait_excuse(scope, outage)
            if excuse is None:
                counted.append(outage)
            elif excuse not in self.excuses:
                self.excuses.append(excuse)
        return counted

    def _last_wait_excuse(self, scope: Scope, outage: Outage) -> Excuse | None:
        """Return an excuse if an outage only shows that the producers stopped a moment before the load ended.

        All faults were over, and the group had handled the newest message. An older one that waits for its redelivery
        would not have counted while newer ones came.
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
        waiting = np.flatnonzero(facts.promised & np.isin(ready_times(facts.history), scope.due[scope.end > begin]))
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
        """Return for how much of a span one member asked for messages, or was away. A paused one only seems busy."""
        away = (min(end, fault.heal_end) - max(begin, fault.inject_begin) for fault in self._absences)
        return max(*self._members.asking_ns(begin, end), *away, 0)

    def began_before(self, outage: Outage, window: Window) -> bool:
        """Tell whether a queue was not served already when a fault was injected. A promotion is a part of the
        recovery from an earlier fault, and shares its outage."""
        usual_ns = STANDSTILL_NS + (self._facts.history.meta.handling_ns or 0)
        return window.inject_begin - outage.certain[0] >= usual_ns and not window.has_only(Effect.PROMOTES)

    def began_with(self, outage: Outage, window: Window, period: FaultPeriod) -> bool:
        """Tell whether an outage began during a fault, or while the system may still have recovered from it."""
        meta = self._facts.history.meta
        recovery_ns = max(meta.recovery_ns, round(meta.progress.grace_s * 1e9), HOLD_NS)
        latest = period.end + recovery_ns + round((meta.claims.redelivery_s or 0) * 1e9)
        if outage.possible[0] <= period.end:  # no delivery since; the first message after idle time shows the stall
            latest += self._facts.idle.idle_ns(period.end, outage.certain[0])
        if outage.noticed - WAIT_NS > latest or self.began_before(outage, window):
            return False
        return outage.certain[0] <= period.end or self._follows(outage)

    def _follows(self, outage: Outage) -> bool:
        """Tell whether an outage may be a late effect of a healed fault: it did not begin with another fault, and until
        the next fault the members were not merely busy with a backlog."""
        begin, end = outage.certain
        for other, period in zip(self._facts.windows, self._periods, strict=True):
            if begin <= period.end and period.begin < end and not other.has_only(Effect.PROMOTES, *TOLERATED):
                if not self.began_before(outage, other):
                    return False
                end = period.begin
        return self._not_busy_ns(begin, end) >= max(min(WAIT_NS, end - begin), (1 - BUSY) * (end - begin))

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
    """Return the events which show that the messages of these sends had all been delivered by a time; none if one had
    not. No consumer records a delivery that a fault has caught on its way, so that fault is the evidence."""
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
    """Tell whether the reads of the consumers show their outages: they read their queues in order, and neither use
    gRPC, take time, nor are absent."""
    history = facts.history
    meta = facts.history.meta
    if history.lab("receive") or len(meta.consumer_groups) > 1:  # one group's reads would hide another's outage
        return False
    is_absent = any(absent_hosts(history, window) or window.has(Effect.CHANGES_CONSUMERS) for window in facts.windows)
    return not meta.consumer_groups or (
        meta.abilities.consumers_read_in_order and meta.handling_ns is None and not is_absent
    )


def waiting_scopes(facts: Facts) -> list[Scope]:
    """Return a scope of all messages of each group, and one for each queue unless the consumers know no queues."""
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
        parts = {DELIVERY: owed} if is_grpc else _parts(facts, queues, owed & subscribed_sends(history, group))
        rejected = occurrences(history, group, HANDLE, FAIL)  # the wait for a retry is no stall
        done = np.minimum(served.first_times(history), rejected.first_times(history))[sends.value]
        exists = (done < NEVER) | facts.logs.drained[sends.value]
        is_expired = ~exists & facts.retention.too_late[sends.value]
        for name, rows in parts.items():
            # A message that expired has waited until the group got a newer one in its place.
            ends = np.append(np.sort(done[rows & exists]), NEVER)
            until = np.where(is_expired, ends[np.searchsorted(ends, ready)], done)
            if is_nearly_idle(meta, name.partition(" ")[2]):  # a single message that is being handled is no stall
                until = np.minimum(until, deliveries_to(history, group).first_times(history)[sends.value])
            waits = message_waits(name, ready[rows & (exists | is_expired)], until[rows & (exists | is_expired)])
            topics = {split_queue(facts.queue_name(queue))[0] for queue in _distinct(queues[rows])}
            scopes.append(replace(waits, members=member_threads(meta, group, topics)))
    idle = idle_without_backlog(facts, [scope for scope in scopes if scope.name == DELIVERY])
    return [replace(scope, idle=idle) for scope in scopes]


def _distinct(queues: Int) -> list[int]:
    return [int(queue) for queue in np.unique(queues) if queue >= 0]


def _parts(facts: Facts, queues: Int, owed: Mask) -> dict[str, Mask]:
    """Divide the sends that a group must get into scopes, by their names. The first has those of all busy topics."""
    parts = {DELIVERY: owed.copy()}
    for queue in _distinct(queues[owed]):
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
    first_ready = np.minimum.accumulate(ready[::-1])[::-1]
    previous = np.concatenate([[0], done])[: len(done)]
    begin = np.where(done < NEVER, np.clip(first_ready, previous, done), ready)
    return Scope(name, begin, done, np.full(len(done), PROMISED), is_complete=True, due=ready)
