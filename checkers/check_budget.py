"""Runs one check within limits of time and memory, and records what it used.

The result of a check that crashes or exceeds a limit is unknown, never valid.
"""

import resource
import sys
from collections.abc import Callable
from dataclasses import dataclass, replace
from math import inf
from time import perf_counter_ns
from typing import Final

from checkers.facts.facts import Facts
from checkers.results.reasons import Reason, ReasonKind
from checkers.results.verdict import Cost, Record, Validity
from checkers.text.formatting import crash_text


@dataclass(frozen=True, slots=True)
class Budget:
    """The limits of one check: milliseconds of wall time and megabytes of additional memory."""

    wall_ms: float = 60_000.0
    memory_mb: float = 1024.0


DEFAULT_BUDGET: Final = Budget(wall_ms=inf, memory_mb=inf)
"""A check that has finished keeps its result. Only searches might not finish, and those have budgets of their own."""


def record_within_budget(
    code: str, title: str, check: Callable[[Facts], Record], facts: Facts, budget: Budget
) -> Record:
    """Run `check` and return its record with its cost. `code` and `title` name the record of a check that crashed."""
    start = perf_counter_ns()
    memory = _peak_mb()
    try:
        record = check(facts)
    except Exception as error:
        crash = Reason(ReasonKind.CRASHED, f"the checker crashed: {crash_text(error)}")
        record = Record(code, title, Validity.UNKNOWN).with_doubt(crash)
    cost = Cost((perf_counter_ns() - start) / 1e6, _peak_mb() - memory, len(facts.history))
    for text in _exceeded_limits(cost, budget):
        record = record.with_doubt(Reason(ReasonKind.OVER_BUDGET, text))
    return replace(record, cost=cost)


def _exceeded_limits(cost: Cost, budget: Budget) -> list[str]:
    """Return a reason for each limit of the budget that the cost exceeds."""
    reasons = []
    if cost.wall_ms > budget.wall_ms:
        reasons.append(f"the checker took more than its budget of {budget.wall_ms / 1000:g} s")
    if cost.peak_mb > budget.memory_mb:
        reasons.append(f"the checker took more than its budget of {budget.memory_mb:g} MB")
    return reasons


def _peak_mb() -> float:
    units_per_mb = 2**20 if sys.platform == "darwin" else 1024  # macOS counts bytes, Linux kilobytes
    return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / units_per_mb
