"""Finds for `lab audit` the values in server.properties with which Kafka refuses to start.

Only the settings that the lab declares are checked. Kafka ignores unknown keys.
"""

import re
from typing import Final

from lab.advice.config_parsing.file_reading import Reading
from lab.advice.config_parsing.refused_lines import POSITIVE, Allowed, one_of, value_problem
from lab.systems.kafka.settings import FLUSH, MIN_IN_SYNC, PARTITIONS

_ALLOWED: Final = {
    "log.cleanup.policy": Allowed(r"(delete|compact)( ?, ?(delete|compact))*", "delete, compact or both"),
    "compression.type": one_of("producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"),
    FLUSH: POSITIVE,
    MIN_IN_SYNC: POSITIVE,
    PARTITIONS: POSITIVE,
    "num.io.threads": POSITIVE,
    "num.network.threads": POSITIVE,
    "offsets.topic.num.partitions": POSITIVE,
    "offsets.topic.replication.factor": POSITIVE,
    "offsets.retention.minutes": POSITIVE,
    "transaction.state.log.num.partitions": POSITIVE,
    "transaction.state.log.replication.factor": POSITIVE,
    "transaction.state.log.min.isr": POSITIVE,
}
_OF_32_BITS: Final = ("log.retention.hours", "log.retention.minutes", "offsets.retention.minutes", MIN_IN_SYNC)
_LARGEST: Final = 2**31 - 1


def line_problem(reading: Reading, key: str, value: str) -> str:
    """Return why a server refuses a line of server.properties; empty if it does not."""
    is_too_large = re.fullmatch(r"\d{10,30}", value) and int(value) > _LARGEST
    if key in _OF_32_BITS and is_too_large and not reading.is_overruled(key):
        return f"{key} takes no number above {_LARGEST}"
    if key == "process.roles" and not value.isascii():
        return f"{key} takes only broker, controller, or both with a plain comma"
    return value_problem(reading, _ALLOWED, key, value)
