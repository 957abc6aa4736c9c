"""Extracts what each consumer group received and handled, in one form for all clients, and which faults hit it."""

from dataclasses import dataclass
from typing import Final

import numpy as np

from checkers.facts.facts import Facts
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.history.columns import HANDLE, NEVER, OK, POLL, History, Int, Mask
from checkers.history.rare_operations import operations_of

RECEIVERS: Final = "of the gRPC consumers"
"""Stands for the name of the group whose consumers record `receive`, which names none."""
TIMER_PRECISION_NS: Final = 1_000_000_000
"""How much too early or late a message may come: RocketMQ's timers have a precision of a second (timerPrecisionMs)."""


@dataclass(frozen=True, slots=True, eq=False)
class Occurrences:
    """A row for each message in each of some operations: the number of its value, and the event that completed the
    operation. The rows are in the order of these events."""

    value: Int
    event: Int

    def mask(self, history: History) -> Mask:
        """Return a mask, indexed by message number (`value`), of the messages that occur in these operations."""
        marked = np.zeros(len(history.values), dtype=bool)
        marked[self.value] = True
        return marked

    def last_events(self, history: History) -> Int:
        """Return for each message (`value`) the index of the last event in which it occurs; -1 if there is none."""
        events = np.full(len(history.values), -1, dtype=np.int64)
        np.maximum.at(events, self.value, self.event)
        return events

    def first_times(self, history: History) -> Int:
        """Return for each message (`value`) the time of the first event in which it occurs; NEVER if there is none."""
        times = np.full(len(history.values), NEVER, dtype=np.int64)
        np.minimum.at(times, self.value, history.events.time[self.event])
        return times

    def repetitions(self) -> Occurrences:
        """Return these occurrences without the first one of each message (`value`), which leaves the duplicates."""
        _, first_rows = np.unique(self.value, return_index=True)
        return Occurrences(np.delete(self.value, first_rows), np.delete(self.event, first_rows))


def reads_of(history: History, group: str) -> Mask:
    """Return a mask of the reads that the members of a consumer group made."""
    if group not in history.groups:
        return np.zeros(len(history.reads.group), dtype=bool)
    is_by_group: Mask = history.reads.group == list(history.groups).index(group)
    return is_by_group


def occurrences(history: History, group: str, kind: int, outcome: int | None = OK) -> Occurrences:
    """Return each message that a consumer group's reads returned, with the event that completed the read.

    Only reads of this `kind`, such as POLL, and with this `outcome` count. None accepts any outcome.
    """
    reads = history.reads
    entries = history.entries  # a row for each message that a read returned
    is_wanted_read = reads_of(history, group) & (reads.kind == kind)
    if outcome is not None:
        is_wanted_read &= reads.type == outcome
    rows = is_wanted_read[entries.read] & (entries.value >= 0)  # `value` is the message number, or -1 if unreadable
    return Occurrences(entries.value[rows], reads.returned[entries.read[rows]])


def deliveries_to(history: History, group: str) -> Occurrences:
    """Return every delivery of a message to a consumer group.

    Push consumers record no polls, so their handler calls count. A failed call was a delivery too (`outcome=None`).
    """
    if group == RECEIVERS:  # a placeholder name for the gRPC consumers, whose operations name no group
        return _grpc_deliveries(history)
    polled = occurrences(history, group, POLL)
    return polled if len(polled.value) else occurrences(history, group, HANDLE, outcome=None)


def _grpc_deliveries(history: History) -> Occurrences:
    """Return the messages that successful `receive` operations returned, without values that nobody sent."""
    values = []
    events = []
    for receive in operations_of(history, "receive"):
        if receive.returned is None or receive.type != "ok":
            continue
        for value, _attempt in receive.result or ():
            number = history.value_numbers.get(value, -1)
            if number >= 0:
                values.append(number)
                events.append(receive.returned.index)
    return Occurrences(np.array(values, dtype=np.int64), np.array(events, dtype=np.int64))


def consuming_groups(history: History) -> list[str]:
    """Return the names of a run's consumer groups. gRPC consumers record none, so `RECEIVERS` stands for theirs."""
    return [*history.meta.consumer_groups, *([RECEIVERS] if history.lab("receive") else [])]


def undelivered_loss_count(facts: Facts) -> int | None:
    """Return how many of the lost acknowledged messages no consumer ever got; None without a loss or without
    consumers. The lab's readers belong to no group, and do not count."""
    history = facts.history
    lost_messages = history.sends.value[np.concatenate([facts.lost.never_read_sends, facts.lost.read_then_lost_sends])]
    groups = consuming_groups(history)
    if not len(lost_messages) or not groups:
        return None
    is_delivered_by_message = np.any([deliveries_to(history, group).mask(history) for group in groups], axis=0)
    return int(np.count_nonzero(~is_delivered_by_message[lost_messages]))


def client_kills(facts: Facts) -> list[RecordedFault]:
    """Return the kills of client hosts, in the order of their injection."""
    clients = set(facts.history.meta.clients)
    return [fault for fault in facts.faults if fault.only_kills and not clients.isdisjoint(fault.targets)]
