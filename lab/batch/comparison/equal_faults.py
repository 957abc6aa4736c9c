"""Tells whether all configurations that `lab run --vary` compares get the same faults.

An operator's promotion of a follower is a response to a fault, so it may differ.
"""

from collections import Counter
from collections.abc import Sequence
from typing import Final

from lab.batch.comparison.combinations import Combination
from lab.errors import PlanError
from lab.plan.duration import Duration
from lab.plan.plan import Plan
from lab.plan.promotions import is_promotion
from lab.plan.schedules.faults import fault_schedule
from lab.plan.schedules.tolerated_faults import family_of
from lab.systems import envelope_of

_CHOOSING_FAULTS: Final = ("nemesis", "time_limit", "upgrade_to")
"""Whoever varies one of these options, or a key of the table [nemesis], asks for different faults."""


def have_equal_faults(cells: Sequence[tuple[Combination, Plan]]) -> bool:
    """Tell whether the plans of one seed have the same faults, apart from the differences that a varied key asks for.

    Adaptive faults follow from what each cell promises to survive, so the user cannot make them equal. Any other
    difference raises PlanError.
    """
    are_equal = True
    first_cells: dict[tuple[str, ...], tuple[Combination, list[str]]] = {}
    for combination, plan in cells:
        faults = _fault_texts(plan, is_upgrade=combination.options.upgrade_to is not None)
        first, first_faults = first_cells.setdefault(combination.values_of(_CHOOSING_FAULTS), (combination, faults))
        are_equal = are_equal and faults == first_faults
        if faults != first_faults and not plan.nemesis.adaptive:
            raise PlanError(
                "the cells would meet different faults; write the same for all as [[fault]] in a plan"
                f"\n  {first.label}: {_difference_text(first_faults, faults)}"
                f"\n  {combination.label}: {_difference_text(faults, first_faults)}"
            )
    return are_equal


def _difference_text(faults: Sequence[str], others: Sequence[str]) -> str:
    """List the faults of one cell that the other lacks."""
    return ", ".join((Counter(faults) - Counter(others)).elements()) or "no fault that the other lacks"


def _fault_texts(plan: Plan, *, is_upgrade: bool) -> list[str]:
    """Return the failures of a plan. An upgrade's steps name each cell's own release, so only their kinds count."""
    if plan.nemesis.adaptive:
        named = set(map(family_of, plan.nemesis.faults))
        reaches = envelope_of(plan).reach.items()
        return [f"{kind} of {reach.value}" for kind, reach in reaches if kind in named or not named]
    faults = [fault for fault in fault_schedule(plan, plan.seed or 0) if not is_promotion(fault.spec)]
    return [fault.kind if is_upgrade else f"{fault.spec} at {Duration(fault.at_ns)}" for fault in faults]
