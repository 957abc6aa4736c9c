"""A register on the log of the model broker, as a workload without messages. The newest entry of a key is its value."""

import asyncio
import json
from itertools import count

from brokerlab.workload import NotApplied, Operation, Rejected
from tests.model.system import BROKER


class Register:
    """Reads, writes and compares registers."""

    model = "cas-register"
    reads = ("read",)
    reads_locally = False

    def __init__(self):
        self._numbers = count()

    def operations(self, process):
        while True:
            key = process.key
            outcome = yield Operation("read", key=key)
            yield Operation("cas", key=key, value=[outcome.value, process.fresh()])
            yield Operation("write", key=key, value=process.fresh())

    def client(self, node):
        return Client(node.name, self.reads_locally, self._numbers)


class OwnModel:
    def init(self):
        return None

    def step(self, state, op):
        if op.f == "read":
            return op.result == state, state
        if op.f == "cas":
            return op.argument[0] == state, op.argument[1]
        return True, op.argument


class Client:
    """Its node forwards each request to the leader."""

    def __init__(self, node, reads_locally, numbers):
        self.broker = BROKER.get()
        self.log = self.broker.partitions[0]
        self.node = node
        self.reads_locally = reads_locally
        self.numbers = numbers

    async def invoke(self, operation, timeout_s):
        await asyncio.sleep(self.broker.scenario.behaviour.latency_s)
        if not self.broker.works(self.node):
            raise NotApplied("the connection was refused")
        if operation.name == "read" and self.reads_locally:
            return self._value(self.node, operation.key)
        leader = self.broker.server(self.node, self.log)
        if not self.log.can_commit(leader):
            await asyncio.sleep(timeout_s / 4)
            raise TimeoutError
        stored = self._value(leader, operation.key)
        if operation.name == "read":
            return stored
        expected, value = operation.value if operation.name == "cas" else (stored, operation.value)
        if expected != stored:
            raise Rejected("the value differs")
        message = self.broker.message(b"%d" % next(self.numbers), 0)
        self.broker.store(leader, message, json.dumps([operation.key, value]).encode())
        return None

    def _value(self, node, key):
        writes = (json.loads(entry.body) for entry in reversed(self.log.readable(node)))
        return next((value for written_key, value in writes if written_key == key), None)

    def close(self):
        """Do nothing: the model does not notice that a client has left."""
