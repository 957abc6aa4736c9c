"""Counts the fault scenarios, workloads and checks that `lab search` has covered. Only runs with a verdict count."""

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

import msgspec

from checkers.declarations.check_names import NAMES, CheckCode
from lab.batch.real_search.search_runs import SearchRun
from lab.plan.schedules.situations.catalogue import SITUATIONS

_CHECKS_OF_OTHER_RUNS: Final = (
    CheckCode.INVARIANTS_HOLD,
    CheckCode.SET_KEEPS_ELEMENTS,
    CheckCode.SET_ELEMENTS_STAY,
    CheckCode.REGISTERS_LINEARIZABLE,
    CheckCode.MONITORING_NOTICES,
    CheckCode.PROGRAMS_GO_ON,
)
"""These judge simulations, imported histories or the user's own programs, so a search on servers does not lack them."""


@dataclass(frozen=True, slots=True)
class Scope:
    """What a search may draw. Each situation and workload has the reason why it is left out, or an empty text."""

    situations: Mapping[str, str] = field(default_factory=dict)
    workloads: Mapping[str, str] = field(default_factory=dict)
    why_no_consumers: str = ""
    drops_faults: bool = False  # it stops drawing those that keep showing a known defect


class SituationCoverage(msgspec.Struct, frozen=True, kw_only=True):
    """In how many `runs` a situation occurred, and how many `aimed` at it. It may also occur by chance."""

    id: str
    title: str
    runs: int
    aimed: int
    left_out: str  # why the search does not aim at it


class WorkloadCoverage(msgspec.Struct, frozen=True, kw_only=True):
    """The runs of one workload."""

    name: str
    runs: int
    with_consumers: int
    with_retries: int
    left_out: str  # why the search does not draw it


def situation_counts(runs: Sequence[SearchRun]) -> Counter[str]:
    """Count for each fault scenario (situation) the runs in which it occurred. Runs without a verdict are left out."""
    counts: Counter[str] = Counter()
    for run in runs:
        if run.outcome.is_decided:
            counts.update(run.outcome.situations)
    return counts


def check_counts(runs: Sequence[SearchRun]) -> dict[str, int]:
    """Count for each check, by its name, the runs in which it ran. The result is empty if no run lists its checks."""
    counts = Counter(name for run in runs if run.outcome.is_decided for name in run.outcome.checks)
    never = {name: 0 for code, name in NAMES.items() if code not in _CHECKS_OF_OTHER_RUNS}
    return {**never, **counts} if counts else {}


def situation_coverage(scope: Scope, runs: Sequence[SearchRun]) -> tuple[SituationCoverage, ...]:
    """Return for each known fault scenario (situation) in how many runs of a random search it occurred, and how many
    runs aimed at it. `scope` has the reason why the search leaves a scenario out, or "" if it does not."""
    counts = situation_counts(runs)
    return tuple(
        SituationCoverage(
            id=situation.id,
            title=situation.title,
            runs=counts[situation.id],
            aimed=sum(situation.id in run.choice.situations for run in runs),
            left_out=scope.situations.get(situation.id, "the plan runs as written"),
        )
        for situation in SITUATIONS
    )


def workload_coverage(scope: Scope, runs: Sequence[SearchRun]) -> tuple[WorkloadCoverage, ...]:
    """Count for each workload the runs of a random search that used it and reached a verdict. `scope.workloads` maps
    each workload to the reason why the search leaves it out, or to "" if it does not."""
    entries = []
    for workload, left_out in scope.workloads.items():
        choices = [run.choice for run in runs if run.outcome.is_decided and run.choice.workload == workload]
        entries.append(
            WorkloadCoverage(
                name=Path(workload).name,
                runs=len(choices),
                with_consumers=sum(choice.has_consumers for choice in choices),
                with_retries=sum(choice.has_retries for choice in choices),
                left_out=left_out,
            )
        )
    return tuple(entries)
