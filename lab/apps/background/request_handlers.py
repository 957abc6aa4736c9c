"""Handles the requests that CLI commands and tests send to a cluster that runs in the background."""

import asyncio
import os
from collections.abc import Awaitable, Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from typing import Any, Final

import msgspec

from checkers.programs.observations import GroupState
from lab.apps.background.cluster_queries import describe_host, describe_nodes, find_node
from lab.apps.background.cluster_reset import ClusterReset
from lab.apps.background.driven_commands import DrivenCommands
from lab.apps.background.driven_run import DrivenRun
from lab.apps.background.fault_refusals import FaultRefusals
from lab.apps.background.group_memberships import memberships_of
from lab.apps.background.known_topics import KnownTopics
from lab.apps.background.stored_topics import is_unknown, other_topics, send_message, store_doubts
from lab.apps.control.cluster_requests import ClusterStatus, FindNode, GetStatus, LocateHost, StopCluster, Stopping
from lab.apps.control.fault_requests import (
    Arm,
    AwaitArmed,
    BeginExec,
    Disarm,
    EndExec,
    FindTools,
    Heal,
    Healing,
    Inject,
    InjectIntoPrograms,
    Injection,
)
from lab.apps.control.load_requests import AwaitRecovery, CountSends, Drain, StartLoad, StopLoad
from lab.apps.control.program_requests import (
    BeginRecording,
    EndProgram,
    GetBehaviours,
    GetMemberships,
    GetMissed,
    GetProgram,
    Memberships,
    OfferAddresses,
    OrderWrites,
    PauseProgram,
    RecordingStart,
    StartedProgram,
    StartProgram,
)
from lab.apps.control.request import Done, Request
from lab.apps.control.topic_requests import (
    CreateTopics,
    EmptyTopics,
    ExamineStores,
    FollowedTopic,
    FollowTopic,
    GetPending,
    ListOtherTopics,
    PendingGroups,
    ReadTopic,
    RememberStart,
    SendMessage,
    SendOutcome,
    StoreDoubts,
    TopicNames,
    TopicRead,
)
from lab.apps.program_faults.fault_play import PlayFaults, PlayState, ReportToPlay
from lab.apps.program_faults.played_faults import PlayedFaults
from lab.apps.programs.hosted_programs import HostedPrograms
from lab.errors import PlanError
from lab.load.workers.pool import WorkerPool
from lab.stages.faults.fault_scheduler import FaultScheduler
from lab.stages.observing.status_polling import StatusPoller
from lab.stages.tested_cluster.masters import Masters
from lab.stages.tested_cluster.testcluster import TestCluster
from lab.systems.interface.contract import TopicUnreadError
from lab.systems.interface.programs import ProgramGuide
from nemesis.effects import Effect
from nemesis.vocabulary import effects_of

Handlers = Mapping[type[Request[Any]], Callable[[Any], Awaitable[object]]]
"""By the type of a request, the function that takes it and returns its answer, or None for `Done`."""


class RequestHandlers:
    """Carries out requests that change the cluster one after the other, and queries at once. ``stop`` ends the
    background process, and ``typed`` is as for `FaultRefusals`."""

    def __init__(self, cluster: TestCluster, pool: WorkerPool, stop: Callable[[], None], typed: str) -> None:
        """Set up the objects that serve control requests, and the tables from request type to handler.

        `stop` ends the process. `typed` is the `lab up` command line, for error messages.
        """
        self._cluster = cluster
        self._stop = stop
        self._topics = KnownTopics(cluster, cluster.plan.cluster.topics)
        self._programs = HostedPrograms(cluster)  # the user's applications
        self.run = run = DrivenRun(cluster, pool, self._topics, FaultRefusals(cluster, typed))  # load and faults
        self._commands = DrivenCommands(cluster, lambda: run.faults, self._programs)  # admin commands
        self._masters = Masters(cluster)
        self._reset = ClusterReset(cluster, self._masters)  # between two tests
        self._fault_schedule: PlayedFaults | None = None  # set once a plan's faults are started
        self._statuses = StatusPoller(cluster, run.recording.record, run.recording.journal.now)  # from then on
        self._change_lock = asyncio.Lock()  # lets exclusive requests run one at a time
        self._fault_requests: Final = self._handlers_of_faults()
        self._exclusive_requests: Final[Handlers] = {**self._fault_requests, **self._handlers_of_changes()}
        self.known: Final[Handlers] = {**self._exclusive_requests, **self._concurrent_handlers()}  # all

    def _handlers_of_faults(self) -> Handlers:
        """Return the handler for each type of request that injects a fault."""
        run = self.run
        return {
            Inject: lambda request: run.faults.inject(request.fault),
            Arm: lambda request: run.faults.arm(request.fault),
            InjectIntoPrograms: self._inject_into_programs,
            PlayFaults: self._start_fault_schedule,
            BeginExec: self._commands.begin_exec,
        }

    def _handlers_of_changes(self) -> Handlers:
        """Return the handler for each type of request that changes the cluster, other than by a fault."""
        run = self.run
        return {
            Heal: self._heal,
            StartLoad: run.begin_load,
            AwaitRecovery: lambda _: run.await_recovery(),
            StopLoad: lambda _: run.stop_load(),
            StartProgram: self._start_program,
            OfferAddresses: self._programs.offer,
            EndProgram: self._programs.end,
            CreateTopics: self._create_topics,
            RememberStart: lambda _: self._reset.remember(),
            EmptyTopics: self._recreate_topics,
            FollowTopic: self._aim_faults_at_topic,
            ExamineStores: self._examine_stores,
            BeginRecording: self._begin_recording,
        }

    def _concurrent_handlers(self) -> Handlers:
        """Return the handler for each type of request that need not wait for other requests, such as a query."""
        run = self.run
        cluster = self._cluster
        return {
            GetStatus: self._cluster_status,
            LocateHost: lambda request: describe_host(cluster, request.host),
            FindNode: lambda request: find_node(cluster, request.word),
            AwaitArmed: lambda request: run.faults.await_injection(request.id),
            Disarm: lambda _: run.faults.end_waiting(),
            EndExec: self._commands.end_exec,
            FindTools: self._commands.find_tools,
            CountSends: lambda _: run.count_sends(),
            Drain: run.drain,
            ReadTopic: self._read,
            ListOtherTopics: self._other_topics,
            OrderWrites: self._programs.order_writes,
            PauseProgram: self._programs.pause,
            GetBehaviours: self._programs.habits,
            GetMissed: self._programs.missed,
            GetMemberships: self._memberships,
            GetPending: lambda request: _pending_answer(cluster, request.topic),
            SendMessage: self._send,
            GetProgram: self._commands.state,
            ReportToPlay: self._report_to_fault_schedule,
            StopCluster: self._stop_cluster,
        }

    async def answer(self, request: Request[Any]) -> object:
        """Carry out a request with its handler, and return the answer.

        Faults are refused once the final read (drain) has begun. Requests that change the cluster run one at a time,
        except long ones, which would block the rest.
        """
        handler = self.known[type(request)]
        if type(request) in self._fault_requests:
            self.run.refuse_after_drain()
            self._programs.reached.note_fault()
        if type(request) in self._exclusive_requests and not request.takes_long:
            async with self._change_lock:
                answer = await handler(request)
        else:
            answer = await handler(request)
        return Done() if answer is None else answer

    async def close(self) -> None:
        """Stop the fault schedule, the user's programs and the run. Call this before the nodes are stopped."""
        if self._fault_schedule is not None:
            self._fault_schedule.task.cancel()
            await asyncio.wait({self._fault_schedule.task})
        await asyncio.gather(self._statuses.stop(), return_exceptions=True)
        self._programs.close()
        await self.run.close()
        await self._programs.reached.close()

    # --- the cluster

    async def _cluster_status(self, request: GetStatus) -> ClusterStatus:
        """Return the state of all nodes, the active faults by id and as text, and the progress of the load."""
        status = await describe_nodes(self._cluster)
        status.faults = list(self._scheduler.open)
        status.broken = list(self._scheduler.open_specs)
        if self.run.has_load:
            status.load = self.run.progress
        return status

    async def _begin_recording(self, request: BeginRecording) -> RecordingStart:
        """Begin a new history for a test. Return its start time, its metadata, and hints for the user's programs."""
        await self._statuses.stop()
        self._fault_schedule = None
        meta = self.run.begin_recording()
        self._programs.connections.close()  # those that were watched for the previous test
        return RecordingStart(self.run.recording.journal.start_ns, meta, self._program_guide())

    def _program_guide(self) -> ProgramGuide:
        """Return the system's hints for users' programs, without the parts that only starting a program needs."""
        make_guide = self._cluster.system.abilities.guide
        guide = make_guide() if make_guide else ProgramGuide()
        return replace(guide, environment={}, tools={})

    async def _start_program(self, request: StartProgram) -> StartedProgram:
        """Start a user's program, or an operator's command if the request is a step of the run."""
        if request.step is None:
            return await self._programs.start(request)
        self.run.refuse_after_drain()
        return await self._commands.spawn(request, request.step)

    async def _stop_cluster(self, request: StopCluster) -> Stopping:
        """Begin the shutdown, and answer with this process's id, so that the caller can wait for its exit."""
        self._stop()
        return Stopping(f"stopped; its folder stays: {self._cluster.folder.path}", os.getpid())

    # --- topics

    async def _create_topics(self, request: CreateTopics) -> None:
        await self._masters.create_topics(request.names)
        self._topics.created.update(request.names)

    async def _recreate_topics(self, request: EmptyTopics) -> None:
        """Delete the previous test's topics, and create the requested ones anew, so that the next test starts empty."""
        self._topics.follow_first()  # faults aim at the leaders of the plan's topic again
        topics_to_delete = {*self._topics.created, *request.names}
        await self._reset.empty(topics_to_delete, topics=request.names)  # on the brokers
        self._topics.reset(request.names)  # in this process's bookkeeping

    async def _aim_faults_at_topic(self, request: FollowTopic) -> FollowedTopic:
        """Make faults choose their targets by the leaders of the requested topic; answer whether it exists yet."""
        return FollowedTopic(exists=await self._topics.follow(request.topic))

    async def _read(self, request: ReadTopic) -> TopicRead:
        """Return the messages of a topic, on request without those that the lab's own load has sent."""
        # The faults that are not healed yet. A mere pause of the load cannot disturb a read.
        open_faults = [spec for spec in self._scheduler.open_specs if not effects_of(spec).has(Effect.STOPS_LOAD)]
        read = await self._topics.read(request.topic, open_faults, whole=request.whole, known=request.known)
        if request.without_load:
            read.messages = [message for message in read.messages if not self.run.has_sent(message.body)]
        return read

    async def _memberships(self, request: GetMemberships) -> Memberships:
        """Return the programs' consumer groups on a topic. It is read only if one of them has a filter."""
        joins = await self._programs.joins(request.topic)
        has_filter = any(behaviour.selects for _, behaviour in joins)
        read = await self._read(ReadTopic(request.topic)) if has_filter else TopicRead()
        return Memberships(memberships_of(joins, request.topic, read))

    async def _other_topics(self, request: ListOtherTopics) -> TopicNames:
        """Return the names of all non-internal topics, except the one in the request.

        If the brokers cannot list their topics, those that the lab knows of are used instead.
        """
        fallback_names = {*self._topics.created, *self._topics.incomplete()}  # `incomplete`: not fully readable
        return await other_topics(self._cluster, fallback_names, request.topic)

    async def _send(self, request: SendMessage) -> SendOutcome:
        """Send a test's message and return the outcome. A topic that does not exist is created first."""
        created = (*self._topics.created, self._cluster.plan.load.topic)
        if request.topic not in created and await is_unknown(self._cluster, request.topic):
            await self._create_topics(CreateTopics([request.topic]))
        return await send_message(self._cluster, request)

    async def _examine_stores(self, request: ExamineStores) -> StoreDoubts:
        """Return a warning for each disk fault, such as a power cut, that may not have affected any message file."""
        await self._statuses.stop()
        # This may be the last request before the verdict, which reads the recorded file operations.
        await self._cluster.infrastructure.write_file_operations()
        record_evidence = partial(self.run.recording.record.note, "stores")
        disk_faults = self.run.faults.reach.store_faults
        with self._node_exits_ignored():  # the examination may stop all nodes
            return StoreDoubts(await store_doubts(self._cluster, disk_faults, record_evidence))

    @contextmanager
    def _node_exits_ignored(self) -> Iterator[None]:
        """Keep the exits of nodes out of the history during a block."""
        recording = self.run.recording
        recording.ignore_exits()
        try:
            yield
        finally:
            recording.follow_nodes()

    # --- faults

    @property
    def _scheduler(self) -> FaultScheduler:
        """The scheduler with the active faults: that of a plan's schedule until all of its faults are over, else that
        of manual faults."""
        played = self._fault_schedule
        is_playing = played is not None and (not played.task.done() or played.scheduler.open)
        return played.scheduler if played and is_playing else self.run.faults.scheduler

    async def _start_fault_schedule(self, request: PlayFaults) -> None:
        """Begin to inject the scheduled faults of a plan in the background."""
        journal = self.run.recording.journal
        describe_injection_or_healing = partial(self.run.faults.reach.half_of, start_ns=journal.start_ns)
        self._statuses.start_statuses()
        self._fault_schedule = PlayedFaults(  # starts its own task
            self._cluster,
            self._programs,
            journal,
            request,
            look=self._topics.look,  # notes the state of the topics before a fault can wipe it out
            describe=describe_injection_or_healing,
        )

    async def _report_to_fault_schedule(self, request: ReportToPlay) -> PlayState:
        """Pass the caller's progress to the running fault schedule, and return its state. Raises PlanError without
        one."""
        if self._fault_schedule is None:
            raise PlanError("no faults are being played")
        return self._fault_schedule.exchange(request)

    async def _heal(self, request: Heal) -> Healing:
        """Heal the requested fault, or all faults if a plan's schedule is running; return the result."""
        if self._scheduler is self.run.faults.scheduler:
            return await self.run.faults.heal(request.id)
        await self._topics.look()  # note the topics' counters first, since restarted nodes forget them
        healed_faults = await self._scheduler.heal_all()
        return self.run.faults.healing_answer(healed_faults)

    async def _inject_into_programs(self, request: InjectIntoPrograms) -> Injection:
        """Kill or pause the named user programs; return the result with the names of those that were killed."""
        fault = self._programs.fault(request.fault, request.names)
        injection = await self.run.faults.inject_made(fault)
        injection.killed = list(fault.killed)
        return injection


async def _pending_answer(cluster: TestCluster, topic: str) -> PendingGroups:
    """Return the state of a topic's consumer ``groups``, or the reason why the brokers have left that ``unanswered``.
    The result is empty on a system that can never tell."""
    if (pending := cluster.system.abilities.pending) is None:
        return PendingGroups()
    try:
        return PendingGroups(msgspec.convert(await pending(topic), tuple[GroupState, ...], from_attributes=True))
    except TopicUnreadError as failure:
        return PendingGroups(unanswered=str(failure))
