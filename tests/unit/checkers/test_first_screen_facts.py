"""What the first screen says of the whole run: what was down, the weakest promise, new clients, undelivered losses."""

import pytest

from checkers.facts.service.downtime import Affected, downtime_of
from checkers.judging.judgement import judge
from checkers.report.chart_outages import outage_bands
from checkers.report.html import _first_screen
from checkers.results.reasons import SentenceKind
from checkers.results.summary import NewClient
from checkers.results.verdict import Validity
from tests.unit.checkers.cluster_story import ClusterStory
from tests.unit.checkers.story import Story

A = "broker-a"
B = "broker-b"


def step(story, kind, effect, targets, *, verified=True):
    story.fault(f"{kind}-{len(story.events)}", kind, targets=targets, lasts=0.001, verified=verified)
    for event in story.events[-2:]:
        event.value.update(effects=[effect], permanent=True)


def verdict_of(story):
    story.phase("load-end")
    return judge(story.finish().events)


def with_outage(*groups, is_avoided=False):
    """Two groups, of which these are killed for eight seconds, each by a fault of its own."""
    story = ClusterStory(groups=2).until(2)
    for group in groups:
        story.fault(group, "kill", targets=[f"{group}-0"], lasts=0.001)
        story.serving[group] = None
        if is_avoided:
            del story.serving[group]
    story.until(10)
    for group in groups:
        story.heal(group, "kill")
        story.serving[group] = f"{group}-0"
    return verdict_of(story.until(17))


@pytest.mark.parametrize("group", [A, B])
def test_an_outage_of_one_group_names_it(group):
    downtime = downtime_of(with_outage(group).faults[0]["rto"])
    assert (downtime.affected, downtime.groups) == (Affected.GROUPS, (group,))


def test_two_faults_that_each_stop_a_group_stop_the_topic():
    for fault in with_outage(A, B).faults:
        downtime = downtime_of(fault["rto"])
        assert (downtime.affected, downtime.groups) == (Affected.TOPIC, ())
        assert downtime.silence == pytest.approx((2, 10), abs=0.3)


def test_a_group_that_nobody_asked_does_not_count_as_serving():
    story = ClusterStory(groups=2).until(2).fault("f", "kill", targets=[f"{A}-0"], lasts=0.001)
    story.serving[A] = None
    story.until(2.3)
    del story.serving[B]
    story.until(10).heal("f", "kill")
    story.serving = {A: f"{A}-0", B: f"{B}-0"}
    assert downtime_of(verdict_of(story.until(17)).faults[0]["rto"]).affected is Affected.TOPIC


def test_failures_between_acknowledgements_are_no_outage_of_the_topic():
    story = ClusterStory().until(2).fault("f", "kill", targets=[f"{A}-1"], lasts=0.001)
    for second in range(3, 11):
        story.serving[A] = None if second % 2 else f"{A}-0"
        story.until(second)
    verdict = verdict_of(story.heal("f", "kill").until(17))
    assert downtime_of(verdict.faults[0]["rto"]).affected is Affected.SOME_SENDS


@pytest.mark.parametrize("is_avoided", [True, False])
def test_a_group_that_producers_avoid_gets_a_sentence(is_avoided):
    summary = with_outage(B, is_avoided=is_avoided).summary
    assert bool(summary.sentences_of(SentenceKind.GROUP_DOWN)) == is_avoided


def test_the_figures_tell_the_outage_of_the_topic_from_that_of_a_group():
    figures = {label: text for text, label, _ in _first_screen(with_outage(B, is_avoided=True), None).figures}
    assert figures["longest downtime (topic)"].startswith("≤")
    assert float(figures[f"downtime of the group {B}"].split()[0]) == pytest.approx(8, abs=0.5)


def test_an_outage_that_meets_a_further_fault_has_one_band():
    story = ClusterStory(groups=2).until(2).fault("f", "kill", targets=[f"{B}-0"], lasts=0.001)
    story.serving[B] = None
    story.until(2.3)
    del story.serving[B]
    story.until(5).fault("g", "kill", targets=[f"{B}-1"], lasts=0.001)
    story.until(10).heal("f", "kill").heal("g", "kill")
    story.serving[B] = f"{B}-0"
    assert [round(band.span[0]) for band in outage_bands(verdict_of(story.until(17)))] == [2]


def after_removal(*, refusing_until=2, is_proven=True, other_fails=False):
    story = ClusterStory(groups=2, bounds={"rto_s": 2}).until(2)
    step(story, "remove-group", "removes-group", story.groups[A], verified=is_proven)
    story.until(2.3)
    story.serving[A] = None
    story.until(refusing_until)
    del story.serving[A]
    if other_fails:
        story.serving[B] = None
    return verdict_of(story.until(20))


@pytest.mark.parametrize(
    ("case", "expected"),
    [
        ({}, Validity.VALID),
        ({"refusing_until": 3}, Validity.VALID),
        ({"refusing_until": 9}, Validity.INVALID),
        ({"other_fails": True}, Validity.INVALID),
        ({"is_proven": False}, Validity.UNKNOWN),
    ],
)
def test_a_removed_group_owes_no_service_but_failed_sends_count(case, expected):
    assert after_removal(**case).record("recovery-time").valid is expected


def test_a_removed_group_is_not_called_down():
    assert "groups_down" not in after_removal().faults[0]["rto"]


def test_sends_that_never_leave_a_removed_group_never_recover():
    assert after_removal(refusing_until=20).summary.rto_s[1] is None


def test_an_added_group_owes_service_from_its_first_send():
    story = ClusterStory(groups=2)
    story.add("lab", "info", "late-groups", [B])
    del story.serving[B]
    step(story.until(2), "add-group", "adds-group", story.groups[B])
    story.until(10).serving[B] = f"{B}-0"
    verdict = verdict_of(story.until(15))
    assert verdict.summary.rto_s[1] < 0.5
    assert "groups_down" not in verdict.faults[0]["rto"]


def test_a_group_is_not_called_down_during_a_fault_that_ended_before_it_was_added():
    story = ClusterStory(groups=2)
    story.add("lab", "info", "late-groups", [B])
    del story.serving[B]
    story.until(1).fault("early", "kill", targets=[f"{B}-0"]).until(2).heal("early", "kill")
    step(story.until(5), "add-group", "adds-group", story.groups[B])
    story.serving[B] = None
    story.until(15).serving[B] = f"{B}-0"
    assert "groups_down" not in verdict_of(story.until(20)).faults[0]["rto"]


@pytest.mark.parametrize("promoted_level", ["local", "replicated"])
def test_the_promise_is_that_of_the_weakest_group(promoted_level):
    story = ClusterStory(groups=2)
    for group in story.events[0].value["groups"].values():
        group.update(copies=2, role="SYNC_MASTER")
    story.until(5).promote(f"{B}-1").serving[B] = f"{B}-1"
    for event in story.until(8).events:
        if event.ack:
            event.ack = promoted_level if event.node == f"{B}-1" else "replicated"
    verdict = verdict_of(story)
    weaker = [(one.group, one.copies, round(one.since_s), one.fault) for one in verdict.summary.weaker_promises]
    assert weaker == ([(B, 1, 5, "promote")] if promoted_level == "local" else [])
    assert ("one copy" in verdict.promise) == bool(weaker)


@pytest.mark.parametrize(("changes", "copies"), [("-4", []), ("-4 -3", [2]), ("-4 +4 -3", []), ("-4 -3 +3", [2])])
def test_removed_members_leave_a_smaller_majority(changes, copies):
    story = ClusterStory(replicas=5)
    story.events[0].value["groups"][A].update(copies=3, elects="majority")
    for sign, number in changes.split():
        kind = "add" if sign == "+" else "remove"
        step(story, kind, f"{kind}s-member", [f"{A}-{number}"])
    assert [one.copies for one in verdict_of(story).summary.weaker_promises] == copies


def test_only_the_new_client_that_cannot_send_is_named():
    story = Story(threads=10, late_threads=[1, 2]).tell("0>s(a) 0xs(a)")
    summary = judge(story.at(2).tell("1>s(b) 1<s(b)@0 2>s(c) 2xs(c)").drain("[b]").events).summary
    assert summary.new_clients == (NewClient(2.001, has_sent=True), NewClient(2.003, has_sent=False, error="timeout"))
    assert len(summary.sentences_of(SentenceKind.NEW_CLIENT)) == 1


@pytest.mark.parametrize(("reader", "kept", "undelivered"), [("g", "[]", 1), (None, "[]", 3), ("g", "[a,b,c]", None)])
def test_a_loss_counts_the_messages_that_no_consumer_got(reader, kept, undelivered):
    story = Story(consumer_groups=["idle", "g"])
    story.reader = reader
    story.tell("0>s(a) 0<s(a)@0 0>s(b) 0<s(b)@1 0>s(c) 0<s(c)@2 1>poll 1<poll=[a,b]")
    assert judge(story.drain(kept).events).summary.lost_undelivered == undelivered


@pytest.mark.parametrize(("weak_until", "expected"), [(15, Validity.INVALID), (4, Validity.VALID)])
def test_weaker_answers_of_one_group_are_an_outage_between_the_acknowledgements_of_another(weak_until, expected):
    story = ClusterStory(groups=2, name_servers=["namesrv-1"], bounds={"rto_s": 5})
    story.until(2).fault("slave", "kill", targets=[f"{A}-1"]).until(15).heal("slave", "kill").until(20)
    for event in story.events:
        if event.f == "send" and event.type == "invoke":
            event.queue = None
        elif event.f == "send" and A in event.queue and 2e9 < event.time < weak_until * 1e9:
            event.status, event.ack = "SLAVE_NOT_AVAILABLE", "weak"
    assert verdict_of(story).record("recovery-time").valid is expected
