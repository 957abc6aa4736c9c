"""The types of Raft's messages, such as Vote and Append. The code that does the I/O encodes them. Pure.

`term` is the sender's term (in PreVote and its granted answer the term that the candidate would begin). `sender` and
`to` are member names. The bytes of an Append travel beside it: the driver attaches them when it sends and hands them to
its log when the core says so.
"""

import msgspec

from nodes.replication.raft.membership import MembershipRow
from nodes.replication.raft.persistent import Snapshot
from nodes.replication.raft.terms import TermRow

__all__ = [
    "Append",
    "AppendReply",
    "Heartbeat",
    "HeartbeatReply",
    "InstallSnapshot",
    "MembershipQuery",
    "Message",
    "NotAMember",
    "PreVote",
    "PreVoteReply",
    "TimeoutNow",
    "Vote",
    "VoteReply",
]


class PreVote(msgspec.Struct, frozen=True):
    """Asks whether the receiver would vote for the sender in `term`. No term changes by it (dissertation 9.6)."""

    sender: str
    to: str
    term: int
    last_term: int
    """Term at the end of the candidate's log."""
    end: int
    """End of the candidate's log in bytes."""
    joined: bool = True
    """The candidate's disk belongs to the group: it has joined, or has installed a snapshot up to its floor."""


class PreVoteReply(msgspec.Struct, frozen=True):
    """`term` is the asked one when granted, else the voter's own. `counts`: see VoteReply."""

    sender: str
    to: str
    term: int
    granted: bool
    counts: bool = True


class Vote(msgspec.Struct, frozen=True):
    """RequestVote of the paper. `transfer`: the leader asked for this election, so its being alive is no objection."""

    sender: str
    to: str
    term: int
    last_term: int
    end: int
    joined: bool = True
    transfer: bool = False


class VoteReply(msgspec.Struct, frozen=True):
    """Answer to Vote.

    `counts` is False if only one of the two disks belongs to the group: the other was empty, and may have forgotten
    what it had acknowledged. Such a vote is worth something only together with those of all the others.
    """

    sender: str
    to: str
    term: int
    granted: bool
    counts: bool = True


class Append(msgspec.Struct, frozen=True):
    """AppendEntries of the paper: the bytes [prev, end), whole records, all of term `records_term`.

    `prev == end` is a probe: it carries no bytes and asks whether the logs agree up to `prev`. `memberships` are those
    whose records lie in the batch (the follower's driver may check them against the bytes it validates).
    """

    sender: str
    to: str
    term: int
    prev: int
    prev_term: int
    records_term: int
    end: int
    committed: int
    memberships: tuple[MembershipRow, ...] = ()


class AppendReply(msgspec.Struct, frozen=True):
    """Answer to Append (and to InstallSnapshot, once that is carried out).

    Accepted: the follower's log equals the leader's up to `end`, and is durable up to `match` <= `end`: only `match`
    counts for a commit. Refused: the logs do not agree at `prev`, or the sender's term is old; then `rows` are the
    follower's newest terms not above the asked one and `end` is where the last of them ends in its log, from which the
    leader sees where they part.
    """

    sender: str
    to: str
    term: int
    prev: int
    accepted: bool
    match: int
    end: int
    rows: tuple[TermRow, ...] = ()
    joined: bool = True
    """The sender's HardState.joined: if False, what it acknowledged before its disk was emptied is void."""


class Heartbeat(msgspec.Struct, frozen=True):
    """Sent by the leader to keep its followers from campaigning. `committed` counts up to where the follower's log is
    known to equal the leader's."""

    sender: str
    to: str
    term: int
    committed: int


class HeartbeatReply(msgspec.Struct, frozen=True):
    """Answer to Heartbeat. A `term` above the leader's own tells it that it is deposed.

    `end` is up to where the sender has seen its log to equal the leader's: less than it has acknowledged if it was
    started anew since.
    """

    sender: str
    to: str
    term: int
    end: int = 0
    joined: bool = True


class InstallSnapshot(msgspec.Struct, frozen=True):
    """InstallSnapshot of the paper: the leader has deleted records that the follower needs, so the follower drops its
    log and begins at `head.begin` with this state.

    The core leaves `head.tables` empty; the sending driver puts in the tables of its head file.
    """

    sender: str
    to: str
    term: int
    head: Snapshot


class TimeoutNow(msgspec.Struct, frozen=True):
    """Campaign at once: the leader hands over (dissertation 3.10)."""

    sender: str
    to: str
    term: int


class MembershipQuery(msgspec.Struct, frozen=True):
    """Asked by a node that hears no leader and may not campaign: is it still a member of the group? No term changes by
    it."""

    sender: str
    to: str
    term: int


class NotAMember(msgspec.Struct, frozen=True):
    """The receiver is no member of the group by what the sender holds as committed: up to `end`, a record of
    `last_term`.

    The answer to a MembershipQuery or PreVote of such a node, which may have been out of reach when it was removed.
    Nobody's term changes by it.
    """

    sender: str
    to: str
    term: int
    last_term: int
    end: int


type Message = (
    PreVote
    | PreVoteReply
    | Vote
    | VoteReply
    | Append
    | AppendReply
    | Heartbeat
    | HeartbeatReply
    | InstallSnapshot
    | TimeoutNow
    | MembershipQuery
    | NotAMember
)
