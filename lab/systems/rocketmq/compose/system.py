"""Creates topics, queries nodes and makes clients for a RocketMQ cluster that runs from a user's Docker Compose file.

A partition is one queue of one broker group; the partitions of a topic are dealt out to the groups in turn.
"""

import asyncio
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Final

from lab.plan.plan import CONTROLLER as CONTROLLER_MODE
from lab.plan.plan import DLEDGER, MASTER_SLAVE
from lab.plan.topology import majority
from lab.systems.compose.drivers.interface import Survey
from lab.systems.compose.services import Service
from lab.systems.interface.programs import Habit, ProgramGuide
from lab.systems.rocketmq.apache import controller_port, raft_port
from lab.systems.rocketmq.clients.departures import DEFAULTS, Options, options_of
from lab.systems.rocketmq.cluster import DLEDGER_WORDS, WORDS
from lab.systems.rocketmq.compose.calls import Calls, calls_with
from lab.systems.rocketmq.compose.client import CONFIG, READ_BATCH, Client, queue_of
from lab.systems.rocketmq.compose.definitions import BROKER, CONTROLLER, NAME_SERVER, first_access_key
from lab.systems.rocketmq.compose.guarantee import election_s, promise_of
from lab.systems.rocketmq.observed_behaviour import ENTRANCES, SEND_PATTERN, habits
from lab.systems.system_files.api import Node, NoSuchTopic, Pending, Promise, Role, Settings, Status
from nodes.client.results import CommandFailed
from nodes.remoting.codes import RequestCode

ADMIN_S: Final = 10.0
START_S: Final = 120.0
PROBE_TOPIC: Final = "brokerlab-probe"


class System:
    """See `lab.systems.system_files.api.MessageSystem`.

    The lab never promotes a slave, since that needs an edited file.
    """

    name = "RocketMQ"
    start_s = START_S
    partitioned = True

    def __init__(self, survey: Survey, services: Mapping[str, Service]) -> None:
        self._members = members = survey.members
        self._services = services
        self._access_key = first_access_key(services.values())
        self._replicates = False
        self._groups: dict[str, list[str]] = {}
        for name, member in members.items():
            if member.role == BROKER:
                self._mode = member.facts["mode"]
                self._groups.setdefault(member.facts["group"], []).append(name)
        self.settings = dict(survey.settings)
        self.election_s = election_s(self._mode, self.settings)
        self.words = DLEDGER_WORDS if self._mode == DLEDGER else WORDS
        self.message_files = "**/dledger-*/data/*" if self._mode == DLEDGER else "**/commitlog/*"
        has_controller = any(one.role == NAME_SERVER and "controller_port" in one.facts for one in members.values())
        roles = (Role(BROKER), Role(NAME_SERVER, stores=has_controller), Role(CONTROLLER))
        counts = {role.name: sum(member.role == role.name for member in members.values()) for role in roles}
        self.roles = [replace(role, count=counts[role.name]) for role in roles if counts[role.name]]

    def promise(self, settings: Mapping[str, str], node_count: int) -> Promise:
        """Return the promise of the weakest group."""
        counts = {role.name: role.count for role in self.roles[1:]}
        needed = {NAME_SERVER: 1} if NAME_SERVER in counts else {}
        if self._mode == CONTROLLER_MODE and (role := CONTROLLER if CONTROLLER in counts else NAME_SERVER) in counts:
            needed[role] = majority(counts[role])
        return promise_of(self._mode, settings, min(map(len, self._groups.values())), needed)

    async def create(self, node: Node, topic: str) -> None:
        """Create the topic, and return when clients find it and all replicas follow their masters."""
        async with calls_with(self._access_key, ADMIN_S) as calls:
            if not self._replicates:
                await self._create(calls, node, PROBE_TOPIC, len(self._groups))
                await self._check_replication(calls, node)
                self._replicates = True
            await self._create(calls, node, topic, node.partitions)

    async def status(self, node: Node, topic: str) -> list[Status]:
        """Return what a broker says about the queues of its own group; of the others it knows nothing."""
        group = self._members[node.name].facts["group"]
        address = self._address(node, node.name)
        async with calls_with(self._access_key) as calls:
            leader, term = await self._leader_and_term(calls, node)
            if leader == node.name and not await calls.has_topic(address, topic):
                raise NoSuchTopic(topic)
            statuses = []
            for partition in range(node.partitions):
                queue = queue_of(topic, list(self._groups), partition)
                status = Status(None, members=self._groups[queue.broker_name])
                if queue.broker_name == group:
                    end = await calls.offset(address, RequestCode.GET_MAX_OFFSET, queue)
                    status = replace(status, leader=leader, term=term, end=end, position=end)
                statuses.append(status)
            return statuses

    async def replica(self, node: Node, topic: str, partition: int) -> list[tuple[int, bytes]]:
        """Read a queue's index from this broker, and then each message, because a slave of 5.x refuses pulls."""
        queue = queue_of(topic, list(self._groups), partition)
        address = self._address(node, node.name)
        entries: list[tuple[int, bytes]] = []
        async with calls_with(self._access_key, ADMIN_S) as calls:
            offset = await calls.offset(address, RequestCode.GET_MIN_OFFSET, queue)
            end = await calls.offset(address, RequestCode.GET_MAX_OFFSET, queue)
            while offset < end:
                bodies = await calls.bodies(address, queue, offset, min(READ_BATCH, end - offset))
                if not bodies:
                    raise RuntimeError(f"{node.name} has nothing at offset {offset}, though its queue ends at {end}")
                entries += enumerate(bodies, offset)
                offset += len(bodies)
        return entries

    async def version(self, node: Node) -> str:
        """Return the release in a broker's runtime information. The other roles refuse that request."""
        async with calls_with(self._access_key) as calls:
            runtime = await calls.admin.broker_runtime(self._address(node, node.name))
        return runtime["brokerVersionDesc"].removeprefix("V").replace("_", ".")

    async def pending(self, nodes: Sequence[Node], topic: str) -> list[Pending]:
        """Ask the masters for the offsets of the topic's consumer groups."""
        client = await self.client(nodes)
        try:
            return await client.pending(topic)
        finally:
            await client.close()

    def client_departures(self, settings: Mapping[str, str], timeout_s: float) -> Options:
        """Return the options of our own library."""
        return options_of(replace(CONFIG, send_timeout_s=timeout_s), DEFAULTS)

    def habits(self, settings: Settings, sent: bytes, received: bytes) -> Sequence[Habit]:
        """Return what the beginning of a program's connection shows."""
        return habits(sent, received)

    def guide(self, nodes: Sequence[Node]) -> ProgramGuide:
        """Return the name servers and the access key, also as RocketMQ's starter for Spring Boot reads them."""
        environment = dict.fromkeys(("NAMESRV_ADDR", "ROCKETMQ_NAME_SERVER"), ";".join(self._name_servers(nodes[0])))
        if key := self._access_key:
            for prefix in ("ROCKETMQ", "ROCKETMQ_PRODUCER", "ROCKETMQ_CONSUMER"):
                environment |= {f"{prefix}_ACCESS_KEY": key.name, f"{prefix}_SECRET_KEY": key.secret}
        return ProgramGuide(environment, send_pattern=SEND_PATTERN, entrances=ENTRANCES)

    async def client(self, nodes: Sequence[Node]) -> Client:
        """Return a client that finds the brokers through the name servers, as an application does."""
        client = Client(self._name_servers(nodes[0]), list(self._groups), self._access_key)
        await client.start()
        return client

    async def _create(self, calls: Calls, node: Node, topic: str, partitions: int) -> None:
        """Create a topic on every broker that may lead, as it is on a cluster that has had it for a while: a follower
        would copy it only within a minute. Raise an exception unless all name servers have its route."""
        queues = [queue_of(topic, list(self._groups), partition) for partition in range(partitions)]
        counts = {queue.broker_name: queue.queue_id + 1 for queue in queues}
        creations = (
            self._create_on(calls, self._address(node, broker), topic, count)
            for group, count in counts.items()
            for broker in self._groups[group]
            if self._members[broker].facts.get("brokerRole") != "SLAVE"
        )
        for outcome in await asyncio.gather(*creations, return_exceptions=True):
            if isinstance(outcome, BaseException):
                raise outcome
        for address in self._name_servers(node):
            known = (await calls.admin.cluster_info_at(address)).brokers.keys() & counts.keys()
            route = await calls.admin.route_data_at(address, topic) if known else {}
            if missing := known - {entry["brokerName"] for entry in route.get("queueDatas", ())}:
                raise RuntimeError(f"the name server at {address} has no route to {', '.join(sorted(missing))}")

    async def _check_replication(self, calls: Calls, node: Node) -> None:
        """Send a message to each group, and raise an exception unless every replica has one. Replicas with empty logs
        look alike, also if a slave needs another half minute to find its master."""
        client = await self.client([node])
        try:
            for partition, members in enumerate(self._groups.values()):
                await client.send(PROBE_TOPIC, b"probe", ADMIN_S, partition)
                await client.read(PROBE_TOPIC, 0, 1, partition)  # a JVM takes seconds for its first pull
                queue = queue_of(PROBE_TOPIC, list(self._groups), partition)
                for broker in members:
                    if not await calls.offset(self._address(node, broker), RequestCode.GET_MAX_OFFSET, queue):
                        raise RuntimeError(f"{broker} has not copied a first message")
        finally:
            await client.close()

    async def _create_on(self, calls: Calls, address: str, topic: str, queues: int) -> None:
        """Raise CommandFailed if the broker neither creates the topic nor has it; some releases' slaves only copy."""
        try:
            await calls.admin.create_topic(address, topic, read_queues=queues, write_queues=queues)
        except CommandFailed:
            if not await calls.has_topic(address, topic):
                raise

    async def _leader_and_term(self, calls: Calls, node: Node) -> tuple[str | None, int]:
        facts = self._members[node.name].facts
        members = self._groups[facts["group"]]
        if self._mode == MASTER_SLAVE:
            return next(name for name in members if self._members[name].facts["brokerRole"] != "SLAVE"), 0
        ask = self._elected_leader if self._mode == DLEDGER else self._appointed_master
        return await ask(calls, node, members)

    async def _elected_leader(self, calls: Calls, node: Node, members: Sequence[str]) -> tuple[str | None, int]:
        """Ask the Raft port, for the term both before and after the leader. A member leads once its broker has taken
        over that role."""
        facts = self._members[node.name].facts
        names = {self._members[name].facts["raft_id"]: name for name in members}
        group = facts["raft_group"]
        own_id = facts["raft_id"]
        address = f"{node.address}:{facts['raft_port']}"
        other_id = next((member for member in names if member != own_id), own_id)
        before = raft_port.read_term(await calls.answer(address, raft_port.ask_term(group, own_id, other_id)))
        peers = raft_port.read_peers(await calls.answer(address, raft_port.ask_peers(group, own_id)))
        leader = names.get(peers.leader or "") if peers else None
        if leader == node.name:
            configuration = await calls.admin.broker_config(self._address(node, node.name))
            leader = leader if configuration.get("brokerRole") == "SYNC_MASTER" else None
        term = raft_port.read_term(await calls.answer(address, raft_port.ask_term(group, own_id, other_id)))
        if term is None:
            raise RuntimeError(f"the Raft port of {node.name} does not tell its term")
        return leader if term == before else None, max(term, 0)

    async def _appointed_master(self, calls: Calls, node: Node, members: Sequence[str]) -> tuple[str | None, int]:
        """Ask for the broker's table of epochs twice, since its id and that table do not change together. A slave
        follows the broker from which it copies."""
        address = self._address(node, node.name)
        master = None
        before, after = [
            controller_port.read_epochs(await calls.answer(address, controller_port.ask_epochs())) for _ in range(2)
        ]
        if before is None or after is None:
            raise RuntimeError(f"{node.name} does not tell its epochs")
        if after.broker_id == 0 and after.rows == before.rows:
            master = node.name
        elif after.broker_id > 0:
            link = (await calls.admin.ha_status(address)).get("haClientRuntimeInfo") or {}
            master = self._broker_at(node, str(link.get("masterAddr") or ""), set(members) - {node.name})
        return master, after.newest

    def _broker_at(self, node: Node, address: str, candidates: set[str]) -> str | None:
        """Return the broker to which ``host:port`` leads, directly or else as a published port."""
        host, _, port = address.rpartition(":")
        direct = [name for name in candidates if host in (node.peers[name], name, *self._services[name].names)]
        published = [name for name in candidates if port in map(str, self._services[name].published)]
        return next(iter(direct or published), None)

    def _address(self, node: Node, broker: str) -> str:
        return f"{node.peers[broker]}:{self._members[broker].port}"

    def _name_servers(self, node: Node) -> tuple[str, ...]:
        return tuple(
            f"{node.roles[member.role][name]}:{port}"
            for name, member in self._members.items()
            if (port := member.facts.get("name_server_port"))
        )
