"""Reads when a test plan stopped, started or reconfigured consumers, as a deployment of an application would.

From these `deploy` steps follow the times in which a queue had no consumer, and the filters that a consumer group had.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass

import numpy as np

from checkers.facts.faults.fault_effects import Effect
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.faults.restarts import recorded_values
from checkers.history.columns import INVOKE, NEVER, History
from checkers.history.lab_events import MEMBER_CHANGE, MemberChange


@dataclass(frozen=True, slots=True)
class Vacancy:
    """No member of a consumer group could read a queue from `begin`, the time of the `event`, until `end`."""

    queue: str
    begin: int
    end: int
    event: int


@dataclass(frozen=True, slots=True)
class FilterPeriod:
    """Between these times, these were the labels to which some member of a group subscribed."""

    labels: frozenset[str]
    until: int
    since: int = 0


def member_changes(history: History, group: str | None = None) -> list[MemberChange]:
    """Return the starts and stops of the consumers in a consumer group (None: in all groups), oldest first."""
    changes = recorded_values(history, MEMBER_CHANGE, MemberChange)
    return [change for change in changes if group in (None, change.group)]


def deployments(faults: Sequence[RecordedFault]) -> list[RecordedFault]:
    """Return the steps of the test plan that start, stop or reconfigure consumers."""
    return [step for step in faults if step.has(Effect.CHANGES_CONSUMERS)]


def vacancies(history: History, group: str) -> Iterator[Vacancy]:
    """Yield the spans in which a queue had no consumer of this group, since the plan had stopped them."""
    leave_by_queue: dict[str, MemberChange] = {}
    for change in member_changes(history, group):
        is_leave = not change.consumes
        for queue in change.queues:  # a leave lists only the queues that have no consumer left
            if is_leave:
                leave_by_queue.setdefault(queue, change)
            elif leave := leave_by_queue.pop(queue, None):
                yield Vacancy(queue, begin=leave.time, end=change.time, event=leave.index)
    for queue, leave in leave_by_queue.items():
        yield Vacancy(queue, begin=leave.time, end=int(NEVER), event=leave.index)


def filter_periods(history: History, group: str, first_labels: Sequence[str]) -> list[FilterPeriod]:
    """Return how a consumer group's filter on the load's first topic changed: each set of tags with its times.

    The filter is the union over all members, including stopped ones that will return. The last period ends at NEVER.
    """
    labels = frozenset(first_labels)
    since = 0
    periods = []
    for change, next_labels in _labels_after_each_change(history, group):
        if next_labels != labels:
            periods.append(FilterPeriod(labels, until=_known_to_brokers_at(history, change), since=since))
            since = change.time
            labels = next_labels
    return [*periods, FilterPeriod(labels, until=int(NEVER), since=since)]


def _labels_after_each_change(history: History, group: str) -> Iterator[tuple[MemberChange, frozenset[str]]]:
    """Yield each start or stop of a consumer, with the labels (tags) to which its group subscribed afterwards.

    `change.consumes` is True for a start, and False for a stop.
    """
    labels_by_thread = _initial_labels_by_thread(history, group)
    for change in member_changes(history, group):
        has_left_for_good = not change.labels
        if change.consumes or has_left_for_good:  # a consumer that will return keeps its labels meanwhile
            labels_by_thread[change.thread] = change.labels
        yield change, frozenset[str]().union(*labels_by_thread.values())


def first_filter_change(history: History, group: str, first_labels: Sequence[str]) -> int:
    """Return when a consumer of a group first started with filter tags other than `first_labels`, or NEVER."""
    for change in member_changes(history, group):
        if change.consumes and change.labels and set(change.labels) != set(first_labels):
            return change.time
    return int(NEVER)


def disputed_labels(history: History, group: str) -> dict[str, int]:
    """Return the filter labels (tags) on which a consumer group's members disagreed at the end of the run: some
    subscribed to them and others did not. Each label maps to the time at which the disagreement began."""
    labels_by_thread = _initial_labels_by_thread(history, group)  # each member is one thread
    disputed_since: dict[str, int] = {}
    for change in member_changes(history, group):
        labels_by_thread[change.thread] = change.labels
        disputed_now = _labels_not_shared_by_all(labels_by_thread.values())
        # Labels that stay disputed keep their time, and settled ones drop out.
        disputed_since = {label: disputed_since.get(label, change.time) for label in disputed_now}
    return disputed_since


def _labels_not_shared_by_all(labels_of_members: Iterable[Sequence[str]]) -> set[str]:
    """Return the labels that some members have and others lack. A member without any has left, and is ignored."""
    label_sets = [set(labels) for labels in labels_of_members if labels]
    if not label_sets:
        return set()
    return set.union(*label_sets) - set.intersection(*label_sets)


def _initial_labels_by_thread(history: History, group: str) -> dict[int, tuple[str, ...]]:
    """Return the labels to which each member of a consumer group subscribed at the start, by its thread."""
    routes = history.meta.traits.routes
    return {} if routes is None else routes.filters_of_members(group)


def _known_to_brokers_at(history: History, change: MemberChange) -> int:
    """Return by when the brokers certainly knew that a consumer had started or stopped (`change`), or NEVER.

    That is the time of the next report of a deployment step, if it confirms that all consumers joined (`all_answered`).
    """
    for event in history.nemesis:
        evidence = event.value.get("evidence") if isinstance(event.value, dict) else None
        if event.time >= change.time and isinstance(evidence, dict) and "all_answered" in evidence:
            return event.time if evidence["all_answered"] is True else int(NEVER)
    return int(NEVER)


def work_of_absent_member(history: History, step: RecordedFault) -> int | None:
    """Find an operation that a consumer began while a deployment `step` should have kept it stopped.

    Return the index of its event, or None.
    """
    events = history.events
    changes = member_changes(history)  # starts (`consumes`) and stops of consumers
    is_invocation = (events.process >= 0) & (events.type == INVOKE)  # negative processes are not clients
    thread_of_event = events.process % history.meta.threads  # as in Jepsen; each consumer is one thread
    stops = [
        change for change in changes if not change.consumes and step.inject_begin <= change.time <= step.inject_end
    ]
    for stop in stops:
        while_stopped = slice(stop.index, _next_start_event(changes, stop))
        is_own_invocation = is_invocation[while_stopped] & (thread_of_event[while_stopped] == stop.thread)
        if is_own_invocation.any():
            return stop.index + int(np.flatnonzero(is_own_invocation)[0])  # the slice begins at `stop.index`
    return None


def _next_start_event(changes: Sequence[MemberChange], stop: MemberChange) -> int | None:
    """Return the index of the event at which a stopped consumer began to consume again; None if it never did."""
    for change in changes:
        if change.thread == stop.thread and change.consumes and change.index > stop.index:
            return change.index
    return None
