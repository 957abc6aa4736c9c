"""Histories that differ in one thing from what is read plainly: each keeps its verdict, or is said to be open.

An event is `PROCESS TYPE F VALUE`, with `> < x ?` for invoke, ok, fail and info, and members behind a bar.
"""

import json
from pathlib import Path

import pytest

from checkers import FormatError, History, check
from tests.unit.checkers.formats.written import edn, jsonl

WRITTEN_X_READ = "0 > write 1 | key=%s\n0 < write 1 | key=%s\n1 > read null | key=%s\n1 < read %s | key=%s"

EDN = {
    "another key's value": ("register", "invalid", """
        0 > write 1 | :key :x
        0 < write 1 | :key :x
        0 > write 2 | :key :y
        0 < write 2 | :key :y
        1 > read nil | :key :x
        1 < read 2 | :key :x"""),
    "the key in the answer only": ("register", "valid", """
        0 > write 1 | :key :x
        0 < write 1 | :key :x
        0 > write 2 | :key :y
        0 < write 2 | :key :y
        1 > read nil
        1 < read 1 | :key :x"""),
    "a register that holds pairs": ("register", "valid", """
        0 > write [1 2]
        0 < write [1 2]
        1 > read nil
        1 < read [1 2]"""),
    "a register that holds pairs, wrong": ("register", "invalid", """
        0 > write [1 2]
        0 < write [1 2]
        0 > write [1 3]
        0 < write [1 3]
        1 > read nil
        1 < read [1 2]"""),
    "tuples, wrong": ("register", "invalid", """
        0 > write [:a 2]
        0 < write [:a 2]
        0 > write [:b 3]
        0 < write [:b 3]
        1 > read [:a nil]
        1 < read [:a 3]"""),
    "tuples and a crash without one": ("register", "valid", """
        0 > write [:a 2]
        0 ? write :timeout
        1 > read [:a nil]
        1 < read [:a 2]
        1 > read [:b nil]
        1 < read [:b nil]"""),
    "compare-and-set alone": ("cas-register", "invalid", """
        0 > write 0
        0 < write 0
        0 > cas [0 1]
        0 < cas [0 1]
        0 > cas [0 1]
        0 < cas [0 1]"""),
    "a keyword and a string of the same name": ("register", "invalid", """
        0 > write :x
        0 < write :x
        1 > read nil
        1 < read "x\""""),
    "a ratio and a string": ("register", "invalid", """
        0 > write 1/3
        0 < write 1/3
        1 > read nil
        1 < read "1/3\""""),
    "an exact decimal and a string": ("register", "invalid", """
        0 > write 0.12345678901234567891M
        0 < write 0.12345678901234567891M
        1 > read nil
        1 < read "0.12345678901234567891\""""),
    "the same decimal": ("register", "valid", """
        0 > write 0.12345678901234567891M
        0 < write 0.12345678901234567891M
        1 > read nil
        1 < read 0.123456789012345678910M"""),
    "sets are sets": ("register", "valid", """
        0 > write #{1 "a" :b}
        0 < write #{:b 1 "a"}
        1 > read nil
        1 < read #{"a" :b 1}"""),
    "vectors are no sets": ("register", "invalid", """
        0 > write [1 2 3]
        0 < write [1 2 3]
        1 > read nil
        1 < read [3 2 1]"""),
    "maps are maps": ("register", "valid", """
        0 > write {:a 1, 2 [3]}
        0 < write {2 [3], :a 1}
        1 > read nil
        1 < read {2 [3], :a 1}"""),
    "a first value for every key": ("register", "unknown", """
        0 > read [:a nil]
        0 < read [:a 0]
        0 > write [:b 5]
        0 < write [:b 5]
        0 > read [:b nil]
        0 < read [:b 5]"""),
    "two first values": ("register", "invalid", """
        0 > read nil
        0 < read 0
        0 > read nil
        0 < read 7"""),
    "a first value that comes back": ("register", "invalid", """
        0 > read nil
        0 < read 0
        0 > write 1
        0 < write 1
        0 > read nil
        0 < read 0"""),
    "a first value that is written later": ("cas-register", "unknown", """
        0 > read nil
        0 < read 0
        0 > cas [0 3]
        0 < cas [0 3]
        0 > write 0
        0 < write 0"""),
    "a lock each, named as the value": ("mutex", "unknown", """
        0 > acquire "a"
        0 < acquire "a"
        1 > acquire "b"
        1 < acquire "b\""""),
    "a lock each, beside the value": ("mutex", "valid", """
        0 > acquire nil | :lock "a"
        0 < acquire nil | :lock "a"
        1 > acquire nil | :lock "b"
        1 < acquire nil | :lock "b\""""),
    "one lock twice": ("mutex", "invalid", """
        0 > acquire "a"
        0 < acquire "a"
        1 > acquire "a"
        1 < acquire "a\""""),
    "a batch put in, in order": ("fifo-queue", "valid", """
        0 > enqueue [1 2 3]
        0 < enqueue [1 2 3]
        1 > dequeue nil
        1 < dequeue 1
        1 > dequeue nil
        1 < dequeue 2
        1 > dequeue nil
        1 < dequeue 3"""),
    "a batch put in, out of order": ("fifo-queue", "invalid", """
        0 > enqueue [1 2 3]
        0 < enqueue [1 2 3]
        1 > dequeue nil
        1 < dequeue 2
        1 > dequeue nil
        1 < dequeue 1
        1 > dequeue nil
        1 < dequeue 3"""),
    "a batch taken out of order": ("fifo-queue", "invalid", """
        0 > enqueue 1
        0 < enqueue 1
        0 > enqueue 2
        0 < enqueue 2
        1 > dequeue nil
        1 < dequeue [2 1]"""),
    "a fifo queue that is drained": ("fifo-queue", "valid", """
        0 > enqueue 1
        0 < enqueue 1
        0 > enqueue 2
        0 < enqueue 2
        1 > dequeue nil
        1 < dequeue 1
        1 > drain nil
        1 < drain [2]"""),
    "a fifo queue that is drained out of order": ("fifo-queue", "invalid", """
        0 > enqueue 1
        0 < enqueue 1
        0 > enqueue 2
        0 < enqueue 2
        1 > drain nil
        1 < drain [2 1]"""),
    "a drain that missed one": ("fifo-queue", "invalid", """
        0 > enqueue 1
        0 < enqueue 1
        0 > enqueue 2
        0 < enqueue 2
        1 > drain nil
        1 < drain [1]"""),
    "a crashed drain may have taken it": ("fifo-queue", "valid", """
        0 > enqueue 1
        0 < enqueue 1
        0 > enqueue 2
        0 < enqueue 2
        1 > drain nil
        1 ? drain nil
        2 > dequeue nil
        2 < dequeue nil"""),
    "a crashed drain that showed what was put in later": ("total-queue", "invalid", """
        1 > drain nil
        1 ? drain [1]
        0 > enqueue 1
        0 < enqueue 1"""),
    "exhausted while something was inside": ("total-queue", "unknown", """
        0 > enqueue 1
        0 < enqueue 1
        1 > dequeue nil
        1 x dequeue nil | :error :exhausted
        1 > drain nil
        1 < drain [1]"""),
    "dequeues in a drain, one missing": ("total-queue", "invalid", """
        0 > enqueue 1
        0 < enqueue 1
        0 > enqueue 2
        0 < enqueue 2
        0 > drain nil
        0 > dequeue nil
        0 < dequeue 1
        0 > dequeue nil
        0 x dequeue nil
        0 < drain :exhausted"""),
    "a send that Kafka lost": ("append-log", "invalid", """
        0 > send [[:send :a 1]]
        0 < send [[:send :a [0 1]]]
        0 > send [[:send :a 2]]
        0 < send [[:send :a [1 2]]]
        1 > poll [[:poll]]
        1 < poll [[:poll {:a [[1 2]]}]]"""),
    "Kafka's offsets by partition": ("append-log", "valid", """
        0 > send [[:send 5 1]]
        0 < send [[:send 5 [0 1]]]
        0 > send [[:send 6 1]]
        0 < send [[:send 6 [0 1]]]
        1 > poll [[:poll]]
        1 < poll [[:poll {5 [[0 1]], 6 [[0 1]]}]]"""),
    "a consumer that went back": ("append-log", "invalid", """
        0 > send [[:send 5 1]]
        0 < send [[:send 5 [0 1]]]
        1 > poll [[:poll]]
        1 < poll [[:poll {5 [[0 1]]}]]
        1 > poll [[:poll]]
        1 < poll [[:poll {5 [[0 1]]}]]"""),
    "a transaction of Kafka's, among what clients do besides": ("append-log", "valid", """
        0 > txn [[:send 5 1] [:send 5 2]]
        0 < txn [[:send 5 [0 1]] [:send 5 [1 2]]]
        0 > crash nil
        0 ? crash nil
        1 > txn [[:poll] [:send 6 1]]
        1 < txn [[:poll {5 [[0 1] [1 2]]}] [:send 6 [3 1]]]
        1 > assign [5 6] | :seek-to-beginning? true
        1 < assign [5 6] | :seek-to-beginning? true
        1 > poll [[:poll]]
        1 < poll [[:poll {5 [[0 1]], 6 [[3 1]]}]]"""),
    "a transaction whose messages changed places": ("append-log", "invalid", """
        0 > txn [[:send 5 1] [:send 5 2]]
        0 < txn [[:send 5 [1 1]] [:send 5 [0 2]]]
        1 > poll [[:poll]]
        1 < poll [[:poll {5 [[0 2] [1 1]]}]]"""),
    "a transaction that polled what it had not committed": ("append-log", "invalid", """
        0 > txn [[:send 5 1] [:poll]]
        0 < txn [[:send 5 [0 1]] [:poll {5 [[0 1]]}]]"""),
    "an aborted transaction that was polled": ("append-log", "invalid", """
        0 > txn [[:send 5 1] [:send 6 2]]
        0 x txn [[:send 5 1] [:send 6 2]]
        1 > poll [[:poll]]
        1 < poll [[:poll {5 [[0 1]]}]]"""),
    "a transaction that may have been aborted": ("append-log", "valid", """
        0 > txn [[:send 5 1]]
        0 < txn [[:send 5 [0 1]]]
        0 > txn [[:send 5 2]]
        0 ? txn [[:send 5 [2 2]]]
        2 > txn [[:send 5 3]]
        2 < txn [[:send 5 [4 3]]]
        1 > poll [[:poll]]
        1 < poll [[:poll {5 [[0 1] [4 3]]}]]"""),
    "the last message was never polled": ("append-log", "unknown", """
        0 > send [[:send 5 1]]
        0 < send [[:send 5 [0 1]]]
        1 > poll [[:poll]]
        1 < poll [[:poll {}]]"""),
    "an answer for another partition": ("append-log", "refused", """
        0 > send [[:send 5 1]]
        0 < send [[:send 6 [0 1]]]"""),
    "queues with keys in their values": ("fifo-queue", "valid", """
        0 > enqueue [:a 1]
        0 < enqueue [:a 1]
        0 > enqueue [:b 2]
        0 < enqueue [:b 2]
        1 > dequeue [:b nil]
        1 < dequeue [:b 2]
        1 > dequeue [:a nil]
        1 < dequeue [:a 1]
        1 > dequeue [:a nil]
        1 < dequeue [:a nil]"""),
    "a queue that is named in answers only": ("fifo-queue", "valid", """
        0 > enqueue 1
        0 ? enqueue 1
        2 > enqueue 2
        2 < enqueue 2 | :key :b
        1 > dequeue nil
        1 < dequeue 1 | :key :a
        1 > dequeue nil
        1 < dequeue 2 | :key :b"""),
    "a log that is named in answers only": ("append-log", "valid", """
        0 > append [nil 1]
        0 ? append [nil 1]
        2 > append [nil 2]
        2 < append [0 2] | :key :b
        1 > read [0 nil]
        1 < read [0 1] | :key :a"""),
    "an operation that changes something": ("register", "refused", """
        0 > write 1
        0 < write 1
        0 > delete nil
        0 < delete nil"""),
    "steps of one register at a time": ("register", "invalid", """
        0 > write [[:w 9 2]]
        0 < write [[:w 9 2]]
        0 > read [[:r 9 nil]]
        0 < read [[:r 9 nil]]"""),
    "transactions by key": ("multi-register", "invalid", """
        0 > txn [:a [[:w 9 2]]]
        0 < txn [:a [[:w 9 2]]]
        0 > txn [:b [[:r 9 nil]]]
        0 < txn [:b [[:r 9 2]]]
        0 > txn [:a [[:r 9 nil]]]
        0 < txn [:a [[:r 9 2]]]"""),
    "a list that lost an element": ("list-append", "invalid", """
        0 > txn [[:append :x 1] [:r :y nil]]
        0 < txn [[:append :x 1] [:r :y nil]]
        1 > txn [[:r :x nil]]
        1 < txn [[:r :x nil]]"""),
    "steps beside a string of a keyword's name": ("list-append", "valid", """
        0 > txn [[:append :x "x"]]
        0 < txn [[:append :x "x"]]
        1 > txn [[:r :x nil]]
        1 < txn [[:r :x ["x"]]]"""),
    "a list that may have begun with something": ("list-append", "unknown", """
        0 > txn [[:append 1 7]]
        0 < txn [[:append 1 7]]
        1 > txn [[:r 1 nil]]
        1 < txn [[:r 1 [0 7]]]"""),
    "a list that shows what failed before anybody had read it": ("list-append", "invalid", """
        0 > txn [[:append 1 7]]
        0 x txn [[:append 1 7]]
        1 > txn [[:r 1 nil]]
        1 < txn [[:r 1 [7]]]"""),
    "a register in a transaction that may have begun with 0": ("rw-register", "unknown", """
        1 > txn [[:r 1 nil]]
        1 < txn [[:r 1 0]]"""),
    "a counter that may have begun with 5": ("counter", "unknown", """
        0 > read nil
        0 < read 5
        0 > add 1
        0 < add 1"""),
    "a counter that goes up and down by one": ("counter", "valid", """
        0 > increment nil
        0 < increment nil
        0 > increment 3
        0 < increment 3
        0 > decrement nil
        0 < decrement nil
        0 > read nil
        0 < read 3"""),
    "counters by key, of which one may have begun with 5": ("counter", "unknown", """
        0 > add [1 5]
        0 < add [1 5]
        1 > read [1 nil]
        1 < read [1 5]
        1 > read [2 nil]
        1 < read [2 5]"""),
    "a counter that lost an addition": ("counter", "invalid", """
        0 > add 1
        0 < add 1
        0 > read nil
        0 < read 0"""),
    "only answers": ("register", "refused", """
        0 < write 1
        0 < read 1"""),
}  # fmt: skip

JSON = {
    "keys of two types": ("register", "valid", """
        0 > write 1 | key=1
        0 < write 1 | key=1
        0 > write 2 | key="1"
        0 < write 2 | key="1"
        1 > read null | key=1
        1 < read 1 | key=1"""),
    "a store whose keys stand beside the values": ("kv", "invalid", """
        0 > put 1 | key="a"
        0 < put 1 | key="a"
        0 > put 2 | key="b"
        0 < put true | key="b"
        1 > get null | key="a"
        1 < get 2 | key="a\""""),
    "exact decimals": ("register", "invalid", """
        0 > write 0.12345678901234567890
        0 < write 0.12345678901234567890
        1 > read null
        1 < read 0.12345678901234567891"""),
    "a first value": ("register", "unknown", """
        1 > read null
        1 < read 0"""),
    "tuples": ("register", "valid", """
        0 > write ["a",1]
        0 < write ["a",1]
        0 > write ["b",2]
        0 < write ["b",2]
        1 > read ["a",null]
        1 < read ["a",1]"""),
    "tuples, wrong": ("register", "invalid", """
        0 > write ["a",1]
        0 < write ["a",1]
        0 > write ["b",2]
        0 < write ["b",2]
        1 > read ["a",null]
        1 < read ["a",2]"""),
    "topic and partition": ("append-log", "valid", """
        0 > append [null,"a"] | topic="t" partition=0
        0 < append [0,"a"] | topic="t" partition=0
        0 > append [null,"b"] | topic="t" partition=1
        0 < append [0,"b"] | topic="t" partition=1
        0 > append [null,"c"] | topic="u" partition=0
        0 < append [0,"c"] | topic="u" partition=0"""),
    "empty told as a failure": ("fifo-queue", "invalid", """
        0 > enqueue 1
        0 < enqueue 1
        1 > dequeue null
        1 x dequeue null | error="empty\""""),
    "a batch taken": ("fifo-queue", "valid", """
        0 > enqueue 1
        0 < enqueue 1
        0 > enqueue 2
        0 < enqueue 2
        1 > dequeue null
        1 < dequeue [1,2]"""),
    "a lock each, named as the value": ("mutex", "unknown", """
        0 > acquire "a"
        0 < acquire "a"
        1 > acquire "b"
        1 < acquire "b\""""),
    "a failure that may mean empty": ("fifo-queue", "unknown", """
        0 > enqueue 1
        0 < enqueue 1
        1 > dequeue null
        1 x dequeue null"""),
    "a failure for another reason": ("fifo-queue", "valid", """
        0 > enqueue 1
        0 < enqueue 1
        1 > dequeue null
        1 x dequeue null | error="timeout"
        1 > dequeue null
        1 < dequeue 1"""),
    "a compare-and-set that may have compared": ("cas-register", "unknown", """
        0 > write 2
        0 < write 2
        0 > cas [2,3]
        0 x cas [2,3]
        1 > read null
        1 < read 2"""),
    "how it ended beside the type": ("register", "valid", """
        0 > Write 2 | status="success"
        0 < Write 2 | status="success"
        0 > Write 3 | status="success"
        0 < Write 3 | status="timeout"
        1 > Read null | status="success"
        1 < Read 2 | status="success\""""),
    "a word that may say only that no good answer came": ("register", "unknown", """
        0 > write 2 | status="ok"
        0 < write 2 | status="ok"
        0 > write 3 | status="ok"
        0 < write 3 | status="failed"
        1 > read null | status="ok"
        1 < read 3 | status="ok\""""),
    "a misspelt member": ("register", "refused", """
        0 > write 2
        0 < write 2 | eror="x\""""),
}  # fmt: skip

CASES = [*((name, edn, *case) for name, case in EDN.items()), *((name, jsonl, *case) for name, case in JSON.items())]


@pytest.mark.parametrize(
    ("name", "written", "model", "verdict", "text"), CASES, ids=[f"{one[1].__name__}: {one[0]}" for one in CASES]
)
def test_a_near_miss(name: str, written, model: str, verdict: str, text: str, tmp_path: Path) -> None:
    """By the verdict; what is refused says why."""
    path = tmp_path / "history"
    path.write_text(written(text))
    if verdict == "refused":
        with pytest.raises(FormatError, match=r"line \d+: "):
            check(path, model)
    else:
        assert check(path, model).verdict == verdict, name


MEMBERS = """
    0 > write 1 | %s="a"
    0 < write 1 | %s="a"
    0 > write 2 | %s="b"
    0 < write 2 | %s="b"
    1 > read null | %s="a"
    1 < read 1 | %s="a"
"""


@pytest.mark.parametrize(
    ("member", "verdict"),
    [("key", "valid"), ("partition", "valid"), ("shard", "unknown"), ("item", "unknown"), ("host", "invalid")],
)
def test_ignored_members_may_name_objects(member: str, verdict: str, tmp_path: Path) -> None:
    """A member of unknown meaning is judged both ways; which computer it was never tells objects apart."""
    path = tmp_path / "history"
    path.write_text(jsonl(MEMBERS.replace("%s", member)))
    history = History.read(path, "register", unknown_fields=True)
    assert check(history, "register").verdict == verdict
    assert json.loads(path.read_text().split("\n")[0])[member] == "a"


@pytest.mark.parametrize("day", ["2026-01-01T00:00:00.", "2026-01-01 00:00:00,", "20260101T000000."])
def test_times_of_day_count_to_the_nanosecond(day: str, tmp_path: Path) -> None:
    """Within one microsecond, and one after the other all the same."""
    calls = [("write", 1, None), ("write", 2, None), ("read", None, 1)]
    rows = [
        {"client": at, "op": f, "start": f"{day}0000001{2 * at}Z",
         "end": f"{day}0000001{2 * at + 1}Z", "input": asked, "output": told}
        for at, (f, asked, told) in enumerate(calls)
    ]  # fmt: skip
    path = tmp_path / "history"
    path.write_text("".join(json.dumps(row) + "\n" for row in rows))
    assert check(path, "register").verdict == "invalid"
