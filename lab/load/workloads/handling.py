"""Simulates a consumer's processing of received messages: spends the plan's time on them, and records that."""

from lab.load.workloads.client_process import ClientProcess, Entries
from lab.load.workloads.load_clock import LoadClock
from lab.load.workloads.outcomes import Completion
from lab.load.workloads.values import thread_and_counter
from lab.plan.duration import NS_PER_S
from lab.plan.plan import Plan
from lab.plan.schedules.operations import due_ns


async def handle(
    process: ClientProcess,
    clock: LoadClock,
    queue: str,
    entries: Entries,
    *,
    fails: bool = False,
    is_instant: bool = False,
) -> bool:
    """Work on messages for the plan's handling time, and record that as one operation. Return whether the work has
    ended; it is given up when the clock is stopped. With ``fails``, it ends without success. Work that
    ``is_instant`` takes no time."""
    load = process.context.plan.load
    value = {queue: entries}
    extras = {"group": process.group, "reconsume": 0}
    process.invoke("handle", value, **extras)
    work_s = max(load.handling_s * len(entries), _lacking_lag_s(process.context.plan, clock, entries))
    has_ended = is_instant or not work_s or await clock.sleep_unless_stopped(work_s)
    outcome = "fail" if fails else "ok"
    process.complete("handle", value, Completion(outcome if has_ended else "info"), **extras)
    return has_ended


def _lacking_lag_s(plan: Plan, clock: LoadClock, entries: Entries) -> float:
    """Return how long it takes until the newest message is as old as load.consumer_lag. Older messages do not wait, so
    consumers catch up after an outage."""
    if not (lag_ns := plan.load.lag_ns):
        return 0.0
    sends = filter(None, (thread_and_counter(str(value)) for _, value in entries))
    age_ns = min((clock.now() - due_ns(plan, *send) for send in sends), default=lag_ns)
    return min(lag_ns, max(0, lag_ns - age_ns)) / NS_PER_S
