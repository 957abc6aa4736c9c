"""The check processes-healthy: did a server exit by itself, fail to restart, or log a line that it must never log?

It also reports topics and consumer groups that a crash has removed.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from msgspec.structs import replace

from checkers.checks.declaration import Checker
from checkers.declarations.check_names import CheckCode
from checkers.facts.facts import Facts
from checkers.facts.faults.command_effects import command_effects
from checkers.facts.faults.commands import MAX_EFFECT_DELAY_NS
from checkers.facts.faults.crash_outcomes import (
    DOUBTFUL_EXEMPTIONS,
    CrashOutcome,
    crash_outcomes,
    exemption_text,
    groups_lost_without_crash,
    is_repaired,
    vanished_text,
)
from checkers.facts.faults.crash_outcomes import Exemption as Ground
from checkers.facts.faults.crashes import Missing
from checkers.facts.faults.fault_effects import HARMS_MACHINE, SILENCES, Effect
from checkers.facts.faults.fault_sizes import FaultSize, limits_memory
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.faults.restarts import CLEAN_EXITS, FAILED_START, FailedStart, failed_starts
from checkers.facts.faults.user_faults import forbids_exits, injection_proven_at
from checkers.facts.machine.memory_kills import killed_nodes
from checkers.facts.machine.stalls import excused_ns
from checkers.facts.run_length import LAST_MOMENT_NS
from checkers.facts.serving.node_starts import restarts
from checkers.facts.text import seconds_text
from checkers.history.event import Event
from checkers.results.exemptions import Exemption, ExemptionKind, span_s
from checkers.results.verdict import Anomaly, Findings, Record, Severity

NAME: Final = CheckCode.PROCESSES_HEALTHY
TITLE: Final = "processes stay healthy"

EFFECTS_THAT_STOP_NODES: Final = (Effect.ENDS_PROCESS, Effect.RESTARTS_PROCESS, Effect.REMOVES_MEMBER, Effect.PROMOTES)
"""The effects of faults during which their targets may exit."""

ENDING_SIGNALS: Final = ("SIGKILL", "SIGTERM", "SIGINT")
"""The signals that come from another process, and not from an error of the node."""

CHILD_KILLED_CODE: Final = 137
"""The exit code of a start script whose server got SIGKILL, with which the kernel enforces a memory limit."""

TERMINATED_CODE: Final = 143
"""The exit code of a JVM or a start script after SIGTERM."""

LOG_PATTERN_SEVERITIES: Final[Mapping[str, Severity]] = {
    "violation": Severity.VIOLATION,
    "invalid": Severity.VIOLATION,
    "error": Severity.VIOLATION,
    "fatal": Severity.VIOLATION,
    "note": Severity.NOTE,
    "info": Severity.NOTE,
    "warning": Severity.NOTE,
}
"""The severities of log patterns. Any other word makes a finding undecided."""


def check_process_health(facts: Facts) -> Record:
    """Check for unexpected exits, failed starts, topics or groups that a crash removed, and forbidden log lines."""
    findings = Findings(NAME, TITLE)
    start_failures = _report_exits(facts, findings)
    _report_crash_damage(facts, start_failures, findings)
    for event in facts.history.lab("log-pattern"):
        findings.found(_log_line_anomaly(event))
    findings.counts["exits"] = len(facts.history.lab("node-exit"))
    return findings.record()


def _report_crash_damage(facts: Facts, start_failures: Sequence[FailedStart], findings: Findings) -> None:
    """Report the nodes that failed to start, and the topics and consumer groups that vanished in a crash. Where the
    plan or the settings justify that, also record an exemption."""
    damages = crash_outcomes(facts)
    exemption_by_start_event = _exemptions_of_starts(facts, damages)
    for failure in start_failures:
        findings.found(_failed_start_anomaly(facts, failure, exemption=exemption_by_start_event.get(failure.index, "")))
    for damage in damages:
        if damage.finding != FAILED_START:  # those were reported above
            findings.found(_vanished_metadata_anomaly(facts, damage))
    for creation in groups_lost_without_crash(facts, damages):
        text = f"A client created the consumer group {creation.group} again at {seconds_text(creation.time)}."
        events = (creation.index,)
        findings.found(Anomaly(Missing.GROUP.value, Severity.UNDECIDED, text, ops=events, core=events))
    findings.excuses.extend(_accepted_exemptions(facts, damages, exemption_by_start_event))


def _accepted_exemptions(
    facts: Facts, outcomes: Sequence[CrashOutcome], excused_starts: Mapping[int, str]
) -> Iterator[Exemption]:
    """Yield an `Exemption` for each failed start, lost topic or lost consumer group that is no violation.

    A failed start qualifies only if the index of its event is in `excused_starts`.
    """
    for outcome in outcomes:
        is_unexcused_start = outcome.finding == FAILED_START and outcome.index not in excused_starts
        if outcome.exemption is not None and not is_unexcused_start:
            yield _crash_exemption(facts, outcome, outcome.exemption)


def _fields(event: Event) -> dict[str, Any]:
    """Return an event's JSON payload; {} if it is not an object."""
    return event.value if isinstance(event.value, dict) else {}


def _report_exits(facts: Facts, findings: Findings) -> list[FailedStart]:
    """Report the exits that the lab had not ordered, and return the failed starts for the caller to report.

    An exit during a start is reported once: as an exit if it may have an outside cause (SIGKILL, or a fault of the
    node's disk or resources), and otherwise as a failed start.
    """
    failed_start_by_process = {(failure.node, str(failure.pid)): failure for failure in failed_starts(facts.history)}
    for node, event in _unintended_exits(facts):
        process = (node, str(_fields(event).get("pid")))
        machine_faults = _faults_at(facts, node, event.time, effects=HARMS_MACHINE)
        has_disk_or_resource_fault = any(_explains_exit(facts, fault, event) for fault in machine_faults)
        is_out_of_memory = any(killed.kill.pid == _fields(event).get("pid") for killed in killed_nodes(facts))
        may_lack_memory = is_out_of_memory or any(limits_memory(fault.asked) for fault in machine_faults)
        if has_disk_or_resource_fault or may_lack_memory or _fields(event).get("signal") == "SIGKILL":
            failed_start_by_process.pop(process, None)
        # `ending` is the exit code or signal. It is "" if the start only hung, so that the exit is a separate finding.
        is_reported_as_failed_start = process in failed_start_by_process and failed_start_by_process[process].ending
        if not is_reported_as_failed_start:
            findings.found(_exit_anomaly(facts, node, event, has_disk_or_resource_fault))
    return list(failed_start_by_process.values())


def _explains_exit(facts: Facts, fault: RecordedFault, exit_event: Event) -> bool:
    """Tell whether a fault of a node's machine is shown to be able to end the node in this way. The target of a user's
    fault may stop while that lasts, unless the fault forbids it."""
    fields = _fields(exit_event)
    if not fault.has(Effect.USER_DEFINED):
        was_killed = fields.get("signal") == "SIGKILL" or fields.get("code") == CHILD_KILLED_CODE
        return fault.size is FaultSize.HEAVY or (limits_memory(fault.asked) and was_killed)
    was_told_to_end = fields.get("signal") in ENDING_SIGNALS or fields.get("code") == TERMINATED_CODE
    # A frozen server cannot react to the fault, and one that the healing has started must stay up.
    is_strict = fault.has(Effect.FREEZES_PROCESS) or forbids_exits(fault)
    latest_ns = injection_proven_at(facts.history, fault) if is_strict else fault.heal_begin
    return was_told_to_end or exit_event.time <= latest_ns


def _unintended_exits(facts: Facts) -> Iterator[tuple[str, Event]]:
    """Yield the node and the event of each exit that the lab had not ordered."""
    for event in facts.history.lab("node-exit"):
        node = str(_fields(event).get("node", "?"))
        if not _was_stopped_by_lab(facts, node, event):
            yield node, event


def _was_stopped_by_lab(facts: Facts, node: str, exit_event: Event) -> bool:
    """Tell whether the lab intended a node's exit.

    The event's field "expected" decides. Without it, an exit is intended during a fault that stops the node.
    """
    expected = _fields(exit_event).get("expected")
    if expected is None:
        return bool(_faults_at(facts, node, exit_event.time, EFFECTS_THAT_STOP_NODES))
    return expected is True


def _exit_anomaly(facts: Facts, node: str, event: Event, has_machine_fault: bool) -> Anomaly:
    """Return the finding for an unintended exit of a node, with its signal or exit code and its likely cause."""
    fields = _fields(event)
    kind, severity, cause = _classify_exit(facts, node, event, has_machine_fault)
    ending = f"signal {fields['signal']}" if fields.get("signal") else f"code {fields.get('code')}"
    text = f"{node} (pid {fields.get('pid')}) ended by {ending} at {seconds_text(event.time)}, {cause}"
    return Anomaly(kind, severity, text, scope=node, ops=(event.index,), core=(event.index,))


def _classify_exit(facts: Facts, node: str, event: Event, has_machine_fault: bool) -> tuple[str, Severity, str]:
    """Return the type of finding, the severity and the likely cause of an exit that the lab had not ordered.
    `has_machine_fault` tells whether a fault of the node's machine explains it."""
    fields = _fields(event)
    for killed in killed_nodes(facts):
        if (killed.kill.node, killed.kill.pid) == (node, fields.get("pid")):
            if killed.has_outgrown_limit:
                return "unexpected-exit", Severity.VIOLATION, f"after it had outgrown its memory: {killed.sizes_text}"
            return "out-of-memory", Severity.UNDECIDED, f"for lack of memory: {killed.sizes_text}"
    if node in facts.history.meta.supervised and (fault := _recent_fault_title(facts, node, event.time)):
        return "supervised-exit", Severity.NOTE, f"during or shortly after {fault}; its supervisor starts it again"
    if fields.get("code") in CLEAN_EXITS and (command := _recent_command_title(facts, event.time)):
        return "exit-after-command", Severity.NOTE, f"during or shortly after {command}"
    if has_machine_fault:
        return "exit-of-a-hurt-node", Severity.NOTE, "which a fault of its machine may explain"
    for suspect in _faults_at(facts, node, event.time, effects=HARMS_MACHINE):
        if suspect.size is FaultSize.UNKNOWN and not suspect.has(*SILENCES) and not forbids_exits(suspect):
            return "unexpected-exit", Severity.UNDECIDED, f"and nothing shows that {suspect.title} was the cause"
    is_unfinished = "load-begin" in facts.span.seen and not facts.span.drained
    if is_unfinished and event.time >= facts.span.end - LAST_MOMENT_NS:
        return "unexpected-exit", Severity.UNDECIDED, "perhaps for the same reason as the recording"
    grace_ns = round(facts.history.meta.progress.grace_s * 1e9)
    if node in facts.history.meta.supervised and excused_ns(facts, event.time - grace_ns, event.time):
        return "unexpected-exit", Severity.UNDECIDED, "perhaps because this machine had just stalled"
    cause = "and no fault explains it"
    if fields.get("signal") == "SIGKILL":
        cause += " (SIGKILL came from another process, or from the kernel when memory ran out)"
    return "unexpected-exit", Severity.VIOLATION, cause


def _log_line_anomaly(event: Event) -> Anomaly:
    """Return the finding for a line in a node's log that matches one of the watched patterns."""
    fields = _fields(event)
    severity = LOG_PATTERN_SEVERITIES.get(str(fields.get("severity", "")).lower(), Severity.UNDECIDED)
    line = str(fields.get("line", ""))[:300]
    text = f"{fields.get('node')} logged at {seconds_text(event.time)}: {line} (pattern {fields.get('pattern')!r})"
    return Anomaly(
        "log-pattern", severity, text, scope=str(fields.get("node", "*")), ops=(event.index,), core=(event.index,)
    )


def _exemptions_of_starts(facts: Facts, outcomes: Sequence[CrashOutcome]) -> dict[int, str]:
    """Return by event index a sentence for each failed start that says why it is no violation.

    The result is empty if more nodes failed in this way than the plan allows (`bounds.repairs`).
    """
    excused = [outcome for outcome in outcomes if outcome.finding == FAILED_START and outcome.exemption is not None]
    max_nodes = facts.history.meta.bounds.repairs
    if max_nodes is not None and len({outcome.crash.node for outcome in excused}) > max_nodes:
        return {}
    return {outcome.index: exemption_text(outcome) for outcome in excused}


def _vanished_metadata_anomaly(facts: Facts, outcome: CrashOutcome) -> Anomaly:
    """Return the finding for a topic or consumer group that was gone after a crash; only a note if it is excused."""
    severity = Severity.VIOLATION if outcome.exemption is None else Severity.NOTE
    cited_events = (outcome.index,)
    text = f"{vanished_text([outcome], facts.history.meta.words)} {exemption_text(outcome)}".rstrip()
    return Anomaly(
        str(outcome.finding),
        severity,
        text,
        scope=outcome.crash.node,
        ops=cited_events,
        core=cited_events,
        fault=outcome.crash.fault or None,
    )


def _failed_start_anomaly(facts: Facts, failure: FailedStart, exemption: str) -> Anomaly:
    """Return the finding about a node that did not start again. `exemption` is a sentence that justifies this, or
    empty."""
    severity = _failed_start_severity(facts, failure, is_excused=bool(exemption))
    ops = (failure.index,)
    text = f"{failure.sentence} {failure.quotation} {exemption}".rstrip()
    return Anomaly(FAILED_START, severity, text, scope=failure.node, ops=ops, core=ops, fault=failure.fault or None)


def _failed_start_severity(facts: Facts, failure: FailedStart, *, is_excused: bool) -> Severity:
    """Return how serious it is that a node did not start again.

    `is_excused` means that the failure is no defect, for example because the test damaged the node's disk.
    """
    if failure.awaited:  # a deadlock in the start order: it waited for nodes that were to start after it
        return Severity.VIOLATION
    if is_excused:  # without a repair, nobody can read what the node has kept
        return Severity.NOTE if is_repaired(facts, failure) else Severity.UNDECIDED
    has_exited = bool(failure.ending)  # its exit code or signal; "" if it still runs, and may only be slow
    # `is_final`: no other fault was active, so a retry would not help.
    supervisor_may_retry = failure.node in facts.history.meta.supervised and not failure.is_final
    return Severity.VIOLATION if has_exited and not supervisor_may_retry else Severity.UNDECIDED


def _recent_fault_title(facts: Facts, node: str, time: int) -> str:
    """Return the name of the last fault that acted at `time`, or had ended at most a grace period before; empty
    if there is none. A fault ends when its restarted nodes are ready. A harmless one counts only on `node`."""
    grace_ns = round(facts.history.meta.progress.grace_s * 1e9)
    node_starts = restarts(facts)
    for fault in reversed(facts.cluster_faults):
        may_be_cause = fault.may_disturb_service() or (fault.size is not FaultSize.MILD and fault.touches([node]))
        if may_be_cause and fault.inject_begin <= time <= _recovered_at(fault, node_starts) + grace_ns:
            return fault.mention
    return ""


def _recovered_at(fault: RecordedFault, node_starts: Sequence[tuple[str, int, int]]) -> int:
    """Return when a fault was over, and the nodes that its healing had started were ready.

    `node_starts` has (node, started at, ready at) for each start.
    """
    is_never_healed = fault.permanent and not fault.heal_seen
    fault_end = fault.inject_end if is_never_healed else fault.heal_end
    ready_times = [ready_at for _, started_at, ready_at in node_starts if started_at == fault.heal_end]
    return max([fault_end, *ready_times])


def _recent_command_title(facts: Facts, time: int) -> str:
    """Return the title of the last operator's command that ran at `time` or shortly before; "" if there is none."""
    commands = (fault for fault in reversed(facts.faults) if fault.is_command)
    return next((one.title for one in commands if one.inject_begin <= time <= one.inject_end + MAX_EFFECT_DELAY_NS), "")


def _faults_at(facts: Facts, node: str, time: int, effects: tuple[Effect, ...]) -> list[RecordedFault]:
    """Return the proven faults with one of these effects that were acting on a node at `time`.

    A permanent fault, such as a promotion, counts only during its injection: it explains no exit an hour later.
    """
    return [
        fault for fault in facts.faults
        if fault.has(*effects) and fault.is_injection_proven and node in fault.targets
        and fault.inject_begin <= time <= (fault.inject_end if fault.permanent else fault.heal_end)
    ]  # fmt: skip


CHECKER: Final = Checker(
    name=NAME,
    title=TITLE,
    check=check_process_health,
    question="Did a node exit by itself, fail to start again, lose a topic in a crash, or log a forbidden line?",
    runs="required",
    is_required=True,
    findings={
        "failed-start": "A node that had run was started again, and exited or did not answer; a note after its repair.",
        "vanished-topic": "After a crash, a node lacked the topic that it had had.",
        "vanished-group": "After a crash, a node or the cluster lacked the consumer group that it had had.",
        "unexpected-exit": "A node exited although no fault killed it.",
        "out-of-memory": "Undecided: the kernel killed a node, since the machine or its container lacked memory.",
        "log-pattern": "A node logged a known line, such as a stack trace; the line decides the severity.",
        "supervised-exit": "Note: a node that a supervisor restarts exited during or shortly after a fault.",
        "exit-after-command": "Note: a node shut down in order during or shortly after an operator's command.",
        "exit-of-a-hurt-node": "Note: a node exited through a bad disk, a memory limit or a user's fault.",
    },
    phrases={
        "failed-start": "failed start",
        "vanished-topic": "topic lost in a crash",
        "vanished-group": "consumer group lost in a crash",
        "unexpected-exit": "unexpected exit",
        "out-of-memory": "node killed for lack of memory",
        "log-pattern": "alarming log line",
        "supervised-exit": "exit of a supervised node",
        "exit-after-command": "shutdown after an operator's command",
        "exit-of-a-hurt-node": "exit through a fault",
    },
)


# --- States as exemptions of processes-healthy why a failed start, or a vanished topic or group, is no violation.

_PHRASE_BY_GROUND: Final = {
    Ground.PLAN: "an earlier fault of the plan",
    Ground.LATER_FAULT: "a later fault of the plan",
    Ground.TOLERATED_FAULT: "a fault that the cluster should tolerate",
    Ground.HEALED_DISK: "an earlier fault of a disk",
    Ground.REPAIR: "the vendor's documented repair",
    Ground.NO_SYNC: "a power cut without a promised sync",
    Ground.NOT_DURABLE: "a topic that is not durable",
    Ground.COMMAND: "an earlier command",
}


def _crash_exemption(facts: Facts, outcome: CrashOutcome, ground: Ground) -> Exemption:
    """Return the verdict's `Exemption` of why a failed start, lost topic or lost consumer group is no violation.

    `outcome` is that damage, and `ground` the reason to accept it. If the reason is an operator's command, the record
    blames the command instead of the crash.
    """
    crash = outcome.crash
    exemption = Exemption(
        kind=ExemptionKind.CRASH_DAMAGE,
        source=_PHRASE_BY_GROUND[ground],
        harm=f"the finding {outcome.finding} of {crash.node}",
        evidence=(crash.index, outcome.index),
        span_s=span_s(crash.time, outcome.time),
    )
    if ground in DOUBTFUL_EXEMPTIONS:
        return _contested(exemption, outcome)
    return _blamed_on_command(facts, outcome, exemption) if ground is Ground.COMMAND else exemption


def _contested(exemption: Exemption, outcome: CrashOutcome) -> Exemption:
    """Return a copy of `exemption` that does not hold, since the crash may be the cause as well."""
    return (
        replace(exemption, confounders=(outcome.crash.fault,))
        if outcome.crash.fault
        else replace(exemption, evidence=())
    )


def _blamed_on_command(facts: Facts, outcome: CrashOutcome, exemption: Exemption) -> Exemption:
    """Return a copy of `exemption` that blames an operator's command for a topic or consumer group that vanished.

    Its evidence is the earlier events in which a command deleted the topic. Without any, the crash remains a
    confounder.
    """
    deletion_events = [effect.evidence for effect in command_effects(facts) if effect.is_deletion]
    earlier_deletions = [index for index in deletion_events if index < outcome.index]
    blamed = replace(exemption, kind=ExemptionKind.COMMAND, evidence=(*earlier_deletions, *exemption.evidence))
    return blamed if earlier_deletions else _contested(blamed, outcome)
