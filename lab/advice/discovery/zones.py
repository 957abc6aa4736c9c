"""Parses --zones, such as "3" or "a,a,b", and assigns the nodes of a user's cluster to those availability zones."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Final

from lab.advice.config_parsing.configuration import Configuration
from lab.errors import PlanError
from lab.plan.plan_from_tables import plan_from_tables
from lab.plan.settings.deployment import BROKER
from lab.plan.synonyms import nearest
from lab.plan.topology import topology_of
from lab.systems.registry import driver_of

ZONES_MAX: Final = 64
_ITEM: Final = re.compile(r"(?:(?P<role>[\w-]{1,40})=)?(?P<zone>[\w.:/-]{1,63})")


def numbered_zones(count: int) -> tuple[str, ...]:
    """Return names for zones of which only the number is known: 3 gives ("1", "2", "3")."""
    return tuple(str(number + 1) for number in range(count))


def apply_zones_option(configuration: Configuration, text: str | None) -> Configuration:
    """Return the configuration with the zones that the value of --zones gives, such as "3", "a,a,b" or
    "a,b,sentinel=a,b,c". None leaves it unchanged. Raises PlanError."""
    if text is None:
        return configuration
    if re.fullmatch(r"\s*-?\d{1,63}\s*", text):
        if not 1 <= int(text) <= ZONES_MAX:
            raise PlanError(f"--zones {int(text)}: the number of zones is 1 to {ZONES_MAX}")
        return replace(configuration, zones={BROKER: numbered_zones(int(text))})
    zones = _parse_zone_list(text)
    _refuse_missing_nodes(configuration, zones)
    return replace(configuration, zones=zones)


def _parse_zone_list(text: str) -> dict[str, Sequence[str]]:
    """Return, by role, the zones in a list such as "a,b,sentinel=a,b,c". Those before any role are the brokers'. Raises
    PlanError."""
    zones: dict[str, Sequence[str]] = {}
    role = BROKER
    for item in text.split(",", ZONES_MAX):
        if (match := _ITEM.fullmatch(item.strip())) is None:
            raise PlanError(f"--zones: write a number of zones, or those of up to {ZONES_MAX} nodes, such as a,a,b")
        role = match["role"] or role
        zones[role] = (*zones.get(role, ()), match["zone"])
    if BROKER not in zones:
        raise PlanError(f"--zones: begin with the zones of the brokers, as in a,b,{role}=a,b,c")
    return zones


def _refuse_missing_nodes(configuration: Configuration, zones: Mapping[str, Sequence[str]]) -> None:
    """Raise PlanError if --zones names a role that the cluster lacks, or places more nodes of a role than it has."""
    plan, _ = plan_from_tables(configuration.tables)
    if driver_of(plan).survey is not None:  # only a start tells its nodes
        return
    topology = topology_of(plan)
    counts = {**topology.role_counts, BROKER: len(topology.brokers)}
    for role, names in zones.items():
        if role not in counts and configuration.form is not None:
            raise PlanError(f"--zones: no nodes of their own have the role {role!r}{nearest(role, [*counts])}")
        if len(names) > counts.get(role, ZONES_MAX) and len(set(names)) < len(names):
            raise PlanError(f"--zones places {len(names)} nodes of the role {role}, and the lab builds {counts[role]}")
