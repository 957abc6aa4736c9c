"""Estimates how much disk space and memory a run needs. Pure."""

import math
from typing import Final, NamedTuple

from lab.load.workloads.pacing import READ_PAUSE_S
from lab.plan.plan import Plan
from lab.plan.system_names import is_compose_file
from lab.plan.topology import Topology, disk_of, topology_of
from lab.systems import driver_of

MB: Final = 10**6
STORE_OVERHEAD_BYTES: Final = 250
"""What a replica stores for a message beside its body: header, properties, indexes, and its line in the dump."""
JOURNAL_BYTES_PER_MESSAGE: Final = 1400
"""The events of one message at most: its send, its deliveries, and the two readings at the end."""
SAMPLE_BYTES_PER_S: Final = 4000
"""The lab's samples of one node."""
JOURNAL_BYTES_PER_POLL: Final = 380
"""The two events of a poll without messages. Judging them takes about as much memory."""
SHORTEST_POLL_S: Final = 0.0002
JOURNAL_COMPRESSION_RATIO: Final = 8
JUDGING_BYTES: Final = 120 * MB
"""The memory for judging the smallest run, and for writing its report."""
JUDGING_BYTES_PER_MESSAGE: Final = 1800
JUDGING_BYTES_PER_JOURNAL_BYTE: Final = 4


class RunSize(NamedTuple):
    """The estimates for a plan."""

    disk_mb: int  # the run's folder at its peak
    kept_mb: int  # after the run, when a compressed history has replaced the journals
    memory_mb: int  # without what the servers and the clients need to run at all
    store_mb: int  # of one node


def run_size(plan: Plan) -> RunSize:
    """Estimate the size of a run that reaches its rate, and whose brokers delete nothing."""
    topology = topology_of(plan)
    # Aging is extra load that fills the stores before the first fault.
    seconds = plan.time_limit.s + (plan.aging.within.s if plan.aging.is_wanted else 0)
    messages = plan.load.rate * seconds
    nodes = len(topology.brokers) + len(topology.namesrvs) + sum(map(len, topology.others.values()))
    store_bytes = messages * stored_bytes_per_message(plan)
    sample_bytes = nodes * seconds * SAMPLE_BYTES_PER_S
    poll_bytes = seconds * _idle_polls_per_s(plan, topology) * JOURNAL_BYTES_PER_POLL
    journal_bytes = messages * JOURNAL_BYTES_PER_MESSAGE + sample_bytes + poll_bytes
    kept_bytes = store_bytes + journal_bytes / JOURNAL_COMPRESSION_RATIO
    memory_bytes = JUDGING_BYTES + messages * JUDGING_BYTES_PER_MESSAGE + sample_bytes * JUDGING_BYTES_PER_JOURNAL_BYTE
    memory_bytes += poll_bytes
    if has_stores_in_memory(plan):
        memory_bytes += store_bytes
    return RunSize(
        disk_mb=math.ceil((kept_bytes + journal_bytes) / MB),
        kept_mb=math.ceil(kept_bytes / MB),
        memory_mb=math.ceil(memory_bytes / MB),
        store_mb=math.ceil(store_bytes / storing_node_count(topology) / MB),
    )


def _idle_polls_per_s(plan: Plan, topology: Topology) -> float:
    """Return how often all consumers and readers together ask for messages while there are none."""
    load = plan.load
    polls = driver_of(plan).polls_per_round(plan)
    of_consumer = polls and polls / (load.poll_pause.s + polls * SHORTEST_POLL_S)
    return load.consumers * of_consumer + load.readers * len(topology.queues) / READ_PAUSE_S


def stored_bytes_per_message(plan: Plan) -> int:
    """Return what all replicas together store for one message."""
    replicas = max(len(group.nodes) for group in topology_of(plan).groups)
    return replicas * (plan.load.message_bytes + STORE_OVERHEAD_BYTES)


def storing_node_count(topology: Topology) -> int:
    """Return over how many nodes the messages are spread; at least one."""
    return len({node for group in topology.groups for node in group.nodes}) or 1


def has_stores_in_folder(plan: Plan) -> bool:
    """Tell whether the nodes write into the run's folder. Simulated disks, disks for power cuts and the files of
    containers are in memory instead."""
    return not plan.simulated and disk_of(plan) == "folder" and not is_compose_file(plan.cluster.system)


def has_stores_in_memory(plan: Plan) -> bool:
    """Tell whether each stored message takes memory."""
    return not has_stores_in_folder(plan) or driver_of(plan).keeps_messages_in_memory
