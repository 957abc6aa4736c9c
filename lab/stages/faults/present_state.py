"""Tracks who leads, which nodes are under a fault and whether replicas lag, so `lab search` can choose its next fault.

All of it follows from the responses that the status polls get anyway.
"""

from collections.abc import Collection, Iterable

from lab.plan.schedules.target_choice import ClusterState
from lab.plan.topology import Group
from lab.stages.tested_cluster.testcluster import TestCluster
from lab.systems.interface.contract import View, Views
from nemesis.world import NodeState


class PresentState:
    """Uses only the answers that a node has given since its last fault was healed."""

    def __init__(self, cluster: TestCluster) -> None:
        self._cluster = cluster
        self._nodes_by_fault: dict[str, Collection[str]] = {}  # by the id of a fault
        self._outdated_status_by_node: dict[str, Views | None] = {}  # from before a healing, and so to be ignored
        self._goal_by_group: dict[str, int] = {}  # the log end that replicas must reach to have caught up

    def hold(self, fault_id: str, nodes: Collection[str]) -> None:
        """Reserve these nodes for a fault, so that no other fault chooses them until `release`."""
        self._nodes_by_fault[fault_id] = nodes

    def release(self, fault_id: str) -> None:
        """Let other faults choose the nodes of a fault that is over, and discard these nodes' earlier answers."""
        self.forget_answers(self._nodes_by_fault.pop(fault_id, ()))

    def forget_answers(self, nodes: Iterable[str]) -> None:
        """Mark the last status of each of these nodes as outdated, so that it is ignored until the node answers
        again."""
        for node in nodes:
            self._outdated_status_by_node[node] = self._cluster.roles.last.get(node)
        self._goal_by_group.clear()  # all replicas must now catch up with their leader's present log end

    def of(self, group: Group) -> ClusterState:
        """Return what is needed to choose a fault's target in a replica group: its members, its leader, the leaders of
        all groups, the nodes that are no brokers, and the running nodes without an active fault (`free`)."""
        topology = self._cluster.topology
        non_brokers = tuple(node for node in topology.nodes if topology.group_of(node) is None)
        leaders: list[str] = []
        for any_group in topology.groups:
            leaders += [node for node, view in self._cluster.last_views(any_group).items() if view.leads]
        free = frozenset(filter(self._is_free, topology.nodes))
        return ClusterState(self._cluster.members(group), self.leader(group), frozenset(leaders), non_brokers, free)

    def leader(self, group: Group) -> str | None:
        """Return the group's leader with the newest term, among the running nodes without an active fault; or None."""
        leading = [view for view in self._current_statuses(group) if view.leads]
        return max(leading, key=lambda view: view.term or 0).node if leading else None

    def led_by(self, nodes: Iterable[str]) -> list[Group]:
        """Return the replica groups of the main topic (`aimed_groups`) that one of these nodes leads."""
        wanted = set(nodes)
        return [group for group in self._cluster.topology.aimed_groups if self.leader(group) in wanted]

    def are_replicas_caught_up(self) -> bool:
        """Return whether, in every replica group, all replicas have caught up with one leader since the last fault."""
        # Every group is tested, since its first test fixes the log end that its replicas must reach.
        have_caught_up = [self._has_caught_up(group) for group in self._cluster.roles.used_groups()]
        return all(have_caught_up)

    def has_followers(self, group: Group) -> bool:
        """Return whether a group is fully replicated, according to both its replicas and its only leader.

        The leader must count every follower as having its whole log, which holds only while no messages arrive. A
        leader that reports no such count (None) passes.
        """
        # One count of followers for each node that says it leads.
        confirmed_counts = [view.followers_caught_up for view in self._current_statuses(group) if view.leads]
        follower_count = len(self._cluster.members(group)) - 1
        have_all_confirmed = len(confirmed_counts) == 1 and confirmed_counts[0] in (None, follower_count)
        return self._has_caught_up(group) and have_all_confirmed

    def _has_caught_up(self, group: Group) -> bool:
        """Return whether all members of a group serve, follow one leader, and have caught up with its log.

        The log keeps growing, so the leader's log end is stored once as the `goal`, and later calls compare with that.
        """
        statuses = self._current_statuses(group)
        if len(statuses) < len(self._cluster.members(group)):
            return False
        if any(status.gave_up or not status.serves for status in statuses):
            return False
        if not self._cluster.system.has_leaders:
            return True
        leader = _undisputed_leader(statuses)
        if leader is None or leader.stray_followers:  # their logs are as long as its own while it accepts no sends
            return False
        goal = self._goal_by_group.setdefault(group.name, leader.end or 0)
        return all(status.end >= goal for status in statuses if status.end is not None)

    def _current_statuses(self, group: Group) -> list[View]:
        """Return the last status of each running member without an active fault, unless it predates a healing."""
        status_by_node = self._cluster.last_views(group)
        return [
            status for node, status in status_by_node.items() if self._is_free(node) and not self._is_outdated(node)
        ]

    def _is_outdated(self, node: str) -> bool:
        """Return whether a node has not answered since its last status was marked as outdated."""
        last_status = self._cluster.roles.last[node]
        return last_status is self._outdated_status_by_node.get(node)  # each answer is a new object

    def _is_free(self, node: str) -> bool:
        """Return whether a node runs, and no active fault has reserved it."""
        is_held = any(node in nodes for nodes in self._nodes_by_fault.values())
        return not is_held and self._cluster.supervisor.state(node) is NodeState.RUNNING


def _undisputed_leader(views: Collection[View]) -> View | None:
    """Return the view of the leader if exactly one node leads, and no node reports another leader."""
    leaders = [view for view in views if view.leads]
    if len(leaders) != 1:
        return None
    (leader,) = leaders
    is_undisputed = all(view.leader in (None, leader.node) for view in views)
    return leader if is_undisputed else None
