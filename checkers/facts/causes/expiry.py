"""Works out from when on a retention limit, on age or on length, allows the removal of each message of a queue."""

from typing import Final, NamedTuple

import numpy as np

from checkers.declarations.claims import Limit
from checkers.facts.faults.clock_errors import largest_clock_error_ns
from checkers.facts.faults.fault_effects import Effect
from checkers.facts.queues.stored_messages import StoredMessages
from checkers.history.columns import NEVER, Int

MAX_LIMIT: Final = int(NEVER) // 2
"""Limits, in nanoseconds or in messages, are capped at this number, so that sums do not overflow."""


class Expiry(NamedTuple):
    """From when on a limit certainly allows the removal of each message of a queue, and from when on it may."""

    certainly_at: Int
    possibly_at: Int


def earliest_expiry(queue: StoredMessages) -> Int:
    """Return for each message the earliest time at which a retention limit may remove it, given correct clocks."""
    earliest = np.full(len(queue.values), NEVER, dtype=np.int64)
    for limit in queue.history.meta.claims.limits:
        if limit.messages is None:
            expires_at = _age_reached_at(queue, limit.age_s)
        else:
            expires_at = _expiry_by_length(queue, limit.messages).possibly_at
        earliest = np.minimum(earliest, expires_at)
    return earliest


def expiry_under(queue: StoredMessages, limit: Limit) -> Expiry:
    """Return when each message expires under a limit on the queue's length or on the age of its messages.

    Of the two times, `possibly_at` also allows for wrong clocks and for sends with an unknown outcome.
    """
    if limit.messages is not None:
        return _expiry_by_length(queue, limit.messages)
    expires_at = _age_reached_at(queue, limit.age_s)
    return Expiry(
        certainly_at=expires_at, possibly_at=np.minimum(expires_at, _expiry_by_wrong_clock(queue, expires_at))
    )


def _age_reached_at(queue: StoredMessages, age_s: float | None) -> Int:
    """Return when each message reaches an age; a time far beyond the run for None."""
    age_ns = MAX_LIMIT if age_s is None else int(min(MAX_LIMIT, age_s * 1e9))
    return queue.sent_at + age_ns


def _expiry_by_wrong_clock(queue: StoredMessages, expires_at: Int) -> Int:
    """Return each message's expiry time, moved earlier by the largest injected clock error.

    No result lies before the message's send or the first clock shift. Without a shift, all results are NEVER.
    """
    faults = queue.faults
    first_shift_at = min((fault.inject_begin for fault in faults if fault.has(Effect.SHIFTS_CLOCK)), default=NEVER)
    not_before = np.maximum(queue.sent_at, first_shift_at)
    earliest: Int = np.maximum(expires_at - largest_clock_error_ns(faults), not_before)
    return earliest


def _expiry_by_length(queue: StoredMessages, max_messages: int) -> Expiry:
    """Return when each message had `max_messages` newer ones, but no time before its own send."""
    max_messages = min(max_messages, MAX_LIMIT)
    expiry = (
        _expiry_by_offsets(queue, max_messages) if queue.has_positions else _expiry_by_send_order(queue, max_messages)
    )
    return Expiry(np.maximum(expiry.certainly_at, queue.sent_at), np.maximum(expiry.possibly_at, queue.sent_at))


def _expiry_by_send_order(queue: StoredMessages, max_messages: int) -> Expiry:
    """Return when a length limit lets each message be dropped from a queue without offsets.

    With a limit of 100, a message with 5 older ones is pushed out at `send_times[105]`. That is `certainly_at`.
    `possibly_at` may be earlier: it assumes that sends with an unknown outcome take up room too (`_min_capacity`).
    """
    send_times = np.sort(queue.sent_at)
    older_count = np.searchsorted(np.sort(queue.acknowledged_at), queue.sent_at)  # acknowledged before each was sent
    return Expiry(
        certainly_at=_times_at(send_times, older_count + max_messages),
        possibly_at=_times_at(send_times, older_count + _min_capacity(queue, max_messages)),
    )


def _min_capacity(queue: StoredMessages, max_messages: int) -> int:
    """Return how many known messages fit into a queue if it has also stored all sends with an unknown outcome."""
    return max(0, max_messages - queue.unknown_sends)


def _expiry_by_offsets(queue: StoredMessages, max_messages: int) -> Expiry:
    """Return when a length limit lets each message be dropped, because `max_messages` newer ones follow it in the log.

    `certainly_at` counts only messages with known offsets. `possibly_at` may be earlier: it assumes that sends with an
    unknown outcome take up room too (`_min_capacity`). Both are arrays by message.
    """
    log = _GrowingLog(queue)
    possibly_at = log.followed_at(newer_count=_min_capacity(queue, max_messages))
    if queue.logs.may_be_truncated_by_queue[queue.queue_number]:  # offsets may be reused: take the earlier estimate
        possibly_at = np.minimum(possibly_at, _expiry_by_send_order(queue, max_messages).possibly_at)
    else:  # but not before the log has grown `max_messages` beyond the message's offset (`min_position`)
        possibly_at = np.maximum(possibly_at, log.reached_at(queue.min_position + max_messages))
    return Expiry(certainly_at=log.followed_at(newer_count=max_messages), possibly_at=possibly_at)


class _GrowingLog:
    """The earliest times at which a queue's log can have reached each of its known offsets."""

    def __init__(self, queue: StoredMessages) -> None:
        """Work out the earliest time at which the log can have been filled up to each known offset.

        If the messages at three successive offsets were sent at the times 5, 9 and 7, the result is 5, 9, 9.
        """
        # `min_position` is each message's offset. Its rank is the index of that offset among the sorted, distinct ones.
        self._offsets, self._rank_by_message = np.unique(queue.min_position, return_inverse=True)
        first_sent_at_by_rank = np.full(len(self._offsets), NEVER, dtype=np.int64)
        np.minimum.at(first_sent_at_by_rank, self._rank_by_message, queue.sent_at)
        self._filled_at: Int = np.maximum.accumulate(first_sent_at_by_rank)

    def followed_at(self, newer_count: int) -> Int:
        """Return for each message when the log had `newer_count` known offsets after it; NEVER if it never had."""
        return _times_at(self._filled_at, self._rank_by_message + newer_count)

    def reached_at(self, offsets: Int) -> Int:
        """Return when the log was filled up to each of these offsets; NEVER for one beyond its end.

        `_filled_at` has that time for each of the sorted `_offsets`. An offset between two of them gets the earlier
        time.
        """
        last_known = np.searchsorted(self._offsets, offsets, side="right") - 1
        return np.where(offsets > self._offsets[-1], NEVER, self._filled_at[np.maximum(last_known, 0)])


def _times_at(times: Int, indices: Int) -> Int:
    """Return `times[indices]`, with NEVER for an index past the end."""
    selected: Int = np.append(times, NEVER)[np.minimum(indices, len(times))]
    return selected
