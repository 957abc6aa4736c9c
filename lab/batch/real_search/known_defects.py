"""Keeps `lab search` from finding the same known broker bugs again and again.

It avoids or passes over those that --accept names, and stops drawing a fault that keeps showing one.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

from checkers.text.formatting import listed
from lab.batch.real_search.search_runs import SearchRun
from lab.errors import PlanError
from lab.plan.plan import Plan
from lab.plan.planfile import value_text
from lab.plan.schedules.admin_operations import is_operation
from lab.plan.schedules.search_plans import DAMAGING
from lab.plan.schedules.tolerated_faults import Envelope
from lab.plan.synonyms import nearest
from lab.systems.interface.known_losses import Avoidance, KnownLoss
from lab.systems.interface.versions import version_numbers
from lab.systems.registry import driver_of, known_losses_of

ALL_KNOWN: Final = "known"
"""The value of --accept that stands for all known defects of the release."""
MIN_RUNS_WITH_DEFECT: Final = 2
MIN_DEFECT_SHARE: Final = 0.6
"""A fault keeps showing a defect that came in at least so many runs, and in this share of the runs with the fault."""


def accepted_defects(names: Collection[str], plan: Plan) -> list[KnownLoss]:
    """Return the defects that the values of --accept name for a checked plan, sorted by their ids.

    Raises PlanError if a value names no known defect of the plan's system.
    """
    defects = {defect.id: defect for defect in known_losses_of(driver_of(plan).server_system(plan))}
    ids = set(names) - {ALL_KNOWN}
    if unknown := sorted(ids - defects.keys()):
        hint = nearest(unknown[0], [*defects, ALL_KNOWN]) if defects else ""
        raise PlanError(f"--accept: this system has no known defect {unknown[0]!r}{hint}")
    if ALL_KNOWN in names:
        ids |= {defect.id for defect in defects.values() if defect.evidence and _is_of_release(defect, plan)}
    return [defects[name] for name in sorted(ids)]


def _is_of_release(defect: KnownLoss, plan: Plan) -> bool:
    """Return whether the plan's release has a defect. One that a build brings back must stay a finding, so a build
    counts as its release, and one without a version as newer than all fixes."""
    driver = driver_of(plan)
    version = driver.version(plan)
    is_affected = version in defect.affects if version_numbers(version) else not defect.affects.last
    mode = driver.mode(plan)
    return is_affected and defect.fits_mode(mode.name if mode else "")


def acceptance_remarks(names: Collection[str], accepted: Sequence[KnownLoss]) -> Iterator[str]:
    """Yield which defects `ALL_KNOWN` stands for, and a warning for each that the lab cannot recognize in a run."""
    if ALL_KNOWN in names:
        yield f"accepting {', '.join(defect.id for defect in accepted) or 'nothing: the release has no known defect'}"
    for defect in accepted:
        if defect.evidence is None:
            yield f"--accept {defect.id} has no effect: the lab cannot tell this defect from others"


def with_avoidances(
    tables: Mapping[str, Any], accepted: Sequence[KnownLoss], envelope: Envelope
) -> tuple[Mapping[str, Any], list[str]]:
    """Return the tables of a plan with the keys that avoid accepted defects, and a sentence about each such key.

    What the user has set stays, and so does a key that matters to no fault of the search (`envelope`).
    """
    faults = set(envelope.reach).union(*(operation.kinds for operation in envelope.operations))
    ids_by_avoidance: dict[Avoidance, list[str]] = {}
    for defect in accepted:
        avoidance = defect.avoided_by
        if avoidance and avoidance.fault in faults and avoidance.key not in tables.get(avoidance.table, {}):
            ids_by_avoidance.setdefault(avoidance, []).append(defect.id)
    sentences = []
    for avoidance, ids in ids_by_avoidance.items():
        tables = {**tables, avoidance.table: {**tables.get(avoidance.table, {}), avoidance.key: avoidance.value}}
        assignment = f"{avoidance.table}.{avoidance.key} = {value_text(avoidance.value)}"
        sentences.append(f"The runs have `{assignment}`, which avoids the accepted {listed(ids)}.")
    return tables, sentences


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
