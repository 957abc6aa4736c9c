"""Histories of several queues, logs or registers, in which some operations do not name their object."""

import pytest

from checkers import FormatError, History
from checkers.linearizability.formats import read
from tests.unit.checkers.formats.written import decided, done


def enqueue(value, key=None, **how):
    return done("enqueue", value, key=key, **how)


def dequeue(value, key=None, **how):
    return done("dequeue", "null", value, key=key, **how)


def drain(values, key=None, **how):
    return done("drain", "null", values, key=key, **how)


TWO = [enqueue(1, "a"), enqueue(2, "b")]
CRASHED = {"process": 9, "end": ""}

QUEUES = {
    "dequeues take from the queue of their value": ([*TWO, dequeue(2), dequeue(1), dequeue("null")], "valid"),
    "a value comes twice": ([*TWO, dequeue(2), dequeue(2)], "invalid"),
    "a value of no queue": ([*TWO, dequeue(3)], "invalid"),
    "nothing found though one queue holds a value": ([*TWO, dequeue(1), dequeue("null")], "invalid"),
    "a drain of all queues": ([*TWO, drain("[2,1]")], "valid"),
    "a drain misses a value": ([*TWO, drain("[1]")], "invalid"),
    "a drain shows a value of no queue": ([*TWO, drain("[1,2,3]")], "invalid"),
    "one crashed dequeue for two missing values": ([*TWO, dequeue(None, **CRASHED), drain("[]")], "unknown"),
    "a crashed dequeue of the only queue": ([enqueue(1, "a"), dequeue(None, **CRASHED), drain("[]")], "valid"),
    "a crashed enqueue comes out of one queue": (
        [*TWO, enqueue(3, **CRASHED), drain("[1,3]", "a"), dequeue(2)], "valid",
    ),
    "a crashed enqueue comes out of two queues": (
        [*TWO, enqueue(3, **CRASHED), drain("[1,3]", "a"), drain("[2,3]", "b")], "invalid",
    ),
    "a crashed enqueue comes out of a drain of all": ([*TWO, enqueue(3, **CRASHED), drain("[1,2,3]")], "valid"),
    "a crashed enqueue repeats one that failed": (
        [*TWO, enqueue(3, "a", end="x"), enqueue(3, **CRASHED), drain("[1,3]", "a"), dequeue(2)], "valid",
    ),
    "a crashed enqueue repeats one that succeeded": (
        [*TWO, enqueue(1, **CRASHED), dequeue(1, "a"), dequeue(1, "a"), dequeue(2)], "valid",
    ),
    "an enqueue without a queue is drained": ([*TWO, enqueue(3), drain("[1,2,3]")], "valid"),
    "an enqueue without a queue is lost": ([*TWO, enqueue(3), drain("[1,2]")], "invalid"),
    "an enqueue without a queue is in no drain of a queue": (
        [*TWO, enqueue(3), drain("[1]", "a"), drain("[2]", "b")], "unknown",
    ),
    "an enqueue failed in another queue": ([*TWO, enqueue(1, "b", end="x"), dequeue(1), dequeue(2)], "valid"),
    "a value of two queues": ([enqueue(1, "a"), enqueue(1, "b"), dequeue(1), dequeue(1)], "unknown"),
    "a value of two queues in a drain": ([enqueue(1, "a"), enqueue(1, "b"), drain("[1,1]")], "unknown"),
    "a value of two queues beside a loss": ([*TWO, enqueue(1, "c"), drain("[1,1]")], "invalid"),
    "a failed dequeue may have found nothing": ([*TWO, dequeue(None, end="x")], "unknown"),
    "a failed dequeue after the last value": ([*TWO, dequeue(1), dequeue(2), dequeue(None, end="x")], "valid"),
}  # fmt: skip


@pytest.mark.parametrize("model", ["fifo-queue", "total-queue"])
@pytest.mark.parametrize(("events", "verdict"), QUEUES.values(), ids=QUEUES)
def test_queues(tmp_path, model, events, verdict):
    assert decided(tmp_path, model, events).verdict == verdict


def append(offset, value, key=None, **how):
    return done("append", f"[null,{value}]", f"[{offset},{value}]", key=key, **how)


def read_at(offset, value, key):
    return done("read", f"[{offset},null]", f"[{offset},{value}]", key=key)


TWO_LOGS = [append(0, 1, "a"), append(0, 2, "b")]

LOGS = {
    "a crashed append is read in one log": ([append(1, 3, **CRASHED), read_at(1, 3, "a"), read_at(1, 3, "a")], "valid"),
    "a crashed append in two logs": ([append(1, 3, **CRASHED), read_at(1, 3, "a"), read_at(1, 3, "b")], "invalid"),
    "a crashed append is never read": ([append(1, 3, **CRASHED), read_at(1, "null", "a")], "valid"),
    "a hole that nothing fills": ([append(2, 4, "a")], "invalid"),
    "one crashed append for two holes": ([append(1, 3, **CRASHED), append(2, 4, "a"), append(2, 5, "b")], "unknown"),
    "a crashed append repeats one that failed": (
        [append(1, 3, "a", end="x"), append(1, 3, **CRASHED), read_at(1, 3, "a")], "valid",
    ),
    "a crashed append repeats one that succeeded": ([append(1, 1, **CRASHED), read_at(1, 1, "a")], "valid"),
}  # fmt: skip


@pytest.mark.parametrize(("events", "verdict"), LOGS.values(), ids=LOGS)
def test_logs(tmp_path, events, verdict):
    assert decided(tmp_path, "append-log", [*TWO_LOGS, *events]).verdict == verdict


def test_a_write_that_names_no_register_is_refused(tmp_path):
    with pytest.raises(FormatError, match="names no object"):
        decided(tmp_path, "register", [done("write", 1, key="a"), done("write", 2, **CRASHED)])


@pytest.mark.parametrize(("seen", "verdict"), [(1, "valid"), (2, "invalid")])
def test_transactions_with_independent_keys(tmp_path, seen, verdict):
    events = [
        done("txn", '["a",[["write","x",1]]]'),
        done("txn", '["b",[["write","x",2]]]'),
        done("txn", '["a",[["read","x",null]]]', f'["a",[["read","x",{seen}]]]'),
    ]
    assert decided(tmp_path, "multi-register", events, init={"x": 0}).verdict == verdict


@pytest.mark.parametrize(("seen", "verdict"), [(1, "valid"), (2, "invalid")])
def test_a_keyed_read_may_have_its_answer_in_the_invocation(tmp_path, seen, verdict):
    events = [done("write", '["a",1]'), done("write", '["b",2]'), done("read", '["b",null]', '["b",2]')]
    assert decided(tmp_path, "register", [*events, done("read", f'["a",{seen}]')]).verdict == verdict


@pytest.mark.parametrize(
    ("mistake", "reason"),
    [(done("write", 2), "like the others"), (done("read", '["a",null]', '["b",1]'), 'but asked was "a"')],
)
def test_keyed_values_of_another_shape_are_refused(tmp_path, mistake, reason):
    with pytest.raises(FormatError, match=reason):
        decided(tmp_path, "register", [done("write", '["a",1]'), mistake], read={"keyed": True})


def named(key, f, argument, result=None, end="<"):
    """An operation whose events both name the key."""
    return f"0 > {f} {argument} | key={key}\n0 {end} {f} {result or argument} | key={key}"


COLUMNS = {
    "register": lambda key, value: (named(key, "write", value), named(key, "read", "null", value)),
    "fifo-queue": lambda key, value: (named(key, "enqueue", value), named(key, "dequeue", "null", value)),
    "append-log": lambda key, value: (
        named(key, "append", f"[null,{value}]", f"[0,{value}]"),
        named(key, "read", "[0,null]", f"[0,{value}]"),
    ),
}


@pytest.mark.parametrize("model", COLUMNS)
@pytest.mark.parametrize(("first", "second"), [(0, -1), ('"b"', '"a"')])
@pytest.mark.parametrize(("seen", "verdict"), [(7, "valid"), (8, "invalid")])
def test_long_histories_are_split_into_columns_by_key(tmp_path, monkeypatch, model, first, second, seen, verdict):
    monkeypatch.setattr(read, "COLUMNS_FROM", 1)
    both = COLUMNS[model]
    events = [both(first, 7)[0], *both(second, 8), both(first, seen)[1]]
    decision = decided(tmp_path, model, events)
    assert len(History.read(tmp_path / "history.jsonl", model)._parts) == 2
    assert decision.verdict == verdict
    assert all(witness.text.startswith(str(first).strip('"') + ": ") for witness in decision.witnesses)


def test_a_long_keyed_history_of_failures_is_unknown(tmp_path, monkeypatch):
    monkeypatch.setattr(read, "COLUMNS_FROM", 1)
    events = [named(key, "write", 1, end="x") for key in (1, 2)]
    assert decided(tmp_path, "register", events).verdict == "unknown"
