"""Counters, banks and sets that take their time, against a plain search and plain definitions."""

import random

import pytest

from checkers import check, minimal
from checkers.linearizability.operations import Operation
from tests.examples import examples
from tests.unit.checkers.linearizability.decisions import legality
from tests.unit.checkers.linearizability.oracle import brute_force

SEED = 7


def counter(state, op, unknown):
    if op.f == "add":
        return [state + op.argument]
    return [state] if unknown or op.result == state else []


def bank(state, op, unknown):
    if op.f == "transfer":
        now = dict(state)
        now[op.argument["from"]] -= op.argument["amount"]
        now[op.argument["to"]] += op.argument["amount"]
        return [tuple(sorted(now.items()))] if now[op.argument["from"]] >= 0 else []
    return [state] if unknown or op.result == dict(state) else []


def drawn(draw, ask, spec, state):
    """Operations that overlap, each with the answer of some moment near it."""
    ops = []
    past = [state]
    clock = 0
    for process in range(draw.randrange(2, 8)):
        f, argument = ask(draw)
        outcome = draw.choice(["ok"] * 8 + ["info", "fail"])
        op = Operation(f=f, process=process, invoked=0, argument=argument)
        if f != "read":
            after = spec(past[-1], op, False)
            if not after:
                continue
            past += after if outcome != "fail" else []
        seen = draw.choice(past[-4:]) if draw.random() < 0.4 else past[-1]
        ops.append(
            Operation(
                f=f, process=process, invoked=max(0, clock - draw.choice([0, 0, 3, 5])), argument=argument,
                returned=clock + 2 if outcome == "ok" else None, outcome=outcome,
                result=(dict(seen) if isinstance(seen, tuple) else seen) if f == "read" and outcome == "ok" else None,
            )
        )  # fmt: skip
        clock += 2
    return sorted(ops, key=lambda op: op.invoked)


def moved(draw):
    accounts = ["a", "b", "c"]
    draw.shuffle(accounts)
    return {"from": accounts[0], "to": accounts[1], "amount": draw.randrange(1, 5)}


FIRST = {"a": 5, "b": 5, "c": 0}


@pytest.mark.parametrize(
    ("model", "spec", "start", "init", "ask"),
    [
        ("counter", counter, 0, 0, lambda draw: draw.choice([("add", draw.choice([1, 1, 2, -1])), ("read", None)])),
        ("bank", bank, tuple(FIRST.items()), FIRST, lambda d: d.choice([("transfer", moved(d)), ("read", None)])),
    ],
)
def test_verdicts_are_those_of_a_plain_search(model, spec, start, init, ask):
    draw = random.Random(SEED)
    verdict_counts = {"valid": 0, "invalid": 0}
    for number in range(examples(400, 2000)):
        ops = drawn(draw, ask, spec, start)
        if not any(op.outcome == "ok" for op in ops):
            continue
        decision = check(ops, model, init=init)
        assert legality(decision) == ("valid" if brute_force(spec, start, ops) else "invalid"), (number, ops)
        verdict_counts[legality(decision)] += 1
        if decision.verdict == "invalid" and number % 5 == 0:
            small = minimal(ops, model, init=init, decision=decision).operations
            assert not brute_force(spec, start, small), (number, small)
    assert min(verdict_counts.values()) > examples(15, 100), verdict_counts


def test_a_bank_without_first_balances_is_held_to_what_its_reads_share():
    read = {"f": "read", "process": 1, "outcome": "ok"}
    first = Operation(invoked=0, returned=1, result={"a": 5, "b": 5}, **read)
    move = Operation(f="transfer", process=0, invoked=2, returned=3, argument={"from": "a", "to": "b", "amount": 5})
    right = Operation(invoked=4, returned=5, result={"a": 0, "b": 10}, **read)
    assert check([first, move, right], "bank").verdict == "valid"
    assert (
        check([first, move, Operation(invoked=4, returned=5, result={"a": 5, "b": 5}, **read)], "bank").verdict
        == "invalid"
    )
    owed = Operation(f="read", process=1, invoked=4, returned=5, result={"a": 6, "b": 4})
    assert check([move, owed], "bank").verdict == "invalid"
    assert check([move, right], "bank").verdict == "valid"
    less = check([first, Operation(invoked=4, returned=5, result={"a": 5, "b": 4}, **read)], "bank")
    assert (less.verdict, less.witness.anomaly, less.witness.rows) == ("invalid", "wrong-total", (0, 1))


@pytest.mark.parametrize("held", [5, 2**30, 2**61, 2**63 - 1, 2**200])
def test_a_bank_is_exact_with_balances_of_any_size(held):
    first = dict.fromkeys("abcdefghijklmnopqrstuvwxyz", held)
    move = Operation(f="transfer", process=0, invoked=0, returned=1, argument={"from": "z", "to": "a", "amount": 1})

    def decided(**changed):
        read = Operation(f="read", process=1, invoked=2, returned=3, result=dict(reversed((first | changed).items())))
        decision = check([move, read], "bank", init=first)
        return decision.verdict if decision else decision.witness.anomaly

    assert decided(a=held + 1, z=held - 1) == "valid"
    assert decided(a=held + 1, y=held - 1) == "not linearizable"
    assert decided(a=held + 1) == decided(a=held + 2**64) == "wrong-total"
    assert decided(a=2 * held + 1, z=-1) == "negative"


def test_a_counter_shows_the_one_read_that_is_wrong():
    adds = [Operation(f="add", process=0, invoked=2 * at, returned=2 * at + 1, argument=1) for at in range(50)]
    reads = [
        Operation(f="read", process=1, invoked=100 + 2 * at, returned=101 + 2 * at, result=50 - at) for at in (0, 3)
    ]
    small = minimal([*adds, *reads], "counter")
    assert [(one.f, one.result) for one in small.operations] == [("read", -3)]
    assert small.notes == ("reads are lower by 50, which was added before all of them",)


def plainly(ops):
    """What a set kept, by its definition, member by member."""
    reads = [op for op in ops if op.f == "read" and op.outcome == "ok"]
    lost = 0
    stays = 0
    for add in (op for op in ops if op.f == "add" and op.outcome != "fail"):
        seen = [one for one in reads if add.argument in one.result]
        known = min([one.returned for one in seen] + ([add.returned] if add.outcome == "ok" else []), default=None)
        shown = max((one.invoked for one in seen), default=-1)
        missed = max((one.invoked for one in reads if add.argument not in one.result), default=-1)
        lost += known is not None and missed > shown and missed > known
        stays += shown > missed
    adds = [op.invoked for op in ops if op.f == "add" and op.outcome == "ok"]
    is_read = not adds or any(one.returned >= min(adds) for one in reads)  # after an acknowledged add
    return "invalid" if lost else "valid" if stays and is_read else "unknown"


def test_a_set_that_takes_its_time_is_judged_by_its_definition():
    draw = random.Random(SEED)
    verdict_counts = {}
    for number in range(examples(400, 2000)):
        ops = []
        clock = 0
        there = []
        for process in range(draw.randrange(2, 9)):
            clock += 2
            if draw.random() < 0.5:
                outcome = draw.choice(["ok", "ok", "info"])
                there.append(process)
                ops.append(
                    Operation(
                        f="add", process=process, invoked=clock, argument=process, outcome=outcome,
                        returned=clock + draw.choice([1, 3]) if outcome == "ok" else None,
                    )
                )  # fmt: skip
            else:
                result = [one for one in there if draw.random() < 0.85]
                ops.append(Operation(f="read", process=process, invoked=clock, returned=clock + 1, result=result))
        verdict = check(ops, "set-full").verdict
        assert verdict == plainly(ops), (number, ops)
        verdict_counts[verdict] = verdict_counts.get(verdict, 0) + 1
    assert min(verdict_counts.values()) > examples(15, 100), verdict_counts


def test_a_set_tells_how_long_members_took_to_show():
    events = [("add", 1, 0, 1, None), ("read", None, 2, 3, []), ("read", None, 4, 5, [1])]
    ops = [
        Operation(
            f=f, process=0, invoked=begin, returned=finish, argument=argument, result=result,
            invoked_time=begin * 1_000_000, returned_time=finish * 1_000_000,
        )
        for f, argument, begin, finish, result in events
    ]  # fmt: skip
    assert check(ops, "set").verdict == "invalid"
    found = check(ops, "set-full")
    assert (found.verdict, found.metrics["seen late"]) == ("valid", 1)
    assert "1 ms (all)" in found.notes[0]


def test_accounts_may_be_numbers_as_edn_has_them(tmp_path):
    events = [
        ("read", "nil", "{0 10, 1 10}"),
        ("transfer", *["{:from 0, :to 1, :amount 5}"] * 2),
        ("read", "nil", "{0 5, 1 %d}"),
    ]
    text = "".join(
        f"{{:process 0, :type :invoke, :f :{f}, :value {asked}}}{{:process 0, :type :ok, :f :{f}, :value {answer}}}"
        for f, asked, answer in events
    )
    for balance, verdict in ((15, "valid"), (10, "invalid")):
        (tmp_path / "bank.edn").write_text(text % balance)
        assert check(tmp_path / "bank.edn", "bank").verdict == verdict
