"""Decides from the nodes' status polls when to stop waiting for the replicas to catch up before the final read. Pure.

All times are seconds of the monotonic clock.
"""

import math
from collections.abc import Mapping, Sequence
from typing import Final

from lab.plan.plan import Drain as Bounds

EXTENSION: Final = 2  # how many times the deadline a replica or a consumer gets in addition, while it catches up
COPYING_S: Final = 5.0
"""Replicas that report unequal amounts are taken to be copying until none of these has changed for so long."""
STALL_SHARE_OF_LIMIT: Final = 0.25  # a replica that has not caught up at all for so long is stalled


class ReadinessWait:
    """One wait, as of its newest poll. ``limits_s`` says how long each group may take to become Ready."""

    def __init__(self, bounds: Bounds, limits_s: Mapping[str, float], began: float) -> None:
        """Begin a wait for replica groups to become ready.

        `limits_s` has each group's timeout, counted from `began`. `bounds` has the plan's other times, such as how long
        a group must stay ready.
        """
        self.now = began  # the time of the latest poll
        self.reasons: Mapping[str, Sequence[str]] = {}  # by group: why it is not Ready
        self.amounts: Mapping[str, list[int]] = {}  # by group that may still be copying: what each replica holds
        self._bounds = bounds
        self._limits_s = limits_s
        self._began = began
        self._ready_since: dict[str, float] = {}  # by Ready group
        self._smallest_lags: dict[str, int] = {}
        self._lag_shrank_at = 0.0  # when a group's lag was last smaller than ever before
        self._amounts_changed_at = began

    def note_poll(
        self,
        now: float,
        reasons: Mapping[str, Sequence[str]],
        amounts: Mapping[str, list[int]],
        lags: Mapping[str, int | None],
    ) -> None:
        """Store the results of one poll, and note since when each group is ready and when replication last advanced.

        By group, ``reasons`` says why it is not ready, ``amounts`` how much each replica holds, and ``lags`` how far
        the replicas are behind their leader.
        """
        if amounts != self.amounts:
            self._amounts_changed_at = now
        self.now = now
        self.reasons = reasons
        self.amounts = amounts
        ready_groups = [group for group in reasons if not reasons[group]]
        self._ready_since = {group: self._ready_since.get(group, now) for group in ready_groups}
        for group, lag in lags.items():
            if lag is not None and lag < self._smallest_lags.get(group, math.inf):
                self._smallest_lags[group] = lag
                self._lag_shrank_at = now

    def unready_groups(self) -> list[str]:
        """Return the groups that are not Ready now."""
        return [group for group, reasons in self.reasons.items() if reasons]

    def steady_groups(self) -> set[str]:
        """Return the groups that have been Ready for long enough, and whose replicas are not copying."""
        ready_for_s = self._bounds.ready_for.s
        long_ready = {group for group, since in self._ready_since.items() if self.now - since >= ready_for_s}
        return long_ready - self._copying_groups()

    def _copying_groups(self) -> set[str]:
        """Return the groups whose replicas seem to be still copying data from each other.

        Copying counts as over once no replica's amount of data has changed for a quiet period, or at the deadline.
        """
        unsettled_groups = set(self.amounts)  # polls report amounts only for groups with unequal replicas or no leader
        copying_until = min(self._amounts_changed_at + COPYING_S, self._deadline())
        return unsettled_groups if self.now < copying_until else set()

    def has_succeeded(self) -> bool:
        """Return whether all groups have been ready for long enough, and no replica is still copying."""
        return self.steady_groups() == set(self.reasons)

    def is_catching_up(self) -> bool:
        """Return whether a replica has recently reduced its lag, or changed the amount of data that it holds."""
        has_lag_shrunk_recently = not self._is_stalled()
        recent_s = STALL_SHARE_OF_LIMIT * self._limit_s()
        has_amount_changed = bool(self.amounts) and self.now < self._amounts_changed_at + recent_s
        return has_lag_shrunk_recently or has_amount_changed

    def has_timed_out(self) -> bool:
        """Return whether the deadline has passed. While the lag of a replica shrinks, the extended one applies."""
        deadline = self._deadline() if self._is_stalled() else self.extended_deadline()
        return self.now >= deadline

    def extended_deadline(self) -> float:
        """Return the deadline for replicas that are catching up."""
        return self._deadline() + EXTENSION * self._bounds.recover_within.s

    def next_deadline(self) -> float:
        """Return the deadline, or the extended one once that has passed."""
        deadline = self._deadline()
        return deadline if self.now < deadline else self.extended_deadline()

    def _deadline(self) -> float:
        """Return when the wait for ready replica groups times out, unless it is extended."""
        return self._began + self._limit_s()

    def _limit_s(self) -> float:
        """Return the longest time limit of the groups that are not Ready, or of all groups if all are Ready."""
        groups = self.unready_groups() or list(self._limits_s)
        return max(self._limits_s[group] for group in groups)

    def _is_stalled(self) -> bool:
        """Return whether no replica group has reduced its replication lag for a set share of the time limit."""
        return self.now - self._lag_shrank_at >= STALL_SHARE_OF_LIMIT * self._limit_s()
