"""The fault roll: restarts nodes one after the other, perhaps with another version or other settings.

The restart of each node is a fault of its own in the history, with the id of the roll and a number: ``up.1``, ``up.2``.
The kind is declared in `roll_options`.
"""

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import NamedTuple

from nemesis.fault import (
    Action,
    Done,
    FaultError,
    FaultRun,
    MissedError,
    Proof,
    Record,
    Surroundings,
    UnsupportedError,
    Verified,
)
from nemesis.injectors.planned_restarts import Change, Restarts
from nemesis.restarts.restart import Replacement, Restart
from nemesis.targets import BROKER_ROLES, resolve
from nemesis.waiting import roles_for
from nemesis.world import NodeState, Role, RoleReport, World

POLL_S = 0.1
MIN_HEALTHY_PERIOD_S = 1.0
"""The cluster must be healthy for so long before the next node is stopped."""
MAX_EXTENSION_S = 120.0
"""How far other active faults can postpone the deadline for the cluster's recovery."""


@dataclass(frozen=True, slots=True)
class Pace:
    """When a roll stops and starts its nodes. None leaves a time to the cluster."""

    is_patient: bool = True
    hands_over: bool = True  # False: even a patient roll only sends SIGTERM
    down_s: float | None = None
    grace_s: float | None = None  # between the stop signal and SIGKILL
    settle_s: float = 0.0  # so long an impatient roll lets the replicas catch up
    starts_in_order: bool = False  # after a stop of all nodes


class Step(NamedTuple):
    """The restart of one node, with its records."""

    restart: Restart
    run: FaultRun

    @property
    def has_succeeded(self) -> bool:
        """Whether the node's shutdown and start are proven, and it needed no rollback."""
        return _is_proven(self.run) and not self.restart.failure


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
        """Prepare a rolling restart of the nodes that `word` selects, such as "brokers".

        `change` has their new version and settings, and `pace` the waits between them. `asked` is the fault's text for
        the history.
        """
        self.asked = asked
        # Callbacks that record steps and report other faults. The fault scheduler replaces these defaults.
        self.surroundings = Surroundings()
        self._target_selector = word
        self._change = change
        self._pace = pace
        self._nodes: tuple[str, ...] = ()
        self._node_restarts: list[Step] = []
        self._start_tasks: list[asyncio.Future[Record]] = []
        self._abort_reason = ""  # why it has stopped before its end

    async def inject(self, world: World, fault_id: str) -> Done:
        """Restart all targets, or stop at the first that does not come back. Raises FaultError if none was touched."""
        restarts = world.restarts
        can_shut_down = world.endings is not None
        if restarts is None or not can_shut_down:
            raise UnsupportedError("roll: these nodes cannot be restarted in order")
        async with world.ledger.roll_lock:
            versions_before = {node: restarts.version(node) for node in world.processes.nodes()}
            await self._roll_or_abort(world, restarts, fault_id)
        return self._summary(restarts, versions_before)

    async def _roll_or_abort(self, world: World, restarts: Restarts, fault_id: str) -> None:
        """Restart the nodes, and wait until every start has finished. If the roll cannot go on, store the reason."""
        try:
            await self._roll(world, restarts, fault_id)
            await asyncio.gather(*self._start_tasks)
            self._raise_if_a_step_failed()
        except RollStoppedError as stop:
            await asyncio.gather(*self._start_tasks)
            self._abort_reason = str(stop)
        finally:
            for task in self._start_tasks:  # they are pending only after a cancellation or an unexpected error
                task.cancel()

    def _summary(self, restarts: Restarts, versions: Mapping[str, str]) -> Done:
        """Return what the whole rolling restart did, with the times of its first shutdown.

        `versions` has each node's version from before. Raises MissedError if no node was stopped.
        """
        first_shutdown = self._first_shutdown()
        succeeded_nodes = [step.restart.node for step in self._node_restarts if step.has_succeeded]
        return Done(
            targets=self._nodes,
            what=f"restarted {', '.join(succeeded_nodes) or 'no node'}",
            evidence=self._progress_evidence(succeeded_nodes) | self._change_evidence(restarts, versions),
            t_begun_ns=first_shutdown.t_begun_ns,
            t_done_ns=first_shutdown.t_done_ns,
        )

    def _first_shutdown(self) -> Record:
        """Return the record of the first node's shutdown (its "injection"). Raises MissedError if there was none."""
        shutdown = self._node_restarts[0].run.injected if self._node_restarts else None
        if shutdown is None:
            raise MissedError(self._abort_reason)
        return shutdown

    def _progress_evidence(self, succeeded_nodes: list[str]) -> dict[str, object]:
        """Return for the history which nodes the roll was to restart, and how far it came."""
        return {
            "nodes": list(self._nodes),
            "steps": [step.run.id for step in self._node_restarts],
            "restarted": succeeded_nodes,
            "patient": self._pace.is_patient,  # whether it waited for a healthy cluster between the nodes
        }

    async def prove_injected(self, world: World) -> Proof:
        """Return success unless the rolling restart was aborted. Each node's restart has been verified already."""
        del world
        return Proof.of(False, reason=self._abort_reason) if self._abort_reason else Proof.of(True)

    async def heal(self, world: World) -> Done:
        """Nothing to heal: each step has started its node again."""
        return Done((), "nothing to heal: each node was started again", world.now_ns())

    async def prove_healed(self, world: World) -> Proof:
        """Return success, since a rolling restart starts its nodes itself and leaves no healing to verify."""
        del world
        return Proof.of(True)

    async def _roll(self, world: World, restarts: Restarts, fault_id: str) -> None:
        """Choose the targets, and restart them one after the other."""
        self._nodes, roles = await self._choose_nodes(world, restarts)
        remaining = list(self._nodes)
        while remaining:
            node = self._next_node(remaining, roles, restarts)
            remaining.remove(node)
            await self._restart_node(world, restarts, fault_id, node, remaining)
            if remaining and self._pace.is_patient:  # this mode restarts leaders last, and they may have changed
                roles = await world.roles.roles()

    async def _restart_node(
        self, world: World, restarts: Restarts, fault_id: str, node: str, remaining: Sequence[str]
    ) -> None:
        """Stop one node, start it again, and wait until the next of the `remaining` nodes may be stopped.

        A patient rolling restart waits for a healthy cluster. Otherwise the node's open port suffices.
        """
        await self._await_process(world, restarts, node)  # another fault may have killed or paused it
        self._raise_if_a_step_failed()
        step = await self._stop_node(world, restarts, fault_id, node)
        await asyncio.sleep(self._down_s(restarts))
        start_task = self._start_in_background(step, restarts)
        if self._pace.is_patient:
            await start_task
            await self._await_recovery(node, restarts, remaining)
        else:
            await self._await_open_port(step, restarts, is_last=not remaining)

    def _next_node(self, remaining: Sequence[str], roles: Mapping[str, RoleReport], restarts: Restarts) -> str:
        """Return the node to restart next: controllers and name servers first, then brokers, then proxies.

        A careful (`is_patient`) restart takes leaders last. Ties go from the last node to the first, as in a Kubernetes
        StatefulSet.
        """
        return min(
            reversed(remaining),
            key=lambda node: _restart_order(roles.get(node), restarts, leaders_last=self._pace.is_patient),
        )

    async def _stop_node(self, world: World, restarts: Restarts, fault_id: str, node: str) -> Step:
        """Shut one node down, and return its step of the rolling restart.

        A careful (`is_patient`) rolling restart passes the already restarted nodes as `successors`. The shutdown then
        first hands the node's leadership to them.
        """
        restarted_nodes = [step.restart.node for step in self._node_restarts]
        step = self._new_step(
            world, restarts, fault_id, node, successors=restarted_nodes if self._pace.is_patient else None
        )
        await self._shut_down(step)
        return step

    async def _shut_down(self, step: Step) -> None:
        """Stop a step's node. The history records that as the injection of a fault, which the node's start heals."""
        await self.surroundings.run_and_record(step.run, Action.INJECT)

    async def _await_recovery(self, node: str, restarts: Restarts, remaining: Sequence[str]) -> None:
        """Wait until the cluster is healthy after the restart of `node`. Raises RollStoppedError at the timeout.

        Do not wait if replication cannot resume until the `remaining` nodes are restarted, too.
        """
        self._raise_if_a_step_failed()
        if not self._is_replication_blocked(restarts, remaining):
            error_text = f"after the restart of {node} the cluster was not healthy"
            await self._await_health(restarts, error_text, quote_log_of=node)

    async def _await_open_port(self, step: Step, restarts: Restarts, *, is_last: bool) -> None:
        """Wait for the node's port. With the option ``settle``, then let replicas catch up before the next node."""
        await step.restart.has_open_port.wait()
        if self._pace.settle_s and not is_last:
            await self._let_replicas_catch_up(restarts)

    def _is_replication_blocked(self, restarts: Restarts, not_yet_restarted: Sequence[str]) -> bool:
        """Return whether replication cannot resume until more nodes are restarted.

        A statically configured leader with ephemeral storage (`leads_when_empty`) restarts with an empty log. Its
        followers are then ahead of it, and cannot follow until their own restart wipes their ephemeral storage.
        """
        has_empty_leader = any(restarts.leads_when_empty(step.restart.node) for step in self._node_restarts)
        return has_empty_leader and any(restarts.is_ephemeral(node) for node in not_yet_restarted)

    async def _choose_nodes(self, world: World, restarts: Restarts) -> tuple[tuple[str, ...], Mapping[str, RoleReport]]:
        """Return the nodes to restart, and each node's role. With ``wait=caught-up``, first await a healthy cluster."""
        if self._pace.is_patient:
            await self._await_health(restarts, error_text="the cluster was not healthy")
        roles = await roles_for(self._target_selector, world)
        selected = resolve(self._target_selector, roles, world.rng)
        return _restartable_nodes(world, roles, selected), roles

    def _new_step(
        self, world: World, restarts: Restarts, fault_id: str, node: str, successors: Sequence[str] | None
    ) -> Step:
        """Create the restart of one node, append it to the roll's steps, and return it.

        `successors` are the nodes that should take over its leadership; None asks for no handover.
        """
        # A `Replacement` also deletes the node's data, as when a pod is replaced.
        restart_class = Replacement if restarts.is_ephemeral(node) else Restart
        _target, _, options = self.asked.partition(",")  # as in "brokers,down=5s"; they label the step
        restart = restart_class(
            node,
            options,
            self._change,
            successors,
            self._is_start_hindered,
            self._pace.grace_s,
            hands_over=self._pace.hands_over,
        )
        step_id = f"{fault_id}.{len(self._node_restarts) + 1}"
        step = Step(restart, FaultRun(step_id, restart, world))  # `FaultRun` runs and verifies the restart
        self._node_restarts.append(step)
        return step

    def _is_start_hindered(self) -> bool:
        """Return whether another fault is active, which excuses a slow start of a node."""
        return self.surroundings.has_other_faults()

    def _down_s(self, restarts: Restarts) -> float:
        """Return how many seconds each node stays down: the option ``down``, or else the cluster's default."""
        return restarts.down_s if self._pace.down_s is None else self._pace.down_s

    def _start_in_background(self, step: Step, restarts: Restarts) -> asyncio.Future[Record]:
        """Start a stopped node in the background. Return the future of that start, and append it to `_start_tasks`."""
        start = asyncio.ensure_future(self._start_node(step.run, restarts, step.restart.node))
        self._start_tasks.append(start)
        # Even a failed start must wake those that wait for the port.
        start.add_done_callback(lambda _: step.restart.has_open_port.set())
        return start

    async def _let_replicas_catch_up(self, restarts: Restarts) -> None:
        """Wait until all nodes have answered, and no replica has lagged, for `steady_s` seconds in a row.

        Give up silently after the option ``settle`` or the cluster's recovery timeout, whichever is shorter.
        """
        limit_s = min(self._pace.settle_s, restarts.recover_s)
        await self._await_no_problems(limit_s, _new_health_check(restarts), steady_s=min(MIN_HEALTHY_PERIOD_S, limit_s))

    async def _start_node(self, shutdown: FaultRun, restarts: Restarts, node: str) -> Record:
        """Start a stopped node, and return the record of that.

        A statically configured leader with ephemeral storage (`leads_when_empty`) has lost the topic by its restart, so
        the topic is created again.
        """
        start_record = await self.surroundings.run_and_record(shutdown, Action.HEAL)  # the start heals the shutdown
        is_back_as_empty_leader = start_record.verified is Verified.TRUE and restarts.leads_when_empty(node)
        if is_back_as_empty_leader:
            await restarts.restore_topic(node)
        return start_record

    def _raise_if_a_step_failed(self) -> None:
        """Raise RollStoppedError if a node has not come back, or if a finished restart could not be verified."""
        for restart, step in self._node_restarts:
            if restart.failure:
                raise RollStoppedError(restart.failure)
            if step.healed is not None and not _is_proven(step):
                raise RollStoppedError(f"the restart of {restart.node} is not proven: {_failure_reasons(step)}")

    async def _await_health(self, restarts: Restarts, error_text: str, quote_log_of: str = "") -> None:
        """Wait until all nodes answer and all replicas have caught up. Raises RollStoppedError at the timeout."""
        timeout_s = restarts.recover_s
        problems = await self._await_no_problems(timeout_s, _new_health_check(restarts), steady_s=MIN_HEALTHY_PERIOD_S)
        if problems:
            log_quote = _log_quote(restarts, quote_log_of) if quote_log_of else ""
            raise RollStoppedError(f"{error_text} within {timeout_s:g} s: {'; '.join(problems)}{log_quote}")

    async def _await_process(self, world: World, restarts: Restarts, node: str) -> None:
        """Wait until the node runs; another fault may have killed or paused it. Raises RollStoppedError."""

        async def obstacles() -> list[str]:
            state = world.processes.state(node)
            return [] if state is NodeState.RUNNING else [f"{node} is {state.value}"]

        if found := await self._await_no_problems(restarts.recover_s, obstacles, steady_s=0.0):
            raise RollStoppedError(found[0])

    async def _await_no_problems(
        self, limit_s: float, list_problems: Callable[[], Awaitable[Sequence[str]]], steady_s: float
    ) -> Sequence[str]:
        """Poll until there have been no problems, such as lagging replicas, for `steady_s` seconds. Then return ().

        If there are still problems after `limit_s`, return them. Raises RollStoppedError if the test's load is stopped.
        """
        now = asyncio.get_running_loop().time
        deadline = now() + limit_s
        hard_deadline = deadline + MAX_EXTENSION_S  # other faults cannot extend the wait beyond this
        healthy_since = None
        while not self.surroundings.is_stopped():
            problems = await list_problems()
            if not problems:
                healthy_since = now() if healthy_since is None else healthy_since
                if now() - healthy_since >= steady_s:
                    return ()
            else:
                healthy_since = None
                if self.surroundings.has_other_faults():  # they may be the cause, so restart the timeout
                    deadline = min(now() + limit_s, hard_deadline)
                if now() >= deadline:
                    return problems
            await asyncio.sleep(POLL_S)
        raise RollStoppedError("the load was stopped")

    def _change_evidence(self, restarts: Restarts, versions_before: Mapping[str, str]) -> dict[str, object]:
        """Describe for the history the version and settings that the rolling restart has changed.

        "untold" lists the settings that could not be verified, since a node cannot report them.
        """
        evidence: dict[str, object] = {"settings": self._change.shown_settings} if self._change.settings else {}
        unreported_settings = {name for step in self._node_restarts for name in step.restart.untold} - {"version"}
        if unreported_settings:
            evidence["untold"] = sorted(unreported_settings)
        return evidence | self._version_evidence(restarts, versions_before)

    def _version_evidence(self, restarts: Restarts, versions_before: Mapping[str, str]) -> dict[str, object]:
        """Describe the upgrade or downgrade of the first node whose version has changed; empty if none has."""
        for step in self._node_restarts:
            old_version = versions_before[step.restart.node]
            new_version = step.restart.version
            if new_version and new_version != old_version:
                return {
                    "unsupported": restarts.why_unsupported(old_version, new_version),  # a reason, if there is one
                    "final_step": restarts.final_step,  # the system's step that finalizes an upgrade, if any
                    "previous": old_version,
                    "version": new_version,
                }
        return {}


def _new_health_check(restarts: Restarts) -> Callable[[], Awaitable[Sequence[str]]]:
    """Return a function that lists the silent nodes and lagging replicas. Use a new one for each wait."""
    offsets_to_reach: dict[str, int] = {}  # the first call fills it, so that new messages do not move the goal
    return partial(restarts.obstacles, offsets_to_reach)


def _log_quote(restarts: Restarts, node: str) -> str:
    """Return the end of an error message that quotes a complaint from a node's log; empty if it has none."""
    line = restarts.complaint(node)
    return f"; the log of {node} says: {line}" if line else ""


def _is_proven(step: FaultRun) -> bool:
    """Return whether both the shutdown (`injected`) and the start (`healed`) of a node were verified."""
    return all(record is not None and record.verified is Verified.TRUE for record in (step.injected, step.healed))


def _failure_reasons(step: FaultRun) -> str:
    """Return the distinct reasons in the evidence of a node's shutdown and start, joined by semicolons."""
    records = [record for record in (step.injected, step.healed) if record is not None]
    reasons = [str(record.evidence["reason"]) for record in records if "reason" in record.evidence]
    return "; ".join(dict.fromkeys(reasons))


def _restartable_nodes(world: World, roles: Mapping[str, RoleReport], names: Sequence[str]) -> tuple[str, ...]:
    """Return those of `names` that can be restarted: no clients, and no destroyed or never started nodes.

    Raises FaultError if none remains.
    """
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


def _restart_order(report: RoleReport | None, restarts: Restarts, *, leaders_last: bool) -> tuple[int, int]:
    """Return a node's sort key in a rolling restart: controllers, brokers, proxies, and optionally leaders last."""
    if report is None:
        return 0, 0
    rank = _leadership_rank(report, restarts) if leaders_last else 0
    return stage_of(report), rank


def _leadership_rank(report: RoleReport, restarts: Restarts) -> int:
    """Return a node's sort key in a rolling restart, lowest first: the number of partitions that it leads.

    Exception: a statically configured leader that loses its data at a restart (`leads_when_empty`) goes first. Its
    followers are then ahead of its empty log, and can follow it only after their own restart.
    """
    if restarts.leads_when_empty(report.node):
        return -1
    led_partitions = sum(partition.role is Role.MASTER for partition in report.parts)
    if led_partitions:
        return led_partitions
    return 1 if report.role is Role.MASTER else 0  # as in a system without partitions
