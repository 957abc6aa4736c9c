"""Reads how the applications of a RocketMQ cluster send and consume, by rocketmq-spring or by Spring Cloud Stream."""

import re
from collections.abc import Iterator, Mapping
from typing import Final

from lab.advice.brokers.rocketmq import libraries
from lab.advice.brokers.rocketmq.detection_patterns import SIGNS
from lab.advice.config_parsing.client_values import ClientValue, stated_value
from lab.advice.config_parsing.file_reading import Entry, Part, Reading
from lab.advice.config_parsing.inventory import Client, signature
from lab.advice.config_parsing.libraries import ATTEMPTS, RESENDS, Library
from lab.advice.config_parsing.mentions import NOTHING
from lab.advice.config_parsing.setting_rules import ADDRESSES, NAMES, SECURITY, Rules, shown_key
from lab.advice.config_parsing.spring_applications import applications_in, note_read_lines
from lab.advice.config_parsing.stream_keys import account_for_streams
from lab.advice.formats.cloud_stream import Binding, bindings_in
from lab.advice.formats.spring import FILE_NAME, Properties, filled_value
from lab.systems.rocketmq.settings import RETRIES_WEAK

PREFIX: Final = "rocketmq."
RETRIES = "producer.retrytimeswhensendfailed"
NEXT_SERVER = "producer.retrynextserver"
OF_BINDINGS: Final = {NEXT_SERVER: "producer.retryanotherbroker"}
"""The keys that a binding of Spring Cloud Stream spells in another way."""
RULES: Final = Rules(prefix="client.", matters=NOTHING)
_RETRIES_WEAK: Final = RETRIES_WEAK.removeprefix("client.")
_OF_CLIENTS: Final = re.compile(r"(?i)retry-?(?:times|next|another)|send-?type|consume-?from|message-?model")
"""An application without such keys has the defaults of its library, whichever profile is active."""
_OF_STARTER: Final = re.compile(
    r"accesschannel|(?:producer|(?:pull|simple)?consumer)\.(?:enablemsgtrace|customizedtracetopic|accesschannel"
    r"|sendmessagetimeout|compressmessagebodythreshold|retrytimeswhensend(?:async)?failed|retrynextserver"
    r"|maxmessagesize|messagemodel|selector(?:type|expression)|pullbatchsize|listeners\..*|requesttimeout|sslenabled"
    r"|maxattempts|consumergroup|tag|filterexpressiontype|awaitduration)"
)
"""The further properties of the starters for both protocols."""
_REPLACED: Final = {
    ADDRESSES: r"nameserver|.*\.endpoints",
    NAMES: r".*\.(group|topic|namespace\w*|instancename)",
    SECURITY: r".*(accesskey|secretkey|tlsenable)",
}


def read_clients(reading: Reading) -> None:
    """Give the lab's producers the retries of the applications, and list each client for the audit."""
    clients: list[Client] = []
    files = [file for file in reading.files if FILE_NAME.fullmatch(file.path.name)]
    folders = {file.path.parent for file in files if _OF_CLIENTS.search(file.text)}
    files = [file for file in files if file.path.parent in folders]
    for properties in applications_in(reading, files, SIGNS, [PREFIX + RETRIES, PREFIX + NEXT_SERVER]):
        note_read_lines(reading, (entry for key, entry in properties.items() if PREFIX in key), "rocketmq")
        account_for_streams(reading, properties, "rocketmq")
        clients += _of_starter(reading, properties)
        if any("stream.rocketmq." in key for key in properties) or reading.inventory.uses(libraries.CLOUD_STREAM):
            clients += map(_of_binding, bindings_in(properties, "rocketmq"))
    producers = [client for client in clients if client.side == "producer" and not client.is_assumed]
    reading.apply("client", [reading.applicable(client.part, RULES) for client in producers], RULES)
    retries = [value for client in producers for value in client.values if value.setting == RESENDS]
    if fewest := min(retries, key=lambda value: int(value.text), default=None):
        reading.tables.setdefault("load", {})["retries"] = int(fewest.text)
        reading.assumed.append(f"Producers retry a failed send {fewest.text} times, as {fewest.places[0]} says.")
        if not int(fewest.text):
            reading.conditions.append(
                f"Producers never retry ({fewest.places[0]}), so no setting makes a failed send turn to another broker."
            )
    if not reading.builds:
        reading.inventory.clients = clients


def _of_starter(reading: Reading, properties: Properties) -> Iterator[Client]:
    """Yield the producer and the consumer of rocketmq-spring. Annotations configure the latter."""
    own = {
        key.removeprefix(PREFIX): entry._replace(value=filled_value(entry, properties).strip().lower())
        for key, entry in properties.items()
        if key.startswith(PREFIX)
    }
    for key, entry in own.items():
        if kind := next((kind for kind, pattern in _REPLACED.items() if re.fullmatch(pattern, key)), ""):
            reading.replace(entry.key, kind)
        elif not _OF_STARTER.fullmatch(key):
            reading.drop(shown_key(entry, is_known=False), entry, "rocketmq-spring has no such property")
        elif key not in (RETRIES, NEXT_SERVER):
            reading.leave_out(entry.key, entry.where, "the lab's clients keep their own value")
        elif not re.fullmatch(r"\d{1,3}" if key == RETRIES else "true|false", entry.value):
            reading.drop(entry.key, entry, "its value cannot be read")
    for side in ("producer", "consumer") if own else ():
        is_shown = any(side in key.partition(".")[0] for key in own)
        yield _client(side, "", next(iter(own.values())), own, libraries.ROCKETMQ_SPRING, is_shown=is_shown)


def _of_binding(binding: Binding) -> Client:
    settings = {key: entry._replace(value=entry.value.lower()) for key, entry in binding.settings.items()}
    settings |= {key: settings[own] for key, own in OF_BINDINGS.items() if own in settings}
    return _client(binding.side, binding.name, binding.first, settings, libraries.CLOUD_STREAM, is_shown=True)


def _client(
    side: str, name: str, first: Entry, settings: Mapping[str, Entry], library: Library, *, is_shown: bool
) -> Client:
    part = Part(first.file, {})
    next_server = settings.get(NEXT_SERVER)
    if side == "producer" and next_server and next_server.value in ("true", "false"):
        part.entries[_RETRIES_WEAK] = next_server
    values = tuple(_of_producer(settings) if side == "producer" else _of_consumer(settings))
    return Client(
        side, name, part, signature(part, bool), not is_shown, library=library, values=values, is_implied=not is_shown
    )


def _of_producer(settings: Mapping[str, Entry]) -> Iterator[ClientValue]:
    if (retries := settings.get(RETRIES)) and re.fullmatch(r"\d{1,3}", retries.value):
        yield stated_value(RESENDS, retries.value, retries, meaning=f"retry-times-when-send-failed={retries.value}")
    if (kind := settings.get("producer.sendtype")) and kind.value == "oneway":
        yield stated_value(libraries.ONE_WAY, "true", kind, "send-type=Sync", "send-type=OneWay")


def _of_consumer(settings: Mapping[str, Entry]) -> Iterator[ClientValue]:
    if (start := settings.get("consumer.consumefromwhere")) and re.fullmatch(r"consume_from_\w{1,20}", start.value):
        yield stated_value(libraries.START, start.value.upper(), start)
    retries = any(key.endswith(".orderly") and entry.value == "true" for key, entry in settings.items())
    if (model := settings.get("consumer.messagemodel")) and model.value == "broadcasting" and not retries:
        yield stated_value(ATTEMPTS, "1", model, libraries.TO_CLUSTER, libraries.BROADCASTS)
