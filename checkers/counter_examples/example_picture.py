"""Lays out a counter-example for the HTML report: a bar for each operation, and the graph of a dependency cycle."""

from dataclasses import dataclass
from typing import Final

from checkers.counter_examples.checked import identity
from checkers.counter_examples.counter_example import CounterExample
from checkers.counter_examples.finding import Edge, who
from checkers.counter_examples.labels import label, lines_text
from checkers.linearizability.encoding import is_pending
from checkers.linearizability.operations import Operation

ROWS_MAX: Final = 10
"""How many operations the first screen draws; the whole history below marks all of the example."""

NODES_MAX: Final = 60
VALUE_SIZE: Final = 64


@dataclass(frozen=True, slots=True)
class Row:
    """An operation of the example. `left` and `width` are percentages; `role` is `culprit`, `cited` or `other`."""

    name: str
    label: str
    process: str
    lines: str
    outcome: str
    remark: str
    role: str
    left: float
    width: float


@dataclass(frozen=True, slots=True)
class ExamplePicture:
    """The rows that are drawn, of `count` operations. `cycle` has each transaction with the edge that leaves it."""

    rows: list[Row]
    count: int
    cycle: list[tuple[Row, Edge]]
    cycle_length: int
    key: str
    anomaly: str


def example_picture(example: CounterExample, model: str | None, rows_max: int = ROWS_MAX) -> ExamplePicture:
    """Lay out an example, or of a long one the most telling operations."""
    finding = example.finding
    roles = dict.fromkeys(map(identity, finding.cited), "cited")
    if finding.culprit is not None:
        roles[identity(finding.culprit)] = "culprit"
    names = {identity(op): f"T{number}" for number, op in enumerate(finding.cited, 1)} if finding.edges else {}
    drawn = example.most_telling(rows_max)
    events = sorted(
        {*((op.invoked, 0) for op in drawn), *((op.returned or 0, 1) for op in drawn if not is_pending(op))}
    )
    step = 100 / max(1, len(events) - (not any(map(is_pending, drawn))))
    places = {event: place * step for place, event in enumerate(events)}

    def row(op: Operation) -> Row:
        left = places.get((op.invoked, 0), 0)
        right = 100 if is_pending(op) else places.get((op.returned or 0, 1), 100)
        outcome = "info" if is_pending(op) and op.outcome != "fail" else op.outcome
        return Row(
            names.get(identity(op), ""), label(op, model, VALUE_SIZE), who(op), lines_text(op), outcome, _remark(op),
            roles.get(identity(op), "other" if finding.cited else "cited"), round(left, 2), round(right - left, 2),
        )  # fmt: skip

    cycle = [(row(op), edge) for op, edge in zip(finding.cited[:NODES_MAX], finding.edges, strict=False)]
    rows = [row(op) for op in drawn]
    return ExamplePicture(rows, len(example.operations), cycle, len(finding.edges), example.key, example.anomaly)


def _remark(op: Operation) -> str:
    """Return what became of an operation that did not succeed; one without a last line may have ended later."""
    if op.outcome == "fail":
        return "failed"
    return "" if not is_pending(op) else "still open" if op.returned_line is None else "no answer"
