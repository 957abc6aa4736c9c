"""How many random faults a run gets, and how much time lies between them. Pure."""

from typing import Final, NamedTuple

from msgspec.structs import replace

from lab.plan.duration import Duration
from lab.plan.fault_tables import EVERY, SHORTEST_INTERVAL, USUAL_INTERVAL
from lab.plan.plan import Plan
from nemesis.effects import Effect
from nemesis.timing.prerequisites import prerequisite_of
from nemesis.vocabulary import effects_of

QUIET_SHARE: Final = 0.2  # part of the load phase that stays without faults at its beginning, and again at its end
QUIET_MIN: Final = Duration.seconds(2)
SLOT_FILL: Final = 0.8  # the largest part of its slot that a fault lasts, so that it is healed before the next one
FAULTS_AT_LEAST: Final = 2


class Slots(NamedTuple):
    """The equal parts of the load phase that have one random fault each. `wanted` exceeds `number` if time is short."""

    first_ns: int  # when the first begins
    span_ns: int  # of all together
    number: int
    wanted: int

    @property
    def length_ns(self) -> int:
        """The length of one slot."""
        return self.span_ns // self.number


def slots_of(plan: Plan) -> Slots:
    """Return the slots for the random faults of a plan that names some, and is not adaptive."""
    nemesis = plan.nemesis
    quiet_ns = int(plan.time_limit.ns * QUIET_SHARE)
    interval_ns = _interval_ns(plan)
    quiet_ns = max(QUIET_MIN.ns, min(quiet_ns, interval_ns or quiet_ns))
    span_ns = plan.time_limit.ns - 2 * quiet_ns
    wanted = nemesis.count or max(least_count(plan), span_ns // interval_ns if interval_ns else 0)
    return Slots(quiet_ns, span_ns, min(wanted, max(1, span_ns // SHORTEST_INTERVAL.ns)), wanted)


def least_count(plan: Plan) -> int:
    """Return how many faults are drawn however short the run is, so that each of the listed ones comes."""
    return max(FAULTS_AT_LEAST, len(plan.nemesis.faults))


def _interval_ns(plan: Plan) -> int:
    """Return the plan's interval, or a longer one if a fault lasts too long for it; 0 without an interval."""
    nemesis = plan.nemesis
    if nemesis.interval is None or nemesis.count:
        return 0
    needed_ns = int(nemesis.lasting.ns / SLOT_FILL) if nemesis.lasting and not nemesis.overlap else 0
    return max(nemesis.interval.ns, needed_ns, SHORTEST_INTERVAL.ns)


def with_usual_interval(plan: Plan) -> Plan:
    """Return the plan with `USUAL_INTERVAL` if it leaves the number of its faults open, and has time for more than
    `least_count`.

    A run stores the result. So a stored plan that would get more faults comes from a release without intervals, and
    gets the count that it had then.
    """
    nemesis = plan.nemesis
    if nemesis.adaptive or nemesis.count or nemesis.interval or not nemesis.faults:
        return plan
    if not all(map(_can_recur, nemesis.faults)):
        return plan
    paced = replace(plan, nemesis=replace(nemesis, interval=USUAL_INTERVAL))
    if slots_of(paced).wanted == least_count(plan):
        return plan
    return replace(plan, nemesis=replace(nemesis, count=least_count(plan))) if plan.versions else paced


def _can_recur(fault: str) -> bool:
    """Return whether a fault can come any number of times: the cluster is as before once it is over, and it has no
    timing of its own. Repeating `destroy`, for example, uses up the spare nodes."""
    effects = effects_of(fault)
    is_undone = not effects.permanent or effects.has(Effect.TRANSFERS_LEADERSHIP)
    damages_store = effects.has(Effect.LOSES_STORE, Effect.CORRUPTS_STORE)
    changes_members = effects.has(Effect.ADDS_MEMBER, Effect.REMOVES_MEMBER)
    has_own_timing = EVERY in fault or ",when=" in fault or prerequisite_of(fault) is not None
    return is_undone and not (damages_store or changes_members or has_own_timing)


def interval_remarks(plan: Plan) -> list[str]:
    """Return a sentence if the faults cannot come at an interval that the user has chosen."""
    nemesis = plan.nemesis
    if nemesis.interval is None:
        return []
    if not nemesis.faults:
        return ["nemesis.interval has no effect, since the plan draws no faults; --nemesis names some"]
    slots = slots_of(plan)
    instead = f"faults come every {slots.length_ns / 1e9:.3g} s instead of every {nemesis.interval}"
    if slots.length_ns < nemesis.interval.ns:
        return [f"{instead}, so that {slots.number} fit into time_limit = {plan.time_limit}"]
    if _interval_ns(plan) > nemesis.interval.ns and "nemesis.interval" in plan.written.paths:
        return [f"{instead}, since each lasts {nemesis.lasting}; nemesis.overlap = true lets them overlap"]
    return []
