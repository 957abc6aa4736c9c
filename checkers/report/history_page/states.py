"""Sequential models (register, lock, queue and others) that tell whether an operation is legal next, and if not, why.

The checkers decide on columns of numbers and keep no states. These classes work on recorded operations and share no
code with them, so an order that passes here has been confirmed a second time.
"""

import copy
from abc import ABC, abstractmethod
from collections import Counter, OrderedDict, deque
from collections.abc import Callable, Collection, Hashable, Iterable, Iterator, Sequence
from itertools import chain, islice, takewhile
from operator import eq
from typing import Any, Final, Self

from checkers.counter_examples.labels import SHORT, shortened, shown, transaction_steps
from checkers.linearizability.encoding import comparable, is_pending
from checkers.linearizability.models import STEPS
from checkers.linearizability.operations import Operation

VALUES_LISTED: Final = 6
"""How many values of a queue, a log or a set the text of a state lists at most."""

LONG: Final = 80
"""The length of a value in the reason why an operation is illegal."""


class State(ABC):
    """The state of one object. An operation of unknown outcome is applied as if it took effect."""

    @abstractmethod
    def refusal(self, op: Operation) -> str | None:
        """Return why an operation is illegal in this state, None if it is legal."""

    @abstractmethod
    def apply(self, op: Operation) -> None:
        """Change the state by a legal operation."""

    @abstractmethod
    def text(self, op: Operation, size: int) -> str:
        """Return the state for people in about `size` characters; of a large state the part that concerns `op`."""

    @abstractmethod
    def fingerprint(self) -> Hashable:
        """Return a value that is equal for equal states."""

    def copy(self) -> Self:
        """Return a state that changes independently of this one."""
        twin = copy.copy(self)
        for name, member in vars(self).items():
            if isinstance(member, list | dict):
                setattr(twin, name, member.copy())
        return twin


def _listed_count(size: int) -> int:
    """Return how many values fit into the text of a state of about `size` characters."""
    return max(1, min(VALUES_LISTED, size // SHORT))


def _listed(values: Iterable[Any], count: int, size: int, *, last: bool = False) -> str:
    """Return a few values as a list; `count` is the number of all, and `last` says that the others come before."""
    texts = [shown(value, max(SHORT, size // VALUES_LISTED)) for value in values]
    others = [f"… {count - len(texts):,} more"] if count > len(texts) else []
    return f"[{', '.join([*others, *texts] if last else [*texts, *others])}]"


def _difference(read: Any, value: Any) -> str:
    """Return how a value that was read differs from the right one; long strings from their first difference on."""
    if read.__class__ is str and value.__class__ is str:
        same = sum(1 for _ in takewhile(bool, map(eq, read, value, strict=False)))
        read_rest, rest = (
            f"has {shown(text[same:][:SHORT], LONG)}" if text[same:] else "ends" for text in (read, value)
        )
        if same > SHORT:
            return f"after {same} equal characters, what it read {read_rest}, but the value {rest}"
    return f"it read {shown(read, LONG)}, but the value is {shown(value, LONG)}"


class Register(State):
    """A register, or one key of `kv` or `kv-append`, whose arguments and results are pairs of key and value."""

    def __init__(self, value: Any, *, pairs: bool, strings: bool) -> None:
        self.value = (value or "") if strings else value
        self.pairs = pairs
        self.strings = strings

    def refusal(self, op: Operation) -> str | None:
        if op.f in ("read", "get") and not is_pending(op):
            read = (op.result or op.argument)[1] if self.pairs else op.result
            if comparable((read or "") if self.strings else read) != comparable(self.value):
                return _difference(read, self.value)
        elif op.f == "cas":
            matches = comparable(op.argument[0]) == comparable(self.value)
            if op.result is False and not is_pending(op):
                return f"its comparison failed, but the value is {shown(self.value, LONG)}" if matches else None
            if not matches:
                return f"it expects {shown(op.argument[0], LONG)}, but the value is {shown(self.value, LONG)}"
        return None

    def apply(self, op: Operation) -> None:
        if op.f == "write":
            self.value = op.argument
        elif op.f == "append":
            self.value += op.argument[1]
        elif op.f == "put" or (op.f == "cas" and (op.result is not False or is_pending(op))):
            self.value = op.argument[1]

    def text(self, op: Operation, size: int) -> str:
        return shown(self.value, size)

    def fingerprint(self) -> Hashable:
        return comparable(self.value)


class Mutex(State):
    """A lock."""

    def __init__(self, *, held: bool) -> None:
        self.held = held

    def refusal(self, op: Operation) -> str | None:
        if self.held == (op.f == "acquire"):
            return "the lock is already held" if self.held else "the lock is not held"
        return None

    def apply(self, op: Operation) -> None:
        self.held = op.f == "acquire"

    def text(self, op: Operation, size: int) -> str:
        return "held" if self.held else "free"

    def fingerprint(self) -> Hashable:
        return self.held


class Queue(State):
    """A queue as lines of values that keep their order: one line, one for each key, or one for each distinct value.

    `line_of` names the line of a value. `delivered` are the values that the history shows coming out; a dequeue of
    unknown outcome takes another one if it can.
    """

    def __init__(
        self, values: Sequence[Any], delivered: Collection[Hashable], line_of: Callable[[Any], Hashable]
    ) -> None:
        self.lines: OrderedDict[Hashable, deque[Any]] = OrderedDict()
        self.delivered = frozenset(delivered)
        self.line_of = line_of
        self.count = 0
        for value in values:
            self._put(value)

    def _values(self) -> Iterator[Any]:
        return chain.from_iterable(self.lines.values())

    def refusal(self, op: Operation) -> str | None:
        if op.f == "enqueue":
            return None
        if op.f == "drain":
            return self._refusal_of_drain(op)
        if op.result is None and is_pending(op):
            return None if self.count else "the queue is empty"
        if op.result is None:
            return f"it found the queue empty, but {shown(next(self._values()), LONG)} is in it" if self.count else None
        wanted = comparable(op.result)
        line = self.lines.get(self.line_of(op.result), deque())
        if wanted not in map(comparable, line):
            return f"it returned {shown(op.result, LONG)}, which is not in the queue"
        if comparable(line[0]) != wanted:
            return f"it returned {shown(op.result, LONG)}, but {shown(line[0], LONG)} is ahead of it in the queue"
        return None

    def _refusal_of_drain(self, op: Operation) -> str | None:
        drained = Counter(map(comparable, op.result or ()))
        inside = Counter(map(comparable, self._values()))
        if extra := drained - inside:
            value = next(value for value in op.result if comparable(value) in extra)
            return f"it returned {shown(value, LONG)}, which is not in the queue as often"
        if (left := inside - drained) and not is_pending(op):
            value = next(value for value in self._values() if comparable(value) in left)
            return f"it did not return {shown(value, LONG)}, which is in the queue"
        return None

    def apply(self, op: Operation) -> None:
        if op.f == "enqueue":
            self._put(op.argument)
        elif op.result is not None:
            for value in op.result if op.f == "drain" else (op.result,):
                self._take(self.line_of(value))
        elif is_pending(op) and op.f == "dequeue":
            unseen = (name for name, line in self.lines.items() if comparable(line[0]) not in self.delivered)
            self._take(next(unseen, next(iter(self.lines))))

    def _put(self, value: Any) -> None:
        self.lines.setdefault(self.line_of(value), deque()).append(value)
        self.count += 1

    def _take(self, name: Hashable) -> None:
        self.lines[name].popleft()
        self.count -= 1
        if not self.lines[name]:
            del self.lines[name]

    def text(self, op: Operation, size: int) -> str:
        return _listed(islice(self._values(), _listed_count(size)), self.count, size)

    def fingerprint(self) -> Hashable:
        return hash(tuple(map(comparable, self._values())))

    def copy(self) -> Self:
        twin = copy.copy(self)
        twin.lines = OrderedDict((name, line.copy()) for name, line in self.lines.items())
        return twin


class Log(State):
    """A log with offsets."""

    def __init__(self, values: Sequence[Any]) -> None:
        self.values = list(values)
        self.last_offset = -1  # of a sparse log

    def refusal(self, op: Operation) -> str | None:
        if op.result is None:
            return None
        if op.sparse:
            return self._refusal_in_sparse_log(op)
        offset, value = op.result
        length = len(self.values)
        if op.f == "append":
            return None if offset in (None, length) else f"it got offset {offset}, but the next offset is {length}"
        if value is None:
            return (
                None if length <= offset else f"it found nothing at offset {offset}, but the log has {length} entries"
            )
        if not 0 <= offset < length:
            return f"it read offset {offset}, but the log has only {length} entries"
        if comparable(self.values[offset]) != comparable(value):
            return f"it read {shown(value, LONG)}, but offset {offset} holds {shown(self.values[offset], LONG)}"
        return None

    def _refusal_in_sparse_log(self, op: Operation) -> str | None:
        offset, value = op.result
        if op.f == "read" and value is not None:
            is_there = any(comparable(entry) == comparable(value) for entry in reversed(self.values))
            return None if is_there else f"it read {shown(value, LONG)}, which the log does not hold"
        if offset is None or offset > self.last_offset:
            return None
        return (
            f"it {'got' if op.f == 'append' else 'found nothing at'} offset {offset}, but {self.last_offset} is taken"
        )

    def apply(self, op: Operation) -> None:
        if op.f == "append":
            offset, value = op.result or op.argument
            self.values.append(value)
            self.last_offset = self.last_offset if offset is None else offset

    def text(self, op: Operation, size: int) -> str:
        length = len(self.values)
        if not length:
            return "empty"
        return f"length {length}, last {shown(self.values[-1], size)}"

    def fingerprint(self) -> Hashable:
        return len(self.values), tuple(map(comparable, self.values[-64:]))


class Set(State):
    """A set that only grows."""

    def __init__(self, values: Sequence[Any]) -> None:
        self.members = {comparable(value): value for value in values}

    def refusal(self, op: Operation) -> str | None:
        if op.f != "read" or is_pending(op):
            return None
        read = {comparable(value): value for value in op.result}
        if len(read) < len(op.result):
            return "it shows a member twice"
        if missing := self.members.keys() - read.keys():
            first = next(value for key, value in self.members.items() if key in missing)
            return f"it does not show {shown(first, LONG)}, which is a member"
        extra = [value for key, value in read.items() if key not in self.members]
        return f"it shows {shown(extra[0], LONG)}, which is not a member" if extra else None

    def apply(self, op: Operation) -> None:
        if op.f == "add":
            self.members.setdefault(comparable(op.argument), op.argument)

    def text(self, op: Operation, size: int) -> str:
        newest = list(islice(reversed(self.members.values()), _listed_count(size)))
        return _listed(reversed(newest), len(self.members), size, last=True)

    def fingerprint(self) -> Hashable:
        return hash(frozenset(self.members))


class Sum(State):
    """A counter. Its value is None before the first addition, when a read may answer null or 0."""

    def __init__(self, value: int | None) -> None:
        self.value = value

    def refusal(self, op: Operation) -> str | None:
        is_wrong = op.f == "read" and not is_pending(op) and op.result not in (self.value, self.value or 0)
        return f"it read {shown(op.result)}, but the counter is at {self.value or 0}" if is_wrong else None

    def apply(self, op: Operation) -> None:
        if op.f == "add":
            self.value = (self.value or 0) + op.argument

    def text(self, op: Operation, size: int) -> str:
        return shown(self.value or 0, size)

    def fingerprint(self) -> Hashable:
        return self.value


def balances_of(value: Any) -> dict[str, int]:
    """Return the balances of a bank by account, from an object or a list."""
    return {str(account): held for account, held in (value.items() if isinstance(value, dict) else enumerate(value))}


class Bank(State):
    """Accounts. Until a read shows balances that were not stated, it holds their changes and the lowest of each."""

    def __init__(self, balances: Any) -> None:
        self.known = balances is not None
        self.balances = balances_of(balances or ())
        self.lowest: dict[str, int] = {}

    def refusal(self, op: Operation) -> str | None:
        if op.f == "transfer":
            changed = self._after(op.argument)
            short = next((account for account, held in changed.items() if held < 0), None) if self.known else None
            return None if short is None else f"account {short} holds only {self.balances.get(short, 0)}"
        if is_pending(op):
            return None
        read = balances_of(op.result)
        for account in {**self.balances, **read}:
            held = read.get(account, 0)
            expected = self.balances.get(account, 0)
            if self.known and held != expected:
                return f"it read {held} for account {account}, which holds {expected}"
            if not self.known and held - expected + self.lowest.get(account, 0) < 0:
                return f"it read {held} for account {account}, which then would have been below zero"
        return None

    def _after(self, transfer: dict[str, Any]) -> dict[str, int]:
        source = str(transfer["from"])
        target = str(transfer["to"])
        changed = {account: self.balances.get(account, 0) for account in (source, target)}
        changed[source] -= transfer["amount"]
        changed[target] += transfer["amount"]
        return changed

    def apply(self, op: Operation) -> None:
        if op.f == "transfer":
            for account, held in self._after(op.argument).items():
                self.balances[account] = held
                self.lowest[account] = min(held, self.lowest.get(account, 0))
        elif not is_pending(op):
            self.balances = balances_of(op.result)
            self.known = True

    def text(self, op: Operation, size: int) -> str:
        return shown(self.balances, size) if self.known else f"not read yet; changes {shown(self.balances, size)}"

    def fingerprint(self) -> Hashable:
        return self.known, frozenset(self.balances.items())


class Store(State):
    """Registers or lists by key, on which transactions run. `null_unknown`: a read of null saw nothing."""

    def __init__(self, values: dict[Any, Any], *, lists: bool, null_unknown: bool) -> None:
        self.values = {comparable(key): value for key, value in values.items()}
        self.leases: dict[Hashable, Hashable] = {}
        self.lists = lists
        self.null_unknown = null_unknown

    def _run(self, op: Operation, values: dict[Hashable, Any], leases: dict[Hashable, Hashable]) -> str | None:
        """Run the steps and note their changes in `values` and `leases`; return why a read is illegal, if one is."""
        for name, recorded_key, value in transaction_steps(op):
            key = comparable(recorded_key)
            kind = STEPS.get(name, name)
            held = values.get(key, self.values.get(key))
            if kind == "read":
                read, held = (value or [], held or []) if self.lists else (value, held)
                is_observed = not is_pending(op) and (value is not None or not self.null_unknown)
                if is_observed and comparable(read) != comparable(held):
                    return f"it read {shown(read, LONG)} from {shown(recorded_key)}, which holds {shown(held, LONG)}"
            elif kind == "append":
                values[key] = [*(held or ()), value]
            elif kind == "write":
                values[key] = value
                leases[key] = None
            elif kind == "lease":
                leases[key] = comparable(value)
            elif leases.get(key, self.leases.get(key)) == comparable(value):
                values[key] = leases[key] = None
        return None

    def refusal(self, op: Operation) -> str | None:
        return self._run(op, {}, {})

    def apply(self, op: Operation) -> None:
        self._run(op, self.values, self.leases)

    def text(self, op: Operation, size: int) -> str:
        keys = {comparable(step[1]): step[1] for step in transaction_steps(op)}
        nothing: Any = [] if self.lists else None
        texts = (
            f"{name if name.__class__ is str else shown(name)} = {shown(self.values.get(key, nothing), size)}"
            for key, name in keys.items()
        )
        return shortened(", ".join(texts), 3 * size)

    def fingerprint(self) -> Hashable:
        return hash(frozenset((key, comparable(value)) for key, value in self.values.items()))


class UserState(State):
    """The state of a model that a user wrote, which is never changed in place."""

    def __init__(self, model: Any) -> None:
        self.model = model
        self.state = model.init()

    def refusal(self, op: Operation) -> str | None:
        if self.model.step(self.state, op)[0]:
            return None
        return f"{type(self.model).__name__}.step refuses it in the state {shortened(str(self.state), LONG)}"

    def apply(self, op: Operation) -> None:
        self.state = self.model.step(self.state, op)[1]

    def text(self, op: Operation, size: int) -> str:
        return shortened(str(self.state), size)

    def fingerprint(self) -> Hashable:
        state: Hashable = self.state
        return state

    def copy(self) -> Self:
        return copy.copy(self)


def first_state(
    model: Any, init: Any, operations: Sequence[Operation], *, per_key: bool, null_unknown: bool
) -> State | None:
    """Return the state of an object before its `operations`; None for a model that promises no order.

    `init` is the object's own initial state, or None for that of the model.
    """
    if not isinstance(model, str):
        return UserState(model)
    if model in ("register", "cas-register", "kv", "kv-append"):
        return Register(init, pairs=model.startswith("kv"), strings=model == "kv-append")
    if model in ("fifo-queue", "total-queue"):
        delivered = {
            comparable(value)
            for op in operations
            if op.result is not None and op.f != "enqueue"
            for value in (op.result if op.f == "drain" else (op.result,))
        }
        if model == "total-queue":
            return Queue(init or (), delivered, comparable)
        return Queue(init or (), delivered, lambda value: comparable(value[0]) if per_key else None)
    if model in ("multi-register", "list-append", "rw-register"):
        return Store(init or {}, lists=model == "list-append", null_unknown=null_unknown and model == "multi-register")
    others: dict[str, Callable[[], State]] = {
        "append-log": lambda: Log(init or ()),
        "bank": lambda: Bank(init),
        "counter": lambda: Sum(init or None),
        "mutex": lambda: Mutex(held=bool(init)),
        "set": lambda: Set(init or ()),
    }
    return others[model]() if model in others else None
