"""Detects the format of a producer's or consumer's log: CSV or JSON, where its header is, and which columns it has."""

import contextlib
import csv
import io
import json
import re
import shlex
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, Final

import msgspec

from checkers.log_comparison.log_text import LINE_MAX, LogError, LogText, new_file, wrong_encoding_text
from checkers.log_comparison.other_lines import is_frame, is_id_list, normalized, write_id_list
from checkers.text.decoding import REPLACEMENT

DELIMITERS: Final = ",;\t|"
HEADER_WITHIN: Final = 50
"""The header of a CSV file is searched in so many lines; lines above it are titles."""

SAMPLE: Final = 2000
"""How many rows are read to find out what a column holds."""

_ASSIGNMENT: Final = '"?( ?(=|:|：) *|[[(])[[(]?["\']?'
"""What stands between the name of an id and the id in free text, as an extended regular expression."""
_ID_ENDS: Final = "],;)}\"'"
"""The characters that end an id in free text, beside blanks."""
_WIDE_ID_ENDS: Final = "，；）。】、」\N{IDEOGRAPHIC SPACE}"
"""Those of Chinese text. They have several bytes, so the command turns them into blanks first."""

TIMES: Final = (
    "time", "timestamp", "ts", "datetime", "date", "at", "when", "time_ms", "timestamp_ms", "logged_at", "created_at",
    "sent_at", "seen_at", "received_at", "consumed_at", "produced_at", "send_time", "sent_time", "seen_time",
    "receive_time", "consume_time", "born_timestamp", "store_timestamp",
)  # fmt: skip
PARTITIONS: Final = ("partition", "partition_id", "queue", "queue_id", "shard", "shard_id")
BROKERS: Final = ("broker_name", "broker", "broker_addr", "broker_address", "store_host", "broker_id")
TOPICS: Final = ("topic", "topic_name")
_SCOPE: Final = re.compile(r"(?:.*(?:topic|cluster|vhost|virtualhost)|(?:nats|jet|redis)?stream)(?:name)?|clusterid")
"""Matches the normalised names of further columns that tell partitions with one number apart."""
GROUPS: Final = ("group", "consumer_group", "group_id", "group_name", "subscription")
EVENTS: Final = ("event", "event_name", "event_type", "name", "type", "kind", "action", "op", "msg", "message")
"""Columns that may say what a line reports."""


@dataclass(frozen=True, slots=True)
class Log:
    """A log and its columns.

    `names` are the columns of a CSV file in order, or the members of the first JSON objects; `samples` has the first
    values of each. `skip` counts the lines of a CSV file up to its header.
    """

    text: LogText
    kind: str
    """`csv`, `lines` (one JSON object a line), `array` (a JSON array) or `stream` (JSON objects over several lines)."""
    names: Sequence[str] = ()
    samples: Mapping[str, Sequence[Any]] = field(default_factory=dict)
    delimiter: str = ","
    skip: int = 0
    remarks: tuple[str, ...] = ()
    """What was assumed about the lines of the log, for the notes of the result."""
    has_header: bool = True
    """False for a list of bare ids, whose column has the name that the user gave."""
    numbers_files: bool = False
    """Whether each row ends in a further cell, which counts the headers above it: the joined file that it is from."""

    @property
    def name(self) -> str:
        """Return the path as the user typed it."""
        return self.text.name

    def find_column(self, name: str) -> str | None:
        """Return the column `name`, ignoring case, blanks, `_` and `-`; None if there is none, or if several match.

        A dotted name such as `message.id` is a member of a JSON object inside the line.
        """
        if name in self.names:
            return name
        similar = [column for column in self.names if normalized(column) == normalized(name)]
        if len(similar) == 1:
            return similar[0]
        head, dot, tail = name.partition(".")
        is_nested = self.kind != "csv" and dot and head in self.names and tail
        return name if is_nested else None

    def first_column_of(self, names: Iterable[str]) -> str | None:
        """Return the column for the first of `names` that the log has; None if it has none of them."""
        return next((column for name in names if (column := self.find_column(name)) is not None), None)

    def scope_columns(self) -> list[str]:
        """Return the columns, and the members of their objects, that name a cluster, a virtual host or a topic."""
        members = [
            f"{column}.{member}"
            for column in self.names
            for value in self.sample(column)
            if isinstance(value, dict)
            for member in value
            if member.isidentifier()
        ]
        names = dict.fromkeys((*self.names, *members))
        return sorted(name for name in names if _SCOPE.fullmatch(normalized(name.rpartition(".")[2])))

    def event_columns(self, keys: Sequence[str]) -> list[str]:
        """Return the columns other than `keys` that may name the event of a line, the most likely one first."""
        return [column for name in EVENTS if (column := self.find_column(name)) is not None and column not in keys]

    def sample(self, column: str) -> list[Any]:
        """Return the first values of a column that are not empty."""
        head, _, tail = column.partition(".") if column not in self.samples else (column, "", "")
        values: Iterable[Any] = self.samples.get(head, ())
        for part in tail.split(".") if tail else ():
            values = [value.get(part) for value in values if isinstance(value, dict)]
        return [value for value in values if value not in (None, "")]


def detect_format(text: LogText, keys: Sequence[str], folder: Path) -> Log:
    """Return the format and the columns of a log.

    The header of a CSV file is the first row that has all columns of `keys`. A list of bare ids is copied to `folder`
    as CSV. Only a log that holds nothing has no columns: one that is not understood must not count as empty. Raises
    LogError.
    """
    start = text.head.lstrip("\ufeff \t\r\n")
    if text.whole and re.fullmatch(r"\s*(\[\s*\]\s*)?", start):
        return Log(text, "csv")
    if len(keys) == 1 and '{"' not in start and is_id_list(_complete_lines(text)[:SAMPLE], keys[0]):
        return _id_list_log(text, keys[0], folder)
    log = _json_log(text, start) if start[:1] in ("{", "[") else None
    if log is None or not log.names:  # lines of text and titles may begin with a bracket too
        if re.match(r'\[?\s*\{\s*"', start) or not start.strip():
            raise LogError(
                f"{text.name}: no whole JSON object or CSV header begins it; a line may have {LINE_MAX >> 20} MiB"
            )
        log = _csv_log(text, keys)
    if not any(log.names):
        raise LogError(f"{text.name} is neither CSV with a header nor JSON objects")
    return log


def _id_command_text(log: Log, key: str) -> str | None:
    """Return an error text with a shell command that extracts the ids from free text; None if the log is none.

    Free text is what a program prints for people. Each id follows its name there, in any case of letters: `msgId=7F01`,
    `MsgId[7F01]`, `msg_id: '7F01'`, or `"msgId":"7F01"` in a piece of JSON.
    """
    if log.kind != "csv" or not (letters := re.sub(r"[\s_-]", "", key)):
        return None
    spelling = "[_-]?".join(map(re.escape, letters))
    assignment = _ASSIGNMENT.replace("[[(]", r"[\[(]")  # as Python writes it
    flags = re.MULTILINE | re.IGNORECASE | re.ASCII
    match = re.search(rf"(?:^|[^\w.-])({spelling}){assignment}[^\s{re.escape(_ID_ENDS)}]", log.text.head, flags)
    if match is None:
        return None
    before_id = re.sub(r"([][\\.^$*+?(){}|/])", r"\\\1", match[1]) + _ASSIGNMENT
    commands = [
        f"cat {shlex.quote(log.name)}",
        *log.text.filters,
        f"sed -E 's/{'|'.join(_WIDE_ID_ENDS)}/ /g'",
        *(["grep -a SEND_OK"] if "SEND_OK" in log.text.head else []),
        f"grep -aioE {shlex.quote(f'(^|[^[:alnum:]_.-]){before_id}[^{_ID_ENDS}[:space:]]+')}",  # -o: each id of a line
        f"sed -E {shlex.quote(f's/^.?{before_id}//I')}",
    ]
    id_log = shlex.quote(f"{Path(log.name).stem}-ids.csv")
    command = f"(export LC_ALL=C; echo {shlex.quote(key)}; {' | '.join(commands)}) > {id_log}"
    return f"{log.name} has lines of text instead of columns; this command writes their ids to a log: {command}"


def missing_column_text(log: Log, name: str) -> str:
    """Return the error text for a column that a log does not have, with what the user can do."""
    if command := _id_command_text(log, name):
        return command
    if (foreign := log.text.head[:-1].find(REPLACEMENT)) >= 0:  # the head may end within a character
        line = log.text.head.count("\n", 0, foreign) + 1
        return f"{log.name}, line {line}: {wrong_encoding_text('utf-8')}"
    columns = [column for column in log.names if column]
    problem = f"{log.name} has no column {name!r}"
    if log.kind == "csv" and any(re.match(r"\d", column) for column in columns):
        return f"{problem}, and seems to have no header: put a line with the names of its columns above the others"
    if "records_consumed" in log.sample("name"):
        return f"{problem}: Kafka's verifiable consumer prints the messages only with --verbose"
    is_list = log.kind == "csv" and len(log.names) == 1
    if_bare = f". If that line is an id, put the line {name!r} above it" if is_list else ""
    return f"{problem}; it has {', '.join(columns)[:400] or 'none'}{if_bare}"


def _complete_lines(text: LogText) -> list[str]:
    """Return the lines that the head of a log holds as a whole."""
    lines = text.head.split("\n")
    return lines if text.whole else lines[:-1]


def _id_list_log(text: LogText, key: str, folder: Path) -> Log:
    copy = new_file(folder, ".csv")
    left_out = write_id_list(text, key, copy)
    remarks = ["it has no header, so each line is an id"]
    remarks += [f"{left_out} remarks of tools are not messages"] if left_out else []
    return Log(replace(text, path=copy), "csv", (key, ""), remarks=tuple(remarks), has_header=False)


def _json_log(text: LogText, start: str) -> Log:
    if start[0] == "[":
        return _log_of_rows(text, "array", _first_values(start[1:]))
    if _json_objects([start.partition("\n")[0]]):
        return _json_lines_log(text)
    return _log_of_rows(text, "stream", _first_values(start))


def _json_lines_log(text: LogText) -> Log:
    return _log_of_rows(text, "lines", _json_objects(_complete_lines(text))[:SAMPLE])


def _json_objects(lines: Iterable[str]) -> list[Any]:
    """Return the objects of those lines that are one."""
    objects = []
    for line in lines:
        with contextlib.suppress(msgspec.DecodeError, RecursionError):
            objects.append(msgspec.json.decode(line.lstrip("\ufeff"), type=dict))
    return objects


def _log_of_rows(text: LogText, kind: str, rows: Iterable[Any]) -> Log:
    names: dict[str, list[Any]] = {}
    for row in rows:
        for name, value in row.items() if isinstance(row, dict) else ():
            names.setdefault(name, []).append(value)
    return Log(text, kind, tuple(names), names)


def _first_values(text: str) -> list[Any]:
    """Return the first JSON values of an array or a stream; the text may end in the middle of a value."""
    decoder = json.JSONDecoder()
    position = 0
    values: list[Any] = []
    while len(values) < SAMPLE:
        while position < len(text) and text[position] in " \t\r\n,":
            position += 1
        try:
            value, position = decoder.raw_decode(text, position)
        except ValueError, RecursionError:
            break
        values.append(value)
    return values


def _csv_log(text: LogText, keys: Sequence[str]) -> Log:
    """Return a CSV log. Its delimiter is the one with which a row has all `keys`; first as typed, then normalised."""
    guesses = [(delimiter, *_first_rows(text, delimiter)) for delimiter in DELIMITERS]
    for normalize in (str, normalized):
        header = {normalize(key) for key in keys}
        for delimiter, rows, ends in guesses:
            for number, row in enumerate(rows[:HEADER_WITHIN]):
                cells = [cell.strip("\ufeff\xa0 ") for cell in row]
                if header <= {normalize(cell) for cell in cells}:
                    return _log_below_header(text, delimiter, cells, rows[number + 1 :], ends[number])
    if (among_text := _json_lines_log(text)).names:
        return among_text
    # No row has the keys: take the row with most cells for the header, so that the error can list its columns.
    delimiter, rows, ends = max(guesses, key=lambda guess: max(map(len, guess[1][:HEADER_WITHIN]), default=0))
    if not rows:
        return Log(text, "csv")
    number = max(
        range(min(len(rows), HEADER_WITHIN)), key=lambda row: len([cell for cell in rows[row] if cell.strip()])
    )
    cells = list(dict.fromkeys(cell.strip() for cell in rows[number]))
    return _log_below_header(text, delimiter, cells, rows[number + 1 :], ends[number])


def _first_rows(text: LogText, delimiter: str) -> tuple[list[list[str]], list[int]]:
    """Return the first rows, and for each the number of the line that it ends at."""
    csv.field_size_limit(LINE_MAX)
    reader = csv.reader(io.StringIO(text.head, newline=""), delimiter=delimiter)
    rows = []
    ends = []
    try:
        for row in reader:
            rows.append(row)
            ends.append(reader.line_num)
            if len(rows) > SAMPLE:
                break
    except csv.Error:
        pass  # loading the whole file reports the damage with its line
    if rows and not text.whole and len(rows) <= SAMPLE:
        rows.pop()
    return rows, ends


def _log_below_header(text: LogText, delimiter: str, header: list[str], rows: list[list[str]], skip: int) -> Log:
    duplicates = sorted({name for name in header if name and header.count(name) > 1})
    if duplicates:
        raise LogError(f"{text.name} has more than one column {duplicates[0]!r}: give each a name of its own")
    rows = [row for row in rows if not is_frame(row, header)]
    samples = {name: [row[column] for row in rows if column < len(row)] for column, name in enumerate(header) if name}
    return Log(text, "csv", tuple(header), samples, delimiter, skip)
