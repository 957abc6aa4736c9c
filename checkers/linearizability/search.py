"""Searches for a linearization of a history, in C or Python and within a budget, and returns the verdict."""

import math
import os
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from time import monotonic
from typing import Any, Final

import numpy as np

from checkers.linearizability import python_search
from checkers.linearizability.compiled import core_for
from checkers.linearizability.decision import (
    Budget,
    Configuration,
    Decision,
    Engine,
    Explanation,
    Prefix,
    Witness,
)
from checkers.linearizability.encoding import row_classes
from checkers.linearizability.operations import NEVER, Code, Int, Mask, Operations
from checkers.linearizability.python_search import MEMORY, TIME
from checkers.linearizability.sentences import call_text, operation_text, return_text, value_text
from checkers.linearizability.specifications import Specification, is_pure
from checkers.results.verdict import Validity

_EXHAUSTED_LIMITS: Final = ("", "time", "memory", "configurations")
PAGESIZE: Final = os.sysconf("SC_PAGESIZE")
CHECK_EVERY_S: Final = 0.02
"""How often the search checks the time and memory that a user's model has used."""

_SHORT_SEARCH: Final = 100_000
_LEGAL: Final = bytes([python_search.VALID])

_SHRINK_MAX: Final = 400
"""Failing prefixes up to this long are shrunk to the operations that matter."""

SearchResult = tuple[bytes, int, int, list[Any] | None]
"""The result of a search: verdicts, number of configurations, exhausted limit, details.

There is a verdict for each partition, as a byte. The limit is 0 if the budget sufficed. Details are there if asked for.
"""


@dataclass(frozen=True, slots=True, eq=False)
class Task:
    """The rows of a search, divided into partitions.

    Partitions are ranges of rows; `starts` has one bound more than there are partitions (None: one partition). `rows`
    says which row of the caller each row is. `part_of` returns the partition of each row where partitions are not
    ranges.
    """

    call: Int
    ret: Int
    rows: Int | None
    starts: Int | None
    pure: Callable[[], Sequence[bool] | Mask]
    part_of: Callable[[], Int] | None = None

    def members(self, part: int) -> Int:
        """Return the rows of a partition."""
        if self.part_of is not None:
            return np.flatnonzero(self.part_of() == part)
        return np.arange(*((0, len(self.call)) if self.starts is None else self.starts[part : part + 2].tolist()))

    @property
    def sizes(self) -> Int:
        """Return the number of rows of each partition."""
        if self.part_of is not None:
            return np.bincount(self.part_of())
        return np.array([len(self.call)]) if self.starts is None else np.diff(self.starts)


def limits(budget: Budget) -> tuple[int, int, int]:
    """Return the limits of a budget as (configurations, milliseconds, megabytes), with 0 for no limit."""
    return budget.nodes or 0, budget.wall_ms or 0, budget.memory_mb or 0


@dataclass(slots=True, eq=False)
class TransitionTable:
    """The transitions of a model, computed when they are first needed. States and classes of operations are numbers."""

    step: Callable[[Any, Any], Any]
    reach: Callable[[Any, int], bool] | None = None
    states: list[Any] = field(default_factory=list)
    initial_count: int = 0
    _numbers: dict[Any, int] = field(default_factory=dict)

    def number(self, state: Any) -> int:
        """Return the number of a state."""
        number = self._numbers.get(state)
        if number is None:
            number = self._numbers[state] = len(self.states)
            self.states.append(state)
        return number

    def drop_states(self) -> None:
        """Free the memory of all states except the initial ones, which later searches start from."""
        del self.states[self.initial_count :]
        self._numbers = {state: number for state, number in self._numbers.items() if number < self.initial_count}

    def next(self, state: int, klass: int) -> int:
        """Return the number of the next state, -1 if the operation is illegal."""
        next_state = self.step(self.states[state], klass)
        return -1 if next_state is None else self.number(next_state)

    def budgeted(self, budget: Budget) -> Callable[[int, int], int]:
        """Return `next` for one search, which raises BudgetExceededError when the budget is used up."""
        return BudgetedTable(self, budget).next

    def may_reach(self, state: int, klass: int) -> int:
        """Return 0 if operations of a class can never become legal from a state or any later one, else 1."""
        assert self.reach is not None
        return int(self.reach(self.states[state], klass))


class BudgetExceededError(Exception):
    """A user's model exceeded the budget during a step. `limit` is the exhausted limit, as in `SearchResult`."""

    def __init__(self, limit: int) -> None:
        super().__init__()
        self.limit = limit


class BudgetedTable:
    """Asks the transition table for steps while there is time and memory left.

    The search itself notices neither how long a step of a user's model takes nor how much memory a state needs.
    """

    def __init__(self, table: TransitionTable, budget: Budget) -> None:
        self.table = table
        self.deadline = math.inf if budget.wall_ms is None else monotonic() + budget.wall_ms / 1e3
        self.memory_limit = math.inf if budget.memory_mb is None else resident_memory() + budget.memory_mb * 1e6
        self.next_check = 0.0

    def next(self, state: int, klass: int) -> int:
        """Return what the table returns. Raises BudgetExceededError."""
        now = monotonic()
        if now > self.next_check:
            if now > self.deadline:
                raise BudgetExceededError(TIME)
            if resident_memory() > self.memory_limit:
                raise BudgetExceededError(MEMORY)
            self.next_check = min(now + CHECK_EVERY_S, self.deadline)
        return self.table.next(state, klass)


def resident_memory() -> int:
    """Return the bytes of memory that this process holds, 0 where the system does not say."""
    try:
        with open("/proc/self/statm", encoding="ascii") as file:
            return int(file.read().split()[1]) * PAGESIZE
    except OSError:
        return 0


def merge_orders(ops: Operations, orders: Sequence[Int]) -> tuple[int, ...]:
    """Merge the legal orders of independent partitions into one that agrees with real time.

    An operation's linearization point is as early as the order of its partition allows: at the latest call up to it.
    """
    if len(orders) == 1:
        return tuple(orders[0].tolist())
    rows = np.concatenate(orders) if orders else np.zeros(0, np.int64)
    times = (
        np.concatenate([np.maximum.accumulate(ops.call[order]) if len(order) else order for order in orders])
        if orders
        else rows
    )
    return tuple(rows[np.argsort(times, kind="stable")].tolist())


def decision_from_result(
    answer: SearchResult, model: str, ops: Operations, why: str, engine: str, search: Callable[[], Search]
) -> Decision:
    """Make the decision that a search result means; `search` is called when more than the verdict is asked for."""
    verdicts, nodes, exhausted, _ = answer
    illegal = verdicts.count(python_search.INVALID)
    undecided = verdicts.count(python_search.UNDECIDED)
    reasons: tuple[str, ...] = ()

    def decided() -> float:
        task = search().task
        return float(task.sizes[np.frombuffer(verdicts, np.uint8) > 0].sum()) / max(len(task.call), 1)

    validity = Validity.INVALID if illegal else Validity.UNKNOWN if undecided else Validity.VALID
    if validity is Validity.UNKNOWN:
        exhausted_text = f"the budget of {_EXHAUSTED_LIMITS[exhausted]} was used up after {nodes} configurations"
        reasons = (f"{exhausted_text} with {undecided} of {len(verdicts)} parts undecided",)
    return Decision(
        model=model,
        validity=validity,
        method="search of the concurrency window",
        why=why,
        engine=engine,
        operations=ops,
        counts={"not linearizable": illegal} if illegal else {},
        reasons=reasons,
        decided=decided if undecided else 1.0,
        nodes=nodes,
        explain=lambda: search().explain(),
        order=lambda: search().order(),
    )


@dataclass(slots=True, eq=False)
class Search:
    """One search. It runs again when a legal order or an explanation is asked for."""

    model: str
    ops: Operations
    task: Task
    run: Callable[[Task, Budget, bool, bool], SearchResult]
    state: Callable[[Any], Any]
    budget: Budget
    why: str
    engine: str
    looks_ahead: bool = False

    def row(self, row: int) -> int:
        """Return the caller's number of a row."""
        return row if self.task.rows is None else int(self.task.rows[row])

    def decide(self) -> Decision:
        """Search, and make a decision of the result."""
        return decision_from_result(
            self.run(self.task, self.budget, True, False), self.model, self.ops, self.why, self.engine, lambda: self
        )

    def order(self) -> tuple[int, ...]:
        """Return a legal order of all partitions together, as rows of the caller."""
        return merge_orders(self.ops, self.orders())

    def orders(self) -> list[Int]:
        """Return a legal order of each partition, as rows of the caller."""
        details = self.run(self.task, self.budget, True, True)[3]
        assert details is not None
        orders: list[Int] = [
            np.frombuffer(detail[2], np.uint32).astype(np.int64) for detail in details if detail[2] is not None
        ]
        return orders if self.task.rows is None else [self.task.rows[order] for order in orders]

    def explain(self) -> Explanation:
        """Return the failing prefix of the first illegal partition, and the operations of it that prove the verdict."""
        verdicts, _, _, details = self.run(self.task, self.budget, True, True)
        assert details is not None
        part = verdicts.find(python_search.INVALID)
        if part < 0:
            return Explanation()
        failing, last_good, count, last_configurations = details[part][3]
        partition_rows = self.task.members(part)
        if self.looks_ahead:
            failing, last_good, count, last_configurations = self._shortest(partition_rows)
        event = int(self.task.ret[failing])
        prefix = partition_rows[self.task.call[partition_rows] <= event]
        proof_rows = self._shrunk(prefix, event)
        returned_before = [self.row(r) for r in prefix.tolist() if self.task.ret[r] < event]
        configurations = [
            Configuration(
                state=value_text(self.state(state)),
                linearized=tuple(returned_before) + tuple(self.row(r) for r in open_rows),
                why=f"{operation_text(self.ops, self.row(failing))} is illegal in state "
                f"{value_text(self.state(state))}",
            )
            for state, open_rows in last_configurations
        ]
        rows = tuple(self.row(r) for r in proof_rows)
        states = sorted({configuration.state for configuration in configurations})
        ops = self.ops
        row = self.row(failing)
        text = (
            f"the {operation_text(ops, row)} (called {call_text(ops, row)}, returned {return_text(ops, row)}) cannot "
            f"have happened: in every order of the operations before it the state then is {' or '.join(states[:6])}"
            + (f" (or one of {count - len(configurations)} more configurations)" if count > len(configurations) else "")
        )
        return Explanation(
            (Witness("not linearizable", rows, text),),
            Prefix(
                event=event,
                failing=row,
                rows=tuple(self.row(r) for r in prefix.tolist()),
                last_good=None if last_good < 0 else self.row(last_good),
                configurations=tuple(configurations),
            ),
        )

    def _shrunk(self, prefix: Int, event: int) -> list[int]:
        """Leave out operations that never change a state, as long as the remaining ones are illegal."""
        pure = self.task.pure()
        kept = [r for r in prefix.tolist() if self.task.ret[r] <= event or not pure[r]]
        if len(kept) > _SHRINK_MAX:
            return kept
        for row in [r for r in kept if pure[r]]:
            without_row = [r for r in kept if r != row]
            if self.is_illegal(np.array(without_row, dtype=np.int64), event):
                kept = without_row
        return kept

    def _cut(self, rows: Int, event: int) -> Subset:
        """Return the prefix of a partition's rows up to an event, with operations open there as pending."""
        rows = rows[self.task.call[rows] <= event]
        ret = self.task.ret[rows]
        return Subset(self.task.call[rows], np.where(ret > event, NEVER, ret), rows, None, self.task.pure)

    def is_illegal(self, rows: Int, event: int) -> bool:
        """Tell whether some rows of one partition are illegal by themselves, up to an event."""
        small_budget = replace(self.budget, nodes=_SHORT_SEARCH)
        return self.run(self._cut(rows, event), small_budget, True, False)[0] == bytes([python_search.INVALID])

    def _shortest(self, rows: Int) -> tuple[int, int, int, list[Any]]:
        """Find the first return at which a partition becomes illegal.

        A search that looks ahead abandons a branch before that return, so the furthest event it reached does not tell.
        Prefixes of legal histories are legal, so bisection finds the return.
        """
        ends = rows[self.task.ret[rows] != NEVER]
        ends = ends[np.argsort(self.task.ret[ends], kind="stable")]
        low = 0
        # Proving a long prefix illegal can take far more than finding an order, so at first a short search that finds
        # none counts as illegal. If the complete search then finds one, the rest is bisected with the whole budget.
        for budget in (replace(self.budget, nodes=_SHORT_SEARCH + 4 * len(rows)), self.budget):
            high = len(ends) - 1
            while low < high:
                middle = (low + high) // 2
                verdicts = self.run(self._cut(rows, int(self.task.ret[ends[middle]])), budget, True, False)[0]
                low, high = (middle + 1, high) if verdicts == _LEGAL else (low, middle)
            prefix = self._cut(rows, int(self.task.ret[ends[low]]))
            verdicts, _, _, details = self.run(prefix, self.budget, True, True)
            if verdicts != _LEGAL:
                break
            low = min(low + 1, len(ends) - 1)
        assert details is not None
        assert prefix.rows is not None
        if details[0][3] is None:  # this search exhausted the budget
            return int(ends[-1]), -1, 0, []
        _, last_good, count, last_configurations = details[0][3]
        configurations = [
            (state, tuple(int(prefix.rows[r]) for r in open_rows)) for state, open_rows in last_configurations
        ]
        return int(ends[low]), int(prefix.rows[last_good]) if last_good >= 0 else -1, count, configurations


class Subset(Task):
    """Some rows of one partition of a task: `rows` are rows of that task."""

    @property
    def first(self) -> int:
        """Return the first of the rows."""
        return 0 if self.rows is None or not len(self.rows) else int(self.rows[0])


def column_of(column: Any, task: Task) -> Any:
    """Return a column of a task for the rows of a subset."""
    return np.ascontiguousarray(column[task.rows]) if isinstance(task, Subset) else column


def table_search(
    model: str,
    ops: Operations,
    task: Task,
    *,
    classes: Int,
    pure: Sequence[bool],
    table: TransitionTable,
    inits: Sequence[Any],
    budget: Budget,
    engine: Engine,
    why: str,
) -> Search:
    """Return the search of a model whose specification is a Python function.

    The function is called once for each pair of state and operation class that occurs.
    """
    core = core_for(engine)
    flags = np.array(pure, dtype=np.uint8)
    numbers = np.array([table.number(init) for init in inits], dtype=np.int64)
    table.initial_count = len(table.states)
    search = python_search.table if core is None else core.table
    reach = None if table.reach is None else table.may_reach

    def run(task: Task, budget: Budget, stop: bool, details: bool) -> SearchResult:
        start = numbers
        if isinstance(task, Subset) and len(numbers) > 1:
            part = int(np.searchsorted(whole_task.starts, task.first, side="right")) - 1
            start = numbers[part : part + 1]
        parts = len(start)
        try:
            answer: SearchResult = search(
                task.call,
                task.ret,
                column_of(classes, task),
                column_of(flags, task),
                task.starts,
                start,
                table.budgeted(budget),
                reach,
                *limits(budget),
                stop,
                details,
            )
        except BudgetExceededError as exceeded:
            state_count = len(table.states)
            if task is whole_task and not details:
                table.drop_states()
            return bytes(parts), state_count, exceeded.limit, [(0, 0, None, None)] * parts if details else None
        return answer

    whole_task: Any = task
    return Search(
        model=model,
        ops=ops,
        task=task,
        run=run,
        state=lambda number: table.states[number],
        budget=budget,
        why=why,
        engine="fallback" if core is None else "core",
        looks_ahead=reach is not None,
    )


def search_columns(
    name: str, ops: Operations, step: Specification, init: Any, budget: Budget, engine: Engine, why: str
) -> Decision:
    """Search rows of columns with a sequential specification in Python."""
    numbers, distinct = row_classes(ops)
    pending_drains = bool((ops.f == Code.DRAIN).any())
    pure = [is_pure(*distinct[k], pending_drains=pending_drains) for k in numbers.tolist()]
    table = TransitionTable(lambda state, k: step(state, *distinct[k]))
    task = Task(ops.call, ops.ret, None, None, lambda: pure)
    return table_search(
        name, ops, task, classes=numbers, pure=pure, table=table, inits=[init], budget=budget, engine=engine, why=why
    ).decide()
