"""Recognises the anomalies of other checks that merely follow from lost messages, such as a skipped offset.

A loss makes several checks fail. The explanation gives its cause once and counts these checks in a single sentence.
"""

from collections.abc import Sequence
from functools import cached_property
from typing import Final

import numpy as np

from checkers.declarations.check_names import CheckCode
from checkers.explanation.defects.rollback_traces import ROLLBACK_FINDINGS, ROLLED_BACK_READS, independent_rollbacks
from checkers.explanation.harm_periods import harm_rank
from checkers.facts.facts import Facts
from checkers.history.columns import Int
from checkers.results.reasons import Reason
from checkers.results.verdict import Anomaly, Record, Severity, Validity
from checkers.text.formatting import many

FOLLOWS: Final = {
    CheckCode.ACKNOWLEDGED_SURVIVE: ("lost", "vanished"),
    CheckCode.FIRST_IN_FIRST_OUT: ("order",),
    CheckCode.LOG_FOLLOWS_TIME: ("unreliable-offsets", "order"),
    CheckCode.READ_AS_WRITTEN: (
        "inconsistent-offsets",
        "lost-write",
        "nonmonotonic-send",
        "int-nonmonotonic-send",
        "poll-skip",
        "int-poll-skip",
    ),
    CheckCode.REPLICAS_AGREE: ("stranded", "under-replicated"),
    CheckCode.ACKNOWLEDGEMENT_LEVELS_HOLD: ("lost-promised",),
    CheckCode.NO_DIRTY_READS: ("dirty-read", "vanished-read", "unacked-dirty-read", "unacked-vanished-read"),
    CheckCode.CONSUMER_OFFSETS_KEPT: ("from-nowhere",),
}
"""The findings of each check that a loss can cause: the offsets of lost messages are assigned to other messages,
consumers may have read the lost messages before, and a broker may lower their offsets to the end of the queue."""
_SKIPS: Final = ("poll-skip", "int-poll-skip")


def separate_consequences(facts: Facts, records: Sequence[Record]) -> tuple[list[tuple[Record, Reason]], str]:
    """Return the reasons that are not about lost messages, each with the record of its check, the worst first.

    The second value is a sentence that counts the checks whose other reasons follow from the loss; empty if there are
    none.
    """
    lost_messages = LostMessages(facts)
    other_reasons: list[tuple[Record, Reason]] = []
    folded_checks: list[str] = []
    for level in (Validity.INVALID, Validity.UNKNOWN):
        for record in records:
            if record.valid is not level:
                continue
            unrelated = [reason for reason in record.typed_reasons if not lost_messages.loss(record, reason)]
            other_reasons += [(record, reason) for reason in unrelated]
            if (
                len(unrelated) < len(record.reasons)
                and record.checker != CheckCode.ACKNOWLEDGED_SURVIVE
                and level is Validity.INVALID
            ):
                folded_checks.append(record.name)
    other_reasons.sort(key=lambda pair: harm_rank(pair[0].checker if pair[0].valid is Validity.INVALID else ""))
    if not folded_checks:
        return other_reasons, ""
    return other_reasons, f"This loss is also reported by {many(len(folded_checks), 'other check')}."


def places_of_sends(facts: Facts, rows: Sequence[int]) -> set[tuple[str, int]]:
    """Return the name of the queue and the offset of each of these sends."""
    return {(facts.queue_name(int(facts.send_queue[row])), int(facts.history.sends.offset[row])) for row in rows}


def _places_of_reads(facts: Facts, rows: Int) -> set[tuple[str, int]]:
    """Return the queue and the offset at which each of these sends was read. The acknowledgement of a delayed message,
    for example, names no offset."""
    logs = facts.logs
    is_of_send = np.isin(logs.value, facts.history.sends.value[rows])
    names = map(facts.queue_name, logs.queue[is_of_send].tolist())
    return set(zip(names, logs.offset[is_of_send].tolist(), strict=True))


def skips_only(anomaly: Anomaly, places: set[tuple[str, int]]) -> bool:
    """Tell whether a finding is about a reader that skipped some of these places, and no others."""
    if anomaly.type not in _SKIPS or not places:
        return False
    # The offsets are those around the gap. A read that began too late names no message, but its first skipped offset.
    begins_in_gap = not anomaly.values
    skipped = range(min(anomaly.offsets) + (0 if begins_in_gap else 1), max(anomaly.offsets))
    return len(skipped) > 0 and all((anomaly.scope, place) in places for place in skipped)


class LostMessages:
    """Tells whether a finding is about messages that are lost."""

    def __init__(self, facts: Facts) -> None:
        self._facts = facts
        lost = facts.lost
        sends = facts.history.sends
        rows = np.concatenate([lost.never_read_sends, lost.read_then_lost_sends, lost.weak])
        self._is_any_acknowledged = len(rows) > len(lost.weak)
        self._values = {facts.history.values[value] for value in sends.value[rows].tolist()}
        self._ops = {int(index) for column in (sends.invoked, sends.returned) for index in column[rows]}
        self._places = places_of_sends(facts, rows.tolist()) | _places_of_reads(facts, rows[sends.offset[rows] < 0])
        self._queues = {facts.queue_name(queue) for queue in np.unique(facts.send_queue[rows]).tolist()}

    def loss(self, record: Record, reason: Reason) -> bool:
        """Tell whether all that is known of a reason's findings is about lost messages."""
        kind = reason.finding
        if kind not in FOLLOWS.get(record.checker, ()):
            return False
        anomalies = [
            anomaly for anomaly in record.anomalies if anomaly.type == kind and anomaly.severity is not Severity.NOTE
        ]
        return bool(anomalies) and all(self.covers(anomaly) for anomaly in anomalies)

    def covers(self, anomaly: Anomaly) -> bool:
        """Tell whether a finding names a lost message or its position, or else a queue that has lost some."""
        if anomaly.type in _SKIPS:
            return skips_only(anomaly, self._places)
        if anomaly.type == "from-nowhere":
            return bool(anomaly.offsets) and self._is_in_truncated_tail(anomaly) and self._follows_kept_message(anomaly)
        if anomaly.type in ROLLBACK_FINDINGS and not self._is_any_acknowledged:
            return False  # the loss of a weaker answer breaks no promise, so this finding is the harm itself
        if anomaly.type in ROLLED_BACK_READS and not self._read_before_loss.isdisjoint(anomaly.values[:1]):
            return False
        if anomaly.type in ROLLBACK_FINDINGS and self._are_beside_lost_messages(anomaly):
            return True
        if anomaly.values:
            return not self._values.isdisjoint(anomaly.values)
        if anomaly.type == "order" and anomaly.offsets and self._is_in_truncated_tail(anomaly):
            return not self._is_about_kept_sends(anomaly)
        return not self._ops.isdisjoint(anomaly.ops) if anomaly.ops else anomaly.scope in self._queues

    def _is_in_truncated_tail(self, anomaly: Anomaly) -> bool:
        """Tell whether a finding's offsets were truncated together with a lost message, and could thus be used again.

        Such a tail may also hold unacknowledged messages that readers saw.
        """
        places = {(anomaly.scope, offset) for offset in anomaly.offsets}
        if places <= self._places:
            return True
        between = range(min(anomaly.offsets), max(anomaly.offsets) + 1)
        is_truncated = all((anomaly.scope, offset) in self._vacated_places for offset in between)
        return is_truncated and any((anomaly.scope, offset) in self._places for offset in between)

    def _is_about_kept_sends(self, anomaly: Anomaly) -> bool:
        """Tell whether the final read has a message of the finding's sends at each of its offsets. They have then only
        taken the places of truncated ones, which changes nothing about their own order. An offset that the finding
        names twice was used again, so only one of its messages can be kept."""
        logs, history = self._facts.logs, self._facts.history
        sent = history.sends.value[np.isin(history.sends.invoked, anomaly.ops)]
        is_in_queue = logs.queue == history.queue_numbers[anomaly.scope]
        is_kept = is_in_queue & logs.in_final_read_by_row & np.isin(logs.value, sent)
        offsets = set(anomaly.offsets)
        return len(offsets) == len(anomaly.offsets) and offsets <= set(logs.offset[is_kept].tolist())

    def _follows_kept_message(self, anomaly: Anomaly) -> bool:
        """Tell whether the message before a finding's offsets has survived, and was sent before the finding's last
        event. The shortened queue may then have ended at the first of these offsets."""
        logs, history = self._facts.logs, self._facts.history
        is_before = (logs.queue == history.queue_numbers[anomaly.scope]) & (logs.offset == min(anomaly.offsets) - 1)
        values = logs.value[is_before & logs.in_final_read_by_row]
        sent_at = history.events.time[history.sends.invoked[np.isin(history.sends.value, values)]]
        return bool((sent_at <= history.time_of(max(anomaly.ops))).any())

    def _are_beside_lost_messages(self, anomaly: Anomaly) -> bool:
        """Tell whether a finding's offsets lie in an unbroken range of truncated ones that has a lost message."""
        return bool(anomaly.offsets) and all((anomaly.scope, offset) in self._lost_tails for offset in anomaly.offsets)

    @cached_property
    def _read_before_loss(self) -> set[str]:
        """The unacknowledged messages that are gone, and that were read before any lost message was sent."""
        history = self._facts.history
        rows = (row for reads in independent_rollbacks(self._facts).values() for row in reads)
        return {history.values[history.sends.value[row]] for row in rows}

    @cached_property
    def _lost_tails(self) -> set[tuple[str, int]]:
        """The vacated places from which one reaches that of a lost message without passing a kept one."""
        tails = self._places & self._vacated_places
        unvisited = list(tails)
        while unvisited:
            queue, offset = unvisited.pop()
            neighbours = ({(queue, offset - 1), (queue, offset + 1)} & self._vacated_places) - tails
            tails |= neighbours
            unvisited += neighbours
        return tails

    @cached_property
    def _vacated_places(self) -> set[tuple[str, int]]:
        """The queue and offset of each message that was acknowledged or read there, and that the final read lacks."""
        logs = self._facts.logs
        is_gone = ~logs.in_final_read_by_row
        names = map(self._facts.queue_name, logs.queue[is_gone].tolist())
        return set(zip(names, logs.offset[is_gone].tolist(), strict=True))
