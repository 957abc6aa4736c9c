"""Makes the order inside a batch count when a FIFO queue is checked: one call enqueued or dequeued several values.

The two times of a call do not tell that order. So the values of a batch count as concurrent, except where the other end
of the queue contradicts their order: there two values are made to follow one another, and the history shows the
anomaly. That is exact if every value was enqueued once: any wrong order of a FIFO queue shows in two values.
"""

from collections.abc import Hashable, Sequence
from dataclasses import replace
from typing import Final

from checkers.linearizability.formats.calls import NOT_COMPLETED, UNSET, Call, RawHistory
from checkers.linearizability.formats.recording import FAIL, INFO, OK
from checkers.linearizability.subhistory import hashable

NEVER: Final = float("inf")


def with_batch_order(raw_history: RawHistory, calls: Sequence[Call]) -> list[Call]:
    """Return the calls with times that make the order within batches of a FIFO queue count."""
    if not any(call.batch for call in calls):
        return list(calls)
    enqueues = {
        hashable(call.argument): place for place, call in enumerate(calls) if call.f == "enqueue" and call.kind != FAIL
    }
    if len(enqueues) < sum(call.f == "enqueue" and call.kind != FAIL for call in calls):
        raw_history.doubts.append("some value was enqueued more than once, so the order within batches is unknown")
        return list(calls)
    dequeues = {
        hashable(call.result): place for place, call in enumerate(calls) if call.f == "dequeue" and call.kind == OK
    }
    has_pending_dequeue = any(
        call.f == "dequeue" and call.kind == INFO and call.result in (None, UNSET) for call in calls
    )
    batches: dict[tuple[str, int, Hashable], list[int]] = {}
    for place, call in enumerate(calls):
        if call.batch is not None and call.kind == OK:
            batches.setdefault((call.f, call.batch[0], hashable(call.key)), []).append(place)
    adjusted = list(calls)
    for (f, _, _), places in batches.items():
        if f == "enqueue":
            counterparts = [dequeues.get(hashable(calls[place].argument)) for place in places]
        else:
            counterparts = [enqueues.get(hashable(calls[place].result)) for place in places]
            _delay_empty_answer(adjusted, places, counterparts)
        contradiction = _find_contradiction(calls, counterparts, missing=f == "enqueue")
        if contradiction is None:
            continue
        first, second = contradiction
        if has_pending_dequeue and counterparts[first] is None:
            raw_history.doubts.append("a dequeue of unknown outcome may have taken the missing value of a batch")
            continue
        _separate(adjusted, places[first], places[second])
        _separate(adjusted, counterparts[second], counterparts[first])
    return adjusted


def _delay_empty_answer(adjusted: list[Call], places: Sequence[int], counterparts: Sequence[int | None]) -> None:
    """Let the last dequeue of a drain, which found nothing, begin only after the others can have taken their values."""
    last = adjusted[places[-1]]
    if last.result is None:
        earliest = max([last.invoked, *(adjusted[other].invoked for other in counterparts if other is not None)])
        adjusted[places[-1]] = replace(last, invoked=min(earliest, last.completed))


def _separate(adjusted: list[Call], first: int | None, second: int | None) -> None:
    """Make two calls that happened one after the other follow one another in time, if both are known."""
    if first is None or second is None:
        return
    adjusted[first] = replace(adjusted[first], completed=adjusted[first].invoked)
    adjusted[second] = replace(adjusted[second], invoked=max(adjusted[second].invoked, adjusted[second].completed))


def _find_contradiction(
    calls: Sequence[Call], counterparts: Sequence[int | None], *, missing: bool
) -> tuple[int, int] | None:
    """Return two indices of a batch whose counterparts took effect in the opposite order, None if there are none.

    `missing`: a value that was enqueued earlier and never came out contradicts every later one that did.
    """
    latest: tuple[float, int] | None = None
    last_in_batch: dict[int, tuple[int, int]] = {}
    for place, other in enumerate(counterparts):
        if other is None:
            if missing and (latest is None or latest[0] < NEVER):
                latest = NEVER, place
            continue
        call = calls[other]
        end = call.completed if call.kind == OK and call.completed != NOT_COMPLETED else NEVER
        if latest is not None and end < latest[0]:
            return latest[1], place
        if latest is None or call.invoked > latest[0]:
            latest = call.invoked, place
        if call.batch is not None:
            batch, turn = call.batch
            if batch in last_in_batch and turn < last_in_batch[batch][0]:
                return last_in_batch[batch][1], place
            last_in_batch[batch] = turn, place
    return None
