"""How NATS shows in charts, templates, scripts and Terraform."""

from typing import Final

from lab.systems.signs import Signs

SIGNS: Final = Signs(
    title="NATS",
    words=("nats", "jetstream"),
    servers=r"nats(?:-(?:server|cluster|jetstream))?",
    topic_kinds=("Stream", "Consumer"),
    kinds=r"natscluster",
    keys=r"jetstream\s*[:=]?\s*\{|store_dir\b|nats-route://|max_file_store|\n  jetstream:\n",
    identity=r"\bcluster\s*[:=]?\s*\{[^{}]{0,500}?\bname\s*[:= ]\s*\"?([\w.-]+)",
    archive=r"nats(?:-server-v|:)(2\.\d+(?:\.\d+)?)",
    copies=r"topic\.num_replicas",
    releases=("2.9.25", "2.10.27", "2.11.17", "2.12.1", "2.14.11", "2.15.4"),
)
