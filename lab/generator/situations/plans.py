"""Divides situations among the runs of a search, and makes the plan of such a run."""

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from lab.generator.admin_operations import PROMOTE, WITH_STORE, promoting_cluster
from lab.generator.search_plans import MESSAGE_BYTES, largest_bytes, rate_for, search_plan, send_timeout, with_unset
from lab.generator.situations.catalogue import SITUATIONS
from lab.generator.situations.declaration import LoadNeed, Situation
from lab.generator.situations.steps import sends_until_compaction
from lab.generator.tolerated_faults import Envelope
from lab.plans.duration import Duration
from lab.plans.plan import MIN_TIME_LIMIT, Load, Nemesis, Plan

MOST_PER_RUN: Final = 4
CLIENTS: Final = 36
"""So many producers keep up the rate behind a slow link."""
RETRYING_TIMEOUT: Final = Duration.seconds(8)
"""A send with its retries must outlast a transfer of the leadership, and each attempt a slow link."""
BUSY_SHARE: Final = 0.95  # of a consumer's time
_SEPARATE_LOADS: Final = frozenset({LoadNeed.LARGE_MESSAGES, LoadNeed.WAITING_MESSAGES, LoadNeed.REJECTIONS})


def next_situations(wanted: Sequence[Situation]) -> tuple[Situation, ...]:
    """Spread the `wanted` fault situations evenly over as few runs as possible, and return the run with the first one.

    Only situations that need the same kind of load share a run, and at most one that must come last (`ends_run`).
    """
    load_needs = wanted[0].needs & _SEPARATE_LOADS
    fitting = [one for one in SITUATIONS if one in wanted and one.needs & _SEPARATE_LOADS == load_needs]
    runs = [[one] for one in fitting if one.ends_run]
    while len(runs) * MOST_PER_RUN < len(fitting):
        runs.append([])
    for situation in fitting:
        if not situation.ends_run:
            min(runs, key=len).append(situation)
    chosen = next(run for run in runs if wanted[0] in run)
    return tuple(sorted(chosen, key=SITUATIONS.index))


def situation_plan(base: Plan, envelope: Envelope, seed: int, chosen: Sequence[Situation]) -> Plan:
    """Return the plan of a run that plays these situations. The keys of ``base`` stay, unless they have their defaults.

    ``base`` must have the workload, the consumers and the retries that the situations need.
    """
    needs = frozenset[LoadNeed]().union(*(situation.needs for situation in chosen))
    faults = fault_words(chosen, envelope)
    loaded = replace(base, load=_load_for(base.load, needs)) if base.load.sends_messages else base
    restarts_leader = any(PROMOTE not in situation.kinds(envelope) for situation in chosen)
    if base.load.sends_messages:
        timeout = send_timeout(envelope, restarts_leader=restarts_leader)
        loaded = replace(loaded, load=with_unset(loaded.load, Load(), operation_timeout=timeout))
    plan = replace(
        search_plan(loaded, envelope, seed),
        cluster=base.cluster,
        time_limit=MIN_TIME_LIMIT,
        nemesis=Nemesis(faults=faults, situations=tuple(one.id for one in chosen), adaptive=True, skip_missed=True),
    )
    if PROMOTE in faults:
        procedure = envelope.claims.return_procedure
        returns = procedure.returns if procedure and base.cluster.returns == WITH_STORE else ""
        plan = replace(plan, cluster=promoting_cluster(base.cluster, returns))
    has_large_messages = plan.load.sends_messages and plan.load.message_bytes >= max(MESSAGE_BYTES)
    if "power" in faults and has_large_messages and not plan.aging.is_wanted:
        plan = replace(plan, aging=replace(plan.aging, messages=sends_until_compaction(plan.load)))
    return plan


def fault_words(situations: Sequence[Situation], envelope: Envelope) -> tuple[str, ...]:
    """Return the entries of ``nemesis.faults`` for a run with these situations."""
    words: list[str] = []
    for situation in situations:
        words += situation.kinds(envelope)
    return tuple(dict.fromkeys(words))


def _load_for(load: Load, needs: frozenset[LoadNeed]) -> Load:
    """Return the load with the message size, rate, clients and times that `needs` call for. Only keys that still have
    their defaults are changed."""
    size = largest_bytes(load) if LoadNeed.LARGE_MESSAGES in needs else min(MESSAGE_BYTES)
    load = with_unset(load, Load(), message_bytes=size)
    load = with_unset(load, Load(), rate=rate_for(load.message_bytes))
    if LoadNeed.SMALL_MESSAGES in needs:
        load = with_unset(load, Load(), clients=CLIENTS, operation_timeout=RETRYING_TIMEOUT)
    if LoadNeed.RETRIES in needs:
        load = with_unset(load, Load(), operation_timeout=RETRYING_TIMEOUT)
    if LoadNeed.CONSUMERS in needs and load.consumes:
        load = with_unset(load, Load(), handling=Duration.seconds(round(BUSY_SHARE * load.consumers / load.rate, 3)))
    return load
