"""Warns a Python test of calls that brokerlab's own broker served but Apache RocketMQ would refuse, ignore or delay."""

import contextlib
import warnings
from collections.abc import Iterable
from pathlib import Path
from typing import Final

import msgspec

from nodes.differences import EVENT
from nodes.terminal import visible_line

_MARK: Final = f'"event":"{EVENT}","level":"warning"'.encode()


class CompatibilityWarning(UserWarning):
    """A call worked on brokerlab's nodes that Apache RocketMQ refuses, ignores or delays."""


class _Logged(msgspec.Struct):
    text: str


class LoggedDifferences:
    """Follows the logs of a cluster's nodes, and finds their warnings about differences from Apache's."""

    def __init__(self, nodes_folder: Path) -> None:
        self._nodes_folder = nodes_folder
        self._read_bytes: dict[Path, int] = {}
        self._texts: dict[str, None] = {}  # in order, and once although several nodes have logged it

    def read(self) -> list[str]:
        """Return the texts of all warnings so far. Later calls return them in the same order."""
        for path in sorted(self._nodes_folder.glob("*/log.jsonl")):
            with contextlib.suppress(OSError), path.open("rb") as log:
                position = log.seek(self._read_bytes.get(path, 0))
                for line in log:
                    if not line.endswith(b"\n"):  # the node is writing it
                        break
                    position += len(line)
                    if _MARK in line:
                        with contextlib.suppress(msgspec.DecodeError):  # it follows a line that a kill has cut
                            self._texts[visible_line(msgspec.json.decode(line, type=_Logged).text)] = None
                self._read_bytes[path] = position
        return list(self._texts)


def warn_of(texts: Iterable[str]) -> None:
    """Issue a CompatibilityWarning for each text."""
    for text in texts:
        warnings.warn(text, CompatibilityWarning, stacklevel=1)
