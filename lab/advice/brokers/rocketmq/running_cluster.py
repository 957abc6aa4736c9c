"""Asks a live RocketMQ cluster, for the audit, which brokers it has and with which settings they run. It only reads.

What can be asked is not taken from the settings: who is a member of a DLedger group today, and whether replicas copy.
"""

import asyncio
import time
from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from lab.advice.brokers.rocketmq.deployment.broker_file import RELEVANT_KEYS
from lab.advice.brokers.rocketmq.deployment.brokers import broker_fields
from lab.advice.brokers.rocketmq.deployment.cluster import Broker, DeployedCluster, Remark, loopback, name_servers
from lab.errors import SetupError
from lab.monitor.polling import Broker as PolledBroker
from lab.monitor.polling import (
    BrokerIdentity,
    broker_settings,
    poll_broker,
    poll_brokers,
    poll_name_servers,
    registered_brokers,
)
from lab.monitor.read_only_client import ReadOnlyClient
from lab.systems.rocketmq.send_ok import MASTER_AND_ONE_SLAVE
from nodes.client.results import CommandFailed
from nodes.client.routes import MASTER_ID

TIMEOUT_S: Final = 3.0
COPIED_WITHIN_S: Final = 3.0
"""How long a replica may take to copy what its master has when the audit begins."""
POLL_S: Final = 0.25
END: Final = "commitLogMaxOffset"
MEMBERS: Final = "dledgerMembers"
"""The members of a DLedger group today, as brokerlab's own brokers report them. RocketMQ's groups keep theirs."""
OWN_KEY: Final = "flaws"
"""A setting that only brokerlab's own brokers have."""


def running_cluster(addresses: Sequence[str]) -> DeployedCluster:
    """Ask the name servers, and then every broker. Raises SetupError if no name server answers."""
    return asyncio.run(_ask(addresses))


async def _ask(addresses: Sequence[str]) -> DeployedCluster:
    client = ReadOnlyClient(TIMEOUT_S)
    try:
        servers = await poll_name_servers(client, addresses)
        if all(server.failure for server in servers):
            raise SetupError(
                "; ".join(f"the name server {server.address} does not answer: {server.failure}" for server in servers)
            )
        identities = registered_brokers(servers).values()
        polled = await poll_brokers(client, [broker for broker in identities if _names_a_host(broker, addresses)])
        configurations = await asyncio.gather(*(broker_settings(client, broker.identity.address) for broker in polled))
        connected = await _connected_replicas(client, polled)
        lacking = await _bytes_not_copied(client, polled)
    finally:
        await client.close()
    silent = [
        Remark(server.address, f"the name server does not answer ({server.failure})")
        for server in servers
        if server.failure
    ]
    brokers = []
    for identity in identities:
        if not _names_a_host(identity, addresses):
            announced = identity.address.rpartition(":")[0]
            silent.append(Remark(identity.address, "only its own host could ask it, so its settings are unknown"))
            brokers.append(_broker(identity, {"brokerIP1": announced}, {}, settings_known=False))
    for broker, answer in zip(polled, configurations, strict=True):
        identity = broker.identity
        settings = answer or {}
        if not settings:
            silent.append(
                Remark(identity.address, broker.failure or broker.refusal or "it refuses to report its settings")
            )
        extras = {
            "connected": connected.get(identity.address),
            "lacks": lacking.get(identity.address, 0),
            "version": broker.figures.get("brokerVersionDesc", ""),
            "name_servers": tuple(
                server.address
                for server in servers
                if server.failure or identity.address in server.groups.get(identity.group, {}).values()
            ),
        }
        in_force = _settings_in_force(settings, broker.figures)
        brokers.append(_broker(identity, in_force, extras, settings_known=bool(settings)))
    return DeployedCluster(
        name_server=name_servers((address, "-n") for address in addresses), broker=tuple(brokers), silent=tuple(silent)
    )


def _names_a_host(identity: BrokerIdentity, name_servers: Iterable[str]) -> bool:
    """Return whether the address that a broker announces leads to it. Without a host, or on the loopback of another
    machine, it leads to whatever listens here."""
    host = identity.address.rpartition(":")[0]
    is_here = all(loopback(server.rpartition(":")[0]) for server in name_servers)
    return bool(host) and (is_here or not loopback(host))


def _settings_in_force(settings: Mapping[str, str], figures: Mapping[str, str]) -> dict[str, str]:
    """Return the relevant settings of a running broker, with what it says of itself in place of its file."""
    in_force = {key: settings[key] for key in RELEVANT_KEYS if key in settings}
    if figures.get(MEMBERS):
        in_force["dLegerPeers"] = figures[MEMBERS]
    if OWN_KEY in settings and in_force.get("brokerRole") == "SYNC_MASTER":
        # By default these wait for a slave, whatever release they resemble.
        in_force.setdefault("inSyncReplicas", str(MASTER_AND_ONE_SLAVE))
    return in_force


def _broker(
    identity: BrokerIdentity, settings: dict[str, str], extras: Mapping[str, object], *, settings_known: bool
) -> Broker:
    fields, _ = broker_fields(settings, identity.address)
    fields |= {"group": identity.group, "address": identity.address, "cluster": identity.cluster}
    fields["host"] = fields["host"] or identity.address.rpartition(":")[0]
    if not fields["members"]:
        fields["id"] = identity.broker_id or 0
        fields["role"] = fields["role"] if settings_known else ("SLAVE" if identity.broker_id else "ASYNC_MASTER")
    return Broker(**{**fields, **extras}, settings_known=settings_known)


async def _connected_replicas(client: ReadOnlyClient, polled: Iterable[PolledBroker]) -> dict[str, int]:
    """Return how many replicas are connected to each master, by its address. RocketMQ 4.9 and RocketMQ's DLedger groups
    do not tell."""
    connected = {}
    for broker in polled:
        if broker.identity.broker_id == MASTER_ID and not broker.failure:
            try:
                status = await client.admin.ha_status(broker.identity.address)
            except CommandFailed:
                continue
            if status.get("master"):
                connected[broker.identity.address] = len(status.get("haConnectionInfo") or ())
    return connected


async def _bytes_not_copied(client: ReadOnlyClient, polled: Sequence[PolledBroker]) -> dict[str, int]:
    """Return how many bytes of its master's log each replica still lacks that copies nothing, by its address.

    A replica that lacks something is asked again until it moves or `COPIED_WITHIN_S` is over.
    """
    ends = {broker.identity.group: broker.number(END) for broker in polled if broker.identity.broker_id == MASTER_ID}
    behind = {
        broker.identity.address: broker
        for broker in polled
        if (broker.number(END) or 0.0) < (ends.get(broker.identity.group) or 0.0) and broker.figures
    }
    deadline = time.monotonic() + COPIED_WITHIN_S
    while behind and time.monotonic() < deadline:
        await asyncio.sleep(POLL_S)
        for now in await asyncio.gather(*(poll_broker(client, broker.identity) for broker in behind.values())):
            if now.number(END) != behind[now.identity.address].number(END):
                del behind[now.identity.address]
    return {
        address: int((ends[broker.identity.group] or 0.0) - (broker.number(END) or 0.0))
        for address, broker in behind.items()
    }
