"""Loads a producer's and a consumer's log into DuckDB tables for comparing them, with a memory limit and spill to disk.

A table has a row for each message in the log, in the order of the lines: the id `k`, the `topic`, the `broker`, the
partition `part`, the consumer group `grp`, the time `t` in microseconds since 1970, and `ok`, which says whether the
message was acknowledged (null if its status may mean either).
"""

import csv
import itertools
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Final

import duckdb

from checkers.log_comparison.id_lists import expand_lists
from checkers.log_comparison.log_format import Log
from checkers.log_comparison.log_text import LINE_MAX, LogError, new_file, wrong_encoding_text
from checkers.log_comparison.other_lines import bare_name, is_frame, write_json_lines
from checkers.log_comparison.similar_ids import FOLDED
from checkers.log_comparison.statuses import Status, StatusKind
from checkers.log_comparison.timestamps import DateOrder, TimeFormat, detect_time_format
from checkers.text.escaping import clipped, visible

STATUSES_MAX: Final = 8
"""A column with more different values than this is no status."""
OTHER_EVENTS_MAX: Final = 1000
"""Lines of further events without an id count as messages without an id."""

KEY_SEPARATOR: Final = "\x1f"
"""Stands between the columns of an id that consists of several."""
CELL_MAX: Final = 1 << 16
"""A copy of a CSV log keeps so many characters of a cell, since the database scans only lines of a limited size."""
BLANKS: Final = " \xa0\ufeff"


@dataclass(frozen=True, slots=True)
class LogColumns:
    """The names of the columns that are read from a log; None for one that the log does not have."""

    keys: tuple[str, ...]
    time: str | None = None
    partition: tuple[str, ...] = ()
    status: Status | None = None
    topic: str | None = None
    broker: str | None = None
    group: str | None = None
    scope: tuple[str, ...] = ()
    """The further columns that belong to the name of a partition, such as the cluster."""


@dataclass(frozen=True, slots=True)
class LogTable:
    """A log that was loaded: where its rows came from, how many there are, and how its times are written."""

    log: Log
    columns: LogColumns
    rows: int
    without_key: int
    without_time: int
    time_format: TimeFormat
    in_time_order: bool
    varied: frozenset[str]
    """Those of the columns `scope`, `topic`, `broker` and `part` that have several values."""

    @property
    def timed(self) -> bool:
        """Tell whether every row has a readable time."""
        return self.time_format.sql is not None and self.rows > 0 and not self.without_time


def connect(folder: Path, memory_mb: int) -> duckdb.DuckDBPyConnection:
    """Open a database in memory that spills to `folder` beyond its limit, and that downloads no extensions."""
    database = duckdb.connect(
        config={
            "memory_limit": f"{memory_mb}MB", "temp_directory": str(folder),
            "autoinstall_known_extensions": "false", "autoload_known_extensions": "false",
        }
    )  # fmt: skip
    database.execute("SET TimeZone = 'UTC'")
    return database


def load_logs(
    database: duckdb.DuckDBPyConnection,
    logs: Sequence[Log],
    columns: Sequence[LogColumns],
    order: DateOrder | None,
    folder: Path,
    *,
    alike: bool,
) -> list[LogTable]:
    """Load the producer's and the consumer's log into the tables `sent` and `seen`.

    With `alike`, similar spellings of an id become one id. `order` says how dates like 01/02/2026 are read. A file
    that the database cannot scan is first copied to `folder`. Raises LogError for a damaged line.
    """
    loaded = {}
    for table, log, log_columns in zip(("sent", "seen"), logs, columns, strict=True):
        try:
            if log.kind == "csv" and log.names and log.has_header and _may_have_frame(database, log, log_columns):
                raise _IrregularError
            loaded[table] = _load(database, table, log, log_columns, order, alike)
        except _IrregularError:
            is_csv = log.kind == "csv"
            copy = (
                write_regular_csv(log, log_columns.keys, folder) if is_csv else _without_text(log, log_columns, folder)
            )
            try:
                loaded[table] = _load(database, table, copy, log_columns, order, alike)
            except _IrregularError as error:
                raise LogError(f"{log.name}{error}") from None
    expand_lists(database, several_keys=len(columns[0].keys) > 1, alike=alike)
    return [_counted(database, table, *how_read) for table, how_read in loaded.items()]


def _may_have_frame(database: duckdb.DuckDBPyConnection, log: Log, columns: LogColumns) -> bool:
    """Tell quickly whether some row of a CSV log has no ordinary id, so that `is_frame` must look at each row."""
    names = "|".join(re.escape(name) for name in log.names if name)
    key = f"coalesce({_column_sql(log, columns.keys[0])}, '')"
    query = f"SELECT count(*) FROM {{}} WHERE regexp_full_match({key}, ?)"
    return bool(_scan(database, log, query, [rf"(?i)[\W_]*({names}|\d+ (row|行).*)?\W*"])[0])


def _without_text(log: Log, columns: LogColumns, folder: Path) -> Log:
    """Copy a log of JSON lines to `folder` without its lines of text, and return that log."""
    copy = new_file(folder, ".jsonl")
    remark = f"{write_json_lines(log.text, columns.keys, copy)} lines of text are not messages"
    return replace(log, text=replace(log.text, path=copy), remarks=(*log.remarks, remark))


def _load(
    database: duckdb.DuckDBPyConnection, table: str, log: Log, columns: LogColumns, order: DateOrder | None, alike: bool
) -> tuple[Log, LogColumns, TimeFormat]:
    """Fill a table, and return how the log was read."""
    texts = ", ".join(f"{name} VARCHAR" for name in ("k", "topic", "broker", "grp", "part", "scope"))
    database.execute(f"CREATE OR REPLACE TABLE {table} ({texts}, t BIGINT, ok BOOLEAN, file INTEGER)")
    time_format = TimeFormat(None, problem="does not exist")
    if columns.time is not None:
        time_column = _column_sql(log, columns.time)
        time_format = detect_time_format(
            log.sample(columns.time),
            order,
            lambda separator: _largest_date_parts(database, log, time_column, separator),
        )
    if log.names:
        key = _key_sql(log, columns, alike=alike)
        names = (columns.topic, columns.broker, columns.group)
        places = [f"nullif({_column_sql(log, name)}, '')" if name else "NULL" for name in names]
        places.append("||'/'||".join(f"nullif({_column_sql(log, name)}, '')" for name in columns.partition) or "NULL")
        scope = ", ".join(f"nullif({_column_sql(log, name)}, '')" for name in columns.scope)
        places.append(f"nullif(concat_ws('/', {scope}), '')" if scope else "NULL")
        time = (
            "NULL" if time_format.sql is None else time_format.sql.replace("{}", _column_sql(log, columns.time or ""))
        )
        values = ", ".join([key, *places, time, _acknowledged_sql(log, columns), "file" if log.numbers_files else "0"])
        insert = f"INSERT INTO {table} SELECT {values} FROM {{}}"
        _scan(database, log, insert)
        if _fetch_row(database, f"SELECT count(*) FROM {table} WHERE k IS NULL")[0]:
            is_other, parameters, log = _other_rows(database, log, columns)
            if is_other:
                database.execute(f"DELETE FROM {table}")
                _scan(database, log, f"{insert} WHERE ({key} IS NULL AND ({is_other})) IS NOT true", parameters)
    if (
        columns.status is not None
        and columns.status.kind is StatusKind.WORDS
        and not _is_status(database, table, log, columns)
    ):
        database.execute(f"UPDATE {table} SET ok = true")
        columns = replace(columns, status=None)
    (failed,) = _fetch_row(database, f"DELETE FROM {table} WHERE k IS NULL AND NOT ok")
    if failed:
        log = replace(
            log, remarks=(*log.remarks, f"{failed} lines without an id and not acknowledged are not messages")
        )
    return log, columns, time_format


def _counted(
    database: duckdb.DuckDBPyConnection, table: str, log: Log, columns: LogColumns, time_format: TimeFormat
) -> LogTable:
    roles = ("scope", "topic", "broker", "part")
    differ = ", ".join(f"min({role}) < max({role})" for role in roles)
    rows, with_key, with_time, *varied = _fetch_row(
        database, f"SELECT count(*), count(k), count(t), {differ} FROM {table}"
    )
    is_ordered = "SELECT coalesce(bool_and(t >= before), true) FROM (SELECT t, lag(t) OVER () AS before FROM {})"
    return LogTable(
        log, columns, rows, rows - with_key, rows - with_time, time_format,
        bool(with_time and _fetch_row(database, is_ordered.format(table))[0]),
        frozenset(itertools.compress(roles, varied)),
    )  # fmt: skip


def _key_sql(log: Log, columns: LogColumns, *, alike: bool = False) -> str:
    """Return the id of a message as an SQL expression; with `alike`, normalised so that similar ids are equal."""
    keys = [f"nullif({_column_sql(log, key)}, '')" for key in columns.keys]
    if alike:
        keys = [FOLDED.replace("{}", key) for key in keys]
    return keys[0] if len(keys) == 1 else "||".join(f"{key}||{_sql_text(KEY_SEPARATOR)}" for key in keys)


def _other_rows(database: duckdb.DuckDBPyConnection, log: Log, columns: LogColumns) -> tuple[str, list[Any], Log]:
    """Return the SQL condition under which a row without an id is no message, its parameters, and the log with a
    remark about it.

    These are lines of an event that never has an id, such as the start of the program. The condition is empty if there
    are no such rows.
    """
    tells_success = columns.status is not None and columns.status.kind is not StatusKind.FAILURE
    for column in log.event_columns(columns.keys):
        event = f"nullif({_column_sql(log, column)}, '')"
        key = _key_sql(log, columns)
        is_acknowledged = _acknowledged_sql(log, columns) if tells_success else "false"
        events = f"SELECT {event} AS e, count({key}) AS ids, bool_or({is_acknowledged}) AS ok FROM {{}} GROUP BY e"
        of_messages, messages, unnamed, others = _scan(
            database, log,
            f"SELECT count(*) FILTER (ids > 0), sum(ids), count(*) FILTER (ids > 0 AND e IS NULL), "
            f"min(e, {OTHER_EVENTS_MAX}) FILTER (ids = 0 AND ok IS NOT true) FROM ({events})",
        )  # fmt: skip
        # A column with another value for each message is a part of the message, such as the name of a customer.
        names_events = of_messages == 1 or of_messages < messages or column.lower().startswith("event")
        if others and names_events and 0 < of_messages <= STATUSES_MAX and not unnamed:
            shown = visible(clipped(", ".join(others), 200))
            log = replace(log, remarks=(*log.remarks, f"lines with these values of {column} are not messages: {shown}"))
            return f"list_contains(?, {event})", [others], log
    return "", [], log


def _fetch_row(database: duckdb.DuckDBPyConnection, query: str) -> tuple[Any, ...]:
    row = database.execute(query).fetchone()
    assert row is not None
    return row


def _sql_text(value: str) -> str:
    """Return a value as an SQL string literal."""
    return "'" + value.replace("'", "''") + "'"


def _column_sql(log: Log, column: str) -> str:
    """Return the value of a column as an SQL expression for a query of `_scan`."""
    name = f"c{log.names.index(column)}" if column in log.names else ""
    if log.kind == "csv":
        padded = any(str(value) != str(value).strip(BLANKS) for value in log.sample(column))
        return f"trim({name}, '{BLANKS}')" if padded else name  # trimming would double the time of the scan
    if name:
        return name
    head, _, tail = column.partition(".")
    path = "$" + "".join(f'."{member}"' for member in tail.split("."))
    return f"json_extract_string(c{log.names.index(head)}, {_sql_text(path)})"


def _is_status(database: duckdb.DuckDBPyConnection, table: str, log: Log, columns: LogColumns) -> bool:
    """Tell whether the column with the name of a status really says which messages were acknowledged."""
    acknowledged, unclear = _fetch_row(
        database, f"SELECT count(*) FILTER (ok), count(*) FILTER (ok IS NULL) FROM {table}"
    )
    if acknowledged or columns.status is None or not log.names:
        return True
    status = _column_sql(log, columns.status.column)
    (different,) = _scan(database, log, f"SELECT count(DISTINCT nullif({status}, '')) FROM {{}}")
    return bool(different) and not (unclear and (different == 1 or different > STATUSES_MAX))


def _acknowledged_sql(log: Log, columns: LogColumns) -> str:
    """Return an SQL expression that says whether a message was acknowledged; null if its status may mean either."""
    if columns.status is None:
        return "true"
    status = f"coalesce(lower({_column_sql(log, columns.status.column)}), '')"
    return (
        f"CASE WHEN regexp_full_match({status}, {_sql_text(columns.status.acknowledged)}) THEN true "
        f"WHEN regexp_full_match({status}, {_sql_text(columns.status.refused)}) THEN false END"
    )


def _largest_date_parts(database: duckdb.DuckDBPyConnection, log: Log, column: str, separator: str) -> tuple[int, int]:
    """Return the largest first and the largest second number of all dates in a column, such as 31 and 12."""
    parts = [f"max(try_cast(split_part({column}, {_sql_text(separator)}, {part}) AS INTEGER))" for part in (1, 2)]
    first, second = _scan(database, log, f"SELECT {', '.join(parts)} FROM {{}}")
    return int(first or 0), int(second or 0)


class _IrregularError(Exception):
    """The rows of a CSV file differ in length, hold line feeds or have a frame; or a line among JSON lines is none."""


def _scan(database: duckdb.DuckDBPyConnection, log: Log, query: str, parameters: Sequence[Any] = ()) -> tuple[Any, ...]:
    """Run a query over the file of a log and return its first row.

    `{}` in the query stands for the file, whose columns are called c0, c1 and so on. Raises LogError, and
    _IrregularError if a copy made by `load_logs` may be readable.
    """
    path = _sql_text(str(log.text.path))
    if log.kind == "csv":
        columns = ", ".join(f"c{column}: 'VARCHAR'" for column in range(len(log.names)))
        columns += ", file: 'INTEGER'" if log.numbers_files else ""
        source = (
            f"read_csv({path}, header=false, skip={log.skip}, delim={_sql_text(log.delimiter)}, "
            f"quote='\"', escape='\"', auto_detect=false, columns={{{columns}}})"
        )
    else:
        json_format = {"lines": "newline_delimited", "array": "array", "stream": "unstructured"}[log.kind]
        used = [(column, name) for column, name in enumerate(log.names) if re.search(rf"\bc{column}\b", query)]
        columns = ", ".join(f"{_sql_text(name)}: 'VARCHAR'" for _, name in used)
        renamed = ", ".join(f'"{name.replace(chr(34), 2 * chr(34))}" AS c{column}' for column, name in used)
        source = f"(SELECT {renamed} FROM read_json({path}, format='{json_format}', columns={{{columns}}}))"
    try:
        return database.execute(query.replace("{}", source), parameters).fetchone() or ()
    except duckdb.OutOfMemoryException:
        raise
    except duckdb.Error as error:
        if log.kind == "csv" and not re.search("unicode", str(error), re.I):
            raise _IrregularError(_database_error_text(str(error))) from None
        if log.kind == "lines" and "Malformed JSON" in str(error):
            raise _IrregularError(_database_error_text(str(error))) from None
        raise LogError(f"{log.name}{_database_error_text(str(error))}") from None


def _database_error_text(error: str) -> str:
    """Return the error of the database about a damaged file, which fills a page, as one line: where and what it is."""
    line = re.search(r"(?:on Line:|in line|line) (\d+)", error)
    position = f", line {line[1]}" if line else ""
    if re.search(r"unicode|utf-?8", error, re.I):
        return f"{position}: {wrong_encoding_text('utf-8')}"
    columns = re.search(r"Expected Number of Columns: (\d+) Found: (\d+)", error)
    if columns:
        return f"{position}: {columns[2]} cells where the header has {columns[1]}"
    if "quote" in error.lower():
        return f"{position}: a quoted cell without its end"
    return f"{position}: {' '.join(error.split())[:200]}"


def key_types_differ(logs: Sequence[Log], columns: Sequence[str]) -> bool:
    """Tell whether the ids are numbers in one JSON log and texts in the other. `columns` are the id column of each."""
    kinds = [
        {isinstance(value, str) for value in log.sample(column)}
        for log, column in zip(logs, columns, strict=True)
        if log.kind != "csv"
    ]
    return len(kinds) > 1 and kinds[0] != kinds[1]


def write_regular_csv(log: Log, keys: Sequence[str], folder: Path) -> Log:
    """Copy the rows of a CSV log to a file in `folder`, each with as many cells as the header, and return that log.

    The database cannot scan a CSV file whose rows differ in length or hold line feeds. The frame of the table is left
    out. Raises LogError for a second header with other columns, for a cell beyond the last column, for a cell of the
    `keys` beyond `CELL_MAX`, and for a quote without its end, which would swallow the lines after it.
    """
    copy = new_file(folder, ".csv")
    with log.text.path.open(encoding="utf-8", newline="") as file, copy.open("w", encoding="utf-8", newline="") as out:
        rows = _regular_rows(log, keys, itertools.islice(file, log.skip, None))
        csv.writer(out, lineterminator="\n").writerows(rows)
    return replace(log, text=replace(log.text, path=copy), delimiter=",", skip=0, numbers_files=True)


def _regular_rows(log: Log, keys: Sequence[str], lines: Iterator[str]) -> Iterator[list[str]]:
    csv.field_size_limit(LINE_MAX)
    key_columns = [log.names.index(key) for key in keys]
    reader = csv.reader(lines, delimiter=log.delimiter, strict=True)
    width = len(log.names)
    names = {bare_name(name) for name in log.names if name}
    key_name = bare_name(keys[0])
    file = 0
    try:
        for row in reader:
            if is_frame(row, log.names):
                file += key_name in map(bare_name, row)
                continue
            own_cell = "".join(row[key_columns[0] : key_columns[0] + 1])
            if bare_name(own_cell) in names and key_name in map(bare_name, row):
                line = log.skip + reader.line_num
                raise LogError(f"{log.name}, line {line}: a header with other columns: give all parts the same columns")
            if any(cell.strip() for cell in row[width:]):
                line = log.skip + reader.line_num
                raise LogError(f"{log.name}, line {line}: {len(row)} cells where the header has {width}")
            if any(len(row[column]) > CELL_MAX for column in key_columns if column < len(row)):
                raise LogError(f"{log.name}, line {log.skip + reader.line_num}: an id may have {CELL_MAX:,} characters")
            cells = [cell[:CELL_MAX].replace("\n", " ") for cell in row[:width]]
            yield [*cells, *[""] * (width - len(row)), str(file)]
    except csv.Error as error:
        cause = f"a quote has no end, or a line has more than {LINE_MAX >> 20} MiB"
        raise LogError(f"{log.name}, line {log.skip + reader.line_num}: {error}: {cause}") from None
    except UnicodeDecodeError:
        raise LogError(f"{log.name}: not UTF-8 text: name its code page, for example --encoding cp1252") from None
