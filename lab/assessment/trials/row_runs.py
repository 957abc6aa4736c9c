"""Which runs count for a row, and which one it needs next: on a shared cluster, on its own, alone on the machine, or
for further samples of its downtime."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Final

import msgspec

from lab.assessment.result import INVALID, VALID
from lab.assessment.trials.advice import Trial
from lab.assessment.trials.cpu_waits import is_distorted, lacks_stall_of, with_downtimes_of, without_processor_waits
from lab.assessment.trials.event_cells import EventCell
from lab.assessment.trials.rows import lost_in, row_of
from lab.assessment.trials.sample_cells import SampleRun, can_repeat_in_one_run, samples_in
from lab.assessment.trials.samples import MOST_FAILED_RUNS, longest_down_s, samples_wanted
from lab.assessment.trials.shared_clusters import (
    duplicates_text,
    keepers_of_findings,
    part_for,
    with_early_acknowledgements_of,
    with_gap_of,
    with_sends_only_of,
    with_standstill_of,
)
from lab.batch.suite import TableRuns
from lab.batch.suite_cells import CellRun, suggests_failure, worst_run
from lab.events.timers import MOST_SAMPLES
from lab.finished_runs.outcome import Outcome
from lab.recording.phases import Phase

_REPEATED: Final = (
    "A node waited for a CPU while other runs went on, so the downtime is from a second run, made alone, unless the "
    "first one was longer even without those waits."
)
_WITHOUT_WAITS: Final = "A node waited for a CPU while other runs went on, and the downtime leaves those waits out."
_OF_REPEATED_FAULT: Final = "This is the result of a run in which the fault came several times."
_SHARED_STANDSTILL: Final = (
    "In an earlier run with several events on one cluster, clients stalled without a fault. That counts here."
)
_SHARED_EVIDENCE: Final = "The sends in the window are those of an earlier run with several events on one cluster."
_ONLY_SHARED: Final = (
    "This is the result of several events in turn on one cluster. On a new cluster, this event has not shown it again."
)


@dataclass(frozen=True, slots=True)
class RowRun:
    """A run as far as it concerns one row."""

    run: CellRun
    command: str
    is_resumed: bool
    notes: tuple[str, ...] = ()
    shared_with: tuple[str, ...] = ()
    is_whole_downtime: bool = True  # False if its downtime was corrected, or is that of several faults

    @property
    def has_result(self) -> bool:
        """Whether the run is valid or invalid."""
        return self.run.outcome.verdict in (VALID, INVALID)

    @property
    def is_sample(self) -> bool:
        """Whether it counts as one sample of the downtime."""
        return self.has_result and self.is_whole_downtime

    def with_outcome(self, outcome: Outcome, note: str, *, is_whole: bool = True) -> "RowRun":
        """Return the run with another outcome, and perhaps a sentence about that. Unless the downtime of that outcome
        `is_whole`, the run is no sample."""
        run = msgspec.structs.replace(self.run, outcome=outcome)
        notes = tuple(filter(None, (*self.notes, note)))
        return replace(self, run=run, notes=notes, is_whole_downtime=self.is_whole_downtime and is_whole)


@dataclass(frozen=True, slots=True)
class _EndedSampleRun:
    """What a `SampleRun` has given to its row."""

    found: Sequence[RowRun]
    is_complete: bool  # each of its faults gave a sample


@dataclass(frozen=True)
class RowRuns:
    """The runs of the row of `own`. If it is first tried on a cluster with other events, that run has the cell
    `shared`, and `sharing` are the own cells of all its events. It holds until the next run ends."""

    runs: TableRuns
    own: EventCell
    sample_cell: Callable[[EventCell, SampleRun], EventCell]
    downtime_s: float | None = None  # the limit of --downtime
    shared: EventCell | None = None
    sharing: Sequence[EventCell] = ()
    without_procedure: EventCell | None = None  # its run follows one with the procedure that has lost nothing

    def needed(self) -> EventCell | None:
        """Return the cell whose next run the row waits for; None if it is complete."""
        if (cell := self.needed_for_verdict()) is not None:
            return cell
        if self.own.event.is_long:
            return self._needed_without_procedure()
        is_repeated = any(is_distorted(each.run) for each in self._first_runs())
        if is_repeated and self.runs.lacks(self.own.alone.cell):
            return self.own.alone
        return self._next_sample_cell()

    def _needed_without_procedure(self) -> EventCell | None:
        outcomes, cell = [each.run.outcome for each in self.in_order], self.without_procedure
        has_survived = any(each.ran for each in outcomes) and not any(map(lost_in, outcomes))
        return cell if cell is not None and has_survived and self.runs.lacks(cell.cell) else None

    def run_without_procedure(self) -> RowRun | None:
        """Return the run of that cell, once it has ended."""
        return None if self.without_procedure is None else next(iter(self._of(self.without_procedure)), None)

    def missing_samples(self) -> int:
        """Return how many more samples --downtime needs. It needs none if the row fails or is undecided anyway."""
        if self.own.event.is_long:
            return 0
        if self.downtime_s is None or not (found := [each for each in self.in_order if each.run.outcome.ran]):
            return 0
        outcomes = [each.run.outcome for each in found]
        if any(each.verdict == INVALID or lost_in(each) or suggests_failure(each) for each in outcomes):
            return 0
        rows = [row_of(self.own.event, self.own.variant.claims, each, "", None) for each in outcomes]
        if all(row.verdict != VALID for row in rows) or any(row.stalls for row in rows):
            return 0
        wanted = samples_wanted(self.own.event, max(map(longest_down_s, rows)), self.downtime_s)
        return max(0, wanted - sum(each.is_sample for each in found))

    def needed_for_verdict(self) -> EventCell | None:
        """Return the same without the runs that only the downtime needs."""
        if self.shared is not None and self.runs.lacks(self.shared.cell):
            return self.shared
        return self.own if not self._part() and self.runs.lacks(self.own.cell) else None

    def worst_first(self) -> list[RowRun]:
        """Return the runs that took place, beginning with the one that stands for the row; else the last refused."""
        found = self.in_order
        if not (ended := [each for each in found if each.run.outcome.ran]):
            return found[-1:]
        worst = _worst([each.run for each in ended])
        return sorted(ended, key=lambda each: each.run is not worst)

    def trial(self) -> Trial | None:
        """Return the run that stands for the row; None if it has none."""
        found = self.worst_first()
        return Trial(self.own.variant.changes, found[0].run.outcome, found[0].command) if found else None

    @cached_property
    def in_order(self) -> list[RowRun]:
        """All runs of the row, the samples in the order in which they were taken."""
        first, alone = self._first_runs(), self._of(self.own.alone)
        own = [*(_corrected(each, alone) for each in first), *alone]
        further = [each for ended in self._sample_runs for each in ended.found] if own else []
        return [*map(self._with_shared_findings, own), *self._kept_finding(), *further]

    def _next_sample_cell(self) -> EventCell | None:
        """After a run that lacks samples, each further one has a new cluster, and the machine to itself."""
        missing, ended = self.missing_samples(), self._sample_runs
        failed = sum(not each.is_complete for each in ended)
        if not missing or failed >= MOST_FAILED_RUNS:
            return None
        in_one_run = not failed and can_repeat_in_one_run(self.own.event, self.own.variant)
        faults = min(missing, MOST_SAMPLES - 1) if in_one_run else 1
        cell = self.sample_cell(self.own, SampleRun(len(ended) + 1, faults))
        if cell.plan is None:
            return None
        return replace(cell, cell=replace(cell.cell, is_alone=True, alone_through=Phase.RECOVERY)) if failed else cell

    @cached_property
    def _sample_runs(self) -> list[_EndedSampleRun]:
        """Those of an interrupted call count, too, whatever --downtime it had."""
        keys = {run.key for run in self.runs.ended}
        ended: list[_EndedSampleRun] = []
        while True:
            possible = (SampleRun(len(ended) + 1, faults) for faults in range(1, MOST_SAMPLES))
            stored = (each for each in possible if self.own.key_of_further(each.name) in keys)
            runs = [(run, each.faults) for each in stored for run in self._of(self.sample_cell(self.own, each))]
            if not runs:
                return ended
            ended.append(_ended_sample_run(*runs[0]))

    def _first_runs(self) -> list[RowRun]:
        return [*self._part(), *self._of(self.own)]

    def _with_shared_findings(self, again: RowRun) -> RowRun:
        """Early acknowledgements count for their event, and a stall that began with no event for the first one."""
        for shared in (each.run.outcome for each in self._shared_runs()):
            if (outcome := with_early_acknowledgements_of(shared, self.own.event.name, again.run.outcome)) is not None:
                again = again.with_outcome(outcome, _SHARED_EVIDENCE)
            for with_finding in (with_standstill_of, with_gap_of) if self.own is self.sharing[0] else ():
                if (outcome := with_finding(shared, again.run.outcome)) is not None:
                    again = again.with_outcome(outcome, _SHARED_STANDSTILL)
        return again

    def _of(self, cell: EventCell) -> list[RowRun]:
        return [RowRun(run, cell.command(run.seed), self.runs.is_earlier(run)) for run in self.runs.of(cell.cell)]

    def _shared_runs(self) -> list[RowRun]:
        others = tuple(each.event.name for each in self.sharing if each is not self.own)
        return [] if self.shared is None else [replace(each, shared_with=others) for each in self._of(self.shared)]

    def _part(self) -> list[RowRun]:
        return [
            each.with_outcome(part, duplicates_text(each.run.outcome))
            for each in self._shared_runs()
            if (part := part_for(self.own.event.name, each.run.outcome)) is not None
        ]

    def _kept_finding(self) -> list[RowRun]:
        repeated = {each.event.name: [run.outcome for run in self.runs.of(each.cell)] for each in self.sharing}
        return [
            each.with_outcome(with_sends_only_of(self.own.event.name, each.run.outcome), _ONLY_SHARED, is_whole=False)
            for each in self._shared_runs()
            if self.own.event.name in keepers_of_findings(each.run.outcome, repeated)
        ]


def _worst(runs: Sequence[CellRun]) -> CellRun:
    """Among valid runs without a loss, a stall until the healing is worse than any downtime that ended by itself."""
    worst = worst_run(runs)
    if worst.outcome.verdict != VALID or lost_in(worst.outcome):
        return worst
    valid = (run for run in runs if run.outcome.verdict == VALID)
    stalled = (run for run in valid if lacks_stall_of(run.outcome, worst.outcome))
    return next((run for run in stalled if not lacks_stall_of(worst.outcome, run.outcome)), worst)


def _corrected(first: RowRun, alone: Sequence[RowRun]) -> RowRun:
    outcome = with_downtimes_of(alone[0].run.outcome, first.run.outcome) if alone and is_distorted(first.run) else None
    return first if outcome is None else first.with_outcome(outcome, _REPEATED, is_whole=False)


def _ended_sample_run(run: RowRun, faults: int) -> _EndedSampleRun:
    """If a repeated fault gave too few samples, the whole run counts beside them, so that no finding is dropped."""
    whole, found = run.run.outcome, [run]
    if faults > 1:
        found = [run.with_outcome(sample, duplicates_text(whole)) for sample in samples_in(whole)]
        found += [run.with_outcome(whole, _OF_REPEATED_FAULT, is_whole=False)] if len(found) < faults else []
    found = [_without_waits(each) if is_distorted(each.run) else each for each in found]
    return _EndedSampleRun(found, sum(each.is_sample for each in found) == faults)


def _without_waits(run: RowRun) -> RowRun:
    return run.with_outcome(without_processor_waits(run.run.outcome), _WITHOUT_WAITS, is_whole=False)
