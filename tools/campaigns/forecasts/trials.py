"""Runs the failure scenarios of `make forecasts` as `lab assess` does, in one batch that a later call continues."""

from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from lab.advice.assessment.cluster_variant import common_load
from lab.advice.assessment.trials.candidate_runs import CandidateRuns, Gate
from lab.advice.assessment.trials.event_cells import EventCell
from lab.advice.assessment.trials.examination import Examination
from lab.batch.suite import Execution, TableRuns
from lab.batch.suite_cells import Cell
from lab.errors import PlanError
from lab.plan.plan import Plan
from lab.show import Show
from lab.stages.results.outcome import Outcome
from tools.campaigns.forecasts.draws import Draw
from tools.campaigns.forecasts.score import MeasuredDraw, progress_line

FILE: Final = "forecasts.jsonl"


@dataclass(frozen=True, slots=True)
class _Trial:
    """A draw as an assessment of one event."""

    draw: Draw
    candidate: CandidateRuns
    event_cell: EventCell


def comparisons_of(draws: Sequence[Draw], out: Path, execution: Execution, show: Show) -> list[MeasuredDraw]:
    """Carry out the runs that earlier calls have left. Return a comparison for each draw; after an
    interruption, only for those that are finished. Raises PlanError and SetupError.

    The batch is never marked as finished, so that a call with more seeds runs only the new ones.
    """
    trials = {draw.name: _trial_of(draw) for draw in draws}
    events = [trial.event_cell.event for trial in trials.values()]
    examination = Examination({event.name: event.evidence for event in events}, {})

    def plan_of(cell: Cell, seed: int, _rate: int) -> Plan:
        return trials[cell.configuration].event_cell.seeded_plan(seed)

    def described(cell: Cell, outcome: Outcome) -> str:
        trial = trials[cell.configuration]
        return progress_line(MeasuredDraw(trial.draw, trial.candidate.single_run_row(trial.event_cell, outcome)))

    with TableRuns(out / FILE, "forecasts", out / "runs", execution, show, examination) as runs:
        runs.carry_out([trial.event_cell.cell for trial in trials.values()], plan_of, describe=described)
    finished = (trial for trial in trials.values() if not runs.lacks(trial.event_cell.cell))
    return [_measured(trial, runs) for trial in finished]


def _measured(trial: _Trial, runs: TableRuns) -> MeasuredDraw:
    origins = tuple(run.origin for run in runs.of(trial.event_cell.cell))
    return MeasuredDraw(trial.draw, trial.candidate.final_row(trial.event_cell, runs), origins)


def _trial_of(draw: Draw) -> _Trial:
    configuration = draw.configuration()
    load = common_load([configuration])
    candidate = CandidateRuns(configuration, draw.name, load, draw.folder.parent, Gate(), is_local=True)
    event = next((event for event in candidate.events if event.name == draw.forecast.event), None)
    if event is None:
        raise PlanError(f"{draw.name}: the audit forecasts {draw.forecast.event}, which the assessment does not have")
    event_cell = candidate.cell(event.as_named(), candidate.baseline)
    event_cell.write_plan()
    return _Trial(draw, candidate, event_cell)
