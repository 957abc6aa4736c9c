"""Writes a verdict's first sentence for a message loss that the read of all queues at the end could not prove.

The check acknowledged-survive relies on that read. If the cluster does not recover, it may prove nothing, although
other checks have seen from the readers under load that messages are gone.
"""

from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

import numpy as np

from checkers.declarations.check_names import CheckCode
from checkers.facts.facts import Facts
from checkers.programs.result import LOST_KEYS
from checkers.results.reasons import Sentence, SentenceKind
from checkers.results.verdict import Record

_LOST_WRITE_FINDINGS: Final[Mapping[str, tuple[str, ...]]] = {CheckCode.READ_AS_WRITTEN: ("lost-write",)}
LOST_MESSAGES: Final[Mapping[str, tuple[str, ...]]] = {
    **_LOST_WRITE_FINDINGS,
    CheckCode.ACKNOWLEDGEMENT_LEVELS_HOLD: ("lost-promised",),
    CheckCode.TRANSACTIONS_HOLD: ("committed-lost",),
    CheckCode.RECEIVED_UNTIL_ACKNOWLEDGED: ("never-received",),
}
"""By check, the findings of which each is one acknowledged message that readers did not get."""

LOST_DATA: Final[Mapping[str, tuple[str, ...]]] = {
    CheckCode.READ_AS_WRITTEN: ("inconsistent-offsets",),
    CheckCode.NO_DIRTY_READS: ("dirty-read", "vanished-read"),
    CheckCode.REPLICAS_AGREE: ("truncated-commit",),
    CheckCode.POSITIONS_GO_FORWARD: ("queue-rollback",),
    CheckCode.INVARIANTS_HOLD: ("synced-record-lost", "leader-lacks-committed"),
}
"""By check, the findings that show dropped records, without saying how many acknowledged messages these were."""


class _FindingCount(NamedTuple):
    violations: int
    check: str
    finding: str


def counted_loss(facts: Facts, records: Sequence[Record], unhandled: int) -> Sentence | None:
    """Return the verdict's opening sentence if a check found losses that the final read of the queues did not prove.

    Otherwise return None. `unhandled` is the number of messages that no consumer has handled.
    """
    acknowledged = int(np.count_nonzero(facts.is_acknowledged_by_send))
    known_missing = proven_lost_count(facts, records) + unhandled
    largest_loss = _most_frequent_finding(records, LOST_MESSAGES)  # one violation for each lost message
    if not facts.span.drained:
        most_missing = max(known_missing, largest_loss.violations)
        if sentence := _unfinished_run_sentence(facts, records, acknowledged, most_missing):
            return sentence
    # A check has found more lost messages, or shows that the unhandled ones were in fact lost from the log.
    if largest_loss.violations > known_missing or (unhandled > 0 and _has_log_lost_exactly(records, known_missing)):
        return _proven_loss_sentence(largest_loss, acknowledged)
    return None if known_missing else _possible_loss_sentence(facts, records, acknowledged)


def _has_log_lost_exactly(records: Sequence[Record], count: int) -> bool:
    """Tell whether the checks found `count` lost writes. That explains why so many messages were never handled."""
    return _most_frequent_finding(records, _LOST_WRITE_FINDINGS).violations == count


def _proven_loss_sentence(lost: _FindingCount, acknowledged: int) -> Sentence:
    """Return the sentence that says how many of the acknowledged messages a check has found lost."""
    verb = "is" if lost.violations == 1 else "are"
    text = f"At least {lost.violations:,} of {acknowledged:,} acknowledged messages {verb} lost to readers."
    return Sentence(SentenceKind.RESULT, text, lost.check, lost.finding)


def _possible_loss_sentence(facts: Facts, records: Sequence[Record], acknowledged: int) -> Sentence | None:
    """Return the sentence that messages may be lost, if some could not be read back and a check shows dropped records;
    otherwise None."""
    found = _most_frequent_finding(records, LOST_DATA)
    if not found.violations or not (unread := _unread_count(facts)):
        return None
    text = (
        f"{unread:,} of {acknowledged:,} acknowledged messages may be lost: they could not be read back, "
        f"and {found.check} shows that records were dropped."
    )
    return Sentence(SentenceKind.RESULT, text, found.check, found.finding)


def _unfinished_run_sentence(
    facts: Facts, records: Sequence[Record], acknowledged: int, known_missing: int
) -> Sentence | None:
    """Return what a recording without a complete final read shows of dropped records, if that is more than the
    `known_missing` messages; otherwise None. Its unread messages say nothing about the cluster."""
    found = _most_frequent_finding(records, LOST_DATA)
    if not found.violations:
        return None
    sends = facts.history.sends
    has_position = facts.is_acknowledged_by_send & (sends.queue >= 0) & (sends.offset >= 0)
    positions = np.column_stack((sends.queue[has_position], sends.offset[has_position]))
    reused = len(positions) - len(np.unique(positions, axis=0))
    if reused > known_missing:
        shown = f"{reused:,} of {acknowledged:,} acknowledged messages lost their offset to a later one"
    elif known_missing:
        return None
    else:
        shown = f"{found.check} shows that records were dropped"
    text = f"{shown}; the recording ends before the cluster was read back."
    return Sentence(SentenceKind.RESULT, text, found.check, found.finding)


def proven_lost_count(facts: Facts, records: Sequence[Record]) -> int:
    """Return how many messages of the load and of users' programs the final reads have proven lost."""
    return (
        len(facts.lost.never_read_sends)
        + len(facts.lost.read_then_lost_sends)
        + sum(record.counts.get(LOST_KEYS, 0) for record in records)
    )


def _most_frequent_finding(
    records: Sequence[Record], findings_by_check: Mapping[str, tuple[str, ...]]
) -> _FindingCount:
    """Return the most frequent of the listed findings. Counts are not added, since they may cover the same messages."""
    counts = [
        _FindingCount(violations=record.counts.get(finding, 0), check=record.name, finding=finding)
        for record in records
        for finding in findings_by_check.get(record.checker, ())
    ]
    none_found = _FindingCount(violations=0, check="", finding="")
    return max([none_found, *counts])  # compares `violations` first


def _unread_count(facts: Facts) -> int:
    """Return how many acknowledged messages an incomplete final read lacks, even if some replica has them."""
    is_acknowledged = facts.is_acknowledged_by_send  # all masks are indexed by send
    is_in_final_read = facts.logs.in_final_read_by_value[facts.history.sends.value]
    incompletely_read_queues = list(facts.drain.doubts)
    is_in_incomplete_queue = np.isin(facts.send_queue, incompletely_read_queues)
    return int(np.count_nonzero(is_acknowledged & ~is_in_final_read & is_in_incomplete_queue))
