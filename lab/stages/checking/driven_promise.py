"""Rejects a rolling restart of a background cluster that would weaken the guarantees by which the run is judged.

A run is judged by the weakest guarantee of the settings in its plan, those of its rolling restarts included. That is
fixed when the cluster starts, and a user who injects faults by hand or from Python neither runs these restarts nor
announces others.
"""

from collections.abc import Sequence

from msgspec.structs import replace

from lab.errors import PlanError
from lab.plan.fault_tables import FaultStep, Nemesis
from lab.plan.plan import Plan
from lab.systems.interface.changes import changes_of
from lab.systems.registry import driver_of


def refuse_weakening_rolls(plan: Plan, steps: Sequence[FaultStep]) -> None:
    """Raise PlanError if a rolling restart would change settings so that an acknowledgement guarantees less than at the
    cluster's start.

    Both the restarts in `plan` and those among the user's `steps` count. An interactive experiment is judged by
    guarantees that are fixed at the start, and these would not match the nodes.
    """
    calm = replace(plan, fault=(), nemesis=Nemesis())
    if _is_weakened(calm, plan):
        raise PlanError(
            "a roll in the cluster's plan weakens what an acknowledgement promises, so the load would be judged by "
            "settings that no node has: remove that roll, or use `lab run`"
        )
    if _is_weakened(calm, replace(calm, fault=tuple(steps))):
        raise PlanError(
            "a roll that weakens what an acknowledgement promises cannot be combined with the lab's load here, which "
            "is judged by the cluster's initial settings: put the roll into a plan for `lab run`"
        )


def _is_weakened(calm: Plan, rolled: Plan) -> bool:
    """Return whether the rolling restarts in the plan `rolled` change what an acknowledgement guarantees. `calm` is the
    same plan without faults."""
    return any(changes_of(rolled)) and _promise_strength(rolled) != _promise_strength(calm)


def _promise_strength(plan: Plan) -> tuple[int, bool, bool, int]:
    """Return what an acknowledgement promises with the weakest settings of a plan, as a value that can be compared."""
    return driver_of(plan).claims(plan).strength
