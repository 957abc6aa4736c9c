"""Compares what a run needs with the free disk space and memory: before the load, and while it runs."""

import errno
import math
import os
import shutil
import time
from collections.abc import Mapping
from typing import Final

from checkers.history.lab_events import Resource, Shortage
from lab.hosts.kernel.machine_counters import free_memory_bytes
from lab.plan.topology import disk_of
from lab.stages.run_size import (
    JUDGING_BYTES_PER_JOURNAL_BYTE,
    MB,
    has_stores_in_folder,
    has_stores_in_memory,
    run_size,
    stored_bytes_per_message,
    storing_node_count,
)
from lab.stages.tested_cluster.testcluster import TestCluster
from lab.systems import driver_of

MEASURE_EVERY_S: Final = 0.2
FULL_DISK_BYTES: Final = 64 * 1024
"""With less than this, a node's write may have failed already."""
MARGIN_BYTES: Final = 64 * MB
"""Stays free for what the estimates miss. By default, RabbitMQ blocks its producers below 50 MB of disk space."""
MARGIN_SHARE: Final = 0.25
"""On a small machine, the margin is only this share of what was free before the load."""
NODE_DISK_BYTES: Final = 3200 * MB
"""What messages may take of the 4 GB of a node's own disk, before brokers delete or refuse some."""
JOURNAL_SHARE: Final = 0.75
"""The final reads, the replicas' dumps and the history add so much to the journals of the load."""
STORE_SHARE: Final = 0.5
"""The stores may grow by so much after the load, while replicas catch up. This also keeps them below the three quarters
of the free disk space that NATS allows itself."""


class SizeWatch:
    """Watches the run of one cluster, which must be up before anything is measured."""

    def __init__(self, cluster: TestCluster) -> None:
        plan = cluster.plan
        self._cluster = cluster
        self._bytes_per_message = stored_bytes_per_message(plan)
        self._has_stores_in_folder = has_stores_in_folder(plan)
        self._has_stores_in_memory = has_stores_in_memory(plan)
        self._has_node_disks = not plan.simulated and disk_of(plan) != "folder"
        self._usable_disk_share = driver_of(plan).usable_disk_share if self._has_stores_in_folder else 1.0
        self._free_at_start: dict[Resource, int] = {}
        self._next_measurement_s = 0.0

    def expected_shortages(self) -> list[Shortage]:
        """Return what will not suffice until the plan's time limit."""
        size = run_size(self._cluster.plan)
        needed = {Resource.DISK: size.disk_mb, Resource.MEMORY: size.memory_mb, Resource.NODE_DISK: size.store_mb}
        return _shortages(self._free_bytes(messages=0), {resource: mb * MB for resource, mb in needed.items()})

    def shortage(self, messages: int) -> Shortage | None:
        """Return the resource of which only enough is left to read back and judge so many stored ``messages``, or None.

        Raises OSError if the disk is full already, since the nodes' behaviour then says nothing about them.
        """
        if time.monotonic() < self._next_measurement_s:  # real time, also in a simulation
            return None
        self._next_measurement_s = time.monotonic() + MEASURE_EVERY_S
        folder = self._cluster.folder.path
        disk = shutil.disk_usage(folder)
        if disk.total and disk.free < FULL_DISK_BYTES:
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC), str(folder))
        free = self._free_bytes(messages)
        self._free_at_start = free | self._free_at_start
        needed = self._bytes_to_finish(messages)
        for resource, free_bytes in self._free_at_start.items():
            needed[resource] += min(MARGIN_BYTES, MARGIN_SHARE * free_bytes)
        return next(iter(_shortages(free, needed)), None)

    def _bytes_to_finish(self, messages: int) -> dict[Resource, float]:
        """Estimate what the run still needs if its load ends now."""
        journal_bytes = sum(path.stat().st_size for path in self._cluster.folder.journals.glob("*.jsonl"))
        store_bytes = messages * self._bytes_per_message
        catch_up_bytes = STORE_SHARE * store_bytes
        # Stores outside the run's folder are copied into it in the end.
        disk_bytes = catch_up_bytes if self._has_stores_in_folder else store_bytes
        memory_bytes = catch_up_bytes if self._has_stores_in_memory else 0
        return {
            Resource.DISK: disk_bytes + JOURNAL_SHARE * journal_bytes,
            Resource.MEMORY: memory_bytes + JUDGING_BYTES_PER_JOURNAL_BYTE * journal_bytes,
            Resource.NODE_DISK: 0,
        }

    def _free_bytes(self, messages: int) -> dict[Resource, int]:
        """Measure what the run may still use. The nodes' own disks may hang or be full on purpose, so their space is
        estimated from the number of ``messages``."""
        free = {}
        disk = shutil.disk_usage(self._cluster.folder.path)
        if disk.total:  # some file systems report no sizes
            free[Resource.DISK] = max(0, int(self._usable_disk_share * (disk.used + disk.free)) - disk.used)
        free[Resource.MEMORY] = free_memory_bytes()
        if self._has_node_disks:
            stored_bytes = messages * self._bytes_per_message // storing_node_count(self._cluster.topology)
            free[Resource.NODE_DISK] = max(0, NODE_DISK_BYTES - stored_bytes)
        return free


def _shortages(free_bytes: Mapping[Resource, int], needed_bytes: Mapping[Resource, float]) -> list[Shortage]:
    """Return the resources of which less is free than is needed."""
    return [
        Shortage(resource, free_mb=free // MB, needed_mb=math.ceil(needed_bytes[resource] / MB))
        for resource, free in free_bytes.items()
        if free < needed_bytes[resource]
    ]
