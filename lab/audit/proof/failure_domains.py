"""Lists the failure domains of a cluster (each name server, broker, host, disk, line and room), and makes the plans by
which the lab lets each of them fail. Pure."""

import re
import zlib
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Any, Final

from lab.plans.plan import CONTROLLER, DLEDGER, MASTER_SLAVE, OWN_MONITOR, ROCKETMQ
from lab.systems.rocketmq.deployment.cluster import Broker, Cluster, NameServer, by_domain, release_numbers
from lab.systems.rocketmq.deployment.lab_clusters import LabCluster
from lab.systems.rocketmq.settings import DEFAULT_VERSION
from nemesis.targets import LONGEST_LOG

AT_S: Final = 5
GONE_S: Final = 6
SILENT_S: Final = 9
"""How long a host without connections stays away. Its clients notice that only after a timeout."""
APPOINTING_S: Final = 20
"""How long a master stays away where controllers appoint the next one: they first wait for missing heartbeats."""
LIMIT_S: Final = 18


@dataclass(frozen=True, slots=True)
class FailureDomain:
    """One thing that can fail alone: its kind, its name in the owner's topology, and the lab's nodes that fail with
    it."""

    kind: str
    name: str
    nodes: tuple[str, ...]
    masters: tuple[str, ...]
    """Those of `nodes` that are masters with a remaining slave. An operator has to promote that slave."""
    lab_cluster: LabCluster
    like: tuple[str, ...] = ()
    """The names of other domains with the same result, which this one represents."""
    release: str = DEFAULT_VERSION
    """The release of RocketMQ that its brokers run in the owner's cluster."""

    @property
    def brokers_by_group(self) -> Counter[str]:
        """How many brokers of each of the lab's groups fail."""
        return Counter(node.rpartition("-")[0] for node in self.nodes if not node.startswith("namesrv"))

    @property
    def title(self) -> str:
        """The name in tables."""
        alike = f" (and {', '.join(self.like)})" if self.like else ""
        return f"{self.kind} {self.name}{alike}"


def failure_domains(cluster: Cluster, lab_cluster: LabCluster) -> Iterator[FailureDomain]:
    """Yield every failure domain of a lab cluster. If two domains have the same nodes and fail in the same way, only
    the first is returned."""
    servers = [server for server in cluster.name_server if server.address in lab_cluster.nodes]
    brokers = [broker for broker in cluster.broker if broker.address + broker.name in lab_cluster.nodes]
    yielded: set[tuple[str, tuple[str, ...]]] = set()

    def domain_of(kind: str, name: str, nodes: Sequence[NameServer | Broker]) -> Iterator[FailureDomain]:
        names = tuple(sorted(_node(node, lab_cluster) for node in nodes))
        kept = any(
            isinstance(node, Broker) for node in nodes
        )  # a name server stores nothing, so a power loss is the same as a kill
        fault = _fault(kind) if kept or kind == "line" else _fault("")
        if (fault, names) not in yielded:
            yielded.add((fault, names))
            masters = tuple(_orphaned(nodes, brokers, lab_cluster))
            yield FailureDomain(kind, name, names, masters, lab_cluster, release=_newest_release(nodes))

    for server in servers:
        yield from domain_of("name server", server.address, [server])
    for broker in brokers:
        yield from domain_of("broker", broker.name, [broker])
    for room, nodes in by_domain([*servers, *brokers], "room").items():
        yield from domain_of("room", room, nodes)
    for line, nodes in by_domain([*servers, *brokers], "line").items():
        yield from domain_of("line", line, nodes)
    for host, nodes in by_domain([*servers, *brokers], "host").items():
        yield from domain_of("host", host, nodes)
    for disk, nodes in by_domain(brokers, "disk").items():
        yield from domain_of("disk", disk, nodes)
    with_own_disk = [broker for broker in brokers if not broker.disk]
    for broker in with_own_disk:
        yield from domain_of("disk", f"of {broker.name}", [broker])


def all_failure_domains(cluster: Cluster, clusters: Sequence[LabCluster]) -> Iterator[FailureDomain]:
    """Yield the failure domains of all lab clusters. Name servers, which all groups share, are yielded once. Other
    shared domains are yielded for each lab cluster, with its part of the nodes."""
    for number, lab_cluster in enumerate(clusters):
        for domain in failure_domains(cluster, lab_cluster):
            if domain.kind in ("host", "line", "room") and len(clusters) > 1:
                yield replace(domain, name=f"{domain.name} for {', '.join(lab_cluster.groups)}")
            elif domain.kind != "name server" or number == 0:
                yield domain


def one_of_each_kind(domains: Iterable[FailureDomain]) -> Iterator[FailureDomain]:
    """Yield one domain of each kind. Domains are of the same kind if they fail in the same way, and with as many name
    servers, masters and slaves."""
    alike: dict[tuple[Any, ...], list[FailureDomain]] = {}
    for domain in domains:
        parts = [name.rpartition("-") for name in domain.nodes]
        masters = sum(name != "namesrv" and number == "0" for name, _, number in parts)
        brokers = sum(name != "namesrv" for name, _, _ in parts)
        elects = domain.lab_cluster.mode != MASTER_SLAVE
        groups = tuple(sorted(Counter(name for name, _, _ in parts if name != "namesrv").values()))
        key = (id(domain.lab_cluster), _fault(domain.kind), len(parts) - brokers, 0 if elects else masters, groups)
        alike.setdefault(key, []).append(domain)
    for first, *similar in alike.values():
        yield replace(first, like=tuple(other_domain.name for other_domain in similar))


def _node(node: NameServer | Broker, lab_cluster: LabCluster) -> str:
    return lab_cluster.nodes[node.address if isinstance(node, NameServer) else node.address + node.name]


def _newest_release(nodes: Sequence[NameServer | Broker]) -> str:
    """Return the newest release of these brokers; the lab's default stands in for an unknown one."""
    default = release_numbers(DEFAULT_VERSION)
    releases = [node.release or default for node in nodes if isinstance(node, Broker)]
    return ".".join(map(str, max(releases, default=default)))


def _orphaned(
    nodes: Sequence[NameServer | Broker], brokers: Sequence[Broker], lab_cluster: LabCluster
) -> Iterator[str]:
    """Yield the masters among the nodes of which a slave is left."""
    for node in nodes:
        if isinstance(node, Broker) and node.master:
            remaining = [slave for slave in brokers if slave.group == node.group and slave not in nodes]
            if remaining:
                yield _node(node, lab_cluster)


def _fault(kind: str) -> str:
    return {"line": "blackhole", "disk": "destroy", "host": "power", "room": "power"}.get(kind, "kill")


def plan_tables_of(
    domain: FailureDomain, *, power: bool, release: str = "", system: str = "", monitor: str = OWN_MONITOR
) -> dict[str, Any]:
    """Return the plan in which the domain fails under load, as tables of a plan file."""
    lab_cluster = domain.lab_cluster
    kind = _fault(domain.kind)
    if kind == "power" and not power:
        kind = "kill"
    first: dict[str, Any] = {"id": "gone", "kind": kind, "target": _target(domain), "at": f"{AT_S}s"}
    faults = [first]
    if kind != "destroy":
        first["for"] = f"{GONE_S if kind == 'kill' else SILENT_S}s"
    elif lab_cluster.mode != MASTER_SLAVE and system == ROCKETMQ:
        first |= {
            "options": {"rejoin": "yes"},
            "for": f"{GONE_S}s",
        }  # the groups of a release cannot change their members
    elif lab_cluster.mode == MASTER_SLAVE:
        if len(domain.masters) < sum(node.endswith("-0") for node in domain.nodes):
            first["options"] = {"rejoin": "yes"}  # no slave is left that could be promoted
            first["for"] = f"{GONE_S}s"
        for master in domain.masters:
            group = master.rpartition("-")[0]
            slave = LONGEST_LOG if max(lab_cluster.sizes) > 2 else "slave"
            promoted = {"id": f"promoted-{group}", "kind": "promote", "target": f"{group}/{slave}"}
            faults.append({**promoted, "at": f"{AT_S + 3}s"})
    if lab_cluster.mode == CONTROLLER:
        first["for"] = f"{APPOINTING_S}s"
    cluster: dict[str, Any] = {"mode": lab_cluster.mode, "namesrvs": lab_cluster.name_servers}
    if lab_cluster.mode != MASTER_SLAVE:
        cluster |= {"groups": len(lab_cluster.sizes), "replicas": lab_cluster.sizes[0]}
    else:
        cluster |= {"sizes": list(lab_cluster.sizes), "promote_by": "restart"}
        cluster["promote_as"] = lab_cluster.settings["master"]["brokerRole"]
        if kind == "destroy" and not any(node.endswith("-0") for node in domain.nodes):
            cluster["replace_after"] = (
                f"{SILENT_S}s"  # a new slave takes time, and monitoring needs time to notice the loss
            )
    if system == ROCKETMQ:
        cluster |= {"system": system, "version": release}
    settings = {table: dict(keys) for table, keys in lab_cluster.settings.items()}
    if lab_cluster.mode == DLEDGER:  # a member's failure costs most while it is the leader
        ids = dict.fromkeys(f"n{node.rpartition('-')[2]}" for node in domain.nodes if not node.startswith("namesrv"))
        settings["broker"] |= {"preferredLeaderId": ";".join(ids)} if ids else {}
    drain = {}
    if first.get("options"):  # the broker returns without topics, so nothing can be read back: short limits are enough
        drain = {"drain": {"consume_within": "10s", "budget": "30s"}}
    return {
        "name": "audit",
        "text": f"{domain.title} fails: {_target(domain).replace('+', ', ')}",
        "time_limit": f"{LIMIT_S * 4 if system == ROCKETMQ else LIMIT_S}s",
        "seed": 7,
        "cluster": cluster,
        "load": {"rate": 200, "clients": 8, "queues": 2, "operation_timeout": "1500ms"},
        **settings,
        "fault": faults,
        "monitor": {"command": monitor, "every": "1s"},
        **drain,
    }


def _target(domain: FailureDomain) -> str:
    """Return the target of the fault. Where controllers appoint masters, the fault hits whichever member is master if
    the domain has one member of the group."""
    groups = Counter(node.rpartition("-")[0] for node in domain.nodes)
    lone_groups = [name for name, count in groups.items() if count == 1 and name != "namesrv"]
    if domain.lab_cluster.mode != CONTROLLER:
        lone_groups = []
    return "+".join(
        f"{group}/master" if (group := node.rpartition("-")[0]) in lone_groups else node for node in domain.nodes
    )


def file_name(domain: FailureDomain) -> str:
    """Return the file name of the domain's plan, whatever characters its name has."""
    readable = re.sub(r"[^a-zA-Z0-9.]+", "-", f"{domain.kind}-{domain.name}").strip("-.")[:60]
    return f"{readable}-{zlib.crc32(f'{domain.kind} {domain.name} {domain.nodes}'.encode()):08x}.toml"
