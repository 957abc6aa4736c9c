"""How NATS shows in charts, templates, scripts and Terraform."""

from typing import Final

from lab.systems.reading.mentions import (
    GAP,
    client_settings,
    command,
    declaration,
    resources,
)
from lab.systems.reading.signs import Signs

_MENTIONS: Final = (
    resources(r"jetstream\.nats\.io", "account"),
    command(
        rf"(?<![\w.-])nats(?![\w.:/-]){GAP}(?<![\w-])(?:stream|str|s|consumer|con|c|kv|object|obj)"
        r"""["',\s-]+(?:add|create|edit|update|copy)\b""",
        "creates or changes a stream or a consumer",
    ),
    declaration(r'resource +"jetstream_(?:stream|consumer|kv_bucket|obj_bucket)"', "a stream or a consumer"),
    *client_settings(
        "nats|jetstream", r"ack[._-]?(?:policy|wait)|max[._-]?deliver|deliver[._-]?policy", ("ack", "deliver")
    ),
)

SIGNS: Final = Signs(
    title="NATS",
    words=("nats", "jetstream"),
    servers=r"nats(?:-(?:server|cluster|jetstream))?",
    topic_kinds=("Stream", "Consumer"),
    kinds=r"natscluster",
    keys=r"jetstream\s*[:=]?\s*\{|store_dir\b|nats-route://|max_file_store|\n  jetstream:\n",
    identity=r"\bcluster\s*[:=]?\s*\{[^{}]{0,500}?\bname\s*[:= ]\s*\"?([\w.-]+)",
    mentions=_MENTIONS,
    archive=r"nats(?:-server-v|:)(2\.\d+(?:\.\d+)?)",
    copies=r"topic\.num_replicas",
    releases=("2.9.25", "2.10.27", "2.11.17", "2.12.1", "2.14.11", "2.15.4"),
)
