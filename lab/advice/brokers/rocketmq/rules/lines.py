"""The audit rule about configuration lines that RocketMQ reads in another way than they seem to mean. Pure."""

from collections.abc import Iterator
from dataclasses import replace

from lab.advice.brokers.rocketmq.deployment.cluster import DeployedCluster, stored_place
from lab.advice.brokers.rocketmq.deployment.started_brokers import DOUBTFUL_LINE
from lab.advice.findings.finding import Severity
from lab.advice.findings.rule import Match, Rule


@Rule[DeployedCluster](
    id=DOUBTFUL_LINE,
    finds="a line that RocketMQ ignores or misreads: a misspelled key, a comment behind a value",
    severity=Severity.DOUBT,
    milder="a note if the ignored line decides nothing about a loss or a failover",
    is_always_error=True,
    cost="the cluster runs with another setting than was meant",
    change="correct it",
    marks_key=True,
    comes_first=True,
)
def doubtful_line(cluster: DeployedCluster) -> Iterator[Match]:
    for doubt in cluster.doubts:
        match = Match(doubt.problem, stored_place(doubt.where), change=doubt.change)
        cost = "the line is ignored and the default is in force, which puts no message at risk"
        yield replace(match, severity=Severity.FACT, cost=cost) if doubt.is_harmless else match
