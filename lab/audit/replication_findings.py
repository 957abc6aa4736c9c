"""Findings about replicas of a running cluster that copy nothing. Pure."""

from collections.abc import Iterator

from lab.findings.finding import Finding, Severity
from lab.systems.rocketmq.deployment.cluster import Cluster

COST = "what is sent now has one copy less than it seems: if the master's disk is lost, so are these messages"
CHANGE = "check the link between the two (haListenPort, or the port in dLegerPeers), and the replica's log"


def replicas_that_copy_nothing(cluster: Cluster) -> Iterator[Finding]:
    """Report replicas that do not copy from their master, though they are registered."""
    for name, members in cluster.groups.items():
        still = [broker for broker in members if broker.lacks]
        for broker in still:
            yield Finding(
                "copies-nothing",
                Severity.LOSS,
                f"{broker.name} copies nothing from its master: it lacks {broker.lacks:,} bytes",
                broker.address,
                COST,
                CHANGE,
                subject=broker.name,
            )
        connected = [broker.connected for broker in members if broker.connected is not None]
        if not still and connected and max(connected) < len(members) - 1:
            yield Finding(
                "replicas-not-connected",
                Severity.LOSS,
                f"{max(connected)} of {len(members) - 1} replicas of {name} are connected to their master",
                ", ".join(broker.address for broker in members),
                COST,
                CHANGE,
                subject=name,
            )
