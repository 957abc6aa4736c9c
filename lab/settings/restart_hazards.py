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
    """Return a clause that warns against deploying these changes by a restart; empty if that is harmless."""
    warnings = []
    for key, text in changes.items():
        _role, name = role_and_key(key)
        setting = values.declared[name]
        hazard = setting.restart_hazard
        if hazard is not None and setting.is_same(text, hazard.value) and not values.has(setting.name, text):
            warnings.append(hazard.warning)
    return "; ".join(warnings)
