"""Chooses the maintenance work, such as a rolling restart, that a run of `lab search` mixes with its faults. Pure.

Each operation is one that vendors document or operators commonly use, and is chosen only where the broker guarantees
that it loses nothing. Its steps are in `lab.plan.schedules.operation_episodes`. A further kind is one more entry of
`OPERATIONS`.
"""

import dataclasses
from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass
from typing import Final

from checkers.declarations.claims import Claims
from checkers.text.formatting import listed
from lab.plan.plan import AS_IT_WAS, COPIED, EMPTY, RECONFIGURE, SAME, SWITCH, ClusterTable, Plan
from nemesis.catalogue import effects_of, kind_of
from nemesis.effects import Effect
from nemesis.injectors.topic_admin import ALTER, TopicChange

ROUND: Final = 11
"""The operations take turns in rounds of so many seeds. It is a prime above the number of kinds of faults that take
turns, so that each kind meets each operation, and also has seeds without it."""
WITH_STORE: Final = ClusterTable().returns
PROMOTE: Final = "promote"
ADD: Final = "add"
REMOVE: Final = "remove"
IDLE: Final = "idle"
TOPIC_CHANGES: Final = tuple(change.step for change in TopicChange)


@dataclass(frozen=True, slots=True, kw_only=True)
class Operation:
    """One operation of a search.

    Promotions and changes of members follow the faults of a run. Any other operation accompanies some of its episodes.
    """

    name: str  # in results
    words: tuple[str, ...]  # its entries of `nemesis.faults`
    plural: str  # the kind in a sentence
    rule: str  # a sentence that says when and how it is carried out
    refusal: Callable[[Plan, Claims], str]  # why a cluster does not get it; empty if it does
    turns: tuple[int, ...]  # the seeds of each `ROUND` that draw it
    returns: str = ""  # of a promotion: the value of `cluster.returns`
    needs_sound_stores: bool = False  # it joins no run that flips bits

    @property
    def kinds(self) -> frozenset[str]:
        """The kinds of faults that it consists of, such as "add" and "remove"."""
        return frozenset(map(kind_of, self.words))

    @property
    def has_own_runs(self) -> bool:
        """Whether a run with this operation gets no other random faults. That holds for promotions, whose own failovers
        take long enough."""
        return PROMOTE in self.kinds

    @property
    def needs_old_store(self) -> bool:
        """Whether the log should be filled to several files first. The former leader copies a whole store in this
        operation, which tests little while the store has a single file."""
        return self.returns in (EMPTY, COPIED)

    def within(self, claims: Claims) -> Operation:
        """Return the operation reduced to the steps (`words`) that this system supports. If any are dropped, its
        description (`rule`) gets a sentence that lists the remaining ones."""
        words = tuple(word for word in self.words if word not in claims.untried_faults)
        if words == self.words:
            return self
        return dataclasses.replace(self, words=words, rule=f"{self.rule} This cluster has {listed(words)}.")


def _why_refused(claims: Claims, *kinds: str) -> str:
    """Return the reason why the system does not support one of these kinds of faults (the first such); empty if it
    supports all."""
    return next((claims.untried_faults[kind] for kind in kinds if kind in claims.untried_faults), "")


def _why_no_promotion(plan: Plan, claims: Claims) -> str:
    """Return why a search must not promote a follower in this cluster; empty if a promotion loses nothing.

    A promoted follower has every acknowledged message only if each acknowledgement has waited for all followers.
    """
    if claims.successor != "by-hand" or claims.replicas < 2:
        return "no operator chooses another leader"
    if claims.copies < claims.replicas:
        return "the promoted follower may lack acknowledged messages"
    if not claims.written or claims.ephemeral or claims.followers_restart_empty:
        return "a node that restarts may lose its copy"
    if plan.cluster.returns == AS_IT_WAS:
        return "the former leader would return as a second leader"
    if plan.cluster.promote_by == SWITCH:
        return f"cluster.promote_by = {SWITCH} needs a leader that answers"
    if plan.cluster.promote_by == RECONFIGURE:
        return f"cluster.promote_by = {RECONFIGURE} promises nothing"
    if claims.to_copy_after_promotion != claims.to_copy:
        return f'a promoted follower would acknowledge alone, so set cluster.promote_as = "{SAME}"'
    return _why_refused(claims, PROMOTE, "kill")


def _why_no_return_with_store(plan: Plan, claims: Claims) -> str:
    """Return why a search must not promote a follower and let the former leader return with its own store; empty if it
    may."""
    return _why_no_promotion(plan, claims) or _why_other_return(plan, WITH_STORE)


def _why_no_empty_return(plan: Plan, claims: Claims) -> str:
    """Return why a search must not promote a follower and let the former leader return with an empty store; empty if it
    may."""
    if reason := _why_no_promotion(plan, claims):
        return reason
    if not claims.replaces_former_store:
        return "the lab cannot empty the store of a former leader"
    return _why_other_return(plan, EMPTY) if plan.sets("cluster.returns") else ""


def _why_no_return_with_copy(plan: Plan, claims: Claims) -> str:
    """Return why a search must not promote a follower and let the former leader return with a copy of its store; empty
    if it may."""
    if reason := _why_no_promotion(plan, claims):
        return reason
    if not claims.replaces_former_store:
        return "the lab cannot replace the store of a former leader"
    return _why_other_return(plan, COPIED)


def _why_other_return(plan: Plan, wanted: str) -> str:
    """Return a reason if the plan's `cluster.returns` is not the `wanted` way for a former leader to return."""
    return "" if plan.cluster.returns == wanted else f"the plan has cluster.returns = {plan.cluster.returns}"


def _why_no_member_change(plan: Plan, claims: Claims) -> str:
    """Return why a search must not add and remove members of this cluster; empty if that loses nothing."""
    if not claims.successor_has_all:
        return "the next leader may lack messages" if claims.fails_over else "the system elects no leader"
    if not claims.written or claims.ephemeral:
        return "a node that restarts may lose its copy"
    if plan.cluster.services:
        return "a compose file has no spare node"
    if plan.cluster.nodes != (claims.replicas,):
        return "not every broker holds the same messages"
    return _why_refused(claims, ADD, REMOVE, "kill")


def _why_no_topic_change(plan: Plan, claims: Claims) -> str:
    """Return why a search cannot change topics in this cluster; empty if at least one kind of change works."""
    reasons = [_why_refused(claims, word) for word in TOPIC_CHANGES]
    return reasons[0] if all(reasons) else _why_refused(claims, ALTER)


_PROMOTION_RULE: Final = (
    "When the leader has ended, an operator promotes a follower, and the former leader returns as a follower {}. "
    "The new leader may fail, also with its disk, once sends are acknowledged and all replicas are level."
)
OPERATIONS: Final = (
    Operation(
        name="promotion-and-return-with-store",
        words=(PROMOTE,),
        plural="promotions",
        rule=_PROMOTION_RULE.format("with its store"),
        refusal=_why_no_return_with_store,
        turns=(0, 4, 8),
        returns=WITH_STORE,
    ),
    Operation(
        name="promotion-and-empty-return",
        words=(PROMOTE,),
        plural="promotions",
        rule=_PROMOTION_RULE.format("with an empty store"),
        refusal=_why_no_empty_return,
        turns=(2, 6, 10),
        returns=EMPTY,
    ),
    Operation(
        name="promotion-and-return-with-copy",
        words=(PROMOTE,),
        plural="promotions",
        rule=(
            "When the leader has ended, an operator promotes a follower, and the former leader returns with a copy of "
            "its store. The new leader may end once sends are acknowledged and all replicas are level."
        ),
        refusal=_why_no_return_with_copy,
        turns=(0, 2, 4, 6, 8, 10),
        returns=COPIED,
    ),
    Operation(
        name="member-change",
        words=(ADD, REMOVE),
        plural="changes of members",
        rule="An operator adds an empty member, and later removes one, each while all replicas are level.",
        refusal=_why_no_member_change,
        turns=(1, 4, 7, 10),
        needs_sound_stores=True,
    ),
    Operation(
        name="idle-phase",
        words=(IDLE,),
        plural="idle phases",
        rule="The producers may be idle at any time, also during faults.",
        refusal=lambda _, claims: _why_refused(claims, IDLE),
        turns=(0, 3, 5, 9),
    ),
    Operation(
        name="topic-change",
        words=TOPIC_CHANGES,
        plural="changes of topics",
        rule=(
            "An operator may set a limit that removes nothing, add replicas or partitions, and create and delete other "
            "topics, also just before a fault or during one."
        ),
        refusal=_why_no_topic_change,
        turns=(1, 5, 7, 9),
        needs_sound_stores=True,
    ),
)
"""All operations. Any four consecutive seeds have a turn of each."""


def is_operation(fault: str) -> bool:
    """Return whether a fault, as a plan writes it, is part of an operation."""
    return any(kind_of(fault) in operation.kinds for operation in OPERATIONS)


def drawn_operations(allowed: Sequence[Operation], seed: int, named: Collection[str] = ()) -> list[Operation]:
    """Return those of the ``allowed`` operator actions that the search run with this seed carries out.

    Normally they take turns by seed, and a promotion excludes the others. If the plan lists its faults (``named``),
    every seed gets the operations among them, and only the way in which a former leader returns alternates.
    """
    if not named:
        due = [operation for operation in allowed if seed % ROUND in operation.turns]
        return [operation for operation in due if operation.has_own_runs][:1] or due
    wanted = [operation for operation in allowed if not operation.kinds.isdisjoint(map(kind_of, named))]
    ways = [operation for operation in wanted if operation.returns]
    return [operation for operation in wanted if not operation.returns or operation is ways[seed % len(ways)]]


def operations_among(kinds: Iterable[str], returns: str) -> list[Operation]:
    """Return the operations of a run that has these kinds of faults, and this value of ``cluster.returns``."""
    present = set(kinds)
    return [operation for operation in OPERATIONS if operation.kinds & present and operation.returns in ("", returns)]


def with_promotion_keys(plan: Plan, returns: str = "") -> Plan:
    """Return the plan with the keys of [cluster] for a promotion, where they are absent.

    The follower restarts with the settings of a leader, so that its acknowledgements promise the same. `returns` says
    how the former leader comes back.
    """
    return plan.with_absent("cluster", promote_by="restart", returns=returns or WITH_STORE)


def needs_pauses(plan: Plan) -> bool:
    """Return whether a plan lists an operation after which the cluster must have recovered before the next fault."""
    return any(kind_of(step.kind) in (PROMOTE, ADD, REMOVE) for step in plan.fault)


def keeps_operations_whole(plan: Plan, smaller: Plan) -> bool:
    """Return whether `smaller`, which is `plan` with some faults removed, has each operator action either completely or
    not at all.

    No system promises to survive half of one: the loss of a leader without the promotion or the reverse, or the removal
    of a member without the addition before it.
    """
    kept = {step.id for step in smaller.fault}
    for step in plan.fault:
        if step.during and effects_of(step.kind).has(Effect.PROMOTES) and (step.id in kept) != (step.during in kept):
            return False
    kinds = {kind_of(step.kind) for step in plan.fault}
    kept_kinds = {kind_of(step.kind) for step in smaller.fault}
    return not (ADD in kinds - kept_kinds and REMOVE in kept_kinds)
