"""Validates the keys of a test plan that `lab search` uses: faults chosen during the run, and named fault scenarios.

It also validates the keys with which such faults are written out for a replay. Every plan gets these checks; `adaptive`
has those that only plans with faults chosen during the run get.
"""

from collections.abc import Iterator
from graphlib import CycleError, TopologicalSorter
from typing import Final

from lab.plan.fault_tables import EVERY, SENDS, FaultStep, spec_of
from lab.plan.mistakes import Mistake
from lab.plan.plan import Plan
from lab.plan.synonyms import nearest
from lab.plan.topology import topology_of
from nemesis.catalogue import kind_of
from nemesis.vocabulary import is_fault_file
lazy from lab.plan.schedules.situations.catalogue import BY_ID

ADAPTIVE: Final = ("nemesis", "adaptive")


def adaptive_mistakes(plan: Plan) -> Iterator[Mistake]:
    """Yield the keys that contradict adaptive faults, and a first leader that the cluster cannot have."""
    yield from _episode_mistakes(plan)
    nemesis = plan.nemesis
    if nemesis.first_leader and nemesis.first_leader not in (brokers := topology_of(plan).brokers):
        words = (
            f"nemesis.first_leader = {nemesis.first_leader!r} is not a broker{nearest(nemesis.first_leader, brokers)}"
        )
        yield Mistake(words, ("nemesis", "first_leader"), (("cluster",),))
    if not nemesis.adaptive:
        if nemesis.restarted_leads:
            words = "nemesis.restarted_leads is for adaptive faults; write a fault transfer:restarted"
            yield Mistake(words, ("nemesis", "restarted_leads"), (ADAPTIVE,))
        return
    if plan.fault:
        words = "an adaptive plan draws all its faults; name them in nemesis.faults, and leave out [[fault]]"
        yield Mistake(words, ("fault", 0), (ADAPTIVE,))
    for key in (key for key in ("count", "interval", "overlap", "first_leader") if getattr(nemesis, key)):
        yield Mistake(f"nemesis.{key} has no effect on adaptive faults; leave it out", ("nemesis", key), (ADAPTIVE,))
    for number, word in enumerate(nemesis.faults):
        if EVERY in word:
            yield Mistake(f"{word}: adaptive faults choose their own times", ("nemesis", "faults", number))
        if is_fault_file(kind_of(word)):
            text = f"{word}: adaptive faults cannot know what a fault of your own does; use `lab run --nemesis`"
            yield Mistake(text, ("nemesis", "faults", number))


def _episode_mistakes(plan: Plan) -> Iterator[Mistake]:
    """Yield the mistakes in how a plan's fault steps depend on each other, and in its named scenarios (situations).

    Whether the plan's system can run those scenarios is not checked here.
    """
    yield from _step_mistakes(plan)
    names = plan.nemesis.situations
    if not names:
        return
    if not plan.nemesis.adaptive:
        yield Mistake("nemesis.situations needs nemesis.adaptive = true", ("nemesis", "situations"))
    for number, name in enumerate(names):
        place = ("nemesis", "situations", number)
        if name not in BY_ID:
            yield Mistake(f"there is no situation {name!r}{nearest(name, list(BY_ID))}", place)
        elif BY_ID[name].ends_run and number < len(names) - 1:
            yield Mistake(f"the situation {name} must be the last one of a run", place)


def _step_mistakes(plan: Plan) -> Iterator[Mistake]:
    """Yield the mistakes in a plan's fault steps.

    These are: a count of `sends` that the step does not wait for, an unknown leader, an unknown id in `outlasts` (the
    faults to be healed first), and steps that wait for each other.
    """
    ids = _step_ids(plan)
    one_time_ids = [name for name, step in zip(ids, plan.fault, strict=True) if not _is_repeated(step)]
    for index, step in enumerate(plan.fault):
        if step.sends is not None and step.until != SENDS:
            yield Mistake(f'sends needs until = "{SENDS}"', at=("fault", index, "sends"))
        yield from _unknown_leader(step, index, plan)
        yield from _unknown_outlasted_faults(step, index, one_time_ids)
    yield from _deadlock_mistakes(plan, ids)


def _step_ids(plan: Plan) -> list[str]:
    """Return the id of each fault step. The defaults are f1, f2 and so on."""
    return [step.id or f"f{number}" for number, step in enumerate(plan.fault, 1)]


def _unknown_leader(step: FaultStep, index: int, plan: Plan) -> Iterator[Mistake]:
    """Yield a mistake if the step at this index expects a leader that is no broker of the plan's cluster."""
    if not step.episode_leader:
        return
    brokers = topology_of(plan).brokers
    if step.episode_leader not in brokers:
        message = f"episode_leader = {step.episode_leader!r} is not a broker{nearest(step.episode_leader, brokers)}"
        yield Mistake(message, at=("fault", index, "episode_leader"), also=(("cluster",),))


def _unknown_outlasted_faults(step: FaultStep, index: int, valid_ids: list[str]) -> Iterator[Mistake]:
    """Yield a mistake for each invalid id among the faults whose end the step at this index waits for."""
    for name in step.outlasts:
        if name not in valid_ids:
            message = f"outlasts = {name!r}: no fault that happens once has that id{nearest(name, valid_ids)}"
            yield Mistake(message, at=("fault", index, "outlasts"))


def _deadlock_mistakes(plan: Plan, ids: list[str]) -> Iterator[Mistake]:
    """Yield a mistake if fault steps would wait for each other forever.

    Only plans that use `outlasts`, which delays a fault's healing until other faults have ended, are checked.
    """
    if not any(step.outlasts for step in plan.fault):
        return
    circle = _dependency_cycle(plan, ids)
    if circle:
        message = f"these faults would wait for each other: {', '.join(circle)}"
        yield Mistake(message, at=("fault", ids.index(circle[0])))


def _is_repeated(step: FaultStep) -> bool:
    """Return whether a fault repeats periodically, by the step's key `every` or by an option in the fault's text."""
    return step.every is not None or EVERY in spec_of(step)


def _dependency_cycle(plan: Plan, ids: list[str]) -> list[str]:
    """Return the ids of faults that would wait for each other forever; [] if there is no such cycle.

    The graph has two events for each fault, (id, "begin") and (id, "end"), each with the events that must precede it.
    """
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
