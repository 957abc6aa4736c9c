"""A history that any system would pass is unknown, under every model and through every interface."""

import json

import pytest
from click.testing import CliRunner
from msgspec.structs import replace

from checkers import MODELS, Operation, check, write_report
from lab.cli.main import main

ADD = ("add", 1, None)
WRITE = ("write", 1, None)
ENQUEUE = ("enqueue", 1, None)
GET = ("get", ["k", None], ["k", "x"])


def txn(*step):
    return "txn", [list(step) if step[0] != "r" else ["r", step[1], None]], [list(step)]


WRITE_AND_READ = {
    "append-log": (("append", [None, "x"], [None, "x"]), ("read", [0, None], [0, "x"])),
    "bank": (("transfer", {"from": 0, "to": 1, "amount": 1}, None), ("read", None, [4, 6])),
    "cas-register": (WRITE, ("cas", [1, 2], True)),
    "counter": (ADD, ("read", None, 1)),
    "fifo-queue": (ENQUEUE, ("dequeue", None, 1)),
    "kv": (("put", ["k", "x"], None), GET),
    "kv-append": (("append", ["k", "x"], None), GET),
    "list-append": (txn("append", "k", 1), txn("r", "k", [1])),
    "multi-register": (txn("w", "k", 1), txn("r", "k", 1)),
    "register": (WRITE, ("read", None, 1)),
    "rw-register": (txn("w", "k", 1), txn("r", "k", 1)),
    "set": (ADD, ("read", None, [1])),
    "set-full": (ADD, ("read", None, [1])),
    "total-queue": (ENQUEUE, ("drain", None, [1])),
}


class Counter:
    def init(self):
        return 0

    def step(self, state, op):
        return (True, state + op.argument) if op.f == "add" else (op.outcome == "info" or op.result == state, state)


class Lock:
    def init(self):
        return False

    def step(self, is_held, op):
        return op.f == "release" or not is_held, op.f == "acquire"


class ReentrantLock:
    def init(self):
        return None

    def step(self, holder, op):
        return (holder in (None, op.argument), op.argument) if op.f == "acquire" else (True, None)


class Fence:
    def init(self):
        return 0

    def step(self, highest, op):
        return op.argument >= highest, op.argument


def in_turn(*calls, key=None):
    return [
        Operation(f=f, process=0, invoked=2 * place, returned=2 * place + 1, argument=argument, result=result, key=key)
        for place, (f, argument, result) in enumerate(calls)
    ]


def cases():
    return [*((model, *calls) for model, calls in WRITE_AND_READ.items()), (Counter, ADD, ("read", None, 1))]


def test_only_the_mutex_has_no_case_since_each_of_its_operations_observes():
    assert set(MODELS) - set(WRITE_AND_READ) == {"mutex"}


@pytest.mark.parametrize(("model", "write", "read"), cases())
@pytest.mark.parametrize("key", [None, "a"])
def test_a_history_is_valid_only_with_a_read_that_succeeded(model, write, read, key):
    written, answered = in_turn(write, read, key=key)
    assert check([written, answered], model).verdict == "valid"
    failed = replace(answered, outcome="fail", result=None)
    timed_out = replace(answered, outcome="info", result=None, returned=None)
    for reads in ([], [failed], [timed_out]):
        decision = check([written, *reads], model)
        assert (decision.verdict, decision.linearization()) == ("unknown", None)
        assert decision.is_vacuous or model in ("set-full", "total-queue")


@pytest.mark.parametrize("model", sorted(set(WRITE_AND_READ) - {"set-full", "total-queue"}))
def test_one_key_that_was_read_is_enough(model):
    write, read = WRITE_AND_READ[model]
    unread = [*in_turn(write, key="a"), *in_turn(write, key="z")]
    assert check(unread, model).is_vacuous
    assert check([*unread, *in_turn(write, read, key="m")], model).verdict == "valid"


@pytest.mark.parametrize(("model", "empty", "full"), [("set", [], [1]), ("counter", 0, 1)])
def test_a_read_before_the_first_write_is_not_enough(model, empty, full):
    first = ("read", None, empty)
    assert check(in_turn(first, ADD), model).is_vacuous
    assert check(in_turn(first, ADD, ("read", None, full)), model).verdict == "valid"
    assert check(in_turn(first), model).verdict == "valid"


def test_a_null_that_stands_for_no_answer_is_no_read():
    history = in_turn(("write", None, None), ("read", None, None))
    assert check(history, "register").verdict == "valid"
    assert check(history, "register", null_read="unknown").is_vacuous


def test_operations_without_a_result_observe_if_the_model_could_refuse_them():
    assert check(in_turn(("acquire", None, None), ("release", None, None)), Lock).verdict == "valid"
    two_holders = [(f, holder, None) for holder in "ab" for f in ("acquire", "release")]
    assert check(in_turn(*two_holders), ReentrantLock).verdict == "valid"
    assert check(in_turn(*two_holders[:2]), ReentrantLock).is_vacuous
    assert check(in_turn(("release", None, None)), Lock).is_vacuous
    assert check(in_turn(("write", 1, None), ("write", 2, None)), Fence).verdict == "valid"


def test_the_command_its_json_and_its_page_say_unknown(tmp_path):
    path = tmp_path / "adds.jsonl"
    path.write_text('{"process":0,"f":"add","argument":1,"start":1,"end":2}\n')
    found = CliRunner().invoke(main, ["check", str(path), "--model", "set", "--json"])
    result = json.loads(found.stdout)
    assert (found.exit_code, result["verdict"]) == (3, "unknown")
    assert result["notes"][0].startswith("vacuous")
    assert write_report(path, "set", tmp_path / "page.html").verdict == "unknown"
    assert "nothing was observed" in (tmp_path / "page.html").read_text()
