"""For `lab assess`: reports what a failure scenario does if operators skip the vendor's recovery procedure."""

from pathlib import Path
from typing import cast

from checkers.declarations.claims import ReturnProcedure
from checkers.text.formatting import listed
from lab.advice.assessment.event_result import INVALID, VALID, RowVerdict, WithoutProcedure
from lab.advice.assessment.trials.outcomes import lost_count
from lab.advice.assessment.trials.row_runs import RowRun
from lab.stages.results.known_defects import category_noun_of


def result_without_procedure(procedure: ReturnProcedure, row_run: RowRun | None) -> WithoutProcedure:
    """Return what an event does if operators skip `procedure`, the vendor's instructions for bringing back an old
    leader.

    `row_run` is the run that skipped it, if there is one. A run without a loss may be luck, so the text then tells the
    known risk, too.
    """
    if row_run is None or not row_run.run.outcome.ran:
        return WithoutProcedure(f"Only the manual's procedure was run. {procedure.risk}")
    outcome = row_run.run.outcome
    if lost := lost_count(outcome):
        defects = listed([f"`{name}`" for name in outcome.known_losses])
        remark = f" (known {category_noun_of(outcome.known_losses)} {defects})" if defects else ""
        result = f"{lost:,} of {outcome.acknowledged:,} messages were lost{remark}."
    elif outcome.verdict == VALID:
        result = f"one run lost nothing. {procedure.risk}"
    else:
        result = f"one run {'failed a check' if outcome.verdict == INVALID else 'was undecided'}. {procedure.risk}"
    return WithoutProcedure(
        text=f"Without the manual's procedure, the old leader kept its store, and {result} "
        "That does not change the exit code.",
        verdict=INVALID if lost else cast(RowVerdict, outcome.verdict),
        lost=lost or outcome.lost,
        known_losses=outcome.known_losses,
        report=None if outcome.report is None else Path(outcome.report),
        command=row_run.command,
    )
