"""`World`, the interface through which the nemesis acts on a cluster under test and observes it.

The nemesis knows hosts (each has an address), nodes (programs with a role on a host) and roles. How these are made is
hidden from it: network namespaces or machines, brokerlab's nodes or RocketMQ's. An injector (``cut``, ``kill`` …) only
acts and must not judge its own success; the observations (``matrix``, ``port`` …) change nothing. The observations are
compared with the intention that the nemesis keeps (``World.ledger``), so an injector that does nothing is noticed.

The Protocols of the network and of disks are in `nemesis.injectors`, and can be imported from here.
"""

import random
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Protocol

from nemesis.active_faults import ActiveFaults
from nemesis.injectors.consumer_deployments import Consumers
from nemesis.injectors.custom_injectors import Commands, TopicWatch, UserFaults
from nemesis.injectors.disk_injectors import FIRST_JOURNALED_STATE as FIRST_JOURNALED_STATE
from nemesis.injectors.disk_injectors import Arises as Arises
from nemesis.injectors.disk_injectors import Canaries as Canaries
from nemesis.injectors.disk_injectors import Corruption as Corruption
from nemesis.injectors.disk_injectors import CrashState as CrashState
from nemesis.injectors.disk_injectors import DiskFailure as DiskFailure
from nemesis.injectors.disk_injectors import DiskProbe as DiskProbe
from nemesis.injectors.disk_injectors import Disks as Disks
from nemesis.injectors.disk_injectors import FailingDisks as FailingDisks
from nemesis.injectors.disk_injectors import Tail as Tail
from nemesis.injectors.network_injectors import DatabasePorts
from nemesis.injectors.network_injectors import HeldConnections as HeldConnections
from nemesis.injectors.network_injectors import Links as Links
from nemesis.injectors.network_injectors import Matrix as Matrix
from nemesis.injectors.network_injectors import Network as Network
from nemesis.injectors.network_injectors import NetworkInterfaces as NetworkInterfaces
from nemesis.injectors.network_injectors import Pair as Pair
from nemesis.injectors.network_injectors import PortFilter as PortFilter
from nemesis.injectors.planned_restarts import Restarts
from nemesis.injectors.topic_admin import TopicAdmin
from nemesis.injectors.watching import Election as Election
from nemesis.injectors.watching import Elections as Elections
from nemesis.injectors.watching import Lag as Lag
from nemesis.injectors.watching import Moment as Moment
from nemesis.injectors.watching import Sends
from nemesis.injectors.watching import Sighting as Sighting
from nemesis.injectors.watching import Watch as Watch
from nemesis.timing.file_moments import FileWatch


class InjectorError(Exception):
    """An injector could not act; the message says what and why. Faults turn it into ``verified: false``."""


class NothingStoredError(InjectorError):
    """A node's store has no message that could be damaged; nothing was changed."""


class NodeState(StrEnum):
    """What the supervisor of a node's process says about it."""

    RUNNING = "running"
    PAUSED = "paused"
    DEAD = "dead"
    DESTROYED = "destroyed"  # dead, and its store folder is gone
    ABSENT = "absent"  # never started


class PortState(StrEnum):
    """What a client that asks a node something simple sees, from inside the node's own host."""

    ANSWERS = "answers"
    REFUSES = "refuses"  # nobody listens: connection refused or reset
    SILENT = "silent"  # no reply within the time allowed, although the connection may open


class Role(StrEnum):
    """The part that a node plays at the moment it is asked."""

    MASTER = "master"
    SLAVE = "slave"
    NAME_SERVER = "namesrv"
    PROXY = "proxy"
    CLIENT = "client"
    UNKNOWN = "unknown"
    OTHER = "other"  # a role that only its system has, such as a controller


@dataclass(frozen=True, slots=True)
class Part:
    """What a node is in one of its groups: in a partition, or among the nodes of its own kind."""

    group: str
    role: Role  # MASTER or SLAVE
    epoch: int | None = None


@dataclass(frozen=True, slots=True)
class RoleReport:
    """What one node says about its role; if it does not answer, the last that was known, with ``alive`` false."""

    node: str
    host: str
    group: str  # the broker group's name; "" for name servers and clients
    role: Role
    epoch: int | None = None  # number of the epoch it serves in, brokers only
    alive: bool = True
    running: bool = True  # its process: one that does not answer may only be slow
    gave_up: bool = False  # it says that its disk has failed, and serves no more until it is started anew
    site: str = ""  # the zone that its host belongs to
    kind: str = ""  # the system's own name for its role
    parts: tuple[
        Part, ...
    ] = ()  # if it has several, ``role`` and ``epoch`` are of one that it leads, or else the first
    clients: tuple[str, ...] = ()  # of a client host: "producer" and "consumer", if it runs any
    end: int | None = None  # of its log, if it has a single one and has just told that
    coordinates: bool = False  # the consumer group of the load; known only if a fault needs it
    hosted: Part | None = None  # what a broker is in a role that the brokers fill themselves, such as "controller"
    restarted_ns: int | None = None  # when its process was last started, unless that was its first start
    received: int = 0  # of a client host: the messages that its consumers have got so far
    is_spared: bool = False  # faults aim at another group, and hit this broker only by a name or a plural


class Processes(Protocol):
    """The nodes' processes. Injectors act on one node; one that cannot act (kill of a dead node) raises
    InjectorError."""

    def nodes(self) -> Sequence[str]:
        """Names of all nodes that run as processes, in a fixed order."""
        ...

    def state(self, node: str) -> NodeState:
        """Return whether the node's process is running, paused, dead etc., according to its supervisor."""
        ...

    def pid(self, node: str) -> int | None:
        """Return the id of the node's latest process, even if that has exited; None if it was never started."""
        ...

    def incarnation(self, node: str) -> int:
        """How many times this node has been started."""
        ...

    async def kill(self, node: str, fault_id: str) -> str:
        """SIGKILL the node and its children, and attribute the exit to the fault `fault_id`. Return a description."""
        ...

    async def start(self, node: str) -> str:
        """Start the node again with its present configuration and store; return without waiting until it serves."""
        ...

    async def destroy(self, node: str, fault_id: str) -> str:
        """SIGKILL the node and delete its store folder."""
        ...

    async def pause(self, node: str) -> str:
        """Stop all threads of the node (frozen cgroup or SIGSTOP)."""
        ...

    async def resume(self, node: str) -> str:
        """Let a paused node go on."""
        ...

    async def gone(self, pid: int) -> bool:
        """Return whether the node process with this id has exited. A zombie counts as exited."""
        ...

    async def stopped(self, node: str) -> bool:
        """Whether the kernel says that every thread of the node is frozen."""
        ...

    async def port(self, node: str, timeout_s: float) -> PortState:
        """Query the node's port from its own host. Return whether it answers, refuses or is silent."""
        ...

    async def store_gone(self, node: str) -> bool:
        """Whether the node's store folder does not exist (or is empty)."""
        ...


class GracefulTermination(Protocol):
    """Termination of nodes by SIGTERM, which lets them shut down in order."""

    async def terminate(self, node: str, grace_s: float, fault_id: str) -> str:
        """Send SIGTERM to the node and wait for its exit; send SIGKILL after `grace_s`. Return a description.

        Raises InjectorError if the node is not running.
        """
        ...

    def ending(self, node: str) -> str:
        """Return how the node's last process ended, such as "SIGKILL" or its exit code in words; "" if it runs."""
        ...


@dataclass(frozen=True, slots=True)
class WrongTime:
    """How a wall clock is wrong: off by so much at once, and gaining (or losing) so many seconds a second from then on,
    up to a limit if it has one. Without any of them it is right."""

    step_s: float = 0.0
    rate: float = 0.0
    limit_s: float = 0.0

    def may_be(self, wrong_s: float) -> bool:
        """Whether a measured clock offset of `wrong_s` seconds fits this fault's step, drift rate and drift limit."""
        drift_s = wrong_s - self.step_s
        if not self.rate:
            return drift_s == 0
        has_sign_of_rate = drift_s * self.rate > 0
        is_within_limit = not self.limit_s or abs(drift_s) <= self.limit_s
        return has_sign_of_rate and is_within_limit


class Clocks(Protocol):
    """Wall clocks of single hosts."""

    async def go_wrong(self, node: str, wrong: WrongTime) -> str:
        """Apply this step and drift to the wall clock of the node's host; return what was done."""
        ...

    async def told(self, node: str) -> float | None:
        """Return the offset in seconds of the wall clock that programs on the node's host see; None if the node does
        not use that clock."""
        ...


@dataclass(frozen=True, slots=True)
class Share:
    """What a node gets of its machine; None: all that there is."""

    cpu: float | None = None  # of one CPU
    memory: int | None = None  # bytes


@dataclass(frozen=True, slots=True)
class LimitProbe:
    """Measured limits of a node: the CPU time that it got together with a busy loop in the same group, and the
    limits that the kernel reports."""

    cpu: float  # of one CPU
    cpu_most: float | None
    memory_most: int | None  # bytes

    def told(self) -> dict[str, object]:
        """Return the measured CPU time and the kernel's limits as evidence for the history."""
        return {"cpu": round(self.cpu, 3), "cpu_most": self.cpu_most, "memory_most": self.memory_most}


class Limits(Protocol):
    """CPU time and memory of single nodes. Injectors raise InjectorError."""

    async def limit(self, node: str, share: Share) -> str:
        """Limit the node's CPU time and memory to `share`; return what was done."""
        ...

    async def look(self, node: str) -> LimitProbe:
        """Return the CPU time that the node gets, as measured now, and the limits that the kernel reports for it."""
        ...


class Roles(Protocol):
    """The roles of the nodes, as they report them themselves."""

    async def roles(self) -> Mapping[str, RoleReport]:
        """Return the role report of each node and client host, by name. A silent node has `alive` set to False."""
        ...

    async def promote(self, node: str) -> str:
        """Make this slave the master of its group, by the admin call or by hand as operators do. Raises
        InjectorError."""
        ...


@dataclass(frozen=True, slots=True)
class Configuration:
    """Who belongs to a replicated group by the word of one of its nodes, and whether that is committed."""

    node: str
    voters: frozenset[str]
    learners: frozenset[str] = frozenset()
    committed: bool = True


WRITABLE = "writable"
READ_ONLY = "read-only"
ABSENT = "absent"
"""What a name server says about the topic's queues in one group."""


class BrokerGroups(Protocol):
    """Groups of brokers that each hold some queues of the load's topic. Injectors raise InjectorError."""

    def nodes(self, group: str) -> Sequence[str]:
        """The brokers of a group."""
        ...

    def is_used(self, group: str) -> bool:
        """Whether a group of brokers has the load's topic and has not been closed to sends."""
        ...

    async def routes(self, group: str) -> Mapping[str, str]:
        """Return how each answering name server lists a broker group: "writable", "read-only" or "absent"."""
        ...

    async def open(self, group: str) -> str:
        """Create the topic on the group; return what was done."""
        ...

    async def close(self, group: str) -> str:
        """Have the name servers route no more sends to the group; return what was done."""
        ...

    async def await_consumed(self, group: str) -> str:
        """Wait until a read-only broker group gets no more messages and all are consumed. Return a description."""
        ...


class Members(Protocol):
    """Groups that elect their leader by majority: who belongs to them, and who leads. Injectors raise InjectorError."""

    async def configurations(self, group: str) -> Mapping[str, Configuration]:
        """Return each node's view of the group's voters and learners. Silent and removed nodes are left out."""
        ...

    async def spare(self, group: str) -> str | None:
        """Return an unused spare node that can be added to this replica group; None if none is left."""
        ...

    async def join(self, node: str) -> str:
        """Start the node if it does not run, and make it a voter of its group; return what was done."""
        ...

    async def leave(self, node: str, *, stop: bool = True, by: str = "") -> str:
        """Remove the node from its replica group, end its process if `stop`, and return a description.

        If `by` names a node, the request goes to that one first, even if it does not serve as the leader yet.
        """
        ...

    async def transfer(self, node: str) -> str:
        """Ask the leader of the node's group to hand over to this node; return what was done."""
        ...


@dataclass(frozen=True, slots=True)
class ProofTimeouts:
    """How long proofs wait, in seconds, until observations show what was done. A proof ends as soon as they do."""

    ask_s: float = 1.0  # for one question to a port, before the question counts as not answered
    silent_s: float = 0.5  # a paused node must not answer for this long
    refuse_s: float = 2.0  # until the port of a killed node refuses
    matrix_s: float = 5.0  # until the reachability matrix equals the intended one
    start_s: float = 30.0  # until a restarted node answers
    resume_s: float = 10.0  # until a resumed node answers
    promote_s: float = 15.0  # until the new master reports role and epoch
    member_s: float = 20.0  # until every living member reports the new configuration
    elect_s: float = 5.0  # until a group that elects has a leader for a fault to hit
    moment_s: float = 20.0  # until the moment comes that a fault waits for
    poll_s: float = 0.02  # between two observations
    line_s: float = 10.0  # until probes show the impairments of a link
    unsynced_s: float = 0.2  # for nodes to write what a power cut shall find unsynced
    end_s: float = 30.0  # for a node that is asked to end
    user_probe_s: float = 5.0  # until the probe of a user's own fault shows its injection or its healing


class Producers(Protocol):
    """The lab's own producers, which several steps may keep idle at once."""

    def stop(self, step_id: str) -> Sequence[str]:
        """Keep the producers from sending until the plan's step `step_id` resumes them; return their hosts."""
        ...

    def resume(self, step_id: str) -> Sequence[str]:
        """Undo `stop`; return the hosts that send again, which are none if another step keeps them idle."""
        ...

    async def silent_hosts(self) -> Sequence[str]:
        """Return the running producer hosts that have not confirmed the last `stop` or `resume`."""
        ...


@dataclass(frozen=True, slots=True)
class World:
    """All that a fault acts on, and the nemesis's own memory of what it has done to it."""

    network: Network
    processes: Processes
    roles: Roles
    rng: random.Random
    now_ns: Callable[[], int]  # the clock of the history
    patience: ProofTimeouts = field(default_factory=ProofTimeouts)
    ledger: ActiveFaults = field(default_factory=ActiveFaults)
    members: Members | None = None  # None: groups here do not elect
    elections: Elections | None = None
    disks: Disks | None = None  # None: the nodes' files lie on the machine's own disk, which keeps its power
    lines: Links | None = None  # None: links cannot be impaired
    corruption: Corruption | None = None
    limits: Limits | None = None  # None: all nodes get what there is
    clocks: Clocks | None = None  # None: all hosts have the machine's
    failing: FailingDisks | None = None  # None: no node's disk can be made to fail
    cables: NetworkInterfaces | None = None  # None: hosts have no network interfaces that could be unplugged
    endings: GracefulTermination | None = None  # None: nodes here cannot be asked to end
    watch: Watch | None = None  # None: faults can wait for nothing but ``elections``
    ports: PortFilter | None = None  # None: single ports cannot be blocked
    restarts: Restarts | None = None  # None: nodes cannot be restarted as an operator would do it
    holds: HeldConnections | None = None  # None: single connections cannot be held
    broker_groups: BrokerGroups | None = None  # None: no name servers tell which groups have the topic
    sends: Sends | None = None  # None: the load is not the lab's own
    producers: Producers | None = None  # None: likewise
    commands: Commands | None = None  # None: no program can run on the hosts
    files: FileWatch | None = None  # None: the nodes cannot be held at a file operation
    topics: TopicAdmin | None = None  # None: the system cannot change its topics
    topic_watch: TopicWatch | None = None  # None: the load is not the lab's own
    clients_stay_connected: bool = False  # a partition cuts clients off only if it says so
    consumers: Consumers | None = None  # None: the load is not the lab's own
    database: DatabasePorts | None = None  # None: no program of a user can run
    user_faults: UserFaults | None = None  # None: no plan with faults of the user's own is running
    stalled_s: Callable[[], float] = field(default=lambda: 0.0)  # for how long the machine has stalled so far
