"""Creates the producer and the consumers of one load-generating host, with RocketMQ 5's Python gRPC client."""

from lab.load.workloads.clients import Host
from lab.plan.schedules.threads import Thread
from lab.systems.rocketmq.clients.grpc.consuming import Consuming
from lab.systems.rocketmq.clients.grpc.library import Library
from lab.systems.rocketmq.clients.grpc.producing import Producing
from lab.systems.rocketmq.clients.pop.consuming import PopConsuming
from lab.systems.rocketmq.clients.pop.own_library import PopClients
from lab.systems.rocketmq.clients.pop.producing import PopProducing


class GrpcClients(PopClients):
    """A shared producer, and consumers that receive and acknowledge. The drain uses our own library."""

    def __init__(self, host: Host, endpoints: str) -> None:
        super().__init__(host)
        self._endpoints = endpoints
        self._library = Library(host.context.plan, host.folder)

    def _consuming(self, thread: Thread) -> PopConsuming:
        return Consuming(self._library, self.process(thread), self._state, self._endpoints.split(";"))

    def _producing(self, sender: Thread) -> PopProducing:
        return Producing(self._library, self.context, self._state, self._endpoints)
