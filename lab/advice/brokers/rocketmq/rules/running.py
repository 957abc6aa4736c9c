"""Audit rules about the replicas of a live RocketMQ cluster that are disconnected or copy nothing. Pure."""

from collections.abc import Iterator
from typing import Final

from lab.advice.brokers.rocketmq.deployment.cluster import DeployedCluster
from lab.advice.findings.finding import Severity
from lab.advice.findings.rule import Match, Rule

_COST: Final = "what is sent now has one copy less than it seems: if the master's disk is lost, so are these messages"
_CHANGE: Final = "check the link between the two (haListenPort, or the port in dLegerPeers), and the replica's log"


@Rule[DeployedCluster](
    id="copies-nothing",
    finds="a running replica that lags and does not catch up",
    severity=Severity.LOSS,
    cost=_COST,
    change=_CHANGE,
)
def copies_nothing(cluster: DeployedCluster) -> Iterator[Match]:
    for broker in (broker for broker in cluster.broker if broker.lacks):
        problem = f"{broker.name} copies nothing from its master: it lacks {broker.lacks:,} bytes"
        yield Match(problem, broker.address, subject=broker.name)


@Rule[DeployedCluster](
    id="replicas-not-connected",
    finds="a running master to which not all replicas are connected",
    severity=Severity.LOSS,
    cost=_COST,
    change=_CHANGE,
)
def replicas_not_connected(cluster: DeployedCluster) -> Iterator[Match]:
    for name, members in cluster.groups.items():
        connected = [broker.connected for broker in members if broker.connected is not None]
        if connected and max(connected) < len(members) - 1 and not any(broker.lacks for broker in members):
            problem = f"{max(connected)} of {len(members) - 1} replicas of {name} are connected to their master"
            yield Match(problem, ", ".join(broker.address for broker in members), subject=name)
