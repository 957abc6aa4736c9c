"""The lab's event when it ends the load for lack of disk space or memory."""

from enum import StrEnum
from typing import Final

import msgspec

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
