"""Turns Spring Boot's application.yml or application.properties into the settings of Kafka's Java clients."""

import re
from collections.abc import Collection, Iterator, Sequence
from typing import Final, NamedTuple

from lab.findings.omission import Omission, Omitted, Weight, digest_of
from lab.settings.formats.spring import (
    PLACEHOLDER,
    filled_value,
    uniform_key,
)
from lab.settings.formats.text_files import TextFile
from lab.systems.kafka.client_keys import OWN_KEYS
from lab.systems.kafka.configuration.kinds import plain_value
from lab.systems.kafka.signs import SIGNS
from lab.systems.reading.file_reading import NAMES, Entry, Part, Reading
from lab.systems.reading.spring_applications import application_properties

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


class Side(NamedTuple):
    """The settings with which an application would produce or consume."""

    side: str
    part: Part
    is_assumed: bool  # nothing shows that it does


def spring_clients(reading: Reading, files: Sequence[TextFile], given: Collection[str]) -> Iterator[Side]:
    """Yield the producer and the consumer of each application, which is a folder.

    An application has a side if it has a key for it. If none has, and that side is not ``given`` by another file, all
    applications have it.
    """
    applications = []
    for folder in dict.fromkeys(file.path.parent for file in files):
        entries = application_properties(reading, [file for file in files if file.path.parent == folder], SIGNS)
        _note_others(reading, entries)
        applications += [(entry.file, entries) for key, entry in entries.items() if key.startswith(PREFIX)][:1]
    for side in SIDES:
        parts = [Part(file, _settings(reading, entries, side)) for file, entries in applications]
        has_keys = [
            any(key.startswith(f"{PREFIX}{side}.") for key in entries)
            or any(map(OWN_KEYS[side].fullmatch, part.entries))
            for (_, entries), part in zip(applications, parts, strict=True)
        ]
        for part, is_shown in zip(parts, has_keys, strict=True):
            if side == "consumer":  # unless told otherwise, Spring's container commits after the listener
                part.entries.setdefault(
                    AUTO_COMMIT, Entry(f"{PREFIX}consumer.enable-auto-commit", "false", part.file, 0)
                )
            yield Side(side, part, not is_shown and (any(has_keys) or side in given))


def _settings(reading: Reading, entries: dict[str, Entry], side: str) -> dict[str, Entry]:
    """Return the Java settings of one side. Its own properties overrule the common ones, as in Spring."""
    settings: dict[str, Entry] = {}
    for prefix in (PREFIX, f"{PREFIX}properties.", f"{PREFIX}{side}.", f"{PREFIX}{side}.properties."):
        for key, entry in entries.items():
            if not key.startswith(prefix):
                continue
            name, value = key.removeprefix(prefix), plain_value(filled_value(entry, entries))
            if prefix.endswith(".properties.") or name.startswith(("ssl.", "security.")):
                settings[name] = entry._replace(value=value)
            elif name in JAVA_NAMES and value:
                settings[JAVA_NAMES[name]] = entry._replace(value=_converted(JAVA_NAMES[name], value))
    for name, entry in settings.items():
        is_decisive = re.fullmatch(r"acks|retries|enable\.(idempotence|auto\.commit)|auto\.offset\.reset", name)
        if is_decisive and PLACEHOLDER.search(entries[uniform_key(entry.key)].value) and "$" not in entry.value:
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
        streams = (f"{key}={entry.value}" for key, entry in entries.items() if key.startswith("spring.cloud.stream."))
        place, digest = binders[0].file.place(binders[0].line), digest_of(*sorted(streams))
        what, step = "the clients of Spring Cloud Stream are not read", "give their settings as Java properties"
        reading.cannot_judge(Omission(Omitted.FILE, place, what, Weight.DECIDING, step, digest=digest))
    for key, entry in entries.items():
        name = re.sub(r"^spring\.kafka\.((producer|consumer)\.)?", "", key)
        if name == key or name in JAVA_NAMES or name.startswith(("properties.", "ssl.", "security.")):
            continue
        if name == "template.defaulttopic":
            reading.replace(entry.key, NAMES)
        elif name.startswith("listener."):
            why = "the lab's consumers handle messages in one thread, and commit afterwards unless the client does"
            if name in ("listener.ackmode", "listener.asyncacks"):
                reading.drop(entry.key, entry, why)
            else:
                reading.leave_out(entry.key, entry.where, why)
        else:
            reading.leave_out(entry.key, entry.where, "Spring passes no such property to a producer or a consumer")
