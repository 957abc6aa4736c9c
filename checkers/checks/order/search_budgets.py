"""Lets the budget of a search grow with its history, since even one that never backtracks visits each operation."""

from math import ceil
from typing import Final

from checkers.linearizability.decision import Budget

OPERATIONS_PER_BUDGET: Final = 100_000


def grown_budget(budget: Budget, operations: int) -> Budget:
    """Return the limits for so many operations: `budget` once for every `OPERATIONS_PER_BUDGET`, and at least once."""
    factor = max(1.0, operations / OPERATIONS_PER_BUDGET)
    limits = (budget.wall_ms, budget.memory_mb, budget.nodes)
    return Budget(*(None if limit is None else ceil(limit * factor) for limit in limits))
