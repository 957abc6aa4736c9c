"""For `lab shrink` and `lab search`: rounds the times of a minimized test plan's faults, so that it is easy to read."""

from collections.abc import Collection, Iterator
from typing import Final

from msgspec.structs import replace

from lab.plan.duration import NS_PER_S, Duration
from lab.plan.plan import FaultStep, Plan

MILLISECOND: Final = Duration.seconds(0.001)
UNITS: Final = (Duration.seconds(1), Duration.seconds(0.1))


def rounder(plan: Plan) -> Iterator[Plan]:
    """Yield the plan with rounder times, the roundest first: for each unit those of all faults, then of each alone."""
    places = range(len(plan.fault))
    choices = [(unit, chosen) for unit in UNITS for chosen in (places, *([place] for place in places))]
    seen = [plan]
    for unit, chosen in (*choices, (MILLISECOND, places)):
        if (candidate := _rounded(plan, unit, chosen)) not in seen:
            seen.append(candidate)
            yield candidate


def in_milliseconds(plan: Plan) -> Plan:
    """Return the plan with times of whole milliseconds."""
    return _rounded(plan, MILLISECOND, range(len(plan.fault)))


def _rounded(plan: Plan, unit: Duration, places: Collection[int]) -> Plan:
    round_step = _lengthened if plan.is_open_ended else _moved
    steps = tuple(round_step(step, unit.ns) if place in places else step for place, step in enumerate(plan.fault))
    return replace(plan, fault=steps, time_limit=_up(plan.time_limit, NS_PER_S))


def _moved(step: FaultStep, unit_ns: int) -> FaultStep:
    """Move the beginning and the end of a fault to the nearest unit, which keeps the order of all faults' times."""
    at_ns = round(step.at.ns / unit_ns) * unit_ns
    if step.lasting is None:
        return replace(step, at=Duration(at_ns))
    end_ns = round((step.at.ns + step.lasting.ns) / unit_ns) * unit_ns
    return replace(step, at=Duration(at_ns), lasting=Duration(max(unit_ns, end_ns - at_ns)))


def _lengthened(step: FaultStep, unit_ns: int) -> FaultStep:
    """Round up the times of a fault that others may wait for: a system may promise to survive it only if it lasts
    until a failover, or begins after a recovery."""
    return replace(step, at=_up(step.at, unit_ns), lasting=step.lasting and _up(step.lasting, unit_ns))


def _up(time: Duration, unit_ns: int) -> Duration:
    return Duration(-(-time.ns // unit_ns) * unit_ns)
