"""Recognizes a replica group that has lost too many nodes to get a leader, so that the lab does not wait for one."""

from checkers.declarations.claims import Claims
from checkers.facts.leaders.lost_leaders import LostLeader, Obstacle
from lab.plan.topology import Group
from lab.stages.tested_cluster.roles import Roles
from nemesis.world import NodeState
lazy from lab.stages.tested_cluster.running_cluster import RunningCluster


def lost_leader(cluster: RunningCluster, roles: Roles, group: Group) -> LostLeader | None:
    """Return why a replica group with destroyed nodes can never get a leader by itself; None if it has or may get one.

    Either no node survives, or no majority does, or the leader was destroyed in a system without automatic failover.
    """
    destroyed = _destroyed_members(cluster, roles, group)
    survivors = roles.members(group)
    if not destroyed or any(_may_lead(cluster, roles, group, node) for node in survivors):
        return None
    if not survivors:
        return LostLeader(group.name, destroyed, Obstacle.NO_NODE)
    guarantees = cluster.system.claims({one.name: one.nodes for one in cluster.topology.groups})
    if _lacks_quorum(guarantees, surviving=len(survivors), destroyed=len(destroyed)):
        return LostLeader(group.name, destroyed, Obstacle.NO_MAJORITY)
    last_leader = roles.last_leader.get(group.name, "")
    return _reason_if_no_automatic_failover(guarantees, group, last_leader) if last_leader in destroyed else None


def _destroyed_members(cluster: RunningCluster, roles: Roles, group: Group) -> tuple[str, ...]:
    """Return the nodes of a group that were destroyed, but not removed from its membership."""
    removed = roles.left
    members = [node for node in (*roles.replicas(group), *group.spares) if node not in removed]
    return tuple(node for node in members if cluster.supervisor.state(node) is NodeState.DESTROYED)


def _lacks_quorum(claims: Claims, *, surviving: int, destroyed: int) -> bool:
    """Return whether a majority-based group has lost its quorum, as with 1 surviving node of 3.

    The survivors must be no majority, and also fewer than the replicas that a write needs (`claims.copies`).
    """
    return claims.successor == "majority" and surviving <= destroyed and surviving < claims.copies


def _reason_if_no_automatic_failover(claims: Claims, group: Group, destroyed_leader: str) -> LostLeader | None:
    """Return why a destroyed leader gets no successor; None if the system chooses one by itself."""
    failover_policy = claims.successor
    if failover_policy == "by-hand":
        return LostLeader(group.name, (destroyed_leader,), Obstacle.NOT_PROMOTED)
    if failover_policy == "never":
        return LostLeader(group.name, (destroyed_leader,), Obstacle.NO_FAILOVER)
    return None


def _may_lead(cluster: RunningCluster, roles: Roles, group: Group, node: str) -> bool:
    """Return whether a node leads, is configured to lead, or has not reported its role."""
    status = roles.last.get(node, {}).get(group.name)
    if status is None or status.leads or not roles.has_answered.get(node):
        return True
    promotion = cluster.system.abilities.promotion
    return promotion is not None and promotion.is_appointed(node)
