"""Predicts from two commits of a consumer when its timer fires next. Pure. Times are in seconds."""

import math
from dataclasses import dataclass
from typing import Final, NamedTuple

ROUND_UNITS_S: Final = (5.0, 1.0, 0.5, 0.25, 0.1, 0.05, 0.01)
SHORT_INTERVALS_S: Final = (1.0, 0.5, 0.25, 0.2, 0.1)
"""A timer commits only after a new message. If it fires more often, its commits show a multiple of its interval."""
OVERDUE_S: Final = 0.5
"""A pause that is to make a timer fire ends so long after it is due, or else a quarter of its interval."""


class Span(NamedTuple):
    """The times between which a commit has happened."""

    earliest_s: float
    latest_s: float

    @property
    def middle_s(self) -> float:
        """The time halfway between them."""
        return (self.earliest_s + self.latest_s) / 2

    @property
    def error_s(self) -> float:
        """How far from the middle the commit may have been."""
        return self.latest_s - self.middle_s


@dataclass(frozen=True, slots=True)
class CommitTimer:
    """A timer that has fired at ``tick_s``, and fires up to ``early_s`` before or ``late_s`` after the predicted times.

    If it becomes due in a pause, it fires when the pause ends. librdkafka's timer then begins a new interval. One with
    a fixed rate, such as a ticker of Go, goes on to fire at whole intervals after ``tick_s``.
    """

    interval_s: float
    tick_s: float
    early_s: float = 0.0
    late_s: float = 0.0
    has_fixed_rate: bool = False

    def due_after(self, fired_s: float) -> float:
        """Return when the timer is due next, if it last fired at this time."""
        if not self.has_fixed_rate:
            return fired_s + self.interval_s
        ticks = math.floor((fired_s + self.early_s - self.tick_s) / self.interval_s)
        return self.tick_s + (ticks + 1) * self.interval_s

    def overdue_after(self, fired_s: float, now_s: float) -> float:
        """Return when a pause can end so that the timer fires, if it last fired at ``fired_s``.

        That time is not near a whole interval after ``tick_s``, where the two kinds of timers would look alike.
        """
        margin_s = min(OVERDUE_S, self.interval_s / 4)
        end_s = max(now_s, self.due_after(fired_s) + margin_s)
        into_margins_s = (end_s - self.tick_s + margin_s) % self.interval_s
        return end_s + max(0.0, 2 * margin_s - into_margins_s)

    def next_offset(self, before_s: float | None, after_s: float | None, step_s: float) -> float | None:
        """Return how long after the predicted time to look for the commit next; None if this is the wrong timer.

        The commit had not come at the offset ``before_s``, and had come at ``after_s``; None stands for no such
        observation. The search takes short steps near the predicted time, and halves the remaining range elsewhere.
        """
        if before_s is None:
            return -max(self.early_s, step_s / 2) if after_s is None else None
        if after_s is None and before_s >= self.late_s:
            return None
        remaining_s = (self.late_s if after_s is None else after_s) - before_s
        return before_s + max(step_s, min(1.5 * abs(before_s), remaining_s / 2))


def possible_timers(first: Span, second: Span) -> list[CommitTimer]:
    """Return the timers that can have made two consecutive commits, the most common one first."""
    intervals = Span(second.earliest_s - first.latest_s, second.latest_s - first.earliest_s)
    round_s = _roundest(intervals)
    tick_s = second.middle_s
    return [
        CommitTimer(round_s, tick_s, late_s=intervals.latest_s - round_s),
        CommitTimer(round_s, tick_s, second.error_s, second.error_s, has_fixed_rate=True),
        *(CommitTimer(shorter_s, tick_s) for shorter_s in SHORT_INTERVALS_S if shorter_s < round_s),
        CommitTimer(intervals.middle_s, tick_s, intervals.error_s, intervals.error_s),
    ]


def _roundest(span: Span) -> float:
    """Return the value in a span that someone would most likely have configured."""
    rounded = (round(span.middle_s / unit_s) * unit_s for unit_s in ROUND_UNITS_S)
    return next((one for one in rounded if one > 0 and span.earliest_s <= one <= span.latest_s), span.middle_s)
