"""Validates test plans whose faults are chosen at random during the run, as in `lab search`, and adds defaults."""

from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from lab.plan.mistakes import Mistake
from lab.plan.plan import SAME, Plan
from lab.plan.schedules.admin_operations import is_operation
from lab.plan.schedules.search_plans import drawn_families
from lab.plan.schedules.situations.catalogue import BY_ID
from lab.plan.schedules.situations.declaration import LoadNeed, Situation, rate_without_consumer_hosts
from lab.plan.schedules.situations.plans import fault_words
from lab.plan.schedules.target_choice import FaultWord
from lab.plan.schedules.tolerated_faults import Envelope, Reach, family_of
from nemesis.catalogue import effects_of, kind_of
from nemesis.effects import Effect, Need
lazy from lab.systems import driver_of, envelope_of

SPARE_TARGETS: Final = ("", "one", "follower", "slave", "isolate-one", "isolate-follower", "isolate-slave")
"""The targets that a plan may name for a kind of fault that the envelope allows on one node only."""


def outside_envelope(plan: Plan) -> Iterator[Mistake]:
    """Yield a mistake for each fault of an adaptive plan that its system does not promise to survive."""
    envelope = envelope_of(plan)
    if refused := [*_refused_situations(plan, envelope)]:
        yield from refused
        return
    plan = _with_faults_of_situations(plan, envelope)
    for number, word in enumerate(plan.nemesis.faults):
        kind = family_of(word)
        target = FaultWord.parse(word).target
        reach = envelope.reach.get(kind)
        if FaultWord.parse(word).hits_only_clients and (reach is not None or kind_of(word) != "hold"):
            continue
        if is_operation(word):
            if not (reason := _why_no_operation(word, plan, envelope)):
                continue
        elif reach is None:
            reason = envelope.left_out.get(kind, "adaptive faults leave the groups and their features as they are")
        elif reach is not Reach.ANY and target not in SPARE_TARGETS:
            reason = f"it may hit {reach.value}, so write {kind_of(word)} without a target"
        elif target and effects_of(word).changes_members:
            reason = "a node that stays away is one copy less, so write destroy,rejoin=yes"
        else:
            continue
        words = f"{word} is more than the system promises to survive: {reason}. {' '.join(envelope.premises)}"
        yield Mistake(words, ("nemesis", "faults", number))


def _with_faults_of_situations(plan: Plan, envelope: Envelope) -> Plan:
    """Return the plan with the faults that its situations use, since those decide which disks and spares it gets."""
    words = fault_words([BY_ID[name] for name in plan.nemesis.situations], envelope)
    lacking = [word for word in words if word not in plan.nemesis.faults]
    return replace(plan, nemesis=replace(plan.nemesis, faults=(*plan.nemesis.faults, *lacking)))


def _why_no_operation(word: str, plan: Plan, envelope: Envelope) -> str:
    """Return why adaptive faults cannot draw a word that belongs to an operation; empty if they can."""
    kind = kind_of(word)
    effects = effects_of(word)
    for operation, reason in envelope.refused_operations.items():
        if kind in operation.kinds:
            return reason
    if word != kind and effects.has(Need.PROMOTION, Need.MEMBERSHIP):
        return f"its node and its time depend on the state of the cluster, so write {kind} without target and options"
    claims = driver_of(plan).claims(plan)
    if effects.has(Effect.PROMOTES) and claims.to_copy_after_promotion != claims.to_copy:
        return f'a promoted follower would acknowledge alone, so set cluster.promote_as = "{SAME}"'
    return ""


def with_adaptive_defaults(plan: Plan) -> Plan:
    """Return an adaptive plan with the families of its seed, unless it names faults. Adaptive faults may miss their
    moments, and may be too short for any operation to meet them."""
    envelope = envelope_of(plan)
    plan = _with_faults_of_situations(plan, envelope)
    faults = plan.nemesis.faults or drawn_families(envelope, plan.seed or 0)
    gates = {"attempts_per_fault": 0}
    if not plan.load.sends_messages:
        gates["ok_per_fault"] = 0
    plan = plan.with_absent("nemesis", skip_missed=True)
    return replace(
        plan,
        nemesis=replace(plan.nemesis, faults=faults),
        judge=replace(plan.judge, gates={**gates, **plan.judge.gates}),
    )


def _refused_situations(plan: Plan, envelope: Envelope) -> Iterator[Mistake]:
    """Yield a mistake for each fault scenario (situation) of the plan that cannot be tested.

    Either it exceeds the faults that the system tolerates (`envelope`), or the load lacks a feature for it.
    """
    for number, name in enumerate(plan.nemesis.situations):
        if reason := BY_ID[name].refusal(envelope) or _why_load_unfit(BY_ID[name], plan, envelope):
            yield Mistake(f"the situation {name} cannot be tested: {reason}", ("nemesis", "situations", number))


def _why_load_unfit(situation: Situation, plan: Plan, envelope: Envelope) -> str:
    """Return what a situation needs and the plan's load lacks, as in "it needs a consumer group"; empty if nothing."""
    traits = plan.load.traits
    is_met = {
        LoadNeed.CONSUMERS: plan.load.consumes,
        LoadNeed.PRODUCER_HOST: rate_without_consumer_hosts(plan.load) > 0,
        LoadNeed.RETENTION: bool(envelope.claims.limits),
        LoadNeed.WAITING_MESSAGES: traits.is_delayed or traits.in_transactions,
        LoadNeed.REJECTIONS: envelope.claims.consumers_can_reject and plan.load.reconsume_share > 0,
    }
    unmet = [need for need in is_met if need in situation.needs and not is_met[need]]
    return f"it needs {unmet[0].value}" if unmet else ""
