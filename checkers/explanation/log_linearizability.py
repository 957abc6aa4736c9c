"""Says whether a run's sends and reads were linearizable as an append-only log, with an example of each anomaly.

This changes no verdict: the checks report whatever breaks a guarantee, and no broker guarantees fresh reads. The text
also says which anomalies the settings allow.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from functools import partial

import numpy as np

from checkers.checks.order.log_anomalies import LogAnomalies
from checkers.checks.soundness.history_sound import is_broken
from checkers.declarations.check_names import CheckCode
from checkers.explanation.log_examples import Example, LogExamples
from checkers.facts.facts import Facts
from checkers.facts.queues.log_operations import why_no_logs
from checkers.facts.queues.read_order import answers_before_requested_offsets
from checkers.history.columns import NEVER, OK, POLL, READ, Mask
from checkers.results import linearizability_result as result
from checkers.results.linearizability_result import READS, SENDS, Linearizability, LogAnomaly
from checkers.results.verdict import Record, Severity

_SKIPS = ("poll-skip", "int-poll-skip")


def linearizability_of(facts: Facts, records: Sequence[Record]) -> Linearizability | None:
    """Return the result for a run with the records of its checks; None unless the lab's load sent to logs."""
    history = facts.history
    meta = history.meta
    if not meta.traits.sends_messages or meta.traits.from_programs or not meta.abilities.has_positions:
        return None
    if is_broken(history) or history.damage:
        return Linearizability(reason="the history is broken")
    if not facts.is_acknowledged_by_send.any():
        return Linearizability(reason="no send was acknowledged")
    if reason := why_no_logs(history):
        return Linearizability(reason=reason)
    found = LogAnomalies(facts)
    anomalies = (*_of_messages(found, records), *_skipping_reads(records), *_early_answers(facts), *_stale_reads(found))
    empty_reads = len(found.empty.queue)
    has_reads = empty_reads or (np.isin(history.reads.kind, (POLL, READ)) & (history.reads.type == OK)).any()
    not_read_back = len(facts.lost.undecided)
    queues = facts.send_queue[facts.is_acknowledged_by_send]
    is_read_back = not not_read_back and facts.drain.is_conclusive_by_queue[queues[queues >= 0]].all()
    without_anomaly = result.YES if is_read_back else result.UNKNOWN
    if anomalies and (has_reads or any(anomaly.of == READS for anomaly in anomalies)):
        reads = result.NO
    else:
        reads = without_anomaly if empty_reads else result.NOT_TESTED
    return Linearizability(
        sends=result.NO if any(anomaly.of == SENDS for anomaly in anomalies) else without_anomaly,
        reads=reads,
        anomalies=anomalies,
        empty_reads=empty_reads,
        not_read_back=not_read_back,
    )


def _of_messages(found: LogAnomalies, records: Sequence[Record]) -> Iterator[LogAnomaly]:
    """Yield the anomalies of stored messages. They are the sends' if acknowledgements and the final read show them."""
    logs = found.facts.logs
    examples = LogExamples(found)

    def counted(of: str, kind: str, has_it: Mask, explain: Callable[[int], Example]) -> list[LogAnomaly]:
        rows = np.flatnonzero(has_it)
        if not len(rows):
            return []
        text, operations = explain(int(rows[found.sightings.seen[rows].argmin()]))
        queues = tuple(map(found.facts.queue_name, np.unique(logs.queue[rows]).tolist()))
        return [LogAnomaly(of, kind, len(rows), text=text, example=operations, queues=queues)]

    is_acknowledged = found.sightings.acknowledged < NEVER
    is_final = is_acknowledged | logs.in_final_read_by_row
    if lost := len(found.lost_sends):  # some of them may have no known offset
        [anomaly] = counted(SENDS, result.LOST, found.is_lost, examples.gone) or [LogAnomaly(SENDS, result.LOST, 0)]
        yield replace(anomaly, count=lost)
    yield from counted(SENDS, result.DISPLACED, found.is_gone & is_final & ~found.is_lost, examples.gone)
    yield from counted(SENDS, result.UNWRITTEN, found.is_unwritten & is_final, examples.unwritten)
    is_sent_out_of_order = found.follows_acknowledgement & is_final
    yield from counted(SENDS, result.OUT_OF_ORDER, is_sent_out_of_order, examples.out_of_order)

    is_rolled_back = found.is_gone & (found.sightings.read < NEVER) & ~logs.in_final_read_by_row
    is_excused = logs.revocable_after_read & ~logs.revocable_without_evidence & ~is_acknowledged
    is_allowed = bool(is_excused[is_rolled_back].all())
    for anomaly in counted(READS, result.ROLLED_BACK, is_rolled_back, partial(examples.gone, as_read=True)):
        yield replace(anomaly, is_allowed=is_allowed)
    yield from counted(READS, result.UNWRITTEN, found.is_unwritten & ~is_final, examples.unwritten)
    is_read_out_of_order = (found.follows_acknowledgement | found.follows_read) & ~is_sent_out_of_order
    # That check compares the same operations, without those that a legitimate truncation explains.
    is_allowed = any(record.checker == CheckCode.LOG_FOLLOWS_TIME and record.valid for record in records)
    for anomaly in counted(READS, result.OUT_OF_ORDER, is_read_out_of_order, examples.out_of_order):
        yield replace(anomaly, is_allowed=is_allowed)


def _skipping_reads(records: Sequence[Record]) -> Iterator[LogAnomaly]:
    """Yield the anomaly of the reads that went past a message, which read-as-written has found."""
    for record in records:
        skips = [one for one in record.anomalies if one.type in _SKIPS and one.severity is Severity.VIOLATION]
        if skips and record.checker == CheckCode.READ_AS_WRITTEN:
            count = sum(record.counts.get(name, 0) for name in _SKIPS)
            yield LogAnomaly(READS, result.SKIPPED, count, text=f"For example, {skips[0].text}.")


def _early_answers(facts: Facts) -> Iterator[LogAnomaly]:
    """Yield the anomaly of the reads that were given only messages before the one that they asked for."""
    given, due_rows = answers_before_requested_offsets(facts)
    if len(given):
        queue = facts.queue_name(int(facts.logs.queue[due_rows[0]]))
        asked = f"{facts.history.meta.words.position} {facts.logs.offset[due_rows[0]]} of {queue}"
        text = f"For example, a reader asked for {asked}, and was given {facts.history.entries.offset[given[0]]}."
        yield LogAnomaly(READS, result.OUT_OF_ORDER, len(given), text=text)


def _stale_reads(found: LogAnomalies) -> Iterator[LogAnomaly]:
    """Yield the anomaly of the empty reads that missed a message, with the stalest as its example."""
    stale = np.flatnonzero(found.missed < found.empty.invoked)
    if len(stale):
        time = found.facts.history.events.time
        ages_s = (time[found.empty.invoked[stale]] - time[found.missed[stale]]) / 1e9
        oldest_s = float(ages_s.max())
        text, operations = LogExamples(found).stale(int(stale[ages_s.argmax()]), oldest_s)
        yield LogAnomaly(
            READS, result.STALE, len(stale), is_allowed=True, stale_s=oldest_s, text=text, example=operations
        )
