"""Deliberate bugs, off by default, that make a broker leak resources or slow down, to test the checks (nodes.flaws)."""

import asyncio
import os
import threading
from collections.abc import Callable, Mapping
from typing import Final

from nodes.flaws import DEGRADING_FLAWS, Flaw
from nodes.remoting.codes import RequestCode
from nodes.remoting.command import Command
from nodes.remoting.connection import Connection, Handler

__all__ = ["with_degrading_flaws"]

_SENDS: Final = frozenset({int(RequestCode.SEND_MESSAGE), int(RequestCode.SEND_MESSAGE_V2)})
_LEAKED_BYTES: Final = 2048
_FILE_EVERY: Final = 200
_THREAD_EVERY: Final = 400
_FORGOTTEN_EVERY: Final = 211
_SLOWER_S: Final = 2e-6
_SLOW_S: Final = 0.05
_OTHER_REQUEST: Final = 1 << 30
"""Added to the number of a request, so that the answer belongs to no request and its client gets none."""


def with_degrading_flaws(
    handlers: Mapping[int, Handler], flaws: frozenset[Flaw], broker_name: str, loop: asyncio.AbstractEventLoop
) -> Mapping[int, Handler]:
    """Return the request handlers, wrapped if one of these flaws is planted."""
    if not flaws & DEGRADING_FLAWS:
        return handlers
    degrading = _DegradingHandlers(flaws, broker_name, loop)
    return {code: degrading.wrap(code, handler) for code, handler in handlers.items()}


class _DegradingHandlers:
    """Wraps request handlers with the planted flaws, and holds what they have leaked so far."""

    def __init__(self, flaws: frozenset[Flaw], broker_name: str, loop: asyncio.AbstractEventLoop) -> None:
        self._flaws = flaws
        self._slow = Flaw.SLOW_GROUP in flaws and broker_name.endswith("b")
        self._loop = loop
        self._sends = 0
        self._leaked: list[bytes] = []
        self._bodies: list[bytes] = []

    def wrap(self, code: int, handler: Handler) -> Handler:
        """Wrap one handler with the flaws that affect its request code."""

        def handle(connection: Connection, command: Command) -> Command | None:
            if code == RequestCode.HEART_BEAT and Flaw.LEAK_REQUESTS in self._flaws:
                handler(connection, command)
                return None
            if code not in _SENDS:
                return handler(connection, command)
            self._sends += 1
            self._leak()
            if Flaw.SEARCH_SENT in self._flaws and not any(body == command.body for body in self._bodies):
                self._bodies.append(command.body)
            if Flaw.FORGET_ANSWER in self._flaws and self._sends % _FORGOTTEN_EVERY == 0:
                command.opaque += _OTHER_REQUEST
            delay = _SLOW_S if self._slow else self._sends * _SLOWER_S * (Flaw.GROW_SLOWER in self._flaws)
            if not delay:
                return handler(connection, command)
            self._loop.call_later(delay, self._handle_late, handler, connection, command)
            return None

        return handle

    def _handle_late(self, handler: Callable[..., Command | None], connection: Connection, command: Command) -> None:
        response = handler(connection, command)
        if response is not None:
            connection.reply(command, response)

    def _leak(self) -> None:
        if Flaw.LEAK_MEMORY in self._flaws:
            self._leaked.append(os.urandom(_LEAKED_BYTES))
        if Flaw.LEAK_FILES in self._flaws and self._sends % _FILE_EVERY == 0:
            os.open(os.devnull, os.O_RDONLY)
        if Flaw.LEAK_THREADS in self._flaws and self._sends % _THREAD_EVERY == 0:
            threading.Thread(target=threading.Event().wait, daemon=True).start()
