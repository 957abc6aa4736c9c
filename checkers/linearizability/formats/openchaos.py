"""Reads histories of OpenChaos: `CLIENT OPERATION REQUEST|RESPONSE … SHARDING-KEY TIME …`, separated by tabs.

A dequeue is answered by a line for each message, or by FAILURE if none came; the queue need not have been empty then.
Only the failed dequeue that ends the drain, after the last message of all, counts as an empty queue. Consumers to which
messages are pushed have no requests: their messages may have been dequeued at any time before.
"""

import re
from typing import Any, Final

from checkers.linearizability.formats.calls import UNSET, RawHistory
from checkers.linearizability.formats.fields import Fields
from checkers.linearizability.formats.opened_file import HistoryFile
from checkers.linearizability.formats.recording import FAIL, INFO, INVOKE, OK

_LINE: Final = re.compile(r"(\d+)\t(\w+)\t(REQUEST|RESPONSE|invoke|return)\t(.*)")
_RESULT: Final = {"SUCCESS": OK, "FAILURE": FAIL, "UNKNOWN": INFO}


def is_openchaos(head: str) -> bool:
    """Tell whether a text begins like a history of OpenChaos."""
    lines = (line for line in head.split("\n") if not line.startswith("fault\t"))
    return _LINE.match(next(lines, "")) is not None


def read(source: HistoryFile, _fields: Fields) -> RawHistory:
    """Read a history. Mistakes in single lines are among the problems of the result."""
    raw_history = RawHistory(str(source.path), from_jepsen=True)
    for number, line in source.lines():
        if not line.strip() or line.startswith("fault\t"):
            continue
        match = _LINE.fullmatch(line)
        if match is None:
            raw_history.problems.add(
                number, "not a line of OpenChaos: CLIENT, OPERATION, REQUEST or RESPONSE, between tabs"
            )
            continue
        raw_history.events += 1
        client = int(match[1])
        f = match[2]
        parts = match[4].split("\t")
        if match[3] in ("REQUEST", "invoke"):
            value, key = (*parts, "null")[:2] if match[3] == "REQUEST" else (parts[0], "null")
            raw_history.add_event(number, client, INVOKE, f, _value(value), key=_value(key), time=_time(parts[2:3]))
            continue
        kind = _RESULT.get(parts[0])
        if kind is None or len(parts) < 2:
            raw_history.problems.add(number, f"the result is SUCCESS, FAILURE or UNKNOWN, not {parts[0][:40]!r}")
            continue
        key = _value(parts[2]) if match[3] == "RESPONSE" and len(parts) > 2 else None
        if f == "dequeue" and kind == OK:
            raw_history.add_message(number, client, f, _value(parts[1]), key, _time(parts[3:4]))
        else:
            raw_history.add_event(number, client, kind, f, _value(parts[1]), key=key, time=_time(parts[3:4]))
    _settle(raw_history)
    return raw_history


def _value(text: str) -> Any:
    """Return a value as it was written; lists are those of Java's `toString`."""
    if text == "null":
        return None
    if text.startswith("[") and text.endswith("]"):
        return [_value(item) for item in text[1:-1].split(", ")] if text != "[]" else []
    return int(text) if re.fullmatch(r"-?(0|[1-9]\d{0,17})", text) else text


def _time(parts: list[str]) -> int | None:
    """Return the timestamp of a line in milliseconds, or None if it is missing or not a number.

    `parts` is a slice of the line's columns: it holds the column of the timestamp, or nothing if the line is too short.
    """
    return int(parts[0]) if parts and re.fullmatch(r"[0-9]{1,18}", parts[0]) else None


def _settle(raw_history: RawHistory) -> None:
    """Take only those failed dequeues for "the queue was empty" that came after the last message."""
    last_message = max(
        (call.completed for call in raw_history.calls if call.f == "enqueue" or call.kind == OK), default=-1
    )
    emptied = 0
    for call in raw_history.calls:
        if call.f == "dequeue" and call.kind == FAIL:
            if call.invoked > last_message:
                call.kind = OK
                call.result = None
                emptied = emptied + 1
            else:
                call.error = "nothing came"
                call.result = UNSET
    if emptied:
        raw_history.notes.append(
            f"{emptied} dequeues after the last message found nothing, which is taken for an empty queue"
        )
    raw_history.calls.sort(key=lambda call: call.invoked)
