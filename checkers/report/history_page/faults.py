"""Reads the events of the nemesis from a history file, which the checkers skip, and pairs them into faults."""

import re
from collections.abc import Iterable, Iterator
from dataclasses import replace
from itertools import islice
from pathlib import Path
from typing import Any, Final, NamedTuple

import msgspec

from checkers.api import FormatError, History
from checkers.counter_examples.labels import shortened, shown
from checkers.linearizability.formats import edn, json_objects
from checkers.linearizability.formats.field_detection import ABSENT, MemberNames
from checkers.linearizability.formats.fields import Fields
from checkers.linearizability.formats.history_files import open_history
from checkers.linearizability.formats.opened_file import HistoryFile, Limits
from checkers.report.history_page.viewer_data import Fault, Moment, faults_of_run
lazy from checkers.facts.facts import gather
lazy from checkers.history.builder import load_history

EVENTS_MAX: Final = 4000
DETAIL_SIZE: Final = 300

_LOGGED: Final = re.compile(r":nemesis\s+:(?:invoke|ok|fail|info)\s+:?(\S+)\s*(.*)")
_ENDING: Final = re.compile(r"(?:stop|heal|resume|end|recover|restart|reset|restore|fast)(?:[-_ ](.*))?\Z")
_LASTING: Final = re.compile(r"start|begin|kill|pause|partition|isolate|inject|slow|flaky|crash")


class _Event(NamedTuple):
    moment: Moment
    f: str
    detail: str


def read_faults(history: History, fields: Fields) -> list[Fault] | None:
    """Return the faults in the file of a history; None if the file cannot be read a second time, as a pipe cannot."""
    if history.format is None:
        return []
    try:
        with open_history(Path(history.path), Limits()) as source:
            if history.path.startswith("/dev/") or (source.file and not source.repeats):
                return None
            if history.format == "lab":
                return _of_run(source.path)
            return _paired(islice(_events(source, history.format, fields), EVENTS_MAX))
    except OSError, FormatError:
        return None


def _of_run(path: Path) -> list[Fault]:
    return faults_of_run(gather(load_history(path), None))


def _marked_lines(source: HistoryFile, mark: bytes) -> Iterator[tuple[int, str]]:
    """Yield the lines that contain a word, with their numbers."""
    for first, _, block in source.blocks():
        if mark in block:
            lines = enumerate(block.split(b"\n"), first)
            yield from ((number, line.decode(errors="replace")) for number, line in lines if mark in line)


def _events(source: HistoryFile, kind: str, fields: Fields) -> Iterator[_Event]:
    if kind == "openchaos":
        for number, line in _marked_lines(source, b"fault\t"):
            marker, name, phase, *_ = (*line.split("\t"), "", "")
            if marker == "fault":
                yield _Event(Moment(number), f"{'stop' if phase == 'end' else 'start'}-{name}", "")
    elif kind == "porcupine" and not source.head(1).startswith((b"{", b"[", b";")):
        for number, line in _marked_lines(source, b":nemesis"):
            if match := _LOGGED.search(line):
                yield _Event(Moment(number), match[1], "" if match[2].strip() == "nil" else match[2].strip())
    else:
        for number, event in _objects(source, is_json=kind == "jsonl"):
            names = MemberNames.detect([event], fields)
            if str(names.get(event, "process")).startswith("nemesis"):
                f, value, time = (names.get(event, name) for name in ("f", "value", "time"))
                detail = "" if value is ABSENT or value is None else shown(value, DETAIL_SIZE)
                moment = Moment(number, time if time.__class__ is int else None)
                yield _Event(moment, "fault" if f is ABSENT else str(f), detail)


def _objects(source: HistoryFile, *, is_json: bool) -> Iterator[tuple[int, dict[str, Any]]]:
    """Yield at least the events that mention the nemesis. Only those lines are parsed if each is one whole event."""
    decode = msgspec.json.decode if is_json else edn.parse
    try:
        events = [(number, decode(line)) for number, line in islice(_marked_lines(source, b"nemesis"), EVENTS_MAX)]
    except ValueError, RecursionError:
        events = [(0, None)]
    all_events: Iterable[tuple[int, Any]] = events
    if not all(event.__class__ is dict for _, event in events):
        again = source.again()
        all_events = json_objects.objects(again, lambda _line, _reason: None) if is_json else edn.forms(again)
    return ((number, event if is_json else edn.plain(event)) for number, event in all_events if isinstance(event, dict))


def _paired(events: Iterable[_Event]) -> list[Fault]:
    """Pair events as Jepsen names them: `start-x` with `stop-x`, `kill` with `start`, `pause` with `resume`.

    Jepsen writes each event twice, when it is invoked and when it is done. An event that starts nothing is an instant.
    """
    faults: list[Fault] = []
    open_faults: dict[str, int] = {}
    ended: tuple[str, list[int]] = ("", [])
    for moment, f, detail in events:
        ending = _ENDING.match(f)
        killed = [name for name in open_faults if name.startswith(("kill", "crash"))]
        if f == ended[0]:
            closed = ended[1]
            ended = ("", [])
        elif ending or (f == "start" and killed):
            subject = "pause" if f == "resume" else (ending and ending[1]) or ""
            names = killed if not ending else [name for name in open_faults if subject in name]
            if not subject and ending and "start" in open_faults:
                names = ["start"]
            closed = [open_faults.pop(name) for name in names]
            ended = (f, closed)
        else:
            closed = []
            ended = ("", [])
            if f in open_faults:
                faults[open_faults[f]] = replace(faults[open_faults[f]], detail=shortened(detail, DETAIL_SIZE))
            else:
                is_lasting = _LASTING.match(f) is not None
                if is_lasting:
                    open_faults[f] = len(faults)
                title = "fault" if f == "start" else shortened(f.removeprefix("start-"), 60)
                faults.append(Fault(title, shortened(detail, DETAIL_SIZE), moment, None if is_lasting else moment))
        for place in closed:
            faults[place] = replace(faults[place], end=moment)
    return faults
