"""Chooses the test clusters that `lab assess` starts to represent the broker groups of a user's RocketMQ cluster.

Groups with the same replication mode and settings share one. Pure.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from string import ascii_lowercase
from typing import Any, Final

from lab.advice.brokers.rocketmq.deployment.cluster import Broker, DeployedCluster
from lab.plan.plan import CONTROLLER, DLEDGER_SIZES, ROCKETMQ
from lab.systems.rocketmq.settings import DEFAULT_VERSION

BROKERS_MAX: Final = 12
"""The largest number of brokers in the lab. With more of them the load of the lab itself looks like a fault. Groups
with equal settings can represent each other."""
NAME_SERVERS_MAX: Final = 5


@dataclass(frozen=True, slots=True)
class LabCluster:
    """A cluster that the lab can start: groups with the same replication mode and the same guarantees.

    ``nodes`` maps the names of the owner's nodes to those in the lab.
    """

    mode: str
    sizes: tuple[int, ...]
    settings: Mapping[str, Mapping[str, str]]
    nodes: Mapping[str, str]
    groups: tuple[str, ...]
    name_servers: int


def unbuildable_groups(cluster: DeployedCluster, system: str = "") -> dict[str, str]:
    """Return the groups that the lab cannot build with this system, each with the reason. Brokerlab's own nodes have no
    controllers."""
    reasons = {}
    for name, members in cluster.groups.items():
        first = members[0]
        masters = sum(broker.master for broker in members)
        if first.members and first.members not in DLEDGER_SIZES:
            reasons[name] = f"the lab has DLedger groups of {', '.join(map(str, DLEDGER_SIZES))}"
        elif first.appointed and system != ROCKETMQ:
            reasons[name] = f"only a release of RocketMQ has controllers; --system rocketmq --version {DEFAULT_VERSION}"
        elif not first.members and not first.appointed and masters != 1:
            reasons[name] = f"it has {masters or 'no'} master{'s' if masters else ''}"
    return reasons


def lab_clusters(cluster: DeployedCluster, system: str = "") -> tuple[list[LabCluster], list[str]]:
    """Return the lab clusters that together represent the audited cluster, and remarks about the groups left out."""
    alike: dict[tuple[Any, ...], list[list[Broker]]] = {}
    refused = unbuildable_groups(cluster, system)
    notes = [f"{name} is not built: {reason}" for name, reason in refused.items()]
    for name, members in cluster.groups.items():
        if name in refused:
            continue
        first = members[0]
        promise = tuple(sorted((table, *pair) for table, keys in _settings(members).items() for pair in keys.items()))
        mode = first.mode
        alike.setdefault((mode, first.members or (len(members) if first.appointed else 0), promise), []).append(members)
    clusters = []
    servers = min(len(cluster.name_server) or 1, NAME_SERVERS_MAX)
    for (mode, size, _), groups in alike.items():
        kept: list[list[Broker]] = []
        for members in groups:
            if sum(map(len, kept)) + (size or len(members)) <= BROKERS_MAX or not kept:
                kept.append(members)
        if len(kept) < len(groups):
            left_out = [members[0].group for members in groups if members not in kept]
            notes.append(
                f"{', '.join(left_out)} {'is' if len(left_out) == 1 else 'are'} like {kept[0][0].group}, and not built"
            )
        nodes = {
            broker.address + broker.name: f"broker-{letter}-{number}"
            for letter, members in zip(ascii_lowercase, kept, strict=False)
            for number, broker in enumerate(members)
        }
        nodes |= {server.address: f"namesrv-{number}" for number, server in enumerate(cluster.name_server[:servers], 1)}
        sizes = tuple(size or len(members) for members in kept)
        names = tuple(members[0].group for members in kept)
        controllers = (
            servers | 1 if mode == CONTROLLER else servers
        )  # each name server contains a controller, and their number must be odd
        clusters.append(LabCluster(mode, sizes, _settings(kept[0]), nodes, names, controllers))
    return clusters, notes


def _settings(members: Sequence[Broker]) -> dict[str, dict[str, str]]:
    """Return those settings of a group that decide what a failure costs, as tables of a plan."""
    first = members[0]
    flush = first.values["flushDiskType"]
    if first.members:
        return {"broker": {"flushDiskType": flush}}
    if first.appointed:
        promises = ("allAckInSyncStateSet", "inSyncReplicas", "minInSyncReplicas") if len(members) > 1 else ()
        return {
            "broker": {"flushDiskType": flush} | {key: first.settings[key] for key in promises if key in first.settings}
        }
    master = {"brokerRole": first.role if len(members) > 1 else "ASYNC_MASTER"}
    if master["brokerRole"] == "SYNC_MASTER" and not first.is_4:  # unlike our nodes, 5.x by default waits for no slave
        master["inSyncReplicas"] = first.values["inSyncReplicas"]
    return {"broker": {"flushDiskType": flush}, "master": master}
