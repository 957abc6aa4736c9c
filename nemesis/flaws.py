"""Deliberately broken fault injectors, which test that the lab notices a fault that did not happen.

``with_flawed_injectors(world, flaws)`` returns the same cluster interface with injectors that do nothing, or half of
what they report. The check faults-proven must then fail.
"""

import dataclasses
from collections.abc import Callable, Collection, Mapping
from enum import StrEnum
from typing import TYPE_CHECKING, Any

from nemesis.injectors.impairment import Impairment
from nemesis.world import CrashState, DiskFailure, Pair, Processes, Share, Tail, World, WrongTime


class InjectorFlaw(StrEnum):
    """One way in which one injector fails silently. All are off unless a plan names them."""

    NO_CUT = "no-cut"  # a partition is reported and nothing is lost
    HALF_CUT = "half-cut"  # only one direction is lost where both were asked
    NO_RESTORE = "no-restore"  # healing is reported and everything stays lost
    HALF_RESTORE = "half-restore"  # healing forgets one direction
    NO_WORSEN = "no-worsen"  # a degraded link is reported, and all packets pass as before
    HALF_WORSEN = "half-worsen"  # only one direction gets worse where both were asked
    NO_MEND = "no-mend"  # the link stays degraded
    NO_UNPLUG = "no-unplug"
    NO_PLUG = "no-plug"
    NO_KILL = "no-kill"
    KILL_UNASKED = "kill-unasked"  # a node that shall be asked to end is killed
    NO_START = "no-start"
    NO_DESTROY = "no-destroy"
    KILL_WITHOUT_DESTROY = "kill-without-destroy"  # the process dies, its store stays
    NO_POWER_CUT = "no-power-cut"  # the process is killed as its power should be, and its disk keeps everything
    NO_DISK_FAULT = "no-disk-fault"  # a disk is reported to fail and works
    NO_DISK_REPAIR = "no-disk-repair"
    NO_CORRUPTION = "no-corruption"  # a bit is reported to be flipped and is not
    NO_RESTORATION = "no-restoration"  # nor is it put right
    NO_CLOCK_FAULT = "no-clock-fault"  # a clock is reported to be wrong and is right
    NO_CLOCK_REPAIR = "no-clock-repair"
    NO_LIMIT = "no-limit"  # a node is reported to starve and gets all it wants
    NO_LIMIT_LIFTED = "no-limit-lifted"
    NO_PAUSE = "no-pause"
    NO_RESUME = "no-resume"
    NO_PROMOTE = "no-promote"
    NO_TRANSFER = "no-transfer"
    NO_ADD = "no-add"  # an added replica is reported and none was added; nor is any added back
    NO_REMOVE = "no-remove"


INJECTIONS = (
    InjectorFlaw.NO_CUT,
    InjectorFlaw.NO_KILL,
    InjectorFlaw.NO_DESTROY,
    InjectorFlaw.NO_PAUSE,
    InjectorFlaw.NO_PROMOTE,
)
"""The no-op of every injector's injection, of groups whose master is appointed."""

ELECTED_INJECTIONS = (
    InjectorFlaw.NO_CUT,
    InjectorFlaw.NO_KILL,
    InjectorFlaw.NO_PAUSE,
    InjectorFlaw.NO_TRANSFER,
    InjectorFlaw.NO_ADD,
    InjectorFlaw.NO_REMOVE,
)
"""The same, of groups that elect their leader."""

HEALINGS = (InjectorFlaw.NO_RESTORE, InjectorFlaw.NO_START, InjectorFlaw.NO_RESUME)
"""The no-op of every injector's healing."""

if TYPE_CHECKING:
    _Base = Any
else:
    _Base = object


class _FlawedInjector(_Base):  # type: ignore[misc]
    """Forwards every call to the real injector, except the methods that subclasses override."""

    def __init__(self, real: Any, flaws: Collection[InjectorFlaw]) -> None:
        """Wrap the `real` fault injector. `flaws` are deliberate silent failures, which the lab must notice."""
        self._real = real
        self._flaws = flaws

    def __getattr__(self, name: str) -> Any:
        return getattr(self._real, name)


class _FlawedNetwork(_FlawedInjector):
    def __init__(self, real: Any, flaws: Collection[InjectorFlaw]) -> None:
        """Wrap the `real` network. `flaws` are deliberate silent failures, which test whether the lab notices them."""
        super().__init__(real, flaws)
        self._cut_links_by_fault: dict[str, frozenset[Pair]] = {}

    async def cut(self, fault_id: str, pairs: frozenset[Pair]) -> str:
        """Cut the links. To test that the lab notices, `NO_CUT` cuts none, and `HALF_CUT` only one direction."""
        if InjectorFlaw.NO_CUT in self._flaws:
            return f"cut {len(pairs)} pairs"
        if InjectorFlaw.HALF_CUT in self._flaws:
            pairs = _one_direction(pairs)
        self._cut_links_by_fault[fault_id] = pairs
        return str(await self._real.cut(fault_id, pairs))

    async def restore(self, fault_id: str) -> str:
        """Restore the links that a fault has cut.

        To test that the lab notices, `NO_RESTORE` only pretends to, and `HALF_RESTORE` leaves one direction cut.
        """
        if InjectorFlaw.NO_RESTORE in self._flaws:
            return "restored"
        if InjectorFlaw.HALF_RESTORE in self._flaws:  # a second `cut` with the same id replaces the first
            return str(
                await self._real.cut(fault_id, _one_direction(self._cut_links_by_fault.get(fault_id, frozenset())))
            )
        return str(await self._real.restore(fault_id))


class _FlawedPortFilter(_FlawedInjector):
    async def block(self, fault_id: str, pairs: frozenset[Pair], port: int) -> str:
        """Block the port, or with a planted flaw only pretend to, or block it in only one direction."""
        if InjectorFlaw.NO_CUT in self._flaws:
            return f"blocked {len(pairs)} pairs"
        pairs = _one_direction(pairs) if InjectorFlaw.HALF_CUT in self._flaws else pairs
        return str(await self._real.block(fault_id, pairs, port))

    async def unblock(self, fault_id: str) -> str:
        """Unblock the port, or with a planted flaw only pretend to."""
        return "unblocked" if InjectorFlaw.NO_RESTORE in self._flaws else str(await self._real.unblock(fault_id))


class _FlawedHeldConnections(_FlawedInjector):
    async def hold(self, fault_id: str, pairs: frozenset[Pair]) -> int:
        """Stall the hosts' open connections and return their number, or with a planted flaw only pretend to."""
        return len(pairs) if InjectorFlaw.NO_CUT in self._flaws else int(await self._real.hold(fault_id, pairs))

    async def release(self, fault_id: str) -> str:
        """Let the stalled connections deliver again, or with a planted flaw only pretend to."""
        return "released" if InjectorFlaw.NO_RESTORE in self._flaws else str(await self._real.release(fault_id))


class _FlawedLinks(_FlawedInjector):
    async def worsen(self, fault_id: str, lines: Mapping[Pair, Impairment]) -> str:
        """Impair the links, or with a planted flaw only pretend to, or impair only one direction."""
        if InjectorFlaw.NO_WORSEN in self._flaws:
            return f"{len(lines)} pairs are worse"
        if InjectorFlaw.HALF_WORSEN in self._flaws:
            lines = {pair: lines[pair] for pair in _one_direction(frozenset(lines))}
        return str(await self._real.worsen(fault_id, lines))

    async def mend(self, fault_id: str) -> str:
        """End a fault's delay, loss etc., or with a planted flaw only pretend to."""
        return "mended" if InjectorFlaw.NO_MEND in self._flaws else str(await self._real.mend(fault_id))


class _FlawedInterfaces(_FlawedInjector):
    async def unplug(self, host: str, line: int) -> str:
        """Unplug the host's network interface number `line`, or with a planted flaw only pretend to."""
        return (
            f"unplugged {host}" if InjectorFlaw.NO_UNPLUG in self._flaws else str(await self._real.unplug(host, line))
        )

    async def plug(self, host: str, line: int) -> str:
        """Reconnect the host's network interface number `line`, or with a planted flaw only pretend to."""
        return f"plugged in {host}" if InjectorFlaw.NO_PLUG in self._flaws else str(await self._real.plug(host, line))


class _FlawedProcesses(_FlawedInjector):
    async def kill(self, node: str, fault_id: str) -> str:
        """Kill the node. With `NO_KILL`, only pretend to, to test that the lab notices."""
        if InjectorFlaw.NO_KILL in self._flaws:
            return f"SIGKILL {node}"
        return str(await self._real.kill(node, fault_id))

    async def start(self, node: str) -> str:
        """Start the node. With `NO_START`, only pretend to, to test that the lab notices."""
        if InjectorFlaw.NO_START in self._flaws:
            return f"started {node}"
        return str(await self._real.start(node))

    async def destroy(self, node: str, fault_id: str) -> str:
        """Kill the node and delete its store, or with a planted flaw only pretend to, or keep the store."""
        if InjectorFlaw.NO_DESTROY in self._flaws:
            return f"SIGKILL {node}, deleted its store"
        if InjectorFlaw.KILL_WITHOUT_DESTROY in self._flaws:
            return str(await self._real.kill(node, fault_id))
        return str(await self._real.destroy(node, fault_id))

    async def pause(self, node: str) -> str:
        """Pause the node. With `NO_PAUSE`, only pretend to, to test that the lab notices."""
        if InjectorFlaw.NO_PAUSE in self._flaws:
            return f"paused {node}"
        return str(await self._real.pause(node))

    async def resume(self, node: str) -> str:
        """Resume the node. With `NO_RESUME`, only pretend to, to test that the lab notices."""
        if InjectorFlaw.NO_RESUME in self._flaws:
            return f"resumed {node}"
        return str(await self._real.resume(node))


class _FlawedTermination(_FlawedInjector):
    def __init__(self, real: Any, flaws: Collection[InjectorFlaw], processes: Processes) -> None:
        """Wrap the `real` sender of SIGTERM with deliberate silent failures (`flaws`). `processes` can send SIGKILL."""
        super().__init__(real, flaws)
        self._processes = processes

    async def terminate(self, node: str, grace_s: float, fault_id: str) -> str:
        """Send SIGTERM. To test that the lab notices, `NO_KILL` sends nothing, and `KILL_UNASKED` sends SIGKILL."""
        if InjectorFlaw.NO_KILL in self._flaws:
            return f"SIGTERM {node}"
        if InjectorFlaw.KILL_UNASKED in self._flaws:
            await self._processes.kill(node, fault_id)
            return f"SIGTERM {node}"
        return str(await self._real.terminate(node, grace_s, fault_id))


class _FlawedDisks(_FlawedInjector):
    def __init__(self, real: Any, flaws: Collection[InjectorFlaw], processes: Processes) -> None:
        """Wrap the `real` disks with deliberate silent failures (`flaws`). `processes` can kill a node."""
        super().__init__(real, flaws)
        self._processes = processes

    async def hold_syncs(self, node: str) -> None:
        """Block the node's fsyncs. It is forwarded explicitly, since `isinstance` ignores `__getattr__`."""
        await self._real.hold_syncs(node)

    async def lose_power(self, node: str, fault_id: str, tail: Tail | CrashState = Tail.GONE) -> str:
        """Cut the node's power, or with a planted flaw report that and only kill it, so that unsynced data stays."""
        if InjectorFlaw.NO_POWER_CUT in self._flaws:
            await self._processes.kill(node, fault_id)
            return f"cut the power of {node}"
        return str(await self._real.lose_power(node, fault_id, tail))


class _FlawedFailingDisks(_FlawedInjector):
    async def trouble(self, node: str, fault_id: str, trouble: DiskFailure, delay_s: float) -> str:
        """Make the node's disk fail, or with a planted flaw only pretend to."""
        if InjectorFlaw.NO_DISK_FAULT in self._flaws:
            return f"the disk of {node}: {trouble.value}"
        return str(await self._real.trouble(node, fault_id, trouble, delay_s))

    async def mend(self, node: str, fault_id: str) -> str:
        """Repair the node's disk, or with a planted flaw only pretend to."""
        if InjectorFlaw.NO_DISK_REPAIR in self._flaws:
            return f"the disk of {node} works again"
        return str(await self._real.mend(node, fault_id))


class _FlawedCorruption(_FlawedInjector):
    async def corrupt(self, node: str, fault_id: str) -> str:
        """Flip a bit in the node's files. With `NO_CORRUPTION`, only pretend to, to test that the lab notices."""
        if InjectorFlaw.NO_CORRUPTION in self._flaws:
            return f"flipped a bit of {node}"
        return str(await self._real.corrupt(node, fault_id))

    async def restore(self, node: str, fault_id: str) -> str:
        """Restore the flipped bit, or with a planted flaw only pretend to."""
        if InjectorFlaw.NO_RESTORATION in self._flaws:
            return f"put the bit of {node} right"
        return str(await self._real.restore(node, fault_id))


class _FlawedClocks(_FlawedInjector):
    async def go_wrong(self, node: str, wrong: WrongTime) -> str:
        """Shift or correct the node's clock, or with a planted flaw only pretend to."""
        is_repair = wrong == WrongTime()
        flaw = InjectorFlaw.NO_CLOCK_REPAIR if is_repair else InjectorFlaw.NO_CLOCK_FAULT
        if flaw in self._flaws:
            return f"set the clock of {node}"
        return str(await self._real.go_wrong(node, wrong))


class _FlawedLimits(_FlawedInjector):
    async def limit(self, node: str, share: Share) -> str:
        """Set or lift the node's resource limits, or with a planted flaw only pretend to."""
        lifts_limit = share == Share()
        flaw = InjectorFlaw.NO_LIMIT_LIFTED if lifts_limit else InjectorFlaw.NO_LIMIT
        if flaw in self._flaws:
            return f"limited {node}"
        return str(await self._real.limit(node, share))


class _FlawedMembers(_FlawedInjector):
    async def transfer(self, node: str) -> str:
        """Transfer the leadership to `node`. With `NO_TRANSFER`, only pretend to, to test that the lab notices."""
        if InjectorFlaw.NO_TRANSFER in self._flaws:
            return f"handed over to {node}"
        return str(await self._real.transfer(node))

    async def join(self, node: str) -> str:
        """Add `node` to its replica group. With `NO_ADD`, only pretend to, to test that the lab notices."""
        if InjectorFlaw.NO_ADD in self._flaws:
            return f"added {node}"
        return str(await self._real.join(node))

    async def leave(self, node: str, *, stop: bool = True, by: str = "") -> str:
        """Remove the node from its replica group, or with a planted flaw only pretend to."""
        if InjectorFlaw.NO_REMOVE in self._flaws:
            return f"removed {node}"
        return str(await self._real.leave(node, stop=stop, by=by))


class _FlawedRoles(_FlawedInjector):
    async def promote(self, node: str) -> str:
        """Make `node` the master. With `NO_PROMOTE`, only pretend to, to test that the lab notices."""
        if InjectorFlaw.NO_PROMOTE in self._flaws:
            return f"promoted {node}"
        return str(await self._real.promote(node))


def with_flawed_injectors(world: World, flaws: Collection[InjectorFlaw]) -> World:
    """Return a copy of `world` whose injectors fail silently in the ways that `flaws` name.

    This tests the lab itself: its verification must notice, for example, a kill that was reported but not done.
    """
    if not flaws:
        return world

    def wrap_optional(wrapper: Callable[..., _FlawedInjector], injector: object, *arguments: object) -> Any:
        if injector is None:
            return None
        return wrapper(injector, flaws, *arguments)

    return dataclasses.replace(
        world,
        network=_FlawedNetwork(world.network, flaws),
        processes=_FlawedProcesses(world.processes, flaws),
        roles=_FlawedRoles(world.roles, flaws),
        disks=wrap_optional(_FlawedDisks, world.disks, world.processes),
        lines=wrap_optional(_FlawedLinks, world.lines),
        clocks=wrap_optional(_FlawedClocks, world.clocks),
        limits=wrap_optional(_FlawedLimits, world.limits),
        corruption=wrap_optional(_FlawedCorruption, world.corruption),
        failing=wrap_optional(_FlawedFailingDisks, world.failing),
        ports=wrap_optional(_FlawedPortFilter, world.ports),
        holds=wrap_optional(_FlawedHeldConnections, world.holds),
        cables=wrap_optional(_FlawedInterfaces, world.cables),
        endings=wrap_optional(_FlawedTermination, world.endings, world.processes),
        members=wrap_optional(_FlawedMembers, world.members),
    )


def _one_direction(pairs: frozenset[Pair]) -> frozenset[Pair]:
    """Return (a, b) for each link that `pairs` has as both (a, b) and (b, a). One-way links are left out."""
    return frozenset((a, b) for a, b in pairs if a < b and (b, a) in pairs)
