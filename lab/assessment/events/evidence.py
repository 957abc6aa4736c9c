"""The proofs that an event put messages at risk. A run without a loss counts as survived only if it has all of its own.

A proof returns None if the run has it. Proofs are functions of this module, since workers on other machines get them.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from enum import Enum, auto

from lab.assessment.events.faults import DISK, LEADER
from lab.assessment.events.observed import NO_OUTAGE, Observed, observed_in
from lab.stored.outcome import Outcome


class Gap(Enum):
    """Why an event could not have cost a message."""

    NO_STEADY_LOAD = auto()
    NO_LAG = auto()
    LEADER_NOT_MISSED = auto()
    NO_ROOM_NEEDED = auto()
    IDLE_CONSUMER = auto()
    EMPTY_QUEUE = auto()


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


def leader_was_missed(_: Outcome, observed: Observed) -> NoRisk | None:
    """If the lab waited for a failover, there was one, or sends failed."""
    if (leader := observed.faults.get(LEADER)) is None:
        return NoRisk(Gap.LEADER_NOT_MISSED, "The leader was not hit, so nothing was at risk.")
    if leader.reaction.failover is not False or leader.producers not in NO_OUTAGE:
        return None
    text = f"In {leader.lasted_s:.0f} s no other node took over and no send failed, so nothing was at risk."
    return NoRisk(Gap.LEADER_NOT_MISSED, text)


def room_was_needed(_: Outcome, observed: Observed) -> NoRisk | None:
    """While the disk was full, sends failed or another node took over."""
    disk = observed.faults[DISK]
    if disk.reaction.failover or disk.producers not in NO_OUTAGE:
        return None
    text = (
        f"In {disk.lasted_s:.0f} s with a full disk no send failed and no other node took over, so the leader may "
        "have needed no room yet. What it does when it needs some was not seen."
    )
    return NoRisk(Gap.NO_ROOM_NEEDED, text)


def consumer_held_messages(outcome: Outcome, _: Observed) -> NoRisk | None:
    """Some message was delivered again."""
    if outcome.redelivered:
        return None
    return NoRisk(Gap.IDLE_CONSUMER, "The consumer held no message when it was killed, so nothing was at risk.")


def queue_had_messages(_: Outcome, observed: Observed) -> NoRisk | None:
    """Where consuming removes messages, some were left at the leader's fault, or else at the first fault."""
    fault = observed.faults.get(LEADER) or next(iter(observed.faults.values()))
    if fault.backlog != 0:
        return None
    text = (
        "The consumers had emptied the queue when the event began, so nothing was at risk. Let them fetch fewer "
        "messages at once, or handle them more slowly."
    )
    return NoRisk(Gap.EMPTY_QUEUE, text)
