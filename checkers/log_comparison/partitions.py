"""Finds the columns that identify a partition in a producer's or consumer's log: number, topic, broker and cluster."""

from collections.abc import Collection
from dataclasses import dataclass
from typing import Final

from checkers.log_comparison.log_tables import LogTable
from checkers.log_comparison.other_lines import normalized

ROLES: Final = ("scope", "topic", "broker", "part")
"""The columns of a loaded log that may belong to the name of a partition."""


@dataclass(frozen=True, slots=True)
class Partitioning:
    """SQL expressions for the partition of a row, which serve both tables."""

    name: str
    """All that a log says about the partition. A loss is proven only among messages that agree in it."""
    queue: str
    """That within which messages must keep their order. A Kafka partition stays the same under another leader."""
    shared: str
    """The part of the name that both logs have."""
    is_named: str
    """Whether a row of the producer's log names exactly one partition."""
    is_divided: bool
    """Whether the consumer's log tells partitions apart that the producer's log does not."""


def partitioning(sent: LogTable, seen: LogTable, *, chosen: bool) -> Partitioning:
    """Return how the logs name partitions. `chosen` says that the user has named the columns."""
    logs = (sent, seen)
    used = {"part"} | sent.varied | seen.varied
    has_broker_names = any(normalized(log.columns.broker or "") == "brokername" for log in logs)
    per_broker = any(map(_has_queue_numbers, logs)) or (has_broker_names and not chosen)
    ordering = used - ({"scope", "topic"} if chosen else set()) - (set() if per_broker else {"broker"})
    is_divided = not chosen and bool((seen.varied & ordering) - _roles(sent))
    needed = (used & _roles(sent)) | ({"broker"} if has_queue_ids(sent) and not chosen else set())
    known = [f"{role} IS NOT NULL" for role in ROLES if role in needed]
    # Kafka's clients print -1 before they choose a partition, and a batch may have a list of partitions.
    is_named = " AND ".join([*known, "coalesce(part <> '-1' AND NOT starts_with(part, '['), false)"])
    return Partitioning(
        _name_sql(used), _name_sql(ordering), _name_sql(used & _roles(sent) & _roles(seen)),
        "false" if is_divided else is_named, is_divided,
    )  # fmt: skip


def has_queue_ids(log: LogTable) -> bool:
    """Tell whether a log has RocketMQ's number of a queue, which names a partition only together with a broker."""
    return "queueid" in map(normalized, log.columns.partition)


def _roles(log: LogTable) -> set[str]:
    columns = (log.columns.scope, log.columns.topic, log.columns.broker, log.columns.partition)
    return {role for role, column in zip(ROLES, columns, strict=True) if column}


def _has_queue_numbers(table: LogTable) -> bool:
    """Tell whether a log is like RocketMQ's, where each broker has a queue 0 of its own."""
    return any(
        normalized(column) in ("queue", "queueid") and all(str(n).strip().isdecimal() for n in table.log.sample(column))
        for column in table.columns.partition
    )


def _name_sql(roles: Collection[str]) -> str:
    parts = [role for role in ROLES if role in roles]
    if len(parts) > 1:
        return f"nullif(concat_ws('/', {', '.join(parts)}), '')"
    return parts[0] if parts else "CAST(NULL AS VARCHAR)"
