"""Did the machine's stalls keep a run from testing what its plan says? A part of C0 and of C19."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from checkers.facts.facts import Facts
from checkers.facts.machine import did_load_ignore, recorded_stalls, stalled_spans
from checkers.facts.spans import subtract_spans
from checkers.facts.text import seconds_text
from checkers.verdict import Anomaly, Severity

DISTURBED_FAULT: Final = "disturbed-fault"

DECISIVE_NS: Final = 1_000_000_000
"""The sends of this time before and after an injection are those that most faults put at risk."""
ENOUGH_LOAD_NS: Final = 10_000_000_000


def disturbed_faults(facts: Facts) -> Iterator[Anomaly]:
    """Yield a finding for each fault that came in or right beside a stall, and so did not meet the planned load."""
    stalls = [stall for stall in recorded_stalls(facts) if stall.end - stall.begin >= DECISIVE_NS]
    for fault in facts.windows:
        for stall in stalls:
            is_near = fault.disturbs_from - DECISIVE_NS < stall.end and stall.begin < fault.inject_end + DECISIVE_NS
            if is_near and not did_load_ignore(facts, stall):
                text = (
                    f"{fault.title} ({fault.id}) at {seconds_text(fault.inject_begin)} did not come as planned, since "
                    f"this machine stalled from {seconds_text(stall.begin)} to {seconds_text(stall.end)}; "
                    "repeat the run"
                )
                events = tuple(sorted((*fault.ops, stall.event)))
                yield Anomaly(DISTURBED_FAULT, Severity.UNDECIDED, text, ops=events, core=events, fault=fault.id)
                break


def lack_of_load_text(facts: Facts) -> str:
    """Return a reason if the stalls leave too little of the load to judge; otherwise "".

    Enough is `ENOUGH_LOAD_NS` or half of the planned time, in stretches that are no shorter than `DECISIVE_NS`.
    """
    if all(did_load_ignore(facts, stall) for stall in recorded_stalls(facts)):
        return ""
    load = (facts.span.load_begin, facts.span.load_end)
    stretches = [end - begin for begin, end in subtract_spans(stalled_spans(facts), *load)]
    undisturbed_ns = sum(length for length in stretches if length >= DECISIVE_NS)
    needed_ns = min(ENOUGH_LOAD_NS, (facts.history.meta.time_limit_ns or load[1] - load[0]) // 2)
    if undisturbed_ns >= needed_ns:
        return ""
    return f"this machine's stalls left only {undisturbed_ns / 1e9:.1f} s of load; {needed_ns / 1e9:.1f} s are needed"
