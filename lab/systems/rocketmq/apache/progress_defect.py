"""The defects by which a failover keeps the progress of delays, transactions or consumers without the messages."""

import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from itertools import pairwise
from typing import Final

from checkers.checks.consumers.unhandled_messages import REFUSED
from checkers.explanation.unreleased_messages import HELD_BACK
from checkers.node_logs.reading import LogEntry
from checkers.node_logs.traces import LOST, NEVER_HANDLED, LogBounds, LossTrace
from lab.systems.interface.known_losses import UNBOUNDED, UNREPORTED, KnownLoss, Promise
from lab.systems.interface.reproductions import Control, ControlKind, Frequency

CopyLines = Mapping[str, re.Pattern[str] | None]
"""By internal topic: what a slave logs when it has copied the progress. That of timers is copied silently."""

_DELAY_TOPIC: Final = "SCHEDULE_TOPIC_XXXX"
_OF_DELAYS: Final[CopyLines] = {
    _DELAY_TOPIC: re.compile("Update slave delay offset from master"),
    "rmq_sys_wheel_timer": None,
}
_OF_TRANSACTIONS: Final[CopyLines] = {
    "RMQ_SYS_TRANS_HALF_TOPIC": re.compile("Update slave consumer offset from master")
}


def progress_ahead_of_log(copy_lines: CopyLines, trace: LossTrace) -> Sequence[LogEntry] | None:
    """Recognize the defect in which a lagging slave copies its master's delivery progress and then takes over, so that
    messages stay in an internal topic.

    Return the slave's log line about the copy, or no lines if that topic logs none. Return None for any other loss.
    """
    waiting_in = _internal_topics(trace)
    if len(waiting_in) != 1 or not waiting_in <= copy_lines.keys():
        return None
    (topic,) = waiting_in
    for node, promoted in _promotions_during_lag(trace):
        if (pattern := copy_lines[topic]) is None:
            return ()
        if trace.outcome == NEVER_HANDLED and (promoted < trace.last_ack or _records_per_message(trace, node) != {2}):
            continue  # a rejected message needs two records there: the original, and its waiting retry
        if lines := [line for time, _, line in trace.logged(node, pattern) if trace.first_sent <= time <= promoted]:
            return lines[-1:]
    return None


def retries_not_copied(trace: LossTrace) -> Sequence[LogEntry] | None:
    """Recognize the defect in which a lagging slave takes over with rejected messages, but without their retries.

    Return an empty sequence for a match, since no log line shows it, and otherwise None.
    """
    if trace.outcome != NEVER_HANDLED or trace.cause != REFUSED:
        return None
    for node, promoted_at in _promotions_during_lag(trace):
        if trace.last_ack <= promoted_at and _records_per_message(trace, node) == {1}:  # only the originals
            return ()
    return None


def _internal_topics(trace: LossTrace) -> frozenset[str]:
    """Return the topics in which the messages or their retries have remained. A retry waits for a delay level."""
    if trace.outcome == NEVER_HANDLED and trace.cause == REFUSED:
        return trace.stored_in & {_DELAY_TOPIC}
    return trace.stored_in if trace.outcome == LOST and trace.cause == HELD_BACK else frozenset()


def _records_per_message(trace: LossTrace, node: str) -> set[int]:
    """Return the distinct numbers of records that a node's final log has per affected message; none if it lacks a
    message. A retry adds one record, and its redelivery another."""
    counts = Counter(copy.sent for copy in trace.copies.get(node, ()))
    return set(counts.values()) if len(counts) == trace.messages else set()


def _promotions_during_lag(trace: LossTrace) -> Iterator[tuple[str, int]]:
    """Yield each slave that took over with a shorter log than its master's, and when it first answered as master."""
    for node, reports in trace.bounds.items():
        for as_slave, as_master in pairwise(reports):
            if as_master.leads and not as_slave.leads and _lags(trace, as_slave):
                yield node, as_master.time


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
    procedure='reset a slave\'s progress before you promote it (`lab docs rocketmq`, "Failover and failback by hand"); '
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
    KnownLoss(
        "After a failover, consumers never get the messages again that they rejected during a lag of the replication, "
        "even with `SYNC_MASTER`.",
        "rocketmq/retries-not-copied",
        seen_in=("4.9.7", "5.5.1"),
        affects=UNBOUNDED,
        procedure="after a failover, reset the offsets of each consumer group to before the oldest message that it "
        "may have rejected during the lag",
        least_replicas=2,
        source=UNREPORTED,
        mechanism="The master confirms a retry without waiting for a slave, and the consumer then goes past the "
        "message.",
        breaks=Promise.COPIED,
        is_only_named=True,
        evidence=retries_not_copied,
        control=Control(ControlKind.NONE, reason="No release has a fix, and no plan carries out the procedure."),
        frequency=Frequency(3, 3),
    ),
)
