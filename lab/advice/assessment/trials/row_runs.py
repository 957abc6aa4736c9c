"""Decides which runs count for one failure scenario of `lab assess`, and whether it needs another.

The next run may be on a shared cluster, on its own, alone on the machine, or for further samples of the downtime.
"""

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Final

import msgspec

from lab.advice.assessment.event_result import INVALID, VALID
from lab.advice.assessment.trials.advice import VariantRun
from lab.advice.assessment.trials.cpu_waits import (
    correct_downtimes,
    is_distorted,
    stalls_only_in_first,
    subtract_cpu_waits,
)
from lab.advice.assessment.trials.event_cells import EventCell
from lab.advice.assessment.trials.operator_steps import has_waited_for_promotion
from lab.advice.assessment.trials.outcomes import lost_count
from lab.advice.assessment.trials.rows import build_row
from lab.advice.assessment.trials.sample_cells import SampleRun, can_repeat_in_one_run, extract_samples
from lab.advice.assessment.trials.samples import MOST_FAILED_RUNS, longest_down_s, samples_wanted
from lab.advice.assessment.trials.shared_clusters import (
    carry_over_consumer_outage,
    carry_over_early_acknowledgements,
    carry_over_producer_outage,
    drop_sends_of_other_events,
    duplicates_text,
    events_blamed_for_shared_failure,
    extract_part,
)
from lab.advice.events.observed import observed_in
from lab.apps.fault_steps.timers import MOST_SAMPLES
from lab.batch.suite import TableRuns
from lab.batch.suite_cells import CellRun, worst_run
from lab.recording.phases import Phase
from lab.stages.results.outcome import Outcome

LONGEST_REPETITION_S: Final = 120.0
"""A longer run is repeated for its waits for a CPU only if --downtime judges it. Its row tells of those waits."""
_REPEATED: Final = (
    "A node waited for a CPU while other runs went on, so the downtime is from a second run, made alone, unless the "
    "first one was longer even without those waits."
)
_WITHOUT_WAITS: Final = "A node waited for a CPU while other runs went on, and the downtime leaves those waits out."
_OF_REPEATED_FAULT: Final = "This is the result of a run in which the fault came several times."
_SHARED_OUTAGE: Final = (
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
        """Whether the run counts as one measurement of the event's downtime: it is valid or invalid, and its downtime
        is that of a single fault, without any correction."""
        return self.has_result and self.is_whole_downtime

    def replace_outcome(self, outcome: Outcome, note: str, *, is_whole: bool = True) -> RowRun:
        """Return the run with another outcome, and with a `note` about that unless it is empty. With `is_whole` false,
        the run no longer counts as a sample of the downtime."""
        run = msgspec.structs.replace(self.run, outcome=outcome)
        notes = tuple(filter(None, (*self.notes, note)))
        return replace(self, run=run, notes=notes, is_whole_downtime=self.is_whole_downtime and is_whole)


@dataclass(frozen=True, slots=True)
class _EndedSampleRun:
    """What a `SampleRun` has given to its row."""

    row_runs: Sequence[RowRun]
    is_complete: bool  # each of its faults gave a sample


@dataclass(frozen=True)
class RowRuns:
    """The runs that count for the result (the row) of `event_cell`. It is valid until the next run ends.

    If the event is first tried on a cluster with other events, that run has the cell `shared`, and `sharing` has the
    separate cell of each of those events.
    """

    runs: TableRuns
    event_cell: EventCell
    sample_cell: Callable[[EventCell, SampleRun], EventCell]
    downtime_s: float | None = None  # the limit of --downtime
    shared: EventCell | None = None
    sharing: Sequence[EventCell] = ()
    without_procedure: EventCell | None = None  # its run follows one with the procedure that has lost nothing

    def next_cell(self) -> EventCell | None:
        """Return what to run next for this event, as a cell (a plan with the key of its runs); None if no run is
        needed.

        First come the runs for the verdict and that without the vendor's procedure, then a repetition alone on the
        machine if other runs have distorted the downtime, and then further samples of the downtime.
        """
        if (cell := self.next_verdict_cell() or self._next_cell_without_procedure()) is not None:
            return cell
        is_short = not self.event_cell.event.is_long and self.event_cell.expected_s <= LONGEST_REPETITION_S
        is_worth_repeating = self.downtime_s is not None or is_short
        needs_repetition = is_worth_repeating and any(is_distorted(row_run.run) for row_run in self._verdict_runs())
        if needs_repetition and self.runs.lacks(self.event_cell.alone.cell):
            return self.event_cell.alone
        return self._next_sample_cell()

    def _next_cell_without_procedure(self) -> EventCell | None:
        """Return the run to schedule in which operators skip the vendor's procedure for bringing back an old leader.

        Return None if that run is not wanted or has ended, and unless the event has been run with the procedure and
        lost nothing.
        """
        if (cell := self.without_procedure) is None:
            return None
        outcomes = [row_run.run.outcome for row_run in self.all_runs]
        has_survived = any(outcome.ran for outcome in outcomes) and not any(map(lost_count, outcomes))
        return cell if has_survived and self.runs.lacks(cell.cell) else None

    def run_without_procedure(self) -> RowRun | None:
        """Return the run of the event in which operators skipped the vendor's procedure for bringing back an old
        leader; None until one has ended."""
        return None if self.without_procedure is None else next(iter(self._ended_runs(self.without_procedure)), None)

    def missing_samples(self) -> int:
        """Return how many more times the event's downtime must be measured before --downtime can judge it.

        It is 0 without that option, and for an event that fails or is undecided anyway.
        """
        event = self.event_cell.event
        if self.downtime_s is None:
            return 0
        ended = [row_run for row_run in self.all_runs if row_run.run.outcome.ran]
        outcomes = [row_run.run.outcome for row_run in ended]
        if any(outcome.verdict == INVALID or lost_count(outcome) or outcome.suggests_failure for outcome in outcomes):
            return 0
        if any(has_waited_for_promotion(observed_in(outcome).faults) for outcome in outcomes):
            return 0
        rows = [
            build_row(event, self.event_cell.variant.claims, outcome, command="", downtime_s=None)
            for outcome in outcomes
        ]
        if not any(row.verdict == VALID for row in rows) or any(row.measured.stalls for row in rows):
            return 0
        wanted = samples_wanted(event, max(map(longest_down_s, rows)), self.downtime_s)
        return max(0, wanted - sum(row_run.is_sample for row_run in ended))

    def next_verdict_cell(self) -> EventCell | None:
        """Return what to run next so that this event gets its verdict; None if it has one.

        If the event is to run with others on one cluster, that run comes first. The event gets a cluster of its own
        only if that run has given it no usable result.
        """
        if self.shared is not None and self.runs.lacks(self.shared.cell):
            return self.shared
        return self.event_cell if not self._shared_parts() and self.runs.lacks(self.event_cell.cell) else None

    def worst_first(self) -> list[RowRun]:
        """Return the runs of the event that took place, beginning with the worst, which decides its result. If none
        took place, return the last one that was refused, if any."""
        ended = [row_run for row_run in self.all_runs if row_run.run.outcome.ran]
        if not ended:
            return self.all_runs[-1:]
        worst = _select_worst([row_run.run for row_run in ended])
        return sorted(ended, key=lambda row_run: row_run.run is not worst)

    def deciding_run(self) -> VariantRun | None:
        """Return the worst run of the event, which decides its result; None if it has no run yet."""
        if not (row_runs := self.worst_first()):
            return None
        return VariantRun(self.event_cell.variant.changes, row_runs[0].run.outcome, row_runs[0].command)

    @cached_property
    def all_runs(self) -> list[RowRun]:
        """All runs that count for the event's result.

        In this order, they are those for its verdict, the repetition with the machine to itself, any failed run
        together with other events whose failure did not recur, and the further measurements of the downtime.
        """
        alone = self._ended_runs(self.event_cell.alone)
        first_runs = [*(_correct_by_repetition(row_run, alone) for row_run in self._verdict_runs()), *alone]
        samples = [row_run for ended in self._sample_runs for row_run in ended.row_runs] if first_runs else []
        return [*map(self._add_shared_findings, first_runs), *self._unreproduced_shared_runs(), *samples]

    def _next_sample_cell(self) -> EventCell | None:
        """Return what to run next to measure the event's downtime again; None if no more samples are needed or
        possible.

        One run takes several samples if the fault can be repeated. Once a run has given too few, each further sample
        gets a new cluster, and the machine to itself.
        """
        missing = self.missing_samples()
        failed_runs = sum(not ended.is_complete for ended in self._sample_runs)
        if not missing or failed_runs >= MOST_FAILED_RUNS:
            return None
        in_one_run = not failed_runs and can_repeat_in_one_run(self.event_cell.event, self.event_cell.variant)
        faults = min(missing, MOST_SAMPLES - 1) if in_one_run else 1
        cell = self.sample_cell(self.event_cell, SampleRun(len(self._sample_runs) + 1, faults))
        if cell.plan is None:
            return None
        if failed_runs:
            return replace(cell, cell=replace(cell.cell, is_alone=True, alone_through=Phase.RECOVERY))
        return cell

    @cached_property
    def _sample_runs(self) -> list[_EndedSampleRun]:
        """The ended runs that took further samples of the downtime, in their order. Those of an interrupted call count,
        too, even if it had another limit."""
        stored_keys = {run.key for run in self.runs.ended}
        ended: list[_EndedSampleRun] = []
        while (next_run := self._find_sample_run(len(ended) + 1, stored_keys)) is not None:
            ended.append(next_run)
        return ended

    def _find_sample_run(self, number: int, stored_keys: Collection[tuple[str, str]]) -> _EndedSampleRun | None:
        """Return the results of the run with this `number` among those that measure the downtime again; None unless it
        has ended.

        `stored_keys` are the keys of all ended runs. A key includes how many faults the run had, which depends on the
        samples that were missing then, so each possible count is looked up.
        """
        for faults in range(1, MOST_SAMPLES):
            sample_run = SampleRun(number, faults)
            is_stored = self.event_cell.further_run_key(sample_run.name) in stored_keys
            if is_stored and (row_runs := self._ended_runs(self.sample_cell(self.event_cell, sample_run))):
                return _split_into_samples(row_runs[0], faults)
        return None

    def _verdict_runs(self) -> list[RowRun]:
        """Return the runs that give the event its verdict: its part of a run with several events on one cluster, and
        its runs on a cluster of its own."""
        return [*self._shared_parts(), *self._ended_runs(self.event_cell)]

    def _add_shared_findings(self, row_run: RowRun) -> RowRun:
        """Return a run of the event, with the problems added that only an earlier run of several events on one cluster
        has shown, so that a repetition does not hide them.

        Sends that were acknowledged too early count for the event in which that happened. A stall that no event
        explains counts for the first event of that run.
        """
        for shared_run in self._shared_runs():
            shared = shared_run.run.outcome
            outcome = carry_over_early_acknowledgements(shared, self.event_cell.event.name, row_run.run.outcome)
            if outcome is not None:
                row_run = row_run.replace_outcome(outcome, _SHARED_EVIDENCE)
            # an unexplained stall is reported once, by the first event of the run
            if self.event_cell is not self.sharing[0]:
                continue
            for carry_over in (carry_over_consumer_outage, carry_over_producer_outage):
                if (outcome := carry_over(shared, row_run.run.outcome)) is not None:
                    row_run = row_run.replace_outcome(outcome, _SHARED_OUTAGE)
        return row_run

    def _ended_runs(self, cell: EventCell) -> list[RowRun]:
        """Return the ended runs of `cell`, an event with one set of settings, each with the command that repeats it."""
        return [RowRun(run, cell.command(run.seed), self.runs.is_earlier(run)) for run in self.runs.of(cell.cell)]

    def _shared_runs(self) -> list[RowRun]:
        """Return the runs of the cluster that this event shares with others, each with the names of those others."""
        if self.shared is None:
            return []
        others = tuple(cell.event.name for cell in self.sharing if cell is not self.event_cell)
        return [replace(row_run, shared_with=others) for row_run in self._ended_runs(self.shared)]

    def _shared_parts(self) -> list[RowRun]:
        """Return this event's part of each run that had several events on one cluster. A run is left out if it gives
        the event no usable result, as after a loss in it."""
        return [
            row_run.replace_outcome(part, duplicates_text(row_run.run.outcome))
            for row_run in self._shared_runs()
            if (part := extract_part(self.event_cell.event.name, row_run.run.outcome)) is not None
        ]

    def _unreproduced_shared_runs(self) -> list[RowRun]:
        """Return the failed runs of several events on one cluster that count against this event.

        The events of such a run are repeated, each on a new cluster. If the failure does not recur there, the run is
        attributed to one of them, so that no finding is dropped.
        """
        name = self.event_cell.event.name
        repetitions = {cell.event.name: [run.outcome for run in self.runs.of(cell.cell)] for cell in self.sharing}
        return [
            shared.replace_outcome(drop_sends_of_other_events(name, shared.run.outcome), _ONLY_SHARED, is_whole=False)
            for shared in self._shared_runs()
            if name in events_blamed_for_shared_failure(shared.run.outcome, repetitions)
        ]


def _select_worst(runs: Sequence[CellRun]) -> CellRun:
    """Return the worst of several runs of an event. Among valid runs without a loss, a stall until the end of the fault
    is worse than any downtime that ended by itself."""
    worst = worst_run(runs)
    if worst.outcome.verdict != VALID or lost_count(worst.outcome):
        return worst
    valid = (run for run in runs if run.outcome.verdict == VALID)
    stalled = (run for run in valid if stalls_only_in_first(run.outcome, worst.outcome))
    return next((run for run in stalled if not stalls_only_in_first(worst.outcome, run.outcome)), worst)


def _correct_by_repetition(row_run: RowRun, alone: Sequence[RowRun]) -> RowRun:
    """Return a run with corrected downtimes, if waits for a CPU beside other runs had lengthened them.

    The downtimes come from `alone`, its repetition with the machine to itself. Without a usable repetition, the run is
    returned as it is.
    """
    if not alone or not is_distorted(row_run.run):
        return row_run
    outcome = correct_downtimes(alone[0].run.outcome, row_run.run.outcome)
    return row_run if outcome is None else row_run.replace_outcome(outcome, _REPEATED, is_whole=False)


def _split_into_samples(row_run: RowRun, faults: int) -> _EndedSampleRun:
    """Return the samples of the downtime in a run that had its fault `faults` times, one for each fault.

    If a repeated fault gave too few samples, the whole run counts beside them, so that no finding is dropped.
    """
    whole = row_run.run.outcome
    parts = [row_run]
    if faults > 1:
        parts = [row_run.replace_outcome(sample, duplicates_text(whole)) for sample in extract_samples(whole)]
        if len(parts) < faults:
            parts.append(row_run.replace_outcome(whole, _OF_REPEATED_FAULT, is_whole=False))
    parts = [_discount_cpu_waits(part) if is_distorted(part.run) else part for part in parts]
    return _EndedSampleRun(parts, is_complete=sum(part.is_sample for part in parts) == faults)


def _discount_cpu_waits(run: RowRun) -> RowRun:
    """Return a run with the waits for a CPU subtracted from its downtimes. It then no longer counts as a sample."""
    return run.replace_outcome(subtract_cpu_waits(run.run.outcome), _WITHOUT_WAITS, is_whole=False)
