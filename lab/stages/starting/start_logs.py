"""Reads what a node has logged since its last start, and finds the line that tells why it did not come back.

This module also finds the line with which a server rejects a value from the test plan's cluster.node_values.
"""

import asyncio
import contextlib
import os
import re
from collections import Counter
from collections.abc import Coroutine, Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import IO, Any, Final

from lab.errors import SetupError
from lab.hosts.processes.log_causes import cause_line, first_error, is_message, last_failure, last_line
from lab.permissions import open_below, regular_files

MAX_READ_BYTES: Final = 1 << 20  # bytes of one file before the start, and after it
MAX_FIRST_ERRORS: Final = 2  # of one node
_NUMBER: Final = re.compile(r"[0-9a-f]*\d[0-9a-f]*")
_PID_AND_TIME_PREFIX: Final = re.compile(r"^(\[\d+\] |\d+:[A-Z] \d+ [A-Z][a-z]{2} )?\d{4}[\d/:.,+TZ -]{12,} (# )?")
"""A process id and a time in front of a line."""


def log_sizes(folder: Path, patterns: Sequence[str]) -> dict[Path, int]:
    """Return the size of each file in a node's folder that matches one of the glob patterns."""
    sizes = {}
    for path in (path for pattern in patterns for path in regular_files(folder, pattern)):
        with contextlib.suppress(OSError):
            sizes[path] = path.stat().st_size
    return sizes


def cause_since(folder: Path, patterns: Sequence[str], sizes: Mapping[Path, int], *, has_exited: bool = False) -> str:
    """Return the log line that best explains a node's failure; "" if none does.

    The log files match the glob ``patterns``, and only what was appended since they had these ``sizes`` is searched.
    """
    times_logged_before, recent_lines = _read_logs(folder, patterns, sizes)
    cause = _first_time_error(recent_lines, times_logged_before)  # best: an error that the node has never logged before
    if not cause:  # else any error; after an exit, even the last line will do
        cause = (
            _error_or_last_line(recent_lines, times_logged_before)
            if has_exited
            else cause_line("\n".join(recent_lines))
        )
    return _without_prefixes(cause)


def _first_time_error(recent_lines: Sequence[str], earlier_counts: Counter[str]) -> str:
    """Return the most telling error among the lines that were never logged before, ignoring their numbers; or "".

    Servers log the same harmless errors at every start.
    """
    novel_lines = [line for line in recent_lines if _NUMBER.sub("", line) not in earlier_counts]
    return cause_line("\n".join(novel_lines))


def _without_prefixes(joined_lines: str) -> str:
    """Remove the process id and the time from each of some log lines that are joined by " | "."""
    return " | ".join(_PID_AND_TIME_PREFIX.sub("", line) for line in joined_lines.split(" | "))


def _read_logs(
    folder: Path, patterns: Sequence[str], former_sizes: Mapping[Path, int]
) -> tuple[Counter[str], list[str]]:
    """Split a node's log files at their ``former_sizes``. Return how often each earlier line occurs, ignoring its
    numbers, and the lines that were logged since."""
    earlier_counts: Counter[str] = Counter()
    recent_lines: list[str] = []
    # The first pattern names the most important file. It is read last, since the last lines count most.
    for path, present_size in reversed(log_sizes(folder, patterns).items()):
        former_size = former_sizes.get(path, 0)
        split_at = former_size if former_size <= present_size else 0  # a shorter file was begun anew
        with contextlib.suppress(OSError), open_below(folder, path, os.O_RDONLY) as file:
            earlier_counts.update(_first_lines_without_numbers(file, end=split_at))
            recent_lines += _last_lines(file, start=split_at, size=present_size)
    return earlier_counts, recent_lines


def _first_lines_without_numbers(file: IO[bytes], *, end: int) -> list[str]:
    """Read a file up to the offset ``end``, at most `MAX_READ_BYTES`. Return the lines with their numbers removed."""
    text = file.read(min(end, MAX_READ_BYTES)).decode(errors="replace")
    return _NUMBER.sub("", text).splitlines()


def _last_lines(file: IO[bytes], *, start: int, size: int) -> list[str]:
    """Return the lines of a file from the offset ``start`` on, but at most those of its last `MAX_READ_BYTES` bytes."""
    file.seek(max(start, size - MAX_READ_BYTES))
    return file.read(MAX_READ_BYTES).decode(errors="replace").splitlines()


def logged_lines(folders: Mapping[str, Path], patterns: Sequence[str]) -> list[tuple[str, str]]:
    """Return pairs (node, log line) that may explain why a cluster does not get ready. ``folders`` are by node.

    A node's first error comes before its most telling one, which may be a mere consequence, even of the lab's probes.
    If no node has logged an error, their last lines are taken. Lines that differ only in numbers come once.
    """
    errors = _distinct_lines((node, line) for node, folder in folders.items() for line in _errors(folder, patterns))
    if errors:
        return errors
    # With `has_exited`, the search falls back to a log's last line.
    last_lines = {node: cause_since(folder, patterns, sizes={}, has_exited=True) for node, folder in folders.items()}
    return _distinct_lines(last_lines.items())


def _errors(folder: Path, patterns: Sequence[str]) -> Iterator[str]:
    """Yield the first error of each of a node's most important logs that has one, and then its most telling error."""
    telling = cause_since(folder, patterns, sizes={})  # without former sizes, the whole logs are searched
    first_errors = []
    for path in log_sizes(folder, patterns):
        with contextlib.suppress(OSError), open_below(folder, path, os.O_RDONLY) as file:
            first_errors.append(_without_prefixes(first_error(file.read(MAX_READ_BYTES).decode(errors="replace"))))
    yield from [line for line in first_errors if line and line not in telling][:MAX_FIRST_ERRORS]
    yield telling


def _distinct_lines(lines: Iterable[tuple[str, str]]) -> list[tuple[str, str]]:
    """Return the pairs (node, line) whose line is not empty. Of lines that differ only in numbers, keep the first."""
    by_kind: dict[str, tuple[str, str]] = {}
    for node, line in lines:
        if line:
            by_kind.setdefault(_NUMBER.sub("", line), (node, line))
    return list(by_kind.values())


def _error_or_last_line(recent_lines: Sequence[str], earlier_counts: Counter[str]) -> str:
    """Return the log line that best explains a node's exit: an error, else a mention of a failure, else the last line.

    ``earlier_counts`` tells how often each line was logged before this start, to skip routine lines.
    """
    unusual = "\n".join(_without_routine_lines(recent_lines, earlier_counts))
    return cause_line(unusual) or last_failure(unusual) or last_line("\n".join(recent_lines))


def _without_routine_lines(lines: Sequence[str], earlier_counts: Counter[str]) -> list[str]:
    """Return the log lines of a failed start, without those that the node logs routinely.

    A line is routine if it was logged more often before than the last message, which belongs to the failure. If the log
    ends with "bad checksum" (seen once before), then "listening" (seen 5 times) is dropped.
    """
    messages = [line for line in lines if is_message(line)]  # other lines, such as stack frames, are always kept
    times_logged = {line: earlier_counts[_NUMBER.sub("", line)] for line in messages}  # ignoring numbers
    count_of_last_message = times_logged[messages[-1]] if messages else 0
    return [line for line in lines if times_logged.get(line, 0) <= count_of_last_message]


# --- Finds the log line with which a server shows a mistake that a plan's cluster.node_values has given it.

POLL_S: Final = 0.5
MAX_TAIL_BYTES: Final = 1 << 20  # bytes at the end of each node's output
MAX_QUOTED_CHARS: Final = 240


def refusal_in(nodes: Path, patterns: Sequence[str]) -> str:
    """Search the output of all nodes in the folder ``nodes`` for the ``patterns``, in their order. Return "NODE logged
    “…”" with the first match and the rest of its line; empty if none matches."""
    if not patterns:
        return ""
    outputs = _output_tails(nodes)
    for pattern in patterns:
        for node, output in outputs.items():
            if found := re.search(f"(?:{pattern}).*", output):
                return f"{node} logged “{found[0].strip()[:MAX_QUOTED_CHARS]}”"
    return ""


def _output_tails(nodes_folder: Path) -> dict[str, str]:
    """Return the last `MAX_TAIL_BYTES` bytes of each node's output, by node."""
    outputs = {}
    for path in sorted(regular_files(nodes_folder, "*/stderr")):
        with contextlib.suppress(OSError), open_below(nodes_folder, path, os.O_RDONLY) as file:
            file.seek(max(0, path.stat().st_size - MAX_TAIL_BYTES))
            outputs[path.parent.name] = file.read(MAX_TAIL_BYTES).decode(errors="replace")
    return outputs


async def start_unless_refused(start: Coroutine[Any, Any, None], nodes: Path, patterns: Sequence[str]) -> None:
    """Await the ``start`` of a cluster, but raise SetupError as soon as a node in the folder ``nodes`` logs one of the
    ``patterns``. They show a wrong setting, so waiting for the time limit would change nothing."""
    starting = asyncio.ensure_future(start)
    try:
        while not starting.done():
            await asyncio.wait([starting], timeout=POLL_S)
            if refusal := refusal_in(nodes, patterns):
                error = SetupError(f"not all nodes joined the cluster: {refusal}")
                error.refusal = refusal
                raise error
        starting.result()
    finally:
        starting.cancel()
        await asyncio.gather(starting, return_exceptions=True)
