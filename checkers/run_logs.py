"""Makes the model `append-log` agree with a run's line `linearizable`."""

from dataclasses import replace
from pathlib import Path

from checkers.api import RUN_METHOD
from checkers.check_names import CheckCode
from checkers.history.builder import load_history
from checkers.judgement import judge
from checkers.linearizability.decision import Decision
from checkers.linearizability_result import NO, UNKNOWN
from checkers.verdict import Validity


def with_answer_of_run(decision: Decision, path: Path) -> Decision:
    """Return a valid decision about the history in a run's folder, unless the run's line says no or unknown.

    That line also knows what no operation shows, such as an incomplete final read.
    """
    path = path.resolve()
    if path.name != "history.jsonl.zst" or not path.is_file():  # a pipe can be read only once
        return decision
    checks = (CheckCode.LOG_FOLLOWS_TIME, CheckCode.READ_AS_WRITTEN)
    line = judge(load_history(path, folder=path.parent), path.parent, checks).linearizable
    for answer, validity in ((NO, Validity.INVALID), (UNKNOWN, Validity.UNKNOWN)):
        if line is not None and answer in (line.sends, line.reads):
            return replace(
                decision, validity=validity, method=RUN_METHOD, reasons=(line.render(),), order=None, is_vacuous=False
            )
    return decision
