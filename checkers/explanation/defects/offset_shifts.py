"""Decides which anomalies are consequences of a known broker defect that has moved messages to other offsets."""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Final, NamedTuple

import numpy as np

from checkers.declarations.check_names import CheckCode
from checkers.explanation.consumer_explanations import SKIPPED
from checkers.explanation.defects.affected_servers import groups_of_sends
from checkers.explanation.losses.loss_consequences import places_of_sends, skips_only
from checkers.facts.facts import Facts
from checkers.history.columns import Int
from checkers.node_logs.traces import LOST, NOT_INDEXED, ROLLED_BACK, LossTrace, Matches, Recognized
from checkers.results.figure_names import POSITION_REUSED
from checkers.results.verdict import Anomaly

_UNACKNOWLEDGED_READS: Final = ("unacked-dirty-read", "unacked-vanished-read")
_BACKWARD_READS: Final = ("nonmonotonic-poll", "int-nonmonotonic-poll")
_FINDINGS_BY_CHECK: Final[Mapping[str, tuple[str, ...]]] = {
    CheckCode.LOG_FOLLOWS_TIME: ("order",),
    CheckCode.READ_AS_WRITTEN: (
        "inconsistent-offsets",
        *_BACKWARD_READS,
        "nonmonotonic-send",
        "int-nonmonotonic-send",
        "poll-skip",
        "int-poll-skip",
    ),
    CheckCode.REPLICAS_AGREE: ("index-mismatch",),
    CheckCode.NO_DIRTY_READS: ("dirty-read", "vanished-read", *_UNACKNOWLEDGED_READS),
}
"""The findings in a queue whose messages have moved to other positions."""
_READ_ELSEWHERE: Final = ("duplicated", "fresh", "cross-queue")
"""The findings about a record at which another message's entry points."""
_OF_FOREIGN_OFFSET: Final = ("hole", "order")
"""The findings that such a record causes only if it is read in another queue than its own."""
_OF_REUSED_POSITION: Final = ("inconsistent-offsets", "unacked-dirty-read")
_OF_OFFSET_ASSIGNED_TWICE: Final = ("inconsistent-offsets", *_BACKWARD_READS)


class _Shift(NamedTuple):
    """From the fault at `time` on, the queues of a group may be wrong from their `first_offsets` on."""

    group: str
    time: int
    first_offsets: Mapping[str, int]


class OffsetShifts:
    """Knows where, and since when, known defects have moved messages to new offsets."""

    def __init__(self, facts: Facts, matches: Matches) -> None:
        """`matches` pairs the evidence of each incident with the defects that fit it."""
        self._facts = facts
        self._shifts = list(_shifts(facts, matches))
        self._overwriting_values = set(_overwriting_values(facts, matches))
        reusing = (trace for trace, defects in matches if defects and trace.cause == POSITION_REUSED)
        self._reused_places = places_of_sends(facts, [row for trace in reusing for row in trace.rows])
        recognized = [defect for _, defects in matches for defect in defects]
        self._left_out = {place for defect in recognized for place in defect.left_out}
        self._assigned_twice = {place for defect in recognized for place in defect.assigned_twice}

    def explain(self, check: str, violation: Anomaly) -> bool:
        """Tell whether a violation is about offsets that a known defect had changed by then."""
        if violation.type in _READ_ELSEWHERE:
            return bool(violation.values) and self._overwriting_values.issuperset(violation.values)
        places = {(violation.scope, offset) for offset in violation.offsets}
        if violation.type in _OF_REUSED_POSITION and places and places <= self._reused_places:
            return True
        if violation.type in _OF_OFFSET_ASSIGNED_TWICE and places and places <= self._assigned_twice:
            return True
        if skips_only(violation, self._left_out):
            return True
        if (check, violation.type) == (CheckCode.READ_AS_WRITTEN, "hole"):
            return self._names_overwriting_message(violation) or self._surrounds_left_out_records(violation)
        if violation.type not in _FINDINGS_BY_CHECK.get(check, ()):
            return False
        if self._names_overwriting_message(violation):
            return True
        if not (times := [shift.time for shift in self._shifts if _is_in_place(shift, violation)]):
            return False
        if violation.type in _UNACKNOWLEDGED_READS:
            return all(self._may_have_moved(value, min(times)) for value in violation.values)
        if check == CheckCode.NO_DIRTY_READS:  # it compares with the final log, so earlier reads differ too
            return True
        return any(self._facts.history.time_of(index) >= min(times) for index in violation.ops)

    def _surrounds_left_out_records(self, hole: Anomaly) -> bool:
        """Tell whether a defect has left out every record between the two offsets of a hole."""
        between = range(min(hole.offsets, default=0) + 1, max(hole.offsets, default=0))
        return len(between) > 0 and all((hole.scope, offset) in self._left_out for offset in between)

    def _names_overwriting_message(self, violation: Anomaly) -> bool:
        """Tell whether a finding is about a message that keeps its own offset when it is read in another queue. One
        about the order names only the sends."""
        values = violation.values
        if self._overwriting_values and violation.type == "order":
            history = self._facts.history
            sent = history.sends.value[np.isin(history.sends.invoked, violation.ops)]
            values += tuple(history.values[value] for value in sent.tolist())
        named = self._overwriting_values.intersection(values)
        if violation.type in _OF_FOREIGN_OFFSET:
            return any(self._is_foreign_in(violation.scope, value) for value in named)
        return bool(named)

    def _is_foreign_in(self, queue: str, value: str) -> bool:
        """Tell whether a message has its record in another queue than this one."""
        number = self._facts.history.value_numbers[value]
        dumps = (dump for of_group in self._facts.replicas.final.values() for dump in of_group)
        own = {one for dump in dumps for one in dump.queue[dump.value == number].tolist()}
        return own != {self._facts.history.queue_numbers.get(queue)}

    def _may_have_moved(self, value: str, shifted_at: int) -> bool:
        """Tell whether an unacknowledged message was sent before a shift, or can still be read at another offset."""
        history = self._facts.history
        number = history.value_numbers[value]
        sent_at = history.events.time[history.sends.invoked[history.sends.value == number]]
        return bool((sent_at <= shifted_at).any() or self._facts.logs.in_final_read_by_value[number])


def with_reassigned_offsets(facts: Facts, matches: Matches) -> Matches:
    """Give the defects that have shortened a replica's queues also to the messages that got the freed offsets once that
    replica led. The other replicas still have the earlier messages there, and so cannot index these."""
    gaps = [(trace, defects) for trace, defects in matches if trace.outcome == NOT_INDEXED]

    def defects_of(trace: LossTrace) -> Iterator[Recognized]:
        for gap, defects in gaps:
            if (shifting := [one for one in defects if one.shifts_positions]) and _fills_gap(facts, trace, gap):
                yield from (replace(one, shifted_since=gap.first_sent, shifts_other_queues=False) for one in shifting)

    return [(trace, defects or tuple(defects_of(trace))) for trace, defects in matches]


def with_left_out_records(facts: Facts, matches: Matches) -> Matches:
    """Give the defects that have left records out of a queue also to the reads of these that seem to be taken back."""
    hiding = [defect for _, defects in matches for defect in defects if defect.left_out]
    left_out = {place for defect in hiding for place in defect.left_out}

    def is_left_out(row: int) -> bool:
        """Tell whether a send still has a record, and that is at one of these places."""
        for dump in (dump for dumps in facts.replicas.final.values() for dump in dumps):
            held = (dump.value == facts.history.sends.value[row]) & (dump.queue >= 0)
            queues = map(facts.queue_name, dump.queue[held].tolist())
            if not left_out.isdisjoint(zip(queues, dump.queue_offset[held].tolist(), strict=True)):
                return True
        return False

    def follows(trace: LossTrace) -> bool:
        return bool(hiding) and trace.outcome == ROLLED_BACK and all(map(is_left_out, trace.rows))

    return [(trace, defects or (hiding[:1] if follows(trace) else ())) for trace, defects in matches]


def _fills_gap(facts: Facts, trace: LossTrace, gap: LossTrace) -> bool:
    """Tell whether unindexed messages all got offsets of the earlier messages of a gap, and a replica with that gap has
    indexed them there. So its queues had ended just before these offsets."""
    if trace.outcome != NOT_INDEXED or trace.first_sent <= gap.first_sent:
        return False
    shortened = (node for node, copies in gap.copies.items() if not all(copy.is_indexed for copy in copies))
    copies_by_replica = (trace.copies.get(node, ()) for node in shortened)
    has_indexed_all = any(sum(copy.is_indexed for copy in copies) >= len(trace.rows) for copies in copies_by_replica)
    return has_indexed_all and places_of_sends(facts, trace.rows) <= places_of_sends(facts, gap.rows)


def are_skipped_after_shift(facts: Facts, skipped: LossTrace, losses: Matches) -> bool:
    """Tell whether consumers missed messages because their queues were rebuilt without the lost ones.

    That explains as many as a queue has lost, up to its former end, unless consumers had gone past them before.
    """
    lost = [row for trace, defects in losses if any(one.shifts_positions for one in defects) for row in trace.rows]
    rows = np.array(skipped.rows, dtype=np.int64)
    queues = facts.send_queue[rows]
    counts = zip(*np.unique(queues, return_counts=True), strict=True)
    shifts = list(_shifts(facts, losses))
    return skipped.cause in (SKIPPED, POSITION_REUSED) and all(
        count <= np.count_nonzero(facts.send_queue[lost] == queue)
        and any(_are_in_rebuilt_part(facts, shift, int(queue), rows[queues == queue]) for shift in shifts)
        for queue, count in counts
    )


def _are_in_rebuilt_part(facts: Facts, shift: _Shift, queue: int, rows: Int) -> bool:
    """Tell whether these sends have shifted offsets up to the queue's former end, and were unread at the shift."""
    if (first := shift.first_offsets.get(facts.queue_name(queue))) is None:
        return False
    history = facts.history
    sends, reads, time = history.sends, history.reads, history.events.time
    former_end = sends.offset[(facts.send_queue == queue) & (time[sends.invoked] <= shift.time)].max(initial=-1)
    is_earlier_read = (reads.queue == queue) & (reads.group >= 0) & (time[reads.returned] < shift.time)
    consumed = history.entries.offset[is_earlier_read[history.entries.read]].max(initial=-1)
    offsets = sends.offset[rows]
    was_unread = (time[sends.returned[rows]] >= shift.time) | (offsets > consumed)
    return bool((was_unread & (first <= offsets) & (offsets <= former_end)).all())


def _is_in_place(shift: _Shift, violation: Anomaly) -> bool:
    """Tell whether a violation is about the shifted part of a queue, or else about the replicas of its group."""
    if (first := shift.first_offsets.get(violation.scope)) is not None:
        # A reader that goes backwards has got a wrong record from the entry after its highest offset.
        return max(violation.offsets, default=first) + (violation.type in _BACKWARD_READS) >= first
    return violation.scope.partition("/")[0] == shift.group


def _shifts(facts: Facts, matches: Matches) -> Iterator[_Shift]:
    """Yield the shift of each incident that has one. Its time is that of the first fault from the first affected send
    on."""
    for trace, defects in matches:
        beginnings = [defect.shifted_since for defect in defects if defect.shifted_since is not None]
        if trace.outcome == LOST and any(defect.shifts_positions for defect in defects):
            beginnings.append(trace.first_sent)
        if not beginnings:
            continue
        since = min(beginnings)
        if fault_times := [fault.begin for fault in trace.faults if fault.begin >= since]:
            for group in groups_of_sends(facts, list(trace.rows)):
                firsts = _first_offsets(facts, group, since)
                if not any(defect.shifts_other_queues for defect in defects):
                    own = {queue for queue, _ in places_of_sends(facts, trace.rows)}
                    firsts = {queue: first for queue, first in firsts.items() if queue in own}
                yield _Shift(group, min(fault_times), firsts)


def _overwriting_values(facts: Facts, matches: Matches) -> Iterator[str]:
    """Yield the messages whose records have replaced others for which a defect has kept the entries."""
    parts = {
        (group, offsets)
        for trace, defects in matches
        for defect in defects
        for offsets in defect.overwritten
        for group in groups_of_sends(facts, list(trace.rows))
    }
    for group, offsets in parts:
        for dump in facts.replicas.final.get(group, ()):
            values = dump.value[(dump.offset >= offsets.start) & (dump.offset < offsets.stop) & (dump.value >= 0)]
            yield from (facts.history.values[value] for value in values.tolist())


def _first_offsets(facts: Facts, group: str, since: int) -> dict[str, int]:
    """Return for each queue of a group the lowest offset that a message can have had unless it was acknowledged before
    a time."""
    sends = facts.history.sends
    has_offset = facts.is_acknowledged_by_send & (sends.offset >= 0) & (facts.send_queue >= 0)
    is_earlier = facts.history.events.time[sends.returned] < since
    earlier, later = has_offset & is_earlier, has_offset & ~is_earlier
    firsts = np.zeros(len(facts.history.queues), dtype=np.int64)
    np.maximum.at(firsts, facts.send_queue[earlier], sends.offset[earlier] + 1)
    np.minimum.at(firsts, facts.send_queue[later], sends.offset[later])
    of_group = (queue for queue in range(len(firsts)) if facts.group_of(queue) == group)
    return {facts.queue_name(queue): int(firsts[queue]) for queue in of_group}
