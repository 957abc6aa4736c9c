"""Finds and reads the logs in the folder of a node, and converts their times to those of the history.

The nodes of the built-in broker log the same monotonic clock as the history. Other servers log the time of day, in a
zone that they do not name, and some only in whole seconds.
"""

import os
import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, Final

import msgspec

from checkers.node_logs.json_lines import readable_line
from checkers.node_logs.kinds import gist_of_line, is_warning, kind_of_line
from checkers.node_logs.line_times import WrongClock, true_times, zone_of_first_line
from checkers.safe_files import open_regular

BYTES_MAX: Final = 32 << 20
LINES_MAX: Final = 1_000_000
"""How much of a log is read."""
TEXT_CHARS: Final = 1000
"""More than is shown, so that a password can still be recognized where the shown part ends."""
AROUND_NS: Final = 5_000_000_000
OURS: Final = "log.jsonl"
STORE: Final = "store"
LIBRARY_LOG: Final = "library.log"
CLIENT_LIBRARIES: Final = "clients"
"""The file in which the client libraries of a system file log, and the name under which its lines are shown."""
COLOUR: Final = re.compile(r"\x1b\[[\d;]*m")

_MONTHS: Final = ("Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec")
_TIME: Final = re.compile(rf"""(?x) .{{0,24}}?  # such as the id of the process
    (?: (?P<year>\d{{4}})[-/](?P<month>\d\d)[-/](?P<day>\d\d)
      | (?P<named_day>\d\d)\ (?P<named_month>{"|".join(_MONTHS)})\ (?P<named_year>\d{{4}}) )
    [ T](?P<hour>\d\d):(?P<minute>\d\d):(?P<second>\d\d) (?:[.,](?P<fraction>\d+))?
    (?: Z | [+-]\d\d:?\d\d | \ UTC )? \]? \ *
""")
_JAVA_HEAD: Final = re.compile(r"^(?:\[[^\]]*\] )?(TRACE|DEBUG|INFO|WARN|ERROR|FATAL) +\S+ +- +")
"""The level between the names of a thread and a logger, which would make several kinds of one message."""
_SETTING: Final = re.compile(r"INFO \w+=")
"""RocketMQ lists hundreds of settings at each start."""
_EXCEPTION: Final = re.compile(r"(?:Caused by: )?(?:[\w$]+\.)+[\w$]*(?:Exception|Error)\b")
_ERLANG_HEAD: Final = re.compile(r"\[\w+\] <[\d.]+>")
"""The level and the process, which Erlang repeats with the same time before each row of an entry."""
_OWN_HEAD: Final = frozenset({"t_ns", "wall_ms", "node", "event"})
_MS: Final = 1_000_000
_HEAD_BYTES: Final = 1 << 13


@dataclass(frozen=True, slots=True)
class Start:
    """When a run began: by the machine's monotonic clock (None if the recording does not have it), and as Unix time.

    Its length and the faults of its clocks are needed for the times of log lines too.
    """

    clock_ns: int | None
    wall_ms: int
    length_ns: int | None = None
    wrong_clocks: tuple[WrongClock, ...] = ()


@dataclass(frozen=True, slots=True)
class LogEntry:
    """One line that a node has logged. Its `text` begins with its level, and may hold passwords.

    `time` is in nanoseconds since the run began, and None if the line has none. It may be up to a second too early.
    """

    node: str
    time: int | None
    text: str
    event: str = ""  # the name that our own nodes give to each kind of line
    rows: Sequence[str] = field(default=(), compare=False)  # all lines of a multi-line entry of Erlang

    @property
    def kind(self) -> str:
        """What all lines from one place in the server's code have in common."""
        return self.event or kind_of_line(self.text)

    @property
    def gist(self) -> str:
        """What they have in common with those of other runs and releases."""
        return self.event or gist_of_line(self.text)

    def is_near(self, moment: int) -> bool:
        """Tell whether it was logged within `AROUND_NS` of a moment."""
        return self.time is not None and abs(self.time - moment) <= AROUND_NS


def log_files(folder: Path) -> Iterator[Path]:
    """Yield the logs below a folder of nodes, or of one node."""
    for parent, subfolders, names in os.walk(folder):
        subfolders[:] = sorted(name for name in subfolders if name != STORE)  # Kafka's messages are in *.log, too
        for name in sorted(names):
            if name in ("stderr", OURS) or name.endswith(".log"):
                yield Path(parent, name)


def log_sources(run: Path) -> dict[str, list[Path]]:
    """Return the logs of a run by who wrote them: each node of any role, each client host, and the client libraries."""
    parents = (parent for parent in (run / "nodes", run / "clients") if not parent.is_symlink())
    folders = (folder for parent in parents for folder in sorted(parent.glob("*")) if not folder.is_symlink())
    sources = {folder.name: files for folder in folders if (files := list(log_files(folder)))}
    return sources | ({CLIENT_LIBRARIES: [run / LIBRARY_LOG]} if (run / LIBRARY_LOG).exists() else {})


def first_lines(path: Path, run: Path | None, limit: int = BYTES_MAX) -> list[str]:
    """Return the lines in the first bytes of a log, without colours, and without indented lines such as stack frames.

    There are none in a file that is no text, that cannot be read, or that is a link out of the folder `run`.
    """
    try:
        with open_regular(path, run) as file:
            content = file.read(limit)
    except OSError:
        return []
    if b"\0" in content[:TEXT_CHARS]:
        return []
    lines = content.decode(errors="replace").split("\n", LINES_MAX)[:LINES_MAX]
    return [COLOUR.sub("", line) for line in lines if line and not line[0].isspace()]


def node_entries(node: str, files: Iterable[Path], run: Path, start: Start) -> list[LogEntry]:
    """Return the lines of these logs of a node, file by file. The files of one folder share their time zone."""
    entries: list[LogEntry] = []
    by_folder: dict[Path, list[list[LogEntry]]] = {}
    for path in files:
        if path.name == OURS:
            entries += _own_entries(node, first_lines(path, run), start)
        else:
            by_folder.setdefault(path.parent, []).append(_server_entries(node, first_lines(path, run), start))
    return entries + [entry for of_folder in by_folder.values() for entry in _retimed(of_folder, run, start)]


def lines_before(path: Path, run: Path, start: Start, instant: int) -> list[str]:
    """Return the `first_lines` of a server's log up to the last one whose time precedes an instant of the history."""
    lines = first_lines(path, run)
    entries = []
    for line in lines:
        stamp = _TIME.match(readable_line(line))
        entries.append(LogEntry("", _time_with_zone(stamp, start), line))
    count = 0
    for number, entry in enumerate(_retimed([entries], run, start), start=1):
        if entry.time is not None and entry.time < instant:
            count = number
    return lines[:count]


def _own_entries(node: str, lines: Iterable[str], start: Start) -> Iterator[LogEntry]:
    """The last line of a node that was killed may be incomplete, and is skipped."""
    decode = msgspec.json.Decoder(dict[str, Any]).decode
    for line in lines:
        try:
            fields = decode(line)
            clock = fields["t_ns"]
            wall_ms = fields["wall_ms"]
            time = int((int(wall_ms) - start.wall_ms) * _MS if start.clock_ns is None else clock - start.clock_ns)
        except msgspec.MsgspecError, KeyError, TypeError, ValueError:
            continue
        event = str(fields.get("event", ""))
        named = [f"{key}={value}" for key, value in fields.items() if key not in _OWN_HEAD]
        details = [str(fields["text"])] if "text" in fields else named
        yield LogEntry(node, time, " ".join([event, *details])[:TEXT_CHARS], event)


def _server_entries(node: str, lines: Iterable[str], start: Start) -> list[LogEntry]:
    """Return entries whose times still include the zone. The first Java exception below a logger's line is added to
    it, and so are the further rows of an entry of Erlang."""
    entries: list[LogEntry] = []
    has_exception = False
    row_head = ""
    rows: list[str] = []
    for whole_line in lines:
        line = readable_line(whole_line)[:TEXT_CHARS].rstrip()
        if entries and _EXCEPTION.match(line) and (entries[-1].time is not None or is_warning(entries[-1].text)):
            if not has_exception:
                entries[-1] = replace(entries[-1], text=f"{entries[-1].text} {line}"[:TEXT_CHARS])
            has_exception = True
            continue
        stamp = _TIME.match(line)
        head = None if stamp is None else _ERLANG_HEAD.match(line, stamp.end())
        if head and line[: head.end()] == row_head:
            text = " ".join([entries[-1].text, *line[head.end() :].split()])
            rows.append(f"{head[0]} {line[head.end() :].lstrip()}")
            entries[-1] = replace(entries[-1], text=text[:TEXT_CHARS], rows=rows)
            continue
        row_head = line[: head.end()] if head else ""
        time = _time_with_zone(stamp, start)
        entries.append(LogEntry(node, time, _JAVA_HEAD.sub(r"\1 ", line if stamp is None else line[stamp.end() :])))
        has_exception = False
        rows = [entries[-1].text]
    return [entry for entry in entries if not _SETTING.match(entry.text)]


def _time_with_zone(stamp: re.Match[str] | None, start: Start) -> int | None:
    wall_ms = None if stamp is None else _wall_ms(stamp)
    return None if wall_ms is None else (wall_ms - start.wall_ms) * _MS


def _wall_ms(stamp: re.Match[str]) -> int | None:
    """Return a time of day as Unix time, as if its zone were UTC; None if there is no such time."""
    if stamp["year"]:
        year = int(stamp["year"])
        month = int(stamp["month"])
        day = int(stamp["day"])
    else:
        year = int(stamp["named_year"])
        month = _MONTHS.index(stamp["named_month"]) + 1
        day = int(stamp["named_day"])
    try:
        moment = datetime(year, month, day, int(stamp["hour"]), int(stamp["minute"]), int(stamp["second"]), tzinfo=UTC)
    except ValueError:
        return None
    return int(moment.timestamp()) * 1000 + int((stamp["fraction"] or "")[:3].ljust(3, "0"))


def _retimed(files: list[list[LogEntry]], run: Path, start: Start) -> Iterator[LogEntry]:
    """Yield the entries of some files of one node with their `true_times`."""
    node = next((entries[0].node for entries in files if entries), "")
    clocks = [clock for clock in start.wrong_clocks if clock.node == node]
    shown = [[entry.time for entry in entries] for entries in files]
    usual_zone = None if start.length_ns is None else _zone_of_first_node(run, start)
    for entries, times in zip(files, true_times(shown, usual_zone, start.length_ns, clocks), strict=True):
        for entry, time in zip(entries, times, strict=True):
            yield LogEntry(node, time, entry.text, rows=entry.rows)


def _zone_of_first_node(run: Path, start: Start) -> int | None:
    """Return the zone of the first node whose logs begin with times of day; None if there is none."""
    for folder in sorted(run.glob("nodes/*")):
        paths = () if folder.is_symlink() else log_files(folder)
        lines = (line for path in paths for line in first_lines(path, run, _HEAD_BYTES))
        times = [_time_with_zone(_TIME.match(readable_line(line)), start) for line in lines]
        if timed := [time for time in times if time is not None]:
            return zone_of_first_line(min(timed))
    return None
