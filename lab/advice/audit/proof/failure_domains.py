"""For `lab audit --prove`: lists a cluster's failure domains, and builds a test plan that lets each of them fail.

They are each name server, broker, host, disk, network link and machine room.
"""

import re
import zlib
from collections import Counter
from collections.abc import Hashable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Any, Final

from lab.advice.brokers.rocketmq.deployment.cluster import (
    Broker,
    DeployedCluster,
    NameServer,
    by_domain,
    release_numbers,
)
from lab.advice.brokers.rocketmq.deployment.lab_clusters import LabCluster
from lab.advice.grouping import grouped
from lab.plan.plan import CONTROLLER, DLEDGER, LINUX_TCP, MASTER_SLAVE, OWN_MONITOR, ROCKETMQ
from lab.systems.rocketmq.settings import DEFAULT_VERSION
from nemesis.targets import LONGEST_LOG

AT_S: Final = 5
GONE_S: Final = 6
SILENT_S: Final = 9
"""How long a host without connections stays away. Its clients notice that only after a timeout."""
APPOINTING_S: Final = 20
"""How long a master stays away where controllers appoint the next one: they first wait for missing heartbeats."""
PROMOTION_S: Final = 3
LIMIT_S: Final = 18


@dataclass(frozen=True, slots=True, kw_only=True)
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
        """The domain's name in tables, with those of the domains that it represents."""
        represented = f" (and {', '.join(self.like)})" if self.like else ""
        return f"{self.kind} {self.name}{represented}"


def failure_domains(cluster: DeployedCluster, lab_cluster: LabCluster) -> Iterator[FailureDomain]:
    """Yield each thing that can fail alone (a node, disk, host, network line or room) in the part of the user's
    ``cluster`` that ``lab_cluster`` rebuilds. Of two that have the same nodes and fail in the same way, only the first
    is yielded."""
    servers = [server for server in cluster.name_server if server.address in lab_cluster.nodes]
    brokers = [broker for broker in cluster.broker if broker.address + broker.name in lab_cluster.nodes]
    yielded: set[tuple[str, tuple[str, ...]]] = set()
    for kind, name, nodes in _candidate_domains(servers, brokers):
        lab_nodes = tuple(sorted(_lab_node_name(node, lab_cluster) for node in nodes))
        # A name server stores nothing, so for it a power loss is the same as a kill.
        has_store = any(isinstance(node, Broker) for node in nodes)
        fault = _fault_kind(kind) if has_store or kind == "line" else "kill"
        if (fault, lab_nodes) in yielded:
            continue
        yielded.add((fault, lab_nodes))
        yield FailureDomain(
            kind=kind,
            name=name,
            nodes=lab_nodes,
            masters=tuple(_replaceable_masters(nodes, brokers, lab_cluster)),
            lab_cluster=lab_cluster,
            release=_newest_release(nodes),
        )


def _candidate_domains(
    servers: Sequence[NameServer], brokers: Sequence[Broker]
) -> Iterator[tuple[str, str, Sequence[NameServer | Broker]]]:
    """Yield the kind, the name and the nodes of each thing that can fail: every node, room, line, host and disk."""
    for server in servers:
        yield "name server", server.address, [server]
    for broker in brokers:
        yield "broker", broker.name, [broker]
    for kind in ("room", "line", "host"):
        for name, nodes in by_domain([*servers, *brokers], kind).items():
            yield kind, name, nodes
    for disk, nodes in by_domain(brokers, "disk").items():
        yield "disk", disk, nodes
    for broker in brokers:
        if not broker.disk:  # it shares its disk with no other
            yield "disk", f"of {broker.name}", [broker]


def all_failure_domains(cluster: DeployedCluster, clusters: Sequence[LabCluster]) -> Iterator[FailureDomain]:
    """Yield each thing that can fail alone in the user's ``cluster``, which the lab rebuilds as one or more
    ``clusters``.

    Name servers, which all groups share, are yielded once. A shared host, network line or room is yielded for each
    rebuilt cluster, with that cluster's nodes.
    """
    for number, lab_cluster in enumerate(clusters):
        for domain in failure_domains(cluster, lab_cluster):
            if domain.kind in ("host", "line", "room") and len(clusters) > 1:
                yield replace(domain, name=f"{domain.name} for {', '.join(lab_cluster.groups)}")
            elif domain.kind != "name server" or number == 0:
                yield domain


def representative_domains(domains: Iterable[FailureDomain]) -> Iterator[FailureDomain]:
    """Yield one of each set of domains whose failures have the same effect, for --quick. Its `like` names the
    others."""
    for first, *similar in grouped(domains, _effect_key).values():
        yield replace(first, like=tuple(domain.name for domain in similar))


def _effect_key(domain: FailureDomain) -> Hashable:
    """Return a key that is equal for domains of one lab cluster that fail in the same way, and with as many name
    servers, masters and slaves. Where masters are elected, all brokers count alike."""
    brokers = [node for node in domain.nodes if node.rpartition("-")[0] != "namesrv"]
    name_servers = len(domain.nodes) - len(brokers)
    has_fixed_masters = domain.lab_cluster.mode == MASTER_SLAVE
    masters = sum(node.endswith("-0") for node in brokers) if has_fixed_masters else 0
    brokers_per_group = tuple(sorted(Counter(node.rpartition("-")[0] for node in brokers).values()))
    return id(domain.lab_cluster), _fault_kind(domain.kind), name_servers, masters, brokers_per_group


def _lab_node_name(node: NameServer | Broker, lab_cluster: LabCluster) -> str:
    """Return the name of the lab's node that stands for one of the owner's name servers or brokers."""
    return lab_cluster.nodes[node.address if isinstance(node, NameServer) else node.address + node.name]


def _newest_release(nodes: Sequence[NameServer | Broker]) -> str:
    """Return the newest release of these brokers; the lab's default stands in for an unknown one."""
    default = release_numbers(DEFAULT_VERSION)
    releases = [node.release or default for node in nodes if isinstance(node, Broker)]
    return ".".join(map(str, max(releases, default=default)))


def _replaceable_masters(
    nodes: Sequence[NameServer | Broker], brokers: Sequence[Broker], lab_cluster: LabCluster
) -> Iterator[str]:
    """Yield the lab's names of the masters among the failing ``nodes`` whose group still has a slave to promote."""
    for node in nodes:
        if isinstance(node, Broker) and node.master:
            remaining = [slave for slave in brokers if slave.group == node.group and slave not in nodes]
            if remaining:
                yield _lab_node_name(node, lab_cluster)


def _fault_kind(kind: str) -> str:
    """Return the kind of fault with which the lab lets a kind of domain fail."""
    return {"line": "blackhole", "disk": "destroy", "host": "power", "room": "power"}.get(kind, "kill")


def failure_plan_tables(
    domain: FailureDomain, *, release: str = "", system: str = "", monitor: str = OWN_MONITOR
) -> dict[str, Any]:
    """Return the content of a plan file, as nested dictionaries, in which a host, disk or other ``domain`` fails under
    load.

    An empty ``system`` runs the lab's own implementation of the nodes; otherwise Apache RocketMQ's ``release`` runs.
    """
    kind = _fault_kind(domain.kind)
    failure = _failure_table(domain, kind, system)
    needs_promotion = kind == "destroy" and domain.lab_cluster.mode == MASTER_SLAVE
    tables = {
        "name": "audit",
        "text": f"{domain.title} fails: {_fault_target(domain).replace('+', ', ')}",
        "time_limit": f"{LIMIT_S * 4 if system == ROCKETMQ else LIMIT_S}s",
        "seed": 7,
        "cluster": _cluster_table(domain, kind, system, release),
        "load": {"rate": 200, "clients": 8, "queues": 2, "operation_timeout": "1500ms"},
        **_settings_tables(domain),
        "fault": [failure, *_promotion_tables(domain)] if needs_promotion else [failure],
        "monitor": {"command": monitor, "every": "1s"},
    }
    if failure.get("options"):  # the broker returns without topics, so nothing can be read back: short limits suffice
        tables["drain"] = {"consume_within": "10s", "budget": "30s"}
    return tables


def _failure_table(domain: FailureDomain, kind: str, system: str) -> dict[str, Any]:
    """Return the [[fault]] entry of a plan that takes the domain's nodes away with a fault of this ``kind``, such as
    "kill", and says for how long."""
    mode = domain.lab_cluster.mode
    table: dict[str, Any] = {"id": "gone", "kind": kind, "target": _fault_target(domain), "at": f"{AT_S}s"}
    if kind != "destroy":
        table["for"] = f"{GONE_S if kind == 'kill' else SILENT_S}s"
    elif _must_rejoin(domain, system):
        table["options"] = {"rejoin": "yes"}
        table["for"] = f"{GONE_S}s"
    if mode == CONTROLLER:
        table["for"] = f"{APPOINTING_S}s"
    return table


def _must_rejoin(domain: FailureDomain, system: str) -> bool:
    """Return whether brokers that have lost their disks must come back empty, since nothing can replace them."""
    if domain.lab_cluster.mode != MASTER_SLAVE:
        return system == ROCKETMQ  # the groups of a release cannot change their members
    failing_masters = sum(node.endswith("-0") for node in domain.nodes)
    return len(domain.masters) < failing_masters  # one has no slave left that could be promoted


def _promotion_tables(domain: FailureDomain) -> Iterator[dict[str, Any]]:
    """Yield a plan's [[fault]] entries in which an operator promotes a slave of each destroyed master."""
    for master in domain.masters:
        group = master.rpartition("-")[0]
        slave = LONGEST_LOG if max(domain.lab_cluster.sizes) > 2 else "slave"
        yield {
            "id": f"promoted-{group}",
            "kind": "promote",
            "target": f"{group}/{slave}",
            "at": f"{AT_S + PROMOTION_S}s",
        }


def _cluster_table(domain: FailureDomain, fault_kind: str, system: str, release: str) -> dict[str, Any]:
    """Return the [cluster] section of the plan in which the domain fails: the mode, the nodes, and how lost nodes are
    replaced."""
    lab_cluster = domain.lab_cluster
    table: dict[str, Any] = {"mode": lab_cluster.mode, "namesrvs": lab_cluster.name_servers, "tcp": LINUX_TCP}
    if lab_cluster.mode != MASTER_SLAVE:
        table |= {"groups": len(lab_cluster.sizes), "replicas": lab_cluster.sizes[0]}
    else:
        table |= {"sizes": list(lab_cluster.sizes), "promote_by": "restart"}
        if fault_kind == "destroy" and not any(node.endswith("-0") for node in domain.nodes):
            # A new slave takes time, and monitoring needs time to notice the loss.
            table["replace_after"] = f"{SILENT_S}s"
    if system == ROCKETMQ:
        table |= {"system": system, "version": release}
    return table


def _settings_tables(domain: FailureDomain) -> dict[str, dict[str, str]]:
    """Return the sections of a plan that hold the user's settings. With DLedger, the failing members are made the
    preferred leaders, since a member's failure costs most while it leads."""
    tables = {name: dict(settings) for name, settings in domain.lab_cluster.settings.items()}
    if domain.lab_cluster.mode == DLEDGER:
        ids = dict.fromkeys(f"n{node.rpartition('-')[2]}" for node in domain.nodes if not node.startswith("namesrv"))
        if ids:
            tables["broker"]["preferredLeaderId"] = ";".join(ids)
    return tables


def _fault_target(domain: FailureDomain) -> str:
    """Return the domain's nodes as the target of a fault, joined by "+".

    Where controllers appoint masters, any member may be master. If the domain has one member of a group, the target is
    therefore GROUP/master, which is the worst case.
    """
    if domain.lab_cluster.mode != CONTROLLER:
        return "+".join(domain.nodes)
    members = Counter(node.rpartition("-")[0] for node in domain.nodes)
    targets = []
    for node in domain.nodes:
        group = node.rpartition("-")[0]
        targets.append(f"{group}/master" if group != "namesrv" and members[group] == 1 else node)
    return "+".join(targets)


def plan_file_name(domain: FailureDomain) -> str:
    """Return a safe file name for the domain's plan: the plain characters of its name, and a checksum that keeps it
    unique."""
    readable = re.sub(r"[^a-zA-Z0-9.]+", "-", f"{domain.kind}-{domain.name}").strip("-.")[:60]
    return f"{readable}-{zlib.crc32(f'{domain.kind} {domain.name} {domain.nodes}'.encode()):08x}.toml"
