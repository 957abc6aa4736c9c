"""Marks the findings that follow from running a cluster with one compose file, so that the screen folds them. Pure."""

from collections.abc import Iterable
from dataclasses import replace
from typing import Final

from checkers.outlook import Purpose
from lab.audit.rules.replication import single_copy
from lab.audit.rules.service import QUORUM_RULES
from lab.findings.finding import ONE_HOST_CAUSE, Finding
from lab.settings.deployment import Spread
from lab.systems.reading.configuration import Configuration
from lab.systems.reading.unwrapping import Form

_OF_ONE_NODE: Final = (single_copy.id, QUORUM_RULES[Purpose.FAILOVER].id)
_ONE_MACHINE: Final = "Compose runs all on one machine, and if you intend that"
_ONE_NODE: Final = "the compose file has one node, and if you intend that"


def with_compose_excuses(findings: Iterable[Finding], configuration: Configuration) -> list[Finding]:
    """Return the findings, with those as general that every compose file with so many brokers has."""
    if not _is_on_one_machine(configuration):
        return [*findings]
    counts = [nodes.count and nodes.count.value for nodes in configuration.deployment.with_role()]

    def marked(finding: Finding) -> Finding:
        if finding.cause == ONE_HOST_CAUSE:
            return replace(finding, is_general=True, excuse=_ONE_MACHINE)
        if counts == [1] and not finding.ids.isdisjoint(_OF_ONE_NODE):
            return replace(finding, is_general=True, excuse=_ONE_NODE)
        return finding

    return [*map(marked, findings)]


def _is_on_one_machine(configuration: Configuration) -> bool:
    """Return whether all nodes share a host only because Compose has no other. A pinned host is the owner's choice."""
    sets = configuration.deployment.nodes
    are_together = all(nodes.hosts and nodes.hosts.value is Spread.TOGETHER and not nodes.pinned_to for nodes in sets)
    hosts = {host for groups in configuration.inventory.hosts.values() for group in groups for host in group if host}
    return configuration.form is Form.COMPOSE and bool(sets) and are_together and len(hosts) <= 1
