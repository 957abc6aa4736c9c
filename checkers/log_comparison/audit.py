"""The entry point of `lab audit-log`: compares a producer's log with a consumer's, and reports the lost messages."""

import tempfile
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

import duckdb

from checkers.log_comparison import answer_text
from checkers.log_comparison.comparison import Ids, LogComparison, compare
from checkers.log_comparison.log_format import (
    BROKERS,
    GROUPS,
    PARTITIONS,
    TIMES,
    TOPICS,
    Log,
    detect_format,
    missing_column_text,
)
from checkers.log_comparison.log_tables import LogColumns, LogTable, connect, key_types_differ, load_logs
from checkers.log_comparison.log_text import LogError, LogText, open_log
from checkers.log_comparison.partitions import partitioning
from checkers.log_comparison.statuses import Status, chosen_status, usual_status
from checkers.log_comparison.timestamps import DateOrder
from checkers.results.summary import Summary
from checkers.results.verdict import Validity

MEMORY_MB: Final = 1000


@dataclass(frozen=True, slots=True, kw_only=True)
class AuditOptions:
    """What the user typed. A column is given as `NAME`, or as `SENT=SEEN` where the two logs name it differently."""

    keys: tuple[str, ...]
    time: str | None = None
    partitions: tuple[str, ...] = ()
    acknowledged: str | None = None
    """`COLUMN=VALUE` of the sent log. Without it a column that is named like a status decides."""
    tolerance_us: int = 0
    """How far the clocks of the machines may be apart."""
    dates: DateOrder | None = None
    encoding: str | None = None
    ids: Ids | None = None
    drained: bool = False
    """The consumer's log is whole: it lacks no part, and the consumer had read everything."""
    resends: bool = False
    exactly_once: bool = False
    in_order: bool = False
    memory_mb: int = MEMORY_MB


@dataclass(frozen=True, slots=True)
class Audit:
    """The result: the counts, the verdict with its reasons, and notes on how the columns of the logs were read."""

    comparison: LogComparison
    sent: LogTable
    seen: LogTable
    validity: Validity
    why: tuple[str, ...]
    notes: tuple[str, ...]
    advice: tuple[str, ...]

    @property
    def summary(self) -> Summary:
        """Return the result in the form that all judging commands share."""
        comparison = self.comparison
        return Summary(
            verdict=self.validity.word, passed=bool(self.validity), acknowledged=comparison.acknowledged,
            lost=comparison.lost, undecided=sum(comparison.undecided.values()), why=self.why, advice=self.advice,
        )  # fmt: skip

    def to_json(self) -> dict[str, Any]:
        """Return the summary, followed by all counts, also for each partition."""
        comparison = self.comparison
        zoned = self.sent.time_format.zoned
        return {
            **self.summary.to_json(),
            "sent": comparison.sent, "seen": comparison.seen, "repeated": comparison.repeated,
            "out_of_order": comparison.out_of_order,
            "unexpected": comparison.unexpected, "undecided_by": dict(comparison.undecided),
            "examples": {kind: list(examples) for kind, examples in comparison.examples.items()},
            "partitions": [
                {
                    "partition": partition.name, "sent": partition.sent, "lost": partition.lost,
                    "undecided": partition.undecided, "repeated": partition.repeated,
                    "out_of_order": partition.out_of_order,
                    "lost_since": answer_text.time_text(partition.first_lost, zoned=zoned) or None,
                    "lost_until": answer_text.time_text(partition.last_lost, zoned=zoned) or None,
                }
                for partition in comparison.partitions
            ],
            "notes": list(self.notes),
        }  # fmt: skip

    def text(self) -> str:
        """Return the result as lines for a terminal."""
        comparison = self.comparison
        head = {
            Validity.VALID: f"nothing is lost: all {comparison.acknowledged} acknowledged messages were seen",
            Validity.INVALID: self.why[0] if self.why else "",
            Validity.UNKNOWN: "the logs do not show whether a message was lost",
        }[self.validity]
        lines = [f"{self.validity.word}: {head}"]
        lines += [f"because:  {reason}" for reason in self.why if reason != head]
        lines += ["", *answer_text.render_partitions(comparison, zoned=self.sent.time_format.zoned), ""]
        lines += [f"note:     {note}" for note in self.notes]
        lines += [f"again:    {command}" for command in self.advice]
        return "\n".join(lines)


def audit(sent: Path, seen: Path, options: AuditOptions, *, command: str = "") -> Audit:
    """Compare the log `sent` of a producer with the log `seen` of a consumer.

    `command` is the command line that the user typed; the advice repeats it with further options. Raises LogError for a
    log that cannot be read and for a column that it does not have, and OSError.
    """
    with tempfile.TemporaryDirectory(prefix="audit-") as name:
        folder = Path(name)
        keys = [_column_names(key) for key in options.keys]
        if sent.exists() and seen.exists() and sent.samefile(seen) and all(left == right for left, right in keys):
            raise LogError(f"{sent} is both the sent and the seen log: it always holds its own messages")
        logs = [
            detect_format(_open_side(path, side, options.encoding, folder), [key[side] for key in keys], folder)
            for side, path in enumerate((sent, seen))
        ]
        columns = _find_columns(logs, options)
        with connect(folder, options.memory_mb) as database:
            tables = load_logs(database, logs, columns, options.dates, folder, alike=options.ids == "alike")
            groups = _overlapping_groups(database)
            for table in tables:
                if table.rows and table.without_key == table.rows:
                    raise LogError(f"{table.log.name}: no line has an id in {' and '.join(table.columns.keys)}")
                if options.time is not None and table.time_format.sql is None and table.rows:
                    raise LogError(f"{table.log.name}: the column {table.columns.time} {table.time_format.problem}")
            places = partitioning(tables[0], tables[1], chosen=bool(options.partitions))
            comparison = compare(
                database, tables[0], tables[1], places, tolerance_us=options.tolerance_us, drained=options.drained,
                resends=options.resends, ids=options.ids,
            )  # fmt: skip
    return _judge(comparison, tables[0], tables[1], groups, options, command)


def _open_side(path: Path, side: int, encoding: str | None, folder: Path) -> LogText:
    """Return the text of the sent (0) or the seen log (1). `encoding` is `SENT=SEEN`, or one name for each log that is
    not UTF-8."""
    if encoding is None:
        return open_log(path, folder)
    return open_log(path, folder, encoding=_column_names(encoding)[side], unless_utf8="=" not in encoding)


def _judge(
    comparison: LogComparison,
    sent: LogTable,
    seen: LogTable,
    groups: Sequence[str],
    options: AuditOptions,
    command: str,
) -> Audit:
    """Derive the verdict from the counts. `groups` names two consumer groups if the seen log mixes several."""
    why = list(answer_text.render_reasons(comparison, sent, seen))
    violated = comparison.lost > 0
    if groups:
        why.append(
            f"{seen.log.name} holds the messages of several consumer groups ({answer_text.examples_text(groups, 0)}), "
            "and each group must get every message: give it the lines of one group at a time"
        )
    elif options.exactly_once and comparison.repeated:
        violated = True
        repeated = answer_text.examples_text(comparison.examples["repeated"], 0)
        why.append(f"{comparison.repeated} deliveries repeat a message: {repeated}")
    if options.in_order and comparison.out_of_order and not groups:
        violated = True
        why.append(f"{comparison.out_of_order} messages were seen after one that was sent later")
    proven = comparison.acknowledged > 0 and not comparison.undecided and not groups
    validity = Validity.INVALID if violated else Validity.VALID if proven else Validity.UNKNOWN
    return Audit(
        comparison, sent, seen, validity, tuple(why), tuple(_notes(comparison, sent, seen, options)),
        tuple(answer_text.render_interpretations(comparison, command)),
    )  # fmt: skip


def _overlapping_groups(database: duckdb.DuckDBPyConnection) -> Sequence[str]:
    """Return two consumer groups that both saw some message; none if the log names one group, or each message one.

    In the latter case the group is a property of the message, or each group reads topics of its own.
    """
    if database.execute("SELECT min(grp) < max(grp) FROM seen").fetchone() != (True,):
        return ()
    pairs = "SELECT min(grp) AS a, max(grp) AS b FROM seen WHERE k IS NOT NULL GROUP BY k HAVING a < b"
    return database.execute(f"{pairs} ORDER BY a, b LIMIT 1").fetchone() or ()


def _column_names(column: str) -> tuple[str, str]:
    """Split `SENT=SEEN` into the names that the sent and the seen log have for a column; a plain name serves both."""
    left, equals, right = column.partition("=")
    return (left, right) if equals and left and right else (column, column)


def _find_columns(logs: Sequence[Log], options: AuditOptions) -> list[LogColumns]:
    """Return the columns to read from the sent and from the seen log. Raises one LogError that names all missing
    ones."""
    missing: list[str] = []

    def named(option: str, side: int) -> str:
        log = logs[side]
        name = _column_names(option)[side]
        column = log.find_column(name)
        if column is None and log.names:
            missing.append(missing_column_text(log, name))
        return column or name

    def columns_of(side: int) -> LogColumns:
        log = logs[side]
        keys = tuple(named(key, side) for key in options.keys)
        # The producer's log places a missing message, so the consumer's log need not have these columns.
        chosen = [name for name in options.partitions if not side or "=" in name or log.find_column(name)]
        usual = None if options.partitions else log.first_column_of(PARTITIONS)
        partition = (usual,) if usual else tuple(named(name, side) for name in chosen)
        topic, broker = (log.first_column_of(names) for names in (TOPICS, BROKERS))
        return LogColumns(
            keys, log.first_column_of(TIMES) if options.time is None else named(options.time, side), partition,
            status=None if side else _status(log, keys, options.acknowledged, missing),
            topic=None if topic in partition else topic, broker=None if broker in partition else broker,
            group=log.first_column_of(GROUPS) if side else None,
            scope=tuple(name for name in log.scope_columns() if name not in (topic, *partition)),
        )  # fmt: skip

    columns = [columns_of(0), columns_of(1)]
    if missing:
        raise LogError("\n".join(dict.fromkeys(missing)))
    return columns


def _status(log: Log, keys: Sequence[str], option: str | None, missing: list[str]) -> Status | None:
    """Return the column that says what became of a send, with the meaning of its values; None without one.

    `option` is `COLUMN=VALUE,VALUE`. If it names no column of the log, the error text is added to `missing`.
    """
    if option is not None:
        name, equals, values = option.partition("=")
        column = log.find_column(name)
        if not equals or column is None:
            existing = ", ".join(log.names)
            missing.append(f"--acked {option}: write COLUMN=VALUE with a column of {log.name}: {existing[:400]}")
            return None
        return chosen_status(column, values.split(","))
    return usual_status(log, keys)


def _notes(comparison: LogComparison, sent: LogTable, seen: LogTable, options: AuditOptions) -> Iterator[str]:
    """Yield which columns were used and every other assumption, so that the user can correct a wrong one."""
    for table in (sent, seen):
        columns = table.columns
        name = table.log.name
        if table.time_format.sql is None and columns.time is not None and table.rows:
            yield f"{name}: the column {columns.time} {table.time_format.problem}; its times are not used"
        status = None if columns.status is None else columns.status.column
        roles = [
            ("time", columns.time),
            ("within", " and ".join(columns.scope) if "scope" in table.varied else None),
            ("topic", columns.topic if "topic" in sent.varied | seen.varied else None),
            ("broker", columns.broker),
            ("partition", " and ".join(columns.partition)),
            ("acknowledged", status),
        ]
        others = "".join(f", {role} = {answer_text.id_text(column)}" for role, column in roles if column)
        yield f"{name}: id = {answer_text.id_text(' and '.join(columns.keys))}{others}"
        yield from (f"{name}: {remark}" for remark in table.log.remarks)
        if table.time_format.sql is not None and table.without_time:
            yield f"{name}: {table.without_time} lines have no readable time: the order of the lines is used instead"
    yield from answer_text.render_coverage(comparison, sent, seen)
    if comparison.lost and not options.drained:
        yield (
            f"this holds if {seen.log.name} has the lines of all consumers of the group, and no rotated file is "
            "missing in the middle"
        )
    if comparison.unacknowledged:
        yield f"{comparison.unacknowledged} messages of {sent.log.name} count as not acknowledged, and are not checked"
    if sent.columns.status is None and comparison.lost:
        yield f"{sent.log.name} has no known column of a status, so all lines count as acknowledged; see --acked"
    if sent.timed and seen.timed and sent.time_format.zoned != seen.time_format.zoned:
        yield "only one log gives a time zone, so the times of the two logs are not compared"
    if key_types_differ((sent.log, seen.log), (sent.columns.keys[0], seen.columns.keys[0])):
        yield "ids are numbers in one log and texts in the other: 7 and '7' count as one"
    if comparison.clocks_apart_us > options.tolerance_us:
        apart = answer_text.duration_text(comparison.clocks_apart_us)
        yield f"some messages were seen {apart} before they were sent: clocks differ, --tolerance {apart} allows for it"
    if comparison.unexpected:
        yield f"seen, but not in {sent.log.name}: {comparison.unexpected}"
