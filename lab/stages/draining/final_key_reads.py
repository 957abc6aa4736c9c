"""The final read of a key-value workload: after the faults, reads every key that the load has used once more.

This is rule D6 of `lab.stages.draining.drain` for a workload without messages.
"""

import asyncio
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Final

from checkers.declarations.workload_traits import ModelTraits
from checkers.text.formatting import many
from lab.load.workloads.final_read_types import FinalReads
from lab.stages.draining.client_workers import ClientWorkers
from lab.stages.tested_cluster.testcluster import TestCluster
from lab.systems import driver_of
lazy from lab.load.workloads.control_key import needed_control_key, needed_control_lock
lazy from lab.load.workloads.final_state import needed_reads

MAX_CONTROL_AGE_NS: Final = 120 * 10**9


async def read_keys(
    cluster: TestCluster, workers: ClientWorkers, model: ModelTraits, run: str, round_number: int, deadline_ns: int
) -> tuple[bool, str]:
    """Have the workers make the final reads; return whether all were answered in time, with a description."""
    journals = [cluster.folder.journal(host) for host in cluster.topology.clients]
    reads = await asyncio.to_thread(needed_reads, journals, model, run)
    if not reads.count:
        return True, "the workload has no reads"
    reads = replace(reads, round=round_number, deadline_ns=deadline_ns, excluded=cluster.roles.excluded())
    unread = await workers.read_keys(reads)
    if unread.count:
        return False, f"{unread.count:,} of {many(reads.count, 'key')} not read: {unread.error or 'the time was over'}"
    if model.kept_keys_may_expire:
        await _try_control_key(cluster, workers, journals, run, reads)
    elif model.name == "mutex" and model.locks_expire is not False and model.lease_s is None:
        await _try_control_lock(cluster, workers, journals, run, reads)
    return True, f"read {many(reads.count, 'key')}"


async def _try_control_key(
    cluster: TestCluster, workers: ClientWorkers, journals: Sequence[Path], run: str, finished: FinalReads
) -> None:
    """If the ``finished`` reads lack a kept key that may have expired, repeat its calls on a new key, with the same
    time between them."""
    workload = driver_of(cluster.plan).workload(cluster.plan)
    assert workload is not None, "the plan has a workload without messages"
    control = await asyncio.to_thread(needed_control_key, journals, workload.model, workload.model_traits, run)
    if control is None or control.age_ns > MAX_CONTROL_AGE_NS:
        return
    request = FinalReads((), finished.round, excluded=finished.excluded, first_node=finished.first_node)
    for wait_ns, calls in ((0, control.changes), (control.age_ns, control.reads)):
        await workers.idle(wait_ns, "a new key is aging, to show whether kept keys expire")
        deadline_ns = cluster.clock.monotonic_ns() + cluster.plan.drain.budget.ns
        await workers.read_keys(replace(request, control_calls=calls, deadline_ns=deadline_ns))


async def _try_control_lock(
    cluster: TestCluster, workers: ClientWorkers, journals: Sequence[Path], run: str, finished: FinalReads
) -> None:
    """If a kept lock was granted again, take a new one, and ask for it again at the same age. The wait has no limit,
    since a sound lock would otherwise stay undecided; it is never much longer than the run was."""
    control = await asyncio.to_thread(needed_control_lock, journals, run)
    if control is None:
        return
    request = FinalReads(
        (), finished.round, excluded=finished.excluded, process_keys=(control.name,), first_node=finished.first_node
    )
    for wait_ns in (0, control.age_ns):
        await workers.idle(wait_ns, "a new lock is aging, to show its lease; locks_expire in seconds saves this wait")
        deadline_ns = cluster.clock.monotonic_ns() + cluster.plan.drain.budget.ns
        await workers.read_keys(replace(request, deadline_ns=deadline_ns))
