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
from nemesis.waiting import poll, resolve_moments, roles_for
from nemesis.window_options import spec_after_window, window_options
from nemesis.world import GracefulTermination, LeverError, NodeState, Pair, PortState, Role, World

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
        self._word = word or asked
        self._after_s = after_s  # seconds after the moment of an election that the word waits for
        self._window_request = window
        self._window: RiskWindow | None = None
        self._fault_id = ""
        self._targets: list[TargetNode] = []
        self._refused: dict[str, str] = {}
        self._left_to_others: dict[str, str] = {}  # not healed by this fault, and why
        self._clients_in_zone: list[str] = []  # clients in a zone that is hit as a whole

    async def inject(self, world: World, fault_id: str) -> Done:
        """Act on all targets at once. Raises FaultError if every one was refused."""
        self._fault_id = fault_id
        roles = await roles_for(self._word, world)  # asked before the moment comes, since asking takes time
        word, seen = await resolve_moments(self._word, world, self._after_s)
        nodes = resolve(word, roles, world.rng)
        zones = word.split("+")  # whose clients are no processes of the cluster: nothing but their power can be cut
        self._clients_in_zone = [
            node for node in nodes if roles[node].role is Role.CLIENT and roles[node].site in zones
        ]
        nodes = tuple(node for node in nodes if node not in self._clients_in_zone)
        known = world.processes.nodes()
        if not seen:  # a node that was just elected serves already, and must be hit now
            await asyncio.gather(*(self._wait_until_serving(world, node) for node in nodes if node in known))
        if coordinators := [node for node, report in roles.items() if report.coordinates]:
            seen = {**seen, "coordinators": coordinators}
        if world.ledger.skips_missed:
            nodes = self._reachable(world, nodes)
        if self._window_request is None:
            return await self._hit(world, nodes, seen)
        self._window = RiskWindow(
            self._window_request, world, fault_id, [node for node in nodes if node in known], roles
        )
        return await self._hit_after(self._window, world, nodes, seen)

    async def _hit_after(
        self, window: RiskWindow, world: World, nodes: Sequence[str], seen: Mapping[str, object]
    ) -> Done:
        """Hit the nodes at the end of the window. The fault begins only then."""
        try:
            await window.run()
            done = await self._hit(world, nodes, {**seen, "window": window.evidence()})
        except (Exception, asyncio.CancelledError):
            await window.abandon()
            raise
        done = replace(done, what=f"{done.what}, {window.text()}")
        if self.keeps_window_cut:
            return replace(done, cut=done.cut | window.pairs)
        await window.end_cut()
        return done

    async def _hit(self, world: World, nodes: Sequence[str], seen: Mapping[str, object]) -> Done:
        """Pull the levers; ``seen`` is the evidence of what the fault has waited for."""
        fault_id = self._fault_id
        known = world.processes.nodes()
        targets = [_snapshot_target(world, node) for node in nodes if node in known]
        refused = {node: f"{node} is not a process of this lab" for node in nodes if node not in known}
        # Recorded before the levers act: the healing of another fault that begins meanwhile must not start these nodes.
        world.ledger.add_nodes(fault_id, [target.node for target in targets])
        begun_ns = world.now_ns()
        try:
            cut = await self._apply_to_all(world, targets)
        except Exception:
            world.ledger.remove_nodes(fault_id)
            raise
        descriptions, lever_refused = await on_all_targets(targets, lambda target: self._inject_one(world, target))
        done_ns = world.now_ns()
        self._refused = {**refused, **lever_refused}
        # A lever waits for another one on the same node, so only now is it known which process it hit.
        self._targets = [_snapshot_target(world, target.node) for target in targets if target.node not in self._refused]
        if not self._targets:
            world.ledger.remove_nodes(fault_id)
            raise FaultError("; ".join(self._refused.values()))
        world.ledger.add_nodes(fault_id, [target.node for target in self._targets])
        return Done(
            self._names(), render_outcome(descriptions, self._refused), done_ns, {**self._pids(), **seen}, cut, begun_ns
        )

    async def prove_injected(self, world: World) -> Proof:
        """Every target shows the injected state, none was refused, and no probe has passed the cut of the window."""
        if self._window is not None and (leaks := await self._window.leaks()):
            return Proof.of(False, reason=f"packets from {leaks[0][0]} reached {leaks[0][1]} during the window")
        return await self._prove(world, self._targets, self._check_injected, self._refused)

    async def heal(self, world: World) -> Done:
        """Heal all targets at once, except those that a later fault affects too: the healing of that fault restores
        them.

        A target that is as it should be already needs no lever, but is proven like the others.
        """
        if self._window is not None:
            await self._window.end_cut()
        later_faults = {target.node: world.ledger.later_faults(self._fault_id, target.node) for target in self._targets}
        self._left_to_others = {node: f"left to {', '.join(faults)}" for node, faults in later_faults.items() if faults}
        own_targets = self._own_targets()
        superseded = {target.node: self._reason_to_skip(world, target) for target in own_targets}
        targets_to_heal = [target for target in own_targets if superseded[target.node] is None]
        descriptions, self._refused = await on_all_targets(
            targets_to_heal, lambda target: self._heal_one(world, target)
        )
        done_ns = world.now_ns()
        world.ledger.remove_nodes(self._fault_id)
        descriptions += [f"{node} {reason}" for node, reason in superseded.items() if reason is not None]
        what = render_outcome(descriptions, self._refused) or "nothing to heal"
        return Done(tuple(target.node for target in own_targets), what, done_ns, dict(self._left_to_others))

    async def prove_healed(self, world: World) -> Proof:
        """Every healed node shows the healed state, and none was refused."""
        return await self._prove(world, self._own_targets(), self._check_healed, self._refused)

    # --- what the kinds differ in

    async def _wait_until_serving(self, world: World, node: str) -> None:
        """Wait, with a time limit, until the node is in a state in which this fault can be observed."""
        del world, node

    async def _apply_to_all(self, world: World, targets: Sequence[TargetNode]) -> frozenset[Pair]:
        """Act on all targets together, before each one by itself; return the pairs of hosts that this cuts."""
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
        """Why this node needs no healing any more, or None."""
        del world, target
        return None

    # --- inside

    def _reachable(self, world: World, nodes: Sequence[str]) -> tuple[str, ...]:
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
        look: Callable[[World, TargetNode], Awaitable[tuple[bool, dict[str, object]]]],
        refused: dict[str, str],
    ) -> Proof:
        looks = await asyncio.gather(*(look(world, target) for target in targets))
        evidence: dict[str, object] = {target.node: seen for target, (_, seen) in zip(targets, looks, strict=True)}
        if refused:
            evidence["refused"] = dict(refused)
        if reasons := [str(seen["reason"]) for _, seen in looks if "reason" in seen]:
            evidence["reason"] = " ".join(reasons)
        return Proof.of(all(holds for holds, _ in looks) and not refused, **evidence)

    def _names(self) -> tuple[str, ...]:
        return tuple(target.node for target in self._targets)

    def _own_targets(self) -> list[TargetNode]:
        return [target for target in self._targets if target.node not in self._left_to_others]

    def _pids(self) -> dict[str, object]:
        return {"pids": {target.node: target.pid for target in self._targets}}


class Kill(ProcessFault):
    """kill -9; healed by starting the node again with the store it left."""

    kind = "kill"

    async def _inject_one(self, world: World, target: TargetNode) -> str:
        return await world.processes.kill(target.node, self._fault_id)

    async def _heal_one(self, world: World, target: TargetNode) -> str:
        if world.restarts is not None:
            self._report_crash(world, world.restarts, target.node)
        return await world.processes.start(target.node)

    def _report_crash(self, world: World, restarts: Restarts, node: str) -> None:
        moment = world.ledger.moments.get(self._fault_id, {})
        call, path = (str(moment.get(key, "")) if moment.get("node") == node else "" for key in ("call", "path"))
        is_only_fault = world.ledger.later_faults("", node) == [self._fault_id]  # another one may block its disk
        restarts.report_crash(node, self._fault_id, may_read_disk=is_only_fault, call=call, path=path)

    async def _check_injected(self, world: World, target: TargetNode) -> tuple[bool, dict[str, object]]:
        """The process is gone and its port refuses."""
        return await _shows_dead(world, target)

    async def _check_healed(self, world: World, target: TargetNode) -> tuple[bool, dict[str, object]]:
        """Another process, a later incarnation, and it answers. Or that process has ended again while another fault
        affects the node, such as a flipped bit that it refuses to start with: the healing of that fault starts it."""
        ports: list[PortState] = []

        def left_to() -> list[str]:
            is_dead = world.processes.state(target.node) in _DEAD
            return world.ledger.later_faults("", target.node) if is_dead else []

        def stays_dead() -> bool:
            is_dead = world.processes.state(target.node) is NodeState.DEAD
            return is_dead and world.restarts is not None and not world.restarts.is_supervised(target.node)

        async def is_decided() -> bool:
            ports[:] = [await world.processes.port(target.node, world.patience.ask_s)]
            return ports[0] is PortState.ANSWERS or bool(left_to()) or stays_dead()

        await poll(world, is_decided, world.patience.start_s)
        pid = world.processes.pid(target.node)
        incarnation = world.processes.incarnation(target.node)
        evidence: dict[str, object] = {"pid": pid, "incarnation": incarnation, "port": ports[0].value}
        if ports[0] is not PortState.ANSWERS and (others := left_to()):
            return incarnation > target.incarnation, {**evidence, "ended_again": f"left to {', '.join(others)}"}
        if ports[0] is not PortState.ANSWERS and incarnation > target.incarnation and world.restarts is not None:
            evidence["reason"] = world.restarts.report_failed_start(target.node, self._fault_id)
        return ports[0] is PortState.ANSWERS and pid != target.pid and incarnation > target.incarnation, evidence

    def _reason_to_skip(self, world: World, target: TargetNode) -> str | None:
        if world.processes.incarnation(target.node) > target.incarnation:
            return "was started again meanwhile"
        return None


class Terminate(Kill):
    """SIGTERM, as an operator or a machine that shuts down ends a node: it may shut down in order."""

    async def _inject_one(self, world: World, target: TargetNode) -> str:
        return await _endings(world).terminate(target.node, world.patience.end_s, self._fault_id)

    async def _check_injected(self, world: World, target: TargetNode) -> tuple[bool, dict[str, object]]:
        """Dead, and by its own doing: one that was killed had no time for anything."""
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
        """What is meant to last is still so; a node that rejoined answers."""
        if self.permanent:
            return await self._prove(world, self._targets, self._check_injected, {})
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
        """A node that was just started (by an earlier fault's healing) does not serve yet, so a pause could not be
        observed."""

        async def serves() -> bool:
            running = world.processes.state(node) is NodeState.RUNNING
            return not running or await world.processes.port(node, world.patience.ask_s) is not PortState.REFUSES

        await poll(world, serves, world.patience.start_s)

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
        """It answers again, in the same process unless it was started anew; or it was killed since, which is final."""
        if world.processes.state(target.node) in _DEAD:
            return True, {"state": world.processes.state(target.node).value}
        port = await await_port(world, target.node, PortState.ANSWERS, world.patience.resume_s)
        pid = world.processes.pid(target.node)
        incarnation = world.processes.incarnation(target.node)
        meant = pid == target.pid or incarnation > target.incarnation
        evidence: dict[str, object] = {"pid": pid, "incarnation": incarnation, "port": port.value}
        return meant and port is PortState.ANSWERS, evidence

    def _reason_to_skip(self, world: World, target: TargetNode) -> str | None:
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


async def _shows_dead(world: World, target: TargetNode) -> tuple[bool, dict[str, object]]:
    """Its process is gone, no other one was started, and its port refuses connections."""
    port = await await_port(world, target.node, PortState.REFUSES, world.patience.refuse_s)
    gone = target.pid is not None and await world.processes.gone(target.pid)
    dead = world.processes.state(target.node) in _DEAD
    return gone and dead and port is PortState.REFUSES, {"pid_gone": gone, "port": port.value}


async def await_port(world: World, node: str, expected: PortState, timeout_s: float) -> PortState:
    """Ask until the port is in the wanted state; return the last that was seen."""
    seen: list[PortState] = []

    async def shows() -> bool:
        seen[:] = [await world.processes.port(node, world.patience.ask_s)]
        return seen[0] is expected

    await poll(world, shows, timeout_s)
    return seen[0]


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
    shown = request.options if "window" in request.options else {}
    return spec_after_window(request, Destroy, shown, rejoin=request.switch("rejoin"))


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
