"""Timer messages come at their millisecond, never earlier, and not at all once recalled. Virtual time."""

import asyncio

import pytest

from nodes import time_slices
from nodes.broker.visibility import held_messages, timers
from tests.unit.nodes.failover_support import brokers, every_failover, run_virtually
from tests.unit.nodes.held_messages import recall, send_timed


async def delivered(cluster, since_ms):
    return [(message.body, message.store_timestamp - since_ms) for message in await cluster.master.messages()]


def test_each_way_to_name_a_time_is_kept_to_the_millisecond():
    async def story():
        async with brokers() as cluster:
            began = cluster.clock.now_ms()
            await send_timed(cluster, "at", TIMER_DELIVER_MS=began + 7001)
            await send_timed(cluster, "seconds", TIMER_DELAY_SEC=2)
            await send_timed(cluster, "ms", TIMER_DELAY_MS=37)
            assert await send_timed(cluster, "past", TIMER_DELIVER_MS=began - 1) is None
            assert await send_timed(cluster, "level", TIMER_DELAY_MS=1, DELAY=1) is None
            assert (await cluster.master.status())["delayed"] == 4
            await asyncio.sleep(8)
            expected = [(b"past", 0), (b"ms", 37), (b"level", 1000), (b"seconds", 2000), (b"at", 7001)]
            assert await delivered(cluster, began) == expected
            assert set((await cluster.master.messages())[-1].properties) == {"UNIQ_KEY", "TIMER_DELIVER_MS", "CLUSTER"}
            assert (await cluster.master.status())["delayed"] == 0

    run_virtually(story())


@every_failover
def test_the_next_master_delivers_what_waits_and_neither_what_was_delivered_nor_what_was_recalled(failover):
    async def story():
        async with brokers(failover, recall_message_enable=True) as cluster:
            began = cluster.clock.now_ms()
            await send_timed(cluster, "waits", TIMER_DELAY_MS=9000)
            early = await send_timed(cluster, "early", TIMER_DELAY_MS=100)
            before = await send_timed(cluster, "recalled before", TIMER_DELAY_MS=9000)
            for _ in range(2):  # a producer repeats a send whose answer it did not get
                after = await send_timed(cluster, "recalled after", TIMER_DELIVER_MS=began + 9000)
            await asyncio.sleep(0.2)
            assert (await recall(cluster, early), await recall(cluster, before)) == (604, 0)
            await cluster.replace_master()
            assert await recall(cluster, after) == await recall(cluster, before) == 0
            await cluster.replace_master()
            await asyncio.sleep(9)
            assert await delivered(cluster, began) == [(b"early", 100), (b"waits", 9000)]

    run_virtually(story())


def test_requests_wait_while_a_new_master_reads_its_messages(monkeypatch):
    monkeypatch.setattr(time_slices, "SLICE_S", 0)

    async def story():
        async with brokers(recall_message_enable=True) as cluster:
            handles = await asyncio.gather(*(send_timed(cluster, str(n), TIMER_DELAY_MS=500) for n in range(200)))
            await cluster.replace_master()
            await send_timed(cluster, "new", TIMER_DELAY_MS=500)
            assert not cluster.master.broker.delivery.timers.journal.is_loaded
            assert await recall(cluster, handles[-1]) == 0
            await asyncio.sleep(1)
            assert await cluster.master.bodies() == [b"%d" % number for number in range(199)] + [b"new"]

    run_virtually(story())


def test_the_wall_clock_decides_and_a_delivered_message_is_not_recalled_by_a_clock_that_is_set_back():
    async def story():
        async with brokers(recall_message_enable=True) as cluster:
            handle = await send_timed(cluster, "a", TIMER_DELAY_SEC=2)
            cluster.clock.ahead_ms = -3_600_000
            await asyncio.sleep(5)
            assert await cluster.master.bodies() == []
            cluster.clock.ahead_ms = 0
            await asyncio.sleep(1.01)
            assert await cluster.master.bodies() == [b"a"]
            cluster.clock.ahead_ms = -3_600_000
            assert await recall(cluster, handle) == 604

    run_virtually(story())


@pytest.mark.parametrize("back_ms", [2000, 60_000])
def test_a_clock_that_is_set_back_does_not_lengthen_a_delay_level(back_ms):
    async def story():
        async with brokers(message_delay_level=(4700,)) as cluster:
            cluster.clock.ahead_ms = back_ms
            counts = []
            for second in range(12):
                if second == 4:
                    cluster.clock.ahead_ms = 0
                counts.append(len(await cluster.master.bodies()))
                await send_timed(cluster, str(second), DELAY=1)
                await asyncio.sleep(1)
            assert counts == [0, 0, 0, 0, 0, 1, 2, 3, 4, 5, 6, 7]

    run_virtually(story())


def test_a_message_that_waits_longer_than_files_are_kept_is_not_deleted_with_them(monkeypatch):
    monkeypatch.setattr(timers, "_HALF_HOUR_MS", 1000)
    small = {"mapped_file_size_commit_log": 4096, "file_reserved_time": 0, "recall_message_enable": True}

    async def story():
        async with brokers(**small) as cluster:
            await send_timed(cluster, "kept", TIMER_DELAY_SEC=5)
            handle = await send_timed(cluster, "recalled", TIMER_DELAY_SEC=5)
            await cluster.send(b"x" * 3000, b"x" * 3000, topic="U")
            await asyncio.sleep(1.5)
            store = cluster.master.broker.store
            store.delete_soon()
            await store.retain(cluster.clock.now_ms())
            assert store.min_offset > 0
            await cluster.replace_master()
            assert await recall(cluster, handle) == 0
            await asyncio.sleep(4)
            assert await cluster.master.bodies() == [b"kept"]

    run_virtually(story())


@pytest.mark.parametrize("time", ["TIMER_DELAY_SEC\x01259201", "TIMER_DELIVER_MS\x01soon", "TIMER_DELAY_MS\x011e3"])
def test_a_time_that_cannot_be_kept_is_refused(time):
    async def story():
        async with brokers() as cluster:
            assert (await cluster.master.send(b"x", properties=time)).code == 13
            assert await recall(cluster, await send_timed(cluster, "a", TIMER_DELAY_SEC=259200)) == 16

    run_virtually(story())


def test_recalled_messages_count_against_no_limit_and_leave_the_memory(monkeypatch):
    monkeypatch.setattr(held_messages, "HELD_MESSAGES_MAX", 8)

    async def story():
        async with brokers(recall_message_enable=True) as cluster:
            began = cluster.clock.now_ms()
            held = cluster.master.broker.delivery.timers
            for number in range(70):
                handle = await send_timed(cluster, str(number), TIMER_DELAY_MS=900 - number)
                assert number % 10 == 0 or await recall(cluster, handle) == 0
            assert len(held._schedule) < 40
            await asyncio.sleep(1)
            assert await delivered(cluster, began) == [(b"%d" % n, 900 - n) for n in range(60, -1, -10)]

    run_virtually(story())


def test_a_long_id_is_not_kept_in_memory():
    async def story():
        async with brokers(recall_message_enable=True) as cluster:
            handle = await send_timed(cluster, "x" * 2000, TIMER_DELAY_SEC=1)
            assert [len(key) for key in cluster.master.broker.delivery.timers._newest] == [16]
            assert await recall(cluster, handle) == 0
            assert (await cluster.master.status())["delayed"] == 0

    run_virtually(story())
