"""The types of the state that a Raft node keeps on disk beside its log, and restores at its start. Pure."""

from dataclasses import dataclass, field

from nodes.replication.raft.membership import Membership, MembershipRow
from nodes.replication.raft.terms import TermRow

__all__ = ["HardState", "Restored", "Snapshot"]


@dataclass(frozen=True, slots=True)
class HardState:
    """What a node must never forget: one small file, replaced atomically and synced.

    A driver that finds none saves HardState() before it does anything else, so that a log without a hard state is
    never the trace of a crash but of a lost file, and can be refused.

    `vote`: whom it voted for in `term`, or "". `joined`: its disk has been part of the group (False for an empty disk,
    and while a snapshot is installed): the vote of a node that has not joined counts for others that have not, as in a
    new group, and else only if everybody votes alike; so an emptied disk cannot help to elect a leader without what it
    once acknowledged. `floor_term`, `floor_end`: set when a node that had
    joined installs a snapshot: whatever is left of its log, it votes as if it held the leader's log up to there.
    `told_term`, `told_end`: term and end of the longest committed log as of which this node is no member, by the word
    of others; -1 if nobody has said so.
    """

    term: int = 0
    vote: str = ""
    joined: bool = False
    floor_term: int = 0
    floor_end: int = 0
    told_term: int = -1
    told_end: int = -1


@dataclass(frozen=True, slots=True)
class Snapshot:
    """A snapshot: what replaces the deleted part of the log below `begin`. One small file, replaced atomically and
    synced before deletion.

    `row`: the row of the term table that tells the term at `begin` (None only if begin is 0). `membership`: in force at
    `begin`, with the end of its record. `tables`: the driver's own state at `begin` (topics, groups, offsets), opaque.
    """

    begin: int = 0
    row: TermRow | None = None
    membership: MembershipRow = field(default_factory=lambda: MembershipRow(0, Membership()))
    tables: bytes = b""


@dataclass(frozen=True, slots=True)
class Restored:
    """What the driver found on disk, or what a new node starts with.

    hard: the saved hard state; the default HardState() only if there never was one.
    begin, end: the log's first byte and its end, on record boundaries, after recovery has cut a torn tail.
    stable: up to where the log is certainly durable. Recovery either syncs the log and says `end`, or says less and
        calls `Raft.stable` after a sync: what recovery reads from the page cache is not durable by being there.
    committed: a position that is known to be committed, `begin` if none; never above `stable`.
    rows: the whole term table, in order (for begin > 0 the first row tells the term at begin: Head.row).
    memberships: of the head (or the configured peers, at 0) and of every membership record in [begin, end), in order.
    """

    hard: HardState = HardState()
    begin: int = 0
    end: int = 0
    stable: int = 0
    committed: int = 0
    rows: tuple[TermRow, ...] = ()
    memberships: tuple[MembershipRow, ...] = ()
