"""`lab try`: runs a user's producer and consumers on a cluster under faults, and checks that no message is lost.

Every message that the producer regards as stored must be in the topic, or have been processed by a consumer.
"""

import os
import re
import signal
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import partial
from itertools import cycle
from pathlib import Path
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from checkers.declarations.check_names import CheckCode, is_check_file
from checkers.programs.observations import FailedSends, Flow, Obstacle, Untried
from checkers.programs.recording import Recording
from checkers.programs.result import NOT_TRIED, FlowFigures, ProgramFinding
from checkers.results.verdict import Severity, Validity, Verdict
from lab.apps.background.cluster import Cluster
from lab.apps.background.startup import with_spare_hosts
from lab.apps.program_faults.fault_names import LOST_ANSWERS, PRODUCER_CUT
from lab.apps.program_faults.program_targets import aimed_at_hosts
from lab.apps.program_faults.trial_faults import FaultedPrograms
from lab.apps.programs.database import KeySource
from lab.apps.programs.finishing import RunningFlow, finish_programs, record_stores, usual_return_s
from lab.apps.programs.host_connections import connections_of
from lab.apps.programs.interrupted_trial import finish_interrupted
from lab.apps.programs.program import Program, Supervision
from lab.apps.programs.program_command import command_of
from lab.apps.programs.program_output import compiled
from lab.apps.programs.program_variables import secrets_of, with_addresses
from lab.apps.programs.reporter import programs_result
from lab.apps.programs.request_command import refuse_unsound_request
from lab.apps.programs.trial_result import OF_OTHER_CHECKS
from lab.apps.programs.trial_result import Application as Application
from lab.apps.programs.trial_result import TrialResult as TrialResult
from lab.apps.programs.trial_start import TopicRefusedError, await_first_keys
from lab.errors import PlanError, ProgramError, UnprovenError
from lab.hosts.networking.machine_ports import relay_for
from lab.plan.mistakes import ParsedToml
from lab.plan.plan import Plan
from lab.plan.plan_from_tables import plan_from_tables
from lab.plan.topology import has_effect
from lab.plan.workload_needs import refuse_without_messages
from lab.show import Live, Plain, Show
from lab.stages.checking.checked_plan import CheckedPlan, check_tables
from lab.stages.foreign_programs import render_foreign_programs
from lab.stages.results.cpu_tuning import collecting_seldom
from lab.stages.results.trusted_code import code_of_plan
from lab.systems.interface.programs import ProgramGuide
from lab.systems.registry import driver_of
from nemesis.clients.disconnect import NO_PORTS
from nemesis.effects import Effect
from nodes.terminal import visible

PROBE_TOPIC: Final = "brokerlab-probe"
"""The lab's own topic if the program creates its own. It shows when the cluster serves."""
_CHECKS_OF_KEYS: Final = (CheckCode.PROGRAMS_GO_ON, CheckCode.ACKNOWLEDGED_SURVIVE, CheckCode.LOSS_PER_FAULT)
Remarks = Callable[[Recording, Flow, ProgramGuide], Iterable[Untried]]
"""Returns what a trial with this recording has not tried."""


def with_topic(plan: Plan, topic: str) -> Plan:
    """Return the plan with the program's topic as its own: each topic may have its own leader, and faults must hit that
    of the program's topic."""
    return replace(plan, load=replace(plan.load, topic=topic))


def with_probe_topic(plan: Plan) -> Plan:
    """Return the plan for programs that create their topic. The lab's own must not take their messages."""
    routing = driver_of(plan).routing_settings
    of_topic = {key: value for key, value in plan.topic.items() if key not in routing}
    of_options = {key: value for key, value in plan.broker.items() if key.removeprefix("topic.") not in routing}
    return replace(with_topic(plan, PROBE_TOPIC), topic=of_topic, broker=of_options)


def checked_trial(tables: Mapping[str, Any], source: ParsedToml, application: Application) -> tuple[CheckedPlan, Plan]:
    """Return the plan of the cluster, whose faults name hosts, and the same plan with its faults as the user has
    written them, which may name programs. Raises PlanError, SetupError."""

    def prepared(plan: Plan) -> Plan:
        plan = aimed_at_hosts(plan, has_consumers=bool(application.consumers))
        return with_spare_hosts(with_topic(plan, application.topic))

    checked = check_tables(tables, source, prepared)
    written, _ = plan_from_tables(tables)
    refuse_without_messages(checked.plan, "the trial of a program")
    if written.aging.is_wanted:
        raise PlanError("[aging] needs the lab's own load, and here your program sends the messages; leave it out")
    if has_effect(written, Effect.STOPS_LOAD):
        raise PlanError("idle needs the lab's own load, and here your program sends the messages; leave it out")
    if has_effect(written, Effect.CHANGES_CONSUMERS):
        raise PlanError("deploy changes the lab's own consumers, and here your program consumes; leave it out")
    if has_effect(written, Effect.DISCONNECTS_DATABASE) and not application.addresses.reached:
        raise PlanError(f"disconnect: {NO_PORTS}")
    nemesis = replace(checked.plan.nemesis, faults=written.nemesis.faults or checked.plan.nemesis.faults)
    return checked, replace(checked.plan, fault=written.fault, nemesis=nemesis)


def refuse_mistakes(application: Application) -> None:
    """Raise PlanError for a program that does not exist, a pattern that is none or a port without a server, before any
    cluster starts. Call it before the process leaves the machine's network."""
    sources = sum(source is not None for source in (application.acknowledged, application.acknowledged_query))
    if application.request is not None:
        refuse_unsound_request(application.request, has_other_keys=bool(sources))
    for command in filter(None, (application.command, *application.consumers, application.request)):
        command_of(command[0], command[1:], Path.cwd(), {**os.environ, **application.env}.get("PATH"))
    for option in ("acknowledged", "handled", "key", "failed"):
        compiled(option, getattr(application, option))
    if sources > 1 or not (sources or application.request):
        raise PlanError("give either --acknowledged PATTERN or --acknowledged-query COMMAND")
    if application.handled is not None and application.handled_queries:
        raise PlanError("give either --handled PATTERN or --handled-query COMMAND")
    if len(application.handled_queries) not in (0, 1, len(application.consumers)):
        raise PlanError("give one --handled-query for all consumers, or one for each --consumer, in the same order")
    if application.groups and (len(application.groups) != len(application.consumers) or not all(application.groups)):
        raise PlanError("give one --group NAME for each --consumer, in the same order")
    if application.failed is None and application.max_failed is not None:
        raise PlanError("--max-failed needs --failed PATTERN, which finds the lines that report a failed send")
    if application.failed is not None and re.search(application.failed, ""):
        raise PlanError(f"--failed {application.failed!r} matches even an empty line")
    if application.addresses.reached:
        relay_for(application.addresses.reached)


@collecting_seldom()  # it keeps several objects for each key
def try_program(
    checked: CheckedPlan,
    application: Application,
    out: Path,
    show: Show,
    written: Plan | None = None,
    untried: Remarks = lambda recording, flow, guide: (),
    *,
    keeps_pass: bool = True,
) -> TrialResult:
    """Start the plan's cluster and the programs, let the scheduler play the plan's faults, and judge the result.

    Times are counted from the first acknowledged key, or the first handled one. If the lab's topic keeps a program from
    creating its own, everything starts again without it. ``written`` is the second result of `checked_trial`. Without
    ``keeps_pass``, the folder of a valid trial is deleted. Raises PlanError, SetupError.
    """
    refuse_mistakes(application)
    for sentence in render_foreign_programs(checked.plan, watched=False):
        show.line(sentence)

    def tried(cluster: Cluster) -> TrialResult:
        result = _trial(cluster, written or checked.plan, application, show, untried)
        cluster.keeps_folder = keeps_pass
        return result

    if not application.creates_topic:
        with Cluster(checked, [application.topic], out, application.addresses) as cluster:
            try:
                return tried(cluster)
            except TopicRefusedError as refusal:
                show.line(f"the program creates {application.topic} itself, and the lab had done so ({refusal})")
                show.line("starting again as with --no-create-topic")
    with Cluster(with_probe_topic(checked.plan), [], out, application.addresses) as cluster:
        return tried(cluster)


def _trial(cluster: Cluster, plan: Plan, application: Application, show: Show, untried: Remarks) -> TrialResult:
    if isinstance(show, Plain | Live):
        show.count_from(cluster.began_ns / 1e9)  # times on the screen then match those of the cluster's report
    roles = ", ".join(f"{node} {role}" for node, role in cluster.nodes(own_words=True).items())
    show.line(f"cluster up, seed {cluster.plan.seed}: {roles}")
    try:
        _record_programs(cluster, plan, application, show)
    finally:
        for text in cluster.new_differences():
            show.line(f"warning: {text}")
    cluster.note(cluster.recording.behaviours_observation(cluster.habits()))
    recording = cluster.recording.so_far()
    for event in untried(recording, recording.all(Flow)[0], cluster.recording.guide):
        cluster.note(event)
    cluster.keeps_folder = True
    return _judged_trial(cluster)


def _record_programs(cluster: Cluster, plan: Plan, application: Application, show: Show) -> None:
    """Start the programs, play the faults, and end the programs."""
    return_s = application.resume_s or usual_return_s(cluster.redelivery_s)
    programs = _started_programs(cluster, application, return_s, show)
    flow = Flow(
        t_ns=time.monotonic_ns(),
        topic=application.topic,
        producers=(programs.producer.name,),
        consumers=tuple(consumer.name for consumer in programs.consumers),
        handle_s=programs.handle_s,
        once=tuple(application.once),
        restarts=application.restarts,
    )
    running = partial(
        RunningFlow,
        flow=flow,
        producers=[programs.producer],
        consumers=programs.consumers,
        key=application.key,
        return_s=return_s,
    )
    cluster.note(flow)
    try:
        await_first_keys(programs, application.topic)
        programs.play(plan)
        ending = running(have_consumers_hung=programs.have_consumers_hung, seemed_lost=programs.seemed_lost)
        finish_programs(cluster, [ending], show)
        record_stores(cluster)
    except (ProgramError, UnprovenError) as error:
        cluster.note(Obstacle(t_ns=time.monotonic_ns(), text=str(error)))
    except KeyboardInterrupt:
        if not application.judges_interruption:
            raise
        finish_interrupted(cluster, cluster.last_play, running(), show)
    if application.judges_interruption:
        signal.signal(signal.SIGTERM, lambda *_: None)  # only the verdict is left to deliver
    if application.failed is not None:
        producer = programs.producer
        now_ns = time.monotonic_ns()
        cuts_ns = (fault.asked_ns for fault in programs.faults if fault.id in (LOST_ANSWERS, PRODUCER_CUT))
        until_ns = now_ns if application.max_failed is None else min(cuts_ns, default=now_ns)  # those fail every send
        ages_ns = tuple(now_ns - t_ns for t_ns in producer.line_times_ns(application.failed) if t_ns <= until_ns)
        cluster.note(FailedSends(t_ns=now_ns, program=producer.name, ages_ns=ages_ns, bound=application.max_failed))


def _started_programs(cluster: Cluster, application: Application, return_s: float, show: Show) -> FaultedPrograms:
    env = with_addresses(application.env, cluster.environment)
    cluster.recording.secrets |= secrets_of(env)
    cluster.recording.in_python = False
    spawn = partial(
        cluster.spawn, env=env, supervision=Supervision.EXITS if application.restarts else Supervision.FAULTS
    )
    host = cluster.clients[-1]
    handled: Sequence[KeySource | None] = application.handled_queries or [application.handled]
    sources = zip(application.consumers, cycle(handled))
    consumers = [spawn(*command, handled=source, host=host) for command, source in sources]
    cluster.recording.named_groups |= zip((consumer.name for consumer in consumers), application.groups, strict=False)
    _await_connections(consumers)
    acknowledged = application.acknowledged_query or application.acknowledged
    producer = spawn(
        *application.command,
        acknowledged=acknowledged,
        handled=None if consumers else handled[0],
        request=application.request,
    )
    resume_s = application.resume_s or cluster.resume_s
    consumers = consumers or [producer] * bool(handled[0])
    handle_s = max(resume_s, return_s)
    return FaultedPrograms(cluster, producer, consumers, resume_s, handle_s, show, application.topic, application.key)


def _judged_trial(cluster: Cluster) -> TrialResult:
    """Let the checkers judge the recording, and return what their verdict.json says."""
    verdict = cluster.reporter.judge_programs(code_of_plan(cluster.plan))
    verdict_json = verdict.encode()
    stored = msgspec.json.decode(verdict_json)
    result = programs_result(verdict)
    figures = next(iter(result.flows), FlowFigures())
    findings = list(result.findings)
    failures = [one for one in findings if one.severity is not Severity.NOTE]
    if figures.lost or failures:
        is_only_start = not figures.lost and all(one.is_about_start for one in failures)
        findings += _further_findings(verdict, of_all_checks=is_only_start)
    elif not verdict:
        findings.insert(0, _finding_of_checks(verdict.valid, stored["why"]))
    cluster.failed = stored["verdict"] != "valid"
    return TrialResult(
        verdict=stored["verdict"],
        explanation="\n".join(_explanation(cluster, stored["verdict"], figures, findings)),
        figures=figures,
        findings=findings,
        verdict_json=verdict_json,
        faults=cluster.recording.faults,
        has_created_topic=not cluster.topics,
        report=cluster.report,
        judged=verdict,
        last_output=() if verdict else cluster.reporter.last_output(cluster.topics),
        recording=cluster.recording.so_far(),
    )


def _further_findings(verdict: Verdict, *, of_all_checks: bool) -> Iterator[ProgramFinding]:
    """Yield a finding for each of the user's checks that has not passed. An assessment may accept the keys that
    consumers skip at their start, so beside those it needs the findings ``of_all_checks`` that are not about keys."""
    for record in verdict.records:
        is_about_keys = record.checker in _CHECKS_OF_KEYS
        if not record.valid and (is_check_file(record.checker) or (of_all_checks and not is_about_keys)):
            yield _finding_of_checks(record.valid, [f"{record.name}: {reason}" for reason in record.reasons])


def _finding_of_checks(validity: Validity, reasons: Sequence[str]) -> ProgramFinding:
    severity = Severity.VIOLATION if validity is Validity.INVALID else Severity.UNDECIDED
    return ProgramFinding(OF_OTHER_CHECKS, severity, "\n".join(reasons))


def _explanation(cluster: Cluster, verdict: str, figures: FlowFigures, findings: Sequence[ProgramFinding]) -> list[str]:
    """Return the lines of a result: the loss with its cause, the findings, and the rest of the cluster's story."""
    reporter = cluster.reporter
    if figures.lost:
        reporter.loss_text = visible(reporter.explain_loss(figures.topic, figures.lost, figures.acknowledged or 0))
    texts = [
        figures.valid_text if verdict == "valid" else reporter.loss_text,
        *(one.text for one in findings if verdict == "valid" or one.kind != NOT_TRIED),
    ]
    if figures.stall_s is not None:
        texts.append(f"The consumers handled nothing for up to {figures.stall_s:.1f} s.")
    lines = dict.fromkeys(line for text in texts for line in text.splitlines())
    story = cluster.story(brief=verdict == "valid").splitlines()
    seed = [f"to repeat it: --seed {cluster.plan.seed}"] if verdict == "invalid" else []
    return [*lines, *(line for line in story if line not in lines), *seed]


# --- Lets the consumers of `lab try` connect before the producer starts, since a topic may keep nothing for a consumer
# that it does not know yet. A program does not say when it is ready, so its host's connections stand for that.

CONNECT_S: Final = 10.0
SUBSCRIBE_S: Final = 1.0
"""So long a consumer gets to subscribe after it has connected."""
POLL_S: Final = 0.05


def _await_connections(consumers: Sequence[Program]) -> None:
    """Wait until the host of these programs, which have just started, has had a connection for each of them. The wait
    ends after `CONNECT_S`, or when one of them has ended."""
    if not consumers or (first := connections_of(consumers[0].pid)) is None:
        return
    earlier = {(one.local, one.remote) for one in first if not one.is_established}
    seen = {(one.local, one.remote) for one in first}
    deadline = time.monotonic() + CONNECT_S
    while len(seen - earlier) < len(consumers):
        if time.monotonic() >= deadline or any(consumer.ended for consumer in consumers):
            return
        time.sleep(POLL_S)
        seen.update((one.local, one.remote) for one in connections_of(consumers[0].pid) or ())
    time.sleep(SUBSCRIBE_S)
