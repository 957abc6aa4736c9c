"""Tells what got worse with the advice, and what is expected to in events that were not run with it."""

from collections.abc import Sequence
from typing import Final

from checkers.claims import Claims
from checkers.summary import Interval, outage_text
from checkers.text.formatting import many
from lab.assessment.result import CONSUMERS, INVALID, NOT_TRIED, PRODUCERS, VALID, ExpectedCost, Row, Worse, Worsening
from lab.events import Event
from lab.events.forecasts import forecast_of
from lab.findings.forecast import Failure

WORSE_FACTOR: Final = 2.0
WORSE_MARGIN_S: Final = 2.0
"""A stall is worse only if it is longer by this factor and this margin, and by more than the spread of the timers."""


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
        spread_s = max(row.timer_spread_s.get(who, 0.0) for row in (before, after))
        if first and second and _is_much_longer(second[0] - after.processor_wait_s, first, spread_s):
            clause = f"{who} stalled for {outage_text(second, 1)} instead of {outage_text(first, 1)}"
            return Worsening(Worse.LONGER_DOWNTIME, clause)
    return None


def _is_much_longer(standstill_s: float, other: Interval, spread_s: float) -> bool:
    _, other_s = other
    return other_s is not None and standstill_s > max(WORSE_FACTOR * other_s + WORSE_MARGIN_S, other_s + spread_s)


def expected_cost(event: Event, before: Claims, advised: Claims) -> ExpectedCost | None:
    """Return the service that is forecast for an event with the advice; None unless it is worse than without."""
    service = forecast_of(event, advised).service
    if service <= forecast_of(event, before).service:
        return None
    return ExpectedCost(event.name, event.title, service, is_of_slow_disk=Failure.DISK_SLOW in event.failures)
