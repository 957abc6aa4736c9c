"""Reads the files of a user's RabbitMQ: rabbitmq.conf with its conf.d, and exported definitions."""

import re
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Final

from checkers.text.formatting import many
from lab.advice.brokers.rabbitmq.detection_patterns import SIGNS
from lab.advice.brokers.rabbitmq.exported_policies import has_mirroring_policy
from lab.advice.brokers.rabbitmq.queues import Definitions, apply_queue, definitions_of, is_definitions
from lab.advice.brokers.rabbitmq.scripted_policies import assumption, scripted_definitions
from lab.advice.brokers.rabbitmq.spring import read_clients
from lab.advice.brokers.rabbitmq.start_checks import line_problem
from lab.advice.brokers.rabbitmq.vendor_keys import FIRST_WORDS, OF_STORAGE
from lab.advice.config_parsing.candidate_files import candidates
from lab.advice.config_parsing.file_reading import Entry, Part, Reader, Reading
from lab.advice.config_parsing.inventory import NodeValue, node_values
from lab.advice.config_parsing.libraries import Side
from lab.advice.config_parsing.refused_lines import without_refused
from lab.advice.config_parsing.setting_rules import ADDRESSES, LOGGING, NAMES, PATHS, SECURITY, Rules
from lab.errors import SetupError
from lab.plan.settings.deployment import Fact
from lab.plan.settings.formats.text_files import TextFile
from lab.systems.interface.versions import release_for
from lab.systems.rabbitmq.conf_schema import is_in_schema, schema_keys
from lab.systems.rabbitmq.mirrors import HA_MODE
from lab.systems.servers import server_folder

USUAL_NODES: Final = 3
CONF_MARK: Final = re.compile(
    r"(?m)^[ \t]*(loopback_users\S*|listeners\.(tcp|ssl)\S*|cluster_(formation\.\S+|partition_handling)|default_(vhost"
    r"|user|pass|queue_type)|(management\.)?load_definitions|vm_memory_high_watermark\.\S+|disk_free_limit\.\S+"
    r"|net_ticktime|consumer_timeout|(quorum|classic)_queue\.\S+)[ \t]*="
)
STORE_VARIABLE: Final = re.compile(r"""\s*(?:export\s+)?((?:RABBITMQ_)?MNESIA_(?:BASE|DIR))=["']?([^\s"']+)""")
ERLANG_MARK: Final = re.compile(r"\{\s*(rabbit|ra)\s*,\s*\[")
ERLANG_SETTINGS: Final = re.compile(
    r"\{\s*(cluster_partition_handling|cluster_nodes|net_ticktime|ra|quorum_\w+|classic_queue_\w+|msg_store_\w+"
    r"|queue_index_\w+|consumer_timeout|default_queue_type)\s*,"
)
"""What bears on durability or failover in a file of Erlang terms."""
APPLIED: Final = re.compile(
    r"net_ticktime|cluster_(partition_handling|keepalive_interval)|heartbeat|consumer_timeout|handshake_timeout"
    r"|(raft|quorum_queue|classic_queue|vm_memory_high_watermark|tcp_listen_options)\..+|queue_\w+|msg_store_\w+"
    r"|mnesia_table_loading_\w+|vm_memory_\w+|(channel|connection|frame|initial_frame)_max|max_message_size"
    r"|background_gc_\w+|channel_operation_timeout|delegate_count|credit_flow_\w+|mirroring_sync_\w+"
)
_STORAGE: Final = r"(raft|quorum_queue|classic_queue)\..+"
RULES: Final = Rules(
    replaced={
        ADDRESSES: r"(listeners|num_acceptors|distribution|cluster_formation)\..+|proxy_protocol|reverse_dns_lookups",
        NAMES: r"cluster_name|default_vhost|(cluster|node)_tags\..+",
        PATHS: r"(management\.)?load_definitions|definitions\..+|raft\.(wal_)?data_dir",
        SECURITY: r"(ssl|auth|anonymous_login|credential|password|loopback_users|default_(user|pass|permissions)).*",
        LOGGING: r"log\..+|collect_statistics.*|hipe_compile|sysmon_handler\..+",
    },
    left_out={
        "the lab enables no plugins": r"(?!.*load_def)"
        r"(management|prometheus|mqtt|stomp|stream|web|amqp1_0|trust_store)[._].+",
        "the lab's disks are small, so they keep RabbitMQ's limit of 50 MB; disk-full fills one at once, and does not "
        "show how early your limit blocks producers": r"disk_free_limit\..+",
        "it is meant for the memory of your machines": r"total_memory_available_override_value",
    },
    matters=_STORAGE,
    audited=r"disk_free_limit\.(absolute|relative)",
    ignores_unknown=False,
    harmless=r"(management|prometheus|web|trust_store)[._].+|total_memory_available_override_value"
    r"|queue_(leader|master)_locator|quorum_queue\.property_equivalence\..+",
    is_listed=lambda name: name in OF_STORAGE if re.fullmatch(_STORAGE, name) else name.split(".")[0] in FIRST_WORDS,
    refuses_unlisted=True,
)


def _is_conf(file: TextFile) -> bool:
    name = file.path.name.lower()
    if name.endswith((".json", ".yml", ".yaml", ".properties")) or name == "rabbitmq-env.conf":
        return False
    is_named = re.fullmatch(r"rabbitmq.*\.conf(\.example)?", name) is not None
    return (is_named or CONF_MARK.search("\n".join(file.lines)) is not None) and not ERLANG_MARK.search(file.text)


def _is_erlang(file: TextFile) -> bool:
    is_advanced = file.path.name == "advanced.config" and "{kernel" in file.text.replace(" ", "")
    return is_advanced or (file.name.endswith((".config", ".conf")) and ERLANG_MARK.search(file.text) is not None)


def _recognized(files: Sequence[TextFile]) -> list[TextFile]:
    own = candidates(files)
    return [file for file in own if _is_conf(file) or _is_erlang(file) or is_definitions(file)]


def _read(reading: Reading) -> None:
    files = candidates(reading.files)
    definitions = _definitions(reading, [*filter(is_definitions, files)])
    _take_version(reading, definitions)
    for file in filter(_is_erlang, files):
        _note_erlang_terms(reading, file)
    nodes = [without_refused(reading, node, line_problem) for node in _nodes(reading, files)]
    _set_nodes(reading, nodes, has_mirrors=_has_only_mirrors(definitions, files))
    unknown = f"the lab does not apply this setting to RabbitMQ {reading.version}"
    rules = replace(RULES, is_known=_known_by(reading.version), unknown=unknown)
    parts = []
    for node in nodes:
        if node.value("cluster_partition_handling") == "pause_if_all_down":
            where = node.where("cluster_partition_handling")
            reading.cannot_interpret(where, "the lab cannot build pause_if_all_down")
        for name, entry in node.entries.items():
            if name.startswith("default_policies."):
                reading.cannot_interpret(entry.where, "the lab does not read default policies; export the definitions")
        others = {name: entry for name, entry in node.entries.items() if name != "default_queue_type"}  # of queues
        reading.ledger.enter(others.values())
        parts.append(reading.applicable(Part(node.file, others), rules))
    reading.apply("broker", parts, rules, nodes=reading.nodes_of(parts))
    reading.belongs("cluster_partition_handling", nodes)
    _note_nodes(reading, nodes)
    read_clients(reading, files)
    apply_queue(reading, definitions, nodes)
    has_producer = any(Side.PRODUCER in use.sides for use in reading.inventory.libraries) and not reading.builds
    if not reading.settings.is_given("client.confirms") and not has_producer:
        reading.assumed.append("Most libraries use no confirms unless told to: --set client.confirms=false tries that.")
        reading.conditions.append(
            "This holds only if your producers wait for publisher confirms, which your files do not show."
        )


def _definitions(reading: Reading, files: Sequence[TextFile]) -> Definitions:
    """Read the definitions. Unless they list policies, a script beside them may set one that mirrors queues."""
    scripted = scripted_definitions(reading.files, files)
    reading.conditions += map(assumption, scripted)
    return definitions_of(reading, [*files, *scripted])


def _take_version(reading: Reading, definitions: Definitions) -> None:
    """Take the version that exported the definitions, unless an image or a dump has told it."""
    exported = definitions.version
    if exported is not None and re.fullmatch(r"\d{1,2}\.\d{1,2}\.\d{1,3}", exported.value):
        reading.take_version(Fact(exported.value, exported.file.place(exported.line)), SIGNS.releases)
    if not reading.has_version and (has_mirroring_policy(definitions.objects) or reading.is_overruled(HA_MODE)):
        reading.version = reading.tables["cluster"]["version"] = release_for("3", SIGNS.releases)
        reading.assumed.append(f"The version is {reading.version}, the last with ha-mode; --version names another.")


def _note_nodes(reading: Reading, nodes: Sequence[Part]) -> None:
    """Note the stores and the names of the nodes for the audit. Only rabbitmq-env.conf can move the whole store."""
    inventory = reading.inventory
    inventory.stores += [*node_values(nodes, "raft.data_dir"), *node_values(nodes, "raft.wal_data_dir")]
    for file in (file for file in reading.files if file.path.name == "rabbitmq-env.conf"):
        for number, line in enumerate(file.lines, 1):
            if found := STORE_VARIABLE.match(line):
                inventory.stores.append(NodeValue(found[1], found[2], file.place(number)))
    keys = dict.fromkeys(key for node in nodes for key in node.entries if ".classic_config.nodes." in key)
    inventory.addresses["broker"] = [name for key in keys for name in node_values(nodes, key)]


def _note_erlang_terms(reading: Reading, file: TextFile) -> None:
    reading.used.add(file.name)
    terms = " ".join(word for line in file.lines for word in line.partition("%")[0].split())
    reading.drop("Erlang terms", Entry("", terms, file, 0), "the lab reads the format of rabbitmq.conf only")
    for number, line in enumerate(file.lines, 1):
        for key in ERLANG_SETTINGS.findall(line.partition("%")[0]):
            words = f"{key} bears on the result, and the lab reads no Erlang terms; write it as in rabbitmq.conf"
            reading.cannot_interpret(file.where(number), words)


def _nodes(reading: Reading, files: Sequence[TextFile]) -> list[Part]:
    """Return the settings of each node. The files of a folder conf.d complete those beside it, in their order."""
    marked = [file for file in files if _is_conf(file)]
    folders = {file.path.parent for file in marked} | {file.path.parent / "conf.d" for file in marked}
    fragments = [
        file
        for file in files
        if file.path.parent in folders
        and file.name.endswith(".conf")
        and (file.path.parent.name == "conf.d" or re.match(r"\d+-", file.path.name))
    ]
    whole = [file for file in marked if file not in fragments]
    groups = [
        [file, *(one for one in fragments if one.path.parent in (file.path.parent, file.path.parent / "conf.d"))]
        for file in whole
    ]
    alone = [file for file in fragments if not any(file in group for group in groups)]
    parents = dict.fromkeys(file.path.parent for file in alone)
    groups += [[file for file in alone if file.path.parent == parent] for parent in parents]
    return [Part(group[0], {key: one for file in group for key, one in _entries(reading, file)}) for group in groups]


def _entries(reading: Reading, file: TextFile) -> list[tuple[str, Entry]]:
    reading.used.add(file.name)
    entries = []
    for number, line in enumerate(file.lines, 1):
        if found := re.fullmatch(r"([^\s=#]+)\s*=\s*(?:'([^']*)'.*|([^#]*).*)", line.strip()):
            entries.append((found[1], Entry(found[1], (found[2] or found[3] or "").strip(), file, number)))
        elif line.strip() and not line.lstrip().startswith("#"):
            reading.refuse(file.where(number), "this line is not of the form key = value")
    return entries


def _has_only_mirrors(definitions: Definitions, files: Sequence[TextFile]) -> bool:
    """Mirrors suggest a cluster. Beside quorum queues their policy may be a leftover, and a guess promises too much."""
    return has_mirroring_policy(definitions.objects) and not any("quorum" in file.text for file in files)


def _set_nodes(reading: Reading, nodes: Sequence[Part], *, has_mirrors: bool) -> None:
    prefix = "cluster_formation."
    peers = (one for node in nodes for key, one in node.entries.items() if f"{prefix}classic_config.nodes" in key)
    listed = {name.strip("[]' ") for one in peers for name in one.value.split(",")}
    is_clustered = any(key.startswith("cluster_") and key != "cluster_name" for node in nodes for key in node.entries)
    hints = [node.value(f"{prefix}target_cluster_size_hint") for node in nodes]
    has_peers = any(key.startswith(prefix) for node in nodes for key in node.entries)
    told = max([len(listed), *(int(hint) for hint in hints if re.fullmatch(r"\d{1,4}", hint))])
    if told > 1 or len(nodes) > 1:
        count = max(told, len(nodes))
        why = "as the files show"
    elif (is_clustered or has_mirrors) and not told:
        count = USUAL_NODES
        why = "since the files are those of a cluster and do not tell its size"
    else:
        count = 1
        why = "since no file names other nodes"
    count, why = reading.node_count(count, why, is_guess=told <= 1 and len(nodes) <= 1, is_hinted=has_peers)
    if count == 1 and not (told or reading.replicas or reading.deployment.count()):
        reading.conditions.append(
            "Your files do not tell the size of the cluster, so one node is assumed (`--replicas`)."
        )
    reading.set_nodes(count, f"The cluster has {many(count, 'node')}, {why}.")


def _known_by(version: str) -> Callable[[str], bool]:
    """Return whether a setting is one that the lab applies, and that the schema of this version has, if it is here."""
    try:
        keys = schema_keys(server_folder("rabbitmq", version) / "lib")
    except SetupError:
        keys = []
    return lambda name: bool(APPLIED.fullmatch(name)) and (not keys or is_in_schema(name, keys))


READER: Final = Reader(_recognized, _read, SIGNS, lambda file: not is_definitions(file))
