"""Small histories as text, for the tests of the readers."""

import csv
import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from checkers.linearizability.formats.opened_file import HistoryFile, Limits
from checkers.linearizability.formats.read import Imported, Options, read_source
from tests.input_files import public_histories
from tests.porcupine_histories import PUBLIC_RECORDINGS

GOLDEN = Path(__file__).parents[3] / "golden" / "linearizability"
RECORDINGS = [*sorted(path.name for path in GOLDEN.glob("*.jsonl")), *PUBLIC_RECORDINGS]

LETTER = {">": "invoke", "<": "ok", "x": "fail", "?": "info"}


def table(folder: Path) -> list[dict[str, str]]:
    """The histories of a folder and what is known of them."""
    with (folder / "expected.tsv").open() as file:
        return [{**row, "path": str(folder / row["file"])} for row in csv.DictReader(file, delimiter="\t")]


def recording(name: str) -> tuple[str, str, bool]:
    """Return the path and the model of one of RECORDINGS, and whether it is linearizable; skip if it is missing."""
    __tracebackhide__ = True
    folder = public_histories() if name in PUBLIC_RECORDINGS else GOLDEN
    (row,) = (row for row in table(folder) if row["file"] == name)
    return row["path"], row["model"].split("(")[0], row["linearizable"] == "true"


def line(index: int, process: Any, kind: str, f: str, value: Any = None, **extra: Any) -> str:
    """One line of the JSON-lines format."""
    event = {"index": index, "process": process, "type": kind, "f": f, "value": value, "time": index, **extra}
    return json.dumps(event) + "\n"


def history(*events: tuple[Any, str, str, Any]) -> str:
    """Lines of (process, one of > < x ?, f, value)."""
    return "".join(
        line(index, process, LETTER[kind], f, value) for index, (process, kind, f, value) in enumerate(events)
    )


def imported(
    text: str | bytes, model: str | None, *, piece: int = 1 << 18, limits: Limits | None = None, **options: Any
) -> Imported:
    """Read a text as a history, in pieces of some size."""
    data = text.encode() if isinstance(text, str) else text

    def pieces() -> Iterator[bytes]:
        for start in range(0, len(data), piece):
            yield data[start : start + piece]

    return read_source(HistoryFile.of(pieces(), "h", limits), model, Options(**options))
