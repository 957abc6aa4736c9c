"""`Run`: carries out the stages of one test plan, with its faults at their times, until its time limit.

Client workers are forked before the lab has an event loop or a long-lived thread; the nodes start at the same time.
"""

import asyncio
import contextlib
import time
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from pathlib import Path

import msgspec

from lab.errors import SetupError
from lab.infrastructure import Infrastructure
from lab.interrupts import abandoned_at_sigterm, sigterm_noted
from lab.load.workers.pool import WorkerPool
from lab.load.workloads.clients import ClientsFactory
from lab.plan.planfile import store_plan, write_plan
from lab.plan.schedules.faults import FaultPlan, fault_schedule, missing_causes, with_leader
from lab.recording.phases import OnPhaseEnd, Phase, PhaseMeter
from lab.recording.rundir import RunDir
from lab.show import Live, Plain, Show
from lab.stages.checking.checked_plan import CheckedPlan
from lab.stages.draining.drain_phase import drain_run
from lab.stages.draining.store_evidence import hits_stores
from lab.stages.faults.fault_progress import FaultRecorder
from lab.stages.faults.fault_scheduler import FaultScheduler
from lab.stages.interruption import Interruption
from lab.stages.journaling.meta_event import meta_value
from lab.stages.journaling.run_recording import RunRecording, log_workers, with_copied_system_file
from lab.stages.loading.load_phase import LoadPhase, worker_specs
from lab.stages.loading.planned_waits import PlannedWaits
from lab.stages.starting.start_phase import (
    record_late_groups,
    record_missing_kernel_settings,
    record_odd_settings,
    start_nodes,
)
from lab.stages.tested_cluster.testcluster import TestCluster
from lab.systems import driver_of
from nemesis.catalogue import effects_of
from nemesis.effects import Effect
from nemesis.targets import names_clients
lazy from lab.recording.injections import injections
lazy from lab.stages.faults.adaptive_faults import AdaptiveFaults
lazy from lab.stages.faults.recorded_faults import RecordedFaults
lazy from lab.stages.faults.user_faults import ClusterUserFaults
lazy from lab.stages.loading.service_watch import ServiceWatch
lazy from lab.stages.results.index_page import write_index


@dataclass(slots=True)
class Timings:
    """How long the start and the end of a run took, in seconds."""

    first_ack: float | None = None  # from the run's request to its first acknowledged send
    tear_down: float = 0.0  # the duration of taking down the cluster


class Run:
    """One run of a plan in progress. ``began`` is when it was requested, by `time.monotonic`. ``before_end`` may write
    the last events of the history."""

    def __init__(
        self,
        checked: CheckedPlan,
        folder: RunDir,
        show: Show,
        began: float,
        infrastructure: Infrastructure | None = None,
        pool: WorkerPool | None = None,
        before_end: Callable[[], None] = lambda: None,
        on_phase_end: OnPhaseEnd | None = None,
    ) -> None:
        """Build the cluster, the recording and the load of a checked plan. Nothing is started before `go`.

        ``show`` displays the progress, and ``began`` is the monotonic time at which the run was requested. A simulation
        brings its own ``infrastructure`` and ``pool`` of clients. ``before_end`` may write the history's last events.
        """
        plan = checked.plan
        self.plan = plan
        self.folder = folder
        self.show = show
        self.timings = Timings()
        self._began = began
        self._before_end = before_end
        self.replayed: RecordedFaults | None = None  # the faults repeat its random choices
        self._nodes = checked.topology.nodes
        self._phase_meter = None if plan.simulated else PhaseMeter(began, on_phase_end)
        self._faults = fault_schedule(plan, checked.seed)
        self.cluster = TestCluster(checked, folder, infrastructure=infrastructure)
        self.recording = RunRecording(self.cluster, awaits_meta=True)  # holds events back until the header is written
        self._count_displayed_times_from_recording_start()
        self._load = self._make_load(pool or WorkerPool(self.cluster.clock))
        self._waits = PlannedWaits(self._load, self._faults)
        self._interruption = Interruption(self._load)  # reacts to signals and fatal errors
        self._closed = False

    def _count_displayed_times_from_recording_start(self) -> None:
        """Let a display that prints times count them from the start of the recording, as the run's report does."""
        if isinstance(self.show, Plain | Live):
            self.show.count_from(self.recording.journal.start_ns / 1e9, self.cluster.clock.monotonic)

    def _make_load(self, pool: WorkerPool) -> LoadPhase:
        """Return the load with the plan's time limit. It fails the run if the cluster refuses all sends."""
        return LoadPhase(
            self.cluster,
            self.recording,
            pool,
            self.show,
            time_limit_ns=self.plan.time_limit.ns,
            awaits_recovery=self.plan.is_open_ended or driver_of(self.plan).recovers_slowly,
            on_refusal=self._fail,
        )

    def go(self, stages: Callable[[Run], Awaitable[None]]) -> None:
        """Warn of missing kernel settings, fork the client workers, and carry out the ``stages`` in the event loop."""
        record_missing_kernel_settings(self.cluster, self.recording.record, self.show)
        log_workers(self.folder.log, forked=not self.plan.simulated)  # sets the file to which they will log
        self._clients = self.cluster.system.clients(self.show.line)
        self._fork_workers(self._clients)
        with self.outlasting_sigterm(), contextlib.closing(self):
            self.cluster.infrastructure.run(self._run_and_take_down(stages))

    def outlasting_sigterm(self) -> contextlib.AbstractContextManager[None]:
        """Return a context for the teardown and the judging, in which SIGTERM only marks the run as `interrupted`."""
        return sigterm_noted(self._interruption.note)

    def _fork_workers(self, client_factory: ClientsFactory) -> None:
        """Fork a worker for each client host, with sends scheduled for `overtime_ns` beyond the time limit.

        If faults kill clients, the pool must be able to restart them.
        """
        overtime_ns = driver_of(self.plan).overtime_ns
        specs = worker_specs(self.cluster, self.recording, client_factory, overtime_ns)
        kills_clients = any(effects_of(fault).has(Effect.ENDS_PROCESS) for fault in self._faults_of_clients())
        self._load.pool.fork(specs, may_restart=kills_clients)

    @property
    def interrupted(self) -> bool:
        """Whether the operator ended the run early."""
        return self._interruption.has_come

    def close(self) -> None:
        """Take down everything that is left. May be called twice."""
        if self._closed:
            return
        self._closed = True
        try:
            self._load.pool.close()
            self.recording.close()
            self.cluster.infrastructure.abandon()  # removes the hosts, even if the event loop never ran
        finally:
            self._record_phase_end(Phase.DRAIN)  # the teardown counts to this phase
            self.show.close()

    def finish(self, out: Path) -> None:
        """After the judging, write phases.json and the index page of the runs in ``out``. If the cluster has worked,
        let the driver cache what shortens its next start."""
        if self._phase_meter is not None:
            self._phase_meter.end(Phase.JUDGING)
            with contextlib.suppress(OSError):  # no verdict depends on it
                self.folder.phases.write_bytes(msgspec.json.encode(self._phase_meter.phases))
        write_index(out)
        with abandoned_at_sigterm():
            self._speed_up_next_start()

    def _speed_up_next_start(self) -> None:
        if self.timings.first_ack is not None and not self.interrupted:
            node_folders = [self.folder.node(node) for node in self._nodes]
            driver_of(self.plan).prepare_next_start(self.plan, node_folders, self.show.line)

    # --- inside the loop

    async def _run_and_take_down(self, stages: Callable[[Run], Awaitable[None]]) -> None:
        """Carry out the stages. However they end, record the timings and take the cluster down."""
        try:
            with self._interruption.watching():
                await stages(self)
        finally:
            self._record_phase_end(Phase.DRAIN)  # while the nodes still report their CPU time
            self.recording.machine.stop()
            self._record_time_of_first_ack()
            teardown_began = time.monotonic()
            self.recording.ignore_exits()  # the exits from here on are the lab's own doing
            await self.cluster.close()
            self._load.pool.close()
            self.timings.tear_down = time.monotonic() - teardown_began

    async def start_cluster(self) -> None:
        """Start the nodes, write the history's header (meta), wait for the clients, and start the user's monitoring."""
        cluster = self.cluster
        load = self._load
        self.show.line(f"starting {cluster.topology.size_text()}")
        load.pool.listen()  # for the client workers' messages
        try:
            await start_nodes(cluster, self.recording, lambda: self._record_phase_end(Phase.START))
        except asyncio.CancelledError:  # an interrupted start gets a header, too
            self._record_meta()
            raise
        self._record_meta()
        if cluster.commands is not None:
            cluster.commands.check(self._faults)  # validates the commands that the plan will run
            if self.plan.files:
                cluster.user_faults = user_faults = ClusterUserFaults(cluster, cluster.commands, self.show.line)
                cluster.at_close.append(user_faults.heal_remaining)
        await record_odd_settings(cluster, self.recording.record, self.show)  # those that differ from the plan
        await load.await_clients(self._clients)
        if self._faults_of_clients():
            load.record_client_threads()
        await load.observers.start_monitoring()

    def _faults_of_clients(self) -> list[str]:
        """Return the faults that hit client hosts, including those that an adaptive plan may draw."""
        adaptive_specs = self.plan.nemesis.faults if self.plan.nemesis.adaptive else ()
        scheduled_specs = [fault.spec for fault in self._faults]
        return [spec for spec in (*adaptive_specs, *scheduled_specs) if names_clients(spec)]

    def _record_meta(self) -> None:
        """Record the history's header (meta), and which replica groups join only later.

        The header has the minimum counts of operations that a verdict needs (`gates`). The load gets them, too.
        """
        meta = meta_value(self.cluster, self.recording.run_id, self.cluster.seed, len(self._load.threads))
        if causes := missing_causes(self.plan, self.cluster.seed):
            meta["missing_causes"] = causes
        self._load.use_gates(meta)
        self.recording.record.meta(meta)
        record_late_groups(self.cluster, self.recording.record)

    async def load_and_break(self) -> None:
        """Begin the clients' load, run the plan's faults beside it, and end it. Each phase is timed."""
        load = self._load
        service_watch = self._make_service_watch()
        scheduler = self._make_scheduler(service_watch)
        self._record_phase_end(Phase.TOPICS)  # the set-up of topics and clients is over
        load.warn_of_size()
        load.begin(scheduler, is_idle=any(fault.begins_idle for fault in self._faults))  # idle: clients begin paused
        self._announce_load()
        await load.age_stores()  # fills the stores before the first fault, if the plan asks for that
        faults = asyncio.get_running_loop().create_task(self._run_faults(scheduler))
        faults.add_done_callback(lambda _: self._record_phase_end(Phase.FAULTS))
        await self._await_end_of_load(scheduler, faults, service_watch if self.plan.awaits_service else None)
        self._waits.record()
        self._record_phase_end(Phase.RECOVERY)
        self._record_replay_differences()

    async def drain(self) -> None:
        """Heal all faults, wait for the cluster, and make the final reads."""
        await drain_run(self._load, has_hit_stores=hits_stores(self.plan), before_end=self._before_end)

    def _make_service_watch(self) -> ServiceWatch | None:
        """Return the object that waits until the cluster serves its clients; None if the plan has no such waits.

        Its three callbacks read the workers' counts, record a node's replacement, and tell whether the load is paused.
        """
        load = self._load
        if self.plan.awaits_service or self.plan.nemesis.situations:  # situations are scripted sequences of faults
            return ServiceWatch(self.cluster, load.pool.progress.values, load.report_operator, load.pool.is_idle)
        return None

    def _announce_load(self) -> None:
        """Show a line such as "load begins: 200 sends/s for 30s"."""
        plan = self.plan
        aging = "until the stores have aged, and then " if plan.aging.is_wanted else ""
        self.show.line(f"load begins: {plan.load.rate} {plan.load.declared.unit}/s {aging}for {plan.time_limit}")

    def _make_scheduler(self, service: ServiceWatch | None) -> FaultScheduler:
        """Return the scheduler that injects and heals the plan's faults.

        With ``service``, a fault can wait until the cluster serves its clients.
        """
        load = self._load
        return FaultScheduler(
            self._faults_for_actual_leader(),
            load.world(),  # the faults' access to the cluster and the clients
            FaultRecorder(self.recording.journal, self.folder.faults),
            after_permanent=load.replace_destroyed,
            say=self.show.line,
            after_healing=load.note_healing,
            service=service,
            # This delays a fault while all sends are refused, and returns whether the load goes on.
            may_begin=lambda _: load.refusals.hold_fault(load.clock),
            pacing=self._waits,
            replayed=self.replayed,
        )

    def _record_replay_differences(self) -> None:
        """If this run is a replay, record which of its faults were not those of the replayed run."""
        if self.replayed is None:
            return
        if differences := self.replayed.differences(injections(self.folder)):
            self.recording.record.note("replay-differs", {"release": self.replayed.release, "faults": differences})

    def _faults_for_actual_leader(self) -> tuple[FaultPlan, ...]:
        """Return the plan's faults, adjusted to the elected leader.

        If the plan assumes that n1 leads and n2 does, the names n1 and n2 are swapped in all faults.
        """
        assumed_leader = self.plan.nemesis.first_leader
        actual_leader = self._load.first_leader()
        return with_leader(self._faults, assumed_leader, actual_leader)

    async def _run_faults(self, scheduler: FaultScheduler) -> None:
        """Inject and heal the plan's faults. If they are chosen during the run (`adaptive`), also write a plan file
        that replays them."""
        load = self._load
        if not self.plan.nemesis.adaptive:
            await scheduler.run(load.clock)
            return
        adaptive_faults = AdaptiveFaults(self.cluster, scheduler, load.clock, load.acknowledged, load.gates, load.waits)
        await adaptive_faults.run()
        # `schedule` returns the plan with the faults that were chosen.
        replay_plan = adaptive_faults.schedule(with_copied_system_file(self.plan, self.folder))
        store_plan(self.folder.schedule, write_plan(replay_plan))

    async def _await_end_of_load(
        self, scheduler: FaultScheduler, faults: Awaitable[None], service: ServiceWatch | None
    ) -> None:
        """Wait for the time limit, for what the gates still lack, and for the task that runs the ``faults``. Then stop
        the load.

        With overtime, the clients keep sending past the limit until the cluster has recovered. An open-ended plan
        always has overtime, and also runs the faults that have not begun yet.
        """
        load = self._load
        if await self._waits.await_time(self.plan.time_limit.ns) and not self.plan.is_open_ended:
            await self._waits.before_end(scheduler)
        if self._has_overtime() and not load.clock.stopped.is_set():
            if not self.plan.is_open_ended:
                self._cancel_waiting_faults()
            await load.run_overtime(faults, await_recovery=None if service is None else service.recovery)
            if self.plan.is_open_ended:
                await self._waits.before_end(scheduler)
        load.stop()
        await faults

    def _has_overtime(self) -> bool:
        """Return whether the plan or the tested system lets the load go on past its time limit."""
        return self.plan.is_open_ended or bool(driver_of(self.plan).overtime_ns)

    def _cancel_waiting_faults(self) -> None:
        """Cancel the faults that have not begun, by stopping the clock on which they wait. The load goes on with a new
        clock."""
        self._load.stop()
        self._load.renew_clock()

    def _fail(self, error: SetupError) -> None:
        """End the run at once with this error."""
        self._interruption.fail(error)

    def _record_time_of_first_ack(self) -> None:
        """Store in the timings how long after the run's request the first send was acknowledged."""
        first_ns = self._load.first_acknowledgement_ns()
        if first_ns is not None and not self.plan.simulated:
            self.timings.first_ack = (self.recording.journal.start_ns + first_ns) / 1e9 - self._began

    def _record_phase_end(self, phase: Phase) -> None:
        """Record the time and the CPU use of a phase that has just ended. A simulated run measures none."""
        if self._phase_meter is not None:
            self._phase_meter.end(phase)
