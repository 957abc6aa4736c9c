"""A figure says what it depends on, and a fault that was not injected has none."""

import pytest

from checkers.explanation.figure_remarks import latency_conditions
from checkers.facts.facts import gather
from checkers.judgement import judge
from checkers.remarks import RemarkKind
from tests.unit.checkers.raft import A, RaftStory
from tests.unit.checkers.story import Story


@pytest.mark.parametrize(
    ("meta", "kinds"),
    [
        ({}, []),
        ({"stores_in_memory": True}, [RemarkKind.DISKS_IN_MEMORY]),
        ({"timer_slack_ns": 10**7}, [RemarkKind.TIMER_SLACK]),
    ],
)
def test_latency_names_the_labs_disks_and_timers(meta, kinds):
    history = Story(**meta).tell("0>s(a) 0<s(a)@0").history()
    assert [remark.kind for remark in latency_conditions(gather(history), judge(history))] == kinds


@pytest.mark.parametrize("verified", [True, False, "unsupported"])
def test_only_an_injected_fault_has_a_downtime(verified):
    story = RaftStory().tell("0>s(a) 0<s(a)@0").fault("k", "kill", targets=[A], verified=verified)
    story.tell("0>s(b) 0<s(b)@1").fault("k", "kill", "heal", targets=[A]).tell("0>s(c) 0<s(c)@2")
    verdict = judge(story.history())
    assert (verdict.fault_rows[0].rto["state"] != "no data") is (verified is True)
    assert (verdict.summary.rto_s is not None) is (verified is True)


@pytest.mark.parametrize(("kind", "is_missing"), [("kill", True), ("promote", False)])
def test_without_reports_of_leaders_only_a_promotion_shows_a_failover(kind, is_missing):
    story = RaftStory().tell("0>s(a) 0<s(a)@0").fault("f", kind, targets=[A]).tell("0>s(b) 0<s(b)@1")
    assert (RemarkKind.NO_FAILOVER in [remark.kind for remark in judge(story.history()).remarks]) is is_missing
