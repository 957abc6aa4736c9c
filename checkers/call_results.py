"""The result of judging the operations of a workload without messages, as verdicts store it."""

from __future__ import annotations

from dataclasses import dataclass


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
        """Return from when to when it ran."""
        return f"{self.begin_s:.3f} s on" if self.end_s is None else f"{self.begin_s:.3f}–{self.end_s:.3f} s"

    def render(self) -> str:
        """Return it as one line of text."""
        during = f", during {' and '.join(self.faults)}" if self.faults else ""
        return f"{self.time_text}  process {self.process} at {self.node}: {self.text}{during}"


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
