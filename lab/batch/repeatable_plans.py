"""Builds test plans that repeat the faults of a stored run, for `lab replay` and as the start of `lab shrink`."""

from typing import Final

from msgspec.structs import replace

from lab.batch.smaller_plans import written_out
from lab.errors import PlanError
from lab.plan.plan import FaultStep, Plan
from lab.plan.planfile import build_plan, read_plan
from lab.plan.user_files import check_files, fault_files
from lab.recording.injections import injections
from lab.recording.recorded_waits import recorded_waits
from lab.recording.rundir import RunDir
from lab.stages.results.settings import stored_plan
from nemesis.catalogue import kind_of

CHANCE_WORDS: Final = ("one", "broker", "minority", "majority", "follower", "slave", "namesrv")
"""The targets that are drawn from the seed. A plan with fewer faults draws other nodes for those that remain."""


def repeatable_plan(folder: RunDir, plan: Plan | None = None) -> Plan:
    """Return the run's plan with every fault listed; of an adaptive run, its schedule. Raises PlanError.

    `plan` is the run's plan if the caller has read it already.
    """
    plan = plan or stored_plan(folder)
    if plan.nemesis.adaptive:
        schedule = build_plan(read_plan(folder.schedule, folder.path), str(folder.schedule))
        # Only the faults are taken from this file: the programs that a user has agreed to run are those of the plan.
        if any(step.run is not None for step in schedule.fault):
            raise PlanError(f"{folder.schedule} has a command, which no adaptive run writes; nothing was run")
        if fault_files(schedule) or not set(check_files(schedule)) <= set(check_files(plan)):
            raise PlanError(f"{folder.schedule} names a Python file that the run's plan lacks; nothing was run")
        plan = replace(
            plan, fault=schedule.fault, nemesis=schedule.nemesis, time_limit=schedule.time_limit, judge=schedule.judge
        )
    return written_out(plan, plan.seed or 0, recorded_waits(folder))


def replay_plan(folder: RunDir, plan: Plan, times: int) -> Plan:
    """Return the plan with which to replay a run so many times: its own `plan`, unless that may draw other faults."""
    has_other_seeds = plan.simulated and times > 1
    needs_list = folder.schedule.exists() if plan.nemesis.adaptive else has_other_seeds and bool(plan.nemesis.faults)
    return replace(repeatable_plan(folder, plan), text=plan.text, versions=plan.versions) if needs_list else plan


def with_hit_nodes(plan: Plan, folder: RunDir) -> Plan:
    """Return the written-out plan of a run with the nodes that its faults hit, where chance had chosen them."""
    hit = {fault.id: fault.targets for fault in injections(folder)}
    return replace(plan, fault=tuple(_aimed(step, hit.get(step.id, ())) for step in plan.fault))


def _aimed(step: FaultStep, nodes: tuple[str, ...]) -> FaultStep:
    subject, comma, options = step.kind.partition(",")
    for word in CHANCE_WORDS if nodes else ():
        if subject == f"partition:isolate-{word}":
            return replace(step, kind=f"partition:isolate:{'+'.join(nodes)}{comma}{options}")
        if subject == f"{kind_of(subject)}:{word}":
            return replace(step, kind=f"{kind_of(subject)}:{'+'.join(nodes)}{comma}{options}")
    return step
