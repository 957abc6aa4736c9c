"""Moves the replicas and the leaders of partitions, as kafka-reassign-partitions.sh and kafka-leader-election.sh do.
The client library cannot reassign. Each function may be called again after it has failed."""

import struct
import time
from collections.abc import Callable, Sequence

from confluent_kafka import KafkaError

from lab.systems.kafka.protocol import Partition, ask, compact, metadata, only_topic, unsigned
from lab.systems.system_files.api import Node

REQUEST_MS = 1500
SETTLE_S = 15.0
POLL_S = 0.1
PREFERRED = 0  # the type of an election


def add_replicas(broker: Node, topics: Sequence[str], added: int) -> None:
    """Give the broker with the id ``added`` a replica of every partition, and wait until these are in sync."""
    for topic in topics:
        _reassign(broker, topic, lambda replicas: replicas if added in replicas else [*replicas, added])
    _await(broker, topics, lambda partition: added in partition.in_sync, "the new replicas are not in sync")


def spread(broker: Node, topic: str, brokers: Sequence[int]) -> None:
    """Ask for a replica of every partition on each of these brokers, without waiting. The preferred leaders stay."""
    _reassign(broker, topic, lambda replicas: [*replicas, *(one for one in brokers if one not in replicas)])


def remove_replicas(broker: Node, topics: Sequence[str], removed: int) -> None:
    """Take all replicas from a broker. Raises RuntimeError at once if it has the only one of a partition."""
    for topic in topics:
        if any(list(partition.replicas) == [removed] for partition in metadata(broker, topic)):
            raise RuntimeError(f"it has the only replica of a partition of {topic}; add a broker first")
    for topic in topics:
        _reassign(broker, topic, lambda replicas: [one for one in replicas if one != removed])
    _await(broker, topics, lambda partition: removed not in partition.replicas, "the reassignment has not ended")


def prefer(broker: Node, topic: str, preferred: int) -> None:
    """Make a broker the preferred replica of the partitions that it holds, and have it elected there (ElectLeaders,
    version 1). An election that comes before the new order is in force changes nothing, so it is repeated."""
    _reassign(broker, topic, lambda replicas: sorted(replicas, key=lambda one: one != preferred))
    held = [index for index, partition in enumerate(metadata(broker, topic)) if preferred in partition.replicas]
    body = (
        struct.pack(">b", PREFERRED)
        + only_topic(topic)
        + struct.pack(f">{len(held) + 2}i", len(held), *held, REQUEST_MS)
    )
    _await(
        broker, [topic], lambda partition: preferred == partition.leader or preferred not in partition.replicas,
        "the preferred replica is not elected", lambda: ask(broker, 43, 1, body),
    )  # fmt: skip


def _reassign(broker: Node, topic: str, changed: Callable[[list[int]], list[int]]) -> None:
    """Ask for the changed replicas of each partition (AlterPartitionReassignments, version 0). Raises RuntimeError with
    the controller's refusal."""
    present = {index: list(partition.replicas) for index, partition in enumerate(metadata(broker, topic))}
    for index, replicas in present.items():  # one at a time, so that an answer has one result
        if (wanted := changed(replicas)) == replicas:
            continue
        row = struct.pack(f">iB{len(wanted)}i", index, len(wanted) + 1, *wanted)
        answer = ask(broker, 45, 0, struct.pack(">xib", REQUEST_MS, 2) + compact(topic) + b"\2" + row + b"\0\0\0")
        error = answer.numbers("x4xh")[0]
        text = answer.read(max(0, unsigned(answer) - 1))
        if not error:
            unsigned(answer), answer.read(unsigned(answer) - 1), unsigned(answer)
            error = answer.numbers("4xh")[0]
            text = answer.read(max(0, unsigned(answer) - 1))
        if error:
            raise RuntimeError(text.decode(errors="replace") or KafkaError(error).str())


def _await(
    broker: Node,
    topics: Sequence[str],
    holds: Callable[[Partition], bool],
    complaint: str,
    attempt: Callable[[], object] = lambda: None,
) -> None:
    deadline = time.monotonic() + SETTLE_S
    while not all(holds(partition) for topic in topics for partition in metadata(broker, topic)):
        if time.monotonic() > deadline:
            raise TimeoutError(f"{complaint} after {SETTLE_S:g} s")
        attempt()
        time.sleep(POLL_S)
