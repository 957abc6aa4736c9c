"""Reads a history in brokerlab's JSON-lines format quickly: one event per line, any `index` counting the lines from 0.

It reads blocks of lines: regular ones become columns at once, others typed structures, never one dict for each event.
If the decoder refuses a block, its lines are decoded one by one, so that a message can name the line.
"""

from itertools import compress
from operator import attrgetter
from typing import Any, Final, Literal

import msgspec

from checkers.linearizability.formats.decimals import decimal
from checkers.linearizability.formats.edn_to_json import Irregular
from checkers.linearizability.formats.line_scanner import SCAN, Scan
from checkers.linearizability.formats.opened_file import HistoryFile, not_utf8
from checkers.linearizability.formats.recording import NEMESIS, NUMBER_MAX, TYPE_NUMBER, Block, Recorder, Recording


class Line(msgspec.Struct, gc=False, forbid_unknown_fields=True):
    """One line. `origin` is the index that the event had in the history which this one was cut from."""

    process: int | str
    type: Literal["invoke", "ok", "fail", "info"]
    f: str
    value: Any = msgspec.UNSET
    index: int | None = None
    key: int | str | None = None
    time: int | None = None
    error: Any = None
    origin: int | None = None


class OpenLine(Line, gc=False, forbid_unknown_fields=False):
    """A line that may have members that the format does not know."""


_INDEX = attrgetter("index")
_PROCESS = attrgetter("process")
_TYPE = attrgetter("type")
_F = attrgetter("f")
_VALUE = attrgetter("value")
_TIME = attrgetter("time")
_ERROR = attrgetter("error")
_KEY = attrgetter("key")

FIELDS: Final = ("index", *(field.name for field in msgspec.structs.fields(Line) if field.name != "index"))


def read(source: HistoryFile, *, unknown_fields: bool = False, scan: Scan | None = SCAN) -> Recording:
    """Read a history. `unknown_fields` ignores members that the format does not have instead of refusing them.

    `scan` reads the regular blocks; without it the decoder reads all, with the same result. Raises `FormatError` or
    `Irregular` if a line is damaged or out of order.
    """
    kind = OpenLine if unknown_fields else Line
    decoder: msgspec.json.Decoder[Line] = msgspec.json.Decoder(kind, float_hook=decimal)
    recorder = Recorder(source)
    for first, count, block in source.blocks():
        if not recorder.events:
            recorder.indexed = _has_index(block)
        first_index = recorder.events if recorder.indexed else ~recorder.events
        scanned = scan(block, first_index, unknown_fields) if scan is not None else None
        if scanned is not None and scanned.events == count:
            recorder.take_scanned(scanned, first)
        else:
            lines, numbers = decode_block(source, first, count, block, decoder)
            recorder.take(_block(recorder, lines, numbers))
    return recorder.recording()


def _has_index(block: bytes) -> bool:
    """Tell whether the first line of a block has an index; reading it tells what is wrong with a damaged one."""
    try:
        event = msgspec.json.decode(block.lstrip().partition(b"\n")[0], type=dict[str, msgspec.Raw])
    except ValueError, RecursionError:
        return True
    return "index" in event


def decode_block[Decoded](
    source: HistoryFile, first: int, count: int, block: bytes, decoder: msgspec.json.Decoder[Decoded]
) -> tuple[list[Decoded], range | list[int]]:
    """Return the decoded lines of a block and their numbers. Raises `FormatError` at the first damaged line."""
    try:
        lines = decoder.decode_lines(block)
    except msgspec.MsgspecError, RecursionError:
        lines = []
    return (lines, range(first, first + count)) if len(lines) == count else _one_by_one(source, first, block, decoder)


def _one_by_one[Decoded](
    source: HistoryFile, first: int, block: bytes, decoder: msgspec.json.Decoder[Decoded]
) -> tuple[list[Decoded], list[int]]:
    decoded: list[Decoded] = []
    numbers: list[int] = []
    for number, line in enumerate(block.split(b"\n"), first):
        if not line.strip():
            continue
        try:
            decoded.append(decoder.decode(line))
        except RecursionError:
            raise source.error(number, "a value is nested too deeply") from None
        except msgspec.ValidationError as error:
            raise source.error(number, f"not an event of a history: {_plain(str(error))}") from None
        except msgspec.DecodeError as error:
            raise source.error(number, _no_json(line, str(error), last=not block.endswith(b"\n"))) from None
        numbers.append(number)
    return decoded, numbers


def _plain(reason: str) -> str:
    if reason.startswith("Object contains unknown field"):
        return f"{reason}; an event has {', '.join(FIELDS)}; --unknown-fields ignores others"
    return reason


def _no_json(line: bytes, reason: str, *, last: bool) -> str:
    try:
        line.decode()
    except UnicodeDecodeError as error:
        return not_utf8(error)
    if last and "truncated" in reason:
        return "the file ends in the middle of this line: it was cut short; copy it again"
    reason = reason.removeprefix("JSON is malformed: ")
    return f"not JSON ({reason}): each line of this format is one JSON object; --format names another format"


def _block(recorder: Recorder, lines: list[Line], numbers: range | list[int]) -> Block:
    count = len(lines)
    indexes = list(range(recorder.events, recorder.events + count))
    if list(map(_INDEX, lines)) != (indexes if recorder.indexed else [None] * count):
        raise Irregular
    recorder.events += count
    processes: list[Any] = list(map(_PROCESS, lines))
    if set(map(type, processes)) != {int}:
        names = {process for process in processes if process.__class__ is str}
        if not all(name == NEMESIS or name.startswith("nemesis/") for name in names):
            raise Irregular
        clients = [process.__class__ is int for process in processes]
        lines = list(compress(lines, clients))
        numbers = list(compress(numbers, clients))
        processes = list(compress(processes, clients))
        indexes = list(compress(indexes, clients))
    times: list[Any] = list(map(_TIME, lines))
    if None in times:
        times = [index if time is None else time for index, time in zip(indexes, times, strict=True)]
    recorder.clock = recorder.clock or times != indexes
    if processes and not all(-NUMBER_MAX <= min(column) <= max(column) <= NUMBER_MAX for column in (processes, times)):
        raise Irregular
    errors = list(map(_ERROR, lines))
    return Block(
        lines=numbers,
        processes=processes,
        types=bytes(map(TYPE_NUMBER.__getitem__, map(_TYPE, lines))),
        functions=list(map(_F, lines)),
        values=list(map(_VALUE, lines)),
        keys=list(map(_KEY, lines)),
        times=times,
        errors=()
        if errors.count(None) == len(errors)
        else [at for at, error in enumerate(errors) if error is not None],
    )
