"""Reads text logs of Jepsen: history.txt, jepsen.log of all versions, and the logs in Porcupine's test data.

An event is `PROCESS :TYPE :F VALUE`, separated by tabs, followed by an error if there was one. In a log it stands
behind a time, a level and a logger. Lines of other loggers, stack traces and errors over several lines are skipped.
"""

import re
from typing import Final

from checkers.linearizability.formats import edn, jepsen
from checkers.linearizability.formats.calls import RawHistory
from checkers.linearizability.formats.events import is_nemesis
from checkers.linearizability.formats.fields import Fields
from checkers.linearizability.formats.opened_file import HistoryFile
from checkers.linearizability.formats.recording import NUMBER_MAX, TYPE_NUMBER

_LOGGED: Final = re.compile(r"(?:\d[\d-]+[ T][\d:.,]+\S*\s+)?(?:TRACE|DEBUG|INFO|WARN|ERROR|FATAL)\s")
_EVENT: Final = re.compile(
    r"(?:^|.*?\s(?=(?::nemesis|-?\d+)\s))(\S+)\s+:(invoke|ok|fail|info)\b(?:\s+:?(\S+)(?:\s+(.*))?)?\Z"
)
_BROKEN: Final = re.compile(r"(?:.*jepsen\.util\s*\W?\s+|(?=-?\d+\t))([^\s:]\S*)(?:\s+:.*)?\Z")
"""Lines that begin like an event but are none."""
_ORDINARY: Final = re.compile(r"(?m)(?:^|\s)(?::nemesis|-?\d+)\s+:(?:invoke|ok|fail|info)\s+:?\S+")


def is_log(head: str) -> bool:
    """Tell whether a text begins like a log, or contains events of one."""
    return _LOGGED.match(head) is not None or _ORDINARY.search(head) is not None


def read(source: HistoryFile, fields: Fields) -> RawHistory:
    """Read a log. Mistakes in single lines are among the problems of the result."""
    if source.head(1).startswith((b"{", b"[", b";")):
        return jepsen.read(source, fields)
    raw_history = RawHistory(str(source.path), from_jepsen=True, failed_cas="dropped")
    skipped = 0
    for number, line in source.lines():
        if not line.strip():
            continue
        match = _EVENT.match(line)
        if match is not None and (line[0] != "\t" or match[1] == ":nemesis"):
            raw_history.events += 1
            if "jepsen.util" in line[: match.start(1)]:  # Porcupine's tests take a failed cas of these as an answer
                raw_history.failed_cas = "observed"
            _add(raw_history, number, match)
        elif _BROKEN.match(line):
            raw_history.problems.add(
                number,
                "this line is not an event like `0 :invoke :read nil`: the process is a whole number or :nemesis, "
                "the type is :invoke, :ok, :fail or :info",
            )
        else:
            skipped += 1
    if not raw_history.events and not raw_history.problems.reasons:
        raw_history.problems.add(1, "no line is an event like `0 :invoke :read nil`, with tabs between its parts")
    if skipped:
        raw_history.notes.append(f"{skipped} lines are not events, and were skipped")
    jepsen.with_plain_values(raw_history)
    return raw_history


def _add(raw_history: RawHistory, number: int, match: re.Match[str]) -> None:
    name, kind, f, text = match.groups()
    process: int | str = name.lstrip(":")
    if is_nemesis(process):
        return
    if re.fullmatch(r"-?[0-9]{1,19}", name) and abs(int(name)) <= NUMBER_MAX:
        process = int(name)
    elif name[0].isdigit():
        raw_history.problems.add(number, f"the process is a whole number or :nemesis, not {name[:40]!r}")
        return
    if f is None:
        raw_history.problems.add(number, "this line has no :f and no value: it was cut short")
        return
    if text is None:
        raw_history.problems.add(number, "the line ends before its value: it was cut short")
        return
    try:
        value, error_text = edn.first(text)
    except ValueError as error:
        raw_history.problems.add(number, f"the value {text[:60]!r} is not valid EDN ({error})")
        return
    raw_history.add_event(number, process, TYPE_NUMBER[kind], f, value, error=error_text.strip() or None)
