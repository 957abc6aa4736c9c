"""Names and describes the anomaly in a minimal counter-example of a register, a key-value store or a mutex.

Every operation that a description names or cites is one of that example. The rest of the history only decides which
words are true.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any, Final

from checkers.counter_examples.checked import identity
from checkers.counter_examples.finding import ExplainedAnomaly, at, call_at, who
from checkers.counter_examples.labels import label, shown
from checkers.linearizability.encoding import is_pending, return_time
from checkers.linearizability.operations import Operation
from checkers.linearizability.register_values import NOTHING, found, same, writers, written

MODELS: Final = ("register", "cas-register", "kv", "kv-append", "mutex")


@dataclass(frozen=True, slots=True)
class Conflict:
    """A minimal counter-example, whose first illegal answer is that of `culprit`.

    `context` are all operations on its object up to that answer, and `init` is the object's initial value. `decisive`
    returns a write of the example without which the context is legal, or None; it takes a check for each write.
    """

    example: Sequence[Operation]
    culprit: Operation
    context: Sequence[Operation]
    init: Any
    decisive: Callable[[], Operation | None]

    @property
    def answered(self) -> list[Operation]:
        """Return the other operations of the example that had returned by the illegal answer, the latest first."""
        others = (op for op in self.example if op is not self.culprit)
        return sorted((op for op in others if return_time(op) <= return_time(self.culprit)), key=return_time)[::-1]


def describe(model: str, conflict: Conflict) -> Iterator[ExplainedAnomaly]:
    """Yield descriptions of a counter-example, the most exact first."""
    culprit = conflict.culprit
    if model == "mutex":
        if culprit.f == "acquire":
            yield from _two_holders(culprit, conflict.example)
        yield from _mutex([culprit, *conflict.answered])
    elif model == "kv-append":
        yield from _string(conflict)
    elif culprit.f == "cas" and culprit.result is False:
        yield from _failed_swap(model, conflict)
    elif found(culprit) is NOTHING:
        return
    elif same(found(culprit), conflict.init) or writers(culprit, conflict.context):
        yield from _stale(model, conflict)
    else:
        yield _unwritten(conflict)


def _observation(op: Operation) -> str:
    """Return the beginning of a sentence that says what an operation found."""
    verb = "swapped out" if op.f == "cas" else "read"
    return f"{who(op, capital=True)} {verb} {shown(found(op))}{at(op)}"


def _failed_swap(model: str, conflict: Conflict) -> Iterator[ExplainedAnomaly]:
    """Yield the descriptions of a compare-and-set that failed although the register had the expected value."""
    swap = conflict.culprit
    failure = f"The {label(swap, model)} of {who(swap)}{at(swap)} failed, although"
    value = f"the value was {shown(swap.argument[0])}"
    if (write := conflict.decisive()) is not None:
        sentence = f"{failure} {value} in every legal order with {label(write, model)}{at(write)}."
        yield ExplainedAnomaly("stale read", sentence, swap, (write,))
    yield ExplainedAnomaly("stale read", f"{failure} {value} all that time in every legal order.", swap, ())


def _unwritten(conflict: Conflict) -> ExplainedAnomaly:
    """Return the description of a read whose value nobody had begun to write."""
    read = conflict.culprit
    if (write := next((op for op in conflict.example if same(written(op), found(read))), None)) is not None:
        sentence = f"{_observation(read)} before the write of that value began{call_at(write)}."
        return ExplainedAnomaly("read from the future", sentence, read, (write,))
    sentence = f"{_observation(read)}, which nobody had written."
    return ExplainedAnomaly("unwritten value", sentence, read, (), suffices=True)


def _stale(model: str, conflict: Conflict) -> Iterator[ExplainedAnomaly]:
    """Yield the descriptions of a read whose value had been in the register, but can no longer be there."""
    read = conflict.culprit
    name = "lost update" if read.f == "cas" else "stale read"
    sources = writers(read, conflict.context)
    own_sources = writers(read, conflict.example)
    changes = [op for op in conflict.answered if return_time(op) < read.invoked and _shows_other(op, found(read))]

    if proof := _final_change(conflict, changes, sources):
        noun = "compare-and-set" if read.f == "cas" else "read"
        sentence = f"{_observation(read)}, although {_change_text(model, proof[0], conflict)} before this {noun} began."
        cited = (*own_sources[-1:], *proof, *_sources(proof[:1], conflict.example))
        yield ExplainedAnomaly(name, sentence, read, _distinct(cited), suffices=True)
        return

    decisive = conflict.decisive()
    answered_sources = [op for op in sources if not is_pending(op)]
    for change in changes if decisive is None else [op for op in changes if op is decisive]:
        if all(return_time(op) < change.invoked for op in answered_sources):
            text = _change_text(model, change, conflict, is_decisive=change is decisive)
            sentence = (
                f"{_observation(read)}, although {text} before, and no legal order lets an unanswered operation bring "
                "it back."
            )
            yield ExplainedAnomaly(name, sentence, read, _distinct((change, *own_sources[-4:])))
            break
    if decisive is not None:
        sentence = f"{_observation(read)}, but no legal order with {label(decisive, model)}{at(decisive)} allows that."
        yield ExplainedAnomaly(name, f"{sentence} Without that write, one does.", read, (decisive,))
    count = len(conflict.example)
    sentence = f"{_observation(read)}, but no legal order of these {count} operations has that value at that time."
    yield ExplainedAnomaly(name, sentence, read, ())


def _final_change(
    conflict: Conflict, changes: Sequence[Operation], sources: Sequence[Operation]
) -> tuple[Operation, ...]:
    """Return the first of the `changes` that comes after all `sources` of the culprit's value in every order, followed
    by the read that shows this if their times do not. Return nothing if a source may come after each change.

    Such a change contradicts the culprit by itself, so leaving out another write cannot make the history legal.
    """
    value = found(conflict.culprit)
    stored_by = max(map(return_time, sources), default=None)
    is_stored_once = len(sources) + same(value, conflict.init) == 1  # so whoever found it came after its write
    finders = [op for op in conflict.answered if is_stored_once and op.f != "cas" and same(found(op), value)][-1:]
    for change in sorted(changes, key=lambda op: (not _replaces(op, value), op.f != "cas", return_time(op))):
        if stored_by is None or stored_by < change.invoked or (is_stored_once and same(found(change), value)):
            return (change,)
        if finders and return_time(finders[0]) < change.invoked:
            return change, finders[0]
    return ()


def _replaces(op: Operation, value: Any) -> bool:
    """Tell whether an operation can put another value in the place of this one."""
    writes_another = written(op) is not NOTHING and not same(written(op), value)
    return writes_another and (op.f != "cas" or same(found(op), value))


def _shows_other(op: Operation, value: Any) -> bool:
    """Tell whether the register has another value than this one right after an answered operation."""
    left = found(op) if written(op) is NOTHING else written(op)
    return left is not NOTHING and not same(left, value)


def _change_text(model: str, change: Operation, conflict: Conflict, *, is_decisive: bool = False) -> str:
    """Return what an operation did to the culprit's value. It has not replaced a value that was gone already."""
    value = found(conflict.culprit)
    if written(change) is NOTHING:
        verb = "found" if change.f == "cas" else "read"
        return f"{who(change)} had {verb} the newer value {shown(found(change))}{at(change)}"
    before = [op for op in conflict.context if return_time(op) < change.invoked]
    seen = max((return_time(op) for op in before if same(written(op), value) or same(found(op), value)), default=None)
    was_gone = any(_shows_other(op, value) for op in before if seen is None or seen < op.invoked)
    is_replacement = _replaces(change, value) and (is_decisive or change.f == "cas" or not was_gone)
    return f"{label(change, model)} had {'replaced that' if is_replacement else 'stored a newer'} value{at(change)}"


def _sources(finders: Sequence[Operation], example: Sequence[Operation]) -> list[Operation]:
    """Return the last write of each value that the operations found."""
    return [write for op in finders for write in writers(op, example)[-1:]]


def _distinct(operations: Sequence[Operation]) -> tuple[Operation, ...]:
    return tuple({identity(op): op for op in operations}.values())


def _string(conflict: Conflict) -> Iterator[ExplainedAnomaly]:
    """Yield the description of a get that lacks what had been appended, put or read before it."""
    read = conflict.culprit
    if read.f != "get":
        return
    context = conflict.context
    text = found(read) or ""
    puts = [op for op in context if op.f == "put"]
    subject = f"The get of {who(read)}{at(read)}"
    decisive = conflict.decisive()
    for earlier in sorted(conflict.answered, key=lambda op: op.f == "get") if decisive is None else [decisive]:
        others = (put for put in puts if identity(put) != identity(earlier))
        if return_time(earlier) >= read.invoked or any(return_time(put) >= earlier.invoked for put in others):
            continue
        part = (earlier.result or earlier.argument)[1] if earlier.f == "get" else earlier.argument[1]
        if part in text if earlier.f == "append" else text.startswith(part or ""):
            continue
        shows_later = earlier.f == "append" and any(
            op.f == "append" and op.invoked > return_time(earlier) and op.argument[1] and op.argument[1] in text
            for op in context
        )
        verb = {"append": "appended", "put": "put", "get": "read"}[earlier.f]
        for missing in (shown(part), "a string"):
            sentence = f"{subject} lacks {missing}, which {who(earlier)} had {verb}{at(earlier)} before the get began."
            yield ExplainedAnomaly(
                "lost write" if shows_later else "stale read", sentence, read, (earlier,), suffices=True
            )
        return
    if decisive is not None:
        write = f"the {decisive.f} of {who(decisive)}{at(decisive)}"
        sentence = f"No legal order with {write} allows the get of {who(read)}{at(read)}. Without that write, one does."
        yield ExplainedAnomaly("impossible read", sentence, read, (decisive,))


def _two_holders(second: Operation, example: Sequence[Operation]) -> Iterator[ExplainedAnomaly]:
    """Yield the two acquires, if exactly one other process held the lock when `second` returned, and no release that
    had begun by then can have freed it."""
    now = return_time(second)
    begun = sorted((op for op in example if op.invoked <= now), key=lambda op: op.invoked)
    holders: dict[int | str, Operation] = {}
    surplus = 0
    for op in begun:
        if op.f == "release":
            holders.pop(op.process, None)
            surplus -= 1
        elif not is_pending(op) and return_time(op) <= now:
            holders[op.process] = op
            surplus += 1
    others = [op for op in holders.values() if op.process != second.process]
    if surplus >= 2 and len(others) == 1:
        (first,) = others
        sentence = (
            f"{who(second, capital=True)} acquired the lock{at(second)}, although {who(first)} had acquired "
            f"it{at(first)} and had not begun to release it."
        )
        yield ExplainedAnomaly("two lock holders", sentence, second, (first,), suffices=True)


def _mutex(answered: Sequence[Operation]) -> Iterator[ExplainedAnomaly]:
    last = answered[0]
    if last.f == "acquire":
        sentence = f"{who(last, capital=True)} acquired the lock{at(last)} while it was held in every legal order."
        yield ExplainedAnomaly(
            "two lock holders", sentence, last, tuple(op for op in answered[1:] if op.f == "acquire")[:1]
        )
    else:
        sentence = f"{who(last, capital=True)} released the lock{at(last)} while it was free in every legal order."
        yield ExplainedAnomaly("release of a free lock", sentence, last, ())
