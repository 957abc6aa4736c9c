"""The runs of one candidate: its cells in the table of runs, their plan files, and the `Candidate` that follows."""

import hashlib
import os
import shlex
from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Final

import msgspec

from checkers.safe_files import replace_file
from lab.assessment.events import Event, NotApplicableError, events_of
from lab.assessment.exposures import exposures_of
from lab.assessment.result import Candidate, Change, Row
from lab.assessment.trials.advice import AdviceSearch, Trial
from lab.assessment.trials.rows import needs_advice, row_of, row_of_runs, untried_row
from lab.assessment.trials.worsening import new_copies_text, what_got_worse
from lab.assessment.variant import SEED, Changes, Variant, users_variant
from lab.batch.suite import TableRuns
from lab.batch.suite_cells import Cell, CellRun, worst_run
from lab.cluster.privileges.sudo_user import lab_command
from lab.errors import PlanError, SetupError
from lab.plan_checks.machine import refuse_lacking
from lab.plan_checks.upgrade import first_version
from lab.plans.plan import Plan
from lab.plans.planfile import write_plan, write_short_plan
from lab.settings.assignments import role_and_key
from lab.stored.outcome import Outcome
from lab.stored.spread import Spread
from lab.systems.configuration import Configuration, Location
from lab.systems.registry import product_of

INTERRUPTED: Final = "The assessment ended before this event."


@dataclass(frozen=True, slots=True)
class Gate:
    """What decides the exit code besides the verdicts: the longest allowed standstill, and the excused events."""

    downtime_s: float | None = None
    accepted: Collection[str] = ()


@dataclass(frozen=True, slots=True)
class EventCell:
    """An event with one variant of a cluster. Without a plan the cell's obstacle says why it cannot be tried."""

    event: Event
    variant: Variant
    cell: Cell
    plan: Plan | None = None
    file: Path | None = None
    is_applicable: bool = True

    @property
    def longest_s(self) -> float:
        """How long its faults and their waits may last together."""
        faults = () if self.plan is None else self.plan.fault
        return sum(time.s for fault in faults for time in (fault.lasting, fault.await_service) if time is not None)

    def command(self, seed: int) -> str:
        """Return the command that repeats the run with this seed."""
        return shlex.join(lab_command("run", str(self.file), *(() if seed == SEED else ("--seed", str(seed)))))

    def write_plan(self) -> None:
        """Store the plan that `command` names. Raises SetupError."""
        if self.plan is None or self.file is None:
            return
        try:
            self.file.parent.mkdir(parents=True, exist_ok=True)
            replace_file(self.file, write_short_plan(self.plan).encode())
        except OSError as error:
            raise SetupError(f"cannot write {self.file}: {error.strerror}") from None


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
        self.events: Sequence[Event] = events_of(self.users.target, upgrade)
        self.searches: dict[str, AdviceSearch] = {}
        self.advised: Variant | None = None
        self.latency_cost: Any = None
        self.latency: tuple[Spread, ...] = ()
        self._upgrade_to = upgrade_to or ""
        given = {**configuration.tables, "load": {**configuration.tables.get("load", {}), **load}}
        self._as_given = Variant(given, origins=configuration.value_origins)
        self._folder = folder
        self._gate = gate
        self._is_local = is_local
        self._notes = [*product_of(self.users.plan).assessment_notes(self.users.plan)]
        self._programs_digest = product_of(self.users.plan).programs_digest(self.users.plan)
        self._cells: dict[tuple[str, frozenset[tuple[str, str]]], EventCell] = {}

    def cells(self, variant: Variant) -> list[EventCell]:
        """Return the cells of all events."""
        return [self.cell(event, variant) for event in self.events]

    def cell(self, event: Event, variant: Variant) -> EventCell:
        """Return the cell of an event. Equal changes have the same cell, so that no plan runs twice."""
        key = (event.name, frozenset(variant.changes.items()))
        if key not in self._cells:
            self._cells[key] = self._new_cell(event, variant)
        return self._cells[key]

    def begin_searches(self, runs: TableRuns) -> None:
        """Begin a search for each event that has cost messages with the user's settings."""
        for cell in self.cells(self.users):
            if (trial := trial_of(cell, runs)) is not None and needs_advice(trial.outcome):
                self.searches[cell.event.name] = AdviceSearch(cell.event, self.users, trial.outcome)

    def combine_advice(self) -> None:
        """Make `advised` the cluster with the advice of all rows, if there is any."""
        changes = {key: value for search in self.searches.values() for key, value in search.changes.items()}
        try:
            self.advised = self.users.changed(changes) if changes else None
        except PlanError as error:
            self._notes.append(f"The advice of the rows cannot be combined: {error}")

    def row(self, cell: EventCell, outcome: Outcome, command: str = "") -> Row:
        """Return the row of one run of a cell."""
        row = row_of(cell.event, cell.variant.claims, outcome, command, self._gate.downtime_s)
        return replace(row, is_accepted=cell.event.name in self._gate.accepted)

    def result(self, runs: TableRuns) -> Candidate:
        """Return the candidate with all runs that have ended."""
        users, plan = self.users, self.users.plan
        rows = [self._row_with_advice(cell, runs) for cell in self.cells(users)]
        advised = [] if self.advised is None else self.cells(self.advised)
        advised_rows = [self._final_row(cell, runs) for cell in advised]
        worse = {before.event: what_got_worse(before, after) for before, after in zip(rows, advised_rows, strict=False)}
        changes: Changes = {} if self.advised is None else self.advised.changes
        title, version = _title_and_version(plan)
        notes = [*users.claims.caveats, *self._notes, new_copies_text(rows, advised_rows)]
        return Candidate(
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

    def _new_cell(self, event: Event, variant: Variant) -> EventCell:
        settings = ", ".join(f"{key}={value}" for key, value in sorted(variant.changes.items()))
        column = f"{self.name} with {settings}" if settings else self.name
        cell = Cell(event.name, event.title, column, None, SEED, variant.plan.load.rate, more_runs=event.repeats)
        try:
            plan = variant.plan_of(event)
            if self._is_local:
                refuse_lacking(plan)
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

    def _final_row(self, cell: EventCell, runs: TableRuns) -> Row:
        if own := _worst_first(runs.of(cell.cell)):
            chosen, *others = (
                replace(self.row(cell, run.outcome, cell.command(run.seed)), is_resumed=runs.is_earlier(run))
                for run in own
            )
            return row_of_runs(chosen, others)
        row = untried_row(cell.event, cell.cell.obstacle or INTERRUPTED, is_applicable=cell.is_applicable)
        return replace(row, is_accepted=cell.event.name in self._gate.accepted)

    def _row_with_advice(self, cell: EventCell, runs: TableRuns) -> Row:
        search = self.searches.get(cell.event.name)
        return replace(self._final_row(cell, runs), advice=None if search is None else search.advice(self._change))

    def _locations(self, key: str) -> tuple[Location, ...]:
        """Return where the user's files have a setting, under this key or else under another one."""
        origins, name_of = self.configuration.origins, self.users.checked.settings.declared.name_of
        of_other_keys = (found for other, found in origins.items() if name_of(role_and_key(other)[1]) == name_of(key))
        return tuple(origins.get(key) or dict.fromkeys(location for found in of_other_keys for location in found))

    def _change(self, setting: str, value: str) -> Change:
        claims, places = self.users.claims, self._locations(setting)
        edit, vendor = claims.edits.get(setting, ""), claims.vendor_advice.get(setting, "")
        return Change(setting, value, self.users.given_value(setting), places, edit, vendor)


def trial_of(cell: EventCell, runs: TableRuns) -> Trial | None:
    """Return the run that stands for a cell; None if it has none."""
    if not (own := _worst_first(runs.of(cell.cell))):
        return None
    return Trial(cell.variant.changes, own[0].outcome, cell.command(own[0].seed))


def _worst_first(runs: Sequence[CellRun]) -> list[CellRun]:
    """Return the runs that took place, beginning with the one that stands for their cell; else the last refused one."""
    if not (ended := [run for run in runs if run.outcome.ran]):
        return [*runs[-1:]]
    worst = worst_run(ended)
    return [worst, *(run for run in ended if run is not worst)]


def seeded_plan(cell: EventCell, seed: int) -> Plan:
    """Return the plan of a cell that can be tried, with another seed."""
    assert cell.plan is not None, "a cell with an obstacle gets no run"
    return msgspec.structs.replace(cell.plan, seed=seed)


def _title_and_version(plan: Plan) -> tuple[str, str]:
    product = product_of(plan)
    file = product.system_file(plan)
    title = product.title(plan) if file is None else file.title or os.path.basename(plan.cluster.system)
    return title, product.version(plan)


def _digest(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()[:16]
