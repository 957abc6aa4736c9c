"""Shows what a plan would do: the complete plan with its defaults, and the schedule of its faults. Nothing is
started."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple

import msgspec

from checkers.text.escaping import visible_line
from checkers.text.passwords import masked_plan, masked_tables, masked_text
from lab.errors import NotSurveyedError, SetupError
from lab.plan.mistakes import ParsedToml
from lab.plan.plan import Plan
from lab.plan.planfile import plan_tables, write_plan
from lab.plan.schedules.faults import FaultPlan, fault_schedule
from lab.plan.topology import Topology, topology_of
from lab.stages.checking.checked_plan import check_tables, plan_to_show, seed_of, with_fitted_load
from lab.stages.checking.drawn_groups import drawn_group_warnings
from lab.stages.checking.faults import impossible_faults
from lab.stages.checking.reachable_gates import gate_warnings, refuse_unreachable_gates
from lab.stages.foreign_programs import render_foreign_programs
from lab.stages.run_size import run_size
from lab.systems import driver_of
from nemesis.catalogue import parse


def checked_preview(tables: Mapping[str, Any], source: ParsedToml, *, as_json: bool = False) -> str:
    """Check a plan's TOML ``tables`` as a run would, and return the text of its preview. Raises PlanError.

    If this machine lacks a release or a program that the plan needs, the preview says so.
    """
    result = _check_without_starting(tables, source)
    plan = result.compose_plan or plan_to_show(tables, source)  # the former only for a docker-compose file
    refuse_unreachable_gates(plan)
    remarks = [*render_foreign_programs(plan), *result.remarks, *gate_warnings(plan)]
    plan, _ = with_fitted_load(plan)
    return preview(plan, as_json=as_json, missing=result.missing, remarks=remarks)


class _CheckResult(NamedTuple):
    remarks: Sequence[str] = ()
    missing: str = ""  # what this machine lacks to run the plan
    compose_plan: Plan | None = None  # the plan with the services that the check has found in a compose file


def _check_without_starting(tables: Mapping[str, Any], source: ParsedToml) -> _CheckResult:
    """Validate a plan's TOML ``tables`` without starting anything. Raises PlanError.

    The result has either what this machine lacks (`missing`), or remarks for the user. If the plan uses a docker-
    compose file, it also has the plan with that file's services filled in.
    """
    try:
        checked = check_tables(tables, source, may_start=False)
    except NotSurveyedError as error:  # the compose file's services are unknown until they have run once
        return _CheckResult(remarks=[*error.about_services, str(error)])
    except SetupError as error:  # such as a release that is not installed
        return _CheckResult(missing=str(error))
    remarks = [*checked.about_services, *checked.remarks]
    if not checked.plan.cluster.services:  # no compose file
        return _CheckResult(remarks)
    users_seed = tables.get("seed")  # None if the user gave none; the check has drawn one then
    return _CheckResult(remarks, compose_plan=msgspec.structs.replace(checked.plan, seed=users_seed))


def preview(plan: Plan, *, as_json: bool = False, missing: str = "", remarks: Sequence[str] = ()) -> str:
    """Return a plan as runnable TOML or as JSON, both with masked passwords.

    Comments at the TOML's end show the nodes, the faults' schedule, the remarks, and what this machine is ``missing``.
    """
    seed = seed_of(plan)
    seeded_plan = msgspec.structs.replace(plan, seed=seed)
    faults = fault_schedule(seeded_plan, seed)
    if plan.fault:  # it lists fixed steps; warn if overlapping ones each pick a replica group at random
        remarks = [*remarks, *drawn_group_warnings(topology_of(seeded_plan), faults)]
    if as_json:
        return _json_preview(seeded_plan, faults, remarks, missing)
    lines = [*_render_topology(seeded_plan), "", *_render_schedule(seeded_plan, faults)]
    if plan.seed is None:
        lines += ["", f"The seed was drawn just now; --seed {seed} keeps it."]
    lines += _render_remarks(remarks, missing)
    unmasked_text = write_plan(seeded_plan, is_complete=True)
    text = masked_plan(unmasked_text)
    if text != unmasked_text:
        lines += ["", "Passwords are masked here; put them in before you run a copy of this text."]
    return text + "\n" + "\n".join(f"# {line}".rstrip() for line in lines)


def _render_remarks(remarks: Sequence[str], missing: str) -> list[str]:
    """Return the lines of two optional paragraphs: the remarks, and what this machine lacks to run the plan."""
    lines: list[str] = []
    if remarks:
        lines += ["", *map(visible_line, remarks)]
    if missing:
        lines += ["", "It cannot run on this machine yet, and was checked only in part:"]
        lines += map(visible_line, missing.split("\n"))
    return lines


def _json_preview(plan: Plan, faults: Sequence[FaultPlan], remarks: Sequence[str], missing: str) -> str:
    """Return as JSON a plan, its faults, its size, and what is ``missing`` on this machine."""
    fault_rows = [
        {
            "id": fault.id,
            "fault": masked_text(fault.spec),
            "at_s": fault.at_ns / 1e9,
            "healed_s": None if fault.heal_ns is None else fault.heal_ns / 1e9,
        }
        for fault in faults
    ]
    size = run_size(plan)
    value = {"plan": masked_tables(plan_tables(plan)), "faults": fault_rows, "room_mb": size.disk_mb}
    return msgspec.json.encode(
        {**value, "memory_mb": size.memory_mb, "remarks": remarks, "missing": missing or None}
    ).decode()


def _render_topology(plan: Plan) -> Iterator[str]:
    """Yield the preview's lines about the nodes of each role, the clients, the disk space and the zones. Yield nothing
    for a compose file whose services are not known yet."""
    topology = topology_of(plan)
    load = plan.load
    is_compose_file = driver_of(plan).survey is not None
    if is_compose_file and not plan.cluster.services:
        return
    if topology.namesrvs:
        yield f"name servers  {' '.join(topology.namesrvs)}"
    yield from _render_brokers(topology)
    for role, nodes in topology.others.items():
        yield f"{role + 's':<13} {' '.join(nodes)}"
    if topology.helpers:
        yield f"helpers       {' '.join(topology.helpers)}"
    if topology.proxies:
        yield f"proxies       {' '.join(topology.proxies)}"
    yield f"clients       {' '.join(topology.clients)}: {load.clients} clients, {load.rate} operations a second"

    size = run_size(plan)
    yield f"disk space    about {size.disk_mb:,} MB while it runs, {size.kept_mb:,} MB afterwards"
    yield f"memory        about {size.memory_mb:,} MB, beside that of the servers and clients"
    for zone, hosts in plan.sites.hosts.items():
        yield f"{zone:<13} {' '.join(hosts)}"


def _render_brokers(topology: Topology) -> Iterator[str]:
    """Yield a line with the nodes of each replica group. Groups that share all their nodes are partitions, which the
    system places when it runs; they get one line together."""
    distinct_node_sets = {group.nodes for group in topology.groups}
    if len(topology.groups) > 1 and len(distinct_node_sets) == 1:
        yield f"{topology.broker_role + 's':<13} {' '.join(topology.brokers)}: {len(topology.groups)} partitions"
        return
    for group in topology.groups:
        spares = f" (spare: {' '.join(group.spares)})" if group.spares else ""
        yield f"{group.name:<13} {' '.join(group.nodes)}{spares}"


def _render_load_start(plan: Plan) -> Iterator[str]:
    """Yield the timeline's first lines. If the load first fills (ages) the stores, time 0 is when that is done."""
    aging = plan.aging
    if not aging.is_wanted:
        yield f"{'0s':>8}           load begins"
        return
    message_goal = f"{aging.messages:,} messages" if aging.messages else ""
    goals = ", ".join(goal for goal in (message_goal, aging.until) if goal)
    yield f"{'':>18} load begins, and ages the stores for up to {aging.within}: {goals}"
    yield f"{'0s':>8}           the stores have aged"


def _render_schedule(plan: Plan, faults: tuple[FaultPlan, ...]) -> Iterator[str]:
    """Yield the preview's timeline from the beginning of the load to its end, and then any warnings about it."""
    yield from _render_load_start(plan)
    permanent_ids = {fault.id for fault in faults if parse(fault.spec).permanent}
    for fault in faults:
        yield _render_fault(fault, permanent_ids)
    yield from _render_unscheduled_faults(plan)
    yield f"{_seconds_text(plan.time_limit.ns):>8}           load ends; then healing, reading back, and judging"
    yield from _render_warnings_for_other_seeds(plan)


def _render_unscheduled_faults(plan: Plan) -> Iterator[str]:
    """Yield a timeline line for faults without fixed times: scripted sequences (`situations`), or else faults that are
    chosen during the run (`adaptive`)."""
    empty_time_columns = " " * 18
    if plan.nemesis.situations:
        yield f"{empty_time_columns} situations: {', '.join(plan.nemesis.situations)}"
    elif plan.nemesis.adaptive:
        kinds = ", ".join(plan.nemesis.faults) or "one to three kinds, by the seed"
        yield f"{empty_time_columns} adaptive faults: {kinds}"


def _render_warnings_for_other_seeds(plan: Plan) -> Iterator[str]:
    """Yield a warning for each impossible fault that another seed might choose."""
    plan_for_any_seed = msgspec.structs.replace(plan, seed=None)
    for mistake in impossible_faults(plan_for_any_seed):
        yield f"Not chosen with this seed, but refused if another seed chooses it: {mistake.words}"


def _render_fault(fault: FaultPlan, permanent_ids: set[str]) -> str:
    """Return a fault's line, such as "5s to 9s kill:leader (f1)". The faults in ``permanent_ids`` are never healed."""
    if fault.id in permanent_ids:
        end = "once"
    elif fault.heal_ns is None:
        end = "to the end"
    else:
        end = f"to {_seconds_text(fault.heal_ns)}"
    waits = _render_dependency(fault, permanent_ids) + _render_service_waits(fault)
    return f"{_seconds_text(fault.at_ns):>8} {end:<9} {masked_text(fault.spec)} ({fault.id}){waits}"


def _render_dependency(fault: FaultPlan, permanent_ids: set[str]) -> str:
    """Return a clause such as ", at the earliest: 2s after f1 is healed"; empty if the fault waits for no other."""
    if not fault.after and not fault.during:
        return ""
    ending = "is done" if fault.after in permanent_ids else "is healed"
    event = f"{fault.after} {ending}" if fault.after else f"{fault.during} has begun"
    return f", at the earliest: {_seconds_text(fault.delay_ns)} after {event}"


def _render_service_waits(fault: FaultPlan) -> str:
    """Return a clause for each condition on which a fault's beginning or end depends, to append to its line."""
    clauses = ""
    if fault.await_recovery:
        clauses += ", waits for the recovery"
    if fault.await_service_ns is not None:
        clauses += f", waits up to {_seconds_text(fault.await_service_ns)} for service"
    if fault.outlasts:
        clauses += f", outlasts {', '.join(fault.outlasts)}"
    if fault.until:
        clauses += f", ends earlier with {fault.until}"
    return clauses


def _seconds_text(ns: int) -> str:
    """Format nanoseconds as seconds without trailing zeros, such as "1.5s"."""
    return f"{ns / 1e9:.2f}".rstrip("0").rstrip(".") + "s"
