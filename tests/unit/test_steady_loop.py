"""The event loop of unit tests hides a slow machine and a stalling disk, and keeps its ports."""

import asyncio
import selectors
import socket
import time

import pytest

from nodes.store.disk import RealDisk
from tests.unit.steady_loop import DISK_S


def test_what_a_slow_machine_takes_is_no_time(monkeypatch):
    """One turn computes for 0.2 s, and a wait of 10 ms is over after 0.2 s."""
    select = selectors.DefaultSelector.select

    def slowly(selector, timeout=None):
        time.sleep(0.2)
        return select(selector, 0)

    async def story():
        loop = asyncio.get_running_loop()
        times = [loop.time()]
        until = time.thread_time() + 0.2
        while time.thread_time() < until:
            pass
        times.append(loop.time())
        monkeypatch.setattr(selectors.DefaultSelector, "select", slowly)
        await asyncio.sleep(0.01)
        monkeypatch.undo()
        return [*times, loop.time()]

    began, computed, waited = asyncio.run(story())
    assert computed - began < 0.1
    assert 0.01 <= waited - computed < 0.1


def test_nobody_gets_the_port_of_a_server_that_has_ended():
    async def story():
        server = await asyncio.start_server(lambda reader, writer: writer.close(), "127.0.0.1", 0)
        address = server.sockets[0].getsockname()
        server.close()
        await server.wait_closed()
        with pytest.raises(ConnectionRefusedError):
            await asyncio.open_connection(*address)
        with socket.socket() as other, pytest.raises(OSError, match="Address already in use"):
            other.bind(address)
        again = await asyncio.start_server(lambda reader, writer: writer.close(), *address)
        again.close()
        await again.wait_closed()

    asyncio.run(story())


@pytest.mark.parametrize("slow", [False, True])
def test_no_timer_expires_while_the_disk_stalls(slow):
    async def story():
        disk = RealDisk()
        timer = asyncio.create_task(asyncio.sleep(10 * DISK_S))
        await disk.off_thread(lambda: time.sleep(20 * DISK_S), slow=slow)
        disk.close()
        assert not timer.done()
        await timer

    asyncio.run(story())
