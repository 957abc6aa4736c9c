"""Runs a push consumer of brokerlab's own RocketMQ client library as a member of a test run's consumer group."""

import asyncio
from collections.abc import Sequence
from functools import partial

from lab.load.workloads.clients import Clocks, ConsumerWork, Work
from lab.load.workloads.load_clock import LoadClock
from lab.load.workloads.values import is_poison, value_in
from lab.plan.schedules.randomness import random_stream
from lab.plan.schedules.threads import Kind
from lab.systems.rocketmq.clients.configs import push_config
from lab.systems.rocketmq.clients.consumer_group_member import CLOSE_S, ConsumerGroupMember
from lab.systems.rocketmq.clients.host_clients import OwnClients
from lab.systems.rocketmq.clients.process import RocketMQProcess, tag_expression
from nodes.client.consumer_config import ConsumeResult, ConsumerHooks
from nodes.client.messages import Message
from nodes.client.push_consumer import PushConsumer
from nodes.client.queues import MessageQueue


class PushConsumerDriver:
    """Runs the push consumer of one member."""

    def __init__(self, member: ConsumerGroupMember) -> None:
        self._member = member
        self._rng = random_stream(member.pulls.context.seed, "later", member.handles.thread)

    async def run(self, load_clock: LoadClock) -> None:
        """Be a member of the group while the membership lasts."""
        member = self._member
        member.forget_queues()
        client = await member.pulls.client()
        hooks = ConsumerHooks(
            on_pulled=member.pulled,
            on_offset_reset=member.reset,
            on_handled=self._handled,
            on_commit=member.committed,
            on_assigned=member.assigned,
        )
        consumer = PushConsumer(client, member.pulls.group, self._handle, push_config(member.plan), hooks=hooks)
        for subscription in member.pulls.subscriptions:
            consumer.subscribe(subscription.topic, tag_expression(subscription.labels))
        await consumer.start()
        await member.pulls.membership.await_end(load_clock)
        try:
            async with asyncio.timeout(CLOSE_S):
                await consumer.close()
        except TimeoutError:
            return  # brokers do not answer; this process ends soon

    async def _handle(self, messages: Sequence[Message]) -> ConsumeResult:
        if handling_s := self._member.plan.load.handling_s:
            await asyncio.sleep(handling_s * len(messages))
        if is_poison(value_in(messages[0].body) or "", self._member.plan.load.poison_share):
            return ConsumeResult.LATER
        send_back_share = self._member.plan.load.reconsume_share
        if messages[0].reconsume_times == 0 and send_back_share and self._rng.random() < send_back_share:
            return ConsumeResult.LATER
        return ConsumeResult.SUCCESS

    def _handled(self, queue: MessageQueue, messages: Sequence[Message], result: ConsumeResult) -> None:
        if not self._member.overlooks(queue, messages[0].queue_offset):  # planted: OVERLOOK
            self._member.handled(queue, messages, result)


class PushClients(OwnClients):
    """The clients of a host whose consumers may be push consumers."""

    def consumers(self, clocks: Clocks) -> list[ConsumerWork]:
        """Return the pull consumers and the push consumers. The thread before that of a handler has its pulls."""
        consumers = super().consumers(clocks)
        for thread in self.threads:
            if thread.kind is Kind.HANDLE:
                pulls = RocketMQProcess(self.context, thread.number - 1)
                pulls.subscriptions = thread.subscriptions
                member = ConsumerGroupMember(pulls, self.process(thread), thread.queues)
                consumers.append(ConsumerWork(member, pulls, partial(self._push, member, clocks)))
        return consumers

    def _push(self, member: ConsumerGroupMember, clocks: Clocks) -> Work:
        return PushConsumerDriver(member).run(clocks.consuming)
