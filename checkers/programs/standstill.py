"""Decides whether a user's program resumed its work after each fault, by the times at which it printed message ids."""

from bisect import bisect_right
from collections.abc import Sequence
from itertools import pairwise
from typing import Final

from checkers.programs.faults import FaultTimes, fault_end_ns
from checkers.programs.observations import Wait, WaitEnd
from checkers.programs.result import STANDSTILL, ProgramFinding, doubt
from checkers.results.verdict import Severity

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
LATE_ANSWER_NS: Final = 1_000_000_000
"""A key that comes so soon after a healing may be the answer to an earlier send."""
LONGER: Final = "if it needs longer, set --resume-within"


def last_fault_before_silence(faults: Sequence[FaultTimes], last_ns: int) -> FaultTimes:
    """Return the fault to blame for a program's silence since ``last_ns``: the first that ended at or after that time,
    or else the last fault.

    ``faults`` are in the order of their injection.
    """
    return next((fault for fault in faults if fault_end_ns(fault) >= last_ns), faults[-1])


def late_resumption(faults: Sequence[FaultTimes], times_ns: Sequence[int], within_s: float) -> FaultTimes | None:
    """Return the first fault after whose healing a program took longer than ``within_s`` to print its next message key;
    None if there is none.

    A fault is skipped if another one was in effect during that time. ``times_ns`` are the rising times of the keys; a
    silence after the last one is not judged.
    """
    for fault in faults:
        healed_ns = fault_end_ns(fault)
        due_ns = fault_end_ns(fault) + round(within_s * 1e9)
        following = bisect_right(times_ns, healed_ns)
        is_disturbed = any(other.at_ns <= due_ns and fault_end_ns(other) > healed_ns for other in faults)
        if not is_disturbed and following < len(times_ns) and times_ns[following] > due_ns:
            return fault
    return None


def fault_at_end(faults: Sequence[FaultTimes], last_ns: int) -> FaultTimes | None:
    """Return the first fault after which an exited program printed no further message key; None if it outlasted all.

    ``last_ns`` is the time of its last key. A key shortly after a fault's beginning does not count, since it may have
    been acknowledged before. If the fault hit a program, only a key after the healing counts.
    """
    for fault in faults:
        if last_ns < (
            fault_end_ns(fault) if fault.programs else min(fault_end_ns(fault), fault.at_ns + LATE_OUTPUT_NS)
        ):
            return fault
    return None


def interrupting_fault(faults: Sequence[FaultTimes], times_ns: Sequence[int], seen_ns: int | None) -> FaultTimes | None:
    """Return the fault that began while a program was at work, and since which it has printed no key.

    ``times_ns`` are the rising times of its keys, and ``seen_ns`` is when the test first saw the last one. A program
    may have done its work if the test saw that key before it asked for the fault, or if the next was overdue by then.
    """
    last_ns = times_ns[-1]
    reads_ns = sorted(set(times_ns))[-PACE_READS:]
    longest_pause_ns = max((later - earlier for earlier, later in pairwise(reads_ns)), default=0)
    at_work_until_ns = last_ns + min(2 * longest_pause_ns, BUSY_NS)
    if seen_ns is not None:
        at_work_until_ns = min(at_work_until_ns, seen_ns)
    for fault in faults:
        has_gone_on = last_ns > min(fault_end_ns(fault), fault.at_ns + LATE_OUTPUT_NS)
        if (fault.asked_ns or fault.at_ns) <= at_work_until_ns and not has_gone_on:
            return fault
    return None


def is_served_during(fault: FaultTimes, times_ns: Sequence[int]) -> bool:
    """Return whether the cluster served a program during a fault: one of the times at which it printed a message key
    lies in the fault's first half.

    The first `LATE_OUTPUT_NS` do not count, since such a key may have been acknowledged before the fault.
    """
    return any(fault.at_ns + LATE_OUTPUT_NS < t_ns < (fault.at_ns + fault_end_ns(fault)) / 2 for t_ns in times_ns)


def standstill_text(program: str, fault: FaultTimes, silence: str) -> str:
    """Return the sentence about a program that did not go on after a fault. ``silence`` says what it failed to do."""
    return f"{program} stalled after {fault.name}: {silence}"


def producer_standstill(
    wait: Wait, faults: Sequence[FaultTimes], acknowledged_ns: Sequence[int]
) -> ProgramFinding | None:
    """Return a finding if the user's producer did not resume sending in time after a fault; otherwise None.

    ``wait`` is the lab's wait for its next acknowledgement, which ended because the producer exited, the time ran out,
    or one came. ``acknowledged_ns`` are the rising times of its acknowledgements.
    """
    faults = [fault for fault in faults if fault.at_ns <= wait.t_ns]
    times_ns = acknowledged_ns[: bisect_right(acknowledged_ns, wait.t_ns)]
    if not (faults and times_ns):
        return None
    if wait.end is WaitEnd.PROGRAMS_ENDED:
        fault = fault_at_end(faults, times_ns[-1])
        silence = "it ended without a further acknowledgement"
    elif wait.end is WaitEnd.TIMED_OUT:
        fault = last_fault_before_silence(faults, times_ns[-1])
        silence = f"it still runs, and nothing was acknowledged in the last {wait.limit_s:g} s; {LONGER}"
        silence += ", and if it has done its work, let it exit"
    else:
        fault = late_resumption(faults, times_ns, wait.limit_s)
        silence = f"nothing was acknowledged for {wait.limit_s:g} s after the healing; {LONGER}"
    if fault is None:
        return None
    stuck = () if wait.end is WaitEnd.ANSWERED else wait.programs
    return ProgramFinding(
        STANDSTILL, Severity.UNDECIDED, standstill_text(", ".join(wait.programs), fault, silence), stuck
    )


def interrupted_send(wait: Wait, faults: Sequence[FaultTimes]) -> ProgramFinding:
    """Return the finding that a producer was sending when a fault began, and acknowledged nothing more while the test
    waited after the healing."""
    name = ", ".join(wait.programs)
    silence = f"it still runs, and nothing was acknowledged for {wait.limit_s:g} s after the healing"
    texts = (standstill_text(name, fault, silence) for fault in faults if fault.id == wait.fault)
    return doubt(next(texts, f"{name} stalled: {silence}"), STANDSTILL)


def late_consumers(
    name: str, faults: Sequence[FaultTimes], acknowledged_ns: Sequence[int], handled_ns: Sequence[int], within_s: float
) -> ProgramFinding | None:
    """Return a finding if consumers resumed later than ``within_s`` after a fault was healed; otherwise None.

    It requires that they had work: the producer got an acknowledgement in the first half of that time.
    """
    if fault := late_resumption(faults, handled_ns, within_s):
        early_ns = range(fault_end_ns(fault), fault_end_ns(fault) + round(within_s * 1e9 / 2))
        if any(t_ns in early_ns for t_ns in acknowledged_ns):
            silence = f"nothing was handled for {within_s:g} s after the healing; {LONGER}"
            return doubt(standstill_text(name, fault, silence), STANDSTILL)
    return None
