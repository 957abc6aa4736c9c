"""Lets SIGTERM end a batch of runs as Ctrl-C does. Pipelines and `timeout` end a command with that signal."""

import contextlib
import signal
import threading
from collections.abc import Iterator
from typing import Final

INTERRUPTS: Final = (signal.SIGINT, signal.SIGTERM)


@contextlib.contextmanager
def sigterm_as_interrupt() -> Iterator[None]:
    """Raise KeyboardInterrupt in the main thread at the first SIGTERM, so that the batch ends its workers.

    Further ones are ignored, since they would interrupt that: `timeout` sends two.
    """
    is_ending = False

    def interrupt(*_: object) -> None:
        nonlocal is_ending
        if not is_ending:
            is_ending = True
            raise KeyboardInterrupt

    previous = signal.signal(signal.SIGTERM, interrupt)
    try:
        yield
    finally:
        if not is_ending:  # otherwise the command is about to exit with its own code
            signal.signal(signal.SIGTERM, previous)


@contextlib.contextmanager
def interrupts_deferred() -> Iterator[None]:
    """Let Ctrl-C and SIGTERM take effect only at the end of the block.

    A signal mask would not do: a thread of a library would receive the signal, and Python would call the handler.
    """
    if threading.current_thread() is not threading.main_thread():  # handlers interrupt only the main thread
        yield
        return
    received: list[int] = []
    handlers = {number: signal.signal(number, lambda number, _: received.append(number)) for number in INTERRUPTS}
    try:
        yield
    finally:
        for number, handler in handlers.items():
            signal.signal(number, handler)
        for signal_number in received:
            signal.raise_signal(signal_number)
