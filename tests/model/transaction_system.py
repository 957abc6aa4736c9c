"""The transactions of the model broker behind the contract of system files."""

import asyncio
from dataclasses import replace

from brokerlab.system import NotStored
from tests.model.record import Period
from tests.model.scenario import ELECTION_S, REWIND, STALL, TIMEOUT_S
from tests.model.system import BROKER, RETRY_S, SCENARIO, Client
from tests.model.transactions import Transaction

INPUTS = "-inputs"
PATIENCE_S = TIMEOUT_S + ELECTION_S
"""So long a transactor repeats a request for which no leader answers."""

FILE_ENDING = """

from tests.model.transaction_system import WithTransactions


class System(WithTransactions, System):
    pass
"""
"""What the system file of a scenario with transactions has in addition."""


class WithTransactions:
    def __init__(self):
        super().__init__()
        self.settings["fencing"] = "true"

    def promise(self, settings, node_count):
        advice = {} if settings["fencing"] == "true" else {"fencing": "true"}
        promise = super().promise(settings, node_count)
        return replace(promise, atomic=SCENARIO.get().transactions.is_atomic, to_be_atomic=advice)

    def client(self, nodes):
        return ClientWithInputs(BROKER.get())

    async def transactor(self, nodes, name, timeout_s):
        return await Transactor(BROKER.get(), name).open()


class ClientWithInputs(Client):
    """It also writes and reads the inputs of a pipeline."""

    async def send(self, topic, body, timeout_s, partition):
        if topic.endswith(INPUTS):
            return self.broker.coordinator.add_input(body)
        return await super().send(topic, body, timeout_s, partition)

    async def ends(self, topic, partition):
        if topic.endswith(INPUTS):
            return 0, max((at + 1 for at, _ in self.broker.coordinator.inputs), default=0)
        return await super().ends(topic, partition)

    def read(self, topic, position, limit, partition):
        if topic.endswith(INPUTS):
            return [(at, body) for at, body in self.broker.coordinator.inputs if at >= position][:limit]
        return super().read(topic, position, limit, partition)


class Transactor:
    """It lives on after a timeout, and repeats its request over a new connection."""

    def __init__(self, broker, name):
        self._broker = broker
        self._coordinator = broker.coordinator
        self._name = name
        self._host = asyncio.get_running_loop().host
        self._latency_s = broker.scenario.behaviour.latency_s
        self._connected_s = broker.now
        self._epoch = None
        self._transaction = None
        self._next_input = 0  # the position from which the inputs of the next messages are

    async def open(self):
        await self._reach_coordinator()
        self._epoch = self._coordinator.fence(self._name)
        return self

    def begin(self):
        self._broker.record.transactions.append(transaction := Transaction(self._name))
        self._transaction = transaction

    async def send(self, topic, body, partition):
        broker = self._broker
        log = self._broker.partitions[partition]
        self._transaction.messages.append(message := broker.message(body, partition))
        if self._coordinator.inputs:
            position = next(at for at, _ in self._coordinator.inputs if at >= self._next_input)
            self._transaction.inputs[message] = position
            self._next_input = position + 1
        await self._request(lambda: log.can_commit(log.server(self._host)) and log.server(self._host) == log.leader)
        entry = log.append(log.leader, message, body)
        self._coordinator.add(self._transaction, entry)
        await asyncio.sleep(self._latency_s)
        return entry.position if broker.scenario.shape.has_positions else None

    async def consumed(self, topic, position):
        await self._reach_coordinator()
        self._coordinator.add(self._transaction)
        self._transaction.progress = position

    async def progress(self, topic):
        await self._reach_coordinator()
        self._next_input = 0 if self._broker.acts(REWIND, None) else self._coordinator.progress[self._name]
        return self._next_input

    async def commit(self):
        transaction = self._transaction
        transaction.may_be_committed = True
        try:
            await self._end(commits=True)
        except NotStored:
            transaction.may_be_committed = False
            raise
        for message in transaction.messages:
            message.acknowledged_s = self._broker.now
            message.is_answered = True

    async def abort(self):
        await self._end(commits=False)

    def close(self):
        """Do nothing: the coordinator does not notice that a transactor has left."""

    async def _end(self, commits):
        coordinator = self._coordinator
        transaction = self._transaction
        epoch = self._epoch
        await self._reach_coordinator(lambda: coordinator.end_late(transaction, epoch, commits))
        is_answered = coordinator.end(transaction, commits)
        await asyncio.sleep(self._latency_s)
        if not is_answered:
            self._broker.record.unanswered.append(Period(transaction.messages[0].sent_s, self._broker.now))
            raise ConnectionResetError

    async def _reach_coordinator(self, when_late=lambda: None):
        """The coordinator is on the leader of the first partition."""
        first = self._broker.partitions[0]
        await self._request(lambda: first.server(self._host) == first.leader, when_late)

    async def _request(self, is_served, when_late=lambda: None):
        """Return when a request has arrived. Raises TimeoutError, and ConnectionResetError for a fenced transactor."""
        broker = self._broker
        while holds := [hit for hit in broker.holds if hit.at_s > self._connected_s]:
            await asyncio.sleep(TIMEOUT_S)
            if holds[0] in broker.holds:
                broker.holds[holds[0]].append(when_late)
                self._connected_s = broker.now
        await asyncio.sleep(self._latency_s)
        if broker.acts(STALL, None):
            raise ConnectionRefusedError
        began_s = broker.now
        while not is_served():
            if broker.now > began_s + PATIENCE_S:
                raise TimeoutError
            await asyncio.sleep(RETRY_S)
        if self._epoch not in (None, self._coordinator.epochs[self._name]):
            raise ConnectionResetError
