"""C5, log-follows-time: does the order of the log agree with the order of real time? Exact for queues whose offsets are
known.

Every operation allows a range `[lo, hi]` of log states (state 2k+1: in the middle of the append at offset k; 2L: the
log holds exactly L). If `a` had ended before `b` began and `lo(a) > hi(b)`, no order of the operations explains both;
if there is no such pair, raising each operation to the largest `lo` of its predecessors is a legal order. One sweep per
queue finds the worst pair for every operation.

Reads may lag behind, since consumers read from replicas. So a read can only contradict later appends.
"""

from __future__ import annotations

from collections.abc import Iterator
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

_UNBOUNDED: Final = NEVER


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

    Each operation allows the states `lo` to `hi` of its queue's log. It contradicts one that ended before it began and
    needs a later state. Takes O(n log n) time.
    """
    all_later: list[Int] = [np.zeros(0, np.int64)]
    all_earlier: list[Int] = [np.zeros(0, np.int64)]
    for ended, bounded in _ended_and_bounded_by_queue(ops):
        later, earlier = _inversions_in_queue(ops, ended, bounded)
        all_later.append(later)
        all_earlier.append(earlier)
    return np.concatenate(all_later), np.concatenate(all_earlier)


def _ended_and_bounded_by_queue(ops: Ranged) -> Iterator[tuple[Int, Int]]:
    """Yield two arrays of rows for each queue that has both: the operations that ended, in the order of their ends,
    and those that set an upper bound (`hi`) on the state of the log."""
    ended = np.flatnonzero(ops.end < NEVER)
    ended = ended[np.lexsort((ops.end[ended], ops.queue[ended]))]
    bounded = np.flatnonzero(ops.hi < _UNBOUNDED)
    bounded = bounded[np.argsort(ops.queue[bounded], kind="stable")]
    ended_queues = ops.queue[ended]
    bounded_queues = ops.queue[bounded]
    for queue in np.intersect1d(ended_queues, bounded_queues).tolist():
        yield ended[_slice_of(ended_queues, queue)], bounded[_slice_of(bounded_queues, queue)]


def _slice_of(sorted_queues: Int, queue: int) -> slice:
    """Return the slice of a sorted array in which all elements equal `queue`."""
    start, stop = np.searchsorted(sorted_queues, [queue, queue + 1])
    return slice(start, stop)


def _inversions_in_queue(ops: Ranged, by_end: Int, tested: Int) -> tuple[Int, Int]:
    """Return the `tested` rows whose latest possible log state (`hi`) had been passed before they began, and for each
    the row that proves it. `by_end` has the queue's completed operations in the order of their ends."""
    state_reached = np.maximum.accumulate(ops.lo[by_end])
    last_ended = np.searchsorted(ops.end[by_end], ops.begin[tested], side="left") - 1
    state_at_begin = np.where(last_ended >= 0, state_reached[last_ended], -1)
    is_inverted = state_at_begin > ops.hi[tested]
    first_to_reach_it = np.searchsorted(state_reached, state_at_begin[is_inverted], side="left")
    return tested[is_inverted], by_end[first_to_reach_it]


def _appends(facts: Facts) -> Ranged:
    """Return an append operation for each stored message whose send is known, unless a failover rightly discarded it.

    A copy at an offset that the client was not told may have been written at any later time, so its append never ends.
    """
    logs = facts.logs
    sends = facts.history.sends
    rows = np.flatnonzero(logs.keeps_offset_by_row & (logs.value >= 0))
    rows = rows[logs.send_by_value[logs.value[rows]] >= 0]
    send_rows = logs.send_by_value[logs.value[rows]]
    is_acknowledged = _is_acknowledged_copy(facts, rows, send_rows)
    state = 2 * logs.offset[rows] + 1  # the log is in state 2k with k messages, and in 2k + 1 during the next append
    return Ranged(
        queue=logs.queue[rows].astype(np.int64),
        begin=sends.begin[send_rows],
        end=np.where(is_acknowledged, sends.end[send_rows], NEVER),
        lo=state,
        hi=state,
        event=sends.invoked[send_rows].astype(np.int64),
        offset=logs.offset[rows],
    )


def _is_acknowledged_copy(facts: Facts, log_rows: Int, send_rows: Int) -> Mask:
    """Mark the pairs of a log row and its send in which the send succeeded and its answer was about this very copy."""
    logs = facts.logs
    sends = facts.history.sends
    answered_offset = sends.offset[send_rows]
    is_this_copy = (sends.queue[send_rows] == logs.queue[log_rows]) & (answered_offset == logs.offset[log_rows])
    if not facts.history.meta.claims.resends:  # then a single attempt has one copy, even if its answer has no offset
        is_this_copy |= (answered_offset < 0) & (sends.attempts[send_rows] == 1)
    is_acknowledged: Mask = (sends.type[send_rows] == OK) & is_this_copy
    return is_acknowledged


def _highest_settled(facts: Facts) -> Int:
    """Return for each read the highest offset that it returned, or -1. Only `settled` messages count: those that no
    failover has rightly discarded."""
    reads = facts.history.reads
    entries = facts.history.entries
    logs = facts.logs
    highest = np.full(len(reads), -1, dtype=np.int64)
    in_log = np.flatnonzero(logs.row_by_entry >= 0)  # an entry is one message that a read returned
    settled = in_log[logs.keeps_offset_by_row[logs.row_by_entry[in_log]]]
    is_doubtful = _may_be_discarded_copies(facts, logs.row_by_entry[settled], entries.read[settled])
    usable = settled[~is_doubtful]
    np.maximum.at(highest, entries.read[usable], entries.offset[usable])
    return highest


def _may_be_discarded_copies(facts: Facts, rows: Int, read_rows: Int) -> Mask:
    """Mark the pairs of a log row and a read of it in which the read may have seen an earlier copy: a failover
    discarded that one, and a retry stored the value at the same offset again.

    That needs a discarded message at a lower offset, and a send with several attempts that outlasted the read.
    """
    logs = facts.logs
    sends = facts.history.sends
    marked = np.zeros(len(rows), dtype=bool)
    if facts.history.meta.claims.abilities.reads_committed or logs.keeps_offset_by_row.all():
        return marked
    lowest_discarded = _lowest_discarded_offsets(facts)
    values = logs.value[rows]
    is_above_discarded = logs.offset[rows] > lowest_discarded[logs.queue[rows]]
    candidates = np.flatnonzero(is_above_discarded & (values >= 0))
    candidates = candidates[logs.send_by_value[values[candidates]] >= 0]
    send_rows = logs.send_by_value[values[candidates]]
    outlasts_read = facts.history.reads.end[read_rows[candidates]] < sends.end[send_rows]
    marked[candidates] = (sends.attempts[send_rows] > 1) & outlasts_read
    return marked


def _lowest_discarded_offsets(facts: Facts) -> Int:
    """Return for each queue the lowest offset whose message a failover has rightly discarded, or NEVER."""
    logs = facts.logs
    lowest = np.full(int(logs.queue.max()) + 1, NEVER, dtype=np.int64)
    is_in_truncated_queue = logs.may_be_truncated_by_queue[logs.queue]
    is_discarded = ~logs.keeps_offset_by_row & is_in_truncated_queue
    np.minimum.at(lowest, logs.queue[is_discarded], logs.offset[is_discarded])
    return lowest


def _reads(facts: Facts) -> Ranged:
    """Return the reads that got messages, each with the states of the log that it allows (state 2k: k messages).

    A read of offset n proves at least n + 1 messages. It sets no upper limit, since reads may lag behind.
    """
    reads = facts.history.reads
    highest = _highest_settled(facts)
    rows = np.flatnonzero((highest >= 0) & (reads.kind != HANDLE))
    return Ranged(
        queue=reads.queue[rows].astype(np.int64),
        begin=reads.begin[rows],
        end=reads.end[rows],
        lo=2 * (highest[rows] + 1),
        hi=np.full(len(rows), _UNBOUNDED, dtype=np.int64),
        event=reads.invoked[rows].astype(np.int64),
        offset=highest[rows],
    )


def _join(parts: list[Ranged], is_queue_skipped: Mask) -> Ranged:
    """Concatenate tables of operations, and leave out the operations on the skipped queues."""
    columns = {
        name: np.concatenate([getattr(part, name) for part in parts])
        for name in ("queue", "begin", "end", "lo", "hi", "event", "offset")
    }
    kept = ~is_queue_skipped[columns["queue"]] if len(is_queue_skipped) else np.zeros(len(columns["queue"]), dtype=bool)
    return Ranged(**{name: column[kept] for name, column in columns.items()})


def _unreliable_queues(facts: Facts, clashes: Clashes, findings: Findings) -> Mask:
    """Return a mask of the queues whose order cannot be judged: those of topics that hold duplicates (`alias`), and
    those whose offsets contradict each other. The latter are also reported as undecided."""
    unusable = facts.logs.holds_duplicates_by_queue.copy()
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
    unusable = _unreliable_queues(facts, find_clashes(facts), findings)
    ops = _join([_appends(facts), _reads(facts)], unusable)
    _report_inversions(facts, findings, ops)
    findings.counts["operations"] = len(ops)
    if not len(ops):
        findings.judged_nothing = "no message has a known place in a log"
    findings.counts["disowned"] = int(np.count_nonzero(~facts.logs.keeps_offset_by_row))
    _record_coverage(facts, findings)
    _report_unknown_offsets(facts, findings)
    return findings.record()


def _report_inversions(facts: Facts, findings: Findings, ops: Ranged) -> None:
    """Report the pairs of operations whose order in the log is the opposite of that in time, farthest apart first."""
    later, earlier = inversions(ops)
    distance_in_log = ops.lo[earlier] - ops.hi[later]
    worst_first = np.argsort(-distance_in_log, kind="stable")
    for pair in worst_first[:KEPT_PER_TYPE].tolist():
        findings.found(_inversion_anomaly(facts, ops, int(later[pair]), int(earlier[pair])))
    findings.count_beyond_kept("order", Severity.VIOLATION, total=len(worst_first))


def _record_coverage(facts: Facts, findings: Findings) -> None:
    """Record the share of queues that could be judged, and that of acknowledgements that named an offset."""
    if queue_count := len(np.unique(facts.logs.queue)):
        findings.coverage["queues"] = 1 - findings.count(Severity.UNDECIDED, "unreliable-offsets") / queue_count
    if acknowledged_count := int(np.count_nonzero(facts.is_acknowledged_by_send)):
        has_offset = facts.is_acknowledged_by_send & (facts.logs.row_by_send >= 0)
        findings.coverage["promised messages"] = int(np.count_nonzero(has_offset)) / acknowledged_count


def _report_unknown_offsets(facts: Facts, findings: Findings) -> None:
    """Make the check undecided if neither its acknowledgement nor a read tells the offset of some message."""
    history = facts.history
    answered_without_offset = history.sends.value[facts.is_acknowledged_by_send & (facts.logs.row_by_send < 0)]
    if not len(answered_without_offset):
        return
    has_offset = np.zeros(len(history.values), dtype=bool)
    has_offset[facts.logs.value[facts.logs.value >= 0]] = True
    if count := np.count_nonzero(~has_offset[answered_without_offset]):
        findings.doubt(f"{count} acknowledged messages have no known {history.meta.words.position}")


def _operation_text(facts: Facts, ops: Ranged, row: int) -> str:
    """Describe a send or a read for a finding, with its time and its offset."""
    history = facts.history
    invocation = int(ops.event[row])
    sends = history.sends
    at = seconds_text(history.time_of(invocation))
    place = f"{history.meta.words.position} {int(ops.offset[row])}"
    send_rows = np.flatnonzero(sends.invoked == invocation)
    if len(send_rows):
        return f"{value_text(history, int(sends.value[send_rows[0]]))} (sent at {at}, {place})"
    return f"a read at {at} that returned {place}"


def _inversion_anomaly(facts: Facts, ops: Ranged, later: int, earlier: int) -> Anomaly:
    """Return the violation for two operations of which the `earlier` one has the higher place in the log."""
    history = facts.history
    queue = int(ops.queue[later])
    first = int(ops.event[earlier])
    second = int(ops.event[later])
    completion_of = history.events.partner
    proof = tuple(int(event) for event in (first, completion_of[first], second, completion_of[second]) if event >= 0)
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
