"""Reads from a history the calls that commit or fetch consumer offsets, for the check consumer-offsets-kept."""

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any, Final

from checkers.facts.facts import Facts
from checkers.history.columns import NEVER
from checkers.history.rare_operations import Operation, operations_of
from checkers.results.verdict import Findings

OFFSET_OPERATIONS: Final = ("commit", "fetch-offset")


def calls_by_group_and_queue(facts: Facts, findings: Findings) -> dict[tuple[str, str], list[OffsetCall]]:
    """Return the commits and fetches of offsets by (consumer group, queue).

    A call that does not name its group and queue is skipped, and makes the check undecided (`doubt`).
    """
    calls: dict[tuple[str, str], list[OffsetCall]] = {}
    for kind in OFFSET_OPERATIONS:
        for operation in operations_of(facts.history, kind):
            group = operation.field("group")
            queues = queues_of_operation(operation)
            if not isinstance(group, str) or not queues:
                findings.doubt(f"a {kind} does not name its group and queue")
                continue
            for queue in queues:
                sent_offset = offset_of(operation.argument, queue)
                answer = offset_of(operation.result, queue)
                calls.setdefault((group, queue), []).append(OffsetCall(operation, sent_offset, answer))
    return calls


@dataclass(frozen=True, slots=True)
class OffsetCall:
    """One operation on one queue: the offset that the client named, and the one that it was answered."""

    operation: Operation
    sent_offset: Any
    answer: Any


def queues_of_operation(operation: Operation) -> list[str]:
    """Return the queues that an operation concerns: its `queue` field, or the keys of its value."""
    named = operation.field("queue")
    if isinstance(named, str):
        return [named]
    value = operation.argument if isinstance(operation.argument, dict) else operation.result
    return [str(queue) for queue in value] if isinstance(value, dict) else []


def offset_of(value: Any, queue: str) -> Any:
    """Return the offset of a queue: the value itself, or the queue's entry if the value is a table of queues."""
    return value.get(queue) if isinstance(value, dict) else value


def invocations_and_completions(facts: Facts, calls: Iterable[OffsetCall]) -> list[tuple[int, bool, OffsetCall]]:
    """Return the start and the end of each call, oldest first, as (position in the history, is the end, call)."""
    events: list[tuple[int, bool, OffsetCall]] = []
    for call in calls:
        operation = call.operation
        events.append((operation.begin, False, call))
        if operation.end < NEVER:
            events.append((operation.end, True, call))
        elif operation.returned is not None:  # it returned with an unknown outcome, for which `end` is NEVER
            events.append((int(facts.history.events.position[operation.returned.index]), True, call))
    return sorted(events, key=lambda event: event[:2])
