"""Corrects a downtime that other runs have distorted. The part that waits for a CPU do not explain always counts."""

from collections.abc import Sequence
from dataclasses import replace

import msgspec

from checkers.reasons import SentenceKind, texts_of
from checkers.summary import Interval
from lab.assessment.result import INVALID, VALID, Span
from lab.assessment.trials.standstills import longest_interval, unexplained_gap_s
from lab.batch.suite_cells import CellRun
from lab.events.observed import ObservedFault, observed_in
from lab.finished_runs.outcome import RECOVERY, Outcome


def is_distorted(run: CellRun) -> bool:
    """Return whether a node had no CPU for a notable part of an outage, in a run beside others. An outage that
    lasted until the healing does not count, since no repetition could replace it by a shorter one. Nor does one
    from which the cluster never recovered."""
    observed = observed_in(run.outcome)
    if observed.never_recovered:
        return False
    delayed = (fault for fault in observed.faults.values() if fault.processor_wait)
    return run.had_company and any(fault.roll or not fault.producers_waited for fault in delayed)


def lacks_stall_of(distorted: Outcome, alone: Outcome) -> bool:
    """Return whether clients waited for the healing of a fault only in the distorted run."""
    first, again = observed_in(distorted).faults, observed_in(alone).faults
    return any(
        (fault.producers_waited and not again[name].producers_waited)
        or (fault.consumers_waited and not again[name].consumers_waited)
        for name, fault in first.items()
        if name in again and not fault.roll
    )


def with_downtimes_of(alone: Outcome, distorted: Outcome) -> Outcome | None:
    """Return the distorted outcome, with its verdict and its losses, and with the downtimes of the other, unless
    the waits leave more of its own unexplained. None if the other has no result, or would hide that clients were served
    again never, or only after the healing."""
    is_endless = any(down and down[1] is None for down in (distorted.rto_s, distorted.consumer_rto_s))
    if is_endless or alone.verdict not in (VALID, INVALID) or lacks_stall_of(distorted, alone):
        return None
    again = observed_in(alone).faults
    faults = {name: _timed_as(again.get(name, fault), fault) for name, fault in observed_in(distorted).faults.items()}
    unexplained = without_processor_waits(distorted)
    return replace(
        unexplained,
        rto_s=longest_interval(alone.rto_s, unexplained.rto_s),
        consumer_rto_s=longest_interval(alone.consumer_rto_s, unexplained.consumer_rto_s),
        examined=distorted.examined | {"faults": msgspec.to_builtins(faults)},
    )


def without_processor_waits(distorted: Outcome) -> Outcome:
    """Return the outcome with the downtimes that remain if no node had waited for a CPU."""
    faults = observed_in(distorted).faults
    of_producers = [(fault.producers_span, _waited_s(fault)) for fault in faults.values()]
    of_consumers = [(fault.consumers_span, _waited_s(fault)) for fault in faults.values()]
    without_waits = {name: msgspec.structs.replace(fault, processor_wait=None) for name, fault in faults.items()}
    has_other_gap = unexplained_gap_s(distorted) > 0  # else the longest gap is the outage, including the waits
    return replace(
        distorted,
        rto_s=_unexplained(distorted.rto_s, of_producers),
        consumer_rto_s=_unexplained(distorted.consumer_rto_s, of_consumers),
        why=texts_of([each for each in distorted.sentences if each.kind is not SentenceKind.CPU_WAIT]),
        records=tuple(each for each in distorted.records if has_other_gap or each.checker != RECOVERY),
        examined=distorted.examined | {"faults": msgspec.to_builtins(without_waits)},
    )


def _waited_s(fault: ObservedFault) -> float:
    return float((fault.processor_wait or {}).get("s", 0.0))


def _unexplained(longest: Interval | None, outages: Sequence[tuple[Span | None, float]]) -> Interval | None:
    """Return the longest downtime without the waits. `outages` has the span and the wait of each fault, since a wait
    explains only the outage of its own fault."""
    if longest is None:
        return None
    lower, upper = longest
    waited_s = max((waited_s for _, waited_s in outages), default=0.0)
    certain_s = max([0.0, *(span[1] - span[0] - own_s for span, own_s in outages if span)])
    least_s = min(certain_s, lower)
    return max(lower - waited_s, least_s), None if upper is None else max(upper - waited_s, least_s)


def _timed_as(alone: ObservedFault, distorted: ObservedFault) -> ObservedFault:
    """Return the fault with the length and the outages of its repetition, counted from its own beginning."""
    shift_s = distorted.span[0] - alone.span[0] if distorted.span and alone.span else 0.0

    def shifted(span: tuple[float, float] | None) -> tuple[float, float] | None:
        return span and (span[0] + shift_s, span[1] + shift_s)

    return msgspec.structs.replace(
        distorted,
        lasted_s=alone.lasted_s,
        reaction=alone.reaction,
        producers=alone.producers,
        consumers=alone.consumers,
        processor_wait=alone.processor_wait,
        span=shifted(alone.span),
        producers_span=shifted(alone.producers_span),
        consumers_span=shifted(alone.consumers_span),
    )
