"""Reads the server.properties of Kafka's brokers and controllers: how many there are, and their settings."""

import re
from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from checkers.explanation.formatting import many
from lab.settings.formats.text_files import TextFile, places_text
from lab.systems.file_reading import (
    ADDRESSES,
    NAMES,
    OTHER_HOSTS,
    PATHS,
    RUNS_CODE,
    SECURITY,
    Part,
    Reading,
    Rules,
    without,
)
from lab.systems.kafka.configuration.kinds import known_by, properties_of

USUAL_BROKERS: Final = 3
QUORUM_KEYS: Final = ("controller.quorum.voters", "controller.quorum.bootstrap.servers")
EXAMPLES: Final = ("server.properties", "broker.properties", "controller.properties", "reconfig-server.properties")
RULES: Final = Rules(
    replaced={
        ADDRESSES: r"(advertised\.|early\.start\.)?(listeners|host\.name|port)|.*listener\.names?"
        r"|controller\.quorum\.(voters|bootstrap\.servers)|max\.connections\.per\.ip\.overrides",
        NAMES: r"(node|broker|cluster)\.id|broker\.id\..*|process\.roles",
        PATHS: r"(metadata\.)?log\.dirs?",
        SECURITY: r"(ssl|sasl|security|delegation|listener)\..*|super\.users|allow\.everyone\..*",
    },
    left_out={
        RUNS_CODE: r".*\.(class(\.name|\.path|es)?|reporters|providers|assignors)",
        OTHER_HOSTS: r"confluent\..*(url|servers)|(zookeeper|remote\.log|rsm|rlmm)\..*",
        "the lab places the replicas itself, each on another host": r"broker\.rack",
    },
    matters=r"(?!share\.|transaction\.)"
    r".*(replica|insync|isr|unclean|flush|session|heartbeat|quorum|retention|cleanup|rebalance|shutdown).*",
    defaults={
        "auto.leader.rebalance.enable": "true",
        "broker.heartbeat.interval.ms": "2000",
        "broker.session.timeout.ms": "9000",
        "controlled.shutdown.enable": "true",
        "default.replication.factor": "1",
        "log.cleanup.policy": "delete",
        "log.flush.interval.messages": "9223372036854775807",
        "log.retention.check.interval.ms": "300000",
        "log.retention.hours": "168",
        "min.insync.replicas": "1",
        "num.partitions": "1",
        "offsets.topic.replication.factor": "3",
        "replica.lag.time.max.ms": "30000",
        "transaction.state.log.min.isr": "2",
        "transaction.state.log.replication.factor": "3",
        "unclean.leader.election.enable": "false",
        "unclean.leader.election.interval.ms": "300000",
    },
)
OF_CONTROLLERS: Final = re.compile(
    r"unclean\.leader\..*|broker\.session\.timeout\.ms|auto\.leader\.rebalance\.enable|leader\.imbalance\..*"
    r"|controller\.quorum\..*|metadata\..*"
)
"""The settings on which the controllers act. Where they have files of their own, only those count."""
ADVISED: Final = (
    "default.replication.factor", "min.insync.replicas", "unclean.leader.election.enable",
    "log.flush.interval.messages",
)  # fmt: skip
NOT_THE_LABS: Final = ("auto.leader.rebalance.enable", "unclean.leader.election.interval.ms")
"""Settings for which the system file prefers another value than Kafka's default."""
SMALLER: Final = {
    "offsets.topic.num.partitions": "1",
    "num.io.threads": "2",
    "num.network.threads": "2",
    "auto.create.topics.enable": "false",
    "log.cleaner.enable": "false",
}
"""Where the lab keeps its own value, so that a cluster fits on one machine."""


def read_servers(reading: Reading, files: Sequence[TextFile], brokers_of_topic: int) -> None:
    """Put the nodes and their settings into the plan. ``brokers_of_topic`` is
    how many brokers the description of the topic shows."""
    servers = _without_examples(reading, [properties_of(reading, file) for file in files])
    servers = [server for server in servers if _is_buildable(reading, server)]
    if not files:
        reading.assumed.append("No file of a server was found, so the servers have Kafka's defaults.")
        for file in reading.files:
            if file.name.endswith((".yml", ".yaml")) and re.search(r"KAFKA_(CFG_)?(NODE|BROKER)_ID", file.text):
                reading.refuse(file.name, "this file configures the servers; name it alone to assess its containers")
    _set_nodes(reading, servers, brokers_of_topic)
    unknown = f"Kafka {reading.version} has no such setting"
    rules = replace(RULES, is_known=known_by(reading.version, "broker"), unknown=unknown)
    brokers = [reading.applicable(server, rules) for server in servers if "broker" in _roles(server)]
    controllers = [reading.applicable(server, rules) for server in servers if "broker" not in _roles(server)]
    if controllers:
        theirs = {name for part in (*brokers, *controllers) for name in part.entries if OF_CONTROLLERS.fullmatch(name)}
        others = {name for part in controllers for name in part.entries} - theirs
        _leave_out(reading, brokers, theirs, controllers, "the controllers act on it, and their files differ in it")
        _leave_out(reading, controllers, others, brokers, "the controllers get the value of the brokers")
        reading.apply("broker", [without(part, others) for part in controllers], rules)
        reading.apply("broker", [without(part, theirs) for part in brokers], rules)
    else:
        reading.apply("broker", brokers, rules)
    for name in ADVISED:
        reading.belongs(name, (OF_CONTROLLERS.fullmatch(name) and controllers) or brokers)
    for name in NOT_THE_LABS:
        reading.put("broker", name, RULES.defaults[name])
    if smaller := [f"{name}={value}" for name, value in SMALLER.items() if not reading.value(name)]:
        reading.assumed.append(f"To fit on one machine, the lab differs from Kafka's defaults: {', '.join(smaller)}.")
    _check_offsets_topic(reading)
    if len(racks := {server.value("broker.rack") for server in servers if "broker" in _roles(server)} - {""}) > 1:
        reading.conditions.append(
            f"Your files put the brokers into {len(racks)} racks or zones (`broker.rack`), so all brokers lose power "
            "at once only if these do. The events choose brokers without regard to their racks."
        )


def _without_examples(reading: Reading, servers: Sequence[Part]) -> Sequence[Part]:
    """Leave out the examples that come with Kafka, where they stand beside the files of a cluster or each other."""
    examples = [
        server
        for server in servers
        if server.file.path.name in EXAMPLES
        and any(re.fullmatch(r"(\d+@)?localhost:9093", server.value(key)) for key in QUORUM_KEYS)
    ]
    own = [server for server in servers if server not in examples]
    if not own:
        own = [server for server in examples if server.file.path.name == "server.properties"]
        if len(own) != 1:
            return servers
    elif all(len(_roles(server)) == 1 for server in own):  # the example of a controller may be the one in use
        own += [one for one in examples if len(_roles(one)) == 1 and _roles(one) not in map(_roles, own)]
        own = [server for server in own if _voters(server) in (0, _voters(own[0])) or server not in examples]
    elif all(_voters(server) == 1 for server in own):
        return servers
    for server in servers:
        if server not in own:
            reading.leave_out(server.file.path.name, server.file.name, "it is taken for an example that Kafka ships")
    return own


def _leave_out(reading: Reading, parts: Sequence[Part], names: set[str], deciding: Sequence[Part], why: str) -> None:
    """Note those of the named settings for which the files that decide have another value."""
    for name, entry in (pair for part in parts for pair in part.entries.items() if pair[0] in names):
        if any(part.value(name, RULES.defaults.get(name, "")) != entry.value for part in deciding) or not deciding:
            reading.leave_out(entry.key, entry.where, why)


def _roles(server: Part) -> frozenset[str]:
    """Return the roles of a node. A file that names none may be completed by the environment, and counts as both."""
    return frozenset(re.findall("broker|controller", server.value("process.roles")) or ("broker", "controller"))


def _is_buildable(reading: Reading, server: Part) -> bool:
    if server.value("remote.log.storage.system.enable") == "true":
        reading.refuse(server.where("remote.log.storage.system.enable"), "the lab cannot build tiered storage")
    if server.value("zookeeper.connect") and not server.value("process.roles"):
        reading.refuse(server.where("zookeeper.connect"), "the lab cannot build Kafka with ZooKeeper, only with KRaft")
        return False
    return True


def _voters(server: Part) -> int:
    text = next(filter(None, map(server.value, QUORUM_KEYS)), "")
    return len([voter for voter in text.split(",") if ":" in voter and "$" not in voter.partition("@")[0]])


def _set_nodes(reading: Reading, servers: Sequence[Part], brokers_of_topic: int) -> None:
    """Count the nodes. One file may stand for all nodes of its role, so the list of voters counts too."""
    both = [server for server in servers if len(_roles(server)) == 2]
    brokers = [server for server in servers if _roles(server) == {"broker"}]
    controllers = [server for server in servers if _roles(server) == {"controller"}]
    if both and (brokers or controllers):
        others = places_text(server.file.name for server in (*brokers, *controllers))
        reading.refuse(
            both[0].where("process.roles"),
            f"the lab cannot build a cluster in which this node has both roles and others have one ({others}); if "
            "the files are alternatives, name a folder with those of one cluster",
        )
    counts = {_voters(server): server for server in servers if _voters(server)}
    if len(counts) > 1:
        told = ", ".join(f"{count} in {server.file.name}" for count, server in counts.items())
        reading.refuse(str(reading.source), f"the files name different numbers of controllers ({told})")
    voters = max(counts, default=0)
    if any(_voters(server) and not server.value("controller.quorum.voters") for server in servers):
        reading.assumed.append("The controllers are fixed voters, also where the files let them find each other.")
    if both or not servers:
        count = max(voters, len(both)) if voters or len(both) > 1 else max(brokers_of_topic, USUAL_BROKERS)
        why = "as the files show" if voters or len(both) > 1 else "since the files do not tell their number"
        reading.set_nodes(count, f"The cluster has {many(count, 'node')}, each with both roles, {why}.")
        if voters and len(both) > voters and any(server.value("controller.quorum.voters") for server in both):
            names = places_text(server.file.name for server in both)
            reading.refuse(names, f"{len(both)} nodes are controllers, and their quorum has {many(voters, 'voter')}")
        return
    factors = (server.value(name) for server in brokers for name in RULES.defaults if name.endswith("ion.factor"))
    needed = max([brokers_of_topic, *(int(factor) for factor in factors if re.fullmatch(r"\d{1,4}", factor))])
    count = len(brokers) if len(brokers) > 1 else max(needed, USUAL_BROKERS)
    why = "one for each file" if len(brokers) > 1 else "since the files do not tell their number"
    voters = max(voters, len(controllers)) or USUAL_BROKERS
    reading.set_nodes(count, f"The cluster has {many(voters, 'controller')} and {many(count, 'broker')}, {why}.")
    reading.tables["cluster"]["roles"] = {"controller": voters}
    if not controllers:
        reading.assumed.append("No file of a controller was found, so they have the settings of the brokers.")


def _check_offsets_topic(reading: Reading) -> None:
    name, brokers = "offsets.topic.replication.factor", reading.tables["cluster"]["replicas"]
    factor = reading.value(name)
    if factor.isdecimal() and int(factor) > brokers:
        words = f"{name}={factor}: with {many(brokers, 'broker')} no consumer group can work; add the file of each"
        reading.refuse(reading.where(name), words)
    elif not factor and brokers < USUAL_BROKERS:
        reading.assumed.append(f"{name} is {brokers}; with Kafka's default of 3 no consumer group would work.")
