"""Waits for what the cluster does under load: until it serves, has reacted to a fault, or has recovered.

All of it follows from the counts that the client workers report and from the answers to the status polls. The waits
only decide how long faults and load last; the checks judge the history without them.
"""

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Mapping
from functools import partial
from typing import Final

from checkers.declarations.claims import Claims
from checkers.facts.availability.outages import STABLE_SERVICE_NS
from checkers.history.meta import Gates
from lab.load.workers.messages import Progress
from lab.load.workloads.load_clock import LoadClock
from lab.plan.fault_tables import DISK_USE, FAILOVER, OF_DISKS, OVERTAKEN, SERVING, STEADY, USUAL_SENDS
from lab.plan.load_routes import routes_of
from lab.plan.plan import AS_JAVA, PINNED
from lab.plan.topology import Group, Queue
from lab.stages.faults.disk_watch import DiskWatch
from lab.stages.faults.present_state import PresentState
from lab.stages.loading.overtime import COUNT_LAG_S, LONGEST_S
from lab.stages.loading.service_trends import (
    Counts,
    SteadyCounts,
    SteadyService,
    UnchangedCount,
    have_all_grown,
    stay_ns,
)
from lab.stages.tested_cluster.testcluster import TestCluster
from nemesis.fault import Record, Verified

POLL_S: Final = 0.1
CATCH_UP_TIMEOUT_NS: Final = 30_000_000_000
"""How long to wait for consumers and returning replicas after sends work again. Some take minutes."""
SENDS_PER_GROUP_AND_ROUND: Final = 4
"""Each group may have to wait for so many of its sends, because clients choose the queues at random."""

UNLIMITED_NS: Final = 2**62
_MIN_SEND_STREAK_NS: Final = SERVING.ns
"""A cluster serves when every group has acknowledged sends for so long."""

_FULL_DISK_REACTION_NS: Final = 2 * _MIN_SEND_STREAK_NS

GroupLeaderPairs = frozenset[tuple[str, str]]


class ServiceWatch:
    """Implements `lab.stages.faults.fault_waits.Service`. ``progress`` returns the newest report of each worker, and
    ``report`` records and shows what the lab has done as an operator. While the load ``is_idle``, no send can show
    whether the cluster serves, so the waits go by the nodes' answers alone."""

    resuming_ns: int | None = None
    """The longest time that a fault may last after the failover; None leaves that to the plan."""

    def __init__(
        self,
        cluster: TestCluster,
        progress: Callable[[], Iterable[Progress]],
        report: Callable[[str], None],
        is_idle: Callable[[], bool] = lambda: False,
    ) -> None:
        """``progress`` returns each client worker's newest counts, and ``is_idle`` whether the load is paused.
        ``report`` records what the lab does as an operator."""
        self._cluster = cluster
        self._is_load_paused = is_idle
        self._worker_reports = progress
        self._report = report
        self._state = PresentState(cluster)
        self._longest_gap_ns = _longest_healthy_gap_ns(cluster)
        self._has_any_fault_hit_clients = False
        self._disk_watches: dict[str, DiskWatch] = {}  # by the id of their fault
        self._has_consumers = cluster.plan.load.consumes and not cluster.plan.load.pops  # POP has no offsets

    async def before_fault(self, clock: LoadClock, longest_ns: int, *, is_first: bool) -> Mapping[str, object]:
        """Wait until the cluster serves steadily, for `longest_ns` at most. Return its state for the fault's record.

        If no other fault is active (``is_first``), consumers must get messages, too.
        """
        deadline_ns = clock.now() + longest_ns
        sends_succeed = self._watch_sends(clock)
        consumers_receive = self._watch_deliveries(clock)
        is_ready = partial(self._is_ready_for_fault, sends_succeed, consumers_receive, has_other_faults=not is_first)
        await _poll_until(clock, is_ready, deadline_ns)
        return self._service_state(sends_succeed, consumers_receive)

    def _is_ready_for_fault(
        self, sends_succeed: Callable[[], bool], consumers_receive: Callable[[], bool], *, has_other_faults: bool
    ) -> bool:
        """Return whether the next fault may begin: clients are served steadily, and each group has had warm-up sends.

        While the load is paused (idle), only the nodes' statuses count. During other faults, consumers and replicas may
        lag.
        """
        if self._is_load_paused():
            return self._has_leaders() if has_other_faults else self._state.are_replicas_caught_up()
        are_producers_served = sends_succeed()
        are_consumers_served = consumers_receive()  # always called, since the call updates its counts
        is_steady = are_producers_served and (are_consumers_served or has_other_faults)
        warm_up_sends = Gates().warm_send_ok  # the default minimum that a verdict needs
        return is_steady and self._each_group_has_at_least(warm_up_sends, self._acks_by_queue())

    def _service_state(
        self, sends_succeed: Callable[[], bool], consumers_receive: Callable[[], bool]
    ) -> Mapping[str, object]:
        """Return for a fault's record which clients are served, the acknowledged sends, and the lagging replicas."""
        acknowledged = sum(self._acks_by_group().values())
        seen = (
            {"idle": True}
            if self._is_load_paused()
            else {"producers": sends_succeed(), "consumers": consumers_receive()}
        )
        return {**seen, "acknowledged": acknowledged, "behind": self._lagging_replicas()}

    def leaders(self) -> GroupLeaderPairs:
        """Return each (group, node) in which the node's last answer says that it leads the group."""
        roles = self._cluster.roles
        second_role = self._cluster.topology.hosted_role  # such as Kafka's controller; it counts as a group here
        pairs: set[tuple[str, str]] = set()
        for node, status_by_group in roles.last.items():
            pairs.update((group, node) for group, status in status_by_group.items() if status.leads)
            if roles.leads_hosted_role(node):
                pairs.add((second_role, node))
        return frozenset(pairs)

    async def reaction(
        self, clock: LoadClock, until: str, record: Record, leaders: GroupLeaderPairs, deadline_ns: int
    ) -> Mapping[str, object]:
        """Wait for the cluster's reaction to an injected fault (``record``), and return what came before the deadline,
        such as {"failover": True, "producers": False}.

        ``until`` names the awaited reaction. ``leaders`` has each (group, leader) from before the fault.
        """
        if record.verified is not Verified.TRUE:  # the fault is not known to have taken effect
            return {}
        if until in OF_DISKS:  # until the targets have used their disks, or have run out of space
            return await self._await_disk_fault_effect(clock, until, record, leaders, deadline_ns)
        if until == FAILOVER:
            return await self._await_failover_and_service(clock, record.targets, leaders, deadline_ns)
        if until == STEADY:
            return {STEADY: await self._await_steady_service(clock, leaders, deadline_ns)}
        if until == OVERTAKEN:
            return await self._await_longer_logs(clock, record, leaders, deadline_ns)
        check_new_leaders = self._watch_new_leaders(record.targets, leaders)  # needed only if the load is paused
        return await self._await_service(clock, check_new_leaders, deadline_ns, after_failover=False)

    async def _await_steady_service(self, clock: LoadClock, old_leaders: GroupLeaderPairs, deadline_ns: int) -> bool:
        """Wait until the service is back and has stayed, and consumers get messages. Return False at the deadline."""
        service = SteadyService(
            self._acks_by_group,
            lambda: sum(map(self._failure_count, self._worker_reports())),
            self.leaders,
            old_leaders=old_leaders,
            now_ns=clock.now(),
            longest_gap_ns=self._longest_gap_ns,
            stay_ns=stay_ns(self._guarantees().election_s),
        )
        is_steady = await _poll_until(clock, lambda: service.is_reached(clock.now()), deadline_ns)
        return is_steady and await _poll_until(clock, self._watch_deliveries(clock), deadline_ns)

    async def _await_failover_and_service(
        self, clock: LoadClock, targets: Collection[str], old_leaders: GroupLeaderPairs, deadline_ns: int
    ) -> Mapping[str, object]:
        """Wait until other nodes lead in place of a fault's ``targets``, and then until clients are served.

        Example: {"failover": True, "producers": False}. If the targets led nothing, the wait lasts to its deadline.
        """
        has_hit_leader = bool(_groups_led_by(targets, old_leaders))
        check_new_leaders = self._watch_new_leaders(targets, old_leaders)
        has_failed_over = await _poll_until(clock, lambda: check_new_leaders() and has_hit_leader, deadline_ns)
        if not has_failed_over:
            return {"failover": False}
        if self.resuming_ns is not None:  # a limit for the time after the failover
            deadline_ns = min(deadline_ns, clock.now() + self.resuming_ns)
        service = await self._await_service(clock, check_new_leaders, deadline_ns, after_failover=True)
        return {"failover": True, **service}

    def _watch_new_leaders(self, targets: Collection[str], old_leaders: GroupLeaderPairs) -> Callable[[], bool]:
        """Return a function that tells whether every group that a fault's ``targets`` led now has another leader.

        Only leaders elected since the fault count, unless a hit group had two leaders already and the system allows
        such a split brain (`may_split`). Leaders are given as (group, node) pairs.
        """
        hit_groups = _groups_led_by(targets, old_leaders)
        had_two_leaders = bool(hit_groups & _groups_led_by_others(targets, old_leaders))
        stale_pairs: GroupLeaderPairs = frozenset() if had_two_leaders and self._guarantees().may_split else old_leaders
        return lambda: hit_groups.issubset(_groups_led_by_others(targets, self.leaders() - stale_pairs))

    async def _await_service(
        self, clock: LoadClock, check_new_leaders: Callable[[], bool], deadline_ns: int, *, after_failover: bool
    ) -> dict[str, bool]:
        """Wait during a fault until sends succeed, and then until consumers get messages. Return which of the two came.

        While the load is paused, only wait for new leaders (``check_new_leaders``), and return {"idle": True}.
        """
        check_all_groups_serve = self._watch_sends(clock)
        are_producers_served = await self._await_producers(
            clock, check_all_groups_serve, check_new_leaders, deadline_ns, after_failover=after_failover
        )
        if self._is_load_paused():
            return {"idle": True}
        if not are_producers_served:
            return {"producers": False}
        if not check_all_groups_serve():  # producers avoid a failed group, so its consumers have nothing to receive
            return {"producers": True}
        if after_failover:  # slow consumers must not prolong the fault for minutes
            deadline_ns = min(deadline_ns, clock.now() + CATCH_UP_TIMEOUT_NS)
        return {"producers": True, "consumers": await self._await_deliveries(clock, deadline_ns)}

    async def _await_producers(
        self,
        clock: LoadClock,
        all_groups_serve: Callable[[], bool],
        check_new_leaders: Callable[[], bool],
        deadline_ns: int,
        *,
        after_failover: bool,
    ) -> bool:
        """Wait until sends succeed steadily, in all replica groups or by avoiding a failed one; False at the deadline.

        A paused (idle) load sends nothing. Then wait for new leaders (``check_new_leaders``) instead, and for at least
        `_MIN_SEND_STREAK_NS` unless a failover was already seen.
        """
        other_groups_serve = self._watch_rerouted_sends(clock)
        earliest_return_if_paused_ns = 0 if after_failover else clock.now() + _MIN_SEND_STREAK_NS

        def is_over() -> bool:
            """Return whether sends succeed steadily; while the load is paused, whether the groups have new leaders."""
            if any([all_groups_serve(), other_groups_serve()]):  # a list, so that both update their counts
                return True
            return self._is_load_paused() and clock.now() >= earliest_return_if_paused_ns and check_new_leaders()

        return await _poll_until(clock, is_over, deadline_ns)

    async def _await_deliveries(self, clock: LoadClock, deadline_ns: int) -> bool:
        """Wait during a fault until consumers get new messages, and return whether they did.

        The fault is healed next, so also wait until sends have worked for `STABLE_SERVICE_NS`. With a shorter gap, the
        checks would count failures at the healing as part of the first outage.
        """
        sends_work_since_ns = clock.now() - _MIN_SEND_STREAK_NS  # the caller has just waited for this streak
        earliest_healing_ns = min(deadline_ns, sends_work_since_ns + STABLE_SERVICE_NS)
        has_deliveries = await _poll_until(clock, self._watch_deliveries(clock), deadline_ns)
        await clock.wait_until_unless_stopped(earliest_healing_ns)
        return has_deliveries

    async def takeover(
        self, clock: LoadClock, sends: int, record: Record, leaders: GroupLeaderPairs, deadline_ns: int
    ) -> Mapping[str, object]:
        """Wait until other nodes replace the leaders that a fault (``record``) has hit, and then for more ``sends``.

        ``leaders`` has each (group, leader) from before the fault. The result tells whether each wait succeeded, under
        "failover" and "producers"; a skipped wait has no key.
        """
        groups = self._cluster.roles.used_groups()
        groups_to_fail_over = [group for group in groups if group.name in _groups_led_by(record.targets, leaders)]
        has_failed_over = await self._await_new_leaders(clock, groups_to_fail_over, record, deadline_ns)
        result = {"failover": has_failed_over} if groups_to_fail_over else {}
        if sends and has_failed_over:  # `sends` is a count; 0 asks for none
            groups_of_targets = {group.name for group in groups if set(record.targets).intersection(group.nodes)}
            result["producers"] = await self._await_new_sends(clock, sends, groups_of_targets, deadline_ns)
        return result

    async def _await_longer_logs(
        self, clock: LoadClock, record: Record, leaders: GroupLeaderPairs, deadline_ns: int
    ) -> Mapping[str, object]:
        """Wait until the leaders that a fault has hit are due to drop their followers, and their successors have longer
        logs. Then wait for some sends, since the old logs may still grow. Return what `takeover` does, and "overtaken".
        """
        timer_end_ns = clock.now() + int(self._guarantees().lag_s * 1e9)
        led = _groups_led_by(record.targets, leaders)
        groups = [group for group in self._cluster.roles.used_groups() if group.name in led]

        def is_overtaken() -> bool:
            return clock.now() >= timer_end_ns and all(self._is_overtaken(group, record.targets) for group in groups)

        was_overtaken = await _poll_until(clock, is_overtaken, deadline_ns)
        return {**await self.takeover(clock, USUAL_SENDS, record, leaders, deadline_ns), OVERTAKEN: was_overtaken}

    def _is_overtaken(self, group: Group, targets: Collection[str]) -> bool:
        """Return whether another node leads a group, with a log at least as long as a fault's targets last reported."""
        views = self._cluster.last_views(group)
        ends = {node: view.end or view.amount or 0 for node, view in views.items()}  # Kafka reports only an amount
        old_end = max((ends.get(node, 0) for node in targets), default=0)
        return any(view.leads and ends[node] >= old_end for node, view in views.items() if node not in targets)

    async def _await_new_leaders(
        self, clock: LoadClock, groups: Collection[Group], fault: Record, deadline_ns: int
    ) -> bool:
        """Wait until each of the groups has a leader that is no target of the fault; return False at the deadline."""
        targets = set(fault.targets)
        self._state.hold(fault.id, targets)  # until the release, the targets' outdated answers are ignored
        has_leaders = await _poll_until(clock, lambda: self._are_led_by_others(groups, targets), deadline_ns)
        self._state.release(fault.id)
        return has_leaders

    def _are_led_by_others(self, groups: Iterable[Group], targets: Collection[str]) -> bool:
        """Return whether each of the groups has a leader that is none of a fault's ``targets``."""
        leaders = (self._state.leader(group) for group in groups)
        return all(leader is not None and leader not in targets for leader in leaders)

    async def _await_new_sends(self, clock: LoadClock, min_sends: int, hit_groups: set[str], deadline_ns: int) -> bool:
        """Wait until the ``hit_groups`` (empty: all groups) have acknowledged ``min_sends`` new sends together, and
        at least one each. Return False at the deadline."""
        await clock.sleep_unless_stopped(COUNT_LAG_S)  # workers report their earlier sends late
        earlier_counts = self._acks_by_queue()

        def has_acknowledged() -> bool:
            """Return whether each hit group (or each group, if none was hit) has acknowledged new sends, and all of
            them together at least `min_sends`."""
            by_group = self._totals_by_group([self._acks_by_queue() - earlier_counts])
            counts = [count for name, count in by_group.items() if name in hit_groups or not hit_groups]
            return all(counts) and sum(counts) >= min_sends

        return await _poll_until(clock, has_acknowledged, deadline_ns)

    def leader_beside(self, node: str) -> str:
        """Return the leader of a node's group, or "" if there is none."""
        group = self._cluster.topology.group_of(node)
        return "" if group is None else self._state.leader(group) or ""

    async def after_fault(self, record: Record) -> None:
        """Clean up after a healed fault, given the ``record`` of its injection: update what is known of its targets,
        end the watch of their disks, and demote leaders that were replaced meanwhile."""
        self._note_healed_targets(record.targets)
        disk_watch = self._disk_watches.pop(record.id, None)
        if disk_watch is not None:
            await disk_watch.after_healing()
        for demotion in await self._cluster.operator.demote_strays():
            self._report(demotion)

    def _note_healed_targets(self, targets: Collection[str]) -> None:
        """Discard the targets' old answers. Note if one is a client, since recoveries then wait for redeliveries."""
        self._state.forget_answers(targets)
        if any(target in self._cluster.topology.clients for target in targets):
            self._has_any_fault_hit_clients = True

    async def recovery(self, clock: LoadClock) -> bool:
        """Wait after a fault until sends work again, and then until consumers and replicas have recovered, too.

        Return False if either wait times out. While the load is paused, the replicas only have to catch up.
        """
        longest_s = self._recovery_limit_s()
        check_sends = self._watch_sends(clock)
        check_deliveries = self._watch_deliveries(clock)

        def serves() -> bool:
            """Return whether sends succeed steadily; while the load is paused, whether the replicas have caught up."""
            check_deliveries()  # samples the deliveries, so that the second wait counts these, too
            return self._state.are_replicas_caught_up() if self._is_load_paused() else check_sends()

        if not await _poll_until(clock, serves, clock.now() + int(longest_s * 1e9)):
            return False
        return await self._await_full_recovery(clock, check_sends, check_deliveries)

    def _recovery_limit_s(self) -> float:
        """Return how long sends may take to work again after a fault. Producers that route like the Java client get
        the time until their next poll of the routes, too."""
        plan = self._cluster.plan
        allowed_s = max(self._cluster.system.declaration.recover_s, plan.drain.recover_within.s)
        route_poll_s = plan.load.route_poll.s if plan.load.routing == AS_JAVA else 0
        return min(allowed_s, LONGEST_S) + route_poll_s

    def _full_recovery_limit_ns(self) -> int:
        """Return how long consumers and returning replicas may take to recover once sends work again.

        Beyond `CATCH_UP_TIMEOUT_NS`, consumers may need their next poll of the name servers to find the
        leader, and then the redelivery of what a dead consumer held.
        """
        cluster = self._cluster
        route_poll_ns = cluster.plan.load.route_poll.ns if cluster.topology.namesrvs else 0
        return CATCH_UP_TIMEOUT_NS + route_poll_ns + int(self._redelivery_s() * 1e9)

    async def _await_full_recovery(
        self, clock: LoadClock, sends_succeed: Callable[[], bool], consumers_receive: Callable[[], bool]
    ) -> bool:
        """Wait until all clients are served without failures, all replicas have caught up, and each group has
        acknowledged enough new sends for a verdict. Return whether that came in time."""
        deadline_ns = clock.now() + self._full_recovery_limit_ns()
        earlier_counts = self._acks_by_queue()

        def has_enough_sends() -> bool:
            # `Gates` has the minimum numbers of sends that a verdict needs.
            return self._each_group_has_at_least(Gates().recovered_send_ok, self._acks_by_queue() - earlier_counts)

        check_no_failures = self._watch_absence_of_failures(clock)
        check_replicas = self._state.are_replicas_caught_up
        checks = (sends_succeed, consumers_receive, check_no_failures, check_replicas, has_enough_sends)

        def has_recovered() -> bool:
            """Return whether all checks pass; while the load is paused, whether the replicas have caught up."""
            results = [check() for check in checks]  # no short circuit: each call samples the counts that it tracks
            return check_replicas() if self._is_load_paused() else all(results)

        return await _poll_until(clock, has_recovered, deadline_ns)

    def _has_leaders(self) -> bool:
        """Return whether a running node leads each group, in a system that has leaders."""
        groups = self._cluster.roles.used_groups()
        return not self._cluster.system.has_leaders or all(self._state.leader(group) for group in groups)

    def _each_group_has_at_least(self, least: float, acknowledged: Mapping[str, int]) -> bool:
        """Return whether each replica group has acknowledged at least ``least`` sends. ``acknowledged`` is by queue.

        This detects producers that still avoid a group after its outage. Producers with fixed queues (`PINNED`) cannot
        avoid one, so they always pass.
        """
        counts = self._totals_by_group([acknowledged]).values()
        return self._cluster.plan.load.routing == PINNED or all(count >= least for count in counts)

    def _watch_rerouted_sends(self, clock: LoadClock) -> Callable[[], bool]:
        """Return a function that tells whether producers get around a failed replica group: for `STABLE_SERVICE_NS`,
        sends were acknowledged and none has failed."""
        if self._cluster.plan.load.routing == PINNED or len(self._cluster.topology.groups) == 1:
            return lambda: False  # with fixed queues or a single group, they have nowhere else to go

        acknowledgements = _track_growth(self._total_acknowledged, clock, longest_gap_ns=self._longest_gap_ns)
        no_failures = self._watch_absence_of_failures(clock, STABLE_SERVICE_NS)
        # A list in place of `and`, since both calls must update their counts.
        return lambda: all([acknowledgements.have_grown_for(STABLE_SERVICE_NS, clock.now()), no_failures()])

    def _total_acknowledged(self) -> dict[str, int]:
        """Return the successful sends of all groups as one count, without those that got a weaker guarantee."""
        return {"all groups": sum(worker.ok - worker.weak for worker in self._worker_reports())}

    async def _await_disk_fault_effect(
        self, clock: LoadClock, awaited_effect: str, fault: Record, old_leaders: GroupLeaderPairs, deadline_ns: int
    ) -> Mapping[str, object]:
        """Wait until a disk fault has had its effect, and return what was seen.

        For `DISK_USE`, the targets only have to use their disks. Otherwise wait until they run out of space, and then
        for the cluster's reaction.
        """
        disks = DiskWatch(self._cluster, fault.targets, self._acks_by_queue)
        self._disk_watches[fault.id] = disks  # `after_fault` ends it
        await disks.begin()
        if awaited_effect == DISK_USE:
            await disks.await_use(clock, deadline_ns)
            return {"disk": await disks.evidence()}
        is_cluster_disturbed = self._watch_disturbance(clock, old_leaders)
        is_full = await disks.await_lack_of_room(clock, is_cluster_disturbed, deadline_ns)
        reaction = await self._await_reaction_to_full_disk(clock, fault, old_leaders, deadline_ns) if is_full else {}
        return {**reaction, "disk": await disks.evidence()}

    async def _await_reaction_to_full_disk(
        self, clock: LoadClock, fault: Record, old_leaders: GroupLeaderPairs, deadline_ns: int
    ) -> Mapping[str, object]:
        """Give the cluster a few seconds to react to a full disk. Return the failover's outcome; {} if it has none.

        A system with automatic failover also gets the time that an election takes.
        """
        guarantees = self._guarantees()
        react_by_ns = clock.now() + _FULL_DISK_REACTION_NS
        if not guarantees.fails_over:
            await clock.wait_until_unless_stopped(min(react_by_ns, deadline_ns))
            return {}
        react_by_ns += int(guarantees.election_s * 1e9)
        return await self._await_failover_and_service(clock, fault.targets, old_leaders, min(react_by_ns, deadline_ns))

    def _watch_disturbance(self, clock: LoadClock, old_leaders: GroupLeaderPairs) -> Callable[[], bool]:
        """Return a function to poll, which tells whether a new leader has appeared or a group has stopped
        acknowledging sends. A paused load does not count as a stall."""
        last_counts = self._totals_by_group([self._acks_by_queue()])
        last_growth_ns = clock.now()

        def is_disturbed() -> bool:
            """Return whether there is a new leader, or some group's count of acknowledgements has stopped growing."""
            nonlocal last_counts, last_growth_ns
            counts = self._totals_by_group([self._acks_by_queue()])
            if self._is_load_paused() or have_all_grown(counts, last_counts):
                last_counts = counts
                last_growth_ns = clock.now()
            has_stalled = clock.now() - last_growth_ns > self._longest_gap_ns
            return has_stalled or bool(self.leaders() - old_leaders)

        return is_disturbed

    def _acks_by_queue(self) -> Counter[str]:
        """Return the number of acknowledged sends by queue, summed over all workers."""
        return sum((Counter(worker.acknowledged) for worker in self._worker_reports()), Counter[str]())

    def _watch_absence_of_failures(self, clock: LoadClock, length_ns: int = _MIN_SEND_STREAK_NS) -> Callable[[], bool]:
        """Return a function to poll, which tells whether the count of failed sends has not changed for
        ``length_ns``."""
        unchanged_failures = UnchangedCount(lambda: sum(map(self._failure_count, self._worker_reports())), clock)
        return lambda: unchanged_failures.duration_ns() >= length_ns

    def _failure_count(self, worker: Progress) -> int:
        """Return how many operations of a worker have failed, have an unknown outcome, or got a weaker guarantee."""
        count = worker.fail + worker.info + worker.weak
        if self._cluster.plan.load.sends_messages:
            return count
        # Key-value clients stay with one node, and a healthy follower may refuse them all the time.
        return count - worker.refusals.count

    def _redelivery_s(self) -> float:
        """Return how long the redelivery of a dead consumer's messages may take; 0 if no fault has hit a client."""
        return (self._guarantees().redelivery_s or 0.0) if self._has_any_fault_hit_clients else 0.0

    def _guarantees(self) -> Claims:
        """Return what the system promises, such as failover and its duration, with its present replicas."""
        cluster = self._cluster
        return cluster.system.claims({group.name: cluster.roles.replicas(group) for group in cluster.topology.groups})

    def _watch_sends(self, clock: LoadClock) -> Callable[[], bool]:
        """Return a function to poll, which tells whether every replica group keeps acknowledging sends steadily."""
        counts = _track_growth(self._acks_by_group, clock, longest_gap_ns=self._longest_gap_ns)
        return lambda: counts.have_grown_for(_MIN_SEND_STREAK_NS, clock.now())

    def _watch_deliveries(self, clock: LoadClock) -> Callable[[], bool]:
        """Return a function to poll, which tells whether consumers have received new messages from every replica group.
        Gaps are allowed, since consumers may fetch large batches. Without consumers, it is always true."""
        deliveries = _track_growth(self._received_by_group, clock, longest_gap_ns=UNLIMITED_NS)
        any_duration_ns = 1  # met as soon as two polls have seen every group's count grow
        return lambda: not self._has_consumers or deliveries.have_grown_for(any_duration_ns, clock.now())

    def _acks_by_group(self) -> dict[str, int]:
        """Return how many sends each replica group has acknowledged, by the workers' newest reports."""
        return self._totals_by_group(worker.acknowledged for worker in self._worker_reports())

    def _received_by_group(self) -> dict[str, int]:
        """Return how many messages consumers have received from each replica group, by the workers' newest reports."""
        return self._totals_by_group(worker.received for worker in self._worker_reports())

    def _totals_by_group(self, counters: Iterable[Mapping[str, int]]) -> dict[str, int]:
        """Add up several {queue: message count} mappings to one total for each replica group.

        Groups whose topic rarely gets a message are left out, since callers wait for every total to grow.
        """
        routes = routes_of(self._cluster.plan.load)
        groups = self._cluster.roles.used_groups()
        totals = {group.name: 0 for group in groups if not routes.is_nearly_idle(group.further_topic)}
        for count_by_queue in counters:
            for queue, count in count_by_queue.items():
                if (group := Queue.parse(queue).group) in totals:
                    totals[group] += count
        return totals

    def _lagging_replicas(self) -> Collection[str]:
        """Return the brokers whose log is behind their leader's."""
        progress = self._cluster.roles.progress
        now_s = self._cluster.clock.monotonic()
        return [node for node in self._cluster.topology.brokers if progress.evidence_of_being_behind(node, now_s)]


def _track_growth(read_counts: Counts, clock: LoadClock, *, longest_gap_ns: int) -> SteadyCounts:
    """Return a tracker of how long the workers' counts keep growing without a gap of more than ``longest_gap_ns``.

    It ignores the next `COUNT_LAG_S`, in which the workers still report earlier operations.
    """
    return SteadyCounts(read_counts, from_ns=clock.now() + int(COUNT_LAG_S * 1e9), longest_round_ns=longest_gap_ns)


def _groups_led_by(nodes: Collection[str], leaders: GroupLeaderPairs) -> set[str]:
    """Return the groups that have a leader among these nodes."""
    return {group for group, leader in leaders if leader in nodes}


def _groups_led_by_others(nodes: Collection[str], leaders: GroupLeaderPairs) -> set[str]:
    """Return the groups that have a leader that is none of these nodes."""
    return {group for group, leader in leaders if leader not in nodes}


def _longest_healthy_gap_ns(cluster: TestCluster) -> int:
    """Return how long a healthy group may go without an acknowledgement. Low rates and many groups need longer."""
    sends_to_reach_all_groups = SENDS_PER_GROUP_AND_ROUND * len(cluster.topology.groups)
    return _MIN_SEND_STREAK_NS + int(1e9 * sends_to_reach_all_groups / cluster.plan.load.rate)


async def _poll_until(clock: LoadClock, holds: Callable[[], bool], deadline_ns: int) -> bool:
    """Poll the condition ``holds``. Return True once it is met; False at the deadline or when the load stops."""
    while not holds():
        if clock.now() >= deadline_ns or not await clock.sleep_unless_stopped(POLL_S):
            return False
    return True
