"""The model broker with consumers that can reject a message, which then waits for its redelivery."""

import asyncio
from dataclasses import replace

from tests.model.scenario import ELECTION_S
from tests.model.system import BROKER, Consumer, ModelSystem


class RejectingConsumer(Consumer):
    def reject(self, delivery):
        _, entry = delivery.receipt
        entry.lent_until_s = self.broker.now + self.broker.scenario.behaviour.redelivery_s


class ConsumerOfForgetfulBroker(Consumer):
    """The group goes past a rejected message at once, and only the leader's memory has its retry."""

    def reject(self, delivery):
        partition, entry = delivery.receipt
        leader = partition.leader

        def release():
            entry.is_consumed = partition.leader != leader

        entry.is_consumed = True
        asyncio.get_running_loop().call_later(self.broker.scenario.behaviour.redelivery_s, release)


class SystemWithRetries(ModelSystem):
    election_s = ELECTION_S
    consumer_class = RejectingConsumer

    def promise(self, settings, node_count):
        return replace(super().promise(settings, node_count), can_reject=True)

    def consumer(self, nodes, topic, group, name):
        BROKER.get().group.join()
        return self.consumer_class(BROKER.get())


class ForgetfulSystem(SystemWithRetries):
    consumer_class = ConsumerOfForgetfulBroker
