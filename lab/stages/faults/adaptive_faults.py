"""Runs the random faults of `lab search`: one short sequence after the other, each chosen when the cluster is ready.

That ends at the time limit, or if the cluster does not recover although all is healed: further faults would hide that.
Promotions and changes of members follow the faults. A plan that names scripted fault scenarios gets those instead. What
was injected is returned as an ordinary plan.
"""

from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Final, NamedTuple

from msgspec.structs import replace

from lab.load.workloads.load_clock import LoadClock
from lab.plan.plan import FaultStep, Nemesis, Plan
from lab.plan.schedules.chained_episodes import numbered, with_episodes
from lab.plan.schedules.crash_episodes import CrashEpisodes, has_only_crashes
from lab.plan.schedules.episodes import Episode, Episodes
from lab.plan.schedules.faults import fault_schedule
from lab.plan.schedules.operation_episodes import OperationEpisodes
from lab.plan.schedules.randomness import random_stream
from lab.plan.schedules.recorded_schedule import schedule_plan
from lab.plan.schedules.situations.catalogue import BY_ID
from lab.plan.schedules.situations.declaration import InitialGroup, Situation
from lab.plan.schedules.target_choice import Step
from lab.plan.topology import Group
from lab.stages.faults.episode_runner import LEVEL_S, EpisodeRunner
from lab.stages.faults.fault_scheduler import FaultScheduler
from lab.stages.faults.present_state import PresentState
from lab.stages.loading.overtime import COUNT_LAG_S, needed_sends
from lab.stages.tested_cluster.testcluster import TestCluster
from lab.stages.waits import Waits
from lab.systems import envelope_of
from nemesis.catalogue import effects_of
from nemesis.effects import Effect

SENDS_PROVING_RECOVERY: Final = 5  # acknowledgements that show that the cluster serves again
MIN_BYTES_TO_CORRUPT: Final = 12_000  # so much must be stored before a bit of a message can be flipped


class _StartCondition(NamedTuple):
    """What the next episode has to wait for."""

    send_goal: int  # a total of acknowledged sends
    may_skip_sends: bool = False
    awaits_replicas: bool = False  # until they have caught up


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
        """Prepare to draw episodes (sets of related faults) from the plan's seed, within what the system tolerates.

        `acknowledged` counts the acknowledged sends. `gates` says how many must precede the first fault.
        """
        self._cluster = cluster
        self._scheduler = scheduler
        self._clock = clock
        self._count_acknowledged = acknowledged
        self._warm_up_sends = needed_sends(gates, "warm_send_ok", len(cluster.topology.groups))
        seed = cluster.plan.seed or 0
        self._tolerated = envelope_of(cluster.plan)
        self._rng = random_stream(seed, "aiming")  # for choosing targets
        self._episodes = Episodes(cluster.plan, self._tolerated, seed)  # random faults
        self._operations = OperationEpisodes(cluster.plan, self._tolerated, seed)  # an operator's actions
        self._steps_of_started_scenarios: list[list[FaultStep]] = []  # the predefined faults that have run
        self._state = PresentState(cluster)
        self._runner = EpisodeRunner(
            cluster, scheduler, clock, waits, tolerated=self._tolerated, state=self._state, rng=self._rng
        )
        self._first_leader = ""  # the leader at the start, for the plan that replays this run

    async def run(self) -> None:
        """Inject and heal faults until the time limit has come or the load is stopped.

        Depending on the plan, they are scripted scenarios (situations), crashes at file operations, or random faults.
        """
        self._first_leader = self._state.leader(self._cluster.topology.groups[0]) or ""  # for a replay
        if self._cluster.plan.nemesis.situations:
            fault_coroutine = self._run_situations()
        elif has_only_crashes(self._cluster.plan):
            fault_coroutine = self._run_crash_episodes()
        else:
            fault_coroutine = self._run_random_and_closing_episodes()
        try:
            await self._scheduler.while_loaded(fault_coroutine, self._clock)
        finally:
            self._runner.collect_log_patterns()  # also closes the log readers

    def schedule(self, plan: Plan) -> Plan:
        """Return a plan that replays this run: its scripted scenarios if it had any, or else its random faults."""
        if self._steps_of_started_scenarios:
            no_random_faults = Nemesis(skip_missed=True)  # a step whose trigger never comes is left out
            return with_episodes(replace(plan, nemesis=no_random_faults), self._steps_of_started_scenarios)
        return schedule_plan(plan, self._runner.injected, self._first_leader, ended_s=self._clock.now() / 1e9)

    async def _run_situations(self) -> None:
        """Run each situation (a predefined series of faults) of the plan. Stop if the cluster does not recover."""
        for name in self._cluster.plan.nemesis.situations:
            if not await self._await_recovery():
                return
            steps = self._steps_of(situation=BY_ID[name])
            self._steps_of_started_scenarios.append(steps)
            await self._run_fixed_steps(steps)

    def _steps_of(self, situation: Situation) -> list[FaultStep]:
        """Return the fault steps of a scripted scenario (`situation`), aimed at a random replica group.

        Their numbers continue those of earlier scenarios. The first step names the present leader, so that a replay can
        swap the targets if another node leads then.
        """
        group = self._roles_in_random_group()
        earlier_step_count = sum(map(len, self._steps_of_started_scenarios))
        first, *others = numbered(situation.steps(group), first_number=earlier_step_count + 1)
        return [replace(first, episode_leader=group.leader), *others]

    async def _run_fixed_steps(self, steps: Sequence[FaultStep]) -> None:
        """Inject and heal these faults as they are written."""
        plan = replace(self._cluster.plan, fault=tuple(steps))
        await self._scheduler.run_episode(fault_schedule(plan, seed=0), self._clock)  # nothing is drawn from the seed
        self._state.forget_answers(self._cluster.topology.brokers)  # their roles may have changed

    def _roles_in_random_group(self) -> InitialGroup:
        """Choose a random replica group, and return the roles with which its nodes begin the next fault scenario."""
        group = self._random_group()
        leader, followers = self._leader_and_shuffled_followers(group)
        group_count = len(self._cluster.plan.cluster.nodes)  # the plan has one entry for each group
        return InitialGroup(
            self._tolerated,
            self._cluster.plan.load,
            leader,
            followers,
            spare=next(iter(group.spares), ""),
            group=group.name if group_count > 1 else "",  # a fault need not name the only group
        )

    def _random_group(self) -> Group:
        """Return a random replica group of the main topic (`preferred_groups`).

        Groups that run on the same nodes, such as partitions, are all represented by the first of them.
        """
        drawn = self._rng.choice(self._cluster.topology.preferred_groups)
        first_on_same_nodes = self._cluster.topology.group_of(drawn.nodes[0])
        assert first_on_same_nodes is not None
        return first_on_same_nodes

    def _leader_and_shuffled_followers(self, group: Group) -> tuple[str, tuple[str, ...]]:
        """Return a group's leader, or its first member if it has none, and the other members in a random order."""
        members = self._cluster.members(group)
        leader = self._state.leader(group) or members[0]
        followers = [node for node in members if node != leader]
        self._rng.shuffle(followers)
        return leader, tuple(followers)

    async def _run_random_and_closing_episodes(self) -> None:
        """Run random episodes (sets of related faults), and then the faults and operations that end a run."""
        await self._run_random_episodes()
        await self._runner.heal_lasting_faults()
        await self._run_last_episodes()
        await self._run_closing_operations()

    async def _run_random_episodes(self) -> None:
        """Run one random set of related faults (episode) after another, until time runs out or recovery fails.

        Each waits for a `condition`, such as a total of acknowledged sends (`send_goal`). The previous episode sets it,
        and the episode's own needs can tighten it.
        """
        condition: _StartCondition | None = _StartCondition(send_goal=self._warm_up_sends)
        while condition is not None:
            # The log patterns let a fault strike when a recovering node logs a certain line.
            episode = self._episodes.next(self._clock.now() / 1e9, self._runner.log_patterns)
            if episode is None:
                return
            condition = await self._run_when_ready(episode, self._tightened_condition(episode, condition))

    def _tightened_condition(self, episode: Episode, earlier: _StartCondition) -> _StartCondition:
        """Return what to wait for before the next set of faults (`episode`).

        `earlier` is the condition that the previous faults have left; the episode's own needs can tighten it.
        `send_goal` is a total of acknowledged sends, which shows that the cluster works again.
        """
        send_goal = max(earlier.send_goal, self._sends_needed_by(episode.steps[0]))
        is_goal_waived_or_met = earlier.may_skip_sends or self._count_acknowledged() >= send_goal
        return _StartCondition(
            send_goal,
            # Only an episode that needs no working cluster (service) may start without new acknowledged sends.
            may_skip_sends=is_goal_waived_or_met and not episode.needs_service,
            awaits_replicas=earlier.awaits_replicas or episode.needs_level,  # "level": all replicas have caught up
        )

    def _sends_needed_by(self, step: Step) -> int:
        """Return how many messages must be stored before a fault. Only a corruption of files needs any."""
        corrupts_files = effects_of(step.word.kind).has(Effect.CORRUPTS_STORE)
        return MIN_BYTES_TO_CORRUPT // self._cluster.plan.load.message_bytes if corrupts_files else 0

    async def _run_when_ready(self, episode: Episode, condition: _StartCondition) -> _StartCondition | None:
        """Wait until the cluster meets the `condition`, and run a set of related faults (`episode`).

        Return the condition for the next episode; None if the cluster has not recovered or time has run out.
        """
        send_goal = 0 if condition.may_skip_sends else condition.send_goal  # acknowledged sends to wait for, in total
        if not await self._await_start(episode, send_goal, condition.awaits_replicas):
            return None
        with_operator_actions = self._operations.accompanied(episode)  # may add a topic change or a load pause
        progress = await self._runner.run_episode(with_operator_actions)
        if condition.awaits_replicas:  # the plan that reproduces this run must wait for them here, too
            self._runner.make_replay_await_recovery(progress)
        return self._condition_after(episode, has_skipped_sends=condition.may_skip_sends)

    def _condition_after(self, episode: Episode, *, has_skipped_sends: bool) -> _StartCondition:
        """Return what to wait for between this set of faults (`episode`) and the next.

        The wait for new acknowledged sends may be skipped, but not twice in a row. If the episode's main (first) fault
        must not overlap with others, as with a lost disk, the replicas must catch up before the next one.
        """
        return _StartCondition(
            self._next_send_goal(),
            may_skip_sends=not has_skipped_sends,
            # `needs_level`: the episode itself had to start with caught-up replicas.
            awaits_replicas=episode.needs_level and self._runner.is_tolerated_only_alone(episode.steps[0]),
        )

    def _next_send_goal(self) -> int:
        """Return how many sends must be acknowledged in total before the next fault.

        That is a few more than now, to show that the cluster works, and at least the number for the warm-up.
        """
        return max(self._warm_up_sends, self._count_acknowledged() + SENDS_PROVING_RECOVERY)

    async def _run_crash_episodes(self) -> None:
        """Crash nodes again and again until time runs out, each time at a file operation such as an fsync.

        Between two crashes, a few more sends must be acknowledged. The faults kept for the end of a run follow.
        """
        plan = self._cluster.plan
        send_goal = self._warm_up_sends
        crashes = CrashEpisodes(plan, self._tolerated, plan.seed or 0)
        while await self._try_next_crash(crashes, send_goal):
            await self._clock.sleep_unless_stopped(COUNT_LAG_S)  # earlier acknowledgements may not be counted yet
            send_goal = self._count_acknowledged() + SENDS_PROVING_RECOVERY
        await self._run_last_episodes()

    async def _try_next_crash(self, crashes: CrashEpisodes, send_goal: int) -> bool:
        """Wait until `send_goal` sends are acknowledged, and run the next crash. Return False if that wait fails.

        A crash with `needs_level` also waits until all replicas have caught up.
        """
        episode = crashes.next()
        if not await self._await_start(episode, send_goal, awaits_replicas=episode.needs_level):
            return False
        crash, *_ = await self._runner.run_episode(episode)  # the crash is the episode's first step
        crashes.note(crash.duration_s)  # the choice of later crashes depends on it
        return True

    async def _run_last_episodes(self) -> None:
        """Inject the faults that are kept for the end of the run, each only if all replicas catch up before it."""
        timeout_s = max(self._tolerated.election_s, LEVEL_S)  # at least the time that replicas need to catch up
        last_episodes = self._episodes.last()
        for episode in last_episodes:
            await self._run_after_catch_up(episode, timeout_s)

    async def _run_after_catch_up(self, episode: Episode, timeout_s: float, group: Group | None = None) -> bool:
        """Run a set of related faults (`episode`) if all replicas catch up in time; return whether they did.

        The plan that replays this run gets a wait for recovery at the same point.
        """
        have_caught_up = await self._runner.poll_until(self._state.are_replicas_caught_up, timeout_s)
        if have_caught_up:
            progress = await self._runner.run_episode(episode, group)
            self._runner.make_replay_await_recovery(progress)
        return have_caught_up

    async def _run_closing_operations(self) -> None:
        """Run the admin operations that end a run, such as promotions and membership changes, in one random group.

        Each operation (episode) waits for the cluster's recovery, and then pauses for `rest_s`. If a wait fails or the
        load stops, the remaining ones are left out.
        """
        episodes = self._operations.closing()
        group = self._rng.choice(self._cluster.topology.preferred_groups) if episodes else None
        for episode in episodes:
            may_start = await self._await_recovery() and await self._clock.sleep_unless_stopped(episode.rest_s)
            # The replicas may have fallen behind again during the sleep.
            has_run = may_start and await self._run_after_catch_up(episode, self._runner.recover_s, group)
            if not has_run:
                return

    async def _await_recovery(self) -> bool:
        """Wait until new sends are acknowledged and all replicas have caught up; return whether that came in time."""
        await self._clock.sleep_unless_stopped(COUNT_LAG_S)  # earlier acknowledgements may not be counted yet
        send_goal = self._next_send_goal()
        timeout_s = max(self._runner.recover_s, LEVEL_S)  # at least the time that replicas need to catch up
        if not await self._runner.poll_until(lambda: self._count_acknowledged() >= send_goal, timeout_s):
            return False
        self._state.forget_answers(nodes=())  # only resets the log end that the replicas must reach
        return await self._runner.poll_until(self._state.are_replicas_caught_up, timeout_s)

    async def _await_start(self, episode: Episode, send_goal: int, awaits_replicas: bool) -> bool:
        """Wait until `send_goal` sends are acknowledged, the replicas have caught up if `awaits_replicas`, and the
        episode's pause is over. Return False if the cluster has not recovered, or the time for faults has run out."""
        is_wait_over = partial(self._is_ready_or_too_late, send_goal, awaits_replicas)
        if not await self._runner.poll_until(is_wait_over, self._runner.recover_s):
            return False
        is_load_running = await self._clock.sleep_unless_stopped(episode.rest_s)
        return is_load_running and self._clock.now() < self._latest_start_ns()

    def _is_ready_or_too_late(self, send_goal: int, awaits_replicas: bool) -> bool:
        """Return whether the cluster is ready for the next faults, or the time for further ones has run out."""
        has_had_faults = bool(self._runner.injected)
        if has_had_faults and self._clock.now() >= self._latest_start_ns():
            return True
        if self._count_acknowledged() < send_goal:
            return False
        return not awaits_replicas or self._state.are_replicas_caught_up()

    def _latest_start_ns(self) -> int:
        """Return until when new faults may start: the plan's time limit.

        It is doubled until the first fault is injected, since a run without any tests nothing.
        """
        limit_ns = self._cluster.plan.time_limit.ns
        return limit_ns if self._runner.injected else 2 * limit_ns
