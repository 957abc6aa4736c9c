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
from checkers.history.meta import GroupMeta
from checkers.text.formatting import at, capitalized

STALE_LEADER: Final = "stale-leader"


def stale_leader(facts: Facts, loss: Loss, group: GroupMeta) -> LossExplanation | None:
    """Return an explanation of the loss if the next leader was down or paused when the messages were acknowledged, and
    could not copy them before it took over; otherwise None."""
    leader = reported_successor(facts, loss) if loss.is_anonymous else successor(facts, loss)
    if leader is None or leader.node not in group.nodes:
        return None
    others = [node for node in group.nodes if node != loss.holder]
    store_faults = proven_faults(facts, [*TAKES_COPIES, Effect.CORRUPTS_STORE], others, loss.first_ack)
    if any(loss.first_ack < damage.inject_begin <= leader.since for damage in store_faults):
        return None  # another replica may have had the messages, and have lost them
    old_leader_stop = fatal_fault(facts, loss)
    if old_leader_stop is not None and old_leader_stop.inject_begin > leader.since:
        old_leader_stop = None
    absence = next(
        (fault for fault in reversed(facts.windows) if _kept_away(facts, loss, leader, fault, old_leader_stop)), None
    )
    if absence is None:
        return None
    return _explanation(loss, leader, absence, old_leader_stop)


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
    if not fault.injected.holds or fault.inject_begin > loss.first_ack:
        return False
    if not fault.has(*SILENCES) or leader.node not in fault.targets or fault.heal_begin > leader.since:
        return False
    statuses = facts.answers.statuses(leader.node, fault.inject_end, leader.since + 1)
    answers = [status for status in statuses if status.group == loss.group]
    for status in answers:
        is_holder_down = stop is not None and stop.covers(status.time)
        if not is_holder_down and (not status.leads or status.time < loss.first_ack):
            return False  # it was back, and may have copied
    if stop is None or stop.inject_begin > fault.heal_end:  # both ran for a while, unless it led at its first answer
        return bool(answers) and answers[0].leads
    return True
