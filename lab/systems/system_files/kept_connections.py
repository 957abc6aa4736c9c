"""Keeps the connections with which status() asks a node, since opening them takes more CPU time than the questions.

They belong to the thread of the polls, which is in the node's own network. Other threads keep nothing, so a client that
calls the same function connects anew, through the faults of its network.
"""

import threading
from collections.abc import Callable, Hashable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager
from typing import Any


class _Kept(threading.local):
    """What one thread keeps."""

    closing: ExitStack | None = None
    connections: dict[Hashable, Any]


_kept = _Kept()


def keep_connections() -> None:
    """Let the calling thread keep its connections from now on."""
    _kept.closing = ExitStack()
    _kept.connections = {}


def close_connections() -> None:
    """Close the connections that the calling thread has kept."""
    if (closing := _kept.closing) is not None:
        _kept.closing = None
        closing.close()


@contextmanager
def kept[Connection](key: Hashable, connect: Callable[[], AbstractContextManager[Connection]]) -> Iterator[Connection]:
    """Yield the thread's connection with this key, or else a new one. The node may have closed it in the meantime, so
    it must be able to connect again."""
    if _kept.closing is None:
        with connect() as connection:
            yield connection
    else:
        if key not in _kept.connections:
            _kept.connections[key] = _kept.closing.enter_context(connect())
        yield _kept.connections[key]
