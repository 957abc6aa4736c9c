"""Writes a new plan for `lab new`: the important keys with their meaning, and others as comments. Pure."""

import re
from collections.abc import Iterator, Mapping
from typing import Any, Final

from checkers.text.wrapping import wrap
from lab.plan.plan import PLAN_NAME
from lab.plan.plan_keys import Key, plan_keys
from lab.plan.planfile import value_text
from lab.plan.settings.assignments import ROLE_TABLES

HEAD: Final = """\
# Runs with `lab run {path}`; `lab run --dry-run {path}` shows what it would do.
# `lab faults` lists all other faults. A # before a key switches it off.
"""
WIDTH: Final = 110
COLUMN: Final = 30
SET_KEYS: Final[Mapping[str, Mapping[str, Any]]] = {
    "": {"text": "The leader of a group of three is killed under load and comes back.", "time_limit": "30s"},
    "cluster": {"mode": "dledger", "replicas": 3, "namesrvs": 3},
    "load": {"operation_timeout": "1500ms"},
    "fault": {"kind": "kill", "target": "leader", "at": "8s", "for": "5s"},
    "judge": {"expect": "valid"},
}
"""The keys that a new plan sets."""
COMMENTED_KEYS: Final[Mapping[str, Mapping[str, Any]]] = {
    "": {"seed": 7},
    "cluster": {"groups": 2},
    "load": {"rate": 200, "clients": 20, "message_bytes": 1024, "consume": "push", "route_poll": "1s"},
    "judge": {"bounds": {"rto_s": 10}},
}
"""Keys that a new plan has as comments. All of them can be used together."""
OMITTED: Final = ("broker", "role", "nodes", *ROLE_TABLES, "versions", "origins", "caveats")
"""Tables that are not listed key by key: those of properties, which `MORE` explains, and what a run adds by itself."""
MORE: Final = """\
#[[fault]]                     # another one, as many as there is time for
#kind = "partition"
#target = "isolate-leader"
#at = "18s"
#for = "5s"

#[broker]                      # RocketMQ's own properties; [master] and [slave] are of those that start so, and there
                               # is [namesrv]
#flushDiskType = "ASYNC_FLUSH"
"""


def new_plan(path: str, name: str, *, every_key: bool = False) -> str:
    """Return the text of a new plan file. With ``every_key`` it also has all other keys, as comments with an
    example."""
    name = re.sub(r"[^\w.-]+", "-", name).strip("-._")
    name = name if PLAN_NAME.fullmatch(name) and name != "latest" else "mine"
    chosen = {**SET_KEYS, "": {"name": name, **SET_KEYS[""]}}
    tables: dict[str, list[Key]] = {}
    for key in plan_keys():
        offered = key.name in chosen.get(key.table, {}) or key.name in COMMENTED_KEYS.get(key.table, {})
        if (every_key or offered) and key.name not in OMITTED:
            tables.setdefault(key.table, []).append(key)
    lines = [HEAD.format(path=path)]
    for table, keys in tables.items():
        used = chosen.get(table, {})
        if table:
            header = "[[fault]]" if table == "fault" else f"[{table}]"
            lines.append(f"\n{header}" if used else f"\n#{header}")
        for key in keys:
            lines += _key_lines(key, used)
        if table == "fault":
            lines += ["", MORE.rstrip()]
    return "\n".join(lines) + "\n"


def _key_lines(key: Key, used: Mapping[str, Any]) -> Iterator[str]:
    """Yield the lines of one key: its value and its meaning."""
    value = used.get(key.name, COMMENTED_KEYS.get(key.table, {}).get(key.name, key.example))
    assignment = f"{'' if key.name in used else '#'}{key.name} = {value_text(value)}"
    with_comment = f"{assignment:<{COLUMN}} # {key.text}"
    if len(with_comment) <= WIDTH:
        yield with_comment
        return
    yield from wrap(key.text, WIDTH, "# ")
    yield assignment
