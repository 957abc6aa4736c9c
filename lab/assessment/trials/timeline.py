"""When the faults, the outages and the losses of one row took place."""

from collections.abc import Mapping

from checkers.summary import Cause
from lab.assessment.result import Span, Timeline
from lab.events.observed import observed_in
from lab.finished_runs.outcome import Outcome


def timeline_of(outcome: Outcome) -> Timeline | None:
    """Return the timeline of a run; None if the times of its faults were not kept."""
    faults = observed_in(outcome).faults
    spans = {name: fault.span for name, fault in faults.items() if fault.span}
    if not spans:
        return None
    zero = min(begin for begin, _ in spans.values())
    during = [span for fault in outcome.faults if fault.rpo and (span := fault.rpo.get("acked_during"))]
    lanes = (
        spans.values(),
        [fault.producers_span for fault in faults.values() if fault.producers_span],
        [fault.consumers_span for fault in faults.values() if fault.consumers_span],
        [*(span for cause in outcome.causes if (span := _lost_before_fault(cause, spans))), *during],
    )
    return Timeline(*(tuple((begin - zero, end - zero) for begin, end in lane) for lane in lanes))


def _lost_before_fault(cause: Cause, faults: Mapping[str, Span]) -> Span | None:
    if cause.age_s is None or not cause.faults or cause.faults[-1] not in faults:
        return None
    (newest_s, oldest_s), began = cause.age_s, faults[cause.faults[-1]][0]
    return began - oldest_s, began - newest_s
