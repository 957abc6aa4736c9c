"""One logical client of a test (a Jepsen process): sends to and reads from RocketMQ, and records each outcome.

It uses brokerlab's own client library; another library overrides `producer` and `puller`. A retired process keeps only
the cached route, as an application that is restarted with it.
"""

import asyncio
import contextlib
from collections.abc import Sequence
from dataclasses import dataclass
from functools import cached_property, partial
from typing import Any, ClassVar, Final

from lab.load.workloads.client_process import RESUME_AFTER, Batch, ClientProcess, Entries, Sentinel, WorkerContext
from lab.load.workloads.outcomes import Completion, broken
from lab.load.workloads.reading import attempt, value_text
from lab.plan.load_routes import routes_of
from lab.plan.plan import Plan
from lab.plan.schedules.randomness import random_stream
from lab.plan.topology import Queue
from lab.systems.rocketmq.clients.as_java import AsJavaClient, AsJavaProducer
from lab.systems.rocketmq.clients.classify import not_sent, refused, rolled_back, sent, without_position
from lab.systems.rocketmq.clients.configs import (
    client_config,
    levels_by_delay_s,
    producer_config,
    requested_delay_s,
    timer_due_s,
)
from lab.systems.rocketmq.clients.transactions import LocalTransactions, OpenTransaction
from lab.systems.rocketmq.producer_settings import producer_settings
from lab.systems.rocketmq.settings import DEFAULT_CONNECT_MS
from nodes.client.client import Client
from nodes.client.config import ClientConfig
from nodes.client.messages import Message, Outgoing, sent_body
from nodes.client.producer import Producer
from nodes.client.pull_consumer import BodyConsumer, BrokerChoice
from nodes.client.queues import MessageQueue
from nodes.client.results import CommandFailed, PullResult, PullStatus, SendFailed, SendResult, SendStatus
from nodes.client.routes import Routes
from nodes.remoting.client import CallError
from nodes.remoting.codes import RequestCode
from nodes.remoting.command import Command, request
from nodes.remoting.message import DELAY, decode_record, parse_offset_message_id
from nodes.remoting.timers import TIMER_DELIVER_MS
from nodes.remoting.transactions import HalfMessage, Resolution, half_properties
lazy from lab.systems.rocketmq.clients.library import Reader, Sender

PRODUCER_GROUP: Final = "writers"
DRAIN_GROUP: Final = "drain"  # brokers require a group name in every pull; this group never commits
BATCH: Final = 32  # messages asked for in one pull (RocketMQ pullBatchSize)
DRAIN_BATCH: Final = 256
ROUTE_S: Final = 3.0  # how long a dropped client waits for routes that it has asked for
ROUTE_WAITERS: Final = 32
"""The largest number of dropped clients that wait; if no name server answers, each has open sockets."""
CLOSE_S: Final = 5.0


def message_queue(queue: Queue) -> MessageQueue:
    """Return the client library's name for a queue."""
    return MessageQueue(queue.topic, queue.group, queue.queue_id)


def tag_expression(labels: tuple[str, ...]) -> str:
    """Return the filter for messages with one of these tags; without tags, for all messages."""
    return "||".join(labels) or "*"


def java_guard_s(plan: Plan) -> float:
    """Return by how much a Java client may exceed a timeout, which limits neither a connect nor a route query."""
    return max(DEFAULT_CONNECT_MS, producer_settings(plan).connect_timeout_ms) / 1000 + ROUTE_S


def entries_of(messages: tuple[Message, ...], size: int) -> Entries:
    """Return the offsets and values of messages; ``size`` is the size of the plan's bodies."""
    return [[message.queue_offset, value_text(message.body, size)] for message in messages]


@dataclass(slots=True)
class RocketMQContext(WorkerContext):
    """What the processes of one worker share, and the settings and routes of their next client."""

    clients_made: int = 0
    changing_groups: tuple[str, ...] = ()  # those that faults add or remove
    transactions: LocalTransactions | None = None  # with these, every producer answers check-backs

    def keep_routes(self, client: Client) -> None:
        """Store a client's cached routes for its successors, unless newer ones are stored already."""
        snapshot: dict[str, Any] = client.routes.snapshot()
        at_s = client.queries.last_answer_s
        if snapshot and at_s is not None and (self.routes_at_s is None or at_s > self.routes_at_s):
            self.routes = snapshot
            self.routes_at_s = at_s

    def config(self) -> ClientConfig:
        """Return the settings for the next client; every client has an instance name of its own."""
        self.clients_made += 1
        instance = f"{self.run}-{self.clients_made}"
        defaults = ClientConfig(name_servers=self.name_servers, client_ip=self.address, instance=instance)
        return client_config(self.plan, defaults)


class RocketMQProcess(ClientProcess):
    """A process of the history with a client of RocketMQ."""

    context: RocketMQContext
    client_class: ClassVar[type[Client]] = Client
    producer_class: ClassVar[type[Producer | AsJavaProducer]] = Producer

    def __init__(self, context: RocketMQContext, thread: int) -> None:
        super().__init__(context, thread)
        self._client: Client | None = None
        self._producer: Sender | None = None
        self._puller: BodyConsumer | None = None
        self._detours = 0

    async def client(self, *, inherit: bool = True) -> Client:
        """Return the present client, opened if necessary. Without ``inherit`` it starts without cached routes."""
        if self._client is None:
            context = self.context
            routes, routes_at_s = (context.routes, context.routes_at_s) if inherit else (None, None)
            config = self._config()
            rng = random_stream(context.seed, "client", context.address, config.instance)
            client = self.client_class(config, routes=routes, routes_at_s=routes_at_s, clock=context.clock, rng=rng)
            if (transactions := context.transactions) is not None:
                answer = partial(_answer_check_back, client, transactions)
                client.on_transaction_check = lambda broker, check: client.spawn(answer(broker, check))
            await client.start()
            self._client = client
        return self._client

    def _config(self) -> ClientConfig:
        return self.context.config()

    async def producer(self, *, inherit: bool = True) -> Sender:
        """Return the producer of the present client."""
        client = await self.client(inherit=inherit)
        if self._producer is None:
            self._producer = self.producer_class(client, PRODUCER_GROUP)
        return self._producer

    async def puller(self, *, inherit: bool = True) -> Reader:
        """Return the pull consumer of the present client."""
        client = await self.client(inherit=inherit)
        for topic in self._topic_names:
            await client.queries.ensure(topic)
        if self._puller is None:
            self._puller = BodyConsumer(client, self.group)
        return self._puller

    @cached_property
    def _topic_names(self) -> tuple[str, ...]:
        return tuple(routes_of(self.context.plan.load).topic_names)

    async def routed_queue(self, planned: Queue) -> Queue:
        """See `ClientProcess`. As a producer's library does, it takes a queue that its route lists as writable."""
        if planned.group not in self.context.changing_groups:
            return planned
        queues = (await self._routes(planned.topic)).publish_queues(planned.topic)
        if not queues or message_queue(planned) in queues:
            return planned
        self._detours += 1
        chosen = queues[self._detours % len(queues)]
        return Queue(planned.topic, chosen.broker_name, chosen.queue_id)

    async def is_out_of_service(self, queue: Queue) -> bool:
        """Return whether the route lacks a queue whose group a fault adds or removes."""
        if queue.group not in self.context.changing_groups:
            return False
        return message_queue(queue) not in (await self._routes(queue.topic)).subscribe_queues(queue.topic)

    async def _routes(self, topic: str) -> Routes:
        client = await self.client()
        with contextlib.suppress(CommandFailed):  # the operation that follows reports it
            await client.queries.ensure(topic)
        return client.routes

    async def send(self, queue: Queue, body: bytes, *, roaming: bool, is_late: bool) -> Completion:
        """See `ClientProcess`."""
        return self._completion(queue, await self._store(queue, body, {}, roaming=roaming, is_late=is_late))

    async def send_batch(self, queue: Queue, bodies: Sequence[bytes], *, roaming: bool) -> Completion:
        """See `ClientProcess`. The broker names the first offset, and the others follow it."""
        load = self.context.plan.load
        timeout_s = load.operation_timeout.s
        try:
            producer = await self.producer()
            async with asyncio.timeout(timeout_s + self.guard_s):
                stored = await producer.send_batch(
                    queue.topic,
                    [Outgoing(body) for body in bodies],
                    queue=None if roaming else message_queue(queue),
                    timeout_s=timeout_s,
                    retries=load.retries,
                )
        except SendFailed as failure:
            return self._completion(queue, failure)
        completion = self._completion(queue, stored)
        completion.extras["offset"] = [stored.queue_offset + place for place in range(len(bodies))]
        return completion

    async def send_delayed(self, queue: Queue, body: bytes, delay_s: int) -> Completion:
        """See `ClientProcess`."""
        context = self.context
        if context.plan.load.sets_timers:
            properties = {TIMER_DELIVER_MS: str(1000 * timer_due_s(context, delay_s))}
        else:
            properties = {DELAY: str(self._delay_levels[requested_delay_s(context.plan, delay_s)])}
        answer = await self._store(queue, body, properties)
        return without_position(self._completion(queue, answer), queue)

    async def begin_transaction(self, queue: Queue, body: bytes) -> OpenTransaction | Completion:
        """See `TransactionCalls.begin`."""
        try:
            answer = await self._store(queue, body, half_properties(PRODUCER_GROUP))
        except Exception as error:
            return rolled_back(broken(error, "client"))
        completion = without_position(self._completion(queue, answer), queue)
        if isinstance(answer, SendFailed) or answer.status is not SendStatus.SEND_OK:
            return rolled_back(completion)
        return OpenTransaction(completion, partial(self._end_transaction, queue, answer))

    async def stay_reachable(self, queue: Queue) -> None:
        """Ask for the route, so that a new master hears of this producer, and can ask it about transactions."""
        await self.producer()
        client = await self.client()
        with contextlib.suppress(CommandFailed):
            await client.queries.ensure(queue.topic)
            await client.queries.refresh(queue.topic)

    async def _end_transaction(self, queue: Queue, stored: SendResult, commits: bool) -> None:
        offset_log = parse_offset_message_id(stored.offset_message_id)[1]
        half = HalfMessage(queue.topic, stored.queue_offset, offset_log, stored.message_id)
        fields = half.end_fields(PRODUCER_GROUP, Resolution.COMMIT if commits else Resolution.ROLLBACK)
        await (await self.client()).remoting.oneway(stored.address, _end_request(fields))

    @cached_property
    def _delay_levels(self) -> dict[int, int]:
        return levels_by_delay_s(self.context.plan)

    async def _store(
        self, queue: Queue, body: bytes, properties: dict[str, str], *, roaming: bool = False, is_late: bool = False
    ) -> SendResult | SendFailed:
        load = self.context.plan.load
        timeout_s = load.operation_timeout.s
        try:
            producer = await self.producer(inherit=not is_late)
            send = partial(producer.send, properties=properties) if properties else producer.send
            async with asyncio.timeout(timeout_s + self.guard_s):
                return await send(
                    queue.topic,
                    body,
                    queue=None if roaming else message_queue(queue),
                    timeout_s=timeout_s,
                    retries=load.retries,
                    wait_store_ok=load.wait_store_msg_ok,
                    tags=self.label_of(queue.topic, body),
                )
        except SendFailed as failure:
            return failure

    def _completion(self, queue: Queue, answer: SendResult | SendFailed) -> Completion:
        if isinstance(answer, SendFailed):
            return not_sent(answer, self.context.plan.client_flaws, queue.topic)
        return sent(answer, self.context.guarantees, queue.topic)

    async def read(self, queue: Queue, offset: int, group: str | None = None, broker: BrokerChoice = "master") -> Batch:
        """Pull once. The extra field ``moved`` says that the broker has sent the reader to another offset."""
        load = self.context.plan.load
        labels = self.filter_of(queue.topic)
        result = await (await self.puller()).pull(
            message_queue(queue), offset, BATCH, group=group, timeout_s=load.operation_timeout.s, suspend_ms=0,
            broker=broker, expression=tag_expression(labels),
        )  # fmt: skip
        role = "master" if result.broker_id == 0 else "slave"
        extras: dict[str, object] = {"node": result.address, "role": role, "epoch": result.epoch}
        has_nothing = result.status is PullStatus.NO_NEW_MSG or offset > result.max_offset  # as on a lagging slave
        is_at_end = has_nothing and result.next_offset == offset >= result.min_offset
        if result.messages or is_at_end or _is_moved(result, offset):  # any other answer says nothing about the log
            extras["positions"] = {str(queue): result.next_offset}
        if labels:
            extras["filtered"] = True
        if _is_moved(result, offset):
            extras["moved"] = True
        return Batch(entries_of(result.messages, load.message_bytes), result.next_offset, result.max_offset, extras)

    async def end(self, queue: Queue) -> int:
        """Ask the master."""
        return int((await (await self.puller()).bounds(message_queue(queue), broker="master"))[1])

    async def read_to(self, sentinel: Sentinel, deadline_ns: int) -> tuple[Entries, dict[str, object]]:
        """Pull from the master, without cached routes, until the sentinel's offset is reached."""
        assert sentinel.offset is not None
        entries: Entries = []
        extras: dict[str, object] = {"sentinel": sentinel.offset, "begin": 0}
        offset: int | None = None
        progress = self.context.read_progress
        highest_offset = count_at_failure = 0
        while not (entries and int(str(entries[-1][0])) >= sentinel.offset):
            if self.context.journal.monotonic() >= progress.attempt_deadline_ns(deadline_ns):
                break
            if offset is None:
                bounds = await attempt(self, partial(self._fresh_bounds, sentinel.queue))
                if isinstance(bounds, Completion):
                    extras["error"] = bounds.extras["error"]
                    break
                extras["begin"] = offset = bounds[0]
            result = await attempt(self, partial(self._fresh_pull, sentinel.queue, offset))
            if isinstance(result, Completion):
                if len(entries) >= count_at_failure + RESUME_AFTER:
                    count_at_failure = len(entries)
                    continue
                extras["error"] = result.extras["error"]
                break
            entries += entries_of(result.messages, self.context.plan.load.message_bytes)
            if result.messages and result.next_offset > highest_offset:  # a broker may send the reader back
                highest_offset = result.next_offset
                progress.note(sentinel.queue, len(entries), self.context.journal.monotonic())
            if _is_moved(result, offset):
                extras["moved"] = True
            if not result.messages:
                await asyncio.sleep(0.01)
            offset = result.next_offset
        return entries, extras | {"complete": any(entry[0] == sentinel.offset for entry in reversed(entries))}

    def failed_read(self, error: Exception) -> Completion:
        """See `ClientProcess`."""
        return refused(error, reads_only=True) if isinstance(error, CommandFailed) else super().failed_read(error)

    def drop_client(self) -> None:
        """Close the client in the background, and keep its routes for its successor.

        Answers of name servers that are still on their way are kept, too. A client that was refused asks for a new
        route; if that answer were lost with it, the same broker would refuse every successor again.
        """
        old = self._client
        self._client = None
        self._producer = self._puller = None
        if old is None:
            return
        self.context.keep_routes(old)
        route_wait_s = ROUTE_S if len(self.context.closing) < ROUTE_WAITERS else 0.0
        self.context.close_in_background(_close(old, self.context, route_wait_s))

    async def _fresh_bounds(self, queue: Queue) -> tuple[int, int]:
        return await (await self.puller(inherit=False)).bounds(message_queue(queue), broker="master")

    async def _fresh_pull(self, queue: Queue, offset: int) -> PullResult:
        timeout_s = self.context.plan.load.operation_timeout.s
        consumer = await self.puller(inherit=False)
        return await consumer.pull(
            message_queue(queue), offset, DRAIN_BATCH, group=DRAIN_GROUP, timeout_s=timeout_s, broker="master"
        )


class RoamingProducer(RocketMQProcess):
    """A producer that leaves the choice of the queue to its library, and so retries at another broker group."""

    roams = True
    keeps_client = True

    def _config(self) -> ClientConfig:
        return producer_config(self.context.plan, super()._config())


class AsJavaProcess(RoamingProducer):
    """A producer that connects, retries and asks for routes as Apache's Java client does."""

    client_class = AsJavaClient
    producer_class = AsJavaProducer

    def __init__(self, context: RocketMQContext, thread: int) -> None:
        super().__init__(context, thread)
        self.guard_s = java_guard_s(context.plan)


async def _answer_check_back(client: Client, transactions: LocalTransactions, broker: str, check: Command) -> None:
    """Answer the broker that has asked. In another broker's log, the offset may be that of another half message."""
    resolution = Resolution[transactions.decision_about(sent_body(decode_record(check.body))).upper()]
    fields = HalfMessage.from_check(check.ext).end_fields(PRODUCER_GROUP, resolution, from_check=True)
    with contextlib.suppress(CallError):  # the broker asks again
        await client.remoting.oneway(broker, _end_request(fields))


def _end_request(fields: dict[str, str]) -> Command:
    """Return END_TRANSACTION as the Java client sends it: without asking for an answer."""
    return request(RequestCode.END_TRANSACTION, fields, oneway=True)


def _is_moved(result: PullResult, offset: int) -> bool:
    return result.status is PullStatus.OFFSET_ILLEGAL and result.next_offset != offset


async def _close(client: Client, context: RocketMQContext, route_wait_s: float) -> None:
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(route_wait_s):
            await client.queries.wait_for_running()
    context.keep_routes(client)
    try:
        async with asyncio.timeout(CLOSE_S):
            await client.close()
    except TimeoutError, OSError:
        return  # the worker's exit closes the sockets of this client
