"""Porcupine's operations and events as Go writes them, and the advice for members that the format does not know."""

import json
from pathlib import Path

import pytest

from tests.unit.checkers.formats.verdicts import assert_verdict

NUMBERS = "[operations]\nread = [0]\nwrite = [1]\ncas = [2]\n"


@pytest.fixture(autouse=True)
def _in_a_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def operations(calls):
    return [
        {
            "ClientId": 0,
            "Input": given,
            "Call": 20 * at + 10,
            "Output": answer,
            "Return": 20 * at + 20,
            "Metadata": None,
        }
        for at, (given, answer) in enumerate(calls)
    ]


def events(calls):
    return [
        {"ClientId": 0, "Kind": kind, "Value": value, "Id": at}
        for at, call in enumerate(calls)
        for kind, value in zip((False, True), call, strict=True)
    ]


def with_omitempty(calls):
    return operations([{name: value for name, value in struct.items() if value} for struct in call] for call in calls)


def judge(rows, model, verdict, *texts, names=NUMBERS):
    Path("history.json").write_text(json.dumps(rows, indent=1))
    Path("names.toml").write_text(names)
    assert_verdict(["history.json", "--model", *model.split(), "--fields", "names.toml"], verdict, *texts)


def put(value, key="a", **output):
    return {"Op": 1, "Key": key, "Value": value}, {"Value": "", **output}


def get(value, key="a", **output):
    return {"Op": 0, "Key": key, "Value": ""}, {"Value": value, **output}


def etcd(op, first=0, second=0, **output):
    return {"Op": op, "Arg1": first, "Arg2": second}, {
        "Ok": False,
        "Exists": False,
        "Value": 0,
        "Unknown": False,
    } | output


def read(value):
    return etcd(0, Exists=True, Value=value)


def named(op, value=0, result=0, **output):
    return {"Op": op, "Value": value}, {"Value": result, **output}


TABLE = [
    ("a stale read", "register", [put("x"), put("y"), get("x")], "invalid"),
    ("a fresh one", "register", [put("x"), put("y"), get("y")], "valid"),
    ("of another key", "register", [put("x"), put("y", "b"), get("x")], "valid"),
    ("as a key-value store", "kv", [put("x"), put("y"), get("x")], "invalid"),
    ("the empty string may be the first value", "register", [get(""), put("x"), get("x")], "unknown"),
    ("but does not come back", "register", [put("x"), get("")], "invalid"),
    ("a write with an error", "register", [put("x", Err=""), put("y", Err="timeout"), get("x", Err="")], "valid"),
    ("OK is no error", "register", [put("x", Err="OK"), put("y", Err="OK"), get("x", Err="OK")], "invalid"),
    ("a missing key is an answer", "register", [put("x"), get("x"), get("", Err="ErrNoKey")], "invalid"),
    ("swaps", "cas-register", [etcd(0), etcd(1, 3), read(3), etcd(2, 3, 0, Ok=True), etcd(2, 3, 5), read(0)], "valid"),
    ("a swap that should have succeeded", "cas-register",
     [etcd(1, 3), etcd(2, 3, 4), etcd(2, 3, 5, Ok=True), etcd(1, 9, Unknown=True)], "invalid"),
    ("or timed out", "cas-register", [etcd(1, 3), etcd(2, 3, 4, Unknown=True), read(4)], "valid"),
    ("a value that does not exist", "cas-register", [etcd(1, 0), etcd(0), etcd(1, 1), read(1)], "invalid"),
    ("a write that is not Ok", "register", [put("x", Ok=True), put("y", Ok=False), get("x", Ok=True)], "valid"),
    ("a read that is not Ok", "register", [put("x", Ok=True), get("x", Ok=True), get("", Ok=False)], "unknown"),
    ("a flag of unknown meaning", "register", [put("x", Lost=False), put("y", Lost=True), get("x")], "refused"),
    ("an operation without a name", "register", [named("", 1), named("get", 0, 1)], "refused"),
    ("an empty queue", "fifo-queue", [named("Dequeue"), named("Enqueue", 4), named("Dequeue", 0, 4)], "valid"),
    ("that is not empty", "fifo-queue", [named("Enqueue", 4), named("Dequeue")], "invalid"),
    ("a set", "set", [named("read", 0, None), named("add", 4, None), named("read", 0, [4])], "valid"),
]  # fmt: skip


@pytest.mark.parametrize("form", [operations, events, with_omitempty])
@pytest.mark.parametrize(("model", "calls", "verdict"), [row[1:] for row in TABLE], ids=[row[0] for row in TABLE])
def test_structs(form, model, calls, verdict):
    judge(form(calls), model, verdict)


def test_names_that_the_user_gives():
    names = (
        '[fields]\nprocess="ClientId"\nf="Input.Op"\nkey="Input.Key"\nargument="Input.Value"\nresult="Output.Value"\n'
        'start="Call"\nend="Return"\n[operations]\nread=["0"]\nwrite=["1"]\n'
    )
    judge(operations([put("x"), put("y"), get("x")]), "register", "invalid", names=names)


def test_numbers_of_operations_are_never_guessed():
    judge(operations([put("x"), get("x")]), "register", "refused", "[operations]", "not:--skip", names="")


@pytest.mark.parametrize(("result", "verdict"), [(2, "valid"), (1, "invalid")])
def test_a_boolean_operation_and_an_output_that_is_no_struct(result, verdict):
    calls = [({"Op": False, "Value": value}, 0) for value in (1, 2)] + [({"Op": True, "Value": 0}, result)]
    judge(operations(calls), "register", verdict, names="[operations]\nwrite = false\nread = true")


@pytest.mark.parametrize("end", [0, -1, 2**63 - 1])
def test_an_operation_that_never_returned(end):
    rows = operations([put("x"), put("y"), get("x"), get("y")])
    rows[1]["Return"] = end
    judge(rows, "register", "valid")


def test_a_result_with_an_unknown_name_is_not_taken_as_null():
    rows = operations([({"Op": 1, "Value": 3}, {"Got": 0}), ({"Op": 0, "Value": 0}, {"Got": 3})])
    judge(rows, "register", "refused", "--fields result=")
    judge(rows, "register --fields result=Output.Got", "valid")


def test_an_event_that_returns_twice_is_refused():
    rows = events([put("x")])
    judge([*rows, rows[1]], "register", "refused", "Id 0")


def whole(*members):
    """Operations one after the other, each on its own line."""
    rows = [{"process": 0, "start": 2 * at, "end": 2 * at + 1, **more} for at, more in enumerate(members)]
    Path("history.jsonl").write_text("".join(f"{json.dumps(row)}\n" for row in rows))
    return ["history.jsonl", "--model", "register"]


def test_a_member_that_tells_of_timeouts_is_not_proposed_to_be_ignored():
    arguments = whole(
        {"f": "write", "value": 1, "color": "red", "timeout": False},
        {"f": "write", "value": 2, "color": "red", "timeout": True},
        {"f": "read", "value": 1, "color": "red", "timeout": False},
    )
    assert_verdict(arguments, "refused", "--fields outcome=timeout", "not:--unknown-fields")
    Path("names.toml").write_text("[types]\ninfo = true\nok = false\n")
    assert_verdict([*arguments, "--fields", "outcome=timeout", "--fields", "names.toml", "--unknown-fields"], "valid")


@pytest.mark.parametrize(("member", "values"), [("node", "aba"), ("took", "xyz")])
def test_a_member_that_names_no_object_is_not_proposed_as_the_key(member, values):
    """Under such a key, the stale read would be valid."""
    calls = [{"f": "write", "value": 1}, {"f": "write", "value": 2}, {"f": "read", "value": 1}]
    arguments = whole(*({**call, member: value} for call, value in zip(calls, values, strict=True)))
    assert_verdict(arguments, "refused", "--unknown-fields", "not:key=")
    assert_verdict([*arguments, "--unknown-fields"], "invalid")


def test_an_ignored_member_may_hold_the_result():
    arguments = whole({"f": "write", "value": 1}, {"f": "read", "got": 1})
    assert_verdict([*arguments, "--unknown-fields"], "refused", "the value is missing")
    assert_verdict([*arguments, "--fields", "result=got"], "valid")


def test_an_event_may_have_its_result_beside_an_empty_value():
    rows = [
        {"type": "invoke", "f": "write", "value": 1}, {"type": "ok", "f": "write", "value": 1},
        {"type": "invoke", "f": "read", "value": None}, {"type": "ok", "f": "read", "value": None, "result": 1},
    ]  # fmt: skip
    judge([{"process": 0, "time": at, **row} for at, row in enumerate(rows)], "register", "valid")
