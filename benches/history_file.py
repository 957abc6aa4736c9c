"""Writes a generated benchmark history as compressed JSON lines, in the format in which a test harness records one."""

from compression import zstd
from pathlib import Path
from typing import Final

import numpy as np

from checkers.linearizability.operations import NEVER, NULL, Code, Operations

_NAMES: Final = {
    Code.ENQUEUE: "enqueue",
    Code.DEQUEUE: "dequeue",
    Code.EMPTY: "dequeue",
    Code.APPEND: "append",
    Code.LOG_READ: "read",
    Code.LOG_END: "read",
}
_BLOCK: Final = 10_000


def _values(ops: Operations) -> tuple[list[str], list[str]]:
    """Return the values at the invocation and at the completion of each row, as JSON."""
    assert ops.a is not None
    invoked = []
    completed = []
    offsets = [NULL] * len(ops) if ops.b is None else ops.b.tolist()
    for code, value, offset in zip(ops.f.tolist(), ops.a.tolist(), offsets, strict=True):
        value_text = "null" if value == NULL else str(value)
        if code in (Code.ENQUEUE, Code.DEQUEUE, Code.EMPTY):
            invoked.append(value_text if code == Code.ENQUEUE else "null")
            completed.append("null" if code == Code.EMPTY else value_text)
        else:
            invoked.append(f"[null,{value_text}]" if code == Code.APPEND else f"[{offset},null]")
            completed.append(f"[{offset},{'null' if code == Code.LOG_END else value_text}]")
    return invoked, completed


def write_history(ops: Operations, model: str, path: Path) -> int:
    """Write queue or log operations, whose times are positions of events; return the number of lines.

    Operations that never returned have no completion. Concurrent operations have different processes.
    """
    if model not in ("fifo-queue", "append-log"):
        raise ValueError(f"no shape for {model}")
    invoked, completed = _values(ops)
    names = [_NAMES[Code(code)] for code in ops.f.tolist()]
    times = np.concatenate([ops.call, ops.ret])
    events = np.argsort(times, kind="stable")
    events = events[times[events] != NEVER]
    n = len(ops)
    free = list[int]()
    process = [0] * len(ops)
    fresh = 0
    lines: list[str] = []
    with zstd.open(path, "wb") as packed:
        for index, event in enumerate(events.tolist()):
            row, kind, value = (event, "invoke", invoked) if event < n else (event - n, "ok", completed)
            if event < n:
                if not free:
                    free.append(fresh)
                    fresh += 1
                process[row] = free.pop()
            else:
                free.append(process[row])
            lines.append(
                f'{{"index":{index},"process":{process[row]},"type":"{kind}","f":"{names[row]}",'
                f'"value":{value[row]},"time":{index}}}\n'
            )
            if len(lines) == _BLOCK:
                packed.write("".join(lines).encode())
                lines.clear()
        packed.write("".join(lines).encode())
    return len(events)
