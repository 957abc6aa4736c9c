"""The check log-follows-time: do the offsets in each queue agree with the real-time order of the sends and reads?

The check is exact for queues whose offsets are known. Every operation allows a range `[lo, hi]` of log states (state
2k+1: in the middle of the append at offset k; 2L: the log holds exactly L). If `a` had ended before `b` began and
`lo(a) > hi(b)`, no order of the operations explains both; if there is no such pair, raising each operation to the
largest `lo` of its predecessors is a legal order. One sweep per queue finds the worst pair for every operation.

Reads may lag behind, since consumers read from replicas. So a read can only contradict later appends.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

import numpy as np

from checkers.checks.capped_findings import report_capped
from checkers.checks.declaration import AfterRestart, Checker
from checkers.checks.order.contradicting_offsets import find_clashes, find_copies, keeps_offset
from checkers.declarations.check_names import CheckCode
from checkers.facts.causes.truncations import are_all_offsets_committed
from checkers.facts.facts import Facts
from checkers.facts.text import seconds_text, value_text
from checkers.history.columns import HANDLE, NEVER, OK, Int, Mask
from checkers.results.verdict import Anomaly, Findings, Record, Severity

NAME: Final = CheckCode.LOG_FOLLOWS_TIME
TITLE: Final = "order of the log agrees with real time"
MODE_DESCRIPTION: Final = "appends only; reads not judged for freshness"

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
    """Find the appends that got too low an offset, such as offset 5 for a send that began after offset 7 was read.

    Returns two parallel arrays of rows in `ops`: these appends, and for each the earlier operation with the highest
    offset. Takes O(n log n) time.
    """
    all_later: list[Int] = [np.zeros(0, np.int64)]
    all_earlier: list[Int] = [np.zeros(0, np.int64)]
    for completed, appends in _completed_and_appends_per_queue(ops):
        later, earlier = _inversions_in_queue(ops, completed, appends)
        all_later.append(later)
        all_earlier.append(earlier)
    return np.concatenate(all_later), np.concatenate(all_earlier)


def _completed_and_appends_per_queue(ops: Ranged) -> Iterator[tuple[Int, Int]]:
    """Yield two arrays of rows for each queue: its completed operations in the order of their ends, and its appends.

    `ops` is a table of appends and reads. A queue is skipped if either array would be empty.
    """
    completed_by_queue = _rows_by_queue(ops, np.flatnonzero(ops.end < NEVER))  # NEVER: no known end
    # A read may lag behind, so only an append puts an upper bound (`hi`) on the log's size.
    is_append = ops.hi < _UNBOUNDED
    for queue, appends in _rows_by_queue(ops, np.flatnonzero(is_append)).items():
        completed = completed_by_queue.get(queue)
        if completed is not None:
            yield completed[np.argsort(ops.end[completed], kind="stable")], appends


def _rows_by_queue(ops: Ranged, rows: Int) -> dict[int, Int]:
    """Group rows of operations by their queue, keeping their order within each."""
    sorted_rows = rows[np.argsort(ops.queue[rows], kind="stable")]
    queues = ops.queue[sorted_rows]
    return {queue: sorted_rows[_slice_of(queues, queue)] for queue in np.unique(queues).tolist()}


def _slice_of(sorted_queues: Int, queue: int) -> slice:
    """Return the slice of a sorted array in which all elements equal `queue`."""
    start, stop = np.searchsorted(sorted_queues, [queue, queue + 1])
    return slice(start, stop)


def _inversions_in_queue(ops: Ranged, completed: Int, appends: Int) -> tuple[Int, Int]:
    """Return the appends that got too low an offset, and for each an earlier operation that shows it, as rows of `ops`.

    Once a read of offset 7 has ended, a new append cannot get offset 5. `lo` and `hi` are the least and the greatest
    size of the log at an operation. `completed` is sorted by end.
    """
    known_size = np.maximum.accumulate(ops.lo[completed])  # after each completed operation
    size_at_begin = _last_value_before(ops.begin[appends], times=ops.end[completed], values=known_size)  # by append
    is_inverted = size_at_begin > ops.hi[appends]
    first_to_see_size = np.searchsorted(known_size, size_at_begin[is_inverted])  # indices into `completed`
    return appends[is_inverted], completed[first_to_see_size]


def _last_value_before(instants: Int, *, times: Int, values: Int) -> Int:
    """Return for each instant the last earlier value of a time series with sorted `times`, or -1 if there is none."""
    last = np.searchsorted(times, instants, side="left") - 1
    return np.where(last >= 0, values[last], -1)


def _log_size_during_append(offsets: Int) -> Int:
    """Return the size of a log during the append at each offset, in half messages: 6 before offset 3, 7 during it."""
    return 2 * offsets + 1


def _log_size_after_append(offsets: Int) -> Int:
    """Return the size of a log after the append at each offset, in half messages: 7 during offset 3, 8 after it."""
    return _log_size_during_append(offsets) + 1


def _stored_messages_and_sends(facts: Facts) -> tuple[Int, Int]:
    """Return two parallel arrays: the rows of the stored messages in `facts.logs`, and the rows of their sends.

    Messages are left out if a failover discarded them, if they are unreadable, or if their send is unknown.
    """
    logs = facts.logs
    log_rows = np.flatnonzero(logs.keeps_offset_by_row & (logs.value >= 0))
    send_rows = logs.send_by_value[logs.value[log_rows]]
    is_send_known = send_rows >= 0
    return log_rows[is_send_known], send_rows[is_send_known]


def _appends_with_log_bounds(facts: Facts) -> Ranged:
    """Return a table with an append for each stored message: when its send ran, and how long the log was at its write.

    An unacknowledged message may have been written at any later time, so its append never ends.
    """
    sends = facts.history.sends
    log_rows, send_rows = _stored_messages_and_sends(facts)  # parallel: each stored message and its send
    is_acknowledged = is_acknowledged_copy(facts, log_rows, send_rows)
    offsets = facts.logs.offset[log_rows]
    log_size = _log_size_during_append(offsets)  # exact, so it is both the lower (`lo`) and the upper bound (`hi`)
    return Ranged(
        queue=facts.logs.queue[log_rows].astype(np.int64),
        begin=sends.begin[send_rows],
        end=np.where(is_acknowledged, sends.end[send_rows], NEVER),
        lo=log_size,
        hi=log_size,
        event=sends.invoked[send_rows].astype(np.int64),
        offset=offsets,
    )


def is_acknowledged_copy(facts: Facts, log_rows: Int, send_rows: Int) -> Mask:
    """Mark the stored messages whose send was acknowledged at that queue and offset. The two arrays are parallel.

    Retries can store a message several times, but the acknowledgement is for only one of the copies.
    """
    logs = facts.logs
    sends = facts.history.sends
    answered_offset = sends.offset[send_rows]
    is_this_copy = (sends.queue[send_rows] == logs.queue[log_rows]) & (answered_offset == logs.offset[log_rows])
    # Unless the client library resends by itself, one attempt makes one copy, so the answer needs no offset.
    if not facts.history.meta.claims.resends:
        is_this_copy |= (answered_offset < 0) & (sends.attempts[send_rows] == 1)
    is_acknowledged: Mask = (sends.type[send_rows] == OK) & is_this_copy
    return is_acknowledged


def _highest_untruncated_offsets(facts: Facts) -> Int:
    """Return for each read the highest offset that it returned and that no failover can have discarded, or -1."""
    entries = facts.history.entries
    kept = _certainly_kept_entries(facts)
    highest = np.full(len(facts.history.reads), -1, dtype=np.int64)
    np.maximum.at(highest, entries.read[kept], entries.offset[kept])
    return highest


def _certainly_kept_entries(facts: Facts) -> Int:
    """Return the deliveries (rows of `history.entries`) whose message no failover can have truncated from the log.

    It is not enough that the message still has its offset: a retry may have stored it there again after a truncation.
    """
    log_rows = facts.logs.row_by_entry  # the (queue, offset, message) of each delivery, as a row of the logs
    kept: Int = np.flatnonzero(keeps_offset(facts, log_rows))
    may_be_discarded = _may_be_truncated_and_rewritten(
        facts, log_rows[kept], read_rows=facts.history.entries.read[kept]
    )
    return kept[~may_be_discarded]


def _may_be_truncated_and_rewritten(facts: Facts, log_rows: Int, read_rows: Int) -> Mask:
    """Mark the messages that may have been read, truncated by a failover, and stored at the same offset by a retry.

    The arrays are parallel: the read `read_rows[i]` returned the message in the log row `log_rows[i]`.
    """
    logs = facts.logs
    if are_all_offsets_committed(facts.history) or logs.keeps_offset_by_row.all():
        return np.zeros(len(log_rows), dtype=bool)  # readers see only committed messages, or nothing was truncated
    first_discarded_offset = _lowest_discarded_offsets(facts)[logs.queue[log_rows]]
    is_in_truncated_tail: Mask = logs.offset[log_rows] > first_discarded_offset
    return is_in_truncated_tail & _may_be_resent_after(facts, logs.value[log_rows], read_rows)


def _may_be_resent_after(facts: Facts, values: Int, read_rows: Int) -> Mask:
    """Mark the messages that a producer may have sent again after a read: the send was retried, and ended later.

    The arrays are parallel: the read `read_rows[i]` returned the message with the number `values[i]`.
    """
    sends = facts.history.sends
    if not len(sends):
        return np.zeros(len(values), dtype=bool)
    send_rows = facts.logs.send_by_value[values]
    is_send_known = (values >= 0) & (send_rows >= 0)
    outlasts_read = facts.history.reads.end[read_rows] < sends.end[send_rows]
    return is_send_known & (sends.attempts[send_rows] > 1) & outlasts_read


def _lowest_discarded_offsets(facts: Facts) -> Int:
    """Return for each queue the lowest offset that a failover legally truncated, or a huge number (NEVER) if none.

    `logs` has a row for each (queue, offset, message) ever seen. A truncated message does not keep its offset.
    """
    logs = facts.logs
    lowest = np.full(int(logs.queue.max()) + 1, NEVER, dtype=np.int64)
    is_in_truncated_queue = logs.may_be_truncated_by_queue[logs.queue]
    is_discarded = ~logs.keeps_offset_by_row & is_in_truncated_queue
    np.minimum.at(lowest, logs.queue[is_discarded], logs.offset[is_discarded])
    return lowest


def _reads_with_log_bounds(facts: Facts) -> Ranged:
    """Return the reads that got messages, each with bounds (`lo`, `hi`) on how far the log had grown.

    A read of offset n proves at least n + 1 messages. It sets no upper limit, since reads may lag behind.
    """
    reads = facts.history.reads
    highest = _highest_untruncated_offsets(facts)  # an offset for each read; -1: none
    rows = np.flatnonzero((highest >= 0) & (reads.kind != HANDLE))  # the call of a handler does not read the log
    return Ranged(
        queue=reads.queue[rows].astype(np.int64),
        begin=reads.begin[rows],
        end=reads.end[rows],
        lo=_log_size_after_append(highest[rows]),
        hi=np.full(len(rows), _UNBOUNDED, dtype=np.int64),
        event=reads.invoked[rows].astype(np.int64),
        offset=highest[rows],
    )


def _concatenate_tables(parts: list[Ranged], is_queue_skipped: Mask) -> Ranged:
    """Concatenate tables of operations column by column, and drop the rows of the queues in `is_queue_skipped`."""
    columns = {
        name: np.concatenate([getattr(part, name) for part in parts])
        for name in ("queue", "begin", "end", "lo", "hi", "event", "offset")
    }
    # The mask is indexed by queue number. It is empty only in a run without queues, which has nothing to keep.
    keep = ~is_queue_skipped[columns["queue"]] if len(is_queue_skipped) else np.zeros(len(columns["queue"]), dtype=bool)
    return Ranged(**{name: column[keep] for name, column in columns.items()})


def _contradictory_queues(facts: Facts) -> Int:
    """Return the queues that wrongly have two values at one offset, or one value at two offsets."""
    log_rows = np.concatenate([find_clashes(facts).violations, find_copies(facts).violations])
    queues: Int = np.unique(facts.logs.queue[log_rows])
    return queues


def _report_contradictory_queues(facts: Facts, findings: Findings, queues: Int) -> None:
    """Report that the order of these queues cannot be checked, since their offsets contradict each other."""
    for name in map(facts.queue_name, queues.tolist()):
        text = f"{name}: {facts.history.meta.words.position}s or copies contradict each other (see read-as-written), "
        text += "so its order cannot be judged"
        findings.found(Anomaly("unreliable-offsets", Severity.UNDECIDED, text, scope=name))


def _appends_and_reads(facts: Facts, skipped_queues: Int) -> Ranged:
    """Return the operations on all queues but the skipped ones and those that hold duplicates, such as retry queues."""
    is_queue_skipped = facts.logs.holds_duplicates_by_queue.copy()
    is_queue_skipped[skipped_queues] = True
    return _concatenate_tables([_appends_with_log_bounds(facts), _reads_with_log_bounds(facts)], is_queue_skipped)


def check_log_follows_time(facts: Facts) -> Record:
    """Check that the order of each queue's log agrees with the real-time order of the operations on it."""
    findings = Findings(NAME, TITLE)
    contradictory = _contradictory_queues(facts)
    _report_contradictory_queues(facts, findings, contradictory)
    operations = _appends_and_reads(facts, skipped_queues=contradictory)
    _report_inversions(facts, findings, operations)
    _record_statistics(facts, findings, operation_count=len(operations))
    _report_unknown_offsets(facts, findings)
    return findings.record()


def _record_statistics(facts: Facts, findings: Findings, operation_count: int) -> None:
    """Record how much was judged, and how many messages were left out because a failover had discarded them."""
    findings.mode = MODE_DESCRIPTION
    findings.counts["operations"] = operation_count
    if not operation_count:
        findings.judged_nothing = "no message has a known place in a log"
    is_discarded = ~facts.logs.keeps_offset_by_row
    findings.counts["disowned"] = int(np.count_nonzero(is_discarded))
    _record_coverage(facts, findings)


def _report_inversions(facts: Facts, findings: Findings, ops: Ranged) -> None:
    """Report the pairs of operations whose order in the log is the opposite of that in time, farthest apart first."""
    later, earlier = inversions(ops)  # in time
    least_distance_in_log = ops.lo[earlier] - ops.hi[later]  # `lo` and `hi` bound an operation's place in the log
    farthest_first = np.argsort(-least_distance_in_log, kind="stable")
    anomalies = (_inversion_anomaly(facts, ops, int(later[pair]), int(earlier[pair])) for pair in farthest_first)
    report_capped(findings, anomalies, total=len(later))


def _record_coverage(facts: Facts, findings: Findings) -> None:
    """Record the share of queues that could be judged, and that of acknowledgements that named an offset.

    Each queue that could not be judged already has one finding "unreliable-offsets".
    """
    if queue_count := len(np.unique(facts.logs.queue)):
        findings.coverage["queues"] = 1 - findings.count(Severity.UNDECIDED, "unreliable-offsets") / queue_count
    if acknowledged_count := int(np.count_nonzero(facts.is_acknowledged_by_send)):
        has_offset = facts.is_acknowledged_by_send & (facts.logs.row_by_send >= 0)  # -1: the answer named no offset
        findings.coverage["promised messages"] = int(np.count_nonzero(has_offset)) / acknowledged_count


def _report_unknown_offsets(facts: Facts, findings: Findings) -> None:
    """Make the check undecided if an acknowledged message has no known offset, from its answer or from any read."""
    answer_lacks_offset = facts.is_acknowledged_by_send & (facts.logs.row_by_send < 0)
    values = facts.history.sends.value[answer_lacks_offset]
    if not len(values):
        return
    is_in_some_log = np.isin(values, facts.logs.value)
    if count := np.count_nonzero(~is_in_some_log):
        findings.doubt(f"{count} acknowledged messages have no known {facts.history.meta.words.position}")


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
    events = tuple(int(event) for event in (first, completion_of[first], second, completion_of[second]) if event >= 0)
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
        ops=events,
        core=events,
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
    phrases={"order": "message out of order", "unreliable-offsets": "contradiction between {position}s"},
)
