"""Names the harms of a cut that the audit finds in a user's files, and that no run of the matrix can show."""

from collections.abc import Iterator
from typing import Final

from checkers.text.escaping import visible_line
from lab.advice.assessment.untested_code import untested_code_findings
from lab.advice.assessment.weakest_topic import worse_topics
from lab.advice.audit.audit import audit_cluster
from lab.advice.config_parsing.configuration import Configuration
from lab.advice.events.catalogue import EVENTS
from lab.advice.findings.forecast import Failure

_EVENTS: Final = [event for event in EVENTS if Failure.LEADER_ALONE in event.failures]


def untested_harms(configuration: Configuration, *, is_topic_named: bool) -> Iterator[str]:
    """Yield a sentence for each error in the applications that the lab's clients lack, and for the untried topics that
    a cut may harm more, unless the user has named the topic. Raises PlanError."""
    audit = audit_cluster(configuration)
    assert audit.judge_topic is not None
    tried = configuration.inventory.tried
    for finding in untested_code_findings(configuration, audit.judge_topic(tried).subject):
        if not finding.harmed_by or any(finding.harms(frozenset(event.failures)) for event in _EVENTS):
            place = finding.where or "your application"
            yield visible_line(f"No run tests {place}: {finding.sentence} Fix: {finding.change}.")
    if not is_topic_named and (worse := worse_topics(audit, tried, [event.name for event in _EVENTS])):
        yield visible_line(f"No run tests {'; '.join(worse[:3])}, which may fare worse; --topic chooses one.")
