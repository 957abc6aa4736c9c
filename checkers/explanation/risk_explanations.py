"""Names the faults of a run that put no message at risk, and says what to change in its plan."""

from __future__ import annotations

import math
from typing import Final

import numpy as np

from checkers.facts.facts import Facts
from checkers.facts.fault_risks import fault_risks
from checkers.reasons import Sentence, SentenceKind
from checkers.risk import RiskGap, risk_sentences
from checkers.text.formatting import joined

SLOWDOWN: Final = 1.5
"""With the advised pace, the producers are so many times as fast as the consumers."""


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


def _slower_pace(facts: Facts) -> str:
    """Return how the consumers leave a backlog. Those that are slow already have fetched it, or lacked the time."""
    history = facts.history
    meta = facts.history.meta
    if not (meta.rate and meta.threads):
        return "raise load.handling"
    processes = history.events.process[history.reads.invoked[history.reads.group >= 0]]
    handling_ms = math.ceil(1000 * SLOWDOWN * len(np.unique(processes % meta.threads)) / meta.rate)
    if handling_ms * 1e6 <= (meta.handling_ns or 0):
        return "let them fetch fewer messages at once, or let the fault begin later"
    return f'set load.handling = "{handling_ms}ms"'
