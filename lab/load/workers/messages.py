"""The commands and reports that the lab and its load-generating client processes exchange over pipes."""

from dataclasses import dataclass, field

from lab.load.workloads.client_process import Sentinel
from lab.load.workloads.final_read_types import FinalReads, Unread
from lab.load.workloads.outcomes import Guarantee, Refusals
from lab.plan.topology import Queue
from nemesis.injectors.consumer_deployments import Presence


@dataclass(frozen=True, slots=True)
class JoinGroup:
    """Start the consumers before the load; answer Joined when they are ready, or after so many seconds."""

    timeout_s: float


@dataclass(frozen=True, slots=True, kw_only=True)
class MemberOrder:
    """Whether a member shall be in its consumer group, and with which filter for the load's first topic."""

    number: int = 0  # later orders have higher ones; 0 stands for the start of the load
    consumes: bool
    labels: tuple[str, ...] = ()
    rebinds: bool = False  # it reads a bound queue, and has had another filter before
    unserved: tuple[str, ...] = ()  # the queues that no member of the group reads once this one has left


@dataclass(frozen=True, slots=True)
class OrderMembers:
    """The newest order of each thread that has got one. `Progress` reports their results."""

    orders: dict[int, MemberOrder]


@dataclass(frozen=True, slots=True)
class MemberReport:
    """The number of the last order that a member has obeyed, and its state."""

    order: int
    presence: Presence


@dataclass(frozen=True, slots=True)
class Begin:
    """Start the load at this time of the monotonic clock."""

    begin_ns: int
    guarantees: dict[str, Guarantee]
    is_load_stopped: bool = False  # for a worker that is started again during the drain
    is_idle: bool = False
    expected_faults: tuple[str, ...] = ()  # see `ExpectFault`; for a worker that is started again
    member_orders: dict[int, MemberOrder] = field(default_factory=dict)  # likewise, see `OrderMembers`
    prolonged_ns: int = 0  # likewise, see `Prolong`


@dataclass(frozen=True, slots=True)
class Prolong:
    """Go on for so long in all beyond the planned end of the load, since the machine has stalled."""

    by_ns: int


@dataclass(frozen=True, slots=True)
class ExpectFault:
    """Behave from now on as if the plan had this fault, which an experiment is about to inject."""

    spec: str


@dataclass(frozen=True, slots=True)
class SetIdle:
    """Leave out the operations of the load that are due from now on, or start them again. Consumers continue."""

    is_idle: bool


@dataclass(frozen=True, slots=True)
class Guarantees:
    """What each broker guarantees from now on, by its address."""

    of: dict[str, Guarantee]


@dataclass(frozen=True, slots=True)
class StopLoad:
    """Start no more operations of the load; answer LoadEnded when none is outstanding. Consumers continue."""


@dataclass(frozen=True, slots=True)
class PlaceSentinels:
    """Rule D5: append a last message (sentinel) to each queue; answer SentinelsPlaced."""

    queues: tuple[Queue, ...]
    deadline_ns: int
    first_counter: int


@dataclass(frozen=True, slots=True)
class DrainQueues:
    """Rule D6: read each queue up to its sentinel; answer Drained."""

    round: int
    sentinels: tuple[Sentinel, ...]
    deadline_ns: int


@dataclass(frozen=True, slots=True)
class ConsumeUntil:
    """Rule D9: answer Consumed when the group has handled and committed everything below these offsets, or at the
    deadline."""

    goal: dict[Queue, int]
    deadline_ns: int


@dataclass(frozen=True, slots=True)
class SuspendConsumers:
    """Let each consumer leave its group as soon as it gets nothing more, and answer Suspended."""

    deadline_ns: int


@dataclass(frozen=True, slots=True)
class ResumeConsumers:
    """Let the suspended consumers join their group again."""


@dataclass(frozen=True, slots=True)
class ReportJournalSize:
    """Answer JournalSize, so that the lab can check that the journal is complete when it reads it."""


@dataclass(frozen=True, slots=True)
class Ping:
    """A question of a proof, which a worker sends back as its answer."""

    number: int


@dataclass(frozen=True, slots=True)
class Quit:
    """Close everything and exit."""


@dataclass(frozen=True, slots=True)
class Ready:
    """The worker runs in its host and waits for Begin."""

    host: str


@dataclass(frozen=True, slots=True)
class Joined:
    """Whether all consumers of a worker got ready in time."""

    ok: bool


@dataclass(frozen=True, slots=True)
class LoadEnded:
    """All generators of this worker have ended, and no operation is outstanding."""

    host: str


@dataclass(frozen=True, slots=True)
class SentinelsPlaced:
    """The sentinels that were acknowledged."""

    placed: tuple[Sentinel, ...]


@dataclass(frozen=True, slots=True)
class Drained:
    """The queues that were read up to their sentinel in this round."""

    round: int
    complete: tuple[Queue, ...]


@dataclass(frozen=True, slots=True)
class Consumed:
    """How many messages this worker's consumers have not consumed, by queue name; empty if there are none."""

    behind: dict[str, int] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Suspended:
    """Whether all consumers of a worker have left their group in time."""

    ok: bool


@dataclass(frozen=True, slots=True)
class JournalSize:
    """The number of bytes that this worker has written to its journal."""

    host: str
    size: int


@dataclass(frozen=True, slots=True)
class Progress:
    """Counts for the status line: the results of sends, and the messages read."""

    host: str
    ok: int
    fail: int
    info: int
    weak: int
    polled: int
    skipped: int
    first_ack_ns: int | None
    acknowledged: dict[str, int] = field(default_factory=dict)  # by queue
    received: dict[str, int] = field(default_factory=dict)  # by queue, in the consumer group
    refusals: Refusals = field(default_factory=Refusals)
    rejected: int = 0
    members: dict[int, MemberReport] = field(default_factory=dict)  # by thread
    read_back: int = 0  # messages or keys, in the present round of the final read
    last_batch_ns: int = 0  # when that read last got messages; a repeated attempt may arrive at the same count


@dataclass(frozen=True, slots=True)
class Crashed:
    """The worker has ended because of an error."""

    host: str
    text: str
    machine: bool = False
    """Whether the error is the machine's (a full disk, for example) and not a bug of the lab."""


Command = (
    JoinGroup
    | Begin
    | ExpectFault
    | Prolong
    | SetIdle
    | OrderMembers
    | Guarantees
    | StopLoad
    | PlaceSentinels
    | DrainQueues
    | FinalReads
    | ConsumeUntil
    | SuspendConsumers
    | ResumeConsumers
    | ReportJournalSize
    | Ping
    | Quit
)
Answer = (
    Ready
    | Joined
    | LoadEnded
    | SentinelsPlaced
    | Drained
    | Unread
    | Consumed
    | Suspended
    | JournalSize
    | Progress
    | Ping
    | Crashed
)
