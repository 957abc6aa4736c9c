"""Tells what got worse with the advice."""

from collections.abc import Sequence
from typing import Final

from checkers.summary import Interval, outage_text
from checkers.text.formatting import many
from lab.assessment.result import CONSUMERS, INVALID, NOT_TRIED, PRODUCERS, VALID, Row, Worse, Worsening

WORSE_FACTOR: Final = 2.0
WORSE_MARGIN_S: Final = 2.0
"""A stall is worse only if it is longer by this factor and this margin; elections alone vary twofold."""


def worsenings_of(rows: Sequence[Row], advised_rows: Sequence[Row]) -> dict[str, Worsening]:
    """Return by event how the rows with advice, if there are any, are worse than the user's."""
    pairs = zip(rows, advised_rows, strict=False)
    return {before.event: worse for before, after in pairs if (worse := what_got_worse(before, after))}


def what_got_worse(before: Row, after: Row) -> Worsening | None:
    """Return how the row with the advice is worse than the user's; None if it is not."""
    if NOT_TRIED in (before.verdict, after.verdict):
        return None
    if after.lost and not before.lost:
        return Worsening(Worse.LOSS, f"it lost {many(after.lost, 'message')} instead of none")
    if after.verdict == INVALID and before.verdict == VALID:
        return Worsening(Worse.FAILED_CHECK, f"a check fails: {after.reason.rstrip('.')}")
    if after.stalls and not before.stalls:
        return Worsening(Worse.STALL, "sends stop for as long as the fault lasts")
    for who in (PRODUCERS, CONSUMERS):
        first, second = before.down_s(who), after.down_s(who)
        if first is not None and second is not None and _is_much_longer(second[0] - after.processor_wait_s, first):
            clause = f"{who} stalled for {outage_text(second, 1)} instead of {outage_text(first, 1)}"
            return Worsening(Worse.LONGER_DOWNTIME, clause)
    return None


def _is_much_longer(standstill_s: float, other: Interval) -> bool:
    return other[1] is not None and standstill_s > WORSE_FACTOR * other[1] + WORSE_MARGIN_S
