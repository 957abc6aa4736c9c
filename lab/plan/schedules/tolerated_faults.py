"""Derives from a broker's guarantees the faults that it must survive without losing an acknowledged message. Pure.

This set is its `Envelope`. A loss within it is a defect, and a loss outside of it is not. So `lab search` keeps its
random faults within it, and a finding names the assumptions from which it follows.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from enum import Enum
from typing import Final

import msgspec

from checkers.declarations.claims import Claims
from checkers.text.formatting import listed, many
from lab.plan.plan import Plan
from lab.plan.schedules.admin_operations import OPERATIONS, Operation
from nemesis.effects import Effect, Effects, Need
from nemesis.vocabulary import MODULES, drawn_kinds, effects_of, kind_of

SLOW_DISK: Final = "disk,how=slow"
OF_OPERATIONS: Final = (
    Effect.PROMOTES,
    Effect.ADDS_MEMBER,
    Effect.REMOVES_MEMBER,
    Effect.ALTERS_TOPIC,
    Need.BROKER_GROUPS,
    Need.FINAL_STEP,
)


class Reach(Enum):
    """Which nodes a kind of fault may hit. The values complete a sentence."""

    ANY = "any number of nodes at once"
    ONE = "only one node, the same in a whole run"
    FOLLOWER = "only one node that does not lead, the same in a whole run"


@dataclass(frozen=True, slots=True)
class Envelope:
    """The kinds of faults that a system promises to survive, and the sentences that say why."""

    reach: Mapping[str, Reach]
    alone: frozenset[str]
    """Kinds that begin only while all replicas are level, and beside which no other fault interrupts a node."""
    left_out: Mapping[str, str]  # the other kinds, each with the reason
    premises: tuple[str, ...]  # the promise, in sentences
    election_s: float
    fails_over: bool  # another node takes over from a leader that is hit
    has_name_servers: bool
    claims: Claims  # from which it follows
    operations: tuple[Operation, ...] = ()  # those that lose nothing
    refused_operations: Mapping[Operation, str] = field(default_factory=dict)  # kinds of them, each with the reason
    topic_copy_s: float = 0.0  # as in the claims

    @property
    def kinds(self) -> tuple[str, ...]:
        """The kinds that are drawn unless a plan names some."""
        return tuple(kind for kind in drawn_kinds() if kind in self.reach)

    @property
    def assumptions(self) -> tuple[str, ...]:
        """What a finding takes for granted, in sentences: the promise, and what follows from it for each family."""
        rules: dict[str, list[str]] = {}
        for kind in self.kinds:
            level = ", and only while all replicas are level and no other node is hit" if kind in self.alone else ""
            rules.setdefault(f"may hit {self.reach[kind].value}{level}", []).append(drawn_kinds()[kind].plural)
        for kind in (kind for kind in drawn_kinds() if kind in self.left_out):
            rules.setdefault(f"are not tried: {self.left_out[kind]}", []).append(drawn_kinds()[kind].plural)
        for operation, reason in self.refused_operations.items():
            rules.setdefault(f"are not tried: {reason}", []).append(operation.plural)
        of_faults = (f"{listed(nouns).capitalize()} {rule}." for rule, nouns in rules.items())
        return (*self.premises, *of_faults, *(operation.rule for operation in self.operations))

    @property
    def inapplicable(self) -> tuple[str, ...]:
        """Those of the `assumptions` that name faults and operations which the system does not support."""
        lacking = {*self.claims.untried_faults, *(() if self.fails_over else ("transfer",))}
        left_out = {family: reason for family, reason in self.left_out.items() if kind_of(family) not in lacking}
        applicable = replace(self, left_out=left_out, refused_operations={}).assumptions
        return tuple(sentence for sentence in self.assumptions if sentence not in applicable)


def family_of(fault: str) -> str:
    """Return the key under which an envelope has a fault: its kind, but a disk that is only slow loses nothing."""
    return SLOW_DISK if effects_of(fault).has(Effect.SLOWS_DISK) else kind_of(fault)


def envelope_for(claims: Claims) -> Envelope:
    """Return the envelope that follows from a system's claims and from the declared effects of the faults."""
    allowed: dict[str, Reach] = {}
    left_out: dict[str, str] = {}
    alone: set[str] = set()
    for family in (*MODULES, SLOW_DISK):
        effects = effects_of(family)
        if effects.has(*OF_OPERATIONS):
            continue  # these are operations, which `with_operations` allows
        if (reach := _reach(claims, effects)) is None:
            left_out[family] = _why_left_out(claims, effects)
        elif (reason := claims.untried_faults.get(kind_of(family))) is not None:
            left_out[family] = reason
        else:
            allowed[family] = reach
            if reach is not Reach.ANY and not _may_meet_other_faults(claims, effects):
                alone.add(family)
    return Envelope(
        reach=allowed,
        alone=frozenset(alone),
        left_out=left_out,
        premises=_premises(claims),
        election_s=claims.election_s,
        fails_over=claims.fails_over,
        has_name_servers=claims.abilities.has_name_servers,
        claims=claims,
    )


def with_operations(envelope: Envelope, plan: Plan, claims: Claims) -> Envelope:
    """Return the envelope of these claims with the operations that the plan's cluster promises to survive."""
    reasons = {operation: operation.refusal(plan, claims) for operation in OPERATIONS}
    allowed = tuple(operation.within(claims) for operation in OPERATIONS if not reasons[operation])
    refused: dict[Operation, str] = {}
    for operation in OPERATIONS:
        if all(other.kinds != operation.kinds for other in (*allowed, *refused)):
            refused[operation] = reasons[operation]
    return replace(envelope, operations=allowed, refused_operations=refused, topic_copy_s=claims.topic_copy_s)


def with_promotion(claims: Claims) -> Claims:
    """Return the claims of a cluster whose operator promotes a follower. That has all if sends wait for all
    followers, or for any and the operator picks the longest log."""
    if claims.successor != "by-hand":
        return claims
    if claims.has_comparable_followers and 1 < claims.copies < claims.replicas:
        return msgspec.structs.replace(claims, successor="majority")
    return msgspec.structs.replace(claims, successor="in-sync" if claims.copies >= claims.replicas else "any")


def _reach(claims: Claims, effects: Effects) -> Reach | None:
    """Return which nodes a fault with these effects may hit without a loss; None if it may hit none."""
    if effects.has(Effect.TRANSFERS_LEADERSHIP):
        return Reach.ANY if claims.successor_has_all else None
    if _may_split(claims, effects):
        return None
    if effects.has(Effect.FAILS_DISK) and claims.synced and _reach_of_damage(claims) is None:
        return _reach_of_interruption(claims)  # what the disk refuses is not acknowledged
    return _reach_of_damage(claims) if _may_destroy_a_copy(claims, effects) else _reach_of_interruption(claims)


def _may_split(claims: Claims, effects: Effects) -> bool:
    return claims.may_split and effects.has(Effect.CUTS_NETWORK, Effect.DEGRADES_NETWORK, Effect.FREEZES_PROCESS)


def _may_destroy_a_copy(claims: Claims, effects: Effects) -> bool:
    keeps_synced = claims.synced or (claims.leader_synced and not claims.fails_over)
    return (
        effects.has(Effect.LOSES_STORE, Effect.CORRUPTS_STORE, Effect.FAILS_DISK)
        or (effects.has(Effect.LOSES_UNSYNCED) and not keeps_synced)
        or (effects.has(Effect.ENDS_PROCESS, Effect.RESTARTS_PROCESS) and not claims.written)
        or (effects.has(Effect.RESTARTS_PROCESS) and claims.ephemeral)
    )


def _reach_of_interruption(claims: Claims) -> Reach:
    """A leader that is interrupted is replaced, perhaps by a replica that lacks messages."""
    return Reach.FOLLOWER if claims.fails_over and not claims.successor_has_all else Reach.ANY


def _reach_of_damage(claims: Claims) -> Reach | None:
    if claims.successor == "leaderless":
        return Reach.ONE if claims.copies > 1 else None
    if claims.successor_has_all:
        return Reach.ONE
    return Reach.FOLLOWER if claims.replicas > 1 else None


def _may_meet_other_faults(claims: Claims, effects: Effects) -> bool:
    """Return whether other nodes may be interrupted while this damage lasts.

    They may not if the damaged node can be left as the only replica in sync, since it then has to lead.
    """
    if _reach_of_interruption(claims) is not Reach.ANY or (claims.fails_over and claims.successor == "in-sync"):
        return effects.has(Effect.FAILS_DISK) and claims.synced and claims.successor_has_all and claims.copies > 1
    return effects.has(Effect.CORRUPTS_STORE) or (effects.has(Effect.FAILS_DISK) and claims.synced)


def _why_left_out(claims: Claims, effects: Effects) -> str:
    if _may_split(claims, effects):
        return "two nodes may lead at once"
    if not effects.has(Effect.TRANSFERS_LEADERSHIP):
        return "the only copy of a message may be lost"
    return "the next leader may lack messages" if claims.fails_over else "the system elects no leader"


def _premises(claims: Claims) -> tuple[str, ...]:
    place = "written and not synced to disk" if claims.written else "perhaps only in the memory of a process"
    if claims.leader_synced:
        place = "synced to disk" if claims.synced else "synced to disk by the leader alone"
    holders = f"at least {many(claims.copies, 'node')}"
    if claims.all_in_sync and claims.copies < claims.replicas:
        holders = f"every replica in sync, which is {holders}"
    premises = [f"An acknowledged message is on {holders}, {place}."]
    if claims.successor_has_all:
        premises.append("A new leader has every acknowledged message.")
    elif claims.fails_over:
        premises.append("The system does not promise that a new leader has every acknowledged message.")
    elif claims.successor != "leaderless":
        premises.append("No other node takes over from a leader that fails.")
    if claims.may_split:
        premises.append("A node that was cut off or paused may lead beside the leader.")
    if claims.ephemeral:
        premises.append("A node with ephemeral storage is empty after a planned restart.")
    return tuple(premises)
