"""Which sends a fault has met, and that the window before it is no downtime."""

import pytest

from checkers.checks.service.recovery_time import check_recovery_time
from checkers.facts.facts import gather
from checkers.facts.fault_sends import fault_sends
from checkers.facts.faults.fault_risks import fault_risks
from checkers.judging.judgement import judge
from checkers.results.risk import RiskGap
from tests.unit.checkers.raft import B, RaftStory
from tests.unit.checkers.story import MS, NODES, Story


def begun():
    """Return a story in which an acknowledgement takes 50 ms."""
    return Story().at(1).tell("0>s(a)").at(1.05).tell("0<s(a)@0")


def killed(story, group="broker-a", **recorded):
    """Kill the leader at 2.4 s, after a window from 2 s on."""
    story.at(2.4).fault("f", "kill", targets=[NODES[0]], lasts=0.001)
    window = {"stopped": "replication", "from": 2000 * MS, "to": 2400 * MS, "groups": [group]}
    story.events[-1].value["evidence"] = {"window": window | recorded}
    return story


@pytest.mark.parametrize(
    ("begin_s", "end_s", "counts"),
    [(2.1, 2.2, (1, 1, 0)), (1.9, 2.2, (0, 0, 0)), (2.1, 3, (1, 0, 1)), (2.38, 3, (1, 0, 0))],
    ids=["too early", "perhaps copied before", "withheld", "had no time"],
)
def test_a_send_counts_only_if_it_began_in_the_window(begin_s, end_s, counts):
    story = begun().at(begin_s).tell("0>s(b)")
    story = killed(story.at(end_s).tell("0<s(b)@1")) if end_s < 2.4 else killed(story).at(end_s).tell("0<s(b)@1")
    window = fault_sends(gather(story.history()))["f"].window
    assert (window.begun, window.acknowledged, window.withheld) == counts


@pytest.mark.parametrize(("group", "node"), [("broker-b", NODES[0]), ("broker-a", NODES[1])])
def test_the_acknowledgement_of_another_leader_is_no_risk(group, node):
    story = begun()
    story.node = node
    killed(story.at(2.1).tell("0>s(b) 0<s(b)@1"), group)
    assert not fault_sends(gather(story.history()))["f"].window.has_tested


@pytest.mark.parametrize(("begin_s", "down_s", "fault"), [(2.1, 3.0, "f"), (1.99, 3.0, "f"), (1.2, 4.2, None)])
def test_an_outage_begins_with_the_fault_unless_it_began_before_the_window(begin_s, down_s, fault):
    story = killed(begun().at(begin_s).tell("0>s(b)")).at(5.4).tell("0<s(b)@1").at(5.5).tell("0>s(c) 0<s(c)@2")
    (outage,) = check_recovery_time(gather(story.history())).details["outages"]
    lower, upper = outage["rto"]
    assert outage["fault"] == fault
    assert lower == pytest.approx(down_s, abs=0.01)
    assert upper < down_s + (0.2 if fault else 1.2)


@pytest.mark.parametrize(("end_s", "held"), [(2.51, 0), (5.5, 1)])
def test_a_hold_that_has_caught_only_a_reader_has_held_no_send(end_s, held):
    story = begun().at(2).fault("f", "hold", targets=["client-1"])
    story.events[-1].value["evidence"] = {"holds_producers": True}
    story.at(2.5).tell("0>s(b)").at(end_s).tell("0<s(b)@1")
    story.at(6).fault("f", "hold", "heal")
    assert fault_sends(gather(story.history()))["f"].held == held


@pytest.mark.parametrize(("sent_s", "cause"), [(2.1, "acknowledged-early"), (1.5, "unknown")])
def test_the_window_explains_only_the_loss_of_its_own_messages(sent_s, cause):
    story = killed(RaftStory().at(1).tell("0>s(a) 0<s(a)@0").at(sent_s).tell("0>s(b) 0<s(b)@1"))
    story.at(3).lead(B, 2).at(4).tell("1>s(x) 1<s(x)@1").at(5).fault("f", "kill", "heal", targets=[NODES[0]])
    story.at(6).drain("[a,x]")
    assert [each.name for each in judge(story.history()).summary.causes] == [cause]


@pytest.mark.parametrize("groups", [["broker-a"], []])
@pytest.mark.parametrize(
    ("begin_s", "may_be_stuck", "gap"),
    [(2.1, False, None), (2.1, True, RiskGap.STUCK_WINDOW), (2.38, False, RiskGap.IDLE_WINDOW)],
)
def test_a_window_needs_a_send_that_waited_for_its_own_fsync(groups, begin_s, may_be_stuck, gap):
    story = killed(begun().at(begin_s).tell("0>s(b)"), stopped="fsync", groups=groups, may_be_stuck=may_be_stuck)
    story.at(3).tell("0<s(b)@1")
    assert fault_risks(gather(story.history()))["f"].gap is gap
