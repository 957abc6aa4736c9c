"""Recognizes RocketMQ's bugs in which a failover keeps delay, transaction or consumer progress without the messages."""

import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from itertools import pairwise
from typing import Final, NamedTuple

from checkers.checks.consumers.unhandled_messages import REFUSED
from checkers.explanation.losses.unreleased_messages import HELD_BACK
from checkers.node_logs.reading import LogEntry
from checkers.node_logs.traces import LOST, NEVER_HANDLED, LogBounds, LossTrace
from lab.systems.interface.known_losses import UNBOUNDED, UNREPORTED, Avoidance, Category, KnownLoss, Promise
from lab.systems.interface.reproductions import Control, ControlKind, Frequency

CopyLines = Mapping[str, re.Pattern[str] | None]
"""By internal topic: what a slave logs when it has copied the progress. That of timers is copied silently."""

_MATCH_WITHOUT_LOG_LINES: Final = ()
_DELAY_TOPIC: Final = "SCHEDULE_TOPIC_XXXX"
_DELAY_COPY_PATTERNS: Final[CopyLines] = {
    _DELAY_TOPIC: re.compile("Update slave delay offset from master"),
    "rmq_sys_wheel_timer": None,
}
_TRANSACTION_COPY_PATTERNS: Final[CopyLines] = {
    "RMQ_SYS_TRANS_HALF_TOPIC": re.compile("Update slave consumer offset from master")
}
_SLACK_NS: Final = 3_000_000_000
"""Logs and timers have a precision of a second, and a broker acts a little after a message is due."""
_RETRY_DELAYS_S: Final = (10, 30, 60, 120, 180, 240, 300, 360, 420, 480, 540, 600, 1200, 1800, 3600, 7200)


class _Promotion(NamedTuple):
    """A slave was first seen as the master at `time`. It has all that its master had stored by `lag_begin`."""

    node: str
    lag_begin: int
    time: int


def progress_ahead_of_log(copy_lines: CopyLines, trace: LossTrace) -> Sequence[LogEntry] | None:
    """Recognize the defect in which a lagging slave copies its master's delivery progress and then takes over, so that
    messages stay in an internal topic.

    ``copy_lines`` has by internal topic the pattern that a slave logs at the copy, or None if it logs nothing.
    Return the log lines that show the defect, or None for any other loss.
    """
    internal_topics = _topics_with_stuck_messages(trace)
    if len(internal_topics) != 1:
        return None
    (topic,) = internal_topics
    if topic not in copy_lines:
        return None
    copy_pattern = copy_lines[topic]
    if copy_pattern is None:
        is_match = any(_were_all_due(trace, each.lag_begin, each.time) for each in _promotions_during_lag(trace))
        return _MATCH_WITHOUT_LOG_LINES if is_match else None
    return _last_copy_before_promotion(trace, copy_pattern)


def _last_copy_before_promotion(trace: LossTrace, copy_pattern: re.Pattern[str]) -> Sequence[LogEntry] | None:
    """Return, as a list of one, the last log line in which a lagging slave copied its master's delivery progress.

    All messages must have become due between the beginning of the lag and that copy. Otherwise return None.
    """
    for node, due_since, promoted_at in _promotions_during_lag(trace):
        retry_delay = 0
        # A consumer rejected the messages (`NEVER_HANDLED`): only a slave that held their retries can be the cause.
        if trace.outcome == NEVER_HANDLED:
            if not _took_over_waiting_retries(trace, node, promoted_at):
                continue
            rejections = max(copy.rejections for copy in trace.copies[node])
            retry_delay = max(_RETRY_DELAYS_S[:rejections], default=0) * 10**9
        copies = [line for line in trace.logged(node, copy_pattern) if trace.first_sent <= line[0] <= promoted_at]
        for copied_at, _, entry in copies[-1:]:
            # The old master may also have delivered a retry, which a consumer rejected only after the copy.
            due_until = promoted_at if trace.outcome == NEVER_HANDLED else copied_at
            if _were_all_due(trace, due_since - retry_delay, due_until):
                return [entry]
    return None


def _were_all_due(trace: LossTrace, begin: int, end: int) -> bool:
    """Tell whether the broker had to store each of the messages again between two times."""
    are_due = (any(begin - _SLACK_NS <= time <= end + _SLACK_NS for time in times) for times in trace.due_times)
    return bool(trace.due_times) and all(are_due)


def _took_over_waiting_retries(trace: LossTrace, node: str, promoted_at: int) -> bool:
    """Return whether a slave was promoted after the rejected messages were sent, and has exactly two records of each:
    the original, and its waiting retry."""
    return trace.last_ack <= promoted_at and _distinct_record_counts(trace, node) == {2}


def retries_not_copied(trace: LossTrace) -> Sequence[LogEntry] | None:
    """Recognize the defect in which a lagging slave takes over with rejected messages, but without their retries.

    Return an empty sequence for a match, since no log line shows it, and otherwise None.
    """
    if not _were_rejected_and_never_retried(trace):
        return None
    for node, lag_begin, promoted_at in _promotions_during_lag(trace):
        if _took_over_only_originals(trace, node, promoted_at) and _were_all_due(trace, lag_begin, promoted_at):
            return _MATCH_WITHOUT_LOG_LINES
    return None


def _were_rejected_and_never_retried(trace: LossTrace) -> bool:
    """Return whether consumers refused the traced messages, and never handled them later."""
    return trace.outcome == NEVER_HANDLED and trace.cause == REFUSED


def _took_over_only_originals(trace: LossTrace, node: str, promoted_at: int) -> bool:
    """Return whether a slave was promoted after the traced messages were acknowledged, and has exactly one record of
    each. A retry would be a second record."""
    return trace.last_ack <= promoted_at and _distinct_record_counts(trace, node) == {1}


def _topics_with_stuck_messages(trace: LossTrace) -> frozenset[str]:
    """Return the broker's internal topics in which the missing messages of a trace, or their retries, are stuck."""
    if _were_rejected_and_never_retried(trace):
        return trace.stored_in & {_DELAY_TOPIC}  # where retries wait
    # Delayed and transactional messages are stored only in internal topics until the broker releases them.
    were_never_released = trace.outcome == LOST and trace.cause == HELD_BACK
    return trace.stored_in if were_never_released else frozenset()


def _distinct_record_counts(trace: LossTrace, node: str) -> set[int]:
    """Return how often the affected messages occur in a node's final log: {2} if each occurs twice, {1, 2} if some
    occur only once. The set is empty if a message is missing.

    Retries that were delivered and rejected again do not count. Each has two records: waiting, and released.
    """
    copies = trace.copies.get(node, ())
    records_by_message = Counter((copy.sent, copy.place_in_batch, copy.rejections) for copy in copies)
    if len(records_by_message) != trace.messages:  # the number of affected messages
        return set()
    counts = set()
    for (_sent, _place, rejections), records in records_by_message.items():
        released_retries = (records - 1) // 2
        rejected_retries = min(max(rejections - 1, 0), released_retries)
        counts.add(records - 2 * rejected_retries)
    return counts


def _promotions_during_lag(trace: LossTrace) -> Iterator[_Promotion]:
    """Yield the promotion of each slave that took over while it lagged, and after the last of the messages was sent."""
    for node, reports in trace.bounds.items():  # its reported log ends and roles, in the order of time
        for as_slave, as_master in pairwise(reports):
            has_taken_over = as_master.leads and not as_slave.leads
            if has_taken_over and trace.last_sent <= as_master.time and _is_behind_master(trace, as_slave):
                yield _Promotion(node, _lag_begin(trace, as_slave), as_master.time)


def _lag_begin(trace: LossTrace, slave: LogBounds) -> int:
    """Return when a master was last seen with no more than a slave has reported; 0 if it never was."""
    of_masters = (report for reports in trace.bounds.values() for report in reports if report.leads)
    return max((each.time for each in of_masters if each.time <= slave.time and each.end <= slave.end), default=0)


def _is_behind_master(trace: LossTrace, slave: LogBounds) -> bool:
    """Return whether a slave's reported log end is below one that a master had reported since the first lost send."""
    for reports_of_node in trace.bounds.values():  # each node's reports of its log end and role
        for report in reports_of_node:
            is_in_period = trace.first_sent <= report.time <= slave.time
            if report.leads and is_in_period and report.end > slave.end:
                return True
    return False


_LOST_DELAYS_DEFECT: Final = KnownLoss(
    "A failover after a lag of the replication loses the delayed messages that became due meanwhile, even with "
    "`SYNC_MASTER`.",
    "rocketmq/delays-after-lag",
    draft_report="examples/rocketmq-reports/progress-ahead.md",
    seen_in=("4.9.7", "5.5.1"),
    affects=UNBOUNDED,
    procedure='reset a slave\'s progress before you promote it (`lab docs rocketmq`, "Failover and failback by hand"); '
    "with controllers, no remedy is known",
    least_replicas=2,
    source=UNREPORTED,
    mechanism="The master releases a message without waiting for a slave, and the slave copies the master's progress "
    "apart from the log, that of timers every 3 s.",
    not_in_mode="dledger",
    breaks=Promise.COPIED,
    is_only_named=True,
    evidence=partial(progress_ahead_of_log, _DELAY_COPY_PATTERNS),
    avoided_by=Avoidance("cluster", "resets_progress", True, fault="promote"),
    control=Control(ControlKind.PROCEDURE, run="rocketmq/failover-with-reset"),
    frequency=Frequency(3, 3),
)
PROGRESS_DEFECTS: Final = (
    _LOST_DELAYS_DEFECT,
    replace(
        _LOST_DELAYS_DEFECT,
        what="A failover after a lag of the replication loses the transactions that were committed meanwhile, even "
        "with `SYNC_MASTER`.",
        run="rocketmq/transactions-after-lag",
        id="transactions-after-lag",
        same_as=_LOST_DELAYS_DEFECT.id,
        evidence=partial(progress_ahead_of_log, _TRANSACTION_COPY_PATTERNS),
        control=Control(ControlKind.PROCEDURE, "--workload transactions", run="rocketmq/failover-with-reset"),
    ),
    KnownLoss(
        "After a failover, consumers never get the messages again that they rejected during a lag of the replication, "
        "even with `SYNC_MASTER`.",
        "rocketmq/retries-not-copied",
        seen_in=("4.9.7", "5.5.1"),
        affects=UNBOUNDED,
        procedure="after a failover, reset the offsets of each consumer group to before the oldest message that it "
        "may have rejected during the lag, and to before its backlog in every queue: a reset also moves offsets "
        "forward",
        least_replicas=2,
        source=UNREPORTED,
        mechanism="The master turns the wait for a slave off when it stores a retry, and the consumer then goes past "
        "the message.",
        breaks=Promise.COPIED,
        is_only_named=True,
        not_in_mode="dledger",
        category=Category.PITFALL,
        evidence=retries_not_copied,
        control=Control(ControlKind.NONE, reason="No release has a fix, and no plan carries out the procedure."),
        frequency=Frequency(3, 3),
    ),
)
