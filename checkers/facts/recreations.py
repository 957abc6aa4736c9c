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
        rows = np.flatnonzero(send_queue == queue)
        for command in commands:
            restart = _restart_at(history, rows, command)
            if restart is None:
                continue
            has_survived = drained[sends.value[restart.former]] & (sends.type[restart.former] == OK)
            if has_survived.any():
                continue
            evidence = _first_sign(extents.get(name, ()), restart, command)
            if not _has_fault_event(faults, command.inject_begin, history.time_of(evidence)):
                values = sends.value[restart.former].astype(np.int64)
                recreations.append(Recreation(queue, command, values[~drained[values]], evidence))
                rows = np.setdiff1d(rows, restart.former)
    return recreations


@dataclass(frozen=True, slots=True, eq=False)
class _Restart:
    """The acknowledgement with the index `answer` has named a position up to `highest`, which was used before."""

    answer: int
    highest: int
    former: Int  # the rows of the sends before the restart


def _restart_at(history: History, rows: Int, command: Window) -> _Restart | None:
    """Return where the offsets of the sends to one queue (`rows`) start again; None unless they do so during a command
    or with the first acknowledged send after it."""
    sends = history.sends
    time = history.events.time
    acknowledged = rows[(sends.type[rows] == OK) & (sends.offset[rows] >= 0)]
    acknowledged = acknowledged[np.argsort(sends.returned[acknowledged], kind="stable")]
    highest_before = _highest_earlier_offsets(history, acknowledged)
    goes_back = (sends.offset[acknowledged] <= highest_before) & (
        time[sends.returned[acknowledged]] >= command.inject_begin
    )
    if not goes_back.any():
        return None
    first_new = acknowledged[goes_back][0]
    answer = int(sends.returned[first_new])
    earlier = np.setdiff1d(rows[sends.invoked[rows] < answer], acknowledged[goes_back])
    is_after_command = time[sends.invoked[earlier]] > command.inject_end
    if (is_after_command & (sends.type[earlier] == OK)).any():
        return None
    return _Restart(answer, int(highest_before[goes_back][0]), earlier[~is_after_command])


def _highest_earlier_offsets(history: History, rows: Int) -> Int:
    """Return for each send the highest offset that was acknowledged before it began; -1 if none was. `rows` are the
    acknowledged sends to one queue, in the order of their answers."""
    sends = history.sends
    highest_by_answer_count = np.append(-1, np.maximum.accumulate(sends.offset[rows]))
    earlier_answer_count = np.searchsorted(sends.returned[rows], sends.invoked[rows])
    highest: Int = highest_by_answer_count[earlier_answer_count]
    return highest


def _first_sign(extents: Sequence[RecordedExtent], restart: _Restart, command: Window) -> int:
    """Return the index of the first event after a command which shows that a queue's offsets have started again: a
    snapshot of the queue (extent) whose end has moved back, or the answer to a send."""
    for extent in extents:
        if extent.t_asked >= command.inject_end and extent.end is not None and extent.end <= restart.highest:
            return min(extent.index, restart.answer)
    return restart.answer


def _has_fault_event(faults: Sequence[Window], begin: int, end: int) -> bool:
    """Tell whether a fault was injected or healed between two times."""
    return any(begin <= fault.inject_end or fault.heal_begin <= end for fault in faults_during(faults, begin, end))
