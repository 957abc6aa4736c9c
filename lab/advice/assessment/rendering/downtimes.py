"""Phrases the downtimes in the result of `lab assess`: what each consists of, and the samples that it rests on."""

from collections.abc import Sequence
from typing import Final

from checkers.results.fault_course import NOTABLE_S
from lab.advice.assessment.conclusions.downtime import longest_wait
from lab.advice.assessment.event_result import Row
from lab.stages.results.formatting import cell

WITHOUT_FAULTS: Final = "not counting the time until the lab ended a fault"


def wait_text(rows: Sequence[Row]) -> str:
    """Return the longest wait of the lab's clients as a phrase; empty if none was measured."""
    if (wait := longest_wait(rows)) is None:
        return ""
    return f"{cell(wait.seconds, ' s')}, {WITHOUT_FAULTS}" if wait.omits_fault else cell(wait.seconds, " s")


def notable_recovery_s(row: Row, who: str) -> float:
    """Return how long the producers or the consumers (`who`) went on stalling after the lab had ended the fault that
    they waited for. Return 0 if they did not wait for it, or resumed almost at once."""
    if who not in row.measured.waited_for_healing or not row.measured.until_healing_s.get(who):
        return 0.0
    recovery_s = row.measured.own_wait_s(who)
    return recovery_s if recovery_s is not None and recovery_s >= NOTABLE_S else 0.0


def samples_text(row: Row) -> str:
    """Return a phrase that lists the samples of an event's downtime; empty unless it has several."""
    if row.measured.downtime_samples < 2:
        return ""
    lengths = ", ".join(f"{seconds:.1f}" for seconds in row.measured.sampled_down_s)
    return f"downtime: the longest of {row.measured.downtime_samples} samples ({lengths} s)"
