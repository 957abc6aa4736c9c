"""Waits for what the cluster does under load: until it serves, has reacted to a fault, or has recovered.

All of it follows from the counts that the client workers report and from the answers to the status polls. The waits
only decide how long faults and load last; the checks judge the history without them.
"""

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Mapping
from typing import Final

from checkers.claims import Claims
from checkers.facts.outages import STABLE_SERVICE_NS
from checkers.history.meta import Gates
from lab.plans.fault_tables import DISK_USE, FAILOVER, OF_DISKS, SERVING
from lab.plans.load_routes import routes_of
from lab.plans.plan import AS_JAVA, PINNED
from lab.plans.topology import Group, Queue
from lab.run.disk_watch import DiskWatch
from lab.run.overtime import COUNT_LAG_S, LONGEST_S
from lab.run.present_state import PresentState
from lab.run.testcluster import TestCluster
from lab.workers.messages import Progress
from lab.workloads.load_clock import LoadClock
from nemesis.fault import Record, Verified
from nemesis.world import Lag

POLL_S: Final = 0.1
STRAGGLERS_NS: Final = 30_000_000_000
"""So long consumers and returning replicas are waited for after sends work again. Some take minutes."""
SENDS_PER_ROUND: Final = 4
"""Each group may have to wait for so many of its sends, because clients choose the queues at random."""

UNLIMITED_NS: Final = 2**62
_STEADY_SERVICE_NS: Final = SERVING.ns
"""A cluster serves when every group has acknowledged sends for so long."""

Counts = Callable[[], Mapping[str, int]]


class SteadyCounts:
    """Tells for how long the count of every group has kept growing.

    A round ends when all counts have grown since the last round. A round that takes more than ``longest_round_ns`` is
    an interruption. Counts from before ``from_ns`` are ignored, since workers report them late.
    """

    def __init__(self, counts: Counts, from_ns: int, longest_round_ns: int) -> None:
        self._counts = counts
        self._from_ns = from_ns
        self._longest_round_ns = longest_round_ns
        self._round_counts = counts()
        self._first_round_ns: int | None = None  # the end of the first round since the last interruption
        self._last_round_ns = 0

    def have_grown_for(self, length_ns: int, now_ns: int) -> bool:
        """Read the present counts, and return whether all have kept growing for at least ``length_ns``.

        A round ends whenever every count has grown. A round that takes too long starts the measurement again.
        """
        counts = self._counts()
        is_interrupted = now_ns - self._last_round_ns > self._longest_round_ns
        if is_interrupted:
            self._first_round_ns = None
        if now_ns < self._from_ns:  # too early: the counts only become the baseline
            self._round_counts = counts
        elif _have_all_grown(counts, self._round_counts):
            self._end_round(counts, now_ns)
        if self._first_round_ns is None:
            return False
        return self._last_round_ns - self._first_round_ns >= length_ns

    def _end_round(self, counts: Mapping[str, int], now_ns: int) -> None:
        """Note the time at which all counts have grown, and make them the baseline of the next round."""
        self._round_counts = counts
        self._last_round_ns = now_ns
        if self._first_round_ns is None:
            self._first_round_ns = now_ns


class _UnchangedCount:
    """Tells for how long a count has stayed the same, from its first reading on."""

    def __init__(self, read_count: Callable[[], int], clock: LoadClock) -> None:
        self._read_count = read_count
        self._clock = clock
        self._count: int | None = None
        self._changed_ns = 0

    def duration_ns(self) -> int:
        """Read the count, and return the time since it was last seen to change."""
        count = self._read_count()
        if count != self._count:
            self._count = count
            self._changed_ns = self._clock.now()
        return self._clock.now() - self._changed_ns


class ServiceWatch:
    """Implements `lab.run.fault_scheduler.Service`. ``progress`` returns the newest report of each worker, and
    ``report`` records and shows what the lab has done as an operator. While the load ``is_idle``, no send can show
    whether the cluster serves, so the waits go by the nodes' answers alone."""

    resuming_ns: int | None = None
    """So long at most a fault lasts after the failover; None leaves that to the plan."""

    def __init__(
        self,
        cluster: TestCluster,
        progress: Callable[[], Iterable[Progress]],
        report: Callable[[str], None],
        is_idle: Callable[[], bool] = lambda: False,
    ) -> None:
        self._cluster = cluster
        self._is_idle = is_idle
        self._progress = progress
        self._report = report
        self._state = PresentState(cluster)
        groups = cluster.topology.groups
        self._longest_round_ns = _STEADY_SERVICE_NS + int(1e9 * SENDS_PER_ROUND * len(groups) / cluster.plan.load.rate)
        self._has_hit_clients = False
        self._disk_watches: dict[str, DiskWatch] = {}  # by the id of their fault
        self._has_consumers = cluster.plan.load.consumes and not cluster.plan.load.pops

    async def before_fault(self, clock: LoadClock, longest_ns: int, *, is_first: bool) -> Mapping[str, object]:
        """Wait until the cluster serves steadily, for `longest_ns` at most. Return its state for the fault's record.

        If no other fault is active (``is_first``), consumers must get messages, too.
        """
        deadline_ns = clock.now() + longest_ns
        sends_succeed = self._watch_sends(clock)
        consumers_receive = self._watch_deliveries(clock)

        def serves() -> bool:
            """Return whether the clients are served steadily; while the load is paused, whether the nodes are ready."""
            if self._is_idle():
                return self._state.are_replicas_caught_up() if is_first else self._has_leaders()
            are_producers_served = sends_succeed()
            are_consumers_served = consumers_receive()  # always called, since the call updates its counts
            is_steady = are_producers_served and (are_consumers_served or not is_first)
            return is_steady and self._each_group_has(Gates().warm_send_ok, self._acknowledged())

        await _poll_until(clock, serves, deadline_ns)
        return self._service_state(sends_succeed, consumers_receive)

    def _service_state(
        self, sends_succeed: Callable[[], bool], consumers_receive: Callable[[], bool]
    ) -> Mapping[str, object]:
        """Return for a fault's record which clients are served, the acknowledged sends, and the lagging replicas."""
        acknowledged = sum(self._totals_by_group(worker.acknowledged for worker in self._progress()).values())
        seen = {"idle": True} if self._is_idle() else {"producers": sends_succeed(), "consumers": consumers_receive()}
        return {**seen, "acknowledged": acknowledged, "behind": self._lagging_replicas()}

    def leaders(self) -> frozenset[tuple[str, str]]:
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
        self, clock: LoadClock, until: str, record: Record, leaders: frozenset[tuple[str, str]], deadline_ns: int
    ) -> Mapping[str, object]:
        """Wait for the reaction to a proven fault that `until` names: an effect on disks, served clients, or a failover
        and then served clients. Return what came in time, such as {"failover": True, "producers": False}.

        `leaders` has each (group, leader) from before the fault. If the targets led nothing, no failover can be seen,
        and a wait for one lasts to its deadline.
        """
        if record.verified is not Verified.TRUE:
            return {}
        if until in OF_DISKS:
            return await self._reaction_to_disk(clock, until, record, leaders, deadline_ns)
        led_groups = {name for name, node in leaders if node in record.targets}
        has_successors = self._watch_successors(led_groups, record.targets, leaders)
        if until != FAILOVER:
            return await self._await_service(clock, has_successors, deadline_ns, after_failover=False)
        has_failed_over = await _poll_until(clock, lambda: has_successors() and bool(led_groups), deadline_ns)
        if not has_failed_over:
            return {"failover": False}
        if self.resuming_ns is not None:
            deadline_ns = min(deadline_ns, clock.now() + self.resuming_ns)
        service = await self._await_service(clock, has_successors, deadline_ns, after_failover=True)
        return {"failover": True, **service}

    def _watch_successors(
        self, groups: set[str], targets: Collection[str], old_leaders: frozenset[tuple[str, str]]
    ) -> Callable[[], bool]:
        """Return a function that tells whether each of the groups has a new leader that is no target of the fault.

        If the system allows two leaders at once and a group already had a second one, the old leaders count, too.
        """
        had_second_leader = any(group in groups and node not in targets for group, node in old_leaders)
        accepts_old_leaders = had_second_leader and self._claims().may_split

        def has_successors() -> bool:
            """Return whether each of the groups is led by a node that the fault has not hit."""
            candidates = self.leaders() if accepts_old_leaders else self.leaders() - old_leaders
            groups_with_successor = {group for group, node in candidates if node not in targets}
            return groups <= groups_with_successor

        return has_successors

    async def _await_service(
        self, clock: LoadClock, has_successors: Callable[[], bool], deadline_ns: int, *, after_failover: bool
    ) -> dict[str, bool]:
        """Wait until producers, and then consumers, are served during a fault. Return which of them were."""
        all_groups_serve = self._watch_sends(clock)
        serves = self._watch_producers(clock, all_groups_serve, has_successors, after_failover=after_failover)
        are_producers_served = await _poll_until(clock, serves, deadline_ns)
        if self._is_idle():
            return {"idle": True}
        if not are_producers_served:
            return {"producers": False}
        if not all_groups_serve():  # a group without new messages shows nothing about its consumers
            return {"producers": True}
        if after_failover:
            deadline_ns = min(deadline_ns, clock.now() + STRAGGLERS_NS)
        return {"producers": True, "consumers": await self._await_deliveries(clock, deadline_ns)}

    def _watch_producers(
        self,
        clock: LoadClock,
        all_groups_serve: Callable[[], bool],
        has_successors: Callable[[], bool],
        *,
        after_failover: bool,
    ) -> Callable[[], bool]:
        """Return a function that tells whether producers are served during a fault, by all groups or by the remaining
        ones. While the load is paused, new leaders are enough: at once after a failover, or else after a delay."""
        other_groups_serve = self._watch_rerouted_sends(clock)
        earliest_idle_end_ns = 0 if after_failover else clock.now() + _STEADY_SERVICE_NS

        def serves() -> bool:
            """Return whether sends succeed steadily; while the load is paused, whether the groups have new leaders."""
            if any([all_groups_serve(), other_groups_serve()]):  # a list, so that both update their counts
                return True
            return self._is_idle() and clock.now() >= earliest_idle_end_ns and has_successors()

        return serves

    async def _await_deliveries(self, clock: LoadClock, deadline_ns: int) -> bool:
        """Wait until consumers get messages, and sends have worked for `STABLE_SERVICE_NS`. Return whether messages
        arrived."""
        # A healing may fail sends, too. If it came sooner, the checks would count them to the same outage.
        earliest_healing_ns = min(deadline_ns, clock.now() + STABLE_SERVICE_NS - _STEADY_SERVICE_NS)
        # Earlier deliveries prove nothing: a deposed leader delivers messages until the producers have left it.
        has_deliveries = await _poll_until(clock, self._watch_deliveries(clock), deadline_ns)
        await clock.wait_until_unless_stopped(earliest_healing_ns)
        return has_deliveries

    async def takeover(
        self, clock: LoadClock, sends: int, record: Record, leaders: frozenset[tuple[str, str]], deadline_ns: int
    ) -> Mapping[str, object]:
        """Wait until other nodes lead the groups that a fault's targets led, and then until `sends` more sends are
        acknowledged, some by each group of the targets. Return what was seen."""
        groups = self._cluster.roles.used_groups()
        targets = set(record.targets)
        led_names = {name for name, node in leaders if node in targets}
        led_groups = [group for group in groups if group.name in led_names]
        seen: dict[str, bool] = {}
        self._state.hold(record.id, targets)  # so that the targets' outdated answers do not count
        if led_groups:
            seen["failover"] = await _poll_until(
                clock, lambda: self._are_led_by_others(led_groups, targets), deadline_ns
            )
        self._state.release(record.id)
        has_leaders = not led_groups or seen["failover"]
        if sends and has_leaders:
            hit_groups = {group.name for group in groups if targets.intersection(group.nodes)}
            seen["producers"] = await self._await_new_sends(clock, sends, hit_groups, deadline_ns)
        return seen

    def _are_led_by_others(self, groups: Iterable[Group], targets: Collection[str]) -> bool:
        """Return whether each of the groups has a leader that is none of a fault's ``targets``."""
        leaders = (self._state.leader(group) for group in groups)
        return all(leader is not None and leader not in targets for leader in leaders)

    async def _await_new_sends(self, clock: LoadClock, sends: int, hit_groups: set[str], deadline_ns: int) -> bool:
        """Wait until the groups that a fault has hit acknowledge so many more ``sends``; False at the deadline."""
        await clock.sleep_unless_stopped(COUNT_LAG_S)  # workers report their earlier sends late
        earlier_counts = self._acknowledged()

        def has_acknowledged() -> bool:
            """Return whether each hit group (or each group, if none was hit) has acknowledged new sends, and all of
            them together at least `sends`."""
            by_group = self._totals_by_group([self._acknowledged() - earlier_counts])
            counts = [count for name, count in by_group.items() if name in hit_groups or not hit_groups]
            return all(counts) and sum(counts) >= sends

        return await _poll_until(clock, has_acknowledged, deadline_ns)

    def leader_beside(self, node: str) -> str:
        """Return the leader of a node's group, or "" if there is none."""
        group = self._cluster.topology.group_of(node)
        return "" if group is None else self._state.leader(group) or ""

    async def after_fault(self, record: Record) -> None:
        """Discard the old answers of a healed fault's targets, and demote a leader that returns after a promotion."""
        self._state.forget_answers(record.targets)
        if any(target in self._cluster.topology.clients for target in record.targets):
            self._has_hit_clients = True
        disks = self._disk_watches.pop(record.id, None)
        if disks is not None:
            await disks.after_healing()
        for done in await self._cluster.operator.demote_strays():
            self._report(done)

    async def recovery(self, clock: LoadClock) -> bool:
        """Wait after a fault until the cluster serves, and then until it has fully recovered. Return whether both came
        in time. While the load is paused, the replicas only have to catch up."""
        longest_s = self._recovery_limit_s()
        sends_succeed = self._watch_sends(clock)
        consumers_receive = self._watch_deliveries(clock)

        def serves() -> bool:
            """Return whether sends succeed steadily; while the load is paused, whether the replicas have caught up."""
            consumers_receive()  # only to update its counts
            return self._state.are_replicas_caught_up() if self._is_idle() else sends_succeed()

        if not await _poll_until(clock, serves, clock.now() + int(longest_s * 1e9)):
            return False
        return await self._await_full_recovery(clock, sends_succeed, consumers_receive)

    def _recovery_limit_s(self) -> float:
        """Return how long sends may take to work again after a fault. Producers that route like the Java client get
        the time until their next poll of the routes, too."""
        plan = self._cluster.plan
        allowed_s = max(self._cluster.system.declaration.recover_s, plan.drain.recover_within.s)
        route_poll_s = plan.load.route_poll.s if plan.load.routing == AS_JAVA else 0
        return min(allowed_s, LONGEST_S) + route_poll_s

    def _full_recovery_limit_ns(self) -> int:
        """Return how long consumers and returning replicas may take to recover once sends work again."""
        cluster = self._cluster
        route_poll_ns = cluster.plan.load.route_poll.ns if cluster.topology.namesrvs else 0
        return STRAGGLERS_NS + route_poll_ns + int(self._redelivery_s() * 1e9)

    async def _await_full_recovery(
        self, clock: LoadClock, sends_succeed: Callable[[], bool], consumers_receive: Callable[[], bool]
    ) -> bool:
        """Wait until all clients are served without failures, all replicas have caught up, and each group has
        acknowledged enough new sends for a verdict. Return whether that came in time."""
        deadline_ns = clock.now() + self._full_recovery_limit_ns()
        earlier_counts = self._acknowledged()

        def has_enough_sends() -> bool:
            return self._each_group_has(Gates().recovered_send_ok, self._acknowledged() - earlier_counts)

        no_send_fails = self._watch_absence_of_failures(clock)
        replicas_caught_up = self._state.are_replicas_caught_up
        tests = (sends_succeed, consumers_receive, no_send_fails, replicas_caught_up, has_enough_sends)

        def has_recovered() -> bool:
            """Return whether all tests hold; while the load is paused, whether the replicas have caught up."""
            results = [test() for test in tests]  # all are called, since a call updates their counts
            return replicas_caught_up() if self._is_idle() else all(results)

        return await _poll_until(clock, has_recovered, deadline_ns)

    def _has_leaders(self) -> bool:
        """Return whether a running node leads each group, in a system that has leaders."""
        groups = self._cluster.roles.used_groups()
        return not self._cluster.system.has_leaders or all(self._state.leader(group) for group in groups)

    def _each_group_has(self, least: float, acknowledged: Mapping[str, int]) -> bool:
        """Return whether each group has at least ``least`` of the ``acknowledged`` sends, which are given by queue.

        Always true for producers that are pinned to their queues. Only the others can avoid a group that was down.
        """
        counts = self._totals_by_group([acknowledged]).values()
        return self._cluster.plan.load.routing == PINNED or all(count >= least for count in counts)

    def _watch_rerouted_sends(self, clock: LoadClock) -> Callable[[], bool]:
        """Return a function that tells whether producers get around a failed group: for `STABLE_SERVICE_NS`, sends were
        acknowledged by any group and none has failed. It is never true if they cannot turn to another group."""
        if self._cluster.plan.load.routing == PINNED or len(self._cluster.topology.groups) == 1:
            return lambda: False

        def total_acknowledged() -> dict[str, int]:
            return {"all groups": sum(worker.ok - worker.weak for worker in self._progress())}

        counts = SteadyCounts(total_acknowledged, clock.now() + int(COUNT_LAG_S * 1e9), self._longest_round_ns)
        no_failures = self._watch_absence_of_failures(clock, STABLE_SERVICE_NS)
        return lambda: all([counts.have_grown_for(STABLE_SERVICE_NS, clock.now()), no_failures()])

    async def _reaction_to_disk(
        self, clock: LoadClock, until: str, record: Record, leaders: frozenset[tuple[str, str]], deadline_ns: int
    ) -> Mapping[str, object]:
        """Wait until a disk fault has had its effect, and return what was seen.

        Depending on ``until``, the targets must have used their disks, or have run out of space.
        """
        disks = self._disk_watches[record.id] = DiskWatch(self._cluster, record.targets, self._acknowledged)
        await disks.begin()
        seen: Mapping[str, object] = {}
        if until == DISK_USE:
            await disks.await_use(clock, deadline_ns)
        elif await disks.await_lack_of_room(clock, self._watch_disturbance(clock, leaders), deadline_ns):
            seen = await self._reaction_to_full_disk(clock, record, leaders, deadline_ns)
        return {**seen, "disk": await disks.evidence()}

    async def _reaction_to_full_disk(
        self, clock: LoadClock, record: Record, leaders: frozenset[tuple[str, str]], deadline_ns: int
    ) -> Mapping[str, object]:
        """Give the cluster a few seconds to react to a full disk, and return what was seen. A system with failover also
        gets the time for an election, but not for a timeout, since a node notices a full disk at once."""
        claims = self._claims()
        end_ns = clock.now() + 2 * _STEADY_SERVICE_NS
        if not claims.fails_over:
            await clock.wait_until_unless_stopped(min(end_ns, deadline_ns))
            return {}
        end_ns += int(claims.election_s * 1e9)
        return await self.reaction(clock, FAILOVER, record, leaders, min(end_ns, deadline_ns))

    def _watch_disturbance(self, clock: LoadClock, leaders: frozenset[tuple[str, str]]) -> Callable[[], bool]:
        """Return a test of whether there is another leader, or a group has stopped acknowledging."""
        last_counts = self._totals_by_group([self._acknowledged()])
        last_growth_ns = clock.now()

        def is_disturbed() -> bool:
            """Return whether there is a new leader, or some group's count of acknowledgements has stopped growing."""
            nonlocal last_counts, last_growth_ns
            counts = self._totals_by_group([self._acknowledged()])
            if self._is_idle() or _have_all_grown(counts, last_counts):
                last_counts = counts
                last_growth_ns = clock.now()
            has_stalled = clock.now() - last_growth_ns > self._longest_round_ns
            return has_stalled or bool(self.leaders() - leaders)

        return is_disturbed

    def _acknowledged(self) -> Counter[str]:
        """Return the number of acknowledged sends by queue, summed over all workers."""
        return sum((Counter(worker.acknowledged) for worker in self._progress()), Counter[str]())

    def _watch_absence_of_failures(self, clock: LoadClock, length_ns: int = _STEADY_SERVICE_NS) -> Callable[[], bool]:
        """Return a test of whether no send has failed for long enough. Some producers may still ask the old leader
        while the others have found the new one."""
        unchanged_failures = _UnchangedCount(lambda: sum(map(self._failure_count, self._progress())), clock)
        return lambda: unchanged_failures.duration_ns() >= length_ns

    def _failure_count(self, worker: Progress) -> int:
        """Return how many operations of a worker have failed. Clients that stay with one node may be refused by a
        healthy follower all the time, so that does not count."""
        count = worker.fail + worker.info + worker.weak
        return count if self._cluster.plan.load.sends_messages else count - worker.refusals.count

    def _redelivery_s(self) -> float:
        """Return for how long the group may wait for a consumer that a fault has hit; 0 if none was hit."""
        return (self._claims().redelivery_s or 0.0) if self._has_hit_clients else 0.0

    def _claims(self) -> Claims:
        """Return what the system promises, such as failover and its duration, with its present replicas."""
        cluster = self._cluster
        return cluster.system.claims({group.name: cluster.roles.replicas(group) for group in cluster.topology.groups})

    def _watch_sends(self, clock: LoadClock) -> Callable[[], bool]:
        """Return a test of whether every group has acknowledged sends for long enough, counted from now."""
        counts = self._watch_growth(clock, lambda worker: worker.acknowledged)
        return lambda: counts.have_grown_for(_STEADY_SERVICE_NS, clock.now())

    def _watch_deliveries(self, clock: LoadClock) -> Callable[[], bool]:
        """Return a test of whether consumers have got messages of every group from now on. They may take them in large
        batches, so pauses mean nothing."""
        counts = self._watch_growth(clock, lambda worker: worker.received, has_pauses=True)
        return lambda: not self._has_consumers or counts.have_grown_for(length_ns=1, now_ns=clock.now())

    def _watch_growth(
        self, clock: LoadClock, of_worker: Callable[[Progress], Mapping[str, int]], *, has_pauses: bool = False
    ) -> SteadyCounts:
        """Return an object that tells for how long a count has kept growing in every group, from now on.

        ``of_worker`` picks that count, by queue, from a worker's report. With ``has_pauses``, growth may pause for any
        time.
        """
        return SteadyCounts(
            counts=lambda: self._totals_by_group(map(of_worker, self._progress())),
            from_ns=clock.now() + int(COUNT_LAG_S * 1e9),
            longest_round_ns=UNLIMITED_NS if has_pauses else self._longest_round_ns,
        )

    def _totals_by_group(self, by_queue: Iterable[Mapping[str, int]]) -> dict[str, int]:
        """Add up counts by queue to a total for each group. Groups of nearly idle topics are left out, so that no wait
        depends on their next message."""
        routes = routes_of(self._cluster.plan.load)
        groups = self._cluster.roles.used_groups()
        totals = {group.name: 0 for group in groups if not routes.is_nearly_idle(group.further_topic)}
        for counts in by_queue:
            for name, count in counts.items():
                if (group := Queue.parse(name).group) in totals:
                    totals[group] += count
        return totals

    def _lagging_replicas(self) -> Collection[str]:
        """Return the replicas that hold less than their leader held a second ago."""
        cluster = self._cluster
        now_s = self._cluster.clock.monotonic()
        return [
            node for node in cluster.topology.brokers if cluster.roles.progress.lag_of(node, Lag.BEHIND, now_s, now_s)
        ]


def _have_all_grown(counts: Mapping[str, int], earlier: Mapping[str, int]) -> bool:
    return all(count > earlier.get(group, 0) for group, count in counts.items())


async def _poll_until(clock: LoadClock, holds: Callable[[], bool], deadline_ns: int) -> bool:
    """Return True as soon as something holds; False at the deadline, or when the load is stopped."""
    while not holds():
        if clock.now() >= deadline_ns or not await clock.sleep_unless_stopped(POLL_S):
            return False
    return True
