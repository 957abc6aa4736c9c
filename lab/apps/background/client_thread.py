"""Runs the asynchronous RocketMQ client for synchronous tests: an event loop in a thread, on the cluster's network."""

import asyncio
import contextlib
import socket
import threading
from collections.abc import Coroutine, Sequence
from typing import Any, Final

from lab.apps.control.control_socket import socket_in
from lab.errors import SetupError
from lab.recording.rundir import RunDir
from nodes.client.client import Client
from nodes.client.config import ClientConfig

END_S: Final = 10.0


class ClientThread:
    """The thread and its event loop, in which all clients of one background cluster run. It ends with `close`, or with
    the process."""

    def __init__(self, folder: RunDir, host: str, name_servers: Sequence[str]) -> None:
        self._folder = folder
        self._host = host
        self._name_servers = tuple(name_servers)
        self._loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._loop.run_forever, name="brokerlab-client", daemon=True)
        self._thread.start()
        self._shared: Client | None = None
        self._sharing = asyncio.Lock()

    def call[T](self, work: Coroutine[Any, Any, T], timeout_s: float | None = None) -> T:
        """Run a coroutine in the thread and return its result. Raises TimeoutError."""
        future = asyncio.run_coroutine_threadsafe(work, self._loop)
        try:
            return future.result(timeout_s)
        except BaseException:
            future.cancel()
            raise

    async def new_client(self) -> Client:
        """Start a client without any cached routes. The caller has to close it."""
        client = Client(ClientConfig(name_servers=self._name_servers), socket_factory=self._socket)
        await client.start()
        return client

    def _socket(self) -> socket.socket:
        try:
            return socket_in(self._folder, self._host)
        except SetupError as error:  # the client then treats the broker as unreachable
            raise ConnectionError(str(error)) from None

    async def shared_client(self) -> Client:
        """Return the one client that all producers and consumers of the test use; the first call starts it."""
        async with self._sharing:  # several threads of a test may ask at the same time
            if self._shared is None:
                self._shared = await self.new_client()
            return self._shared

    def close(self) -> None:
        """Close the shared client and end the thread. A second call does nothing."""
        if self._loop.is_closed():
            return
        with contextlib.suppress(TimeoutError):
            self.call(self._end(), END_S)
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()
        self._loop.close()

    async def _end(self) -> None:
        """Close the shared client and cancel the tasks of consumers that were never closed."""
        if self._shared is not None:
            await self._shared.close()
        open_tasks = asyncio.all_tasks() - {asyncio.current_task()}
        for task in open_tasks:
            task.cancel()
        await asyncio.gather(*open_tasks, return_exceptions=True)
