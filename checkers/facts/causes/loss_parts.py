"""Groups a run's lost messages by their evidence, such as the node that acknowledged them, to explain each apart."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Final
from weakref import WeakKeyDictionary

import numpy as np

from checkers.facts.causes.loss_evidence import Loss, is_topic_missing, may_precede, node_of
from checkers.facts.causes.loss_times import LossTimes, loss_times, surviving_sends
from checkers.facts.drain import split_queue
from checkers.facts.facts import Facts
from checkers.facts.leaders.leaderships import Leadership, leaderships
from checkers.facts.leaders.takeovers import log_end
from checkers.facts.queues.message_order import IN_FLIGHT_NS, receipts
from checkers.facts.queues.transactions import transactions_of
from checkers.history.columns import POLL, Int, Mask

Leaders = Sequence[tuple[Leadership, Leadership | None]]


_PARTS: Final[WeakKeyDictionary[Facts, Sequence[Loss]]] = WeakKeyDictionary()


def loss_parts(facts: Facts) -> Sequence[Loss]:
    """Return the acknowledged messages that are lost. Those of one part were acknowledged by the same node, lie in the
    same logs in the end, and were within the reach of the same faults and of the same change of the leader."""
    if facts not in _PARTS:
        _PARTS[facts] = _parts(facts)
    return _PARTS[facts]


def _parts(facts: Facts) -> list[Loss]:
    rows = np.sort(np.concatenate([facts.lost.never_read_sends, facts.lost.read_then_lost_sends]))
    if not len(rows):
        return []
    times = loss_times(facts, rows)
    faults = facts.faults
    begins = sorted(w.inject_begin for w in faults)
    ends = sorted(w.inject_end for w in faults)
    evidence = np.column_stack(
        [
            np.searchsorted(ends, times.stored),
            np.searchsorted(ends, times.gap_begin),
            np.searchsorted(sorted(fault.heal_end for fault in faults), times.last_read),
            np.searchsorted(begins, times.missing_by, side="right"),
            np.searchsorted(begins, times.gone_by, side="right"),
            times.last_read >= 0,
            times.is_displaced,
            facts.is_damaged(rows),
        ]
    ).tolist()
    groups = np.array([facts.group_of(queue) for queue in facts.send_queue[rows].tolist()])
    parts = []
    for group in dict.fromkeys(groups.tolist()):
        mine = np.flatnonzero(groups == group)
        logs = _logs_with(facts, group, rows[mine])
        nodes = facts.history.meta.groups[group].nodes if group in facts.history.meta.groups else ()
        members: dict[tuple[str, Leadership | None, tuple[str, ...], tuple[int, ...]], list[int]] = {}
        for place, (number, (holder, later)) in enumerate(
            zip(mine.tolist(), _holders(facts, group, rows[mine], times.is_displaced[mine]), strict=True)
        ):
            copies = tuple(node for node, has in logs.items() if has[place])
            is_tail = later is not None and may_precede(later, int(times.gone_by[number]), times.is_displaced[number])
            members.setdefault((holder, later, copies, (is_tail, *evidence[number])), []).append(number)
        for (holder, later, copies, _), numbers in members.items():
            is_everywhere = bool(copies) and len(copies) == len(logs) and set(copies) >= set(nodes)
            parts.append(_part(facts, group, holder, later, rows, times, np.array(numbers), in_every_log=is_everywhere))
    return parts


def _part(
    facts: Facts,
    group: str,
    holder: str,
    next_leader: Leadership | None,
    rows: Int,
    times: LossTimes,
    numbers: Int,
    *,
    in_every_log: bool,
) -> Loss:
    """Return the loss of those of the `rows` that have these numbers."""
    sends = facts.history.sends
    time = facts.history.events.time
    answered = time[sends.returned[rows[numbers]]]
    return Loss(
        group=group,
        holder=holder,
        rows=rows[numbers],
        sent=int(time[sends.invoked[rows[numbers]]].min()),
        first_ack=int(answered.min()),
        last_ack=int(answered.max()),
        in_every_log=in_every_log,
        is_anonymous=not facts.history.meta.abilities.acknowledgements_name_node,
        next_leader=next_leader,
        stored=int(times.stored[numbers].max()),
        last_read=int(times.last_read[numbers].max()),
        missing_by=int(times.missing_by[numbers].min()),
        gone_by=int(times.gone_by[numbers].min()),
        gap_begin=int(times.gap_begin[numbers].max()),
        is_displaced=bool(times.is_displaced[numbers].all()),
    )


def _logs_with(facts: Facts, group: str, rows: Int) -> dict[str, Mask]:
    """Mark for each node the sends whose messages its final log holds in their own topic. A copy in an internal topic,
    where a transaction or a timer waits, is none that a reader could get."""
    topics = {split_queue(facts.queue_name(queue)).topic for queue in np.unique(facts.send_queue[rows]).tolist()}
    own = [number for number, name in enumerate(facts.replicas.queue_names) if split_queue(name).topic in topics]
    return {
        dump.node: np.isin(facts.history.sends.value[rows], dump.value[np.isin(dump.queue, own) | (dump.queue < 0)])
        for dump in facts.replicas.final.get(group, ())
    }


def _holders(facts: Facts, group: str, rows: Int, is_displaced: Mask) -> list[tuple[str, Leadership | None]]:
    """Return for each send the node that acknowledged it. If answers name none, that is the node that led during the
    send, with its successor.

    Of two leaders it is the deposed one, unless the message fits into the log of the other: its client had already
    been served there, or no surviving message has taken its position. A leader gives no position twice, so of two lost
    messages with one position the later is from the other leader. A message whose position was taken is also from
    the deposed one if the other's log stood still during the send.
    """
    meta = facts.history.meta
    sends = facts.history.sends
    time = facts.history.events.time
    if meta.abilities.acknowledgements_name_node:
        return [(node_of(facts, node), None) for node in sends.node[rows].tolist()]
    if is_topic_missing(facts, group, meta.groups[group].nodes if group in meta.groups else ()):
        return [("", None)] * len(rows)  # that is one loss, whoever led
    leaders = _with_next_leaders(leaderships(facts, group))
    sent = time[sends.invoked[rows]]
    answered = time[sends.returned[rows]]
    fits = (sends.offset[rows] >= 0) & ~is_displaced
    earliest = np.where(_repeats_position(facts, rows), answered, _last_requests(facts)[rows])
    served = np.where(fits, earliest, _previous_survivors(facts, rows, _kept_by_successors(facts, leaders)))
    for place in np.flatnonzero(is_displaced).tolist():
        if _has_idle_successor(facts, group, leaders, int(sent[place]), int(answered[place]), int(served[place])):
            served[place] = -1
    prolonged = [(_with_last_answers(one, later), later) for one, later in leaders]
    columns = zip(is_displaced.tolist(), sent.tolist(), answered.tolist(), served.tolist(), strict=True)
    return [_leaders_at(prolonged if displaced else leaders, *times) for displaced, *times in columns]


def _has_idle_successor(facts: Facts, group: str, leaders: Leaders, sent: int, answered: int, served: int) -> bool:
    """Tell whether a send met two leaders, and the later one reported the same end of its log before and after it.

    That decides only if the client was last `served` between the two polls that enclose the takeover, so that either
    leader may have served it.
    """
    for leader, later in leaders:
        if later is not None and sent <= leader.last and later.after < served <= later.first:
            answers = [one for one in facts.observed.of_group(group) if one.node == later.node]
            before = [log_end(one) for one in answers if one.time <= sent][-1:]
            after = [log_end(one) for one in answers if answered <= one.asked_at and one.time <= later.last][:1]
            return bool(before) and before == after and None not in before
    return False


def _repeats_position(facts: Facts, rows: Int) -> Mask:
    """Mark those of the sends that were answered with a position which another of them had got before."""
    sends = facts.history.sends
    queue = facts.send_queue[rows]
    offset = sends.offset[rows]
    order = np.lexsort((sends.returned[rows], offset, queue))
    repeats = np.zeros(len(rows), dtype=bool)
    repeats[order[1:]] = (np.diff(queue[order]) == 0) & (np.diff(offset[order]) == 0)
    return repeats


def _last_requests(facts: Facts) -> Int:
    """Return for each send when it began, or in a transaction when the last send of that began."""
    begun: Int = facts.history.events.time[facts.history.sends.invoked]
    for transaction in transactions_of(facts):
        rows = [part.row for part in transaction.parts]
        begun[rows] = begun[rows].max()
    return begun


def _with_last_answers(leader: Leadership, later: Leadership | None) -> Leadership:
    """Return a leadership, prolonged if it went on beside the next one. Such a node may report that it is deposed a
    moment before it stops acknowledging, as a broker of Kafka does."""
    is_deposed = later is not None and later.first <= leader.last
    return replace(leader, before=leader.before + IN_FLIGHT_NS) if is_deposed else leader


def _kept_by_successors(facts: Facts, leaders: Leaders) -> Int:
    """Return the surviving sends, without those that may only have survived because a consumer removed them from a
    deposed leader."""
    history = facts.history
    survivors = surviving_sends(facts)
    if not history.meta.claims.consuming_removes:
        return survivors
    sent, read = receipts(history)
    asked = history.events.time[history.reads.invoked[read]]
    is_proof = history.reads.kind[read] == POLL
    for leader, later in leaders:
        if later is not None and later.first <= leader.last:
            is_proof &= (asked < later.after) | (asked > leader.before)
    kept: Int = survivors[
        np.isin(survivors, sent[is_proof]) | facts.logs.in_final_read_by_value[history.sends.value[survivors]]
    ]
    return kept


def _previous_survivors(facts: Facts, rows: Int, survivors: Int) -> Int:
    """Return for each send when its client began its last surviving send to the same queue before it, or -1."""
    sends = facts.history.sends
    client = (facts.send_queue + 1) * 2**32 + sends.process
    begun = np.append(facts.history.events.time[sends.invoked], -1)
    previous = np.full(len(rows), -1, dtype=np.int64)
    for one in np.unique(client[rows]).tolist():
        own = survivors[client[survivors] == one]
        is_mine = client[rows] == one
        places = np.searchsorted(own, rows[is_mine])
        previous[is_mine] = begun[np.append(-1, own)[places]]
    return previous


def _with_next_leaders(all_leaders: Sequence[Leadership]) -> Leaders:
    """Return the leaderships in the order in which they ended, each with the first of another node that outlasted
    it."""
    by_end = sorted(all_leaders, key=lambda leader: (leader.last, leader.term))
    return [
        (leader, next((later for later in by_end[number:] if later.node != leader.node), None))
        for number, leader in enumerate(by_end)
    ]


def _leaders_at(leaders: Leaders, sent: int, answered: int, served: int) -> tuple[str, Leadership | None]:
    """Return the node that led during a send, and its successor. Of several it is the first whose successor cannot
    have led yet at the time `served`."""
    during = [(one.node, later) for one, later in leaders if one.after <= answered and sent <= one.before]
    for node, later in during:
        if later is None or served <= (later.after or later.first):
            return node, later
    return during[-1] if during else ("", None)
