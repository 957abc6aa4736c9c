"""Reads back the recorded calls of a workload such as a register or a lock, and names the keys that a run writes.

The calls come from the client processes' event logs, also from those of processes that a fault has killed.
"""

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

import msgspec

from lab.load.workloads.api import Operation

CALL: Final = "call"
REJECTED: Final = "REJECTED"
KEEP: Final = "keep"


@dataclass(slots=True)
class EndedCall:
    """A recorded call with the time of its invocation. Its ``outcome`` is "ok", "fail" or "info"."""

    operation: Operation
    node: str
    time: int
    mode: str
    round: int
    outcome: str = "info"
    result: Any = None
    is_rejected: bool = False


class _Call(msgspec.Struct):
    type: str
    value: tuple[str, Any]
    process: int = 0
    time: int = 0
    node: str = ""
    mode: str = ""
    key: str | None = None
    key_is_number: bool = False
    round: int = 0
    error: dict[str, Any] | None = None

    def operation(self) -> Operation:
        """Return the recorded call as an operation. A numeric key was stored as a string, and is restored."""
        name, argument = self.value
        key = int(self.key) if self.key and self.key_is_number else self.key
        return Operation(name, argument, key=key)


def key_suffix(run: str) -> str:
    """Return the suffix of all keys that a test run writes. It identifies that run's data in the nodes' files."""
    return f"-{run}"


def kept_key(number: int, run: str) -> str:
    """Return the `Process.key` for a key that the lab changes once and keeps until the end."""
    return f"kept{number}{key_suffix(run)}"


def key_pattern(run: str) -> re.Pattern[str]:
    """Return the pattern of all values of `Process.key` in a run."""
    return re.compile(rf"(?:k|kept)\d+{re.escape(key_suffix(run))}")


def ended_calls(journals: Iterable[Path]) -> Iterator[EndedCall]:
    """Yield the calls in the journals. One that was never completed has an unknown outcome."""
    open_calls: dict[int, EndedCall] = {}
    for event in _calls(journals):
        if event.type == "invoke":
            open_calls[event.process] = EndedCall(event.operation(), event.node, event.time, event.mode, event.round)
        elif call := open_calls.pop(event.process, None):
            call.outcome, call.result = event.type, event.value[1]
            call.is_rejected = event.error is not None and event.error.get("code") == REJECTED
            yield call
    yield from open_calls.values()


def final_results(journals: Iterable[Path]) -> list[tuple[Operation, Any]]:
    """Return (read, latest result) for each successful read of the final state, which follows the load."""
    reads = (call for call in ended_calls(journals) if call.round and call.outcome == "ok")
    return list({msgspec.json.encode(read.operation): (read.operation, read.result) for read in reads}.values())


def _calls(journals: Iterable[Path]) -> Iterator[_Call]:
    """Yield the events in the workers' journals, without a last line that is incomplete."""
    decode = msgspec.json.Decoder(_Call).decode
    for path in journals:
        with path.open("rb") as lines:
            yield from (decode(line) for line in lines if line.endswith(b"\n"))
