"""What a search does about known defects: it passes over accepted ones, and stops drawing a fault that keeps showing
one."""

from collections.abc import Collection, Sequence
from dataclasses import replace
from typing import Final

from lab.batch.real_search.search_runs import SearchRun
from lab.errors import PlanError
from lab.generator.admin_operations import is_operation
from lab.generator.search_plans import DAMAGING
from lab.generator.tolerated_faults import Envelope
from lab.plans.plan import Plan
from lab.plans.synonyms import nearest
from lab.systems.registry import known_losses_of, tested_product

LEAST_RUNS: Final = 2
LEAST_SHARE: Final = 0.6
"""A fault keeps showing a defect that came in at least so many runs, and in this share of the runs with the fault."""


def acceptance_remarks(accepted: Collection[str], plan: Plan) -> list[str]:
    """Return a sentence for each id of --accept that can have no effect. Raises PlanError for an unknown one."""
    defects = {defect.id: defect for defect in known_losses_of(tested_product(plan).server_system(plan))}
    for name in accepted:
        if name not in defects:
            hint = nearest(name, list(defects)) if defects else ""
            raise PlanError(f"--accept: this system has no known defect {name!r}{hint}")
    unrecognized = [name for name in accepted if defects[name].evidence is None]
    return [f"--accept {name} has no effect: the lab cannot tell this defect from others" for name in unrecognized]


def dropped_faults(runs: Sequence[SearchRun]) -> dict[str, str]:
    """Return the kinds of faults and the operations that keep showing a known defect, each with the defect's id.

    Crashes at file operations do not count, since the search tries each kind of those only once anyway.
    """
    dropped: dict[str, str] = {}
    evidence_runs: list[SearchRun] = []
    for run in runs:
        if run.is_repetition or run.outcome.file_operations or any(kind in dropped for kind in _faults_of(run)):
            continue
        evidence_runs.append(run)
        for defect in run.outcome.known_losses:
            if fault := _likely_trigger(defect, evidence_runs):
                dropped[fault] = defect
                evidence_runs = [other for other in evidence_runs if fault not in _faults_of(other)]
    return dropped


def without_faults(envelope: Envelope, dropped: Collection[str]) -> Envelope:
    """Return the faults that a search may draw (`envelope`) without the `dropped` ones; unchanged if none would be
    left."""
    smaller = replace(
        envelope,
        reach={kind: reach for kind, reach in envelope.reach.items() if kind not in dropped},
        operations=tuple(operation for operation in envelope.operations if operation.name not in dropped),
    )
    return smaller if smaller.kinds else envelope


def _faults_of(run: SearchRun) -> set[str]:
    """Return the names of a run's operator actions, such as a rolling restart, and the kinds of its proven faults."""
    return {*run.operations, *(kind for kind in run.outcome.proven if not is_operation(kind))}


def _likely_trigger(defect: str, runs: Sequence[SearchRun]) -> str:
    """Return the kind of fault that most likely triggers a known defect; empty if the runs point to none.

    It must occur in all runs with the defect, and at least `LEAST_SHARE` of its runs must have the defect. The rarest
    such fault wins. Ties go to operator actions and then to damaging faults, since plain faults accompany those.
    """
    defect_runs = [run for run in runs if defect in run.outcome.known_losses]
    if len(defect_runs) < LEAST_RUNS:
        return ""
    common = set.intersection(*map(_faults_of, defect_runs))
    run_counts = {fault: sum(fault in _faults_of(run) for run in runs) for fault in sorted(common)}
    suspects = [fault for fault, count in run_counts.items() if len(defect_runs) >= LEAST_SHARE * count]
    operations = defect_runs[0].operations
    return min(
        suspects, key=lambda fault: (run_counts[fault], fault not in operations, fault not in DAMAGING), default=""
    )
