"""Applies an option such as ``--set cluster.promote_by=restart`` to the parsed TOML of a test plan."""

import tomllib
from collections.abc import Mapping
from typing import Any, Final

from lab.plan.mistakes import SYSTEM, value_at
from lab.plan.plan import ClusterTable
from lab.plan.plan_keys import Key, plan_keys
from lab.plan.settings.assignments import ROLE_TABLES
from lab.plan.system_names import ENTRIES, OWN_NODES, system_named

_TOP_KEYS: Final = ("seed", "time_limit", "simulated", "save_cpu")
_PROPERTY_TABLES: Final = ("broker", *ROLE_TABLES)


def place_in_plan(tables: Mapping[str, Any], name: str) -> tuple[str, ...] | None:
    """Return the path in a plan that a name of --set refers to: ``("load", "rate")`` for ``load.rate``.

    Return None if the name is a broker setting instead, which depends on the system under test.
    """
    system = system_named(str(value_at(tables, SYSTEM) or OWN_NODES))  # by default the lab's own brokers
    path = tuple(name.split(".", 2))  # at most (table, key, subkey); a subkey may contain dots
    is_plan_key = _is_top_level_key(name, system) if len(path) == 1 else _is_key_of_table(path, system)
    return path if is_plan_key else None


def is_declared_key(name: str) -> bool:
    """Return whether a name of --set is a key of a plan whatever its system, and so no setting of a server."""
    return name in _TOP_KEYS or ("." in name and _key_at(tuple(name.split(".", 2))) is not None)


def _is_top_level_key(name: str, system: str) -> bool:
    """Return whether a name such as ``seed`` means a plan's key. On a user's own system it may be a setting."""
    is_built_in_system = system in ENTRIES
    return name in _TOP_KEYS and is_built_in_system


def _is_key_of_table(path: tuple[str, ...], system: str) -> bool:
    """Return whether a dotted name of --set, split into `path`, is a key in one of the plan's TOML tables.

    ``load.rate`` is one, and so is ``judge.bounds.rto_s``, since ``judge.bounds`` takes a dict. ``load.rate.x`` is not.
    """
    table, _, *subkey = path
    if table == "fault":  # a list, whose entries have no names
        return False
    declaration = _key_at(path)  # looks up only (table, key)
    if declaration is None:  # a typo or a broker setting, depending on the system
        return _takes_undeclared_keys(table, system)
    takes_dict = isinstance(declaration.example, dict)  # its example value shows the key's type
    return takes_dict or not subkey


def _takes_undeclared_keys(table: str, system: str) -> bool:
    """Return whether --set puts an unknown ``table.key`` into the plan, instead of passing it to the broker.

    On RocketMQ it does for any table of a plan, so that a typo such as ``load.rtae`` is reported. On other systems the
    name may be a real broker setting, such as NATS' ``cluster.pool_size``.
    """
    is_rocketmq = not ClusterTable(system=system).has_system_file  # all other systems have such an adapter file
    table_names = {key.table for key in plan_keys() if key.table}
    return is_rocketmq and table in (*table_names, *_PROPERTY_TABLES)


def set_plan_key(tables: dict[str, Any], place: tuple[str, ...], value: object) -> None:
    """Write a value into the tables of a plan. Text is converted to the type of the key; inner tables are copied."""
    table = tables
    for name in place[:-1]:
        inner = table.get(name, {})
        if not isinstance(inner, Mapping):  # the plan's checks report that with its line
            return
        table[name] = dict(inner)
        table = table[name]
    table[place[-1]] = typed_value(place, value) if isinstance(value, str) else value


def typed_value(place: tuple[str, ...], text: str) -> object:
    """Parse the `text` of --set as a TOML value for the plan key at the path `place`. Strings need no quotes.

    For an unknown key or invalid TOML, return the text itself, so that the plan's validation can report it.
    """
    key = _key_at(place)
    if key is None:
        return text
    try:
        value = tomllib.loads(f"value = {text}")["value"]
    except ValueError, RecursionError:
        return text
    takes_text = isinstance(key.example, str) and not key.is_duration  # the example shows the key's type
    return text if takes_text and not isinstance(value, str) else value


def _key_at(place: tuple[str, ...]) -> Key | None:
    """Return the declaration of the plan key at a path such as ``("load", "rate")``; None if there is none."""
    path = ".".join(place[:2])
    return next((key for key in plan_keys() if key.path == path), None)
