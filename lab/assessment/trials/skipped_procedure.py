"""What a row says about its event without the manual's procedure."""

from pathlib import Path
from typing import cast

from checkers.claims import ReturnProcedure
from checkers.text.formatting import listed
from lab.assessment.result import INVALID, VALID, RowVerdict, WithoutProcedure
from lab.assessment.trials.row_runs import RowRun
from lab.assessment.trials.rows import lost_in


def without_procedure(procedure: ReturnProcedure, found: RowRun | None) -> WithoutProcedure:
    """Return the result of the run without the procedure, if there was one. A run without a loss may be luck, so the
    known risk is then told, too."""
    if found is None or not found.run.outcome.ran:
        return WithoutProcedure(
            f"Only the manual's procedure was run; --only or --thorough also tries it without. {procedure.risk}"
        )
    outcome = found.run.outcome
    if lost := lost_in(outcome):
        defects = listed([f"`{name}`" for name in outcome.known_losses])
        result = f"{lost:,} of {outcome.acknowledged:,} messages were lost{defects and f' (known defect {defects})'}."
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
        command=found.command,
    )
