"""An outage or a loss stands beside a fault that hit its group, and no outage is dropped on the way."""

import numpy as np
import pytest

from checkers.facts.causes.loss_causes import UNATTRIBUTED, loss_causes
from checkers.facts.facts import gather
from checkers.judging.judgement import judge
from checkers.results.verdict import Validity
from tests.unit.checkers.cluster_story import ClusterStory


def outage_of_b(isolated, other_kind, other_target, **meta):
    """Return the verdict on a run in which broker-b refuses sends for 8 s, and a second fault comes meanwhile."""
    story = ClusterStory(groups=2, **meta).until(4).isolate("cut", isolated)
    story.serving["broker-b"] = None
    story.until(7).fault("other", other_kind, targets=[other_target]).until(9)
    if other_kind != "promote":
        story.heal("other", other_kind)
    story.until(12).heal("cut").serving["broker-b"] = "broker-b-0"
    return judge(story.until(20).finish().events, only=["C14"])


def downtimes(verdict):
    return {fault["id"]: round(fault["rto"]["rto"][1]) for fault in verdict.faults}


@pytest.mark.parametrize("kind", ["promote", "kill"])
def test_the_outage_of_one_group_is_not_that_of_a_fault_in_another(kind):
    verdict = outage_of_b("broker-b-0", kind, "broker-a-1", bounds={"rto_s": 5})
    assert downtimes(verdict) == {"cut": 8, "other": 0}
    assert [anomaly.fault for anomaly in verdict.record("C14").anomalies] == ["cut"]


@pytest.mark.parametrize("target", ["broker-b-1", "namesrv-1"])
def test_a_fault_that_may_have_disturbed_the_group_shares_its_outage(target):
    assert downtimes(outage_of_b("broker-b-0", "kill", target)) == {"cut": 8, "other": 8}


def test_an_outage_of_a_group_that_no_fault_hit_still_exceeds_the_bound():
    verdict = outage_of_b("broker-a-0", "kill", "broker-a-1", bounds={"rto_s": 5})
    assert downtimes(verdict) == {"cut": 8, "other": 0}
    assert verdict.record("C14").valid is Validity.INVALID


def outages_of_both(*steps):
    """Return the verdict on steps such as (6, "kill", "a"). A group is also "down" and "up" apart from its fault."""
    story = ClusterStory(groups=2, bounds={"rto_s": 5})
    for seconds, step, name in steps:
        story.until(seconds)
        if step == "kill":
            story.fault(name, "kill", targets=[f"broker-{name}-0"], lasts=0.001)
        if step == "heal":
            story.heal(name, "kill")
        story.serving[f"broker-{name}"] = None if step in ("kill", "down") else f"broker-{name}-0"
    return judge(story.until(26).finish().events, only=["C14"])


@pytest.mark.parametrize(
    ("steps", "expected", "valid"),
    [
        ([(6, "kill", "b"), (9, "kill", "a"), (10, "heal", "b"), (13, "heal", "a")], {"a": 4, "b": 4}, Validity.VALID),
        (
            [(6, "kill", "b"), (9, "kill", "a"), (11, "heal", "a"), (20, "heal", "b")],
            {"a": 2, "b": 14},
            Validity.INVALID,
        ),
    ],
)
def test_the_overlapping_outages_of_two_faults_in_two_groups_stay_apart(steps, expected, valid):
    verdict = outages_of_both(*steps)
    assert (downtimes(verdict), verdict.record("C14").valid) == (expected, valid)
    assert [outage["fault"] for outage in verdict.outages] == ["b", "a"]


@pytest.mark.parametrize(("refused_at", "faults"), [([6.5], ["kill"]), ([6.5, 7.75], [None, "kill"])])
def test_one_refusal_of_a_rarely_used_queue_does_not_repeat_the_outage_of_the_next_fault(refused_at, faults):
    story = ClusterStory()
    story.events[0].value["topics"] = {"t": {"broker-a": 2}}

    def send_to_second_queue(seconds, *, is_served=False):
        story.until(seconds).send_to("broker-a", "broker-a-0" if is_served else None, number=1)

    send_to_second_queue(4, is_served=True)
    for seconds in refused_at:
        send_to_second_queue(seconds)
    story.until(8).fault("kill", "kill", targets=["broker-a-0"], lasts=0.001).serving["broker-a"] = None
    for seconds in (10, 13, 16):
        send_to_second_queue(seconds)
    story.until(17).heal("kill", "kill").serving["broker-a"] = "broker-a-0"
    send_to_second_queue(19, is_served=True)
    verdict = judge(story.until(22).finish().events, only=["C14"])
    assert [outage["fault"] for outage in verdict.outages] == faults


def test_the_outage_of_a_group_is_shown_within_a_longer_one_of_another():
    verdict = outages_of_both((6, "kill", "a"), (10, "down", "b"), (14, "up", "b"), (20, "heal", "a"))
    shown = [(round(one["rto"][1]), one["down"]["affected"], one["down"]["groups"]) for one in verdict.outages]
    assert shown == [(14, "groups", ["broker-a"]), (4, "topic", [])]


@pytest.mark.parametrize(
    ("target", "expected"), [("broker-a-1", "f"), ("namesrv-1", "f"), ("broker-b-1", UNATTRIBUTED)]
)
def test_a_loss_is_not_listed_under_the_nearest_fault_of_another_group(target, expected):
    facts = gather(ClusterStory(groups=2).until(1).fault("f", "kill", targets=[target]).until(2).history())
    assert [cause.fault for cause in loss_causes(facts, np.array([0]))] == [expected]
