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
    """Return the line with a cause among those that were logged since the files had these sizes; empty if none has one.

    Servers complain at every start. So lines count first whose kind the node had not logged before. Of a node
    that `has_exited`, the last line counts more than a complaint after which it went on at an earlier start.
    """
    known: Counter[str] = Counter()
    fresh: list[str] = []
    for path, size in reversed(log_sizes(folder, patterns).items()):  # the last lines count most, as those of stderr do
        start = sizes.get(path, 0) if sizes.get(path, 0) <= size else 0  # a shorter file was begun anew
        with contextlib.suppress(OSError), open_below(folder, path, os.O_RDONLY) as file:
            known.update(_NUMBER.sub("", file.read(min(start, READ_MOST)).decode(errors="replace")).splitlines())
            file.seek(max(start, size - READ_MOST))
            fresh += file.read(READ_MOST).decode(errors="replace").splitlines()
    new = [line for line in fresh if _NUMBER.sub("", line) not in known]
    cause = cause_line("\n".join(new))
    if not cause:
        cause = _cause_of_exit(fresh, known) if has_exited else cause_line("\n".join(fresh))
    return " | ".join(_PREFIX.sub("", line) for line in cause.split(" | "))


def logged_lines(folders: Mapping[str, Path], patterns: Sequence[str]) -> list[tuple[str, str]]:
    """Return nodes with what they have logged, for a cluster that does not get ready. ``folders`` are by node.

    These are the lines that tell a cause; if no node has one, their last lines. Each kind of line comes once.
    """
    lines = {node: cause_since(folder, patterns, {}) for node, folder in folders.items()}
    if not any(lines.values()):
        lines = {node: cause_since(folder, patterns, {}, has_exited=True) for node, folder in folders.items()}
    by_kind: dict[str, tuple[str, str]] = {}
    for node, line in lines.items():
        if line:
            by_kind.setdefault(_NUMBER.sub("", line), (node, line))
    return list(by_kind.values())


def _cause_of_exit(fresh: Sequence[str], known: Counter[str]) -> str:
    """Earlier starts may have failed in the same way. What was logged more often than their last line is harmless."""
    last = last_line("\n".join(fresh))
    counts = {line: known[_NUMBER.sub("", line)] for line in fresh if is_message(line)}
    failures = next((counts[line] for line in reversed(fresh) if line in counts), 0)
    unusual = "\n".join(line for line in fresh if counts.get(line, 0) <= failures)
    return cause_line(unusual) or last_failure(unusual) or last
