"""The check monitoring-notices: how soon did an alert report each fault, and were there missed faults or false alarms?

An alert belongs to the faults during which it begins, or within 15 s after their healing and before the next fault. Up
to 30 s after a healing it still has a cause, since replicas catch up. The check fails only if the test plan sets the
limit `detect_s`; a fault that was healed sooner than that need not be noticed. What operators do on purpose needs no
alert, and explains those that come.
"""

from collections.abc import Sequence
from typing import Final

from checkers.checks.declaration import Checker
from checkers.declarations.check_names import CheckCode
from checkers.facts.facts import Facts
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.machine.overload import BoundDoubts
from checkers.facts.machine.stalls import excused_ns
from checkers.facts.text import seconds_text
from checkers.results.verdict import Anomaly, Findings, Record, Severity
lazy from checkers.facts.service.alerts import Notice, alerts, notices

NAME: Final = CheckCode.MONITORING_NOTICES
TITLE: Final = "the monitoring notices"
MONITOR_STARTED_EVENT: Final = "monitor"
"""The event that shows that a monitoring began to watch."""


def is_watched(facts: Facts) -> bool:
    """Tell whether the run was monitored, or should have been because the plan limits the time to detect a fault."""
    return bool(facts.history.lab(MONITOR_STARTED_EVENT)) or facts.history.meta.bounds.detect_s is not None


def check_monitoring(facts: Facts) -> Record:
    """Check that the monitoring raised an alert for each fault in time, and none without a fault. If the plan has no
    bound `detect_s`, the times are only measured."""
    findings = Findings(NAME, TITLE)
    if not facts.history.lab(MONITOR_STARTED_EVENT):
        findings.doubt("no monitoring watched the run, so nobody knows what it would have noticed")
        return findings.record()
    all_alerts = alerts(facts.history)
    # A notice is a fault together with its first alert, if it got one.
    fault_notices, false_alarms = notices(all_alerts, facts.faults, facts.span)
    allowed_delay_s = facts.history.meta.bounds.detect_s
    machine = BoundDoubts(facts)
    for notice in fault_notices:
        _report_detection(facts, notice, machine, findings)
    for alert in false_alarms:
        text = f"{alert.name} began at {seconds_text(alert.begin)} although nothing was broken: {alert.text}"
        severity = Severity.NOTE if allowed_delay_s is None else Severity.VIOLATION
        if allowed_delay_s is not None and excused_ns(facts, alert.begin - round(allowed_delay_s * 1e9), alert.begin):
            text, severity = _violation_unless_excused(text, "this machine had just stalled")
        elif allowed_delay_s is not None:
            text, severity = _violation_unless_excused(text, machine.kill_text(alert.begin))
        findings.found(Anomaly("without-cause", severity, text, ops=(alert.op,), core=(alert.op,)))
    _report_monitor_command_failures(facts, fault_notices, findings)
    findings.counts["faults"] = len(fault_notices)
    findings.counts["noticed"] = sum(entry.alert is not None for entry in fault_notices)
    findings.counts["alerts"] = len(all_alerts)
    findings.details["notices"] = [entry.to_json() for entry in fault_notices]
    findings.details["without cause"] = [
        {"alert": alert.name, "text": alert.text, "at": round(alert.begin / 1e9, 3)} for alert in false_alarms
    ]
    return findings.record()


def _report_detection(facts: Facts, notice: Notice, machine: BoundDoubts, findings: Findings) -> None:
    """Record the time from a fault to its first alert, and add a finding if the alert is missing, late or ambiguous."""
    fault = notice.fault
    delay_s = notice.after_s
    if delay_s is not None:
        findings.metrics[f"noticed {fault.id} after s"] = (round(delay_s[0], 3), round(delay_s[1], 3))
    problem = _detection_problem(notice, facts.history.meta.bounds.detect_s, machine, facts.span.load_begin)
    if problem is not None:
        text, severity = problem
        kind = "unnoticed" if delay_s is None else "noticed-late"
        findings.found(Anomaly(kind, severity, text, ops=fault.ops, core=fault.ops, fault=fault.id))


def _report_monitor_command_failures(facts: Facts, fault_notices: Sequence[Notice], findings: Findings) -> None:
    """Report failures of the monitoring command. If some fault got no alert, also note the command's unrecognised
    output, which may have been meant as an alert."""
    for event in facts.history.lab("monitor-failed"):
        text = f"the monitoring itself failed at {seconds_text(event.time)}: {event.value}"
        # A failure affects the verdict only if the plan limits the time to detect a fault.
        severity = Severity.NOTE if facts.history.meta.bounds.detect_s is None else Severity.UNDECIDED
        findings.found(Anomaly("monitor-failed", severity, text, ops=(event.index,)))
    if any(notice.alert is None for notice in fault_notices):
        for event in facts.history.lab("monitor-unheard"):  # output that was not recognised as an alert
            findings.found(Anomaly("monitor-unheard", Severity.NOTE, str(event.value), ops=(event.index,)))
            findings.details["unheard"] = str(event.value)


def _detection_problem(
    notice: Notice, allowed_s: float | None, machine: BoundDoubts, monitored_from: int
) -> tuple[str, Severity] | None:
    """Return a text and a severity if the alert for a fault is missing, late or ambiguous; else None.

    `notice.after_s` is the (least, most) delay of the alert, or None without one. `allowed_s` is None without a limit.
    """
    if notice.after_s is None:
        return _missing_alert_problem(notice, allowed_s, machine)
    if allowed_s is None:  # the delay is then only measured
        return None
    fault = notice.fault
    _, longest_delay_s = notice.after_s
    if longest_delay_s > allowed_s:
        return _late_alert_problem(fault, notice.after_s, allowed_s, machine, monitored_from=monitored_from)
    if notice.doubt:
        return f"{fault.mention} may not have been noticed: {notice.doubt}", Severity.UNDECIDED
    return None


def _late_alert_problem(
    fault: RecordedFault, delay_s: tuple[float, float], allowed_s: float, machine: BoundDoubts, monitored_from: int
) -> tuple[str, Severity]:
    """Return the text and severity for a late alert. It is undecided if the alert may have been in time, the fault
    began before the monitoring, or pauses of the machine explain the delay."""
    least_s, most_s = delay_s
    text = f"{fault.mention} was noticed after {least_s:.1f}–{most_s:.1f} s, allowed are {allowed_s:g} s"
    if least_s <= allowed_s or fault.inject_end < monitored_from:
        return text, Severity.UNDECIDED
    alert_time = fault.inject_begin + round(most_s * 1e9)
    return _violation_unless_excused(text, machine.text(fault.inject_begin, alert_time, excess_s=least_s - allowed_s))


def _missing_alert_problem(notice: Notice, allowed_s: float | None, machine: BoundDoubts) -> tuple[str, Severity]:
    """Return the text and severity for a fault that raised no alert. It is a violation only if the
    fault lasted longer than `allowed_s` (None: no limit), and pauses of the lab's machine do not explain that."""
    fault = notice.fault
    lasted_s = (fault.heal_begin - fault.inject_end) / 1e9
    text = f"nobody noticed {fault.mention}, which lasted {lasted_s:.1f} s"
    if notice.doubt:  # a reason why the monitoring may not be to blame
        return f"{text}: {notice.doubt}", Severity.NOTE if allowed_s is None else Severity.UNDECIDED
    if allowed_s is None or lasted_s <= allowed_s:
        return text, Severity.NOTE
    exemption = machine.text(fault.inject_end, fault.heal_begin, lasted_s - allowed_s)
    return _violation_unless_excused(f"{text}; {allowed_s:g} s are allowed", exemption)


def _violation_unless_excused(text: str, exemption: str) -> tuple[str, Severity]:
    """Return the text and severity for an exceeded bound: a violation, or undecided if there is an exemption."""
    return (f"{text} ({exemption})", Severity.UNDECIDED) if exemption else (text, Severity.VIOLATION)


CHECKER: Final = Checker(
    name=NAME,
    title=TITLE,
    check=check_monitoring,
    question="Does the monitoring report each fault, and nothing else?",
    runs="with `[monitor]` or the bound `detect_s`; without that bound all findings are notes",
    applies=is_watched,
    findings={
        "unnoticed": "No alert began during the fault or within 15 s after its healing.",
        "noticed-late": "The alert came later than the bound `detect_s`.",
        "without-cause": "An alert began although no fault explains it.",
        "monitor-failed": "Undecided: the monitoring command itself could not run.",
        "monitor-unheard": "Note: the command printed something that may have been meant as an alarm.",
    },
    phrases={
        "unnoticed": "fault without an alert",
        "noticed-late": "late alert",
        "without-cause": "alert without a fault",
        "monitor-failed": "failure of the monitoring command",
        "monitor-unheard": "output that may have been an alert",
    },
)
