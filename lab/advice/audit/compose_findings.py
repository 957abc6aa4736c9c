"""Marks the audit warnings that only follow from running a cluster in one compose file, to print that cause once."""

from collections.abc import Iterable
from dataclasses import replace
from typing import Final

from checkers.declarations.loss_bounds import Purpose
from lab.advice.audit.rules.replication import single_copy
from lab.advice.audit.rules.service import QUORUM_RULES
from lab.advice.config_parsing.configuration import Configuration
from lab.advice.config_parsing.unwrapping import Form
from lab.advice.findings.finding import ONE_HOST_CAUSE, Finding, Footprint
from lab.plan.settings.deployment import BROKER, Spread

_FRAGILE_FAILOVER: Final = QUORUM_RULES[Purpose.FAILOVER].id


def mark_compose_findings(findings: Iterable[Finding], configuration: Configuration) -> list[Finding]:
    """Return the findings, with `is_general` set on those that only follow from Docker Compose running all nodes on one
    machine. The output then sums them up in one line. For any other deployment, nothing is marked."""
    if not _is_on_one_machine(configuration):
        return [*findings]
    broker_counts = [nodes.count and nodes.count.value for nodes in configuration.deployment.with_role()]
    footprint = Footprint.ONE_NODE if broker_counts == [1] else Footprint.ONE_HOST
    return [_mark_if_due_to_footprint(finding, footprint) for finding in findings]


def _mark_if_due_to_footprint(finding: Finding, footprint: Footprint) -> Finding:
    """Return the finding with `is_general` and ``footprint`` set if it follows from having only one node or one host;
    otherwise return it unchanged."""
    if _FRAGILE_FAILOVER in finding.ids and not finding.fixes:  # no setting cures it
        return replace(finding, is_general=True, footprint=footprint, cause=ONE_HOST_CAUSE, brief="a fragile failover")
    if finding.cause == ONE_HOST_CAUSE or (footprint is Footprint.ONE_NODE and single_copy.id in finding.ids):
        return replace(finding, is_general=True, footprint=footprint)
    return finding


def _is_on_one_machine(configuration: Configuration) -> bool:
    """Return whether all nodes share a host only because Compose runs them. Nodes that are pinned to a host do not
    count, since that is the owner's choice."""
    node_sets = configuration.deployment.nodes
    are_together = all(
        nodes.hosts and nodes.hosts.value is Spread.TOGETHER and not nodes.pinned_to for nodes in node_sets
    )
    hosts = {host for group in configuration.inventory.hosts.get(BROKER, ()) for host in group if host}
    return configuration.form is Form.COMPOSE and bool(node_sets) and are_together and len(hosts) <= 1
