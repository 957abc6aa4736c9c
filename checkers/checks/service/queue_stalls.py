"""Finds a queue that delivers nothing while the other queues of its replica group do. A part of C15.

Such a stall is undecided, since the history does not show whether a consumer had been assigned that queue.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final

import numpy as np

from checkers.checks.service.owed_progress import obligations
from checkers.checks.service.stall_search import backlog_excuses, delivery_stalls, queues_of
from checkers.checks.service.stalls import Stall, is_machines_stall
from checkers.checks.service.waiting_consumers import Readers, readers_of
from checkers.excuses import Excuse
from checkers.facts.facts import Facts
from checkers.facts.group_deliveries import reads_of
from checkers.facts.passed_over_queues import have_members_changed
from checkers.history.columns import NEVER, distinct

MIN_OVERDUE_MESSAGES: Final = 3
"""Fewer may each be waiting for a timer of their own."""


def queue_stalls(
    facts: Facts, group: str, allowed_ns: int, reported: Sequence[Stall], excuses: list[Excuse]
) -> Iterator[Stall]:
    """Yield the stalls of a group's single queues, except during its `reported` stalls and changes of consumers.

    Those that a backlog explains are added to `excuses` instead.
    """
    is_in_group = queues_of(facts, group)
    if np.count_nonzero(is_in_group) < 2 or not facts.history.meta.consumer_groups:
        return
    allowed_ns += round((facts.history.meta.claims.redelivery_s or 0) * 1e9) + (facts.history.meta.handling_ns or 0)
    owed = obligations(facts, group, every_client=True)
    for readers in readers_of(facts, is_in_group):
        if not readers.consumer_group:
            continue
        is_overdue = np.minimum(readers.first, facts.span.load_end) - readers.acked > allowed_ns
        queues, counts = np.unique(readers.queue[is_overdue], return_counts=True)
        for queue in queues[counts >= MIN_OVERDUE_MESSAGES].tolist():
            for stall in delivery_stalls(facts, group, _of_queue(readers, queue), allowed_ns, excuses, owed):
                if stall.count < MIN_OVERDUE_MESSAGES or _is_explained(facts, stall, allowed_ns, reported):
                    continue
                got_other_backlog = (is_overdue & (stall.begin < readers.first) & (readers.first < stall.end)).any()
                if readers.may_be_busy_unseen and got_other_backlog:
                    excuses += backlog_excuses(facts, stall)
                else:
                    yield replace(stall, queue=facts.queue_name(queue))


def _of_queue(readers: Readers, queue: int) -> Readers:
    """Narrow a consumer group to one queue. A redelivery counts, since an ordered queue waits for its retries."""
    history = readers.facts.history
    reads = history.reads
    is_own = readers.queue == queue
    first = readers.first[is_own]
    has_messages = reads_of(history, readers.consumer_group) & (reads.queue == queue) & (reads.stop > reads.start)
    got = distinct(np.concatenate([first[first < NEVER], history.events.time[reads.returned[has_messages]]]))
    last_got = int(got.max(initial=-1))
    return replace(
        readers, got=got, last_got=last_got, queue=readers.queue[is_own], acked=readers.acked[is_own], first=first
    )


def _is_explained(facts: Facts, stall: Stall, allowed_ns: int, reported: Sequence[Stall]) -> bool:
    return (
        any(other.begin < stall.end and stall.begin < other.end for other in reported if other.what != "idle")
        or (stall.has_ended and have_members_changed(facts, stall.onset, stall.begin))
        or is_machines_stall(facts, stall, allowed_ns)
    )
