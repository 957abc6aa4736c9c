"""Puts the audit into the result of an assessment, and compares each row with its forecast."""

import contextlib
from collections.abc import Iterator, Mapping
from dataclasses import replace

from lab.assessment.contradictions import contradiction_text
from lab.assessment.result import Candidate, Row
from lab.audit.audit import audit_cluster
from lab.audit.report import topic_choice
from lab.audit.result import Audit, JudgedTopic, merge_findings
from lab.audit.sources import auditable_configuration
from lab.errors import PlanError
from lab.events import Event
from lab.events.forecasts import forecast_of, with_findings
from lab.events.user_topic import Subject
from lab.findings.finding import Finding
from lab.findings.forecast import Failure
from lab.plans.plan import Plan
from lab.systems.config_parsing.configuration import Configuration


class AuditedRows:
    """The audit of one candidate, whose checked plan has only the user's settings. Raises PlanError."""

    def __init__(self, configuration: Configuration, plan: Plan) -> None:
        self._audit = audit = audit_cluster(configuration, plan=plan)
        self._tried = tried = configuration.inventory.tried
        assert audit.judge_topic is not None
        others = [one for one in configuration.inventory.topics if tried and one != tried and one.name == tried.name]
        groups = [group for group in map(audit.find_group, others) if group is not None]
        of_containers = _of_compose_file(configuration, audit)
        self._findings = merge_findings([*audit.findings, *of_containers])
        self._further = [*of_containers, *(one for group in groups for one in _of_consumer(group.judged))]
        self._judged = {frozenset[tuple[str, str]](): audit.judge_topic(tried)}

    @property
    def subject(self) -> Subject:
        """The topic that the lab builds. Only the text of a compose file tells how it is deployed."""
        subject = self._judged[frozenset()].subject
        with contextlib.suppress(PlanError):
            deployment = auditable_configuration(subject.configuration).deployment
            return replace(subject, configuration=replace(subject.configuration, deployment=deployment))
        return subject

    def row(self, row: Row, event: Event, changes: Mapping[str, str]) -> Row:
        """Return the row of a run with these changed settings, with its forecast and without a contradicted promise."""
        judged = self._with(changes)
        forecast = next((one for one in judged.forecasts if one.event == event.name), None)
        forecast = forecast or with_findings(forecast_of(event, judged.subject.claims), judged.findings)
        findings = (*judged.findings, *self._further)
        against = tuple({one.kind: one for one in reversed(findings) if one.harms(forecast.failures)}.values())
        row = replace(row, forecast=forecast, contradicted_by=against)
        row = replace(row, against_forecast=contradiction_text(row, forecast))
        if not row.is_promised or not (against or forecast.loss):
            return row
        reasons = " ".join(f"{one.where}: {one.sentence}" for one in against) or forecast.why
        return replace(row, is_promised=False, promise=f"Your cluster may do worse than this run. {reasons}")

    def candidate(self, candidate: Candidate) -> Candidate:
        """Return the candidate with the findings of all topics."""
        configuration = replace(candidate.configuration, inventory=candidate.configuration.inventory.without_reader())
        choice = topic_choice(self._audit, self._tried)
        return replace(candidate, configuration=configuration, findings=self._findings, topic_choice=choice)

    def _with(self, changes: Mapping[str, str]) -> JudgedTopic:
        key = frozenset(changes.items())
        if key not in self._judged:
            assert self._audit.judge is not None
            self._judged[key] = self._audit.judge(self._judged[frozenset()].subject.changed(changes))
        return self._judged[key]


def _of_compose_file(configuration: Configuration, audit: Audit) -> list[Finding]:
    """Return what the text of a compose file shows and its running containers do not, such as a missing volume."""
    try:
        files = auditable_configuration(configuration)
        findings = () if files is configuration else audit_cluster(files).findings
    except PlanError:
        return []
    known = {finding.kind for finding in audit.findings}
    return [finding for finding in findings if finding.harmed_by and finding.kind not in known]


def _of_consumer(judged: JudgedTopic) -> Iterator[Finding]:
    """Yield the findings by which the death of a consumer that the lab has left out may lose messages."""
    death = frozenset({Failure.CONSUMER_DOWN})
    for finding in judged.findings:
        if finding.kind == "early-acknowledgement" or finding.harms(death):
            yield replace(finding, harmed_by=(death,))
