"""Judges the topic that source code declares: a replicated one in place of an assumed one with a single copy, and a
weak one beside all others. Pure.

The code may declare others that the lab does not see, so the result is never a pass by itself.
"""

from dataclasses import replace
from typing import Final

from lab.audit.omission_rules import omission_findings
from lab.audit.result import Judged
from lab.errors import PlanError
from lab.events.user_topic import Subject
from lab.findings.omission import Omission, Omitted, Weight, digest_of
from lab.settings.assignments import Assignment, Layer, Origin, slot_of
from lab.systems.config_parsing.client_values import ClientValue

_TO_DECLARE: Final = "declare it with three replicas on disk"


def with_declared_value(subject: Subject, value: ClientValue) -> Subject:
    """Return a topic with a setting from the source code."""
    origin = Origin(Layer.FILE, value.places[0].name, value.places[0].line)
    assignment = Assignment(value.setting, value.text, origin, slot=slot_of(value.setting))
    return subject.with_values([assignment], without=[value.setting])


def of_weak_declaration(judged: Judged, value: ClientValue) -> Judged:
    """Return a result with only the findings that a declaration causes. No patch and no run of the lab has these."""
    findings = (
        replace(finding, condition="", change=_TO_DECLARE, fixes=(), event="", command="")
        for finding in judged.findings
        if finding.where == str(value.places[0])
    )
    return replace(judged, findings=tuple(findings), omissions=(), is_declared_in_code=True)


def as_declared(subject: Subject) -> Subject | None:
    """Return an assumed topic with the setting from the source code; None if there is none that replaces a default."""
    inventory = subject.configuration.inventory
    value = inventory.declared_topic
    if value is None or inventory.has_only_clients or not subject.is_assumed(value.setting):
        return None
    declared = with_declared_value(subject, value)
    try:
        fits_cluster = declared.claims.replicas <= max(subject.shape.cluster.nodes)
        return declared if fits_cluster and subject.claims.replicas == 1 else None
    except PlanError:  # the cluster cannot have such a topic, so the code is meant for another
        return None


def with_other_topics_unjudged(judged: Judged) -> Judged:
    """Return the result for a subject of `as_declared`, with the omission that says what was seen."""
    inventory = judged.subject.configuration.inventory
    value, noun = inventory.declared_topic, inventory.noun
    assert value is not None
    setting = f"{value.setting.removeprefix('topic.')}={value.text}"
    what = f"the source code declares a {noun} with {setting}; the result holds only for such {noun}s"
    step = f"if all that matter have it, pass --set {value.setting}={value.text}; or audit a dump"
    omission = Omission(Omitted.TOPIC_OR_CLUSTER, value.places[0], what, Weight.DECIDING, step)
    omission = replace(omission, cost=f"a {noun} with the default has one copy", digest=digest_of(setting))
    findings, omissions = (*judged.findings, *omission_findings([omission])), (*judged.omissions, omission)
    return replace(judged, findings=findings, omissions=omissions, is_declared_in_code=True)
