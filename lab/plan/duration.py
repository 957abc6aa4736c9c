"""Durations as people write them in plans: ``300ms``, ``1.5s``, ``2m``, ``15 min``, ``1h30m``."""

import re
from typing import Final, final

from nemesis.parsing import durations

NS_PER_S: Final = durations.NS_PER_S
_RANGE: Final = re.compile(r"(\d+(?:\.\d+)?[a-z]*) ?(?:\.\.|-|to) ?(\d+(?:\.\d+)?[a-z]+)")


class DurationError(ValueError):
    """A value is not a length of time; the message says how to write one."""


@final
class Duration:
    """A duration in whole nanoseconds. A number without a unit means seconds."""

    __slots__ = ("ns",)

    def __init__(self, ns: int) -> None:
        self.ns = ns

    @classmethod
    def parse(cls, value: object) -> Duration:
        """Read ``"250ms"``, ``"3s"``, ``2`` or ``2.5``. Raises ValueError, which says how to write a duration."""
        if isinstance(value, Duration):
            return value
        if isinstance(value, bool):
            raise DurationError(f"{value!r} is not a length of time; write for example 30s or 250ms")
        text = str(value).strip() if isinstance(value, int | float | str) else ""
        ns = durations.nanoseconds_of(f"{text}s" if re.fullmatch(durations.NUMBER, text) else text)
        if ns is None and (ends := _RANGE.fullmatch(text)):
            raise DurationError(f"{value!r} is a range; write one length of time, such as {ends[1]} or {ends[2]}")
        if ns is None:
            raise DurationError(f"{value!r} is not a length of time; write for example 30s, 250ms or 2m")
        return cls(ns)

    def remark_on(self, given: object) -> str:
        """Return which unit was taken if this duration was given as a bare number; an empty string otherwise."""
        is_bare = re.fullmatch(durations.NUMBER, str(given).strip())
        return f"{given} has no unit, and is taken as {self.s:g} s" if is_bare and self.ns else ""

    @classmethod
    def seconds(cls, seconds: float) -> Duration:
        """Return a duration of so many seconds."""
        return cls(round(seconds * NS_PER_S))

    @property
    def s(self) -> float:
        """The duration in seconds."""
        return self.ns / NS_PER_S

    def __str__(self) -> str:
        if self.ns % NS_PER_S == 0:
            return f"{self.ns // NS_PER_S}s"
        if self.ns % 1_000_000 == 0:
            return f"{self.ns // 1_000_000}ms"
        return f"{self.ns}ns"

    @property
    def words(self) -> str:
        """The duration in its largest unit: ``24h`` rather than ``86400s``."""
        for unit in ("h", "m"):
            if self.ns and self.ns % durations.UNITS[unit] == 0:
                return f"{self.ns // durations.UNITS[unit]}{unit}"
        return str(self)

    def __repr__(self) -> str:
        return f"Duration({self})"

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Duration) and other.ns == self.ns

    def __hash__(self) -> int:
        return hash(self.ns)

    def __lt__(self, other: Duration) -> bool:
        return self.ns < other.ns

    def __le__(self, other: Duration) -> bool:
        return self.ns <= other.ns
