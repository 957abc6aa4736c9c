"""Decides which missing messages a command with `may_remove` excuses, and which other steps are its rivals."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

import numpy as np

from checkers.facts.client_absences import hits_only_clients
from checkers.facts.commands import ALL, MAX_EFFECT_DELAY_NS, recorded_command, removing_commands
from checkers.facts.deliveries_under_way import hits_consumer
from checkers.facts.fault_windows import Window
from checkers.facts.rivals import end_of
from checkers.facts.sightings import Sightings
from checkers.facts.stored_messages import StoredMessages
from checkers.history.columns import NEVER, Int, Mask

MIN_PROGRAM_START_NS: Final = 10_000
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
    removable_from = queue.sent if recorded_command(step).may_remove == ALL else queue.consumed
    return removable_from <= step.inject_end


class QueueRemovals:
    """The commands that may have removed the messages of one queue. The arrays have the rows of `queue`."""

    def __init__(self, queue: StoredMessages, sightings: Sightings) -> None:
        """Find for each message when a command was first allowed to delete it, and which command may have done so."""
        self._queue = queue
        self._sightings = sightings
        self._commands = removing_commands(queue.windows)
        self.allowed_from = np.full_like(queue.sent, NEVER)
        self._suspect_number = np.full_like(queue.sent, -1)  # by message: an index into the commands; -1 for none
        self._suspect_end = np.full_like(queue.sent, -NEVER)  # by message: when that command ended
        for number, command in enumerate(self._commands):
            is_removable = removable_by(queue, command)
            is_newly_removable = is_removable & (self.allowed_from == NEVER)
            self.allowed_from[is_newly_removable] = command.inject_begin
            survived_earlier_commands = self._was_present_after_command()
            began_before_gone = command.inject_begin + MIN_PROGRAM_START_NS <= sightings.gone_by
            is_suspect = is_removable & survived_earlier_commands & began_before_gone
            self._suspect_number[is_suspect] = number
            self._suspect_end[is_suspect] = command.inject_end

    def explained(self, expired: Mask) -> Mask:
        """Mark the missing messages that an operator's command may have deleted: no client skipped them before it, and
        nothing points to another cause. `expired` marks those that a retention limit explains."""
        queue = self._queue
        is_missing = ~queue.logs.in_final_read_by_value[queue.values]
        skipped_at = queue.missed_by_readers()
        if queue.history.meta.claims.consuming_removes:  # such a queue delivers the oldest message first
            skipped_at = np.minimum(skipped_at, queue.skipped_by_consumers())
            is_missing &= queue.consumed == NEVER
        has_suspect_command = self._suspect_number >= 0
        is_in_time = skipped_at >= self.allowed_from - OVERTAKING_NS
        explained: Mask = is_missing & has_suspect_command & is_in_time & ~self._has_other_cause(expired)
        return explained

    def _has_other_cause(self, expired: Mask) -> Mask:
        """Mark the missing messages that the suspected command has not deleted.

        Brokers may delete with a delay, oldest first. So a message that left at another time than the command is marked
        only if an older one has stayed, or if it left later and a retention limit explains that (`expired`).
        """
        left_later = self._was_present_after_command()
        may_have_left_earlier = self.uncounted_before()
        has_older_survivor = self._is_counted_behind_survivor()
        has_other_cause: Mask = (left_later & expired) | ((left_later | may_have_left_earlier) & has_older_survivor)
        return has_other_cause

    def uncounted_before(self) -> Mask:
        """Mark the messages that may have been lost before the first deleting command began, since the queue's message
        count was already too low."""
        count_too_low_at = self._sightings.count_fell_at
        first_command_begin = min(command.inject_begin for command in self._commands)
        return count_too_low_at < first_command_begin + MIN_PROGRAM_START_NS

    def rivals(self) -> Iterator[tuple[Window, Mask]]:
        """Yield each fault or command with a mask of the messages that it may have lost, so that their absence cannot
        be put down to an allowed deletion with certainty."""
        queue = self._queue
        for step in queue.windows:
            began_before_gone = step.inject_begin <= self._sightings.gone_by
            was_exposed = began_before_gone & (queue.sent <= end_of(step) + MAX_EFFECT_DELAY_NS)
            if hits_only_clients(queue.history, step):
                yield step, was_exposed & self._may_have_been_dropped(step)
            elif queue.is_hit_by(step):
                survived_step = self._sightings.known_present_until >= end_of(step)
                is_ruled_out = survived_step | self._left_during_command(step)
                is_allowed = removable_by(queue, step) | self._is_interrupted_by(step)
                yield step, was_exposed & ~is_ruled_out & ~is_allowed

    def fill(self, removals: Removals, explained: Mask, contested: Mask) -> None:
        """Copy this queue's results into the run's `removals`. `explained` marks the missing messages that a command
        may have deleted, and `contested` those that something else may have lost instead."""
        queue = self._queue
        is_rightly_deleted = explained & ~contested
        was_never_consumed = queue.consumed == NEVER
        was_skipped_before_command = queue.skipped_by_consumers() < self.allowed_from - OVERTAKING_NS
        removals.allowed_from[queue.values] = self.allowed_from
        removals.command[queue.values] = np.where(explained, self._suspect_number, -1)
        removals.excused[queue.values] = is_rightly_deleted
        removals.unverified[queue.values] = is_rightly_deleted & was_never_consumed
        removals.unowed[queue.values] = explained & ~was_skipped_before_command

    def _was_present_after_command(self) -> Mask:
        """Mark the messages that were still there after the command suspected of deleting them, or have no suspect."""
        return self._sightings.known_present_until >= self._suspect_end

    def _is_counted_behind_survivor(self) -> Mask:
        """Mark the messages that are newer than one which the final read found. Nothing is marked unless a snapshot of
        the queue (extent) has a message count, since its first and last offset do not show a deletion between them."""
        has_counts = any(extent.count is not None for extent in self._sightings.extents)
        return self._queue.follows_survivor & has_counts

    def _may_have_been_dropped(self, fault: Window) -> Mask:
        """Mark the unhandled messages that a consumer may have dropped because a fault hit it before the deleting
        command ended. The queue does not show such a loss."""
        queue = self._queue
        is_unhandled: Mask = (queue.consumed == NEVER) & (fault.inject_begin <= self._suspect_end)
        return is_unhandled & hits_consumer(queue.history, fault)

    def _left_during_command(self, step: Window) -> Mask:
        """Mark the messages that `step` cannot have lost, because they vanished right at the command that may delete
        them.

        They must have vanished between two close snapshots of the queue. Meanwhile `step` was a fault that neither
        began nor ended, or another command that was asleep.
        """
        last_seen = self._sightings.known_present_until
        gone_by = self._sightings.gone_by
        vanished_at_command = ~self._was_present_after_command() & (gone_by <= last_seen + MAX_EFFECT_DELAY_NS)
        if step.is_command:
            return vanished_at_command & self._sightings.left_during_sleep_of(step)
        was_fault_unchanged = (step.inject_end <= last_seen) & (gone_by <= step.heal_begin)
        return vanished_at_command & was_fault_unchanged

    def _is_interrupted_by(self, fault: Window) -> Mask:
        """Mark the consumed messages whose deleting command failed because this fault struck while it ran. Nobody needs
        them any more, and no snapshot of the queue could tell which of the two removed them."""
        interrupted = [
            number
            for number, command in enumerate(self._commands)
            if command.covers(fault.inject_begin) and recorded_command(command).exit_code != 0
        ]
        is_consumed = self._queue.consumed <= self._suspect_end
        return np.isin(self._suspect_number, interrupted) & is_consumed & ~self._was_present_after_command()


def rivals_of_limits(queue: StoredMessages, sightings: Sightings, due: Int) -> Iterator[tuple[Window, Mask]]:
    """Yield each fault or command after which nobody looked at the queue, with a mask of the messages that it may have
    lost unnoticed. `due` is the time from which a retention limit may delete each message."""
    for step in queue.windows:
        if hits_only_clients(queue.history, step) or not queue.is_hit_by(step):
            continue
        if not _was_inspected_after(queue, sightings, step):
            was_in_queue = (queue.sent <= step.inject_end) & (step.inject_begin < due)
            was_seen_afterwards = sightings.known_present_until >= end_of(step)
            yield step, was_in_queue & ~was_seen_afterwards & ~removable_by(queue, step)


def _was_inspected_after(queue: StoredMessages, sightings: Sightings, step: Window) -> bool:
    """Tell whether the queue was looked at after a fault or command, before retention could hide a loss.

    A snapshot of the queue (extent) counts if it comes soon, or still has a message from before the step. A read of
    such a message counts only after a fault, which loses the newest messages or all; a command may delete just the
    oldest.
    """
    predates_step = queue.answered <= step.inject_begin
    old_message_last_seen = int(sightings.known_present_until[predates_step].max(initial=-1))
    step_end = end_of(step)
    snapshot_deadline = max(step_end + MAX_EFFECT_DELAY_NS, old_message_last_seen)
    if any(step_end <= snapshot.t_asked <= snapshot_deadline for snapshot in sightings.extents):
        return True
    is_in_final_read = queue.logs.in_final_read_by_value[queue.values[predates_step]]
    was_old_message_read = old_message_last_seen >= step.inject_end or bool(is_in_final_read.any())
    return was_old_message_read and not step.is_command
