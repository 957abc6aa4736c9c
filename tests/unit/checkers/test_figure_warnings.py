"""A figure says what it depends on, and a fault that was not injected has none."""

import pytest

from checkers.explanation.warnings.run_warnings import latency_conditions
from checkers.facts.facts import gather
from checkers.facts.leaders.leaderships import failovers_s
from checkers.judging.judgement import judge
from checkers.results.result_warnings import WarningKind
from tests.unit.checkers.raft import A, B, C, RaftStory
from tests.unit.checkers.story import Story


@pytest.mark.parametrize(
    ("meta", "kinds"),
    [
        ({}, []),
        ({"stores_in_memory": True}, [WarningKind.DISKS_IN_MEMORY]),
        ({"timer_slack_ns": 10**7}, [WarningKind.TIMER_SLACK]),
    ],
)
def test_latency_names_the_labs_disks_and_timers(meta, kinds):
    history = Story(**meta).tell("0>s(a) 0<s(a)@0").history()
    assert [warning.kind for warning in latency_conditions(gather(history), judge(history))] == kinds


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
    assert (WarningKind.NO_FAILOVER in [warning.kind for warning in judge(story.history()).remarks]) is is_missing


@pytest.mark.parametrize(
    ("first", "killed", "faults"), [("delay", A, {"k"}), ("delay", C, {"first"}), ("pause", A, {"first", "k"})]
)
def test_a_failover_does_not_count_from_a_fault_that_the_leader_survived(first, killed, faults):
    story = RaftStory().asked().at(1).fault("first", first, targets=[A]).at(60).fault("k", "kill", targets=[killed])
    assert set(failovers_s(gather(story.at(62).asked(2, B).history()))) == faults


def warnings_of_outage(*, elected_s=3, has_early_success=False, skipped=0):
    """Return the kinds of warnings on a leader's pause from 1 s to 11 s, in which sends fail until after its end."""
    story = RaftStory(rate=10).asked().tell("0>s(a) 0<s(a)@0").at(1).fault("p", "pause", targets=[A])
    story.tell("1>s(b) 1xs(b)").at(elected_s).asked(2, B).lead(B, 2).at(10.5).tell("1>s(c) 1xs(c)")
    story.tell("0>s(d) 0<s(d)@1" if has_early_success else "").at(11).fault("p", "pause", "heal", targets=[A])
    story.at(11.5).tell("1>s(e) 1xs(e) 0>s(f) 0<s(f)@2").add("lab", "info", "skipped-load", skipped)
    story.at(12).phase("load-end")
    return {warning.kind for warning in judge(story.history()).remarks}


def test_sends_wait_for_the_healing_only_if_they_could_have_found_the_new_leader_and_did_not():
    assert WarningKind.FAULT_LENGTH in warnings_of_outage()
    assert WarningKind.FAULT_LENGTH not in warnings_of_outage(elected_s=10)
    assert WarningKind.FAULT_LENGTH not in warnings_of_outage(has_early_success=True)


@pytest.mark.parametrize(("skipped", "kind"), [(80, WarningKind.HELD_CLIENTS), (200, WarningKind.LOAD)])
def test_more_clients_are_advised_only_for_skipped_sends_that_no_outage_explains(skipped, kind):
    assert warnings_of_outage(skipped=skipped) & {WarningKind.HELD_CLIENTS, WarningKind.LOAD} == {kind}
