"""Helpers for time intervals (begin, end) in nanoseconds: summing, clipping, subtracting, and indexes by time."""

from bisect import bisect_left
from collections.abc import Callable, Iterable, Sequence
from itertools import accumulate
from operator import itemgetter

from checkers.facts.service.serving_conditions import Span


def total_seconds(spans: Iterable[Span]) -> float:
    """Return the total length of some spans in seconds."""
    return sum(end - begin for begin, end in spans) / 1e9


def clip_spans(spans: Iterable[Span], begin: int, end: int) -> list[Span]:
    """Return the parts of some spans that lie within `[begin, end]`."""
    return [(max(since, begin), min(until, end)) for since, until in spans if since < end and until > begin]


def subtract_spans(spans: Sequence[Span], begin: int, end: int) -> list[Span]:
    """Return the parts of `[begin, end]` that none of these spans covers. The spans are sorted and do not overlap."""
    # The edges alternate between the beginning and the end of an uncovered part.
    edges = [begin, *(edge for part in clip_spans(spans, begin, end) for edge in part), end]
    uncovered = zip(edges[::2], edges[1::2], strict=True)
    return [(since, until) for since, until in uncovered if since < until]


# --- Indexes by time. A check that asks about the faults or terms for each of its samples needs them, or its time grows
# with the square of the length of a run.


class RunningMaximum[T]:
    """Values, each with a time. Finds the one of the highest `rank` among those before a given time."""

    def __init__(self, timed: Iterable[tuple[int, T]], rank: Callable[[T], int]) -> None:
        """Sort (time, value) pairs by time, and keep for each the value of the highest `rank` up to it."""
        ordered = sorted(timed, key=itemgetter(0))
        self._times = [time for time, _ in ordered]
        self._best: list[T] = []
        for _, value in ordered:
            best_so_far = max(self._best[-1], value, key=rank) if self._best else value
            self._best.append(best_so_far)

    def before(self, time: int) -> T | None:
        """Return the best value whose time is earlier than `time`; None if there is none."""
        count = bisect_left(self._times, time)
        return self._best[count - 1] if count else None


class FirstAnswers:
    """Requests, each as the times at which it was sent and answered."""

    def __init__(self, requests: Iterable[tuple[int, int]]) -> None:
        """Sort (sent, answered) pairs of times, and keep for each the earliest answer to it or to a later request."""
        ordered = sorted(requests)
        self._send_times = [sent_at for sent_at, _ in ordered]
        answers_backwards = [answered_at for _, answered_at in reversed(ordered)]
        self._earliest_answers = list(accumulate(answers_backwards, min))[::-1]

    def since(self, time: int) -> int | None:
        """Return the time of the first answer to a request that was sent at `time` or later; None without one."""
        first = bisect_left(self._send_times, time)
        return self._earliest_answers[first] if first < len(self._send_times) else None
