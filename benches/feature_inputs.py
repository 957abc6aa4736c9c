"""Generates inputs of any size for `python -m benches against`: configuration files, histories, logs and plans.

Each function takes the path to write and a size, and writes the same input every time.
"""

import json
import shutil
from pathlib import Path
from typing import Any, Final

from benches import generated_histories, harnesses
from benches.history_file import write_history
from checkers import Operation
from lab.version import ROOT

EXAMPLES: Final = ROOT / "examples" / "audit"
HOUR_MS: Final = 3_600_000


def _topics(system: str, folder: Path, count: int) -> list[tuple[str, int, int]]:
    """Copy the example of a system, and return a name, a number of replicas and a retention for each topic. Up to
    2,100 topics, no two have the same settings."""
    shutil.copytree(EXAMPLES / system, folder)
    return [(f"team{n % 20}-topic-{n}", 1 + n % 3, HOUR_MS * (1 + n % 700)) for n in range(count)]


def kafka_topics(folder: Path, count: int) -> None:
    """Write Kafka's example with a dump of topics."""
    lines = []
    for name, replicas, ms in _topics("kafka", folder, count):
        ids = ",".join("123"[:replicas])
        lines.append(f"Topic: {name}\tPartitionCount: 6\tReplicationFactor: {replicas}\tConfigs: retention.ms={ms}")
        lines += [f"\tTopic: {name}\tPartition: {n}\tLeader: 1\tReplicas: {ids}\tIsr: {ids}" for n in range(6)]
    (folder / "topics.txt").write_text("\n".join(lines))


def nats_streams(folder: Path, count: int) -> None:
    """Write the example of NATS with a list of streams."""
    streams = [
        {"name": name, "subjects": [f"{name}.>"], "num_replicas": replicas, "max_age": ms * 10**6}
        for name, replicas, ms in _topics("nats", folder, count)
    ]
    (folder / "orders.json").write_text(json.dumps(streams, indent=2))


def rabbitmq_queues(folder: Path, count: int) -> None:
    """Write RabbitMQ's example with exported definitions: queues with bindings, and a policy for each team. A queue
    with one replica is a classic one."""
    queues = []
    for name, replicas, ms in _topics("rabbitmq", folder, count):
        quorum = {"x-queue-type": "quorum", "x-quorum-initial-group-size": replicas} if replicas > 1 else {}
        queues.append({"name": name, "vhost": "/", "durable": True, "arguments": {**quorum, "x-message-ttl": ms}})
    policies = [
        {"name": f"team{n}", "vhost": "/", "pattern": f"^team{n}-", "definition": {"max-length": 10_000 * (1 + n)}}
        for n in range(20)
    ]
    binding = {"source": "events", "vhost": "/", "destination_type": "queue"}
    definitions = {
        "rabbit_version": "4.2.5",
        "queues": queues,
        "policies": policies,
        "exchanges": [{"name": "events", "vhost": "/", "type": "direct", "durable": True}],
        "bindings": [{**binding, "destination": queue["name"], "routing_key": queue["name"]} for queue in queues],
    }
    (folder / "definitions.json").write_text(json.dumps(definitions, indent=2))


def spring_services(folder: Path, count: int) -> None:
    """Write Kafka's example with Spring applications, which differ in the settings of their producers."""
    shutil.copytree(EXAMPLES / "kafka", folder)
    for n in range(count):
        resources = folder / f"service-{n}" / "src" / "main" / "resources"
        resources.mkdir(parents=True)
        (resources / "application.properties").write_text(
            f"spring.kafka.bootstrap-servers=kafka1:9092\nspring.kafka.consumer.group-id=service-{n}\n"
            f"spring.kafka.producer.acks={('all', 1, 0)[n % 3]}\nspring.kafka.producer.retries={n % 10}\n"
        )


def queue_history(path: Path, count: int) -> None:
    """Write a valid history of a queue as compressed JSON lines."""
    write_history(generated_histories.queue(count, 10, 0.001), "fifo-queue", path)


def lossy_queue_history(path: Path, count: int) -> None:
    """Write, as EDN, the history of a queue that loses one message in a thousand."""
    run = generated_histories.Run(count, 10, 0.0, 1)
    puts = (run.rng.random(count) < 0.5).tolist()
    call, ret = (times.tolist() for times in run.times(raw=False))
    inside: list[int] = []
    operations = []
    for row in run.order:
        values: dict[str, Any] = {"f": "enqueue", "argument": row}
        if not puts[row]:
            values = {"f": "dequeue", "result": inside.pop(0) if inside else None}
        elif row % 1000 != 100:
            inside.append(row)
        operations.append(Operation(process=row % 1000, invoked=call[row], returned=ret[row], **values))
    harnesses.write_edn(operations, path)


def transaction_history(path: Path, count: int) -> None:
    """Write a valid history of transactions on lists as EDN."""
    harnesses.write_edn(harnesses.lists(count, 5)[0], path)


def client_logs(folder: Path, count: int) -> None:
    """Write a producer's sent.csv and a consumer's seen.jsonl, which lacks one message in a thousand."""
    folder.mkdir()
    (folder / "sent.csv").write_text("id,status\n" + "".join(f"order-{n},ok\n" for n in range(count)))
    (folder / "seen.jsonl").write_text("".join(f'{{"id":"order-{n}"}}\n' for n in range(count) if n % 1000))


def plan_with_faults(path: Path, count: int) -> None:
    """Write a plan for the built-in broker in which a node is killed every six seconds."""
    faults = (
        f'[[fault]]\nkind = "kill"\ntarget = "one"\nat = "{4 + 6 * n}s"\nfor = "2s"\n' for n in range(count)
    )  # fmt: skip
    head = f'seed = 1\ntime_limit = "{4 + 6 * count}s"\nmaster = {{ brokerRole = "SYNC_MASTER" }}\n'
    path.write_text(head + "load = { rate = 100 }\n" + "".join(faults))
