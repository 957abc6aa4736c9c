"""Audits one cluster: judges all its topics, groups those that are promised the same, and lists what was left out."""

from collections.abc import Hashable, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Final

from checkers.text.passwords import masked_command
from lab.audit.compose_findings import with_footprints
from lab.audit.intended_risks import with_intentions
from lab.audit.judging import Judge, node_findings
from lab.audit.omission_rules import omission_findings
from lab.audit.result import Audit, Group, Judged, merged
from lab.audit.shared_fixes import FixCheck
from lab.audit.version_rules import version_findings
from lab.discovery.user_files import UnappliedFiles
from lab.errors import PlanError
from lab.events.known_defects import known_defects_of
from lab.findings.finding import Finding
from lab.findings.omission import Omission, Omitted, Weight, digest_of
from lab.plans.mistakes import Source
from lab.plans.plan import Plan
from lab.plans.plan_from_tables import plan_from_tables
from lab.plans.topology import topology_of
from lab.settings.formats.containers import NOWHERE
from lab.settings.formats.text_files import Place
from lab.settings.grouping import grouped
from lab.systems.config_parsing.configuration import Configuration
from lab.systems.config_parsing.inventory import Inventory, TopicId
from lab.systems.registry import product_named, product_of

READ_SINGLY: Final = 100
"""Up to so many topics, findings have the lines of each. Beyond, one topic stands for those with equal settings."""


def audit_of(configuration: Configuration, *, arguments: Sequence[str] = (), plan: Plan | None = None) -> Audit:
    """Return the audit of all topics. Raises PlanError if none can be judged.

    With the ``arguments`` by which `lab assess` reads the same cluster, findings get their commands. A compose file
    that was started has its ``plan``.
    """
    plan, inventory = plan or _plan_of(configuration), configuration.inventory
    judge = Judge(configuration, plan)
    fix_check = FixCheck(judge.judge, inventory.noun)
    findings: list[Finding] = []
    unjudged: list[Omission] = []
    of_settings: list[Omission] = []
    alike: dict[Hashable, tuple[Judged, list[TopicId]]] = {}
    for topics in _with_equal_settings(inventory.topics):
        names, first = tuple(map(str, topics)), next(iter(topics), None)
        try:
            judged = judge.judge_topic(first)
        except PlanError as error:
            unjudged.append(unjudged_topics(str(error), names, inventory.topics[first] if first else None))
            continue
        findings += (
            replace(finding, topics=names, command=_command(finding, judged, first, arguments))
            for finding in judged.findings
        )
        fix_check.add(names, judged)
        of_settings += judged.omissions
        promised = tuple((title, measure.value) for title, measure in judged.measures.items())
        alike.setdefault((promised, judged.rank), (judged, []))[1].extend(topics)
    if not alike:
        raise PlanError("\n".join(dict.fromkeys(omission.what for omission in unjudged[:READ_SINGLY])))
    groups = [Group(tuple(topics), judged) for judged, topics in alike.values()]
    for judged in judge.judge_weak_declarations():
        findings += judged.findings
        groups.append(Group((), judged))
    groups.sort(key=lambda group: group.judged.rank)
    omissions = [*dict.fromkeys((*inventory.omissions, *judge.client_omissions, *unjudged))]
    findings = with_footprints(findings, configuration)
    findings = [*map(fix_check.checked, findings), *omission_findings(omissions)]
    has_servers = not inventory.has_stand_in and not inventory.has_only_clients
    subjects = [group.judged.subject for group in groups] if has_servers else []
    findings += version_findings(subjects) if subjects else []
    system, version = Path(plan.cluster.system).name, product_of(plan).version(plan)
    size = "" if inventory.has_stand_in else topology_of(plan).size_text()
    if inventory.has_only_clients:
        version, size = "", "only clients"
    lacks_nodes = any(group.judged.subject.unbuilt.lacks_nodes for group in groups)
    without_effect = () if lacks_nodes else configuration.without_effect  # it would quote the lowered values
    return Audit(
        tuple(with_intentions(merged(findings))),
        () if inventory.has_stand_in else tuple(groups),
        (": ".join(filter(None, (f"{system} {version}".strip(), size))), *inventory.overview),
        system,
        version,
        inventory.noun,
        configuration.files,
        [*configuration.topic_lines, *configuration.conditions, *without_effect],
        omissions=tuple(dict.fromkeys((*omissions, *of_settings))),
        cluster_omissions=(*inventory.omissions, *judge.client_omissions),
        nodes=inventory.nodes,
        judge=judge.judge,
        judge_topic=judge.judge_topic,
        judge_with=judge.judge_with,
        configuration=configuration,
        known_defects=known_defects_of(subjects),
    )


def audit_of_refused(system: str, inventory: Inventory, place: Place, error: PlanError) -> Audit:
    """Return the audit of a cluster whose settings were refused: the reason, and what its single nodes show."""
    reason = "; ".join(error.mistakes) if isinstance(error, UnappliedFiles) else " ".join(str(error).split())
    refusal = Omission(Omitted.TOPIC_OR_CLUSTER, place, reason, Weight.DECIDING)
    omissions = tuple(dict.fromkeys((*inventory.omissions, refusal)))
    findings = merged([*node_findings(product_named(system), inventory), *omission_findings(omissions)])
    return Audit(findings, (), (system, *inventory.overview), system, omissions=omissions, nodes=inventory.nodes)


def _plan_of(configuration: Configuration) -> Plan:
    plan, _ = plan_from_tables(configuration.tables)
    product = product_of(plan)
    if product.survey is not None:
        raise PlanError(f"only a start tells the brokers of {configuration.name}; `lab assess` starts its containers")
    return product.with_needs(plan) if product.reader() else product.with_roles(plan, Source(configuration.name))


def _with_equal_settings(topics: Mapping[TopicId, Hashable]) -> list[list[TopicId]]:
    alike = grouped(topics, lambda topic: topics[topic] if len(topics) > READ_SINGLY else topic)
    return [*alike.values()] or [[]]


def unjudged_topics(reason: str, names: tuple[str, ...], settings: Hashable) -> Omission:
    """Return the omission for topics with these settings, which cannot be judged."""
    place = replace(NOWHERE, name="".join(names[:1]))
    digest = digest_of(*names, _sorted_text(settings))
    return Omission(Omitted.TOPIC_OR_CLUSTER, place, reason, Weight.DECIDING, digest=digest, topics=names)


def _sorted_text(settings: object) -> str:
    """Return a text that is equal for equal signatures of settings, whose sets have no order."""
    if isinstance(settings, frozenset):
        return repr(sorted(map(repr, settings)))
    return repr([*map(_sorted_text, settings)]) if isinstance(settings, tuple) else repr(settings)


def _command(finding: Finding, judged: Judged, topic: TopicId | None, arguments: Sequence[str]) -> str:
    """Return the command that shows a finding; nothing if the lab cannot build what has it."""
    unbuilt, inventory = judged.subject.unbuilt, judged.subject.configuration.inventory
    if (
        not (finding.event and arguments and unbuilt.is_buildable)
        or unbuilt.disagreements
        or inventory.unbuilt.disagreements
    ):
        return finding.command
    if topic and (inventory.tried is None or (topic.consumer and topic != inventory.tried)):
        return finding.command
    choice = ["--topic", topic.name] if topic else []
    return masked_command(["lab", "assess", *arguments, *choice, "--only", finding.event, "--no-advice"])
