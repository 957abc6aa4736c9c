"""Lets a Python test or `lab down` start and stop the generated load on a background cluster, and read it all back."""

import contextlib
import time
from collections.abc import Sequence
from types import TracebackType
from typing import Final, Self

from lab.apps.control.load_requests import AwaitRecovery, CountSends, Drain, StartLoad, StopLoad
from lab.apps.control.request import Ask
from lab.errors import LabError, UnprovenError
from lab.show import Show

WAIT_S: Final = 60.0
POLL_S: Final = 0.05
COUNT_LAG_S: Final = 0.3


class Load:
    """The lab's own producers and consumers on a cluster. The end of a `with` block calls `stop`."""

    def __init__(self, ask: Ask) -> None:
        self._ask = ask

    @property
    def acknowledged(self) -> int:
        """How many sends were acknowledged so far. The clients report that four times a second."""
        return self._ask(CountSends()).acknowledged

    def wait(self, seconds: float = 0.0, *, acknowledged: int = 0, timeout: float = WAIT_S) -> None:
        """Let the load run for so many seconds, and until so many more sends are acknowledged. Raises UnprovenError if
        those are missing after the timeout."""
        began = time.monotonic()
        if acknowledged:
            time.sleep(COUNT_LAG_S)  # the count then includes all that was acknowledged before this call
        before = self.acknowledged
        deadline = began + timeout
        time.sleep(max(0.0, began + seconds - time.monotonic()))
        while (count := self.acknowledged - before) < acknowledged:
            if time.monotonic() >= deadline:
                raise UnprovenError(f"only {count} of {acknowledged} sends were acknowledged within {timeout:g} s")
            time.sleep(POLL_S)

    def wait_for_recovery(self) -> None:
        """Wait as a plan's key ``await_recovery`` does: until no send fails any more, consumers get messages, and all
        replicas have caught up. Raises UnprovenError if that takes longer than the system may need."""
        if not self._ask(AwaitRecovery()).has_recovered:
            raise UnprovenError("the cluster has not recovered in time; judge() tells what is wrong")

    def stop(self) -> None:
        """Let the producers be idle; the consumers go on. If all faults are healed, this first waits until the cluster
        acknowledges sends again, or has had its time for that."""
        self._ask(StopLoad())

    def resume(self) -> None:
        """Let the producers send again."""
        self._ask(StartLoad())

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None) -> None:
        """Stop the load. After an error in the block it is only made idle, without waiting for the cluster to
        recover."""
        if error is None:
            self.stop()
        elif isinstance(error, Exception):
            with contextlib.suppress(LabError):  # the test's own error is the one to report
                self._ask(StartLoad(idle=True))


def drain_cluster(ask: Ask, show: Show, unplanned: Sequence[str] = ()) -> dict[str, int]:
    """Ask the background process to drain its run, and show the progress until that is over.

    The drain ends the load, heals all faults and reads all messages back. Returns the bytes that were written to each
    journal. ``unplanned`` has a clause for each thing in the run that no plan can say. Raises SetupError if the
    recording could not be completed.
    """
    while True:
        answer = ask(Drain(tuple(unplanned)))
        for line in answer.lines:
            show.line(line)
        if answer.is_over:
            return answer.sizes
        show.progress(answer.progress)
