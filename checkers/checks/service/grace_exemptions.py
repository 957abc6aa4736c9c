"""Lists the gaps between acknowledgements that the availability check tolerates, each with its reason.

The check is progress-with-quorum. The reason is the grace period after a fault, or that the test plan paused the load.
"""

from collections.abc import Iterator, Sequence
from typing import Final

from checkers.facts.availability.timeline import Timeline
from checkers.facts.facts import Facts
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.service.serving_conditions import Span
from checkers.facts.serving.obligations import Obligation
from checkers.facts.spans import clip_spans
from checkers.results.exemptions import Exemption, ExemptionKind, span_s

_SETTINGS_EVENT_INDEX: Final = 0
"""The index of the event with the settings of a run."""


def grace_exemptions(facts: Facts, sends: Timeline, owed: Sequence[Obligation], window: int) -> Iterator[Exemption]:
    """Yield an exemption for each gap between a group's acknowledgements that only a grace period makes acceptable.

    `owed` has the spans in which the group had to serve; each follows a grace period. `window` is the longest allowed
    gap in ns. With 5 s allowed, a gap of 8 s is exempt if at most 5 s lie after the grace period.
    """
    silences = sends.gaps((facts.span.load_begin, facts.span.load_end), window)
    grace_ns = round(facts.history.meta.progress.grace_s * 1e9)
    for must_serve in owed:
        grace_begin = must_serve.begin - grace_ns
        for silence in clip_spans(silences, grace_begin, must_serve.end):
            is_too_long = facts.idle.non_idle_ns(*silence) > window  # pauses of the load do not count
            if is_too_long and _length_after_ns(facts, silence, must_serve.begin) <= window:
                yield _grace_exemption(facts, must_serve.group, silence, grace_begin)


def _length_after_ns(facts: Facts, span: Span, time: int) -> int:
    """Return how much of a span lies after a time, without pauses of the load."""
    begin, end = span
    return facts.idle.non_idle_ns(max(begin, time), end) if end > time else 0


def _grace_exemption(facts: Facts, group: str, silence: Span, grace_begin: int) -> Exemption:
    """Return the exemption for a group that acknowledged nothing during a grace period."""
    silence_s = facts.idle.non_idle_ns(*silence) / 1e9
    return Exemption(
        kind=ExemptionKind.GRACE_PERIOD,
        source=f"the grace period of {facts.history.meta.progress.grace_s:g} s",
        harm=f"{silence_s:.1f} s without an acknowledgement from {group}",
        evidence=_events_of_latest_fault(facts, grace_begin),
        span_s=span_s(*silence),
    )


def _events_of_latest_fault(facts: Facts, time: int) -> tuple[int, ...]:
    """Return the event indices of the fault that was most recently injected or healed at `time`. Before the first
    fault, return the index of the event with the run's settings."""
    begun = [fault for fault in facts.faults if fault.inject_begin <= time]
    if not begun:
        return (_SETTINGS_EVENT_INDEX,)
    latest = max(begun, key=lambda fault: _last_action_at(fault, until=time))
    return latest.ops


def _last_action_at(fault: RecordedFault, until: int) -> int:
    """Return when a fault's healing began if that was by `until`, and otherwise when its injection began."""
    return fault.heal_begin if fault.heal_begin <= until else fault.inject_begin


def idle_exemptions(facts: Facts) -> Iterator[Exemption]:
    """Yield an exemption for the lack of acknowledgements during each step that is proven to have paused the load."""
    for step in facts.idle.steps:
        if step.is_injection_proven and facts.idle.idle_ns(step.inject_end, step.heal_begin):
            yield Exemption(
                kind=ExemptionKind.IDLE_TIME,
                source=f"the idle step {step.id}",
                harm=f"{(step.heal_begin - step.inject_end) / 1e9:.1f} s without an acknowledgement",
                evidence=step.ops,
                steps=(step.id,),
                span_s=span_s(step.inject_end, step.heal_begin),
            )
