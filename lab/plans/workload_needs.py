"""Refuses a plan whose workload needs more than its clients can do."""

from collections.abc import Iterator, Mapping
from typing import Final

from lab.plans.mistakes import Mistake, Place
from lab.plans.plan import Plan
from lab.workload_catalogue.declaration import ClientNeed

WORKLOAD: Final[Place] = ("load", "workload")
_CHOICE_OF_CLIENT: Final[tuple[Place, ...]] = (("cluster", "system"), ("load", "client"), ("load", "consume"))


def need_mistakes(plan: Plan, unmet_needs: Mapping[ClientNeed, str]) -> Iterator[Mistake]:
    """Yield a mistake for the first need of the plan's workload that is among `Product.unmet_needs`."""
    for need in plan.load.declared.needs:
        if need in unmet_needs:
            text = f"workload {plan.load.workload} {need.value}, and {unmet_needs[need]}"
            yield Mistake(text, WORKLOAD, _CHOICE_OF_CLIENT)
            return
