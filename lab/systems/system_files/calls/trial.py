"""For `lab try-system`: runs the operations of a key-value workload as a smoke test. No model judges their results."""

import itertools
import time
from collections.abc import Sequence
from random import Random
from typing import Final

from lab.load.workloads.api import Operation, Outcome
from lab.load.workloads.load_clock import LoadClock
from lab.systems.system_files.calls.file_calls import FileCalls
from lab.systems.system_files.calls.operations import LogicalProcess, Operations
from lab.systems.system_files.failure_texts import CallFailedError

STEPS_PER_NODE: Final = 20
OPERATION_TIMEOUT_S: Final = 5.0


class OperationsTrial:
    """Runs one client at a time. Its keys end with ``run``."""

    def __init__(self, calls: FileCalls, run: str) -> None:
        self._calls = calls
        self._run = run
        self._clock = LoadClock(time.monotonic_ns())
        self._numbers = itertools.count(1)

    async def expect_change(self, nodes: Sequence[str]) -> None:
        """Run a few of the workload's operations on each node, and raise CallFailedError unless some write succeeds.

        A bug in the user's client (`is_mistake`) is raised at once. A bug in its generator raises SetupError.
        """
        successful_writes = 0
        last_failure = CallFailedError("no operation but reads has succeeded", is_mistake=False)
        for node in nodes:
            try:
                successful_writes += await self._count_successful_writes(node)
            except CallFailedError as failure:
                if failure.is_mistake:
                    raise
                last_failure = failure
        if not successful_writes:
            raise last_failure

    async def _count_successful_writes(self, node: str) -> int:
        """Run `STEPS_PER_NODE` steps of the workload at one node, and return how many writes succeeded. Raises
        CallFailedError."""
        workload = self._calls.workload
        operations = Operations.of_client(workload, self._new_process())
        connection = self._calls.connection(node)
        successful_writes = 0
        try:
            for _ in range(STEPS_PER_NODE):
                step = operations.next_step()
                if not isinstance(step, Operation):  # a pause, or the generator has ended
                    continue
                reply = await connection.invoke(step, OPERATION_TIMEOUT_S)
                if reply.failure is not None:
                    raise reply.failure
                operations.outcome = Outcome(reply.is_ok, reply.result)  # the generator gets it at its next step
                if reply.is_ok and step.name not in workload.reads:
                    successful_writes += 1
        finally:
            await connection.close()
        return successful_writes

    def _new_process(self) -> LogicalProcess:
        """Return a logical client that may read and write, with a new number that is also its random seed."""
        number = next(self._numbers)
        return LogicalProcess(
            number=number,
            random=Random(number),
            only_reads=False,
            settings=self._calls.settings,
            run=self._run,
            clock=self._clock,
            unused_numbers=self._numbers,
        )
