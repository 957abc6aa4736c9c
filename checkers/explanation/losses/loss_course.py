"""Describes the faults and leader changes around a message loss whose cause is not known, without blaming any."""

from dataclasses import dataclass
from itertools import combinations
from typing import Final

from checkers.explanation.losses.loss_sentences import pronoun
from checkers.facts.causes.loss_evidence import Loss, copies_in_logs
from checkers.facts.facts import Facts
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.leaders.leaderships import Leadership, leaderships
from checkers.facts.queues.transactions import lists_only_committed
from checkers.text.formatting import at, joined

SHOWN_FAULTS: Final = 4


@dataclass(frozen=True, slots=True)
class LossCourse:
    """The proven faults from the first send until the messages were missed, and the node that led at that time.

    `leader` is None if the nodes' answers leave that open.
    """

    faults: tuple[RecordedFault, ...]
    leader: Leadership | None


def course_of(facts: Facts, loss: Loss) -> LossCourse:
    """Return what happened between the sends of a loss and the first sign that its messages were missing."""
    first_sign = min(loss.missing_by, facts.span.end, loss.gone_by if loss.is_displaced else facts.span.end)
    missed_at = max(loss.last_ack, loss.last_read, first_sign)
    proven = (fault for fault in facts.cluster_faults if fault.is_injection_proven)
    faults = [fault for fault in proven if fault.inject_begin <= missed_at and loss.sent <= fault.heal_end]
    possible = [leader for leader in leaderships(facts, loss.group) if leader.after <= missed_at <= leader.before]
    newest_term = max((leader.term for leader in possible), default=0)
    newest = [leader for leader in possible if leader.term == newest_term]
    is_certain = len({leader.node for leader in newest}) == 1
    return LossCourse(tuple(sorted(faults, key=lambda fault: fault.inject_begin)), newest[0] if is_certain else None)


def simultaneous_leaders(facts: Facts, loss: Loss) -> list[str]:
    """Return the nodes that called themselves the leader at the same time as another, while the messages were sent."""
    during = [one for one in leaderships(facts, loss.group) if one.after <= loss.last_ack and loss.sent <= one.before]
    pairs = (pair for pair in combinations(during, 2) if pair[1].first <= pair[0].last)
    return sorted({leader.node for pair in pairs for leader in pair})


def course_text(facts: Facts, loss: Loss) -> str:
    """Return sentences with the node that acknowledged the messages, the faults that followed, and the later leader."""
    course = course_of(facts, loss)
    them = pronoun(loss)
    they_were = "it was" if len(loss.rows) == 1 else "they were"
    sentences = []
    if loss.acknowledger:
        sentences.append(f"{loss.acknowledger} acknowledged {them}.")
    elif loss.holder and len(rivals := simultaneous_leaders(facts, loss)) > 1:
        sentences.append(f"{joined(rivals)} each claimed to lead when {they_were} acknowledged.")
    elif loss.holder:
        sentences.append(f"{loss.holder} led when {they_were} acknowledged.")
    faults = joined([fault_text(fault) for fault in course.faults], SHOWN_FAULTS) if course.faults else "none"
    sentences.append(f"Faults until {they_were} missed: {faults}.")
    if leader := course.leader:
        has_log = any(
            dump.node == leader.node and not dump.problem for dump in facts.replicas.final.get(loss.group, ())
        )
        lacks_all = has_log and leader.node not in copies_in_logs(facts, loss)
        is_unchanged = leader.node == loss.holder and leader.first <= loss.last_ack
        led = "still led" if is_unchanged else f"had led since {at(leader.first)}"
        lacks = "has no commit of" if lists_only_committed(facts) else "lacks"
        sentences.append(f"By then {leader.node} {led}{f', and its final log {lacks} {them}' if lacks_all else ''}.")
    return " ".join(sentences)


def fault_text(fault: RecordedFault) -> str:
    """Return the phrase of a fault with its nodes and its time."""
    unnamed = [node for node in fault.targets if node not in fault.phrase]
    nodes = f" ({', '.join(fault.targets)})" if fault.recorded_phrase else f" on {'+'.join(fault.targets)}"
    return f"{fault.phrase}{nodes if unnamed else ''} at {at(fault.inject_begin)}"
