"""Decides whether a user's program has gone on after the faults, by the times of the keys that it printed. Pure."""

from bisect import bisect_right
from collections.abc import Sequence
from typing import Final

from lab.background.loss_explanation import FaultTimes

RESUME_MIN_S: Final = 35.0
"""A program gets at least so long to go on, since RocketMQ's clients ask for new routes only every 30 s."""
LATE_OUTPUT_NS: Final = 250_000_000
"""A key that is read so soon after a fault's beginning may have been acknowledged before it."""
BUSY_NS: Final = 1_000_000_000
"""A program was at work when a fault began if it printed a key at most so long before."""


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


def interrupting_fault(faults: Sequence[FaultTimes], last_ns: int) -> FaultTimes | None:
    """Return the fault that began while a program was at work, and since which it has printed no key."""
    for fault in faults:
        if (fault.asked_ns or fault.at_ns) - BUSY_NS <= last_ns <= min(end_of(fault), fault.at_ns + LATE_OUTPUT_NS):
            return fault
    return None


def standstill_text(program: str, fault: FaultTimes, silence: str) -> str:
    """Return the sentence about a program that did not go on after a fault. ``silence`` says what it failed to do."""
    return f"{program} stood still after {fault.spec} ({fault.id}): {silence}"
