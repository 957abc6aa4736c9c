"""Carries out `lab try-system`: calls each method of a user's broker driver on an idle cluster; names the wrong one."""

import asyncio
import contextlib
import shutil
from collections.abc import Awaitable, Callable, Iterator, Sequence
from functools import partial
from pathlib import Path
from typing import Final

from lab.errors import PlanError, SetupError
from lab.hosts.manifest import clean
from lab.load.workloads.values import body_of, value_of
from lab.plan.plan import Plan
from lab.plan.topology import majority
from lab.recording.rundir import LATEST, RunDir
from lab.show import Show
from lab.stages.checking.checked_plan import CheckedPlan
from lab.stages.draining.store_evidence import store_evidence
from lab.stages.tested_cluster.testcluster import TestCluster
from lab.systems.registry import driver_of
from lab.systems.system_files.adapter import SystemOfFile
from lab.systems.system_files.api import REPLICA, Delivery, NotStored
from lab.systems.system_files.calls.trial import OperationsTrial
from lab.systems.system_files.failure_texts import short
from lab.systems.system_files.load_clients.connection import READ_BATCH, Entry
from lab.systems.system_files.system_file import CallFailedError
from nemesis.world import InjectorError, PortState

FOLDER: Final = "try-system"
MESSAGES: Final = READ_BATCH + 10  # so that a second read() has to continue where the first one ended
CONSUMED: Final = 20
RUN: Final = "tried-00"
TOLD_MAX: Final = 5
POLL_S: Final = 0.2
SEND_S: Final = 5.0
SLACK_S: Final = 20.0  # added to the file's own times, so that a busy machine is not taken for a mistake


class WrongMethodError(Exception):
    """The trial found a method of the system file that does not keep the contract; the text names it."""


def has_idle_consumer(plan: Plan) -> bool:
    """Return whether the plan's system file has a consumer that the plan does not use; the trial shall try it, too."""
    file = driver_of(plan).system_file(plan)
    return file is not None and plan.load.sends_messages and not plan.load.consumes and file.has("consumer")


def try_contract(checked: CheckedPlan, out: Path, show: Show) -> None:
    """Start the plan's cluster and try its system file; each step that passed is shown.

    Raises WrongMethodError, whose text also says where the nodes' logs are kept; otherwise they are deleted.
    """
    if driver_of(checked.plan).system_file(checked.plan) is None:
        raise PlanError(f"no system file describes the system {checked.plan.cluster.system}, so there is none to try")
    clean()
    folder = RunDir.create(out, FOLDER)
    try:
        asyncio.run(_Trial(TestCluster(checked, folder), show).run())
    except WrongMethodError as error:
        raise WrongMethodError(f"{error}\nlogs of the nodes: {folder.nodes}") from None
    shutil.rmtree(folder.path, ignore_errors=True)
    if (latest := out / LATEST).is_symlink() and not latest.exists():
        latest.unlink(missing_ok=True)


class _Trial:
    """The steps of one trial. `_acknowledged` has the partition and the position of each acknowledged body."""

    def __init__(self, cluster: TestCluster, show: Show) -> None:
        assert isinstance(cluster.system, SystemOfFile)
        self._cluster = cluster
        self._system = cluster.system
        self._file = cluster.system.file
        self._show = show
        self._topic = cluster.plan.load.topic
        self._limit_s = self._system.declaration.start_s + SLACK_S
        self._acknowledged: dict[bytes, tuple[int, int | None]] = {}
        self._told: set[str] = set()
        cluster.on_obstacles = self._tell
        self._attempted: set[bytes] = set()
        self._joins = 0

    async def run(self) -> None:
        try:
            await self._steps()
        finally:
            await self._cluster.close()

    async def _steps(self) -> None:
        cluster = self._cluster
        promise = self._system.promise
        self._show.line(f"ok  promise(): copies={promise.copies}, synced={promise.synced}")
        with self._step("program(), create(), status()", "all nodes start, take the topic and name one leader"):
            await cluster.open()
            leader = await self._ready()
        if (odd_settings := self._system.abilities.odd_settings) is not None:
            with self._step("read_settings()", f"{leader} knows the plan's settings"):
                for difference in await odd_settings(leader):
                    self._show.line(difference)
        if self._system.workload_calls is None:
            await self._message_steps(leader)
            return
        operations = OperationsTrial(self._system.workload_calls, RUN)
        change = partial(operations.expect_change, cluster.topology.brokers)
        with self._step("operations(), client(), invoke()", "the workload's operations succeed"):
            await self._until_done(change)
        await self._failover_steps(leader, change, "an operation")

    async def _message_steps(self, leader: str) -> None:
        cluster = self._cluster
        promise = self._system.promise
        with self._step("send()", f"{MESSAGES} messages are acknowledged"):
            await self._until_done(lambda: self._send(1))
            await self._send(MESSAGES - 1)
        with self._step("ends(), read()", "two clients, one after the other, read what was sent"):
            self._compare(await self._read())
            # A queue without positions may need a moment to take back what the first client has read.
            self._compare(await (self._read() if self._file.has_positions else self._until_done(self._read)))
        if self._system.abilities.replicas is not None:
            with self._step("replica()", "the promised number of nodes hold what was sent"):
                for partition, group in enumerate(cluster.topology.groups):
                    await self._until_done(partial(self._compare_replicas, cluster.members(group), partition))
        consumes = cluster.plan.load.consumes
        if consumes and not promise.consuming_removes:
            await self._consumer_step()
            with self._step("acknowledge()", "read() still returns what the group has acknowledged"):
                self._compare(await self._until_done(self._read))
        await self._failover_steps(leader, lambda: self._send(1), "a message")
        with self._step("read()", "all acknowledged messages are still there", self._loss_hint()):
            self._compare(await self._until_done(self._read))
        with self._step("program()", "the messages lie in node.store"):
            evidence = await store_evidence(cluster, RUN)
            if not evidence["with_messages"]:
                found = evidence["how"] if evidence["with_data"] else "node.store is empty"
                text = f"{self._file.place(self._file.system.program)}: {found}, so no fault of a disk would reach them"
                raise CallFailedError(text, is_mistake=True)
        if consumes and promise.consuming_removes:  # last, since the other steps need the messages
            await self._consumer_step()

    async def _failover_steps(self, leader: str, write: Callable[[], Awaitable[None]], written: str) -> None:
        cluster = self._cluster
        promise = self._system.promise
        with self._step("program()", f"{leader} is silent when it is killed"):
            await self._kill(leader)
        replicas = len(cluster.members(cluster.topology.groups[0]))
        needed = max(promise.copies, majority(replicas), promise.needs.get(REPLICA, 0))
        if self._file.election_s is not None and self._system.has_leaders and needed < replicas:
            with self._step("status(), client()", f"another node leads, and acknowledges {written}"):
                await self._until_done(self._expect_leader)
                await self._until_done(write)
        with self._step("program(), status()", f"{leader} starts again, and all nodes agree"):
            await cluster.supervisor.start(leader)
            await self._ready()

    async def _consumer_step(self) -> None:
        with self._step("consumer(), receive()", "a member of the group receives what was sent"):
            await self._until_done(self._consume)

    def _loss_hint(self) -> str:
        """Return a line that says that the system, and not its file, may have lost the messages, if it may."""
        promise = self._system.promise
        settings = self._file.settings(self._cluster.plan)
        if promise.synced or promise.copies > 1:
            return ""
        advice = {**promise.to_sync, **promise.to_copy}
        options = "".join(f" --set {key}={value}" for key, value in advice.items() if settings.get(key) != value)
        retry = f"; try again with{options}" if options else ""
        return f"\nThe system itself may lose messages in a kill, since promise() says one copy, not synced{retry}"

    def _tell(self, obstacles: Sequence[str]) -> None:
        """Print the first exceptions at once; the node may only be starting, so the trial goes on."""
        for obstacle in obstacles:
            if obstacle not in self._told and len(self._told) < TOLD_MAX:
                self._told.add(obstacle)
                self._show.line(f"waiting: {obstacle}")

    @contextlib.contextmanager
    def _step(self, methods: str, expected: str, hint: str = "") -> Iterator[None]:
        try:
            yield
        except (CallFailedError, NotStored, InjectorError, PlanError, SetupError) as error:
            text = self._file.error_text(error) if isinstance(error, NotStored) else str(error)
            raise WrongMethodError(f"{methods}: expected that {expected}\n{text}{hint}") from None
        self._show.line(f"ok  {methods}: {expected}")

    async def _until_done[Result](
        self, attempt: Callable[[], Awaitable[Result]], may_repeat: Callable[[], bool] = lambda: True
    ) -> Result:
        """Repeat an attempt until it succeeds. Raises its last failure at the time limit; a mistake, or a failure after
        which `may_repeat` is false, at once."""
        deadline = self._cluster.clock.monotonic() + self._limit_s
        while True:
            try:
                return await attempt()
            except (CallFailedError, NotStored) as failure:
                is_mistake = isinstance(failure, CallFailedError) and failure.is_mistake
                self._tell([] if is_mistake else [str(failure)])
                if is_mistake or not may_repeat() or self._cluster.clock.monotonic() >= deadline:
                    raise
            await asyncio.sleep(POLL_S)

    async def _ready(self) -> str:
        """Wait until all nodes agree, and return the leader."""

        async def ask() -> str:
            roles = self._cluster.roles
            groups = self._cluster.topology.groups
            views = await roles.ask_all()
            if reasons := [one for group in groups for one in roles.reasons_not_ready(group, views[group.name], {})]:
                raise self._status_failure("; ".join(dict.fromkeys(reasons)))
            return next((node for node, view in views[groups[0].name].items() if view.leads), groups[0].nodes[0])

        try:
            return await self._until_done(ask)
        except CallFailedError as failure:
            if failure.is_mistake:
                raise
            raise SetupError(self._cluster.with_logged_lines(str(failure))) from None

    async def _expect_leader(self) -> None:
        if not all(
            any(view.leads for view in views.values()) for views in (await self._cluster.roles.ask_all()).values()
        ):
            raise self._status_failure("no running node names itself as the leader")

    def _status_failure(self, text: str) -> CallFailedError:
        running = self._cluster.supervisor.running_pids()
        failures = [failure for node, failure in self._system.failures.items() if node in running]
        texts = dict.fromkeys([text, *map(str, failures)])
        return CallFailedError("; ".join(texts), is_mistake=any(failure.is_mistake for failure in failures))

    async def _send(self, count: int) -> None:
        connection = self._system.connection(len(self._attempted))
        try:
            for _ in range(count):
                body = body_of(value_of(RUN, 0, len(self._attempted)), self._cluster.plan.load.message_bytes)
                partition = len(self._attempted) % self._cluster.plan.load.queues
                self._attempted.add(body)
                self._acknowledged[body] = partition, await connection.send(self._topic, body, SEND_S, partition)
        finally:
            await connection.close()

    async def _read(self) -> list[list[Entry]]:
        """Return the messages of each partition."""
        connection = self._system.connection()
        try:
            return [await connection.read_all(self._topic, number) for number in range(self._cluster.plan.load.queues)]
        finally:
            await connection.close()

    async def _consume(self) -> None:
        """Join the group, and expect messages that are sent from then on; a new group may skip the earlier ones."""
        self._joins += 1
        member = self._system.member(f"consumer-0-{self._joins}")
        partitions = self._cluster.plan.load.queues
        deadline = self._cluster.clock.monotonic() + self._limit_s
        received: dict[bytes, int] = {}  # the partition of each body

        async def receive(complaint: str) -> None:
            if self._cluster.clock.monotonic() >= deadline:
                raise CallFailedError(f"{self._file.name}: {complaint}", is_mistake=False)
            deliveries = await self._until_done(member.receive, lambda: member.survives_failure)
            for delivery in deliveries:
                self._compare_delivery(delivery)
                received[bytes(delivery.body)] = delivery.partition
                await self._until_done(partial(member.acknowledge, delivery), lambda: member.survives_failure)
            await asyncio.sleep(0 if deliveries else POLL_S)

        try:
            while silent := set(range(partitions)) - set(received.values()):
                await receive(f"receive() returned no message of partition {min(silent)}")
                await self._send(partitions)
            earlier = set(self._acknowledged)
            await self._send(CONSUMED)
            while missing := self._acknowledged.keys() - earlier - received.keys():
                await receive(f"receive() left out {len(missing)} of {CONSUMED} messages")
        finally:
            await member.close()

    def _compare_delivery(self, delivery: Delivery) -> None:
        """Raise CallFailedError unless this message was sent, to that partition and position."""
        body = bytes(delivery.body)
        partition, position = self._acknowledged.get(body, (delivery.partition, None))
        if body not in self._attempted:
            problem = f"a body that was never sent, {short(body)}"
        elif partition != delivery.partition:
            problem = f"partition {delivery.partition} for a message of partition {partition}"
        elif None not in (position, delivery.position) and position != delivery.position:
            problem = f"position {delivery.position} for the message at {position}"
        else:
            return
        raise CallFailedError(f"{self._file.name}: receive() returned {problem}", is_mistake=True)

    async def _compare_replicas(self, nodes: Sequence[str], partition: int) -> None:
        """Raise CallFailedError unless as many replicas as were promised hold all messages of a partition."""
        failures = []
        for node in nodes:
            try:
                self._compare_partition(await self._system.replica(node, partition), partition)
            except CallFailedError as failure:
                failures.append(CallFailedError(f"{node}: {failure}", is_mistake=failure.is_mistake))
        if any(failure.is_mistake for failure in failures) or len(nodes) - len(failures) < self._system.promise.copies:
            raise max(failures, key=lambda failure: failure.is_mistake)

    def _compare(self, partitions: list[list[Entry]]) -> None:
        for partition, entries in enumerate(partitions):
            self._compare_partition(entries, partition)

    def _compare_partition(self, entries: list[Entry], partition: int) -> None:
        """Raise CallFailedError unless these are its acknowledged messages, each once and at its position."""
        acknowledged = {
            body: position for body, (number, position) in self._acknowledged.items() if number == partition
        }
        positions = {body: position for position, body in entries}
        problem = ""
        if foreign := [body for body in positions if body not in self._attempted]:
            problem = f"{len(foreign)} bodies were never sent, for example {short(foreign[0])}"
        elif missing := [body for body in acknowledged if body not in positions]:
            problem = f"{len(missing)} of {len(acknowledged)} acknowledged are missing, first {short(missing[0][:12])}"
        elif len(positions) < len(entries):
            problem = f"{len(entries) - len(positions)} messages came twice; send() must not retry"
        elif moved := [body for body, sent in acknowledged.items() if sent not in (None, positions[body])]:
            problem = f"send() returned position {acknowledged[moved[0]]} for the message at {positions[moved[0]]}"
        if problem:
            raise CallFailedError(f"{self._file.name}: {problem}", is_mistake=False)

    async def _kill(self, node: str) -> None:
        supervisor = self._cluster.supervisor
        place = self._file.place(self._file.system.program)
        await supervisor.kill(node, FOLDER)

        async def expect_silence() -> None:
            if await supervisor.port(node, SEND_S) is PortState.ANSWERS:
                text = f"{place}: its port still answers; the program must stay in the foreground"
                raise CallFailedError(text, is_mistake=False)
            if await self._system.observe(node, self._topic) is not None:
                text = f"{self._file.place(self._file.system.status)}: status() answers for a dead node"
                raise CallFailedError(f"{text}; it must ask that node, and no other", is_mistake=True)

        await self._until_done(expect_silence)
