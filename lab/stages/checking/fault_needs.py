"""Adds to a test plan what its faults need, such as a second network link for ``unplug``, unless it says otherwise.

It does so only where there is just one way.
"""

import contextlib
from string import ascii_lowercase

from msgspec.structs import replace

from lab.plan.duration import Duration
from lab.plan.fault_tables import FaultStep
from lab.plan.plan import Plan
from lab.plan.topology import (
    groups_of_faults,
    has_effect,
)
from lab.systems.registry import driver_of
from nemesis.catalogue import CatalogueError, effects_of, parse
from nemesis.effects import Effect, Need

LONGEST_WAIT_FOR_SERVICE = Duration.seconds(60)
"""A group is added or removed only while the cluster serves, which another fault may delay."""


def with_fault_needs(plan: Plan) -> Plan:
    """Return the plan with a second network link for `unplug`, and with the groups of `add-group` and
    `remove-group`."""
    if plan.nemesis.adaptive:
        return plan
    if has_effect(plan, Need.SECOND_LINK):
        plan = plan.with_absent("cluster", lines=2)
    if has_effect(plan, Need.BROKER_GROUPS) and driver_of(plan).has_broker_groups:
        plan = _with_named_groups(_with_group_changes_as_steps(plan))
    return plan


def _with_group_changes_as_steps(plan: Plan) -> Plan:
    """Return the plan with a step for each change of the groups that it lists among its random faults. A group can be
    added or removed only once, whereas random faults are repeated, and in any order."""
    changes = [text for text in plan.nemesis.faults if _changes_groups(text)]
    steps = [
        FaultStep(
            kind=text,
            at=Duration(plan.time_limit.ns * (number + 1) // (len(changes) + 2)),
            await_service=LONGEST_WAIT_FOR_SERVICE,
        )
        for number, text in enumerate(changes)
    ]
    others = tuple(text for text in plan.nemesis.faults if text not in changes)
    return replace(plan, fault=(*plan.fault, *steps), nemesis=replace(plan.nemesis, faults=others))


def _changes_groups(text: str) -> bool:
    with contextlib.suppress(CatalogueError):  # the check of the random faults reports it
        parse(text)
        return effects_of(text).has(Need.BROKER_GROUPS)
    return False


def _with_named_groups(plan: Plan) -> Plan:
    """Return the plan with a second group, and with broker-c and so on as long as its faults name each of them."""
    if plan.cluster.sizes:
        return plan
    named = groups_of_faults(plan, Effect.ADDS_GROUP, Effect.REMOVES_GROUP)
    count = 2
    while count < len(ascii_lowercase) and f"broker-{ascii_lowercase[count]}" in named:
        count += 1
    return plan.with_absent("cluster", groups=count)
