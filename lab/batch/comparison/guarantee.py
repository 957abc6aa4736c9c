"""For `lab run --vary`: tells whether one configuration's guarantees rule out message loss under a run's faults."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from msgspec.structs import replace

from checkers.declarations.claims import Claims
from checkers.results.fault_row import Proof
from lab.plan.schedules.target_choice import FaultWord
from lab.plan.schedules.tolerated_faults import Reach, envelope_for, family_of, with_promotion
from lab.stages.results.outcome import Fault
from nemesis.effects import Effect
from nemesis.vocabulary import effects_of

_LEADER_WORDS: Final = ("leader", "leaders", "master", "masters")
_DAMAGE: Final = (Effect.LOSES_STORE, Effect.LOSES_UNSYNCED, Effect.CORRUPTS_STORE, Effect.FAILS_DISK)


@dataclass(frozen=True, slots=True)
class Guarantee:
    """The `claims` of a cell's settings, and the names of the nodes that may hold each of its `groups`."""

    claims: Claims
    groups: Sequence[frozenset[str]]

    @property
    def text(self) -> str:
        """How many copies of a message exist when it is acknowledged, and where: ``2, fsync``."""
        claims = self.claims
        may_be_more = claims.all_in_sync and claims.copies < claims.replicas
        copies = f"{claims.copies}–{claims.replicas}" if may_be_more else str(claims.copies)
        return copies + (", fsync" if claims.leader_synced else "" if claims.written else ", in memory")

    def is_below(self, other: Guarantee, *, only_by_copies: bool = False) -> bool:
        """Return whether the other cell guarantees more."""
        if only_by_copies:
            return self.claims.needed_replicas < other.claims.needed_replicas
        return self.claims.strength < other.claims.strength

    def allows_loss(self, faults: Sequence[Fault]) -> bool:
        """Return whether the cluster could have lost messages by these faults without breaking its guarantee."""
        proven = [fault for fault in faults if fault.kind and Proof(fault.injection_proof).holds]
        claims = replace(self.claims, untried_faults={})
        for fault in proven:
            if not effects_of(fault.spec).has(Effect.PROMOTES):
                if any(_may_lose(claims, group, fault, proven) for group in self.groups):
                    return True
            elif not with_promotion(claims).successor_has_all:
                return True
            elif claims.to_copy_after_promotion is not None:  # the promoted node waits for no follower
                claims = replace(claims, copies=1)
        return False


def _may_lose(claims: Claims, group: frozenset[str], fault: Fault, faults: Sequence[Fault]) -> bool:
    """Return whether a fault, with those of `faults` that last meanwhile, goes beyond what a group survives."""
    if group.isdisjoint(fault.targets):
        return False
    had_failover = fault.failover_s is not None
    if had_failover:
        claims = with_promotion(claims)
        if not claims.successor_has_all:  # whatever has deposed the leader, such as a user's own fault
            return True
    envelope = envelope_for(claims)
    family = family_of(fault.spec)
    reach = envelope.reach.get(family)
    if reach is None:
        return family in envelope.left_out
    if reach is Reach.ANY:
        return False
    if reach is Reach.FOLLOWER:
        target = FaultWord.parse(fault.spec).target
        names_leader = target.rpartition("/")[2] in _LEADER_WORDS
        return fault.hit_leader or names_leader or len(group.intersection(fault.targets)) >= claims.replicas
    meanwhile = [other for other in faults if other is fault or _overlap(fault, other)]
    if claims.all_in_sync and len(_hit(group, meanwhile)) < claims.replicas:  # an untouched replica stays in sync
        return False
    damaging = [other for other in meanwhile if other is fault or effects_of(other.spec).has(*_DAMAGE)]
    return len(_hit(group, damaging)) >= claims.copies


def _overlap(fault: Fault, other: Fault) -> bool:
    """Return whether the other fault is in effect when this one begins."""
    return other.injection.begin_s <= fault.injection.end_s < other.healing.end_s


def _hit(group: frozenset[str], faults: Sequence[Fault]) -> frozenset[str]:
    return group.intersection(node for fault in faults for node in fault.targets)
