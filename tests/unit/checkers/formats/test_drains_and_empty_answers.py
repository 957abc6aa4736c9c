"""Drains and empty queues as test suites of brokers write them."""

import pytest

from checkers import FormatError, check
from tests.unit.checkers.formats.written import decided, done

BOTH = [done("enqueue", 1), done("enqueue", 2)]
SENT = [done("send", 1), done("send", 2)]
LAST_DRAIN = done("drain", "null", "[]", process=1)


def dequeue(value, **how):
    return done("dequeue", "null", value, **how)


def drain_around(*dequeues, end="<"):
    return ["0 > drain null", *dequeues, f'0 {end} drain "exhausted"']


def drain_in_steps(*values, end='x drain "exhausted"', last=("0 > drain null",)):
    steps = [line for value in values for line in ("0 > drain null", f"0 < dequeue {value}")]
    return [*steps, *last, f"0 {end}"]


HISTORIES = {
    "a drain in steps": ([*BOTH, *drain_in_steps(1, 2)], "valid"),
    "a drain in steps that lacks a value": ([*BOTH, *drain_in_steps(1)], "invalid"),
    "steps with an end that is not invoked": ([*BOTH, *drain_in_steps(1, 2, last=())], "valid"),
    "too few steps with an end that is not invoked": ([*BOTH, *drain_in_steps(1, last=())], "invalid"),
    "too few steps that end well": ([*BOTH, *drain_in_steps(1, end='< drain "exhausted"', last=())], "invalid"),
    "steps that end in a crash": ([*BOTH, *drain_in_steps(1, end="? drain null", last=()), LAST_DRAIN], "valid"),
    "a drain without any step": ([*BOTH, *drain_in_steps()], "invalid"),
    "the word for empty": ([*BOTH, dequeue(1), dequeue(2), dequeue('"empty"')], "valid"),
    "the word for empty among texts": ([done("enqueue", '"a"'), dequeue('"a"'), dequeue('"NO_NEW_MSG"')], "valid"),
    "the word for empty too early": ([*BOTH, dequeue(1), dequeue('"empty"')], "invalid"),
    "the word for empty as a value": ([done("enqueue", '"empty"'), dequeue('"empty"'), dequeue("null")], "valid"),
    "the word for empty as a value, twice": ([done("enqueue", '"empty"'), *[dequeue('"empty"')] * 2], "invalid"),
    "an empty batch": ([*BOTH, dequeue("[1,2]"), dequeue("[]")], "valid"),
    "an empty batch too early": ([*BOTH, dequeue("[1]"), dequeue("[]")], "invalid"),
    "an error that begins with empty": ([*BOTH, dequeue(None, end="x", more='error=["empty",5]')], "invalid"),
    "another error": ([*BOTH, dequeue(None, end="x", more='error=["closed",5]'), dequeue("[1,2]")], "valid"),
    "a drain around its dequeues": ([*BOTH, *drain_around(dequeue(1), dequeue(2))], "valid"),
    "a drain around too few dequeues": ([*BOTH, *drain_around(dequeue(1))], "invalid"),
    "a crashed drain around too few dequeues": ([*BOTH, *drain_around(dequeue(1), end="?"), dequeue(2)], "valid"),
    "a drain that does not say what came out": ([*BOTH, *drain_around(), LAST_DRAIN], "valid"),
    "null as a drain's empty list": ([*BOTH, dequeue(1), dequeue(2), done("drain", "null")], "valid"),
    "null as a drain's empty list too early": ([*BOTH, dequeue(1), done("drain", "null")], "invalid"),
    "null in a drain": ([*BOTH, done("drain", "null", "[1,null]")], "invalid"),
    "a crashed drain took what was sent": ([*SENT, done("drain", "null", end="?"), LAST_DRAIN], "valid"),
    "a failed drain took nothing": ([*SENT, done("drain", "null", end="x"), dequeue("null")], "invalid"),
}  # fmt: skip


@pytest.mark.parametrize("model", ["fifo-queue", "total-queue"])
@pytest.mark.parametrize(("events", "verdict"), HISTORIES.values(), ids=HISTORIES)
def test_verdicts(tmp_path, model, events, verdict):
    assert decided(tmp_path, model, events).verdict == verdict


@pytest.mark.parametrize("model", ["fifo-queue", "total-queue"])
@pytest.mark.parametrize(
    ("mistake", "reason"), [(dequeue("[1,null]"), "null cannot be in a batch"), (done("drain", "null", 1), "a list")]
)
def test_answers_of_another_shape_are_refused(tmp_path, model, mistake, reason):
    with pytest.raises(FormatError, match=reason):
        decided(tmp_path, model, [*BOTH, mistake])


@pytest.mark.parametrize("model", ["fifo-queue", "total-queue"])
@pytest.mark.parametrize(("unanswered", "certain"), [(0, 2), (1, 1)])
def test_the_lost_values_are_counted_and_named(tmp_path, model, unanswered, certain):
    before = [*(done("enqueue", value) for value in range(1, 5)), *[dequeue(None, end="", process=5)] * unanswered]
    loss = decided(tmp_path, model, [*before, done("drain", "null", "[1,4]"), done("enqueue", 9)]).loss
    assert (loss.values, loss.certain, loss.acknowledged) == ((2, 3), certain, 5)


def test_the_lost_values_of_several_queues_are_added_up(tmp_path):
    events = [done("enqueue", value, key=key) for key in "ab" for value in (1, 2)]
    events += [done("drain", "null", "[1]", key="a"), done("drain", "null", "[1,2]", key="b")]
    loss = decided(tmp_path, "total-queue", events).loss
    assert (loss.values, loss.certain, loss.acknowledged) == (("a: 2",), 1, 4)


def test_two_ambiguities_that_only_together_allow_a_history(tmp_path):
    events = [done("enqueue", 1, end="x"), done("dequeue", "nil", 1), done("dequeue", "nil", 1)]
    decision = decided(tmp_path, "total-queue", events, kind="edn")
    assert decision.verdict == "unknown"
    assert [(reading.options, reading.verdict) for reading in decision.readings] == [
        (("--assume failed-enqueue=dropped", "--delivery exactly-once"), "invalid"),
        (("--assume failed-enqueue=unknown", "--delivery at-least-once"), "valid"),
    ]


NOTHING_CAME = ["2\tdequeue\tREQUEST\tnull\tnull", "2\tdequeue\tRESPONSE\tFAILURE\tnull\tnull"]


def openchaos(tmp_path, *lines):
    sent = [f"1\tenqueue\t{event}\t{value}\tnull" for value in (1, 2) for event in ("REQUEST", "RESPONSE\tSUCCESS")]
    path = tmp_path / "history"
    path.write_text("".join(f"{line}\t{1000 + time}\n" for time, line in enumerate([*sent, *lines])))
    return check(path, "total-queue")


@pytest.mark.parametrize(("received", "verdict"), [((1, 2), "valid"), ((1,), "invalid")])
def test_only_the_last_failed_dequeue_of_openchaos_found_an_empty_queue(tmp_path, received, verdict):
    messages = [f"2\tdequeue\tRESPONSE\tSUCCESS\t{value}\tnull" for value in received]
    assert openchaos(tmp_path, *NOTHING_CAME, NOTHING_CAME[0], *messages, *NOTHING_CAME).verdict == verdict


@pytest.mark.parametrize(
    ("line", "reason"), [("2 dequeue REQUEST", "not a line of OpenChaos"), ("2\tdequeue\tRESPONSE\tSUCC", "not 'SUCC'")]
)
def test_a_damaged_line_of_openchaos_is_refused(tmp_path, line, reason):
    with pytest.raises(FormatError, match=reason):
        openchaos(tmp_path, line)
