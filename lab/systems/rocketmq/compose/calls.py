"""Requests to single nodes of RocketMQ, over connections that last for one question."""

import asyncio
import contextlib
from collections.abc import AsyncIterator
from typing import Final

from nodes.client.messages import from_stored
from nodes.client.node_admin import NodeAdmin
from nodes.client.outcomes import refusal
from nodes.client.queues import MessageQueue
from nodes.client.results import CommandFailed
from nodes.remoting.client import RemotingClient
from nodes.remoting.codes import RequestCode, ResponseCode
from nodes.remoting.command import Command, request
from nodes.remoting.message import decode_record
from nodes.remoting.signature import AccessKey

ASK_S: Final = 2.5


class Calls:
    """Sends requests to ``host:port``. All methods raise CallError without an answer, and all but `answer` raise
    CommandFailed after a refusal."""

    def __init__(self, remoting: RemotingClient, timeout_s: float) -> None:
        self._remoting = remoting
        self._timeout_s = timeout_s
        self.admin = NodeAdmin(self.successful)

    async def answer(self, address: str, command: Command) -> Command:
        """Return the answer to a request, whatever its code."""
        return await self._remoting.call(address, command, self._timeout_s)

    async def successful(
        self, address: str, command: Command, timeout_s: float | None = None, *, broker_name: str = ""
    ) -> Command:
        """Return the answer to a request. Raises CommandFailed if it is a refusal."""
        answer = await self.answer(address, command)
        if answer.code != ResponseCode.SUCCESS:
            raise refusal(f"request {command.code}", address, answer)
        return answer

    async def has_topic(self, address: str, topic: str) -> bool:
        """Return whether a broker knows the topic."""
        try:
            await self.admin.topic_stats_at(address, topic)
        except CommandFailed as error:
            if error.code != ResponseCode.TOPIC_NOT_EXIST:
                raise
            return False
        return True

    async def offset(self, address: str, code: RequestCode, queue: MessageQueue) -> int:
        """Return one end of a queue. The store answers this, so a slave need not know the topic."""
        question = request(code, {"topic": queue.topic, "queueId": str(queue.queue_id)})
        return max(0, int((await self.successful(address, question)).ext["offset"]))

    async def bodies(self, address: str, queue: MessageQueue, offset: int, count: int) -> list[bytes]:
        """Return the bodies of the messages to which the next entries of a queue point, at most ``count``."""
        fields = {"topic": queue.topic, "queueId": str(queue.queue_id), "index": str(offset), "count": str(count)}
        index = await self.admin.ask(address, RequestCode.QUERY_CONSUME_QUEUE, fields)
        questions = [
            request(RequestCode.VIEW_MESSAGE_BY_ID, {"topic": queue.topic, "offset": str(entry["physicOffset"])})
            for entry in index.get("queueData") or ()
        ]
        answers = await asyncio.gather(*(self.successful(address, question) for question in questions))
        return [from_stored(decode_record(answer.body), queue.broker_name).body for answer in answers]


@contextlib.asynccontextmanager
async def calls_with(access_key: AccessKey | None, timeout_s: float = ASK_S) -> AsyncIterator[Calls]:
    """Provide calls that are signed with this key, and close their connections afterwards."""
    remoting = RemotingClient(connect_timeout_s=timeout_s, access_key=access_key)
    try:
        yield Calls(remoting, timeout_s)
    finally:
        await remoting.close()
