"""Many timer messages and unacknowledged messages do not hold up the event loop, on their master or on the next one."""

import asyncio

import pytest

from nodes.remoting.codes import RequestCode
from nodes.remoting.message import BatchPart, encode_batch
from tests.unit.nodes.failover_support import brokers, run_virtually
from tests.unit.nodes.loop_turns import measured_turns

COUNT = 20_000
TURN_MAX_S = 0.15
"""Of CPU time; without time slices each of these steps takes several times as long."""


@pytest.mark.thorough
def test_a_new_master_reads_and_delivers_many_messages_in_slices():
    async def story():
        async with brokers(queues=2, mapped_file_size_commit_log=64 << 20) as cluster:
            batch = encode_batch([BatchPart(0, b"x", "")] * 100)
            for number in range(COUNT // 100):
                await asyncio.gather(*(cluster.send(b"x", properties="TIMER_DELAY_SEC\x0110") for _ in range(100)))
                await cluster.send(batch, m=True, queue=number % 2)
            while await cluster.pop():
                pass
            await cluster.send(b"synced", topic="U")
            await cluster.kill("n0")
            with measured_turns() as turns:
                await cluster.open()
                turns.restart()
                await asyncio.sleep(11)
                end = await cluster.master.ask(RequestCode.GET_MAX_OFFSET, {"topic": "T", "queueId": 0})
            assert int(end.ext["offset"]) == COUNT + COUNT // 2
            assert (await cluster.master.status())["unacknowledged"] == COUNT
            assert turns.longest_s < TURN_MAX_S

    run_virtually(story())
