"""Shifts the planned times of a run's random faults by the time that the run spent waiting for the cluster. Pure."""

from collections.abc import Sequence
from dataclasses import replace

from checkers.history.lab_events import Awaited, Wait
from lab.plan.schedules.faults import FaultPlan


def after_waits(faults: Sequence[FaultPlan], waits: Sequence[Wait]) -> list[FaultPlan]:
    """Return the faults of a schedule, each drawn one postponed by the waits before it, and lengthened by its own."""
    planned_at_ns = {fault.id: fault.at_ns for fault in faults}
    of_faults = [wait for wait in waits if wait.fault in planned_at_ns]

    def moved(fault: FaultPlan) -> FaultPlan:
        earlier = [
            wait for wait in of_faults if wait.awaited is Awaited.WARM_UP or planned_at_ns[wait.fault] < fault.at_ns
        ]
        own = [wait for wait in of_faults if wait.fault == fault.id and wait.awaited is not Awaited.WARM_UP]
        delay_ns = sum(whole_ms(wait.ns) for wait in earlier)
        growth_ns = sum(whole_ms(wait.ns) for wait in own)
        heal_ns = None if fault.heal_ns is None else fault.heal_ns + delay_ns + growth_ns
        return replace(fault, at_ns=fault.at_ns + delay_ns, heal_ns=heal_ns)

    return [moved(fault) if fault.is_drawn else fault for fault in faults]


def whole_ms(ns: int) -> int:
    """Round nanoseconds to whole milliseconds, which are readable in a plan."""
    return round(ns, -6)
