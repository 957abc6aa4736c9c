"""Brokerlab's own nodes as a system under test: property files in RocketMQ's format, ``python -m nodes``, private
status requests.

The lab's own requests never use the experiment's network: each one is sent inside the node's own host.
"""

import asyncio
import json
from collections.abc import Awaitable, Collection, Iterator, Mapping, Sequence
from types import MappingProxyType
from typing import Any, Final, TypeVar

from lab.infrastructure import Hosts, NodeSpec, RunsAdminInProcess
from lab.interpreter import python_command
from lab.plans.plan import Plan
from lab.plans.topology import BROKER_PORT, HA_PORT, MEMBER_PORT, NAMESRV, NAMESRV_PORT, Group, Topology
from lab.recording.rundir import RunDir
from lab.systems.rocketmq import read_back
from lab.systems.rocketmq.calls import Assigned, Listing, LogPattern, LogPiece, NodeStatus, queue_of
from lab.systems.rocketmq.dledger import LEADER, elects, listings, member_id, member_settings, raft_view
from lab.systems.rocketmq.elections import elections
from lab.systems.rocketmq.log_entries import LogEntry, plain_entries
from lab.systems.rocketmq.own_releases import CODE_FILE, code_folder, node_command
from lab.systems.rocketmq.setting_values import (
    MASTER,
    SLAVE,
    name_server_settings,
    resolved,
    settings_of,
    values_of,
)
from lab.version import VERSION
from nemesis.world import LeverError, ProofTimeouts
from nodes.client.node_admin import NodeAdmin, read_settings
from nodes.client.outcomes import LocalCode, refusal
from nodes.client.results import CommandFailed, Outcome
from nodes.client.routes import MASTER_ID
from nodes.config import write_properties
from nodes.remoting.client import CallError, RemotingClient
from nodes.remoting.codes import RequestCode, ResponseCode
from nodes.remoting.command import Command, request
from nodes.remoting.frame import encode

T = TypeVar("T")

CLUSTER: Final = "DefaultCluster"
ASK_TIMEOUT_S: Final = 1.0
READ_TIMEOUT_S: Final = 10.0
ROLE_TIMEOUT_S: Final = 15.0
MEMBER_TIMEOUT_S: Final = 20.0
ROUTE_TIMEOUT_S: Final = 0.5
REPLICAS_POLL_S: Final = 0.2
MQADMIN_TIMEOUT_S: Final = 40.0
LOG_PIECE: Final = 4 * 1024 * 1024
INDEX_PIECE: Final = 100_000
OPEN_TRANSACTIONS: Final = "{node} has {count} open transactions; it asks producers every transactionCheckInterval"
DELAYED: Final = "{count} delayed messages have not appeared yet"
LOAD_RETRIES: Final = 10_000  # no message of a gRPC load becomes a dead letter, however long a fault lasts


class PythonSystem:
    """The adapter for brokerlab's own nodes."""

    name: str = "python"
    not_applicable: Mapping[str, str] = MappingProxyType({})
    log_patterns: tuple[LogPattern, ...] = (
        LogPattern("failed-fsync", '"event":"store-failed"', "note"),
        LogPattern("kept-tail", '"event":"tail-kept"', "note"),
        LogPattern("unhandled", '"event":"unhandled-exception"', "violation"),
        LogPattern("traceback", "Traceback (most recent call last)", "violation"),
    )
    log_files: tuple[str, ...] = ("log.jsonl", "stderr")
    ready_s: float = 0.0
    patience: ProofTimeouts = ProofTimeouts()
    ask_s: float = ASK_TIMEOUT_S

    def __init__(self, plan: Plan, topology: Topology, folder: RunDir, hosts: Hosts) -> None:
        self._plan = plan
        self._topology = topology
        self._folder = folder
        self._hosts = hosts
        self._assigned: dict[str, Assigned] = {}
        self._changed_plans: dict[str, Plan] = {}
        self._clients: dict[tuple[str, str], RemotingClient] = {}
        role = values_of(plan)["brokerRole"]
        for group in topology.groups:
            self._assigned[group.master] = Assigned(role, 0)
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

    def node_at(self, address: str) -> str | None:
        """Return the node that serves at this address."""
        return self._hosts.name_at(address.rpartition(":")[0])

    def assigned(self, node: str) -> Assigned:
        """Return the role that the broker's configuration gives it."""
        return self._assigned[node]

    def assign(self, node: str, part: Assigned) -> None:
        """Change that role; this takes effect with `prepare` and the next start."""
        self._assigned[node] = part

    def plan_of(self, node: str) -> Plan:
        """Return the plan that has the node's present version and settings."""
        return self._changed_plans.get(node, self._plan)

    def use(self, node: str, plan: Plan) -> None:
        """Give the node the version and the settings of this plan; this takes effect with `prepare`."""
        roles = [values_of(one)["brokerRole"] for one in (self.plan_of(node), plan)]
        if roles[0] != roles[1] and node in self._assigned and self._assigned[node].master:
            self._assigned[node] = Assigned(roles[1], 0)
        self._changed_plans[node] = plan

    def version_of(self, node: str) -> str:
        """Return the version with which the node is prepared."""
        return self.plan_of(node).cluster.version or VERSION

    def takes(self, node: str, key: str) -> bool:
        """Return whether the node's plan gives it a setting."""
        plan, role = self.plan_of(node), self.role_of(node)
        if role == NAMESRV:
            return key in name_server_settings(plan)
        name = resolved(plan).declared.name_of(key)
        return name in settings_of(plan, master=role == MASTER) and (key != "brokerRole" or role == MASTER)

    def role_of(self, node: str) -> str:
        """Return the table of a plan that has the node's own settings."""
        if node in self._topology.namesrvs:
            return NAMESRV
        return MASTER if self._assigned[node].master else SLAVE

    def prepare(self, node: str) -> NodeSpec:
        """Write the node's property file with its present role; the store is not changed."""
        folder = self._folder.node(node)
        folder.mkdir(parents=True, exist_ok=True)
        kind = "namesrv" if node in self._topology.namesrvs else "broker"
        conf = folder / f"{kind}.conf"
        conf.write_text(write_properties(self._settings(node)), encoding="utf-8")
        log = str(folder / "log.jsonl")
        argv = node_command(
            self.plan_of(node).cluster.version, folder, kind, "-c", str(conf), "--log", log, "--name", node
        )
        return NodeSpec(
            name=node,
            host=node,
            argv=argv,
            port=self._port(node),
            folder=folder,
            ping=encode(self._ping(kind)),
            store=folder / "store",
            # bytecode is cached even if the caller's environment forbids it, or every start would compile it
            env={"PYTHONDONTWRITEBYTECODE": ""},
            cwd=folder,
        )

    def _settings(self, node: str) -> dict[str, str]:
        """Return the properties in the node's file."""
        return self._namesrv(node) if node in self._topology.namesrvs else self._broker(node)

    def _broker(self, node: str) -> dict[str, str]:
        group = self._topology.group_of(node)
        if group is None:
            raise KeyError(node)
        part = self._assigned[node]
        settings = settings_of(self.plan_of(node), master=part.master)
        settings |= {
            "brokerClusterName": CLUSTER,
            "brokerName": group.name,
            "brokerIP1": self._hosts.address(node),
            "listenPort": str(BROKER_PORT),
            "namesrvAddr": ";".join(self.name_servers),
            "storePathRootDir": str(self._folder.node(node) / "store"),
        }
        if elects(self._plan):
            settings |= member_settings(group, node, self._hosts.address)
        else:
            settings |= {"brokerId": str(part.broker_id), "brokerRole": part.role, "haListenPort": str(HA_PORT)}
        if self._plan.flaws:
            settings["flaws"] = ",".join(self._plan.flaws)
        return settings

    def _namesrv(self, node: str) -> dict[str, str]:
        settings = name_server_settings(self.plan_of(node))
        settings |= {
            "listenPort": str(NAMESRV_PORT),
            "bindAddress": "0.0.0.0",  # of its own host; RocketMQ's documents ask localhost:9876 there
            "rocketmqHome": str(self._folder.node(node) / "store"),
        }
        if self._plan.flaws:
            settings["flaws"] = ",".join(self._plan.flaws)
        return settings

    def _port(self, node: str) -> int:
        return NAMESRV_PORT if node in self._topology.namesrvs else BROKER_PORT

    def _ping(self, kind: str) -> Command:
        return request(RequestCode.GET_NAMESRV_CONFIG if kind == "namesrv" else RequestCode.LAB_STATUS)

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
        """Send a request from inside the node's own host, or from the host `asker` over the experiment's network."""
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
        """Return an admin client that uses the side channel, and node names of the lab instead of addresses."""

        async def call(
            address: str, command: Command, timeout_s: float | None = None, *, broker_name: str = ""
        ) -> Command:
            answer = await self._call(address, command, limit_s if timeout_s is None else timeout_s, asker=asker)
            request_name = RequestCode(command.code).name
            if answer is None:
                raise CommandFailed(request_name, address, LocalCode.TIMEOUT, "no answer", Outcome.INFO)
            if answer.code != ResponseCode.SUCCESS:
                raise refusal(request_name, address, answer)
            return answer

        return NodeAdmin(call)

    async def status(self, node: str) -> NodeStatus | None:
        """Return a broker's answer to LAB_STATUS; None if it does not answer."""
        body = await answer_of(self._admin().lab_status(node))
        return None if body is None else read_status(node, body, self._topology.group_of(node))

    async def reported_version(self, node: str) -> tuple[str, list[str]]:
        """Return the version that a running node reports, and a sentence if that is not the one of its plan. Raises
        LeverError if it does not answer. Our nodes tell the folder of their code."""
        try:
            folder = (self._folder.node(node) / CODE_FILE).read_text(encoding="utf-8")
        except OSError:
            raise LeverError(f"{node} has not told the folder of its code") from None
        is_meant = folder == str(code_folder(self.plan_of(node).cluster.version))
        return folder, [] if is_meant else [f"{node} runs the code in {folder}, not {self.version_of(node)}"]

    async def reported_settings(self, node: str) -> Mapping[str, str]:
        """Return the settings that a running node reports. Raises LeverError if it does not answer."""
        is_namesrv = node in self._topology.namesrvs
        question = request(RequestCode.GET_NAMESRV_CONFIG if is_namesrv else RequestCode.GET_BROKER_CONFIG)
        if (answer := await self._call(node, question, READ_TIMEOUT_S)) is None or answer.code != ResponseCode.SUCCESS:
            raise LeverError(f"{node} does not report its settings")
        return read_settings(answer)

    async def visit(self, node: str) -> None:
        """Connect, send one request, and disconnect."""
        client = RemotingClient(connect_timeout_s=self.ask_s, socket_factory=self._hosts.socket_factory(node))
        ping = self._ping("namesrv" if node in self._topology.namesrvs else "broker")
        try:
            await client.call(self.address(node), ping, self.ask_s)
        except CallError:
            pass  # the node may be affected by a fault; checkers judge that elsewhere
        finally:
            await client.close()

    async def masters(self, namesrv: str) -> Mapping[str, str | None] | None:
        """Return the master of each group in the name server's cluster table; None if it does not answer."""
        info = await answer_of(self._admin().cluster_info_at(namesrv))
        if info is None:
            return None
        masters = {group.name: info.brokers.get(group.name, {}).get(MASTER_ID) for group in self._topology.groups}
        return {group: None if address is None else self.node_at(address) for group, address in masters.items()}

    async def change_role(self, node: str, part: Assigned) -> str:
        """Send LAB_CHANGE_ROLE. Raises LeverError with the broker's reason."""
        change = self._admin().lab_change_role(node, part.broker_id, part.role, ROLE_TIMEOUT_S)
        return await _done(change, f"{node} did not become {part.role}", f"{node} became {part.role} by one admin call")

    async def switch_master(self, node: str, part: Assigned) -> str:
        """Run `mqadmin switchMaster` on the node's own host."""
        group = self._topology.group_of(node)
        if group is None:
            raise KeyError(node)
        successor = f"{group.name}:{self._assigned[node].broker_id}"
        if isinstance(self._hosts, RunsAdminInProcess):
            return await self._hosts.switch_master(node, self.name_servers, group.name, successor, part.role)
        arguments = ["switchMaster", "-n", ";".join(self.name_servers), "-b", group.name, "-r", part.role]
        return await mqadmin(self._hosts, node, [*arguments, "--to", successor])

    async def create_topic(self, node: str, topic: str, queues: int) -> str:
        """Send UPDATE_AND_CREATE_TOPIC to one master."""
        message_type = self._plan.cluster.topic_types.get(topic)
        attributes = f"+message.type={message_type}" if message_type else ""
        try:
            await self._admin(READ_TIMEOUT_S).create_topic(
                node, topic, read_queues=queues, write_queues=queues, attributes=attributes
            )
        except CommandFailed as error:
            return f"{node}: {error.reason}"
        return ""

    async def create_group(self, node: str, group: str) -> str:
        """Send UPDATE_AND_CREATE_SUBSCRIPTIONGROUP to one master."""
        settings: dict[str, object] = {"groupName": group}
        settings["consumeMessageOrderly"] = group in self._plan.cluster.ordered_groups
        if self._plan.load.pops and group == self._plan.load.group:
            settings["retryMaxTimes"] = LOAD_RETRIES
        command = request(RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, {}, json.dumps(settings).encode())
        answer = await self._call(node, command, READ_TIMEOUT_S)
        if answer is None or answer.code != ResponseCode.SUCCESS:
            return f"{node}: {'no answer' if answer is None else answer.remark}"
        return ""

    async def held_back(self, master: NodeStatus) -> list[str]:
        """Take open transactions and delayed messages from the master's status."""
        counts = {OPEN_TRANSACTIONS: master.raw.get("undecided"), DELAYED: master.delayed}
        return [text.format(count=count, node=master.node) for text, count in counts.items() if count]

    async def topic_known(self, namesrv: str, topic: str, groups: int) -> bool:
        """Return whether the route of the topic (GET_ROUTEINFO_BY_TOPIC) has a master with queues in so many groups."""
        route = await answer_of(self._admin().route_data_at(namesrv, topic))
        if route is None:
            return False
        groups_in_route = listings(route, self.node_at).values()
        return sum(str(MASTER_ID) in listing.brokers and listing.queues > 0 for listing in groups_in_route) >= groups

    async def hasten_registration(self, node: str) -> None:
        """Have a broker register at the name servers now, while the cluster starts. Ours need no such request."""

    async def warm_up(self, leader: str, group: str) -> None:
        """Prepare the leader of a group for the first requests of the load. Ours answer those at once."""

    async def route(self, namesrv: str, topic: str, asker: str | None = None) -> Mapping[str, Listing] | None:
        """Return the route of the topic (GET_ROUTEINFO_BY_TOPIC) by group."""
        try:
            route = await self._admin(ROUTE_TIMEOUT_S, asker=asker).route_data_at(namesrv, topic)
        except CommandFailed as error:
            return {} if error.code == ResponseCode.TOPIC_NOT_EXIST else None
        return listings(route, self.node_at)

    async def permissions(self, namesrv: str, topic: str) -> dict[str, int] | None:
        """Return the permission bits of the topic's queues by group; None if the name server does not tell."""
        route = await answer_of(self._admin().route_data_at(namesrv, topic))
        return None if route is None else {one["brokerName"]: int(one["perm"]) for one in route.get("queueDatas", [])}

    async def wipe_write_permission(self, namesrv: str, group: str) -> None:
        """Do what `mqadmin wipeWritePerm` does at one name server. Raises LeverError."""
        answer = await self._call(namesrv, request(RequestCode.WIPE_WRITE_PERM_OF_BROKER, {"brokerName": group}))
        if answer is None or answer.code != ResponseCode.SUCCESS:
            raise LeverError(f"{namesrv} did not take the write permission from {group}")

    # --- groups that elect their leader

    async def add_member(self, leader: str, node: str) -> str:
        """Send GROUP_CHANGE_MEMBER: the node becomes a learner first, and a voter when it has caught up."""
        address = f"{self._hosts.address(node)}:{MEMBER_PORT}"
        change = self._admin().change_member(leader, "add", member_id(node), address, MEMBER_TIMEOUT_S)
        return await _done(change, f"{leader} did not add {node}", f"added {node}")

    async def remove_member(self, leader: str, node: str) -> str:
        """Send GROUP_CHANGE_MEMBER to remove the node."""
        change = self._admin().change_member(leader, "remove", member_id(node), timeout_s=MEMBER_TIMEOUT_S)
        return await _done(change, f"{leader} did not remove {node}", f"removed {node}")

    async def hand_over(self, leader: str, node: str) -> str:
        """Send GROUP_TRANSFER."""
        transfer = self._admin().transfer_leadership(leader, member_id(node), MEMBER_TIMEOUT_S)
        return await _done(
            transfer, f"{leader} did not hand over to {node}", f"{leader} was asked to hand over to {node}"
        )

    async def read_log(self, node: str, offset: int) -> LogPiece | None:
        """Send LAB_READ_LOG."""
        part = await answer_of(self._admin().lab_read_log(node, offset, LOG_PIECE, READ_TIMEOUT_S))
        return None if part is None else LogPiece(part.data, part.next_offset, part.max_offset)

    def entries(self, data: bytes, offset: int) -> Iterator[LogEntry]:
        """Return the plain records in a piece of the log."""
        return plain_entries(data, offset)

    async def indexed(self, status: NodeStatus) -> Collection[tuple[str, int]] | None:
        """Return the queues of the status. Brokerlab's nodes index messages before they report them as stored or
        committed."""
        return [queue_of(key) for key in status.queues]

    async def read_index(self, node: str, topic: str, queue_id: int, offset: int) -> tuple[bytes, int, int] | None:
        """Send LAB_READ_INDEX."""
        answer = self._admin().lab_read_index(node, topic, queue_id, offset, INDEX_PIECE, READ_TIMEOUT_S)
        part = await answer_of(answer)
        return None if part is None else (part.data, part.min_offset, part.max_offset)

    async def committed(self, node: str, group: str, topic: str, queue_id: int) -> int | None:
        """Send QUERY_CONSUMER_OFFSET; a broker without a committed offset answers QUERY_NOT_FOUND."""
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

    def elections(self, node: str, start_ns: int, starts: Sequence[int]) -> Iterator[dict[str, Any]]:
        """Read the elections from the node's ``log.jsonl``."""
        path, group = self._folder.node(node) / "log.jsonl", self._topology.group_of(node)
        return elections(path, node, group, start_ns, starts) if group is not None and path.exists() else iter(())

    async def unlike(self, node: str) -> list[str]:
        """Return a sentence for each setting that a broker or name server does not confirm. With the first broker of a
        group, its replicas are counted, too. Simulated nodes are not asked, since each request changes what a seed
        draws, and they run the loader from which the defaults come."""
        if self._plan.simulated:
            return []
        try:
            reported = await self.reported_settings(node)
        except LeverError as error:
            return [str(error)]
        path = self._folder.node(node) / "effective.properties"
        path.write_text(write_properties(dict(sorted(reported.items()))), encoding="utf-8")
        settings = read_back.with_file(resolved(self.plan_of(node)), self._settings(node))
        found = read_back.differences(settings, node, self.role_of(node), reported, self._compared_keys(node))
        group = self._topology.group_of(node)
        return found + await self._odd_replicas(group) if group is not None and node == group.master else found

    def _compared_keys(self, node: str) -> set[str]:
        """Return the declared settings. Our nodes refuse to start with any other that they would not follow."""
        return set(read_back.declared_keys(resolved(self.plan_of(node)), self.role_of(node)))

    async def _odd_replicas(self, group: Group) -> list[str]:
        """Ask until the group's master reports as many replicas as the plan has, since a busy one may answer late."""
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
        clients, self._clients = list(self._clients.values()), {}
        await asyncio.gather(*(client.close() for client in clients), return_exceptions=True)


async def answer_of(question: Awaitable[T]) -> T | None:
    """Return the result of an admin request; None if the node did not answer, or refused."""
    try:
        return await question
    except CommandFailed:
        return None


async def _done(change: Awaitable[object], refusal: str, done: str) -> str:
    """Wait for a change and return `done`. Raises LeverError with `refusal` and the node's reason."""
    try:
        await change
    except CommandFailed as error:
        raise LeverError(f"{refusal}: {error.reason}") from None
    return done


def read_status(node: str, body: Mapping[str, Any], group: Group | None = None) -> NodeStatus:
    """Return a LAB_STATUS answer as a NodeStatus."""
    view = None if group is None else raft_view(group, body)
    epochs = tuple((int(e["number"]), str(e["id"]), int(e["start"])) for e in body.get("epochs", []))
    newest = body.get("epoch") or {}
    epoch = (int(newest.get("number", 0)), str(newest.get("id", "")))
    if view is not None:
        epochs, epoch = view.terms, (view.term, view.leader or "")
    ack = body.get("slaveAck")
    return NodeStatus(
        node=node,
        master=str(body.get("role", "")).upper() != "SLAVE" if view is None else view.role == LEADER,
        broker_id=int(body.get("brokerId", -1)),
        epoch=epoch,
        epochs=epochs,
        begin=int(body.get("min", 0)),
        end=int(body.get("max", 0)),
        slave_ack=None if ack is None else int(ack),
        slaves=tuple(body.get("slaves", [])),
        serving=body.get("state") == "serving" if view is None else view.accepts,
        queues=body.get("queues", {}),
        delayed=body.get("delayed"),
        raw=body,
        raft=view,
        indexed_end=body.get("visible") if view is None else None,
    )


async def mqadmin(hosts: Hosts, host: str, arguments: Sequence[str]) -> str:
    """Run one command of brokerlab's own `mqadmin` on a host, as an operator would; return its output in one line.

    Raises LeverError if the command fails.
    """
    process = await asyncio.create_subprocess_exec(
        *hosts.exec_argv(host, python_command("nodes.commands.admin", *arguments)),
        stdin=asyncio.subprocess.DEVNULL,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.STDOUT,
    )
    try:
        async with asyncio.timeout(MQADMIN_TIMEOUT_S):
            output, _ = await process.communicate()
    except TimeoutError:
        process.kill()
        await process.wait()
        raise LeverError(f"mqadmin {arguments[0]} did not end in {MQADMIN_TIMEOUT_S:.0f} s") from None
    text = f"mqadmin {arguments[0]}: {' '.join(output.decode(errors='replace').split())}"
    if process.returncode:
        raise LeverError(text)
    return text
