"""Configures, starts and queries the nodes of brokerlab's built-in RocketMQ-compatible broker in a test run.

They read property files in RocketMQ's format, run as ``python -m nodes``, and answer private status requests.
"""

import asyncio
from collections.abc import Awaitable, Collection, Iterator, Mapping, Sequence
from typing import Any, Final

from lab.infrastructure import Hosts, NodeSpec, RunsAdminInProcess
from lab.interpreter import python_command
from lab.plan.topology import BROKER_PORT, HA_PORT, MEMBER_PORT, NAMESRV_PORT, Group
from lab.systems.rocketmq import read_back
from lab.systems.rocketmq.built_in.own_releases import CODE_FILE, code_folder, node_command, running_version
from lab.systems.rocketmq.calls import Assigned, LogPattern, LogPiece, NodeStatus, queue_of
from lab.systems.rocketmq.dledger import LEADER, elects, member_id, member_settings, raft_view
from lab.systems.rocketmq.elections import elections
from lab.systems.rocketmq.node_calls import (
    CLUSTER,
    DELAYED,
    OPEN_TRANSACTIONS,
    READ_TIMEOUT_S,
    RocketMQNodes,
    answer_or_none,
)
from lab.systems.rocketmq.setting_values import (
    name_server_settings,
    resolved,
    settings_of,
)
from nemesis.world import InjectorError, ProofTimeouts
from nodes.client.results import CommandFailed
from nodes.config import write_properties
from nodes.remoting.client import CallError, RemotingClient
from nodes.remoting.codes import RequestCode
from nodes.remoting.command import Command, request
from nodes.remoting.frame import encode

ASK_TIMEOUT_S: Final = 1.0
ROLE_TIMEOUT_S: Final = 15.0
MEMBER_TIMEOUT_S: Final = 20.0
MQADMIN_TIMEOUT_S: Final = 40.0
LOG_PIECE: Final = 4 * 1024 * 1024
INDEX_PIECE: Final = 100_000


class PythonSystem(RocketMQNodes):
    """The adapter for brokerlab's own nodes."""

    name: str = "python"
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

    # --- configuration

    def admin_command(self) -> Sequence[str]:
        """See `RocketMQNodes`."""
        return python_command("nodes.commands.admin")

    def version_of(self, node: str) -> str:
        """Return the version with which the node is prepared."""
        return running_version(self.plan_of(node).cluster.version)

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

    def _ping(self, kind: str) -> Command:
        return request(RequestCode.GET_NAMESRV_CONFIG if kind == "namesrv" else RequestCode.LAB_STATUS)

    def _creation_line(self, topic: str) -> tuple[str, ...]:
        return '"event":"topic-created"', f'"topic":"{topic}"', '"by":"send"'

    def _compared_keys(self, node: str) -> set[str]:
        """Return the declared settings. Our nodes refuse to start with any other that they would not follow."""
        return set(read_back.declared_keys(resolved(self.plan_of(node)), self.role_of(node)))

    # --- requests through the side channel

    async def status(self, node: str) -> NodeStatus | None:
        """Return a broker's answer to LAB_STATUS; None if it does not answer."""
        body = await answer_or_none(self._admin().lab_status(node))
        return None if body is None else read_status(node, body, self._topology.group_of(node))

    async def reported_version(self, node: str) -> tuple[str, list[str]]:
        """Return the version that a running node reports, and a sentence if that is not the one of its plan. Raises
        InjectorError if it does not answer. Our nodes tell the folder of their code."""
        try:
            folder = (self._folder.node(node) / CODE_FILE).read_text(encoding="utf-8")
        except OSError:
            raise InjectorError(f"{node} has not told the folder of its code") from None
        is_meant = folder == str(code_folder(self.plan_of(node).cluster.version))
        return folder, [] if is_meant else [f"{node} runs the code in {folder}, not {self.version_of(node)}"]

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

    async def change_role(self, node: str, part: Assigned) -> str:
        """Send LAB_CHANGE_ROLE. Raises InjectorError with the broker's reason."""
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

    async def held_back(self, master: NodeStatus) -> list[str]:
        """Take open transactions and delayed messages from the master's status."""
        counts = {OPEN_TRANSACTIONS: master.raw.get("undecided"), DELAYED: master.delayed}
        return [text.format(count=count, node=master.node) for text, count in counts.items() if count]

    async def hasten_registration(self, node: str) -> None:
        """Do nothing: our brokers register as soon as they start."""

    async def warm_up(self, leader: str, group: str) -> None:
        """Do nothing: our brokers answer the first requests of the load at once."""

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

    def elections(self, node: str, start_ns: int, starts: Sequence[int]) -> Iterator[dict[str, Any]]:
        """Read the elections from the node's ``log.jsonl``."""
        path = self._folder.node(node) / "log.jsonl"
        group = self._topology.group_of(node)
        return elections(path, node, group, start_ns, starts) if group is not None and path.exists() else iter(())

    # --- logs

    async def read_log(self, node: str, offset: int) -> LogPiece | None:
        """Send LAB_READ_LOG."""
        part = await answer_or_none(self._admin().lab_read_log(node, offset, LOG_PIECE, READ_TIMEOUT_S))
        return None if part is None else LogPiece(part.data, part.next_offset, part.max_offset)

    async def indexed(self, status: NodeStatus) -> Collection[tuple[str, int]] | None:
        """Return the queues of the status. Brokerlab's nodes index messages before they report them as stored or
        committed."""
        return [queue_of(key) for key in status.queues]

    async def read_index(self, node: str, topic: str, queue_id: int, offset: int) -> tuple[bytes, int, int] | None:
        """Send LAB_READ_INDEX."""
        answer = self._admin().lab_read_index(node, topic, queue_id, offset, INDEX_PIECE, READ_TIMEOUT_S)
        part = await answer_or_none(answer)
        return None if part is None else (part.data, part.min_offset, part.max_offset)


async def _done(change: Awaitable[object], refusal: str, done: str) -> str:
    """Wait for a change and return `done`. Raises InjectorError with `refusal` and the node's reason."""
    try:
        await change
    except CommandFailed as error:
        raise InjectorError(f"{refusal}: {error.reason}") from None
    return done


def read_status(node: str, body: Mapping[str, Any], group: Group | None = None) -> NodeStatus:
    """Return a LAB_STATUS answer as a NodeStatus."""
    view = None if group is None else raft_view(group, body)
    epochs = tuple((int(e["number"]), str(e["id"]), int(e["start"])) for e in body.get("epochs", []))
    newest = body.get("epoch") or {}
    epoch = (int(newest.get("number", 0)), str(newest.get("id", "")))
    if view is not None:
        epochs = view.terms
        epoch = (view.term, view.leader or "")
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

    Raises InjectorError if the command fails.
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
        raise InjectorError(f"mqadmin {arguments[0]} did not end in {MQADMIN_TIMEOUT_S:.0f} s") from None
    text = f"mqadmin {arguments[0]}: {' '.join(output.decode(errors='replace').split())}"
    if process.returncode:
        raise InjectorError(text)
    return text
