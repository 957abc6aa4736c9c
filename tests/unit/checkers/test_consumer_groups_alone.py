"""A consumer group is judged by itself, and only while its members ask; and what else a run without service shows."""

import pytest

from checkers.judging.judgement import judge
from checkers.report.first_screen import first_screen
from checkers.report.series import read_series
from tests.unit.checkers.check_scripts import story_of
from tests.unit.checkers.partitioned import PartitionedStory
from tests.unit.checkers.phrases import Teller
from tests.unit.checkers.raft import declared_story
from tests.unit.checkers.story import MS, Story, value

MEMBER = 900
READER = 901
STEP = 100 * MS


def told(story, text):
    Teller(story, None).tell(text)
    return story


def consumed(serves, *, handling_ns=MS, names_partition=True, partitions=2):
    """Return 20 s in which the partitions get ten messages a second each, which a reader sees at once. One member gets
    the messages of the first partition with a backlog for which `serves(second, partition)` holds."""
    story = declared_story()
    meta = story.events[0].value
    (group,) = meta["groups"].values()
    names = [f"partition-{number}" for number in range(partitions)]
    meta |= {"groups": dict.fromkeys(names, group), "topics": {"t": dict.fromkeys(names, 1)}, "consumer_groups": ["g"]}
    queues = [f"t/{name}/0" for name in names]
    backlog = [[] for _ in names]
    free_at = 0
    for step in range(200):
        story.now = step * STEP
        for partition, queue in enumerate(queues):
            entry = [step, value(f"{partition}-{step}")]
            story.add(0, "invoke", "send", entry[1], queue=queue)
            story.add(0, "ok", "send", entry[1], queue=queue, offset=step, ack="local")
            story.add(READER, "invoke", "read", {queue: step})
            story.add(READER, "ok", "read", {queue: [entry]})
            backlog[partition].append(entry)
        while (now := max(free_at, step * STEP)) < (step + 1) * STEP:
            story.now = now
            asking = {"mode": "subscribe", "group": "g"}
            partition = next((one for one in range(partitions) if backlog[one] and serves(now / 1e9, one)), None)
            story.add(MEMBER, "invoke", "poll", **asking)
            if partition is None:
                story.add(MEMBER, "ok", "poll", {}, **asking)
                break
            got = {queues[partition * names_partition]: [[None, backlog[partition].pop(0)[1]]]}
            story.add(MEMBER, "ok", "poll", got, **asking)
            story.add(MEMBER, "invoke", "handle", got, group="g")
            story.now = free_at = now + handling_ns
            story.add(MEMBER, "ok", "handle", got, group="g")
    story.now = 21_000 * MS
    story.begin_drain()
    story.events.sort(key=lambda event: event.time)
    for index, event in enumerate(story.events):
        event.index = index
    return story


def stalls(story):
    record = judge(story.events, only=["C15"]).record("C15")
    return sorted(anomaly.scope for anomaly in record.anomalies if anomaly.type == "stall"), record


def test_the_reader_hides_no_standstill_from_the_check_the_headline_or_the_chart():
    story = consumed(lambda second, partition: not 6 <= second < 18)
    groups, record = stalls(story)
    assert groups == ["partition-0", "partition-1"]
    assert "stalls without an end" not in record.counts
    figures = first_screen(judge(story.events, only=["C14"]).summary).figures
    assert [(text[:4], is_bad) for text, label, is_bad in figures if label == "consumers stalled"] == [("12.1", True)]
    assert "Consumers stalled from 6.0 s to 18.1 s while messages waited." in judge(story.events).summary.why
    series = read_series(story.history())
    delivered = [rate for number, rate in enumerate(series.delivered) if 7 < number * series.width < 17]
    assert set(delivered) == {0}


def test_a_partition_that_the_group_never_gets_again_is_a_stall_without_an_end():
    groups, record = stalls(consumed(lambda second, partition: partition == 0 or second < 6, handling_ns=30 * MS))
    assert (groups, record.counts["stalls without an end"]) == (["partition-1"], 1)


def test_a_member_that_is_busy_with_old_messages_of_another_partition_is_no_stall():
    story = consumed(lambda second, partition: True, handling_ns=2500 * MS)
    groups, record = stalls(story)
    assert (groups, {exemption.kind for exemption in record.excuses}) == ([], {"backlog"})
    assert judge(story.events, only=["C14"]).summary.consumer_standstill_s is None


def test_a_dead_partition_beside_a_backlog_is_undecided_and_has_its_whole_length():
    story = consumed(lambda second, partition: partition == 0, handling_ns=120 * MS)
    assert [(one.scope, one.severity) for one in stalls(story)[1].anomalies] == [("partition-1", "undecided")]
    assert judge(story.events, only=["C14"]).summary.consumer_standstill_s[0] >= 19.9


def test_a_busy_member_that_alternates_between_other_partitions_leaves_the_stall_undecided():
    _, record = stalls(consumed(lambda second, partition: partition < 2, handling_ns=51 * MS, partitions=3))
    assert [(one.scope, one.severity) for one in record.anomalies if one.type == "stall"] == [
        ("partition-2", "undecided")
    ]


def test_a_delivery_need_not_name_its_partition():
    assert stalls(consumed(lambda second, partition: True, names_partition=False))[0] == []


@pytest.mark.parametrize(("answer", "hangs"), [(": none", True), ("", False)])
@pytest.mark.parametrize("new_story", [Story, PartitionedStory], ids=["master and slave", "no stated stall"])
def test_a_hang_makes_a_run_invalid_although_its_system_promises_no_progress(new_story, answer, hangs):
    story = new_story()
    (group,) = story.events[0].value["groups"]
    told(story, f"queue t/{group}/0; load until 2 s; drain begins; step D2 D3; at 65 s; step D4{answer}")
    verdict = judge(told(story, f"step D5 scope=t/{group}/0{answer}; end").events)
    assert (verdict.valid.word == "invalid") == hangs
    assert not hangs or (verdict.record("C15").valid.word == "invalid" and "C15" not in verdict.not_applicable)


@pytest.mark.parametrize(("fault", "is_hang"), [("kill", True), ("destroy", False)])
def test_a_group_with_controllers_must_serve_again_unless_it_lost_a_store(fault, is_hang):
    story = told(story_of("controller"), f"load until 2 s; inject {fault} broker-a-0; at 3 s; heal {fault}")
    told(story, "drain begins; step D2 D3; at 65 s; step D4: none; step D5 scope=t/broker-a/0: none; end")
    assert any("never served again" in reason for reason in judge(story.events).why) == is_hang


@pytest.mark.parametrize(("answer", "is_met"), [("unknown", False), ("failed", True)])
def test_reads_hide_no_unanswered_sends_before_the_first_fault(answer, is_met):
    story = told(
        Story(gates={"info_ratio": 0.05}),
        f"load until 2 s; load until 2.7 s: {answer}; " + "c900 polls: nothing; " * 200 + "at 4 s",
    )
    gates = (
        judge(told(story, "inject pause broker-a-0; at 5 s; heal pause; drain").events).record("C0").details["gates"]
    )
    assert [gate["met"] for gate in gates if gate["gate"] == "info_ratio"] == [is_met]


def test_reads_hide_no_unanswered_sends_after_a_fault():
    story = told(Story(gates={"info_ratio": 0.05}), "load until 1 s; inject pause broker-a-0; at 2 s; heal pause")
    told(story, "at 90 s; load until 92 s; load until 92.5 s: unknown; " + "c900 polls: nothing; " * 200 + "drain")
    gates = judge(story.events).record("C0").details["gates"]
    assert [gate["met"] for gate in gates if gate["gate"] == "info_ratio"] == [False]


def test_a_member_that_asks_in_vain_between_the_messages_of_another_partition_shows_a_stall():
    story = consumed(lambda second, partition: partition == 0 or not 6 <= second < 10.5, handling_ns=65 * MS)
    assert stalls(story)[0] == ["partition-1"]
