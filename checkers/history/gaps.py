"""Finds the gaps between successes, such as acknowledgements or deliveries. Every downtime is measured with these.

`times` are always sorted, and all values are nanoseconds.
"""

from collections.abc import Sequence

import numpy as np

from checkers.history.columns import NEVER, Int

Span = tuple[int, int]


def gap_edges(times: Int, span: Span) -> Int:
    """Return the edges of the gaps in a span: with successes at 2, 5 and 9, the span (3, 8) gives 3, 5, 8."""
    begin, end = span
    inside = times[np.searchsorted(times, begin, side="right") : np.searchsorted(times, end)]
    return np.concatenate([[begin], inside, [max(begin, end)]])


def gaps_around(times: Int, instants: Int, outer: Span = (0, int(NEVER))) -> tuple[Int, Int]:
    """Return for each instant the last success up to it, and the first one after it. The ends of `outer` stand in for
    those that do not exist."""
    edges: Int = np.concatenate([[outer[0]], times, [outer[1]]]).astype(np.int64)
    earlier_count = np.searchsorted(times, instants, side="right")
    return edges[earlier_count], edges[earlier_count + 1]


def gap_around(times: Int, instant: int, outer: Span = (0, int(NEVER))) -> Span:
    """Return `gaps_around` for one instant, without copying the times."""
    earlier_count = int(np.searchsorted(times, instant, side="right"))
    before = int(times[earlier_count - 1]) if earlier_count else outer[0]
    return before, int(times[earlier_count]) if earlier_count < len(times) else outer[1]


def long_gaps(times: Int, span: Span, longer_than: int) -> list[Span]:
    """Return the gaps in a span that exceed a length."""
    edges = gap_edges(times, span)
    return [(int(edges[index]), int(edges[index + 1])) for index in np.flatnonzero(np.diff(edges) > longer_than)]


def longest_gap_s(times: Sequence[int], span: Span, exempt: Sequence[Span] = ()) -> float | None:
    """Return the seconds of the longest whole gap between two successes that overlaps a span, without the `exempt`
    times in it; None if there is no such gap."""
    if not times:
        return None
    successes = np.array(times, dtype=np.int64)
    first, _ = gap_around(successes, span[0], (times[0], times[-1]))
    _, last = gap_around(successes, span[1] - 1, (times[0], times[-1]))
    if times[-1] <= span[0] or span[1] <= times[0] or last <= first:
        return None
    edges = gap_edges(successes, (first, last))
    clock = edges - sum(np.clip(edges, begin, end) for begin, end in exempt)
    return round(int(np.diff(clock).max()) / 1e9, 3)
