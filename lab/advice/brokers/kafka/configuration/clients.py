"""Reads the settings of a user's Kafka producers and consumers from Java, librdkafka or Spring Boot properties."""

import re
from collections.abc import Collection, Sequence
from dataclasses import replace
from functools import partial
from typing import Final

from lab.advice.brokers.kafka.configuration.kinds import SERVER_KEYS, TOPIC_KEYS, properties_of
from lab.advice.brokers.kafka.configuration.spring import Side, spring_clients
from lab.advice.brokers.kafka.configuration.streams import name_weak_streams_settings
from lab.advice.brokers.kafka.libraries import KAFKA_CLIENTS, LIBRDKAFKA
from lab.advice.brokers.kafka.vendor_keys import NUMBERS, OF_JAVA_CLIENTS, OF_LIBRDKAFKA
from lab.advice.config_parsing.file_reading import Part, Reading
from lab.advice.config_parsing.inventory import Client, signature
from lab.advice.config_parsing.ledger import Effect
from lab.advice.config_parsing.libraries import Library
from lab.advice.config_parsing.setting_rules import ADDRESSES, NAMES, RUNS_CODE, SECURITY, Rules
from lab.advice.formats.dependencies import Ecosystem
from lab.plan.settings.formats.text_files import TextFile, places_text
from lab.systems.kafka.client_keys import ALIASES, OWN_KEYS, SHARED_KEYS
from lab.systems.kafka.settings import DECLARED, is_on

RULES: Final = Rules(
    replaced={
        ADDRESSES: r"bootstrap\.servers|client\.dns\.lookup",
        NAMES: r"(client|group)\.id|client\.rack",
        SECURITY: r"(ssl|sasl|security|basic\.auth)\..*",
        "The format of messages": r".*serializer.*|spring\.json\..*|schema\.registry\..*",
    },
    left_out={
        RUNS_CODE: r".*\.(class(es)?|reporters)|partition\.assignment\.strategy",
        "the lab's consumers are no static members, so a group does not wait for one that leaves": "group.instance.id",
        "the lab collects no metrics of its clients": r"metrics\..*|enable\.metrics\.push",
    },
    matters=r"acks|retries|enable\..*|auto\..*|isolation\.level|group\.protocol|max\.in\.flight\..*"
    r"|(delivery|session)\.timeout\.ms",
    defaults={  # of undeclared ones
        "delivery.timeout.ms": "120000",
        "auto.commit.interval.ms": "5000",
        "isolation.level": "read_uncommitted",
    },
    prefix="client.",
    audited=r"enable\.auto\.offset\.store",
    harmless=r"metrics?\..*|enable\.metrics\.push|group\.instance\.id|(enable\.)?(ssl|sasl|sparse)\..*"
    r"|enable\.partition\.eof|max\.in\.flight\..*",
    is_listed=OF_JAVA_CLIENTS.__contains__,
    numbers=NUMBERS,
)
_BEARING: Final = (RULES.matters, r"max\.poll\..*", *RULES.left_out.values())
_ONLY_LIBRDKAFKA: Final = OF_LIBRDKAFKA - OF_JAVA_CLIENTS
_ONLY_JAVA: Final = OF_JAVA_CLIENTS - OF_LIBRDKAFKA
_DECIDING_IN_LIBRDKAFKA: Final = frozenset({"auto.commit.enable", "offset.store.method"})
_FOR_LIBRDKAFKA: Final = replace(
    RULES,
    unknown="the lab does not apply this setting of librdkafka",
    ignores_unknown=False,
    is_listed=OF_LIBRDKAFKA.__contains__,
    refuses_unlisted=True,
    unjudged="|".join(map(re.escape, _DECIDING_IN_LIBRDKAFKA)),
    harmless="|".join(
        (RULES.harmless, r"(go|dotnet)\..*", *map(re.escape, _ONLY_LIBRDKAFKA - _DECIDING_IN_LIBRDKAFKA))
    ),
)
_ALIASES: Final = ALIASES | {"metadata.broker.list": "bootstrap.servers"}
ADVISED: Final = {
    "producer": ("acks", "enable.idempotence", "retries"),
    "consumer": ("enable.auto.commit", "auto.offset.reset"),
}


def read_clients(reading: Reading, properties: Sequence[TextFile], spring: Sequence[TextFile]) -> None:
    """Put the settings of the clients into the plan, and list each for the audit."""
    parts = [properties_of(reading, file, is_of_client=True) for file in properties]
    for part in parts:
        _name_foreign_start(reading, part)
        if "application.id" in part.entries:  # acks without a prefix is judged as that of a producer
            of_streams = {name: entry for name, entry in part.entries.items() if name != "acks"}
            for name in name_weak_streams_settings(reading, of_streams):
                del part.entries[name]
    libraries = {part.file: _library_of(part) for part in parts}
    plain = [_with_java_names(reading, part) for part in parts if part.entries]
    sides = [*spring_clients(reading, spring, {side for part in plain for side in _sides(part)})]
    spring_files = {side.part.file for side in sides}
    for part in plain:
        sides += [Side(side, part, is_assumed=False, library=libraries[part.file]) for side in _sides(part)]
        if not _sides(part):  # the file of a tool, or one that the others are completed with
            reading.used.discard(part.file.name)
            reading.ledger.settle(one for name, one in part.entries.items() if not _may_decide(name))
            reading.skipped_files[part.file.place().name] = "it has no setting of a producer or a consumer"
    reading.conditions += (
        f"{name} has no effect in a client's settings ({entry.where}); it belongs to the topic or the brokers."
        for side in sides
        for name, entry in side.part.entries.items()
        if TOPIC_KEYS.fullmatch(name) or SERVER_KEYS.fullmatch(name)
    )
    reading.apply_clients([_client(reading, side) for side in sides], partial(_apply_clients, spring_files))


def _library_of(part: Part) -> Library:
    """Return the library that reads a file of properties: librdkafka if the file has a key that only this has, and none
    that only the Java client has."""
    return (
        LIBRDKAFKA if part.entries.keys() & _ONLY_LIBRDKAFKA and not part.entries.keys() & _ONLY_JAVA else KAFKA_CLIENTS
    )


def _name_foreign_start(reading: Reading, part: Part) -> None:
    """Name a value of auto.offset.reset that only the other library takes, if the keys of a file show its own."""
    library = _library_of(part)
    entry = part.entries.get("auto.offset.reset")
    is_known = library is LIBRDKAFKA or part.entries.keys() & _ONLY_JAVA
    foreign = (
        r"(?i)none|by_duration:.*"
        if library is LIBRDKAFKA
        else r"smallest|beginning|largest|end|error|[a-z]*[A-Z][A-Za-z]*"
    )
    if entry and is_known and re.fullmatch(foreign, entry.value):
        reading.name_unjudged(entry.key, entry, "this client has no such value", Effect.UNKNOWN)


def _with_java_names(reading: Reading, part: Part) -> Part:
    """Return a file's settings under the names that both libraries have, as acks for request.required.acks. Java
    ignores librdkafka's name, so that is not judged if the file gives both different values, or is one for Java."""
    entries = dict(part.entries)
    is_of_librdkafka = _library_of(part) is LIBRDKAFKA
    for alias, name in _ALIASES.items():
        if (entry := entries.pop(alias, None)) is None:
            continue
        in_java = part.value(name, DECLARED[name].fixed_value or "")
        if is_of_librdkafka and name not in entries:
            entries[name] = entry
        elif _same_acks(in_java) == _same_acks(entry.value) or not DECLARED[f"client.{name}"].deciding:
            reading.ledger.settle([entry])
        else:
            reading.drop(
                alias, entry, f"librdkafka takes it for {name}, and the Java client ignores it", Effect.UNKNOWN
            )
    return Part(part.file, entries)


def _same_acks(value: str) -> str:
    return "all" if value.lower() in ("all", "-1") else value


def _client(reading: Reading, found: Side) -> Client:
    readable, unread = reading.readable(found.part, _rules(found.side))
    name = found.part.value("group.id" if found.side == "consumer" else "client.id")
    client = Client(found.side, name, readable, signature(readable, _may_decide), found.is_assumed, unread)
    return replace(client, library=found.library, values=found.values, is_implied=found.is_implied)


def _may_decide(key: str) -> bool:
    """Return whether a key may change the result, by its value or by being named as not judged."""
    is_listed = key in OF_JAVA_CLIENTS or key in OF_LIBRDKAFKA
    is_unknown = not is_listed and not any(re.fullmatch(pattern, key) for pattern in RULES.replaced.values())
    return is_unknown or DECLARED[f"client.{key}"].deciding or any(re.fullmatch(pattern, key) for pattern in _BEARING)


def _apply_clients(spring_files: Collection[TextFile], reading: Reading, chosen: Sequence[Client]) -> None:
    """Put the settings of some clients into the plan. With any file of a client they are Kafka's Java clients, and so
    they are in a run for an application that has this library. An audit adds the libraries later."""
    clients = {side: [client.part for client in chosen if client.side == side] for side in OWN_KEYS}
    uses = reading.inventory.libraries if reading.builds else ()
    in_java = [use for use in uses if use.library.ecosystem is Ecosystem.MAVEN]
    reading.used |= {use.place.name for use in in_java}
    if not chosen and not in_java:
        reading.assumed.append(
            "No file of a client was found, so the clients are librdkafka's: producers wait for acks="
            f"{reading.value('acks')}, and consumers commit in the background what they have fetched."
        )
        return
    reading.tables.setdefault("load", {})["client"] = "java"
    of_librdkafka = {client.part.file for client in chosen if client.library is LIBRDKAFKA}
    if of_librdkafka and reading.builds:
        names = places_text(sorted(file.where() for file in of_librdkafka))
        reading.conditions.append(
            f"Java's clients run with the settings of {names}; `lab audit` judges librdkafka's defaults."
        )
    for side, parts in clients.items():
        _apply(reading, side, parts, of_librdkafka)
        for name in ADVISED[side]:
            for part in parts:
                spelled = f"spring.kafka.{side}.properties.{name}" if part.file in spring_files else name
                if part.file in spring_files and name != "enable.idempotence":
                    spelled = f"spring.kafka.{side}.{name.replace('.', '-')}"
                reading.belongs(f"client.{name}", [part], name, spelled)
                reading.belongs(name, [part], name, spelled)
        if not parts:
            reading.assumed.append(f"No file of a {side} was found, so it has the Java client's defaults.")
    if not clients["consumer"] and not (in_java and len(in_java) == len(uses)):
        reading.conditions.append(
            "The results hold only if your consumers use the Java client, which your files do not show. With "
            "librdkafka's defaults, a consumer that is killed loses the messages that it holds."
        )
    acks = reading.value("acks")
    commits = is_on(reading.settings, "enable.auto.commit")
    if acks == "0":
        reading.cannot_build(
            reading.where("client.acks"), "with acks=0 nothing is acknowledged, so no loss can be judged"
        )
    how = "what they have polled, in the background" if commits else "after they have handled the messages"
    reading.assumed.append(f"The clients are Java's: producers wait for acks={acks}, and consumers commit {how}.")


def _sides(part: Part) -> list[str]:
    """Return whether a file is a producer's, a consumer's or both: by its keys, or else by its name."""
    names = [name.replace("enable.auto.offset.store", "enable.auto.commit") for name in part.entries]
    sides = [side for side, pattern in OWN_KEYS.items() if any(map(pattern.fullmatch, names))]
    return sides or [side for side in OWN_KEYS if side in part.file.path.name.lower()]


def _rules(side: str) -> Rules:
    return replace(
        RULES,
        is_known=lambda name: bool(OWN_KEYS[side].fullmatch(name) or SHARED_KEYS.fullmatch(name)),
        unknown=f"Kafka's Java {side} has no such setting",
    )


def _apply(reading: Reading, side: str, parts: Sequence[Part], of_librdkafka: Collection[TextFile]) -> None:
    rules = _rules(side)
    for_librdkafka = replace(_FOR_LIBRDKAFKA, is_known=rules.is_known)
    (other,) = (pattern for name, pattern in OWN_KEYS.items() if name != side)
    renamed = []
    for part in parts:
        entries = {name: entry for name, entry in part.entries.items() if not other.fullmatch(name)}
        if (transactional := entries.pop("transactional.id", None)) and transactional.value:
            reading.cannot_build(transactional.where, "the lab cannot build a transactional producer")
        if acks := entries.get("acks"):
            if part.file not in of_librdkafka and acks.value != "all" and acks.value.lower() == "all":
                reading.name_unjudged(acks.key, acks, "Java takes `all` only in lower case", Effect.UNKNOWN)
            entries["acks"] = acks._replace(value=_same_acks(acks.value.lower()))
        refused = ("0", "1") if part.file in of_librdkafka else ("0",)  # the plan's checks refuse acks=1 for Java
        needs = "acks=all" if part.value("acks") in refused else "retries" if part.value("retries") == "0" else ""
        if side == "producer" and part.value("enable.idempotence") == "true" and needs:
            entry = part.entries["enable.idempotence"]
            reading.name_unjudged(entry.key, entry, f"a producer refuses it without {needs}", Effect.UNKNOWN)
        its_rules = for_librdkafka if part.file in of_librdkafka else rules
        kept = {
            f"{side}.{name}" if SHARED_KEYS.fullmatch(name) else name: entry
            for name, entry in reading.applicable(Part(part.file, entries), its_rules).entries.items()
        }
        renamed.append(Part(part.file, kept))
    reading.apply("client", renamed, rules)
