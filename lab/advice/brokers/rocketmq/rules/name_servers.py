"""Audit rules about RocketMQ's name servers: too few of them, and brokers or clients that do not know all. Pure."""

import re
from collections.abc import Iterable, Iterator
from dataclasses import replace
from typing import Final

from lab.advice.brokers.rocketmq.deployment.brokers import is_on
from lab.advice.brokers.rocketmq.deployment.cluster import Broker, DeployedCluster, loopback, stored_place
from lab.advice.findings.finding import Severity
from lab.advice.findings.rule import Match, Rule
from lab.plan.topology import NAMESRV

_KEY: Final = "namesrvAddr"
_LOOKS_UP: Final = "fetchNameSrvAddrByDnsLookup"
_OF_CLIENTS: Final = "the name servers of clients"
_UNLESS_ALIASES: Final = ", unless these are other names of the same servers"
_ADDRESS: Final = re.compile(r"[^\s,;/\uff0c\uff1b\u3001\uff1a]+:[0-9]+")
"""One address as Java reads it. Commas and colons of Chinese keyboards do not separate addresses."""


@Rule[DeployedCluster](
    id="name-server-of-its-own",
    finds="brokers on several hosts that register only with `localhost`",
    severity=Severity.LOSS,
    cost="clients that ask another name server do not find it{amount}",
    change="namesrvAddr=the addresses by which all hosts reach the same name servers",
    replaces="fragile-failover",
)
def name_server_of_its_own(cluster: DeployedCluster) -> Iterator[Match]:
    groups = cluster.groups
    for broker in _with_own_name_server(cluster):
        has_copies = len(groups[broker.group]) > 1
        yield Match(
            f"{broker.name} registers with the name server of its own host only, though others are on other hosts",
            broker.place(_KEY),
            severity=None if has_copies else Severity.OUTAGE,
            amount=", and a slave finds no master to copy from" if has_copies else "",
            subject=broker.name,
            role=NAMESRV,
        )


@Rule[DeployedCluster](
    id="one-name-server",
    finds="a single name server",
    severity=Severity.OUTAGE,
    cost="while it is away no new client finds a broker, and no running one learns of another master",
    change="start a second one on another host, and name both in namesrvAddr of every broker and client",
    replaces="fragile-failover",
)
def one_name_server(cluster: DeployedCluster) -> Iterator[Match]:
    is_single = len(cluster.name_server) == 1 and cluster.name_server_pods < 2
    if cluster.tells_addresses and is_single and not _with_own_name_server(cluster):
        (server,) = cluster.name_server
        yield Match(f"{server.address} is the only name server", stored_place(server.where), role=NAMESRV)


@Rule[DeployedCluster](
    id="no-name-server",
    finds="no `namesrvAddr` in any file",
    severity=Severity.OUTAGE,
    milder="a warning unless a container shows how the broker starts",
    cost="unless NAMESRV_ADDR is set, no client finds a broker",
    change="set namesrvAddr",
    replaces="fragile-failover",
)
def no_name_server(cluster: DeployedCluster) -> Iterator[Match]:
    is_named = any(broker.settings.get(_KEY) or _KEY in broker.placeholders for broker in cluster.broker)
    if cluster.tells_addresses and not cluster.name_server and not is_named:
        place = replace(cluster.broker[0].place(_KEY), is_unset=True)
        severity = None if any(broker.container for broker in cluster.broker) else Severity.RISK
        yield Match("no broker names a name server", place, severity=severity, role=NAMESRV)


@Rule[DeployedCluster](
    id="unknown-name-server",
    finds="a broker that does not register with every name server",
    severity=Severity.OUTAGE,
    milder="a warning if one has names and the other IP addresses",
    cost="clients that ask there do not find this broker{amount}",
    cause="the name servers of brokers",
)
def unknown_name_server(cluster: DeployedCluster) -> Iterator[Match]:
    addresses = _addresses(cluster)
    for broker in cluster.broker if cluster.tells_addresses else ():
        if broker.name_servers and (lacking := [one for one in addresses if one not in broker.name_servers]):
            may_be_aliases = len(lacking) <= len(broker.name_servers) and _differ_in_form(lacking, broker.name_servers)
            yield Match(
                f"{broker.name} is not registered with {', '.join(lacking)}",
                broker.place(_KEY),
                severity=Severity.RISK if may_be_aliases else None,
                amount=_UNLESS_ALIASES if may_be_aliases else "",
                change=f"{_KEY}={';'.join(addresses)}",
                subject=broker.name,
            )
        elif _has_too_few_addresses(broker, cluster):
            yield Match(
                f"{broker.name} registers with only {len(broker.name_servers)} of "
                f"{len(addresses) + cluster.unlisted_name_servers} name servers, one for each address",
                broker.place(_KEY),
                cost="clients that reach another name server do not find this broker",
                change=f"list the address of each name server in {_KEY}, or on 5.x name a headless Service and set "
                f"{_LOOKS_UP}=true",
                subject=broker.name,
            )


@Rule[DeployedCluster](
    id="client-knows-fewer",
    finds="a client that does not know every name server",
    severity=Severity.OUTAGE,
    milder="a warning if its addresses may be replaced, or no file lists them together with others",
    cause=_OF_CLIENTS,
)
def client_knows_fewer(cluster: DeployedCluster) -> Iterator[Match]:
    addresses = _addresses(cluster)
    lists = [{*broker.name_servers} for broker in cluster.broker]
    lists += [{*client.name_servers} for client in cluster.client]
    for client in cluster.client if cluster.tells_addresses else ():
        if (known := {*client.name_servers}) < {*addresses}:
            away = f"{' and '.join(client.name_servers)} {'is' if len(known) == 1 else 'are'} away"
            is_proven = not client.is_tentative and any(known < others for others in lists)
            yield Match(
                f"a client knows {len(known)} of {len(addresses)} name servers",
                stored_place(client.where),
                severity=None if is_proven else Severity.RISK,
                cost=f"when {away} it finds no broker, though others answer",
                change=f"name all: {';'.join(addresses)}",
            )


@Rule[DeployedCluster](
    id="client-asks-elsewhere",
    finds="a client with a name server that no broker names",
    severity=Severity.OUTAGE,
    milder="a warning if its addresses may be replaced, or be other names of the same servers",
    cost="clients that ask there find no broker{amount}",
    change="write the same addresses into all files",
    cause=_OF_CLIENTS,
)
def client_asks_elsewhere(cluster: DeployedCluster) -> Iterator[Match]:
    addresses = _addresses(cluster)
    for client in cluster.client if cluster.tells_addresses else ():
        if unknown := sorted({*client.name_servers} - {*addresses}):
            may_be_aliases = len(unknown) == len({*client.name_servers}) or _differ_in_form(unknown, addresses)
            yield Match(
                f"a client asks {', '.join(unknown)}, and brokers name {', '.join(addresses)}",
                stored_place(client.where),
                severity=Severity.RISK if may_be_aliases or client.is_tentative else None,
                amount=_UNLESS_ALIASES if may_be_aliases else "",
            )


@Rule[DeployedCluster](
    id="unreadable-name-server",
    finds="a `namesrvAddr` with commas, blanks or no port",
    severity=Severity.OUTAGE,
    cost="RocketMQ separates addresses by semicolons only, and takes blanks, commas and remarks for a part of the "
    "name: this broker is not registered there, or does not start",
)
def unreadable_name_server(cluster: DeployedCluster) -> Iterator[Match]:
    for broker in cluster.broker if cluster.tells_addresses else ():
        written = filter(None, broker.settings.get(_KEY, "").split(";"))
        if wrong := [address for address in written if not _ADDRESS.fullmatch(address)]:
            yield Match(
                f"{broker.name} finds no name server at {' or '.join(map(repr, wrong))}",
                broker.place(_KEY),
                change=f"{_KEY}={';'.join(broker.name_servers) or 'HOST:PORT;HOST:PORT'}",
                subject=broker.name,
            )


def _addresses(cluster: DeployedCluster) -> list[str]:
    return sorted({server.address for server in cluster.name_server})


def _has_too_few_addresses(broker: Broker, cluster: DeployedCluster) -> bool:
    """Return whether more name servers run than a broker connects to. It opens one connection to a Service."""
    looks_up = is_on(broker.settings, _LOOKS_UP) and not broker.version.startswith("V4") and not cluster.has_cluster_ip
    if looks_up or all(loopback(address.rpartition(":")[0]) for address in broker.name_servers):
        return False
    return len(broker.name_servers) < len(_addresses(cluster)) + cluster.unlisted_name_servers


def _differ_in_form(addresses: Iterable[str], others: Iterable[str]) -> bool:
    """Return whether one list has only names and the other only IP addresses, so that they may mean the same hosts."""
    are_numeric, are_others_numeric = ({address[:1].isdecimal() for address in one} for one in (addresses, others))
    return are_numeric.isdisjoint(are_others_numeric)


def _with_own_name_server(cluster: DeployedCluster) -> list[Broker]:
    """Return the brokers that name no name server but localhost, if the brokers are on several hosts."""
    if not cluster.tells_addresses or len({broker.host for broker in cluster.broker if broker.host}) < 2:
        return []
    return [
        broker
        for broker in cluster.broker
        if all(loopback(address.strip().rpartition(":")[0]) for address in broker.settings.get(_KEY, "").split(";"))
    ]
