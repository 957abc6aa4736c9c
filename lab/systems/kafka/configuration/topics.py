"""Reads a Kafka topic from properties, or from the output of kafka-topics --describe."""

import re
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from checkers.explanation.formatting import many
from lab.settings.formats.text_files import TextFile
from lab.systems.file_reading import Entry, Part, Reading, Rules, without
from lab.systems.kafka.configuration.kinds import DESCRIPTION, known_by, plain_value, properties_of

FACTOR: Final = "default.replication.factor"
PARTITIONS: Final = "num.partitions"
SPELLINGS: Final = {
    "replication.factor": FACTOR, "replication-factor": FACTOR, "replicas": FACTOR, "partitions": PARTITIONS,
    "topic": "name", "topic.name": "name",
}  # fmt: skip
"""How people write what is no setting of a topic into its properties."""
OVERRULES: Final = {
    "min.insync.replicas": "min.insync.replicas",
    "unclean.leader.election.enable": "unclean.leader.election.enable",
    "flush.messages": "log.flush.interval.messages",
}
"""The settings of a topic that advice may name, each with the servers' setting that it overrules."""
DEFAULTS: Final = {
    "min.insync.replicas": "1", "unclean.leader.election.enable": "false", "flush.messages": "9223372036854775807",
    "retention.ms": "604800000", "retention.bytes": "-1", FACTOR: "1", PARTITIONS: "1",
}  # fmt: skip


class Topic(NamedTuple):
    """A topic, whose settings include its number of replicas and partitions under the names of the servers'."""

    name: str
    settings: Part
    brokers: int = 0  # how many hold its replicas, if that is known


def chosen_topic(reading: Reading, properties: Sequence[TextFile], descriptions: Sequence[TextFile]) -> Topic | None:
    """Return the topic to assess; None if the files describe none. Several files may describe one topic."""
    topics = [_of_properties(reading, file) for file in properties]
    topics += [topic for file in descriptions for topic in _described(file)]
    reading.used |= {file.name for file in descriptions}
    names = [topic.name for topic in topics if not topic.name.startswith("_") or topic.name == reading.topic]
    name = reading.chosen(names, "topic")
    same = [topic for topic in topics if topic.name == name]
    if not same:
        return None
    entries: dict[str, Entry] = {}
    for key, entry in (pair for topic in same for pair in topic.settings.entries.items()):
        if (first := entries.setdefault(key, entry)).value != entry.value:
            reading.refuse(entry.where, f"{entry.key} of the topic {name} has another value in {first.where}")
    return Topic(same[0].name, Part(same[0].settings.file, entries), max(topic.brokers for topic in same))


def apply_topic(reading: Reading, topic: Topic | None) -> None:
    """Put the topic's settings into the plan, after those of the servers. Without a topic, their defaults count."""
    if topic is None:
        reading.assumed.append("No file describes a topic, so it has the defaults of the servers.")
    else:
        is_known, unknown = known_by(reading.version, "topic"), "a topic of Kafka has no such setting"
        throttles = {"it names brokers by their ids": r".*\.throttled\.replicas"}
        rules = Rules({}, throttles, ".*", DEFAULTS, lambda name: name in DEFAULTS or is_known(name), unknown)
        settings = reading.applicable(topic.settings, rules)
        reading.apply("topic", [without(settings, (FACTOR, PARTITIONS))], rules)
        for name in settings.entries.keys() & {FACTOR, PARTITIONS}:
            reading.tables.setdefault("broker", {})[name] = settings.value(name)
            reading.origins.pop(name, None)
            reading.belongs(name, [settings])
        for name, of_servers in OVERRULES.items():
            reading.belongs(f"topic.{name}", [settings], name)
            if name in settings.entries and of_servers in reading.overruled:
                reading.assumed.append(f"The topic's {name} overrules --set {of_servers}; --set topic.{name} does not.")
    if not reading.value(FACTOR):
        reading.put("broker", FACTOR, DEFAULTS[FACTOR])
        reading.assumed.append(f"The topic has one replica, as is Kafka's default; --set {FACTOR}=3 gives it three.")
    _check(reading)


def _check(reading: Reading) -> None:
    """Refuse a topic that the lab cannot build or that takes no message, and choose the number of partitions."""
    brokers = reading.tables["cluster"]["replicas"]
    replicas, partitions = (_number(reading, name) for name in (FACTOR, PARTITIONS))
    if replicas > brokers:
        words = f"the topic has {replicas} replicas, and the files describe {many(brokers, 'broker')}"
        reading.refuse(reading.where(FACTOR), f"{words}; add the file of each")
    in_sync = _in_force(reading, "min.insync.replicas", "min.insync.replicas")
    if _number(reading, in_sync) > replicas:
        words = f"min.insync.replicas={reading.value(in_sync)}, and the topic has {many(replicas, 'replica')}"
        reading.refuse(reading.where(in_sync), f"{words}; add its description, or --set {FACTOR}=N")
    if "compact" in reading.value(policy := _in_force(reading, "cleanup.policy", "log.cleanup.policy")):
        reading.refuse(reading.where(policy), "the lab cannot assess a compacted topic, which drops messages by design")
    if reading.value("topic.remote.storage.enable") == "true":
        reading.refuse(reading.where("topic.remote.storage.enable"), "the lab cannot build tiered storage")
    reading.tables.setdefault("load", {})["queues"] = min(partitions, brokers)
    if partitions > brokers:
        reading.assumed.append(f"Of the topic's {partitions} partitions the lab builds {brokers}, one for each broker.")


def _in_force(reading: Reading, of_topic: str, of_servers: str) -> str:
    return f"topic.{of_topic}" if reading.value(f"topic.{of_topic}") else of_servers


def _number(reading: Reading, name: str) -> int:
    value = reading.value(name, "1")
    if not re.fullmatch(r"\+?0*[1-9]\d{0,8}", value):
        reading.refuse(reading.where(name), f"{name}={value}: a whole number above 0 is expected")
        return 1
    return int(value)


def _of_properties(reading: Reading, file: TextFile) -> Topic:
    """The topic is called as the file is, up to ".topic" or the ending, unless the file has a name."""
    entries = {SPELLINGS.get(key, key): entry for key, entry in properties_of(reading, file).entries.items()}
    name = entries.pop("name").value if "name" in entries else file.path.stem.removesuffix(".topic")
    return Topic(name, Part(file, entries))


def _described(file: TextFile) -> Iterator[Topic]:
    holders: dict[str, set[str]] = {}
    for line in file.lines:
        if found := re.match(r"\s*Topic:\s*(\S+)\s+Partition:.*?\bReplicas:\s*([\d,]+)", line):
            holders.setdefault(found[1], set()).update(found[2].split(","))
    for number, line in enumerate(file.lines, 1):
        if (head := DESCRIPTION.match(line)) is None:
            continue
        entries = {}
        for label, name in (("PartitionCount", PARTITIONS), ("ReplicationFactor", FACTOR)):
            if found := re.search(rf"{label}:\s*(\d+)", line):
                entries[name] = Entry(label, found[1], file, number)
        configs = line.partition("Configs:")[2].partition("MarkedForDeletion")[0].strip()
        for setting in filter(None, re.split(r",\s*(?=[a-z][\w.]*=)", configs)):
            key, _, value = setting.partition("=")
            entries[key] = Entry(key, plain_value(value), file, number)
        yield Topic(head[1], Part(file, entries), len(holders.get(head[1], ())))
