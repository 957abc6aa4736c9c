"""The deliberate bugs that a test can switch on in brokerlab's own broker, to prove that the checks notice them.

Each flaw is one line of node code and is off unless the configuration key `flaws` names it. A node that runs with flaws
reports them in its log at start and in its status.
"""

from enum import StrEnum
from typing import Final

__all__ = ["Flaw", "parse_flaws"]


class Flaw(StrEnum):
    """A defect that a node has on purpose; the value is its name in the configuration."""

    REPLY_BEFORE_FSYNC = "reply-before-fsync"
    """Answers SEND_OK under SYNC_FLUSH before the fsync has returned."""
    REPLY_BEFORE_REPLICA = "reply-before-replica"
    """Answers SEND_OK under SYNC_MASTER, or as the leader of a Raft group, before any replica has the message."""
    SPLICE_DIVERGED = "splice-diverged"
    """Appends the master's bytes to a diverged replica log without truncating it."""
    STALE_ACK_OFFSET = "stale-ack-offset"
    """Takes the log end that a replica reported before its log was compared with the master's for an
    acknowledgement, until the replica confirms more."""
    FORGET_EPOCH = "forget-epoch"
    """Serves as master without beginning a new epoch."""
    SKIP_CRC = "skip-crc-on-recovery"
    """Accepts every record on disk without checking its checksum."""
    SWAP_APPENDS = "swap-appends"
    """Now and then acknowledges a message, but stores the next message of the queue before it."""
    OFFSET_REUSE = "offset-reuse"
    """Now and then assigns one queue offset to two messages."""
    DELIVER_TWICE = "deliver-twice"
    """Now and then answers a pull with a message that is not at the requested offset."""
    SKIP_DELIVERY = "skip-delivery"
    """Now and then leaves a message out of a pull answer."""
    DROP_ACKED = "drop-acked"
    """Now and then acknowledges a message without storing it."""
    LOSE_CONSUMER_OFFSETS = "lose-consumer-offsets"
    """Forgets committed consumer offsets on restart."""
    TABLE_IN_PLACE = "table-in-place"
    """Empties the file of the consumer offsets and writes it anew, instead of replacing it."""
    NEVER_EXPIRE = "never-expire-broker"
    """The name server keeps silent and disconnected brokers in its routes."""
    IGNORE_FSYNC_ERROR = "ignore-fsync-error"
    """Goes on acknowledging after a failed fsync."""
    DOUBLE_COUNT_REPLICA = "double-count-replica"
    """Counts two connections of one replica as two copies of the log."""
    ACK_BEFORE_QUORUM = "ack-before-quorum"
    """A Raft leader takes its own copy for a majority."""
    ACK_BEFORE_FSYNC = "ack-before-fsync"
    """A Raft node counts what it has written as durable."""
    COMMIT_OLD_TERM = "commit-old-term"
    """A Raft leader commits records of an older term by counting their copies (figure 8 of the Raft paper). As in the
    paper it begins its term without an entry of its own: it withholds its no-op entry from the followers until the
    longest election timeout is over."""
    FORGET_VOTE = "forget-vote"
    """A restarted node has forgotten its vote."""
    FORGET_TERM = "forget-term"
    """A restarted node has forgotten its term and takes that of its last log entry."""
    DEPOSED_LEADER_ACKS = "deposed-leader-acks"
    """A Raft leader that has lost its quorum continues alone and ignores higher terms."""
    KEEP_CONFLICTING_TAIL = "keep-conflicting-tail"
    """A follower keeps entries that differ from its leader's log, and appends behind them."""
    EARLY_MEMBERSHIP_CHANGE = "early-membership-change"
    """A leader changes the membership before an entry of its own term is committed. It withholds its no-op entry, which
    would prevent that, until the longest election timeout is over."""
    READ_ABOVE_COMMIT = "read-above-commit"
    """A member of a Raft group delivers messages that the group has not committed."""
    OFFSET_REUSE_AFTER_FAILOVER = "offset-reuse-after-failover"
    """A new Raft leader assigns queue offsets from an index that lacks the newest messages."""
    REPEAT_AFTER_FAILOVER = "repeat-after-failover"
    """A new Raft leader stores the newest message of every queue once more."""
    VOTE_FOR_SHORTER_LOG = "vote-for-shorter-log"
    """Members vote for a candidate whose log lacks committed entries, and then truncate their own logs to its end."""
    VOTE_BY_LENGTH = "vote-by-length"
    """Members vote for the candidate with the longer log, even if its last term is older, and then drop their own
    committed entries."""
    ELECTION_NEEDS_ONE_MORE = "election-needs-one-more"
    """A candidate waits for one vote more than a majority."""
    COMMIT_PAST_END = "commit-past-end"
    """A follower that lags far behind adopts its leader's commit index, although it is beyond the end of its own
    log."""
    DROP_OFFSETS_ON_SWITCH = "drop-offsets-on-switch"
    """A new Raft leader begins with an empty table of consumer offsets."""
    OLD_OFFSETS_ON_SWITCH = "old-offsets-on-switch"
    """A new Raft leader replaces the consumer offsets in its memory by the older ones that it saved last."""
    DEPOSED_ROUTE_WINS = "deposed-route-wins"
    """The name server accepts the last registration as master, whatever its term."""
    TWO_MEMBERSHIP_CHANGES = "two-membership-changes"
    """A leader changes the membership while an earlier change is not committed."""
    LEAK_MEMORY = "leak-memory"
    """Never frees 2 KiB of memory for every message that was sent."""
    LEAK_FILES = "leak-files"
    """Opens a file now and then, and never closes it."""
    LEAK_THREADS = "leak-threads"
    """Starts a thread now and then, which never ends."""
    LEAK_REQUESTS = "leak-requests"
    """Accepts heartbeats and never answers them."""
    GROW_SLOWER = "grow-slower"
    """Spends a little more CPU time on each send than on the one before."""
    SEARCH_SENT = "search-sent"
    """Searches all earlier messages at each send."""
    KEEP_CLOSED = "keep-closed"
    """The name server never frees 32 KiB of memory for each connection that was closed."""
    FORGET_ANSWER = "forget-answer"
    """Now and then stores a message and never answers its producer."""
    SLOW_GROUP = "slow-group"
    """The broker of a group whose name ends with b spends 50 ms of CPU time on each send."""
    RELEASE_EARLY = "release-early"
    """Delivers the messages of a delay level after half of their delay."""
    RELEASE_TWICE = "release-twice"
    """Now and then stores a due message of a delay level twice in its topic."""
    SKIP_RELEASE = "skip-release"
    """Now and then goes past a due message of a delay level without storing it in its topic."""
    STOP_RELEASING = "stop-releasing"
    """Delivers only the first messages of each delay level; the others wait for ever."""


def parse_flaws(text: str) -> frozenset[Flaw]:
    """Read a comma-separated list of flaw names. Raises ValueError that names the unknown one."""
    flaws = set()
    for word in text.replace(";", ",").split(","):
        name = word.strip()
        if not name:
            continue
        try:
            flaws.add(Flaw(name))
        except ValueError:
            raise ValueError(f"unknown flaw {name!r}; known: {', '.join(flaw.value for flaw in Flaw)}") from None
    return frozenset(flaws)


DEGRADING_FLAWS: Final = frozenset(
    {
        Flaw.LEAK_MEMORY,
        Flaw.LEAK_FILES,
        Flaw.LEAK_THREADS,
        Flaw.LEAK_REQUESTS,
        Flaw.GROW_SLOWER,
        Flaw.SEARCH_SENT,
        Flaw.FORGET_ANSWER,
        Flaw.SLOW_GROUP,
    }
)
"""The flaws that make a broker grow or slow down."""
