"""Restarts one node during a rolling restart: stops it cleanly, and starts it, perhaps upgraded or reconfigured."""

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import NamedTuple

from nemesis.fault import Done, Proof
from nemesis.injectors.planned_restarts import Change, Handover, Reported, Restarts
from nemesis.processes.process import await_port
from nemesis.world import GracefulTermination, InjectorError, NodeState, PortState, World

CONNECT_TIMEOUT_S = 0.2
"""A port that does not refuse a connection within this time is open."""
REQUEST_RETRY_PAUSE_S = 0.2
MAX_EXTENSION_S = 120.0
"""How far other active faults can postpone the deadline for a node's start."""
EPHEMERAL_STEP = "store=ephemeral"
"""Marks the step of a roll that deletes a store. It follows from the cluster, so no plan writes it."""


class _Shutdown(NamedTuple):
    """How and when a node has ended."""

    text: str
    ended_ns: int
    was_drained: bool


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
        *,
        hands_over: bool = True,
    ) -> None:
        """Prepare the restart of `node` with a new version or settings (`change`).

        `successors` should take over its leadership; None means an impatient restart. That has no handover, and neither
        has one without `hands_over`. After `grace_s` the node gets SIGKILL.
        `has_other_faults` tells whether a slow start is excused. `options` and a subclass's `mark` only label the step.
        """
        self.node = node
        self.asked = ",".join(filter(None, (node, options, self.mark)))  # for the history, such as "broker-1,down=5s"
        self._change = change
        self._successors = successors
        self._hands_over = hands_over
        self._has_other_faults = has_other_faults
        self._grace_s = grace_s

        # Set by the shutdown:
        self._fault_id = ""
        self._old_pid: int | None = None
        self._old_incarnation = 0
        self._exceeded_grace = False

        # Set by the start:
        self.is_started = False
        self._is_change_applied = False
        self.has_open_port = asyncio.Event()
        self.version = ""  # the new one
        self.failure = ""  # the error text if the node did not come back
        self.untold: tuple[str, ...] = ()  # the changed settings that the node cannot report

    async def inject(self, world: World, fault_id: str) -> Done:
        """Move the node's leadership away if that is asked for, and shut the node down even if the handover fails."""
        self._fault_id = fault_id
        begun_ns = world.now_ns()
        handover, handover_text = await self._hand_over(world)
        self._remember_old_process(world)
        shutdown = await self._shut_down(world)
        if shutdown.was_drained and handover is Handover.NONE:  # a draining node hands over by itself
            handover = Handover.DRAINED
        return Done(
            targets=(self.node,),
            what="; ".join(filter(None, (handover_text, shutdown.text))),
            evidence=self._shutdown_evidence(world, handover),
            t_begun_ns=begun_ns,
            t_done_ns=shutdown.ended_ns,
        )

    def _remember_old_process(self, world: World) -> None:
        """Store which process the node has before its restart, and mark the node as affected by this fault."""
        self._old_pid = world.processes.pid(self.node)
        self._old_incarnation = world.processes.incarnation(self.node)
        world.ledger.add_nodes(self._fault_id, [self.node])

    async def _shut_down(self, world: World) -> _Shutdown:
        """End the node with its vendor's drain signal, or else with SIGTERM. Note if it exceeds its grace period."""
        signalled_ns = world.now_ns()
        grace_s = world.patience.end_s if self._grace_s is None else self._grace_s
        drain_text = await self._drain(world)  # empty if the node was not drained
        text = drain_text or await _terminator(world).terminate(self.node, grace_s, self._fault_id)
        ended_ns = world.now_ns()
        self._exceeded_grace = ended_ns - signalled_ns >= grace_s * 1e9
        return _Shutdown(text, ended_ns, was_drained=bool(drain_text))

    def _shutdown_evidence(self, world: World, handover: Handover) -> dict[str, object]:
        """Return what the history records about the node's shutdown in a rolling restart.

        `handover` is the outcome of moving its leadership to other nodes.
        """
        roll_id, _, _step_number = self._fault_id.rpartition(".")  # "f1.2" is step 2 of the rolling restart "f1"
        evidence: dict[str, object] = {"roll": roll_id, "pids": {self.node: self._old_pid}, "handover": handover.value}
        if self._successors is None:  # only a "patient" restart tries to hand over the leadership first
            evidence["patient"] = False
        if self._exceeded_grace and _terminator(world).ending(self.node) == "SIGKILL":
            evidence["overran"] = True  # it was killed at the end of its grace period
        return evidence

    async def _hand_over(self, world: World) -> tuple[Handover, str]:
        """Ask other nodes to take over what this node leads. Return the outcome, and its description if any."""
        if self._successors is None or not self._hands_over:
            return Handover.NONE, ""
        try:
            description = await _restarts(world).hand_over(self.node, self._successors)
        except InjectorError as error:
            return Handover.FAILED, f"no handover: {error}"
        return Handover.DONE if description else Handover.NONE, description

    async def _drain(self, world: World) -> str:
        """Shut the node down with its vendor's drain signal, on which it hands over its leadership and exits.

        Return a description, or "" if the node was left running.
        """
        if self._successors is None or not self._hands_over:  # no handover was asked for
            return ""
        # This gives "" if the system has no such signal.
        return await _restarts(world).drain(self.node, self._grace_s, self._fault_id)

    async def prove_injected(self, world: World) -> Proof:
        """Return the proof that the node has shut down: its process is gone, its port refuses connections, and it was
        not killed before the end of its grace period."""
        port = await await_port(world, self.node, PortState.REFUSES, world.patience.refuse_s)
        is_gone = self._old_pid is not None and await world.processes.gone(self._old_pid)
        ending = _terminator(world).ending(self.node)
        seen: dict[str, object] = {self.node: {"pid_gone": is_gone, "port": port.value, "ended_by": ending}}
        if not is_gone or port is not PortState.REFUSES:
            return Proof.of(False, **seen, reason="it has not ended")
        if ending == "SIGKILL" and not self._exceeded_grace:
            return Proof.of(False, **seen, reason="it was killed while it was shutting down")
        return Proof.of(True, **seen)

    async def heal(self, world: World) -> Done:
        """Start the stopped node, with its new version or settings (`_change`) if there are any.

        It is left alone if another fault has started or destroyed it meanwhile.
        """
        restarts = _restarts(world)
        node = self.node
        self.is_started = True  # means that the start was attempted, whatever the outcome
        try:
            if world.processes.state(node) is not NodeState.DEAD:
                return Done((node,), f"{node} is {world.processes.state(node).value}", world.now_ns())
            if self._change:
                restarts.change(node, self._change)
                self.version = restarts.version(node)
                self._is_change_applied = True
            start_text = await world.processes.start(node)
        finally:
            world.ledger.remove_nodes(self._fault_id)  # in every case, this restart no longer keeps the node down
        change_text = self._change_text()
        return Done((node,), f"{start_text} with {change_text}" if change_text else start_text, world.now_ns())

    def _change_text(self) -> str:
        """Return the node's new version and settings, such as "9.1.0, appendfsync=always"; empty if nothing is new."""
        version = [self.version] if self._change.version else []
        settings = [f"{key}={value}" for key, value in self._change.shown_settings.items()]
        return ", ".join(version + settings)

    async def prove_healed(self, world: World) -> Proof:
        """Verify that the node was restarted, answers, and reports its new version and settings (`_change`).

        If it does not come up, the failure is recorded and the change is rolled back. A successful rollback passes.
        """
        if world.processes.incarnation(self.node) <= self._old_incarnation:  # its number of starts has not grown
            return Proof.of(False, reason="it was not started again")
        if self._change and not self._is_change_applied:
            return Proof.of(False, reason="another fault has started it without the change")
        return await self._prove_start_or_roll_back(world)

    async def _prove_start_or_roll_back(self, world: World) -> Proof:
        """Wait for the started node, and check its version and settings. If it never answers, undo their change."""
        answer = await self._await_answer(world, self._change)
        process_evidence = _process_evidence(world, self.node)
        if answer is None:  # it has exited or stays silent
            return await self._report_failure_and_roll_back(world, _restarts(world), process_evidence)
        if isinstance(answer, InjectorError):  # it is up, but the request failed
            evidence = {self.node: process_evidence}
            return Proof.of(False, **evidence, reason=f"it does not report its version and settings: {answer}")
        return self._proof_from_report(answer, process_evidence)

    async def _report_failure_and_roll_back(
        self, world: World, restarts: Restarts, process_evidence: dict[str, object]
    ) -> Proof:
        """Report that the node did not come up, and roll back its new version or settings, if any.

        The verification passes if the node runs again after the rollback, since its shutdown is then healed. The failed
        start is still kept in `failure`, which stops the rolling restart.
        """
        # Without another fault to explain it, the failure is final: retrying the same start will not help.
        self.failure = restarts.report_failed_start(self.node, self._fault_id, is_final=not self._has_other_faults())
        evidence = {self.node: process_evidence}
        if self._is_change_applied and await self._roll_back_and_start(world):
            return Proof.of(True, **evidence, undone=True)
        return Proof.of(False, **evidence, reason=self.failure)

    def _proof_from_report(self, reported: Reported, node_evidence: dict[str, object]) -> Proof:
        """Turn a restarted node's report of its version and settings into a verification result.

        It fails if the report lists `differences` from the requested values. The version, and the settings that the
        node cannot report (`untold`), are added to `node_evidence` in place.
        """
        self.untold = reported.untold  # for the summary of the whole rolling restart
        if reported.version:
            node_evidence["version"] = reported.version
        if reported.untold:
            node_evidence["untold"] = reported.untold
        if reported.differences:
            return Proof.of(False, **{self.node: node_evidence}, reason="; ".join(reported.differences))
        return Proof.of(True, **{self.node: node_evidence})

    async def _await_answer(self, world: World, change: Change) -> Reported | InjectorError | None:
        """Poll the started node until it reports the version and settings that `change` sets. Return that report.

        Return None if the node is not up: it has exited for good, or is dead or silent at the deadline.
        Return the last error if it is up, but requests still fail at the deadline. Other faults extend the deadline.
        """
        deadline = _StartDeadline(world.patience.start_s)
        while True:
            answer = await self._ask_once(world, change)  # None while its port does not answer
            if isinstance(answer, Reported):
                return answer
            is_dead = world.processes.state(self.node) is NodeState.DEAD
            if is_dead and not self._will_be_restarted(world):
                return None
            if self._has_other_faults():  # they may delay the start
                deadline.renew()
            if deadline.has_passed():
                return None if is_dead else answer
            # Poll a silent port often, but pause longer after a failed request.
            await asyncio.sleep(world.patience.poll_s if answer is None else REQUEST_RETRY_PAUSE_S)

    async def _ask_once(self, world: World, change: Change) -> Reported | InjectorError | None:
        """Ask the node for its changed version and settings. Return its report, the error, or None if it is silent."""
        if await self._probe_port(world) is not PortState.ANSWERS:
            return None
        if not change:  # a plain restart, with nothing to verify
            return Reported()
        try:
            return await _restarts(world).reported(self.node, change)
        except InjectorError as error:
            return error

    def _will_be_restarted(self, world: World) -> bool:
        """Return whether a supervisor, or the healing of a fault on it, will start the dead node again."""
        return _restarts(world).is_supervised(self.node) or bool(world.ledger.faults_on(self.node))

    async def _probe_port(self, world: World) -> PortState:
        """Return the state of the node's port, and set `has_open_port` once it no longer refuses connections."""
        # A short timeout suffices to see that the port has opened. After that, allow time for an answer.
        timeout_s = world.patience.ask_s if self.has_open_port.is_set() else CONNECT_TIMEOUT_S
        port = await world.processes.port(self.node, timeout_s)
        if port is not PortState.REFUSES:
            self.has_open_port.set()
        return port

    async def _roll_back_and_start(self, world: World) -> bool:
        """Restart the node with its previous version and settings. Return whether it answers, and report it if not."""
        world.ledger.add_nodes(self._fault_id, [self.node])  # marks it as under a fault, so no supervisor starts it
        try:
            if world.processes.state(self.node) is not NodeState.DEAD:
                await world.processes.kill(self.node, self._fault_id)
            _restarts(world).undo(self.node)  # restores the previous version and settings
            await world.processes.start(self.node)
        finally:
            world.ledger.remove_nodes(self._fault_id)
        if await self._await_answer(world, Change()) is not None:  # an empty change: no settings to verify
            return True
        # Without another fault to explain it, the failure is final: further starts will not help.
        _restarts(world).report_failed_start(self.node, self._fault_id, is_final=not self._has_other_faults())
        return False


class Replacement(Restart):
    """The restart of a node with ephemeral storage: it returns empty, as a pod does that is replaced."""

    mark = EPHEMERAL_STEP

    async def inject(self, world: World, fault_id: str) -> Done:
        """Shut the node down cleanly, then delete its data directory, as when a pod is replaced."""
        ended = await super().inject(world, fault_id)
        deleted = await _restarts(world).delete_store(self.node)
        return replace(ended, what=f"{ended.what}; {deleted}")

    async def _hand_over(self, world: World) -> tuple[Handover, str]:
        """Move the leadership off a node that will restart with an empty disk. Return (outcome, description).

        That is impossible if its configuration makes it the leader, since it would lead again after the restart.
        """
        is_patient = self._successors is not None
        if is_patient and _restarts(world).leads_when_empty(self.node):
            return Handover.IMPOSSIBLE, ""
        return await super()._hand_over(world)

    async def prove_injected(self, world: World) -> Proof:
        """Verify that the node's data directory is gone, and that the node has shut down."""
        if not await world.processes.store_gone(self.node):
            return Proof.of(False, reason="its store is still there")
        return await super().prove_injected(world)


class _StartDeadline:
    """The time by which a started node must answer. It can be put off by `MAX_EXTENSION_S` in all."""

    def __init__(self, timeout_s: float) -> None:
        """Set the deadline `timeout_s` from now. `renew` can postpone it by at most `MAX_EXTENSION_S` in all."""
        self._loop = asyncio.get_running_loop()
        self._timeout_s = timeout_s
        self._deadline = self._loop.time() + timeout_s
        self._latest_deadline = self._deadline + MAX_EXTENSION_S

    def renew(self) -> None:
        """Count the timeout from now, but not beyond the latest deadline."""
        self._deadline = min(self._loop.time() + self._timeout_s, self._latest_deadline)

    def has_passed(self) -> bool:
        return self._loop.time() >= self._deadline


def _process_evidence(world: World, node: str) -> dict[str, object]:
    """Identify a node's current process for the history."""
    return {"pid": world.processes.pid(node), "incarnation": world.processes.incarnation(node)}


def _restarts(world: World) -> Restarts:
    """Return the cluster's interface for planned restarts. A rolling restart (roll) has checked that it exists."""
    assert world.restarts is not None, "a roll refuses a world without it"
    return world.restarts


def _terminator(world: World) -> GracefulTermination:
    """Return the interface that stops nodes with SIGTERM. A rolling restart (roll) has checked that it exists."""
    assert world.endings is not None, "a roll refuses a world without it"
    return world.endings
