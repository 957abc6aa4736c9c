"""The third phase of a run: heals all faults, reads every message back, and records the evidence left on the nodes.

`lab.stages.draining.drain` has the steps of the reading.
"""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field
from functools import partial

from checkers.declarations.claims import Claims
from checkers.declarations.drain_rules import EARLY_END, DrainRule
from lab.errors import SetupError
from lab.load.workers.messages import JournalSize, ReportJournalSize
from lab.load.workers.pool import WorkerPool
from lab.plan.plan import Drain as Bounds
from lab.plan.plan import Plan
from lab.plan.topology import Queue
from lab.show import Show
from lab.stages.draining.client_workers import ClientWorkers
from lab.stages.draining.drain import READY_POLL_S, DrainPhase, Outcome, render_step
from lab.stages.draining.drain_limits import brief_bounds, drain_bounds
from lab.stages.draining.drain_target import DrainTarget
from lab.stages.draining.final_key_reads import read_keys
from lab.stages.draining.held_messages import HeldMessages
from lab.stages.draining.store_evidence import store_evidence
from lab.stages.journaling.lab_journal import LabJournal, thinned
from lab.stages.journaling.run_recording import RunRecording
from lab.stages.loading.load_phase import WORKER_READY_S, LoadPhase
from lab.stages.tested_cluster.testcluster import TestCluster
from lab.stages.waits import Waits


async def drain_run(load: LoadPhase, *, has_hit_stores: bool, before_end: Callable[[], None] = lambda: None) -> None:
    """Carry out the last phase of a run: read all messages back, and record the evidence that is left on the nodes.

    ``has_hit_stores`` says whether a fault has acted on a node's files. ``before_end`` may write further events.
    Raises SetupError if a worker hangs or has died.
    """
    _record_samples(load)
    outcome = await _read_back(load)  # first ends the load and heals all faults
    await load.observers.stop()
    await _record_evidence(load, outcome, has_hit_stores=has_hit_stores)
    load.recording.record.skipped_load(sum(worker.skipped for worker in load.pool.progress.values()))
    before_end()
    load.recording.record.phase("drain-end")


async def _record_evidence(load: LoadPhase, outcome: Outcome, *, has_hit_stores: bool) -> None:
    """Record the final state of consumer groups, node logs, the stores that a fault has hit, and workers' journals."""
    cluster = load.cluster
    recording = load.recording
    await _record_consumer_group(cluster, recording, outcome)
    _record_logs(cluster, recording)
    if cluster.system.declaration.stores_need_evidence and has_hit_stores:
        await _record_store_evidence(cluster, recording, outcome)
    recording.sizes |= await _journal_sizes(load)


async def _record_store_evidence(cluster: TestCluster, recording: RunRecording, outcome: Outcome) -> None:
    """Record whether the messages really lay in the folders that the faults have hit.

    To find that out, the nodes may be restarted with empty folders. Those exits are no part of the run.
    """
    cluster.stop_supervising()
    recording.ignore_exits()
    recording.record.note("stores", await store_evidence(cluster, recording.run_id, stays_down=outcome.stays_down))


def _record_samples(load: LoadPhase) -> None:
    """Write one history event for each process, with a thinned-out series of its CPU and memory use.

    The event of a client worker also has the ids of its client threads.
    """
    recording = load.recording
    for event in thinned(load.cluster.folder.metrics, recording.journal.start_ns):
        client_ids = load.thread_numbers(event["node"])
        recording.record.note("node-samples", {**event, "clients": client_ids} if client_ids else event)


async def _read_back(load: LoadPhase) -> Outcome:
    """Heal all faults, wait until the cluster is ready, and read all messages back. A run that is already known to be
    invalid gets shorter time limits."""
    _announce_drain(load)
    claims = _get_claims_and_record_differences(load)
    bounds = drain_bounds(load.cluster.plan.drain, load.cluster.system.declaration)
    violation = load.certain_violation()
    if violation:
        bounds = brief_bounds(bounds, claims.election_s)
        _report_early_end(load, violation, bounds)
    retention_settings = [limit.setting for limit in claims.limits]
    return await _drain_phase(load, bounds, retention_settings, is_brief=bool(violation)).run()


def _announce_drain(load: LoadPhase) -> None:
    """Tell the user that the load ends, and what follows."""
    sends_messages = load.cluster.system.abilities.calls is None
    data = "messages" if sends_messages else "keys"
    load.show.line(f"load ends; now all faults are healed, the cluster gets ready, and all {data} are read back")


def _get_claims_and_record_differences(load: LoadPhase) -> Claims:
    """Return the running system's guarantees (claims), and record how it differs from the user's deployment."""
    nodes_by_group = {group.name: group.nodes for group in load.cluster.topology.groups}
    claims = load.cluster.system.claims(nodes_by_group)
    load.recording.record.differences(claims.differences)
    return claims


def _report_early_end(load: LoadPhase, violation: str, bounds: Bounds) -> None:
    """Record and print that a `violation` has already failed the run, so that its last phase is shortened."""
    load.recording.record.note(EARLY_END, violation)
    load.show.line(f"{violation}, so the cluster gets only {bounds.recover_within} to recover")


def _drain_phase(load: LoadPhase, bounds: Bounds, retention_settings: Sequence[str], *, is_brief: bool) -> DrainPhase:
    """Build the last phase of a run (drain), which heals all faults and reads all messages back.

    `bounds` are its time limits. `is_brief` is for a run that has already failed: it neither restarts a hung cluster
    nor looks for vanished topics.
    """
    assert load.scheduler is not None, "the load has begun"
    cluster = load.cluster
    abilities = cluster.system.abilities
    record = load.recording.record
    stalled_s = load.recording.machine.meter.stalled_s
    workers = PhaseRecordingWorkers(load.pool, cluster.plan, record, load.waits, stalled_s)
    return DrainPhase(
        cluster.topology,
        bounds,
        DrainTarget(cluster, load.scheduler, record, load.waits),  # heals, restarts and queries the nodes
        workers,
        ShownSteps(record, load.show),  # records and prints each step
        consumes=cluster.plan.load.consumes,
        consuming_removes=abilities.consuming_removes,
        held_back=_unpublished_messages(load),  # delayed or uncommitted ones
        limits=retention_settings,
        clock=cluster.clock,
        waits=load.waits,
        recovery=None if is_brief else load.limits,  # how long each group may still take to recover
        record_vanished=None if is_brief else load.holdings.record_vanished,
        read_keys=_key_reader(cluster, workers, load.recording.run_id),  # None unless it is a key-value workload
        is_brief=is_brief,
        stalled_s=stalled_s,
        poll_s=cluster.plan.poll_pause_s(READY_POLL_S),
    )


def _unpublished_messages(load: LoadPhase) -> HeldMessages | None:
    """Return a tracker of the delayed or uncommitted messages that leaders hold back; None if the system has none."""
    abilities = load.cluster.system.abilities
    if abilities.held_back is None:
        return None
    return HeldMessages(abilities.held_back, abilities.release_within_s, load.recording.record.note)


def _key_reader(
    cluster: TestCluster, workers: PhaseRecordingWorkers, run: str
) -> Callable[[int, int], Awaitable[tuple[bool, str]]] | None:
    """Return the function for the final read of a key-value workload; None if the workload sends messages.

    The function takes (round number, deadline in ns) and returns (ok, description).
    """
    key_workload = cluster.system.abilities.calls
    return None if key_workload is None else partial(read_keys, cluster, workers, key_workload.traits, run)


async def _record_consumer_group(cluster: TestCluster, recording: RunRecording, outcome: Outcome) -> None:
    """Record what the brokers know of each consumer group in the end."""
    for group in cluster.system.abilities.consumer_groups:
        if state := await group.final_state(cluster, outcome.sentinels):
            recording.record.note("group-final", state)


def _record_logs(cluster: TestCluster, recording: RunRecording) -> None:
    """Scan the nodes' log files, and record in the history the forbidden lines (`log_patterns`) and the elections."""
    declaration = cluster.system.declaration
    record = recording.record
    record.patterns(cluster.folder, cluster.supervisor.nodes(), declaration.log_patterns, declaration.log_files)
    if (logs := cluster.system.abilities.election_logs) is None:  # this system's logs are not parsed for elections
        return
    for group in cluster.topology.groups:
        for node in (*group.nodes, *group.spares):
            for election in logs.events(node, recording.journal.start_ns, cluster.supervisor.starts.get(node, ())):
                record.note("election", election)


async def _journal_sizes(load: LoadPhase) -> dict[str, int]:
    """Return how many bytes each worker has written. A journal that is shorter when it is read was damaged."""
    load.pool.send(ReportJournalSize())
    try:
        return {journal.host: journal.size for journal in await load.pool.collect(JournalSize, WORKER_READY_S)}
    except TimeoutError as error:
        raise SetupError(f"{error}, and nothing was judged: run again") from None


# --- Writes the progress of the drain to the history and to the screen.


class PhaseRecordingWorkers(ClientWorkers):
    """Records the end of the load at the moment when no operation is outstanding any more."""

    def __init__(
        self, pool: WorkerPool, plan: Plan, record: LabJournal, waits: Waits, stalled_s: Callable[[], float]
    ) -> None:
        super().__init__(pool, plan, waits, stalled_s)
        self._record = record

    async def stop_load(self) -> tuple[bool, str]:
        """Stop the load, and record its end and the beginning of the drain. Return whether all operations have ended,
        with a description."""
        done = await super().stop_load()
        self._record.phase("load-end")
        self._record.phase("drain-begin")
        return done


@dataclass(frozen=True, slots=True)
class ShownSteps:
    """Records the steps of the drain, and prints those that have failed."""

    record: LabJournal
    show: Show
    _is_ready: dict[str, bool] = field(default_factory=dict)

    def step(self, rule: str, scope: str, ok: bool, detail: str, excluded: Sequence[str]) -> None:
        """Record the result of one step (`rule`) of a run's final recovery and read.

        `scope` is a queue, a replica group or everything; `excluded` are the nodes that the plan has removed. A queue's
        step is printed only if it failed although the queue's group was ready.
        """
        self.record.step(rule, scope, ok, detail, excluded)
        if rule == DrainRule.READY:
            self._is_ready[scope] = ok  # for the later steps of this group's queues
        is_of_one_queue = "/" in scope  # only the name of a queue has a slash
        if not ok and (not is_of_one_queue or self._is_ready.get(Queue.parse(scope).group, True)):
            self.show.line(render_step(rule, scope, ok, detail[:160]))
