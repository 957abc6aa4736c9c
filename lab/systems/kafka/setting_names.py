"""Lists the valid names of Kafka's settings by running the release's own classes, and builds the `java` command."""

import functools
import re
import subprocess
from decimal import Decimal

from checkers.text.formatting import spelling_hint
from lab.systems.downloads.class_archives import ClassArchive
from lab.systems.downloads.jvm_locale import locale_prefix
from lab.systems.interface.versions import version_numbers
from lab.systems.servers import server_folder
from lab.systems.toolchains.java_releases import UNVERIFIED
from lab.systems.toolchains.jdk import java_program

JVM = ("-Xmx384m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData", *UNVERIFIED)
LOG_TIMES = (
    "-Dorg.slf4j.simpleLogger.showDateTime=true",
    "-Dorg.slf4j.simpleLogger.dateTimeFormat=yyyy-MM-dd'T'HH:mm:ss.SSS",
)


USUAL_OF_CLIENT = (
    "acks linger.ms batch.size retries retry.backoff.ms enable.idempotence compression.type delivery.timeout.ms "
    "request.timeout.ms max.in.flight.requests.per.connection auto.offset.reset enable.auto.commit session.timeout.ms "
    "enable.auto.offset.store auto.commit.interval.ms heartbeat.interval.ms max.poll.interval.ms isolation.level "
    "group.protocol partition.assignment.strategy topic.metadata.refresh.interval.ms"
)


def with_hint(refusal: str) -> str:
    """Return a refusal of librdkafka with the usual setting that an unknown name resembles; it lists none itself."""
    unknown = re.findall(r'No such configuration property: "([^"]+)"', refusal)
    return refusal + "".join(spelling_hint(name, USUAL_OF_CLIENT.split()) for name in unknown)


@functools.cache
def documented_names(version: str, kind: str) -> list[str]:
    """Return the names of the settings of a "broker" or a "topic", from the manual that Kafka's classes print."""
    main = {"broker": "kafka.server.KafkaConfig", "topic": "org.apache.kafka.storage.internals.log.LogConfig"}[kind]
    if kind == "topic" and () < version_numbers(version) < (3, 5):
        main = "kafka.log.LogConfig"
    manual = subprocess.run([*java(version), main], capture_output=True, text=True, timeout=120, check=True).stdout
    return re.findall(rf'id="{kind}configs_([^"]+)"', manual)


def parsed(value: str) -> object:
    """Return a value in a form in which 1 equals 1.0, and "a, b" equals "a,b"."""
    try:
        return Decimal(value)
    except ArithmeticError:
        return [part.strip() for part in value.split(",")]


def jvm() -> list[str]:
    return [*locale_prefix(), java_program() or "java", *JVM]


def class_archive(version: str) -> ClassArchive:
    """Return the archive for the command of `java`."""
    return ClassArchive(java_program() or "java", server_folder("kafka", version))


def java(version: str) -> list[str]:
    return [*jvm(), *LOG_TIMES, "-cp", f"{server_folder('kafka', version)}/*"]
