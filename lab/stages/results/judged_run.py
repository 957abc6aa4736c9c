"""Runs the checkers on a run's history and returns the verdict: the one entry point for new and stored runs.

An import contract keeps other modules from doing so.
"""

from collections.abc import Callable, Sequence
from pathlib import Path

from checkers.history.builder import load_history
from checkers.history.columns import History
from checkers.judging.judgement import check_words as check_words
from checkers.judging.judgement import judge
from checkers.results.verdict import Record, Verdict, with_crash
from lab.recording.rundir import RunDir
from lab.stages.results.known_defects import recognizer_for, with_candidates
from lab.stages.results.trusted_code import TrustedCode


def judge_run(
    folder: Path,
    trusted: TrustedCode,
    *,
    history: History | None = None,
    only: Sequence[str] | None = None,
    stored: Sequence[Record] = (),
    progress: Callable[[str], None] = lambda _step: None,
) -> Verdict:
    """Return the verdict of the run in `folder`, whose history and plan say what is demanded. Nothing is written.

    `history` is the run's, if it is loaded already. `only` names the checks to run, the `stored` records stand in for
    theirs, and `progress` is told each step as it begins. Raises HistoryError, OSError, and KeyError for an unknown
    check.
    """
    if history is None:
        history = load_history(RunDir(folder).history, folder=folder)
    verdict = judge(
        history,
        folder,
        only,
        model=trusted.model,
        user_checks=trusted.checks,
        stored=stored,
        recognize=recognizer_for(history.meta),
        progress=progress,
    )
    try:
        return with_candidates(verdict, history, folder)
    except Exception as error:
        return with_crash(verdict, "the known defects could not be compared", error)
