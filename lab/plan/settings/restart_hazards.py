"""Finds the changes of a broker's settings that lose messages when a restart applies them, to warn of them. Pure."""

from collections.abc import Mapping

from lab.plan.settings.assignments import role_and_key
from lab.plan.settings.declared import RestartHazard
from lab.plan.settings.resolved import Resolved


def possible_hazards(values: Resolved) -> dict[str, RestartHazard]:
    """Return, by setting name, the dangerous values that a cluster with these settings could still be changed to.

    Such a value (`restart_hazard`) loses messages when a restart switches the setting to it.
    """
    hazards = {}
    for setting in values.declared:
        hazard = setting.restart_hazard
        if hazard is not None and not values.has(setting.name, hazard.value):
            hazards[setting.name] = hazard
    return hazards


def hazards_between(before: Resolved, after: Resolved) -> dict[str, RestartHazard]:
    """Return, by setting name, the changes from ``before`` to ``after`` that lose messages if a restart makes them."""
    return {name: hazard for name, hazard in possible_hazards(before).items() if after.has(name, hazard.value)}


def restart_warning(values: Resolved, changes: Mapping[str, str]) -> str:
    """Return a clause that warns against deploying these ``changes`` of settings by a restart; empty if that is
    harmless. ``values`` are the cluster's present settings."""
    hazards = [_hazard_of_change(values, key, new_value) for key, new_value in changes.items()]
    return "; ".join(hazard.warning for hazard in hazards if hazard is not None)


def _hazard_of_change(present_settings: Resolved, key: str, new_value: str) -> RestartHazard | None:
    """Return the hazard if a restart that changes a setting to ``new_value`` loses messages; otherwise None."""
    _role, name = role_and_key(key)
    definition = present_settings.declared[name]
    hazard = definition.restart_hazard
    if hazard is None or not definition.is_same(new_value, hazard.value):
        return None
    is_set_already = present_settings.has(definition.name, new_value)
    return None if is_set_already else hazard
