"""Recognizes the known defects of a master and its slave. A function returns the lines that show one, or None.

A master logs the position of every slave that connects, so each function compares it with the logs' reported bounds.
Neither defect is named for messages whose loss has another proven cause.
"""

import re
from collections.abc import Sequence
from typing import Final

from checkers.explanation.loss_explanations import UNKNOWN
from checkers.explanation.returned_replicas import BEGINNING_NOT_COPIED, FOLLOWER_AHEAD
from checkers.node_logs.reading import LogEntry
from checkers.node_logs.traces import LOST, LogBounds, LossTrace
from checkers.node_logs.unusual import RESOLUTION_NS

_FIRST_REPORT: Final = re.compile(r"slave\[\S+\] request offset (?P<end>\d+)")
_TO_EMPTY_SLAVE: Final = re.compile(
    r"master transfer data from (?P<begin>[1-9]\d*) to slave\[\S+\], and slave request 0\b"
)
_WAITING_NS: Final = 10_000_000_000
"""For how long a send may have waited when a slave's report confirms it."""


def slave_ahead(trace: LossTrace) -> Sequence[LogEntry] | None:
    """A slave reported more than the master's log held even afterwards, and the master began to acknowledge the lost
    messages before its log was as long. If the history proves that the slave was ahead, the master's last report is
    enough, since it may have failed right after the slave had connected."""
    if trace.outcome != LOST or trace.cause not in (FOLLOWER_AHEAD, UNKNOWN) or trace.claims.copies < 2:
        return None
    for master in sorted(trace.acknowledgers):
        reports = [one for one in trace.logged(master, _FIRST_REPORT) if one[0] <= trace.last_ack]
        in_force = [one for one in reports if one[0] <= trace.first_sent][-1:]
        awaited = [one for one in reports if trace.first_sent < one[0] <= trace.first_sent + _WAITING_NS]
        for time, match, entry in (*in_force, *awaited):
            later = _first_bounds_after(trace, master, max(time + RESOLUTION_NS, trace.first_sent))
            if later is None and trace.cause == FOLLOWER_AHEAD:
                later = next(reversed(trace.bounds.get(master, ())), None)
            if later is not None and later.end < int(match["end"]):
                return (entry,)
    return None


def older_files_not_copied(trace: LossTrace) -> Sequence[LogEntry] | None:
    """A master sent its log to an empty slave from a position on that follows the lost messages, and the log of that
    slave began there when it led."""
    if trace.outcome != LOST or trace.cause not in (BEGINNING_NOT_COPIED, UNKNOWN):
        return None
    for master in trace.logs:
        for time, match, entry in trace.logged(master, _TO_EMPTY_SLAVE):
            begin = int(match["begin"])
            if trace.last_ack <= time + RESOLUTION_NS and _precede(trace, begin) and _has_led_from(trace, begin, time):
                return (entry,)
    return None


def _first_bounds_after(trace: LossTrace, node: str, time: int) -> LogBounds | None:
    return next((bounds for bounds in trace.bounds.get(node, ()) if bounds.time >= time), None)


def _precede(trace: LossTrace, position: int) -> bool:
    """Return whether no node that acknowledged the messages had a log up to this position before the first was sent."""
    earlier = (
        [one for one in trace.bounds.get(node, ()) if one.time <= trace.first_sent] for node in trace.acknowledgers
    )
    return any(not reported or reported[-1].end < position for reported in earlier)


def _has_led_from(trace: LossTrace, begin: int, since: int) -> bool:
    return any(one.leads and one.begin == begin and one.time > since for each in trace.bounds.values() for one in each)
