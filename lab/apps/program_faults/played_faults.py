"""Runs the faults of `lab try` in the cluster's background process, with the fault scheduler of `lab run`.

The programs' output is read in the user's process. `lab.apps.program_faults.fault_play` reports it from there, fetches
what the faults have done, and releases those that wait for the programs.
"""

import asyncio
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from dataclasses import replace
from typing import Final

from lab.apps.program_faults.fault_names import (
    FOLLOWERS_AWAY,
    FURTHER_FAILOVER,
    LAST_PROMOTION,
    LONE_LEADER,
    OF_OWN_NODE,
    OF_SPARED_NODES,
    ONLY,
    OWN_NODE_DIES,
    OWN_NODE_FREEZES,
    PRODUCER_CRASH,
)
from lab.apps.program_faults.fault_play import Half, PlayFaults, PlayState, ReportToPlay
from lab.apps.program_faults.program_service import ProgramCounts, ProgramService
from lab.apps.program_faults.program_targets import with_connected
from lab.apps.program_faults.weak_answers import provoke_weak_answers
from lab.apps.programs.hosted_programs import HostedPrograms
from lab.load.workloads.load_clock import ScheduleClock
from lab.plan.schedules.faults import FaultPlan, with_leader
from lab.recording.journal import Journal
from lab.stages.faults.fault_progress import FaultRecorder
from lab.stages.faults.fault_scheduler import FaultScheduler, make_fault
from lab.stages.journaling.machine_watch import MachineWatch
from lab.stages.tested_cluster.testcluster import TestCluster
from nemesis.effects import Effect
from nemesis.fault import Action, Fault, FaultRun, Record, Verified

POLL_S: Final = 0.02
UNREADY_FOLLOWERS: Final = (
    "no follower caught up for a further failover, so nothing shows whether the producer checks the send status"
)


class PlayedFaults(FaultRecorder):
    """The faults of the request `PlayFaults`, and their recorder.

    The waits go by the nodes' last statuses, which the caller must poll. ``look`` is awaited before a fault of the
    cluster is injected or healed, and ``describe`` returns what the user's process needs to know of a record.
    """

    def __init__(
        self,
        cluster: TestCluster,
        programs: HostedPrograms,
        journal: Journal,
        request: PlayFaults,
        look: Callable[[], Awaitable[None]],
        describe: Callable[[Record], Half],
    ) -> None:
        super().__init__(journal, cluster.folder.faults)
        self._cluster = cluster
        self._programs = programs
        self._look = look
        self._describe = describe
        self._producer = request.producer
        self._consumers = [name for name in request.consumers if name != request.producer]
        self._stopped_consumers: list[str] = []  # by a promotion, until it is over
        self._aimed = {fault.plan.id: fault for fault in request.faults}
        self._counts = ProgramCounts(cluster.clock.monotonic_ns, journal.start_ns)
        self._service = ProgramService(cluster, self._counts, has_consumers=bool(request.consumers))
        self._machine = MachineWatch(journal, cluster.folder.path)
        self._clock = ScheduleClock(cluster.clock.monotonic_ns(), cluster.clock, self._machine.meter)
        self._halves: list[Half] = []
        self._failures: list[str] = []
        self._healings = 0  # those that are under way
        self._waiting: list[str] = []  # the ids of the faults that wait for their release
        self._skipped: set[str] = set()
        self._may_fail_over_again = False
        self._own_nodes = ConnectedBrokers(programs.connected_brokers, self._producer, request.consumers)
        programs.played_kills |= {fault.plan.id for fault in request.faults if fault.kills_programs}
        planned = tuple(fault.plan for fault in self._aimed.values())
        self.scheduler = FaultScheduler(
            with_leader(planned, cluster.plan.nemesis.first_leader, next(iter(self._leaders()), "")),
            replace(cluster.world(journal.now), sends=self._counts, stalled_s=self._machine.meter.stalled_s),
            self,
            make=self._fault_of,
            after_permanent=self._replace_destroyed,
            service=self._service,
            may_begin=self._may_begin,
        )
        self.task = asyncio.ensure_future(self._play())

    def exchange(self, request: ReportToPlay) -> PlayState:
        """Take a report of the user's process, and return what has happened since the last one."""
        self._counts.acknowledged_ns += request.acknowledged_ns
        self._counts.handled = request.handled
        self._waiting = [fault_id for fault_id in self._waiting if fault_id != request.released]
        if request.skips:
            self._skipped.add(request.released)
        if request.stops:
            self._clock.stopped.set()
        state = PlayState(self._halves, self._failures, next(iter(self._waiting), ""), self.task.done())
        self._halves = []
        self._failures = []
        return state

    async def run_and_record(
        self, incident: FaultRun, action: Action, notes: Mapping[str, object] | None = None
    ) -> Record:
        """See `FaultRecorder`."""
        aimed = self._aimed.get(incident.id)  # the steps of a roll are not among them
        self._healings += action is Action.HEAL
        try:
            if aimed is None or not aimed.action:
                await self._look()
            if aimed and action is Action.HEAL and aimed.kills_programs:
                await self._programs.end_sessions(aimed.programs)
            if action is Action.INJECT:
                self._programs.reached.note_fault()
            connections = self._own_nodes.connections() if action is Action.INJECT else {}
            record = await super().run_and_record(incident, action, notes)
        finally:
            self._healings -= action is Action.HEAL
            while self._stopped_consumers and aimed and aimed.plan.effects.has(Effect.PROMOTES):
                await self._cluster.supervisor.start(self._stopped_consumers.pop())
        if aimed and not aimed.programs and aimed.plan.effects.has(Effect.ENDS_PROCESS, Effect.FREEZES_PROCESS):
            self._own_nodes.note_hit(connections, record.targets)
        if not record.skipped:
            self._halves.append(self._describe(record))
        return record

    def roll(self, record: Record) -> None:
        """See `FaultRecorder`."""
        super().roll(record)
        if record.verified is not Verified.TRUE and not record.skipped:
            self._failures.append(f"{record.id} {record.kind} has stopped: {record.evidence.get('reason')}")

    async def _play(self) -> None:
        self._machine.start()
        self._cluster.consumer_restarts.append(self._stop_consumers)
        try:
            await self.scheduler.run(self._clock)
        except Exception as error:  # the user's process must learn of it, or it would take the faults for complete
            self._clock.stopped.set()
            self._failures.append(f"the faults could not be carried out: {error!r}")
        finally:
            self._cluster.consumer_restarts.remove(self._stop_consumers)
            self._machine.stop()

    async def _stop_consumers(self) -> None:
        """Make the consumers forget the positions in their memory, as the procedure of a promotion demands. They start
        again after it, since a program may fail to start while no broker runs."""
        self._stopped_consumers += await self._programs.stop_for_operator(self._consumers)

    async def _may_begin(self, fault: FaultPlan) -> bool:
        if self._aimed[fault.id].kills_programs and fault.await_service_ns is not None:
            await self._service.before_hold(self._clock, fault.await_service_ns, is_first=not self.scheduler.open)
        goes_on = self._own_nodes.may_need(fault.id) and await self._await_release(fault)
        if goes_on and fault.id == FOLLOWERS_AWAY:  # a follower that is still behind must not be promoted
            self._may_fail_over_again = await self._service.await_replicas(self._clock)
            if not (self._may_fail_over_again or self._clock.stopped.is_set()):
                self._failures.append(UNREADY_FOLLOWERS)
        is_alone = fault.id == ONLY + LONE_LEADER or (fault.id == LONE_LEADER and self._may_fail_over_again)
        if goes_on and is_alone:
            goes_on = await self._await_weak_answers()
        if goes_on and fault.id.removeprefix(ONLY) == LAST_PROMOTION:  # its target has just been started
            goes_on = await self._service.await_answers(self._clock)
        if fault.id == PRODUCER_CRASH:  # it may have crashed by itself, or be done
            return goes_on and self._programs.state(self._producer).running
        if fault.id in FURTHER_FAILOVER:
            return goes_on and self._may_fail_over_again
        return goes_on and (fault.id not in OF_OWN_NODE or self._own_nodes.choose(fault.id))

    async def _await_weak_answers(self) -> bool:
        """Return whether the faults go on. The default faults aim at the largest group."""
        group = max(self._cluster.topology.groups, key=lambda one: len(one.nodes))
        members = self._cluster.members(group)
        running = self._cluster.supervisor.running_pids()
        leader = next((node for node in self._leaders() if node in running and node in members), group.master)
        if failure := await provoke_weak_answers(self._cluster, leader, self._counts.acknowledged_ns, self._clock):
            self._failures.append(failure)
        return not self._clock.stopped.is_set()

    async def _await_release(self, fault: FaultPlan) -> bool:
        """Return whether the faults go on with this one."""
        if self._aimed[fault.id].awaits_programs:
            while self._healings and await self._clock.sleep_unless_stopped(POLL_S):
                pass
            self._waiting.append(fault.id)
            while fault.id in self._waiting and await self._clock.sleep_unless_stopped(POLL_S):
                pass
        return not self._clock.stopped.is_set() and fault.id not in self._skipped

    def _fault_of(self, fault: FaultPlan) -> Fault:
        aimed = self._aimed[fault.id]
        if aimed.action:
            return self._programs.fault(aimed.action, aimed.programs)
        connected = self._programs.connected_brokers(self._producer)
        leaders = self._leaders()
        node = min(connected, key=lambda broker: broker not in leaders, default="leader")
        node = self._own_nodes.target if fault.id in OF_OWN_NODE else node
        return make_fault(replace(fault, spec=with_connected(fault.spec, node)))

    def _leaders(self) -> list[str]:
        views = (self._cluster.last_views(group) for group in self._cluster.topology.groups)
        return [node for of_group in views for node, view in of_group.items() if view.leads]

    async def _replace_destroyed(self, record: Record) -> None:
        if record.kind == "promote":
            await self._cluster.operator.replace_destroyed(self.scheduler.open)


# --- Chooses the targets of the faults that hit the one broker to which a user's program is connected.
#
# Clients of NATS or RabbitMQ talk to any node, so they may not notice a fault of the leader.


class ConnectedBrokers:
    """Chooses, for each such fault, the broker to which a program is connected.

    ``brokers_of`` returns the brokers to which the program with a name is connected now.
    """

    def __init__(self, brokers_of: Callable[[str], Sequence[str]], producer: str, consumers: Sequence[str]) -> None:
        self._brokers_of = brokers_of
        self._producer = producer
        self._spared = list(dict.fromkeys([producer, *consumers]))
        self.target = ""
        """The broker that `choose` has found last."""

    def connections(self) -> dict[str, Sequence[str]]:
        """Return the brokers of each program that has been spared so far."""
        return {program: self._brokers_of(program) for program in self._spared}

    def note_hit(self, connections: dict[str, Sequence[str]], targets: Collection[str]) -> None:
        """Take note that a fault has ended or frozen these nodes. ``connections`` are from just before it."""
        self._spared = [name for name in self._spared if set(connections.get(name, ())).isdisjoint(targets)]

    def choose(self, fault_id: str) -> bool:
        """Set `target` for one of the faults `OF_OWN_NODE`, and return whether it has one."""
        if fault_id != OWN_NODE_DIES:
            programs = [self._producer] if fault_id == OWN_NODE_FREEZES else self._spared
            self.target = next((brokers[0] for brokers in map(self._brokers_of, programs) if len(brokers) == 1), "")
        return bool(self.target)

    def may_need(self, fault_id: str) -> bool:
        """Return False for a fault that is certain to be left out, so that nobody has to wait for it."""
        return fault_id not in OF_SPARED_NODES or bool(self._spared)
