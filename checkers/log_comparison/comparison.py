"""Decides for each message in a producer's log whether the consumer's log has it, or it is lost or undecided, and why.

A message that was not seen is lost only if the consumer's log covers it (see `coverage`), or if the user says that this
log is whole. Otherwise it may have been consumed before the log begins, or after it ends.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Final, Literal

import duckdb

from checkers.log_comparison.coverage import BEFORE_LOG, COVERED, IN_FLIGHT, create_coverage_table
from checkers.log_comparison.id_lists import create_listed_table
from checkers.log_comparison.log_tables import LogTable
from checkers.log_comparison.partitions import Partitioning
from checkers.log_comparison.similar_ids import SHORTENED, create_alike_table

Ids = Literal["exact", "alike"]

EXAMPLES: Final = 8
FATES: Final = (
    "damaged", "elsewhere", "resent", "alike", "listed", "strangers", "unclear", BEFORE_LOG, IN_FLIGHT, "nameless",
)  # fmt: skip
"""The reasons why a message is undecided; `answer_text.UNDECIDED` explains each."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Partition:
    """The counts of one partition, and between which times (microseconds since 1970) its losses were sent."""

    name: str | None
    sent: int
    lost: int
    undecided: int
    repeated: int
    out_of_order: int
    first_lost: int | None
    last_lost: int | None


@dataclass(frozen=True, slots=True, kw_only=True)
class LogComparison:
    """The counts of messages in both logs. `repeated` counts deliveries beyond the first of a message."""

    sent: int
    seen: int
    acknowledged: int
    lost: int
    repeated: int
    out_of_order: int
    unexpected: int
    undecided: Mapping[str, int]
    """The number of undecided messages for each reason: in-flight, alike, damaged, resent, without-id, swapped, …"""
    partitions: tuple[Partition, ...]
    examples: Mapping[str, tuple[Any, ...]] = field(default_factory=dict)
    clocks_apart_us: int = 0
    """The longest time by which a message was seen before it was sent: so far the clocks differ at least."""
    unacknowledged: int = 0
    """How many messages have only sends whose status says that they were not acknowledged."""
    unplaced: int = 0
    """How many messages are in flight, and the producer's log does not name their partition."""
    disordered: int = 0
    """How many are in flight although later ones were seen, since their partition is out of order."""
    between_files: int = 0
    """How many are in flight because the earlier and the later message are in different files of the consumer's log."""
    lost_unplaced: int = 0
    """How many are lost on the assumption that logs without partitions have only one."""
    lost_before_log: int = 0
    """How many are lost because the user calls the log whole, although it begins with later messages."""


@dataclass(frozen=True, slots=True)
class MessageOrder:
    """The column that orders the messages of a log, and how far two values must differ to tell which came first."""

    column: str
    tolerance: int

    @classmethod
    def of(cls, log: LogTable, tolerance_us: int) -> MessageOrder:
        """Order by the lines if they are in the order of time, as in the log of one machine; otherwise by the times."""
        if log.timed and (tolerance_us or not log.in_time_order):
            return cls("t", tolerance_us)
        return cls("rowid", 0)


def compare(
    database: duckdb.DuckDBPyConnection,
    sent: LogTable,
    seen: LogTable,
    places: Partitioning,
    *,
    tolerance_us: int = 0,
    drained: bool = False,
    resends: bool = False,
    ids: Ids | None = None,
) -> LogComparison:
    """Compare the tables `sent` and `seen` of the database, which are dropped.

    `tolerance_us` says how far the clocks may be apart, `drained` that the consumer's log is whole, `resends` that
    an id which was sent again is the same message, and `ids` whether similar spellings are one id (None: undecided).
    """
    sent_order = MessageOrder.of(sent, tolerance_us)
    seen_order = MessageOrder.of(seen, tolerance_us)
    _create_elsewhere_table(database, has_topics="topic" in seen.varied)
    _create_matched_table(database, places, sent_order, seen_order)
    delays = "SELECT min(seen_t - sent_t), max(seen_t - sent_t) FROM matched"
    shortest, longest = _fetch_row(database, delays) if sent.timed and seen.timed else (None, None)
    delay_us = None if longest is None or places.is_divided or sent.columns.partition else longest + tolerance_us
    create_coverage_table(database, tolerance=sent_order.tolerance, delay_us=delay_us)
    if sent.time_format.zoned != seen.time_format.zoned:
        shortest = None  # the delays include the unknown difference of the zones
    common = _fetch_row(database, "SELECT count(*) FROM matched WHERE sent > 0 AND seen > 0")[0]
    strangers = seen.rows > 0 and not common
    create_alike_table(database)
    create_listed_table(database)
    database.execute(
        f"""CREATE TABLE judged AS SELECT suspicious.*, other, place, disordered, between_files, CASE
            WHEN promised = 0 AND unclear > 0 AND seen = 0 THEN 'unclear'
            WHEN promised = 0 THEN 'open'
            WHEN short THEN 'damaged'
            WHEN seen > 0 AND k IN (FROM elsewhere) THEN 'elsewhere'
            WHEN seen > 0 THEN 'resent'
            WHEN {"false" if ids == "exact" else "other IS NOT NULL"} THEN 'alike'
            WHEN {ids != "exact"} AND k IN (FROM listed) THEN 'listed'
            WHEN {strangers} THEN 'strangers'
            WHEN {drained} THEN 'lost'
            WHEN place <> '{COVERED}' THEN place
            WHEN {seen.without_key > 0} THEN 'nameless' -- one such line may stand for a whole batch
            ELSE 'lost' END AS fate
        FROM (SELECT *, contains(k, '+') AND regexp_full_match(k, '{SHORTENED}') AS short FROM matched
                WHERE sent > 0 AND (
                    seen = 0 OR promised = 0 OR short OR k IN (FROM elsewhere)
                    OR ((seen < promised OR uneven) AND NOT {resends}))
            ) AS suspicious LEFT JOIN alike USING (k) LEFT JOIN coverage USING (k)"""
    )
    fates = dict(database.execute("SELECT fate, count(*) FROM judged GROUP BY fate").fetchall())
    promised = "promised > 0 OR (unclear > 0 AND seen > 0)"  # a message that was seen was stored, whatever its status
    acknowledged = _fetch_row(database, f"SELECT count(*) FROM matched WHERE {promised}")[0]
    lost = fates.get("lost", 0)
    undecided = {fate: fates[fate] for fate in FATES if fate in fates}
    if lost and seen.without_key:
        nameless = min(lost, seen.without_key)
        lost = lost - nameless
        undecided["nameless"] = nameless
    if sent.without_key:
        undecided["without-id"] = sent.without_key
    expected = "1" if resends else "greatest(promised + unclear, 1)"  # a failed attempt is no message of its own
    partitions = _partitions(database, sent_order, seen_order, expected)
    unexpected = _fetch_row(database, "SELECT count(*) FROM matched WHERE sent = 0")[0]
    if unexpected and shortest is not None and longest <= 0 and shortest < -tolerance_us:
        undecided["swapped"] = unexpected  # if the two logs are swapped, these messages were sent and not seen
    unplaced, disordered, between_files, lost_unplaced, lost_before_log = _fetch_row(
        database,
        f"""SELECT count(*) FILTER (fate = '{IN_FLIGHT}' AND NOT named),
            count(*) FILTER (fate = '{IN_FLIGHT}' AND named AND disordered),
            count(*) FILTER (fate = '{IN_FLIGHT}' AND between_files),
            count(*) FILTER (fate = 'lost' AND NOT named AND NOT {drained}),
            count(*) FILTER (fate = 'lost' AND place = '{BEFORE_LOG}') FROM judged""",
    )
    refused = "sent > 0 AND promised + unclear = 0"
    return LogComparison(
        sent=sent.rows, seen=seen.rows, acknowledged=acknowledged, lost=lost,
        repeated=sum(partition.repeated for partition in partitions),
        out_of_order=sum(partition.out_of_order for partition in partitions),
        unexpected=unexpected, undecided=undecided, partitions=partitions,
        examples=_examples(database, undecided, expected), clocks_apart_us=max(0, -(shortest or 0)),
        unplaced=unplaced, disordered=disordered, between_files=between_files, lost_unplaced=lost_unplaced,
        lost_before_log=lost_before_log,
        unacknowledged=_fetch_row(database, f"SELECT count(*) FROM matched WHERE {refused}")[0],
    )  # fmt: skip


def _create_elsewhere_table(database: duckdb.DuckDBPyConnection, *, has_topics: bool) -> None:
    """Create the table `elsewhere` (k) of the ids that the consumer's log has in no topic to which they were sent,
    although it has such a topic. An order's id may also be that of its invoice, which then hides the missing order."""
    database.execute(
        f"""CREATE TABLE elsewhere AS
        SELECT k FROM sent WHERE {has_topics} AND k IS NOT NULL AND topic IN (SELECT topic FROM seen)
        EXCEPT SELECT k FROM sent JOIN seen USING (k)
            WHERE {has_topics} AND coalesce(sent.topic = seen.topic, true)"""
    )


def _create_matched_table(
    database: duckdb.DuckDBPyConnection, places: Partitioning, sent_order: MessageOrder, seen_order: MessageOrder
) -> None:
    """Create the table `matched` from the tables `sent` and `seen`, which are dropped. It has a row for each id:

    sent, seen          how often the id was sent and seen
    promised, unclear   how many of the sends were acknowledged, and how many have a status that may mean either
    x, z, y             positions in their logs: of the first send, the last send, and the first delivery
    due, due_t          position and time of the send after which the message was certainly stored: the first one that
                        was acknowledged; without one the last, since any of them may have been stored
    p, queue            the partition in which the message is due, and the one whose order it must keep
    file                which of the consumer's joined files has its first delivery
    named               the producer's log names that partition
    scattered           the id was sent to several partitions
    uneven              the id was sent to several partitions, and one of them has a send that was not seen
    astray              the id was sent to several partitions and seen less often: it is unknown from which

    Partitions are numbers here, since texts take twice as long to group; the table `partitions` has their names.
    """
    number, queue = (f"CASE WHEN {name} IS NOT NULL THEN hash({name}) END" for name in (places.name, places.queue))
    database.execute(
        f"CREATE TABLE partitions AS SELECT DISTINCT {places.name} AS name, coalesce({number}, 0) AS p FROM sent"
    )
    database.execute(
        f"""CREATE TABLE matched AS SELECT k, coalesce(min(p), 0) AS p,
            coalesce(min(q) FILTER (x IS NOT NULL), min(q), 0) AS queue,
            coalesce(bool_and(named) FILTER (promised = 1), false) AS named,
            coalesce(min(p) < max(p), false) AS scattered,
            count(x) AS sent, coalesce(sum(promised), 0) AS promised,
            count(x) FILTER (promised IS NULL) AS unclear, count(y) AS seen, min(x) AS x, min(y) AS y,
            min(file) AS file,
            min(sent_t) AS sent_t, min(seen_t) AS seen_t, min(p) < max(p) AS uneven,
            min(q) FILTER (x IS NOT NULL) < max(q) FILTER (x IS NOT NULL) AND count(y) < count(x) AS astray,
            max(x) AS z, coalesce(min(x) FILTER (promised = 1), max(x)) AS due,
            coalesce(min(sent_t) FILTER (promised = 1), max(sent_t)) AS due_t
        FROM (SELECT k, {number} AS p, {queue} AS q, {places.is_named} AS named, CAST(ok AS INTEGER) AS promised,
                {sent_order.column} AS x, NULL AS y, t AS sent_t, NULL AS seen_t, NULL AS file
                FROM sent WHERE k IS NOT NULL
            UNION ALL SELECT k, NULL, {queue}, NULL, 0, NULL, {seen_order.column}, NULL, t, file
                FROM seen WHERE k IS NOT NULL)
        GROUP BY k"""
    )
    if _fetch_row(database, "SELECT count(*) FROM matched WHERE uneven")[0]:
        position = sent_order.column
        database.execute(
            f"""UPDATE matched SET p = coalesce(number, 0) FROM (
                SELECT k, coalesce(arg_min({number}, {position}) FILTER (ok), arg_max({number}, {position})) AS number
                FROM sent SEMI JOIN (SELECT k FROM matched WHERE uneven) AS several USING (k) GROUP BY k) AS due
            WHERE matched.k = due.k"""
        )
        _mark_uneven(database, places.shared)
    database.execute("DROP TABLE sent; DROP TABLE seen")


def _mark_uneven(database: duckdb.DuckDBPyConnection, name: str) -> None:
    """Restrict `uneven`, so far set for each id that was sent to several partitions, to those seen too seldom in one.

    Each partition counts for itself: a message that one partition delivered twice does not make up for a message of the
    same id that is lost in another. `name` is the SQL expression for a partition as both logs name it.
    """
    shared = f"SELECT count(p) FROM (SELECT {name} AS p FROM sent INTERSECT SELECT {name} FROM seen)"
    short = f"""SELECT k FROM (
            SELECT k, {name} AS p, CAST(coalesce(ok, false) AS INTEGER) AS owed FROM sent
            UNION ALL SELECT k, {name}, -1 FROM seen)
        SEMI JOIN (SELECT k FROM matched WHERE uneven) AS several USING (k) GROUP BY k, p HAVING sum(owed) > 0"""
    known = "true" if _fetch_row(database, shared)[0] else "false"
    database.execute(f"UPDATE matched SET uneven = {known} AND k IN ({short}) WHERE uneven")


def _fetch_row(database: duckdb.DuckDBPyConnection, query: str) -> tuple[Any, ...]:
    row = database.execute(query).fetchone()
    assert row is not None
    return row


def _partitions(
    database: duckdb.DuckDBPyConnection, sent_order: MessageOrder, seen_order: MessageOrder, expected: str
) -> tuple[Partition, ...]:
    """Return the counts of each partition. `expected` is an SQL expression: how many deliveries of an id are no
    repeat.

    A message is out of order if a message that was sent after it was seen before it. `latest` is the last one sent of
    all messages that were seen up to a given one; only if that was sent later is the exact comparison made, which also
    allows for the difference of the clocks.
    """
    database.execute(
        """CREATE TABLE orders AS SELECT p, queue, z, y, max(x) OVER (PARTITION BY queue ORDER BY y) AS latest
        FROM matched WHERE sent > 0 AND seen > 0 AND astray IS NOT true"""
    )
    late = f"""SELECT message.p, count(*) AS late
        FROM (SELECT * FROM orders WHERE z + {sent_order.tolerance} < latest) AS message
        ASOF JOIN orders AS before ON message.queue = before.queue AND message.y - {seen_order.tolerance} > before.y
        WHERE message.z + {sent_order.tolerance} < before.latest GROUP BY message.p"""
    rows = database.execute(
        f"""SELECT name, sent, coalesce(lost, 0), coalesce(undecided, 0), repeated, first, last, coalesce(late, 0)
        FROM (SELECT p, sum(sent) AS sent, coalesce(sum(seen - {expected}) FILTER (seen > {expected}), 0) AS repeated
                FROM matched WHERE sent > 0 GROUP BY p)
            LEFT JOIN (SELECT p, count(*) FILTER (fate = 'lost') AS lost,
                count(*) FILTER (fate NOT IN ('lost', 'open')) AS undecided,
                min(sent_t) FILTER (fate = 'lost') AS first, max(sent_t) FILTER (fate = 'lost') AS last
                FROM judged GROUP BY p) USING (p)
            LEFT JOIN ({late}) USING (p) LEFT JOIN partitions USING (p)
        ORDER BY try_cast(name AS BIGINT), name"""
    ).fetchall()
    return tuple(
        Partition(
            name=name, sent=int(sent), lost=lost, undecided=undecided, repeated=int(repeated), first_lost=first,
            last_lost=last, out_of_order=late,
        )
        for name, sent, lost, undecided, repeated, first, last, late in rows
    )  # fmt: skip


def _examples(
    database: duckdb.DuckDBPyConnection, undecided: Mapping[str, int], expected: str
) -> dict[str, tuple[Any, ...]]:
    """Return the first ids of lost, repeated and undecided messages; of similar ids (`alike`) pairs of both
    spellings."""
    examples: dict[str, tuple[Any, ...]] = {}
    for fate in ("lost", *undecided):
        rows = database.execute(
            "SELECT k, other FROM judged WHERE fate = ? ORDER BY x, k LIMIT ?", [fate, EXAMPLES]
        ).fetchall()
        examples[fate] = tuple((key, other) if fate == "alike" else key for key, other in rows)
    repeated = database.execute(
        f"SELECT k FROM matched WHERE sent > 0 AND seen > {expected} ORDER BY x, k LIMIT ?", [EXAMPLES]
    ).fetchall()
    return {**examples, "repeated": tuple(key for (key,) in repeated)}
