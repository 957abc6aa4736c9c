"""Reads the server.properties of Kafka's brokers and controllers: how many there are, and their settings."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Final

from checkers.text.formatting import many
from lab.advice.brokers.kafka.configuration.addresses import address_mistakes
from lab.advice.brokers.kafka.configuration.ensemble import read_mode
from lab.advice.brokers.kafka.configuration.ids import (
    controllers_without_vote,
    note_ids_without_number,
    repeated_node_ids,
)
from lab.advice.brokers.kafka.configuration.kinds import known_by, properties_of
from lab.advice.brokers.kafka.configuration.nodes import (
    CONNECT,
    QUORUM_KEYS,
    roles_of,
    set_nodes,
    uses_zookeeper,
    voter_count,
)
from lab.advice.brokers.kafka.start_checks import line_problem
from lab.advice.brokers.kafka.vendor_keys import NUMBERS, OF_BROKERS
from lab.advice.config_parsing.file_reading import Entry, Part, Reading, without
from lab.advice.config_parsing.inventory import NodeValue, node_values
from lab.advice.config_parsing.mentions import LOOPBACK
from lab.advice.config_parsing.refused_lines import without_refused
from lab.advice.config_parsing.setting_rules import ADDRESSES, NAMES, OTHER_HOSTS, PATHS, RUNS_CODE, SECURITY, Rules
from lab.advice.config_parsing.too_few_nodes import judge_with_fewer_replicas
from lab.plan.settings.formats.text_files import TextFile, unwrapped_file
from lab.plan.settings.resolved import Resolved
from lab.systems.kafka.modes import NOT_IN_KRAFT
from lab.systems.kafka.settings import (
    BROKER,
    COMBINED,
    CONTROLLER,
    DECLARED,
    ELIGIBLE_REPLICAS,
    FACTOR,
    FEATURES,
    MIN_IN_SYNC,
    ZOOKEEPER,
    has_eligible_replicas,
)

TIERED: Final = "remote.log.storage.system.enable"
DEFAULT_STORE: Final = "/tmp/kafka-logs"
EXAMPLES: Final = ("server.properties", "broker.properties", "controller.properties", "reconfig-server.properties")
AN_EXAMPLE: Final = "it is taken for an example that Kafka ships"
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
        OTHER_HOSTS: r"confluent\..*(url|servers)|(remote\.log|rsm|rlmm)\..*",
        "the lab places the replicas itself, each on another host": r"broker\.rack",
        "Kafka reads the level of a feature from no file, and --set gives it": "|".join(FEATURES),
    },
    matters=r"(?!share\.|transaction\.)"
    r".*(replica|insync|isr|unclean|flush|session|heartbeat|quorum|retention|cleanup|rebalance|shutdown).*",
    defaults={"controlled.shutdown.enable": "true", "log.retention.check.interval.ms": "300000"},  # of undeclared ones
    harmless=rf"broker\.rack|.*\.reporters|confluent\..*|zookeeper\..*|{'|'.join(FEATURES)}|{NOT_IN_KRAFT}"
    r"|offsets\.retention\..*|.*\.(quota\.window\..*|check\.interval\.ms|checkpoint\.interval\.ms|buffer\.bytes)"
    r"|replica\.fetch\.((response\.)?max|min)\.bytes|num\.replica\..*|group\.(share|streams)\..*|log\.cleaner\..*"
    r"|group\.initial\.rebalance\.delay\.ms|metadata\.max\.retention\..*|max\.incremental\.fetch\..*",
    is_listed=OF_BROKERS.__contains__,
    numbers=NUMBERS,
)


def read_servers(reading: Reading, files: Sequence[TextFile], brokers_of_topic: int) -> None:
    """Put the nodes and their settings into the plan. ``brokers_of_topic`` is
    how many brokers the description of the topic shows."""
    servers = _without_examples(reading, [properties_of(reading, file) for file in files])
    servers = [without_refused(reading, server, line_problem) for server in servers]
    for server in (server for server in servers if server.value(TIERED) == "true"):
        reading.cannot_build(server.where(TIERED), "the lab cannot build tiered storage")
    if not files:
        reading.rely_on("No file of a server was found, so the servers have Kafka's defaults.")
        for file in reading.files:
            if file.name.endswith((".yml", ".yaml")) and re.search(r"KAFKA_(CFG_)?(NODE|BROKER)_ID", file.text):
                reading.cannot_interpret(
                    file.name, "this file configures the servers; name it alone to assess its containers"
                )
    read_mode(reading, servers)
    is_migrated = CONTROLLER in reading.tables["cluster"].get("roles", {})
    set_nodes(reading, servers, brokers_of_topic)
    rules = _rules(reading, is_migrated=is_migrated)
    voters_first = sorted(servers, key=lambda server: CONTROLLER not in roles_of(server))  # as the lab's nodes are
    brokers = [reading.applicable(server, rules) for server in voters_first if "broker" in roles_of(server)]
    nodes = reading.nodes_of(brokers)
    controllers = [reading.applicable(server, rules) for server in servers if "broker" not in roles_of(server)]
    voters = controllers
    if reading.mode == ZOOKEEPER or is_migrated:
        reading.apply("broker", brokers, rules, nodes=nodes)
        voters = brokers
    elif reading.value(COMBINED):
        voters = [reading.applicable(server, rules) for server in servers if CONTROLLER in roles_of(server)]
        _apply_mixed(reading, brokers, controllers, voters or brokers, rules)
    elif controllers:
        reading.apply("broker", brokers, rules, BROKER, nodes)
        reading.apply("broker", controllers, rules, CONTROLLER, reading.nodes_of(controllers, CONTROLLER))
    elif reading.settings.context.roles.get(CONTROLLER):
        _apply_without_controllers(reading, brokers, rules)
    else:
        reading.apply("broker", brokers, rules, nodes=nodes)
    _apply_stored_settings(reading)
    reading.keep_vendors_defaults()
    _locate(reading, {BROKER: brokers, CONTROLLER: voters})
    if (reading.settings.context.roles.get(CONTROLLER) or reading.value(COMBINED)) and not voters:
        reading.conditions.append(_assumed_controllers(reading.settings))
    _note_features(reading)
    _note_nodes(reading, servers)
    reading.inventory.unbuilt.mistakes += repeated_node_ids(reading, servers)
    reading.inventory.unbuilt.mistakes += controllers_without_vote(reading, servers)
    reading.inventory.unbuilt.mistakes += address_mistakes(reading, servers)
    note_ids_without_number(reading, servers)
    _check_offsets_topic(reading)
    if len(racks := {server.value("broker.rack") for server in servers if "broker" in roles_of(server)} - {""}) > 1:
        reading.conditions.append(
            f"Your files put the brokers into {len(racks)} racks or zones (`broker.rack`), so all brokers lose power "
            "at once only if these do."
        )


def _rules(reading: Reading, *, is_migrated: bool) -> Rules:
    """Return the rules for the version and the mode. ``is_migrated`` says that files with ZooKeeper run with KRaft."""
    replaced = dict(RULES.replaced)
    left_out = dict(RULES.left_out)
    if reading.mode == ZOOKEEPER:
        replaced[ADDRESSES] += r"|zookeeper\.connect"
        replaced[SECURITY] += r"|zookeeper\.(ssl\..*|set\.acl|clientCnxnSocket)"
        left_out["the lab does not migrate a running cluster"] = r"zookeeper\.metadata\.migration\..*"
    else:
        left_out["it has no effect with KRaft"] = NOT_IN_KRAFT if is_migrated else r"zookeeper\..*"
    is_known = known_by(reading.version, "broker")
    unknown = f"Kafka {reading.version} has no such setting"
    return replace(RULES, replaced=replaced, left_out=left_out, is_known=is_known, unknown=unknown)


def _apply_mixed(
    reading: Reading, brokers: Sequence[Part], controllers: Sequence[Part], voters: Sequence[Part], rules: Rules
) -> None:
    """Take each setting from the files of the nodes that act on it. The `controllers` are no brokers."""
    nodes = [*reading.nodes_of(brokers), *reading.nodes_of(controllers, CONTROLLER)]
    nodes_by_file = dict(zip((part.file for part in (*brokers, *controllers)), nodes, strict=True))
    of_both = {MIN_IN_SYNC, FACTOR}
    of_voters = {one.name for one in DECLARED if one.role == CONTROLLER} - of_both
    of_brokers = {name for part in brokers for name in part.entries} - of_both - of_voters
    for parts, names in ((brokers, of_brokers), (voters, of_voters), ([*brokers, *controllers], of_both)):
        own = [without(part, part.entries.keys() - names) for part in parts]
        reading.apply("broker", own, rules, nodes=[nodes_by_file[part.file] for part in parts])


def _apply_without_controllers(reading: Reading, brokers: Sequence[Part], rules: Rules) -> None:
    """Give the controllers, whose file is missing, the settings of the brokers. min.insync.replicas is the exception:
    with it, the lab would promise copies that the real cluster may not wait for."""
    nodes = reading.nodes_of(brokers)
    reading.apply("broker", [without(part, [MIN_IN_SYNC]) for part in brokers], rules, nodes=nodes)
    only_minimum = [without(part, part.entries.keys() - {MIN_IN_SYNC}) for part in brokers]
    reading.apply("broker", only_minimum, rules, BROKER, nodes)


def _apply_stored_settings(reading: Reading) -> None:
    """Give all roles what a dump shows of the cluster's metadata, which overrules their files."""
    for name, stored in reading.deployment.stored_settings:
        if reading.is_overruled(name) or (name in FEATURES and reading.settings.version < (4, 0)):
            continue
        for table, key in DECLARED.replaced_slots(reading.tables, name):
            del reading.tables[table][key]
        reading.take("broker", name, Entry(name, stored.value, unwrapped_file(name, stored.place, ()), 0))


def _assumed_controllers(values: Resolved) -> str:
    names = [one.name for one in DECLARED if one.deciding and CONTROLLER in (one.role, values.deciding_role(one.name))]
    assumed = ", ".join(f"`{name}={values[name]}`" for name in names)
    return (
        f"No file of a controller was given, so these values are assumed: {assumed}. The controllers decide them "
        "unless a topic has its own, and a change belongs in their files. Add one of these files."
    )


def _locate(reading: Reading, files: Mapping[str, Sequence[Part]]) -> None:
    """Let advice name only the files of the role that decides a setting."""
    values = reading.settings
    for setting in DECLARED:
        if setting.role and setting.role != ZOOKEEPER:
            reading.origins.pop(setting.name, None)
            reading.inventory.holders.pop(setting.name, None)
            parts = files[values.deciding_role(setting.name) or BROKER]
            if values.get(COMBINED) and setting.role != BROKER:  # nodes of both kinds may act on it
                parts = [*files[CONTROLLER], *files[BROKER]]
            reading.belongs(setting.name, parts)


def _note_nodes(reading: Reading, servers: Sequence[Part]) -> None:
    """Note the stores, racks and addresses of the servers for the audit."""
    inventory = reading.inventory
    brokers = [server for server in servers if BROKER in roles_of(server)]
    with_logs = [server for server in servers if server in brokers or not server.value("metadata.log.dir")]
    folders = node_values(with_logs, "log.dirs", "log.dir", default=DEFAULT_STORE)
    inventory.stores += _items([*folders, *node_values(servers, "metadata.log.dir")])
    inventory.zones += node_values(brokers, "broker.rack")
    for broker in brokers:
        for rack in node_values([broker], "broker.rack"):
            inventory.zones_by_node[broker.value("node.id") or broker.value("broker.id")] = rack.value
    has_racks = any(nodes.names_racks for nodes in reading.deployment.nodes)
    inventory.spreads_replicas = bool(inventory.zones) or has_racks
    voters = [one._replace(value=one.value.rpartition("@")[2]) for one in _items(node_values(servers, *QUORUM_KEYS))]
    if any(CONTROLLER in roles_of(server) and not uses_zookeeper(server) for server in brokers):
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
        reading.rely_on(
            f"The cluster has the features of a new one: {', '.join(levels)}. An upgraded cluster may lack them; "
            "`kafka-features.sh describe` shows your levels, and --set gives them to the lab."
        )
    if not reading.builds and has_eligible_replicas(values) and not values.is_given(ELIGIBLE_REPLICAS):
        reading.conditions.append(
            "Eligible leader replicas are on, as in a new cluster. An upgraded one may lack them, and then loses "
            f"messages if a leader returns empty: --set {ELIGIBLE_REPLICAS}=0."
        )


def _has_remote_voters(server: Part) -> bool:
    addresses = "".join(map(server.value, (CONNECT, *QUORUM_KEYS)))
    return bool(addresses) and not re.search(LOOPBACK, addresses)


def _without_example_of_zookeeper(reading: Reading, servers: Sequence[Part]) -> Sequence[Part]:
    """Leave out the config/server.properties of Kafka 3.x if other files show a cluster on other hosts."""
    if not any(map(_has_remote_voters, servers)):
        return servers
    own = []
    for server in servers:
        is_unedited = (server.value(CONNECT), server.value("log.dirs")) == ("localhost:2181", DEFAULT_STORE)
        if is_unedited and server.file.origin is None and server.file.path.name in EXAMPLES:
            reading.skip_file(server, AN_EXAMPLE)
        else:
            own.append(server)
    return own


def _without_examples(reading: Reading, servers: Sequence[Part]) -> Sequence[Part]:
    """Leave out the examples that come with Kafka, where they stand beside the files of a cluster or each other."""
    servers = _without_example_of_zookeeper(reading, servers)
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
    elif all(len(roles_of(server)) == 1 for server in own):  # the example of a controller may be the one in use
        own += [one for one in examples if len(roles_of(one)) == 1 and roles_of(one) not in map(roles_of, own)]
        own = [server for server in own if voter_count(server) in (0, voter_count(own[0])) or server not in examples]
    elif all(voter_count(server) == 1 for server in own):
        return servers
    for server in servers:
        if server not in own:
            reading.skip_file(server, AN_EXAMPLE)
    return own


def _check_offsets_topic(reading: Reading) -> None:
    name = "offsets.topic.replication.factor"
    brokers = reading.tables["cluster"]["replicas"]
    factor = reading.value(name)
    needs_more = factor.isdecimal() and int(factor) > brokers
    if needs_more and not judge_with_fewer_replicas(reading, name, also_in_compose=True):
        words = f"{name}={factor}: with {many(brokers, 'broker')} no consumer group can work; --replicas adds more"
        reading.refuse(reading.where(name), words)
