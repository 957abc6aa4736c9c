"""Fits a test plan's version, node counts and settings to the topology that --mode selects, for all but RocketMQ."""

import dataclasses
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from msgspec.structs import replace

from lab.plan.mistakes import MODE, SYSTEM, Mistake
from lab.plan.plan import BROKER, Plan
from lab.plan.settings.assignments import key_of, role_and_key, slots_in
from lab.plan.settings.declared import Declarations
from lab.systems.interface.modes import Mode, absent_roles, mode_named, mode_refusal
from lab.systems.system_files.api import Role


def with_mode_defaults(plan: Plan, mode: Mode | None) -> Plan:
    """Return the plan with the version and the numbers of nodes of its mode, where it names none."""
    if mode is None:
        return plan
    roles = {role: count for role, count in mode.roles.items() if count} | plan.cluster.roles
    version = plan.cluster.version or mode.default_version
    hosted_role = mode.hosted_role or plan.cluster.hosted_role
    return replace(plan, cluster=replace(plan.cluster, roles=roles, version=version, hosted_role=hosted_role))


def roles_in(mode: Mode, modes: Sequence[Mode], declared: Sequence[Role]) -> list[Role]:
    """Return those of a file's roles that exist in a mode, with the mode's counts. One that only the mode names gets
    the defaults of `Role`."""
    absent = absent_roles(modes, mode)
    names = {role.name for role in declared}
    roles = []
    for role in (*(declared or [Role(BROKER)]), *(Role(name) for name in mode.roles if name not in names)):
        if role.name not in absent:
            after = [name for name in role.after if name not in absent]
            roles.append(dataclasses.replace(role, count=mode.roles.get(role.name, role.count), after=after))
    return roles


def mode_mistakes(plan: Plan, modes: Sequence[Mode]) -> Iterator[Mistake]:
    """Yield a mistake if the system, or its version, lacks the plan's mode."""
    if words := mode_refusal(modes, plan.cluster.mode, plan.cluster.version, Path(plan.cluster.system).name):
        yield Mistake(words, MODE, (SYSTEM,))


def remove_other_modes(tables: dict[str, Any], name: str, modes: Sequence[Mode], declared: Declarations) -> None:
    """Remove the version, the roles and the settings that the named mode lacks from the tables of another mode."""
    cluster = tables.get("cluster")
    mode = mode_named(modes, name)
    if not isinstance(cluster, dict) or mode is None or mode == mode_named(modes, str(cluster.get("mode", ""))):
        return
    if mode.version_refusal(str(cluster.get("version", ""))):
        del cluster["version"]
    cluster.pop("hosted_role", None)
    absent = absent_roles(modes, mode)
    for key in ("roles", "ephemeral"):
        if isinstance(cluster.get(key), dict):
            cluster[key] = {role: count for role, count in cluster[key].items() if role not in absent}
    for table, key in [*slots_in(tables)]:
        role, own_key = role_and_key(key_of((table, key)))
        only_in = declared[own_key].modes
        if role in absent or (only_in and name not in only_in):
            del tables[table][key]
