"""Writes and reads a run's counts of the nodes' file operations, and of the crashes that were injected at each kind."""

import contextlib
from collections.abc import Mapping

import msgspec

from checkers.safe_files import read_regular
from lab.recording.rundir import RunDir


class OperationCount(msgspec.Struct, frozen=True):
    """How often one kind of operation came after the cluster's start, and how often a node crashed at it."""

    seen: int
    crashes: int = 0


def write_file_operations(folder: RunDir, seen: Mapping[str, int], crashes: Mapping[str, int]) -> None:
    """Store in the run's folder how often each kind of file operation was `seen`, and how often a node crashed at it.

    No verdict depends on this file, so a full disk is no error.
    """
    counts = {kind: OperationCount(seen.get(kind, 0), crashes.get(kind, 0)) for kind in sorted({*seen, *crashes})}
    with contextlib.suppress(OSError):
        folder.file_operations.write_bytes(msgspec.json.format(msgspec.json.encode(counts)))


def read_file_operations(folder: RunDir) -> dict[str, OperationCount]:
    """Return the counts of a run by the text of their kind; none if its nodes were not watched."""
    try:
        return msgspec.json.decode(read_regular(folder.file_operations, folder.path), type=dict[str, OperationCount])
    except OSError, msgspec.MsgspecError:
        return {}
