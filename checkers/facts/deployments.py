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
    by_thread = _first_filters(history, group)
    periods = []
    for change in member_changes(history, group):
        if change.consumes or not change.labels:
            by_thread[change.thread] = change.labels
        next_labels = frozenset[str]().union(*by_thread.values())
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
    by_thread = _first_filters(history, group)
    since: dict[str, int] = {}
    for change in member_changes(history, group):
        by_thread[change.thread] = change.labels
        filters = [set(labels) for labels in by_thread.values() if labels] or [set()]
        disputed = set.union(*filters) - set.intersection(*filters)
        since = {label: since.get(label, change.time) for label in disputed}
    return since


def _first_filters(history: History, group: str) -> dict[int, tuple[str, ...]]:
    """Return the labels to which each member of a consumer group subscribed at the start, by its thread."""
    routes = history.meta.traits.routes
    return {} if routes is None else routes.filters_of_members(group)


def _end_of_step(history: History, change: MemberChange) -> int:
    """Return by when the brokers knew of a change: when the step that ordered it had seen all its members join. NEVER
    if it has not seen that."""
    for event in history.nemesis:
        evidence = event.value.get("evidence") if isinstance(event.value, dict) else None
        if event.time >= change.time and isinstance(evidence, dict) and "all_answered" in evidence:
            if evidence["all_answered"] is True:
                return event.time
            break
    return int(NEVER)


def work_of_absent_member(history: History, step: Window) -> int | None:
    """Return the first invocation by a member that had left its group during a step; None if there is none."""
    events = history.events
    changes = member_changes(history)
    invoking_thread = np.where(
        (events.process >= 0) & (events.type == INVOKE), events.process % history.meta.threads, -1
    )
    for leave in changes:
        if leave.consumes or not step.inject_begin <= leave.time <= step.inject_end:
            continue
        starts = (one.index for one in changes if one.thread == leave.thread and one.consumes)
        rejoin_index = next((index for index in starts if index > leave.index), len(invoking_thread))
        if len(rows := np.flatnonzero(invoking_thread[leave.index : rejoin_index] == leave.thread)):
            return leave.index + int(rows[0])
    return None
