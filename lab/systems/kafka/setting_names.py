"""Whose setting a name is: the servers', the topic's or the client's. Kafka's own classes and librdkafka are asked."""

import difflib
import functools
import os
import re
import shutil
import subprocess
from decimal import Decimal

from confluent_kafka import KafkaException, Producer

from lab.systems.files.api import Settings
from lab.systems.kafka.java import settings as java_settings
from lab.systems.rocketmq.apache.release import UNVERIFIED
from lab.systems.servers import server_folder

JVM = ("-Xmx384m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData", *UNVERIFIED)


SHARED_NAMES = ("compression.type", "message.max.bytes", "fetch.max.bytes", "request.timeout.ms",
                "connections.max.idle.ms", "socket.connection.setup.", "socket.receive.buffer.bytes",
                "socket.send.buffer.bytes", "ssl.", "sasl.", "client.quota.")  # fmt: skip
"""Beginnings of names that librdkafka has, too. Outside of [client] they mean the servers' setting."""
USUAL_OF_CLIENT = (
    "acks linger.ms batch.size retries retry.backoff.ms enable.idempotence compression.type delivery.timeout.ms "
    "request.timeout.ms max.in.flight.requests.per.connection auto.offset.reset enable.auto.commit session.timeout.ms "
    "enable.auto.offset.store auto.commit.interval.ms heartbeat.interval.ms max.poll.interval.ms isolation.level "
    "group.protocol partition.assignment.strategy topic.metadata.refresh.interval.ms"
)


def table(settings: Settings, kind: str) -> dict[str, str]:
    """Return the settings of the "broker", the "topic" or the "client", as Kafka spells them. A name outside of [topic]
    and [client] is the servers', unless only librdkafka has it."""
    tables: dict[str, dict[str, str]] = {"broker": {}, "topic": {}, "client": {}}
    for key in sorted(settings, key=lambda key: key.startswith("client.")):  # [client] overrules a bare name
        prefix, _, rest = key.partition(".")
        if key.startswith(SHARED_NAMES):
            tables["broker"][key] = settings[key]
        elif prefix in ("topic", "client"):
            tables[prefix][rest] = settings[key]
        else:
            tables["client" if librdkafka_has(key) else "broker"][key] = settings[key]
    return tables[kind]


def consumer_table(settings: Settings) -> dict[str, str]:
    return java_settings.settings_of(table(settings, "client"), "consumer")


def with_hint(refusal: str) -> str:
    """Return a refusal of librdkafka with the usual setting that an unknown name resembles; it lists none itself."""
    unknown = re.findall(r'No such configuration property: "([^"]+)"', refusal)
    near = (one for name in unknown for one in difflib.get_close_matches(name, USUAL_OF_CLIENT.split(), 1))
    return refusal + "".join(f"; did you mean {one}?" for one in near)


@functools.cache
def librdkafka_has(name: str) -> bool:
    try:
        Producer({name: "", "?": ""})  # refuses the first unknown name, so no producer is made
    except KafkaException as error:
        return f'No such configuration property: "{name}"' not in error.args[0].str()
    return True


@functools.cache
def documented_names(version: str, kind: str) -> list[str]:
    """Return the names of the settings of a "broker" or a "topic", from the manual that Kafka's classes print."""
    main = {"broker": "kafka.server.KafkaConfig", "topic": "org.apache.kafka.storage.internals.log.LogConfig"}[kind]
    manual = subprocess.run([*java(version), main], capture_output=True, text=True, timeout=120, check=True).stdout
    return re.findall(rf'id="{kind}configs_([^"]+)"', manual)


def parsed(value: str) -> object:
    """Return a value in a form in which 1 equals 1.0, and "a, b" equals "a,b"."""
    try:
        return Decimal(value)
    except ArithmeticError:
        return [part.strip() for part in value.split(",")]


def jvm() -> list[str]:
    return [shutil.which("java", path=f"{os.environ.get('JAVA_HOME', '/usr')}/bin") or "java", *JVM]


def java(version: str) -> list[str]:
    return [*jvm(), "-cp", f"{server_folder('kafka', version)}/*"]
