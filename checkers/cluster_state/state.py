"""Types for a cluster at one instant: which nodes are up, which call themselves leader, and which links are cut."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass
from enum import StrEnum
from typing import Final

type Cuts = frozenset[tuple[str, str]]
"""The ordered pairs of a sender and a receiver whose packets are lost."""

LEADER: Final = "leader"
FOLLOWER: Final = "follower"
CHANGING: Final = "changing role"
"""The role between the last answer of a leader and its first in another role. It may or may not lead."""
NAMES_LISTED: Final = 2


class Condition(StrEnum):
    """What is known of a node's process. The values are shown to people."""

    UP = "up"  # it answered the lab's last question
    RUNNING = "running"  # its process runs, and it was not asked
    SILENT = "no answer"
    UNKNOWN = "not observed"
    ABSENT = "not started"
    DOWN = "down"  # its process has ended, and no fault tells more
    KILLED = "killed"
    PAUSED = "paused"
    NO_POWER = "no power"
    DESTROYED = "destroyed"

    @property
    def is_down(self) -> bool:
        """Tell whether the process is known not to run."""
        return self not in (Condition.UP, Condition.RUNNING, Condition.SILENT, Condition.UNKNOWN)


@dataclass(frozen=True, slots=True)
class Role:
    """What a node has reported about itself in one group. `name` is LEADER, FOLLOWER, CHANGING, or a
    word of the system."""

    group: str
    name: str
    term: int | None = None


@dataclass(frozen=True, slots=True)
class NodeState:
    """The condition of a node, and the roles that it reported last. They hold only while it is up."""

    condition: Condition
    roles: tuple[Role, ...] = ()

    @property
    def led_groups(self) -> tuple[str, ...]:
        """Return the groups that the node says it leads now."""
        is_up = self.condition is Condition.UP
        return tuple(role.group for role in self.roles if is_up and role.name == LEADER)


@dataclass(frozen=True, slots=True)
class Links:
    """The links that are proven to be cut. With `has_unknown`, others may be cut, too."""

    cuts: Cuts = frozenset()
    has_unknown: bool = False


@dataclass(frozen=True, slots=True)
class ClusterState:
    """The state of all nodes and client hosts, and of the links between them."""

    nodes: Mapping[str, NodeState]
    links: Links = Links()

    def leaders(self) -> dict[str, list[str]]:
        """Return by group the nodes that say they lead it. A group without such a node is left out."""
        found: dict[str, list[str]] = {}
        for node, state in self.nodes.items():
            for group in state.led_groups:
                found.setdefault(group, []).append(node)
        return found

    def rivals(self) -> dict[str, list[str]]:
        """Return by group the nodes that say they lead it, where more than one does."""
        return {group: nodes for group, nodes in self.leaders().items() if len(nodes) > 1}


def isolation_texts(cuts: Cuts, servers: Collection[str], clients: Collection[str] = ()) -> dict[str, str]:
    """Return for each server that a cut affects how it does, such as "cut off" or "cannot send to broker-a-1".

    If a host is cut off from all servers, only that host is marked, and not each of the others.
    """
    isolated = {host: text for host in (*servers, *clients) if (text := _complete_isolation_text(host, servers, cuts))}
    texts = {server: isolated[server] for server in servers if server in isolated}
    others = [host for host in (*servers, *clients) if host not in isolated]
    for server in servers:
        if server not in isolated and (text := _partial_isolation_text(server, others, cuts)):
            texts[server] = text
    return texts


def _complete_isolation_text(host: str, servers: Collection[str], cuts: Cuts) -> str:
    """Return "cut off", "cannot send" or "cannot receive" if that holds between a host and all other servers; else
    ""."""
    others = [server for server in servers if server != host]
    cannot_send = bool(others) and all((host, other) in cuts for other in others)
    cannot_receive = bool(others) and all((other, host) in cuts for other in others)
    if cannot_send and cannot_receive:
        return "cut off"
    if cannot_send:
        return "cannot send"
    return "cannot receive" if cannot_receive else ""


def _partial_isolation_text(host: str, others: Collection[str], cuts: Cuts) -> str:
    """Return from which of the `others` a host is cut off, such as "cannot send to broker-a-1"; empty if from none."""
    receivers = [other for other in others if (host, other) in cuts]
    senders = [other for other in others if (other, host) in cuts]
    if receivers == senders:
        return f"cut off from {_names_or_count(receivers)}" if receivers else ""
    parts = [f"cannot send to {_names_or_count(receivers)}"] if receivers else []
    parts += [f"cannot receive from {_names_or_count(senders)}"] if senders else []
    return "; ".join(parts)


def _names_or_count(hosts: Collection[str]) -> str:
    """Return the names of a few hosts, or the number of many, such as "5 hosts"."""
    return ", ".join(hosts) if len(hosts) <= NAMES_LISTED else f"{len(hosts)} hosts"
