"""Decides what became of each sent message: for example, it was read back, removed by retention, or lost.

That is its `Fate`. Checks, tables, JSON and the report all count this one array, `Facts.fates`. Each fate needs its own
evidence, and a message without any is undecided. `checkers.recount` checks the result.
"""

from collections.abc import Mapping, Sequence
from enum import IntEnum, auto
from typing import Final

import numpy as np

from checkers.facts.absence_proofs import decided_by_dumps, expected_in_final_read, gone_between_final_reads
from checkers.facts.causes.retention import Retention
from checkers.facts.drain import Drain
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.queues.deliveries_under_way import caught_by_fault_of_consumer
from checkers.facts.queues.queue_logs import QueueLogs
from checkers.facts.replica_dumps import Replicas
from checkers.history.columns import FAIL, HANDLE, OK, History, Int, Mask


class Fate(IntEnum):
    """What became of the message of a send. Whether that breaks a promise depends on the answer to the send."""

    UNDECIDED = 0
    READ_BACK = auto()  # the final read returned it
    IN_DUMP = auto()  # the final read proves nothing, but the log of a replica has it
    CONSUMED = auto()  # a consumer handled it, and its queue deletes consumed messages
    REMOVED_BY_LIMIT = auto()
    REMOVED_BY_COMMAND = auto()
    REMOVED_IN_DELIVERY = auto()  # as with auto-ack and a killed consumer; "delivery" counts it as never handled
    LOST = auto()  # proven gone, and no reader ever got it
    VANISHED = auto()  # proven gone after a reader got it
    NEVER_SEEN = auto()  # its send failed or got no answer, and no reader ever got it
    NO_MESSAGE = auto()  # a write of a workload without messages

    @property
    def word(self) -> str:
        """The fate's name in results, such as "read back"."""
        return self.name.lower().replace("_", " ")


KEPT_FATES: Final = (Fate.READ_BACK, Fate.IN_DUMP, Fate.CONSUMED)
REMOVED_FATES: Final = (Fate.REMOVED_BY_LIMIT, Fate.REMOVED_BY_COMMAND, Fate.REMOVED_IN_DELIVERY)
LOST_FATES: Final = (Fate.LOST, Fate.VANISHED)

_FATES_BY_COLUMN: Final[Mapping[str, tuple[Fate, ...]]] = {
    "kept": KEPT_FATES,
    "removed": REMOVED_FATES,
    "lost": LOST_FATES,
    "undecided": (Fate.UNDECIDED,),
    "never seen": (Fate.NEVER_SEEN,),
}


def fates_of(
    history: History,
    faults: Sequence[RecordedFault],
    drain: Drain,
    logs: QueueLogs,
    replicas: Replicas,
    retention: Retention,
    queue_of_send: Int,
) -> Int:
    """Return the `Fate` of each send: the first one in the table below for which there is evidence."""
    if not history.meta.traits.sends_messages:
        return np.full(len(history.sends), Fate.NO_MESSAGE, dtype=np.int8)
    messages = history.sends.value
    was_read = logs.was_read_by_value[messages]
    is_consumed, is_removed_in_delivery = taken_by_consumers(history, faults, retention, queue_of_send)
    is_decided_by_read = expected_in_final_read(history, drain, queue_of_send)
    is_decided_by_dumps, is_in_no_dump = decided_by_dumps(history, drain, replicas, queue_of_send)
    is_gone_at_second_read = gone_between_final_reads(history, drain, queue_of_send)
    is_proven_gone = is_decided_by_read | is_in_no_dump | is_gone_at_second_read
    evidence = {
        Fate.READ_BACK: logs.in_final_read_by_value[messages] & ~is_gone_at_second_read,
        Fate.REMOVED_BY_COMMAND: retention.by_commands.excused[messages],
        Fate.REMOVED_BY_LIMIT: retention.removed[messages],
        Fate.CONSUMED: is_consumed,
        Fate.REMOVED_IN_DELIVERY: is_removed_in_delivery,
        Fate.NEVER_SEEN: (history.sends.type != OK) & ~was_read,
        Fate.UNDECIDED: retention.doubtful[messages],  # it may have been removed, or lost
        Fate.VANISHED: is_proven_gone & was_read,
        Fate.LOST: is_proven_gone & ~was_read,
        Fate.IN_DUMP: is_decided_by_dumps & ~is_in_no_dump,
    }
    return np.select(list(evidence.values()), list(evidence), default=Fate.UNDECIDED).astype(np.int8)


def counts_by_fate(fates: Int) -> dict[Fate, int]:
    """Return how often each fate occurs in an array of them."""
    return dict(zip(Fate, np.bincount(fates, minlength=len(Fate)).tolist(), strict=True))


def counts_by_column(fates: Int) -> dict[str, int]:
    """Count fates for the columns of a table, such as {"kept": 2, "removed": 5, …}. Each message is in one column."""
    counts = counts_by_fate(fates)
    return {column: sum(counts[fate] for fate in members) for column, members in _FATES_BY_COLUMN.items()}


# --- Which messages has consuming removed from a work queue? Receiving one removes it only with auto-ack.


def taken_by_consumers(
    history: History, faults: Sequence[RecordedFault], retention: Retention, queue_of_send: Int
) -> tuple[Mask, Mask]:
    """Return two masks of the sends that may have left a work queue: those that a consumer has handled, so that its
    acknowledgement may have arrived, and those that a delivery may have removed unhandled. Both are empty for a log."""
    meta = history.meta
    reads = history.reads
    if not meta.claims.consuming_removes:
        none = np.zeros(len(history.sends), dtype=bool)
        return none, none
    is_by_member = reads.group >= 0
    is_handling = is_by_member & (reads.kind == HANDLE)
    is_received = _returned_by(history, is_by_member)
    has_handlers = meta.handling_ns is not None or is_handling.any()
    is_handled = _returned_by(history, is_handling & (reads.type == OK)) if has_handlers else is_received
    if meta.claims.to_acknowledge_late:  # the settings that turn auto-ack off; empty if it is off
        return is_handled, is_received | _dropped_in_delivery(history, faults, queue_of_send, is_received)
    is_due_again = _returned_by(history, is_handling & (reads.type == FAIL)) | bool(history.lab("ack"))
    may_have_expired = retention.perhaps_gone[history.sends.value] <= history.time_of(len(history) - 1)
    return is_handled, is_received & (may_have_expired | ~is_due_again)


def _returned_by(history: History, is_wanted_read: Mask) -> Mask:
    """Mark the sends whose messages are in one of the marked reads."""
    return np.isin(history.sends.value, history.entries.value[is_wanted_read[history.entries.read]])


def _dropped_in_delivery(
    history: History, faults: Sequence[RecordedFault], queue_of_send: Int, is_received: Mask
) -> Mask:
    """Mark the unreceived sends that may have been on their way to a consumer when a fault hit it."""
    sends = history.sends
    unreceived = np.flatnonzero((sends.type == OK) & sends.is_from_workload & ~is_received)
    is_dropped = np.zeros(len(sends), dtype=bool)
    if len(unreceived):
        is_dropped[unreceived] = caught_by_fault_of_consumer(history, faults, queue_of_send, unreceived)
    return is_dropped
