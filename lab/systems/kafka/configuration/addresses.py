"""Finds the brokers and voters that the others cannot reach at the addresses in a user's files."""

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from typing import Final, NamedTuple

from checkers.text.formatting import many
from lab.findings.setup_mistakes import MistakeKind, SetupMistake, damage_of_missing
from lab.settings.formats.entries import Entry, Part
from lab.systems.kafka.configuration.ids import KEYS, VOTERS
from lab.systems.kafka.configuration.nodes import roles_of, uses_zookeeper
from lab.systems.kafka.settings import BROKER, CONTROLLER
from lab.systems.reading.file_reading import Reading
from lab.systems.reading.identities import exact_files, ids_of, is_literal, is_loopback, of_each_node, place_of

OPTIONS: Final = r"(?i)advertised[._]listeners|inter[._]broker|--override"
_ADDRESS: Final = r"(?!0\.0\.0\.0|\[::\])(?P<host>[a-z\d][\w.-]*|\[[\da-f:]+\]):(?P<port>[1-9]\d*)"
"""A host that begins with a capital may be a placeholder. An empty one or a wildcard names no machine."""


class _Address(NamedTuple):
    host: str
    port: str

    @property
    def is_loopback(self) -> bool:
        return is_loopback(self.host)


def unreachable_brokers(reading: Reading, servers: Sequence[Part]) -> Iterator[SetupMistake]:
    """Yield a mistake for the brokers that advertise to each other the same address, or the loopback of a host that
    they do not share. A single file is a sample."""
    brokers = of_each_node([server for server in servers if BROKER in roles_of(server)])
    if len(brokers) < 2 or reading.replicas == 1:
        return
    entries = ids_of(brokers, exact_files(reading, servers, OPTIONS), "advertised.listeners", "listeners")
    advertised = [
        (entry, address)
        for broker, entry in zip(brokers, entries, strict=True)
        if entry and (address := _address_between_brokers(broker, entry))
    ]
    users = Counter(address for _, address in advertised)
    are_voters = all(CONTROLLER in roles_of(broker) and not uses_zookeeper(broker) for broker in brokers)
    are_apart = _shows_several_hosts(users) or (are_voters and _shows_several_hosts(_voters(brokers[0]).values()))
    local = [
        entry
        for entry, address in advertised
        if address.is_loopback and (are_apart or entry.file.has_own_loopback or users[address] > 1)
    ]
    repeated = [(entry, address) for entry, address in advertised if users[address] > 1 and not address.is_loopback]
    missing = len(local) + len(repeated) - len({address for _, address in repeated})
    damage = damage_of_missing(missing, max(len(brokers), reading.tables["cluster"]["replicas"]))
    change = "advertise each broker's own host on the listener between brokers (inter.broker.listener.name)"
    for affected, problem in (
        (local, f"the brokers share no host, and {many(len(local), 'advertises', 'advertise')} the loopback"),
        ([entry for entry, _ in repeated], f"{len(repeated)} brokers advertise the same address and port"),
    ):
        if affected:
            places = tuple(dict.fromkeys(map(place_of, affected)))
            yield SetupMistake(MistakeKind.NOT_ADMITTED, damage, f"{problem} to the others", places, change)


def unreachable_voters(reading: Reading, servers: Sequence[Part]) -> Iterator[SetupMistake]:
    """Yield a mistake for the containers that look for another voter on their own loopback. A node may call itself
    localhost."""
    apart = [server for server in servers if server.file.has_own_loopback and not uses_zookeeper(server)]
    node_ids = ids_of(apart, exact_files(reading, servers, OPTIONS), *KEYS)
    lists: list[Entry] = []
    missed: set[str] = set()
    size = 0
    for server, node_id in zip(apart, node_ids, strict=True):
        voters = _voters(server)
        local = {voter for voter, address in voters.items() if address.is_loopback}
        if node_id and (others := local - {node_id.value}):
            lists.append(server.entries[VOTERS])
            missed |= others
            size = max(size, server.value(VOTERS).count("@"))
    if lists and reading.replicas != 1:
        problem = f"{many(len(lists), 'container looks', 'containers look')} for another voter on the loopback"
        damage = damage_of_missing(min(len(lists), len(missed)), size)
        places, change = tuple(dict.fromkeys(map(place_of, lists))), f"name each voter's container in {VOTERS}"
        yield SetupMistake(MistakeKind.NOT_ADMITTED, damage, problem, places, change)


def _address_between_brokers(broker: Part, listeners: Entry) -> _Address | None:
    """Return the address of the listener over which the brokers copy each other; None if the file does not tell it."""
    name = broker.value("inter.broker.listener.name") or broker.value("security.inter.broker.protocol") or "PLAINTEXT"
    for listener in listeners.value.split(","):
        listener_name, _, address = listener.strip().partition("://")
        if listener_name.upper() == name.upper() and (found := re.fullmatch(_ADDRESS, address)):
            return _Address(found["host"], found["port"]) if is_literal(found["host"]) else None
    return None


def _voters(server: Part) -> dict[str, _Address]:
    """Return the literal addresses of the voters by their ids."""
    matches = (re.fullmatch(rf"(?P<id>\d+)@{_ADDRESS}", voter.strip()) for voter in server.value(VOTERS).split(","))
    return {found["id"]: _Address(found["host"], found["port"]) for found in matches if found}


def _shows_several_hosts(addresses: Iterable[_Address]) -> bool:
    """Return whether different hosts have the same port. All addresses of the loopback count as one host."""
    distinct = {address._replace(host="") if address.is_loopback else address for address in addresses}
    return len({address.port for address in distinct}) < len(distinct)
