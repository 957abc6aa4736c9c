"""Generates the manual's tables of all keys of a test plan, including its limits and minimums for the verdict."""

from collections.abc import Iterator
from typing import Final

from msgspec import NODEFAULT

from checkers.declarations.bounds import PLAN_BOUNDS
from checkers.history.meta import Gates
from lab.plan.duration import Duration
from lab.plan.plan_keys import Key, plan_keys
from lab.plan.planfile import value_text
from tools.reference.table import Table, code, codes

TITLES: Final = {"": "At the top of the file", "fault": "`[[fault]]`"}
GATES: Final = {
    "send_ok": "at least so many acknowledged sends in the whole run",
    "deliveries": "at least so many deliveries in the whole run",
    "warm_send_ok": "at least so many acknowledged sends in each group before the first fault",
    "recovered_send_ok": "at least so many acknowledged sends in each group after the last fault",
    "ok_per_fault": "without messages: at least so many successful writes during each fault; if nodes answered for no "
    "more than 2 s of it, the first 5 s of service after it count, too",
    "attempts_per_fault": "at least so many sends [tried during each fault](../experiments.md#bounds-and-gates)",
    "faults_with_risk": "faults of brokers that put messages or changes at risk, or all if there are fewer",
    "info_ratio": "at most this share of unknown outcomes outside of faults and the recovery from them, which for a "
    "restarted broker begins when it is in the routes, or when its registration is overdue",
}


def tables() -> Iterator[Table]:
    """Yield a table for each table of a plan. Raises KeyError for a gate that has no description."""
    for name in dict.fromkeys(key.table for key in plan_keys()):
        rows = [_key_row(key) for key in plan_keys() if key.table == name]
        yield Table(TITLES.get(name, f"`[{name}]`"), ("key", "takes", "default", "meaning", "example"), rows)
    bounds = [(code(name), bound.meaning) for name, bound in PLAN_BOUNDS.items()]
    yield Table("`[judge.bounds]`", ("bound", "at most"), bounds)
    gates = [(code(name), code(f"{getattr(Gates(), name):g}"), GATES[name]) for name in Gates.__struct_fields__]
    yield Table("`[judge.gates]`", ("gate", "default", "a valid run needs"), gates)


def _key_row(key: Key) -> tuple[str, ...]:
    if key.words:
        takes = codes(word for word in key.words if word)
    elif key.is_duration:
        takes = f"time{f', from {key.least.words}' if key.least else ''}{f' to {key.most.words}' if key.most else ''}"
    else:
        takes = key.takes.removeprefix("a ").removeprefix("whole ").replace(" in quotes", "")
    return (code(key.name), takes, _default(key), key.text, code(value_text(key.example)))


def _default(key: Key) -> str:
    if key.default is NODEFAULT:
        return "required"
    if key.without:
        return key.without
    if key.default in (None, "", (), {}):
        return ""
    return code(str(key.default) if isinstance(key.default, Duration) else value_text(key.default))
