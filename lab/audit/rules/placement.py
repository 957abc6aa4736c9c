"""Rules about the hosts and zones of the nodes, and the order in which pods start. Pure."""

import math
from collections import Counter
from collections.abc import Iterator
from dataclasses import replace

import msgspec

from checkers.loss_bounds import Purpose, Quorum
from lab.audit.deployment_fixes import to_separate, to_spread
from lab.audit.rule_input import Case, at_fact, at_places
from lab.events.placement import (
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
from lab.events.user_topic import Subject
from lab.findings.finding import ONE_HOST_CAUSE, SCHEDULER_CAUSE, Counted, Severity
from lab.findings.forecast import WITH_DISK, Failure
from lab.findings.rule import Match, Rule
from lab.findings.setup_mistakes import MistakeKind
from lab.settings.deployment import BROKER, DisruptionBudget, Fact, NodeSet, Ready, Spread


@Rule[Case](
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
def shared_host(case: Case) -> Iterator[Match]:
    subject = case.subject
    for quorum in _placed_quorums(subject):
        matches = [*_shared_addresses(subject, quorum), *_shared_pins(subject, quorum), *_few_hosts(subject, quorum)]
        for nodes in subject.configuration.deployment.with_role(quorum.role):
            matches += _not_kept_apart(subject, quorum, nodes, HOST)
        worst = Severity.LOSS if quorum.role == BROKER else Severity.OUTAGE  # a host may be lost with its disks
        yield from (replace(match, role=quorum.role, severity=match.severity or worst) for match in matches)


@Rule[Case](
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
def shared_zone(case: Case) -> Iterator[Match]:
    subject = case.subject
    for quorum in _placed_quorums(subject):
        matches: list[Match] = []
        for nodes in () if subject.configuration.zones else subject.configuration.deployment.with_role(quorum.role):
            if nodes.hosts is None or nodes.hosts.value is not Spread.TOGETHER:  # that says more
                matches += _not_kept_apart(subject, quorum, nodes, ZONE)
        matches += [*_crowded_zones(subject, quorum)] or _few_zones(subject, quorum)
        yield from (replace(match, role=quorum.role) for match in matches)


@Rule[Case](
    id="idle-selector",
    finds="a spread constraint or a disruption budget whose selector matches none of its own pods",
    severity=Severity.RISK,
    cost="the constraint does not keep the nodes apart",
    about="placement",
    cause="idle selector",
    counted=Counted.NEVER,
)
def idle_selector(case: Case) -> Iterator[Match]:
    for nodes in case.subject.configuration.deployment.nodes:
        for label in nodes.idle_selectors or ():
            match = at_places(f"a spread constraint of {nodes.name} selects none of its pods", [label.place])
            yield replace(match, change=f"select their label, {label.value}")
        if wanted := nodes.idle_budget:
            match = at_places(f"the disruption budget of {nodes.name} selects none of its pods", [wanted.place])
            cost = "a drain of several hosts may evict them all at once"
            yield replace(match, cost=cost, change=f"select their label, {wanted.value}")


@Rule[Case](
    id="disruption-budget",
    finds="a PodDisruptionBudget that allows more evictions than a quorum can spare",
    severity=Severity.RISK,
    cost="a drain of several hosts, as in an upgrade of Kubernetes, may stop the service",
    change="maxUnavailable: 1",
    about="quorum",
)
def disruption_budget(case: Case) -> Iterator[Match]:
    deployment = case.subject.configuration.deployment
    covered: Counter[Fact[DisruptionBudget]] = Counter()
    spare: dict[Fact[DisruptionBudget], int] = {}
    for nodes in deployment.nodes:
        if nodes.budget and nodes.count:
            covered[nodes.budget] += nodes.count.value
            for quorum in case.subject.claims.quorums:
                if quorum.role in nodes.roles and quorum.members > 1:
                    spare[nodes.budget] = min(quorum.spare, spare.get(nodes.budget, quorum.spare))
    for budget, pods in covered.items():
        if (evictable := budget.value.evictable(pods)) > max(1, spare.get(budget, pods)):
            yield at_places(f"the disruption budget lets {evictable} of {pods} pods be evicted at once", [budget.place])


@Rule[Case](
    id="ordered-start",
    finds="`OrderedReady` with a readiness probe that needs other nodes",
    severity=Severity.RISK,
    cost="after a stop of all pods, the first may wait for the others forever",
    change="podManagementPolicy: Parallel",
    about="quorum",
    counted=Counted.NEVER,
)
def ordered_start(case: Case) -> Iterator[Match]:
    subject = case.subject
    if any(mistake.kind is MistakeKind.FORCED_BOOT for mistake in subject.unbuilt.mistakes):  # no node waits then
        return
    for nodes in subject.configuration.deployment.with_role():
        if not nodes.waits_for_each_pod or nodes.ready is None:
            continue
        if nodes.ready.value is Ready.CAUGHT_UP or subject.claims.outlook.port_needs_peers:
            problem = f"{nodes.name} starts its pods in order, and its readiness probe needs other nodes"
            event = "restart-all" if nodes.ready.value is Ready.PORT else ""
            harmed_by = (frozenset({Failure.ALL_DOWN, Failure.REPLACEMENT}),)
            yield replace(at_places(problem, [nodes.ready.place]), event=event, harmed_by=harmed_by)


def _placed_quorums(subject: Subject) -> Iterator[Quorum]:
    """Yield the quorums whose members should not fail together.

    If no file describes a topic, its single copy is only assumed. Applications may create replicated ones, so all
    brokers count.
    """
    brokers = max(subject.shape.cluster.nodes)
    for quorum in () if subject.is_spread else subject.claims.quorums:
        if quorum.role == BROKER and quorum.purpose is not Purpose.SENDS:
            continue
        if quorum.members > 1:
            yield quorum
        elif quorum.role == BROKER and brokers > 1 and not subject.configuration.inventory.topics:
            yield msgspec.structs.replace(quorum, noun=BROKER, members=brokers, needed=brokers // 2 + 1)


def _not_kept_apart(subject: Subject, quorum: Quorum, nodes: NodeSet, domain: str) -> Iterator[Match]:
    spread = nodes.hosts if domain == HOST else nodes.zones
    if spread is None or spread.value is Spread.REQUIRED:
        return
    if spread.value is Spread.TOGETHER:
        change = to_separate(nodes, subject.configuration.form, domain)
        yield replace(at_places(f"all {quorum.noun}s share one {domain}", [spread.place]), change=change)
        return
    of_set = "" if nodes.count and nodes.count.value == 1 else f" of {nodes.name}"  # single pods share one finding
    problem = f"the scheduler may put several {quorum.noun}s{of_set} into one {domain}"
    if spread.value is Spread.PREFERRED and not spread.default_of:
        problem += ", since keeping them apart is only preferred"
    change = to_spread(nodes, spread, domain)
    is_soft = spread.value is Spread.PREFERRED  # most charts have that, and it works while there are enough hosts
    is_general = is_soft or (domain == ZONE and bool(spread.default_of))  # many clusters have only one zone
    match = replace(at_fact(problem, spread), severity=Severity.RISK, change=change)
    yield replace(match, cause=SCHEDULER_CAUSE, is_general=is_general)


def _most_on_one_host(subject: Subject, quorum: Quorum) -> int:
    """Return how many members of a quorum may share a host."""
    copies = subject.claims.copies if quorum.role == BROKER else quorum.members
    return max(1, min(quorum.spare, copies - 1))


def _shared_pins(subject: Subject, quorum: Quorum) -> Iterator[Match]:
    """Yield a match for each host to which too many nodes are pinned, though not all of them."""
    if subject.configuration.inventory.hosts:  # the system's own rules know which nodes copy each other
        return
    by_host: dict[str, list[Fact[int]]] = {}
    for nodes in subject.configuration.deployment.with_role(quorum.role):
        if nodes.pinned_host and nodes.count and nodes.hosts is None:
            by_host.setdefault(nodes.pinned_host, []).append(nodes.count)
    for host, counts in by_host.items():
        if (together := sum(count.value for count in counts)) > _most_on_one_host(subject, quorum):
            yield at_places(f"{together} {quorum.role}s run on the host {host}", [count.place for count in counts])


def _few_hosts(subject: Subject, quorum: Quorum) -> Iterator[Match]:
    """Yield a match if affinities list several hosts, and too few to keep the members of a quorum apart."""
    sets = subject.configuration.deployment.with_role(quorum.role)
    lists = [nodes.allowed_hosts for nodes in sets if nodes.allowed_hosts and nodes.allowed_hosts.value[1:]]
    hosts = len({*allowed_places(sets, HOST)})
    if lists and hosts and math.ceil(quorum.members / hosts) > _most_on_one_host(subject, quorum):
        problem = f"the affinity allows {hosts} hosts for {quorum.members} {quorum.noun}s"
        yield at_places(problem, [allowed.place for allowed in lists])


def _few_zones(subject: Subject, quorum: Quorum) -> Iterator[Match]:
    """Yield a match if selectors and affinities allow several zones, and even the best placement in them is crowded."""
    sets = subject.configuration.deployment.with_role(quorum.role)
    zones = allowed_places(sets, ZONE)
    if subject.configuration.zones or len({*zones}) < 2:
        return
    if quorum.role != BROKER:
        is_crowded = most_together(zones) > max(1, quorum.spare)
    elif placement := placement_by_affinity(subject):
        together = replace(placement, spreads_replicas=True).most_replicas(quorum.members)
        zones = max(placement.groups, key=most_together)
        is_crowded = together > max(1, quorum.spare) or _holds_votes(subject, zones)
    else:
        return
    if is_crowded:
        problem = f"at least {most_together(zones)} of {len(zones)} {quorum.role}s are in one of their allowed zones"
        yield at_places(problem, [nodes.allowed_zones.place for nodes in sets if nodes.allowed_zones])


def _holds_votes(subject: Subject, zones: Zones) -> bool:
    """Return whether brokers in these zones vote, and lose their majority with one zone."""
    brokers_vote = any(other.purpose is Purpose.FAILOVER and other.role == BROKER for other in subject.claims.quorums)
    return brokers_vote and most_together(zones) > max(1, (len(zones) - 1) // 2)


def _shared_addresses(subject: Subject, quorum: Quorum) -> Iterator[Match]:
    for host, addresses in addresses_by_host(subject, quorum.role).items():
        if len(addresses) > _most_on_one_host(subject, quorum):
            problem = f"{len(addresses)} {quorum.role}s run on the host {host}"
            yield at_places(problem, [address.place for address in addresses])


def _crowded_zones(subject: Subject, quorum: Quorum) -> Iterator[Match]:
    """Yield a match if one zone has more members of a quorum than it can spare.

    That a system may choose several brokers of one zone, although it need not, is no error.
    """
    chosen = placement_by_option(subject)
    if (placement := chosen or placement_by_settings(subject)) is None:
        return
    if quorum.role == BROKER:
        zones = max(placement.groups, key=most_together)
        together = replace(placement, spreads_replicas=True).most_replicas(quorum.members)
    elif chosen:
        together = most_together(zones := placement.of_role(quorum.role, quorum.members))
    else:
        return
    ((name, size),) = Counter(zones).most_common(1)
    if together <= max(1, quorum.spare) and not _holds_votes(subject, zones):
        return
    problem = f"{size} of {len(zones)} {quorum.role}s are in one zone"
    if chosen:
        yield Match(f"{problem} ({name})", chosen.source, location=subject.place_of("")[1])
    elif together > max(1, quorum.spare) and len({*zones}) >= USUAL_ZONES and (dumped := replica_zones(subject)):
        fullest = Counter(dumped.zones).most_common(1)[0][0]
        problem = f"{dumped.title} has {together} of its {len(dumped.zones)} replicas in one zone ({fullest})"
        yield replace(at_places(problem, [dumped.place]), change="move the replicas to brokers in different zones")
    else:
        values = [zone for zone in known_zones(subject) if zone.value == name]
        yield at_places(f"{problem} ({values[0].key}={name})", [zone.place for zone in values], values[0].key)
