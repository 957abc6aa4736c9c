"""Reads the files of a user's NATS cluster: those of its servers with their includes, and streams and consumers as
JSON."""

import contextlib
import functools
import json
import posixpath
import re
from collections.abc import Hashable, Iterator, Sequence
from dataclasses import replace
from typing import Any, Final

from checkers.text.formatting import many
from lab.advice.brokers.nats.admission import LOGIN_ENTRY, admission_mistakes, note_missing_names
from lab.advice.brokers.nats.detection_patterns import SIGNS
from lab.advice.brokers.nats.replica_states import outages_of
from lab.advice.brokers.nats.start_checks import DURATIONS, line_problem, quoting_problem
from lab.advice.brokers.nats.subjects import Coverage, Missed, coverage_of, subjects_for_programs
from lab.advice.brokers.nats.vendor_keys import AT_TOP, OF_CLUSTER, OF_CONFIGS, OF_JETSTREAM
from lab.advice.config_parsing.candidate_files import candidates, may_be_json
from lab.advice.config_parsing.file_reading import NOT_TOLD, Entry, Part, Reader, Reading, without
from lab.advice.config_parsing.includes import included_file
from lab.advice.config_parsing.inventory import Description, Guess, RefusedLine, TopicId, node_values, signature
from lab.advice.config_parsing.ledger import Effect, members_named
from lab.advice.config_parsing.refused_lines import note_refused
from lab.advice.config_parsing.setting_rules import ADDRESSES, LOGGING, NAMES, OTHER_HOSTS, PATHS, SECURITY, Rules
from lab.advice.config_parsing.too_few_nodes import judge_with_fewer_replicas
from lab.advice.config_parsing.unwrapping import BeyondLab
from lab.advice.formats.json_files import JsonObject, json_of, objects_in
from lab.advice.grouping import grouped
from lab.plan.settings.formats.nats_conf import Block, Parser
from lab.plan.settings.formats.text_files import TextFile, places_text
from lab.systems.nats.settings import CONSUMER_COUNT, CONSUMER_FIELDS, DECLARED, FILTER_GAP, JETSTREAM_SETTINGS
from lab.systems.nats.units import bare_number, size_in_bytes

USUAL_NODES: Final = 3
STORE_KEYS: Final = ("jetstream.store_dir", "jetstream.storedir", "jetstream.store", "store_dir", "storedir")
DEFAULT_STORE: Final = "/tmp/nats/jetstream"
SERVER_MARK: Final = re.compile(
    r"""(?is)\n[ \t{]*+"?(?:jetstream"?(?:\s*[:={]|[ \t]+(?:enable|true))|cluster"?\s*[:=]?\s*\{.{0,2000}?\broutes\b"""
    r"""|(?:server_name|http_port|max_payload)"?[ \t]*[:=]|(?:leafnodes|gateway)"?\s*[:=]?\s*\{)"""
)
OPTION: Final = re.compile(r"(?<![\w-])--?(js|jetstream)\b")
STREAM_MARK: Final = re.compile(
    r'"(?:num_replicas|max_msgs|duplicate_window|ack_policy|durable_name)"\s*:|"subjects"\s*:\s*\['
)
CONSUMER_MARK: Final = re.compile(r'"(?:ack_policy|durable_name|deliver_policy)"\s*:')
SWITCHES: Final = ("jetstream.enable", "jetstream.enabled")  # they mean the same as the key jetstream
ZONE_TAG: Final = re.compile(r"\b(?:az|zone):\S+")
SIZES: Final = re.compile(r"(jetstream\.)?max_\w+")
SERVER_KEYS: Final = re.compile(
    r"sync_interval|max_(memory_store|file_store|payload|pending|connections|control_line|subscriptions)"
    r"|max_outstanding_catchup"
    r"|(cluster\.)?(ping_interval|ping_max|write_deadline)|lame_duck_(duration|grace_period)|no_fast_producer_stall"
    r"|jetstream\.(max_buffered_(msgs|size)|request_queue_limit|strict|meta_compact(_size)?"
    r"|limits\.(max_ack_pending|max_ha_assets|max_request_batch|duplicate_window))"
    r"|cluster\.(pool_size|connect_retries|connect_backoff|compression(\.mode)?)"
)


def _is_listed(name: str) -> bool:
    """Return whether the server has a key. Of nested blocks other than cluster and jetstream, only the name counts."""
    first, _, rest = name.partition(".")
    if rest and (of_block := {"cluster": OF_CLUSTER, "jetstream": OF_JETSTREAM}.get(first)):
        return rest.partition(".")[0] in of_block
    return first in AT_TOP or name in DECLARED or name in JETSTREAM_SETTINGS


SERVER: Final = Rules(
    replaced={
        ADDRESSES: r"(cluster\.)?(listen|host|net|port|routes|(client_|cluster_|no_)?advertise)"
        r"|(https?|monitor)(_\w+)?",
        NAMES: r"server_name|cluster\.name|jetstream\.domain",
        PATHS: r"(jetstream\.)?store(_?dir)?|ports_file_dir",
        SECURITY: r"(cluster\.)?(tls|authorization|permissions)|operators?|resolver\w*|system(_account)?|no_auth_user"
        r"|trusted\w*|ocsp\w*|no_sys_acc",
        LOGGING: r"debug|trace\w*|log\w*|(remote_)?syslog|pid_?file|prof_\w+|max_traced_msg_len",
    },
    left_out={
        OTHER_HOSTS: r"gateway|leaf(nodes)?",
        "the lab's clients use one account without limits": r"(cluster\.)?accounts|mappings",
        "the lab's clients speak NATS' own protocol": r"websocket|ws|mqtt",
        "the lab does not encrypt the store": r"jetstream\.(key|prev_\w+|cipher|tpm)",
        "the lab places the replicas itself, each on another host": r"server_tags|jetstream\.unique_tag",
    },
    matters=r"max_(memory|file)_store|cluster\.(ping_\w+|write_deadline)",
    is_known=lambda name: SERVER_KEYS.fullmatch(name) is not None,
    unknown="the lab does not know this key of NATS",
    ignores_unknown=False,
    harmless=r"server_tags|jetstream\.(unique_tag|key|prev_\w+|cipher|tpm)|websocket|ws|mqtt",
    is_listed=_is_listed,
    refuses_unlisted=True,
)
STREAM_KEYS: Final = re.compile(
    r"num_replicas|storage|retention|discard(_new_per_subject)?|duplicate_window|compression|persist_mode"
    r"|max_(consumers|msgs|bytes|age|msgs_per_subject|msg_size)|deny_(delete|purge)|subject_delete_marker_ttl"
    r"|allow_(rollup_hdrs|direct|msg_ttl|atomic|msg_schedules)"
)
STREAM: Final = Rules(
    replaced={NAMES: r"name|subjects|description|metadata|template_owner"},
    left_out={
        "the lab's stream gets messages from its producers only, and passes none on": r"sources|republish"
        r"|subject_transform|mirror_direct",
        "the lab places the replicas itself, each on another host": r"placement",
    },
    prefix="topic.",
    is_known=lambda name: STREAM_KEYS.fullmatch(name) is not None,
    unknown="the lab does not apply this key of a stream",
    is_listed=OF_CONFIGS.__contains__,
    ignores_unknown=False,
    harmless=r"mirror_direct|consumer_limits|first_seq|duplicate_window|max_(consumers|msg_size)|deny_(delete|purge)"
    r"|subject_delete_marker_ttl|allow_(direct|atomic|batched|msg_schedules)",
)
UNBUILT_STREAMS: Final = {
    "mirror": "a mirror, which takes no messages from producers",
    "sealed": "a sealed stream, which takes no messages",
    "no_ack": "a stream with no_ack, which acknowledges nothing",
    "allow_msg_counter": "a stream of counters",
}
WITH_KEYWORDS: Final = re.compile(r"storage|retention|discard|compression|persist_mode|(ack|deliver|replay)_policy")
KEYWORDS: Final = {
    "storage": ("file", "memory"),
    "retention": ("limits", "interest", "workqueue"),
    "discard": ("old", "new"),
}
CONSUMER: Final = Rules(
    replaced={NAMES: r"name|durable_name|description|metadata|filter_subjects?"},
    prefix="client.",
    is_known=lambda name: name in CONSUMER_FIELDS,
    unknown="the lab's consumer is a durable pull consumer without this key",
    is_listed=OF_CONFIGS.__contains__,
    audited=r"inactive_threshold|num_replicas|mem_storage",
    unjudged=r"opt_start_(seq|time)|headers_only",
    ignores_unknown=False,
    harmless=r"replay_policy|max_(waiting|batch|expires|bytes)|sample_freq|rate_limit_bps|flow_control|idle_heartbeat"
    r"|deliver_(subject|group)|pause_until|priority_\w+",
)
OF_INFO: Final = members_named(
    "type config created state domain cluster mirror sources alternates ts stream_name name delivered ack_floor "
    "num_ack_pending num_redelivered num_waiting num_pending push_bound paused pause_remaining priority_groups action "
    "pedantic did_create direct_consumer_detail consumer_detail stream_raft_group consumer_raft_groups"
)
"""The members beside `config` in the server's answers, and in requests."""
OF_LISTING: Final = members_named("type total offset limit missing offline streams consumers")
OPAQUE: Final = re.compile("|".join([*SERVER.replaced.values(), *SERVER.left_out.values()]))
"""The blocks that are not applied as a whole. Their keys may be names of users, and are not shown."""


def _is_server(file: TextFile) -> bool:
    is_other = file.name.lower().endswith((".yml", ".yaml", ".properties", ".ini"))
    if is_other or (file.name.lower().endswith(".json") and '"jetstream"' not in file.text):
        return False
    return SERVER_MARK.search("\n".join(["", *file.lines])) is not None and not _is_stream(file)


def _is_stream(file: TextFile) -> bool:
    return may_be_json(file) and STREAM_MARK.search(file.text) is not None


def _recognized(files: Sequence[TextFile]) -> list[TextFile]:
    return [file for file in candidates(files) if _is_server(file) or _is_stream(file)]


def _read(reading: Reading) -> None:
    streams, consumers = _streams_and_consumers(reading)
    servers = _servers(reading)
    has_option = streams or any(OPTION.search(file.text) for file in reading.files if "-j" in file.text)
    for server in servers:
        reading.ledger.enter(entry for name, entry in server.entries.items() if name != "jetstream")
        switch = server.value("jetstream").lower()
        if switch in ("false", "off", "no", "disable", "disabled") or not (switch or has_option):
            hint = "; `lab assess --system nats` shows JetStream"
            hint += "" if switch else "; if an option enables it, add the JSON of a stream"
            reading.refuse(server.where("jetstream"), f"JetStream is off, and Core NATS stores no message{hint}")
        elif not switch:
            reading.rely_on("An option of the command line enables JetStream where a file does not.")
    _set_nodes(reading, servers)
    parts = [reading.applicable(without(server, ("jetstream",)), SERVER) for server in servers]
    reading.apply("broker", parts, SERVER, nodes=reading.nodes_of(parts))
    reading.belongs("sync_interval", servers, spelled="jetstream.sync_interval")
    _note_nodes(reading, servers)
    note_missing_names(reading, servers)
    reading.inventory.unbuilt.mistakes += admission_mistakes(reading, servers)
    _read_streams(reading, streams, consumers)


# --- servers


def _servers(reading: Reading) -> list[Part]:
    """Return the settings of each file that no other one includes."""
    files = candidates(reading.files)
    including = [file for file in files if file.name.endswith(".conf") and re.search(r"(?im)^\s*include\s", file.text)]
    parsed = {file: _parsed(reading, file) for file in files if _is_server(file) or file in including}
    included = {other for file, (_, others, _, _) in parsed.items() for other in others if other != file}
    servers = []
    for file, (part, others, problems, refused) in parsed.items():
        if (file not in included or parsed.keys() <= included) and any(map(_is_server, others)):
            reading.used |= {other.name for other in others}
            reading.mistakes += problems
            for line in refused:
                note_refused(reading, line)
            servers.append(part)
    return servers


def _parsed(reading: Reading, file: TextFile) -> tuple[Part, list[TextFile], list[str], list[RefusedLine]]:
    """Return the settings of a server's file, that file with all that it includes, their mistakes, and the lines with
    which the server does not start."""
    by_path = {file.path.name: file}
    refused = list[RefusedLine]()
    lacking = list[str]()  # included files that are not here

    def text_of(path: str) -> str | None:
        if (found := by_path.get(path) or included_file(reading, file, posixpath.normpath(path))) is None:
            lacking.append(path)
            return None
        by_path[path] = found
        return "\n".join(found.lines)

    def entries(block: Block, prefix: str) -> Iterator[tuple[str, Entry]]:
        for key, value in block.items():
            path, line = block.places[key]
            name = _name(prefix + key)
            is_setting = SERVER_KEYS.fullmatch(name) or OPAQUE.fullmatch(name) or name in ("jetstream", "cluster")
            if key in parser.variables and not is_setting:
                continue
            if name in DECLARED or name in ("jetstream", "cluster"):
                _name_other_spellings(reading, block, prefix, Entry(prefix + key, "", by_path[path], line))
            is_variable = not prefix and key in parser.variables
            problem = quoting_problem(reading, name, value) or line_problem(reading, prefix, key, _text(name, value))
            if problem and not is_variable:
                refused.append(RefusedLine(by_path[path].place(line), problem))
                continue
            if DURATIONS.fullmatch(name) and (seconds := bare_number(value)) and not value.isdecimal():
                where = by_path[path].where(line)
                reading.conditions.append(f"Without quotes, NATS reads {name} ({where}) as {seconds:,} seconds.")
            if not isinstance(value, Block) or OPAQUE.fullmatch(name) or not (value or _is_listed(name)):
                yield name, Entry(prefix + key, _text(name, value), by_path[path], line)
                continue
            if name == "jetstream":
                yield name, Entry(key, "enabled", by_path[path], line)
            yield from entries(value, f"{name}.")

    parser = Parser(text_of, {})
    part = Part(file, dict(entries(parser.file(file.path.name), "")))
    problems = [f"{by_path[path].where(line)}: {words}" for path, line, words in parser.problems]
    problems = [BeyondLab(problem) for problem in problems] if lacking else problems
    return part, [*by_path.values()], problems, refused


def _name_other_spellings(reading: Reading, block: Block, prefix: str, entry: Entry) -> None:
    """Name a setting or a block to which two spellings of its key give different values. The server applies both, in
    an order that changes from start to start."""
    is_block = isinstance(block[entry.key.removeprefix(prefix)], Block)
    spellings = (value for key, value in block.as_written.items() if _name(prefix + key.lower()) == _name(entry.key))
    values = sorted({str(value) for value in spellings if isinstance(value, Block) == is_block})
    if len(values) > 1:
        why = "another spelling of this key has another value, and the server takes either"
        reading.name_unjudged(entry.key, entry._replace(value=" ".join(values)), why, Effect.UNKNOWN)


def _name(key: str) -> str:
    return "jetstream" if key in SWITCHES else DECLARED.name_of(key)


def _text(name: str, value: Any) -> str:
    """Return a value as text, a size in bytes, a duration with its unit, and a list with blanks between its items."""
    if name == LOGIN_ENTRY and isinstance(value, Block):
        user = value.get("user") or value.get("username")
        password = value.get("password") or value.get("pass")
        return f"{user}:{password}" if user and password else ""
    if DURATIONS.fullmatch(name) and (seconds := bare_number(value)) is not None:
        return f"{seconds}s"
    text = " ".join(map(str, value)) if isinstance(value, list) else str(value)
    if SIZES.fullmatch(name):
        with contextlib.suppress(ValueError):
            return str(size_in_bytes(value if isinstance(value, str) else text))
    return text.lower() if text.lower() in ("true", "false", "always") else text


def _note_nodes(reading: Reading, servers: Sequence[Part]) -> None:
    """Note the stores, addresses and zones of the servers for the audit. A zone is a tag such as az:1."""
    inventory = reading.inventory
    inventory.stores += node_values(servers, *STORE_KEYS, default=DEFAULT_STORE)
    unique_tags = node_values(servers, "jetstream.unique_tag")
    inventory.spreads_replicas = any(tag.value.startswith(("az", "zone")) for tag in unique_tags)
    inventory.addresses["broker"] = [
        routes._replace(value=route.rpartition("@")[2].rpartition("//")[2])
        for routes in node_values(servers, "cluster.routes")
        for route in routes.value.split()
    ]
    for server in servers:
        for tags in node_values([server], "server_tags"):
            if zone := ZONE_TAG.search(tags.value):
                inventory.zones.append(tags._replace(value=zone[0]))
                inventory.zones_by_node[server.value("server_name")] = zone[0]


def _set_nodes(reading: Reading, servers: Sequence[Part]) -> None:
    """Count the servers. A file may stand for all of them, and its routes may or may not name itself."""
    clustered = [server for server in servers if any(name.startswith("cluster.") for name in server.entries)]
    names = {server.value("cluster.name") for server in clustered if "$" not in server.value("cluster.name")} - {""}
    if len(names) > 1 or (len(servers) > 1 and len(clustered) < len(servers)):
        files = places_text(server.file.where() for server in servers)
        reading.refuse(files, "these servers are not one cluster, and the lab builds one: name a folder with its files")
    routes = {
        route.rpartition("@")[2].rpartition("//")[2]
        for server in servers
        for route in re.sub(r"\$\{[^}]*\}", "", server.value("cluster.routes")).split()
    }
    if servers and not clustered:
        count = 1
        why = "since the file has no block cluster"
    elif len(clustered) > 1:
        count = max(len(clustered), len(routes))
        why = "as the files and their routes show"
    elif len(routes) > 1:
        names_itself = any(route.startswith(f"{clustered[0].value('server_name')}:") for route in routes)
        count = len(routes) if names_itself else len(routes) | 1
        why = "as the routes suggest"
    else:
        count = USUAL_NODES
        why = NOT_TOLD
    count, why = reading.node_count(count, why, is_guess=len(clustered) < 2, is_hinted=why != NOT_TOLD)
    if servers and not clustered and count > 1 and reading.replicas is None:
        words = f"the {count} servers have no block cluster, so each stands alone; --replicas 1 assesses one of them"
        reading.refuse(servers[0].file.where(), words)
    reading.set_nodes(count, f"The cluster has {many(count, 'server')}, {why}.")


# --- streams and consumers


def _streams_and_consumers(reading: Reading) -> tuple[list[Part], list[tuple[str, Part]]]:
    """Return the streams, and the consumers with the names of their streams. A file has the configuration of one, a
    list of them, or what `nats stream info --json` and `nats consumer info --json` print."""
    streams = []
    consumers = []
    for file in filter(_is_stream, candidates(reading.files)):
        reading.used.add(file.name)
        try:
            value = json_of(file)
        except ValueError as error:
            if CONSUMER_MARK.search(file.text) and not reading.builds:
                reading.cannot_read_client(file, str(error))
            else:
                reading.refuse(file.where(), str(error))
            continue
        is_listing = isinstance(value, JsonObject) and {"streams", "consumers"} & value.keys() and "config" not in value
        items = [*objects_in(value.get("streams")), *objects_in(value.get("consumers"))] if is_listing else value
        if is_listing:
            reading.ledger.enter_json(file, value, OF_LISTING)
        for item in objects_in(items):
            (config,) = objects_in(item.get("config"))[:1] or [item]
            if config is not item:
                reading.ledger.enter_json(file, item, OF_INFO)
            if config.keys() & {"ack_policy", "durable_name", "deliver_policy"}:
                consumers.append((str(item.get("stream_name", "")), _consumer_members(reading, file, config)))
            elif config.keys() & {"subjects", "num_replicas", "storage", "retention", "mirror"}:
                streams.append(_with_consumer_count(_members(reading, file, config), item))
                _note_outages(reading, file, config, item)
            else:
                reading.refuse(
                    file.where(), "it has JSON that is neither the configuration of a stream nor of a consumer"
                )
    return streams, consumers


def _members(reading: Reading, file: TextFile, config: JsonObject) -> Part:
    """Return the settings of a stream or a consumer, without the members that are named as not judged."""
    part = config.part(file)
    for key, value in config.items():
        entry = part.entries.get(key, Entry(key, json.dumps(value), file, config.lines[key]))
        if problem := _member_problem(key, value, config):
            reading.name_unjudged(key, entry, problem, Effect.UNKNOWN)
            part.entries.pop(key, None)
        elif key not in part.entries and key not in OF_CONFIGS:
            reading.ledger.enter([entry])
    if discard := part.entries.get("discard"):  # the only keyword that the server takes in any case
        part.entries["discard"] = discard._replace(value=discard.value.lower())
    return part


def _member_problem(key: str, value: object, config: JsonObject) -> str:
    """Return why the server refuses a member, or reads it otherwise than the lab; empty if it does neither."""
    if key not in OF_CONFIGS:
        return f"NATS may take it for {key.lower()}" if key.lower() in OF_CONFIGS else ""
    if not WITH_KEYWORDS.fullmatch(key):
        is_quoted = isinstance(value, str) and re.fullmatch(r"-?\d+", value) and key.startswith(("num_", "max_"))
        return "NATS takes no number in quotes" if is_quoted else ""
    if key == "persist_mode" and value == "async" and config.get("storage") == "memory":
        return "NATS takes async only with file storage"
    is_cased = isinstance(value, str) and value != value.lower() and key not in ("discard", *KEYWORDS)
    return "NATS takes only its keywords, in lower case" if value is None or is_cased else ""


def _consumer_members(reading: Reading, file: TextFile, config: JsonObject) -> Part:
    """Return a consumer with the server's default, none, if its JSON names no policy. The lab's own has explicit."""
    consumer = _members(reading, file, config)
    if "ack_policy" not in config:
        consumer.entries["ack_policy"] = Entry("ack_policy", "none", file, 0)
    return consumer


def _note_outages(reading: Reading, file: TextFile, config: JsonObject, info: JsonObject) -> None:
    """Note the replicas that are away in the output of `nats stream info`, which the stream's leader has answered."""
    for group in objects_in(info.get("cluster")):
        known = reading.deployment.outages
        name = str(config.get("name"))
        leader = str(group.get("leader") or "")
        place = file.place(info.lines["cluster"])
        outages = outages_of(group, leader, config.get("num_replicas"), place, name)
        added = [outage for outage in outages if all(outage.problem != other.problem for other in known)]
        reading.deployment = replace(reading.deployment, outages=(*known, *added))


def _with_consumer_count(stream: Part, info: JsonObject) -> Part:
    """Return a stream with an entry for the number of its consumers, if it keeps messages only for these."""
    for state in objects_in(info.get("state")) if stream.value("retention") == "interest" else ():
        if isinstance(count := state.get(CONSUMER_COUNT), int):
            stream.entries[CONSUMER_COUNT] = Entry(CONSUMER_COUNT, str(count), stream.file, state.lines[CONSUMER_COUNT])
    return stream


def _note_missed_subjects(
    stream: Part, consumers: Sequence[Description], unassigned: Sequence[Description]
) -> Coverage:
    """Give an interest stream an entry for what the filters of its consumers miss, unless it has further consumers."""
    count = stream.value(CONSUMER_COUNT, "0")
    if count != "0":
        del stream.entries[CONSUMER_COUNT]
    has_further = count.isdecimal() and int(count) > len(consumers) + len(unassigned)
    if stream.value("retention") != "interest" or has_further:
        return Coverage()
    coverage = coverage_of(stream, [known.part for known in consumers], [known.part for known in unassigned])
    if coverage.missed is not Missed.NOTHING:
        key, value = (CONSUMER_COUNT, "0") if coverage.missed is Missed.SUBJECT else (FILTER_GAP, "true")
        stream.entries[key] = stream.entries["subjects"]._replace(key=key, value=value)
    return coverage


def _read_streams(reading: Reading, streams: Sequence[Part], consumers: Sequence[tuple[str, Part]]) -> None:
    """Apply the chosen stream with its first consumer, and list each stream with each of its consumers."""
    by_name = grouped(streams, lambda stream: stream.value("name", stream.file.path.stem))
    consumers_of: dict[str, list[Description]] = {"": []}
    for stream_name, consumer in consumers:
        consumers_of.setdefault(stream_name, []).append(_consumer_description(reading, consumer))
    parts: dict[TopicId | None, tuple[list[Part], list[Part]]] = {
        None: ([], [known.part for known in consumers_of[""]])
    }
    topics: dict[TopicId, Hashable] = {}
    descriptions: dict[TopicId, Description] = {}
    for name, files in by_name.items():
        coverages = [_note_missed_subjects(part, consumers_of.get(name, ()), consumers_of[""]) for part in files]
        of_stream = tuple(signature(part, _may_decide) for part in files)
        main = max(files, key=lambda part: bool(part.file.deleted_by))
        parts[TopicId(name)] = (files, [])
        descriptions[TopicId(name)] = Description(
            (name,) if "name" in main.entries else (),
            main,
            needs_consumer=main.value("retention") == "interest",
            filters=frozenset(text for coverage in coverages for text in coverage.filters),
        )
        readers = [*consumers_of.get(name, ()), *consumers_of[""]]
        if not readers:
            topics[TopicId(name)] = of_stream
        for number, reader in enumerate(readers):
            topic = TopicId(name, next(iter(reader.key), reader.part.file.path.stem))
            if topic in topics:
                topic = TopicId(name, f"{topic.consumer}-{number + 1}")
            applied = readers if reading.builds and not number else [reader]  # a run names those that it leaves out
            parts[topic] = (files, [known.part for known in applied])
            topics[topic] = (*of_stream, signature(reader.part, _may_decide), reader.unread)
            descriptions[topic] = reader

    def apply(into: Reading, topic: TopicId | None) -> None:
        _apply_stream(into, parts[topic][0])
        _apply_consumers(into, parts[topic][1])
        _inherit_consumer_limits(into, *parts[topic])

    chosen = reading.chosen([*by_name], "stream")
    tried = next((topic for topic in topics if topic.name == chosen), None)
    if not consumers:
        reading.guess(Guess.CLIENT, "the lab's own")
    subjects = subjects_for_programs(tried.name, by_name[tried.name]) if tried else []
    if subjects and not reading.is_overruled("topic.subjects"):
        reading.inventory.for_programs["topic.subjects"] = json.dumps(subjects)
    reading.apply_topic(topics, tried, apply, "stream", descriptions)


def _consumer_description(reading: Reading, consumer: Part) -> Description:
    readable, unread = reading.readable(consumer, CONSUMER)
    name = consumer.value("durable_name") or consumer.value("name")
    return Description((name,) if name else (), readable, unread=unread)


@functools.lru_cache(maxsize=1024)
def _may_decide(key: str) -> bool:
    return not any(re.fullmatch(pattern, key) for pattern in (*STREAM.replaced.values(), *CONSUMER.replaced.values()))


def _is_unset(key: str, entry: Entry) -> bool:
    """Return whether a member has the zero value of Go, which the server takes for no value."""
    return entry.value in ("false", "0") and (key in OF_CONFIGS or key == CONSUMER_COUNT)


def _apply_stream(reading: Reading, streams: Sequence[Part]) -> None:
    parts = []
    for stream in streams:
        for key, what in UNBUILT_STREAMS.items():
            if stream.value(key, "false") != "false":
                reading.cannot_build(stream.where(key), f"the lab cannot assess {what}; --topic picks another stream")
                reading.keep_for_audit(f"topic.{key}", stream.entries[key])
        for key in stream.entries.keys() & {CONSUMER_COUNT, FILTER_GAP}:
            reading.keep_for_audit(f"topic.{key}", stream.entries[key])
        for key, choices in KEYWORDS.items():
            if (
                (word := stream.value(key)).isalpha()
                and word not in choices
                and not reading.is_overruled(f"topic.{key}")
            ):
                reading.refuse(stream.where(key), f"{key}: NATS takes only {' or '.join(choices)}")
        unset = [key for key, entry in stream.entries.items() if _is_unset(key, entry)]
        parts.append(reading.applicable(without(stream, [*unset, *UNBUILT_STREAMS, FILTER_GAP]), STREAM))
    reading.apply("topic", parts, STREAM)
    for name in ("num_replicas", "storage", "persist_mode"):
        reading.belongs(f"topic.{name}", streams, name)
    nodes = reading.tables["cluster"]["replicas"]
    reading.keep_vendors_defaults()
    if not reading.settings.is_given("topic.num_replicas"):
        subject = "The stream has" if streams else "No file describes a stream, so it has file storage and"
        more = f"; --set topic.num_replicas={min(nodes, 3)} gives it more" if nodes > 1 else ""
        reading.assumed.append(f"{subject} one replica, as is NATS' default{more}.")
    with contextlib.suppress(ValueError):
        replicas = int(reading.value("topic.num_replicas"))
        if replicas > nodes and not judge_with_fewer_replicas(reading, "topic.num_replicas"):
            words = f"the stream has {replicas} replicas, and the files describe {many(nodes, 'server')}"
            words += "; if there are more, give their number with --replicas"
            reading.refuse(reading.where("topic.num_replicas"), words)


def _inherit_consumer_limits(reading: Reading, streams: Sequence[Part], consumers: Sequence[Part]) -> None:
    """A consumer without an inactive_threshold gets that of its stream."""
    key = "inactive_threshold"
    if consumers and consumers[0].value(key, "0") != "0":
        return
    for limits in (stream.entries["consumer_limits"] for stream in streams if "consumer_limits" in stream.entries):
        with contextlib.suppress(ValueError, AttributeError):  # it is no object
            if threshold := json.loads(limits.value).get(key):
                reading.keep_for_audit(f"client.{key}", limits._replace(value=str(threshold)))


def _apply_consumers(reading: Reading, consumers: Sequence[Part]) -> None:
    parts = []
    for consumer in consumers:
        unset = [key for key, entry in consumer.entries.items() if _is_unset(key, entry)]
        parts.append(reading.applicable(without(consumer, unset), CONSUMER))
    reading.apply("client", parts[:1], CONSUMER)
    for name in ("ack_policy", "max_deliver", "deliver_policy"):
        reading.belongs(f"client.{name}", parts[:1], name)
    for other in parts[1:]:
        reading.leave_out(
            "another consumer", other.file.where(), "the lab builds only the first consumer of the stream"
        )
    policy = reading.value("client.ack_policy")
    how = "acknowledge nothing" if policy == "none" else "acknowledge a message after they have handled it"
    reading.rely_on(f"Producers wait for JetStream's acknowledgement and do not send again; consumers {how}.")


READER: Final = Reader(_recognized, _read, SIGNS, _is_server)
