"""The base class of the adapters for Apache RocketMQ and the built-in broker: roles, addresses and admin requests.

It has the requests of RocketMQ's protocol that both answer. Whatever only one of them does belongs to its subclass.

The lab's own requests never use the experiment's network: each one is sent inside the node's own host.
"""

import asyncio
import contextlib
import json
from abc import ABC, abstractmethod
from collections.abc import AsyncIterator, Awaitable, Collection, Iterator, Mapping, Sequence
from types import MappingProxyType
from typing import Any, Final

from lab.hosts.processes.log_tails import LogTails
from lab.infrastructure import Hosts, NodeSpec
from lab.permissions import follow_private_parent
from lab.plan.plan import Plan
from lab.plan.topology import BROKER_PORT, NAMESRV, NAMESRV_PORT, Group, Topology
from lab.recording.rundir import RunDir
from lab.systems.interface.contract import Holdings
from lab.systems.rocketmq import read_back
from lab.systems.rocketmq.calls import Assigned, Listing, LogPattern, LogPiece, NodeStatus
from lab.systems.rocketmq.dledger import listings
from lab.systems.rocketmq.log_entries import LogEntry, plain_entries
from lab.systems.rocketmq.node_plans import plan_of_node
from lab.systems.rocketmq.setting_values import (
    MASTER,
    SLAVE,
    name_server_settings,
    resolved,
    settings_of,
    values_of,
)
from nemesis.world import InjectorError, ProofTimeouts
from nodes.client.node_admin import NodeAdmin, read_settings
from nodes.client.outcomes import LocalCode, refusal
from nodes.client.results import CommandFailed, Outcome
from nodes.client.routes import MASTER_ID
from nodes.config import write_properties
from nodes.remoting.client import CallError, RemotingClient
from nodes.remoting.codes import RequestCode, ResponseCode
from nodes.remoting.command import Command, request

CLUSTER: Final = "DefaultCluster"
SLAVE_TIMEOUT: Final = "slaveTimeout"
READ_TIMEOUT_S: Final = 10.0
ROUTE_TIMEOUT_S: Final = 0.5
REPLICAS_POLL_S: Final = 0.2
OPEN_TRANSACTIONS: Final = "{node} has {count} open transactions; it asks producers every transactionCheckInterval"
DELAYED: Final = "{count} delayed messages have not appeared yet"
LOAD_RETRIES: Final = 10_000  # no message of a gRPC load becomes a dead letter, however long a fault lasts


class RocketMQNodes(ABC):
    """The name servers and brokers of one cluster, and the lab's requests to them."""

    name: str
    not_applicable: Mapping[str, str] = MappingProxyType({})
    log_patterns: tuple[LogPattern, ...]
    log_files: tuple[str, ...]
    ready_s: float
    patience: ProofTimeouts
    ask_s: float

    def __init__(self, plan: Plan, topology: Topology, folder: RunDir, hosts: Hosts) -> None:
        """Give each broker its first role: the master of a group gets the id 0, and its slaves and spares the next
        ones."""
        self._plan = plan
        self._topology = topology
        self._folder = folder
        self._hosts = hosts
        self._assigned: dict[str, Assigned] = {}
        self._plans = {node: plan_of_node(plan, topology, node) for node in topology.nodes}
        self._clients: dict[tuple[str, str], RemotingClient] = {}
        for group in topology.groups:
            self._assigned[group.master] = Assigned(values_of(self.plan_of(group.master))["brokerRole"], 0)
            for broker_id, node in enumerate((*group.slaves, *group.spares), 1):
                self._assigned[node] = Assigned("SLAVE", broker_id)

    # --- configuration

    @property
    def name_servers(self) -> tuple[str, ...]:
        """The addresses of all name servers."""
        return tuple(f"{self._hosts.address(node)}:{NAMESRV_PORT}" for node in self._topology.namesrvs)

    def address(self, node: str) -> str:
        """Return the address ``ip:port`` at which the node serves."""
        return f"{self._hosts.address(node)}:{self._port(node)}"

    @abstractmethod
    def admin_command(self) -> Sequence[str]:
        """Return the command that runs the mqadmin of these nodes."""

    def node_at(self, address: str) -> str | None:
        """Return the node that serves at this address."""
        return self._hosts.name_at(address.rpartition(":")[0])

    def assigned(self, node: str) -> Assigned:
        """Return the role that the broker's configuration gives it."""
        return self._assigned[node]

    def assign(self, node: str, part: Assigned) -> None:
        """Give a broker another role and id in its configuration; this takes effect with `prepare` and the next
        start."""
        self._assigned[node] = part

    def plan_of(self, node: str) -> Plan:
        """Return the plan that has the node's present version and settings."""
        return self._plans[node]

    def use(self, node: str, plan: Plan) -> None:
        """Give the node the version and the settings of this plan; this takes effect with `prepare`."""
        plan = plan_of_node(plan, self._topology, node)
        old_role = values_of(self.plan_of(node))["brokerRole"]
        new_role = values_of(plan)["brokerRole"]
        if old_role != new_role and node in self._assigned and self._assigned[node].master:
            self._assigned[node] = Assigned(new_role, 0)
        self._plans[node] = plan

    @abstractmethod
    def version_of(self, node: str) -> str:
        """Return the version with which the node is prepared."""

    def takes(self, node: str, key: str) -> bool:
        """Return whether the node's plan gives it a setting."""
        plan = self.plan_of(node)
        role = self.role_of(node)
        if role == NAMESRV:
            return key in name_server_settings(plan)
        name = resolved(plan).declared.name_of(key)
        return name in settings_of(plan, master=role == MASTER) and (key != "brokerRole" or role == MASTER)

    def role_of(self, node: str) -> str:
        """Return whether a node is a name server, a master or a slave, as the name of the plan's table with its
        settings."""
        if node in self._topology.namesrvs:
            return NAMESRV
        return MASTER if self._assigned[node].master else SLAVE

    @abstractmethod
    def prepare(self, node: str) -> NodeSpec:
        """Write the node's property file with its present role; the store is not changed."""

    @abstractmethod
    def _settings(self, node: str) -> dict[str, str]:
        """Return the properties in the node's file."""

    def _port(self, node: str) -> int:
        return NAMESRV_PORT if node in self._topology.namesrvs else BROKER_PORT

    # --- requests through the side channel

    async def _call(
        self,
        node: str,
        command: Command,
        timeout_s: float | None = None,
        *,
        asker: str | None = None,
        port: int | None = None,
    ) -> Command | None:
        """Send a request to a node, and return its answer; None if none comes.

        It is sent from inside the node's own host, or from the host `asker` over the experiment's network.
        """
        timeout_s = self.ask_s if timeout_s is None else timeout_s
        route = (asker or node, node)
        client = self._clients.get(route)
        if client is None:
            client = RemotingClient(connect_timeout_s=timeout_s, socket_factory=self._hosts.socket_factory(route[0]))
            self._clients[route] = client
        try:
            address = self.address(node) if port is None else f"{self._hosts.address(node)}:{port}"
            return await client.call(address, command, timeout_s)
        except CallError:
            return None

    def _admin(self, limit_s: float | None = None, *, asker: str | None = None) -> NodeAdmin:
        """Return an admin client that takes node names instead of addresses.

        Its requests are sent from inside the node's own host, where no network fault disturbs them, unless `asker`
        names another host. `limit_s` is their default timeout.
        """

        async def call(
            address: str, command: Command, timeout_s: float | None = None, *, broker_name: str = ""
        ) -> Command:
            """Send a request to the node named ``address``, and return its answer. Raises CommandFailed unless it is a
            success."""
            answer = await self._call(address, command, limit_s if timeout_s is None else timeout_s, asker=asker)
            request_name = RequestCode(command.code).name
            if answer is None:
                raise CommandFailed(request_name, address, LocalCode.TIMEOUT, "no answer", Outcome.INFO)
            if answer.code != ResponseCode.SUCCESS:
                raise refusal(request_name, address, answer)
            return answer

        return NodeAdmin(call)

    @abstractmethod
    async def status(self, node: str) -> NodeStatus | None:
        """Return a broker's status; None if it does not answer."""

    @abstractmethod
    async def reported_version(self, node: str) -> tuple[str, list[str]]:
        """Return the version that a running node reports, and a sentence if that is not the one of its plan. Raises
        InjectorError if it does not answer."""

    async def reported_settings(self, node: str) -> Mapping[str, str]:
        """Return the settings that a running node reports. Raises InjectorError if it does not answer."""
        is_namesrv = node in self._topology.namesrvs
        question = request(RequestCode.GET_NAMESRV_CONFIG if is_namesrv else RequestCode.GET_BROKER_CONFIG)
        if (answer := await self._call(node, question, READ_TIMEOUT_S)) is None or answer.code != ResponseCode.SUCCESS:
            raise InjectorError(f"{node} does not report its settings")
        return read_settings(answer)

    @abstractmethod
    async def visit(self, node: str) -> None:
        """Open and close a connection to the node, so that a run shows whether that leaks memory."""

    async def masters(self, namesrv: str) -> Mapping[str, str | None] | None:
        """Return the master of each group in the name server's cluster table; None if it does not answer."""
        info = await answer_or_none(self._admin().cluster_info_at(namesrv))
        if info is None:
            return None
        masters = {group.name: info.brokers.get(group.name, {}).get(MASTER_ID) for group in self._topology.groups}
        return {group: None if address is None else self.node_at(address) for group, address in masters.items()}

    @abstractmethod
    async def change_role(self, node: str, part: Assigned) -> str:
        """Change the role of a running broker. Raises InjectorError."""

    async def create_topic(self, node: str, topic: str, queues: int) -> str:
        """Create a topic on one master; return why that failed, or an empty string."""
        try:
            await self.update_topic(node, topic, queues)
        except InjectorError as error:
            return str(error)
        return ""

    async def update_topic(self, node: str, topic: str, queues: int) -> None:
        """Send UPDATE_AND_CREATE_TOPIC to one master. Raises InjectorError."""
        message_type = self._plan.cluster.topic_types.get(topic)
        attributes = f"+message.type={message_type}" if message_type else ""
        try:
            await self._admin(READ_TIMEOUT_S).create_topic(
                node, topic, read_queues=queues, write_queues=queues, attributes=attributes
            )
        except CommandFailed as error:
            raise InjectorError(f"{node}: {error.reason}") from None

    async def delete_topic(self, node: str, topic: str) -> None:
        """Delete a topic from one master or name server. Raises InjectorError."""
        is_namesrv = node in self._topology.namesrvs
        code = RequestCode.DELETE_TOPIC_IN_NAMESRV if is_namesrv else RequestCode.DELETE_TOPIC_IN_BROKER
        answer = await self._call(node, request(code, {"topic": topic}), READ_TIMEOUT_S)
        if answer is None or answer.code != ResponseCode.SUCCESS:
            raise InjectorError(f"{node}: {'no answer' if answer is None else answer.remark}")

    async def queue_count(self, node: str, topic: str) -> int:
        """Return how many queues of a topic a broker offers to both producers and consumers. Raises InjectorError."""
        try:
            answer = await self._admin(READ_TIMEOUT_S).ask(node, RequestCode.GET_ALL_TOPIC_CONFIG)
        except CommandFailed as error:
            raise InjectorError(f"{node}: {error.reason}") from None
        if (config := answer["topicConfigTable"].get(topic)) is None:
            return 0
        return min(int(config["readQueueNums"]), int(config["writeQueueNums"]))

    async def change_settings(self, node: str, settings: dict[str, str]) -> None:
        """Send UPDATE_BROKER_CONFIG to one broker, which also rewrites its file. Raises InjectorError."""
        try:
            await self._admin(READ_TIMEOUT_S).update_broker_config(node, settings)
        except CommandFailed as error:
            raise InjectorError(f"{node}: {error.reason}") from None

    @contextlib.asynccontextmanager
    async def answering_at_once(self, node: str) -> AsyncIterator[None]:
        """See `Abilities`. A master of RocketMQ 5 waits for `slaveTimeout` even if no slave is connected. Releases
        without that setting do not wait then."""
        before = (await self.reported_settings(node)).get(SLAVE_TIMEOUT)
        if before is not None:
            await self.change_settings(node, {SLAVE_TIMEOUT: "1"})
        try:
            yield
        finally:
            if before is not None:
                await self.change_settings(node, {SLAVE_TIMEOUT: before})

    async def holdings(self, node: str, topic: str) -> Holdings | None:
        """Return whether a broker has a topic; None if it does not tell.

        A send creates a missing topic at once, which only the broker's log shows. A consumer group is created by its
        first request, too, and consists of its offsets, which the checks of consumers judge.
        """
        try:
            await self._admin(READ_TIMEOUT_S).topic_stats_at(node, topic)
        except CommandFailed as error:
            return Holdings(has_topic=False) if error.code == ResponseCode.TOPIC_NOT_EXIST else None
        return Holdings(has_topic=True, topic_creations=self._count_logged(node, self._creation_line(topic)))

    @abstractmethod
    def _creation_line(self, topic: str) -> tuple[str, ...]:
        """Return the parts of the line that a broker logs when a send has made it create the topic."""

    def _count_logged(self, node: str, parts: Sequence[str]) -> int:
        """Return how many lines in a node's logs contain all of these parts."""
        count = 0
        needles = [part.encode() for part in parts]
        with contextlib.closing(LogTails(self._folder.node(node), self.log_files, from_start=True)) as tails:
            while lines := tails.fresh():
                count += sum(all(needle in line for needle in needles) for line in lines)
        return count

    async def create_group(self, node: str, group: str) -> str:
        """Create a consumer group on one master (UPDATE_AND_CREATE_SUBSCRIPTIONGROUP); return why that failed, or
        ""."""
        settings: dict[str, object] = {"groupName": group}
        settings["consumeMessageOrderly"] = group in self._plan.cluster.ordered_groups
        if self._plan.load.pops and group == self._plan.load.group:
            settings["retryMaxTimes"] = LOAD_RETRIES
        command = request(RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, {}, json.dumps(settings).encode())
        answer = await self._call(node, command, READ_TIMEOUT_S)
        if answer is None or answer.code != ResponseCode.SUCCESS:
            return f"{node}: {'no answer' if answer is None else answer.remark}"
        return ""

    async def delete_group(self, node: str, group: str) -> None:
        """Delete a consumer group with its offsets on one master. Raises InjectorError."""
        try:
            await self._admin(READ_TIMEOUT_S).delete_group(node, group, clean_offset=True)
        except CommandFailed as error:
            raise InjectorError(f"{node}: {error.reason}") from None

    async def has_group(self, node: str, group: str) -> bool:
        """Return whether a broker has a consumer group. Raises InjectorError."""
        try:
            return group in await self._admin(READ_TIMEOUT_S).consumer_groups(node)
        except CommandFailed as error:
            raise InjectorError(f"{node}: {error.reason}") from None

    @abstractmethod
    async def held_back(self, master: NodeStatus) -> list[str]:
        """Return a sentence for each kind of stored message that may still appear: in transactions, or delayed."""

    async def topic_known(self, namesrv: str, topic: str, groups: int) -> bool:
        """Return whether the route of the topic (GET_ROUTEINFO_BY_TOPIC) has a master with queues in so many groups."""
        route = await answer_or_none(self._admin().route_data_at(namesrv, topic))
        if route is None:
            return False
        groups_in_route = listings(route, self.node_at).values()
        return sum(str(MASTER_ID) in listing.brokers and listing.queues > 0 for listing in groups_in_route) >= groups

    @abstractmethod
    async def hasten_registration(self, node: str) -> None:
        """Have a broker register at the name servers now, while the cluster starts."""

    @abstractmethod
    async def warm_up(self, leader: str, group: str) -> None:
        """Prepare the leader of a group for the first requests of the load."""

    async def route(self, namesrv: str, topic: str, asker: str | None = None) -> Mapping[str, Listing] | None:
        """Return the route of the topic (GET_ROUTEINFO_BY_TOPIC) by group."""
        try:
            route = await self._admin(ROUTE_TIMEOUT_S, asker=asker).route_data_at(namesrv, topic)
        except CommandFailed as error:
            return {} if error.code == ResponseCode.TOPIC_NOT_EXIST else None
        return listings(route, self.node_at)

    async def permissions(self, namesrv: str, topic: str) -> dict[str, int] | None:
        """Return the permission bits of the topic's queues by group; None if the name server does not tell."""
        route = await answer_or_none(self._admin().route_data_at(namesrv, topic))
        return (
            None
            if route is None
            else {queues["brokerName"]: int(queues["perm"]) for queues in route.get("queueDatas", [])}
        )

    async def wipe_write_permission(self, namesrv: str, group: str) -> None:
        """Do what `mqadmin wipeWritePerm` does at one name server. Raises InjectorError."""
        answer = await self._call(namesrv, request(RequestCode.WIPE_WRITE_PERM_OF_BROKER, {"brokerName": group}))
        if answer is None or answer.code != ResponseCode.SUCCESS:
            raise InjectorError(f"{namesrv} did not take the write permission from {group}")

    # --- groups that elect their leader

    @abstractmethod
    async def add_member(self, leader: str, node: str) -> str:
        """Make a running node a voter of the leader's group. Raises InjectorError."""

    @abstractmethod
    async def remove_member(self, leader: str, node: str) -> str:
        """Remove a member from the leader's group. Raises InjectorError."""

    @abstractmethod
    async def hand_over(self, leader: str, node: str) -> str:
        """Transfer the leadership to another member. Raises InjectorError."""

    @abstractmethod
    def elections(self, node: str, start_ns: int, starts: Sequence[int]) -> Iterator[dict[str, Any]]:
        """Yield the elections in the node's own log, in its order."""

    # --- logs and offsets

    @abstractmethod
    async def read_log(self, node: str, offset: int) -> LogPiece | None:
        """Return a piece of the replica's log from `offset` on; None if the node did not answer."""

    def entries(self, data: bytes, offset: int) -> Iterator[LogEntry]:
        """Return the plain records in a piece of the log."""
        return plain_entries(data, offset)

    @abstractmethod
    async def indexed(self, status: NodeStatus) -> Collection[tuple[str, int]] | None:
        """Return the queues, once their index covers the log up to the status; None if its progress is unknown."""

    @abstractmethod
    async def read_index(self, node: str, topic: str, queue_id: int, offset: int) -> tuple[bytes, int, int] | None:
        """Return index entries of a queue from `offset` on, with the queue's first and end offset."""

    async def committed(self, node: str, group: str, topic: str, queue_id: int) -> int | None:
        """Return a consumer group's committed offset of a queue (QUERY_CONSUMER_OFFSET); None without one, or without
        an answer."""
        ext = {
            "consumerGroup": group,
            "topic": topic,
            "queueId": str(queue_id),
            "setZeroIfNotFound": "false",
        }
        answer = await self._call(node, request(RequestCode.QUERY_CONSUMER_OFFSET, ext))
        if answer is None or answer.code != ResponseCode.SUCCESS:
            return None
        return int(answer.ext["offset"])

    # --- comparison with the plan

    async def unlike(self, node: str) -> list[str]:
        """Return a sentence for each setting that a running broker or name server reports differently from its plan.

        For the first broker of a group, the number of replicas is compared too. The reported settings are saved as
        effective.properties. Simulated nodes are not asked, since each request changes what a seed draws, and they run
        the loader from which the defaults come.
        """
        if self._plan.simulated:
            return []
        try:
            reported = await self.reported_settings(node)
        except InjectorError as error:
            return [str(error)]
        path = self._folder.node(node) / "effective.properties"
        path.write_text(write_properties(dict(sorted(reported.items()))), encoding="utf-8")
        follow_private_parent(path.parent)
        settings = read_back.with_file(resolved(self.plan_of(node)), self._settings(node))
        found = read_back.differences(settings, node, self.role_of(node), reported, self._compared_keys(node))
        group = self._topology.group_of(node)
        if group is not None and node == group.master:
            return found + await self._replica_count_differences(group)
        return found

    async def changed_settings(self, node: str) -> dict[str, str]:
        """See `Abilities`."""
        settings = read_back.with_file(resolved(self.plan_of(node)), self._settings(node))
        reported = await self.reported_settings(node)
        return read_back.changed_values(settings, self.role_of(node), reported, self._compared_keys(node))

    @abstractmethod
    def _compared_keys(self, node: str) -> set[str]:
        """Return the settings that a running node has to confirm."""

    async def _replica_count_differences(self, group: Group) -> list[str]:
        """Return a sentence if a group's master does not report as many replicas as the plan has; else nothing.

        It is asked until the time for a start is over, since a busy one may answer late.
        """
        clock = asyncio.get_running_loop().time
        deadline = clock() + self.patience.start_s
        while (count := await self._count_replicas(group)) != len(group.nodes):
            if clock() >= deadline:
                if count is None:
                    return [f"no master of {group.name} reports its replicas"]
                return [f"{group.name} runs with replicas={count}, not {len(group.nodes)}"]
            await asyncio.sleep(REPLICAS_POLL_S)
        return []

    async def _count_replicas(self, group: Group) -> int | None:
        """Return how many replicas a group's master reports, itself included; None if no master answers."""
        for node in group.nodes:
            status = await self.status(node)
            if status is None or not status.master:
                continue
            if status.raft is not None:
                return len(status.raft.voters)
            return 1 + sum(bool(slave.get("connected")) for slave in status.slaves)
        return None

    async def close(self) -> None:
        """Close all connections of the side channel."""
        clients = list(self._clients.values())
        self._clients = {}
        await asyncio.gather(*(client.close() for client in clients), return_exceptions=True)


async def answer_or_none[T](question: Awaitable[T]) -> T | None:
    """Return the result of an admin request; None if the node did not answer, or refused."""
    try:
        return await question
    except CommandFailed:
        return None
