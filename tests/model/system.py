"""The model broker behind the contract of system files. Its calls wait in the virtual time of their process."""

import asyncio
from contextvars import ContextVar
from dataclasses import replace

import brokerlab.system
from brokerlab.system import Delivery, Limit, NoSuchTopic, NotStored, Pending, Program, Promise, Status
from tests.model.record import Period
from tests.model.scenario import ELECTION_S, HIDE_GROUP, HIDE_TOPIC, STALL_S, TIMEOUT_S, UNREADABLE

RETRY_S = 0.1

SCENARIO = ContextVar("scenario")
BROKER = ContextVar("broker")
SERVER = ContextVar("server", default="true")
"""The program that the system file names. It is never started."""


def system_file_text(scenario):
    """Return the system file of a scenario. The lab reads the attributes once for each text."""
    elects = (scenario.shape.replicas > 1 or scenario.may_grow) and not scenario.shape.needs_operator
    return (
        "from tests.model.system import ModelSystem\n\n\n"
        "class System(ModelSystem):\n"
        f"    positions = {scenario.shape.has_positions}\n"
        f"    election_s = {ELECTION_S if elects else None}\n"
        + ("    promote = ModelSystem._promote\n" if scenario.shape.needs_operator else "")
        + ("    step_down = ModelSystem._step_down\n" if scenario.behaviour.hands_over else "")
        + ("" if scenario.behaviour.has_pending_method else "    pending = None\n")
    )


class ModelSystem:
    name = "Model"
    partitioned = True
    start_s = 2

    def __init__(self):
        self.settings = {"sync": "true", "copies": "one", "acknowledge": "late", "start": "earliest"}

    def promise(self, settings, node_count):
        scenario = SCENARIO.get().with_settings(dict(settings))
        scenario = replace(scenario, shape=replace(scenario.shape, replicas=node_count))
        shape = scenario.shape
        behaviour = scenario.behaviour
        to_grow = {"--replicas": "3", "copies": "majority"} if scenario.may_grow else {}

        def advice(key, value):
            return {} if settings[key] == value else {key: value}

        return Promise(
            copies=scenario.copies,
            synced=settings["sync"] == "true",
            written=behaviour.is_written,
            to_sync=advice("sync", "true"),
            to_copy=advice("copies", "majority") if node_count > 1 else to_grow,
            reads_committed=behaviour.claims_committed_reads and scenario.copies > 1,
            replication_port=behaviour.replication_port,
            stall_s=STALL_S + behaviour.rerouting_s,
            rerouting_s=ELECTION_S + behaviour.rerouting_s if behaviour.rerouting_s else 0.0,
            rerouting_setting="give_up_after",
            redelivery_s=behaviour.redelivery_s,
            to_acknowledge_late=advice("acknowledge", "late"),
            to_keep_progress=advice("start", "earliest"),
            consuming_removes=shape.is_work_queue,
            why_no_replica="" if behaviour.has_replica_method else "only the leader can be read",
            limits=list(_limits(shape)),
        )

    def program(self, node):
        return Program([SERVER.get()], port=7000, ping=b"never started")

    def create(self, node, topic):
        """Do nothing: the model has its topic from the beginning."""

    async def status(self, node, topic):
        broker = BROKER.get()
        await _wait_under_load(broker, broker.scenario.behaviour.status_s)
        if node.name in broker.running and broker.is_damaged(HIDE_TOPIC, node.name):
            raise NoSuchTopic(topic)
        await _until(lambda: broker.works(node.name) or node.name not in broker.running, TIMEOUT_S)
        if node.name not in broker.running:
            raise ConnectionRefusedError
        return [_status(broker, partition, node.name) for partition in broker.partitions]

    def _step_down(self, node, topic):
        for partition in BROKER.get().partitions:
            partition.hand_over(node.name)

    def _promote(self, node, topic):
        BROKER.get().partitions[0].promote(node.name)

    def replica(self, node, topic, partition):
        if BROKER.get().acts(UNREADABLE, partition):
            raise ConnectionResetError
        return [(entry.position, entry.body) for entry in BROKER.get().partitions[partition].readable(node.name)]

    def pending(self, nodes, topic):
        """A broker that names no partition in its deliveries cannot tell which messages are held, either."""
        broker = BROKER.get()
        scenario = broker.scenario
        logs = broker.partitions
        left = [(log.number, entry) for log in logs for entry in log.readable(log.leader) if not entry.is_consumed]
        held = sum(bool(entry.lent_until_s) for _, entry in left) if scenario.behaviour.names_partition else None
        ranges = [(number, entry.position, entry.position + 1) for number, entry in left]
        ranges = ranges if scenario.shape.has_positions else None
        timer_s = scenario.behaviour.redelivery_s
        return [
            Pending(
                group="billing", unacknowledged=len(left), held=held, redelivery_s=timer_s, ranges=ranges, is_exact=True
            )
        ]

    def client(self, nodes):
        broker = BROKER.get()
        return CountingClient(broker) if broker.scenario.can_count else Client(broker)

    async def consumer(self, nodes, topic, group, name):
        broker = BROKER.get()
        consumer = Consumer(broker)
        broker.record.consumer_hosts.add(consumer.host)
        await asyncio.sleep(broker.scenario.behaviour.join_s)
        await _until(lambda: broker.group.reachable(consumer.host), TIMEOUT_S)
        consumer.has_created_group = broker.group.join()
        return consumer


def _limits(shape):
    if shape.retention:
        yield Limit(f"retention={shape.retention}", messages=shape.retention)
    if shape.max_age_s:
        yield Limit(f"max_age={shape.max_age_s}s", age_s=shape.max_age_s)


def _status(broker, partition, node):
    replica = partition.replicas[node]
    follows = partition.replicas[partition.leader].leads and broker.connects(node, partition.leader)
    leader = node if replica.leads else partition.leader if follows and replica.term == partition.term else None
    groups = int(broker.group.exists and not broker.is_damaged(HIDE_GROUP, node))
    return Status(leader, replica.term, position=partition.end(node), consumer_groups=groups)


async def _wait_under_load(broker, seconds):
    if seconds and broker.record.load.begin_s <= broker.now < broker.record.load.end_s:
        await asyncio.sleep(seconds)


async def _until(answer, timeout_s):
    """Return the first result of a function that is true. Raises TimeoutError."""
    for _ in range(round(timeout_s / RETRY_S)):
        if result := answer():
            return result
        await asyncio.sleep(RETRY_S)
    raise TimeoutError


class _Connection:
    def __init__(self, broker):
        self.broker = broker
        self.host = asyncio.get_running_loop().host
        self.latency_s = broker.scenario.behaviour.latency_s

    def close(self):
        """Do nothing: the model does not notice that a client has left."""


class Client(_Connection):
    def __init__(self, broker):
        super().__init__(broker)
        self._snapshot = None  # the node that ends() has asked, and what it showed
        self._connected_s = broker.now

    async def _pass_holds(self, timeout_s, when_late=lambda: None):
        """Raise TimeoutError if the connection is held. Its request then arrives with the healing."""
        holds = self.broker.holds
        if hold := next((hit for hit in holds if hit.at_s > self._connected_s), None):
            await asyncio.sleep(timeout_s)
            if hold in holds:
                holds[hold].append(when_late)
                raise TimeoutError

    def _store_late(self, message, body):
        self.broker.record.late_sends += 1
        if node := self.broker.server(self.host, self.broker.partitions[message.partition]):
            self.broker.store(node, message, body)

    async def send(self, topic, body, timeout_s, partition):
        broker = self.broker
        log = self.broker.partitions[partition]
        message = broker.message(body, partition)
        if broker.scenario.behaviour.keeps_connections:
            await self._pass_holds(timeout_s, lambda: self._store_late(message, body))
        await asyncio.sleep(self.latency_s)
        if log.leader not in broker.running and log.server(self.host) is None:
            message.is_answered = True
            raise NotStored("the connection was refused")
        node = await _until(lambda: broker.server(self.host, log), timeout_s)
        entry = broker.store(node, message, body)
        if entry and entry.visible_s > broker.now and broker.scenario.behaviour.answers_when_visible:
            stored_s = broker.now
            await asyncio.sleep(entry.visible_s - stored_s)
            if broker.hits_on([node], stored_s):
                entry = None
                broker.record.impaired[partition].insert(0, Period(message.sent_s, broker.now))
        await asyncio.sleep(self.latency_s)
        if entry is None or broker.is_cut(self.host, node):
            await asyncio.sleep(message.sent_s + timeout_s - broker.now)
            raise TimeoutError
        message.acknowledged_s = broker.now
        message.is_answered = True
        return entry.position if broker.scenario.shape.has_positions else None

    async def ends(self, topic, partition):
        log = self.broker.partitions[partition]
        await _wait_under_load(self.broker, self.broker.scenario.behaviour.read_s)
        await self._pass_holds(TIMEOUT_S)
        if self.broker.acts(UNREADABLE, partition):
            raise ConnectionResetError
        self.broker.record.reads_under_load += self.broker.record.load.overlaps(self.broker.now, self.broker.now)
        node = await _until(lambda: log.server(self.host), TIMEOUT_S)
        entries = log.readable(node)
        self._snapshot = node, entries
        if not self.broker.scenario.shape.has_positions:
            return 0, len(entries)
        return (entries[0].position, entries[-1].position + 1) if entries else (log.end(node), log.end(node))

    def read(self, topic, position, limit, partition):
        """Return a part of what `ends` has seen, which the lab calls before each read."""
        node, entries = self._snapshot
        if self.broker.scenario.shape.has_positions:
            batch = [(entry.position, entry) for entry in entries if entry.position >= position][:limit]
            self.broker.partitions[partition].note_overtaken(node, position, batch[-1][0] if batch else 0)
        else:
            batch = list(enumerate(entries))[position:][:limit]
        for _, entry in batch:
            entry.message.was_read = True
            entry.message.first_read_s = min(entry.message.first_read_s, self.broker.now)
        return [(number, entry.body) for number, entry in batch]


class CountingClient(Client):
    """A client with the optional method `extent`. Of other clients the lab learns only the `ends` of a partition."""

    async def extent(self, topic, partition):
        log = self.broker.partitions[partition]
        await asyncio.sleep(self.latency_s)
        if self.broker.acts(UNREADABLE, partition):
            raise ConnectionResetError
        node = await _until(lambda: log.server(self.host), TIMEOUT_S)
        entries = log.readable(node)
        if not self.broker.scenario.shape.has_positions:
            return brokerlab.system.Extent(count=len(entries))
        first = entries[0].position if entries else log.end(node)
        return brokerlab.system.Extent(first=first, end=log.end(node), count=len(entries))


class Consumer(_Connection):
    def __init__(self, broker):
        super().__init__(broker)
        self._turn = 0  # the partition that is asked first

    async def receive(self, timeout_s):
        broker = self.broker
        group = self.broker.group
        if not group.exists:
            raise ConnectionResetError
        try:
            partition, entries = await _until(self._next, timeout_s)
        except TimeoutError:
            if len(group.reachable(self.host)) < len(broker.partitions):
                raise
            return []
        node = partition.leader
        lent_s = broker.now
        await asyncio.sleep(self.latency_s)
        if broker.is_cut(self.host, node):
            group.lose(self, broker.hits_on([node], lent_s, [self.host]))
            raise ConnectionResetError
        group.arrive(partition, entries)
        named = {"partition": partition.number} if broker.scenario.behaviour.names_partition else {}
        has_position = broker.scenario.shape.has_positions and named
        return [
            Delivery(entry.body, position=entry.position if has_position else None, receipt=(partition, entry), **named)
            for entry in entries
        ]

    def _next(self):
        count = len(self.broker.partitions)
        for partition in sorted(self.broker.group.reachable(self.host), key=lambda p: (p.number - self._turn) % count):
            if entries := self.broker.group.lend(self, partition):
                self._turn = partition.number + (not self.broker.scenario.behaviour.empties_partitions)
                return partition, entries
        return None

    def acknowledge(self, delivery):
        partition, entry = delivery.receipt
        if not self.broker.scenario.acknowledges_early and partition.server(self.host) != partition.leader:
            raise ConnectionResetError
        entry.is_consumed = True
