"""For `lab audit --prove`: suggests what would have avoided the harm when a host, disk or other part failed.

Settings come from the claims of the plan that ran, with the release of the audited cluster: the advice is for the
owner's servers, also if our own nodes stood in for them.
"""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Any, Final

from checkers.declarations.claims import Claims
from checkers.declarations.remedy import GROUPS, Remedy, topology_phrase
from lab.advice.advisors import advisor_of
from lab.advice.audit.proof.failure_domains import FailureDomain, failure_plan_tables
from lab.advice.events.catalogue import EVENTS
from lab.advice.events.claimed_advice import advice_for, all_remedies, fewest_promising
from lab.advice.events.event import Event, Operator
from lab.plan.plan import DLEDGER, MASTER_SLAVE, ROCKETMQ, Plan
from lab.plan.planfile import build_plan
from lab.plan.settings.assignments import role_and_key
from lab.plan.settings.resolved import Resolved
from lab.stages.checking.remedied import lacking_changes, with_changes
from lab.systems.registry import driver_of

EVENT_BY_NAME: Final = {event.name: event for event in EVENTS}


@dataclass(frozen=True)
class _PlannedCluster:
    """The cluster of a plan's tables. Implements `lab.advice.events.claimed_advice.Claiming`."""

    tables: Mapping[str, Any]

    @cached_property
    def plan(self) -> Plan:
        """The validated plan. Raises PlanError if `tables` is no valid plan."""
        return build_plan(self.tables, "the proof's plan")

    @cached_property
    def values(self) -> Resolved:
        """The settings in force, with the defaults of the plan's release."""
        return driver_of(self.plan).resolved_settings(self.plan)

    @cached_property
    def claims(self) -> Claims:
        """What the system guarantees with these settings."""
        return advisor_of(self.plan).stated_claims(self.plan, self.values)

    def lacking(self, settings: Mapping[str, str]) -> dict[str, str]:
        """Return those of the settings that are not yet in force."""
        return lacking_changes(self.plan, self.values, settings)

    def changed(self, changes: Mapping[str, str]) -> _PlannedCluster:
        """Return the cluster with these changes. Raises PlanError if they cannot work."""
        changed = _PlannedCluster(with_changes(self.tables, changes))
        _ = changed.claims  # raises PlanError for changes that cannot work
        return changed


def suggest_remedy(domain: FailureDomain, *, lost: bool, stays: bool) -> str:
    """Return the advice that would have avoided the worst consequence when a host, disk or other ``domain`` failed in a
    test run. Empty if the failure had no consequence, or nothing is known to help.

    ``lost`` says that acknowledged messages were lost, and ``stays`` that sends failed until the domain was back.
    """
    if not (lost or stays):
        return ""
    cluster = _PlannedCluster(failure_plan_tables(domain, system=ROCKETMQ, release=domain.release))
    if not lost:
        return _advice_against_downtime(domain, cluster)
    placement = _placement_advice(domain) if _holds_several_replicas(domain) else ""
    if domain.kind == "disk" and placement:
        return placement  # no setting helps if all copies are destroyed
    return _changes_text(_changes_against_loss(domain, cluster), cluster) or placement


def _changes_against_loss(domain: FailureDomain, cluster: _PlannedCluster) -> dict[str, str]:
    """Return the fewest changes of settings that rule out a loss when the domain fails, or else those that make it
    rarer. Empty if the domain has no broker."""
    if not domain.brokers_by_group:
        return {}
    event = _matching_event(domain, cluster)
    changes = fewest_promising(cluster, event, all_remedies(cluster, event)) or advice_for(cluster, event)
    copy_changes = cluster.lacking((cluster.claims.to_copy or Remedy()).changes)
    return (
        copy_changes | changes if copy_changes.keys() & changes.keys() else changes
    )  # as a finding does, name all of a remedy


def _matching_event(domain: FailureDomain, cluster: _PlannedCluster) -> Event:
    """Return the standard failure event of `lab assess`, such as kill-leader, that corresponds to the domain's failure,
    so that the event's advice can be reused. An operator is taken to promote a slave only after a lost disk."""
    fault = cluster.tables["fault"][0]["kind"]
    if fault == "destroy":
        return EVENT_BY_NAME["destroy-leader"]
    if fault == "power":
        rests_on_disks = _holds_several_replicas(domain) or not cluster.claims.fails_over
        name = "power-all" if rests_on_disks else "power-leader"
    else:
        name = "isolate-leader" if fault == "blackhole" else "kill-leader"
    return replace(EVENT_BY_NAME[name], operator=Operator.WAITS)


def _advice_against_downtime(domain: FailureDomain, cluster: _PlannedCluster) -> str:
    """Return the advice with which sends would have gone on while the domain was away: another placement, more nodes or
    another group. Empty if none is known."""
    lab_cluster = domain.lab_cluster
    claims = cluster.claims
    if _holds_several_replicas(domain):
        return _placement_advice(domain)
    if not domain.brokers_by_group:
        has_all_name_servers = len(domain.nodes) >= lab_cluster.name_servers
        return "another name server, on a host of its own" if has_all_name_servers else ""
    if lab_cluster.mode != MASTER_SLAVE:
        return "three brokers in the group" if min(lab_cluster.sizes) < 3 else ""
    # Node 0 of a group is its master, so only slaves have failed here.
    if not any(node.endswith("-0") for node in domain.nodes):
        waits_for_slave = claims.needed_replicas > 1 and min(lab_cluster.sizes) < 3
        return "a second slave: the master waits for one of them" if waits_for_slave else ""
    return "another group at which producers retry; no automatic mode has passed the lab's tests"


def _holds_several_replicas(domain: FailureDomain) -> bool:
    """Return whether the domain has more than one broker of some group, so that several copies fail together."""
    return any(count > 1 for count in domain.brokers_by_group.values())


def _placement_advice(domain: FailureDomain) -> str:
    """Return the advice to put the replicas into separate domains of this kind, such as hosts or zones."""
    noun = {"room": "zone", "line": "link"}.get(domain.kind, domain.kind)
    if domain.lab_cluster.mode == DLEDGER:
        return f"members in three {noun}s: a majority must be left"
    return f"replicas that do not share a {noun}"


def _changes_text(changes: Mapping[str, str], cluster: _PlannedCluster) -> str:
    """Return changes as text for a cell of the table: the topology in words, and each setting as a broker's file spells
    it."""
    remedy = Remedy.from_table(changes)
    has_groups = len(cluster.plan.cluster.nodes) > 1 or GROUPS in remedy.topology
    topology = [topology_phrase(key, value, has_groups=has_groups) for key, value in remedy.topology.items()]
    return ", ".join([*topology, *(f"{role_and_key(key)[1]}={value}" for key, value in remedy.settings.items())])
