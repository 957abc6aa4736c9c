"""What the steps deploy have done: when members were away, and which filters a consumer group has had."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

import numpy as np

from checkers.facts.fault_effects import Effect
from checkers.facts.fault_windows import Window
from checkers.facts.restarts import recorded_values
from checkers.history.columns import INVOKE, NEVER, History
from checkers.member_changes import MEMBER_CHANGE, MemberChange


@dataclass(frozen=True, slots=True)
class Vacancy:
    """No member of a consumer group could read a queue from `begin`, the time of the `event`, until `end`."""

    queue: str
    begin: int
    end: int
    event: int


@dataclass(frozen=True, slots=True)
class FilterPeriod:
    """Until this time, these were the labels to which some member of a group subscribed."""

    labels: frozenset[str]
    until: int


def member_changes(history: History, group: str | None = None) -> list[MemberChange]:
    """Return the starts and stops of the members of one group, or of all, in their order."""
    changes = recorded_values(history, MEMBER_CHANGE, MemberChange)
    return [change for change in changes if group in (None, change.group)]


def deployments(windows: Sequence[Window]) -> list[Window]:
    """Return the steps that change consumers."""
    return [window for window in windows if window.has(Effect.CHANGES_CONSUMERS)]


def vacancies(history: History, group: str) -> Iterator[Vacancy]:
    """Yield the times in which steps had left a queue without a member of this group."""
    vacated: dict[str, MemberChange] = {}
    for change in member_changes(history, group):
        for queue in change.queues:
            if not change.consumes:
                vacated.setdefault(queue, change)
            elif leave := vacated.pop(queue, None):
                yield Vacancy(queue, leave.time, change.time, leave.index)
    for queue, leave in vacated.items():
        yield Vacancy(queue, leave.time, int(NEVER), leave.index)


def filter_periods(history: History, group: str, first_labels: Sequence[str]) -> list[FilterPeriod]:
    """Return the successive sets of labels (tags) to which any member of a consumer group subscribed in the load's
    first topic, each with the time until which it held. A stopped member still counts."""
    labels = frozenset(first_labels)
    labels_by_member = _first_filters(history, group)
    periods = []
    for change in member_changes(history, group):
        if change.consumes or not change.labels:
            labels_by_member[change.thread] = change.labels
        next_labels = frozenset[str]().union(*labels_by_member.values())
        if next_labels != labels:
            periods.append(FilterPeriod(labels, _end_of_step(history, change)))
            labels = next_labels
    return [*periods, FilterPeriod(labels, int(NEVER))]


def first_filter_change(history: History, group: str, first_labels: Sequence[str]) -> int:
    """Return when a member of a group first started with another filter than this one; NEVER if none did."""
    for change in member_changes(history, group):
        if change.consumes and change.labels and set(change.labels) != set(first_labels):
            return change.time
    return int(NEVER)


def disputed_labels(history: History, group: str) -> dict[str, int]:
    """Return the labels to which only some members of a group subscribed at the end, each with the time of the first
    change that made it so."""
    labels_by_member = _first_filters(history, group)
    disputed_since: dict[str, int] = {}
    for change in member_changes(history, group):
        labels_by_member[change.thread] = change.labels
        filters = [set(labels) for labels in labels_by_member.values() if labels] or [set()]
        disputed = set.union(*filters) - set.intersection(*filters)
        disputed_since = {label: disputed_since.get(label, change.time) for label in disputed}
    return disputed_since


def _first_filters(history: History, group: str) -> dict[int, tuple[str, ...]]:
    """Return the labels to which each member of a consumer group subscribed at the start, by its thread."""
    routes = history.meta.traits.routes
    return {} if routes is None else routes.filters_of_members(group)


def _end_of_step(history: History, change: MemberChange) -> int:
    """Return when the deployment step that started or stopped a consumer (`change`) reported that all its consumers had
    joined, so that the brokers knew of the change; NEVER if the step's report does not confirm that."""
    for event in history.nemesis:
        evidence = event.value.get("evidence") if isinstance(event.value, dict) else None
        if event.time >= change.time and isinstance(evidence, dict) and "all_answered" in evidence:
            return event.time if evidence["all_answered"] is True else int(NEVER)
    return int(NEVER)


def work_of_absent_member(history: History, step: Window) -> int | None:
    """Return the event index of the first operation that a consumer began after a deployment `step` had stopped it, and
    before it was started again; None if there is none."""
    events = history.events
    changes = member_changes(history)
    is_invocation = (events.process >= 0) & (events.type == INVOKE)
    thread_of_event = events.process % history.meta.threads
    stops = [
        change for change in changes if not change.consumes and step.inject_begin <= change.time <= step.inject_end
    ]
    for stop in stops:
        absence = slice(stop.index, _next_start_event(changes, stop))
        is_own_invocation = is_invocation[absence] & (thread_of_event[absence] == stop.thread)
        if is_own_invocation.any():
            return stop.index + int(np.flatnonzero(is_own_invocation)[0])
    return None


def _next_start_event(changes: Sequence[MemberChange], stop: MemberChange) -> int | None:
    """Return the index of the event at which a stopped consumer began to consume again; None if it never did."""
    for change in changes:
        if change.thread == stop.thread and change.consumes and change.index > stop.index:
            return change.index
    return None
