"""The optional attributes and methods of a broker's Python adapter (system file); `api` has the required ones.

The lab looks for each of these by its name, so no class has to implement a whole protocol. Their docstrings are
published in docs/reference/system-files.md. A method that talks to a node may block, or be a coroutine.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Protocol

from lab.plan.aging_table import AgingSign
from lab.plan.settings.declared import Declarations
from lab.systems.interface.extents import Extent
from lab.systems.interface.programs import Habit, ProgramGuide
from lab.systems.system_files.api import (
    Consumer,
    MessageSystem,
    Mode,
    Node,
    Pending,
    Role,
    Settings,
    Stored,
    Transactor,
    Words,
)


class OptionalAttributes(Protocol):
    """Attributes that the class ``System`` may have."""

    name: str
    """The name of the system in results and pages, such as ``"Kafka"``."""
    words: Words
    """What the system calls its parts, such as ``Words(queue="partition", position="offset")``."""
    settings: Mapping[str, str]
    """The settings by name, with their defaults. A plan with others is refused."""
    declared_settings: Declarations
    """Spellings, defaults by version and precedence of settings, for `Settings.resolved`. The servers must confirm
    these settings even if the plan does not have them."""
    other_settings: bool
    """True if a plan may also have settings that are not among `settings`."""
    start_s: float
    """The seconds that a node may need until it serves; 30 by default."""
    roles: Sequence[Role]
    """The kinds of nodes, if there are several. The first role holds the messages, and its nodes are the brokers."""
    modes: Sequence[Mode]
    """The topologies that --mode chooses from, the default one first. `Settings.mode` names the chosen one."""
    partitioned: bool
    """True if a topic may have several partitions. `create` then makes `Node.partitions` of them, `status` returns a
    list with a `Status` for each, and `send`, `ends`, `read` and `replica` take the partition's number, from 0 on, as
    their last argument."""
    leaders: bool
    """False if no node leads. `status` then returns ``Status(None)``, and the target ``leader`` is any broker."""
    positions: bool
    """False if messages have no positions. `send` then returns None, and `ends` returns 0 and the number of messages.
    `read` fetches the next messages without acknowledging them, and numbers them from ``position`` on; one client reads
    from the first message to the last, and `close` returns when the system has them back. If messages of an earlier
    client are still out, raise an exception in `ends`, and the lab asks again. If the system's count can be wrong after
    a crash, let `ends` fetch all messages and count them. Order is not judged, and nobody reads under load."""
    resends: bool
    """True if the client library's retries cannot be switched off, or if the system may repeat messages after a crash.
    A message that is stored twice is then only noted. `Promise.resends` overrules this."""
    consumer_reconnects: bool
    """True if a consumer stays a member after an exception. Otherwise the lab closes it, and a new one joins."""
    message_files: str
    """A glob pattern for the files of a store in which the fault ``corrupt`` looks for a message."""
    final_step: str
    """What `finalize` does, for results, such as ``"enabling all feature flags"``."""
    topic_limit: str
    """The setting that `alter_topic` changes as the limit, for results, such as ``"retention.ms"``."""
    hands_over_at_exit: bool
    """True if a leader hands over by itself when it is stopped, so that a roll leaves this to the node."""


class OptionalMethods(Protocol):
    """Methods that the class ``System`` may have. A fault that needs a missing one is refused by name."""

    def in_mode(self, mode: str) -> MessageSystem:
        """Return the system for one of its `modes`: ``self``, or an instance of a subclass with other attributes and
        methods."""
        ...

    def replica(self, node: Node, topic: str) -> Iterable[tuple[int, bytes]]:
        """Return position and body of all messages that this node itself holds. This enables the check replicas-agree,
        and a verdict for a cluster that never recovers. `Promise.why_no_replica` excepts settings."""
        ...

    def consumer(self, nodes: Sequence[Node], topic: str, group: str, name: str) -> Consumer:
        """Join the consumer group within 10 s, and return a `Consumer`. Each new member has a new name."""
        ...

    def filtered_consumer(
        self, nodes: Sequence[Node], topic: str, group: str, name: str, labels: Sequence[str]
    ) -> Consumer:
        """Like `consumer`, for a group that gets only the messages with one of these labels. The client then needs
        `send_labelled`, and `create` finds the labels of a topic in `Settings.labels`."""
        ...

    def rebind(self, nodes: Sequence[Node], topic: str, labels: Sequence[str]) -> None:
        """With `Promise.sharing` "bound": bind a topic to these labels, and then unbind it from all others. Each member
        that starts after a change of its group's filter calls this before it joins."""
        ...

    def transactor(self, nodes: Sequence[Node], name: str, timeout_s: float) -> Transactor:
        """Return a `Transactor` whose single requests time out after so many seconds. This enables the workloads
        ``transactions`` and ``pipeline``."""
        ...

    def promote(self, node: Node, topic: str) -> None:
        """Make a standby the leader, as an operator would. This enables the fault ``promote``."""
        ...

    def hand_over(self, leader: Node, node: Node, topic: str) -> None:
        """Have the leader hand over to this node. This enables the fault ``transfer``. Like `add_member` and
        `remove_member`, it acts on all partitions, and gets the leader of the first one."""
        ...

    def add_member(self, leader: Node, node: Node, topic: str) -> None:
        """Make the node a replica; `Status.members` must follow. With `remove_member`, this enables the faults ``add``
        and ``remove``, and ``destroy`` without ``rejoin=yes``."""
        ...

    def remove_member(self, leader: Node, node: Node, topic: str) -> None:
        """Take the node out of the replicas; `Status.members` must follow."""
        ...

    def leads(self, node: Node) -> bool:
        """Return whether a node of a further role leads that role. This enables targets such as
        ``zookeeper/leader``. With a `Mode.hosted_role`, brokers are asked about that role."""
        ...

    def coordinates(self, node: Node, topic: str, group: str) -> bool:
        """Return whether this broker coordinates the consumer group. The target ``non-leader`` prefers it."""
        ...

    def begin_checkpoint(self, node: Node) -> str:
        """Begin now what the broker's settings let it write only every few minutes, so that it meets a full or slow
        disk. Return a name such as ``"a snapshot"``, or an empty string if the settings have no such write."""
        ...

    def client_departures(self, settings: Settings, timeout_s: float) -> Mapping[str, tuple[object, object]]:
        """Return the options that the file's code gives its client library, each as (value, the library's default).
        Results list those that differ. A setting ``client.NAME`` replaces the value; ``timeout_s`` is that of a
        send."""
        ...

    def load_features(self, settings: Settings) -> Iterable[str]:
        """Return the keys of [load] that the clients obey with these settings, and that a search may then set:
        ``"send_batch"`` if the client has that method; ``"compress"`` if it follows `Settings.compresses`; and, with
        `Promise.can_reject`, ``"poison_share"`` if 500 rejected messages hold up no others. A subclass with its own
        ``client`` must define this method itself."""
        ...

    def aging_signs(self, settings: Settings) -> Mapping[str, AgingSign]:
        """Return an `AgingSign` for ``"rolled-file"``, ``"checkpoint"`` or both. This enables ``aging.until`` in
        plans."""
        ...

    def read_settings(self, node: Node, topic: str) -> Mapping[str, str | None]:
        """Return the settings with which the node runs. One of the plan or of `declared_settings` that has another
        value here makes the run unknown; an empty string means unset. One of the plan whose value is None is refused as
        misspelled. This also proves a roll to other settings."""
        ...

    def version(self, node: Node) -> str:
        """Return the version that the running server reports. Results name it, and ``roll,version=…`` needs it."""
        ...

    def step_down(self, node: Node, topic: str) -> None:
        """Have the leader hand over to any node, before a roll stops it."""
        ...

    def why_unsupported(self, version: str, next_version: str) -> str:
        """Return a sentence if the vendor does not support this change of version, and else an empty string."""
        ...

    def finalize(self, node: Node) -> Mapping[str, int | str]:
        """Take the last step of an upgrade, after which no rollback is possible, and return the version or state
        that each feature shall have. With `features`, this enables the fault ``finalize``."""
        ...

    def features(self, node: Node) -> Mapping[str, int | str]:
        """Return the version or state of each feature, such as Kafka's metadata.version, as this broker reports it."""
        ...

    def topic_changes(self, settings: Settings) -> Mapping[str, str]:
        """Return the changes that `alter_topic` can make, of ``limit``, ``replicas``, ``partitions``, ``create-topic``,
        ``delete-topic``, ``create-group`` and ``delete-group``. Each has an empty string, or the reason why it cannot
        work with these settings. With `alter_topic` and `topic_value`, this enables the step ``alter``. For the last
        two, their argument ``topic`` is the name of a consumer group of `Settings.topic`."""
        ...

    def alter_topic(self, node: Node, topic: str, change: str, value: int) -> None:
        """Ask for a change through this node, which leads the first partition. ``value`` is the new number of replicas
        (one on every broker) or of partitions. For ``limit`` it is above two billion: use it as a number of messages or
        of milliseconds, in a limit that the plan does not set. The lab calls this again after an exception."""
        ...

    def topic_value(self, node: Node, topic: str, change: str) -> int | None:
        """Return what this node, and no other, reports: the limit, the number of replicas that have caught up, the
        number of partitions, or 1 if the topic exists and 0 if not. Return None if this node need not know it."""
        ...

    def topics(self, node: Node) -> Mapping[str, str]:
        """Return all topics, each with the reason why it cannot be read in full, or with an empty string. The lab looks
        there for the keys that a program's topic lacks."""
        ...

    def pending(self, nodes: Sequence[Node], topic: str) -> Iterable[Pending]:
        """Return a `Pending` for each consumer group of a topic, whoever has created it. Raise an exception unless it
        is certain that these are all. This runs on a client host for at most 10 s, and is repeated with each broker as
        the first of ``nodes`` until a call succeeds."""
        ...

    def end_sessions(self, nodes: Sequence[Node], topic: str) -> None:
        """Remove all members from the consumer groups of a topic. `lab try` calls this when it has stopped the only
        consumer, so that the next process need not wait for the end of a session."""
        ...

    def delete_topics(self, node: Node) -> None:
        """Delete all topics with their messages and consumer groups; the node is a leader. Without this method, or
        after an exception, a test's ``reset()`` starts new nodes."""
        ...

    def guide(self, nodes: Sequence[Node]) -> ProgramGuide:
        """Return the variables for users' programs, and the advice for their results."""
        ...

    def habits(self, settings: Settings, sent: bytes, received: bytes) -> Iterable[Habit]:
        """Return what a program did on one connection, from the bytes that passed. That tells its share in a loss."""
        ...


class OptionalClientMethods(Protocol):
    """Methods that a client may have."""

    def send_labelled(self, topic: str, body: bytes, timeout_s: float, label: str) -> int | None:
        """Like `send`, for a message with a label by which `filtered_consumer` selects."""
        ...

    def send_batch(self, topic: str, bodies: Sequence[bytes], timeout_s: float) -> Sequence[int | None]:
        """Like `send`, for several messages that must be stored in this order. Return their positions when all are
        acknowledged. Raise `NotStored` only if none of them is stored. It needs `load_features`."""
        ...

    def extent(self, topic: str) -> Extent:
        """Return what the topic holds now, without disturbing its consumers. It shows when a limit or a command has
        removed a message. Without this method the lab calls `ends` if the system has positions, and assumes that no
        message is missing between them."""
        ...

    def stored(self, topic: str) -> Iterable[Stored]:
        """Return a `Stored` for each message in all partitions of a topic that any application has written. Raise an
        exception unless it is certain that these are all, and `NeverComplete` if waiting will not help. If the
        method has a further, optional argument ``known``, repeated reads pass the last `Stored` that they have found
        in each partition, by the partition's number. It may then begin at those, which speeds up `lab try`."""
        ...

    def publish(self, topic: str, body: bytes, keys: Sequence[str], timeout_s: float) -> tuple[int, int | None]:
        """Send a test's message once, so that `stored` returns it with these keys. Return its partition and its
        position, which is None in a system without positions."""
        ...
