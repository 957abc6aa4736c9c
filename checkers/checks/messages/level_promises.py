"""The levels of durability at which a send can be acknowledged, and a sentence on which faults each one survives.

The check acknowledgement-levels-hold puts these sentences into its report.
"""

from dataclasses import dataclass
from typing import Final

from checkers.declarations.claims import Claims
from checkers.history.meta import GroupMeta

_DEFAULT_CLAIMS: Final = Claims(written=True)
REPLICATED: Final = "replicated"
LOCAL: Final = "local"
WEAK: Final = "accepted"


@dataclass(frozen=True, slots=True)
class Level:
    """How a send was acknowledged: `kind` is replicated, local or accepted, and `flushed` tells whether the copies
    were synced to disk."""

    kind: str
    flushed: bool

    @property
    def text(self) -> str:
        """Return the durability of the acknowledgement as text, such as "replicated, synced" or "local"."""
        return self.kind + (", synced" if self.flushed and self.kind != WEAK else "")


def level_promise_text(level: Level, meta: GroupMeta, elects: str, claims: Claims = _DEFAULT_CLAIMS) -> str:
    """Return the report's text on which faults a message survives, given how durably it was stored (`level`).

    `elects` is the broker group's rule for electing a leader, and `claims` are the system's guarantees.
    """
    if level.kind == WEAK:  # less than a full acknowledgement
        return "nothing"
    faults_text = _survived_faults_text(level, meta, claims)
    if not faults_text:  # the message is only in memory, and a split brain is possible
        return "nothing: a kill may lose it, and a pause or a partition may leave two leaders"
    if level.kind == LOCAL:  # only one copy is guaranteed
        return _local_promise_text(level, meta, claims, faults_text)
    return _replicated_promise_text(level, meta, election_rule=elects, claims=claims, faults=faults_text)


def _survived_faults_text(level: Level, group: GroupMeta, claims: Claims) -> str:
    """List the kinds of faults that an acknowledged message survives; "" if there are none.

    `level` says whether it was synced to disk. The system's guarantees (`claims`) say whether it was at least written
    to a file, and whether a split brain is possible.
    """
    may_have_two_leaders = claims.may_split and len(group.nodes) > 1
    is_only_in_memory = not (level.flushed or claims.written)
    if is_only_in_memory:
        return "" if may_have_two_leaders else "pauses and partitions"
    power_loss = " and power loss" if level.flushed else ""
    if may_have_two_leaders:
        return f"kills (but no pause or partition, which may leave two leaders){power_loss}"
    return f"kills, pauses, partitions{power_loss}"


def _local_promise_text(level: Level, group: GroupMeta, claims: Claims, faults: str) -> str:
    """Return the report's answer to "what is guaranteed?" for a message that only one node had to store.

    `faults` is a text such as "kills, pauses, partitions", and `claims` are the system's guarantees.
    """
    if group.unclean:
        return "nothing: unclean elections are allowed"
    caveat = "" if level.flushed else _unsynced_copy_caveat(claims)
    elects_only_in_sync_replicas = claims.successor_has_all
    if elects_only_in_sync_replicas:  # but the leader may be the only replica in sync
        return f"on every replica in sync, which may be one: survives {faults}, if these keep their disks{caveat}"
    return f"survives {faults}, if its node returns with its disk and nobody else takes over{caveat}"


def _unsynced_copy_caveat(claims: Claims) -> str:
    """Return a clause on what an unsynced copy does not survive: power loss and, unless written to a file, a kill."""
    if claims.written:
        return f"; weaker, not power loss{_why_unsynced(claims)}"
    return "; a power loss or a kill may lose it"


def _replicated_promise_text(level: Level, group: GroupMeta, election_rule: str, claims: Claims, faults: str) -> str:
    """Return the conditions under which a message with several promised copies survives `faults`.

    For example: "on 2 nodes: survives kills, pauses, partitions and power loss, if one of them is promoted".
    """
    text = f"on {group.copies} nodes: survives {faults}{_takeover_condition(group, election_rule)}"
    if election_rule == "majority" and spare_disks(group) > 0:
        text += f" and the loss of {spare_disks(group)} of their disks"
    if not level.flushed:
        text += _unsynced_replicas_caveat(claims)
    if group.unclean:
        text += "; not if all are down at once (unclean elections are allowed)"
    return text


def _takeover_condition(group: GroupMeta, election_rule: str) -> str:
    """Return a caveat for the end of a guarantee such as "on 2 nodes: survives kills", or "" if none is needed.

    One is needed when a node without the message can become leader. Under the rule "any" every replica can; under
    "by-hand" an operator picks one.
    """
    some_node_may_lack_it = group.copies < len(group.nodes)
    in_sync_node_may_lack_it = group.partial  # a send waits for only a part of the in-sync replicas
    text = ""
    if in_sync_node_may_lack_it or (election_rule == "any" and some_node_may_lack_it):
        text += ", if a replica that holds it takes over"
    if election_rule == "by-hand" and some_node_may_lack_it:
        text += ", if one of them is promoted"
    return text


def spare_disks(group: GroupMeta) -> int:
    """Return how many copies of a message may be destroyed so that every quorum of voters still has one."""
    voters_outside_quorum = len(group.electors) - group.votes
    copies_in_any_quorum = group.copies - voters_outside_quorum
    return copies_in_any_quorum - 1


def _unsynced_replicas_caveat(claims: Claims) -> str:
    """Return a clause on what destroys unsynced copies: power loss and, unless they are written to a file, a kill."""
    ending = _why_unsynced(claims) if claims.written else ", and a kill may do the same harm"
    return f"; weaker, power loss counts as the loss of a disk{ending}"


def _why_unsynced(claims: Claims) -> str:
    """Return the end of a sentence that says why the system does not sync each message, or "" if that is unknown."""
    return "" if claims.to_sync is None else claims.to_sync.because
