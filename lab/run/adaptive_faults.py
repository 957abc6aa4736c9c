"""Carries out adaptive faults: one episode after the other, each drawn when the cluster is ready for it.

Drawing ends at the time limit, or if the cluster does not recover although all is healed: further faults would hide
that. Promotions and changes of members follow the faults. A plan that names situations gets their episodes instead.
What was injected is returned as an ordinary plan.
"""

import asyncio
import contextlib
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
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
from lab.generator.situations.declaration import Outset
from lab.generator.target_choice import Aim, Aiming, Step
from lab.plans.plan import FaultStep, Nemesis, Plan
from lab.plans.topology import Group
from lab.recording.randomness import random_stream
from lab.run.fault_scheduler import Course, FaultScheduler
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
        self._warm_sends = needed_sends(gates, "warm_send_ok", len(cluster.topology.groups))
        plan = cluster.plan
        self._envelope = envelope = envelope_of(plan)
        self._rng = random_stream(plan.seed or 0, "aiming")
        self._episodes = Episodes(plan, envelope, plan.seed or 0)
        self._operations = OperationEpisodes(plan, envelope, plan.seed or 0)
        self._aiming = Aiming(envelope, self._rng)
        self._state = PresentState(cluster)
        self._recover_s = min(cluster.system.declaration.recover_s, LONGEST_S)
        self._injected: list[InjectedFault] = []
        self._played: list[list[FaultStep]] = []  # the episodes of situations
        self._lasting: list[tuple[InjectedFault, int]] = []  # those that last to the end, with their beginnings
        self._last_trigger = _Trigger(at_ns=0)  # for the first faults of the next episode
        self._first_leader = ""
        self._tails: list[tuple[str, LogTails]] = []  # of nodes that have returned, with the kinds of their faults
        self._log_lines: dict[str, list[str]] = {}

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
            self._read_tails()

    def schedule(self, plan: Plan) -> Plan:
        """Return this plan with the faults that were injected in place of the adaptive ones."""
        if self._played:
            return with_episodes(replace(plan, nemesis=Nemesis(skip_missed=True)), self._played)
        return schedule_plan(plan, self._injected, self._first_leader, self._clock.now() / 1e9)

    async def _run_situations(self) -> None:
        """Inject the predefined faults of each scenario (situation) that the plan names, one scenario after the other.
        Stop if the cluster does not recover between two."""
        plan = self._cluster.plan
        for name in plan.nemesis.situations:
            if not await self._await_safety():
                return
            outset = self._outset()
            next_fault_number = 1 + sum(map(len, self._played))
            first, *others = numbered(BY_ID[name].steps(outset), next_fault_number)
            steps = [replace(first, episode_leader=outset.leader), *others]
            self._played.append(steps)
            await self._scheduler.run_episode(fault_schedule(replace(plan, fault=tuple(steps)), 0), self._clock)
            self._state.forget_answers(self._cluster.topology.brokers)

    def _outset(self) -> Outset:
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
        name = group.name if len(self._cluster.plan.cluster.nodes) > 1 else ""
        return Outset(self._envelope, self._cluster.plan.load, leader, tuple(followers), spare, name)

    async def _run_episodes(self) -> None:
        """Draw and run episodes (sets of related faults) until time runs out or the cluster does not recover; then
        finish with the last faults and operations. An episode normally waits until sends are acknowledged again."""
        send_goal = self._warm_sends
        must_catch_up = False
        skips_wait = True
        while (episode := self._episodes.next(self._clock.now() / 1e9, self._log_lines)) is not None:
            if effects_of(episode.steps[0].word.kind).has(Effect.CORRUPTS_STORE):
                send_goal = max(send_goal, DAMAGE_BYTES // self._cluster.plan.load.message_bytes)
            # The wait is not skipped twice in a row, unless enough sends were acknowledged in between.
            is_service_unproven = skips_wait and self._acknowledged() < send_goal
            skips_wait = not (is_service_unproven or episode.needs_service)
            awaited_sends = 0 if skips_wait else send_goal
            if not await self._await_start(episode, awaited_sends, must_catch_up or episode.needs_level):
                break
            steps = await self._run_episode(self._operations.accompanied(episode))
            if must_catch_up or episode.needs_level:
                self._note_awaited_recovery(steps)
            send_goal = max(self._warm_sends, self._acknowledged() + SERVED)
            must_catch_up = episode.needs_level and episode.steps[0].word.family in self._envelope.alone
        await self._heal_lasting_faults()
        await self._run_last_episodes()
        await self._run_closing_operations()

    async def _heal_lasting_faults(self) -> None:
        """Wait for the time limit, and heal the faults that were to last until then, unless the load has stopped."""
        for fault, begun_ns in self._lasting:
            if await self._clock.until(self._cluster.plan.time_limit.ns):
                fault.lasting_s = (self._clock.now() - begun_ns) / 1e9
                await self._scheduler.heal_now(fault.id)
                self._last_trigger = _Trigger(self._clock.now(), after=fault.id)
                self._state.forget_answers(fault.fault.nodes)

    async def _run_crash_episodes(self) -> None:
        """Crash nodes at their file operations, each time as soon as the cluster serves again."""
        plan = self._cluster.plan
        goal = self._warm_sends
        episodes = CrashEpisodes(plan, self._envelope, plan.seed or 0)
        while await self._await_start(episode := episodes.next(), goal, episode.needs_level):
            crash, *_ = await self._run_episode(episode)
            recovery_s = (crash.course.over.at_ns - crash.course.begun.at_ns) / 1e9
            episodes.note(recovery_s if crash.fault_id else None)
            await self._clock.rest(COUNT_LAG_S)  # earlier acknowledgements may not be counted yet
            goal = self._acknowledged() + SERVED
        await self._run_last_episodes()

    async def _run_last_episodes(self) -> None:
        """Inject the faults that are kept for the end of the run, each only if all replicas catch up before it."""
        for last in self._episodes.last():
            if await self._await(self._state.is_level, max(self._envelope.election_s, LEVEL_S)):
                self._note_awaited_recovery(await self._run_episode(last))

    async def _run_closing_operations(self) -> None:
        """Carry out the run's last administrative operations in one random group. Before each, the cluster must
        acknowledge sends and all replicas must catch up; otherwise the rest is left out."""
        episodes = self._operations.closing()
        group = self._rng.choice(self._cluster.topology.aimed_groups) if episodes else None
        for episode in episodes:
            is_safe = await self._await_safety() and await self._clock.rest(episode.rest_s)
            if not (is_safe and await self._await(self._state.is_level, self._recover_s)):
                return
            self._note_awaited_recovery(await self._run_episode(episode, group))

    def _note_awaited_recovery(self, steps: Sequence[_Progress]) -> None:
        """Note that these steps began only after the cluster had recovered, so that a replay waits for that too. It
        concerns the faults that follow one outside of these steps."""
        ids = {step.fault_id for step in steps}
        for fault in self._injected:
            awaited = fault.after or fault.during
            if fault.id in ids and awaited and awaited not in ids:
                fault.awaited_recovery = True

    async def _await_safety(self) -> bool:
        """Wait until new sends are acknowledged and all replicas have caught up; return whether that came in time."""
        await self._clock.rest(COUNT_LAG_S)  # earlier acknowledgements may not be counted yet
        goal = max(self._warm_sends, self._acknowledged() + SERVED)
        longest_s = max(self._recover_s, LEVEL_S)
        if not await self._await(lambda: self._acknowledged() >= goal, longest_s):
            return False
        self._state.forget_answers(())  # the replicas must reach the leader's present end
        return await self._await(self._state.is_level, longest_s)

    async def _run_episode(self, episode: Episode, group: Group | None = None) -> Sequence[_Progress]:
        """Run all steps of an episode concurrently against one group, by default a random one."""
        self._read_tails()
        group = group or self._rng.choice(self._cluster.topology.aimed_groups)
        steps = [_Progress() for _ in episode.steps]
        await asyncio.gather(*(self._run_step(*pair, steps, group) for pair in zip(episode.steps, steps, strict=True)))
        return steps

    async def _await_start(self, episode: Episode, sends: int, needs_level: bool) -> bool:
        """Wait until `sends` are acknowledged, the replicas have caught up if `needs_level`, and the episode's pause is
        over. Return False if the cluster has not recovered, or the time for episodes has run out."""
        limit_ns = self._cluster.plan.time_limit.ns

        def is_wait_over() -> bool:
            """Tell whether the cluster is ready for the next faults, or the time for further ones has run out."""
            if self._injected and self._clock.now() >= limit_ns:
                return True
            if self._acknowledged() < sends:
                return False
            return not needs_level or self._state.is_level()

        if not await self._await(is_wait_over, self._recover_s):
            return False
        if not await self._clock.rest(episode.rest_s):
            return False
        latest_start_ns = limit_ns if self._injected else 2 * limit_ns  # a run without any fault would test nothing
        return self._clock.now() < latest_start_ns

    async def _await(self, holds: Callable[[], bool], longest_s: float) -> bool:
        """Poll until a condition holds. Return False on a timeout, when the load stops, or if a node cannot restart."""
        deadline_ns = self._clock.now() + int(longest_s * 1e9)
        while not self._cluster.restarts.failed_after_crash():  # further faults would hide the cause of that
            if holds():
                return True
            if self._clock.now() >= deadline_ns or not await self._clock.rest(POLL_S):
                break
        return False

    async def _run_step(self, step: Step, progress: _Progress, steps: Sequence[_Progress], group: Group) -> None:
        """Wait until one step of an episode is due; then inject and heal its fault. `steps` has the progress of all."""
        outlasted = [steps[position].course for position in step.outlasts]
        awaited_position = step.after if step.during is None else step.during
        try:
            if awaited_position is None:
                trigger = self._last_trigger
                if step.provokes is not None and await _begins_within(steps[step.provokes].course, step.delay_s):
                    return  # the fault that this step was to provoke no longer waits for it
                await self._inject_and_heal(step, progress, outlasted, group, trigger)
            else:
                earlier = steps[awaited_position]
                if (reached := await self._await_earlier_step(step, earlier)) is not None:
                    await self._inject_and_heal(step, progress, outlasted, group, reached, earlier.nodes)
        finally:
            progress.course.end(self._clock.now())

    async def _await_earlier_step(self, step: Step, earlier: _Progress) -> _Trigger | None:
        """Wait until an earlier fault is over or has begun, as `step` demands, and then for the step's delay.

        Return the awaited event; None if the earlier fault was never injected or the load has stopped.
        """
        stage = earlier.course.over if step.during is None else earlier.course.begun
        await stage.reached.wait()
        if not earlier.fault_id or not await stage.then(int(step.delay_s * 1e9), self._clock):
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
        clock = self._clock
        state = self._state
        present = state.of(group)
        if (fault := self._aiming.aimed(step, present, earlier_targets)) is None:
            return
        delay_s = (clock.now() - trigger.at_ns) / 1e9
        injected = InjectedFault(f"f{len(self._injected) + 1}", fault, trigger.after, trigger.during, delay_s)
        self._injected.append(injected)
        led = state.led_by(fault.nodes) if step.outlasts_failover and self._envelope.fails_over else []
        effects = effects_of(fault.spec)
        only_slows = effects.has(Effect.SLOWS_DISK, Effect.DEGRADES_NETWORK)
        holds_nodes = step.lasting_s is not None and not only_slows
        state.hold(injected.id, fault.nodes if holds_nodes else ())

        def note_begin(record: Record) -> int:
            """Note that the fault is injected, which wakes the steps that wait for it; return the time."""
            progress.fault_id = injected.id
            progress.nodes = fault.nodes or record.targets
            progress.course.begun.reach(begun_ns := self._scheduler.done_ns(record, clock))
            return begun_ns

        try:
            notes = {"leaders": sorted(node for node in present.leaders if node in present.free)}
            injected.record = record = await self._scheduler.inject_now(
                FaultPlan(injected.id, fault.spec, 0, None), notes, note_begin
            )
            if record.skipped:
                return
            begun_ns = note_begin(record)
            if step.lasting_s is None or record.permanent:
                self._lasting += [] if record.permanent else [(injected, begun_ns)]
                self._last_trigger = _Trigger(begun_ns, during=injected.id)
                if effects.has(Effect.RESTARTS_PROCESS):  # a rolling restart is over by now
                    self._last_trigger = _Trigger(clock.now(), after=injected.id)
                state.forget_answers(group.nodes)  # they may name another leader by now
                return
            if holds_nodes and step.aim is not Aim.AS_WRITTEN:
                state.hold(injected.id, progress.nodes)
            await self._await_failover(step, led, group)
            if led and all(map(state.leader, led)):
                has_prolonged = clock.now() > begun_ns + int(step.lasting_s * 1e9)
                has_lost_data = step.word.family in self._envelope.alone and effects.has(Effect.ENDS_PROCESS)
                if has_prolonged or has_lost_data:
                    injected.election_limit_s = self._failover_limit_s(step)
            for course in outlasted:
                await course.over.reached.wait()
            if step.awaits_followers:
                await self._await(lambda: state.has_followers(group), max(self._recover_s, LEVEL_S))
            if await clock.until(begun_ns + int(step.lasting_s * 1e9)):
                injected.lasting_s = (clock.now() - begun_ns) / 1e9
                self._follow_logs(step.word.kind, progress.nodes)
                await self._scheduler.heal_now(injected.id)
                self._last_trigger = _Trigger(clock.now(), after=injected.id)
        finally:
            state.release(injected.id)

    async def _await_failover(self, step: Step, led: Sequence[Group], group: Group) -> None:
        """Wait until other nodes lead the groups whose leader a fault has hit, or until further faults prevent that.

        A node that has lost data must not return before, since it might vote for a replica that lacks messages.
        """
        state = self._state

        def is_decided() -> bool:
            """Tell whether each group has a leader again, or overlapping faults have left no majority to elect one."""
            present = state.of(group)
            has_quorum = 2 * len(present.free & set(present.replicas)) > len(present.replicas)
            return all(map(state.leader, led)) or (not is_alone and not has_quorum)

        is_alone = step.word.family in self._envelope.alone
        longest_s = self._failover_limit_s(step)
        self._waits.note("no other node has taken over", self._cluster.clock.monotonic_ns() + int(longest_s * 1e9))
        await self._await(is_decided, longest_s)
        self._waits.end()

    def _failover_limit_s(self, step: Step) -> float:
        """Return how long to wait for a new leader: one election, or a whole recovery for a fault that the system
        tolerates only alone."""
        return self._recover_s if step.word.family in self._envelope.alone else self._envelope.election_s

    def _follow_logs(self, kind: str, nodes: Sequence[str]) -> None:
        """Begin to collect what a single node logs from its return on."""
        if len(nodes) == 1 and nodes[0] in self._cluster.topology.brokers:
            files = self._cluster.system.declaration.log_files or USUAL_LOG_FILES
            self._tails.append((kind, LogTails(self._cluster.folder.node(nodes[0]), files)))

    def _read_tails(self) -> None:
        """Collect patterns of the lines that nodes have logged since their healing. Later faults may wait for them."""
        for kind, tails in self._tails:
            patterns = dict.fromkeys([*self._log_lines.get(kind, ()), *filter(None, map(line_pattern, tails.fresh()))])
            self._log_lines[kind] = list(patterns)[:PATTERNS_MOST]
            tails.close()
        self._tails.clear()


async def _begins_within(course: Course, seconds: float) -> bool:
    """Wait until a fault has struck or is given up, for so long at most; return whether that has happened."""
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(seconds):
            await course.begun.reached.wait()
    return course.begun.reached.is_set()
