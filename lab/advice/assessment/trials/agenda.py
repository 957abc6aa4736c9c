"""Schedules the test runs of `lab assess`: which are needed next and in which order. It also reports the progress."""

import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Final

from lab.advice.assessment.progress import OnProgress, Progress, RowProgress, Stage
from lab.advice.assessment.trials.candidate_runs import CandidateRuns
from lab.advice.assessment.trials.costs import Work, time_left_s
from lab.advice.assessment.trials.event_cells import EventCell
from lab.batch.suite import TableRuns
from lab.batch.suite_cells import Cell
from lab.errors import PlanError
from lab.plan.plan import Plan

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
    """Tells the batch which runs to start next, and reports the progress. It implements `lab.batch.suite.Agenda`.

    `at_once` is how many runs are expected to go on at a time. The machine is *saturated* while runs wait for room.
    """

    def __init__(
        self, candidates: Sequence[CandidateRuns], runs: TableRuns, at_once: float, on_progress: OnProgress | None
    ) -> None:
        """Begin with nothing to run. Until runs have been timed, the estimate of the time left assumes an idle
        machine."""
        self._candidates = candidates
        self._runs = runs
        self._on_progress = on_progress
        self._owners: dict[Key, tuple[CandidateRuns, EventCell]] = {}
        self._entries: list[_Entry] = []
        self._needed: dict[Key, EventCell] = {}
        self._expected_cells: list[EventCell] = []  # the user's cell of each row to come with advice
        self._began_s: dict[Key, float] = {}  # of the runs that go on
        self._expected_s = self._taken_s = PRIOR_S  # of the runs that have ended
        self._saturated_s = PRIOR_FULL_S  # for so long, runs have waited for room
        self._run_s_while_saturated = PRIOR_FULL_S * at_once  # the sum of the run times during that
        self._noted_s = time.monotonic()
        self._reported_s = 0.0
        self._reported_rows: tuple[RowProgress, ...] = ()

    def cells(self) -> list[Cell]:
        """Return the cells (events with some settings) that need a run now, in the order in which they should start.

        With --jobs 1 they keep the order of the events. Otherwise those that need the machine alone come first, and
        then the longest, counting the runs that have to wait for each.
        """
        self._entries = []
        self._needed = {}
        for candidate in self._candidates:
            candidate.advice.advance(self._runs)
            for cell, needed in candidate.wanted_cells(self._runs):
                self._register(candidate, cell, needed)
        self._expected_cells = [*self._predict_advice_cells()] if self._on_progress is not None else []
        order = list(self._needed.values())
        if self._runs.jobs > 1:
            order.sort(
                key=lambda event_cell: (not event_cell.cell.is_alone, -self._time_including_followers_s(event_cell))
            )
        return [event_cell.cell for event_cell in order]

    def note_running(self, running: Sequence[Cell]) -> None:
        """Record which runs are in progress now, and report the progress of the assessment.

        For the estimate of the time left, this measures how long ended runs took, and how many runs fit side by side.
        """
        now_s = time.monotonic()
        running_keys = {cell.key for cell in running}
        for key in self._began_s.keys() - running_keys:
            _, ended = self._owners[key]
            self._taken_s += now_s - self._began_s.pop(key)
            self._expected_s += ended.expected_s
        self._began_s = dict.fromkeys(running_keys, now_s) | self._began_s

        waiting = [event_cell.cell for key, event_cell in self._needed.items() if key not in running_keys]
        is_saturated = any(not cell.is_alone for cell in waiting)
        if is_saturated and running and not running[0].is_alone:
            elapsed_s = now_s - self._noted_s
            self._saturated_s += elapsed_s
            self._run_s_while_saturated += elapsed_s * len(running)
        self._noted_s = now_s
        self.report()

    def report(self) -> None:
        """Pass the progress to `on_progress` if the state of an event has changed, or if the last report is old."""
        if self._on_progress is None:
            return
        rows = tuple(map(self._current_progress, self._entries))
        if rows == self._reported_rows and time.monotonic() < self._reported_s + REPORT_EVERY_S:
            return
        self._reported_s = time.monotonic()
        self._reported_rows = rows
        is_measured = self._expected_s > PRIOR_S or self._saturated_s > MEASURED_S
        self._on_progress(Progress(rows, self._time_left_s(), len(self._expected_cells), is_measured))

    def _current_progress(self, entry: _Entry) -> RowProgress:
        """Return the progress of an event, marked as running if the run that it waits for has begun."""
        is_running = entry.needed is not None and entry.needed.cell.key in self._began_s
        return replace(entry.progress, stage=Stage.RUNNING) if is_running else entry.progress

    def cell_plan(self, cell: Cell, seed: int, _rate: int) -> Plan:
        """Return the plan for the next run of `cell`, an event with one set of settings, with this seed.

        Raises PlanError if a cluster with the cell's settings has failed to start several times and never started, so
        that the remaining events do not each wait for the same failure.
        """
        known_cells = (event_cell.cell for _, event_cell in self._owners.values())
        same_cluster = [other for other in known_cells if other.configuration == cell.configuration]
        outcomes = [run.outcome for other in same_cluster for run in self._runs.of(other)]
        is_any_running = any(other.key in self._began_s and not self._runs.of(other) for other in same_cluster)
        has_result = any(outcome.ran or outcome.refusal for outcome in outcomes)
        if len(outcomes) >= FAILED_STARTS and not is_any_running and not has_result:
            raise PlanError(outcomes[0].reason)
        _, event_cell = self._owners[cell.key]
        return event_cell.seeded_plan(seed)

    def look_up(self, cell: Cell) -> tuple[CandidateRuns, EventCell]:
        """Return, for a `cell` by which the scheduler identifies runs, the assessed cluster that it belongs to, and the
        record with its event, settings and plan."""
        return self._owners[cell.key]

    def _register(self, candidate: CandidateRuns, cell: EventCell, needed: EventCell | None) -> None:
        """Add `cell`, an event with one set of settings, to the progress display, and schedule the run that it needs
        next.

        `needed` is the cell of that run, which may be another one, such as a repetition; None if no run is needed. The
        plan files of both are written when they are first seen.
        """
        for event_cell in filter(None, (cell, needed)):
            if event_cell.cell.key not in self._owners:
                self._owners[event_cell.cell.key] = (candidate, event_cell)
                event_cell.write_plan()
        if needed is not None:
            self._needed[needed.cell.key] = needed
        if self._on_progress is None:
            return
        has_result = needed is None or candidate.row_runs(cell, self._runs).deciding_run() is not None
        step = candidate.advice.step_tried_by(cell)
        progress = RowProgress(
            candidate=candidate.name,
            event=cell.event.name,
            title=cell.event.title,
            with_advice=step is not None,
            stage=Stage.DONE if needed is None else Stage.WAITING,
            row=candidate.final_row(cell, self._runs) if has_result else None,
            step=step,
        )
        self._entries.append(_Entry(progress, needed))

    def _time_including_advice_s(self, cell: EventCell) -> float:
        """Return the expected seconds for a run of `cell`, an event with one set of settings. They are doubled if it
        will probably lose messages, since the event is then run again with advice."""
        candidate, _ = self._owners[cell.cell.key]
        return cell.expected_s * (2 if candidate.expects_attempt_after(cell) else 1)

    def _time_including_followers_s(self, cell: EventCell) -> float:
        """Return the expected seconds for a run of `cell` (an event with some settings) and the next run that must wait
        for it, so that long chains can start first.

        A loss is followed by a run that tries changes against it, and that one by a run that shows their cost.
        """
        candidate, _ = self._owners[cell.cell.key]
        return 2 * cell.expected_s if candidate.advice.waits_for(cell) else self._time_including_advice_s(cell)

    def _predict_advice_cells(self) -> Iterator[EventCell]:
        """Yield the events that will probably be run with advice but are not scheduled yet, for the estimate of the
        time left. Each is paired with the user's settings, since the advised ones are not known yet."""
        listed = {(entry.progress.candidate, entry.progress.step, entry.progress.event) for entry in self._entries}
        for candidate in self._candidates:
            for goal, event in candidate.advice.expected_rows():
                if (candidate.name, goal, event.name) not in listed:
                    yield candidate.cell(event, candidate.baseline)

    def _time_left_s(self) -> float:
        """Return the estimated time until the assessment ends, at the pace of the runs so far.

        The runs with advice that are only predicted cannot begin before the runs that decide on that advice have ended.
        """
        pace = self._taken_s / self._expected_s
        now_s = time.monotonic()
        work = [later for candidate in self._candidates for later in candidate.later_work()]
        until_advice_s = 0.0
        for key, cell in self._needed.items():
            elapsed_s = now_s - self._began_s.get(key, now_s)
            remaining_s = max(ENDING_S, pace * cell.expected_s - elapsed_s)
            attempt_s = pace * (self._time_including_advice_s(cell) - cell.expected_s)
            work.append(Work(remaining_s + attempt_s, cell.cell.is_alone))
            if (attempt_s or cell.variant.changes) and not cell.cell.is_alone:
                until_advice_s = max(until_advice_s, remaining_s + attempt_s)

        counted_above = {key for key, cell in self._needed.items() if self._owners[key][0].expects_attempt_after(cell)}
        for cell in self._expected_cells:
            # the first run with advice after a probable loss is already in `work`
            if cell.cell.key in counted_above:
                counted_above.remove(cell.cell.key)
            else:
                work.append(Work(pace * cell.expected_s, cell.cell.is_alone, waits_s=until_advice_s))
        return time_left_s(work, at_once=self._run_s_while_saturated / self._saturated_s)
