"""Chooses the next run of a search from what the earlier and the running ones have tried.

Situations that have not occurred come first. After that, half of the runs have random faults, operations or crashes at
file operations, a quarter repeat the rarest situations, and a quarter have the other workloads.
"""

import dataclasses
from collections import Counter
from collections.abc import Collection, Sequence
from itertools import count
from typing import Final

from msgspec.structs import replace

from lab.batch.real_search.coverage import Scope, situation_counts
from lab.batch.real_search.file_coverage import CrashSeeds, next_plan
from lab.batch.real_search.known_defects import dropped_faults, without_faults
from lab.batch.real_search.loads import Loads, SearchLoad
from lab.batch.real_search.search_runs import Choice, DrawnRun, Purpose, SearchRun
from lab.generator.admin_operations import PROMOTE, ROUND, drawn_operations, operations_among
from lab.generator.consumer_faults import CONSUMER_FAULTS, with_consumer_faults
from lab.generator.search_plans import MESSAGE_BYTES, largest_bytes, search_plan
from lab.generator.situations.catalogue import BY_ID, SITUATIONS
from lab.generator.situations.declaration import LoadNeed, Situation
from lab.generator.situations.plans import next_situations, situation_plan
from lab.plan_checks.deployments import why_impossible
from lab.plans.plan import Load, Plan
from nemesis.catalogue import kind_of

URGENT_TRIES: Final = 2
"""A situation that has not occurred precedes all else until so many runs have tried it."""
CYCLE: Final = (Purpose.RANDOM_FAULTS, Purpose.RARE_SITUATIONS, Purpose.RANDOM_FAULTS, Purpose.OTHER_WORKLOAD)
WITHOUT_RETRIES_EVERY: Final = 3


@dataclasses.dataclass(frozen=True, slots=True)
class _Progress:
    """The finished runs of a search without its repetitions, and the choices of those that go on."""

    finished: Sequence[SearchRun]
    running: Sequence[Choice]

    @property
    def choices(self) -> list[Choice]:
        """The choices of all finished and running runs, except those that are repeated with smaller messages."""
        return [*(run.choice for run in self.finished if not run.needs_smaller_messages), *self.running]


class RunChooser:
    """Draws the plans of one search, whose seeds begin with ``first``."""

    def __init__(self, loads: Loads, crash_seeds: CrashSeeds, first: int) -> None:
        self._loads = loads
        self._crash_seeds = crash_seeds
        self._first = first
        self._drops_faults = not loads.plain.base.nemesis.faults  # those that the user has named stay
        self._refusals = {situation.id: self._refusal(situation) for situation in SITUATIONS}

    @property
    def scope(self) -> Scope:
        """What the search may draw, and why it draws nothing else."""
        loads = self._loads
        drawn = {load.workload: "" for load in (loads.plain, *loads.others)}
        return Scope(self._refusals, {**drawn, **loads.left_out}, loads.why_no_consumers, self._drops_faults)

    def next_run(self, seed: int, runs: Sequence[SearchRun], running: Sequence[Choice]) -> DrawnRun:
        """Return the plan of a search's next run and why it was chosen, given the finished `runs` and the `running`
        ones.

        If the cluster has refused messages of the drawn size before, the plan gets a smaller size.
        """
        progress = _Progress([run for run in runs if not run.is_repetition], running)
        load, choice = self._choose(seed, progress)
        plan = self._plan(load, choice, seed, progress.finished)
        is_size_drawn = load.base.load.sends_messages and load.base.load.message_bytes == Load().message_bytes
        refused_bytes = _refused_bytes(progress.finished, load.workload)
        if is_size_drawn and refused_bytes and plan.load.message_bytes >= refused_bytes:
            plan = self._plan(_with_messages_below(load, refused_bytes), choice, seed, progress.finished)
        choice = replace(
            choice,
            workload=load.workload,
            has_consumers=plan.load.consumes,
            has_retries=load.has_retries,
            drawn_bytes=plan.load.message_bytes if is_size_drawn else 0,
        )
        return DrawnRun(_with_search_options(plan, load, seed), choice)

    def _refusal(self, situation: Situation) -> str:
        """Return why the search does not aim at a situation; empty if it does."""
        loads = self._loads
        requested = loads.plain.base.nemesis
        if not any(_fits(situation, load) for load in (loads.with_retries, loads.with_rejections, *loads.others)):
            return situation.refusal(loads.with_retries.envelope) or _lack(situation, loads.with_retries)
        if requested.situations:
            return "" if situation.id in requested.situations else "the plan names other situations"
        return "other faults were asked for" if requested.faults or self._crash_seeds is CrashSeeds.ALL else ""

    def _choose(self, seed: int, progress: _Progress) -> tuple[SearchLoad, Choice]:
        """Return the load and the purpose of the next run. Fault situations that still need a try come first. After
        them, runs follow `CYCLE` through random faults, rare situations and other workloads."""
        rarest = self._rarest_situations(progress)
        if missing := _missing(rarest, progress):
            return self._choose_situations(missing, Purpose.MISSING_SITUATIONS, seed, progress)
        runs_in_cycle = sum(choice.purpose in CYCLE for choice in progress.choices)
        purpose = CYCLE[runs_in_cycle % len(CYCLE)]
        may_vary_workload = bool(self._loads.others) and self._crash_seeds is not CrashSeeds.ALL
        if purpose is Purpose.OTHER_WORKLOAD and may_vary_workload:
            return self._choose_workload(rarest, progress)
        requested_situations = self._loads.plain.base.nemesis.situations
        if rarest and (purpose is not Purpose.RANDOM_FAULTS or requested_situations):
            return self._choose_situations(rarest, Purpose.RARE_SITUATIONS, seed, progress)
        return self._choose_random_faults(progress)

    def _choose_random_faults(self, progress: _Progress) -> tuple[SearchLoad, Choice]:
        """Return the load and the choice of a run with random faults. It gets the first free serial number (turn)."""
        used_turns = {choice.turn for choice in progress.choices}
        turn = next(turn for turn in count(self._first) if turn not in used_turns)
        return self._load_of_turn(turn), Choice(purpose=Purpose.RANDOM_FAULTS, turn=turn)

    def _rarest_situations(self, progress: _Progress) -> list[Situation]:
        """Return the situations at which the search aims, the least tried first, and among those the rarest."""
        dropped = dropped_faults(progress.finished) if self._drops_faults else {}
        occurred = situation_counts(progress.finished)
        tries = _tries(progress.choices)
        wanted = [one for one in SITUATIONS if not self._refusals[one.id] and not self._uses(one, dropped)]
        return sorted(wanted, key=lambda situation: (tries[situation.id], occurred[situation.id]))

    def _uses(self, situation: Situation, faults: Collection[str]) -> bool:
        """Return whether a situation needs one of these kinds of faults or operations."""
        if not faults:
            return False
        load = self._loads.with_retries
        kinds = set(map(kind_of, situation.kinds(load.envelope)))
        trial_plan = situation_plan(load.base, load.envelope, self._first, [situation])
        operations = {operation.name for operation in operations_among(kinds, trial_plan.cluster.returns)}
        return not (kinds | operations).isdisjoint(faults)

    def _choose_situations(
        self, wanted: Sequence[Situation], purpose: Purpose, seed: int, progress: _Progress
    ) -> tuple[SearchLoad, Choice]:
        """Return a load that fits the first `wanted` fault situation, and the situations that share its run.

        The load has retries by default. A simpler one replaces it for some seeds, and for the first runs with large
        messages.
        """
        loads = self._loads
        load = self._load_for(wanted[0], progress)
        chosen = next_situations([situation for situation in wanted if _fits(situation, load)])
        if seed % WITHOUT_RETRIES_EVERY == 0 and all(_fits(situation, loads.with_consumers) for situation in chosen):
            load = loads.with_consumers
        is_large = all(LoadNeed.LARGE_MESSAGES in one.needs and _fits(one, loads.plain) for one in chosen)
        if is_large and purpose is Purpose.MISSING_SITUATIONS:  # many runs start together then, and CPU time is short
            load = loads.plain
        return load, Choice(purpose=purpose, situations=tuple(situation.id for situation in chosen))

    def _load_for(self, situation: Situation, progress: _Progress) -> SearchLoad:
        """Return a load that can test a fault situation: with rejecting consumers if it needs them, else with retries,
        and failing that the least used of the other workloads."""
        loads = self._loads
        if LoadNeed.REJECTIONS in situation.needs and _fits(situation, loads.with_rejections):
            return loads.with_rejections
        if _fits(situation, loads.with_retries):
            return loads.with_retries
        return _least_used([other for other in loads.others if _fits(situation, other)], progress)

    def _choose_workload(self, rarest: Sequence[Situation], progress: _Progress) -> tuple[SearchLoad, Choice]:
        """Return the least used of the other workloads, and its faults: rare situations and random faults alternate."""
        load = _least_used(self._loads.others, progress)
        fitting = [situation for situation in rarest if _fits(situation, load)]
        chosen = next_situations(fitting) if fitting and _uses_of(load, progress) % 2 == 0 else ()
        return load, Choice(purpose=Purpose.OTHER_WORKLOAD, situations=tuple(situation.id for situation in chosen))

    def _load_of_turn(self, turn: int) -> SearchLoad:
        """Return the load for the run with random faults that has the serial number `turn`. The loads rotate.

        Runs that crash nodes at file operations, or are reserved for an operator action, get consumers only in every
        second round. So the first crashes reach the files of topics and messages sooner.
        """
        loads = self._loads
        number = turn - self._first
        operations = drawn_operations(loads.plain.envelope.operations, turn, loads.plain.base.nemesis.faults)
        if self._crash_seeds.includes(turn) or any(operation.has_own_runs for operation in operations):
            is_odd_round = number // ROUND % 2 == 1
            return loads.with_consumers if is_odd_round else loads.plain
        rotation = (loads.with_retries, loads.with_consumers, loads.with_retries, loads.plain)
        return rotation[number % len(rotation)]

    def _plan(self, load: SearchLoad, choice: Choice, seed: int, runs: Sequence[SearchRun]) -> Plan:
        """Return the plan of a run: the chosen situations, or else random faults, if possible also of consumers. Random
        faults leave out those that kept showing a known defect in the earlier `runs`."""
        if choice.situations:
            return situation_plan(load.base, load.envelope, seed, [BY_ID[name] for name in choice.situations])
        base = load.base
        dropped = dropped_faults(runs) if self._drops_faults else {}
        envelope = without_faults(load.envelope, dropped)
        if choice.turn is None:
            plan = search_plan(base, envelope, seed, load.signs)
        else:
            plan = next_plan(base, envelope, load.signs, self._crash_seeds, choice.turn, runs)
        if base.nemesis.faults or not load.tolerates_consumer_faults:
            return plan
        consumer_faults = [
            fault for fault in CONSUMER_FAULTS if kind_of(fault) not in dropped and not why_impossible(fault, plan)
        ]
        return with_consumer_faults(plan, seed, consumer_faults)


def _with_messages_below(load: SearchLoad, refused_bytes: int) -> SearchLoad:
    """Return the load with the largest of the search's message sizes that is below `refused_bytes`."""
    size = max(size for size in MESSAGE_BYTES if size < refused_bytes)
    plan = replace(load.base, load=replace(load.base.load, message_bytes=size))
    return dataclasses.replace(load, base=plan)


def _with_search_options(plan: Plan, load: SearchLoad, seed: int) -> Plan:
    """Return the plan with its seed, set to stop at a violation and to repair nodes if the system has a way to.

    A run with promotions does not stop early, since only the former leader's return shows the cause of its loss.
    """
    if PROMOTE not in plan.nemesis.faults:
        plan = replace(plan, drain=replace(plan.drain, stop_at_violation=True))
    if load.envelope.claims.repairs:
        plan = replace(plan, cluster=replace(plan.cluster, repair=True))
    return replace(plan, seed=seed)


def _fits(situation: Situation, load: SearchLoad) -> bool:
    """Return whether a fault situation can be tested with this load, within what the system promises."""
    return not situation.refusal(load.envelope) and not _lack(situation, load)


def _lack(situation: Situation, load: SearchLoad) -> str:
    """Return what a load lacks for a situation; empty if nothing."""
    traits = load.base.load.traits
    needs = situation.needs - situation.optional_needs
    if LoadNeed.CONSUMERS in needs and not load.tolerates_consumer_faults:
        return "the load has no consumers that are promised every message"
    if LoadNeed.RETRIES in needs and not load.has_retries:
        return "the load has no retries whose duplicates the system drops"
    if LoadNeed.LARGE_MESSAGES in needs and not load.base.load.sends_messages:
        return "the workload sends no messages"
    if LoadNeed.LARGE_MESSAGES in needs and largest_bytes(load.base.load) < max(MESSAGE_BYTES):
        return "the workload gets no large messages"
    if LoadNeed.REJECTIONS in needs and not load.has_rejections:
        return "the load has no consumers that can reject a message and get it again"
    if LoadNeed.WAITING_MESSAGES in needs and not (traits.is_delayed or traits.in_transactions):
        return "no workload has delayed messages or transactions"
    return ""


def _tries(choices: Sequence[Choice]) -> Counter[str]:
    """Return by the id of each situation how many runs have aimed at it."""
    tries: Counter[str] = Counter()
    for choice in choices:
        tries.update(choice.situations)
    return tries


def _missing(situations: Sequence[Situation], progress: _Progress) -> list[Situation]:
    """Return the situations that no run has aimed at, or that have not occurred and deserve another try now.

    Rejections come last, since their run tests only one situation.
    """
    occurred = situation_counts(progress.finished)
    running = _tries(progress.running)
    tries = _tries(progress.choices)
    missing = []
    for candidate in situations:
        wanted_tries = 1 if occurred[candidate.id] else URGENT_TRIES
        if not running[candidate.id] and tries[candidate.id] < wanted_tries:
            missing.append(candidate)
    return sorted(missing, key=lambda situation: LoadNeed.REJECTIONS in situation.needs)


def _uses_of(load: SearchLoad, progress: _Progress) -> int:
    """Return how many runs so far have this load's workload."""
    return [choice.workload for choice in progress.choices].count(load.workload)


def _least_used(loads: Sequence[SearchLoad], progress: _Progress) -> SearchLoad:
    return min(loads, key=lambda load: _uses_of(load, progress))


def _refused_bytes(runs: Sequence[SearchRun], workload: str) -> int:
    """Return the smallest size of which the cluster has taken no message of a workload; 0 if there is none."""
    refused = (run.choice for run in runs if run.needs_smaller_messages)
    return min((choice.drawn_bytes for choice in refused if choice.workload == workload), default=0)
