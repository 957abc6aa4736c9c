"""For how long did consumers get nothing although a message waited for them? A part of C14.

A consumer that is dead, paused or left without a partition records no failure. So the waiting of the messages is taken
for the operations of a scope, and `checkers/facts/outages.py` finds the outages in them as it does in sends.
"""

from __future__ import annotations

from typing import Final

import numpy as np

from checkers.facts.client_absences import absent_hosts
from checkers.facts.facts import Facts
from checkers.facts.group_deliveries import RECEIVERS, TIMER_PRECISION_NS, deliveries_to, occurrences
from checkers.facts.outages import Scope
from checkers.facts.send_answers import PROMISED
from checkers.history.columns import HANDLE, NEVER, Int

DELIVERY: Final = "delivery"


def waiting_scopes(facts: Facts) -> list[Scope]:
    """Return a scope of all messages of each group, and one for each queue unless the consumers know no queues.

    There are none if the reads of the consumers show their outages: they neither use gRPC, take time, nor are absent.
    """
    history, sends, meta = facts.history, facts.history.sends, facts.history.meta
    is_grpc = bool(history.lab("receive"))
    if is_grpc:
        progress = [deliveries_to(history, RECEIVERS)]
    elif meta.handling_ns is not None or any(absent_hosts(history, window) for window in facts.windows):
        progress = [occurrences(history, group, HANDLE) for group in meta.consumer_groups]
    else:
        return []
    ready = history.events.time[sends.returned] + (meta.delay_ns + TIMER_PRECISION_NS if meta.delay_ns else 0)
    owed = facts.promised & (sends.sentinel == 0) & (ready <= facts.span.load_end)
    parts = {DELIVERY: owed}
    for queue in () if is_grpc else np.unique(facts.send_queue[owed & (facts.send_queue >= 0)]).tolist():
        parts[f"{DELIVERY} {facts.queue_name(queue)}"] = owed & (facts.send_queue == queue)
    scopes = []
    for served in progress:
        done = served.first_times(history)[sends.value]
        exists = (done < NEVER) | facts.logs.drained[sends.value]
        scopes += [_waits(name, ready[rows & exists], done[rows & exists]) for name, rows in parts.items()]
    return scopes


def _waits(name: str, ready: Int, done: Int) -> Scope:
    """Return an operation for each message, which ends when it was served. It begins when the one before it ended, or
    later when a message was ready. Of the messages that were never served, only those after the last one wait."""
    is_served = done < NEVER
    order = np.flatnonzero(is_served | (ready > done[is_served].max(initial=-1)))
    order = order[np.argsort(done[order], kind="stable")]
    ready, done = ready[order], done[order]
    first_ready = np.minimum.accumulate(ready[::-1])[::-1]
    previous = np.concatenate([[0], done])[: len(done)]
    begin = np.where(done < NEVER, np.clip(first_ready, previous, done), ready)
    return Scope(name, begin, done, np.full(len(done), PROMISED))
