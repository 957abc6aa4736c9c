"""A partition is silent from 30 s to 55 s, while a consumer is too far behind to get anything sent in that time."""

import pytest

from checkers.judging.judgement import judge
from checkers.results.result_warnings import WarningKind
from tests.unit.checkers.phrases import Teller
from tests.unit.checkers.raft import declared_story
from tests.unit.checkers.story import MS, value

STEPS_PER_S = 4
HANDLING_STEPS = 2
ASKING = {"mode": "subscribe", "group": "g"}


def judged(*members, pause_at_s=None):
    """Judge 60 s in which two partitions get four messages a second each, and each member can handle two.

    A member is a function of the second and of the positions that wait in each partition. It returns the partition
    whose next message it gets, or None.
    """
    story = declared_story()
    meta = story.events[0].value
    meta["progress"] = {**meta["progress"], "window_s": 3}
    (group,) = meta["groups"].values()
    names = ["partition-0", "partition-1"]
    meta |= {"groups": dict.fromkeys(names, group), "topics": {"t": dict.fromkeys(names, 1)}, "consumer_groups": ["g"]}
    queues = [f"t/{name}/0" for name in names]
    waiting = [[], []]
    held = {}
    for step in range(60 * STEPS_PER_S):
        second = step / STEPS_PER_S
        story.now = round(second * 1000) * MS
        if second == pause_at_s:
            Teller(story, None).tell("inject pause broker-a-0; heal pause")
        for partition, queue in enumerate(queues):
            body = value(f"{partition}-{step}")
            story.add(0, "invoke", "send", body, queue=queue)
            story.add(0, "ok", "send", body, queue=queue, offset=step, ack="local")
            waiting[partition].append(step)
        for process, member in enumerate(() if step % HANDLING_STEPS else members, 900):
            if got := held.pop(process, None):
                story.add(process, "ok", "handle", got, group="g")
            if (partition := member(second, waiting)) is not None:
                held[process] = {queues[partition]: [[None, value(f"{partition}-{waiting[partition].pop(0)}")]]}
            story.add(process, "invoke", "poll", **ASKING)
            story.add(process, "ok", "poll", held.get(process, {}), **ASKING)
            if process in held:
                story.add(process, "invoke", "handle", held[process], group="g")
    for process, got in held.items():
        story.add(process, "ok", "handle", got, group="g")
    story.begin_drain()
    verdict = judge(story.events, only=["C14", "C15"])
    assert verdict.record("C15").counts["obligations"]
    return verdict


def stalls(verdict):
    return [(one.scope, one.severity) for one in verdict.record("C15").anomalies if one.type == "stall"]


def untested(verdict):
    return [one.text for one in verdict.remarks if one.kind is WarningKind.UNTESTED and "partition" in one.text]


def in_turn(second, waiting):
    return int(second * 2) % 2


def in_turn_until_silence(second, waiting):
    return 0 if 30 <= second < 55 else in_turn(second, waiting)


def only_first(second, waiting):
    return 0


def second_until_silence(second, waiting):
    return None if 30 <= second < 55 else 1


def fetching(limit):
    """Return a sound member that fetches up to `limit` messages of each partition, and hands them out by partition."""
    fetched = []

    def member(second, waiting):
        if not fetched:
            fetched.extend(partition for partition in (0, 1) for _ in waiting[partition][:limit])
        return fetched.pop(0)

    return member


@pytest.mark.parametrize("members", [[in_turn_until_silence], [only_first, second_until_silence]])
def test_a_partition_that_loses_its_turn_or_has_an_idle_consumer_is_undecided(members):
    verdict = judged(*members)
    assert stalls(verdict) == [("partition-1", "undecided")]
    assert verdict.summary.consumer_standstill_s[0] == pytest.approx(25, abs=1.1)
    assert not untested(verdict)


def test_a_backlog_that_is_served_in_turn_needs_no_remark():
    verdict = judged(in_turn)
    assert (stalls(verdict), untested(verdict)) == ([], [])


@pytest.mark.parametrize("limit", [8, 16, 1000])
def test_large_fetches_are_no_stall_and_leave_the_delivery_untested(limit):
    verdict = judged(fetching(limit))
    assert (stalls(verdict), verdict.summary.consumer_standstill_s) == ([], None)
    assert len(untested(verdict)) == 1


def test_a_partition_may_have_moved_from_an_idle_consumer_to_a_busy_one():
    verdict = judged(lambda second, _: int(second >= 57), lambda second, _: 1 if second < 30 else None)
    assert not stalls(verdict)
    assert untested(verdict)


def test_a_client_may_fetch_its_whole_backlog_again_after_a_fault():
    verdict = judged(in_turn_until_silence, pause_at_s=29)
    assert not stalls(verdict)
    assert untested(verdict) == [
        "Delivery from t/partition-1/0 was not tested from 30.0 s to 56.0 s, while consumers worked off a backlog."
    ]


def test_a_fault_long_before_the_silence_explains_nothing():
    assert stalls(judged(in_turn_until_silence, pause_at_s=15)) == [("partition-1", "undecided")]
