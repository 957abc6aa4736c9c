"""Reads and raises the levels of features, as kafka-features.sh does (KIP-584). The client library cannot."""

import struct

from confluent_kafka import KafkaError, KafkaException

from lab.systems.files.api import Node
from lab.systems.kafka.protocol import Answer, ask, compact, unsigned

METADATA_VERSION = "metadata.version"
SUPPORTED, FINALIZED = 0, 2  # the tags of these lists in the answer to ApiVersions
UPDATE_MS = 1500


def feature_levels(node: Node, tag: int) -> dict[str, int]:
    """Return the highest level of each feature that a node supports, or the level that it takes for finalized
    (ApiVersions, version 3)."""
    answer = ask(node, 18, 3, b"\0" + compact("brokerlab") + compact("1") + b"\0")
    if error := answer.numbers("h")[0]:
        raise KafkaException(KafkaError(error))
    answer.read(7 * (unsigned(answer) - 1) + 4)  # the versions of requests, and the throttle time
    fields = {unsigned(answer): Answer(answer.read(unsigned(answer))) for _ in range(unsigned(answer))}
    rows, levels = fields.get(tag, Answer(b"\1")), {}
    for _ in range(unsigned(rows) - 1):
        name = rows.read(unsigned(rows) - 1).decode()
        levels[name] = max(rows.numbers("hhx"))
    return levels


def raise_feature(node: Node, name: str, level: int) -> None:
    """Have the controller raise a feature (UpdateFeatures, version 1). Raises RuntimeError with its refusal."""
    update = compact(name) + struct.pack(">hbx", level, 1)
    answer = ask(node, 57, 1, b"\0" + struct.pack(">ib", UPDATE_MS, 2) + update + b"\0\0")
    error, text = answer.numbers("x4xh")[0], answer.read(max(0, unsigned(answer) - 1))
    if not error and unsigned(answer) > 1:
        answer.read(unsigned(answer) - 1)
        error, text = answer.numbers("h")[0], answer.read(max(0, unsigned(answer) - 1))
    if error:
        raise RuntimeError(text.decode(errors="replace") or KafkaError(error).str())
