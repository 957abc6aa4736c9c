"""Derives the names of a test cluster's nodes, hosts, replica groups and queues from its plan. Pure.

Each node has a host of its own, with the same name.
"""

import contextlib
from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from string import ascii_lowercase
from typing import Final

import msgspec

from checkers.text.formatting import many, plural
from lab.plan.fault_tables import spec_of
from lab.plan.load_routes import routes_of
from lab.plan.plan import BROKER, CONTROLLER, HELPER, Plan
from lab.plan.settings.assignments import property_text as property_text
from nemesis.catalogue import CatalogueError, effects_of, parse
from nemesis.effects import Effect, Need
from nemesis.world import Part, Role

NAMESRV_PORT = 9876
BROKER_PORT = 10911
HA_PORT = 10912
MEMBER_PORT = 40911  # for the members of a DLedger group among themselves
CONTROLLER_PORT = 9878  # of a controller, which runs in a name server, for brokers and other controllers
PROXY_PORT = 8081
SPARES_MAX = 4
NAMESRV = "namesrv"
PROXY = "proxy"


class Queue(msgspec.Struct, frozen=True):
    """One queue of the topic under load. ``str`` returns its name in the history."""

    topic: str
    group: str
    queue_id: int

    def __str__(self) -> str:
        return f"{self.topic}/{self.group}/{self.queue_id}"

    @classmethod
    def parse(cls, name: str) -> Queue:
        """Return the queue with this name. The names of topics may contain slashes, those of groups may not."""
        topic, group, queue_id = name.rsplit("/", 2)
        return cls(topic, group, int(queue_id))


@dataclass(frozen=True, slots=True)
class Group:
    """A part of the topic with its own leader: a broker group or a partition, with the nodes that may hold it at the
    start, and spare hosts for replacements and additional nodes.

    A group that elects its leader has no first master. The partitions of a topic share their nodes.
    """

    name: str
    nodes: tuple[str, ...]  # the master comes first
    spares: tuple[str, ...]
    further_topic: str = ""  # set for a partition of another topic than the first; no fault aims at its roles
    partition: int = 0  # with a system file: its number in its topic

    @property
    def master(self) -> str:
        """The node that starts as master."""
        return self.nodes[0]

    @property
    def slaves(self) -> tuple[str, ...]:
        """The nodes that start as slaves."""
        return self.nodes[1:]


@dataclass(frozen=True, slots=True)
class Topology:
    """All names of a run, in a fixed order."""

    namesrvs: tuple[str, ...]
    groups: tuple[Group, ...]
    clients: tuple[str, ...]
    queues: tuple[Queue, ...]
    monitors: tuple[str, ...] = ()
    sites: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    proxies: tuple[str, ...] = ()
    others: Mapping[str, tuple[str, ...]] = field(default_factory=dict)  # the nodes of a system file's other roles
    broker_role: str = BROKER
    helpers: tuple[str, ...] = ()  # the services of a compose file that run beside the cluster, and are no nodes of it
    has_controllers: bool = False  # each name server has a controller in it
    hosted_role: str = ""  # one that the brokers fill themselves
    aim: str = ""  # the group that faults hit unless they name one; empty if they draw it

    @property
    def roles(self) -> dict[str, tuple[str, ...]]:
        """The nodes that start with the cluster, by their role; roles without nodes are left out."""
        roles = {NAMESRV: self.namesrvs, self.broker_role: self.brokers, PROXY: self.proxies}
        return {role: nodes for role, nodes in (*roles.items(), *self.others.items()) if nodes}

    @property
    def aimed_groups(self) -> tuple[Group, ...]:
        """The groups that hold the first topic. Targets such as "leader" mean their nodes."""
        return tuple(group for group in self.groups if not group.further_topic)

    @property
    def preferred_groups(self) -> tuple[Group, ...]:
        """Those of the `aimed_groups` among which a fault chooses if it names none."""
        return tuple(group for group in self.aimed_groups if group.name == self.aim) or self.aimed_groups

    @property
    def further_roles(self) -> list[str]:
        """The roles beside that of the brokers, including the hosted one."""
        return [role for role in dict.fromkeys((*self.roles, self.hosted_role)) if role not in ("", self.broker_role)]

    def hosted_part(self, *, leads: bool) -> Part | None:
        """Return what a broker is in the hosted role, if there is one."""
        return Part(self.hosted_role, Role.MASTER if leads else Role.SLAVE) if self.hosted_role else None

    @property
    def nodes(self) -> tuple[str, ...]:
        """The nodes of all roles, spare ones included."""
        return tuple(host for host in self.hosts if host not in (*self.clients, *self.monitors, *self.helpers))

    @property
    def brokers(self) -> tuple[str, ...]:
        """The brokers that start with the cluster."""
        return tuple(dict.fromkeys(node for group in self.groups for node in group.nodes))

    @property
    def spares(self) -> tuple[str, ...]:
        """The brokers that start only to replace destroyed ones or to be added."""
        return tuple(dict.fromkeys(node for group in self.groups for node in group.spares))

    @property
    def hosts(self) -> tuple[str, ...]:
        """All hosts, spare ones included."""
        others = (node for nodes in (*self.others.values(), self.helpers) for node in nodes)
        return (*self.namesrvs, *self.brokers, *self.spares, *self.clients, *self.monitors, *self.proxies, *others)

    @property
    def target_names(self) -> list[str]:
        """What faults may name beside hosts: groups, zones, and roles in the singular and the plural."""
        roles = (word for role in (self.broker_role, *self.others) for word in (role, plural(role)) if role != BROKER)
        of_namesrvs = [NAMESRV] * bool(self.namesrvs) + [CONTROLLER, plural(CONTROLLER)] * self.has_controllers
        hosted = [self.hosted_role] if self.hosted_role else []
        return [*(group.name for group in self.aimed_groups), *self.sites, *roles, *of_namesrvs, *hosted]

    @property
    def role_counts(self) -> dict[str, int]:
        """How many nodes of each role start, the brokers first."""
        return {self.broker_role: len(self.brokers)} | {role: len(nodes) for role, nodes in self.roles.items()}

    def role_of(self, node: str) -> str:
        """Return the role of a node."""
        return next((role for role, nodes in self.roles.items() if node in nodes), self.broker_role)

    def size_text(self) -> str:
        """Return how many nodes start, as text."""
        counts = {self.broker_role: self.brokers, **self.others, **({HELPER: self.helpers} if self.helpers else {})}
        brokers = ", ".join(many(len(nodes), role) for role, nodes in counts.items())
        if self.proxies:
            brokers += f", {many(len(self.proxies), PROXY)}"
        return f"{many(len(self.namesrvs), 'name server')}, {brokers}" if self.namesrvs else brokers

    def site_of(self, host: str) -> str:
        """Return the zone of a host, or an empty text if the plan names none."""
        return next((site for site, hosts in self.sites.items() if host in hosts), "")

    def group_of(self, node: str) -> Group | None:
        """Return the first group of a broker, None for any other host."""
        return next((group for group in self.groups if node in group.nodes or node in group.spares), None)

    def group(self, name: str) -> Group:
        """Return the group with this name."""
        return next(group for group in self.groups if group.name == name)


def topology_of(plan: Plan) -> Topology:
    """Return the names of everything that the plan needs."""
    cluster = plan.cluster
    load = plan.load
    spares = min(SPARES_MAX, max(cluster.spares, _spares_needed(plan)))
    groups = []
    for letter, size in zip(ascii_lowercase, cluster.nodes, strict=False):
        name, first = (f"{BROKER}-{letter}", 0) if cluster.broker_role == BROKER else (cluster.broker_role, 1)
        nodes = [f"{name}-{first + index}" for index in range(size + spares)]
        groups.append(Group(name, tuple(nodes[:size]), tuple(nodes[size:])))
    others = {role: _numbered(role, count) for role, count in cluster.roles.items() if count}
    if cluster.services:
        groups = [Group("", cluster.services.get(BROKER, ()), ())]
        others = {role: nodes for role, nodes in cluster.services.items() if role not in (BROKER, HELPER)}
    queues_per_group = load.queues
    if cluster.has_system_file and (load.queues > 1 or cluster.broker_role != BROKER or cluster.services):
        groups = [replace(groups[0], name=partition_name(index), partition=index) for index in range(load.queues)]
        queues_per_group = 1
    queues = _queues(load.topic, groups, queues_per_group)
    for topic in routes_of(load).topic_names[1:]:
        if cluster.has_system_file:
            partitions = _partitions(topic, groups[0], load.queues)
            groups += partitions
            queues += _queues(topic, partitions, 1)
        else:
            queues += _queues(topic, groups, queues_per_group)
    return Topology(
        namesrvs=() if cluster.has_system_file else _numbered(NAMESRV, cluster.namesrvs),
        groups=tuple(groups),
        clients=_numbered("client", load.hosts),
        queues=tuple(queues),
        monitors=("monitor-1",) if plan.monitor.watches else (),
        sites=plan.sites.hosts,
        proxies=_numbered(PROXY, cluster.proxies),
        others=others,
        broker_role=cluster.broker_role,
        helpers=cluster.services.get(HELPER, ()),
        has_controllers=cluster.mode == CONTROLLER and not cluster.has_system_file,
        hosted_role=cluster.hosted_role if cluster.has_system_file else "",
        aim=cluster.aim,
    )


def _queues(topic: str, groups: list[Group], count: int) -> list[Queue]:
    return [Queue(topic, group.name, index) for group in groups for index in range(count)]


def _partitions(topic: str, first: Group, count: int) -> list[Group]:
    """Return the partitions of a further topic, each with its own leader on the nodes of the first group."""
    return [replace(first, name=f"{topic}-{index}", further_topic=topic, partition=index) for index in range(count)]


def ephemeral_nodes(plan: Plan, topology: Topology) -> set[str]:
    """Return the nodes that ``cluster.ephemeral`` means."""
    nodes: set[str] = set()
    for role, count in plan.cluster.ephemeral.items():
        is_broker = role in (BROKER, topology.broker_role)
        for members in [group.nodes for group in topology.groups] if is_broker else [topology.others.get(role, ())]:
            nodes.update(members[::-1][:count])
    return nodes


def controller_parts(topology: Topology, leader: str | None) -> dict[str, tuple[Part, ...]]:
    """Return what each name server is among the controllers while ``leader`` leads them, if there are any."""
    hosts = topology.namesrvs if topology.has_controllers else ()
    return {host: (Part(CONTROLLER, Role.MASTER if host == leader else Role.SLAVE),) for host in hosts}


def partition_name(number: int) -> str:
    """Return the name of the group that is the partition with this number."""
    return f"partition-{number}"


def _numbered(role: str, count: int) -> tuple[str, ...]:
    return tuple(f"{role}-{number + 1}" for number in range(count))


def _listed_faults(plan: Plan) -> list[str]:
    """Return the faults that the cluster is set up for: the plan's steps, and those that an experiment may add."""
    steps = Counter(map(spec_of, plan.fault))
    return list((steps | Counter(plan.cluster.prepare_for)).elements())


def groups_of_faults(plan: Plan, *effects: Effect) -> tuple[str, ...]:
    """Return the groups of brokers that the plan's own faults with one of these effects name."""
    names: list[str] = []
    for text in (text for text in _listed_faults(plan) if effects_of(text).has(*effects)):
        with contextlib.suppress(CatalogueError):  # the check of that fault reports it
            names += parse(text).names
    return tuple(dict.fromkeys(names))


def disk_of(plan: Plan) -> str:
    """Return where the nodes store: "folder", or the type of a file system of their own."""
    return plan.cluster.disk or ("ext4" if has_effect(plan, Need.OWN_DISK) else "folder")


def disks_fail(plan: Plan) -> bool:
    """Return whether a fault of the plan makes disks fail, or delays a sync. Disks that support this are a little
    slower."""
    draws_crash_states = plan.nemesis.adaptive and has_effect(plan, Effect.LOSES_UNSYNCED)
    return draws_crash_states or has_effect(plan, Need.FAILING_DISK)


def watches_files(plan: Plan) -> bool:
    """Return whether the nodes run with the filter that can hold them at a file operation."""
    return plan.cluster.file_moments or has_effect(plan, Need.WATCHED_FILES)


def has_effect(plan: Plan, *members: Effect | Need) -> bool:
    """Return whether the plan has a fault with one of these effects or needs, or may draw one."""
    return any(_faults(plan, *members))


def spare_consumers(plan: Plan) -> int:
    """Return how many consumers wait to be added: one for each such step that the plan lists or may draw."""
    return sum(_faults(plan, Need.SPARE_CONSUMER))


def needs_slow_links(plan: Plan) -> bool:
    """Return whether the plan needs network links that delay or lose packets."""
    return has_effect(plan, Need.SLOW_LINKS) or bool(plan.sites.latency.ns or plan.sites.latencies)


def site_latencies(plan: Plan, topology: Topology) -> dict[tuple[str, str], float]:
    """Return the travel time of a packet in seconds, for each ordered pair of hosts in different zones."""
    sites = plan.sites
    single = {frozenset(pair.split()): latency for pair, latency in sites.latencies.items()}
    travel_s: dict[tuple[str, str], float] = {}
    for first_site, near in sites.hosts.items():
        for second_site, far in sites.hosts.items():
            latency = single.get(frozenset((first_site, second_site)), sites.latency)
            if first_site != second_site and latency.ns:
                travel_s |= {(a, b): latency.s / 2 for a in near for b in far}
    return {pair: travel_s[pair] for a in topology.hosts for b in topology.hosts if (pair := (a, b)) in travel_s}


ROUND_TRIPS_OF_FIRST_SEND: Final = 4
"""A new client connects to a node and asks for the route; then it connects to the leader and sends."""


def far_clients_round_trip_s(plan: Plan) -> float:
    """Return the longest round trip between a client and a node; 0 if a first send takes less than a second."""
    if not plan.sites.hosts:
        return 0.0
    topology = topology_of(plan)
    travel_s = site_latencies(plan, topology)
    one_way_s = max(
        (travel_s.get((client, node), 0.0) for client in topology.clients for node in topology.nodes), default=0.0
    )
    return 2 * one_way_s if ROUND_TRIPS_OF_FIRST_SEND * 2 * one_way_s >= 1 else 0.0


def _faults(plan: Plan, *members: Effect | Need) -> tuple[int, int]:
    """How many faults with one of these effects or needs the plan lists, and how many it may draw from."""
    listed = sum(effects_of(text).has(*members) for text in _listed_faults(plan))
    return listed, sum(effects_of(text).has(*members) for text in plan.nemesis.faults)


def _spares_needed(plan: Plan) -> int:
    """Return how many spare nodes the plan's faults may need, to replace destroyed nodes and to add new ones."""
    listed, drawn = _faults(plan, Need.SPARE_NODE)
    if plan.nemesis.adaptive:  # destroyed nodes rejoin, and one member is added at most
        return listed + has_effect(plan, Need.MEMBERSHIP)
    return listed + (max(SPARES_MAX, plan.nemesis.count) if drawn else 0)


def majority(members: int) -> int:
    """Return how many of these members are a majority."""
    return members // 2 + 1
