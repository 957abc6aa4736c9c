"""Injects and heals one short sequence of related faults that `lab search` has chosen, and notes it for a replay."""

import asyncio
import contextlib
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from functools import partial
from random import Random
from typing import Final, NamedTuple

from lab.hosts.processes.log_tails import LogTails
from lab.load.workloads.load_clock import LoadClock
from lab.plan.schedules.episodes import Episode
from lab.plan.schedules.faults import FaultPlan
from lab.plan.schedules.log_lines import line_pattern
from lab.plan.schedules.recorded_schedule import InjectedFault
from lab.plan.schedules.target_choice import Aim, AimedFault, Aiming, Step
from lab.plan.schedules.tolerated_faults import Envelope
from lab.plan.topology import Group
from lab.stages.faults.fault_progress import Course
from lab.stages.faults.fault_scheduler import FaultScheduler
from lab.stages.faults.node_watch import USUAL_LOG_FILES
from lab.stages.faults.present_state import PresentState
from lab.stages.loading.overtime import LONGEST_S
from lab.stages.tested_cluster.testcluster import TestCluster
from lab.stages.waits import Waits
from nemesis.catalogue import effects_of
from nemesis.effects import Effect
from nemesis.fault import Record

POLL_INTERVAL_S: Final = 0.05
LEVEL_S: Final = 20.0  # the last episodes wait at least so long for restarted replicas to catch up
MAX_PATTERNS_PER_KIND: Final = 200  # for each kind of fault


@dataclass(slots=True)
class StepProgress:
    """One step of the present episode: its course, and its fault once that is injected."""

    course: Course = field(default_factory=Course)
    fault_id: str = ""
    nodes: tuple[str, ...] = ()

    @property
    def duration_s(self) -> float | None:
        """How long the step's fault has lasted; None if it was never injected."""
        if not self.fault_id:
            return None
        return (self.course.over.at_ns - self.course.begun.at_ns) / 1e9


class _Trigger(NamedTuple):
    """The event from which the delay of a fault counts: the healing of the fault ``after``, or the beginning of the
    fault ``during``. Without either id it is the start of the load."""

    at_ns: int
    after: str = ""
    during: str = ""


@dataclass(frozen=True, slots=True)
class _DueStep:
    """A step whose time has come."""

    step: Step
    progress: StepProgress
    group: Group  # the one that its episode aims at
    outlasted: Sequence[Course]  # the faults that must be over before this one is healed


class EpisodeRunner:
    """Runs episodes: sets of related faults in one replica group."""

    def __init__(
        self,
        cluster: TestCluster,
        scheduler: FaultScheduler,
        clock: LoadClock,
        waits: Waits,
        *,
        tolerated: Envelope,
        state: PresentState,
        rng: Random,
    ) -> None:
        """Prepare to run sets of related faults (episodes), and to note them for a plan that replays the run.

        `tolerated` has the faults that the system promises to survive, and `state` the nodes' present roles.
        """
        self._cluster = cluster
        self._scheduler = scheduler
        self._clock = clock
        self._waits = waits
        self._tolerated = tolerated
        self._state = state
        self._rng = rng
        self._target_chooser = Aiming(tolerated, rng, posix_states=cluster.plan.cluster.posix_states)
        self._faults_to_heal_at_end: list[tuple[InjectedFault, int]] = []  # with the times of their beginnings
        self._last_trigger = _Trigger(at_ns=0)  # the event from which the next episode's delay counts
        self._log_readers: list[tuple[str, LogTails]] = []  # of healed nodes, with the kinds of their faults
        self.recover_s = min(cluster.system.declaration.recover_s, LONGEST_S)  # the longest wait for a recovery
        self.injected: list[InjectedFault] = []  # what a replay repeats
        self.log_patterns: dict[str, list[str]] = {}  # by kind of fault: what nodes log while they recover from it

    async def run_episode(self, episode: Episode, group: Group | None = None) -> Sequence[StepProgress]:
        """Run a set of related faults (`episode`) against one replica group, by default a random one.

        All steps start as concurrent tasks and wait for each other as needed. Return the progress of each.
        """
        self.collect_log_patterns()  # lines logged since the previous episode, which can trigger later faults
        group = group or self._rng.choice(self._cluster.topology.preferred_groups)
        progress_of_all = [StepProgress() for _ in episode.steps]
        pairs = zip(episode.steps, progress_of_all, strict=True)
        await asyncio.gather(*(self._run_step(step, progress, progress_of_all, group) for step, progress in pairs))
        return progress_of_all

    def is_tolerated_only_alone(self, step: Step) -> bool:
        """Return whether the system tolerates a step's fault only while no other fault is active."""
        return step.word.family in self._tolerated.alone

    async def heal_lasting_faults(self) -> None:
        """Wait for the time limit, and heal the faults that were to last until then, unless the load has stopped."""
        for injected, begun_ns in self._faults_to_heal_at_end:
            is_load_running = await self._clock.wait_until_unless_stopped(self._cluster.plan.time_limit.ns)
            if is_load_running:  # asked for each fault, since the load may stop during a healing
                injected.lasting_s = (self._clock.now() - begun_ns) / 1e9  # for the plan that replays this run
                await self._heal(injected)
                self._state.forget_answers(injected.fault.nodes)  # their cached roles may be outdated

    def make_replay_await_recovery(self, episode: Sequence[StepProgress]) -> None:
        """Make the plan that replays this run wait for the cluster's recovery before this set of faults (`episode`).

        The wait is attached to the episode's opening faults, whose predecessor belongs to an earlier episode.
        """
        own_ids = {progress.fault_id for progress in episode}
        for fault in self.injected:  # the replay plan is later built from this list
            predecessor_id = fault.after or fault.during
            follows_earlier_episode = bool(predecessor_id) and predecessor_id not in own_ids
            if fault.id in own_ids and follows_earlier_episode:
                fault.awaited_recovery = True

    async def poll_until(self, condition: Callable[[], bool], timeout_s: float) -> bool:
        """Poll until a condition holds. Return False on a timeout, when the load stops, or if a node cannot restart."""
        deadline_ns = self._clock.now() + int(timeout_s * 1e9)
        while not self._cluster.restarts.failed_after_crash():  # further faults would hide the cause of that
            if condition():
                return True
            if self._clock.now() >= deadline_ns or not await self._clock.sleep_unless_stopped(POLL_INTERVAL_S):
                break
        return False

    async def _run_step(
        self, step: Step, progress: StepProgress, episode: Sequence[StepProgress], group: Group
    ) -> None:
        """Run one fault (`step`) of a set of related faults, after its predecessor if it has one.

        `episode` has the progress of all steps. The step refers to them by index: it starts `after` one has ended or
        `during` one, and is healed only after those that it `outlasts`.
        """
        due = _DueStep(step, progress, group, outlasted=[episode[index].course for index in step.outlasts])
        predecessor_index = step.after if step.during is None else step.during
        try:
            if predecessor_index is None:
                await self._run_independent_step(due, episode)
            else:
                await self._run_dependent_step(due, predecessor=episode[predecessor_index])
        finally:
            progress.course.end(self._clock.now())  # wakes the steps that wait for this one

    async def _run_independent_step(self, due: _DueStep, episode: Sequence[StepProgress]) -> None:
        """Run a fault step that has no predecessor in its set of faults (`episode`).

        A helper step exists only to cause the event that another fault waits for; `provokes` is that fault's index. The
        helper is skipped if that fault begins without help within the helper's delay.
        """
        # A replay times this step from the previous fault. Read it now, since other steps may change it meanwhile.
        previous_event = self._last_trigger
        if due.step.provokes is not None:
            provoked_progress = episode[due.step.provokes].course
            if await _begins_within(provoked_progress, due.step.delay_s):
                return
        await self._choose_targets_and_run(due, previous_event)

    async def _run_dependent_step(self, due: _DueStep, predecessor: StepProgress) -> None:
        """Wait for a step's predecessor, and run the step unless that was never injected or the load has stopped."""
        trigger = await self._await_earlier_step(due.step, predecessor)
        if trigger is not None:
            await self._choose_targets_and_run(due, trigger, earlier_targets=predecessor.nodes)

    async def _await_earlier_step(self, step: Step, earlier: StepProgress) -> _Trigger | None:
        """Wait until the `earlier` fault has begun (if `step.during` is set) or ended, and then for the step's delay.

        Return the awaited event; None if the earlier fault was never injected or the load has stopped.
        """
        awaits_end = step.during is None
        event = earlier.course.over if awaits_end else earlier.course.begun
        await event.reached.wait()
        if not earlier.fault_id:  # a fault gets its id here only when it is injected
            return None
        is_load_running = await event.then(int(step.delay_s * 1e9), self._clock)  # sleeps until so long after the event
        if not is_load_running:
            return None
        if awaits_end:
            return _Trigger(event.at_ns, after=earlier.fault_id)
        return _Trigger(event.at_ns, during=earlier.fault_id)

    async def _choose_targets_and_run(
        self, due: _DueStep, trigger: _Trigger, earlier_targets: Sequence[str] = ()
    ) -> None:
        """Choose a step's target nodes by their present roles, and run its fault. Do nothing if no node fits.

        The fault is noted with its delay since the event `trigger`, so that the run can be reproduced.
        `earlier_targets` are the nodes that the preceding step hit.
        """
        roles = self._state.of(due.group)  # `roles.free` are the nodes without a fault
        fault = self._target_chooser.aimed(due.step, roles, earlier_targets)
        if fault is not None:
            entry = self._add_to_replay(fault, trigger)
            await self._run_with_reserved_targets(due, entry, healthy_leaders=roles.leaders & roles.free)

    async def _run_with_reserved_targets(
        self, due: _DueStep, entry: InjectedFault, healthy_leaders: frozenset[str]
    ) -> None:
        """Inject the fault that `entry` describes, and heal it when its duration, if it has one, is over.

        Meanwhile other faults must avoid its targets (`hold`), unless it has no duration or only slows them.
        """
        groups_losing_leader = self._groups_to_fail_over(due.step, entry.fault)
        self._state.hold(entry.id, entry.fault.nodes if _reserves_targets(due.step, entry.fault) else ())
        try:
            record = await self._inject(entry, due.progress, healthy_leaders)
            if not record.skipped:
                await self._heal_or_leave_active(due, entry, record, groups_losing_leader)
        finally:
            self._state.release(entry.id)

    def _groups_to_fail_over(self, step: Step, fault: AimedFault) -> Sequence[Group]:
        """Return the replica groups that must elect a new leader before this fault is healed.

        These are the groups led by its targets, if the step asks for that wait and the system has automatic failover.
        """
        awaits_failover = step.outlasts_failover and self._tolerated.fails_over
        return self._state.led_by(fault.nodes) if awaits_failover else []

    async def _heal_or_leave_active(
        self, due: _DueStep, injected: InjectedFault, record: Record, failing_over: Sequence[Group]
    ) -> None:
        """Heal an injected fault once its duration is over and the groups `failing_over` have had their elections.

        A fault that is permanent or has no duration is left active.
        """
        begun_ns = self._announce_start(injected, due.progress, record)
        if due.step.lasting_s is None or record.permanent:
            self._leave_unhealed(injected, begun_ns, due.group, is_permanent=record.permanent)
            return
        self._reserve_hit_nodes(due, injected)  # so that other faults avoid them
        planned_end_ns = begun_ns + int(due.step.lasting_s * 1e9)
        await self._await_failover_and_update_replay(due, injected, failing_over, planned_end_ns)
        await self._heal_when_due(due, injected, begun_ns, planned_end_ns)

    def _reserve_hit_nodes(self, due: _DueStep, injected: InjectedFault) -> None:
        """Keep other faults away from the nodes that this fault has really hit (`progress.nodes`).

        They may be known only after the injection. Nothing is reserved for a fault that only slows its nodes, or whose
        target is taken as written in the plan.
        """
        lab_chose_targets = due.step.aim is not Aim.AS_WRITTEN
        if _reserves_targets(due.step, injected.fault) and lab_chose_targets:
            self._state.hold(injected.id, due.progress.nodes)

    async def _await_failover_and_update_replay(
        self, due: _DueStep, injected: InjectedFault, groups: Sequence[Group], planned_end_ns: int
    ) -> None:
        """Wait until these replica groups, whose leaders a fault has hit, have leaders again.

        If all do, the plan that replays this run may get the same wait before it heals the fault.
        """
        await self._await_failover(due, groups)
        if groups and all(self._state.leader(group) for group in groups):
            self._note_awaited_election(due.step, injected, planned_end_ns)

    async def _heal_when_due(self, due: _DueStep, injected: InjectedFault, begun_ns: int, planned_end_ns: int) -> None:
        """Wait until a fault may be healed, note its real duration, and heal it, unless the load has stopped.

        `due.outlasted` are other faults that must end first.
        """
        is_load_running = await self._await_healing_time(due.step, due.outlasted, due.group, planned_end_ns)
        if is_load_running:
            injected.lasting_s = (self._clock.now() - begun_ns) / 1e9
            self._follow_logs(due.step.word.kind, due.progress.nodes)  # later faults can strike at these log lines
            await self._heal(injected)

    def _add_to_replay(self, fault: AimedFault, trigger: _Trigger) -> InjectedFault:
        """Append a fault to those that a replay repeats, with the next id and its delay since the `trigger`."""
        delay_s = (self._clock.now() - trigger.at_ns) / 1e9
        injected = InjectedFault(f"f{len(self.injected) + 1}", fault, trigger.after, trigger.during, delay_s)
        self.injected.append(injected)
        return injected

    async def _inject(self, entry: InjectedFault, progress: StepProgress, leaders: frozenset[str]) -> Record:
        """Inject the fault that `entry` describes. Return the record of the injection, and store it in `entry` too.

        The present `leaders` are added to the record as evidence.
        """
        planned = FaultPlan(entry.id, entry.fault.spec, at_ns=0, heal_ns=None)  # `inject_now` ignores both times
        # A rolling restart returns only at its end. This callback wakes the steps that wait for its start (`progress`).
        note_begin = partial(self._announce_start, entry, progress)
        record = await self._scheduler.inject_now(planned, {"leaders": sorted(leaders)}, note_begin)
        entry.record = record
        return record

    def _announce_start(self, injected: InjectedFault, progress: StepProgress, record: Record) -> int:
        """Mark a step's fault as injected, which wakes the steps that wait for it; return when it took effect."""
        progress.fault_id = injected.id
        progress.nodes = injected.fault.nodes or record.targets  # some faults find their targets only as they strike
        begun_ns = self._scheduler.done_ns(record, self._clock)  # a fault begins when its injection is done
        progress.course.begun.reach(begun_ns)  # sets the event that other steps await
        return begun_ns

    def _leave_unhealed(self, injected: InjectedFault, begun_ns: int, group: Group, *, is_permanent: bool) -> None:
        """Let a fault stay while the next ones run. It is healed at the end of the run, unless it `is_permanent`."""
        if not is_permanent:
            self._faults_to_heal_at_end.append((injected, begun_ns))
        self._last_trigger = self._trigger_of_unhealed(injected, begun_ns)  # the next fault's delay counts from it
        self._state.forget_answers(group.nodes)  # their cached roles may be outdated

    def _trigger_of_unhealed(self, injected: InjectedFault, begun_ns: int) -> _Trigger:
        """Return the event from which the next fault's delay is measured, if this fault is not healed now.

        A rolling restart has ended by itself, so the delay counts from now (`after`). Any other fault stays in effect,
        so the delay counts from its beginning (`during`).
        """
        is_rolling_restart = effects_of(injected.fault.spec).has(Effect.RESTARTS_PROCESS)
        if is_rolling_restart:
            return _Trigger(self._clock.now(), after=injected.id)
        return _Trigger(begun_ns, during=injected.id)

    def _note_awaited_election(self, step: Step, injected: InjectedFault, planned_end_ns: int) -> None:
        """After a fault has caused a failover, decide whether a replay must await the election before healing it.

        It must if the election outlasted the fault's planned duration. It also must if the old leader may have lost
        data, since that node could otherwise return early and vote for a replica that lacks messages.
        """
        is_overdue = self._clock.now() > planned_end_ns
        is_crash = effects_of(injected.fault.spec).has(Effect.ENDS_PROCESS)
        # A leader's crash is barred from overlapping with other faults only if it can destroy the node's data.
        may_have_lost_data = is_crash and self.is_tolerated_only_alone(step)
        if is_overdue or may_have_lost_data:
            injected.election_limit_s = self._failover_limit_s(step)  # a replay waits at most so long

    async def _await_healing_time(
        self, step: Step, outlasted: Sequence[Course], group: Group, planned_end_ns: int
    ) -> bool:
        """Wait until a fault may be healed; return False if the load has stopped. The waits are, in order:

        1. For the end of the other faults that must be over first (`outlasted`).
        2. If the step asks for it, for the followers to catch up (`has_followers`). A timeout is ignored.
        3. For the fault's planned end.
        """
        for other_fault in outlasted:
            await other_fault.over.reached.wait()
        if step.awaits_followers:
            await self.poll_until(lambda: self._state.has_followers(group), max(self.recover_s, LEVEL_S))
        return await self._clock.wait_until_unless_stopped(planned_end_ns)

    async def _heal(self, injected: InjectedFault) -> None:
        """Heal a fault now. The delay of the next fault counts from this healing."""
        await self._scheduler.heal_now(injected.id)
        self._last_trigger = _Trigger(self._clock.now(), after=injected.id)

    async def _await_failover(self, due: _DueStep, groups_losing_leader: Sequence[Group]) -> None:
        """Wait until the groups whose leader a fault has hit have new leaders, cannot elect any, or time is up.

        This delays the healing: an old leader that returned early without its data might vote for a stale replica.
        """
        timeout_s = self._failover_limit_s(due.step)
        # Shown to the user as the reason for the wait, until end().
        self._waits.note("no other node has taken over", self._cluster.clock.monotonic_ns() + int(timeout_s * 1e9))
        await self.poll_until(lambda: self._is_failover_decided(due, groups_losing_leader), timeout_s)
        self._waits.end()

    def _is_failover_decided(self, due: _DueStep, groups_losing_leader: Sequence[Group]) -> bool:
        """Return whether to stop waiting for a failover: each group has a leader again, or no election is possible.

        Overlapping faults can leave the step's target group (`due.group`) without a majority until one is healed. A
        fault that must occur alone, such as a lost disk, always waits for the new leader.
        """
        faults_may_overlap = not self.is_tolerated_only_alone(due.step)
        cannot_elect = self._lacks_majority(due.group) and faults_may_overlap
        return all(self._state.leader(group) for group in groups_losing_leader) or cannot_elect

    def _lacks_majority(self, group: Group) -> bool:
        """Return whether at most half of a group's replicas are free of faults."""
        present = self._state.of(group)
        healthy_replicas = present.free & set(present.replicas)
        return 2 * len(healthy_replicas) <= len(present.replicas)

    def _failover_limit_s(self, step: Step) -> float:
        """Return how long a fault waits for a new leader before it is healed.

        Usually that is the time of one election. A fault that must not overlap with others, such as a lost disk, gets
        the time of a whole recovery.
        """
        return self.recover_s if self.is_tolerated_only_alone(step) else self._tolerated.election_s

    def _follow_logs(self, kind: str, nodes: Sequence[str]) -> None:
        """If a fault of this `kind` has hit exactly one broker, start to tail that broker's logs. This collects the
        lines of its recovery, at which later faults can strike."""
        if len(nodes) == 1 and nodes[0] in self._cluster.topology.brokers:
            files = self._cluster.system.declaration.log_files or USUAL_LOG_FILES
            self._log_readers.append((kind, LogTails(self._cluster.folder.node(nodes[0]), files)))

    def collect_log_patterns(self) -> None:
        """Add what healed nodes have logged to `log_patterns`, by kind of fault, and close the log readers.

        Later faults can strike when a node logs such a line.
        """
        for fault_kind, log_reader in self._log_readers:
            known_patterns = self.log_patterns.get(fault_kind, ())
            new_patterns = filter(None, map(line_pattern, log_reader.fresh()))
            unique_patterns = dict.fromkeys([*known_patterns, *new_patterns])
            self.log_patterns[fault_kind] = list(unique_patterns)[:MAX_PATTERNS_PER_KIND]
            log_reader.close()
        self._log_readers.clear()


async def _begins_within(course: Course, seconds: float) -> bool:
    """Wait up to `seconds` for a fault to begin, and return whether it has. `course` tracks the fault's progress."""
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(seconds):
            await course.begun.reached.wait()  # an asyncio.Event; it is also set if the fault is given up
    return course.begun.reached.is_set()


def _reserves_targets(step: Step, fault: AimedFault) -> bool:
    """Return whether other faults must avoid this one's targets: it has a duration, and does more than slow them."""
    only_slows = effects_of(fault.spec).has(Effect.SLOWS_DISK, Effect.DEGRADES_NETWORK)
    return step.lasting_s is not None and not only_slows
