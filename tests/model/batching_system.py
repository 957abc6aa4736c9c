"""The model broker with clients that send batches, and consumers that may always reject a message."""

from brokerlab.system import NotStored
from tests.model.rejecting_system import RejectingConsumer, SystemWithRetries
from tests.model.system import BROKER, Client


class BatchingClient(Client):
    async def send_batch(self, topic, bodies, timeout_s, partition):
        first = await self.send(topic, bodies[0], timeout_s, partition)
        try:
            return [first, *[await self.send(topic, body, timeout_s, partition) for body in bodies[1:]]]
        except NotStored as refusal:
            raise ConnectionResetError from refusal


class ReversingClient(BatchingClient):
    async def send_batch(self, topic, bodies, timeout_s, partition):
        return (await super().send_batch(topic, bodies[::-1], timeout_s, partition))[::-1]


class ImpatientConsumer(RejectingConsumer):
    """Its broker drops a message at the second rejection."""

    def __init__(self, broker):
        super().__init__(broker)
        self.rejected = set()

    def reject(self, delivery):
        super().reject(delivery)
        _, entry = delivery.receipt
        entry.is_consumed = delivery.body in self.rejected
        self.rejected.add(delivery.body)


class BatchingSystem(SystemWithRetries):
    client_class = BatchingClient

    def load_features(self, settings):
        return ["send_batch", "poison_share"]

    def client(self, nodes):
        return self.client_class(BROKER.get())


class ReversingSystem(BatchingSystem):
    client_class = ReversingClient


class ImpatientSystem(BatchingSystem):
    consumer_class = ImpatientConsumer


class WithoutPositions(BatchingSystem):
    positions = False


class WithOwnClient(BatchingSystem):
    def client(self, nodes):
        return Client(BROKER.get())
