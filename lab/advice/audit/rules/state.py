"""The audit rule that reports nodes or replicas that are down, by the saved output of a cluster's admin commands.

Pure.
"""

from collections.abc import Iterator
from dataclasses import replace

from lab.advice.audit.rule_input import RuleInput, match_at_places
from lab.advice.findings.finding import Severity
from lab.advice.findings.forecast import WITH_DISK, Failure
from lab.advice.findings.rule import Match, Rule


@Rule[RuleInput](
    id="degraded",
    finds="a dump with stopped nodes, a network partition, or replicas that are not in sync",
    severity=Severity.LOSS,
    cost="one more failure may stop the service",
    change="repair the cluster, and dump it again",
    about="quorum",
)
def degraded(rule_input: RuleInput) -> Iterator[Match]:
    """Yield a match for each outage that a dump shows in the cluster or in this topic. It counts as a loss if only one
    copy is left."""
    subject = rule_input.subject
    for outage in subject.configuration.deployment.outages:
        if outage.topic in ("", subject.topic):
            match = match_at_places(outage.problem, [outage.place])
            if outage.leaves_one_copy:
                cost = "sends may be refused now, and the messages that only the leader has are lost with its disk"
                yield replace(match, cost=cost, harmed_by=WITH_DISK)
            else:
                yield replace(match, severity=Severity.OUTAGE, harmed_by=(frozenset({Failure.BROKER_DOWN}),))
