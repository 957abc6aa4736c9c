"""The handle that a Python test gets for a fault that it has injected or scheduled, and by which it heals the fault."""

import contextlib
import time
from collections.abc import Callable, Sequence
from types import TracebackType
from typing import Self

from checkers.programs.faults import FaultTimes
from lab.apps.control.control_socket import ask
from lab.apps.control.fault_requests import Heal
from lab.errors import LabError, PlanError, UnprovenError
from lab.recording.rundir import RunDir


class Fault:
    """A fault that was injected into the cluster. It lasts until the end of its `with` block, or until `heal` is
    called."""

    def __init__(
        self,
        folder: RunDir,
        times: FaultTimes,
        after_healing: Callable[[], None] = lambda: None,
        nodes: Sequence[str] = (),
    ) -> None:
        self.times = times
        self.nodes = tuple(nodes)
        """The names of the nodes or hosts that it has hit."""
        self._after_healing = after_healing
        self._folder = folder

    @property
    def node(self) -> str:
        """The name of the one node that it has hit. Raises PlanError if there are several."""
        if len(self.nodes) != 1:
            raise PlanError(f"{self.times.spec} has hit {', '.join(self.nodes) or 'no node'}: use nodes")
        return self.nodes[0]

    def heal(self) -> None:
        """Heal the fault. Raises UnprovenError if the cluster's state does not prove that it is healed, and for a hold
        in which no client gave up a request. A second call does nothing."""
        if self.times.lasts or self.times.healed_ns is not None:
            return
        answer = ask(self._folder, Heal(self.times.id))
        self.times.healed_ns = time.monotonic_ns()
        self._after_healing()
        if not answer.proven:
            unproven = f"{self.times.spec} is not proven to be healed: {answer.said}"
            raise UnprovenError(answer.no_effect or unproven)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None) -> None:
        """Heal the fault. If the block has raised an error, a failure of the healing does not replace it."""
        with contextlib.suppress(*([] if error is None else [LabError])):  # the test's own error is the one to report
            self.heal()


class ArmedFault:
    """A fault that waits for its moment while the test goes on. The end of its `with` block waits for the fault,
    and heals it."""

    def __init__(self, await_injection: Callable[[], Fault]) -> None:
        """``await_injection`` returns the fault when it has struck."""
        self._await_injection = await_injection
        self._fault: Fault | None = None
        self._error: UnprovenError | None = None

    def wait(self) -> Fault:
        """Return the fault as soon as it has struck. Raises UnprovenError if its moment does not come within the time
        of its option ``within``, or if the cluster's state does not prove its effect."""
        if self._error is not None:
            raise self._error
        if self._fault is None:
            try:
                self._fault = self._await_injection()
            except UnprovenError as error:
                self._error = error
                raise
        return self._fault

    @property
    def node(self) -> str:
        """Wait for the fault, and return the name of the one node that it has hit."""
        return self.wait().node

    @property
    def nodes(self) -> tuple[str, ...]:
        """Wait for the fault, and return the names of all nodes that it has hit."""
        return self.wait().nodes

    def heal(self) -> None:
        """Wait for the fault, and heal it."""
        self.wait().heal()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None) -> None:
        """Wait for the fault, and heal it. After an error in the block, it is healed only if it is known to have
        struck."""
        if error is None:
            self.heal()
        elif self._fault is not None:
            self._fault.__exit__(kind, error, at)
