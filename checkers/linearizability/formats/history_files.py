"""Finds the history to read: a file, standard input, or the files in the folder where a harness keeps a run."""

from collections.abc import Iterator
from pathlib import Path
from typing import Final

from checkers.linearizability.formats.opened_file import HistoryFile, Limits, file_pieces
from checkers.safe_files import is_inside

KEPT: Final = ("history.edn", "history.txt", "jepsen.log", "history.jsonl", "history.json")
"""The names that Jepsen and others give the history in a run's folder, the most complete first."""

CLIENTS: Final = "client-*/operations.json"
"""The reports of etcd's robustness tests: a file for each client."""

STDIN: Final = Path("/dev/stdin")


def find_history(folder: Path) -> list[Path]:
    """Return the files that hold the history of a run's folder.

    There are none if no file has a known name, or if a link leads out of the folder.
    """
    for name in KEPT:
        for ending in ("", ".gz", ".zst"):
            if (path := folder / (name + ending)).is_file() and is_inside(path, folder):
                return [path]
    return sorted(path for path in folder.glob(CLIENTS) if path.is_file() and is_inside(path, folder))


def open_history(path: Path, limits: Limits) -> HistoryFile:
    """Open a history; `-` is standard input. Raises `FileNotFoundError` for a folder without a history."""
    if str(path) == "-":
        return HistoryFile.open(STDIN, limits)
    if not path.is_dir():
        return HistoryFile.open(path, limits)
    files = find_history(path)
    if not files:
        raise FileNotFoundError(2, f"the folder has no {', '.join(KEPT)} and no {CLIENTS}", str(path))
    return HistoryFile.open(files[0], limits) if len(files) == 1 else HistoryFile.of(_joined(files), str(path), limits)


def _joined(files: list[Path]) -> Iterator[bytes]:
    for file in files:
        yield from file_pieces(file)
        yield b"\n"
