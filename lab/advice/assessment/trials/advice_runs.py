"""For `lab assess`: groups the recommended changes into steps, and decides which failures are rerun with each step.

Step 1 (`Goal.ONE_NODE`) is against the failure of one node, and step 2 (`Goal.POWER_CUT`) adds what a power cut of all
nodes needs. `Goal.SERVERS_ALONE` replaces step 1 for users who cannot change their application.
"""

from collections.abc import Iterator, Sequence
from typing import Final, Protocol

from checkers.declarations.remedy import SPREAD, ChangeKind, Remedy
from lab.advice.assessment.cluster_variant import Changes, Variant
from lab.advice.assessment.event_result import Row
from lab.advice.assessment.result import Goal
from lab.advice.assessment.trials.advice import AdviceSearch, VariantRun
from lab.advice.assessment.trials.event_cells import EventCell
from lab.advice.assessment.trials.outcomes import needs_advice
from lab.advice.assessment.trials.row_runs import RowRuns
from lab.advice.events.claimed_advice import claimed_steps, goal_of, stops_all_groups, with_service
from lab.advice.events.event import Event
from lab.advice.findings.forecast import Failure, Scope
from lab.batch.suite import TableRuns
from lab.errors import PlanError
from lab.stages.results.outcome import Outcome

COST_OF_COPIES: Final = ("kill-leader", "pause-follower")
COST_OF_DISK: Final = ("slow-disk",)
"""These events are run with the advice even if they have lost nothing, to show what it costs in downtime."""
SERVERS_ALONE_EVENTS: Final = ("kill-leader", "isolate-leader")


class CandidateCells(Protocol):
    """What the advice needs from the runs of one candidate. A cell is an event with one set of settings."""

    baseline: Variant
    events: Sequence[Event]

    def cell(self, event: Event, variant: Variant) -> EventCell:
        """Return the cell for an event on the cluster `variant`. A cell has the plan, and identifies the runs of it."""

    def row_runs(self, cell: EventCell, runs: TableRuns) -> RowRuns:
        """Return all runs that count for the result of `cell`, which is one event with one set of settings."""

    def final_row(self, cell: EventCell, runs: TableRuns) -> Row:
        """Return the result of `cell`, one event with one set of settings, from all its runs that have ended."""


class AdviceRuns:
    """The advice for the `tried` events of a candidate, while its runs go on."""

    def __init__(self, cells: CandidateCells, tried: Sequence[Event], *, is_thorough: bool = False) -> None:
        """Begin without advice, and predict from the system's guarantees which changes will be advised against the
        `tried` events."""
        self.searches: dict[str, AdviceSearch] = {}
        self.steps: dict[Goal, Variant] = {}  # the cluster of the second step has the first one, too
        self.conflict = ""
        self._cells = cells
        self._baseline = cells.baseline
        self._events = tried
        self._is_thorough = is_thorough
        self._claimed = claimed_steps(cells.baseline, tried)
        self._unpromised = {event.name for event in tried if not event.is_promised(cells.baseline.claims)}
        self._pending_attempts: dict[str, EventCell] = {}  # by event: the cell that its search waits for
        self._baseline_rows: dict[str, Row] = {}  # of the user's cluster, once they have a verdict
        self._is_baseline_complete = False

    @property
    def advised(self) -> Variant | None:
        """The cluster with all advised changes, those against the failure of one node and those against a power cut;
        None without advice."""
        return self.steps.get(Goal.POWER_CUT) or self.steps.get(Goal.ONE_NODE)

    @property
    def is_final(self) -> bool:
        """Whether the advice is complete: every event has a verdict with the user's settings, and no search waits for a
        run."""
        return self._is_baseline_complete and not self._pending_attempts

    @property
    def is_expected(self) -> bool:
        """Whether there will probably be advice. Until the runs have settled that, it is expected if an event has lost
        messages, or if the system's guarantees suggest any change."""
        return bool(self.steps) if self.is_final else bool(self._claimed[Goal.POWER_CUT] or self.searches)

    def expects_attempt(self, event: Event) -> bool:
        """Return whether an event will probably lose messages with the user's settings, so that a run with advice
        follows. That is so if the settings do not promise to survive it, and changes against it are known."""
        may_still_lose = event.name in self._unpromised and event.name not in self.searches
        return may_still_lose and bool(self._claimed[goal_of(event)])

    def waits_for(self, cell: EventCell) -> bool:
        """Return whether the search for advice against an event's loss cannot go on until `cell` has run. That cell is
        the event with the changes that the search tries next."""
        return self._pending_attempts.get(cell.event.name) is cell

    def expected_rows(self) -> list[tuple[Goal, Event]]:
        """Return the events that will probably be run with advice, for the estimate of the time left.

        Each comes with the goal of that advice, such as `Goal.POWER_CUT`. Return none once the advice is final, or with
        --thorough.
        """
        if self.is_final or self._is_thorough:
            return []
        undecided = [event for event in self._events if event.name not in self._baseline_rows]
        losing = [event for event in undecided if self.expects_attempt(event)]
        losing += [self.searches[name].event for name in self._pending_attempts]
        against_losses = [(goal_of(event), event) for event in losing]

        listed = {(goal, event.name) for goal, event in against_losses}
        showing_cost = [
            (goal, event)
            for goal, names in self._expected_cost_events({*self.steps, *map(goal_of, losing)}).items()
            for event in self._events
            if event.name in names and (goal, event.name) not in listed
        ]
        return [*against_losses, *showing_cost]

    def _expected_cost_events(self, goals: set[Goal]) -> dict[Goal, tuple[str, ...]]:
        """Return the names of the events that will probably be run with advice only to show its cost in downtime, by
        the goal of that advice.

        `goals` are those that the losses call for, such as surviving a power cut. Any advice also has `Goal.ONE_NODE`,
        if the system's guarantees suggest changes for that.
        """
        if goals and self._claimed[Goal.ONE_NODE]:
            goals = goals | {Goal.ONE_NODE}
        events: dict[Goal, tuple[str, ...]] = {}
        for goal in (Goal.ONE_NODE, Goal.POWER_CUT):
            if goal in goals:
                is_first_step = not events
                events[goal] = (*COST_OF_DISK, *COST_OF_COPIES) if is_first_step else COST_OF_DISK
        if Goal.ONE_NODE in goals and self._server_only_changes(self._claimed[Goal.ONE_NODE]):
            events[Goal.SERVERS_ALONE] = SERVERS_ALONE_EVENTS
        return events

    def advance(self, runs: TableRuns) -> None:
        """Update the advice from the runs that have ended.

        A search for better settings begins for each event that has lost messages, and each search chooses what to try
        next. The changes found so far are combined into `steps`; if they contradict each other, `conflict` says so.
        """
        self._begin_searches(runs)
        attempts = (self._advance_search(search, runs) for search in self.searches.values())
        self._pending_attempts = {cell.event.name: cell for cell in attempts if cell is not None}
        try:
            self.steps = self._combine_steps()
            self.conflict = ""
        except PlanError as error:
            self.steps = {}
            self.conflict = f"The advice of the rows cannot be combined: {error}"

    def _begin_searches(self, runs: TableRuns) -> None:
        """Record each event that has got its verdict with the user's settings, and begin a search for advice if it has
        cost messages."""
        self._is_baseline_complete = True
        for event in self._events:
            cell = self._cells.cell(event, self._baseline)
            row_runs = self._cells.row_runs(cell, runs)
            if row_runs.next_verdict_cell() is not None:
                self._is_baseline_complete = False
                continue
            if event.name not in self.searches and (run := row_runs.deciding_run()) and needs_advice(run.outcome):
                # --thorough searches for each event alone, unless the advice may spread the nodes over zones
                claimed = None if self._is_thorough and event.spread is None else self._claimed[goal_of(event)]
                self.searches[event.name] = AdviceSearch(event, self._baseline, run.outcome, claimed)
            if event.name not in self._baseline_rows:
                self._baseline_rows[event.name] = self._cells.final_row(cell, runs)

    def wanted_cells(self, runs: TableRuns) -> Iterator[tuple[EventCell, EventCell | None]]:
        """Yield each pair of an event and advised settings (a cell) whose result is known to be needed.

        With each comes the cell to run next for that result; None if the result is complete. Until the advice is final,
        a result needs only a verdict, and no further samples of its downtime.
        """
        final_cells = [cell for goal in self.steps for cell in self._step_cells(goal)] if self.is_final else []
        for cell in final_cells:
            yield cell, self._cells.row_runs(cell, runs).next_cell()
        final_events = {cell.event.name for cell in final_cells}
        early_cells = {cell.cell.key: cell for cell in self._early_cells() if cell.event.name not in final_events}
        for cell in early_cells.values():
            yield cell, self._cells.row_runs(cell, runs).next_verdict_cell()

    def runs_event_with_step(self, goal: Goal, event: Event) -> bool:
        """Return whether an event is run again with the changes that are advised for `goal`, such as surviving a power
        cut.

        Without --thorough, those are only the events whose losses the changes should prevent, and a few that show their
        effect on the downtime.
        """
        name = event.name
        if goal is Goal.SERVERS_ALONE:
            return name in SERVERS_ALONE_EVENTS or (self._is_thorough and name in self._losing_events(Goal.ONE_NODE))
        if self._is_thorough:
            return self.steps[goal] is self.advised or goal_of(event) is goal
        if self._has_known_loss(name):
            return False
        if event.is_long:  # only its attempt counts as a run with the step
            return name in self.searches and self.searches[name].last_changes == self.steps[goal].changes
        if self.steps[goal].changes == SPREAD:  # no other event depends on the placement
            return event.spread is not None
        was_at_risk = (
            goal_of(event) is goal and name in self._baseline_rows and self._baseline_rows[name].measured.is_at_risk
        )
        return was_at_risk or name in self._downtime_events(goal) or name in self.events_to_cure(goal)

    def events_to_cure(self, goal: Goal) -> list[str]:
        """Return the names of the events whose losses should be prevented by the changes that are advised for `goal`.

        If no further changes are advised against a power cut, `Goal.ONE_NODE` also gets the power cuts that its changes
        have cured.
        """
        if goal is Goal.ONE_NODE and Goal.POWER_CUT not in self.steps:
            cured_power_cuts = [name for name in self._losing_events(Goal.POWER_CUT) if self.searches[name].changes]
            return [*self._losing_events(goal), *cured_power_cuts]
        return self._losing_events(Goal.ONE_NODE if goal is Goal.SERVERS_ALONE else goal)

    def step_tried_by(self, cell: EventCell) -> Goal | None:
        """Return the goal of the advice that is tried in `cell`, an event with one set of settings; None if those are
        the user's own settings.

        Changes that a search is still trying out count for the goal that their event belongs to.
        """
        if not cell.variant.changes:
            return None
        steps = self.steps | self._predicted_steps_on_trial()
        matching = (goal for goal, variant in steps.items() if variant.changes == cell.variant.changes)
        return next(matching, goal_of(cell.event))

    def required_client_settings(self, changes: Changes) -> list[str]:
        """Return the keys of those changes that the application has to make so that its producers wait for a second
        copy, such as `acks`."""
        to_copy = self._baseline.lacking((self._baseline.claims.to_copy or Remedy()).settings)
        return [key for key in changes if key in to_copy and self._baseline.change_kind(key) is ChangeKind.APPLICATION]

    def _downtime_events(self, goal: Goal) -> tuple[str, ...]:
        """Return the names of the events to run with the advice for `goal` even if they lost nothing, to show how it
        changes the downtime.

        The first step of the advice that does more than spread the nodes over zones gets all such events. Any other
        step gets only the slow disk.
        """
        first_goal = next(other for other, variant in self.steps.items() if variant.changes != SPREAD)
        if goal is not first_goal:
            return COST_OF_DISK
        changes = self.steps[goal].changes
        changed_by_placement = [event.name for event in self._events if event.after(changes) is not event]
        stalled = [name for name in self._curable_outages if not self._has_known_loss(name)]
        return (*COST_OF_DISK, *COST_OF_COPIES, *stalled[:1], *changed_by_placement)

    def _has_known_loss(self, event: str) -> bool:
        """Return whether the event with this name has lost messages in a known way that no setting avoids."""
        return event in self.searches and self.searches[event].known_loss is not None

    def _losing_events(self, goal: Goal) -> list[str]:
        """Return the names of the events that have cost messages and that the advice for `goal` is meant for: power
        cuts of all nodes for `Goal.POWER_CUT`, and the others for `Goal.ONE_NODE`. Known losses that no setting avoids
        are left out."""
        avoidable = (event for event in self._events if not self._has_known_loss(event.name))
        return [event.name for event in avoidable if event.name in self.searches and goal_of(event) is goal]

    def _step_cells(self, goal: Goal) -> list[EventCell]:
        """Return the events to run with the changes that are advised for `goal`, each paired with those settings."""
        return [
            self._cells.cell(event, self.steps[goal])
            for event in self._cells.events
            if self.runs_event_with_step(goal, event)
        ]

    @property
    def _curable_outages(self) -> list[str]:
        """The names of the events in which clients waited for a failed node or zone, although a change against that is
        known."""
        waited = {name for name, row in self._baseline_rows.items() if row.measured.waited_for_healing}
        return [event.name for event in self._events if event.name in waited and self._can_keep_serving(event)]

    def _can_keep_serving(self, event: Event) -> bool:
        """Return whether known changes would let the cluster serve during an event: spreading its nodes, keeping one
        group of brokers up, or tolerating the loss of one node."""
        first_step = self._claimed[Goal.ONE_NODE]
        if event.after(first_step) is not event:
            return True
        if stops_all_groups(event, self._baseline.claims):
            return not stops_all_groups(event, self._baseline.changed(first_step).claims)
        is_node_down = event.role or not {Failure.BROKER_DOWN, Failure.FOLLOWER_DOWN}.isdisjoint(event.failures)
        return bool(is_node_down and event.scope is Scope.ONE and with_service(self._baseline, {}))

    def _early_cells(self) -> Iterator[EventCell]:
        """Yield the events, each paired with changed settings, that can run before the advice is final.

        They are the latest changes that each search has chosen, and the events of each step of the advice whose changes
        are exactly those predicted from the system's guarantees. Further losses will probably add nothing to such a
        step.
        """
        for name, search in self.searches.items():
            if name in self._pending_attempts:
                yield self._pending_attempts[name]
            elif search.last_changes:
                yield self._cells.cell(search.event, self._baseline.changed(search.last_changes))
        if self._is_thorough:
            return
        for goal in self.steps:
            underlying = Goal.ONE_NODE if goal is Goal.SERVERS_ALONE else goal
            if self.steps[underlying].changes == self._claimed[underlying]:
                yield from self._step_cells(goal)
        yield from self._predicted_cost_cells()

    def _predicted_cost_cells(self) -> Iterator[EventCell]:
        """Yield the events that will show the cost of predicted changes, while those are still tried against a loss.

        These runs are wasted if the changes do not help, so servers with a costly start get none.
        """
        if self._baseline.has_costly_start:
            return
        on_trial = self._predicted_steps_on_trial()
        cost_events = self._expected_cost_events({*self.steps, *on_trial})
        for goal, variant in on_trial.items():
            yield from (self._cells.cell(event, variant) for event in self._events if event.name in cost_events[goal])

    def _predicted_steps_on_trial(self) -> dict[Goal, Variant]:
        """Return, by goal, the clusters that are being tried against a loss and have exactly the changes that the
        system's guarantees suggest. Goals that have their advice are left out, and so is a mere change of placement."""
        on_trial = {}
        for cell in self._pending_attempts.values():
            goal = goal_of(cell.event)
            changes = cell.variant.changes
            if goal not in self.steps and changes == self._claimed[goal] and changes != SPREAD:
                on_trial[goal] = cell.variant
        return on_trial

    def _advance_search(self, search: AdviceSearch, runs: TableRuns) -> EventCell | None:
        """Pass the runs that have ended to the search for advice against one event's loss. Return the event with the
        changed settings that it needs a run of next; None if the search is over."""
        if search.last_changes:  # a repetition of its last attempt may have lost messages
            last_cell = self._cells.cell(search.event, self._baseline.changed(search.last_changes))
            search.record(_finished_attempt(self._cells.row_runs(last_cell, runs)))
        while (variant := search.next_variant()) is not None:
            cell = self._cells.cell(search.event, variant)
            row_runs = self._cells.row_runs(cell, runs)
            if row_runs.next_verdict_cell() is not None:
                return cell
            search.record(_finished_attempt(row_runs))
        return None

    def _combine_steps(self) -> dict[Goal, Variant]:
        """Return, for each goal of the advice, the cluster with the changes for that goal.

        The changes are those that the searches have found, and those that the system's guarantees suggest. The cluster
        against a power cut includes the changes against the failure of one node. A goal that adds no change is left
        out. Raises PlanError if the changes conflict.
        """
        found_for_node = self._found_changes(Goal.ONE_NODE)
        found_for_power = self._found_changes(Goal.POWER_CUT)
        if not (found_for_node or found_for_power or self._curable_outages):
            return {}
        claimed = self._claimed[Goal.ONE_NODE]
        first_step = claimed | found_for_node
        if self._curable_outages or any(Failure.BROKER_DOWN in event.failures for event in self._events):
            first_step = with_service(self._baseline, first_step)
        added = {key: value for key, value in found_for_power.items() if claimed.get(key) != value}
        both_steps = first_step | self._baseline.changed(first_step).lacking(added)
        changes_by_goal = {
            Goal.ONE_NODE: first_step,
            Goal.POWER_CUT: both_steps if both_steps != first_step else {},
            Goal.SERVERS_ALONE: self._server_only_changes(first_step),
        }
        return {goal: self._baseline.changed(changes) for goal, changes in changes_by_goal.items() if changes}

    def _found_changes(self, goal: Goal) -> dict[str, str]:
        """Return the changes of settings that the searches have found so far, merged for all events that lost messages
        and that the advice for `goal` is meant for."""
        return {key: value for name in self._losing_events(goal) for key, value in self.searches[name].changes.items()}

    def _server_only_changes(self, first_step: Changes) -> dict[str, str]:
        """Return an alternative to `first_step`, the changes against the failure of one node, for users who cannot
        change their application. In place of the client settings, it has server settings that limit how much is lost.

        Return no changes if the step needs no client setting, or no such bound is known.
        """
        if not self.required_client_settings(first_step):
            return {}
        kept = self._baseline.drop_application_changes(first_step)
        try:
            cluster = self._baseline.changed(kept)
            bounding = cluster.lacking(cluster.claims.outlook.to_bound.changes)
            return self._baseline.changed(kept | bounding).changes if bounding else {}
        except PlanError:  # only an edit changes the servers of a compose file
            return {}


def _finished_attempt(row_runs: RowRuns) -> VariantRun:
    """Return the worst run of an event with some changed settings, once no further run is needed for its verdict. If
    the event could not be run at all, return a placeholder whose outcome says why."""
    if run := row_runs.deciding_run():
        return run
    event_cell = row_runs.event_cell
    return VariantRun(event_cell.variant.changes, Outcome(why=(event_cell.cell.obstacle,)), command="")
