"""Decides which missing messages a command with `may_remove` excuses, and which other steps are its rivals."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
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
    is_deleting_command = bool(removing_commands([step]))
    if not is_deleting_command:
        return np.zeros(len(queue.values), dtype=bool)
    removable_from = queue.sent_at if recorded_command(step).may_remove == ALL else queue.consumed_at
    return removable_from <= step.inject_end


def _first_removable_at(queue: StoredMessages, commands: Sequence[Window]) -> Int:
    """Return for each message the beginning of the first command that may delete it; NEVER if none may."""
    removable_at = np.full(len(queue.values), NEVER, dtype=np.int64)
    for command in commands:
        is_newly_removable = removable_by(queue, command) & (removable_at == NEVER)
        removable_at[is_newly_removable] = command.inject_begin
    return removable_at


class QueueRemovals:
    """The commands that may have removed the messages of one queue. The arrays have the rows of `queue`."""

    def __init__(self, queue: StoredMessages, sightings: Sightings) -> None:
        """Find for each message when a command was first allowed to delete it, and which command may have done so."""
        self._queue = queue
        self._sightings = sightings
        self._commands = removing_commands(queue.windows)
        self.allowed_from = _first_removable_at(queue, self._commands)
        self._command_by_message, self._command_end_by_message = self._deleting_commands()

    def _deleting_commands(self) -> tuple[Int, Int]:
        """Return for each message the number and the end time of the command that may have deleted it; -1 and -NEVER
        without one. A later command replaces an earlier one that the message survived."""
        numbers = np.full_like(self._queue.values, -1)
        end_times = np.full_like(self._queue.values, -NEVER)
        for number, command in enumerate(self._commands):
            survived_so_far = self._sightings.known_present_until >= end_times
            is_suspect = survived_so_far & self._may_have_deleted(command)
            numbers[is_suspect] = number
            end_times[is_suspect] = command.inject_end
        return numbers, end_times

    def _may_have_deleted(self, command: Window) -> Mask:
        """Mark the messages that a command was allowed to delete, and that were not gone before it could act."""
        acts_from = command.inject_begin + MIN_PROGRAM_START_NS
        return removable_by(self._queue, command) & (acts_from <= self._sightings.gone_by)

    def explained(self, expired: Mask) -> Mask:
        """Mark the missing messages that an operator's command may have deleted: no client skipped them before it, and
        nothing points to another cause. `expired` marks those that a retention limit explains."""
        has_command = self._command_by_message >= 0
        is_ruled_out = self._is_before_command(self._skipped_at()) | self._has_other_cause(expired)
        return self._is_missing() & has_command & ~is_ruled_out

    def _is_missing(self) -> Mask:
        """Mark the messages that the final read lacks, except those that consumers took out of a work queue."""
        is_missing = ~self._queue.is_in_final_read
        if self._queue.history.meta.claims.consuming_removes:
            is_missing &= self._queue.consumed_at == NEVER
        return is_missing

    def _skipped_at(self) -> Int:
        """Return for each message when a client that reads in order first skipped it; NEVER if none did."""
        skipped_at = self._queue.skipped_by_readers_at()
        if self._queue.history.meta.claims.consuming_removes:  # such a queue delivers the oldest message first
            skipped_at = np.minimum(skipped_at, self._queue.skipped_by_consumers_at())
        return skipped_at

    def _is_before_command(self, skipped_at: Int) -> Mask:
        """Mark the messages that were skipped clearly before any command was allowed to delete them. The margin is for
        deliveries that overtake each other."""
        return skipped_at < self.allowed_from - OVERTAKING_NS

    def _has_other_cause(self, expired: Mask) -> Mask:
        """Mark the missing messages that something else than an operator's command has removed. `expired` marks those
        that a retention limit explains."""
        outlived_command = self._was_present_after_command()
        vanished_at_other_time = outlived_command | self.count_fell_before_commands()
        # The time alone proves nothing: brokers may delete with a delay. But then they delete the oldest first.
        vanished_out_of_order = vanished_at_other_time & self._has_older_survivor()
        return vanished_out_of_order | (outlived_command & expired)

    def count_fell_before_commands(self) -> Mask:
        """Mark the messages that may have been lost before the first deleting command began, since the queue's message
        count was already too low."""
        first_command_begin = min(command.inject_begin for command in self._commands)
        earliest_deletion = first_command_begin + MIN_PROGRAM_START_NS
        return self._sightings.count_fell_at < earliest_deletion

    def possible_losses(self) -> Iterator[tuple[Window, Mask]]:
        """Yield each step of the plan (a fault or a command) with a mask of the messages that it may have lost."""
        for step in self._queue.windows:
            if hits_only_clients(self._queue.history, step):
                yield step, self._was_exposed_to(step) & self._may_have_been_dropped(step)
            elif self._queue.is_hit_by(step):
                yield step, self._was_exposed_to(step) & ~self._is_no_loss_by(step)

    def _was_exposed_to(self, step: Window) -> Mask:
        """Mark the messages that may have been in the queue while a fault or command had an effect."""
        effect_end = end_of(step) + MAX_EFFECT_DELAY_NS
        return (step.inject_begin <= self._sightings.gone_by) & (self._queue.sent_at <= effect_end)

    def _is_no_loss_by(self, step: Window) -> Mask:
        """Mark the messages that a fault or command did not remove, or whose removal by it would do no harm."""
        has_survived = self._sightings.known_present_until >= end_of(step)
        is_deleted_by_other = self._vanished_at_command() & self._vanished_while_inactive(step)
        is_dispensable = removable_by(self._queue, step) | self._is_deletion_interrupted_by(step)
        return has_survived | is_deleted_by_other | is_dispensable

    def fill(self, removals: Removals, explained: Mask, contested: Mask) -> None:
        """Copy this queue's results into the run's `removals`. `explained` marks the missing messages that a command
        may have deleted, and `contested` those that something else may have lost instead."""
        values = self._queue.values
        is_rightly_deleted = explained & ~contested
        was_skipped_earlier = self._is_before_command(self._queue.skipped_by_consumers_at())
        removals.allowed_from[values] = self.allowed_from
        removals.command[values] = np.where(explained, self._command_by_message, -1)
        removals.excused[values] = is_rightly_deleted
        removals.unverified[values] = is_rightly_deleted & (self._queue.consumed_at == NEVER)
        removals.unowed[values] = explained & ~was_skipped_earlier  # consumers need not get them

    def _was_present_after_command(self) -> Mask:
        """Mark the messages that were still there after the command suspected of deleting them, or have no suspect."""
        return self._sightings.known_present_until >= self._command_end_by_message

    def _has_older_survivor(self) -> Mask:
        """Mark the messages that are newer than one in the final read, if a snapshot could tell when they vanished."""
        if all(snapshot.count is None for snapshot in self._sightings.extents):
            return np.zeros(len(self._queue.values), dtype=bool)  # only a count shows a deletion in mid-queue
        return self._queue.follows_survivor

    def _may_have_been_dropped(self, fault: Window) -> Mask:
        """Mark the unhandled messages that a consumer may have dropped because a fault hit it before the deleting
        command ended. The queue does not show such a loss."""
        is_unhandled: Mask = self._queue.consumed_at == NEVER
        began_before_deletion = fault.inject_begin <= self._command_end_by_message
        return is_unhandled & began_before_deletion & hits_consumer(self._queue.history, fault)

    def _vanished_at_command(self) -> Mask:
        """Mark the messages that were last seen before their deleting command ended, and were gone right after that."""
        was_gone_soon = self._sightings.gone_by <= self._sightings.known_present_until + MAX_EFFECT_DELAY_NS
        return was_gone_soon & ~self._was_present_after_command()

    def _vanished_while_inactive(self, step: Window) -> Mask:
        """Mark the messages that vanished while a step changed nothing: a command's process was idle, or a fault was
        fully injected and not yet being healed."""
        sightings = self._sightings
        if step.is_command:
            return sightings.vanished_while_idle(step)
        return (step.inject_end <= sightings.known_present_until) & (sightings.gone_by <= step.heal_begin)

    def _is_deletion_interrupted_by(self, fault: Window) -> Mask:
        """Mark the consumed messages that vanished during a deleting command which this fault made fail."""
        has_failed_command = np.isin(self._command_by_message, self._commands_failed_during(fault))
        was_consumed = self._queue.consumed_at <= self._command_end_by_message
        return has_failed_command & was_consumed & ~self._was_present_after_command()

    def _commands_failed_during(self, fault: Window) -> list[int]:
        """Return the numbers of the deleting commands that were running when a fault struck, and failed."""
        return [
            number
            for number, command in enumerate(self._commands)
            if command.covers(fault.inject_begin) and recorded_command(command).exit_code != 0
        ]


def losses_hidden_by_limits(queue: StoredMessages, sightings: Sightings, due: Int) -> Iterator[tuple[Window, Mask]]:
    """Yield each fault or command after which nobody looked at the queue, with a mask of the messages that it may have
    lost unnoticed. `due` is the time from which a retention limit may delete each message."""
    for step in queue.windows:
        hits_queue = not hits_only_clients(queue.history, step) and queue.is_hit_by(step)
        if hits_queue and not _was_inspected_after(queue, sightings, step):
            was_in_queue = (queue.sent_at <= step.inject_end) & (step.inject_begin < due)
            has_survived = sightings.known_present_until >= end_of(step)
            is_allowed_deletion = removable_by(queue, step)
            yield step, was_in_queue & ~has_survived & ~is_allowed_deletion


def _was_inspected_after(queue: StoredMessages, sightings: Sightings, step: Window) -> bool:
    """Tell whether a snapshot or a read after a fault or command would have shown a loss of the messages before it."""
    is_old = queue.acknowledged_at <= step.inject_begin
    old_seen_until = int(sightings.known_present_until[is_old].max(initial=-1))
    if _has_timely_snapshot(sightings, end_of(step), old_seen_until):
        return True
    if step.is_command:
        return False  # unlike a fault, it may delete just the oldest messages, so reading another proves nothing
    return old_seen_until >= step.inject_end or bool(queue.is_in_final_read[is_old].any())


def _has_timely_snapshot(sightings: Sightings, step_end: int, old_seen_until: int) -> bool:
    """Tell whether a snapshot of the queue was requested soon after a step, or while older messages were still seen."""
    deadline = max(step_end + MAX_EFFECT_DELAY_NS, old_seen_until)
    return any(step_end <= snapshot.t_asked <= deadline for snapshot in sightings.extents)
