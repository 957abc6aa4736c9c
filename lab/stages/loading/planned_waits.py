"""Decides when a run waits for the cluster or for more sends, and shifts its random faults and its end by that time.

A time or a length that the plan gives a fault is a part of the question, and stays. A run that lacks nothing waits for
nothing, and follows its schedule.
"""

import asyncio
import contextlib
from collections.abc import Callable, Collection, Iterator, Sequence
from typing import Final

import msgspec

from checkers.declarations.claims import Claims
from checkers.history.lab_events import WAITED, Awaited, Wait, Waited
from lab.plan.fault_tables import LONGEST_GATE_WAIT, SERVING, USUAL_SENDS
from lab.plan.schedules.faults import FaultPlan
from lab.plan.topology import Group
from lab.stages.faults.fault_scheduler import FaultScheduler
from lab.stages.loading.load_phase import LoadPhase
from lab.stages.loading.overtime import COUNT_LAG_S
from lab.stages.tested_cluster.testcluster import TestCluster
from nemesis.catalogue import effects_of
from nemesis.effects import Effect, Effects, Need
from nemesis.fault import Record, Verified
from nemesis.world import NodeState

POLL_S: Final = 0.1
ENOUGH_ATTEMPTS: Final = 1.1
"""A fault is not lengthened if this multiple of the gate `attempts_per_fault` was due during it."""
STATUS_LAG_NS: Final = 2_000_000_000
"""The status polls may show a new leader so long after its election."""


class PlannedWaits:
    """The waits of one planned run with these ``faults``. Implements `lab.stages.faults.fault_waits.Pacing`."""

    def __init__(self, load: LoadPhase, faults: Sequence[FaultPlan]) -> None:
        self._load = load
        self._plan = load.cluster.plan
        self._has_drawn_faults = any(fault.is_drawn for fault in faults)
        self._written_times_ns = [fault.at_ns for fault in faults if not fault.is_drawn]
        self._planned_ends_ns = [fault.heal_ns for fault in faults if fault.heal_ns is not None]
        self._has_begun = False  # whether a fault has, so that the warm-up is over
        self._waits: list[Wait] = []
        self._open_waits = 0
        self._waiting_since_ns = 0
        self._is_free = asyncio.Event()  # no wait is open
        self._is_free.set()

    # --- the schedule

    async def await_time(self, at_ns: int) -> bool:
        """Wait until a time of the plan, which each wait has moved; return False if the load is stopped meanwhile."""
        load = self._load
        while await load.clock.wait_until_unless_stopped(at_ns + (delay_ns := load.delay_ns)):
            await self._is_free.wait()
            if delay_ns == load.delay_ns:
                return not load.clock.stopped.is_set()
        return False

    @contextlib.contextmanager
    def _waiting(self, awaited: Awaited, fault_id: str = "") -> Iterator[None]:
        """Let the schedule stand still during the block, while the clients go on sending."""
        load = self._load
        began_ns = load.clock.now()
        if not self._open_waits:
            self._waiting_since_ns = began_ns
        self._open_waits += 1
        self._is_free.clear()
        load.lift_time_limit()
        try:
            yield
        finally:
            self._waits.append(Wait(awaited, load.clock.now() - began_ns, fault_id))
            self._open_waits -= 1
            if not self._open_waits:
                load.delay_ns += load.clock.now() - self._waiting_since_ns
                self._is_free.set()

    def record(self) -> None:
        """Write the waits into the history, if there were any. Call this at the end of the load."""
        if self._waits:
            beyond_limit_ns = 0 if self._plan.is_open_ended else self._load.clock.now() - self._plan.time_limit.ns
            waited = Waited(tuple(self._waits), max(self._load.delay_ns, beyond_limit_ns))
            self._load.recording.record.note(WAITED, msgspec.to_builtins(waited))

    # --- for the scheduler of faults

    async def await_turn(self, fault: FaultPlan) -> bool:
        """See `Pacing`."""
        if fault.is_drawn and (self._open_waits or self._load.delay_ns) and not await self.await_time(fault.at_ns):
            return False
        if not (self._has_begun or fault.effects.has(Effect.STOPS_LOAD)):
            self._has_begun = True
            if fault.is_drawn:
                await self._await_warm_up(fault)
        return not self._load.clock.stopped.is_set()

    async def _await_warm_up(self, fault: FaultPlan) -> None:
        load = self._load
        if not load.pool.is_idle() and load.gate_waits.lacking_warm_up():
            with self._waiting(Awaited.WARM_UP, fault.id):
                await load.gate_waits.await_warm_up(load.clock, load.gate_waits.lacking_warm_up)

    async def after_late_healing(self, fault: FaultPlan) -> None:
        """See `Pacing`. A drawn fault keeps its planned distance from the healing, so that it meets new messages."""
        earlier_ends_ns = [end_ns for end_ns in self._planned_ends_ns if end_ns <= fault.at_ns]
        if fault.is_drawn and earlier_ends_ns:
            await self._load.clock.sleep_unless_stopped((fault.at_ns - max(earlier_ends_ns)) / 1e9)

    async def before_healing(self, fault: FaultPlan, injection: Record, injected_ns: int) -> None:
        """See `Pacing`."""
        if fault.may_grow and not fault.effects.has(Effect.STOPS_LOAD, Effect.RUNS_COMMAND):
            await self._await_failover(fault, injection, injected_ns)
            await self._await_attempts(injected_ns, fault.id)

    async def _await_attempts(self, injected_ns: int, fault_id: str = "") -> None:
        """Wait until enough sends were due during a fault that began at this time of the load's clock."""
        load = self._load
        passed_ns = load.clock.now() - injected_ns
        is_sending = not (load.pool.is_idle() or load.clock.stopped.is_set())
        if is_sending and passed_ns < self._enough_attempts_ns():
            with self._waiting(Awaited.ATTEMPTS, fault_id):
                await load.gate_waits.await_attempts(load.clock, passed_ns)

    def _enough_attempts_ns(self) -> int:
        """Return the length from which a fault is not lengthened. A longer fault may exceed a bound, so a plan with
        bounds gets no margin."""
        gate_waits = self._load.gate_waits
        if self._plan.judge.bounds:
            return int(1e9 * gate_waits.gates.attempts_per_fault / self._plan.load.rate)
        return gate_waits.attempts_ns(ENOUGH_ATTEMPTS)

    async def _await_failover(self, fault: FaultPlan, injection: Record, injected_ns: int) -> None:
        """Wait until other nodes lead in place of those that a fault has hit, and have acknowledged some sends.

        The wait ends when the system's time for an election is over, or when a written fault is due.
        """
        load = self._load
        cluster = load.cluster
        claims = cluster.system.claims({group.name: cluster.roles.replicas(group) for group in cluster.topology.groups})
        later_times_ns = [at_ns for at_ns in self._written_times_ns if at_ns > load.clock.now()]
        deadline_ns = min([injected_ns + int(claims.election_s * 1e9) + STATUS_LAG_NS, *later_times_ns])
        if load.clock.now() >= deadline_ns or not _is_failover_due(cluster, claims, injection):
            return
        with self._waiting(Awaited.FAILOVER, fault.id):
            await self._await(lambda: not _is_failover_due(cluster, claims, injection), deadline_ns, "a failover")
            if load.clock.now() < deadline_ns and await load.clock.sleep_unless_stopped(COUNT_LAG_S):
                goal = load.acknowledged() + USUAL_SENDS
                deadline_ns = min([load.clock.now() + SERVING.ns, *later_times_ns])
                await self._await(lambda: load.pool.is_idle() or load.acknowledged() >= goal, deadline_ns, "sends")

    # --- the end

    async def before_end(self, scheduler: FaultScheduler) -> None:
        """At the time limit, wait for the faults that a slow restart has delayed, and for the lacking sends."""
        load = self._load
        if (injected_ns := scheduler.endless_since_ns) is not None:
            await self._await_attempts(injected_ns)
        while not load.clock.stopped.is_set():  # a fault may be healed during the wait for sends
            if self._must_catch_up(scheduler):
                with self._waiting(Awaited.RESTART):
                    await self._await(scheduler.has_caught_up, load.clock.now() + LONGEST_GATE_WAIT.ns, "a restart")
                if not scheduler.has_caught_up():
                    return
            if not load.lacks_sends():
                return
            with self._waiting(Awaited.SENDS):
                await load.await_lacking_sends()

    def _must_catch_up(self, scheduler: FaultScheduler) -> bool:
        """Return whether the end of the load would now drop a fault, cut a drawn one short, or leave too few sends
        after a healing."""
        load = self._load
        if scheduler.is_healing and load.gate_waits.gates.recovered_send_ok and not load.pool.is_idle():
            return True
        is_late = not scheduler.has_caught_up() and not scheduler.is_healing
        return scheduler.has_blocked_faults or (is_late and (self._has_drawn_faults or load.lacks_sends()))

    async def _await(self, has_come: Callable[[], bool], deadline_ns: int, what: str) -> None:
        """Wait until something has come, the load is stopped, or its clock has reached the deadline."""
        load = self._load
        while not has_come() and (remaining_ns := deadline_ns - load.clock.now()) > 0:
            load.waits.note(f"the load goes on for {what}", load.cluster.clock.monotonic_ns() + remaining_ns)
            if not await load.clock.sleep_unless_stopped(POLL_S):
                break
        load.waits.end()


# --- Tells whether a fault has taken the leader from a group that can elect another one.


def _is_failover_due(cluster: TestCluster, claims: Claims, fault: Record) -> bool:
    """Return whether, during a fault, a group has nodes that could lead, and none of them does yet.

    So it is false after the failover, for the fault of a follower, and if too few nodes are left for an election.
    """
    effects = effects_of(f"{fault.kind}:{fault.asked}")
    disabled = fault.targets if _disables_running_node(effects) else ()
    takes_node_away = effects.has(Effect.ENDS_PROCESS, Effect.FREEZES_PROCESS) or disabled
    if fault.verified is not Verified.TRUE or not claims.fails_over or not (takes_node_away or fault.cut):
        return False
    hit = {host for pair in fault.cut for host in pair} | set(fault.targets)
    for group in cluster.roles.used_groups():
        if hit.isdisjoint(cluster.members(group)):
            continue
        candidates = _candidates(cluster, group, fault, disabled, needs_majority=claims.successor == "majority")
        leaders = {node for node, view in cluster.last_views(group).items() if view.leads}
        if candidates and leaders.isdisjoint(candidates):
            return True
    return False


def _disables_running_node(effects: Effects) -> bool:
    """Return whether a fault makes a node's disk fail, or its connections deliver nothing. A slow link is not among
    these, since a node is meant to keep working over it."""
    stops_connections = effects.has(Effect.DEGRADES_NETWORK) and not effects.has(Need.SLOW_LINKS)
    return stops_connections or effects.has(Effect.FAILS_DISK)


def _candidates(
    cluster: TestCluster, group: Group, fault: Record, disabled: Collection[str], *, needs_majority: bool
) -> Collection[str]:
    """Return the working members that are connected with a majority of their group. A system that needs no majority
    of the replicas can also do with half of them, on the side that the fault has not hit."""
    members = cluster.members(group)
    running = [node for node in members if cluster.supervisor.state(node) is NodeState.RUNNING and node not in disabled]
    candidates = []
    for node in running:
        connected = sum(fault.cut.isdisjoint({(node, other), (other, node)}) for other in running)
        is_half_enough = not needs_majority and node not in fault.targets
        if 2 * connected > len(members) or (2 * connected == len(members) and is_half_enough):
            candidates.append(node)
    return candidates
