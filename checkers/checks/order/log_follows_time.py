"""C5, log-follows-time: does the order of the log agree with the order of real time? Exact for queues whose offsets are
known.

Every operation allows a range `[lo, hi]` of log states (state 2k+1: in the middle of the append at offset k; 2L: the
log holds exactly L). If `a` had ended before `b` began and `lo(a) > hi(b)`, no order of the operations explains both;
if there is no such pair, raising each operation to the largest `lo` of its predecessors is a legal order. One sweep per
queue finds the worst pair for every operation.

Reads may lag behind, since consumers read from replicas. So a read can only contradict later appends.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

import numpy as np

from checkers.check_names import CheckCode
from checkers.checks.declaration import AfterRestart, Checker
from checkers.checks.order.contradicting_offsets import Clashes, find_clashes, find_copies
from checkers.facts.facts import Facts
from checkers.facts.text import seconds_text, value_text
from checkers.history.columns import HANDLE, NEVER, OK, Int, Mask
from checkers.verdict import KEPT_PER_TYPE, Anomaly, Findings, Record, Severity

NAME: Final = CheckCode.LOG_FOLLOWS_TIME
TITLE: Final = "order of the log agrees with real time"
MODE: Final = "appends only; reads not judged for freshness"

_ANY: Final = NEVER


@dataclass(frozen=True, slots=True, eq=False)
class Ranged:
    """Operations of one or many queues with their positions in the history and the log states that they allow.
    `event` is the index of the invocation."""

    queue: Int
    begin: Int
    end: Int
    lo: Int
    hi: Int
    event: Int
    offset: Int

    def __len__(self) -> int:
        return len(self.queue)


def inversions(ops: Ranged) -> tuple[Int, Int]:
    """Return the rows of the operations that contradict an earlier one, and for each the row of the worst earlier one.

    Exact and O(n log n): operations of a queue sorted by end carry the running maximum of `lo`; each operation asks for
    the maximum among those that ended before it began.
    """
    if not len(ops):
        return np.zeros(0, np.int64), np.zeros(0, np.int64)
    ended = np.flatnonzero(ops.end < NEVER)
    order = ended[np.lexsort((ops.end[ended], ops.queue[ended]))]
    suspects: list[Int] = []
    causes: list[Int] = []
    queue_sorted = ops.queue[order]
    tested = np.flatnonzero(ops.hi < _ANY)
    tested = tested[np.argsort(ops.queue[tested], kind="stable")]
    for queue in np.unique(ops.queue[tested]).tolist():
        low, high = np.searchsorted(queue_sorted, [queue, queue + 1])
        mine = order[low:high]
        if not len(mine):
            continue
        highest = np.maximum.accumulate(ops.lo[mine])
        first, last = np.searchsorted(ops.queue[tested], [queue, queue + 1])
        later = tested[first:last]
        before = np.searchsorted(ops.end[mine], ops.begin[later], side="left")
        limit = np.where(before > 0, highest[np.maximum(before - 1, 0)], -1)
        bad = np.flatnonzero(limit > ops.hi[later])
        if len(bad):
            rows = later[bad]
            worst = np.searchsorted(highest, limit[bad], side="left")
            suspects.append(rows)
            causes.append(mine[worst])
    if not suspects:
        return np.zeros(0, np.int64), np.zeros(0, np.int64)
    return np.concatenate(suspects), np.concatenate(causes)


def _appends(facts: Facts) -> Ranged:
    """Return one operation for each settled (queue, offset, value) whose send is known."""
    logs = facts.logs
    sends = facts.history.sends
    rows = np.flatnonzero(logs.settled & (logs.value >= 0))
    rows = rows[logs.sender[logs.value[rows]] >= 0]
    send = logs.sender[logs.value[rows]]
    is_this_copy = (sends.queue[send] == logs.queue[rows]) & (sends.offset[send] == logs.offset[rows])
    if not facts.history.meta.claims.resends:  # then a single attempt has one copy, even if its answer has no offset
        is_this_copy |= (sends.offset[send] < 0) & (sends.attempts[send] == 1)
    answered = (sends.type[send] == OK) & is_this_copy
    # A copy at an offset that the client was not told may have been written at any later time.
    state = 2 * logs.offset[rows] + 1
    return Ranged(
        queue=logs.queue[rows].astype(np.int64),
        begin=sends.begin[send],
        end=np.where(answered, sends.end[send], NEVER),
        lo=state,
        hi=state,
        event=sends.invoked[send].astype(np.int64),
        offset=logs.offset[rows],
    )


def _highest_settled(facts: Facts) -> Int:
    """Return for each read row the highest settled offset it returned, -1 for none."""
    reads = facts.history.reads
    entries = facts.history.entries
    logs = facts.logs
    highest = np.full(len(reads), -1, dtype=np.int64)
    row = logs.entry_row
    usable = row >= 0
    usable[usable] = logs.settled[row[usable]]
    usable[usable] = ~_may_be_discarded_copies(facts, row[usable], entries.read[usable])
    np.maximum.at(highest, entries.read[usable], entries.offset[usable])
    return highest


def _may_be_discarded_copies(facts: Facts, rows: Int, read_rows: Int) -> Mask:
    """Mark the entries that may have come from a tail which a failover has discarded, although the log has their value
    at their offset: a retry of the send has stored it there again.

    That needs a send with several attempts that outlasted the read, and a discarded message further down in the queue.
    """
    logs = facts.logs
    sends = facts.history.sends
    marked = np.zeros(len(rows), dtype=bool)
    if facts.history.meta.claims.abilities.reads_committed or logs.settled.all():
        return marked
    lowest_discarded = np.full(int(logs.queue.max()) + 1, NEVER, dtype=np.int64)
    discarded = ~logs.settled & logs.rewound[logs.queue]
    np.minimum.at(lowest_discarded, logs.queue[discarded], logs.offset[discarded])
    places = np.flatnonzero((logs.offset[rows] > lowest_discarded[logs.queue[rows]]) & (logs.value[rows] >= 0))
    places = places[logs.sender[logs.value[rows[places]]] >= 0]
    send = logs.sender[logs.value[rows[places]]]
    marked[places] = (sends.attempts[send] > 1) & (facts.history.reads.end[read_rows[places]] < sends.end[send])
    return marked


def _reads(facts: Facts) -> Ranged:
    reads = facts.history.reads
    highest = _highest_settled(facts)
    rows = np.flatnonzero((highest >= 0) & (reads.kind != HANDLE))
    return Ranged(
        queue=reads.queue[rows].astype(np.int64),
        begin=reads.begin[rows],
        end=reads.end[rows],
        lo=2 * (highest[rows] + 1),
        hi=np.full(len(rows), _ANY, dtype=np.int64),
        event=reads.invoked[rows].astype(np.int64),
        offset=highest[rows],
    )


def _join(parts: list[Ranged], skip: Mask) -> Ranged:
    columns = {
        name: np.concatenate([getattr(part, name) for part in parts])
        for name in ("queue", "begin", "end", "lo", "hi", "event", "offset")
    }
    kept = ~skip[columns["queue"]] if len(skip) else np.zeros(len(columns["queue"]), dtype=bool)
    return Ranged(**{name: column[kept] for name, column in columns.items()})


def _unreliable(facts: Facts, clashes: Clashes, findings: Findings) -> Mask:
    """Mark the queues whose offsets contradict each other, so that their order means nothing. C6 reports the
    contradictions."""
    unusable = facts.logs.alias.copy()
    copied = find_copies(facts)
    queues = np.unique(np.concatenate([facts.logs.queue[clashes.violations], facts.logs.queue[copied.violations]]))
    for queue in queues.tolist():
        unusable[queue] = True
        name = facts.queue_name(queue)
        text = f"{name}: {facts.history.meta.words.position}s or copies contradict each other (see read-as-written), "
        text += "so its order cannot be judged"
        findings.found(Anomaly("unreliable-offsets", Severity.UNDECIDED, text, scope=name))
    return unusable


def check_log_follows_time(facts: Facts) -> Record:
    """Check that the order of each queue's log agrees with the real-time order of the operations on it."""
    findings = Findings(NAME, TITLE)
    findings.mode = MODE
    unusable = _unreliable(facts, find_clashes(facts), findings)
    ops = _join([_appends(facts), _reads(facts)], unusable)
    later, earlier = inversions(ops)
    order = np.argsort(ops.hi[later] - ops.lo[earlier], kind="stable")
    for place in order[:KEPT_PER_TYPE].tolist():
        findings.found(_inversion(facts, ops, int(later[place]), int(earlier[place])))
    findings.more("order", Severity.VIOLATION, len(order) - KEPT_PER_TYPE)
    findings.counts["operations"] = len(ops)
    if not len(ops):
        findings.judged_nothing = "no message has a known place in a log"
    findings.counts["disowned"] = int(np.count_nonzero(~facts.logs.settled))
    if total := len(np.unique(facts.logs.queue)):
        findings.coverage["queues"] = 1 - findings.count(Severity.UNDECIDED, "unreliable-offsets") / total
    sends = facts.history.sends
    if promised := int(np.count_nonzero(facts.promised)):
        placed = facts.promised & (facts.logs.send_row >= 0)
        findings.coverage["promised messages"] = int(np.count_nonzero(placed)) / promised
        if not bool(placed[facts.promised].all()):
            # Messages without an answered offset are judged by the offset at which they were read.
            has_offset = np.zeros(len(facts.history.values), dtype=bool)
            has_offset[facts.logs.value[facts.logs.value >= 0]] = True
            without_offset = np.flatnonzero(facts.promised & ~placed & ~has_offset[sends.value])
            if len(without_offset):
                position = facts.history.meta.words.position
                findings.doubt(f"{len(without_offset)} acknowledged messages have no known {position}")
    return findings.record()


def _operation_text(facts: Facts, ops: Ranged, row: int) -> str:
    history = facts.history
    index = int(ops.event[row])
    sends = history.sends
    at = seconds_text(history.time_of(index))
    place = f"{history.meta.words.position} {int(ops.offset[row])}"
    hits = np.flatnonzero(sends.invoked == index)
    if len(hits):
        return f"{value_text(history, int(sends.value[hits[0]]))} (sent at {at}, {place})"
    return f"a read at {at} that returned {place}"


def _inversion(facts: Facts, ops: Ranged, later: int, earlier: int) -> Anomaly:
    history = facts.history
    queue = int(ops.queue[later])
    first = int(ops.event[earlier])
    second = int(ops.event[later])
    partner = history.events.partner
    proof = tuple(int(i) for i in (first, partner[first], second, partner[second]) if i >= 0)
    text = (
        f"in {facts.queue_name(queue)}, {_operation_text(facts, ops, earlier)} was over before "
        f"{_operation_text(facts, ops, later)} began, and yet stands above it in the log"
    )
    return Anomaly(
        "order",
        Severity.VIOLATION,
        text,
        scope=facts.queue_name(queue),
        offsets=(int(ops.offset[earlier]), int(ops.offset[later])),
        ops=proof,
        core=proof,
    )


CHECKER: Final = Checker(
    name=NAME,
    title=TITLE,
    check=check_log_follows_time,
    question="Does the order of the log agree with real time?",
    runs="required",
    is_required=True,
    after_restart=AfterRestart.IF_NOTHING_REMOVED,
    findings={
        "order": "A message is stored after one whose send began after its own acknowledgement.",
        "unreliable-offsets": "Undecided: the {position}s of the {queue} contradict each other.",
    },
)
