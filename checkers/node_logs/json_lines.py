"""Rewrites a server's JSON log line as a line of text, so that its message is not cut off when a verdict quotes it."""

import json
from collections.abc import Sequence
from datetime import UTC, datetime
from typing import Any, Final

MESSAGE_KEYS: Final = (
    "msg",
    "message",
    "@message",
    "@m",
    "@mt",
    "m",
    "short_message",
    "fields.message",
    "event",
    "log",
)
LEVEL_KEYS: Final = ("level", "severity", "log.level", "levelname", "error_severity", "@level", "@l", "lvl", "l", "s")
TIME_KEYS: Final = ("time", "timestamp", "@timestamp", "@t", "ts", "t", "t.$date", "asctime")
ERROR_KEYS: Final = ("error", "err", "error.message", "err.message", "attr.error", "thrown.message", "exception")
LEVEL_NAMES: Final = {
    "F": "FATAL",
    "E": "ERROR",
    "W": "WARN",
    "I": "INFO",  # MongoDB
    "60": "FATAL",
    "50": "ERROR",
    "40": "WARN",
    "30": "INFO",
    "20": "DEBUG",
    "10": "TRACE",  # pino and Bunyan
}
MAX_LINE_LENGTH: Final = 1 << 16
_MAX_UNIX_SECONDS: Final = 10**11
"""A larger Unix time is in milliseconds."""


def readable_line(line: str) -> str:
    """Rewrite a JSON log line as ``TIME LEVEL message: error {other fields}``.

    A line stays unchanged if it is not a JSON object with a message, or is too long. Lines with the field "t_ns" also
    stay: they come from the lab's own nodes, and are parsed elsewhere.
    """
    if not line.startswith("{") or len(line) > MAX_LINE_LENGTH or '"t_ns"' in line:
        return line
    try:
        return _format_log_fields(_flattened(json.loads(line))) or line
    except ValueError, RecursionError:
        return line


def _format_log_fields(fields: dict[str, Any]) -> str:
    """Return the fields as one line; empty if none of them is a message."""
    message = _pop_text(fields, MESSAGE_KEYS)
    if not message:
        return ""
    if error := _pop_text(fields, ERROR_KEYS):
        message += f": {error}"
    time = _time_text(_pop_text(fields, TIME_KEYS))
    level = _pop_text(fields, LEVEL_KEYS).upper()
    others = json.dumps(fields, ensure_ascii=False) if fields else ""
    text = " ".join(filter(None, (time, LEVEL_NAMES.get(level, level), message, others)))
    return text.encode(errors="replace").decode()  # JSON can escape half a character


def _flattened(record: dict[str, Any]) -> dict[str, Any]:
    """Flatten one level of nesting: {"error": {"message": "x"}} becomes {"error.message": "x"}."""
    fields = {}
    for key, value in record.items():
        if isinstance(value, dict):
            fields.update({f"{key}.{name}": member for name, member in value.items()})
        else:
            fields[key] = value
    return fields


def _pop_text(fields: dict[str, Any], names: Sequence[str]) -> str:
    """Pop the first field in `names` that holds a string or a number, and return it as one line; "" without one. Keys
    are matched case-insensitively."""
    keys = {key.lower(): key for key in fields}
    for name in names:
        if name in keys and isinstance(fields[keys[name]], str | int | float):
            return " ".join(str(fields.pop(keys[name])).split())
    return ""


def _time_text(time: str) -> str:
    """Return a Unix time as a date with the time of day, and any other text as it is."""
    try:
        number = float(time)
        seconds = number if number < _MAX_UNIX_SECONDS else number / 1000
        return datetime.fromtimestamp(seconds, UTC).isoformat(timespec="milliseconds")
    except ValueError, OverflowError, OSError:
        return time
