"""Runs a fault that a user has written as a Python file, such as ``stall.py:leader``. Its kind is the file's name.

It is proven if the user's probe sees no effect before the injection, sees one after it, and none after the healing.
"""

import asyncio
from collections.abc import Sequence

from nemesis.effects import Effect, Effects, Need
from nemesis.fault import UnsupportedError
from nemesis.injectors.custom_injectors import FaultCode
from nemesis.kind import Kind
from nemesis.processes.process import TargetNode, await_port
from nemesis.resources.resource_fault import ResourceFault
from nemesis.waiting import RepeatUntilTimeout
from nemesis.world import InjectorError, NodeState, PortState, World

ONLY_IN_PLANS = "a fault of your own works only in the run of a plan, as in `lab run --nemesis FILE.py`"
FREEZE_WAIT_S = 0.1


class UserFault(ResourceFault):
    """Calls the user's code for each target. The healing also starts a target that has exited."""

    def __init__(self, asked: str, file_name: str, *, word: str, after_s: float) -> None:
        super().__init__(asked, word=word, after_s=after_s)
        self.kind = file_name
        self._code_by_node: dict[str, FaultCode] = {}
        self._failed_injections: dict[str, str] = {}  # the error by node

    async def _inject_one(self, world: World, target: TargetNode) -> str:
        if world.user_faults is None:
            raise UnsupportedError(ONLY_IN_PLANS)
        code = self._code_by_node[target.node] = world.user_faults.code_for(self.kind, target.node)
        if await code.is_active():
            raise InjectorError(f"is_active() was True on {target.node} before inject(), so it proves nothing")
        try:
            await code.inject()
        except InjectorError as error:  # the node stays a target, so that what was done until then is healed
            self._failed_injections[target.node] = str(error)
            return str(error)
        return f"inject() on {target.node}"

    async def _heal_one(self, world: World, target: TargetNode) -> str:
        del world
        await self._code_by_node[target.node].heal()
        return f"heal() on {target.node}"

    async def _check_injected(self, world: World, target: TargetNode) -> tuple[bool, dict[str, object]]:
        reason = self._failed_injections.get(target.node) or await self._why_unseen(world, target.node, active=True)
        if reason:
            return False, {"reason": reason}
        may_exit = self._code_by_node[target.node].may_exit
        return True, {"active": True, "stopped": await _is_frozen(world, target.node), "may_exit": may_exit}

    async def _restart_if_needed(self, world: World, target: TargetNode, gave_up: Sequence[str]) -> str:
        """Record the crash of a target that has exited, so that its recovery is watched as after `kill`."""
        if world.restarts is not None and world.processes.state(target.node) is NodeState.DEAD:
            world.restarts.report_crash(target.node, self._fault_id, may_read_disk=True)
        return await super()._restart_if_needed(world, target, gave_up)

    async def _check_healed(self, world: World, target: TargetNode) -> tuple[bool, dict[str, object]]:
        node = target.node
        if node in self._error_by_node:
            return False, {"reason": self._error_by_node[node]}
        # The user's probe may need a node that answers, and the healing may just have started it.
        port = PortState.ANSWERS
        if node not in self._held_by_other_faults:
            port = await await_port(world, node, PortState.ANSWERS, timeout_s=world.patience.start_s)
        reason = await self._why_unseen(world, node, active=False)
        if not reason and port is not PortState.ANSWERS:
            reason = f"{node} does not answer after heal()"
        return (False, {"reason": reason}) if reason else (True, {"active": False})

    async def _why_unseen(self, world: World, node: str, *, active: bool) -> str:
        """Wait until the user's probe returns `active`. Return "" then, and otherwise what went wrong."""
        timeout_s = world.patience.user_probe_s
        try:
            async for _ in RepeatUntilTimeout(world, timeout_s):
                if await self._code_by_node[node].is_active() == active:
                    return ""
        except InjectorError as error:
            return str(error)
        return f"is_active() was still {not active} on {node} {timeout_s:g} s after {'inject' if active else 'heal'}()"


async def _is_frozen(world: World, node: str) -> bool:
    """Tell whether all threads of a node are stopped. Most faults never stop them, so the wait is short."""
    try:
        async with asyncio.timeout(FREEZE_WAIT_S):
            return await world.processes.stopped(node)
    except TimeoutError:
        return False


def kind_of_file(file_name: str) -> Kind:
    """Return the declaration of the fault in a user's file. It is the same for all files, so none is executed."""
    return Kind(
        word=file_name,
        phrase=f"fault {file_name} on {{}}",
        says="a fault of your own (`lab docs your-faults-and-checks`)",
        healing="calls its heal(), and starts a target that has exited",
        proven="its is_active() is true only between injection and healing",
        example=f"{file_name}:leader",
        target="one",
        effects=Effects.of(Effect.USER_DEFINED, Need.REAL_HOSTS, Need.RUNNING_TARGET),
        parse=lambda request: request.spec_on_targets(UserFault, file_name=file_name),
    )
