"""Reads the log lines of the nodes from the folder of a run and converts their times to those of the history.

Our own nodes log the same monotonic clock as the history. Releases of RocketMQ log the time of day, in seconds.
Recordings of release 0.1.0 do not say when their clock was zero; the name of their folder does, to the second.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from typing import Any, Final

import msgspec

from checkers.report.run_description import Start, secrets_of_run
from checkers.safe_files import open_regular
from checkers.text.escaping import clipped
from checkers.text.passwords import masked_text

SAME_MAX: Final = 200
"""How many lines of one kind are kept for each node."""

CHATTER: Final = 20
"""If a release logs a line more often than this, with other numbers each time, it is a periodic figure and left out."""

LINES_MAX: Final = 5000
LINE_CHARS: Final = 300
BYTES_MAX: Final = 32 << 20
"""How many bytes of a log are read."""

OURS: Final = "log.jsonl"
RELEASES: Final = (
    "*-release.log",
    *(f"home/logs/rocketmqlogs/{name}.log" for name in ("broker", "broker_default", "namesrv")),
)
"""The logs of releases 4.9 and 5.x that describe the state of a node. A folder has those of one release."""

_HEAD: Final = frozenset({"t_ns", "wall_ms", "node", "event"})
_LINE: Final = re.compile(r"(\d{4}-\d\d-\d\d \d\d:\d\d:\d\d)(?:[.,]\d+)? +(\w+) +\S+ +- +(?!\w+=)(.+)")
"""Time, level and text of a line; `name=value` lines are skipped, since a node lists hundreds of settings at its
start."""

_NUMBER: Final = re.compile(r"[\d.]+")
_QUARTER_MS: Final = 15 * 60 * 1000


@dataclass(frozen=True, slots=True)
class Line:
    """One log line: `time` in microseconds since the run began, `kind` by which similar lines are counted, and its
    text."""

    time: int
    kind: str
    text: str


def _own_node_lines(path: Path, folder: Path, start: Start) -> Iterator[Line]:
    """Yield the lines of one of our own nodes. The last line of a node that was killed may be incomplete and is
    skipped."""
    decode = msgspec.json.Decoder(dict[str, Any]).decode
    for raw in _raw_lines(path, folder):
        try:
            fields = decode(raw)
            clock, wall_ms = fields["t_ns"], fields["wall_ms"]
            time = (wall_ms - start.wall_ms) * 1000 if start.clock_ns is None else (clock - start.clock_ns) // 1000
        except (msgspec.MsgspecError, UnicodeDecodeError, KeyError, TypeError):
            continue
        yield Line(int(time), str(fields.get("event")), _line_text(fields))


def _release_node_lines(path: Path, folder: Path, start: Start) -> Iterator[Line]:
    """Yield the lines of a node of a RocketMQ release, without periodic ones.

    The log does not name its time zone. It is the one in which the first line is closest to the start of the run.
    """
    zone: int | None = None
    lines = []
    for raw in _raw_lines(path, folder):
        match = _LINE.match(raw.decode("utf-8", errors="replace").rstrip())
        if match is None:
            continue
        try:
            wall_ms = int(datetime.fromisoformat(f"{match[1]}+00:00").timestamp() * 1000)
        except ValueError:
            continue
        if zone is None:
            zone = round((wall_ms - start.wall_ms) / _QUARTER_MS) * _QUARTER_MS
        text = clipped(f"{match[2]} {match[3]}", LINE_CHARS)
        lines.append(Line((wall_ms - zone - start.wall_ms) * 1000, _NUMBER.sub("", text), text))
    counts = Counter(line.kind for line in lines)
    yield from (line for line in lines if counts[line.kind] <= CHATTER or not line.kind.startswith("INFO"))


def _raw_lines(path: Path, folder: Path) -> Iterator[bytes]:
    read = 0
    with open_regular(path, folder) as file:
        while read < BYTES_MAX and (line := file.readline(BYTES_MAX)):
            read += len(line)
            yield line


def _line_text(line: Mapping[str, Any]) -> str:
    """Return the text of a line: the name of its event, then its text or its other fields in their order."""
    fields = [f"{key}={value}" for key, value in line.items() if key not in _HEAD]
    details = [str(line["text"])] if "text" in line else fields
    return clipped(" ".join([str(line.get("event", "")), *details]), LINE_CHARS)


def _lines_of(node: Path, folder: Path, start: Start) -> Iterator[Line]:
    if (node / OURS).is_file():
        yield from _own_node_lines(node / OURS, folder, start)
        return
    for pattern in RELEASES:
        for path in sorted(node.glob(pattern)):
            yield from _release_node_lines(path, folder, start)


def log_lines(folder: Path | None, start: Start | None) -> dict[str, Any]:
    """Return the log lines of all nodes, ordered by time, as columns for the page.

    `left_out` counts the lines that are not shown. `exact` is false if the times may be wrong by about a second. A log
    that is a link out of the folder is not read.
    """
    lines: list[tuple[int, str, str]] = []
    left_out = 0
    nodes = sorted((folder / "nodes").glob("*")) if folder is not None and start is not None else []
    for node in nodes:
        assert folder is not None
        assert start is not None
        kind_counts: Counter[str] = Counter()
        try:
            for line in _lines_of(node, folder, start):
                kind_counts[line.kind] += 1
                if kind_counts[line.kind] <= SAME_MAX and len(lines) < LINES_MAX:
                    lines.append((line.time, clipped(node.name), line.text))
                else:
                    left_out += 1
        except OSError:
            continue
    lines.sort()
    secrets = secrets_of_run(folder)
    names = sorted({name for _, name, _ in lines})
    return {
        "nodes": names,
        "time": [time for time, _, _ in lines],
        "node": [names.index(name) for _, name, _ in lines],
        "text": [masked_text(text, secrets) if secrets else text for _, _, text in lines],
        "left_out": left_out,
        "exact": start is not None and start.clock_ns is not None and all((node / OURS).is_file() for node in nodes),
    }
