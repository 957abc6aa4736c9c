"""Tells apart the writes of a value that was written to a key more than once, by giving each a label of its own.

A read of such a value may have seen any of its writes. A history keeps an isolation level iff it does under some choice
of these, and it does not if the reads without a choice already break it.
"""

from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import permutations, product
from math import perm
from typing import Final

from msgspec.structs import replace

from checkers.linearizability.encoding import canonical
from checkers.linearizability.sentences import value_text
from checkers.linearizability.transactions.rw_register import NOTHING, Written
from checkers.linearizability.transactions.transaction import Key, Transaction, original_value

COUNTED_MAX: Final = 1 << 40
"""Choices are counted up to this number."""


@dataclass(frozen=True, slots=True)
class Choices:
    """The ways to tell which writes were read, as transactions whose values are unique.

    `certain` lacks what depends on a choice. `each` yields the transactions under each of the `count` choices.
    `example` is a sentence about one repeated value.
    """

    certain: list[Transaction]
    count: int
    each: Callable[[], Iterator[list[Transaction]]]
    example: str


@dataclass(frozen=True, slots=True)
class _Write:
    """One write of a repeated value: its label, its transaction, and whether that wrote the key again later."""

    label: Key
    row: int
    failed: bool
    overwritten: bool


def register_choices(transactions: Sequence[Transaction], first: Mapping[Key, Key]) -> Choices:
    """Return the choices for transactions on registers, whose initial values are `first`."""
    labelled, writes = _labelled(transactions, lambda key, value: first.get(key, NOTHING) == value)
    visible = {
        written: [write for write in of_value if not write.failed and not write.overwritten]
        for written, of_value in writes.items()
    }
    open_reads: list[tuple[int, Key, Key]] = []
    count = 1

    def labels(row: int, key: Key, value: Key) -> Iterator[Key]:
        """Yield what a read may have seen."""
        yield from [value] if first.get(key, NOTHING) == value else ()
        yield from (write.label for write in visible[key, value] if write.row != row)

    for transaction in labelled:
        reads = transaction.reads
        transaction.reads = []
        for key, value in reads:
            if (key, value) not in writes:
                transaction.reads.append((key, value))
                continue
            possible = labels(transaction.row, key, value)
            label = next(possible, writes[key, value][0].label)  # if none is possible, any shows the anomaly
            if next(possible, None) is None:
                transaction.reads.append((key, label))
            else:
                open_reads.append((transaction.row, key, value))
                count *= 2 + sum(1 for _ in possible) if count < COUNTED_MAX else 1

    def each() -> Iterator[list[Transaction]]:
        for chosen in product(*(labels(*read) for read in open_reads)):
            completed = list(labelled)
            for (row, key, _), label in zip(open_reads, chosen, strict=True):
                completed[row] = replace(completed[row], reads=[*completed[row].reads, (key, label)])
            yield completed

    return Choices(labelled, count, each, _example(open_reads[0][1:] if open_reads else next(iter(writes)), "written"))


def list_choices(transactions: Sequence[Transaction]) -> Choices:
    """Return the choices for transactions on lists: which append each occurrence of a value in a list came from."""
    labelled, writes = _labelled(transactions, lambda _key, _value: False)
    keys = {key for key, _ in writes}
    shown: dict[Written, int] = dict.fromkeys(writes, 0)
    for transaction in labelled:
        for key, items in transaction.reads:
            for value, occurrences in Counter(items).items() if key in keys else ():
                if (key, value) in shown:
                    shown[key, value] = max(shown[key, value], occurrences)
    fixed: dict[Written, Sequence[Key]] = {}
    open_labels: dict[Written, list[Key]] = {}
    count = 1
    for written, appends in writes.items():
        labels = [write.label for write in appends if not write.failed]
        if len(labels) < shown[written]:  # an anomaly under every choice
            fixed[written] = labels + [write.label for write in appends if write.failed]
        elif len(labels) == 1 or not shown[written]:
            fixed[written] = labels
        else:
            open_labels[written] = labels
            count *= perm(len(labels), min(shown[written], 20)) if count < COUNTED_MAX else 1

    def each() -> Iterator[list[Transaction]]:
        for chosen in product(*(permutations(labels, shown[written]) for written, labels in open_labels.items())):
            labels_read = fixed | dict(zip(open_labels, chosen, strict=True))
            yield [_with_labels_read(transaction, labels_read) for transaction in labelled]

    left_out = {*open_labels, *((written[0], write.label) for written in open_labels for write in writes[written])}
    certain = [_with_labels_read(_without(transaction, left_out), fixed) for transaction in labelled]
    return Choices(certain, count, each, _example(next(iter(open_labels or writes)), "appended"))


def _labelled(
    transactions: Sequence[Transaction], is_initial: Callable[[Key, Key], bool]
) -> tuple[list[Transaction], dict[Written, list[_Write]]]:
    """Return copies of the transactions that write labels for repeated values, and these writes by (key, value)."""
    counts = Counter(
        (key, value) for transaction in transactions for key, values in transaction.writes.items() for value in values
    )
    writes: dict[Written, list[_Write]] = {}
    labelled = []
    for transaction in transactions:
        own_writes = {key: list(values) for key, values in transaction.writes.items()}
        for key, values in own_writes.items():
            for place, value in enumerate(values):
                if counts[key, value] > 1 or is_initial(key, value):
                    # `original_value` of the label is that of the value, so messages show the value
                    label = values[place] = (*canonical(original_value(value)), transaction.row, place)
                    write = _Write(label, transaction.row, transaction.outcome == "fail", place + 1 < len(values))
                    writes.setdefault((key, value), []).append(write)
        labelled.append(replace(transaction, writes=own_writes))
    return labelled, writes


def _with_labels_read(transaction: Transaction, labels: Mapping[Written, Sequence[Key]]) -> Transaction:
    """Return a transaction on lists whose reads show the n-th label for the n-th occurrence of a repeated value."""
    reads = []
    for key, items in transaction.reads:
        occurrences: Counter[Key] = Counter()
        labelled_items = []
        for item in items:
            of_value = labels.get((key, item))
            labelled_items.append(of_value[occurrences[item] % len(of_value)] if of_value else item)
            occurrences[item] += 1
        reads.append((key, labelled_items))
    return replace(transaction, reads=reads)


def _without(transaction: Transaction, left_out: set[Written]) -> Transaction:
    """Return a transaction on lists as if some values had never been appended."""

    def kept(key: Key, values: Sequence[Key]) -> list[Key]:
        return [value for value in values if (key, value) not in left_out]

    return replace(
        transaction,
        reads=[(key, kept(key, items)) for key, items in transaction.reads],
        writes={key: remaining for key, values in transaction.writes.items() if (remaining := kept(key, values))},
        appended_before=[
            len(kept(key, transaction.writes.get(key, [])[:appended]))
            for (key, _), appended in zip(transaction.reads, transaction.appended_before, strict=True)
        ],
    )


def _example(written: Written, verb: str) -> str:
    key, value = map(original_value, written)
    return f"{value_text(value)} was {verb} to {value_text(key)} more than once"
