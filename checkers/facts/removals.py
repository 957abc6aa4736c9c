"""Decides which missing messages a command with `may_remove` excuses, and which other steps are its rivals."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

import numpy as np

from checkers.facts.client_absences import hits_only_clients
from checkers.facts.commands import ALL, ONSET_NS, recorded_command, removing_commands
from checkers.facts.deliveries_under_way import hits_consumer
from checkers.facts.fault_windows import Window
from checkers.facts.rivals import end_of
from checkers.facts.sightings import Sightings
from checkers.facts.stored_messages import StoredMessages
from checkers.history.columns import NEVER, Int, Mask

LAUNCH_NS: Final = 10_000
"""No program acts sooner after its start. With a coarse clock, the extents before a command are recorded that late."""
OVERTAKING_NS: Final = 1_000_000_000
"""For so long before a command, a reader may get a message while an older one is still on its way to another."""


@dataclass(frozen=True, slots=True, eq=False)
class Removals:
    """What commands were allowed to remove. The arrays are indexed by value number."""

    allowed_from: Int  # when the first command began that may remove the message, or NEVER
    command: Int  # of a missing one: the number of the one among `removing_commands` that explains it, or -1
    excused: Mask  # it explains the message, and has no rival
    unowed: Mask  # it explains the message, which no consumer group had gone past before
    unverified: Mask  # excused, and never consumed
    hidden: dict[str, Mask]  # by the id of a rival: the explained messages that it may have lost

    @classmethod
    def none(cls, count: int) -> Removals:
        """Return the removals of a run with `count` values in which no command may remove any."""
        return cls(
            allowed_from=np.full(count, NEVER, dtype=np.int64),
            command=np.full(count, -1, dtype=np.int64),
            excused=np.zeros(count, dtype=bool),
            unowed=np.zeros(count, dtype=bool),
            unverified=np.zeros(count, dtype=bool),
            hidden={},
        )


def removable_by(queue: StoredMessages, step: Window) -> Mask:
    """Mark the messages that an operator's command may delete: all that were sent by its end, or only the consumed
    ones, as its `may_remove` says. Any other step may delete none."""
    if not removing_commands([step]):
        return np.zeros(len(queue.values), dtype=bool)
    return (queue.sent if recorded_command(step).may_remove == ALL else queue.consumed) <= step.inject_end


class QueueRemovals:
    """The commands that may have removed the messages of one queue. The arrays have the rows of `queue`."""

    def __init__(self, queue: StoredMessages, sightings: Sightings) -> None:
        """Find for each message when a command was first allowed to delete it, and which command may have done so."""
        self._queue = queue
        self._sightings = sightings
        self._commands = removing_commands(queue.windows)
        self.allowed_from = np.full_like(queue.sent, NEVER)
        self._command = np.full_like(queue.sent, -1)
        self._command_end = np.full_like(queue.sent, -NEVER)
        for number, command in enumerate(self._commands):
            is_removable = removable_by(queue, command)
            self.allowed_from[is_removable & (self.allowed_from == NEVER)] = command.inject_begin
            # A later command takes the place of one that has left the message in the queue.
            is_suspect = is_removable & self._has_outlasted_command()
            is_suspect &= command.inject_begin + LAUNCH_NS <= sightings.gone_by
            self._command[is_suspect] = number
            self._command_end[is_suspect] = command.inject_end

    def explained(self, expired: Mask) -> Mask:
        """Mark the missing messages that an operator's command may have deleted, as they were not missed before it.

        Brokers may delete with a delay, oldest first. So even a message that was seen after the command is marked,
        unless an older one has stayed or a retention limit explains it (`expired`).
        """
        queue = self._queue
        is_missing = ~queue.logs.drained[queue.values]
        missed = queue.missed_by_readers()
        if queue.history.meta.claims.consuming_removes:  # such a queue delivers the oldest message first
            missed = np.minimum(missed, queue.skipped_by_consumers())
            is_missing &= queue.consumed == NEVER
        is_in_time = (self._command >= 0) & (missed >= self.allowed_from - OVERTAKING_NS)
        is_ruled_out = self._has_outlasted_command() & expired
        is_ruled_out |= (self._has_outlasted_command() | self.uncounted_before()) & self._is_counted_behind_survivor()
        explained: Mask = is_missing & is_in_time & ~is_ruled_out
        return explained

    def uncounted_before(self) -> Mask:
        """Mark the messages that may have been lost before the first deleting command began, since the queue's message
        count was already too low."""
        return self._sightings.uncounted_by < min(command.inject_begin for command in self._commands) + LAUNCH_NS

    def rivals(self) -> Iterator[tuple[Window, Mask]]:
        """Yield each fault or command with a mask of the messages that it may have lost, so that their absence cannot
        be put down to an allowed deletion with certainty."""
        queue = self._queue
        for step in queue.windows:
            is_in_reach = (step.inject_begin <= self._sightings.gone_by) & (queue.sent <= end_of(step) + ONSET_NS)
            if hits_only_clients(queue.history, step):
                yield step, is_in_reach & self._may_have_been_dropped(step)
            elif queue.is_hit_by(step):
                is_cleared = (self._sightings.intact_until >= end_of(step)) | self._left_during_command(step)
                yield step, is_in_reach & ~is_cleared & ~removable_by(queue, step) & ~self._is_interrupted_by(step)

    def fill(self, removals: Removals, explained: Mask, contested: Mask) -> None:
        """Copy this queue's results into the run's `removals`. `explained` marks the missing messages that a command
        may have deleted, and `contested` those that something else may have lost instead."""
        queue = self._queue
        removals.allowed_from[queue.values] = self.allowed_from
        removals.command[queue.values] = np.where(explained, self._command, -1)
        removals.excused[queue.values] = explained & ~contested
        removals.unverified[queue.values] = explained & ~contested & (queue.consumed == NEVER)
        removals.unowed[queue.values] = explained & (queue.skipped_by_consumers() >= self.allowed_from - OVERTAKING_NS)

    def _has_outlasted_command(self) -> Mask:
        """Mark the messages that were still there after the command suspected of deleting them, or have no suspect."""
        return self._sightings.intact_until >= self._command_end

    def _is_counted_behind_survivor(self) -> Mask:
        """Mark the messages that are newer than one which the final read found. Nothing is marked unless a snapshot of
        the queue (extent) has a message count, since its first and last offset do not show a deletion between them."""
        has_counts = any(extent.count is not None for extent in self._sightings.extents)
        return self._queue.follows_survivor & has_counts

    def _may_have_been_dropped(self, fault: Window) -> Mask:
        """Mark the unhandled messages that a consumer may have dropped because a fault hit it before the deleting
        command ended. The queue does not show such a loss."""
        queue = self._queue
        is_unhandled: Mask = (queue.consumed == NEVER) & (fault.inject_begin <= self._command_end)
        return is_unhandled & hits_consumer(queue.history, fault)

    def _left_during_command(self, step: Window) -> Mask:
        """Mark the messages that `step` cannot have lost, because they vanished right at the command that may delete
        them.

        They must have vanished between two close snapshots of the queue. Meanwhile `step` was a fault that neither
        began nor ended, or another command that was asleep.
        """
        intact_until = self._sightings.intact_until
        gone_by = self._sightings.gone_by
        is_close = ~self._has_outlasted_command() & (gone_by <= intact_until + ONSET_NS)
        if step.is_command:
            return is_close & self._sightings.left_during_sleep_of(step)
        return is_close & (step.inject_end <= intact_until) & (gone_by <= step.heal_begin)

    def _is_interrupted_by(self, fault: Window) -> Mask:
        """Mark the consumed messages whose deleting command failed because this fault struck while it ran. Nobody needs
        them any more, and no snapshot of the queue could tell which of the two removed them."""
        interrupted = [
            number
            for number, command in enumerate(self._commands)
            if command.covers(fault.inject_begin) and recorded_command(command).exit_code != 0
        ]
        is_consumed = self._queue.consumed <= self._command_end
        return np.isin(self._command, interrupted) & is_consumed & ~self._has_outlasted_command()


def rivals_of_limits(queue: StoredMessages, sightings: Sightings, due: Int) -> Iterator[tuple[Window, Mask]]:
    """Yield each fault or command after which nobody looked at the queue, with a mask of the messages that it may have
    lost unnoticed. `due` is the time from which a retention limit may delete each message."""
    for step in queue.windows:
        if hits_only_clients(queue.history, step) or not queue.is_hit_by(step):
            continue
        if not _was_inspected_after(queue, sightings, step):
            is_at_stake = (queue.sent <= step.inject_end) & (step.inject_begin < due)
            yield step, is_at_stake & (sightings.intact_until < end_of(step)) & ~removable_by(queue, step)


def _was_inspected_after(queue: StoredMessages, sightings: Sightings, step: Window) -> bool:
    """Tell whether the queue was looked at after a fault or command, before retention could hide a loss.

    A snapshot of the queue (extent) counts if it comes soon, or still has a message from before the step. A read of
    such a message counts only after a fault, which loses the newest messages or all; a command may delete just the
    oldest.
    """
    is_older = queue.answered <= step.inject_begin
    last_seen = int(sightings.intact_until[is_older].max(initial=-1))
    end = end_of(step)
    latest = max(end + ONSET_NS, last_seen)
    if any(end <= extent.t_asked <= latest for extent in sightings.extents):
        return True
    has_survivor = last_seen >= step.inject_end or bool(queue.logs.drained[queue.values[is_older]].any())
    return has_survivor and not step.is_command
