"""Yields the JSON objects of a history file in any layout: one per line, in one array, or spread over many lines."""

import json
from collections.abc import Callable, Iterator
from typing import Any, Final

import msgspec

from checkers.linearizability.formats.calls import value_text
from checkers.linearizability.formats.decimals import decimal
from checkers.linearizability.formats.opened_file import HistoryFile, not_utf8

Object = dict[str, Any]
AddProblem = Callable[[int, str], None]
"""Takes a line and what is wrong with it; reading goes on."""

CUT: Final = "it was cut short; copy it again"


def objects(source: HistoryFile, tell: AddProblem) -> Iterator[tuple[int, Object]]:
    """Yield (line, object). Raises `FormatError` where nothing after a mistake can be trusted."""
    head = source.head().lstrip()
    values = _document(source) if head.startswith(b"[") or _is_spread(head) else _lines(source, tell)
    for line, value in values:
        if value.__class__ is dict:
            yield line, value
        else:
            tell(line, f"not an event of a history: an object is needed, not {value_text(value)}")


def _is_spread(head: bytes) -> bool:
    """Tell whether the first object is printed over several lines."""
    line, line_end, following = head.partition(b"\n")
    return bool(line_end and following.strip()) and line.rstrip().endswith((b"{", b",", b"["))


def _lines(source: HistoryFile, tell: AddProblem) -> Iterator[tuple[int, Any]]:
    decoder: msgspec.json.Decoder[Any] = msgspec.json.Decoder(float_hook=decimal)
    for first, count, block in source.blocks():
        try:
            decoded = decoder.decode_lines(block)
        except ValueError, RecursionError:
            decoded = []
        if len(decoded) == count:
            yield from enumerate(decoded, first)
            continue
        for number, line in enumerate(block.split(b"\n"), first):
            if not line.strip():
                continue
            try:
                yield number, decoder.decode(line)
            except RecursionError:
                tell(number, "a value is nested too deeply")
            except ValueError as error:
                tell(number, _no_json(line, str(error), last=not block.endswith(b"\n")))


def _no_json(line: bytes, reason: str, *, last: bool) -> str:
    try:
        line.decode()
    except UnicodeDecodeError as error:
        return not_utf8(error)
    if last and "truncated" in reason:
        return f"the file ends in the middle of this line: {CUT}"
    reason = reason.removeprefix("JSON is malformed: ")
    return f"not JSON ({reason}): each line of this format is one JSON object; --format names another format"


def _document(source: HistoryFile) -> Iterator[tuple[int, Any]]:
    """Yield the values of arrays, and of objects that are printed over many lines. The whole text is in memory."""
    text = _text(source)
    decoder = json.JSONDecoder(parse_float=decimal, parse_constant=_no_number, object_pairs_hook=_once)
    at = counted_to = 0
    line = 1
    in_array = False
    while True:
        while at < len(text) and (text[at].isspace() or (text[at] == "," and in_array)):
            at += 1
        line += text.count("\n", counted_to, at)
        counted_to = at
        if at == len(text):
            if in_array:
                raise source.error(line, f"the file ends inside an array: {CUT}")
            return
        if (text[at] == "[") is not in_array and text[at] in "[]":
            in_array = not in_array
            at = at + 1
            continue
        try:
            value, at = decoder.raw_decode(text, at)
        except json.JSONDecodeError as error:
            if error.pos >= len(text.rstrip()):
                raise source.error(line, f"the file ends inside what begins here: {CUT}") from None
            raise source.error(error.lineno, f"not JSON ({error.msg})") from None
        except (RecursionError, ValueError) as error:
            reason = "a value is nested too deeply" if isinstance(error, RecursionError) else f"not JSON ({error})"
            raise source.error(line, reason) from None
        yield from ((line, event) for event in _unwrapped(value))


def _text(source: HistoryFile) -> str:
    parts: list[bytes] = []
    held = 0
    for piece in source.pieces():
        parts.append(piece)
        held += len(piece)
        if held > source.limits.line:
            raise source.error(1, f"{source.too_long('document')}; what is longer is read with one event a line")
    try:
        return b"".join(parts).decode()
    except UnicodeDecodeError as error:
        raise source.error(error.object[: error.start].count(b"\n") + 1, not_utf8(error)) from None


def _unwrapped(document: Any) -> list[Any]:
    """Return an event as a list, or the events of the only list in an object around them."""
    if document.__class__ is not dict or {"type", "process", "f", "op", "Input", "value"} & document.keys():
        return [document]
    lists = [value for value in document.values() if value.__class__ is list and value and value[0].__class__ is dict]
    return lists[0] if len(lists) == 1 else [document]


def _no_number(name: str) -> Any:
    raise ValueError(f"{name} is not a number")


def _once(pairs: list[tuple[str, Any]]) -> Object:
    members = dict(pairs)
    if len(members) < len(pairs):
        names = [name for name, _ in pairs]
        raise ValueError(f"an object with {next(name for name in names if names.count(name) > 1)!r} twice")
    return members
