"""Creates the producers and consumers of one load-generating host, with brokerlab's own RocketMQ client library."""

import dataclasses
from collections.abc import Iterator
from functools import partial

from lab.load.workloads.clients import Clients, Clocks, ConsumerWork, Host, Work
from lab.load.workloads.outcomes import broken
from lab.plan.plan import AS_JAVA, LIBRARY
from lab.plan.schedules.operations import Op
from lab.plan.schedules.threads import Kind, Thread
from lab.plan.topology import Queue, groups_of_faults
from lab.systems.rocketmq.clients.consuming import Consumer
from lab.systems.rocketmq.clients.process import AsJavaProcess, RoamingProducer, RocketMQContext, RocketMQProcess
from lab.systems.rocketmq.clients.shared_state import SharedState
from lab.systems.rocketmq.clients.transactions import LocalTransactions, TransactionCalls
from nemesis.effects import Effect


async def _stay_reachable(process: RocketMQProcess, queue: Queue, clocks: Clocks) -> None:
    """Let a producer answer check-backs from the end of the load to the end of the drain."""
    await clocks.load.stopped.wait()
    while await clocks.consuming.sleep_unless_stopped(process.context.plan.load.operation_timeout.s):
        await process.stay_reachable(queue)


class OwnClients(Clients):
    """Clients with brokerlab's own library."""

    context: RocketMQContext

    def __init__(self, host: Host) -> None:
        shared = {field.name: getattr(host.context, field.name) for field in dataclasses.fields(host.context)}
        changing = groups_of_faults(host.context.plan, Effect.ADDS_GROUP, Effect.REMOVES_GROUP)
        super().__init__(dataclasses.replace(host, context=RocketMQContext(**shared, changing_groups=changing)))
        self._spawn = host.spawn
        self._state_file = host.folder.with_name("shared-state")

    async def start(self) -> None:
        """See `Clients`."""
        load = self.context.plan.load
        if load.traits.in_transactions and not load.pops:
            self.context.transactions = LocalTransactions(self.context, SharedState(self._state_file))

    def sending(self, thread: Thread, clocks: Clocks, schedule: Iterator[Op]) -> Work:
        """See `Clients`."""
        if self.context.transactions is None:
            return super().sending(thread, clocks, schedule)
        process = self.process(thread)
        self._spawn(_stay_reachable(process, thread.queues[0], clocks))
        calls = TransactionCalls(
            begin=process.begin_transaction, error_of=lambda error: broken(error, "request").extras["error"]
        )
        return self.context.transactions.send_loop(process, calls, clocks, schedule)

    def follow_routes(self, groups: tuple[str, ...]) -> None:
        """See `Clients`."""
        self.context.changing_groups += groups

    def process(self, thread: Thread) -> RocketMQProcess:
        """See `Clients`."""
        routing = self.context.plan.load.routing
        if thread.kind is Kind.SEND and routing == AS_JAVA:
            return AsJavaProcess(self.context, thread.number)
        if thread.kind is Kind.SEND and routing == LIBRARY:
            return RoamingProducer(self.context, thread.number)
        return RocketMQProcess(self.context, thread.number)

    def consumers(self, clocks: Clocks) -> list[ConsumerWork]:
        """Return the pull consumers."""
        consumers: list[ConsumerWork] = []
        for thread in self.threads:
            if thread.kind is Kind.PULL:
                process = self.process(thread)
                process.subscriptions = thread.subscriptions
                consumer = Consumer(process, thread.queues, process.group)
                consumers.append(ConsumerWork(consumer, process, partial(consumer.run, clocks.consuming)))
        return consumers
