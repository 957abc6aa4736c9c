"""Lists the valid names of Kafka's settings by running the release's own classes, and suggests one for a typo."""

import functools
import re
import subprocess

from checkers.text.formatting import spelling_hint
from lab.systems.interface.versions import version_numbers
from lab.systems.kafka.java_command import java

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
