"""A failover is told under the fault that caused it, although an earlier fault is still in force."""

import pytest

from checkers.judging.judgement import judge
from checkers.results.result_warnings import WarningKind
from tests.unit.checkers.cluster_story import ClusterStory

OLD, NEW = "broker-a-0", "broker-a-1"


def kill(story, name, node):
    story.fault(name, "kill", targets=[node], lasts=0.001)
    story.roles[node] = story.serving["broker-a"] = None


@pytest.mark.parametrize("serves_between", [True, False])
def test_the_second_failover_counts_from_the_second_fault(serves_between):
    story = ClusterStory()
    kill(story.until(4), "first", OLD)
    story.until(8).roles[NEW] = "ASYNC_MASTER"
    story.serving["broker-a"] = NEW if serves_between else None
    kill(story.until(16), "second", NEW)
    story.until(24).heal("first", "kill").until(25).roles[OLD] = "ASYNC_MASTER"
    story.until(32).serving["broker-a"] = OLD
    story.until(34).heal("second", "kill").roles[NEW] = "SLAVE"
    verdict = judge(story.until(40).finish().events, only=["recovery-time"])
    first, second = (fault.course.after_election for fault in verdict.fault_rows)
    assert first is None
    assert (second.leader, second.until_election_s) == (OLD, pytest.approx(9, abs=0.5))
    (text,) = (one.text for one in verdict.remarks if one.kind is WarningKind.AFTER_ELECTION)
    assert f"{OLD} became" in text
