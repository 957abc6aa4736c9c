"""Rejects a test plan whose pass conditions ([judge]) need something that its run would not measure.

Such a condition would leave every verdict unknown, or would be passed over.
"""

from collections.abc import Iterator
from typing import Final

from checkers.declarations.bounds import PLAN_BOUNDS
from checkers.declarations.check_names import CheckCode, code_of, name_of
from lab.plan.client_behaviour import (
    sends_half_messages,
)
from lab.plan.mistakes import Mistake, Place
from lab.plan.plan import GRPC, Plan
from lab.plan.workload_catalogue import workload_names
from lab.stages.checking.simulation import NOT_JUDGED

THROUGH_PROXIES: Final = {
    "progress-with-quorum": "gRPC clients depend on proxies, whose faults and caches this check does not know",
}
STORED_LATER: Final = dict.fromkeys(
    ("log-follows-time", "first-in-first-out"),
    "a message gets its place in a queue when it is committed or due, not when it is sent",
)
LOAD: Final[tuple[Place, ...]] = (("load", "client"), ("load", "workload"), ("load", "consumers"))
NO_MONITORING: Final = "no monitoring watches the run; set monitor.command, or --monitor lab"


def waived_by_load(plan: Plan) -> dict[str, str]:
    """Return the checks that cannot judge the plan's kind of load, each with the reason."""
    through_proxies = THROUGH_PROXIES if plan.load.client == GRPC else {}
    is_stored_later = sends_half_messages(plan) or plan.load.traits.is_delayed
    return through_proxies | (STORED_LATER if is_stored_later else {})


def unmeasured_demands(plan: Plan) -> Iterator[Mistake]:
    """Yield a mistake for each bound, gate and added check that the run could not judge."""
    judge = plan.judge
    removed = {name_of(code_of(word)) for word in judge.remove}
    for bound in filter(PLAN_BOUNDS.__contains__, judge.bounds):
        check = name_of(PLAN_BOUNDS[bound].check_for(pops=plan.load.pops, from_programs=False))
        if reason := f"judge.remove has its check, {check}" if check in removed else _why_unmeasured(plan, bound):
            place = ("judge", "bounds", bound)
            yield Mistake(f"nothing measures {bound} in [judge.bounds]: {reason}", place, (*LOAD, ("monitor",)))
    if plan.load.pops and judge.gates.get("deliveries"):
        consumers = f"the consumers of client {GRPC}" if plan.load.client == GRPC else "POP consumers"
        mistake = f"nothing counts deliveries in [judge.gates]: {consumers} know no offsets"
        yield Mistake(mistake, ("judge", "gates", "deliveries"), LOAD)
    unjudged = waived_by_load(plan) | dict.fromkeys(removed, "judge.remove has it, too")
    if not plan.monitor.watches:
        unjudged["monitoring-notices"] = NO_MONITORING
    for number, word in enumerate(judge.add):
        if (check := name_of(code_of(word))) in unjudged:
            mistake = f"the check {check} in judge.add cannot run: {unjudged[check]}"
            yield Mistake(mistake, ("judge", "add", number), (*LOAD, ("monitor",)))


def _why_unmeasured(plan: Plan, bound: str) -> str:
    """Return why the plan's load or monitoring gives no figure for a bound; empty if it gives one."""
    check = PLAN_BOUNDS[bound].check
    if plan.simulated and name_of(check) in NOT_JUDGED:
        return NOT_JUDGED[name_of(check)]
    if check == CheckCode.MONITORING_NOTICES and not plan.monitor.watches:
        return NO_MONITORING
    if bound == "consumer_rto_s" and not plan.load.traits.senders_read and not plan.load.consumes:
        return "the load has no consumers"
    if check == CheckCode.DELIVERY and not plan.load.consumes:
        return "the load has no consumer group"
    if bound == "timer_lateness_s" and not plan.load.traits.is_delayed:
        return f"only the workload {workload_names(lambda workload: workload.traits.is_delayed)} has timer messages"
    return ""
