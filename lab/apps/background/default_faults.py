"""Injects and heals the default faults of `lab try` from a Python test, while the user's applications run."""

import time
from collections.abc import Sequence

from checkers.programs.judge import consumer_hang, fault_findings
from checkers.programs.keys import keys_text
from checkers.programs.observations import Flow
from checkers.programs.stops import idle_stop_findings
from checkers.results.verdict import Severity
from lab.apps.fault_steps.program_steps import default_faults, time_limit_of
from lab.apps.fault_steps.target import Target
from lab.apps.program_faults.trial_faults import FaultedPrograms
from lab.apps.programs.finishing import usual_return_s
from lab.apps.programs.program import Program
from lab.apps.programs.program_cluster import ProgramCluster
from lab.apps.programs.trial_start import await_first_keys
from lab.apps.programs.untried import Obstruction, TrialScope, omissions, untried_event
from lab.errors import PlanError, UnprovenError
from lab.plan.plan import Plan
from lab.plan.plan_from_tables import plan_from_tables
from lab.plan.planfile import tables_to_check, without_consumers
from lab.show import Silent
from lab.stages.checking.checked_plan import NOWHERE, CheckedPlan, check_tables
from lab.systems.registry import driver_of


def play_default_faults(
    cluster: ProgramCluster,
    checked: CheckedPlan,
    producer: Program,
    consumers: Sequence[Program],
    resume_s: float,
    *,
    has_database: bool = False,
) -> list[str]:
    """Inject and heal the faults while the programs run, and return a sentence for each thing that was not tried.
    Raises PlanError, ProgramError and UnprovenError."""
    recording = cluster.recording
    if not producer.is_producer or not all(consumer.is_consumer for consumer in consumers):
        raise PlanError(
            "name a program with acknowledged=PATTERN or request=COMMAND, and then any with handled=PATTERN"
        )
    if recording.faults:
        raise PlanError("the default faults need a cluster that has had no other fault in this test")
    plan = checked.plan
    target = _target_of(checked, has_consumers=bool(consumers))
    has_consumer = any(program.is_consumer for program in recording.programs)
    steps, obstruction = default_faults(
        target,
        plan.cluster.returns,
        len(consumers),
        obstruction=Obstruction.CONSUMERS if has_consumer else None,
        may_replace_first=True,
        has_database=has_database,
    )
    written, _ = plan_from_tables({**tables_to_check(plan), "fault": steps, "time_limit": time_limit_of(steps)})
    topic = recording.named_topics.get(producer.name, plan.load.topic)
    handle_s = max(resume_s, usual_return_s(recording.redelivery_s))
    programs = FaultedPrograms(cluster, producer, consumers, resume_s, handle_s, Silent(), topic)
    await_first_keys(programs, topic, may_start_over=False)
    programs.play(written)
    seen = recording.so_far()
    names = tuple(consumer.name for consumer in consumers)
    flow = Flow(t_ns=0, topic=topic, producers=(producer.name,), consumers=names, handle_s=handle_s)
    idle = [one for one in idle_stop_findings(seen, seen.programs(names)) if one.severity is not Severity.NOTE]
    if doubts := list(filter(None, [*fault_findings(seen), consumer_hang(seen, flow), *idle])):
        raise UnprovenError("; ".join(doubt.text for doubt in doubts))
    if programs.reused_missing:
        raise UnprovenError(
            f"{keys_text(programs.reused_missing)} seemed lost in the crash of {producer.name}, which now prints the "
            "same keys again, so that no later read can tell. Let each of its processes use keys of its own."
        )
    if programs.seemed_lost:
        recording.remark(f"The default faults ended early, since {keys_text(programs.seemed_lost)} seemed lost.")
    found = omissions(TrialScope(checked, target.claims, obstruction), seen, flow, recording.guide)
    return [untried_event(time.monotonic_ns(), omission, clause).text for omission, clause in found]


def may_programs_remove(plan: Plan) -> bool:
    """Return whether users' consumers may take messages out of the topic, which then needs a backlog to lose any.

    Only the claims for a load with consumers say so, unless the system leaves it to the programs.
    """
    if driver_of(plan).declared_settings().programs_may_remove:
        return True
    tables = tables_to_check(plan)
    try:
        consuming = check_tables(
            {**tables, "load": {**tables["load"], "consumers": 1, "handling": "1ms"}}, NOWHERE
        ).plan
    except PlanError:  # the lab has no consumers for this system
        consuming = plan
    return driver_of(consuming).claims(consuming).consuming_removes


def _target_of(checked: CheckedPlan, *, has_consumers: bool) -> Target:
    plan = checked.plan
    claims = driver_of(plan).claims(without_consumers(plan))
    return Target(
        claims,
        checked.topology,
        plan.load.route_poll.s,
        no_consumers="" if has_consumers else "There is no consumer.",
        consuming_removes=may_programs_remove(plan),
    )
