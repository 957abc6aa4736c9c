"""Carries out adaptive faults: one episode after the other, each drawn when the cluster is ready for it.

Drawing ends at the time limit, or if the cluster does not recover although all is healed: further faults would hide
that. Promotions and changes of members follow the faults. A plan that names situations gets their episodes instead.
What was injected is returned as an ordinary plan.
"""

import asyncio
import contextlib
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Final, NamedTuple

from msgspec.structs import replace

from lab.cluster.processes.log_tails import LogTails
from lab.generator.chained_episodes import numbered, with_episodes
from lab.generator.crash_episodes import CrashEpisodes, has_only_crashes
from lab.generator.episodes import Episode, Episodes
from lab.generator.faults import FaultPlan, fault_schedule
from lab.generator.log_lines import line_pattern
from lab.generator.operation_episodes import OperationEpisodes
from lab.generator.recorded_schedule import InjectedFault, schedule_plan
from lab.generator.situations.catalogue import BY_ID
from lab.generator.situations.declaration import InitialGroup
from lab.generator.target_choice import Aim, AimedFault, Aiming, Step
from lab.plans.plan import FaultStep, Nemesis, Plan
from lab.plans.topology import Group
from lab.recording.randomness import random_stream
from lab.run.fault_progress import Course
from lab.run.fault_scheduler import FaultScheduler
from lab.run.node_watch import USUAL_LOG_FILES
from lab.run.overtime import COUNT_LAG_S, LONGEST_S, needed_sends
from lab.run.present_state import PresentState
from lab.run.testcluster import TestCluster
from lab.run.waits import Waits
from lab.systems import envelope_of
from lab.workloads.load_clock import LoadClock
from nemesis.catalogue import effects_of
from nemesis.effects import Effect
from nemesis.fault import Record

POLL_S: Final = 0.05
SERVED: Final = 5  # acknowledgements that show that the cluster serves again
DAMAGE_BYTES: Final = 12_000  # so much must be stored before a bit of a message can be flipped
LEVEL_S: Final = 20.0  # the last episodes wait at least so long for restarted replicas to catch up
PATTERNS_MOST: Final = 200  # for each kind of fault


@dataclass(slots=True)
class _Progress:
    """One step of the present episode: its course, and its fault once that is injected."""

    course: Course = field(default_factory=Course)
    fault_id: str = ""
    nodes: tuple[str, ...] = ()


class _Trigger(NamedTuple):
    """The event from which the delay of a fault counts: the healing of the fault ``after``, or the beginning of the
    fault ``during``. Without either id it is the start of the load."""

    at_ns: int
    after: str = ""
    during: str = ""


class AdaptiveFaults:
    """The adaptive faults of one run. ``acknowledged`` returns how many sends were acknowledged so far, and ``gates``
    has the run's gates that differ from the defaults."""

    def __init__(
        self,
        cluster: TestCluster,
        scheduler: FaultScheduler,
        clock: LoadClock,
        acknowledged: Callable[[], int],
        gates: Mapping[str, float],
        waits: Waits,
    ) -> None:
        self._cluster = cluster
        self._scheduler = scheduler
        self._clock = clock
        self._waits = waits
        self._acknowledged = acknowledged
        self._warm_up_sends = needed_sends(gates, "warm_send_ok", len(cluster.topology.groups))
        plan = cluster.plan
        self._envelope = envelope = envelope_of(plan)
        self._rng = random_stream(plan.seed or 0, "aiming")
        self._episodes = Episodes(plan, envelope, plan.seed or 0)
        self._operations = OperationEpisodes(plan, envelope, plan.seed or 0)
        self._aiming = Aiming(envelope, self._rng)
        self._state = PresentState(cluster)
        self._recover_s = min(cluster.system.declaration.recover_s, LONGEST_S)
        self._injected: list[InjectedFault] = []
        self._situation_episodes: list[list[FaultStep]] = []
        self._faults_until_end: list[tuple[InjectedFault, int]] = []  # with the times of their beginnings
        self._last_trigger = _Trigger(at_ns=0)  # for the first faults of the next episode
        self._first_leader = ""
        self._tails: list[tuple[str, LogTails]] = []  # of nodes that have returned, with the kinds of their faults
        self._log_patterns: dict[str, list[str]] = {}

    async def run(self) -> None:
        """Inject and heal faults until the time limit has come or the load is stopped."""
        self._first_leader = self._state.leader(self._cluster.topology.groups[0]) or ""
        if self._cluster.plan.nemesis.situations:
            episodes = self._run_situations()
        elif has_only_crashes(self._cluster.plan):
            episodes = self._run_crash_episodes()
        else:
            episodes = self._run_episodes()
        try:
            await self._scheduler.while_loaded(episodes, self._clock)
        finally:
            self._collect_log_patterns()

    def schedule(self, plan: Plan) -> Plan:
        """Return this plan with the faults that were injected in place of the adaptive ones."""
        if self._situation_episodes:
            return with_episodes(replace(plan, nemesis=Nemesis(skip_missed=True)), self._situation_episodes)
        return schedule_plan(plan, self._injected, self._first_leader, self._clock.now() / 1e9)

    async def _run_situations(self) -> None:
        """Inject the predefined faults of each scenario (situation) that the plan names, one scenario after the other.
        Stop if the cluster does not recover between two."""
        plan = self._cluster.plan
        for name in plan.nemesis.situations:
            if not await self._await_recovery():
                return
            outset = self._outset()
            next_fault_number = 1 + sum(map(len, self._situation_episodes))
            first, *others = numbered(BY_ID[name].steps(outset), next_fault_number)
            steps = [replace(first, episode_leader=outset.leader), *others]
            self._situation_episodes.append(steps)
            await self._scheduler.run_episode(fault_schedule(replace(plan, fault=tuple(steps)), 0), self._clock)
            self._state.forget_answers(self._cluster.topology.brokers)

    def _outset(self) -> InitialGroup:
        """Choose a random replica group for the next faults, and return its leader, its shuffled followers and a spare
        node. Of partitions that share their nodes, the first is always chosen."""
        topology = self._cluster.topology
        group = topology.group_of(self._rng.choice(topology.aimed_groups).nodes[0])
        assert group is not None
        members = self._cluster.members(group)
        leader = self._state.leader(group) or members[0]
        followers = [node for node in members if node != leader]
        self._rng.shuffle(followers)
        spare = next(iter(group.spares), "")
        group_name = group.name if len(self._cluster.plan.cluster.nodes) > 1 else ""
        return InitialGroup(self._envelope, self._cluster.plan.load, leader, tuple(followers), spare, group_name)

    async def _run_episodes(self) -> None:
        """Draw and run episodes (sets of related faults) until time runs out or the cluster does not recover; then
        finish with the last faults and operations. An episode normally waits until sends are acknowledged again."""
        send_goal = self._warm_up_sends
        must_catch_up = False
        has_skipped_wait = True
        while (episode := self._episodes.next(self._clock.now() / 1e9, self._log_patterns)) is not None:
            first_step = episode.steps[0]
            if effects_of(first_step.word.kind).has(Effect.CORRUPTS_STORE):
                send_goal = max(send_goal, DAMAGE_BYTES // self._cluster.plan.load.message_bytes)
            # The wait is not skipped twice in a row, unless enough sends were acknowledged in between.
            awaits_sends = (has_skipped_wait and self._acknowledged() < send_goal) or episode.needs_service
            awaits_replicas = must_catch_up or episode.needs_level
            if not await self._await_start(episode, send_goal if awaits_sends else 0, awaits_replicas):
                break
            steps = await self._run_episode(self._operations.accompanied(episode))
            if awaits_replicas:
                self._note_awaited_recovery(steps)
            send_goal = self._next_send_goal()
            has_skipped_wait = not awaits_sends
            must_catch_up = episode.needs_level and self._is_tolerated_only_alone(first_step)
        await self._heal_lasting_faults()
        await self._run_last_episodes()
        await self._run_closing_operations()

    def _next_send_goal(self) -> int:
        """Return the total of acknowledged sends that will show that the cluster serves: a few more than now."""
        return max(self._warm_up_sends, self._acknowledged() + SERVED)

    def _is_tolerated_only_alone(self, step: Step) -> bool:
        """Return whether the system tolerates a step's fault only while no other fault is active."""
        return step.word.family in self._envelope.alone

    async def _heal_lasting_faults(self) -> None:
        """Wait for the time limit, and heal the faults that were to last until then, unless the load has stopped."""
        for fault, begun_ns in self._faults_until_end:
            if await self._clock.wait_until_unless_stopped(self._cluster.plan.time_limit.ns):
                fault.lasting_s = (self._clock.now() - begun_ns) / 1e9
                await self._heal(fault)
                self._state.forget_answers(fault.fault.nodes)

    async def _run_crash_episodes(self) -> None:
        """Crash nodes at their file operations, each time as soon as the cluster serves again."""
        plan = self._cluster.plan
        send_goal = self._warm_up_sends
        episodes = CrashEpisodes(plan, self._envelope, plan.seed or 0)
        while True:
            episode = episodes.next()
            if not await self._await_start(episode, send_goal, episode.needs_level):
                break
            crash, *_ = await self._run_episode(episode)
            recovery_s = (crash.course.over.at_ns - crash.course.begun.at_ns) / 1e9
            has_crashed = bool(crash.fault_id)
            episodes.note(recovery_s if has_crashed else None)
            await self._clock.sleep_unless_stopped(COUNT_LAG_S)  # earlier acknowledgements may not be counted yet
            send_goal = self._acknowledged() + SERVED
        await self._run_last_episodes()

    async def _run_last_episodes(self) -> None:
        """Inject the faults that are kept for the end of the run, each only if all replicas catch up before it."""
        timeout_s = max(self._envelope.election_s, LEVEL_S)
        for episode in self._episodes.last():
            have_caught_up = await self._poll_until(self._state.are_replicas_caught_up, timeout_s)
            if have_caught_up:
                steps = await self._run_episode(episode)
                self._note_awaited_recovery(steps)

    async def _run_closing_operations(self) -> None:
        """Carry out the run's last administrative operations in one random group. Before each, the cluster must
        acknowledge sends and all replicas must catch up; otherwise the rest is left out."""
        episodes = self._operations.closing()
        group = self._rng.choice(self._cluster.topology.aimed_groups) if episodes else None
        for episode in episodes:
            if not await self._await_recovery() or not await self._clock.sleep_unless_stopped(episode.rest_s):
                return
            have_caught_up = await self._poll_until(self._state.are_replicas_caught_up, self._recover_s)
            if not have_caught_up:
                return
            self._note_awaited_recovery(await self._run_episode(episode, group))

    def _note_awaited_recovery(self, steps: Sequence[_Progress]) -> None:
        """Mark the first faults of an episode as having waited for the cluster's recovery, so that a replay waits too.
        The first faults are those whose predecessor is not among the episode's `steps`."""
        episode_ids = {step.fault_id for step in steps}
        for fault in self._injected:
            predecessor_id = fault.after or fault.during
            if fault.id in episode_ids and predecessor_id and predecessor_id not in episode_ids:
                fault.awaited_recovery = True

    async def _await_recovery(self) -> bool:
        """Wait until new sends are acknowledged and all replicas have caught up; return whether that came in time."""
        await self._clock.sleep_unless_stopped(COUNT_LAG_S)  # earlier acknowledgements may not be counted yet
        send_goal = self._next_send_goal()
        timeout_s = max(self._recover_s, LEVEL_S)
        if not await self._poll_until(lambda: self._acknowledged() >= send_goal, timeout_s):
            return False
        self._state.forget_answers(())  # the replicas must reach the leader's present end
        return await self._poll_until(self._state.are_replicas_caught_up, timeout_s)

    async def _run_episode(self, episode: Episode, group: Group | None = None) -> Sequence[_Progress]:
        """Run all steps of an episode concurrently against one group, by default a random one."""
        self._collect_log_patterns()
        group = group or self._rng.choice(self._cluster.topology.aimed_groups)
        progress_of_all = [_Progress() for _ in episode.steps]
        pairs = zip(episode.steps, progress_of_all, strict=True)
        await asyncio.gather(*(self._run_step(step, progress, progress_of_all, group) for step, progress in pairs))
        return progress_of_all

    async def _await_start(self, episode: Episode, send_goal: int, awaits_replicas: bool) -> bool:
        """Wait until `send_goal` sends are acknowledged, the replicas have caught up if `awaits_replicas`, and the
        episode's pause is over. Return False if the cluster has not recovered, or the time for faults has run out."""
        limit_ns = self._cluster.plan.time_limit.ns

        def is_wait_over() -> bool:
            """Tell whether the cluster is ready for the next faults, or the time for further ones has run out."""
            if self._injected and self._clock.now() >= limit_ns:
                return True
            if self._acknowledged() < send_goal:
                return False
            return not awaits_replicas or self._state.are_replicas_caught_up()

        if not await self._poll_until(is_wait_over, self._recover_s):
            return False
        if not await self._clock.sleep_unless_stopped(episode.rest_s):
            return False
        latest_start_ns = limit_ns if self._injected else 2 * limit_ns  # a run without any fault would test nothing
        return self._clock.now() < latest_start_ns

    async def _poll_until(self, condition: Callable[[], bool], timeout_s: float) -> bool:
        """Poll until a condition holds. Return False on a timeout, when the load stops, or if a node cannot restart."""
        deadline_ns = self._clock.now() + int(timeout_s * 1e9)
        while not self._cluster.restarts.failed_after_crash():  # further faults would hide the cause of that
            if condition():
                return True
            if self._clock.now() >= deadline_ns or not await self._clock.sleep_unless_stopped(POLL_S):
                break
        return False

    async def _run_step(self, step: Step, progress: _Progress, steps: Sequence[_Progress], group: Group) -> None:
        """Wait until one step of an episode is due; then inject and heal its fault.

        `steps` has the progress of the whole episode. The step's `after`, `during`, `outlasts` and `provokes` are
        indexes into it.
        """
        outlasted = [steps[position].course for position in step.outlasts]
        predecessor_index = step.after if step.during is None else step.during
        try:
            if predecessor_index is None:
                trigger = self._last_trigger
                if step.provokes is not None and await _begins_within(steps[step.provokes].course, step.delay_s):
                    return  # the fault that this step was to provoke no longer waits for it
                await self._inject_and_heal(step, progress, outlasted, group, trigger)
            else:
                predecessor = steps[predecessor_index]
                awaited_event = await self._await_earlier_step(step, predecessor)
                if awaited_event is not None:
                    await self._inject_and_heal(step, progress, outlasted, group, awaited_event, predecessor.nodes)
        finally:
            progress.course.end(self._clock.now())

    async def _await_earlier_step(self, step: Step, earlier: _Progress) -> _Trigger | None:
        """Wait until an earlier fault is over or has begun, as `step` demands, and then for the step's delay.

        Return the awaited event; None if the earlier fault was never injected or the load has stopped.
        """
        stage = earlier.course.over if step.during is None else earlier.course.begun
        await stage.reached.wait()
        if not earlier.fault_id:
            return None
        is_load_running = await stage.then(int(step.delay_s * 1e9), self._clock)
        if not is_load_running:
            return None
        if step.during is None:
            return _Trigger(stage.at_ns, after=earlier.fault_id)
        return _Trigger(stage.at_ns, during=earlier.fault_id)

    async def _inject_and_heal(
        self,
        step: Step,
        progress: _Progress,
        outlasted: Sequence[Course],
        group: Group,
        trigger: _Trigger,
        earlier_targets: Sequence[str] = (),
    ) -> None:
        """Choose the targets of a step that is due, inject its fault, and heal it once its duration has passed and the
        `outlasted` faults are over. The fault is noted for a replay, with its delay since the `trigger`."""
        state = self._state
        present = state.of(group)
        fault = self._aiming.aimed(step, present, earlier_targets)
        if fault is None:
            return
        injected = self._add_to_replay(fault, trigger)
        awaits_failover = step.outlasts_failover and self._envelope.fails_over
        groups_losing_leader = state.led_by(fault.nodes) if awaits_failover else []
        only_slows = effects_of(fault.spec).has(Effect.SLOWS_DISK, Effect.DEGRADES_NETWORK)
        reserves_targets = step.lasting_s is not None and not only_slows  # so that other faults choose other nodes
        state.hold(injected.id, fault.nodes if reserves_targets else ())
        try:
            record = await self._inject(injected, progress, leaders=present.leaders & present.free)
            if record.skipped:
                return
            begun_ns = self._note_begin(injected, progress, record)
            if step.lasting_s is None or record.permanent:
                self._leave_unhealed(injected, begun_ns, group, is_permanent=record.permanent)
                return
            if reserves_targets and step.aim is not Aim.AS_WRITTEN:
                state.hold(injected.id, progress.nodes)
            planned_end_ns = begun_ns + int(step.lasting_s * 1e9)
            await self._await_failover(step, groups_losing_leader, group)
            if groups_losing_leader and all(map(state.leader, groups_losing_leader)):
                self._note_awaited_election(step, injected, planned_end_ns)
            if await self._await_end(step, outlasted, group, planned_end_ns):
                injected.lasting_s = (self._clock.now() - begun_ns) / 1e9
                self._follow_logs(step.word.kind, progress.nodes)
                await self._heal(injected)
        finally:
            state.release(injected.id)

    def _add_to_replay(self, fault: AimedFault, trigger: _Trigger) -> InjectedFault:
        """Append a fault to those that a replay repeats, with the next id and its delay since the `trigger`."""
        delay_s = (self._clock.now() - trigger.at_ns) / 1e9
        injected = InjectedFault(f"f{len(self._injected) + 1}", fault, trigger.after, trigger.during, delay_s)
        self._injected.append(injected)
        return injected

    async def _inject(self, injected: InjectedFault, progress: _Progress, leaders: frozenset[str]) -> Record:
        """Inject a fault now. Keep and return the record of that, whose evidence names the present `leaders`."""
        planned = FaultPlan(injected.id, injected.fault.spec, 0, None)
        on_node_stopped = partial(self._note_begin, injected, progress)  # a rolling restart returns only at its end
        record = await self._scheduler.inject_now(planned, {"leaders": sorted(leaders)}, on_node_stopped)
        injected.record = record
        return record

    def _note_begin(self, injected: InjectedFault, progress: _Progress, record: Record) -> int:
        """Mark a step's fault as injected, which wakes the steps that wait for it; return when it took effect."""
        progress.fault_id = injected.id
        progress.nodes = injected.fault.nodes or record.targets
        begun_ns = self._scheduler.done_ns(record, self._clock)
        progress.course.begun.reach(begun_ns)
        return begun_ns

    def _leave_unhealed(self, injected: InjectedFault, begun_ns: int, group: Group, *, is_permanent: bool) -> None:
        """Note a fault that is permanent or lasts until the end of the run. The next fault's delay counts from it."""
        if not is_permanent:
            self._faults_until_end.append((injected, begun_ns))
        if effects_of(injected.fault.spec).has(Effect.RESTARTS_PROCESS):  # a rolling restart is over by now
            self._last_trigger = _Trigger(self._clock.now(), after=injected.id)
        else:
            self._last_trigger = _Trigger(begun_ns, during=injected.id)
        self._state.forget_answers(group.nodes)  # they may name another leader by now

    def _note_awaited_election(self, step: Step, injected: InjectedFault, planned_end_ns: int) -> None:
        """Make a replay wait for a new leader before it heals this fault, if the election has taken longer than the
        fault was to last, or if the old leader has lost data."""
        is_overdue = self._clock.now() > planned_end_ns
        has_lost_data = self._is_tolerated_only_alone(step) and effects_of(injected.fault.spec).has(Effect.ENDS_PROCESS)
        if is_overdue or has_lost_data:
            injected.election_limit_s = self._failover_limit_s(step)

    async def _await_end(self, step: Step, outlasted: Sequence[Course], group: Group, planned_end_ns: int) -> bool:
        """Wait until a fault may be healed: the `outlasted` faults are over, the followers have caught up if the step
        asks for that, and its planned end has come. Return False if the load has stopped."""
        for other_fault in outlasted:
            await other_fault.over.reached.wait()
        if step.awaits_followers:
            await self._poll_until(lambda: self._state.has_followers(group), max(self._recover_s, LEVEL_S))
        return await self._clock.wait_until_unless_stopped(planned_end_ns)

    async def _heal(self, injected: InjectedFault) -> None:
        """Heal a fault now. The delay of the next fault counts from this healing."""
        await self._scheduler.heal_now(injected.id)
        self._last_trigger = _Trigger(self._clock.now(), after=injected.id)

    async def _await_failover(self, step: Step, groups_losing_leader: Sequence[Group], group: Group) -> None:
        """Wait until other nodes lead the groups whose leader a fault has hit, or until further faults prevent that.

        A node that has lost data must not return before, since it might vote for a replica that lacks messages.
        """
        state = self._state

        def is_decided() -> bool:
            """Tell whether each group has a leader again, or overlapping faults have left no majority to elect one."""
            present = state.of(group)
            healthy_replicas = present.free & set(present.replicas)
            lacks_majority = 2 * len(healthy_replicas) <= len(present.replicas)
            return all(map(state.leader, groups_losing_leader)) or (may_overlap and lacks_majority)

        may_overlap = not self._is_tolerated_only_alone(step)
        timeout_s = self._failover_limit_s(step)
        self._waits.note("no other node has taken over", self._cluster.clock.monotonic_ns() + int(timeout_s * 1e9))
        await self._poll_until(is_decided, timeout_s)
        self._waits.end()

    def _failover_limit_s(self, step: Step) -> float:
        """Return how long to wait for a new leader: one election, or a whole recovery for a fault that the system
        tolerates only alone."""
        return self._recover_s if self._is_tolerated_only_alone(step) else self._envelope.election_s

    def _follow_logs(self, kind: str, nodes: Sequence[str]) -> None:
        """If a fault of this `kind` has hit exactly one broker, start to tail that broker's logs. This collects the
        lines of its recovery, at which later faults can strike."""
        if len(nodes) == 1 and nodes[0] in self._cluster.topology.brokers:
            files = self._cluster.system.declaration.log_files or USUAL_LOG_FILES
            self._tails.append((kind, LogTails(self._cluster.folder.node(nodes[0]), files)))

    def _collect_log_patterns(self) -> None:
        """Collect patterns of the lines that nodes have logged since their healing. Later faults may wait for them."""
        for kind, tails in self._tails:
            known_patterns = self._log_patterns.get(kind, ())
            new_patterns = filter(None, map(line_pattern, tails.fresh()))
            patterns = dict.fromkeys([*known_patterns, *new_patterns])
            self._log_patterns[kind] = list(patterns)[:PATTERNS_MOST]
            tails.close()
        self._tails.clear()


async def _begins_within(course: Course, seconds: float) -> bool:
    """Wait until a fault has struck or is given up, for so long at most; return whether that has happened."""
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(seconds):
            await course.begun.reached.wait()
    return course.begun.reached.is_set()
