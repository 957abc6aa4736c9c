"""first-in-first-out: what consumers took out of a queue, as a black box: each anomaly, a near miss, and all against
every order."""

import random
from collections import Counter
from collections.abc import Callable, Iterable
from typing import Any

import pytest

from checkers.checks.order import consumer_streams, first_in_first_out
from checkers.checks.order.first_in_first_out import check_first_in_first_out
from checkers.facts.facts import gather
from checkers.history.event import EventType
from checkers.judging.judgement import judge
from checkers.linearizability.operations import Operation
from checkers.results.reasons import ReasonKind
from checkers.results.verdict import Record, Severity, Validity
from tests.examples import examples
from tests.unit.checkers.linearizability.decisions import shown
from tests.unit.checkers.linearizability.histories import KINDS, changed, history, shape
from tests.unit.checkers.linearizability.oracle import brute_force
from tests.unit.checkers.story import MS, NODES, QUEUE, Story


def c4(story: Story) -> Record:
    return check_first_in_first_out(gather(story.history()))


def types(record: Record) -> set[str]:
    return {anomaly.type for anomaly in record.anomalies if anomaly.severity is Severity.VIOLATION}


def reading(text: str, group: str | None = "g", mode: str = "assign") -> Story:
    story = Story(mode=mode)
    story.reader = group
    return story.tell(text)


SENT = "0>s(a) 0<s(a)@0 0>s(b) 0<s(b)@1"
TWO = "0>s(a) 1>s(b) 0<s(a)@1 1<s(b)@0"

CASES: list[tuple[str, Callable[[], Story], Callable[[], Story]]] = [
    ("fresh", lambda: reading("1>poll 1<poll=[0:z]"), lambda: reading("0>s(z) 1>poll 1<poll=[0:z]")),
    (
        "fresh",  # its send had certainly failed
        lambda: reading("0>s(z) 0xs(z) 1>poll 1<poll=[0:z]"),
        lambda: reading("0>s(z) 0?s(z) 1>poll 1<poll=[0:z]"),
    ),
    (
        "order",  # a weaker status does not say when a send was over
        lambda: reading(f"{SENT} 1>poll 1<poll=[0:b] 1>poll 1<poll=[1:a]"),
        lambda: reading("0>s(a) 0<s(a)!FLUSH_SLAVE_TIMEOUT 0>s(b) 0<s(b) 1>poll 1<poll=[0:b] 1>poll 1<poll=[1:a]"),
    ),
    (
        "order",  # polls of a group
        lambda: reading(f"{SENT} 1>poll 1<poll=[0:b] 1>poll 1<poll=[1:a]"),
        lambda: reading(f"{TWO} 1>poll 1<poll=[0:b] 1>poll 1<poll=[1:a]"),
    ),
    (
        "order",  # skipped for ever
        lambda: reading("0>s(a) 0<s(a) 0>s(b) 0<s(b) 1>poll 1<poll=[0:b]"),
        lambda: reading("0>s(a) 0<s(a) 0>s(b) 0<s(b) 1>poll 1<poll=[0:a]"),
    ),
    (
        "fresh",  # read before it was sent
        lambda: reading("1>poll 1<poll=[0:a] 0>s(a) 0<s(a)@0"),
        lambda: reading("1>poll 0>s(a) 1<poll=[0:a] 0<s(a)@0"),
    ),
    (
        "order",  # of one process without a group
        lambda: reading(f"{SENT} 1>poll 1<poll=[0:b] 1>poll 1<poll=[1:a]", None),
        lambda: reading(f"{SENT} 1>poll 1<poll=[0:a] 2>poll 2<poll=[0:a,1:b] 1>poll 1<poll=[1:b]", None),
    ),
]


@pytest.mark.parametrize(("kind", "caught", "passes"), CASES, ids=[f"{n}-{case[0]}" for n, case in enumerate(CASES)])
def test_each_anomaly_is_caught_and_its_near_miss_passes(
    kind: str, caught: Callable[[], Story], passes: Callable[[], Story]
) -> None:
    record = c4(caught())
    assert types(record) == {kind}
    assert record.valid is Validity.INVALID
    assert record.anomalies[0].core
    assert record.anomalies[0].text.startswith(f"in {QUEUE}, ")
    near = c4(passes())
    assert near.valid is Validity.VALID, near.reasons


def test_reading_again_is_a_redelivery_and_is_counted() -> None:
    story = reading(f"{SENT} 1>poll 1<poll=[0:a,1:b] 1>seek@0 1<poll=[0:a,1:b]")
    record = c4(story)
    assert record.valid is Validity.VALID, record.reasons
    assert record.counts["redeliveries"] == 2
    assert record.coverage["streams"] == 1.0


def test_a_later_seek_does_not_excuse_a_skipped_message() -> None:
    skips_b = f"{SENT} 0>s(c) 0<s(c)@2 1>poll 1<poll=[0:a] 1>poll 1<poll=[2:c]"
    story = reading(f"{skips_b} 1>seek@3 1<poll=[]").drain("[a,b,c]")
    assert c4(story).valid is Validity.INVALID


PASSED_OVER: list[tuple[Story, str]] = [
    (reading(f"{SENT} 1>poll 1<poll=[1:b]", None), "beyond messages"),
    (reading(f"{SENT} 0>s(c) 0<s(c)@2 1>poll 1<poll=[0:a] 1>seek@2 1<poll=[2:c]").drain("[a,b,c]"), "beyond messages"),
    (reading(f"{SENT} 1>poll 1<moved 1>poll 1<poll=[1:b]").drain("[a,b]"), "beyond messages"),
    (reading(f"{SENT} 1>poll 1<poll=[1:b]", "g", "subscribe"), "without an assignment"),
]


@pytest.mark.parametrize(("story", "reason_part"), PASSED_OVER, ids=range(len(PASSED_OVER)))
def test_who_may_leave_messages_out_is_not_judged(story: Story, reason_part: str) -> None:
    """Alone such readers prove nothing, so a run that asks for this checker is unknown; no other run runs it."""
    events = story.events
    record = c4(story)
    assert record.valid is Validity.UNKNOWN
    assert reason_part in record.reasons[0]
    assert record.counts["streams not judged"] >= 1
    assert judge(events).record("C4") is None
    events[0].value["required"] = ["C4"]
    verdict = judge(events)
    assert "C4" in verdict.required
    judged_record = verdict.record("C4")
    assert judged_record is not None
    assert judged_record.valid is Validity.UNKNOWN


@pytest.mark.parametrize(("verified", "judged"), [(True, True), (False, False)])
def test_two_masters_that_a_fault_which_did_not_happen_has_left_are_no_ones_disorder(
    verified: bool, judged: bool
) -> None:
    """The old master counts as destroyed, another is promoted; if it was not, readers may still read from it."""
    story = Story(mode="assign").tell("0>s(a) 0<s(a)@0")
    story.reader = "g"
    story.fault("lost", "destroy", targets=[NODES[0]], verified=verified).promote()
    story.tell("0>s(b) 0<s(b)@1 0>s(c) 0<s(c)@2 1>poll 1<poll=[0:a,1:c] 1>seek@0 1<poll=[0:a,1:b]")
    record = c4(story)
    assert record.valid is (Validity.INVALID if judged else Validity.UNKNOWN)
    assert types(record) == ({"order"} if judged else set())
    assert judged or "destroy one is not proven" in record.reasons[0]


@pytest.mark.parametrize(("status", "expected"), [("!FLUSH_SLAVE_TIMEOUT", set()), ("", {"order"})])
def test_what_a_cut_off_master_never_promised_is_in_no_order_with_what_the_promoted_one_took(
    status: str, expected: set[str]
) -> None:
    """A reader on the side of the old master was given b, which is gone when both sides meet again."""
    story = reading("0>s(z) 0<s(z)@0")
    story.promote()
    story.tell(f"0>s(a) 0<s(a)@1 2>s(b) 1>poll 1<poll=[0:z,1:b] 2<s(b)@1{status} 1>seek@1 1<poll=[1:a]")
    record = c4(story.drain("[z,a]"))
    assert record.counts["streams"] == 1
    assert types(record) == expected


def test_a_filter_may_leave_messages_out() -> None:
    story = reading(f"{SENT} 1>poll 1<poll=[1:b]", "g")
    story.events[-1].filtered = True
    assert "by a filter" in c4(story).reasons[0]


def test_handlers_that_run_side_by_side_promise_no_order() -> None:
    story = Story().tell(f"{SENT} 2>handle=[0:b] 2<handle 2>handle=[1:a] 2<handle")
    assert c4(story).counts["streams"] == 0


def test_it_can_be_waived_and_runs_where_something_was_taken_out() -> None:
    tale = "0>s(a) 0<s(a) 0>s(b) 0<s(b) 1>poll 1<poll=[0:b]"
    story = Story(not_applicable={"C4": "its queues are not in order", "C7": "no dumps"}, required=["C4"])
    verdict = judge(story.tell(tale).events)
    assert verdict.record("C4") is None
    assert "C4" not in verdict.required
    assert verdict.not_applicable["C4"] == "its queues are not in order"
    verdict = judge(Story().tell(tale).events)
    record = verdict.record("C4")
    assert record is not None
    assert record.valid is Validity.INVALID
    assert any("first-in-first-out" in reason for reason in verdict.why)


def test_too_many_values_at_once_are_counted_exactly() -> None:
    story = Story()
    for number in range(50):
        story.tell(f"0>s({number}) 0<s({number})")
    for number in reversed(range(50)):
        story.tell(f"1>poll 1<poll=[{49 - number}:{number}]")
    record = c4(story)
    assert record.counts["order"] == 49
    assert record.truncated
    assert len(record.anomalies) == 32


def story_of(ops: list[Operation]) -> Story:
    """Tell operations of a queue as sends, and as polls of a group that give one message each."""
    story = Story()
    story.reader = "g"
    marks = [(op.invoked, 0, place, op) for place, op in enumerate(ops)]
    marks += [(op.returned, 1, place, op) for place, op in enumerate(ops) if op.returned is not None]
    for at, ended, place, op in sorted(marks, key=lambda mark: mark[:3]):
        story.now = at * MS
        kind: EventType = ("ok" if op.outcome == "ok" else "info") if ended else "invoke"
        extras: dict[str, Any] = {"queue": QUEUE}
        if op.f == "enqueue":
            name = f"r/0/{op.argument}"
            story.add(place, kind, "send", name, **extras, **({"status": "SEND_OK"} if kind == "ok" else {}))
        else:
            got = {QUEUE: [] if op.result is None else [[-1, f"r/0/{op.result}"]]} if ended else None
            story.add(place, kind, "poll", got, mode="assign", group="g", **extras)
    return story


def redelivering(state: tuple[tuple[Any, ...], frozenset[Any]], op: Operation, unknown: bool) -> Iterable[Any]:
    """A queue that gives a message again as often as it likes once it was given."""
    inside, given = state
    if op.f == "enqueue":
        return [((*inside, op.argument), given)]
    if op.result is None:
        return [state]
    if op.result in given:
        return [state]
    return [(inside[1:], given | {op.result})] if inside and inside[0] == op.result else []


@pytest.mark.random
def test_redeliveries_say_what_trying_all_orders_says() -> None:
    """Empty polls say nothing, and the first delivery may be any that was not over before another began."""
    kind = KINDS["fifo"]
    rng = random.Random("c4 again")
    verdicts = Counter[bool]()
    again = 0
    for number in range(examples(300, 1500)):
        ops = history(kind, rng, *shape(rng))
        taken = [op for op in ops if op.f == "dequeue" and op.result is not None]
        for op in rng.sample(taken, min(len(taken), 2)):
            begin = op.invoked + rng.randrange(-3, 6)
            ops.append(changed(op, process=99, invoked=begin, returned=begin + rng.randrange(1, 6)))
        if not any(op.f == "dequeue" and op.result is not None for op in ops):
            continue
        legal = brute_force(redelivering, ((), frozenset()), ops)
        record = c4(story_of(ops))
        assert record.valid is (Validity.VALID if legal else Validity.INVALID), (number, shown(ops))
        verdicts[legal] += 1
        again += record.counts["redeliveries"]
    assert min(verdicts.values()) > examples(30, 150), verdicts
    assert again > examples(100, 500)


def test_a_crash_before_the_first_question_is_unknown_and_not_a_crash(monkeypatch: pytest.MonkeyPatch) -> None:
    def broken(*_: Any) -> Any:
        raise ZeroDivisionError("our own mistake")

    monkeypatch.setattr(consumer_streams, "streams", broken)
    monkeypatch.setattr(first_in_first_out, "streams", broken)
    record = judge(Story().tell(SENT).events).record("C4")
    assert record is not None
    assert record.valid is Validity.UNKNOWN
    assert record.typed_reasons[0].kind is ReasonKind.CRASHED
