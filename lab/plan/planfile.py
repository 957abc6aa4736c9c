"""Converts between plan files (TOML) and `Plan`. Errors name the file, the key and the most similar correct name."""

from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final

import msgspec

from checkers.safe_files import replace_file
from checkers.text.passwords import has_secret
from lab.plan.mistakes import SYSTEM, ParsedToml, Place, refusal, value_at
from lab.plan.plan import ROCKETMQ, WRITTEN, ClusterTable, Plan, WrittenKeys
from lab.plan.plan_from_tables import plan_from_tables
from lab.plan.synonyms import nearest as nearest
from lab.plan.toml_reader import read_source
from lab.plan.user_files import with_located_files
from lab.plan.workload_needs import WORKLOAD

_RARE_KEYS: Final = ("files", "aim", "java", "services", "masked_settings", "topics", "prepare_for")
"""The keys of [cluster] that are written only if they are set."""
ROCKETMQ_KEYS: Final = ("namesrvs", "topic_on_slaves", "promote_as", "promote_by", "returns")
_FITTED_KEYS: Final = (
    ("load", "clients"),
    ("load", "operation_timeout"),
    ("load", "poll_pause"),
    ("load", "poll_batch"),
    ("load", "routing"),
    ("drain", "consume_within"),
    ("drain", "recover_within"),
)
"""If they are absent, a run fits them to its cluster and its clients."""
REQUIRED_BY_CLIENTS: Final = (("load", "workload"), ("load", "queues"), ("cluster", "proxies"))
"""Some clients cannot work with their defaults, and get other values. A caveat says so if the default is written."""


def stands_for_default_plan(path: Path) -> bool:
    """Return whether a file that was given in place of a plan is a compose file, and means the default plan for it."""
    return ClusterTable(system=path.name).names_compose_file


def read_plan(path: Path, folder: Path | None = None) -> dict[str, Any]:
    """Return the tables of a plan file. With ``folder``, the file must be inside of it. Raises PlanError if the file
    cannot be read or is not TOML."""
    source = read_source(path, folder=folder)
    if source.mistakes:
        raise refusal(source.mistakes, source)
    return dict(source.tables)


def build_plan(tables: Mapping[str, Any], origin: str) -> Plan:
    """Make a `Plan` from its tables. Raises PlanError with all mistakes, which names ``origin`` (a path, or
    "options")."""
    plan, mistakes = plan_from_tables(tables)
    if mistakes:
        raise refusal(mistakes, ParsedToml(origin))
    return plan


def with_located_system(plan: Plan, source: ParsedToml) -> Plan:
    """Return the plan with the absolute paths of the files of its system, workload, faults and checks. A path in a
    plan's file is relative to that file, and one from the command line to the current folder."""
    plan = with_located_files(plan, lambda text, place: _folder_of(text, place, source))
    plan = plan.with_system_in(_folder_of(plan.cluster.system, SYSTEM, source))
    return _with_workload_in(plan, _folder_of(plan.load.workload, WORKLOAD, source))


def with_files_in(plan: Plan, folder: Path) -> Plan:
    """Return the plan with the absolute paths of the files that it names relative to this folder."""
    plan = with_located_files(plan, lambda _text, _place: folder)
    return _with_workload_in(plan.with_system_in(folder), folder)


def _folder_of(path: str, place: Place, source: ParsedToml) -> Path:
    is_in_file = bool(source.lines) and value_at(source.tables, place) == path
    return Path(source.name).parent if is_in_file else Path()


def _with_workload_in(plan: Plan, folder: Path) -> Plan:
    if not plan.load.has_workload_file:
        return plan
    load = msgspec.structs.replace(plan.load, workload=str(folder.absolute() / plan.load.workload))
    return msgspec.structs.replace(plan, load=load)


def with_routing_kept(plan: Plan) -> Plan:
    """Return the plan with its routing marked as written, so that a run on Apache's RocketMQ chooses no other."""
    if plan.cluster.system != ROCKETMQ:
        return plan
    return msgspec.structs.replace(plan, written=WrittenKeys(plan.written.paths | {"load.routing"}))


def plan_tables(plan: Plan) -> dict[str, Any]:
    """Return the plan as plain tables, with durations as text. `build_plan` makes the same plan of them."""
    tables: dict[str, Any] = msgspec.to_builtins(plan, enc_hook=str)
    del tables[WRITTEN]
    return tables


def tables_to_check(plan: Plan) -> dict[str, Any]:
    """Return `plan_tables` without the absent keys that a run chooses, so that their reader can still choose them."""
    tables = plan_tables(plan)
    absent = [place for place in (*_FITTED_KEYS, *REQUIRED_BY_CLIENTS) if not plan.sets(".".join(place))]
    values = {(table, key): tables[table].pop(key) for table, key in absent}
    read_again = plan_tables(plan_from_tables(tables)[0])
    for (table, key), value in values.items():
        if read_again[table][key] != value:  # the system has another default
            tables[table][key] = value
    return tables


def write_plan(plan: Plan, *, is_complete: bool = False) -> str:
    """Return the plan as TOML text that means the same. A plan that was checked or ``is_complete`` gets all values in
    force. For a system with a system file, RocketMQ's unset keys are left out."""
    return tables_text(_long_tables(plan, is_complete=is_complete))


def _long_tables(plan: Plan, *, is_complete: bool = False) -> dict[str, Any]:
    tables = plan_tables(plan) if plan.versions or is_complete else tables_to_check(plan)
    if plan.cluster.nodes == (1,) and not plan.sets("drain.recover_within"):
        tables["drain"]["recover_within"] = None  # the run shortens it if the only node has lost its topic
    optional = ("after", "during", "until")
    tables["fault"] = [step | {key: step[key] or None for key in optional} for step in tables["fault"]]
    if plan.cluster.has_system_file:
        defaults = plan_tables(Plan())["cluster"]
        tables["cluster"] |= {key: None for key in ROCKETMQ_KEYS if tables["cluster"][key] == defaults[key]}
    tables["cluster"] |= {key: tables["cluster"][key] or None for key in _RARE_KEYS}
    tables["files"] = tables["files"] or None
    tables["caveats"] = tables["caveats"] or None
    tables["from_experiment"] = plan.from_experiment or None
    tables["save_cpu"] = plan.save_cpu or None
    return dict(_without_none(tables if plan.aging != Plan().aging else tables | {"aging": None}))


def write_short_plan(plan: Plan) -> str:
    """Return the `short_tables` of a plan as TOML text, for people."""
    return short_text(short_tables(plan))


def short_text(tables: Mapping[str, Any]) -> str:
    """Return `tables_text` without the heading of a table [judge] that has only further tables."""
    return tables_text(tables).replace("[judge]\n\n[judge.", "[judge.")


def short_tables(plan: Plan) -> dict[str, Any]:
    """Return the tables of a plan without the keys that have their defaults, except the cluster's size and those
    written keys that a run would choose otherwise."""
    tables = plan_tables(plan)
    kept = {key: tables["cluster"][key] for key in ("system", "mode", "replicas") if tables["cluster"][key]}
    defaults = plan_tables(plan_from_tables({"cluster": kept})[0])
    short = _without_defaults(tables, defaults)
    short["cluster"] = kept | short["cluster"]
    for table, key in _FITTED_KEYS:
        if plan.sets(f"{table}.{key}"):
            short.setdefault(table, {})[key] = tables[table][key]
    short["fault"] = [_short_step(step) for step in tables["fault"]] or None
    short = _without_none(short)
    return short if plan_from_tables(short)[0] == plan else _long_tables(plan)


def _short_step(step: Mapping[str, Any]) -> dict[str, Any]:
    is_at_once = (step["after"] or step["during"]) and step["at"] == "0s"
    return {key: value for key, value in step.items() if value and not (key == "at" and is_at_once)}


def _without_defaults(table: Mapping[str, Any], defaults: Mapping[str, Any]) -> dict[str, Any]:
    return {
        key: _without_defaults(value, defaults.get(key, {})) if isinstance(value, dict) else value
        for key, value in table.items()
        if value != defaults.get(key) or key == "cluster"
    }


def tables_text(tables: Mapping[str, Any]) -> str:
    """Return plain tables as TOML text. Keys whose value is None are left out."""
    lines: list[str] = []
    _emit(_without_none(tables), "", lines)
    return "\n".join(lines).lstrip("\n") + "\n"


def _without_none(value: Any) -> Any:
    if isinstance(value, dict):
        return {key: _without_none(inner) for key, inner in value.items() if inner is not None}
    if isinstance(value, list | tuple):
        return [_without_none(inner) for inner in value]
    return value


def _emit(table: Mapping[str, Any], path: str, lines: list[str]) -> None:
    later: list[tuple[str, Any]] = []
    for key, value in table.items():
        if isinstance(value, dict) or (isinstance(value, list) and value and isinstance(value[0], dict)):
            later.append((key, value))
        else:
            lines.append(f"{_key(key)} = {value_text(value)}")
    for key, value in later:
        name = f"{path}.{_key(key)}" if path else _key(key)
        for element in [value] if isinstance(value, dict) else value:
            if not element:
                continue
            lines.append("")
            lines.append(f"[{name}]" if isinstance(value, dict) else f"[[{name}]]")
            _emit(element, name, lines)


def _key(key: str) -> str:
    return key if key.replace("_", "").replace("-", "").isalnum() and key.isascii() else value_text(key)


def value_text(value: Any) -> str:
    """Return a value as TOML text in one line."""
    if isinstance(value, dict):
        return "{ " + ", ".join(f"{_key(key)} = {value_text(inner)}" for key, inner in value.items()) + " }"
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, list):
        return "[" + ", ".join(value_text(element) for element in value) + "]"
    if isinstance(value, str):
        return msgspec.json.encode(value).decode()  # TOML's basic strings escape as JSON's do
    return repr(value)


def without_consumers(plan: Plan) -> Plan:
    """Return the plan without its consumer group. The claims for it have only the timers of nodes and producers."""
    return msgspec.structs.replace(plan, load=msgspec.structs.replace(plan.load, consumers=0))


# --- Writes the file of a plan that the lab has made.


def store_plan(path: Path, text: str) -> None:
    """Replace the file with the text of a plan; if that has a secret, only its owner can read it. Raises WriteError."""
    replace_file(path, text.encode(), is_private=has_secret(text), makes_folder=True)
