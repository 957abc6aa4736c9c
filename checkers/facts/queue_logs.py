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


def _run_starts(*columns: Int) -> Mask:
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
        is_new = _run_starts(key[order])
    else:
        order = np.lexsort((value, offset, queue))
        is_new = _run_starts(queue[order], offset[order], value[order])
    inverse = np.empty(len(queue), dtype=np.int64)
    inverse[order] = np.cumsum(is_new) - 1
    return order[is_new], inverse


def _rewound(history: History, windows: tuple[Window, ...], promised: Mask) -> Mask:
    """Mark the queues whose end may rightly have moved back, because another master took over or a store lost data."""
    meta = history.meta
    queue_groups = [split_queue(name)[1] for name in history.queues]
    if meta.abilities.reads_committed:
        # What is read or acknowledged is committed there; only the loss of too many disks can take it back.
        rewound_groups = {name for name in meta.groups if _quorum_lost(history, windows, name)}
    elif meta.abilities.acknowledgements_name_node:
        rewound_groups = {name for name in meta.groups if _has_fault_replaced_log(history, windows, name)}
        rewound_groups |= _groups_with_several_masters(history, queue_groups, promised)
    elif windows:
        # Readers may see what only the leader has, and nothing tells which node that was.
        rewound_groups = set(queue_groups)
    else:
        rewound_groups = {name for name in set(queue_groups) if len(_reported_leaders(history, name)) > 1}
    return np.array([name in rewound_groups for name in queue_groups], dtype=bool)


def _has_fault_replaced_log(history: History, windows: tuple[Window, ...], group: str) -> bool:
    """Tell whether a fault has promoted a member of a group, or has taken data from one of its masters."""
    members = {*history.meta.groups[group].nodes, group}
    masters = _masters(history, group) or members
    for window in windows:
        if window.has(Effect.PROMOTES) and window.touches(members):
            return True
        if window.has(*TAKES_COPIES) and window.touches(masters):
            return True
    return False


def _groups_with_several_masters(history: History, queue_groups: Sequence[str], promised: Mask) -> set[str]:
    """Return the groups in which more than one node has acknowledged sends. `queue_groups` has each queue's group."""
    sends = history.sends
    answered = promised & (sends.queue >= 0) & (sends.node >= 0)
    queues, nodes = np.unique(np.stack([sends.queue[answered], sends.node[answered]]), axis=1).tolist()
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
    is_queue_of_group = [split_queue(queue)[1] == name for queue in history.queues]
    is_to_group = np.array([*is_queue_of_group, False])[sends.queue]  # the last element is for the queue -1
    node_numbers = np.unique(sends.node[(sends.type == OK) & is_to_group])
    masters = set()
    for number in node_numbers.tolist():
        node = history.meta.node_at(history.nodes[number]) if number >= 0 else None
        if node is None:
            return set()
        masters.add(node)
    return masters


def _takes_records(window: Window, group: GroupMeta) -> bool:
    """Tell whether a fault costs a member of a Raft group some of its records. The removal of a member costs no
    committed record (Raft, section 6)."""
    return window.has(Effect.LOSES_STORE) or (window.has(Effect.LOSES_UNSYNCED) and not group.is_synced)


def _quorum_lost(history: History, windows: tuple[Window, ...], name: str) -> bool:
    """Tell whether so many replicas lost their disks that the next leader may miss committed records. Unless a
    majority elects it, one is enough."""
    group = history.meta.groups[name]
    damaged: set[str] = set()
    for window in windows:
        if _takes_records(window, group):
            damaged.update(set(window.targets or group.electors) & set(group.electors))
    quorum_overlap = 2 * group.votes - len(group.electors)  # any two quorums have at least so many nodes in common
    is_outvoted = history.meta.elects(name) == "majority" and quorum_overlap > len(damaged)
    return bool(damaged) and not is_outvoted


def _sent_after_losses(history: History, windows: tuple[Window, ...], queue: Int, sender: Int) -> Mask:
    """Mark the messages that were sent after the last loss of a disk in their group, which cannot excuse their loss.

    `queue` and `sender` have each message's queue and send (-1: none). Nothing is marked in a system that serves
    uncommitted messages, since it may rightly drop those at any time.
    """
    if not history.meta.abilities.reads_committed:
        return np.zeros(len(queue), dtype=bool)
    last_loss_by_queue = np.full(len(history.queues), -1, dtype=np.int64)
    for number, name in enumerate(history.queues):
        group = history.meta.groups.get(split_queue(name)[1])
        if group is not None:
            members = {*group.nodes, *group.electors}
            losses = [window for window in windows if _takes_records(window, group) and window.touches(members)]
            last_loss_by_queue[number] = max((loss.inject_end for loss in losses), default=-1)
    begun = history.events.time[history.sends.invoked[sender]] if len(history.sends) else np.zeros(len(queue), np.int64)
    is_sent_later: Mask = (sender >= 0) & (begun > last_loss_by_queue[queue])
    return is_sent_later


def _dense_ranks(queue: Int, offset: Int, settled: Mask) -> Int:
    """Number the distinct offsets of each queue from 0 upwards: 5, 5, 9 become 0, 0, 1.

    The rows are sorted by queue and offset. Only those in the mask `settled` count, and the others get -1.
    """
    settled_queues = queue[settled]
    overall_rank = np.cumsum(_run_starts(settled_queues, offset[settled])) - 1
    begins_queue = _run_starts(settled_queues)
    first_ranks = overall_rank[begins_queue]
    queue_position = np.cumsum(begins_queue) - 1
    rank = np.full(len(queue), -1, dtype=np.int64)
    rank[settled] = overall_rank - first_ranks[queue_position]
    return rank


def rerouted(history: History) -> Mask:
    """Mark the sends of which an earlier attempt may have left a record in another queue."""
    marks: Mask = (history.sends.requested_queue < 0) & (history.sends.attempts > 1)
    return marks


def _marked(numbers: Int, count: int) -> Mask:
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
    return _marked(entries.value[is_final_entry & ~is_copy], len(history.values))


def _promised_rows(history: History, rows: _Rows, in_drain: Mask, promised: Mask, drained: Mask) -> Mask:
    """Mark the `rows` (queue, offset, value) whose message must stay at that offset because it was acknowledged.

    `promised` marks the acknowledged values. `drained` marks the values, and `in_drain` the rows, of the final read.
    """
    sends = history.sends
    value_count = len(history.values)
    has_offset = sends.offset >= 0
    holds_promise: Mask = (rows.value >= 0) & promised[rows.value]
    was_resent = _marked(sends.value[has_offset & (sends.attempts > 1)], value_count) | history.meta.claims.resends
    if was_resent.any():  # an earlier attempt of the same send was promised nothing
        is_named_by_answer = _marked(rows.of_send, len(rows))
        holds_promise &= is_named_by_answer | ~was_resent[rows.value]
    if history.meta.brokers_store_copies:
        # If the answer names no offset, a new leader may release the message at another one.
        was_given_offset = _marked(sends.value[has_offset], value_count)
        has_moved = drained[rows.value] & ~in_drain
        holds_promise &= was_given_offset[rows.value] | ~has_moved
    return holds_promise


def _clashing_rows(rows: _Rows) -> Int:
    """Return the rows that have another value than an earlier row at the same offset. Unknown values do not count."""
    known = np.flatnonzero(rows.value >= 0)
    is_first_at_offset = _run_starts(rows.queue[known], rows.offset[known])
    return known[~is_first_at_offset]


def queue_logs(
    history: History, windows: tuple[Window, ...], drain: Drain, recreations: Sequence[Recreation] | None = None
) -> QueueLogs:
    """Build the table of queues, offsets and values of a history. The `recreations` of queues follow from the
    `windows`, unless they are given."""
    sends = history.sends
    entries = history.entries
    value_count = len(history.values)
    alias = np.array([name.startswith(ALIAS_TOPICS) for name in history.queues], dtype=bool)
    entry_queue = history.reads.queue[entries.read].astype(np.int64)
    rows = _reported_rows(history, entry_queue, alias)

    is_final_entry = drain.final[entries.read]
    drained = _drained_values(history, is_final_entry, entry_queue, alias)
    in_drain = _marked(rows.of_entry[is_final_entry], len(rows))

    is_promised_send = promises(history)
    promised = _marked(sends.value[is_promised_send], value_count)
    holds_promise = _promised_rows(history, rows, in_drain, promised, drained)

    sender = _first_senders(history)
    row_sender = np.where(rows.value >= 0, sender[rows.value], -1)
    rewound = _rewound(history, windows, is_promised_send)
    revocable = rewound[rows.queue] & ~_sent_after_losses(history, windows, rows.queue, row_sender)

    if recreations is None:
        recreations = find_recreations(history, windows, drained)
    for recreation in recreations:
        is_former = np.isin(rows.value, recreation.former_values)
        holds_promise &= ~is_former
        revocable |= is_former
        rewound[recreation.queue] = True

    # A reader that leaves out the message of an aborted transaction skips nothing, even if another reader has got it.
    may_be_aborted = bool(history.lab("transaction"))
    settled = ~(revocable | may_be_aborted) | in_drain | holds_promise
    return QueueLogs(
        queue=rows.queue.astype(np.int32),
        offset=rows.offset,
        value=rows.value.astype(np.int32),
        rank=_dense_ranks(rows.queue, rows.offset, settled),
        settled=settled,
        observed=_marked(rows.of_entry, len(rows)),
        holds_promise=holds_promise,
        in_drain=in_drain,
        entry_row=rows.of_entry,
        send_row=rows.of_send,
        promised=promised,
        attempted=_marked(sends.value, value_count),
        failed=_marked(sends.value[sends.type == FAIL], value_count),
        seen=_marked(entries.value, value_count),
        drained=drained,
        sender=sender,
        alias=alias,
        rewound=rewound,
        revocable=revocable,
        clashes=_clashing_rows(rows),
        recreations=recreations,
    )


def first_seen(history: History) -> Int:
    """Return for each value the position at which a read that returned it first completed (NEVER: not seen)."""
    entries = history.entries
    reads = history.reads
    when = np.full(len(history.values), NEVER, dtype=np.int64)
    known = entries.value >= 0
    np.minimum.at(when, entries.value[known], history.events.position[reads.returned[entries.read[known]]])
    return when
