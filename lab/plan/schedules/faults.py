"""Computes from a test plan when each of its listed and random faults is injected and healed. Pure and seeded.

The nodes that a fault hits are chosen when it is injected, by their roles.
"""

import random
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

from msgspec import structs

from lab.errors import PlanError
from lab.plan.duration import Duration
from lab.plan.fault_pace import SLOT_FILL, slots_of
from lab.plan.fault_tables import EVERY, OF_DISKS, REACTIONS, parse_command
from lab.plan.fault_tables import spec_of as spec_of
from lab.plan.plan import FaultStep, Plan
from lab.plan.schedules.partition_shapes import shaped_faults
from lab.plan.schedules.randomness import random_stream
from lab.plan.synonyms import nearest
from nemesis.catalogue import CatalogueError, effects_of, kind_of, parse
from nemesis.effects import Effect, Effects
from nemesis.injectors.custom_injectors import Command
from nemesis.timing.prerequisites import USUAL_CAUSES, causes, may_disturb_nodes, prerequisite_of

TIMER_MARGIN_S: Final = 10.0
"""The time beyond a system's longest timer in which a group must show that it serves."""

LASTING_SHARE: Final = 0.6  # part of its time slot that a fault lasts
EVERY_MIN: Final = Duration.seconds(1)


def fault_schedule(plan: Plan, seed: int) -> tuple[FaultPlan, ...]:
    """Return the faults that the plan lists and those that are drawn at random, ordered by the time of their
    injection."""
    earlier: dict[str, FaultPlan] = {}
    listed = [fault for number in range(len(plan.fault)) for fault in written_fault(plan, number, earlier)]
    drawn = drawn_faults(plan, seed)
    # Such a plan needs no causes for a verdict, and they may exceed a bound.
    does_without_causes = plan.nemesis.skip_missed and plan.judge.bounds
    faults = [*listed, *drawn] if does_without_causes else with_causes(listed, drawn)
    return tuple(sorted(faults, key=lambda one: one.at_ns))


def missing_causes(plan: Plan, seed: int) -> dict[str, str]:
    """Return, by the id of each fault that waits for a moment and meets no cause of it, a fault that would be its cause
    if the plan drew that one, too."""
    schedule = fault_schedule(plan, seed)
    missing = {}
    for fault in schedule:
        needed = prerequisite_of(fault.spec)
        if needed is None or not needed.is_awaited or _meets_cause(fault, schedule):
            continue
        nemesis = structs.replace(plan.nemesis, faults=(*plan.nemesis.faults, USUAL_CAUSES[needed]))
        completed = fault_schedule(structs.replace(plan, nemesis=nemesis), seed)
        if any(other.spec == fault.spec and _meets_cause(other, completed) for other in completed):
            missing[fault.id] = USUAL_CAUSES[needed]
    return missing


def written_fault(plan: Plan, number: int, earlier: dict[str, FaultPlan]) -> list[FaultPlan]:
    """Return one fault of the plan file with all its repetitions, and add them to the ``earlier`` ones by their ids.
    Raises PlanError if its repetition makes no sense, or the fault that it waits for."""
    step = plan.fault[number]
    awaited = _awaited(step, earlier)
    at_ns = step.at.ns
    if awaited is not None:
        is_timed = step.after and not awaited.until
        at_ns += awaited.heal_ns if is_timed and awaited.heal_ns is not None else awaited.at_ns
    first = FaultPlan(
        id=step.id or f"f{number + 1}",
        spec=spec_of(step),
        at_ns=at_ns,
        heal_ns=None if step.lasting is None else at_ns + step.lasting.ns,
        until=step.until,
        await_recovery=step.await_recovery,
        await_service_ns=None if step.await_service is None else step.await_service.ns,
        command=parse_command(step),
        sends=step.sends,
        outlasts=step.outlasts,
        episode_leader=step.episode_leader,
    )
    turns = again(first, None if step.every is None else step.every.ns)
    if step.until:
        _check_until(plan, number, first, is_repeated=turns != [first])
    if awaited is not None:
        after, during = (awaited.id, "") if step.after else ("", awaited.id)
        turns = [replace(turn, after=after, during=during, delay_ns=step.at.ns + turn.at_ns - at_ns) for turn in turns]
    earlier |= {first.id: turns[-1], **{turn.id: turn for turn in turns}}
    return turns


def _check_until(plan: Plan, number: int, fault: FaultPlan, *, is_repeated: bool) -> None:
    """Raise PlanError unless the fault can end as its key ``until`` says."""
    written = f"until = {fault.until!r}"
    if is_repeated or _is_permanent_kind(fault.spec):
        raise PlanError(f"{written}: {fault.spec} is {'repeated' if is_repeated else 'never healed'}")
    if fault.until in OF_DISKS and not fault.effects.has(Effect.FAILS_DISK, Effect.SLOWS_DISK):
        raise PlanError(f"{written}: {fault.spec} is no fault of a disk")
    if fault.until in REACTIONS:
        if fault.heal_ns is None:
            raise PlanError(f"{written} needs for, which is how long the fault lasts if the cluster does not react")
        return
    later: list[str] = []
    for place, step in enumerate(plan.fault):
        if step.during == fault.id or step.after in later:
            later.append(step.id or f"f{place + 1}")
    if fault.until not in later:
        hint = nearest(fault.until, [*REACTIONS, *later])
        raise PlanError(f"{written}: no fault with that id has during = {fault.id!r}{hint}")


def _is_permanent_kind(spec: str) -> bool:
    try:
        return parse(spec).permanent
    except CatalogueError:  # the check of the fault's words reports it
        return False


def _awaited(step: FaultStep, earlier: Mapping[str, FaultPlan]) -> FaultPlan | None:
    """Return the fault that a step waits for. Of a repeated one, "after" means the last turn and "during" the first."""
    if step.after and step.during:
        raise PlanError(f"fault {spec_of(step)} has after and during; its time can count from only one of them")
    if not (name := step.after or step.during):
        return None
    key = "after" if step.after else "during"
    if name not in earlier:
        hint = nearest(name, list(earlier)) if earlier else ""
        raise PlanError(f"{key} = {name!r}: no fault above this one has that id{hint}")
    awaited = earlier[name] if step.after else earlier.get(f"{name}.1", earlier[name])
    if step.after and not awaited.has_end and not _is_permanent(awaited.spec):
        raise PlanError(f"after = {name!r}: that fault lasts until the load is over; give it for, or write during")
    return awaited


def _is_permanent(spec: str) -> bool:
    try:
        return parse(spec).permanent
    except CatalogueError:  # the check of that fault reports it
        return True


def with_leader(faults: tuple[FaultPlan, ...], assumed: str, actual: str) -> tuple[FaultPlan, ...]:
    """Return faults that were written for a cluster whose first leader is ``assumed``, for one that ``actual`` leads:
    the two nodes swap their names. Without either name nothing changes."""
    if not assumed or not actual:
        return faults
    swapped = {assumed: actual, actual: assumed}
    names = re.compile(rf"(?<![\w-])({re.escape(assumed)}|{re.escape(actual)})(?![\w-])")

    def renamed(text: str) -> str:
        return names.sub(lambda name: swapped[name[0]], text)

    def renamed_fault(fault: FaultPlan) -> FaultPlan:
        command = fault.command and replace(fault.command, host=renamed(fault.command.host))
        return replace(fault, spec=renamed(fault.spec), command=command, episode_leader=renamed(fault.episode_leader))

    return tuple(map(renamed_fault, faults))


def again(fault: FaultPlan, every_ns: int | None) -> list[FaultPlan]:
    """Return the repetitions of a fault over the time that it was to last. Each is healed before the next one begins,
    and has an id of its own.

    The period is ``every_ns``, or the option ``every`` of its spec (``kill:leader,every=3s``). Without either the fault
    is returned alone. Raises PlanError.
    """
    spec, comma, period = fault.spec.partition(EVERY)
    if comma:
        try:
            every_ns = Duration.parse(period).ns
        except ValueError as error:
            raise PlanError(f"{fault.spec}: every: {error}") from None
    if every_ns is None:
        return [fault]
    if fault.heal_ns is None:
        raise PlanError(f"fault {fault.spec} is repeated, so it must say for how long")
    if every_ns < EVERY_MIN.ns:
        raise PlanError(
            f"fault {fault.spec} is repeated every {Duration(every_ns)}; the shortest period is {EVERY_MIN}"
        )
    lasting = min(int(every_ns * LASTING_SHARE), fault.heal_ns - fault.at_ns)
    count = max(1, (fault.heal_ns - fault.at_ns) // every_ns)
    return [
        replace(fault, id=f"{fault.id}.{turn + 1}", spec=spec, at_ns=at_ns, heal_ns=at_ns + lasting)
        for turn in range(count)
        for at_ns in [fault.at_ns + turn * every_ns]
    ]


def drawn_faults(plan: Plan, seed: int) -> list[FaultPlan]:
    """Return the faults that are drawn at random from the plan's list. Raises PlanError if a repetition makes no
    sense."""
    nemesis = plan.nemesis
    if not nemesis.faults or nemesis.adaptive:
        return []
    rng = random_stream(seed, "faults")
    slots = slots_of(plan)
    quiet, span, slot = slots.first_ns, slots.span_ns, slots.length_ns
    wanted_ns = nemesis.lasting.ns if nemesis.lasting else int(slot * LASTING_SHARE)
    lasting = min(wanted_ns, span if nemesis.overlap else int(slot * SLOT_FILL))
    entries = _in_rounds(nemesis.faults, rng)
    shape_rng = random_stream(seed, "shapes")
    specs = {entry: _in_rounds(shaped_faults(entry, plan.cluster), shape_rng) for entry in nemesis.faults}
    drawn = []
    for number in range(slots.number):
        spec = next(specs[next(entries)])
        slack = slot if nemesis.overlap else slot - lasting
        at_ns = min(quiet + number * slot + int(rng.uniform(0, 0.5) * slack), quiet + span - lasting)
        fault = FaultPlan(f"f{len(plan.fault) + number + 1}", spec, at_ns, at_ns + lasting, is_drawn=True)
        drawn += again(replace(fault, may_grow=not nemesis.lasting and EVERY not in fault.spec), None)
    return drawn


def _in_rounds(choices: Sequence[str], rng: random.Random) -> Iterator[str]:
    """Yield all choices in a random order, again and again."""
    while True:
        yield from reversed(rng.sample(choices, len(choices)))


# --- Arranges random faults so that one with a prerequisite, such as an election, meets the fault that causes it. Pure.


def with_causes(written: Sequence[FaultPlan], drawn: Sequence[FaultPlan]) -> list[FaultPlan]:
    """Return the written and the drawn faults of a run, arranged so that their prerequisites are met.

    Drawn faults follow each other in any order. So a drawn fault that waits for a moment gets a further injection of
    one that causes this moment, and one that needs an earlier event, such as a restart, is moved behind its cause. If
    no written fault may cause the moment of a written one, the nearest drawn cause is moved to it.
    """
    drawn = list(drawn)
    for place in range(len(drawn)):
        _move_behind_cause(drawn, place)
    added = [_together_with(fault, cause) for fault in drawn if (cause := _nearest_cause(fault, drawn))]
    if not any(may_disturb_nodes(fault.spec) and not prerequisite_of(fault.spec) for fault in written):
        moved = [(fault, cause) for fault in written if (cause := _nearest_cause(fault, drawn))]
        added += (_together_with(fault, cause) for fault, cause in moved)
        dropped_ids = {cause.id for _, cause in moved} - {fault.after for fault in drawn}
        drawn = [fault for fault in drawn if fault.id not in dropped_ids]
    return [*written, *drawn, *added]


def _meets_cause(fault: FaultPlan, schedule: Sequence[FaultPlan]) -> bool:
    """Return whether `with_causes` has given a fault of this schedule the cause of its moment."""
    return any(other.id == _id_of_cause(fault) for other in schedule)


def _id_of_cause(fault: FaultPlan) -> str:
    return f"{fault.id}-cause"


def _move_behind_cause(drawn: list[FaultPlan], place: int) -> None:
    """If the fault at this place needs an earlier event, let it follow the first fault that causes it.

    If that one comes later, the two change places. Call this for the places in ascending order.
    """
    fault = drawn[place]
    needed = prerequisite_of(fault.spec)
    if needed is None or needed.is_awaited:
        return
    cause = next((other for other in drawn if causes(other.spec, needed)), None)
    if cause is None:
        return
    if cause.at_ns > fault.at_ns:
        drawn[drawn.index(cause)], drawn[place] = _in_place_of(cause, fault), _in_place_of(fault, cause)
    else:
        drawn[place] = replace(fault, after=cause.id, await_recovery=True)


def _in_place_of(replaced: FaultPlan, fault: FaultPlan) -> FaultPlan:
    """Return `fault` with the id and the beginning of another one, and with its own length."""
    heal_ns = None if fault.heal_ns is None else replaced.at_ns + fault.heal_ns - fault.at_ns
    return replace(fault, id=replaced.id, at_ns=replaced.at_ns, heal_ns=heal_ns)


def _nearest_cause(fault: FaultPlan, drawn: Sequence[FaultPlan]) -> FaultPlan | None:
    """Return the drawn fault nearest in time that causes the moment for which this one waits. Return None if it waits
    for nothing, or if no drawn fault causes that."""
    needed = prerequisite_of(fault.spec)
    if needed is None or not needed.is_awaited:
        return None
    candidates = (other for other in drawn if causes(other.spec, needed))
    return min(candidates, key=lambda other: abs(other.at_ns - fault.at_ns), default=None)


def _together_with(fault: FaultPlan, cause: FaultPlan) -> FaultPlan:
    """Return an injection of `cause` that begins when `fault` begins to wait."""
    cause = replace(_in_place_of(fault, cause), id=_id_of_cause(fault), is_drawn=fault.is_drawn)
    return replace(cause, after=fault.after, during=fault.during, delay_ns=fault.delay_ns)


# --- One fault of a schedule, with its times.


@dataclass(frozen=True, slots=True)
class FaultPlan:
    """One fault with its times since the load began; ``heal_ns`` is None if the drain heals it.

    A fault with ``after`` or ``during`` begins ``delay_ns`` after the healing or the beginning of the fault with that
    id. Its other times are the earliest possible ones, but with ``until`` it is healed at ``heal_ns`` at the latest.
    With ``outlasts``, the time from ``at_ns`` to ``heal_ns`` begins only when the faults with these ids are over.
    """

    id: str
    spec: str  # kind[:target], as the nemesis' catalogue reads it
    at_ns: int
    heal_ns: int | None
    after: str = ""
    during: str = ""
    delay_ns: int = 0
    until: str = ""
    await_service_ns: int | None = None
    await_recovery: bool = False
    command: Command | None = None  # of the kind command
    sends: int | None = None
    outlasts: tuple[str, ...] = ()
    episode_leader: str = ""
    is_drawn: bool = field(default=False, compare=False)  # the lab has chosen its time, and may move it
    may_grow: bool = field(default=False, compare=False)  # the lab has chosen its length, too

    @property
    def kind(self) -> str:
        """The fault's name in the catalogue."""
        return kind_of(self.spec)

    @property
    def effects(self) -> Effects:
        """What the fault does and needs."""
        return effects_of(self.spec)

    @property
    def has_end(self) -> bool:
        """Whether the plan says when it is healed."""
        return self.heal_ns is not None or bool(self.until or self.outlasts)

    @property
    def begins_idle(self) -> bool:
        """Whether it stops the load before its first send."""
        waits = self.after or self.during or self.await_recovery or self.await_service_ns is not None
        return self.effects.has(Effect.STOPS_LOAD) and not (self.at_ns or waits or ",when=" in self.spec)
