"""Decides whether the test machine froze for so long that a fault or the load did not happen as planned.

The checks history-sound and faults-proven then make the verdict unknown.
"""

from collections.abc import Iterator
from typing import Final

from checkers.facts.facts import Facts
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.machine.stalls import RecordedStall, did_load_ignore, recorded_stalls, stalled_spans
from checkers.facts.service.serving_conditions import merge_spans
from checkers.facts.spans import subtract_spans
from checkers.facts.text import seconds_text
from checkers.history.lab_events import SETTLE_NS
from checkers.results.verdict import Anomaly, Severity

DISTURBED_FAULT: Final = "disturbed-fault"

DECISIVE_NS: Final = 1_000_000_000
"""The sends of this time before and after an injection are those that most faults put at risk."""
ENOUGH_LOAD_NS: Final = 10_000_000_000


def disturbed_faults(facts: Facts) -> Iterator[Anomaly]:
    """Yield a finding for each fault that a stall kept from meeting the planned load, or from following the step before
    it as closely as planned."""
    for fault in facts.faults:
        if stall := _stall_beside(facts, fault) or _stall_after_previous_step(facts, fault):
            text = (
                f"{fault.mention} at {seconds_text(fault.inject_begin)} did not come as planned, since "
                f"this machine stalled from {seconds_text(stall.begin)} to {seconds_text(stall.end)}; "
                "repeat the run"
            )
            events = tuple(sorted((*fault.ops, stall.event)))
            yield Anomaly(DISTURBED_FAULT, Severity.UNDECIDED, text, ops=events, core=events, fault=fault.id)


def _stall_beside(facts: Facts, fault: RecordedFault) -> RecordedStall | None:
    """Return a stall that held up the load during or right beside a fault's injection."""
    for stall in recorded_stalls(facts):
        is_near = fault.disturbs_from - DECISIVE_NS < stall.end and stall.begin < fault.inject_end + DECISIVE_NS
        if is_near and stall.end - stall.begin >= DECISIVE_NS and not did_load_ignore(facts, stall):
            return stall
    return None


def _stall_after_previous_step(facts: Facts, fault: RecordedFault) -> RecordedStall | None:
    """Return a stall for which a fault had to wait, if another fault had just been injected or healed.

    The cluster works during that wait. So a replica may catch up, although the plan leaves it no time for that.
    """
    stalls = recorded_stalls(facts)
    for begin, end in merge_spans((stall.begin, stall.end + SETTLE_NS) for stall in stalls):
        if not end <= fault.disturbs_from < end + DECISIVE_NS:
            continue
        steps = [(other.inject_begin, other.inject_end) for other in facts.faults if other is not fault]
        steps += [
            (other.heal_begin, other.heal_end) for other in facts.faults if other.heal_seen and not other.permanent
        ]
        if any(since < end and begin - SETTLE_NS < until for since, until in steps):
            return next(stall for stall in stalls if stall.begin == begin)
    return None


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
