"""The sequential specifications of registers, queues, logs and sets, which the search for a linearization uses.

A specification takes (state, code, a, b) and returns the next state, or None where the operation is illegal. A state is
an immutable value.
"""

from collections import Counter
from collections.abc import Callable, Hashable, Mapping, Sequence
from functools import partial
from typing import Any, Final

from checkers.linearizability.operations import NULL, Code, Operations

Next = Hashable | None
Specification = Callable[[Any, int, int, int], Next]
"""A specification: (state, code, a, b) to the next state, or None where the operation is illegal."""


def register(state: int, f: int, a: int, b: int) -> Next:
    """Apply an operation to a register with compare-and-set."""
    if f == Code.READ:
        return state if state == a else None
    if f == Code.WRITE:
        return a
    if f == Code.CAS:
        return b if state == a else None
    return state if state != a else None


def fifo(state: tuple[int, ...], f: int, a: int, _b: int) -> Next:
    """Apply an operation to a FIFO queue. A pending dequeue takes the head, whatever it is."""
    if f == Code.ENQUEUE:
        return (*state, a)
    if f == Code.EMPTY:
        return None if state else state
    return state[1:] if state and a in (NULL, state[0]) else None


Bags = frozenset[tuple[int, ...]]


def bag(state: Bags, f: int, a: int, _b: int) -> Next:
    """Apply an operation to an unordered queue, whose state is the set of contents that it may have.

    A pending dequeue may have taken any value.
    """
    if f == Code.ENQUEUE:
        return frozenset(tuple(sorted((*contents, a))) for contents in state)
    if f == Code.EMPTY:
        return frozenset({()}) if () in state else None
    out = frozenset(
        contents[:i] + contents[i + 1 :] for contents in state for i in range(len(contents)) if a in (NULL, contents[i])
    )
    return out or None


DrainedBags = tuple[Bags, tuple[int, ...], bool]


def bag_with_drains(sizes: Mapping[int, int], state: DrainedBags, f: int, a: int, b: int) -> Next:
    """Apply an operation to an unordered queue whose drains find nothing only after they took all their values.

    `b` numbers the drain of a row, and `sizes` tells how many values each drain took. Beside the contents, the state
    has the number of a drain under way once for each value that it took so far, and whether a pending drain has
    begun: that may take any value at any later time, so the queue can be found empty whatever it held.
    """
    bags, taken, may_vanish = state
    if f == Code.DRAIN:
        return bags, taken, True
    if b != NULL and f == Code.DEQUEUE:
        taken = tuple(sorted((*taken, b)))
    elif b != NULL:
        if taken.count(b) < sizes[b]:
            return None
        taken = tuple(drain for drain in taken if drain != b)
    next_bags = frozenset({()}) if f == Code.EMPTY and may_vanish else bag(bags, f, a, b)
    return None if next_bags is None else (next_bags, taken, may_vanish)


def log(state: tuple[int, ...], f: int, a: int, b: int) -> Next:
    """Apply an operation to a log with offsets. An append of unknown offset goes to the end."""
    if f == Code.APPEND:
        return (*state, a) if b in (NULL, len(state)) else None
    if f == Code.LOG_READ:
        return state if 0 <= b < len(state) and state[b] == a else None
    return state if len(state) <= b else None


def members(state: frozenset[int], f: int, a: int, _b: int, items: Sequence[frozenset[int]] = ()) -> Next:
    """Apply an operation to a set; `a` of a read is the index of its members in `items`."""
    if f == Code.ADD:
        return state | {a}
    return state if items[a] == state else None


def is_pure(f: int, a: int, b: int, *, pending_drains: bool) -> bool:
    """Tell whether an operation leaves every state unchanged. A read of an empty queue does change the state while
    drains are pending, because it proves that the drains have taken the remaining values."""
    return f in _PURE or (f == Code.CAS and a == b) or (f == Code.EMPTY and b == NULL and not pending_drains)


_PURE: Final = frozenset({Code.READ, Code.CAS_FAILED, Code.LOG_READ, Code.LOG_END, Code.SET_READ})


def bag_for(ops: Operations) -> tuple[Specification, Any]:
    """Return the specification of an unordered queue for these rows, and its initial state."""
    empty = frozenset({()})
    sizes = Counter(() if ops.b is None else ops.b[(ops.f == Code.DEQUEUE) & (ops.b != NULL)].tolist())
    if sizes or (ops.f == Code.DRAIN).any():
        return partial(bag_with_drains, sizes), (empty, (), False)
    return bag, empty
