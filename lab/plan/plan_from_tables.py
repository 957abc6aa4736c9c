"""Validates the parsed TOML of a test plan and makes a `Plan`; collects all unknown, missing and wrong keys.

A wrong value is replaced by its default, so that the other values can be checked as well.
"""

import functools
import typing
from collections.abc import Iterator, Mapping
from typing import Annotated, Any, Final

import msgspec

from lab.plan.duration import Duration, DurationError
from lab.plan.fault_pace import with_usual_interval
from lab.plan.mistakes import Mistake, Place
from lab.plan.plan import (
    CONTROLLER,
    CONTROLLERS,
    DLEDGER,
    DLEDGER_REPLICAS,
    MASTER_SLAVE,
    PINNED,
    ROCKETMQ,
    SYSTEM_FILE_DEFAULTS,
    WRITTEN,
    ClusterTable,
    FaultStep,
    Load,
    Plan,
    written_keys,
)
from lab.plan.plan_keys import plan_keys, property_table, takes, value_types
from lab.plan.spellings import as_meant
from lab.plan.synonyms import OTHER_WORDS, did_you_mean, meant_word, nearest
from lab.plan.workload_catalogue import DEFAULT_CLIENTS, workload_named
from nemesis.parsing.suggest import synonym

UNREADABLE: Final = object()
"""Stands for a value that could not be read."""
PLACEHOLDERS: Final = {"kind": "kill", "at": Duration(0)}
"""Values for required keys that a fault lacks, so that the other checks can go on. Mistakes that follow from them are
dropped."""
SHOWN_MAX: Final = 60
CUTS: Final = "cuts"
"""The key by which a file is a partition matrix."""
VARY: Final = "vary"
FURTHER_CELL: Final = "further_cell"
"""The key by which a file is a comparison. `lab run` makes a plan without it for each cell."""


def plan_from_tables(tables: Mapping[str, Any]) -> tuple[Plan, list[Mistake]]:
    """Return the plan that the tables describe, and all mistakes in them."""
    mistakes: list[Mistake] = []
    tables = _as_stored(as_meant(tables))
    plan = _read_struct(Plan, _by_mode(_by_system(tables)), (), mistakes)
    assert isinstance(plan, Plan)
    return with_usual_interval(msgspec.structs.replace(plan, written=written_keys(tables))), mistakes


def place_text(place: Place) -> str:
    """Return a place as people write it: ``load.rate``, ``fault 2: at``."""
    text = ""
    for step in place:
        text += f" {step + 1}:" if isinstance(step, int) else f" {step}" if text.endswith(":") else f".{step}"
    return text.strip(".").removesuffix(":")


def times_without_unit(plan: Plan, tables: Mapping[str, Any]) -> Iterator[str]:
    """Yield a sentence for each length of time that the tables of a plan give as a bare number."""
    for place, given, duration in _durations(plan, tables, ()):
        if remark := duration.remark_on(given):
            yield f"{place_text(place)} = {remark}"


def _durations(value: Any, given: Any, place: Place) -> Iterator[tuple[Place, Any, Duration]]:
    """Yield the lengths of time in a part of a plan, each with its place and with what the tables have there."""
    if isinstance(value, Duration):
        yield place, given, value
    elif isinstance(value, tuple) and isinstance(given, list | tuple):
        for number, pair in enumerate(zip(value, given, strict=False)):
            yield from _durations(*pair, (*place, number))
    elif isinstance(value, msgspec.Struct | dict) and isinstance(given, Mapping):
        if isinstance(value, msgspec.Struct):
            value = {key: getattr(value, field.name) for key, field in _fields_by_key(type(value)).items()}
        for key in (key for key in given if key in value):
            yield from _durations(value[key], given[key], (*place, key))


def _as_stored(tables: Mapping[str, Any]) -> Mapping[str, Any]:
    """Add the routing to the stored plan of a run whose release had no such key, and pinned all sends."""
    load = tables.get("load")
    if not tables.get("versions") or not isinstance(load, Mapping):
        return tables
    return {**tables, "load": {"routing": PINNED, **load}}


def _by_system(tables: Mapping[str, Any]) -> Mapping[str, Any]:
    """Add the defaults of a system that a system file describes."""
    cluster = tables.get("cluster")
    if not isinstance(cluster, Mapping) or not ClusterTable(system=str(cluster.get("system"))).has_system_file:
        return tables
    given = {name: table for name in SYSTEM_FILE_DEFAULTS if isinstance(table := tables.get(name, {}), Mapping)}
    filled = {name: {**SYSTEM_FILE_DEFAULTS[name], **table} for name, table in given.items()}
    load = given.get("load", {})
    if workload_named(str(load.get("workload"))).has_routes and load.get("consumers") != 0:
        filled["load"].setdefault("handling", "0s")  # its groups consume unless the plan says otherwise
    if "workload" in load and not Load(workload=str(load["workload"])).sends_messages:
        filled["load"].setdefault("clients", DEFAULT_CLIENTS)
    if filled.get("load", {}).get("handling") is not None:
        filled["load"]["consumers"] = given["load"].get("consumers", Load().consumers)
    if cluster.get("mode") == DLEDGER:  # as earlier releases have written it into stored plans
        filled["cluster"]["mode"] = ""
    return {**tables, **filled}


def _by_mode(tables: Mapping[str, Any]) -> Mapping[str, Any]:
    """Add the defaults that depend on the replication mode."""
    cluster = tables.get("cluster")
    if not isinstance(cluster, Mapping):
        return tables
    if cluster.get("system") == ROCKETMQ and cluster.get("mode", MASTER_SLAVE) == MASTER_SLAVE:
        cluster = {"promote_by": "restart", **cluster}  # the only safe way for Apache's brokers
    sizes = {
        DLEDGER: {"replicas": DLEDGER_REPLICAS},
        CONTROLLER: {"replicas": CONTROLLERS, "namesrvs": CONTROLLERS},
    }
    return {**tables, "cluster": {**sizes.get(str(cluster.get("mode")), {}), **cluster}}


@functools.cache
def _fields_by_key(kind: type[msgspec.Struct]) -> Mapping[str, msgspec.structs.FieldInfo]:
    """Return the fields of a table by their keys in a plan. It is cached, since msgspec evaluates all annotations."""
    return {field.encode_name: field for field in msgspec.structs.fields(kind) if field.name != WRITTEN}


def _read_struct(kind: type[msgspec.Struct], table: Any, place: Place, mistakes: list[Mistake]) -> msgspec.Struct:
    if not isinstance(table, Mapping):
        mistakes.append(Mistake(f"{place_text(place)} = {_value_text(table)}: a table of keys is expected here", place))
        table = PLACEHOLDERS if kind is FaultStep else {}
    if kind is FaultStep and (table.get("after") or table.get("during")):
        table = {"at": "0s", **table}
    fields = _fields_by_key(kind)
    good = {}
    for key, value in table.items():
        if key not in fields:
            mistakes.append(_unknown_key(key, value, [*fields], place))
            continue
        read = _read_value(fields[key].type, value, (*place, key), mistakes)
        if read is not UNREADABLE:
            good[fields[key].name] = read
    for key, field in fields.items():
        if field.required and field.name not in good:
            good[field.name] = PLACEHOLDERS[key]
            if key not in table and all(mistake.meant != (*place, key) for mistake in mistakes):
                missing_key = next(plan_key for plan_key in plan_keys() if plan_key.path == f"{place[0]}.{key}")
                words = (
                    f'{place_text(place)} lacks {key} ({missing_key.text}); for example {key} = "{missing_key.example}"'
                )
                mistakes.append(Mistake(words, (*place, key)))
    return kind(**good)


def _read_value(kind: Any, value: Any, place: Place, mistakes: list[Mistake]) -> Any:
    """Return the value in the plan's type, or `UNREADABLE` after adding a mistake."""
    bare = typing.get_args(kind)[0] if typing.get_origin(kind) is Annotated else kind
    arguments = typing.get_args(bare)
    if isinstance(bare, type) and issubclass(bare, msgspec.Struct):
        return _read_struct(bare, value, place, mistakes)
    if typing.get_origin(bare) is tuple:
        if place == ("fault",) and isinstance(value, Mapping):
            mistakes.append(Mistake("a fault is written [[fault]], with two brackets", place))
            return (_read_struct(FaultStep, value, place, mistakes),)
        if isinstance(value, list | tuple):
            read = [
                _read_value(arguments[0], element, (*place, number), mistakes) for number, element in enumerate(value)
            ]
            return tuple(element for element in read if element is not UNREADABLE)
    elif typing.get_origin(bare) is dict:
        if isinstance(value, Mapping):
            pairs = [
                (key, _read_value(arguments[1], element, (*place, key), mistakes)) for key, element in value.items()
            ]
            return {key: element for key, element in pairs if element is not UNREADABLE}
    else:
        try:
            return msgspec.convert(value, kind, dec_hook=_decode, strict=True)
        except msgspec.ValidationError as error:
            mistakes.append(Mistake(f"{place_text(place)}{_wrong_value_text(kind, value, error)}", place))
            return UNREADABLE
    mistakes.append(
        Mistake(f"{place_text(place)} = {_value_text(value)}: {_expected_text(kind)} is expected here", place)
    )
    return UNREADABLE


def _wrong_value_text(kind: Any, value: Any, refusal: msgspec.ValidationError) -> str:
    if isinstance(refusal.__cause__, DurationError):
        return f": {refusal.__cause__}"
    expected = _expected_text(kind)
    types = value_types(msgspec.inspect.type_info(kind))
    takes_numbers = msgspec.inspect.IntType in types or msgspec.inspect.FloatType in types
    number = takes_numbers and isinstance(value, str) and value.replace(".", "", 1).isdecimal()
    truth = msgspec.inspect.BoolType in types and str(value).lower() in ("true", "false", "yes", "no")
    return f" = {_value_text(value)}: {expected} is expected here{', without quotes' if number or truth else ''}"


def _expected_text(kind: Any) -> str:
    return takes(msgspec.inspect.type_info(kind))


def _value_text(value: Any) -> str:
    text = repr(value)
    return text if len(text) <= SHOWN_MAX else f"{text[:SHOWN_MAX]}…"


def _unknown_key(key: str, value: Any, fields: list[str], place: Place) -> Mistake:
    """Return the mistake for an unknown key, with the key that was probably meant: one with this meaning in the same
    table, the same key in another table, or a similar spelling."""
    if (*place, key) == (VARY,):
        words = f"{VARY} makes this plan a comparison, which only `lab run` takes; use the plan.toml of one of its runs"
        return Mistake(words, (VARY,))
    if (*place, key) == (CUTS,):
        words = f"{CUTS} makes this plan a matrix, which only `lab run` takes; use the plan.toml of one of its runs"
        return Mistake(words, (CUTS,))
    if (*place, key) == (FURTHER_CELL,):
        return Mistake(f"{FURTHER_CELL} adds to the cells of the key {VARY}, and only in `lab run`", (FURTHER_CELL,))
    table = str(place[0]) if place else ""
    where = f" in [{table}]" if table else ""
    tables_with_key = [plan_key.table for plan_key in plan_keys() if plan_key.name == key]
    other_table = tables_with_key[0] if tables_with_key else property_table(key)
    if meant := synonym(key, fields, OTHER_WORDS):
        hint = did_you_mean(meant)
        meant_place = (*place, meant)
    elif other_table is not None and other_table != table and not isinstance(value, Mapping | list):
        destination = f"into [{other_table}]" if other_table else "at the top of the file, above all tables"
        hint = f"; it belongs {destination}"
        meant_place = (other_table, key) if other_table else (key,)
    else:
        hint = nearest(key, fields)
        meant_place = (*place, meant_word(key, fields) or key)
    return Mistake(f"unknown key {key!r}{where}{hint}", (*place, key), meant=meant_place)


def _decode(kind: type, value: object) -> object:
    if kind is Duration:
        return Duration.parse(value)
    raise TypeError(f"plan fields of type {kind} have no reader")
