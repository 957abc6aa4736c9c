"""Selects the sends whose messages had to be there at the end of a run, so that their absence proves a loss.

The evidence is the final read of all queues or, where that proves nothing, the dumps of the replicas' logs.
"""

from collections.abc import Iterable, Iterator

import numpy as np

from checkers.declarations.drain_rules import DrainRule
from checkers.facts.drain import Drain, queue_scopes, split_queue
from checkers.facts.replica_dumps import Replicas, values_on_replicas
from checkers.history.columns import History, Int, Mask, Sends


def _queues_with_conclusive_dumps(history: History, drain: Drain, replicas: Replicas) -> Iterator[tuple[int, Mask]]:
    """Yield the queues whose final read (drain) cannot prove a loss, but whose replicas' log dumps can.

    Each comes with a mask, indexed by message, of what is in at least one dump.
    """
    inconclusive_queues = drain.doubts.keys()
    queues = [queue for queue in inconclusive_queues if _can_dumps_prove_loss(history, drain, queue)]
    for group, group_queues in queues_by_group(history, queues).items():
        is_dumped_by_message = values_on_replicas(history, replicas, drain.excluded, group)
        if is_dumped_by_message is not None:  # every surviving replica was read whole
            yield from ((queue, is_dumped_by_message) for queue in group_queues)


def _can_dumps_prove_loss(history: History, drain: Drain, queue: int) -> bool:
    """Tell whether a message's absence from the replicas' log dumps proves that a queue lost it.

    The dumps must have been taken with all faults healed, all nodes running and nothing trimmed.
    """
    required_rules = (DrainRule.HEALED, DrainRule.ALL_RUNNING, DrainRule.RETAINED)
    # `drain.step` looks up the recorded result of a step of the final read.
    were_replicas_read = drain.step(DrainRule.REPLICAS_READ, queue_scopes(history.queues[queue])) is True
    return were_replicas_read and drain.broken_rules(queue).isdisjoint(required_rules)


def queues_by_group(history: History, queues: Iterable[int]) -> dict[str, list[int]]:
    """Group queue numbers by the replica group that stores them."""
    by_group: dict[str, list[int]] = {}
    for queue in queues:
        by_group.setdefault(split_queue(history.queues[queue]).group, []).append(queue)
    return by_group


def queues_failing_only_rule(drain: Drain, rule: str) -> list[int]:
    """Return the queues whose final read (drain) is inconclusive only because it broke this rule."""
    return [queue for queue in drain.doubts if drain.broken_rules(queue) == {rule}]


def _too_new_for_retention(history: History, drain: Drain, queue_of_send: Int) -> Mask:
    """Mark the sends that retention cannot have deleted, since it deletes the oldest messages first.

    If the final read (drain) began at offset 100, these are the sends at 100 and above. Only queues whose final read
    was sound except for possible trimming (the rule `RETAINED`) are examined.
    """
    is_too_new = np.zeros(len(history.sends), dtype=bool)
    for queue in queues_failing_only_rule(drain, DrainRule.RETAINED):
        read_offsets = history.entries.offset[drain.entries[queue]]
        are_offsets_known = len(read_offsets) and read_offsets.min() >= 0
        if are_offsets_known:
            is_too_new |= (queue_of_send == queue) & (history.sends.offset >= read_offsets.min())
    return is_too_new


def _overwritten_while_replicas_differ(history: History, drain: Drain, queue_of_send: Int) -> Mask:
    """Mark the sends whose offsets hold other messages in the final read (drain), in queues whose replicas differ.

    In such a queue, mere absence proves no loss. A reused offset does: the leader has gone on without the message.
    """
    is_overwritten = np.zeros(len(history.sends), dtype=bool)
    for queue in queues_failing_only_rule(drain, DrainRule.READY):  # the replicas differed, but all else was in order
        is_overwritten |= (queue_of_send == queue) & _is_offset_reused(history, entry_rows=drain.entries[queue])
    return is_overwritten


def _is_offset_reused(history: History, entry_rows: Int) -> Mask:
    """Mark the overwritten sends: the read messages at `entry_rows` include the send's offset, but not its message."""
    sends = history.sends
    was_offset_read = (sends.offset >= 0) & np.isin(sends.offset, history.entries.offset[entry_rows])
    was_message_read = np.isin(sends.value, history.entries.value[entry_rows])
    return was_offset_read & ~was_message_read


def expected_in_final_read(history: History, drain: Drain, queue_of_send: Int) -> Mask:
    """Mark the sends that the final read of the queues (drain) had to find, so that their absence proves a loss."""
    is_expected = (
        _is_queue_conclusive(drain, queue_of_send)  # the queue was read completely, from a healthy cluster
        | _too_new_for_retention(history, drain, queue_of_send)  # the queue was trimmed, but older messages remain
        | _overwritten_while_replicas_differ(history, drain, queue_of_send)
    )
    # The read stops at an end marker, so it may miss a message that was stored after the marker.
    return is_expected & ~_answered_after_end_marker(history.sends, drain, queue_of_send)


def gone_between_final_reads(history: History, drain: Drain, queue_of_send: Int) -> Mask:
    """Mark the sends that a queue's first final read returned and its second did not, if all else was in order."""
    is_gone = np.zeros(len(history.sends), dtype=bool)
    for unstable in drain.unstable:
        if drain.broken_rules(unstable.queue) == {DrainRule.READ_BACK}:
            is_gone |= (queue_of_send == unstable.queue) & np.isin(history.sends.value, unstable.vanished)
    return is_gone


def _is_queue_conclusive(drain: Drain, queue_of_send: Int) -> Mask:
    """Mark the sends whose queue had a conclusive final read. If the queue is unknown (-1), all must have had one."""
    has_queue = queue_of_send >= 0
    is_conclusive: Mask = np.full(len(queue_of_send), drain.is_conclusive_by_queue.all())
    is_conclusive[has_queue] = drain.is_conclusive_by_queue[queue_of_send[has_queue]]
    return is_conclusive


def _answered_after_end_marker(sends: Sends, drain: Drain, queue_of_send: Int) -> Mask:
    """Mark the sends that were answered after their queue's end marker (sentinel) was sent. They may lie behind it,
    where the final read stops."""
    marker_event_by_queue = drain.end_marker_event_by_queue
    has_queue = queue_of_send >= 0
    marker_event = np.full(len(sends), -1)  # for each send; -1 without a marker
    marker_event[has_queue] = marker_event_by_queue[queue_of_send[has_queue]]
    is_late: Mask = sends.is_from_workload & (marker_event >= 0) & (sends.returned > marker_event)
    return is_late


def decided_by_dumps(history: History, drain: Drain, replicas: Replicas, queue_of_send: Int) -> tuple[Mask, Mask]:
    """Return two masks of sends: those for which the replicas' log dumps show whether the message survived, and those
    of them that are in no dump."""
    decided = np.zeros(len(history.sends), dtype=bool)
    absent = np.zeros(len(history.sends), dtype=bool)
    for queue, is_dumped_by_value in _queues_with_conclusive_dumps(history, drain, replicas):
        # A send that was answered after the dump need not be in it.
        is_covered = (queue_of_send == queue) & ~_answered_after_dump(history, replicas, queue)
        decided |= is_covered
        absent |= is_covered & ~is_dumped_by_value[history.sends.value]
    if history.meta.brokers_enqueue_later:  # a stored message may never reach its queue, so only absence decides
        return absent, absent
    return decided, absent


def _answered_after_dump(history: History, replicas: Replicas, queue: int) -> Mask:
    """Mark the workload's sends that were answered after the first replica of a queue was dumped."""
    group = split_queue(history.queues[queue]).group
    first_dump_event = min(dump.index for dump in replicas.final[group])
    return history.sends.is_from_workload & (history.sends.returned > first_dump_event)
