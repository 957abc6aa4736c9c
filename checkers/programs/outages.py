"""Explains messages that a user's consumers never handled by an outage of their database, or by a dead-letter queue."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final

from checkers.programs.faults import FaultTimes, fault_end_ns
from checkers.programs.handling import unhandled_keys
from checkers.programs.keys import keys_text, printing_times_by_key
from checkers.programs.observations import DeadLetters
from checkers.programs.output import RecordedProgram
from checkers.programs.result import DEAD_LETTERS, NOT_TRIED, ProgramFinding, doubt
from checkers.programs.standstill import LATE_ANSWER_NS
from checkers.results.verdict import Severity

OUTAGE: Final = "disconnect"
"""The kind of the fault."""
OUTAGE_ADVICE: Final = (
    "A handler that logs the error and goes on loses its message, and so does a framework that gives up after a few "
    "attempts. Retry with a new connection until the write succeeds, crash, or use a dead-letter queue."
)


def is_outage(fault: FaultTimes) -> bool:
    """Return whether a fault has taken the database away."""
    return fault.spec.partition(":")[0] == OUTAGE


def keys_in_outages(
    faults: Iterable[FaultTimes], times_ns: Mapping[str, int], consumers: Sequence[RecordedProgram]
) -> list[str]:
    """Return the keys that waited for the consumers during an outage: they were acknowledged before its end, and after
    all that were handled before it. ``times_ns`` says when each key was acknowledged."""
    handled_ns = _first_handlings_ns(consumers)
    keys: list[str] = []
    for outage in filter(is_outage, faults):
        earlier = (times_ns.get(key, 0) for key, t_ns in handled_ns.items() if t_ns < outage.asked_ns)
        since_ns = max(earlier, default=0)
        keys += (key for key, t_ns in times_ns.items() if since_ns < t_ns <= fault_end_ns(outage))
    return keys


def outage_text(keys: Sequence[str]) -> str:
    """Return the sentence about unhandled keys that have met an outage, and that the brokers count as done."""
    return f"The consumer gave up {keys_text(keys)} during the outage of the database."


def idle_outage_findings(
    faults: Sequence[FaultTimes], acknowledged_ns: Mapping[str, int], consumers: Sequence[RecordedProgram]
) -> Iterator[ProgramFinding]:
    """Yield a doubt if no outage has met a message, and a note if the consumers did not need their database for it."""
    outages = list(filter(is_outage, faults))
    if not (outages and consumers):
        return
    times_ns = printing_times_by_key(acknowledged_ns)
    handled_ns = _first_handlings_ns(consumers)
    met = keys_in_outages(outages, times_ns, consumers)
    due_ns = max(map(fault_end_ns, outages)) - LATE_ANSWER_NS
    early = [key for key in met if times_ns[key] < due_ns]
    if not early:
        yield doubt(
            "no message waited for the consumers while their database was away, so that fault has tested nothing: keep "
            "the producer sending, or let the fault last longer"
        )
    elif all(handled_ns.get(key, float("inf")) < due_ns + LATE_ANSWER_NS // 2 for key in early):
        reason = "they went on during its outage, and so need none of the reached ports"
        text = f"Not tried: what the consumers do when their database fails, since {reason}."
        yield ProgramFinding(NOT_TRIED, Severity.NOTE, text)


def dead_letter_text(queue: str, keys: Sequence[str]) -> str:
    """Return the sentence that names the keys in a dead-letter queue."""
    counted = "1 unhandled key is" if len(keys) == 1 else f"{len(keys):,} unhandled keys are"
    return f"{counted} in the dead-letter queue {queue}, and so not lost: {keys_text(keys)}"


def dead_letter_findings(
    seen: Iterable[DeadLetters], keys: Iterable[str], groups: Sequence[Sequence[RecordedProgram]]
) -> Iterator[ProgramFinding]:
    """Yield a finding for each dead-letter queue that has some of these unhandled keys. It is undecided if several
    ``groups`` of consumers lack one, since only one of them may have put it there."""
    by_queue: dict[str, set[str]] = {}
    for letters in seen:
        by_queue.setdefault(letters.queue, set()).update(letters.keys)
    keys = list(keys)
    for queue, stored in by_queue.items():
        if dead := [key for key in keys if key in stored]:
            lacking = [key for members in groups for key in unhandled_keys(dead, members)]
            if len(lacking) == len(set(lacking)):
                yield ProgramFinding(DEAD_LETTERS, Severity.NOTE, dead_letter_text(queue, dead))
            else:
                yield doubt(
                    f"several consumer groups lack {keys_text(dead)}, and only one of them may have moved them to the "
                    f"dead-letter queue {queue}: try each group alone"
                )


def _first_handlings_ns(consumers: Sequence[RecordedProgram]) -> dict[str, int]:
    first_ns: dict[str, int] = {}
    for consumer in consumers:
        for key, t_ns in printing_times_by_key(consumer.handled.first_ns).items():
            first_ns[key] = min(t_ns, first_ns.get(key, t_ns))
    return first_ns
