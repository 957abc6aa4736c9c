"""Takes a background cluster through the phases of `lab run` (load, faults, final read) when a user asks for each.

A cluster that gets no load only records its faults, and the exits of its nodes.
"""

import asyncio
import contextlib
from collections.abc import Iterator
from typing import Any, Final

from msgspec.structs import replace

from checkers.safe_files import replace_file
from lab.apps.background.driven_faults import DrivenFaults
from lab.apps.background.fault_refusals import FaultRefusals
from lab.apps.background.known_topics import KnownTopics
from lab.apps.control.load_requests import Drain, DrainProgress, LoadStarted, Recovery, SendCount, StartLoad
from lab.errors import LabError, PlanError, SetupError
from lab.load.workers.pool import WorkerPool
from lab.load.workloads.clients import ClientsFactory
from lab.load.workloads.values import value_in
from lab.plan.duration import NS_PER_S
from lab.plan.fault_tables import Nemesis
from lab.plan.planfile import write_plan
from lab.plan.schedules.threads import threads_of
from lab.recording.event import LAB, encode_line, event
from lab.recording.rundir import META
from lab.show import Collected
from lab.stages.checking.checked_plan import check_plan
from lab.stages.checking.driven_promise import refuse_weakening_rolls
from lab.stages.draining.drain_phase import drain_run
from lab.stages.journaling.lab_journal import with_start
from lab.stages.journaling.meta_event import meta_value
from lab.stages.journaling.run_recording import RunRecording, log_workers, with_copied_system_file
from lab.stages.loading.load_phase import LoadPhase, worker_specs
from lab.stages.loading.service_watch import ServiceWatch
from lab.stages.results.unplanned import write_unplanned
from lab.stages.starting.start_phase import (
    record_late_groups,
    record_missing_kernel_settings,
    record_odd_settings,
    start_nodes,
)
from lab.stages.tested_cluster.testcluster import TestCluster

LONGEST_LOAD_S: Final = 3600
"""After so long the run is drained unasked, so that a forgotten load does not fill the disk."""
DRAIN_POLL_S: Final = 0.25
NOT_DRAINED: Final = "its faults were not written as a plan, since it has had no verdict from `lab down` or judge()"


class DrivenRun:
    """The run of one background cluster."""

    def __init__(self, cluster: TestCluster, pool: WorkerPool, topics: KnownTopics, refusals: FaultRefusals) -> None:
        self._cluster = cluster
        self._pool = pool
        self._topics = topics
        self._refusals = refusals
        self.recording = RunRecording(cluster, awaits_meta=False)
        self._show = Collected()
        self._faults: DrivenFaults | None = None
        self._load: LoadPhase | None = None
        self._meta: dict[str, Any] = {}
        self._first_leader = ""
        self._failure: SetupError | None = None
        self._unplanned: list[str] = []  # as the callers of `drain` have reported it
        self._time_limit: asyncio.TimerHandle | None = None
        self._drain: asyncio.Task[int] | None = None

    def prepare_workers(self) -> None:
        """Fork the process that will fork the client workers. Call this before there is an event loop or a thread."""
        cluster = self._cluster
        log_workers(cluster.folder.log, forked=not cluster.plan.simulated)
        late_clients = ClientsFactory(lambda host: cluster.system.clients(lambda _: None).make(host))
        self._pool.prepare(worker_specs(cluster, self.recording, late_clients, 2 * LONGEST_LOAD_S * NS_PER_S))

    async def start(self) -> None:
        """Start the nodes, and return when the cluster serves. Raises SetupError."""
        await start_nodes(self._cluster, self.recording)
        self._faults = DrivenFaults(self._cluster, self.recording.journal, self._topics.look, self._refusals)

    @property
    def faults(self) -> DrivenFaults:
        """The faults of the cluster. Raises ValueError before its start."""
        if self._faults is None:
            raise ValueError("the cluster has not started yet")
        return self._faults

    @property
    def has_load(self) -> bool:
        """Whether the lab's clients have been started."""
        return self._load is not None

    @property
    def has_drained(self) -> bool:
        """Whether the drain has begun, so that the history can record no further change."""
        return self._drain is not None

    @property
    def progress(self) -> str:
        """The status line of the load; empty without one."""
        return self._show.state

    def has_sent(self, body: bytes) -> bool:
        """Return whether a message with this body is one of the load."""
        return (value_in(body) or "").startswith(f"{self.recording.run_id}/")

    def begin_recording(self) -> dict[str, Any]:
        """Forget all events, and return the value of a meta event that describes the cluster as it is now."""
        cluster = self._cluster
        if self.has_load:
            raise ValueError("a cluster that has had load cannot begin another recording")
        self.recording.journal.restart()
        self.faults.begin_recording()
        views = cluster.last_views(cluster.topology.groups[0]) if cluster.topology.groups else {}
        self._first_leader = next((node for node, view in views.items() if view.leads), "")
        self._meta = meta_value(cluster, "", cluster.plan.seed or 0, 0)
        return self._meta

    def refuse_after_drain(self) -> None:
        """Raise ValueError if the drain has begun."""
        if self.has_drained:
            raise ValueError("the run is over: its load has ended, and its messages were read back")

    # --- the load

    async def begin_load(self, request: StartLoad) -> LoadStarted:
        """Start the load, or resume it. Returns when enough sends for a first fault are acknowledged, or at once if the
        load begins idle."""
        self.refuse_after_drain()
        self._refuse_after_failure()
        rate = request.rate
        if self._load is None:
            refuse_weakening_rolls(self._cluster.plan, self.faults.schedule.steps())
            with self._noting_failed_start():
                await self._start_load(rate, request.command, is_idle=request.idle)
        elif rate not in (None, self._cluster.plan.load.rate):
            raise PlanError(f"the load has begun with rate={self._cluster.plan.load.rate}, and a run has one rate")
        if request.idle:
            await self.faults.stop_load()
        else:
            await self.faults.resume_load()
            await self._await_first_sends()
        return LoadStarted(self._show.take_lines())

    async def stop_load(self) -> None:
        """Let the load be idle, after it has shown whether the cluster recovers from the last healing."""
        if not self.has_drained:
            await self._await_gates()
            await self.faults.stop_load()

    async def await_recovery(self) -> Recovery:
        """Wait until all clients are served and all replicas have caught up, and return whether that came in time.

        The wait is also recorded for the plan that will repeat the experiment.
        """
        self.refuse_after_drain()
        load = self._required_load()
        service = ServiceWatch(self._cluster, self._pool.progress.values, load.report_operator, self._pool.is_idle)
        has_recovered = await service.recovery(load.clock)
        self.faults.schedule.note_recovery(self.recording.journal.now())
        return Recovery(has_recovered)

    async def count_sends(self) -> SendCount:
        """Return how many sends were acknowledged so far."""
        return SendCount(self._required_load().acknowledged())

    async def _start_load(self, rate: int | None, typed_command: str, *, is_idle: bool) -> None:
        """Start the lab's clients for the first time: record the meta event, fork the workers, and let them begin.

        ``rate`` replaces that of the plan, ``typed_command`` is recorded, and with ``is_idle`` nothing is sent yet.
        """
        cluster = self._cluster
        recording = self.recording
        if rate is not None:
            cluster.change_rate(rate)
        if not self._meta:  # `lab up` has not asked for a recording
            self.begin_recording()
        clients = cluster.system.clients(self._show.line)
        load = self._load = LoadPhase(
            cluster,
            recording,
            self._pool,
            self._show,
            time_limit_ns=None,
            awaits_recovery=True,
            on_refusal=self._note_failure,
            on_shortage=self._begin_drain,
        )
        self._meta = self._load_meta(typed_command)
        load.use_gates(self._meta)
        self._write_meta()
        write_unplanned(cluster.folder, [NOT_DRAINED])
        record_missing_kernel_settings(cluster, recording.record, self._show)
        record_late_groups(cluster, recording.record)
        if not self.faults.schedule.steps():  # a node that a fault has hit may not answer
            await record_odd_settings(cluster, recording.record, self._show)
        await self._pool.fork_prepared(cluster.plan, recording.journal.start_ns)
        await load.await_clients(clients)
        load.record_client_threads()
        await load.observers.start_monitoring()
        self.faults.join_load(load)
        load.begin(self.faults.scheduler, is_idle=is_idle)
        self._time_limit = asyncio.get_running_loop().call_later(LONGEST_LOAD_S, self._begin_drain)
        await load.age_stores()
        self.faults.note_load_begin()

    @contextlib.contextmanager
    def _noting_failed_start(self) -> Iterator[None]:
        """Remember an error in the block that starts the load, so that all later commands about the load fail: some
        clients may be missing."""
        try:
            yield
        except Exception as error:
            self._failure = SetupError(f"the load has not begun: {error}")
            raise

    def _load_meta(self, typed_command: str) -> dict[str, Any]:
        """Return the value of the history's first event, which describes the run, with the details of the load added.

        The user chooses the faults here, and those of the cluster's plan are not injected. So the event expects none,
        and allows none to be skipped.
        """
        cluster = self._cluster
        return {key: value for key, value in self._meta.items() if key != "skip_missed"} | {
            "run": self.recording.run_id,
            "threads": len(threads_of(cluster.plan, cluster.topology)),
            "rate": float(cluster.plan.load.rate),
            "time_limit_ns": 0,
            "expected_faults": {},
            "started": {**self._meta["started"], "command": typed_command},
        }

    def _write_meta(self) -> None:
        """Write the history's first event, which describes the run, into its own journal, in place of an earlier
        version."""
        meta_event = event(0, LAB, "info", "meta", with_start(self._meta, self.recording.journal))
        replace_file(self._cluster.folder.journal(META), encode_line(meta_event) + b"\n")

    async def _await_first_sends(self) -> None:
        """Wait until enough sends are acknowledged that a first fault cannot leave the run without a verdict.

        Raises SetupError if the cluster refuses all of them. If they are only late, the verdict will tell.
        """
        load = self._required_load()
        waits = load.gate_waits

        def lacking(multiple: float) -> float:
            """Return the missing sends. The load may be stopped at any time, so those of the whole run count, too."""
            is_too_late = bool(self.faults.scheduler.open)
            return 0 if is_too_late else waits.lacking_warm_up(multiple) + waits.lacking_in_all()

        await waits.await_warm_up(load.clock, lacking)
        self._refuse_after_failure()

    async def _await_gates(self) -> None:
        """Wait until the load has made the sends that a verdict needs: during the open faults, or without any, since
        the last healing."""
        load = self._required_load()
        if self.faults.scheduler.open:
            await self.faults.await_attempts()
        else:
            await load.await_gates()
            await load.await_lacking_sends()

    def _note_failure(self, error: SetupError) -> None:
        """Remember an error of the load, so that all later commands about the load raise it."""
        self._failure = error

    def _refuse_after_failure(self) -> None:
        """Raise the error with which the load has failed, if it has."""
        if self._failure is not None:
            raise self._failure

    def _required_load(self) -> LoadPhase:
        """Return the load phase. Raises ValueError if the load has not begun, and SetupError if it has failed."""
        self._refuse_after_failure()
        if self._load is None:
            raise ValueError("the cluster has no load")
        return self._load

    # --- the drain

    async def drain(self, request: Drain) -> DrainProgress:
        """Begin the drain unless it has begun, and return its new lines of progress, and whether it ``is_over``. Raises
        the error that has ended it."""
        drain = self._begin_drain()
        self._unplanned = list(dict.fromkeys([*self._unplanned, *request.unplanned]))
        await asyncio.wait({drain}, timeout=DRAIN_POLL_S)
        if drain.done():
            self._write_plan(drain.result())
        return DrainProgress(
            lines=self._show.take_lines(),
            progress=self._show.state,
            is_over=drain.done(),
            sizes=dict(self.recording.sizes),
        )

    def _begin_drain(self) -> asyncio.Task[int]:
        """Start the drain unless it has begun, and return its task."""
        load = self._required_load()
        if self._drain is None:
            self._drain = asyncio.ensure_future(self._run_drain(load))
        return self._drain

    async def _run_drain(self, load: LoadPhase) -> int:
        """End the load, heal all faults, read all messages back, and close the recording. Returns the time at which the
        load ended."""
        await self.faults.end_waiting()
        await self._await_gates()
        load.stop()
        now_ns = self.recording.journal.now()
        load_begin_ns = load.clock.begin - self.recording.journal.start_ns
        self._meta["time_limit_ns"] = max(1, self.faults.schedule.load_end_ns(now_ns) - load_begin_ns)
        self._write_meta()
        await drain_run(load, has_hit_stores=self.faults.has_hit_stores)
        await self._cluster.infrastructure.write_file_operations()
        self.recording.ignore_exits()
        self._cluster.stop_supervising()
        self._pool.close()
        self.recording.close()
        return now_ns

    def _write_plan(self, drain_begin_ns: int) -> None:
        """Write a plan that repeats the run into its folder, in place of the cluster's plan.

        If no plan can repeat it, store the reasons, and the cluster's plan without the faults that it has never
        injected.
        """
        folder = self._cluster.folder
        unplanned = [*self._unplanned, *self.faults.unplanned]
        plan = self.faults.schedule.repeating_plan(self._cluster.plan, self._first_leader, drain_begin_ns)
        further_topics = sorted(self._topics.created - {plan.load.topic})
        plan = replace(plan, cluster=replace(plan.cluster, topics=tuple(further_topics)))
        if not unplanned:
            try:
                check_plan(plan)
            except LabError as error:
                unplanned = [f"a plan with its faults is refused: {error}"]
        if unplanned:
            plan = replace(self._cluster.plan, text="", fault=(), nemesis=Nemesis(), judge=plan.judge)
        folder.write_plan(write_plan(with_copied_system_file(plan, folder)))
        write_unplanned(folder, unplanned)

    # --- the end

    async def close(self) -> None:
        """End the faults, the drain and the workers, before the nodes are stopped."""
        if self._time_limit is not None:
            self._time_limit.cancel()
        if self._faults is not None:
            await self._faults.close()
        if self._drain is not None:
            self._drain.cancel()
            await asyncio.gather(self._drain, return_exceptions=True)
        if self._load is not None:
            await asyncio.gather(self._load.observers.stop(), return_exceptions=True)
        self.recording.ignore_exits()
        self._pool.close()
