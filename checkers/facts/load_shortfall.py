"""Compares the load that the clients managed with the one that the plan asked for. At the limit of the machine,
measured times say little about the cluster."""

from __future__ import annotations

from typing import Final

import numpy as np

from checkers.facts.facts import Facts
from checkers.history.columns import INFO, OK

MIN_SHARE: Final = 0.9
"""Share of the requested rate that counts as reached."""

MIN_CALM_S: Final = 3
"""Seconds of load before the first fault that a statement needs."""

SILENT_SHARE: Final = 0.02
"""So many sends that wait for their timeout can hold the clients back."""

QUICK: Final = 0.1
FEW_ANSWERS: Final = 10
"""Answers are slow if there are at least FEW_ANSWERS, and their median is above the share QUICK of the timeout."""

SECOND: Final = 1_000_000_000


def shortfall_text(facts: Facts, until: int | None = None) -> str:
    """Return a text with the requested and the managed rate of sends, if the clients managed clearly less before the
    first fault; else an empty text.

    Before the first fault nothing but the machine, or brokers at their limit, holds clients back. `until` is an instant
    from which on something else held them back.
    """
    history, span = facts.history, facts.span
    rate, sends = history.meta.rate, history.sends
    if rate is None or rate <= 0 or history.meta.workload != "queue":
        return ""
    begun = history.events.time[sends.invoked[sends.sentinel == 0]]
    ends = [int(begun.max(initial=0)), *(window.inject_begin for window in facts.windows)]
    calm_until = min(ends if until is None else [*ends, until])
    seconds = (calm_until - span.load_begin) // SECOND
    if seconds < MIN_CALM_S:
        return ""
    managed = np.count_nonzero((begun >= span.load_begin) & (begun < span.load_begin + seconds * SECOND)) / seconds
    if managed >= MIN_SHARE * rate or _waited_for_silence(facts, calm_until):
        return ""
    return f"asked for {rate:,.0f} sends/s, managed {managed:,.0f}"


def _waited_for_silence(facts: Facts, until: int) -> bool:
    """Tell whether clients were held back by sends without an answer, while the answered ones were quick. Too much load
    makes answers slow before they stay out."""
    history, sends = facts.history, facts.history.sends
    begun, answered = history.events.time[sends.invoked], history.events.time[sends.returned]
    early = (begun < until) & (sends.returned >= 0)
    took = (answered - begun)[early & (sends.type == OK) & (answered < until)]
    is_quick = len(took) < FEW_ANSWERS or np.median(took) < QUICK * history.meta.operation_timeout_ns
    return bool(is_quick and np.count_nonzero(early & (sends.type == INFO)) > SILENT_SHARE * np.count_nonzero(early))
