"""A fault that a test has injected into a background cluster, and heals itself."""

import contextlib
import time
from collections.abc import Callable
from types import TracebackType
from typing import Self

from lab.background.control_socket import ask
from lab.background.loss_explanation import FaultTimes
from lab.errors import LabError, UnprovenError
from lab.recording.rundir import RunDir


class Fault:
    """A fault that was injected into the cluster. It lasts until the end of its `with` block, or until `heal` is
    called."""

    def __init__(self, folder: RunDir, times: FaultTimes, after_healing: Callable[[], None] = lambda: None) -> None:
        self.times = times
        self._after_healing = after_healing
        self._folder = folder

    def heal(self) -> None:
        """Heal the fault. Raises UnprovenError if the cluster's state does not prove that it is healed, and for a hold
        in which no client gave up a request. A second call does nothing."""
        if self.times.lasts or self.times.healed_ns is not None:
            return
        answer = ask(self._folder, {"do": "heal", "id": self.times.id})
        self.times.healed_ns = time.monotonic_ns()
        self._after_healing()
        if not answer["proven"]:
            unproven = f"{self.times.spec} is not proven to be healed: {answer['said']}"
            raise UnprovenError(answer.get("no_effect", unproven))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None) -> None:
        with contextlib.suppress(*([] if error is None else [LabError])):  # the test's own error is the one to report
            self.heal()
