"""Which clusters the steps of the advice are, and which events each of them is run on."""

from collections.abc import Iterator, Sequence
from typing import Final, Protocol

from checkers.remedy import SPREAD, ChangeKind, Remedy
from lab.assessment.cluster_variant import Changes, Variant
from lab.assessment.result import Goal, Row
from lab.assessment.trials.advice import AdviceSearch, Trial
from lab.assessment.trials.event_cells import EventCell
from lab.assessment.trials.row_runs import RowRuns
from lab.assessment.trials.rows import needs_advice
from lab.batch.suite import TableRuns
from lab.errors import PlanError
from lab.events import Event
from lab.events.claimed_advice import claimed_steps, goal_of, stops_all_groups, with_service
from lab.findings.forecast import Failure, Scope
from lab.finished_runs.outcome import Outcome

COST_OF_COPIES: Final = ("kill-leader", "pause-follower")
COST_OF_DISK: Final = ("slow-disk",)
"""These events are run with the advice even if they have lost nothing, to show what it costs in downtime."""
OF_SERVERS_ALONE: Final = ("kill-leader", "isolate-leader")


class Cells(Protocol):
    """The cells of one candidate."""

    users: Variant
    events: Sequence[Event]

    def cell(self, event: Event, variant: Variant) -> EventCell:
        """Return the cell of an event."""

    def runs_of(self, cell: EventCell, runs: TableRuns) -> RowRuns:
        """Return the runs of a cell's row."""

    def final_row(self, cell: EventCell, runs: TableRuns) -> Row:
        """Return the row of a cell."""


class AdviceRuns:
    """The advice for the `tried` events of a candidate, while its runs go on."""

    def __init__(self, cells: Cells, tried: Sequence[Event], *, is_thorough: bool = False) -> None:
        self.searches: dict[str, AdviceSearch] = {}
        self.steps: dict[Goal, Variant] = {}  # the cluster of the second step has the first one, too
        self.conflict = ""
        self._cells = cells
        self._users = cells.users
        self._tried = tried
        self._is_thorough = is_thorough
        self._claimed = claimed_steps(cells.users, tried)
        self._unpromised = {event.name for event in tried if not event.is_promised(cells.users.claims)}
        self._trials: dict[str, EventCell] = {}  # by event: the cell that its search waits for
        self._rows: dict[str, Row] = {}  # of the user's cluster, once they have a verdict
        self._is_table_complete = False

    @property
    def advised(self) -> Variant | None:
        """The cluster with both steps."""
        return self.steps.get(Goal.POWER_CUT) or self.steps.get(Goal.ONE_NODE)

    @property
    def is_final(self) -> bool:
        """Whether no run that goes on can add to the advice."""
        return self._is_table_complete and not self._trials

    @property
    def is_expected(self) -> bool:
        """Whether there will probably be advice."""
        return bool(self.steps) if self.is_final else bool(self._claimed[Goal.POWER_CUT] or self.searches)

    def expects_trial_of(self, event: Event) -> bool:
        """Return whether the user's run of an event will probably be followed by one with advice."""
        is_open = event.name in self._unpromised and event.name not in self.searches
        return is_open and bool(self._claimed[goal_of(event)])

    def waits_for(self, cell: EventCell) -> bool:
        """Return whether the advice depends on the run of this cell, which tries a change."""
        return self._trials.get(cell.event.name) is cell

    def expected_rows(self) -> list[tuple[Goal, Event]]:
        """Return the events that will probably be run with each step, while the advice is not final."""
        if self.is_final or self._is_thorough:
            return []
        undecided = (event for event in self._tried if event.name not in self._rows)
        losing = [*filter(self.expects_trial_of, undecided), *(self.searches[name].event for name in self._trials)]
        goals = {*self.steps, *map(goal_of, losing)}
        if goals and self._claimed[Goal.ONE_NODE]:
            goals.add(Goal.ONE_NODE)
        in_turn: list[Goal] = [goal for goal in (Goal.ONE_NODE, Goal.POWER_CUT) if goal in goals]
        names = {goal: (*COST_OF_DISK, *(COST_OF_COPIES if goal is in_turn[0] else ())) for goal in in_turn}
        if Goal.ONE_NODE in goals and self._on_servers_alone(self._claimed[Goal.ONE_NODE]):
            names[Goal.SERVERS_ALONE] = OF_SERVERS_ALONE
        of_cost = [(goal, event) for goal in names for event in self._tried if event.name in names[goal]]
        return [*((goal_of(event), event) for event in losing), *(row for row in of_cost if not _is_among(row, losing))]

    def advance(self, runs: TableRuns) -> None:
        """Take in the runs that have ended: begin a search for each row that has lost, and let the searches go on."""
        self._is_table_complete = True
        for event in self._tried:
            row = self._cells.runs_of(self._cells.cell(event, self._users), runs)
            if row.needed_for_verdict() is not None:
                self._is_table_complete = False
                continue
            if event.name not in self.searches and (trial := row.trial()) and needs_advice(trial.outcome):
                claimed = None if self._is_thorough and event.spread is None else self._claimed[goal_of(event)]
                self.searches[event.name] = AdviceSearch(event, self._users, trial.outcome, claimed)
            if event.name not in self._rows:
                self._rows[event.name] = self._cells.final_row(row.own, runs)
        trials = (self._next_trial(search, runs) for search in self.searches.values())
        self._trials = {cell.event.name: cell for cell in trials if cell is not None}
        try:
            self.steps, self.conflict = self._combined(), ""
        except PlanError as error:
            self.steps, self.conflict = {}, f"The advice of the rows cannot be combined: {error}"

    def wanted(self, runs: TableRuns) -> Iterator[tuple[EventCell, EventCell | None]]:
        """Yield the cell of each row that is known to be needed, with the cell whose next run it waits for, if any."""
        final = [cell for goal in self.steps for cell in self._cells_of(goal)] if self.is_final else []
        yield from ((cell, self._cells.runs_of(cell, runs).needed()) for cell in final)
        shown = {cell.event.name for cell in final}
        early = {cell.cell.key: cell for cell in self._early_cells() if cell.event.name not in shown}
        yield from ((cell, self._cells.runs_of(cell, runs).needed_for_verdict()) for cell in early.values())

    def is_run_with(self, goal: Goal, event: Event) -> bool:
        """Return whether an event is run with one of the `steps`."""
        if goal is Goal.SERVERS_ALONE:
            return event.name in OF_SERVERS_ALONE or (self._is_thorough and event.name in self._losing(Goal.ONE_NODE))
        if self._is_thorough:
            return self.steps[goal] is self.advised or goal_of(event) is goal
        if self._has_known_loss(event.name):
            return False
        if event.is_long:  # only its trial counts as a run with the step
            return event.name in self.searches and self.searches[event.name].last_changes == self.steps[goal].changes
        if self.steps[goal].changes == SPREAD:  # no other event depends on the placement
            return event.spread is not None
        was_at_risk = goal_of(event) is goal and event.name in self._rows and self._rows[event.name].is_at_risk
        return was_at_risk or event.name in self._showing_downtime(goal) or event.name in self.meant_for(goal)

    def meant_for(self, goal: Goal) -> list[str]:
        """Return the events whose losses a step is to avoid. The first one may also be enough for a power cut."""
        if goal is Goal.ONE_NODE and Goal.POWER_CUT not in self.steps:
            return [
                *self._losing(goal),
                *(name for name in self._losing(Goal.POWER_CUT) if self.searches[name].changes),
            ]
        return self._losing(Goal.ONE_NODE if goal is Goal.SERVERS_ALONE else goal)

    def goal_of_cell(self, cell: EventCell) -> Goal | None:
        """Return the step that a cell tries; None for the user's own cluster."""
        known = (goal for goal, variant in self.steps.items() if variant.changes == cell.variant.changes)
        return next(known, goal_of(cell.event)) if cell.variant.changes else None

    def needed_in_application(self, changes: Changes) -> list[str]:
        """Return those of these changes without which producers do not wait for a second copy."""
        to_copy = self._users.lacking((self._users.claims.to_copy or Remedy()).settings)
        return [key for key in changes if key in to_copy and self._users.kind_of(key) is ChangeKind.APPLICATION]

    def _showing_downtime(self, goal: Goal) -> tuple[str, ...]:
        """Return the events that show how a step changes the downtime, whether or not they have lost messages."""
        first_beyond_placement = next(own for own, variant in self.steps.items() if variant.changes != SPREAD)
        if goal is not first_beyond_placement:
            return COST_OF_DISK
        changed_by_placement = (each.name for each in self._tried if each.after(self.steps[goal].changes) is not each)
        stalled = [name for name in self._stalled if not self._has_known_loss(name)]
        return (*COST_OF_DISK, *COST_OF_COPIES, *stalled[:1], *changed_by_placement)

    def _has_known_loss(self, event: str) -> bool:
        return event in self.searches and self.searches[event].known_loss is not None

    def _losing(self, goal: Goal) -> list[str]:
        avoidable = (event for event in self._tried if not self._has_known_loss(event.name))
        return [event.name for event in avoidable if event.name in self.searches and goal_of(event) is goal]

    def _cells_of(self, goal: Goal) -> list[EventCell]:
        return [
            self._cells.cell(event, self.steps[goal]) for event in self._cells.events if self.is_run_with(goal, event)
        ]

    @property
    def _stalled(self) -> list[str]:
        """The events in which clients waited for a failed node or zone, although a change against that is known."""
        waited = {name for name, row in self._rows.items() if row.waited_for_healing}
        return [event.name for event in self._tried if event.name in waited and self._can_keep_serving(event)]

    def _can_keep_serving(self, event: Event) -> bool:
        first = self._claimed[Goal.ONE_NODE]
        if event.after(first) is not event:
            return True
        if stops_all_groups(event, self._users.claims):
            return not stops_all_groups(event, self._users.changed(first).claims)
        is_node_down = event.role or not {Failure.BROKER_DOWN, Failure.FOLLOWER_DOWN}.isdisjoint(event.failures)
        return bool(is_node_down and event.scope is Scope.ONE and with_service(self._users, {}))

    def _early_cells(self) -> Iterator[EventCell]:
        """Yield the cells of the searches, and those of each step that other rows will probably not add to."""
        for name, search in self.searches.items():
            if name in self._trials:
                yield self._trials[name]
            elif search.last_changes:
                yield self._cells.cell(search.event, self._users.changed(search.last_changes))
        for goal in () if self._is_thorough else self.steps:
            decisive = Goal.ONE_NODE if goal is Goal.SERVERS_ALONE else goal
            if self.steps[decisive].changes == self._claimed[decisive]:
                yield from self._cells_of(goal)

    def _next_trial(self, search: AdviceSearch, runs: TableRuns) -> EventCell | None:
        """Give a search its runs that have ended, and return the cell that it waits for; None if it is over."""
        cells = self._cells
        if search.last_changes:  # a repetition of its last trial may have lost messages
            last = cells.runs_of(cells.cell(search.event, self._users.changed(search.last_changes)), runs)
            search.note(_trial_of(last))
        while (variant := search.next_variant()) is not None:
            row = cells.runs_of(cells.cell(search.event, variant), runs)
            if row.needed_for_verdict() is not None:
                return row.own
            search.note(_trial_of(row))
        return None

    def _combined(self) -> dict[Goal, Variant]:
        """Return the cluster of each step that has changes of its own. Raises PlanError."""
        first, second = self._found(Goal.ONE_NODE), self._found(Goal.POWER_CUT)
        if not (first or second or self._stalled):
            return {}
        claimed = self._claimed[Goal.ONE_NODE]
        first = claimed | first
        if self._stalled or any(Failure.BROKER_DOWN in event.failures for event in self._tried):
            first = with_service(self._users, first)
        added = {key: value for key, value in second.items() if claimed.get(key) != value}
        both = first | self._users.changed(first).lacking(added)
        changes = {
            Goal.ONE_NODE: first,
            Goal.POWER_CUT: both if both != first else {},
            Goal.SERVERS_ALONE: self._on_servers_alone(first),
        }
        return {goal: self._users.changed(own) for goal, own in changes.items() if own}

    def _found(self, goal: Goal) -> dict[str, str]:
        return {key: value for name in self._losing(goal) for key, value in self.searches[name].changes.items()}

    def _on_servers_alone(self, first: Changes) -> dict[str, str]:
        """Return the first step with a bound of the loss in place of its changes of the application, if any."""
        if not self.needed_in_application(first):
            return {}
        kept = self._users.without_application(first)
        try:
            cluster = self._users.changed(kept)
            bound = cluster.lacking(cluster.claims.outlook.to_bound.changes)
            return self._users.changed(kept | bound).changes if bound else {}
        except PlanError:  # only an edit changes the servers of a compose file
            return {}


def _is_among(row: tuple[Goal, Event], losing: Sequence[Event]) -> bool:
    goal, event = row
    return goal is goal_of(event) and any(other.name == event.name for other in losing)


def _trial_of(row: RowRuns) -> Trial:
    """Return the trial of a row that needs no further run. If it can have none, the outcome says why."""
    return row.trial() or Trial(row.own.variant.changes, Outcome(why=(row.own.cell.obstacle,)), "")
