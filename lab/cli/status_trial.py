"""After a passed `lab try`, runs a second test of whether the producer ignores a status such as FLUSH_SLAVE_TIMEOUT.

It runs if the first test could not expose that mistake, which takes a leader that answers without its followers and
then fails over. The default cluster has none, and the failed sends and duplicates of that fault would break --once and
--max-failed. So the producer alone gets a cluster of its own.
"""

from dataclasses import replace
from pathlib import Path

from checkers.programs.observations import FaultsEnd
from checkers.programs.recording import Recording
from checkers.programs.result import NOT_TRIED, ProgramFinding
from checkers.results.verdict import Severity
from lab.apps.background.trial import checked_trial, try_program
from lab.apps.program_faults.fault_names import LONE_LEADER
from lab.apps.programs.trial_result import Application, TrialResult
from lab.apps.programs.untried import StatusPlan
from lab.recording.rundir import RunDir
from lab.show import Show


def with_status_trial(
    first: TrialResult, plan: StatusPlan, application: Application, out: Path, show: Show
) -> TrialResult:
    """Run the second trial, and return the result of the command: that of the second if it has failed, and otherwise
    the valid ``first``. Raises PlanError and SetupError."""
    show.line("no key is lost so far; trying the producer alone on a master that answers without its slave")
    alone = producer_alone(application)
    checked, written = checked_trial(plan.tables, plan.source, alone)
    second = try_program(checked, alone, out, show, written, keeps_pass=False)
    result = combined(first, second)
    if result is not second and first.report is not None:
        RunDir(first.report.parent).make_latest(out)
    return result


def producer_alone(application: Application) -> Application:
    """Return the application without its consumers and its bounds."""
    return replace(
        application,
        consumers=(),
        groups=(),
        handled=None,
        handled_queries=(),
        once=(),
        max_failed=None,
    )


def combined(first: TrialResult, second: TrialResult) -> TrialResult:
    """Return the result of both trials. A producer that cannot run a second time, or not alone, has made no mistake, so
    it keeps its pass, which then says what was not tried."""
    recording = second.recording
    if second.verdict == "invalid" or recording.is_interrupted:
        return second
    if any(fault.id == LONE_LEADER for fault in recording.faults):
        return first if second.verdict == "valid" else second
    if not _has_run_out_of_work(recording):
        return second
    text = "Not tried: ignoring the send status, since the producer did not keep sending on a second cluster."
    note = ProgramFinding(NOT_TRIED, Severity.NOTE, text)
    return replace(first, findings=[*first.findings, note])


def _has_run_out_of_work(recording: Recording) -> bool:
    """Return whether the producer has not begun to send, or has ended by itself and with 0."""
    done = recording.programs(end.producer for end in recording.all(FaultsEnd) if end.producer)
    return not recording.faults or any(all(end.code == 0 for end in producer.exits) for producer in done)
