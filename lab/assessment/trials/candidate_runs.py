"""The runs of one candidate: the cells of its events and of its advice, and the `Candidate` that follows."""

import hashlib
import math
import os
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from pathlib import Path
from typing import Any, Final

from checkers.remedy import MODE, ChangeKind, Remedy, combined, is_of_topology, topology_step
from checkers.text.formatting import sentence
from lab.assessment.audited_rows import AuditedRows
from lab.assessment.cluster_variant import SEED, Changes, Variant, users_variant
from lab.assessment.result import (
    CONSUMERS,
    NOT_TRIED,
    PRODUCERS,
    VALID,
    AdviceStep,
    Candidate,
    Change,
    ExpectedCost,
    Goal,
    Row,
)
from lab.assessment.trials.advice_runs import COST_OF_COPIES, COST_OF_DISK, AdviceRuns
from lab.assessment.trials.costs import Work, demand_of, expected_s, needs_all_cpus, runs_at_once
from lab.assessment.trials.event_cells import EventCell
from lab.assessment.trials.latency_cost import TURNS, LatencyCost
from lab.assessment.trials.native_lines import native_hunks
from lab.assessment.trials.row_runs import RowRun, RowRuns
from lab.assessment.trials.rows import row_of, row_of_runs, untried_row
from lab.assessment.trials.sample_cells import SampleRun
from lab.assessment.trials.samples import longest_down_s, with_longest_downtimes, with_missing_samples
from lab.assessment.trials.shared_clusters import SharedCluster, shared_cluster_named, shared_clusters
from lab.assessment.trials.skipped_procedure import without_procedure
from lab.assessment.trials.worsening import expected_cost, worsenings_of
from lab.batch.suite import TableRuns
from lab.batch.suite_cells import Cell
from lab.errors import PlanError, SetupError
from lab.events import Event, NotApplicableError, OnlyIfNamedError, Victim, events_of
from lab.events.added_defects import added_defects
from lab.events.claimed_advice import goal_of, stops_sends
from lab.events.exposures import defects_after_advice, exposures_of
from lab.events.known_defects import known_defects_of
from lab.events.timers import timer_spread_s
from lab.finished_runs.outcome import Outcome
from lab.finished_runs.spread import Spread
from lab.plan_checks.machine import refuse_lacking
from lab.plan_checks.upgrade import first_version
from lab.plans.aging_table import ROLLED_FILE
from lab.plans.plan import Plan
from lab.plans.planfile import write_plan
from lab.recording.phases import Phase
from lab.settings.assignments import role_and_key
from lab.systems.config_parsing.configuration import Configuration, Location
from lab.systems.registry import product_named, product_of

INTERRUPTED: Final = "The assessment ended before this event."
SAMPLE_SEED: Final = SEED + 100
"""The seeds of further samples follow this one, so that they differ from those of a row's first runs."""
SKIPPED: Final = "Not run with the advice; --thorough runs it."


@dataclass(frozen=True, slots=True)
class Gate:
    """What decides the exit code besides the verdicts: the longest allowed stall, and the excused events."""

    downtime_s: float | None = None
    accepted: Collection[str] = ()

    def accepts(self, event: Event) -> bool:
        """Return whether the row of an event does not count."""
        return event.name in self.accepted or event.accepted_with in self.accepted


@dataclass(frozen=True, slots=True)
class Method:
    """Which runs a candidate gets."""

    with_advice: bool = True
    with_latency_runs: bool = False
    is_thorough: bool = False
    cpus: float = math.inf  # of this machine, if its load decides how many runs go on
    with_skipped_procedures: bool = False  # repeat an event without the manual's procedure, which shows a known defect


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
        self.name = name
        self.users, self.configuration = users_variant(configuration, load, is_upgraded=bool(upgrade_to))
        upgrade = (first_version(self.users.plan, upgrade_to), upgrade_to) if upgrade_to else None
        given = {**configuration.tables, "load": {**configuration.tables.get("load", {}), **load}}
        self._as_given = Variant(given, origins=configuration.value_origins)
        self._audited = AuditedRows(configuration, self._as_given.plan)
        self.events: Sequence[Event] = events_of(self.users.target, upgrade, self._audited.subject)
        self._sharable = [event for event in self.events if event.may_share_cluster]  # also those that --only omits
        self._showing_cost = [event for event in self.events if event.name in (*COST_OF_DISK, *COST_OF_COPIES)]
        self.advice = AdviceRuns(self, ())
        self.step_costs: dict[Goal, LatencyCost] = {}
        self.latency: tuple[Spread, ...] = ()
        self.latency_runs = 0  # those without faults that have begun
        self.shared: list[SharedCluster] = []
        self._method = Method()
        self._upgrade_to = upgrade_to or ""
        self._folder = folder
        self._gate = gate
        self._is_local = is_local
        self._notes = [*product_of(self.users.plan).assessment_notes(self.users.plan)]
        self._cells: dict[tuple[str, frozenset[tuple[str, str]]], EventCell] = {}
        self._sample_cells: dict[tuple[str, str], EventCell] = {}
        self._cells_without_procedure: dict[str, EventCell | None] = {}  # by event

    @cached_property
    def _programs_digest(self) -> str:
        return product_of(self.users.plan).programs_digest(self.users.plan)

    def cells(self, variant: Variant) -> list[EventCell]:
        """Return the cells of all events."""
        return [self.cell(event, variant) for event in self.events]

    def cell(self, event: Event, variant: Variant) -> EventCell:
        """Return the cell of an event. Equal changes have the same cell, so that no plan runs twice."""
        key = (event.name, frozenset(variant.changes.items()))
        if key not in self._cells:
            self._cells[key] = self._new_cell(event.after(variant.changes), variant)
        return self._cells[key]

    def prepare(self, method: Method) -> None:
        """Decide how the events are tried, once they are selected."""
        self._method = method
        tried = [cell.event for cell in self.cells(self.users) if cell.plan is not None]
        if method.with_advice:
            self.advice = AdviceRuns(self, tried, is_thorough=method.is_thorough)
        may_share = not method.is_thorough and not self.users.plan.cluster.node_values  # a mistake outlasts its event
        if may_share and len(tried) > runs_at_once(self.users, method.cpus):
            clusters = shared_clusters(self.users, tried)
            self.shared = [each for each in clusters if self.cell(each.event, self.users).plan is not None]

    def resume(self, runs: TableRuns) -> None:
        """Keep the shared clusters on which an earlier call has run, though other options would group events anew."""
        for name in runs.earlier_scenarios():
            possible = [event for event in self._sharable if self.cell(event, self.users).plan is not None]
            earlier = shared_cluster_named(name, possible, self.users.target)
            if earlier is not None and runs.of(self.cell(earlier.event, self.users).cell):
                others = [each for each in self.shared if each.own_ids.keys().isdisjoint(earlier.own_ids)]
                self.shared = [earlier, *others]

    def runs_of(self, cell: EventCell, runs: TableRuns) -> RowRuns:
        """Return the runs of a cell's row."""
        skipping = self._cell_without_procedure(cell)
        unshared = RowRuns(runs, cell, self._sample_cell, self._gate.downtime_s, without_procedure=skipping)
        for cluster in self.shared if cell.variant is self.users else ():
            if cell.event.name in cluster.own_ids:
                selected = {event.name for event in self.events}
                selected_first = sorted(self._sharable, key=lambda event: event.name not in selected)
                sharing = [self.cell(event, self.users) for event in selected_first if event.name in cluster.own_ids]
                return replace(unshared, shared=self.cell(cluster.event, self.users), sharing=sharing)
        return unshared

    def _cell_without_procedure(self, own: EventCell) -> EventCell | None:
        """Return the cell that shows what the procedure of an event is needed for. Only the user's cluster has one, and
        only if the procedure is promised to avoid a loss."""
        event, claims = own.event, self.users.claims
        if own.variant is not self.users or event.without_procedure is None or own.plan is None:
            return None
        if not self._method.with_skipped_procedures:
            return None
        if event.name not in self._cells_without_procedure:
            is_telling = claims.return_procedure is not None and event.is_promised(claims)
            cell = self._new_cell(event.without_procedure, self.users) if is_telling else None
            self._cells_without_procedure[event.name] = cell
        return self._cells_without_procedure[event.name]

    def _sample_cell(self, own: EventCell, run: SampleRun) -> EventCell:
        """Return the cell of a run that takes further samples for the row of a cell."""
        key = own.key_of_further(run.name)
        if key not in self._sample_cells:
            planned = self._new_cell(run.event(own.event), own.variant)
            scenario, configuration = key
            seed = SAMPLE_SEED + run.number
            cell = replace(planned.cell, scenario=scenario, configuration=configuration, seed=seed, more_runs=0)
            file = own.file and own.file.with_stem(f"{own.file.stem}-{run.name}")
            self._sample_cells[key] = replace(planned, event=own.event, cell=cell, file=file)
        return self._sample_cells[key]

    def wanted(self, runs: TableRuns) -> Iterator[tuple[EventCell, EventCell | None]]:
        """Yield the cell of each row that is known to be needed, with the cell whose next run it waits for, if any."""
        for cell in self.cells(self.users):
            yield cell, self.runs_of(cell, runs).needed()
        yield from self.advice.wanted(runs)

    def expects_trial_after(self, cell: EventCell) -> bool:
        """Return whether a run with advice will probably have to wait for a run of this cell."""
        return cell.variant is self.users and self.advice.expects_trial_of(cell.event)

    def later_work(self) -> Iterator[Work]:
        """Yield what will probably follow when all the advice is known."""
        expects_advice = self.advice.is_expected
        if expects_advice and self._method.is_thorough and not self.advice.is_final:
            yield from (Work(cell.expected_s, cell.cell.is_alone) for cell in self.cells(self.users))
        if expects_advice and self._method.with_latency_runs:
            yield Work((len(TURNS) - self.latency_runs) * expected_s(self.users, self.users.plan), is_alone=True)

    def outcomes_of(self, variant: Variant, runs: TableRuns) -> list[Outcome]:
        """Return the outcomes of all runs with these settings, if possible without those under a higher load."""
        cells = [cell for cell in self._cells.values() if cell.variant.changes == variant.changes]
        cells = [cell for cell in cells if not cell.event.ages_log] or cells  # its messages are larger
        cells = [cell for cell in cells if cell.plan and cell.plan.load.rate <= variant.plan.load.rate] or cells
        return [run.outcome for cell in cells for each in (cell, cell.alone) for run in runs.of(each.cell)]

    def row(self, cell: EventCell, outcome: Outcome, command: str = "") -> Row:
        """Return the row of one run of a cell."""
        row = row_of(cell.event, cell.variant.claims, outcome, command, self._gate.downtime_s)
        row = self._audited.row(row, cell.event, cell.variant.changes)
        of_producers_s = timer_spread_s(cell.variant.target)
        of_consumers_s = max(of_producers_s, cell.variant.claims.redelivery_s or 0.0)
        spread_s = {PRODUCERS: of_producers_s, CONSUMERS: of_consumers_s}
        return replace(row, is_accepted=self._gate.accepts(cell.event), timer_spread_s=spread_s)

    def result(self, runs: TableRuns) -> Candidate:
        """Return the candidate with all runs that have ended."""
        users, plan = self.users, self.users.plan
        rows = [self._row_with_advice(cell, runs) for cell in self.cells(users)]
        steps = [self._step(goal, rows, runs) for goal in self.advice.steps]
        in_turn = [step for step in steps if step.goal is not Goal.SERVERS_ALONE]
        advised_rows = _with_last_step(in_turn)
        changes: Changes = {} if self.advice.advised is None else self.advice.advised.changes
        title, version = _title_and_version(plan)
        notes = [*users.claims.caveats, *self._notes, self.advice.conflict]
        candidate = Candidate(
            self.configuration,
            self.name,
            plan.cluster.system,
            title,
            version,
            ", ".join(filter(None, (plan.cluster.mode, users.checked.topology.size_text()))),
            tuple(rows),
            tuple(self._change(key, value) for key, value in changes.items() if not is_of_topology(key)),
            tuple(advised_rows),
            worsenings_of(rows, advised_rows),
            in_turn[-1].latency_cost if in_turn else None,
            tuple(filter(None, notes)),
            product_of(plan).server_system(plan),
            self._upgrade_to,
            self.latency,
            plan.cluster.mode or "",
            is_deprecated=product_of(plan).is_deprecated(plan),
            advice_needs_all_replicas=any(step.stops_sends for step in in_turn),
            steps=tuple(sorted((*steps, *self._untried_steps(rows)), key=lambda step: [*Goal].index(step.goal))),
            topology=tuple(self._change(key, value) for key, value in changes.items() if is_of_topology(key)),
            compared_modes=self._compared_modes(),
            replicas=users.claims.replicas,
            groups=max(1, len(plan.cluster.nodes)),
            roles=users.checked.topology.role_counts,
            exposures=exposures_of(self._as_given, changes, self._upgrade_to),
            known_defects=known_defects_of([self._as_given]),
            added_by_modes={
                mode: added_defects(plan, Remedy(topology={MODE: mode})) for mode in self._compared_modes()
            },
            mode_choice=product_named(product_of(plan).server_system(plan)).mode_choice(),
        )
        return self._audited.candidate(candidate)

    def _step(self, goal: Goal, users_rows: Sequence[Row], runs: TableRuns) -> AdviceStep:
        variant, first = self.advice.steps[goal], self.advice.steps.get(Goal.ONE_NODE)
        earlier = first.changes if first is not None and goal is Goal.POWER_CUT else {}
        own = {key: value for key, value in variant.changes.items() if earlier.get(key) != value}
        cells = zip(self.cells(variant), users_rows, strict=True)
        rows = [self._advised_row(goal, cell, before, runs) for cell, before in cells]
        meant_for = [event.after(variant.changes) for event in self.events if event.name in self.advice.meant_for(goal)]
        unpromised = tuple(event.name for event in meant_for if not event.is_promised(variant.claims))
        return AdviceStep(
            goal,
            tuple(self._change(key, own[key]) for key in sorted(own, key=lambda key: not is_of_topology(key))),
            tuple(rows),
            worsenings_of(users_rows, rows),
            self.step_costs.get(goal),
            unpromised,
            limit=variant.claims.outlook.limit if unpromised and goal is Goal.ONE_NODE else "",
            stops_sends=variant.claims.replicas > 1 and stops_sends(variant.claims),
            needs_application=tuple(self.advice.needed_in_application(own)),
            defects=defects_after_advice(first if first and earlier else self.users, variant, self._upgrade_to),
            expected_costs=tuple(self._expected_costs(first if first and earlier else self.users, variant, rows)),
        )

    def _expected_costs(self, before: Variant, advised: Variant, rows: Sequence[Row]) -> Iterator[ExpectedCost]:
        """Yield the forecast costs of a step in the events that would show them, but have no run with it."""
        tried = {row.event for row in rows if row.verdict != NOT_TRIED}
        for event in (event for event in self._showing_cost if event.name not in tried):
            cost = expected_cost(event, before.claims, advised.claims)
            if cost is not None and self.cell(event, advised).is_applicable:
                yield cost

    def _untried_steps(self, rows: Sequence[Row]) -> Iterator[AdviceStep]:
        """Yield the steps that have no run, since only an edit of the user's compose file makes their changes."""
        earlier: Changes = {}
        for goal in (goal for goal in (Goal.ONE_NODE, Goal.POWER_CUT) if goal not in self.advice.steps):
            of_rows = (row.advice for event, row in zip(self.events, rows, strict=True) if goal_of(event) is goal)
            changes = combined(advice.remedy for advice in of_rows if advice).changes
            own = {key: value for key, value in changes.items() if key not in earlier}
            if own.keys() & self.users.claims.edits.keys():
                yield AdviceStep(goal, tuple(self._change(key, value) for key, value in own.items()))
                earlier = own

    def _compared_modes(self) -> tuple[str, ...]:
        own = product_of(self.users.plan).mode(self.users.plan)
        others = [remedy.topology[MODE] for remedy in self.users.claims.outlook.alternatives if MODE in remedy.topology]
        return tuple(dict.fromkeys((own.name, *others))) if own and others else ()

    def _new_cell(self, event: Event, variant: Variant) -> EventCell:
        settings = ", ".join(f"{key}={value}" for key, value in sorted(variant.changes.items()))
        column = f"{self.name} with {settings}" if settings else self.name
        claims = variant.claims
        is_emptied = claims.consuming_removes and claims.to_acknowledge_late and not claims.pops_singly  # in every run
        repeats = 0 if is_emptied and event.victim is not Victim.CONSUMER else event.repeats
        cell = Cell(event.name, event.title, column, None, SEED, variant.plan.load.rate, more_runs=repeats)
        cluster = f"{self.name}: {variant.checked.topology.size_text()}"
        only_tests_for_loss = bool(variant.changes) and not self._method.is_thorough
        is_alone = needs_all_cpus(variant, event, self._method.cpus) and not only_tests_for_loss
        cell = replace(cell, demand=demand_of(variant), cluster=cluster, is_alone=is_alone, alone_through=Phase.FAULTS)
        try:
            plan = _plan_for_this_machine(event, variant) if self._is_local else variant.plan_of(event)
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

    def final_row(self, cell: EventCell, runs: TableRuns) -> Row:
        """Return the row of a cell, from all its runs that have ended."""
        row_runs = self.runs_of(cell, runs)
        if found := row_runs.worst_first():
            rows = {id(each): self._row_of_run(cell, each) for each in found}
            chosen, *others = rows.values()
            decided = [rows[id(each)] for each in found if each.has_result]
            sampled_s = tuple(longest_down_s(rows[id(each)]) for each in row_runs.in_order if each.is_sample)
            row = replace(with_longest_downtimes(row_of_runs(chosen, others), decided), sampled_down_s=sampled_s)
            if cell.event.without_procedure and (procedure := cell.variant.claims.return_procedure):
                row = replace(row, without_procedure=without_procedure(procedure, row_runs.run_without_procedure()))
            return with_missing_samples(row, row_runs.missing_samples())
        row = untried_row(cell.event, cell.cell.obstacle or INTERRUPTED, is_applicable=cell.is_applicable)
        if not cell.cell.obstacle:  # its run may yet lose messages, which count for most events
            row = replace(row, gates_only_loss=False)
        if cell.is_applicable:
            row = self._audited.row(row, cell.event, cell.variant.changes)
        return replace(row, is_accepted=self._gate.accepts(cell.event), is_left_out=cell.is_left_out)

    def _row_of_run(self, cell: EventCell, found: RowRun) -> Row:
        row = self.row(cell, found.run.outcome, found.command)
        notes = [*row.notes, *cell.event.setup_notes(cell.variant.target), *found.notes]
        if cell.plan is not None and cell.plan.load.rate < cell.variant.plan.load.rate:
            reason = "it has a single consumer" if cell.plan.load.consumers == 1 else "one consumer must keep up alone"
            notes.append(f"This event had only {cell.plan.load.rate} sends a second, since {reason}.")
        elif cell.plan is not None and cell.plan.load.rate > cell.variant.plan.load.rate:
            notes.append(f"This event needs more load, and had {cell.plan.load.rate} sends a second.")
        if cell.plan is not None and cell.plan.aging.until == ROLLED_FILE:
            size = f"{cell.plan.load.message_bytes:,} bytes"
            notes.append(f"To age the store, this event had small log files and messages of {size}.")
        includes_start = row.needs_promotion or cell.event.victim is Victim.ALL_BROKERS or row.stalls
        if includes_start and found.run.outcome.ran:
            notes += filter(None, [product_of(self.users.plan).start_note])
        return replace(row, notes=tuple(notes), is_resumed=found.is_resumed, shared_with=found.shared_with)

    def _advised_row(self, goal: Goal, cell: EventCell, users: Row, runs: TableRuns) -> Row:
        """A row that is skipped counts as promised only if its run with the user's settings speaks for that, too."""
        row = replace(self.final_row(cell, runs), step=goal)
        if cell.plan is None or self.advice.is_run_with(goal, cell.event) or row.verdict != NOT_TRIED:
            return row
        is_kept = users.verdict == VALID and (users.is_promised or not cell.event.is_promised(self.users.claims))
        is_doubted = row.contradicted_by or (row.forecast and row.forecast.loss)
        is_kept = is_kept and cell.variant.plan.cluster.mode == self.users.plan.cluster.mode
        is_promised = bool(is_kept) and cell.event.is_promised(cell.variant.claims) and not is_doubted
        return replace(row, reason=SKIPPED, is_skipped=True, is_promised=is_promised)

    def _row_with_advice(self, cell: EventCell, runs: TableRuns) -> Row:
        search = self.advice.searches.get(cell.event.name)
        return replace(self.final_row(cell, runs), advice=None if search is None else search.advice(self._change))

    def _locations(self, key: str) -> tuple[Location, ...]:
        """Return where the user's files have a setting, under this key or else under another one."""
        origins, name_of = self.configuration.origins, self.users.checked.settings.declared.name_of
        of_other_keys = (found for other, found in origins.items() if name_of(role_and_key(other)[1]) == name_of(key))
        return tuple(origins.get(key) or dict.fromkeys(location for found in of_other_keys for location in found))

    def _change(self, setting: str, value: str) -> Change:
        kind, current = self.users.kind_of(setting), self.users.given_value(setting)
        if kind is ChangeKind.TOPOLOGY:
            has_groups = len((self.advice.advised or self.users).plan.cluster.nodes) > 1
            edit = topology_step(setting, value, current, has_groups=has_groups)
            needs = sentence(self.users.needs_of_clients(setting, value))
            return Change(setting, value, current, edit=edit, kind=kind, has_groups=has_groups, needs_of_clients=needs)
        claims, places = self.users.claims, self._locations(setting)
        edit, vendor = claims.edits.get(setting, ""), claims.vendor_advice.get(setting, "")
        hunks = native_hunks(self.configuration, self.users.plan, self.users.checked.settings, setting, value)
        return Change(setting, value, current, places, edit, vendor, kind, hunks=hunks)


def _with_last_step(steps: Sequence[AdviceStep]) -> list[Row]:
    """Return the row of each event with the last of these steps that it was run with."""
    by_event = zip(*(step.rows for step in reversed(steps)), strict=True)
    return [next((row for row in rows if not row.is_skipped), rows[0]) for rows in by_event]


def _title_and_version(plan: Plan) -> tuple[str, str]:
    product = product_of(plan)
    file = product.system_file(plan)
    title = product.title(plan) if file is None else file.title or os.path.basename(plan.cluster.system)
    return title, product.version(plan)


def _plan_for_this_machine(event: Event, variant: Variant) -> Plan:
    """Return the plan of an event. Raises what `Variant.plan_of` raises, and SetupError if it cannot run here.

    A power cut without held fsyncs can still show a loss, but cannot confirm a promise.
    """
    plan = variant.plan_of(event)
    try:
        refuse_lacking(plan)
    except SetupError:
        if event.is_promised(variant.claims):
            raise
        plan = variant.plan_of(event, holds_fsyncs=False)
        refuse_lacking(plan)
    return plan


def _digest(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()[:16]
