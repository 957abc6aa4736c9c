"""The runs of one candidate: the cells of its events and of its advice, and the `Candidate` that follows."""

import hashlib
import math
import os
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from pathlib import Path
from typing import Any, Final

from lab.assessment.audited_rows import AuditedRows
from lab.assessment.claimed_advice import claimed_advice
from lab.assessment.events import Event, NotApplicableError, Victim, events_of
from lab.assessment.exposures import exposures_of
from lab.assessment.result import NOT_TRIED, VALID, Candidate, Change, Row
from lab.assessment.trials.advice import AdviceSearch, Trial
from lab.assessment.trials.costs import Work, demand_of, expected_s, needs_all_cpus, runs_at_once
from lab.assessment.trials.event_cells import EventCell
from lab.assessment.trials.latency_cost import TURNS
from lab.assessment.trials.row_runs import RowRun, RowRuns
from lab.assessment.trials.rows import needs_advice, row_of, row_of_runs, untried_row
from lab.assessment.trials.shared_clusters import SharedCluster, shared_cluster_named, shared_clusters
from lab.assessment.trials.worsening import new_copies_text, what_got_worse
from lab.assessment.variant import SEED, Changes, Variant, users_variant
from lab.batch.suite import TableRuns
from lab.batch.suite_cells import Cell
from lab.errors import PlanError, SetupError
from lab.plan_checks.machine import refuse_lacking
from lab.plan_checks.upgrade import first_version
from lab.plans.plan import Plan
from lab.plans.planfile import write_plan
from lab.settings.assignments import role_and_key
from lab.stored.outcome import Outcome
from lab.stored.spread import Spread
from lab.systems.configuration import Configuration, Location
from lab.systems.registry import product_of

INTERRUPTED: Final = "The assessment ended before this event."
SKIPPED: Final = "Not run with the advice; --thorough runs it."
ALWAYS_ADVISED: Final = "kill-leader"
"""It is run with the advice even if it has lost nothing, to show what the advice costs in the commonest failure."""


@dataclass(frozen=True, slots=True)
class Gate:
    """What decides the exit code besides the verdicts: the longest allowed standstill, and the excused events."""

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
        self.searches: dict[str, AdviceSearch] = {}
        self.advised: Variant | None = None
        self.latency_cost: Any = None
        self.latency: tuple[Spread, ...] = ()
        self.latency_runs = 0  # those without faults that have begun
        self.shared: list[SharedCluster] = []
        self._method = Method()
        self._claimed: Changes = {}
        self._trials: dict[str, EventCell] = {}  # by event: the cell that its search waits for
        self._is_table_complete = False
        self._conflict = ""
        self._upgrade_to = upgrade_to or ""
        self._folder = folder
        self._gate = gate
        self._is_local = is_local
        self._notes = [*product_of(self.users.plan).assessment_notes(self.users.plan)]
        self._cells: dict[tuple[str, frozenset[tuple[str, str]]], EventCell] = {}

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
            self._cells[key] = self._new_cell(event, variant)
        return self._cells[key]

    def prepare(self, method: Method) -> None:
        """Decide how the events are tried, once they are selected."""
        self._method = method
        tried = [cell.event for cell in self.cells(self.users) if cell.plan is not None]
        if method.with_advice:
            self._claimed = claimed_advice(self.users, tried)
        if not method.is_thorough and len(tried) > runs_at_once(self.users, method.cpus):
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
        for cluster in self.shared if cell.variant is self.users else ():
            if cell.event.name in cluster.own_ids:
                selected = {event.name for event in self.events}
                selected_first = sorted(self._sharable, key=lambda event: event.name not in selected)
                sharing = [self.cell(event, self.users) for event in selected_first if event.name in cluster.own_ids]
                return RowRuns(runs, cell, self.cell(cluster.event, self.users), sharing)
        return RowRuns(runs, cell)

    def advance(self, runs: TableRuns) -> None:
        """Take in the runs that have ended: begin a search for each row that has lost, and let the searches go on."""
        if not self._method.with_advice:
            return
        claimed = None if self._method.is_thorough else self._claimed
        self._is_table_complete = True
        for cell in self.cells(self.users):
            row = self.runs_of(cell, runs)
            if row.needed_for_verdict() is not None:
                self._is_table_complete = False
            elif cell.event.name not in self.searches and (trial := row.trial()) and needs_advice(trial.outcome):
                self.searches[cell.event.name] = AdviceSearch(cell.event, self.users, trial.outcome, claimed)
        trials = (self._next_trial(search, runs) for search in self.searches.values())
        self._trials = {cell.event.name: cell for cell in trials if cell is not None}
        self._combine_advice()

    def wanted(self, runs: TableRuns) -> Iterator[tuple[EventCell, EventCell | None]]:
        """Yield the cell of each row that is known to be needed, with the cell whose next run it waits for, if any."""
        for cell in self.cells(self.users):
            yield cell, self.runs_of(cell, runs).needed()
        for event in self.events:
            if self.advised is not None and self._is_advice_final and self._is_tried_again(event):
                yield (cell := self.cell(event, self.advised)), self.runs_of(cell, runs).needed()
            elif (early := self._early_cell(event)) is not None:
                yield early, self.runs_of(early, runs).needed_for_verdict()

    def expects_trial_after(self, cell: EventCell) -> bool:
        """Return whether a run with advice will probably have to wait for a run of this cell."""
        is_open = cell.variant is self.users and cell.event.name not in self.searches
        return is_open and bool(self._claimed) and not cell.event.is_promised(self.users.claims)

    def later_work(self) -> Iterator[Work]:
        """Yield what will probably follow when all the advice is known."""
        expects_advice = bool(self.advised) if self._is_advice_final else bool(self._claimed or self.searches)
        if expects_advice and self._method.is_thorough and not self._is_advice_final:
            yield from (Work(cell.expected_s, cell.cell.is_alone) for cell in self.cells(self.users))
        if expects_advice and self._method.with_latency_runs:
            yield Work((len(TURNS) - self.latency_runs) * expected_s(self.users, self.users.plan), is_alone=True)

    def outcomes_of(self, variant: Variant, runs: TableRuns) -> list[Outcome]:
        """Return the outcomes of all runs with these settings."""
        cells = [cell for cell in self._cells.values() if cell.variant.changes == variant.changes]
        return [run.outcome for cell in cells for each in (cell, cell.alone) for run in runs.of(each.cell)]

    @property
    def _is_advice_final(self) -> bool:
        return self._is_table_complete and not self._trials

    def _is_tried_again(self, event: Event) -> bool:
        return self._method.is_thorough or event.name in self.searches or event.name == ALWAYS_ADVISED

    def _early_cell(self, event: Event) -> EventCell | None:
        """Return the cell with advice that an event has while other rows may still add to the advice."""
        if event.name in self._trials:
            return self._trials[event.name]
        if (search := self.searches.get(event.name)) is not None:
            return self.cell(event, self.users.changed(search.last_changes)) if search.last_changes else None
        variants = [*(cell.variant for cell in self._trials.values()), *filter(None, [self.advised])]
        claimed = [variant for variant in variants if variant.changes == self._claimed]
        is_early = claimed and event.name == ALWAYS_ADVISED and not self._method.is_thorough
        return self.cell(event, claimed[0]) if is_early else None

    def _next_trial(self, search: AdviceSearch, runs: TableRuns) -> EventCell | None:
        """Give a search its runs that have ended, and return the cell that it waits for; None if it is over."""
        if search.last_changes:  # a repetition of its last trial may have lost messages
            last = self.runs_of(self.cell(search.event, self.users.changed(search.last_changes)), runs)
            search.note(_trial_of(last))
        while (variant := search.next_variant()) is not None:
            row = self.runs_of(self.cell(search.event, variant), runs)
            if row.needed_for_verdict() is not None:
                return row.own
            search.note(_trial_of(row))
        return None

    def _combine_advice(self) -> None:
        """Make `advised` the cluster with the advice of all rows, if there is any."""
        searches = (self.searches[event.name] for event in self.events if event.name in self.searches)
        changes = {key: value for search in searches for key, value in search.changes.items()}
        try:
            self.advised, self._conflict = self.users.changed(changes) if changes else None, ""
        except PlanError as error:
            self.advised, self._conflict = None, f"The advice of the rows cannot be combined: {error}"

    def row(self, cell: EventCell, outcome: Outcome, command: str = "") -> Row:
        """Return the row of one run of a cell."""
        row = row_of(cell.event, cell.variant.claims, outcome, command, self._gate.downtime_s)
        row = self._audited.row(row, cell.event, cell.variant.changes)
        return replace(row, is_accepted=self._gate.accepts(cell.event))

    def result(self, runs: TableRuns) -> Candidate:
        """Return the candidate with all runs that have ended."""
        users, plan = self.users, self.users.plan
        rows = [self._row_with_advice(cell, runs) for cell in self.cells(users)]
        advised = [] if self.advised is None else self.cells(self.advised)
        advised_rows = [self._advised_row(cell, row, runs) for cell, row in zip(advised, rows, strict=False)]
        worse = {before.event: what_got_worse(before, after) for before, after in zip(rows, advised_rows, strict=False)}
        changes: Changes = {} if self.advised is None else self.advised.changes
        title, version = _title_and_version(plan)
        notes = [*users.claims.caveats, *self._notes, self._conflict, new_copies_text(rows, advised_rows)]
        candidate = Candidate(
            self.configuration,
            self.name,
            plan.cluster.system,
            title,
            version,
            ", ".join(filter(None, (plan.cluster.mode, users.checked.topology.size_text()))),
            tuple(rows),
            tuple(self._change(key, value) for key, value in changes.items()),
            tuple(advised_rows),
            {event: worsening for event, worsening in worse.items() if worsening},
            self.latency_cost,
            tuple(filter(None, notes)),
            product_of(plan).server_system(plan),
            self._upgrade_to,
            self.latency,
            plan.cluster.mode or "",
            is_deprecated=product_of(plan).is_deprecated(plan),
            advice_needs_all_replicas=self.advised is not None and self.advised.needs_all_replicas,
            replicas=users.claims.replicas,
            roles=users.checked.topology.role_counts,
            exposures=exposures_of(self._as_given, changes, self._upgrade_to),
        )
        return self._audited.candidate(candidate)

    def _new_cell(self, event: Event, variant: Variant) -> EventCell:
        settings = ", ".join(f"{key}={value}" for key, value in sorted(variant.changes.items()))
        column = f"{self.name} with {settings}" if settings else self.name
        claims = variant.claims
        is_emptied = claims.consuming_removes and claims.to_acknowledge_late and not claims.pops_singly  # in every run
        repeats = 0 if is_emptied and event.victim is not Victim.CONSUMER else event.repeats
        cell = Cell(event.name, event.title, column, None, SEED, variant.plan.load.rate, more_runs=repeats)
        cell = replace(cell, demand=demand_of(variant), is_alone=needs_all_cpus(variant, event, self._method.cpus))
        try:
            plan = _plan_for_this_machine(event, variant) if self._is_local else variant.plan_of(event)
        except NotApplicableError as error:
            return EventCell(event, variant, replace(cell, obstacle=str(error)), is_applicable=False)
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
        if found := self.runs_of(cell, runs).worst_first():
            chosen, *others = (self._row_of_run(cell, each) for each in found)
            return row_of_runs(chosen, others)
        row = untried_row(cell.event, cell.cell.obstacle or INTERRUPTED, is_applicable=cell.is_applicable)
        if cell.is_applicable:
            row = self._audited.row(row, cell.event, cell.variant.changes)
        return replace(row, is_accepted=self._gate.accepts(cell.event))

    def _row_of_run(self, cell: EventCell, found: RowRun) -> Row:
        row = self.row(cell, found.run.outcome, found.command)
        notes = [*row.notes, *cell.event.setup_notes(cell.variant.target), *found.notes]
        if cell.plan is not None and cell.plan.load.rate < cell.variant.plan.load.rate:
            notes.append(f"This event had only {cell.plan.load.rate} sends a second, since it has a single consumer.")
        includes_start = row.needs_promotion or cell.event.victim is Victim.ALL_BROKERS or row.stalls
        if includes_start and found.run.outcome.ran:
            notes += filter(None, [product_of(self.users.plan).start_note])
        return replace(row, notes=tuple(notes), is_resumed=found.is_resumed, shared_with=found.shared_with)

    def _advised_row(self, cell: EventCell, users: Row, runs: TableRuns) -> Row:
        """A row that is skipped counts as promised only if its run with the user's settings speaks for that, too."""
        row = self.final_row(cell, runs)
        if cell.plan is None or self._is_tried_again(cell.event) or row.verdict != NOT_TRIED:
            return row
        is_kept = users.verdict == VALID and (users.is_promised or not cell.event.is_promised(self.users.claims))
        is_doubted = row.contradicted_by or (row.forecast and row.forecast.loss)
        is_promised = bool(is_kept) and cell.event.is_promised(cell.variant.claims) and not is_doubted
        return replace(row, reason=SKIPPED, is_skipped=True, is_promised=is_promised)

    def _row_with_advice(self, cell: EventCell, runs: TableRuns) -> Row:
        search = self.searches.get(cell.event.name)
        return replace(self.final_row(cell, runs), advice=None if search is None else search.advice(self._change))

    def _locations(self, key: str) -> tuple[Location, ...]:
        """Return where the user's files have a setting, under this key or else under another one."""
        origins, name_of = self.configuration.origins, self.users.checked.settings.declared.name_of
        of_other_keys = (found for other, found in origins.items() if name_of(role_and_key(other)[1]) == name_of(key))
        return tuple(origins.get(key) or dict.fromkeys(location for found in of_other_keys for location in found))

    def _change(self, setting: str, value: str) -> Change:
        claims, places = self.users.claims, self._locations(setting)
        edit, vendor = claims.edits.get(setting, ""), claims.vendor_advice.get(setting, "")
        return Change(setting, value, self.users.given_value(setting), places, edit, vendor)


def _trial_of(row: RowRuns) -> Trial:
    """Return the trial of a row that needs no further run. If it can have none, the outcome says why."""
    return row.trial() or Trial(row.own.variant.changes, Outcome(why=(row.own.cell.obstacle,)), "")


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
