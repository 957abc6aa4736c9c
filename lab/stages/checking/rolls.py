"""Validates the versions and settings that a plan's rolling restarts give to the nodes, like those at the start."""

from collections.abc import Iterator
from itertools import chain, pairwise

from msgspec.structs import replace

from lab.errors import PlanError
from lab.plan.fault_tables import Nemesis
from lab.plan.mistakes import Mistake
from lab.plan.plan import Plan
from lab.plan.settings.assignments import role_and_key
from lab.plan.settings.declared import Scope
from lab.plan.settings.restart_hazards import hazards_between
from lab.plan.settings.sentences import shadowed_sentences
from lab.systems.interface.changes import changes_of, rolled_plans
from lab.systems.registry import driver_of
from nemesis.injectors.planned_restarts import Change


def roll_mistakes(plan: Plan) -> Iterator[Mistake]:
    """Yield a mistake for each change with which the nodes cannot run. Raises SetupError if a server is missing."""
    stage = plan
    for place, change in changes_of(plan):
        try:
            stage = checked_change(stage, change)
        except PlanError as error:
            yield Mistake(str(error), place)


def roll_remarks(plan: Plan) -> list[str]:
    """Return a sentence for each value that has no effect after a roll, unless it had none from the start, and for
    each that loses messages if a restart deploys it."""
    driver = driver_of(plan)
    stages = [plan, *rolled_plans(plan, driver.resolved_settings(plan), driver.changed)]
    values = [driver.resolved_settings(stage) for stage in stages]
    first, *later = map(shadowed_sentences, values)
    remarks = [f"after the roll, {sentence}" for sentence in chain(*later) if sentence not in first]
    for before, after in pairwise(values):
        remarks += (hazard.warning for hazard in hazards_between(before, after).values())
    return list(dict.fromkeys(remarks))


def checked_change(plan: Plan, change: Change) -> Plan:
    """Return the plan of the nodes after a change, without faults. Raises PlanError if they cannot run so, and
    SetupError if their server is missing."""
    driver = driver_of(plan)
    calm = replace(plan, fault=(), nemesis=Nemesis())
    declared = driver.resolved_settings(calm).declared
    for key in change.settings:
        if declared.scope_of(key) is not Scope.SERVER:
            raise PlanError(f"roll: {key} is no setting of the servers, so no restart changes it")
        if declared[role_and_key(key)[1]].feature:
            raise PlanError(f"roll: {key} is the level of a feature, which only the fault finalize changes")
    if reason := driver.change_refusal(calm, change):
        raise PlanError(f"roll: {reason}")
    changed = driver.changed(calm, change)
    mistakes = [*driver.mistakes(changed), *driver.settings_review(changed).mistakes]
    if mistakes := mistakes or [*driver.installed_review(changed).mistakes]:
        raise PlanError(f"after the roll: {'; '.join(mistake.words for mistake in mistakes)}")
    return changed
