"""Detects that a counter-example's read has returned a value which only a failed write had written.

Most checkers drop failed operations, and so take such a value for one that nobody wrote. The usual cause is a client
that logs a timeout as a failure.
"""

import math
from collections.abc import Hashable, Iterator, Sequence
from typing import Any, Final

from checkers.api import Operation
from checkers.counter_examples.finding import ExplainedAnomaly, at, who
from checkers.counter_examples.labels import shown
from checkers.linearizability.encoding import comparable, return_time
from checkers.linearizability.refusals import is_refused

ABORTED_READ: Final = "aborted read"
_SUSPECTS: Final = ("unwritten value", "impossible read", "illegal operation", "read from the future", ABORTED_READ)
"""The anomalies that the value of a failed write may look like."""
_WITHOUT_VALUES: Final = (None, "mutex", "counter", "bank")

Entry = tuple[Any, Any]
"""A key within the model, or None, and a value."""


def read_of_failed_write(
    model: str | None, finding: ExplainedAnomaly, history: Sequence[Operation]
) -> ExplainedAnomaly | None:
    """Return a more exact finding if the culprit has shown a value that only a failed operation had written."""
    read = finding.culprit
    if read is None or model in _WITHOUT_VALUES or finding.name not in _SUSPECTS:
        return None
    failed: dict[Hashable, tuple[Operation, Entry]] = {}
    written: set[Hashable] = set()
    for op in (op for op in history if op.key == read.key and op.invoked <= return_time(read)):
        for entry in _written(model, op):
            if op.outcome == "fail" or (op.f == "cas" and op.result is False):
                failed[_comparable(entry)] = op, entry
            else:
                written.add(_comparable(entry))
    seen = set(map(_comparable, _observed(model, read)))
    for name, (write, (key, value)) in failed.items():
        is_part = model == "kv-append" and any(key == own and value in text for own, text in _observed(model, read))
        if value not in (None, "") and name not in written and (name in seen or is_part):
            noun = "transaction" if write.f == "txn" else write.f
            ending = (
                f"had been refused with false{at(write)}."
                if is_refused(write)
                else f"had failed{at(write)}. A timeout must be logged as info: fail means that nothing was written."
            )
            sentence = f"{who(read, capital=True)} read {shown(value)}{at(read)}, but its {noun} {ending}"
            return ExplainedAnomaly(ABORTED_READ, sentence, read, (write,), suffices=True)
    return None


def last_refusal(model: str | None, example: Sequence[Operation], history: Sequence[Operation]) -> Operation | None:
    """Return the last refused change during a counter-example of a lock, a counter or a bank; None if there is none.

    Their values do not tell which operation took effect. Of a lock, only a release that is missing leaves two holders.
    """
    if model is None or model not in _WITHOUT_VALUES or not example:
        return None
    last = example[-1]
    if model == "mutex" and last.f != "acquire":
        return None
    begin = example[0].invoked if len(example) > 1 else -math.inf
    refused = (
        op
        for op in history
        if is_refused(op) and op.f != "acquire" and op.key == last.key and begin <= op.invoked <= return_time(last)
    )
    return max(refused, key=lambda op: op.invoked, default=None)


def _comparable(entry: Entry) -> Hashable:
    return comparable(entry[0]), comparable(entry[1])


def _written(model: str | None, op: Operation) -> Iterator[Entry]:
    """Yield what an operation has tried to store."""
    if op.f in ("write", "add", "enqueue"):
        yield None, op.argument
    elif op.f == "txn":
        yield from ((step[1], step[2]) for step in op.argument or () if step[0] in ("w", "write", "append"))
    elif op.f in ("cas", "put", "append"):
        yield op.argument[0] if model in ("kv", "kv-append") else None, op.argument[1]


def _observed(model: str | None, op: Operation) -> Iterator[Entry]:
    """Yield what an operation has found."""
    if op.f == "cas" and op.result is not False:
        yield None, op.argument[0]
    elif op.result is None or op.f not in ("txn", "get", "read", "dequeue", "drain"):
        return
    elif op.f == "txn":
        for name, key, value in op.result if isinstance(op.result, list) else ():
            if name in ("r", "read") and value is not None:
                yield from ((key, item) for item in (value if model == "list-append" else [value]))
    elif op.f == "get" or model == "append-log":
        if op.result[1] is not None:
            yield op.result[0] if op.f == "get" else None, op.result[1]
    else:
        is_list = op.f == "drain" or model in ("set", "set-full")
        yield from ((None, item) for item in (op.result if is_list else [op.result]))
