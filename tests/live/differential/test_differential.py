"""The vendors' own software loads drawn files. The audit must read the same settings, or say that it has not judged."""

import json
import random

import pytest
import yaml

from lab.advice.audit.sources import AuditOptions, audit_source
from lab.errors import PlanError
from tests.examples import THOROUGH
from tests.live.differential import drawn_files, vendors

FILES = 300 if THOROUGH else 25
READERS = {
    "valkey": (
        "valkey.conf",
        "appendonly appendfsync no-appendfsync-on-rewrite min-replicas-to-write maxmemory-policy save",
    ),
    "nats": ("nats.conf", "sync_interval"),
    "kafka": (
        "server.properties",
        "min.insync.replicas default.replication.factor unclean.leader.election.enable log.retention.hours",
    ),
    "java_producer": ("producer.properties", "acks enable.idempotence"),
    "librdkafka": ("producer.properties", "acks enable.idempotence"),
    "rocketmq": ("broker.conf", "brokerRole flushDiskType transientStorePoolEnable fileReservedTime"),
    "rabbitmq": ("rabbitmq.conf", "cluster_partition_handling net_ticktime"),
    "java_consumer": ("consumer.properties", "enable.auto.commit auto.offset.reset"),
    "librdkafka_consumer": ("consumer.properties", "enable.auto.commit auto.offset.reset"),
    "nats_stream": ("orders.json", "topic.storage topic.retention topic.discard topic.persist_mode topic.num_replicas"),
    "nats_consumer": ("bill.json", "client.ack_policy client.deliver_policy client.max_deliver"),
    "rabbitmq_definitions": ("definitions.json", "topic.x-queue-type"),
}
NATS = {"nats.conf": "jetstream { store_dir: store }\n"}
BESIDE = {
    "rabbitmq_definitions": {"rabbitmq.conf": "cluster_partition_handling = pause_minority\n"},
    "nats_stream": NATS,
    "nats_consumer": NATS | {"orders.json": json.dumps({"name": "ORDERS", "subjects": ["orders"], "storage": "file"})},
}
COMMANDS = {
    "valkey": ("valkey/valkey", "valkey-server"),
    "nats": ("nats", "nats-server -c"),
    "kafka": ("apache/kafka", "/opt/kafka/bin/kafka-server-start.sh"),
}


def write_command(path, system, options):
    """Write a compose file that starts the server with its file and these options, and save them for the vendor."""
    image, program = COMMANDS[system]
    service = {
        "image": f"{image}:{vendors.VERSIONS[system]}",
        "command": [*program.split(), f"/conf/{path.name}", *options],
        "volumes": [f"./{path.name}:/conf/{path.name}"],
    }
    (path.parent / "compose.yml").write_text(yaml.safe_dump({"services": {"a": service}}))
    path.parent.with_suffix(".options").write_text("".join(f"{option}\n" for option in options))


def disagreement(path, loaded, names):
    """Return how the audit's reading of a file differs from the vendor's; empty if it does not."""
    has_others = any(
        path.with_name(name).exists() for name in {"compose.yml", "nats.conf", "rabbitmq.conf"} - {path.name}
    )
    try:
        source = path.parent if has_others else path
        audit = audit_source(source, AuditOptions(replicas=3 if path.name == "valkey.conf" else None)).worst
    except PlanError as refusal:
        return "" if loaded is None else f"the audit refuses it: {refusal}"
    if any(finding.is_undecided for finding in audit.findings):
        return ""
    # The server refuses an unknown member of JSON, which the command `nats` drops before. The audit must name it.
    if loaded is None and path.suffix == ".json" and any("zebra" in one.what.lower() for one in audit.unjudged_items):
        return ""
    is_refused = any(finding.rule == "refused-at-start" for finding in audit.findings)
    if is_refused or loaded is None:
        return "" if is_refused == (loaded is None) else f"only the {'audit' if is_refused else 'vendor'} refuses it"
    values = audit.groups[0].judged.subject.values
    differing = (name for name in names if not values.has(name, loaded[name]))
    return ", ".join(f"{name} is {loaded[name]!r}, and not {values.get(name)!r}" for name in differing)


CASES = [*((reader, "file") for reader in READERS), *((reader, "options") for reader in COMMANDS)]
MARKS = {"rabbitmq_definitions": pytest.mark.thorough}  # it starts the whole server


@pytest.mark.parametrize(("reader", "form"), [pytest.param(*case, marks=MARKS.get(case[0], ())) for case in CASES])
def test_the_audit_reads_drawn_files_as_the_vendor_does(tmp_path, reader, form):
    name, settings = READERS[reader]
    paths = [tmp_path / str(seed) / name for seed in range(60 if reader in MARKS else FILES)]
    for seed, path in enumerate(paths):
        path.parent.mkdir()
        draw = random.Random(seed)
        path.write_bytes(getattr(drawn_files, reader)(draw).encode())
        for other, text in BESIDE.get(reader, {}).items():
            path.with_name(other).write_text(text)
        if form == "options":
            write_command(path, reader, getattr(drawn_files, f"{reader}_options")(draw))
    results = getattr(vendors, reader)(paths)
    assert any(results)
    differences = {
        path.read_text() + " ".join(vendors.options_of(path)): why
        for path, loaded in zip(paths, results, strict=True)
        if (why := disagreement(path, loaded, settings.split()))
    }
    assert not differences, "\n".join(
        [f"{len(differences)} files", *(f"{why}: {text!r}" for text, why in differences.items())]
    )
