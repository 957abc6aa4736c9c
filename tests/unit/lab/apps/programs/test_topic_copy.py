"""A repeated read of a topic asks only for the new messages, and begins anew if the old ones may have changed."""

from types import SimpleNamespace

import pytest

from checkers.programs.faults import FaultTimes
from lab.apps.control.topic_requests import ReadMessage, TopicRead
from lab.apps.programs.application_report import ApplicationRecording
from lab.apps.programs.messages import Messages
from lab.apps.programs.topic_copy import TopicCopy
from lab.systems.interface.programs import ProgramGuide


def places_after_reads(*topics, begins_at_known=True):
    """Read each state of a topic in turn, which has a text of keys for each queue. Return the places of all keys, and
    how many messages each answer had."""
    copy = TopicCopy("orders")
    sizes = []

    def ask(request):
        starts = {one.details["queue_id"]: one.position for one in request.known if begins_at_known}
        read = [
            ReadMessage("a", at, key.encode(), (), {"queue_id": queue})
            for queue, keys in enumerate(topic)
            for at, key in enumerate(keys)
            if at >= starts.get(queue, 0)
        ]
        sizes.append(len(read))
        return TopicRead(messages=read)

    for topic in topics:  # noqa: B007 - `ask` reads it
        assert Messages("orders", None, None, ask, None).read_into(copy, 0, has_consumers=False)
        stored = copy.by_key(None)
    return {key: stored.places(key) for key in "abcdefx"}, sizes


@pytest.mark.parametrize(
    ("earlier", "later", "sizes"),
    [
        pytest.param(["abc", ""], ["abcda", "ef"], [3, 5], id="grown"),
        pytest.param(["abc", "de"], ["abc", "de"], [5, 2], id="unchanged"),
        pytest.param(["abc", "de"], ["a", "def"], [5, 2, 4], id="cut off"),
        pytest.param(["abc", "de"], ["axf", "de"], [5, 2, 5], id="overwritten"),
    ],
)
def test_a_copy_has_what_one_whole_read_would_find(earlier, later, sizes):
    whole, _ = places_after_reads(later)
    assert places_after_reads(earlier, later) == (whole, sizes)
    assert places_after_reads(earlier, later, begins_at_known=False)[0] == whole


def test_a_copy_outlasts_a_fault_of_a_program_but_none_of_the_cluster():
    start = SimpleNamespace(start_ns=0, guide=ProgramGuide(waits_for=""), meta={"claims": {}})
    recording = ApplicationRecording(start, None)
    copies = [recording.copy_of("orders")]
    recording.faults.append(FaultTimes("1", "kill:billing", "", False, 1, programs=("billing",)))
    assert recording.copy_of("orders") is copies[0]
    recording.faults.append(FaultTimes("2", "kill:leader", "", False, 2))
    copies.append(recording.copy_of("orders"))
    recording.faults[-1].healed_ns = 3
    assert len({*copies, recording.copy_of("orders")}) == 3
