"""The drain phase: the rules D1 to D10, which make loss decidable (docs/results.md), for the surviving configuration.

Only nodes that the plan destroyed or removed are excluded, and each of them is listed by name. Each rule records a
``drain-step`` event that says whether it was kept.
"""

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Final, Protocol

from lab.infrastructure import MACHINE_CLOCK, Clock
from lab.plans.duration import Duration
from lab.plans.plan import Drain as Bounds
from lab.plans.topology import Group, Queue, Topology
from lab.run.readiness import reasons_not_ready, replication_lag
from lab.systems.system import NodeStatus
from lab.workloads.draining import Sentinel

READY_POLL_S: Final = 0.1
EVERYTHING: Final = "*"
EXTENSION: Final = 2  # how many times the deadline a replica gets in addition, as long as it catches up
STALLED: Final = 0.25  # part of the deadline: a replica that has not caught up at all for so long is stalled


STEPS: Final[Mapping[str, str]] = {
    "D1": "end of load",
    "D2": "healing",
    "D3": "start of what is down",
    "D4": "waiting until ready",
    "D5": "last message of each queue",
    "D6": "reading all queues twice",
    "D7": "reading the replicas' logs",
    "D8": "restart of all nodes",
    "D9": "waiting for consumers",
    "D10": "retention",
}
"""What each rule does, for the progress output. Recordings and checks use the short names."""


class Cluster(Protocol):
    """The operations that the drain needs of the cluster: those of the run's own cluster, or of a fake in tests.

    Most return whether they succeeded, with a description.
    """

    async def heal_all(self) -> tuple[bool, str]:
        """Heal every fault, newest first; return whether all of them are proven healed, with a description."""
        ...

    async def revive(self) -> tuple[bool, str]:
        """Resume, restart or replace all nodes that do not run; return whether all nodes run, with a description."""
        ...

    def excluded(self) -> tuple[str, ...]:
        """Return the nodes that the plan destroyed or removed."""
        ...

    def members(self, group: Group) -> tuple[str, ...]:
        """Return the nodes of the group's surviving configuration."""
        ...

    async def statuses(self) -> Mapping[str, NodeStatus]:
        """Return the status of every broker that answers."""
        ...

    async def masters(self) -> Mapping[str, Mapping[str, str | None] | None]:
        """Return for each name server the master of each group, or None if the name server does not answer."""
        ...

    async def restart_all(self) -> tuple[bool, str]:
        """Kill and start every node (D8)."""
        ...

    async def dump(self, group: Group, status: NodeStatus, turn: int) -> tuple[bool, str]:
        """Dump one replica (D7); return whether it was read completely, with a description."""
        ...

    async def settle(self, goal: Mapping[Queue, int], deadline_ns: int) -> tuple[bool, str]:
        """Rule D9: wait, while consumers continue, until every message that they sent back was delivered again; return
        whether this was so before the deadline, with a description."""
        ...


class Clients(Protocol):
    """The operations that the drain needs of the client workers."""

    async def stop_load(self) -> tuple[bool, str]:
        """Rule D1: stop the generators and wait until no operation is outstanding."""
        ...

    async def place_sentinels(
        self, queues: Sequence[Queue], deadline_ns: int, first_counter: int
    ) -> tuple[tuple[Sentinel, ...], tuple[Queue, ...]]:
        """Rule D5: append a last message (sentinel) to each queue; return the sentinels, and the queues without one."""
        ...

    async def drain(
        self, round_number: int, sentinels: Sequence[Sentinel], deadline_ns: int
    ) -> tuple[tuple[Queue, ...], tuple[Queue, ...]]:
        """Rule D6: return the queues that were read up to their sentinel, and those that were not."""
        ...

    async def consume_until(self, goal: Mapping[Queue, int], deadline_ns: int) -> Mapping[str, int]:
        """Rule D9: return by queue how many messages the consumers have not consumed; empty if they have consumed
        all."""
        ...


class Recorder(Protocol):
    """Records the steps of the drain."""

    def step(self, rule: str, scope: str, ok: bool, detail: str, excluded: Sequence[str]) -> None:
        """Record one ``drain-step`` event."""
        ...


@dataclass(slots=True)
class Outcome:
    """The results of the drain that the last events of the history need."""

    sentinels: dict[Queue, Sentinel] = field(default_factory=dict)
    behind: dict[str, int] = field(default_factory=dict)
    ready: dict[str, bool] = field(default_factory=dict)


class DrainPhase:
    """Carries out the rules D1 to D10 once.

    ``held_back`` returns why messages that a master has stored may still appear in their topic. A group is not Ready
    until there is no such reason. ``measured`` adds the ends of the logs to statuses that lack them; it is used while
    the replicas copy the sentinels.
    """

    def __init__(
        self,
        topology: Topology,
        bounds: Bounds,
        cluster: Cluster,
        clients: Clients,
        record: Recorder,
        *,
        consumes: bool,
        held_back: Callable[[NodeStatus], Awaitable[list[str]]] | None = None,
        measured: Callable[[Mapping[str, NodeStatus]], Awaitable[Mapping[str, NodeStatus]]] | None = None,
        clock: Clock = MACHINE_CLOCK,
    ) -> None:
        self._topology = topology
        self._bounds = bounds
        self._cluster = cluster
        self._clients = clients
        self._record = record
        self._consumes = consumes
        self._held_back = held_back
        self._measured = measured
        self._clock = clock
        self._counter = 0

    async def run(self) -> Outcome:
        """Carry out all rules in order. This never raises for a cluster that does not recover: the recorded steps then
        say which rules were not kept."""
        outcome = Outcome()
        self._step("D1", *await self._clients.stop_load())
        self._step("D2", *await self._cluster.heal_all())
        self._step("D3", *await self._cluster.revive())
        await self._read_back(outcome, 1)
        if self._bounds.restart_all:
            ok, detail = await self._cluster.restart_all()
            self._step("D8", ok, detail)
            await self._read_back(outcome, 2)
        await self._consume(outcome)
        self._retention(await self._cluster.statuses())
        return outcome

    async def _read_back(self, outcome: Outcome, turn: int) -> None:
        outcome.ready = await self._wait_until_ready()
        budget_ns = self._clock.monotonic_ns() + self._bounds.budget.ns
        await self._sentinels(outcome, budget_ns)
        await self._drain(outcome, budget_ns, turn)
        await self._dumps(await self._caught_up_statuses(outcome, budget_ns), turn)

    # --- D4

    async def _wait_until_ready(self) -> dict[str, bool]:
        """Wait until all groups are Ready; a replica that is still catching up at the deadline gets more time. Return
        for each group whether it is Ready."""
        deadline = self._clock.monotonic() + self._bounds.recover_within.s
        final_deadline = deadline + EXTENSION * self._bounds.recover_within.s
        ready_since: float | None = None
        smallest_lag: dict[str, int] = {}
        last_progress = 0.0  # when a group's lag was last smaller than ever before
        while True:
            statuses, masters = await asyncio.gather(self._cluster.statuses(), self._cluster.masters())
            reasons_by_group = {
                group.name: reasons_not_ready(group, self._cluster.members(group), statuses, masters)
                for group in self._topology.groups
            }
            for status in statuses.values():
                if self._held_back is not None and status.master and (own := self._topology.group_of(status.node)):
                    reasons_by_group[own.name] += tuple(await self._held_back(status))
            now = self._clock.monotonic()
            for group in self._topology.groups:
                lag = replication_lag(self._cluster.members(group), statuses)
                if lag is not None and lag < smallest_lag.get(group.name, lag + 1):
                    smallest_lag[group.name], last_progress = lag, now
            if any(reasons_by_group.values()):
                ready_since = None
            else:
                ready_since = now if ready_since is None else ready_since
            if ready_since is not None and now - ready_since >= self._bounds.ready_for.s:
                break
            stalled = now - last_progress >= STALLED * self._bounds.recover_within.s
            if ready_since is None and now >= deadline and (stalled or now >= final_deadline):
                break
            await asyncio.sleep(READY_POLL_S)
        stayed_ready = ready_since is not None and self._clock.monotonic() - ready_since >= self._bounds.ready_for.s
        for group in self._topology.groups:
            reasons = reasons_by_group[group.name] if not stayed_ready else ()
            problem = "; ".join(reasons) or (
                "" if stayed_ready else f"was not ready for {self._bounds.ready_for} without a break"
            )
            detail = problem or f"ready for {self._bounds.ready_for}"
            self._record.step("D4", group.name, stayed_ready or not problem, detail, self._cluster.excluded())
        return {group.name: stayed_ready or not reasons_by_group[group.name] for group in self._topology.groups}

    # --- D5 to D7

    async def _sentinels(self, outcome: Outcome, deadline_ns: int) -> None:
        # A group that never became Ready may still accept sentinels, but must not use up the time of the others.
        ready_queues = [queue for queue in self._topology.queues if outcome.ready.get(queue.group)]
        other_queues = [queue for queue in self._topology.queues if queue not in ready_queues]
        placed, missing = (
            await self._clients.place_sentinels(ready_queues, deadline_ns, self._counter) if ready_queues else ((), ())
        )
        if other_queues:
            short_deadline_ns = self._clock.monotonic_ns() + Duration.seconds(5).ns
            late_sentinels, late_missing = await self._clients.place_sentinels(
                other_queues, min(short_deadline_ns, deadline_ns), self._counter
            )
            placed, missing = (*placed, *late_sentinels), (*missing, *late_missing)
        self._counter += 1_000_000
        outcome.sentinels = {sentinel.queue: sentinel for sentinel in placed}
        for sentinel in placed:
            detail = f"sentinel at offset {sentinel.offset}, acknowledged {sentinel.ack}"
            self._record.step("D5", str(sentinel.queue), True, detail, self._cluster.excluded())
        for queue in missing:
            detail = "no sentinel was acknowledged in time"
            self._record.step("D5", str(queue), False, detail, self._cluster.excluded())

    async def _drain(self, outcome: Outcome, deadline_ns: int, turn: int) -> None:
        sentinels = tuple(outcome.sentinels.values())
        failed: set[Queue] = set(self._topology.queues) - set(outcome.sentinels)
        for round_number in (2 * turn - 1, 2 * turn):
            if sentinels:
                _, incomplete = await self._clients.drain(round_number, sentinels, deadline_ns)
                failed.update(incomplete)
        for queue in self._topology.queues:
            ok = queue not in failed
            detail = "read twice up to its sentinel" if ok else "was not read up to its sentinel"
            self._record.step("D6", str(queue), ok, detail, self._cluster.excluded())

    async def _caught_up_statuses(self, outcome: Outcome, deadline_ns: int) -> Mapping[str, NodeStatus]:
        """Wait until every replica of a Ready group has reached the highest log end that any of them reported in the
        first poll; return the newest statuses.

        A slave for which the master does not wait copies the sentinels a moment after they were acknowledged, and with
        SYNC_FLUSH any slave indexes them only after its sync. A follower in a group that elects its leader learns with
        the leader's next heartbeat that they are committed, and indexes them only then. A replica that does not answer
        is polled again, because the goal needs the answers of all. The replicas get as long as for becoming Ready,
        however little time the drain has left; after that they are dumped as they are.
        """
        deadline_ns = max(deadline_ns, self._clock.monotonic_ns() + self._bounds.recover_within.ns)
        ready = [group for group in self._topology.groups if outcome.ready.get(group.name)]
        first_ends: dict[str, int] = {}
        while True:
            statuses = await self._cluster.statuses()
            if ready and self._measured is not None:
                statuses = await self._measured(statuses)
            any_behind = False
            for group in ready:
                members = self._cluster.members(group)
                if not statuses.keys() >= set(members):
                    any_behind = True
                    continue
                highest = max((_final_end(statuses[node]) for node in members), default=0)
                lowest = min((_final_end(_up_to_index(statuses[node])) for node in members), default=0)
                any_behind |= lowest < first_ends.setdefault(group.name, highest)
            if not any_behind:
                caught_up = {node for group in ready for node in self._cluster.members(group)}
                return {node: _up_to_index(one) if node in caught_up else one for node, one in statuses.items()}
            if self._clock.monotonic_ns() >= deadline_ns:
                return statuses
            await asyncio.sleep(READY_POLL_S)

    async def _dumps(self, statuses: Mapping[str, NodeStatus], turn: int) -> None:
        for group in self._topology.groups:
            members = self._cluster.members(group)
            results = []
            for node in members:
                status = statuses.get(node)
                results.append(
                    (False, f"{node} does not answer")
                    if status is None
                    else await self._cluster.dump(group, status, turn)
                )
            ok = bool(results) and all(complete for complete, _ in results)
            self._record.step(
                "D7", group.name, ok, "; ".join(description for _, description in results), self._cluster.excluded()
            )

    # --- D9, D10

    async def _consume(self, outcome: Outcome) -> None:
        if not self._consumes:
            return
        deadline_ns = self._clock.monotonic_ns() + self._bounds.consume_within.ns
        goal = {queue: sentinel.offset + 1 for queue, sentinel in outcome.sentinels.items()}
        settled, description = await self._cluster.settle(goal, deadline_ns)
        self._step("D9", settled, description)
        outcome.behind = dict(await self._clients.consume_until(goal, deadline_ns))
        for queue in self._topology.queues:
            lag = outcome.behind.get(str(queue), 0)
            ok = lag == 0 and queue in goal
            detail = "consumed and committed" if ok else f"the consumer group lacks {lag}" if lag else "no sentinel"
            self._record.step("D9", str(queue), ok, detail, self._cluster.excluded())

    def _retention(self, statuses: Mapping[str, NodeStatus]) -> None:
        trimmed = []
        for node, status in statuses.items():
            for name, bounds in status.queues.items():
                if name.partition("@")[0] == self._topic() and int(bounds.get("min", 0)) > 0:
                    trimmed.append(f"{name} of {node} begins at {bounds.get('min')}")
        trimmed += [
            f"no replica of {group.name} reported the first offsets of its queues"
            for group in self._topology.groups
            if not any(node in statuses for node in self._cluster.members(group))
        ]
        self._step("D10", not trimmed, "; ".join(trimmed) or "nothing was trimmed")

    def _topic(self) -> str:
        return self._topology.queues[0].topic

    def _step(self, rule: str, ok: bool, detail: str) -> None:
        self._record.step(rule, EVERYTHING, ok, detail, self._cluster.excluded())


def render_step(rule: str, scope: str, ok: bool, detail: str) -> str:
    """Return one step as a line of the progress output."""
    scope_text = "" if scope == EVERYTHING else f", {scope}"
    return f"{STEPS[rule]}{scope_text}: {'' if ok else 'FAILED: '}{detail}"


def _up_to_index(status: NodeStatus) -> NodeStatus:
    """Return the status without the newest records of a master or slave, which it has not indexed yet."""
    return status if status.indexed_end is None else replace(status, end=min(status.end, status.indexed_end))


def _final_end(status: NodeStatus) -> int:
    """Return the end of the part of a replica's log that is final: the commit position it knows, or the log end in
    master/slave mode."""
    return status.end if status.raft is None else status.raft.commit
