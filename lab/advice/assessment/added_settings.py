"""The client settings that `lab assess` adds to a user's configuration in order to run its own load on the cluster."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from checkers.declarations.claims import Claims
from lab.advice.config_parsing.configuration import Configuration
from lab.plan.mistakes import value_at
from lab.plan.plan import Plan
from lab.plan.settings.assignments import Layer, Origin, Origins, slots_in
from lab.plan.settings.resolved import Resolved
from lab.stages.checking.remedied import lacking_changes


@dataclass(frozen=True, slots=True, kw_only=True)
class AddedSettings:
    """The settings, and the sentences about them for the lists of a `Configuration`."""

    changes: Mapping[str, str]  # by the names under which --set takes them
    assumed: Sequence[str]
    conditions: Sequence[str]


def added_settings(plan: Plan, settings: Resolved, claims: Claims) -> AddedSettings:
    """Return the client settings that the lab must add to a plan, with sentences that tell the user about them.

    The lab's consumer group is new and has no stored progress, so without them it may skip messages after an early
    fault. `settings` are the plan's present values, and `claims`, the system's guarantees under them, name the needed
    ones. This needs no server.
    """
    changes = lacking_changes(plan, settings, claims.to_keep_progress.settings)
    if not changes:
        return AddedSettings(changes=changes, assumed=[], conditions=[])
    assignments = ", ".join(f"{key}={value}" for key, value in changes.items())
    assumption = (
        "Your consumer group exists and has stored its progress. The lab's is new, so it runs with "
        f"{assignments}; otherwise it would skip messages after a fault that precedes its first commit."
    )
    client_assignments = assignments.replace("client.", "")
    condition = (
        f"No event shows this loss: without `{client_assignments}`, a consumer group that has no stored progress "
        "skips the messages that wait for it. The lab was not given that setting, so check your consumers."
    )
    return AddedSettings(changes=changes, assumed=[assumption], conditions=[condition])


def origins_with_added(configuration: Configuration, tables: Mapping[str, Any]) -> Origins:
    """Return where each setting comes from, for messages about it: the user's files or options, or the lab.

    `tables` are the TOML tables of the plan that the lab runs. A value in them that differs from the user's
    `configuration` is attributed to the lab.
    """
    changed = (slot for slot in slots_in(tables) if value_at(tables, slot) != value_at(configuration.tables, slot))
    return {**configuration.value_origins, **dict.fromkeys(changed, Origin(Layer.LAB))}
