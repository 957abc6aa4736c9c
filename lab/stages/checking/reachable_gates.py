"""Finds before a run whether its load is too slow to reach the minimum numbers of sends that a verdict needs.

A run waits for such a minimum ("gate") only up to a limit, and never moves or lengthens a fault whose times the plan
gives.
"""

import math
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from checkers.history.meta import Gates
from lab.errors import PlanError
from lab.plan.duration import NS_PER_S
from lab.plan.fault_tables import LONGEST_GATE_WAIT
from lab.plan.plan import Plan
from lab.plan.schedules.faults import FaultPlan, fault_schedule
from lab.systems.registry import driver_of
from nemesis.effects import Effect
from nemesis.timing.prerequisites import may_disturb_nodes, prerequisite_of

MARGIN: Final = 1.5
"""An advised value gives this multiple of the sends that a gate needs, since they are due at irregular times."""


class Stretch(NamedTuple):
    """A part of the load in which a gate counts, with the `sends` that it needs at least."""

    gate: str
    name: str  # completes "sends …"
    sends: float
    planned_ns: int
    may_grow: bool

    def possible_sends(self, rate: int) -> int:
        """Return how many sends are due in it if it lasts as long as it may."""
        return rate * (self.planned_ns + self.may_grow * LONGEST_GATE_WAIT.ns) // NS_PER_S

    def enough_rate(self) -> int:
        """Return the rate at which the gate is met without waiting."""
        return math.ceil(MARGIN * self.sends * NS_PER_S / self.planned_ns)


def refuse_unreachable_gates(plan: Plan) -> None:
    """Raise PlanError if a gate cannot be met although the load waits for it as long as it may. A plan that
    expects the verdict unknown or invalid needs no gate."""
    if plan.judge.expect in ("unknown", "invalid"):
        return
    for stretch in _short_stretches(plan):
        if stretch.may_grow:
            raise PlanError(f"{_lack_text(plan, stretch)}, even if the load waits {LONGEST_GATE_WAIT} for them")


def gate_warnings(plan: Plan) -> list[str]:
    """Return a warning if the plan's own times leave too few sends for a gate. The run may still find a violation."""
    fixed = [stretch for stretch in _short_stretches(plan) if not stretch.may_grow]
    if not fixed:
        return []
    worst = max(fixed, key=Stretch.enough_rate)
    return [f"{_lack_text(plan, worst)}. So the run can hardly be valid; --rate {worst.enough_rate()} would do."]


def options_for_gates(plans: Sequence[Plan]) -> dict[str, str]:
    """Return the options of `lab run`, with their values, that let all these plans meet the gates for which they are
    refused."""
    refused = [(plan, stretch) for plan in plans for stretch in _short_stretches(plan) if stretch.may_grow]
    rate = max((stretch.enough_rate() for _, stretch in refused if stretch.gate != "send_ok"), default=0)
    limits_s = [
        math.ceil(MARGIN * stretch.sends / (rate or plan.load.rate))
        for plan, stretch in refused
        if stretch.gate == "send_ok" and stretch.possible_sends(rate or plan.load.rate) < MARGIN * stretch.sends
    ]
    options = {"--rate": str(rate)} if rate else {}
    return options | ({"--time-limit": f"{max(limits_s)}s"} if limits_s else {})


def _lack_text(plan: Plan, stretch: Stretch) -> str:
    return (
        f"A verdict needs {stretch.sends:,.0f} sends {stretch.name} (the gate {stretch.gate}), but at a rate of "
        f"{plan.load.rate} a second only {stretch.possible_sends(plan.load.rate):,} are due"
    )


def _short_stretches(plan: Plan) -> list[Stretch]:
    """Return the stretches with too few sends. An open-ended plan has none, since its times depend on the cluster."""
    if plan.is_open_ended:
        return []
    stretches = _stretches(plan, fault_schedule(plan, plan.seed or 0))
    return [one for one in stretches if one.planned_ns > 0 and one.possible_sends(plan.load.rate) < one.sends]


def _stretches(plan: Plan, schedule: Sequence[FaultPlan]) -> Iterator[Stretch]:
    gates = Gates(**{**plan.load.declared.gates, **plan.judge.gates})
    limit_ns = plan.time_limit.ns
    around_faults = list(_stretches_around_faults(plan, schedule, gates))
    yield from around_faults
    waits_ns = sum(
        max(0, int(MARGIN * one.sends * NS_PER_S / plan.load.rate) - one.planned_ns)
        for one in around_faults
        if one.may_grow and one.gate != "recovered_send_ok"
    )
    yield Stretch("send_ok", "in all", gates.send_ok, limit_ns + waits_ns, may_grow=True)


def _stretches_around_faults(plan: Plan, schedule: Sequence[FaultPlan], gates: Gates) -> Iterator[Stretch]:
    """Yield the stretches before, during and after the faults, as far as the schedule tells their lengths."""
    if not schedule or not all(map(_strikes_on_time, schedule)):
        return
    # The partitions of a system file share a gate, and so do the topics of a workload with routes.
    is_shared = not driver_of(plan).has_broker_groups or plan.load.declared.has_routes
    groups = 1 if is_shared else len(plan.cluster.nodes)
    first = schedule[0]
    yield Stretch("warm_send_ok", "before the first fault", groups * gates.warm_send_ok, first.at_ns, first.is_drawn)
    for fault in schedule:
        if fault.heal_ns is not None and may_disturb_nodes(fault.spec) and not fault.effects.permanent:
            name = f"during {fault.kind} ({fault.id})"
            length_ns = fault.heal_ns - fault.at_ns
            yield Stretch("attempts_per_fault", name, gates.attempts_per_fault, length_ns, fault.may_grow)
    if all(fault.heal_ns is not None for fault in schedule):
        rest_ns = plan.time_limit.ns - max(fault.heal_ns or 0 for fault in schedule)
        yield Stretch("recovered_send_ok", "after the last fault", groups * gates.recovered_send_ok, rest_ns, True)


def _strikes_on_time(fault: FaultPlan) -> bool:
    """Return whether a fault meets the load at the times of the schedule."""
    has_own_times = fault.effects.has(Effect.STOPS_LOAD, Effect.RUNS_COMMAND, Effect.RESTARTS_PROCESS)
    return not (has_own_times or fault.outlasts or prerequisite_of(fault.spec) or ",when=" in fault.spec)
