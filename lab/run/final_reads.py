"""Rule D6 for a workload without messages: every key that the load has used is read once more."""

import asyncio

from checkers.text.formatting import many
from checkers.workload_traits import ModelTraits
from lab.run.client_workers import ClientWorkers
from lab.run.testcluster import TestCluster
from lab.workloads.recorded_calls import FinalReads, needed_reads


async def read_keys(
    cluster: TestCluster, workers: ClientWorkers, model: ModelTraits, round_number: int, deadline_ns: int
) -> tuple[bool, str]:
    """Have the workers make the final reads; return whether all were answered in time, with a description."""
    if not model.reads:
        return True, "the workload has no reads"
    journals = [cluster.folder.journal(host) for host in cluster.topology.clients]
    reads = await asyncio.to_thread(needed_reads, journals, model)
    unread = await workers.read_keys(FinalReads(tuple(reads), round_number, deadline_ns, cluster.roles.excluded()))
    if unread.count:
        return False, f"{unread.count:,} of {many(len(reads), 'key')} not read: {unread.error or 'the time was over'}"
    return True, f"read {many(len(reads), 'key')}"
