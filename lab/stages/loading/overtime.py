"""Lets the load go on after a fault that ended late, until it has twice the acknowledgements that a verdict needs.

A plan cannot know how long a user's own server takes to start: a JVM needs between 3 and 30 seconds. Nor can it know
when faults end that wait for each other. `gate_waits` has the waits for the minimum itself, in every run.
"""

from collections.abc import Callable, Mapping
from typing import Final

from lab.load.workloads.load_clock import LoadClock
from lab.stages.faults.fault_scheduler import restarts_nodes
from lab.stages.waits import Waits
from nemesis.catalogue import effects_of
from nemesis.effects import Effect
from nemesis.fault import Record
lazy from checkers.history.meta import Gates

MIN_RECOVERY_WAIT_S: Final = 20.0
LONGEST_S: Final = 90.0
POLL_S: Final = 0.25
COUNT_LAG_S: Final = 0.5
"""Workers report their counts a few times a second, so an acknowledgement may be counted this much later."""


def needed_sends(gates: Mapping[str, float], name: str, groups: int) -> int:
    """Return how many acknowledged sends the whole cluster needs so that the run can be judged.

    ``gates[name]`` is the minimum for each replica group. It is doubled, since groups get unequal shares of the load.
    """
    return int(2 * _minimum_for_verdict(gates, name) * groups)


def recovery_limit_ns(recover_s: float) -> int:
    """Return how long the load waits for a system that may take ``recover_s`` to acknowledge sends again."""
    return int(min(max(MIN_RECOVERY_WAIT_S, recover_s), LONGEST_S) * 1e9)


def _minimum_for_verdict(gates: Mapping[str, float], name: str) -> float:
    """Return the minimum activity (gate) with this name that a verdict needs: the run's own value, or the default."""
    return gates.get(name, getattr(Gates(), name))


class Overtime:
    """Counts the acknowledgements since the last restart. ``acknowledged`` returns those of the whole run so far.

    With ``recover_s`` they count from the end of the last fault of any kind, and may take so long.
    """

    def __init__(
        self, acknowledged: Callable[[], int], now_ns: Callable[[], int], recover_s: float | None = None
    ) -> None:
        """Prepare to prolong the load until ``acknowledged`` sends show that the cluster has recovered.

        By default, only faults that restart nodes need such sends. If ``recover_s`` is given, other faults need them
        too, and it is the time that a recovery may take.
        """
        self._recover_s = recover_s
        self._acknowledged = acknowledged
        self._now_ns = now_ns
        self._send_baseline = 0  # the sends acknowledged before the last healing that counts
        self._deadline_ns = 0  # when to stop waiting; 0 until a healing sets it
        self._late_reports_until_ns = 0  # until then, workers may still report sends from before the restart

    def note_healing(self, record: Record) -> None:
        """After a fault is healed, update the wait for the acknowledged sends that show the recovery.

        A fault that needs a recovery resets both the deadline and the count of sends. A pause of the load only renews
        the deadline.
        """
        fault_spec = f"{record.kind}:{record.asked}"  # such as "kill:leader"
        effects = effects_of(fault_spec)
        counts_after_any_fault = self._recover_s is not None  # given if the load waits for every fault's recovery
        if effects.has(Effect.STOPS_LOAD):  # nothing was sent meanwhile
            if self._deadline_ns:  # 0: no earlier fault has set a deadline
                self._renew_deadline()
        elif restarts_nodes(effects) or counts_after_any_fault:
            self._renew_deadline()
            self._reset_send_baseline()

    def _renew_deadline(self) -> None:
        """Set the deadline to now plus the system's recovery time."""
        self._deadline_ns = self._now_ns() + recovery_limit_ns(self._recover_s or 0.0)

    def _reset_send_baseline(self) -> None:
        """Take the sends acknowledged so far as the baseline, so that only later sends count towards the recovery.

        Workers report late, so also note until when their reports may still belong to the baseline.
        """
        self._send_baseline = self._acknowledged()
        self._late_reports_until_ns = self._now_ns() + int(COUNT_LAG_S * 1e9)

    async def wait(self, clock: LoadClock, gates: Mapping[str, float], groups: int, waits: Waits | None = None) -> None:
        """Wait until enough sends for a verdict are acknowledged, both in all and since the last restart of a node.

        ``gates`` has these two minimums by name, and ``groups`` is the number of replica groups.
        """
        needed_since_restart = needed_sends(gates, "recovered_send_ok", groups)
        if needed_since_restart:
            await self._add_late_reports_to_baseline(clock)
        needed_in_all = _minimum_for_verdict(gates, "send_ok")
        goal = max(needed_in_all, self._send_baseline + needed_since_restart)
        await self._await_acknowledgements(goal, clock, status_line=waits or Waits())

    async def _await_acknowledgements(self, goal: float, clock: LoadClock, status_line: Waits) -> None:
        """Wait until ``goal`` sends are acknowledged, the deadline passes, or the load stops. Show what is lacking."""
        while self._acknowledged() < goal and self._now_ns() < self._deadline_ns:
            is_load_running = await clock.sleep_unless_stopped(POLL_S)
            if not is_load_running:
                break
            lacking = max(goal - self._acknowledged(), 0)
            status_line.note(f"the load goes on for {lacking:,.0f} more acknowledgements", self._deadline_ns)
        status_line.end()

    async def _add_late_reports_to_baseline(self, clock: LoadClock) -> None:
        """Wait for the workers' delayed reports, and then retake the count of sends from before the last healing.

        Otherwise, old sends that are reported late would look like a recovery.
        """
        remaining_ns = self._late_reports_until_ns - self._now_ns()
        if remaining_ns <= 0:  # too late: the reports already include sends from after the restart
            return
        is_load_running = await clock.sleep_unless_stopped(remaining_ns / 1e9)
        if is_load_running:
            self._send_baseline = self._acknowledged()
