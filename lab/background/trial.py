"""`lab try`: runs a producer and its consumers on a cluster with the faults of a plan, and checks that every message
which the producer regards as stored is there or was handled."""

import os
from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Any, Final

from msgspec.structs import replace

from checkers.text.formatting import many
from checkers.verdict import Severity
from lab.background.cluster import Cluster
from lab.background.startup import with_spare_hosts
from lab.errors import PlanError, ProgramError, UnprovenError
from lab.plan_checks.checked_plan import CheckedPlan, check_tables
from lab.plans.mistakes import Source
from lab.plans.plan import Plan
from lab.plans.plan_from_tables import plan_from_tables
from lab.programs.application_history import Finding, Handling
from lab.programs.consumer_start import await_connections
from lab.programs.program import Supervision
from lab.programs.program_command import command_of
from lab.programs.program_output import compiled
from lab.programs.program_targets import aimed_at_hosts
from lab.programs.standstill import RESUME_MIN_S, longest_silence_s
from lab.programs.trial_faults import FaultedPrograms, doubt
from lab.programs.trial_judging import judge
from lab.programs.trial_result import Application as Application
from lab.programs.trial_result import Tally
from lab.programs.trial_result import Trial as Trial
from lab.programs.trial_start import TopicRefusedError, await_first_keys
from lab.run.foreign_programs import render_foreign_programs
from lab.show import Live, Plain, Show
from lab.systems.registry import product_of

HANDLE_MIN_S: Final = 90.0
"""Consumers get at least so long to go on. Common libraries take over a dead one's messages after up to a minute."""
PROBE_TOPIC: Final = "brokerlab-probe"
"""The lab's own topic if the program creates its own. It shows when the cluster serves."""
WEAK_ACKNOWLEDGEMENT: Final = "weak-acknowledgement"
RESTARTED: Final = "restarted"


def with_topic(plan: Plan, topic: str) -> Plan:
    """Return the plan with the program's topic as its own: each topic may have its own leader, and faults must hit that
    of the program's topic."""
    return replace(plan, load=replace(plan.load, topic=topic))


def with_probe_topic(plan: Plan) -> Plan:
    """Return the plan for programs that create their topic. The lab's own must not take their messages."""
    routing = product_of(plan).routing_settings
    of_topic = {key: value for key, value in plan.topic.items() if key not in routing}
    of_options = {key: value for key, value in plan.broker.items() if key.removeprefix("topic.") not in routing}
    return replace(with_topic(plan, PROBE_TOPIC), topic=of_topic, broker=of_options)


def checked_trial(tables: Mapping[str, Any], source: Source, application: Application) -> tuple[CheckedPlan, Plan]:
    """Return the plan of the cluster, whose faults name hosts, and the same plan with its faults as the user has
    written them, which may name programs. Raises PlanError, SetupError."""

    def prepared(plan: Plan) -> Plan:
        plan = aimed_at_hosts(plan, has_consumers=bool(application.consumers))
        return with_spare_hosts(with_topic(plan, application.topic))

    checked, (written, _) = check_tables(tables, source, prepared), plan_from_tables(tables)
    if written.aging.is_wanted:
        raise PlanError("[aging] needs the lab's own load, and here your program sends the messages; leave it out")
    nemesis = replace(checked.plan.nemesis, faults=written.nemesis.faults or checked.plan.nemesis.faults)
    return checked, replace(checked.plan, fault=written.fault, nemesis=nemesis)


def refuse_mistakes(application: Application) -> None:
    """Raise PlanError for a program that does not exist or a pattern that is none, before any cluster starts."""
    for command in (application.command, *application.consumers):
        command_of(command[0], command[1:], Path.cwd(), os.environ.get("PATH"))
    for option in ("acknowledged", "handled", "key"):
        compiled(option, getattr(application, option))


def try_program(
    checked: CheckedPlan, application: Application, out: Path, show: Show, written: Plan | None = None
) -> Trial:
    """Start the plan's cluster and the programs, let the scheduler play the plan's faults, and judge the result.

    Times are counted from the first acknowledged key, or the first handled one. If the lab's topic keeps a program from
    creating its own, everything starts again without it. ``written`` is the second result of `checked_trial`. Raises
    PlanError, SetupError.
    """
    refuse_mistakes(application)
    for sentence in render_foreign_programs(checked.plan, watched=False):
        show.line(sentence)
    if not application.creates_topic:
        with Cluster(checked, [application.topic], out) as cluster:
            try:
                return _trial(cluster, written or checked.plan, application, show)
            except TopicRefusedError as refusal:
                show.line(f"the program creates {application.topic} itself, and the lab had done so ({refusal})")
                show.line("starting again as with --no-create-topic")
    with Cluster(with_probe_topic(checked.plan), [], out) as cluster:
        return _trial(cluster, written or checked.plan, application, show)


def _trial(cluster: Cluster, plan: Plan, application: Application, show: Show) -> Trial:
    if isinstance(show, Plain | Live):
        show.count_from(cluster.began_ns / 1e9)  # times on the screen then match those of the cluster's report
    roles = ", ".join(f"{node} {role}" for node, role in cluster.nodes(own_words=True).items())
    show.line(f"cluster up, seed {cluster.plan.seed}: {roles}")
    programs = _started_programs(cluster, application, show)
    findings, tally, summary = list[Finding](), Tally(), ""
    try:
        await_first_keys(programs, application.topic)
        findings += programs.play(plan)
        summary = judge(programs, application, findings, tally)
    except (ProgramError, UnprovenError) as error:
        findings.append(doubt(str(error)))
    finally:
        for text in cluster.new_differences():
            show.line(f"warning: {text}")
    findings += _remarks(programs, application)
    findings.sort(key=lambda finding: list(Severity).index(finding.severity))
    for finding in findings:
        cluster.note(finding)
    stall_s = _stall_of_consumers(programs, findings)
    if programs.consumers and tally.acknowledged is not None:
        cluster.note_handling(
            Handling(len(tally.never_handled) + len(tally.skipped_at_start), tally.redelivered, stall_s)
        )
    verdict = _verdict(tally, findings)
    cluster.failed, cluster.keeps_folder = verdict != "valid", True
    texts = [finding.text for finding in findings]
    texts += [] if stall_s is None else [f"The consumers handled nothing for up to {stall_s:.1f} s."]
    lines = _explanation(cluster, verdict, summary, texts)
    producer, faults, has_created_topic = programs.producer, programs.faults, not cluster.topics
    times = list(producer.acknowledged_ns), programs.handled_ns()
    return Trial(
        verdict, "\n".join(lines), tally, findings, faults, *times, producer.name, has_created_topic, cluster.report
    )


def _started_programs(cluster: Cluster, application: Application, show: Show) -> FaultedPrograms:
    spawn = partial(cluster.spawn, supervision=Supervision.EXITS if application.restarts else Supervision.FAULTS)
    host, handled = cluster.clients[-1], application.handled
    consumers = [spawn(*command, handled=handled, host=host) for command in application.consumers]
    await_connections(consumers)
    producer = spawn(
        *application.command, acknowledged=application.acknowledged, handled=None if consumers else handled
    )
    resume_s = application.resume_s or cluster.resume_s
    return_s = application.resume_s or max(HANDLE_MIN_S, cluster.redelivery_s + RESUME_MIN_S)
    handle_s = max(resume_s, return_s)
    return FaultedPrograms(
        cluster, producer, consumers or [producer] * bool(handled), resume_s, handle_s, show, return_s
    )


def _remarks(programs: FaultedPrograms, application: Application) -> Iterator[Finding]:
    """Yield what the reader of any result must know: weak acknowledgements, and restarts."""
    habits = programs.cluster.habits()
    for text in (*habits["sends"], *habits["receives"]):
        yield Finding(WEAK_ACKNOWLEDGEMENT, Severity.NOTE, text)
    for program in dict.fromkeys([programs.producer, *programs.consumers]) if application.restarts else ():
        if exits := program.exits:
            yield Finding(
                RESTARTED, Severity.NOTE, f"{program.name} exited {many(exits, 'time')}, and was started again."
            )


def _stall_of_consumers(programs: FaultedPrograms, findings: Sequence[Finding]) -> float | None:
    """Return their longest time without a key, from the first fault to the producer's end; None if one is stuck."""
    stuck = {name for finding in findings for name in finding.stuck}
    if not programs.faults or any(consumer.name in stuck for consumer in programs.consumers):
        return None
    return longest_silence_s(programs.handled_ns(), programs.faults[0].at_ns, programs.producer.acknowledged_ns[-1])


def _verdict(tally: Tally, findings: Sequence[Finding]) -> str:
    severities = {finding.severity for finding in findings}
    if tally.lost or Severity.VIOLATION in severities:
        return "invalid"
    return "valid" if severities <= {Severity.NOTE} else "unknown"


def _explanation(cluster: Cluster, verdict: str, summary: str, texts: Sequence[str]) -> list[str]:
    """Return the lines of a result: the loss with its cause, the ``texts``, and the rest of the cluster's story."""
    story = cluster.story(brief=verdict == "valid").splitlines()
    first = [summary] if verdict == "valid" else [loss.explained for loss in cluster.losses[-1:]]
    lines = dict.fromkeys(line for text in (*first, *texts) for line in text.splitlines())
    repeat = [f"to repeat it: --seed {cluster.plan.seed}"] if verdict == "invalid" else []
    return [*lines, *(line for line in story if line not in lines), *repeat]
