"""Prolongs the load until a run has enough acknowledged sends for a verdict: before, during and after the faults.

Such a minimum is a "gate". Runs of a plan and runs directed from Python use the same waits. They only add load. The
checks judge the history without them, so a wait that runs out leaves the verdict unknown.
"""

from collections import Counter
from collections.abc import Callable, Mapping
from typing import Any, Final

import msgspec

from checkers.history.meta import Gates, Meta, parse_meta
from lab.load.workers.pool import WorkerPool
from lab.load.workloads.load_clock import LoadClock
from lab.plan.fault_tables import LONGEST_GATE_WAIT
from lab.plan.topology import Queue
from lab.stages.loading.overtime import COUNT_LAG_S, POLL_S, recovery_limit_ns
from lab.stages.tested_cluster.lost_leaders import lost_leader
from lab.stages.tested_cluster.testcluster import TestCluster
from lab.stages.waits import Waits
lazy from checkers.facts.queues.subscriptions import required_sends

ATTEMPTS_MARGIN: Final = 1.5
"""Sends are due at slightly irregular times, so a fault lasts this much longer than its attempts need on average."""
COUNT_MARGIN: Final = 1.25
"""A wait that has begun goes on to this multiple of a gate, since the workers count sends that the gate does not: those
that began before a healing, for example."""
SENDS_PER_ROUND: Final = 8
"""Clients choose their queues at random, so each group may miss so many of its turns."""

Lacking = Callable[[float], float]
"""Takes a multiple of the gates, and returns how many acknowledged sends are missing for it."""


class GateWaits:
    """Follows the acknowledgements that the workers of a `pool` report. ``now_ns`` stands still during stalls of the
    machine."""

    def __init__(self, cluster: TestCluster, pool: WorkerPool, now_ns: Callable[[], int], status_line: Waits) -> None:
        self.gates = Gates()
        self._meta = Meta()
        self._cluster = cluster
        self._pool = pool
        self._now_ns = now_ns
        self._status_line = status_line
        self._healed_ns: int | None = None  # when the last fault was over
        self._before_healing: Counter[str] = Counter()  # the acknowledgements until then
        self._has_given_up = False  # on the sends since then

    def use_gates(self, meta: Mapping[str, Any]) -> None:
        """Take the gates from the value of the history's first event. Call this before the first wait."""
        self._meta = parse_meta(msgspec.json.decode(msgspec.json.encode(meta)))
        self.gates = self._meta.gate_values()

    def note_healing(self) -> None:
        """Count the sends that show the recovery from now on."""
        self._healed_ns = self._now_ns()
        self._has_given_up = False
        self.note_progress()

    def note_progress(self) -> None:
        """Take a worker's report. One that comes soon after a healing may still have sends from before it."""
        if self._healed_ns is not None and self._now_ns() - self._healed_ns < COUNT_LAG_S * 1e9:
            self._before_healing = self._acknowledged()

    # --- what is lacking

    def lacking_warm_up(self, multiple: float = 1) -> float:
        """Return how many more sends must be acknowledged before the first fault."""
        return self._lacking_in_groups(multiple * self.gates.warm_send_ok, self._acknowledged())

    def lacking_in_all(self, multiple: float = 1) -> float:
        """Return how many more sends must be acknowledged in the whole run."""
        return max(0, multiple * self.gates.send_ok - self._acknowledged()[""])

    def lacking_at_end(self, multiple: float = 1) -> float:
        """Return how many more sends must be acknowledged before the load may end; none if it has waited in vain."""
        if self._has_given_up:
            return 0
        needed = 0 if self._healed_ns is None else multiple * self.gates.recovered_send_ok
        since_healing = self._acknowledged() - self._before_healing
        return self.lacking_in_all(multiple) + self._lacking_in_groups(needed, since_healing)

    def attempts_ns(self, multiple: float = ATTEMPTS_MARGIN) -> int:
        """Return how long a fault must last for this multiple of the sends that a verdict needs during it."""
        load = self._cluster.plan.load
        is_uneven = load.burst_every is not None or load.send_batch > 1  # half of the sends may then come only later
        return int(1e9 * multiple * self.gates.attempts_per_fault / (load.rate / 2 if is_uneven else load.rate))

    def _lacking_in_groups(self, gate: float, acknowledged: Counter[str]) -> float:
        """Return what is missing for a gate that counts in each group, apart from those that can never serve again."""
        cluster = self._cluster
        if not cluster.plan.load.sends_messages:  # the gates of such a workload count all writes together
            return max(0, gate - acknowledged[""])
        groups = [group for group in cluster.roles.used_groups() if not lost_leader(cluster, cluster.roles, group)]
        return sum(max(0, self._required(group.name, gate) - acknowledged[group.name]) for group in groups)

    def _required(self, group: str, gate: float) -> float:
        """Return the part of a gate that applies to a group. It is less for one whose topics get little of the load."""
        if self._meta.traits.routes is None:
            return gate
        return required_sends(self._meta, group, gate)

    def _acknowledged(self) -> Counter[str]:
        """Return the acknowledged sends by replica group, and under "" their total."""
        counts: Counter[str] = Counter()
        for worker in self._pool.progress.values():
            counts[""] += worker.ok - worker.weak
            for queue, count in worker.acknowledged.items():
                if group := Queue.parse(queue).group:
                    counts[group] += count
        return counts

    # --- the waits

    async def await_warm_up(self, clock: LoadClock, lacking: Lacking) -> None:
        """Wait for the first sends. The cluster has as long for them as for a recovery."""
        await self._await_sends(clock, lacking, lambda since_ns: since_ns + self._recovery_ns)

    async def await_attempts(self, clock: LoadClock, passed_ns: int) -> None:
        """Wait until the clients have had the time for their sends during a fault that began so long ago. Idle clients
        would not use it."""
        if not self._pool.is_idle():
            await clock.sleep_unless_stopped(min(self.attempts_ns() - passed_ns, LONGEST_GATE_WAIT.ns) / 1e9)

    async def await_end(self, clock: LoadClock, has_open_faults: Callable[[], bool]) -> None:
        """Wait for the sends that are lacking at the end. Only a cluster without a fault gets the time to recover."""

        def silent_until_ns(_since_ns: int) -> int:
            return 0 if has_open_faults() or self._healed_ns is None else self._healed_ns + self._recovery_ns

        await self._await_sends(clock, self.lacking_at_end, silent_until_ns)
        self._has_given_up = self.lacking_at_end() > 0 and not self._pool.is_idle()

    @property
    def _recovery_ns(self) -> int:
        return recovery_limit_ns(self._cluster.system.declaration.recover_s)

    async def _await_sends(self, clock: LoadClock, lacking: Lacking, silent_until_ns: Callable[[int], int]) -> None:
        """Wait while sends are lacking and their number falls, for `LONGEST_GATE_WAIT` at most.

        ``silent_until_ns`` takes the beginning of the wait, and returns until when that number need not fall.
        """
        if not lacking(1):
            return
        load = self._cluster.plan.load
        round_s = SENDS_PER_ROUND * len(self._cluster.topology.groups) / load.rate
        longest_gap_ns = load.operation_timeout.ns + load.transaction_time.ns + int(round_s * 1e9)
        began_ns = changed_ns = self._now_ns()
        missing = lacking(COUNT_MARGIN)
        while missing and not self._pool.is_idle():
            deadline_ns = max(silent_until_ns(began_ns), changed_ns + longest_gap_ns)
            deadline_ns = min(deadline_ns, began_ns + LONGEST_GATE_WAIT.ns)
            self._status_line.note(f"the load goes on for {missing:,.0f} more acknowledgements", deadline_ns)
            if self._now_ns() >= deadline_ns or not await clock.sleep_unless_stopped(POLL_S):
                break
            if (still_missing := lacking(COUNT_MARGIN)) != missing:
                missing = still_missing
                changed_ns = self._now_ns()
        self._status_line.end()
