"""Finds messages that a consumer group got again although the server had confirmed the consumer's acknowledgement.

The check consumer-offsets-kept reports each such delivery, unless the consumers themselves explain it. The message may
have waited in a client library since before the acknowledgement, unless that client began later, had found its buffer
empty since, or had already got a message of that queue that was sent later. And a group that commits positions may move
its progress back, by acknowledging an older message.
"""

from bisect import bisect_right
from collections.abc import Iterator
from functools import cache, partial
from typing import Final, NamedTuple

import numpy as np

from checkers.checks.consumers.redelivery_exemptions import ProgressExemptions, Redelivery, may_isolate_node
from checkers.checks.fault_exemptions import hits_only_bystanders
from checkers.checks.noted_exemptions import merged_exemptions
from checkers.facts.facts import Facts
from checkers.facts.faults.confounders import end_of
from checkers.facts.faults.fault_effects import Effect
from checkers.facts.faults.fault_sizes import FaultSize
from checkers.facts.queues.deliveries_under_way import UNDER_WAY_NS
from checkers.facts.queues.group_deliveries import reads_of
from checkers.facts.queues.group_members import empty_poll_times
from checkers.facts.text import seconds_text
from checkers.history.builder import FIRST_POLL
from checkers.history.columns import OK, POLL, History, Int
from checkers.history.rare_operations import Operation, operations_of
from checkers.results.exemptions import Exemption
from checkers.results.verdict import Anomaly, Findings, Severity

FORGOTTEN: Final = "forgotten-acknowledgement"
MAX_UNANSWERED_ACK_DELAY_NS: Final = 60_000_000_000
"""For so long an acknowledgement without an answer may still take effect."""


class _Delivery(NamedTuple):
    """A message that a group got: the server delivered it between the events `after_event` and `received`."""

    value: str
    position: int
    asked: int  # the invocation of the poll
    received: int
    after_event: int
    thread: int


def has_confirmed_acknowledgements(history: History) -> bool:
    """Tell whether the server confirmed a consumer's acknowledgement, and guarantees to keep it.

    False in a run with `receive` calls (RocketMQ's POP consumers), which another check judges.
    """
    if not history.meta.abilities.keeps_consumer_offsets or history.lab("receive"):
        return False
    return any(event.type == "ok" for event in history.lab("ack"))


def judge_acknowledgements(facts: Facts, findings: Findings) -> None:
    """Report each message that was redelivered to a group after the server had confirmed the group's ack of it."""
    history = facts.history
    acks_by_group_and_queue: dict[tuple[str, str], list[Operation]] = {}
    for ack in operations_of(history, "ack"):
        acks_by_group_and_queue.setdefault((ack.field("group"), ack.field("queue")), []).append(ack)
    findings.counts["acknowledgements"] = sum(map(len, acks_by_group_and_queue.values()))
    excused = []
    for (group, queue), acks in acks_by_group_and_queue.items():
        for anomaly, exemption in _forgotten_acks(facts, group, queue, acks):
            if exemption is None:
                findings.found(anomaly)
            else:
                excused.append((anomaly, exemption))
    findings.excuses += merged_exemptions(facts, excused)


def _forgotten_acks(
    facts: Facts, group: str, queue: str, acks: list[Operation]
) -> Iterator[tuple[Anomaly, Exemption | None]]:
    """Yield a finding for each delivery to a poll that began after the server had confirmed the group's ack of that
    message, with the exemption that the consumers give for it, if any. A message has at most one finding without
    one."""
    history = facts.history
    deliveries = list(_polled_deliveries(history, group, queue))
    offsets_by_message = _offsets_by_message(deliveries)
    ack_table = _AckTable(history, acks, offsets_by_message)
    exemptions = ProgressExemptions(facts, queue)
    ack_by_value = _first_confirmed_by_value(acks)
    empty_buffer_times = cache(partial(_empty_buffer_times, facts))
    release_times = cache(partial(_release_time_by_fault, facts))
    first_receipt_by_value: dict[str, int] = {}
    for delivery in _without_duplicated_messages(deliveries, offsets_by_message):
        first_receipt = first_receipt_by_value.setdefault(delivery.value, delivery.received)
        ack = ack_by_value.get(delivery.value)
        if ack is None or max(delivery.asked, delivery.after_event) < ack.ops[-1]:
            continue
        asked_ns = history.time_of(delivery.asked)
        dispatched_after_ns = _earliest_dispatch_ns(empty_buffer_times(delivery.thread), asked_ns)
        redelivery = Redelivery(
            first_received_ns=history.time_of(first_receipt),
            ack_sent_ns=ack.invoked.time,
            ack_confirmed_ns=history.time_of(ack.ops[-1]),
            delivered_after_ns=max(history.time_of(delivery.after_event), dispatched_after_ns),
            received_ns=history.time_of(delivery.received),
        )
        severity, reason = exemptions.judge(redelivery)
        exemption = None
        if delivery.after_event <= ack.ops[-1] and dispatched_after_ns <= redelivery.ack_confirmed_ns:
            released = frozenset(fault for fault, time in release_times().items() if time <= redelivery.received_ns)
            probably_empty_at = empty_buffer_times(delivery.thread, released)
            is_doubtful = _earliest_dispatch_ns(probably_empty_at, asked_ns) > redelivery.ack_confirmed_ns
            evidence = () if is_doubtful else (delivery.after_event, *ack.ops)
            exemption = exemptions.by_prefetch(redelivery, FORGOTTEN, evidence)
        elif older_ack := ack_table.older_ack_before(delivery.position, redelivery):
            exemption = exemptions.by_older_commit(redelivery, FORGOTTEN, evidence=older_ack.ops)
        if exemption is None or (severity is Severity.NOTE and not exemption.holds):
            exemption = None
            del ack_by_value[delivery.value]
            ack_table.ignore_repeated_acks(delivery.position, since_ns=redelivery.ack_confirmed_ns)
        text = (
            f"group {group} got {delivery.value} again at {seconds_text(redelivery.received_ns)}; the server had "
            f"confirmed its acknowledgement at {seconds_text(redelivery.ack_confirmed_ns)}{reason}"
        )
        ops = (*ack.ops, delivery.received)
        yield Anomaly(FORGOTTEN, severity, text, scope=queue, values=(delivery.value,), ops=ops, core=ops), exemption


def _earliest_dispatch_ns(empty_at: Int, asked_ns: int) -> int:
    """Return from when on a server may have sent what a poll got, given the times at which the buffer was empty."""
    earlier = int(np.searchsorted(empty_at, asked_ns))
    return int(empty_at[earlier - 1]) - UNDER_WAY_NS if earlier else 0


def _release_time_by_fault(facts: Facts) -> dict[str, int]:
    """Return by the id of each heavy fault from when on a delivery that it has held up would arrive. That is its
    healing, except that a bad link of a leader or a client lets messages through at any time."""
    times = {}
    for fault in facts.faults:
        if fault.size is not FaultSize.HEAVY:
            continue
        if fault.has(Effect.DEGRADES_NETWORK) and not hits_only_bystanders(facts, fault):
            times[fault.id] = fault.inject_begin
        elif fault.heal_seen:
            times[fault.id] = fault.heal_begin
    return times


def _empty_buffer_times(facts: Facts, thread: int, fault_ids: frozenset[str] | None = None) -> Int:
    """Return the times at which a consumer's client had no message for it, and no fault can have held one up.
    With `fault_ids`, only those faults count."""
    times = empty_poll_times(facts.history, thread)
    for fault in filter(may_isolate_node, facts.faults):
        if fault_ids is not None and fault.id not in fault_ids:
            continue
        resent_by = 2 * end_of(fault) - fault.disturbs_from + UNDER_WAY_NS  # TCP doubles its pauses
        times = times[(times < fault.disturbs_from) | (times > resent_by)]
    return times


class _AckTable:
    """A group's acknowledgements on one queue, as arrays for fast searches."""

    def __init__(self, history: History, acks: list[Operation], positions_by_value: dict[str, set[int]]) -> None:
        """Store for each acknowledgement its message's lowest position, and when it may have taken effect."""
        unknown = {-1}  # lower than any real position
        self._acks = acks
        self._positions = np.array([min(positions_by_value.get(ack.argument, unknown)) for ack in acks])
        self._earliest_ns = np.array([ack.invoked.time for ack in acks])
        self._latest_ns = np.array([_latest_effect_ns(history, ack) for ack in acks])
        self._is_confirmed = np.array([ack.type == "ok" for ack in acks])
        self._may_excuse = np.ones(len(acks), dtype=bool)

    def ignore_repeated_acks(self, position: int, since_ns: int) -> None:
        """Let the later acknowledgements of a message whose first one was forgotten excuse nothing."""
        self._may_excuse &= (self._positions != position) | (self._earliest_ns < since_ns)

    def older_ack_before(self, position: int, redelivery: Redelivery) -> Operation | None:
        """Return an acknowledgement of a lower position that may have been the last to take effect before the message
        at `position` came again, or None. An ack of offset 3 after one of offset 7 may bring 7 back."""
        is_older = self._positions < position
        has_moved_past = self._is_confirmed & ~is_older & (self._latest_ns < redelivery.delivered_after_ns)
        since_ns = self._earliest_ns[has_moved_past].max(initial=redelivery.ack_sent_ns)
        is_in_between = (self._latest_ns >= since_ns) & (self._earliest_ns <= redelivery.received_ns)
        rows = np.flatnonzero(is_older & is_in_between & self._may_excuse)
        return self._acks[int(rows[-1])] if len(rows) else None


def _without_duplicated_messages(
    deliveries: list[_Delivery], offsets_by_message: dict[str, set[int]]
) -> list[_Delivery]:
    """Keep the deliveries of messages with exactly one known position. A second copy may rightly be delivered too."""
    return [
        delivery for delivery in deliveries if delivery.position >= 0 and len(offsets_by_message[delivery.value]) == 1
    ]


def _first_confirmed_by_value(acks: list[Operation]) -> dict[str, Operation]:
    """Return the first successful acknowledgement of each message. The argument of an `ack` is the message's value."""
    first: dict[str, Operation] = {}
    for ack in acks:
        if ack.type == "ok":
            first.setdefault(ack.argument, ack)
    return first


def _offsets_by_message(deliveries: list[_Delivery]) -> dict[str, set[int]]:
    """Return for each message the offsets in the queue from which it was delivered."""
    offsets: dict[str, set[int]] = {}
    for delivery in deliveries:
        offsets.setdefault(delivery.value, set()).add(delivery.position)
    return offsets


def _latest_effect_ns(history: History, ack: Operation) -> int:
    """Return the latest time at which an acknowledgement may have taken effect on the server."""
    ended_ns = history.time_of(ack.ops[-1])
    return ended_ns if ack.type == "ok" else ended_ns + MAX_UNANSWERED_ACK_DELAY_NS


def _polled_deliveries(history: History, group: str, queue: str) -> Iterator[_Delivery]:
    """Yield each message that a group polled from a queue, with an event that certainly preceded its delivery.

    Clients prefetch, so the server may have delivered a message before the poll. But it did so after the client
    started, and after the sends of all messages that the client got earlier. The latest of these events is used.
    """
    starts_by_thread = _client_starts_by_thread(history)
    newest_send_by_thread: dict[int, int] = {}
    send_event_by_value = dict(zip(history.sends.value.tolist(), history.sends.invoked.tolist(), strict=True))
    for entry in _polled_entries(history, group, queue):
        poll = history.entries.read[entry]
        thread = _thread_of(history, int(history.reads.process[poll]))
        starts = starts_by_thread[thread]
        client_start = starts[bisect_right(starts, int(history.reads.invoked[poll])) - 1]
        newest_send = newest_send_by_thread.get(thread, -1)
        send_event = send_event_by_value.get(int(history.entries.value[entry]), -1)  # -1: never sent
        newest_send_by_thread[thread] = max(newest_send, send_event)  # for the client's next message
        yield _delivery_of(history, entry, max(client_start, newest_send))


def _delivery_of(history: History, entry: int, after_event: int) -> _Delivery:
    """Convert a row of `history.entries` (one message that a read returned) to a delivery."""
    entries = history.entries
    return _Delivery(
        value=str(history.values[int(entries.value[entry])]),
        position=int(entries.offset[entry]),
        asked=int(history.reads.invoked[entries.read[entry]]),
        received=int(history.reads.returned[entries.read[entry]]),
        after_event=after_event,
        thread=_thread_of(history, int(history.reads.process[entries.read[entry]])),
    )


def _polled_entries(history: History, group: str, queue: str) -> list[int]:
    """Return the rows in `history.entries` of the readable messages that a group's polls of a queue returned."""
    reads = history.reads
    is_successful_poll = reads_of(history, group) & (reads.kind == POLL) & (reads.type == OK)
    is_of_queue = reads.queue == history.queue_numbers.get(queue, -2)  # -2 matches no read
    was_polled = (is_successful_poll & is_of_queue)[history.entries.read]
    is_readable = history.entries.value >= 0
    rows: list[int] = np.flatnonzero(was_polled & is_readable).tolist()
    return rows


def _thread_of(history: History, process: int) -> int:
    """Return a process's thread. As in Jepsen, one whose call got no answer goes on as process `number + threads`."""
    return process % history.meta.threads if history.meta.threads else process


def _client_starts_by_thread(history: History) -> dict[int, list[int]]:
    """Return for each thread the sorted indices of the events with which it began to use a new client.

    These are the first poll of each named member, and the first event of each process. But the process that follows an
    unanswered acknowledgement may keep the client.
    """
    heirs = {int(ack.process) + history.meta.threads for ack in history.lab("ack") if ack.type == "info"}
    processes, first_events = np.unique(history.events.process, return_index=True)
    starts_by_thread: dict[int, list[int]] = {}
    for process, event in zip(processes.tolist(), first_events.tolist(), strict=True):
        if process >= 0:
            starts_by_thread.setdefault(_thread_of(history, process), []).append(0 if process in heirs else event)
    for poll in history.lab(FIRST_POLL):
        starts_by_thread[_thread_of(history, int(poll.process))].append(poll.index)
    return {thread: sorted(starts) for thread, starts in starts_by_thread.items()}
