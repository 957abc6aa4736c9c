"""C21, monitoring-notices: would the monitoring have reported the faults? Measures the time to detection of every
fault, and finds faults that went unnoticed and false alarms."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from checkers.check_names import CheckCode
from checkers.checks.declaration import Checker
from checkers.facts.alerts import Notice, alerts, notices
from checkers.facts.facts import Facts
from checkers.facts.machine_pauses import machine_pauses, pause_excuse
from checkers.facts.serving_conditions import Span
from checkers.facts.text import seconds_text
from checkers.verdict import Anomaly, Findings, Record, Severity

NAME: Final = CheckCode.MONITORING_NOTICES
TITLE: Final = "the monitoring notices"
WATCHES: Final = "monitor"
"""The event that shows that a monitoring began to watch."""


def is_watched(facts: Facts) -> bool:
    """Tell whether a monitoring watched the run, or should have because the plan has a bound for it."""
    return bool(facts.history.lab(WATCHES)) or facts.history.meta.bounds.detect_s is not None


def check_monitoring(facts: Facts) -> Record:
    """Run C21. Without a bound it only measures."""
    findings = Findings(NAME, TITLE)
    if not facts.history.lab(WATCHES):
        findings.doubt("no monitoring watched the run, so nobody knows what it would have noticed")
        return findings.record()
    all_alerts = alerts(facts.history)
    fault_notices, causeless = notices(all_alerts, facts.windows, facts.span)
    bound = facts.history.meta.bounds.detect_s
    pauses = () if bound is None else machine_pauses(facts)
    for notice in fault_notices:
        window = notice.window
        after = notice.after_s
        if after is not None:
            findings.metrics[f"noticed {window.id} after s"] = (round(after[0], 3), round(after[1], 3))
        text, severity = _judged(notice, bound, pauses, facts.span.load_begin)
        if text:
            findings.found(
                Anomaly(
                    "unnoticed" if after is None else "noticed-late",
                    severity, text, ops=window.ops, core=window.ops, fault=window.id,
                )
            )  # fmt: skip
    for alert in causeless:
        text = f"{alert.name} began at {seconds_text(alert.begin)} although nothing was broken: {alert.text}"
        severity = Severity.NOTE if bound is None else Severity.VIOLATION
        findings.found(Anomaly("without-cause", severity, text, ops=(alert.op,), core=(alert.op,)))
    for event in facts.history.lab("monitor-failed"):
        text = f"the monitoring itself failed at {seconds_text(event.time)}: {event.value}"
        severity = Severity.NOTE if bound is None else Severity.UNDECIDED
        findings.found(Anomaly("monitor-failed", severity, text, ops=(event.index,)))
    if any(notice.alert is None for notice in fault_notices):
        for event in facts.history.lab("monitor-unheard"):
            findings.found(Anomaly("monitor-unheard", Severity.NOTE, str(event.value), ops=(event.index,)))
            findings.details["unheard"] = str(event.value)
    findings.counts["faults"] = len(fault_notices)
    findings.counts["noticed"] = sum(entry.alert is not None for entry in fault_notices)
    findings.counts["alerts"] = len(all_alerts)
    findings.details["notices"] = [entry.to_json() for entry in fault_notices]
    findings.details["without cause"] = [
        {"alert": alert.name, "text": alert.text, "at": round(alert.begin / 1e9, 3)} for alert in causeless
    ]
    return findings.record()


def _judged(notice: Notice, bound: float | None, pauses: Sequence[Span], load_begin: int) -> tuple[str, Severity]:
    """Return what is wrong with how a fault was noticed, as text (empty if nothing is), and the severity. The
    monitoring watches from `load_begin` on."""
    window = notice.window
    after = notice.after_s
    fault = f"{window.title} ({window.id})"
    if after is None:
        lasted = (window.heal_begin - window.inject_end) / 1e9
        text = f"nobody noticed {fault}, which lasted {lasted:.1f} s"
        if notice.doubt:
            return f"{text}: {notice.doubt}", Severity.NOTE if bound is None else Severity.UNDECIDED
        if bound is None or lasted <= bound:
            return text, Severity.NOTE
        return _exceeded(
            f"{text}; {bound:g} s are allowed",
            pause_excuse(pauses, window.inject_end, window.heal_begin, lasted - bound),
        )
    if bound is None or after[1] <= bound:
        if bound is not None and notice.doubt:
            return f"{fault} may not have been noticed: {notice.doubt}", Severity.UNDECIDED
        return "", Severity.NOTE
    text = f"{fault} was noticed after {after[0]:.1f}–{after[1]:.1f} s, allowed are {bound:g} s"
    if after[0] <= bound or window.inject_end < load_begin:
        return text, Severity.UNDECIDED
    return _exceeded(
        text, pause_excuse(pauses, window.inject_begin, window.inject_begin + round(after[1] * 1e9), after[0] - bound)
    )


def _exceeded(text: str, excuse: str) -> tuple[str, Severity]:
    return (f"{text} ({excuse})", Severity.UNDECIDED) if excuse else (text, Severity.VIOLATION)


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
)
