"""Adds faults that hit consumers to the random faults of a plan that `lab search` has generated. Pure and seeded."""

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from lab.plan.plan import Plan
from lab.plan.schedules.admin_operations import is_operation
from lab.plan.schedules.crash_episodes import has_only_crashes
from lab.plan.schedules.randomness import random_stream
from nemesis.injectors.consumer_deployments import DEPLOY, ConsumerChange
from nemesis.targets import BUSY_CONSUMER

CONSUMER_FAULTS: Final = (
    f"kill:{BUSY_CONSUMER}",
    f"pause:{BUSY_CONSUMER}",
    *(f"{DEPLOY}:{change}" for change in ConsumerChange),
)
MAX_FAULTS_PER_RUN: Final = 2
CONSUMER_FAULT_PROBABILITY: Final = 0.7
"""Applies to each run with random faults and consumers."""


def with_consumer_faults(plan: Plan, seed: int, possible: Sequence[str]) -> Plan:
    """Return the plan with a few of the ``possible`` consumer faults added to its random faults.

    The seed decides whether any are added. A plan with only admin operations, or only crashes at file operations, is
    returned unchanged.
    """
    rng = random_stream(seed, "consumer faults")
    if (
        has_only_crashes(plan)
        or all(map(is_operation, plan.nemesis.faults))
        or rng.random() >= CONSUMER_FAULT_PROBABILITY
    ):
        return plan
    drawn = rng.sample(possible, min(MAX_FAULTS_PER_RUN, len(possible)))
    return replace(plan, nemesis=replace(plan.nemesis, faults=(*plan.nemesis.faults, *drawn)))
