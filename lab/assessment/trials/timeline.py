"""When the faults, the outages and the losses of one row took place."""

from collections.abc import Iterator, Mapping
from typing import Any

from checkers.summary import Cause
from lab.assessment.events.observed import observed_in
from lab.assessment.result import Span, Timeline
from lab.stored.outcome import Outcome


def timeline_of(outcome: Outcome) -> Timeline | None:
    """Return the timeline of a run; None if the times of its faults were not kept."""
    faults = observed_in(outcome).faults
    spans = {name: fault.span for name, fault in faults.items() if fault.span}
    if not spans:
        return None
    zero = min(begin for begin, _ in spans.values())
    losses = {fault.id: fault.rpo for fault in outcome.faults if fault.rpo}
    lanes = (
        spans.values(),
        [fault.producers_span for fault in faults.values() if fault.producers_span],
        [fault.consumers_span for fault in faults.values() if fault.consumers_span],
        [span for cause in outcome.causes for span in _lost_spans(cause, spans, losses)],
    )
    return Timeline(*(tuple((begin - zero, end - zero) for begin, end in lane) for lane in lanes))


def _lost_spans(cause: Cause, faults: Mapping[str, Span], losses: Mapping[str, Mapping[str, Any]]) -> Iterator[Span]:
    if cause.age_s is None or not cause.faults or cause.faults[-1] not in faults:
        return
    (newest_s, oldest_s), began = cause.age_s, faults[cause.faults[-1]][0]
    yield began - oldest_s, began - newest_s
    for name in cause.faults:
        if during := losses.get(name, {}).get("acked_during"):
            yield during[0], during[1]
