"""Maps a run's sends and reads to operations on an append-only log, for checking its linearizability.

It says which ones count as appends, and which as reads that found nothing at an offset. The line about linearizability
in a verdict and `lab check --model append-log` both follow these rules.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

import numpy as np

from checkers.declarations.drain_rules import DrainRule
from checkers.facts.faults.commands import removing_commands
from checkers.facts.faults.nemesis_events import phases, recorded_faults
from checkers.history.columns import DRAIN, FAIL, HANDLE, MODE_SUBSCRIBE, OK, History, Int, Mask
from checkers.history.event import Event

ANY_QUEUE: Final = -1


def why_no_logs(history: History) -> str:
    """Return why the queues of a run cannot be judged as logs; empty if they can."""
    meta = history.meta
    sends = history.sends
    if meta.brokers_enqueue_later:
        return "brokers enqueue these messages later, maybe more than once"
    if meta.traits.routes is not None and meta.traits.routes.bound:
        return "an exchange copies these messages to several queues"
    if not (sends.offset >= 0).any() and ((sends.type == OK).any() or not len(history.entries.offset)):
        return f"the answers to sends have no {meta.words.position}"
    return ""


def entries_read(history: History) -> Int:
    """Return the entries (messages in answers) that show what a log held at an offset."""
    is_answer = (history.reads.type != FAIL) & (history.reads.kind != HANDLE)
    return np.flatnonzero(is_answer[history.entries.read] & (history.entries.offset >= 0))


def stored_by_attempts(history: History, send_rows: Int, queues: Int, has_place_by_send: Mask) -> Mask:
    """Mark the copies of messages that an attempt of their send can have stored. Each attempt stores at most one.

    A copy is given by its send (-1: none) and its queue. `has_place_by_send` marks the sends whose answer accounts for
    one attempt and one copy; that copy is not among the given ones.
    """
    is_stored = np.zeros(len(queues), dtype=bool)
    used: dict[int, list[int]] = {}  # by send: the queues of the attempts that have a copy
    for copy, (send, queue) in enumerate(zip(send_rows.tolist(), queues.tolist(), strict=True)):
        if send < 0 or history.sends.type[send] == FAIL:
            continue
        attempts = _attempts_by_queue(history, send)
        taken = used.setdefault(send, [int(history.sends.queue[send])] if has_place_by_send[send] else [])
        for target in (queue, ANY_QUEUE):
            if target in attempts and (history.meta.client_resends or taken.count(target) < attempts[target]):
                taken.append(target)
                is_stored[copy] = True
                break
    return is_stored


def _attempts_by_queue(history: History, send: int) -> dict[int, int]:
    """Count the attempts of a send that may have stored its message, by their queue or ANY_QUEUE."""
    sends = history.sends
    requested = int(sends.requested_queue[send])
    names = history.other_attempts.get(int(sends.invoked[send]))
    if names is None:
        counts = {requested: int(sends.attempts[send]) - 1}
        queues = [int(sends.queue[send])]
    else:
        counts = {}
        unread = len(history.queues)  # stands for a queue that occurs nowhere else
        queues = [requested if name is None else history.queue_numbers.get(name, unread) for name in names]
        queues += [int(sends.queue[send])] if sends.type[send] == OK else []
    for queue in queues:
        counts[queue] = counts.get(queue, 0) + 1
    return counts


@dataclass(frozen=True, slots=True, eq=False)
class EmptyReads:
    """Answers of a `node` that a `queue` has nothing from an `offset` on, with the indices of their two events."""

    queue: Int
    offset: Int
    invoked: Int
    returned: Int
    node: Int


def empty_reads(history: History) -> EmptyReads:
    """Return the answers to `end`, and the empty polls and reads for which the client has recorded the offset.

    A filter may hide messages, and a subscribed consumer's poll may end before any broker has answered. Answers from
    before the first send test nothing.
    """
    reads = history.reads
    ends = history.ends
    is_answer = (reads.type == OK) & (reads.mode != MODE_SUBSCRIBE) & (reads.gaps_allowed == 0)
    is_answer &= reads.invoked > history.sends.invoked.min(initial=len(history))
    # The client of a system file may tell the first position (0 or 1) as the end of a log that was rightly emptied.
    lowest = 2 if history.meta.claims.by and _may_be_trimmed(history) else 0
    rows = np.flatnonzero(is_answer & (reads.nothing_at >= lowest))
    return EmptyReads(
        queue=np.concatenate([ends.queue, reads.queue[rows]]),
        offset=np.concatenate([ends.length, reads.nothing_at[rows]]),
        invoked=np.concatenate([ends.invoked, reads.invoked[rows]]),
        returned=np.concatenate([ends.returned, reads.returned[rows]]),
        node=np.concatenate([ends.node, reads.node[rows]]),
    )


def rows_by_queue(queue: Int) -> dict[int, Int]:
    """Return for each queue number the rows in which a column has it."""
    order = np.argsort(queue, kind="stable")
    spans = np.split(order, np.flatnonzero(np.diff(queue[order])) + 1)
    return {int(queue[span[0]]): span for span in spans if len(span)}


def _untrimmed_scope(event: Event) -> str | None:
    """Return the scope in which an event of the lab says that nothing was trimmed (rule D10), None for other events."""
    step = event.value if event.f == "drain-step" and isinstance(event.value, dict) else {}
    return str(step.get("scope")) if step.get("rule") == DrainRule.RETAINED and step.get("ok") is True else None


def _may_be_trimmed(history: History) -> bool:
    """Return whether a limit, a consumer or a command was allowed to remove the beginning of a log."""
    claims = history.meta.claims
    return bool(
        claims.limits or claims.consuming_removes or removing_commands(recorded_faults(history, phases(history)))
    )


def skipped_by_drains(history: History, positions: Mapping[int, Int]) -> dict[int, Int]:
    """Return by the row of each complete drain the positions that it skipped although a message was there.

    `positions` has for each queue all that have had a message, in ascending order.
    """
    if history.meta.claims.consuming_removes:  # consumers may take messages out of the middle
        return {}
    reads = history.reads
    lab_events = [*history.nemesis, *history.lab("drain-step")]
    untrimmed = {_untrimmed_scope(event) for event in lab_events if isinstance(event.process, str)} - {None}
    if _may_be_trimmed(history):  # the lab does not ask a system file what it has trimmed
        untrimmed.clear()
    skipped = {}
    is_complete = (reads.kind == DRAIN) & (reads.type == OK) & (reads.complete == 1) & (reads.stop > reads.start)
    for row in np.flatnonzero(is_complete).tolist():
        offsets = history.entries.offset[reads.start[row] : reads.stop[row]]
        first = 0 if untrimmed & {"*", history.queues[reads.queue[row]]} else int(offsets.min())
        known = positions.get(int(reads.queue[row]), offsets[:0])
        passed = known[np.searchsorted(known, first) : np.searchsorted(known, offsets.max())]
        skipped[row] = passed[~np.isin(passed, offsets)]
    return skipped
