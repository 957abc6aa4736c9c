"""Faults of simulated disks: power cuts, failures for a time, and flipped bits."""

import asyncio
import errno
import itertools
from dataclasses import dataclass
from typing import Final

from lab.hosts.storage.corruption import SMALLEST, body_positions
from lab.hosts.storage.crash_states import Unsynced, damaged_tail, describe_cut, survivor
from lab.simulation.disk import DiskEvent, Inode, Volume
from lab.simulation.hosts import SimulatedHosts
from lab.simulation.processes import SimulatedProcesses
from nemesis.injectors.disk_injectors import DiskUse
from nemesis.world import Canaries, CrashState, DiskFailure, DiskProbe, NothingStoredError, Tail

SYNCED: Final = ".power-synced"
UNSYNCED: Final = ".power-unsynced"
REMOUNT_S: Final = 0.05


class SimulatedPower:
    """Implements ``nemesis.world.Disks``."""

    def __init__(self, hosts: SimulatedHosts, processes: SimulatedProcesses) -> None:
        self._volumes = hosts.volumes
        self._processes = processes
        self._damaged_bytes: dict[str, int] = {}

    async def arm(self, node: str, tail: Tail | CrashState = Tail.GONE) -> None:
        """See ``nemesis.world.Disks``."""
        if not self._processes.runs(node):
            return  # its power is already cut; the canaries that prove it must stay
        volume = self._volumes[node]
        volume.holds_syncs |= tail is not Tail.GONE
        for name in (SYNCED, UNSYNCED):
            canary = volume.root.seen[name] = volume.root.stable[name] = Inode()
            canary.change(0, name.encode())
            if name == SYNCED:
                canary.sync(canary.version)

    async def hold_syncs(self, node: str) -> None:
        """See ``nemesis.injectors.disk_injectors.SyncHoldingDisks``."""
        self._volumes[node].holds_syncs = True

    async def disarm(self, node: str) -> None:
        """See ``nemesis.world.Disks``."""
        self._volumes[node].holds_syncs = False
        self._volumes[node].changed()

    async def lose_power(self, node: str, fault_id: str, tail: Tail | CrashState = Tail.GONE) -> str:
        """See ``nemesis.world.Disks``. Names that were not synced are lost in every crash state."""
        volume = self._volumes[node]
        ranks = itertools.count()
        canary = volume.find(UNSYNCED)
        self._damaged_bytes[node] = 0

        def surviving(inode: Inode) -> bytes | bytearray:
            lost = None if tail is Tail.GONE or inode is canary else _lost_range(inode)
            if lost is None:
                return inode.stable
            begin, end = lost
            self._damaged_bytes[node] += end - begin
            if isinstance(tail, CrashState):
                kept = survivor(tail, str(next(ranks)), Unsynced(begin, end, len(inode.seen), len(inode.stable)))
                content = inode.stable.ljust(kept.size, b"\0")
                for first, last in kept.ranges:
                    content[first:last] = inode.seen[first:last]
                return content[: kept.size]
            content = inode.stable.ljust(begin, b"\0")
            left = damaged_tail(bytes(inode.seen[begin:end]), bytes(content[begin:end]), tail, begin)
            content[begin : begin + len(left)] = left
            return content

        try:
            self._processes.kill_now(node, fault_id)
            volume.root = volume.root.after_power_cut(surviving)
        finally:
            volume.observer(DiskEvent.DAMAGED if tail is Tail.FLIPPED else DiskEvent.POWER_LOST, "", 0)
            volume.holds_syncs = False
            volume.changed()
        await asyncio.sleep(REMOUNT_S)
        return describe_cut(node, tail, self._damaged_bytes[node])

    async def canaries(self, node: str) -> Canaries:
        """See ``nemesis.world.Disks``."""

        def is_intact(name: str) -> bool:
            canary = self._volumes[node].find(name)
            return isinstance(canary, Inode) and canary.seen == name.encode()

        return Canaries(is_intact(SYNCED), is_intact(UNSYNCED), self._damaged_bytes.get(node, 0))


def _lost_range(inode: Inode) -> tuple[int, int] | None:
    """Return the range from the first to after the last byte that is not on stable storage; None if there is none."""
    seen = inode.seen
    stable = inode.stable.ljust(len(inode.seen), b"\0")
    begin = min((offset for offset, data in inode.changes if data), default=len(seen))
    differing = [position for position in range(begin, len(seen)) if seen[position] != stable[position]]
    return (differing[0], differing[-1] + 1) if differing else None


class SimulatedFailingDisks:
    """Implements ``nemesis.world.FailingDisks``."""

    def __init__(self, hosts: SimulatedHosts) -> None:
        self._volumes = hosts.volumes

    async def trouble(self, node: str, fault_id: str, trouble: DiskFailure, delay_s: float) -> str:
        """See ``nemesis.world.FailingDisks``."""
        self._volumes[node].failures[fault_id] = (DiskFailure.FULL if trouble.fills else trouble, delay_s)
        return f"the disk of {node}: {trouble.value}"

    async def mend(self, node: str, fault_id: str) -> str:
        """See ``nemesis.world.FailingDisks``."""
        self._volumes[node].failures.pop(fault_id, None)
        self._volumes[node].changed()
        return f"the disk of {node} works again"

    async def use(self, node: str) -> DiskUse:
        """See ``nemesis.injectors.disk_injectors.CountingDisks``."""
        volume = self._volumes[node]
        return DiskUse(volume.writes, volume.fsyncs, volume.no_space)

    async def look(self, node: str, timeout_s: float) -> DiskProbe:
        """See ``nemesis.world.FailingDisks``."""
        try:
            async with asyncio.timeout(timeout_s):
                return await _probe(self._volumes[node])
        except TimeoutError:
            return DiskProbe(answered=False)


async def _probe(volume: Volume) -> DiskProbe:
    """Ask the volume what a write and a sync of a node would meet."""
    while volume.is_silent(sync=True):
        changed = asyncio.Event()
        volume.on_change.append(changed.set)
        await changed.wait()
    step = "write"
    took_s = volume.sync_s()
    try:
        volume.check_write("", needs_space=True)
        step = "sync"
        volume.check_sync("")
    except OSError as error:
        return DiskProbe(True, errno.errorcode[error.errno or 0], step)
    await asyncio.sleep(took_s)
    return DiskProbe(True, took_ms=took_s * 1000)


@dataclass(frozen=True, slots=True)
class _Bit:
    """The lowest bit of one byte in a file."""

    path: str
    position: int
    original: int  # the undamaged byte


class SimulatedCorruption:
    """Flips a bit in the middle message of a node's largest log file. Implements ``nemesis.world.Corruption``."""

    def __init__(self, hosts: SimulatedHosts) -> None:
        self._volumes = hosts.volumes
        self._bits: dict[tuple[str, str], _Bit] = {}

    async def corrupt(self, node: str, fault_id: str) -> str:
        """See ``nemesis.world.Corruption``."""
        files = [(path, entry) for path, entry in self._volumes[node].root.walk() if isinstance(entry, Inode)]
        for path, inode in sorted(files, key=lambda file: -len(file[1].seen)):
            if len(inode.seen) >= SMALLEST and (positions := list(body_positions(bytes(inode.seen)))):
                position = positions[len(positions) // 2]
                bit = self._bits[node, fault_id] = _Bit(path, position, inode.seen[position])
                self._put(node, bit, bit.original ^ 1)
                self._volumes[node].observer(DiskEvent.DAMAGED, path, position)
                return f"flipped a bit of {node} at byte {position} of {path}"
        raise NothingStoredError(f"{node} has stored no whole message yet that could be damaged")

    async def restore(self, node: str, fault_id: str) -> str:
        """See ``nemesis.world.Corruption``."""
        bit = self._bits.get((node, fault_id))
        if bit is None:
            return f"nothing of {node} is damaged"
        if not await self.damaged(node, fault_id):
            return f"the damaged byte of {node} is gone"
        self._put(node, bit, bit.original)
        return f"put the bit of {node} right"

    async def damaged(self, node: str, fault_id: str) -> bool:
        """See ``nemesis.world.Corruption``."""
        bit = self._bits.get((node, fault_id))
        inode = None if bit is None else self._volumes[node].find(bit.path)
        if bit is None or not isinstance(inode, Inode):
            return False
        return inode.seen[bit.position : bit.position + 1] == bytes([bit.original ^ 1])

    def _put(self, node: str, bit: _Bit, value: int) -> None:
        inode = self._volumes[node].find(bit.path)
        if isinstance(inode, Inode):
            inode.change(bit.position, bytes([value]))
            inode.sync(inode.version)
