"""Did a group get a message again after the server had confirmed its acknowledgement? A part of C11.

A delivery may have waited in a client library since before the acknowledgement. So it counts only if its process began
later, or had already got a message of that queue that was sent later. A group that commits positions may also have
moved its own progress back, by acknowledging an older message.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final, NamedTuple

import numpy as np

from checkers.checks.consumers.progress_excuses import ProgressExcuses, Redelivery
from checkers.facts.facts import Facts
from checkers.facts.group_deliveries import reads_of
from checkers.facts.text import seconds_text
from checkers.history.columns import OK, POLL, History
from checkers.history.rare_operations import Operation, operations_of
from checkers.verdict import Anomaly, Findings

FORGOTTEN: Final = "forgotten-acknowledgement"
MAX_UNANSWERED_ACK_DELAY_NS: Final = 60_000_000_000
"""For so long an acknowledgement without an answer may still take effect."""


class _Delivery(NamedTuple):
    """A message that a group got: the server delivered it between the events `after_event` and `received`."""

    value: str
    position: int
    received: int
    after_event: int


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
    for (group, queue), acks in acks_by_group_and_queue.items():
        excuses = ProgressExcuses(facts, queue)
        for ack, delivery in _forgotten_acks(history, group, queue, acks):
            findings.found(_forgotten_ack_anomaly(history, group, queue, ack, delivery, excuses))


def _forgotten_ack_anomaly(
    history: History, group: str, queue: str, ack: Operation, delivery: _Delivery, excuses: ProgressExcuses
) -> Anomaly:
    """Return the finding for a message that was delivered again after its confirmed `ack`. The `excuses` (faults that
    may have erased the acknowledgement) decide its severity."""
    redelivery = Redelivery(
        ack_sent_ns=ack.invoked.time,
        ack_confirmed_ns=history.time_of(ack.ops[-1]),
        delivered_after_ns=history.time_of(delivery.after_event),
        received_ns=history.time_of(delivery.received),
    )
    severity, reason = excuses.judge(redelivery)
    text = (
        f"group {group} got {ack.argument} again at {seconds_text(redelivery.received_ns)}; the server had confirmed "
        f"its acknowledgement at {seconds_text(redelivery.ack_confirmed_ns)}{reason}"
    )
    ops = (*ack.ops, delivery.received)
    return Anomaly(FORGOTTEN, severity, text, scope=queue, values=(ack.argument,), ops=ops, core=ops)


def _forgotten_acks(
    history: History, group: str, queue: str, acks: list[Operation]
) -> Iterator[tuple[Operation, _Delivery]]:
    """Yield (acknowledgement, redelivery) for each message that a group got again after the server confirmed its ack.

    Two cases are legal and left out: the queue stores the message twice, or the group acknowledged an older message in
    between. An ack of offset 3 after one of offset 7 may rewind the group, so that 7 comes again.
    """
    deliveries = list(_polled_deliveries(history, group, queue))
    offsets_by_message = _offsets_by_message(deliveries)
    ack_lookup = _AckTable(history, acks, offsets_by_message)
    for ack, redelivery in _deliveries_after_confirmation(
        acks, _without_duplicated_messages(deliveries, offsets_by_message)
    ):
        received_ns = history.time_of(redelivery.received)  # `received` is the index of an event
        if not ack_lookup.has_ack_below(redelivery.position, begin_ns=ack.invoked.time, end_ns=received_ns):
            yield ack, redelivery


class _AckTable:
    """A group's acknowledgements on one queue, as arrays for fast searches."""

    def __init__(self, history: History, acks: list[Operation], positions_by_value: dict[str, set[int]]) -> None:
        """Store for each acknowledgement its message's lowest position, and when it may have taken effect."""
        unknown = {-1}  # lower than any real position
        self._positions = np.array([min(positions_by_value.get(ack.argument, unknown)) for ack in acks])
        self._earliest_ns = np.array([ack.invoked.time for ack in acks])
        self._latest_ns = np.array([_latest_effect_ns(history, ack) for ack in acks])

    def has_ack_below(self, position: int, *, begin_ns: int, end_ns: int) -> bool:
        """Tell whether an acknowledgement of a lower position may have taken effect between two times."""
        is_in_between = (self._latest_ns >= begin_ns) & (self._earliest_ns <= end_ns)
        return bool((is_in_between & (self._positions < position)).any())


def _without_duplicated_messages(
    deliveries: list[_Delivery], offsets_by_message: dict[str, set[int]]
) -> list[_Delivery]:
    """Keep the deliveries of messages with exactly one known position. A second copy may rightly be delivered too."""
    return [
        delivery for delivery in deliveries if delivery.position >= 0 and len(offsets_by_message[delivery.value]) == 1
    ]


def _deliveries_after_confirmation(
    acks: list[Operation], deliveries: list[_Delivery]
) -> Iterator[tuple[Operation, _Delivery]]:
    """Pair each message's first confirmed acknowledgement with the first delivery that certainly came after it."""
    unpaired_acks = _first_confirmed_by_value(acks)
    for delivery in deliveries:
        if delivery.value in unpaired_acks:
            confirmation_event = unpaired_acks[delivery.value].ops[-1]
            if delivery.after_event > confirmation_event:  # `after_event` is known to precede the delivery
                yield unpaired_acks.pop(delivery.value), delivery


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
    preceding_event_by_process = _client_start_events(history)
    send_event_by_value = dict(zip(history.sends.value.tolist(), history.sends.invoked.tolist(), strict=True))
    for entry in _polled_entries(history, group, queue):
        process = int(history.reads.process[history.entries.read[entry]])  # the client that made the poll
        preceding_event = preceding_event_by_process[process]
        send_event = send_event_by_value.get(int(history.entries.value[entry]), -1)  # -1: never sent
        preceding_event_by_process[process] = max(preceding_event, send_event)  # for the client's next message
        yield _delivery_of(history, entry, preceding_event)


def _delivery_of(history: History, entry: int, after_event: int) -> _Delivery:
    """Convert a row of `history.entries` (one message that a read returned) to a delivery."""
    entries = history.entries
    return _Delivery(
        value=str(history.values[int(entries.value[entry])]),
        position=int(entries.offset[entry]),
        received=int(history.reads.returned[entries.read[entry]]),
        after_event=after_event,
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


def _client_start_events(history: History) -> dict[int, int]:
    """Return for each logical process the index of its first event, or -1 if it may have inherited an older client.

    As in Jepsen, a thread whose call got no answer ("info") goes on as process `number + threads`. After an unanswered
    acknowledgement it may keep its client.
    """
    processes, first_events = np.unique(history.events.process, return_index=True)
    start_events = dict(zip(processes.tolist(), first_events.tolist(), strict=True))
    for ack in history.lab("ack"):
        if ack.type == "info":
            next_process = int(ack.process) + history.meta.threads
            start_events[next_process] = -1
    return start_events
