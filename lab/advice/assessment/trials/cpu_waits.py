"""For `lab assess`: corrects a downtime that parallel runs have lengthened by making its nodes wait for a CPU.

The part of a downtime that such waits do not explain always counts.
"""

from collections.abc import Sequence
from dataclasses import replace

import msgspec

from checkers.results.reasons import SentenceKind, texts_of
from checkers.results.summary import Interval
from lab.advice.assessment.event_result import INVALID, VALID, Span
from lab.advice.assessment.trials.downtimes import longest_interval, unexplained_gap_s
from lab.advice.events.observed import ObservedFault, observed_in
from lab.batch.suite_cells import CellRun
from lab.stages.results.outcome import RECOVERY, Outcome


def is_distorted(run: CellRun) -> bool:
    """Return whether other runs on the machine have lengthened the downtime of this run, because one of its nodes had
    no CPU for a notable part of an outage.

    An outage that lasted until the lab ended the fault does not count, since no repetition could replace it by a
    shorter one. Nor does one from which the cluster never recovered.
    """
    observed = observed_in(run.outcome)
    if observed.never_recovered:
        return False
    delayed = (fault for fault in observed.faults.values() if fault.processor_wait)
    return run.had_company and any(fault.roll or not fault.producers_waited for fault in delayed)


def stalls_only_in_first(first: Outcome, second: Outcome) -> bool:
    """Return whether producers or consumers waited for the end of some fault in the `first` run of an event, but not in
    the `second`. Rolling restarts do not count."""
    second_faults = observed_in(second).faults
    for name, fault in observed_in(first).faults.items():
        other = second_faults.get(name)
        if other is None or fault.roll:
            continue
        if fault.producers_waited and not other.producers_waited:
            return True
        if fault.consumers_waited and not other.consumers_waited:
            return True
    return False


def correct_downtimes(alone: Outcome, distorted: Outcome) -> Outcome | None:
    """Return the outcome `distorted`, in which nodes waited for a CPU, with the downtimes of `alone`, a repetition of
    that run with the machine to itself.

    The verdict and the losses stay, and so does a downtime that is longer even without the waits. Return None if the
    repetition has no result, or would hide that clients were never served again, or only after the fault had ended.
    """
    is_endless = any(down and down[1] is None for down in (distorted.rto_s, distorted.consumer_rto_s))
    if is_endless or alone.verdict not in (VALID, INVALID) or stalls_only_in_first(distorted, alone):
        return None
    repeated_faults = observed_in(alone).faults
    faults = {
        name: _copy_timing(repeated_faults.get(name, fault), fault)
        for name, fault in observed_in(distorted).faults.items()
    }
    without_waits = subtract_cpu_waits(distorted)
    return replace(
        without_waits,
        rto_s=longest_interval(alone.rto_s, without_waits.rto_s),
        consumer_rto_s=longest_interval(alone.consumer_rto_s, without_waits.consumer_rto_s),
        examined=distorted.examined | {"faults": msgspec.to_builtins(faults)},
    )


def subtract_cpu_waits(distorted: Outcome) -> Outcome:
    """Return the outcome of a run with the downtimes that remain if no node had waited for a CPU, and without the
    sentences about those waits."""
    faults = observed_in(distorted).faults
    producer_outages = [(fault.producers_span, _cpu_wait_s(fault)) for fault in faults.values()]
    consumer_outages = [(fault.consumers_span, _cpu_wait_s(fault)) for fault in faults.values()]
    without_waits = {name: msgspec.structs.replace(fault, processor_wait=None) for name, fault in faults.items()}
    sentences = [sentence for sentence in distorted.sentences if sentence.kind is not SentenceKind.CPU_WAIT]
    has_other_gap = unexplained_gap_s(distorted) > 0  # else the longest gap is the outage, including the waits
    return replace(
        distorted,
        rto_s=_downtime_minus_waits(distorted.rto_s, producer_outages),
        consumer_rto_s=_downtime_minus_waits(distorted.consumer_rto_s, consumer_outages),
        why=texts_of(sentences),
        records=tuple(record for record in distorted.records if has_other_gap or record.checker != RECOVERY),
        examined=distorted.examined | {"faults": msgspec.to_builtins(without_waits)},
    )


def _cpu_wait_s(fault: ObservedFault) -> float:
    """Return how long a node waited for a CPU during the outage of a fault; 0 if none did."""
    return float((fault.processor_wait or {}).get("s", 0.0))


def _downtime_minus_waits(longest: Interval | None, outages: Sequence[tuple[Span | None, float]]) -> Interval | None:
    """Return the bounds of a run's `longest` downtime after subtracting the longest time that a node waited for a CPU.

    `outages` has, for each fault, the begin and end of its outage and the seconds of its wait. A wait explains only the
    outage of its own fault, so the result is never shorter than any outage minus its own wait.
    """
    if longest is None:
        return None
    lower_s, upper_s = longest
    longest_wait_s = max((wait_s for _, wait_s in outages), default=0.0)
    remainders_s = [span[1] - span[0] - wait_s for span, wait_s in outages if span]
    floor_s = min(max([0.0, *remainders_s]), lower_s)
    new_upper_s = None if upper_s is None else max(upper_s - longest_wait_s, floor_s)
    return max(lower_s - longest_wait_s, floor_s), new_upper_s


def _copy_timing(alone: ObservedFault, distorted: ObservedFault) -> ObservedFault:
    """Return the fault `distorted`, during which a node waited for a CPU, with the length and the outages of `alone`,
    the same fault in a repetition with the machine to itself. Its times are shifted to begin with `distorted`."""
    shift_s = distorted.span[0] - alone.span[0] if distorted.span and alone.span else 0.0

    def shifted(span: tuple[float, float] | None) -> tuple[float, float] | None:
        """Return a span of the repetition on the clock of the distorted run."""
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
