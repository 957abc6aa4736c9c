"""Finds out which node acknowledged some lost messages, which node became leader without them, and why it lacked them.

The explanations of a loss build on this evidence. A function returns None if the history does not prove its answer.
"""

import re
from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace
from typing import Final

import numpy as np

from checkers.facts.causes.loss_times import kept_only_elsewhere, surviving_sends
from checkers.facts.facts import Facts
from checkers.facts.faults.fault_effects import STOPS_WORK, TAKES_COPIES, Effect
from checkers.facts.faults.nemesis_events import Proof
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.leaders.leaderships import Leadership, leaderships
from checkers.facts.queues.message_order import IN_FLIGHT_NS, receipts
from checkers.facts.service.serving_conditions import merge_spans, surely_disconnected, surely_down
from checkers.history.columns import NEVER, OK, POLL, Int, Mask, mask_of

BEHIND_NS: Final = 2_000_000_000
"""How far a connected replica may lag behind its leader. If it lacks older messages, slowness is not the reason."""


@dataclass(frozen=True, slots=True, eq=False)
class Loss:
    """Lost messages of one group that the node `holder` had acknowledged (empty if the node is not known).

    `rows` are their rows in `Sends`. The first was sent at `sent`; the first acknowledgement came at `first_ack`, the
    last at `last_ack`. `in_every_log` is set if all logs still hold the messages, so that only consumers cannot reach
    them.

    If acknowledgements name no node (`is_anonymous`), `holder` is the node that called itself the leader at their time,
    and `next_leader` the other node that did so after it.

    The other times are those of `LossTimes`, each as it holds for all the messages.
    """

    group: str
    holder: str
    rows: Int
    sent: int
    first_ack: int
    last_ack: int
    in_every_log: bool = False
    is_anonymous: bool = False
    next_leader: Leadership | None = None
    stored: int = 0
    last_read: int = -1
    missing_by: int = int(NEVER)
    gone_by: int = int(NEVER)
    gap_begin: int = 0
    is_displaced: bool = False

    @property
    def acknowledger(self) -> str:
        """Return the node that certainly acknowledged the messages; empty if no answer names it."""
        return "" if self.is_anonymous else self.holder


@dataclass(frozen=True, slots=True)
class Successor:
    """The next leader, from `since` on, whose log ended where the lost messages begin.

    `by_hand` is set if an operator promoted it. Otherwise it may have `reported` its new role long before the clients
    found it.
    """

    node: str
    since: int
    by_hand: bool
    reported: int = int(NEVER)


def joined_loss(parts: Sequence[Loss]) -> Loss:
    """Return one loss with the messages of several that have the same group, holder and next leader."""
    return replace(
        parts[0],
        rows=np.sort(np.concatenate([part.rows for part in parts])),
        sent=min(part.sent for part in parts),
        first_ack=min(part.first_ack for part in parts),
        last_ack=max(part.last_ack for part in parts),
        stored=max(part.stored for part in parts),
        last_read=max(part.last_read for part in parts),
        missing_by=min(part.missing_by for part in parts),
        gone_by=min(part.gone_by for part in parts),
        gap_begin=max(part.gap_begin for part in parts),
        is_displaced=all(part.is_displaced for part in parts),
    )


def may_have_taken(fault: RecordedFault, loss: Loss) -> bool:
    """Tell whether a fault struck at a time when it can have cut these messages off the end of a log: after all were
    stored, and before the log went on without any of them. No reader got one of them after its healing."""
    is_read_later = fault.heal_seen and fault.heal_end < loss.last_read
    is_in_time = loss.stored <= fault.inject_end and fault.inject_begin <= loss.gone_by
    return fault.is_injection_proven and is_in_time and not is_read_later


def faults_in_reach(
    facts: Facts, loss: Loss, effects: Collection[Effect], nodes: Collection[str]
) -> list[RecordedFault]:
    """Return the faults with one of these effects that hit one of these nodes and `may_have_taken` the messages, in the
    order of time."""
    faults = [w for w in facts.faults if w.has(*effects) and w.touches(nodes) and may_have_taken(w, loss)]
    return sorted(faults, key=lambda fault: fault.inject_begin)


def may_precede(leader: Leadership, gone_by: int, is_displaced: bool) -> bool:
    """Tell whether a node may have begun to lead by the time `gone_by`. Its status may lag behind, if positions show
    that the log was replaced."""
    return leader.after - (IN_FLIGHT_NS if is_displaced else 0) <= gone_by


def copies_in_logs(facts: Facts, loss: Loss) -> dict[str, int]:
    """Return how many of the lost messages each node has in its log in the end; nodes without any are left out."""
    lost = np.zeros(len(facts.history.values), dtype=bool)
    lost[facts.history.sends.value[loss.rows]] = True
    known = {dump.node: dump.value[dump.value >= 0] for dump in facts.replicas.final.get(loss.group, ())}
    return {node: count for node, held in known.items() if (count := len(np.unique(held[lost[held]])))}


def share_queue_offset(facts: Facts, group: str) -> Mask:
    """Return a mask of the values whose offset in their queue also belongs to another record of the same log.

    A broker assigns offsets twice if it continues from an index that is shorter than its log. It has not done so if
    its own log has the offset once: then a follower has kept a record that the broker lost.
    """
    mask = np.zeros(len(facts.history.values), dtype=bool)
    is_assigned_once = mask.copy()
    for dump in facts.replicas.final.get(group, ()):
        rows = np.flatnonzero((dump.queue >= 0) & (dump.queue_offset >= 0))
        order = rows[np.lexsort((dump.queue_offset[rows], dump.queue[rows]))]
        same = (np.diff(dump.queue[order]) == 0) & (np.diff(dump.queue_offset[order]) == 0)
        values = dump.value[np.concatenate([order[1:][same], order[:-1][same]])]
        mask[values[values >= 0]] = True
        answered = facts.history.sends.value[_answered_by(facts, dump.node)]
        is_assigned_once[np.setdiff1d(np.intersect1d(answered, dump.value[rows]), values)] = True
    return mask & ~is_assigned_once


def node_of(facts: Facts, number: int) -> str:
    """Return the name of the node with this number in the columns; empty if the run does not say which node it is."""
    history = facts.history
    return (history.meta.node_at(history.nodes[number]) or "") if number >= 0 else ""


def _answered_by(facts: Facts, node: str) -> Mask:
    """Return a mask of the sends that a node answered with ok and an offset."""
    sends = facts.history.sends
    numbers = [number for number in range(len(facts.history.nodes)) if node_of(facts, number) == node]
    mask: Mask = (sends.type == OK) & (sends.offset >= 0) & (sends.queue >= 0) & np.isin(sends.node, numbers)
    return mask


def successor(facts: Facts, loss: Loss, after: int | None = None) -> Successor | None:
    """Return the next leader, if the offsets that it assigned prove that its log lacked the lost messages.

    In each of their queues its log must have ended before them, and after every surviving message that the former
    leader had acknowledged. `after` is the time at which the former leader itself lost the messages; it may then be the
    next leader, too.
    """
    sends = facts.history.sends
    time = facts.history.events.time
    answered_by_holder = _answered_by(facts, loss.holder)
    # An offset that was assigned twice does not show where a log ended.
    shared_offset = share_queue_offset(facts, loss.group)
    known = (
        (sends.type == OK) & (sends.offset >= 0) & (sends.queue >= 0) & (sends.node >= 0) & ~shared_offset[sends.value]
    )
    queues = np.unique(sends.queue[known])
    known &= np.isin(sends.queue, [queue for queue in queues.tolist() if facts.group_of(queue) == loss.group])
    if after is None:
        term = int(facts.send_term[loss.rows].max())
        later = (facts.send_term > term) if term >= 0 else time[sends.invoked] > loss.sent
        answered_later = known & ~answered_by_holder & later
    else:
        later = time[sends.invoked] > after
        answered_later = known & later
    answers = np.flatnonzero(answered_later)
    if not loss.holder or not answered_by_holder[loss.rows].all() or not len(answers):
        return None
    answer_times = time[sends.returned[answers]]
    first = int(answers[np.argmin(answer_times)])
    node = node_of(facts, int(sends.node[first]))
    kept_by_holder = _kept_by(facts, loss.holder) & ~later
    first_answer = int(time[sends.returned[first]])
    if node == loss.holder and not proven_faults(facts, TAKES_COPIES, [node], first_answer):
        kept_by_holder &= ~_only_on_other_replicas(facts, loss.group, node)
    if not node or not _ends_before_the_loss(
        facts, loss, kept_by_holder, answered_later, answered_later & _answered_by(facts, node), later
    ):
        return None
    found = successor_from(facts, node, first_answer)
    return found if found.by_hand else replace(found, reported=_first_report(facts, loss, found))


def _first_report(facts: Facts, loss: Loss, next_leader: Successor) -> int:
    """Return when the next leader first reported the leadership in which it began to answer; NEVER if it did not, or
    if that leadership is older than the holder's."""
    leaders = [one for one in leaderships(facts, loss.group) if one.first < next_leader.since]
    of_holder = max(
        (one.first for one in leaders if one.node == loss.holder and one.first < loss.sent), default=loss.sent
    )
    own = [one for one in leaders if one.node == next_leader.node and next_leader.since <= one.before]
    return max((one.first for one in own if one.first > of_holder), default=int(NEVER))


def since_first_report(facts: Facts, loss: Loss, next_leader: Successor) -> Successor:
    """Return the next leader from the time at which it began to call itself so, if that was after the first lost
    message. Its first acknowledgement comes much later if the clients stay with the deposed leader."""
    own = [one for one in leaderships(facts, loss.group) if one.node == next_leader.node]
    reports = [one.first for one in own if loss.sent < one.first < next_leader.since <= one.before]
    return replace(next_leader, since=min(reports, default=next_leader.since))


def reported_successor(facts: Facts, loss: Loss) -> Successor | None:
    """Return the node that called itself the leader after the holder, if the lost messages are the last ones from
    before its time."""
    if (leader := loss.next_leader) is None:
        return None
    if may_precede(leader, loss.gone_by, loss.is_displaced) or _went_on_without_holder(facts, loss, leader):
        return successor_from(facts, leader.node, leader.first)
    return None


def _went_on_without_holder(facts: Facts, loss: Loss, successor: Leadership) -> bool:
    """Tell whether the queue went on while the holder was down, which it stayed until the successor's report. That
    shows without positions that the report has lagged behind."""
    spans = surely_down(facts, loss.holder)
    return any(begin + IN_FLIGHT_NS <= loss.gone_by <= successor.after <= end for begin, end in spans)


def led_again(facts: Facts, loss: Loss, fault: RecordedFault) -> bool:
    """Tell whether the holder was the first to lead after a fault that hit it."""
    return loss.holder in fault.targets and first_leader_after(facts, loss.group, fault) == loss.holder


def first_leader_after(facts: Facts, group: str, fault: RecordedFault) -> str:
    """Return the node that led first after a fault had struck; empty if none did."""
    for leader in leaderships(facts, group):
        if leader.last > (fault.heal_begin if leader.node in fault.targets else fault.inject_end):
            return leader.node
    return ""


def _survivors(facts: Facts, group: str) -> Int:
    """Return the rows of the acknowledged sends of a group whose messages are not proven to be lost."""
    queues = [queue for queue in range(len(facts.history.queues)) if facts.group_of(queue) == group]
    survived = facts.is_acknowledged_by_send & np.isin(facts.send_queue, queues) & ~kept_only_elsewhere(facts)
    survived[facts.lost.never_read_sends] = survived[facts.lost.read_then_lost_sends] = False
    return np.flatnonzero(survived)


def successor_from(facts: Facts, node: str, first_answer: int) -> Successor:
    """Return a node as the leader from its promotion on, or else from its first answer as the leader."""
    promoted = [
        fault
        for fault in facts.faults
        if fault.has(Effect.PROMOTES)
        and node in fault.targets
        and fault.is_injection_proven
        and fault.inject_begin <= first_answer
    ]
    since = max((fault.inject_end for fault in promoted), default=first_answer)
    return Successor(node, min(since, first_answer), bool(promoted))


def _ends_before_the_loss(
    facts: Facts, loss: Loss, kept_by_holder: Mask, answered_later: Mask, answered_by_successor: Mask, later: Mask
) -> bool:
    """Tell whether the next leader assigned the offsets of the lost messages again, and none of a message that is kept.

    Messages that were stored later but got no response take their offsets from the dumps of the logs.
    """
    sends = facts.history.sends
    unanswered = np.zeros(len(facts.history.values), dtype=bool)
    unanswered[sends.value[later & (sends.type != OK)]] = True
    unanswered &= ~share_queue_offset(facts, loss.group)
    dumps = facts.replicas.final.get(loss.group, ())
    for queue in np.unique(sends.queue[loss.rows]).tolist():
        in_queue = sends.queue == queue
        # Sends that began after the first answer may have met a log that another fault had shortened.
        first_answer = sends.returned[answered_later & in_queue].min(initial=len(facts.history))
        answered_offsets = sends.offset[answered_later & in_queue & (sends.invoked < first_answer)]
        unanswered_offsets = [
            dump.queue_offset[(dump.queue == queue) & (dump.value >= 0) & unanswered[dump.value]] for dump in dumps
        ]
        later_offsets = np.concatenate([answered_offsets, *unanswered_offsets])
        if not len(later_offsets):
            return False
        successor_offsets = sends.offset[answered_by_successor & in_queue & (sends.invoked < first_answer)]
        if len(successor_offsets) and int(successor_offsets.min()) != int(answered_offsets.min()):
            return False  # it held more than a later leader did
        if not _is_beyond(facts, loss, queue, int(later_offsets.min()), kept_by_holder):
            return False
    return True


def _is_beyond(facts: Facts, loss: Loss, queue: int, end: int, kept_by_holder: Mask) -> bool:
    """Tell whether a log whose queue ends at the offset `end` lacks all lost messages of it, and none that is kept."""
    sends = facts.history.sends
    lost = sends.offset[loss.rows[sends.queue[loss.rows] == queue]]
    return bool((lost >= end).all() and (sends.offset[kept_by_holder & (sends.queue == queue)] < end).all())


def _kept_by(facts: Facts, node: str) -> Mask:
    """Return a mask of the sends that a node acknowledged with an offset, and whose messages survived."""
    return _answered_by(facts, node) & mask_of(surviving_sends(facts), len(facts.history.sends))


def _only_on_other_replicas(facts: Facts, group: str, node: str) -> Mask:
    """Return a mask of the sends whose messages another replica has in the end, and this node's whole log lacks. They
    may have survived on a replica that diverged, so they do not tell where the log of this node ended."""
    values = facts.history.sends.value
    dumps = facts.replicas.final.get(group, ())
    own = next((dump for dump in dumps if dump.node == node and dump.problem is None), None)
    if own is None:
        return np.zeros(len(values), dtype=bool)
    return np.isin(values, np.setdiff1d(np.concatenate([dump.value for dump in dumps]), own.value))


def only_other_replica(facts: Facts, loss: Loss, nodes: Sequence[str], fault: RecordedFault) -> Successor | None:
    """Return the only other replica of a group whose leader lost its disk, if its log ends where the loss begins.

    This serves as evidence if no node became leader afterwards.
    """
    other_nodes = [node for node in nodes if node != loss.holder]
    dump = next((dump for dump in facts.replicas.final.get(loss.group, ()) if [dump.node] == other_nodes), None)
    if dump is None or dump.problem is not None:
        return None
    kept = _kept_by(facts, loss.holder)
    for queue in np.unique(facts.history.sends.queue[loss.rows]).tolist():
        if not _is_beyond(facts, loss, queue, int(dump.queue_offset[dump.queue == queue].max(initial=-1)) + 1, kept):
            return None
    return Successor(dump.node, fault.inject_end, by_hand=False)


def fatal_fault(facts: Facts, loss: Loss, effects: Collection[Effect] = STOPS_WORK) -> RecordedFault | None:
    """Return the first fault in reach of the lost messages that stopped the node which had acknowledged them."""
    faults = faults_in_reach(facts, loss, effects, [loss.holder])
    return next((fault for fault in faults if loss.holder in fault.targets), None)


def proven_faults(facts: Facts, effects: Collection[Effect], nodes: Collection[str], since: int) -> list[RecordedFault]:
    """Return the proven faults with one of these effects that hit one of these nodes after the time `since`."""
    return [
        fault
        for fault in facts.faults
        if fault.has(*effects) and fault.is_injection_proven and fault.inject_end >= since and fault.touches(nodes)
    ]


def _has_survivors(facts: Facts, group: str, fault: RecordedFault) -> bool:
    """Tell whether a message from before a fault has outlasted it. Where consuming removes messages, one that consumers
    last received before the node's return has not."""
    history = facts.history
    time = facts.history.events.time
    rows = _survivors(facts, group)
    rows = rows[time[history.sends.returned[rows]] < fault.inject_begin]
    if not history.meta.claims.consuming_removes:
        return bool(len(rows))
    sent, read = receipts(history)
    is_later = (history.reads.kind[read] == POLL) & (time[history.reads.returned[read]] > fault.heal_begin)
    return bool((np.isin(rows, sent[is_later]) | facts.logs.in_final_read_by_value[history.sends.value[rows]]).any())


def emptying_restart(facts: Facts, loss: Loss, nodes: Sequence[str]) -> tuple[RecordedFault, str] | None:
    """Return a fault that ended a node's process, and that node, if it was the first to lead afterwards and nothing
    is left of all that the group had acknowledged before the fault. A node that reports how much it holds must have
    reported less, before a later fault ended it again."""
    reporting = {status.node for status in facts.observed.of_group(loss.group) if status.end}
    for fault in reversed(faults_in_reach(facts, loss, [Effect.ENDS_PROCESS, Effect.RESTARTS_PROCESS], nodes)):
        node = nodes[0] if len(nodes) == 1 else first_leader_after(facts, loss.group, fault)
        if node not in fault.targets or not fault.heal_seen or _has_survivors(facts, loss.group, fault):
            continue
        later = proven_faults(facts, [Effect.ENDS_PROCESS], [node], fault.heal_end)
        until = min((step.inject_end for step in later), default=int(NEVER))
        if node not in reporting or have_shrunk(facts, loss.group, [node], fault.inject_begin, until):
            return fault, node
    return None


def have_shrunk(facts: Facts, group: str, nodes: Sequence[str], since: int, until: int = int(NEVER)) -> bool:
    """Tell whether each of these nodes reported between two times that it holds less than it had reported."""
    most: dict[str, int] = {}
    shrunk = set()
    for status in facts.observed.of_group(group):
        if status.end is not None:
            most[status.node] = max(most.get(status.node, 0), status.end)
            if since < status.time <= until and status.end < most[status.node]:
                shrunk.add(status.node)
    return shrunk.issuperset(nodes)


def is_topic_missing(facts: Facts, group: str, nodes: Sequence[str]) -> bool:
    """Tell whether in the end every node of a group answered that the topic does not exist."""
    dumps = [event.value for event in facts.history.lab("dump") if isinstance(event.value, dict)]
    missing = {dump.get("node"): dump.get("topic_missing") is True for dump in dumps if dump.get("group") == group}
    return bool(missing) and all(missing.get(node) for node in nodes if node not in facts.drain.excluded)


def destroys_disk(fault: RecordedFault | None) -> bool:
    """Tell whether a fault destroyed the disks of its targets. A node that merely leaves its group keeps its disk."""
    return fault is not None and fault.has(Effect.LOSES_STORE)


def disks_lost(facts: Facts, loss: Loss, nodes: Collection[str]) -> dict[str, RecordedFault]:
    """Return those of the nodes whose disks were destroyed in reach of the lost messages, in the order of time, each
    with the first fault that did it."""
    first: dict[str, RecordedFault] = {}
    for fault in faults_in_reach(facts, loss, [Effect.LOSES_STORE], nodes):
        first |= {node: fault for node in fault.targets if node in nodes and node not in first}
    return first


def may_have_lost_disk(facts: Facts, node: str, before: int, since: int) -> bool:
    """Tell whether a fault may have destroyed data that a node wrote between the times `since` and `before`.

    A fault from which the node had recovered before `since` destroyed only older data.
    """
    return any(
        fault.has(*TAKES_COPIES)
        and fault.touches([node])
        and fault.inject_begin <= before
        and not (fault.heal_seen and fault.healed is Proof.TRUE and fault.heal_end < since)
        for fault in facts.faults
    )


@dataclass(frozen=True, slots=True)
class AbsenceReason:
    """Why a node did not have the lost messages: `how` is one of three words.

    `down`: it did not run from `since` on. `apart`: it could not reach the node that had them from `since` on.
    `behind`: it was connected, but all messages were acknowledged so late that they may not have been replicated yet.
    """

    how: str
    since: int
    until: int = int(NEVER)  # when the node ran or could be reached again


def absence_reason(facts: Facts, loss: Loss, node: str, until: int) -> AbsenceReason | None:
    """Return why a node did not have the lost messages at the time `until`, when their holder could no longer replicate
    them; None if the history shows no reason."""
    down = surely_down(facts, node)
    apart = surely_disconnected(facts, loss.holder, node)
    for how, spans in (("down", down), ("apart", merge_spans([*down, *apart]))):
        for begin, end in spans:
            if begin - BEHIND_NS <= loss.first_ack and begin < until <= end:
                return AbsenceReason(how, begin, end)
    return AbsenceReason("behind", loss.first_ack) if until - loss.first_ack <= BEHIND_NS else None


_KEPT: Final = re.compile(r'"event":"tail-kept".*?"path":"((?:[^"\\\\]|\\\\.)*)"')


def truncated_messages_file(facts: Facts, node: str) -> str:
    """Return the file in which a node saved the messages that it truncated from its log, relative to the run's folder.

    The name comes from the node's log (event `tail-kept`). It is empty if the node logged none.
    """
    for event in facts.history.lab("log-pattern"):
        if isinstance(event.value, dict) and event.value.get("node") == node:
            match = _KEPT.search(str(event.value.get("line")))
            if match is not None:
                _, nodes, below = match[1].rpartition("/nodes/")
                return f"nodes/{below}" if nodes else match[1]
    return ""


def next_leader(facts: Facts, loss: Loss) -> Successor | None:
    """Return the node that took over without the lost messages, or None."""
    if loss.is_anonymous:  # acknowledgements name no node, so only the nodes' own reports show who led
        return reported_successor(facts, loss)
    return successor(facts, loss)
