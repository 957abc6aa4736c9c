"""The state of a running cluster for the terminal, from the answers that the status polls get anyway."""

from typing import Final

from checkers.cluster_state.state import FOLLOWER, LEADER, ClusterState, Condition, Cuts, Links, NodeState, Role
from checkers.cluster_state.table import node_table
from checkers.words import Words
from lab.run.testcluster import TestCluster
from lab.systems.interface.contract import Views
from nemesis import world

_CONDITION_BY_ANSWER: Final = {True: Condition.UP, False: Condition.SILENT, None: Condition.RUNNING}
"""By whether the node has answered its newest question."""
_CONDITION_OF_STOPPED: Final = {
    world.NodeState.PAUSED: Condition.PAUSED,
    world.NodeState.DEAD: Condition.DOWN,
    world.NodeState.DESTROYED: Condition.DESTROYED,
}


def live_table(cluster: TestCluster) -> list[str]:
    """Return the lines of a table with the condition, the role, the log end and the isolation of each node."""
    started = [node for node in cluster.topology.nodes if cluster.supervisor.state(node) is not world.NodeState.ABSENT]
    state = ClusterState({node: _node_state(cluster, node) for node in started}, Links(cuts_between_living(cluster)))
    reported_ends = {node: log_end(cluster.roles.last.get(node, {})) for node in started}
    ends = {node: end for node, end in reported_ends.items() if end is not None}
    terms = cluster.system.declaration.words
    table_terms = Words(leader=terms.leader, follower=terms.follower, term=terms.term, queue=terms.queue)
    return node_table(state, ends, cluster.topology.clients, table_terms)


def cuts_between_living(cluster: TestCluster) -> Cuts:
    """Return the pairs that the active faults cut, without nodes that are dead: a node without power is not cut off."""
    ended = (world.NodeState.DEAD, world.NodeState.DESTROYED)
    dead = {node for node in cluster.topology.nodes if cluster.supervisor.state(node) in ended}
    return frozenset(pair for pair in cluster.cuts() if dead.isdisjoint(pair))


def log_end(views: Views) -> int | None:
    """Return the sum of a node's log ends in all its groups; None unless it has reported each."""
    if not views:
        return None
    total = 0
    for view in views.values():
        end = view.amount if view.end is None else view.end
        if end is None:
            return None
        total += end
    return total


def _node_state(cluster: TestCluster, node: str) -> NodeState:
    """Return a node's condition and its role in each group, from the state of its process and its last answer."""
    condition_if_running = _CONDITION_BY_ANSWER[cluster.roles.has_answered.get(node)]
    groups_with_roles = {group.name for group in cluster.topology.groups} if cluster.system.has_leaders else set()
    roles = tuple(
        Role(group, LEADER if view.leads else FOLLOWER, view.term)
        for group, view in cluster.roles.last.get(node, {}).items()
        if group in groups_with_roles
    )
    return NodeState(_CONDITION_OF_STOPPED.get(cluster.supervisor.state(node), condition_if_running), roles)
