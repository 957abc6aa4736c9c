"""The first event of a history: what the run is, what its groups guarantee, and what checkers may expect of it."""

import dataclasses
from pathlib import Path
from typing import Any, Final

import msgspec

from checkers.history.meta import with_declared
from checkers.workload_traits import Traits
from lab.generator.faults import fault_schedule
from lab.generator.threads import Kind, routes_with_members, threads_of
from lab.plan_checks.demands import waived_by_load
from lab.plan_checks.simulation import NOT_JUDGED
from lab.plans.duration import NS_PER_S
from lab.plans.plan import FAST_HEAL, Plan
from lab.plans.topology import NAMESRV, Topology, site_latencies
from lab.recording.event import FORMAT
from lab.run.testcluster import TestCluster
from lab.settings.restart_hazards import possible_hazards
from lab.settings.sentences import shadowed_sentences, shown_settings

LINUX_TCP: Final = "Downtimes include the back-off of Linux's own TCP, which may be as long as the cut before it."


def meta_value(cluster: TestCluster, run: str, seed: int, threads: int) -> dict[str, Any]:
    """Return the value of the meta event for a cluster that has started. The plan's gates overrule the system's."""
    plan = cluster.plan
    topology = cluster.topology
    declaration = cluster.system.declaration
    workload = plan.load.declared
    replicas = {group.name: cluster.roles.replicas(group) for group in topology.groups}
    fields = cluster.system.description(replicas)
    gates = {key: (int(value) if value >= 1 or value == 0 else value) for key, value in plan.judge.gates.items()}
    others = {role: nodes for role, nodes in topology.roles.items() if role not in (topology.broker_role, NAMESRV)}
    others |= topology.others
    has_faults = plan.fault or plan.nemesis.faults
    claims = cluster.system.claims(replicas)
    caveats = [*claims.caveats, *([] if plan.cluster.tcp == FAST_HEAL else [LINUX_TCP])]
    caveats += shadowed_sentences(cluster.settings)
    if claims.transactions != "checked-back" and (open_s := plan.load.transaction_time.s):
        caveats.append(f"Latencies and downtimes include the {open_s:g} s for which each transaction stays open.")
    hazards = {f"{name}={hazard.value}": hazard.warning for name, hazard in possible_hazards(cluster.settings).items()}
    claims = msgspec.structs.replace(claims, caveats=caveats, restart_hazards=hazards)
    late_threads = [thread.number for thread in threads_of(plan, topology).of(Kind.LATE)]
    zones = {zone: list(hosts) for zone, hosts in topology.sites.items()}
    calls = cluster.system.abilities.calls
    traits = workload.traits if calls is None else msgspec.structs.replace(workload.traits, model=calls.traits)
    value = {
        "format": FORMAT,
        "run": run,
        "workload": Path(plan.load.workload).name,
        "traits": _with_routes(plan, topology, traits).to_json(),
        "system": declaration.name,
        "claims": claims.to_json(),
        "words": dataclasses.asdict(declaration.words),
        "seed": seed,
        "started": {"settings": [setting.to_json() for setting in shown_settings(cluster.settings)]},
        **({} if plan.cluster.tcp == FAST_HEAL else {"tcp": plan.cluster.tcp}),
        "roles": {role: list(nodes) for role, nodes in topology.roles.items()},
        "supervised": [node for node in topology.nodes if declaration.restarts(node, topology.role_of(node))],
        "name_servers": list(topology.namesrvs),
        "clients": list(topology.clients),
        "hosts": {node: node for nodes in others.values() for node in nodes},  # no other key of format 1 names them
        "apart": bool(site_latencies(plan, topology)),
        "addresses": cluster.broker_addresses(),
        "threads": threads,
        **({"late_threads": late_threads} if late_threads else {}),
        **({"zones": zones} if zones else {}),
        "operation_timeout_ns": plan.load.operation_timeout.ns,
        **({} if plan.load.handling is None else {"handling_ns": max(plan.load.handling.ns, plan.load.lag_ns)}),
        **({"delay_ns": workload.longest_delay_s * NS_PER_S} if workload.longest_delay_s else {}),
        "rate": float(plan.load.rate),
        "time_limit_ns": plan.time_limit.ns,
        "bounds": bounds(plan),
        **({"simulated": True} if plan.simulated else {}),
        "expected_faults": expected_faults(plan, seed),
        **({"skip_missed": True} if plan.nemesis.skip_missed and has_faults else {}),
        "flaws": [*plan.flaws, *plan.lever_flaws, *plan.client_flaws],
        **fields,
        "gates": {**fields["gates"], **workload.gates, **gates},
        "required": [*plan.judge.add, *workload.checks, *fields.get("required", ())],
        "not_applicable": waived_by_load(plan)
        | fields["not_applicable"]
        | (dict(NOT_JUDGED) if plan.simulated else {}),
    }
    return with_declared(value)


def _with_routes(plan: Plan, topology: Topology, traits: Traits) -> Traits:
    """Return the traits with the topics, subscriptions and members of a workload that declares its own."""
    if not plan.load.declared.has_routes:
        return traits
    return msgspec.structs.replace(traits, routes=routes_with_members(plan, topology))


def bounds(plan: Plan) -> dict[str, float]:
    """Return the plan's limits for the judgement; whole numbers are written as integers in a history."""
    return {key: int(value) if value == int(value) else value for key, value in plan.judge.bounds.items()}


def expected_faults(plan: Plan, seed: int) -> dict[str, int]:
    """Return how many faults of each kind the plan will inject, for the history's first event."""
    counts: dict[str, int] = {}
    for fault in fault_schedule(plan, seed):
        counts[fault.kind] = counts.get(fault.kind, 0) + 1
    return counts
