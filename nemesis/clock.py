"""The fault ``clock:``: the wall clock of a host is wrong; its monotonic clock is not."""

from __future__ import annotations

from collections.abc import Sequence

from nemesis.fault import UnsupportedError
from nemesis.process import TargetNode
from nemesis.resource_fault import ResourceFault
from nemesis.world import Clocks, Pair, World, WrongTime


class Clock(ResourceFault):
    """Healed by the right time, at once. Of several the newest counts, and when it is healed the one before again."""

    kind = "clock"

    def __init__(self, asked: str, wrong: WrongTime, *, word: str = "", after_s: float = 0.0) -> None:
        super().__init__(asked, word=word, after_s=after_s)
        self._wrong = wrong

    async def _apply_to_all(self, world: World, targets: Sequence[TargetNode]) -> frozenset[Pair]:
        _clocks(world)  # raises before any target is affected
        return await super()._apply_to_all(world, targets)

    async def _inject_one(self, world: World, target: TargetNode) -> str:
        description = await _clocks(world).go_wrong(target.node, self._wrong)
        world.ledger.set_condition(self._fault_id, target.node, self._wrong)
        return description

    async def _heal_one(self, world: World, target: TargetNode) -> str:
        before = world.ledger.conditions(target.node, WrongTime)
        world.ledger.clear_condition(self._fault_id, target.node)
        left = world.ledger.conditions(target.node, WrongTime)
        if left and left[-1] is before[-1]:  # what drifts would begin anew
            return f"left the clock of {target.node} to a newer fault"
        return await _clocks(world).go_wrong(target.node, left[-1] if left else WrongTime())

    async def _check_injected(self, world: World, target: TargetNode) -> tuple[bool, dict[str, object]]:
        """A program on the host reads a time that is wrong by as much, and the node reads the same clock."""
        wrong_s = await _clocks(world).told(target.node)
        seen: dict[str, object] = {"wrong_s": wrong_s, "step_s": self._wrong.step_s, "rate": self._wrong.rate}
        return wrong_s is not None and self._wrong.may_be(wrong_s), seen

    async def _check_healed(self, world: World, target: TargetNode) -> tuple[bool, dict[str, object]]:
        """A program on the host reads the right time, or the wrong one of another active fault."""
        wrong_s = await _clocks(world).told(target.node)
        if wrong_s is None:  # it does not run, which another fault may answer for
            return target.node in self._left_to_others, {"wrong_s": wrong_s}
        others = world.ledger.conditions(target.node, WrongTime)
        return (others[-1] if others else WrongTime()).may_be(wrong_s), {"wrong_s": wrong_s}


def _clocks(world: World) -> Clocks:
    if world.clocks is None:
        raise UnsupportedError("clock: these hosts have no wall clock but the machine's")
    return world.clocks
