"""Reads the server.properties of Kafka's brokers and controllers: how many there are, and their settings."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Final

from checkers.explanation.formatting import many
from lab.settings.formats.text_files import TextFile, places_text, unwrapped_file
from lab.settings.resolved import Resolved
from lab.systems.file_reading import (
    ADDRESSES,
    NAMES,
    NOT_TOLD,
    OTHER_HOSTS,
    PATHS,
    RUNS_CODE,
    SECURITY,
    Entry,
    Part,
    Reading,
    Rules,
    without,
)
from lab.systems.inventory import NodeValue, node_values
from lab.systems.kafka.configuration.kinds import known_by, properties_of
from lab.systems.kafka.settings import BROKER, CONTROLLER, DECLARED, FEATURES, MIN_IN_SYNC, ZOOKEEPER_SERVERS

USUAL_BROKERS: Final = 3
DEFAULT_STORE: Final = "/tmp/kafka-logs"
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
        "Kafka reads the level of a feature from no file, and --set gives it": "|".join(FEATURES),
    },
    matters=r"(?!share\.|transaction\.)"
    r".*(replica|insync|isr|unclean|flush|session|heartbeat|quorum|retention|cleanup|rebalance|shutdown).*",
    defaults={"controlled.shutdown.enable": "true", "log.retention.check.interval.ms": "300000"},  # of undeclared ones
)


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
        reading.apply("broker", brokers, rules, role=BROKER)
        reading.apply("broker", controllers, rules, role=CONTROLLER)
    elif reading.settings.context.roles.get(CONTROLLER):
        _apply_without_controllers(reading, brokers, rules)
    else:
        reading.apply("broker", brokers, rules)
    _apply_stored_settings(reading)
    reading.keep_vendors_defaults()
    _locate(reading, {BROKER: brokers, CONTROLLER: controllers})
    if reading.settings.context.roles.get(CONTROLLER) and not controllers:
        reading.conditions.append(_assumed_controllers(reading.settings))
    _note_features(reading)
    _note_nodes(reading, servers)
    _check_offsets_topic(reading)
    if len(racks := {server.value("broker.rack") for server in servers if "broker" in _roles(server)} - {""}) > 1:
        reading.conditions.append(
            f"Your files put the brokers into {len(racks)} racks or zones (`broker.rack`), so all brokers lose power "
            "at once only if these do."
        )


def _apply_without_controllers(reading: Reading, brokers: Sequence[Part], rules: Rules) -> None:
    """Give the controllers, whose file is missing, the settings of the brokers. min.insync.replicas is the exception:
    with it, the lab would promise copies that the real cluster may not wait for."""
    reading.apply("broker", [without(part, [MIN_IN_SYNC]) for part in brokers], rules)
    reading.apply("broker", [without(part, part.entries.keys() - {MIN_IN_SYNC}) for part in brokers], rules, BROKER)


def _apply_stored_settings(reading: Reading) -> None:
    """Give all roles what a dump shows of the cluster's metadata, which overrules their files."""
    for name, stored in reading.deployment.stored_settings:
        if reading.is_overruled(name) or (name in FEATURES and reading.settings.version < (4, 0)):
            continue
        for table, key in DECLARED.replaced_slots(reading.tables, name):
            del reading.tables[table][key]
        reading.take("broker", name, Entry(name, stored.value, unwrapped_file(name, stored.place, ()), 0))


def _assumed_controllers(values: Resolved) -> str:
    names = [one.name for one in DECLARED if one.deciding and values.deciding_role(one.name) == CONTROLLER]
    assumed = ", ".join(f"`{name}={values[name]}`" for name in names)
    return (
        f"No file of a controller was given, so these values are assumed: {assumed}. The controllers decide them "
        "unless a topic has its own, and a change belongs in their files. Add one of these files."
    )


def _locate(reading: Reading, files: Mapping[str, Sequence[Part]]) -> None:
    """Let advice name only the files of the role that decides a setting."""
    values = reading.settings
    for setting in DECLARED:
        if setting.role:
            reading.origins.pop(setting.name, None)
            reading.inventory.holders.pop(setting.name, None)
            reading.belongs(setting.name, files[values.deciding_role(setting.name) or BROKER])


def _note_nodes(reading: Reading, servers: Sequence[Part]) -> None:
    """Note the stores, racks and addresses of the servers for the audit."""
    inventory, brokers = reading.inventory, [server for server in servers if BROKER in _roles(server)]
    with_logs = [server for server in servers if server in brokers or not server.value("metadata.log.dir")]
    folders = node_values(with_logs, "log.dirs", "log.dir", default=DEFAULT_STORE)
    inventory.stores += _items([*folders, *node_values(servers, "metadata.log.dir")])
    inventory.zones += node_values(brokers, "broker.rack")
    has_racks = any(nodes.names_racks for nodes in reading.deployment.nodes)
    inventory.spreads_replicas = bool(inventory.zones) or has_racks
    voters = [one._replace(value=one.value.rpartition("@")[2]) for one in _items(node_values(servers, *QUORUM_KEYS))]
    if any(CONTROLLER in _roles(server) for server in brokers):
        inventory.addresses[BROKER] = voters
        return
    inventory.addresses[CONTROLLER] = voters
    listeners = node_values(brokers, "advertised.listeners")
    if not any("," in one.value for one in listeners):  # one of several may be that of a shared load balancer
        inventory.addresses[BROKER] = [one._replace(value=one.value.rpartition("//")[2]) for one in listeners]


def _items(lists: Sequence[NodeValue]) -> list[NodeValue]:
    return [one._replace(value=item.strip()) for one in lists for item in one.value.split(",")]


def _note_features(reading: Reading) -> None:
    values = reading.settings
    if levels := [f"{name}={values[name]}" for name in FEATURES if not values.is_given(name) and values[name] != "0"]:
        reading.assumed.append(
            f"The cluster has the features of a new one: {', '.join(levels)}. An upgraded cluster may lack them; "
            "`kafka-features.sh describe` shows your levels, and --set gives them to the lab."
        )


def _without_examples(reading: Reading, servers: Sequence[Part]) -> Sequence[Part]:
    """Leave out the examples that come with Kafka, where they stand beside the files of a cluster or each other."""
    examples = [
        server
        for server in servers
        if server.file.origin is None
        and server.file.path.name in EXAMPLES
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


def _roles(server: Part) -> frozenset[str]:
    """Return the roles of a node. A file that names none may be completed by the environment, and counts as both."""
    return frozenset(re.findall("broker|controller", server.value("process.roles")) or ("broker", "controller"))


def _is_buildable(reading: Reading, server: Part) -> bool:
    if server.value("remote.log.storage.system.enable") == "true":
        reading.cannot_build(server.where("remote.log.storage.system.enable"), "the lab cannot build tiered storage")
    if server.value("zookeeper.connect") and not server.value("process.roles"):
        words = "the lab cannot build Kafka with ZooKeeper, only with KRaft, which `lab assess --system kafka` shows"
        reading.cannot_build(server.where("zookeeper.connect"), words)
        _note_ensemble(reading, server.entries["zookeeper.connect"])
        return not reading.builds
    return True


def _note_ensemble(reading: Reading, addresses: Entry) -> None:
    """Count ZooKeeper's servers for the audit. In Kubernetes, one address may stand for all."""
    is_service = "," not in addresses.value and any(nodes.is_pod for nodes in reading.deployment.nodes)
    count = 0 if is_service or "$" in addresses.value else addresses.value.count(",") + 1
    reading.keep_for_audit(ZOOKEEPER_SERVERS, addresses._replace(value=str(count)))


def _voters(server: Part) -> int:
    text = next(filter(None, map(server.value, QUORUM_KEYS)), "")
    return len([voter for voter in text.split(",") if ":" in voter and "$" not in voter.partition("@")[0]])


def _set_nodes(reading: Reading, servers: Sequence[Part], brokers_of_topic: int) -> None:
    """Count the nodes. One file may stand for all nodes of its role, so the list of voters counts too."""
    both = [server for server in servers if len(_roles(server)) == 2]
    brokers = [server for server in servers if _roles(server) == {"broker"}]
    controllers = [server for server in servers if _roles(server) == {"controller"}]
    if both and (brokers or controllers):
        others = places_text(server.file.where() for server in (*brokers, *controllers))
        reading.refuse(
            both[0].where("process.roles"),
            f"the lab cannot build a cluster in which this node has both roles and others have one ({others}); if "
            "the files are alternatives, name a folder with those of one cluster",
        )
    counts = {_voters(server): server for server in servers if _voters(server)}
    if len(counts) > 1:
        told = ", ".join(f"{count} in {server.file.where()}" for count, server in counts.items())
        reading.refuse(str(reading.source), f"the files name different numbers of controllers ({told})")
    voters = max(counts, default=0)
    if any(_voters(server) and not server.value("controller.quorum.voters") for server in servers):
        reading.assumed.append("The controllers are fixed voters, also where the files let them find each other.")
    if both or not servers:
        count = max(voters, len(both)) if voters or len(both) > 1 else max(brokers_of_topic, USUAL_BROKERS)
        why = "as the files show" if voters or len(both) > 1 else NOT_TOLD
        count, why = reading.node_count(count, why, is_guess=not voters and len(both) < 2)
        reading.set_nodes(count, f"The cluster has {many(count, 'node')}, each with both roles, {why}.")
        if voters and len(both) > voters and any(server.value("controller.quorum.voters") for server in both):
            names = places_text(server.file.where() for server in both)
            reading.refuse(names, f"{len(both)} nodes are controllers, and their quorum has {many(voters, 'voter')}")
        return
    factors = (server.value(one.name) for server in servers for one in DECLARED if one.name.endswith("ion.factor"))
    needed = max([brokers_of_topic, *(int(factor) for factor in factors if re.fullmatch(r"\d{1,4}", factor))])
    count = len(brokers) if len(brokers) > 1 else max(needed, USUAL_BROKERS)
    why = "one for each file" if len(brokers) > 1 else NOT_TOLD
    count, why = reading.node_count(count, why, is_guess=len(brokers) < 2)
    deployed = reading.deployment.count(CONTROLLER)
    voters = deployed.value if deployed else max(voters, len(controllers)) or USUAL_BROKERS
    reading.set_nodes(count, f"The cluster has {many(voters, 'controller')} and {many(count, 'broker')}, {why}.")
    reading.tables["cluster"]["roles"] = {"controller": voters}


def _check_offsets_topic(reading: Reading) -> None:
    name, brokers = "offsets.topic.replication.factor", reading.tables["cluster"]["replicas"]
    factor = reading.value(name)
    if factor.isdecimal() and int(factor) > brokers:
        words = f"{name}={factor}: with {many(brokers, 'broker')} no consumer group can work; --replicas adds more"
        reading.refuse(reading.where(name), words)
