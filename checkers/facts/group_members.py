"""When did the members of a consumer group not ask for messages? A broker owes them nothing meanwhile."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

import numpy as np

from checkers.history.columns import HANDLE, INFO, INVOKE, OK, History, Int

ACKNOWLEDGING_NS: Final = 100_000_000
"""So much of the time from a handling to the member's next operation counts as its own work. If the acknowledgement
takes longer, the member waits for the broker."""

PAUSE_NS: Final = 500_000_000
"""A member that got nothing, and asks again within this time, counts as asking all the while."""


@dataclass(frozen=True, slots=True, eq=False)
class Members:
    """For each member that polls and handles in turn, the beginnings and ends of the spans in which it did not ask,
    and the times at which it asked in vain: it got nothing, or only messages that were sent after it had asked."""

    occupied: tuple[tuple[Int, Int], ...] = ()
    in_vain: tuple[Int, ...] = ()

    def in_vain_ns(self, begin: int, end: int) -> list[int]:
        """Return for each consumer the time between its first and its last fruitless poll within a span; [0] if no
        consumer is known. A poll is fruitless if it got no message that was sent before it."""
        durations = []
        for poll_times in self.in_vain:
            inside = poll_times[(begin <= poll_times) & (poll_times <= end)]
            durations.append(int(inside.max() - inside.min()) if len(inside) else 0)
        return durations or [0]

    def asking_ns(self, begin: int, end: int) -> list[int]:
        """Return for how long each member asked for messages within a span; the whole span if no member is known."""
        durations = []
        for busy_from, busy_until in self.occupied:
            busy_ns = np.clip(busy_until, begin, end) - np.clip(busy_from, begin, end)
            durations.append(end - begin - int(busy_ns.sum()))
        return durations or [end - begin]


def members_of(history: History, threads: frozenset[int] | None = None) -> Members:
    """Return for each consumer when it did not poll, and when it polled without getting a waiting message.

    `threads` selects some of the consumers. Push consumers are left out, since they poll while they handle.
    """
    events = history.events
    reads = history.reads
    if "poll" not in history.functions:
        return Members()
    thread_of_event = events.process % history.meta.threads if history.meta.threads else events.process
    polls = _completed_polls(history)  # here, an operation is the event index of its invocation
    if threads is not None:
        polls = polls[np.isin(thread_of_event[polls], list(threads))]
    successful_polls = polls[events.type[events.partner[polls]] == OK]
    empty_polls = np.setdiff1d(successful_polls, reads.invoked[reads.stop > reads.start])
    fruitless_polls = np.setdiff1d(successful_polls, _polls_with_older_messages(history))
    handlings = reads.invoked[(reads.kind == HANDLE) & (reads.type != INFO)]

    spans_without_polling = []
    fruitless_poll_times = []
    for member in np.unique(thread_of_event[polls]).tolist():
        own_polls = polls[thread_of_event[polls] == member]
        own_empty_polls = empty_polls[thread_of_event[empty_polls] == member]
        own_handlings = np.unique(handlings[thread_of_event[handlings] == member])
        spans_without_polling.append(_spans_without_polling(history, own_polls, own_empty_polls, own_handlings))
        own_fruitless_polls = fruitless_polls[thread_of_event[fruitless_polls] == member]
        fruitless_poll_times.append(events.time[own_fruitless_polls])
    return Members(tuple(spans_without_polling), tuple(fruitless_poll_times))


def _completed_polls(history: History) -> Int:
    """Return the event indices of the invocations of all polls whose end is recorded."""
    events = history.events
    is_poll = events.f == history.functions.index("poll")
    has_completion = events.partner >= 0
    return np.flatnonzero(is_poll & (events.type == INVOKE) & has_completion)


def _spans_without_polling(history: History, polls: Int, empty_polls: Int, handlings: Int) -> tuple[Int, Int]:
    """Return the begin and end times of the spans in which one consumer handled messages, or paused after an empty
    poll. Its operations are given as the event indices of their invocations."""
    operations = np.union1d(polls, handlings)
    work_begin, work_end = _handling_spans(history, operations, handlings)
    pause_begin, pause_end = _pause_spans(history, operations, empty_polls)
    return np.append(work_begin, pause_begin), np.append(work_end, pause_end)


def _next_operations(history: History, operations: Int, after: Int) -> Int:
    """Return for each event index in `after` the next one in the sorted `operations`, or else the history's last."""
    last_event = len(history.events.time) - 1
    following: Int = np.append(operations, last_event)[np.searchsorted(operations, after, side="right")]
    return following


def _handling_spans(history: History, operations: Int, handlings: Int) -> tuple[Int, Int]:
    """Return when a consumer began and ended each handling of messages, including some time to acknowledge them.

    `handlings` and all the consumer's `operations` are given as the event indices of their invocations.
    """
    events = history.events
    completed_at = events.time[events.partner[handlings]]
    next_begin = events.time[_next_operations(history, operations, handlings)]
    return events.time[handlings], np.minimum(completed_at + ACKNOWLEDGING_NS, next_begin)


def _pause_spans(history: History, operations: Int, empty_polls: Int) -> tuple[Int, Int]:
    """Return the beginnings and ends of a consumer's pauses: from `PAUSE_NS` after an empty poll to its next operation.

    `empty_polls` and all the consumer's `operations` are given as the event indices of their invocations.
    """
    events = history.events
    following = _next_operations(history, operations, empty_polls)
    pause_end = events.time[following]
    pause_begin = np.minimum(events.time[events.partner[empty_polls]] + PAUSE_NS, pause_end)
    # If another process goes on, the consumer was killed, which is no pause of its own choice.
    is_pause = events.process[empty_polls] == events.process[following]
    return pause_begin[is_pause], pause_end[is_pause]


def _polls_with_older_messages(history: History) -> Int:
    """Return the invocations of the reads that returned a message whose send had begun before them."""
    send_by_value = np.full(len(history.values) + 1, -1, dtype=np.int64)  # one more for the value -1 (unreadable)
    send_by_value[history.sends.value] = history.sends.invoked
    read_by_entry: Int = history.reads.invoked[history.entries.read].astype(np.int64)
    return read_by_entry[send_by_value[history.entries.value] < read_by_entry]
