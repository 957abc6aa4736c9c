"""Waits until a user's consumers have processed all acknowledged messages, and an interrupted producer has resumed."""

import time
from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Final

from checkers.programs.faults import FaultTimes, last_end_ns
from checkers.programs.handling import handled_counts, keys_handled_too_seldom
from checkers.programs.keys import is_among
from checkers.programs.observations import Awaited, Wait, WaitEnd
from checkers.programs.standstill import interrupted_send, interrupting_fault
from checkers.text.formatting import many
from lab.apps.programs.application_report import ApplicationRecording
from lab.apps.programs.program import Program
from lab.show import Show

POLL_S: Final = 0.05


def waiting_text(keys: str, timeout_s: float) -> str:
    """Return the line that announces a wait for some ``keys`` whose timeout begins again with each handled one."""
    return (
        f"waiting for {keys} to be handled; the lab gives up after {timeout_s:g} s without progress (--resume-within)"
    )


def await_handling(
    keys: Collection[str],
    programs: Sequence[Program],
    timeout_s: float,
    *,
    renews: bool = False,
    show: Show | None = None,
) -> list[str]:
    """Wait until the programs have handled these keys, and return those that they have not.

    The wait ends at the timeout, or when all programs have ended. With ``renews`` the timeout begins again whenever one
    of the keys is handled. ``show`` gets the number of missing keys and the time that is left.
    """
    missing = list(keys)
    known = set(keys)
    deadline = time.monotonic() + timeout_s
    while True:
        ended = all(program.ended for program in programs)
        handled = handled_counts(programs, known)
        missing_before = len(missing)
        missing = [key for key in missing if not is_among(key, handled)]
        if renews and len(missing) < missing_before:
            deadline = time.monotonic() + timeout_s
        if not missing or ended or time.monotonic() >= deadline:
            return missing
        if show is not None:
            show.progress(
                f"{many(len(missing), 'key')} not handled yet; waiting {deadline - time.monotonic():.0f} s more"
            )
        time.sleep(POLL_S)


def await_shared_keys(acknowledged: Mapping[str, int], programs: Sequence[Program], timeout_s: float) -> list[str]:
    """Wait until the keys that several messages share are handled as often as they were acknowledged; return those that
    are not.

    The wait ends when all programs have ended, or have handled none of these keys for the timeout.
    """
    last_count = -1
    deadline = 0.0
    while True:
        ended = all(program.ended for program in programs)
        behind = keys_handled_too_seldom(acknowledged, programs)
        if (count := sum(behind.values())) != last_count:
            last_count = count
            deadline = time.monotonic() + timeout_s
        if not behind or ended or time.monotonic() >= deadline:
            return list(behind)
        time.sleep(POLL_S)


def await_unknown_groups(lacking: Callable[[], Collection[str]], programs: Sequence[Program], timeout_s: float) -> None:
    """Wait until programs whose groups are unknown have all caught up, so that no key is ``lacking``.

    The wait ends when all have ended, or none has handled a lacking key for the timeout.
    """
    last_count = 0
    deadline = 0.0
    while count := len(lacking()):
        if count != last_count:
            last_count = count
            deadline = time.monotonic() + timeout_s
        if all(program.ended for program in programs) or time.monotonic() >= deadline:
            return
        time.sleep(POLL_S)


def await_interrupted_producer(program: Program, faults: Sequence[FaultTimes], resume_s: float) -> Wait | None:
    """Wait until a producer that a healed fault has interrupted prints a further key; return the failed wait if none
    comes.

    A producer whose last key the test has waited for may have done its work, so it is not waited for.
    """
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
    """Return the history event for a wait for these programs that has just failed: they have all exited, or ``limit_s``
    has passed."""
    return Wait(
        t_ns=time.monotonic_ns(),
        awaited=awaited,
        programs=tuple(program.name for program in programs),
        end=WaitEnd.PROGRAMS_ENDED if all(program.ended for program in programs) else WaitEnd.TIMED_OUT,
        limit_s=limit_s,
        fault=fault,
        keys=tuple(keys),
    )


def standstill_text(recording: ApplicationRecording, name: str, resume_s: float) -> str:
    """Wait for the named program to acknowledge a further key, if a fault has interrupted it. If it does not, record
    that wait and return a sentence about it; otherwise return an empty string."""
    program = next((program for program in recording.programs if program.name == name), None)
    wait = None if program is None else await_interrupted_producer(program, recording.faults, resume_s)
    if wait is None:
        return ""
    recording.notes.append(wait)
    return (
        f"{interrupted_send(wait, recording.faults).text}. It was sending when the fault began, so it may hang. If it "
        "has only done its work, call its stop() before lost(), or wait_for() its last line"
    )
