"""The extra runs in which `lab assess` measures a downtime again. Where possible, one run repeats the fault."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, Final

from checkers.results.fault_row import parse_fault_rows
from lab.advice.assessment.cluster_variant import Variant
from lab.advice.assessment.trials.shared_clusters import can_follow_others, examine_shared_run, extract_part
from lab.advice.events.event import Event
from lab.advice.events.evidence import Proof
from lab.advice.events.observed import observed_in
from lab.apps.fault_steps.faults import Step
from lab.apps.fault_steps.target import Target
from lab.apps.fault_steps.timers import delayed_steps, phase_delay_s
from lab.stages.results.outcome import Outcome

REPEATED: Final = "_repeated"
"""Follows the event in the name of a plan that has its fault several times."""


@dataclass(frozen=True, slots=True)
class SampleRun:
    """A run after the first ones of a row. `number` counts these runs from 1, and each fault gives one sample."""

    number: int
    faults: int = 1

    @property
    def name(self) -> str:
        """The name that tells this sampling run from the others of its event, in its key and its plan file."""
        return f"samples-{self.number}x{self.faults}"

    def event(self, original: Event) -> Event:
        """Return the `original` event with the faults of this sampling run. A repeated fault also changes its name."""
        name = original.name if self.faults == 1 else original.name + REPEATED
        return replace(original, name=name, faults=partial(self._fault_steps, original))

    def _fault_steps(self, original: Event, target: Target) -> list[Step]:
        """Return the faults of this sampling run: the event's fault once for each sample, each after the recovery from
        the one before. Each has another delay, so that it meets the servers' timers in another phase."""
        original_steps = original.faults(target)
        if self.faults == 1:
            return delayed_steps(original_steps, phase_delay_s(target, self.number))
        steps: list[Step] = []
        for index in range(self.faults):
            (step,) = delayed_steps(original_steps, phase_delay_s(target, self.number + index))
            waits = {"after": steps[-1]["id"], "await_recovery": True} if steps else {}
            steps.append(step | {"id": f"{step['id']}-{index + 1}"} | waits)
        return steps


def can_repeat_in_one_run(event: Event, variant: Variant) -> bool:
    """Return whether the event leaves the cluster as it was, so that its fault can come again."""
    has_lasting_state = variant.needs_backlog or bool(variant.plan.cluster.node_values)
    return not has_lasting_state and can_follow_others(event, variant)


def examine_repeated_run(outcome: Outcome, verdict: Mapping[str, Any], evidence: Sequence[Proof]) -> Outcome:
    """Return the outcome of a run that had its fault several times, with a separate outcome for each time stored in it.

    `verdict` is the content of its verdict.json. `evidence` says what each fault must show to prove that it put
    messages at risk.
    """
    own_ids = {fault.id: fault.id.rpartition("-")[0] for fault in parse_fault_rows(verdict["faults"])}
    return examine_shared_run(outcome, verdict, own_ids, dict.fromkeys(own_ids, evidence))


def extract_samples(repeated: Outcome) -> list[Outcome]:
    """Return an outcome for each fault of a run that had its fault several times, so that each counts as a measurement
    of the downtime. A fault counts only if it began on a recovered cluster and provably put messages at risk."""
    parts = (extract_part(fault_id, repeated) for fault_id in observed_in(repeated).faults)
    return [part for part in parts if part is not None]
