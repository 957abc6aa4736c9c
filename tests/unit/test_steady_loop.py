"""The clock of unit tests hides a stalling disk."""

import asyncio
import time

import pytest

from nodes.store.disk import RealDisk
from tests.unit.steady_loop import DISK_S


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
