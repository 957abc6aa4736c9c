"""Decides whether a user's program has gone on after the faults, by the times of the keys that it printed. Pure."""

from bisect import bisect_right
from collections.abc import Sequence
from itertools import pairwise
from typing import Final

from lab.programs.loss_explanation import FaultTimes

RESUME_MIN_S: Final = 35.0
"""A program gets at least so long to go on, since RocketMQ's clients ask for new routes only every 30 s."""
LATE_OUTPUT_NS: Final = 250_000_000
"""A key that is read so soon after a fault's beginning may have been acknowledged before it."""
READ_DELAY_NS: Final = 30_000_000
"""The same for the opening of a window before a fault, whose time is known more exactly."""
PACE_NS: Final = 2_000_000_000
"""The pace of a producer is that of so long a time before a window."""
BUSY_NS: Final = 1_000_000_000
"""A program that has printed no key for so long is not at work, whatever its pace was."""
PACE_READS: Final = 10
"""The pace of a program is that of so many last reads of its output that had keys."""


def end_of(fault: FaultTimes) -> int:
    """Return when a fault was healed; for one that cannot be healed or is still open, when it began."""
    return fault.at_ns if fault.lasts or fault.healed_ns is None else fault.healed_ns


def last_fault_before_silence(faults: Sequence[FaultTimes], last_ns: int) -> FaultTimes:
    """Return the first fault that was healed after a program's last key, or else the last fault. ``faults`` are in the
    order of their injection."""
    return next((fault for fault in faults if end_of(fault) >= last_ns), faults[-1])


def late_resumption(faults: Sequence[FaultTimes], times_ns: Sequence[int], within_s: float) -> FaultTimes | None:
    """Return the first fault after whose healing the cluster was left alone for ``within_s``, while the program printed
    no key. ``times_ns`` are the rising times of its keys; a silence after the last one is not judged."""
    for fault in faults:
        healed_ns, due_ns = end_of(fault), end_of(fault) + round(within_s * 1e9)
        following = bisect_right(times_ns, healed_ns)
        is_disturbed = any(other.at_ns <= due_ns and end_of(other) > healed_ns for other in faults)
        if not is_disturbed and following < len(times_ns) and times_ns[following] > due_ns:
            return fault
    return None


def fault_at_end(faults: Sequence[FaultTimes], last_ns: int) -> FaultTimes | None:
    """Return the first fault that a program which has ended by itself did not outlast. One that hit the program itself
    must have been healed before its last key."""
    for fault in faults:
        if last_ns < (end_of(fault) if fault.programs else min(end_of(fault), fault.at_ns + LATE_OUTPUT_NS)):
            return fault
    return None


def interrupting_fault(faults: Sequence[FaultTimes], times_ns: Sequence[int], seen_ns: int | None) -> FaultTimes | None:
    """Return the fault that began while a program was at work, and since which it has printed no key.

    ``times_ns`` are the rising times of its keys, and ``seen_ns`` is when the test first saw the last one. A program
    may have done its work if the test saw that key before it asked for the fault, or if the next was overdue by then.
    """
    last_ns, reads_ns = times_ns[-1], sorted(set(times_ns))[-PACE_READS:]
    longest_pause_ns = max((later - earlier for earlier, later in pairwise(reads_ns)), default=0)
    at_work_until_ns = last_ns + min(2 * longest_pause_ns, BUSY_NS)
    if seen_ns is not None:
        at_work_until_ns = min(at_work_until_ns, seen_ns)
    for fault in faults:
        has_gone_on = last_ns > min(end_of(fault), fault.at_ns + LATE_OUTPUT_NS)
        if (fault.asked_ns or fault.at_ns) <= at_work_until_ns and not has_gone_on:
            return fault
    return None


def longest_silence_s(times_ns: Sequence[int], since_ns: int, until_ns: int) -> float | None:
    """Return the longest time between two keys, of those that end after ``since_ns`` and begin before ``until_ns``.
    ``times_ns`` are their rising times. None if there is no such pair."""
    pauses_ns = (later - earlier for earlier, later in pairwise(times_ns) if later > since_ns and earlier < until_ns)
    longest_ns = max(pauses_ns, default=None)
    return None if longest_ns is None else round(longest_ns / 1e9, 3)


def standstill_text(program: str, fault: FaultTimes, silence: str) -> str:
    """Return the sentence about a program that did not go on after a fault. ``silence`` says what it failed to do."""
    return f"{program} stalled after {fault.spec} ({fault.id}): {silence}"
