"""The runs that an assessment needs next, in the order in which they should start, and how far it has come."""

import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Final

from lab.assessment.progress import OnProgress, Progress, RowProgress, Stage
from lab.assessment.trials.candidate_runs import CandidateRuns
from lab.assessment.trials.costs import Work, time_left_s
from lab.assessment.trials.event_cells import EventCell
from lab.batch.suite import TableRuns
from lab.batch.suite_cells import Cell
from lab.errors import PlanError
from lab.plans.plan import Plan

FAILED_STARTS: Final = 2
"""A cluster that has failed to start so often, and has never started, is not started for further events."""
REPORT_EVERY_S: Final = 1.0
ENDING_S: Final = 5.0
"""What is left of a run that takes longer than expected."""
PRIOR_S: Final = 60.0
"""The estimate begins as if runs of this length had taken just as long as expected."""
PRIOR_FULL_S: Final = 3.0
"""It assumes the parallelism of an idle machine for only so long, since a busy one has room for far fewer runs."""
MEASURED_S: Final = 15.0
"""Before a run has ended, or runs have waited for room for so long, the estimate is a lower bound."""

Key = tuple[str, str]


@dataclass(frozen=True, slots=True)
class _Entry:
    """A row of the progress, and the cell that it waits for."""

    progress: RowProgress
    needed: EventCell | None


class AssessmentAgenda:
    """Implements `lab.batch.suite.Agenda`. `at_once` is how many runs are expected to go on at a time."""

    def __init__(
        self, candidates: Sequence[CandidateRuns], runs: TableRuns, at_once: float, on_progress: OnProgress | None
    ) -> None:
        self._candidates = candidates
        self._runs = runs
        self._on_progress = on_progress
        self._known: dict[Key, tuple[CandidateRuns, EventCell]] = {}
        self._entries: list[_Entry] = []
        self._needed: dict[Key, EventCell] = {}
        self._expected: list[EventCell] = []  # the user's cell of each row to come with advice
        self._began_s: dict[Key, float] = {}  # of the runs that go on
        self._expected_s = self._taken_s = PRIOR_S  # of the runs that have ended
        self._full_s, self._run_s_while_full = PRIOR_FULL_S, PRIOR_FULL_S * at_once  # while runs waited for room
        self._noted_s = time.monotonic()
        self._reported: tuple[float, tuple[RowProgress, ...]] = (0.0, ())

    def cells(self) -> list[Cell]:
        """See `Agenda`. One job keeps the order of the table. Otherwise the longest work begins first, including
        the runs that wait for it."""
        self._entries, self._needed = [], {}
        for candidate in self._candidates:
            candidate.advice.advance(self._runs)
            for cell, needed in candidate.wanted(self._runs):
                self._add(candidate, cell, needed)
        self._expected = [*self._expected_rows()] if self._on_progress is not None else []
        order = list(self._needed.values())
        if self._runs.jobs > 1:
            order.sort(key=lambda each: (not each.cell.is_alone, -self._with_waiting_runs_s(each)))
        return [each.cell for each in order]

    def note_running(self, running: Sequence[Cell]) -> None:
        """See `Agenda`."""
        now_s, keys = time.monotonic(), {cell.key for cell in running}
        for key in self._began_s.keys() - keys:
            self._taken_s += now_s - self._began_s.pop(key)
            self._expected_s += self._known[key][1].expected_s
        self._began_s = dict.fromkeys(keys, now_s) | self._began_s
        is_full = any(key not in keys and not each.cell.is_alone for key, each in self._needed.items())
        if is_full and running and not running[0].is_alone:
            self._full_s += now_s - self._noted_s
            self._run_s_while_full += (now_s - self._noted_s) * len(running)
        self._noted_s = now_s
        self.report()

    def report(self) -> None:
        """Pass the progress on if a row has changed, or if the last report is old."""
        if self._on_progress is None:
            return
        rows = tuple(
            replace(entry.progress, stage=Stage.RUNNING)
            if entry.needed is not None and entry.needed.cell.key in self._began_s
            else entry.progress
            for entry in self._entries
        )
        if rows != self._reported[1] or time.monotonic() >= self._reported[0] + REPORT_EVERY_S:
            self._reported = (time.monotonic(), rows)
            is_measured = self._expected_s > PRIOR_S or self._full_s > MEASURED_S
            self._on_progress(Progress(rows, self._left_s(), len(self._expected), is_measured))

    def plan_of(self, cell: Cell, seed: int, _rate: int) -> Plan:
        """The `CellPlan` of the cells."""
        column = [each.cell for _, each in self._known.values() if each.cell.configuration == cell.configuration]
        outcomes = [run.outcome for each in column for run in self._runs.of(each)]
        is_any_running = any(each.key in self._began_s and not self._runs.of(each) for each in column)
        has_result = any(outcome.ran or outcome.refusal for outcome in outcomes)
        if len(outcomes) >= FAILED_STARTS and not is_any_running and not has_result:
            raise PlanError(outcomes[0].reason)
        return self._known[cell.key][1].seeded_plan(seed)

    def owner_of(self, cell: Cell) -> tuple[CandidateRuns, EventCell]:
        """Return the candidate and the event of one of the cells."""
        return self._known[cell.key]

    def _add(self, candidate: CandidateRuns, cell: EventCell, needed: EventCell | None) -> None:
        for each in filter(None, (cell, needed)):
            if each.cell.key not in self._known:
                self._known[each.cell.key] = (candidate, each)
                each.write_plan()
        if needed is not None:
            self._needed[needed.cell.key] = needed
        if self._on_progress is not None:
            has_row = needed is None or candidate.runs_of(cell, self._runs).trial() is not None
            row = candidate.final_row(cell, self._runs) if has_row else None
            stage, event = Stage.DONE if needed is None else Stage.WAITING, cell.event
            step = candidate.advice.goal_of_cell(cell)
            progress = RowProgress(candidate.name, event.name, event.title, step is not None, stage, row, step)
            self._entries.append(_Entry(progress, needed))

    def _with_advice_s(self, cell: EventCell) -> float:
        """Return the expected time of a run, and of that with the advice if one will probably follow."""
        candidate, _ = self._known[cell.cell.key]
        return cell.expected_s * (2 if candidate.expects_trial_after(cell) else 1)

    def _with_waiting_runs_s(self, cell: EventCell) -> float:
        """Return the expected time of a run and of the next one that must wait for it. That is the trial of advice
        after a loss, or a run that shows the cost of the advice after its trial."""
        candidate, _ = self._known[cell.cell.key]
        return 2 * cell.expected_s if candidate.advice.waits_for(cell) else self._with_advice_s(cell)

    def _expected_rows(self) -> Iterator[EventCell]:
        listed = {(entry.progress.candidate, entry.progress.step, entry.progress.event) for entry in self._entries}
        for candidate in self._candidates:
            for goal, event in candidate.advice.expected_rows():
                if (candidate.name, goal, event.name) not in listed:
                    yield candidate.cell(event, candidate.users)

    def _left_s(self) -> float:
        """The rows to come with advice wait for the runs that decide on that advice."""
        pace, now_s = self._taken_s / self._expected_s, time.monotonic()
        work = [each for candidate in self._candidates for each in candidate.later_work()]
        deciding_s = 0.0
        for key, cell in self._needed.items():
            own_s = max(ENDING_S, pace * cell.expected_s - (now_s - self._began_s.get(key, now_s)))
            trial_s = pace * (self._with_advice_s(cell) - cell.expected_s)
            work.append(Work(own_s + trial_s, cell.cell.is_alone))
            if (trial_s or cell.variant.changes) and not cell.cell.is_alone:
                deciding_s = max(deciding_s, own_s + trial_s)
        counted = {key for key, cell in self._needed.items() if self._known[key][0].expects_trial_after(cell)}
        for cell in self._expected:
            if cell.cell.key in counted:
                counted.remove(cell.cell.key)
            else:
                work.append(Work(pace * cell.expected_s, cell.cell.is_alone, deciding_s))
        return time_left_s(work, self._run_s_while_full / self._full_s)
