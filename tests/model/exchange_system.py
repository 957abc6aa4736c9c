"""The model broker with an exchange, which copies a message to each queue that is bound to its label."""

import asyncio

from brokerlab.system import NotStored
from tests.model.routing_system import ROUTER, Subscriber, SystemWithTopics, TopicClient
from tests.model.system import BROKER


class SystemWithExchange(SystemWithTopics):
    """`Router.on_new_filter` plants a flaw in `rebind`. With "ignore" it does nothing, with "unbind-first" the queue
    has no bindings for a second, and with "reset" it loses its messages."""

    positions = False

    def create(self, node, topic):
        super().create(node, topic)
        ROUTER.get().bindings[topic] = node.settings.labels[topic]

    def client(self, nodes):
        return ExchangeClient(BROKER.get())

    def filtered_consumer(self, nodes, topic, group, name, labels):
        return Subscriber(topic, group, ())

    async def rebind(self, nodes, topic, labels):
        router = ROUTER.get()
        if router.on_new_filter == "unbind-first":
            router.bindings[topic] = ()
            await asyncio.sleep(1)
        if router.on_new_filter == "reset":
            for entry in BROKER.get().partitions[router.topics.index(topic)].entries:
                entry.is_consumed = True
        if router.on_new_filter != "ignore":
            router.bindings[topic] = labels


class ExchangeClient(TopicClient):
    async def send_labelled(self, topic, body, timeout_s, label, partition):
        queues = [queue for queue, labels in ROUTER.get().bindings.items() if label in labels]
        sends = [self.send(queue, body, timeout_s, partition) for queue in queues]
        errors = await asyncio.gather(*sends, return_exceptions=True)
        if all(isinstance(error, NotStored) for error in errors):
            raise NotStored("no queue has taken it")
        if any(errors):
            raise TimeoutError
