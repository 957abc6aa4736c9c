"""The kinds of file operations that the runs of a search have seen, and those at which a node has crashed."""

from collections.abc import Sequence
from enum import StrEnum
from typing import Final

import msgspec

from lab.batch.real_search.search_runs import SearchRun
from lab.generator.crash_plans import crash_plan, crashing_kind, has_crash_turn
from lab.generator.envelope import Envelope
from lab.generator.search_plans import search_plan
from lab.plans.aging_table import AgingSigns
from lab.plans.plan import Plan

MOSTLY_COVERED: Final = 0.75
"""From this share of the kinds on, kills also come where only power cuts have come so far, and the reverse."""


class CrashSeeds(StrEnum):
    """Which seeds of a search crash nodes at file operations; the values are those of ``--file-moments``."""

    SOME = "some"
    ALL = "all"
    NONE = "none"


class FileCoverage(msgspec.Struct, frozen=True, kw_only=True):
    """Kinds of file operations by their texts. A crash counts only in a run that was valid or invalid."""

    crashed_at: tuple[str, ...] = ()
    untried: tuple[str, ...] = ()  # the others that were seen


def file_coverage(runs: Sequence[SearchRun]) -> FileCoverage:
    """Return what these runs have covered."""
    crashed_at = _crashed_at([run for run in runs if run.outcome.verdict in ("valid", "invalid")])
    return FileCoverage(crashed_at=tuple(sorted(crashed_at)), untried=tuple(sorted(_seen(runs) - crashed_at)))


def next_plan(
    base: Plan, envelope: Envelope, signs: AgingSigns, seeds: CrashSeeds, seed: int, runs: Sequence[SearchRun]
) -> Plan:
    """Return the plan of a seed after these runs. If it crashes nodes at file operations, it leaves out the kinds that
    they have tried."""
    watched = [run for run in runs if run.outcome.file_operations and not run.is_repetition]
    is_due = seeds is CrashSeeds.ALL or (seeds is CrashSeeds.SOME and has_crash_turn(seed))
    if not is_due or not (kind := crashing_kind(envelope, len(watched))):
        return search_plan(base, envelope, seed, signs)
    if len(_crashed_at(watched)) >= MOSTLY_COVERED * len(_seen(watched)):
        watched = [run for run in watched if kind in run.outcome.proven]
    return crash_plan(base, envelope, seed, signs, kind, _crashed_at(watched))


def _seen(runs: Sequence[SearchRun]) -> set[str]:
    return {kind for run in runs for kind in run.outcome.file_operations}


def _crashed_at(runs: Sequence[SearchRun]) -> set[str]:
    return {kind for run in runs for kind, count in run.outcome.file_operations.items() if count.crashes}
