"""Tracks which kinds of file operations the runs of `lab search` have seen, and at which they have crashed a node."""

from collections import Counter
from collections.abc import Sequence
from enum import StrEnum
from typing import Final

import msgspec

from lab.batch.real_search.search_runs import SearchRun
from lab.plan.aging_table import AgingSigns
from lab.plan.plan import Plan
from lab.plan.schedules.crash_plans import crash_plan, crashing_kind, has_crash_turn
from lab.plan.schedules.search_plans import search_plan
from lab.plan.schedules.tolerated_faults import Envelope

MOSTLY_COVERED: Final = 0.75
"""From this share of the kinds on, kills also come where only power cuts have come so far, and the reverse."""
TRIES_WITHOUT_VERDICT: Final = 2
"""After so many runs without a verdict, a kind is given up: its crashes may be what keeps the runs from one."""


class CrashSeeds(StrEnum):
    """Which seeds of a search crash nodes at file operations; the values are those of ``--file-moments``."""

    SOME = "some"
    ALL = "all"
    NONE = "none"

    def includes(self, seed: int) -> bool:
        """Return whether this seed is one of them."""
        return self is CrashSeeds.ALL or (self is CrashSeeds.SOME and has_crash_turn(seed))


class FileCoverage(msgspec.Struct, frozen=True, kw_only=True):
    """Kinds of file operations by their texts. A crash counts only in a run that was valid or invalid."""

    crashed_at: tuple[str, ...] = ()
    without_verdict: tuple[str, ...] = ()  # nodes have crashed at them, but only in other runs
    untried: tuple[str, ...] = ()  # the others that were seen


def file_coverage(runs: Sequence[SearchRun]) -> FileCoverage:
    """Return which kinds of file operations these runs have crashed a node at, with or without a verdict, and which are
    untried."""
    judged = _judged_kinds(runs)
    hit = _crash_runs_by_kind(runs).keys()
    return FileCoverage(
        crashed_at=tuple(sorted(judged)),
        without_verdict=tuple(sorted(hit - judged)),
        untried=tuple(sorted(_seen_kinds(runs) - hit)),
    )


def next_plan(
    base: Plan, envelope: Envelope, signs: AgingSigns, seeds: CrashSeeds, seed: int, runs: Sequence[SearchRun]
) -> Plan:
    """Return the plan for the search run with this seed, given the earlier `runs`.

    On the seeds that `seeds` selects, the plan crashes nodes at those kinds of file operations that still need a crash.
    On the others it has the usual random faults.
    """
    watched = [run for run in runs if run.outcome.file_operations and not run.is_repetition]
    if not seeds.includes(seed) or not (kind := crashing_kind(envelope, len(watched))):
        return search_plan(base, envelope, seed, signs)
    # Once most kinds have had some crash, cover them separately for kills and for power cuts.
    if len(_settled_kinds(watched)) >= MOSTLY_COVERED * len(_seen_kinds(watched)):
        watched = [run for run in watched if kind in run.outcome.proven]
    return crash_plan(base, envelope, seed, signs, kind, _settled_kinds(watched))


def _seen_kinds(runs: Sequence[SearchRun]) -> set[str]:
    """Return the kinds of file operations that came in any of these runs."""
    return {kind for run in runs for kind in run.outcome.file_operations}


def _crash_runs_by_kind(runs: Sequence[SearchRun]) -> Counter[str]:
    """Return for each kind of file operation in how many of these runs a node crashed at it."""
    return Counter(kind for run in runs for kind, count in run.outcome.file_operations.items() if count.crashes)


def _judged_kinds(runs: Sequence[SearchRun]) -> set[str]:
    """Return the kinds of file operations at which a node crashed in a run that was valid or invalid."""
    return set(_crash_runs_by_kind([run for run in runs if run.outcome.is_decided]))


def _settled_kinds(runs: Sequence[SearchRun]) -> set[str]:
    """Return the kinds of file operations that need no further crash: one was judged, or several gave no verdict."""
    return _judged_kinds(runs) | {
        kind for kind, tries in _crash_runs_by_kind(runs).items() if tries >= TRIES_WITHOUT_VERDICT
    }
