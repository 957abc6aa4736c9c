"""The fault ``starve:``: limits the CPU time or memory of a node."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import Final

from nemesis.effects import Effect, Effects, Need
from nemesis.fault import UnsupportedError
from nemesis.kind import Kind, Option
from nemesis.option_values import PERCENT, CatalogueError
from nemesis.process import TargetNode, await_port
from nemesis.request import FaultSpec, Request
from nemesis.resource_fault import ResourceFault
from nemesis.world import LimitProbe, Limits, Pair, PortState, Share, World

TOLERATED = 0.25
"""Of its share, by which a node may seem to get more: looking takes time, too."""
LOOKS = 3
"""A CPU keeps what it was given before the limit came, and the first look may count that."""
_MEGABYTES: Final = re.compile(r"(\d{1,6})MB")


class Starve(ResourceFault):
    """Healed by all that there is, or that others leave it; one that the kernel killed for want of memory is started
    again."""

    kind = "starve"

    def __init__(self, asked: str, share: Share, *, word: str = "", after_s: float = 0.0) -> None:
        super().__init__(asked, word=word, after_s=after_s)
        self._share = share

    async def _apply_to_all(self, world: World, targets: Sequence[TargetNode]) -> frozenset[Pair]:
        _limits(world)  # raises before any target is affected
        return await super()._apply_to_all(world, targets)

    async def _inject_one(self, world: World, target: TargetNode) -> str:
        description = await _limits(world).limit(target.node, _least([*_shares(world, target), self._share]))
        world.ledger.set_condition(self._fault_id, target.node, self._share)
        return description

    async def _heal_one(self, world: World, target: TargetNode) -> str:
        world.ledger.clear_condition(self._fault_id, target.node)
        return await _limits(world).limit(target.node, _least(_shares(world, target)))

    async def _check_injected(self, world: World, target: TargetNode) -> tuple[bool, dict[str, object]]:
        """Together with a busy loop in the same group the node gets its share of a CPU and no more."""
        most = self._share.cpu
        for _ in range(LOOKS):
            look = await _limits(world).look(target.node)
            if most is None or look.cpu <= most * (1 + TOLERATED) + 0.02:
                return _is_limited(world, target, look), look.told()
        return False, look.told()

    async def _check_healed(self, world: World, target: TargetNode) -> tuple[bool, dict[str, object]]:
        """Nothing is held back any more but by other faults, and the node answers."""
        look = await _limits(world).look(target.node)
        free = _is_limited(world, target, look)
        if target.node in self._left_to_others:
            return free, look.told()
        port = await await_port(world, target.node, PortState.ANSWERS, world.patience.start_s)
        return free and port is PortState.ANSWERS, {**look.told(), "port": port.value}


def _shares(world: World, target: TargetNode) -> list[Share]:
    return world.ledger.conditions(target.node, Share)


def _least(shares: Sequence[Share]) -> Share:
    """What a node gets of which several faults leave it a share each."""
    return Share(
        min((one.cpu for one in shares if one.cpu is not None), default=None),
        min((one.memory for one in shares if one.memory is not None), default=None),
    )


def _is_limited(world: World, target: TargetNode, look: LimitProbe) -> bool:
    """Tell whether the kernel limits just what all faults together want to be limited."""
    combined = _least(_shares(world, target))
    return (combined.cpu is None) == (look.cpu_most is None) and (combined.memory is None) == (look.memory_most is None)


def _limits(world: World) -> Limits:
    if world.limits is None:
        raise UnsupportedError("starve: these nodes get all that the machine has")
    return world.limits


def _parse_share(text: str, options: Mapping[str, str]) -> Share:
    """Return the CPU time and the memory that the options leave to a node."""
    cpu = options.get("cpu", "" if options else "10%")
    memory = options.get("memory", "")
    share = PERCENT.fullmatch(cpu)
    size = _MEGABYTES.fullmatch(memory)
    if cpu and (share is None or not 1 <= float(share[1]) <= 100):
        raise CatalogueError(f"{text}: cpu={cpu} is not a share of a CPU from 1% to 100%")
    if memory and (size is None or int(size[1]) == 0):
        raise CatalogueError(f"{text}: memory={memory} is not a size such as 256MB")
    return Share(None if share is None else float(share[1]) / 100, None if size is None else int(size[1]) << 20)


def _parse_starve(request: Request) -> FaultSpec:
    share = _parse_share(request.text, request.options)
    return request.spec(lambda asked: Starve(asked, share, word=request.word, after_s=request.after_s))


STARVE: Final = Kind(
    word=Starve.kind,
    says="the node's CPU time or memory is limited",
    healing="lifts the limits, and restarts the node if it ran out of memory",
    proven="the node and a busy loop together stay within the limit; the kernel reports no limit afterwards",
    example="starve:leader,cpu=10%",
    target="one",
    options=(
        Option("cpu", "share of one CPU; 10% without any option", "starve:all,cpu=5%"),
        Option(
            "memory",
            "the memory limit; a node that already uses more can hardly grow",
            "starve:follower,memory=256MB",
        ),
    ),
    waits=True,
    effects=Effects.of(Effect.LIMITS_RESOURCES, Need.RESOURCE_LIMITS, Need.RUNNING_TARGET),
    parse=_parse_starve,
)
