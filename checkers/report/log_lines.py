"""Chooses the servers' log lines that a run's HTML report shows beside its operations.

Recordings of release 0.1.0 do not say when their clock was zero; the name of their folder does, to the second.
"""

import re
from collections import Counter
from collections.abc import Iterator, Sequence
from operator import itemgetter
from pathlib import Path
from typing import Any, Final

from checkers.history.stored_plan import secrets_of_run
from checkers.node_logs.kinds import LINE_CHARS
from checkers.node_logs.reading import OURS, LogEntry, Start, log_files, node_entries
from checkers.text.escaping import clipped
from checkers.text.passwords import masked_text

SAME_MAX: Final = 200
"""How many lines of one kind are kept for each node."""

CHATTER: Final = 20
"""If a release logs a line more often than this, with other numbers each time, it is a periodic figure and left out."""

LINES_MAX: Final = 5000
"""The nodes have equal shares of this number."""

RELEASES: Final = (
    "*-release.log",
    *(f"home/logs/rocketmqlogs/{name}.log" for name in ("broker", "broker_default", "namesrv")),
)
"""The logs of releases 4.9 and 5.x that describe the state of a node. A folder has those of one release.
Of other servers, all logs are read."""

_NUMBER: Final = re.compile(r"[\d.]+")


def _lines_of(node: Path, folder: Path, start: Start) -> Iterator[tuple[str, LogEntry]]:
    """Yield the lines of a node with their kinds; of a release without its periodic figures."""
    if (node / OURS).is_file():
        yield from ((entry.event, entry) for entry in node_entries(node.name, [node / OURS], folder, start))
        return
    files = [path for pattern in RELEASES for path in sorted(node.glob(pattern))]
    entries = node_entries(node.name, files or log_files(node), folder, start)
    timed = [entry for entry in entries if entry.time is not None]
    lines = [(_NUMBER.sub("", entry.text[:LINE_CHARS]), entry) for entry in timed]
    counts = Counter(kind for kind, _ in lines)
    yield from ((kind, entry) for kind, entry in lines if counts[kind] <= CHATTER or not kind.startswith("INFO"))


def _rarest(entries: Sequence[tuple[str, LogEntry]], limit: int) -> list[LogEntry]:
    """Return at most `limit` of a node's lines, which come with their kinds. Repetitions are left out first, and
    then the oldest lines, so that a long start does not displace the time of the faults."""
    kind_counts: Counter[str] = Counter()
    ranked = []
    for kind, entry in entries:
        kind_counts[kind] += 1
        if kind_counts[kind] <= SAME_MAX:
            ranked.append(((kind_counts[kind], -(entry.time or 0)), entry))
    ranked.sort(key=itemgetter(0))
    return [entry for _, entry in ranked[:limit]]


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
        entries = list(_lines_of(node, folder, start))
        kept = _rarest(entries, LINES_MAX // len(nodes))
        lines += [((entry.time or 0) // 1000, clipped(node.name), entry.text) for entry in kept]
        left_out += len(entries) - len(kept)
    lines.sort()
    secrets = secrets_of_run(folder)
    names = sorted({name for _, name, _ in lines})
    return {
        "nodes": names,
        "time": [time for time, _, _ in lines],
        "node": [names.index(name) for _, name, _ in lines],
        "text": [clipped(masked_text(text, secrets), LINE_CHARS) for _, _, text in lines],
        "left_out": left_out,
        "exact": start is not None and start.clock_ns is not None and all((node / OURS).is_file() for node in nodes),
    }
