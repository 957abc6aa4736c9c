"""Kills and pauses a user's applications as faults, and verifies the effect as for the cluster's nodes.

A program has no port that the lab could ask, so the proofs rest on what the kernel says of its process.
"""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import Final

from lab.infrastructure import NodeProcesses
from nemesis.fault import Done, FaultError, Proof
from nemesis.processes.process import TargetNode, on_all_targets, render_outcome
from nemesis.waiting import poll
from nemesis.world import NodeState, World

RUNS_S: Final = 0.05
"""A program runs again if the kernel does not report it as stopped for so long."""


class ProgramFault:
    """A `kill` or a `pause` of programs. The healing of a kill starts them again with the same command.

    With ``is_graceful`` a kill sends SIGTERM. ``is_retired`` says whether the test has ended a program for good.
    ``release`` runs beside a SIGTERM, and ends the hold of a consumer's work.
    """

    permanent = False

    def __init__(
        self,
        kind: str,
        names: Sequence[str],
        supervisor: NodeProcesses,
        *,
        is_graceful: bool,
        is_retired: Callable[[str], bool],
        release: Callable[[str], Awaitable[object]],
    ) -> None:
        self.kind = kind
        self.asked = "+".join(names) + (",signal=TERM" if is_graceful else "")
        self._names = names
        self._supervisor = supervisor
        self._is_graceful = is_graceful
        self._is_retired = is_retired
        self._release = release
        self._hit: list[TargetNode] = []
        self._to_heal: list[TargetNode] = []
        self._refused: dict[str, str] = {}

    @property
    def killed(self) -> list[str]:
        """The names of the programs that the injection has ended."""
        return [target.node for target in self._hit if self.kind == "kill"]

    async def inject(self, world: World, fault_id: str) -> Done:
        """Act on all programs at once. Raises FaultError if none of them could be hit."""
        supervisor = self._supervisor

        async def hit(target: TargetNode) -> str:
            if self.kind == "pause":
                return await supervisor.pause(target.node)
            if not self._is_graceful:
                return await supervisor.kill(target.node, fault_id)
            releasing = asyncio.ensure_future(self._release(target.node))
            try:
                return await supervisor.terminate(target.node, world.patience.end_s, fault_id)
            finally:
                releasing.cancel()

        targets = [TargetNode(name, supervisor.pid(name), supervisor.incarnation(name)) for name in self._names]
        begun_ns = world.now_ns()
        descriptions, self._refused = await on_all_targets(targets, hit)
        self._hit = [target for target in targets if target.node not in self._refused]
        if not self._hit:
            raise FaultError("; ".join(self._refused.values()))
        return Done(self._hosts(), render_outcome(descriptions, self._refused), world.now_ns(), t_begun_ns=begun_ns)

    async def prove_injected(self, world: World) -> Proof:
        """Every thread of a paused program is frozen. A killed one is gone. As in a deployment, SIGKILL ends one that
        does not obey SIGTERM."""
        holds = not self._refused
        evidence = {}
        for target in self._hit:
            seen: dict[str, object] = {"pid": target.pid}
            if self.kind == "pause":
                seen["stopped"] = is_hit = await self._supervisor.stopped(target.node)
            else:
                seen["pid_gone"] = is_gone = target.pid is not None and await self._supervisor.gone(target.pid)
                seen["ended_by"] = ending = self._supervisor.ending(target.node)
                is_hit = is_gone and (ending == "SIGKILL" or self._is_graceful)
            holds = holds and is_hit
            evidence[target.node] = seen
        return Proof.of(holds, programs=evidence, refused=self._refused)

    async def heal(self, world: World) -> Done:
        """Start or resume the programs that are still as this fault left them."""
        supervisor = self._supervisor
        left_as = NodeState.PAUSED if self.kind == "pause" else NodeState.DEAD
        self._to_heal = [
            target
            for target in self._hit
            if supervisor.incarnation(target.node) == target.incarnation
            and supervisor.state(target.node) is left_as
            and not self._is_retired(target.node)
        ]
        restore = supervisor.resume if self.kind == "pause" else supervisor.start
        descriptions, self._refused = await on_all_targets(self._to_heal, lambda target: restore(target.node))
        return Done(self._hosts(), render_outcome(descriptions, self._refused) or "nothing to heal", world.now_ns())

    async def prove_healed(self, world: World) -> Proof:
        """A killed program has a new process, and a paused one is no longer stopped. If a program fails after that, it
        is reported like any program that fails."""
        holds = not self._refused
        evidence = {}
        for target in self._to_heal:
            pid = self._supervisor.pid(target.node)
            incarnation = self._supervisor.incarnation(target.node)
            seen: dict[str, object] = {"pid": pid, "incarnation": incarnation}
            if self.kind == "pause":
                seen["runs"] = is_healed = await poll(world, partial(self._runs, target.node), world.patience.resume_s)
            else:
                is_healed = pid != target.pid and incarnation > target.incarnation
            holds = holds and is_healed
            evidence[target.node] = seen
        return Proof.of(holds, programs=evidence, refused=self._refused)

    async def _runs(self, name: str) -> bool:
        try:
            async with asyncio.timeout(RUNS_S):
                return not await self._supervisor.stopped(name)
        except TimeoutError:  # `stopped` waits for a process that runs
            return True

    def _hosts(self) -> tuple[str, ...]:
        return tuple(dict.fromkeys(self._supervisor.spec(target.node).host for target in self._hit))
