"""Finds the queues that a command has deleted, and that count their positions from the start again.

The messages from before the deletion then have no claim to their positions. Whether they were allowed to go is for
`checkers.facts.removals` to decide.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

import numpy as np

from checkers.facts.commands import removing_commands
from checkers.facts.extents import RecordedExtent, extents_by_queue
from checkers.facts.fault_windows import Window
from checkers.facts.rivals import faults_during
from checkers.history.columns import OK, History, Int, Mask


@dataclass(frozen=True, slots=True, eq=False)
class Recreation:
    """One new start of a queue's positions."""

    queue: int
    command: Window
    former_values: Int  # of the sends to the deleted queue
    evidence: int  # the index of the first event that shows the new start


def find_recreations(history: History, faults: Sequence[Window], drained: Mask) -> list[Recreation]:
    """Return each case in which an operator's command deleted a queue, whose offsets then started again.

    That is ruled out if the final read (`drained`) found an acknowledged message from before, or if another fault came
    in between.
    """
    commands = removing_commands(faults)
    if not commands:
        return []
    sends = history.sends
    extents = extents_by_queue(history)
    send_queue = np.where(sends.queue >= 0, sends.queue, sends.requested_queue)
    recreations = []
    for queue, name in enumerate(history.queues):
        send_rows = np.flatnonzero(send_queue == queue)
        for command in commands:
            reset = _offset_reset_at(history, send_rows, command)
            if reset is None or _has_acknowledged_survivor(history, reset.former, drained):
                continue
            evidence = _first_event_showing_reset(extents.get(name, ()), reset, command)
            if not _has_fault_event(faults, command.inject_begin, history.time_of(evidence)):
                former_values = sends.value[reset.former].astype(np.int64)
                deleted_values = former_values[~drained[former_values]]
                recreations.append(Recreation(queue, command, deleted_values, evidence))
                send_rows = np.setdiff1d(send_rows, reset.former)  # the next command sees only the new queue
    return recreations


def _has_acknowledged_survivor(history: History, send_rows: Int, is_drained_value: Mask) -> bool:
    """Tell whether one of these sends was acknowledged, and the final read found its message."""
    sends = history.sends
    was_found = is_drained_value[sends.value[send_rows]]
    was_acknowledged = sends.type[send_rows] == OK
    return bool((was_found & was_acknowledged).any())


@dataclass(frozen=True, slots=True, eq=False)
class _OffsetReset:
    """The acknowledgement with the index `answer` has named a position up to `highest`, which was used before."""

    answer: int
    highest: int
    former: Int  # the rows of the sends before the restart


def _offset_reset_at(history: History, rows: Int, command: Window) -> _OffsetReset | None:
    """Return where the offsets of the sends to one queue (`rows`) start again; None unless they do so during a command
    or with the first acknowledged send after it."""
    sends = history.sends
    time = history.events.time
    reusing_sends, highest_before = _sends_reusing_offsets(history, rows, since=command.inject_begin)
    if not len(reusing_sends):
        return None
    first_reuse_event = int(sends.returned[reusing_sends[0]])
    earlier_sends = np.setdiff1d(rows[sends.invoked[rows] < first_reuse_event], reusing_sends)
    is_after_command = time[sends.invoked[earlier_sends]] > command.inject_end
    old_queue_outlived_command = (is_after_command & (sends.type[earlier_sends] == OK)).any()
    if old_queue_outlived_command:
        return None
    return _OffsetReset(first_reuse_event, highest=int(highest_before[0]), former=earlier_sends[~is_after_command])


def _sends_reusing_offsets(history: History, rows: Int, since: int) -> tuple[Int, Int]:
    """Return those of one queue's sends (`rows`) that were acknowledged from the time `since` on with an offset that
    the queue had already reached, in the order of their answers. Also return the highest offset before each."""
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
    highest_by_answer_count = np.append(-1, np.maximum.accumulate(sends.offset[rows]))
    earlier_answer_count = np.searchsorted(sends.returned[rows], sends.invoked[rows])
    highest: Int = highest_by_answer_count[earlier_answer_count]
    return highest


def _first_event_showing_reset(extents: Sequence[RecordedExtent], reset: _OffsetReset, command: Window) -> int:
    """Return the index of the first event after a command which shows that a queue's offsets have started again: a
    snapshot of the queue (extent) whose end has moved back, or the answer to a send."""
    for extent in extents:
        if extent.t_asked >= command.inject_end and extent.end is not None and extent.end <= reset.highest:
            return min(extent.index, reset.answer)
    return reset.answer


def _has_fault_event(faults: Sequence[Window], begin: int, end: int) -> bool:
    """Tell whether a fault was injected or healed between two times."""
    return any(begin <= fault.inject_end or fault.heal_begin <= end for fault in faults_during(faults, begin, end))
