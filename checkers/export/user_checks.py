"""Runs the checks that a user has written in Python (`--checker`) on a run's messages or operations.

The caller loads their files, since a history has only the names.
"""

import copy
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial
from typing import Final

from checkers.check_budget import Budget, record_within_budget
from checkers.declarations.check_names import is_check_file
from checkers.export.rows import FaultInterval, MessageRow, MessageRows, OperationRow, fault_intervals, rows_of
from checkers.facts.facts import Facts
from checkers.results.verdict import Anomaly, Findings, Record, Severity
from checkers.text.escaping import clipped, visible_line

TITLE: Final = "a check of your own"

UserCheck = Callable[[Sequence[MessageRow | OperationRow], Sequence[FaultInterval]], Iterable[str]]
"""Yields a sentence for each violation. Raises UserCheckError."""


class UserCheckError(Exception):
    """A user's check has not come to a result. The text has its file and line."""


def user_records(facts: Facts, checks: Mapping[str, UserCheck], budget: Budget) -> list[Record]:
    """Return the record of each of these checks, and an unknown one for each further file that the run requires."""
    names = dict.fromkeys((*filter(is_check_file, facts.history.meta.required), *checks))
    return [
        record_within_budget(name, TITLE, partial(_record, name, checks.get(name)), facts, budget) for name in names
    ]


def _record(name: str, check: UserCheck | None, facts: Facts) -> Record:
    if check is None:
        return _undecided(
            name, f"it did not run, since the files of a stored run are not executed; add --checker {name}"
        )
    rows = rows_of(facts)
    if not rows:
        return _undecided(name, "the run has no rows to check")
    if not isinstance(rows, MessageRows):  # the check must not change the lists and tables of the history
        rows = [copy.deepcopy(row) for row in rows]
    findings = Findings(name, TITLE)
    findings.counts["rows"] = len(rows)
    try:
        for text in check(rows, fault_intervals(facts)):
            findings.found(Anomaly("violation", Severity.VIOLATION, visible_line(clipped(text))))
    except UserCheckError as error:
        return _undecided(name, str(error))
    return findings.record()


def _undecided(name: str, reason: str) -> Record:
    findings = Findings(name, TITLE)
    findings.doubt(reason)
    return findings.record()
