"""Ends a test run early after Ctrl-C, SIGTERM or a fatal error, with a verdict if possible.

The first Ctrl-C stops the load, then the lab heals, reads back and judges as usual, for a few seconds at most. Then, or
at a second one, it takes everything down at once. SIGTERM does the same, but never keeps an ended run from its verdict.
"""

import asyncio
import contextlib
import signal
from collections.abc import Iterator
from typing import Any, Final

from lab.errors import SetupError
from lab.stages.loading.load_phase import LoadPhase

INTERRUPTED_DRAIN_S: Final = 8.0  # a healthy cluster is healed and read back in this time
STOP_SIGNALS: Final = (signal.SIGINT, signal.SIGTERM)


class Interruption:
    """The reaction of one run to signals, and to an error that makes the rest of it pointless."""

    def __init__(self, load: LoadPhase) -> None:
        self._load = load
        self.has_come = False  # whether a signal has arrived
        self._has_given_up = False
        self._failure: SetupError | None = None
        self._task: asyncio.Task[Any] | None = None

    @contextlib.contextmanager
    def watching(self) -> Iterator[None]:
        """Handle Ctrl-C and SIGTERM while the present task runs the block.

        `fail` and `_give_up` cancel that task. The block then raises the error given to `fail`, or ends silently. Any
        other cancellation is passed on.
        """
        loop = asyncio.get_running_loop()
        self._task = asyncio.current_task()
        outer_handler = signal.getsignal(signal.SIGTERM)
        for number in STOP_SIGNALS:
            loop.add_signal_handler(number, self._handle_signal)
        try:
            yield
        except asyncio.CancelledError:
            if self._failure is not None:
                raise self._failure from None
            if not self._has_given_up:
                raise
        finally:
            self._task = None
            for number in STOP_SIGNALS:
                loop.remove_signal_handler(number)
            signal.signal(signal.SIGTERM, outer_handler)

    def note(self) -> None:
        """Remember a signal that has come after the block of `watching`, so that a batch of runs ends."""
        self.has_come = True

    def fail(self, error: SetupError) -> None:
        """End the block of `watching` at once with this error."""
        if self._task is not None:
            self._failure = error
            self._task.cancel()

    def _handle_signal(self) -> None:
        """Handle Ctrl-C or SIGTERM: stop the load, and allow a few seconds for healing and the final read (drain).

        A second signal, or one before the load, ends the run at once.
        """
        if self.has_come:
            self._give_up("interrupted again")
            return
        self.has_come = True
        load = self._load
        load.recording.record.phase("interrupted")
        load.stop()
        if load.scheduler is None:
            self._give_up("interrupted before the load")
            return
        load.show.line(
            f"interrupted: healing and draining for up to {INTERRUPTED_DRAIN_S:g} s, then judging the run so far "
            "(again to stop at once)"
        )
        asyncio.get_running_loop().call_later(INTERRUPTED_DRAIN_S, self._give_up, "the final read is not over")

    def _give_up(self, reason: str) -> None:
        """End the run without waiting for the cluster, unless it is being taken down already."""
        if self._task is not None:
            self._has_given_up = True
            self._load.show.line(f"{reason}: taking everything down")
            self._task.cancel()
