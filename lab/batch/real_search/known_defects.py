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
from lab.systems.registry import known_losses_of, product_of

MIN_RUNS_WITH_DEFECT: Final = 2
MIN_DEFECT_SHARE: Final = 0.6
"""A fault keeps showing a defect that came in at least so many runs, and in this share of the runs with the fault."""


def acceptance_remarks(accepted: Collection[str], plan: Plan) -> list[str]:
    """Return a warning for each defect in --accept that the lab cannot recognize in a run.

    Raises PlanError if an id names no known defect of the plan's system.
    """
    defects = {defect.id: defect for defect in known_losses_of(product_of(plan).server_system(plan))}
    for name in accepted:
        if name not in defects:
            hint = nearest(name, list(defects)) if defects else ""
            raise PlanError(f"--accept: this system has no known defect {name!r}{hint}")
    unrecognized = [name for name in accepted if defects[name].evidence is None]
    return [f"--accept {name} has no effect: the lab cannot tell this defect from others" for name in unrecognized]


def dropped_faults(runs: Sequence[SearchRun]) -> dict[str, str]:
    """Return {fault kind: defect id} for the faults that trigger a known defect, which the search then stops using.

    The runs are examined in order. Once a trigger is found, later runs with that fault are ignored, so that their other
    faults are not blamed too. A run's `known_losses` are the known defects that it has shown.
    """
    triggers: dict[str, str] = {}
    runs_so_far: list[SearchRun] = []
    for run in filter(_counts_as_evidence, runs):  # no repeated runs, and no crashes at file operations
        if _faults_of(run).isdisjoint(triggers):
            runs_so_far.append(run)
            triggers |= _new_triggers(defects=run.outcome.known_losses, runs=runs_so_far, known_triggers=triggers)
    return triggers


def _counts_as_evidence(run: SearchRun) -> bool:
    """Return whether a run helps to tell which fault triggers a defect.

    Repetitions of a run do not. Neither do crashes at file operations, since each kind of those is tried only once.
    """
    return not (run.is_repetition or run.outcome.file_operations)


def _new_triggers(defects: Sequence[str], runs: Sequence[SearchRun], known_triggers: Collection[str]) -> dict[str, str]:
    """Return {fault kind: defect id} with the likely trigger of each defect, where the runs point to one.

    A run that contains an already found trigger is ignored, since that trigger explains it.
    """
    triggers: dict[str, str] = {}
    for defect in defects:
        unexplained_runs = [run for run in runs if _faults_of(run).isdisjoint({*known_triggers, *triggers})]
        if fault := _likely_trigger(defect, unexplained_runs):
            triggers[fault] = defect
    return triggers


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
    """Return the kind of fault that most likely triggers a known defect; "" if the runs point to none.

    A suspect is a fault that occurs in every run with the defect. The rarest suspect is the likeliest, since it has the
    fewest runs without the defect.
    """
    defect_runs = [run for run in runs if defect in run.outcome.known_losses]
    if len(defect_runs) < MIN_RUNS_WITH_DEFECT:
        return ""
    run_count_by_suspect = _suspected_faults(defect_runs, runs)
    return _rarest_fault(run_count_by_suspect, operator_actions=defect_runs[0].operations)  # operator actions win ties


def _suspected_faults(defect_runs: Sequence[SearchRun], all_runs: Sequence[SearchRun]) -> dict[str, int]:
    """Return the faults that occur in every run with a defect, each with its total number of runs.

    The runs with the defect must make up at least `MIN_DEFECT_SHARE` of that total.
    """
    common = set.intersection(*map(_faults_of, defect_runs))
    totals = {fault: sum(fault in _faults_of(run) for run in all_runs) for fault in sorted(common)}
    return {fault: total for fault, total in totals.items() if len(defect_runs) >= MIN_DEFECT_SHARE * total}


def _rarest_fault(run_counts: dict[str, int], operator_actions: Collection[str]) -> str:
    """Return the fault with the fewest runs; "" if there is none.

    In a tie, an operator action wins, and next a fault that damages a store or a disk (`DAMAGING`).
    """
    fewest = min(run_counts.values(), default=0)
    tied = [fault for fault, count in run_counts.items() if count == fewest]
    return max(tied, key=lambda fault: (fault in operator_actions, fault in DAMAGING), default="")
