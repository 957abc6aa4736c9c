"""Renders the result of `lab audit-log` as text, with a command for each other way to read the logs."""

import datetime
import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from checkers.log_comparison.comparison import LogComparison, Partition
from checkers.log_comparison.log_tables import KEY_SEPARATOR, LogTable
from checkers.log_comparison.partitions import has_queue_ids
from checkers.text.escaping import clipped, visible
from checkers.text.tables import render_columns

PARTITIONS_SHOWN: Final = 40

WHOLE: Final = {"the consumer had read everything, and its log lacks no part: these messages are lost": "--drained"}

UNDECIDED: Final[Mapping[str, tuple[str, Mapping[str, str]]]] = {
    "strangers": (
        "not seen, and the logs have no id in common: is {key} the same id in both, and do both cover the same day?",
        {},
    ),
    "damaged": ("with an id that a spreadsheet cut short, as {some}: export that column as text", {}),
    "alike": (
        "seen only if ids that are spelled differently are the same: {some}",
        {"they are the same id": "--ids alike", "they are different ids": "--ids exact"},
    ),
    "listed": (
        "seen only if an id in one of the logs is a list of several: {some}; write lists as JSON arrays",
        {"no id is a list": "--ids exact"},
    ),
    "elsewhere": (
        "seen only in another topic than they were sent to: {some}",
        {"the column of the topic belongs to the id": "--key COLUMN"},
    ),
    "resent": (
        "logged as sent more often than seen, as {some}: sent again, or is {key} not the id of one message?",
        {"the same message, sent again": "--resends", "another column belongs to the id": "--key COLUMN"},
    ),
    "before-log": (
        "not seen, and {seen} has no earlier message of their partition, so it may begin too late: {some}",
        WHOLE,
    ),
    "in-flight": (
        "not seen, and nothing shows that the consumer had read that far: {some}",
        WHOLE,
    ),
    "unclear": (
        "not seen, with a status that says neither that they were acknowledged nor that they failed: {some}",
        {"only these words mean acknowledged": "--acked COLUMN=WORD,WORD"},
    ),
    "nameless": ("which may be among the lines of {seen} that have no id: remove those that are no messages", {}),
    "without-id": ("without an id in {sent}", {}),
    "swapped": (
        "not in {sent}, and no other message was seen after it was sent: are --sent and --seen swapped?",
        {"they are right, and the clocks differ": "--tolerance {apart}"},
    ),
}
"""For each reason why messages are undecided: the text that explains it, and the option for each interpretation."""


def time_text(micros: int | None, *, zoned: bool) -> str:
    """Return a time (microseconds since 1970) as a date and a time of day, with a Z if the log gave a time zone."""
    if micros is None:
        return ""
    at = datetime.datetime(1970, 1, 1) + datetime.timedelta(microseconds=micros)  # noqa: DTZ001 — zones are the log's
    text = at.isoformat(sep=" ", timespec="milliseconds" if micros % 1_000_000 else "seconds")
    return text + ("Z" if zoned else "")


def duration_text(micros: int) -> str:
    """Return a duration in the form that options take, rounded up to a millisecond."""
    return f"{-(-micros // 1000) / 1000:.3f}".rstrip("0").rstrip(".") + "s"


def id_text(text: str) -> str:
    """Return an id or a column name so that it fits into a line: printable, and at most 80 characters long."""
    return visible(clipped(re.sub("\0+", "\0", text.replace(KEY_SEPARATOR, " ")), 80))


def examples_text(examples: Sequence[Any], count: int) -> str:
    """Return some ids as a list, and how many of the `count` ids are not shown."""
    shown = [" and ".join(map(id_text, ids)) if isinstance(ids, tuple) else id_text(ids) for ids in examples]
    more = count - len(shown)
    return ", ".join(shown) + (f" and {more} more" if more > 0 else "")


def render_reasons(comparison: LogComparison, sent: LogTable, seen: LogTable) -> Iterator[str]:
    """Yield a sentence for the lost messages, and one for each reason why others are undecided."""
    if comparison.lost:
        times = [
            time
            for partition in comparison.partitions
            for time in (partition.first_lost, partition.last_lost)
            if time is not None
        ]
        since = ""
        if times:
            first, last = (time_text(time, zoned=sent.time_format.zoned) for time in (min(times), max(times)))
            since = f", sent from {first} to {last}" if first != last else f", sent at {first}"
        examples = examples_text(comparison.examples["lost"], comparison.lost)
        verb = "is" if comparison.lost == 1 else "are"
        yield f"{comparison.lost} of {comparison.acknowledged} messages {verb} lost{since}: {examples}"
    names = {"key": " and ".join(sent.columns.keys), "sent": sent.log.name, "seen": seen.log.name}
    for reason, count in comparison.undecided.items():
        examples = examples_text(comparison.examples.get(reason, ()), count)
        yield f"{count} undecided: {UNDECIDED[reason][0].format(some=examples, **names)}"
    if not sent.rows:
        yield f"{sent.log.name} holds no message: nothing was sent, or nothing was logged"
    elif not comparison.acknowledged and not comparison.undecided:
        yield f"no message of {sent.log.name} was acknowledged"
    if not seen.rows:
        yield f"{seen.log.name} holds no message"


def render_coverage(comparison: LogComparison, sent: LogTable, seen: LogTable) -> Iterator[str]:
    """Yield why later messages prove no loss, and each assumption on which a loss rests."""
    if comparison.unplaced:
        lacks_broker = has_queue_ids(sent) and "broker" not in sent.varied
        part = "broker" if lacks_broker else "partition"
        yield f"{sent.log.name} does not name the {part} of {comparison.unplaced} missing messages, and one may lag"
        if lacks_broker:
            yield f"each broker has its own queues; with only one broker, pass --partition {sent.columns.partition[0]}"
    if comparison.disordered:
        yield f"{comparison.disordered} missing messages are near others that are out of order, and may be so too"
    if comparison.between_files:
        yield f"{comparison.between_files} missing messages lie where files were joined, and may be in another file"
    if comparison.lost and comparison.lost_unplaced:
        yield (
            f"{sent.log.name} does not name the partition; the logs are in order and lack only one message, so they "
            "count as one partition. If there are several, check that the consumer has no backlog"
        )
    if comparison.lost and comparison.lost_before_log:
        yield (
            f"{comparison.lost_before_log} missing messages are older than all that {seen.log.name} has of their "
            "partition: if that log was rotated, add its older files or leave out --drained"
        )


def render_interpretations(comparison: LogComparison, command: str) -> Iterator[str]:
    """Yield the typed command with one more option for each interpretation that would decide undecided messages."""
    options = {meaning: option for reason in comparison.undecided for meaning, option in UNDECIDED[reason][1].items()}
    if comparison.unplaced:
        options["this column names the partition; repeat the option if it takes several"] = "--partition COLUMN"
    for meaning, option in options.items():
        yield f"{command} {option.format(apart=duration_text(comparison.clocks_apart_us))}   # {meaning}"


def render_partitions(comparison: LogComparison, *, zoned: bool) -> Iterator[str]:
    """Yield the lines of a table with a row for each partition. If there are too many, those with losses are shown."""
    partitions: Sequence[Partition] = comparison.partitions
    if len(partitions) > PARTITIONS_SHOWN:
        partitions = sorted(
            partitions, key=lambda partition: (-partition.lost, -partition.undecided, -partition.out_of_order)
        )[:PARTITIONS_SHOWN]
    unnamed = "(none)" if len(partitions) > 1 else "all"
    rows = [("partition", "sent", "lost", "undecided", "repeated", "out of order", "lost since")]
    rows += [
        (
            unnamed if partition.name is None else id_text(partition.name), str(partition.sent), str(partition.lost),
            str(partition.undecided), str(partition.repeated), str(partition.out_of_order),
            time_text(partition.first_lost, zoned=zoned),
        )
        for partition in partitions
    ]  # fmt: skip
    yield from render_columns(rows, right=range(1, len(rows[0]) - 1))
    if len(comparison.partitions) > len(partitions):
        yield f"and {len(comparison.partitions) - len(partitions)} partitions more (--json has all)"
