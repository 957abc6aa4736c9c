"""Turns the saved /varz and /jsz pages of a NATS cluster into a server's file and the JSON of streams and consumers.

`nats server request variables` and `nats server request jetstream` print the same for each server, inside an envelope.
"""

import json
import re
from collections import deque
from collections.abc import Iterator, Mapping, Sequence
from functools import cached_property
from typing import Any, Final

from lab.advice.brokers.nats.configuration import READER, ZONE_TAG
from lab.advice.brokers.nats.dump_commands import JSZ, VARZ
from lab.advice.brokers.nats.replica_states import members_of, outages_of
from lab.advice.config_parsing.dump_reading import Dump, Values, unwrap_dumps
from lab.advice.config_parsing.unwrapping import Lack, SourceFiles, Unwrapped
from lab.advice.formats.command_output import DECODER, JsonDocument, Output
from lab.plan.settings.deployment import Fact, NodeSet, ReplicaList
from lab.plan.settings.formats.text_files import Place, TextFile
from lab.systems.nats.units import SECOND, duration_text

MARK: Final = re.compile(
    r'"(?:max_payload|jetstream|meta_cluster|account_details|max_storage|reserved_storage|num_routes)"\s*:'
)
CONFIG: Final = re.compile(r'"config"\s*:\s*(?=\{)')
DURATIONS: Final = {"ping_interval": 120 * SECOND, "write_deadline": 10 * SECOND}  # these two with their defaults
NUMBERS: Final = {"ping_max": 2, "max_payload": 2**20, "max_pending": 2**26, "max_connections": 2**16}
PERIODS: Final = ("max_age", "duplicate_window", "ack_wait")  # of streams and consumers
MINOR_DEFAULTS: Final = {
    **dict.fromkeys(("max_consumers", "max_msgs", "max_bytes", "max_msgs_per_subject", "max_msg_size"), -1),
    "discard": "old",
    "compression": "none",
    "duplicate_window": 120 * SECOND,
    "replay_policy": "instant",
    "max_waiting": 512,
}
"""What a server fills into the configuration of a stream or a consumer, and what decides nothing."""
STORE_LIMITS: Final = {"max_memory": "max_memory_store", "max_storage": "max_file_store"}
BUILT_IN_STREAMS: Final = ("KV_", "OBJ_", "$")

Line = tuple[str, Place]


class Answer:
    """What one server has answered."""

    def __init__(self, output: Output, document: JsonDocument, value: dict[str, Any]) -> None:
        self.output = output
        self.document = document
        self.envelope = _object(value, "server")
        self.body = _with_numbers(_object(value, "data") or value)
        self.is_varz = bool(self.body.keys() & {"jetstream", "max_payload"})
        self.is_jsz = not self.is_varz and bool(self.body.keys() & {"config", "streams", "account_details", "disabled"})
        jetstream = _object(self.body, "jetstream") if self.is_varz else self.body
        self.store = {} if jetstream.get("disabled") else _with_numbers(_object(jetstream, "config"))
        self.meta = _with_numbers(_object(jetstream, "meta") or _object(jetstream, "meta_cluster"))
        self.server_id = str(self.body.get("server_id"))
        self.server_name = str(self.body.get("server_name") or self.envelope.get("name") or "")  # /jsz lacks it

    def place(self, key: str = "server_id") -> Place:
        """Return the line of a key."""
        return self.output.member_place(self.document, key)

    def place_of(self, config: dict[str, Any]) -> Place:
        """Return the line of a stream whose `members` have not been taken yet."""
        same = self._configurations.get(repr(config))
        return self.output.member_place(same[0] if same else self.document, "name")

    def members(self, config: dict[str, Any], name: str) -> Iterator[Line]:
        """Yield the configuration of a stream or a consumer under a name, as JSON without `MINOR_DEFAULTS`."""
        same = self._configurations.get(repr(config))
        document = same.popleft() if same else self.document
        place = self.output.member_place(document, "name")
        yield f'"config": {{"name": {json.dumps(name)}', place
        for key, value in config.items():
            if value and key not in ("name", "metadata") and value != MINOR_DEFAULTS.get(key):
                shown = duration_text(value) if key in PERIODS and isinstance(value, int) else value
                yield f", {json.dumps(key)}: {json.dumps(shown)}", self.output.member_place(document, key)
        yield "}", place

    @cached_property
    def _configurations(self) -> dict[str, deque[JsonDocument]]:
        """Where each configuration stands, by its content."""
        found: dict[str, deque[JsonDocument]] = {}
        text = self.output.text
        end = self.document.start
        while start := CONFIG.search(text, end, self.document.end):
            value, end = DECODER.raw_decode(text, start.end())
            found.setdefault(repr(value), deque()).append(JsonDocument(value, start.end(), end))
        return found


def unwrap(source: SourceFiles) -> list[Unwrapped]:
    """Return the NATS clusters of which the files have a dump."""
    return unwrap_dumps(
        source, lambda output: re.search(r'"server_id"\s*:\s*"', output.text) and MARK.search(output.text), _read
    )


def _read(dump: Dump) -> None:
    answers = [answer for output in dump.outputs for answer in _answers(dump, output)]
    servers = {
        answer.server_id: answer
        for answer in sorted(answers, key=lambda answer: answer.is_varz)
        if answer.store or answer.is_varz or answer.body.get("disabled")
    }
    storing = [server for server in servers.values() if server.store] or [*servers.values()]
    for answer in answers:
        key, table = ("version", answer.body) if answer.is_varz else ("ver", answer.envelope)
        if version := re.match(r"\d{1,3}\.\d{1,3}\.\d{1,3}", str(table.get(key))):
            dump.versions.append(Fact(version[0], answer.place(key)))
    for server in storing:
        cluster = _object(server.body, "cluster").get("name") or server.meta.get("name")
        dump.identify(
            "name of the cluster", cluster or server.meta.get("cluster_size") or server.server_id, server.place()
        )
    _read_servers(dump, storing)
    names = {answer.server_id: answer.server_name for answer in answers if answer.server_name}
    for answer in (answer for answer in answers if answer.meta):
        place = answer.place("meta" if answer.is_varz else "meta_cluster")
        dump.outages += outages_of(answer.meta, names.get(answer.server_id, ""), None, place)
    _read_streams(dump, [answer for answer in answers if answer.is_jsz], names)


def _answers(dump: Dump, output: Output) -> Iterator[Answer]:
    try:
        for document in output.json_documents():
            for value in _objects(document.value):
                answer = Answer(output, document, value)
                if "server_id" in answer.body:
                    yield answer
                elif "config" in value:  # of `nats stream info --json`
                    dump.add_topics("stream.json", output.lines(document.start, document.end))
                    if "stream_name" not in value:
                        name = _object(value, "config").get("name")
                        leader = _object(value, "cluster").get("leader")
                        _note_replicas(dump, str(name), value, str(leader or ""), answer.place("cluster"))
                    break
    except ValueError as error:
        dump.refuse(output.file.place(), str(error), VARZ if '"max_payload"' in output.text else JSZ)


def _read_servers(dump: Dump, servers: Sequence[Answer]) -> None:
    if not servers:
        dump.lacks_servers(VARZ, stops=True)
        return
    with_varz = next((server for server in servers if server.is_varz), None)
    if with_varz is None:
        dump.lacks(Lack.DETAIL, VARZ)
    limits = [key for key in STORE_LIMITS if _is_chosen_limit([server.store.get(key) for server in servers])]
    for server in servers:
        values = _server_values(server if server.is_varz else with_varz or server)
        if server.meta:
            values["cluster"] = Fact("{name: dumped}", server.place())
        dump.add_server("nats.conf", server.place(), values | _zone_values(server) | _store_values(server, limits), " ")
    dump.nodes.append(NodeSet("servers", count=_size(with_varz or servers[0])))
    if dump.nodes[0].count is None:
        dump.lacks(Lack.NODES, JSZ)


def _is_stream(file: TextFile) -> bool:
    return bool(READER.recognized([file])) and not READER.is_server(file)


def _is_chosen_limit(sizes: Sequence[object]) -> bool:
    """Without a setting, each server derives a limit from its own memory or free disk space."""
    first = sizes[0]
    return isinstance(first, int) and all(size == first for size in sizes) and 0 in (first % 2**20, first % 10**6)


def _server_values(server: Answer) -> Values:
    values: Values = {}
    for key, default in (DURATIONS | NUMBERS).items():
        if isinstance(amount := server.body.get(key), int) and amount not in (0, default):
            values[key] = Fact(f'"{duration_text(amount)}"' if key in DURATIONS else str(amount), server.place(key))
    return values


def _zone_values(server: Answer) -> Values:
    """Return the name and the tag of a server that has a zone."""
    tags = server.body.get("tags") or server.envelope.get("tags")
    zones = [tag for tag in tags if ZONE_TAG.fullmatch(str(tag))] if isinstance(tags, list) else []
    if not (zones and server.server_name):
        return {}
    return {
        "server_name": Fact(json.dumps(server.server_name), server.place("server_name")),
        "server_tags": Fact(json.dumps(zones[:1]), server.place("tags")),
    }


def _store_values(server: Answer, limits: Sequence[str]) -> Values:
    """Return the lines of the block jetstream. sync_always stands beside an interval that has no effect."""
    store = server.store
    place = server.place("jetstream")
    if not store:
        return {"jetstream": Fact(": disabled", place)}
    values = {STORE_LIMITS[key]: Fact(str(store[key]), server.place(key)) for key in limits}
    if store.get("sync_always") is True:
        values["sync_interval"] = Fact("always", server.place("sync_always"))
    elif interval := store.get("sync_interval"):
        text = duration_text(interval) if isinstance(interval, int) else str(interval)
        values["sync_interval"] = Fact(json.dumps(text), server.place("sync_interval"))
    for key in ("store_dir", "unique_tag"):
        if store.get(key):
            values[key] = Fact(json.dumps(str(store[key]), ensure_ascii=False), server.place(key))
    return {"jetstream": Fact("{", place), **values, "}": Fact("", place)}


def _size(server: Answer) -> Fact[int] | None:
    """Return the number of servers. With gateways, cluster_size also counts those of the other clusters."""
    size = server.meta.get("cluster_size")
    remotes = server.body.get("remotes")
    if isinstance(remotes, int) and remotes > 0 and (not size or _object(server.body, "gateway").get("name")):
        return Fact(remotes + 1, server.place("remotes"))
    if isinstance(size, int) and size > 0:
        return Fact(size, server.place("cluster_size"))
    is_clustered = server.meta or _object(server.body, "cluster").keys() & {"cluster_port", "urls"}
    return None if is_clustered else Fact(1, server.place())


def _read_streams(dump: Dump, answers: Sequence[Answer], server_names: Mapping[str, str]) -> None:
    """A server lists the streams and consumers of which it has a replica, so several list the same ones."""
    listings: dict[str, dict[str, list[tuple[Answer, dict[str, Any]]]]] = {}  # by stream and account
    for answer in answers:
        for account in _objects(answer.body.get("account_details")):
            for stream in (one for one in _objects(account.get("stream_detail")) if _object(one, "config")):
                accounts = listings.setdefault(str(stream["config"].get("name") or stream.get("name")), {})
                accounts.setdefault(str(account.get("name")), []).append((answer, stream))
    lines: list[Line] = []
    for name in sorted(listings, key=lambda name: (name.startswith(BUILT_IN_STREAMS), name)):
        for account_name, copies in listings[name].items():
            label = f"{account_name}/{name}" if len(listings[name]) > 1 else name
            for answer, stream in (copy for copy in copies if "cluster" in copy[1]):
                reporter = server_names.get(answer.server_id, "")
                _note_replicas(dump, label, stream, reporter, answer.place_of(stream["config"]))
            lines += _stream_lines(dump, label, copies)
    if lines:
        dump.add_topics("streams.json", [("[{", lines[1][1]), *lines[1:], ("}]", lines[-1][1])])
    elif not dump.topics and not dump.beside(_is_stream):
        dump.lacks(Lack.TOPICS, JSZ)
    asked = len({answer.server_id for answer in answers})
    if lines and any(nodes.count and asked < nodes.count.value for nodes in dump.nodes):
        dump.lacks(Lack.DETAIL, JSZ._replace(shows="the streams that only the other servers hold"))


def _note_replicas(dump: Dump, name: str, stream: dict[str, Any], reporter: str, place: Place) -> None:
    """Note where the server with the name ``reporter`` sees the replicas of a stream, and which of them are away."""
    group = _object(stream, "cluster")
    size = _object(stream, "config").get("num_replicas")
    dump.outages += outages_of(group, reporter, size, place, name)
    if len(members := members_of(group, reporter)) == size:
        dump.replica_lists.append(ReplicaList(name, "the stream", members, place))


def _stream_lines(dump: Dump, name: str, copies: Sequence[tuple[Answer, dict[str, Any]]]) -> Iterator[Line]:
    """Yield a stream and its consumers as items of a JSON list. Durable consumers come first."""
    answer, stream = copies[0]
    place = answer.output.file.place()
    stream_place = answer.place_of(stream["config"])
    yield "}, {", place
    yield from answer.members(stream["config"], name)
    consumers: dict[str, tuple[Answer, dict[str, Any]]] = {}
    for answer, copy in copies:
        for consumer in (one for one in _objects(copy.get("consumer_detail")) if _object(one, "config")):
            consumers.setdefault(str(consumer.get("name")), (answer, consumer["config"]))
    if not consumers and _object(stream, "state").get("consumer_count"):
        dump.lacks(Lack.DETAIL, JSZ._replace(shows="the settings of the consumers"))
    counts = [_object(copy, "state").get("consumer_count") for _, copy in copies]
    if all(isinstance(count, int) for count in counts):
        yield f', "state": {{"consumer_count": {max(len(consumers), *filter(None, counts), 0)}}}', stream_place
    for consumer_name in sorted(consumers, key=lambda one: ("durable_name" not in consumers[one][1], one)):
        answer, config = consumers[consumer_name]
        yield f'}}, {{"stream_name": {json.dumps(name)},', place
        yield from answer.members(config, consumer_name)


def _object(parent: dict[str, Any], key: str) -> dict[str, Any]:
    value = parent.get(key)
    return value if isinstance(value, dict) else {}


def _with_numbers(members: dict[str, Any]) -> dict[str, Any]:
    """Return an object in which no number is quoted."""
    quoted = (key for key, value in members.items() if isinstance(value, str) and re.fullmatch("[0-9]{1,20}", value))
    return members | {key: int(members[key]) for key in quoted}


def _objects(value: object) -> list[dict[str, Any]]:
    return [item for item in (value if isinstance(value, list) else [value]) if isinstance(item, dict)]
