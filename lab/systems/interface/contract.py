"""The interface that every broker's adapter implements for a test run: start and observe nodes, and make clients.

A system declares its cluster (`Declaration`), starts and observes its nodes, and makes clients (`System`). Everything
else is an optional ability (`Abilities`). A run asks for these, and never for a product or a mode.

A topic consists of *groups*: each has its own leader and replicas, and one or more queues. A broker group of RocketMQ
and a partition of Kafka are both groups. The nodes that hold groups are *brokers*, whatever their role is called.
"""

from collections.abc import Awaitable, Callable, Collection, Iterator, Mapping, Sequence
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any, Protocol

from checkers.declarations.claims import Claims
from checkers.declarations.workload_traits import ModelTraits
from checkers.facts.faults.operator_actions import Action
from lab.infrastructure import Clock, NodeProcesses, NodeSpec
from lab.load.workloads.api import Operation, Outcome
from lab.load.workloads.client_process import Sentinel
from lab.load.workloads.clients import ClientsFactory
from lab.load.workloads.outcomes import Guarantee
from lab.plan.plan import Plan
from lab.plan.topology import Group, Queue
from lab.systems.interface.extents import Extent as Extent
from lab.systems.interface.programs import Habit, ProgramGuide
from lab.systems.interface.words import Words
from nemesis.injectors.planned_restarts import Change, Reported
from nemesis.injectors.topic_admin import TopicRequest
from nemesis.world import Elections, ProofTimeouts

if TYPE_CHECKING:
    from lab.systems.interface.pending import PendingMessages


@dataclass(frozen=True, slots=True)
class NodeRole:
    """How the lab treats the nodes of one role."""

    name: str
    after: tuple[str, ...] = ()  # the roles whose nodes must answer before these are started
    after_topics: bool = False  # they are started only when the cluster serves
    starts: int = 1  # how often one is started before the lab gives up, if it exits before its first answer
    restarts: bool = False  # a supervisor starts them again whenever they exit
    is_observed: bool = False  # `System.observe` answers for them
    first_alone: bool = False  # its first node must answer before its others are started


@dataclass(frozen=True, slots=True)
class LogPattern:
    """A text that shows a problem if it is in a node's log, and its effect on the verdict."""

    name: str
    needle: str
    severity: str  # violation, note


@dataclass(frozen=True, slots=True)
class Declaration:
    """What a system says about its cluster before it starts."""

    name: str  # with its version
    words: Words
    roles: tuple[NodeRole, ...]
    start_s: float  # how long the cluster may take to start, if that is longer than the plan allows
    recover_s: float  # the same for the recovery after the last healing
    patience: ProofTimeouts  # how long the proofs of faults wait for its nodes
    poll_s: float  # the pause between two observations while the lab waits for the cluster
    leaders_are_claimed: bool = False  # nothing but the nodes' own word shows who leads
    stores_need_evidence: bool = False  # data may lie outside of the stores, where no fault of a disk reaches it
    fault_refusal: Callable[[str], str] = lambda fault: ""  # why a fault cannot work here; empty if it can
    log_patterns: tuple[LogPattern, ...] = ()
    log_files: tuple[str, ...] = ()  # the files to search for them: path patterns in a node's folder
    refused_faults: Mapping[str, str] = field(default_factory=dict)  # kinds of faults, each with the reason
    restarted: frozenset[str] = frozenset()  # single nodes and helpers that are started again whenever they exit
    hands_over_at_exit: bool = False  # a leader that is asked to end hands over by itself

    def restarts(self, node: str, role: str) -> bool:
        """Return whether a supervisor starts a node again whenever it exits."""
        return node in self.restarted or any(one.restarts for one in self.roles if one.name == role)


@dataclass(frozen=True, slots=True)
class View:
    """What one node reports about one group. A field is None if the system does not report it."""

    node: str
    leads: bool
    serves: bool  # it does its part: a leader takes messages, a follower copies them
    leader: str | None = None  # the node that it takes for the leader; empty if it knows none
    term: int | None = None
    term_id: str = ""  # tells two terms with one number apart
    end: int | None = None  # the end of its log; healthy replicas reach the same
    commit: int | None = None  # the end of the part that it knows to be committed
    indexed_end: int | None = None  # the end of the part that its queues list
    amount: int | None = None  # how much it holds, in a unit that may differ between healthy replicas
    voters: tuple[str, ...] | None = None
    learners: tuple[str, ...] = ()
    is_settled: bool = True  # this membership is committed
    followers_caught_up: int | None = None  # of a leader: how many followers have confirmed its whole log
    trimmed: tuple[str, ...] = ()  # a sentence for each queue whose first messages were deleted
    gave_up: bool = False  # it serves no more until it is started again
    lacks_topic: bool = False  # it answers that the topic does not exist
    waiting_requests: int | None = None
    event: Mapping[str, Any] = field(default_factory=dict)  # the fields of the history's status event
    detail: Any = None  # for the system's own abilities
    stray_followers: tuple[tuple[str, str], ...] = ()  # of a leader: who copies from another node, and from which
    leads_hosted_role: bool = False  # the broker is the active one of `Topology.hosted_role`
    consumer_groups: int | None = None  # how many of them it has for the topic


Views = Mapping[str, View]


@dataclass(frozen=True, slots=True, kw_only=True)
class Holdings:
    """What one broker has of the things that the load needs."""

    has_topic: bool
    has_group: bool | None = None  # the consumer group; None if the broker does not tell
    topic_creations: int = 0  # how often a client's send has made the broker create the topic, in all its incarnations


class RunningCluster(Protocol):
    """What the abilities of a system may use of the cluster that runs it."""

    clock: Clock

    @property
    def supervisor(self) -> NodeProcesses:
        """The nodes' processes."""

    def members(self, group: Group) -> tuple[str, ...]:
        """Return the replicas of a group that were started, and neither destroyed nor removed."""
        ...

    def record_action(self, action: Action, *nodes: str) -> None:
        """Record what was done to these nodes in an operator's place, so that the result names it."""

    def last_views(self, group: Group) -> Views:
        """Return the newest view of each member that has ever answered."""
        ...

    def is_lost(self, node: str) -> bool:
        """Return whether a fault has destroyed a node for good, so that only a spare can take its place."""
        ...

    async def restart_consumers(self) -> None:
        """Restart the running consumers, so that they forget the positions in their memory. Raises InjectorError."""


class Startup(Protocol):
    """The time limit of a cluster's start, for `System.set_up`."""

    clock: Clock

    async def wait(self, complaint: str) -> None:
        """Pause before the next attempt. Raises SetupError with the complaint when the time is over."""
        ...

    def extend(self, seconds: float) -> None:
        """Move the time limit, after work that has made progress."""
        ...

    async def until_ready(self) -> None:
        """Wait until the replicas of every group agree."""
        ...


@dataclass(frozen=True, slots=True)
class ReplicaDump:
    """What was written to the dump file of one replica."""

    begin: int
    end: int
    commit: int
    terms: Sequence[Sequence[object]]  # rows of number, leader and start
    records: int
    digest: str  # of the file, so that later changes of it are detected
    problem: str = ""  # why the replica was not read completely


class Calls(Protocol):
    """The workload of a run without messages."""

    traits: ModelTraits

    async def call(self, node: str, operation: Operation) -> Outcome:
        """Carry out one operation through a broker, from a client host, without recording it."""
        ...


class Replicas(Protocol):
    """The ability to read what one replica itself holds."""

    async def dump(self, group: Group, view: View, sentinels: Collection[str], path: Path) -> ReplicaDump:
        """Write the replica's records to a file. ``sentinels`` are the last values that were sent to the group."""
        ...


class Promotion(Protocol):
    """The ability to have an operator choose the leader. ``changed`` must be called before a guarantee changes."""

    async def promote(self, cluster: RunningCluster, node: str, changed: Callable[[], None]) -> str:
        """Make a follower the leader of its group; return what was done. Raises InjectorError."""
        ...

    async def demote_replaced(self, cluster: RunningCluster, leaders: Collection[str]) -> list[str]:
        """Make followers of those of these running leaders that were replaced; return what was done."""
        ...

    def is_appointed(self, node: str) -> bool:
        """Return whether the node is meant to lead."""
        ...


class Membership(Protocol):
    """The ability to change a group by calls to its leader. All methods raise InjectorError with the node's reason."""

    async def add_member(self, leader: str, node: str) -> str:
        """Make a running node a voter; return when the change is committed."""
        ...

    async def remove_member(self, leader: str, node: str) -> str:
        """Remove a member; return when the change is committed."""
        ...

    async def hand_over(self, leader: str, node: str) -> str:
        """Ask the leader to transfer the leadership to another member."""
        ...


class Changes(Protocol):
    """The ability to start a node with another version or other settings than the cluster began with."""

    def use(self, node: str, plan: Plan) -> None:
        """Let `System.prepare` take the node's version and settings from this result of `Driver.changed`."""
        ...

    def version_of(self, node: str) -> str:
        """Return the version with which the node is prepared, as results name it."""
        ...

    async def reported(self, node: str, change: Change) -> Reported:
        """Ask a running node about what a change has set. Raises InjectorError if it does not answer."""
        ...

    def why_unsupported(self, version: str, next_version: str) -> str:
        """Return a sentence if the vendor does not support going from one version to the other; else nothing."""
        ...


class Features(Protocol):
    """The ability to finalize an upgrade, which rules out a rollback. Both methods raise InjectorError."""

    @property
    def final_step(self) -> str:
        """What that step does, such as "raising metadata.version"."""
        ...

    async def levels(self, node: str) -> Mapping[str, str]:
        """Return the level of each feature that the cluster uses, as this broker reports it."""
        ...

    async def finalize(self, node: str) -> Mapping[str, str]:
        """Have a broker raise the features to those of its version; return the levels that they shall have."""
        ...


class TopicChanges(Protocol):
    """The ability to make changes of topics that remove no message. Both methods raise InjectorError."""

    @property
    def limit(self) -> tuple[str, int]:
        """The setting that `TopicChange.LIMIT` changes, and a value above which it removes nothing in any run."""
        ...

    async def send(self, request: TopicRequest, leaders: Sequence[str], brokers: Sequence[str]) -> None:
        """Have the cluster carry out a request, which may have been sent before. ``leaders`` lead the groups of the
        load's topic, and are among its ``brokers``."""
        ...

    async def reported(self, request: TopicRequest, node: str) -> int | None:
        """Return what one broker reports in place of the request's value; None if that broker need not know it."""
        ...


@dataclass(frozen=True, slots=True)
class Listing:
    """One group in the route of a topic."""

    brokers: Mapping[str, str]  # broker id to node
    term: int | None  # the term of the listed leader, if the name server reports it
    queues: int


class GroupCalls(Protocol):
    """The ability to take a group of brokers out of the routes of the load's topic."""

    async def access(self, namesrv: str, group: str) -> str | None:
        """Return how a name server lists the group, in the words of `nemesis.topology.broker_groups`; None without an
        answer."""
        ...

    async def refuse_writes(self, namesrv: str, group: str) -> None:
        """Have a name server list the group as read-only. Raises InjectorError."""
        ...

    async def counts(self, leader: View) -> tuple[int, int]:
        """Return how many messages a group holds, and how many of them the load's consumers have not committed."""
        ...


class Routes(Protocol):
    """The ability of name servers to tell clients where the leaders are."""

    async def masters(self, namesrv: str) -> Mapping[str, str | None] | None:
        """Return the leader of each group according to this name server; None if it does not answer."""
        ...

    async def topic_known(self, namesrv: str, topic: str, groups: int) -> bool:
        """Return whether this name server routes the topic to leaders in at least this many groups."""
        ...

    async def route(self, namesrv: str, topic: str, asker: str | None = None) -> Mapping[str, Listing] | None:
        """Return the listing of each group; {} if the topic is unknown, None without an answer.

        The request uses the side channel or, with ``asker``, the experiment's network from that host.
        """
        ...


class ConsumerGroups(Protocol):
    """The ability to tell how far one consumer group of the load has come."""

    async def settle(self, cluster: RunningCluster, goal: Mapping[Queue, int], deadline_ns: int) -> tuple[bool, str]:
        """Wait until every message that consumers sent back was delivered again; return whether this was so before the
        deadline, with a description."""
        ...

    async def final_state(self, cluster: RunningCluster, sentinels: Mapping[Queue, Sentinel]) -> dict[str, Any] | None:
        """Return the value of the event ``group-final``; None if the consumers know no offsets."""
        ...


class ElectionLogs(Protocol):
    """The ability of nodes to log their elections."""

    def feed(self) -> Elections | None:
        """Return the elections as they happen, for faults that wait for one; None if the logs are written too late."""
        ...

    def events(self, node: str, start_ns: int, starts: Sequence[int]) -> Iterator[dict[str, Any]]:
        """Yield the values of the ``election`` events of one node. ``start_ns`` is the beginning of the run, and
        ``starts`` has the start of each incarnation, on the monotonic clock."""
        ...


@dataclass(frozen=True, slots=True)
class StoredMessage:
    """One message of a topic, whoever wrote it."""

    group: str
    position: int
    body: bytes
    keys: tuple[str, ...] = ()
    details: Mapping[str, Any] = field(default_factory=dict)  # further fields of `brokerlab.Message`, as JSON values


class TopicUnreadError(Exception):
    """A topic could not be read completely; the text says why."""


class TopicIncompleteError(TopicUnreadError):
    """The same, when waiting will not help. ``found`` has the messages that could still be read."""

    def __init__(self, text: str, found: Sequence[StoredMessage] = ()) -> None:
        super().__init__(text)
        self.found = found


class TopicUnknownError(TopicUnreadError):
    """The same, when clients find no route to the topic."""


class NotAcknowledgedError(Exception):
    """A message was not acknowledged; the text says why. With ``is_certain`` it is not stored, and never will be."""

    def __init__(self, text: str, *, is_certain: bool) -> None:
        super().__init__(text)
        self.is_certain = is_certain


class Sending(Protocol):
    """The ability to send a test's own messages from a client host."""

    async def send(self, topic: str, body: bytes, keys: Sequence[str], first: int, timeout_s: float) -> StoredMessage:
        """Send one message once, and return where it is stored; its position is -1 if the system tells none. The broker
        with the number ``first`` is tried first. Raises NotAcknowledgedError, and PlanError if no attempt can work."""
        ...


class Emptying(Protocol):
    """The ability to empty a running cluster for the next test. ``leaders`` has the leaders of all groups, or in a
    system without leaders one of their brokers. Both methods raise InjectorError."""

    async def remember(self, leaders: Sequence[str]) -> None:
        """Note which topics and consumer groups the newly started cluster has of itself."""
        ...

    async def delete_topics(self, leaders: Sequence[str], created: Collection[str]) -> None:
        """Delete the topics that the lab has ``created``, and all topics and consumer groups of applications."""
        ...


@dataclass(frozen=True, slots=True)
class Abilities:
    """What only some systems can do; None if this one cannot."""

    replicas: Replicas | None = None
    promotion: Promotion | None = None
    membership: Membership | None = None
    changes: Changes | None = None
    features: Features | None = None
    topic_changes: TopicChanges | None = None
    step_down: Callable[[str], Awaitable[str]] | None = None
    """Has a leader give up all that it leads to any other node, before its restart. Raises InjectorError."""
    answering_at_once: Callable[[str], AbstractAsyncContextManager[None]] | None = None
    """Within this context a leader gives its weak answers without first waiting for followers. Raises InjectorError."""
    routes: Routes | None = None
    group_calls: GroupCalls | None = None
    consumer_groups: Sequence[ConsumerGroups] = ()  # one for each group of the load
    has_topic_kinds: bool = False
    """A program's topic may be of another kind than the lab's, so consuming may remove its messages in any case."""
    consuming_removes: bool = False
    """Whether a consumer group takes the messages that it acknowledges out of their queue."""
    election_logs: ElectionLogs | None = None
    read_topic: Callable[[str, Sequence[StoredMessage]], Awaitable[list[StoredMessage]]] | None = None
    """Returns all messages of a topic, read from a client host. The second argument has a message of an earlier read
    for each of some queues, and such a queue may be read from that message on. Raises TopicUnreadError."""
    list_topics: Callable[[], Awaitable[list[str]]] | None = None
    """Returns the topics of applications. Raises TopicUnreadError."""
    describe_topics: Callable[[str], Awaitable[Mapping[str, str]]] | None = None
    """Returns the topics of applications that one broker knows; none if it does not answer. Each has the reason if a
    read would not return all messages that it has had, and else an empty string."""
    pending: Callable[[str], Awaitable[list[PendingMessages]]] | None = None
    """Returns what each consumer group of a topic may still get, whoever has created the group. An empty list means
    that the brokers know no such group. Raises TopicUnreadError if they do not tell."""
    end_sessions: Callable[[str], Awaitable[None]] | None = None
    """Removes all members from the consumer groups of a topic, so that nobody waits for the sessions of dead ones."""
    guide: Callable[[], ProgramGuide] | None = None
    """Returns what users' programs must know about the started cluster."""
    habits: Callable[[bytes, bytes], Sequence[Habit]] | None = None
    """Returns what a program did, given the first bytes that it has sent and received on one connection."""
    sending: Sending | None = None
    emptying: Emptying | None = None
    odd_settings: Callable[[str], Awaitable[list[str]]] | None = None
    """Returns a sentence for each setting that a running node reports differently than the lab has resolved it."""
    changed_settings: Callable[[str], Awaitable[dict[str, str]]] | None = None
    """Returns those settings of a broker with their reported values. Raises InjectorError if it does not answer."""
    release_within_s: float = 0.0
    """How long after the load a healthy leader may still hold messages back."""
    held_back: Callable[[View], Awaitable[list[str]]] | None = None
    """Returns why messages of the load that a leader has stored may still appear in their topic."""
    not_yet_visible: Callable[[View], Awaitable[list[str]]] | None = None
    """Returns the same for the messages of any client. Without such a reason the leader hides none, so a read of it is
    complete although other nodes are away."""
    visit: Callable[[str], Awaitable[None]] | None = None
    """Connects to a node, sends one request and disconnects."""
    leading_controller: Callable[[Sequence[str]], Awaitable[str | None]] | None = None
    """Asks the controllers in these name servers, and returns the name server whose controller leads."""
    start: Callable[[NodeProcesses], Awaitable[None]] | None = None
    """Starts all nodes and helpers in an order of the system's own, and returns when the nodes answer. Until `set_up`
    has ended, the system also deals with their exits. Raises NodeNotReadyError and SetupError."""
    coordinates: Callable[[str], Awaitable[bool]] | None = None
    """Returns whether a broker says that it coordinates the consumer group of the load."""
    holdings: Callable[[str, str], Awaitable[Holdings | None]] | None = None  # takes a node and a topic
    """Asks one broker what it has; returns None if it does not tell."""
    checkpoint: Callable[[str], Awaitable[str]] | None = None
    """Has a broker begin a periodic write early; returns its name, or nothing if it has none. Raises InjectorError."""
    extents: Callable[[], Awaitable[Mapping[Queue, Extent]]] | None = None
    """Returns what each queue of the load holds now, without disturbing its consumers. Raises TopicUnreadError."""
    note_member: Callable[[str, bool], None] | None = None
    """Is told that a node has become a member (True) or has left, if clients do not find that out by themselves."""
    calls: Calls | None = None


class System(Protocol):
    """What every system under test has. The lab's own requests never use the network that faults cut."""

    declaration: Declaration
    abilities: Abilities
    store_of: Callable[[str], Path]
    """Set by the lab: where its own process sees the store of a node."""

    @property
    def has_leaders(self) -> bool:
        """Whether each group has a leader; known when `set_up` has ended."""

    def prepare(self, node: str) -> NodeSpec:
        """Write the configuration of a node of any role; return how to run it."""
        ...

    async def set_up(self, startup: Startup) -> None:
        """Create what the load needs on the started nodes, and return when clients can send. Raises SetupError and
        PlanError."""
        ...

    def obstacles(self) -> list[str]:
        """Return what the system knows of why its nodes have not answered. Raises PlanError if waiting cannot help."""
        ...

    async def create_topic(self, node: str, topic: str, queues: int) -> str:
        """Create a topic through a leader; return why that failed, or an empty string."""
        ...

    async def observe(self, node: str, topic: str) -> Views | None:
        """Return what a node reports about each group of a topic, by the group's name; None if it does not answer. A
        node that is not a broker reports under the name of its role."""
        ...

    def guarantees(self, copies_at_most: Mapping[str, int]) -> dict[str, Guarantee]:
        """Return what an acknowledgement guarantees at present, by the address that clients learn with it.
        ``copies_at_most`` has the groups that have lost members."""
        ...

    def claims(self, replicas: Mapping[str, Sequence[str]]) -> Claims:
        """Return what `Driver.claims` does, completed by what the started cluster has shown. ``replicas`` has the
        nodes that hold each group."""
        ...

    def description(self, replicas: Mapping[str, Sequence[str]]) -> dict[str, Any]:
        """Return the other fields of the history's meta event that follow from the system: its groups, its settings and
        its timers."""
        ...

    def clients(self, say: Callable[[str], None]) -> ClientsFactory:
        """Return what makes the clients of one host; ``say`` prints a line. Raises SetupError."""
        ...

    def environment(self) -> dict[str, str]:
        """Return the variables by which a program finds the cluster."""
        ...

    async def close(self) -> None:
        """Close the connections to the nodes."""
        ...
