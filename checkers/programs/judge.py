"""Judges a user's producers and consumers: did they resume after the faults, and what became of their messages?

It also counts the sends that a producer reported as failed during each fault, and compares them with the user's limit.
"""

import math
from bisect import bisect_right
from collections import Counter
from collections.abc import Iterator, Sequence

from msgspec import UNSET, UnsetType
from msgspec.structs import replace

from checkers.programs.faults import FaultTimes
from checkers.programs.flow import FlowJudgement
from checkers.programs.handling import stall_finding, unhandled_finding, unhandled_keys
from checkers.programs.keys import keys_text
from checkers.programs.observations import (
    Awaited,
    FailedSends,
    FaultsEnd,
    Flow,
    LastKey,
    MissingKeys,
    ObservedBehaviours,
    Obstacle,
    Pending,
    Start,
    Stop,
    TopicReading,
    UnprovenStore,
    Untried,
    UntriedKind,
    Wait,
)
from checkers.programs.outages import is_outage
from checkers.programs.output import Consumer
from checkers.programs.pending import pending_finding, pending_keys
from checkers.programs.recording import Recording
from checkers.programs.result import (
    FAILED_SENDS,
    NOT_TRIED,
    RESTARTED,
    UNPROVEN,
    WEAK_ACKNOWLEDGEMENT,
    FailureCounts,
    FlowFigures,
    ProgramFinding,
    ProgramsResult,
    doubt,
)
from checkers.programs.standstill import interrupted_send, producer_standstill
from checkers.programs.stored_keys import StoredKeys
from checkers.results.verdict import Severity
from checkers.text.formatting import many


def judge_programs(recording: Recording, faults_with_risk: float = 1) -> ProgramsResult:
    """Judge a user's own producers and consumers by what the lab recorded of them: return the findings, the worst
    first, and the message counts of each topic.

    ``faults_with_risk`` is how many faults of brokers must have put messages at risk for a run without a loss to prove
    anything.
    """
    findings = fault_findings(recording)
    judgements: list[FlowJudgement] = []
    unread: list[Flow] = []
    for flow in recording.all(Flow):
        hang = consumer_hang(recording, flow)
        if (read := judged_reading(recording, flow)) is None:
            if hang:
                findings.append(hang)
            unread.append(flow)
            continue
        findings += _failure_doubts(recording, flow)
        judged = FlowJudgement(recording, flow, *read, earlier=findings, hang=hang)
        judgements.append(judged)
        findings += judged.findings
    failed_sends: FailureCounts | UnsetType = UNSET
    for failures in recording.all(FailedSends):
        failed_sends = failure_counts(recording, failures)
        findings.append(_failures_finding(recording, failed_sends, failures.bound))
    # Gaps in the evidence are reported only if the run would otherwise pass.
    if _are_only_notes(findings):
        findings += _unchecked_doubts(recording, unread)
    if _are_only_notes(findings) and not any(judgement.has_loss for judgement in judgements):
        for keys in filter(None, (end.seemed_lost for end in recording.all(FaultsEnd))):
            late = f"the remaining faults were left out, since {keys_text(keys)} seemed lost"
            findings.append(doubt(f"{late}: if the programs need so long for them, set --resume-within"))
        findings += (doubt(store.text) for store in recording.all(UnprovenStore))
        findings += (finding for judgement in judgements for finding in judgement.risk_findings(faults_with_risk))
    findings += _remarks(recording)
    stuck = [name for finding in findings for name in finding.stuck]
    figures = [judgement.figures(stuck) for judgement in judgements]
    figures += (FlowFigures(topic=flow.topic) for flow in unread)
    return ProgramsResult(
        findings=tuple(sorted(dict.fromkeys(findings), key=lambda finding: list(Severity).index(finding.severity))),
        flows=_with_missing_keys(figures, recording.all(MissingKeys)),
        failed_sends=failed_sends,
    )


def judged_reading(recording: Recording, flow: Flow) -> tuple[int, TopicReading] | None:
    """Return how many lines of a flow's producers are judged, and by which read of its topic; None without one."""
    last_key = next((key for key in recording.all(LastKey) if key.topic == flow.topic), None)
    readings = [read for read in recording.all(TopicReading) if read.topic == flow.topic and not read.counts_copies]
    return (last_key.lines, readings[-1]) if last_key and readings else None


def _with_missing_keys(figures: Sequence[FlowFigures], losses: Sequence[MissingKeys]) -> tuple[FlowFigures, ...]:
    """Return the figures of each topic with the losses that a test has proven itself. Each lost key counts once.

    The keys that the test has found may be those of a program, so the count of acknowledged keys is a lower bound.
    """
    by_topic = {flow.topic: flow for flow in figures}
    for loss in losses:
        flow = by_topic.get(loss.topic, FlowFigures(topic=loss.topic))
        lost = tuple(dict.fromkeys([*flow.lost, *loss.keys]))
        found = max((flow.acknowledged or 0) - len(flow.lost), loss.checked - len(loss.keys))
        by_topic[loss.topic] = replace(flow, acknowledged=found + len(lost), lost=lost)
    return tuple(by_topic.values())


def fault_findings(recording: Recording) -> list[ProgramFinding]:
    """Return the findings that arose while faults were injected: what the lab could not do, faults that the producer
    did not outlast, and programs that did not resume in time."""
    findings = [doubt(obstacle.text) for obstacle in recording.all(Obstacle)]
    for end in recording.all(FaultsEnd):
        findings += map(doubt, _early_end_texts(recording, end))
        if not (recording.faults or findings or end.seemed_lost):
            findings.append(doubt("no fault was injected"))
    waits = (wait for wait in recording.all(Wait) if not _is_after_further_faults(recording, wait))
    findings += filter(None, (wait_finding(recording, wait) for wait in waits))
    return findings


def consumer_hang(recording: Recording, flow: Flow) -> ProgramFinding | None:
    """Return the finding that a topic's consumers stalled between two faults, which made the lab skip the remaining
    faults; None if they did not.

    It is based on what was known when the lab gave up waiting.
    """
    for wait in recording.all(Wait):
        if wait.awaited is Awaited.NEXT_HANDLING and wait.programs == flow.consumers:
            until_wait = recording.until(wait.t_ns)
            keys = list(until_wait.program(*flow.producers).acknowledged.counts)
            consumers = until_wait.programs(wait.programs)
            if missing := unhandled_keys(keys, consumers):
                return stall_finding(missing, keys, consumers, until_wait.faults)
    return None


def given_keys_finding(
    keys: Sequence[str], consumers: Sequence[Consumer], faults: Sequence[FaultTimes], answers: Sequence[Pending]
) -> ProgramFinding | None:
    """Return the finding about the message keys that a test has waited for and no consumer has handled; None if all are
    handled.

    ``answers`` say, for each of the test's topics, what the brokers may still deliver. If the keys may be among that,
    the finding is undecided instead of a violation.
    """
    if not (missing := unhandled_keys(keys, consumers)):
        return None
    finding = unhandled_finding(missing, keys, consumers, faults)
    for answer in answers:
        if finding.severity is Severity.VIOLATION and pending_keys(missing, answer, StoredKeys({})):
            return pending_finding(missing, len(keys), answer)
    return finding


def _are_only_notes(findings: Sequence[ProgramFinding]) -> bool:
    """Return whether none of the findings is a violation or a doubt."""
    return all(finding.severity is Severity.NOTE for finding in findings)


def _is_after_further_faults(recording: Recording, wait: Wait) -> bool:
    return wait.awaited is Awaited.NEXT_ACKNOWLEDGEMENT and recording.may_fail(wait.t_ns)


def wait_finding(recording: Recording, wait: Wait) -> ProgramFinding | None:
    """Return the finding for a wait in which the user's programs did not resume, or did not handle a test's keys.

    It is None if they did. It is also None for the other waits for consumers, whose outcome shows in the keys that are
    unhandled at the end.
    """
    if wait.awaited is Awaited.NEXT_ACKNOWLEDGEMENT:
        return producer_standstill(wait, recording.faults, recording.program(*wait.programs).acknowledged.lines_ns)
    if wait.awaited is Awaited.INTERRUPTED_SEND:
        return interrupted_send(wait, recording.faults)
    if wait.awaited is Awaited.GIVEN_KEYS:
        until_wait = recording.until(wait.t_ns)
        answers = [answer for answer in until_wait.all(Pending) if answer.t_ns == wait.t_ns]
        return given_keys_finding(wait.keys, until_wait.programs(wait.programs), until_wait.faults, answers)
    return None


def _early_end_texts(recording: Recording, end: FaultsEnd) -> list[str]:
    """Return sentences that name the faults which were not tested, because the user's producer exited before or during
    them."""
    if end.missed:
        faults = " and ".join(f"{spec} ({at_ns / 1e9:.1f} s)" for at_ns, spec in end.missed)
        text = f"the program ended {end.lived_s:.1f} s after its first acknowledged message, before {faults}"
        return [f"{text}: let it send until the lab stops it, or choose fewer faults with --event"]
    return [
        f"{end.producer} ended during {fault.name}, before the cluster had recovered from it: give it more to do"
        for fault in recording.faults
        if fault.id in end.cut_short
    ]


def _failure_doubts(recording: Recording, flow: Flow) -> Iterator[ProgramFinding]:
    """Yield an undecided finding for each producer or consumer of a topic that exited with an error and was not started
    again."""
    for program in recording.programs(dict.fromkeys([*flow.producers, *flow.consumers])):
        if program.exits and recording.may_fail(program.exits[-1].t_ns):
            continue  # it has outlasted all faults that it must
        if not program.was_stopped and program.exits and (code := program.exits[-1].code):
            text = f"{program.name} ended with {code}; if a supervisor would start it again, add --restart"
            yield ProgramFinding(UNPROVEN, Severity.UNDECIDED, text, (program.name,))


def _unchecked_doubts(recording: Recording, unread: Sequence[Flow]) -> Iterator[ProgramFinding]:
    """Yield an undecided finding for producers whose acknowledged messages the lab never looked for in a topic.

    ``unread`` are the flows (a topic with its programs) whose topic was not read. Producers that belong to no flow are
    reported as well, unless there is no flow at all: such a test has asked for no verdict, and chooses itself which
    keys to check.
    """
    for flow in unread:
        yield doubt(f"the keys of {', '.join(flow.producers)} were not looked for in {flow.topic}")
    judged = {name for flow in recording.all(Flow) for name in flow.producers}
    if not judged:
        return
    for program in recording.programs(recording.names):
        if program.acknowledges and program.name not in judged:
            yield doubt(f"the keys of {program.name} were not looked for")


def _remarks(recording: Recording) -> Iterator[ProgramFinding]:
    """Yield notes that go with any verdict: which unsafe ways of sending or acknowledging the programs use, what the
    run has not tried, and which programs exited and were started again."""
    if general_behaviours := [behaviours for behaviours in recording.all(ObservedBehaviours) if not behaviours.topic]:
        seen = general_behaviours[-1].seen
        for text in (*seen.get("sends", ()), *seen.get("receives", ())):
            yield ProgramFinding(WEAK_ACKNOWLEDGEMENT, Severity.NOTE, text)
    for untried in (one for one in recording.all(Untried) if one.omission is not UntriedKind.WORKING_CONSUMER):
        yield ProgramFinding(NOT_TRIED, Severity.NOTE, f"{untried.text}\n{untried.command}".rstrip())
    restarts = {name: flow.restarts for flow in recording.all(Flow) for name in (*flow.producers, *flow.consumers)}
    outage_ns = min((fault.asked_ns for fault in recording.faults if is_outage(fault)), default=math.inf)
    for program in recording.programs(restarts):
        last_start_ns = max((start.t_ns for start in recording.all(Start) if start.program == program.name), default=0)
        own_ns = [end.t_ns for end in program.exits if end.is_own]
        if exits := sum(restarts[program.name] or outage_ns < t_ns < last_start_ns for t_ns in own_ns):
            text = f"{program.name} exited {many(exits, 'time')}, and was started again."
            yield ProgramFinding(RESTARTED, Severity.NOTE, text)


# --- Counts the sends that a producer has reported as failed, for each fault, and compares them with the user's bound.


def failure_counts(recording: Recording, failures: FailedSends) -> FailureCounts:
    """Attribute each failure to the last fault that began before it, even if that is healed, since a client may need
    long to notice a healing. Lines that follow the lab's request to stop are counted apart."""
    stops_ns = (stop.t_ns for stop in recording.all(Stop) if stop.program == failures.program)
    end_ns = min(stops_ns, default=failures.t_ns)
    faults = sorted(recording.faults, key=_begin_ns)
    begins_ns = [_begin_ns(fault) for fault in faults]
    times_ns = [failures.t_ns - age_ns for age_ns in failures.ages_ns]
    by_fault_number = Counter(bisect_right(begins_ns, t_ns) for t_ns in times_ns if t_ns <= end_ns)
    return FailureCounts(
        before_faults=by_fault_number[0],
        by_fault={fault.id: by_fault_number[number] for number, fault in enumerate(faults, start=1)},
        after_stop=sum(t_ns > end_ns for t_ns in times_ns),
    )


def _failures_finding(recording: Recording, counts: FailureCounts, bound: int | None) -> ProgramFinding:
    """Return the counts as a note, or as a violation if more than ``bound`` sends failed from the first fault on.

    The finding is undecided if only the lines after the stop exceed the bound. A producer may report earlier failures
    when it closes, and the stop itself may fail sends.
    """
    if not counts.total:
        return ProgramFinding(FAILED_SENDS, Severity.NOTE, "No send failed: --failed matches no line of the output.")
    after_faults = sum(counts.by_fault.values())
    severity = Severity.NOTE
    if bound is not None and after_faults + counts.after_stop > bound:
        severity = Severity.VIOLATION if after_faults > bound else Severity.UNDECIDED
    allowance = "" if bound is None else f", and --max-failed allows {bound:,}"
    lines = [f"{many(after_faults, 'send')} failed from the first fault on{allowance}:"]
    lines += (f"  {counts.by_fault[fault.id]:,} after {fault.name}" for fault in recording.faults)
    if counts.before_faults:
        lines.append(f"{many(counts.before_faults, 'send')} failed before any fault.")
    late = f"The producer reported {many(counts.after_stop, 'failed send')} after the lab had asked it to stop"
    if severity is Severity.UNDECIDED:
        lines = [
            f"{late}, and {after_faults:,} from the first fault until then; --max-failed allows {bound:,}.",
            "A fault or the stop may be the cause. Let the producer print each failure at once.",
        ]
    elif counts.after_stop:
        lines.append(f"{late}.")
    return ProgramFinding(FAILED_SENDS, severity, "\n".join(lines))


def _begin_ns(fault: FaultTimes) -> int:
    """Return when a fault may first have disturbed a send: a shutdown or a window begins before it takes effect."""
    return min([fault.asked_ns, *(begin_ns for begin_ns, _ in fault.windows_ns)])
