"""Builds the linearizability section of a run's HTML report: each queue checked as one strict log, with an excerpt.

A run has too many operations for its page, so a view has all operations at a range of offsets: around the first
anomaly, or else around the first fault. Leaving out whole offsets keeps a legal history legal.
"""

from dataclasses import dataclass, replace
from typing import Any, Final

import msgspec
import numpy as np
from markupsafe import Markup

from checkers.api import Decision, History, Operation, check
from checkers.counter_examples.checked import CheckedHistory
from checkers.counter_examples.counter_example import counter_example
from checkers.counter_examples.example_picture import ExamplePicture, example_picture
from checkers.facts.facts import Facts
from checkers.facts.queues.log_operations import why_no_logs
from checkers.linearizability.checker import decide
from checkers.linearizability.decision import Budget
from checkers.linearizability.formats.lab_history import as_logs
from checkers.linearizability.operations import NULL, Code, Int, Operations
from checkers.report.assets import pack_data
from checkers.report.history_page.viewer_data import ViewerData, faults_of_run

MODEL: Final = "append-log"
BUDGET: Final = Budget(wall_ms=None, nodes=20_000)
"""A log is searched only if a message was sent twice. Without a limit of time, a run always gets the same page."""

QUEUES_LISTED: Final = 256
VIEWS_MAX: Final = 16
OPERATIONS_IN_VIEWS: Final = 4000
"""About how many operations all views have together."""

HEADLINES: Final = {"valid": "linearizable", "invalid": "not linearizable", "unknown": "not decided"}

TRIES: Final = 300
EARLIER: Final = "an earlier message"
EARLIER_MAX: Final = 10_000
"""A view that begins at a higher offset counts from a multiple of this. Each of its many checks would otherwise have to
append all earlier messages."""


@dataclass(frozen=True, slots=True)
class QueueResult:
    """The verdict on a queue. With a view, `data` is what its scripts read, and `scope` says which part they show."""

    name: str
    verdict: str
    operations: int
    headline: str
    sentence: str = ""
    example: ExamplePicture | None = None
    scope: str = ""
    data: Markup | None = None


@dataclass(frozen=True, slots=True)
class QueueSection:
    """The listed queues of a run, invalid ones first, of `count` in all; or why they are `not_judged`."""

    queues: list[QueueResult]
    count: int = 0
    not_judged: str = ""


def queue_section(facts: Facts) -> QueueSection:
    """Judge each queue of a run."""
    if reason := why_no_logs(facts.history):
        return QueueSection([], not_judged=reason)
    logs = as_logs(facts.history, facts=facts)
    queues = [
        _Queue(name, rows, logs.renumbered.get(name, ""), logs.shifts.get(name, 0))
        for name, rows in logs.parts().items()
        if len(rows)
    ]
    ranks = {"invalid": 0, "unknown": 1, "valid": 2}
    queues.sort(key=lambda queue: (ranks[queue.decision.verdict], len(queue.name), queue.name))
    size = OPERATIONS_IN_VIEWS // max(1, min(len(queues), VIEWS_MAX))
    results = [
        queue.with_view(facts, size) if place < VIEWS_MAX else queue.result()
        for place, queue in enumerate(queues[:QUEUES_LISTED])
    ]
    return QueueSection(results, len(queues))


class _Queue:
    """One queue with its decision. `renumbering` says how its offsets differ from the recorded positions. If they
    differ only by a `shift`, a view has the recorded ones, as the rest of the page does."""

    def __init__(self, name: str, rows: Operations, renumbering: str, shift: int) -> None:
        assert rows.b is not None
        self.name = name
        self.rows = rows
        self.renumbering = renumbering
        self.shift = shift
        self.offsets: Int = rows.b
        self.length = int(rows.b[(rows.b != NULL) & (rows.f != Code.LOG_END)].max(initial=-1)) + 1
        self.decision: Decision = decide(MODEL, self.rows, budget=BUDGET)

    def result(self) -> QueueResult:
        """Return the verdict without a view."""
        verdict = self.decision.verdict
        reasons = "; ".join(self.decision.reasons)
        sentence = f"{reasons} ({self.renumbering})" if reasons and self.renumbering else reasons
        return QueueResult(self.name, verdict, len(self.rows), HEADLINES[verdict], sentence)

    def with_view(self, facts: Facts, size: int) -> QueueResult:
        """Return the verdict with a view of about `size` operations."""
        count = max(8, size * self.length // len(self.rows))
        first, last = (0, self.length) if len(self.rows) < 1.5 * size else self._offsets_to_show(facts, count)
        base = (first + self.shift) // EARLIER_MAX * EARLIER_MAX
        history = History.of(self._operations_at(first, last, base - self.shift))
        first, last = first + self.shift, last + self.shift
        if not len(history):
            return self.result()
        options = {"init": [EARLIER] * (first - base), "budget": BUDGET}
        checked = CheckedHistory(history, MODEL, check(history, MODEL, init=options["init"], budget=BUDGET), options)
        example = counter_example(checked)
        excerpt = ViewerData(checked, example, faults_of_run(facts), tries=TRIES).excerpt(4 * size)
        shown = len(excerpt.data["operations"]["key"])
        scope = f"The view has all {shown:,} operations."
        if shown < len(self.rows):
            scope = f"The view has {shown:,} of {len(self.rows):,} operations: those at offsets {first} to {last}."
        word = facts.history.meta.words.position
        meaning = "" if word == "offset" else f" An offset is the {word}."
        meaning = f" {self.renumbering}" if self.renumbering and not self.shift else meaning
        meaning += f" (Add {base:,} to the offsets of the operations.)" if base else ""
        scope += meaning
        result = replace(self.result(), scope=scope, data=pack_data(excerpt.data))
        if example is None:
            return result
        picture = example_picture(example, MODEL)
        sentence = example.finding.sentence + meaning
        return replace(result, headline=example.finding.name, sentence=sentence, example=picture)

    def _offsets_to_show(self, facts: Facts, count: int) -> tuple[int, int]:
        """Return the first and the last of about `count` offsets."""
        offsets = self.offsets
        rows = self.rows
        proofs = [offsets[list(witness.rows)] for witness in self.decision.witnesses]
        proof = min((found for each in proofs if len(found := each[each != NULL])), key=np.max, default=None)
        if proof is not None:
            low = int(proof.min())
            high = int(proof.max())
        else:
            begin = facts.faults[0].inject_begin if facts.faults else 0
            is_later = facts.history.events.time[rows.call] >= begin
            later = offsets[is_later & (rows.f == Code.APPEND) & (offsets != NULL)]
            low = high = int(later.min()) if len(later) else 0
        first = max(0, min(low - count // 2, self.length - count))
        return first, max(high, min(first + count, self.length + 1) - 1)

    def _operations_at(self, first: int, last: int, base: int) -> list[Operation]:
        """Return the operations at some offsets, and the appends without an offset whose messages were read there.
        Their offsets count from `base`."""
        rows = self.rows
        offsets = self.offsets
        assert rows.a is not None
        is_inside = (offsets >= first) & (offsets <= last)
        is_inside |= (offsets == NULL) & np.isin(rows.a, rows.a[is_inside])
        operations = []
        for row in np.flatnonzero(is_inside).tolist():
            op = rows.operation(row)
            assert op is not None
            argument, result = (_counted_from(base, pair) for pair in (op.argument, op.result))
            operations.append(msgspec.structs.replace(op, key=None, argument=argument, result=result))
        return operations


def _counted_from(base: int, pair: list[Any] | None) -> list[Any] | None:
    """Return an operation's `[offset, message]` with `base` subtracted from the offset, if it has one."""
    return pair if pair is None or pair[0] is None else [pair[0] - base, pair[1]]
