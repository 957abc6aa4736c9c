"""Carries out one run from its plan to its verdict: start, load and faults, drain, merge of the journals, judging.

Client workers are forked before the lab has an event loop or a long-lived thread; the nodes start at the same time. The
first Ctrl-C stops the load, then the lab heals, drains and judges as usual, for a few seconds at most. Then, or at a
second one, it takes everything down at once. SIGTERM does the same.
"""

import asyncio
import contextlib
import dataclasses
import hashlib
import os
import shlex
import signal
import time
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, field
from itertools import chain
from pathlib import Path
from typing import TYPE_CHECKING, Final

import msgspec

from checkers.facts.group_changes import LATE_GROUPS
from lab.cluster.cleanup.manifest import clean
from lab.errors import InterruptedJudgingError, SetupError
from lab.generator.faults import fault_schedule, with_leader
from lab.generator.threads import Threads, threads_of
from lab.infrastructure import Infrastructure, NodeExit
from lab.plan_checks.checked_plan import CheckedPlan
from lab.plans.plan import Plan
from lab.plans.planfile import write_plan
from lab.plans.topology import NAMESRV_PORT
from lab.recording.journal import Journal
from lab.recording.merge import merge_journals, remove_journals
from lab.recording.phases import Phase, PhaseMeter
from lab.recording.rundir import RunDir
from lab.run.drain import READY_POLL_S, DrainPhase, Outcome, drain_bounds
from lab.run.drain_reporting import PhaseRecordingWorkers, ShownSteps
from lab.run.drain_target import DrainTarget
from lab.run.fault_scheduler import FaultRecorder, FaultScheduler
from lab.run.foreign_programs import render_foreign_programs
from lab.run.lab_journal import LabJournal, thinned
from lab.run.log_file import log_workers
from lab.run.meta_event import meta_value
from lab.run.monitoring_process import MonitoringProcess
from lab.run.overtime import Overtime
from lab.run.progress_line import ProgressLine, leaders_of
from lab.run.refused_load import RefusalWatch
from lab.run.send_watch import JournalSends
from lab.run.service_watch import ServiceWatch
from lab.run.status_polling import StatusPoller
from lab.run.store_aging import age_stores
from lab.run.store_evidence import hits_stores, store_evidence
from lab.run.system_copy import with_copied_system_file
from lab.run.testcluster import TestCluster
from lab.run.waits import Waits
from lab.show import Live, Plain, Show, Silent
from lab.systems import product_of
from lab.systems.interface.contract import Views
from lab.workers.levers import NodesAndWorkers
from lab.workers.messages import Begin, Guarantees, Joined, JoinGroup, JournalSize, Ready, ReportJournalSize
from lab.workers.pool import WorkerPool
from lab.workers.worker import WorkerSpec
from lab.workloads.clients import ClientsFactory
from lab.workloads.load_clock import LoadClock
from lab.workloads.outcomes import Guarantee
from nemesis.effects import Effect
from nemesis.fault import Record, Verified
from nemesis.flaws import LeverFlaw, with_flawed_levers
from nemesis.targets import names_clients

if TYPE_CHECKING:
    from checkers.verdict import Verdict

WORKER_READY_S: Final = 20.0  # without the start of a client library that has a limit of its own
INTERRUPTED_DRAIN_S: Final = 8.0  # a healthy cluster is healed and read back in this time
BEGIN_DELAY_NS: Final = 5_000_000


@dataclass(slots=True)
class Timings:
    """When the parts of a run were finished, in seconds since the run was requested."""

    started: float = 0.0  # the cluster serves and the load begins
    first_ack: float | None = None
    load_ended: float = 0.0
    drained: float = 0.0
    down: float = 0.0
    tear_down: float = 0.0  # the duration of taking down the cluster
    judged: float = 0.0


@dataclass(frozen=True, slots=True)
class RunResult:
    """The result of a run."""

    verdict: "Verdict"
    folder: RunDir
    plan: Plan
    timings: Timings = field(default_factory=Timings)
    interrupted: bool = False  # by the operator; a batch then ends, too


def run_plan(
    checked: CheckedPlan,
    out: Path,
    show: Show | None = None,
    *,
    began: float | None = None,
    infrastructure_of: Callable[[CheckedPlan, RunDir], Infrastructure] | None = None,
) -> RunResult:
    """Carry out a plan. Raises SetupError if the cluster does not come up.

    The run stands on what `infrastructure_of` returns for its plan and folder, and on this machine without it.
    """
    began = time.monotonic() if began is None else began
    run = record_plan(checked, out, show, began=began, infrastructure_of=infrastructure_of)
    plan, folder = checked.plan, run.folder
    from lab.run.judging import judge_run  # imported late, because numpy and the templates would delay the start
    from lab.stored.index_page import write_index

    try:
        run.show.line(f"judging {merge_journals(folder, run.sizes)} events")
        remove_journals(folder)
        verdict = judge_run(folder, plan.judge.remove)
    except KeyboardInterrupt:
        raise InterruptedJudgingError(
            f"interrupted while the run was judged; its recording stays: lab report {shlex.quote(str(folder.path))}"
        ) from None
    run.timings.judged = time.monotonic() - began
    run.store_phases()
    write_index(out)
    if run.timings.first_ack is not None and not run.interrupted:
        product_of(plan).prepare_next_start(plan, [*map(folder.node, checked.topology.nodes)], run.show.line)
    return RunResult(verdict, folder, plan, run.timings, run.interrupted)


def record_plan(
    checked: CheckedPlan,
    out: Path,
    show: Show | None = None,
    *,
    began: float = 0.0,
    infrastructure_of: Callable[[CheckedPlan, RunDir], Infrastructure] | None = None,
    keeps_stores: bool = True,
) -> "Run":
    """Do what `run_plan` does before it merges the journals and judges; return the run, which has ended. Without
    ``keeps_stores``, a simulation does not write its disks to the run's folder."""
    show = show or Silent()
    plan = checked.plan
    for remark in checked.remarks:
        show.line(remark)
    for sentence in (*render_foreign_programs(plan), *checked.about_services):
        show.line(sentence)
    if not plan.simulated:
        clean()
    folder = RunDir.create(out, plan.name)
    folder.write_plan(write_plan(with_copied_system_file(plan, folder)))
    infrastructure = None if infrastructure_of is None else infrastructure_of(checked, folder)
    pool = simulation = None
    if plan.simulated:
        from lab.simulation.infrastructure import SimulatedInfrastructure  # imported late: it brings the nodes

        infrastructure = simulation = SimulatedInfrastructure(plan, checked.topology, folder, checked.seed)
        pool, simulation.writes_stores = simulation.workers, keeps_stores
        show.line("simulated: all nodes and clients run in this process, and all times are virtual")
    run = Run(checked, folder, show, began, infrastructure, pool)
    if simulation is not None:
        simulation.processes.invariants.findings.record = run.record.note
        run.before_end = simulation.processes.invariants.close
    try:
        run.go()
    finally:
        run.close()
    return run


class Run:
    """One run in progress."""

    def __init__(
        self,
        checked: CheckedPlan,
        folder: RunDir,
        show: Show,
        began: float,
        infrastructure: Infrastructure | None = None,
        pool: WorkerPool | None = None,
    ) -> None:
        self.plan = plan = checked.plan
        self.topology = topology = checked.topology
        self.folder = folder
        self.show = show
        self.seed = checked.seed
        self.timings = Timings()
        self.before_end: Callable[[], None] = lambda: None  # may write the last events of the history
        self._began = began
        self._meter = None if plan.simulated else PhaseMeter(began)
        self.cluster = TestCluster(checked, folder, infrastructure=infrastructure)
        clock = self._clock = self.cluster.clock
        self._start_ns = clock.monotonic_ns()
        if isinstance(show, Plain | Live):
            show.count_from(self._start_ns / 1e9, clock.monotonic)  # like the times in the run's report
        pid = 0 if plan.simulated else os.getpid()  # a simulated run depends on nothing but its plan
        self.run_id = hashlib.sha256(f"{plan.seed}/{clock.time_ns()}/{pid}".encode()).hexdigest()[:8]
        self._journal = Journal(folder.journal("lab"), self._start_ns, clock)
        self.record = LabJournal(self._journal, awaits_meta=True)
        self.threads: Threads = threads_of(plan, topology)
        self._client_faults = [fault for fault in fault_schedule(plan, self.seed) if names_clients(fault.spec)]
        self.pool = pool or WorkerPool(clock)
        self.cluster.client_pids = self.pool.pids
        self.cluster.roles.client_state = self.pool.state
        self.cluster.roles.client_received = self.pool.received_on
        self._load_clock = LoadClock(0, clock)
        declaration = self.cluster.system.declaration
        self._line = ProgressLine(
            plan.time_limit.ns, declaration.words.leader, is_claimed=declaration.leaders_are_claimed
        )
        self._gates: dict[str, float] = {}
        self._overtime = Overtime(
            self._acknowledged, self._clock.monotonic_ns, declaration.recover_s if plan.is_open_ended else None
        )
        self._service = None
        if plan.awaits_service:
            self._service = ServiceWatch(self.cluster, lambda: self.pool.progress.values(), self._report_operator)
        self._schedule: FaultScheduler | None = None
        self._exited_statuses: dict[str, Views] = {}  # the last answer before a node's exit
        self._interrupts = 0
        self._has_given_up = False
        self._refusals = RefusalWatch(lambda: self.pool.progress.values(), clock.monotonic)
        self._failure: SetupError | None = None  # why the main task was cancelled
        self._waits = Waits(clock)
        self._main: asyncio.Task[None] | None = None
        self._closed = False
        self.sizes: dict[str, int] = {}  # bytes written to each journal, by its writer

    def go(self) -> None:
        """Fork the workers, then run the event loop until the drain is over."""
        hosts = self.cluster.hosts
        for key in hosts.without_effect:
            remark = f"this kernel does not have {key}: after a partition TCP may wait as long as that lasted"
            self.record.note("kernel-lacks", remark)
            self.show.line(remark)
        log_workers(self.folder.log, forked=not self.plan.simulated)
        self._clients = self.cluster.system.clients(self.show.line)
        may_restart = any(fault.effects.has(Effect.ENDS_PROCESS) for fault in self._client_faults)
        self.pool.fork([self._worker(host, self._clients) for host in self.topology.clients], may_restart=may_restart)
        self.cluster.infrastructure.run(self._run_in_loop())

    @property
    def interrupted(self) -> bool:
        """Whether the operator ended the run early."""
        return self._interrupts > 0

    def close(self) -> None:
        """Take down everything that is left. May be called twice."""
        if self._closed:
            return
        self._closed = True
        try:
            self.pool.close()
            self._journal.close()
            self.sizes["lab"] = self._journal.size
            with contextlib.suppress(OSError):  # if the disk is full, writing the larger history reports it
                self.folder.written.write_bytes(msgspec.json.encode(self.sizes))
            self.cluster.infrastructure.abandon()
        finally:
            self.timings.down = self._since()
            self._end_phase(Phase.DRAIN)
            self.show.close()

    def store_phases(self) -> None:
        """Write phases.json, when the run is judged. A simulated run has none, since it depends only on its plan."""
        if self._meter is not None:
            self._meter.end(Phase.JUDGING)
            with contextlib.suppress(OSError):  # no verdict depends on it
                self.folder.phases.write_bytes(msgspec.json.encode(self._meter.phases))

    def _end_phase(self, phase: Phase) -> None:
        if self._meter is not None:
            self._meter.end(phase)

    # --- inside the loop

    async def _run_in_loop(self) -> None:
        loop = asyncio.get_running_loop()
        self._main = asyncio.current_task()
        for number in (signal.SIGINT, signal.SIGTERM):
            loop.add_signal_handler(number, self._interrupt)
        try:
            await self._carry_out()
        except asyncio.CancelledError:
            if self._failure is not None:
                raise self._failure from None
            if not self._has_given_up:
                raise
        finally:
            self._main = None
            for number in (signal.SIGINT, signal.SIGTERM):
                loop.remove_signal_handler(number)
            self._end_phase(Phase.DRAIN)  # while the nodes still report their CPU time
            before = time.monotonic()
            self.cluster.on_exit = None  # exits from here on belong to the end of the run
            await self.cluster.close()
            self.pool.close()
            self.timings.tear_down = time.monotonic() - before

    async def _carry_out(self) -> None:
        cluster, show = self.cluster, self.show
        cluster.on_exit = self._exited
        cluster.guarantees.on_change = self._guarantees
        cluster.restarts.record = self.record.note
        show.line(f"starting {self.topology.size_text()}")
        self.pool.listen()
        try:
            await cluster.open(on_started=lambda: self._end_phase(Phase.START))
        except asyncio.CancelledError:  # the recording of an interrupted start has its first event, too
            self._record_meta()
            raise
        self._record_meta()
        odd_settings = cluster.system.abilities.odd_settings
        for node in chain(self.topology.brokers, self.topology.namesrvs, *self.topology.others.values()):
            for difference in () if odd_settings is None else await odd_settings(node):
                self.record.odd_setting(node, difference)
                show.line(difference)
        await self._wait_until_ready()
        if self._client_faults:
            threads = {host: [thread.number for thread in self.threads.on(host)] for host in self.topology.clients}
            self.record.note("client-threads", threads)
        monitoring = await self._start_monitoring()
        schedule = self._schedule = self._make_schedule()
        self._end_phase(Phase.TOPICS)
        begin = self._clock.monotonic_ns() + BEGIN_DELAY_NS
        self._load_clock = LoadClock(begin, self._clock)
        self.pool.on_progress = self._progress
        self.pool.on_trouble = self._load_clock.stopped.set  # without all clients of the plan the run cannot be judged
        self.record.phase("load-begin")  # written before the first operation, however slow the machine is
        self.pool.send(Begin(begin, cluster.guarantees.by_address()))
        self.timings.started = self._since()
        aging = "until the stores have aged, and then " if self.plan.aging.is_wanted else ""
        show.line(f"load begins: {self.plan.load.rate} sends/s {aging}for {self.plan.time_limit}")
        watch = StatusPoller(cluster, self.record, self._journal.now)
        watch.start()
        if self.plan.aging.is_wanted:
            self._line.is_aging = True
            await age_stores(cluster, self._load_clock, self._acknowledged, self._waits, self.record, show)
            self._line.is_aging = False
        faults = asyncio.get_running_loop().create_task(self._run_faults(schedule))
        faults.add_done_callback(lambda _: self._end_phase(Phase.FAULTS))
        recovering_s = await self._end_load(faults, schedule)
        self._end_phase(Phase.RECOVERY)
        self.timings.load_ended = self._since()
        for value in thinned(self.folder.metrics, self._start_ns):
            client_numbers = [thread.number for thread in self.threads.on(value["node"])]
            self.record.note("node-samples", {**value, "clients": client_numbers} if client_numbers else value)
        target = DrainTarget(cluster, schedule, self.record, self._waits)
        outcome = await self._drain(target, recovering_s)
        await watch.stop()
        if monitoring is not None:
            await monitoring.stop()
        self._note_first_ack()
        declaration, consumer_groups = cluster.system.declaration, cluster.system.abilities.consumer_groups
        consumes = self.plan.load.workload != "log" and self.plan.load.consumers
        if consumer_groups and consumes and (state := await consumer_groups.final_state(cluster, outcome.sentinels)):
            self.record.note("group-final", state)
        self.record.patterns(self.folder, cluster.supervisor.nodes(), declaration.log_patterns, declaration.log_files)
        self._elections()
        if declaration.stores_need_evidence and hits_stores(self.plan):
            cluster.stop_supervising()
            cluster.on_exit = None  # the nodes may be started with empty stores, which is no part of the run
            self.record.note("stores", await store_evidence(cluster, self.run_id))
        await self._read_journal_sizes()
        self.before_end()
        self.record.phase("drain-end")
        self.timings.drained = self._since()

    async def _run_faults(self, schedule: FaultScheduler) -> None:
        """Carry out the plan's faults. Adaptive ones are stored as a plan that repeats them."""
        if not self.plan.nemesis.adaptive:
            await schedule.run(self._load_clock)
            return
        from lab.run.adaptive_faults import AdaptiveFaults  # imported late, since few runs need it

        faults = AdaptiveFaults(self.cluster, schedule, self._load_clock, self._acknowledged, self._gates, self._waits)
        await faults.run()
        self.folder.schedule.write_text(
            write_plan(faults.schedule(with_copied_system_file(self.plan, self.folder))), "utf-8"
        )

    async def _end_load(self, faults: Awaitable[None], schedule: FaultScheduler) -> float:
        """Wait for the time limit, for the injections and healings that are under way, and for any overtime. Return
        for how long that overtime has had no fault and the same running processes."""
        is_whole = await self._load_clock.until(self.plan.time_limit.ns)
        if not is_whole or not self.plan.is_open_ended:
            self._load_clock.stopped.set()
            if not is_whole or not product_of(self.plan).overtime_ns:
                await faults
                return 0.0
            self._load_clock = LoadClock(self._load_clock.begin, self._clock)
        clock = self._load_clock
        self.pool.on_trouble, self._line.is_overtime = clock.stopped.set, True
        await faults
        healed_s, processes = self._clock.monotonic(), self.cluster.running_nodes()
        if not schedule.open:
            if self._service is not None:
                await self._service.recovery(clock)
            await self._overtime.wait(clock, self._gates, len(self.topology.groups), self._waits)
        clock.stopped.set()
        self._line.is_overtime = False
        is_calm = processes.keys() >= set(self.topology.brokers) and processes == self.cluster.running_nodes()
        return self._clock.monotonic() - healed_s if is_calm else 0.0

    def _acknowledged(self) -> int:
        return sum(worker.ok - worker.weak for worker in self.pool.progress.values())

    def _record_meta(self) -> None:
        meta = meta_value(self.cluster, self.run_id, self.seed, len(self.threads))
        self._gates = meta["gates"]
        self.record.meta(meta)
        if late := sorted(self.cluster.roles.unused_groups):
            self.record.note(LATE_GROUPS, late)

    async def _start_monitoring(self) -> MonitoringProcess | None:
        """Start the plan's monitoring, if it has one."""
        if not self.plan.monitor.watches:
            return None
        hosts, (host,) = self.cluster.hosts, self.topology.monitors
        name_servers = ";".join(f"{hosts.address(node)}:{NAMESRV_PORT}" for node in self.topology.namesrvs)
        monitoring = MonitoringProcess(self.plan.monitor, hosts, host, name_servers, self._record_monitoring)
        self.cluster.at_close.append(monitoring.stop)
        await monitoring.start()
        return monitoring

    def _record_monitoring(self, f: str, value: object) -> None:
        """Record an event of the monitoring."""
        self.record.note(f, value)
        if f == "alert" and isinstance(value, dict):
            self.show.line(f"monitoring: {value['name']} {value['state']}: {value['text'][:160]}")
        elif f == "monitor-failed":
            self.show.line(f"monitoring: {value}")

    def _exited(self, ended: NodeExit) -> None:
        """Record a node's exit. The event loop calls this, and nobody would handle an error there; if the disk refuses
        the journal, the next event raises the same error."""
        if (last := self.cluster.roles.last.get(ended.node)) is not None:
            self._exited_statuses[ended.node] = last
        with contextlib.suppress(OSError):
            self.record.exit(ended)

    def _elections(self) -> None:
        """Record the elections that the nodes' logs report."""
        if (logs := self.cluster.system.abilities.election_logs) is None:
            return
        for group in self.topology.groups:
            for node in (*group.nodes, *group.spares):
                for value in logs.events(node, self._start_ns, self.cluster.supervisor.starts.get(node, ())):
                    self.record.note("election", value)

    async def _drain(self, target: DrainTarget, recovering_s: float) -> Outcome:
        self.show.line("load ends; now all faults are healed, the cluster gets ready, and all messages are read back")
        claims = self.cluster.system.claims({group.name: group.nodes for group in self.topology.groups})
        self.record.differences(claims.differences)
        phase = DrainPhase(
            self.topology,
            drain_bounds(self.plan.drain, self.cluster.system.declaration, recovering_s),
            target,
            PhaseRecordingWorkers(self.pool, self.plan, self.record),
            ShownSteps(self.record, self.show),
            consumes=self.plan.load.workload != "log" and self.plan.load.consumers > 0,
            consuming_removes=self.cluster.system.abilities.consuming_removes,
            held_back=self.cluster.system.abilities.held_back,
            limits=[limit.setting for limit in claims.limits],
            clock=self._clock,
            waits=self._waits,
            poll_s=self.plan.poll_pause_s(READY_POLL_S),
        )
        return await phase.run()

    def _make_schedule(self) -> FaultScheduler:
        flaws = [LeverFlaw(flaw) for flaw in self.plan.lever_flaws]
        world = self.cluster.world(self._journal.now)
        sends = JournalSends([self.folder.journal(host) for host in self.pool.hosts])
        world = dataclasses.replace(world, processes=NodesAndWorkers(world.processes, self.pool), sends=sends)
        world.ledger.skips_missed = self.plan.nemesis.skip_missed
        return FaultScheduler(
            with_leader(fault_schedule(self.plan, self.seed), self.plan.nemesis.first_leader, self._first_leader()),
            with_flawed_levers(world, flaws),
            FaultRecorder(self._journal, self.folder.faults),
            after_permanent=self._after_permanent,
            say=self.show.line,
            after_healing=self._overtime.note_healing,
            service=self._service,
            may_begin=lambda _: self._refusals.hold_fault(self._load_clock),
        )

    def _first_leader(self) -> str:
        views = self.cluster.last_views(self.topology.groups[0])
        return next((node for node, view in views.items() if view.leads), "")

    async def _after_permanent(self, record: Record) -> None:
        """Start an empty slave in place of a destroyed node while the load goes on, as soon as its group has a
        master."""
        if record.verified is not Verified.TRUE:
            return
        await self._load_clock.rest(self.plan.cluster.replace_after.s)
        returning = () if self._schedule is None else self._schedule.open
        for replacement in await self.cluster.operator.replace_destroyed(returning):
            self._report_operator(replacement)

    def _report_operator(self, done: str) -> None:
        self.record.note("replace", done)
        self.show.line(done)

    async def _wait_until_ready(self) -> None:
        limit = WORKER_READY_S + self._clients.start_s
        try:
            await self.pool.collect(Ready, limit)
            if join_s := self._clients.join_s:
                self.pool.send(JoinGroup(join_s))
                if not all(answer.ok for answer in await self.pool.collect(Joined, join_s + WORKER_READY_S)):
                    self.show.line(f"the consumers are not ready after {join_s:g} s; the load begins without them")
        except TimeoutError as error:
            raise SetupError(f"not ready: {error}") from None

    async def _read_journal_sizes(self) -> None:
        """Ask the workers how much they have written. A journal that is shorter when it is read was damaged
        meanwhile."""
        self.pool.send(ReportJournalSize())
        try:
            for journal in await self.pool.collect(JournalSize, WORKER_READY_S):
                self.sizes[journal.host] = journal.size
        except TimeoutError as error:
            raise SetupError(f"{error}, and nothing was judged: run again") from None

    def _guarantees(self, by_address: Mapping[str, Guarantee]) -> None:
        self.pool.send(Guarantees(dict(by_address)))

    def _progress(self) -> None:
        self._note_first_ack()
        self._end_if_refused()
        if isinstance(self.show, Silent):
            return
        statuses = {
            node: status
            for node, status in self.cluster.roles.last.items()
            if status is not self._exited_statuses.get(node)
        }
        leaders = leaders_of(self.topology.groups, statuses, self.cluster.supervisor.running_pids())
        faults = () if self._schedule is None else self._schedule.open_specs
        line = self._line.render(self._load_clock.now(), self.pool.progress.values(), leaders, faults)
        self.show.progress(" · ".join(filter(None, (self._waits.render(), line))))

    def _end_if_refused(self) -> None:
        """End the run at once if the cluster refuses all sends although no fault has begun."""
        if (
            self._main is None
            or self._schedule is None
            or self._schedule.has_begun
            or self._load_clock.stopped.is_set()
        ):
            return
        self._failure = self._refusals.error()
        if self._failure is not None:
            self._load_clock.stopped.set()
            self._main.cancel()

    def _note_first_ack(self) -> None:
        if self.timings.first_ack is None and not self.plan.simulated:
            acks = [worker.first_ack_ns for worker in self.pool.progress.values() if worker.first_ack_ns is not None]
            if acks:
                self.timings.first_ack = self._start_ns / 1e9 + min(acks) / 1e9 - self._began

    def _interrupt(self) -> None:
        self._interrupts += 1
        if self._interrupts > 1:
            self._give_up("interrupted again")
            return
        self.record.phase("interrupted")
        self._load_clock.stopped.set()
        if self._schedule is None:
            self._give_up("interrupted before the load")
            return
        self.show.line(
            f"interrupted: healing and draining for up to {INTERRUPTED_DRAIN_S:g} s, then judging what there is "
            "(again to stop at once)"
        )
        asyncio.get_running_loop().call_later(INTERRUPTED_DRAIN_S, self._give_up, "the drain is not over")

    def _give_up(self, reason: str) -> None:
        """End the run without waiting for the cluster, unless it is being taken down already."""
        if self._main is not None:
            self._has_given_up = True
            self.show.line(f"{reason}: taking everything down")
            self._main.cancel()

    def _worker(self, host: str, clients: ClientsFactory) -> WorkerSpec:
        hosts = self.cluster.hosts
        return WorkerSpec(
            host=host,
            address=hosts.address(host),
            plan=self.plan,
            run=self.run_id,
            seed=self.seed,
            start_ns=self._start_ns,
            threads=self.threads,
            name_servers=tuple(f"{hosts.address(node)}:{NAMESRV_PORT}" for node in self.topology.namesrvs),
            folder=self.folder,
            enter=lambda: hosts.enter(host),
            clients=clients,
            clock=self._clock,
            overtime_ns=product_of(self.plan).overtime_ns,
        )

    def _since(self) -> float:
        return time.monotonic() - self._began
