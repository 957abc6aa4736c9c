"""Fits a trend to a node's memory, open files, threads or latency, to tell a leak from a burst or a filling pool.

The check nodes-stay-steady uses it, with the number of operations as the x-axis. The slope is the median of the slopes
between all pairs of points (Theil-Sen estimator), which a burst does not move. Growth must last: each quarter of the
run stands above the one before, and most pairs of points rise. So a pool that fills up and then stays, and a single
jump, do not count. The later half of the run is also judged alone, for growth that begins late.
"""

import math
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Final

import numpy as np

from checkers.facts.service.node_samples import Float
from checkers.history.columns import Mask

POINTS: Final = 16
"""With fewer points nothing is judged."""

MIN_NET_RISING_SHARE: Final = 0.5
"""Of the pairs of points that differ, more must rise than fall by this share of them."""

MIN_QUARTER_RISE_SHARE: Final = 0.1
"""Each quarter of the run must add this share of the whole growth."""


@dataclass(frozen=True, slots=True)
class Limit:
    """The thresholds that a rise must all reach to count as growth: `slope` per thousand operations, `total` over the
    whole line, and the `ratio` of its end to its beginning."""

    slope: float
    total: float
    ratio: float = 1.0


@dataclass(frozen=True, slots=True)
class Trend:
    """How a figure moved with the operations: `slope` is for a thousand of them."""

    slope: float
    begin: float
    end: float
    lasting: bool
    since: float = 0.0
    """The x of the first point, in thousands of operations."""
    before: float = math.inf
    """The median of the values before the first point; infinite if there are none."""

    @property
    def baseline(self) -> float:
        """The value that growth is measured from: the fitted line's first value (`begin`), or the median of the
        values `before` the line if that is lower, since the growth may have started earlier."""
        return min(self.begin, self.before)

    @property
    def rise(self) -> float:
        """The fitted line's last value minus its first."""
        return self.end - self.begin

    @property
    def ratio(self) -> float:
        """Return the fitted line's last value as a multiple of the baseline; 0 if the baseline is not positive."""
        return self.end / self.baseline if self.baseline > 0 else 0.0

    def beyond(self, limit: Limit) -> bool:
        """Tell whether the rise lasts, and reaches all three thresholds of a limit: total, ratio and slope."""
        reaches_ratio = self.end >= limit.ratio * self.baseline
        return self.lasting and self.rise >= limit.total and reaches_ratio and self.slope >= limit.slope


@dataclass(frozen=True, slots=True)
class Figure:
    """A figure of the samples: the name of its finding, its name in texts, the limit of its growth, its unit, and
    how much one unit is."""

    finding: str
    label: str
    limit: Limit
    unit: str = ""
    size: float = 1.0


FIGURES: Final[Mapping[str, Figure]] = {
    "private": Figure("memory-growth", "memory", Limit(0.005e6, 0.6e6), "MB", 1e6),
    "files": Figure("file-growth", "open files", Limit(0.3, 200)),
    "unstored": Figure("file-growth", "open files beside the store's", Limit(0.01, 6)),
    "sockets": Figure("file-growth", "open connections", Limit(0.01, 6)),
    "threads": Figure("thread-growth", "threads", Limit(0.01, 6)),
    "requests": Figure("request-growth", "waiting requests", Limit(0.01, 8)),
}
"""The figures that must not grow. The slopes are small, since a run of ten minutes has hundreds of thousands of
operations.

The number of open files grows with the log until a broker closes old ones, and it has many where they are small. So
`unstored` leaves out the first descriptor of each file in the store, and connections. Each client may open one more
connection than before, since a client that waits long for a name server turns to the next one.
"""


def trend(done: Float, value: Float) -> Trend | None:
    """Fit a line to `value` over `done` (thousands of operations, ascending), and tell whether its rise lasts. Returns
    None for too few points."""
    is_known = np.isfinite(value)
    x, y = done[is_known], value[is_known]
    has_too_few_points = len(x) < POINTS or x[-1] <= x[0]
    return None if has_too_few_points else _theil_sen_line(x, y)


def _theil_sen_line(x: Float, y: Float) -> Trend:
    """Fit a line whose slope is the median slope of all pairs of points, so that outliers do not move it."""
    dx, dy = _pairwise_differences(x, y)
    slope = float(np.median(dy / dx))
    trend = slope * (x - x[0])
    first_y = float(np.median(y - trend))
    rise = slope * float(x[-1] - x[0])
    is_lasting = rise > 0 and _rises_in_each_quarter(y) and _mostly_rises(dy)
    return Trend(slope=slope, begin=first_y, end=first_y + rise, lasting=is_lasting, since=float(x[0]))


def _pairwise_differences(done: Float, value: Float) -> tuple[Float, Float]:
    """Return (dx, dy) for every pair of points, where x is `done` (thousands of operations, ascending) and y is
    `value`. Pairs with the same x are left out, because they have no slope."""
    earlier, later = np.triu_indices(len(value), 1)  # all pairs of indices with earlier < later
    dx = done[later] - done[earlier]
    dy = value[later] - value[earlier]
    return dx[dx > 0], dy[dx > 0]


def _rises_in_each_quarter(value: Float) -> bool:
    """Tell whether the median rises from each quarter of the values to the next, by a minimum share of the whole rise.
    A single jump fails this test."""
    medians = np.array([np.median(quarter) for quarter in np.array_split(value, 4)])
    whole_rise = medians[-1] - medians[0]
    return bool((np.diff(medians) >= MIN_QUARTER_RISE_SHARE * whole_rise).all())


def _mostly_rises(differences: Float) -> bool:
    """Tell whether clearly more differences are positive than negative: (rises - falls) / (rises + falls) must reach
    `MIN_NET_RISING_SHARE`."""
    rises_minus_falls = np.sign(differences).sum()
    rises_plus_falls = max(int(np.count_nonzero(differences)), 1)
    return bool(rises_minus_falls / rises_plus_falls >= MIN_NET_RISING_SHARE)


def growth(done: Float, value: Float, limit: Limit) -> tuple[Trend, bool] | None:
    """Return the trend of `value` over `done` (thousands of operations) and whether it exceeds the limit; None for too
    few points. If only the later half of the run exceeds it, the trend is that of this half."""
    whole_run = trend(done, value)
    if whole_run is None:
        return None
    if whole_run.beyond(limit):
        return whole_run, True
    later_half = later_trend(done, value)
    if later_half is not None and later_half.beyond(limit):
        return later_half, True
    return whole_run, False


def later_trend(done: Float, value: Float) -> Trend | None:
    """Return the trend of `value` over the later half of `done` (thousands of operations), with the median of the
    earlier half as `before`. Returns None for too few points."""
    is_late = done >= (done[0] + done[-1]) / 2
    later_half = trend(done[is_late], value[is_late])
    if later_half is None:
        return None
    return replace(later_half, before=float(np.nanmedian(value[~is_late])))


def without_disturbed_changes(value: Float, is_undisturbed: Mask) -> Float:
    """Return the undisturbed values, without what they gained or lost across the disturbed ones. If 5 is disturbed,
    1, 2, 5, 8, 9 becomes 1, 2, 2, 3."""
    kept = np.flatnonzero(is_undisturbed)
    jumps = np.where(np.diff(kept, prepend=kept[:1]) > 1, np.diff(value[kept], prepend=0), 0)
    joined: Float = value[kept] - np.nancumsum(jumps)
    return joined
