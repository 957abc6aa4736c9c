"""Produces the verdict, report page and summary of a run from its folder, for new and stored runs alike."""

import shlex
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from checkers.export.user_checks import UserCheck
from checkers.history.builder import load_history
from checkers.history.columns import History
from checkers.judgement import judge
from checkers.safe_files import replace_file
from checkers.summary import Summary
from checkers.verdict import Verdict
from lab.cluster.privileges.sudo_user import lab_command
from lab.finished_runs.known_defects import recognizer_for
from lab.recording.rundir import RunDir


def judge_run(
    folder: RunDir,
    without: Sequence[str] = (),
    model: Any = None,
    *,
    user_checks: Mapping[str, UserCheck] | None = None,
    history: History | None = None,
    progress: Callable[[str], None] = lambda _step: None,
) -> Verdict:
    """Judge the run's history, write verdict.json and report.html to its folder, and return the verdict.

    ``without`` names checkers to leave out, and ``model`` is the user's own model of the workload. The verdict cannot
    be valid if a required checker or a needed model is missing. ``history`` is the run's, if it is loaded already.
    ``progress`` is told each step as it begins.
    """
    from checkers.report.html import write_report

    history = history or load_history(folder.history, folder=folder.path)
    recognize = recognizer_for(history.meta)
    verdict = judge(
        history,
        folder.path,
        without=without,
        model=model,
        user_checks=user_checks,
        recognize=recognize,
        progress=progress,
    )
    replace_file(folder.verdict, verdict.encode())
    progress("writing the report")
    write_report(verdict, history, folder.report, changed=_changed_settings_text(folder), model=model)
    return verdict


def _changed_settings_text(folder: RunDir) -> str | None:
    """Return how the run's settings differ from its plan; None if the plan cannot be read."""
    from lab.finished_runs.settings import changed_settings, read_tables, settings_text

    try:
        return settings_text(changed_settings(read_tables(folder)))
    except (OSError, ValueError, RecursionError):
        return None


def judge_file(
    path: Path,
    only: Sequence[str] | None = None,
    folder: Path | None = None,
    model: object = None,
    user_checks: Mapping[str, UserCheck] | None = None,
) -> Verdict:
    """Run the checkers, or ``only`` the named ones, on a stored history, and return the verdict.

    With a run's ``folder``, the file must lie inside it, since the folder may come from someone else. Raises
    HistoryError, OSError, and KeyError for an unknown checker.
    """
    history = load_history(path, folder=folder)
    return judge(
        history,
        folder or path.parent,
        only=only,
        model=model,
        user_checks=user_checks,
        recognize=recognizer_for(history.meta),
    )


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
