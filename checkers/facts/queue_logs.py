"""Reconstructs the log of each queue from what clients were told: which value has which offset.

All reads of any outcome, and the offsets in the answers to sends, give one sorted table of distinct (queue, offset,
value), which several checks use.

After a change of roles or the loss of a store, another message may rightly take the offset of an unacknowledged one.
Such a *disowned* row (no promise, and not in the drained log) proves nothing about order and is not *settled*. Where
reads are committed, only the loss of disks takes a message back, and none sent after the last such loss.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

import numpy as np
import numpy.typing as npt

from checkers.facts.drain import Drain, promises, split_queue
from checkers.facts.fault_effects import TAKES_COPIES, Effect
from checkers.facts.fault_windows import Window
from checkers.facts.recreations import Recreation, find_recreations
from checkers.history.columns import ALIAS_TOPICS, FAIL, NEVER, OK, History, Int, Mask, mask_of
from checkers.history.meta import GroupMeta


@dataclass(frozen=True, slots=True, eq=False)
class QueueLogs:
    """Sorted distinct rows (queue, offset, value), and what is known about each row and value.

    By row: `rank` is the position of its offset among the settled offsets of its queue (-1: disowned). `observed` marks
    the rows that a read returned, `in_drain` those that the final drain returned, `holds_promise` those that an
    acknowledgement promised, and `revocable` those whose message may rightly have lost its offset if nobody promised
    it. `clashes` are the rows that have another value than an earlier row at the same offset.

    `entry_row` and `send_row` give the row of each entry and of each answered send (-1: none).

    By value number: `promised` (SEND_OK), `attempted`, `failed`, `seen` (in any read), `drained` (in the final drain)
    and `sender` (its row in `Sends`).

    By queue number: `alias` marks topics that hold duplicates, and `rewound` queues whose end may rightly have moved
    back.
    """

    queue: npt.NDArray[np.int32]
    offset: Int
    value: npt.NDArray[np.int32]
    rank: Int
    settled: Mask
    observed: Mask
    holds_promise: Mask
    in_drain: Mask
    entry_row: Int
    send_row: Int
    promised: Mask
    attempted: Mask
    failed: Mask
    seen: Mask
    drained: Mask
    sender: npt.NDArray[np.int32]
    alias: Mask
    rewound: Mask
    revocable: Mask
    clashes: Int
    recreations: Sequence[Recreation] = ()  # the rows from before them are disowned

    def span(self, queue: int) -> tuple[int, int]:
        """Return the first row of a queue and the row after its last."""
        low, high = np.searchsorted(self.queue, [queue, queue + 1])
        return int(low), int(high)

    @property
    def row_by_entry(self) -> Int:
        """For each row of `Entries`, its row in these logs, or -1."""
        return self.entry_row

    @property
    def row_by_send(self) -> Int:
        """For each row of `Sends`, its row in these logs, or -1."""
        return self.send_row

    @property
    def send_by_value(self) -> npt.NDArray[np.int32]:
        """For each value number, its row in `Sends`."""
        return self.sender

    @property
    def in_final_read_by_value(self) -> Mask:
        """For each value number, whether the final read returned it."""
        return self.drained

    @property
    def in_final_read_by_row(self) -> Mask:
        """For each row, whether the final read returned it."""
        return self.in_drain

    @property
    def was_read_by_value(self) -> Mask:
        """For each value number, whether any read returned it."""
        return self.seen

    @property
    def is_acknowledged_by_value(self) -> Mask:
        """For each value number, whether the answer to its send promises that it is kept, as SEND_OK does."""
        return self.promised

    @property
    def is_acknowledged_by_row(self) -> Mask:
        """For each row, whether an acknowledgement promised this offset to this value."""
        return self.holds_promise

    @property
    def keeps_offset_by_row(self) -> Mask:
        """For each row, whether it proves an order: no truncation or abort may rightly have taken its offset."""
        return self.settled

    @property
    def holds_duplicates_by_queue(self) -> Mask:
        """For each queue number, whether its topic holds duplicates of other messages."""
        return self.alias

    @property
    def may_be_truncated_by_queue(self) -> Mask:
        """For each queue number, whether its end may rightly have moved back."""
        return self.rewound


def _differs_from_previous(*columns: Int) -> Mask:
    """Mark the first row, and each row that differs from the row before it in one of the columns."""
    starts = np.zeros(len(columns[0]), dtype=bool)
    starts[:1] = True
    for column in columns:
        starts[1:] |= column[1:] != column[:-1]
    return starts


def _distinct(queue: Int, offset: Int, value: Int) -> tuple[Int, Int]:
    """Deduplicate the rows (queue, offset, value), like `np.unique`. Return the index of each distinct row in sorted
    order, and for each given row its position among the distinct ones."""
    if not len(queue):
        return np.zeros(0, np.int64), np.zeros(0, np.int64)
    queue_count = int(queue.max()) + 1
    offset_count = int(offset.max()) + 1
    value_count = int(value.max()) + 2  # values begin at -1
    if queue_count * offset_count * value_count < 2**63:  # one packed key sorts faster than three columns
        key = (queue * offset_count + offset) * value_count + (value + 1)
        order = np.argsort(key, kind="stable")
        is_new = _differs_from_previous(key[order])
    else:
        order = np.lexsort((value, offset, queue))
        is_new = _differs_from_previous(queue[order], offset[order], value[order])
    inverse = np.empty(len(queue), dtype=np.int64)
    inverse[order] = np.cumsum(is_new) - 1
    return order[is_new], inverse


def _rewound(history: History, faults: tuple[Window, ...], is_acknowledged: Mask) -> Mask:
    """Mark the queues whose log may rightly have been truncated, because another master took over or a store lost data.

    The evidence for that depends on the system. `is_acknowledged` is a mask of the sends.
    """
    meta = history.meta
    queue_groups = [split_queue(name).group for name in history.queues]
    if meta.abilities.reads_committed:
        # What is read or acknowledged is committed there; only the loss of too many disks can take it back.
        rewound_groups = {name for name in meta.groups if _quorum_lost(history, faults, name)}
    elif meta.abilities.acknowledgements_name_node:
        rewound_groups = {name for name in meta.groups if _has_fault_replaced_log(history, faults, name)}
        rewound_groups |= _groups_with_several_masters(history, queue_groups, is_acknowledged)
    elif faults:
        # Readers may see what only the leader has, and nothing tells which node that was.
        rewound_groups = set(queue_groups)
    else:
        rewound_groups = {name for name in set(queue_groups) if len(_reported_leaders(history, name)) > 1}
    return np.array([name in rewound_groups for name in queue_groups], dtype=bool)


def _has_fault_replaced_log(history: History, faults: tuple[Window, ...], group: str) -> bool:
    """Tell whether a fault has promoted a member of a group, or has taken data from one of its masters."""
    members = {*history.meta.groups[group].nodes, group}
    masters = _masters(history, group) or members
    for fault in faults:
        if fault.has(Effect.PROMOTES) and fault.touches(members):
            return True
        if fault.has(*TAKES_COPIES) and fault.touches(masters):
            return True
    return False


def _groups_with_several_masters(history: History, queue_groups: Sequence[str], is_acknowledged: Mask) -> set[str]:
    """Return the groups in which more than one node has acknowledged sends. `queue_groups` has each queue's group."""
    sends = history.sends
    names_queue_and_node = is_acknowledged & (sends.queue >= 0) & (sends.node >= 0)
    pairs = np.stack([sends.queue[names_queue_and_node], sends.node[names_queue_and_node]])
    queues, nodes = np.unique(pairs, axis=1).tolist()
    masters: dict[str, set[int]] = {}
    for queue, node in zip(queues, nodes, strict=True):
        masters.setdefault(queue_groups[queue], set()).add(node)
    return {group for group in masters if len(masters[group]) > 1}


def _reported_leaders(history: History, group: str) -> set[str]:
    """Return the nodes that ever said that they lead a group."""
    statuses = (event.value for event in history.lab("status") if isinstance(event.value, dict))
    return {str(one.get("node")) for one in statuses if (one.get("group"), one.get("role")) == (group, "leader")}


def _masters(history: History, name: str) -> set[str]:
    """Return the nodes that have acknowledged sends to a group; an empty set if one of them is not known."""
    sends = history.sends
    is_queue_of_group = [split_queue(queue).group == name for queue in history.queues]
    is_to_group = np.array([*is_queue_of_group, False])[sends.queue]  # the last element is for the queue -1
    node_numbers = np.unique(sends.node[(sends.type == OK) & is_to_group])
    masters = set()
    for number in node_numbers.tolist():
        node = history.meta.node_at(history.nodes[number]) if number >= 0 else None
        if node is None:
            return set()
        masters.add(node)
    return masters


def _destroys_records(window: Window, group: GroupMeta) -> bool:
    """Tell whether a fault costs a member of a Raft group some of its records. The removal of a member costs no
    committed record (Raft, section 6)."""
    return window.has(Effect.LOSES_STORE) or (window.has(Effect.LOSES_UNSYNCED) and not group.is_synced)


def _quorum_lost(history: History, faults: tuple[Window, ...], name: str) -> bool:
    """Tell whether so many replicas lost their disks that the next leader may miss committed records. Unless a
    majority elects it, one is enough."""
    group = history.meta.groups[name]
    damaged: set[str] = set()
    for fault in faults:
        if _destroys_records(fault, group):
            damaged.update(set(fault.targets or group.electors) & set(group.electors))
    quorum_overlap = 2 * group.votes - len(group.electors)  # any two quorums have at least so many nodes in common
    every_quorum_has_intact_copy = history.meta.elects(name) == "majority" and quorum_overlap > len(damaged)
    return bool(damaged) and not every_quorum_has_intact_copy


def _sent_after_losses(history: History, windows: tuple[Window, ...], queue: Int, sender: Int) -> Mask:
    """Mark the messages that were sent after the last loss of a disk in their group, which cannot excuse their loss.

    `queue` and `sender` have each message's queue and send (-1: none). Nothing is marked in a system that serves
    uncommitted messages, since it may rightly drop those at any time.
    """
    if not history.meta.abilities.reads_committed:
        return np.zeros(len(queue), dtype=bool)
    last_loss_by_queue = _last_disk_losses(history, windows)
    send_times = history.events.time[history.sends.invoked]
    sent_at = send_times[sender] if len(history.sends) else np.zeros(len(queue), np.int64)
    is_sent_later: Mask = (sender >= 0) & (sent_at > last_loss_by_queue[queue])
    return is_sent_later


def _last_disk_losses(history: History, faults: tuple[Window, ...]) -> Int:
    """Return for each queue when a fault last destroyed records on a node of its group; -1 if none did."""
    last_loss_by_queue = np.full(len(history.queues), -1, dtype=np.int64)
    for number, name in enumerate(history.queues):
        group_name = split_queue(name).group
        group = history.meta.groups.get(group_name)
        if group is not None:
            members = {*group.nodes, *group.electors}
            losses = [fault for fault in faults if _destroys_records(fault, group) and fault.touches(members)]
            last_loss_by_queue[number] = max((loss.inject_end for loss in losses), default=-1)
    return last_loss_by_queue


def _dense_ranks(queue: Int, offset: Int, settled: Mask) -> Int:
    """Number the distinct offsets of each queue from 0 upwards: 5, 5, 9 become 0, 0, 1.

    The rows are sorted by queue and offset. Only those in the mask `settled` count, and the others get -1.
    """
    settled_queues = queue[settled]
    overall_rank = np.cumsum(_differs_from_previous(settled_queues, offset[settled])) - 1
    begins_queue = _differs_from_previous(settled_queues)
    first_ranks = overall_rank[begins_queue]
    queue_position = np.cumsum(begins_queue) - 1
    rank = np.full(len(queue), -1, dtype=np.int64)
    rank[settled] = overall_rank - first_ranks[queue_position]
    return rank


def rerouted(history: History) -> Mask:
    """Mark the sends that named no queue and were retried, so that an earlier attempt may have left a record in another
    queue."""
    marks: Mask = (history.sends.requested_queue < 0) & (history.sends.attempts > 1)
    return marks


def _mask_at(numbers: Int, count: int) -> Mask:
    """Return a mask of length `count` that is set at these numbers. Negative numbers are ignored."""
    return mask_of(numbers[numbers >= 0], count)


@dataclass(frozen=True, slots=True, eq=False)
class _Rows:
    """Sorted distinct rows (queue, offset, value), and the row of each entry and of each send (-1: none)."""

    queue: Int
    offset: Int
    value: Int
    of_entry: Int
    of_send: Int

    def __len__(self) -> int:
        return len(self.queue)


def _reported_rows(history: History, entry_queue: Int, alias: Mask) -> _Rows:
    """Return each distinct (queue, offset, value) that a read or an acknowledgement has reported. Reads of the queues
    that hold second copies, such as retry queues (`alias`), are left out."""
    sends = history.sends
    entries = history.entries
    read = np.flatnonzero((entries.offset >= 0) & ~alias[entry_queue])
    acknowledged = np.flatnonzero((sends.offset >= 0) & (sends.queue >= 0) & (sends.type == OK))
    queue = np.concatenate([entry_queue[read], sends.queue[acknowledged].astype(np.int64)])
    offset = np.concatenate([entries.offset[read], sends.offset[acknowledged]])
    value = np.concatenate([entries.value[read], sends.value[acknowledged]]).astype(np.int64)
    distinct, row_numbers = _distinct(queue, offset, value)

    entry_row = np.full(len(entries), -1, dtype=np.int64)
    entry_row[read] = row_numbers[: len(read)]
    send_row = np.full(len(sends), -1, dtype=np.int64)
    send_row[acknowledged] = row_numbers[len(read) :]
    return _Rows(queue[distinct], offset[distinct], value[distinct], entry_row, send_row)


def _first_senders(history: History) -> npt.NDArray[np.int32]:
    """Return for each value the row of its first send, or -1."""
    sender = np.full(len(history.values), -1, dtype=np.int32)
    send_rows = np.arange(len(history.sends), dtype=np.int32)
    sender[history.sends.value[::-1]] = send_rows[::-1]  # reversed, so that the first send is assigned last
    return sender


def _drained_values(history: History, is_final_entry: Mask, entry_queue: Int, alias: Mask) -> Mask:
    """Return a mask of the messages that the final read found. In a queue for second copies, such as a retry queue
    (`alias`), a message counts only if it was sent to that queue."""
    sends = history.sends
    entries = history.entries
    send_queue = np.where(sends.queue >= 0, sends.queue, sends.requested_queue)
    queue_by_value = np.full(len(history.values) + 1, -1, dtype=np.int64)  # the last element is for the value -1
    queue_by_value[sends.value[::-1]] = send_queue[::-1]  # reversed, so that the first send is assigned last
    is_copy = alias[entry_queue] & (entry_queue != queue_by_value[entries.value])
    return _mask_at(entries.value[is_final_entry & ~is_copy], len(history.values))


def _promised_rows(history: History, rows: _Rows, in_drain: Mask, promised: Mask, drained: Mask) -> Mask:
    """Mark the `rows` (queue, offset, value) whose message must stay at that offset because it was acknowledged.

    `promised` marks the acknowledged values. `drained` marks the values, and `in_drain` the rows, of the final read.
    """
    is_acknowledged = (rows.value >= 0) & promised[rows.value]
    must_stay: Mask = is_acknowledged & ~_left_by_other_attempts(history, rows)
    if history.meta.brokers_enqueue_later:
        # If the answer names no offset, a new leader may release the message at another one.
        sends = history.sends
        was_given_offset = _mask_at(sends.value[sends.offset >= 0], len(history.values))
        has_moved = drained[rows.value] & ~in_drain
        must_stay &= was_given_offset[rows.value] | ~has_moved
    return must_stay


def _left_by_other_attempts(history: History, rows: _Rows) -> Mask:
    """Mark the `rows` (queue, offset, value) that hold a retried message at another offset than its acknowledgement
    names. If the client library resends by itself, every message counts as retried."""
    sends = history.sends
    retried_values = sends.value[(sends.offset >= 0) & (sends.attempts > 1)]
    is_retried_value = _mask_at(retried_values, len(history.values)) | history.meta.claims.resends
    if not is_retried_value.any():
        return np.zeros(len(rows), dtype=bool)
    is_named_by_answer = _mask_at(rows.of_send, len(rows))
    is_extra_copy: Mask = is_retried_value[rows.value] & ~is_named_by_answer
    return is_extra_copy


def _clashing_rows(rows: _Rows) -> Int:
    """Return the rows that have another value than an earlier row at the same offset. Unknown values do not count."""
    known = np.flatnonzero(rows.value >= 0)
    is_first_at_offset = _differs_from_previous(rows.queue[known], rows.offset[known])
    return known[~is_first_at_offset]


def queue_logs(
    history: History, windows: tuple[Window, ...], drain: Drain, recreations: Sequence[Recreation] | None = None
) -> QueueLogs:
    """Reconstruct the queues' logs from all reads and acknowledgements, as one table of (queue, offset, value).

    A row is `settled`, and so proves an order, if it was acknowledged, is in the final read (`drain`), or cannot
    rightly have been truncated or aborted. The `recreations` of deleted queues follow from the faults (`windows`),
    unless they are given.
    """
    sends = history.sends
    entries = history.entries
    value_count = len(history.values)
    is_copy_queue = np.array([name.startswith(ALIAS_TOPICS) for name in history.queues], dtype=bool)
    entry_queue = history.reads.queue[entries.read].astype(np.int64)
    rows = _reported_rows(history, entry_queue, is_copy_queue)

    is_final_entry = drain.is_final_by_read[entries.read]
    is_drained_value = _drained_values(history, is_final_entry, entry_queue, is_copy_queue)
    is_drained_row = _mask_at(rows.of_entry[is_final_entry], len(rows))

    is_acknowledged_send = promises(history)
    is_acknowledged_value = _mask_at(sends.value[is_acknowledged_send], value_count)
    is_acknowledged_row = _promised_rows(history, rows, is_drained_row, is_acknowledged_value, is_drained_value)

    send_by_value = _first_senders(history)
    send_by_row = np.where(rows.value >= 0, send_by_value[rows.value], -1)
    is_rewound_queue = _rewound(history, windows, is_acknowledged_send)
    may_be_truncated = is_rewound_queue[rows.queue] & ~_sent_after_losses(history, windows, rows.queue, send_by_row)

    if recreations is None:
        recreations = find_recreations(history, windows, is_drained_value)
    for recreation in recreations:
        predates_deletion = np.isin(rows.value, recreation.former_values)
        is_acknowledged_row &= ~predates_deletion
        may_be_truncated |= predates_deletion
        is_rewound_queue[recreation.queue] = True

    # A reader that leaves out the message of an aborted transaction skips nothing, even if another reader has got it.
    may_be_aborted = bool(history.lab("transaction"))
    settled = ~(may_be_truncated | may_be_aborted) | is_drained_row | is_acknowledged_row
    return QueueLogs(
        queue=rows.queue.astype(np.int32),
        offset=rows.offset,
        value=rows.value.astype(np.int32),
        rank=_dense_ranks(rows.queue, rows.offset, settled),
        settled=settled,
        observed=_mask_at(rows.of_entry, len(rows)),
        holds_promise=is_acknowledged_row,
        in_drain=is_drained_row,
        entry_row=rows.of_entry,
        send_row=rows.of_send,
        promised=is_acknowledged_value,
        attempted=_mask_at(sends.value, value_count),
        failed=_mask_at(sends.value[sends.type == FAIL], value_count),
        seen=_mask_at(entries.value, value_count),
        drained=is_drained_value,
        sender=send_by_value,
        alias=is_copy_queue,
        rewound=is_rewound_queue,
        revocable=may_be_truncated,
        clashes=_clashing_rows(rows),
        recreations=recreations,
    )


def first_seen(history: History) -> Int:
    """Return for each value the position at which a read that returned it first completed (NEVER: not seen)."""
    entries = history.entries
    reads = history.reads
    known = entries.value >= 0
    completion_events = reads.returned[entries.read[known]]
    first_position = np.full(len(history.values), NEVER, dtype=np.int64)
    np.minimum.at(first_position, entries.value[known], history.events.position[completion_events])
    return first_position
