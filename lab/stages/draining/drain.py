"""The steps of a run's final read: stop the load, heal, wait for the replicas, and read each queue up to an end marker.

Only after these steps does a missing message prove a loss. `DrainRule` describes them as D1 to D10. Only nodes that the
plan destroyed or removed are excluded, and each of them is listed by name. Each step records a ``drain-step`` event
that says whether it succeeded.
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

from checkers.declarations.drain_rules import DrainRule
from checkers.facts.faults.restarts import Hang, HangSign
from lab.infrastructure import MACHINE_CLOCK, Clock
from lab.load.workloads.client_process import Sentinel
from lab.plan.duration import Duration
from lab.plan.plan import Drain as Bounds
from lab.plan.topology import Group, Queue, Topology
from lab.stages.draining.drain_limits import LAST_TRY_TIMEOUT, MIN_RECOVERY_WAIT_S
from lab.stages.draining.drain_polling import ReadinessPoller, ReplicaCatchUp
from lab.stages.draining.drain_readiness import EXTENSION
from lab.stages.draining.held_messages import HeldMessages
from lab.stages.waits import Waits
from lab.systems.interface.contract import View, Views
lazy from lab.stages.draining.drain_protocols import Clients, DrainedCluster, Recorder, Recovery

_PlacedAndMissing = tuple[Sequence[Sentinel], Sequence[Queue]]
READY_POLL_S: Final = 0.1
WHOLE_CLUSTER: Final = "*"
MARKER_IDS: Final = 1_000_000  # each round of end markers has so many message ids of its own
_LATE_CONSUMERS_TEXT: Final = "the consumers still took messages out of the queue after drain.consume_within"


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
    was_hung: bool = False  # so that all nodes were restarted

    @property
    def stays_down(self) -> bool:
        """Whether even after the restart of a hung cluster no group is ready or has acknowledged an end marker."""
        return self.was_hung and not self.sentinels and not any(self.ready.values())


class DrainPhase:
    """Carries out the rules D1 to D10 once.

    ``held_back`` tells why messages that a leader has stored may still appear in their topic. A group is not Ready
    until there is no such reason. With ``consuming_removes`` the consumers are suspended while the queues are read.
    ``limits`` are the settings by which the topic removes old messages. With ``recovery``, the time before the drain
    counts too, and a cluster that has not recovered is restarted and read again. ``record_vanished`` records what
    crashed nodes still lack at a time of the monotonic clock; it is called if all is healed and runs.
    A workload without messages has ``read_keys`` in place of the rules about messages; it takes a round and a deadline.
    A drain that ``is_brief`` does not even wait with its dumps for a replica that still catches up.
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
        stalled_s: Callable[[], float] = lambda: 0.0,
    ) -> None:
        """Prepare the last phase of a run, which heals all faults and reads all messages back.

        `read_keys(round, deadline_ns)` replaces that read for a key-value workload, and returns (ok, description).
        """
        self._is_brief = is_brief  # the run is already known to be invalid, so some waits are skipped
        self._topology = topology
        self._bounds = bounds  # time limits
        self._cluster = cluster
        self._clients = clients
        self._record = record
        self._consumes = consumes  # whether the load has consumers
        self._consuming_removes = consumes and consuming_removes
        self._retention_settings = limits
        self._clock = clock
        self._stalled_s = stalled_s  # for how long the machine has stalled so far
        self._waits = waits or Waits(clock)  # shows the user what is being waited for
        self._readiness = ReadinessPoller(
            topology=topology,
            bounds=bounds,
            cluster=cluster,
            record=record,
            held_back=held_back,  # tracks delayed and uncommitted messages
            clock=clock,
            waits=self._waits,
            poll_s=poll_s,
            stalled_s=stalled_s,
        )
        self._recovery = recovery  # each group's time left to recover; with None, a hung cluster is not restarted
        self._record_vanished = record_vanished  # records the topics and consumer groups that crashed nodes lack
        self._read_keys = read_keys
        self._is_healed_and_running = False  # all faults are healed, and all nodes run
        self._marker_counter = 0  # keeps the message ids of end markers unique
        self._read_back_count = 0  # how many final reads have begun; each restart of all nodes adds one

    async def run(self) -> Outcome:
        """Stop the load, heal all faults, read all messages back, and wait for the consumers.

        Each step is recorded with its success, so a cluster that does not recover raises no exception.
        """
        is_healed = await self._stop_load_and_heal()
        if self._consuming_removes:  # consumers would delete the messages that are to be read
            return await self._read_with_suspended_consumers(is_healed=is_healed)
        outcome = await self._read_back_with_restarts(is_healed=is_healed)
        await self._finish_after_read(outcome, are_consumers_late=False)
        return outcome

    async def _stop_load_and_heal(self) -> bool:
        """Stop the load, heal all faults, and start the stopped nodes. Record each step; return whether all is healed.

        Also set `_is_healed_and_running`, which enables the later check for topics that crashed nodes have lost.
        """
        await self._run_step(DrainRule.LOAD_STOPPED, self._clients.stop_load())
        is_healed = await self._run_step(DrainRule.HEALED, self._cluster.heal_all())
        are_running = await self._run_step(DrainRule.ALL_RUNNING, self._cluster.revive())
        self._is_healed_and_running = is_healed and are_running
        return is_healed

    async def _read_with_suspended_consumers(self, *, is_healed: bool) -> Outcome:
        """Suspend the consumers, read all messages back, and then let the consumers finish.

        Consumers that miss the deadline get one extension. If they still do not stop, nothing is read. `is_healed` says
        whether all faults were healed.
        """
        deadline_ns = self._clock.monotonic_ns() + self._bounds.consume_within.ns
        stopped_in_time = await self._clients.suspend_consumers(deadline_ns)
        have_stopped = stopped_in_time or await self._suspend_late_consumers()
        if not have_stopped:
            return await self._give_up_reading(deadline_ns)
        outcome = await self._read_back_with_restarts(is_healed=is_healed)
        self._clients.resume_consumers()
        await self._finish_after_read(outcome, are_consumers_late=not stopped_in_time)
        return outcome

    async def _give_up_reading(self, deadline_ns: int) -> Outcome:
        """Record the final read as failed, and return only the replica groups' readiness and the consumers' lags.

        The consumers are still emptying the queues. The final read compares two passes, which would then differ through
        no fault of the system.
        """
        ready = await self._readiness.wait_until_ready(self._recovery_time_left_s())
        self._record_step(DrainRule.READ_BACK, ok=False, detail=_LATE_CONSUMERS_TEXT)
        consumer_lags = await self._clients.consume_until({}, deadline_ns)  # there are no end offsets to reach
        return Outcome(ready=ready, behind=dict(consumer_lags))

    async def _read_back_with_restarts(self, *, is_healed: bool) -> Outcome:
        """Read all messages back, and return the result.

        Two cases each add a restart of all nodes and another read: the cluster hangs although all faults are healed, or
        the plan sets `restart_all`.
        """
        outcome = Outcome()
        await self._read_back(outcome, self._recovery_time_left_s())
        if is_healed and self._recovery is not None:
            await self._restart_if_hung(outcome, self._recovery)
        if self._bounds.restart_all:
            await self._run_step(DrainRule.RESTARTED, self._cluster.restart_all())
            await self._read_back(outcome, self._limit_for_each_group(self._bounds.recover_within.s))
        return outcome

    async def _finish_after_read(self, outcome: Outcome, *, are_consumers_late: bool) -> None:
        """Wait for the consumers, if the load has any, and record whether retention has removed messages."""
        if self._consumes:
            await self._await_consumers(outcome, is_late=are_consumers_late)
        self._record_retention(await self._cluster.views())

    def _recovery_time_left_s(self) -> dict[str, float]:
        """Return by replica group how many more seconds it gets to recover.

        If `_recovery` tracks the time already waited, a group gets the rest, but at least a fixed minimum. Otherwise it
        gets the plan's whole limit.
        """
        if (recovery := self._recovery) is None:
            return self._limit_for_each_group(self._bounds.recover_within.s)
        return {
            group.name: max(recovery.remaining_s(group.name), MIN_RECOVERY_WAIT_S) for group in self._topology.groups
        }

    def _limit_for_each_group(self, seconds: float) -> dict[str, float]:
        return {group.name: seconds for group in self._topology.groups}

    async def _restart_if_hung(self, outcome: Outcome, recovery: Recovery) -> None:
        """If a replica group has not recovered in time (it hangs), restart all nodes and read all messages again.

        There is no restart if a node cannot start or the topic is gone, since it would not help.
        """
        hangs = self._find_hung_groups(outcome, recovery)
        if not hangs or self._cluster.failed():
            return
        node_statuses = await self._cluster.views()
        if self._lacks_topic(node_statuses):
            return
        self._record_retention(node_statuses)  # the first read proves a loss only if retention has removed nothing
        await self._run_step(DrainRule.ALL_RUNNING, self._cluster.restart_after(hangs))  # restarts now, and records why
        outcome.was_hung = True
        # Before this read, each group gets `joining_s` to become ready again.
        await self._read_back(outcome, limits_s=self._limit_for_each_group(recovery.joining_s))

    def _find_hung_groups(self, outcome: Outcome, recovery: Recovery) -> list[Hang]:
        """Return a `Hang` for each group that has not recovered although the system's own timers have expired."""
        hangs = []
        for group in self._topology.groups:
            sign = self._hang_sign(group, outcome)
            if sign is not None and recovery.has_outlasted_timers(group.name):
                waited_s = round(recovery.waited_s(group.name), 1)
                hangs.append(Hang(group=group.name, sign=sign, waited_s=waited_s))
        return hangs

    def _hang_sign(self, group: Group, outcome: Outcome) -> HangSign | None:
        """Return the symptom of a hung replica group: it is not ready, or has not acknowledged a last test message.

        Return None if it works, is still catching up, or cannot get a leader without an operator.
        """
        if not self._cluster.members(group) or group.name in self._readiness.without_leader:
            return None
        if outcome.ready[group.name]:
            return HangSign.NO_END_MARKER if self._lacks_end_marker(group, outcome) else None
        return None if self._readiness.is_catching_up else HangSign.NOT_READY

    def _lacks_end_marker(self, group: Group, outcome: Outcome) -> bool:
        """Return whether a queue of this group has acknowledged no end marker (sentinel)."""
        if self._read_keys is not None:  # a key-value workload sends no end markers
            return False
        return any(queue not in outcome.sentinels for queue in self._topology.queues if queue.group == group.name)

    async def _suspend_late_consumers(self) -> bool:
        """Give consumers that have missed their deadline more time to finish and leave their group; return whether they
        did. The final read, which alone can prove a loss, has to wait for that."""
        deadline_ns = self._clock.monotonic_ns() + EXTENSION * self._bounds.consume_within.ns
        self._waits.note("the consumers have not handled everything", deadline_ns)
        have_left = await self._clients.suspend_consumers(deadline_ns)
        self._waits.end()
        return have_left

    async def _read_back(self, outcome: Outcome, limits_s: Mapping[str, float]) -> None:
        """Wait until the groups are ready, each for its time in `limits_s`; then read all messages or keys back.

        The results are stored in `outcome`.
        """
        self._read_back_count += 1  # numbers the reads, since a restart of all nodes adds another
        outcome.ready = await self._await_recovery(limits_s)
        is_any_ready = any(outcome.ready.values())
        read_time_limit = await self._read_time_limit(is_any_ready=is_any_ready)
        if self._read_keys is None:
            await self._read_messages(outcome, read_time_limit, marker_limit_s=max(limits_s.values()))
        else:  # a key-value workload; with no group ready, it gets only a short try
            await self._read_all_keys(read_time_limit if is_any_ready else min(read_time_limit, LAST_TRY_TIMEOUT))

    async def _await_recovery(self, limits_s: Mapping[str, float]) -> dict[str, bool]:
        """Wait for the replica groups, each for its time in `limits_s`, and return whether each is ready.

        On the first call, if all faults are healed and all nodes run, also record the topics and consumer groups that
        crashed nodes have lost. These may still reappear until `deadline_s`.
        """
        deadline_s = self._clock.monotonic() - self._stalled_s() + max(limits_s.values())
        ready = await self._readiness.wait_until_ready(limits_s)
        if self._read_back_count == 1 and self._is_healed_and_running and self._record_vanished is not None:
            await self._record_vanished(deadline_s + self._stalled_s())
        return ready

    async def _read_time_limit(self, *, is_any_ready: bool) -> Duration:
        """Return how long the final read may stall: the plan's budget, or a few seconds if the topic is gone."""
        is_topic_gone = not is_any_ready and self._lacks_topic(await self._cluster.views())
        return min(self._bounds.budget, LAST_TRY_TIMEOUT) if is_topic_gone else self._bounds.budget

    async def _read_all_keys(self, time_limit: Duration) -> None:
        """Carry out and record the final read of a key-value workload."""
        assert self._read_keys is not None
        deadline_ns = self._clock.monotonic_ns() + time_limit.ns
        self._waits.note("not every key is read", deadline_ns)
        await self._run_step(DrainRule.READ_BACK, self._read_keys(self._read_back_count, deadline_ns))
        self._waits.end()

    async def _read_messages(self, outcome: Outcome, time_limit: Duration, marker_limit_s: float) -> None:
        """Append an end marker to each queue within `marker_limit_s`, and read up to it. `time_limit` covers both."""
        now_ns = self._clock.monotonic_ns()
        stalled_before_s = self._stalled_s()
        marker_limit_ns = min(time_limit.ns, int(marker_limit_s * 1e9))
        await self._place_end_markers(outcome, deadline_ns=now_ns + marker_limit_ns)
        stalled_ns = round((self._stalled_s() - stalled_before_s) * 1e9)
        await self._read_queues_and_replicas(outcome, deadline_ns=now_ns + time_limit.ns + stalled_ns)

    async def _read_queues_and_replicas(self, outcome: Outcome, deadline_ns: int) -> None:
        """Read all queues as a client, and dump the replicas' logs once they have caught up."""
        self._waits.note("not everything is read back", deadline_ns)  # shown to the user until end()
        await self._read_queues_twice(outcome, deadline_ns)  # the checks compare the two reads
        views = await self._await_catch_up_and_get_statuses(self._ready_groups_with_marker(outcome), deadline_ns)
        self._waits.end()
        for group in self._topology.groups:
            await self._dump_replicas(group, views[group.name], self._awaited_markers(group, outcome))

    def _lacks_topic(self, views: Mapping[str, Views]) -> bool:
        """Return whether every member of every group answers that it does not have the topic.

        `views` has the nodes' statuses by group. A send would not tell, since a pub/sub broker still acknowledges it.
        """
        answers: list[View | None] = []
        for group in self._topology.groups:
            answers += [views[group.name].get(node) for node in self._cluster.members(group)]
        return bool(answers) and all(view is not None and view.lacks_topic for view in answers)

    # --- D5 to D7

    async def _place_end_markers(self, outcome: Outcome, deadline_ns: int) -> None:
        """Send a last message (end marker, sentinel) to each queue, so that the final read knows where to stop.

        Ready replica groups get until the deadline, unready ones a short try, and leaderless ones none. Acknowledged
        markers replace those in `outcome`. Each queue without one is recorded as a failed step.
        """
        leaderless = [queue for queue in self._topology.queues if queue.group in self._readiness.without_leader]
        placed, missing = await self._send_markers_to_ready(outcome.ready, deadline_ns)
        unready_placed, unready_missing = await self._send_markers_to_unready(outcome.ready, deadline_ns)
        outcome.sentinels = {}
        self._record_end_markers(outcome, (*placed, *unready_placed))
        detail = "no end marker was acknowledged in time"
        for queue in (*missing, *unready_missing, *leaderless):
            self._record_step(DrainRule.END_MARKER, ok=False, detail=detail, scope=str(queue))

    async def _send_markers_to_ready(self, ready: Mapping[str, bool], deadline_ns: int) -> _PlacedAndMissing:
        """Send an end marker (sentinel) to each queue of a ready group; return (placed markers, failed queues).

        If the machine stalls meanwhile, the deadline moves by that time.
        """
        missing = tuple(queue for queue in self._topology.queues if ready.get(queue.group))
        placed: tuple[Sentinel, ...] = ()
        while missing:
            self._waits.note("a last message is not acknowledged", deadline_ns)
            stalled_before_s = self._stalled_s()
            markers, missing = await self._clients.place_sentinels(missing, deadline_ns, self._marker_counter)
            placed = (*placed, *markers)
            stalled_ns = round((self._stalled_s() - stalled_before_s) * 1e9)
            if not stalled_ns:
                break
            self._marker_counter += MARKER_IDS
            deadline_ns += stalled_ns
        return placed, missing

    async def _send_markers_to_unready(self, ready: Mapping[str, bool], deadline_ns: int) -> _PlacedAndMissing:
        """Try briefly to send end markers (sentinels) to groups that are not ready, but may still accept them.

        Return (the acknowledged markers, the tried queues that got none).
        """
        unready = [queue for queue in self._topology.queues if not ready.get(queue.group)]
        queues = [queue for queue in unready if queue.group not in self._readiness.without_leader]
        if not queues:
            return (), ()
        short_deadline_ns = min(self._clock.monotonic_ns() + LAST_TRY_TIMEOUT.ns, deadline_ns)
        self._waits.note("a last message is not acknowledged", short_deadline_ns)  # shown to the user while waiting
        return await self._clients.place_sentinels(queues, short_deadline_ns, self._marker_counter)

    def _record_end_markers(self, outcome: Outcome, placed: Sequence[Sentinel]) -> None:
        """Add acknowledged end markers (sentinels) to the `outcome`, and record each in the history."""
        self._marker_counter += MARKER_IDS
        for sentinel in placed:
            outcome.sentinels[sentinel.queue] = sentinel
            offset_text = "" if sentinel.offset is None else f" at offset {sentinel.offset}"
            detail = f"end marker{offset_text}, acknowledged {sentinel.ack}"
            self._record_step(DrainRule.END_MARKER, ok=True, detail=detail, scope=str(sentinel.queue))

    async def _read_to_markers(self, round_number: int, sentinels: Sequence[Sentinel], deadline_ns: int) -> set[Queue]:
        """Read the queues of these end markers, and return those in which the marker was not reached."""
        if not sentinels:
            return set()
        _, incomplete = await self._clients.drain(round_number, sentinels, deadline_ns)
        return set(incomplete)

    async def _read_queues_twice(self, outcome: Outcome, deadline_ns: int) -> None:
        """Read each queue twice up to its end marker (sentinel), and record whether that succeeded.

        The first read replaces markers that the broker has lost, and then sets a new deadline for the second.
        """
        first_round = 2 * self._read_back_count - 1  # rounds are numbered 1 and 2, and after a restart 3 and 4
        time_limit_ns = deadline_ns - self._clock.monotonic_ns()
        unread_first, next_deadline_ns = await self._read_with_retry(outcome, first_round, deadline_ns)
        if not unread_first:  # the clients have moved their deadline with each progress
            next_deadline_ns = self._clock.monotonic_ns() + time_limit_ns
        markers = tuple(outcome.sentinels.values())
        unread_second = await self._read_to_markers(first_round + 1, markers, next_deadline_ns)
        self._record_reads(complete=set(outcome.sentinels) - unread_first - unread_second)

    async def _read_with_retry(self, outcome: Outcome, round_number: int, deadline_ns: int) -> tuple[set[Queue], int]:
        """Read each queue up to its end marker (sentinel). Return (queues not read that far, deadline for later reads).

        A broker may lose the marker itself, so unread queues of ready groups get a new marker and a new deadline.
        """
        unread = await self._read_to_markers(round_number, tuple(outcome.sentinels.values()), deadline_ns)
        to_retry = [queue for queue in outcome.sentinels if queue in unread and outcome.ready.get(queue.group)]
        if not to_retry:
            return unread, deadline_ns
        retry_deadline_ns = self._clock.monotonic_ns() + min(self._bounds.budget, LAST_TRY_TIMEOUT).ns
        read_at_retry = await self._read_to_new_markers(outcome, to_retry, round_number, retry_deadline_ns)
        return unread - read_at_retry, retry_deadline_ns

    async def _read_to_new_markers(
        self, outcome: Outcome, queues: Sequence[Queue], round_number: int, deadline_ns: int
    ) -> set[Queue]:
        """Send new end markers to these queues, and return the queues that could be read up to them."""
        markers, _ = await self._clients.place_sentinels(queues, deadline_ns, self._marker_counter)
        self._record_end_markers(outcome, markers)
        unread = await self._read_to_markers(round_number, markers, deadline_ns)
        return {marker.queue for marker in markers} - unread

    def _record_reads(self, complete: set[Queue]) -> None:
        """Record for each queue whether its final reads are complete."""
        for queue in self._topology.queues:
            ok = queue in complete
            detail = "read twice up to its end marker" if ok else "was not read up to its end marker"
            self._record_step(DrainRule.READ_BACK, ok, detail, scope=str(queue))

    async def _await_catch_up_and_get_statuses(self, groups: Sequence[Group], deadline_ns: int) -> Mapping[str, Views]:
        """Wait until the replicas of these groups have caught up or time is up; return all nodes' statuses by group.

        The wait may take `recover_within`, even past the deadline.
        """
        deadline_ns = max(deadline_ns, self._clock.monotonic_ns() + self._bounds.recover_within.ns)
        catch_up = ReplicaCatchUp(self._cluster, groups)
        while True:
            statuses = await self._cluster.views()
            if not catch_up.lagging_groups(statuses):
                # Records appended during the wait may not be indexed yet, so the reported log ends exclude them.
                return catch_up.without_unindexed_records(statuses)
            if self._clock.monotonic_ns() >= deadline_ns:
                return statuses
            self._waits.note("a replica does not answer, or lacks the last messages", deadline_ns)
            await asyncio.sleep(READY_POLL_S)

    def _ready_groups_with_marker(self, outcome: Outcome) -> list[Group]:
        """Return the groups that are ready and have acknowledged an end marker (sentinel)."""
        with_marker = {queue.group for queue in outcome.sentinels}
        return [group for group in self._topology.groups if group.name in with_marker and outcome.ready.get(group.name)]

    def _awaited_markers(self, group: Group, outcome: Outcome) -> list[str]:
        """Return the message ids of the end markers (sentinels) that a dump of the group's replicas must wait for."""
        is_worth_waiting = self._readiness.is_catching_up and not self._is_brief
        if not outcome.ready.get(group.name) and not is_worth_waiting:  # it has had its time to recover
            return []
        return [sentinel.value for queue, sentinel in outcome.sentinels.items() if queue.group == group.name]

    async def _dump_replicas(self, group: Group, answers: Views, markers: list[str]) -> None:
        """Dump the log of each replica of a group up to the end markers, and record whether all dumps are complete."""
        results = [await self._dump_replica(group, node, answers, markers) for node in self._cluster.members(group)]
        ok = bool(results) and all(is_complete for is_complete, _ in results)
        detail = "; ".join(description for _, description in results)
        self._record_step(DrainRule.REPLICAS_READ, ok, detail, scope=group.name)

    async def _dump_replica(self, group: Group, node: str, answers: Views, markers: list[str]) -> tuple[bool, str]:
        """Dump a node's log if the node has answered. Return whether the dump is complete, with a description."""
        view = answers.get(node)
        if view is None:
            return False, f"{node} does not answer"
        return await self._cluster.dump(group, view, markers, self._read_back_count)

    # --- D9, D10

    async def _await_consumers(self, outcome: Outcome, *, is_late: bool) -> None:
        """Wait until consumers have got rejected messages again and passed each queue's end marker; record their lags.

        If they have already missed an earlier deadline (`is_late`), the redelivery step is recorded as failed.
        """
        deadline_ns = await self._consumer_deadline_ns(outcome)
        goal_offsets = {queue: (marker.offset or 0) + 1 for queue, marker in outcome.sentinels.items()}
        self._waits.note("the consumers have not handled everything", deadline_ns)  # shown to the user until end()
        await self._await_redeliveries(goal_offsets, deadline_ns, is_late=is_late)
        outcome.behind = dict(await self._clients.consume_until(goal_offsets, deadline_ns))
        self._waits.end()
        self._record_consumer_lags(outcome)

    async def _consumer_deadline_ns(self, outcome: Outcome) -> int:
        """Return when the consumers must have finished: after `consume_within`, or now if nothing can be consumed."""
        skips_wait = outcome.stays_down or (not outcome.sentinels and await self._has_nothing_to_consume())
        return self._clock.monotonic_ns() + (0 if skips_wait else self._bounds.consume_within.ns)

    async def _await_redeliveries(self, goal_offsets: Mapping[Queue, int], deadline_ns: int, *, is_late: bool) -> None:
        """Wait until rejected messages were delivered again, and record the result.

        The step fails regardless if the consumers have already missed an earlier deadline (`is_late`).
        """
        settled, description = await self._cluster.settle(goal_offsets, deadline_ns)
        self._record_step(DrainRule.CONSUMED, settled and not is_late, _LATE_CONSUMERS_TEXT if is_late else description)

    def _record_consumer_lags(self, outcome: Outcome) -> None:
        """Record for each queue whether it has an end marker, and the consumer group has passed that."""
        for queue in self._topology.queues:
            lag = outcome.behind.get(str(queue), 0)
            ok = lag == 0 and queue in outcome.sentinels
            problem = f"the consumer group lacks {lag}" if lag else "no end marker"
            detail = "consumed and committed" if ok else problem
            self._record_step(DrainRule.CONSUMED, ok=ok, detail=detail, scope=str(queue))

    async def _has_nothing_to_consume(self) -> bool:
        """Return whether the brokers cannot deliver any message.

        There are three cases: all replica groups are leaderless, all their nodes have failed to start, or the topic is
        gone.
        """
        if len(self._readiness.without_leader) == len(self._topology.groups):
            return True
        members = {node for group in self._topology.groups for node in self._cluster.members(group)}
        unstartable = self._cluster.failed()
        return (bool(unstartable) and members.issubset(unstartable)) or self._lacks_topic(await self._cluster.views())

    def _record_retention(self, views: Mapping[str, Views]) -> None:
        """Record whether all queues still have their oldest messages. `views` has the nodes' answers by group."""
        if self._read_keys is not None:  # a key-value workload has no queues
            return
        problems = [*_trimming_reports(views), *self._silent_group_reports(views)]
        self._record_step(DrainRule.RETAINED, ok=not problems, detail=self._retention_text(problems))

    def _silent_group_reports(self, views: Mapping[str, Views]) -> Iterator[str]:
        """Yield a sentence for each group of which no member has answered."""
        for group in self._topology.groups:
            if views[group.name].keys().isdisjoint(self._cluster.members(group)):
                yield f"no replica of {group.name} reported the first offsets of its queues"

    def _retention_text(self, problems: Sequence[str]) -> str:
        """Describe the retention step: its problems, or else the settings that may explain missing messages."""
        if problems:
            return "; ".join(problems)
        if self._retention_settings:
            return f"the checks compare what is missing with {', '.join(self._retention_settings)}"
        return "nothing was trimmed"

    async def _run_step(self, rule: str, action: Awaitable[tuple[bool, str]]) -> bool:
        """Await an `action` that returns (ok, description), record that under the step name `rule`, and return ok."""
        ok, detail = await action
        self._record_step(rule, ok, detail)
        return ok

    def _record_step(self, rule: str, ok: bool, detail: str, scope: str = WHOLE_CLUSTER) -> None:
        """Record whether a step of the drain has succeeded for a queue, a group or the whole cluster (`scope`)."""
        self._record.step(rule, scope, ok, detail, self._cluster.excluded())


def render_step(rule: str, scope: str, ok: bool, detail: str) -> str:
    """Return a progress line for one step (`rule`) of a run's last phase. `scope` is a queue, a group or everything."""
    scope_text = "" if scope == WHOLE_CLUSTER else f", {scope}"
    # Only a key-value workload is read back as a whole, and not queue by queue.
    title = "final reads" if (rule, scope) == (DrainRule.READ_BACK, WHOLE_CLUSTER) else STEPS[rule]
    return f"{title}{scope_text}: {'' if ok else 'FAILED: '}{detail}"


def _trimming_reports(answers_by_group: Mapping[str, Views]) -> Iterator[str]:
    """Yield the sentences in which nodes report queues whose oldest messages are removed."""
    for answers in answers_by_group.values():
        for answer in answers.values():
            yield from answer.trimmed
