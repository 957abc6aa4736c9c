"""Adds the findings of `lab audit` to the result of `lab assess`, and compares each measurement with its prediction."""

import contextlib
from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace

from lab.advice.assessment.contradictions import contradiction_text
from lab.advice.assessment.event_result import Result, Row
from lab.advice.assessment.result import Candidate
from lab.advice.assessment.untested_code import untested_code_findings
from lab.advice.assessment.weakest_topic import worse_topics
from lab.advice.audit.accepting import mark_accepted
from lab.advice.audit.audit import audit_cluster
from lab.advice.audit.report import topic_choice
from lab.advice.audit.result import Audit, JudgedTopic, merge_findings
from lab.advice.audit.sources import auditable_configuration
from lab.advice.config_parsing.configuration import Configuration
from lab.advice.events.event import Event
from lab.advice.events.forecasts import forecast_of, with_findings
from lab.advice.events.user_topic import Subject
from lab.advice.findings.finding import Finding
from lab.advice.findings.forecast import Failure
from lab.errors import PlanError
from lab.plan.plan import Plan


class AuditedRows:
    """Adds the findings and forecasts of `lab audit` to the measured results of one cluster.

    `plan` is the cluster's checked plan, with only the user's settings. `accepted` are the values of --accept. Raises
    PlanError.
    """

    def __init__(self, configuration: Configuration, plan: Plan, accepted: Collection[str] = ()) -> None:
        """Audit the cluster, and collect the findings that its runs cannot show: those about its compose file, its
        applications, and the consumers of the tried topic that the lab leaves out."""
        audit = audit_cluster(configuration, plan=plan)
        assert audit.judge_topic is not None
        tried = configuration.inventory.tried
        topics = configuration.inventory.topics
        other_consumers = [topic for topic in topics if tried and topic != tried and topic.name == tried.name]
        groups = [group for group in map(audit.find_group, other_consumers) if group is not None]
        consumer_findings = [finding for group in groups for finding in _consumer_death_findings(group.judged)]
        compose_findings = _compose_file_findings(configuration, audit)
        tested = audit.judge_topic(tried)
        code_findings = [*mark_accepted(untested_code_findings(configuration, tested.subject), accepted)]

        self._audit = audit
        self._accepted = accepted
        self._tried_topic = tried
        self._findings = (*code_findings, *merge_findings([*audit.findings, *compose_findings]))
        self._untested_code = tuple(finding for finding in code_findings if not finding.is_accepted)
        self._further_findings = [*compose_findings, *consumer_findings]
        self._judged_by_changes = {frozenset[tuple[str, str]](): tested}

    @property
    def subject(self) -> Subject:
        """The tested topic with its cluster, in the form that the audit judges.

        For a compose file, the facts about the deployment are read from the file's text, since the running containers
        do not tell them.
        """
        subject = self._judged_by_changes[frozenset()].subject
        with contextlib.suppress(PlanError):
            deployment = auditable_configuration(subject.configuration).deployment
            return replace(subject, configuration=replace(subject.configuration, deployment=deployment))
        return subject

    def add_forecast(self, row: Row, event: Event, changes: Mapping[str, str]) -> Row:
        """Return the measured result of an event, together with the result that the audit predicts from the settings.

        `changes` are the settings that the run had in place of the user's. If the audit expects a loss or has a finding
        against the event, the result no longer counts as guaranteed, since the user's cluster may do worse than the
        lab's copy.
        """
        judged = self._judge_changed_topic(changes)
        forecast = next((forecast for forecast in judged.forecasts if forecast.event == event.name), None)
        forecast = forecast or with_findings(forecast_of(event, judged.subject.claims), judged.findings)
        findings = (*judged.findings, *self._further_findings)
        first_by_kind = {finding.kind: finding for finding in reversed(findings) if finding.harms(forecast.failures)}
        contradicting = tuple(first_by_kind.values())
        row = replace(row, judgement=replace(row.judgement, forecast=forecast, contradicted_by=contradicting))
        row = replace(row, judgement=replace(row.judgement, against_forecast=contradiction_text(row, forecast)))
        if not row.judgement.is_promised or not (contradicting or forecast.loss):
            return row
        reasons = " ".join(f"{finding.where}: {finding.sentence}" for finding in contradicting) or forecast.why
        return replace(
            row,
            judgement=replace(
                row.judgement, is_promised=False, promise=f"Your cluster may do worse than this run. {reasons}"
            ),
        )

    def add_findings(self, candidate: Candidate) -> Candidate:
        """Return the result of the cluster with the audit's findings for all its topics, and with the sentence that
        says which topic was tried. Unless --topic has chosen that, the result also gets the topics that may fare
        worse, and the errors whose harm its runs have not shown."""
        configuration = replace(candidate.configuration, inventory=candidate.configuration.inventory.without_reader())
        choice = topic_choice(self._audit, self._tried_topic)
        events = [
            row.event
            for row in candidate.rows
            if row.policy.is_applicable and not (row.policy.is_accepted or row.policy.gates_only_if_named)
        ]
        worse = () if configuration.named.topic else worse_topics(self._audit, self._tried_topic, events)
        passed = (row for row in candidate.rows if row.event in events and row.result is Result.UNPROMISED)
        errors = dict.fromkeys(
            finding for row in passed for finding in row.judgement.contradicted_by if finding.is_error
        )
        return replace(
            candidate,
            configuration=configuration,
            findings=self._findings,
            topic_choice=choice,
            worse_topics=worse,
            untested_code=self._untested_code,
            unreproduced=tuple(one for one in mark_accepted(errors, self._accepted) if not one.is_accepted),
        )

    def _judge_changed_topic(self, changes: Mapping[str, str]) -> JudgedTopic:
        """Return the audit's findings for the tested topic, and the results that it predicts for the events, as if
        these settings were changed. The result is cached."""
        key = frozenset(changes.items())
        if key not in self._judged_by_changes:
            assert self._audit.judge is not None
            self._judged_by_changes[key] = self._audit.judge(
                self._judged_by_changes[frozenset()].subject.changed(changes)
            )
        return self._judged_by_changes[key]


def _compose_file_findings(configuration: Configuration, audit: Audit) -> list[Finding]:
    """Return the harmful findings that only the text of a compose file shows, such as a missing volume.

    `audit` is the audit of the running containers, and the kinds of finding that it already has are left out. A cluster
    that is not given as a compose file has no such findings.
    """
    try:
        files = auditable_configuration(configuration)
        findings = () if files is configuration else audit_cluster(files).findings
    except PlanError:
        return []
    known = {finding.kind for finding in audit.findings}
    return [finding for finding in findings if finding.harmed_by and finding.kind not in known]


def _consumer_death_findings(judged: JudgedTopic) -> Iterator[Finding]:
    """Yield the audit's findings that mean a possible loss when a consumer dies, changed to apply only to that failure.

    `judged` is the audit for one of the user's consumers that the lab does not run, so no run can show such a loss.
    """
    death = frozenset({Failure.CONSUMER_DOWN})
    for finding in judged.findings:
        if finding.kind == "early-acknowledgement" or finding.harms(death):
            yield replace(finding, harmed_by=(death,))
