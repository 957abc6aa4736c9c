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
    """The next leader was away from the first acknowledgement on, and had no chance to copy the messages before it led.
    Unlike `taken_over`, this needs no setting that allows it, and advises none."""
    leader = reported_successor(facts, loss) if loss.is_anonymous else successor(facts, loss)
    if leader is None or leader.node not in group.nodes:
        return None
    others = [node for node in group.nodes if node != loss.holder]
    harms = proven_faults(facts, [*TAKES_COPIES, Effect.CORRUPTS_STORE], others, loss.first_ack)
    if any(loss.first_ack < harm.inject_begin <= leader.since for harm in harms):
        return None  # another replica may have had the messages, and have lost them
    stop = fatal_fault(facts, loss)
    if stop is not None and stop.inject_begin > leader.since:
        stop = None
    absence = next((fault for fault in reversed(facts.windows) if _kept_away(facts, loss, leader, fault, stop)), None)
    if absence is None:
        return None
    them = pronoun(loss)
    state = "down" if absence.has(Effect.ENDS_PROCESS) else "paused"
    sent = f"{sent_text(loss)}, and {loss.holder} acknowledged {them} while {leader.node} was {state}."
    takeover = f"{takeover_text(leader)} without {them}."
    if stop is None:
        return LossExplanation(STALE_LEADER, (sent, capitalized(takeover)), faults=(absence,))
    ending = f"{loss.holder} {struck_text(stop)} at {at(stop.inject_end)}, and {takeover}"
    return LossExplanation(STALE_LEADER, (sent, ending), faults=(absence, stop))


def _kept_away(facts: Facts, loss: Loss, leader: Successor, fault: Window, stop: Window | None) -> bool:
    """Tell whether a fault kept the next leader from the messages, until their holder's `stop` or its own takeover."""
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
