"""Checks that a failure scenario of `lab assess` really put messages at risk, such as that a follower was behind.

Each check is called a *proof*. A run without a loss counts as survived only if it has all proofs of its scenario.

A proof returns None if the run has it. Proofs are functions of this module, since workers on other machines get them.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from enum import Enum, auto

from checkers.declarations.claims import Claims
from checkers.facts.fault_sends import WindowSends
from checkers.results.reasons import SentenceKind
from lab.advice.events.observed import Observed, observed_in
from lab.advice.events.row_evidence import WINDOWS, Evidence, EvidenceKind
from lab.apps.fault_steps.faults import (
    ABSENCE,
    BOUNCE_WITH_ELECTION,
    CONSUMER,
    DISK,
    FIRST_PROMOTION,
    FOLLOWER,
    FORMER_LEADER,
    FREEZE,
    LAG,
    LEADER,
    OPERATOR,
)
from lab.stages.results.outcome import Outcome


class Gap(Enum):
    """Why an event could not have cost a message."""

    NO_STEADY_LOAD = auto()
    NO_LAG = auto()
    LEADER_NOT_MISSED = auto()
    NO_ROOM_NEEDED = auto()
    IDLE_CONSUMER = auto()
    EMPTY_QUEUE = auto()
    FAILOVER_CAME_FIRST = auto()
    NO_SEND_MET_FAULT = auto()
    IDLE_DISK = auto()
    NO_RETURN = auto()


@dataclass(frozen=True, slots=True)
class NoRisk:
    """A proof that a run lacks, with sentences for its row."""

    gap: Gap
    text: str


Proof = Callable[[Outcome, Observed], NoRisk | None]


def missing_proof(evidence: Sequence[Proof], outcome: Outcome) -> NoRisk | None:
    """Return the first proof that an examined run lacks. Every event needs a steady load besides its own evidence."""
    observed = observed_in(outcome)
    return next(filter(None, (proof(outcome, observed) for proof in (_load_was_steady, *evidence))), None)


def _load_was_steady(_: Outcome, observed: Observed) -> NoRisk | None:
    first = next(iter(observed.faults.values()), None)
    if first is not None and first.before is not None and first.before.producers:
        return None
    text = "The cluster did not acknowledge steadily when the event began, so no fresh message was at risk."
    return NoRisk(Gap.NO_STEADY_LOAD, text)


def followers_lagged(_: Outcome, observed: Observed) -> NoRisk | None:
    """When the leader failed, a follower was behind, or the leader had stopped acknowledging without it."""
    leader = observed.faults.get(LEADER)
    if leader is not None and leader.before is not None and (leader.before.behind or not leader.before.producers):
        return None
    text = "No follower was seen to fall behind, and sends went on, so the event did not take place."
    return NoRisk(Gap.NO_LAG, text)


def tail_was_left(_: Outcome, observed: Observed) -> NoRisk | None:
    """Sends were made while no follower could copy, and the leader was killed before that ended."""
    cut = observed.faults.get(LAG)
    kill = observed.faults.get(FORMER_LEADER)
    is_killed_in_time = cut and cut.span and kill and kill.span and kill.span[0] <= cut.span[1]
    if is_killed_in_time and cut and cut.sends and cut.sends.begun:
        return None
    return NoRisk(Gap.NO_LAG, "The first leader did not die with sends that no follower had, so it left no tail.")


def former_leader_caught_up(_: Outcome, observed: Observed) -> NoRisk | None:
    """The promoted node was killed after all replicas were level again, and another node was promoted."""
    first, kill, second = (observed.faults.get(name) for name in (FIRST_PROMOTION, LEADER, OPERATOR))
    if first and kill and second and kill.had_recovered and kill.targets == first.targets and second.targets:
        return None
    return NoRisk(Gap.NO_RETURN, "The former leader was not seen to catch up before its successor failed.")


def leader_was_missed(_: Outcome, observed: Observed) -> NoRisk | None:
    """If the lab waited for a failover, there was one, or sends failed."""
    if (leader := observed.faults.get(LEADER)) is None:
        return NoRisk(Gap.LEADER_NOT_MISSED, "The leader was not hit, so nothing was at risk.")
    if leader.reaction.failover is not False or leader.has_disturbed_sends:
        return None
    text = f"In {leader.lasted_s:.0f} s no other node took over and no send failed, so nothing was at risk."
    return NoRisk(Gap.LEADER_NOT_MISSED, text)


def restart_came_first(_: Outcome, observed: Observed) -> NoRisk | None:
    """No other node took over. Where a crash always causes an election, none had when the leader was started again."""
    bounce = observed.faults.get(BOUNCE_WITH_ELECTION) or observed.faults[LEADER]
    if bounce.failover_s is None or (BOUNCE_WITH_ELECTION in observed.faults and bounce.failover_s > bounce.lasted_s):
        return None
    text = (
        f"The leader was started again after {bounce.lasted_s:.1f} s, but another node took over. What happens if it "
        "is back before the failover was not seen."
    )
    return NoRisk(Gap.FAILOVER_CAME_FIRST, text)


def follower_missed_sends(_: Outcome, observed: Observed) -> NoRisk | None:
    """Sends were made while the follower was frozen."""
    if (sends := observed.faults[FOLLOWER].sends) is not None and sends.begun:
        return None
    return NoRisk(Gap.NO_SEND_MET_FAULT, "No send was made while the follower was frozen, so nothing was at risk.")


def disk_was_used(_: Outcome, observed: Observed) -> NoRisk | None:
    """The leader wrote to its slow disk, or waited for it."""
    fault = observed.faults[DISK]
    if fault.reaction.disk.writes or fault.reaction.disk.fsyncs:
        return None
    text = f"In {fault.lasted_s:.0f} s the leader made no write and no fsync, so its slow disk put nothing at risk."
    return NoRisk(Gap.IDLE_DISK, text)


def room_was_needed(_: Outcome, observed: Observed) -> NoRisk | None:
    """While the disk was full, sends failed, another node took over, or the node went on despite refused writes."""
    disk = observed.faults[DISK]
    if disk.reaction.disk.served_without_room or disk.reaction.failover or disk.has_disturbed_sends:
        return None
    text = (
        f"In {disk.lasted_s:.0f} s with a full disk no send failed and no other node took over, so the leader may "
        "not have needed space yet. The run does not show what happens when it does."
    )
    return NoRisk(Gap.NO_ROOM_NEEDED, text)


def consumer_held_messages(outcome: Outcome, observed: Observed) -> NoRisk | None:
    """Some message was delivered again. For a user's consumer, the checks have tied that or the brokers' state to a
    kill."""
    if outcome.redelivered if observed.kills_with_messages is None else observed.kills_with_messages:
        return None
    return NoRisk(Gap.IDLE_CONSUMER, "The consumer held no message when it was killed, so nothing was at risk.")


def messages_were_taken_over(outcome: Outcome, _: Observed) -> NoRisk | None:
    """Some message was delivered again, and not only because a producer had stored it twice."""
    if _taken_over(outcome):
        return None
    text = "No message of the frozen consumer went to the other one, so the run does not show what a takeover costs."
    return NoRisk(Gap.IDLE_CONSUMER, text)


def _taken_over(outcome: Outcome) -> int:
    return max(0, (outcome.redelivered or 0) - (outcome.second_copies or 0))


def backlog_grew(_: Outcome, observed: Observed) -> NoRisk | None:
    """Messages were acknowledged while the consumer was away."""
    if (sends := observed.faults[ABSENCE].sends) and sends.acknowledged:
        return None
    return NoRisk(Gap.EMPTY_QUEUE, "No message was acknowledged while the consumer was away, so none was at risk.")


def queue_had_messages(outcome: Outcome, observed: Observed) -> NoRisk | None:
    """The leader's fault, or else the first one, put messages at risk. For the run's verdict any fault suffices."""
    fault = observed.faults.get(LEADER) or next(iter(observed.faults.values()))
    if fault.no_risk is None:
        return None
    text = next((sentence.text for sentence in outcome.sentences_of(SentenceKind.NO_RISK)), "Nothing was at risk.")
    return NoRisk(Gap.EMPTY_QUEUE, text)


def evidence_of(outcome: Outcome, observed: Observed, claims: Claims) -> Evidence | None:
    """Return the most telling figures of what an event has put at risk; None if its run has counted none."""
    faults = observed.faults
    met = {name: fault.sends for name, fault in faults.items() if fault.sends and fault.targets and name != OPERATOR}
    if not met:
        return None
    before = min(sends.acknowledged_before for sends in met.values())
    for name, sends in met.items():
        if sends.window is not None:
            return _of_window(sends.window, before, _others_have_copies(claims, len(faults[name].targets)))
        if sends.held is not None:
            return Evidence(EvidenceKind.LATE_SENDS, sends.held, acknowledged_before=before)
    if CONSUMER in met:
        return Evidence(EvidenceKind.REDELIVERIES, outcome.redelivered or 0, acknowledged_before=before)
    if FREEZE in met:
        return Evidence(EvidenceKind.TAKEN_OVER, _taken_over(outcome), acknowledged_before=before)
    if FORMER_LEADER in met and LEADER in met:
        first = met[FORMER_LEADER].acknowledged_before
        second = met[LEADER].acknowledged_before
        return Evidence(EvidenceKind.BETWEEN_FAILOVERS, second - first, acknowledged_before=first)
    if LAG in met and claims.successor != "majority":
        return Evidence(EvidenceKind.LAG, met[LAG].begun, met[LAG].acknowledged, acknowledged_before=before)
    begun = sum(one.begun for one in met.values())
    acknowledged = sum(one.acknowledged for one in met.values())
    return Evidence(EvidenceKind.DURING_FAULT, begun, acknowledged, acknowledged_before=before)


def _others_have_copies(claims: Claims, targets: int) -> bool:
    """Return whether an acknowledgement waits for more replicas than a fault has hit."""
    return (claims.replicas if claims.all_in_sync else claims.copies) > targets


def _of_window(window: WindowSends, before: int, others_have_copies: bool) -> Evidence:
    """An acknowledgement without an fsync is no risk if the promise rests on replicas that keep their power."""
    kind = next(kind for kind, stopped in WINDOWS.items() if stopped is window.stopped)
    is_risk = window.acknowledged > 0 and not (kind is EvidenceKind.NO_FSYNC and others_have_copies)
    return Evidence(kind, window.begun, window.acknowledged, window.length_s, before, is_risk)
