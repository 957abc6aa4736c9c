"""Findings about brokers on one host that get in each other's way: ports and folders that two of them want. Pure.

Sources: RocketMQ classes BrokerController (initializeRemotingServer), BrokerStartup and DefaultMessageStore.
"""

from collections.abc import Iterator
from itertools import combinations
from typing import Final

from lab.findings.finding import Finding, Severity, joined_places
from lab.systems.rocketmq.deployment.brokers import STORE_KEYS, dledger_members
from lab.systems.rocketmq.deployment.cluster import Broker, Cluster, by_domain

APART: Final = 4
"""How far the listenPorts of two brokers must be apart: each also takes the port 2 below its own, and the next one."""
DEFAULT_ROOT: Final = "~/store"
CONTAINERS: Final = ", unless each has a container of its own"


def ports_of(broker: Broker) -> dict[int, str]:
    """Return the ports on which a broker of RocketMQ listens, each with what it is used for."""
    listen_port = int(broker.address.rpartition(":")[2])
    ports = {listen_port: "as listenPort", listen_port - 2: "for sends (listenPort - 2)"}
    if broker.members:
        member = dledger_members(broker.settings).get(broker.settings.get("dLegerSelfId", ""), "")
        own_port = member.rpartition(":")[2]
        return ports | ({int(own_port): "for its DLedger group"} if own_port.isdecimal() else {})
    ha_port = int(broker.settings.get("haListenPort", "0"))
    if ha_port > 0:
        return {**ports, ha_port: "as haListenPort"}
    return {**ports, listen_port + 1: "for slaves (listenPort + 1)"}


def shared_ports(cluster: Cluster) -> Iterator[Finding]:
    """Report brokers that cannot start on one host, since two of them, or a broker and a name server, want one port."""
    for host, brokers in by_domain(cluster.broker, "host").items():
        brokers = [broker for broker in brokers if broker.file]  # running brokers have their ports
        for first, second in combinations(brokers, 2):
            common = sorted(ports_of(first).keys() & ports_of(second).keys())
            if first.own_network and second.own_network:
                yield from _same_address(first, second)
            elif common and not first.own_network and not second.own_network:
                yield _port_finding(host, common[0], first, second)
        servers = {server.address.rpartition(":")[2]: server for server in cluster.name_server if server.host == host}
        for broker in (broker for broker in brokers if not broker.own_network):
            for port, what in ports_of(broker).items():
                if str(port) in servers:
                    yield Finding(
                        "port-of-a-name-server",
                        Severity.OUTAGE,
                        f"{broker.name} and a name server want port {port} of {host}",
                        broker.place("listenPort"),
                        f"the broker uses it {what}; the one that starts second does not start",
                        "another listenPort",
                    )


def _same_address(first: Broker, second: Broker) -> Iterator[Finding]:
    """Report two containers that announce one address. The port that docker publishes is not the one that is
    announced."""
    if first.address == second.address and first.settings.get("brokerIP1"):
        yield Finding(
            "one-address",
            Severity.LOSS if first.group == second.group else Severity.OUTAGE,
            f"{first.name} and {second.name} announce one address, {first.address}",
            joined_places((first.place("listenPort"), second.place("listenPort"))),
            "clients and slaves reach only one of them",
            "another listenPort for each, published under the same number",
        )


def _port_finding(host: str, port: int, first: Broker, second: Broker) -> Finding:
    uses = [f"{broker.name} uses it {ports_of(broker)[port]}" for broker in (first, second)]
    same_address = first.address == second.address
    return Finding(
        "one-port",
        Severity.LOSS if first.group == second.group else Severity.OUTAGE,
        f"{second.name} and {first.name} cannot run together: both want port {port} of {host}",
        joined_places((first.place("listenPort"), second.place("listenPort"))),
        f"{uses[0]}, {uses[1]}; the one that starts second does not start" + ("" if same_address else CONTAINERS),
        f"listenPorts that are {APART} or more apart",
    )


def shared_folders(cluster: Cluster) -> Iterator[Finding]:
    """Report brokers on one host that keep their messages in one folder."""
    for host, brokers in by_domain(cluster.broker, "host").items():
        brokers = [broker for broker in brokers if broker.file and not {*broker.placeholders} & {*STORE_KEYS}]
        for first, second in combinations(brokers, 2):
            key = next((key for key in STORE_KEYS if folder_of(first, key) == folder_of(second, key) != ""), "")
            if key and bool(first.container) == bool(second.container):
                yield Finding(
                    "one-folder",
                    Severity.LOSS if first.container else Severity.DOUBT,
                    f"{first.name} and {second.name} keep their messages in one folder of {host}, "
                    f"{folder_of(first, key)}",
                    joined_places((first.place(key), second.place(key))),
                    (
                        "the one that starts second does not start"
                        if key == STORE_KEYS[0]
                        else "each writes over the messages of the other"
                    )
                    + ("" if first.container else CONTAINERS),
                    f"{'a volume' if first.container else key + '=a folder'} of its own for each",
                )


def folder_of(broker: Broker, key: str) -> str:
    """Return the folder that one of `STORE_KEYS` stands for, with RocketMQ's default. Empty if no other broker can have
    it: a folder in a container, and the commit log of a DLedger group, whose members add their ids."""
    if key != STORE_KEYS[0] and broker.members:
        return ""
    if broker.container:
        return broker.folders.get(key, "")
    root = (broker.settings.get("storePathRootDir") or DEFAULT_ROOT).rstrip("/")
    return root if key == STORE_KEYS[0] else broker.settings.get(key, f"{root}/commitlog").rstrip("/")
