"""Replaces a downtime that other runs have distorted by that of a run which had the machine to itself."""

from dataclasses import replace
from typing import Final

import msgspec

from checkers.reasons import SentenceKind, texts_of
from lab.assessment.events.observed import observed_in
from lab.assessment.result import INVALID, VALID
from lab.batch.suite_cells import CellRun
from lab.stored.outcome import RECOVERY, Outcome

_OF_DOWNTIME: Final = ("lasted_s", "reaction", "producers", "consumers", "processor_wait")
"""The fields of an observed fault that say how long clients stood still."""


def is_distorted(run: CellRun) -> bool:
    """Return whether a node had no CPU for a notable part of an outage, in a run beside others."""
    return run.had_company and any(fault.processor_wait for fault in observed_in(run.outcome).faults.values())


def with_downtimes_of(alone: Outcome, distorted: Outcome) -> Outcome | None:
    """Return the distorted outcome, with its verdict and its losses, and with the downtimes of the other. None if that
    has no result, or if clients were never served again, which no wait for a CPU explains."""
    is_endless = any(down and down[1] is None for down in (distorted.rto_s, distorted.consumer_rto_s))
    if is_endless or alone.verdict not in (VALID, INVALID):
        return None
    again = msgspec.to_builtins(observed_in(alone).faults)
    faults = {
        name: fault | {key: value for key, value in again.get(name, {}).items() if key in _OF_DOWNTIME}
        for name, fault in distorted.examined["faults"].items()
    }
    return replace(
        distorted,
        rto_s=alone.rto_s,
        consumer_rto_s=alone.consumer_rto_s,
        why=texts_of([each for each in distorted.sentences if each.kind is not SentenceKind.CPU_WAIT]),
        records=(alone.check(RECOVERY), *(each for each in distorted.records if each.checker != RECOVERY)),
        examined=distorted.examined | {"faults": faults},
    )
