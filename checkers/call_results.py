"""The result of judging the operations of a workload without messages, as verdicts store it."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

CALL_GATES: Final[Mapping[str, str]] = {
    "send_ok": "successful writes",
    "deliveries": "successful reads",
    "warm_send_ok": "successful writes before the first fault",
    "recovered_send_ok": "successful writes after the last fault",
    "ok_per_fault": "successful writes during",
    "attempts_per_fault": "attempted operations during",
}
"""What the gates count in a workload without messages."""


@dataclass(frozen=True, slots=True)
class ExampleOperation:
    """An operation of a counter-example, such as `read() → 3`, with the node that got it and the faults at that time.

    `line` is that of its invocation in the history. `end_s` is None if its outcome is unknown.
    """

    text: str
    process: int | str
    node: str
    begin_s: float
    end_s: float | None
    line: int
    faults: tuple[str, ...] = ()
    is_impossible: bool = False

    @property
    def time_text(self) -> str:
        """Return when the operation ran, such as "1.200–1.350 s", or "1.200 s on" if its outcome is unknown."""
        return f"{self.begin_s:.3f} s on" if self.end_s is None else f"{self.begin_s:.3f}–{self.end_s:.3f} s"

    @property
    def faults_text(self) -> str:
        """Return ", during A and B" for the faults that overlapped the operation, or "" if none did."""
        return f", during {' and '.join(self.faults)}" if self.faults else ""

    def render(self) -> str:
        """Return the operation as one line: its time, process, node and call."""
        return f"{self.time_text}  process {self.process} at {self.node}: {self.text}"


@dataclass(frozen=True, slots=True)
class CallResult:
    """How many operations ended in which way, and the counter-example if they do not fit the `model`.

    `anomaly` names it, as in "stale read", and `key` is its object. `example` has the most telling of its
    `example_size` operations.
    """

    model: str
    succeeded: int
    rejected: int
    failed: int
    unknown: int
    keys: int
    anomaly: str = ""
    key: str = ""
    example: tuple[ExampleOperation, ...] = ()
    example_size: int = 0

    def other_outcomes(self) -> dict[str, int]:
        """Return the number of operations for each outcome that occurred, except success."""
        counts = {"rejected": self.rejected, "failed": self.failed, "of unknown outcome": self.unknown}
        return {outcome: count for outcome, count in counts.items() if count}
