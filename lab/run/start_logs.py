"""Reads what a node has logged since its last start, and finds the line that tells why it did not come back."""

import contextlib
import os
import re
from collections import Counter
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

from lab.cluster.privileges.permissions import open_below, regular_files
from lab.cluster.processes.log_causes import cause_line, is_message, last_failure, last_line

READ_MOST: Final = 1 << 20  # bytes of one file before the start, and after it
_NUMBER: Final = re.compile(r"[0-9a-f]*\d[0-9a-f]*")
_PREFIX: Final = re.compile(r"^(\[\d+\] |\d+:[A-Z] \d+ [A-Z][a-z]{2} )?\d{4}[\d/:.,+TZ -]{12,} (# )?")
"""A process id and a time in front of a line."""


def log_sizes(folder: Path, patterns: Sequence[str]) -> dict[Path, int]:
    """Return the size of each file in a node's folder that matches one of the glob patterns."""
    sizes = {}
    for path in (path for pattern in patterns for path in regular_files(folder, pattern)):
        with contextlib.suppress(OSError):
            sizes[path] = path.stat().st_size
    return sizes


def cause_since(folder: Path, patterns: Sequence[str], sizes: Mapping[Path, int], *, has_exited: bool = False) -> str:
    """Return the log line that best explains a node's failure, among those written since its log files had these
    ``sizes``; empty if none does.

    Servers log harmless errors at every start, so lines that the node has never logged before are tried first.
    """
    earlier_counts, recent_lines = _read_logs(folder, patterns, sizes)
    novel_lines = [line for line in recent_lines if _NUMBER.sub("", line) not in earlier_counts]
    cause = cause_line("\n".join(novel_lines))
    if not cause:
        cause = _cause_of_exit(recent_lines, earlier_counts) if has_exited else cause_line("\n".join(recent_lines))
    return " | ".join(_PREFIX.sub("", line) for line in cause.split(" | "))  # without process ids and times


def _read_logs(folder: Path, patterns: Sequence[str], sizes: Mapping[Path, int]) -> tuple[Counter[str], list[str]]:
    """Split a node's log files at their former ``sizes``. Return how often each earlier line occurs, ignoring its
    numbers, and the lines that were logged since."""
    earlier_counts: Counter[str] = Counter()
    recent_lines: list[str] = []
    # The most important file, stderr, is read last, since the last lines count most.
    for path, size in reversed(log_sizes(folder, patterns).items()):
        former_size = sizes.get(path, 0)
        start = former_size if former_size <= size else 0  # a shorter file was begun anew
        with contextlib.suppress(OSError), open_below(folder, path, os.O_RDONLY) as file:
            earlier_text = file.read(min(start, READ_MOST)).decode(errors="replace")
            earlier_counts.update(_NUMBER.sub("", earlier_text).splitlines())
            file.seek(max(start, size - READ_MOST))
            recent_lines += file.read(READ_MOST).decode(errors="replace").splitlines()
    return earlier_counts, recent_lines


def logged_lines(folders: Mapping[str, Path], patterns: Sequence[str]) -> list[tuple[str, str]]:
    """Return pairs (node, log line) that may explain why a cluster does not get ready. ``folders`` are by node.

    If no node has logged an error, their last lines are taken. Lines that differ only in numbers come once.
    """
    lines = {node: cause_since(folder, patterns, {}) for node, folder in folders.items()}
    if not any(lines.values()):
        lines = {node: cause_since(folder, patterns, {}, has_exited=True) for node, folder in folders.items()}
    by_kind: dict[str, tuple[str, str]] = {}
    for node, line in lines.items():
        if line:
            by_kind.setdefault(_NUMBER.sub("", line), (node, line))
    return list(by_kind.values())


def _cause_of_exit(recent_lines: Sequence[str], earlier_counts: Counter[str]) -> str:
    """Return the one of a node's recent log lines that best explains its exit, or else its last line."""
    unusual = "\n".join(_without_routine_lines(recent_lines, earlier_counts))
    return cause_line(unusual) or last_failure(unusual) or last_line("\n".join(recent_lines))


def _without_routine_lines(lines: Sequence[str], earlier_counts: Counter[str]) -> list[str]:
    """Return the log lines of a failed start without those that successful starts have logged, too.

    ``earlier_counts`` says how often earlier starts logged each line, ignoring numbers. Only failed starts log the last
    message, so any line that is more frequent than that one is routine.
    """
    messages = [line for line in lines if is_message(line)]
    times_logged = {line: earlier_counts[_NUMBER.sub("", line)] for line in messages}
    failed_starts = times_logged[messages[-1]] if messages else 0
    return [line for line in lines if times_logged.get(line, 0) <= failed_starts]
