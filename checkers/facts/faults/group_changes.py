"""Tells when a broker group served the tested topic, since a test plan may add or remove a group during the load."""

from typing import Final

from checkers.facts.facts import Facts
from checkers.facts.faults.fault_effects import Effect
from checkers.history.columns import NEVER

LATE_GROUPS: Final = "late-groups"
"""The event that lists the groups which begin without the topic."""


def added_at(facts: Facts, group: str) -> int:
    """Return when a broker group was added to the topic: 0 if it served it from the start, NEVER if it never did."""
    if not _starts_without_topic(facts, group):
        return 0
    additions = (step for step in facts.faults if step.has(Effect.ADDS_GROUP) and step.is_injection_proven)
    nodes = facts.history.meta.groups[group].nodes
    return min((step.inject_end for step in additions if step.touches(nodes)), default=int(NEVER))


def _starts_without_topic(facts: Facts, group: str) -> bool:
    """Tell whether the lab has listed a broker group among those that get the topic only later."""
    return any(isinstance(event.value, list) and group in event.value for event in facts.history.lab(LATE_GROUPS))


def removed_at(facts: Facts, group: str) -> int:
    """Return when the proven removal of a group began; NEVER if the group stayed in service."""
    removals = (step for step in facts.faults if step.has(Effect.REMOVES_GROUP) and step.is_injection_proven)
    nodes = facts.history.meta.groups[group].nodes
    return min((step.inject_begin for step in removals if step.touches(nodes)), default=int(NEVER))


def is_removed(facts: Facts, group: str) -> bool:
    """Tell whether a group was taken out of service during the load."""
    return removed_at(facts, group) < int(NEVER)
