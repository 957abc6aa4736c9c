"""The drain phase: the rules D1 to D10, which make loss decidable (`DrainRule`), for the surviving configuration.

Only nodes that the plan destroyed or removed are excluded, and each of them is listed by name. Each rule records a
``drain-step`` event that says whether it was kept.
"""

import asyncio
import math
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Final, NamedTuple

import msgspec

from checkers.drain_rules import DrainRule
from checkers.facts.restarts import Hang, HangSign
from lab.infrastructure import MACHINE_CLOCK, Clock
from lab.plans.duration import Duration
from lab.plans.plan import Drain as Bounds
from lab.plans.topology import Group, Queue, Topology
from lab.run.drain_protocols import Clients, DrainedCluster, Recorder, Recovery
from lab.run.drain_readiness import EXTENSION, ReadinessWait
from lab.run.held_messages import HeldMessages
from lab.run.readiness import RoutedLeaders, replication_lag
from lab.run.waits import Waits
from lab.systems.interface.contract import Declaration, View, Views
from lab.workloads.client_process import Sentinel

READY_POLL_S: Final = 0.1
EVERYTHING: Final = "*"
LAST_TRY: Final = Duration.seconds(5)
"""How long the lab still tries to use a group that did not become Ready, or to read a topic that no replica has."""
LEAST_WAIT_S: Final = 10.0
"""The least time that a group gets to recover without load, even if its limit has expired under load."""
BRIEF_SHARE: Final = 0.25  # of the usual time for a recovery, which is longer for nodes that start slowly
_LATE_CONSUMERS: Final = "the consumers still took messages out of the queue after drain.consume_within"


STEPS: Final[Mapping[str, str]] = {
    DrainRule.LOAD_STOPPED: "end of load",
    DrainRule.HEALED: "healing",
    DrainRule.ALL_RUNNING: "restarting stopped nodes",
    DrainRule.READY: "waiting until ready",
    DrainRule.END_MARKER: "sending a last message",
    DrainRule.READ_BACK: "reading everything twice",
    DrainRule.REPLICAS_READ: "reading the replicas' logs",
    DrainRule.RESTARTED: "restart of all nodes",
    DrainRule.CONSUMED: "waiting for consumers",
    DrainRule.RETAINED: "retention",
}
"""What each rule does, for the progress output. Recordings and checks use the short names."""


@dataclass(slots=True)
class Outcome:
    """The results of the drain that the last events of the history need."""

    sentinels: dict[Queue, Sentinel] = field(default_factory=dict)
    behind: dict[str, int] = field(default_factory=dict)
    ready: dict[str, bool] = field(default_factory=dict)


class _Poll(NamedTuple):
    """What the nodes and name servers have answered in one round of questions."""

    views: Mapping[str, Views]
    routed: RoutedLeaders
    holding_groups: set[str]  # their leaders still hold messages back


def drain_bounds(planned: Bounds, system: Declaration) -> Bounds:
    """Return the time limits of the drain: those of the plan, but longer for nodes that start or elect slowly."""
    recover_within = max(planned.recover_within, Duration.seconds(math.ceil(system.recover_s)))
    return msgspec.structs.replace(planned, recover_within=recover_within)


def brief_bounds(bounds: Bounds, election_s: float) -> Bounds:
    """Return shortened time limits for the last phase of a run that is already known to be invalid. They still allow
    for one election, since only a final read shows the size of the loss and its cause."""
    limit = Duration.seconds(math.ceil(max(LEAST_WAIT_S, election_s, BRIEF_SHARE * bounds.recover_within.s)))
    return msgspec.structs.replace(
        bounds,
        recover_within=min(bounds.recover_within, limit),
        consume_within=min(bounds.consume_within, LAST_TRY),
        budget=min(bounds.budget, limit),
    )


class DrainPhase:
    """Carries out the rules D1 to D10 once.

    ``held_back`` tells why messages that a leader has stored may still appear in their topic. A group is not Ready
    until there is no such reason. With ``consuming_removes`` the consumers are suspended while the queues are read.
    ``limits`` are the settings by which the topic removes old messages. With ``recovery``, the time before the drain
    counts too, and a cluster that has not recovered is restarted and read again. ``record_vanished`` records what
    crashed nodes still lack at a time of the monotonic clock; it is called if all is healed and runs.
    A workload without messages has ``read_keys`` in place of the rules about messages; it takes a round and a deadline.
    A drain that ``is_brief`` dumps the replicas of a group that is not Ready without waiting for the end markers.
    """

    def __init__(
        self,
        topology: Topology,
        bounds: Bounds,
        cluster: DrainedCluster,
        clients: Clients,
        record: Recorder,
        *,
        consumes: bool,
        consuming_removes: bool = False,
        held_back: HeldMessages | None = None,
        limits: Sequence[str] = (),
        clock: Clock = MACHINE_CLOCK,
        waits: Waits | None = None,
        poll_s: float = READY_POLL_S,
        recovery: Recovery | None = None,
        record_vanished: Callable[[float], Awaitable[None]] | None = None,
        read_keys: Callable[[int, int], Awaitable[tuple[bool, str]]] | None = None,
        is_brief: bool = False,
    ) -> None:
        self._is_brief = is_brief
        self._topology = topology
        self._bounds = bounds
        self._cluster = cluster
        self._clients = clients
        self._record = record
        self._consumes = consumes
        self._consuming_removes = consumes and consuming_removes
        self._held_back = held_back
        self._limits = limits
        self._clock = clock
        self._waits = waits or Waits(clock)
        self._poll_s = poll_s
        self._recovery = recovery
        self._record_vanished = record_vanished
        self._read_keys = read_keys
        self._is_healed_and_running = False  # all faults are healed, and all nodes run
        self._without_leader: set[str] = set()  # the groups that cannot get one, so that waiting is useless
        self._marker_counter = 0
        self._turn = 0  # how often the reading of everything has begun
        self._is_catching_up = False  # whether a replica made progress when the last wait for readiness ended

    async def run(self) -> Outcome:
        """Stop the load, heal all faults, read all messages back, and wait for the consumers.

        Each step is recorded with its success, so a cluster that does not recover raises no exception.
        """
        outcome = Outcome()
        self._record_step(DrainRule.LOAD_STOPPED, *await self._clients.stop_load())
        is_healed, healing = await self._cluster.heal_all()
        self._record_step(DrainRule.HEALED, is_healed, healing)
        are_running, revival = await self._cluster.revive()
        self._record_step(DrainRule.ALL_RUNNING, are_running, revival)
        self._is_healed_and_running = is_healed and are_running
        deadline_ns = self._clock.monotonic_ns() + self._bounds.consume_within.ns
        are_consumers_late = self._consuming_removes and not await self._clients.suspend_consumers(deadline_ns)
        if are_consumers_late and not await self._suspend_late_consumers():
            # Two reads of a queue that consumers are emptying would differ, which would count against the system.
            outcome.ready = await self._wait_until_ready(self._remaining_s())
            self._record_step(DrainRule.READ_BACK, False, _LATE_CONSUMERS)
            outcome.behind = dict(await self._clients.consume_until({}, deadline_ns))
            return outcome
        await self._read_back(outcome, self._remaining_s())
        if is_healed and self._recovery is not None:
            await self._restart_if_hung(outcome, self._recovery)
        if self._bounds.restart_all:
            ok, detail = await self._cluster.restart_all()
            self._record_step(DrainRule.RESTARTED, ok, detail)
            await self._read_back(outcome, self._same_for_all(self._bounds.recover_within.s))
        if self._consuming_removes:
            self._clients.resume_consumers()
        await self._await_consumers(outcome, is_late=are_consumers_late)
        self._retention(await self._cluster.views())
        return outcome

    def _remaining_s(self) -> dict[str, float]:
        """Return for each group how long it may still take to serve."""
        if (recovery := self._recovery) is None:
            return self._same_for_all(self._bounds.recover_within.s)
        return {group.name: max(recovery.remaining_s(group.name), LEAST_WAIT_S) for group in self._topology.groups}

    def _same_for_all(self, seconds: float) -> dict[str, float]:
        return {group.name: seconds for group in self._topology.groups}

    async def _restart_if_hung(self, outcome: Outcome, recovery: Recovery) -> None:
        """If a group has not recovered in its time, restart all nodes and read everything again.

        There is no restart if a node cannot start or the topic is gone, since it would not help.
        """
        hangs = self._hangs(outcome, recovery)
        if not hangs or self._cluster.failed():
            return
        views = await self._cluster.views()
        if self._lacks_topic(views):
            return
        self._retention(views)  # without this rule, the reading before the restart would prove no loss
        self._record_step(DrainRule.ALL_RUNNING, *await self._cluster.restart_after(hangs))
        await self._read_back(outcome, self._same_for_all(recovery.joining_s))

    def _hangs(self, outcome: Outcome, recovery: Recovery) -> list[Hang]:
        """Return a `Hang` for each group that has not recovered although the system's own timers have expired."""
        hangs = []
        for group in self._topology.groups:
            sign = self._hang_sign(group, outcome)
            if sign is not None and recovery.has_outlasted_timers(group.name):
                waited_s = round(recovery.waited_s(group.name), 1)
                hangs.append(Hang(group=group.name, sign=sign, waited_s=waited_s))
        return hangs

    def _hang_sign(self, group: Group, outcome: Outcome) -> HangSign | None:
        """Return what shows that a group hangs. None if it works, is still catching up, or cannot get a leader."""
        if not self._cluster.members(group) or group.name in self._without_leader:
            return None
        if not outcome.ready[group.name]:
            return None if self._is_catching_up else HangSign.NOT_READY
        if self._read_keys is not None:
            return None
        queues = {queue for queue in self._topology.queues if queue.group == group.name}
        return None if queues <= outcome.sentinels.keys() else HangSign.NO_END_MARKER

    async def _suspend_late_consumers(self) -> bool:
        """Give consumers that have missed their deadline more time to finish and leave their group; return whether they
        did. The final read, which alone can prove a loss, has to wait for that."""
        deadline_ns = self._clock.monotonic_ns() + EXTENSION * self._bounds.consume_within.ns
        self._waits.note("the consumers have not handled everything", deadline_ns)
        have_left = await self._clients.suspend_consumers(deadline_ns)
        self._waits.end()
        return have_left

    async def _read_back(self, outcome: Outcome, limits_s: Mapping[str, float]) -> None:
        """Wait until the groups are ready, each for its time in `limits_s`; then read all messages or keys back."""
        self._turn += 1
        recovered_by_s = self._clock.monotonic() + max(limits_s.values())
        outcome.ready = await self._wait_until_ready(limits_s)
        if self._turn == 1 and self._is_healed_and_running and self._record_vanished is not None:
            await self._record_vanished(recovered_by_s)
        is_any_ready = any(outcome.ready.values())
        is_topic_gone = not is_any_ready and self._lacks_topic(await self._cluster.views())
        budget = min(self._bounds.budget, LAST_TRY) if is_topic_gone else self._bounds.budget
        now_ns = self._clock.monotonic_ns()
        read_deadline_ns = now_ns + budget.ns
        if self._read_keys is not None:
            deadline_ns = read_deadline_ns if is_any_ready else min(read_deadline_ns, now_ns + LAST_TRY.ns)
            self._waits.note("not every key is read", deadline_ns)
            self._record_step(DrainRule.READ_BACK, *await self._read_keys(self._turn, deadline_ns))
            self._waits.end()
        else:
            marker_deadline_ns = min(read_deadline_ns, now_ns + int(max(limits_s.values()) * 1e9))
            await self._read_messages(outcome, marker_deadline_ns, read_deadline_ns)

    async def _read_messages(self, outcome: Outcome, marker_deadline_ns: int, read_deadline_ns: int) -> None:
        """Append an end marker to each queue, read up to it, and dump the replicas' logs once they have caught up."""
        await self._place_end_markers(outcome, marker_deadline_ns)
        self._waits.note("not everything is read back", read_deadline_ns)
        await self._read_queues_twice(outcome, read_deadline_ns, self._turn)
        views = await self._caught_up_views(outcome, read_deadline_ns)
        self._waits.end()
        await self._dump_replicas(views, outcome, self._turn)

    def _lacks_topic(self, views: Mapping[str, Views]) -> bool:
        """Return whether every member of every group answers that it does not have the topic. A broker for publish and
        subscribe still acknowledges an end marker then, which no read will ever return."""
        answers: list[View | None] = []
        for group in self._topology.groups:
            answers += [views[group.name].get(node) for node in self._cluster.members(group)]
        return bool(answers) and all(view is not None and view.lacks_topic for view in answers)

    # --- D4

    async def _wait_until_ready(self, limits_s: Mapping[str, float]) -> dict[str, bool]:
        """Wait until all groups are Ready; a replica that is still catching up at the deadline gets more time. Return
        for each group whether it is Ready."""
        wait = ReadinessWait(self._bounds, limits_s, self._clock.monotonic())
        while True:
            poll = await self._poll_readiness(wait)
            if wait.has_succeeded():
                break
            self._is_catching_up = wait.is_catching_up()
            if not wait.unready_groups():
                self._waits.end()
            elif self._gives_up(wait, poll):
                break
            else:
                self._show_unready(wait)
            await asyncio.sleep(self._poll_s)
        if self._held_back is not None:
            self._held_back.record_overdue(wait.now)
        return self._report_readiness(wait.reasons, wait.amounts, wait.steady_groups())

    async def _poll_readiness(self, wait: ReadinessWait) -> _Poll:
        """Ask all nodes and name servers once, update `wait` with their answers, and return these."""
        groups = self._topology.groups
        views, routed = await asyncio.gather(self._cluster.views(), self._cluster.routed_leaders())
        reasons = {group.name: self._cluster.reasons_not_ready(group, views[group.name], routed) for group in groups}
        holding_groups = await self._add_held_messages(reasons, views)
        self._without_leader = {group.name for group in groups if self._cluster.cannot_get_leader(group)}
        for name in self._without_leader:
            reasons[name] = ()  # such a group is only awaited until its replicas have stopped growing
        lags = {group.name: replication_lag(self._cluster.members(group), views[group.name]) for group in groups}
        wait.note_poll(self._clock.monotonic(), reasons, self._unsettled_amounts(views), lags)
        return _Poll(views, routed, holding_groups)

    async def _add_held_messages(self, reasons: dict[str, tuple[str, ...]], views: Mapping[str, Views]) -> set[str]:
        """Add unpublished delayed or uncommitted messages to the `reasons` why each group is not ready. Return the
        groups that have such messages."""
        holding_groups: set[str] = set()
        if self._held_back is not None:
            for name, answers in views.items():
                held = await self._held_back.reasons(name, answers, reasons[name], self._clock.monotonic())
                if held:
                    reasons[name] += held
                    holding_groups.add(name)
        return holding_groups

    def _gives_up(self, wait: ReadinessWait, poll: _Poll) -> bool:
        """Return whether to stop waiting for the groups that are not ready: they only wait for nodes that cannot start,
        or the time is over and no leader may still publish delayed or uncommitted messages."""
        if self._waits_in_vain(wait.unready_groups(), poll):
            return True
        if self._held_back is not None and self._held_back.may_release(wait.extended_deadline(), wait.now):
            return False
        return wait.has_timed_out()

    def _show_unready(self, wait: ReadinessWait) -> None:
        """Tell the progress output which groups the drain waits for, why, and until when."""
        descriptions = [f"{name}: {', '.join(wait.reasons[name])}" for name in wait.unready_groups()]
        self._waits.note(f"not ready: {'; '.join(descriptions)}", int(wait.next_deadline() * 1e9))

    def _report_readiness(
        self, reasons_by_group: Mapping[str, Sequence[str]], amounts: Mapping[str, list[int]], steady: set[str]
    ) -> dict[str, bool]:
        """Record the result of the wait for each group, and return whether each was ready at the last poll.

        The wait has succeeded only for the `steady` groups, which were ready for long enough without a break.
        """
        ready = {}
        for group in self._topology.groups:
            if group.name in self._without_leader:
                ready[group.name] = False
                detail = self._cluster.report_lost_leader(group)
                self._record.step(DrainRule.READY, group.name, False, detail, self._cluster.excluded())
                continue
            reasons = reasons_by_group[group.name]
            ready[group.name] = not reasons
            ok = not reasons and group.name in steady
            if ok:
                detail = f"ready for {self._bounds.ready_for}"
                if group.name in amounts:
                    detail += f"; its replicas report the ends {amounts[group.name]}, which alone proves nothing"
            else:
                detail = "; ".join(reasons) or f"was not ready for {self._bounds.ready_for} without a break"
            self._record.step(DrainRule.READY, group.name, ok, detail, self._cluster.excluded())
        return ready

    def _waits_in_vain(self, unready_groups: Sequence[str], poll: _Poll) -> bool:
        """Return whether some nodes cannot start, and no group waits for anything else."""
        failed = set(self._cluster.failed())
        groups = [group for group in self._topology.groups if group.name in unready_groups]
        return bool(failed) and all(self._waits_only_for(failed, group, poll) for group in groups)

    def _waits_only_for(self, failed: set[str], group: Group, poll: _Poll) -> bool:
        """Return whether a group consists of `failed` nodes, or lacks nothing but their answers to be ready."""
        members = set(self._cluster.members(group))
        if members <= failed:
            return True
        if group.name in poll.holding_groups:
            return False
        answers = poll.views[group.name]
        silent_members = (members & failed).difference(answers)
        silent_name_servers = {node for node, leaders in poll.routed.items() if node in failed and leaders is None}
        other_routes = {node: leaders for node, leaders in poll.routed.items() if node not in silent_name_servers}
        reasons = self._cluster.reasons_not_ready(group, answers, other_routes)
        return len(reasons) == len(silent_members)  # each silent member is one reason

    def _unsettled_amounts(self, views: Mapping[str, Views]) -> dict[str, list[int]]:
        """Return how much each replica holds, for the groups in which a follower may still be storing messages.

        These are the groups whose members report different amounts, and those without a leader to compare with.
        """
        unsettled = {}
        for group in self._topology.groups:
            answers = views[group.name]
            answering_members = [node for node in self._cluster.members(group) if node in answers]
            amounts = [answers[node].amount or 0 for node in answering_members]
            if len(set(amounts)) > 1:
                unsettled[group.name] = amounts
        for name in self._without_leader:
            unsettled[name] = [view.end or view.amount or 0 for view in views[name].values()]
        return unsettled

    # --- D5 to D7

    async def _place_end_markers(self, outcome: Outcome, deadline_ns: int) -> None:
        """Send an end marker (sentinel) to each queue, and record which ones were acknowledged."""
        # A group that never became Ready may still accept sentinels, but must not use up the time of the others.
        ready_queues = [queue for queue in self._topology.queues if outcome.ready.get(queue.group)]
        leaderless_queues = [queue for queue in self._topology.queues if queue.group in self._without_leader]
        unready_queues = [queue for queue in self._topology.queues if queue not in (*ready_queues, *leaderless_queues)]
        self._waits.note("a last message is not acknowledged", deadline_ns)
        placed: tuple[Sentinel, ...] = ()
        missing: tuple[Queue, ...] = ()
        if ready_queues:
            placed, missing = await self._clients.place_sentinels(ready_queues, deadline_ns, self._marker_counter)
        if unready_queues:
            short_deadline_ns = min(self._clock.monotonic_ns() + LAST_TRY.ns, deadline_ns)
            self._waits.note("a last message is not acknowledged", short_deadline_ns)
            late_placed, late_missing = await self._clients.place_sentinels(
                unready_queues, short_deadline_ns, self._marker_counter
            )
            placed = (*placed, *late_placed)
            missing = (*missing, *late_missing)
        outcome.sentinels = {}
        self._note_placed(outcome, placed)
        for queue in (*missing, *leaderless_queues):
            detail = "no end marker was acknowledged in time"
            self._record.step(DrainRule.END_MARKER, str(queue), False, detail, self._cluster.excluded())

    def _note_placed(self, outcome: Outcome, placed: Sequence[Sentinel]) -> None:
        """Add acknowledged end markers to the `outcome`, and record each in the history."""
        self._marker_counter += 1_000_000  # so that later end markers get other values
        for sentinel in placed:
            outcome.sentinels[sentinel.queue] = sentinel
            place = "" if sentinel.offset is None else f" at offset {sentinel.offset}"
            detail = f"end marker{place}, acknowledged {sentinel.ack}"
            self._record.step(DrainRule.END_MARKER, str(sentinel.queue), True, detail, self._cluster.excluded())

    async def _read_to_markers(self, round_number: int, sentinels: Sequence[Sentinel], deadline_ns: int) -> set[Queue]:
        """Read the queues of these end markers, and return those in which the marker was not reached."""
        if not sentinels:
            return set()
        _, incomplete = await self._clients.drain(round_number, sentinels, deadline_ns)
        return set(incomplete)

    async def _read_queues_twice(self, outcome: Outcome, deadline_ns: int, turn: int) -> None:
        """Read each queue twice up to its end marker (sentinel), and record whether that succeeded.

        A broker may lose a marker too, so a queue of a ready group gets a second one if the first is not found.
        """
        first_round = 2 * turn - 1  # turn 1 has the rounds 1 and 2; a turn after a restart has the next two
        unread = await self._read_to_markers(first_round, tuple(outcome.sentinels.values()), deadline_ns)
        queues_to_retry = [queue for queue in outcome.sentinels if queue in unread and outcome.ready.get(queue.group)]
        if queues_to_retry:
            deadline_ns = self._clock.monotonic_ns() + min(self._bounds.budget, LAST_TRY).ns
            new_markers, _ = await self._clients.place_sentinels(queues_to_retry, deadline_ns, self._marker_counter)
            self._note_placed(outcome, new_markers)
            unread -= {sentinel.queue for sentinel in new_markers}
            unread |= await self._read_to_markers(first_round, new_markers, deadline_ns)
        unread |= await self._read_to_markers(first_round + 1, tuple(outcome.sentinels.values()), deadline_ns)
        unread |= set(self._topology.queues) - set(outcome.sentinels)
        for queue in self._topology.queues:
            ok = queue not in unread
            detail = "read twice up to its end marker" if ok else "was not read up to its end marker"
            self._record.step(DrainRule.READ_BACK, str(queue), ok, detail, self._cluster.excluded())

    async def _caught_up_views(self, outcome: Outcome, deadline_ns: int) -> Mapping[str, Views]:
        """Wait until the replicas have copied and indexed the end markers; return the last status of all nodes, by
        group.

        Followers may do so only after the acknowledgement. They get at least `recover_within`, even past the deadline.
        Only ready groups that have acknowledged a marker are awaited.
        """
        deadline_ns = max(deadline_ns, self._clock.monotonic_ns() + self._bounds.recover_within.ns)
        with_sentinel = {queue.group for queue in outcome.sentinels}
        awaited_names = {name for name in with_sentinel if outcome.ready.get(name)}
        awaited = [group for group in self._topology.groups if group.name in awaited_names]
        goals: dict[str, int] = {}  # by group: the log end that all replicas must reach
        while True:
            views = await self._cluster.views()
            lagging = [group for group in awaited if self._has_lagging_replica(group, views[group.name], goals)]
            if not lagging:
                indexed = dict(views)
                for name in awaited_names:
                    indexed[name] = {node: _up_to_index(view) for node, view in views[name].items()}
                return indexed
            if self._clock.monotonic_ns() >= deadline_ns:
                return views
            self._waits.note("a replica does not answer, or lacks the last messages", deadline_ns)
            await asyncio.sleep(READY_POLL_S)

    def _has_lagging_replica(self, group: Group, answers: Views, goals: dict[str, int]) -> bool:
        """Tell whether a replica does not answer, or has not indexed its log up to the group's goal.

        The first call in which all replicas answer stores that goal in `goals`: the highest log end among them.
        """
        members = self._cluster.members(group)
        if not answers.keys() >= set(members):
            return True
        highest_end = max((_final_end(answers[node]) for node in members), default=0)
        lowest_indexed_end = min((_final_end(_up_to_index(answers[node])) for node in members), default=0)
        return lowest_indexed_end < goals.setdefault(group.name, highest_end)

    async def _dump_replicas(self, views: Mapping[str, Views], outcome: Outcome, turn: int) -> None:
        """Dump the log of each replica, and record for each group whether all its dumps are complete."""
        for group in self._topology.groups:
            awaited_markers = [
                sentinel.value for queue, sentinel in outcome.sentinels.items() if queue.group == group.name
            ]
            if self._is_brief and not outcome.ready.get(group.name):
                awaited_markers = []
            results = []
            for node in self._cluster.members(group):
                view = views[group.name].get(node)
                if view is None:
                    results.append((False, f"{node} does not answer"))
                else:
                    results.append(await self._cluster.dump(group, view, awaited_markers, turn))
            ok = bool(results) and all(is_complete for is_complete, _ in results)
            detail = "; ".join(description for _, description in results)
            self._record.step(DrainRule.REPLICAS_READ, group.name, ok, detail, self._cluster.excluded())

    # --- D9, D10

    async def _await_consumers(self, outcome: Outcome, *, is_late: bool) -> None:
        """Wait until the consumers have passed the end markers, and record the result for each queue. `is_late` says
        that they have already missed an earlier deadline."""
        if not self._consumes:
            return
        skips_wait = not outcome.sentinels and await self._has_nothing_to_consume()
        deadline_ns = self._clock.monotonic_ns() + (0 if skips_wait else self._bounds.consume_within.ns)
        goal_offsets = {queue: (sentinel.offset or 0) + 1 for queue, sentinel in outcome.sentinels.items()}
        self._waits.note("the consumers have not handled everything", deadline_ns)
        settled, description = await self._cluster.settle(goal_offsets, deadline_ns)
        self._record_step(DrainRule.CONSUMED, settled and not is_late, _LATE_CONSUMERS if is_late else description)
        outcome.behind = dict(await self._clients.consume_until(goal_offsets, deadline_ns))
        self._waits.end()
        self._record_consumer_lags(outcome)

    def _record_consumer_lags(self, outcome: Outcome) -> None:
        """Record for each queue whether it has an end marker, and the consumer group has passed that."""
        for queue in self._topology.queues:
            lag = outcome.behind.get(str(queue), 0)
            ok = lag == 0 and queue in outcome.sentinels
            problem = f"the consumer group lacks {lag}" if lag else "no end marker"
            detail = "consumed and committed" if ok else problem
            self._record.step(DrainRule.CONSUMED, str(queue), ok, detail, self._cluster.excluded())

    async def _has_nothing_to_consume(self) -> bool:
        """Return whether no group can get a leader, no member of any group has started, or none has the topic."""
        if len(self._without_leader) == len(self._topology.groups):
            return True
        members = {node for group in self._topology.groups for node in self._cluster.members(group)}
        failed = self._cluster.failed()
        return (bool(failed) and members.issubset(failed)) or self._lacks_topic(await self._cluster.views())

    def _retention(self, views: Mapping[str, Views]) -> None:
        """Record whether all queues still have their oldest messages: no replica reports a trimmed queue, and at least
        one replica of each group has answered."""
        if self._read_keys is not None:
            return
        problems: list[str] = []
        for answers in views.values():
            for view in answers.values():
                problems += view.trimmed
        for group in self._topology.groups:
            if views[group.name].keys().isdisjoint(self._cluster.members(group)):
                problems.append(f"no replica of {group.name} reported the first offsets of its queues")
        if problems:
            detail = "; ".join(problems)
        elif self._limits:
            detail = f"the checks compare what is missing with {', '.join(self._limits)}"
        else:
            detail = "nothing was trimmed"
        self._record_step(DrainRule.RETAINED, not problems, detail)

    def _record_step(self, rule: str, ok: bool, detail: str) -> None:
        """Record in the history whether a step of the drain has succeeded for the cluster as a whole."""
        self._record.step(rule, EVERYTHING, ok, detail, self._cluster.excluded())


def render_step(rule: str, scope: str, ok: bool, detail: str) -> str:
    """Return one step as a line of the progress output."""
    scope_text = "" if scope == EVERYTHING else f", {scope}"
    title = "final reads" if (rule, scope) == (DrainRule.READ_BACK, EVERYTHING) else STEPS[rule]
    return f"{title}{scope_text}: {'' if ok else 'FAILED: '}{detail}"


def _up_to_index(view: View) -> View:
    """Return the view without the newest records of the replica, which it has not indexed yet."""
    return view if view.indexed_end is None else replace(view, end=min(view.end or 0, view.indexed_end))


def _final_end(view: View) -> int:
    """Return the end of the part of a replica's log that is final: its commit position, or else the end of the log."""
    return (view.end or 0) if view.commit is None else view.commit
