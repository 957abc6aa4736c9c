"""Reads and raises Kafka's feature levels, as kafka-features.sh does (KIP-584). The client library cannot."""

import struct

from confluent_kafka import KafkaError, KafkaException

from lab.systems.kafka.protocol import API_VERSIONS, Answer, ask, compact, unsigned
from lab.systems.system_files.api import Node

METADATA_VERSION = "metadata.version"
SUPPORTED, FINALIZED = 0, 2  # the tags of these lists in the answer to ApiVersions
UPDATE_MS = 1500
QUORUM_VERSION = "kraft.version"
PREVIEWS = {"eligible.leader.replicas.version": 26, "share.version": 28, "streams.version": 29}
"""Features that servers support before a release turns them on, each with the metadata.version of that release."""


def feature_levels(node: Node, tag: int) -> dict[str, int]:
    """Return the highest level of each feature that a node supports, or the level that it takes for finalized
    (ApiVersions). Version 3, the newest before Kafka 3.9, omits the supported features that can be turned off."""
    for version in (4, 3):
        answer = ask(node, API_VERSIONS, version, b"\0" + compact("brokerlab") + compact("1") + b"\0")
        if (error := answer.numbers("h")[0]) != KafkaError.UNSUPPORTED_VERSION:
            break
    if error:
        raise KafkaException(KafkaError(error))
    answer.read(7 * (unsigned(answer) - 1) + 4)  # the versions of requests, and the throttle time
    fields = {unsigned(answer): Answer(answer.read(unsigned(answer))) for _ in range(unsigned(answer))}
    rows = fields.get(tag, Answer(b"\1"))
    levels = {}
    for _ in range(unsigned(rows) - 1):
        name = rows.read(unsigned(rows) - 1).decode()
        levels[name] = max(rows.numbers("hhx"))
    return levels


def raise_all_features(node: Node) -> dict[str, int]:
    """Raise the features to the levels of the node's release, as the option --release-version does, and return these.
    kraft.version stays, since it would turn the fixed voters into a dynamic quorum."""
    supported = feature_levels(node, SUPPORTED)
    finalized = feature_levels(node, FINALIZED)
    release = supported[METADATA_VERSION]
    left_alone = {QUORUM_VERSION, *(name for name, since in PREVIEWS.items() if release < since)}
    levels = {METADATA_VERSION: release}  # comes first, since the others depend on it
    levels |= {name: level for name, level in supported.items() if level and name not in left_alone}
    for name, level in levels.items():
        if finalized.get(name, 0) < level:
            raise_feature(node, name, level)
    return levels


def raise_feature(node: Node, name: str, level: int) -> None:
    """Have the controller raise a feature (UpdateFeatures, version 1). Raises RuntimeError with its refusal."""
    update = compact(name) + struct.pack(">hbx", level, 1)
    answer = ask(node, 57, 1, b"\0" + struct.pack(">ib", UPDATE_MS, 2) + update + b"\0\0")
    error = answer.numbers("x4xh")[0]
    text = answer.read(max(0, unsigned(answer) - 1))
    if not error and unsigned(answer) > 1:
        answer.read(unsigned(answer) - 1)
        error = answer.numbers("h")[0]
        text = answer.read(max(0, unsigned(answer) - 1))
    if error:
        raise RuntimeError(text.decode(errors="replace") or KafkaError(error).str())
