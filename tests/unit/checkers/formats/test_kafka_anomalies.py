"""The anomalies of jepsen.tests.kafka, each with a correct history that differs from it in one thing."""

import re

import pytest

from checkers import FormatError, witness_operations
from tests.unit.checkers.formats.written import decided, done

FIRST, SECOND, THIRD = (f'"{"x" * 100}{number}"' for number in range(3))


def send(offset, value, end="<"):
    return done("send", f"[[:send 5 {value}]]", f"[[:send 5 [{offset} {value}]]]" if end == "<" else None, end=end)


def poll(*messages, end="<", process=1):
    pairs = " ".join(f"[{offset} {value}]" for offset, value in messages)
    return done("poll", "[[:poll]]", f"[[:poll {{5 [{pairs}]}}]]", process=process, end=end)


A = (0, 10)
B = (1, 11)
C = (2, 12)
SENT = [send(*A), send(*B), send(*C)]
SEEN_BY_ANOTHER = poll(A, B, C, process=2)
SUBSCRIBE = done("subscribe", "[5]", process=1)

HISTORIES = {
    "polls in order": ([*SENT, poll(A), poll(B, C)], set()),
    "a skip": ([*SENT, SEEN_BY_ANOTHER, poll(A), poll(C)], {"poll-skip"}),
    "a gap without a message": ([send(*A), send(*C), poll(A), poll(C)], set()),
    "a skip after a poll of unknown outcome": ([*SENT, SEEN_BY_ANOTHER, poll(A), poll(end="?"), poll(C)], set()),
    "a skip after a poll that failed": ([*SENT, SEEN_BY_ANOTHER, poll(A), poll(end="x"), poll(C)], {"poll-skip"}),
    "a poll of unknown outcome with two messages": ([*SENT, SEEN_BY_ANOTHER, poll(A), poll(B, C, end="?")], set()),
    "a poll of unknown outcome that skips": ([*SENT, SEEN_BY_ANOTHER, poll(A), poll(C, end="?")], {"poll-skip"}),
    "a subscriber moves between polls": ([*SENT, SEEN_BY_ANOTHER, SUBSCRIBE, poll(A), poll(C), poll(B)], set()),
    "a subscriber skips within a poll": ([*SENT, SEEN_BY_ANOTHER, SUBSCRIBE, poll(A, C)], {"poll-skip"}),
    "a subscriber goes back within a poll": ([*SENT, SUBSCRIBE, poll(A), poll(C, B)], {"nonmonotonic-poll"}),
    "long values": ([send(0, FIRST), send(1, SECOND), poll((0, FIRST), (1, SECOND))], set()),
    "a long value twice": ([send(0, FIRST), poll((0, FIRST), (1, FIRST))], {"duplicate"}),
    "a long value is lost": ([send(0, FIRST), send(1, SECOND), poll((1, SECOND))], {"lost-write"}),
    "a long value that failed": ([send(0, FIRST), send(1, THIRD, "x"), poll((0, FIRST), (1, THIRD))], {"G1a"}),
}


@pytest.mark.parametrize(("events", "anomalies"), HISTORIES.values(), ids=HISTORIES)
def test_anomalies_are_found_and_only_they(tmp_path, events, anomalies):
    decision = decided(tmp_path, "append-log", events, kind="edn")
    assert decision.verdict == ("invalid" if anomalies else "valid")
    assert decision.counts.keys() >= anomalies


def test_a_skip_is_proved_by_both_polls_and_the_skipped_send(tmp_path):
    decision = decided(tmp_path, "append-log", HISTORIES["a skip"][0], kind="edn")
    assert [(op.f, op.result[1]) for op in witness_operations(decision)] == [("append", 11), ("read", 10), ("read", 12)]


def test_a_long_value_that_nobody_polled_may_be_lost(tmp_path):
    events = [send(0, FIRST), send(1, SECOND), poll((0, FIRST))]
    assert decided(tmp_path, "append-log", events, kind="edn").verdict == "unknown"


@pytest.mark.parametrize(
    ("mistake", "reason"),
    [
        (done("send", "7"), "is neither"),
        (done("send", "[[:send 5]]"), "a send is"),
        (done("send", "[[:send [5] 1]]"), "a key is"),
        (done("send", "[[:send 5 1]]", "[[:send 5 [1 2]]]"), "is not .offset value. of 1"),
        (done("poll", "[[:poll]]", "nil"), "has to say what it showed"),
        (done("poll", "[[:poll]]", "[[:poll {5 [0 10]}]]"), "a poll shows"),
        (send('"1"', 11), "an offset is a whole number"),
        (poll(("[0]", 10)), "an offset is a whole number"),
    ],
)
def test_a_step_of_another_shape_is_refused(tmp_path, mistake, reason):
    with pytest.raises(FormatError, match=reason):
        decided(tmp_path, "append-log", [send(*A), mistake], kind="edn")


def transaction(end, answers=None):
    """Sends 1 to the key 5 and 2 to the key 6."""
    return done("txn", "[[:send 5 1] [:send 6 2]]", answers, process=7, end=end)


def polled(shown):
    return done("poll", "[[:poll]]", f"[[:poll {shown}]]", process=1)


LATER = done("txn", "[[:send 5 3] [:send 6 4]]", "[[:send 5 [20 3]] [:send 6 [30 4]]]")
PLACED = "[[:send 5 [10 1]] [:send 6 [15 2]]]"
BOTH = polled("{5 [[10 1] [20 3]] 6 [[15 2] [30 4]]}")
NEITHER = polled("{5 [[20 3]] 6 [[30 4]]}")
HALF = polled("{5 [[10 1] [20 3]] 6 [[30 4]]}")
TRANSACTIONS = {
    "unknown and whole": ([transaction("?"), LATER, BOTH], {}),
    "unknown and absent": ([transaction("?"), LATER, NEITHER], {}),
    "unknown and torn": ([transaction("?"), LATER, HALF], {"torn-transaction": 1}),
    "unknown and torn, with offsets": ([transaction("?", PLACED), LATER, HALF], {"torn-transaction": 1}),
    "committed and torn": ([transaction("<", PLACED), LATER, HALF], {"lost-write": 1, "torn-transaction": 1}),
    "aborted and absent": ([transaction("x"), LATER, NEITHER], {}),
    "aborted and read": ([transaction("x"), LATER, BOTH], {"G1a": 2}),
}


@pytest.mark.parametrize(("events", "counts"), TRANSACTIONS.values(), ids=TRANSACTIONS)
def test_a_transaction_shows_wholly_or_not_at_all(tmp_path, events, counts):
    decision = decided(tmp_path, "append-log", events, kind="edn")
    assert (decision.verdict, dict(decision.counts)) == ("invalid" if counts else "valid", counts)


@pytest.mark.parametrize(("unseen", "verdict"), [(None, "unknown"), ("lost", "invalid"), ("unread", "valid")])
def test_half_a_transaction_at_the_end_of_the_polls_may_be_unread(tmp_path, unseen, verdict):
    events = [transaction("?"), polled("{5 [[10 1]]}")]
    read = {"assume": {"unseen": unseen}} if unseen else None
    assert decided(tmp_path, "append-log", events, kind="edn", read=read).verdict == verdict


def test_an_aborted_read_is_proved_by_its_send_and_by_the_read_at_the_offset_of_the_file(tmp_path):
    decision = decided(tmp_path, "append-log", TRANSACTIONS["aborted and read"][0], kind="edn")
    assert [(op.outcome, op.result) for op in witness_operations(decision)] == [("fail", None), ("ok", [10, 1])]


@pytest.mark.parametrize(
    ("events", "text"),
    [
        ([send(70, 1), send(70, 2), poll((70, 1))], "offset 70 was given twice"),
        ([send(70, 1), send(90, 2), poll((70, 1), (80, 9))], "found 9 at offset 80"),
        ([send(90, 1), send(70, 2), poll((70, 2), (90, 1))], "at offset 90 had returned.*stands at offset 70"),
    ],
)
def test_sentences_have_the_offsets_of_the_file(tmp_path, events, text):
    assert re.search(text, decided(tmp_path, "append-log", events, kind="edn").witness.text)
