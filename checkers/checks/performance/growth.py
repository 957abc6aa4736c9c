"""Does what a node uses, or how long it takes, grow with the number of operations? A part of C22.

The slope is the median of the slopes between all pairs of points (Theil-Sen estimator), which a burst does not move.
Growth must last: each quarter of the run stands above the one before, and most pairs of points rise. So a pool that
fills up and then stays, and a single jump, do not count. The later half of the run is also judged alone, for growth
that begins late.
"""

from __future__ import annotations

import math
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Final

import numpy as np

from checkers.facts.node_samples import Float

POINTS: Final = 16
"""With fewer points nothing is judged."""

RISING: Final = 0.5
"""Of the pairs of points that differ, more must rise than fall by this share of them."""

STEP: Final = 0.1
"""Each quarter of the run must add this share of the whole growth."""


@dataclass(frozen=True, slots=True)
class Limit:
    """What is no growth yet: less than `slope` for a thousand operations, less than `total` altogether, or an end
    below `ratio` times the beginning."""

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
    """The place of the first point."""
    before: float = math.inf
    """The median of the values before the first point; infinite if there are none."""

    @property
    def ratio(self) -> float:
        """Return how many times the beginning the end is; 0 if the beginning is not positive."""
        least = min(self.begin, self.before)
        return self.end / least if least > 0 else 0.0

    def beyond(self, limit: Limit) -> bool:
        """Tell whether the trend is growth by this limit."""
        grown = self.end - self.begin
        enough = grown >= limit.total and self.end >= limit.ratio * min(self.begin, self.before)
        return self.lasting and enough and self.slope >= limit.slope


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
    """Return how `value` moved with `done`, thousands of operations in ascending order; None for too few points."""
    known = np.isfinite(value)
    done = done[known]
    value = value[known]
    if len(value) < POINTS or done[-1] <= done[0]:
        return None
    medians = np.array([np.median(part) for part in np.array_split(value, 4)])
    first, second = np.triu_indices(len(value), 1)
    apart = done[second] - done[first]
    risen = value[second] - value[first]
    moved = apart > 0
    slope = float(np.median(risen[moved] / apart[moved]))
    grown = slope * float(done[-1] - done[0])
    steps = np.diff(medians)
    rising = np.sign(risen[moved]).sum() / max(int(np.count_nonzero(risen[moved])), 1)
    lasting = grown > 0 and bool((steps >= STEP * (medians[-1] - medians[0])).all() and rising >= RISING)
    begin = float(np.median(value - slope * (done - done[0])))
    return Trend(slope, begin, begin + grown, lasting, float(done[0]))


def growth(done: Float, value: Float, limit: Limit) -> tuple[Trend, bool] | None:
    """Return how a figure moved and whether that is growth, in all of the run or in its later half alone."""
    moved = trend(done, value)
    if moved is None:
        return None
    if moved.beyond(limit):
        return moved, True
    lately = later_trend(done, value)
    return (moved, False) if lately is None or not lately.beyond(limit) else (lately, True)


def later_trend(done: Float, value: Float) -> Trend | None:
    """Return how a figure moved in the later half of the run."""
    late = done >= (done[0] + done[-1]) / 2
    moved = trend(done[late], value[late])
    return moved and replace(moved, before=float(np.nanmedian(value[~late])))
