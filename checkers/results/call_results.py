"""`CallResult`: how the operations of a register, lock or similar workload ended, with a counter-example if any."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from checkers.text.formatting import joined

NOT_LINEARIZABLE: Final = "not-linearizable"
UNREAD_KEY: Final = "unread-key"
MODEL_MISSING: Final = "model-missing"
MODEL_MISMATCH: Final = "model-mismatch"
VACUOUS: Final = "vacuous"
"""The findings of the check operations-linearizable."""

MAX_FAULTS_NAMED: Final = 3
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

    `line` is that of its invocation in the history. `end_s` is None if its outcome is unknown. `faults_before`
    have ended since the previous operation of the example, or shortly before the first.
    """

    text: str
    process: int | str
    node: str
    begin_s: float
    end_s: float | None
    line: int
    faults: tuple[str, ...] = ()
    is_impossible: bool = False
    faults_before: tuple[str, ...] = ()
    message: str = ""  # the one that the example is about, since a poll may return many

    @property
    def time_text(self) -> str:
        """Return when the operation ran, such as "1.200–1.350 s", or "1.200 s on" if its outcome is unknown."""
        return f"{self.begin_s:.3f} s on" if self.end_s is None else f"{self.begin_s:.3f}–{self.end_s:.3f} s"

    @property
    def faults_text(self) -> str:
        """Return ", during A, after B" for the faults at and before the operation, or "" if there are none."""
        parts = {"during": self.faults, "after": self.faults_before}
        return "".join(f", {word} {joined(titles, MAX_FAULTS_NAMED)}" for word, titles in parts.items() if titles)

    def render(self) -> str:
        """Return the operation as one line: its time, process, node and call."""
        return f"{self.time_text}  process {self.process} at {self.node}: {self.text}"


@dataclass(frozen=True, slots=True)
class CallResult:
    """How many operations ended in which way, and the counter-example if they do not fit the `model`.

    `anomaly` names it, as in "stale read", and `key` is its object. `example` has the most telling of its
    `example_size` operations. At least `lost_keys` keys have lost acknowledged changes. The example then shows one, and
    `loss_faults` has the ids of the faults between that change and the answer that lacks it.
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
    lost_keys: int = 0
    loss_faults: tuple[str, ...] = ()

    def other_outcomes(self) -> dict[str, int]:
        """Return the number of operations for each outcome that occurred, except success."""
        counts = {"rejected": self.rejected, "failed": self.failed, "of unknown outcome": self.unknown}
        return {outcome: count for outcome, count in counts.items() if count}

    def example_headings(self) -> list[str]:
        """Return for each operation of the example a heading with its faults; "" if the previous one still holds."""
        headings = []
        for place, one in enumerate(self.example):
            later_faults = [title for later in self.example[place:] for title in (*later.faults_before, *later.faults)]
            if place and not one.faults_before and one.faults == self.example[place - 1].faults:
                headings.append("")
            elif text := one.faults_text.removeprefix(", "):
                headings.append(f"{text[0].upper()}{text[1:]}:")
            else:
                headings.append(f"Before {later_faults[0]}:" if later_faults else "While no fault was active:")
        return headings
