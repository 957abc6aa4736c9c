"""Estimates the CPUs, memory and time that the runs of `lab assess` need. No verdict depends on these figures."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from lab.advice.assessment.aged_log import FILL_S
from lab.advice.assessment.cluster_variant import Variant
from lab.advice.events.event import Event, Victim
from lab.apps.fault_steps.faults import CONSUMER, ROLL
from lab.batch.admission import USABLE_SHARE, Demand
from lab.batch.plan_demand import plan_demand
from lab.plan.aging_table import CHECKPOINT
from lab.plan.fault_tables import DISK_IN_USE, DISK_USE, FAILOVER, NO_SPACE, SERVICE, FaultStep
from lab.plan.plan import Plan
from nemesis.catalogue import kind_of

AROUND_FAULTS_S: Final = 14.0
"""Warm-up, drain and judging."""
RECOVERY_S: Final = 7.0
COSTLY_START_S: Final = 16.0
FAILOVER_SHARE: Final = 0.7
"""Of the longest election that the claims allow."""
RESUMING_S: Final = 10.0
LONGEST_REDELIVERY_S: Final = 60.0  # a broker with a longer timer notices the closed connection


def run_demand(variant: Variant) -> Demand:
    """Return the CPUs and the memory that a run of this cluster is expected to need under its load."""
    return plan_demand(variant.checked)


def runs_at_once(variant: Variant, cpus: float) -> float:
    """Return how many runs of this cluster are expected to fit on an idle machine."""
    return max(1.0, USABLE_SHARE * cpus / run_demand(variant).cpus)


def needs_all_cpus(variant: Variant, event: Event, cpus: float) -> bool:
    """Return whether an event should run alone on the machine: it restarts so many costly servers at once that any
    other run would lengthen its outage."""
    starts_all = variant.has_costly_start and event.victim is Victim.ALL_BROKERS
    return starts_all and len(variant.checked.topology.brokers) >= cpus


def expected_run_s(variant: Variant, plan: Plan) -> float:
    """Return how many seconds a run of this plan is expected to take: the start of the servers, the aging of their
    stores, the faults, and the time around those."""
    start_s = COSTLY_START_S if variant.has_costly_start else 0.0
    aging_s = float(FILL_S) if plan.aging.is_wanted else 0.0
    if plan.aging.until == CHECKPOINT:
        aging_s = max(0.0, variant.checkpoint_period_s - start_s)  # counted from the start
    faults_s = sum(_expected_fault_s(variant, step, start_s) for step in plan.fault)
    return start_s + aging_s + AROUND_FAULTS_S + faults_s


def _expected_fault_s(variant: Variant, step: FaultStep, start_s: float) -> float:
    """Return how many seconds a fault and the recovery from it are expected to take. `start_s` is the time that a
    server needs to start."""
    if kind_of(step.kind) == ROLL:
        return len(variant.checked.topology.nodes) * (start_s + RECOVERY_S)
    failover_s = max(RESUMING_S, FAILOVER_SHARE * variant.target.claims.election_s)
    until_reaction_s = {
        FAILOVER: failover_s,
        SERVICE: RESUMING_S,
        DISK_USE: DISK_IN_USE.s,
        NO_SPACE: failover_s + RESUMING_S,
    }
    limit_s = 0.0 if step.lasting is None else step.lasting.s
    lasting_s = min(limit_s, until_reaction_s.get(step.until, limit_s))
    if step.during and step.await_service:  # during another fault, a reaction may come late or never
        return min(step.await_service.s + limit_s, variant.claims.lag_s + 2 * lasting_s)
    if step.during:
        return lasting_s
    if step.id == CONSUMER:
        return lasting_s + min(variant.claims.redelivery_s or 0.0, LONGEST_REDELIVERY_S)
    return lasting_s + RECOVERY_S + start_s / 2


@dataclass(frozen=True, slots=True)
class Work:
    """Runs that must follow each other: that of a row, and perhaps its run with the advice."""

    seconds: float
    is_alone: bool = False
    waits_s: float = 0.0  # for other runs, before it can begin


def time_left_s(work: Sequence[Work], at_once: float) -> float:
    """Return how long all this work takes if `at_once` runs go on at a time. Work that needs the machine alone adds up,
    and the rest takes at least as long as its longest piece."""
    alone_s = sum(piece.seconds for piece in work if piece.is_alone)
    parallel = [piece for piece in work if not piece.is_alone]
    evenly_spread_s = sum(piece.seconds for piece in parallel) / at_once
    longest_s = max((piece.waits_s + piece.seconds for piece in parallel), default=0.0)
    return alone_s + max(evenly_spread_s, longest_s)
