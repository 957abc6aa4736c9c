"""Keeps track of the test runs of one cluster during `lab assess`.

A *cell* is a failure scenario with one set of settings, and its runs give one row of the result table.
"""

import hashlib
import math
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from pathlib import Path
from typing import Any, Final

from lab.advice.advisors import advisor_of
from lab.advice.assessment.audited_rows import AuditedRows
from lab.advice.assessment.cluster_variant import SEED, Variant, baseline_variant
from lab.advice.assessment.event_result import CONSUMERS, PRODUCERS, Row
from lab.advice.assessment.result import Goal
from lab.advice.assessment.trials.advice_runs import AdviceRuns
from lab.advice.assessment.trials.costs import Work, expected_run_s, needs_all_cpus, run_demand, runs_at_once
from lab.advice.assessment.trials.event_cells import EventCell
from lab.advice.assessment.trials.latency_cost import TURNS, LatencyCost
from lab.advice.assessment.trials.row_runs import RowRun, RowRuns
from lab.advice.assessment.trials.rows import build_row, merge_rows, untried_row
from lab.advice.assessment.trials.sample_cells import SampleRun
from lab.advice.assessment.trials.samples import longest_down_s, merge_downtimes, require_samples
from lab.advice.assessment.trials.shared_clusters import SharedCluster, parse_shared_cluster, shared_clusters
from lab.advice.assessment.trials.skipped_procedure import result_without_procedure
from lab.advice.config_parsing.configuration import Configuration
from lab.advice.events.catalogue import events_of
from lab.advice.events.event import Event, Victim
from lab.apps.fault_steps.target import NotApplicableError, OnlyIfNamedError
from lab.apps.fault_steps.timers import timer_spread_s
from lab.batch.suite import TableRuns
from lab.batch.suite_cells import Cell
from lab.errors import PlanError, SetupError
from lab.plan.aging_table import ROLLED_FILE
from lab.plan.plan import Plan
from lab.plan.planfile import write_plan
from lab.recording.phases import Phase
from lab.stages.checking.machine import refuse_lacking
from lab.stages.checking.upgrade import first_version
from lab.stages.results.outcome import Outcome
from lab.stages.results.spread import Spread
from lab.systems.registry import driver_of

INTERRUPTED: Final = "The assessment ended before this event."
SAMPLE_SEED: Final = SEED + 100
"""The seeds of further samples follow this one, so that they differ from those of a row's first runs."""


@dataclass(frozen=True, slots=True)
class Gate:
    """What decides the exit code besides the verdicts: the longest allowed stall, and what --accept excuses."""

    downtime_s: float | None = None
    accepted: Collection[str] = ()

    def accepts(self, event: Event) -> bool:
        """Return whether --accept excuses an event, so that its result does not count for the exit code."""
        return event.name in self.accepted or event.accepted_with in self.accepted


@dataclass(frozen=True, slots=True, kw_only=True)
class RunOptions:
    """Which runs a candidate gets."""

    with_advice: bool = True
    with_latency_runs: bool = False
    is_thorough: bool = False
    cpus: float = math.inf  # of this machine, if its load decides how many runs go on


class CandidateRuns:
    """One candidate while it is assessed. Its plans go into `folder`; with `is_local` this machine carries them out.

    Raises PlanError and SetupError.
    """

    def __init__(
        self,
        configuration: Configuration,
        name: str,
        load: dict[str, Any],
        folder: Path,
        gate: Gate,
        *,
        is_local: bool,
        upgrade_to: str | None = None,
    ) -> None:
        """Check and audit the user's cluster under `load`, and find the events that it can have. Nothing runs yet."""
        self.name = name
        self.baseline, self.configuration = baseline_variant(configuration, load, is_upgraded=bool(upgrade_to))
        upgrade = (first_version(self.baseline.plan, upgrade_to), upgrade_to) if upgrade_to else None
        given_tables = {**configuration.tables, "load": {**configuration.tables.get("load", {}), **load}}
        self.as_given = Variant(given_tables, origins=configuration.value_origins)  # without the lab's own settings
        self.audited = AuditedRows(configuration, self.as_given.plan, gate.accepted)
        self.events: Sequence[Event] = events_of(self.baseline.target, upgrade, self.audited.subject)
        if gate.downtime_s is not None:
            self.events = [event.as_timed() for event in self.events]
        self.all_events = self.events  # also those that --only omits
        self.upgrade_to = upgrade_to or ""
        self.notes = [*advisor_of(self.baseline.plan).assessment_notes(self.baseline.plan)]

        self.advice = AdviceRuns(self, ())
        self.step_costs: dict[Goal, LatencyCost] = {}
        self.latency: tuple[Spread, ...] = ()
        self.latency_runs = 0  # those without faults that have begun
        self.shared: list[SharedCluster] = []

        self._sharable = [event for event in self.all_events if event.may_share_cluster]
        self._options = RunOptions()
        self._folder = folder
        self._gate = gate
        self._is_local = is_local
        self._cells: dict[tuple[str, frozenset[tuple[str, str]]], EventCell] = {}
        self._sample_cells: dict[tuple[str, str], EventCell] = {}
        self._cells_without_procedure: dict[str, EventCell | None] = {}  # by event

    @cached_property
    def _programs_digest(self) -> str:
        """A digest of the server programs, so that a resumed assessment takes over no run of another build."""
        return driver_of(self.baseline.plan).programs_digest(self.baseline.plan)

    def cells(self, variant: Variant) -> list[EventCell]:
        """Return a cell for each selected event on the cluster `variant`. A cell pairs an event with one set of
        settings, and has the plan that runs it."""
        return [self.cell(event, variant) for event in self.events]

    def cell(self, event: Event, variant: Variant) -> EventCell:
        """Return the cell for an event on the cluster `variant`: the plan that runs it, and the key of its runs.

        Variants with equal changes of settings get the same cell, so that no plan runs twice.
        """
        key = (event.name, frozenset(variant.changes.items()))
        if key not in self._cells:
            self._cells[key] = self._new_cell(event.after(variant.changes), variant)
        return self._cells[key]

    def prepare(self, options: RunOptions) -> None:
        """Set up the search for advice, and decide which events run one after the other on the same cluster instead of
        on a new one each. Call it once the events are selected.

        Such sharing saves starts of servers, so it is used only if the events do not all fit on the machine at once.
        """
        self._options = options
        runnable = [cell.event for cell in self.cells(self.baseline) if cell.plan is not None]
        if options.with_advice:
            self.advice = AdviceRuns(self, runnable, is_thorough=options.is_thorough)
        has_built_mistake = bool(self.baseline.plan.cluster.node_values)  # its effect would outlast its event
        may_share = not options.is_thorough and not has_built_mistake
        if may_share and len(runnable) > runs_at_once(self.baseline, options.cpus):
            clusters = shared_clusters(self.baseline, runnable)
            self.shared = [cluster for cluster in clusters if self.cell(cluster.event, self.baseline).plan is not None]

    def resume(self, runs: TableRuns) -> None:
        """Restore which events an earlier, interrupted call ran together on one cluster. Its runs then still count,
        although the present options might group the events differently."""
        for name in runs.earlier_scenarios():
            possible = [event for event in self._sharable if self.cell(event, self.baseline).plan is not None]
            earlier = parse_shared_cluster(name, possible, self.baseline.target)
            if earlier is not None and runs.of(self.cell(earlier.event, self.baseline).cell):
                others = [cluster for cluster in self.shared if cluster.own_ids.keys().isdisjoint(earlier.own_ids)]
                self.shared = [earlier, *others]

    def row_runs(self, cell: EventCell, runs: TableRuns) -> RowRuns:
        """Return the runs that count for the result of a cell (an event with some settings). With the user's settings,
        they may include a run on a cluster that the event shares with others."""
        without_procedure = self._cell_without_procedure(cell)
        unshared = RowRuns(runs, cell, self._sample_cell, self._gate.downtime_s, without_procedure=without_procedure)
        cluster = next((cluster for cluster in self.shared if cell.event.name in cluster.own_ids), None)
        if cluster is None or cell.variant is not self.baseline:
            return unshared
        sharing = [self.cell(event, self.baseline) for event in self._sharable if event.name in cluster.own_ids]
        return replace(unshared, shared=self.cell(cluster.event, self.baseline), sharing=sharing)

    def _cell_without_procedure(self, cell: EventCell) -> EventCell | None:
        """Return the event of `cell` in the form in which operators skip the vendor's procedure for bringing back an
        old leader. Its run shows what that procedure is needed for.

        Return None unless `cell` has the user's own settings, and the system guarantees that nothing is lost with the
        procedure.
        """
        event = cell.event
        if cell.variant is not self.baseline or event.without_procedure is None or cell.plan is None:
            return None
        if event.name not in self._cells_without_procedure:
            claims = self.baseline.claims
            procedure_protects = claims.return_procedure is not None and event.is_promised(claims)
            skipping = self._new_cell(event.without_procedure, self.baseline) if procedure_protects else None
            self._cells_without_procedure[event.name] = skipping
        return self._cells_without_procedure[event.name]

    def _sample_cell(self, original: EventCell, run: SampleRun) -> EventCell:
        """Return a copy of `original`, an event with one set of settings, for a further `run` that measures its
        downtime again. The copy has a key, a seed and a plan file of its own, and is cached."""
        key = original.further_run_key(run.name)
        if key not in self._sample_cells:
            planned = self._new_cell(run.event(original.event), original.variant)
            scenario, configuration = key
            seed = SAMPLE_SEED + run.number
            cell = replace(planned.cell, scenario=scenario, configuration=configuration, seed=seed, more_runs=0)
            file = original.file and original.file.with_stem(f"{original.file.stem}-{run.name}")
            self._sample_cells[key] = replace(planned, event=original.event, cell=cell, file=file)
        return self._sample_cells[key]

    def wanted_cells(self, runs: TableRuns) -> Iterator[tuple[EventCell, EventCell | None]]:
        """Yield each pair of an event and settings (a cell) whose result is known to be needed, first with the user's
        settings and then with advice. With each comes the cell to run next for that result; None if it is complete."""
        for cell in self.cells(self.baseline):
            yield cell, self.row_runs(cell, runs).next_cell()
        yield from self.advice.wanted_cells(runs)

    def expects_attempt_after(self, cell: EventCell) -> bool:
        """Return whether a run with advice will probably have to follow `cell`, an event with one set of settings. That
        is so if those are the user's own settings, and the event will probably lose messages with them."""
        return cell.variant is self.baseline and self.advice.expects_attempt(cell.event)

    def later_work(self) -> Iterator[Work]:
        """Yield the runs that will probably follow once the advice is known, for the estimate of the time left. With
        --thorough, those are all events with the advice, and the runs for the latency."""
        expects_advice = self.advice.is_expected
        if expects_advice and self._options.is_thorough and not self.advice.is_final:
            yield from (Work(cell.expected_s, cell.cell.is_alone) for cell in self.cells(self.baseline))
        if expects_advice and self._options.with_latency_runs:
            yield Work(
                (len(TURNS) - self.latency_runs) * expected_run_s(self.baseline, self.baseline.plan), is_alone=True
            )

    def latency_outcomes(self, variant: Variant, runs: TableRuns) -> list[Outcome]:
        """Return the outcomes of the runs with these settings from which the send latency is estimated. Runs with
        larger messages or a higher rate are left out, unless there are no others."""
        cells = [cell for cell in self._cells.values() if cell.variant.changes == variant.changes]
        cells = [cell for cell in cells if not cell.event.ages_log] or cells  # its messages are larger
        cells = [cell for cell in cells if cell.plan and cell.plan.load.rate <= variant.plan.load.rate] or cells
        return [run.outcome for cell in cells for tried in (cell, cell.alone) for run in runs.of(tried.cell)]

    def single_run_row(self, cell: EventCell, outcome: Outcome, command: str = "") -> Row:
        """Return the result of an event from the `outcome` of one run, judged by --downtime and --accept.

        `cell` has the event and its settings, and `command` repeats the run. The result also has what the audit has
        predicted, and by how much the servers' timers may make the stalls differ between runs.
        """
        row = build_row(cell.event, cell.variant.claims, outcome, command, self._gate.downtime_s)
        row = self.audited.add_forecast(row, cell.event, cell.variant.changes)
        producers_spread_s = timer_spread_s(cell.variant.target)
        consumers_spread_s = max(producers_spread_s, cell.variant.claims.redelivery_s or 0.0)
        spread_s = {PRODUCERS: producers_spread_s, CONSUMERS: consumers_spread_s}
        return replace(
            row,
            measured=replace(row.measured, timer_spread_s=spread_s),
            policy=replace(row.policy, is_accepted=self._gate.accepts(cell.event)),
        )

    def _new_cell(self, event: Event, variant: Variant) -> EventCell:
        """Build the record (the cell) for running an event on the cluster `variant`, with its plan and the name of its
        plan file. If the event cannot be tried, the record has no plan, and `cell.obstacle` says why."""
        settings = ", ".join(f"{key}={value}" for key, value in sorted(variant.changes.items()))
        cell = self._batch_cell(event, variant, column=f"{self.name} with {settings}" if settings else self.name)
        try:
            plan = _plan_for_this_machine(event, variant) if self._is_local else variant.event_plan(event)
        except NotApplicableError as error:
            return EventCell(event, variant, replace(cell, obstacle=str(error)), is_applicable=False)
        except OnlyIfNamedError as error:
            return EventCell(event, variant, replace(cell, obstacle=str(error)), is_left_out=True)
        except PlanError as error:  # the event can happen to this cluster, so its row must not pass the gate
            return EventCell(event, variant, replace(cell, obstacle=f"The lab cannot do this to this cluster: {error}"))
        except SetupError as error:
            return EventCell(event, variant, replace(cell, obstacle=str(error)))
        suffix = f"-{_digest(settings)[:6]}" if settings else ""
        file = self._folder / f"{event.name}{suffix}.toml"
        fingerprint = _digest(write_plan(plan) + self._programs_digest)
        return EventCell(event, variant, replace(cell, fingerprint=fingerprint), plan, file)

    def _batch_cell(self, event: Event, variant: Variant, column: str) -> Cell:
        """Return what the batch needs to schedule the runs of an event: their key, what they need of the machine, and
        how often a run without a result is repeated. `column` names the cluster with its settings."""
        claims = variant.claims
        # then every run finds an empty queue, and a repetition cannot help
        is_queue_emptied = claims.consuming_removes and claims.to_acknowledge_late and not claims.pops_singly
        repeats = 0 if is_queue_emptied and event.victim is not Victim.CONSUMER else event.repeats
        only_tests_for_loss = bool(variant.changes) and not self._options.is_thorough
        return Cell(
            scenario=event.name,
            text=event.title,
            configuration=column,
            expected=None,
            seed=SEED,
            rate=variant.plan.load.rate,
            more_runs=repeats,
            demand=run_demand(variant),
            cluster=f"{self.name}: {variant.checked.topology.size_text()}",
            is_alone=needs_all_cpus(variant, event, self._options.cpus) and not only_tests_for_loss,
            alone_through=Phase.FAULTS,
        )

    def final_row(self, cell: EventCell, runs: TableRuns) -> Row:
        """Return the result of a cell (an event with some settings) from all its runs that have ended. It has the
        verdict of the worst run, and the longest downtimes of all."""
        row_runs = self.row_runs(cell, runs)
        ended = row_runs.worst_first()
        if not ended:
            return self._row_without_run(cell)
        rows_by_run = {id(run): self._annotated_row(cell, run) for run in ended}
        worst, *others = rows_by_run.values()
        decided = [rows_by_run[id(run)] for run in ended if run.has_result]
        sampled_s = tuple(longest_down_s(rows_by_run[id(run)]) for run in row_runs.all_runs if run.is_sample)
        row = merge_downtimes(merge_rows(worst, others), decided)
        row = replace(row, measured=replace(row.measured, sampled_down_s=sampled_s))
        if cell.event.without_procedure and (procedure := cell.variant.claims.return_procedure):
            row = replace(row, without_procedure=result_without_procedure(procedure, row_runs.run_without_procedure()))
        return require_samples(row, row_runs.missing_samples())

    def _row_without_run(self, cell: EventCell) -> Row:
        """Return the result of an event that has no run, because it cannot be tried or the assessment was
        interrupted."""
        row = untried_row(cell.event, cell.cell.obstacle or INTERRUPTED, is_applicable=cell.is_applicable)
        if not cell.cell.obstacle:  # its run may yet lose messages, which count for most events
            row = replace(row, policy=replace(row.policy, gates_only_loss=False))
        if cell.is_applicable:
            row = self.audited.add_forecast(row, cell.event, cell.variant.changes)
        return replace(
            row, policy=replace(row.policy, is_accepted=self._gate.accepts(cell.event), is_left_out=cell.is_left_out)
        )

    def _annotated_row(self, cell: EventCell, row_run: RowRun) -> Row:
        """Return the result of one run of an event, with notes on how the lab has set that run up."""
        outcome = row_run.run.outcome
        row = self.single_run_row(cell, outcome, row_run.command)
        notes = [*row.notes, *cell.event.setup_notes(cell.variant.target), *row_run.notes]
        if cell.plan is not None:
            notes += _load_notes(cell.plan, usual_rate=cell.variant.plan.load.rate)
        downtime_includes_start = (
            row.measured.needs_promotion or cell.event.victim is Victim.ALL_BROKERS or row.measured.stalls
        )
        if downtime_includes_start and outcome.ran and (start_note := advisor_of(self.baseline.plan).start_note):
            notes.append(start_note)
        return replace(row, notes=tuple(notes), is_resumed=row_run.is_resumed, shared_with=row_run.shared_with)


def _load_notes(plan: Plan, *, usual_rate: int) -> Iterator[str]:
    """Yield a sentence for each way in which the load of an event's plan differs from that of the other events."""
    rate = plan.load.rate
    if rate < usual_rate:
        reason = "it has a single consumer" if plan.load.consumers == 1 else "one consumer must keep up alone"
        yield f"This event had only {rate} sends a second, since {reason}."
    elif rate > usual_rate:
        yield f"This event needs more load, and had {rate} sends a second."
    if plan.aging.until == ROLLED_FILE:
        size = f"{plan.load.message_bytes:,} bytes"
        yield f"To age the store, this event had small log files and messages of {size}."


def _plan_for_this_machine(event: Event, variant: Variant) -> Plan:
    """Return the plan of an event in a form that this machine can run.

    If the machine cannot delay the servers' fsyncs before a power cut, the plan omits that delay. Such a run can still
    show a loss, but cannot confirm that there is none, so it is refused if the settings guarantee to survive the event.
    Raises SetupError, NotApplicableError and PlanError.
    """
    plan = variant.event_plan(event)
    try:
        refuse_lacking(plan)
    except SetupError:
        if event.is_promised(variant.claims):
            raise
        plan = variant.event_plan(event, holds_fsyncs=False)
        refuse_lacking(plan)
    return plan


def _digest(text: str) -> str:
    """Return a short hash of a text, for file names and fingerprints."""
    return hashlib.sha256(text.encode()).hexdigest()[:16]
