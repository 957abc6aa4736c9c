"""Uses Valkey's lists as job queues: the test's workers, and queries for the jobs in any application's lists.

A worker with BLMOVE keeps its job in a processing list of its own until it is done, and renews a heartbeat key. Any
worker returns the jobs of those whose heartbeat has expired.
"""

import time
from collections.abc import Iterable
from typing import Any, Final

from lab.systems.system_files.api import Delivery
from lab.systems.valkey.client_traffic import REMOVALS_FROM_LISTS, REMOVALS_FROM_SORTED_SETS
from lab.systems.valkey.connections import evicted_keys, keys_of_type

BLOCK_MAX_S: Final = 0.5  # the socket has a timeout
RECOVERY_INTERVAL_S: Final = 1.0
LIST = "list"
SORTED_SET = "sorted set"
REMOVALS: Final = {LIST: REMOVALS_FROM_LISTS, SORTED_SET: REMOVALS_FROM_SORTED_SETS}


class PoppingWorker:
    """Takes each job with BRPOP, after which the server no longer has it."""

    def __init__(self, server: Any, topic: str) -> None:
        self.server = server
        self.topic = topic

    def receive(self, timeout_s: float) -> list[Delivery]:
        popped = self.server.brpop([self.topic], _block_s(timeout_s))
        return [Delivery(popped[1])] if popped else []

    def acknowledge(self, delivery: Delivery) -> None:
        """There is nothing to tell the server."""

    def close(self) -> None:
        self.server.close()


class MovingWorker:
    """Takes each job with BLMOVE. Its heartbeat lasts for ``idle_ms``, and is renewed between two jobs."""

    def __init__(self, server: Any, topic: str, name: str, idle_ms: int) -> None:
        self.server = server
        self.topic = topic
        self.idle_ms = max(1, idle_ms)
        self.processing = _processing_prefix(topic) + name.encode()
        self._next_recovery = 0.0

    def receive(self, timeout_s: float) -> list[Delivery]:
        if time.monotonic() >= self._next_recovery:
            self.server.set(_heartbeat_of(self.processing), 1, px=self.idle_ms)
            self._recover()
            self._next_recovery = time.monotonic() + min(RECOVERY_INTERVAL_S, self.idle_ms / 1000 / 3)
        job = self.server.blmove(self.topic, self.processing, _block_s(timeout_s), "RIGHT", "LEFT")
        return [] if job is None else [Delivery(job)]

    def acknowledge(self, delivery: Delivery) -> None:
        self.server.lrem(self.processing, 1, delivery.body)

    def close(self) -> None:
        self.server.close()

    def _recover(self) -> None:
        """Put abandoned jobs at the head of the queue. Its own list has one if a restart has undone an LREM."""
        for processing in _processing_lists(self.server, self.topic):
            if processing == self.processing or not self.server.exists(_heartbeat_of(processing)):
                while self.server.lmove(processing, self.topic, "LEFT", "RIGHT") is not None:
                    pass


def jobs_of(server: Any, topic: str) -> list[bytes]:
    """Return the jobs of the lab's workers and then the waiting ones, the oldest first, as of one instant. Raises
    RuntimeError if a worker has interfered."""
    processing = _processing_lists(server, topic)
    transaction = server.pipeline()
    for name in (*processing, topic):
        transaction.lrange(name, 0, -1)
    contents = transaction.execute()
    if _processing_lists(server, topic) != processing:
        raise RuntimeError(f"a worker has moved jobs of {topic} during the read")
    return [job for content in contents for job in reversed(content)]


def schedules_of(server: Any) -> list[str]:
    """Return the sorted sets beside lists. Job queues keep delayed jobs in them, which are not lost."""
    return keys_of_type(server, "zset") if keys_of_type(server, "list") else []


def why_incomplete(server: Any, kind: str = LIST) -> str:
    """Return why a job that a list or a sorted set lacks need not be lost; nothing if it is.

    The server counts commands since its start, including those of scripts and of its master, but not by key.
    """
    if command := first_called(server, REMOVALS[kind]):
        return f"a client has called {command}, which takes jobs out of a {kind}"
    return "the server has evicted keys by its maxmemory-policy" if evicted_keys(server) else ""


def first_called(server: Any, commands: Iterable[bytes]) -> str:
    """Return the first of these commands that the server has executed since its start; nothing if there is none."""
    statistics = server.info("commandstats")
    for command in map(bytes.decode, commands):
        if statistics.get(f"cmdstat_{command.lower()}", {}).get("calls"):
            return command
    return ""


def _processing_prefix(topic: str) -> bytes:
    return f"{topic}:processing:".encode()


def _processing_lists(server: Any, topic: str) -> list[bytes]:
    prefix = _processing_prefix(topic)
    return sorted({name for name in server.scan_iter(count=10_000, _type="list") if name.startswith(prefix)})


def _heartbeat_of(processing: bytes) -> bytes:
    return processing + b":heartbeat"


def _block_s(timeout_s: float) -> float:
    return max(0.01, min(timeout_s, BLOCK_MAX_S))  # 0 would mean for ever
