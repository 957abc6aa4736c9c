"""Checks the linearizability of histories of a register, a compare-and-set register, a key-value store or a mutex."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Any, Final

import numpy as np

from checkers.linearizability import linearizations, python_search, specifications, zones
from checkers.linearizability.compiled import core_for
from checkers.linearizability.decision import (
    DEFAULT,
    Budget,
    Decision,
    Engine,
    Explanation,
    Options,
    linear_time_decision,
    nonzero_counts,
)
from checkers.linearizability.encoding import canonical, encode_model, row_classes, value_id
from checkers.linearizability.operations import NULL, Code, Int, Mask, Operation, Operations
from checkers.linearizability.search import (
    Search,
    SearchResult,
    Subset,
    Task,
    TransitionTable,
    column_of,
    decision_from_result,
    limits,
    merge_orders,
)
from checkers.results.verdict import Validity

_CAS: Final = int(Code.CAS)
"""The code as a plain integer: short histories are decided so fast that converting it would show."""

_HELD: Final = {True: "held", False: "free"}
"""The names of a mutex's states in reports."""


class RegisterChecker:
    """Decides `register`, `cas-register`, `kv` and `mutex`."""

    def __init__(self, name: str) -> None:
        self.name = name

    def decide(self, operations: Operations | Sequence[Operation], options: Options) -> Decision:
        """Decide by zones where writes are unique and there is no compare-and-set, else by search, key by key."""
        ops = encode_model(self.name, operations, options.init)
        initial: Any = (False if self.name == "mutex" else None) if options.init is DEFAULT else options.init
        initial_by_key: dict[Any, int] = {}
        if self.name == "kv" and isinstance(initial, dict):
            for key, value in initial.items():
                ops, number = value_id(ops, value)
                initial_by_key[canonical(key)] = number
            initial = None
        if self.name == "mutex" and initial is None:
            initial = False
        ops, initial_id = value_id(ops, initial)
        null_unknown = options.null_read == "unknown"
        if self.name == "mutex" or (len(ops) and np.maximum.reduce(ops.f) >= _CAS):
            why = "a mutex is searched" if self.name == "mutex" else "there are compare-and-set operations"
            return _decide_one_register(self.name, ops, initial_id, null_unknown, options.budget, options.engine, why)
        if initial_by_key:
            return self._by_key(
                ops,
                initial_id,
                initial_by_key,
                null_unknown,
                options.budget,
                options.engine,
                np.ones(len(ops), dtype=bool),
                {},
            )
        core = core_for(options.engine)
        if core is None:
            analysis = zones.sweep(ops, initial_id, null_unknown=null_unknown)
            counts = analysis.counts
            ambiguous = analysis.ambiguous if bool(analysis.ambiguous.any()) else None
        else:
            numbers, ambiguous_bytes = core.zones(ops.call, ops.ret, ops.f, ops.a, ops.key, initial_id, null_unknown)
            counts = nonzero_counts(zones.CLASSES, numbers)
            ambiguous = None if ambiguous_bytes is None else np.frombuffer(ambiguous_bytes, np.bool_)
        if ambiguous is None:
            return self._zones(ops, initial_id, null_unknown, counts, core is not None)
        return self._by_key(
            ops, initial_id, initial_by_key, null_unknown, options.budget, options.engine, ambiguous, counts
        )

    def _zones(self, ops: Operations, first: int, unknown: bool, counts: dict[str, int], compiled: bool) -> Decision:
        """Return the decision for registers whose writes are all unique."""

        def swept() -> zones.Zones:
            return zones.sweep(ops, first, null_unknown=unknown)

        def order() -> tuple[int, ...]:
            return merge_orders(ops, linearizations.zone_orders(swept()))

        return linear_time_decision(
            self.name,
            ops,
            counts,
            method="zones of values (unique writes, linear time)",
            why="every value was written once" + (" a key" if ops.key is not None else ""),
            engine="core" if compiled else "fallback",
            explain=lambda: Explanation(zones.witnesses(swept())),
            order=order,
        )

    def _by_key(
        self,
        ops: Operations,
        first: int,
        inits: dict[Any, int],
        unknown: bool,
        budget: Budget,
        engine: Engine,
        ambiguous: Any,
        counts: dict[str, int],
    ) -> Decision:
        """Search the keys whose writes are not unique; the other keys were decided by their zones."""
        rows = np.flatnonzero(ambiguous)
        key = np.zeros(len(rows), np.int64) if ops.key is None else ops.key[rows]
        is_small = bool(((key >= 0) & (key < 1 << 16)).all())  # NumPy sorts 16 bits in linear time
        by_key = np.argsort(key.astype(np.uint16) if is_small else key, kind="stable")
        rows, key = rows[by_key], key[by_key]
        first_rows = (
            np.flatnonzero(np.concatenate([[True], key[1:] != key[:-1]])) if len(key) else np.zeros(0, np.int64)
        )
        starts = np.concatenate([first_rows, [len(rows)]]).astype(np.int64)
        firsts = [first] * len(first_rows)
        if inits:
            names = [ops.keys[k] if ops.keys is not None else k for k in key[first_rows].tolist()]
            firsts = [inits.get(canonical(name), NULL) for name in names]
        why = "some value was written more than once" + (f" in {len(first_rows)} keys" if ops.key is not None else "")
        if inits:
            why = "keys begin with values of their own"
        search = register_search(self.name, ops, (rows, starts), firsts, unknown, budget, engine, why)
        decision = search.decide()
        if bool(np.asarray(ambiguous).all()):
            return decision
        all_counts = {**counts, **decision.counts}
        searched = decision.explain

        def explain() -> Explanation:
            zone_witnesses = zones.witnesses(zones.sweep(ops, first, null_unknown=unknown))
            search_explanation = searched() if searched is not None and decision.counts else Explanation()
            return Explanation(zone_witnesses + search_explanation.witnesses, search_explanation.prefix)

        def order() -> tuple[int, ...]:
            analysis = zones.sweep(ops, first, null_unknown=unknown)
            return merge_orders(ops, linearizations.zone_orders(analysis) + search.orders())

        return replace(
            decision,
            validity=Validity.INVALID if all_counts else decision.validity,
            counts=all_counts,
            method="zones of values where writes are unique, search of the other keys",
            decided=1 - (1 - decision.coverage) * len(rows) / max(len(ops), 1),
            explain=explain,
            order=order,
        )


def _decide_one_register(
    name: str, ops: Operations, first: int, unknown: bool, budget: Budget, engine: Engine, why: str
) -> Decision:
    """Search a single register. Histories are often short, so little is done here before the core is called."""

    def search() -> Search:
        return register_search(name, ops, None, [first], unknown, budget, engine, why)

    core = core_for(engine)
    if core is None or unknown:
        return search().decide()
    answer = core.registers(ops.call, ops.ret, ops.f, ops.a, ops.b, None, first, False, *limits(budget), True, False)
    return decision_from_result(answer, name, ops, why, "core", search)


def register_search(
    name: str,
    ops: Operations,
    parts: tuple[Int, Int] | None,
    inits: Sequence[int],
    null_unknown: bool,
    budget: Budget,
    engine: Engine,
    why: str,
) -> Search:
    """Return the search of registers.

    `parts`: (rows sorted by partition, bounds of the partitions); None: one register.
    """
    core = core_for(engine)
    rows, starts = (None, None) if parts is None else parts
    if null_unknown:
        assert ops.a is not None
        rows = np.arange(len(ops)) if rows is None else rows
        kept = ~((ops.f[rows] == Code.READ) & (ops.a[rows] == NULL))
        if starts is not None:
            starts = np.concatenate([[0], np.cumsum(kept)])[starts]
        rows = rows[kept]

    def column(of: Any) -> Any:
        return of if rows is None or of is None else np.ascontiguousarray(of[rows])

    f = column(ops.f)
    a = column(ops.a)
    b = column(ops.b)
    initial_ids = np.array(inits, dtype=np.int64)
    partition_starts: Any = starts

    def is_pure() -> Mask:
        same = (f == Code.CAS) & (a == b) if b is not None else False
        return np.asarray((f == Code.READ) | (f == Code.CAS_FAILED) | same)

    task = Task(column(ops.call), column(ops.ret), rows, starts, is_pure)

    def start_of(task: Task) -> Int:
        if isinstance(task, Subset) and len(initial_ids) > 1:
            part = int(np.searchsorted(partition_starts, task.first, side="right")) - 1
            return initial_ids[part : part + 1]
        return initial_ids

    def run(task: Task, budget: Budget, stop: bool, details: bool) -> SearchResult:
        first = start_of(task)
        if core is not None:
            answer: SearchResult = core.registers(
                task.call,
                task.ret,
                column_of(f, task),
                column_of(a, task),
                None if b is None else column_of(b, task),
                task.starts,
                first if len(first) != 1 else int(first[0]),
                False,
                *limits(budget),
                stop,
                details,
            )
            return answer
        zeros = np.zeros(len(f), np.int64)
        numbers, distinct = row_classes(
            replace(
                ops,
                call=task.call,
                ret=task.ret,
                f=column_of(f, task),
                a=column_of(a, task),
                b=column_of(zeros if b is None else b, task),
                key=None,
            )
        )
        table = TransitionTable(lambda state, k: specifications.register(state, *distinct[k]))
        first_states = np.array([table.number(int(value)) for value in first], dtype=np.int64)
        verdicts, nodes, exhausted, part_details = python_search.table(
            task.call,
            task.ret,
            numbers,
            np.asarray(column_of(np.asarray(is_pure()), task), dtype=np.uint8),
            task.starts,
            first_states,
            table.next,
            None,
            *limits(budget),
            stop,
            details,
        )
        return verdicts, nodes, exhausted, part_details and [_with_states(detail, table) for detail in part_details]

    return Search(
        model=name,
        ops=ops,
        task=task,
        run=run,
        state=lambda number: _HELD.get(ops.value(number), "?") if name == "mutex" else ops.value(number),
        budget=budget,
        why=why,
        engine="fallback" if core is None else "core",
        looks_ahead=core is not None,
    )


def _with_states(detail: Any, table: TransitionTable) -> Any:
    """Return the details of a partition with states in place of their numbers."""
    if detail[3] is None:
        return detail
    failing, last_good, count, last_configurations = detail[3]
    return (*detail[:3], (failing, last_good, count, [(table.states[s], rows) for s, rows in last_configurations]))
