"""Histories that a program passes to `check`: values of Python, initial states, and operations of a wrong shape."""

from collections import defaultdict

import pytest

from checkers import HistoryError, Operation, check, witness_operations
from checkers.linearizability.checker import decide
from checkers.linearizability.encoding import encode_model
from checkers.linearizability.operations import Code, columns

engines = pytest.mark.parametrize("engine", ["auto", "fallback"])


def op(f, argument=None, result=None, outcome="ok"):
    return {"f": f, "argument": argument, "result": result, "outcome": outcome}


def in_turn(*operations):
    """Operations of which each is called after the one before returned."""
    return [
        Operation(process=at, invoked=2 * at, returned=None if one["outcome"] == "info" else 2 * at + 1, **one)
        for at, one in enumerate(operations)
    ]


@pytest.mark.parametrize(
    ("stored", "seen", "verdict"),
    [
        (1.0, 1, "valid"),
        (1e22, 10**22, "valid"),
        (True, 1, "invalid"),
        ([1.0, {"a": 2}], [1, {"a": 2.0}], "valid"),
        ([1.05], [1], "invalid"),
        (["1.0"], ["1"], "invalid"),
        ([True], [1.0], "invalid"),
        ((1, 2), [1, 2], "valid"),
        ({1: "a", 2: "b"}, {2: "b", 1: "a"}, "valid"),
        ({1: "a", 2: "b"}, {2: "a", 1: "b"}, "invalid"),
    ],
)
def test_values_are_compared_as_json_whether_written_or_initial(stored, seen, verdict):
    assert check(in_turn(op("write", stored), op("read", None, seen)), "register").verdict == verdict
    assert check(in_turn(op("get", ["k", None], ["k", seen])), "kv", init={"k": stored}).verdict == verdict


@pytest.mark.parametrize(
    ("model", "operations"),
    [
        ("set", [op("add", 1, outcome="?"), op("read", None, [1])]),
        ("kv", [op("put", ["k", 1], outcome="?"), op("get", ["k", None], ["k", 1])]),
        ("kv-append", [op("append", ["k", "a"], outcome="?"), op("get", ["k", None], ["k", "a"])]),
        ("multi-register", [op("txn", [["write", "k", 1]], outcome="?"), op("txn", None, [["read", "k", 1]])]),
    ],
)
@pytest.mark.parametrize(("outcome", "verdict"), [("info", "valid"), ("fail", "invalid")])
def test_a_write_that_failed_is_never_seen(model, operations, outcome, verdict):
    assert check(in_turn({**operations[0], "outcome": outcome}, operations[1]), model).verdict == verdict


@pytest.mark.parametrize(
    ("model", "wrong", "reason"),
    [
        ("register", op("write", object()), "not plain data"),
        ("register", op("cas", [1, 2]), "has read and write"),
        ("fifo-queue", op("drain", None, []), "has enqueue and dequeue"),
        ("total-queue", op("drain", None, "ab"), "is a list"),
        ("total-queue", op("drain"), "result is missing"),
        ("append-log", op("append", [None, 1], [True, 1]), "whole number"),
        ("append-log", op("append", 1), "a pair"),
        ("append-log", op("read", [0, None]), "result is missing"),
        ("append-log", op("read", [0, None], [None, 1]), "names an offset"),
        ("append-log", op("trim", [0, None]), "has append and read"),
        ("set", op("read"), "list of members"),
        ("set", op("remove", 1), "has add and read"),
        ("mutex", op("lock"), "has acquire and release"),
        ("kv", op("put", "ab"), "a pair"),
        ("kv", op("delete", ["k", None]), "has get and put"),
        ("kv-append", op("delete", ["k", None]), "has get, put and append"),
        ("kv-append", op("put", ["k", None]), "are strings"),
        ("multi-register", op("read", []), "has txn"),
        ("multi-register", op("txn", [["delete", "k", None]]), "a step is"),
        ("bank", op("deposit"), "has transfer and read"),
        ("bank", op("transfer", {"from": 0, "to": 1}), "a whole amount"),
        ("bank", op("transfer", {"from": 0, "to": 1, "amount": 0.5}), "a whole amount"),
        ("bank", op("transfer", {"from": [0], "to": 1, "amount": 1}), "an account is"),
        ("bank", op("read"), "whole balances"),
        ("bank", op("read", None, {"a": True}), "whole balances"),
    ],
)
def test_an_operation_of_another_shape_is_refused(model, wrong, reason):
    with pytest.raises(HistoryError, match=reason):
        check(in_turn(wrong), model)


@pytest.mark.parametrize(
    ("model", "operation", "init"),
    [
        ("fifo-queue", op("dequeue"), "ab"),
        ("kv-append", op("put", ["k", "a"]), {"k": 1}),
        ("bank", op("read", None, [0]), [1, -1]),
    ],
)
def test_an_initial_state_of_another_shape_is_refused(model, operation, init):
    with pytest.raises(HistoryError, match="the initial state of"):
        check(in_turn(operation), model, init=init)


@pytest.mark.parametrize(("init", "verdict"), [(["a", "b"], "valid"), (["b", "a"], "invalid")])
def test_initial_contents_come_before_encoded_operations(init, verdict):
    operations = in_turn(op("dequeue", outcome="fail"), op("dequeue", None, "a"), op("dequeue", None, "b"))
    assert decide("fifo-queue", encode_model("fifo-queue", operations, None), init=init).verdict == verdict


@pytest.mark.parametrize("model", ["bank", "kv-append"])
def test_columns_of_numbers_are_refused_where_values_are_needed(model):
    with pytest.raises(HistoryError):
        decide(model, columns([0], [1], [Code.READ], [1]))


@engines
@pytest.mark.parametrize(
    ("null_read", "last", "verdict"),
    [("observed", "ab", "invalid"), ("unknown", "ab", "valid"), ("unknown", "a", "invalid")],
)
def test_strings_with_reads_of_null(engine, null_read, last, verdict):
    operations = in_turn(
        op("append", ["k", "a"]), op("get", ["k", None], ["k", None]), op("put", ["other", "x"]),
        op("append", ["k", "b"]), op("get", ["k", None], ["k", last]),
    )  # fmt: skip
    decision = check(operations, "kv-append", null_read=null_read, engine=engine)
    assert decision.verdict == verdict
    if last == "a":
        assert operations[-1] in witness_operations(decision)


def transfer(source, target, amount):
    return op("transfer", {"from": source, "to": target, "amount": amount})


@engines
@pytest.mark.parametrize(("balances", "verdict"), [([5, 0], "valid"), ([4, 1], "invalid")])
def test_the_first_read_of_a_bank_must_cover_earlier_transfers(engine, balances, verdict):
    operations = in_turn(transfer(0, 1, 5), transfer(1, 0, 5), op("read", None, balances))
    assert check(operations, "bank", engine=engine).verdict == verdict


@engines
@pytest.mark.parametrize(("init", "verdict"), [([1100, 0], "valid"), ([1099, 1], "invalid")])
def test_a_bank_with_more_states_than_lie_between_looks_at_the_budget(engine, init, verdict):
    operations = in_turn(*[transfer(0, 1, 1)] * 1100, transfer(1, 0, 1100), op("read", None, init))
    assert check(operations, "bank", init=init, engine=engine).verdict == verdict


@pytest.mark.parametrize(("second", "verdict"), [({0: 5, 1: 5}, "valid"), ({0: 5, 1: 4}, "invalid")])
def test_balances_may_be_any_dictionary(second, verdict):
    reads = [op("read", None, defaultdict(int, balances)) for balances in ({0: 5, 1: 5}, second)]
    assert check(in_turn(*reads), "bank").verdict == verdict


def concurrent_read(members):
    return Operation(f="read", process=f"reader of {members}", invoked=-1, returned=99, result=members)


@pytest.mark.parametrize(
    ("reads", "anomaly", "sentence"),
    [
        ([[1], [1, 2], [1, 2, 3]], None, ""),
        ([[1, 2], [1, 3]], "fork", "shows 2 but not 3"),
        ([[1, 3]], "order", "shows 3 and not 2"),
    ],
)
def test_reads_of_a_set_form_a_chain_in_the_order_of_adds(reads, anomaly, sentence):
    decision = check([*in_turn(op("add", 1), op("add", 2), op("add", 3)), *map(concurrent_read, reads)], "set")
    assert decision.verdict == ("invalid" if anomaly else "valid")
    if anomaly:
        assert decision.witness.anomaly == anomaly
        assert sentence in decision.witness.text
        assert {one.argument for one in witness_operations(decision) if one.f == "add"} == {2, 3}


class OwnedLock:
    """A lock that only its holder may release."""

    def __init__(self, holder):
        self.holder = holder

    def init(self):
        return None

    def step(self, state, op):
        client = getattr(op, self.holder)
        return (state is None, client) if op.f == "acquire" else (state == client, None)


@engines
@pytest.mark.parametrize("holder", ["process", "node"])
@pytest.mark.parametrize(("last", "verdict"), [("b", "valid"), ("a", "invalid")])
def test_a_model_of_ones_own_may_tell_clients_apart(engine, holder, last, verdict):
    calls = [("acquire", "a"), ("release", "a"), ("acquire", "b"), ("release", last)]
    operations = [
        Operation(f=f, invoked=2 * at, returned=2 * at + 1, **{"process": 0, holder: client})
        for at, (f, client) in enumerate(calls)
    ]
    assert check(operations, OwnedLock(holder), engine=engine).verdict == verdict


class Tickets:
    """Hands out 0, 1, 2 and so on; an answer counts also where the outcome is unknown."""

    def init(self):
        return 0

    def step(self, state, op):
        return op.result in (None, state), state + 1


@pytest.mark.parametrize(("second", "verdict"), [(1, "valid"), (0, "invalid")])
def test_a_model_of_ones_own_sees_the_answer_of_each_pending_operation(second, verdict):
    operations = in_turn(op("take", None, 0, "info"), op("take", None, second, "info"), op("take", None, 2))
    assert check(operations, Tickets()).verdict == verdict


def test_a_pending_operation_may_have_an_exception_as_its_result():
    operations = in_turn(op("acquire", None, TimeoutError(), "info"), op("acquire"))
    assert check(operations, OwnedLock("process")).verdict == "valid"
