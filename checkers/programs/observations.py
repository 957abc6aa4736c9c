"""The history events about a user's producers and consumers: their starts, exits, printed message ids and more.

Each says what happened, and none what follows from it. The fields of a class are the value of its event, and ``t_ns``
is the event's time.
"""

from enum import StrEnum
from typing import Final

import msgspec

TAKEN: Final = "handled"
"""In a history's final read, the queue TOPIC/handled/0 has the keys that consumers have taken from a work queue."""


class Observation(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """Something that the lab saw at one moment."""

    t_ns: int


class Start(Observation, frozen=True, kw_only=True):
    """A process of a program has started. The flags say which keys it reports.

    ``database`` is set if its handled keys come from a query, and not from its output. It is the name of the first
    program with that query, so programs with the same value report the same rows."""

    program: str
    acknowledges: bool = False
    handles: bool = False
    database: str = ""


class Keys(Observation, frozen=True, kw_only=True):
    """A program has printed a line with these keys, or its database has a new row with one."""

    program: str
    acknowledged: tuple[str, ...] = ()
    handled: tuple[str, ...] = ()


class Stop(Observation, frozen=True, kw_only=True):
    """The lab or the test has asked a program to end for good, and it had not ended before."""

    program: str


class Exit(Observation, frozen=True, kw_only=True):
    """A process of a program has ended."""

    program: str
    code: int  # or the negative number of the signal
    is_own: bool = False  # neither a fault nor a `Stop` has caused it


class FaultSeen(Observation, frozen=True, kw_only=True):
    """A fault has taken effect. See `FaultTimes` for the fields; its other times are counted from ``t_ns``."""

    id: str
    spec: str
    hit: str
    lasts: bool = False
    programs: tuple[str, ...] = ()
    misses_replicas: bool = False
    asked_ns: int = 0
    healed_ns: int | None = None
    windows_ns: tuple[tuple[int, int], ...] = ()
    phrase: str = ""


class FaultsEnd(Observation, frozen=True, kw_only=True):
    """The faults of a plan are over. The fields are set if the producer has ended by itself before."""

    producer: str = ""
    lived_s: float = 0.0
    missed: tuple[tuple[int, str], ...] = ()  # the planned time and the text of each fault that has not begun
    cut_short: tuple[str, ...] = ()  # the ids of those that were still waiting for the cluster's recovery
    seemed_lost: tuple[str, ...] = ()  # or else, the keys for which the lab has left out the remaining faults


class FurtherFaults(Observation, frozen=True, kw_only=True):
    """A further failover begins. Later keys need not be handled: a correct consumer may skip some if it has read
    messages that a new leader lacks. Up to 0.10.0, programs were also free to crash or to stall from here on."""

    must_go_on: bool = False


class LastCrash(Observation, frozen=True, kw_only=True):
    """All keys of a producer are stored and handled, and the lab now cuts it off and kills it. Its next process may
    begin its keys anew, so a key that it prints again counts once."""

    program: str


class UntriedKind(StrEnum):
    """What a run has lacked to expose a usual mistake, or to provoke a loss that the settings allow."""

    FAULTS_OF_BROKERS = "faults-of-brokers"
    WEAK_ANSWERS = "weak-answers"  # the default faults that put them at risk
    FAILED_SENDS = "failed-sends"  # up to 0.10.0
    LONG_OUTAGE = "long-outage"  # up to 0.10.0
    SHORT_LIFE = "short-life"  # the programs or the cluster were not ready for those faults, or too slow
    OTHER_CLUSTER = "other-cluster"  # one that gives weak answers
    KILL_OF_CONSUMER = "kill-of-consumer"
    KILL_OF_OTHER_CONSUMERS = "kill-of-other-consumers"
    WORKING_CONSUMER = "working-consumer"  # one that had a message in hand at a stop
    LAGGING_FOLLOWERS = "lagging-followers"
    UNSAFE_CLUSTER = "unsafe-cluster"  # its settings allow a loss that no fault of the trial provokes
    SETTING = "setting"  # `lab try` has no option for it


class Untried(Observation, frozen=True, kw_only=True):
    """The run has not tried what ``text`` says, and ``command`` would."""

    omission: UntriedKind
    text: str
    command: str = ""


class Awaited(StrEnum):
    """What the lab has waited for."""

    NEXT_ACKNOWLEDGEMENT = "next-acknowledgement"  # of the producer, after a healing
    INTERRUPTED_SEND = "interrupted-send"  # the same in a test, of a producer that was sending when `Wait.fault` began
    NEXT_HANDLING = "next-handling"  # by any consumer, before a further fault
    EACH_CONSUMER = "each-consumer"  # a key from each of them after the last fault
    ALL_KEYS = "all-keys"  # the handling of all acknowledged keys, at the end
    GIVEN_KEYS = "given-keys"  # the handling of `Wait.keys`, which a test has asked for


class WaitEnd(StrEnum):
    """How a wait has ended."""

    TIMED_OUT = "timed-out"
    PROGRAMS_ENDED = "programs-ended"
    ANSWERED = "answered"


class Wait(Observation, frozen=True, kw_only=True):
    """A wait for programs is over. Of those that were answered, only the ones for the producer are recorded."""

    awaited: Awaited
    programs: tuple[str, ...]
    end: WaitEnd
    limit_s: float
    fault: str = ""
    keys: tuple[str, ...] = ()


class Obstacle(Observation, frozen=True, kw_only=True):
    """The lab could not do or prove something that the verdict needs, such as a fault or the start of the programs."""

    text: str
    is_interruption: bool = False  # Ctrl-C or SIGTERM has ended the trial, and nobody has waited for the consumers


class UnprovenStore(Observation, frozen=True, kw_only=True):
    """A fault of a store may have missed the messages, because the system keeps them elsewhere."""

    text: str


class Flow(Observation, frozen=True, kw_only=True):
    """The programs that send to one topic and that read it, and what is demanded of them."""

    topic: str
    producers: tuple[str, ...]
    consumers: tuple[str, ...] = ()
    handle_s: float  # for which the consumers may pause after a healing
    once: tuple[str, ...] = ()  # "stored", "handled": where a duplicate is a failure
    restarts: bool = False  # a program that exits is started again


class Membership(msgspec.Struct, frozen=True):
    """A program reads a topic as a member of a consumer group. ``selected`` has the queue and the position of each
    message that its filter lets through, and is None without a filter."""

    program: str
    group: str
    selected: tuple[tuple[str, int], ...] | None = None


class Groups(Observation, frozen=True, kw_only=True):
    """The consumer groups of a topic's programs, as they have told the brokers, or as the user has declared them."""

    topic: str
    memberships: tuple[Membership, ...] = ()


class FailedSends(Observation, frozen=True, kw_only=True):
    """The lab has searched a producer's output for the lines that report a failed send."""

    program: str
    ages_ns: tuple[int, ...] = ()  # how long before ``t_ns`` each was printed
    bound: int | None = None  # how many the user allows from the first fault on


class LastKey(Observation, frozen=True, kw_only=True):
    """A flow's keys are those in the first ``lines`` lines with keys. A producer that also consumes prints more."""

    topic: str
    lines: int


class KeyMessages(msgspec.Struct, frozen=True, array_like=True):
    """The messages of a topic that have one key."""

    places: list[tuple[str, int]]  # of each: its queue as TOPIC/PARTITION/NUMBER, and its position there
    fields: dict[int, int]  # how many have it as their first key, as their second, …
    bodies: int  # how many different ones they have


class TopicReading(Observation, frozen=True, kw_only=True):
    """The lab has read a topic. ``keys`` leaves out those that no program has printed."""

    topic: str
    keys: dict[str, KeyMessages] = {}
    mentioned: tuple[str, ...] = ()  # printed keys that are only a word in some body
    removes: bool = False  # no read can show all messages that the topic has had
    doubt: str = ""  # why the read does not tell which keys are lost, or how many copies there are
    counts_copies: bool = False  # it was made for that, so it had to be complete even if no key was missing


class MissingKeys(Observation, frozen=True, kw_only=True):
    """A test has looked for ``checked`` acknowledged keys, and a read that is proven complete has lacked ``keys``."""

    topic: str
    keys: tuple[str, ...]
    checked: int


class DeadLetters(Observation, frozen=True, kw_only=True):
    """A dead-letter ``queue`` has these keys of a topic, which no consumer had handled by then."""

    topic: str
    queue: str
    keys: tuple[str, ...]


class PendingSpan(msgspec.Struct, frozen=True):
    """Consecutive positions of a partition. ``end`` is one more than the last, or None for all later ones."""

    partition: str
    first: int
    end: int | None = None
    queue_id: int | None = None


class GroupState(msgspec.Struct, frozen=True, kw_only=True):
    """What the brokers know of one consumer group."""

    group: str
    held: int | None  # delivered and not acknowledged; None if they cannot tell
    unacknowledged: int  # all that the group may still get, and never too few
    redelivery_s: float | None = None
    ranges: tuple[PendingSpan, ...] | None = None  # no message outside of these is pending
    is_exact: bool = False


class Pending(Observation, frozen=True, kw_only=True):
    """The brokers were asked for the messages that consumer groups have not acknowledged."""

    topic: str
    groups: tuple[GroupState, ...] = ()
    error: str = ""  # why they have not answered


class Moment(StrEnum):
    """Where a consumer was in its work when the lab stopped it."""

    AT_WRITE = "at-write"  # the lab held a write of its work, and a key waited for it
    IDLE = "idle"
    UNHELD = "unheld"  # the lab could not hold its work
    # Up to 0.11.0, by the timing of its lines:
    HELD = "held"  # it waited in the write of a key, and had committed that message only meanwhile
    AFTER_COMMIT = "after-commit"  # its output flowed, and it had not reported a message that it had committed
    IN_WORK = "in-work"  # it had just begun a message of a backlog
    IN_BACKLOG = "in-backlog"  # keys waited for it, and its messages take too little time to aim at one
    MISSED = "missed"  # the same, but they take long enough, and only their uneven timing has spoilt the aim


class HeldWrite(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The write at which a consumer was held: number ``number`` of the ``count`` that it makes for one message."""

    destination: str
    number: int = 1
    count: int = 1
    is_line: bool = False  # the consumer was seen to do nothing for a message but to print its line
    committed: tuple[str, ...] = ()  # the keys that the brokers counted as done, and that were not handled
    is_unwritten: bool = False  # it had certainly made no write for one of those


class ConsumerStop(Observation, frozen=True, kw_only=True):
    """The lab has held a consumer for up to ``took_ns``, and now stops it by the fault ``fault``."""

    program: str
    fault: str
    moment: Moment
    took_ns: int
    uncommitted_s: float = 0.0  # for so long the lab has waited in vain for the commit of a handled message
    repeats: bool | None = None  # a handled message was not committed; None in recordings that do not tell
    write: HeldWrite | None = None  # with `Moment.AT_WRITE`
    obstacle: str = ""  # with `Moment.UNHELD`
    is_standby: bool = False  # with `Moment.IDLE`: its process had handled nothing, while another member worked


class KillAtWork(Observation, frozen=True, kw_only=True):
    """In place of `ConsumerStop` up to 0.10.0. The groups are as the brokers knew them just before the kill and just
    before the restart; there are none if the brokers could not tell.

    ``commit_wait_ns`` is the time before ``t_ns`` in which the consumer must have committed for the kill to count. It
    is None if the brokers have shown that commit, or tell what a consumer holds, and 0 if it never had a backlog."""

    fault: str
    at_kill: tuple[GroupState, ...] = ()
    at_restart: tuple[GroupState, ...] = ()
    commit_wait_ns: int | None = None


class JudgedStops(Observation, frozen=True, kw_only=True):
    """What is already decided about stops of consumers for one flow: for each fault whether the consumer had a message
    in hand, and the doubts why these stops have put nothing at risk. It is derived from events, and is none itself."""

    flow: Flow
    in_hand: dict[str, bool]
    doubts: tuple[str, ...] = ()


class ObservedBehaviours(Observation, frozen=True, kw_only=True):
    """What the connections of programs have shown, by the kind of behaviour, and how a consumer avoids such a behaviour
    on this system. Without a ``topic`` it is about all programs, and otherwise about the consumers of that topic."""

    topic: str = ""
    seen: dict[str, list[str]] = {}
    early_start: str = ""
    late_acknowledgement: str = ""


EVENTS: Final[dict[type[Observation], str]] = {
    Start: "program-start",
    Keys: "program-keys",
    Stop: "program-stop",
    Exit: "program-exit",
    FaultSeen: "program-fault",
    FaultsEnd: "program-faults-end",
    FurtherFaults: "program-further-faults",
    LastCrash: "program-last-crash",
    Untried: "program-untried",
    Wait: "program-wait",
    Obstacle: "program-obstacle",
    UnprovenStore: "program-unproven-store",
    Flow: "program-flow",
    Groups: "program-groups",
    FailedSends: "program-failed-sends",
    LastKey: "program-last-key",
    TopicReading: "program-reading",
    MissingKeys: "program-missing-keys",
    DeadLetters: "program-dead-letters",
    Pending: "program-pending",
    ConsumerStop: "program-consumer-stop",
    KillAtWork: "program-kill",
    ObservedBehaviours: "program-habits",
}
"""The name of each kind of event in a history."""
