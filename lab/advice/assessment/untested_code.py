"""For `lab assess`: finds the audit's errors in the user's application code, which runs with the lab's clients miss."""

from collections.abc import Iterator

from lab.advice.audit.audit import audit_cluster, unjudged_topics
from lab.advice.audit.unjudged_rules import unjudged_findings
from lab.advice.config_parsing.client_values import ClientValue
from lab.advice.config_parsing.configuration import Configuration
from lab.advice.config_parsing.inventory import Inventory
from lab.advice.discovery.reading import configuration_with_code
from lab.advice.events.user_topic import Subject
from lab.advice.findings.finding import Finding
from lab.errors import PlanError


def untested_code_findings(configuration: Configuration, tested: Subject) -> list[Finding]:
    """Audit the files of an assessed cluster with their applications. Return each error and each unreadable value that
    stands in these, unless the ``tested`` topic and its clients have the same value, so that the runs show its effect.

    If the audit refuses a cluster that has applications, its reason is the only finding.
    """
    try:
        with_code = configuration_with_code(configuration.named)
        if with_code is None:
            return []
        findings = audit_cluster(with_code).findings
    except PlanError as error:
        reason = f"the audit cannot judge the applications: {' '.join(str(error).split())}"
        unjudged_item = unjudged_topics(reason, (), ())
        return unjudged_findings([unjudged_item]) if configuration.inventory.libraries else []
    untested = [
        value
        for value in _application_values(with_code.inventory)
        if not (value.text and tested.values.has(value.setting, value.text))
    ]
    return [
        finding
        for finding in findings
        if (finding.is_error or finding.is_undecided) and any(_is_about(finding, value, tested) for value in untested)
    ]


def _application_values(inventory: Inventory) -> Iterator[ClientValue]:
    """Yield all values that the applications' code, libraries and frameworks give their clients and topics."""
    for client in inventory.clients:
        yield from client.values
    for use in inventory.libraries:
        yield from (*use.weak_values, *use.unread_values, *filter(None, [use.declared_topic]))


def _is_about(finding: Finding, value: ClientValue, subject: Subject) -> bool:
    """Return whether a finding stands at a line that gives a value, and is about no other setting."""
    if finding.setting and subject.name_of(finding.setting) != subject.name_of(value.setting):
        return False
    lines = {(place.path, place.line) for place in finding.places}
    if finding.location:
        lines.add((finding.location.file, finding.location.line or 0))
    return any((place.path, place.line) in lines for place in value.places)
