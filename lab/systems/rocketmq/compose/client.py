"""The test client for RocketMQ in a user's Docker Compose file, on brokerlab's own client library."""

import asyncio
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Final

from lab.systems.rocketmq.apache.system import HALF_READER, HALF_TOPIC, SCHEDULE_TOPIC, delayed_of
from lab.systems.rocketmq.clients.departures import DEFAULTS
from lab.systems.rocketmq.clients.process import PRODUCER_GROUP
from lab.systems.rocketmq.pending import pending_messages, waiting_timers
from lab.systems.system_files.api import NeverComplete, NotStored, Pending, Stored
from nodes.client.client import Client as LibraryClient
from nodes.client.node_admin import NodeAdmin
from nodes.client.producer import Producer
from nodes.client.pull_consumer import PullConsumer
from nodes.client.queues import MessageQueue
from nodes.client.results import SendFailed, SendStatus
from nodes.client.routes import MASTER_ID
from nodes.remoting.codes import RequestCode, ResponseCode
from nodes.remoting.command import request
from nodes.remoting.signature import AccessKey

READER_GROUP: Final = "TOOLS_CONSUMER"  # every broker has it, also one that creates no groups by itself
READ_BATCH: Final = 256
READ_S: Final = 5.0
ROUTE_POLL_S: Final = 5.0  # the library also asks after each failed or slow call
DELAY_LEVELS: Final = 18
CONFIG: Final = replace(
    DEFAULTS,
    retries=0,
    compress_over_bytes=0,
    connect_timeout_s=1.0,
    auto_create_topics=False,
    poll_name_server_interval_s=ROUTE_POLL_S,
)


def queue_of(topic: str, groups: Sequence[str], partition: int) -> MessageQueue:
    """Return the queue that is the partition with this number."""
    return MessageQueue(topic, groups[partition % len(groups)], partition // len(groups))


class Client:
    """See `lab.systems.system_files.api.Client`. Only SEND_OK is an acknowledgement, and only masters are read."""

    def __init__(self, name_servers: tuple[str, ...], groups: Sequence[str], access_key: AccessKey | None) -> None:
        config = replace(CONFIG, name_servers=name_servers, access_key=access_key)
        self._groups = groups
        self._library = LibraryClient(config)
        self._producer = Producer(self._library, PRODUCER_GROUP)
        self._reader = PullConsumer(self._library, READER_GROUP)

    async def start(self) -> None:
        """Begin to poll routes."""
        await self._library.start()

    async def send(self, topic: str, body: bytes, timeout_s: float, partition: int) -> int:
        """Send one message to a queue, and return its offset."""
        return await self._send(queue_of(topic, self._groups, partition), body, (), timeout_s)

    async def publish(self, topic: str, body: bytes, keys: Sequence[str], timeout_s: float) -> tuple[int, int]:
        """Send one message with keys to the first queue."""
        return 0, await self._send(queue_of(topic, self._groups, 0), body, keys, timeout_s)

    async def _send(self, queue: MessageQueue, body: bytes, keys: Sequence[str], timeout_s: float) -> int:
        try:
            result = await self._producer.send(queue.topic, body, keys=keys, queue=queue, timeout_s=timeout_s)
        except SendFailed as failure:
            if failure.certain:
                raise NotStored(str(failure)) from None
            raise
        if result.status is not SendStatus.SEND_OK:
            raise RuntimeError(f"{result.address} answered {result.status.value}")
        return result.queue_offset

    async def ends(self, topic: str, partition: int) -> tuple[int, int]:
        """Ask the master of the queue's group."""
        await self._library.queries.ensure(topic)
        first, end = await self._reader.bounds(queue_of(topic, self._groups, partition), READ_S, broker="master")
        return max(0, first), max(0, end)

    async def read(self, topic: str, position: int, limit: int, partition: int) -> list[tuple[int, bytes]]:
        """Pull once from the master."""
        await self._library.queries.ensure(topic)
        result = await self._reader.pull(queue_of(topic, self._groups, partition), position, limit, timeout_s=READ_S)
        return [(message.queue_offset, message.body) for message in result.messages]

    async def stored(self, topic: str, known: Mapping[int, Stored] | None = None) -> list[Stored]:
        """Return the messages of all queues that a topic has, however it was created. A name server drops a group from
        the route while its master is down, so each group's master is asked for its queues."""
        admin = NodeAdmin(self._library.call_ok)
        messages = list[Stored]()
        await self._library.queries.refresh(topic)
        masters = await admin.cluster_info_at(self._library.names.current)
        deletion = ""
        for group in self._groups:
            if (master := masters.brokers.get(group, {}).get(MASTER_ID)) is None:
                raise RuntimeError(f"the name server knows no master of {group}")
            await self._check_nothing_waits(admin, group, master)
            if topic not in await admin.broker_topics(master):
                continue
            for row in await admin.topic_stats_at(master, topic):
                if row.min_offset:
                    deletion = f"{row.queue} begins at offset {row.min_offset}: older messages were deleted"
                partition = self._partition(group, row.queue.queue_id)
                first = max(row.min_offset, known[partition].position if known and partition in known else 0)
                results = await self._reader.read_all(row.queue, first, row.max_offset, max_num=READ_BATCH)
                if row.max_offset > first and results[-1].next_offset < row.max_offset:
                    raise RuntimeError(f"{row.queue} could not be read up to its end {row.max_offset}")
                messages += [
                    Stored(one.body, (*one.keys, one.message_id, one.offset_message_id), partition, one.queue_offset)
                    for result in results
                    for one in result.messages
                ]
        if deletion:
            raise NeverComplete(deletion, found=messages)
        return messages

    async def pending(self, topic: str) -> list[Pending]:
        """Return what each consumer group of a topic may still get, with the partitions of `stored`."""
        groups = []
        for one in await pending_messages(self._library, self._groups, topic, self._delayed):
            ranges = None
            if one.ranges is not None:
                ranges = [(self._partition(at.partition, at.queue_id or 0), at.first, at.end) for at in one.ranges]
            groups.append(Pending(group=one.group, unacknowledged=one.unacknowledged, ranges=ranges))
        return groups

    async def close(self) -> None:
        """Close the connections."""
        await self._library.close()

    async def _check_nothing_waits(self, admin: NodeAdmin, group: str, master: str) -> None:
        """Raise RuntimeError while a master stores messages that are not in their topic yet."""
        runtime = await admin.broker_runtime(master)
        timers = await self._library.call(master, request(RequestCode.GET_TIMER_METRICS))
        delayed = await self._delayed(master) + waiting_timers(runtime, timers)
        if undecided := await self._offset(master, RequestCode.GET_MAX_OFFSET, HALF_TOPIC, 0):
            undecided -= await self._offset(master, RequestCode.QUERY_CONSUMER_OFFSET, HALF_TOPIC, 0)
        counts = {"delayed messages": delayed, "open transactions": undecided}
        counts["bytes that are not indexed"] = int(runtime.get("dispatchBehindBytes", "0"))
        if waiting := [f"{count} {what}" for what, count in counts.items() if count > 0]:
            raise RuntimeError(f"{group} has {', '.join(waiting)}")

    async def _delayed(self, master: str) -> int:
        """Return how many messages wait in a master's queues of delay levels."""
        runtime = await NodeAdmin(self._library.call_ok).broker_runtime(master)
        levels = range(DELAY_LEVELS)
        questions = (self._offset(master, RequestCode.GET_MAX_OFFSET, SCHEDULE_TOPIC, level) for level in levels)
        ends = await asyncio.gather(*questions)
        return delayed_of(runtime, {f"{SCHEDULE_TOPIC}@{level}": {"max": ends[level]} for level in levels})

    async def _offset(self, master: str, code: RequestCode, topic: str, queue_id: int) -> int:
        """Return the end of a queue, or how far the reader of half messages has come in it; 0 if there is none."""
        ext = {"topic": topic, "queueId": str(queue_id), "consumerGroup": HALF_READER, "setZeroIfNotFound": "false"}
        answer = await self._library.call(master, request(code, ext))
        if answer.code not in (ResponseCode.SUCCESS, ResponseCode.QUERY_NOT_FOUND, ResponseCode.TOPIC_NOT_EXIST):
            raise RuntimeError(f"{master} does not tell what waits in {topic}: {answer.remark}")
        return int(answer.ext.get("offset", 0))

    def _partition(self, group: str, queue_id: int) -> int:
        return queue_id * len(self._groups) + self._groups.index(group)
