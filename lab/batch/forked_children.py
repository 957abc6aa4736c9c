"""Child processes that are forked from this one and each return one result. None of them outlives an interruption."""

import multiprocessing
import os
import signal
from collections.abc import Callable
from multiprocessing.connection import Connection, wait
from multiprocessing.process import BaseProcess
from typing import Generic, Self, TypeVar

from lab.interrupts import INTERRUPTS, interrupts_deferred

Key = TypeVar("Key")
Result = TypeVar("Result")


class ChildEndedError(Exception):
    """A child process ended without a result."""


class ForkedChildren(Generic[Key, Result]):
    """The children that run. The end of a ``with`` kills them. A process that forks must have no threads."""

    def __init__(self) -> None:
        self._running: dict[Connection, tuple[Key, BaseProcess]] = {}

    def __len__(self) -> int:
        return len(self._running)

    def start(self, key: Key, work: Callable[[], Result]) -> None:
        """Call `work` in a new child. `ended` returns its result with `key`."""
        context = multiprocessing.get_context("fork")
        reader, writer = context.Pipe(duplex=False)
        child = context.Process(target=_send_result, args=(work, writer), daemon=True)
        with writer, interrupts_deferred():  # an interruption before the entry would leave a child that nobody ends
            child.start()
            self._running[reader] = key, child

    def ended(self, timeout_s: float | None = None) -> list[tuple[Key, Result | ChildEndedError]]:
        """Wait until a child has ended or the time is over, and return the results of all that have ended."""
        ready = wait(list(self._running), timeout_s)
        return [self._result(reader) for reader in list(self._running) if reader in ready]

    def _result(self, reader: Connection) -> tuple[Key, Result | ChildEndedError]:
        key, child = self._running[reader]
        result: Result | ChildEndedError
        try:
            result = reader.recv()
        except EOFError:
            child.join()
            result = ChildEndedError(f"the process of the run ended with {child.exitcode} and no result")
        child.join()
        del self._running[reader]
        reader.close()
        return key, result

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        with interrupts_deferred():
            for reader, (_key, child) in self._running.items():
                child.kill()
                child.join()
                reader.close()
            self._running.clear()


def _send_result(work: Callable[[], object], writer: Connection) -> None:
    os.setpgid(0, 0)  # Ctrl-C reaches only the parent, which then ends this process
    for number in INTERRUPTS:
        signal.signal(number, signal.SIG_DFL)
    writer.send(work())
