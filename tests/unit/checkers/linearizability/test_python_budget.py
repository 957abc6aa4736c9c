"""A budget holds for a model written in Python, whatever its steps take and its states hold."""

from time import monotonic

import pytest

from checkers import Budget, Operation, check
from checkers.linearizability.search import resident_memory


class Documents:
    """Every order of writes is a state of its own, and a large one."""

    def init(self):
        return ()

    def step(self, state, op):
        if op.f == "read":
            return False, state
        return True, (*state, op.argument * 20_000 + str(len(state)))


class Slow(Documents):
    """Each step takes its time."""

    def step(self, state, op):
        until = monotonic() + 0.05
        while monotonic() < until:
            pass
        return op.f != "read", (*state, op.argument)


HISTORY = [
    *(Operation(f="write", process=at, invoked=0, returned=5, argument=chr(97 + at)) for at in range(14)),
    Operation(f="read", process=99, invoked=0, returned=5, result="x"),
]


@pytest.mark.parametrize("engine", ["auto", "fallback"])
@pytest.mark.parametrize(
    ("model", "budget", "spent"),
    [
        (Documents(), Budget(wall_ms=None, memory_mb=100), "memory"),
        (Slow(), Budget(wall_ms=300, memory_mb=None), "time"),
    ],
)
def test_a_budget_ends_the_search(engine, model, budget, spent):
    before = resident_memory()
    began = monotonic()
    decision = check(HISTORY, model, budget=budget, engine=engine)
    assert decision.verdict == "unknown"
    assert f"the budget of {spent} was used up" in decision.reasons[0]
    assert resident_memory() - before < 1_000_000_000
    assert monotonic() - began < 200
