"""Decides for each fault whether a user's application had messages at risk then, by the times of its output.

A fault without any could not have revealed a loss.
"""

from bisect import bisect_right
from collections.abc import Iterable, Mapping, Sequence
from itertools import pairwise
from typing import Final

from checkers.programs.faults import FaultTimes
from checkers.programs.keys import split_batch
from checkers.programs.outages import is_outage
from checkers.programs.result import ProgramFinding
from checkers.programs.standstill import PACE_NS, READ_DELAY_NS
from checkers.results.risk import NOTHING_AT_RISK, UNDER_WAY_NS, FaultRisk, RiskGap, lacks_risk, risk_sentences
from checkers.results.verdict import Severity

HELD_NS: Final = 1_000_000_000
"""A key that was handled so soon after a fault began may have been with its consumer, and not in the queue."""
_REMEDIES: Final = {
    RiskGap.EMPTY_QUEUE: (
        "Let the consumers fall some seconds behind, or add a fault kill:consumer that begins earlier and ends later."
    ),
    RiskGap.IDLE_CONSUMER: "Let the producer send faster than they handle.",
    RiskGap.IDLE_WINDOW: "Let the producer send more often, at least ten times a second.",
}

KeyWait = tuple[int, float]
"""When a key was acknowledged, and when it was first handled."""


def waits_of(acknowledged_ns: Mapping[str, int], handled_ns: Iterable[Mapping[str, int]]) -> list[KeyWait]:
    """Return the wait of each acknowledged key, from when the producer and each consumer first printed it."""
    first_ns: dict[str, int] = {}
    for text, t_ns in (entry for of_consumer in handled_ns for entry in of_consumer.items()):
        for key in split_batch(text):
            first_ns[key] = min(t_ns, first_ns.get(key, t_ns))
    return [
        (t_ns, first_ns.get(key, float("inf"))) for text, t_ns in acknowledged_ns.items() for key in split_batch(text)
    ]


def has_waiting(waits: Sequence[KeyWait], since_ns: int, until_ns: int) -> bool:
    """Return whether a key that was acknowledged by the first moment was still unhandled at the second."""
    return any(acknowledged <= since_ns and handled > until_ns for acknowledged, handled in waits)


def fault_risks(
    faults: Sequence[FaultTimes],
    waits: Sequence[KeyWait],
    consumers: Sequence[str],
    acknowledged_ns: Sequence[int],
    *,
    removes: bool,
) -> list[FaultRisk]:
    """Return what each fault has met. With ``removes``, the programs with the names ``consumers`` take messages out of
    the queue. ``acknowledged_ns`` are the rising times of the producer's keys."""
    gaps = (_gap(fault, waits, consumers, removes) or _gap_of_windows(fault, acknowledged_ns) for fault in faults)
    return [
        FaultRisk(f"{fault.phrase or fault.spec} ({fault.id})", fault.hit, gap)
        for fault, gap in zip(faults, gaps, strict=True)
    ]


def risk_findings(risks: Sequence[FaultRisk], needed: float = 1) -> list[ProgramFinding]:
    """Return the findings that name the faults which put no message at risk. ``needed`` is as for `lacks_risk`."""
    severity = Severity.UNDECIDED if lacks_risk(risks, needed) else Severity.NOTE
    return [ProgramFinding(NOTHING_AT_RISK, severity, " ".join(pair)) for pair in risk_sentences(risks, _REMEDIES)]


def _gap(fault: FaultTimes, waits: Sequence[KeyWait], consumers: Sequence[str], removes: bool) -> RiskGap | None:
    if is_outage(fault):  # `idle_outage_findings` tells
        return None
    if fault.programs:
        kills_consumer = fault.spec.startswith("kill") and not set(fault.programs).isdisjoint(consumers)
        is_idle = kills_consumer and not has_waiting(waits, fault.at_ns, fault.asked_ns or fault.at_ns)
        return RiskGap.IDLE_CONSUMER if is_idle else None
    if fault.misses_replicas:
        return RiskGap.NO_REPLICA
    instants = (fault.asked_ns or fault.at_ns, fault.at_ns)  # consumers go on during a shutdown
    is_empty = removes and not all(has_waiting(waits, t_ns - UNDER_WAY_NS, t_ns + HELD_NS) for t_ns in instants)
    return RiskGap.EMPTY_QUEUE if is_empty else None


def _gap_of_windows(fault: FaultTimes, acknowledged_ns: Sequence[int]) -> RiskGap | None:
    """A window has met a send if a key came in it, or was due by its end after the producer's longest recent pause."""
    if not fault.windows_ns:
        return None
    first_ns = fault.windows_ns[0][0]
    earlier_ns = acknowledged_ns[: bisect_right(acknowledged_ns, first_ns)]
    pauses_ns = (later - earlier for earlier, later in pairwise(earlier_ns) if later > earlier_ns[-1] - PACE_NS)
    pause_ns = max(pauses_ns, default=float("inf"))
    for begin_ns, end_ns in fault.windows_ns:
        before = bisect_right(acknowledged_ns, begin_ns + READ_DELAY_NS)
        is_due = before > 0 and acknowledged_ns[before - 1] + pause_ns <= end_ns
        if is_due or bisect_right(acknowledged_ns, end_ns) > before:
            return None
    return RiskGap.IDLE_WINDOW
