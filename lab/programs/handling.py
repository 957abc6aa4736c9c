"""Waits until users' consumers have handled the acknowledged keys, and says what they have left undone."""

import time
from collections import Counter
from collections.abc import Collection, Container, Mapping, Sequence
from typing import Final

from checkers.verdict import Severity
from lab.programs.application_history import Finding
from lab.programs.loss_explanation import FaultTimes, keys_text
from lab.programs.message_keys import found_too_seldom, is_among, single_keys
from lab.programs.program import Program
from lab.programs.standstill import last_fault_before_silence, standstill_text
from lab.systems.interface.programs import ProgramGuide

POLL_S: Final = 0.05


def handled_counts(programs: Sequence[Program], known: Container[str] = ()) -> Counter[str]:
    """Return how often the programs together have handled each key. Batches of `known` keys count as their keys."""
    return single_keys(sum((Counter(program.handled.counts) for program in programs), Counter[str]()), known)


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
        ended, handled = all(program.ended for program in programs), handled_counts(programs, acknowledged)
        behind = found_too_seldom(single_keys(acknowledged, handled), handled)
        if (count := sum(handled[key] for key in behind)) != last_count:
            last_count, deadline = count, time.monotonic() + timeout_s
        if not behind or ended or time.monotonic() >= deadline:
            return behind
        time.sleep(POLL_S)


def shared_keys_text(behind: Sequence[str]) -> str:
    """Say why the result of `await_shared_keys` leaves open whether all messages were handled."""
    return (
        f"keys were acknowledged more often than handled ({keys_text(behind)}), and several messages share a key: have "
        "the programs print something unique, such as the message's id"
    )


def unhandled_finding(
    missing: Sequence[str], keys: Sequence[str], programs: Sequence[Program], faults: Sequence[FaultTimes]
) -> Finding:
    """Return what it means that some of the keys, which are in the order of their acknowledgement, were not handled.

    Consumers that have handled the newest key have skipped the others. Otherwise they may only stall.
    """
    names, counted = ", ".join(program.name for program in programs), f"{len(missing)} of {len(keys)} acknowledged keys"
    if missing[-1] != keys[-1]:
        text = f"{counted} were never handled, although {names} went on with later ones: {keys_text(missing)}"
        return Finding("never-handled", Severity.VIOLATION, text)
    return stall_finding(missing, keys, programs, faults)


def stall_finding(
    missing: Sequence[str], keys: Sequence[str], programs: Sequence[Program], faults: Sequence[FaultTimes]
) -> Finding:
    """Return the finding that some of the keys wait for these programs, which have not gone on."""
    names = ", ".join(program.name for program in programs)
    silence = f"{len(missing)} of {len(keys)} acknowledged keys are not handled: {keys_text(missing)}"
    last_ns = max((t_ns for program in programs for t_ns in program.handled_ns), default=0)
    if not last_ns:
        silence += f"; {names} handled nothing at all, or the pattern for handled keys finds nothing in that output"
    elif faults:
        silence = standstill_text(names, last_fault_before_silence(faults, last_ns), silence)
    return Finding("standstill", Severity.UNDECIDED, silence, tuple(program.name for program in programs))


def skipped_at_start(missing: Sequence[str], times: Mapping[str, int], programs: Sequence[Program]) -> list[str]:
    """Return those of the unhandled keys that were acknowledged before the programs handled their first, if the very
    first key is one of them. ``times`` says when each key was acknowledged."""
    first_ns = min((program.handled_ns[0] for program in programs if program.handled_ns), default=0)
    early = [key for key in missing if key in times and times[key] <= first_ns]
    return early if early and times[early[0]] == min(times.values()) else []


def unhandled_advice(
    missing: Sequence[str],
    keys: Sequence[str],
    habits: Mapping[str, Sequence[str]],
    guide: ProgramGuide,
    *,
    was_killed: bool,
) -> list[str]:
    """Return sentences about why consumers have left some of the keys unhandled, which are in the order of their
    acknowledgement. ``habits`` are those of the consumers, by their kind."""
    unhandled = set(missing)
    leading = next((number for number, key in enumerate(keys) if key not in unhandled), 0)
    receives, rules = habits.get("receives", ()), []
    early = " or ".join(habits.get("starts", ())) or guide.early_start
    late = " or ".join(habits.get("commits", ())) or guide.late_acknowledgement
    if leading:
        first = f"The first {leading} keys are" if leading > 1 else "The first key is"
        rules.append((f"{first} among them, and a consumer may skip what was sent before it joined", early))
    if leading < len(missing) and (receives or was_killed):
        rule = "A consumer loses what it has acknowledged and not yet handled when it is killed or cut off"
        rules.append((rule, late))
    return [*receives, *(f"{rule}: {remedy}." if remedy else f"{rule}." for rule, remedy in rules)]
