"""Formats counts, downtimes and ages briefly enough for a table of runs."""

from datetime import datetime
from typing import Any, Final

from checkers.results.summary import Interval

NOTHING: Final = "–"
"""Shown for a value that does not apply to a run."""
_UNITS: Final = ((86400, "d"), (3600, "h"), (60, "min"))


def count(number: int | None) -> str:
    """Format a number of messages."""
    return NOTHING if number is None else f"{number:,}"


def recovery(span: Interval | None) -> str:
    """Format the bounds of the longest recovery time. The upper bound is None if the service did not recover."""
    return cell(span, " s")


def cell(value: Any, unit: str = "") -> str:
    """Format a figure of a verdict: a count, a measurement with its unit, or a lower and an upper bound."""
    if isinstance(value, list | tuple):
        return f"{_between(*value)}{unit}"
    if isinstance(value, float):
        return f"{_measure(value)}{unit}"
    return count(value) if value is None or isinstance(value, int) else str(value)


def _between(low: float, high: float | None) -> str:
    if high is None:
        return f"> {_measure(low)}"
    if not low:
        return f"≤ {_measure(high)}"
    least = _measure(low)
    most = _measure(high)
    return most if least == most else f"{least}–{most}"


def _measure(value: float) -> str:
    return f"{value:,.1f}" if round(value, 2) >= 1 or not value else f"{value:.2g}"


def ago(then: datetime, now: datetime) -> str:
    """Format the time since `then` in its greatest unit."""
    seconds = (now - then).total_seconds()
    return next((f"{seconds / size:.0f} {unit} ago" for size, unit in _UNITS if seconds >= size), "just now")
