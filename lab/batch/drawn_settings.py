"""Resets the settings that a simulated `lab search` chose at random, so that the minimized test plan keeps few."""

from collections.abc import Collection, Iterator
from typing import Final, NamedTuple

from msgspec.structs import asdict, replace

from lab.batch.smaller_plans import LEAST_LOAD
from lab.plan.plan import Plan, WrittenKeys

TABLES: Final = ("simulation", "broker", "load", "drain", "nemesis", "cluster")
FURTHER_KEYS: Final = (("cluster", "more_topics"), ("nemesis", "skip_missed"), ("drain", "consume_within"))
"""A run fits `consume_within` to the load that remains."""


class Key(NamedTuple):
    """A key of a plan."""

    table: str
    name: str


def key_sets(plan: Plan, base: Plan) -> Iterator[list[Key]]:
    """Yield the keys that a search has drawn for `plan`, a variant of `base`: all, those of each table, each alone."""
    keys = [
        key
        for table in TABLES
        for name, value in _values(plan, table).items()
        if value != _values(base, table).get(name) and _can_go(key := Key(table, name))
    ]
    yield keys
    for table in TABLES:
        of_table = [key for key in keys if key.table == table]
        yield of_table
        if len(of_table) > 1:
            yield from ([key] for key in of_table)


def _can_go(key: Key) -> bool:
    """The numbers of clients and nodes are shrunk instead, and the way of a promotion decides what is promised."""
    if key.table == "load":
        return key.name not in (*LEAST_LOAD, "hosts")
    return key.table in ("simulation", "broker") or key in FURTHER_KEYS


def with_values_of(base: Plan, keys: Collection[Key], plan: Plan) -> Plan:
    """Return the plan with the values that `base` has for these keys."""
    for table, name in keys:
        if table == "broker":  # a search draws only properties that the plan lacks
            plan = replace(plan, broker={other: value for other, value in plan.broker.items() if other != name})
        else:
            plan = replace(plan, **{table: replace(getattr(plan, table), **{name: _values(base, table)[name]})})
    unwritten = {".".join(key) for key in keys} - base.written.paths
    return replace(plan, written=WrittenKeys(plan.written.paths - unwritten))


def _values(plan: Plan, table: str) -> dict[str, object]:
    return dict(plan.broker) if table == "broker" else asdict(getattr(plan, table))
