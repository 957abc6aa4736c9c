"""Lets a fault of a disk last until its node has needed the disk. A node that never meets the fault proves nothing."""

import contextlib
from collections import Counter
from collections.abc import Callable, Sequence
from typing import Final

from lab.load.workloads.load_clock import LoadClock
from lab.plan.fault_tables import DISK_IN_USE
from lab.plan.topology import disk_of, has_effect
from lab.stages.tested_cluster.testcluster import TestCluster
from nemesis.effects import Need
from nemesis.injectors.disk_injectors import CountingDisks, DiskUse
from nemesis.world import InjectorError

_NO_REQUESTS: Final = DiskUse()
POLL_INTERVAL_S: Final = 0.25
FIRST_USE_TIMEOUT_NS: Final = 15_000_000_000
"""A node under load that has not used its disk for so long keeps its messages in memory."""
MESSAGES_PER_BLOCK: Final = 256
"""After so many messages, even an index with entries of 16 bytes needs another block of 4 KiB."""


class DiskWatch:
    """Watches the disks of a fault's targets, from after the fault's proof, whose test file would count, too.

    ``acknowledged`` returns the number of acknowledged messages of each queue.
    """

    def __init__(self, cluster: TestCluster, nodes: Sequence[str], acknowledged: Callable[[], Counter[str]]) -> None:
        """Prepare to watch the disks of `nodes` during a fault. `acknowledged` counts the messages of each queue."""
        self._cluster = cluster
        self._nodes = nodes
        self._acknowledged = acknowledged
        self._acknowledged_at_begin = acknowledged()
        self._use_at_begin = DiskUse()
        self._checkpoint_description = ""  # set once the nodes were asked to flush their data
        self._serves_on_full_disk = False

    async def begin(self) -> None:
        """Begin to count the nodes' disk requests, and trigger a checkpoint so that they write now and not in
        minutes."""
        self._use_at_begin = await self._total_disk_requests()
        await self._begin_checkpoints()

    async def after_healing(self) -> None:
        """Trigger the nodes' checkpoint again once their disks work, if one was triggered during the fault.

        A node retries only the failed checkpoints that it has scheduled itself.
        """
        if self._checkpoint_description:
            await self._begin_checkpoints()

    async def _begin_checkpoints(self) -> None:
        """Ask each node to write a checkpoint to its disk, if the system can do that, and keep the description."""
        if (checkpoint := self._cluster.system.abilities.checkpoint) is not None:
            for node in self._nodes:
                with contextlib.suppress(InjectorError):  # the fault may have ended the node
                    self._checkpoint_description = await checkpoint(node)

    async def await_use(self, clock: LoadClock, deadline_ns: int) -> None:
        """Wait for the nodes' first write or fsync, and let them use the disk for a while; at most until a deadline."""
        while await self._disk_requests_since_begin() == _NO_REQUESTS:
            if not await _await_next_poll(clock, deadline_ns):
                return
        used_enough_at_ns = clock.now() + DISK_IN_USE.ns
        await clock.wait_until_unless_stopped(min(deadline_ns, used_enough_at_ns))

    async def await_lack_of_room(self, clock: LoadClock, is_disturbed: Callable[[], bool], deadline_ns: int) -> bool:
        """Wait until a full disk disturbs the service, at most until `deadline_ns`; return whether it did.

        Give up early if the nodes do not touch the disk for a long time, or keep serving although their writes fail.
        """
        first_use_deadline_ns = clock.now() + FIRST_USE_TIMEOUT_NS
        while not is_disturbed():
            if await self._seems_harmless(clock, first_use_deadline_ns):
                return False
            if not await _await_next_poll(clock, deadline_ns):
                return False
        return True

    async def _seems_harmless(self, clock: LoadClock, first_use_deadline_ns: int) -> bool:
        """Return whether a full disk seems not to affect the nodes. There are two cases:

        1. The nodes keep serving although writes fail with ENOSPC (`no_space`). This is saved for the fault's record.
        2. The nodes have not touched the disk by the deadline.
        """
        disk_requests = await self._disk_requests_since_begin()
        # Each active queue must have acknowledged more messages than fit into an already allocated disk block.
        self._serves_on_full_disk = disk_requests.no_space > 0 and self._fewest_new_messages() >= MESSAGES_PER_BLOCK
        is_disk_unused = disk_requests == _NO_REQUESTS and clock.now() >= first_use_deadline_ns
        return self._serves_on_full_disk or is_disk_unused

    async def evidence(self) -> dict[str, object]:
        """Return the evidence for a disk fault's record: the nodes' disk requests since `begin` by kind, the checkpoint
        that was triggered, and whether they kept serving on a full disk."""
        requests = await self._disk_requests_since_begin()
        return {
            **requests._asdict(),
            **self._file_system_evidence(),
            "checkpoint": self._checkpoint_description,
            "served_without_room": self._serves_on_full_disk,
        }

    def _file_system_evidence(self) -> dict[str, object]:
        """Return the nodes' file system type as a field for a fault's record; {} with FUSE or in a simulation."""
        plan = self._cluster.plan
        is_direct = has_effect(plan, Need.DISK_WITHOUT_FUSE) and not plan.simulated
        return {"file_system": disk_of(plan)} if is_direct else {}

    def _fewest_new_messages(self) -> int:
        """Return the smallest number of messages acknowledged since the watch began, among the queues that got any."""
        return min((self._acknowledged() - self._acknowledged_at_begin).values(), default=0)

    async def _disk_requests_since_begin(self) -> DiskUse:
        """Return the disk requests since `begin`. A power cut resets the counters; a negative difference is 0."""
        counts = zip(await self._total_disk_requests(), self._use_at_begin, strict=True)
        return DiskUse(*(max(0, now - before) for now, before in counts))

    async def _total_disk_requests(self) -> DiskUse:
        """Return the disk requests of all watched nodes, summed by kind; zeros if the disks do not count them."""
        disks: object = self._cluster.infrastructure.failing_disks
        if not isinstance(disks, CountingDisks):
            return DiskUse()
        uses = [await disks.use(node) for node in self._nodes]
        counts_by_kind = zip(*uses, strict=True)
        return DiskUse(*map(sum, counts_by_kind))


async def _await_next_poll(clock: LoadClock, deadline_ns: int) -> bool:
    """Sleep until the next poll. Return False if the deadline has passed or the load has stopped."""
    return clock.now() < deadline_ns and await clock.sleep_unless_stopped(POLL_INTERVAL_S)
