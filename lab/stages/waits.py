"""Holds what a run is waiting for at present and when it will give up, for the status line in the terminal."""

import math
from typing import Final

from lab.infrastructure import MACHINE_CLOCK, Clock

MIN_SHOWN_WAIT_NS: Final = 1_000_000_000


class Waits:
    """Holds the present wait. Whoever waits calls `note`, again whenever something changes, and then `end`."""

    def __init__(self, clock: Clock = MACHINE_CLOCK) -> None:
        self._clock = clock
        self._missing = ""
        self._since_ns = self._deadline_ns = 0

    def note(self, missing: str, deadline_ns: int) -> None:
        """Set what the run is waiting for (``missing``), and the monotonic time at which it will give up."""
        if not self._missing:  # a new wait begins
            self._since_ns = self._clock.monotonic_ns()
        self._missing = missing
        self._deadline_ns = deadline_ns

    def end(self) -> None:
        """Take note that the wait is over."""
        self._missing = ""

    def render(self) -> str:
        """Return the wait as a status line; empty if there is none, or if it has only just begun."""
        if not self._missing:
            return ""
        now_ns = self._clock.monotonic_ns()
        if now_ns - self._since_ns < MIN_SHOWN_WAIT_NS:
            return ""
        remaining_s = max(math.ceil((self._deadline_ns - now_ns) / 1e9), 0)
        return f"waiting up to {remaining_s} s more: {self._missing}"
