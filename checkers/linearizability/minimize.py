"""Shrinks a non-linearizable history to a small counter-example whose operations are illegal by themselves.

It takes only sound steps. A step is sound if it turns every linearizable history into a linearizable one. If the
remaining history is not linearizable, neither was the whole, and nothing else has to be trusted. These are the steps:

* cut the history at an event; operations open there become pending (histories are closed under prefixes);
* leave out an operation that changes no state in any case: a read, a failed compare-and-set, an answer "empty";
* leave out everything about one key, one value of a queue, one member of a set, or one value of a register without
  compare-and-set: what is left of a legal order is legal;
* leave out everything at one offset of a log, and count the later offsets one less, as if it had never been appended;
* of the pending dequeues, keep only the earliest, as many as there are values that nobody is known to have taken;
* of the pending appends that nobody read, keep only the earliest, as many as there are offsets without a known append;
* leave out what returned before a write, put or other blind overwrite of one object was called, if no operation
  concurrent with the write depends on the state before it: from the write on, the object is the same.

Otherwise a single write, compare-and-set, append or lock operation of a searched model is never left out. The last step
may drop the write of the value that a stale read shows. That write is put back, so that the read still looks stale.
"""

import math
from bisect import bisect_left
from collections import Counter
from collections.abc import Callable, Hashable, Iterable, Sequence
from time import monotonic
from typing import Any, Final

import msgspec

from checkers.linearizability.decision import WALL_S, Minimal
from checkers.linearizability.encoding import is_pending, return_time
from checkers.linearizability.models import TRANSACTIONS
from checkers.linearizability.operations import Operation
from checkers.linearizability.register_values import NOTHING, found, writers
from checkers.linearizability.subhistory import as_pending, hashable, prefix_until
lazy from checkers.linearizability.bank import totals_differ
lazy from checkers.linearizability.counters import minimize_counter
lazy from checkers.linearizability.transactions.minimize import minimize_transactions

Failing = Callable[[list[Operation]], bool]
"""Tells whether operations are certainly not linearizable; False also stands for "could not be decided"."""

_READS: Final = {
    "register": ("read",), "cas-register": ("read",), "set": ("read",), "kv": ("get",), "kv-append": ("get",),
    "append-log": ("read",), "fifo-queue": (), "total-queue": (), "mutex": (), "multi-register": (),
    "bank": ("read",), "counter": ("read",), "set-full": ("read",),
}  # fmt: skip


_OVERWRITES: Final = {
    "register": ("write",), "cas-register": ("write",), "kv": ("put",), "kv-append": ("put",),
}  # fmt: skip
_KEYED: Final = ("get", "put", "append")
NEAR_WRITES: Final = 32
"""How many writes before the failure are tried one after the other; earlier ones are tried at growing distances."""
SOURCES_MAX: Final = 4
"""How many writes are put back for a stale read: a compare-and-set also needs the write of the value that it found."""


def minimize(
    model: str | None,
    operations: Sequence[Operation],
    failing: Failing,
    *,
    proof: Sequence[Operation] = (),
    last_event: int | None = None,
    pure: Callable[[Operation], bool] | None = None,
    partition: Callable[[Operation], Hashable] | None = None,
    wall_s: float = WALL_S,
) -> Minimal:
    """Return a small part of operations that are not linearizable, which `failing` still rejects.

    `model` is the name of a built-in model, or None for a user's own with its optional `pure` and `partition`. `proof`
    are the operations that the checker named, and `last_event` is the event that its search could not pass; both only
    save time. After `wall_s` seconds it returns the smallest part found so far.
    """
    possible = [op for op in operations if op.outcome != "fail"]
    search = _Reduction(model, failing, pure, partition, monotonic() + wall_s)
    if (special := _minimize_by_model(model, list(operations), possible, proof, search)) is not None:
        return special
    ends = [op.returned for op in proof if op.returned is not None]
    kept = of_object = search.objects_of(proof, possible)
    for event in dict.fromkeys(event for event in (max(ends, default=None), last_event) if event is not None):
        kept = search.keep_if_failing(prefix_until(of_object, event)) or kept
        if kept is not of_object:
            break
    kept = search.reduce_parts(kept, proof)
    kept = prefix = search.shortest_prefix(kept)
    kept = search.without_irrelevant(kept)
    kept = search.without_pure(kept, proof)
    kept = search.shortest_prefix(kept)
    kept = search.without_irrelevant(kept)
    kept = search.with_stale_write(search.without_pending_reads(kept), prefix)
    return Minimal(tuple(kept), len(possible), search.checks, tuple(search.notes))


def _minimize_by_model(
    model: str | None, given: list[Operation], possible: list[Operation], proof: Sequence[Operation], search: _Reduction
) -> Minimal | None:
    """Return the small history for a model with steps of its own, None for other models."""
    if model in TRANSACTIONS:
        return Minimal(
            tuple(minimize_transactions(given, proof, search.keep_if_failing, search.shrink)), len(given), search.checks
        )
    if model in ("bank", "counter"):
        if model == "counter":
            remaining, initial_sum = minimize_counter(possible, proof, search.keep_if_failing, search.shrink)
            notes = (f"reads are lower by {initial_sum}, which was added before all of them",) if initial_sum else ()
            return Minimal(tuple(remaining), len(possible), search.checks, notes)
        if totals_differ(proof):
            return Minimal(tuple(proof), len(possible), search.checks)
    return None


class _Reduction:
    """Tries parts of a history and keeps those that still fail, until the deadline."""

    def __init__(
        self,
        model: str | None,
        failing: Failing,
        pure: Callable[[Operation], bool] | None,
        partition: Callable[[Operation], Hashable] | None,
        deadline: float,
    ) -> None:
        self.model = model
        self.failing = failing
        self.user_pure = pure
        self.partition = partition
        self.deadline = deadline
        self.checks = 0
        self.notes: list[str] = []

    def keep_if_failing(self, candidate: list[Operation]) -> list[Operation] | None:
        """Return the candidate if it still fails, else None."""
        if not candidate or (self.checks and monotonic() > self.deadline):
            return None
        self.checks += 1
        return candidate if self.failing(candidate) else None

    def shrink(self, items: Sequence[Any], fails: Callable[[list[Any]], bool]) -> list[Any]:
        """Return what `shrink` reaches until the deadline."""
        return shrink(items, fails, self.deadline)

    def reduce_parts(self, operations: list[Operation], proof: Sequence[Operation]) -> list[Operation]:
        """Keep only the keys, values, members or offsets that the failure needs; those of the proof are tried first."""
        if self.model == "append-log":
            return _OffsetReduction(self).reduce(operations, proof)
        divisions = self._keys(operations)
        if self.model in ("fifo-queue", "total-queue", "set", "set-full", "register", "kv") or (
            self.model == "cas-register" and not _any_cas(operations)
        ):
            divisions.append(_values_of)
        for names_of in divisions:
            names = list(dict.fromkeys(name for op in operations for name in names_of(op)))
            wanted = {name for op in proof for name in names_of(op)}
            operations = self.reduce_names(operations, names, wanted, names_of)
        return operations

    def objects_of(self, proof: Sequence[Operation], operations: list[Operation]) -> list[Operation]:
        """Return the operations on the objects of a proof if they fail alone, since other objects may take long."""
        kept = operations
        for names_of in self._keys(operations) if proof else ():
            kept = project(kept, {name for op in proof for name in names_of(op)}, names_of)
        return (len(kept) < len(operations) and self.keep_if_failing(kept)) or operations

    def _keys(self, operations: Sequence[Operation]) -> list[Callable[[Operation], list[Hashable]]]:
        """Return the functions that name the object of an operation."""
        divisions: list[Callable[[Operation], list[Hashable]]] = []
        if any(op.key is not None for op in operations):
            divisions.append(lambda op: [hashable(op.key)])
        if self.model in ("kv", "kv-append"):
            divisions.append(lambda op: [hashable(op.argument[0])])
        if self.model is None and self.partition is not None:
            user_partition = self.partition
            divisions.append(lambda op: [user_partition(op)])
        return divisions

    def reduce_names(
        self,
        operations: list[Operation],
        names: list[Hashable],
        proof_names: set[Hashable],
        names_of: Callable[[Operation], list[Hashable]],
    ) -> list[Operation]:
        """Keep only the operations with those names that the failure needs."""

        def only(kept: Iterable[Hashable]) -> list[Operation]:
            return self._without_superfluous(project(operations, set(kept), names_of))

        kept = [name for name in names if name in proof_names]
        if kept and len(kept) < len(names) and (smaller := self.keep_if_failing(only(kept))) is not None:
            operations = smaller
            names = kept
        kept = self.shrink(names, lambda subset: self.keep_if_failing(only(subset)) is not None)
        return only(kept) if len(kept) < len(names) else operations

    def _without_superfluous(self, operations: list[Operation]) -> list[Operation]:
        """Leave out pending dequeues beyond the number of values that they can have taken."""
        if self.model not in ("fifo-queue", "total-queue"):
            return operations
        taken = {hashable(op.result) for op in operations if op.f == "dequeue" and op.result is not None}
        taken |= {hashable(item) for op in operations if op.f == "drain" and op.result for item in op.result}
        values = [hashable(op.argument) for op in operations if op.f == "enqueue"]
        if any(op.f == "drain" and op.outcome != "ok" for op in operations):
            return operations
        untaken = sum(value not in taken for value in values)
        pending = [op for op in operations if op.f == "dequeue" and op.outcome == "info" and op.result is None]
        superfluous = {id(op) for op in sorted(pending, key=lambda op: op.invoked)[untaken:]}
        return [op for op in operations if id(op) not in superfluous]

    def shortest_prefix(self, operations: list[Operation]) -> list[Operation]:
        """Cut the history after the first event at which it is illegal."""
        ends = sorted({op.returned for op in operations if op.returned is not None})
        low = 0
        high = len(ends) - 1
        shortest = operations
        while low < high:
            middle = (low + high) // 2
            if (
                shorter := self.keep_if_failing(self._without_superfluous(prefix_until(operations, ends[middle])))
            ) is not None:
                high = middle
                shortest = shorter
            else:
                low = middle + 1
        return shortest

    def without_irrelevant(self, operations: list[Operation]) -> list[Operation]:
        """Leave out what came before an overwrite that makes it irrelevant; the last such write is tried first."""
        overwrites = _OVERWRITES.get(self.model or "", ())
        if not overwrites or len({hashable(op.argument[0]) for op in operations if op.f in _KEYED}) > 1:
            return operations
        writes = [op for op in operations if op.f in overwrites and op.returned is not None]
        writes.sort(key=lambda op: op.invoked, reverse=True)
        place = 0
        while place < len(writes):
            remaining = self._from_write_on(operations, writes[place])
            if (
                remaining is not None
                and len(remaining) < len(operations)
                and self.keep_if_failing(remaining) is not None
            ):
                return remaining
            place = place + 1 if place < NEAR_WRITES else place * 2
        return operations

    def _from_write_on(self, operations: list[Operation], write: Operation) -> list[Operation] | None:
        """Return the operations without those before a write and the reads concurrent with it.

        None if an operation concurrent with the write depends on the state before it.
        """
        end = write.returned
        assert end is not None
        remaining = []
        for op in operations:
            if op.returned is not None and op.returned < write.invoked:
                continue
            if op is not write and op.returned is not None and op.invoked <= end:
                if self._is_pure(op):
                    continue
                if op.f not in _OVERWRITES[self.model or ""]:
                    return None
            remaining.append(op)
        return remaining

    def with_stale_write(self, kept: list[Operation], earlier: Sequence[Operation]) -> list[Operation]:
        """Put back, out of the `earlier` operations, the last write of the value that the last answer shows.

        It returned before the overwrite with which `kept` begins, so it does not change what is legal from there on.
        """
        answered = [op for op in kept if not is_pending(op)]
        if self.model not in ("register", "cas-register", "kv") or not answered:
            return kept
        finder = max(answered, key=return_time)
        if writers(finder, answered):
            return kept
        begin = min(op.invoked for op in answered)
        before = [op for op in earlier if return_time(op) < begin]
        sources: list[Operation] = []
        while found(finder) is not NOTHING and len(sources) < SOURCES_MAX and (left := writers(finder, before)):
            finder = max(left, key=lambda op: (op.f != "cas", op.invoked))
            before = [op for op in before if op is not finder and op.invoked <= return_time(finder)]
            sources.append(finder)
        if not sources or found(finder) is not NOTHING or (len(sources) > 1 and self.failing(sources)):
            return kept
        return self.keep_if_failing(sorted([*sources, *kept], key=lambda op: op.invoked)) or kept

    def without_pure(self, operations: list[Operation], proof: Sequence[Operation]) -> list[Operation]:
        """Leave out operations that change nothing, those outside the proof first."""
        if self.model == "append-log":
            return operations
        proof_ids = {(op.process, op.invoked) for op in proof}
        places = [place for place, op in enumerate(operations) if self._is_pure(op)]
        proof_places = [
            place for place in places if (operations[place].process, operations[place].invoked) in proof_ids
        ]

        def without(kept: Iterable[int]) -> list[Operation]:
            left_out = set(places).difference(kept)
            return [op for place, op in enumerate(operations) if place not in left_out]

        tried = (
            proof_places
            if proof_places != places and self.keep_if_failing(without(proof_places)) is not None
            else places
        )
        kept = self.shrink(tried, lambda subset: self.keep_if_failing(without(subset)) is not None)
        return without(kept)

    def _is_pure(self, op: Operation) -> bool:
        if self.model is None:
            return self.user_pure is not None and self.user_pure(op)
        if op.f in _READS[self.model] or (op.f == "cas" and op.result is False):
            return True
        if self.model == "multi-register":
            return all(step[0] == "read" for step in op.argument)
        return op.f == "dequeue" and op.outcome == "ok" and op.result is None

    def without_pending_reads(self, operations: list[Operation]) -> list[Operation]:
        """Leave out pending reads, which observe nothing."""
        return [op for op in operations if op.outcome == "ok" or not self._is_pure(op)]


def _any_cas(operations: Iterable[Operation]) -> bool:
    return any(op.f == "cas" for op in operations)


def _values_of(op: Operation) -> list[Hashable]:
    """Return the values that an operation is about; a list of values has a name for each."""
    if op.f == "drain" or (op.f == "read" and op.result.__class__ is list):
        return [hashable(item) for item in op.result or ()]
    if op.f in ("get", "put"):
        pair = op.argument if op.f == "put" else op.result
        return [] if pair is None else [(hashable(pair[0]), hashable(pair[1]))]
    value = op.argument if op.argument is not None else op.result
    return [] if value is None else [hashable(value)]


def project(
    operations: Iterable[Operation], kept: set[Hashable], names_of: Callable[[Operation], list[Hashable]]
) -> list[Operation]:
    """Return the operations whose names are all in `kept`.

    A list that a read or drain returned loses its other members. Operations without a name stay.
    """
    projected = []
    for op in operations:
        names = names_of(op)
        if not names or kept.issuperset(names):
            projected.append(op)
        elif names_of is _values_of and op.result.__class__ is list and op.f in ("drain", "read"):
            members = [item for item, name in zip(op.result, names, strict=True) if name in kept]
            projected.append(msgspec.structs.replace(op, result=members))
    return projected


def shrink(items: Sequence[Any], fails: Callable[[list[Any]], bool], deadline: float = math.inf) -> list[Any]:
    """Return a part of `items` that still fails and from which no single item can be left out (delta debugging).

    At the `deadline` of the monotonic clock it returns the smallest part so far.
    """
    kept = list(items)
    size = max(1, len(kept) // 2)
    while kept:
        start = 0
        has_shrunk = False
        while start < len(kept):
            if monotonic() > deadline:
                return kept
            without = kept[:start] + kept[start + size :]
            if fails(without):
                kept = without
                has_shrunk = True
            else:
                start += size
        if size == 1 and not has_shrunk:
            break
        size = max(1, size // 2)
    return kept


class _OffsetReduction:
    """Leaves offsets out of a log, and counts the later ones anew."""

    def __init__(self, search: _Reduction) -> None:
        self.search = search

    def reduce(self, operations: list[Operation], proof: Sequence[Operation]) -> list[Operation]:
        """Return a log with only the offsets, appends and reads that the failure needs."""
        search = self.search
        if any(op.key is not None for op in operations):
            names = list(dict.fromkeys(hashable(op.key) for op in operations))
            operations = search.reduce_names(
                operations, names, {hashable(op.key) for op in proof}, lambda op: [hashable(op.key)]
            )
        log = ReducibleLog(operations)
        kept = log.items_of_proof(proof)
        if not kept or search.keep_if_failing(log.reduced_to(kept)) is None:
            kept = log.items()
            if search.keep_if_failing(log.reduced_to(kept)) is None:
                return operations
        kept = search.shrink(kept, lambda subset: search.keep_if_failing(log.reduced_to(subset)) is not None)
        offsets = sorted(place for kind, place in kept if kind == OFFSET)
        if offsets != list(range(len(offsets))):
            old_offsets = ", ".join(f"{place} was {offset}" for place, offset in enumerate(offsets[:12]))
            search.notes.append(f"offsets count anew from 0: {old_offsets}{', …' if len(offsets) > 12 else ''}")
        return log.reduced_to(kept)


# --- Makes a counter-example of a log small: leaves out offsets, and counts the later offsets anew.
#
# A linearizable log stays linearizable without everything at some offsets, as if it had never been appended.

HOLES: Final = 8
OFFSET: Final = "offset"
READ: Final = "read"
Item = tuple[str, int]
"""What can be left out of a log: an offset with all operations there, or one read, given by its index."""


class ReducibleLog:
    """The operations of a log by offset."""

    def __init__(self, operations: Sequence[Operation]) -> None:
        self.operations = operations
        self.offsets_of_value: dict[Hashable, set[int]] = {}
        for op in operations:
            if op.result is not None and op.result[0] is not None and op.result[1] is not None:
                self.offsets_of_value.setdefault(hashable(op.result[1]), set()).add(int(op.result[0]))
        self.reads = [index for index, op in enumerate(operations) if op.f == "read" and op.outcome == "ok"]
        self.appends: dict[int, list[Operation]] = {}
        self.unplaced: list[Operation] = []
        append_count = Counter(hashable(op.argument[1]) for op in operations if op.f == "append")
        for op in operations:
            if op.f == "append":
                offsets = self._offsets_of(op)
                for index in offsets:
                    self.appends.setdefault(index, []).append(op)
                if not offsets or len(offsets) > 1 or append_count[hashable(op.argument[1])] > 1:
                    self.unplaced.append(op)  # it may stand at an offset that nobody read
        self.unplaced = [op for op in self.unplaced if op.result is None or op.result[0] is None]
        self.unplaced.sort(key=lambda op: op.invoked)

    def _offsets_of(self, op: Operation) -> set[int]:
        """Return the offsets at which an operation stands in the log, as far as any client saw them."""
        if op.f == "read":
            return {int(op.argument[0])}
        if op.result is not None and op.result[0] is not None:
            return {int(op.result[0])}
        return self.offsets_of_value.get(hashable(op.argument[1]), set())

    def items(self) -> list[Item]:
        """Return everything that can be left out."""
        places = {*self.appends, *(int(self.operations[read].argument[0]) for read in self.reads)}
        return self._with_holes(places) + [(READ, read) for read in self.reads]

    def items_of_proof(self, proof: Sequence[Operation]) -> list[Item]:
        """Return the items that the operations of a proof need."""
        proving = {(op.process, op.invoked, repr(op.argument)) for op in proof}
        places = set[int]().union(*(self._offsets_of(op) for op in proof))
        reads = [
            (READ, read)
            for read in self.reads
            if (op := self.operations[read]) and (op.process, op.invoked, repr(op.argument)) in proving
        ]
        return self._with_holes(places) + reads

    def _with_holes(self, places: set[int]) -> list[Item]:
        """Return offsets as items, with the first holes below them, since the anomaly may be one of these holes."""
        highest = max(places, default=-1)
        holes = 0
        kept_offsets = set(places)
        for offset in range(highest + 1):
            if offset not in self.appends:
                kept_offsets.add(offset)
                holes += 1
                if holes == HOLES:
                    break
        return [(OFFSET, place) for place in sorted(kept_offsets)]

    def reduced_to(self, items: Iterable[Item]) -> list[Operation]:
        """Return the operations of some items, with offsets counted from 0.

        An append whose offset no client saw becomes pending, since it may stand at an offset that was left out.
        """
        kept_items = list(items)
        offsets = sorted(place for kind, place in kept_items if kind == OFFSET)
        new_offset = {offset: place for place, offset in enumerate(offsets)}
        operations: list[Operation] = []
        pending: dict[int, Operation] = {}
        for offset in offsets:
            for op in self.appends.get(offset, ()):
                if op.result is not None and op.result[0] is not None:
                    operations.append(msgspec.structs.replace(op, result=[new_offset[offset], op.result[1]]))
                else:
                    pending[id(op)] = op
        holes = sum(all(id(op) in pending for op in self.appends.get(offset, ())) for offset in offsets)
        for op in self.unplaced[:holes]:
            pending[id(op)] = op
        operations.extend(as_pending(op) for op in pending.values())
        for kind, place in kept_items:
            if kind == READ:
                op = self.operations[place]
                offset = int(op.argument[0])
                if op.result[1] is None:
                    shifted_offset = bisect_left(offsets, offset)
                elif offset in new_offset:
                    shifted_offset = new_offset[offset]
                else:
                    continue
                operations.append(
                    msgspec.structs.replace(op, argument=[shifted_offset, None], result=[shifted_offset, op.result[1]])
                )
        return sorted(operations, key=lambda op: op.invoked)
