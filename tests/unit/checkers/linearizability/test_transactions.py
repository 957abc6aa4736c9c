"""Anomalies of transactions by name, and what is refused; `test_brute_force` tries random histories."""

import random

import pytest

from checkers import check, minimal
from checkers.linearizability.operations import HistoryError, Operation
from tests.unit.checkers.linearizability.transaction_histories import WRITES, keeps_level, transactions

SEED = 18


def test_snapshots_lose_no_update_of_a_register():
    def both(*seen):
        steps = [[["r", "x", value], ["w", "x", number]] for number, value in enumerate(seen, 1)]
        ops = [Operation(f="txn", process=n, invoked=n, returned=9, argument=one, result=one)
               for n, one in enumerate(steps)]  # fmt: skip
        return check(ops, "rw-register", level="snapshot-isolation").verdict

    assert both(None, None) == "invalid"
    assert both(None, 1) == "valid"


@pytest.mark.parametrize(
    ("asked", "told", "wrong"),
    [
        ([["r", "x", None]], None, "does not say what it read"),
        ([["append", "x", 1]], [["append", "x", 2]], "belongs to another operation"),
        ([["r", "x", None]], [["r", "y", []]], "belongs to another operation"),
        ([["r", "x", None], ["r", "y", None]], [["r", "y", []]], "are not the steps"),
    ],
)
def test_an_answer_to_something_else_is_no_proof(asked, told, wrong):
    with pytest.raises(HistoryError, match=wrong):
        check([Operation(f="txn", process=0, invoked=0, returned=1, argument=asked, result=told)], "list-append")


@pytest.mark.parametrize("model", WRITES)
def test_a_minimal_history_is_as_wrong_as_the_whole(model):
    draw = random.Random(SEED)
    found = 0
    while found < 30:
        ops = transactions(draw, model)
        decision = check(ops, model)
        if decision.verdict == "invalid":
            found += 1
            small = minimal(ops, model, decision=decision).operations
            assert len(small) <= len(ops)
            assert not keeps_level(model, "strict-serializable", small)
