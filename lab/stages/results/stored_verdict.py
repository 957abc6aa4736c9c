"""Stores a run's verdict and report page in its folder, and sums the verdict up."""

import shlex
from dataclasses import replace
from typing import Any

from checkers.declarations.check_names import CheckCode, is_check_file
from checkers.history.columns import History
from checkers.results.summary import Summary
from checkers.results.verdict import Validity, Verdict, with_crash
from checkers.safe_files import replace_file
from lab.errors import deferred_write_error
from lab.hosts.privileges.sudo_user import lab_command
from lab.recording.rundir import RunDir
from lab.stages.results.outcome import read_outcome
lazy from checkers.report import html
lazy from lab.stages.results.settings import changed_settings, read_tables, settings_text


def store_verdict(folder: RunDir, verdict: Verdict, history: History, model: Any) -> None:
    """Write verdict.json and report.html to a run's folder. ``model`` is the user's own model of the workload."""
    _write_verdict(folder, verdict)
    store_report(folder, verdict, history, model)


def store_first_verdict(folder: RunDir, verdict: Verdict, history: History, model: Any) -> Verdict:
    """Store the verdict of a run that has just ended, and return it as it is stored. Raises OSError.

    The page explains the verdict, so a crash in writing it adds a sentence, and the run still ends with its result.
    """
    _write_verdict(folder, verdict)
    try:
        store_report(folder, verdict, history, model)
    except OSError:
        raise
    except Exception as error:
        verdict = with_crash(verdict, "the report could not be written", error)
        _write_verdict(folder, verdict)
    return verdict


def _write_verdict(folder: RunDir, verdict: Verdict) -> None:
    with deferred_write_error():
        replace_file(folder.verdict, verdict.encode())


def store_report(folder: RunDir, verdict: Verdict, history: History, model: Any) -> None:
    """Write only report.html to a run's folder."""
    with deferred_write_error():
        html.write_report(verdict, history, folder.report, changed=_changed_settings_text(folder), model=model)


def unrepeated_checks(folder: RunDir, verdict: Verdict, history: History) -> list[str]:
    """Return the checks with the user's code that have a result in the stored verdict, and none in the new one.

    The stored verdict then says more, and must stay. That is not so if only the new one has found a violation.
    """
    try:
        stored = read_outcome(folder.verdict)
    except OSError, ValueError:
        return []
    if verdict.valid is Validity.INVALID and stored.verdict != verdict.valid.word:
        return []
    model = history.meta.traits.model
    with_own_model = CheckCode.OPERATIONS_LINEARIZABLE if model is not None and model.is_own else None
    return [
        record.name
        for record in verdict.records
        if is_check_file(record.checker) or record.checker == with_own_model
        if record.valid is Validity.UNKNOWN and stored.check(record.checker).valid in (True, False)
    ]


def _changed_settings_text(folder: RunDir) -> str | None:
    """Return how the run's settings differ from its plan; None if the plan cannot be read."""
    try:
        return settings_text(changed_settings(read_tables(folder)))
    except OSError, ValueError, RecursionError:
        return None


def summary_of(verdict: Verdict, folder: RunDir | None) -> Summary:
    """Return the summary of a verdict, with the paths of the run's folder and report, and the command that replays
    it."""
    if folder is None:
        return verdict.summary
    is_repeatable = folder.plan.exists() and not folder.unplanned.exists()  # that file lists what no plan can repeat
    return replace(
        verdict.summary,
        folder=str(folder.path),
        report=str(folder.report) if folder.report.exists() else None,
        replay=shlex.join(lab_command("replay", str(folder.path))) if is_repeatable else None,
    )
