"""The line about linearizability, and `lab check --model append-log` on the same histories."""

import msgspec
import pytest

from checkers.api import check
from checkers.history.builder import load_history
from checkers.judging.judgement import judge
from checkers.report.html import render_html
from checkers.report.terminal import render_text
from lab.cli.models.check_model import CheckOptions, check_model
from lab.stages.results.outcome import decode_outcome
from tests.unit.checkers.check_scripts import Script
from tests.unit.checkers.story import QUEUE, Story

OTHER = "t/broker-b/0"
SENT = "0>s(a) 0<s(a)@0"
GOLDEN = "golden/histories/valid/promotion-after-two-copies.jsonl.zst"


@pytest.fixture
def judged(tmp_path):
    """Return a function from a story to its result, with which the engine must agree."""

    def result_of(story):
        path = tmp_path / "history.jsonl"
        path.write_bytes(msgspec.json.Encoder().encode_lines(story.events))
        verdict = judge(path, only=["log-follows-time", "read-as-written"])
        result = verdict.linearizable
        assert not result.reason
        assert check(path, "append-log").verdict == ("invalid" if result.anomalies else "valid")
        assert load_history(path).reads.nothing_at.tolist() == load_history(path, reader=None).reads.nothing_at.tolist()
        assert decode_outcome(verdict.encode()).linearizable == result
        return result

    return result_of


def tries(*earlier):
    return {"tries": [{"outcome": outcome, "queue": queue} for outcome, queue in (*earlier, ("ok", OTHER))]}


# what a send that OTHER acknowledged says of its attempts, its copies in QUEUE, and how many of them are unexplained
ATTEMPTS = {
    "one attempt": ({}, 1, 1),
    "a timeout there": (tries(("info", QUEUE)), 1, 0),
    "a weak answer there": (tries(("ok", QUEUE)), 1, 0),
    "a refusal there": (tries(("fail", QUEUE)), 1, 1),
    "a timeout elsewhere": (tries(("info", "t/broker-a/1")), 1, 1),
    "an untold queue": (tries(("info", None)), 1, 0),
    "more copies than attempts": (tries(("info", None)), 2, 1),
    "two timeouts": (tries(("info", None), ("info", QUEUE)), 2, 0),
    "only a number": ({"attempts": 3}, 3, 1),
}


@pytest.mark.parametrize(("told", "copies", "unwritten"), ATTEMPTS.values(), ids=ATTEMPTS)
def test_each_attempt_explains_one_copy(judged, told, copies, unwritten):
    story = Story()
    story.add(0, "invoke", "send", "r/0/a")
    story.add(0, "ok", "send", "r/0/a", queue=OTHER, offset=0, status="SEND_OK", **told)
    story.tell(f"1>poll 1<poll=[{','.join('a' * copies)}]")
    assert [(one.kind, one.count) for one in judged(story).anomalies] == [("unwritten", 1)] * unwritten


EMPTY_POLLS = {
    "at the end": ("ok", {"positions": {QUEUE: 1}}, "yes"),
    "before the end": ("ok", {"positions": {QUEUE: 0}}, "no"),
    "without an offset": ("ok", {}, "not tested"),
    "with the offset of another queue": ("ok", {"positions": {OTHER: 0}}, "not tested"),
    "filtered": ("ok", {"positions": {QUEUE: 0}, "filtered": True}, "not tested"),
    "moved": ("ok", {"positions": {QUEUE: 0}, "moved": True}, "not tested"),
    "subscribed": ("ok", {"positions": {QUEUE: 0}, "mode": "subscribe"}, "not tested"),
    "timed out": ("info", {"positions": {QUEUE: 0}}, "not tested"),
}


@pytest.mark.parametrize(("outcome", "extras", "reads"), EMPTY_POLLS.values(), ids=EMPTY_POLLS)
def test_only_a_brokers_answer_about_an_offset_tests_freshness(judged, outcome, extras, reads):
    story = Story().tell(SENT).at(2).tell("1>poll").at(9)
    story.add(1, outcome, "poll", {}, queue=QUEUE, **extras)
    result = judged(story.drain("a"))
    assert (result.sends, result.reads) == ("yes", reads)
    if reads == "no":
        assert result.render().endswith("; reads no (1 stale, by up to 2.0 s), which breaks no promise")


@pytest.mark.parametrize(("content", "flaw"), [("a", {"complete": False}), ("a,b", {"rules": {"D4": False}})])
def test_nothing_is_called_linearizable_after_an_incomplete_final_read(content, flaw):
    story = Story().tell(f"{SENT} 0>s(b) 0<s(b)@1 1>end 1<end=2").drain(content, **flaw)
    result = judge(story.events, only=["log-follows-time"]).linearizable.to_json()
    assert (result["sends"], result["reads"]) == ("unknown", "unknown")
    assert "yes" not in result["text"]


ANOMALIES = {
    "0>s(a) 1>end 0<s(a)@0 1<end=0": [],
    f"{SENT} 0>s(b) 1>poll 1<poll=[a,b] 2>end 2<end=1": [("reads", "stale", True)],
    f"{SENT} 0>s(b) 0<s(b)@0": [("sends", "displaced", False)],
    "0>s(a) 0<s(a)@1 0>s(b) 0<s(b)@0": [("sends", "out of order", False)],
    "1>poll 1<poll=[a] 0>s(a) 0<s(a)@0": [("reads", "out of order", False)],
    f"2>s(b) 1>poll 1<poll=[b] {SENT}": [("reads", "rolled back", False)],
    f"{SENT} 0>s(b) 0xs(b) 1>poll 1<poll=[a,b]": [("reads", "unwritten", False)],
}


@pytest.mark.parametrize("events", ANOMALIES)
def test_each_anomaly_has_its_kind_and_an_example(judged, events):
    anomalies = judged(Story().tell(events)).anomalies
    assert [(one.of, one.kind, one.is_allowed) for one in anomalies] == ANOMALIES[events]
    assert all(sum(operation.is_impossible for operation in one.example) == 1 for one in anomalies)


@pytest.mark.parametrize(
    "events",
    [
        "0>s(b) 0<s(b)@1 0>s(c) 0<s(c)@2 1>poll 1<poll=[0:a,2:c]",
        "1>poll 0>s(b) 0<s(b)@1 0>s(c) 0<s(c)@2 1<poll=[0:a,2:c]",
        "1>poll 1<poll=[0:a] 0>s(b) 0<s(b)@1 0>s(c) 0<s(c)@2 1>poll 1<poll=[2:c]",
        "0>s(b) 0<s(b)@1 0>s(c) 0<s(c)@2 1>seek@1 1<poll=[2:c]",
        "0>s(b) 0<s(b)@1 1>read@0 1<read=[1:b]",
        "0>s(b) 3>s(c) 1>read@1 1<read=[2:c] 2>read@1 2<read=[1:b]",
        "0>s(b) 0<s(b)@1*2 1>read@1 1<read=[2:b]",
    ],
)
def test_a_read_that_skips_a_message_is_not_linearizable(judged, events):
    result = judged(Story().tell(f"{SENT} {events}"))
    assert (result.reads, [one.kind for one in result.anomalies], result.is_allowed) == ("no", ["skipped"], False)


THREE_SENT = f"{SENT} 0>s(b) 0<s(b)@1 0>s(c) 0<s(c)@2"
KEEPS_ONE = {"by": "mine.py", "limits": [{"setting": "max_msgs=1", "messages": 1}]}
# the story's settings, what was sent, and what the read from offset 1 says beside its message at offset 2
LEGAL_SKIPS = {
    "a transaction marker": ({"claims": {"by": "mine.py"}}, f"{SENT} 0>s(c) 0<s(c)@2", {}),
    "retention": ({"claims": KEEPS_ONE}, THREE_SENT, {}),
    "a filter": ({}, THREE_SENT, {"filtered": True}),
    "a reader that the broker has moved": ({}, THREE_SENT, {"moved": True}),
    "a subscribed consumer": ({"mode": "subscribe"}, THREE_SENT, {}),
}


@pytest.mark.parametrize(("settings", "sent", "extras"), LEGAL_SKIPS.values(), ids=LEGAL_SKIPS)
def test_a_read_may_begin_beyond_its_offset_if_it_is_owed_no_message_there(judged, settings, sent, extras):
    story = Story(**settings).tell(sent).at(5).tell("1>seek@1")
    story.add(1, "ok", "poll", {QUEUE: [[2, "r/0/c"]]}, queue=QUEUE, **extras)
    assert not judged(story).anomalies


@pytest.mark.parametrize(("answer", "kinds"), [("[1:b]", ["out of order"]), ("[1:b,2:c]", [])])
def test_an_answer_that_ends_before_the_requested_message_is_not_linearizable(judged, answer, kinds):
    result = judged(Story().tell(f"{THREE_SENT} 1>read@2 1<read={answer}"))
    assert [one.kind for one in result.anomalies] == kinds


def test_a_skip_is_not_called_a_lost_write(tmp_path):
    story = Story().tell(f"{SENT} 0>s(b) 0<s(b)@1 0>s(c) 0<s(c)@2 1>poll 1<poll=[0:a,2:c]")
    (path := tmp_path / "history.jsonl").write_bytes(msgspec.json.Encoder().encode_lines(story.events))
    _, text = check_model(path, CheckOptions(model="append-log"), as_json=True)
    assert msgspec.json.decode(text)["example"]["name"] == "skipped message"


def test_an_allowed_rollback_is_neither_red_nor_a_pass(pytestconfig):
    history = load_history(pytestconfig.rootpath / "tests" / GOLDEN)
    verdict = judge(history)
    assert verdict.valid
    assert verdict.linearizable.is_allowed
    assert [verdict.record(name).remark for name in ("no-dirty-reads", "loss-per-fault")] == ["allowed", "measured"]
    assert "✓ no-dirty-reads" not in render_text(verdict)
    page = render_html(verdict, history)
    assert 'class="chip invalid"' not in page
    assert verdict.linearizable.render() in page.partition('<section id="charts"')[0]


def test_the_strict_page_of_a_valid_run_gives_one_answer_and_says_why_it_differs(pytestconfig, tmp_path):
    options = CheckOptions(model="append-log", report=tmp_path / "page.html")
    assert check_model(pytestconfig.rootpath / "tests" / GOLDEN, options, as_json=False)[0] == 1
    first_screen = options.report.read_text().partition("</section>")[0]
    assert "<h1>Not linearizable: " in first_screen
    assert "breaks no promise, so it does not count against the run" in first_screen


def test_an_unreadable_message_is_not_taken_for_one_that_nobody_wrote():
    story = Story().tell(f"{SENT} 1>poll 1<poll=[a,null]")
    assert not judge(story.events, only=["log-follows-time"]).linearizable.anomalies


@pytest.mark.parametrize(("sign_of_failover", "is_allowed"), [("c9 sends y: failed", True), ("wait 1 ms", False)])
def test_a_rollback_is_allowed_only_with_a_sign_of_a_failover(sign_of_failover, is_allowed, tmp_path):
    script = Script(tmp_path, "")
    script.do(f"run declared; c1 sends x: unknown; c2 reads from 0: x@0; inject pause broker-a-2; {sign_of_failover}")
    script.do("heal pause; c0 sends b: SEND_OK at 0; drain: b@0")
    assert judge(script.events()).linearizable.is_allowed is is_allowed
