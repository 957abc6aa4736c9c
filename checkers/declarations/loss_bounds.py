"""Types for the risks that a broker's settings imply: seconds of sends at risk, quorums, and limits that drop messages.

No short run depends on them. `lab audit` derives its warnings from them, and its forecasts of what each failure would
cost. Each `setting` is a key under which --set takes it.
"""

from enum import StrEnum

import msgspec

from checkers.declarations.remedy import Remedy


class Bound(msgspec.Struct, frozen=True):
    """The sends of about so many seconds may be lost, because of this setting."""

    seconds: float
    setting: str


class DiskReserve(msgspec.Struct, frozen=True):
    """A node takes no sends unless so many bytes of its disk are free, because of this setting."""

    size: int
    setting: str


class Capacity(msgspec.Struct, frozen=True):
    """How many messages and bytes a queue holds before it drops or refuses some. 0 means that there is no limit."""

    messages: int = 0
    size: int = 0


class Purpose(StrEnum):
    """What needs a quorum."""

    SENDS = "sends"
    FAILOVER = "failover"
    PROGRESS = "consumer offsets"
    TRANSACTIONS = "transaction state"


class Quorum(msgspec.Struct, frozen=True):
    """So many of some nodes must work, in a cluster that was healthy before."""

    purpose: Purpose
    noun: str  # of one member: "Sentinel"
    members: int
    needed: int
    setting: str = ""
    remedy: Remedy = msgspec.field(default_factory=Remedy)  # with it, one member may fail
    role: str = "broker"  # of the hosts on which the members run
    has_metadata: bool = False  # if all its members lose their disks, the topics are gone

    @property
    def spare(self) -> int:
        """How many members may fail."""
        return self.members - self.needed


class HazardKind(StrEnum):
    """How a setting can cost messages. The values are ids of findings, and the comments say what the amount counts."""

    AGE_LIMIT = "age-limit"  # seconds
    LENGTH_LIMIT = "length-limit"  # messages
    SIZE_LIMIT = "size-limit"  # bytes
    IDLE_LIMIT = "idle-limit"  # seconds without a consumer, after which the waiting messages are deleted
    PROGRESS_EXPIRES = "progress-expires"  # likewise, for the consumers' offsets alone
    DELIVERY_LIMIT = "delivery-limit"  # deliveries
    EVICTION = "eviction"  # bytes of memory
    DISK_CLEANUP = "disk-cleanup"  # percent of the disk
    COMPACTION = "compaction"
    NOT_PERSISTENT = "not-persistent"
    PROGRESS_IN_MEMORY = "progress-in-memory"
    NO_ACKNOWLEDGEMENT = "no-acknowledgement"
    NO_CONSUMER = "no-consumer"
    FILTER_GAP = "filter-gap"
    NEW_GROUP_SKIPS = "new-group-skips"
    PARTITION_HANDLING = "partition-handling"
    UNSYNCHRONISED_FOLLOWER = "unsynchronised-follower"
    RESTART_PROMOTES_EMPTY = "restart-promotes-empty"
    UNSYNCED_METADATA = "unsynced-metadata"
    LATE_DISK_ALARM = "late-disk-alarm"  # free bytes
    IGNORED_RESULT = "ignored-send-result"
    DUPLICATES = "duplicates"
    FAILED_MESSAGE_DROPPED = "failed-message-dropped"  # attempts
    HANDLING_TIME = "little-handling-time"  # seconds for one message
    COMMITS_DELAY_ROUTES = "commits-delay-routes"
    SILENT_NAMESRV_KEPT = "silent-namesrv-kept"


class ScaledLimit(msgspec.Struct, frozen=True):
    """The settings with which a short run reaches a limit, and the amount that it then has."""

    settings: dict[str, str]
    amount: float
    delay_s: float = 0.0  # how long the server may take to act on it


class Hazard(msgspec.Struct, frozen=True):
    """A setting that can cost messages. A larger `amount` is always the safer one."""

    kind: HazardKind
    setting: str
    remedy: Remedy = msgspec.field(default_factory=Remedy)
    amount: float = 0
    is_diverted: bool = False  # the messages go to a dead-letter queue
    run: str = ""  # the arguments of `lab run` that show the harm
    scaled: ScaledLimit | None = None  # None if the lab cannot make the limit smaller
    condition: str = ""  # a clause that begins with "if", for a harm that needs something unusual which no file tells


class DeadLetters(StrEnum):
    """What becomes of the messages that a queue hands to its dead-letter exchange, the worst first."""

    DROPPED = "dropped"  # the exchange leads to no queue
    AT_MOST_ONCE = "at-most-once"
    AT_LEAST_ONCE = "at-least-once"


class Outlook(msgspec.Struct, frozen=True, kw_only=True):
    """The defaults say that nothing is known."""

    unsynced: Bound | None = None
    """For how long an acknowledged message may lack its sync."""
    alone: Bound | None = None
    """For how long a leader that has lost its followers goes on acknowledging."""
    to_bound: Remedy = msgspec.field(default_factory=Remedy)
    """Gives it such a bound, in a system in which no setting rules the loss out."""
    to_keep_serving: Remedy = msgspec.field(default_factory=Remedy)
    """What clients need to go on while one node is down, beside the remedies of the quorums."""
    alternatives: tuple[Remedy, ...] = ()
    """Other modes that survive the loss of a node, each with the settings that it needs for that."""
    against_failover: str = ""
    """A sentence that says why the lab advises no automatic failover, if that is so."""
    trade_off: str = ""
    """A sentence with what the lab has measured, if the setting that keeps messages also stops the sends."""
    limit: str = ""
    """A sentence that says why no setting rules out a loss when one node fails, if that is so."""
    quorums: tuple[Quorum, ...] = ()
    hazards: tuple[Hazard, ...] = ()
    disk_reserve: DiskReserve | None = None
    capacity: Capacity = Capacity()
    dead_letters: DeadLetters | None = None
    """None without a dead-letter exchange."""
    dead_letter_setting: str = ""
    independent_groups: int = 1
    """How many groups of replicas take the sends of one topic in each other's place."""
    repeats_sends: bool = True  # its client libraries send a message again that a failover has interrupted
    leads_with_full_disk: bool = False
    """A leader whose disk is full may stop serving without giving up its role."""
    against_empty_leader: str = ""
    """Given if a leader that was the last replica in sync leads again after the loss of its disk, and the others follow
    it: the advice that prevents that."""
    isolated_leader_keeps_consumers: bool = False
    """A leader that is cut off from the other nodes goes on answering its consumers, who so miss the next leader."""
    acknowledges_at_delivery: bool = False
    """The server counts a message as consumed when it sends it, so one that does not arrive is never sent again."""
    port_needs_peers: bool = False
    """After a stop of all brokers, one may open its port only when it reaches others."""
    store_has_host_name: bool = False
    """A node with another host name does not find its data."""
    rests_on: tuple[str, ...] = ()
    """The settings that decide what an acknowledgement promises."""
    consumers_rest_on: tuple[str, ...] = ()
    """Those that decide what a dead consumer costs."""
    sources: dict[str, str] = msgspec.field(default_factory=dict)
    """By the subject of a rule of the audit: where the vendor's documentation or code says so."""
