"""Imports RocketMQ 5's official Python gRPC client, and runs its blocking calls in threads."""

import asyncio
import importlib
import logging
import math
import os
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, Final

from lab.plan.plan import Plan
from lab.recording.event import fault_text

THREADS_MAX: Final = 256
"""More than a worker has logical clients, so that no call waits for a thread."""


class Library:
    """The module `rocketmq` in one worker. It writes its log below ``folder``."""

    def __init__(self, plan: Plan, folder: Path) -> None:
        os.environ |= {"HOME": str(folder), "GRPC_VERBOSITY": "NONE", "no_grpc_proxy": "0.0.0.0/0"}
        self.module: Any = importlib.import_module("rocketmq")
        # Each heartbeat that fails raises in a callback, which would print a traceback between the lines of the run.
        logging.getLogger("concurrent.futures").disabled = True
        self._timeout_s = math.ceil(plan.load.operation_timeout.s)  # the client takes whole seconds
        self._threads = ThreadPoolExecutor(THREADS_MAX)

    def configuration(self, endpoints: str) -> Any:
        """Return the client's configuration for these proxies."""
        return self.module.ClientConfiguration(endpoints, self.module.Credentials(), request_timeout=self._timeout_s)

    def call[T](self, function: Callable[..., T], *arguments: object) -> asyncio.Future[T]:
        """Start a blocking call in a thread, and return the future of its result."""
        return asyncio.get_running_loop().run_in_executor(self._threads, function, *arguments)

    def discard(self, client: Any) -> None:
        """Shut a producer or consumer down in the background. That fails if its proxy is gone, which does no harm."""
        self._threads.submit(client.shutdown)


def status_code(error: Exception) -> int | None:
    """Return the status that a proxy answered with; None for an error without an answer."""
    code = getattr(error, "code", None)
    return code if isinstance(code, int) else None


def error_of(error: Exception) -> dict[str, str]:
    """Return an exception of the client as the field ``error`` of an event."""
    code = getattr(error, "code", None)
    if callable(code):  # an error of the gRPC library
        return fault_text(code().name, "request", str(getattr(error, "details", str)()))
    return fault_text(type(error).__name__ if code is None else str(code), "request", str(error))
