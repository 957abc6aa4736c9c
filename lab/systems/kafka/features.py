"""Reads and raises the levels of features, as kafka-features.sh does (KIP-584). The client library cannot."""

import struct

from confluent_kafka import KafkaError, KafkaException

from lab.systems.files.api import Node
from lab.systems.kafka.protocol import Answer, ask

METADATA_VERSION = "metadata.version"
SUPPORTED, FINALIZED = 0, 2  # the tags of these lists in the answer to ApiVersions
UPDATE_MS = 1500


def feature_levels(node: Node, tag: int) -> dict[str, int]:
    """Return the highest level of each feature that a node supports, or the level that it takes for finalized
    (ApiVersions, version 3)."""
    answer = ask(node, 18, 3, b"\0" + _compact("brokerlab") + _compact("1") + b"\0")
    if error := answer.numbers("h")[0]:
        raise KafkaException(KafkaError(error))
    answer.read(7 * (_unsigned(answer) - 1) + 4)  # the versions of requests, and the throttle time
    fields = {_unsigned(answer): Answer(answer.read(_unsigned(answer))) for _ in range(_unsigned(answer))}
    rows, levels = fields.get(tag, Answer(b"\1")), {}
    for _ in range(_unsigned(rows) - 1):
        name = rows.read(_unsigned(rows) - 1).decode()
        levels[name] = max(rows.numbers("hhx"))
    return levels


def raise_feature(node: Node, name: str, level: int) -> None:
    """Have the controller raise a feature (UpdateFeatures, version 1). Raises RuntimeError with its refusal."""
    update = _compact(name) + struct.pack(">hbx", level, 1)
    answer = ask(node, 57, 1, b"\0" + struct.pack(">ib", UPDATE_MS, 2) + update + b"\0\0")
    error, text = answer.numbers("x4xh")[0], answer.read(max(0, _unsigned(answer) - 1))
    if not error and _unsigned(answer) > 1:
        answer.read(_unsigned(answer) - 1)
        error, text = answer.numbers("h")[0], answer.read(max(0, _unsigned(answer) - 1))
    if error:
        raise RuntimeError(text.decode(errors="replace") or KafkaError(error).str())


def _compact(text: str) -> bytes:
    return bytes([len(text) + 1]) + text.encode()


def _unsigned(answer: Answer) -> int:
    value = shift = 0
    while (byte := answer.read(1)[0]) & 0x80:
        value, shift = value | (byte & 0x7F) << shift, shift + 7
    return value | byte << shift
