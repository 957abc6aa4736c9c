"""Finds the brokers and coordinators that others cannot reach at the addresses in a user's files."""

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from checkers.text.formatting import many
from lab.advice.brokers.kafka.configuration.ids import KEYS, VOTERS
from lab.advice.brokers.kafka.configuration.nodes import CONNECT, QUORUM_KEYS, roles_of, uses_zookeeper
from lab.advice.config_parsing.file_reading import Reading
from lab.advice.config_parsing.identities import files_used_unchanged, ids_of, is_literal, of_each_node, place_of
from lab.advice.config_parsing.node_addresses import Address, is_loopback
from lab.advice.findings.setup_mistakes import Damage, MistakeKind, SetupMistake, damage_of_missing
from lab.plan.settings.formats.entries import Entry, Part
from lab.plan.settings.formats.text_files import TextFile
from lab.systems.kafka.settings import BROKER, CONTROLLER, CONTROLLERS_ON_LOOPBACK

OPTIONS: Final = r"(?i)advertised[._]listeners|inter[._]broker|zookeeper[._]connect|--override"
_ADDRESS: Final = r"(?!0\.0\.0\.0|\[::\])(?P<host>[a-z\d][\w.-]*|\[[\da-f:]+\]):(?P<port>[1-9]\d*)"
"""A host that begins with a capital may be a placeholder. An empty one or a wildcard names no machine."""
_ADVERTISED: Final = ("advertised.listeners", "listeners")
_LOCAL_LISTENER: Final = re.compile("HOST|LOCAL|ADMIN")
"""Is found in the name of a listener that is meant only for the broker's own machine."""


def address_mistakes(reading: Reading, servers: Sequence[Part]) -> Iterator[SetupMistake]:
    """Yield the mistakes in the addresses of several nodes. A single file is a sample."""
    brokers = of_each_node([server for server in servers if BROKER in roles_of(server)])
    if len(brokers) > 1 and reading.replicas != 1:
        exact = files_used_unchanged(reading, servers, OPTIONS)
        yield from _unreachable_brokers(reading, brokers, exact)
        known = [broker for broker in brokers if broker.file in exact]
        if _are_apart(known):
            yield from _listeners_on_loopback(known)
            yield from _coordinators_on_loopback(reading, known)
    yield from _unreachable_voters(reading, servers)


def _unreachable_brokers(reading: Reading, brokers: Sequence[Part], exact: set[TextFile]) -> Iterator[SetupMistake]:
    """Yield a mistake for the brokers that advertise to each other the same address, or the loopback of a host that
    they do not share."""
    entries = ids_of(brokers, exact, *_ADVERTISED)
    advertised = [
        (entry, address)
        for broker, entry in zip(brokers, entries, strict=True)
        if entry and (address := _listeners(entry.value).get(_between_brokers(broker)))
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


def _are_apart(brokers: Sequence[Part]) -> bool:
    """Return whether brokers cannot all share one loopback: by their networks, or since they want the same port."""
    if len(brokers) < 2 or any(broker.file.has_own_loopback or broker.file.replicas > 1 for broker in brokers):
        return len(brokers) > 1
    bound = [text for broker in brokers if (text := broker.value("listeners")) and is_literal(text)]
    advertised = [_advertised(broker).get(_between_brokers(broker)) for broker in brokers]
    return len({*bound}) < len(bound) or _shows_several_hosts(filter(None, advertised))


def _listeners_on_loopback(brokers: Sequence[Part]) -> Iterator[SetupMistake]:
    """Yield a mistake for the brokers that listen on the loopback and advertise another host, and for those whose
    listeners for clients all advertise the loopback. Containers may publish a port each on one machine."""
    users = Counter(address for broker in brokers for address in {*_advertised(broker).values()})
    closed = list[Entry]()
    local = list[Entry]()
    for broker in brokers:
        advertised = _advertised(broker)
        bound = _listeners(broker.value("listeners"))
        if any(
            address.is_loopback and name in advertised and not advertised[name].is_loopback
            for name, address in bound.items()
        ):
            closed.append(broker.entries["listeners"])
        for_clients = [advertised.get(name) for name in _client_listeners(broker)]
        if for_clients and all(_misleads_clients(broker, address, users) for address in for_clients):
            local.append(next(broker.entries[key] for key in _ADVERTISED if broker.value(key)))
    for entries, what, change in (
        (closed, "listen only on the loopback, and advertise another host", "listen on an address that others reach"),
        (local, "send their clients to the loopback", "advertise each broker's own host on the listener for clients"),
    ):
        if entries:
            damage = Damage.NO_SERVICE if len(entries) == len(brokers) else Damage.FEWER_NODES
            problem = f"the brokers share no host, and {len(entries)} of them {what}"
            places = tuple(dict.fromkeys(map(place_of, entries)))
            yield SetupMistake(MistakeKind.NOT_ADMITTED, damage, problem, places, change)


def _misleads_clients(broker: Part, address: Address | None, users: Counter[Address]) -> bool:
    """Return whether an advertised address is on the loopback, and no port that a container publishes for itself. A
    port that is made of a replica's number ends with 0, since the first replica is read."""
    if address is None or not address.is_loopback:
        return False
    may_vary = bool(broker.file.varying_lines) and address.port.endswith("0")
    return not broker.file.origin or (users[address] > 1 and not may_vary)


def _coordinators_on_loopback(reading: Reading, brokers: Sequence[Part]) -> Iterator[SetupMistake]:
    """Yield a mistake for the brokers that look for ZooKeeper or the controllers only on their own loopback. That works
    if each host has a member of one ensemble, which a file of ZooKeeper then lists.

    The mistake with ZooKeeper has not been tried on real servers.
    """
    has_ensemble = any(re.search(r"(?m)^server\.\d+ *=", file.text) for file in reading.files if not file.origin)
    entries = []
    numbers = []
    for broker in brokers:
        keys = (CONNECT,) if uses_zookeeper(broker) else QUORUM_KEYS
        key = next(filter(broker.value, keys), "")
        hosts = [item.rpartition("@")[2].partition(":")[0].strip() for item in broker.value(key).split(",")]
        is_judged_as_voter = key == VOTERS and broker.file.has_own_loopback
        is_served = key == CONNECT and has_ensemble and not broker.file.origin
        is_lost = all(map(is_loopback, hosts)) and not is_judged_as_voter and not is_served
        entries += [broker.entries[key]] if is_lost else []
        numbers.append(int(is_lost))
    if len(entries) > (not any(broker.file.has_own_loopback for broker in brokers)):  # one may share their host
        problem = f"the brokers share no host, and {entries[0].key} of {len(entries)} of them names only the loopback"
        damage = damage_of_missing(len(entries), len(brokers))
        places = tuple(dict.fromkeys(map(place_of, entries)))
        is_built = all(roles_of(broker) == {BROKER} for broker in brokers)  # the controllers are then separate
        node_values = {CONTROLLERS_ON_LOOPBACK: tuple(numbers)} if is_built else {}
        change = "name the same hosts in all files"
        yield SetupMistake(MistakeKind.NOT_ADMITTED, damage, problem, places, change, node_values=node_values)


def _unreachable_voters(reading: Reading, servers: Sequence[Part]) -> Iterator[SetupMistake]:
    """Yield a mistake for the containers that look for another voter on their own loopback. A node may call itself
    localhost."""
    apart = [server for server in servers if server.file.has_own_loopback and not uses_zookeeper(server)]
    node_ids = ids_of(apart, files_used_unchanged(reading, servers, OPTIONS), *KEYS)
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
        places = tuple(dict.fromkeys(map(place_of, lists)))
        change = f"name each voter's container in {VOTERS}"
        yield SetupMistake(MistakeKind.NOT_ADMITTED, damage, problem, places, change)


def _between_brokers(broker: Part) -> str:
    """Return the name of the listener over which the brokers copy each other."""
    name = broker.value("inter.broker.listener.name") or broker.value("security.inter.broker.protocol")
    return name.upper() or "PLAINTEXT"


def _client_listeners(broker: Part) -> set[str]:
    """Return the names of the listeners that are there only for the clients."""
    names = re.findall(r"(\w+)://", next(filter(None, map(broker.value, _ADVERTISED)), "").upper())
    internal = {_between_brokers(broker), *broker.value("controller.listener.names").upper().split(",")}
    return {name for name in names if name not in internal and not _LOCAL_LISTENER.search(name)}


def _advertised(broker: Part) -> dict[str, Address]:
    return _listeners(next(filter(None, map(broker.value, _ADVERTISED)), ""))


def _listeners(text: str) -> dict[str, Address]:
    """Return the literal addresses in a list of listeners, by their names in capitals."""
    parts = (listener.strip().partition("://") for listener in text.split(","))
    matches = {name.upper(): re.fullmatch(_ADDRESS, address) for name, _, address in parts}
    return {
        name: Address(found["host"], found["port"])
        for name, found in matches.items()
        if found and is_literal(found["host"])
    }


def _voters(server: Part) -> dict[str, Address]:
    """Return the literal addresses of the voters by their ids."""
    matches = (re.fullmatch(rf"(?P<id>\d+)@{_ADDRESS}", voter.strip()) for voter in server.value(VOTERS).split(","))
    return {found["id"]: Address(found["host"], found["port"]) for found in matches if found}


def _shows_several_hosts(addresses: Iterable[Address]) -> bool:
    """Return whether different hosts have the same port. All addresses of the loopback count as one host."""
    distinct = {address._replace(host="") if address.is_loopback else address for address in addresses}
    return len({address.port for address in distinct}) < len(distinct)
