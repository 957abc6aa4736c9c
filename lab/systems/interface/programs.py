"""Types for `lab try`, which tests users' applications: how one connects to a broker, and what its client did.

A broker's adapter returns both. A `ProgramGuide` has the addresses and logins. A `Habit` is something that the client
was seen to do, such as sending without waiting for an acknowledgement.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final, Literal, get_args

HabitKind = Literal["sends", "receives", "creates", "removes", "bypasses", "reaches", "commits", "starts", "joins"]
HABIT_KINDS: Final = get_args(HabitKind)
MessageFilter = Callable[[Sequence[str], Mapping[str, str]], bool]
"""Takes the keys and the properties of a stored message, and returns whether a subscription gets it."""
ANY_PROGRAM: Final = "A program "
"""If the sentence of a habit begins so, the lab puts the program's name there."""


@dataclass(frozen=True, slots=True)
class Entrance:
    """A vendor's default port for clients. On the programs' hosts, localhost leads from it to the running nodes of a
    ``role``, by default the brokers."""

    port: int
    """The port on localhost."""
    role: str = ""
    """The role of the nodes that it leads to; empty for the brokers."""
    only_leader: bool = False
    """Whether it leads only to the leader, as for a master of Valkey."""


@dataclass(frozen=True, slots=True)
class ProgramGuide:
    """What a user's program and the reader of its result must know about a cluster."""

    environment: Mapping[str, str] = field(default_factory=dict, repr=False)
    """Addresses and logins, under the names that client libraries and frameworks read."""
    waits_for: str = ""
    """What a program must wait for to get the promise of the lab's client, such as "publisher confirms"."""
    late_acknowledgement: str = ""
    """How a consumer acknowledges only what it has handled, such as "set auto_ack=False"."""
    client_settings: Sequence[str] = ()
    """The settings of the lab's client whose names do not begin with "client.". They have no effect on a program."""
    changed_settings: Mapping[str, str] = field(default_factory=dict)
    """The servers' settings in which the lab differs from the vendor's defaults, with the lab's values."""
    early_start: str = ""
    """How a new consumer gets the messages from before its start, such as "set auto.offset.reset=earliest"."""
    tools: Mapping[str, Sequence[str]] = field(default_factory=dict, repr=False)
    """The vendor's tools of the release under test, for a plan's commands: each name with the command that runs it."""
    send_pattern: str = ""
    """A regular expression for the bytes of a request that stores a message or other data, and is no commit. Such a
    request may be a consumer's work."""
    entrances: Sequence[Entrance] = ()
    """The usual ports, the main one first. Without any, it is the port at which the brokers listen."""


@dataclass(frozen=True, slots=True)
class Habit:
    """An observed behaviour of a program's client on one connection.

    With "sends" or "receives", `text` explains why messages were lost, or why nobody handled them.
    With "creates", the server has refused to create `topic`, because of a topic that exists.
    With "joins", the program reads `topic` as a member of the consumer group whose name is `text`.
    With "commits" or "starts", `text` replaces the guide's `late_acknowledgement` or `early_start` for its library.

    Three kinds decide whether a key that the lab does not find is lost; their `text` is a clause without a full stop.
    With "removes", the program has taken messages out of `topic`.
    With "bypasses", it has sent messages to a place that need not lead to any topic, which counts for an empty topic.
    With "reaches", it has sent messages that do lead to `topic`, which overrules "bypasses".
    """

    kind: HabitKind  # one of the words in quotes above
    text: str  # a sentence that says what the program did, and what to do instead
    topic: str = ""  # it counts only in a test of this topic
    message: bytes = b""  # it counts only if these bytes have a key that a program has acknowledged
    selects: MessageFilter | None = None  # with "joins": takes a message's keys and properties; None selects all
    is_broadcast: bool = False  # with "joins": every member of the group gets each message
    is_only_declared: bool = False  # with "joins": the program has created or looked up the group, and not read it
    is_pattern: bool = False  # with "joins": `topic` is a regular expression for the whole names of topics
