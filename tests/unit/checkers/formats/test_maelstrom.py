"""Histories with the names and forms of Maelstrom's workloads, each with its near miss."""

import random
from itertools import combinations
from pathlib import Path

import pytest

from checkers import Operation, check
from checkers.linearizability import counters
from checkers.linearizability.models import MAELSTROM_WORKLOADS
from tests.unit.checkers.formats.verdicts import assert_verdict

NEMESIS = "{:type :info, :f :start-partition, :value :majority, :time %d, :process :nemesis, :index %d}"


def done(process, f, value, result=None, kind="ok", more=""):
    """An invocation and its completion."""
    return [(process, "invoke", f, value, more), (process, kind, f, value if result is None else result, more)]


def final(process, value):
    return done(process, "read", "nil", value, more=":final? true, ")


def edn(operations):
    events = [event for operation in operations for event in operation]
    lines = [
        f"{{:type :{kind}, :f :{f}, :value {value}, {more}:time {1000 * index}, :process {process}, :index {index}}}"
        for index, (process, kind, f, value, more) in enumerate(events, 1)
    ]
    return "\n".join([NEMESIS % (0, 0), *lines, ""])


def text_log(operations):
    return "".join(f"{event[0]}\t:{event[1]}\t:{event[2]}\t{event[3]}\n" for one in operations for event in one)


TIMEOUT = ":error :net-timeout, "
STALE = [done(0, "add", 3), done(1, "read", "nil", 0), done(1, "add", -1), done(2, "add", 5, kind="info")]
GOSSIP = [done(0, "broadcast", 1), done(1, "read", "nil"), done(2, "broadcast", 2, kind="info", more=TIMEOUT)]
SWAPPED = [
    done(0, "read", "[0 nil]", kind="fail", more=':error [:key-does-not-exist "not found"], '),
    done(0, "write", "[0 1]"),
    done(1, "cas", "[0 [4 3]]", kind="fail", more=':error [:precondition-failed "had 1"], '),
    done(1, "cas", "[0 [1 2]]"),
]
SENT = [
    done(0, "assign", '["9" "8"]'),
    done(1, "send", '[[:send "9" 1]]', '[[:send "9" [1000 1]]]'),
    done(1, "send", '[[:send "9" 2]]', '[[:send "9" [1001 2]]]'),
    done(0, "poll", "[[:poll]]", '[[:poll {"9" [[1000 1]], "8" nil}]]'),
    done(1, "crash", "nil", kind="info"),
    done(0, "assign", '["9"]', more=":seek-to-beginning? true, "),
]
APPENDED = [done(0, "txn", "[[:r 9 nil] [:append 9 1]]"), done(1, "txn", "[[:append 9 2]]")]
WRITTEN = [done(0, "txn", "[[:r 9 nil] [:w 9 1]]")]

TABLE = [
    ("broadcast", [*GOSSIP, final(0, "[1 2]"), final(1, "[2 1]")], "valid"),
    ("broadcast", [*GOSSIP, final(0, "[1 2]"), final(1, "[2]")], "invalid"),
    ("broadcast", [done(0, "broadcast", 1), done(1, "read", "nil", "[1]")], "valid"),
    ("g-set", [done(0, "read", "nil"), done(0, "add", 1), done(1, "read", "nil", "[1]")], "valid"),
    ("g-set", [done(0, "add", 1), done(1, "read", "nil", "[1 7]")], "invalid"),
    ("pn-counter", [*STALE, final(0, 2), final(1, 2)], "valid"),
    ("pn-counter", [*STALE, final(0, 7), final(1, 2)], "valid"),
    ("pn-counter", [*STALE, final(0, 4), final(1, 2)], "invalid"),
    ("g-counter", [*STALE[:2], final(0, 0), final(1, 3)], "invalid"),
    ("g-counter", [*STALE[:2], done(0, "add", 1)], "unknown"),
    ("lin-kv", [*SWAPPED, done(0, "read", "[0 nil]", "[0 2]")], "valid"),
    ("lin-kv", [*SWAPPED, done(0, "read", "[0 nil]", "[0 1]")], "invalid"),
    ("kafka", [*SENT, done(0, "poll", "[[:poll]]", '[[:poll {"9" [[1000 1] [1001 2]]}]]')], "valid"),
    ("kafka", [*SENT, done(0, "poll", "[[:poll]]", '[[:poll {"9" [[1000 1] [1001 1]]}]]')], "invalid"),
    ("txn-list-append", [*APPENDED, done(0, "txn", "[[:r 9 nil]]", "[[:r 9 [1 2]]]")], "valid"),
    ("txn-list-append", [*APPENDED, done(0, "txn", "[[:r 9 nil]]", "[[:r 9 [2 1]]]")], "invalid"),
    ("txn-rw-register", [*WRITTEN, done(1, "txn", "[[:r 9 nil]]", "[[:r 9 1]]")], "valid"),
    ("txn-rw-register", [*WRITTEN, done(1, "txn", "[[:r 9 nil] [:w 9 2]]")], "invalid"),
]


@pytest.fixture(autouse=True)
def _in_a_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.mark.parametrize(("workload", "operations", "verdict"), TABLE)
def test_a_workload(workload, operations, verdict):
    Path("history.edn").write_text(edn(operations))
    assert_verdict(["history.edn", "--model", *MAELSTROM_WORKLOADS[workload].split()], verdict)


@pytest.mark.parametrize(("operations", "verdict"), [row[1:] for row in TABLE if row[0].endswith("counter")])
def test_without_marks_the_last_read_of_each_process_is_final(operations, verdict):
    Path("history.txt").write_text(text_log(operations))
    assert_verdict(["history.txt", "--model", "counter", "--assume", "counter-reads=final"], verdict)


def test_the_name_of_a_workload_is_answered_with_its_model():
    Path("history.edn").write_text(edn(STALE))
    assert_verdict(["history.edn", "--model", "g-counter"], "refused", "--model counter --assume counter-reads=final")


def test_a_counter_that_is_only_right_at_the_end_gets_the_weaker_question_proposed():
    operations = [*STALE, final(0, 2), final(1, 2)]
    Path("history.edn").write_text(edn(operations))
    assert_verdict(["history.edn", "--model", "counter"], "unknown", "--assume counter-reads=final")
    Path("history.txt").write_text(text_log(operations))
    assert_verdict(["history.txt", "--model", "counter"], "invalid", "--assume counter-reads=final")


@pytest.mark.parametrize("wrong", [4, 9])
def test_a_wrong_final_read_is_invalid_without_an_option_and_so_is_its_minimal_history(wrong):
    Path("history.edn").write_text(edn([*STALE, final(0, wrong), final(1, 2)]))
    assert_verdict(["history.edn", "--model", "counter"], "invalid", f"shows {wrong}")
    for options in ([], ["--assume", "counter-reads=final"]):
        with_options = ["history.edn", "--model", "counter", "--minimize", "--json", *options]
        assert_verdict(with_options, "invalid")
        assert_verdict(["history.minimal.jsonl", "--model", "counter"], "invalid")


def additions_and_final_read(amounts, result):
    additions = [
        Operation(f="add", process=at, invoked=at, outcome="info", argument=amount) for at, amount in enumerate(amounts)
    ]
    return [*additions, Operation(f="read", process=99, invoked=100, returned=101, argument="final", result=result)]


@pytest.mark.parametrize("seed", range(20))
def test_a_final_read_shows_the_sum_of_any_additions_of_unknown_outcome(seed):
    rng = random.Random(seed)
    amounts = rng.choices(rng.sample(range(-9, 10), 3), k=rng.randrange(9))
    sums = {sum(chosen) for size in range(len(amounts) + 1) for chosen in combinations(amounts, size)}
    results = range(min(sums) - 1, max(sums) + 2)
    assert {result for result in results if check(additions_and_final_read(amounts, result), "counter")} == sums


def test_too_many_possible_sums_are_unknown(monkeypatch):
    monkeypatch.setattr(counters, "SUMS_MAX", 7)
    assert check(additions_and_final_read([1, 2, 4], 3), "counter").verdict == "unknown"
