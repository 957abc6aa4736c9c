"""The settings of one member of a Raft (DLedger) group, and the error that a request to the group may raise."""

from dataclasses import dataclass

from nodes.remoting.message import Host
from nodes.replication.peers import ANY_PEER, Peers
from nodes.replication.raft.settings import Settings

__all__ = ["GroupError", "GroupSettings"]


class GroupError(Exception):
    """A request that the group did not carry out; the text says why."""


@dataclass(frozen=True, slots=True)
class GroupSettings:
    """Name, addresses and timers of this member. `sync`: a position counts when synced, otherwise when written."""

    group: str
    name: str
    members: dict[str, str]
    """Name to host:port of the configured members."""
    host: str
    port: int
    broker: str
    """Where clients reach this member's broker."""
    store_host: Host
    sync: bool
    raft: Settings
    probes_leader: bool = False
    """Whether a follower that misses a heartbeat asks the leader's host (`leader_probe`)."""
    peers: Peers = ANY_PEER
