"""The runs that take further samples of an event's downtime. Where the cluster allows it, one run takes several."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, Final

from lab.assessment.cluster_variant import Variant
from lab.assessment.trials.shared_clusters import can_follow_others, part_for, with_parts
from lab.events import Event, Step, Target
from lab.events.evidence import Proof
from lab.events.observed import observed_in
from lab.events.timers import delayed_steps, phase_delay_s
from lab.finished_runs.outcome import Outcome

REPEATED: Final = "_repeated"
"""Follows the event in the name of a plan that has its fault several times."""


@dataclass(frozen=True, slots=True)
class SampleRun:
    """A run after the first ones of a row. `number` counts these runs from 1, and each fault gives one sample."""

    number: int
    faults: int = 1

    @property
    def name(self) -> str:
        """Tells its cell and its plan file from the others of the row."""
        return f"samples-{self.number}x{self.faults}"

    def event(self, original: Event) -> Event:
        """Return the event with the faults of this run."""
        name = original.name if self.faults == 1 else original.name + REPEATED
        return replace(original, name=name, faults=partial(self._steps, original))

    def _steps(self, original: Event, target: Target) -> list[Step]:
        own = original.faults(target)
        if self.faults == 1:
            return delayed_steps(own, phase_delay_s(target, self.number))
        steps: list[Step] = []
        for index in range(self.faults):
            (step,) = delayed_steps(own, phase_delay_s(target, self.number + index))
            waits = {"after": steps[-1]["id"], "await_recovery": True} if steps else {}
            steps.append(step | {"id": f"{step['id']}-{index + 1}"} | waits)
        return steps


def can_repeat_in_one_run(event: Event, variant: Variant) -> bool:
    """Return whether the event leaves the cluster as it was, so that its fault can come again."""
    has_lasting_state = variant.needs_backlog or bool(variant.plan.cluster.node_values)
    return not has_lasting_state and can_follow_others(event, variant)


def with_samples(outcome: Outcome, verdict: Mapping[str, Any], evidence: Sequence[Proof]) -> Outcome:
    """Return the examined outcome of a run with a repeated fault. `verdict` is the content of its verdict.json."""
    own_ids = {fault["id"]: fault["id"].rpartition("-")[0] for fault in verdict["faults"]}
    return with_parts(outcome, verdict, own_ids, dict.fromkeys(own_ids, evidence))


def samples_in(repeated: Outcome) -> list[Outcome]:
    """Return an outcome for each fault of such a run that began on a recovered cluster and has all its proofs."""
    parts = (part_for(fault_id, repeated) for fault_id in observed_in(repeated).faults)
    return [part for part in parts if part is not None]
