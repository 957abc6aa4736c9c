"""One step of a roll: the orderly end of one node, and its start with or without a change."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import replace

from nemesis.fault import Done, Proof
from nemesis.process import await_port
from nemesis.restarting import Change, Handover, Reported, Restarts
from nemesis.world import GracefulTermination, LeverError, NodeState, PortState, World

CONNECT_S = 0.2
"""A port that does not refuse a connection within this time is open."""
ASK_PAUSE_S = 0.2
HELD_MOST_S = 120.0
"""So long the start of a node may wait for the end of other faults."""
EPHEMERAL_STEP = "store=ephemeral"
"""Marks the step of a roll that deletes a store. It follows from the cluster, so no plan writes it."""


class Restart:
    """Its injection ends the node, and its healing starts it. A node that does not start with a change is started
    without it, as an operator would, so that its messages can be read.

    ``successors`` are the nodes to which it should hand over; with None it does not hand over.
    """

    kind = "roll"
    permanent = False
    mark = ""  # what the history has behind the options, so that the effects of the step follow from its text

    def __init__(
        self,
        node: str,
        options: str,
        change: Change,
        successors: Sequence[str] | None,
        has_other_faults: Callable[[], bool],
        grace_s: float | None = None,
    ) -> None:
        self.node = node
        self.asked = ",".join(filter(None, (node, options, self.mark)))
        self.has_open_port = asyncio.Event()
        self.is_started = False
        self.failure = ""  # the sentences that say that the node did not come back
        self.version = ""  # with which it was to start
        self.untold: tuple[str, ...] = ()  # what was changed, and what the node cannot report
        self._change = change
        self._successors = successors
        self._has_other_faults = has_other_faults
        self._grace_s = grace_s
        self._fault_id = ""
        self._pid: int | None = None
        self._incarnation = 0
        self._has_overrun = False  # it was killed because it did not end in time
        self._is_changed = False

    async def inject(self, world: World, fault_id: str) -> Done:
        """Hand over, and ask the node to end. A handover that fails does not stop an operator."""
        self._fault_id = fault_id
        begun_ns = world.now_ns()
        handover, request = await self._hand_over(world)
        self._pid = world.processes.pid(self.node)
        self._incarnation = world.processes.incarnation(self.node)
        world.ledger.add_nodes(fault_id, [self.node])
        asked_ns = world.now_ns()
        grace_s = world.patience.end_s if self._grace_s is None else self._grace_s
        ended = await self._drain(world)
        if not ended:
            ended = await _endings(world).terminate(self.node, grace_s, fault_id)
        elif handover is Handover.NONE:
            handover = Handover.DRAINED
        done_ns = world.now_ns()
        self._has_overrun = done_ns - asked_ns >= grace_s * 1e9
        evidence: dict[str, object] = {
            "roll": fault_id.rpartition(".")[0],
            "pids": {self.node: self._pid},
            "handover": handover.value,
        }
        if self._successors is None:
            evidence["patient"] = False
        if self._has_overrun and _endings(world).ending(self.node) == "SIGKILL":
            evidence["overran"] = True
        return Done((self.node,), "; ".join(filter(None, (request, ended))), done_ns, evidence, t_begun_ns=begun_ns)

    async def _hand_over(self, world: World) -> tuple[Handover, str]:
        """Return what became of the handover, and the same in words."""
        if self._successors is None:
            return Handover.NONE, ""
        try:
            request = await _restarts(world).hand_over(self.node, self._successors)
        except LeverError as error:
            return Handover.FAILED, f"no handover: {error}"
        return Handover.DONE if request else Handover.NONE, request

    async def _drain(self, world: World) -> str:
        """End the node by `Restarts.drain` if it is to hand over. Return what was done; nothing if it still runs."""
        if self._successors is None:
            return ""
        return await _restarts(world).drain(self.node, self._grace_s, self._fault_id)

    async def prove_injected(self, world: World) -> Proof:
        """The process is gone, by its own doing or after all the time that it may take, and its port refuses."""
        port = await await_port(world, self.node, PortState.REFUSES, world.patience.refuse_s)
        is_gone = self._pid is not None and await world.processes.gone(self._pid)
        ending = _endings(world).ending(self.node)
        seen: dict[str, object] = {self.node: {"pid_gone": is_gone, "port": port.value, "ended_by": ending}}
        if not is_gone or port is not PortState.REFUSES:
            return Proof.of(False, **seen, reason="it has not ended")
        if ending == "SIGKILL" and not self._has_overrun:
            return Proof.of(False, **seen, reason="it was killed while it was shutting down")
        return Proof.of(True, **seen)

    async def heal(self, world: World) -> Done:
        """Make the change and start the node, unless another fault has started or destroyed it meanwhile."""
        restarts = _restarts(world)
        node = self.node
        self.is_started = True
        try:
            if world.processes.state(node) is not NodeState.DEAD:
                return Done((node,), f"{node} is {world.processes.state(node).value}", world.now_ns())
            if self._change:
                restarts.change(node, self._change)
                self.version = restarts.version(node)
                self._is_changed = True
            started = await world.processes.start(node)
        finally:
            world.ledger.remove_nodes(self._fault_id)
        settings = [f"{key}={value}" for key, value in self._change.shown_settings.items()]
        changed = ", ".join([*([self.version] if self._change.version else []), *settings])
        return Done((node,), f"{started} with {changed}" if changed else started, world.now_ns())

    async def prove_healed(self, world: World) -> Proof:
        """A later incarnation answers, and reports the change. Or it has not come back with the change, which is
        recorded, and answers without it."""
        restarts = _restarts(world)
        node = self.node
        if world.processes.incarnation(node) <= self._incarnation:
            return Proof.of(False, reason="it was not started again")
        if self._change and not self._is_changed:
            return Proof.of(False, reason="another fault has started it without the change")
        reported = await self._await_answer(world, self._change)
        seen: dict[str, object] = {"pid": world.processes.pid(node), "incarnation": world.processes.incarnation(node)}
        if reported is None:
            self.failure = restarts.report_failed_start(node, self._fault_id, is_final=not self._has_other_faults())
            if self._is_changed and await self._start_as_before(world):
                return Proof.of(True, **{node: seen}, undone=True)
            return Proof.of(False, **{node: seen}, reason=self.failure)
        if isinstance(reported, LeverError):
            return Proof.of(False, **{node: seen}, reason=f"it does not report its version and settings: {reported}")
        self.untold = reported.untold
        seen |= {key: value for key, value in (("version", reported.version), ("untold", reported.untold)) if value}
        if reported.differences:
            return Proof.of(False, **{node: seen}, reason="; ".join(reported.differences))
        return Proof.of(True, **{node: seen})

    async def _await_answer(self, world: World, change: Change) -> Reported | LeverError | None:
        """Wait until the node answers and reports on a change. Return None if it has ended for good or never answers,
        and the error if it answers only its port."""
        restarts = _restarts(world)
        node = self.node
        now = asyncio.get_running_loop().time
        deadline = now() + world.patience.start_s
        latest = deadline + HELD_MOST_S
        while True:
            outcome: LeverError | None = None
            ask_s = world.patience.ask_s if self.has_open_port.is_set() else CONNECT_S
            if (port := await world.processes.port(node, ask_s)) is not PortState.REFUSES:
                self.has_open_port.set()
            if port is PortState.ANSWERS:
                try:
                    return await restarts.reported(node, change) if change else Reported()
                except LeverError as error:
                    outcome = error
            is_dead = world.processes.state(node) is NodeState.DEAD
            if is_dead and not restarts.is_supervised(node) and not world.ledger.later_faults("", node):
                return None
            if self._has_other_faults():
                deadline = min(now() + world.patience.start_s, latest)
            if now() >= deadline:
                return None if is_dead else outcome
            await asyncio.sleep(world.patience.poll_s if outcome is None else ASK_PAUSE_S)

    async def _start_as_before(self, world: World) -> bool:
        """Take the change back and start the node; return whether it answers."""
        world.ledger.add_nodes(self._fault_id, [self.node])  # so that no supervisor starts it meanwhile
        try:
            if world.processes.state(self.node) is not NodeState.DEAD:
                await world.processes.kill(self.node, self._fault_id)
            _restarts(world).undo(self.node)
            await world.processes.start(self.node)
        finally:
            world.ledger.remove_nodes(self._fault_id)
        if await self._await_answer(world, Change()) is not None:
            return True
        _restarts(world).report_failed_start(self.node, self._fault_id, is_final=not self._has_other_faults())
        return False


class Replacement(Restart):
    """The restart of a node with ephemeral storage: it returns empty, as a pod does that is replaced."""

    mark = EPHEMERAL_STEP

    async def inject(self, world: World, fault_id: str) -> Done:
        """End the node in order, and delete its store."""
        ended = await super().inject(world, fault_id)
        deleted = await _restarts(world).delete_store(self.node)
        return replace(ended, what=f"{ended.what}; {deleted}")

    async def _hand_over(self, world: World) -> tuple[Handover, str]:
        if self._successors is not None and _restarts(world).leads_when_empty(self.node):
            return Handover.IMPOSSIBLE, ""
        return await super()._hand_over(world)

    async def prove_injected(self, world: World) -> Proof:
        """The node has ended, and its store is gone."""
        if not await world.processes.store_gone(self.node):
            return Proof.of(False, reason="its store is still there")
        return await super().prove_injected(world)


def _restarts(world: World) -> Restarts:
    assert world.restarts is not None, "a roll refuses a world without it"
    return world.restarts


def _endings(world: World) -> GracefulTermination:
    assert world.endings is not None, "a roll refuses a world without it"
    return world.endings
