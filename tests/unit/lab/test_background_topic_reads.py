"""When a read of a topic counts as complete. Only a complete one may show that a message is lost."""

import asyncio
from types import SimpleNamespace

import pytest

from lab.background import messages as module
from lab.errors import UnprovenError
from nodes.client.pull_consumer import PullConsumer
from nodes.client.results import PullStatus

FOUND, NO_NEW_MSG = PullStatus.FOUND, PullStatus.NO_NEW_MSG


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
    assert asyncio.run(module._read_queue(Queue((FOUND, "ab", 4), (FOUND, "c", 5)), "q")) == list("abc")
    for last in ((NO_NEW_MSG, "", 4), (PullStatus.OFFSET_ILLEGAL, "", 0), (FOUND, "", 4)):
        with pytest.raises(TimeoutError, match="up to its end 5"):
            asyncio.run(module._read_queue(Queue((FOUND, "ab", 4), last), "q"))


def topic(monkeypatch, masters, reads):
    """Return a topic for which the cluster names these masters in turn (None: no master), and that gives these
    reads."""
    monkeypatch.setattr(module, "POLL_S", 0)
    masters, reads = iter(masters), iter(reads)

    def ask(command):
        master = next(masters)
        return {"masters": {"broker-a": master}, "why": [] if master else ["broker-a has no master"]}

    def call(work, timeout_s):
        work.close()
        if isinstance(read := next(reads), Exception):
            raise read
        return read

    return module.Messages("orders", None, SimpleNamespace(call=call), ask, None)


@pytest.mark.parametrize(
    ("masters", "reads", "reason"),
    [
        ([None], [], "has no master"),
        (["old"], [TimeoutError()], "took more than"),
        (["old", "new"], [["stale"]], "masters change"),
        (["old", None], [["stale"]], "masters change"),
    ],
)
def test_a_disturbed_read_is_repeated_and_never_returned(masters, reads, reason, monkeypatch):
    assert topic(monkeypatch, [*masters, "new", "new"], [*reads, ["a", "b"]]).read() == ["a", "b"]
    monkeypatch.setattr(module, "READ_S", 0)
    with pytest.raises(UnprovenError, match=reason):
        topic(monkeypatch, masters, reads).lost(["a"])
