"""Judges the replicated topic that source code declares, in place of an assumed one with a single copy. Pure.

The code may declare others that the lab does not see, so the result is never a pass by itself.
"""

from dataclasses import replace

from lab.audit.omission_rules import omission_findings
from lab.audit.result import Judged
from lab.errors import PlanError
from lab.events.subject import Subject
from lab.findings.omission import Omission, Omitted, Weight, digest_of
from lab.settings.assignments import Assignment, Layer, Origin, slot_of


def as_declared(subject: Subject) -> Subject | None:
    """Return an assumed topic with the setting from the source code; None if there is none that replaces a default."""
    inventory = subject.configuration.inventory
    value = inventory.declared_topic
    if value is None or inventory.has_only_clients or not subject.is_assumed(value.setting):
        return None
    origin = Origin(Layer.FILE, value.places[0].name, value.places[0].line)
    assignment = Assignment(value.setting, value.text, origin, slot=slot_of(value.setting))
    declared = subject.with_values([assignment], without=[value.setting])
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
