"""Apache RocketMQ as a system under test: a release's name servers and brokers run as JVMs on the lab's hosts.

The requests that it has in common with brokerlab's own nodes are in `node_calls`. What RocketMQ does not report is
observed from outside. The log and the queue index are read from the store's files. The end that a slave reports counts
as acknowledged. A replication connection is visible in the kernel's table of the master's host. The lab itself counts
terms, because master/slave groups have none.
"""

import asyncio
import errno
import re
import socket
import struct
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path
from typing import Any, Final

from lab.infrastructure import Hosts, NodeSpec
from lab.plan.plan import DLEDGER, MASTER_SLAVE, Plan
from lab.plan.topology import BROKER_PORT, HA_PORT, NAMESRV_PORT, Topology
from lab.recording.rundir import RunDir
from lab.systems.downloads.class_archives import ClassArchive
from lab.systems.rocketmq import read_back
from lab.systems.rocketmq.apache.jvm_programs import admin_command, compiler_options, java_program
from lab.systems.rocketmq.apache.property_keys import translated
from lab.systems.rocketmq.apache.release import Release, release_of
from lab.systems.rocketmq.apache.store_files import StoreFiles
from lab.systems.rocketmq.apache.typed_topics import TYPED_TOPICS
from lab.systems.rocketmq.calls import Assigned, LogPattern, LogPiece, NodeStatus, queue_of
from lab.systems.rocketmq.node_calls import (
    CLUSTER,
    DELAYED,
    OPEN_TRANSACTIONS,
    READ_TIMEOUT_S,
    RocketMQNodes,
    answer_or_none,
)
from lab.systems.rocketmq.pending import timers_in_wheel, waiting_timers
from lab.systems.rocketmq.send_ok import copies_of
from lab.systems.rocketmq.setting_values import name_server_settings, resolved, settings_of, values_of
from lab.systems.rocketmq.startup import create_used_topics
from nemesis.world import InjectorError, ProofTimeouts
from nodes.client.pull_protocol import pull_request
from nodes.client.queues import MessageQueue
from nodes.client.subscription import Subscription
from nodes.config import write_properties
from nodes.remoting.codes import RequestCode
from nodes.remoting.command import Command, request
from nodes.remoting.frame import encode

INDEX_PIECE: Final = 100_000
ESTABLISHED: Final = "01"
METADATA_POLL_S: Final = 0.5
POLLS_PER_CREATION: Final = 60
"""A slave that copies the topics during a creation may get their new version without the new topic. It then copies
nothing until the version changes, so the topic is created again after this many polls."""
REGISTRATION_EVERY_S: Final = 2.0
PERMISSION: Final = "brokerPermission"
READ_AND_WRITE: Final = "6"
DISPATCH_POLL_S: Final = 0.1
DISPATCH_MOST: Final = 4  # how many times longer a dispatcher gets that makes progress or does not answer
SCHEDULE_TOPIC: Final = "SCHEDULE_TOPIC_XXXX"
HALF_TOPIC: Final = "RMQ_SYS_TRANS_HALF_TOPIC"
HALF_READER: Final = "CID_RMQ_SYS_TRANS"
# JVMs start slowly, and a group may wait up to 8 s without a heartbeat before it votes.
PATIENCE: Final = ProofTimeouts(ask_s=2.0, start_s=120.0, resume_s=30.0, promote_s=120.0, elect_s=40.0)
PING_S: Final = 5.0  # long, because a starting JVM also handles requests whose sender no longer waits
ASK_S: Final = 3.0
STATUS_S: Final = 4.0  # for all requests of a status: checkers count 5 s without a status as unobserved
FIRST_REPORT: Final = re.compile(r"slave\[/([\d.]+):\d+\] request offset")
TYPED_TOPICS_HINT: Final = (
    "slaves of this release fail to copy topics if one has a message type; "
    "set cluster.replicas = 1 or cluster.topic_on_slaves = false"
)
NO_ELECTIONS: Final = "a group of a master and its slaves holds no elections"
READY_S: Final = 240.0  # eight JVMs that start at once on two busy cores


class RocketMQSystem(RocketMQNodes):
    """The adapter for a release of Apache RocketMQ in master/slave mode."""

    name: str = "rocketmq"
    log_patterns: tuple[LogPattern, ...] = (
        LogPattern("jvm-crash", "A fatal error has been detected by the Java Runtime", "violation"),
        LogPattern("out-of-memory", "java.lang.OutOfMemoryError", "violation"),
        LogPattern("exception", "Exception in thread", "note"),
    )
    ready_s: float = READY_S
    patience: ProofTimeouts = PATIENCE
    ask_s: float = ASK_S
    status_s: float = STATUS_S
    # 4.x writes to the file in the lab's logging configuration, 5.x below its home
    log_files: tuple[str, ...] = ("stderr", "*-release.log", "home/logs/rocketmqlogs/*.log")
    dispatch_s: float = 5.0  # if a dispatcher answers but makes no progress for longer, the missing entries are lost

    def __init__(self, plan: Plan, topology: Topology, folder: RunDir, hosts: Hosts) -> None:
        self.release = release_of(plan)
        self.name = f"rocketmq {self.release.name}"
        self._changed_releases: dict[str, Release] = {}
        self._terms = dict.fromkeys((group.name for group in topology.groups), 0)
        self._master_terms = {group.master: 0 for group in topology.groups}  # the term in which each node became master
        self._polls_left: dict[tuple[str, str], int] = {}  # by master and topic, until that is created again
        self._next_registration_s: dict[str, float] = {}
        self._masters = {group.name: group.master for group in topology.groups}
        self._parts: dict[str, tuple[str, tuple[str, str]]] = {}  # boot time of each broker, with its role and id
        self.store_of: Callable[[str], Path] = lambda node: folder.node(node) / "store"
        self._reader = ThreadPoolExecutor(max_workers=1, thread_name_prefix="store-files")
        super().__init__(plan, topology, folder, hosts)

    def admin_command(self) -> Sequence[str]:
        """See `RocketMQNodes`. The server's jars have mqadmin, too."""
        return admin_command(self.release, self._folder.node(self._topology.namesrvs[0]))

    # --- configuration

    def assign(self, node: str, part: Assigned) -> None:
        """Change the node's role; a group that gets another master gets a new term."""
        group = self._topology.group_of(node)
        if group is not None and part.master and self._masters[group.name] != node:
            self._masters[group.name] = node
            self._terms[group.name] += 1
            self._master_terms[node] = self._terms[group.name]
        super().assign(node, part)

    def release_on(self, node: str) -> Release:
        """Return the release with which the node is prepared."""
        return self._changed_releases.get(node, self.release)

    def use(self, node: str, plan: Plan) -> None:
        """Give the node the release and the settings of this plan. Raises SetupError if that release is missing."""
        self._changed_releases[node] = release_of(plan)
        super().use(node, plan)

    def version_of(self, node: str) -> str:
        """Return the number of the node's release, also if the plan names a folder."""
        return self.release_on(node).version

    def prepare(self, node: str) -> NodeSpec:
        """Write the node's property file with its present role; the store is not changed."""
        folder = self._folder.node(node).resolve()
        folder.mkdir(parents=True, exist_ok=True)
        kind = self._kind(node)
        release = self.release_on(node)
        settings = self._settings(node)
        (folder / f"{kind}.conf").write_text(write_properties(settings), encoding="utf-8")
        options = (*compiler_options(release.line, kind, settings), *ClassArchive(release.java, release.lib).options())
        program = java_program(release, kind, folder, options)
        return NodeSpec(
            name=node,
            host=node,
            argv=program.argv,
            port=self._port(node),
            folder=self._folder.node(node),
            ping=encode(self._ping(kind)),
            ping_s=PING_S,
            store=self._folder.node(node) / "store",
            env=program.env,
            cwd=folder,
        )

    def _settings(self, node: str) -> dict[str, str]:
        if self._kind(node) == "namesrv":
            settings = name_server_settings(self.plan_of(node))
            return translated(self.release_on(node), "namesrv", settings) | {"listenPort": str(NAMESRV_PORT)}
        group = self._topology.group_of(node)
        if group is None:
            raise KeyError(node)
        part = self._assigned[node]
        settings = translated(self.release_on(node), "broker", settings_of(self.plan_of(node), master=part.master))
        settings |= {
            "brokerClusterName": CLUSTER,
            "brokerName": group.name,
            "brokerId": str(part.broker_id),
            "brokerRole": part.role,
            "brokerIP1": self._hosts.address(node),
            "brokerIP2": self._hosts.address(node),
            "listenPort": str(BROKER_PORT),
            "namesrvAddr": ";".join(self.name_servers),
            "storePathRootDir": str(self._folder.node(node).resolve() / "store"),
            "storePathCommitLog": str(self._folder.node(node).resolve() / "store" / "commitlog"),
        }
        return settings

    def _kind(self, node: str) -> str:
        return "namesrv" if node in self._topology.namesrvs else "broker"

    def _ping(self, kind: str) -> Command:
        return request(RequestCode.GET_NAMESRV_CONFIG if kind == "namesrv" else RequestCode.GET_BROKER_RUNTIME_INFO)

    # --- requests

    def _creation_line(self, topic: str) -> tuple[str, ...]:
        return "Create new topic by default topic", f"[topicName={topic},"

    def _compared_keys(self, node: str) -> set[str]:
        """Return the declared settings and all keys of the node's file, since a release ignores a value that it cannot
        read."""
        declared = read_back.declared_keys(resolved(self.plan_of(node)), self.role_of(node))
        return {*declared, *self._settings(node)}

    async def reported_version(self, node: str) -> tuple[str, list[str]]:
        """Return the version in a broker's runtime information. A name server tells none."""
        if self._kind(node) == "namesrv":
            return "", []
        if (runtime := await self._runtime(node)) is None:
            raise InjectorError(f"{node} does not report its version")
        version = runtime.get("brokerVersionDesc", "").removeprefix("V").replace("_", ".")
        is_meant = version.partition(".SNAPSHOT")[0] == self.version_of(node).partition("-")[0]
        return version, [] if is_meant else [f"{node} reports the version {version}, not {self.version_of(node)}"]

    async def visit(self, node: str) -> None:
        """Do nothing: memory that a release leaks for closed connections is no finding, and its JVMs are busy."""

    async def status(self, node: str) -> NodeStatus | None:
        """Return the broker's status; None if it does not answer in time, or if its files are removed meanwhile."""
        try:
            async with asyncio.timeout(self.status_s):
                status = await self._status(node)
                return status and replace(status, disk_used=await self._read(self._store(node).disk_used))
        except TimeoutError, FileNotFoundError:
            return None

    async def _status(self, node: str) -> NodeStatus | None:
        """Take the role from GET_BROKER_CONFIG, the log ends from the runtime information, and the slaves from their
        own answers."""
        runtime = await self._runtime(node)
        part = None if runtime is None else await self._role_and_id(node, runtime.get("bootTimestamp", ""))
        group = self._topology.group_of(node)
        if part is None or runtime is None or group is None:
            return None
        role, broker_id = part
        master = role in ("SYNC_MASTER", "ASYNC_MASTER")
        slaves = await self._slaves(node) if master else ()
        acks = [int(slave["ack"]) for slave in slaves if slave["connected"]]
        copies = copies_of(values_of(self.plan_of(node)) | {"brokerRole": role}) if master else 1
        # A master that was replaced but still runs keeps its own, older term.
        term = (self._master_terms.get(node, 0) if master else self._terms[group.name], "")
        begin, end = ends_of(runtime)
        if slaves and not end and self.release_on(node).line == 4:  # with an empty log all slaves seem caught up
            reporting = await self._read(reporting_slaves, self._folder.node(node) / "broker-release.log")
            slaves = tuple({**slave, "compared": slave["peer"] in reporting} for slave in slaves)
        queues = await self._read(self._store(node).queues)
        raw = {
            "role": role,
            "brokerId": broker_id,
            "epoch": {"number": term[0], "id": ""},
            "epochs": [],
            "min": begin,
            "max": end,
            "slaveAck": max(acks, default=None),
            "slaves": list(slaves),
            "confirm": end if copies == 1 else min(end, max(acks, default=begin)),
            "copies": copies,
            "state": "serving",
        }
        return NodeStatus(
            node=node,
            master=master,
            broker_id=int(broker_id or "-1"),
            epoch=term,
            epochs=(),
            begin=begin,
            end=end,
            slave_ack=max(acks, default=None),
            slaves=slaves,
            serving=True,
            queues=queues,
            raw=raw,
            delayed=delayed_of(runtime, queues),
        )

    async def create_topic(self, node: str, topic: str, queues: int) -> str:
        """Create the topic on a master. For the load's topic, also wait until each slave answers that it has the
        topic. Slaves and DLedger's followers copy topics and groups only at a timer, so they are given them."""
        may_have_lost_it = self._plan.cluster.has_ephemeral_stores
        if not self._polls_left.get((node, topic)) or (may_have_lost_it and not await self._knows(node, topic)):
            refusal = await super().create_topic(node, topic, queues)
            if refusal:
                return refusal
            self._polls_left[node, topic] = POLLS_PER_CREATION
        group = self._topology.group_of(node)
        if group is None or not self._plan.cluster.topic_on_slaves or topic != self._plan.load.topic:
            return ""
        other_nodes = [other for other in group.nodes if other != node]  # any member may be the master
        without_topic = [slave for slave in other_nodes if not await self._knows(slave, topic)]
        cluster = self._plan.cluster
        is_known_defect = cluster.topic_types and self.release.version in TYPED_TOPICS.affects
        needs_unused_topics = cluster.more_topics and not self._plan.awaits_service  # those come only by copying
        if cluster.mode in (MASTER_SLAVE, DLEDGER) and not is_known_defect and not needs_unused_topics:
            for slave in without_topic:  # one that refuses copies everything by itself
                await create_used_topics(self._plan, slave, super().create_topic, self.create_group)
        if without_topic:
            self._polls_left[node, topic] -= 1
            await asyncio.sleep(METADATA_POLL_S)
        hint = f" ({TYPED_TOPICS_HINT})" if is_known_defect else ""
        return f"{', '.join(without_topic)} did not copy the topic from the master yet{hint}" if without_topic else ""

    async def hasten_registration(self, node: str) -> None:
        """Set a broker's permission to its present value, after which it registers.

        A broker skips its first registration if it has not connected to a name server yet. The next ones come after 10
        and 40 s, and a slave learns its master's address only from one that follows the master's.
        """
        now_s = asyncio.get_running_loop().time()
        if self._plan.cluster.mode != MASTER_SLAVE or now_s < self._next_registration_s.get(node, 0.0):
            return
        self._next_registration_s[node] = now_s + REGISTRATION_EVERY_S
        permission = {PERMISSION: self._settings(node).get(PERMISSION, READ_AND_WRITE)}
        await self._call(node, request(RequestCode.UPDATE_BROKER_CONFIG, body=write_properties(permission).encode()))
        self.prepare(node)  # the broker has replaced its file by one with all its settings

    async def warm_up(self, leader: str, group: str) -> None:
        """Pull once for the load's consumers, whose group the broker then creates. On a busy CPU a new JVM needs
        seconds for that, which the run would count as a stall of the consumers."""
        load = self._plan.load
        if self._plan.awaits_service and load.consumes and not load.pops:
            queue = MessageQueue(load.topic, group, 0)
            pull = pull_request(queue, load.group, 0, 1, Subscription(load.topic), with_subscription=True)
            await self._call(leader, pull, READ_TIMEOUT_S)
            await self.committed(leader, load.group, load.topic, 0)

    async def held_back(self, master: NodeStatus) -> list[str]:
        """Count delayed messages, open transactions and timers. A broker reads its queue of half messages in order and
        appends the open ones again, so all transactions have ended when it has read up to the end."""
        node = master.node
        if master.delayed is None:
            return [f"{node} does not report its delayed messages"]
        reasons = [DELAYED.format(count=master.delayed)] if master.delayed else []
        if half_end := master.queues.get(f"{HALF_TOPIC}@0", {}).get("max", 0):
            unread = half_end - (await self.committed(node, HALF_READER, HALF_TOPIC, 0) or 0)
            reasons += [OPEN_TRANSACTIONS.format(count=f"up to {unread}", node=node)] if unread > 0 else []
        if self.release_on(node).line == 4:
            return reasons
        runtime = await self._runtime(node)
        answer = await self._call(node, request(RequestCode.GET_TIMER_METRICS))
        if runtime is None or answer is None:
            return [*reasons, f"{node} does not report its timers"]
        if waiting := timers_in_wheel(runtime) if self._plan.load.sets_timers else waiting_timers(runtime, answer):
            reasons.append(DELAYED.format(count=waiting))
        return reasons

    async def change_role(self, node: str, part: Assigned) -> str:
        """Set the role and the id of a running broker, as `mqadmin updateBrokerConfig` does. Raises InjectorError.

        Its permission is set to the present value, after which it registers at once.
        """
        permission = self._settings(node).get(PERMISSION, READ_AND_WRITE)
        role = {"brokerId": str(part.broker_id), "brokerRole": part.role}
        await self.change_settings(node, role | {PERMISSION: permission})
        self._parts.pop(node, None)
        self.prepare(node)  # the broker has replaced its file by one with all its settings
        return f"set brokerId={part.broker_id} and brokerRole={part.role} on {node} without a restart"

    async def add_member(self, leader: str, node: str) -> str:
        """Raise InjectorError: a master and its slaves have no membership."""
        raise InjectorError(f"{leader} cannot add {node}: {NO_ELECTIONS}")

    async def remove_member(self, leader: str, node: str) -> str:
        """Raise InjectorError: a master and its slaves have no membership."""
        raise InjectorError(f"{leader} cannot remove {node}: {NO_ELECTIONS}")

    async def hand_over(self, leader: str, node: str) -> str:
        """Raise InjectorError: only an operator's promotion replaces a master."""
        raise InjectorError(f"{leader} cannot hand over to {node}: {NO_ELECTIONS}")

    def elections(self, node: str, start_ns: int, starts: Sequence[int]) -> Iterator[dict[str, Any]]:
        """Return no events, since a master is not elected."""
        return iter(())

    async def read_log(self, node: str, offset: int) -> LogPiece | None:
        """Read the log from the broker's files, up to the end that the broker reports."""
        ends = await self._ends(node)
        return None if ends is None else await self._unless_gone(self._store(node).read_log, offset, ends[1])

    async def indexed(self, status: NodeStatus) -> Collection[tuple[str, int]] | None:
        """Return the queues, as soon as the dispatcher that writes them has reached the end of the log, or stopped
        before it.

        The dispatcher reports its lag behind the offset up to which it may dispatch. That is not always the end of the
        log: a slave in controller mode may dispatch only what it knows to be confirmed, and 5.3 with SYNC_FLUSH only
        what is synced. So the queues themselves must point to the end, too. Return None if the dispatcher does not
        report its lag or still makes progress at the deadline. It may lack CPU time, so it is unknown which
        entries are lost.
        """
        clock = asyncio.get_running_loop().time
        node = status.node
        goal = self._indexed_goal(status)
        started = clock()
        last_progress = None
        progress_at = started
        reached_end = False
        while True:
            runtime = await self._runtime(node)
            if runtime is None:
                last_progress = None
            else:
                behind = int(runtime.get("dispatchBehindBytes", "0"))
                end = await self._unless_gone(self._store(node).indexed_end, status.end) or 0
                reached_end = end >= goal
                if reached_end and behind <= 0:
                    break
                if last_progress != (behind, end):
                    last_progress = (behind, end)
                    progress_at = clock()
                elif clock() - progress_at >= self.dispatch_s:
                    break
            if clock() - started >= DISPATCH_MOST * self.dispatch_s:
                if reached_end:
                    break
                return None
            await asyncio.sleep(DISPATCH_POLL_S)
        queues = await self._unless_gone(self._store(node).queues)
        return None if queues is None else sorted({queue_of(key) for key in (*status.queues, *queues)})

    async def read_index(self, node: str, topic: str, queue_id: int, offset: int) -> tuple[bytes, int, int] | None:
        """Read the index from the broker's files."""
        return await self._unless_gone(self._store(node).read_index, topic, queue_id, offset, INDEX_PIECE)

    async def close(self) -> None:
        """Close the side channel, and cancel outstanding reads of files."""
        self._reader.shutdown(wait=False, cancel_futures=True)
        await super().close()

    # --- inside

    def _indexed_goal(self, status: NodeStatus) -> int:
        """Return the log offset up to which the queues of this replica must point."""
        return status.end

    async def _read[**P, T](self, function: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> T:
        """Read files in a separate thread, so that the event loop can poll other nodes meanwhile.

        One thread does all reads, so that no files are read twice at the same time; a cancelled read is completed
        there. The files on a disk that fails, or whose power is being cut, raise FileNotFoundError. Closing a file
        reports a failed write-back of the broker's pages, so a reader also gets the errors of writes.
        """
        try:
            return await asyncio.wrap_future(self._reader.submit(function, *args, **kwargs))
        except OSError as error:
            if error.errno not in (errno.EIO, errno.ENOSPC, errno.EROFS, errno.ENOTCONN):
                raise
            raise FileNotFoundError(errno.ENOENT, "the disk does not answer", error.filename) from error

    async def _unless_gone[**P, T](self, function: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> T | None:
        """Read files; return None if they are removed meanwhile by a fault that destroys the node."""
        try:
            return await self._read(function, *args, **kwargs)
        except FileNotFoundError:
            return None

    def _store(self, node: str) -> StoreFiles:
        return StoreFiles(self.store_of(node))

    async def _knows(self, node: str, topic: str) -> bool:
        return await answer_or_none(self._admin().topic_stats_at(node, topic)) is not None

    async def _role_and_id(self, node: str, boot: str) -> tuple[str, str] | None:
        """Return the broker's role and id. They are requested only once for each start, because only `change_role`
        changes them while it runs, and the long answer with its configuration would occupy a busy JVM."""
        known_boot, role_and_id = self._parts.get(node, ("", ("", "")))
        if boot and known_boot == boot:
            return role_and_id
        effective = await self._effective(node)
        if effective is None:
            return None
        role_and_id = (effective.get("brokerRole", ""), effective.get("brokerId", ""))
        self._parts[node] = (boot, role_and_id)
        return role_and_id

    async def _effective(self, node: str) -> dict[str, str] | None:
        return await answer_or_none(self._admin(READ_TIMEOUT_S).broker_config(node))

    async def _ends(self, node: str) -> tuple[int, int] | None:
        """Return begin and end of the commit log, as the broker reports them."""
        runtime = await self._runtime(node)
        return None if runtime is None else ends_of(runtime)

    async def _runtime(self, node: str) -> dict[str, str] | None:
        return await answer_or_none(self._admin().broker_runtime(node))

    async def _slaves(self, master: str) -> tuple[Mapping[str, Any], ...]:
        """Return the slaves of a master's group: which of them are connected to it, and the log end of each."""
        group = self._topology.group_of(master)
        if group is None:
            return ()
        slaves = [n for n in (*group.nodes, *group.spares) if n != master and not self._assigned[n].master]
        linked = self._linked(master)
        ends = await asyncio.gather(*(self._ends(node) for node in slaves))
        return tuple(
            {
                "id": self._assigned[node].broker_id,
                "ack": end[1],
                "connected": self._hosts.address(node) in linked,
                "peer": self._hosts.address(node),
            }
            for node, end in zip(slaves, ends, strict=True)
            if end is not None
        )

    def _linked(self, master: str) -> set[str]:
        """Return the addresses with an established connection to the master's replication port, from the kernel's table
        of its host."""
        with self._hosts.run_inside(master):
            lines = []
            for table in ("tcp", "tcp6"):
                try:
                    with open(f"/proc/thread-self/net/{table}", encoding="ascii") as rows:
                        lines += rows.readlines()[1:]
                except OSError:
                    continue
        addresses = set()
        for line in lines:
            _, local, remote, state = line.split()[:4]
            if state == ESTABLISHED and int(local.rpartition(":")[2], 16) == HA_PORT:
                addresses.add(address_of(remote.rpartition(":")[0]))
        return addresses


def reporting_slaves(log: Path) -> set[str]:
    """Return the addresses of the slaves that have told their log end, from the log file of a master of 4.x.

    A slave does so five seconds after it has connected. Until then it gets nothing, and a SYNC_MASTER answers no send.
    """
    with log.open(encoding="utf-8", errors="replace") as lines:
        return {match[1] for line in lines if (match := FIRST_REPORT.search(line))}


def address_of(text: str) -> str:
    """Return an IPv4 address from the kernel's table of connections, which may contain it as a mapped IPv6 address."""
    return socket.inet_ntoa(struct.pack("=I", int(text[-8:], 16)))


def ends_of(runtime: Mapping[str, str]) -> tuple[int, int]:
    """Return begin and end of the commit log from a broker's runtime information."""
    return max(0, int(runtime["commitLogMinOffset"])), int(runtime["commitLogMaxOffset"])


def delayed_of(runtime: Mapping[str, str], queues: Mapping[str, Mapping[str, int]]) -> int:
    """Return the number of delayed messages that were not delivered to their own topic yet.

    A delay level that has delivered nothing so far is missing in the runtime information (RocketMQ class
    ScheduleMessageService, `scheduleMessageOffset_LEVEL`: next to deliver, end), so the ends are taken from the queues.
    """
    waiting = 0
    for name, bounds in queues.items():
        topic, _, queue_id = name.rpartition("@")
        if topic == SCHEDULE_TOPIC:
            delivered = runtime.get(f"scheduleMessageOffset_{int(queue_id) + 1}", "0").partition(",")[0]
            waiting += max(0, bounds["max"] - int(delivered))
    return waiting
