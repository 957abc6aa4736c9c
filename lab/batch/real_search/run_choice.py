"""Chooses the faults and the workload of the next run of `lab search`, from what the other runs have tried.

Situations that have not occurred come first. After that, half of the runs have random faults, operations or crashes at
file operations, a quarter repeat the rarest situations, and a quarter have the other workloads.
"""

import dataclasses
from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from itertools import count
from typing import Final

from msgspec.structs import replace

from lab.batch.real_search.coverage import Scope, situation_counts
from lab.batch.real_search.file_coverage import CrashSeeds, next_plan
from lab.batch.real_search.known_defects import dropped_faults, without_faults
from lab.batch.real_search.loads import Loads, SearchLoad
from lab.batch.real_search.search_runs import Choice, DrawnRun, Purpose, SearchRun
from lab.plan.aging_table import CHECKPOINT, ROLLED_FILE
from lab.plan.plan import Plan
from lab.plan.schedules.admin_operations import PROMOTE, ROUND, drawn_operations, operations_among
from lab.plan.schedules.aged_plans import batch_bytes
from lab.plan.schedules.consumer_faults import CONSUMER_FAULTS, with_consumer_faults
from lab.plan.schedules.load_features import with_load_features
from lab.plan.schedules.rolling_files import with_batches_within_files, with_filled_files, with_rolling_files
from lab.plan.schedules.search_plans import MESSAGE_BYTES, largest_at_rate, largest_bytes, search_plan
from lab.plan.schedules.situations.catalogue import BY_ID, SITUATIONS
from lab.plan.schedules.situations.declaration import LoadNeed, Situation, rate_without_consumer_hosts
from lab.plan.schedules.situations.plans import next_situations, situation_plan, with_producer_host
from lab.plan.schedules.timers import with_short_timers
from lab.plan.workload_needs import MAX_BATCH_BYTES
from lab.stages.checking.deployments import why_impossible
from nemesis.catalogue import kind_of

MAX_URGENT_TRIES: Final = 2
"""A situation that has not occurred precedes all else until so many runs have tried it."""
CYCLE: Final = (Purpose.RANDOM_FAULTS, Purpose.RARE_SITUATIONS, Purpose.RANDOM_FAULTS, Purpose.OTHER_WORKLOAD)
ALL_CHECKS_WITHIN_RUNS: Final = 12
"""The last of so many runs go to the workloads whose own checks have not run yet."""
NO_RETRIES_EVERY_NTH_SEED: Final = 3
TRANSACTIONS_EVERY_NTH_RUN: Final = 3
"""Until each workload with atomic transactions has had a run. No other run reaches the code of their coordinator."""
USUAL_FILES_EVERY_NTH_RUN: Final = 7
"""These runs get small files only if their faults need them, since a bug may also need a large file."""


@dataclasses.dataclass(frozen=True, slots=True)
class _Progress:
    """The finished runs of a search without its repetitions, and the choices of those that go on."""

    finished: Sequence[SearchRun]
    running: Sequence[Choice]

    @property
    def choices(self) -> list[Choice]:
        """What each finished or running run was chosen to test."""
        # A run whose messages the cluster refused as too large has tested nothing, and is repeated.
        finished_choices = [run.choice for run in self.finished if not run.needs_smaller_messages]
        return [*finished_choices, *self.running]


class RunChooser:
    """Draws the plans of one search, whose seeds begin with ``first``."""

    def __init__(self, loads: Loads, crash_seeds: CrashSeeds, first: int, situations: tuple[str, ...] = ()) -> None:
        """Prepare to choose among these `loads`, and work out which scripted fault scenarios (situations) can run.

        The mode `crash_seeds` says which runs crash nodes at file operations. `first` is the seed of the first run.
        `situations` are those that the user has named, if the loads lack them.
        """
        self._loads = loads
        self._crash_seeds = crash_seeds
        self._first_seed = first
        self._requested = loads.plain.base.nemesis  # the faults and situations that the user's plan names
        if situations:
            self._requested = replace(self._requested, situations=situations)
        self._wants_only_crashes = crash_seeds is CrashSeeds.ALL
        # Unless the user has chosen the faults, the search stops using those that keep triggering a known defect.
        self._may_drop_faults = not self._requested.faults
        self._refusal_by_situation = {situation.id: self._why_left_out(situation) for situation in SITUATIONS}

    @property
    def scope(self) -> Scope:
        """What the search covers, for its report.

        Each fault scenario (situation) and each workload maps to the reason why it is left out, or to "" if it is not.
        """
        loads = self._loads
        drawn = {load.workload: "" for load in (loads.plain, *loads.others)}
        return Scope(
            situations=self._refusal_by_situation,
            workloads={**drawn, **loads.left_out},
            why_no_consumers=loads.why_no_consumers,
            drops_faults=self._may_drop_faults,
        )

    def next_run(self, seed: int, runs: Sequence[SearchRun], running: Sequence[Choice]) -> DrawnRun:
        """Return the next run's plan and why it was chosen, given the finished `runs` and the `running` ones."""
        # A repetition only reproduces or shrinks an earlier finding, so it does not count as coverage.
        progress = _Progress(finished=[run for run in runs if not run.is_repetition], running=running)
        load, choice = self._choose(seed, progress)
        plan = self._plan_within_size_limit(load, choice, seed, progress.finished)
        return DrawnRun(_with_seed_stop_and_repair(plan, load, seed), _with_load_details(choice, load, plan))

    def _plan_within_size_limit(self, load: SearchLoad, choice: Choice, seed: int, runs: Sequence[SearchRun]) -> Plan:
        """Draw a plan. If the cluster refused its message size in earlier `runs`, draw again with smaller messages."""
        plan = self._draw_plan(load, choice, seed, runs)
        refused_bytes = _smallest_refused_size(runs, load.workload)
        if _is_size_drawn(load.base) and refused_bytes and plan.load.message_bytes >= refused_bytes:
            return self._draw_plan(_with_messages_below(load, refused_bytes), choice, seed, runs)
        return plan

    def _why_left_out(self, situation: Situation) -> str:
        """Return why the search leaves out a fault scenario (`situation`); "" if it tests it."""
        return self._why_no_load_fits(situation) or self._why_not_requested(situation)

    def _why_no_load_fits(self, situation: Situation) -> str:
        """Return "" if some load can test a fault scenario (`situation`), and otherwise why the usual load cannot.

        Either the scenario exceeds the faults that the system tolerates (`envelope`), or the load lacks a feature.
        """
        usual_load = self._loads.with_retries  # the first choice for scenarios: it has consumers and retries
        special_loads = (self._loads.with_rejections, self._loads.with_retention, *self._loads.others)
        if any(_fits(situation, load) for load in (usual_load, *special_loads)):
            return ""
        return situation.refusal(usual_load.envelope) or _missing_load_feature(situation, usual_load)

    def _why_not_requested(self, situation: Situation) -> str:
        """Return how the user's options rule out a fault scenario (`situation`); "" if they do not."""
        if situation.id in self._requested.situations:
            return ""
        if self._requested.situations:
            return "the plan names other situations"
        if self._requested.faults or self._wants_only_crashes:
            return "other faults were asked for"
        return ""

    def _choose(self, seed: int, progress: _Progress) -> tuple[SearchLoad, Choice]:
        """Return the next run's load, and a `Choice` that says what the run tests.

        Scripted fault scenarios (situations) come first while any is untried or due for a retry (`urgent`). After that,
        runs rotate through random faults, the least tried scenarios, and other workloads.
        """
        situations = self._rarest_situations(progress)
        if overdue := self._loads_with_overdue_checks(progress):
            return self._choose_workload(situations, progress, overdue)
        if with_transactions := self._choose_untried_transactions(situations, progress):
            return with_transactions
        if urgent := _urgent_situations(situations, progress):
            return self._choose_situations(urgent, Purpose.MISSING_SITUATIONS, seed, progress)
        purpose = self._possible_purpose(_next_in_cycle(progress), has_situations=bool(situations))
        if purpose is Purpose.OTHER_WORKLOAD:
            return self._choose_workload(situations, progress)  # other workloads run scenarios, too
        if purpose is Purpose.RARE_SITUATIONS:
            return self._choose_situations(situations, purpose, seed, progress)
        return self._choose_random_faults(progress)

    def _choose_untried_transactions(
        self, rarest: Sequence[Situation], progress: _Progress
    ) -> tuple[SearchLoad, Choice] | None:
        """Return the first run of a workload with atomic transactions, if one is due.

        It gets the untried situations that need transactions, or else those in which a deposed leader goes on.
        """
        if (len(progress.choices) + 1) % TRANSACTIONS_EVERY_NTH_RUN:
            return None
        tries = _try_counts(progress.choices)
        for load in self._loads.others:
            is_atomic = load.base.load.traits.in_transactions and load.envelope.claims.transactions == "atomic"
            if not is_atomic or _run_count_of_workload(load, progress):
                continue
            fitting = [one for one in rarest if _fits(one, load)]
            pending = [one for one in fitting if LoadNeed.WAITING_MESSAGES in one.needs and not tries[one.id]]
            deposing = [one for one in fitting if one.drops_followers and not one.needs]
            if wanted := pending or deposing:
                return load, Choice(purpose=Purpose.MISSING_SITUATIONS, situations=_ids(_of_one_run(wanted, load)))
        return None

    def _loads_with_overdue_checks(self, progress: _Progress) -> list[SearchLoad]:
        """Return a load for each check that no run has had, once they need all that is left of the first runs."""
        loads = (self._loads.plain, *self._loads.others)
        active = {check for load in loads if _run_count_of_workload(load, progress) for check in load.own_checks}
        by_checks = {load.own_checks: load for load in self._loads.others if load.own_checks - active}
        is_due = len(progress.choices) + len(by_checks) >= ALL_CHECKS_WITHIN_RUNS
        return list(by_checks.values()) if is_due and not self._wants_only_crashes else []

    def _possible_purpose(self, wanted: Purpose, *, has_situations: bool) -> Purpose:
        """Return what the next run tests: the `wanted` purpose, unless it is unavailable or the user has ruled it out.

        The substitute is a run of scripted fault scenarios (situations). `has_situations` says whether any can be run;
        if none can, only random faults are left.
        """
        if wanted is Purpose.OTHER_WORKLOAD and self._loads.others and not self._wants_only_crashes:
            return wanted
        # A user who names scenarios wants those instead of random faults.
        if wanted is Purpose.RANDOM_FAULTS and not self._requested.situations:
            return wanted
        return Purpose.RARE_SITUATIONS if has_situations else Purpose.RANDOM_FAULTS

    def _choose_random_faults(self, progress: _Progress) -> tuple[SearchLoad, Choice]:
        """Return the load and the choice of a run with random faults. It gets the first free serial number (turn)."""
        used_turns = {choice.turn for choice in progress.choices}
        turn = next(turn for turn in count(self._first_seed) if turn not in used_turns)
        return self._load_of_turn(turn), Choice(purpose=Purpose.RANDOM_FAULTS, turn=turn)

    def _rarest_situations(self, progress: _Progress) -> list[Situation]:
        """Return the fault scenarios (situations) to test, sorted by how often they were tried, then how often reached.

        Scenarios are left out if they cannot be tested, or use a fault that keeps triggering a known defect.
        """
        dropped = dropped_faults(progress.finished) if self._may_drop_faults else {}
        occurred = situation_counts(progress.finished)
        tries = _try_counts(progress.choices)
        wanted = [
            one
            for one in SITUATIONS
            if not self._refusal_by_situation[one.id] and not self._uses_any_fault(one, dropped)
        ]
        return sorted(wanted, key=lambda situation: (tries[situation.id], occurred[situation.id]))

    def _uses_any_fault(self, situation: Situation, faults: Collection[str]) -> bool:
        """Return whether a fault scenario (`situation`) uses one of these fault kinds or operator actions."""
        if not faults:
            return False
        # Its steps depend on the faults that the system tolerates (`envelope`) under the usual load.
        fault_texts = situation.kinds(self._loads.with_retries.envelope)
        kinds = {kind_of(text) for text in fault_texts}  # without options: "destroy,rejoin=yes" is "destroy"
        needed = kinds | self._operation_names(situation, kinds)
        return any(fault in needed for fault in faults)

    def _operation_names(self, situation: Situation, kinds: set[str]) -> set[str]:
        """Return the names of the operator actions in a fault scenario (`situation`) with these `kinds` of steps.

        A promotion has one name for each way in which the old leader rejoins (`cluster.returns`), such as with an empty
        store. A sample plan of the scenario is built only to read that setting.
        """
        default_load = self._loads.with_retries
        sample_plan = situation_plan(default_load.base, default_load.envelope, self._first_seed, [situation])
        return {operation.name for operation in operations_among(kinds, sample_plan.cluster.returns)}

    def _choose_situations(
        self, wanted: Sequence[Situation], purpose: Purpose, seed: int, progress: _Progress
    ) -> tuple[SearchLoad, Choice]:
        """Choose the load and the scripted fault scenarios (situations) of the next run.

        The run gets the first `wanted` scenario, and further ones that work with the same load. Sometimes that load is
        then replaced by one without retries or consumers, if the chosen scenarios do not need them.
        """
        fitting_load = self._load_for(wanted[0], progress)
        chosen = _of_one_run([situation for situation in wanted if _fits(situation, fitting_load)], fitting_load)
        load = self._simpler_load(chosen, purpose, seed) or fitting_load
        return load, Choice(purpose=purpose, situations=_ids(chosen))

    def _simpler_load(self, situations: Sequence[Situation], purpose: Purpose, seed: int) -> SearchLoad | None:
        """Return a load with fewer features for these fault scenarios; None to keep the usual consumers and retries."""
        # At its start, a search runs many untried scenarios in parallel. Large messages cost much CPU time, so those
        # runs do without consumers.
        is_early_run = purpose is Purpose.MISSING_SITUATIONS
        has_large_messages = all(LoadNeed.LARGE_MESSAGES in situation.needs for situation in situations)
        if is_early_run and has_large_messages and _all_fit(situations, self._loads.plain):
            return self._loads.plain  # no added consumers or retries
        consumers_only = self._loads.with_consumers
        if seed % NO_RETRIES_EVERY_NTH_SEED == 0 and _all_fit(situations, consumers_only):  # for variety
            return consumers_only
        return None

    def _load_for(self, situation: Situation, progress: _Progress) -> SearchLoad:
        """Return a load that can test a fault scenario (`situation`).

        In order of preference: the load whose consumers reject messages or whose files expire, if the scenario needs
        that; the load with retries; the least used of the other workloads.
        """
        loads = self._loads
        if LoadNeed.REJECTIONS in situation.needs and _fits(situation, loads.with_rejections):
            return loads.with_rejections
        if LoadNeed.RETENTION in situation.needs:
            return loads.with_retention
        if _fits(situation, loads.with_retries):
            return loads.with_retries
        return _least_used_load([other for other in loads.others if _fits(situation, other)], progress)

    def _choose_workload(
        self, rarest: Sequence[Situation], progress: _Progress, among: Sequence[SearchLoad] = ()
    ) -> tuple[SearchLoad, Choice]:
        """Return the least used workload `among` some, or of all but the user's own, and what its next run tests.

        Its runs 0, 2, 4, … get some of the least tried (`rarest`) fault scenarios. The others get no scenarios
        (situations), which means random faults.
        """
        load = _least_used_load(among or self._loads.others, progress)
        fitting = [situation for situation in rarest if _fits(situation, load)]
        if not _run_count_of_workload(load, progress):  # it begins with those that only such a workload can test
            fitting.sort(key=lambda situation: LoadNeed.WAITING_MESSAGES not in situation.needs)
        chosen = _of_one_run(fitting, load) if fitting and _run_count_of_workload(load, progress) % 2 == 0 else ()
        return load, Choice(purpose=Purpose.OTHER_WORKLOAD, situations=_ids(chosen))

    def _load_of_turn(self, turn: int) -> SearchLoad:
        """Return the load for a run with random faults. `turn` numbers these runs, starting at the first seed.

        Ordinary runs rotate through the loads, and half of them have retries. Runs that are reserved for crashes at
        file operations or for a promotion switch between two loads every `ROUND` turns.
        """
        loads = self._loads
        index = turn - self._first_seed
        if self._is_reserved_turn(turn):
            # The plain load comes first: without consumers, crashes reach the message files sooner.
            round_number = index // ROUND
            return loads.plain if round_number % 2 == 0 else loads.with_consumers
        rotation = (loads.with_retries, loads.with_consumers, loads.with_retries, loads.plain)
        return rotation[index % len(rotation)]

    def _is_reserved_turn(self, turn: int) -> bool:
        """Return whether run number `turn` is reserved for one special test instead of mixed random faults.

        That test is either crashing nodes at file system calls, or an admin action that needs a whole run: a promotion.
        """
        tolerated_actions = self._loads.plain.envelope.operations
        actions_of_run = drawn_operations(tolerated_actions, turn, self._requested.faults)
        return self._crash_seeds.includes(turn) or any(action.has_own_runs for action in actions_of_run)

    def _draw_plan(self, load: SearchLoad, choice: Choice, seed: int, runs: Sequence[SearchRun]) -> Plan:
        """Return the plan of a run with its faults, timers and file sizes, and the features of its load."""
        plan = self._plan_with_faults(load, choice, seed, runs)
        if not choice.situations or any(BY_ID[name].drops_followers for name in choice.situations):
            plan = with_short_timers(plan, load.short_timers, load.envelope)
        needs = {need for name in choice.situations for need in BY_ID[name].needs}
        run_number = seed - self._first_seed
        if load.has_short_retention or (run_number + 1) % USUAL_FILES_EVERY_NTH_RUN:
            plan = _with_several_files(plan, load, needs)
        plan = with_load_features(plan, run_number, load.free_keys, needs)
        sign = load.signs.get(ROLLED_FILE)
        return plan if sign is None else with_batches_within_files(plan, load.base, sign)

    def _plan_with_faults(self, load: SearchLoad, choice: Choice, seed: int, runs: Sequence[SearchRun]) -> Plan:
        """Return the plan of a run: the chosen fault scenarios (situations), or else random faults.

        Unless the user has chosen the faults, random faults also hit consumers where possible, and leave out the kinds
        that kept triggering a known defect in the earlier `runs`.
        """
        if choice.situations:
            return situation_plan(load.base, load.envelope, seed, [BY_ID[name] for name in choice.situations])
        dropped = dropped_faults(runs) if self._may_drop_faults else {}
        plan = self._random_plan(load, choice.turn, seed, runs, dropped)
        has_user_chosen_faults = bool(load.base.nemesis.faults)
        if has_user_chosen_faults or not load.tolerates_consumer_faults:
            return plan
        return with_consumer_faults(plan, seed, _possible_consumer_faults(plan, dropped))

    def _random_plan(
        self, load: SearchLoad, turn: int | None, seed: int, runs: Sequence[SearchRun], dropped: Collection[str]
    ) -> Plan:
        """Return a plan with random faults that the system tolerates (`envelope`), except the `dropped` kinds.

        Runs of the user's own workload have a serial number (`turn`), which replaces the `seed`; others have None.
        """
        allowed_faults = without_faults(load.envelope, dropped)
        if turn is None:
            return search_plan(load.base, allowed_faults, seed, load.signs)
        # Like `search_plan`, but some turns crash nodes at file operations that the earlier `runs` have not covered.
        return next_plan(load.base, allowed_faults, load.signs, self._crash_seeds, turn, runs)


def _of_one_run(wanted: Sequence[Situation], load: SearchLoad) -> tuple[Situation, ...]:
    """Return the first wanted situation, and others that can share its load and its timers."""
    if load.short_timers:
        wanted = [one for one in wanted if one.drops_followers == wanted[0].drops_followers]
    return next_situations(wanted)


def _ids(situations: Sequence[Situation]) -> tuple[str, ...]:
    return tuple(situation.id for situation in situations)


def _with_several_files(plan: Plan, load: SearchLoad, needs: Collection[LoadNeed]) -> Plan:
    """Return the plan whose logs roll before its faults, and expire if its `load` is meant for that."""
    if (sign := load.signs.get(ROLLED_FILE)) is None:
        return plan
    needs_small_messages = LoadNeed.SMALL_MESSAGES in needs or plan.aging.until == CHECKPOINT
    may_resize = _is_size_drawn(load.base) and not needs_small_messages
    plan = with_rolling_files(plan, load.base, sign, may_resize_messages=may_resize)
    return with_filled_files(plan, sign.retention_s) if load.has_short_retention else plan


def _next_in_cycle(progress: _Progress) -> Purpose:
    """Return what the next run should test, by rotating through `CYCLE`. Runs with other purposes do not advance it."""
    runs_in_cycle = sum(choice.purpose in CYCLE for choice in progress.choices)
    return CYCLE[runs_in_cycle % len(CYCLE)]


def _possible_consumer_faults(plan: Plan, dropped: Collection[str]) -> list[str]:
    """Return the faults of consumers that can work in this plan, except for the `dropped` kinds."""
    return [fault for fault in CONSUMER_FAULTS if kind_of(fault) not in dropped and not why_impossible(fault, plan)]


def _is_size_drawn(user_plan: Plan) -> bool:
    """Return whether the search chooses the message size, which it does unless the user has set it."""
    return user_plan.load.sends_messages and not user_plan.sets("load.message_bytes")


def _with_load_details(choice: Choice, load: SearchLoad, plan: Plan) -> Choice:
    """Return the description of a run (`choice`), completed with its workload, consumers, retries and message size.

    `load` is the template from which the run's final `plan` was generated.
    """
    return replace(
        choice,
        workload=load.workload,
        has_consumers=plan.load.consumes,
        has_retries=load.has_retries,
        drawn_bytes=plan.load.message_bytes if _is_size_drawn(load.base) else 0,  # 0: the search did not choose it
    )


def _with_messages_below(load: SearchLoad, refused_bytes: int) -> SearchLoad:
    """Return the load with the largest of the search's message sizes that is below `refused_bytes`.

    The size is stored in the [load] table of the load's template plan (`base`).
    """
    size = max(size for size in MESSAGE_BYTES if size < refused_bytes)
    plan = replace(load.base, load=replace(load.base.load, message_bytes=size))
    return dataclasses.replace(load, base=plan)


def _with_seed_stop_and_repair(plan: Plan, load: SearchLoad, seed: int) -> Plan:
    """Return the plan with its seed, set to stop at the first violation and to repair nodes if the system can.

    A run that promotes a follower does not stop early: the cause of a loss shows only once the old leader is back.
    """
    if PROMOTE not in plan.nemesis.faults:
        plan = plan.with_absent("drain", stop_at_violation=True)
    if load.envelope.claims.repairs:
        plan = plan.with_absent("cluster", repair=True)
    return replace(plan, seed=seed)


def _fits(situation: Situation, load: SearchLoad) -> bool:
    """Return whether a fault situation can be tested with this load, within what the system promises."""
    return not situation.refusal(load.envelope) and not _missing_load_feature(situation, load)


def _all_fit(situations: Sequence[Situation], load: SearchLoad) -> bool:
    """Return whether this load can test each of these fault scenarios (`situations`)."""
    return all(_fits(situation, load) for situation in situations)


def _missing_load_feature(situation: Situation, load: SearchLoad) -> str:
    """Return which feature a load lacks to test a fault scenario (`situation`); "" if none."""
    needs = situation.needs - situation.optional_needs
    if LoadNeed.CONSUMERS in needs and not load.tolerates_consumer_faults:
        return "the load has no consumers that are promised every message"
    if LoadNeed.PRODUCER_HOST in needs and not rate_without_consumer_hosts(with_producer_host(load.base).load):
        return "every host with producers also has consumers"
    if LoadNeed.RETRIES in needs and not load.has_retries:
        return "the load has no retries whose duplicates the system drops"
    if LoadNeed.LARGE_MESSAGES in needs and not load.base.load.sends_messages:
        return "the workload sends no messages"
    if LoadNeed.LARGE_MESSAGES in needs and largest_at_rate(load.base) < max(MESSAGE_BYTES):
        key = "send_batch" if batch_bytes(load.base, max(MESSAGE_BYTES)) > MAX_BATCH_BYTES else "rate"
        return f"load.{key} = {getattr(load.base.load, key)} is too high for large messages"
    if LoadNeed.LARGE_MESSAGES in needs and largest_bytes(load.base) < max(MESSAGE_BYTES):
        return "the workload gets no large messages"
    if LoadNeed.REJECTIONS in needs and not load.has_rejections:
        return "the load has no consumers that can reject a message and get it again"
    if LoadNeed.RETENTION in needs and not load.has_short_retention:
        return "the search cannot shorten the retention with this system and this plan"
    if LoadNeed.WAITING_MESSAGES in needs and not _has_waiting_messages(load):
        return "no workload has delayed messages or transactions"
    return ""


def _has_waiting_messages(load: SearchLoad) -> bool:
    """Return whether the broker holds this load's messages back, for a delay or for a transaction."""
    traits = load.base.load.traits
    return traits.is_delayed or traits.in_transactions


def _try_counts(choices: Sequence[Choice]) -> Counter[str]:
    """Count the runs that have tried each fault scenario (situation), by its id."""
    tries: Counter[str] = Counter()
    for choice in choices:
        tries.update(choice.situations)
    return tries


def _urgent_situations(situations: Sequence[Situation], progress: _Progress) -> list[Situation]:
    """Return the fault scenarios (situations) that need another try and that no run is trying now.

    Those in which consumers reject messages or files expire come last, since each takes a whole run.
    """
    being_tried = _try_counts(progress.running)
    urgent = [situation for situation in _tried_too_rarely(situations, progress) if situation.id not in being_tried]
    return sorted(
        urgent, key=lambda situation: (LoadNeed.REJECTIONS in situation.needs, LoadNeed.RETENTION in situation.needs)
    )


def _tried_too_rarely(situations: Sequence[Situation], progress: _Progress) -> Iterator[Situation]:
    """Yield the fault scenarios (situations) that need another try.

    Every scenario is tried once. A try can miss the cluster state that it aims at, so a scenario that has never
    occurred gets up to `MAX_URGENT_TRIES`.
    """
    occurrences = situation_counts(progress.finished)
    tries = _try_counts(progress.choices)
    for situation in situations:
        wanted_tries = 1 if occurrences[situation.id] else MAX_URGENT_TRIES
        if tries[situation.id] < wanted_tries:
            yield situation


def _run_count_of_workload(load: SearchLoad, progress: _Progress) -> int:
    """Return how many runs so far have this load's workload."""
    return [choice.workload for choice in progress.choices].count(load.workload)


def _least_used_load(loads: Sequence[SearchLoad], progress: _Progress) -> SearchLoad:
    """Return the load whose workload has had the fewest runs in this search.

    In a tie, delays and transactions come first, since brokers store those with code of their own.
    """
    return min(loads, key=lambda load: (_run_count_of_workload(load, progress), not _has_waiting_messages(load)))


def _smallest_refused_size(runs: Sequence[SearchRun], workload: str) -> int:
    """Return the smallest message size that the cluster has refused as too large in a workload; 0 if none."""
    refused = (run.choice for run in runs if run.needs_smaller_messages)
    return min((choice.drawn_bytes for choice in refused if choice.workload == workload), default=0)
