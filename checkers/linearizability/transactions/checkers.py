"""Checks whether a `list-append` or `rw-register` history of transactions keeps an isolation level, as Elle does.

It looks for anomalies that no order explains, then for cycles that the level forbids. Under snapshot isolation it may
search for an execution. A valid verdict always has a proof: all dependencies are known and form no forbidden cycle, or
a serial order was found.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from itertools import pairwise
from time import monotonic
from typing import Any, Final

import msgspec

from checkers.linearizability.decision import DEFAULT, Decision, Dependency, Explanation, Options, Witness
from checkers.linearizability.encoding import one_row_each, recorded_operations
from checkers.linearizability.multi_register import MultiRegisterChecker
from checkers.linearizability.operations import HistoryError, Operation, Operations
from checkers.linearizability.sentences import call_text, operation_text, return_text, value_text
from checkers.linearizability.transactions import list_append, repeated_values, rw_register
from checkers.linearizability.transactions.dependency_graph import (
    RT,
    RW,
    THROUGH,
    WR,
    WW,
    Edge,
    Graph,
    anomaly_of,
    common_name_of,
    components,
)
from checkers.linearizability.transactions.rw_register import NOTHING
from checkers.linearizability.transactions.serial_order import ExhaustedError, SerialSearch
from checkers.linearizability.transactions.transaction import (
    Anomaly,
    Key,
    Transaction,
    hashable_value,
    lost_updates,
    original_value,
    require_transactions,
)
from checkers.results.verdict import Validity

COMMITTED: Final = "read-committed"
SNAPSHOT: Final = "snapshot-isolation"
STRICT: Final = "strict-serializable"
SERIAL: Final = ("serializable", STRICT)
PROMISES: Final = {COMMITTED: f"possible under {COMMITTED}", SNAPSHOT: f"possible under {SNAPSHOT}"}
KEPT: Final = 32

CHOICES_MAX: Final = 1000
"""How many ways to tell repeated values apart are tried one by one."""

SERIAL_STEPS: Final = 50
"""How many steps a transaction are spent on finding a serial order, before snapshots are searched."""

Order = Callable[[], tuple[int, ...]]


class ListAppendChecker:
    """Decides `list-append`: transactions that append to lists and read them."""

    def decide(self, operations: Operations | Sequence[Operation], options: Options) -> Decision:
        """Decide by the dependency graph, which the reads of lists determine completely."""
        return _ListCheck(operations, options).decision()


class RwRegisterChecker:
    """Decides `rw-register`: transactions that read and write registers."""

    def decide(self, operations: Operations | Sequence[Operation], options: Options) -> Decision:
        """Decide by the certain dependencies, and by a search for an order if these leave it open."""
        return _RegisterCheck(operations, options).decision()


class _Check(ABC):
    """The check of one history for one isolation level: the steps that lists and registers have in common."""

    name: str
    method: str
    why: str

    def __init__(self, operations: Operations | Sequence[Operation], options: Options) -> None:
        self.source = recorded_operations(operations, self.name)
        require_transactions(self.source)
        self.ops = one_row_each(self.source)
        self.options = options
        self.level = options.level
        self.initial = _initial_state(options.init, self.name)
        self.until = None if options.budget.wall_ms is None else monotonic() + options.budget.wall_ms / 1000

    def decision(self) -> Decision:
        """Return the decision about the history."""
        try:
            return self.decide()
        except ExhaustedError:
            return self.unknown("the budget was used up before an order was found or ruled out")

    @abstractmethod
    def decide(self) -> Decision:
        """Decide the history. Raises ExhaustedError."""

    @abstractmethod
    def decide_unique(self, transactions: list[Transaction]) -> Decision | None:
        """Decide transactions; None if they write a value more than once. Raises ExhaustedError."""

    def decide_repeated(self, choices: repeated_values.Choices) -> Decision:
        """Decide a history with repeated values: by what is certain, then under each choice of their writers."""
        self.why = "some value was written more than once, so each of its writers is considered"
        certain = self.decide_unique(choices.certain)
        assert certain is not None
        if certain.validity is Validity.INVALID or choices.count == 1:
            return certain
        if choices.count > CHOICES_MAX:
            return self.unknown(f"{choices.example}, so reads do not tell which transaction wrote it")
        for transactions in choices.each():
            if self.until is not None and monotonic() > self.until:
                raise ExhaustedError
            decision = self.decide_unique(transactions)
            assert decision is not None
            if decision.validity is Validity.VALID:
                return decision
        text = f"{choices.example}, and whichever of its writers the reads saw, {self.level} forbids the result"
        return self.no_order(range(len(self.source)), text)

    def forbidden(self, history: list_append.ListHistory | rw_register.RegisterHistory) -> Decision | None:
        """Return an invalid decision if there are anomalies or a cycle that the level forbids, else None."""
        if history.anomalies:
            return self.with_anomalies(history.anomalies)
        graph = history.graph
        if self.level == STRICT:
            graph.add_real_time(
                self.ops.call.tolist(), [op.returned if op.outcome == "ok" else None for op in self.source]
            )
        cycle = graph.cycle(self.level)
        # Where nobody read the outcome of a lost update, its cycle is a G2, which names too weak an anomaly.
        may_hide_lost_update = self.level == SNAPSHOT if cycle is None else anomaly_of(cycle) == "G2"
        if may_hide_lost_update and (lost := lost_updates(history.reads_of_writers)):
            return self.with_anomalies(lost)
        if cycle is None:
            return None
        edges = _between_transactions(cycle, graph.count)
        common_name = f" ({name})" if (name := common_name_of(cycle)) else ""
        text = f"{self.level} forbids a cycle{common_name}: {'; '.join(_sentence(self.ops, *edge) for edge in edges)}"
        dependencies = tuple(Dependency(kind, *map(original_value, about or ())) for _, _, kind, about in edges)
        witness = Witness(anomaly_of(cycle), tuple(edge[0] for edge in edges), text, dependencies)
        return self.invalid([witness], {witness.anomaly: 1})

    def with_anomalies(self, anomalies: Sequence[Anomaly]) -> Decision:
        """Return the invalid decision for anomalies that need no cycle."""
        counts: dict[str, int] = {}
        for anomaly in anomalies:
            counts[anomaly.name] = counts.get(anomaly.name, 0) + 1
        witnesses = [
            Witness(anomaly.name, anomaly.rows, f"the {operation_text(self.ops, anomaly.rows[-1])} {anomaly.text}")
            for anomaly in anomalies[:KEPT]
        ]
        return self.invalid(witnesses, counts)

    def by_snapshots(
        self, transactions: Sequence[Transaction], happened: Sequence[bool], first: Mapping[Key, Key], graph: Graph
    ) -> Decision:
        """Decide snapshot isolation by a search; see `_has_snapshot_order`."""
        if _has_snapshot_order(transactions, happened, first, graph, self.until, self.options.budget.nodes):
            return self.valid(None)
        text = "no order of snapshots and commits explains what was read, unless two writers of one key overlap"
        return self.no_order((row for row, took_effect in enumerate(happened) if took_effect), text)

    def no_order(self, rows: Iterable[int], text: str) -> Decision:
        """Return the invalid decision of a search that found nothing."""
        return self.invalid([Witness("no-order", tuple(rows), text)], {"no-order": 1})

    def valid(self, order: Order | None) -> Decision:
        """Return the valid decision; the order is told only where the level promises one."""
        return self._decision(Validity.VALID, self.why, order=order if self.level in SERIAL else None)

    def invalid(self, witnesses: Sequence[Witness], counts: dict[str, int]) -> Decision:
        """Return an invalid decision."""
        return self._decision(Validity.INVALID, self.why, counts=counts, explain=lambda: Explanation(tuple(witnesses)))

    def unknown(self, reason: str) -> Decision:
        """Return an unknown decision."""
        why = "the known dependencies form no forbidden cycle"
        return self._decision(Validity.UNKNOWN, why, reasons=(reason,), decided=0.0)

    def _decision(self, validity: Validity, why: str, **evidence: Any) -> Decision:
        return Decision(
            model=self.name, validity=validity, method=self.method, why=why, engine="core", operations=self.ops,
            promise=PROMISES.get(self.level, self.level), **evidence,
        )  # fmt: skip


class _ListCheck(_Check):
    name = "list-append"
    method = "cycles of dependencies (transactions on lists, linear time)"
    why = "reads of lists tell who wrote what, and in which order"

    def decide(self) -> Decision:
        transactions = [list_append.split_transaction(row, op) for row, op in enumerate(self.source)]
        initial = {
            hashable_value(key): [hashable_value(value) for value in _require_list(values, key)]
            for key, values in self.initial.items()
        }
        if anomalies := list_append.strip_initial_values(transactions, initial):
            return self.with_anomalies(anomalies)
        decision = self.decide_unique(transactions)
        return self.decide_repeated(repeated_values.list_choices(transactions)) if decision is None else decision

    def decide_unique(self, transactions: list[Transaction]) -> Decision | None:
        history = list_append.infer_dependencies(transactions)
        if history is None:
            return None
        if (forbidden := self.forbidden(history)) is not None:
            return forbidden
        if self.level != SNAPSHOT or _allows_snapshots_in_call_order(history):
            return self.valid(lambda: tuple(row for row in history.graph.order() if history.happened[row]))
        # The graph holds all that reads tell; open is only the order of the appends that nobody read.
        writers = [Transaction(transaction.row, transaction.outcome) for transaction in transactions]
        for key, tail in history.tails.items():
            for row in tail if len(tail) > 1 else ():
                writers[row].writes[key] = []
        return self.by_snapshots(writers, history.happened, {}, history.graph)


class _RegisterCheck(_Check):
    name = "rw-register"
    method = "cycles of dependencies, and a search for an order (transactions on registers)"
    why = "every value was written once, so reads tell who wrote what they saw"

    def __init__(self, operations: Operations | Sequence[Operation], options: Options) -> None:
        super().__init__(operations, options)
        self.first = {hashable_value(key): hashable_value(value) for key, value in self.initial.items()}

    def decide(self) -> Decision:
        transactions = [rw_register.split_transaction(row, op) for row, op in enumerate(self.source)]
        if (decision := self.decide_unique(transactions)) is not None:
            return decision
        decision = self.decide_repeated(repeated_values.register_choices(transactions, self.first))
        if decision.validity is not Validity.UNKNOWN:
            return decision
        strict = self._search_in_real_time()
        decides = strict.validity is Validity.VALID or self.level == STRICT
        return replace(strict, model=self.name, promise=decision.promise) if decides else decision

    def _search_in_real_time(self) -> Decision:
        """Decide strict serializability, which implies every level, by a search that needs no unique values."""
        answered = [
            op if op.outcome == "ok" and op.result is not True else msgspec.structs.replace(op, result=None)
            for op in self.source
        ]
        return MultiRegisterChecker().decide(answered, replace(self.options, null_read="observed"))

    def decide_unique(self, transactions: list[Transaction]) -> Decision | None:
        history = rw_register.infer_dependencies(transactions, self.first)
        if history is None:
            return None
        if (forbidden := self.forbidden(history)) is not None:
            return forbidden
        if self.level == COMMITTED:
            return self.valid(None)
        if self.level == SNAPSHOT:
            if self._allows_snapshots_easily(history):
                return self.valid(None)
            return self.by_snapshots(transactions, history.happened, self.first, history.graph)
        order = self._serial_search(history).run(self.until, self.options.budget.nodes)
        if order is not None:
            return self.valid(lambda: tuple(order))
        text = "no order of all transactions explains what they read"
        text += " and agrees with real time" if self.level == STRICT else ""
        return self.no_order((row for row, happened in enumerate(history.happened) if happened), text)

    def _serial_search(self, history: rw_register.RegisterHistory) -> SerialSearch:
        return SerialSearch(history.transactions, history.happened, self.first, rw_register.NOTHING, history.graph)

    def _allows_snapshots_easily(self, history: rw_register.RegisterHistory) -> bool:
        """Tell whether a likely order of the writes, or a quickly found serial order, proves snapshot isolation."""
        graphs = rw_register.with_write_orders(history, self.first, self.ops.call, self.ops.ret)
        if any(graph.cycle(SNAPSHOT) is None for graph in graphs):
            return True
        try:
            return self._serial_search(history).run(self.until, SERIAL_STEPS * len(self.source)) is not None
        except ExhaustedError:
            return False


def _initial_state(init: Any, model: str) -> dict[Any, Any]:
    """Return the initial state as an object from key to value."""
    if init is DEFAULT or init is None:
        return {}
    if not isinstance(init, dict):
        raise HistoryError(f"the initial state of {model} is an object from key to value, not {init!r}")
    return init


def _require_list(value: Any, key: Any) -> list[Any]:
    """Return the initial list of a key. Raises HistoryError for another value."""
    if not isinstance(value, list):
        raise HistoryError(f"the initial state of list-append has a list for each key, not {value!r} for {key!r}")
    return value


def _between_transactions(cycle: Sequence[Edge], count: int) -> list[Edge]:
    """Return the edges of a cycle from transaction to transaction, without the auxiliary nodes that it passes."""
    start = next(at for at, edge in enumerate(cycle) if edge[0] < count)
    edges: list[Edge] = []
    source = -1
    kind = THROUGH
    key_and_value = None
    for edge in [*cycle[start:], *cycle[:start]]:
        if edge[0] < count:
            source = edge[0]
            kind = edge[2]
            key_and_value = edge[3]
        if edge[1] < count:
            edges.append((source, edge[1], kind, key_and_value))
    return edges


def _sentence(ops: Operations, source: int, target: int, kind: str, key_and_value: Any) -> str:
    """Return the sentence that explains one dependency."""
    first = operation_text(ops, source)
    then = operation_text(ops, target)
    if kind == RT:
        return (
            f"the {first} returned at {return_text(ops, source)}, before the {then} was called at "
            f"{call_text(ops, target)}"
        )
    key, value = key_and_value
    key_text = value_text(original_value(key))
    written = f"what it wrote to {key_text}" if value is None else f"{value_text(original_value(value))} of {key_text}"
    if kind == WR:
        return f"the {then} saw {written}, written by the {first}"
    if kind == RW:
        return f"the {first} did not see {written}, written by the {then}"
    assert kind == WW
    return f"the {then} wrote {written} after the {first} had written {key_text}"


def _allows_snapshots_in_call_order(history: list_append.ListHistory) -> bool:
    """Tell whether snapshot isolation is proven by a serial order, or with unread appends in the order of calls."""
    if history.graph.cycle("serializable") is None:
        return True
    graph = Graph(history.graph.count, list(history.graph.edges))
    graph.size = history.graph.size
    for key, tail in history.tails.items():
        for earlier, later in pairwise(tail):
            graph.add(earlier, later, WW, (key, None))
    return graph.cycle(SNAPSHOT) is None


# --- Searches for an execution under snapshot isolation, where the order of some writes is not known.
#
# Each transaction is divided into its snapshot, which does its reads, and its commit, which does its writes. The
# snapshot also writes a lock for each key that the transaction writes, and the commit reads these locks, so that two
# writers of one key cannot overlap. The history keeps snapshot isolation iff the halves are serializable (Biswas & Enea
# 2019).

LOCK: Final = "lock"


def _has_snapshot_order(
    transactions: Sequence[Transaction],
    happened: Sequence[bool],
    first: Mapping[Key, Key],
    graph: Graph,
    until: float | None,
    nodes: int | None,
) -> bool:
    """Tell whether transactions on registers have an execution with snapshots that keeps the dependencies of `graph`.

    `first` are the initial values. A key that is written without values only keeps its writers from overlapping. Raises
    ExhaustedError when the clock passes `until`, or after `nodes` steps of one search.
    """
    halves = [half for transaction in transactions for half in _halves(transaction, happened[transaction.row])]
    edges = _edges_of_halves(graph)
    size = graph.size + graph.count
    # Halves that share a key may depend on each other in either direction. Groups that are on no common cycle even so
    # are searched one by one: a failure in one does not try the orders of all others.
    key_nodes: dict[Key, int] = {}
    possible = [
        edge
        for half in halves
        for key in (*half.writes, *(key for key, _ in half.reads))
        for key_node in [key_nodes.setdefault(key, size + len(key_nodes))]
        for edge in ((half.row, key_node), (key_node, half.row))
    ]
    groups = [
        sorted(node for node in members if node < size)
        for members in components(size + len(key_nodes), edges + possible)
    ]
    places = {node: (group, place) for group, members in enumerate(groups) for place, node in enumerate(members)}
    graphs = [Graph(sum(node < len(halves) for node in members)) for members in groups]
    for before, after in edges:
        if before in places and after in places and places[before][0] == places[after][0]:
            graphs[places[before][0]].add(places[before][1], places[after][1], WW)
    for members, part in zip(groups, graphs, strict=True):
        part.size = len(members)
        search = SerialSearch(
            [halves[node] for node in members[: part.count]], [True] * part.count, first, NOTHING, part
        )
        if search.run(until, nodes) is None:
            return False
    return True


def _halves(transaction: Transaction, happened: bool) -> tuple[Transaction, Transaction]:
    """Return the snapshot and the commit of a transaction, with the rows 2r and 2r + 1 for its row r."""
    row = transaction.row
    snapshot = Transaction(2 * row, "ok")
    commit = Transaction(2 * row + 1, "ok")
    if happened:
        snapshot.reads = transaction.reads
        snapshot.writes = {(LOCK, key): [row] for key in transaction.writes}
        commit.reads = [((LOCK, key), row) for key in transaction.writes]
        commit.writes = {key: values for key, values in transaction.writes.items() if values}
    return snapshot, commit


def _edges_of_halves(graph: Graph) -> list[tuple[int, int]]:
    """Return the dependencies between halves; auxiliary nodes follow the halves.

    An anti-dependency leads from a snapshot to a commit, any other dependency from a commit to a snapshot.
    """
    count = graph.count
    kind_into = {after: kind for _, after, kind, _ in graph.edges if after >= count}
    edges = [(2 * row, 2 * row + 1) for row in range(count)]
    for before, after, kind, _ in graph.edges:
        is_anti = (kind_into.get(before) if kind == THROUGH else kind) == RW
        edges.append(
            (
                2 * before + (not is_anti) if before < count else before + count,
                2 * after + is_anti if after < count else after + count,
            )
        )
    return edges
