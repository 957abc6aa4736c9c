"""Reads how the Spring Boot applications of a RabbitMQ cluster send and acknowledge."""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from lab.settings.formats.spring import FILE_NAME, Properties, filled_value
from lab.settings.formats.text_files import TextFile
from lab.systems.rabbitmq.signs import SIGNS
from lab.systems.reading.file_reading import ADDRESSES, SECURITY, Entry, Part, Reading, Rules, without
from lab.systems.reading.inventory import Client, signature
from lab.systems.reading.spring_applications import application_properties

PREFIX: Final = "spring.rabbitmq."
CONFIRM_TYPE: Final = f"{PREFIX}publisher-confirm-type"
APPLICATION: Final = "spring.application.name"
OF_PRODUCERS: Final = frozenset({"confirms", "mandatory"})
NO_SUCH_SETTING: Final = "the lab's clients have no such setting"
MAY_LOSE: Final = r"listener\.\w+\.(defaultrequeuerejected|retry\..*)|template\.retry\..*"
RULES: Final = Rules(prefix="client.", matters="confirms|auto_ack")
NAMES: Final = {
    "publisherconfirms": "confirms",  # up to Spring Boot 2.1
    "publisherconfirmtype": "confirms",
    "publisherreturns": "mandatory",
    "template.mandatory": "mandatory",
    "requestedheartbeat": "heartbeat",
    "listener.{container}.acknowledgemode": "auto_ack",
    "listener.{container}.prefetch": "prefetch_count",
}
"""The lab's setting for each property in its uniform spelling. Of two properties, the later one counts."""
VALUES: Final[Mapping[str, Mapping[str, str]]] = {
    "confirms": {"none": "false", "simple": "true", "correlated": "true"},
    "auto_ack": {"none": "true", "auto": "false", "manual": "false"},  # Spring's "auto" acknowledges after the listener
}


def read_clients(reading: Reading, files: Sequence[TextFile]) -> None:
    """Put the settings of the applications, each of which is a folder, into the plan, and list each for the audit."""
    spring = [file for file in files if FILE_NAME.fullmatch(file.path.name)]
    applications = []
    for folder in dict.fromkeys(file.path.parent for file in spring if "rabbitmq" in file.text.lower()):
        properties = application_properties(reading, [file for file in spring if file.path.parent == folder], SIGNS)
        if first := next((entry for key, entry in properties.items() if key.startswith(PREFIX)), None):
            name = properties[APPLICATION].value if APPLICATION in properties else ""
            applications.append((name, Part(first.file, _settings(reading, properties))))
    reading.apply_clients([*_clients(reading, applications)], _apply_clients)


def _clients(reading: Reading, applications: Sequence[tuple[str, Part]]) -> Iterator[Client]:
    """Yield the producer and the consumer of each application. Beside one that asks for confirms, another that does
    not may well send nothing."""
    has_confirms = any("confirms" in part.entries for _, part in applications)
    for name, part in applications:
        readable, unread = reading.readable(part, RULES)
        producer, consumer = without(readable, readable.entries.keys() - OF_PRODUCERS), without(readable, OF_PRODUCERS)
        if "confirms" not in part.entries:
            producer.entries["confirms"] = Entry(CONFIRM_TYPE, "false", part.file, 0)
        is_assumed = has_confirms and "confirms" not in part.entries
        yield Client("producer", name, producer, signature(producer, bool), is_assumed, unread & OF_PRODUCERS)
        yield Client("consumer", name, consumer, signature(consumer, bool), unread=unread - OF_PRODUCERS)


def _apply_clients(reading: Reading, clients: Sequence[Client]) -> None:
    parts = [reading.applicable(client.part, RULES) for client in clients]
    confirms = [part.entries["confirms"] for part in parts if "confirms" in part.entries]
    if any(not entry.line for entry in confirms) and not reading.is_overruled("client.confirms"):
        reading.assumed.append(
            f"Producers send without confirms, as is Spring's default without {CONFIRM_TYPE}; if your code asks for "
            "them, add --set client.confirms=true."
        )
    for name in dict.fromkeys(NAMES.values()):
        having = [Part(part.file, {name: part.entries[name]}) for part in parts if name in part.entries]
        reading.apply("client", having, RULES)
    if parts and reading.value("client.confirms") == "true":
        reading.assumed.append("Producers count a message as sent only after its confirm, which Spring leaves to them.")


def _settings(reading: Reading, properties: Properties) -> dict[str, Entry]:
    own = {key.removeprefix(PREFIX): entry for key, entry in properties.items() if key.startswith(PREFIX)}
    container = own.pop("listener.type").value.lower() if "listener.type" in own else "simple"
    settings = {}
    for key, name in NAMES.items():
        if entry := own.pop(key.format(container=container), None):
            settings[name] = entry._replace(value=_converted(name, filled_value(entry, properties).strip().lower()))
    for key, entry in own.items():
        if re.fullmatch(r"host|port|addresses|virtualhost", key):
            reading.replace(entry.key, ADDRESSES)
        elif re.fullmatch(r"username|password|ssl\..*", key):
            reading.replace(entry.key, SECURITY)
        elif re.fullmatch(MAY_LOSE, key):
            reading.drop(entry.key, entry, NO_SUCH_SETTING)
        else:
            reading.leave_out(entry.key, entry.where, NO_SUCH_SETTING)
    return settings


def _converted(name: str, value: str) -> str:
    if name == "heartbeat" and (duration := re.fullmatch(r"(?:pt)?(\d{1,9})(ms|s|m)", value)):
        return str(int(duration[1]) * {"ms": 1, "s": 1000, "m": 60_000}[duration[2]] // 1000)
    return VALUES.get(name, {}).get(value, value)
