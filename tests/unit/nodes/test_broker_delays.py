"""Delayed messages are delivered even if clocks, settings or disks change while they wait."""

import asyncio
import errno
from pathlib import Path

import pytest

from nodes.remoting.codes import RequestCode
from nodes.store.disk import RealDisk
from tests.unit.nodes.broker_support import running, settings, until
from tests.unit.nodes.group_steps import run
from tests.unit.nodes.held_messages import HOUR_MS, SetClock


@pytest.mark.parametrize("restart", [False, True], ids=["at once", "after a restart"])
def test_a_clock_that_is_set_back_holds_no_delayed_message(tmp_path: Path, *, restart: bool) -> None:
    async def story() -> None:
        clock = SetClock()
        clock.wrong_ms = HOUR_MS
        config = settings(tmp_path, message_delay_level=(300,))
        async with running(config, clock=clock) as node:
            for number in range(5):
                assert (await node.send(b"%d" % number, properties="DELAY\x011\x02")).code == 0
            clock.wrong_ms = 0
            if not restart:
                await until(lambda: node.broker.store.queue_bounds("T", 0)[1] == 5, "they are delivered")
                assert await node.bodies() == [b"0", b"1", b"2", b"3", b"4"]
                return
        async with running(config, clock=clock) as node:
            began = asyncio.get_running_loop().time()
            await until(lambda: node.broker.store.queue_bounds("T", 0)[1] == 5, "they are delivered")
            assert asyncio.get_running_loop().time() - began < 5 * 0.3, "each waits for itself"

    run(story())


def test_a_smaller_limit_for_producers_holds_no_message_that_was_taken(tmp_path: Path) -> None:
    async def story() -> None:
        levels = {"message_delay_level": (300,)}
        async with running(settings(tmp_path, **levels)) as node:
            assert (await node.send(b"x" * 2000, properties="DELAY\x011\x02")).code == 0
            assert (await node.send(b"small", properties="DELAY\x011\x02")).code == 0
        async with running(settings(tmp_path, max_message_size=1000, **levels)) as node:
            await until(lambda: node.broker.store.queue_bounds("T", 0)[1] == 2, "both are delivered")

    run(story())


class NoTopics(RealDisk):
    """A disk that is full whenever the table of topics is saved."""

    full = False
    refused = 0

    def replace_atomically(self, path: str, data: bytes) -> None:
        if self.full and path.endswith("topics.json"):
            self.refused += 1
            raise OSError(errno.ENOSPC, "No space left on device", path)
        super().replace_atomically(path, data)


def test_a_topic_that_cannot_be_made_now_holds_a_delayed_message_no_longer_than_that(tmp_path: Path) -> None:
    unhandled: list[object] = []

    async def story() -> None:
        asyncio.get_running_loop().set_exception_handler(lambda _, context: unhandled.append(context))
        disk = NoTopics()
        async with running(settings(tmp_path, message_delay_level=(300,)), disk=disk) as node:
            assert (await node.send(b"again", topic="%RETRY%g", properties="DELAY\x011\x02")).code == 0
            assert (await node.ask(RequestCode.DELETE_TOPIC_IN_BROKER, {"topic": "%RETRY%g"})).code == 0
            disk.full = True
            await until(lambda: disk.refused > 0, "it is due")
            disk.full = False
            await until(lambda: node.broker.store.queue_bounds("%RETRY%g", 0)[1] == 1, "it is delivered")

    run(story())
    assert unhandled == []
