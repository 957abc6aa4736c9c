"""Types for the history events in which the lab reports on itself, as opposed to operations of clients and faults.

They record stalls, CPU readings and OOM kills of the test machine, waits that prolong a run, an early end for lack of
disk or memory, and planned stops and starts of consumers. Times are those of the history, in nanoseconds.
"""

from enum import StrEnum
from typing import Final

import msgspec

MACHINE_STALL: Final = "machine-stall"
MACHINE_CPU: Final = "machine-cpu"
MEMORY_KILL: Final = "memory-kill"
STALLED_METRIC: Final = "machine stalled s"  # of the check recovery-time: the sum of the stalls under load

MIN_STALL_NS: Final = 500_000_000
"""Shorter stalls are common on a busy machine, and followers tolerate them."""
SETTLE_NS: Final = 2_000_000_000
"""No fault begins so soon after a stall, since it would meet neither the usual load nor the usual leader."""


class StallKind(StrEnum):
    """What stood still."""

    PAUSE = "pause"  # the lab's process did not run, as in a frozen container or after Ctrl-Z
    DISK = "disk"  # the sync of a file that no fault reaches did not return


class MachineStall(msgspec.Struct, frozen=True):
    """The value of an event ``machine-stall``, which is written when the stall is over."""

    kind: StallKind
    begin: int
    end: int


MIN_PRESSURE_SHARE: Final = 0.6
"""If processes wait for a CPU for this share of the time, it shows in latencies."""


class CpuReading(msgspec.Struct, frozen=True, omit_defaults=True):
    """The value of an event ``machine-cpu``. The durations are counters of the kernel, so only differences matter."""

    pressure_ns: int = 0  # in which some process of the lab's cgroup, or else of the machine, waited for a CPU
    throttled_ns: int = 0  # in which the lab waited because a quota was used up
    quota: float | None = None  # in CPUs: the one that has throttled most since the previous reading


class MemoryKill(msgspec.Struct, frozen=True):
    """The value of an event ``memory-kill``: the kernel ended this process for lack of memory."""

    node: str
    pid: int
    limit_mb: int | None  # None if the node's cgroup is not known
    is_cgroup_limit: bool  # otherwise the limit is all memory of the machine

    @property
    def limit_text(self) -> str:
        """The limit, as in "the lab's container (cgroup) is limited to 400 MB"."""
        if self.limit_mb is None:
            return "its limit is not known"
        subject = "the lab's container (cgroup) is limited to" if self.is_cgroup_limit else "this machine has"
        return f"{subject} {self.limit_mb:,} MB"


# --- The event with which a planned run records that it has waited, and so lasted longer than its plan says.

WAITED: Final = "waited"


class Awaited(StrEnum):
    """What a run can wait for."""

    WARM_UP = "warm-up"
    ATTEMPTS = "attempts"
    FAILOVER = "failover"
    RESTART = "restart"
    SENDS = "sends"  # those that the gates lacked at the time limit


class Wait(msgspec.Struct, frozen=True, omit_defaults=True):
    """One wait, with the id of the `fault` that it has postponed (the warm-up) or lengthened."""

    awaited: Awaited
    ns: int
    fault: str = ""


class Waited(msgspec.Struct, frozen=True):
    """The waits of a run in their order, and by how much they have prolonged its load. Waits may overlap."""

    waits: tuple[Wait, ...] = ()
    longer_ns: int = 0


# --- The lab's event when it ends the load for lack of disk space or memory.

SHORTAGE: Final = "shortage"


class Resource(StrEnum):
    """What a run can exhaust."""

    DISK = "disk"
    MEMORY = "memory"
    NODE_DISK = "node-disk"  # a disk that the lab makes for power cuts and disk faults

    @property
    def noun(self) -> str:
        """The words after "900 MB of"."""
        return {"disk": "disk space", "memory": "memory", "node-disk": "a node's own disk"}[self]


class Shortage(msgspec.Struct, frozen=True):
    """The event's value: less of a resource is free than the run needs."""

    resource: Resource
    free_mb: int
    needed_mb: int


# --- The event with which a member of a consumer group records that the step deploy has stopped or started it.


MEMBER_CHANGE: Final = "member-change"


class MemberChange(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The member of a client thread begins to join its group, or has left it."""

    thread: int
    group: str
    consumes: bool
    labels: tuple[str, ...] = ()  # its filter for the load's first topic; none if it will not return
    queues: tuple[str, ...] = ()  # those that it can read; after leaving, those that no member can read any more
    time: int = 0  # of the event, like its index; a reader fills them in
    index: int = 0
