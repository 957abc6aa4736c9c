"""Syncs with and without a task share one log: each covers what was written before it was asked for, and no more."""

import asyncio
import errno

import pytest

from nodes.store.errors import StoreFailed
from tests.unit.nodes.forgetful_disk import ForgetfulDisk
from tests.unit.nodes.store_samples import HOST, message, open_store


class HeldDisk(ForgetfulDisk):
    """Each sync of the log waits for the test to give its result."""

    def __init__(self):
        super().__init__()
        self.syncs = asyncio.Queue()

    def sync_async(self, files, folders):
        result = asyncio.get_running_loop().create_future()
        self.syncs.put_nowait(result)
        return result


def write(store):
    store.append([message("body")], HOST)
    return store.write_pending()


def test_a_sync_that_is_asked_for_while_one_runs_is_another_one():
    async def story():
        disk = HeldDisk()
        ends = asyncio.Queue()
        store = open_store(disk)
        first = write(store)
        store.begin_sync(lambda: ends.put_nowait(store.flushed_end))
        second = write(store)
        store.begin_sync(lambda: ends.put_nowait(store.flushed_end))
        waiting = asyncio.ensure_future(store.sync())
        assert (disk.syncs.qsize(), store.flushed_end) == (1, 0)
        disk.syncs.get_nowait().set_result(None)
        assert await ends.get() == first
        later = await disk.syncs.get()
        assert not waiting.done()
        later.set_result(None)
        assert (await ends.get(), await waiting, disk.syncs.qsize()) == (second, second, 0)

    asyncio.run(story())


def test_a_failed_sync_is_told_to_all_who_wait_and_moves_nothing():
    async def story():
        disk = HeldDisk()
        failures = asyncio.Queue()
        store = open_store(disk)
        for _ in range(2):
            write(store)
            store.begin_sync(lambda: failures.put_nowait(store.failed))
        waiting = asyncio.ensure_future(store.sync())
        disk.syncs.get_nowait().set_exception(OSError(errno.EIO, "broken"))
        assert ["broken" in await failures.get() for _ in range(2)] == [True, True]
        with pytest.raises(StoreFailed):
            await waiting
        assert (store.flushed_end, disk.syncs.qsize()) == (0, 0)

    asyncio.run(story())
