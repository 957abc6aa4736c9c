"""The rule about lines that RocketMQ reads in another way than they seem to mean. Pure."""

from collections.abc import Iterator
from dataclasses import replace

from lab.findings.finding import Basis, Severity
from lab.findings.rule import Match, Rule
from lab.systems.rocketmq.deployment.cluster import DeployedCluster, stored_place


@Rule[DeployedCluster](
    id="doubtful-line",
    finds="a line that RocketMQ ignores or misreads: a misspelled key, a comment behind a value",
    severity=Severity.DOUBT,
    is_always_error=True,
    cost="the cluster runs with another setting than was meant",
    change="correct it",
    is_general=True,
    marks_key=True,
)
def doubtful_line(cluster: DeployedCluster) -> Iterator[Match]:
    for doubt in cluster.doubts:
        match = Match(doubt.problem, stored_place(doubt.where))
        cost = "the line is ignored and the default is in force, which puts no message at risk"
        brief = f"a harmless line is ignored, {doubt.where}"
        yield replace(match, cost=cost, basis=Basis.VENDOR_DEFAULT, brief=brief) if doubt.is_harmless else match
