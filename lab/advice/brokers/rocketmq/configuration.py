"""Reads a user's RocketMQ files into a test plan on Apache's release, and into the list of nodes for `lab audit`."""

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from string import ascii_lowercase
from typing import Final

from checkers.text.formatting import joined, many
from lab.advice.brokers.rocketmq.deployment.broker_file import PLACEHOLDER, RELEVANT_KEYS, TRIMS_SINCE
from lab.advice.brokers.rocketmq.deployment.brokers import controller_addresses, looks_up_controllers
from lab.advice.brokers.rocketmq.deployment.cluster import Broker, DeployedCluster, release_numbers
from lab.advice.brokers.rocketmq.deployment.configuration_files import broker_files, nodes_of
from lab.advice.brokers.rocketmq.deployment.inventory import (
    cannot_judge,
    note_no_forecast,
    note_nodes,
    note_other_groups,
    note_unread,
)
from lab.advice.brokers.rocketmq.deployment.lab_clusters import (
    BROKERS_MAX,
    NAME_SERVERS_MAX,
    LabCluster,
    lab_clusters,
    unbuildable_groups,
)
from lab.advice.brokers.rocketmq.deployment.unread_files import is_document
from lab.advice.brokers.rocketmq.detection_patterns import SIGNS
from lab.advice.brokers.rocketmq.spring import read_clients
from lab.advice.brokers.rocketmq.vendor_keys import OF_NAME_SERVERS, OF_NEW_BROKERS
from lab.advice.config_parsing.candidate_files import candidates
from lab.advice.config_parsing.file_reading import Entry, Part, Reader, Reading, spread, without
from lab.advice.config_parsing.setting_rules import (
    ADDRESSES,
    NAMES,
    OTHER_HOSTS,
    PATHS,
    RUNS_CODE,
    SECURITY,
    Rules,
    matching,
)
from lab.advice.findings.unjudged_item import Relevance
from lab.errors import PlanError, SetupError
from lab.plan.plan import BROKER, CONTROLLER, CONTROLLERS, DLEDGER, MASTER_SLAVE, ROCKETMQ, ClusterTable, Plan
from lab.plan.settings.assignments import Layer, Origin, assignments_in
from lab.plan.settings.deployment import Fact
from lab.plan.settings.formats.text_files import Mark, Place, TextFile, places_text
from lab.plan.topology import NAMESRV
from lab.systems.rocketmq.apache.property_keys import keys_of
from lab.systems.rocketmq.apache.release import release_of
from lab.systems.rocketmq.migration import (
    NO_SHARED_STORE,
    OF_CONTROLLERS_SAMPLES,
    brokers_after_move,
    controllers_after_move,
)
from lab.systems.rocketmq.setting_values import roles_of
from nodes.config.keys_without_effect import OBSOLETE_KEYS
from nodes.config.properties import parse_properties
from nodes.config.rocketmq_keys import ROCKETMQ_TYPES, value_in_rocketmq

GROUPS_MAX: Final = 2
"""Groups do not depend on each other. A second one shows whether clients turn to it, and a third adds only JVMs, unless
its settings differ."""
MODE_KEYS: Final = "enable(DLegerCommitLog|ControllerMode)"
RULES: Final = Rules(
    replaced={
        ADDRESSES: r"brokerIP\d|.*(Addr|Address|Port|Peers)|fetch\w+AddrBy\w+",
        NAMES: r"broker(Name|ClusterName|Id)|dLeger(Group|SelfId)|preferredLeaderIds?|\w+TopicName|regionId"
        r"|controllerDLeger(Group|SelfId)|jRaft(GroupId|ServerId|InitConf)",
        PATHS: r"storePath\w+|\w+Path|abortFile|storeCheckpoint|rocketmqHome",
        SECURITY: r"aclEnable|(authentication|authorization|initAuth|innerClientAuth|migrateAuth|tls|useTLS)\w*",
        "The keys of the mode, which stays yours": f"{MODE_KEYS}|enableControllerInNamesrv",
    },
    left_out={
        RUNS_CODE: r"messageStorePlugIn|\w+(Provider|Strategy|ClassName)|filterServerNums",
        OTHER_HOSTS: r"metrics\w+",
    },
    matters=r"brokerRole|.*([fF]lush|[sS]ync|[sS]lave|[eE]lect|[hH]eartbeat|Replica|transientStore|NotActive).*"
    r"|ha[A-Z]\w+|storeType|fileReservedTime|duplicationEnable",
    unjudged="messageStorePlugIn",
    harmless=r"metrics\w+|totalReplicas|flush(IntervalCommitLog|CommitLogThoroughInterval)"
    r"|\w*(Selector|Semaphore|ThreadPool|ConsumeQueue|Warm|Schedule|schedule|Metric|History|Async(?!Learner))\w*"
    r"|transientStorePoolSize|haTransferBatchSize|waitTimeMills\w+|channelNotActiveInterval",
)
NAME_SERVER_KEYS: Final = re.compile(
    r"(?m)^\s*(enableControllerInNamesrv|controllerDLeger\w+|jRaft\w+|kvConfigPath|scanNotActiveBrokerInterval"
    r"|enableElectUncleanMaster|supportActingMaster)\s*[=:]"
)
_CURRENT_KEYS: Final = OF_NEW_BROKERS.union(ROCKETMQ_TYPES)
MODE_NAMES: Final = {MASTER_SLAVE: "master and slave", DLEDGER: "DLedger", CONTROLLER: "controller mode"}

type Members = Mapping[str, Sequence[tuple[Broker, Part]]]
"""The brokers of each group with their settings, the master first."""


def _recognized(files: Sequence[TextFile]) -> list[TextFile]:
    return [file for file in candidates(files) if any(broker_files(file)) and not is_document(file)]


def _read(reading: Reading) -> None:
    if reading.builds:
        _convert_utf_16(reading)
    cluster, broker_texts, final_files, misread_lines = nodes_of(reading)
    reading.inventory.misread_lines += misread_lines
    note_unread(reading, cluster)
    if not cluster.broker:
        return
    _take_version(reading, cluster)
    reading.files = [*dict.fromkeys((*reading.files, *broker_texts))]
    reading.used |= {file.place().name for file in broker_texts}
    parts = {
        id(broker): _part(reading, file, is_final=file in final_files)
        for broker, file in zip(cluster.broker, broker_texts, strict=True)
    }
    note_nodes(reading, cluster, [parts[id(broker)] for broker in cluster.broker if not broker.container])
    built = _built(reading, cluster)
    if built is None:
        _apply_stand_in(reading, [*parts.values()])
        read_clients(reading)
        return
    moved = _in_wanted_mode(reading, built)
    members = {name: [(one, parts[id(one)]) for one in cluster.groups[name]] for name in built.groups}
    sizes = dict(zip(built.groups, moved.sizes, strict=True))
    sizes = {name: reading.replicas or sizes[name] for name in _different_groups(reading, members)}
    _set_shape(reading, cluster, moved, sizes, is_moved=moved is not built)
    _apply_brokers(reading, members, sizes, built)
    _apply_name_servers(reading, moved)
    if moved is not built and moved.mode == CONTROLLER:
        _add_settings_of_samples(reading)
    if reading.topic not in cluster.groups:
        note_other_groups(reading, cluster, built, parts)
    read_clients(reading)


def _convert_utf_16(reading: Reading) -> None:
    for file in _recognized(reading.files):
        if file.mark is Mark.UTF_16:
            reading.assumed.append(
                f"The broker gets {file.where()} as UTF-8; as UTF-16, RocketMQ would ignore all of it."
            )
    reading.files = [replace(file, mark=Mark.NONE) if file.mark is Mark.UTF_16 else file for file in reading.files]


def _take_version(reading: Reading, cluster: DeployedCluster) -> None:
    """Take the version from the images of the brokers, if the deployment has not told it."""
    versions = sorted({".".join(map(str, broker.release)) for broker in cluster.broker if len(broker.release) == 3})
    if versions and not reading.has_version:
        reading.take_version(Fact(versions[0], Place("the image of the brokers", reading.source)), SIGNS.releases)


def _in_wanted_mode(reading: Reading, built: LabCluster) -> LabCluster:
    """Return the cluster with the brokers that it needs in the mode of --mode; itself if the files have that mode."""
    mode = reading.wanted_mode
    if mode in ("", built.mode):
        return built
    settings = "your masters' settings" if built.mode == MASTER_SLAVE else "your settings"
    move = (
        f"Your files have {MODE_NAMES[built.mode]}; the lab built a new cluster with {MODE_NAMES[mode]} and {settings}."
    )
    reading.conditions.append(f"{move} {NO_SHARED_STORE}" if DLEDGER in (mode, built.mode) else move)
    sizes = tuple(brokers_after_move(mode, size) for size in built.sizes)
    return replace(built, mode=mode, sizes=sizes)


def _add_settings_of_samples(reading: Reading) -> None:
    of_brokers = reading.tables.setdefault("broker", {})
    for key, value in OF_CONTROLLERS_SAMPLES.items():
        if key not in of_brokers:
            of_brokers[key] = value
            reading.value_origins["broker", key] = Origin(Layer.LAB)
            reading.assumed.append(f"The brokers get {key}={value}, as in Apache's sample files for controllers.")


def _built(reading: Reading, cluster: DeployedCluster) -> LabCluster | None:
    """Return the lab's cluster for the groups, or for the one that --topic names; None if it cannot build one of them.

    A run needs groups of one mode, and of one size unless they are masters with slaves. An audit takes those with the
    fewest brokers. The result has a size for each of its groups.
    """
    groups = {reading.topic: cluster.groups[reading.topic]} if reading.topic in cluster.groups else cluster.groups
    refused = unbuildable_groups(_of_groups(cluster, groups), ROCKETMQ)
    refused |= {
        name: "its settings are unknown" for name in groups if not all(one.settings_known for one in groups[name])
    }
    for name, reason in refused.items():
        files = places_text(broker.file or broker.address for broker in groups[name])
        reading.cannot_build(files, f"the group {name} is not built: {reason}")
        first = groups[name][0]
        note_no_forecast(
            reading, first, f"no test cluster can be built for {first.shown_group}: {reason}", Relevance.MINOR
        )
    if refused:
        return None
    shapes = {name: (first.members or 1 + len(others), first.mode) for name, (first, *others) in groups.items()}
    has_slaves = reading.wanted_mode in ("", MASTER_SLAVE) and all(mode == MASTER_SLAVE for _, mode in shapes.values())
    if len({*shapes.values()}) > 1 and not has_slaves:
        examples = {shape: name for name, shape in shapes.items()}
        told = ", ".join(f"{name}: {MODE_NAMES[mode]}, {many(size, 'node')}" for (size, mode), name in examples.items())
        reading.cannot_build(str(reading.source), f"the groups differ ({told}); --topic GROUP assesses one of them")
    smallest = [name for name, shape in shapes.items() if shape == min(shapes.values())]
    clusters, _ = lab_clusters(_of_groups(cluster, smallest), ROCKETMQ)
    names = tuple(shapes if reading.builds and has_slaves else smallest)
    return replace(clusters[0], groups=names, sizes=tuple(shapes[name][0] for name in names))


def _different_groups(reading: Reading, members: Members) -> list[str]:
    """Return the groups that the lab builds: the first of those that are equal in their size and in all settings that
    matter, and further ones up to `GROUPS_MAX`."""

    def vital_settings(part: Part) -> frozenset[tuple[str, str]]:
        names = (name for name in part.entries if RULES.is_vital(name, reading.declared))
        own = (name for name in names if not (matching(RULES.replaced, name) or reading.is_overruled(name)))
        return frozenset((name, part.value(name)) for name in own)

    kinds = {tuple(vital_settings(part) for _, part in members[name]): name for name in reversed([*members])}
    different = [*kinds.values()] if reading.builds else []
    others = [name for name in members if name not in different]
    built = {*different, *others[: max(0, GROUPS_MAX - len(different))]}
    if len(built) > GROUPS_MAX and sum(len(members[name]) for name in built) > BROKERS_MAX:
        words = f"{len(built)} groups differ in their settings, and the lab builds {BROKERS_MAX} brokers at most"
        reading.refuse(str(reading.source), f"{words}; --topic GROUP assesses one of them")
    return [name for name in members if name in built]


def _of_groups(cluster: DeployedCluster, names: Collection[str]) -> DeployedCluster:
    return DeployedCluster(
        name_server=cluster.name_server, broker=tuple(one for one in cluster.broker if one.group in names)
    )


def _apply_stand_in(reading: Reading, parts: Sequence[Part]) -> None:
    """Give the plan one broker with the settings that do not depend on the topology, so that an audit judges these."""
    reading.inventory.has_stand_in = True
    reading.tables["cluster"] |= {"groups": 1, "replicas": 1}
    rules = _rules(reading, "broker")
    reading.apply("broker", [reading.applicable(without(part, RELEVANT_KEYS), rules) for part in parts], rules)


def _name_server_count(reading: Reading, cluster: DeployedCluster, built: LabCluster) -> int:
    """Return the number of name servers. Manifests tell it; a script or a compose file may run on several hosts, so
    there the addresses that the brokers name count, too."""
    deployed = min(cluster.name_server_pods, NAME_SERVERS_MAX)
    are_pods = any(nodes.is_pod for nodes in reading.deployment.with_role(NAMESRV))
    return deployed if deployed and are_pods else max(deployed, built.name_servers)


def _set_shape(
    reading: Reading, cluster: DeployedCluster, built: LabCluster, sizes: Mapping[str, int], *, is_moved: bool
) -> None:
    """Give the plan its mode and its numbers of nodes. `sizes` has the groups that the lab builds."""
    is_whole = not reading.builds and reading.topic not in cluster.groups  # groups of another size take sends, too
    groups = min(len(cluster.groups), GROUPS_MAX) if is_whole else len(sizes)
    size = max(sizes.values())
    name_servers = _name_server_count(reading, cluster, built)
    brokers = [broker for name in built.groups for broker in cluster.groups[name]]
    if built.mode == CONTROLLER:
        addresses = {address for broker in brokers for address in controller_addresses(broker.settings)}
        named = CONTROLLERS if looks_up_controllers(brokers[0].settings) else len(addresses)
        of_files = cluster.controllers or named or built.name_servers
        name_servers = controllers_after_move(name_servers) if is_moved else of_files
        if name_servers % 2 == 0 and not reading.builds:
            reading.inventory.unbuilt.is_buildable = False
            reading.conditions.append(
                f"The {name_servers} controllers count as one fewer, which survive as many failures."
            )
            name_servers -= 1
        reading.assumed.append("The lab runs each controller in a name server, so there are as many of both.")
    reading.tables["cluster"] |= {"mode": built.mode, "groups": groups, "namesrvs": name_servers}
    counts = [*sizes.values()] if min(sizes.values()) < size else [size] * groups
    brokers_text = many(size, "broker")
    if min(counts) < size:
        reading.tables["cluster"]["sizes"] = counts
        brokers_text = f"{joined([*map(str, counts)], groups)} brokers"
    reading.roles = roles_of(counts, name_servers)
    renamed = [f"{own} is your {name}" for own, name in zip(_lab_groups(), sizes, strict=False) if own != name]
    if renamed and reading.builds and groups > 1:
        reading.conditions.append(f"In the lab, {joined(renamed, groups)}.")
    replication = "without a slave" if (built.mode, size) == (MASTER_SLAVE, 1) else MODE_NAMES[built.mode]
    reading.set_nodes(
        size,
        f"The cluster has {many(groups, 'group')} of {brokers_text} ({replication}) and "
        f"{many(name_servers, 'name server')}, each on a host of its own.",
    )
    has_others = len(cluster.groups) > min(groups, len(built.groups))
    if has_others and not (reading.replicas or is_moved or reading.topic in cluster.groups):
        reading.inventory.real_size = f"{many(name_servers, 'name server')}, {many(len(cluster.broker), 'broker')}"
    if len(built.groups) > groups:
        reading.conditions.append(
            f"The cluster is scaled down from {len(built.groups)} groups to {groups}, which replicate like the others."
        )
    if built.mode == MASTER_SLAVE and size > 1:
        reading.tables["cluster"]["promote_by"] = "restart"
        reading.rely_on(
            "An operator promotes a slave by starting it again with the settings of its master, and makes the former "
            "master a slave with the same log. The lab empties its store for that, which is safe only with a single "
            "log file."
        )
    if built.mode == CONTROLLER and size == 1:
        reading.assumed.append("A group has as many brokers as files; --replicas N sets the number.")
    reading.rely_on(
        "The topic has queues in every group. Producers send synchronously and count only SEND_OK as confirmed; "
        "consumers commit after they have handled a message."
    )


def _lab_groups() -> Iterator[str]:
    return (f"{BROKER}-{letter}" for letter in ascii_lowercase)


def _nodes_by_broker(members: Members, sizes: Mapping[str, int], *, only_masters: bool) -> dict[int, Sequence[str]]:
    """Return the lab's nodes that each broker stands for, by its `id`. With `only_masters`, those stand for their whole
    groups."""
    nodes: dict[int, Sequence[str]] = {}
    for group, (name, size) in zip(_lab_groups(), sizes.items(), strict=False):
        brokers = [broker for broker, _ in members[name] if broker.master or not only_masters]
        nodes |= zip(map(id, brokers), spread([f"{group}-{index}" for index in range(size)], len(brokers)), strict=True)
    return nodes


def _apply_brokers(reading: Reading, members: Members, sizes: Mapping[str, int], built: LabCluster) -> None:
    """Put what masters and slaves have in common into [broker], the rest into [master] and [slave], and that in which
    masters or slaves differ among themselves into [nodes]."""
    rules = _rules(reading, "broker")
    brokers = [member for of_group in members.values() for member in of_group]
    nodes = _nodes_by_broker(members, sizes, only_masters=built.mode == MASTER_SLAVE != reading.mode)
    parts = [(broker, reading.applicable(part, rules)) for broker, part in brokers]
    if (built.mode, reading.mode) != (MASTER_SLAVE, MASTER_SLAVE):
        if built.mode == MASTER_SLAVE:
            reading.used |= {part.file.name for _, part in parts}
            parts = [(broker, part) for broker, part in parts if broker.master]
        for _, part in parts:
            if "brokerRole" in part.entries:
                reading.leave_out("brokerRole", part.where("brokerRole"), "the group chooses its master itself")
        masters = [without(part, ("brokerRole",)) for _, part in parts]
        slaves = []
        reading.apply("broker", masters, rules, nodes=[nodes.get(id(broker), ()) for broker, _ in parts])
    else:
        masters = [part for broker, part in parts if broker.master]
        slaves = [without(part, ("brokerRole",)) for broker, part in parts if not broker.master]
        for table, own, is_master in (("master", masters, True), ("slave", slaves, False)):
            of_role = [nodes.get(id(broker), ()) for broker, _ in parts if bool(broker.master) is is_master]
            reading.apply(table, own, rules, nodes=of_role)
        _move_common_settings(reading, has_slaves=bool(slaves))
    of_members = ("brokerRole", "brokerId") if built.mode == reading.mode == DLEDGER else ()
    for key in of_members:  # a member has these until its first election
        reading.belongs(key, [part for _, part in brokers])
    for setting in reading.declared:
        # A slave needs an advised setting too, once it is promoted.
        if setting.deciding and not setting.role and setting.name not in of_members:
            reading.belongs(setting.name, masters if setting.name == "brokerRole" else [*masters, *slaves])
    reading.keep_vendors_defaults()


def _move_common_settings(reading: Reading, *, has_slaves: bool) -> None:
    """Move the values that masters and slaves share to [broker], with their place in the file of a master."""
    of_masters = reading.tables.get("master", {})
    of_slaves = reading.tables.get("slave", {})
    differing = [one.key for one in assignments_in(reading.tables) if one.node]
    for name, value in [*of_masters.items()]:
        if name not in ("brokerRole", *differing) and (not has_slaves or of_slaves.get(name) == value):
            reading.tables.setdefault("broker", {})[name] = of_masters.pop(name)
            reading.value_origins["broker", name] = reading.value_origins.pop(("master", name))
            of_slaves.pop(name, None)
            reading.value_origins.pop(("slave", name), None)


def _part(reading: Reading, file: TextFile, *, is_final: bool) -> Part:
    """Return the settings of a broker's file that are in force in RocketMQ, and note those that it cannot read. If the
    file ``is_final``, nothing replaces the placeholders of its relevant settings."""
    entries: dict[str, Entry] = {}
    text = "" if file.mark is Mark.UTF_16 else file.text
    for number, (key, value, line) in enumerate(parse_properties(text, inline_comments=False)):
        entry = Entry(key, value.strip(), file, line)
        if not _is_listed(key):  # the rules about nodes judge the others, also in a group without a forecast
            reading.ledger.enter([entry])
        if file.mark is Mark.UTF_8 and (number, line) == (0, 1) and key != "brokerClusterName":
            reading.leave_out(key, entry.where, "RocketMQ ignores a key behind a byte-order mark")
            continue
        is_filled_in = PLACEHOLDER.search(value.partition(" #")[0]) and not (is_final and key in RELEVANT_KEYS)
        if key in ROCKETMQ_TYPES and not is_filled_in:
            trims = not release_numbers(reading.version) or release_numbers(reading.version) >= TRIMS_SINCE
            in_force = value_in_rocketmq(key, value, trims=trims)
            if in_force is None or (ROCKETMQ_TYPES[key] is bool and in_force != value.lower()):
                taken = "takes the default" if in_force is None else "takes it for false"
                reading.leave_out(key, entry.where, f"RocketMQ cannot read the value with all behind it, and {taken}")
            if in_force is None:
                entries.pop(key, None)
                continue
            entry = entry._replace(value=in_force.strip())
        elif is_filled_in and re.fullmatch(f"{MODE_KEYS}|{RULES.matters}", key):
            if not reading.is_overruled(key):
                cannot_judge(reading, entry, f"{key}: its value is a placeholder that something fills in later")
            continue
        if key == "storeType" and entry.value != "default":
            cannot_judge(reading, entry, "the lab cannot build a store with RocksDB", Relevance.MINOR)
            continue
        entries[key] = entry
    return Part(file, entries)


def _apply_name_servers(reading: Reading, built: LabCluster) -> None:
    files = [file for file in candidates(reading.files) if NAME_SERVER_KEYS.search("\n".join(file.lines))]
    files = [file for file in files if file.name not in reading.used and not file.name.endswith((".yml", ".yaml"))]
    rules = _rules(reading, "controller" if built.mode == CONTROLLER else "namesrv")
    parts = []
    for file in files:
        try:
            settings = parse_properties(file.text, inline_comments=False)
        except ValueError as error:
            reading.refuse(file.name, str(error))
            continue
        part = Part(file, {key: Entry(key, value.strip(), file, line) for key, value, line in settings})
        if part.value("controllerType", "DLedger") != "DLedger":
            cannot_judge(
                reading, part.entries["controllerType"], "the lab cannot build controllers with jRaft", Relevance.MINOR
            )
        parts.append(reading.applicable(without(part, ("controllerType",)), rules))
    names = [f"{NAMESRV}-{number + 1}" for number in range(reading.tables["cluster"]["namesrvs"])]
    reading.apply("namesrv", parts, rules, nodes=spread(names, len(parts)))
    if built.mode == CONTROLLER:
        reading.belongs("enableElectUncleanMaster", parts)
        if not parts:
            reading.rely_on("No file of a controller was found, so they have RocketMQ's defaults.")


def _rules(reading: Reading, kind: str) -> Rules:
    """Return the rules for the keys of the release. Without it on this machine, those of brokers of all releases
    count."""
    try:
        keys = keys_of(release_of(Plan(cluster=ClusterTable(system=ROCKETMQ, version=reading.version))), kind)
    except SetupError, PlanError:
        unknown = "RocketMQ 5.5 ignores this key"
        if kind != "broker":
            return replace(RULES, is_listed=lambda name: _is_listed(name) or name in OF_NAME_SERVERS)
        return replace(RULES, is_known=_CURRENT_KEYS.__contains__, unknown=unknown, is_listed=_is_listed)
    unknown = f"RocketMQ {reading.version} has no such key, and ignores it"
    return replace(
        RULES, is_known=keys.__contains__, unknown=unknown, is_listed=lambda name: name in keys or _is_listed(name)
    )


def _is_listed(key: str) -> bool:
    """Return whether the broker of any release has a key."""
    return key in ROCKETMQ_TYPES or key in OF_NEW_BROKERS or key in OBSOLETE_KEYS


READER: Final = Reader(_recognized, _read, SIGNS)
