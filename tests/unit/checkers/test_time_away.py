"""A time in which no send is answered with SEND_OK is downtime, whatever else the answers are."""

import re
from dataclasses import replace
from pathlib import Path

import msgspec
import pytest

from checkers.history.builder import load_history
from checkers.history.meta import Bounds
from checkers.judging.judgement import judge
from checkers.report.html import render_html
from checkers.report.terminal import render_text
from checkers.results.summary import time_away
from checkers.results.verdict import Severity, Validity
from lab.cli.screens.output_device import Screen
from lab.cli.screens.result_faults import fault_lines
from tests.unit.checkers.outage_stories import CUT_THEN_LOST, PERIOD_S, history_of, send
from tests.unit.checkers.story import NODES, QUEUE, Story


def told(*answers_and_faults, **meta):
    """Judge the downtimes in such a history."""
    return judge(history_of(*answers_and_faults, **meta), only=["C14", "C15"])


@pytest.mark.parametrize(
    ("bound", "expected"), [(6, Validity.INVALID), (10, Validity.INVALID), (11, Validity.UNKNOWN), (12, Validity.VALID)]
)
def test_weaker_answers_are_a_time_away_and_the_next_fault_prolongs_it(bound, expected):
    verdict = told(*CUT_THEN_LOST, bounds={"rto_s": bound})
    cut, lost = (fault["rto"] for fault in verdict.faults)
    assert cut["with_later_faults"] == [pytest.approx(10.9, abs=0.05), pytest.approx(11.0, abs=0.05)]
    assert (cut["weaker"], cut["refused"], cut["unanswered"]) == (70, 0, 0)
    assert (lost["weaker"], lost["refused"], lost["unanswered"]) == (0, 40, 0)
    assert (lost["rto"], lost["with_later_faults"]) == (cut["rto"], None)
    assert (cut["shared_with"], lost["shared_with"]) == (["lost"], ["cut"])
    assert list(verdict.summary.rto_s) == cut["with_later_faults"]
    assert verdict.record("C14").valid is expected
    assert verdict.record("C14").metrics["available during"] < 1


@pytest.mark.parametrize(
    ("earlier", "owners", "cut_s"),
    [
        ([], ["lost"], 0),
        ([(5, "x")], ["cut"], 11),
        ([(5, "x"), (7, "<")], ["cut", "lost"], 2),
        ([(11.7, "x")], ["cut"], 4),
    ],
    ids=["served", "down at once", "a shorter outage of its own", "down just before"],
)
def test_an_outage_belongs_to_the_fault_after_which_it_began(earlier, owners, cut_s):
    verdict = told([(0, "<"), *earlier, (12.1, "x"), (16, "<")], CUT_THEN_LOST[1])
    assert [outage["fault"] for outage in verdict.outages] == owners
    assert round(verdict.faults[0]["rto"]["rto"][0]) == cut_s
    assert render_text(verdict).count("same outage") == (owners == ["cut"])


def test_an_outage_after_the_healing_is_on_the_screen_and_on_the_page():
    history = load_history(Path(__file__).parent / "recorded" / "outage-after-healing.jsonl.zst")
    verdict = judge(history, only=["C14"])
    assert [(one["fault"], one["began_after"]) for one in verdict.outages] == [("f1", "injection"), ("f1", "healing")]
    row = fault_lines(verdict, Screen(columns=200))[-1]
    assert re.split(r"\s{2,}", row) == ["38.3–43.4 s", "after the healing", "5.1–5.5 s"]
    for text in (render_text(verdict), render_html(verdict, history)):
        assert "after the healing" in text
        assert re.search(r"5\.1\d–5\.47 s", text)


def test_a_queue_that_came_back_for_a_moment_hides_none_that_did_not():
    """It was there just before the next fault, and nobody knows for how long it would have stayed."""
    flapping = [(0, "<"), (11, "x"), (11.7, "<"), (12, "x"), (16, "<")]
    verdict = told(*CUT_THEN_LOST, flapping, bounds={"rto_s": 6})
    assert verdict.faults[0]["rto"]["scope"] == "send t/broker-a/0"
    assert verdict.summary.rto_s[0] == pytest.approx(10.9, abs=0.05)
    assert verdict.record("C14").valid is Validity.INVALID


def test_a_single_weaker_answer_between_promises_is_no_time_away():
    answers = [(0, "<"), (7, "!FLUSH_SLAVE_TIMEOUT"), (7.1, "<")]
    verdict = told(answers, [(5, "cut")], bounds={"rto_s": 1})
    assert verdict.faults[0]["rto"]["state"] == "none visible"
    assert verdict.record("C14").valid is Validity.VALID


ALONE = {"broker-a": {"nodes": NODES[:1], "copies": 1, "flush": "ASYNC_FLUSH", "role": "SYNC_MASTER"}}


@pytest.mark.parametrize(("groups", "expected"), [(ALONE, Validity.VALID), (None, Validity.UNKNOWN)])
def test_a_group_that_can_promise_nothing_serves_with_weaker_answers(groups, expected):
    """Without a slave that is how the plan wants it; beside one nothing says what a bound would mean."""
    meta = {"groups": groups} if groups else {}
    verdict = told([(0, "!SLAVE_NOT_AVAILABLE")], [(5, "cut")], bounds={"rto_s": 1}, **meta)
    assert verdict.faults[0]["rto"]["state"] == "none visible"
    assert verdict.record("C14").valid is expected
    meta |= {"clients": ["client-1"], "name_servers": ["namesrv-1"], "progress": {"grace_s": 1, "window_s": 3}}
    stalls = told([(0, "!SLAVE_NOT_AVAILABLE")], [], **meta).record("C15").anomalies
    assert bool(stalls) is (groups is None), "only a group with a slave owes SEND_OK"
    refused = told([(0, "!SLAVE_NOT_AVAILABLE"), (5, "x"), (9, "!SLAVE_NOT_AVAILABLE")], [(5, "cut")], **meta)
    assert refused.faults[0]["rto"]["rto"] == [pytest.approx(3.9, abs=0.05), pytest.approx(4.0, abs=0.05)]


def test_a_send_that_is_tried_until_the_healing_does_not_come_back_before_it():
    """One client waits for the whole fault, and its library tries again; others are refused meanwhile."""
    story = Story()
    for number in range(50):
        send(story.at(number * PERIOD_S), number, "<")
    story.at(5).fault("cut", "partition", targets=[NODES[0]])
    story.at(5.5)
    send(story, 50, "x")
    story.at(5.6).tell("51>s(51)")
    story.at(9).fault("cut", "partition", "heal", targets=[NODES[0]])
    story.at(9.2).tell("51<s(51)@51")
    for number in range(52, 152):
        send(story.at(9.3 + (number - 52) * PERIOD_S), number, "<")
    rto = judge(story.drain("[]").events, only=["C14"]).faults[0]["rto"]
    assert rto["state"] == "after heal"
    assert rto["rto"] == [pytest.approx(4.1, abs=0.05), pytest.approx(4.2, abs=0.05)]


def test_a_power_cut_is_told_whole_although_the_next_fault_follows_within_five_seconds():
    """Nothing is acknowledged from 4.3 to 8.8 s, and the only node is killed at 12.9 s."""
    path = Path(__file__).parent / "recorded" / "power-cut-then-kill.jsonl.zst"
    history = load_history(path)
    history = replace(history, meta=msgspec.structs.replace(history.meta, bounds=Bounds(rto_s=1)))
    verdict = judge(history, only=["C14"])
    power, kill = (fault["rto"] for fault in verdict.faults)
    assert (power["rto"], power["possible"]) == ([4.462, 4.49], [4.318, 8.808])
    assert kill["rto"] == [pytest.approx(5.2, abs=0.05)] * 2
    findings = verdict.record("C14").anomalies
    assert [found.fault for found in findings if found.severity is Severity.VIOLATION] == ["f1", "f2"]
    assert "down for 4.46–4.49 s" in findings[0].text


def test_an_outage_that_begins_long_after_the_injection_counts():
    verdict = told([(0, "<"), (15, "x"), (19, "<")], [(5, "cut")], bounds={"rto_s": 1})
    assert verdict.faults[0]["rto"]["rto"] == [pytest.approx(3.9, abs=0.05), pytest.approx(4.1, abs=0.05)]
    assert verdict.record("C14").valid is Validity.INVALID


def test_the_time_after_the_last_send_is_no_outage():
    """The load ends only when the fault is healed, seconds after its time limit."""
    story = Story(bounds={"rto_s": 1})
    for number in range(100):
        story.at(number * PERIOD_S)
        if number == 50:
            story.fault("kill", "kill", targets=[NODES[0]], lasts=0.001)
        send(story, number, "x" if number == 51 else "<")
    story.at(14).fault("kill", "kill", "heal", targets=[NODES[0]])
    assert judge(story.drain("[]").events, only=["C14"]).record("C14").valid is Validity.VALID


def test_failed_sends_without_a_queue_are_an_outage():
    story = Story(bounds={"rto_s": 1})
    for number in range(200):
        story.at(number * PERIOD_S)
        if number == 50:
            story.fault("cut", "partition", targets=[NODES[0]], lasts=0.001)
        story.queue = None if 50 <= number < 90 else QUEUE
        send(story, number, "<" if story.queue else "x")
    assert judge(story.drain("[]").events, only=["C14"]).record("C14").valid is Validity.INVALID


def test_the_figure_of_an_earlier_release_is_open_if_its_own_gap_contradicts_it():
    stored = {"state": "censored", "rto": [8.447, None], "gap": 4.49, "with_later_faults": [0.053, 0.233]}
    assert time_away(stored) == (0.053, None)
    assert time_away(stored | {"gap": 0.2}) == (0.053, 0.233)
