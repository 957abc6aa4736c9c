"""Finds evidence for how messages were lost: which node acknowledged them, which node became leader without them,
and why that node did not have them. A function returns None if the history does not prove its answer.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from typing import Final

import numpy as np

from checkers.facts.facts import Facts
from checkers.facts.fault_effects import TAKES_COPIES, Effect
from checkers.facts.fault_windows import Proof, Window
from checkers.facts.leaderships import Leadership, leaderships
from checkers.facts.serving_conditions import is_process_fault, merge_spans, surely_disconnected, surely_down
from checkers.history.columns import OK, Int, Mask

BEHIND_NS: Final = 2_000_000_000
"""How far a connected replica may lag behind its leader. If it lacks older messages, slowness is not the reason."""

IN_FLIGHT_NS: Final = 1_000_000_000
"""An acknowledgement that was on its way when a fault struck reaches its client at most this much later."""


@dataclass(frozen=True, slots=True, eq=False)
class Loss:
    """Lost messages of one group that the node `holder` had acknowledged (empty if the node is not known).

    `rows` are their rows in `Sends`. The first was sent at `sent`; the first acknowledgement came at `first_ack`, the
    last at `last_ack`. `in_every_log` is set if all logs still hold the messages, so that only consumers cannot reach
    them.

    If acknowledgements name no node (`is_anonymous`), `holder` is the node that called itself the leader at their time,
    and `next_leader` the other node that did so after it.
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

    @property
    def acknowledger(self) -> str:
        """Return the node that certainly acknowledged the messages; empty if no answer names it."""
        return "" if self.is_anonymous else self.holder


@dataclass(frozen=True, slots=True)
class Successor:
    """The next leader, from `since` on, whose log ended where the lost messages begin.

    `by_hand` is set if an operator promoted it.
    """

    node: str
    since: int
    by_hand: bool


def losses(facts: Facts) -> list[Loss]:
    """Return the acknowledged messages that are lost, grouped by the node that acknowledged them, the largest loss
    first.

    Messages that all logs still hold are a separate loss, since they have another cause.
    """
    lost_rows = np.concatenate([facts.lost.lost, facts.lost.vanished])
    sends, time = facts.history.sends, facts.history.events.time
    in_all_logs = {group: in_every_log(facts, group) for group in facts.replicas.final} if len(lost_rows) else {}
    is_anonymous = not facts.history.meta.abilities.acknowledgements_name_node
    leaders: dict[str, list[tuple[Leadership, Leadership | None]]] = {}
    rows_by_holder: dict[tuple[str, str, bool, Leadership | None], list[int]] = {}
    for row in np.sort(lost_rows).tolist():
        group = facts.group_of(int(facts.send_queue[row]))
        holder, next_leader = node_of(facts, int(sends.node[row])), None
        if is_anonymous:
            if group not in leaders:
                nodes = facts.history.meta.groups[group].nodes if group in facts.history.meta.groups else ()
                is_gone = is_topic_missing(facts, group, nodes)  # that is one loss, whoever led
                leaders[group] = [] if is_gone else _with_next_leaders(leaderships(facts, group))
            holder, next_leader = _leaders_at(leaders[group], time[sends.invoked[row]], time[sends.returned[row]])
        hidden = group in in_all_logs and bool(in_all_logs[group][sends.value[row]])
        rows_by_holder.setdefault((group, holder, hidden, next_leader), []).append(row)
    result = []
    for (group, holder, hidden, next_leader), holder_rows in rows_by_holder.items():
        rows = np.array(holder_rows, dtype=np.int64)
        sent, answered = time[sends.invoked[rows]], time[sends.returned[rows]]
        times = int(sent.min()), int(answered.min()), int(answered.max())
        result.append(Loss(group, holder, rows, *times, hidden, is_anonymous, next_leader))
    return sorted(result, key=lambda loss: (-len(loss.rows), loss.group, loss.holder, loss.in_every_log))


def _with_next_leaders(all_leaders: Sequence[Leadership]) -> list[tuple[Leadership, Leadership | None]]:
    """Return the leaderships in the order in which they ended, each with the first of another node that outlasted
    it."""
    by_end = sorted(all_leaders, key=lambda leader: (leader.last, leader.term))
    return [
        (leader, next((later for later in by_end[number:] if later.node != leader.node), None))
        for number, leader in enumerate(by_end)
    ]


def _leaders_at(
    leaders: Sequence[tuple[Leadership, Leadership | None]], sent: int, answered: int
) -> tuple[str, Leadership | None]:
    """Return the node that led during a send, and its successor. Of two leaders it is the one that was deposed."""
    during = ((one.node, later) for one, later in leaders if one.after <= answered and sent <= one.before)
    return next(during, ("", None))


def in_every_log(facts: Facts, group: str) -> Mask:
    """Return a mask of the values that the log of every node of a group holds. If consumers miss one, an index skips
    it."""
    nodes = facts.history.meta.groups[group].nodes if group in facts.history.meta.groups else ()
    dumped_nodes = {dump.node for dump in facts.replicas.final.get(group, ())}
    count = len(facts.history.values)
    everywhere: Mask = facts.replicas.holders(group, count) == len(dumped_nodes)
    return everywhere if dumped_nodes and dumped_nodes >= set(nodes) else np.zeros(count, dtype=bool)


def copies_in_logs(facts: Facts, loss: Loss) -> dict[str, int]:
    """Return how many of the lost messages each node has in its log in the end; nodes without any are left out."""
    lost = np.zeros(len(facts.history.values), dtype=bool)
    lost[facts.history.sends.value[loss.rows]] = True
    return {
        dump.node: count
        for dump in facts.replicas.final.get(loss.group, ())
        if (count := len(np.unique(dump.value[(dump.value >= 0) & lost[dump.value]])))
    }


def share_queue_offset(facts: Facts, group: str) -> Mask:
    """Return a mask of the values whose offset in their queue also belongs to another record of the same log.

    A broker assigns offsets twice if it continues from an index that is shorter than its log.
    """
    mask = np.zeros(len(facts.history.values), dtype=bool)
    for dump in facts.replicas.final.get(group, ()):
        rows = np.flatnonzero((dump.queue >= 0) & (dump.queue_offset >= 0))
        order = rows[np.lexsort((dump.queue_offset[rows], dump.queue[rows]))]
        same = (np.diff(dump.queue[order]) == 0) & (np.diff(dump.queue_offset[order]) == 0)
        values = dump.value[np.concatenate([order[1:][same], order[:-1][same]])]
        mask[values[values >= 0]] = True
    return mask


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

    In every queue its log must have ended exactly where the loss begins: all messages with lower offsets that the
    former leader acknowledged are there, and all with higher offsets are lost. A loss with gaps, or one that begins
    after a surviving message, has another cause. `after` is the time at which the former leader itself lost the
    messages; it may then be the next leader, too.
    """
    sends, time = facts.history.sends, facts.history.events.time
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
    promised_by_holder = answered_by_holder & facts.promised & ~later
    answers = np.flatnonzero(answered_later)
    if not loss.holder or not bool(promised_by_holder[loss.rows].all()) or not len(answers):
        return None
    first = int(answers[np.argmin(time[sends.returned[answers]])])
    node = node_of(facts, int(sends.node[first]))
    if not node or not _begins_where_the_loss_does(
        facts, loss, promised_by_holder, answered_later, answered_later & _answered_by(facts, node), later
    ):
        return None
    return _successor_from(facts, node, int(time[sends.returned[first]]))


def reported_successor(facts: Facts, loss: Loss) -> Successor | None:
    """Return the node that called itself the leader after the holder, if the lost messages are the last ones from
    before its time."""
    if loss.next_leader is None or not _is_tail(facts, loss, loss.next_leader.after - IN_FLIGHT_NS):
        return None
    return _successor_from(facts, loss.next_leader.node, loss.next_leader.first)


def led_again(facts: Facts, loss: Loss, fault: Window) -> bool:
    """Tell whether the holder was the first to lead after a fault that hit it, and lost just its last messages."""
    is_back = loss.holder in fault.targets and _first_leader_after(facts, loss.group, fault) == loss.holder
    return is_back and _is_tail(facts, loss, fault.inject_begin)


def _first_leader_after(facts: Facts, group: str, fault: Window) -> str:
    """Return the node that led first after a fault had struck; empty if none did."""
    for leader in leaderships(facts, group):
        if leader.last > (fault.heal_begin if leader.node in fault.targets else fault.inject_end):
            return leader.node
    return ""


def _is_tail(facts: Facts, loss: Loss, until: int) -> bool:
    """Tell whether no message survived that was sent after a lost one, and acknowledged before the time `until`."""
    sends, time = facts.history.sends, facts.history.events.time
    rows = _survivors(facts, loss.group)
    return not ((time[sends.invoked[rows]] > loss.first_ack) & (time[sends.returned[rows]] < until)).any()


def _survivors(facts: Facts, group: str) -> Int:
    """Return the rows of the acknowledged sends of a group whose messages are not proven to be lost."""
    queues = [queue for queue in range(len(facts.history.queues)) if facts.group_of(queue) == group]
    survived = facts.promised & np.isin(facts.send_queue, queues)
    survived[facts.lost.lost] = survived[facts.lost.vanished] = False
    return np.flatnonzero(survived)


def _successor_from(facts: Facts, node: str, first_answer: int) -> Successor:
    """Return a node as the leader from its promotion on, or else from its first answer as the leader."""
    promoted = [
        window
        for window in facts.windows
        if window.has(Effect.PROMOTES)
        and node in window.targets
        and window.injected.holds
        and window.inject_begin <= first_answer
    ]
    since = max((window.inject_end for window in promoted), default=first_answer)
    return Successor(node, min(since, first_answer), bool(promoted))


def _begins_where_the_loss_does(
    facts: Facts, loss: Loss, promised_by_holder: Mask, answered_later: Mask, answered_by_successor: Mask, later: Mask
) -> bool:
    """Tell whether in each queue exactly those messages are lost whose offsets the next leader assigned again.

    Messages that were stored later but got no response take their offsets from the dumps of the logs.
    """
    sends = facts.history.sends
    unanswered = np.zeros(len(facts.history.values), dtype=bool)
    unanswered[sends.value[later & (sends.type != OK)]] = True
    unanswered &= ~share_queue_offset(facts, loss.group)
    dumps = facts.replicas.final.get(loss.group, ())
    lost = np.zeros(len(sends), dtype=bool)
    lost[loss.rows] = True
    for queue in np.unique(sends.queue[promised_by_holder]).tolist():
        in_queue = sends.queue == queue
        answered_offsets = sends.offset[answered_later & in_queue]
        unanswered_offsets = [
            dump.queue_offset[(dump.queue == queue) & (dump.value >= 0) & unanswered[dump.value]] for dump in dumps
        ]
        later_offsets = np.concatenate([answered_offsets, *unanswered_offsets])
        if not len(later_offsets):
            if bool((lost & in_queue).any()):
                return False
            continue
        end = int(later_offsets.min())
        successor_offsets = sends.offset[answered_by_successor & in_queue]
        if len(successor_offsets) and int(successor_offsets.min()) != int(answered_offsets.min()):
            return False  # it held more than a later leader did
        if not np.array_equal(lost[promised_by_holder & in_queue], sends.offset[promised_by_holder & in_queue] >= end):
            return False
    return True


def only_other_replica(facts: Facts, loss: Loss, nodes: Sequence[str], fault: Window) -> Successor | None:
    """Return the only other replica of a group whose leader lost its disk, if its log ends where the loss begins.

    This serves as evidence if no node became leader afterwards.
    """
    other_nodes = [node for node in nodes if node != loss.holder]
    dump = next((dump for dump in facts.replicas.final.get(loss.group, ()) if [dump.node] == other_nodes), None)
    if dump is None or dump.problem is not None:
        return None
    sends = facts.history.sends
    promised_by_holder = _answered_by(facts, loss.holder) & facts.promised
    lost = np.zeros(len(sends), dtype=bool)
    lost[loss.rows] = True
    for queue in np.unique(sends.queue[promised_by_holder]).tolist():
        in_queue = promised_by_holder & (sends.queue == queue)
        end = int(dump.queue_offset[dump.queue == queue].max(initial=-1)) + 1
        if not np.array_equal(lost[in_queue], sends.offset[in_queue] >= end):
            return None
    return Successor(dump.node, fault.inject_end, by_hand=False)


def fatal_fault(facts: Facts, loss: Loss) -> Window | None:
    """Return the first fault that stopped the node which had acknowledged the lost messages, after it had done so."""
    faults = [
        window
        for window in facts.windows
        if is_process_fault(window)
        and loss.holder in window.targets
        and window.injected.holds
        and window.inject_end >= loss.last_ack
    ]
    return min(faults, key=lambda window: window.inject_begin, default=None)


def proven_faults(facts: Facts, effects: Collection[Effect], nodes: Collection[str], since: int) -> list[Window]:
    """Return the proven faults with one of these effects that hit one of these nodes after the time `since`."""
    return [
        window
        for window in facts.windows
        if window.has(*effects) and window.injected.holds and window.inject_end >= since and window.touches(nodes)
    ]


def emptying_restart(facts: Facts, loss: Loss, nodes: Sequence[str]) -> tuple[Window, str] | None:
    """Return a fault that ended a node's process, and that node, if it was the first to lead afterwards and nothing
    is left of all that the group had acknowledged before the fault. A node that reports how much it holds must have
    reported less."""
    answered = facts.history.events.time[facts.history.sends.returned[_survivors(facts, loss.group)]]
    reporting = {status.node for status in facts.observed.of_group(loss.group) if status.end}
    for fault in reversed(proven_faults(facts, [Effect.ENDS_PROCESS], nodes, loss.last_ack - IN_FLIGHT_NS)):
        node = nodes[0] if len(nodes) == 1 else _first_leader_after(facts, loss.group, fault)
        if node not in fault.targets or not fault.heal_seen or (answered < fault.inject_begin).any():
            continue
        if node not in reporting or have_shrunk(facts, loss.group, [node], fault.inject_begin):
            return fault, node
    return None


def have_shrunk(facts: Facts, group: str, nodes: Sequence[str], since: int) -> bool:
    """Tell whether each of these nodes reported after the time `since` that it holds less than it had reported."""
    most: dict[str, int] = {}
    shrunk = set()
    for status in facts.observed.of_group(group):
        if status.end is not None:
            most[status.node] = max(most.get(status.node, 0), status.end)
            if status.time > since and status.end < most[status.node]:
                shrunk.add(status.node)
    return shrunk.issuperset(nodes)


def is_topic_missing(facts: Facts, group: str, nodes: Sequence[str]) -> bool:
    """Tell whether in the end every node of a group answered that the topic does not exist."""
    dumps = [event.value for event in facts.history.lab("dump") if isinstance(event.value, dict)]
    missing = {dump.get("node"): dump.get("topic_missing") is True for dump in dumps if dump.get("group") == group}
    return bool(missing) and all(missing.get(node) for node in nodes if node not in facts.drain.excluded)


def destroys_disk(window: Window | None) -> bool:
    """Tell whether a fault destroyed the disks of its targets. A node that merely leaves its group keeps its disk."""
    return window is not None and window.has(Effect.LOSES_STORE)


def disks_lost(facts: Facts, since: int) -> dict[str, Window]:
    """Return the nodes whose disks were certainly destroyed after the time `since`, each with the fault that did it."""
    return {
        node: window
        for window in facts.windows
        if destroys_disk(window) and window.injected.holds and window.inject_end >= since
        for node in window.targets
    }


def may_have_lost_disk(facts: Facts, node: str, before: int, since: int) -> bool:
    """Tell whether a fault may have destroyed data that a node wrote between the times `since` and `before`.

    A fault from which the node had recovered before `since` destroyed only older data.
    """
    return any(
        window.has(*TAKES_COPIES)
        and window.touches([node])
        and window.inject_begin <= before
        and not (window.heal_seen and window.healed is Proof.TRUE and window.heal_end < since)
        for window in facts.windows
    )


@dataclass(frozen=True, slots=True)
class AbsenceReason:
    """Why a node did not have the lost messages: `how` is one of three words.

    `down`: it did not run from `since` on. `apart`: it could not reach the node that had them from `since` on.
    `behind`: it was connected, but all messages were acknowledged so late that they may not have been replicated yet.
    """

    how: str
    since: int


def absence_reason(facts: Facts, loss: Loss, node: str, until: int) -> AbsenceReason | None:
    """Return why a node did not have the lost messages at the time `until`, when their holder could no longer replicate
    them; None if the history shows no reason."""
    down, apart = surely_down(facts, node), surely_disconnected(facts, loss.holder, node)
    for how, spans in (("down", down), ("apart", merge_spans([*down, *apart]))):
        for begin, end in spans:
            if begin - BEHIND_NS <= loss.first_ack and begin < until <= end:
                return AbsenceReason(how, begin)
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
