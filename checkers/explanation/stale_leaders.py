"""Explains the loss of messages that were acknowledged while a replica was away, which then led without them."""

from __future__ import annotations

from typing import Final

from checkers.explanation.loss_evidence import (
    Loss,
    Successor,
    fatal_fault,
    proven_faults,
    reported_successor,
    successor,
)
from checkers.explanation.loss_sentences import pronoun, sent_text, struck_text, takeover_text
from checkers.explanation.loss_story import LossExplanation
from checkers.facts.facts import Facts
from checkers.facts.fault_effects import SILENCES, TAKES_COPIES, Effect
from checkers.facts.fault_windows import Window
from checkers.facts.observations import Status
from checkers.history.meta import GroupMeta
from checkers.text.formatting import at, capitalized

STALE_LEADER: Final = "stale-leader"


def stale_leader(facts: Facts, loss: Loss, group: GroupMeta) -> LossExplanation | None:
    """Return an explanation of the loss if the next leader was down or paused when the messages were acknowledged, and
    could not copy them before it took over; otherwise None."""
    leader = reported_successor(facts, loss) if loss.is_anonymous else successor(facts, loss)
    if leader is None or leader.node not in group.nodes:
        return None
    if _may_have_lost_copies(facts, loss, group, until=leader.since):
        return None
    old_leader_stop = fatal_fault(facts, loss)
    if old_leader_stop is not None and old_leader_stop.inject_begin > leader.since:
        old_leader_stop = None  # it came after the takeover, so it did not cause it
    for fault in reversed(facts.windows):
        if _kept_away(facts, loss, leader, fault, old_leader_stop):
            return _explanation(loss, leader, fault, old_leader_stop)
    return None


def _may_have_lost_copies(facts: Facts, loss: Loss, group: GroupMeta, until: int) -> bool:
    """Tell whether a follower may have had the lost messages, and have lost them to a fault of its store between their
    first acknowledgement and `until`."""
    followers = [node for node in group.nodes if node != loss.holder]
    store_faults = proven_faults(facts, [*TAKES_COPIES, Effect.CORRUPTS_STORE], followers, loss.first_ack)
    return any(loss.first_ack < fault.inject_begin <= until for fault in store_faults)


def _explanation(loss: Loss, leader: Successor, absence: Window, stop: Window | None) -> LossExplanation:
    """Return the sentences about a new `leader` that missed the lost messages during the fault `absence`. `stop` is the
    fault that stopped the old leader, if any."""
    them = pronoun(loss)
    state = "down" if absence.has(Effect.ENDS_PROCESS) else "paused"
    sent = f"{sent_text(loss)}, and {loss.holder} acknowledged {them} while {leader.node} was {state}."
    takeover = f"{takeover_text(leader)} without {them}."
    if stop is None:
        return LossExplanation(STALE_LEADER, (sent, capitalized(takeover)), faults=(absence,))
    ending = f"{loss.holder} {struck_text(stop)} at {at(stop.inject_end)}, and {takeover}"
    return LossExplanation(STALE_LEADER, (sent, ending), faults=(absence, stop))


def _kept_away(facts: Facts, loss: Loss, leader: Successor, fault: Window, stop: Window | None) -> bool:
    """Tell whether `fault` kept the next `leader` down or paused, so that it could not copy the lost messages before it
    took over. `stop` is the fault that stopped the old leader, which held them."""
    stopped_next_leader = fault.is_injection_proven and fault.has(*SILENCES) and leader.node in fault.targets
    if not stopped_next_leader or fault.inject_begin > loss.first_ack or fault.heal_begin > leader.since:
        return False
    statuses_until_takeover = facts.answers.statuses(leader.node, fault.inject_end, leader.since + 1)
    statuses = [status for status in statuses_until_takeover if status.group == loss.group]
    if any(_could_copy(status, loss, stop) for status in statuses):
        return False
    old_leader_stopped_before_return = stop is not None and stop.inject_begin <= fault.heal_end
    led_as_soon_as_back = bool(statuses) and statuses[0].leads
    return old_leader_stopped_before_return or led_as_soon_as_back


def _could_copy(status: Status, loss: Loss, old_leader_stop: Window | None) -> bool:
    """Tell whether a replica's status answer shows that it had a chance to copy the lost messages: the old leader was
    running, and the replica was a follower or was up before they were acknowledged."""
    if old_leader_stop is not None and old_leader_stop.covers(status.time):
        return False
    return not status.leads or status.time < loss.first_ack
