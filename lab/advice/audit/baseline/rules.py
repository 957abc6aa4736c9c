"""Defines the rules that only `lab audit --baseline` reports, such as a change that could not be compared. Pure."""

from dataclasses import replace
from typing import Final

from lab.advice.audit.unjudged_rules import unjudged_findings
from lab.advice.findings.finding import Counted, Finding, Severity
from lab.advice.findings.rule import Match, Rule
from lab.advice.findings.unjudged_item import Relevance, UnjudgedItem

IN_BASELINE: Final = "{} in the baseline"

PROMISES_LESS: Final = Rule[None](
    id="promises-less",
    finds="a change after which a topic, a consumer or a producer promises less",
    severity=Severity.LOSS,
    change="undo the change",
    counted=Counted.NEVER,
)
NOT_COMPARED: Final = Rule[None](
    id="not-compared",
    finds="a changed line of code that may decide a loss; a changed setting that no forecast covers; "
    "a cluster, a number of nodes or a binding that only one side tells",
    severity=Severity.DOUBT,
    cost="the change may promise less",
    change="review the change yourself, and pass --accept not-compared",
    counted=Counted.NEVER,
)
TOPIC_REMOVED: Final = Rule[None](
    id="topic-removed",
    finds="a topic, stream or queue that only the baseline has",
    severity=Severity.LOSS,
    milder="a note unless an operator deletes it",
    cost="it is no longer judged",
    change="restore it, or pass --accept topic-removed:NAME if its messages are no longer needed",
    counted=Counted.NEVER,
)
CLIENT_REMOVED: Final = Rule[None](
    id="client-removed",
    finds="a producer or a consumer that only the baseline has",
    severity=Severity.FACT,
    cost="it is no longer judged",
    change="restore it if it still runs",
    counted=Counted.NEVER,
)
CLUSTER_REMOVED: Final = Rule[None](
    id="cluster-removed",
    finds="a cluster that only the baseline has",
    severity=Severity.FACT,
    cost="it is no longer judged",
    change="restore it if it still runs",
    counted=Counted.NEVER,
)
UNSAFE_RESTART: Final = Rule[None](
    id="unsafe-restart",
    finds="a change that loses messages if a restart deploys it, such as turning on Valkey's `appendonly`",
    severity=Severity.RISK,
    counted=Counted.NEVER,
)
RULES: Final = (PROMISES_LESS, NOT_COMPARED, UNSAFE_RESTART, TOPIC_REMOVED, CLIENT_REMOVED, CLUSTER_REMOVED)


def not_compared_finding(problem: str, place: str, *, change: str = "", topics: tuple[str, ...] = ()) -> Finding:
    """Return the finding that something could not be compared with its earlier version. It makes the exit code 3
    (unknown)."""
    return NOT_COMPARED.finding(Match(problem, place, change=change, topics=topics, is_undecided=True))


def changed_unjudged_finding(unjudged_item: UnjudgedItem, *, is_gone: bool = False) -> Finding:
    """Return the finding that a part which the audit could not judge is new or changed, or with ``is_gone`` removed.
    --accept excuses the finding by its usual id, and also by `not-compared`."""
    (finding,) = unjudged_findings([replace(unjudged_item, relevance=Relevance.DECIDING)])
    finding = replace(finding, replaces=NOT_COMPARED.id)
    if not is_gone:
        return replace(finding, cost=f"this is new or has changed, and {finding.cost}")
    return replace(
        finding,
        place=IN_BASELINE.format(finding.where),
        location=None,
        cost="this was not judged there, so its change is not compared",
        change=NOT_COMPARED.change,
        command="",
    )
