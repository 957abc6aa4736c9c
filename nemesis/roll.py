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

    half: Callable[[FaultRun, Action], Awaitable[Record]] = _unrecorded  # injects or heals one step, and records that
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
        self._word = word
        self._change = change
        self._pace = pace
        self._nodes: tuple[str, ...] = ()
        self._steps: list[Step] = []
        self._reason = ""  # why it has stopped before its end

    async def inject(self, world: World, fault_id: str) -> Done:
        """Restart all targets, or stop at the first that does not come back. Raises FaultError if none was touched."""
        if (restarts := world.restarts) is None or world.endings is None:
            raise UnsupportedError("roll: these nodes cannot be restarted in order")
        async with world.ledger.roll_lock:
            healings: list[asyncio.Future[Record]] = []
            versions = {node: restarts.version(node) for node in world.processes.nodes()}
            try:
                await self._roll(world, restarts, fault_id, healings)
                await asyncio.gather(*healings)
                self._refuse_failed_steps()
            except RollStoppedError as stop:
                await asyncio.gather(*healings)
                self._reason = str(stop)
            finally:
                for healing in healings:
                    healing.cancel()
        if not self._steps or (first := self._steps[0][1].injected) is None:
            raise MissedError(self._reason)
        restarted = [restart.node for restart, step in self._steps if _is_proven(step) and not restart.failure]
        evidence = {
            "nodes": list(self._nodes),
            "steps": [step.id for _, step in self._steps],
            "restarted": restarted,
            "patient": self._pace.is_patient,
            **self._change_evidence(restarts, versions),
        }
        what = f"restarted {', '.join(restarted) or 'no node'}"
        return Done(self._nodes, what, first.t_done_ns, evidence, t_begun_ns=first.t_begun_ns)

    async def prove_injected(self, world: World) -> Proof:
        """Every target was restarted, and each of these steps is proven."""
        del world
        return Proof.of(False, reason=self._reason) if self._reason else Proof.of(True)

    async def heal(self, world: World) -> Done:
        """Nothing to heal: each step has started its node again."""
        return Done((), "nothing to heal: each node was started again", world.now_ns())

    async def prove_healed(self, world: World) -> Proof:
        """Nothing was to be healed."""
        del world
        return Proof.of(True)

    async def _roll(
        self, world: World, restarts: Restarts, fault_id: str, healings: list[asyncio.Future[Record]]
    ) -> None:
        """Begin all steps. The healings of an impatient roll may still be waiting for their proofs afterwards."""
        roles = await self._choose_nodes(world, restarts)
        remaining = list(self._nodes)
        while remaining:
            if self._pace.is_patient and self._steps:
                roles = await world.roles.roles()
            node = min(reversed(remaining), key=lambda node: _place(roles.get(node), self._pace.is_patient, restarts))
            await self._await_process(world, restarts, node)
            self._refuse_failed_steps()
            remaining.remove(node)
            successors = [restart.node for restart, _ in self._steps] if self._pace.is_patient else None
            step = self._new_step(world, restarts, fault_id, node, successors)
            await self.surroundings.half(step.run, Action.INJECT)
            await asyncio.sleep(self._down_s(restarts))
            healing = self._begin_healing(step, restarts, healings)
            if self._pace.is_patient:
                await healing
                self._refuse_failed_steps()
                has_empty_leader = any(restarts.leads_when_empty(done.node) for done, _ in self._steps)
                if not (has_empty_leader and any(map(restarts.is_ephemeral, remaining))):  # else none can catch up
                    await self._await_health(restarts, f"after the restart of {node} the cluster was not healthy", node)
            else:
                await step.restart.has_open_port.wait()
                if remaining and self._pace.settle_s:
                    await self._settle(restarts)

    async def _choose_nodes(self, world: World, restarts: Restarts) -> Mapping[str, RoleReport]:
        """Resolve the targets, and return the roles at that moment."""
        await self._await_health(restarts, "the cluster was not healthy")
        roles = await roles_for(self._word, world)
        self._nodes = _processes_among(world, roles, resolve(self._word, roles, world.rng))
        return roles

    def _new_step(
        self, world: World, restarts: Restarts, fault_id: str, node: str, successors: Sequence[str] | None
    ) -> Step:
        kind = Replacement if restarts.is_ephemeral(node) else Restart
        options = self.asked.partition(",")[2]
        restart = kind(node, options, self._change, successors, self._is_start_hindered, self._pace.grace_s)
        self._steps.append(Step(restart, FaultRun(f"{fault_id}.{len(self._steps) + 1}", restart, world)))
        return self._steps[-1]

    def _is_start_hindered(self) -> bool:
        return self.surroundings.has_other_faults()

    def _down_s(self, restarts: Restarts) -> float:
        return restarts.down_s if self._pace.down_s is None else self._pace.down_s

    def _begin_healing(
        self, step: Step, restarts: Restarts, healings: list[asyncio.Future[Record]]
    ) -> asyncio.Future[Record]:
        """Start a node. Nobody goes on waiting for its port once that has failed."""
        healings.append(healing := asyncio.ensure_future(self._heal_step(step.run, restarts, step.restart.node)))
        healing.add_done_callback(lambda _: step.restart.has_open_port.set())
        return healing

    async def _settle(self, restarts: Restarts) -> None:
        goals: dict[str, int] = {}
        limit_s = min(self._pace.settle_s, restarts.recover_s)
        await self._await(limit_s, lambda: restarts.obstacles(goals), min(STEADY_S, limit_s))

    async def _heal_step(self, step: FaultRun, restarts: Restarts, node: str) -> Record:
        record = await self.surroundings.half(step, Action.HEAL)
        if record.verified is Verified.TRUE and restarts.leads_when_empty(node):
            await restarts.restore_topic(node)
        return record

    def _refuse_failed_steps(self) -> None:
        for restart, step in self._steps:
            if restart.failure:
                raise RollStoppedError(restart.failure)
            if step.healed is not None and not _is_proven(step):
                records = (record for record in (step.injected, step.healed) if record is not None)
                reasons = dict.fromkeys(str(one.evidence["reason"]) for one in records if "reason" in one.evidence)
                raise RollStoppedError(f"the restart of {restart.node} is not proven: {'; '.join(reasons)}")

    async def _await_health(self, restarts: Restarts, complaint: str, restarted: str = "") -> None:
        if not self._pace.is_patient:
            return
        goals: dict[str, int] = {}
        if obstacles := await self._await(restarts.recover_s, lambda: restarts.obstacles(goals), STEADY_S):
            line = restarts.complaint(restarted) if restarted else ""
            logged = f"; the log of {restarted} says: {line}" if line else ""
            raise RollStoppedError(f"{complaint} within {restarts.recover_s:g} s: {'; '.join(obstacles)}{logged}")

    async def _await_process(self, world: World, restarts: Restarts, node: str) -> None:
        """Wait until the node runs, since another fault may hold it."""

        async def obstacles() -> list[str]:
            state = world.processes.state(node)
            return [] if state is NodeState.RUNNING else [f"{node} is {state.value}"]

        if found := await self._await(restarts.recover_s, obstacles, 0.0):
            raise RollStoppedError(found[0])

    async def _await(
        self, limit_s: float, obstacles: Callable[[], Awaitable[Sequence[str]]], steady_s: float
    ) -> Sequence[str]:
        """Wait until there has been no obstacle for ``steady_s``; return the last ones if the time runs out."""
        now = asyncio.get_running_loop().time
        deadline = now() + limit_s
        latest = deadline + HELD_MOST_S
        free_since = None
        while not self.surroundings.is_stopped():
            if not (found := await obstacles()):
                free_since = now() if free_since is None else free_since
                if now() - free_since >= steady_s:
                    return ()
            else:
                free_since = None
                if self.surroundings.has_other_faults():
                    deadline = min(now() + limit_s, latest)
                if now() >= deadline:
                    return found
            await asyncio.sleep(POLL_S)
        raise RollStoppedError("the load was stopped")

    def _change_evidence(self, restarts: Restarts, versions: Mapping[str, str]) -> dict[str, object]:
        """Return from which version to which the roll led, which settings it changed, and what no node reported."""
        evidence: dict[str, object] = {"settings": self._change.shown_settings} if self._change.settings else {}
        if untold := sorted({name for restart, _ in self._steps for name in restart.untold if name != "version"}):
            evidence["untold"] = untold
        for restart, _ in self._steps:
            if (previous := versions[restart.node]) != restart.version and restart.version:
                unsupported = restarts.why_unsupported(previous, restart.version)
                evidence |= {"unsupported": unsupported, "final_step": restarts.final_step}
                return evidence | {"previous": previous, "version": restart.version}
        return evidence


def _is_proven(step: FaultRun) -> bool:
    return all(record is not None and record.verified is Verified.TRUE for record in (step.injected, step.healed))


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
    return 1 if report.role in BROKER_ROLES else 2 if report.role is Role.PROXY else 0


def _place(report: RoleReport | None, is_patient: bool, restarts: Restarts) -> tuple[int, int]:
    """Return the key by which nodes are ordered. Within a stage, a patient roll takes those first that lead least.

    A leader that returns empty comes before its followers, which could not follow it with their longer logs.
    """
    if report is None:
        return 0, 0
    stage = stage_of(report)
    led = sum(part.role is Role.MASTER for part in report.parts) or report.role is Role.MASTER
    if not is_patient:
        return stage, 0
    return stage, -1 if restarts.leads_when_empty(report.node) else led
