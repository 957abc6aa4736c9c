"""Finds a queue in RabbitMQ's exported definitions, and turns its arguments and policies into the plan's [topic]."""

import re
from collections.abc import Sequence
from typing import Final, NamedTuple

from checkers.explanation.formatting import many
from lab.settings.formats.json_files import JsonObject, json_of, objects_in
from lab.settings.formats.text_files import TextFile
from lab.systems.file_reading import OTHER_HOSTS, SECURITY, Entry, Part, Reading, Rules, may_be_json

DEFINITIONS_MARK: Final = re.compile(r'"(?:rabbit(?:mq)?_version"\s*:|(?:vhosts|queues)"\s*:\s*\[)')
TYPE: Final = "x-queue-type"
GROUP_SIZE: Final = "x-quorum-initial-group-size"
USUAL_GROUP_SIZE: Final = 3
LIMITS: Final = ("x-max-length", "x-max-length-bytes", "x-message-ttl", "x-expires", "x-delivery-limit")
"""Of these, the least value of argument, policy and operator policy counts. Otherwise the argument does."""
ARGUMENTS: Final = {
    "classic": (*LIMITS[:4], "x-overflow", "x-max-priority", "x-queue-mode", "x-queue-version"),
    "quorum": (*LIMITS, "x-overflow", GROUP_SIZE, "x-max-in-memory-length", "x-max-in-memory-bytes"),
}
LEFT_OUT: Final = {
    "the lab has no second queue, so a message that yours would move there counts as dropped": r"x-dead-letter-.*",
    "the lab chooses the first leader itself": r"x-queue-(leader|master)-locator",
    "all consumers of the lab take messages": r"x-single-active-consumer",
    OTHER_HOSTS: r"x-federation-.*",
}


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
            reading.refuse(file.name, str(error))
            continue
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
            where = f"{file.name}:{min(parameter.lines.values(), default=1)}"
            reading.leave_out("shovels, federation and other parameters", where, OTHER_HOSTS)
    return Definitions(objects, version)


def apply_queue(reading: Reading, definitions: Definitions, nodes: Sequence[Part]) -> None:
    """Put the arguments of the chosen queue into the plan, with what its policies add. Without a queue, RabbitMQ's
    defaults count."""
    queues = [pair for pair in definitions.objects.get("queues", ()) if isinstance(pair[0].get("name"), str)]
    names = [queue["name"] for queue, _ in queues]
    labels = [f"{queue.get('vhost', '/')}/{queue['name']}" if names.count(queue["name"]) > 1 else queue["name"]
              for queue, _ in queues] if len(set(names)) < len(names) else names  # fmt: skip
    by_label = dict(zip(labels, queues, strict=True))
    last = [label for label in labels if not _is_lasting(by_label[label][0]) or re.search(r"(?i)dlq|dead|dlx", label)]
    label = reading.chosen([*sorted(labels, key=set(last).__contains__)], "queue")
    queue, file = by_label[label] if label is not None else (None, None)
    arguments = {} if queue is None or file is None else _members(queue.get("arguments"), file)
    vhost = "/" if queue is None else queue.get("vhost", "/")
    kind = _type(reading, definitions, nodes, vhost, _members(queue, file).get("type") if file else None, arguments)
    if queue is None or file is None:
        reading.assumed.append(f"No definitions describe a queue, so it is a durable {kind} queue without arguments.")
        _refuse_unseen_mirrors(reading, definitions, kind)
    else:
        where = f"{file.name}:{queue.lines['name']}"
        if not _is_lasting(queue):
            reading.refuse(where, f"the lab cannot build {label}, a transient or auto-delete queue")
        _add_policies(reading, definitions, queue, kind, arguments)
        rules = Rules({}, LEFT_OUT, ".*", {}, ARGUMENTS.get(kind, ()).__contains__, f"a {kind} queue ignores it")
        part = Part(file, arguments)
        given = Part(file, {name: entry for name, entry in arguments.items() if name != TYPE})
        reading.apply("topic", [reading.applicable(given, rules)], rules)
        for name in (TYPE, GROUP_SIZE):
            reading.belongs(f"topic.{name}", [part], name)
    reading.put("topic", TYPE, kind)
    if kind == "quorum":
        _with_quorum_defaults(reading)


def _is_lasting(queue: JsonObject) -> bool:
    return queue.get("durable", True) in (True, "true") and queue.get("auto_delete", False) in (False, "false")


def _members(value: object, file: TextFile) -> dict[str, Entry]:
    return value.part(file).entries if isinstance(value, JsonObject) else {}


def _type(
    reading: Reading,
    definitions: Definitions,
    nodes: Sequence[Part],
    vhost: object,
    member: Entry | None,
    arguments: dict[str, Entry],
) -> str:
    """Return the queue's type: by its argument, or else by the default of its virtual host or of the nodes."""
    hosts = [pair for pair in definitions.objects.get("vhosts", ()) if pair[0].get("name") == vhost]
    tables = [_members(table, file) for host, file in hosts for table in (host.get("metadata"), host)]
    defaults = [table.get("default_queue_type") for table in (*tables, *(node.entries for node in nodes))]
    given = (entry for entry in (arguments.get(TYPE), member, *defaults) if entry and entry.value != "undefined")
    entry = next(given, None)
    kind = reading.overruled.get(f"topic.{TYPE}", "classic" if entry is None else entry.value)
    if kind not in ARGUMENTS and entry is not None:
        what = "a stream" if kind == "stream" else "this type of queue"
        reading.refuse(entry.where, f"the lab cannot build {what}, only classic and quorum queues")
    return kind


def _add_policies(
    reading: Reading, definitions: Definitions, queue: JsonObject, kind: str, arguments: dict[str, Entry]
) -> None:
    """Add to a queue's arguments what the matching policy and operator policy of the highest priority set."""
    of_operators = [
        (value, file, parameter.get("vhost", "/"))
        for parameter, file in definitions.objects.get("parameters", ())
        if parameter.get("component") == "operator_policy"
        for value in objects_in(parameter.get("value"))
    ]
    of_users = [(policy, file, policy.get("vhost", "/")) for policy, file in definitions.objects.get("policies", ())]
    for policies in (of_users, of_operators):
        own = [(policy, file) for policy, file, vhost in policies if vhost == queue.get("vhost", "/")]
        matching = [pair for pair in own if _matches(reading, *pair, queue["name"], kind)]
        if not matching:
            continue
        policy, file = max(matching, key=lambda pair: _number(str(pair[0].get("priority", 0))))
        for key, entry in _members(policy.get("definition"), file).items():
            name = f"x-{key}"
            if key == "ha-mode" and kind == "classic" and _has_mirrors(reading):
                _refuse_mirrors(reading, entry)
            elif key.startswith("ha-"):
                reading.leave_out(key, entry.where, "this queue is not mirrored, whatever the policy says")
            elif name not in arguments or (name in LIMITS and 0 <= _number(entry.value) < _limit(arguments[name])):
                arguments[name] = entry


def _matches(reading: Reading, policy: JsonObject, file: TextFile, name: str, kind: str) -> bool:
    if policy.get("apply-to", "all") not in ("all", "queues", f"{kind}_queues"):
        return False
    try:
        return re.search(str(policy.get("pattern", "")), name[:255]) is not None
    except (re.error, RecursionError, OverflowError):
        reading.refuse(f"{file.name}:{policy.lines['pattern']}", "the lab cannot read the pattern of this policy")
        return False


def _has_mirrors(reading: Reading) -> bool:
    """Version 4 has removed mirroring, and ignores its policies."""
    return not re.match(r"[4-9]\.", reading.version)


def _refuse_mirrors(reading: Reading, entry: Entry) -> None:
    words = f"the lab cannot build mirrored queues (ha-mode); --set topic.{TYPE}=quorum assesses their successor"
    reading.refuse(entry.where, words)


def _refuse_unseen_mirrors(reading: Reading, definitions: Definitions, kind: str) -> None:
    """Applications declare the queues, so any policy may match theirs."""
    for policy, file in definitions.objects.get("policies", ()):
        for key, entry in _members(policy.get("definition"), file).items():
            if key == "ha-mode" and kind == "classic" and _has_mirrors(reading):
                _refuse_mirrors(reading, entry)
            else:
                reading.leave_out(key, entry.where, "it is in a policy, and no queue is defined that it could match")


def _with_quorum_defaults(reading: Reading) -> None:
    """The system file prefers a replica on every node, and no delivery limit."""
    nodes, size = reading.tables["cluster"]["replicas"], reading.value(f"topic.{GROUP_SIZE}")
    if _number(size) > nodes and f"topic.{GROUP_SIZE}" not in reading.overruled:
        reading.tables["topic"][GROUP_SIZE] = str(nodes)
        reading.assumed.append(f"The queue asks for {size} replicas, and gets those of {many(nodes, 'node')}.")
    if not size and nodes > USUAL_GROUP_SIZE and not reading.value("quorum_queue.initial_cluster_size"):
        reading.put("topic", GROUP_SIZE, str(USUAL_GROUP_SIZE))
    if not _has_mirrors(reading) and not reading.value("topic.x-delivery-limit"):
        reading.assumed.append("The queue has no delivery limit, since reading it back counts; RabbitMQ 4's is 20.")


def _number(text: str) -> int:
    return int(text) if re.fullmatch(r"-?\d{1,18}", text) else 0


def _limit(entry: Entry) -> float:
    return _number(entry.value) if _number(entry.value) >= 0 else float("inf")
