"""The words for what a downtime consists of, and for the samples that it rests on."""

from collections.abc import Sequence
from typing import Final

from checkers.results.fault_course import NOTABLE_S
from checkers.text.formatting import listed, many
from lab.advice.assessment.conclusions.downtime import longest_wait
from lab.advice.assessment.result import CONSUMERS, PRODUCERS, Row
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


def recovery_texts(row: Row) -> list[str]:
    """Return a phrase for each downtime of a row that consists of the fault and a recovery after it."""
    return [
        f"{who}: {cell(row.measured.until_healing_s[who], ' s')} of the fault, "
        f"then up to {cell(recovery_s, ' s')} of recovery"
        for who in (PRODUCERS, CONSUMERS)
        if (recovery_s := notable_recovery_s(row, who))
    ]


def longest_recovery_text(rows: Sequence[Row]) -> str:
    """Return a sentence with the longest time that clients stalled after the end of a fault, in any of these events."""
    recoveries = []
    for row in rows:
        recoveries += [(notable_recovery_s(row, who), row.event) for who in (PRODUCERS, CONSUMERS)]
    seconds, event = max(recoveries)
    return f"Recovery after the end of a fault took up to {cell(seconds, ' s')} ({event})."


def samples_text(row: Row) -> str:
    """Return a phrase that lists the samples of an event's downtime; empty unless it has several."""
    if row.measured.downtime_samples < 2:
        return ""
    lengths = ", ".join(f"{seconds:.1f}" for seconds in row.measured.sampled_down_s)
    return f"downtime: the longest of {row.measured.downtime_samples} samples ({lengths} s)"


def samples_legend(rows: Sequence[Row]) -> str:
    """Return the line below a table that says how many samples its downtimes have; empty if it has none."""
    counts = sorted({row.measured.downtime_samples for row in rows} - {0})
    if not counts:
        return ""
    if counts == [1]:
        return "Each downtime is 1 sample, and a range is its precision. Another run may differ."
    numbers = many(counts[0], "sample") if len(counts) == 1 else f"{listed(map(str, counts), 'or')} samples"
    return f"Each downtime is the longest of {numbers}, and a range is its precision."
