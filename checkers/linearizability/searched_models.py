"""Checks linearizability for models that have no fast rule and need a search: `kv-append`, and users' own models."""

from collections.abc import Hashable, Sequence
from dataclasses import replace
from typing import Any, Final

import msgspec
import numpy as np

from checkers.linearizability import python_search
from checkers.linearizability.compiled import core_for
from checkers.linearizability.decision import DEFAULT, Budget, Decision, Options
from checkers.linearizability.encoding import canonical, encode_model, return_time
from checkers.linearizability.operations import Code, HistoryError, Int, ModelError, Operation, Operations
from checkers.linearizability.search import (
    Search,
    SearchResult,
    Subset,
    Task,
    TransitionTable,
    decision_from_result,
    limits,
    table_search,
)


class KvAppendChecker:
    """Decides `kv-append`: strings by key, with get, put and append."""

    name = "kv-append"

    def decide(self, operations: Operations | Sequence[Operation], options: Options) -> Decision:
        """Search each key alone. The reads still to come limit what a string may become."""
        ops = encode_model(self.name, operations, options.init)
        if ops.texts is None:
            raise HistoryError("kv-append needs its values as strings")
        init = options.init
        budget = options.budget
        initial: Any = "" if init is DEFAULT or init is None else init
        if isinstance(initial, dict):
            initial = {k if isinstance(k, str | int) else canonical(k): v for k, v in initial.items()}
        if initial != "" and not all(
            isinstance(v, str | None) for v in (initial.values() if isinstance(initial, dict) else [initial])
        ):
            raise HistoryError(f"the initial state of kv-append is a string, or one a key, not {init!r}")
        if options.null_read == "unknown":
            ops = _without_null_reads(ops)
        core = core_for(options.engine)
        why = "appends make values depend on each other; each key is checked separately"

        def search() -> Search:
            string_search = _StringSearch(ops, ops.texts or [], ops.keys, initial, core)
            return Search(
                model=self.name,
                ops=ops,
                task=Task(ops.call, ops.ret, None, None, lambda: np.asarray(ops.f == Code.READ), string_search.part_of),
                run=string_search,
                state=lambda state: state,
                budget=budget,
                why=why,
                engine="fallback" if core is None else "core",
                looks_ahead=core is not None,
            )

        if core is None:
            return search().decide()
        answer = core.texts(ops.call, ops.ret, ops.f, ops.keys, ops.texts, initial, *limits(budget), True, False)[0]
        return decision_from_result(answer, self.name, ops, why, "core", search)


def _without_null_reads(ops: Operations) -> Operations:
    """Return the operations without reads of null, which observe nothing."""
    assert ops.texts is not None
    kept = [i for i, text in enumerate(ops.texts) if text is not None or ops.f[i] != Code.READ]
    at = np.array(kept, dtype=np.int64)
    rows = range(len(ops)) if ops.row_source is None else ops.row_source
    return replace(
        ops,
        call=ops.call[at],
        ret=ops.ret[at],
        f=ops.f[at],
        texts=[ops.texts[i] for i in kept],
        keys=None if ops.keys is None else [ops.keys[i] for i in kept],
        row_source=[rows[i] for i in kept],
    )


class _StringSearch:
    """Searches strings, in the core or in Python. Each key is a partition; rows keep the order of the history."""

    def __init__(self, ops: Operations, texts: list[str | None], keys: list[Any] | None, start: Any, core: Any) -> None:
        self.ops = ops
        self.texts = texts
        self.keys = keys
        self.start = start
        self.core = core

    def __call__(self, task: Task, budget: Budget, stop: bool, details: bool) -> SearchResult:
        rows = range(len(self.texts)) if not isinstance(task, Subset) else task.rows.tolist()  # type: ignore[union-attr]
        texts = [self.texts[r] for r in rows] if isinstance(task, Subset) else self.texts
        keys = self.keys if self.keys is None or not isinstance(task, Subset) else [self.keys[r] for r in rows]
        f = self.ops.f if not isinstance(task, Subset) else np.ascontiguousarray(self.ops.f[task.rows])
        if self.core is not None:
            answer, _ = self.core.texts(task.call, task.ret, f, keys, texts, self.start, *limits(budget), stop, details)
            return answer  # type: ignore[no-any-return]
        return self._fallback(task, f, texts, keys, budget, stop, details)

    def _fallback(
        self,
        task: Task,
        f: Any,
        texts: list[str | None],
        keys: list[Any] | None,
        budget: Budget,
        stop: bool,
        details: bool,
    ) -> SearchResult:
        """Search in Python; see `python_search.table` for the result."""
        numbers: dict[Any, int] = {}
        part = np.array([numbers.setdefault(k, len(numbers)) for k in keys or [None] * len(texts)], dtype=np.int64)
        rows = np.argsort(part, kind="stable")
        starts = np.searchsorted(part[rows], np.arange(max(len(numbers), 1) + 1)).astype(np.int64)
        classes: dict[tuple[int, str], int] = {}
        codes = f.tolist()
        number = np.array(
            [classes.setdefault((codes[r], texts[r] or ""), len(classes)) for r in rows.tolist()], dtype=np.int64
        )
        distinct = list(classes)

        def step(state: str, k: int) -> str | None:
            code, text = distinct[k]
            if code == Code.READ:
                return state if state == text else None
            return text if code == Code.WRITE else state + text

        table = TransitionTable(step)
        inits = [self._first(name) for name in numbers] or [""]
        verdicts, nodes, out_of, part_details = python_search.table(
            task.call[rows],
            task.ret[rows],
            number,
            (f[rows] == Code.READ).astype(np.uint8),
            starts,
            np.array([table.number(state) for state in inits], dtype=np.int64),
            table.next,
            None,
            *limits(budget),
            stop,
            details,
        )
        return (
            verdicts,
            nodes,
            out_of,
            part_details and [_with_original_rows(detail, rows, table) for detail in part_details],
        )

    def part_of(self) -> Int:
        """Return the partition of each row. Keys are numbered in the order in which they first occur."""
        numbers: dict[Any, int] = {}
        keys = self.keys or [None] * len(self.texts)
        return np.array([numbers.setdefault(k, len(numbers)) for k in keys], dtype=np.int64)

    def _first(self, key: Any) -> str:
        """Return the initial string of a key."""
        value = self.start.get(key) if isinstance(self.start, dict) else self.start
        return value or ""


def _with_original_rows(detail: Any, rows: Int, table: TransitionTable) -> Any:
    """Return the details of a partition with the original row numbers, and with strings for state numbers."""
    verdict, nodes, order, failed = detail
    if order is not None:
        order = rows[np.frombuffer(order, np.uint32)].astype(np.uint32).tobytes()
    if failed is not None:
        failing, last_good, count, last_configurations = failed
        configurations = [
            (table.states[s], tuple(int(rows[r]) for r in open_rows)) for s, open_rows in last_configurations
        ]
        failed = (int(rows[failing]), int(rows[last_good]) if last_good >= 0 else -1, count, configurations)
    return verdict, nodes, order, failed


class UserModelChecker:
    """Decides histories of a model that a user wrote as a Python class.

    `ignores_clients` says that the model is known to read neither the process nor the node of an operation.
    """

    def __init__(self, model: Any, *, ignores_clients: bool = False) -> None:
        self.model = model
        self.ignores_clients = ignores_clients
        self.name = type(model).__name__

    def decide(self, operations: Operations | Sequence[Operation], options: Options) -> Decision:
        """Search for an order.

        The model's `step` is called once for each pair of state and operation class that occurs. Operations of
        different clients share a class, unless the model turns out to ask for the client: then the search is repeated.
        """
        if isinstance(operations, Operations):
            if operations.source is None:
                raise HistoryError("a model of your own needs operations as objects, not columns of numbers")
            operations = operations.source
        asked: set[str] = set()
        decision = self._search(operations, options, asked)
        return self._search(operations, options, None) if asked else decision

    def _search(self, operations: Sequence[Operation], options: Options, asked: set[str] | None) -> Decision:
        """Search with classes that ignore clients, and add to `asked` what the model asks about a client.

        If `asked` is None, each client has classes of its own.
        """
        model = self.model
        index: Sequence[int] = [i for i, op in enumerate(operations) if op.outcome != "fail"]
        source = operations if len(index) == len(operations) else [operations[i] for i in index]
        ops = Operations(
            call=np.array([op.invoked for op in source], dtype=np.int64),
            ret=np.array([return_time(op) for op in source], dtype=np.int64),
            f=np.full(len(source), Code.TRANSACTION, dtype=np.uint8),
            source=operations,
            row_source=index,
        )
        if bool((ops.ret < ops.call).any()):
            raise HistoryError(f"row {int(np.argmax(ops.ret < ops.call))} returns before its call")
        call = ops.call
        ret = ops.ret
        rows = source
        sorted_rows = None
        starts = None
        partition = getattr(model, "partition", None)
        if partition is not None:
            partition_numbers: dict[Hashable, int] = {}
            partition_of_row = np.array(
                [partition_numbers.setdefault(partition(op), len(partition_numbers)) for op in source], dtype=np.int64
            )
            sorted_rows = np.argsort(partition_of_row, kind="stable")
            starts = np.searchsorted(partition_of_row[sorted_rows], np.arange(len(partition_numbers) + 1)).astype(
                np.int64
            )
            call = call[sorted_rows]
            ret = ret[sorted_rows]
            rows = [source[i] for i in sorted_rows.tolist()]
        classes, samples = _operation_classes(rows, by_client=asked is None)
        if asked is not None and not self.ignores_clients:
            samples = _watched(samples, asked)
        is_pure = getattr(model, "pure", None)
        class_is_pure = [bool(is_pure(op)) if is_pure is not None else False for op in samples]
        pure = [class_is_pure[k] for k in classes]
        task = Task(call, ret, sorted_rows, starts, lambda: pure)
        partitions = 1 if starts is None else len(starts) - 1
        search = table_search(
            self.name,
            ops,
            task,
            classes=np.array(classes, dtype=np.int64),
            pure=pure,
            table=_UserModelTable(model, samples),
            inits=[_hashable_state(model.init())] * partitions,
            budget=options.budget,
            engine=options.engine,
            why="a model of the user's own is searched" + ("" if partitions == 1 else f", in {partitions} parts"),
        )
        numbered = search.state
        search.state = lambda s: str(numbered(s))
        return search.decide()


class _UserModelTable(TransitionTable):
    """The transition table of a user's model. Any hashable value may be a state, None too."""

    def __init__(self, model: Any, samples: Sequence[Operation]) -> None:
        reach = getattr(model, "may_reach", None)
        super().__init__(model.step, None if reach is None else lambda state, k: bool(reach(state, samples[k])))
        self.samples = samples

    def next(self, state: int, klass: int) -> int:
        """Return the number of the next state, -1 if the operation is illegal."""
        answer = self.step(self.states[state], self.samples[klass])
        if not isinstance(answer, tuple | list) or len(answer) != 2:
            raise ModelError(f"step() returns a pair, (legal, next state), and not {str(answer)[:60]!r}")
        legal, next_state = answer
        return self.number(_hashable_state(next_state)) if legal else -1


def _hashable_state(value: Any) -> Any:
    """Return a state of a user's model. Raises ModelError for a state that can be changed in place."""
    try:
        hash(value)
    except TypeError:
        kind = type(value).__name__
        raise ModelError(f"a state is a value that can be hashed: a tuple or a frozenset, and no {kind}") from None
    return value


_COMPARED_DIRECTLY: Final = frozenset({str, int, type(None)})
"""Types whose equal values are the same value. Values of other types are compared by `canonical`, since True == 1."""


def _compared_result(result: Any, *, is_pending: bool) -> Hashable:
    """Return the form in which a result is compared. A pending operation may have any object, such as an exception."""
    try:
        return canonical(result)
    except HistoryError:
        if not is_pending:
            raise
        return "object", type(result).__qualname__


def _watched(operations: Sequence[Operation], asked: set[str]) -> list[Operation]:
    """Return copies of operations that add the names `process` and `node` to `asked` when these are read."""

    def watching(name: str) -> property:
        read = getattr(Operation, name).__get__

        def value(op: Operation) -> Any:
            asked.add(name)
            return read(op)

        return property(value)

    watched: Any = type("Operation", (Operation,), {name: watching(name) for name in ("process", "node")})
    return [watched(**msgspec.structs.asdict(op)) for op in operations]


def _operation_classes(rows: Sequence[Operation], *, by_client: bool) -> tuple[list[int], list[Operation]]:
    """Return the class number of each operation, and one sample operation for each class.

    Operations are of one class if they have the same name, argument, result and key, and both are pending or neither
    is; `by_client`, they must also have the same process and node.
    """
    numbers: dict[Any, int] = {}
    classes: list[int] = []
    samples: list[Operation] = []
    for op in rows:
        argument = op.argument
        result = op.result
        key = op.key
        unknown = op.outcome == "info" or op.returned is None
        number = numbers.setdefault(
            (
                op.f,
                argument if argument.__class__ in _COMPARED_DIRECTLY else canonical(argument),
                result if result.__class__ in _COMPARED_DIRECTLY else _compared_result(result, is_pending=unknown),
                unknown,
                key if key.__class__ in _COMPARED_DIRECTLY else canonical(key),
                (op.process, op.node) if by_client else None,
            ),
            len(samples),
        )
        if number == len(samples):
            samples.append(op)
        classes.append(number)
    return classes, samples
