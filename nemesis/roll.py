"""The fault roll: restarts nodes one after the other, perhaps with another version or other settings.

The restart of each node is a fault of its own in the history, with the id of the roll and a number: ``up.1``, ``up.2``.
The kind is declared in `roll_options`.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from nemesis.fault import Action, Done, FaultError, FaultRun, MissedError, Proof, Record, UnsupportedError, Verified
from nemesis.restart import Replacement, Restart
from nemesis.restarting import Change, Restarts
from nemesis.targets import BROKER_ROLES, resolve
from nemesis.waiting import roles_for
from nemesis.world import NodeState, Role, RoleReport, World

POLL_S = 0.1
STEADY_S = 1.0
"""The cluster must be healthy for so long before the next node is stopped."""
HELD_MOST_S = 120.0
"""So long a roll waits for the end of other faults, beyond the time that the cluster has for its recovery."""


async def _unrecorded(step: FaultRun, action: Action) -> Record:
    return await (step.inject() if action is Action.INJECT else step.heal())


@dataclass(frozen=True, slots=True)
class Surroundings:
    """What a roll needs of whoever carries out the faults."""

    run_and_record: Callable[[FaultRun, Action], Awaitable[Record]] = (
        _unrecorded  # injects or heals one step, and records that
    )
    has_other_faults: Callable[[], bool] = lambda: False
    is_stopped: Callable[[], bool] = lambda: False  # no further step may begin


@dataclass(frozen=True, slots=True)
class Pace:
    """When a roll stops and starts its nodes. None leaves a time to the cluster."""

    is_patient: bool = True
    down_s: float | None = None
    grace_s: float | None = None  # between the stop signal and SIGKILL
    settle_s: float = 0.0  # so long an impatient roll lets the replicas catch up
    starts_in_order: bool = False  # after a stop of all nodes


class Step(NamedTuple):
    """The restart of one node, with its records."""

    restart: Restart
    run: FaultRun


class RollStoppedError(Exception):
    """The roll cannot go on; the text says why."""


class Roll:
    """Stops and starts each target in turn. It is over when its injection is, so nothing is left to heal.

    A patient roll acts as an operator does: it waits until every replica has caught up, takes leaders last, and has
    them hand over. An impatient one acts as the rollout of a StatefulSet whose probe is a TCP connection: it takes the
    nodes from the last to the first, and goes on as soon as a port is open.
    """

    kind = "roll"
    permanent = True

    def __init__(self, asked: str, *, word: str, change: Change, pace: Pace) -> None:
        self.asked = asked
        self.surroundings = Surroundings()
        self._target_selector = word
        self._change = change
        self._pace = pace
        self._nodes: tuple[str, ...] = ()
        self._steps: list[Step] = []
        self._abort_reason = ""  # why it has stopped before its end

    async def inject(self, world: World, fault_id: str) -> Done:
        """Restart all targets, or stop at the first that does not come back. Raises FaultError if none was touched."""
        if (restarts := world.restarts) is None or world.endings is None:
            raise UnsupportedError("roll: these nodes cannot be restarted in order")
        async with world.ledger.roll_lock:
            node_starts: list[asyncio.Future[Record]] = []
            versions_before = {node: restarts.version(node) for node in world.processes.nodes()}
            try:
                await self._roll(world, restarts, fault_id, node_starts)
                await asyncio.gather(*node_starts)
                self._raise_if_a_step_failed()
            except RollStoppedError as stop:
                await asyncio.gather(*node_starts)
                self._abort_reason = str(stop)
            finally:
                for start in node_starts:
                    start.cancel()
        return self._summary(restarts, versions_before)

    def _summary(self, restarts: Restarts, versions: Mapping[str, str]) -> Done:
        """Return what the whole rolling restart did, with the times of its first shutdown.

        `versions` has each node's version from before. Raises MissedError if no node was stopped.
        """
        if not self._steps or (first_shutdown := self._steps[0].run.injected) is None:
            raise MissedError(self._abort_reason)
        restarted = [restart.node for restart, step in self._steps if _is_proven(step) and not restart.failure]
        evidence = {
            "nodes": list(self._nodes),
            "steps": [step.id for _, step in self._steps],
            "restarted": restarted,
            "patient": self._pace.is_patient,
            **self._change_evidence(restarts, versions),
        }
        what = f"restarted {', '.join(restarted) or 'no node'}"
        return Done(self._nodes, what, first_shutdown.t_done_ns, evidence, t_begun_ns=first_shutdown.t_begun_ns)

    async def prove_injected(self, world: World) -> Proof:
        """Every target was restarted, and each of these steps is proven."""
        del world
        return Proof.of(False, reason=self._abort_reason) if self._abort_reason else Proof.of(True)

    async def heal(self, world: World) -> Done:
        """Nothing to heal: each step has started its node again."""
        return Done((), "nothing to heal: each node was started again", world.now_ns())

    async def prove_healed(self, world: World) -> Proof:
        """Nothing was to be healed."""
        del world
        return Proof.of(True)

    async def _roll(
        self, world: World, restarts: Restarts, fault_id: str, node_starts: list[asyncio.Future[Record]]
    ) -> None:
        """Stop and start the targets one after the other. The future of each start is appended to `node_starts`.

        A patient roll waits for a healthy cluster after each node. Any other waits only for the node's port, so its
        futures may still be pending afterwards.
        """
        roles = await self._choose_nodes(world, restarts)
        remaining = list(self._nodes)
        while remaining:
            if self._pace.is_patient and self._steps:
                roles = await world.roles.roles()
            node = self._next_node(remaining, roles, restarts)
            await self._await_process(world, restarts, node)
            self._raise_if_a_step_failed()
            remaining.remove(node)
            step = await self._stop_node(world, restarts, fault_id, node)
            await asyncio.sleep(self._down_s(restarts))
            start = self._start_in_background(step, restarts, node_starts)
            await self._await_recovery(step.restart, start, restarts, remaining)

    def _next_node(self, remaining: Sequence[str], roles: Mapping[str, RoleReport], restarts: Restarts) -> str:
        """Return the remaining node that comes first in the restart order; among equals, the one listed last."""
        return min(
            reversed(remaining), key=lambda node: _restart_order(roles.get(node), self._pace.is_patient, restarts)
        )

    async def _stop_node(self, world: World, restarts: Restarts, fault_id: str, node: str) -> Step:
        """Shut one node down, and return its step of the rolling restart.

        Unless the roll has ``wait=port``, the node first hands its leadership to those that are restarted already.
        """
        successors = [step.restart.node for step in self._steps] if self._pace.is_patient else None
        step = self._new_step(world, restarts, fault_id, node, successors)
        run_and_record = self.surroundings.run_and_record
        await run_and_record(step.run, Action.INJECT)
        return step

    async def _await_recovery(
        self, restart: Restart, start: Awaitable[Record], restarts: Restarts, remaining: Sequence[str]
    ) -> None:
        """Wait until the next node may be stopped: for a healthy cluster, or with ``wait=port`` for an open port."""
        node = restart.node
        if self._pace.is_patient:
            await start
            self._raise_if_a_step_failed()
            if self._can_replicas_catch_up(restarts, remaining):
                await self._await_health(restarts, f"after the restart of {node} the cluster was not healthy", node)
        else:
            await restart.has_open_port.wait()
            if remaining and self._pace.settle_s:
                await self._let_replicas_catch_up(restarts)

    def _can_replicas_catch_up(self, restarts: Restarts, remaining: Sequence[str]) -> bool:
        """Return False if a leader has restarted with an empty store, and some `remaining` node has yet to lose its
        own. With its longer log, such a node cannot follow that leader."""
        has_empty_leader = any(restarts.leads_when_empty(step.restart.node) for step in self._steps)
        if not has_empty_leader:
            return True
        return not any(restarts.is_ephemeral(node) for node in remaining)

    async def _choose_nodes(self, world: World, restarts: Restarts) -> Mapping[str, RoleReport]:
        """Wait for a healthy cluster, store the nodes to restart in `_nodes`, and return the current roles."""
        await self._await_health(restarts, "the cluster was not healthy")
        roles = await roles_for(self._target_selector, world)
        self._nodes = _processes_among(world, roles, resolve(self._target_selector, roles, world.rng))
        return roles

    def _new_step(
        self, world: World, restarts: Restarts, fault_id: str, node: str, successors: Sequence[str] | None
    ) -> Step:
        """Create the restart of one node, append it to the roll's steps, and return it.

        `successors` are the nodes that should take over its leadership; None asks for no handover.
        """
        restart_class = Replacement if restarts.is_ephemeral(node) else Restart
        _target, _, options = self.asked.partition(",")
        restart = restart_class(node, options, self._change, successors, self._is_start_hindered, self._pace.grace_s)
        step_id = f"{fault_id}.{len(self._steps) + 1}"
        step = Step(restart, FaultRun(step_id, restart, world))
        self._steps.append(step)
        return step

    def _is_start_hindered(self) -> bool:
        return self.surroundings.has_other_faults()

    def _down_s(self, restarts: Restarts) -> float:
        return restarts.down_s if self._pace.down_s is None else self._pace.down_s

    def _start_in_background(
        self, step: Step, restarts: Restarts, node_starts: list[asyncio.Future[Record]]
    ) -> asyncio.Future[Record]:
        """Start a stopped node in the background. Return the future of that start, and append it to `node_starts`."""
        start = asyncio.ensure_future(self._start_node(step.run, restarts, step.restart.node))
        node_starts.append(start)
        # Even a failed start must wake those that wait for the port.
        start.add_done_callback(lambda _: step.restart.has_open_port.set())
        return start

    async def _let_replicas_catch_up(self, restarts: Restarts) -> None:
        """Wait until all replicas have caught up, at most for the time of the option ``settle``."""
        target_offsets: dict[str, int] = {}
        limit_s = min(self._pace.settle_s, restarts.recover_s)
        await self._await_no_obstacles(limit_s, lambda: restarts.obstacles(target_offsets), min(STEADY_S, limit_s))

    async def _start_node(self, step: FaultRun, restarts: Restarts, node: str) -> Record:
        """Start a stopped node, and return the record of that. A leader that returns empty gets its topic again."""
        run_and_record = self.surroundings.run_and_record
        record = await run_and_record(step, Action.HEAL)
        if record.verified is Verified.TRUE and restarts.leads_when_empty(node):
            await restarts.restore_topic(node)
        return record

    def _raise_if_a_step_failed(self) -> None:
        """Raise RollStoppedError if a node has not come back, or if a finished restart could not be verified."""
        for restart, step in self._steps:
            if restart.failure:
                raise RollStoppedError(restart.failure)
            if step.healed is not None and not _is_proven(step):
                raise RollStoppedError(f"the restart of {restart.node} is not proven: {_failure_reasons(step)}")

    async def _await_health(self, restarts: Restarts, complaint: str, restarted: str = "") -> None:
        """Wait until all nodes answer and all replicas have caught up. A roll with ``wait=port`` skips this.

        At the timeout, raise RollStoppedError with `complaint`, the reasons, and a log line of the node `restarted`.
        """
        if not self._pace.is_patient:
            return
        target_offsets: dict[str, int] = {}
        obstacles = await self._await_no_obstacles(
            restarts.recover_s, lambda: restarts.obstacles(target_offsets), STEADY_S
        )
        if obstacles:
            line = restarts.complaint(restarted) if restarted else ""
            logged = f"; the log of {restarted} says: {line}" if line else ""
            raise RollStoppedError(f"{complaint} within {restarts.recover_s:g} s: {'; '.join(obstacles)}{logged}")

    async def _await_process(self, world: World, restarts: Restarts, node: str) -> None:
        """Wait until the node runs, since another fault may hold it."""

        async def obstacles() -> list[str]:
            state = world.processes.state(node)
            return [] if state is NodeState.RUNNING else [f"{node} is {state.value}"]

        if found := await self._await_no_obstacles(restarts.recover_s, obstacles, steady_s=0.0):
            raise RollStoppedError(found[0])

    async def _await_no_obstacles(
        self, limit_s: float, obstacles: Callable[[], Awaitable[Sequence[str]]], steady_s: float
    ) -> Sequence[str]:
        """Poll `obstacles`, the reasons not to go on, until there has been none for ``steady_s``; then return nothing.

        After ``limit_s``, which other active faults extend, return the remaining ones. Raises RollStoppedError if the
        load is stopped.
        """
        now = asyncio.get_running_loop().time
        deadline = now() + limit_s
        latest_deadline = deadline + HELD_MOST_S
        clear_since = None
        while not self.surroundings.is_stopped():
            current_obstacles = await obstacles()
            if not current_obstacles:
                clear_since = now() if clear_since is None else clear_since
                if now() - clear_since >= steady_s:
                    return ()
            else:
                clear_since = None
                if self.surroundings.has_other_faults():
                    deadline = min(now() + limit_s, latest_deadline)
                if now() >= deadline:
                    return current_obstacles
            await asyncio.sleep(POLL_S)
        raise RollStoppedError("the load was stopped")

    def _change_evidence(self, restarts: Restarts, versions_before: Mapping[str, str]) -> dict[str, object]:
        """Return from which version to which the roll led, which settings it changed, and what no node reported."""
        evidence: dict[str, object] = {"settings": self._change.shown_settings} if self._change.settings else {}
        unreported_settings = {name for step in self._steps for name in step.restart.untold} - {"version"}
        if unreported_settings:
            evidence["untold"] = sorted(unreported_settings)
        return evidence | self._version_evidence(restarts, versions_before)

    def _version_evidence(self, restarts: Restarts, versions_before: Mapping[str, str]) -> dict[str, object]:
        """Describe the upgrade or downgrade of the first node whose version has changed; empty if none has."""
        for step in self._steps:
            old_version = versions_before[step.restart.node]
            new_version = step.restart.version
            if new_version and new_version != old_version:
                return {
                    "unsupported": restarts.why_unsupported(old_version, new_version),
                    "final_step": restarts.final_step,
                    "previous": old_version,
                    "version": new_version,
                }
        return {}


def _is_proven(step: FaultRun) -> bool:
    return all(record is not None and record.verified is Verified.TRUE for record in (step.injected, step.healed))


def _failure_reasons(step: FaultRun) -> str:
    """Return the distinct reasons in the evidence of a node's shutdown and start, joined by semicolons."""
    records = [record for record in (step.injected, step.healed) if record is not None]
    reasons = [str(record.evidence["reason"]) for record in records if "reason" in record.evidence]
    return "; ".join(dict.fromkeys(reasons))


def _processes_among(world: World, roles: Mapping[str, RoleReport], names: Sequence[str]) -> tuple[str, ...]:
    """Return the targets that are nodes of the cluster. Raises FaultError if none is."""
    nodes = tuple(
        name
        for name in names
        if roles[name].role is not Role.CLIENT
        and world.processes.state(name) not in (NodeState.ABSENT, NodeState.DESTROYED)
    )
    if not nodes:
        raise FaultError(f"{', '.join(names)}: no node of the cluster that could be restarted")
    return nodes


def stage_of(report: RoleReport) -> int:
    """Return 0 for roles that brokers depend on, such as controllers and name servers, 1 for brokers, 2 for proxies."""
    if report.role in BROKER_ROLES:
        return 1
    return 2 if report.role is Role.PROXY else 0


def _restart_order(report: RoleReport | None, is_patient: bool, restarts: Restarts) -> tuple[int, int]:
    """Return a node's sort key in a rolling restart: the stage of its role, and its rank within that stage.

    Only a patient roll, which hands leadership over, ranks the nodes: those that lead the fewest groups come first.
    """
    if report is None:
        return 0, 0
    stage = stage_of(report)
    if not is_patient:
        return stage, 0
    if restarts.leads_when_empty(report.node):
        return stage, -1  # before its followers, which could not follow an empty leader with their longer logs
    led_partitions = sum(part.role is Role.MASTER for part in report.parts)
    return stage, led_partitions or int(report.role is Role.MASTER)
