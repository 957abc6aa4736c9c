"""Writes the DLedger (Raft) properties of brokerlab's built-in RocketMQ brokers, and parses their election status.

Pure.
"""

from collections.abc import Callable, Mapping
from typing import Any, Final

from lab.plan.plan import DLEDGER, Plan
from lab.plan.topology import MEMBER_PORT, Group
lazy from lab.systems.rocketmq.calls import Listing, RaftView

LEADER: Final = "leader"
ROLES: Final = {"pre-candidate": "candidate"}
"""Roles that have another name in the history: a node that asks whether it would win an election (pre-vote) counts as a
candidate."""


def elects(plan: Plan) -> bool:
    """Return whether the groups of this plan elect their leader."""
    return plan.cluster.mode == DLEDGER


def member_id(node: str) -> str:
    """Return the id of a node in its group: ``broker-a-2`` is ``n2``."""
    return f"n{node.rpartition('-')[2]}"


def node_of(group: Group, member: str) -> str | None:
    """Return the node of a group with this id; None if there is none."""
    return next((node for node in (*group.nodes, *group.spares) if member_id(node) == member), None)


def member_settings(group: Group, node: str, address: Callable[[str], str]) -> dict[str, str]:
    """Return the properties that make a node a member of its group, with RocketMQ's property names.

    A spare lists itself in addition to the first members of the group, because it must know its own id and address. It
    joins when the leader is asked to add it.
    """
    peers = group.nodes if node in group.nodes else (*group.nodes, node)
    return {
        "enableDLegerCommitLog": "true",
        "dLegerGroup": group.name,
        "dLegerPeers": ";".join(f"{member_id(peer)}-{address(peer)}:{MEMBER_PORT}" for peer in peers),
        "dLegerSelfId": member_id(node),
    }


def raft_view(group: Group, body: Mapping[str, Any]) -> RaftView | None:
    """Return the election state in a LAB_STATUS answer; None if the node is not a member of a group that elects its
    leader."""
    raft = body.get("dledger")
    if not isinstance(raft, Mapping):
        return None

    nodes = {member_id(node): node for node in reversed((*group.nodes, *group.spares))}

    def name(member: object) -> str | None:
        return nodes.get(str(member), str(member)) if member else None

    def names(key: str) -> tuple[str, ...]:
        return tuple(node for member in raft.get(key) or () if (node := name(member)) is not None)

    role = str(raft.get("role", "")).lower()
    voters = names("voters")
    learners = names("learners")
    own_name = name(raft.get("self"))
    if role == "follower" and own_name in learners and own_name not in voters:
        role = "learner"
    return RaftView(
        role=ROLES.get(role, role),
        term=int(raft.get("term", 0)),
        vote=name(raft.get("vote")),
        leader=name(raft.get("leader")),
        # A new leader appends entries before it serves: it is master only when its term's no-op entry is applied.
        accepts=bool(raft.get("accepts")) and str(body.get("role", "")).upper() != "SLAVE",
        commit=int(raft.get("committed", 0)),
        durable=int(raft.get("durable", 0)),
        applied=None if raft.get("applied") is None else int(raft["applied"]),
        terms=tuple(
            (int(row["term"]), name(row.get("leader")) or "", int(row["start"])) for row in raft.get("terms", ())
        ),
        voters=voters,
        learners=learners,
        settled=bool(raft.get("membershipCommitted")),
    )


def listings(route: Mapping[str, Any], node_at: Callable[[str], str | None]) -> dict[str, Listing]:
    """Return the brokers of a route answer (TopicRouteData) by group, with the lab's node names. Only brokerlab's own
    name servers report the term, for groups that elect their leader and have one."""
    queues = {
        str(entry.get("brokerName")): int(entry.get("writeQueueNums", 0)) for entry in route.get("queueDatas", [])
    }
    groups = {}
    for broker in route.get("brokerDatas", []):
        group = str(broker.get("brokerName"))
        addresses = broker.get("brokerAddrs", {})
        brokers = {str(number): node_at(str(address)) or str(address) for number, address in addresses.items()}
        term = broker.get("dledgerTerm")
        groups[group] = Listing(brokers, None if term is None else int(term), queues.get(group, 0))
    return groups
