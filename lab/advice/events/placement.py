"""Works out which nodes of a user's cluster share a zone or host, and so fail together, from --zones or the files.

Pure.
"""

import ipaddress
import re
from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import cycle, islice
from typing import Final

from lab.advice.config_parsing.inventory import NodeValue, ReplicaZones
from lab.advice.discovery.zones import ZONES_MAX, numbered_zones
from lab.advice.events.user_topic import Subject
from lab.plan.settings.deployment import BROKER, NodeSet, Spread
from lab.plan.settings.formats.text_files import Place, places_text
from lab.plan.topology import topology_of

ZONE: Final = "zone"
HOST: Final = "host"
USUAL_ZONES: Final = 3

Zones = tuple[str, ...]
"""The zone or the host of each of some nodes."""


@dataclass(frozen=True, slots=True)
class Placement:
    """The places of the user's nodes. It extends to further nodes, such as those that advice adds."""

    domain: str  # ZONE or HOST
    source: str  # where that is said
    groups: tuple[Zones, ...]  # of the brokers; the first of a group is its appointed master, if it has one
    others: Mapping[str, Zones] = field(default_factory=dict)  # by role
    spreads_replicas: bool = False  # among more brokers than replicas, the system chooses those in different zones
    replicas: Zones = ()  # where a dump shows those of the topic, which beats any choice

    @property
    def holds_all_brokers(self) -> bool:
        """Whether one zone has them all."""
        return len(self._of_brokers) == 1

    @property
    def _of_brokers(self) -> Zones:
        return tuple(dict.fromkeys(zone for group in self.groups for zone in group))

    def of_role(self, role: str, count: int) -> Zones:
        """Return the places of so many nodes of a role."""
        known = self.groups[0] if role == BROKER else self.others.get(role, ())
        return self._extended(known, count, role)

    def of_replicas(self, group: int, count: int) -> Zones:
        """Return the places of the replicas of a group. Where the system may choose any brokers, it is the worst."""
        if len(self.replicas) == count:
            return self.replicas
        if group >= len(self.groups):  # its master is in another zone than that of the group before
            before = self.of_replicas(group - 1, count) if self.domain == ZONE else ()
            return self._extended((*before[1:], *before[:1]), count, f"group {group}")
        known = self.groups[group]
        if len(known) <= count:
            return self._extended(known, count, f"group {group}")
        crowded_first = [(zone, nth) for zone, size in Counter(known).most_common() for nth in range(size)]
        chosen = sorted(crowded_first, key=lambda one: one[1]) if self.spreads_replicas else crowded_first
        return tuple(zone for zone, _ in chosen[:count])

    def most_replicas(self, count: int) -> int:
        """Return how many of a group's replicas fail together at most."""
        return max(most_together(self.of_replicas(group, count)) for group in range(len(self.groups)))

    def _extended(self, known: Zones, count: int, owner: str) -> Zones:
        """Return `count` places, beginning with the known ones.

        A further node gets its own host, or the emptiest of three zones. A cluster in one place stays there.
        """
        places = [*known[:count]]
        choices = [*self._of_brokers]
        if not self.holds_all_brokers:
            choices = [*dict.fromkeys([*choices, *(zone for zones in self.others.values() for zone in zones)])]
            choices += ["(a third one)"] if len(choices) < USUAL_ZONES else []
        while len(places) < count:
            has_own_host = self.domain == HOST and not self.holds_all_brokers
            places.append(f"of {owner}/{len(places)}" if has_own_host else min(choices, key=places.count))
        return tuple(places)


EVEN: Final = Placement(ZONE, "as advised", (numbered_zones(USUAL_ZONES),))


def most_together(zones: Zones) -> int:
    """Return how many nodes the fullest zone has."""
    return max(Counter(zones).values(), default=0)


def placement_of(subject: Subject) -> Placement | None:
    """Return the placement that --zones gives, or else that of the files which puts most replicas together. None if
    nothing is known, or only that each node has its own host."""
    if subject.is_spread:
        return EVEN
    if chosen := placement_by_option(subject):
        return chosen
    readers: Sequence[Callable[[Subject], Placement | None]] = (
        _of_sites, placement_by_settings, _of_pins, _of_scheduler, _of_single_nodes, _of_addresses,
    )  # fmt: skip
    found = filter(None, (read(subject) for read in readers))
    return max(found, key=lambda one: one.most_replicas(subject.claims.replicas), default=None)


def placement_by_option(subject: Subject) -> Placement | None:
    """Return the placement of --zones, whose names the nodes of each role take in turn."""
    if not (zones := subject.configuration.zones):
        return None
    turns = cycle(zones[BROKER])
    counts = topology_of(subject.shape).role_counts
    groups = tuple(tuple(islice(turns, size)) for size in _sizes(subject))
    others = {role: tuple(islice(cycle(zones.get(role, zones[BROKER])), count)) for role, count in counts.items()}
    return Placement(ZONE, "--zones", groups, others, subject.configuration.inventory.spreads_replicas)


def known_zones(subject: Subject) -> Sequence[NodeValue]:
    """Return the zone of each broker; nothing unless the files name it for all of them."""
    zones = [one for one in subject.configuration.inventory.zones if re.fullmatch(r"[\w.:/-]+", one.value)]
    return zones if len(zones) >= max(2, _sizes(subject)[0]) else ()


def placement_by_settings(subject: Subject) -> Placement | None:
    """Return the placement by the racks or tags in the brokers' files."""
    if not (zones := known_zones(subject)):
        return None
    source = f"{zones[0].key} in {_text(one.place for one in zones)}"
    spreads = subject.configuration.inventory.spreads_replicas
    dumped = replica_zones(subject)
    source += f", and {dumped.title} in {dumped.place}" if dumped else ""
    of_brokers = tuple(one.value for one in zones)
    return Placement(ZONE, source, (of_brokers,), spreads_replicas=spreads, replicas=dumped.zones if dumped else ())


def replica_zones(subject: Subject) -> ReplicaZones | None:
    """Return the zones of the topic's replicas, if a dump shows as many of these as the topic has."""
    dumped = subject.configuration.inventory.replica_zones.get(subject.topic)
    return dumped if dumped and len(dumped.zones) == subject.claims.replicas else None


def allowed_places(sets: Sequence[NodeSet], domain: str) -> Zones:
    """Return the most even placement that the lists of hosts or zones allow; nothing unless each set has one."""
    lists = [(nodes.allowed_hosts if domain == HOST else nodes.allowed_zones, nodes.count) for nodes in sets]
    known = [(allowed.value, count.value) for allowed, count in lists if allowed and count]
    taken: Counter[str] = Counter()
    places = []
    for names, count in sorted(known, key=lambda pair: len(pair[0])) if len(known) == len(sets) else ():
        for _ in range(min(count, ZONES_MAX)):
            places.append(min(names, key=taken.__getitem__))
            taken[places[-1]] += 1
    return tuple(places)


def placement_by_affinity(subject: Subject) -> Placement | None:
    """Return the most even placement in the zones that the pods of the brokers may have; None without such lists.

    Which pods belong to which group is unknown, so several groups need the same list for all.
    """
    deployment = subject.configuration.deployment
    sizes = _sizes(subject)
    lists = [nodes.allowed_zones for nodes in deployment.with_role() if nodes.allowed_zones]
    if not (zones := allowed_places(deployment.with_role(), ZONE)):
        return None
    if len({frozenset(allowed.value) for allowed in lists}) == 1:
        turns = cycle(lists[0].value)
        groups = tuple(tuple(islice(turns, size)) for size in sizes)
    elif len(sizes) == 1:
        groups = (zones,)
    else:
        return None
    source = _text(allowed.place for allowed in lists)
    spreads = subject.configuration.inventory.spreads_replicas
    return Placement(ZONE, source, groups, _allowed_of_others(subject), spreads)


def _allowed_of_others(subject: Subject) -> dict[str, Zones]:
    """Return the `allowed_places` of the roles that have pods of their own."""
    deployment = subject.configuration.deployment
    roles = dict.fromkeys(nodes.roles[0] for nodes in deployment.nodes if BROKER not in nodes.roles)
    return {role: zones for role in roles if (zones := allowed_places(deployment.with_role(role), ZONE))}


def addresses_by_host(subject: Subject, role: str) -> dict[str, list[NodeValue]]:
    """Return an address of each node of a role. That of a container says nothing about its machine."""
    if _has_containers(subject):
        return {}
    by_host: dict[str, dict[str, NodeValue]] = {}
    for address in subject.configuration.inventory.addresses.get(role, ()):
        if host := _host_of(address.value):
            node = address.value.partition("@")[0].rpartition(":")[2]  # its port, or its name on that host
            by_host.setdefault(host, {}).setdefault(node, address)
    return {host: [*nodes.values()] for host, nodes in by_host.items()}


def _has_containers(subject: Subject) -> bool:
    return any(nodes.hosts is not None for nodes in subject.configuration.deployment.nodes)


def _host_of(address: str) -> str:
    """Return the host of HOST:PORT or NAME@HOST; nothing if it is a placeholder."""
    host = (address.partition("@")[2] or address.rpartition(":")[0]).strip("[]").lower()
    try:
        return "localhost" if ipaddress.ip_address(host).is_loopback else host
    except ValueError:
        return host if re.fullmatch(r"[\w.-]+", host) else ""


def _sizes(subject: Subject) -> Sequence[int]:
    """Return how many brokers each group has, without those that advice has added."""
    cluster = subject.shape.cluster
    if cluster.services:
        return [len(cluster.services[BROKER])]
    given = subject.configuration.tables["cluster"].get("replicas")
    return [min(size, given or size) for size in cluster.nodes]


def _text(places: Iterable[Place]) -> str:
    return places_text(map(str, places), 2)


def _of_sites(subject: Subject) -> Placement | None:
    if not subject.shape.sites.hosts:
        return None
    topology = topology_of(subject.shape)

    def sites(nodes: Sequence[str]) -> Zones:
        return tuple(topology.site_of(node) or f"of {node}" for node in nodes)

    groups = tuple(map(sites, dict.fromkeys(group.nodes for group in topology.groups)))
    return Placement(ZONE, "sites.hosts", groups, {role: sites(nodes) for role, nodes in topology.roles.items()})


def _of_pins(subject: Subject) -> Placement | None:
    """Return the placement by node selectors; None unless each workload of brokers is tied to one zone or host."""
    deployment = subject.configuration.deployment
    by_role = dict[str, Zones]()
    if len(_sizes(subject)) > 1 or not all(one.pinned_to and one.count for one in deployment.with_role()):
        return None
    for nodes in deployment.nodes:
        for role in nodes.roles:
            if nodes.pinned_to and nodes.count:
                by_role[role] = (*by_role.get(role, ()), *[nodes.pinned_to] * min(nodes.count.value, ZONES_MAX))
    if not (brokers := by_role.pop(BROKER, ())):
        return None
    return Placement(ZONE, "the node selectors", (brokers,), by_role, subject.configuration.inventory.spreads_replicas)


def _of_scheduler(subject: Subject) -> Placement | None:
    """Return the placement that follows from the scheduling rules of containers, if any.

    A rule that spreads pods does not say how many zones there are, but an affinity may. With fewer than three, the
    most even placement counts even without such a rule.
    """
    sets = subject.configuration.deployment.with_role()
    sizes = _sizes(subject)
    hosts = [one.hosts for one in sets if one.hosts]
    zones = [one.zones for one in sets if one.zones]
    for domain, facts in ((HOST, hosts), (ZONE, zones)):
        if len(facts) == len(sets) and {fact.value for fact in facts} == {Spread.TOGETHER}:
            return Placement(domain, _text(fact.place for fact in facts), tuple(("",) * size for size in sizes))
    is_spread = sum(fact.value in (Spread.REQUIRED, Spread.PREFERRED) for fact in zones) == len(sets)
    names = {name for nodes in sets if nodes.allowed_zones for name in nodes.allowed_zones.value}
    if (allowed := placement_by_affinity(subject)) and (is_spread or len(names) < USUAL_ZONES):
        return allowed
    if not sets or not is_spread:
        return None
    turns = cycle(numbered_zones(USUAL_ZONES))
    source = f"{_text(fact.place for fact in zones)}, assuming {USUAL_ZONES} zones"
    groups = tuple(tuple(islice(turns, size)) for size in sizes)
    return Placement(
        ZONE, source, groups, _allowed_of_others(subject), subject.configuration.inventory.spreads_replicas
    )


def _of_single_nodes(subject: Subject) -> Placement | None:
    """Return the placement by the hosts of the single nodes; None if these are unknown or share none.

    The lab builds only the first groups, so those come first whose brokers share most.
    """
    hosts = subject.configuration.inventory.hosts
    if BROKER not in hosts or _has_containers(subject):
        return None
    groups = [*hosts[BROKER]]
    others = {role: sets[0] for role, sets in hosts.items() if role != BROKER}
    groups.sort(key=most_together, reverse=True)
    return _if_shared(Placement(HOST, "the brokers' addresses", tuple(groups), others))


def _of_addresses(subject: Subject) -> Placement | None:
    addresses = subject.configuration.inventory.addresses
    by_role = {
        role: tuple(host for host, nodes in addresses_by_host(subject, role).items() for _ in nodes)
        for role in addresses
    }
    brokers = by_role.pop(BROKER, ())
    brokers += tuple(f"of broker {number}" for number in range(len(brokers), _sizes(subject)[0]))
    source = _text(one.place for own in addresses.values() for one in own)
    return _if_shared(Placement(HOST, source, (brokers,), by_role))


def _if_shared(placement: Placement) -> Placement | None:
    hosts = tuple(host for own in (*placement.groups, *placement.others.values()) for host in own)
    return placement if most_together(hosts) > 1 else None
