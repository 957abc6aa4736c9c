"""Finds the queues that an operator's command has deleted and whose offsets then started again.

The messages from before the deletion then share their offsets with new ones, which is no anomaly. Whether they were
allowed to go is for `checkers.facts.causes.removals` to decide.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

import numpy as np

from checkers.facts.causes.extents import RecordedExtent, extents_by_queue
from checkers.facts.faults.commands import removing_commands
from checkers.facts.faults.confounders import faults_during
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.history.columns import OK, History, Int, Mask


@dataclass(frozen=True, slots=True, eq=False)
class Recreation:
    """One new start of a queue's positions."""

    queue: int
    command: RecordedFault
    former_values: Int  # of the sends to the deleted queue
    evidence: int  # the index of the first event that shows the new start


def find_recreations(history: History, faults: Sequence[RecordedFault], drained: Mask) -> list[Recreation]:
    """Return each case in which an operator's command deleted a queue and the queue's offsets started again.

    `drained` marks the messages that the final read found. If an acknowledged old message is among them, the queue was
    not deleted.
    """
    if not removing_commands(faults):
        return []
    search = _RecreationSearch(history, faults, in_final_read_by_value=drained)
    return [recreation for queue in range(len(history.queues)) for recreation in search.of_queue(queue)]


class _RecreationSearch:
    """Compares the offsets of each queue's sends with the commands that may have deleted it."""

    def __init__(self, history: History, faults: Sequence[RecordedFault], in_final_read_by_value: Mask) -> None:
        """Prepare the search for queues that a command deleted and that were then created again.
        `in_final_read_by_value` marks the messages that the run's final read found."""
        self._history = history
        self._faults = faults
        self._in_final_read_by_value = in_final_read_by_value
        self._snapshots_by_queue = extents_by_queue(history)
        # The queue that the broker's answer named, or without one (-1) the queue that the client asked for.
        self._queue_by_send = np.where(history.sends.queue >= 0, history.sends.queue, history.sends.requested_queue)

    def of_queue(self, queue: int) -> Iterator[Recreation]:
        """Yield each time that a command deleted a queue and its offsets started again."""
        send_rows = np.flatnonzero(self._queue_by_send == queue)
        for command in removing_commands(self._faults):
            reset = _find_offset_reset(self._history, send_rows, command)
            if reset is None:
                continue
            recreation = self._as_recreation(queue, command, reset)
            if recreation is not None:  # None: an old message survived, or a fault may have reset the offsets
                yield recreation
                send_rows = np.setdiff1d(send_rows, reset.old_sends)  # the next command sees only the new queue

    def _as_recreation(self, queue: int, command: RecordedFault, reset: _OffsetReset) -> Recreation | None:
        """Return the record that a command deleted and re-created a queue, given that the queue's offsets started
        again. Return None if an acknowledged older message survived, or if a fault may have caused the `reset`."""
        if _has_acknowledged_survivor(self._history, reset.old_sends, self._in_final_read_by_value):
            return None
        snapshots = self._snapshots_by_queue.get(self._history.queues[queue], ())
        reset_event = _first_event_showing_reset(snapshots, reset, command)
        if _was_fault_injected_or_healed(
            self._faults, begin=command.inject_begin, end=self._history.time_of(reset_event)
        ):
            return None
        return Recreation(queue, command, former_values=self._missing_values(reset.old_sends), evidence=reset_event)

    def _missing_values(self, send_rows: Int) -> Int:
        """Return the value numbers of those of the sends that the final read did not find."""
        values = self._history.sends.value[send_rows].astype(np.int64)
        missing: Int = values[~self._in_final_read_by_value[values]]
        return missing


def _has_acknowledged_survivor(history: History, send_rows: Int, is_drained_value: Mask) -> bool:
    """Tell whether one of these sends was acknowledged, and the final read found its message."""
    sends = history.sends
    was_found = is_drained_value[sends.value[send_rows]]
    was_acknowledged = sends.type[send_rows] == OK
    return bool((was_found & was_acknowledged).any())


@dataclass(frozen=True, slots=True, eq=False)
class _OffsetReset:
    """An acknowledgement has named an offset that the queue had used before."""

    answer_event: int
    old_highest_offset: int
    old_sends: Int  # the rows of the sends before the restart


def _find_offset_reset(history: History, rows: Int, command: RecordedFault) -> _OffsetReset | None:
    """Detect that a command deleted a queue: a send to it (`rows`) was acknowledged with an offset already used.

    Return the first such acknowledgement with the sends that went to the old queue, or None.
    """
    reusing_sends, old_highest_offsets = _sends_reusing_offsets(history, rows, since=command.inject_begin)
    if not len(reusing_sends):
        return None
    first_reuse_event = int(history.sends.returned[reusing_sends[0]])  # the earliest answer comes first
    begun_before_reuse = rows[history.sends.invoked[rows] < first_reuse_event]
    # Sends that reuse offsets went to the new queue, and the other earlier ones to the old queue.
    old_sends = _sends_until_deletion(history, np.setdiff1d(begun_before_reuse, reusing_sends), command)
    if old_sends is None:  # the old queue still acknowledged a send after the command, so it was not deleted
        return None
    return _OffsetReset(first_reuse_event, old_highest_offset=int(old_highest_offsets[0]), old_sends=old_sends)


def _sends_until_deletion(history: History, send_rows: Int, command: RecordedFault) -> Int | None:
    """Return those of the sends that began by the end of a deleting command.

    All `send_rows` went to the original queue, not to a re-created one. So if a later one was acknowledged, the command
    did not delete that queue, and the result is None.
    """
    is_later = history.events.time[history.sends.invoked[send_rows]] > command.inject_end
    if (is_later & (history.sends.type[send_rows] == OK)).any():
        return None
    earlier: Int = send_rows[~is_later]
    return earlier


def _sends_reusing_offsets(history: History, rows: Int, since: int) -> tuple[Int, Int]:
    """Find the sends to one queue (`rows`) that were acknowledged, from the time `since` on, with an offset already
    used.

    Return two parallel arrays in the order of the answers: these sends, and the highest offset that was acknowledged
    before each began.
    """
    sends = history.sends
    acknowledged = rows[(sends.type[rows] == OK) & (sends.offset[rows] >= 0)]
    acknowledged = acknowledged[np.argsort(sends.returned[acknowledged], kind="stable")]
    answered_at = history.events.time[sends.returned[acknowledged]]
    highest_before = _highest_earlier_offsets(history, acknowledged)
    reuses_offset = (sends.offset[acknowledged] <= highest_before) & (answered_at >= since)
    return acknowledged[reuses_offset], highest_before[reuses_offset]


def _highest_earlier_offsets(history: History, rows: Int) -> Int:
    """Return for each send the highest offset that was acknowledged before it began; -1 if none was. `rows` are the
    acknowledged sends to one queue, in the order of their answers."""
    sends = history.sends
    # Element n is the highest offset among the first n answers.
    highest_by_answer_count = np.append(-1, np.maximum.accumulate(sends.offset[rows]))
    earlier_answer_count = np.searchsorted(sends.returned[rows], sends.invoked[rows])  # both are event indices
    highest: Int = highest_by_answer_count[earlier_answer_count]
    return highest


def _first_event_showing_reset(extents: Sequence[RecordedExtent], reset: _OffsetReset, command: RecordedFault) -> int:
    """Return the index of the first event after a command which shows that a queue's offsets have started again: a
    snapshot of the queue (extent) whose end has moved back, or the answer to a send."""
    for snapshot in extents:
        end_offset = snapshot.end
        has_moved_back = end_offset is not None and end_offset <= reset.old_highest_offset
        if has_moved_back and snapshot.t_asked >= command.inject_end:
            return min(snapshot.index, reset.answer_event)
    return reset.answer_event


def _was_fault_injected_or_healed(faults: Sequence[RecordedFault], begin: int, end: int) -> bool:
    """Tell whether a fault was injected or healed between two times."""
    for overlapping in faults_during(faults, begin, end):
        lasts_throughout = overlapping.inject_end < begin and end < overlapping.heal_begin
        if not lasts_throughout:
            return True
    return False
