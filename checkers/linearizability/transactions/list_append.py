"""Infers the dependencies between transactions that append to lists and read them whole (Elle's list-append).

Each read shows all values that were appended before it, in order, so all dependencies are known. Values that nobody
read were appended after all that were read.
"""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from itertools import chain, pairwise
from typing import Any, Final

from checkers.linearizability.operations import HistoryError, Operation
from checkers.linearizability.sentences import value_text
from checkers.linearizability.transactions.dependency_graph import RW, WR, WW, Graph
from checkers.linearizability.transactions.transaction import (
    Anomaly,
    Key,
    Transaction,
    hashable_value,
    original_value,
    steps_of,
)

APPEND: Final = "append"
PLAIN: Final = frozenset({int, str})
"""Types of values that are hashable as they are."""


@dataclass(slots=True)
class ListHistory:
    """The analysis of a list-append history: its transactions, its anomalies, and the dependency graph.

    `happened` tells which transactions took effect. `tails` has for each key the writers of values that nobody read.
    `reads_of_writers` are the reads of lists that the reader also appended to, as `lost_updates` takes them.
    """

    transactions: list[Transaction]
    happened: list[bool]
    anomalies: list[Anomaly]
    graph: Graph
    tails: dict[Key, list[int]] = field(default_factory=dict)
    reads_of_writers: list[tuple[int, Key, int]] = field(default_factory=list)


def split_transaction(row: int, op: Operation) -> Transaction:
    """Return an operation as a transaction. The values that it appended itself are at the end of what it read."""
    reads: list[tuple[Key, Any]] = []
    writes: dict[Key, list[Key]] = {}
    appended_before = []
    for name, key, value in steps_of(op, APPEND):
        hashable_key = key if key.__class__ in PLAIN else hashable_value(key)
        if name == APPEND:
            writes.setdefault(hashable_key, []).append(value if value.__class__ in PLAIN else hashable_value(value))
            continue
        if op.outcome != "ok":
            continue
        if value is not None and value.__class__ is not list:
            raise HistoryError(f"a read of list-append answers a list, not {value!r}")
        items: list[Key] = value or []
        if not PLAIN.issuperset(map(type, items)):
            items = [hashable_value(item) for item in items]
        reads.append((hashable_key, items))
        appended_before.append(len(writes.get(hashable_key, ())))
    return Transaction(row, op.outcome, reads, writes, appended_before=appended_before)


def strip_initial_values(transactions: Sequence[Transaction], initial: Mapping[Key, list[Key]]) -> list[Anomaly]:
    """Remove the initial values of each list from its reads; return an anomaly for each read that lacks them."""
    anomalies = []
    for transaction in transactions if initial else ():
        for place, (key, items) in enumerate(transaction.reads):
            values = initial.get(key, [])
            if items[: len(values)] != values:
                text = f"shows {value_text(original_value(key))} without the values that it began with"
                anomalies.append(Anomaly("unexpected", (transaction.row,), text))
            transaction.reads[place] = key, items[len(values) :]
    return anomalies


def infer_dependencies(transactions: list[Transaction]) -> ListHistory | None:
    """Infer the anomalies and dependencies of transactions; None if a value was appended to a list more than once."""
    lists = _lists_of(transactions)
    if lists is None:
        return None
    history = ListHistory(transactions, _took_effect(transactions, lists), [], Graph(len(transactions)))
    for transaction in transactions:
        for place, (key, items) in enumerate(transaction.reads):
            if key in transaction.writes:
                _check_own_values(history, transaction, key, items, transaction.appended_before[place])
            _check_read(history, transaction, key, items, lists[key])
    if history.anomalies:
        return history
    read_keys = (key for transaction in transactions for key, _ in transaction.reads)
    written_keys = (key for each in transactions if history.happened[each.row] for key in each.writes)
    for key in dict.fromkeys(chain(read_keys, written_keys)):
        _add_dependencies(history, key, lists[key])
    return history


@dataclass(slots=True)
class _List:
    """What the transactions did with one list."""

    writer: dict[Key, int] = field(default_factory=dict)  # for each value, the row of the transaction that appended it
    reads: list[tuple[int, list[Key]]] = field(default_factory=list)  # each with the row of the reader
    order: list[Key] = field(default_factory=list)  # the longest read
    longest: int = -1  # the row of the first transaction that read so much


def _lists_of(transactions: Sequence[Transaction]) -> dict[Key, _List] | None:
    """Return the appends and reads of each key; None if a value was appended to a list twice."""
    lists: dict[Key, _List] = defaultdict(_List)
    for transaction in transactions:
        row = transaction.row
        for key, values in transaction.writes.items():
            writer = lists[key].writer
            for value in values:
                if value in writer:
                    return None
                writer[value] = row
        for key, items in transaction.reads:
            one = lists[key]
            if not one.reads or len(items) > len(one.order):
                one.order = items
                one.longest = row
            one.reads.append((row, items))
    return lists


def _took_effect(transactions: Sequence[Transaction], lists: Mapping[Key, _List]) -> list[bool]:
    """Tell for each transaction whether it took effect: it ended ok, or the longest read shows one of its values."""
    read_rows = {row for one in lists.values() for row in map(one.writer.get, one.order)}
    return [transaction.outcome == "ok" or transaction.row in read_rows for transaction in transactions]


def _check_own_values(
    history: ListHistory, transaction: Transaction, key: Key, items: list[Key], appended: int
) -> None:
    """Check that a read ends with the `appended` values that its transaction appended before, and no later one."""
    own_values = transaction.writes[key]
    if (appended and items[-appended:] != own_values[:appended]) or (items and items[-1] in own_values[appended:]):
        shown = value_text([original_value(item) for item in items])
        text = f"shows {shown} of {value_text(original_value(key))}, which contradicts its own steps"
        history.anomalies.append(Anomaly("internal", (transaction.row,), text))
    history.reads_of_writers.append((transaction.row, key, len(items) - appended))


def _check_read(history: ListHistory, transaction: Transaction, key: Key, items: list[Key], one: _List) -> None:
    """Compare a read with what was appended, and with the longest read of the same list."""
    row = transaction.row
    follows = items == one.order[: len(items)]
    if not follows:
        text = f"shows {value_text(original_value(key))} in another order than the read that shows most of it"
        history.anomalies.append(Anomaly("incompatible-order", (one.longest, row), text))
    if not follows or row == one.longest:  # other reads show a prefix of the longest one
        _check_values(history, transaction, key, items, one.writer)
    own_values = transaction.writes.get(key)
    values_of_others = (
        items[: len(items) - len(own_values)] if own_values and items[-len(own_values) :] == own_values else items
    )
    writer_row = one.writer.get(values_of_others[-1], row) if values_of_others else row
    if writer_row != row and history.transactions[writer_row].writes[key][-1] != values_of_others[-1]:
        text = f"shows {value_text(original_value(key))} as it was in the middle of another transaction"
        history.anomalies.append(Anomaly("G1b", (writer_row, row), text))


def _check_values(
    history: ListHistory, transaction: Transaction, key: Key, items: list[Key], writer: Mapping[Key, int]
) -> None:
    """Compare each value of a read with the transaction that appended it, and the order with that of its appends."""
    key_text = value_text(original_value(key))
    if len(set(items)) < len(items):
        history.anomalies.append(Anomaly("duplicate", (transaction.row,), f"shows something twice in {key_text}"))
    values_by_writer: dict[int, int] = {}
    for value in items:
        writer_row = writer.get(value)
        if writer_row is None:
            text = f"shows {value_text(original_value(value))} in {key_text}, which nobody appended"
            history.anomalies.append(Anomaly("unexpected", (transaction.row,), text))
            continue
        if history.transactions[writer_row].outcome == "fail":
            text = f"shows {value_text(original_value(value))} in {key_text}, which a transaction appended that failed"
            history.anomalies.append(Anomaly("G1a", (writer_row, transaction.row), text))
        place = values_by_writer[writer_row] = values_by_writer.get(writer_row, 0) + 1
        if history.transactions[writer_row].writes[key][place - 1 : place] != [value]:
            text = (
                f"shows {value_text(original_value(value))} in {key_text} at another place than the transaction gave "
                "it that appended it"
            )
            history.anomalies.append(Anomaly("incompatible-order", (writer_row, transaction.row), text))


def _add_dependencies(history: ListHistory, key: Key, one: _List) -> None:
    """Add the dependencies that one list shows to the graph."""
    graph = history.graph
    edges = graph.edges
    writer_rows = [one.writer[value] for value in one.order]
    about = [(key, value) for value in one.order]
    count = len(writer_rows)
    pairs = zip(pairwise(writer_rows), about[1:], strict=True)
    edges += [(earlier, later, WW, value) for (earlier, later), value in pairs if earlier != later]
    known = set(one.order)
    unread = (row for value, row in one.writer.items() if value not in known and history.happened[row])
    tail = history.tails[key] = list(dict.fromkeys(unread))
    readers: list[int] = []
    for row, items in one.reads:
        length = len(items)
        while length and writer_rows[length - 1] == row:
            length -= 1
        if length:
            edges.append((writer_rows[length - 1], row, WR, about[length - 1]))
        after = length
        while after < count and writer_rows[after] == row:
            after += 1
        if after < count:
            edges.append((row, writer_rows[after], RW, about[after]))
        else:
            readers.append(row)
    graph.add_between(readers, tail, RW, (key, None))
    graph.add_between(writer_rows[-1:], tail, WW, (key, None))
