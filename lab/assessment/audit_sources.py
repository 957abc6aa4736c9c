"""Reads what `lab audit` is given, as `lab assess` does, and audits it."""

import os
import re
from collections.abc import Sequence
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Final

import msgspec

from lab.assessment.auditing import audit_of
from lab.audit.node_findings import node_findings, overview
from lab.audit.result import Audit
from lab.audit.rules import NOT_AUDITED
from lab.errors import PlanError
from lab.findings.finding import Finding, Severity
from lab.plans.toml_reader import BYTES_MAX
from lab.sources.choice import NoSingleCluster
from lab.sources.reading import configuration_of
from lab.systems.registry import readers
from lab.systems.rocketmq.deployment.cluster import Cluster, is_topology, read_cluster, release_numbers
from lab.systems.rocketmq.deployment.configuration_files import read_configurations
from lab.systems.unwrapping import Form

_PLAN_MARK: Final = re.compile(rb"(?m)^\s*(\[(cluster|load|broker|master)\]|cluster\s*(=\s*\{|\.))")


@dataclass(frozen=True, slots=True)
class Choices:
    """The options that say how a source is read."""

    system: str | None = None
    version: str | None = None
    settings: Sequence[str] = ()
    topic: str | None = None
    cluster: str | None = None
    replicas: int | None = None
    zones: str | None = None
    mode: str | None = None

    def arguments(self) -> list[str]:
        """Return them for the command line of `lab assess`, without the topic."""
        single = {name: value for name, value in asdict(self).items() if value and name not in ("settings", "topic")}
        pairs = [*single.items(), *(("set", setting) for setting in self.settings)]
        return [word for name, value in pairs for word in (f"--{name}", str(value))]

    @property
    def changes_files(self) -> bool:
        """Whether the cluster is another than all files together describe."""
        return any(value for name, value in asdict(self).items() if name not in ("system", "version"))


def audit_of_source(source: Path | None, choices: Choices) -> tuple[Audit, Cluster | None]:
    """Return the audit, and RocketMQ's single nodes if the source tells them. These are judged even where the lab
    cannot build their cluster, and then have no forecast. Raises PlanError."""
    if source is not None and is_topology(source) and not _is_plan(source):
        saved = with_version(read_cluster(source), choices.version)
        return audit_of_nodes(saved, source), saved
    try:
        configuration = configuration_of(source, **asdict(choices), with_server=False)
        has_files_of_nodes = configuration.inventory.nodes and configuration.form is not Form.DUMP
        nodes = _nodes_in(source, choices) if has_files_of_nodes else None
        own = None if nodes is None else audit_of_nodes(nodes, source)
        arguments = [*([str(source)] if source else []), *choices.arguments()]
        audit = audit_of(configuration, arguments=arguments, of_nodes=None if own is None else own.findings)
    except PlanError as error:
        if _offers_other_system(error) or (nodes := _nodes_in(source, choices)) is None:
            raise
        reason = " ".join(str(error).split())
        audit = audit_of_nodes(nodes, source)
        findings = (*audit.findings, *_unjudged_clusters(error, nodes, source))
        return replace(audit, findings=findings, conditions=[f"There is no forecast: {reason}"]), nodes
    if configuration.form is None:  # a plan or options, which have the lab's defaults
        audit = replace(audit, conditions=[*configuration.assumed, *audit.conditions])
    elif audit.version and not (choices.version or configuration.deployment.version):
        assumed = f"Version {audit.version} is assumed; --version names another."
        audit = replace(audit, conditions=[assumed, *audit.conditions])
    return (audit if own is None else replace(audit, overview=own.overview)), nodes


def audit_of_nodes(cluster: Cluster, source: Path | None) -> Audit:
    """Return the findings about RocketMQ's nodes alone."""

    def path_of(name: str) -> Path | None:
        path = source and (source if source.is_dir() else source.parent) / name
        return path if path and os.path.isfile(path) else None

    return Audit(tuple(node_findings(cluster, path_of)), overview=tuple(overview(cluster)))


def with_version(cluster: Cluster, version: str | None) -> Cluster:
    """Return the cluster with the release that --version names."""
    if version is None:
        return cluster
    brokers = (msgspec.structs.replace(broker, version=f"V{version.replace('.', '_')}") for broker in cluster.broker)
    return msgspec.structs.replace(cluster, broker=tuple(brokers))


def _offers_other_system(error: PlanError) -> bool:
    """Whether a refusal lists clusters that an audit of RocketMQ's nodes would leave out."""
    if not isinstance(error, NoSingleCluster):
        return False
    systems = {one.system for one in error.clusters} | {one.system for one in error.unread if one.is_certain}
    return bool(systems - {"rocketmq"})


def _unjudged_clusters(error: PlanError, nodes: Cluster, source: Path | None) -> list[Finding]:
    """Return a finding unless the nodes are all of one cluster. Judged together, those of one cluster may hide what
    another lacks."""
    if not isinstance(error, NoSingleCluster):
        return []
    deployed = [one for one in error.clusters if not one.is_for_development]
    judged = {name for broker in nodes.broker for name in (broker.file, broker.container.partition(":")[0])}
    is_one = (
        len({(broker.cluster, frozenset(broker.name_servers)) for broker in nodes.broker}) == 1
        and len({one.environment for one in deployed}) <= 1
        and all(judged.intersection(one.names) for one in deployed)
        and not any(one.is_certain and one.commands for one in error.unread)
    )
    problem, cost = "the files describe more than one cluster", "none of them is judged by itself"
    change = "audit each with --cluster, or its rendered manifests"
    return [] if is_one else [Finding(NOT_AUDITED, Severity.DOUBT, problem, str(source), cost, change)]


def _nodes_in(source: Path | None, choices: Choices) -> Cluster | None:
    if source is None or not source.exists() or choices.changes_files or source.suffix.lower() == ".toml":
        return None
    if choices.system in readers().keys() - {"rocketmq"}:
        return None
    try:
        return with_version(read_configurations(source, release_numbers(choices.version or "")), choices.version)
    except PlanError:
        return None


def _is_plan(path: Path) -> bool:
    with path.open("rb") as file:
        return _PLAN_MARK.search(file.read(BYTES_MAX)) is not None
