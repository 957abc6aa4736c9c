"""The protocols and result types for administering RocketMQ's nodes: status, roles, topics, logs and settings.

The adapters of Apache's releases and of the built-in broker implement them, and `cluster.RocketMQ` calls them.
"""

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Protocol, cast, runtime_checkable

from lab.infrastructure import NodeSpec
from lab.systems.interface.contract import Listing as Listing
from lab.systems.interface.contract import LogPattern as LogPattern
from lab.systems.rocketmq.log_entries import LogEntry
from nemesis.world import ProofTimeouts


@dataclass(frozen=True, slots=True)
class Assigned:
    """The role that a broker's configuration gives it at its next start."""

    role: str  # ASYNC_MASTER, SYNC_MASTER, SLAVE
    broker_id: int

    @property
    def master(self) -> bool:
        """Whether the broker is to be its group's master."""
        return self.role != "SLAVE"


@dataclass(frozen=True, slots=True)
class RaftView:
    """The election state that a member of a group reports; nodes have the lab's names, positions are bytes of the
    log."""

    role: str  # leader, follower, candidate, learner, failed
    term: int
    vote: str | None  # in this term; None: it has not voted
    leader: str | None  # the leader that it follows, or itself
    accepts: bool  # it serves as leader: the no-op entry of its term is committed
    commit: int
    durable: int | None  # None: not reported
    applied: int | None
    terms: tuple[tuple[int, str, int], ...]  # (term, leader, start) of its log
    voters: tuple[str, ...]
    learners: tuple[str, ...] = ()
    settled: bool = True  # the reported membership is committed
    tells_vote: bool = True  # False: `vote` is None because the node does not report it


@dataclass(frozen=True, slots=True)
class NodeStatus:
    """What one broker reports about itself through the side channel."""

    node: str
    master: bool
    broker_id: int
    epoch: tuple[int, str]  # number and id of the newest epoch
    epochs: tuple[tuple[int, str, int], ...]  # (number, id, start offset)
    begin: int
    end: int
    slave_ack: int | None  # the highest log end that a connected slave acknowledged
    slaves: tuple[Mapping[str, Any], ...]
    serving: bool
    queues: Mapping[str, Mapping[str, int]] = field(default_factory=dict)
    delayed: int | None = None  # delayed messages that were not delivered to their own topic yet; None: not reported
    raw: Mapping[str, Any] = field(default_factory=dict)
    raft: RaftView | None = None  # only of members of groups that elect their leader
    indexed_end: int | None = None  # of a master or slave; with SYNC_FLUSH its queues list only what is synced
    disk_used: float | None = None  # the share of the disk that holds its store; only Apache's brokers depend on it


def queue_of(key: str) -> tuple[str, int]:
    """Return topic and number of a queue with the name ``topic@number``."""
    topic, _, number = key.rpartition("@")
    return topic, int(number)


@dataclass(frozen=True, slots=True)
class LogPiece:
    """Complete records of a replica's log, and the offset where the next piece begins."""

    data: bytes
    next_offset: int
    max_offset: int


class SystemUnderTest(Protocol):
    """What every system under test has: its configuration files, its commands, its status and its topics. The other
    protocols of this module are the parts that only some systems have."""

    name: str
    not_applicable: Mapping[str, str]
    log_patterns: tuple[LogPattern, ...]
    log_files: tuple[str, ...]  # the files to search: path patterns in a node's folder
    ready_s: float  # how long its nodes may take to start, if that is longer than the plan allows
    patience: ProofTimeouts  # how long the proofs of faults wait for its nodes

    def prepare(self, node: str) -> NodeSpec:
        """Write the node's configuration with its present role; return how to run the node."""
        ...

    async def status(self, node: str) -> NodeStatus | None:
        """Ask a broker for its status through the side channel; return None if it does not answer."""
        ...

    async def create_topic(self, node: str, topic: str, queues: int) -> str:
        """Create the topic on a master; return why that failed, or an empty text."""
        ...

    async def close(self) -> None:
        """Close the side channel."""
        ...


@runtime_checkable
class RoleCalls(Protocol):
    """A system whose nodes get their roles from their configuration, or from an operator."""

    def assigned(self, node: str) -> Assigned:
        """Return the role that the broker's configuration gives it."""
        ...

    def assign(self, node: str, part: Assigned) -> None:
        """Change that role; this takes effect with `prepare` and the next start."""
        ...

    async def change_role(self, node: str, part: Assigned) -> str:
        """Change the role of a running broker by one admin call. Raises InjectorError."""
        ...


@runtime_checkable
class NameServerCalls(Protocol):
    """A system with name servers."""

    async def masters(self, namesrv: str) -> Mapping[str, str | None] | None:
        """Return the node name of each group's master according to this name server; None if it does not answer."""
        ...

    async def topic_known(self, namesrv: str, topic: str, groups: int) -> bool:
        """Return whether this name server routes the topic to masters in at least this many groups."""
        ...


@runtime_checkable
class RecordCalls(Protocol):
    """A system whose replicas have a log of RocketMQ's records, and an index for each queue."""

    async def read_log(self, node: str, offset: int) -> LogPiece | None:
        """Return a piece of the replica's log from ``offset`` on; None if the node did not answer."""
        ...

    def entries(self, data: bytes, offset: int) -> Iterator[LogEntry]:
        """Split a piece of the log that begins at ``offset`` into entries. Raises RecordError."""
        ...

    async def indexed(self, status: NodeStatus) -> Collection[tuple[str, int]] | None:
        """Return topic and number of every queue, as soon as the index covers the log up to the end in ``status``.

        Entries that are still missing after a while are lost. Return None if the progress of the index is unknown.
        """
        ...

    async def read_index(self, node: str, topic: str, queue_id: int, offset: int) -> tuple[bytes, int, int] | None:
        """Return index entries (20 bytes each) of a queue from ``offset`` on, with the queue's first and end offset."""
        ...


@runtime_checkable
class ConsumerGroupCalls(Protocol):
    """A system that stores the offsets of consumer groups."""

    async def committed(self, node: str, group: str, topic: str, queue_id: int) -> int | None:
        """Return a consumer group's committed offset on this broker; None if there is none or no answer."""
        ...


@runtime_checkable
class ElectionLogs(Protocol):
    """A system whose nodes log their elections."""

    def elections(self, node: str, start_ns: int, starts: Sequence[int]) -> Iterator[dict[str, Any]]:
        """Yield the values of the ``election`` events in the node's own log, in its order.

        ``start_ns`` is the beginning of the run, and ``starts`` has the start of each incarnation, on the monotonic
        clock.
        """
        ...


@runtime_checkable
class SettingCalls(Protocol):
    """A system whose running nodes report their settings."""

    async def unlike(self, node: str) -> list[str]:
        """Return a sentence for each setting that a running node does not confirm; all its settings are stored."""
        ...


class System(
    SystemUnderTest, RoleCalls, NameServerCalls, RecordCalls, ConsumerGroupCalls, ElectionLogs, SettingCalls, Protocol
):
    """A system with all parts that RocketMQ has."""

    name: str
    not_applicable: Mapping[str, str]
    log_patterns: tuple[LogPattern, ...]
    log_files: tuple[str, ...]
    ready_s: float
    patience: ProofTimeouts


def part_of[Part](system: SystemUnderTest, part: Callable[..., Part]) -> Part:
    """Return a system as one of the protocols of this module. Raises TypeError if it lacks a method of that."""
    if missing := [name for name in dir(part) if not name.startswith("_") and not hasattr(system, name)]:
        raise TypeError(f"the system {system.name} has no {missing[0]}")
    return cast(Part, system)


@runtime_checkable
class SwitchCalls(Protocol):
    """A system that can switch a group's master to a slave without losing messages."""

    async def switch_master(self, node: str, part: Assigned) -> str:
        """Make the node its group's master by the procedure that loses no messages. Raises InjectorError."""
        ...


@runtime_checkable
class ReadsStores(Protocol):
    """A system that reads the files of its nodes' stores, which may be on disks of their own."""

    store_of: Callable[[str], Path]
