"""Waits until users' consumers have handled acknowledged keys, and until an interrupted producer goes on."""

import time
from collections.abc import Collection, Mapping, Sequence
from typing import Final

from checkers.programs.faults import FaultTimes, last_end_ns
from checkers.programs.handling import handled_counts, handled_too_seldom
from checkers.programs.keys import is_among
from checkers.programs.observations import Awaited, Wait, WaitEnd
from checkers.programs.standstill import interrupting_fault
from lab.programs.program import Program

POLL_S: Final = 0.05


def await_handling(
    keys: Collection[str], programs: Sequence[Program], timeout_s: float, *, renews: bool = False
) -> list[str]:
    """Return the keys that are not handled after the timeout, or when all programs have ended. With ``renews`` the
    timeout begins again whenever one of the keys is handled."""
    missing, known, deadline = list(keys), set(keys), time.monotonic() + timeout_s
    while True:
        ended, handled = all(program.ended for program in programs), handled_counts(programs, known)
        count, missing = len(missing), [key for key in missing if not is_among(key, handled)]
        if renews and len(missing) < count:
            deadline = time.monotonic() + timeout_s
        if not missing or ended or time.monotonic() >= deadline:
            return missing
        time.sleep(POLL_S)


def await_shared_keys(acknowledged: Mapping[str, int], programs: Sequence[Program], timeout_s: float) -> list[str]:
    """Return the keys that several messages share, and that were handled less often than acknowledged when the programs
    had ended or had handled none of them for the timeout."""
    last_count, deadline = -1, 0.0
    while True:
        ended = all(program.ended for program in programs)
        behind = handled_too_seldom(acknowledged, programs)
        if (count := sum(behind.values())) != last_count:
            last_count, deadline = count, time.monotonic() + timeout_s
        if not behind or ended or time.monotonic() >= deadline:
            return list(behind)
        time.sleep(POLL_S)


def await_interrupted_producer(program: Program, faults: Sequence[FaultTimes], resume_s: float) -> Wait | None:
    """Wait for a further key of a program that a healed fault has interrupted; return the wait if none comes. One whose
    last key the test has waited for may have done its work."""
    if not program.has_unawaited_keys or any(not (fault.lasts or fault.healed_ns) for fault in faults):
        return None
    last_ns = program.acknowledged_ns[-1]
    if (fault := interrupting_fault(faults, program.acknowledged_ns, program.last_key_seen_ns)) is None:
        return None
    while program.acknowledged_ns[-1] == last_ns and not program.ended:
        if time.monotonic() >= last_end_ns(faults) / 1e9 + resume_s:
            return ended_wait(Awaited.INTERRUPTED_SEND, [program], resume_s, fault=fault.id)
        time.sleep(POLL_S)
    return None


def ended_wait(
    awaited: Awaited, programs: Sequence[Program], limit_s: float, *, fault: str = "", keys: Sequence[str] = ()
) -> Wait:
    """Return the observation of a wait for these programs that has just ended in vain."""
    return Wait(
        t_ns=time.monotonic_ns(),
        awaited=awaited,
        programs=tuple(program.name for program in programs),
        end=WaitEnd.PROGRAMS_ENDED if all(program.ended for program in programs) else WaitEnd.TIMED_OUT,
        limit_s=limit_s,
        fault=fault,
        keys=tuple(keys),
    )
