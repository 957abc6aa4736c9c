"""The defect by which a slave takes over its master's progress of delays and transactions without the messages."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import partial
from itertools import pairwise
from typing import Final

from checkers.explanation.unreleased_messages import HELD_BACK
from checkers.node_logs.reading import LogEntry
from checkers.node_logs.traces import LOST, LogBounds, LossTrace
from lab.systems.interface.known_losses import UNBOUNDED, UNREPORTED, KnownLoss, Promise
from lab.systems.interface.reproductions import Control, ControlKind, Frequency

CopyLines = Mapping[str, re.Pattern[str] | None]
"""By internal topic: what a slave logs when it has copied the progress. That of timers is copied silently."""

_OF_DELAYS: Final[CopyLines] = {
    "SCHEDULE_TOPIC_XXXX": re.compile("Update slave delay offset from master"),
    "rmq_sys_wheel_timer": None,
}
_OF_TRANSACTIONS: Final[CopyLines] = {
    "RMQ_SYS_TRANS_HALF_TOPIC": re.compile("Update slave consumer offset from master")
}


def progress_ahead_of_log(copy_lines: CopyLines, trace: LossTrace) -> Sequence[LogEntry] | None:
    """Return the log line that shows that a slave copied its master's progress after the lost messages were sent, and
    then took over with a shorter log; else None. The final logs must hold the messages in one internal topic only."""
    if trace.outcome != LOST or trace.cause != HELD_BACK or len(trace.stored_in) != 1:
        return None
    (topic,) = trace.stored_in
    if topic not in copy_lines:
        return None
    for node, reports in trace.bounds.items():
        for as_slave, as_master in pairwise(reports):
            if as_slave.leads or not as_master.leads or not _lags(trace, as_slave):
                continue
            if (pattern := copy_lines[topic]) is None:
                return ()
            lines = [
                line for time, _, line in trace.logged(node, pattern) if trace.first_sent <= time <= as_master.time
            ]
            if lines:
                return lines[-1:]
    return None


def _lags(trace: LossTrace, slave: LogBounds) -> bool:
    """Return whether a master had reported a longer log between the first send and this report of a slave."""
    reports = (report for of_node in trace.bounds.values() for report in of_node)
    return any(one.leads and trace.first_sent <= one.time <= slave.time and one.end > slave.end for one in reports)


_DELAYS: Final = KnownLoss(
    "A failover after a lag of the replication loses the delayed messages that became due meanwhile, even with "
    "`SYNC_MASTER`.",
    "rocketmq/delays-after-lag",
    seen_in=("4.9.7", "5.5.1"),
    affects=UNBOUNDED,
    procedure='reset a slave\'s progress before you promote it (docs/rocketmq.md, "Failover and failback by hand"); '
    "with controllers, no remedy is known",
    least_replicas=2,
    source=UNREPORTED,
    mechanism="The master releases a message without waiting for a slave, and the slave copies the master's progress "
    "apart from the log.",
    breaks=Promise.COPIED,
    is_only_named=True,
    evidence=partial(progress_ahead_of_log, _OF_DELAYS),
    control=Control(ControlKind.PROCEDURE, run="rocketmq/failover-with-reset"),
    frequency=Frequency(3, 3),
)
PROGRESS_DEFECTS: Final = (
    _DELAYS,
    replace(
        _DELAYS,
        what="A failover after a lag of the replication loses the transactions that were committed meanwhile, even "
        "with `SYNC_MASTER`.",
        run="rocketmq/transactions-after-lag",
        id="transactions-after-lag",
        same_as=_DELAYS.id,
        evidence=partial(progress_ahead_of_log, _OF_TRANSACTIONS),
        control=Control(ControlKind.PROCEDURE, "--workload transactions", run="rocketmq/failover-with-reset"),
    ),
)
