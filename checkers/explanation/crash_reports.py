"""Collects the evidence for a node that failed to restart, or lost a topic or consumer group, after a crash.

That is the interrupted file operation, the files that were left, and the server's last log lines.
"""

from collections.abc import Callable, Iterable, Sequence
from typing import Final

from checkers.declarations.check_names import CheckCode
from checkers.facts.facts import Facts
from checkers.facts.faults.crash_outcomes import CrashOutcome, crash_outcomes
from checkers.facts.faults.crashes import Crash
from checkers.facts.faults.restarts import FAILED_START
from checkers.node_logs.kinds import is_warning
from checkers.node_logs.reading import LogEntry
from checkers.node_logs.unusual import RESOLUTION_NS
from checkers.results.summary import CrashReport, LeftFile
from checkers.results.verdict import Severity, Verdict

REPORTS_MAX: Final = 8
LAST_LINES: Final = 5


def crash_findings(facts: Facts, verdict: Verdict) -> list[CrashOutcome]:
    """Return the failed starts and vanished topics or consumer groups that the verdict counts as violations."""
    record = verdict.record(CheckCode.PROCESSES_HEALTHY)
    violations = [anomaly for anomaly in record.anomalies if anomaly.severity is Severity.VIOLATION] if record else []
    events = {index for anomaly in violations for index in anomaly.ops}
    return [outcome for outcome in crash_outcomes(facts) if outcome.index in events]


def first_reports(reports: Iterable[CrashReport]) -> tuple[CrashReport, ...]:
    """Return the first report of each kind for each node, and at most `REPORTS_MAX` in all."""
    first: dict[tuple[str, str], CrashReport] = {}
    for report in reports:
        first.setdefault((report.node, report.finding), report)
    return tuple(first.values())[:REPORTS_MAX]


def crash_report(outcome: CrashOutcome, log: Sequence[LogEntry], shown: Callable[[str], str]) -> CrashReport:
    """Return the evidence for one failure after a crash: the interrupted file operation, the files left behind, and log
    lines.

    `log` is that of the crashed node, and `shown` makes a node's text safe to show.
    """
    crash = outcome.crash
    return CrashReport(
        finding=str(outcome.finding),
        node=crash.node,
        fault=crash.fault,
        operation=shown(crash.operation),
        files=tuple(LeftFile(shown(path), size) for path, size in crash.files),
        last_lines=tuple(shown(entry.text) for entry in _last_entries(outcome, log)),
        earlier=tuple(shown(_crash_text(earlier)) for earlier in outcome.earlier),
    )


def _crash_text(crash: Crash) -> str:
    """Return the id of the fault that caused a crash, with the file operation at which it struck, if any."""
    return f"{crash.fault}, before {crash.operation}" if crash.operation else crash.fault


def _last_entries(outcome: CrashOutcome, log: Sequence[LogEntry]) -> list[LogEntry]:
    """Return the few lines of a node's log that best show what went wrong after its crash.

    They are the last ones between the restart and the outcome. A node that goes on running has long left the line with
    the cause behind, so its first warnings that are new since the crash come before them.
    """
    started = outcome.crash.time - RESOLUTION_NS
    timed = sorted((entry for entry in log if entry.time is not None), key=lambda entry: entry.time or 0)
    since_start = [entry for entry in timed if started <= (entry.time or 0) <= outcome.time]
    if not since_start:
        return [entry for entry in log if entry.time is None][-LAST_LINES:]
    if outcome.finding == FAILED_START:
        return since_start[-LAST_LINES:]
    usual = {entry.kind for entry in timed if (entry.time or 0) < started}
    warnings: dict[str, LogEntry] = {}
    for entry in since_start:
        if is_warning(entry.text) and entry.kind not in usual:
            warnings.setdefault(entry.kind, entry)
    first_warnings = list(warnings.values())[: LAST_LINES - 1]
    others = [entry for entry in since_start if entry not in first_warnings]
    return [*first_warnings, *others[len(first_warnings) - LAST_LINES :]]
