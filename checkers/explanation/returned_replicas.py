"""The causes of a loss in which the next leader had come back as a follower, and had not made its log the leader's."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import pairwise
from typing import Final

import numpy as np

from checkers.explanation.loss_evidence import Loss, destroys_disk, fatal_fault
from checkers.explanation.loss_sentences import pronoun, sent_text, struck_text
from checkers.explanation.loss_story import LossExplanation
from checkers.facts.facts import Facts
from checkers.facts.fault_effects import STOPS_WORK, TAKES_COPIES, Effect
from checkers.facts.fault_windows import Window
from checkers.facts.observations import Status
from checkers.history.columns import NEVER
from checkers.history.meta import GroupMeta
from checkers.text.formatting import at

FOLLOWER_AHEAD: Final = "follower-ahead"
BEGINNING_NOT_COPIED: Final = "beginning-not-copied"


def follower_ahead(facts: Facts, loss: Loss, group: GroupMeta) -> LossExplanation | None:
    """While the messages were sent, a follower ran with a log that had been longer than the leader's. It never
    shortened that log, and took over after a fault of the leader."""
    fault = None if loss.is_anonymous else fatal_fault(facts, loss)
    if fault is None:
        return None
    statuses = _with_bounds(facts, loss.group)
    later = (one for one in statuses if one.leads and one.node != loss.holder and one.asked > fault.inject_begin)
    if (successor := next(later, None)) is None or _was_hit(facts, successor.node, loss.sent, successor.time):
        return None
    since = _undisturbed_since(facts, [loss.holder, successor.node], loss.last_ack)
    reports = [one for one in statuses if since <= one.asked and one.time <= fault.inject_begin]
    of_follower = [one for one in reports if one.node == successor.node and not one.leads]
    of_leader = [one for one in reports if one.node == loss.holder and one.leads]
    if since > loss.first_ack or not of_follower:
        return None
    first = of_follower[0]
    shorter = next((one for one in of_leader if one.asked >= first.time), None)
    if shorter is None or _end(shorter) >= _end(first):
        return None
    if any(_end(one) < _end(first) for one in (*of_follower, successor)):
        return None
    words, node = facts.history.meta.words, successor.node
    ends = f"{_end(first):,} against {_end(shorter):,} at {at(shorter.time)}"
    harm = "lost its disk" if destroys_disk(fault) else struck_text(fault)
    struck = f"{loss.holder} {harm} at {at(fault.inject_end)}"
    story = (
        f"{sent_text(loss)}, after {node} had come back with a longer log than its {words.leader} ({ends}).",
        f"{node} kept its own records in place of the {words.leader}'s, and took over after {struck}.",
    )
    return LossExplanation(FOLLOWER_AHEAD, story, faults=(fault,))


def beginning_not_copied(facts: Facts, loss: Loss, group: GroupMeta) -> LossExplanation | None:
    """The last leader had an empty log after the messages were sent, and then one that begins after them."""
    statuses = _with_bounds(facts, loss.group)
    leader = next((one for one in reversed(statuses) if one.leads), None)
    if leader is None or not _begin(leader) or not _precede_final_read(facts, loss):
        return None
    own = [one for one in statuses if one.node == leader.node]
    moves = [(before, after) for before, after in pairwise(own) if _begin(before) != _begin(after)]
    if not moves:
        return None
    empty, copying = moves[-1]
    last_sent = facts.history.time_of(int(facts.history.sends.invoked[loss.rows].max()))
    if _end(empty) != _begin(empty) or copying.leads or copying.time < last_sent:
        return None
    took_over = next(one for one in own if one.leads and one.time >= copying.time)
    copied = f"copied the {facts.history.meta.words.leader}'s only from position {_begin(leader):,} on"
    story = (
        f"{sent_text(loss)}. At {at(empty.time)} {leader.node} had an empty log, and then {copied}.",
        f"{leader.node} took over without {pronoun(loss)} by {at(took_over.time)}.",
    )
    others = [node for node in group.nodes if node != leader.node]
    stops = (one for one in facts.windows if one.has(*STOPS_WORK) and one.injected.holds and one.touches(others))
    in_time = [one for one in stops if copying.time <= one.inject_end and one.inject_begin <= took_over.time]
    return LossExplanation(BEGINNING_NOT_COPIED, story, faults=tuple(in_time[-1:]))


def _with_bounds(facts: Facts, group: str) -> list[Status]:
    return [status for status in facts.observed.of_group(group) if status.log_bounds is not None]


def _begin(status: Status) -> int:
    return status.log_bounds[0] if status.log_bounds else 0


def _end(status: Status) -> int:
    return status.log_bounds[1] if status.log_bounds else 0


def _was_hit(facts: Facts, node: str, begin: int, end: int) -> bool:
    """Tell whether a fault may have taken data from a node between two times."""
    harms = (one for one in facts.windows if one.has(*TAKES_COPIES, Effect.CORRUPTS_STORE) and one.touches([node]))
    return any(one.inject_begin <= end and begin <= one.inject_end for one in harms)


def _undisturbed_since(facts: Facts, nodes: Sequence[str], time: int) -> int:
    """Return when one of these nodes was last started or promoted before a time; 0 if none was."""

    def is_before(fault: Window) -> bool:
        return fault.touches(nodes) and fault.inject_end < time

    faults = list(filter(is_before, facts.windows))
    starts = [one.heal_begin for one in faults if one.has(Effect.ENDS_PROCESS) and one.heal_begin < time]
    promotions = [one.inject_begin for one in faults if one.has(Effect.PROMOTES)]
    return max([0, *starts, *promotions])


def _precede_final_read(facts: Facts, loss: Loss) -> bool:
    """Tell whether each of the messages lies before the first one that the drain has read from its queue."""
    history = facts.history
    queues, offsets = facts.send_queue[loss.rows], history.sends.offset[loss.rows]
    for queue in np.unique(queues).tolist():
        first = history.entries.offset[facts.drain.entries[queue]].min(initial=NEVER) if queue >= 0 else NEVER
        if first == NEVER or offsets[queues == queue].min() < 0 or offsets[queues == queue].max() >= first:
            return False
    return True
