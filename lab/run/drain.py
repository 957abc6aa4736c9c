"""The drain phase: the rules D1 to D10, which make loss decidable (`DrainRule`), for the surviving configuration.

Only nodes that the plan destroyed or removed are excluded, and each of them is listed by name. Each rule records a
``drain-step`` event that says whether it was kept.
"""

import asyncio
import math
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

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
        self._is_whole = False  # all faults are healed, and all nodes run
        self._without_leader: set[str] = set()  # the groups that cannot get one, so that waiting is useless
        self._counter = 0
        self._turn = 0  # how often the reading of everything has begun
        self._is_catching_up = False  # whether a replica made progress when the last wait for readiness ended

    async def run(self) -> Outcome:
        """Stop the load, heal all faults, read all messages back, and wait for the consumers.

        Each step is recorded with its success, so a cluster that does not recover raises no exception.
        """
        outcome = Outcome()
        self._step(DrainRule.LOAD_STOPPED, *await self._clients.stop_load())
        is_healed, healing = await self._cluster.heal_all()
        self._step(DrainRule.HEALED, is_healed, healing)
        are_running, revival = await self._cluster.revive()
        self._step(DrainRule.ALL_RUNNING, are_running, revival)
        self._is_whole = is_healed and are_running
        deadline_ns = self._clock.monotonic_ns() + self._bounds.consume_within.ns
        is_late = self._consuming_removes and not await self._clients.suspend_consumers(deadline_ns)
        if is_late and not await self._suspend_late_consumers():
            # Two reads of a queue that consumers are emptying would differ, which would count against the system.
            outcome.ready = await self._wait_until_ready(self._remaining_s())
            self._step(DrainRule.READ_BACK, False, _LATE_CONSUMERS)
            outcome.behind = dict(await self._clients.consume_until({}, deadline_ns))
            return outcome
        await self._read_back(outcome, self._remaining_s())
        if is_healed and self._recovery is not None:
            await self._restart_if_hung(outcome, self._recovery)
        if self._bounds.restart_all:
            ok, detail = await self._cluster.restart_all()
            self._step(DrainRule.RESTARTED, ok, detail)
            await self._read_back(outcome, self._same_for_all(self._bounds.recover_within.s))
        if self._consuming_removes:
            self._clients.resume_consumers()
        await self._consume(outcome, is_late=is_late)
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
        self._step(DrainRule.ALL_RUNNING, *await self._cluster.restart_after(hangs))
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
        """Wait until the groups are ready, append an end marker to each queue, read up to it, and dump the replicas'
        logs.

        `limits_s` has each group's time to get ready. A workload without messages only reads its keys after the wait.
        """
        self._turn += 1
        recovered_by_s = self._clock.monotonic() + max(limits_s.values())
        outcome.ready = await self._wait_until_ready(limits_s)
        if self._turn == 1 and self._is_whole and self._record_vanished is not None:
            await self._record_vanished(recovered_by_s)
        is_topic_gone = not any(outcome.ready.values()) and self._lacks_topic(await self._cluster.views())
        budget = min(self._bounds.budget, LAST_TRY) if is_topic_gone else self._bounds.budget
        now_ns = self._clock.monotonic_ns()
        budget_ns = now_ns + budget.ns
        if self._read_keys is not None:
            deadline_ns = budget_ns if any(outcome.ready.values()) else min(budget_ns, now_ns + LAST_TRY.ns)
            self._waits.note("not every key is read", deadline_ns)
            self._step(DrainRule.READ_BACK, *await self._read_keys(self._turn, deadline_ns))
            self._waits.end()
            return
        await self._sentinels(outcome, min(budget_ns, now_ns + int(max(limits_s.values()) * 1e9)))
        self._waits.note("not everything is read back", budget_ns)
        await self._drain(outcome, budget_ns, self._turn)
        views = await self._caught_up_views(outcome, budget_ns)
        self._waits.end()
        await self._dumps(views, outcome, self._turn)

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
            await self._poll_readiness(wait)
            if wait.has_succeeded():
                break
            self._is_catching_up = wait.is_catching_up()
            if not wait.unready_groups():
                self._waits.end()
            elif self._gives_up(wait):
                break
            else:
                self._show_unready(wait)
            await asyncio.sleep(self._poll_s)
        if self._held_back is not None:
            self._held_back.record_overdue(wait.now)
        return self._report_readiness(wait.reasons, wait.amounts, wait.steady_groups())

    async def _poll_readiness(self, wait: ReadinessWait) -> None:
        """Ask all nodes and name servers once, and update `wait` with their answers."""
        groups = self._topology.groups
        views, routed = await asyncio.gather(self._cluster.views(), self._cluster.routed_leaders())
        reasons = await self._reasons_not_ready(views, routed)
        self._without_leader = {group.name for group in groups if self._cluster.cannot_get_leader(group)}
        for name in self._without_leader:
            reasons[name] = ()  # such a group is only awaited until its replicas have stopped growing
        lags = {group.name: replication_lag(self._cluster.members(group), views[group.name]) for group in groups}
        wait.note_poll(self._clock.monotonic(), reasons, self._unsettled_amounts(views), lags)

    async def _reasons_not_ready(self, views: Mapping[str, Views], routed: RoutedLeaders) -> dict[str, tuple[str, ...]]:
        """Return for each group why it is not Ready, including messages that its leader still holds back."""
        reasons = {}
        for group in self._topology.groups:
            reasons[group.name] = self._cluster.reasons_not_ready(group, views[group.name], routed)
        if self._held_back is not None:
            for name, answers in views.items():
                reasons[name] += await self._held_back.reasons(name, answers, reasons[name], self._clock.monotonic())
        return reasons

    def _gives_up(self, wait: ReadinessWait) -> bool:
        """Return whether to stop waiting for the groups that are not Ready."""
        if self._waits_in_vain(wait.reasons):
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
            problem = "; ".join(reasons)
            if not problem and group.name not in steady:
                problem = f"was not ready for {self._bounds.ready_for} without a break"
            detail = problem or f"ready for {self._bounds.ready_for}"
            if not problem and group.name in amounts:
                detail += f"; its replicas report the ends {amounts[group.name]}, which alone proves nothing"
            self._record.step(DrainRule.READY, group.name, not problem, detail, self._cluster.excluded())
        return ready

    def _waits_in_vain(self, reasons_by_group: Mapping[str, Sequence[str]]) -> bool:
        """Return whether some nodes cannot start, and no group waits for anything else."""
        failed = set(self._cluster.failed())
        if not failed:
            return False
        lasting_reasons = {f"{node} does not answer" for node in failed}
        for group in self._topology.groups:
            has_other_reason = not lasting_reasons.issuperset(reasons_by_group[group.name])
            has_other_member = not failed.issuperset(self._cluster.members(group))
            if has_other_reason and has_other_member:
                return False
        return True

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

    async def _sentinels(self, outcome: Outcome, deadline_ns: int) -> None:
        """Send an end marker (sentinel) to each queue, and record which ones were acknowledged."""
        # A group that never became Ready may still accept sentinels, but must not use up the time of the others.
        ready_queues = [queue for queue in self._topology.queues if outcome.ready.get(queue.group)]
        unserved_queues = [queue for queue in self._topology.queues if queue.group in self._without_leader]
        other_queues = [queue for queue in self._topology.queues if queue not in (*ready_queues, *unserved_queues)]
        self._waits.note("a last message is not acknowledged", deadline_ns)
        placed, missing = (
            await self._clients.place_sentinels(ready_queues, deadline_ns, self._counter) if ready_queues else ((), ())
        )
        if other_queues:
            short_deadline_ns = self._clock.monotonic_ns() + LAST_TRY.ns
            self._waits.note("a last message is not acknowledged", min(short_deadline_ns, deadline_ns))
            late_sentinels, late_missing = await self._clients.place_sentinels(
                other_queues, min(short_deadline_ns, deadline_ns), self._counter
            )
            placed = (*placed, *late_sentinels)
            missing = (*missing, *late_missing)
        outcome.sentinels = {}
        self._note_placed(outcome, placed)
        for queue in (*missing, *unserved_queues):
            detail = "no end marker was acknowledged in time"
            self._record.step(DrainRule.END_MARKER, str(queue), False, detail, self._cluster.excluded())

    def _note_placed(self, outcome: Outcome, placed: Sequence[Sentinel]) -> None:
        """Add acknowledged end markers to the `outcome`, and record each in the history."""
        self._counter += 1_000_000  # so that later end markers get other values
        for sentinel in placed:
            outcome.sentinels[sentinel.queue] = sentinel
            place = "" if sentinel.offset is None else f" at offset {sentinel.offset}"
            detail = f"end marker{place}, acknowledged {sentinel.ack}"
            self._record.step(DrainRule.END_MARKER, str(sentinel.queue), True, detail, self._cluster.excluded())

    async def _unread(self, round_number: int, sentinels: Sequence[Sentinel], deadline_ns: int) -> set[Queue]:
        """Read the queues of these end markers, and return those in which the marker was not reached."""
        if not sentinels:
            return set()
        _, incomplete = await self._clients.drain(round_number, sentinels, deadline_ns)
        return set(incomplete)

    async def _drain(self, outcome: Outcome, deadline_ns: int, turn: int) -> None:
        """Read each queue twice up to its end marker (sentinel), and record whether that succeeded.

        A broker may lose a marker too, so a queue of a ready group gets a second one if the first is not found.
        """
        first_round = 2 * turn - 1  # turn 1 has the rounds 1 and 2; a turn after a restart has the next two
        failed = await self._unread(first_round, tuple(outcome.sentinels.values()), deadline_ns)
        if again := [queue for queue in outcome.sentinels if queue in failed and outcome.ready.get(queue.group)]:
            deadline_ns = self._clock.monotonic_ns() + min(self._bounds.budget, LAST_TRY).ns
            placed, _ = await self._clients.place_sentinels(again, deadline_ns, self._counter)
            self._note_placed(outcome, placed)
            failed -= {sentinel.queue for sentinel in placed}
            failed |= await self._unread(first_round, placed, deadline_ns)
        failed |= await self._unread(first_round + 1, tuple(outcome.sentinels.values()), deadline_ns)
        failed |= set(self._topology.queues) - set(outcome.sentinels)
        for queue in self._topology.queues:
            ok = queue not in failed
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
        ready = [g for g in self._topology.groups if outcome.ready.get(g.name) and g.name in with_sentinel]
        goals: dict[str, int] = {}
        while True:
            views = await self._cluster.views()
            lagging = [group for group in ready if self._has_lagging_replica(group, views[group.name], goals)]
            if not lagging:
                indexed = {g.name: {node: _up_to_index(view) for node, view in views[g.name].items()} for g in ready}
                return {**views, **indexed}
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

    async def _dumps(self, views: Mapping[str, Views], outcome: Outcome, turn: int) -> None:
        """Dump the log of each replica, and record for each group whether all its dumps are complete."""
        for group in self._topology.groups:
            sentinels = [sentinel.value for queue, sentinel in outcome.sentinels.items() if queue.group == group.name]
            if self._is_brief and not outcome.ready.get(group.name):
                sentinels = []
            results = []
            for node in self._cluster.members(group):
                view = views[group.name].get(node)
                results.append(
                    (False, f"{node} does not answer")
                    if view is None
                    else await self._cluster.dump(group, view, sentinels, turn)
                )
            ok = bool(results) and all(complete for complete, _ in results)
            self._record.step(
                DrainRule.REPLICAS_READ,
                group.name,
                ok,
                "; ".join(description for _, description in results),
                self._cluster.excluded(),
            )

    # --- D9, D10

    async def _consume(self, outcome: Outcome, *, is_late: bool) -> None:
        """Wait until the consumers have passed the end markers, and record the result for each queue. `is_late` says
        that they have already missed an earlier deadline."""
        if not self._consumes:
            return
        is_in_vain = not outcome.sentinels and await self._has_nothing_to_consume()
        deadline_ns = self._clock.monotonic_ns() + (0 if is_in_vain else self._bounds.consume_within.ns)
        goal = {queue: (sentinel.offset or 0) + 1 for queue, sentinel in outcome.sentinels.items()}
        self._waits.note("the consumers have not handled everything", deadline_ns)
        settled, description = await self._cluster.settle(goal, deadline_ns)
        self._step(DrainRule.CONSUMED, settled and not is_late, _LATE_CONSUMERS if is_late else description)
        outcome.behind = dict(await self._clients.consume_until(goal, deadline_ns))
        self._waits.end()
        for queue in self._topology.queues:
            lag = outcome.behind.get(str(queue), 0)
            ok = lag == 0 and queue in goal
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
        self._step(DrainRule.RETAINED, not problems, detail)

    def _step(self, rule: str, ok: bool, detail: str) -> None:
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
