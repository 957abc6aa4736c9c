"""Finds in the workers' journals what the drain of a workload without messages has to read, and what it has read.

The journals also have the operations of workers that a fault has killed.
"""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Final

import msgspec

from checkers.workload_traits import ModelTraits
from lab.workloads.api import Operation

CALL: Final = "call"
REJECTED: Final = "REJECTED"
_MODELS_WITH_PAIRS: Final = ("kv", "kv-append")
"""Their arguments are pairs of a key and a value."""


@dataclass(frozen=True, slots=True)
class FinalReads:
    """Rule D6 without messages: make these reads through all brokers but the ``excluded``; answer `Unread`."""

    operations: tuple[Operation, ...]
    round: int
    deadline_ns: int
    excluded: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class Unread:
    """How many of the final reads no broker has answered, and the last error."""

    count: int = 0
    error: str = ""


class _Call(msgspec.Struct):
    type: str
    value: tuple[str, Any]
    key: str | None = None
    key_is_number: bool = False
    round: int = 0

    def operation(self) -> Operation:
        """Return the recorded call as an operation. A numeric key was stored as a string, and is restored."""
        name, argument = self.value
        key = int(self.key) if self.key and self.key_is_number else self.key
        return Operation(name, argument, key=key)


def key_suffix(run: str) -> str:
    """Return the suffix of all keys that a test run writes. It identifies that run's data in the nodes' files."""
    return f"-{run}"


def needed_reads(journals: Iterable[Path], model: ModelTraits) -> list[Operation]:
    """Return the read operations that fetch the final state of every key in the clients' journals.

    Each distinct recorded read is repeated. A key that was never read gets a copy of the first read.
    """
    if not model.reads:  # the names of the data model's read operations
        return []
    read_by_json: dict[bytes, Operation] = {}  # drops duplicates; a list argument is not hashable
    used_keys: dict[str | int | None, None] = {}  # an ordered set
    operations = (call.operation() for call in _calls(journals) if call.type == "invoke")
    for operation in operations:
        used_keys[operation.key] = None
        read = _as_read(operation, model)
        if read is not None:
            read_by_json[msgspec.json.encode(read)] = read
    reads = list(read_by_json.values())
    template = reads[0] if reads else Operation(model.reads[0])  # if none was recorded, a read without an argument
    covered_keys = {read.key for read in reads}
    return reads + [replace(template, key=key) for key in used_keys if key not in covered_keys]


def _as_read(operation: Operation, model: ModelTraits) -> Operation | None:
    """Return a read that fetches the state which `operation` has used; None if none can be derived from it.

    In key-value models, a call with the argument ``[k, v]`` gives the read ``[k, None]``. Any other read gives itself.
    """
    if model.name in _MODELS_WITH_PAIRS and isinstance(operation.value, list) and operation.value:
        # `model.reads` has the names of the read operations. `operation.key` is separate from ``k``, and is kept.
        return Operation(model.reads[0], [operation.value[0], None], key=operation.key)
    return operation if operation.name in model.reads else None


def final_results(journals: Iterable[Path]) -> list[tuple[Operation, Any]]:
    """Return (read, latest result) for each successful read of the final state, which follows the load.

    Only these reads have a nonzero `round`. One thread makes them all, so each "ok" answers the preceding "invoke".
    """
    results: dict[bytes, tuple[Operation, Any]] = {}  # by the read's JSON
    for call in _calls(journals):
        if call.round and call.type == "invoke":
            read = call.operation()
        elif call.round and call.type == "ok":
            _name, result = call.value
            results[msgspec.json.encode(read)] = (read, result)
    return list(results.values())


def _calls(journals: Iterable[Path]) -> Iterator[_Call]:
    """Yield the events in the workers' journals, without a last line that is incomplete."""
    decode = msgspec.json.Decoder(_Call).decode
    for path in journals:
        with path.open("rb") as lines:
            yield from (decode(line) for line in lines if line.endswith(b"\n"))
