"""Decides whether brokers can have deleted their oldest log files by themselves, for example since a disk was full.

This is apart from the topic's retention limits. A log that begins late proves no deletion: its node may never have
copied the older part, or may have lost it.
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from checkers.declarations.claims import Cleanup
from checkers.facts.faults.clock_errors import largest_clock_error_ns
from checkers.facts.faults.fault_effects import Effect
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.observations import Status
from checkers.history.columns import History

DISK_USAGE_MARGIN: Final = 0.05
"""Between two reports, disk usage may have peaked higher by this share of the disk."""


def possible_cleanup(history: History, faults: Sequence[RecordedFault], statuses: Sequence[Status]) -> str:
    """Return why the brokers of a group may have deleted old messages by themselves, such as "a disk may have been 85%
    full"; empty if they cannot have.

    A log that lacks its beginning may then be no loss. `faults` are the run's faults, and `statuses` the reports of
    the group's nodes.
    """
    claims = history.meta.claims
    has_retention = claims.cleanup is not None or bool(claims.retention_setting)
    # A new replica may copy only the newest part of its leader's log. Its missing beginning was never deleted.
    if not has_retention or has_only_uncopied_beginnings(statuses):
        return ""
    if claims.cleanup is None:  # earlier releases recorded the setting without its limits
        return "the run does not show how full the disks were"
    if _greatest_possible_age_ns(history, faults) >= claims.cleanup.age_s * 1e9:
        return f"messages got older than {claims.retention_setting} allows"
    return _possible_lack_of_space(claims.cleanup, faults, statuses)


def _greatest_possible_age_ns(history: History, faults: Sequence[RecordedFault]) -> int:
    """Return how old a message can have seemed to a broker: the length of the run plus the error of its clock."""
    return int(history.events.time[-1]) + largest_clock_error_ns(faults)


def _possible_lack_of_space(cleanup: Cleanup, faults: Sequence[RecordedFault], statuses: Sequence[Status]) -> str:
    """Return a clause that says why a full disk may have made these nodes delete old messages; empty if it cannot
    have."""
    if cleanup.disk_share is None:  # the disk usage at which brokers delete; None if they never do
        return ""
    nodes = {status.node for status in statuses}
    used_shares = [status.disk_used for status in statuses if status.disk_used is not None]
    if not used_shares:
        return "the run does not show how full the disks were"
    had_disk_fault = any(fault.has(Effect.FAILS_DISK) and fault.touches(nodes) for fault in faults)
    if had_disk_fault or max(used_shares) >= cleanup.disk_share - DISK_USAGE_MARGIN:
        return f"a disk may have been {cleanup.disk_share:.0%} full"
    return ""


def has_only_uncopied_beginnings(statuses: Iterable[Status]) -> bool:
    """Tell whether some log starts above offset 0, and yet no node has deleted anything.

    That holds if a log's start offset only ever rose while the log was empty, as when a new replica copies just the
    newest part of its leader's log.
    """
    was_empty_by_rise = list(_was_empty_when_start_rose(statuses))
    return bool(was_empty_by_rise) and all(was_empty_by_rise)


def _was_empty_when_start_rose(statuses: Iterable[Status]) -> Iterator[bool]:
    """Yield for each rise of a log's start offset whether the node's previous status had shown an empty log."""
    bounds_by_node: dict[str, tuple[int, int]] = {}
    for status in statuses:
        if status.log_bounds is None:
            continue
        start, _ = status.log_bounds
        previous_start, previous_end = bounds_by_node.get(status.node, (0, None))  # at first not known to be empty
        if start > previous_start:
            yield previous_end == previous_start
        bounds_by_node[status.node] = status.log_bounds
