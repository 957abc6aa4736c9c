"""Finds messages that are stored in another order than their producer sent them, for the check read-as-written."""

from collections.abc import Iterator

import numpy as np

from checkers.checks.capped_findings import report_capped
from checkers.facts.facts import Facts
from checkers.facts.queues.read_order import (
    ranks_of,
)
from checkers.facts.text import value_text
from checkers.history.columns import (
    FAIL,
    Int,
    Mask,
    equals_next,
)
from checkers.results.verdict import Anomaly, Findings, Severity


def report_send_order(facts: Facts, findings: Findings) -> None:
    """Report messages that one process sent to one queue, and that are stored in another order.

    Runs with delayed or transactional messages are skipped if those get their offsets only when due or committed.
    """
    if not len(facts.history.sends) or _gets_offsets_later(facts):
        return
    # A rank is the message's index in its queue, or -1 if that is unknown.
    queue_by_send, rank_by_send = _queue_and_rank_by_send(facts)
    earlier_sends, later_sends = _consecutive_sends(facts, queue_by_send, is_stored=rank_by_send >= 0)
    for kind, severity, is_wrong_by_pair in _misordered_pairs(facts, earlier_sends, later_sends, rank_by_send):
        pairs = zip(earlier_sends[is_wrong_by_pair].tolist(), later_sends[is_wrong_by_pair].tolist(), strict=True)
        anomalies = (
            _send_order_anomaly(facts, kind, severity, queue=int(queue_by_send[first]), first=first, second=second)
            for first, second in pairs
        )
        report_capped(findings, anomalies, total=int(is_wrong_by_pair.sum()))


def _gets_offsets_later(facts: Facts) -> bool:
    """Tell whether messages get their offsets only when they are due or committed, and so in any order."""
    traits = facts.history.meta.traits
    is_pipeline = traits.processes_inputs  # its outputs must keep their order, although it uses transactions
    return traits.is_delayed or (traits.in_transactions and not is_pipeline)


def _misordered_pairs(facts: Facts, earlier: Int, later: Int, rank: Int) -> Iterator[tuple[str, Severity, Mask]]:
    """Yield (type of finding, severity, mask of pairs) for consecutive sends that are stored in reverse order or apart.

    Pair i is the sends `earlier[i]` and `later[i]`. `rank` has for each send its message's index in the queue. The
    prefix "int-" means inside one batch. Between batches, a retry of the earlier send excuses a reversal.
    """
    sends = facts.history.sends
    rank_step = rank[later] - rank[earlier]
    is_reversed = rank_step < 1
    is_one_batch = sends.invoked[earlier] == sends.invoked[later]
    is_retried = sends.attempts[earlier] > 1
    yield "nonmonotonic-send", Severity.VIOLATION, is_reversed & ~is_one_batch & ~is_retried
    yield "nonmonotonic-send", Severity.NOTE, is_reversed & ~is_one_batch & is_retried
    yield "int-nonmonotonic-send", Severity.VIOLATION, is_reversed & is_one_batch
    yield "int-send-skip", Severity.NOTE, (rank_step > 1) & is_one_batch


def _queue_and_rank_by_send(facts: Facts) -> tuple[Int, Int]:
    """Return for each send the queue that holds its message, and the message's index there; -1 if they are unknown.

    Unlike an offset, the index (rank) has no gaps. Of several copies, the first that no failover discarded counts.
    """
    log_rows = _first_kept_row_by_value(facts)[facts.history.sends.value]
    is_stored = log_rows >= 0
    queues = np.full(len(log_rows), -1, dtype=np.int64)
    queues[is_stored] = facts.logs.queue[log_rows[is_stored]]
    return queues, ranks_of(facts, log_rows)  # `ranks_of` keeps -1 as it is


def _first_kept_row_by_value(facts: Facts) -> Int:
    """Return for each value its first log row that no failover has discarded, or -1."""
    logs = facts.logs
    last_to_first = np.flatnonzero(logs.keeps_offset_by_row & (logs.value >= 0))[::-1]
    row_by_value = np.full(len(facts.history.values), -1, dtype=np.int64)
    row_by_value[logs.value[last_to_first]] = last_to_first  # the first row is written last, and stays
    return row_by_value


def _consecutive_sends(facts: Facts, queue_by_send: Int, is_stored: Mask) -> tuple[Int, Int]:
    """Pair each stored send with the next one of the same process and queue. Returns the earlier and the later rows."""
    process_by_send = facts.history.sends.process
    rows = np.flatnonzero(is_stored & (facts.history.sends.type != FAIL))
    rows = rows[np.lexsort((rows, queue_by_send[rows], process_by_send[rows]))]  # by process, queue, order of sending
    earlier, later = rows[:-1], rows[1:]
    is_pair = equals_next(process_by_send[rows]) & equals_next(queue_by_send[rows])
    return earlier[is_pair], later[is_pair]


def _send_order_anomaly(facts: Facts, kind: str, severity: Severity, queue: int, first: int, second: int) -> Anomaly:
    """Return the finding for two consecutive sends whose messages are stored apart or in reverse order."""
    sends = facts.history.sends
    name = facts.queue_name(queue)
    values = tuple(value_text(facts.history, int(sends.value[row])) for row in (first, second))
    problem = "others stand between them" if kind == "int-send-skip" else "they stand the other way round"
    text = f"process {int(sends.process[first])} sent {values[0]} and then {values[1]} to {name}, and {problem}"
    ops = sends.events_of(first) + sends.events_of(second)
    return Anomaly(kind, severity, text, scope=name, values=values, ops=ops, core=ops)
