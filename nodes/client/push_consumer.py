"""The push consumer: shares the queues of its topics with the other members of its group, and calls a listener.

Sources: RocketMQ classes DefaultMQPushConsumerImpl, RebalanceImpl, RebalancePushImpl and PullAPIWrapper.
"""

import asyncio
from pathlib import Path

from nodes.client.client import Client
from nodes.client.consume_service import AssignedQueue, ConsumeService
from nodes.client.consumer_config import ConsumerHooks, Listener, MessageModel, PushConfig, StartFrom
from nodes.client.group_calls import GroupCalls
from nodes.client.offset_calls import OffsetCalls
from nodes.client.offset_store import BrokerOffsets, LocalOffsets, OffsetStore
from nodes.client.queue_reader import QueueReader
from nodes.client.queues import MessageQueue, is_retry_topic, retry_topic
from nodes.client.rebalance import allocate_averagely
from nodes.client.results import CommandFailed
from nodes.client.retry_sender import RetrySender
from nodes.client.subscription import ALL, Subscription, parse_subscription
from nodes.remoting import fastjson
from nodes.remoting.codes import RequestCode
from nodes.remoting.command import Command
from nodes.store.disk import Disk, RealDisk

__all__ = ["PushConsumer"]

HEARTBEAT_TIMEOUT_S = 1.0
"""How long a rebalance waits for the answers to its heartbeat, so that a dead broker does not delay the others."""


class PushConsumer:
    """A member of a consumer group. `subscribe` first, then `start`; `close` before the client is closed.

    The offsets of a broadcasting consumer are stored in `offsets_path`, by default where RocketMQ's clients store them.
    """

    def __init__(
        self,
        client: Client,
        group: str,
        listener: Listener,
        config: PushConfig | None = None,
        *,
        hooks: ConsumerHooks | None = None,
        disk: Disk | None = None,
        offsets_path: str | None = None,
    ) -> None:
        self.client = client
        self.group = group
        self.config = config if config is not None else PushConfig()
        self._hooks = hooks if hooks is not None else ConsumerHooks()
        self._subscriptions: dict[str, Subscription] = {}
        self._announced: dict[str, int] = {}
        """The version of each subscription in heartbeats. It also grows when the assigned queues change."""
        self._calls = OffsetCalls(client)
        self._groups = GroupCalls(client)
        self._offsets: OffsetStore
        if self.config.model is MessageModel.BROADCASTING:
            path = offsets_path or str(Path.home() / ".rocketmq_offsets" / client.id / group / "offsets.json")
            self._offsets = LocalOffsets(disk if disk is not None else RealDisk(), path, self._hooks.on_commit)
        else:
            self._offsets = BrokerOffsets(
                self._calls, group, client.log, oneway=self.config.commit_oneway, on_commit=self._hooks.on_commit
            )
        retry_sender = RetrySender(client, group, self.config.reconsume_limit)
        self._consume_service = ConsumeService(
            group, self.config, listener, self._offsets, retry_sender, self._hooks, client.log
        )
        self._reader = QueueReader(client, group, self.config, self._offsets, self._consume_service, self._hooks)
        self._assigned_queues: dict[MessageQueue, AssignedQueue] = {}
        self._reset_topics: set[str] = set()
        """Topics whose offsets an operator has reset since their queues were assigned."""
        self._reset_offsets: dict[MessageQueue, int] = {}
        """The offsets after such a reset, kept because a concurrent commit may have overwritten the broker's."""
        self._rebalance_now = asyncio.Event()
        self._tasks: list[asyncio.Task[None]] = []
        self._order_tasks: dict[MessageQueue, asyncio.Task[None]] = {}
        self._closed = False

    def subscribe(self, topic: str, expression: str = ALL) -> None:
        """Subscribe to a topic: to all messages, or to those with one of the tags in `A || B`.

        Raises SubscriptionError.
        """
        version = max(self.client.clock.now_ms(), self._announced.get(topic, 0) + 1)
        self._subscriptions[topic] = parse_subscription(topic, expression, version)
        self._announced[topic] = version
        self.client.queries.use(topic)
        if self._tasks:
            self.client.heartbeat_soon()
            self._rebalance_now.set()

    @property
    def assigned(self) -> tuple[MessageQueue, ...]:
        """The queues that are assigned to this consumer, sorted."""
        return tuple(sorted(self._assigned_queues))

    async def start(self) -> None:
        """Join the group and start consuming. Returns before the first queues are assigned."""
        if self.config.model is MessageModel.CLUSTERING:
            self.subscribe(retry_topic(self.group))
        for topic in self._subscriptions:
            try:
                await self.client.queries.ensure(topic)
            except CommandFailed as error:
                # The first heartbeat creates the retry topic; other topics may be created later.
                self.client.log.event("no-route-yet", topic=topic, reason=error.reason)
        self.client.add_consumer(self)
        self._consume_service.start()
        loop = self.client.loop
        self._tasks = [loop.create_task(self._rebalance_loop()), loop.create_task(self._persist_loop())]
        if self._uses_locks:
            self._tasks.append(loop.create_task(self._lock_loop()))

    async def close(self) -> None:
        """Stop pulling, wait for running listener calls, commit the offsets, and leave the group."""
        if self._closed:
            return
        self._closed = True
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        readers = [
            assigned_queue.task for assigned_queue in self._assigned_queues.values() if assigned_queue.task is not None
        ]
        for reader in readers:
            reader.cancel()
        await asyncio.gather(*readers, return_exceptions=True)
        await self._consume_service.stop()
        for task in self._order_tasks.values():
            task.cancel()
        await asyncio.gather(*self._order_tasks.values(), return_exceptions=True)
        await self._offsets.persist(self.assigned, confirmed=True)
        if self._uses_locks and self._assigned_queues:
            await self._groups.unlock(self.group, self.assigned)
        for assigned_queue in self._assigned_queues.values():
            assigned_queue.process.dropped = True
        self._assigned_queues.clear()
        self.client.remove_consumer(self.group)
        await self.client.unregister(consumer_group=self.group)

    async def commit(self) -> None:
        """Commit the offsets of all assigned queues now, and wait for the answers."""
        await self._offsets.persist(self.assigned, confirmed=True)

    # ---- called by the client (GroupMember) ------------------------------------------------------------------------

    def heartbeat(self) -> dict[str, object]:
        """This consumer's part of a heartbeat (RocketMQ ConsumerData)."""
        return {
            "consumeFromWhere": self.config.start_from.value,
            "consumeType": "CONSUME_PASSIVELY",
            "groupName": self.group,
            "messageModel": self.config.model.value,
            "subscriptionDataSet": [
                s.to_wire() | {"subVersion": self._announced[topic]} for topic, s in sorted(self._subscriptions.items())
            ],
            "unitMode": False,
        }

    def members_changed(self) -> None:
        """Rebalance now, because members joined or left the group."""
        self._rebalance_now.set()

    def routes_changed(self) -> None:
        """Rebalance now, because a topic may have other queues."""
        self._rebalance_now.set()

    def on_request(self, command: Command) -> Command | None:
        """Handle the notice that an operator reset this group's offsets in a topic (request 220).

        The topic's queues are released and assigned again, starting at the offsets of the notice."""
        if command.code == RequestCode.RESET_CONSUMER_CLIENT_OFFSET and command.ext.get("group") == self.group:
            topic = command.ext.get("topic", "")
            for queue, assigned_queue in self._assigned_queues.items():
                if queue.topic == topic:
                    assigned_queue.process.dropped = True
                    self._offsets.pending.forget(queue)
            self._reset_offsets.update(_parse_reset_offsets(command, topic))
            self._reset_topics.add(topic)
            self._rebalance_now.set()
        return None

    # ---- rebalancing -----------------------------------------------------------------------------------------------

    @property
    def _uses_locks(self) -> bool:
        return self.config.orderly and self.config.model is MessageModel.CLUSTERING

    async def _heartbeat(self) -> None:
        task = self.client.loop.create_task(self.client.heartbeat())
        await asyncio.wait({task}, timeout=HEARTBEAT_TIMEOUT_S)

    async def _rebalance_loop(self) -> None:
        await self._heartbeat()
        while True:
            self._rebalance_now.clear()
            complete = True
            for topic in list(self._subscriptions):
                try:
                    complete = await self._rebalance(topic) and complete
                except CommandFailed as error:
                    complete = False
                    self.client.log.event("rebalance-failed", topic=topic, reason=error.reason)
            pause_s = self.config.rebalance_interval_s if complete else self.config.rebalance_retry_s
            try:
                async with asyncio.timeout(pause_s):
                    await self._rebalance_now.wait()
            except TimeoutError:
                pass

    async def _rebalance(self, topic: str) -> bool:
        """Assign this consumer its share of a topic's queues. Returns whether it could take all of them."""
        if topic in self._reset_topics:
            self._reset_topics.discard(topic)
            for queue in [other for other in self._assigned_queues if other.topic == topic]:
                await self._release(queue, commit=False)
        await self.client.queries.ensure(topic)
        queues = self.client.routes.subscribe_queues(topic)
        if self.config.model is MessageModel.BROADCASTING:
            share = queues
        else:
            members = await self._groups.members(self.group, topic)
            share = allocate_averagely(queues, members, self.client.id)
        for queue in [other for other in self._reset_offsets if other.topic == topic and other not in share]:
            del self._reset_offsets[queue]
        lost_queues = [queue for queue in self._assigned_queues if queue.topic == topic and queue not in share]
        for queue in lost_queues:
            await self._release(queue)
        new_queues = [queue for queue in share if queue not in self._assigned_queues]
        if not new_queues and not lost_queues:
            return True
        # Brokers keep the newest subscription; a new version shows them that this consumer's share has changed.
        self._announced[topic] = max(self.client.clock.now_ms(), self._announced[topic] + 1)
        await self._heartbeat()
        if self._uses_locks and new_queues:
            locked = await self._groups.lock(self.group, new_queues)
        else:
            locked = dict.fromkeys(new_queues, 0.0)
        complete = len(locked) == len(new_queues)
        for queue in new_queues:
            if queue in locked:
                complete = await self._assign(queue, locked[queue]) and complete
        self._hooks.on_assigned(self.assigned)
        return complete

    async def _assign(self, queue: MessageQueue, locked_at_s: float) -> bool:
        """Start to read a queue. Returns False if no broker gives its start offset now."""
        try:
            reset_offset = self._reset_offsets.get(queue)
            # If another reset came meanwhile, the queue will be assigned once more and needs the offset again.
            if queue.topic not in self._reset_topics:
                self._reset_offsets.pop(queue, None)
            first_offset = (
                await start_offset(self._calls, self._offsets, queue, self.config)
                if reset_offset is None
                else reset_offset
            )
        except CommandFailed as error:
            self.client.log.event("no-start-offset", queue=str(queue), reason=error.reason)
            return False
        assigned_queue = AssignedQueue(queue, first_offset)
        if self._uses_locks:
            assigned_queue.locked_until_s = locked_at_s + self.config.lock_valid_s
        self._assigned_queues[queue] = assigned_queue
        self._offsets.pending.update(queue, first_offset, increase_only=False)
        loop = self.client.loop
        assigned_queue.task = loop.create_task(
            self._reader.read(assigned_queue, lambda: self._subscriptions[queue.topic], first_offset, self._has_lock)
        )
        if self.config.orderly:
            self._order_tasks[queue] = loop.create_task(
                self._consume_service.consume_in_order(assigned_queue, self._has_lock)
            )
        return True

    async def _release(self, queue: MessageQueue, *, commit: bool = True) -> None:
        """Stop reading a queue, so that another member can. With `commit` its offset is committed first."""
        assigned_queue = self._assigned_queues.pop(queue)
        assigned_queue.process.dropped = True
        tasks = [assigned_queue.task, self._order_tasks.pop(queue, None)]
        for task in tasks:
            if task is not None:
                task.cancel()
        await asyncio.gather(*(task for task in tasks if task is not None), return_exceptions=True)
        if commit:
            await self._offsets.persist([queue])
        self._offsets.pending.forget(queue)
        if self._uses_locks:
            await self._groups.unlock(self.group, [queue])

    # ---- timers ----------------------------------------------------------------------------------------------------

    async def _persist_loop(self) -> None:
        while True:
            await asyncio.sleep(self.config.persist_interval_s)
            await self._offsets.persist(self.assigned)

    def _has_lock(self, assigned_queue: AssignedQueue) -> bool:
        return not self._uses_locks or self.client.loop.time() < assigned_queue.locked_until_s

    async def _lock_loop(self) -> None:
        """Renew the locks.

        A queue whose lock was lost is released without a commit, since its new owner may have gone on.
        """
        while True:
            await asyncio.sleep(self.config.lock_interval_s)
            queues = list(self._assigned_queues)
            renewed = await self._groups.lock(self.group, queues)
            for queue in queues:
                assigned_queue = self._assigned_queues.get(queue)
                if assigned_queue is None:
                    continue
                if queue in renewed:
                    assigned_queue.locked_until_s = renewed[queue] + self.config.lock_valid_s
                    assigned_queue.ready.set()
                elif not self._has_lock(assigned_queue):
                    self.client.log.event("lock-lost", group=self.group, queue=str(queue))
                    await self._release(queue, commit=False)
                    self._rebalance_now.set()


def _parse_reset_offsets(command: Command, topic: str) -> dict[MessageQueue, int]:
    """The offsets in the notice of a reset. Empty if they cannot be read; then the broker is asked for its offsets."""
    offsets = {}
    try:
        for key, offset in (fastjson.loads(command.body).get("offsetTable") or {}).items():
            queue_fields = fastjson.key_object(key)
            queue = MessageQueue(
                str(queue_fields["topic"]), str(queue_fields["brokerName"]), int(queue_fields["queueId"])
            )
            offsets[queue] = int(offset)
    except AttributeError, KeyError, TypeError, ValueError:
        return {}
    return {queue: offset for queue, offset in offsets.items() if queue.topic == topic and offset >= 0}


# --- The offset at which a push consumer starts to read a queue (RocketMQ RebalancePushImpl.computePullFromWhere).


async def start_offset(calls: OffsetCalls, offsets: OffsetStore, queue: MessageQueue, config: PushConfig) -> int:
    """The group's stored offset, or without one the offset that `config.start_from` means.

    Raises CommandFailed if a broker does not answer: a missing answer does not mean that no offset is stored."""
    stored = await offsets.stored(queue)
    if stored is not None:
        return stored
    if config.start_from is StartFrom.LAST_OFFSET:
        return 0 if is_retry_topic(queue.topic) else await calls.max_offset(queue)
    if config.start_from is StartFrom.FIRST_OFFSET:
        return 0
    if is_retry_topic(queue.topic):
        return await calls.max_offset(queue)
    return await calls.search(queue, config.start_timestamp_ms)
