"""The interfaces through which the nemesis makes a disk lose power, fail or corrupt data, and measures the effect."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Final, NamedTuple, Protocol, runtime_checkable

SYNCED: Final = ".power-synced"
UNSYNCED: Final = ".power-unsynced"
LOOK: Final = ".disk-look"
"""These three begin the names of the files with which the lab proves a power cut or the failure of a disk."""


class Tail(StrEnum):
    """What a power cut leaves of the newest bytes that were not synced; the values are the words of plans."""

    GONE = "gone"
    TORN = "torn"  # their first half
    ZEROED = "zeroed"  # all but a sector in their middle, which is zeros
    FLIPPED = "flipped"  # all of them, with one bit wrong


FIRST_JOURNALED_STATE = 1_000_000


@dataclass(frozen=True, slots=True)
class CrashState:
    """One of the many states in which a power cut may leave the unsynced files. The number decides what each keeps."""

    number: int

    @property
    def is_journaled(self) -> bool:
        """Whether this outcome of a power cut obeys the rules of ext4 and XFS, and not only those of POSIX.

        Outcomes are numbered, and the upper range of numbers is reserved for these.
        """
        return self.number >= FIRST_JOURNALED_STATE


class Arises(StrEnum):
    """Where a power cut can leave a store as a crash state has left it."""

    ON_EXT4_OR_XFS = "ext4-or-xfs"
    BY_POSIX = "posix"
    PERHAPS = "unknown"


@dataclass(frozen=True, slots=True)
class Canaries:
    """Which of two files a node's disk still holds after a power cut: the one that was synced, the one that was not."""

    synced: bool
    unsynced: bool
    unsynced_bytes: int = 0  # of the node's own that a part is left of, where that was asked for
    files: Mapping[str, str] = field(default_factory=dict)  # what each file with such bytes has kept, by its path
    arises: Arises | None = None  # of a crash state, if the disks can tell
    because: str = ""  # why it may not arise on ext4 or XFS


@runtime_checkable
class SyncHoldingDisks(Protocol):
    """`Disks` whose syncs can be held before a power cut."""

    async def hold_syncs(self, node: str) -> None:
        """Block the fsyncs of the node's new writes, until its power cut or `disarm`. Raises InjectorError."""
        ...


class Disks(Protocol):
    """Disks of single nodes, each of which loses with its power whatever was not synced."""

    async def arm(self, node: str, tail: Tail | CrashState = Tail.GONE) -> None:
        """Prepare a power cut: write two test files on the node's disk, and fsync only the first.

        `tail` says what the cut will leave of unsynced data. Unless that is nothing (`GONE`), no fsync succeeds from
        now on, so that such data exists. Raises InjectorError if the node has no disk of its own.
        """
        ...

    async def disarm(self, node: str) -> None:
        """Cancel the preparation of a power cut, so that the node's fsyncs succeed again."""
        ...

    async def lose_power(self, node: str, fault_id: str, tail: Tail | CrashState = Tail.GONE) -> str:
        """Simulate a power cut: stop the node and its disk at once, and return a description of that.

        `tail` says what remains of unsynced data. The disk works again at the node's next start. Raises InjectorError
        if the node is not running.
        """
        ...

    async def canaries(self, node: str) -> Canaries:
        """Return which test files have survived the node's power cut. `arm` wrote one with fsync and one without."""
        ...


class DiskFailure(StrEnum):
    """The ways in which a disk can fail for a time; the values are the words of plans."""

    FAIL_WRITES = "fail-writes"
    FAIL_SYNCS = "fail-syncs"
    FULL = "full"
    READ_ONLY = "read-only"
    SLOW = "slow"
    HUNG = "hung"
    FULL_NO_FUSE = "full-no-fuse"  # the node meets the file system itself, which refuses writes to mapped files, too

    @property
    def fills(self) -> bool:
        """Whether the disk has no free space."""
        return self in (DiskFailure.FULL, DiskFailure.FULL_NO_FUSE)


@dataclass(frozen=True, slots=True)
class DiskProbe:
    """The result of writing and syncing a test file on the disk of a node."""

    answered: bool
    error: str = ""  # the errno's name
    step: str = ""  # at which it came: write or sync
    took_ms: float = 0.0  # of the sync
    refuses_mapped_write: bool | None = None  # None if that was not tried, as behind FUSE and in a simulation

    @property
    def well(self) -> bool:
        """Whether the test file's write and fsync succeeded in time, and its mmap write, if tried, was not refused."""
        return self.answered and not self.error and not self.refuses_mapped_write

    def told(self) -> dict[str, object]:
        """Return the result of the test file's write and fsync, as evidence for the history."""
        if not self.answered:
            result_text = "no answer"
        elif self.error:
            result_text = f"{self.error} at the {self.step}"
        else:
            result_text = "synced"
        evidence: dict[str, object] = {"file": result_text, "sync_ms": round(self.took_ms, 3)}
        if self.refuses_mapped_write is not None:
            evidence["mapped_write"] = "refused" if self.refuses_mapped_write else "done"
        return evidence


class FailingDisks(Protocol):
    """Disks of single nodes that can be made to fail. Several faults of one disk add up. Injectors raise
    InjectorError."""

    async def trouble(self, node: str, fault_id: str, trouble: DiskFailure, delay_s: float) -> str:
        """Make the node's disk fail as `trouble` says, and return a description. `delay_s` is for slow fsyncs."""
        ...

    async def mend(self, node: str, fault_id: str) -> str:
        """End this fault's failure of the node's disk; return what was done."""
        ...

    async def look(self, node: str, timeout_s: float) -> DiskProbe:
        """Write and fsync a test file on the node's disk, and return the outcome."""
        ...


class DiskUse(NamedTuple):
    """How many requests a disk has got. Without FUSE these are the least numbers that the node's files and logs
    prove."""

    writes: int = 0
    fsyncs: int = 0
    no_space: int = 0  # those of any kind that it has refused for lack of room


@runtime_checkable
class CountingDisks(Protocol):
    """`FailingDisks` that count their requests."""

    async def use(self, node: str) -> DiskUse:
        """Return the counts of writes, fsyncs and ENOSPC errors since the node's disk was mounted; zeros if unknown."""
        ...


class Corruption(Protocol):
    """Damage to single bits that nodes have stored. Injectors raise InjectorError."""

    async def corrupt(self, node: str, fault_id: str) -> str:
        """Flip one bit of a message that the node has synced; return what was done."""
        ...

    async def restore(self, node: str, fault_id: str) -> str:
        """Restore the bit that this fault has flipped; return what was done."""
        ...

    async def damaged(self, node: str, fault_id: str) -> bool:
        """Read the byte that this fault has corrupted, and return whether it differs from its original value."""
        ...
