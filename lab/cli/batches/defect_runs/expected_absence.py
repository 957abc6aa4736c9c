"""Decides whether a broker build passes `lab defects`: no known bug may show, unless the user accepts it."""

from collections.abc import Sequence

from checkers.text.formatting import listed, many
from lab.batch.table.figures import Run
from lab.batch.table.result import CellResult
from lab.cli.batches.defect_runs.endings import other_failures
from lab.cli.batches.defect_runs.results import DefectResult, Presence
from lab.stages.results.expectation import State
from lab.systems.interface.defect_sentences import effect_sentence
from lab.systems.interface.known_losses import KnownLoss


def defect_cells(results: Sequence[DefectResult], accepted: Sequence[KnownLoss]) -> list[CellResult]:
    """Return a cell for each tried defect. Entries for the same bug, which `same_as` links, are accepted together."""
    bugs = {defect.same_as or defect.id for defect in accepted}
    accepted_ids = bugs | {defect.id for defect in accepted}
    accepted_ids |= {one.defect.id for one in results if (one.defect.same_as or one.defect.id) in bugs}
    return [_cell(result, accepted_ids) for result in results]


def _cell(result: DefectResult, accepted_ids: set[str]) -> CellResult:
    defect = result.defect
    failures = dict.fromkeys(one for run in result.tries for one in other_failures(defect, run.outcome, accepted_ids))
    is_shown, is_accepted = result.presence is Presence.SHOWN, defect.id in accepted_ids
    if is_shown:
        state, finding = (State.DECIDED, "shown (accepted)") if is_accepted else (State.OTHERWISE, "shown")
    elif result.presence is Presence.NOT_SHOWN:
        state, finding = State.EXPECTED, f"not shown in {many(result.decided_tries, 'try', 'tries')}"
    else:
        state, finding = (
            State.OPEN,
            f"undecided: {result.decided_tries} of {many(defect.tries, 'try', 'tries')} counted",
        )
        finding += "".join(f"; the last run {run.text}" for run in result.tries[-1:])
    if failures and state is not State.OTHERWISE:  # only a defect's evidence proves that they are not its own
        state = State.OTHERWISE if is_shown and defect.evidence else State.OPEN
        finding += f"; unexplained: {listed(failures)}"
    runs = [Run(run.outcome.seed, run.outcome, origin=run.origin) for run in result.tries]
    return CellResult(row=defect.id, text=effect_sentence(defect), runs=runs, state=state, finding=finding)
