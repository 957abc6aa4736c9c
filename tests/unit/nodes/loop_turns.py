"""Measures how long a node computes without giving its event loop back."""

import asyncio
import gc
import time
from collections.abc import Iterator
from contextlib import contextmanager


class LoopTurns:
    """The iterations of a running event loop since `restart`, by the CPU time that each of them took.

    CPU time does not grow while other programs use the machine.
    """

    def __init__(self) -> None:
        self.longest_s = 0.0

    def restart(self) -> None:
        """Forget the iterations before, the current one included."""
        self.longest_s = 0.0
        self._began = time.thread_time()


@contextmanager
def measured_turns() -> Iterator[LoopTurns]:
    """Measure the turns of the running event loop while the block is executed.

    Garbage collections skip what the test has created before, as those of a node skip what its start has created.
    """
    loop = asyncio.get_running_loop()
    run_once = loop._run_once  # type: ignore[attr-defined]
    turns = LoopTurns()

    def run_measured() -> None:
        turns._began = time.thread_time()
        run_once()
        turns.longest_s = max(turns.longest_s, time.thread_time() - turns._began)

    gc.collect()
    gc.freeze()
    turns.restart()
    loop._run_once = run_measured  # type: ignore[attr-defined]
    try:
        yield turns
    finally:
        loop._run_once = run_once  # type: ignore[attr-defined]
        gc.unfreeze()
