"""The lab's producers and readers of streams and lists, and its consumers of a stream."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

import redis

from lab.plan.settings.resolved import Resolved
from lab.systems.system_files.api import (
    Delivery,
    Extent,
    NeverComplete,
    NotStored,
    Stored,
)
from lab.systems.system_files.error_kinds import raise_for_batch
from lab.systems.valkey.before_redis_7 import add_next, added_id, is_before_redis_7, may_be_trimmed
from lab.systems.valkey.connections import PAGE, PORT, connect, evicted_keys, keys_of_type, stream_info
from lab.systems.valkey.lists import jobs_of, schedules_of, why_incomplete
from lab.systems.valkey.options import connect_arguments, number


class MasterLink:
    """What the clients of streams and of lists share. The constructor raises RuntimeError unless the server is a
    master."""

    def __init__(self, master: str, values: Resolved, port: int = PORT, **login: str) -> None:
        self.replicas = number(values, "wait")
        self.trimming = {"maxlen": number(values, "maxlen"), "approximate": False} if values.get("maxlen") else {}
        self.server = connect(master, port, **(login | connect_arguments(values)))
        if self.server.role()[0] != b"master":
            self.server.close()
            raise RuntimeError(f"{master} is not a master")

    def confirmed_id(self, commands: Any, timeout_s: float) -> Any:
        """Execute one write, and return its answer when enough replicas have it."""
        return self.confirmed_ids(commands, timeout_s, writes=1)[0]

    def confirmed_ids(self, commands: Any, timeout_s: float, writes: int) -> list[Any]:
        """Like `confirmed_id`, for a pipeline with so many writes of the same form."""
        if self.replicas:
            commands.wait(self.replicas, int(timeout_s * 1000))
        answers = commands.execute(raise_on_error=False)
        confirmed = answers.pop() if self.replicas else 0
        size = len(answers) // writes
        if size > 1:  # each write is a transaction
            answers = [added_id(answers[first : first + size]) for first in range(0, len(answers), size)]
        # A server executes nothing of a write that it refuses.
        raise_for_batch([NotStored(str(one)) if isinstance(one, redis.ResponseError) else one for one in answers])
        if isinstance(confirmed, Exception):
            raise confirmed
        if confirmed < self.replicas:
            raise TimeoutError(f"WAIT {self.replicas} was answered with {confirmed}")
        return list(answers)

    def stored(self, topic: str, known: Mapping[int, Stored] | None = None) -> Iterator[Stored]:
        """Yield the messages of a stream or a list, whichever a program has made of the topic."""
        kind = self.server.type(topic)
        if kind == b"list":  # `System.topics` tells whether workers have taken jobs
            jobs = reversed(self.server.lrange(topic, 0, -1))
            yield from (Stored(job, position=number) for number, job in enumerate(jobs, 1))
            return
        if kind == b"zset" and topic in schedules_of(self.server):
            yield from (Stored(job, position=number) for number, job in enumerate(self.server.zrange(topic, 0, -1), 1))
            return
        if kind != b"stream":
            self._check_absence(topic, kind.decode())
        yield from self._entries(topic, known[0] if known and known[0].keys else None)

    def close(self) -> None:
        self.server.close()

    def _check_absence(self, topic: str, kind: str) -> None:
        """Raise NeverComplete unless the lack of a stream or list means that the topic has no messages."""
        if kind != "none":
            raise NeverComplete(f"the lab reads only streams and lists, and {topic} is a {kind}")
        if reason := why_incomplete(self.server):  # a list vanishes with its last job
            raise NeverComplete(reason)
        if databases := self.server.info("keyspace"):
            names = sorted({*keys_of_type(self.server, "stream"), *keys_of_type(self.server, "list")})
            known = f"; db0 has {', '.join(names[:5])}" if names else ""
            raise NeverComplete(
                f"db0 has no stream or list {topic}, and there are other keys in {', '.join(databases)}{known}"
            )

    def _entries(self, topic: str, first: Stored | None) -> Iterator[Stored]:
        """Yield the entries of a stream with any ids and fields, from the ``first`` on. The keys are the id and the
        values."""
        start = first.keys[0].encode() if first else b"-"
        count = first.position - 1 if first else 0
        while entries := self.server.xrange(topic, min=start, count=PAGE):
            for name, fields in entries:
                count += 1
                keys = [key.decode(errors="replace") for key in (name, *fields.values())]
                yield Stored(_body_of(fields), keys, position=count)
            if len(entries) < PAGE:  # a fast producer could keep this going
                break
            last_id, _ = entries[-1]
            start = b"(" + last_id  # the parenthesis excludes that entry
        stream = stream_info(self.server, topic)
        if removed := stream["entries-added"] - stream["length"]:
            raise NeverComplete(f"a client has trimmed or deleted {removed} entries of {topic}")
        if is_before_redis_7(self.server):
            if command := _called_removal(self.server):
                raise NeverComplete(f"a client has called {command}, perhaps for {topic}")
            if may_be_trimmed(self.server, stream, keys_of_type(self.server, "stream")):
                raise NeverComplete(f"XADD may have trimmed {topic}, which only Redis 7 and Valkey report")
        if evicted := evicted_keys(self.server):
            raise NeverComplete(f"the server has evicted {evicted} key(s) by its maxmemory-policy, perhaps {topic}")


class Client(MasterLink):
    """The `lab.systems.system_files.api.Client` of a stream."""

    def __init__(self, master: str, values: Resolved, port: int = PORT, **login: str) -> None:
        super().__init__(master, values, port, **login)
        self._needs_script = is_before_redis_7(self.server)

    def send(self, topic: str, body: bytes, timeout_s: float) -> int:
        commands = self.server.pipeline(transaction=False)  # WAIT counts what was written on its own connection
        self.add(commands, topic, body)
        return position_of(self.confirmed_id(commands, timeout_s))

    def send_batch(self, topic: str, bodies: Sequence[bytes], timeout_s: float) -> list[int]:
        commands = self.server.pipeline(transaction=False)
        for body in bodies:
            self.add(commands, topic, body)
        return [position_of(name) for name in self.confirmed_ids(commands, timeout_s, len(bodies))]

    def publish(self, topic: str, body: bytes, keys: Sequence[str], timeout_s: float) -> tuple[int, None]:
        """The keys become further fields, and the server chooses the id."""
        fields = {"body": body} | {f"key-{index}": key for index, key in enumerate(keys, 1)}
        commands = self.server.pipeline(transaction=False).xadd(topic, fields, **self.trimming)
        self.confirmed_id(commands, timeout_s)
        return 0, None

    def add(self, commands: Any, topic: str, body: bytes) -> None:
        """Add to a pipeline the write of a message with the next of the ids 0-1, 0-2, and so on."""
        if self._needs_script:
            add_next(commands, topic, body, self.trimming.get("maxlen"))
        else:
            commands.xadd(topic, {"body": body}, id="0-*", **self.trimming)

    def ends(self, topic: str) -> tuple[int, int]:
        last = self.server.xrevrange(topic, count=1)
        if not last:
            return 1, 1
        last_id, _ = last[0]
        return 1, position_of(last_id) + 1

    def extent(self, topic: str) -> Extent:
        if not self.server.exists(topic):
            return Extent(first=0, end=0, count=0)
        stream = self.server.xinfo_stream(topic)
        end = position_of(stream["last-generated-id"]) + 1
        first = position_of(stream["first-entry"][0]) if stream["length"] else end
        return Extent(first=first, end=end, count=stream["length"])

    def read(self, topic: str, position: int, limit: int) -> list[tuple[int, bytes]]:
        return messages(self.server.xrange(topic, min=f"0-{position}", count=limit))


class ListClient(MasterLink):
    """The `lab.systems.system_files.api.Client` of a list, whose jobs have neither positions nor keys."""

    _jobs: Sequence[bytes] = ()  # as `ends` has found them

    def send(self, topic: str, body: bytes, timeout_s: float) -> None:
        self.confirmed_id(self.server.pipeline(transaction=False).lpush(topic, body), timeout_s)

    def ends(self, topic: str) -> tuple[int, int]:
        self._jobs = jobs_of(self.server, topic)
        return 0, len(self._jobs)

    def extent(self, topic: str) -> Extent:
        jobs = jobs_of(self.server, topic)
        return Extent(count=len(jobs), bodies=jobs)

    def read(self, topic: str, position: int, limit: int) -> list[tuple[int, bytes]]:
        return list(enumerate(self._jobs[position : position + limit], position))


class Consumer:
    """A member of a group. The server never delivers a message again by itself, so members claim the idle ones."""

    has_created_group = False

    def __init__(self, server: Any, topic: str, group: str, name: str, values: Resolved) -> None:
        self.server = server
        self.topic = topic
        self.group = group
        self.name = name
        self.count = number(values, "count")
        self.idle_ms = number(values, "min-idle-time")
        self.noack = values.has("noack", "true")

    def receive(self, timeout_s: float) -> list[Delivery]:
        claimed = self.server.xautoclaim(self.topic, self.group, self.name, self.idle_ms, count=self.count)[1]
        entries = [entry for entry in claimed if entry[0] is not None]  # Redis 6.2 answers nil for a trimmed one
        if not entries:
            block_ms = max(1, min(int(timeout_s * 1000), 500))  # 0 would mean for ever, and the socket has a timeout
            streams = self.server.xreadgroup(self.group, self.name, {self.topic: ">"}, self.count, block_ms, self.noack)
            entries = streams[0][1] if streams else []
        return [Delivery(body, position=position) for position, body in messages(entries)]

    def acknowledge(self, delivery: Delivery) -> None:
        if not self.noack:
            self.server.xack(self.topic, self.group, f"0-{delivery.position}")

    def reject(self, delivery: Delivery) -> None:
        """Leave the entry pending, so that a member claims it when it has been idle for long enough."""

    def close(self) -> None:
        """Only disconnect: XGROUP DELCONSUMER would drop the messages that this member has not acknowledged."""
        self.server.close()


def _body_of(fields: dict[bytes, bytes]) -> bytes:
    """Return an entry's only field, its field "body", or else a line NAME=VALUE for each field."""
    if len(fields) == 1:
        (body,) = fields.values()
        return body
    if b"body" in fields:
        return fields[b"body"]
    return b"\n".join(name + b"=" + value for name, value in fields.items())


def _called_removal(server: Any) -> str:
    """Return a command that removes entries of streams, if a server has executed one since its start."""
    statistics = server.info("commandstats")
    for command in ("XTRIM", "XDEL"):
        if statistics.get(f"cmdstat_{command.lower()}", {}).get("calls"):
            return command
    return ""


def messages(entries: Any) -> list[tuple[int, bytes]]:
    """Return the position and the body of each entry that the lab has added."""
    return [(position_of(name), fields[b"body"]) for name, fields in entries]


def position_of(name: bytes) -> int:
    """Return the position in the id of an entry, such as 17 in 0-17."""
    return int(name.partition(b"-")[2])
