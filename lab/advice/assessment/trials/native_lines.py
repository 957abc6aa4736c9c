"""Writes a setting that `lab assess` recommends in the broker's own syntax, for users whose files it cannot patch."""

from typing import Final

from lab.advice.advisors import advisor_of
from lab.advice.config_parsing.configuration import Configuration
from lab.advice.config_parsing.editing import Changing
from lab.advice.patches.hunks import Hunk
from lab.plan.plan import Plan
from lab.plan.settings.assignments import role_and_key
from lab.plan.settings.declared import Scope
from lab.plan.settings.resolved import Resolved

_OWNERS: Final = {Scope.SERVER: "the servers", Scope.CLIENT: "the clients"}


def native_hunks(
    configuration: Configuration, plan: Plan, values: Resolved, setting: str, value: str
) -> tuple[Hunk, ...]:
    """Return an advised setting as a line in the syntax of the system's own files, with a phrase that says where it
    belongs. `values` are the present settings.

    Return nothing if the lab does not know that syntax, or if the user's settings stand in a plan.
    """
    editing = advisor_of(plan).editing
    if editing is None or (configuration.form is None and configuration.origins):
        return ()
    role, key = role_and_key(setting)
    change = Changing(values.declared.name_of(key), value, None, values)
    role = role or values.deciding_role(change.name)
    owner = _OWNERS.get(change.scope, f"the {configuration.inventory.noun}")
    if role and change.scope is Scope.SERVER:
        owner = f"each {role}"
    typed = editing.as_typed(change)
    return (Hunk(f"for {owner}, in {typed.within}" if typed.within else f"for {owner}", "", typed.line),)
