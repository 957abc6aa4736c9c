"""One poll of `lab monitor`: asks all name servers and brokers of a RocketMQ cluster at the same time, each once."""

import asyncio
import time
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

from lab.monitor.read_only_client import NO_ANSWER_CODES, ReadOnlyClient
from nodes.client.results import CommandFailed
from nodes.client.routes import MASTER_ID

LOG_END = "commitLogMaxOffset"
SPELLINGS = {"getTransferedTps": "getTransferredTps"}
"""Figures that RocketMQ 4.9 spells differently from 5.x."""


@dataclass(frozen=True, slots=True)
class NameServer:
    """The answer of a name server: its broker groups, each as broker id to address, and the cluster of each group.
    `failure` says why there is no answer."""

    address: str
    failure: str = ""
    groups: Mapping[str, Mapping[int, str]] = field(default_factory=dict)
    clusters: Mapping[str, str] = field(default_factory=dict)
    answer_s: float = 0.0
    """How long the answer took."""


@dataclass(frozen=True, slots=True)
class BrokerIdentity:
    """The cluster, the group and the address of a broker. `broker_id` is None while no name server has it
    registered."""

    cluster: str
    group: str
    address: str
    broker_id: int | None


@dataclass(frozen=True, slots=True)
class Broker:
    """The answer of a broker: RocketMQ's runtime figures by name. `failure` says why there is no answer."""

    identity: BrokerIdentity
    failure: str = ""
    refusal: str = ""
    """The reason of a broker that answers but refuses to report its figures, as brokers with access control do."""
    figures: Mapping[str, str] = field(default_factory=dict)
    at_s: float = 0.0

    def number(self, key: str) -> float | None:
        """Return a figure as a number, or None if it is missing or not a number. Of several numbers (rates) it is the
        first."""
        try:
            return float(self.figures.get(key, "").split()[0])
        except IndexError, ValueError:
            return None


@dataclass(frozen=True, slots=True)
class Replication:
    """What a master needs to acknowledge a send, by the settings that were read at `read_s`, and what it has. `failure`
    says why that is not known."""

    read_s: float
    role: str = ""
    needed: int = 1
    """How many replicas it waits for, itself included."""
    slave_ends: tuple[int, ...] | None = None
    """How far each slave that is connected and in sync has confirmed the log; None if the master cannot tell (4.9)."""
    failure: str = ""


@dataclass(frozen=True, slots=True)
class Progress:
    """How far a consumer group has consumed one topic in one broker group."""

    cluster: str
    broker: str
    group: str
    topic: str
    left: int
    oldest_ms: int
    """When the last consumed message was stored, by the broker's clock. It is 0 if no message is left to consume, or if
    the time is unknown."""
    end: int = 0
    """The total number of messages for this consumer group, consumed ones included."""


@dataclass(frozen=True, slots=True)
class Gap:
    """Something that the node at `address` was asked for and did not report. `unknown` names it, as a plural noun."""

    address: str
    unknown: str
    reason: str


@dataclass(frozen=True, slots=True)
class Details:
    """What is polled less often: consumers, dead letters and connected slaves."""

    progress: tuple[Progress, ...] = ()
    dead_letters: Mapping[tuple[str, str, str], int] = field(default_factory=dict)
    """How many dead letters there have been, by cluster, broker group and consumer group."""
    links: Mapping[str, int] = field(default_factory=dict)
    """How many slaves are connected, by the master's address."""
    gaps: tuple[Gap, ...] = ()
    without_progress: frozenset[str] = frozenset()
    """Broker groups of which `progress` says nothing, because their master is missing or did not report it."""


@dataclass(frozen=True, slots=True)
class Difference:
    """A replica that holds other messages than its master in so many queues. `example` describes one of them."""

    master: str
    replica: str
    queues: int
    example: str


@dataclass(frozen=True, slots=True)
class ReplicaComparison:
    """The result of comparing replicas with their masters."""

    differences: tuple[Difference, ...] = ()
    gaps: tuple[Gap, ...] = ()


@dataclass(frozen=True, slots=True)
class Snapshot:
    """The answers of all nodes in one poll."""

    at_s: float
    wall_s: float
    name_servers: tuple[NameServer, ...]
    brokers: tuple[Broker, ...]
    details: Details | None = None
    comparison: ReplicaComparison | None = None
    replication: Mapping[str, Replication] = field(default_factory=dict)
    """By the address of each master that answers."""

    @property
    def registered(self) -> bool:
        """Whether any name server answered, and so could say which brokers are registered."""
        return any(not server.failure for server in self.name_servers)


async def poll_name_servers(client: ReadOnlyClient, addresses: Iterable[str]) -> tuple[NameServer, ...]:
    """Ask every name server for its registered brokers."""
    return tuple(await asyncio.gather(*(poll_name_server(client, address) for address in addresses)))


def registered_brokers(name_servers: Iterable[NameServer]) -> dict[str, BrokerIdentity]:
    """Return every registered broker by its address. If name servers disagree about a broker, the answer that calls it
    master is taken."""
    brokers: dict[str, BrokerIdentity] = {}
    for server in name_servers:
        for group, members in server.groups.items():
            for broker_id, address in members.items():
                if address not in brokers or broker_id == MASTER_ID:
                    brokers[address] = BrokerIdentity(server.clusters.get(group, ""), group, address, broker_id)
    return brokers


async def poll_brokers(client: ReadOnlyClient, identities: Iterable[BrokerIdentity]) -> tuple[Broker, ...]:
    """Ask every broker for its runtime figures."""
    return tuple(await asyncio.gather(*(poll_broker(client, identity) for identity in identities)))


async def broker_settings(client: ReadOnlyClient, address: str) -> dict[str, str] | None:
    """Return the settings of a running broker. The result is empty if the broker refuses to report them, and None if it
    does not answer."""
    try:
        return await client.admin.broker_config(address)
    except CommandFailed as error:
        return None if error.code in NO_ANSWER_CODES else {}


async def ha_status(client: ReadOnlyClient, address: str) -> dict[str, Any] | None:
    """Return what a master reports about its slaves, or None if it is of a kind that cannot report that (4.9, DLedger
    groups). Raises CommandFailed if it does not answer."""
    try:
        status = await client.admin.ha_status(address)
    except CommandFailed as error:
        if error.code in NO_ANSWER_CODES:
            raise
        return None
    return status if status.get("master") else None


async def poll_name_server(client: ReadOnlyClient, address: str) -> NameServer:
    """Ask one name server for its registered brokers."""
    began_s = time.monotonic()
    try:
        info = await client.admin.cluster_info_at(address)
    except CommandFailed as error:
        return NameServer(address, error.reason)
    clusters = {group: cluster for cluster, groups in info.clusters.items() for group in groups}
    return NameServer(address, "", info.brokers, clusters, time.monotonic() - began_s)


async def poll_broker(client: ReadOnlyClient, identity: BrokerIdentity) -> Broker:
    """Ask one broker for its runtime figures."""
    try:
        figures = await client.admin.broker_runtime(identity.address)
    except CommandFailed as error:
        failure, refusal = (error.reason, "") if error.code in NO_ANSWER_CODES else ("", error.reason)
        return Broker(identity, failure, refusal, at_s=time.monotonic())
    at_s = time.monotonic()
    for old, new in SPELLINGS.items():
        if old in figures:
            figures[new] = figures.pop(old)
    return Broker(identity, figures=figures, at_s=at_s)
