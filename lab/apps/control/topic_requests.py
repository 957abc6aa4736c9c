"""The request and response types that create, empty, read and write the topics of a background cluster."""

from typing import Any, Literal

from msgspec import Struct

from checkers.programs.observations import GroupState
from lab.apps.control.request import Done, Request


class CreateTopics(Request[Done], tag="topics"):
    """Create topics, and answer when clients can find them."""

    names: list[str]


class RememberStart(Request[Done], tag="remember"):
    """Note what the newly started cluster has, so that `EmptyTopics` keeps it."""


class EmptyTopics(Request[Done], tag="empty"):
    """Delete all topics and consumer groups that were added since the start, and create these topics again."""

    names: list[str]


class FollowedTopic(Struct):
    """Whether the topic exists already."""

    exists: bool


class FollowTopic(Request[FollowedTopic], tag="follow"):
    """Let faults go by the leaders of this topic, as soon as it exists."""

    topic: str


class ReadMessage(Struct, array_like=True):
    """One message of a topic."""

    group: str
    position: Any  # a number, unless a system file has returned something else
    body: bytes
    keys: tuple[str, ...]
    details: dict[str, Any] | None  # further fields of `brokerlab.Message`


class TopicRead(Struct, kw_only=True):
    """The result of one attempt to read a topic."""

    messages: list[ReadMessage] = []
    why: list[str] = []  # why it cannot be read now
    doubts: list[str] = []  # why it may have further messages
    final: str = ""  # why no read can become complete
    missing: bool = False  # whether the cluster denies that it exists
    created: bool = False  # whether it has existed, so that its absence is a loss
    appears_s: float = 0  # how long an unknown topic may take to appear
    patience_s: float = 0  # how long the system may take to recover, if it is healed
    standstill_s: float = 0  # how long a complete read may still grow
    is_recovering: bool = False  # the cluster is healed, but its nodes do not agree on a leader yet
    removes_unseen: bool = False  # consumers remove messages, and the system cannot tell whether any has


class ReadTopic(Request[TopicRead], tag="read"):
    """Read all messages of a topic."""

    topic: str
    whole: bool = False  # also look for reasons why the read may be incomplete, which can be slow
    without_load: bool = False  # leave out the messages of the lab's own clients
    known: tuple[ReadMessage, ...] = ()  # one for each of some queues; the answer may leave out those before it


class TopicNames(Struct):
    """Topics of applications, without those of the system."""

    names: list[str]


class ListOtherTopics(Request[TopicNames], tag="other-topics"):
    """List all topics except this one."""

    topic: str


class SendOutcome(Struct):
    """Where a message is stored, or why it was not acknowledged. With "info" it may be stored nevertheless."""

    outcome: Literal["ok", "fail", "info"]
    group: str = ""
    position: Any = None  # as in `ReadMessage`
    why: str = ""


class SendMessage(Request[SendOutcome], tag="send"):
    """Make one attempt to send a test's message. A topic that does not exist is created first."""

    topic: str
    body: bytes
    keys: list[str]
    attempt: int  # counts from 0, and selects the broker
    timeout_s: float


class PendingGroups(Struct):
    """The consumer groups of a topic, or why the brokers did not tell. A system that can never tell sets neither."""

    groups: tuple[GroupState, ...] | None = None
    unanswered: str = ""


class GetPending(Request[PendingGroups], tag="pending"):
    """Ask the brokers for the messages that consumer groups have not acknowledged."""

    topic: str


class StoreDoubts(Struct):
    """A sentence for each fault of a store that is not shown to have reached any message."""

    doubts: list[str]


class ExamineStores(Request[StoreDoubts], tag="stores"):
    """Look for the first topic's messages in the stores that faults have hit. This may end all nodes."""
