"""The lab's producers, readers and consumers of a stream."""

import asyncio
import contextlib
import hashlib
from collections.abc import Awaitable, Callable, Mapping, Sequence
from datetime import UTC, datetime
from typing import Any, Final

import msgspec
import nats
import nats.js.errors
from nats.aio.client import Client as Connection

from lab.systems.nats.connections import Connector, request
from lab.systems.nats.options import client_options, connect_arguments
from lab.systems.nats.settings import CONSUMER_FIELDS, DECLARED
from lab.systems.nats.units import SECOND
from lab.systems.system_files.api import (
    Delivery,
    Extent,
    NeverComplete,
    Node,
    NotStored,
    Stored,
)

BATCH: Final = 256
MIN_PIPELINED: Final = 16  # for fewer messages, a subscription costs more than it saves
NO_MESSAGE_FOUND: Final = 10037  # an error code of JetStream
LONGEST_RETRY_DELAY_S: Final = 4.0  # of a rejected message


def subject_of(topic: str, label: str) -> str:
    """Return the subject of a stream's messages with this label."""
    return f"{topic}.{label}"


class _StoredMessage(msgspec.Struct):
    seq: int
    subject: str = ""
    data: bytes = b""
    hdrs: bytes = b""

    @property
    def headers(self) -> dict[str, str]:
        """The headers by name. Their first line is the version of the protocol."""
        fields = (line.partition(":") for line in self.hdrs.decode(errors="replace").split("\r\n")[1:] if line)
        return {name: value.strip() for name, _, value in fields}


class _MessageAnswer(msgspec.Struct):
    message: _StoredMessage


_ANSWER_DECODER: Final = msgspec.json.Decoder(_MessageAnswer)


class Client:
    """See `lab.systems.system_files.api.Client`."""

    def __init__(
        self, connection: Connection, retries: int = 0, message_ids: bool = False, connector: Connector | None = None
    ) -> None:
        self.connection = connection
        self.retries = retries
        self.message_ids = message_ids
        self.jetstream = connection.jetstream(timeout=5)
        self._connector = connector
        self._told_ends: dict[str, int] = {}  # by topic: what `ends` has found last, so that a read need not ask

    async def _leave_lame_duck(self) -> None:
        if self._connector and (other := await self._connector.replacement(self.connection)):
            self.jetstream = other.jetstream(timeout=5)
            self.connection = other

    async def send(self, topic: str, body: bytes, timeout_s: float) -> int:
        await self._leave_lame_duck()
        headers = {"Nats-Msg-Id": hashlib.sha256(body).hexdigest()} if self.message_ids else None
        attempt_s = timeout_s / (self.retries + 1)
        failure = None
        for retries_left in range(self.retries, -1, -1):
            try:
                acknowledgement = await self.jetstream.publish(topic, body, timeout=attempt_s, headers=headers)
                return acknowledgement.seq
            except TimeoutError as error:
                failure = error
            except nats.js.errors.NoStreamResponseError:
                await asyncio.sleep(attempt_s if retries_left else 0)
        raise failure or NotStored("no server listens for the stream")  # an attempt that timed out may be stored

    async def send_labelled(self, topic: str, body: bytes, timeout_s: float, label: str) -> int:
        return await self.send(subject_of(topic, label), body, timeout_s)

    async def publish(self, topic: str, body: bytes, keys: Sequence[str], timeout_s: float) -> tuple[int, int]:
        """The keys become headers. None is Nats-Msg-Id, since the stream would drop a second message with that key."""
        await self._leave_lame_duck()
        headers = {f"Key-{number}": key for number, key in enumerate(keys, 1)}
        try:
            acknowledgement = await self.jetstream.publish(topic, body, timeout=timeout_s, headers=headers or None)
        except nats.js.errors.NoStreamResponseError:
            raise NotStored("no server listens for the stream") from None
        return 0, acknowledgement.seq

    async def ends(self, topic: str) -> tuple[int, int]:
        await self._leave_lame_duck()
        state = (await self.jetstream.stream_info(topic)).state
        self._told_ends[topic] = state.last_seq + 1
        return max(1, state.first_seq), state.last_seq + 1

    async def extent(self, topic: str) -> Extent:
        state = (await self.jetstream.stream_info(topic)).state
        return Extent(first=state.first_seq, end=state.last_seq + 1, count=state.messages)

    async def read(self, topic: str, position: int, limit: int) -> list[tuple[int, bytes]]:
        if position >= (end := self._told_ends.get(topic, 0)):
            _, end = await self.ends(topic)
        for first in range(position, end, limit):
            if messages := await self.messages(topic, range(first, min(first + limit, end))):
                return [(message.seq, message.data or b"") for message in messages]
        return []

    async def _pipelined(self, topic: str, numbers: range) -> list[_StoredMessage]:
        """Ask the leader for all these messages at once. Return nothing after a gap or an error, which `messages` then
        examines. A consumer would be faster still, but it may read from a follower, and changes what a stream keeps."""
        answers: list[bytes] = []
        has_all = asyncio.Event()

        async def take(answer: Any) -> None:
            answers.append(answer.data)
            if len(answers) == len(numbers):
                has_all.set()

        inbox = self.connection.new_inbox()
        subscription = await self.connection.subscribe(inbox, cb=take)
        for number in numbers:
            await self.connection.publish(f"$JS.API.STREAM.MSG.GET.{topic}", b'{"seq":%d}' % number, reply=inbox)
        async with asyncio.timeout(5):  # after an exception, the lab closes the connection
            await has_all.wait()
        await subscription.unsubscribe()
        try:
            messages = {answer.message.seq: answer.message for answer in map(_ANSWER_DECODER.decode, answers)}
            return [messages[number] for number in numbers]
        except msgspec.DecodeError, KeyError:
            return []

    async def stored(self, topic: str, known: Mapping[int, Stored] | None = None) -> list[Stored]:
        """Return the messages of all subjects of a stream. The keys are the subject and the values of the headers."""
        begin, end = await self.ends(topic)
        start = known[0].position if known else 1
        stored = []
        for first in range(max(begin, start), end, BATCH):
            for message in await self.messages(topic, range(first, min(first + BATCH, end))):
                headers = message.headers or {}
                keys = [message.subject, *headers.values()]
                stored.append(Stored(message.data or b"", keys, 0, message.seq, headers.get("Nats-Msg-Id", "")))
        if begin > 1 or len(stored) < end - start:
            reason = "a consumer, a limit, a client or a repair has removed messages from the stream"
            raise NeverComplete(reason, found=stored)
        return stored

    async def messages(self, topic: str, numbers: range) -> list[Any]:
        """Return the messages with these numbers. A gap counts only if it is still there after a leader has confirmed
        the end, since a new leader may not have applied its whole log yet."""
        if len(numbers) >= MIN_PIPELINED and (without_gap := await self._pipelined(topic, numbers)):
            return without_gap
        messages = await asyncio.gather(*(self.message(topic, number) for number in numbers))
        if None in messages:
            _, end = await self.ends(topic)
            if end < numbers.stop:
                raise LookupError(f"the end of {topic} has moved back")
            messages = await asyncio.gather(*(self.message(topic, number) for number in numbers))
        return [message for message in messages if message is not None]

    async def message(self, topic: str, number: int) -> Any:
        """Ask the stream's leader for one message; None if it answers that there is none."""
        try:
            return await self.jetstream.get_msg(topic, seq=number)
        except nats.js.errors.NotFoundError as error:
            if error.err_code != NO_MESSAGE_FOUND:  # the stream itself may be missing, too
                raise
            return None

    async def close(self) -> None:
        await self.connection.close()


class Consumer:
    """See `lab.systems.system_files.api.Consumer`. ``subscribe`` binds a connection to the durable consumer."""

    has_created_group = False
    retry_delay_s = LONGEST_RETRY_DELAY_S

    def __init__(
        self, connector: Connector, subscribe: Callable[[Connection], Awaitable[Any]], batch: int, *, acknowledges: bool
    ) -> None:
        self._connector = connector
        self._subscribe = subscribe
        self.batch = batch
        self.acknowledges = acknowledges

    async def use(self, connection: Connection) -> None:
        """Fetch through this connection from now on."""
        self.connection = connection
        self.subscription = await self._subscribe(connection)

    async def receive(self, timeout_s: float) -> list[Delivery]:
        """A fetch also times out if no server answers, so the consumer's leader must confirm that nothing waits."""
        if other := await self._connector.replacement(self.connection):
            await self.use(other)
        while True:
            with contextlib.suppress(TimeoutError):
                if messages := await self.subscription.fetch(self.batch, timeout_s):
                    return [Delivery(one.data, position=one.metadata.sequence.stream, receipt=one) for one in messages]
            state = await self.subscription.consumer_info()
            if not state.num_pending:
                return []

    async def acknowledge(self, delivery: Delivery) -> None:
        if self.acknowledges:
            await delivery.receipt.ack_sync(timeout=2)

    async def reject(self, delivery: Delivery) -> None:
        await delivery.receipt.nak(delay=self.retry_delay_s)

    async def close(self) -> None:
        await self.connection.close()


async def open_client(nodes: Sequence[Node]) -> Client:
    """Return a client that is connected to the first of these nodes."""
    values = nodes[0].settings.resolved(DECLARED)
    options = client_options(values)
    connector = Connector(nodes, connect_arguments(values))
    return Client(await connector.open(), options["retries"], options["message_ids"], connector)


async def join_group(nodes: Sequence[Node], topic: str, group: str, labels: Sequence[str] = ()) -> Consumer:
    """Join a group, which is one durable consumer. The request to create it changes nothing if it exists."""
    values = nodes[0].settings.resolved(DECLARED)
    options = client_options(values)
    config = {name: options[name] for name in (*CONSUMER_FIELDS, "inactive_threshold")} | {"durable_name": group}
    if len(labels) == 1:
        config["filter_subject"] = subject_of(topic, labels[0])
    elif labels:
        config["filter_subjects"] = [subject_of(topic, label) for label in labels]
    asked = datetime.now(UTC)
    info = await request(
        nodes[0], f"CONSUMER.DURABLE.CREATE.{topic}.{group}", {"stream_name": topic, "config": config}, timeout_s=3
    )

    async def subscribe(connection: Connection) -> Any:
        return await connection.jetstream(timeout=2).pull_subscribe_bind(group, topic)

    connector = Connector(nodes, connect_arguments(values))
    consumer = Consumer(connector, subscribe, options["batch"], acknowledges=options["ack_policy"] != "none")
    consumer.retry_delay_s = min(LONGEST_RETRY_DELAY_S, options["ack_wait"] / SECOND)
    consumer.has_created_group = is_new_consumer(info, asked)
    await consumer.use(await connector.open())
    return consumer


def is_new_consumer(info: Any, asked: datetime) -> bool:
    """Return whether the request that was sent at this time and got this answer has created the consumer.

    The server does not tell. Its time of creation alone is no proof, since a fault may have shifted its clock.
    """
    has_delivered = info.get("delivered", {}).get("consumer_seq") != 0
    if has_delivered or "created" not in info:
        return False
    return asked <= datetime.fromisoformat(info["created"]) <= datetime.now(UTC)
