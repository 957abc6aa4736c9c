"""Faults of processes: kill or ask to end and restart, destroy, pause and resume."""

from __future__ import annotations

import asyncio
from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

from nemesis.effects import Effect, Effects, Need
from nemesis.fault import Done, FaultError, Proof, UnsupportedError
from nemesis.kind import Drawn, Kind, Option
from nemesis.option_values import CatalogueError, render_nearest
from nemesis.request import FaultSpec, Request
from nemesis.restarting import Restarts
from nemesis.risk_window import RiskWindow, WindowRequest
from nemesis.targets import TargetError, resolve
from nemesis.waiting import RepeatUntilTimeout, await_election_target, roles_for
from nemesis.window_options import spec_after_window, window_options
from nemesis.world import GracefulTermination, LeverError, NodeState, Pair, PortState, Role, RoleReport, World

_DEAD = (NodeState.DEAD, NodeState.DESTROYED)
SIGNALS: Final = ("KILL", "TERM")
"""By which a process ends."""


@dataclass(frozen=True, slots=True)
class TargetNode:
    """A target with its process at the time of the injection."""

    node: str
    pid: int | None
    incarnation: int


class ProcessFault(ABC):
    """Base of the faults that act on each target's process: all targets at the same moment, with refused ones
    recorded."""

    kind = "process"
    permanent = False
    hits: tuple[NodeState, ...] = (NodeState.RUNNING, NodeState.PAUSED)  # the states of nodes on which it can be proven
    keeps_window_cut = False  # until the healing; otherwise the kernel delivers what the process had sent

    def __init__(
        self, asked: str, *, word: str = "", after_s: float = 0.0, window: WindowRequest | None = None
    ) -> None:
        self.asked = asked
        self._target_selector = word or asked
        self._after_s = after_s  # seconds after the moment of an election that the word waits for
        self._window_request = window
        self._window: RiskWindow | None = None
        self._fault_id = ""
        self._targets: list[TargetNode] = []
        self._refused: dict[str, str] = {}
        self._left_to_others: dict[str, str] = {}  # not healed by this fault, and why
        self._clients_in_zone: list[str] = []  # clients in a zone that is hit as a whole

    async def inject(self, world: World, fault_id: str) -> Done:
        """Choose the target nodes by their current roles, and inject the fault on all at once.

        With the option ``window=``, their replication or their fsyncs are stopped briefly first. Raises FaultError if
        no target could be hit.
        """
        self._fault_id = fault_id
        roles = await roles_for(self._target_selector, world)  # asked before the moment comes, since asking takes time
        nodes, evidence = await self._choose_targets(world, roles)
        if coordinators := [node for node, report in roles.items() if report.coordinates]:
            evidence = {**evidence, "coordinators": coordinators}
        if self._window_request is None:
            return await self._inject_on_nodes(world, nodes, evidence)
        lab_nodes = [node for node in nodes if node in world.processes.nodes()]
        self._window = RiskWindow(self._window_request, world, fault_id, lab_nodes, roles)
        return await self._inject_after_window(self._window, world, nodes, evidence)

    async def _choose_targets(
        self, world: World, roles: Mapping[str, RoleReport]
    ) -> tuple[tuple[str, ...], dict[str, object]]:
        """Return the target nodes once they are ready for the fault, and the evidence of any election it waited for."""
        selector, election_evidence = await await_election_target(self._target_selector, world, self._after_s)
        selected = resolve(selector, roles, world.rng)
        self._clients_in_zone = _clients_in_named_zones(selector, selected, roles)
        nodes = tuple(node for node in selected if node not in self._clients_in_zone)
        if not election_evidence:  # after an election, the node serves already and must be hit now
            lab_nodes = [node for node in nodes if node in world.processes.nodes()]
            await asyncio.gather(*(self._wait_until_serving(world, node) for node in lab_nodes))
        if world.ledger.skips_missed:  # the plan allows leaving out targets that are down already
            nodes = self._hittable_nodes(world, nodes)
        return nodes, election_evidence

    async def _inject_after_window(
        self, window: RiskWindow, world: World, nodes: Sequence[str], evidence: Mapping[str, object]
    ) -> Done:
        """Stop the nodes' replication or fsyncs for a short `window`, then inject the fault. Return what was done.

        The links that the window has cut are restored, unless this kind of fault keeps them cut until its healing.
        """
        try:
            await window.run()
            done = await self._inject_on_nodes(world, nodes, {**evidence, "window": window.evidence()})
        except (Exception, asyncio.CancelledError):
            await window.abandon()
            raise
        done = replace(done, what=f"{done.what}, {window.text()}")
        if self.keeps_window_cut:
            return replace(done, cut=done.cut | window.pairs)
        await window.end_cut()
        return done

    async def _inject_on_nodes(self, world: World, nodes: Sequence[str], evidence: Mapping[str, object]) -> Done:
        """Inject the fault on all nodes at once, and remember which were hit and which refused.

        Return what was done, with `evidence` added. Raises FaultError if no node was hit.
        """
        fault_id = self._fault_id
        lab_processes = world.processes.nodes()
        targets = [_snapshot_target(world, node) for node in nodes if node in lab_processes]
        unknown_nodes = {node: f"{node} is not a process of this lab" for node in nodes if node not in lab_processes}
        # Recorded before the levers act: the healing of another fault that begins meanwhile must not start these nodes.
        world.ledger.add_nodes(fault_id, [target.node for target in targets])
        begun_ns = world.now_ns()
        try:
            cut_links = await self._apply_to_all(world, targets)
        except Exception:
            world.ledger.remove_nodes(fault_id)
            raise
        descriptions, failed_nodes = await on_all_targets(targets, lambda target: self._inject_one(world, target))
        done_ns = world.now_ns()
        self._refused = {**unknown_nodes, **failed_nodes}
        self._record_affected_targets(world, targets)
        description = render_outcome(descriptions, self._refused)
        return Done(self._target_names(), description, done_ns, {**self._pids(), **evidence}, cut_links, begun_ns)

    def _record_affected_targets(self, world: World, attempted: Sequence[TargetNode]) -> None:
        """Keep as this fault's targets those on which the injection has worked. Raises FaultError if there is none."""
        nodes = [target.node for target in attempted if target.node not in self._refused]
        # The injection may have waited for a restart of the node, so its process id is read again.
        self._targets = [_snapshot_target(world, node) for node in nodes]
        if not nodes:
            world.ledger.remove_nodes(self._fault_id)
            raise FaultError("; ".join(self._refused.values()))
        world.ledger.add_nodes(self._fault_id, nodes)

    async def prove_injected(self, world: World) -> Proof:
        """Return the proof that the fault has taken effect on every target.

        It fails, too, if a packet got through while the option ``window=`` was to stop their replication.
        """
        if self._window is not None and (leaks := await self._window.leaks()):
            source, destination = leaks[0]
            return Proof.of(False, reason=f"packets from {source} reached {destination} during the window")
        return await self._prove(world, self._targets, self._check_injected, self._refused)

    async def heal(self, world: World) -> Done:
        """Heal all targets at once, except those that a later fault affects too: its healing restores them."""
        if self._window is not None:
            await self._window.end_cut()
        later_faults = {target.node: world.ledger.later_faults(self._fault_id, target.node) for target in self._targets}
        self._left_to_others = {node: f"left to {', '.join(faults)}" for node, faults in later_faults.items() if faults}
        return await self._heal_targets(world, self._own_targets())

    async def _heal_targets(self, world: World, targets: Sequence[TargetNode]) -> Done:
        """Heal those targets that still need it, mark this fault as over, and return what was done or skipped."""
        skip_reasons = {target.node: self._reason_to_skip(world, target) for target in targets}
        to_heal = [target for target in targets if skip_reasons[target.node] is None]
        healed_texts, self._refused = await on_all_targets(to_heal, lambda target: self._heal_one(world, target))
        done_ns = world.now_ns()
        world.ledger.remove_nodes(self._fault_id)
        skipped_texts = [f"{node} {reason}" for node, reason in skip_reasons.items() if reason is not None]
        description = render_outcome(healed_texts + skipped_texts, self._refused) or "nothing to heal"
        return Done(tuple(target.node for target in targets), description, done_ns, dict(self._left_to_others))

    async def prove_healed(self, world: World) -> Proof:
        """Every healed node shows the healed state, and none was refused."""
        return await self._prove(world, self._own_targets(), self._check_healed, self._refused)

    # --- what the kinds differ in

    async def _wait_until_serving(self, world: World, node: str) -> None:
        """Hook for subclasses that must wait for a starting node before the injection. By default it does nothing."""
        del world, node

    async def _apply_to_all(self, world: World, targets: Sequence[TargetNode]) -> frozenset[Pair]:
        """Hook that runs once, before any target gets the fault. Return the links that it has cut; by default none."""
        del world, targets
        return frozenset()

    @abstractmethod
    async def _inject_one(self, world: World, target: TargetNode) -> str:
        """Inject the fault on one target; return what was done."""

    @abstractmethod
    async def _heal_one(self, world: World, target: TargetNode) -> str:
        """Heal one target; return what was done."""

    @abstractmethod
    async def _check_injected(self, world: World, target: TargetNode) -> tuple[bool, dict[str, object]]:
        """Whether the target is in the injected state, and the observations."""

    @abstractmethod
    async def _check_healed(self, world: World, target: TargetNode) -> tuple[bool, dict[str, object]]:
        """Whether the target is in the healed state, and the observations."""

    def _reason_to_skip(self, world: World, target: TargetNode) -> str | None:
        """Hook for subclasses: return why the target needs no healing any more. By default None, so it is healed."""
        del world, target
        return None

    # --- inside

    def _hittable_nodes(self, world: World, nodes: Sequence[str]) -> tuple[str, ...]:
        """The nodes that are in a state in which this fault can hit them. Raises TargetError if none is."""
        states = {node: world.processes.state(node) for node in nodes if node in world.processes.nodes()}
        reachable = tuple(node for node in nodes if node not in states or states[node] in self.hits)
        if nodes and not reachable:
            raise TargetError(", ".join(f"{node} is {state.value}" for node, state in states.items()))
        return reachable

    async def _prove(
        self,
        world: World,
        targets: Sequence[TargetNode],
        check: Callable[[World, TargetNode], Awaitable[tuple[bool, dict[str, object]]]],
        refused: dict[str, str],
    ) -> Proof:
        """Run `check` on all targets at once, and return one proof with the observations of each.

        It holds if every check passes and `refused`, the nodes on which the action failed, is empty.
        """
        results = await asyncio.gather(*(check(world, target) for target in targets))
        evidence: dict[str, object] = {
            target.node: observed for target, (_, observed) in zip(targets, results, strict=True)
        }
        if refused:
            evidence["refused"] = dict(refused)
        if reasons := [str(observed["reason"]) for _, observed in results if "reason" in observed]:
            evidence["reason"] = " ".join(reasons)
        return Proof.of(all(holds for holds, _ in results) and not refused, **evidence)

    def _target_names(self) -> tuple[str, ...]:
        return tuple(target.node for target in self._targets)

    def _own_targets(self) -> list[TargetNode]:
        """Return the targets that this fault must bring back itself, since it has not left them to another fault."""
        return [target for target in self._targets if target.node not in self._left_to_others]

    def _pids(self) -> dict[str, object]:
        return {"pids": {target.node: target.pid for target in self._targets}}


class Kill(ProcessFault):
    """kill -9; healed by starting the node again with the store it left."""

    kind = "kill"

    async def _inject_one(self, world: World, target: TargetNode) -> str:
        return await world.processes.kill(target.node, self._fault_id)

    async def _heal_one(self, world: World, target: TargetNode) -> str:
        """Record the state in which the kill has left the node, then start it. Return what was done."""
        if world.restarts is not None:
            self._report_crash(world, world.restarts, target.node)
        return await world.processes.start(target.node)

    def _report_crash(self, world: World, restarts: Restarts, node: str) -> None:
        """Record that this fault has ended the node, with the node's file operation that triggered it, if one did."""
        trigger = world.ledger.moments.get(self._fault_id, {})
        operation = trigger if trigger.get("node") == node else {}
        call = str(operation.get("call", ""))
        path = str(operation.get("path", ""))
        is_only_fault = world.ledger.faults_on(node) == [self._fault_id]  # another one may block its disk
        restarts.report_crash(node, self._fault_id, may_read_disk=is_only_fault, call=call, path=path)

    async def _check_injected(self, world: World, target: TargetNode) -> tuple[bool, dict[str, object]]:
        """The process is gone and its port refuses."""
        return await _shows_dead(world, target)

    async def _check_healed(self, world: World, target: TargetNode) -> tuple[bool, dict[str, object]]:
        """Return whether the target was restarted and its new process answers, and the evidence.

        The new process may also have exited under another fault, such as a flipped bit, whose healing will start it.
        """
        port = await _await_start(world, target.node)
        pid = world.processes.pid(target.node)
        incarnation = world.processes.incarnation(target.node)
        was_restarted = incarnation > target.incarnation
        evidence: dict[str, object] = {"pid": pid, "incarnation": incarnation, "port": port.value}
        if port is PortState.ANSWERS:
            return pid != target.pid and was_restarted, evidence
        if other_faults := _faults_on_dead_node(world, target.node):
            return was_restarted, {**evidence, "ended_again": f"left to {', '.join(other_faults)}"}
        if was_restarted and world.restarts is not None:
            evidence["reason"] = world.restarts.report_failed_start(target.node, self._fault_id)
        return False, evidence

    def _reason_to_skip(self, world: World, target: TargetNode) -> str | None:
        """Return why the healing need not start the target, or None if it must."""
        if world.processes.incarnation(target.node) > target.incarnation:
            return "was started again meanwhile"
        return None


class Terminate(Kill):
    """SIGTERM, as an operator or a machine that shuts down ends a node: it may shut down in order."""

    async def _inject_one(self, world: World, target: TargetNode) -> str:
        return await _endings(world).terminate(target.node, world.patience.end_s, self._fault_id)

    async def _check_injected(self, world: World, target: TargetNode) -> tuple[bool, dict[str, object]]:
        """Return whether the target has exited without needing SIGKILL, and the evidence."""
        dead, evidence = await super()._check_injected(world, target)
        ended = _endings(world).ending(target.node)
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
        super().__init__(asked, word=word, after_s=after_s, window=window)
        self.permanent = not rejoin

    async def heal(self, world: World) -> Done:
        """Start the empty node if it shall rejoin; else there is nothing to heal."""
        if self.permanent:
            return Done((), "nothing to heal: it is meant to last", world.now_ns())
        return await super().heal(world)

    async def prove_healed(self, world: World) -> Proof:
        """Return the proof that the targets are still destroyed, or with ``rejoin=yes`` that they answer again."""
        if self.permanent:
            return await self._prove(world, self._targets, self._check_injected, refused={})
        return await super().prove_healed(world)

    async def _inject_one(self, world: World, target: TargetNode) -> str:
        return await world.processes.destroy(target.node, self._fault_id)

    async def _check_injected(self, world: World, target: TargetNode) -> tuple[bool, dict[str, object]]:
        """Dead, and the store folder is gone."""
        dead, evidence = await _shows_dead(world, target)
        gone = await world.processes.store_gone(target.node)
        return dead and gone, {**evidence, "store_gone": gone}


class Pause(ProcessFault):
    """All threads are frozen while sockets stay open; healed by letting them go on."""

    kind = "pause"
    hits = (NodeState.RUNNING,)

    async def _wait_until_serving(self, world: World, node: str) -> None:
        """Wait until a running node has opened its port. The pause of one that is still starting cannot be proven."""
        async for _ in RepeatUntilTimeout(world, world.patience.start_s):
            if world.processes.state(node) is not NodeState.RUNNING:
                return
            if await world.processes.port(node, world.patience.ask_s) is not PortState.REFUSES:
                return

    async def _inject_one(self, world: World, target: TargetNode) -> str:
        return await world.processes.pause(target.node)

    async def _heal_one(self, world: World, target: TargetNode) -> str:
        return await world.processes.resume(target.node)

    async def _check_injected(self, world: World, target: TargetNode) -> tuple[bool, dict[str, object]]:
        """The kernel reports every thread as stopped, and the port does not answer."""
        stopped = await world.processes.stopped(target.node)
        port = await world.processes.port(target.node, world.patience.silent_s)
        return stopped and port is PortState.SILENT, {"stopped": stopped, "port": port.value}

    async def _check_healed(self, world: World, target: TargetNode) -> tuple[bool, dict[str, object]]:
        """Return whether the resumed target answers, and the evidence. One that has died meanwhile passes, too."""
        if world.processes.state(target.node) in _DEAD:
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


def _endings(world: World) -> GracefulTermination:
    if world.endings is None:
        raise UnsupportedError("kill: these nodes cannot be asked to end (signal=TERM)")
    return world.endings


def _snapshot_target(world: World, node: str) -> TargetNode:
    return TargetNode(node, world.processes.pid(node), world.processes.incarnation(node))


def _clients_in_named_zones(target: str, nodes: Sequence[str], roles: Mapping[str, RoleReport]) -> list[str]:
    """Return the clients among `nodes` whose whole zone is named by a target such as ``east+west``.

    The fault of a zone leaves their processes running; a power cut only disconnects them.
    """
    zones = target.split("+")
    return [node for node in nodes if roles[node].role is Role.CLIENT and roles[node].site in zones]


async def _shows_dead(world: World, target: TargetNode) -> tuple[bool, dict[str, object]]:
    """Its process is gone, no other one was started, and its port refuses connections."""
    port = await await_port(world, target.node, PortState.REFUSES, world.patience.refuse_s)
    gone = target.pid is not None and await world.processes.gone(target.pid)
    dead = world.processes.state(target.node) in _DEAD
    return gone and dead and port is PortState.REFUSES, {"pid_gone": gone, "port": port.value}


def _faults_on_dead_node(world: World, node: str) -> list[str]:
    """Return the ids of the active faults that affect a node, if it is dead; otherwise none."""
    is_dead = world.processes.state(node) in _DEAD
    return world.ledger.faults_on(node) if is_dead else []


async def _await_start(world: World, node: str) -> PortState:
    """Wait until a started node answers, or has exited and will not return by itself. Return its last port state."""
    async for _ in RepeatUntilTimeout(world, world.patience.start_s):
        port = await world.processes.port(node, world.patience.ask_s)
        if port is PortState.ANSWERS or _faults_on_dead_node(world, node):
            break
        is_dead = world.processes.state(node) is NodeState.DEAD
        if is_dead and world.restarts is not None and not world.restarts.is_supervised(node):
            break
    return port


async def await_port(world: World, node: str, expected: PortState, timeout_s: float) -> PortState:
    """Ask until the port is in the wanted state; return the last that was seen."""
    async for _ in RepeatUntilTimeout(world, timeout_s):
        port = await world.processes.port(node, world.patience.ask_s)
        if port is expected:
            break
    return port


async def on_all_targets(
    targets: Sequence[TargetNode], act: Callable[[TargetNode], Awaitable[str]]
) -> tuple[list[str], dict[str, str]]:
    """Act on all at the same time; return what was done, and the reason for each refused target."""
    outcomes = await asyncio.gather(*(act(target) for target in targets), return_exceptions=True)
    descriptions = []
    refused = {}
    for target, outcome in zip(targets, outcomes, strict=True):
        if isinstance(outcome, str):
            descriptions.append(outcome)
        elif isinstance(outcome, LeverError):
            refused[target.node] = str(outcome)
        else:
            raise outcome
    return descriptions, refused


def render_outcome(descriptions: Sequence[str], refused: Mapping[str, str]) -> str:
    """One text of what was done and what was refused."""
    return "; ".join([*descriptions, *(f"refused: {reason}" for reason in refused.values())])


def _parse_kill(request: Request) -> FaultSpec:
    """Return the fault for a text such as ``kill:leader`` or ``kill:leader,signal=TERM``."""
    if (written := request.options.get("signal")) is None:
        return spec_after_window(request, Kill)
    signal = written.upper().removeprefix("SIG")
    if signal not in SIGNALS:
        raise CatalogueError(f"{request.text}: signal={written}{render_nearest(signal, SIGNALS)}")
    if signal == "TERM" and "window" in request.options:
        raise CatalogueError(f"{request.text}: a shutdown may outlast any window; leave out signal or window")
    return spec_after_window(request, Terminate if signal == "TERM" else Kill, {**request.options, "signal": signal})


KILL: Final = Kind(
    word=Kill.kind,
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
    """Return the fault for a text such as ``destroy:slave,rejoin=yes``."""
    recorded_options = request.options if "window" in request.options else {}
    return spec_after_window(request, Destroy, recorded_options, rejoin=request.switch("rejoin"))


_DESTRUCTION: Final = (Effect.ENDS_PROCESS, Effect.LOSES_STORE, Need.SPARE_NODE)
DESTROY: Final = Kind(
    word=Destroy.kind,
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
    return spec_after_window(request, Pause)


PAUSE: Final = Kind(
    word=Pause.kind,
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
