"""C6, read-as-written, second part: the order in which each reader got messages and in which sends were stored, and how
far readers lagged.

Positions are compared as dense ranks among the settled offsets of a queue, so offsets without a message are no skips.
"""

from __future__ import annotations

from typing import Final

import numpy as np

from checkers.facts.facts import Facts
from checkers.facts.subscriptions import unsubscribed_values
from checkers.facts.text import value_text
from checkers.history.columns import FAIL, HANDLE, MODE_SUBSCRIBE, NEVER, OK, POLL, READ, Int, Mask
from checkers.verdict import KEPT_PER_TYPE, Anomaly, Findings, Severity

LAG_QUEUES: Final = 64
"""The largest number of queues whose lag is listed one by one."""


def _entry_ranks(facts: Facts) -> Int:
    """Return the rank of each entry, -1 if its offset is not known or disowned."""
    row = facts.logs.entry_row
    rank = np.full(len(row), -1, dtype=np.int64)
    rank[row >= 0] = facts.logs.rank[row[row >= 0]]
    return rank


def _follows_removal(facts: Facts, entries: Int) -> Mask:
    """Mark the entries with which their queue may have begun when they were read, because of a limit or a command."""
    history = facts.history
    logs = facts.logs
    if not (history.meta.claims.limits or (facts.retention.by_commands.command >= 0).any()) or not len(logs.value):
        return np.zeros(len(entries), dtype=bool)
    row = logs.entry_row[entries]
    before = logs.value[np.maximum(row - 1, 0)]
    read_ns = history.events.time[history.reads.returned[history.entries.read[entries]]]
    result: Mask = (row > 0) & (before >= 0) & (facts.retention.perhaps_gone[before] <= read_ns)
    return result


def _follows_consumed(facts: Facts, entries: Int) -> Mask:
    """Where consuming removes messages, mark the entries before which their batch leaves out only messages that a
    consumer has received. An older one stays while it waits for its redelivery."""
    history = facts.history
    logs = facts.logs
    if not history.meta.claims.consuming_removes:
        return np.zeros(len(entries), dtype=bool)
    received = history.entries.value[history.reads.group[history.entries.read] >= 0]
    waiting = np.cumsum(logs.settled & ~np.isin(logs.value, received))
    result: Mask = waiting[logs.entry_row[entries] - 1] == waiting[logs.entry_row[entries - 1]]
    return result


def _has_only_filtered_between(facts: Facts, earlier: Int, later: Int) -> Mask:
    """Mark the pairs of entries between which the queue has only messages that the reading group's filter rejects."""
    history = facts.history
    logs = facts.logs
    marked = np.zeros(len(later), dtype=bool)
    groups = history.reads.group[history.entries.read[later]]
    for number, group in enumerate(history.groups if history.meta.traits.routes else ()):
        is_rejected = (logs.value >= 0) & unsubscribed_values(history, group)[logs.value]
        wanted = np.cumsum(logs.settled & ~is_rejected)
        marked |= (groups == number) & (wanted[logs.entry_row[later] - 1] == wanted[logs.entry_row[earlier]])
    return marked


def _entry_text(facts: Facts, entry: int) -> str:
    entries = facts.history.entries
    return f"{int(entries.offset[entry])}: {value_text(facts.history, int(entries.value[entry]))}"


def report_inside_polls(facts: Facts, findings: Findings) -> None:
    """Report neighbours in one batch that skip messages, go backwards, or leave offsets between them that hold no
    message. Consumers that may share a queue are exempt, since they may get old messages among new ones."""
    reads = facts.history.reads
    entries = facts.history.entries
    if len(entries) < 2:
        return
    rank = _entry_ranks(facts)
    together = (entries.read[1:] == entries.read[:-1]) & (
        (reads.gaps_allowed[entries.read] == 0) & (_kind(facts) != HANDLE)
    )[1:]
    if not facts.history.meta.abilities.consumers_read_in_order:
        together &= reads.group[entries.read[1:]] < 0
    delta = np.where((rank[1:] >= 0) & (rank[:-1] >= 0), rank[1:] - rank[:-1], 1)
    placed = (rank[1:] >= 0) & (rank[:-1] >= 0)
    gap = entries.offset[1:] - entries.offset[:-1]
    skips = together & (delta > 1)
    after_skips = np.flatnonzero(skips) + 1
    skips[skips] = ~_follows_removal(facts, after_skips) & ~_follows_consumed(facts, after_skips)
    cases = (
        ("int-poll-skip", skips, "skips messages that stand between them"),
        ("int-nonmonotonic-poll", together & (delta < 1), "goes backwards"),
        (
            "hole",
            together & placed & (delta == 1) & (gap > 1) & facts.history.meta.abilities.dense_positions,
            "leaves offsets between them that nobody ever saw filled",
        ),
    )
    for kind, mask, description in cases:
        rows = np.flatnonzero(mask)
        rows = rows[np.argsort(-np.abs(gap[rows]), kind="stable")]
        for row in rows[:KEPT_PER_TYPE].tolist():
            read = int(entries.read[row])
            name = facts.queue_name(int(reads.queue[read]))
            ops = (int(reads.invoked[read]), int(reads.returned[read]))
            findings.found(
                Anomaly(
                    kind,
                    Severity.VIOLATION,
                    f"one batch of {name} returned {_entry_text(facts, row)} and next "
                    f"{_entry_text(facts, row + 1)}; that {description}",
                    scope=name,
                    values=tuple(value_text(facts.history, int(entries.value[e])) for e in (row, row + 1)),
                    offsets=(int(entries.offset[row]), int(entries.offset[row + 1])),
                    ops=ops,
                    core=ops,
                )
            )
        findings.more(kind, Severity.VIOLATION, len(rows) - KEPT_PER_TYPE)


def _kind(facts: Facts) -> Int:
    kinds: Int = facts.history.reads.kind[facts.history.entries.read].astype(np.int64)
    return kinds


def report_between_polls(facts: Facts, findings: Findings) -> None:
    """Report batches that skip messages or go backwards, compared with the last ok batch that the same process got from
    the same queue.

    Only ok polls are remembered. A seek, an offset that the broker moved and a lost assignment clear that memory. The
    successor of a process with an unknown outcome begins without one, since it has another number.
    """
    reads = facts.history.reads
    rows = np.flatnonzero((reads.kind == POLL) & ~facts.logs.alias[reads.queue] if len(reads) else np.zeros(0, bool))
    if not len(rows):
        return
    rank = _entry_ranks(facts)
    order = rows[np.lexsort((reads.returned[rows], reads.queue[rows], reads.process[rows]))]
    size = reads.stop[order] - reads.start[order]
    filled = size > 0
    place = np.arange(len(order))
    new = np.ones(len(order), dtype=bool)
    new[1:] = (reads.process[order][1:] != reads.process[order][:-1]) | (
        reads.queue[order][1:] != reads.queue[order][:-1]
    )
    barrier = np.maximum.accumulate(np.where(new | (reads.clear[order] == 1), place, -1))
    anchor = np.where(filled & (reads.type[order] == OK), place, -1)
    before = np.full(len(order), -1, dtype=np.int64)
    before[1:] = np.maximum.accumulate(anchor)[:-1]
    compared = filled & (before >= barrier) & (before >= 0)
    # After a barrier there is nothing to compare with: its own batch is the first one that is remembered.
    compared &= ~(new | (reads.clear[order] == 1))
    current = place[compared]
    previous = before[compared]
    first_entry = reads.start[order[current]]
    last_entry = reads.stop[order[previous]] - 1
    first_rank = rank[first_entry]
    last_rank = rank[last_entry]
    delta = np.where((first_rank >= 0) & (last_rank >= 0), first_rank - last_rank, 1)
    may_skip = _follows_removal(facts, first_entry) | _has_only_filtered_between(facts, last_entry, first_entry)
    for kind, bad, description in (
        ("poll-skip", (delta > 1) & ~may_skip, "skipping what stands between"),
        ("nonmonotonic-poll", delta < 1, "going backwards"),
    ):
        bad_pairs = np.flatnonzero(bad)
        bad_pairs = bad_pairs[np.argsort(-np.abs(delta[bad_pairs]), kind="stable")]
        subscribed = reads.mode[order[current[bad_pairs]]] == MODE_SUBSCRIBE
        for mine, severity in ((bad_pairs[~subscribed], Severity.VIOLATION), (bad_pairs[subscribed], Severity.NOTE)):
            for pair in mine[:KEPT_PER_TYPE].tolist():
                _report_between(
                    facts, findings, kind, severity, description, int(order[previous[pair]]), int(order[current[pair]])
                )
            findings.more(kind, severity, len(mine) - KEPT_PER_TYPE)


def report_requested_offsets(facts: Facts, findings: Findings) -> None:
    """Report reads from a requested offset that did not begin with the message there, or with the next one behind a
    gap."""
    reads = facts.history.reads
    entries = facts.history.entries
    logs = facts.logs
    rows = np.flatnonzero(
        (reads.requested_offset >= 0) & (reads.stop > reads.start) & (reads.type == OK) & (reads.gaps_allowed == 0)
        & ((reads.kind == POLL) | (reads.kind == READ)) & ~logs.alias[reads.queue]
    )  # fmt: skip
    if not len(rows):
        return
    first = entries.offset[reads.start[rows]]
    asked = reads.requested_offset[rows]
    queue = reads.queue[rows].astype(np.int64)
    settled = np.flatnonzero(logs.settled)
    position = facts.history.meta.words.position
    span = max(int(logs.offset.max(initial=0)), int(asked.max())) + 1
    places = logs.queue[settled].astype(np.int64) * span + logs.offset[settled]
    expected = np.searchsorted(places, queue * span + asked)
    skipped = np.searchsorted(places, queue * span + first) - expected  # several values at one offset count one by one
    if not facts.history.meta.abilities.dense_positions:
        # A deposed leader may have given the next message a higher position than its successor gave to others.
        skipped[_entry_ranks(facts)[reads.start[rows]] < 0] = 0
    skipped[_follows_removal(facts, reads.start[rows])] = 0
    for kind, bad in (("poll-skip", (first > asked) & (skipped > 0)), ("nonmonotonic-poll", first < asked)):
        bad_reads = np.flatnonzero(bad)
        subscribed = reads.mode[rows[bad_reads]] == MODE_SUBSCRIBE
        for mine, severity in ((bad_reads[~subscribed], Severity.VIOLATION), (bad_reads[subscribed], Severity.NOTE)):
            for place in mine[:KEPT_PER_TYPE].tolist():
                read = int(rows[place])
                name = facts.queue_name(int(reads.queue[read]))
                skipped_row = int(settled[expected[place]]) if kind == "poll-skip" else -1
                left = (
                    f", leaving out {value_text(facts.history, int(logs.value[skipped_row]))}"
                    if skipped_row >= 0
                    else ""
                )
                text = (
                    f"process {int(reads.process[read])} asked for {name} from {position} {int(asked[place])} on "
                    f"and was given {_entry_text(facts, int(reads.start[read]))} first{left}"
                )
                ops = (int(reads.invoked[read]), int(reads.returned[read]))
                offsets = (int(asked[place]), int(first[place]))
                findings.found(Anomaly(kind, severity, text, name, (), offsets, ops, ops))
            findings.more(kind, severity, len(mine) - KEPT_PER_TYPE)


def _report_between(
    facts: Facts, findings: Findings, kind: str, severity: Severity, description: str, before: int, now: int
) -> None:
    history = facts.history
    logs = facts.logs
    reads = history.reads
    entries = history.entries
    last = int(reads.stop[before]) - 1
    first = int(reads.start[now])
    queue = int(reads.queue[now])
    name = facts.queue_name(queue)
    low, high = logs.span(queue)
    between = np.arange(low, high)[
        (logs.offset[low:high] > entries.offset[last])
        & (logs.offset[low:high] < entries.offset[first])
        & logs.settled[low:high]
    ]
    values = tuple(value_text(history, int(logs.value[row])) for row in between[:8])
    skipped = f" ({len(between)}: {', '.join(values)})" if kind == "poll-skip" else ""
    ops = tuple(
        int(i) for i in (reads.invoked[before], reads.returned[before], reads.invoked[now], reads.returned[now])
    )
    findings.found(
        Anomaly(
            kind,
            severity,
            f"process {int(reads.process[now])} read {name} up to {_entry_text(facts, last)} and then went on with "
            f"{_entry_text(facts, first)}, {description}{skipped}",
            scope=name,
            values=values,
            offsets=(int(entries.offset[last]), int(entries.offset[first])),
            ops=ops,
            core=ops,
        )
    )


def report_send_order(facts: Facts, findings: Findings) -> None:
    """Report sends of one process to one queue that do not stand in the log in the order in which it made them, also
    inside a batch. A message of a transaction or a timer gets its place only when it is committed or due."""
    history = facts.history
    logs = facts.logs
    sends = history.sends
    traits = history.meta.traits
    is_placed_later = traits.is_delayed or (traits.in_transactions and not traits.processes_inputs)
    if not len(sends) or is_placed_later:
        return
    # A send with an unknown outcome has an offset if somebody read its message; the first offset counts.
    rank_of = np.full(len(history.values), -1, dtype=np.int64)
    queue_of = np.full(len(history.values), -1, dtype=np.int64)
    rows = np.flatnonzero(logs.settled & (logs.value >= 0))[::-1]
    rank_of[logs.value[rows]] = logs.rank[rows]
    queue_of[logs.value[rows]] = logs.queue[rows]
    rank = rank_of[sends.value]
    queue = queue_of[sends.value]
    known = np.flatnonzero((rank >= 0) & (sends.type != FAIL))
    order = known[np.lexsort((known, queue[known], sends.process[known]))]
    pair = (sends.process[order][1:] == sends.process[order][:-1]) & (queue[order][1:] == queue[order][:-1])
    inside = sends.invoked[order][1:] == sends.invoked[order][:-1]
    delta = rank[order][1:] - rank[order][:-1]
    single = (sends.attempts[order][1:] <= 1) & (sends.attempts[order][:-1] <= 1)
    cases = (
        ("nonmonotonic-send", pair & ~inside & (delta < 1) & single, Severity.VIOLATION),
        ("int-nonmonotonic-send", pair & inside & (delta < 1), Severity.VIOLATION),
        ("int-send-skip", pair & inside & (delta > 1), Severity.NOTE),
    )
    for kind, mask, severity in cases:
        bad_pairs = np.flatnonzero(mask)
        for place in bad_pairs[:KEPT_PER_TYPE].tolist():
            first = int(order[place])
            second = int(order[place + 1])
            name = facts.queue_name(int(queue[first]))
            ops = tuple(
                int(i)
                for i in (
                    sends.invoked[first],
                    sends.returned[first],
                    sends.invoked[second],
                    sends.returned[second],
                )
                if i >= 0
            )
            values = tuple(value_text(history, int(sends.value[row])) for row in (first, second))
            findings.found(
                Anomaly(
                    kind,
                    severity,
                    f"process {int(sends.process[first])} sent {values[0]} and then {values[1]} to {name}, and "
                    + ("others stand between them" if delta[place] > 1 else "they stand the other way round"),
                    scope=name,
                    values=values,
                    ops=ops,
                    core=ops,
                )
            )
        findings.more(kind, severity, len(bad_pairs) - KEPT_PER_TYPE)


def measure_lag(facts: Facts, findings: Findings) -> None:
    """Measure, as a lower bound, how long a message had been known to exist when a reader asked that had not got it
    yet."""
    history = facts.history
    logs = facts.logs
    reads = history.reads
    entries = history.entries
    sends = history.sends
    time = history.events.time
    if not len(logs.queue):
        return
    known_since = np.full(len(logs.queue), NEVER, dtype=np.int64)
    placed = np.flatnonzero(logs.send_row >= 0)
    np.minimum.at(known_since, logs.send_row[placed], time[sends.returned[placed]])
    of_entry = np.flatnonzero(logs.entry_row >= 0)
    np.minimum.at(known_since, logs.entry_row[of_entry], time[reads.returned[entries.read[of_entry]]])
    known_since[~logs.settled] = NEVER
    highest = np.full(len(reads), -1, dtype=np.int64)
    np.maximum.at(highest, entries.read[of_entry], entries.offset[of_entry])
    rows = np.flatnonzero(((reads.kind == POLL) | (reads.kind == READ)) & (reads.type == OK))
    rows = rows[np.lexsort((reads.returned[rows], reads.queue[rows]))]
    worst = 0
    listed: dict[str, float] = {}
    when = 0
    queues = reads.queue[rows]
    for queue in np.unique(queues).tolist():
        low, high = logs.span(queue)
        if low == high:
            continue
        # The first moment this offset or any later one was known to exist.
        known = np.minimum.accumulate(known_since[low:high][::-1])[::-1]
        left, right = np.searchsorted(queues, [queue, queue + 1])
        mine = rows[left:right]
        position = _positions(mine, reads.process, highest, reads.clear)
        following = np.searchsorted(logs.offset[low:high], position + 1)
        inside = following < high - low
        lag = np.zeros(len(mine), dtype=np.int64)
        lag[inside] = time[reads.invoked[mine[inside]]] - known[following[inside]]
        lag[position < 0] = 0
        lag = np.maximum(lag, 0)
        top = int(lag.argmax())
        if len(listed) < LAG_QUEUES:
            listed[facts.queue_name(queue)] = round(int(lag[top]) / 1e9, 6)
        if int(lag[top]) > worst:
            worst = int(lag[top])
            when = int(time[reads.invoked[mine[top]]])
    findings.metrics["largest lag s"] = round(worst / 1e9, 6)
    if worst:
        findings.metrics["largest lag at s"] = round(when / 1e9, 3)
        findings.details["lag by queue s"] = listed


def _positions(rows: Int, process: Int, highest: Int, clear: Int) -> Int:
    """Return for each read the highest offset that its process had got by the end of the read, since it last changed
    its position."""
    position = np.full(len(rows), -1, dtype=np.int64)
    last: dict[int, int] = {}
    for place, (reader, top, cleared) in enumerate(
        zip(process[rows].tolist(), highest[rows].tolist(), clear[rows].tolist(), strict=True)
    ):
        if cleared:
            last.pop(reader, None)
        if top >= 0:
            last[reader] = max(top, last.get(reader, -1))
        position[place] = last.get(reader, -1)
    return position
