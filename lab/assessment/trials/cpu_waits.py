"""Replaces a downtime that other runs have distorted by that of a run which had the machine to itself."""

from dataclasses import replace

import msgspec

from checkers.reasons import SentenceKind, texts_of
from lab.assessment.result import INVALID, VALID
from lab.batch.suite_cells import CellRun
from lab.events.observed import ObservedFault, observed_in
from lab.stored.outcome import RECOVERY, Outcome


def is_distorted(run: CellRun) -> bool:
    """Return whether a node had no CPU for a notable part of an outage, in a run beside others. An outage that
    lasted until the healing does not count, since no repetition could replace it by a shorter one."""
    delayed = (fault for fault in observed_in(run.outcome).faults.values() if fault.processor_wait)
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
    """Return the distorted outcome, with its verdict and its losses, and with the downtimes of the other. None if that
    has no result, or would hide that clients were served again never, or only after the healing."""
    is_endless = any(down and down[1] is None for down in (distorted.rto_s, distorted.consumer_rto_s))
    if is_endless or alone.verdict not in (VALID, INVALID) or lacks_stall_of(distorted, alone):
        return None
    again = observed_in(alone).faults
    faults = {name: _timed_as(again.get(name, fault), fault) for name, fault in observed_in(distorted).faults.items()}
    return replace(
        distorted,
        rto_s=alone.rto_s,
        consumer_rto_s=alone.consumer_rto_s,
        why=texts_of([each for each in distorted.sentences if each.kind is not SentenceKind.CPU_WAIT]),
        records=(alone.check(RECOVERY), *(each for each in distorted.records if each.checker != RECOVERY)),
        examined=distorted.examined | {"faults": msgspec.to_builtins(faults)},
    )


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
