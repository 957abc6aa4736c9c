"""`LossTrace`: the evidence of one loss or other failure, which a broker's driver matches against its known defects.

It consists of plain values, such as the faults, the stored copies of the messages, and the servers' log lines.
"""

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

from checkers.declarations.claims import Claims
from checkers.node_logs.reading import LogEntry
from checkers.results.summary import CrashReport

LOST: Final = "lost"
NEVER_HANDLED: Final = "never handled"
NOT_INDEXED: Final = "not indexed"
"""Readers got the messages from the leader, and would miss them if another replica led."""
UNREACHABLE: Final = "unreachable"
"""The group did not serve again after the healing, so its messages are out of reach. Such a trace has the times of the
last fault in place of those of sends."""
AFTER_CRASH: Final = "after crash"
"""A crashed node did not start, or lacked its topic or a consumer group. The cause of such a trace is the name of that
finding, and its times are those of the node's start and of the finding. A start that failed after an orderly stop
has such a trace too, with `start_error` in place of `crash`."""
STALLED: Final = "stalled"
"""The group did not serve although it had a quorum. Such a trace has the times of that stall, and also the logs of
the name servers."""
DELAYED: Final = "delayed"
"""Sends went on failing after an election. Such a trace has the times of the election and of the outage's end, and the
new leader as its only one of `nodes`. It also has the logs of the name servers, and is no violation."""
REDELIVERED: Final = "redelivered"
"""Consumers got more messages again than the plan's bound allows. Such a trace has the times of the first and the last
redelivery."""
DAMAGED: Final = "damaged"
"""Messages were delivered with another body than was sent. Such a trace has the times at which their sends began, and
counts no `messages`: those that were acknowledged are in a trace of lost ones as well."""
DIVERGED: Final = "diverged"
"""One replica lacks messages that all others have. Such a trace is otherwise like one of damaged messages."""
FORKED: Final = "forked"
"""The two replicas of a group have different messages at one offset. The `copies` are the first such records."""
TERMS_DIFFER: Final = "terms differ"
"""The replicas have the same records, but different tables of terms. Such a trace has the time of their dumps."""
SHARED_TERMS: Final = "shared terms"
"""Several nodes of a group have led the same term. Such a trace has the time of the run's end."""
REGRESSED: Final = "regressed"
"""A node went back on a commit, a term or a vote, or a route did not name the leader. The cause of such a trace is the
name of that finding, and its times enclose the observations that show it. That of a route also has the name server's
log and its `routes` since its start, of which the last is the wrong one."""
ROLLED_BACK: Final = "rolled back"
"""Unacknowledged messages were read and then taken back, although reads are committed. Such a trace counts no
`messages`, and its `passed_times` are those of their first reads."""
ACKNOWLEDGED_ALONE: Final = "acknowledged alone"
"""A leader acknowledged sends with fewer copies than it promises, and they survived. Such a trace counts no
`messages`."""
COMMIT_FINDINGS: Final = ("commit-decrease", "commit-beyond-end")
ROUTE_REGRESSION: Final = "route-regression"
ROUTE_FINDINGS: Final = (ROUTE_REGRESSION, "stale-route", "missing-topic", "disagreement", "unregistered-leader")
VOTE_FINDINGS: Final = ("double-vote", "forgotten-vote", "term-regression")
DAMAGE_OUTCOMES: Final = (
    DAMAGED,
    DIVERGED,
    FORKED,
    TERMS_DIFFER,
    SHARED_TERMS,
    REGRESSED,
    ROLLED_BACK,
    ACKNOWLEDGED_ALONE,
)
TORN_WRITE: Final = "torn-write"
"""The cause of damage to a message that was not acknowledged yet when the power was cut."""
FLIPPED_BIT: Final = "corrupted"

Place = tuple[str, int]
"""A queue and an offset in it."""


@dataclass(frozen=True, slots=True)
class StoredCopy:
    """The record of an affected message in a node's log at the end. `sent` is when its send began."""

    log_offset: int
    is_indexed: bool
    sent: int
    place_in_batch: int = 0
    rejections: int = 0  # at how many different positions consumers have rejected the message
    queue: str = ""
    queue_offset: int = -1


@dataclass(frozen=True, slots=True)
class OffsetJump:
    """A record in a node's final log that has another offset in its queue than is `expected` after the one before."""

    queue: str
    log_offset: int
    queue_offset: int
    expected: int


@dataclass(frozen=True, slots=True)
class TracedFault:
    """A proven fault that hit the group, from its injection to its healing. `effects` has values of `Effect`."""

    effects: frozenset[str]
    targets: tuple[str, ...]
    begin: int
    end: int
    lost_names: Mapping[str, Sequence[str]] = field(default_factory=dict, hash=False)
    """By node, the paths in its store that a power cut has removed because their folder was not synced."""
    unsynced_files: Mapping[str, Sequence[str]] = field(default_factory=dict, hash=False)
    """By node, all paths whose name or data was not synced at a power cut with a crash state."""
    version: str = ""  # the release with which it has restarted its targets, if that is another


@dataclass(frozen=True, slots=True)
class TracedCrash:
    """What a node had left when it was started after a fault; `time` is that of the start."""

    node: str
    time: int
    operation: str = ""  # the call at which it was held, with its file; empty if the fault waited for none
    file_sizes: Mapping[str, int] = field(default_factory=dict)  # of a few files: near that one, or else the newest


@dataclass(frozen=True, slots=True)
class TracedRepair:
    """The last lines of a vendor's repair that succeeded; `time` is that of its end."""

    node: str
    time: int
    output: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class LogBounds:
    """Where a node said that its log begins and ends, and whether it led. `time` is when it was asked."""

    time: int
    begin: int
    end: int
    leads: bool = False
    answered_at: int = 0


@dataclass(frozen=True, slots=True)
class TracedRoute:
    """The nodes of a group by their ids, as a name server listed them for a topic."""

    time: int
    name_server: str
    topic: str
    brokers: Mapping[str, str]
    asked_at: int = 0

    @property
    def leader(self) -> str | None:
        """The node with the id 0."""
        return self.brokers.get("0")


@dataclass(frozen=True, slots=True, kw_only=True)
class OffsetRollback:
    """A consumer group was told a smaller offset than it had last committed. A node is empty if no answer names it."""

    committed_at: int
    committed_to: str
    fetched_at: int
    fetched_from: str
    queue: str
    offsets: range  # the progress that is undone, without what had been committed to `fetched_from` itself


@dataclass(frozen=True, slots=True)
class Redelivery:
    """A consumer group got a message again. `queue` and `offset` are where it was first read."""

    queue: str
    offset: int
    time: int


@dataclass(frozen=True, slots=True)
class Regression:
    """A node that has `REGRESSED`, the events that show it, and the positions that contradict each other, if any.
    The node of a route is the leader that it names, or empty."""

    node: str
    events: tuple[int, ...]
    positions: tuple[int, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class LossTrace:
    """Acknowledged messages of one group with the same `outcome` and `cause`. Times are those of the history."""

    outcome: str
    cause: str
    first_sent: int
    last_ack: int
    messages: int = 0
    rows: Sequence[int] = field(default=(), repr=False)  # of their sends
    ack_times: Sequence[int] = field(default=(), repr=False)  # likewise
    passed_times: Sequence[int | None] = field(default=(), repr=False)
    """Likewise: when a consumer had first read another message at the same position (`NEVER_HANDLED`), or this one."""
    due_times: Sequence[Sequence[int]] = field(default=(), repr=False)
    """Likewise: when the broker had to store a delayed, transactional or rejected message again."""
    record_bytes: int = 0  # of the smallest message of the workload in the group's final logs; 0 if they have none
    last_sent: int = 0
    acknowledgers: frozenset[str] = frozenset()  # empty if answers name no node
    claims: Claims = field(default_factory=Claims)
    is_topic_gone: bool = False
    stored_in: frozenset[str] = frozenset()  # the topics of their records in the final logs
    faults: tuple[TracedFault, ...] = ()  # of the whole run
    crashes: tuple[TracedCrash, ...] = ()  # likewise, in the order of time
    repairs: Sequence[TracedRepair] = ()  # likewise
    copies: Mapping[str, Sequence[StoredCopy]] = field(default_factory=dict)  # by node; without nodes that have none
    jumps: Mapping[str, Sequence[OffsetJump]] = field(default_factory=dict)  # by node, in the queues of its `copies`
    logs: Mapping[str, Sequence[LogEntry]] = field(default_factory=dict)  # of each node of the group, for the whole run
    bounds: Mapping[str, Sequence[LogBounds]] = field(default_factory=dict)  # likewise, in the order of time
    nodes: tuple[str, ...] = ()  # the affected ones, whose lines from `begin` to `end` are quoted
    begin: int = 0
    end: int = 0
    crash: CrashReport | None = None  # only with the outcome `AFTER_CRASH`
    peer_logs: Mapping[str, Sequence[LogEntry]] = field(default_factory=dict)  # likewise: of its groups' other nodes
    start_error: str = ""  # likewise: what the node logged when it did not start
    routes: Sequence[TracedRoute] = field(default=(), repr=False)  # only with `STALLED` and `REGRESSED`
    register_s: float = 0.0  # only with `DELAYED` and `REGRESSED`: how often nodes register with the name servers
    addressees: frozenset[str] = frozenset()  # only with `DELAYED`: the nodes at which sends failed, or ""
    rollbacks: Sequence[OffsetRollback] = ()  # only with `REDELIVERED`
    redeliveries: Sequence[Redelivery] = field(default=(), repr=False)  # likewise, in the order of time
    allowed_redeliveries: int = 0  # likewise: this trace's share of the plan's bound
    differing: Mapping[str, Sequence[int]] = field(default_factory=dict)  # only with `FORKED`: log offsets by node
    is_between_filters: bool = False  # all were sent before their label moved from one consumer group to another
    not_ready_at: int | None = None  # only with `UNREACHABLE`: when the lab gave up waiting for the group to be ready
    restarted_at: int | None = None  # likewise: when the lab then restarted all nodes
    last_served: int = 0  # likewise, and with `STALLED`: when the last send began that the group stored before
    refusals: Mapping[tuple[str, str], int] = field(default_factory=dict)  # since then: first times by node and error
    group: str = ""  # only with `STALLED`, `UNREACHABLE`, `FORKED`, `TERMS_DIFFER`, `SHARED_TERMS` and `routes`
    term_starts: Mapping[str, Mapping[int, int]] = field(default_factory=dict)  # `TERMS_DIFFER`: by node and term
    regression: Regression | None = None  # only with `REGRESSED`
    lagging: frozenset[str] = frozenset()  # only with `TERMS_DIFFER`: the replicas that lack the last records
    leaders: Mapping[int, set[str]] = field(default_factory=dict)  # only with `SHARED_TERMS`: by term

    def is_acknowledged_within(self, spans: Sequence[tuple[float, float]]) -> bool:
        """Tell whether every message was acknowledged in one of these spans of time."""
        times = self.ack_times or (self.first_sent, self.last_ack)
        return all(any(begin <= time <= end for begin, end in spans) for time in times)

    def logged(self, node: str, pattern: re.Pattern[str]) -> Iterator[tuple[int, re.Match[str], LogEntry]]:
        """Yield the time, the match and the entry of each line of a node that has a time and contains the pattern.
        The rows of a multi-line entry are searched one by one, since its `text` is cut off."""
        for entry in self.logs.get(node, ()):
            for text in entry.rows or (entry.text,):
                if entry.time is not None and (match := pattern.search(text)):
                    yield entry.time, match, LogEntry(node, entry.time, text) if entry.rows else entry


@dataclass(frozen=True, slots=True)
class Recognized:
    """A known defect that a trace matches: its id, the sentences that name it, and the lines that show it."""

    id: str
    sentences: tuple[str, ...]
    lines: Sequence[LogEntry] = ()
    loses_messages: bool = True  # False if it only hides them, and they stay on the disk
    shifts_positions: bool = False  # True if the other messages of the group get new positions in their queues
    removes_topic: bool = False  # True if a group that it leaves `UNREACHABLE` has lost its topic
    shifted_since: int | None = None  # the messages sent since then may have moved; by default since the first lost one
    shifts_other_queues: bool = True  # False if only the queues of the trace's own messages are affected
    overwritten: Sequence[range] = ()  # the log offsets whose records may also be read in other queues
    left_out: Sequence[Place] = ()  # the records that readers pass, even if they were never acknowledged
    assigned_twice: Sequence[Place] = ()  # the offsets that two records of one log have
    is_timer: bool = False  # only for a `DELAYED` trace: the `id` is a setting, and no defect


Recognizer = Callable[[LossTrace], Sequence[Recognized]]
Matches = Sequence[tuple[LossTrace, Sequence[Recognized]]]
