"""The rule about lines that RocketMQ reads in another way than they seem to mean. Pure."""

from collections.abc import Iterator

from lab.findings.finding import Severity
from lab.findings.rule import Match, Rule
from lab.systems.rocketmq.deployment.cluster import Cluster, stored_place


@Rule[Cluster](
    id="doubtful-line",
    finds="a line that RocketMQ ignores or misreads: a misspelled key, a comment behind a value",
    severity=Severity.DOUBT,
    is_always_error=True,
    cost="the cluster runs with another setting than was meant",
    change="correct it",
)
def doubtful_line(cluster: Cluster) -> Iterator[Match]:
    for where, problem in cluster.doubts:
        yield Match(problem, stored_place(where))
