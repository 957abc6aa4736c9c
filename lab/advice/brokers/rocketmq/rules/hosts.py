"""Audit rules about RocketMQ nodes on one host that are configured with the same port or folder. Pure."""

from collections.abc import Iterator
from itertools import combinations
from typing import Final

from lab.advice.brokers.rocketmq.deployment.brokers import STORE_KEYS, dledger_members
from lab.advice.brokers.rocketmq.deployment.cluster import Broker, DeployedCluster, by_domain
from lab.advice.findings.finding import Severity, joined_places
from lab.advice.findings.forecast import WITH_DISK
from lab.advice.findings.rule import Match, Rule

APART: Final = 4
"""How far the listenPorts of two brokers must be apart: each also takes the port 2 below its own, and the next one."""
DEFAULT_ROOT: Final = "~/store"
_UNLESS_CONTAINERS: Final = ", unless each has a container of its own"
_OF_PORTS: Final = "RocketMQ, BrokerController.java (initializeRemotingServer) and BrokerStartup.java"


@Rule[DeployedCluster](
    id="one-port",
    cause="one port",
    finds="two brokers that want one port of a host",
    severity=Severity.LOSS,
    change=f"listenPorts that are {APART} or more apart",
    source=_OF_PORTS,
    harmed_by=WITH_DISK,
)
def one_port(cluster: DeployedCluster) -> Iterator[Match]:
    for host, first, second in _neighbours(cluster):
        common = sorted(ports_of(first).keys() & ports_of(second).keys())
        if common and not first.own_network and not second.own_network:
            uses = ", ".join(f"{broker.name} uses it {ports_of(broker)[common[0]]}" for broker in (first, second))
            caveat = "" if first.address == second.address else _UNLESS_CONTAINERS
            yield Match(
                f"{second.name} and {first.name} cannot run together: both want port {common[0]} of {host}",
                joined_places((first.place("listenPort"), second.place("listenPort"))),
                severity=None if first.group == second.group else Severity.OUTAGE,
                cost=f"{uses}; the one that starts second does not start{caveat}",
            )


@Rule[DeployedCluster](
    id="one-address",
    cause="one port",
    finds="two containers that announce one address",
    severity=Severity.LOSS,
    cost="clients and slaves reach only one of them",
    change="another listenPort for each, published under the same number",
    source=_OF_PORTS,
    harmed_by=WITH_DISK,
)
def one_address(cluster: DeployedCluster) -> Iterator[Match]:
    for _, first, second in _neighbours(cluster):
        are_containers = first.own_network and second.own_network
        if are_containers and first.address == second.address and first.settings.get("brokerIP1"):
            yield Match(
                f"{first.name} and {second.name} announce one address, {first.address}",
                joined_places((first.place("listenPort"), second.place("listenPort"))),
                severity=None if first.group == second.group else Severity.OUTAGE,
            )


@Rule[DeployedCluster](
    id="port-of-a-name-server",
    finds="a broker that wants the port of a name server",
    severity=Severity.OUTAGE,
    cost="the broker uses it {amount}; the one that starts second does not start",
    change="another listenPort",
    source=_OF_PORTS,
)
def port_of_a_name_server(cluster: DeployedCluster) -> Iterator[Match]:
    for host, brokers in _brokers_by_host(cluster).items():
        taken = {server.address.rpartition(":")[2] for server in cluster.name_server if server.host == host}
        for broker in (broker for broker in brokers if not broker.own_network):
            for port, use in ports_of(broker).items():
                if str(port) in taken:
                    problem = f"{broker.name} and a name server want port {port} of {host}"
                    yield Match(problem, broker.place("listenPort"), amount=use)


@Rule[DeployedCluster](
    id="one-folder",
    cause="one folder",
    finds="two brokers with one store",
    severity=Severity.LOSS,
    is_always_error=True,
    source="RocketMQ, DefaultMessageStore.java",
    replaces="shared-store",
    harmed_by=WITH_DISK,
)
def one_folder(cluster: DeployedCluster) -> Iterator[Match]:
    for host, first, second in _neighbours(cluster):
        is_known = not {*first.placeholders, *second.placeholders} & {*STORE_KEYS}
        key = next((key for key in STORE_KEYS if folder_of(first, key) == folder_of(second, key) != ""), "")
        if key and is_known and bool(first.container) == bool(second.container):
            is_locked = key == STORE_KEYS[0]
            cost = (
                "the one that starts second does not start"
                if is_locked
                else "each writes over the messages of the other"
            )
            yield Match(
                f"{first.name} and {second.name} keep their messages in one folder of {host}, {folder_of(first, key)}",
                joined_places((first.place(key), second.place(key))),
                severity=None if first.container else Severity.DOUBT,
                cost=cost if first.container else cost + _UNLESS_CONTAINERS,
                change=f"{'a volume' if first.container else key + '=a folder'} of its own for each",
            )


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


def folder_of(broker: Broker, key: str) -> str:
    """Return the folder that one of `STORE_KEYS` stands for, with RocketMQ's default. Empty if no other broker can have
    it: a folder in a container, and the commit log of a DLedger group, whose members add their ids."""
    if key != STORE_KEYS[0] and broker.members:
        return ""
    if broker.container:
        return broker.folders.get(key, "")
    root = (broker.settings.get("storePathRootDir") or DEFAULT_ROOT).rstrip("/")
    return root if key == STORE_KEYS[0] else broker.settings.get(key, f"{root}/commitlog").rstrip("/")


def _brokers_by_host(cluster: DeployedCluster) -> dict[str, list[Broker]]:
    """Return the brokers that have yet to start. Running ones have got their ports and folders."""
    return by_domain((broker for broker in cluster.broker if broker.file and cluster.tells_addresses), "host")


def _neighbours(cluster: DeployedCluster) -> Iterator[tuple[str, Broker, Broker]]:
    for host, brokers in _brokers_by_host(cluster).items():
        yield from ((host, first, second) for first, second in combinations(brokers, 2))
