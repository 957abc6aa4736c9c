"""Groups the failed runs of `lab search`, so that one bug is reproduced, minimized and reported once."""

import tomllib
from collections.abc import Sequence
from dataclasses import dataclass

from msgspec.structs import replace

from lab.batch.attempts import plan_digest
from lab.batch.real_search.examined_run import Category, Symptom
from lab.batch.real_search.search_runs import SearchRun
from lab.plan.plan import Plan
from lab.plan.planfile import build_plan
from nemesis.catalogue import kind_of


@dataclass(slots=True, eq=False)
class Group:
    """Failed runs that seem to show one defect: they have one symptom, and all had the kinds of faults of `plan`."""

    symptom: Symptom
    runs: list[SearchRun]  # `plan` comes from the first
    plan: Plan  # the smallest so far
    faults_at_first: int  # in the plan before it was shrunk
    is_smallest: bool = False  # all smaller plans were tried

    @property
    def fault_kinds(self) -> frozenset[str]:
        """The kinds of faults that are known to be enough for the failure."""
        return frozenset(kind_of(step.kind) for step in self.plan.fault)

    @property
    def has_posix_state(self) -> bool:
        """Whether it was found with a crash state that only POSIX allows."""
        return self.runs[0].outcome.has_posix_state

    def includes(self, other: Group) -> bool:
        """Return whether the other group seems to show the same defect. One with a state that only POSIX allows must
        not hide one without."""
        if self.symptom.is_accepted and other.symptom.is_accepted:
            return self.symptom.known_loss == other.symptom.known_loss
        is_alike = self.symptom == other.symptom and self.has_posix_state == other.has_posix_state
        return is_alike and self.fault_kinds <= other.fault_kinds

    def repetitions(self, runs: Sequence[SearchRun]) -> list[SearchRun]:
        """Return those of the runs that carried out this group's plan, apart from the one that found it."""
        digest = plan_digest(self.plan)
        others = (run for run in runs if run is not self.runs[0])
        return [run for run in others if run.plan == digest and run.is_repetition and run.outcome.ran]


def group_of(run: SearchRun, base: Plan) -> Group:
    """Return the group of one failed run. Its plan names the files that `base` names, not the run's copies."""
    assert run.outcome.symptom is not None
    plan = build_plan(tomllib.loads(run.outcome.schedule), f"the schedule of seed {run.seed}")
    cluster = replace(plan.cluster, system=base.cluster.system)
    load = replace(plan.load, workload=base.load.workload) if plan.load.has_workload_file else plan.load
    plan = replace(plan, cluster=cluster, load=load, files=base.files)
    return Group(run.outcome.symptom, [run], plan, faults_at_first=len(plan.fault))


def merged(groups: Sequence[Group]) -> list[Group]:
    """Return the groups, the worst first, after each has taken in those with its symptom and all its kinds of faults.

    Shrinking takes kinds of faults from a group's plan, after which it may take in more.
    """
    kept: list[Group] = []
    for group in sorted(groups, key=lambda group: len(group.fault_kinds)):
        alike = (other for other in kept if other.includes(group))
        if (other := next(alike, None)) is None:
            kept.append(group)
        else:
            other.runs += group.runs
    return sorted(kept, key=_urgency)


def _urgency(group: Group) -> tuple[bool, bool, int, float]:
    category = group.symptom.category
    return category is Category.STALL, group.has_posix_state, category.rank, group.runs[0].ended_s
