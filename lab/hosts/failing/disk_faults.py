"""The message that tells a disk's FUSE server how to fail at present, such as with which error numbers. Pure."""

import struct
from dataclasses import dataclass
from typing import Final

from lab.hosts.failing.fuse_protocol import Op

CHANGES: Final = frozenset(
    {
        Op.WRITE, Op.CREATE, Op.FALLOCATE, Op.SETATTR, Op.MKDIR, Op.SYMLINK, Op.LINK, Op.UNLINK, Op.RMDIR, Op.RENAME,
        Op.RENAME2, Op.MKNOD, Op.SETXATTR, Op.REMOVEXATTR,
    }
)  # fmt: skip
"""Requests that change what is stored."""
SYNCS: Final = frozenset({Op.FSYNC, Op.FSYNCDIR, Op.SYNCFS})
FOR_EVER_S: Final = 3600.0
"""A sync with this delay is not meant to return."""
COUNT_WRITES: Final = b"writes?"
COUNT_FSYNCS: Final = b"fsyncs?"
COUNT_NO_SPACE: Final = b"no space?"
COUNTS: Final = (COUNT_WRITES, COUNT_FSYNCS, COUNT_NO_SPACE)
"""The commands that ask for the figures of a `DiskUse`."""
WRITE_UNSYNCED: Final = b"unsynced?"
"""The command to write the `UnsyncedChanges` to the file whose descriptor comes with it."""
FORGET_UNSYNCED: Final = b"synced"
_CODED: Final = struct.Struct("<ii?d?")


@dataclass(frozen=True, slots=True)
class DiskFaults:
    """The present faults of one disk; error numbers are 0 for none."""

    writes: int = 0  # requests that change stored data fail with this error
    syncs: int = 0
    hold: bool = False  # no request is answered until this fault has ended
    sync_delay_s: float = 0.0
    spares_old_data: bool = False  # the sync of a file is delayed only if it was written to during this fault

    @property
    def any(self) -> bool:
        """Whether there is any fault."""
        return bool(self.writes or self.syncs or self.hold or self.sync_delay_s)

    def refuses(self, op: int) -> int:
        """Return the error number with which this request fails, 0 for none."""
        return self.writes if op in CHANGES else self.syncs if op in SYNCS else 0

    def beside(self, other: DiskFaults) -> DiskFaults:
        """Return the faults of both at the same time."""
        return DiskFaults(
            self.writes or other.writes,
            self.syncs or other.syncs,
            self.hold or other.hold,
            max(self.sync_delay_s, other.sync_delay_s),
        )

    def encoded(self) -> bytes:
        """Return the faults as one message."""
        return _CODED.pack(self.writes, self.syncs, self.hold, self.sync_delay_s, self.spares_old_data)

    @classmethod
    def decoded(cls, message: bytes) -> DiskFaults:
        """Return the faults that `encoded` wrote."""
        return cls(*_CODED.unpack(message))


NO_SYNC: Final = DiskFaults(sync_delay_s=FOR_EVER_S)
"""The fault of a disk whose power is being cut: no sync returns any more."""
NO_NEW_SYNC: Final = DiskFaults(sync_delay_s=FOR_EVER_S, spares_old_data=True)
"""The fault of the window before a power cut: nothing that is written from now on gets synced.

FUSE locks a file during its sync. If a sync of older data were held, the node could not write a new message, and so
could not acknowledge it too early."""
