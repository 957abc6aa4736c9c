"""Tells the fault scheduler whether a user's applications make progress, from the message ids that they print.

In `lab try` this takes the place of the reports of the lab's own clients.
"""

from bisect import bisect_right
from collections.abc import Callable, Collection, Mapping, Sequence
from itertools import pairwise

from checkers.programs.standstill import PACE_NS, READ_DELAY_NS, RESUME_MIN_S
from lab.load.workers.messages import Progress
from lab.load.workloads.load_clock import LoadClock
from lab.plan.topology import Queue
from lab.stages.loading.service_watch import CATCH_UP_TIMEOUT_NS, POLL_S, ServiceWatch
from lab.stages.tested_cluster.testcluster import TestCluster
from nemesis.injectors.watching import SendsSeen


class ProgramCounts:
    """When the producer has printed its keys, and how many the consumers have. Implements
    `nemesis.injectors.watching.Sends`.

    Times are of the machine's monotonic clock, and ``start_ns`` is the beginning of the history on it.
    """

    def __init__(self, monotonic_ns: Callable[[], int], start_ns: int) -> None:
        self._monotonic_ns = monotonic_ns
        self._start_ns = start_ns
        self.acknowledged_ns: list[int] = []
        self.handled = 0

    def watch(self, groups: Collection[str]) -> Callable[[], SendsSeen]:
        """See `Sends`. A program does not say when it begins a send, so one counts as begun when it is due after the
        longest recent pause. A window that is too short for that is opened again."""
        opened_ns = self._monotonic_ns()
        times_ns = self.acknowledged_ns
        recent_ns = times_ns[bisect_right(times_ns, opened_ns - PACE_NS) :]
        pauses_ns = [later - earlier for earlier, later in pairwise([opened_ns - PACE_NS, *recent_ns, opened_ns])]
        due_ns = opened_ns + max(pauses_ns)

        def look() -> SendsSeen:
            acknowledged = len(times_ns) - bisect_right(times_ns, opened_ns + READ_DELAY_NS)
            return SendsSeen((due_ns - self._start_ns,), acknowledged)

        return look


class ProgramService(ServiceWatch):
    """The waits of `lab run`, with the counts of programs. Their output names no partition, so each key counts for all
    of them."""

    resuming_ns = round(RESUME_MIN_S * 1e9)  # a program that knows only the node which is away would wait for ever

    def __init__(self, cluster: TestCluster, counts: ProgramCounts, *, has_consumers: bool) -> None:
        super().__init__(cluster, self._as_progress, lambda done: None)
        self._counts = counts
        self._has_consumers = has_consumers
        self._state_before_hold: Mapping[str, object] | None = None

    async def before_hold(self, clock: LoadClock, longest_ns: int, *, is_first: bool) -> None:
        """Wait for the next fault's `before_fault` now, since a consumer is then held, and must be stopped at once."""
        self._state_before_hold = await super().before_fault(clock, longest_ns, is_first=is_first)

    async def before_fault(self, clock: LoadClock, longest_ns: int, *, is_first: bool) -> Mapping[str, object]:
        """See `ServiceWatch`."""
        state, self._state_before_hold = self._state_before_hold, None
        return state or await super().before_fault(clock, longest_ns, is_first=is_first)

    async def await_replicas(self, clock: LoadClock) -> bool:
        """Wait until all replicas have caught up with their leaders, and return whether that came in time."""
        deadline_ns = clock.now() + CATCH_UP_TIMEOUT_NS
        while not self._state.are_replicas_caught_up():
            if clock.now() >= deadline_ns or not await clock.sleep_unless_stopped(POLL_S):
                return False
        return True

    async def await_answers(self, clock: LoadClock) -> bool:
        """Wait until every running broker tells its role, and return whether that came in time. A server may open its
        port, which ends a healing, long before that."""
        cluster = self._cluster
        deadline_ns = clock.now() + round(cluster.system.declaration.recover_s * 1e9) + CATCH_UP_TIMEOUT_NS
        for node in cluster.topology.brokers:
            while node in cluster.supervisor.running_pids() and not await cluster.roles.ask(node):
                if clock.now() >= deadline_ns or not await clock.sleep_unless_stopped(POLL_S):
                    return False
        return True

    def _as_progress(self) -> Sequence[Progress]:
        queues = [str(Queue(self._cluster.roles.topic, group.name, 0)) for group in self._cluster.topology.groups]
        acknowledged = len(self._counts.acknowledged_ns)
        by_queue = dict.fromkeys(queues, acknowledged), dict.fromkeys(queues, self._counts.handled)
        return [Progress("", acknowledged, 0, 0, 0, 0, 0, None, *by_queue)]
