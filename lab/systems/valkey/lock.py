"""A distributed-lock workload for Valkey: a lock by SET NX, which only its holder deletes. It never expires."""

from collections.abc import Generator
from typing import Any, Final

import redis

from lab.load.workloads.api import NotApplied, Operation, Outcome, Pause, Process, Rejected
from lab.systems.system_files.api import Node, Settings
from lab.systems.valkey.connections import server_of
from lab.systems.valkey.options import number
from lab.systems.valkey.settings import DECLARED

HOLD_TIME_RANGE_S: Final = (0.01, 0.1)
RELEASE_SCRIPT: Final = "return redis.call('get', KEYS[1]) == ARGV[1] and redis.call('del', KEYS[1]) or 0"


class Lock:
    """acquire a lock with SET NX, hold it briefly, and release it"""

    model = "mutex"
    locks_expire = False

    def disclaimer(self, settings: Settings) -> str:
        """Return why Valkey does not promise a safe lock with these settings; empty if it does."""
        if settings.roles["broker"] > 1:
            return "Valkey does not promise that a lock survives a failover, since it replicates asynchronously."
        values = settings.resolved(DECLARED)
        if values.has("appendonly", "yes") and values.has("appendfsync", "always"):
            return ""
        return "Valkey promises that a lock survives a crash only with appendonly=yes and appendfsync=always."

    def operations(self, process: Process) -> Generator[Operation | Pause, Outcome]:
        """Acquire, hold and release the lock without end.

        A call with an unknown outcome may leave the lock taken. Clients move on to a new key every few seconds.
        """
        while True:
            key = process.key
            token = process.fresh()
            outcome = yield Operation("acquire", key=key, value=token)
            if outcome.ok:
                yield Pause(process.random.uniform(*HOLD_TIME_RANGE_S))
                yield Operation("release", key=key, value=token)

    def client(self, node: Node) -> Client:
        """Connect to a node. The setting ``wait`` says how many replicas must confirm each acquisition."""
        server = server_of(node)
        server.ping()  # the library connects lazily, and a failure to connect must not look like an unknown outcome
        settings = node.settings.resolved(DECLARED)
        return Client(server, replicas=number(settings, "wait"))


class Client:
    """A connection to one server, which grants locks only while it is a master.

    An acquisition waits for ``replicas`` replicas, as the setting `wait` asks.
    """

    def __init__(self, server: Any, replicas: int) -> None:
        self._server = server
        self._replicas = replicas

    def invoke(self, operation: Operation, timeout_s: float) -> None:
        """Acquire or release the lock; the operation's value is the holder's token. Raises Rejected for a "no"."""
        name = f"lock:{operation.key}"
        if operation.name == "acquire":
            self._acquire(name, operation.value, timeout_s)
        elif not self._server.eval(RELEASE_SCRIPT, 1, name, operation.value):
            raise Rejected("the lock does not have this holder's token")

    def close(self) -> None:
        self._server.close()

    def _acquire(self, name: str, token: int, timeout_s: float) -> None:
        """Take the lock with SET NX, and WAIT for the replicas. Raises Rejected if it is taken, NotApplied if the
        server refuses the write, and TimeoutError if too few replicas confirm it."""
        commands = self._server.pipeline(transaction=False)  # WAIT counts only the writes of its own connection
        commands.set(name, token, nx=True)
        if self._replicas:
            commands.wait(self._replicas, int(timeout_s * 1000))
        answers = commands.execute(raise_on_error=False)
        set_answer = answers[0]
        if isinstance(set_answer, redis.ResponseError):  # a server executes nothing of a write that it refuses
            raise NotApplied(str(set_answer))
        if not set_answer:
            raise Rejected("the lock is taken")
        for answer in answers:
            if isinstance(answer, Exception):
                raise answer
        if self._replicas and answers[1] < self._replicas:
            raise TimeoutError(f"WAIT {self._replicas} was answered with {answers[1]}")
