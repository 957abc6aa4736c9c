"""Counts the brokers and controllers in a user's Kafka configuration. One file may stand for all nodes of its kind."""

import re
from collections.abc import Sequence
from typing import Final

from checkers.text.formatting import many
from lab.advice.config_parsing.file_reading import NOT_TOLD, Part, Reading
from lab.plan.settings.formats.text_files import places_text
from lab.systems.kafka.settings import BROKER, COMBINED, CONTROLLER, DECLARED, ZOOKEEPER

USUAL_BROKERS: Final = 3
CONNECT: Final = "zookeeper.connect"
QUORUM_KEYS: Final = ("controller.quorum.voters", "controller.quorum.bootstrap.servers")
BOTH: Final = frozenset({BROKER, CONTROLLER})


def uses_zookeeper(server: Part) -> bool:
    """Return whether a file is that of a broker with ZooKeeper."""
    return bool(server.value(CONNECT)) and not server.value("process.roles")


def uses_kraft(server: Part) -> bool:
    """Return whether a file shows KRaft. One that the environment completes may show neither mode."""
    return not uses_zookeeper(server) and any(map(server.value, ("process.roles", *QUORUM_KEYS)))


def roles_of(server: Part) -> frozenset[str]:
    """Return the roles of a node. A file that names none counts as both."""
    return frozenset(re.findall("broker|controller", server.value("process.roles"))) or BOTH


def voter_count(server: Part) -> int:
    """Return how many controllers a file names."""
    text = next(filter(None, map(server.value, QUORUM_KEYS)), "")
    return len([voter for voter in text.split(",") if ":" in voter and "$" not in voter.partition("@")[0]])


def set_nodes(reading: Reading, servers: Sequence[Part], brokers_of_topic: int) -> None:
    """Put the numbers of nodes into the plan, after the mode and the size of an ensemble."""
    if reading.mode == ZOOKEEPER or "roles" in reading.tables["cluster"]:
        count, why = _broker_count(reading, servers, brokers_of_topic)
        reading.set_nodes(count, f"The cluster has {many(count, 'broker')}, {why}.")
        return
    voters = _quorum_size(reading, servers)
    kinds = {*map(roles_of, servers), *(BOTH.intersection(one.roles) for one in reading.deployment.nodes if one.count)}
    if kinds <= {BOTH} or not (servers or BOTH in kinds):
        _set_combined(reading, servers, voters, brokers_of_topic)
    elif BOTH in kinds:
        _set_mixed(reading, servers, voters, brokers_of_topic)
    else:
        count, why = _broker_count(reading, servers, brokers_of_topic)
        voters = _deployed(reading, CONTROLLER) or max(voters, _files(servers, CONTROLLER)) or USUAL_BROKERS
        reading.set_nodes(count, f"The cluster has {many(voters, 'controller')} and {many(count, 'broker')}, {why}.")
        reading.tables["cluster"]["roles"] = {CONTROLLER: voters}


def _files(servers: Sequence[Part], *roles: str) -> int:
    return sum(roles_of(server) == {*roles} for server in servers)


def _deployed(reading: Reading, *roles: str) -> int:
    """Return how many nodes of the deployment have just these roles; 0 if that is unknown."""
    counts = [one.count for one in reading.deployment.nodes if {*one.roles} == {*roles}]
    return 0 if None in counts else sum(count.value for count in counts if count)


def _quorum_size(reading: Reading, servers: Sequence[Part]) -> int:
    counts = {voter_count(server): server for server in servers if voter_count(server)}
    if len(counts) > 1:
        told = ", ".join(f"{count} in {server.file.where()}" for count, server in counts.items())
        reading.refuse(str(reading.source), f"the files name different numbers of controllers ({told})")
    if any(voter_count(server) and not server.value("controller.quorum.voters") for server in servers):
        reading.assumed.append("The controllers are fixed voters, also where the files let them find each other.")
    return max(counts, default=0)


def _broker_count(reading: Reading, servers: Sequence[Part], brokers_of_topic: int) -> tuple[int, str]:
    if (files := sum(BROKER in roles_of(server) for server in servers)) > 1:
        return reading.node_count(files, "one for each file")
    keys = [one.name for one in DECLARED if one.name.endswith("replication.factor")]
    factors = (server.value(key) for server in servers for key in keys)
    needed = [int(factor) for factor in factors if re.fullmatch(r"\d{1,4}", factor)]
    return reading.node_count(max(brokers_of_topic, USUAL_BROKERS, *needed), NOT_TOLD, is_guess=True)


def _set_combined(reading: Reading, servers: Sequence[Part], voters: int, brokers_of_topic: int) -> None:
    if voters or len(servers) > 1:
        count, why = reading.node_count(max(voters, len(servers)), "as the files show")
    else:
        count, why = reading.node_count(max(brokers_of_topic, USUAL_BROKERS), NOT_TOLD, is_guess=True)
    reading.set_nodes(count, f"The cluster has {many(count, 'node')}, each with both roles, {why}.")
    is_fixed = any(server.value("controller.quorum.voters") for server in servers)
    if is_fixed and 0 < voters < count and reading.replicas is None:  # further pods get no vote
        reading.put("broker", COMBINED, str(voters))
    _refuse_surplus_controllers(reading, servers, voters)


def _set_mixed(reading: Reading, servers: Sequence[Part], voters: int, brokers_of_topic: int) -> None:
    """Some nodes have both roles, and others one. A voter without a file is taken to have both."""
    _refuse_surplus_controllers(reading, servers, voters)
    _refuse_alternatives(reading, servers)
    separate = _deployed(reading, CONTROLLER) or _files(servers, CONTROLLER)
    combined = _deployed(reading, *BOTH) or max(voters - separate, _files(servers, *BOTH))
    shown = max(combined + _files(servers, BROKER), brokers_of_topic)
    count, why = reading.node_count(shown, "as the files show", is_guess=_files(servers, BROKER) == 1, is_hinted=True)
    combined = min(combined, count)
    beside = f", and {many(separate, 'separate node')}" if separate else ""
    sentence = f"The cluster has {many(count, 'broker')}, {why}. The controllers are {combined} of them{beside}."
    reading.set_nodes(count, sentence)
    reading.put("broker", COMBINED, str(combined))
    if separate:
        reading.tables["cluster"]["roles"] = {CONTROLLER: separate}


def _refuse_surplus_controllers(reading: Reading, servers: Sequence[Part], voters: int) -> None:
    controllers = [server for server in servers if CONTROLLER in roles_of(server)]
    if 0 < voters < len(controllers) and any(server.value("controller.quorum.voters") for server in controllers):
        names = places_text(server.file.where() for server in controllers)
        reading.refuse(names, f"{len(controllers)} nodes are controllers, and their quorum has {many(voters, 'voter')}")


def _refuse_alternatives(reading: Reading, servers: Sequence[Part]) -> None:
    by_id: dict[str, Part] = {}
    for server in (one for one in servers if one.value("node.id").isdecimal()):
        first = by_id.setdefault(server.value("node.id"), server)
        if roles_of(first) != roles_of(server):
            words = f"{first.file.where()} gives this node other roles; name a folder with the files of one cluster"
            reading.refuse(server.where("node.id"), words)
