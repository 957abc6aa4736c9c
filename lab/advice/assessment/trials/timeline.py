"""For `lab assess`: computes when the faults, the outages and the losses of one failure scenario took place."""

from collections.abc import Iterable, Mapping

from checkers.results.summary import Cause
from lab.advice.assessment.event_result import Span, Timeline
from lab.advice.events.observed import observed_in
from lab.stages.results.outcome import Outcome


def build_timeline(outcome: Outcome) -> Timeline | None:
    """Return when the faults, the outages and the losses of a run took place, in seconds from its first fault. Return
    None if the times of its faults were not kept."""
    faults = observed_in(outcome).faults
    fault_spans = {name: fault.span for name, fault in faults.items() if fault.span}
    if not fault_spans:
        return None
    first_fault_s = min(begin for begin, _ in fault_spans.values())

    def from_first_fault(spans: Iterable[Span | None]) -> tuple[Span, ...]:
        """Return the spans that are known, counted from the beginning of the first fault."""
        return tuple((begin - first_fault_s, end - first_fault_s) for begin, end in filter(None, spans))

    lost_before = [_lost_before_fault(cause, fault_spans) for cause in outcome.causes]
    lost_during = [fault.rpo.get("acked_during") for fault in outcome.faults if fault.rpo]
    return Timeline(
        faults=from_first_fault(fault_spans.values()),
        producers_down=from_first_fault(fault.producers_span for fault in faults.values()),
        consumers_down=from_first_fault(fault.consumers_span for fault in faults.values()),
        lost=from_first_fault([*lost_before, *lost_during]),
    )


def _lost_before_fault(cause: Cause, fault_spans: Mapping[str, Span]) -> Span | None:
    """Return when the messages that one cause has lost were acknowledged, from their ages at the beginning of its last
    fault. Return None if those ages or that fault are not known."""
    if cause.age_s is None or not cause.faults or cause.faults[-1] not in fault_spans:
        return None
    newest_s, oldest_s = cause.age_s
    began_s, _ = fault_spans[cause.faults[-1]]
    return began_s - oldest_s, began_s - newest_s
