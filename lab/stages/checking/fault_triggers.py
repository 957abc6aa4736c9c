"""Refuses a test plan with a fault that waits for an election or a lagging replica which nothing can cause."""

from collections.abc import Iterator

from lab.plan.fault_tables import spec_of
from lab.plan.mistakes import Mistake, Place
from lab.plan.plan import Load, Plan
from lab.plan.settings.assignments import SETTING_TABLES
from lab.systems.registry import driver_of
from nemesis.timing.prerequisites import USUAL_CAUSES, Prerequisite, may_disturb_nodes, prerequisite_of


def uncaused_moments(plan: Plan) -> Iterator[Mistake]:
    """Yield a mistake for each fault whose moment cannot come. A stored plan has none, so that its run can be
    replayed."""
    if plan.versions or plan.from_experiment or plan.nemesis.adaptive or plan.nemesis.skip_missed:
        return
    faults: dict[Place, str] = {("fault", number, "kind"): spec_of(step) for number, step in enumerate(plan.fault)}
    faults |= {("nemesis", "faults", number): text for number, text in enumerate(plan.nemesis.faults)}
    uncaused = {place: moment for place, text in faults.items() if (moment := _moment_that_needs_a_cause(text, plan))}
    if any(may_disturb_nodes(text) for place, text in faults.items() if place not in uncaused):
        return
    for place, moment in uncaused.items():
        text = f"{faults[place]} waits for {moment}, which no fault causes; add one, such as {USUAL_CAUSES[moment]}"
        yield Mistake(text, place, tuple(faults))


def _moment_that_needs_a_cause(fault: str, plan: Plan) -> Prerequisite | None:
    """Return what a fault waits for, unless that may come in this cluster without any fault."""
    moment = prerequisite_of(fault)
    if moment is None or not moment.is_awaited:
        return None
    is_unknown_server = driver_of(plan).may_elect_unprompted or bool(plan.flaws)
    if is_unknown_server or plan.sites.latency.ns or plan.sites.latencies:
        return None
    has_settings = any(getattr(plan, table) for table in SETTING_TABLES)
    may_lag = not plan.simulated and (has_settings or plan.load.rate > Load().rate)
    return None if moment is Prerequisite.LAG and may_lag else moment
