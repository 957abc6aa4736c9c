"""Explains losses by a new leader that had rejoined as a follower without making its log equal to the old leader's."""

from collections.abc import Sequence
from dataclasses import replace
from itertools import pairwise
from typing import Final

import numpy as np

from checkers.explanation.losses.loss_sentences import pronoun, sent_text, struck_text
from checkers.explanation.losses.loss_story import LossExplanation
from checkers.facts.causes.loss_evidence import Loss, fatal_fault
from checkers.facts.facts import Facts
from checkers.facts.faults.fault_effects import STOPS_WORK, TAKES_COPIES, Effect
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.observations import Status
from checkers.history.columns import NEVER
from checkers.history.meta import GroupMeta
from checkers.text.formatting import at

FOLLOWER_AHEAD: Final = "follower-ahead"
BEGINNING_NOT_COPIED: Final = "beginning-not-copied"


def explain_by_follower_ahead(facts: Facts, loss: Loss, group: GroupMeta) -> LossExplanation | None:
    """Explain a loss by a follower with a longer log than its leader's; return None if that does not fit.

    The follower ran with that log while the messages were sent, never shortened it, and took over after a fault of the
    leader. It copies again once the leader's log is as long as its own, so later messages may have survived.
    """
    fault = None if loss.is_anonymous else fatal_fault(facts, replace(loss, gone_by=loss.missing_by))
    if fault is None:
        return None
    statuses = _statuses_with_log_bounds(facts, loss.group)
    later = (
        status
        for status in statuses
        if status.leads and status.node != loss.holder and status.asked_at > fault.inject_begin
    )
    if (successor := next(later, None)) is None or _may_have_lost_data(
        facts, successor.node, loss.sent, successor.time
    ):
        return None
    since = _last_start_or_promotion(facts, [loss.holder, successor.node], loss.last_ack)
    reports = [status for status in statuses if since <= status.asked_at and status.time <= fault.inject_begin]
    follower_reports = [status for status in reports if status.node == successor.node and not status.leads]
    leader_reports = [status for status in reports if status.node == loss.holder and status.leads]
    if since > loss.first_ack or not follower_reports:
        return None
    first = follower_reports[0]
    shorter = next((status for status in leader_reports if status.asked_at >= first.time), None)
    if shorter is None or _log_end(shorter) >= _log_end(first):
        return None
    if any(_log_end(status) < _log_end(first) for status in (*follower_reports, successor)):
        return None
    if any(_log_end(status) >= _log_end(first) for status in leader_reports if status.time <= loss.sent):
        return None
    words = facts.history.meta.words
    node = successor.node
    ends = f"{_log_end(first):,} against {_log_end(shorter):,} at {at(shorter.time)}"
    struck = f"{loss.holder} {struck_text(fault)} at {at(fault.inject_begin)}"
    story = (
        f"{sent_text(loss)}, while {node} had a longer log than its {words.leader} ({ends}).",
        f"{node} kept its own records in place of the {words.leader}'s, and took over after {struck}.",
    )
    return LossExplanation(FOLLOWER_AHEAD, story, faults=(fault,))


def explain_by_uncopied_beginning(facts: Facts, loss: Loss, group: GroupMeta) -> LossExplanation | None:
    """Explain a loss by a leader that had copied only the newer part of the log; return None if that does not fit.

    The last leader had an empty log after the messages were sent, and then one that begins after them.
    """
    statuses = _statuses_with_log_bounds(facts, loss.group)
    leader = next((status for status in reversed(statuses) if status.leads), None)
    if leader is None or not _log_begin(leader) or not _precede_final_read(facts, loss):
        return None
    leader_reports = [status for status in statuses if status.node == leader.node]
    moves = [(before, after) for before, after in pairwise(leader_reports) if _log_begin(before) != _log_begin(after)]
    if not moves:
        return None
    empty, copying = moves[-1]
    last_sent = facts.history.time_of(int(facts.history.sends.invoked[loss.rows].max()))
    if _log_end(empty) != _log_begin(empty) or copying.leads or copying.time < last_sent:
        return None
    took_over = next(status for status in leader_reports if status.leads and status.time >= copying.time)
    copied = f"copied the {facts.history.meta.words.leader}'s only from position {_log_begin(leader):,} on"
    story = (
        f"{sent_text(loss)}. At {at(empty.time)} {leader.node} had an empty log, and then {copied}.",
        f"{leader.node} took over without {pronoun(loss)} by {at(took_over.time)}.",
    )
    others = [node for node in group.nodes if node != leader.node]
    proven = (fault for fault in facts.faults if fault.is_injection_proven)
    stops = (fault for fault in proven if fault.has(*STOPS_WORK) and fault.touches(others))
    in_time = [fault for fault in stops if copying.time <= fault.inject_end and fault.inject_begin <= took_over.time]
    return LossExplanation(BEGINNING_NOT_COPIED, story, faults=tuple(in_time[-1:]))


def _statuses_with_log_bounds(facts: Facts, group: str) -> list[Status]:
    """Return the statuses of a group's nodes that say where their log begins and ends."""
    return [status for status in facts.observed.of_group(group) if status.log_bounds is not None]


def _log_begin(status: Status) -> int:
    """Return the first position of the log that a node reported; 0 if it reported none."""
    return status.log_bounds[0] if status.log_bounds else 0


def _log_end(status: Status) -> int:
    """Return the end of the log that a node reported; 0 if it reported none."""
    return status.log_bounds[1] if status.log_bounds else 0


def _may_have_lost_data(facts: Facts, node: str, begin: int, end: int) -> bool:
    """Tell whether a fault may have taken data from a node between two times."""
    harms = (
        fault for fault in facts.faults if fault.has(*TAKES_COPIES, Effect.CORRUPTS_STORE) and fault.touches([node])
    )
    return any(fault.inject_begin <= end and begin <= fault.inject_end for fault in harms)


def _last_start_or_promotion(facts: Facts, nodes: Sequence[str], time: int) -> int:
    """Return when one of these nodes was last started or promoted before a time; 0 if none was."""

    def is_earlier_hit(fault: RecordedFault) -> bool:
        """Tell whether a fault hit one of the nodes before that time."""
        return fault.touches(nodes) and fault.inject_end < time

    faults = list(filter(is_earlier_hit, facts.faults))
    starts = [fault.heal_begin for fault in faults if fault.has(Effect.ENDS_PROCESS) and fault.heal_begin < time]
    promotions = [fault.inject_begin for fault in faults if fault.has(Effect.PROMOTES)]
    return max([0, *starts, *promotions])


def _precede_final_read(facts: Facts, loss: Loss) -> bool:
    """Tell whether each lost message lies before the first one that the drain has read from its queue."""
    history = facts.history
    queues = facts.send_queue[loss.rows]
    offsets = history.sends.offset[loss.rows]
    for queue in np.unique(queues).tolist():
        first = history.entries.offset[facts.drain.entries[queue]].min(initial=NEVER) if queue >= 0 else NEVER
        if first == NEVER or offsets[queues == queue].min() < 0 or offsets[queues == queue].max() >= first:
            return False
    return True
