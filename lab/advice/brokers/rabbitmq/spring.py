"""Reads how the Spring Boot applications of a RabbitMQ cluster send and acknowledge."""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Final, NamedTuple

from lab.advice.brokers.rabbitmq.detection_patterns import SIGNS
from lab.advice.brokers.rabbitmq.libraries import CLOUD_STREAM, SPRING_AMQP
from lab.advice.brokers.rabbitmq.spring_failures import binding_values, listener_values, template_values
from lab.advice.config_parsing.file_reading import Entry, Part, Reading, without
from lab.advice.config_parsing.inventory import Client, signature
from lab.advice.config_parsing.ledger import Effect
from lab.advice.config_parsing.setting_rules import ADDRESSES, SECURITY, Rules
from lab.advice.config_parsing.spring_applications import applications_in, note_read_lines
from lab.advice.config_parsing.stream_keys import account_for_streams
from lab.advice.formats.cloud_stream import Binding, bindings_in
from lab.advice.formats.spring import FILE_NAME, Properties, filled_value
from lab.plan.settings.formats.text_files import TextFile

PREFIX: Final = "spring.rabbitmq."
CONFIRM_TYPE: Final = f"{PREFIX}publisher-confirm-type"
APPLICATION: Final = "spring.application.name"
OF_PRODUCERS: Final = frozenset({"confirms", "mandatory"})
NO_SUCH_SETTING: Final = "the lab's clients have no such setting"
MAY_LOSE: Final = r"listener\.\w+\.(defaultrequeuerejected|retry\..*)|template\.retry\..*"
OF_SPRING: Final = (
    r"(?:cache|stream|listener\.stream|addresses)\..*|addressshufflemode|(?:connection|channelrpc)timeout|dynamic"
    r"|requestedchannelmax|maxinboundmessagebodysize|template\.(?:exchange|routingkey|defaultreceivequeue"
    r"|(?:receive|reply)timeout|observationenabled|allowedlistpatterns.*)|listener\.(?:simple|direct)\.(?:acknowledgemode"
    r"|prefetch|autostartup|(?:max)?concurrency|consumersperqueue|batchsize|transactionsize|consumerbatchenabled"
    r"|debatchingenabled|forcestop|idleeventinterval|missingqueuesfatal|observationenabled)"
)
"""Spring Boot's further properties for RabbitMQ, which decide no loss or are for the other kind of container."""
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
OF_BINDINGS: Final = {
    "producer": ("producer.deliverymode", "delivery_mode"),
    "consumer": ("consumer.acknowledgemode", "auto_ack"),
}
"""By side, the property of a binding of Spring Cloud Stream and the lab's setting for it."""
VALUES: Final[Mapping[str, Mapping[str, str]]] = {
    "delivery_mode": {"persistent": "2", "non_persistent": "1"},
    "confirms": {"none": "false", "simple": "true", "correlated": "true"},
    "auto_ack": {"none": "true", "auto": "false", "manual": "false"},  # Spring's "auto" acknowledges after the listener
}
VARIABLES: Final = tuple(
    PREFIX + key.format(container=container)
    for key in (*NAMES, "listener.{container}.defaultrequeuerejected", "listener.{container}.retry.enabled")
    for container in ("simple", "direct")
)
"""The properties whose variables are read."""


def read_clients(reading: Reading, files: Sequence[TextFile]) -> None:
    """Put the settings of the applications, each of which is a folder, into the plan, and list each for the audit."""
    spring = [file for file in files if FILE_NAME.fullmatch(file.path.name)]
    applications = []
    for properties in applications_in(reading, spring, SIGNS, VARIABLES):
        account_for_streams(reading, properties, "rabbit")
        has_environments = any(f".environment.{PREFIX}" in key for key in properties)  # a mention names these
        bindings = [] if has_environments else [*bindings_in(properties, "rabbit")]
        entries = [entry for key, entry in properties.items() if key.startswith(PREFIX)]
        if first := next(iter([*entries, *(binding.first for binding in bindings)]), None):
            applications.append(_Application(properties, Part(first.file, _settings(reading, properties)), bindings))
        note_read_lines(reading, (binding.first for binding in bindings), "cloud")
    has_confirms = any("confirms" in application.part.entries for application in applications)
    clients = [client for application in applications for client in _clients(reading, application, has_confirms)]
    reading.apply_clients(clients, _apply_clients)


class _Application(NamedTuple):
    properties: Properties
    part: Part
    bindings: Sequence[Binding]

    def below(self, key: str) -> dict[str, Entry]:
        """Return the properties below one of Spring AMQP, with their placeholders filled in."""
        return {
            name.removeprefix(f"{PREFIX}{key}."): entry._replace(value=filled_value(entry, self.properties).strip())
            for name, entry in self.properties.items()
            if name.startswith(f"{PREFIX}{key}.")
        }


def _clients(reading: Reading, application: _Application, has_confirms: bool) -> Iterator[Client]:
    """Yield the producer and the consumer of an application, and one for each of its bindings. Beside an application
    that ``has_confirms``, another that has none may well send nothing."""
    properties = application.properties
    part = application.part
    name = properties[APPLICATION].value if APPLICATION in properties else ""
    readable, unread = reading.readable(part, RULES)
    sending = without(readable, readable.entries.keys() - OF_PRODUCERS)
    receiving = without(readable, OF_PRODUCERS)
    is_implied = "confirms" not in part.entries
    if is_implied:
        sending.entries["confirms"] = Entry(CONFIRM_TYPE, "false", part.file, 0)
    is_assumed = is_implied and (has_confirms or bool(application.bindings))
    producer = Client("producer", name, sending, signature(sending, bool), is_assumed, unread & OF_PRODUCERS)
    values = tuple(template_values(application.below("template")))
    yield replace(producer, library=SPRING_AMQP, values=values, is_implied=is_implied)
    consumer = Client("consumer", name, receiving, signature(receiving, bool), unread=unread - OF_PRODUCERS)
    values = tuple(listener_values(application.below(f"listener.{_container(properties)}")))
    yield replace(consumer, library=SPRING_AMQP, values=values)
    for binding in application.bindings:
        own = Part(binding.first.file, {})
        if binding.side == "producer":  # the audit has the default from the library
            own.entries.update({key: entry for key, entry in sending.entries.items() if entry.line or reading.builds})
        key, setting = OF_BINDINGS[binding.side]
        if entry := binding.settings.get(key):
            own.entries[setting] = entry._replace(value=_converted(setting, entry.value.lower().replace("-", "_")))
        own, unread = reading.readable(own, RULES)
        client = Client(binding.side, f"{name} {binding.name}", own, signature(own, bool), unread=unread)
        yield replace(client, library=CLOUD_STREAM, values=tuple(binding_values(binding)))


def _container(properties: Properties) -> str:
    kind = properties.get(f"{PREFIX}listener.type")
    return kind.value.lower() if kind else "simple"


def _apply_clients(reading: Reading, clients: Sequence[Client]) -> None:
    parts = [reading.applicable(client.part, RULES) for client in clients]
    confirms = [part.entries["confirms"] for part in parts if "confirms" in part.entries]
    if any(not entry.line for entry in confirms) and not reading.is_overruled("client.confirms"):
        reading.assumed.append(
            f"Producers send without confirms, as is Spring's default without {CONFIRM_TYPE}; if your code asks for "
            "them, add --set client.confirms=true."
        )
    for name in dict.fromkeys((*NAMES.values(), "delivery_mode")):
        having = [Part(part.file, {name: part.entries[name]}) for part in parts if name in part.entries]
        reading.apply("client", having, RULES)
    if parts and reading.value("client.confirms") == "true":
        reading.rely_on("Producers count a message as sent only after its confirm, which Spring leaves to them.")


def _settings(reading: Reading, properties: Properties) -> dict[str, Entry]:
    own = {key.removeprefix(PREFIX): entry for key, entry in properties.items() if key.startswith(PREFIX)}
    own.pop("listener.type", None)
    container = _container(properties)
    settings = {}
    for key, name in NAMES.items():
        if entry := own.pop(key.format(container=container), None):
            settings[name] = entry._replace(value=_converted(name, filled_value(entry, properties).strip().lower()))
    for key, entry in own.items():
        if re.fullmatch(r"host|port|addresses|virtualhost", key):
            reading.replace(entry.key, ADDRESSES)
        elif re.fullmatch(r"username|password|ssl\..*", key):
            reading.replace(entry.key, SECURITY)
        elif re.fullmatch(MAY_LOSE, key) and reading.builds:  # the audit judges these
            reading.drop(entry.key, entry, NO_SUCH_SETTING)
        elif re.fullmatch(f"{MAY_LOSE}|{OF_SPRING}", key):
            reading.leave_out(entry.key, entry.where, NO_SUCH_SETTING)
        else:
            reading.drop(entry.key, entry, "Spring Boot has no such property", Effect.NONE)
    return settings


def _converted(name: str, value: str) -> str:
    if name == "heartbeat" and (duration := re.fullmatch(r"(?:pt)?(\d{1,9})(ms|s|m)", value)):
        return str(int(duration[1]) * {"ms": 1, "s": 1000, "m": 60_000}[duration[2]] // 1000)
    return VALUES.get(name, {}).get(value, value)
