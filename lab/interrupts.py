"""Keeps Ctrl-C and SIGTERM from interrupting the start of a child process, which nobody would end then."""

import contextlib
import signal
import threading
from collections.abc import Iterator
from typing import Final

INTERRUPTS: Final = (signal.SIGINT, signal.SIGTERM)


@contextlib.contextmanager
def interrupts_deferred() -> Iterator[None]:
    """Call the handlers of SIGINT and SIGTERM only after the block. Blocking the signals would not do, since a child
    inherits that. Handlers run only in the main thread, so other threads need nothing."""
    is_main = threading.current_thread() is threading.main_thread()
    handled = [number for number in INTERRUPTS if is_main and callable(signal.getsignal(number))]
    arrived: list[int] = []
    handlers = {number: signal.signal(number, lambda number, _: arrived.append(number)) for number in handled}
    try:
        yield
    finally:
        for number, handler in handlers.items():
            signal.signal(number, handler)
        if arrived:
            signal.raise_signal(arrived[0])
