"""Divides the scripted fault scenarios among the runs of `lab search`, and builds the test plan of each such run."""

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from lab.plan.duration import Duration
from lab.plan.plan import MIN_TIME_LIMIT, Nemesis, Plan
from lab.plan.schedules.admin_operations import PROMOTE, with_promotion_keys
from lab.plan.schedules.search_plans import MESSAGE_BYTES, largest_bytes, rate_for, search_plan, send_timeout
from lab.plan.schedules.situations.catalogue import SITUATIONS
from lab.plan.schedules.situations.declaration import LoadNeed, Situation
from lab.plan.schedules.situations.recovery_steps import sends_until_compaction
from lab.plan.schedules.tolerated_faults import Envelope

MAX_SITUATIONS_PER_RUN: Final = 4
SLOW_LINK_PRODUCER_COUNT: Final = 36
"""So many producers keep up the rate behind a slow link."""
LONG_TAIL_PRODUCER_COUNT: Final = 60
"""So many producers keep up the rate at a leader that answers none of them."""
TIMEOUT_WITH_RETRIES: Final = Duration.seconds(8)
"""A send with its retries must outlast a transfer of the leadership, and each attempt a slow link."""
MAX_CLIENT_HOSTS: Final = 5  # each is a process
CONSUMER_UTILIZATION: Final = 0.95
_NEEDS_WITH_OWN_LOAD: Final = frozenset(
    {LoadNeed.LARGE_MESSAGES, LoadNeed.WAITING_MESSAGES, LoadNeed.REJECTIONS, LoadNeed.RETENTION}
)


def next_situations(wanted: Sequence[Situation]) -> tuple[Situation, ...]:
    """Return the scripted fault scenarios (situations) of the next run, in the order of the catalogue `SITUATIONS`.

    The run gets the first `wanted` scenario, and some others that work with the same client load.
    """
    first = wanted[0]
    compatible = [other for other in SITUATIONS if other in wanted and _can_share_load(first, other)]
    runs = _spread_over_runs(compatible)  # plans the later runs too, so that all get about equally many scenarios
    run_with_first = next(run for run in runs if first in run)
    return tuple(sorted(run_with_first, key=SITUATIONS.index))


def _can_share_load(one: Situation, other: Situation) -> bool:
    """Return whether two situations agree in the needs that call for a separate load, such as large messages."""
    return one.needs.intersection(_NEEDS_WITH_OWN_LOAD) == other.needs.intersection(_NEEDS_WITH_OWN_LOAD)


def _spread_over_runs(situations: Sequence[Situation]) -> list[list[Situation]]:
    """Divide fault scenarios (situations) evenly among as few runs as possible, at most `MAX_SITUATIONS_PER_RUN` each.

    No run gets two scenarios with `ends_run`. The order within a run is left to the caller.
    """
    runs = [[situation] for situation in situations if situation.ends_run]
    while len(runs) * MAX_SITUATIONS_PER_RUN < len(situations):
        runs.append([])
    for situation in situations:
        if not situation.ends_run:
            shortest_run = min(runs, key=len)
            shortest_run.append(situation)
    return runs


def situation_plan(base: Plan, envelope: Envelope, seed: int, chosen: Sequence[Situation]) -> Plan:
    """Return the user's plan (`base`), adapted to run the `chosen` fault scenarios (situations).

    Its faults are replaced, and the absent keys of its load and its time limit are chosen. It must already have
    the workload, consumers and retries that the scenarios need. `envelope` has the faults that the system tolerates.
    """
    fault_kinds = fault_words(chosen, envelope)
    base = base.with_absent(time_limit=MIN_TIME_LIMIT)  # scenarios run to their end regardless of it
    plan = search_plan(_with_fitting_load(base, envelope, chosen), envelope, seed)
    situations = tuple(one.id for one in chosen)
    nemesis = Nemesis(faults=fault_kinds, situations=situations, adaptive=True, skip_missed=plan.nemesis.skip_missed)
    plan = replace(plan, cluster=base.cluster, nemesis=nemesis)
    if PROMOTE in fault_kinds:
        procedure = envelope.claims.return_procedure  # by which a former leader rejoins
        plan = with_promotion_keys(plan, procedure.returns if procedure else "")
    # A power cut exposes more mistakes once the log has been compacted.
    return _with_filled_stores(plan) if "power" in fault_kinds else plan


def _with_fitting_load(plan: Plan, envelope: Envelope, situations: Sequence[Situation]) -> Plan:
    """Return the plan with the load and the send timeout that these fault scenarios (`situations`) need.

    Only absent keys change. `envelope` has the faults that the system tolerates.
    """
    if not plan.load.sends_messages:
        return plan
    needs = frozenset(need for situation in situations for need in situation.needs)
    # Without a promotion, sends may have to wait until the leader has restarted.
    restarts_leader = any(PROMOTE not in situation.kinds(envelope) for situation in situations)
    timeout = send_timeout(envelope, restarts_leader=restarts_leader)
    return _with_load_for(plan, needs).with_absent("load", operation_timeout=timeout)


def _with_filled_stores(plan: Plan) -> Plan:
    """Return a plan that sends enough for a log compaction before its first fault (aging). A plan with small messages
    or with its own aging stays as it is."""
    has_large_messages = plan.load.sends_messages and plan.load.message_bytes >= max(MESSAGE_BYTES)
    if has_large_messages and not plan.aging.is_wanted:
        return replace(plan, aging=replace(plan.aging, messages=sends_until_compaction(plan.load)))
    return plan


def fault_words(situations: Sequence[Situation], envelope: Envelope) -> tuple[str, ...]:
    """Return the distinct kinds of faults, such as ``kill``, that these scenarios use, for ``nemesis.faults``."""
    kinds: list[str] = []
    for situation in situations:
        kinds += situation.kinds(envelope)
    return tuple(dict.fromkeys(kinds))


def _with_load_for(plan: Plan, needs: frozenset[LoadNeed]) -> Plan:
    """Return the plan with the message size, rate, producers and consumers that a scenario `needs`.

    Only absent keys change.
    """
    size = largest_bytes(plan) if LoadNeed.LARGE_MESSAGES in needs else min(MESSAGE_BYTES)
    plan = plan.with_absent("load", message_bytes=size)
    plan = plan.with_absent("load", rate=rate_for(plan.load.message_bytes))  # the size may be the user's
    plan = _with_producers_for(plan, needs)
    if LoadNeed.PRODUCER_HOST in needs:
        plan = with_producer_host(plan)
    return _with_busy_consumers(plan) if LoadNeed.CONSUMERS in needs and plan.load.consumes else plan


def _with_producers_for(plan: Plan, needs: frozenset[LoadNeed]) -> Plan:
    """Return the plan with the number of producers and the send timeout that `needs` call for."""
    if LoadNeed.MANY_PRODUCERS in needs:
        plan = plan.with_absent("load", clients=LONG_TAIL_PRODUCER_COUNT)
    # Scenarios ask for small messages when they slow a link down. It then takes more producers to keep up the rate.
    if LoadNeed.SMALL_MESSAGES in needs:
        return plan.with_absent("load", clients=SLOW_LINK_PRODUCER_COUNT, operation_timeout=TIMEOUT_WITH_RETRIES)
    if LoadNeed.RETRIES in needs:
        return plan.with_absent("load", operation_timeout=TIMEOUT_WITH_RETRIES)
    return plan


def with_producer_host(plan: Plan) -> Plan:
    """Return the plan with a client host that has no consumer, unless the user has set the hosts or many consumers."""
    return plan.with_absent("load", hosts=min(plan.load.consumers + 1, MAX_CLIENT_HOSTS))


def _with_busy_consumers(plan: Plan) -> Plan:
    """Return the plan with a handling time per message that keeps each consumer busy nearly all the time."""
    handling_s = round(CONSUMER_UTILIZATION * plan.load.consumers / plan.load.rate, 3)
    return plan.with_absent("load", handling=Duration.seconds(handling_s))
