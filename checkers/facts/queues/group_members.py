"""Finds the times in which consumers were busy or paused and asked for nothing, so that their wait is no outage."""

from dataclasses import dataclass
from typing import Final, NamedTuple

import numpy as np

from checkers.history.columns import FAIL, HANDLE, INFO, INVOKE, OK, History, Int

ACK_ALLOWANCE_NS: Final = 100_000_000
"""So much of the time from a handling to the member's next operation counts as its own work. If the acknowledgement
takes longer, the member waits for the broker."""

MAX_POLL_BACKOFF_NS: Final = 500_000_000
"""A member that got nothing, and asks again within this time, counts as asking all the while."""

MIN_POLL_WAIT_NS: Final = 400_000_000
"""A poll that fails after so long has waited for a message."""

FETCH_ROUND_NS: Final = 1_000_000_000
"""A client that fetches from one of its queues also asks for the others within this time."""


class Receipts(NamedTuple):
    """The messages that one member has polled, in that order."""

    received_at: Int
    sent_at: Int
    queue: Int


@dataclass(frozen=True, slots=True, eq=False)
class Members:
    """For each member that polls and handles in turn, the beginnings and ends of the spans in which it did not ask,
    and the times at which it asked in vain: it got nothing, or only messages that were sent after it had asked."""

    occupied: tuple[tuple[Int, Int], ...] = ()
    in_vain: tuple[Int, ...] = ()
    received: tuple[Receipts, ...] = ()

    def newest_received_ns(self, begin: int, end: int) -> list[int]:
        """Return for each consumer when the newest message that it polled within a span was sent; 0 without one."""
        newest = []
        for received_at, sent_at, _ in self.received:
            newest.append(int(sent_at[(begin < received_at) & (received_at < end)].max(initial=0)))
        return newest or [0]

    def fetched_newer(self, begin: int, end: int, sent_after: int) -> list[bool]:
        """Tell for each consumer whether it went on fetching messages that were `sent_after` a time within a span.

        One large fetch does not count, since a client may hand out its queues one after the other. So the consumer must
        return to a queue after another one, or get a message that was sent well after it had begun with that queue.
        """
        have_fetched = []
        for receipts in self.received:
            is_inside = (begin < receipts.received_at) & (receipts.received_at < end)
            received_at, sent_at, queue = (column[is_inside] for column in receipts)
            is_newer = sent_at > sent_after
            has_alternated = np.count_nonzero(np.diff(queue[is_newer])) >= len(np.unique(queue[is_newer])) > 1
            _, first_rows, queue_numbers = np.unique(queue, return_index=True, return_inverse=True)
            is_of_later_fetch = sent_at > received_at[first_rows][queue_numbers] + FETCH_ROUND_NS
            have_fetched.append(bool(has_alternated or (is_newer & is_of_later_fetch).any()))
        return have_fetched or [False]

    def in_vain_ns(self, begin: int, end: int) -> list[int]:
        """Return for each consumer the time from its first to its last fruitless poll in a span; [0] without consumers.

        A fruitless poll returned no backlog: nothing, or only messages sent after the poll began.
        """
        durations = []
        for poll_times in self.in_vain:  # one array per consumer
            inside = poll_times[(begin <= poll_times) & (poll_times <= end)]
            durations.append(int(inside.max() - inside.min()) if len(inside) else 0)
        return durations or [0]

    def asking_ns(self, begin: int, end: int) -> list[int]:
        """Return for each consumer how long it polled within a span, which is all the time that it was not busy.

        If no consumer is known, the list has one element: the length of the span.
        """
        durations = []
        for busy_from, busy_until in self.occupied:
            busy_ns = np.clip(busy_until, begin, end) - np.clip(busy_from, begin, end)
            durations.append(end - begin - int(busy_ns.sum()))
        return durations or [end - begin]


def members_of(history: History, threads: frozenset[int] | None = None) -> Members:
    """Return for each consumer when it was busy or paused (`occupied`), and when it polled `in_vain`.

    A poll is in vain if it returned no backlog: nothing at all, or only messages sent after it began. `threads` selects
    the consumers; None means all.
    """
    if "poll" not in history.functions:  # push consumers record no polls
        return Members()
    consumers = _split_by_thread(history, _consumer_operations(history, threads))
    return Members(
        occupied=tuple(
            _spans_without_polling(history, consumer.polls, consumer.empty_polls, consumer.handlings)
            for consumer in consumers
        ),
        in_vain=tuple(history.events.time[consumer.polls_without_backlog] for consumer in consumers),
        received=tuple(_receipts(history, consumer.polls) for consumer in consumers),
    )


def empty_poll_times(history: History, thread: int) -> Int:
    """Return when a consumer began each poll that returned nothing, in order. One that failed at once does not count,
    since it need not have looked for a message."""
    events = history.events
    operations = _consumer_operations(history, frozenset({thread}))
    polls = operations.polls
    has_waited = _completion_times(history, polls) - events.time[polls] >= MIN_POLL_WAIT_NS
    has_failed = events.type[events.partner[polls]] == FAIL
    timed_out = polls[has_waited & has_failed]
    times: Int = events.time[np.union1d(operations.empty_polls, timed_out)]
    return times


def handlings_during(history: History, begin: int, end: int) -> tuple[int, ...]:
    """Return the invocation events of the handlings that overlap a span."""
    reads = history.reads
    overlaps = (history.events.time[reads.invoked] < end) & (history.events.time[reads.returned] > begin)
    return tuple(reads.invoked[(reads.kind == HANDLE) & overlaps].tolist())


def _receipts(history: History, polls: Int) -> Receipts:
    """Return the messages that the polls with these invocation events returned."""
    entries = history.entries
    send_events = _send_event_by_value(history)[entries.value]
    is_wanted = np.isin(history.reads.invoked, polls)[entries.read] & (send_events >= 0)
    time = history.events.time
    rows = entries.read[is_wanted]
    queues = history.reads.queue[rows].astype(np.int64)
    return Receipts(time[history.reads.returned[rows]], time[send_events[is_wanted]], queues)


class _ConsumerOperations(NamedTuple):
    """Operations of consumers, as the sorted event indices of their invocations."""

    polls: Int
    empty_polls: Int
    polls_without_backlog: Int  # they got nothing, or only messages that were sent after they began
    handlings: Int


def _consumer_operations(history: History, threads: frozenset[int] | None) -> _ConsumerOperations:
    """Return the polls of some client threads (None: all) and all handler calls, as indices of invocation events.

    Two subsets of the successful polls are listed too: those that returned nothing, and those that returned no message
    sent before the poll began (no backlog).
    """
    reads = history.reads  # a row for each poll, handler call or other read
    polls = _polls_of_threads(history, threads)
    completions = history.events.partner[polls]
    successful_polls = polls[history.events.type[completions] == OK]
    reads_with_messages = reads.invoked[reads.stop > reads.start]  # start:stop are a read's rows of messages
    handlings = reads.invoked[(reads.kind == HANDLE) & (reads.type != INFO)]  # INFO: outcome unknown
    return _ConsumerOperations(
        polls=polls,
        empty_polls=np.setdiff1d(successful_polls, reads_with_messages),
        polls_without_backlog=np.setdiff1d(successful_polls, _polls_with_older_messages(history)),
        handlings=np.unique(handlings),
    )


def _polls_of_threads(history: History, threads: frozenset[int] | None) -> Int:
    """Return the invocation events of the completed polls of some client threads (None: all)."""
    polls = _completed_polls(history)
    return polls if threads is None else polls[np.isin(_thread_by_event(history)[polls], list(threads))]


def _thread_by_event(history: History) -> Int:
    """Return the client thread of each event. As in Jepsen, it is the process number modulo the number of threads."""
    processes = history.events.process.astype(np.int64)
    return processes % history.meta.threads if history.meta.threads else processes


def _split_by_thread(history: History, operations: _ConsumerOperations) -> list[_ConsumerOperations]:
    """Split `operations`, a tuple of arrays of event indices, into one such tuple per client thread.

    Threads that never polled are left out.
    """
    thread_by_event = _thread_by_event(history)
    parts = []
    for thread in np.unique(thread_by_event[operations.polls]).tolist():
        own_events = [events[thread_by_event[events] == thread] for events in operations]
        parts.append(_ConsumerOperations(*own_events))
    return parts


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

    `handlings` and all the consumer's `operations` are given as the event indices of their invocations. A handling ends
    at the latest when the consumer's next operation begins.
    """
    events = history.events
    completed_at = _completion_times(history, handlings)
    next_begin = events.time[_next_operations(history, operations, handlings)]
    return events.time[handlings], np.minimum(completed_at + ACK_ALLOWANCE_NS, next_begin)


def _pause_spans(history: History, operations: Int, empty_polls: Int) -> tuple[Int, Int]:
    """Return the begin and end times of a consumer's pauses between an empty poll and its next operation.

    `empty_polls` and all the consumer's `operations` are given as the event indices of their invocations. A gap in
    which the consumer was killed is no pause.
    """
    events = history.events
    following = _next_operations(history, operations, after=empty_polls)
    pause_end = events.time[following]
    backoff_end = _completion_times(history, empty_polls) + MAX_POLL_BACKOFF_NS  # a backoff still counts as polling
    pause_begin = np.minimum(backoff_end, pause_end)
    is_voluntary = events.process[empty_polls] == events.process[following]  # a new process means it was killed
    return pause_begin[is_voluntary], pause_end[is_voluntary]


def _completion_times(history: History, invocations: Int) -> Int:
    """Return when the operations with these invocation events ended."""
    completions = history.events.partner[invocations]
    times: Int = history.events.time[completions]
    return times


def _polls_with_older_messages(history: History) -> Int:
    """Return the invocations of the reads that returned a message whose send had begun before them."""
    entries = history.entries  # a row for each message that a read returned
    send_events = _send_event_by_value(history)[entries.value]  # -1 if unknown, which counts as older
    read_events: Int = history.reads.invoked[entries.read].astype(np.int64)
    return read_events[send_events < read_events]


def _send_event_by_value(history: History) -> Int:
    """Return for each message (by value number) the index of the event that began its send; -1 if there is none."""
    send_events = np.full(len(history.values) + 1, -1, dtype=np.int64)  # one more for the value -1 (unreadable)
    send_events[history.sends.value] = history.sends.invoked
    return send_events
