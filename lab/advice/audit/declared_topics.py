"""Audits the topics that an application's source code creates, with the replicas and settings that the code gives.

Pure.

A replicated topic replaces the assumed one with a single copy. A weak one is judged in addition to all others. The code
may declare further topics that the lab does not see, so the result is never a pass by itself.
"""

from dataclasses import replace
from typing import Final

from lab.advice.audit.result import JudgedTopic
from lab.advice.audit.unjudged_rules import unjudged_findings
from lab.advice.config_parsing.client_values import ClientValue
from lab.advice.events.user_topic import Subject
from lab.advice.findings.unjudged_item import Relevance, UnjudgedItem, UnjudgedKind, digest_of
from lab.errors import PlanError
from lab.plan.settings.assignments import Assignment, Layer, Origin, slot_of

_TO_DECLARE: Final = "declare it with three replicas on disk"


def apply_declared_value(subject: Subject, value: ClientValue) -> Subject:
    """Return the topic with one setting replaced by the value with which source code declares it."""
    origin = Origin(Layer.FILE, value.places[0].name, value.places[0].line)
    assignment = Assignment(value.setting, value.text, origin, slot=slot_of(value.setting))
    return subject.with_values([assignment], without=[value.setting])


def keep_declaration_findings(judged: JudgedTopic, value: ClientValue) -> JudgedTopic:
    """Return a topic's result with only the findings at the line of source code that declares the topic with the unsafe
    ``value``, such as one replica.

    These findings lose their fixes and commands, since no patch edits code, and no run of the lab has that topic.
    """
    findings = (
        replace(finding, condition="", change=_TO_DECLARE, fixes=(), event="", command="")
        for finding in judged.findings
        if finding.where == str(value.places[0])
    )
    return replace(judged, findings=tuple(findings), unjudged_items=(), is_declared_in_code=True)


def topic_declared_in_code(subject: Subject) -> Subject | None:
    """Return the topic with the replicas that the application's source code declares, to be judged in place of
    ``subject``, which has one copy only by default.

    Return None if the code declares no such topic, if a file or an option states the setting, or if the cluster cannot
    have that topic.
    """
    inventory = subject.configuration.inventory
    value = inventory.declared_topic
    if value is None or inventory.has_only_clients or subject.given_value(value.setting) is not None:
        return None
    declared = apply_declared_value(subject, value)
    try:
        fits_cluster = declared.claims.replicas <= max(subject.shape.cluster.nodes)
        return declared if fits_cluster and subject.claims.replicas == 1 else None
    except PlanError:  # the cluster cannot have such a topic, so the code is meant for another
        return None


def note_other_topics_unjudged(judged: JudgedTopic) -> JudgedTopic:
    """Return a topic's result with the caveat that it holds only for topics as the source code declares them, with
    replicas. The code may declare other topics that the lab does not see, so the caveat keeps the audit from
    passing."""
    inventory = judged.subject.configuration.inventory
    value = inventory.declared_topic
    assert value is not None
    noun = inventory.noun
    setting = f"{value.setting.removeprefix('topic.')}={value.text}"
    unjudged_item = UnjudgedItem(
        UnjudgedKind.TOPIC_OR_CLUSTER,
        value.places[0],
        f"the source code declares a {noun} with {setting}; the result holds only for such {noun}s",
        Relevance.DECIDING,
        next_step=f"if all that matter have it, pass --set {value.setting}={value.text}; or audit a dump",
        cost=f"a {noun} with the default has one copy",
        digest=digest_of(setting),
    )
    findings = (*judged.findings, *unjudged_findings([unjudged_item]))
    return replace(
        judged, findings=findings, unjudged_items=(*judged.unjudged_items, unjudged_item), is_declared_in_code=True
    )
