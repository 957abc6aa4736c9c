"""Finds out whether brokers have stored the commits of a Java push consumer, which asks for no answer."""

import asyncio
from typing import Final

from lab.systems.rocketmq.clients.consumer_group_member import ConsumerGroupMember
from nodes.client.queues import MessageQueue
from nodes.client.results import Outcome
from nodes.remoting.client import CallError, RemotingClient
from nodes.remoting.codes import RequestCode, ResponseCode
from nodes.remoting.command import request

PAUSES_S: Final = (0.02, 0.2)
"""Before each read of an offset. A read uses another connection than the commit, and may overtake it."""
NO_OFFSET: Final = -1


class CommitConfirmation:
    """Reads offsets over its own connections, so that the consumer's threads and connections are not affected.

    A commit is recorded as ok if its broker then has that offset, or a later one, since each pull commits, too.
    Otherwise its outcome is unknown.
    """

    def __init__(self, member: ConsumerGroupMember) -> None:
        self._member = member
        self._remoting = RemotingClient()
        self._unconfirmed: dict[tuple[str, MessageQueue], list[int]] = {}
        self._readers: set[asyncio.Task[None]] = set()

    def add(self, address: str, queue: MessageQueue, offset: int) -> None:
        """Confirm a commit in the background. Those of one broker and queue are recorded in their order.

        Raises the error with which an earlier commit could not be recorded.
        """
        self._forget_ended_readers()
        offsets = self._unconfirmed.setdefault((address, queue), [])
        if not offsets:
            self._readers.add(asyncio.create_task(self._confirm(address, queue, offsets)))
        offsets.append(offset)

    async def wait(self) -> None:
        """Wait until the commits so far are recorded."""
        if self._readers:
            await asyncio.wait(self._readers)

    async def close(self) -> None:
        """Stop reading, and record the remaining commits as unknown."""
        self._forget_ended_readers()
        for reader in self._readers:
            reader.cancel()
        for (_, queue), offsets in self._unconfirmed.items():
            for offset in offsets:
                self._member.committed(queue, offset, Outcome.INFO)
        await self._remoting.close()

    def _forget_ended_readers(self) -> None:
        for reader in [reader for reader in self._readers if reader.done()]:
            self._readers.remove(reader)
            reader.result()

    async def _confirm(self, address: str, queue: MessageQueue, offsets: list[int]) -> None:
        while count := len(offsets):
            stored = await self._stored_offset(address, queue, expected=offsets[-1])
            for offset in offsets[:count]:
                self._member.committed(queue, offset, Outcome.OK if 0 <= offset <= stored else Outcome.INFO, address)
            del offsets[:count]

    async def _stored_offset(self, address: str, queue: MessageQueue, expected: int) -> int:
        """Return the group's offset at a broker; `NO_OFFSET` if the broker has none, or does not answer."""
        fields = {
            "consumerGroup": self._member.pulls.group,
            "topic": queue.topic,
            "queueId": str(queue.queue_id),
            "bname": queue.broker_name,
        }
        timeout_s = self._member.plan.load.operation_timeout.s
        stored = NO_OFFSET
        for pause_s in PAUSES_S:
            await asyncio.sleep(pause_s)
            query = request(RequestCode.QUERY_CONSUMER_OFFSET, fields)
            try:
                answer = await self._remoting.call(address, query, timeout_s)
            except CallError:
                self._remoting.disconnect(address)
                break
            if answer.code == ResponseCode.SUCCESS:
                stored = int(answer.ext["offset"])
            if stored >= expected:
                break
        return stored
