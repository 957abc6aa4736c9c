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
        """Return for each member the time from its first to its last question in vain within a span."""
        inside = (times[(begin <= times) & (times <= end)] for times in self.in_vain)
        return [int(np.ptp(times)) if len(times) else 0 for times in inside] or [0]

    def asking_ns(self, begin: int, end: int) -> list[int]:
        """Return for how long each member asked for messages within a span; the whole span if no member is known."""
        return [
            end - begin - int((np.clip(until, begin, end) - np.clip(since, begin, end)).sum())
            for since, until in self.occupied
        ] or [end - begin]


def members_of(history: History, threads: frozenset[int] | None = None) -> Members:
    """Return the members of the run's consumer groups, or those with these threads. Push consumers are left out, since
    they poll while they handle."""
    events = history.events
    reads = history.reads
    if "poll" not in history.functions:
        return Members()
    thread = events.process % history.meta.threads if history.meta.threads else events.process
    polls = np.flatnonzero((events.f == history.functions.index("poll")) & (events.type == INVOKE))
    polls = polls[events.partner[polls] >= 0]
    if threads is not None:
        polls = polls[np.isin(thread[polls], list(threads))]
    empty_polls = np.setdiff1d(polls[events.type[events.partner[polls]] == OK], reads.invoked[reads.stop > reads.start])
    handlings = reads.invoked[(reads.kind == HANDLE) & (reads.type != INFO)]
    vain_polls = np.setdiff1d(polls[events.type[events.partner[polls]] == OK], _polls_with_older_messages(history))
    occupied = []
    in_vain = []
    for member in np.unique(thread[polls]).tolist():
        handled = np.unique(handlings[thread[handlings] == member])
        empty = empty_polls[thread[empty_polls] == member]
        operations = np.append(np.union1d(polls[thread[polls] == member], handled), len(events.time) - 1)
        following = operations[np.searchsorted(operations[:-1], np.append(handled, empty), side="right")]
        next_begin = events.time[following]
        work_end = np.minimum(events.time[events.partner[handled]] + ACKNOWLEDGING_NS, next_begin[: len(handled)])
        pause_end = next_begin[len(handled) :]
        pause_begin = np.minimum(events.time[events.partner[empty]] + PAUSE_NS, pause_end)
        # If another process goes on, the member was killed, which is no pause of its own choice.
        is_pause = events.process[empty] == events.process[following[len(handled) :]]
        occupied.append(
            (np.append(events.time[handled], pause_begin[is_pause]), np.append(work_end, pause_end[is_pause]))
        )
        in_vain.append(events.time[vain_polls[thread[vain_polls] == member]])
    return Members(tuple(occupied), tuple(in_vain))


def _polls_with_older_messages(history: History) -> Int:
    """Return the invocations of the reads that returned a message whose send had begun before them."""
    sent = np.full(len(history.values) + 1, -1, dtype=np.int64)  # the last is that of an unreadable body
    sent[history.sends.value] = history.sends.invoked
    asked: Int = history.reads.invoked[history.entries.read].astype(np.int64)
    return asked[sent[history.entries.value] < asked]
