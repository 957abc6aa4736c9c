"""The second phase of a run: the lab's clients send and consume while faults are injected.

A plan, a program or a person decides which faults come and when the load ends. This module is what they all share.
"""

import dataclasses
from collections.abc import Awaitable, Callable, Collection, Mapping
from functools import partial
from pathlib import Path
from typing import Any, Final

import msgspec

from checkers.history.lab_events import SHORTAGE
from lab.errors import SetupError, storage_refusal
from lab.load.workers.deployed_consumers import WorkerConsumers
from lab.load.workers.injectors import NodesAndWorkers, WorkerProducers
from lab.load.workers.messages import Begin, Guarantees, Joined, JoinGroup, Progress, Prolong, Ready
from lab.load.workers.pool import WorkerPool
from lab.load.workers.worker import WorkerSpec
from lab.load.workloads.clients import ClientsFactory
from lab.load.workloads.load_clock import LoadClock, ScheduleClock
from lab.load.workloads.outcomes import Guarantee
from lab.plan.plan import Plan
from lab.plan.schedules.threads import threads_of
from lab.plan.topology import far_clients_round_trip_s
from lab.show import Live, Show, Silent
from lab.stages.faults.fault_scheduler import FaultScheduler
from lab.stages.journaling.run_recording import RunRecording
from lab.stages.loading.gate_waits import GateWaits
from lab.stages.loading.node_table import live_table
from lab.stages.loading.overtime import Overtime
from lab.stages.loading.position_watch import PositionWatch
from lab.stages.loading.progress_line import ProgressLine, leaders_of
from lab.stages.loading.recovery_limits import RecoveryLimits
from lab.stages.loading.refusal_watch import RefusalWatch
from lab.stages.loading.send_watch import JournalSends
from lab.stages.loading.size_watch import SizeWatch
from lab.stages.observing.holdings_watch import HoldingsWatch
from lab.stages.observing.observers import Observers, name_server_addresses
from lab.stages.tested_cluster.lost_leaders import lost_leader
from lab.stages.tested_cluster.testcluster import TestCluster
from lab.stages.waits import Waits
from nemesis.catalogue import effects_of
from nemesis.effects import Effect
from nemesis.fault import Record, Verified
from nemesis.flaws import InjectorFlaw, with_flawed_injectors
from nemesis.phrases import phrase_of
from nemesis.world import World
lazy from lab.stages.loading.store_aging import age_stores

WORKER_READY_S: Final = 20.0  # without the start of a client library that has a limit of its own
BEGIN_DELAY_NS: Final = 5_000_000
WITHOUT_LIMIT_NS: Final = 12 * 3600 * 10**9


def worker_specs(
    cluster: TestCluster, recording: RunRecording, clients: ClientsFactory, overtime_ns: int
) -> list[WorkerSpec]:
    """Return the spec of the worker on each client host. Their schedules last ``overtime_ns`` beyond the plan's."""
    threads = threads_of(cluster.plan, cluster.topology)
    return [
        WorkerSpec(
            host=host,
            address=cluster.hosts.address(host),
            plan=cluster.plan,
            run=recording.run_id,
            seed=cluster.seed,
            start_ns=recording.journal.start_ns,
            threads=threads,
            name_servers=name_server_addresses(cluster),
            folder=cluster.folder,
            enter=partial(cluster.hosts.enter, host),
            clients=clients,
            clock=cluster.clock,
            overtime_ns=overtime_ns,
        )
        for host in cluster.topology.clients
    ]


def acknowledged_sends(progress: Mapping[str, Progress]) -> int:
    """Return the total of acknowledged sends in the workers' newest reports.

    `weak` acknowledgements are left out, since they promise less than the configured guarantee.
    """
    return sum(worker.ok - worker.weak for worker in progress.values())


def _has_unique_offsets(plan: Plan) -> bool:
    """Return whether two messages that are acknowledged at the same offset of a queue are a violation.

    An offset may rightly be used twice if an operator's command recreates the topic, or a transaction is not committed.
    """
    has_commands = any(step.run is not None for step in plan.fault)
    return not has_commands and not plan.load.traits.in_transactions


def _progress_line(cluster: TestCluster, time_limit_ns: int | None) -> ProgressLine:
    """Return a status line that uses the words of the cluster's system and workload."""
    system = cluster.system.declaration
    return ProgressLine(
        time_limit_ns,
        leader=system.words.leader,
        is_claimed=system.leaders_are_claimed,
        workload=cluster.plan.load.declared,
    )


class LoadPhase:
    """The load of one run. Call `await_clients`, then `begin`, and in the end `drain_run`.

    ``time_limit_ns`` is for the status line, and None if nobody knows when the load will end.
    With ``awaits_recovery``, the load goes on after the last healing for as long as the system may take to recover.
    ``on_refusal`` gets the error if the cluster refuses all sends before any fault, or the disk is full.
    ``on_shortage`` is called when the load was stopped because disk space or memory is running out.
    """

    def __init__(
        self,
        cluster: TestCluster,
        recording: RunRecording,
        pool: WorkerPool,
        show: Show,
        *,
        time_limit_ns: int | None,
        awaits_recovery: bool,
        on_refusal: Callable[[SetupError], None],
        on_shortage: Callable[[], object] = lambda: None,
    ) -> None:
        """Set up the watchers of the clients' load, and connect the cluster to the client workers. Nothing starts yet.

        With ``awaits_recovery``, the load waits for the recovery from any kind of fault. ``on_refusal`` is called
        if the cluster refuses all sends before any fault.
        """
        declaration = cluster.system.declaration
        self.cluster = cluster
        self.recording = recording
        self.pool = pool
        self.show = show  # the progress display
        self.threads = threads_of(cluster.plan, cluster.topology)
        self.observers = Observers(cluster, recording, show)  # status polls and the user's monitoring
        self.waits = Waits(cluster.clock)  # what the run is waiting for, for the status line
        self.holdings = HoldingsWatch(cluster, recording.record.note, self.waits)  # notices topics lost in a crash
        self.clock = LoadClock(0, cluster.clock)  # a placeholder until `begin`
        self.gates: Mapping[str, float] = {}  # the minimum counts of operations that a verdict needs
        self.gate_waits = GateWaits(cluster, pool, recording.machine.meter.running_ns, self.waits)
        self.delay_ns = 0  # by how much waits have moved the time limit
        self._prolonged_ns = 0  # for how long the workers may send beyond it, apart from stalls of the machine
        self.scheduler: FaultScheduler | None = None  # from `begin` on
        self.limits: RecoveryLimits | None = None  # likewise
        self._is_recovering = False  # all faults are over, and the load goes on only to show the recovery
        self.refusals = RefusalWatch(pool.progress.values, cluster.clock.monotonic, cluster.plan.load.declared.unit)
        self._on_refusal = on_refusal
        self._positions: PositionWatch | None = None  # notices two messages at one offset
        self._shown_lines: set[str] = set()
        # A background cluster has no display during its load, and its plan lacks the commands that may reuse offsets.
        self._has_display = time_limit_ns is not None and not isinstance(show, Silent)
        self._sizes = SizeWatch(cluster)
        self._on_shortage = on_shortage
        self._ends_after_faults = time_limit_ns is not None  # an experiment may go on after any wait
        self._status_line = _progress_line(cluster, time_limit_ns)
        self._overtime = Overtime(  # prolongs the load until enough sends show the recovery
            self.acknowledged,
            now_ns=recording.machine.meter.running_ns,
            recover_s=declaration.recover_s if awaits_recovery else None,
        )
        self._connect_cluster_to_workers()

    def _connect_cluster_to_workers(self) -> None:
        """Let the cluster look up the state of the client workers, and tell them when its guarantees change."""
        self.cluster.client_pids = self.pool.pids
        self.cluster.roles.client_state = self.pool.state
        self.cluster.roles.client_received = self.pool.received_on
        self.cluster.guarantees.on_change = self._send_guarantees

    def use_gates(self, meta: Mapping[str, Any]) -> None:
        """Take the gates from the value of the history's first event."""
        self.gates = meta["gates"]
        self.gate_waits.use_gates(meta)

    def acknowledged(self) -> int:
        """Return how many sends were acknowledged so far."""
        return acknowledged_sends(self.pool.progress)

    def first_acknowledgement_ns(self) -> int | None:
        """Return when the first send was acknowledged, in the time of the history; None if none was."""
        times_ns = (worker.first_ack_ns for worker in self.pool.progress.values())
        return min((time_ns for time_ns in times_ns if time_ns is not None), default=None)

    def certain_violation(self) -> str:
        """Return why the run cannot be valid any more: two messages were acknowledged at the same position of a queue,
        or a crashed node does not start. It is empty if neither has happened, or if the plan does not stop for that;
        the display shows both in any case."""
        plan = self.cluster.plan
        position = "" if self._positions is None else self._positions.reused_position()
        failed = () if plan.cluster.repair else self.cluster.restarts.failed_after_crash()
        reuse = f"two messages were acknowledged at {position}" if position else ""
        failed_start = f"{min(failed)} did not start after its crash" if failed else ""
        if reuse:
            self._status_line.has_violation = True
            self._show_once(f"violation: {reuse}")
        if failed_start:
            self._show_once(failed_start)
        if plan.drain.stop_at_violation:
            return reuse or failed_start
        return failed_start if plan.nemesis.adaptive else ""

    # --- the beginning

    def warn_of_size(self) -> None:
        """Show a line for each resource that will not suffice until the plan's time limit."""
        for shortage in self._sizes.expected_shortages():
            self.show.line(
                f"warning: this run needs about {shortage.needed_mb:,} MB of {shortage.resource.noun}, and can use "
                f"{shortage.free_mb:,} MB; if that runs out, the load ends early and the run is not valid"
            )

    async def await_clients(self, clients: ClientsFactory) -> None:
        """Wait until the workers are ready and their consumers have joined, then note which brokers have the topic.

        ``clients`` gives the timeouts. Late consumers only cause a warning; a silent worker raises SetupError.
        """
        try:
            await self.pool.collect(Ready, WORKER_READY_S + clients.start_s)
            join_timeout_s = clients.join_s
            if join_timeout_s:  # 0: these clients need no wait for their group
                self.pool.send(JoinGroup(join_timeout_s))
                answers = await self.pool.collect(Joined, join_timeout_s + WORKER_READY_S)
                if not all(answer.ok for answer in answers):
                    self.show.line(
                        f"the consumers are not ready after {join_timeout_s:g} s; the load begins without them"
                    )
        except TimeoutError as error:
            raise SetupError(f"not ready: {error}") from None
        await self.holdings.remember()  # which brokers have the topic and the consumer group before the load

    def record_client_threads(self) -> None:
        """Record which client threads run on each host, so that the checks know whom a fault of a host has hit."""
        threads = {host: self.thread_numbers(host) for host in self.cluster.topology.clients}
        self.recording.record.note("client-threads", threads)

    def thread_numbers(self, host: str) -> list[int]:
        """Return the numbers of the client threads on a host; none for the host of a node."""
        return [thread.number for thread in self.threads.on(host)]

    def world(self) -> World:
        """Return the object through which faults act on the cluster, extended so that they can also hit and pause the
        lab's clients."""
        plan = self.cluster.plan
        world = self._with_clients(self.cluster.world(now_ns=self.recording.journal.now))
        world.ledger.skips_missed = plan.nemesis.skip_missed  # whether to skip faults whose trigger never comes
        planted_bugs = [InjectorFlaw(flaw) for flaw in plan.lever_flaws]  # for tests of the lab itself
        return with_flawed_injectors(world, planted_bugs)

    def _with_clients(self, world: World) -> World:
        """Return a copy of ``world``, the handles that faults act through, with handles for the clients added."""
        load = self.cluster.plan.load
        consumers = WorkerConsumers(self.pool, self.threads, load)
        self.cluster.consumer_restarts.append(consumers.restart)
        return dataclasses.replace(
            world,
            stalled_s=self.recording.machine.meter.stalled_s,
            processes=NodesAndWorkers(world.processes, self.pool),
            sends=JournalSends(self._client_journals(), reads=self._read_operations()),
            producers=WorkerProducers(self.pool),
            consumers=consumers,
            topic_watch=self.observers.extents,
            clients_stay_connected=not load.sends_messages,  # key-value clients must reach isolated nodes, too
        )

    def _client_journals(self) -> list[Path]:
        """Return the files in which the client workers record their operations."""
        return [self.cluster.folder.journal(host) for host in self.pool.hosts]

    def _read_operations(self) -> Collection[str]:
        """Return the names of a key-value workload's read operations; none for a workload with messages."""
        key_value_workload = self.cluster.system.abilities.calls
        return () if key_value_workload is None else key_value_workload.traits.reads

    def first_leader(self) -> str:
        """Return the leader of the first replica group, according to the nodes' last statuses; "" if there is none."""
        status_by_node = self.cluster.last_views(self.cluster.topology.groups[0])
        return next((node for node, status in status_by_node.items() if status.leads), "")

    def begin(self, scheduler: FaultScheduler, *, is_idle: bool = False) -> None:
        """Tell the client workers to begin the load, and start to poll the nodes. ``scheduler`` injects the faults.

        With ``is_idle`` the clients begin paused, unless the plan wants the stores filled first (aging).
        """
        begin_ns = self.cluster.clock.monotonic_ns() + BEGIN_DELAY_NS
        self.scheduler = scheduler
        self.clock = ScheduleClock(begin_ns, self.cluster.clock, self.recording.machine.meter)
        self._watch_for_reasons_to_stop(scheduler)
        if round_trip_s := far_clients_round_trip_s(self.cluster.plan):
            self.recording.record.note("far-clients", {"round_trip_s": round_trip_s})
        self.recording.record.phase("load-begin")  # written before the first operation, however slow the machine is
        begins_paused = is_idle and not self.cluster.plan.aging.is_wanted
        self.pool.send(Begin(begin_ns, self.cluster.guarantees.by_address(), is_idle=begins_paused))
        self.observers.start_polling()
        self.recording.machine.start(on_delay=lambda delay_ns: self.pool.send(Prolong(delay_ns + self._prolonged_ns)))

    def lift_time_limit(self) -> None:
        """Let the workers send until the load is stopped. Otherwise they stop at the plan's time limit."""
        if not self._prolonged_ns:
            self._prolonged_ns = WITHOUT_LIMIT_NS
            self.pool.send(Prolong(self._prolonged_ns))

    def _watch_for_reasons_to_stop(self, scheduler: FaultScheduler) -> None:
        """Set up what may end the load early: an overdue recovery, two messages at one offset, or a failed worker."""
        self.limits = RecoveryLimits(
            self.cluster,
            now_ns=self.recording.journal.now,
            healed_ns=lambda: scheduler.healed_ns,
            meter=self.recording.machine.meter,
        )
        is_watched = self.cluster.plan.drain.stop_at_violation or self._has_display
        if is_watched and _has_unique_offsets(self.cluster.plan):
            self._positions = PositionWatch(self._client_journals())
        self.pool.on_progress = self._handle_progress
        self.pool.on_trouble = self.stop  # without all clients of the plan the run cannot be judged

    async def age_stores(self) -> None:
        """Wait until the load has filled the brokers' stores as far as the plan's table [aging] asks; return at once if
        it asks for nothing."""
        if self.cluster.plan.aging.is_wanted:
            self._status_line.is_aging = True
            await age_stores(self.cluster, self.clock, self.acknowledged, self.waits, self.recording.record, self.show)
            self._status_line.is_aging = False

    # --- for the scheduler of faults

    def note_healing(self, record: Record) -> None:
        """After a fault is healed, update the wait for sends that show the recovery, and look for changed broker
        settings."""
        self._overtime.note_healing(record)
        if not effects_of(record.kind).has(Effect.STOPS_LOAD):
            self.gate_waits.note_healing()
        self.observers.settings.note_end(record)

    async def replace_destroyed(self, record: Record) -> None:
        """After a permanent fault (``record``), wait for the plan's delay, and replace destroyed nodes by empty
        spares."""
        if record.verified is not Verified.TRUE:  # the fault is not known to have taken effect
            return
        await self.clock.sleep_unless_stopped(self.cluster.plan.cluster.replace_after.s)
        active_fault_ids = () if self.scheduler is None else self.scheduler.open
        # Nodes that a still active fault has destroyed are skipped: they return when that fault is healed.
        for replacement in await self.cluster.operator.replace_destroyed(returning=active_fault_ids):
            self.report_operator(replacement)

    def report_operator(self, done: str) -> None:
        """Record and show an administrative action of the lab, such as the replacement of a node."""
        self.recording.record.note("replace", done)
        self.show.line(done)

    # --- the end

    def stop(self) -> None:
        """Stop the load's clock, which ends every wait on it. The clients go on until the final phase (drain)."""
        self.clock.stopped.set()

    def renew_clock(self) -> None:
        """Replace the stopped clock by one that runs, so that the load can go on after its faults were stopped."""
        self.clock = ScheduleClock(self.clock.begin, self.cluster.clock, self.recording.machine.meter)

    async def await_gates(self) -> None:
        """Keep the load running until it has ample acknowledged sends for a verdict (`Overtime`), or time is up.

        Return at once if no replica group can ever get a leader again, since no send could succeed.
        """
        if self._may_serve_again():
            groups = len(self.cluster.topology.groups)
            await self._overtime.wait(self.clock, gates=self.gates, groups=groups, waits=self.waits)

    def lacks_sends(self) -> bool:
        """Return whether the gates lack sends at the end of the load, which more time may bring."""
        is_sending = not (self.pool.is_idle() or self.clock.stopped.is_set())
        return is_sending and self.gate_waits.lacking_at_end() > 0 and self._may_serve_again()

    async def await_lacking_sends(self) -> None:
        """Keep the load running until it has those sends, or no more come."""
        if self.lacks_sends():
            was_recovering = self._is_recovering
            self._is_recovering |= self._ends_after_faults and not self._has_open_faults()
            await self.gate_waits.await_end(self.clock, self._has_open_faults)
            self._is_recovering = was_recovering

    def _has_open_faults(self) -> bool:
        return self.scheduler is not None and bool(self.scheduler.open)

    def _may_serve_again(self) -> bool:
        """Return whether some replica group has a leader, or may get one."""
        return not all(lost_leader(self.cluster, self.cluster.roles, group) for group in self.cluster.topology.groups)

    async def run_overtime(
        self, faults: Awaitable[object], await_recovery: Callable[[LoadClock], Awaitable[object]] | None = None
    ) -> None:
        """Keep the clients sending past the time limit until the ``faults`` are done.

        If no fault is left active (`open`), the load also waits for the cluster's recovery.
        """
        self._status_line.is_overtime = True
        await faults
        if not self._has_open_faults():
            await self._await_final_recovery(await_recovery)
        self._status_line.is_overtime = False

    async def _await_final_recovery(self, await_service: Callable[[LoadClock], Awaitable[object]] | None) -> None:
        """Wait until the cluster serves again, if the plan has that wait (``await_service``). Then wait for the
        minimum number of sends that a verdict needs (`await_gates`)."""
        self._is_recovering = True  # from now on, the load is stopped if a group's recovery is overdue
        if await_service is not None:
            await await_service(self.clock)
        await self.await_gates()

    # --- inside

    def _send_guarantees(self, by_address: Mapping[str, Guarantee]) -> None:
        """Tell the workers what an acknowledgement of each broker promises now."""
        self.pool.send(Guarantees(dict(by_address)))

    def _handle_progress(self) -> None:
        """Handle a new report of a worker: stop the load if going on is pointless, and update the status line."""
        self.gate_waits.note_progress()
        if not self.clock.stopped.is_set():
            self._stop_at_shortage()
            self._stop_at_violation()
        self._stop_if_refused()
        self._stop_if_not_recovering()
        if not isinstance(self.show, Silent):
            self._show_progress()

    def _stop_at_shortage(self) -> None:
        """Stop the load while disk space and memory still suffice for a verdict. A full disk fails the run."""
        perhaps_stored = sum(worker.ok + worker.info for worker in self.pool.progress.values())
        try:
            if (shortage := self._sizes.shortage(perhaps_stored)) is None:
                return
            self.recording.record.note(SHORTAGE, msgspec.to_builtins(shortage))
        except OSError as error:
            self.stop()
            self._on_refusal(storage_refusal(error, self.cluster.folder.path) or SetupError(str(error)))
            return
        self.show.line(f"only {shortage.free_mb:,} MB of {shortage.resource.noun} are left, so the load ends early")
        self.stop()
        self._on_shortage()

    def _show_once(self, line: str) -> None:
        if line not in self._shown_lines:
            self._shown_lines.add(line)
            self.show.line(line)

    def _stop_at_violation(self) -> None:
        """Stop the load once the run cannot be valid any more.

        While a fault is active (`open_specs`), the load goes on, so that the fault can finish.
        """
        is_between_faults = self.scheduler is not None and not self.scheduler.open_specs
        if self.certain_violation() and is_between_faults:
            self.stop()

    def _stop_if_not_recovering(self) -> None:
        """Stop the load after the last fault if a replica group is overdue to recover, or if no group can recover.

        If faults are chosen during the run (`adaptive`), a cluster that cannot recover stops the load at any time.
        """
        if self.limits is None or self.clock.stopped.is_set():  # the load has not begun, or is over
            return
        self.limits.note_progress(self.pool.progress.values(), is_idle=self.pool.is_idle())
        if self._is_recovering and self.limits.is_any_overdue():
            self.stop()
        if (self._is_recovering or self.cluster.plan.nemesis.adaptive) and self.limits.is_beyond_recovery():
            self.stop()

    def _stop_if_refused(self) -> None:
        """Stop the load and report the error if the cluster has refused all sends before the first fault."""
        if self.scheduler is None or self.scheduler.has_begun or self.clock.stopped.is_set():
            return
        error = self.refusals.error()
        if error is not None:
            self.stop()
            self._on_refusal(error)

    def _show_progress(self) -> None:
        """Show the status line with the clients' counts, the leaders and the open faults; on a terminal also a table of
        the nodes."""
        cluster = self.cluster
        statuses = self.recording.present_statuses()
        leaders = leaders_of(cluster.topology.groups, statuses, cluster.supervisor.running_pids())
        faults = [] if self.scheduler is None else [phrase_of(spec) for spec in self.scheduler.open_specs]
        self._status_line.has_ended = self.clock.stopped.is_set()
        self._status_line.delay_ns = self.delay_ns
        self._status_line.is_waiting = bool(self._prolonged_ns)
        line = self._status_line.render(self.clock.now(), self.pool.progress.values(), leaders, faults)
        line = " · ".join(filter(None, (self.waits.render(), line)))
        if isinstance(self.show, Live):
            self.show.progress(line, live_table(cluster))
        else:
            self.show.progress(line)
