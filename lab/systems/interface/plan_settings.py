"""Extracts a test plan's broker, topic and client settings, with the origin of each, for `lab.plan.settings`.

That resolver computes the values in force from them.
"""

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from msgspec.structs import replace

from checkers.text.escaping import printable
from lab.plan.mistakes import ParsedToml, value_at
from lab.plan.plan import Plan
from lab.plan.settings.assignments import SETTING_TABLES, Assignment, Layer, Origin, Slot, assignments_in, slots_in
from lab.plan.settings.resolved import Context, Resolved
from lab.systems.interface.modes import Mode, name_in_force
from lab.systems.interface.versions import version_numbers


def setting_tables(plan: Plan) -> dict[str, dict[str, Any]]:
    """Return copies of the plan's tables of settings."""
    return {name: dict(getattr(plan, name)) for name in SETTING_TABLES}


def context_of(plan: Plan, version: str, roles: Mapping[str, int], modes: Sequence[Mode] = ()) -> Context:
    """Return what defaults depend on, for servers of this version with so many nodes in each role."""
    return Context(
        version=version_numbers(version),
        mode=name_in_force(modes, plan.cluster.mode),
        roles=roles,
        library=plan.load.client,
        workload=plan.load.workload,
        topic=plan.load.topic,
        configures_servers=not plan.cluster.names_compose_file,
        compresses=plan.load.compress,
        sends_batches=plan.load.send_batch > 1,
    )


def origins_in(source: ParsedToml, tables: Mapping[str, Any]) -> dict[Slot, Origin]:
    """Return the origin of each setting in ``tables``, which are those of ``source`` with options laid over them."""
    origins = {}
    for slot in slots_in(tables):
        value = value_at(tables, slot)
        written = value_at(source.tables, slot)
        if slot in source.origins and written in (value, None):
            origins[slot] = source.origins[slot]
        elif value != written:
            origins[slot] = Origin(Layer.OPTION if source.name or source.tables else Layer.PLAN)
        else:
            origins[slot] = Origin(Layer.PLAN, Path(source.name).name, source.lines.get(slot, 0))
    return origins


def added_by_lab(given: Mapping[str, Any], completed: Mapping[str, Any]) -> dict[Slot, Origin]:
    """Return the origins of the settings that the lab has added to the tables that it was given."""
    return {slot: Origin(Layer.LAB) for slot in slots_in(completed) if value_at(given, slot) is None}


def without_replaced(plan: Plan, settings: Resolved) -> Plan:
    """Return the plan without the values that options have replaced under another spelling. A stored plan does not tell
    which of its values were options, and must resolve to the same settings."""
    tables = setting_tables(plan)
    for table, key in settings.replaced_slots():
        del tables[table][key]
    return replace(plan, **tables)


# --- A run in another process, and a replay, have only the plan. It tells them the files in which the nodes differ.


def with_origins(plan: Plan, settings: Resolved) -> Plan:
    """Return the plan with the place of each value of a deciding setting in which its nodes differ. The value is part
    of the entry's key, so that the entry no longer counts once the value is changed."""
    declared = settings.declared
    differing = {one.key for one in settings.assignments if one.node}
    shown = (one for one in settings.assignments if one.key in differing and one.slot and one.origin.file)
    deciding = (one for one in shown if declared[one.key].deciding and not declared[one.key].secret)
    return replace(plan, origins={_entry_key(one): str(one.origin) for one in deciding})


def stored_origins(plan: Plan) -> dict[Slot, Origin]:
    """Return the origins that `with_origins` has noted. The values keep the precedence of a plan's own."""
    origins = {}
    for one in assignments_in(setting_tables(plan)) if plan.origins else ():
        if one.slot and (place := plan.origins.get(_entry_key(one))):
            file, _, line = printable(place).rpartition(":")
            has_line = file and line.isdecimal() and len(line) < 10
            origins[one.slot] = Origin(Layer.PLAN, *((file, int(line)) if has_line else (printable(place), 0)))
    return origins


def _entry_key(one: Assignment) -> str:
    return f"{'.'.join(one.slot or ())}={one.text}"
