"""Finds the failure scenarios that got worse with the settings that `lab assess` recommends, or are predicted to."""

from collections.abc import Sequence
from typing import Final

from checkers.declarations.claims import Claims
from checkers.results.summary import Interval, outage_text
from checkers.text.formatting import many
from lab.advice.assessment.event_result import CONSUMERS, INVALID, NOT_TRIED, PRODUCERS, VALID, Row
from lab.advice.assessment.result import ExpectedCost, Worse, Worsening
from lab.advice.events.event import Event
from lab.advice.events.forecasts import forecast_of
from lab.advice.findings.forecast import Failure

WORSE_FACTOR: Final = 2.0
WORSE_MARGIN_S: Final = 2.0
"""A stall is worse only if it is longer by this factor and this margin, and by more than the spread of the timers."""


def find_worsenings(rows: Sequence[Row], advised_rows: Sequence[Row]) -> dict[str, Worsening]:
    """Return, by event, how its result with the advice is worse than with the user's settings. Both lists have the
    events in the same order, and `advised_rows` is empty without advice."""
    pairs = zip(rows, advised_rows, strict=False)
    return {before.event: worse for before, after in pairs if (worse := what_got_worse(before, after))}


def what_got_worse(before: Row, after: Row) -> Worsening | None:
    """Return how the result of an event with the advice (`after`) is worse than with the user's settings (`before`);
    None if it is not."""
    if NOT_TRIED in (before.verdict, after.verdict):
        return None
    if after.measured.lost and not before.measured.lost:
        return Worsening(Worse.LOSS, f"it lost {many(after.measured.lost, 'message')} instead of none")
    if after.verdict == INVALID and before.verdict == VALID:
        return Worsening(Worse.FAILED_CHECK, f"a check fails: {after.reason.rstrip('.')}")
    if after.measured.stalls and not before.measured.stalls:
        return Worsening(Worse.STALL, "sends stop for as long as the fault lasts")
    for who in (PRODUCERS, CONSUMERS):
        down_before = before.measured.down_s(who)
        down_after = after.measured.down_s(who)
        if not down_before or not down_after:
            continue
        spread_s = max(row.measured.timer_spread_s.get(who, 0.0) for row in (before, after))
        if _is_much_longer(
            down_after[0] - after.measured.processor_wait_s - after.measured.machine_stalled_s, down_before, spread_s
        ):
            clause = f"{who} stalled for {outage_text(down_after, 1)} instead of {outage_text(down_before, 1)}"
            return Worsening(Worse.LONGER_DOWNTIME, clause)
    return None


def _is_much_longer(stall_s: float, other: Interval, spread_s: float) -> bool:
    """Return whether a stall exceeds the upper bound of an `other` one by more than chance explains: by a factor and a
    margin, and by more than `spread_s`, the spread that the servers' timers cause between runs."""
    _, other_s = other
    return other_s is not None and stall_s > max(WORSE_FACTOR * other_s + WORSE_MARGIN_S, other_s + spread_s)


def expected_cost(event: Event, before: Claims, advised: Claims) -> ExpectedCost | None:
    """Return how the service is predicted to suffer in an event with the advice; None unless that is worse than
    without.

    `before` and `advised` are the system's guarantees without and with the advice. No run is needed.
    """
    service = forecast_of(event, advised).service
    if service <= forecast_of(event, before).service:
        return None
    return ExpectedCost(event.name, event.title, service, is_of_slow_disk=Failure.DISK_SLOW in event.failures)
