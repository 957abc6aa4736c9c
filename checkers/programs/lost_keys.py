"""Points out when the times of lost messages suggest that the user's producer, and not the broker, has lost them."""

from collections.abc import Collection, Iterable, Mapping
from itertools import takewhile

from checkers.programs.faults import fault_end_ns, last_end_ns
from checkers.programs.keys import printing_times_by_key
from checkers.programs.output import RecordedProgram
from checkers.programs.recording import Recording
from checkers.programs.result import WEAK_ACKNOWLEDGEMENT, ProgramFinding
from checkers.results.verdict import Severity
from checkers.text.formatting import many


def loss_notes(
    recording: Recording, producer: RecordedProgram, keys: Iterable[str], lost: Collection[str]
) -> list[ProgramFinding]:
    """Return notes about lost keys whose times point to the producer: its last ones, if no fault came after them, and
    those from a fault in which no broker could acknowledge anything. ``keys`` are in the order of acknowledgement."""
    name = producer.name
    times_ns = printing_times_by_key(producer.acknowledged.first_ns)
    last = _lost_last_keys(recording, list(keys), lost, times_ns)
    outages = [
        fault
        for fault in recording.faults
        if not recording.is_required(fault.at_ns)
        or (fault.spec.startswith("partition:isolate") and name in fault.programs)
    ]
    others = set(lost).difference(last)
    texts = []
    if last:
        texts.append(
            f"The topic lacks the last {many(len(last), 'key')} of {name}, and no fault came after the newest. "
            "If it sends from a buffer, flush that before it exits, also on SIGTERM."
        )
    if count := sum(any(one.at_ns < times_ns.get(key, 0) < fault_end_ns(one) for one in outages) for key in others):
        texts.append(
            f"{name} reported {count} of the lost keys while no broker could acknowledge them. Wait for the result "
            "of each send, and check its status and its errors; or keep unsent messages where a crash spares them."
        )
    return [ProgramFinding(WEAK_ACKNOWLEDGEMENT, Severity.NOTE, text, advice=(text,)) for text in texts]


def _lost_last_keys(
    recording: Recording, keys: list[str], lost: Collection[str], times_ns: Mapping[str, int]
) -> list[str]:
    """Return the lost keys at the end of the producer's output, if no fault came after the newest. A key from after
    the required faults must be stored, since the producer may otherwise have stayed with a former leader."""
    last = list(takewhile(lost.__contains__, reversed(keys)))
    stored_ns = max((times_ns.get(key, 0) for key in keys if key not in lost), default=0)
    has_recovered = stored_ns > last_end_ns(recording.required_faults)
    return last if last and has_recovered and times_ns.get(last[0], 0) > last_end_ns(recording.faults) else []
