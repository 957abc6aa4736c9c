"""Audit rules about the addresses that RocketMQ's brokers announce, such as a loopback or a container's address.

Pure.
"""

import re
from collections.abc import Iterator
from typing import Final, NamedTuple

from lab.advice.brokers.rocketmq.deployment.cluster import SLAVE, Broker, DeployedCluster, loopback, stored_place
from lab.advice.brokers.rocketmq.rules.promises import copies_before_send_ok
from lab.advice.findings.finding import Severity
from lab.advice.findings.forecast import WITH_DISK, Service
from lab.advice.findings.rule import Match, Rule

_HOST: Final = re.compile(r"[\w.-]+|\[?[0-9a-fA-F:]*:[0-9a-fA-F:]*:[0-9a-fA-F:.%\w]*\]?", re.ASCII)
"""A name, or an address of IPv4 or IPv6, without a port."""
_FOR_CLIENTS: Final = "brokerIP1"
_FOR_SLAVES: Final = "brokerIP2"


class _Announced(NamedTuple):
    """The host that a broker announces under one key."""

    broker: Broker
    key: str
    host: str

    def match(self, text: str, alternative: str = "") -> Match:
        """Return the match that says that the broker announces ``text``."""
        return Match(
            f"{self.broker.name} announces {text}",
            self.broker.place(self.key),
            amount="clients on other hosts" if self.key == _FOR_CLIENTS else "slaves on other hosts",
            change=f"{self.key}=the address by which others reach it{alternative}",
            subject=self.broker.name,
        )


@Rule[DeployedCluster](
    id="announces-nothing",
    finds="an empty `brokerIP1` or `brokerIP2`",
    severity=Severity.OUTAGE,
    cost="{amount} take it for localhost, and connect to themselves in place of this broker",
)
def announces_nothing(cluster: DeployedCluster) -> Iterator[Match]:
    for announced in _announced(cluster):
        if not announced.host:
            port = _port_of(announced.broker, announced.key)
            yield announced.match(f"an address without a host, ':{port}'", f", or no {announced.key} at all")


@Rule[DeployedCluster](
    id="announces-loopback",
    finds="a broker that announces `localhost`",
    severity=Severity.OUTAGE,
    cost="{amount} connect to themselves in place of this broker",
)
def announces_loopback(cluster: DeployedCluster) -> Iterator[Match]:
    return (announced.match(announced.host) for announced in _announced(cluster) if loopback(announced.host))


@Rule[DeployedCluster](
    id="announces-no-address",
    finds="a `brokerIP1` or `brokerIP2` that is no host",
    severity=Severity.OUTAGE,
    cost="{amount} do not reach it",
)
def announces_no_address(cluster: DeployedCluster) -> Iterator[Match]:
    for announced in _announced(cluster):
        if announced.host and not loopback(announced.host) and not _HOST.fullmatch(announced.host):
            yield announced.match(f"{announced.host!r}, which is not an address")


@Rule[DeployedCluster](
    id="announces-container",
    finds="a master in Docker's bridge network without `brokerIP2`, whose slave is on another host",
    severity=Severity.LOSS,
    cost="a slave on another host copies nothing, so {amount}",
    change=f"{_FOR_SLAVES}=the address in {_FOR_CLIENTS}, and publish the port for slaves",
    source="RocketMQ, BrokerConfig.java: brokerIP2, and BrokerController.java: getHAServerAddr",
    harmed_by=WITH_DISK,
)
def announces_container(cluster: DeployedCluster) -> Iterator[Match]:
    for members in cluster.groups.values() if cluster.tells_addresses else ():
        for master in (broker for broker in members if (broker.master or broker.appointed) and broker.is_published):
            is_set = _FOR_SLAVES in (*master.settings, *master.placeholders)
            if not is_set and any(_copies_from_elsewhere(slave, master) for slave in members if not slave.master):
                waits = master.appointed or copies_before_send_ok(master) > 1
                service = Service.STOPS if waits else Service.CONTINUES
                yield Match(
                    f"{master.name} sends its slaves to the address of its container",
                    master.place(_FOR_SLAVES),
                    amount="sends that wait for it fail" if waits else "all messages are lost with the master's disk",
                    subject=master.name,
                    service=service,
                    service_without_fault=service,
                )


@Rule[DeployedCluster](
    id="copies-other-group",
    finds="a slave whose `haMasterAddress` is that of another group's master",
    severity=Severity.LOSS,
    cost="it has no copy of its own group's messages, so {amount}",
    change="remove haMasterAddress, so that the name servers tell the master",
    source="RocketMQ, BrokerController.java: haMasterAddress",
    harmed_by=WITH_DISK,
)
def copies_other_group(cluster: DeployedCluster) -> Iterator[Match]:
    masters = [broker for broker in cluster.broker if broker.master] if cluster.tells_addresses else []
    for slave in (broker for broker in cluster.broker if broker.role == SLAVE):
        address = slave.settings.get("haMasterAddress")
        sources = [master for master in masters if address and address in _addresses_for_slaves(master)]
        if sources and all(master.group != slave.group for master in sources):
            yield Match(
                f"{slave.name} copies from {sources[0].name}, the master of another group",
                slave.place("haMasterAddress"),
                amount="they are lost with the disk of its master",
                subject=slave.name,
            )


def _addresses_for_slaves(master: Broker) -> set[str]:
    hosts = filter(None, map(master.settings.get, (_FOR_CLIENTS, _FOR_SLAVES)))
    return {f"{host}:{_port_of(master, _FOR_SLAVES)}" for host in hosts}


def _copies_from_elsewhere(slave: Broker, master: Broker) -> bool:
    """Return whether a slave is outside of its master's network, and asks a name server for the master's address."""
    has_other_file = stored_place(slave.container).file != stored_place(master.container).file
    has_other_host = slave.settings.get(_FOR_CLIENTS) != master.settings.get(_FOR_CLIENTS)
    return has_other_file and has_other_host and not slave.settings.get("haMasterAddress")


def _announced(cluster: DeployedCluster) -> Iterator[_Announced]:
    for broker in cluster.broker if cluster.tells_addresses else ():
        for_clients = broker.settings.get(_FOR_CLIENTS)
        for_slaves = broker.settings.get(_FOR_SLAVES)
        if for_clients is not None:
            yield _Announced(broker, _FOR_CLIENTS, for_clients)
        if for_slaves not in (None, for_clients):
            yield _Announced(broker, _FOR_SLAVES, broker.settings[_FOR_SLAVES])


def _port_of(broker: Broker, key: str) -> int:
    """Return the port that RocketMQ announces behind brokerIP1 or brokerIP2."""
    listen_port = int(broker.address.rpartition(":")[2])
    return listen_port if key == _FOR_CLIENTS else int(broker.settings.get("haListenPort", "0")) or listen_port + 1
