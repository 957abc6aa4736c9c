"""No request holds up the event loop of a broker for long, however large the broker's tables are.

A leader that computes for longer than the election timeout of its group is deposed, and all its clients wait.
"""

import asyncio
import json
from pathlib import Path

import pytest

from nodes.broker.metadata.consumer_offsets import OffsetsDocument
from nodes.broker.metadata.subscription_groups import GroupConfig
from nodes.broker.metadata.topics import TopicConfig
from nodes.limits import FRAME_MAX
from nodes.remoting import fastjson
from nodes.remoting.codes import RequestCode, ResponseCode
from nodes.time_slices import run_at_once
from tests.unit.nodes.broker_support import Node, running, settings
from tests.unit.nodes.group_support import group
from tests.unit.nodes.loop_turns import measured_turns

TOPICS = 1000
GROUPS = 1000
TOPICS_PER_GROUP = 30
QUEUES = 4
LONGEST_TURN_S = 0.1
"""A turn usually takes 5 to 20 ms. The answer about all groups takes 0.7 s if it is computed at once."""

SUBSCRIPTIONS = [{"topic": "T1", "subString": "*", "tagsSet": [], "codeSet": [], "subVersion": 1}]
CONSUMER = {
    "consumeType": "CONSUME_PASSIVELY",
    "messageModel": "CLUSTERING",
    "consumeFromWhere": "CONSUME_FROM_LAST_OFFSET",
    "subscriptionDataSet": SUBSCRIPTIONS,
}
HEARTBEAT = {"clientID": "c", "consumerDataSet": [{"groupName": f"new{n}", **CONSUMER} for n in range(300)]}

REQUESTS = [
    (RequestCode.GET_BROKER_CONSUME_STATS, {}, b""),
    (RequestCode.GET_BROKER_CONSUME_STATS, {"isOrder": True}, b""),
    (RequestCode.GET_CONSUME_STATS, {"consumerGroup": "G7"}, b""),
    (RequestCode.GET_ALL_CONSUMER_OFFSET, {}, b""),
    (RequestCode.GET_ALL_TOPIC_CONFIG, {}, b""),
    (RequestCode.GET_ALL_SUBSCRIPTIONGROUP_CONFIG, {}, b""),
    (RequestCode.GET_TOPIC_STATS_INFO, {"topic": "BenchmarkTest"}, b""),
    (RequestCode.GET_BROKER_RUNTIME_INFO, {}, b""),
    (RequestCode.LAB_STATUS, {}, b""),
    (RequestCode.QUERY_TOPIC_CONSUME_BY_WHO, {"topic": "T7"}, b""),
    (RequestCode.QUERY_TOPICS_BY_CONSUMER, {"group": "G7"}, b""),
    (RequestCode.HEART_BEAT, {}, json.dumps(HEARTBEAT).encode()),
    (RequestCode.UPDATE_AND_CREATE_TOPIC, {"topic": "new", "readQueueNums": 8, "writeQueueNums": 8}, b""),
    (RequestCode.DELETE_TOPIC_IN_BROKER, {"topic": "T7"}, b""),
    (RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, {}, b'{"groupName":"new"}'),
    (RequestCode.DELETE_SUBSCRIPTIONGROUP, {"groupName": "G7", "cleanOffset": True}, b""),
]


def fill(node: Node, queues: int = QUEUES) -> None:
    """Give a broker many topics, and groups that have committed in many of them."""
    tables = node.broker.core.tables
    for number in range(TOPICS):
        tables.topics.put(TopicConfig(f"T{number}", queues, queues), 1)
    for number in range(GROUPS):
        tables.groups.put(GroupConfig(f"G{number}"), 1)
    tables.save_changed_now()
    committed = {
        f"T{(number + 7 * step) % TOPICS}@G{number}": dict.fromkeys(range(queues), 0)
        for number in range(GROUPS)
        for step in range(TOPICS_PER_GROUP)
    }
    tables.offsets.load(OffsetsDocument(committed))


async def longest_turns(node: Node) -> dict[str, float]:
    """Send every request once. Returns the CPU time of the longest turn of the loop until its answer."""
    longest: dict[str, float] = {}
    fill(node)
    with measured_turns() as turns:
        for code, fields, body in REQUESTS:
            turns.restart()
            answer = await node.ask(code, fields, body)
            await asyncio.sleep(0)  # ends the turn in which the answer arrived
            assert answer.code == 0, f"{code.name}: {answer.remark}"
            longest[f"{code.name} {fields}"] = turns.longest_s
    return longest


@pytest.mark.slow
@pytest.mark.parametrize("mode", ["master", "dledger"])
def test_no_request_holds_up_the_loop_of_a_broker(tmp_path: Path, mode: str) -> None:
    async def story() -> dict[str, float]:
        if mode == "master":
            async with running(settings(tmp_path)) as node:
                return await longest_turns(node)
        async with group(tmp_path, 1, mapped_file_size_commit_log=1 << 24) as cluster:
            return await longest_turns(cluster.nodes[await cluster.leader()])

    longest = asyncio.run(story())
    assert {request: took_s for request, took_s in longest.items() if took_s > LONGEST_TURN_S} == {}


@pytest.mark.slow
def test_what_is_computed_at_once_is_seen(tmp_path: Path) -> None:
    """The same answer without pauses: the measurement that the test above relies on shows it."""

    async def story() -> float:
        async with running(settings(tmp_path)) as node:
            fill(node)
            slicer = node.broker.core.slicer
            slicer.run = lambda steps: _done(run_at_once(steps))  # type: ignore[assignment, method-assign]
            with measured_turns() as turns:
                assert (await node.ask(RequestCode.GET_BROKER_CONSUME_STATS)).code == 0
                await asyncio.sleep(0)
                return turns.longest_s

    assert asyncio.run(story()) > LONGEST_TURN_S


def _done(result: bytes) -> asyncio.Future[bytes]:
    future: asyncio.Future[bytes] = asyncio.get_running_loop().create_future()
    future.set_result(result)
    return future


def test_an_answer_larger_than_a_frame_is_refused_and_smaller_questions_are_answered(tmp_path: Path) -> None:
    async def story() -> None:
        async with running(settings(tmp_path)) as node:
            fill(node, queues=8)
            refused = await node.ask(RequestCode.GET_BROKER_CONSUME_STATS)
            assert refused.code == ResponseCode.SYSTEM_ERROR
            assert str(FRAME_MAX) in refused.remark
            assert "GET_CONSUME_STATS" in refused.remark
            answer = await node.ask(RequestCode.GET_CONSUME_STATS, {"consumerGroup": "G999"})
            queues = fastjson.loads(answer.body)["offsetTable"]
            assert len(queues) == TOPICS_PER_GROUP * 8

    asyncio.run(story())
