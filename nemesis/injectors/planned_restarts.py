"""The interface through which the nemesis restarts nodes as an operator would.

A planned restart needs more of a cluster than its processes: other versions and settings, and its health.
"""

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
        """The new settings with their secret values masked, for records and display."""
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
    """An operator's means for restarts. Injectors raise InjectorError."""

    @property
    def down_s(self) -> float:
        """How many seconds a restarted node stays down, so that enough messages are sent during its absence."""
        ...

    @property
    def recover_s(self) -> float:
        """How many seconds the cluster may take to become healthy after the restart of a node."""
        ...

    def version(self, node: str) -> str:
        """Return the version with which the node is started, as results name it; empty if it has none."""
        ...

    def change(self, node: str, change: Change) -> None:
        """Set a new version or new settings for the node's future starts. The node must be stopped."""
        ...

    def undo(self, node: str) -> None:
        """Revert the node's last change of version or settings. The node must be stopped."""
        ...

    async def reported(self, node: str, change: Change) -> Reported:
        """Ask a restarted node for the version and settings in `change`. Raises InjectorError if it does not answer."""
        ...

    def why_unsupported(self, version: str, next_version: str) -> str:
        """Return why the vendor does not support this upgrade or downgrade; "" if no such reason is known."""
        ...

    @property
    def final_step(self) -> str:
        """What `finalize` does in this system, such as "raising metadata.version"; empty if it has no such step."""
        ...

    async def features(self, node: str) -> Mapping[str, str]:
        """Return the level of each feature that the cluster uses, as this broker reports it."""
        ...

    async def finalize(self, node: str) -> Mapping[str, str]:
        """Finish an upgrade: ask this broker to raise the cluster's feature levels. Return the expected levels."""
        ...

    async def obstacles(self, goals: dict[str, int]) -> Sequence[str]:
        """Return the reasons not to stop the next node yet; empty if all nodes answer and all replicas have caught up.

        Pass the same `goals`, initially empty, to each poll. It is filled with the log offset that each group's
        replicas must reach, so that new messages do not move the goal.
        """
        ...

    async def hand_over(self, node: str, successors: Sequence[str]) -> str:
        """Transfer the node's leaderships to other nodes, preferably `successors`, and return a description.

        Return "" if the node leads nothing, or if the system transfers leadership by itself or not at all.
        """
        ...

    async def drain(self, node: str, grace_s: float | None, fault_id: str) -> str:
        """Shut the node down with its vendor's signal for planned restarts, such as that of NATS' lame duck mode.

        Return a description, or "" if there is no such signal. The node is killed after `grace_s`; None allows it the
        full time that draining may take.
        """
        ...

    def is_ephemeral(self, node: str) -> bool:
        """Return whether a planned restart deletes the node's data, as with a Kubernetes emptyDir volume."""
        ...

    async def delete_store(self, node: str) -> str:
        """Delete the store of a node that is not running, and return what was done."""
        ...

    def leads_when_empty(self, node: str) -> bool:
        """Return whether the node loses its data at a restart, and still leads afterwards by configuration."""
        ...

    async def restore_topic(self, node: str) -> None:
        """Create the topic again on a leader that has started with an empty store, as an operator would."""
        ...

    async def restore_emptied_groups(self, nodes: Sequence[str]) -> None:
        """After `nodes` were all down at once, recreate the topic in each replica group that lost all its data."""
        ...

    def report_blocked_start(self, node: str, fault_id: str, awaited: Sequence[str]) -> None:
        """Report a deadlock of an ordered start: `node` became ready only after later nodes (`awaited`) started."""
        ...

    def is_supervised(self, node: str) -> bool:
        """Return whether the node is started again after its exit, by a supervisor or with a repair."""
        ...

    def complaint(self, node: str) -> str:
        """Return the log line since the node's last start that best explains a failure; empty if there is none."""
        ...

    def report_crash(self, node: str, fault_id: str, *, may_read_disk: bool, call: str = "", path: str = "") -> None:
        """Record that a fault has crashed the node, and its files if `may_read_disk`. Call it just before the restart.

        `call` (such as "rename") and `path` name the file operation that triggered the crash; empty if none did.
        """
        ...

    def report_failed_start(self, node: str, fault_id: str, *, is_final: bool = False) -> str:
        """Record that a started node has exited or does not answer, and return the error message.

        `is_final` means that no other fault explains the failure, so starting the node again will not help.
        """
        ...
