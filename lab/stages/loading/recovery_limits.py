"""Decides how long the lab waits for a replica group to recover after its faults.

The load and the final read share this time, so that they do not both wait for a group that hangs.
"""

from collections import Counter
from collections.abc import Callable, Iterable
from typing import Final, NamedTuple

from lab.load.workers.messages import Progress
from lab.load.workloads.stall_meter import StallMeter
from lab.plan.schedules.faults import TIMER_MARGIN_S
from lab.plan.topology import Group, Queue
from lab.stages.tested_cluster.testcluster import TestCluster
from nemesis.world import NodeState

REJOIN_SHARE_OF_RECOVERY: Final = 1 / 3
"""Nodes that answer after a restart get this share of their time for a recovery to form their groups again."""
MISSING_TOPIC_TIMEOUT_S: Final = 5.0
"""How long the only node of a cluster may deny its topic after a crash, since no other one can give that back."""


class _MissingTopic(NamedTuple):
    """Which process of a cluster's only node says that it lacks the topic, and since when."""

    incarnation: int
    since_ns: int


class RecoveryLimits:
    """The time limits of one run's groups. ``now_ns`` returns the time of the history, and ``healed_ns`` when the last
    fault was over, in that time.

    A group has the plan's `recover_within`, or the system's longest timer if that is more. The time counts from the
    last healing or the group's last acknowledgement. After the start of a node, the system's `recover_s` applies, too.
    """

    def __init__(
        self, cluster: TestCluster, now_ns: Callable[[], int], healed_ns: Callable[[], int], meter: StallMeter
    ) -> None:
        """Derive the time limits for a recovery from the timers that the system declares (`claims`).

        ``now_ns`` returns the present time, and ``healed_ns`` the time at which the last fault was healed. The stalls
        that ``meter`` has found count towards no limit.
        """
        self._cluster = cluster
        self._now_ns = now_ns
        self._healed_ns = healed_ns
        self._meter = meter
        self._acknowledged: Counter[str] = Counter()  # sends, by replica group
        self._silent_since_ns: dict[str, int] = {}  # by replica group
        self._missing_topic: _MissingTopic | None = None  # set while a cluster's only node lacks the topic
        self._starts_before_load = {node: len(starts) for node, starts in cluster.supervisor.starts.items()}
        claims = cluster.system.claims({group.name: group.nodes for group in cluster.topology.groups})
        self._longest_timer_s = max(claims.recovery_s, claims.election_s, claims.lag_s) + TIMER_MARGIN_S
        self._needs_majority = claims.successor == "majority"  # to elect a new leader

    @property
    def joining_s(self) -> float:
        """The seconds that replica groups get to form again once all nodes answer after a restart: the system's longest
        timer, or a share of its time for a recovery if that is more."""
        return max(self._longest_timer_s, REJOIN_SHARE_OF_RECOVERY * self._cluster.system.declaration.recover_s)

    def note_progress(self, progress: Iterable[Progress], *, is_idle: bool) -> None:
        """Update when each replica group last acknowledged a send, from the newest report of each client worker.

        While the load is paused (``is_idle``), and until the run's first acknowledgement, no group counts as silent.
        """
        acks_by_group: Counter[str] = Counter()
        for worker in progress:
            for queue, count in worker.acknowledged.items():
                acks_by_group[Queue.parse(queue).group] += count
        for group in self._cluster.topology.groups:
            if is_idle or not self._acknowledged or acks_by_group[group.name] != self._acknowledged[group.name]:
                self._silent_since_ns[group.name] = self._now_ns()
        self._acknowledged = acks_by_group
        self._track_single_node_without_topic()

    def waited_s(self, group: str) -> float:
        """Return the seconds since the latest of: a fault's healing, a node's restart, and the group's last ack."""
        return min(self._silent_s(group), self._since_start_s())

    def remaining_s(self, group: str) -> float:
        """Return how many seconds a group still has to recover; negative if its time is over.

        The later of two limits applies: one counts from its last acknowledgement or healing, the other from the last
        start of a node. A single node that has lost its topic gets only `MISSING_TOPIC_TIMEOUT_S`.
        """
        cluster = self._cluster
        topic_missing_s = self._single_node_without_topic_s()
        if topic_missing_s is not None:
            return MISSING_TOPIC_TIMEOUT_S - topic_missing_s
        allowed_outage_s = max(cluster.plan.drain.recover_within.s, self._longest_timer_s)
        allowed_after_start_s = max(cluster.system.declaration.recover_s, self._longest_timer_s)
        return max(allowed_outage_s - self._silent_s(group), allowed_after_start_s - self._since_start_s())

    def has_outlasted_timers(self, group: str) -> bool:
        """Return whether the lab has waited for a replica group for longer than any of the system's own timeouts, such
        as that of an election."""
        return self.waited_s(group) >= self._longest_timer_s

    def is_any_overdue(self) -> bool:
        """Return whether some replica group of the topic has used up its time to recover without acknowledging a
        send."""
        return any(self.remaining_s(group.name) <= 0 for group in self._cluster.roles.used_groups())

    def is_beyond_recovery(self) -> bool:
        """Return whether crashes have left no group that could serve again without an operator.

        Either the cluster's only node has lacked its topic for too long, or too many nodes have failed to start.
        """
        missing_s = self._single_node_without_topic_s()
        if missing_s is not None:
            return missing_s >= MISSING_TOPIC_TIMEOUT_S
        failed = self._cluster.restarts.failed_after_crash()
        return bool(failed) and not any(self._can_serve(group, failed) for group in self._cluster.roles.used_groups())

    def _can_serve(self, group: Group, failed: set[str]) -> bool:
        """Return whether a replica group can serve without its ``failed`` members.

        A system that elects by majority needs more than half of the members. Other systems need one.
        """
        members = self._cluster.members(group)
        others = set(members) - failed
        return 2 * len(others) > len(members) if self._needs_majority else bool(others)

    def _track_single_node_without_topic(self) -> None:
        """In a single-node cluster, track since when the node reports that it has lost the topic in a crash.

        No replica can restore the topic, so the lab gives up early. A plan with its own time limit turns this off.
        """
        node, *other_nodes = self._cluster.topology.nodes
        if (
            other_nodes
            or not self._cluster.restarts.has_crashed(node)
            or self._cluster.plan.sets("drain.recover_within")
        ):
            return
        incarnation = self._cluster.supervisor.incarnation(node)  # each restart begins the time anew
        if not self._reports_missing_topic(node):
            self._missing_topic = None
        elif self._missing_topic is None or self._missing_topic.incarnation != incarnation:
            self._missing_topic = _MissingTopic(incarnation, since_ns=self._now_ns())

    def _reports_missing_topic(self, node: str) -> bool:
        """Return whether a node runs, and has answered its last status request by saying that it lacks the topic."""
        roles = self._cluster.roles
        if self._cluster.supervisor.state(node) is not NodeState.RUNNING or not roles.has_answered.get(node):
            return False
        status_by_group = roles.last.get(node, {})
        return any(status.lacks_topic for status in status_by_group.values())

    def _single_node_without_topic_s(self) -> float | None:
        """Return for how many seconds a single-node cluster has reported that it lacks the topic.

        Return None if it has not reported that since the node's last start (incarnation).
        """
        cluster = self._cluster
        missing = self._missing_topic
        if missing is None or missing.incarnation != cluster.supervisor.incarnation(cluster.topology.nodes[0]):
            return None
        return (self._now_ns() - missing.since_ns) / 1e9

    def _silent_s(self, group: str) -> float:
        """Return the seconds since a group last acknowledged a send, or since the last healing if that is later."""
        now_ns = self._now_ns()
        return self._without_stalls_s(now_ns - max(self._silent_since_ns.get(group, now_ns), self._healed_ns()))

    def _without_stalls_s(self, past_ns: int) -> float:
        """Return for how many seconds of the last ``past_ns`` the machine did not stall."""
        return (self._meter.running_ns() - self._meter.running_ns(ago_ns=past_ns)) / 1e9

    def _since_start_s(self) -> float:
        """Return the time since a node was last started under load; infinite if none was."""
        cluster = self._cluster
        starts_ns: list[int] = []
        for node in cluster.topology.nodes:
            count_before_load = self._starts_before_load.get(node, 0)
            starts_ns += cluster.supervisor.starts.get(node, [])[count_before_load:]
        return self._without_stalls_s(cluster.clock.monotonic_ns() - max(starts_ns)) if starts_ns else float("inf")
