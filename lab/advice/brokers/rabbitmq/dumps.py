"""Turns the output of rabbitmqctl's environment, cluster_status, status and report into a rabbitmq.conf to audit.

It also notes what the output tells about the running cluster.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from lab.advice.brokers.rabbitmq.dump_commands import DEFINITIONS, ENVIRONMENT, QUEUE_MEMBERS, STATUS
from lab.advice.brokers.rabbitmq.queue_members import MEMBERS as LISTED_MEMBERS
from lab.advice.brokers.rabbitmq.queues import is_definitions
from lab.advice.config_parsing.candidate_files import may_be_configuration
from lab.advice.config_parsing.dump_reading import ONLY_RELEVANT, Dump, Values, unwrap_dumps, without_minor_defaults
from lab.advice.config_parsing.unwrapping import BeyondLab, Lack, SourceFiles, Unwrapped
from lab.advice.formats.command_output import JsonDocument, Output
from lab.advice.formats.erlang_terms import Term, term_at
from lab.plan.settings.deployment import Fact, NodeSet, Outage
from lab.plan.settings.formats.text_files import Place, places_text
from lab.systems.rabbitmq.settings import DECLARED, DEFAULT_GROUP_SIZE, DEFAULT_QUEUE_VERSION, PARTITION_HANDLING

_SAME_NAME: Final = (
    PARTITION_HANDLING, "consumer_timeout", "default_queue_type", "heartbeat", "cluster_keepalive_interval",
    "max_message_size", "mnesia_table_loading_retry_timeout", "mnesia_table_loading_retry_limit",
    "queue_index_embed_msgs_below", "vm_memory_high_watermark", "disk_free_limit",
)  # fmt: skip
_OF_RAFT: Final = ("segment_max_entries", "wal_max_size_bytes", "wal_max_entries", "wal_max_batch_size", "data_dir")
_OF_RECONCILIATION: Final = ("enabled", "auto_remove", "interval", "trigger_interval", "target_group_size")
NAMES_IN_FILE: Final[Mapping[tuple[str, str], str]] = {
    ("kernel", "net_ticktime"): "net_ticktime",
    ("rabbit", "quorum_cluster_size"): DEFAULT_GROUP_SIZE,
    ("rabbit", "classic_queue_default_version"): DEFAULT_QUEUE_VERSION,
    ("rabbit", "quorum_compute_checksums"): "quorum_queue.compute_checksums",
    ("aten", "poll_interval"): "raft.adaptive_failure_detector.poll_interval",
    **{("rabbit", key): key for key in _SAME_NAME},
    **{("ra", key): f"raft.{key}" for key in _OF_RAFT},
    **{
        (
            "rabbit",
            f"quorum_membership_reconciliation_{key}",
        ): f"quorum_queue.continuous_membership_reconciliation.{key}"
        for key in _OF_RECONCILIATION
    },
}
"""The key of rabbitmq.conf for each application and key of the environment that the lab applies or audits."""
IS_PARTITIONED: Final = "the nodes report a network partition"
DEFAULT_FREE_BYTES: Final = "50000000"
SYNC_METHOD: Final = ("ra", "wal_sync_method")  # rabbitmq.conf has no key for it

BANNER: Final = re.compile(r"(?:Application environment|Cluster status|Status) of node '?[\w-]+@")
TERMS: Final = re.compile(r"(?m)^[ \t]*+(?=\[\s*+\{[a-z]\w*+\s*+,)")
ENVIRONMENT_MARK: Final = re.compile(r"\{rabbit\s*,\s*\[")
JSON_MARK: Final = re.compile(r'"(?:running_nodes"\s*:\s*\[|cluster_partition_handling"\s*[:,]|net_ticktime"\s*:\s*\d)')
EXPORT_MARK: Final = re.compile(r'(?m)^\{\s*"(?:rabbit(?:mq)?_version|vhosts|users|permissions|bindings|queues)"\s*:')
MEMBERS: Final = re.compile(r"(?:Disk|RAM|Running) Nodes[ \t]*\n((?:\s*+[^\s@]++@[^\s:]++[ \t]*+(?:\n|$))+)")
MEMBERS_AS_TERMS: Final = re.compile(r"\{(?:disc|ram|running_nodes),\s*\[([^\[\]]*@[^\[\]]*)\]")
QUEUE_MEMBERS_MARK: Final = re.compile(r'"members"\s*:\s*\[\s*"rabbit[\w-]*@')
PARTITIONED: Final = re.compile(r"Node \S+ cannot communicate with |\{partitions,\s*\[\s*\{")
NODE_NAME: Final = re.compile(r"(?<![\w.-])[\w.-]++@[\w.-]+")
VERSION: Final = re.compile(
    r'(?:: RabbitMQ |RabbitMQ version: |"rabbitmq_version"\s*:\s*"|\{rabbit,"RabbitMQ","'
    r'|rabbitmq_version(?:,| =>)\s*<*")'
    r"(\d{1,2}\.\d{1,2}\.\d{1,3})"
)

Environment = dict[tuple[str, str], Fact[list[str]]]
"""The words of each value, by application and key."""


def unwrap(source: SourceFiles) -> list[Unwrapped]:
    """Return the RabbitMQ clusters of which the files have a dump."""
    return unwrap_dumps(source, _is_own, _read)


def _is_own(output: Output) -> bool:
    text = output.text
    if (
        (" of node " in text and BANNER.search(text))
        or (" Nodes" in text and MEMBERS.search(text))
        or "{running_nodes," in text
        or ('"members"' in text and QUEUE_MEMBERS_MARK.search(text))
    ):
        return True
    is_export = '"queues"' in text and EXPORT_MARK.search(text)
    has_banner = re.match(r"\s*+[^{/#]", text)
    if is_export and (has_banner or not may_be_configuration(output.file)):
        return True
    if ENVIRONMENT_MARK.search(text) and TERMS.search(text):  # the terms of advanced.config end with a full stop
        return not re.search(r"(?m)\]\s*+\.[ \t]*(%.*)?$", text) and (
            "{stdlib," in text or not output.file.name.endswith((".config", ".conf"))
        )
    return (
        any(key in text for key in ('"running_nodes"', '"kernel"', '"uptime"')) and JSON_MARK.search(text) is not None
    )


def _lists_queues(document: JsonDocument) -> bool:
    rows = document.value if isinstance(document.value, list) else []
    return any(isinstance(row, dict) and LISTED_MEMBERS in row for row in rows)


def _read(dump: Dump) -> None:
    listings: list[tuple[Output, JsonDocument]] = []
    for output in dump.outputs:
        try:
            _read_text(dump, output)
            for document in output.json_documents():
                _read_json(dump, output, document)
                listings += [(output, document)] if _lists_queues(document) else []
        except ValueError as error:
            dump.refuse(output.file.place(), str(error), STATUS if '_nodes"' in output.text else ENVIRONMENT)
    definitions = dump.beside(is_definitions)
    dump.topics += definitions
    dump.sources |= {file.name for file in definitions}
    if dump.servers:
        dump.left_out.append(ONLY_RELEVANT)
    else:
        dump.lacks_servers(ENVIRONMENT, stops=not dump.topics)
    if not dump.nodes:
        dump.lacks(Lack.NODES, STATUS)
    elif not dump.versions:
        dump.lacks(Lack.VERSION, STATUS._replace(shows="the version"))
    if not dump.topics:
        dump.lacks(Lack.TOPICS, DEFINITIONS)
    else:
        _add_members(dump, listings)


def _add_members(dump: Dump, listings: Sequence[tuple[Output, JsonDocument]]) -> None:
    """Add the listed queues to the definitions, as objects of a kind of their own."""
    if not listings and any('"quorum"' in file.text for file in dump.topics):
        dump.lacks(Lack.DETAIL, QUEUE_MEMBERS)
    for output, document in listings:
        place = output.place(document.start)
        head = f'{{"vhosts": [], "{LISTED_MEMBERS}":'
        dump.add_topics("members.json", [(head, place), *output.lines(document.start, document.end), ("}", place)])


def _read_text(dump: Dump, output: Output) -> None:
    dump.versions += [Fact(found[1], output.place(found.start())) for found in VERSION.finditer(output.text)]
    if lists := [*MEMBERS.finditer(output.text), *MEMBERS_AS_TERMS.finditer(output.text)]:
        names = {name for found in lists for name in NODE_NAME.findall(found[1])}
        _count_nodes(dump, names, output.place(lists[0].start()))
        for running in (found for found in lists if found[0].startswith(("Running", "{running"))):
            _note_stopped(dump, names - {*NODE_NAME.findall(running[1])}, output.place(running.start()))
    if partition := PARTITIONED.search(output.text):
        dump.outages.append(Outage(IS_PARTITIONED, output.place(partition.start())))
    end = 0
    while start := TERMS.search(output.text, end):
        term, end = term_at(output.text, start.end())
        if "rabbit" in term.pairs():
            _add_node(dump, dict(_environment_in(output, term)), output.place(term.position))


def _environment_in(output: Output, term: Term) -> Iterator[tuple[tuple[str, str], Fact[list[str]]]]:
    for application, settings in term.pairs().items():
        for key, value in settings.pairs().items():
            yield (application, key), Fact([one.text for one in value.items or [value]], output.place(value.position))


def _read_json(dump: Dump, output: Output, document: JsonDocument) -> None:
    value = document.value
    place = output.place(document.start)
    if isinstance(value, list):  # /api/nodes of the management plugin
        nodes = [node for node in value if isinstance(node, dict) and "running" in node]
        _count_nodes(dump, {str(node.get("name")) for node in nodes}, place)
        _note_stopped(dump, {str(node.get("name")) for node in nodes if node["running"] is False}, place)
        dump.outages += [Outage(IS_PARTITIONED, place) for node in nodes if node.get("partitions")]
    elif "running_nodes" in value:
        lists = [value.get(key) for key in ("disk_nodes", "ram_nodes", "running_nodes")]
        disk, ram, running = ({*map(str, names)} if isinstance(names, list) else set() for names in lists)
        _count_nodes(dump, disk | ram | running, output.member_place(document, "disk_nodes"))
        _note_stopped(dump, (disk | ram) - running, output.member_place(document, "running_nodes"))
        if value.get("partitions"):
            dump.outages.append(Outage(IS_PARTITIONED, output.member_place(document, "partitions")))
    elif isinstance(value.get("rabbit"), dict):
        environment = {
            (application, key): Fact(_words(value[application][key]), output.member_place(document, key))
            for application, key in (*NAMES_IN_FILE, SYNC_METHOD)
            if isinstance(value.get(application), dict) and key in value[application]
        }
        _add_node(dump, environment, place)
    elif isinstance(value.get("queues"), list):
        dump.add_topics("definitions.json", output.lines(document.start, document.end))


def _words(value: Any) -> list[str]:
    """Return a value of the environment in JSON, where a tuple is a list or an object, and a string may be a list of
    characters."""
    if isinstance(value, dict):
        return [word for key, item in value.items() for word in (key, *_words(item))]
    if not isinstance(value, list):
        return [str(value).lower() if isinstance(value, bool) else str(value)]
    if all(isinstance(item, int) and 0 < item < 0xD800 for item in value):
        return ["".join(map(chr, value))]
    return [word for item in value for word in _words(item)]


def _count_nodes(dump: Dump, names: set[str], place: Place) -> None:
    if names:
        dump.identify("list of nodes", names, place)
        dump.nodes = [NodeSet("nodes", count=Fact(len(names), place))]


def _note_stopped(dump: Dump, names: set[str], place: Place) -> None:
    if names:
        dump.outages.append(Outage(f"not all nodes are running ({places_text(sorted(names))})", place))


def _add_node(dump: Dump, environment: Environment, place: Place) -> None:
    if (method := environment.get(SYNC_METHOD)) and method.value == ["none"]:
        words = "the lab cannot build quorum queues that never sync (wal_sync_method)"
        dump.mistakes.append(BeyondLab(f"{method.place}: {words}"))
    values: Values = {}
    for key, name in NAMES_IN_FILE.items():
        if (found := environment.get(key)) is None or not found.value or found.value[0] in ("", "undefined"):
            continue
        text = found.value[0]
        if name == "vm_memory_high_watermark":
            name = f"{name}.{'absolute' if text == 'absolute' else 'relative'}"
            text = found.value[-1]
        elif name == "disk_free_limit":
            name = f"{name}.{'relative' if text == 'mem_relative' else 'absolute'}"
            text = found.value[-1]
            if text == DEFAULT_FREE_BYTES:
                continue
        elif name == "default_queue_type":
            text = str(DECLARED[name].meaning(text))
        values[name] = Fact(text, found.place)
    dump.add_server("rabbitmq.conf", place, without_minor_defaults(values, DECLARED), " = ")
