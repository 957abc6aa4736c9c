"""Lost messages stand beside the faults that their explanation names, with one value wherever they are shown."""

import re
from dataclasses import replace
from pathlib import Path

import pytest

from checkers.judging.judgement import judge
from checkers.report.terminal import loss_text, render_text
from checkers.results.summary import Cause
from checkers.results.verdict import Verdict
from lab.cli.screens.result_screen import Screen, render_screen
from lab.stages.results.outcome import decode_outcome
from tests.unit.checkers.story import GROUP, NODES, Story


def lost_by_fault(verdict: Verdict) -> dict[str, int]:
    return {fault["id"]: fault["rpo"]["lost SEND_OK"] for fault in verdict.faults}


@pytest.fixture(scope="module")
def two_empty_disks() -> Verdict:
    """Of three NATS nodes, one is killed for 22 s. A second later the other two lose their disks, and rejoin."""
    return judge(Path(__file__).parent / "recorded" / "two-empty-disks.jsonl.zst")


def test_both_destroyed_disks_have_the_loss_and_the_first_of_them_the_outage(two_empty_disks: Verdict) -> None:
    screen = render_screen(two_empty_disks, two_empty_disks.summary, Screen())
    assert [re.split(r"\s{2,}", row)[1:] for row in screen.splitlines() if re.match(r"[\d.–]+ s  ", row)] == [
        ["kill of broker-a-0", "0.1 s"],
        ["disk loss of broker-a-2", "30.3–30.4 s", "358, same loss"],
        ["disk loss of broker-a-1", "30.3–30.4 s, same outage", "358, same loss"],
    ]
    assert lost_by_fault(two_empty_disks) == {"f1": 0, "f2": 358, "f3": 358}
    assert {found.fault for found in two_empty_disks.record("C1").anomalies if found.type == "lost"} <= {"f2", "f3"}


def test_one_figure_has_one_value(two_empty_disks: Verdict) -> None:
    summary = two_empty_disks.summary
    (level,) = two_empty_disks.record("C10").details["durability"]
    assert (level["acknowledged"], level["lost by fault"]) == (summary.acknowledged, {"destroy": summary.lost})
    assert {tuple(fault["rto"]["rto"]) for fault in two_empty_disks.faults[1:]} == {summary.rto_s}
    assert set(re.findall(r"30\.\d+–[\d.]+ s", render_text(two_empty_disks))) == {"30.27–30.37 s"}


def test_of_two_power_cuts_each_has_the_messages_before_it() -> None:
    group = {"nodes": NODES[:1], "copies": 1, "flush": "ASYNC_FLUSH", "role": ""}
    story = Story(groups={GROUP: group}, described={"to_sync": {"sync": "true"}})
    story.epoch = None
    story.at(1).fault("pause", "pause", targets=NODES[:1]).fault("pause", "pause", "heal", targets=NODES[:1])
    for name, at, sends in (("first", 3, "0>s(a) 0<s(a) 0>s(b) 0<s(b)"), ("second", 7, "0>s(c) 0<s(c)")):
        story.at(at).tell(sends).fault(name, "power", targets=NODES[:1])
        story.fault(name, "power", "heal", targets=NODES[:1])
    verdict = judge(story.drain("[]").events)
    assert "the power of broker-a-0 was cut at" in " ".join(verdict.summary.why)
    assert lost_by_fault(verdict) == {"pause": 0, "first": 2, "second": 1}
    assert not any(fault["rpo"]["shared_with"] for fault in verdict.faults)
    stored = decode_outcome(verdict.encode()).causes
    assert stored == verdict.causes
    assert [(one.name, one.messages, one.faults, one.settings) for one in stored] == [
        ("power-lost", 2, ("first",), {"sync": "true"}),
        ("power-lost", 1, ("second",), {"sync": "true"}),
    ]
    assert all(0 < one.age_s[0] <= one.age_s[1] < 0.2 for one in stored)


def test_a_takeover_is_blamed_on_the_partition_and_not_on_a_later_fault_without_effect() -> None:
    story = Story(addresses={f"{node}:10911": node for node in NODES}).tell("0>s(a) 0<s(a)@0")
    story.at(1).fault("cut", "partition", targets=NODES)
    story.events[-1].value["cut"] = [NODES, NODES[::-1]]
    story.at(2).tell("0>s(b) 0<s(b)@1")
    story.at(3).fault("clock", "clock", targets=NODES)
    story.at(4).promote().tell("0>s(c) 0<s(c)@1")
    story.fault("cut", "partition", "heal", targets=NODES).fault("clock", "clock", "heal", targets=NODES)
    verdict = judge(story.drain("[a,c]").events)
    assert "while broker-a-0 could not reach broker-a-1" in " ".join(verdict.summary.why)
    assert lost_by_fault(verdict) == {"cut": 1, "clock": 0, "promote": 0}
    assert [change["fault"] for change in verdict.record("C16").details["taken over"]] == ["cut"]


def test_a_loss_without_a_known_cause_says_that_its_fault_is_only_the_nearest() -> None:
    story = Story().tell("0>s(a) 0<s(a)@0").fault("pause", "pause", targets=NODES[:1])
    verdict = judge(story.fault("pause", "pause", "heal", targets=NODES[:1]).drain("[]").events)
    assert "no known cause" in " ".join(verdict.summary.why)
    assert loss_text(verdict.faults[0]["rpo"], verdict.words).endswith("(nearest fault)")


def test_the_screen_shows_every_cause_however_long_the_advice_is(two_empty_disks: Verdict) -> None:
    why = ("Some are lost.", *(f"Cause {number}: {20 * 'and so '}on." for number in (1, 2)), "A remark.")
    causes = (Cause("taken-over", "lost", 2), Cause("power-lost", "lost", 1))
    summary = replace(two_empty_disks.summary, why=why, causes=causes, advice=(100 * "lab run ",))
    assert "Cause 2" in render_screen(two_empty_disks, summary, Screen())
