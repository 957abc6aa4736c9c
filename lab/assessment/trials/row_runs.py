"""Which runs count for a row, and which one it needs next: on a shared cluster, on its own, or alone on the machine."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Final

import msgspec

from lab.assessment.result import VALID
from lab.assessment.trials.advice import Trial
from lab.assessment.trials.cpu_waits import is_distorted, lacks_stall_of, with_downtimes_of
from lab.assessment.trials.event_cells import EventCell
from lab.assessment.trials.rows import lost_in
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
from lab.batch.suite_cells import CellRun, worst_run
from lab.stored.outcome import Outcome

_REPEATED: Final = "A node waited for a CPU while other runs went on, so the downtime is from a second run, made alone."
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

    def with_outcome(self, outcome: Outcome, note: str) -> "RowRun":
        """Return the run with another outcome, and perhaps a sentence about that."""
        run = msgspec.structs.replace(self.run, outcome=outcome)
        return replace(self, run=run, notes=tuple(filter(None, (*self.notes, note))))


@dataclass(frozen=True, slots=True)
class RowRuns:
    """The runs of the row of `own`. If it is first tried on a cluster with other events, that run has the cell
    `shared`, and `sharing` are the own cells of all its events."""

    runs: TableRuns
    own: EventCell
    shared: EventCell | None = None
    sharing: Sequence[EventCell] = ()

    def needed(self) -> EventCell | None:
        """Return the cell whose next run the row waits for; None if it is complete."""
        if (cell := self.needed_for_verdict()) is not None:
            return cell
        is_repeated = any(is_distorted(each.run) for each in self._first_runs())
        return self.own.alone if is_repeated and self.runs.lacks(self.own.alone.cell) else None

    def needed_for_verdict(self) -> EventCell | None:
        """Return the same without the repetition that only the downtime needs."""
        if self.shared is not None and self.runs.lacks(self.shared.cell):
            return self.shared
        return self.own if not self._part() and self.runs.lacks(self.own.cell) else None

    def worst_first(self) -> list[RowRun]:
        """Return the runs that took place, beginning with the one that stands for the row; else the last refused."""
        first, alone = self._first_runs(), self._of(self.own.alone)
        own = [*(_corrected(each, alone) for each in first), *alone]
        found = [*map(self._with_shared_findings, own), *self._kept_finding()]
        if not (ended := [each for each in found if each.run.outcome.ran]):
            return found[-1:]
        worst = _worst([each.run for each in ended])
        return sorted(ended, key=lambda each: each.run is not worst)

    def trial(self) -> Trial | None:
        """Return the run that stands for the row; None if it has none."""
        found = self.worst_first()
        return Trial(self.own.variant.changes, found[0].run.outcome, found[0].command) if found else None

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
            each.with_outcome(with_sends_only_of(self.own.event.name, each.run.outcome), _ONLY_SHARED)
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
    return first if outcome is None else first.with_outcome(outcome, _REPEATED)
