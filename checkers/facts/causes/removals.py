"""Decides which missing messages an operator's command was allowed to delete (`may_remove`), so that they are not lost.

It also finds the faults and other commands that could have removed the same messages, which leaves them undecided.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final

import numpy as np

from checkers.facts.causes.sightings import Sightings
from checkers.facts.faults.commands import ALL, MAX_EFFECT_DELAY_NS, recorded_command, removing_commands
from checkers.facts.faults.confounders import end_of
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.queues.deliveries_under_way import hits_consumer
from checkers.facts.queues.stored_messages import StoredMessages
from checkers.facts.service.client_absences import hits_only_clients
from checkers.history.columns import NEVER, Int, Mask

MIN_PROGRAM_START_NS: Final = 10_000
"""No program acts sooner after its start. With a coarse clock, the extents before a command are recorded that late."""
MAX_DELIVERY_REORDERING_NS: Final = 1_000_000_000
"""For so long before a command, a reader may get a message while an older one is still on its way to another."""


@dataclass(frozen=True, slots=True, eq=False)
class Removals:
    """What commands were allowed to remove. The arrays are indexed by value number."""

    allowed_from: Int  # when the first command began that may remove the message, or NEVER
    command: Int  # of a missing one: the number of the one among `removing_commands` that explains it, or -1
    excused: Mask  # it explains the message, and has no confounder
    unowed: Mask  # it explains the message, which no consumer group had gone past before
    unverified: Mask  # excused, and never consumed
    hidden: dict[str, Mask]  # by the id of a confounder: the explained messages that it may have lost

    @classmethod
    def none(cls, count: int) -> Removals:
        """Return the result for a run with `count` messages in which no command may delete any. Arrays are by
        message."""
        return cls(
            allowed_from=np.full(count, NEVER, dtype=np.int64),  # when a command may first delete it
            command=np.full(count, -1, dtype=np.int64),  # the index of the command that deleted it
            excused=np.zeros(count, dtype=bool),  # not counted as lost
            unowed=np.zeros(count, dtype=bool),  # consumers need not get it
            unverified=np.zeros(count, dtype=bool),  # deleted without ever being consumed
            hidden={},  # by fault: possible losses that a deletion covers up
        )


def removable_by(queue: StoredMessages, step: RecordedFault) -> Mask:
    """Mark the messages that an operator's command may delete: all that were sent by its end, or only the consumed
    ones, as its `may_remove` says. Any other step may delete none."""
    is_deleting_command = bool(removing_commands([step]))
    if not is_deleting_command:
        return np.zeros(len(queue.values), dtype=bool)
    removable_from = queue.sent_at if recorded_command(step).may_remove == ALL else queue.consumed_at
    return removable_from <= step.inject_end


def _first_removable_at(queue: StoredMessages, commands: Sequence[RecordedFault]) -> Int:
    """Return for each message the beginning of the first command that may delete it; NEVER if none may."""
    removable_at = np.full(len(queue.values), NEVER, dtype=np.int64)
    for command in commands:
        is_newly_removable = removable_by(queue, command) & (removable_at == NEVER)
        removable_at[is_newly_removable] = command.inject_begin
    return removable_at


class QueueRemovals:
    """The commands that may have removed the messages of one queue. The arrays have the rows of `queue`."""

    def __init__(self, queue: StoredMessages, sightings: Sightings) -> None:
        """Find for each message when a command was first allowed to delete it, and which command may have done so.
        `sightings` says when each message was last seen in the queue, and first seen to be missing."""
        self._queue = queue
        self._sightings = sightings
        self._commands = removing_commands(queue.faults)
        self.allowed_from = _first_removable_at(queue, self._commands)
        self._command_by_message, self._command_end_by_message = self._suspected_commands_and_ends()

    def _suspected_commands_and_ends(self) -> tuple[Int, Int]:
        """Return two arrays by message: the index of the operator's command that may have deleted it, and that
        command's end time. If the message was still seen after one command, a later command takes over as the
        suspect."""
        suspect_by_message = np.full_like(self._queue.values, -1)  # -1: no suspect
        suspect_end_by_message = np.full_like(self._queue.values, -NEVER)  # before all times: any command takes over
        for index, command in enumerate(self._commands):
            outlived_suspect = self._sightings.known_present_until >= suspect_end_by_message
            has_new_suspect = outlived_suspect & self._may_have_deleted(command)
            suspect_by_message[has_new_suspect] = index
            suspect_end_by_message[has_new_suspect] = command.inject_end
        return suspect_by_message, suspect_end_by_message

    def _may_have_deleted(self, command: RecordedFault) -> Mask:
        """Mark the messages that a command was allowed to delete, and that were not gone before it could act. `gone_by`
        is when each message was first seen to be missing."""
        acts_from = command.inject_begin + MIN_PROGRAM_START_NS  # its process needs time to start
        return removable_by(self._queue, command) & (acts_from <= self._sightings.gone_by)

    def explained(self, expired: Mask) -> Mask:
        """Mark the missing messages that an operator's command may have deleted. `expired` marks the messages that a
        retention limit explains, which is one of the other possible causes."""
        has_command = self._command_by_message >= 0  # -1: no command can have deleted it
        # A message that a reader skipped before the command began was already gone.
        is_ruled_out = self._precedes_deleting_command(self._skipped_at()) | self._has_other_cause(expired)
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

    def _precedes_deleting_command(self, skipped_at: Int) -> Mask:
        """Mark the messages that were skipped clearly before any command was allowed to delete them. The margin is for
        deliveries that overtake each other."""
        return skipped_at < self.allowed_from - MAX_DELIVERY_REORDERING_NS

    def _has_other_cause(self, expired: Mask) -> Mask:
        """Mark the missing messages that an operator's deleting command cannot account for.

        There are two cases. The message vanished at another time than the command ran, and an older one survived. Or it
        outlived the command, and a retention limit explains its absence (`expired`).
        """
        outlived_command = self._was_present_after_command()
        vanished_after_or_before = outlived_command | self.count_fell_before_commands()
        # The timing alone is not enough, since a broker may delete late. But it deletes the oldest messages first.
        vanished_out_of_order = vanished_after_or_before & self._has_older_survivor_if_counted()
        return vanished_out_of_order | (outlived_command & expired)

    def count_fell_before_commands(self) -> Mask:
        """Mark the messages that may have been lost before any deleting command could act.

        `count_fell_at` has for each message when a snapshot that should have included it counted too few messages.
        """
        first_command_begin = min(command.inject_begin for command in self._commands)
        earliest_deletion = first_command_begin + MIN_PROGRAM_START_NS  # its process needs time to start
        return self._sightings.count_fell_at < earliest_deletion

    def possible_losses(self) -> Iterator[tuple[RecordedFault, Mask]]:
        """Yield each fault or command (`step`) with a mask of the messages that it may have lost. Only messages that
        were in the queue at the time (exposed) count."""
        for step in self._queue.faults:
            if hits_only_clients(self._queue.history, step):  # the queue is intact, but a consumer may drop messages
                yield step, self._was_exposed_to(step) & self._may_be_dropped_by_consumer(step)
            elif self._queue.is_hit_by(step):  # it hit the queue's brokers: a suspect unless evidence clears it
                yield step, self._was_exposed_to(step) & ~self._cannot_be_blamed_on(step)

    def _was_exposed_to(self, step: RecordedFault) -> Mask:
        """Mark the messages that may have been in the queue while a fault or command had an effect."""
        effect_end = end_of(step) + MAX_EFFECT_DELAY_NS
        return (step.inject_begin <= self._sightings.gone_by) & (self._queue.sent_at <= effect_end)

    def _cannot_be_blamed_on(self, step: RecordedFault) -> Mask:
        """Mark the messages whose absence cannot be blamed on this fault or command (`step`)."""
        has_survived = self._sightings.known_present_until >= end_of(step)
        # The message vanished just when a deleting command ran, and while this step was changing nothing.
        is_deleted_by_other = self._vanished_at_command() & self._vanished_in_steady_state(step)
        # The step itself was allowed to delete the message, or it interrupted a command that was deleting it anyway.
        was_meant_to_go = removable_by(self._queue, step) | self._is_deletion_interrupted_by(step)
        return has_survived | is_deleted_by_other | was_meant_to_go

    def fill(self, removals: Removals, explained: Mask, contested: Mask) -> None:
        """Record in the run's `removals` what operators' commands did to each message of this queue.

        `explained` marks the missing messages that a command may have deleted, and `contested` those that something
        else may have lost instead.
        """
        values = self._queue.values  # the messages' numbers in the run
        is_rightly_deleted = explained & ~contested
        was_skipped_earlier = self._precedes_deleting_command(self._queue.skipped_by_consumers_at())
        removals.allowed_from[values] = self.allowed_from  # the time from which a command may delete it
        removals.command[values] = np.where(explained, self._command_by_message, -1)
        removals.excused[values] = is_rightly_deleted  # not counted as lost
        # Without a consumer that handled it, nothing confirms that a deleted message could have been delivered.
        removals.unverified[values] = is_rightly_deleted & (self._queue.consumed_at == NEVER)
        # Consumers need not get a deleted message, unless they had skipped it before the command.
        removals.unowed[values] = explained & ~was_skipped_earlier

    def _was_present_after_command(self) -> Mask:
        """Mark the messages that were still in the queue after the end of the command that may have deleted them.
        Messages without such a command are marked too."""
        return self._sightings.known_present_until >= self._command_end_by_message

    def _has_older_survivor_if_counted(self) -> Mask:
        """Mark the messages for which an older message of the queue survived until the final read.

        Nothing is marked unless a snapshot of the queue (`extents`) has a message count. The first and last offset
        alone cannot show when a message vanished from the middle.
        """
        if all(snapshot.count is None for snapshot in self._sightings.extents):
            return np.zeros(len(self._queue.values), dtype=bool)
        return self._queue.follows_survivor

    def _may_be_dropped_by_consumer(self, fault: RecordedFault) -> Mask:
        """Mark the never-consumed messages that a consumer may have dropped when this fault hit it.

        An operator's command may have deleted such a message, which hides the drop. A fault that began after that
        command's end came too late to affect the message.
        """
        is_unhandled: Mask = self._queue.consumed_at == NEVER
        began_before_deletion = fault.inject_begin <= self._command_end_by_message
        return is_unhandled & began_before_deletion & hits_consumer(self._queue.history, fault)

    def _vanished_at_command(self) -> Mask:
        """Mark the messages that vanished just when the command suspected of deleting them ran.

        A message vanished between `known_present_until` and `gone_by`. That span must be short, and must begin before
        the command ended.
        """
        was_gone_soon = self._sightings.gone_by <= self._sightings.known_present_until + MAX_EFFECT_DELAY_NS
        return was_gone_soon & ~self._was_present_after_command()

    def _vanished_in_steady_state(self, step: RecordedFault) -> Mask:
        """Mark the messages that vanished while a command or fault (`step`) was taking no action: the command's process
        slept, or the fault was between its injection and its healing."""
        sightings = self._sightings  # a message vanished between `known_present_until` and `gone_by`
        if step.is_command:
            return sightings.vanished_while_idle(step)
        return (step.inject_end <= sightings.known_present_until) & (sightings.gone_by <= step.heal_begin)

    def _is_deletion_interrupted_by(self, fault: RecordedFault) -> Mask:
        """Mark the messages that an operator's command was deleting when this fault struck and the command failed.

        A message counts only if it was not seen after the command, and was already consumed. Its loss is then harmless,
        even if the fault caused it.
        """
        # `_command_by_message` has for each message the index of the command that may have deleted it.
        has_failed_command = np.isin(self._command_by_message, self._commands_failed_during(fault))
        was_consumed = self._queue.consumed_at <= self._command_end_by_message
        return has_failed_command & was_consumed & ~self._was_present_after_command()

    def _commands_failed_during(self, fault: RecordedFault) -> list[int]:
        """Return the numbers of the deleting commands that were running when a fault struck, and failed."""
        return [
            number
            for number, command in enumerate(self._commands)
            if command.covers(fault.inject_begin) and recorded_command(command).exit_code != 0
        ]


def losses_hidden_by_limits(
    queue: StoredMessages, sightings: Sightings, due: Int
) -> Iterator[tuple[RecordedFault, Mask]]:
    """Yield (fault or command, mask of the messages that it may have lost unnoticed).

    If nobody looked at the queue after such a step, a lost message cannot be told from one that expired later. `due`
    has for each message the time from which a retention limit may delete it.
    """
    for step in queue.faults:
        hits_queue = not hits_only_clients(queue.history, step) and queue.is_hit_by(step)
        if hits_queue and not _was_inspected_after(queue, sightings, step):
            was_in_queue = (queue.sent_at <= step.inject_end) & (step.inject_begin < due)
            has_survived = sightings.known_present_until >= end_of(step)
            is_allowed_deletion = removable_by(queue, step)
            yield step, was_in_queue & ~has_survived & ~is_allowed_deletion


def _was_inspected_after(queue: StoredMessages, sightings: Sightings, step: RecordedFault) -> bool:
    """Tell whether the queue was looked at after a fault or command (`step`), so that a loss would have been noticed.

    A timely snapshot of the queue suffices. After a fault, so does seeing any message that was acknowledged before it
    (an old one).
    """
    is_old = queue.acknowledged_at <= step.inject_begin
    old_seen_until = int(sightings.known_present_until[is_old].max(initial=-1))
    if _has_timely_snapshot(sightings, end_of(step), old_seen_until):
        return True
    if step.is_command:
        return False  # a command may delete only the oldest messages, so one survivor says nothing about the rest
    return old_seen_until >= step.inject_end or bool(queue.is_in_final_read[is_old].any())


def _has_timely_snapshot(sightings: Sightings, step_end: int, old_seen_until: int) -> bool:
    """Tell whether a snapshot of the queue (`extents`) was requested in time to show what a fault or command did.

    It must follow the step's end closely, or come while messages from before the step were still seen in the queue
    (`old_seen_until`).
    """
    deadline = max(step_end + MAX_EFFECT_DELAY_NS, old_seen_until)
    return any(step_end <= snapshot.t_asked <= deadline for snapshot in sightings.extents)
