"""Recognizes a group that cannot get a leader by itself any more, so that the lab does not wait for one."""

from checkers.facts.lost_leaders import LostLeader, Obstacle
from lab.plans.topology import Group
from lab.run.roles import Roles
from lab.run.running_cluster import RunningCluster
from nemesis.world import NodeState


def lost_leader(cluster: RunningCluster, roles: Roles, group: Group) -> LostLeader | None:
    """Return why a group cannot get a leader, by the system's claims and the nodes' newest answers; None if it has one
    or may still get one. A healing that brings a destroyed node back changes the answer."""
    replicas = [node for node in (*roles.replicas(group), *group.spares) if node not in roles.left]
    destroyed = tuple(node for node in replicas if cluster.supervisor.state(node) is NodeState.DESTROYED)
    survivors = roles.members(group)
    if not destroyed or any(_may_lead(cluster, roles, group, node) for node in survivors):
        return None
    if not survivors:
        return LostLeader(group.name, destroyed, Obstacle.NO_NODE)
    claims = cluster.system.claims({one.name: one.nodes for one in cluster.topology.groups})
    last_leader = roles.last_leader.get(group.name, "")
    if last_leader in destroyed and claims.successor == "by-hand":
        return LostLeader(group.name, (last_leader,), Obstacle.NOT_PROMOTED)
    if last_leader in destroyed and claims.successor == "never":
        return LostLeader(group.name, (last_leader,), Obstacle.NO_FAILOVER)
    has_lost_half = len(survivors) <= len(destroyed)
    if claims.successor == "majority" and has_lost_half and len(survivors) < claims.copies:
        return LostLeader(group.name, destroyed, Obstacle.NO_MAJORITY)
    return None


def _may_lead(cluster: RunningCluster, roles: Roles, group: Group, node: str) -> bool:
    """Return whether a node leads, is configured to lead, or has not reported its role."""
    view = roles.last.get(node, {}).get(group.name)
    if view is None or view.leads or not roles.has_answered.get(node):
        return True
    promotion = cluster.system.abilities.promotion
    return promotion is not None and promotion.is_appointed(node)
