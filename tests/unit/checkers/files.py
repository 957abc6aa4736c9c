"""Writes the files that tests need, histories and dumps of replicas, as JSON lines."""

import hashlib
from compression import zstd
from pathlib import Path
from typing import Any

import msgspec

from checkers.history.event import Event
from tests.unit.checkers.story import GROUP, QUEUE, Story, value

SIZE = 100

CHECKED = {zstd.CompressionParameter.checksum_flag: True}


def encoded(lines):
    """Return events or dicts as JSON lines."""
    return b"".join(msgspec.json.encode(line) + b"\n" for line in lines)


def write_lines(path, lines):
    """Write events or dicts to a file; one whose name ends in .zst is compressed."""
    text = encoded(lines)
    path.write_bytes(zstd.compress(text, options=CHECKED) if path.suffix == ".zst" else text)


def lines(events: list[Event]) -> list[bytes]:
    return [
        msgspec.json.encode(msgspec.structs.replace(event, index=number)) for number, event in enumerate(events)
    ]  # fmt: skip


def records(text: str) -> list[dict[str, Any]]:
    """Read `0:t1:A 1:t1:B!`: place in the log, epoch, content; `!` unindexes the record, `#` breaks its checksum."""
    lines: list[dict[str, Any]] = []
    for word in text.split():
        place, term, name = word.rstrip("!#").split(":")
        line: dict[str, Any] = {
            "o": int(place) * SIZE,
            "s": SIZE,
            "d": hashlib.sha1(name.encode()).hexdigest(),
            "t": int(term[1:]),
            "q": QUEUE,
            "k": int(place),
            "v": value(name),
            "x": not word.endswith("!"),
        }
        if word.endswith("#"):
            line["c"] = False
        lines.append(line)
    return lines


def dump(
    story: Story,
    folder: Path,
    node: str,
    text: str,
    *,
    commit: int | None = 0,
    epochs: list[list[Any]] | None = None,
    complete: bool = True,
    **more: Any,
) -> None:
    """Write a dump file of a node and the event that tells of it. `commit` counts records."""
    lines = records(text)
    name = f"{node}-{len(story.events)}.jsonl.zst"
    write_lines(folder / name, lines)
    begin = lines[0]["o"] if lines else 0
    terms = epochs if epochs is not None else []
    story.add(
        "lab",
        "info",
        "dump",
        {
            "group": GROUP,
            "node": node,
            "incarnation": "1",
            "file": name,
            "begin": begin,
            "end": (lines[-1]["o"] + SIZE) if lines else 0,
            "commit": None if commit is None else commit * SIZE,
            "epochs": terms,
            "complete": complete,
            **more,
        },
    )
