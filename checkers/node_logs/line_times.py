"""Converts the times of day in servers' logs to those of the history, despite unknown time zones and wrong clocks."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

_S: Final = 1_000_000_000
_ZONE_STEP_NS: Final = 15 * 60 * _S
_MARGIN_NS: Final = 60 * _S
"""By so much a line may precede the start of the history, or follow its end."""
_ROUNDING_NS: Final = _S
"""Some servers log whole seconds."""

Times = Sequence[int | None]
"""The times of the lines of one file in their order, in nanoseconds since the run began."""


@dataclass(frozen=True, slots=True, kw_only=True)
class WrongClock:
    """From `begin` to `end`, a node's clock was ahead by `step_ns`, and gained `rate` seconds a second, up to
    `limit_ns` if that is not 0."""

    node: str
    begin: int
    end: int
    step_ns: int = 0
    rate: float = 0.0
    limit_ns: int = 0

    def true_time(self, shown: int) -> int | None:
        """Return when this clock showed a time; None if it did not while it was wrong."""
        elapsed = shown - self.step_ns - self.begin
        drift = round(elapsed * self.rate / (1 + self.rate)) if self.rate > -1 else 0
        if self.limit_ns:
            drift = max(-self.limit_ns, min(drift, self.limit_ns))
        time = shown - self.step_ns - drift
        return time if self.begin - _ROUNDING_NS <= time <= self.end else None


def zone_of_first_line(time: int) -> int:
    """Return the zone in which a line falls into the first quarter of an hour of the run."""
    return (time + _MARGIN_NS) // _ZONE_STEP_NS * _ZONE_STEP_NS


def true_times(
    files: Sequence[Times], usual_zone: int | None, end: int | None, clocks: Sequence[WrongClock]
) -> list[Times]:
    """Return the times of some files that share a zone without that zone, and corrected for their node's `clocks`.

    The zone is the one in which most lines fall into the run, which lasts until `end`. That of the other logs,
    `usual_zone`, comes first, since a log may begin at any time.
    """
    timed = [[time for time in times if time is not None] for times in files]
    firsts = sorted(time for times in timed if times for time in (min(times), times[0]))
    zones = dict.fromkeys([*([] if usual_zone is None else [usual_zone]), *map(zone_of_first_line, firsts)])

    def lines_in_run(zone: int) -> int:
        return sum(bool(_readings(time - zone, end, clocks)) for times in timed for time in times)

    zone = max(zones, key=lines_in_run) if len(zones) > 1 else next(iter(zones), 0)
    corrected = (iter(_corrected([time - zone for time in times], end, clocks)) for times in timed)
    return [
        [None if time is None else next(rest) for time in times] for times, rest in zip(files, corrected, strict=True)
    ]


def _readings(shown: int, end: int | None, clocks: Sequence[WrongClock]) -> list[int]:
    """Return the moments of the run at which the node's clock showed a time. That time itself comes first."""
    is_in_run = shown >= -_MARGIN_NS and (end is None or shown <= end + _MARGIN_NS)
    was_right = is_in_run and not any(one.begin + _ROUNDING_NS < shown < one.end - _ROUNDING_NS for one in clocks)
    while_wrong = (time for clock in clocks if (time := clock.true_time(shown)) is not None)
    return [*([shown] if was_right else []), *while_wrong]


def _corrected(times: list[int], end: int | None, clocks: Sequence[WrongClock]) -> list[int]:
    """A clock that jumps shows some times twice. The order of the lines decides, and else the time stays as logged."""
    if not clocks:
        return times
    possible: list[list[int]] = []
    for shown in times:
        readings = _readings(shown, end, clocks) or [shown]
        in_order = [time for time in readings if not possible or time >= min(possible[-1]) - _ROUNDING_NS]
        possible.append(in_order or readings)
    backwards: list[int] = []
    for readings in reversed(possible):
        in_order = [time for time in readings if not backwards or time <= backwards[-1] + _ROUNDING_NS]
        backwards.append((in_order or readings)[0])
    return backwards[::-1]
