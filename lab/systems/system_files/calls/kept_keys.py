"""Keeps state across every fault: during the load, the lab changes further keys once, and leaves them for the end.

The clients soon overwrite their values, take their jobs and release their locks, so a loss of those may leave no trace.
"""

import asyncio
import json
from collections.abc import Callable, Sequence
from typing import Final

from checkers.workload_traits import ModelTraits
from lab.errors import SetupError
from lab.systems.system_files.api import Node
from lab.systems.system_files.calls.connection import Reply
from lab.systems.system_files.calls.operations import Operations
from lab.systems.system_files.calls.process import CallProcess
from lab.systems.system_files.present_brokers import present_brokers
from lab.workloads.api import Operation, Outcome, Pause
from lab.workloads.final_state import is_change
from lab.workloads.load_clock import LoadClock
from lab.workloads.recorded_calls import KEEP, kept_key

MIN_PERIOD_S: Final = 0.5
PERIOD_SHARE: Final = 1 / 200
"""In a long run, the time between two kept keys is this share of the elapsed time, which bounds the final reads."""
MAX_STEPS: Final = 8
MAX_PAUSE_S: Final = 1.0


class KeyKeeper:
    """Runs the first steps of the workload's generator on chosen keys. ``start`` makes one for a `Process.key`."""

    def __init__(self, process: CallProcess, model: ModelTraits, start: Callable[[str], Operations]) -> None:
        self._process = process
        self._model = model
        self._start = start
        self._is_lock = model.name == "mutex"
        self._is_unsuitable = False  # the generator has failed, or has used a key that the clients may use as well

    async def keep_keys(self, nodes: Sequence[Node], clock: LoadClock, is_loading: Callable[[], bool]) -> None:
        """Change one new key after the other until the load ends, at the node that served the last change."""
        model = self._model
        if model.name == "bank" or (model.is_own and not model.reads and not model.has_final_operations):
            return  # one transfer fits any balances, and an unread key shows nothing
        previous_key = ""
        node_number = 0
        key_number = clock.joined_ns // 1_000_000  # higher than any that a killed worker has used
        while is_loading() and (previous_key or not self._is_unsuitable):
            for node in () if clock.is_idle else present_brokers(nodes, node_number):
                key = kept_key(key_number, self._process.context.run)
                key_number += 1
                if await self._change(node, key):
                    if self._is_lock and previous_key:  # ask soon, since it may have a lease
                        await self.revisit(node, previous_key)
                    previous_key = key
                    break
                node_number += 1
                if clock.stopped.is_set() or not is_loading():
                    return
            if not await clock.sleep_unless_stopped(max(MIN_PERIOD_S, PERIOD_SHARE * clock.now() / 1e9)):
                return

    async def revisit(self, node: Node, key: str, round_number: int | None = None) -> bool:
        """Let a new client work on an earlier key, and return whether the node served its last operation."""
        last = await self._run(node, key, round_number, until_change=False)
        return last is not None and last[1].is_served

    async def _change(self, node: Node, key: str) -> bool:
        """Work on a new key until one change has succeeded, and return whether it has."""
        last = await self._run(node, key, None, until_change=True)
        if last is not None and self._has_changed(*last):
            return True
        self._process.retire()  # the generator may let only processes with certain numbers write
        return False

    def _has_changed(self, operation: Operation, reply: Reply) -> bool:
        return reply.is_ok and reply.result is not False and is_change(operation, self._model)

    async def _run(
        self, node: Node, key: str, round_number: int | None, *, until_change: bool
    ) -> tuple[Operation, Reply] | None:
        """Carry out the first steps of a new generator, and return the last operation with its reply."""
        generator = self._start(key)
        last = None
        for _ in range(MAX_STEPS):
            step = self._next_step(generator, key)
            if step is None:
                break
            if isinstance(step, Pause):
                await asyncio.sleep(step.seconds)
                continue
            reply = await self._process.call(node, step, round_number=round_number, mode=None if round_number else KEEP)
            generator.outcome = Outcome(reply.is_ok, reply.result)
            last = (step, reply)
            if self._is_lock:
                self._process.retire()  # the next request must come from another owner and connection
                break
            if not reply.is_definite or (until_change and self._has_changed(step, reply)):
                break
        return last

    def _next_step(self, generator: Operations, key: str) -> Operation | Pause | None:
        """Return the generator's next step; None if it takes long, or might interfere with the clients."""
        try:
            step = generator.next_step()
        except SetupError:  # it may expect only the plan's clients, which report any real mistake
            self._is_unsuitable = True
            return None
        if not isinstance(step, Operation):
            return step if step and step.seconds <= MAX_PAUSE_S else None
        if key not in json.dumps(step.key if self._is_lock else [step.key, step.value]):
            self._is_unsuitable = True
            return None
        return None if self._is_lock and not is_change(step, self._model) else step
