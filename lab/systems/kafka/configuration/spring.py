"""Turns Spring Boot's application.yml or application.properties into the settings of Kafka's Java clients."""

import re
from collections.abc import Collection, Iterator, Sequence
from typing import Final

import yaml

from lab.settings.formats.text_files import TextFile
from lab.systems.file_reading import NAMES, Entry, Part, Reading
from lab.systems.kafka.configuration.kinds import plain_value
from nodes.config.properties import parse_properties

PREFIX: Final = "spring.kafka."
AUTO_COMMIT: Final = "enable.auto.commit"
SIDES: Final = ("producer", "consumer")
JAVA_NAMES: Final = {
    "autocommitinterval": "auto.commit.interval.ms",
    "fetchmaxwait": "fetch.max.wait.ms",
    "fetchminsize": "fetch.min.bytes",
    "heartbeatinterval": "heartbeat.interval.ms",
    "maxpollinterval": "max.poll.interval.ms",
    "transactionidprefix": "transactional.id",
} | {
    name.replace(".", ""): name
    for name in (
        "acks", "retries", "batch.size", "buffer.memory", "compression.type", "bootstrap.servers", "client.id",
        "group.id", "auto.offset.reset", "enable.auto.commit", "isolation.level", "max.poll.records", "key.serializer",
        "value.serializer", "key.deserializer", "value.deserializer",
    )
}  # fmt: skip
"""The Java client's name for each of Spring's own properties, which are spelled here without case and dashes."""
MILLISECONDS: Final = {"ms": 1, "s": 1000, "m": 60_000, "h": 3_600_000, "d": 86_400_000}
BYTES: Final = {"b": 1, "kb": 2**10, "mb": 2**20, "gb": 2**30}
PLACEHOLDER: Final = re.compile(r"\$\{([\w.-]+)(?::([^{}]*))?\}")
PROFILE_KEYS: Final = ("spring.config.activate.onprofile", "spring.profiles")
ENTRIES_MAX: Final = 50_000
"""Of one file. YAML's aliases can make a short file stand for millions of values."""


def spring_clients(reading: Reading, files: Sequence[TextFile], given: Collection[str]) -> dict[str, list[Part]]:
    """Return the settings of the producers and the consumers of the applications, each of which is a folder.

    An application has a side if it has a key for it. A side that neither has such keys nor is ``given`` by another file
    gets the common properties of all applications.
    """
    applications = []
    for folder in dict.fromkeys(file.path.parent for file in files):
        entries = _in_force(reading, [file for file in files if file.path.parent == folder])
        _note_others(reading, entries)
        applications += [(entry.file, entries) for key, entry in entries.items() if key.startswith(PREFIX)][:1]
    clients: dict[str, list[Part]] = {}
    for side in SIDES:
        having = [one for one in applications if any(key.startswith(f"{PREFIX}{side}.") for key in one[1])]
        chosen = having if having or side in given else applications
        clients[side] = [Part(file, _settings(reading, entries, side)) for file, entries in chosen]
    for part in clients["consumer"]:  # unless told otherwise, Spring's container commits after the listener
        part.entries.setdefault(AUTO_COMMIT, Entry(f"{PREFIX}consumer.enable-auto-commit", "false", part.file, 0))
    return clients


def _in_force(reading: Reading, files: Sequence[TextFile]) -> dict[str, Entry]:
    """Return the properties of an application with its active profiles, by their names in Spring's uniform spelling."""
    documents: list[tuple[str, TextFile, dict[str, Entry]]] = []
    for file in sorted(files, key=lambda file: file.name.endswith(".properties")):  # properties overrule YAML
        reading.used.add(file.name)
        of_file = "".join(re.findall(r"^(?:application|bootstrap)-(.+)\.\w+$", file.path.name))
        for document in _documents(reading, file):
            profile = next((document[key].value for key in PROFILE_KEYS if key in document), of_file)
            documents.append((profile, file, document))
    entries = {key: entry for profile, _, document in documents if not profile for key, entry in document.items()}
    with_kafka = [one for one in documents if one[0] and any(".kafka." in key for key in one[2])]
    active = re.findall(r"[\w-]+", _resolved(entries.get("spring.profiles.active"), entries)) or ["default"]
    if len({profile for profile, _, _ in with_kafka}) == 1 and not any(".kafka." in key for key in entries):
        active = [with_kafka[0][0]]
    for name in active:
        for profile, _, document in documents:
            entries |= document if name in re.split(r"[\s,|]+", profile) else {}
    if with_kafka and not any(".kafka." in key for key in entries):
        reading.refuse(with_kafka[0][1].name, "only profiles configure Kafka, and spring.profiles.active names none")
    for profile, file, _ in with_kafka:
        if set(re.split(r"[\s,|]+", profile)) & set(active):
            reading.assumed.append(f"Spring's profile {profile} is active.")
        else:
            reading.leave_out(f"the profile {profile}", file.name, "spring.profiles.active does not name it")
    return entries


def _documents(reading: Reading, file: TextFile) -> Iterator[dict[str, Entry]]:
    text = "\n".join(file.lines)
    try:
        if file.name.lower().endswith((".yml", ".yaml")):
            text = re.sub(r"(?m)(?<=: )@[\w.-]+@", lambda found: f"'{found[0]}'", text)  # Maven fills these in
            text = re.sub("[\x80-\x9f]", "?", text)  # bytes of a comment in GBK or Shift JIS, which YAML forbids
            roots = [root for root in yaml.compose_all(text, yaml.SafeLoader) if root is not None]
            documents = [_flattened(file, root) for root in roots]
        else:
            ends = [number for number, line in enumerate(file.lines, 1) if line in ("#---", "!---")]
            documents = [[] for _ in range(len(ends) + 1)]
            for key, value, line in parse_properties(text, inline_comments=False):
                documents[sum(end < line for end in ends)].append(Entry(key, value, file, line))
    except yaml.YAMLError as error:  # its text quotes the line, which may have a password
        mark = getattr(error, "problem_mark", None)
        reading.refuse(f"{file.name}:{mark.line + 1}" if mark else file.name, "this is not valid YAML")
    except (ValueError, RecursionError):
        reading.refuse(file.name, "it has a wrong escape, or more values or levels than the lab reads")
    else:
        yield from ({_uniform(entry.key): entry for entry in document} for document in documents)


def _flattened(file: TextFile, root: yaml.Node) -> list[Entry]:
    """Return the values of a YAML document under dotted keys; a list is one value with commas. Raises ValueError."""
    entries: list[Entry] = []
    visits = 0

    def visit(key: str, node: yaml.Node, line: int) -> None:
        nonlocal visits
        if (visits := visits + 1) > ENTRIES_MAX:
            raise ValueError("too many values")
        if isinstance(node, yaml.MappingNode):
            for name, inner in sorted(node.value, key=lambda pair: pair[0].value != "<<"):
                if name.value == "<<":
                    for merged in reversed(inner.value) if isinstance(inner, yaml.SequenceNode) else [inner]:
                        visit(key, merged, line)
                elif isinstance(name, yaml.ScalarNode):
                    visit(f"{key}.{name.value}".lstrip("."), inner, name.start_mark.line + 1)
        else:
            items = node.value if isinstance(node, yaml.SequenceNode) else [node]
            value = ",".join(item.value for item in items if isinstance(item, yaml.ScalarNode))
            if node.tag.endswith(":bool"):
                value = str(yaml.SafeLoader.bool_values[value.lower()]) if value.isalpha() else value
            entries.append(Entry(key, value, file, line))

    visit("", root, 1)
    return entries


def _uniform(key: str) -> str:
    """Return a key without case, dashes and underscores. What stands below "properties" is Kafka's, and stays."""
    head, separator, rest = re.sub(r"\.?\[([^]]*)]", r".\1", key).partition(".properties.")
    return re.sub("[-_]", "", head.lower()) + separator + rest


def _resolved(entry: Entry | None, entries: dict[str, Entry]) -> str:
    """Return a value in which each placeholder has given way to the property that it names, or to its default."""

    def filled(found: re.Match[str]) -> str:
        named = entries.get(_uniform(found[1]))
        return named.value if named else found[0] if found[2] is None else found[2]

    value = entry.value if entry else ""
    for _ in range(3):
        value = PLACEHOLDER.sub(filled, value)[:1000]
    return plain_value(value)


def _settings(reading: Reading, entries: dict[str, Entry], side: str) -> dict[str, Entry]:
    """Return the Java settings of one side. Its own properties overrule the common ones, as in Spring."""
    settings: dict[str, Entry] = {}
    for prefix in (PREFIX, f"{PREFIX}properties.", f"{PREFIX}{side}.", f"{PREFIX}{side}.properties."):
        for key, entry in entries.items():
            if not key.startswith(prefix):
                continue
            name, value = key.removeprefix(prefix), _resolved(entry, entries)
            if prefix.endswith(".properties.") or name.startswith(("ssl.", "security.")):
                settings[name] = entry._replace(value=value)
            elif name in JAVA_NAMES and value:
                settings[JAVA_NAMES[name]] = entry._replace(value=_converted(JAVA_NAMES[name], value))
    for name, entry in settings.items():
        is_decisive = re.fullmatch(r"acks|retries|enable\.(idempotence|auto\.commit)|auto\.offset\.reset", name)
        if is_decisive and PLACEHOLDER.search(entries[_uniform(entry.key)].value) and "$" not in entry.value:
            reading.assumed.append(f"No variable of the environment overrules {entry.key} ({entry.where}).")
    return settings


def _converted(name: str, value: str) -> str:
    """Return one of Spring's durations, sizes or constants as the Java client takes it."""
    amount = re.fullmatch(r"(?:pt)?(\d{1,12})([a-z]+)", value.lower())
    units = MILLISECONDS if name.endswith(".ms") else BYTES
    if amount and amount[2] in units:
        return str(int(amount[1]) * units[amount[2]])
    return value.lower().replace("-", "_") if name == "isolation.level" else value


def _note_others(reading: Reading, entries: dict[str, Entry]) -> None:
    """Say what becomes of the properties for Kafka that are no settings of the Java clients."""
    binders = [entry for key, entry in entries.items() if key.startswith("spring.cloud.stream.kafka.")]
    if binders:
        words = "the lab cannot build the clients of Spring Cloud Stream; give their settings as Java properties"
        reading.refuse(binders[0].where, words)
    for key, entry in entries.items():
        name = re.sub(r"^spring\.kafka\.((producer|consumer)\.)?", "", key)
        if name == key or name in JAVA_NAMES or name.startswith(("properties.", "ssl.", "security.")):
            continue
        if name == "template.defaulttopic":
            reading.replace(entry.key, NAMES)
        elif name.startswith("listener."):
            why = "the lab's consumers handle messages in one thread, and commit afterwards unless the client does"
            reading.leave_out(entry.key, entry.where, why)
        else:
            reading.leave_out(entry.key, entry.where, "Spring passes no such property to a producer or a consumer")
