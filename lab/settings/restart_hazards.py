"""Finds the changes of settings that lose messages if a restart deploys them. Pure."""

from collections.abc import Mapping

from lab.settings.assignments import role_and_key
from lab.settings.declared import RestartHazard
from lab.settings.resolved import Resolved


def possible_hazards(values: Resolved) -> dict[str, RestartHazard]:
    """Return by setting name the values that lose messages if a restart deploys them, and that the cluster lacks so
    far."""
    hazards = {}
    for setting in values.declared:
        hazard = setting.restart_hazard
        if hazard is not None and not values.has(setting.name, hazard.value):
            hazards[setting.name] = hazard
    return hazards


def hazards_between(before: Resolved, after: Resolved) -> dict[str, RestartHazard]:
    """Return the hazards of a restart from one set of values into another, by the names of their settings."""
    return {name: hazard for name, hazard in possible_hazards(before).items() if after.has(name, hazard.value)}


def restart_warning(values: Resolved, changes: Mapping[str, str]) -> str:
    """Return a clause that warns against deploying these ``changes`` of settings by a restart; empty if that is
    harmless. ``values`` are the cluster's present settings."""
    hazards = [_hazard_of_change(values, key, new_value) for key, new_value in changes.items()]
    return "; ".join(hazard.warning for hazard in hazards if hazard is not None)


def _hazard_of_change(present_settings: Resolved, key: str, new_value: str) -> RestartHazard | None:
    """Return a setting's hazard if ``new_value`` is its dangerous value, and the cluster does not have that yet."""
    _role, name = role_and_key(key)
    definition = present_settings.declared[name]
    hazard = definition.restart_hazard
    if hazard is None or not definition.is_same(new_value, hazard.value):
        return None
    is_set_already = present_settings.has(definition.name, new_value)
    return None if is_set_already else hazard
