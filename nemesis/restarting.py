"""What a planned restart needs of a cluster beyond its processes: other versions and settings, and its health."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Protocol


@dataclass(frozen=True, slots=True)
class Change:
    """What is different when a node starts again. It is false if nothing is."""

    version: str = ""
    settings: Mapping[str, str] = field(default_factory=dict, hash=False)
    masked: Mapping[str, str] = field(default_factory=dict, compare=False)  # what records show for secret values

    @property
    def shown_settings(self) -> dict[str, str]:
        """The settings as records and screens may have them."""
        return {**self.settings, **self.masked}

    def __bool__(self) -> bool:
        return bool(self.version or self.settings)


@dataclass(frozen=True, slots=True)
class Reported:
    """What a running node reports of itself, compared with what it was started with."""

    version: str = ""
    differences: tuple[str, ...] = ()  # a sentence for each thing that it reports otherwise
    untold: tuple[str, ...] = ()  # the names of what it cannot report: settings, or "version"


class Handover(StrEnum):
    """Whether the leadership was moved before a node was stopped; each step of a roll records it as evidence."""

    NONE = "none"
    """The lab asked for no transfer, and the node only got its stop signal."""
    DONE = "done"
    """The lab asked for the transfer, and another node took over."""
    DRAINED = "drained"
    """The node got its vendor's signal for planned restarts, such as that for NATS' lame duck mode, at which it hands
    over by itself."""
    IMPOSSIBLE = "impossible"
    """The node lost its store in the restart and still leads, so it was restarted before its followers."""
    FAILED = "failed"
    """The lab asked for the transfer, and no other node was seen to take over."""


class Restarts(Protocol):
    """An operator's means for restarts. Levers raise LeverError."""

    @property
    def down_s(self) -> float:
        """How many seconds a restarted node stays down, so that enough messages are sent during its absence."""
        ...

    @property
    def recover_s(self) -> float:
        """How long the cluster may take to be healthy again."""
        ...

    def version(self, node: str) -> str:
        """Return the version with which the node is started, as results name it; empty if it has none."""
        ...

    def change(self, node: str, change: Change) -> None:
        """Let the node start with this change from now on. It must not be running."""
        ...

    def undo(self, node: str) -> None:
        """Take the node's last change back. It must not be running."""
        ...

    async def reported(self, node: str, change: Change) -> Reported:
        """Ask a restarted node for the version and settings in `change`. Raises LeverError if it does not answer."""
        ...

    def why_unsupported(self, version: str, next_version: str) -> str:
        """Return a sentence if the vendor does not support going from one version to the other; else nothing."""
        ...

    @property
    def final_step(self) -> str:
        """What `finalize` does in this system, such as "raising metadata.version"; empty if it has no such step."""
        ...

    async def features(self, node: str) -> Mapping[str, str]:
        """Return the level of each feature that the cluster uses, as this broker reports it."""
        ...

    async def finalize(self, node: str) -> Mapping[str, str]:
        """Have a broker raise the features to those of its version; return the levels that they shall have."""
        ...

    async def obstacles(self, goals: dict[str, int]) -> Sequence[str]:
        """Return why no node should be stopped now; nothing if all nodes answer and all replicas have caught up.

        ``goals`` is empty at the first call of a wait, and then keeps the end that the replicas of each group must
        reach, since their leader goes on under load.
        """
        ...

    async def hand_over(self, node: str, successors: Sequence[str]) -> str:
        """Have other nodes take over what this one leads, if possible one of ``successors``. Return what was done;
        nothing if the node leads nothing, or if the system hands over by itself or not at all."""
        ...

    async def drain(self, node: str, grace_s: float | None, fault_id: str) -> str:
        """End the node with the signal that its vendor names for planned restarts, and return what was done; nothing
        if there is no such signal. The node is killed after ``grace_s``; by default it has all the time it may take."""
        ...

    def is_ephemeral(self, node: str) -> bool:
        """Return whether the node's store ends with a planned restart, as an emptyDir does with its pod."""
        ...

    async def delete_store(self, node: str) -> str:
        """Delete the store of a node that is not running, and return what was done."""
        ...

    def leads_when_empty(self, node: str) -> bool:
        """Return whether a node with an ephemeral store is a leader by its configuration, whatever it holds."""
        ...

    async def restore_topic(self, node: str) -> None:
        """Create the topic again on a leader that has started with an empty store, as an operator would."""
        ...

    async def restore_emptied_groups(self, nodes: Sequence[str]) -> None:
        """Create the topic again in each group that has lost all its stores, since these nodes stopped together."""
        ...

    def report_blocked_start(self, node: str, fault_id: str, awaited: Sequence[str]) -> None:
        """Record that the node became ready only after these nodes, which were to wait for it, had been started."""
        ...

    def is_supervised(self, node: str) -> bool:
        """Return whether the node is started again after its exit, by a supervisor or with a repair."""
        ...

    def complaint(self, node: str) -> str:
        """Return the log line since the node's last start that best explains a failure; empty if there is none."""
        ...

    def report_crash(self, node: str, fault_id: str, *, may_read_disk: bool, call: str = "", path: str = "") -> None:
        """Record that a fault has ended the node, with the files that it left. Call it just before its next start.
        ``call`` and ``path`` are those of the file operation at which the node was held, if any."""
        ...

    def report_failed_start(self, node: str, fault_id: str, *, is_final: bool = False) -> str:
        """Record that the node has ended after its last start, or does not answer; return sentences that say so.
        ``is_final`` says that nothing else was broken, so that further starts by a supervisor will not help."""
        ...
