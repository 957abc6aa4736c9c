"""Computes for each lost message the time span in which a fault must have struck to be the cause of the loss."""

from dataclasses import dataclass
from typing import Final

import numpy as np

from checkers.declarations.drain_rules import DrainRule
from checkers.facts.drain import split_queue
from checkers.facts.facts import Facts
from checkers.facts.queues.message_order import IN_FLIGHT_NS, first_of_later, passed_by_consumers, skipping_reads
from checkers.history.columns import DRAIN, NEVER, OK, Int, Mask, mask_of

OVERTAKING_NS: Final = 100_000_000
"""By so much one member of a group may get a message ahead of an older one that is on its way to another member."""


@dataclass(frozen=True, slots=True, eq=False)
class LossTimes:
    """Columns with a row for each lost message.

    It was not `stored` before this time, and a reader was last given it by a read that began at `last_read` (-1: none).
    By `missing_by`, readers had been given its queue without it. A crash or a change of the leader takes only the end
    of a log, so it must have begun by `gone_by`: then a later message of the queue was acknowledged that survived, or
    the position was assigned again. `gap_begin` is the `stored` of the first message in the unbroken series of lost
    ones to which it belongs. `is_displaced` says that the log which went on has no room for its position.
    """

    stored: Int
    last_read: Int
    missing_by: Int
    gone_by: Int
    gap_begin: Int
    is_displaced: Mask


def surviving_sends(facts: Facts) -> Int:
    """Return the rows of the acknowledged sends whose messages are neither lost nor missing in their queue."""
    survived = facts.is_acknowledged_by_send & ~kept_only_elsewhere(facts) & ~_missing_on_leader(facts)
    for rows in (facts.lost.never_read_sends, facts.lost.read_then_lost_sends, facts.lost.undecided):
        survived[rows] = False
    return np.flatnonzero(survived)


def _missing_on_leader(facts: Facts) -> Mask:
    """Mark the sends that a complete final read lacks while the replicas differ. A copy on another replica keeps such a
    message from counting as lost, but does not show that the leader's log went on with it."""
    history = facts.history
    if history.meta.claims.consuming_removes:
        return np.zeros(len(history.sends), dtype=bool)
    diverged = [queue for queue in facts.drain.doubts if facts.drain.broken_rules(queue) == {DrainRule.READY}]
    is_missing: Mask = np.isin(facts.send_queue, diverged) & ~facts.logs.in_final_read_by_value[history.sends.value]
    is_missing[facts.lost.removed] = False
    return is_missing


def kept_only_elsewhere(facts: Facts) -> Mask:
    """Mark the retried sends whose messages the final read found in another queue only, where an earlier attempt had
    stored them. They say nothing about the log of the queue that acknowledged them."""
    history = facts.history
    sends = history.sends
    reads = history.reads
    entries = history.entries
    count = len(history.values)
    is_retried: Mask = (sends.attempts > 1) & (facts.send_queue >= 0)
    if not is_retried.any():
        return is_retried
    own_queue = np.full(count, -1, dtype=np.int64)
    own_queue[sends.value] = facts.send_queue
    found = np.flatnonzero((reads.kind == DRAIN)[entries.read] & (entries.value >= 0))
    values = entries.value[found]
    is_own = reads.queue[entries.read[found]] == own_queue[values]
    only_elsewhere: Mask = (mask_of(values[~is_own], count) & ~mask_of(values[is_own], count))[sends.value]
    return is_retried & only_elsewhere


def loss_times(facts: Facts, rows: Int) -> LossTimes:
    """Return the times of the lost messages of these sends."""
    history = facts.history
    queue = facts.send_queue
    survivors = surviving_sends(facts)
    sends = history.sends
    time = history.events.time
    in_flight_since = time[sends.returned[rows]] - IN_FLIGHT_NS
    stored = np.maximum(time[sends.invoked[rows]], in_flight_since)
    never = np.full(len(rows), NEVER, dtype=np.int64)
    if history.meta.traits.from_programs or history.meta.invisible_ns:  # these clients do not learn the queue
        stored = time[sends.returned[rows]] - IN_FLIGHT_NS
        gap_begin = _gap_begins(facts, rows, survivors, stored)
        gone_by = _followed_in_every_group(facts, rows, survivors)
        return LossTimes(stored, np.full(len(rows), -1), never, gone_by, gap_begin, np.zeros(len(rows), dtype=bool))
    skipping = skipping_reads(history, queue, rows)
    skipped = never.copy()
    later_reads = skipping[skipping >= 0]
    skipped[skipping >= 0] = time[history.reads.returned[later_reads]]
    passed = np.minimum(passed_by_consumers(history, queue, rows) + OVERTAKING_NS, NEVER)
    missing_by = np.where(facts.logs.was_read_by_value[sends.value[rows]], NEVER, np.minimum(skipped, passed))
    followed = first_of_later(history, queue, rows, survivors, time[sends.returned[survivors]])
    reassigned = _reassigned(facts, rows)
    return LossTimes(
        stored=stored,
        last_read=_last_reads(facts)[sends.value[rows]],
        missing_by=missing_by,
        gone_by=np.minimum.reduce([missing_by, followed, reassigned]),
        gap_begin=_gap_begins(facts, rows, survivors, stored),
        is_displaced=(reassigned < NEVER) | _is_overwritten(facts, rows, survivors),
    )


def _followed_in_every_group(facts: Facts, rows: Int, survivors: Int) -> Int:
    """Return for each send by when every group had acknowledged a later message of its topic that survived; NEVER if
    one did not. The final read tells where these are. A message that waits for a timer may be lost so much later."""
    history = facts.history
    time = facts.history.events.time
    sends = history.sends
    reads = history.reads
    entries = history.entries
    found = np.flatnonzero((reads.kind == DRAIN)[entries.read] & (entries.value >= 0))
    found_in = np.full(len(history.values), -1, dtype=np.int64)
    found_in[entries.value[found]] = reads.queue[entries.read[found]]
    topic, group = np.array([split_queue(name)[:2] for name in (*history.queues, "")]).T
    sent_times = time[sends.invoked[survivors]]
    survivors = survivors[np.argsort(sent_times, kind="stable")]
    place = found_in[sends.value[survivors]]
    asked = topic[facts.send_queue[rows]]
    later_than = time[sends.returned[rows]] + IN_FLIGHT_NS + (history.meta.delay_ns or 0)
    followed = np.full(len(rows), -1, dtype=np.int64)
    for name in np.unique(asked).tolist():
        in_topic = (topic[place] == name) | (not name)
        for one in {*history.meta.groups, *group[place[in_topic]].tolist()} - {""}:
            theirs = survivors[in_topic & (group[place] == one)]
            their_answers = time[sends.returned[theirs]]
            answers = np.minimum.accumulate(np.append(their_answers, NEVER)[::-1])[::-1]
            their_sends = time[sends.invoked[theirs]]
            first = answers[np.searchsorted(their_sends, later_than)]
            followed = np.where(asked == name, np.maximum(followed, first), followed)
    return np.where(followed < 0, NEVER, followed)


def _last_reads(facts: Facts) -> Int:
    """Return for each value when the last read began that returned it; -1 if none did. Members of a consumer group do
    not count, since their libraries may have fetched a message long before."""
    reads = facts.history.reads
    entries = facts.history.entries
    mine = ((reads.group < 0) & (reads.kind != DRAIN) & (reads.invoked >= 0))[entries.read] & (entries.value >= 0)
    last = np.full(len(facts.history.values), -1, dtype=np.int64)
    invocations = reads.invoked[entries.read[mine]]
    np.maximum.at(last, entries.value[mine], facts.history.events.time[invocations])
    return last


def _reassigned(facts: Facts, rows: Int) -> Int:
    """Return for each send when a later one was first answered with its position or a lower one; NEVER if none was."""
    sends = facts.history.sends
    time = facts.history.events.time
    first = np.full(len(rows), NEVER, dtype=np.int64)
    for number in np.unique(facts.send_queue[rows]).tolist():
        placed = np.flatnonzero((facts.send_queue == number) & (sends.type == OK) & (sends.offset >= 0))
        placed = placed[np.argsort(sends.returned[placed], kind="stable")]
        previous = np.searchsorted(sends.returned[placed], sends.invoked[placed]) - 1
        mine = np.flatnonzero(facts.send_queue[rows] == number)
        positions = sends.offset[rows[mine]]
        answers = sends.returned[rows[mine]]
        for row in placed[(previous >= 0) & (sends.offset[placed] <= sends.offset[placed[previous]])].tolist():
            taken = mine[(positions >= sends.offset[row]) & (answers < sends.invoked[row])]
            answered_at = time.item(sends.returned.item(row))
            first[taken] = np.minimum(first[taken], answered_at)
    return first


def _is_overwritten(facts: Facts, rows: Int, survivors: Int) -> Mask:
    """Mark the sends whose position a surviving message has, or had already passed when they began."""
    sends = facts.history.sends
    marked = np.zeros(len(rows), dtype=bool)
    for number in np.unique(facts.send_queue[rows]).tolist():
        is_mine = facts.send_queue[rows] == number
        theirs = survivors[facts.send_queue[survivors] == number]
        theirs = theirs[np.argsort(sends.returned[theirs], kind="stable")]
        highest = np.maximum.accumulate(np.append(-1, sends.offset[theirs]))
        reached = highest[np.searchsorted(sends.returned[theirs], sends.invoked[rows[is_mine]])]
        positions = sends.offset[rows[is_mine]]
        marked[is_mine] = (positions >= 0) & ((positions <= reached) | np.isin(positions, sends.offset[theirs]))
    return marked


def _gap_begins(facts: Facts, rows: Int, survivors: Int, stored: Int) -> Int:
    """Return for each send the least `stored` of the lost sends between the same two survivors of its queue."""
    answers = facts.history.sends.returned
    begins = stored.copy()
    for number in np.unique(facts.send_queue[rows]).tolist():
        is_mine = facts.send_queue[rows] == number
        theirs = survivors[facts.send_queue[survivors] == number]
        gap = np.searchsorted(np.sort(answers[theirs]), answers[rows[is_mine]])
        least = np.full(len(theirs) + 1, NEVER, dtype=np.int64)
        np.minimum.at(least, gap, stored[is_mine])
        begins[is_mine] = least[gap]
    return begins
