"""Builds the header of a run's history: what was run, what the broker guarantees, and what checkers may expect."""

import dataclasses
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any, Final

import msgspec

from checkers.declarations.claims import Claims
from checkers.declarations.workload_traits import Traits
from checkers.history.event import FORMAT
from lab.hosts.kernel.mount_points import is_in_memory
from lab.plan.duration import NS_PER_S
from lab.plan.plan import FAST_HEAL, Plan
from lab.plan.schedules.faults import fault_schedule
from lab.plan.schedules.threads import Kind, routes_with_members, threads_of
from lab.plan.settings.restart_hazards import possible_hazards
from lab.plan.settings.sentences import shown_settings
from lab.plan.topology import NAMESRV, Topology, site_latencies
from lab.stages.checking.demands import waived_by_load
from lab.stages.checking.simulation import NOT_JUDGED
from lab.stages.run_size import has_stores_in_folder
from lab.stages.tested_cluster.testcluster import TestCluster

TCP_BACK_OFF_WARNING: Final = (
    "Downtimes include the back-off of Linux's own TCP, which may be as long as the cut before it."
)

_Fields = Iterator[tuple[str, Any]]
"""Keys and values of the meta event, in the order in which they are recorded."""


def meta_value(cluster: TestCluster, run: str, seed: int, threads: int) -> dict[str, Any]:
    """Return the header of a run's history (meta event): the system, its guarantees (`claims`), the nodes, the load,
    the faults, and how to judge the run."""
    plan = cluster.plan
    replicas = {group.name: cluster.roles.replicas(group) for group in cluster.topology.groups}
    description = cluster.system.description(replicas)
    header: dict[str, Any] = {
        "format": FORMAT,
        "run": run,
        "workload": Path(plan.load.workload).name,
        "traits": _traits(cluster).to_json(),
        "system": cluster.system.declaration.name,
        "claims": _with_warnings(cluster, cluster.system.claims(replicas)).to_json(),
        "words": dataclasses.asdict(cluster.system.declaration.words),
        "seed": seed,
    }
    header.update(_setting_fields(cluster))
    header.update(_latency_fields(cluster))
    header.update(_host_fields(cluster))
    header.update(_placement_fields(plan, cluster.topology, threads))
    header.update(_load_fields(plan))
    header.update(_experiment_fields(plan, seed))
    header.update(description)
    header.update(_judging_fields(plan, description))
    return header


def _with_warnings(cluster: TestCluster, claims: Claims) -> Claims:
    """Return a system's guarantees (``claims``) with two kinds of warnings added: caveats about the plan, and the
    setting values that lose messages if a restart deploys them (hazards)."""
    caveats = [*claims.caveats, *_plan_caveats(cluster, claims)]
    hazards = {f"{name}={hazard.value}": hazard.warning for name, hazard in possible_hazards(cluster.settings).items()}
    return msgspec.structs.replace(claims, caveats=caveats, restart_hazards=hazards)


def _plan_caveats(cluster: TestCluster, claims: Claims) -> Iterator[str]:
    """Yield warnings about Linux's slow TCP back-off, settings without effect, and long transactions."""
    has_default_tcp_timers = cluster.plan.cluster.tcp != FAST_HEAL
    if has_default_tcp_timers:
        yield TCP_BACK_OFF_WARNING
    yield from cluster.caveats
    load = cluster.plan.load
    # The claim leaves out POP and orderly consumers, which reject only in written plans.
    do_consumers_reject = claims.consumers_can_reject or (
        not claims.by and load.consumes and (load.pops or load.pushes)
    )
    if load.reconsume_share and not do_consumers_reject:
        yield "load.reconsume_share was ignored: no consumer of this run can reject messages (`lab docs search`)."
    open_s = cluster.plan.load.transaction_time.s
    has_half_messages = claims.transactions == "checked-back"  # RocketMQ's kind of transactions
    if open_s and not has_half_messages:
        yield f"Latencies and downtimes include the {open_s:g} s for which each transaction stays open."


def _setting_fields(cluster: TestCluster) -> _Fields:
    """Yield the settings of the nodes, and the TCP settings unless they are the lab's default."""
    yield "started", {"settings": [setting.to_json() for setting in shown_settings(cluster.settings)]}
    if cluster.plan.cluster.tcp != FAST_HEAL:
        yield "tcp", cluster.plan.cluster.tcp


def _latency_fields(cluster: TestCluster) -> _Fields:
    """Yield what makes real nodes faster or slower than elsewhere. The lab's own disks and the stores of containers
    are always in memory."""
    plan = cluster.plan
    if plan.simulated:
        return
    if not has_stores_in_folder(plan) or is_in_memory(cluster.folder.path):
        yield "stores_in_memory", True
    if plan.cluster.timer_slack is not None:
        yield "timer_slack_ns", plan.cluster.timer_slack.ns


def _host_fields(cluster: TestCluster) -> _Fields:
    """Yield the nodes and client hosts, with their roles and addresses."""
    topology = cluster.topology
    declaration = cluster.system.declaration
    yield "roles", {role: list(nodes) for role, nodes in topology.roles.items()}
    # A supervised node is started again if it exits.
    yield "supervised", [node for node in topology.nodes if declaration.restarts(node, topology.role_of(node))]
    yield "name_servers", list(topology.namesrvs)
    yield "clients", list(topology.clients)
    yield "hosts", {node: node for node in _auxiliary_nodes(topology)}  # each runs on a host of the same name
    has_delays_between_zones = bool(site_latencies(cluster.plan, topology))
    yield "apart", has_delays_between_zones
    yield "addresses", cluster.broker_addresses()


def _auxiliary_nodes(topology: Topology) -> list[str]:
    """Return the nodes that are neither brokers nor name servers."""
    by_role = {role: nodes for role, nodes in topology.roles.items() if role not in (topology.broker_role, NAMESRV)}
    by_role |= topology.others
    return [node for nodes in by_role.values() for node in nodes]


def _placement_fields(plan: Plan, topology: Topology, threads: int) -> _Fields:
    """Yield the number of client threads, the threads that start late, and the hosts of each zone."""
    yield "threads", threads
    late_threads = [thread.number for thread in threads_of(plan, topology).of(Kind.LATE)]
    if late_threads:
        yield "late_threads", late_threads
    if topology.sites:
        yield "zones", {zone: list(hosts) for zone, hosts in topology.sites.items()}


def _load_fields(plan: Plan) -> _Fields:
    """Yield the history header's fields for the timing, the rate and the duration of the clients' load."""
    load = plan.load
    yield "operation_timeout_ns", load.operation_timeout.ns
    if load.handling is not None:
        yield "handling_ns", max(load.handling.ns, load.lag_ns)
    if load.declared.longest_delay_s:
        yield "delay_ns", load.declared.longest_delay_s * NS_PER_S
    yield "rate", float(load.rate)
    yield "time_limit_ns", plan.time_limit.ns


def _experiment_fields(plan: Plan, seed: int) -> _Fields:
    """Yield the history header's fields about the experiment: the limits for its verdict (`bounds`), whether it is
    simulated, its faults, and the bugs that were planted to test the lab (`flaws`)."""
    yield "bounds", bounds(plan)
    if plan.simulated:
        yield "simulated", True
    yield "expected_faults", expected_faults(plan, seed)
    has_faults = plan.fault or plan.nemesis.faults
    if plan.nemesis.skip_missed and has_faults:  # a fault whose trigger never comes is skipped
        yield "skip_missed", True
    yield "flaws", [*plan.flaws, *plan.lever_flaws, *plan.client_flaws]


def _judging_fields(plan: Plan, description: Mapping[str, Any]) -> _Fields:
    """Yield the history header's fields for the verdict: minimum activity (`gates`), required and waived checks.

    They come from the system's ``description``, the workload and the plan. The plan's gates override the others.
    """
    workload = plan.load.declared
    yield "gates", {**description["gates"], **workload.gates, **_plan_gates(plan)}
    added_checks = plan.judge.add
    yield "required", [*added_checks, *workload.checks, *description.get("required", ())]
    waived = waived_by_load(plan) | description["not_applicable"]
    if plan.simulated:
        waived.update(NOT_JUDGED)
    yield "not_applicable", waived


def _plan_gates(plan: Plan) -> dict[str, float]:
    """Return the plan's minimums for a verdict. Values between 0 and 1 are shares; counts become integers."""
    return {name: int(value) if value >= 1 or value == 0 else value for name, value in plan.judge.gates.items()}


def _traits(cluster: TestCluster) -> Traits:
    """Return the properties (traits) of the workload that the checks must know."""
    workload = cluster.plan.load.declared
    traits = workload.traits
    key_value_workload = cluster.system.abilities.calls
    if key_value_workload is not None:
        traits = msgspec.structs.replace(traits, model=key_value_workload.traits)  # its consistency model
    if workload.has_routes:  # it defines its own topics and subscriptions
        traits = msgspec.structs.replace(traits, routes=routes_with_members(cluster.plan, cluster.topology))
    return traits


def bounds(plan: Plan) -> dict[str, float]:
    """Return the plan's thresholds for the verdict, with whole floats as integers (5.0 becomes 5)."""
    return {key: int(value) if value == int(value) else value for key, value in plan.judge.bounds.items()}


def expected_faults(plan: Plan, seed: int) -> dict[str, int]:
    """Return how many faults of each kind the plan will inject, for the history's first event."""
    counts: dict[str, int] = {}
    for fault in fault_schedule(plan, seed):
        counts[fault.kind] = counts.get(fault.kind, 0) + 1
    return counts
