"""Collects the broken invariants of one run, and writes them to its history."""

from collections import Counter
from collections.abc import Callable
from typing import Final

from checkers.checks.soundness.invariants_hold import BROKEN, SUSPENDED, TOTALS

RECORDED_MAX: Final = 3
"""How often one invariant is recorded for one node; a defect usually breaks it again with every message."""


class Findings:
    """`record` writes an event of the lab to the history. `checked` counts what was looked at, by its name."""

    def __init__(self) -> None:
        self.record: Callable[[str, object], None] = lambda f, value: None
        self.checked: Counter[str] = Counter()
        self._broken: Counter[tuple[str, str]] = Counter()
        self._is_closed = False

    def broken(self, invariant: str, node: str, text: str) -> None:
        """Record that a node has broken an invariant; `text` continues a sentence that begins with the node."""
        self._broken[invariant, node] += 1
        if self._broken[invariant, node] <= RECORDED_MAX and not self._is_closed:
            self.record(BROKEN, {"invariant": invariant, "node": node, "text": f"{node} {text}"})

    def suspended(self, group: str, reason: str) -> None:
        """Record that a fault has gone beyond what a group promises to survive, so that it is not checked any more."""
        if not self._is_closed:
            self.record(SUSPENDED, {"group": group, "reason": reason})

    def close(self) -> None:
        """Record how much was checked; nothing is recorded afterwards."""
        self.record(TOTALS, dict(sorted(self.checked.items())))
        self._is_closed = True
