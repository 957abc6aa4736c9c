"""Works out the final reads of a workload such as a register or a set: which call fetches the last state of each key.

It uses only operations that the workload has called or declared as reads, since its client may know no others.
"""

import json
import re
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from functools import cache
from pathlib import Path
from typing import Any

from checkers.declarations.workload_traits import ModelTraits
from checkers.history.calls import kept_key_in
from checkers.linearizability.formats import transactions
from checkers.linearizability.formats.keys import KEYED_MODELS, QUEUES
from checkers.linearizability.formats.lab_calls import name_in_model
from lab.load.workloads.api import Operation
from lab.load.workloads.final_read_types import FinalReads, QueueDrain
from lab.load.workloads.recorded_calls import KEEP, EndedCall, ended_calls, key_pattern


def needed_reads(journals: Iterable[Path], model: ModelTraits, run: str) -> FinalReads:
    """Return what fetches the final state of every key in the clients' journals. The caller adds round and deadline."""
    calls = [call for call in ended_calls(journals) if call.outcome == "ok" or call.mode != KEEP]
    state = _FinalState(calls, model, key_pattern(run))
    changes = (call for call in calls if call.outcome == "ok" and is_change(call.operation, model))
    last_change = max(changes, key=lambda call: call.time, default=None)

    def may_expire(read: Operation) -> bool:
        return model.kept_keys_may_expire and bool(kept_key_in(read.key, read.value, run))

    operations = state.reads()
    reads = FinalReads(
        tuple(read for read in operations if not may_expire(read)),
        kept_reads=tuple(filter(may_expire, operations)),
        first_node=last_change.node if last_change else "",
    )
    if model.has_final_operations:
        return replace(reads, own_keys=tuple(dict.fromkeys(call.operation.key for call in calls)))
    if model.name in QUEUES:
        queues = (replace(queue, may_have_expired=may_expire(queue.operation)) for queue in state.queues())
        return replace(reads, queues=tuple(queues))
    return reads if operations else replace(reads, process_keys=state.process_keys())


def read_of_kept_key(name: str, calls: Sequence[EndedCall], model: ModelTraits, run: str) -> Operation | None:
    """Return the read of a kept key that follows from these successful calls; None if none of them is like it."""
    called = {call.operation.name for call in calls}
    reads = _FinalState(calls, model, key_pattern(run)).reads()
    return next((one for one in reads if one.name in called and kept_key_in(one.key, one.value, run) == name), None)


def is_change(operation: Operation, model: ModelTraits) -> bool:
    """Return whether an operation stores something or takes a lock, if it succeeds."""
    if operation.name in model.reads or model.is_own:
        return operation.name not in model.reads
    name = _name(operation.name, model.name)
    if name == "txn":
        return not all(map(_is_read_step, _steps(operation)))
    return name not in ("read", "get", "dequeue", "drain", "release")


_name = cache(name_in_model)


def _steps(operation: Operation) -> list[list[Any]]:
    """Return the well-formed steps of a transaction. The check reports any others."""
    steps = operation.value if isinstance(operation.value, list) else []
    return [step for step in steps if isinstance(step, list) and len(step) > 1]


def _is_read_step(step: list[Any]) -> bool:
    return transactions.STEPS.get(str(step[0])) == "r"


def _item_count(value: Any) -> int:
    """Return how many items a value or a batch has."""
    return len(value) if isinstance(value, list) else int(value is not None)


def _as_json(operation: Operation) -> str:
    return json.dumps([operation.name, operation.value, operation.key])


class _FinalState:
    """The calls of a run. `process_key` finds the values of `Process.key` in their keys and arguments."""

    def __init__(self, calls: Sequence[EndedCall], model: ModelTraits, process_key: re.Pattern[str]) -> None:
        self._calls = calls
        self._model = model
        self._process_key = process_key

    def reads(self) -> tuple[Operation, ...]:
        """Return the distinct operations that show the keys without changing them."""
        recorded = [call.operation for call in self._calls if call.operation.name in self._model.reads]
        recorded = recorded or [call.operation for call in self._named("read", "get")]
        reads = [*recorded, *self._reading_transactions()]
        if name := recorded[0].name if recorded else next(iter(self._model.reads), ""):
            reads += self._reads_of_parts(name)
            reads += self._reads_of_other_keys(reads or [Operation(name)], covered={read.key for read in reads})
        return tuple({_as_json(read): read for read in reads}.values())

    def queues(self) -> Iterator[QueueDrain]:
        """Yield how each queue is emptied; nothing if the workload never takes from one."""
        takes = [*self._named("drain"), *self._named("dequeue")]
        certain: Counter[str | int | None] = Counter()
        possible: Counter[str | int | None] = Counter()
        for call in self._named("enqueue") if takes else ():
            count = _item_count(call.operation.value)
            possible[call.operation.key] += count
            certain[call.operation.key] += count if call.outcome == "ok" and call.result is not False else 0
        for call in takes:
            certain[call.operation.key] -= _item_count(call.result) if call.outcome == "ok" else call.outcome == "info"
        for key, count in possible.items():
            yield QueueDrain(replace(takes[0].operation, key=key), at_least=certain[key], at_most=count)

    def process_keys(self) -> tuple[str, ...]:
        """Return the values of `Process.key` with which something has succeeded. Of locks, only the kept ones count."""
        succeeded = (call for call in self._calls if call.outcome == "ok")
        operations = (call.operation for call in succeeded if self._model.name != "mutex" or call.mode == KEEP)
        return tuple(dict.fromkeys(key for one in operations for key in self._process_key.findall(_as_json(one))))

    def _named(self, *names: str) -> list[EndedCall]:
        """Return the calls of these operations of a built-in model."""
        if self._model.is_own:
            return []
        return [call for call in self._calls if _name(call.operation.name, self._model.name) in names]

    def _reading_transactions(self) -> Iterator[Operation]:
        """Yield a transaction of one read for each step, in the form that the workload's reads have."""
        steps = [(call.operation, step) for call in self._named("txn") for step in _steps(call.operation)]
        if read := next((step for _, step in steps if _is_read_step(step)), None):
            yield from (replace(operation, value=[[read[0], step[1], *read[2:]]]) for operation, step in steps)

    def _reads_of_parts(self, name: str) -> Iterator[Operation]:
        """Yield the reads whose argument follows from the writes: the key of a pair, or the last offset of a log."""
        writes = self._named("put", "append")
        if self._model.name in KEYED_MODELS:
            for write in (call.operation for call in writes):
                if isinstance(write.value, list) and write.value and write.key in (None, write.value[0]):
                    yield Operation(name, [write.value[0], None], key=write.key)
        elif self._model.name == "append-log":
            last_offsets: dict[str | int | None, int] = {}
            for call in (call for call in writes if call.outcome == "ok"):
                last = last_offsets.get(call.operation.key, -1)
                offset = call.result[0] if isinstance(call.result, list) and call.result else None
                last_offsets[call.operation.key] = max(last, offset) if isinstance(offset, int) else last + 1
            yield from (Operation(name, [offset, None], key=key) for key, offset in last_offsets.items())

    def _reads_of_other_keys(self, reads: Sequence[Operation], covered: set[str | int | None]) -> list[Operation]:
        """Return a copy of a read for each key that has none, preferably from a key that differs only in its
        `Process.key`. That is replaced in the argument, too. If the read names what its key's change has stored, as
        in `put(7)` and `get(7)`, so does the copy."""
        stored: dict[str | int | None, list[Any]] = {}
        for call in self._calls:
            if call.outcome == "ok" and is_change(call.operation, self._model):
                stored.setdefault(call.operation.key, []).append(call.operation.value)
        read_by_shape = {self._process_key.sub("", str(read.key)): read for read in reversed(reads)}
        copies = []
        for key in dict.fromkeys(call.operation.key for call in self._calls if call.operation.key not in covered):
            read = read_by_shape.get(self._process_key.sub("", str(key)), reads[0])
            if (
                self._model.is_own
                and read.value is not None
                and key in stored
                and read.value in stored.get(read.key, ())
            ):
                read = replace(read, value=stored[key][-1])
            elif own := self._process_key.search(str(key)):
                read = replace(read, value=json.loads(self._process_key.sub(own[0], json.dumps(read.value))))
            copies.append(replace(read, key=key))
        return copies
