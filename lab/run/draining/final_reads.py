"""Rule D6 for a workload without messages: every key that the load has used is read once more."""

import asyncio
from dataclasses import replace

from checkers.text.formatting import many
from checkers.workload_traits import ModelTraits
from lab.run.cluster.testcluster import TestCluster
from lab.run.draining.client_workers import ClientWorkers


async def read_keys(
    cluster: TestCluster, workers: ClientWorkers, model: ModelTraits, run: str, round_number: int, deadline_ns: int
) -> tuple[bool, str]:
    """Have the workers make the final reads; return whether all were answered in time, with a description."""
    from lab.workloads.final_state import needed_reads  # runs with messages do not need its imports

    journals = [cluster.folder.journal(host) for host in cluster.topology.clients]
    reads = await asyncio.to_thread(needed_reads, journals, model, run)
    if not reads.count:
        return True, "the workload has no reads"
    reads = replace(reads, round=round_number, deadline_ns=deadline_ns, excluded=cluster.roles.excluded())
    unread = await workers.read_keys(reads)
    if unread.count:
        return False, f"{unread.count:,} of {many(reads.count, 'key')} not read: {unread.error or 'the time was over'}"
    return True, f"read {many(reads.count, 'key')}"
