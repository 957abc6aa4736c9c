"""Adds faults of consumers to the random faults of a search. Pure and seeded."""

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from lab.generator.admin_operations import is_operation
from lab.generator.crash_episodes import has_only_crashes
from lab.plans.plan import Plan
from lab.recording.randomness import random_stream
from nemesis.consumer_lever import DEPLOY, ConsumerChange
from nemesis.targets import BUSY_CONSUMER

CONSUMER_FAULTS: Final = (
    f"kill:{BUSY_CONSUMER}",
    f"pause:{BUSY_CONSUMER}",
    *(f"{DEPLOY}:{change}" for change in ConsumerChange),
)
MOST_PER_RUN: Final = 2
SHARE: Final = 0.7
"""Of the runs with random faults and consumers."""


def with_consumer_faults(plan: Plan, seed: int, possible: Sequence[str]) -> Plan:
    """Return an adaptive plan, for most seeds with some of the ``possible`` ones of `CONSUMER_FAULTS`. Plans that
    consist of operations or of crashes at file operations stay as they are."""
    rng = random_stream(seed, "consumer faults")
    if has_only_crashes(plan) or all(map(is_operation, plan.nemesis.faults)) or rng.random() >= SHARE:
        return plan
    drawn = rng.sample(possible, min(MOST_PER_RUN, len(possible)))
    return replace(plan, nemesis=replace(plan.nemesis, faults=(*plan.nemesis.faults, *drawn)))
