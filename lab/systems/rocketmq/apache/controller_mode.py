"""A RocketMQ release in controller mode (5.x): a quorum of controllers, one in each name server, appoints the masters.

A group's master is the replica that reports to be master. Its epoch is the newest one in its own table (the file
epochFileCheckpoint), which every replica copies from its master. The controllers report the in-sync replicas. The logs
are plain commit logs.
"""

import asyncio
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import permutations
from pathlib import Path
from typing import Any, Final

from lab.infrastructure import Hosts
from lab.plan.plan import CONTROLLER, Plan
from lab.plan.topology import CONTROLLER_PORT, Topology
from lab.recording.rundir import RunDir
from lab.systems.rocketmq.apache import controller_port
from lab.systems.rocketmq.apache.property_keys import APPOINTED, translated
from lab.systems.rocketmq.apache.system import RocketMQSystem, delayed_of
from lab.systems.rocketmq.calls import NodeStatus
from lab.systems.rocketmq.description import RELEASE_SLACK_S, failover_s
from lab.systems.rocketmq.node_calls import CLUSTER, READ_TIMEOUT_S
from lab.systems.rocketmq.send_ok import send_ok_guarantee
from lab.systems.rocketmq.setting_values import name_server_settings, values_of
from nemesis.world import InjectorError
from nodes.client.node_admin import read_settings
from nodes.remoting.codes import ResponseCode
from nodes.remoting.command import Command

TRIES: Final = 3  # attempts for a status, if the table of epochs changes meanwhile
PEER_S: Final = 2.0
"""How long the status of a master waits for other nodes. It has to end within `status_s` although a slave or a
controller is paused; otherwise the lab would not see who has replaced a paused master."""
QUORUM: Final = "controllers"  # the name of their DLedger group
MASTER: Final = "SYNC_MASTER"  # the role that ReplicasManager gives to a master, whatever the file says
STORE_BYTES: Final = 64 * 1024 * 1024  # the size of a controller's log file, which contains a few small events
FIXED: Final = "who belongs to a group is what its controllers have registered"
LOG_FILE: Final = "home/logs/rocketmqlogs/broker.log"
_LINE: Final = re.compile(r"Begin to change to (?P<role>master|slave), .*(?:new Epoch:|newMasterEpoch=)(?P<epoch>\d+)")
_SWITCHES: Final = {"master": "elected", "slave": "follows"}


class RocketMQWithControllers(RocketMQSystem):
    """A release of Apache RocketMQ whose masters are appointed by its controllers."""

    status_s: float = 3.0  # the requests are short; check one-leader-per-term counts 5 s without a status as unobserved
    dispatch_s: float = 20.0  # a slave learns only every 5 s how far it may index

    def __init__(self, plan: Plan, topology: Topology, folder: RunDir, hosts: Hosts) -> None:
        super().__init__(plan, topology, folder, hosts)
        self.patience = replace(self.patience, elect_s=failover_s(plan, values_of(plan)) + RELEASE_SLACK_S)
        self._leader: str | None = None  # the name server whose controller was the leader when last asked

    # --- configuration

    def _settings(self, node: str) -> dict[str, str]:
        if self._kind(node) == "namesrv":
            settings = name_server_settings(self.plan_of(node))
            return translated(self.release_on(node), "controller", settings) | {
                "listenPort": self.address(node).rpartition(":")[2],
                "enableControllerInNamesrv": "true",
                "controllerDLegerGroup": QUORUM,
                "controllerDLegerPeers": ";".join(f"{name}-{address}" for name, address in self._quorum().items()),
                "controllerDLegerSelfId": self._id(node),
                "controllerStorePath": str(self._folder.node(node).resolve() / "store"),
                "mappedFileSize": str(STORE_BYTES),
            }
        kept = {key: value for key, value in super()._settings(node).items() if key not in APPOINTED}
        return kept | {
            "brokerRole": "SLAVE",  # until a controller appoints it
            "brokerId": "-1",  # the default is 0, with which a starting broker would report to be master
            "enableControllerMode": "true",
            "controllerAddr": ";".join(self._quorum().values()),
        }

    def _compared_keys(self, node: str) -> set[str]:
        return super()._compared_keys(node) - set(APPOINTED)

    def _id(self, namesrv: str) -> str:
        return f"n{self._topology.namesrvs.index(namesrv)}"

    def _quorum(self) -> dict[str, str]:
        """Return the ids and addresses of the controllers."""
        return {self._id(node): f"{self._hosts.address(node)}:{CONTROLLER_PORT}" for node in self._topology.namesrvs}

    def _ping(self, kind: str) -> Command:
        """Return the request that shows whether a node serves. For brokers it is one with a short answer, because a JVM
        on a busy machine takes seconds to collect its runtime information."""
        return super()._ping(kind) if kind == "namesrv" else controller_port.ask_epochs()

    # --- requests

    async def reported_settings(self, node: str) -> Mapping[str, str]:
        """Of a name server, also return the settings of its controller. Both repeat the keys of their common file that
        they do not have, so the controller's answer counts for all but its port."""
        settings = await super().reported_settings(node)
        if self._kind(node) != "namesrv":
            return settings
        config = await self._ask_controller(node, controller_port.ask_config(), READ_TIMEOUT_S)
        if config is None or config.code != ResponseCode.SUCCESS:
            raise InjectorError(f"the controller in {node} does not report its settings")
        return {**settings, **{key: value for key, value in read_settings(config).items() if key != "listenPort"}}

    async def unlike(self, node: str) -> list[str]:
        """Of a name server, also compare the quorum that its controller knows."""
        differences = await super().unlike(node)
        if self._kind(node) != "namesrv":
            return differences
        quorum = controller_port.read_quorum(await self._ask_controller(node, controller_port.ask_quorum()))
        if quorum is None:
            differences.append(f"the controller in {node} does not answer, so this is not mode {CONTROLLER}")
        elif (known := dict(quorum.addresses)) != self._quorum():
            differences.append(f"the controller in {node} knows the quorum {known}, not {self._quorum()}")
        return differences

    async def _status(self, node: str) -> NodeStatus | None:
        """Return the status from two answers with the same table of epochs; the broker's id is that of the second
        answer.

        A broker that becomes master writes its epoch into the table before it takes the id 0. One that is deposed gives
        up this id before it writes the next epoch. So a broker that has the id 0 between two equal tables is the master
        of their newest epoch. The answers are short, so a busy JVM returns them soon.
        """
        before = await self._epochs(node)
        for _ in range(TRIES):
            after = await self._epochs(node)
            if before is None or after is None:
                return None
            if after.rows == before.rows:
                return await self._build_status(node, after)
            before = after
        return None

    async def _build_status(self, node: str, epochs: controller_port.Epochs) -> NodeStatus:
        master = epochs.broker_id == 0
        store = self._store(node)
        begin = await self._read(store.begin)
        slaves = await self._replicas(node) if master else ()
        acks = [int(slave["ack"]) for slave in slaves if slave["connected"]]
        queues = await self._read(store.queues)
        raw = {
            "role": MASTER if master else "SLAVE",
            "brokerId": epochs.broker_id,
            "epoch": {"number": epochs.newest, "id": ""},
            "epochs": [{"number": number, "id": "", "start": start} for number, start in epochs.rows],
            "min": begin,
            "max": epochs.end,
            "slaveAck": max(acks, default=None),
            "slaves": list(slaves),
            # A slave does not report how much of its log is confirmed.
            "confirm": min([epochs.end, *acks]) if master else begin,
            "copies": send_ok_guarantee(self._plan, values_of(self.plan_of(node)))[0] if master else 1,
            "state": "serving" if epochs.broker_id >= 0 else "fenced",
        }
        return NodeStatus(
            node=node,
            master=master,
            broker_id=epochs.broker_id,
            epoch=(epochs.newest, ""),
            epochs=tuple((number, "", start) for number, start in epochs.rows),
            begin=begin,
            end=epochs.end,
            slave_ack=max(acks, default=None),
            slaves=slaves,
            serving=epochs.broker_id >= 0,
            queues=queues,
            raw=raw,
            delayed=await self._delayed(node, queues),
        )

    async def _delayed(self, node: str, queues: Mapping[str, Mapping[str, int]]) -> int | None:
        """Return how many messages wait in the delay queues; None if these have entries and the broker is silent."""
        if not delayed_of({}, queues):
            return 0
        runtime = await self._runtime(node)
        return None if runtime is None else delayed_of(runtime, queues)

    def elections(self, node: str, start_ns: int, starts: Sequence[int]) -> Iterator[dict[str, Any]]:
        """Read from the broker's log when it became master. The log does not use the run's clock."""
        del start_ns, starts
        group = self._topology.group_of(node)
        return switches_in(self._folder.node(node), node, group.name) if group is not None else iter(())

    async def hand_over(self, leader: str, node: str) -> str:
        """Send CONTROLLER_ELECT_MASTER for this node, which must be in sync; only the leading controller accepts it."""
        group = self._topology.group_of(node)
        epochs = await self._epochs(node)
        if group is None or epochs is None or epochs.broker_id <= 0:
            raise InjectorError(f"{node} does not answer as a slave, so {leader} cannot hand over to it")
        await self._in_sync(group.name)
        if self._leader is None:
            raise InjectorError("no controller answers as the one that leads")
        election_request = controller_port.ask_election(CLUSTER, group.name, epochs.broker_id)
        answer = await self._ask_controller(self._leader, election_request)
        if answer is None:
            raise InjectorError(f"the controller in {self._leader} does not answer")
        if answer.code != ResponseCode.SUCCESS:
            raise InjectorError(f"the controller in {self._leader} does not appoint {node}: {answer.remark}")
        return f"the controller in {self._leader} appointed {node}, which is its id {epochs.broker_id}"

    async def leading_controller(self, namesrvs: Sequence[str]) -> str | None:
        """Return the one of these name servers whose controller says that it leads. If a deposed one still says so,
        too, it is the one that most of them name."""
        answers = await asyncio.gather(*(self._ask_controller(name, controller_port.ask_quorum()) for name in namesrvs))
        named = [quorum.leader if quorum else None for quorum in map(controller_port.read_quorum, answers)]
        claiming = [name for name, leader in zip(namesrvs, named, strict=True) if leader == self._id(name)]
        return max(claiming, key=lambda name: named.count(self._id(name)), default=None)

    async def add_member(self, leader: str, node: str) -> str:
        """Raise InjectorError: brokers register themselves with the controllers."""
        raise InjectorError(f"{leader} cannot add {node}: {FIXED}")

    async def remove_member(self, leader: str, node: str) -> str:
        """Raise InjectorError: the master cannot remove a registered broker."""
        raise InjectorError(f"{leader} cannot remove {node}: {FIXED}")

    # --- inside

    async def _epochs(self, node: str, timeout_s: float | None = None) -> controller_port.Epochs | None:
        return controller_port.read_epochs(await self._call(node, controller_port.ask_epochs(), timeout_s))

    async def _ends(self, node: str) -> tuple[int, int] | None:
        epochs = await self._epochs(node)
        return None if epochs is None else (await self._read(self._store(node).begin), epochs.end)

    async def _in_sync(self, group: str, timeout_s: float | None = None) -> controller_port.InSync | None:
        """Return the in-sync replicas of a group from the leading controller, which is asked first if it is known."""
        sync_request = controller_port.ask_in_sync([group])
        if self._leader is not None:
            answer = await self._ask_controller(self._leader, sync_request, timeout_s)
            in_sync = controller_port.read_in_sync(answer, group)
            if in_sync is not None:
                return in_sync
        names = self._topology.namesrvs
        answers = await asyncio.gather(*(self._ask_controller(name, sync_request, timeout_s) for name in names))
        views = {name: controller_port.read_in_sync(answer, group) for name, answer in zip(names, answers, strict=True)}
        newest = controller_port.newest(views.values())
        self._leader = next((name for name, view in views.items() if view is not None and view == newest), None)
        return newest

    async def _replicas(self, master: str) -> tuple[Mapping[str, Any], ...]:
        """Return the other replicas: the log end of each, and whether the controllers list it as in sync and it has a
        connection to the master."""
        group = self._topology.group_of(master)
        if group is None:
            return ()
        slaves = [node for node in group.nodes if node != master]
        linked = self._linked(master)
        of_slaves = asyncio.gather(*(self._epochs(node, PEER_S) for node in slaves))
        in_sync, epochs = await asyncio.gather(self._in_sync(group.name, PEER_S / 2), of_slaves)  # it may ask twice
        members = frozenset() if in_sync is None else in_sync.members
        answering = [node for node, table in zip(slaves, epochs, strict=True) if table is not None]
        # A slave that has reconnected to the former master stays with it, even after it has learned the new address.
        strays = {
            node: {"stray": (node, other)}
            for node, other in permutations(answering, 2)
            if self._hosts.address(node) not in linked and self._hosts.address(node) in self._linked(other)
        }
        return tuple(
            {
                "id": number,
                "ack": table.end,
                "connected": self._hosts.address(node) in linked and (self.address(node), table.broker_id) in members,
                "dropped": in_sync is not None and (self.address(node), table.broker_id) not in members,
                "peer": self._hosts.address(node),
                **strays.get(node, {}),
            }
            for number, (node, table) in enumerate(zip(slaves, epochs, strict=True), 1)
            if table is not None
        )

    async def _ask_controller(self, namesrv: str, question: Command, timeout_s: float | None = None) -> Command | None:
        return await self._call(namesrv, question, timeout_s, port=CONTROLLER_PORT)


def switches_in(folder: Path, node: str, group: str) -> Iterator[dict[str, Any]]:
    """Yield the election events in one broker's log in ``folder``, in their order: which node became master in which
    epoch.

    The log has only wall-clock times, so the events have none. Source: RocketMQ 5.3.3, class ReplicasManager.
    """
    path = folder / LOG_FILE
    if not path.is_file():
        return
    with path.open(encoding="utf-8", errors="replace") as lines:
        for line in lines:
            match = _LINE.search(line)
            if match is not None:
                event = _SWITCHES[match["role"]]
                yield {"node": node, "group": group, "event": event, "term": int(match["epoch"])}
