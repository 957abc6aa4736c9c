"""Refuses a plan whose workload needs more than its clients can do."""

from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Final

from lab.errors import PlanError
from lab.plans.mistakes import Mistake, Place
from lab.plans.plan import Plan
from lab.workload_catalogue.declaration import ClientNeed

WORKLOAD: Final[Place] = ("load", "workload")
_CHOICE_OF_CLIENT: Final[tuple[Place, ...]] = (("cluster", "system"), ("load", "client"), ("load", "consume"))


def refuse_without_messages(plan: Plan, subject: str) -> None:
    """Raise PlanError if the plan's workload sends no messages. ``subject`` needs them, such as "an assessment"."""
    if not plan.load.sends_messages:
        name = Path(plan.load.workload).name
        raise PlanError(f"{subject} is about messages, and workload {name} sends none; use `lab run` or `lab search`")


def need_mistakes(plan: Plan, unmet_needs: Mapping[ClientNeed, str]) -> Iterator[Mistake]:
    """Yield a mistake for the first client feature that the plan's workload needs and its client lacks.

    `unmet_needs` maps each lacking feature to the reason.
    """
    for need in plan.load.declared.needs:
        if need in unmet_needs:
            text = f"workload {plan.load.workload} {need.value}, and {unmet_needs[need]}"
            yield Mistake(text, WORKLOAD, _CHOICE_OF_CLIENT)
            return
