"""Tracks a RocketMQ client's outstanding calls to brokers.

A call ends with a response, an error or its deadline, or when its broker group has a new master.
"""

import asyncio
from collections.abc import Callable
from typing import Final

from nodes.client.outcomes import LocalCode
from nodes.client.timer_wheel import TimerWheel
from nodes.remoting.client import CallError, CallTimeout, ConnectFailed, RemotingClient
from nodes.remoting.command import Command
from nodes.remoting.connection import Connection

__all__ = ["CallEnded", "Exchange"]

_REPEATS: Final = 3
"""How much more often a slow call asks for the route again: an election may end just after the first query."""


class CallEnded(Exception):
    """A call that got no answer. `code` is a LocalCode that says what is known about it."""

    def __init__(self, code: LocalCode, reason: str) -> None:
        super().__init__(reason)
        self.code = code
        self.reason = reason


class _PendingCall:
    """One outstanding call. `connection` is None while the connection is still being opened."""

    __slots__ = (
        "address",
        "broker_name",
        "connection",
        "deadline_s",
        "exchange",
        "future",
        "opaque",
        "slow_after_s",
        "started_s",
        "tick",
        "topic",
    )

    exchange: Exchange
    broker_name: str
    address: str
    topic: str
    connection: Connection | None
    opaque: int
    future: asyncio.Future[Command]
    started_s: float
    deadline_s: float
    slow_after_s: float
    tick: int

    def expire(self, now_s: float) -> float | None:
        """Query the route of a call that is slow, or end it if its deadline has passed.

        Returns the next time to check.
        """
        if self.future.done():
            return None
        if now_s < self.deadline_s:
            self.exchange.on_slow(self.broker_name, self.topic)
            return min(now_s + self.slow_after_s / _REPEATS, self.deadline_s)
        if self.connection is None:
            self.end(LocalCode.CONNECT_FAILED, "no connection within the time given; nothing was sent")
        else:
            self.end(LocalCode.TIMEOUT, "no answer within the time given")
            self.exchange.disconnect_if_silent(self.address, self.started_s)
        return None

    def end(self, code: LocalCode, reason: str) -> None:
        """End the call without an answer."""
        if self.connection is not None:
            self.connection.forget(self.opaque)
        if not self.future.done():
            self.future.set_exception(CallEnded(code, reason))


class Exchange:
    """The outstanding calls of one client.

    `on_slow(broker name, topic)` is called when an answer is outstanding for longer than the call's `slow_after_s`, and
    again after each further third of it; `on_connection_failed(broker name, topic)` when a connection could not be
    opened or was lost.

    When a call times out and nothing was received over its connection since it was sent, the connection is closed: the
    peer may have vanished without closing it, which only a new connection shows.
    """

    __slots__ = (
        "_by_broker",
        "_connections",
        "_count",
        "_limit",
        "_loop",
        "_received_s",
        "_remoting",
        "_timers",
        "on_connection_failed",
        "on_slow",
    )

    def __init__(
        self,
        remoting: RemotingClient,
        loop: asyncio.AbstractEventLoop,
        timers: TimerWheel,
        limit: int,
        on_slow: Callable[[str, str], None],
        on_connection_failed: Callable[[str, str], None],
    ) -> None:
        self._remoting = remoting
        self._loop = loop
        self._timers = timers
        self._limit = limit
        self.on_slow = on_slow
        self.on_connection_failed = on_connection_failed
        self._by_broker: dict[str, dict[_PendingCall, None]] = {}
        self._connections: dict[str, Connection] = {}
        self._received_s: dict[str, float] = {}
        self._count = 0

    def __len__(self) -> int:
        return self._count

    async def call(
        self,
        broker_name: str,
        address: str,
        topic: str,
        command: Command,
        deadline_s: float,
        slow_after_s: float,
        *,
        bounded: bool = True,
    ) -> Command:
        """Send `command` and wait for the answer until loop time `deadline_s`. Raises CallEnded.

        The limit of outstanding calls holds for `bounded` calls only. Heartbeats and the like are few, and exempt.
        """
        if bounded and self._count >= self._limit:
            raise CallEnded(
                LocalCode.TOO_MANY_OUTSTANDING, f"{self._count} calls are outstanding, the limit of this client"
            )
        self._count += bounded
        try:
            connection = self._connections.get(address)
            if connection is None or connection.closed:
                connection = await self._connect(broker_name, address, topic, deadline_s, slow_after_s)
            future = connection.call_nowait(command)
            pending = self._add(broker_name, address, topic, future, deadline_s, slow_after_s)
            pending.connection = connection
            pending.opaque = command.opaque
            try:
                answer = await future
            finally:
                del self._by_broker[broker_name][pending]
                self._timers.remove(pending)
        except CallError as error:
            raise self._call_ended(error, broker_name, topic) from None
        finally:
            self._count -= bounded
        self._received_s[address] = self._loop.time()
        return answer

    def disconnect_if_silent(self, address: str, since_s: float) -> None:
        """Close the connection of a call that timed out, if nothing was received over it since the call was sent."""
        if self._received_s.get(address, 0.0) < since_s:
            self._remoting.disconnect(address)

    def end_calls_to_old_master(self, broker_name: str, old: str, new: str) -> int:
        """End the calls to `old`, since the group's master is `new` now. Returns how many calls that were."""
        calls = [pending for pending in self._by_broker.get(broker_name, ()) if pending.address == old]
        for pending in calls:
            if pending.connection is not None:
                pending.end(LocalCode.MASTER_MOVED, f"no answer yet, and the route names {new} as master now")
            else:
                pending.end(LocalCode.NOT_SENT, f"nothing sent yet, and the route names {new} as master now")
        return len(calls)

    def end_all(self, reason: str) -> None:
        """End all outstanding calls, because the client closes."""
        for calls in list(self._by_broker.values()):
            for pending in list(calls):
                pending.end(LocalCode.CLOSED if pending.connection is None else LocalCode.CONNECTION_LOST, reason)

    async def _connect(
        self, broker_name: str, address: str, topic: str, deadline_s: float, slow_after_s: float
    ) -> Connection:
        """Open a connection. This counts as an outstanding call, so a deadline or a new master ends it, too."""
        connected: asyncio.Future[Command] = self._loop.create_future()
        task = self._loop.create_task(self._remoting.connect(address))

        def opened(done: asyncio.Task[Connection]) -> None:
            error = None if done.cancelled() else done.exception()
            if connected.done():
                return
            if done.cancelled():
                connected.set_exception(CallEnded(LocalCode.NOT_SENT, "the attempt to connect was given up"))
            elif error is not None:
                connected.set_exception(error)
            else:
                connected.set_result(_CONNECTED)

        task.add_done_callback(opened)
        pending = self._add(broker_name, address, topic, connected, deadline_s, slow_after_s)
        try:
            await connected
        finally:
            del self._by_broker[broker_name][pending]
            self._timers.remove(pending)
        connection = self._connections[address] = task.result()
        return connection

    def _add(
        self,
        broker_name: str,
        address: str,
        topic: str,
        future: asyncio.Future[Command],
        deadline_s: float,
        slow_after_s: float,
    ) -> _PendingCall:
        pending = _PendingCall()
        pending.exchange = self
        pending.broker_name = broker_name
        pending.address = address
        pending.topic = topic
        pending.connection = None
        pending.future = future
        pending.deadline_s = deadline_s
        pending.slow_after_s = slow_after_s
        pending.started_s = self._loop.time()
        calls = self._by_broker.get(broker_name)
        if calls is None:
            calls = self._by_broker[broker_name] = {}
        calls[pending] = None
        slow_s = pending.started_s + slow_after_s
        self._timers.add(pending, slow_s if slow_s < deadline_s else deadline_s)
        return pending

    def _call_ended(self, error: CallError, broker_name: str, topic: str) -> CallEnded:
        if isinstance(error, CallTimeout):
            return CallEnded(LocalCode.TIMEOUT, error.reason)
        self.on_connection_failed(broker_name, topic)
        if isinstance(error, ConnectFailed):
            return CallEnded(LocalCode.CONNECT_FAILED, error.reason)
        if not error.sent:
            return CallEnded(LocalCode.NOT_SENT, error.reason)
        return CallEnded(LocalCode.CONNECTION_LOST, error.reason)


_CONNECTED = Command(0)
