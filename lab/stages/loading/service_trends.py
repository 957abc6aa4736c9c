"""Tells whether a cluster serves again after a fault, by how long the clients' counts have grown or stood still."""

from collections.abc import Callable, Mapping
from typing import Final

from lab.load.workloads.load_clock import LoadClock

Counts = Callable[[], Mapping[str, int]]


class SteadyCounts:
    """Tells for how long the count of every group has kept growing.

    A round ends when all counts have grown since the last round. A round that takes more than ``longest_round_ns`` is
    an interruption. Counts from before ``from_ns`` are ignored, since workers report them late.
    """

    def __init__(self, counts: Counts, from_ns: int, longest_round_ns: int) -> None:
        """Track for how long the message counts of all replica groups keep growing (a streak), from ``from_ns`` on.

        The streak ends if it takes longer than ``longest_round_ns`` until every count has grown again.
        """
        self._read_counts = counts
        self._from_ns = from_ns
        self._longest_gap_ns = longest_round_ns
        self._baseline = counts()  # by group: the count to exceed next
        self._streak_began_at_ns: int | None = None  # None while there is no streak
        self._last_growth_at_ns = 0

    def have_grown_for(self, length_ns: int, now_ns: int) -> bool:
        """Take a new sample of the counts, and return whether their streak of growth has lasted for ``length_ns``."""
        self._sample(now_ns)
        if self._streak_began_at_ns is None:
            return False
        return self._last_growth_at_ns - self._streak_began_at_ns >= length_ns

    def _sample(self, now_ns: int) -> None:
        """Read each replica group's message count, and update the streak: the period in which all counts keep growing.

        Too long a gap ends the streak. Growth of every count beyond the baseline begins or extends it.
        """
        counts = self._read_counts()
        if now_ns - self._last_growth_at_ns > self._longest_gap_ns:
            self._streak_began_at_ns = None
        if now_ns < self._from_ns:  # too early: the counts only become the baseline
            self._baseline = counts
        elif have_all_grown(counts, self._baseline):
            self._extend_streak(counts, now_ns)

    def _extend_streak(self, counts: Mapping[str, int], now_ns: int) -> None:
        """Note the time at which all counts have grown, and make them the baseline of the next round."""
        self._baseline = counts
        self._last_growth_at_ns = now_ns
        if self._streak_began_at_ns is None:
            self._streak_began_at_ns = now_ns


class UnchangedCount:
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


def have_all_grown(counts: Mapping[str, int], earlier: Mapping[str, int]) -> bool:
    """Return whether every replica group's message count is higher than its ``earlier`` one."""
    return all(count > earlier.get(group, 0) for group, count in counts.items())


# --- Tells when the service has come back during a fault, and has stayed: the reaction ``until = "steady"``.

LEAST_STAY_S: Final = 10.0
MOST_STAY_S: Final = 20.0


def stay_ns(election_s: float) -> int:
    """Return how long the service must stay: as long as a further election may take, within fixed bounds."""
    return int(min(max(election_s, LEAST_STAY_S), MOST_STAY_S) * 1e9)


class SteadyService:
    """Follows a cluster from a fault on. `acknowledged` returns the count of sends of each group, `failures` the count
    of failed sends, and `leaders` a pair of group and node for each leader.

    A cluster that has neither paused for `longest_gap_ns` nor changed a leader is never steady, since one of its timers
    may still run out.
    """

    def __init__(
        self,
        acknowledged: Callable[[], dict[str, int]],
        failures: Callable[[], int],
        leaders: Callable[[], frozenset[tuple[str, str]]],
        *,
        old_leaders: frozenset[tuple[str, str]],
        now_ns: int,
        longest_gap_ns: int,
        stay_ns: int,
    ) -> None:
        self._acknowledged = acknowledged
        self._failures = failures
        self._leaders = leaders
        self._longest_gap_ns = longest_gap_ns
        self._stay_ns = stay_ns
        self._last_counts = acknowledged()
        self._last_failures = failures()
        self._last_leaders = old_leaders
        self._grown_ns = dict.fromkeys(self._last_counts, now_ns)  # by group
        self._disturbed_ns = now_ns
        self._has_reacted = False

    def is_reached(self, now_ns: int) -> bool:
        """Take a sample. Return whether the cluster has reacted, and has since served for the whole stay without a
        pause, a failed send or a new leader."""
        counts, failures, leaders = self._acknowledged(), self._failures(), self._leaders()
        self._grown_ns |= {group: now_ns for group, count in counts.items() if count > self._last_counts.get(group, 0)}
        is_paused = any(now_ns - grown_ns > self._longest_gap_ns for grown_ns in self._grown_ns.values())
        is_reacting = is_paused or bool(leaders - self._last_leaders)
        self._has_reacted |= is_reacting
        if is_reacting or failures != self._last_failures:
            self._disturbed_ns = now_ns
        self._last_counts, self._last_failures = counts, failures
        self._last_leaders = leaders if is_reacting else self._last_leaders  # a missed answer is no change
        return self._has_reacted and now_ns - self._disturbed_ns >= self._stay_ns
