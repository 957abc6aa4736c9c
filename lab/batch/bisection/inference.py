"""For `lab bisect`: estimates from the runs so far which release is the first to fail, and picks the next to test.

One failed run proves that a release has the failure. A passed run proves little, since a plan may fail only sometimes.
So each release gets the probability that it is the first to fail, under two assumptions: all releases after that one
fail, too, and all at the same unknown rate. The release that the user calls good is one of them. The stored run does
not count, since it was chosen for its failure.

A release that has only passed is weighed at the rate that explains its passes best. An average over all rates would
clear it too early if failures are rare.
"""

import math
from collections.abc import Sequence
from dataclasses import dataclass, replace
from enum import StrEnum
from itertools import accumulate
from typing import Final

CONFIDENCE: Final = 0.98
TRIES: Final = 30


@dataclass(frozen=True, slots=True)
class Tally:
    """The runs of one release. `skipped` says why it gets no further run: it `cannot_run`, or runs do not decide."""

    release: str
    fails: int = 0
    passes: int = 0
    undecided: int = 0
    skipped: str = ""
    cannot_run: bool = False

    @property
    def decided(self) -> int:
        """The number of runs that have failed or passed."""
        return self.fails + self.passes


class Answer(StrEnum):
    """What a bisection has found out."""

    FOUND = "found"
    FOUND_AMONG_RUNNABLE = "found-among-runnable"  # the releases directly before it cannot run
    RANGE = "range"  # their runs did not decide, or no release is known to be good
    GOOD_FAILS = "good-fails"
    NOT_REPRODUCED = "not-reproduced"  # no run has failed
    UNSURE = "unsure"  # more runs are needed


@dataclass(frozen=True, slots=True)
class Conclusion:
    """With the probability `confidence`, the first failing release is one of the `candidates`, of which the last has
    failed. `last_good` precedes them; without one, it may also be older than all that were tried."""

    answer: Answer
    candidates: tuple[str, ...] = ()
    last_good: str | None = None
    confidence: float | None = None

    @property
    def first_failing(self) -> str | None:
        """The first release that can run and fails; None unless that is known."""
        return self.candidates[-1] if self.answer in (Answer.FOUND, Answer.FOUND_AMONG_RUNNABLE) else None


@dataclass(frozen=True, slots=True)
class Bisection:
    """The rules of a search: the `confidence` at which it ends, and the most decided runs that one release gets.

    Its methods take the tallies of all releases, from the good one to that of the stored run.
    """

    confidence: float = CONFIDENCE
    tries: int = TRIES

    def conclusion(self, tallies: Sequence[Tally]) -> Conclusion:
        """Return the fewest releases among which the first failing one is with the wanted confidence."""
        if tallies[0].fails:
            return Conclusion(Answer.GOOD_FAILS, (tallies[0].release,))
        suspects, probabilities = _suspects(tallies)
        if not suspects:
            return Conclusion(Answer.NOT_REPRODUCED)
        cleared = sum(probability <= 1 - self.confidence for probability in accumulate(probabilities[:-1]))
        releases = [tally.release for tally in tallies]
        last_good = suspects[cleared - 1].release if cleared else None
        begin = 0 if last_good is None else releases.index(last_good) + 1
        candidates = tuple(releases[begin : releases.index(suspects[-1].release) + 1])
        if cleared < len(suspects) - 1:
            answer = Answer.UNSURE
        elif len(candidates) == 1:
            answer = Answer.FOUND
        elif cleared and all(tally.cannot_run for tally in tallies if tally.release in candidates[:-1]):
            answer = Answer.FOUND_AMONG_RUNNABLE
        else:
            answer = Answer.RANGE
        return Conclusion(answer, candidates, last_good, sum(probabilities[cleared:]) if cleared else None)

    def next_release(self, tallies: Sequence[Tally], running: Sequence[str] = ()) -> str | None:
        """Return the release to run next; None if no further run is of use now. `running` has the release of each run
        that has not ended."""
        tallies = _as_expected(tallies, running)
        good = tallies[0]
        newest = tallies[-1]
        suspects, probabilities = _suspects(tallies)
        if not suspects:
            return self._first_open([newest])
        if not good.decided and not good.skipped:
            return good.release
        if sum(probabilities[:-1]) <= 1 - self.confidence:
            return None
        *earlier, oldest_failing = suspects
        if probabilities[-1] < 1 / 2:
            up_to = dict(zip(suspects, accumulate(probabilities), strict=True))
            halving = sorted(earlier, key=lambda tally: abs(up_to[tally] - 1 / 2))
            return self._first_open(halving[:1] + earlier[-1:])
        # The passes of the release before count the more, the better the rate of failures is known.
        runs_of_failing = sum(tally.decided for tally in tallies[tallies.index(oldest_failing) :])
        needs_rate = runs_of_failing < earlier[-1].passes
        return self._first_open([oldest_failing, earlier[-1]] if needs_rate else [earlier[-1], oldest_failing])

    def _first_open(self, tallies: Sequence[Tally]) -> str | None:
        """Return the first of these releases that may get another run."""
        return next((tally.release for tally in tallies if not tally.skipped and tally.decided < self.tries), None)


def _suspects(tallies: Sequence[Tally]) -> tuple[list[Tally], list[float]]:
    """Return the releases up to the oldest that has failed, without skipped ones, and for each the probability that it
    is the first of them with the failure. Both lists are empty if no run has failed."""
    usable = [tally for tally in tallies if tally.fails or not tally.skipped]
    oldest_failing = next((index for index, tally in enumerate(usable) if tally.fails), None)
    if oldest_failing is None:
        return [], []
    fails = sum(tally.fails for tally in usable)
    passes_from = [*accumulate(tally.passes for tally in reversed(usable))][::-1]
    weights = [_highest_likelihood(fails, passes) for passes in passes_from[:oldest_failing]]
    weights.append(_likelihood(fails, passes_from[oldest_failing]))
    total = sum(weights)
    return usable[: oldest_failing + 1], [weight / total for weight in weights]


def _likelihood(fails: int, passes: int) -> float:
    """Return the probability of one sequence of failed and passed runs, averaged over all rates of failure."""
    return 1 / ((fails + passes + 1) * math.comb(fails + passes, fails))


def _highest_likelihood(fails: int, passes: int) -> float:
    """Return the same probability at the rate of failure that makes it highest."""
    rate = fails / (fails + passes)
    return rate**fails * (1 - rate) ** passes


def _as_expected(tallies: Sequence[Tally], running: Sequence[str]) -> list[Tally]:
    """Return the tallies as they will be if the running releases bring no surprise, so that parallel runs differ."""
    oldest_failing = next((index for index, tally in enumerate(tallies) if tally.fails), len(tallies) - 1)
    return [
        replace(tally, passes=tally.passes + running.count(tally.release))
        if index < oldest_failing
        else replace(tally, fails=tally.fails + running.count(tally.release))
        for index, tally in enumerate(tallies)
    ]
