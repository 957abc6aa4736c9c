"""Judges the downtimes of one run by --downtime."""

from collections.abc import Iterable
from dataclasses import replace

from checkers.summary import outage_text
from lab.assessment.result import UNKNOWN, VALID, Row
from lab.events.observed import ObservedFault


def judged_by_limit(row: Row, faults: Iterable[ObservedFault], allowed_s: float) -> Row:
    """Return the row with its stalls judged. A stall that may be too long makes a valid row unknown, and so does one
    that exceeds the limit only by the time for which a node waited for a CPU."""
    standstills = [interval for interval in (row.producers_down_s, row.consumers_down_s) if interval is not None]
    if any(lower - row.processor_wait_s > allowed_s for lower, _ in standstills):
        return replace(row, exceeds_downtime=True)
    if row.stalls:
        return replace(row, exceeds_downtime=True, notes=(*row.notes, "Such a stall exceeds every limit."))
    if row.verdict != VALID:
        return row
    if not standstills:
        return _left_open(row, "No stall of the clients was measured, so --downtime cannot be judged.")
    if doubtful := [interval for interval in standstills if interval[1] is None or interval[1] > allowed_s]:
        length = outage_text(doubtful[0], 1)
        if row.processor_wait_s:
            length += f" while a node waited for a CPU for {row.processor_wait_s:.1f} s"
        return _left_open(row, f"Clients stalled for {length}, which may be more than --downtime allows.")
    if any(fault.reaction.consumers is False for fault in faults):
        return _left_open(row, "Clients stalled until the fault was healed, which may be more than --downtime allows.")
    return row


def _left_open(row: Row, reason: str) -> Row:
    return replace(row, verdict=UNKNOWN, reason=reason, is_promised=None, promise="", may_exceed_downtime=True)
