"""The fault ``corrupt:``: one bit flips in a message that a node has synced."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from nemesis.effects import Effect, Effects
from nemesis.fault import Done, FaultError, MissedError, UnsupportedError
from nemesis.kind import Drawn, Kind
from nemesis.process import TargetNode, await_port
from nemesis.request import FaultSpec, Request
from nemesis.resource_fault import ResourceFault
from nemesis.world import Corruption, NothingStoredError, Pair, PortState, World


class Corrupt(ResourceFault):
    """Healed by the byte as it was, and by a new start of a node that had given up over it."""

    kind = "corrupt"

    def __init__(self, asked: str, *, word: str = "", after_s: float = 0.0) -> None:
        super().__init__(asked, word=word, after_s=after_s)
        self._without_messages: set[str] = set()

    async def inject(self, world: World, fault_id: str) -> Done:
        """Raises MissedError if no target has a message that can be found."""
        try:
            return await super().inject(world, fault_id)
        except FaultError as error:
            if self._without_messages and self._without_messages == set(self._refused):
                raise MissedError(str(error)) from None
            raise

    async def _apply_to_all(self, world: World, targets: Sequence[TargetNode]) -> frozenset[Pair]:
        _bits(world)  # raises before any target is affected
        return await super()._apply_to_all(world, targets)

    async def _inject_one(self, world: World, target: TargetNode) -> str:
        try:
            return await _bits(world).corrupt(target.node, self._fault_id)
        except NothingStoredError:
            self._without_messages.add(target.node)
            raise

    async def _heal_one(self, world: World, target: TargetNode) -> str:
        return await _bits(world).restore(target.node, self._fault_id)

    async def _check_injected(self, world: World, target: TargetNode) -> tuple[bool, dict[str, object]]:
        """Read again, the byte is another one."""
        damaged = await _bits(world).damaged(target.node, self._fault_id)
        return damaged, {"byte": "another" if damaged else "as it was"}

    async def _check_healed(self, world: World, target: TargetNode) -> tuple[bool, dict[str, object]]:
        """It is as it was, and the node answers."""
        damaged = await _bits(world).damaged(target.node, self._fault_id)
        evidence: dict[str, object] = {"byte": "another" if damaged else "as it was"}
        if target.node in self._left_to_others:
            return not damaged, evidence
        port = await await_port(world, target.node, PortState.ANSWERS, world.patience.start_s)
        return not damaged and port is PortState.ANSWERS, {**evidence, "port": port.value}


def _bits(world: World) -> Corruption:
    if world.corruption is None:
        raise UnsupportedError("corrupt: what these nodes store cannot be reached")
    return world.corruption


def _parse_corrupt(request: Request) -> FaultSpec:
    return request.spec_on_targets(Corrupt)


CORRUPT: Final = Kind(
    word=Corrupt.kind,
    says="one bit of a message flips in what the node has synced",
    healing="restores the bit, and restarts a node that the fault has stopped",
    proven="the byte reads back changed, and unchanged after the healing",
    example="corrupt:leader",
    target="one",
    waits=True,
    grave=True,
    effects=Effects.of(Effect.CORRUPTS_STORE),
    drawn=Drawn(4, "flipped bits", with_restarts=True),
    parse=_parse_corrupt,
)
