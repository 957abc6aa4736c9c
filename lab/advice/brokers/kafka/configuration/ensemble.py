"""Finds whether a user's Kafka cluster has ZooKeeper, and reads the size and the zoo.cfg of its ensemble."""

import re
from collections.abc import Sequence
from typing import Final

from checkers.text.formatting import many
from lab.advice.brokers.kafka.configuration.kinds import properties_of
from lab.advice.brokers.kafka.configuration.nodes import CONNECT, uses_kraft, uses_zookeeper
from lab.advice.brokers.kafka.detection_patterns import SIGNS
from lab.advice.config_parsing.candidate_files import candidates
from lab.advice.config_parsing.file_reading import NOT_TOLD, Entry, Part, Reading, without
from lab.advice.config_parsing.inventory import Guess, NodeValue, node_values
from lab.advice.config_parsing.setting_rules import ADDRESSES, PATHS, Rules
from lab.plan.settings.formats.text_files import TextFile, unwrapped_file
from lab.systems.interface.versions import version_numbers
from lab.systems.kafka.modes import USUAL_ENSEMBLE
from lab.systems.kafka.settings import CONTROLLER, ENSEMBLE_SETTINGS, KRAFT, ZOOKEEPER, ZOOKEEPER_SERVERS

MARK: Final = re.compile(r"(?m)^[ \t]*(?:(?:tickTime|clientPort|syncLimit)[ \t]*=|server\.\d+[ \t]*=.*:\d+:\d+)")
MEMBER: Final = re.compile(r"server\.\d+")
OLD_PRODUCERS: Final = (
    "Before Kafka 3.0 the Java producer has `acks=1` by default, and loses messages in a failover. If yours are as old "
    "as your servers and do not set `acks`, add `--set acks=1`."
)
RULES: Final = Rules(
    replaced={
        ADDRESSES: r"server\.\d+|(secureC|c)lientPort(Address)?|admin\..*|quorumListenOnAllIPs",
        PATHS: r"data(Log)?Dir|dynamicConfigFile",
    },
    is_known=ENSEMBLE_SETTINGS.__contains__,
    unknown="of ZooKeeper's settings the lab applies only the timers and forceSync",
    ignores_unknown=False,
    harmless=r"autopurge\..*|maxClientCnxns|4lw\..*|metricsProvider\..*",
)


def read_mode(reading: Reading, servers: Sequence[Part]) -> None:
    """Choose the mode by the files of the servers, and read the ensemble if they have one. With --mode kraft, as many
    controllers take its place."""
    of_kraft = next(filter(uses_kraft, servers), None)
    addresses = [server.entries[CONNECT] for server in servers if uses_zookeeper(server)]
    files = [] if of_kraft else _ensemble_files(reading)
    if of_kraft and addresses:
        words = f"this broker uses ZooKeeper, and {of_kraft.file.where()} has KRaft; name the files of one cluster"
        reading.refuse(addresses[0].where, words)
    elif of_kraft and reading.mode != KRAFT:
        reading.choose_mode(KRAFT, of_kraft.where("process.roles"))
    elif addresses or files:
        mode = reading.choose_mode(ZOOKEEPER, addresses[0].where if addresses else files[0].where())
        if reading.settings.version < (3,) and not reading.is_overruled("acks"):
            reading.conditions.append(OLD_PRODUCERS)
        _take_runnable_version(reading)
        parts = _without_example(reading, [properties_of(reading, file) for file in files], addresses)
        size = _size(reading, parts, addresses)
        reading.tables["cluster"]["roles"] = {ZOOKEEPER if mode == ZOOKEEPER else CONTROLLER: size}
        if mode == ZOOKEEPER:
            _apply(reading, parts)
            reading.inventory.addresses[ZOOKEEPER] = _addresses(parts, addresses)
        else:
            for part in parts:
                reading.ledger.settle(part.entries.values())  # controllers take the place of these servers


def _ensemble_files(reading: Reading) -> list[TextFile]:
    files = (file for file in candidates(reading.files) if not file.name.endswith((".yml", ".yaml", "zoo_sample.cfg")))
    return [file for file in files if file.name.endswith("zoo.cfg") or MARK.search(file.text)]


def _take_runnable_version(reading: Reading) -> None:
    """Replace a version in the files that is too old for the lab's requests, or for KRaft."""
    oldest = SIGNS.releases[0]
    cluster = reading.tables["cluster"]
    is_too_old = "version" in cluster and version_numbers(reading.version)[:2] < version_numbers(oldest)[:2]
    if is_too_old and (reading.builds or reading.mode == KRAFT):
        reading.conditions.append(
            f"Version {oldest} runs in place of your {reading.version}, since it is the oldest that the lab supports. "
            "Its defaults and defects may differ."
        )
        reading.version = cluster["version"] = oldest


def _voters(part: Part) -> list[str]:
    return [name for name in part.entries if MEMBER.fullmatch(name) and ":observer" not in part.value(name)]


def _listed(connect: Entry) -> list[str]:
    """Return the servers in zookeeper.connect, which may end with a path."""
    return [one.strip() for one in connect.value.partition("/")[0].split(",") if one.strip()]


def _without_example(reading: Reading, parts: Sequence[Part], addresses: Sequence[Entry]) -> list[Part]:
    """Leave out the file of a standalone server, as Kafka ships one, if the other files show an ensemble."""
    has_ensemble = any(map(_voters, parts)) or any(len(_listed(one)) > 1 for one in addresses)
    own = []
    for part in parts:
        if has_ensemble and part.file.origin is None and not (_voters(part) or part.value("syncLimit")):
            reading.skip_file(part, "it is the file of a standalone ZooKeeper")
        else:
            own.append(part)
    return own


def _size(reading: Reading, parts: Sequence[Part], addresses: Sequence[Entry]) -> int:
    """Return the number of voters, and say what shows it."""
    if (told := _told_size(reading, parts, addresses)) is None:
        reading.conditions.append(f"ZooKeeper is assumed to have {USUAL_ENSEMBLE} servers, {NOT_TOLD}; add zoo.cfg.")
        return int(reading.guess(Guess.COORDINATORS, USUAL_ENSEMBLE))
    size, entry = told
    hint = "" if parts or reading.deployment.count(ZOOKEEPER) else "; if it has more, add its zoo.cfg"
    reading.rely_on(f"ZooKeeper has {many(size, 'voting server')}, as {entry.where} shows{hint}.")
    if reading.mode == ZOOKEEPER:
        reading.keep_for_audit(ZOOKEEPER_SERVERS, entry._replace(value=str(size)))
    return size


def _told_size(reading: Reading, parts: Sequence[Part], addresses: Sequence[Entry]) -> tuple[int, Entry] | None:
    """zookeeper.connect comes last, since it may name only some servers, and in Kubernetes one address for all."""
    if members := [part for part in parts if _voters(part)]:
        smallest = min(members, key=lambda part: len(_voters(part)))
        return len(_voters(smallest)), smallest.entries[_voters(smallest)[0]]
    if deployed := reading.deployment.count(ZOOKEEPER):
        return deployed.value, Entry(ZOOKEEPER_SERVERS, "", unwrapped_file(ZOOKEEPER, deployed.place, ()), 0)
    if not addresses:
        is_standalone = parts[0].entries and not parts[0].value("dynamicConfigFile")
        return (1, next(iter(parts[0].entries.values()))) if is_standalone else None
    longest = max(addresses, key=lambda one: len(_listed(one)))
    count = len({*_listed(longest)})
    may_stand_for_all = re.search(r"[${<]", longest.value) or any(one.is_pod for one in reading.deployment.nodes)
    return None if not count or (count == 1 and may_stand_for_all) else (count, longest)


def _apply(reading: Reading, parts: Sequence[Part]) -> None:
    """A dynamic configuration file has only members, and -1 stands for a default."""
    for part in parts:
        reading.ledger.settle(one for name, one in part.entries.items() if MEMBER.fullmatch(name) or one.value == "-1")
    static = [part for part in parts if not all(map(MEMBER.fullmatch, part.entries))]
    given = (without(part, [name for name in part.entries if part.value(name) == "-1"]) for part in static)
    nodes = reading.nodes_of(static, ZOOKEEPER)
    reading.apply("broker", [reading.applicable(part, RULES) for part in given], RULES, nodes=nodes)
    reading.inventory.stores += [*node_values(static, "dataDir"), *node_values(static, "dataLogDir")]


def _addresses(parts: Sequence[Part], addresses: Sequence[Entry]) -> list[NodeValue]:
    """Return HOST:PORT of each server."""
    if part := next(filter(_voters, parts), None):
        members = (one for name in _voters(part) for one in node_values([part], name))
        return [one._replace(value=re.sub(r"(:\d+):\d+(:\w+)?(;.*)?$", r"\1", one.value)) for one in members]
    places = ((entry, entry.file.place(entry.line)) for entry in addresses[:1])
    return [NodeValue(entry.key, one, at) for entry, at in places if not at.is_secret for one in _listed(entry)]
