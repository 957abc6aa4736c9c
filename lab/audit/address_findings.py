"""Findings about addresses: single or unknown name servers, and addresses that other hosts cannot reach. Pure."""

import re
from collections.abc import Iterator
from typing import Final

from lab.findings.finding import Finding, Severity
from lab.systems.rocketmq.deployment.cluster import Broker, Cluster, loopback

ADDRESS: Final = re.compile(r"[^\s,;/\uff0c\uff1b\u3001\uff1a]+:[0-9]+")
"""One address as Java reads it. Commas and colons of Chinese keyboards do not separate addresses."""
HOST: Final = re.compile(r"[\w.-]+|\[?[0-9a-fA-F:]*:[0-9a-fA-F:]*:[0-9a-fA-F:.%\w]*\]?", re.ASCII)
"""A name, or an address of IPv4 or IPv6, without a port."""
FIRST: Final = "brokerIP1"


def own_name_servers(cluster: Cluster) -> Iterator[Finding]:
    """Report brokers that name only localhost as their name server: on each host that is another server."""
    for broker in _with_own(cluster):
        copies = len(cluster.groups[broker.group]) > 1
        yield Finding(
            "name-server-of-its-own",
            Severity.LOSS if copies else Severity.OUTAGE,
            f"{broker.name} registers with the name server of its own host only, though others are on other hosts",
            broker.place("namesrvAddr"),
            "clients that ask another name server do not find it"
            + (", and a slave finds no master to copy from" if copies else ""),
            "namesrvAddr=the addresses by which all hosts reach the same name servers",
            subject=broker.name,
        )


def _with_own(cluster: Cluster) -> list[Broker]:
    """Return the brokers that name no name server but localhost, if the brokers are on several hosts."""
    configured = [(broker, broker.settings.get("namesrvAddr", "").split(";")) for broker in cluster.broker]
    with_loopback_only = [
        broker for broker, names in configured if all(loopback(name.strip().rpartition(":")[0]) for name in names)
    ]
    return with_loopback_only if len({broker.host for broker in cluster.broker if broker.host}) > 1 else []


def one_name_server(cluster: Cluster) -> Iterator[Finding]:
    """Report a cluster with a single name server, or without any."""
    if len(cluster.name_server) == 1 and not _with_own(cluster):
        server = cluster.name_server[0]
        yield Finding(
            "one-name-server",
            Severity.OUTAGE,
            f"{server.address} is the only name server",
            server.where,
            "while it is away no new client finds a broker, and no running one learns of another master",
            "start a second one on another host, and name both in namesrvAddr of every broker and client",
        )
    if not cluster.name_server and not any(
        broker.settings.get("namesrvAddr") or "namesrvAddr" in broker.placeholders for broker in cluster.broker
    ):
        yield Finding(
            "no-name-server",
            Severity.OUTAGE,
            "no broker names a name server",
            cluster.broker[0].place("namesrvAddr"),
            "unless NAMESRV_ADDR is set, no client finds a broker",
            "set namesrvAddr",
        )


def unknown_name_servers(cluster: Cluster) -> Iterator[Finding]:
    """Report brokers that are not registered with every name server, and clients that do not know all of them."""
    all_servers = {server.address for server in cluster.name_server}
    for broker in cluster.broker:
        lacking = sorted(all_servers - set(broker.name_servers))
        if lacking and broker.name_servers:
            yield Finding(
                "unknown-name-server",
                Severity.OUTAGE,
                f"{broker.name} is not registered with {', '.join(lacking)}",
                broker.place("namesrvAddr"),
                "clients that ask there do not find this broker",
                f"namesrvAddr={';'.join(sorted(all_servers))}",
                subject=broker.name,
            )
    for client in cluster.client:
        client_servers = set(client.name_servers)
        if len(client_servers) < len(all_servers):
            yield Finding(
                "client-knows-fewer",
                Severity.OUTAGE,
                f"a client knows {len(client_servers)} of {len(all_servers)} name servers",
                client.where,
                f"when {' and '.join(client.name_servers)} {'is' if len(client_servers) == 1 else 'are'} away it "
                "finds no broker, though others answer",
                f"name all: {';'.join(sorted(all_servers))}",
            )
        if unknown_servers := sorted(client_servers - all_servers):
            mixed = len(unknown_servers) < len(client_servers)
            yield Finding(
                "client-asks-elsewhere",
                Severity.OUTAGE if mixed else Severity.DOUBT,
                f"a client asks {', '.join(unknown_servers)}, and brokers name {', '.join(sorted(all_servers))}",
                client.where,
                "clients that ask there find no broker"
                + ("" if mixed else ", unless these are other names of the same servers"),
                "write the same addresses into all files",
            )


def misread_name_servers(cluster: Cluster) -> Iterator[Finding]:
    """Report lists of name servers that RocketMQ cannot read. It separates addresses by semicolons only, and takes
    everything else for a part of the name."""
    for broker in cluster.broker:
        wrong = [
            address
            for address in broker.settings.get("namesrvAddr", "").split(";")
            if address and not ADDRESS.fullmatch(address)
        ]
        if wrong:
            yield Finding(
                "unreadable-name-server",
                Severity.OUTAGE,
                f"{broker.name} finds no name server at {' or '.join(map(repr, wrong))}",
                broker.place("namesrvAddr"),
                "RocketMQ separates addresses by semicolons only, and takes blanks, commas and remarks for a part of "
                "the name: this broker is not registered there, or does not start",
                f"namesrvAddr={';'.join(broker.name_servers) or 'HOST:PORT;HOST:PORT'}",
                subject=broker.name,
            )


def useless_addresses(cluster: Cluster) -> Iterator[Finding]:
    """Report brokers that announce an address by which other hosts cannot reach them."""
    for broker in cluster.broker:
        for key in ("brokerIP1", "brokerIP2"):
            if key not in broker.settings or (
                key == "brokerIP2" and broker.settings[key] == broker.settings.get(FIRST)
            ):
                continue
            announced = broker.settings[key]
            affected = "clients on other hosts" if key == FIRST else "slaves on other hosts"
            change = f"{key}=the address by which others reach it"
            if not announced:
                yield Finding(
                    "announces-nothing",
                    Severity.OUTAGE,
                    f"{broker.name} announces an address without a host, ':{port_of(broker, key)}'",
                    broker.place(key),
                    f"{affected} take it for localhost, and connect to themselves in place of this broker",
                    f"{change}, or no {key} at all",
                    subject=broker.name,
                )
            elif loopback(announced):
                yield Finding(
                    "announces-loopback",
                    Severity.OUTAGE,
                    f"{broker.name} announces {announced}",
                    broker.place(key),
                    f"{affected} connect to themselves in place of this broker",
                    change,
                    subject=broker.name,
                )
            elif not HOST.fullmatch(announced):
                yield Finding(
                    "announces-no-address",
                    Severity.OUTAGE,
                    f"{broker.name} announces {announced!r}, which is not an address",
                    broker.place(key),
                    f"{affected} do not reach it",
                    change,
                    subject=broker.name,
                )


def port_of(broker: Broker, key: str) -> int:
    """Return the port that RocketMQ announces behind brokerIP1 or brokerIP2."""
    listen_port = int(broker.address.rpartition(":")[2])
    return listen_port if key == FIRST else int(broker.settings.get("haListenPort", "0")) or listen_port + 1
