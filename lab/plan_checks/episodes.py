"""Checks of the situations that a plan names, and of the keys with which their episodes are written out."""

from collections.abc import Iterator
from graphlib import CycleError, TopologicalSorter

from lab.generator.faults import EVERY
from lab.generator.situations.catalogue import BY_ID
from lab.generator.situations.declaration import LoadNeed, Situation
from lab.generator.tolerated_faults import Envelope
from lab.plans.fault_tables import SENDS, FaultStep, spec_of
from lab.plans.mistakes import Mistake
from lab.plans.plan import Plan
from lab.plans.synonyms import nearest
from lab.plans.topology import topology_of


def episode_mistakes(plan: Plan) -> Iterator[Mistake]:
    """Yield the mistakes in a plan's dependent fault steps and in `nemesis.situations` that hold for any system."""
    yield from _step_mistakes(plan)
    names = plan.nemesis.situations
    if names and not plan.nemesis.adaptive:
        yield Mistake("nemesis.situations needs nemesis.adaptive = true", ("nemesis", "situations"))
    for number, name in enumerate(names):
        place = ("nemesis", "situations", number)
        if name not in BY_ID:
            yield Mistake(f"there is no situation {name!r}{nearest(name, list(BY_ID))}", place)
        elif BY_ID[name].ends_run and number < len(names) - 1:
            yield Mistake(f"the situation {name} must be the last one of a run", place)


def refused_situations(plan: Plan, envelope: Envelope) -> Iterator[Mistake]:
    """Yield a mistake for each situation that the system's claims or the load do not allow."""
    for number, name in enumerate(plan.nemesis.situations):
        if reason := BY_ID[name].refusal(envelope) or _why_load_unfit(BY_ID[name], plan, envelope):
            yield Mistake(f"the situation {name} cannot be tested: {reason}", ("nemesis", "situations", number))


def _why_load_unfit(situation: Situation, plan: Plan, envelope: Envelope) -> str:
    """Return what a situation needs and the plan's load lacks, as in "it needs a consumer group"; empty if nothing."""
    traits = plan.load.traits
    is_met = {
        LoadNeed.CONSUMERS: plan.load.consumes,
        LoadNeed.WAITING_MESSAGES: traits.is_delayed or traits.in_transactions,
        LoadNeed.REJECTIONS: envelope.claims.consumers_can_reject and plan.load.reconsume_share > 0,
    }
    unmet = [need for need in is_met if need in situation.needs and not is_met[need]]
    return f"it needs {unmet[0].value}" if unmet else ""


def _step_mistakes(plan: Plan) -> Iterator[Mistake]:
    """Yield the mistakes in the keys `sends`, `episode_leader` and `outlasts` of a plan's faults, including faults that
    would wait for each other."""
    ids = [step.id or f"f{number}" for number, step in enumerate(plan.fault, 1)]
    unrepeated_ids = [name for name, step in zip(ids, plan.fault, strict=True) if not _is_repeated(step)]
    for number, step in enumerate(plan.fault):
        if step.sends is not None and step.until != SENDS:
            yield Mistake(f'sends needs until = "{SENDS}"', ("fault", number, "sends"))
        if step.episode_leader and step.episode_leader not in (brokers := topology_of(plan).brokers):
            message = f"episode_leader = {step.episode_leader!r} is not a broker{nearest(step.episode_leader, brokers)}"
            yield Mistake(message, ("fault", number, "episode_leader"), (("cluster",),))
        for name in step.outlasts:
            if name not in unrepeated_ids:
                message = f"outlasts = {name!r}: no fault that happens once has that id{nearest(name, unrepeated_ids)}"
                yield Mistake(message, ("fault", number, "outlasts"))
    if any(step.outlasts for step in plan.fault) and (circle := _waiting_circle(plan, ids)):
        yield Mistake(f"these faults would wait for each other: {', '.join(circle)}", ("fault", ids.index(circle[0])))


def _is_repeated(step: FaultStep) -> bool:
    return step.every is not None or EVERY in spec_of(step)


def _waiting_circle(plan: Plan, ids: list[str]) -> list[str]:
    """Return the ids of faults that would deadlock: a cycle in the graph of which beginning or end of a fault waits
    for which others. Empty if there is no cycle."""
    graph = TopologicalSorter[tuple[str, str]]()
    for name, step in zip(ids, plan.fault, strict=True):
        before_begin = [(step.after, "end"), (step.during, "begin")]
        before_end = [(name, "begin"), (step.until, "begin")]
        before_end += [(other, "end") for other in step.outlasts]
        graph.add((name, "begin"), *before_begin)
        graph.add((name, "end"), *before_end)
    try:
        graph.prepare()
    except CycleError as error:
        cycle = error.args[1]
        return sorted({name for name, _ in cycle})
    return []
