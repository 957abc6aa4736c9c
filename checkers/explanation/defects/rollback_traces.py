"""Collects the evidence of dirty reads, to match it against a broker's known defects.

These are unacknowledged messages that were read and then rolled back, although the broker guarantees committed reads.
"""

from collections.abc import Callable, Iterator, Sequence
from typing import Final

import numpy as np

from checkers.declarations.check_names import CheckCode
from checkers.explanation.defects.loss_traces import members_and_faults, traced_fault
from checkers.facts.facts import Facts
from checkers.history.columns import NEVER
from checkers.node_logs.reading import LogEntry
from checkers.node_logs.traces import ROLLED_BACK, LossTrace
from checkers.results.verdict import Verdict

ROLLED_BACK_READS: Final = ("unacked-dirty-read", "unacked-vanished-read")
ROLLBACK_FINDINGS: Final = (*ROLLED_BACK_READS, "inconsistent-offsets")
"""The findings that such a message causes."""


def independent_rollbacks(facts: Facts) -> dict[str, dict[int, int]]:
    """Return the sends of such messages by group, each with the time of its first read.

    A loss of acknowledged messages may take others with it, so those are left out that were first read after a lost
    message of their group was sent. An earlier read was wrong by itself.
    """
    history, logs = facts.history, facts.logs
    read_at = np.full(len(logs.queue), NEVER, dtype=np.int64)
    has_row = logs.row_by_entry >= 0
    answers = history.reads.returned[history.entries.read[has_row]]
    np.minimum.at(read_at, logs.row_by_entry[has_row], history.events.time[answers])
    send_by_value = {value: row for row, value in enumerate(history.sends.value.tolist())}
    is_gone = (read_at < NEVER) & ~logs.in_final_read_by_row
    is_taken_back = is_gone & ~logs.is_acknowledged_by_row & ~logs.revocable_after_read
    loss_begins = _loss_begins(facts)
    reads_by_group: dict[str, dict[int, int]] = {}
    for row in np.flatnonzero(is_taken_back & np.isin(logs.value, history.sends.value)).tolist():
        group, time = facts.group_of(int(logs.queue[row])), int(read_at[row])
        if time < loss_begins.get(group, NEVER):
            reads = reads_by_group.setdefault(group, {})
            send = send_by_value[int(logs.value[row])]
            reads[send] = min(time, reads.get(send, time))
    return reads_by_group


def _loss_begins(facts: Facts) -> dict[str, int]:
    """Return for each group with lost acknowledged messages when the first of them was sent."""
    lost = np.concatenate([facts.lost.never_read_sends, facts.lost.read_then_lost_sends])
    queues = facts.send_queue[lost]
    sent_at = facts.history.events.time[facts.history.sends.invoked[lost]]
    begins: dict[str, int] = {}
    for queue in np.unique(queues).tolist():
        group, time = facts.group_of(queue), int(sent_at[queues == queue].min())
        begins[group] = min(time, begins.get(group, time))
    return begins


def rollback_traces(
    facts: Facts, verdict: Verdict, read_logs: Callable[[str], Sequence[LogEntry]]
) -> Iterator[LossTrace]:
    """Yield a trace for each group with `independent_rollbacks`, if the verdict has them as violations."""
    record = verdict.record(CheckCode.NO_DIRTY_READS)
    if record is None or not any(record.counts.get(finding) for finding in ROLLED_BACK_READS):
        return
    history = facts.history
    for group, read_at in independent_rollbacks(facts).items():
        members, faults = members_and_faults(facts, group)
        sends = list(read_at)
        yield LossTrace(
            outcome=ROLLED_BACK,
            cause="",
            first_sent=history.time_of(int(history.sends.invoked[sends].min())),
            last_ack=max(read_at.values()),
            rows=sends,
            passed_times=list(read_at.values()),
            claims=history.meta.claims,
            faults=tuple(map(traced_fault, faults)),
            logs={member: read_logs(member) for member in members},
            group=group,
        )
