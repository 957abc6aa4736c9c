"""Audit rules about nodes that share a host or zone, disruption budgets, and the order in which pods start. Pure."""

import math
from collections import Counter
from collections.abc import Iterator
from dataclasses import replace

import msgspec

from checkers.declarations.loss_bounds import Purpose, Quorum
from lab.advice.audit.deployment_fixes import separation_fix, spreading_fix
from lab.advice.audit.rule_input import RuleInput, match_at_fact, match_at_places
from lab.advice.config_parsing.inventory import ReplicaZones
from lab.advice.events.placement import (
    HOST,
    USUAL_ZONES,
    ZONE,
    Zones,
    addresses_by_host,
    allowed_places,
    known_zones,
    most_together,
    placement_by_affinity,
    placement_by_option,
    placement_by_settings,
    replica_zones,
)
from lab.advice.events.user_topic import Subject
from lab.advice.findings.finding import ONE_HOST_CAUSE, SCHEDULER_CAUSE, Counted, Severity
from lab.advice.findings.forecast import WITH_DISK, Failure
from lab.advice.findings.rule import Match, Rule
from lab.advice.findings.setup_mistakes import MistakeKind
from lab.plan.settings.deployment import BROKER, DisruptionBudget, Fact, NodeSet, Ready, Spread


@Rule[RuleInput](
    id="shared-host",
    finds="too many nodes on one host",
    severity=Severity.LOSS,
    milder="a warning if the scheduler decides",
    cost="when that host fails, they all stop at once, and their copies may be lost with it",
    change="put each on its own host",
    about="placement",
    cause=ONE_HOST_CAUSE,
    counted=Counted.IF_NEW_WITH_REPLICAS,
    harmed_by=WITH_DISK,
)
def shared_host(rule_input: RuleInput) -> Iterator[Match]:
    """Yield a match for each way in which too many members of a quorum can end up on one host."""
    subject = rule_input.subject
    for quorum in _quorums_to_keep_apart(subject):
        matches = [
            *_shared_address_matches(subject, quorum),
            *_pinned_host_matches(subject, quorum),
            *_too_few_hosts_matches(subject, quorum),
        ]
        for nodes in subject.configuration.deployment.with_role(quorum.role):
            matches += _weak_spread_matches(subject, quorum, nodes, HOST)
        worst = Severity.LOSS if quorum.role == BROKER else Severity.OUTAGE  # a host may be lost with its disks
        yield from (replace(match, role=quorum.role, severity=match.severity or worst) for match in matches)


@Rule[RuleInput](
    id="shared-zone",
    finds="too many nodes in one availability zone",
    severity=Severity.OUTAGE,
    milder="a warning if the scheduler decides",
    cost="when that zone fails, they all stop at once",
    change="spread the nodes over three zones",
    about="placement",
    cause="one zone",
    is_general=True,
    counted=Counted.IF_NEW_WITH_REPLICAS,
)
def shared_zone(rule_input: RuleInput) -> Iterator[Match]:
    """Yield a match for each way in which too many members of a quorum can end up in one zone."""
    subject = rule_input.subject
    for quorum in _quorums_to_keep_apart(subject):
        matches: list[Match] = []
        if not subject.configuration.zones:  # --zones overrules the deployment
            for nodes in subject.configuration.deployment.with_role(quorum.role):
                if nodes.hosts is None or nodes.hosts.value is not Spread.TOGETHER:  # `shared_host` says more
                    matches += _weak_spread_matches(subject, quorum, nodes, ZONE)
        matches += [*_crowded_zone_matches(subject, quorum)] or _too_few_zones_matches(subject, quorum)
        yield from (replace(match, role=quorum.role) for match in matches)


@Rule[RuleInput](
    id="idle-selector",
    finds="a spread constraint or a disruption budget whose selector matches none of its own pods",
    severity=Severity.RISK,
    cost="the constraint does not keep the nodes apart",
    about="placement",
    cause="idle selector",
    counted=Counted.NEVER,
)
def idle_selector(rule_input: RuleInput) -> Iterator[Match]:
    """Yield a match for each spread constraint and disruption budget that selects none of its own pods."""
    for nodes in rule_input.subject.configuration.deployment.nodes:
        for label in nodes.idle_selectors or ():
            match = match_at_places(f"a spread constraint of {nodes.name} selects none of its pods", [label.place])
            yield replace(match, change=f"select their label, {label.value}")
        if budget_label := nodes.idle_budget:
            match = match_at_places(
                f"the disruption budget of {nodes.name} selects none of its pods", [budget_label.place]
            )
            cost = "a drain of several hosts may evict them all at once"
            yield replace(match, cost=cost, change=f"select their label, {budget_label.value}")


@Rule[RuleInput](
    id="disruption-budget",
    finds="a PodDisruptionBudget that allows more evictions than a quorum can spare",
    severity=Severity.RISK,
    cost="a drain of several hosts, as in an upgrade of Kubernetes, may stop the service",
    change="maxUnavailable: 1",
    about="quorum",
)
def disruption_budget(rule_input: RuleInput) -> Iterator[Match]:
    """Yield a match for each disruption budget that lets more pods be evicted at once than their quorums can spare. One
    eviction is always allowed."""
    deployment = rule_input.subject.configuration.deployment
    pods_by_budget: Counter[Fact[DisruptionBudget]] = Counter()
    spare: dict[Fact[DisruptionBudget], int] = {}
    for nodes in deployment.nodes:
        if nodes.budget and nodes.count:
            pods_by_budget[nodes.budget] += nodes.count.value
            for quorum in rule_input.subject.claims.quorums:
                if quorum.role in nodes.roles and quorum.members > 1:
                    spare[nodes.budget] = min(quorum.spare, spare.get(nodes.budget, quorum.spare))
    for budget, pods in pods_by_budget.items():
        if (evictable := budget.value.evictable(pods)) > max(1, spare.get(budget, pods)):
            yield match_at_places(
                f"the disruption budget lets {evictable} of {pods} pods be evicted at once", [budget.place]
            )


@Rule[RuleInput](
    id="ordered-start",
    finds="`OrderedReady` with a readiness probe that needs other nodes",
    severity=Severity.RISK,
    cost="after a stop of all pods, the first may wait for the others forever",
    change="podManagementPolicy: Parallel",
    about="quorum",
    counted=Counted.NEVER,
)
def ordered_start(rule_input: RuleInput) -> Iterator[Match]:
    """Yield a match for each StatefulSet that starts its pods one by one, although none becomes ready without the
    others."""
    subject = rule_input.subject
    if any(mistake.kind is MistakeKind.FORCED_BOOT for mistake in subject.unbuilt.mistakes):  # no node waits then
        return
    for nodes in subject.configuration.deployment.with_role():
        if not nodes.waits_for_each_pod or nodes.ready is None:
            continue
        if nodes.ready.value is Ready.CAUGHT_UP or subject.claims.outlook.port_needs_peers:
            problem = f"{nodes.name} starts its pods in order, and its readiness probe needs other nodes"
            event = "restart-all" if nodes.ready.value is Ready.PORT else ""
            harmed_by = (frozenset({Failure.ALL_DOWN, Failure.REPLACEMENT}),)
            yield replace(match_at_places(problem, [nodes.ready.place]), event=event, harmed_by=harmed_by)


def _quorums_to_keep_apart(subject: Subject) -> Iterator[Quorum]:
    """Yield the quorums whose members should not share a host or a zone; none while a fix that spreads the nodes is
    being tried.

    If no file describes a topic, a single copy is only the assumed default. Applications may create replicated topics,
    so all brokers then count as one quorum.
    """
    if subject.is_spread:
        return
    brokers = max(subject.shape.cluster.nodes)
    for quorum in subject.claims.quorums:
        if quorum.role == BROKER and quorum.purpose is not Purpose.SENDS:
            continue
        if quorum.members > 1:
            yield quorum
        elif quorum.role == BROKER and brokers > 1 and not subject.configuration.inventory.topics:
            yield msgspec.structs.replace(quorum, noun=BROKER, members=brokers, needed=brokers // 2 + 1)


def _weak_spread_matches(subject: Subject, quorum: Quorum, nodes: NodeSet, domain: str) -> Iterator[Match]:
    """Yield a match unless the deployment forces these nodes into separate hosts or zones (``domain``). It is an error
    if they certainly share one, and a warning if the scheduler decides."""
    spread = nodes.hosts if domain == HOST else nodes.zones
    if spread is None or spread.value is Spread.REQUIRED:
        return
    if spread.value is Spread.TOGETHER:
        change = separation_fix(nodes, subject.configuration.form, domain)
        yield replace(match_at_places(f"all {quorum.noun}s share one {domain}", [spread.place]), change=change)
        return
    set_name = "" if nodes.count and nodes.count.value == 1 else f" of {nodes.name}"  # single pods share one finding
    problem = f"the scheduler may put several {quorum.noun}s{set_name} into one {domain}"
    if spread.value is Spread.PREFERRED and not spread.default_of:
        problem += ", since keeping them apart is only preferred"
    change = spreading_fix(nodes, spread, domain)
    is_soft = spread.value is Spread.PREFERRED  # most charts have that, and it works while there are enough hosts
    is_general = is_soft or (domain == ZONE and bool(spread.default_of))  # many clusters have only one zone
    match = replace(match_at_fact(problem, spread), severity=Severity.RISK, change=change)
    yield replace(match, cause=SCHEDULER_CAUSE, is_general=is_general)


def _allowed_on_one_host(subject: Subject, quorum: Quorum) -> int:
    """Return how many members of a quorum may share a host, so that its failure costs neither the quorum nor all
    copies."""
    copies = subject.claims.copies if quorum.role == BROKER else quorum.members
    return max(1, min(quorum.spare, copies - 1))


def _pinned_host_matches(subject: Subject, quorum: Quorum) -> Iterator[Match]:
    """Yield a match for each host to which the deployment pins too many members of a quorum. The case that all nodes
    share one host has a match of its own."""
    if subject.configuration.inventory.hosts:  # the system's own rules know which nodes copy each other
        return
    by_host: dict[str, list[Fact[int]]] = {}
    for nodes in subject.configuration.deployment.with_role(quorum.role):
        if nodes.pinned_host and nodes.count and nodes.hosts is None:
            by_host.setdefault(nodes.pinned_host, []).append(nodes.count)
    for host, counts in by_host.items():
        if (together := sum(count.value for count in counts)) > _allowed_on_one_host(subject, quorum):
            yield match_at_places(
                f"{together} {quorum.role}s run on the host {host}", [count.place for count in counts]
            )


def _too_few_hosts_matches(subject: Subject, quorum: Quorum) -> Iterator[Match]:
    """Yield a match if node affinities allow several hosts, but too few to keep the members of a quorum apart."""
    node_sets = subject.configuration.deployment.with_role(quorum.role)
    host_lists = [nodes.allowed_hosts for nodes in node_sets if nodes.allowed_hosts and nodes.allowed_hosts.value[1:]]
    hosts = len({*allowed_places(node_sets, HOST)})
    if host_lists and hosts and math.ceil(quorum.members / hosts) > _allowed_on_one_host(subject, quorum):
        problem = f"the affinity allows {hosts} hosts for {quorum.members} {quorum.noun}s"
        yield match_at_places(problem, [allowed.place for allowed in host_lists])


def _too_few_zones_matches(subject: Subject, quorum: Quorum) -> Iterator[Match]:
    """Yield a match if selectors and affinities allow several zones, but even the best placement in them puts more
    members of a quorum into one zone than it can spare."""
    node_sets = subject.configuration.deployment.with_role(quorum.role)
    zones = allowed_places(node_sets, ZONE)
    if subject.configuration.zones or len({*zones}) < 2:
        return
    if quorum.role != BROKER:
        is_crowded = most_together(zones) > max(1, quorum.spare)
    elif placement := placement_by_affinity(subject):
        together = replace(placement, spreads_replicas=True).most_replicas(quorum.members)
        zones = max(placement.groups, key=most_together)
        is_crowded = together > max(1, quorum.spare) or _one_zone_breaks_elections(subject, zones)
    else:
        return
    if is_crowded:
        problem = f"at least {most_together(zones)} of {len(zones)} {quorum.role}s are in one of their allowed zones"
        yield match_at_places(problem, [nodes.allowed_zones.place for nodes in node_sets if nodes.allowed_zones])


def _one_zone_breaks_elections(subject: Subject, zones: Zones) -> bool:
    """Return whether the brokers elect their leaders, and would lose their majority with the fullest zone. ``zones``
    has the zone of each broker."""
    brokers_vote = any(other.purpose is Purpose.FAILOVER and other.role == BROKER for other in subject.claims.quorums)
    return brokers_vote and most_together(zones) > max(1, (len(zones) - 1) // 2)


def _shared_address_matches(subject: Subject, quorum: Quorum) -> Iterator[Match]:
    """Yield a match for each host that occurs in the addresses of too many members of a quorum."""
    for host, addresses in addresses_by_host(subject, quorum.role).items():
        if len(addresses) > _allowed_on_one_host(subject, quorum):
            problem = f"{len(addresses)} {quorum.role}s run on the host {host}"
            yield match_at_places(problem, [address.place for address in addresses])


def _crowded_zone_matches(subject: Subject, quorum: Quorum) -> Iterator[Match]:
    """Yield a match if --zones or the brokers' settings put more members of a quorum into one zone than the quorum can
    lose.

    The best possible placement of the replicas is assumed, so it is no error that a system could also choose several
    brokers of one zone.
    """
    by_option = placement_by_option(subject)
    placement = by_option or placement_by_settings(subject)
    if placement is None:
        return
    if quorum.role == BROKER:
        zones = max(placement.groups, key=most_together)
        together = replace(placement, spreads_replicas=True).most_replicas(quorum.members)
    elif by_option:
        zones = placement.of_role(quorum.role, quorum.members)
        together = most_together(zones)
    else:
        return
    ((fullest_zone, size),) = Counter(zones).most_common(1)
    exceeds_spare = together > max(1, quorum.spare)
    if not exceeds_spare and not _one_zone_breaks_elections(subject, zones):
        return
    problem = f"{size} of {len(zones)} {quorum.role}s are in one zone"
    if by_option:
        yield Match(f"{problem} ({fullest_zone})", by_option.source, location=subject.place_of("")[1])
    elif exceeds_spare and len({*zones}) >= USUAL_ZONES and (dumped := replica_zones(subject)):
        yield _crowded_replicas_match(dumped, together)
    else:
        settings = [zone for zone in known_zones(subject) if zone.value == fullest_zone]
        key = settings[0].key
        yield match_at_places(f"{problem} ({key}={fullest_zone})", [zone.place for zone in settings], key)


def _crowded_replicas_match(replicas: ReplicaZones, together: int) -> Match:
    """Return the match for a dumped partition that has ``together`` replicas in one zone, although the cluster has
    enough zones."""
    ((fullest_zone, _),) = Counter(replicas.zones).most_common(1)
    problem = f"{replicas.title} has {together} of its {len(replicas.zones)} replicas in one zone ({fullest_zone})"
    return replace(match_at_places(problem, [replicas.place]), change="move the replicas to brokers in different zones")
