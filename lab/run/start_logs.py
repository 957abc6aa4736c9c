"""Reads what a node has logged since its last start, and finds the line that tells why it did not come back."""

import contextlib
import os
import re
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

from lab.cluster.privileges.permissions import open_below, regular_files
from lab.cluster.processes.log_causes import cause_line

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


def cause_since(folder: Path, patterns: Sequence[str], sizes: Mapping[Path, int]) -> str:
    """Return the line with a cause among those that were logged since the files had these sizes; empty if none has one.

    Servers complain at every start. So lines count first whose kind the node had not logged before.
    """
    known: set[str] = set()
    fresh: list[str] = []
    for path, size in reversed(log_sizes(folder, patterns).items()):  # the last lines count most, as those of stderr do
        start = sizes.get(path, 0) if sizes.get(path, 0) <= size else 0  # a shorter file was begun anew
        with contextlib.suppress(OSError), open_below(folder, path, os.O_RDONLY) as file:
            known.update(_NUMBER.sub("", file.read(min(start, READ_MOST)).decode(errors="replace")).splitlines())
            file.seek(max(start, size - READ_MOST))
            fresh += file.read(READ_MOST).decode(errors="replace").splitlines()
    new = [line for line in fresh if _NUMBER.sub("", line) not in known]
    return _PREFIX.sub("", cause_line("\n".join(new)) or cause_line("\n".join(fresh)))
