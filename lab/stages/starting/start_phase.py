"""The first phase of a run: starts the cluster, and records how it differs from the plan."""

from collections.abc import Callable
from itertools import chain

from checkers.facts.faults.group_changes import LATE_GROUPS
from lab.errors import SetupError
from lab.show import Show
from lab.stages.journaling.lab_journal import LabJournal
from lab.stages.journaling.run_recording import RunRecording
from lab.stages.tested_cluster.testcluster import TestCluster
from nemesis.world import InjectorError
lazy from lab.stages.tested_cluster.masters import Masters


async def start_nodes(
    cluster: TestCluster, recording: RunRecording, on_started: Callable[[], None] = lambda: None
) -> None:
    """Start all nodes, call ``on_started``, and return when the cluster serves its topics. Raises SetupError."""
    recording.follow_nodes()
    try:
        await cluster.open(on_started)
    except SetupError:
        if not recording.memory_kills:
            raise
        kill = recording.memory_kills[0]
        raise SetupError(f"the kernel killed the starting {kill.node} for lack of memory: {kill.limit_text}") from None
    if further_topics := [topic for topic in cluster.plan.cluster.topics if topic != cluster.plan.load.topic]:
        try:
            await Masters(cluster).create_topics(further_topics)
        except InjectorError as error:
            raise SetupError(str(error)) from None


def record_missing_kernel_settings(cluster: TestCluster, record: LabJournal, show: Show) -> None:
    """Record and show each setting of the hosts' TCP that this kernel does not have."""
    for key in cluster.hosts.without_effect:
        remark = f"this kernel does not have {key}: after a partition TCP may wait as long as that lasted"
        record.note("kernel-lacks", remark)
        show.line(remark)


def record_late_groups(cluster: TestCluster, record: LabJournal) -> None:
    """Record the groups of brokers that are unused at first, because a later step of the plan adds them to the
    topic."""
    if late_groups := sorted(cluster.roles.unused_groups):
        record.note(LATE_GROUPS, late_groups)


async def record_odd_settings(cluster: TestCluster, record: LabJournal, show: Show) -> None:
    """Record and show each setting for which a node reports another value than the plan has."""
    odd_settings = cluster.system.abilities.odd_settings
    topology = cluster.topology
    if odd_settings is None:
        return
    for node in chain(topology.brokers, topology.namesrvs, *topology.others.values()):
        for difference in await odd_settings(node):
            record.odd_setting(node, difference)
            show.line(difference)
