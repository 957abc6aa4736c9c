"""Builds the terminal's table of a running cluster's nodes, from the answers that the status polls get anyway."""

from typing import Final

from checkers.cluster_state.state import FOLLOWER, LEADER, ClusterState, Condition, Cuts, Links, NodeState, Role
from checkers.cluster_state.table import node_table
from checkers.declarations.words import Words
from lab.stages.tested_cluster.testcluster import TestCluster
from lab.systems.interface.contract import Views
from nemesis import world

_CONDITION_OF_STOPPED: Final = {
    world.NodeState.PAUSED: Condition.PAUSED,
    world.NodeState.DEAD: Condition.DOWN,
    world.NodeState.DESTROYED: Condition.DESTROYED,
}


def live_table(cluster: TestCluster) -> list[str]:
    """Return the lines of a table with the condition, the role, the log end and the isolation of each node."""
    started = [node for node in cluster.topology.nodes if cluster.supervisor.state(node) is not world.NodeState.ABSENT]
    node_states = {node: NodeState(_condition(cluster, node), _reported_roles(cluster, node)) for node in started}
    links = Links(cuts_between_living(cluster))
    log_ends = _reported_log_ends(cluster, started)
    return node_table(ClusterState(node_states, links), log_ends, cluster.topology.clients, _vocabulary(cluster))


def _reported_log_ends(cluster: TestCluster, nodes: list[str]) -> dict[str, int]:
    """Return the log end of each node whose last status has one."""
    last_status_by_node = cluster.roles.last
    ends = {node: log_end(last_status_by_node.get(node, {})) for node in nodes}
    return {node: end for node, end in ends.items() if end is not None}


def _vocabulary(cluster: TestCluster) -> Words:
    """Return the system's own words, such as "master" for a leader, in the type that the checkers' tables take."""
    words = cluster.system.declaration.words
    return Words(leader=words.leader, follower=words.follower, term=words.term, queue=words.queue)


def cuts_between_living(cluster: TestCluster) -> Cuts:
    """Return the pairs of hosts whose packets the active faults drop, except pairs with a dead or destroyed node."""
    ended = (world.NodeState.DEAD, world.NodeState.DESTROYED)
    dead = {node for node in cluster.topology.nodes if cluster.supervisor.state(node) in ended}
    return frozenset(pair for pair in cluster.cuts() if dead.isdisjoint(pair))


def log_end(views: Views) -> int | None:
    """Return the sum of a node's log ends, given its status in each group (``views``); None if one is unknown.

    A system without log positions reports the amount of data that it holds, which then stands for the end.
    """
    if not views:
        return None
    total = 0
    for status in views.values():
        end = status.amount if status.end is None else status.end
        if end is None:
            return None
        total += end
    return total


def _condition(cluster: TestCluster, node: str) -> Condition:
    """Return whether a node is stopped in some way, or else whether it has answered its last status request."""
    process_state = cluster.supervisor.state(node)
    if process_state in _CONDITION_OF_STOPPED:
        return _CONDITION_OF_STOPPED[process_state]
    has_answered = cluster.roles.has_answered.get(node)
    if has_answered is None:  # it was never asked
        return Condition.RUNNING
    return Condition.UP if has_answered else Condition.SILENT


def _reported_roles(cluster: TestCluster, node: str) -> tuple[Role, ...]:
    """Return the role that a node last reported in each replica group; none in a system without leaders."""
    if not cluster.system.has_leaders:
        return ()
    replica_groups = {group.name for group in cluster.topology.groups}
    status_by_group = cluster.roles.last.get(node, {})
    return tuple(
        Role(group, LEADER if status.leads else FOLLOWER, status.term)
        for group, status in status_by_group.items()
        if group in replica_groups
    )
