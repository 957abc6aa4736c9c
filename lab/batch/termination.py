"""Lets SIGTERM end a batch of runs as Ctrl-C does. Pipelines and `timeout` end a command with that signal."""

import contextlib
import signal
from collections.abc import Iterator


class Terminated(KeyboardInterrupt):
    """An interruption by SIGTERM. SIGKILL often follows it, so there is no time to let runs finish."""


@contextlib.contextmanager
def sigterm_as_interrupt() -> Iterator[None]:
    """Raise `Terminated` in the main thread at the first SIGTERM, so that the batch ends its workers.

    Further ones are ignored, since they would interrupt that: `timeout` sends two.
    """
    is_ending = False

    def interrupt(*_: object) -> None:
        nonlocal is_ending
        if not is_ending:
            is_ending = True
            raise Terminated

    previous = signal.signal(signal.SIGTERM, interrupt)
    try:
        yield
    finally:
        if not is_ending:  # otherwise the command is about to exit with its own code
            signal.signal(signal.SIGTERM, previous)
