"""Wraps a broker's Python adapter (system file) in `contract.System`, the interface that a test run uses."""

import asyncio
import contextlib
import time
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any, Final

import msgspec

from checkers.declarations.claims import Claims
from checkers.facts.faults.crashes import Missing
from checkers.node_logs.reading import LIBRARY_LOG
from checkers.text.formatting import plural
from lab.errors import PlanError, SetupError
from lab.hosts.networking.port_probe import probe_port
from lab.infrastructure import Hosts, NodeSpec
from lab.load.workloads.clients import ClientsFactory
from lab.load.workloads.outcomes import Guarantee
from lab.load.workloads.transactions import input_topic
from lab.load.workloads.values import value_in
from lab.plan.load_routes import routes_of
from lab.plan.plan import SHIPPED_SYSTEMS, Plan
from lab.plan.planfile import without_consumers
from lab.plan.schedules.threads import threads_of
from lab.plan.system_names import untested_text
from lab.plan.topology import Group, Queue, Topology, disk_of, partition_name
from lab.recording.rundir import RunDir
from lab.systems.downloads.downloading import OWN_VERSION
from lab.systems.interface.contract import (
    Abilities,
    Declaration,
    Holdings,
    NodeRole,
    ReplicaDump,
    RunningCluster,
    Startup,
    StoredMessage,
    TopicIncompleteError,
    TopicUnreadError,
    View,
    Views,
)
from lab.systems.interface.dump_files import write_messages
from lab.systems.system_files.api import NeverComplete, Node, NoSuchTopic, NotStored, Status, Stored
from lab.systems.system_files.application_topics import FileEmptying, FilePrograms, FileSending
from lab.systems.system_files.calls.file_calls import FileCalls
from lab.systems.system_files.changes import FileChanges
from lab.systems.system_files.claims import claims_of, stall_s
from lab.systems.system_files.description import description
from lab.systems.system_files.extents import FileExtents
from lab.systems.system_files.load_clients.clients import ANY_NODE, JOIN_S, FileClients
from lab.systems.system_files.load_clients.connection import CLOSE_S, CONNECT_S, Connection, Entry, checked_entries
from lab.systems.system_files.load_clients.consumers import Member
from lab.systems.system_files.load_clients.group_progress import progress_of_groups
from lab.systems.system_files.load_clients.library_log import LibraryLog
from lab.systems.system_files.load_clients.transactional_clients import OPEN_S, TransactionalClients
from lab.systems.system_files.load_clients.transactors import write_inputs
from lab.systems.system_files.node_calls import NodeCalls
from lab.systems.system_files.pending import FilePending
from lab.systems.system_files.plan_checks import fault_refusal
from lab.systems.system_files.present_brokers import note_membership, present_brokers
from lab.systems.system_files.programs import node_spec, program_of, refused_faults
from lab.systems.system_files.status_probe import StatusProbe
from lab.systems.system_files.system_file import CallFailedError, system_file_of
from lab.systems.system_files.topic_changes import FileTopicChanges
from lab.systems.system_files.whole_numbers import with_plain_numbers
from nemesis.world import InjectorError, PortState, ProofTimeouts

READ_TRIES: Final = 5
STATUS_S: Final = 3.0
ADMIN_S: Final = 20.0
REPLICA_S: Final = 120.0
"""The least time for replica(). It shows no progress, so after a longer run it gets as long as that has taken."""
POLL_S: Final = 0.2
STANDSTILL_S: Final = 5.0
"""A replica that has got no further message for so long is dumped as it is, once the time for a recovery is over."""
NO_LEADER_S: Final = 5.0
"""A system without elections has no leader if none of its nodes has named one for so long after the start."""


class SystemOfFile:
    """Implements `contract.System`. The constructor raises PlanError for a mistake in the file."""

    def __init__(self, plan: Plan, topology: Topology, folder: RunDir, hosts: Hosts) -> None:
        self._plan = plan
        self._topology = topology
        self._hosts = hosts
        self.file = file = system_file_of(plan)
        self.promise = file.promise(plan)
        self.store_of: Callable[[str], Path] = lambda node: folder.node(node) / "store"
        self.failures: dict[str, CallFailedError] = {}
        """Why the last call about each node failed, if it did."""
        self._calls = NodeCalls(file, plan, folder, hosts)
        self._status_probe = StatusProbe(self._call, hosts, plan.load.topic)
        self._specs: dict[str, NodeSpec] = {}
        self._partitions = {group.name: group.partition for group in topology.groups}
        self._further_topics = routes_of(plan.load).topic_names[1:]
        self._partition_counts: dict[str, int] = {}  # of each topic, the most that status() has told
        self._version = plan.cluster.version
        self._has_named_leader = False
        self._created_s = time.monotonic()
        self._waited_s = 0.0  # for replicas that lacked their sentinel, all together
        self._is_leaderless = not file.has_leaders
        self.declaration = self._declaration()
        programs = FilePrograms(file, plan, self._call, self.brokers)
        changes = FileChanges(file, topology, self._calls, self._call, self._version_of)
        self._topic_changes = FileTopicChanges(file, self._call)
        groups = FilePending(file, len(topology.brokers), self.connection, self._group_name)
        self.abilities = Abilities(
            topic_changes=self._topic_changes if file.has("alter_topic") else None,
            replicas=self if file.has("replica") and not self.promise.why_no_replica else None,
            promotion=self if file.has("promote") else None,
            membership=self,
            note_member=lambda node, is_member: note_membership(self._calls.node(node), is_member=is_member),
            changes=changes,
            features=changes if file.has("features") and file.has("finalize") else None,
            step_down=changes.step_down if file.has("step_down") else None,
            coordinates=self._coordinates if file.has("coordinates") and plan.load.consumes else None,
            checkpoint=self._checkpoint if file.has("begin_checkpoint") else None,
            holdings=self._holdings,
            extents=FileExtents(topology.queues, self.connection).read,
            consumer_groups=progress_of_groups(plan, topology, self.promise.redelivery_s, folder.journals),
            consuming_removes=self.promise.consuming_removes,
            has_topic_kinds=file.declared.topic_kind is not None,
            read_topic=self._read_topic,
            describe_topics=programs.describe_topics if file.has("topics") else None,
            pending=groups.pending if file.has("pending") else None,
            end_sessions=groups.end_sessions if file.has("end_sessions") else None,
            guide=programs.guide,
            habits=programs.habits if file.has("habits") else None,
            sending=FileSending(self.connection, self._group_name),
            # A power cut could undo a deletion that is not synced, and bring back the messages of an earlier test.
            emptying=FileEmptying(self._call) if file.has("delete_topics") and disk_of(plan) == "folder" else None,
            changed_settings=changes.changed_settings if file.has("read_settings") else None,
            odd_settings=changes.odd_settings if file.has("read_settings") else None,
        )
        self.workload_calls: FileCalls | None = None
        if (workload := file.workload(plan)) is not None:
            enter = partial(hosts.enter, topology.clients[0])
            self.workload_calls = FileCalls(workload, file, plan, self._brokers_and_spares, enter)
            self.abilities = replace(self.abilities, calls=self.workload_calls, replicas=None, extents=None)
        self._library_log = LibraryLog(folder.path / LIBRARY_LOG, file.masked)

    @property
    def has_leaders(self) -> bool:
        """See `System`."""
        return not self._is_leaderless

    def brokers(self) -> tuple[Node, ...]:
        """Return the brokers that belong to the cluster now, as the file gets them."""
        return present_brokers(self._brokers_and_spares())

    def _brokers_and_spares(self) -> list[Node]:
        return [self._calls.node(name) for name in (*self._topology.brokers, *self._topology.spares)]

    def connection(self, first: int = 0) -> Connection:
        """Return a new client on a client host, which tries the broker with the number ``first`` first. The caller has
        to close it."""
        return Connection(self.file, self.brokers(), first, lambda: self._hosts.enter(self._topology.clients[0]))

    def member(self, name: str) -> Member:
        """Return a new member of the load's consumer group on a client host. The caller has to close it."""
        enter = partial(self._hosts.enter, self._topology.clients[0])
        return Member(self.file, self.brokers(), 0, self._plan.load, name, enter)

    def prepare(self, node: str) -> NodeSpec:
        """Have the file write the node's configuration; return how to run the node."""
        if node in self._specs and self._specs[node].uid:  # the file would write through links of that user
            return self._specs[node]
        given = self._calls.node(node)
        spec = node_spec(given, program_of(self.file, given), self.file.message_files)
        if not spec.ping and spec.container is None:
            spec = replace(spec, answers=partial(self._status_probe.answers, spec), ping_s=STATUS_S)
        self._specs[node] = spec
        return spec

    async def set_up(self, startup: Startup) -> None:
        """Create the load's topic through the first broker, and wait until its replicas agree."""
        load = self._plan.load
        first = self._topology.brokers[0]
        for topic in routes_of(load).topic_names:
            while refusal := await self.create_topic(first, topic, load.queues):
                await startup.wait(f"the topic {topic} was not accepted: {refusal}")
        if self.file.election_s is None and not self.file.has("promote"):
            await self._find_whether_a_node_leads(startup)
        await startup.until_ready()
        if load.traits.processes_inputs:
            await self._write_inputs(startup)
        if self.file.has("version") and not OWN_VERSION.search(self._version):  # a server omits the checksum
            with contextlib.suppress(CallFailedError):  # the plan's version stays
                self._version = str(await self._call(first, "version", ADMIN_S))
        if load.sends_messages and (untested := self._untested_text()):
            await self._try_final_read(untested)

    def _untested_text(self) -> str:
        return untested_text(self._plan.cluster.system, self._version)

    async def _try_final_read(self, untested: str) -> None:
        """Raise SetupError if the server refuses the call with which the final read begins, so that no load is spent on
        a run that cannot be judged."""
        for tries_left in reversed(range(READ_TRIES)):
            connection = self.connection()
            try:
                await connection.ends(self._plan.load.topic)
                return
            except CallFailedError as failure:
                if not tries_left:
                    raise SetupError(f"the topic cannot be read: {failure}. {untested}") from None
            finally:
                await connection.close()
            await asyncio.sleep(self.declaration.poll_s)

    def obstacles(self) -> list[str]:
        """Return why the last calls failed. Raises PlanError if one shows a mistake in the file."""
        if mistake := next((failure for failure in self.failures.values() if failure.is_mistake), None):
            raise PlanError(str(mistake))
        return [str(failure) for failure in self.failures.values()]

    async def create_topic(self, node: str, topic: str, queues: int) -> str:
        """See `System`."""
        try:
            await self._calls.create(node, self.store_of(node), ADMIN_S, topic, queues)
        except CallFailedError as failure:
            self.failures[node] = failure
            return str(failure)
        self.failures.pop(node, None)
        return ""

    async def observe(self, node: str, topic: str) -> Views | None:
        """Call status() for a broker, and ask the port of any other node. The load's first topic stands for all."""
        try:
            if (role := self._topology.role_of(node)) != self._topology.broker_role:
                return await self._other_views(node, role)
            views = await self._broker_views(node, topic)
            if self._topology.hosted_role and await self._leads_hosted_role(node):
                views = {name: replace(view, leads_hosted_role=True) for name, view in views.items()}
        except CallFailedError as failure:
            self.failures[node] = failure
            return None
        self.failures.pop(node, None)
        if topic == self._plan.load.topic:
            for further_topic in self._further_topics:
                views = {**views, **await self._further_views(node, further_topic)}
        return views

    async def _further_views(self, node: str, topic: str) -> Views:
        """Return what a broker says about each partition of a further topic of the load; nothing without an answer."""
        try:
            views = await self._broker_views(node, topic)
        except CallFailedError as failure:
            self.failures[node] = failure
            return {}
        names = [group.name for group in self._topology.groups if group.further_topic == topic]
        return dict(zip(names, views.values(), strict=False))

    def guarantees(self, copies_at_most: Mapping[str, int]) -> dict[str, Guarantee]:
        """See `System`. The clients do not tell which node answered."""
        return {ANY_NODE: Guarantee(min([self.promise.copies, *copies_at_most.values()]), self.promise.synced)}

    def claims(self, replicas: Mapping[str, Sequence[str]]) -> Claims:
        """See `System`."""
        largest = max(map(len, replicas.values()))
        refused = self.declaration.refused_faults
        claims = claims_of(self.file, self._plan, refused, replicas=largest, has_leaders=self.has_leaders)
        return msgspec.structs.replace(claims, caveats=[*claims.caveats, *filter(None, [self._untested_text()])])

    def description(self, replicas: Mapping[str, Sequence[str]]) -> dict[str, Any]:
        """See `System`."""
        fields = description(self.file, self._plan, self._topology, replicas, self.claims(replicas))
        return fields | {"system": f"{self._title()} {self._version}".strip()}

    def clients(self, say: Callable[[str], None]) -> ClientsFactory:
        """See `System`."""
        if self.workload_calls is not None:
            return self.workload_calls.clients()
        make = partial(FileClients, file=self.file, nodes=self._brokers_and_spares(), partitions=self._partitions)
        if self._plan.load.traits.in_transactions:
            threads = threads_of(self._plan, self._topology)
            transactional = partial(TransactionalClients, all_threads=threads, **make.keywords)
            return ClientsFactory(transactional, CONNECT_S + CLOSE_S + OPEN_S)
        return ClientsFactory(make, CONNECT_S + CLOSE_S, JOIN_S if self._plan.load.consumes else 0.0)

    def environment(self) -> dict[str, str]:
        """Return the addresses of the brokers as BROKERS, and those of each other role under its plural."""
        roles = {"broker": [node.name for node in self.brokers()], **self._topology.others}
        return {
            plural(role).upper().replace("-", "_"): ",".join(
                f"{self._hosts.address(node)}:{self._specs[node].port}" for node in nodes
            )
            for role, nodes in roles.items()
        }

    async def close(self) -> None:
        """End the polls' threads and the log of client libraries. Calls that hang end when the nodes do."""
        self._calls.close()
        self._library_log.close()

    # --- abilities

    async def replica(self, node: str, partition: int = 0, topic: str = "") -> list[Entry]:
        """Return what this node itself holds of a topic, by default of the load's first. Raises CallFailedError."""
        arguments = (topic or self._plan.load.topic, *self.file.partition_argument(partition))
        entries = await self._call(node, "replica", max(REPLICA_S, time.monotonic() - self._created_s), *arguments)
        return checked_entries(self.file, getattr(self.file.system, "replica"), entries)  # noqa: B009 - it is optional

    async def dump(self, group: Group, view: View, sentinels: Collection[str], path: Path) -> ReplicaDump:
        """Read a replica until it has the sentinel or the time for a recovery is over, and write what it holds."""
        loop = asyncio.get_running_loop()
        problem = ""
        entries: list[Entry] = []
        began = grown = loop.time()
        deadline = began + self.declaration.recover_s
        try:
            while True:
                count = len(entries)
                entries = await self.replica(view.node, group.partition, group.further_topic)
                grown = loop.time() if len(entries) > count else grown
                if set(sentinels) <= {value_in(body) for _, body in entries}:
                    break
                if loop.time() >= min(deadline, max(grown + STANDSTILL_S, deadline - self._waited_s)):
                    self._waited_s += loop.time() - began
                    problem = "it was still copying" if loop.time() < grown + STANDSTILL_S else ""
                    break
                await asyncio.sleep(POLL_S)
        except CallFailedError as failure:
            entries = []
            problem = str(failure)
        queue = str(Queue(group.further_topic or self._plan.load.topic, group.name, 0))
        return await asyncio.to_thread(write_messages, entries, queue, self._plan.load.message_bytes, path, problem)

    async def promote(self, cluster: RunningCluster, node: str, changed: Callable[[], None]) -> str:
        """See `Promotion`."""
        await self._change(node, "promote")
        return f"asked {node} to become the {self.file.words.leader}"

    async def demote_replaced(self, cluster: RunningCluster, leaders: Collection[str]) -> list[str]:
        """Do nothing: the file's program decides at its start whether a node follows another one."""
        return []

    def is_appointed(self, node: str) -> bool:
        """Return False: the file does not tell."""
        return False

    async def add_member(self, leader: str, node: str) -> str:
        """See `Membership`."""
        await self._change(leader, "add_member", self._calls.node(node))
        return f"asked {leader} to add {node}"

    async def remove_member(self, leader: str, node: str) -> str:
        """See `Membership`."""
        await self._change(leader, "remove_member", self._calls.node(node))
        return f"asked {leader} to remove {node}"

    async def hand_over(self, leader: str, node: str) -> str:
        """See `Membership`."""
        await self._change(leader, "hand_over", self._calls.node(node))
        return f"asked {leader} to hand over to {node}"

    async def _coordinates(self, node: str) -> bool:
        try:
            return await self._call(node, "coordinates", STATUS_S, self._plan.load.topic, self._plan.load.group) is True
        except CallFailedError:
            return False

    async def _holdings(self, node: str, topic: str) -> Holdings | None:
        if not (views := await self.observe(node, topic)):
            return None
        views = {group.name: views[group.name] for group in self._topology.aimed_groups if group.name in views}
        counts = [view.consumer_groups for view in views.values() if view.consumer_groups is not None]
        has_group = any(counts) if counts and self._plan.load.consumes else None
        return Holdings(has_topic=not any(view.lacks_topic for view in views.values()), has_group=has_group)

    async def _checkpoint(self, node: str) -> str:
        try:
            return str(await self._call(node, "begin_checkpoint", STATUS_S) or "")
        except CallFailedError as failure:
            raise InjectorError(str(failure)) from None

    async def _read_topic(self, topic: str, known: Sequence[StoredMessage]) -> list[StoredMessage]:
        """Read with the client's stored(), or else each partition between its ends. Any broker may be down, so each is
        tried first once."""
        last = (Stored(one.body, one.keys, self._partition_number(one.group), one.position) for one in known)
        starts = {one.partition: one for one in last}
        reasons = []
        for first in range(len(self.brokers())):
            connection = self.connection(first)
            try:
                if (messages := await connection.stored(topic, starts)) is None:
                    messages = [
                        Stored(body, (), partition, position)
                        for partition in range(await self._partition_count(topic))
                        for position, body in await connection.read_all(topic, partition, starts.get(partition))
                    ]
            except NeverComplete as error:
                raise TopicIncompleteError(str(error), self._with_groups(error.found)) from None
            except CallFailedError as failure:
                if failure.is_final:
                    raise TopicIncompleteError(str(failure)) from None
                reasons.append(str(failure))
            else:
                return self._with_groups(messages)
            finally:
                await connection.close()
        raise TopicUnreadError("; ".join(dict.fromkeys(reasons)))

    def _with_groups(self, messages: Sequence[Stored]) -> list[StoredMessage]:
        return [
            StoredMessage(
                self._group_name(one.partition),
                with_plain_numbers(one.position),
                one.body,
                tuple(map(str, one.keys)),
                {"deduplication_id": str(one.deduplication_id)} if one.deduplication_id else {},
            )
            for one in messages
        ]

    async def _partition_count(self, topic: str) -> int:
        """Ask all brokers how many partitions a topic has. Raises CallFailedError if none has ever told."""
        if not self.file.is_partitioned:
            return 1
        await asyncio.gather(*(self.observe(node.name, topic) for node in self.brokers()))
        if topic not in self._partition_counts:
            raise CallFailedError(f"no broker tells how many partitions {topic} has", is_mistake=False)
        return self._partition_counts[topic]

    # --- inside

    def _version_of(self, node: str) -> str:
        return self.file.version_name(node, self._calls.plan_of(node).cluster.version) or self._version

    def _title(self) -> str:
        system = self._plan.cluster.system
        return self.file.title or (system if system in SHIPPED_SYSTEMS else self.file.name)

    def _declaration(self) -> Declaration:
        file = self.file
        usual = ProofTimeouts()
        election_s = file.election_s or 0.0
        refused = refused_faults(file, self._plan)
        # The nodes get ready without the consumers, whose timers may run for minutes.
        nodes_stall_s = stall_s(file, file.promise(without_consumers(self._plan))) or 0.0
        return Declaration(
            name=f"{self._title()} {self._version}".strip(),
            words=file.words,
            roles=tuple(
                NodeRole(
                    role.name, tuple(role.after), restarts=role.restarts, is_observed=True, first_alone=role.first_alone
                )
                for role in file.roles
            ),
            start_s=file.start_s + election_s,
            recover_s=max(usual.start_s, file.start_s + max(election_s, nodes_stall_s)),
            patience=replace(
                usual, ask_s=2.0, start_s=max(usual.start_s, file.start_s), elect_s=max(usual.elect_s, election_s)
            ),
            poll_s=POLL_S,
            leaders_are_claimed=True,
            stores_need_evidence=True,
            fault_refusal=partial(fault_refusal, refused=refused, topology=self._topology),
            refused_faults=refused,
            hands_over_at_exit=getattr(file.system, "hands_over_at_exit", False) is True,
        )

    async def _write_inputs(self, startup: Startup) -> None:
        """Create and fill the topic that the stages of a pipeline read."""
        topic = input_topic(self._plan)
        while refusal := await self.create_topic(self._topology.brokers[0], topic, 1):
            await startup.wait(f"the topic {topic} was not accepted: {refusal}")
        while True:
            try:
                return await write_inputs(self.connection(), self._plan)
            except (CallFailedError, NotStored) as failure:
                await startup.wait(f"the topic {topic} was not filled: {failure}")

    async def _find_whether_a_node_leads(self, startup: Startup) -> None:
        """Decide that the system has no leader if all brokers keep answering without naming one."""
        brokers = self._topology.brokers
        topic = self._plan.load.topic
        silent_until = startup.clock.monotonic()
        while not self._has_named_leader and not self._is_leaderless:
            if None in await asyncio.gather(*(self.observe(node, topic) for node in brokers)):
                silent_until = startup.clock.monotonic()
            self._is_leaderless = not self._has_named_leader and startup.clock.monotonic() > silent_until + NO_LEADER_S
            if not self._has_named_leader:
                await startup.wait("not all brokers answer")

    async def _broker_views(self, node: str, topic: str) -> Views:
        try:
            answer = with_plain_numbers(await self._call(node, "status", STATUS_S, topic))
        except NoSuchTopic:
            view = self._view(node, Status(None), True)
            view = replace(view, lacks_topic=True, event={**view.event, "lacks": [Missing.TOPIC.value]})
            return {group.name: view for group in self._topology.aimed_groups}
        statuses = answer if self.file.is_partitioned else [answer]
        self.file.check_numbers(self.file.system.status, statuses, Status)
        expected = "a Status with whole numbers as term, end and position"
        if not isinstance(statuses, list | tuple) or not statuses or not all(map(_is_status, statuses)):
            each = f"a list with, for each partition, {expected},"
            raise self.file.wrong_result(
                self.file.system.status, answer, each if self.file.is_partitioned else expected
            )
        if topic == self._plan.load.topic and len(statuses) < self._plan.load.queues:  # it may still be creating them
            text = f"status() returned {len(statuses)} of the {self._plan.load.queues} partitions"
            raise CallFailedError(f"{self.file.place(self.file.system.status)}: {text}", is_mistake=False)
        self._partition_counts[topic] = max(len(statuses), self._partition_counts.get(topic, 0))
        if self._topic_changes.has_added_partitions and topic == self._plan.load.topic:
            statuses = statuses[: self._plan.load.queues]  # no fault shall aim at the leader of one without load
        return {self._group_name(number): self._view(node, status) for number, status in enumerate(statuses)}

    def _view(self, node: str, status: Status, is_ready: bool = False) -> View:
        leader = "" if status.leader is None else self._name_of(status.leader)
        if leader:
            self._has_named_leader = True
            self._is_leaderless = not self.file.has_leaders
        leads = leader == node
        groups = status.consumer_groups if type(status.consumer_groups) is int else None
        event = {
            "role": "leader" if leads else "follower",
            "serving": leads,
            "ready": is_ready or bool(leader) or self._is_leaderless,
            "term": status.term,
            "leader": leader or None,
            "end": status.end if status.position is None else status.position,
            **({"evictions": status.evictions} if type(status.evictions) is int and status.evictions else {}),
            **({"out_of_sync": sorted(map(self._name_of, status.out_of_sync))} if leads and status.out_of_sync else {}),
            **({"lacks": [Missing.GROUP.value]} if groups == 0 and self._plan.load.consumes else {}),
        }
        return View(
            node, leads, True, leader, status.term, end=status.position, amount=status.end,
            voters=tuple(map(self._name_of, status.members)) or None, gave_up=bool(status.gave_up), event=event,
            consumer_groups=groups,
        )  # fmt: skip

    async def _leads_hosted_role(self, broker: str) -> bool:
        try:
            return await self._call(broker, "leads", STATUS_S) is True
        except CallFailedError as failure:
            if failure.is_mistake:
                raise
            return False  # its status still counts

    async def _other_views(self, node: str, role: str) -> Views | None:
        spec = self._specs[node]
        if await probe_port(self._hosts, node, spec.port, spec.ping, STATUS_S) is not PortState.ANSWERS:
            return None
        leads = self.file.has("leads") and await self._call(node, "leads", STATUS_S) is True
        self.failures.pop(node, None)
        return {role: View(node, leads, True, event={"role": role, "leads": leads})}

    async def _change(self, name: str, method: str, *others: Node) -> None:
        try:
            await self._call(name, method, ADMIN_S, *others, self._plan.load.topic)
        except CallFailedError as failure:
            raise InjectorError(str(failure)) from None

    async def _call(self, node: str, method: str, timeout_s: float, *arguments: object) -> Any:
        return await self._calls.call(node, self.store_of(node), method, timeout_s, *arguments)

    def _group_name(self, partition: int) -> str:
        groups = self._topology.aimed_groups
        return groups[partition].name if partition < len(groups) else partition_name(partition)

    def _partition_number(self, group: str) -> int:
        """Return the number whose `_group_name` this is."""
        names = [one.name for one in self._topology.aimed_groups]
        return names.index(group) if group in names else int(group.rpartition("-")[2])

    def _name_of(self, name_or_address: str) -> str:
        """Return the name of a broker that status() named. Raises CallFailedError if there is no such broker."""
        for node in (*self._topology.brokers, *self._topology.spares):
            if name_or_address in (node, self._hosts.address(node)):
                return node
        raise self.file.wrong_result(self.file.system.status, name_or_address, "a node's name or address")


def _is_status(status: object) -> bool:
    return isinstance(status, Status) and {type(status.term), type(status.end), type(status.position or 0)} == {int}
