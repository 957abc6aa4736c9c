"""The faults that signal a node's process: kill or terminate and restart, destroy with its data, pause and resume."""

from typing import Final

from nemesis.effects import Effect, Effects, Need
from nemesis.fault import Done, Proof, UnsupportedError
from nemesis.injectors.planned_restarts import Restarts
from nemesis.kind import Drawn, Kind, Option
from nemesis.parsing.option_values import CatalogueError, render_nearest
from nemesis.parsing.request import FaultSpec, Request
from nemesis.processes.process_fault import ProcessFault as ProcessFault
from nemesis.processes.process_fault import TargetNode as TargetNode
from nemesis.processes.process_fault import on_all_targets as on_all_targets
from nemesis.processes.process_fault import render_outcome as render_outcome
from nemesis.processes.process_fault import snapshot_target
from nemesis.timing.risk_window import WindowRequest
from nemesis.timing.window_options import spec_after_window, window_options
from nemesis.waiting import RepeatUntilTimeout
from nemesis.world import GracefulTermination, NodeState, PortState, World

_DEAD_STATES = (NodeState.DEAD, NodeState.DESTROYED)
SIGNALS: Final = ("KILL", "TERM")
"""By which a process ends."""


class Kill(ProcessFault):
    """kill -9; healed by starting the node again with the store it left."""

    kind = "kill"

    async def _inject_one(self, world: World, target: TargetNode) -> str:
        """Send SIGKILL to one target, and return a description."""
        return await world.processes.kill(target.node, self._fault_id)

    async def _heal_one(self, world: World, target: TargetNode) -> str:
        """Record the state in which the kill has left the node, then start it. Return what was done."""
        if world.restarts is not None:
            self._report_crash(world, world.restarts, target.node)
        return await world.processes.start(target.node)

    def _report_crash(self, world: World, restarts: Restarts, node: str) -> None:
        """Tell the restart manager (`restarts`) that this fault has crashed the node, before it is started again.

        If a file operation of that node triggered the fault, include its `call` (such as "rename") and `path`. The
        manager may inspect the node's files only if no other fault is active on the node.
        """
        trigger = world.ledger.moments.get(self._fault_id, {})  # the event of the option when=, if any
        operation = trigger if trigger.get("node") == node else {}
        call = str(operation.get("call", ""))
        path = str(operation.get("path", ""))
        is_only_fault = world.ledger.faults_on(node) == [self._fault_id]  # another one may block its disk
        restarts.report_crash(node, self._fault_id, may_read_disk=is_only_fault, call=call, path=path)

    async def _check_injected(self, world: World, target: TargetNode) -> tuple[bool, dict[str, object]]:
        """Return whether the killed process is gone and its port refuses connections, and the observations."""
        return await _check_is_dead(world, target)

    async def _check_healed(self, world: World, target: TargetNode) -> tuple[bool, dict[str, object]]:
        """Return whether the killed node was restarted, and the observations. `target` describes its old process.

        The new process must answer, unless another fault has killed it again. Any other silence is reported as a failed
        start.
        """
        port = await _await_start(world, target.node)
        current = snapshot_target(world, target.node)
        was_restarted = current.incarnation > target.incarnation  # the number of starts
        evidence: dict[str, object] = {"pid": current.pid, "incarnation": current.incarnation, "port": port.value}
        if port is PortState.ANSWERS:
            return was_restarted and current.pid != target.pid, evidence
        is_excused, explanation = self._excuse_or_report_silence(world, target.node, was_restarted=was_restarted)
        return was_restarted and is_excused, evidence | explanation

    def _excuse_or_report_silence(
        self, world: World, node: str, *, was_restarted: bool
    ) -> tuple[bool, dict[str, object]]:
        """Handle a node that does not answer after the healing of a kill. Return (is excused, details for the history).

        It is excused if it is dead and another fault is active on it. Otherwise a restart is reported as failed.
        """
        if other_faults := _faults_on_dead_node(world, node):  # their healing will start it
            return True, {"ended_again": f"left to {', '.join(other_faults)}"}
        if was_restarted and world.restarts is not None:
            # This records the failure, and returns its text.
            return False, {"reason": world.restarts.report_failed_start(node, self._fault_id)}
        return False, {}  # it was never restarted, or this cluster takes no reports of failed starts

    def _reason_to_skip(self, world: World, target: TargetNode) -> str | None:
        """Return why the healing need not start the target, or None if it must."""
        if world.processes.incarnation(target.node) > target.incarnation:
            return "was started again meanwhile"
        return None


class Terminate(Kill):
    """SIGTERM, as an operator or a machine that shuts down ends a node: it may shut down in order."""

    async def _inject_one(self, world: World, target: TargetNode) -> str:
        """Send SIGTERM to the target, and SIGKILL after the grace period (`end_s`). Return a description."""
        return await _sigterm_sender(world).terminate(target.node, world.patience.end_s, self._fault_id)

    async def _check_injected(self, world: World, target: TargetNode) -> tuple[bool, dict[str, object]]:
        """Return whether the target has exited without needing SIGKILL, and the evidence."""
        dead, evidence = await super()._check_injected(world, target)
        ended = _sigterm_sender(world).ending(target.node)
        return dead and ended != "SIGKILL", {**evidence, "ended_by": ended}


class Destroy(Kill):
    """kill -9 and delete the store. Lasts, unless asked to rejoin: then the node starts again with nothing."""

    kind = "destroy"
    hits = (*Kill.hits, NodeState.DEAD)
    keeps_window_cut = True

    def __init__(
        self,
        asked: str,
        *,
        word: str = "",
        after_s: float = 0.0,
        rejoin: bool = False,
        window: WindowRequest | None = None,
    ) -> None:
        """Prepare to kill the target `word`, such as "leader", and to delete its data.

        With `rejoin`, the healing starts the node again, empty. The other arguments are those of `ProcessFault`.
        """
        super().__init__(asked, word=word, after_s=after_s, window=window)
        self.permanent = not rejoin

    async def heal(self, world: World) -> Done:
        """Start the destroyed nodes again without their data, unless the fault is permanent."""
        if self.permanent:
            return Done((), "nothing to heal: it is meant to last", world.now_ns())
        return await super().heal(world)

    async def prove_healed(self, world: World) -> Proof:
        """Verify that the targets answer again or, if the fault is permanent, that they are still destroyed."""
        if self.permanent:  # nothing was healed, so repeat the injection's check, with no failed nodes (`refused`)
            return await self._prove(world, self._targets, self._check_injected, refused={})
        return await super().prove_healed(world)

    async def _inject_one(self, world: World, target: TargetNode) -> str:
        """Kill one target and delete its data directory. Return a description."""
        if self.permanent:
            world.ledger.lost_nodes.add(target.node)
        return await world.processes.destroy(target.node, self._fault_id)

    async def _check_injected(self, world: World, target: TargetNode) -> tuple[bool, dict[str, object]]:
        """Return whether the target's process is dead and its data directory is gone, and the observations."""
        dead, evidence = await _check_is_dead(world, target)
        gone = await world.processes.store_gone(target.node)
        return dead and gone, {**evidence, "store_gone": gone}


class Pause(ProcessFault):
    """All threads are frozen while sockets stay open; healed by letting them go on."""

    kind = "pause"
    hits = (NodeState.RUNNING,)
    _starting_nodes: frozenset[str] = frozenset()  # the targets that had not opened their ports yet

    async def _inject_one(self, world: World, target: TargetNode) -> str:
        """Freeze all threads of one target, and return a description."""
        return await world.processes.pause(target.node)

    async def _heal_one(self, world: World, target: TargetNode) -> str:
        """Let one frozen target run again, and return a description."""
        return await world.processes.resume(target.node)

    async def _check_injected(self, world: World, target: TargetNode) -> tuple[bool, dict[str, object]]:
        """Return whether all threads of the target are stopped and it answers nothing, and the observations."""
        stopped = await world.processes.stopped(target.node)
        port = await world.processes.port(target.node, world.patience.silent_s)
        if port is PortState.REFUSES:
            self._starting_nodes |= {target.node}
        return stopped and port is not PortState.ANSWERS, {"stopped": stopped, "port": port.value}

    async def _check_healed(self, world: World, target: TargetNode) -> tuple[bool, dict[str, object]]:
        """Return whether the resumed target answers, and the evidence. One that has died meanwhile passes, too."""
        if target.node in self._starting_nodes:
            await _await_start(world, target.node)
        if world.processes.state(target.node) in _DEAD_STATES:
            return True, {"state": world.processes.state(target.node).value}
        port = await await_port(world, target.node, PortState.ANSWERS, world.patience.resume_s)
        pid = world.processes.pid(target.node)
        incarnation = world.processes.incarnation(target.node)
        is_same_or_restarted = pid == target.pid or incarnation > target.incarnation
        evidence: dict[str, object] = {"pid": pid, "incarnation": incarnation, "port": port.value}
        return is_same_or_restarted and port is PortState.ANSWERS, evidence

    def _reason_to_skip(self, world: World, target: TargetNode) -> str | None:
        """Return why the healing need not resume the target, or None if it must."""
        if world.processes.incarnation(target.node) > target.incarnation:
            return "was killed and started again meanwhile"
        return {
            NodeState.DEAD: "was killed meanwhile",
            NodeState.DESTROYED: "was destroyed meanwhile",
            NodeState.RUNNING: "goes on already",
        }.get(world.processes.state(target.node))


def _sigterm_sender(world: World) -> GracefulTermination:
    """Return the interface that stops nodes with SIGTERM. Raises UnsupportedError if the cluster has none."""
    if world.endings is None:
        raise UnsupportedError("kill: these nodes cannot be asked to end (signal=TERM)")
    return world.endings


async def _check_is_dead(world: World, target: TargetNode) -> tuple[bool, dict[str, object]]:
    """Return whether the target's process is gone, was not restarted and refuses connections, and the evidence."""
    port = await await_port(world, target.node, PortState.REFUSES, world.patience.refuse_s)
    gone = target.pid is not None and await world.processes.gone(target.pid)
    dead = world.processes.state(target.node) in _DEAD_STATES
    return gone and dead and port is PortState.REFUSES, {"pid_gone": gone, "port": port.value}


def _faults_on_dead_node(world: World, node: str) -> list[str]:
    """Return the ids of the active faults that affect a node, if it is dead; otherwise none."""
    is_dead = world.processes.state(node) in _DEAD_STATES
    return world.ledger.faults_on(node) if is_dead else []


async def _await_start(world: World, node: str) -> PortState:
    """Wait until a started node answers, or has exited and will not return by itself. Return its last port state."""
    timeouts = world.patience
    attempts = RepeatUntilTimeout(world, timeouts.start_s)
    async for _ in attempts:
        port_state = await world.processes.port(node, timeouts.ask_s)
        if port_state is PortState.ANSWERS or _will_stay_down(world, node):
            break
        if world.processes.state(node) is NodeState.PAUSED and not world.ledger.waiting_ended.is_set():
            attempts.restart()  # a frozen node cannot finish its start
    return port_state


def _will_stay_down(world: World, node: str) -> bool:
    """Return whether a node has exited, and is known not to return by itself."""
    if _faults_on_dead_node(world, node):  # only their healing starts it
        return True
    if world.restarts is None:  # it is unknown whether a supervisor restarts it
        return False
    return world.processes.state(node) is NodeState.DEAD and not world.restarts.is_supervised(node)


async def await_port(world: World, node: str, expected: PortState, timeout_s: float) -> PortState:
    """Poll a node's port until it is in the `expected` state, or until the timeout. Return its last state."""
    async for _ in RepeatUntilTimeout(world, timeout_s):
        port = await world.processes.port(node, world.patience.ask_s)
        if port is expected:
            break
    return port


def _parse_kill(request: Request) -> FaultSpec:
    """Return the fault for a text such as ``kill:leader`` or ``kill:leader,signal=TERM``.

    `spec_after_window` reads the option ``window``, a brief stop of replication before the kill.
    """
    if "signal" not in request.options:
        return spec_after_window(request, Kill)
    signal = _parse_signal(request)
    fault_class = Terminate if signal == "TERM" else Kill
    normalized_options = {**request.options, "signal": signal}
    return spec_after_window(request, fault_class, shown=normalized_options)


def _parse_signal(request: Request) -> str:
    """Return "KILL" or "TERM" for an option such as ``signal=sigterm``. Raises CatalogueError."""
    written = request.options["signal"]
    signal = written.upper().removeprefix("SIG")
    if signal not in SIGNALS:
        raise CatalogueError(f"{request.text}: signal={written}{render_nearest(signal, SIGNALS)}")
    if signal == "TERM" and "window" in request.options:  # a brief stop of replication before the fault
        raise CatalogueError(f"{request.text}: a shutdown may outlast any window; leave out signal or window")
    return signal


KILL: Final = Kind(
    word=Kill.kind,
    phrase="kill of {}",
    phrases_with={"signal=TERM": "shutdown of {}"},
    says="kill -9 ends the process, its store stays",
    healing="starts it again",
    proven="no process, and a port that refuses",
    example="kill:leader",
    target="one",
    options=(
        Option(
            "signal",
            "TERM: a clean shutdown, as by an operator; by default KILL",
            "kill:leader,signal=TERM",
        ),
        *window_options("kill:leader", "they pass again after the kill"),
    ),
    waits=True,
    grave=True,
    effects=Effects.of(Effect.ENDS_PROCESS, Need.RUNNING_TARGET),
    drawn=Drawn(1, "kills", weight=6),
    parse=_parse_kill,
)


def _parse_destroy(request: Request) -> FaultSpec:
    """Return the fault for a text such as ``destroy:slave,rejoin=yes``, which kills a node and deletes its data.

    `spec_after_window` handles the optional ``window=``, a short stop of replication before the kill.
    """
    # The history need not show `rejoin`: it already records whether a fault is permanent.
    shown_options = request.options if "window" in request.options else {}
    # With rejoin=yes, the healing starts the node again, empty.
    return spec_after_window(request, Destroy, shown=shown_options, rejoin=request.switch("rejoin"))


_DESTRUCTION: Final = (Effect.ENDS_PROCESS, Effect.LOSES_STORE, Need.SPARE_NODE)
DESTROY: Final = Kind(
    word=Destroy.kind,
    phrase="disk loss of {}",
    phrases_with={"rejoin=yes": "disk wipe of {}"},
    says="kill -9, and its disk is gone",
    healing="",
    proven="no process, and no folder of its store",
    example="destroy:master",
    target="master",
    options=(
        Option("rejoin", "yes: it starts again, empty, under its old name", "destroy:slave,rejoin=yes"),
        *window_options("destroy:leader,rejoin=yes", "they stay lost until the healing"),
    ),
    waits=True,
    grave=True,
    effects=Effects.of(*_DESTRUCTION, permanent=True),
    effects_with={"rejoin=yes": Effects.of(*_DESTRUCTION)},
    drawn=Drawn(7, "wiped disks", options="rejoin=yes"),
    parse=_parse_destroy,
)


def _parse_pause(request: Request) -> FaultSpec:
    """Return the fault for a text such as ``pause:leader``. An optional ``window=`` first stops replication briefly."""
    return spec_after_window(request, Pause)


PAUSE: Final = Kind(
    word=Pause.kind,
    phrase="pause of {}",
    says="SIGSTOP suspends the process: its sockets stay open and nothing is answered",
    healing="resumes it",
    proven="the kernel says that every thread is frozen",
    example="pause:leader",
    target="one",
    options=window_options("pause:leader", "they pass again once it is suspended"),
    waits=True,
    effects=Effects.of(Effect.FREEZES_PROCESS, Need.RUNNING_TARGET),
    drawn=Drawn(5, "pauses", weight=2),
    parse=_parse_pause,
)
