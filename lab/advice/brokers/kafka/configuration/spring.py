"""Turns Spring Boot's application.yml or application.properties into the settings of Kafka's Java clients."""

import re
from collections.abc import Collection, Iterator, Sequence
from typing import Final, NamedTuple

from lab.advice.brokers.kafka.configuration.cloud_stream import BINDER, REQUIRED_ACKS, binding_settings, binding_values
from lab.advice.brokers.kafka.configuration.kinds import plain_value
from lab.advice.brokers.kafka.configuration.streams import name_weak_streams_settings
from lab.advice.brokers.kafka.detection_patterns import SIGNS
from lab.advice.brokers.kafka.libraries import CLOUD_STREAM, KAFKA_CLIENTS, SPRING_KAFKA
from lab.advice.config_parsing.client_values import ClientValue
from lab.advice.config_parsing.file_reading import Entry, Part, Reading
from lab.advice.config_parsing.ledger import Effect
from lab.advice.config_parsing.libraries import Library
from lab.advice.config_parsing.setting_rules import NAMES
from lab.advice.config_parsing.spring_applications import applications_in
from lab.advice.config_parsing.stream_keys import account_for_streams
from lab.advice.findings.unjudged_item import Relevance, UnjudgedItem, UnjudgedKind, digest_of
from lab.advice.formats.cloud_stream import Binding, bindings_in
from lab.advice.formats.spring import (
    PLACEHOLDER,
    filled_value,
    uniform_key,
)
from lab.plan.settings.formats.text_files import TextFile
from lab.systems.kafka.client_keys import OWN_KEYS

PREFIX: Final = "spring.kafka."
_STREAMS: Final = f"{PREFIX}streams."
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
_OTHER_BINDERS: Final = re.compile(
    r"spring\.cloud\.stream\.(?:kafka\.(?:streams|binder\.transaction)\.|binders\.[^.]+\.environment\..*kafka\.)"
)
_OF_SPRING: Final = re.compile(
    r"(?:admin|streams|jaas|template|retry\.topic|bootstrapservers)\..*|listener\.(?:ackcount|acktime|authexceptionretryinterval"
    r"|autostartup|changeconsumerthreadname|clientid|concurrency|idle\w+|immediatestop|logcontainerconfig"
    r"|missingtopicsfatal|monitorinterval|nopollthreshold|observationenabled|onlylogrecordmetadata|polltimeout|type)"
)
"""Spring Boot's further properties for Kafka that decide no loss."""
MILLISECONDS: Final = {"ms": 1, "s": 1000, "m": 60_000, "h": 3_600_000, "d": 86_400_000}
BYTES: Final = {"b": 1, "kb": 2**10, "mb": 2**20, "gb": 2**30}
VARIABLES: Final = (
    REQUIRED_ACKS,
    *(f"{PREFIX}producer.{name}" for name in ("acks", "retries")),
    *(
        f"{PREFIX}consumer.{name}"
        for name in ("autooffsetreset", "enableautocommit", "maxpollrecords", "maxpollinterval")
    ),
    *(f"{PREFIX}{side}properties.{name}" for side in ("", "producer.") for name in ("acks", "enable.idempotence")),
    *(f"{PREFIX}{side}properties.max.poll.interval.ms" for side in ("", "consumer.")),
)
"""The properties whose variables are read."""


class Side(NamedTuple):
    """The settings with which an application would produce or consume. The rest is as of a `Client`."""

    side: str
    part: Part
    is_assumed: bool  # nothing shows that it does
    library: Library = KAFKA_CLIENTS
    values: tuple[ClientValue, ...] = ()
    is_implied: bool = False


def spring_clients(reading: Reading, files: Sequence[TextFile], given: Collection[str]) -> Iterator[Side]:
    """Yield the producer and the consumer of each application, which is a folder, and its bindings.

    An application has a side if it has a key for it. If none has, and that side is not ``given`` by another file, all
    applications have it. In one with bindings, the keys are taken to be for these.
    """
    applications = []
    for entries in applications_in(reading, files, SIGNS, VARIABLES):
        _note_others(reading, entries)
        account_for_streams(reading, entries, "kafka")
        bindings = [*_bindings(reading, entries)]
        yield from bindings
        own = (entry for key, entry in entries.items() if key.startswith(PREFIX))
        applications += [(first.file, entries, bool(bindings)) for first in own][:1]
    for side in SIDES:
        parts = [Part(file, _settings(reading, entries, side)) for file, entries, _ in applications]
        has_keys = [
            any(key.startswith(f"{PREFIX}{side}.") for key in entries)
            or any(map(OWN_KEYS[side].fullmatch, part.entries))
            for (_, entries, _), part in zip(applications, parts, strict=True)
        ]
        for (*_, has_bindings), part, is_shown in zip(applications, parts, has_keys, strict=True):
            if side == "consumer":  # unless told otherwise, Spring's container commits after the listener
                part.entries.setdefault(
                    AUTO_COMMIT, Entry(f"{PREFIX}consumer.enable-auto-commit", "false", part.file, 0)
                )
            is_assumed = has_bindings or (not is_shown and (any(has_keys) or side in given))
            yield Side(side, part, is_assumed, SPRING_KAFKA, is_implied=has_bindings or not is_shown)


def _bindings(reading: Reading, entries: dict[str, Entry]) -> Iterator[Side]:
    """Yield the clients of Spring Cloud Stream. A binder without bindings may have either side."""
    bindings = [*bindings_in(entries, "kafka")]
    of_binder = [entry for key, entry in entries.items() if key.startswith(BINDER)]
    if not bindings and of_binder:
        bindings = [Binding("", side, of_binder[0], {}) for side in SIDES]
    for binding in bindings:
        settings = binding_settings(binding, entries, _settings(reading, entries, binding.side))
        if reading.builds and binding.side == "producer" and "acks" not in settings:  # the audit knows the version
            settings["acks"] = Entry(f"{PREFIX}producer.acks", "1", binding.first.file, 0)
            reading.assumed.append("Spring Cloud Stream sends with acks=1, as it does by default before 5.0.2.")
        values = tuple(binding_values(binding))
        yield Side(binding.side, Part(binding.first.file, settings), False, CLOUD_STREAM, values)


def _settings(reading: Reading, entries: dict[str, Entry], side: str) -> dict[str, Entry]:
    """Return the Java settings of one side. Its own properties overrule the common ones, as in Spring."""
    settings: dict[str, Entry] = {}
    for prefix in (PREFIX, f"{PREFIX}properties.", f"{PREFIX}{side}.", f"{PREFIX}{side}.properties."):
        for key, entry in entries.items():
            if not key.startswith(prefix):
                continue
            name = key.removeprefix(prefix)
            value = plain_value(filled_value(entry, entries))
            if prefix.endswith(".properties.") or name.startswith(("ssl.", "security.")):
                settings[name] = entry._replace(value=value)
            elif name in JAVA_NAMES and value:
                settings[JAVA_NAMES[name]] = entry._replace(value=_converted(JAVA_NAMES[name], value))
    for name, entry in settings.items():
        is_decisive = re.fullmatch(r"acks|retries|enable\.(idempotence|auto\.commit)|auto\.offset\.reset", name)
        written = entries.get(uniform_key(entry.key), entry)  # a variable has another key
        if is_decisive and PLACEHOLDER.search(written.value) and "$" not in entry.value:
            reading.rely_on(f"No variable of the environment overrules {entry.key} ({entry.where}).")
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
    unread = [entry for key, entry in entries.items() if _OTHER_BINDERS.match(key)]
    if unread:
        streams = (f"{key}={entry.value}" for key, entry in entries.items() if key.startswith("spring.cloud.stream."))
        place = unread[0].file.place(unread[0].line)
        digest = digest_of(*sorted(streams))
        what = "the Kafka Streams, transactions and environments of Spring Cloud Stream's binders are not read"
        step = "give their settings as Java properties"
        reading.cannot_judge(UnjudgedItem(UnjudgedKind.FILE, place, what, Relevance.DECIDING, step, digest=digest))
    of_streams = {
        key.removeprefix(_STREAMS).removeprefix("properties."): entry._replace(value=filled_value(entry, entries))
        for key, entry in entries.items()
        if key.startswith(_STREAMS)
    }
    name_weak_streams_settings(reading, of_streams)
    for key, entry in entries.items():
        name = re.sub(r"^spring\.kafka\.((producer|consumer)\.)?", "", key)
        if name == key or name in JAVA_NAMES or name.startswith(("properties.", "ssl.", "security.")):
            continue
        if name == "template.defaulttopic":
            reading.replace(entry.key, NAMES)
        elif name.startswith("listener."):
            why = "the lab's consumers handle messages in one thread, and commit afterwards unless the client does"
            if _OF_SPRING.fullmatch(name):
                reading.leave_out(entry.key, entry.where, why)
            else:
                reading.drop(entry.key, entry, why)
        else:
            why = "Spring passes no such property to a producer or a consumer"
            if _OF_SPRING.fullmatch(name):
                reading.leave_out(entry.key, entry.where, why)
            else:
                reading.drop(entry.key, entry, why, Effect.NONE)
