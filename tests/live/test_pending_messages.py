"""Real servers tell what a user's consumer has acknowledged and what it holds, before and after it is killed."""

import asyncio
import contextlib
import os
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from lab.cli.options.plan_with_options import tables_of
from lab.recording.rundir import RunDir
from lab.stages.checking.checked_plan import check_tables
from lab.stages.checking.options import RunOptions
from lab.stages.tested_cluster.masters import Masters
from lab.stages.tested_cluster.testcluster import TestCluster
from lab.systems.interface.contract import TopicUnreadError
from nodes.client.client import Client
from nodes.client.config import ClientConfig
from nodes.client.producer import Producer
from tests.live.holding_consumer import GROUP, TOPIC
from tests.pending_messages import may_include
from tests.servers import server_or_skip

pytestmark = [pytest.mark.live, pytest.mark.thorough]

BODIES = [b"0", b"1", b"2", b"3", b"4"]
PATIENCE_S = 120


async def send_all(cluster):
    if sending := cluster.system.abilities.sending:
        for body in BODIES:
            await sending.send(TOPIC, body, (), 0, 20)
        return
    name_servers = tuple(cluster.system.environment()["NAMESRV_ADDR"].split(";"))
    client = Client(ClientConfig(name_servers=name_servers), socket_factory=cluster.hosts.socket_factory("client-1"))
    await client.start()
    for body in BODIES:
        await Producer(client, "shop").send(TOPIC, body)
    await client.close()


@contextlib.asynccontextmanager
async def consumer_running(cluster, kind):
    """Enter when the consumer has acknowledged the first message, and kill it at the end."""
    environment = {**os.environ, **cluster.system.abilities.guide().environment, **cluster.system.environment()}
    command = [sys.executable, "-m", "tests.live.holding_consumer", kind]
    with ThreadPoolExecutor(1, initializer=cluster.hosts.enter, initargs=["client-1"]) as host:
        process = host.submit(subprocess.Popen, command, env=environment, stdout=subprocess.PIPE).result()
    with process:
        try:
            assert await asyncio.to_thread(process.stdout.readline) == BODIES[0] + b"\n"
            yield
        finally:
            process.kill()


async def until(question, is_expected):
    """Ask until the answer is as expected, since a server learns of an acknowledgement or a kill a moment later."""
    deadline = time.monotonic() + PATIENCE_S
    while not is_expected(answer := await question()):
        assert time.monotonic() < deadline, answer
        await asyncio.sleep(0.1)


def play(tmp_path, system, version, lines, story):
    if version.startswith("redis-"):
        server_or_skip(*version.split("-"))
    elif system != "python":
        server_or_skip(system, version)
    plan = tmp_path / "plan.toml"
    plan.write_text(f'[cluster]\nsystem = "{system}"\n' + f'version = "{version}"\n' * bool(version) + lines)
    cluster = TestCluster(check_tables(*tables_of(plan, RunOptions())), RunDir.create(tmp_path, "run"))

    async def whole():
        async with contextlib.AsyncExitStack() as stack:
            stack.push_async_callback(cluster.close)
            await cluster.open()
            await Masters(cluster).create_topics([TOPIC], queues=1)
            await until(lambda: is_answered(cluster), bool)
            await send_all(cluster)
            await story(cluster)

    asyncio.run(whole())


async def is_answered(cluster):
    try:
        await cluster.system.abilities.pending(TOPIC)
    except TopicUnreadError:
        return False
    return True


@pytest.mark.parametrize(
    ("system", "version", "lines", "kind", "group", "held", "held_after_kill", "redelivery_s", "has_ranges"),
    [
        ("nats", "", "", "nats", GROUP, 2, 2, 300, True),
        ("valkey", "", "", "stream", GROUP, 2, 2, None, True),
        ("valkey", "redis-6.2.6", "", "stream", GROUP, 2, 2, None, True),
        ("valkey", "", '[client]\nreceive = "blmove"', "list", TOPIC, 2, 2, None, False),
        ("rabbitmq", "", "replicas = 1", "rabbitmq", TOPIC, 2, 0, None, False),
        ("rabbitmq", "", 'replicas = 1\n[topic]\nx-queue-type = "classic"', "rabbitmq", TOPIC, 2, 0, None, False),
        ("kafka", "", "replicas = 1", "kafka", GROUP, None, None, None, True),
        ("python", "", "", "pull", GROUP, None, None, None, True),
        ("python", "", "", "pop", GROUP, None, None, None, True),
        ("rocketmq", "5.5.1", "replicas = 1", "pull", GROUP, None, None, None, True),
    ],
)
def test_only_the_acknowledged_message_is_no_longer_pending(
    tmp_path, system, version, lines, kind, group, held, held_after_kill, redelivery_s, has_ranges
):
    async def story(cluster):
        abilities = cluster.system.abilities

        async def counts():
            return [(one.group, one.held, one.unacknowledged) for one in await abilities.pending(TOPIC)]

        async with consumer_running(cluster, kind):
            await until(counts, [(group, held, 4)].__eq__)
        await until(counts, [(group, held_after_kill, 4)].__eq__)
        (pending,) = await abilities.pending(TOPIC)
        assert (pending.redelivery_s, pending.ranges is not None) == (redelivery_s, has_ranges)
        if has_ranges:
            stored = await abilities.read_topic(TOPIC, ())
            assert await abilities.read_topic(TOPIC, stored[2:3]) == stored[2:], "a read begins at a known message"
            places = {one.body: (one.group, one.position, one.details.get("queue_id")) for one in stored}
            assert [body for body in BODIES if may_include(pending, *places[body])] == BODIES[1:]

        cluster.stop_supervising()
        for broker in cluster.topology.brokers:
            await cluster.supervisor.kill(broker, "test")
        with pytest.raises(TopicUnreadError):
            await abilities.pending(TOPIC)

    play(tmp_path, system, version, lines, story)


def test_what_apache_has_committed_at_a_pop_is_still_pending(tmp_path):
    async def story(cluster):
        async with consumer_running(cluster, "pop"):
            answers = [await cluster.system.abilities.pending(TOPIC)]
        # The checkpoint moves from its log into a timer meanwhile.
        answers += [await cluster.system.abilities.pending(TOPIC) for _ in range(50)]
        for (pending,) in answers:
            assert pending.unacknowledged >= 4
            assert all(may_include(pending, "broker-a", position, 0) for position in range(1, 5))

    play(tmp_path, "rocketmq", "5.5.1", "replicas = 1", story)


def test_a_message_in_a_queue_that_dead_letters_may_return(tmp_path):
    async def story(cluster):
        assert await cluster.system.create_topic("broker-a-0", "retries", 1) == ""
        await cluster.system.abilities.sending.send("retries", b"5", (), 0, 20)
        (pending,) = await cluster.system.abilities.pending(TOPIC)
        assert (pending.unacknowledged, pending.is_exact) == (len(BODIES) + 1, False)

    play(tmp_path, "rabbitmq", "", 'replicas = 1\n[topic]\nx-dead-letter-exchange = "amq.direct"', story)
