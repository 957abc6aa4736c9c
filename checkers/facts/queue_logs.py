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
from checkers.history.columns import ALIAS_TOPICS, FAIL, NEVER, OK, History, Int, Mask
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


def _distinct(queue: Int, offset: Int, value: Int) -> tuple[Int, Int]:
    """Return the positions of the distinct triples in sorted order, and for each input row its distinct row."""
    if not len(queue):
        return np.zeros(0, np.int64), np.zeros(0, np.int64)
    queues = int(queue.max()) + 1
    offsets = int(offset.max()) + 1
    values = int(value.max()) + 2
    if queues * offsets * values < 2**63:
        key = (queue * offsets + offset) * values + (value + 1)
        order = np.argsort(key, kind="stable")
        sorted_key = key[order]
        new = np.ones(len(key), dtype=bool)
        new[1:] = sorted_key[1:] != sorted_key[:-1]
    else:
        order = np.lexsort((value, offset, queue))
        new = np.ones(len(queue), dtype=bool)
        for column in (queue, offset, value):
            ordered = column[order]
            new[1:] = (ordered[1:] != ordered[:-1]) if column is queue else new[1:] | (ordered[1:] != ordered[:-1])
    inverse = np.empty(len(queue), dtype=np.int64)
    inverse[order] = np.cumsum(new) - 1
    return order[new], inverse


def _rewound(history: History, windows: tuple[Window, ...], promised: Mask) -> Mask:
    """Mark the queues whose end may rightly have moved back, because another master took over or a store lost data."""
    sends = history.sends
    group_names = [split_queue(name)[1] for name in history.queues]
    result = np.zeros(len(group_names), dtype=bool)
    changed_groups: set[str] = set()
    abilities = history.meta.abilities
    if abilities.reads_committed:
        # What is read or acknowledged is committed there; only the loss of too many disks can take it back.
        changed_groups = {name for name in history.meta.groups if _quorum_lost(history, windows, name)}
        result[:] = [name in changed_groups for name in group_names]
        return result
    if not abilities.acknowledgements_name_node:
        # Readers may see what only the leader has, and nothing tells which node that was.
        result[:] = [bool(windows) or len(_reported_leaders(history, name)) > 1 for name in group_names]
        return result
    for name, group in history.meta.groups.items():
        members = {*group.nodes, name}
        masters = _masters(history, name) or members
        if any(
            (window.has(Effect.PROMOTES) and window.touches(members))
            or (window.has(*TAKES_COPIES) and window.touches(masters))
            for window in windows
        ):
            changed_groups.add(name)
    answered = promised & (sends.queue >= 0) & (sends.node >= 0)
    groups = {name: number for number, name in enumerate(sorted(set(group_names)))}
    number_of = np.array([groups[name] for name in group_names], dtype=np.int64)
    if bool(answered.any()):
        pairs = np.unique(np.stack([number_of[sends.queue[answered]], sends.node[answered].astype(np.int64)]), axis=1)
        has_several_masters = np.bincount(pairs[0], minlength=len(groups)) > 1
        changed_groups.update(name for name, number in groups.items() if has_several_masters[number])
    for queue, name in enumerate(group_names):
        result[queue] = name in changed_groups
    return result


def _reported_leaders(history: History, group: str) -> set[str]:
    """Return the nodes that ever said that they lead a group."""
    statuses = (event.value for event in history.lab("status") if isinstance(event.value, dict))
    return {str(one.get("node")) for one in statuses if (one.get("group"), one.get("role")) == (group, "leader")}


def _masters(history: History, name: str) -> set[str]:
    """Return the nodes that answered sends of a group; empty if not all are known. What only a slave lost moves no
    queue's end."""
    sends = history.sends
    of_group = np.array([split_queue(queue)[1] == name for queue in history.queues] + [False], dtype=bool)
    answered = np.unique(sends.node[(sends.type == OK) & of_group[sends.queue]])
    masters = {history.meta.node_at(history.nodes[number]) if number >= 0 else None for number in answered.tolist()}
    return {node for node in masters if node is not None} if None not in masters else set()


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
    is_outvoted = history.meta.elects(name) == "majority" and 2 * group.votes - len(damaged) > len(group.electors)
    return bool(damaged) and not is_outvoted


def _sent_after_losses(history: History, windows: tuple[Window, ...], queue: Int, sender: Int) -> Mask:
    """Where reads are committed, mark the rows that were sent after the last loss of a disk in their group, so that
    nothing excuses their loss.

    In other groups a replica that took over, or that lost the end of its log, may rightly drop what was sent to another
    one at any time.
    """
    if not history.meta.abilities.reads_committed:
        return np.zeros(len(queue), dtype=bool)
    last = np.full(len(history.queues), -1, dtype=np.int64)
    for number, name in enumerate(history.queues):
        group = history.meta.groups.get(split_queue(name)[1])
        if group is not None:
            members = {*group.nodes, *group.electors}
            last[number] = max(
                (w.inject_end for w in windows if _takes_records(w, group) and w.touches(members)), default=-1
            )
    begun = history.events.time[history.sends.invoked[sender]] if len(history.sends) else np.zeros(len(queue), np.int64)
    after: Mask = (sender >= 0) & (begun > last[queue])
    return after


def _dense_ranks(queue: Int, offset: Int, settled: Mask) -> Int:
    """Number the settled offsets of each queue from 0 upwards."""
    rank = np.full(len(queue), -1, dtype=np.int64)
    rows = np.flatnonzero(settled)
    if len(rows):
        q = queue[rows]
        o = offset[rows]
        new = np.ones(len(rows), dtype=bool)
        new[1:] = (q[1:] != q[:-1]) | (o[1:] != o[:-1])
        running = np.cumsum(new) - 1
        first = np.ones(len(rows), dtype=bool)
        first[1:] = q[1:] != q[:-1]
        base = running[first]
        rank[rows] = running - base[np.cumsum(first) - 1]
    return rank


def rerouted(history: History) -> Mask:
    """Mark the sends of which an earlier attempt may have left a record in another queue."""
    marks: Mask = (history.sends.requested_queue < 0) & (history.sends.attempts > 1)
    return marks


def queue_logs(
    history: History, windows: tuple[Window, ...], drain: Drain, recreations: Sequence[Recreation] | None = None
) -> QueueLogs:
    """Build the table of queues, offsets and values of a history. The `recreations` of queues follow from the
    `windows`, unless they are given."""
    sends = history.sends
    reads = history.reads
    entries = history.entries
    values = len(history.values)
    alias = np.array([name.startswith(ALIAS_TOPICS) for name in history.queues], dtype=bool)
    promised_send = promises(history)
    rewound = _rewound(history, windows, promised_send)

    def marked(numbers: npt.NDArray[np.int32]) -> Mask:
        mark = np.zeros(values, dtype=bool)
        mark[numbers[numbers >= 0]] = True
        return mark

    final = drain.final[entries.read]
    entry_queue = reads.queue[entries.read].astype(np.int64)
    promised = marked(sends.value[promised_send])
    sender = np.full(values, -1, dtype=np.int32)
    sender[sends.value[::-1]] = np.arange(len(sends), dtype=np.int32)[::-1]
    queue_by_value = np.full(values + 1, -1, dtype=np.int64)  # by value: its queue; a copy elsewhere is another message
    queue_by_value[sends.value[::-1]] = np.where(sends.queue >= 0, sends.queue, sends.requested_queue)[::-1]
    drained = marked(entries.value[final & (~alias[entry_queue] | (entry_queue == queue_by_value[entries.value]))])

    of_entry = np.flatnonzero((entries.offset >= 0) & ~alias[entry_queue] if len(entries) else np.zeros(0, bool))
    of_send = np.flatnonzero((sends.offset >= 0) & (sends.queue >= 0) & (sends.type == OK))
    queue = np.concatenate([entry_queue[of_entry], sends.queue[of_send].astype(np.int64)])
    offset = np.concatenate([entries.offset[of_entry], sends.offset[of_send]])
    value = np.concatenate([entries.value[of_entry], sends.value[of_send]]).astype(np.int64)
    first, inverse = _distinct(queue, offset, value)
    queue = queue[first]
    offset = offset[first]
    value = value[first]

    entry_row = np.full(len(entries), -1, dtype=np.int64)
    entry_row[of_entry] = inverse[: len(of_entry)]
    send_row = np.full(len(sends), -1, dtype=np.int64)
    send_row[of_send] = inverse[len(of_entry) :]
    observed = np.zeros(len(queue), dtype=bool)
    observed[inverse[: len(of_entry)]] = True
    in_drain = np.zeros(len(queue), dtype=bool)
    in_drain[entry_row[(entry_row >= 0) & final]] = True

    known = value >= 0
    revocable = rewound[queue] & ~_sent_after_losses(history, windows, queue, np.where(known, sender[value], -1))
    holds_promise = known & promised[value]
    was_resent = marked(sends.value[(sends.attempts > 1) & (sends.offset >= 0)]) | history.meta.claims.resends
    if was_resent.any():  # an earlier attempt of the same send was promised nothing
        was_answered = np.zeros(len(queue), dtype=bool)
        was_answered[inverse[len(of_entry) :]] = True
        holds_promise &= was_answered | ~was_resent[value]
    if history.meta.brokers_store_copies:  # its answer names no position, and a new leader may release it at another
        holds_promise &= in_drain | ~drained[value] | marked(sends.value[sends.offset >= 0])[value]
    if recreations is None:
        recreations = find_recreations(history, windows, drained)
    for recreation in recreations:
        is_former = np.isin(value, recreation.former_values)
        holds_promise &= ~is_former
        revocable |= is_former
        rewound[recreation.queue] = True
    # A reader that leaves out the message of an aborted transaction skips nothing, even if another reader has got it.
    may_be_aborted = bool(history.lab("transaction"))
    settled = ~(revocable | may_be_aborted) | in_drain | holds_promise
    real = np.flatnonzero(known)
    same = (queue[real][1:] == queue[real][:-1]) & (offset[real][1:] == offset[real][:-1])
    clashes = real[np.flatnonzero(same) + 1]
    return QueueLogs(
        queue=queue.astype(np.int32),
        offset=offset,
        value=value.astype(np.int32),
        rank=_dense_ranks(queue, offset, settled),
        settled=settled,
        observed=observed,
        holds_promise=holds_promise,
        in_drain=in_drain,
        entry_row=entry_row,
        send_row=send_row,
        promised=promised,
        attempted=marked(sends.value),
        failed=marked(sends.value[sends.type == FAIL]),
        seen=marked(entries.value),
        drained=drained,
        sender=sender,
        alias=alias,
        rewound=rewound,
        revocable=revocable,
        clashes=clashes,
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
