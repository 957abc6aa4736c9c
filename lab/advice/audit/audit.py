"""Audits one cluster: checks all its topics, groups those with equal guarantees, and lists what was not checked."""

from collections.abc import Hashable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Final

from checkers.text.passwords import masked_command
from lab.advice.advisors import advisor_named, advisor_of
from lab.advice.audit.compose_findings import mark_compose_findings
from lab.advice.audit.forecast_losses import with_forecast_errors
from lab.advice.audit.judging import Judge, node_findings
from lab.advice.audit.result import Audit, Group, JudgedTopic, merge_findings
from lab.advice.audit.shared_fixes import FixCheck
from lab.advice.audit.unjudged_rules import unjudged_findings
from lab.advice.audit.version_rules import differently_exposed, follows_procedure, version_findings
from lab.advice.config_parsing.configuration import Configuration
from lab.advice.config_parsing.inventory import Inventory, TopicId
from lab.advice.discovery.users_cluster import UnappliedFiles
from lab.advice.events.known_defects import known_defects_of
from lab.advice.findings.finding import Finding
from lab.advice.findings.unjudged_item import Relevance, UnjudgedItem, UnjudgedKind, digest_of
from lab.advice.grouping import grouped
from lab.errors import PlanError
from lab.plan.mistakes import ParsedToml
from lab.plan.plan import Plan
from lab.plan.plan_from_tables import plan_from_tables
from lab.plan.settings.formats.containers import NOWHERE
from lab.plan.settings.formats.text_files import Place
from lab.plan.topology import topology_of
from lab.systems.registry import driver_of

READ_SINGLY: Final = 100
"""Up to so many topics, each is judged with its own lines. Beyond that, one represents all with equal settings."""


@dataclass(slots=True)
class _TopicResults:
    """What judging all topics of a cluster has produced."""

    findings: list[Finding] = field(default_factory=list)
    groups: list[Group] = field(default_factory=list)  # the worst first
    unjudged_topics: list[UnjudgedItem] = field(default_factory=list)
    unjudged_settings: list[UnjudgedItem] = field(default_factory=list)


def audit_cluster(configuration: Configuration, *, arguments: Sequence[str] = (), plan: Plan | None = None) -> Audit:
    """Audit one cluster without running it: return its findings, and for its topics the forecasts of what each failure
    may lose. Raises PlanError if no topic can be judged.

    ``arguments`` are the command-line arguments with which `lab assess` reads the same cluster. If they are given,
    findings get a command that reproduces the problem. ``plan`` is given for a compose file whose containers were
    started.
    """
    plan = plan or _build_cluster_plan(configuration)
    inventory = configuration.inventory
    judge = Judge(configuration, plan)
    fix_check = FixCheck(judge.judge, inventory.noun)
    results = _judge_all_topics(inventory, judge, fix_check, arguments)
    subjects = [group.judged.subject for group in results.groups]

    unjudged_items = [*dict.fromkeys((*inventory.unjudged_items, *judge.unjudged_clients, *results.unjudged_topics))]
    findings = [fix_check.check_fix(finding) for finding in mark_compose_findings(results.findings, configuration)]
    findings += unjudged_findings(unjudged_items)
    # Servers that the lab has only made up have no version whose defects could be reported.
    has_servers = not inventory.has_stand_in and not inventory.has_only_clients
    exposed = differently_exposed(subjects) if has_servers else []
    if has_servers:
        findings += version_findings(exposed)
    findings = with_forecast_errors(findings, results.groups)

    system = Path(plan.cluster.system).name
    version = "" if inventory.has_only_clients else driver_of(plan).version(plan)
    lacks_nodes = any(subject.unbuilt.lacks_nodes for subject in subjects)
    without_effect = () if lacks_nodes else configuration.without_effect  # it would quote the lowered values
    defects = known_defects_of(exposed)
    return Audit(
        merge_findings(findings),
        groups=() if inventory.has_stand_in else tuple(results.groups),
        overview=(_overview_line(system, version, plan, inventory), *inventory.overview),
        system=system,
        version=version,
        noun=inventory.noun,
        files=configuration.files,
        conditions=[*configuration.topic_lines, *configuration.conditions, *without_effect],
        unjudged_items=tuple(dict.fromkeys((*unjudged_items, *results.unjudged_settings))),
        unjudged_of_cluster=(*inventory.unjudged_items, *judge.unjudged_clients),
        nodes=inventory.nodes,
        judge=judge.judge,
        judge_topic=judge.judge_topic,
        judge_with_clients=judge.judge_with_clients,
        configuration=configuration,
        named=configuration.named,
        misread_lines=inventory.misread_lines,
        known_defects=tuple(defect for defect in defects if not follows_procedure(subjects[0], defect.loss)),
    )


def _judge_all_topics(
    inventory: Inventory, judge: Judge, fix_check: FixCheck, arguments: Sequence[str]
) -> _TopicResults:
    """Return the findings of all topics, the topics grouped by equal guarantees, and what could not be judged. Raises
    PlanError if no topic can be judged.

    Each topic is also registered with ``fix_check``, which later tests whether the fix for one topic harms another.
    """
    results = _TopicResults()
    by_guarantees: dict[Hashable, tuple[JudgedTopic, list[TopicId]]] = {}
    for topics in _batch_topics(inventory.topics):
        names = tuple(map(str, topics))
        first = next(iter(topics), None)
        try:
            judged = judge.judge_topic(first)
        except PlanError as error:
            settings = inventory.topics[first] if first else None
            results.unjudged_topics.append(unjudged_topics(str(error), names, settings))
            continue
        for finding in judged.findings:
            command = _reproduction_command(finding, judged, first, arguments)
            results.findings.append(replace(finding, topics=names, command=command))
        fix_check.add(names, judged)
        results.unjudged_settings += judged.unjudged_items
        guarantees = tuple((title, measure.value) for title, measure in judged.measures.items())
        _, group_topics = by_guarantees.setdefault((guarantees, judged.rank), (judged, []))
        group_topics.extend(topics)
    if not by_guarantees:
        reasons = dict.fromkeys(unjudged_item.what for unjudged_item in results.unjudged_topics[:READ_SINGLY])
        raise PlanError("\n".join(reasons))
    results.groups = [Group(tuple(topics), judged) for judged, topics in by_guarantees.values()]
    for judged in judge.judge_weak_declarations():
        results.findings += judged.findings
        results.groups.append(Group((), judged))
    results.groups.sort(key=lambda group: group.judged.rank)
    return results


def _overview_line(system: str, version: str, plan: Plan, inventory: Inventory) -> str:
    """Return the first line of an audit: the system, its version and, if it is known, the size of the cluster."""
    title = f"{system} {version}".strip()
    if inventory.has_only_clients:
        size = "only clients"
    else:
        size = "" if inventory.has_stand_in else inventory.real_size or topology_of(plan).size_text()
    return ": ".join(filter(None, (title, size)))


def audit_refused_cluster(system: str, inventory: Inventory, place: Place, error: PlanError) -> Audit:
    """Return the audit of a cluster whose settings were rejected with ``error``. It predicts no losses, and has only
    the reason for the rejection and the findings that can be made about single nodes."""
    reason = "; ".join(error.mistakes) if isinstance(error, UnappliedFiles) else " ".join(str(error).split())
    refusal = UnjudgedItem(UnjudgedKind.TOPIC_OR_CLUSTER, place, reason, Relevance.DECIDING)
    unjudged_items = tuple(dict.fromkeys((*inventory.unjudged_items, refusal)))
    findings = merge_findings([*node_findings(advisor_named(system), inventory), *unjudged_findings(unjudged_items)])
    overview = (system, *inventory.overview)
    return Audit(
        findings,
        overview=overview,
        system=system,
        unjudged_items=unjudged_items,
        nodes=inventory.nodes,
        misread_lines=inventory.misread_lines,
    )


def _build_cluster_plan(configuration: Configuration) -> Plan:
    """Return a run plan that has the cluster and no faults; the audit derives the guarantees from it. Raises PlanError
    for a compose file whose brokers are known only after its containers have started."""
    plan, _ = plan_from_tables(configuration.tables)
    driver = driver_of(plan)
    if driver.survey is not None:
        raise PlanError(f"only a start tells the brokers of {configuration.name}; `lab assess` starts its containers")
    has_reader = advisor_of(plan).reader is not None
    return driver.with_needs(plan) if has_reader else driver.with_roles(plan, ParsedToml(configuration.name))


def _batch_topics(topics: Mapping[TopicId, Hashable]) -> list[list[TopicId]]:
    """Split the topics into batches, so that only the first topic of each batch needs to be judged.

    ``topics`` maps each topic to a value that is equal for equal settings. Up to `READ_SINGLY` topics, each is its own
    batch; beyond that, topics with equal settings share one. Without topics, there is one empty batch, which stands for
    a topic with the default settings.
    """
    if len(topics) <= READ_SINGLY:
        return [[topic] for topic in topics] or [[]]
    return [*grouped(topics, lambda topic: topics[topic]).values()]


def unjudged_topics(reason: str, names: tuple[str, ...], settings: Hashable) -> UnjudgedItem:
    """Return the record that the topics ``names`` could not be judged for this ``reason``. It has a checksum of their
    ``settings``, so that a comparison with an earlier version (--baseline) notices when these change."""
    place = replace(NOWHERE, name="".join(names[:1]))
    digest = digest_of(*names, _canonical_text(settings))
    return UnjudgedItem(UnjudgedKind.TOPIC_OR_CLUSTER, place, reason, Relevance.DECIDING, digest=digest, topics=names)


def _canonical_text(settings: object) -> str:
    """Return nested tuples and frozensets of settings as text for a checksum. Sets are sorted, so that equal settings
    always give the same text."""
    if isinstance(settings, frozenset):
        return repr(sorted(map(repr, settings)))
    return repr([*map(_canonical_text, settings)]) if isinstance(settings, tuple) else repr(settings)


def _reproduction_command(
    finding: Finding, judged: JudgedTopic, topic: TopicId | None, arguments: Sequence[str]
) -> str:
    """Return the `lab assess` command that reproduces a finding on real servers. If `lab assess` cannot build this
    cluster or this topic, return the command that the finding already has."""
    unbuilt = judged.subject.unbuilt
    inventory = judged.subject.configuration.inventory
    differing = (values[0].slot for values in (*unbuilt.disagreements, *inventory.unbuilt.disagreements))
    clients_disagree = any(slot and slot[0] == "client" for slot in differing)  # the lab has one kind of client
    if not (finding.event and arguments and unbuilt.is_buildable) or clients_disagree:
        return finding.command
    # --topic selects only a topic, so no consumer can be tried but the one that the lab builds anyway.
    if topic and (inventory.tried is None or (topic.consumer and topic != inventory.tried)):
        return finding.command
    topic_option = ["--topic", topic.name] if topic else []
    return masked_command(["lab", "assess", *arguments, *topic_option, "--only", finding.event, "--no-advice"])
