"""Names the faults that could not have revealed a loss, as with an empty queue, and says what to change in the test."""

import math
from collections.abc import Sequence
from typing import Final

import numpy as np

from checkers.checks.soundness.faults_proven import recorded_gaps
from checkers.explanation.run_changes import RunChange, scaled_rate
from checkers.facts.facts import Facts
from checkers.facts.faults.fault_risks import fault_risks
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.results.reasons import Sentence, SentenceKind
from checkers.results.risk import RiskGap, risk_sentences
from checkers.results.verdict import Record
from checkers.text.formatting import joined

SLOWDOWN: Final = 1.5
"""With the advised pace, the producers are so many times as fast as the consumers."""
RATE_STEP: Final = 4
"""The factor by which a rate is changed if nothing tells which one is enough."""
QUIET_SHARE: Final = 0.2
"""No drawn fault begins in this first part of the time limit, unless `nemesis.interval` is shorter."""
SETTLING_S: Final = 3
"""The time for the sends to resume after a healing."""


def riskless_fault_sentences(facts: Facts) -> list[Sentence]:
    """Return the sentences for each kind of gap that the faults of a run have."""
    if not (riskless := [risk for risk in fault_risks(facts).values() if risk.gap]):
        return []
    slower = f"Let the consumers fall behind: {_slower_pace(facts)}."
    late = joined([f"{key}={value}" for key, value in facts.history.meta.claims.to_acknowledge_late.items()])
    remedies = {
        RiskGap.EMPTY_QUEUE: slower,
        RiskGap.IDLE_CONSUMER: slower,
        RiskGap.REMOVED_BY_DELIVERY: f"Run again with {late}, or without consumers.",
    }
    return [Sentence(SentenceKind.NO_RISK, text) for pair in risk_sentences(riskless, remedies) for text in pair]


def changes_for_risk(facts: Facts, records: Sequence[Record]) -> list[RunChange | None]:
    """Return a change for each gap that the faults of a run have; None for one that no change of a value closes."""
    meta = facts.history.meta
    gap_by_fault = {fault: risk.gap for fault, risk in fault_risks(facts).items()} | recorded_gaps(records)
    idle_cuts = [fault for fault in facts.faults if gap_by_fault.get(fault.id) is RiskGap.NOTHING_UNSYNCED]
    later_cuts = _later_cuts(facts, idle_cuts[0]) if idle_cuts else None
    if not meta.traits.sends_messages:
        return [later_cuts]
    handling_ms = _slower_handling_ms(facts)
    slower = RunChange(settings={"load.handling": f"{handling_ms}ms"}) if handling_ms else None
    late = meta.claims.to_acknowledge_late
    changes = {
        RiskGap.EMPTY_QUEUE: slower,
        RiskGap.IDLE_CONSUMER: slower,
        RiskGap.REMOVED_BY_DELIVERY: RunChange(settings=dict(late.items())) if late else None,
        RiskGap.IDLE_WINDOW: scaled_rate(meta, RATE_STEP),
        RiskGap.NOTHING_UNSYNCED: later_cuts,
        RiskGap.NO_SPACE_NEEDED: scaled_rate(meta, RATE_STEP),
        RiskGap.STUCK_WINDOW: scaled_rate(meta, 1 / RATE_STEP),
    }
    gaps = (gap for gap in gap_by_fault.values() if gap is not RiskGap.NOTHING_SENT)
    return [changes.get(gap) for gap in dict.fromkeys(gaps) if gap is not None]


def _later_cuts(facts: Facts, cut: RecordedFault) -> RunChange:
    """Return the change that draws further power cuts like this one, which begin once the present faults are over."""
    steps = (*facts.faults, *facts.idle.steps)
    ends = (step.heal_end if step.heal_seen else step.inject_end for step in steps)
    over_s = (min(max(ends), facts.span.load_end) - facts.span.load_begin) / 1e9
    time_limit_s = max((over_s + SETTLING_S) / QUIET_SHARE, (facts.history.meta.time_limit_ns or 0) / 1e9)
    spec = f"{cut.kind}:{cut.asked}" if cut.asked else cut.kind
    settings = {"nemesis.interval": f"{math.ceil(over_s + SETTLING_S)}s"}
    return RunChange(time_limit_s=math.ceil(time_limit_s), settings=settings, added_faults=(spec,))


def _slower_pace(facts: Facts) -> str:
    """Return how the consumers leave a backlog. Those that are slow already have fetched it, or lacked the time."""
    meta = facts.history.meta
    if not (meta.rate and meta.threads):
        return "raise load.handling"
    if handling_ms := _slower_handling_ms(facts):
        return f'set load.handling = "{handling_ms}ms"'
    return "let them fetch fewer messages at once, or let the fault begin later"


def _slower_handling_ms(facts: Facts) -> int:
    """Return the time for each message with which the consumers fall behind; 0 if it is unknown, or they have it."""
    history = facts.history
    meta = history.meta
    if not (meta.rate and meta.threads):
        return 0
    processes = history.events.process[history.reads.invoked[history.reads.group >= 0]]
    handling_ms = math.ceil(1000 * SLOWDOWN * len(np.unique(processes % meta.threads)) / meta.rate)
    return handling_ms if handling_ms * 1e6 > (meta.handling_ns or 0) else 0
