"""Finds a queue in RabbitMQ's exported definitions, and makes its arguments and policies the topic settings to test."""

import json
import re
from collections import Counter
from collections.abc import Sequence
from itertools import takewhile
from typing import Final, NamedTuple

from checkers.text.formatting import many
from lab.advice.brokers.rabbitmq.dead_letters import DeadLetterRoutes
from lab.advice.brokers.rabbitmq.delayed_exchanges import delayed_queues
from lab.advice.brokers.rabbitmq.exported_policies import (
    NO_SECOND_QUEUE,
    QueueOfPolicy,
    apply_policies,
    leave_out_policies,
    mirrored_labels,
    policy_matcher,
    queues_of_policies,
)
from lab.advice.brokers.rabbitmq.queue_members import MEMBERS, QueueMembers
from lab.advice.config_parsing.candidate_files import may_be_json
from lab.advice.config_parsing.file_reading import Entry, Part, Reading
from lab.advice.config_parsing.inventory import Description, TopicId
from lab.advice.config_parsing.ledger import Effect, members_named
from lab.advice.config_parsing.setting_rules import OTHER_HOSTS, SECURITY, Rules
from lab.advice.findings.unjudged_item import digest_of
from lab.advice.formats.json_files import JsonObject, json_of, objects_in
from lab.plan.settings.formats.text_files import TextFile
from lab.systems.rabbitmq.mirrors import HA_MODE, is_mirrored
from lab.systems.rabbitmq.modes import MIRRORED, QUEUE_TYPES
from lab.systems.rabbitmq.policies import MIRRORING_REMOVED, is_number, policy_value
from lab.systems.rabbitmq.promise import ignores_overflow
from lab.systems.rabbitmq.queue_setup import ONLY_CLASSIC

DEFINITIONS_MARK: Final = re.compile(r'"(?:rabbit(?:mq)?_version"\s*:|(?:vhosts|queues)"\s*:\s*\[)')
TYPE: Final = "x-queue-type"
DEFAULT_TYPE: Final = "default_queue_type"
GROUP_SIZE: Final = "x-quorum-initial-group-size"
DEAD_LETTERS: Final = "x-dead-letter-exchange"
STREAM_ARGUMENTS: Final = ("x-max-age", "x-max-length-bytes", "x-initial-cluster-size")
OF_ALL_TYPES: Final = (
    "x-max-length",
    "x-max-length-bytes",
    "x-message-ttl",
    "x-expires",
    "x-overflow",
    "x-consumer-timeout",
)
ARGUMENTS: Final = {
    "classic": (*OF_ALL_TYPES, *ONLY_CLASSIC),
    "quorum": (*OF_ALL_TYPES, "x-delivery-limit", GROUP_SIZE, "x-max-in-memory-length", "x-max-in-memory-bytes"),
}
LEFT_OUT: Final = {
    NO_SECOND_QUEUE: r"x-dead-letter-.*",
    "the lab chooses the first leader itself": r"x-queue-(leader|master)-locator",
    "all consumers of the lab take messages": r"x-single-active-consumer",
    OTHER_HOSTS: r"x-federation-.*",
}
HARMLESS: Final = r"x-dead-letter-.*|x-queue-(leader|master)-locator|x-single-active-consumer|x-stream-.*"
_POLICY: Final = members_named("vhost name pattern apply-to priority definition")
KNOWN_MEMBERS: Final = members_named(
    "rabbit_version rabbitmq_version product_name product_version rabbitmq_definition_format original_cluster_name "
    "original_vhost_name explanation users permissions topic_permissions global_parameters description limits tags "
    f"metadata {MEMBERS}",
    vhosts=members_named(
        f"name description tags tracing limits {DEFAULT_TYPE}",
        metadata=members_named(f"description tags protected_from_deletion {DEFAULT_TYPE}"),
    ),
    queues=members_named("name vhost type durable auto_delete arguments"),
    exchanges=members_named("name vhost type durable auto_delete internal arguments"),
    bindings=members_named("source vhost destination destination_type routing_key arguments properties_key"),
    policies=_POLICY,
    parameters=members_named("name vhost component value"),
)
"""What RabbitMQ exports. The arguments of a queue and the definition of a policy are judged with that queue."""
NOT_IMPORTED: Final = "RabbitMQ's import ignores it"


class Definitions(NamedTuple):
    """The objects of all exported definitions, each with its file, by their kind: "queues", "policies" and so on."""

    objects: dict[str, list[tuple[JsonObject, TextFile]]]
    version: Entry | None


def is_definitions(file: TextFile) -> bool:
    """Return whether a file has exported definitions."""
    return may_be_json(file) and DEFINITIONS_MARK.search(file.text) is not None


def definitions_of(reading: Reading, files: Sequence[TextFile]) -> Definitions:
    """Read files of definitions, and note what the lab does not take from them."""
    objects: dict[str, list[tuple[JsonObject, TextFile]]] = {}
    version = None
    for file in files:
        reading.used.add(file.name)
        try:
            top = json_of(file)
        except ValueError as error:
            reading.refuse(file.where(), str(error))
            continue
        reading.ledger.enter_json(file, top, KNOWN_MEMBERS)
        entries = top.part(file).entries
        version = entries.get("rabbit_version") or entries.get("rabbitmq_version") or version
        for kind, value in top.items():
            objects.setdefault(kind, []).extend((one, file) for one in objects_in(value))
        for kind in sorted(entries.keys() & {"users", "permissions", "topic_permissions"}):
            reading.replace(kind, SECURITY)
        for kind in sorted(entries.keys() & {"exchanges", "bindings"}):
            reading.leave_out(kind, entries[kind].where, "the lab's producers send straight to the queue")
    for parameter, file in objects.get("parameters", ()):
        if parameter.get("component") != "operator_policy":
            entry = Entry("", json.dumps(parameter, sort_keys=True), file, min(parameter.lines.values(), default=1))
            if any(link.get("ack-mode") in ("no-ack", "on-publish") for link in objects_in(parameter.get("value"))):
                why = "a shovel or a federation link without on-confirm loses messages when its connection breaks"
                reading.drop("ack-mode", entry, why, Effect.DECIDING)
            else:
                reading.drop("shovels, federation and other parameters", entry, OTHER_HOSTS)
    return Definitions(objects, version)


def apply_queue(reading: Reading, definitions: Definitions, nodes: Sequence[Part]) -> None:
    """Put the arguments of the chosen queue into the plan, and the policies that match it. Without a queue, RabbitMQ's
    defaults count, and a policy that mirrors queues is taken to match."""
    queues = [pair for pair in definitions.objects.get("queues", ()) if isinstance(pair[0].get("name"), str)]
    counts = Counter(queue["name"] for queue, _ in queues)
    labels = [f"{one.get('vhost', '/')}/{one['name']}" if counts[one["name"]] > 1 else one["name"] for one, _ in queues]
    by_label = dict(zip(labels, queues, strict=True))
    last = [label for label in labels if not _is_lasting(by_label[label][0]) or re.search(r"(?i)dlq|dead|dlx", label)]
    if not by_label:
        by_label = queues_of_policies(definitions.objects)
        labels = mirrored_labels(by_label) if reading.settings.version < MIRRORING_REMOVED else []
    label = reading.chosen([*sorted(labels, key=set(last).__contains__)], "queue")
    matching = policy_matcher(definitions.objects)
    delayed = delayed_queues(definitions.objects) if reading.tables["cluster"]["replicas"] > 1 else {}
    delays = {name: delayed.get((str(queue.get("vhost", "/")), queue["name"])) for name, (queue, _) in by_label.items()}
    reading.inventory.unbuilt.mistakes += filter(None, [delayed.get(None)])
    dead_letters = DeadLetterRoutes(definitions.objects)
    reading.conditions += [] if reading.builds else dead_letters.assumptions([queue for queue, _ in queues])
    members = QueueMembers(definitions.objects)
    sizes = {name: members.size_of(queue) for name, (queue, _) in by_label.items()}
    topics = {
        TopicId(name): (
            _signature(queue),
            matching(queue),
            dead_letters.signature(queue),
            delays[name] is not None,
            (size := sizes[name]) and size.value,
        )
        for name, (queue, _) in by_label.items()
    }

    def apply(into: Reading, topic: TopicId | None) -> None:
        queue, file = (None, None) if topic is None else by_label[topic.name]
        _apply_queue(into, definitions, dead_letters, nodes, queue, file, sizes[topic.name] if topic else None)
        into.inventory.unbuilt.mistakes += filter(None, [delays[topic.name]] if topic else [])

    routes = _routes(definitions)
    descriptions = {}
    for name, (queue, file) in by_label.items():
        key = (str(queue.get("vhost", "/")), queue["name"])
        entries = {"name": Entry("name", queue["name"], file, queue.lines["name"])}
        is_assumed = isinstance(queue, QueueOfPolicy)
        bound = frozenset(routes.get(key, ()))
        descriptions[TopicId(name)] = Description(() if is_assumed else key, Part(file, entries), bound, is_assumed)
    reading.apply_topic(topics, None if label is None else TopicId(label), apply, "queue", descriptions)


def _routes(definitions: Definitions) -> dict[tuple[str, str], list[str]]:
    """Return a checksum of each binding, by the virtual host and the name of its queue."""
    routes: dict[tuple[str, str], list[str]] = {}
    for binding, _ in definitions.objects.get("bindings", ()):
        if binding.get("destination_type", "queue") == "queue":
            route = json.dumps(
                [binding.get(key) or "" for key in ("source", "routing_key", "arguments")], sort_keys=True
            )
            routes.setdefault((str(binding.get("vhost", "/")), str(binding.get("destination"))), []).append(
                digest_of(route)
            )
    return routes


def _signature(queue: JsonObject) -> str:
    """Return a text that is equal for queues which differ only in names."""
    given = queue.get("arguments")
    arguments = {**given} if isinstance(given, JsonObject) else {}
    arguments.pop("x-dead-letter-routing-key", None)
    arguments.pop(DEAD_LETTERS, None)
    members = [queue.get(key) for key in ("vhost", "type", "durable", "auto_delete")]
    return repr((members, sorted(arguments.items())))


def _apply_queue(
    reading: Reading,
    definitions: Definitions,
    dead_letters: DeadLetterRoutes,
    nodes: Sequence[Part],
    queue: JsonObject | None,
    file: TextFile | None,
    listed_size: Entry | None,
) -> None:
    arguments = {} if queue is None or file is None else _members(queue.get("arguments"), file)
    vhost = "/" if queue is None else queue.get("vhost", "/")
    member = _members(queue, file).get("type") if file else None
    has_type = TYPE in arguments or reading.wanted_mode in QUEUE_TYPES
    kind = _take_type(reading, definitions, nodes, vhost, member, arguments, isinstance(queue, QueueOfPolicy))
    if queue is not None and file is not None and not (reading.is_dump or isinstance(queue, QueueOfPolicy)):
        _name_quoted_switches(reading, queue, file)
        if queue.get("durable") is False and not has_type and kind != "classic":  # no default type applies to it
            reading.put("topic", TYPE, kind := "classic")
    if listed_size and kind == "quorum":
        arguments[GROUP_SIZE] = listed_size
    if queue is None or isinstance(queue, QueueOfPolicy):
        reading.assumed.append(f"No definitions describe a queue, so it is a durable {kind} queue without arguments.")
        leave_out_policies(reading, definitions.objects, queue)
    if queue is not None and file is not None:
        where = file.where(queue.lines["name"])
        if not _is_lasting(queue):
            reading.cannot_build(where, f"the lab cannot build {queue['name']}, a transient or auto-delete queue")
        _keep_for_audit(reading, queue, file)
        is_known = ARGUMENTS.get(kind, ()).__contains__
        harmless = "|".join((HARMLESS, *ARGUMENTS.get(kind, STREAM_ARGUMENTS)))
        rules = Rules(left_out=LEFT_OUT, is_known=is_known, unknown=f"a {kind} queue ignores it", harmless=harmless)
        part = Part(file, arguments)
        given = Part(file, {name: entry for name, entry in arguments.items() if name != TYPE})
        reading.apply("topic", [reading.applicable(given, rules)], rules)
        for name in () if isinstance(queue, QueueOfPolicy) else (TYPE, GROUP_SIZE):
            reading.belongs(f"topic.{name}", [part], name)
        policy = apply_policies(reading, definitions.objects, queue)
        dead_letters.keep_for_audit(reading, queue, file, policy)
    if is_mirrored(reading.settings) and policy_value("ha-mode", reading.settings):
        reading.choose_mode(MIRRORED, reading.where(HA_MODE))
    if kind == "classic" and (own := [name for name in ONLY_CLASSIC if name in arguments]):
        reading.assumed.append(f"A quorum queue in its place has to go without {' and '.join(own)}.")
    if kind == "quorum":
        _fit_group_size(reading)
    if ignores_overflow(reading.settings):
        reading.assumed.append("A quorum queue ignores reject-publish-dlx, and drops its oldest messages when full.")


def _keep_for_audit(reading: Reading, queue: JsonObject, file: TextFile) -> None:
    """Note what decides about the queue's messages, and what the lab's queue does not get."""
    arguments = queue.get("arguments")
    entries = _members(arguments, file) | ({} if _is_lasting(queue) else _members(queue, file))
    of_stream = STREAM_ARGUMENTS if reading.value(f"topic.{TYPE}") == "stream" else ()
    for key in ("durable", "auto_delete", "x-dead-letter-strategy", *of_stream):
        if key in entries:
            reading.keep_for_audit(f"topic.{key}", entries[key])


def _name_quoted_switches(reading: Reading, queue: JsonObject, file: TextFile) -> None:
    members = _members(queue, file)
    for key in ("durable", "auto_delete"):
        if queue.get(key) in ("true", "false"):
            reading.name_unjudged(key, members[key], "an import refuses its value in quotes", Effect.UNKNOWN)


def _is_lasting(queue: JsonObject) -> bool:
    return queue.get("durable", True) in (True, "true") and queue.get("auto_delete", False) in (False, "false")


def _members(value: object, file: TextFile) -> dict[str, Entry]:
    return value.part(file).entries if isinstance(value, JsonObject) else {}


def _take_type(
    reading: Reading,
    definitions: Definitions,
    nodes: Sequence[Part],
    vhost: object,
    member: Entry | None,
    arguments: dict[str, Entry],
    is_assumed: bool,
) -> str:
    """Put the queue's type into the plan, and return it. --mode decides, then its argument, and then the default of
    its virtual host or of the nodes.

    An import ignores the queue's ``member`` "type", and a default outside of the virtual host's metadata. They count
    only in a dump, where they show what the cluster has, for a queue that ``is_assumed``, or if they promise less.
    """
    hosts = [pair for pair in definitions.objects.get("vhosts", ()) if pair[0].get("name") == vhost]
    in_metadata = [_members(host.get("metadata"), file).get(DEFAULT_TYPE) for host, file in hosts]
    beside_metadata = [_members(host, file).get(DEFAULT_TYPE) for host, file in hosts]
    of_nodes = [] if reading.is_overruled(DEFAULT_TYPE) else [node.entries.get(DEFAULT_TYPE) for node in nodes]
    candidates = (arguments.get(TYPE), member, *in_metadata, *beside_metadata, *of_nodes)
    given = [entry for entry in candidates if entry and entry.value != "undefined"]
    unimported = [] if reading.is_dump else [None if is_assumed else member, *beside_metadata]
    ignored = [entry for entry in given if entry in unimported and entry.value != "classic"]
    entry = next((entry for entry in given if entry not in ignored), None)
    for other in takewhile(ignored.__contains__, given):
        if entry is None or entry.value != other.value:
            place = f"the argument {TYPE}" if other is member else "the virtual host's metadata"
            reading.drop(other.key, other, f"{NOT_IMPORTED}, and takes the type from {place}", Effect.NONE)
    wanted = QUEUE_TYPES.get(reading.wanted_mode)
    if wanted and ("classic" if entry is None else entry.value) in ARGUMENTS.keys() - {wanted}:
        reading.put("topic", TYPE, wanted)
        reading.conditions.append(f"The queue is a {reading.wanted_mode} queue because --mode says so.")
    elif entry is not None:
        reading.take("topic", TYPE, entry)
    elif default := reading.settings.value(DEFAULT_TYPE) or reading.settings.default(f"topic.{TYPE}"):
        reading.put("topic", TYPE, default.text)
    kind = reading.value(f"topic.{TYPE}")
    if kind not in ARGUMENTS and entry is not None:
        what = "a stream" if kind == "stream" else "this type of queue"
        refuse = reading.cannot_build if kind == "stream" else reading.refuse
        refuse(entry.where, f"the lab cannot build {what}, only classic and quorum queues")
    return kind


def _fit_group_size(reading: Reading) -> None:
    """Give a quorum queue as many replicas as RabbitMQ would."""
    key = f"topic.{GROUP_SIZE}"
    nodes = reading.tables["cluster"]["replicas"]
    size = reading.value(key)
    if is_number(size) and int(size) > nodes and not reading.is_overruled(key):
        del reading.tables["topic"][GROUP_SIZE]
        reading.put("topic", GROUP_SIZE, str(nodes))
        reading.assumed.append(f"The queue asks for {size} replicas, and gets those of {many(nodes, 'node')}.")
    if key in reading.settings.deviations():
        reading.keep_vendors_defaults()
