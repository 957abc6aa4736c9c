"""When a read of a topic of RocketMQ counts as complete. Only a complete one may show that a message is lost."""

import asyncio
from types import SimpleNamespace

import pytest

from lab.apps.background import stored_topics
from lab.apps.programs import messages
from lab.errors import UnprovenError
from lab.systems.interface.contract import StoredMessage, TopicUnknownError, TopicUnreadError, View
from lab.systems.interface.words import Words
from lab.systems.rocketmq.topics import read_queue
from nodes.client.pull_consumer import PullConsumer
from nodes.client.results import PullStatus
from tests.control_stand_ins import typed_ask

FOUND = PullStatus.FOUND
NO_NEW_MSG = PullStatus.NO_NEW_MSG


class Queue:
    """A consumer of a queue with the offsets 2 to 4, whose master gives these answers."""

    read_all = PullConsumer.read_all

    def __init__(self, *answers):
        self.answers = [SimpleNamespace(status=s, messages=m, next_offset=n) for s, m, n in answers]

    async def bounds(self, queue, broker):
        return 2, 5

    async def pull(self, *arguments, broker):
        assert broker == "master"
        return self.answers.pop(0)


def test_a_queue_is_complete_only_if_it_was_read_to_its_end():
    assert asyncio.run(read_queue(Queue((FOUND, "ab", 4), (FOUND, "c", 5)), "q")) == list("abc")
    for last in ((NO_NEW_MSG, "", 4), (PullStatus.OFFSET_ILLEGAL, "", 0), (FOUND, "", 4)):
        with pytest.raises(TimeoutError, match="up to its end 5"):
            asyncio.run(read_queue(Queue((FOUND, "ab", 4), last), "q"))


def topic(monkeypatch, masters, reads, pending=()):
    """Return a topic for which the name servers name these masters in turn (None: no master), and that gives these
    reads; the last of each is repeated. The master reports the ``pending`` messages, and a fault is open."""
    monkeypatch.setattr(messages, "POLL_S", 0)
    masters = list(masters)
    reads = list(reads)

    async def routed_leaders(cluster):
        master = masters.pop(0) if len(masters) > 1 else masters[0]
        return ([View(master, True, True)], []) if master else ([], ["broker-a has no master"])

    async def read_topic(name, known):
        if isinstance(read := reads.pop(0) if len(reads) > 1 else reads[0], Exception):
            raise read
        return [StoredMessage("broker-a", at, key.encode(), (), {"flag": 7}) for at, key in enumerate(read)]

    async def not_yet_visible(master):
        return list(pending)

    abilities = SimpleNamespace(routes=object(), read_topic=read_topic, not_yet_visible=not_yet_visible)
    system = SimpleNamespace(abilities=abilities, declaration=SimpleNamespace(words=Words("master")))
    monkeypatch.setattr(stored_topics, "routed_leaders", routed_leaders)

    def ask(command):
        if command["do"] == "other-topics":
            return {"names": ["bills"]}
        cluster = SimpleNamespace(system=system)
        return asyncio.run(stored_topics.read_topic(cluster, (), "orders", ["kill:slave"], whole=command["whole"]))

    return messages.Messages(
        "orders", None, None, typed_ask(ask), lambda name, missing, checked: messages.Lost(missing)
    )


@pytest.mark.parametrize(
    ("masters", "reads", "reason"),
    [
        ([None], [], "has no master"),
        (["old"], [TopicUnreadError("it took more than 30 s")], "took more than"),
        (["old", "new"], [["stale"]], "master changes"),
        (["old", None], [["stale"]], "master changes"),
    ],
)
def test_a_disturbed_read_is_repeated_and_never_returned(masters, reads, reason, monkeypatch):
    read = topic(monkeypatch, [*masters, "new"], [*reads, "ab"]).read()
    assert [(message.body, message.flag) for message in read] == [(b"a", 7), (b"b", 7)]
    monkeypatch.setattr(messages, "READ_S", 0)
    with pytest.raises(UnprovenError, match=reason):
        topic(monkeypatch, masters * 2, reads).lost(["a"])


def test_a_master_without_pending_messages_proves_a_loss_although_a_fault_is_open(monkeypatch):
    monkeypatch.setattr(messages, "READ_S", 0)
    assert topic(monkeypatch, ["one"], ["a"]).lost(["a", "b"]) == ["b"]
    delaying = topic(monkeypatch, ["one"], ["a"], ["1 delayed messages have not appeared yet"])
    assert delaying.lost(["a"]) == []
    with pytest.raises(UnprovenError, match="not proven complete: 1 delayed messages have not appeared yet"):
        delaying.lost(["a", "b"])


def test_a_topic_without_a_route_is_unknown_and_not_lost(monkeypatch):
    unknown = TopicUnknownError("there is no topic orders")
    assert topic(monkeypatch, ["one"], [unknown, unknown, "a"]).lost(["a"]) == []
    monkeypatch.setattr(stored_topics, "NO_TOPIC_S", 0)
    with pytest.raises(UnprovenError, match="there is no topic orders; there are bills"):
        topic(monkeypatch, ["one"], [unknown]).lost(["a"])
