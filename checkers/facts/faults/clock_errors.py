"""Computes how far clock faults can have shifted a node's time, and so made a message look older than it was."""

from collections.abc import Iterable, Mapping
from typing import Final

from checkers.facts.faults.fault_effects import Effect
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.history.columns import NEVER

UNBOUNDED_NS: Final = int(NEVER) // 2


def largest_clock_error_ns(faults: Iterable[RecordedFault]) -> int:
    """Return by how much the clock faults among `faults` can have shifted a node's time, all added up; `UNBOUNDED_NS`
    if one has not recorded its size.

    A node with a wrong clock may delete messages as expired too early.

    The direction does not matter: a clock that is behind gives messages times that are too early.
    """
    errors_ns = (_clock_error_ns(fault) for fault in faults if fault.has(Effect.SHIFTS_CLOCK))
    return int(min(UNBOUNDED_NS, sum(errors_ns)))


def _clock_error_ns(fault: RecordedFault) -> float:
    """Return by how much one fault can have made a clock wrong: its step, plus its drift for as long as it lasted.

    The result is `UNBOUNDED_NS` if the fault has not recorded both.
    """
    injection = fault.evidence.get("inject")
    clock_report = injection.get(fault.targets[0]) if isinstance(injection, Mapping) and fault.targets else None
    if not isinstance(clock_report, Mapping):
        return UNBOUNDED_NS
    step_s = clock_report.get("step_s")
    drift_rate = clock_report.get("rate")
    if not isinstance(step_s, int | float) or not isinstance(drift_rate, int | float):
        return UNBOUNDED_NS
    return abs(step_s) * 1e9 + abs(drift_rate) * (fault.heal_end - fault.inject_begin)
