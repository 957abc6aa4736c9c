"""Changes extra keys once during a key-value workload and leaves them alone, so that the final read shows a lost write.

Every fault thus meets some state that must last.

The clients soon overwrite their values, take their jobs and release their locks, so a loss of those may leave no trace.
"""

import asyncio
import json
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Final

from checkers.declarations.workload_traits import ModelTraits
from lab.errors import SetupError
from lab.load.workloads.api import Operation, Outcome, Pause
from lab.load.workloads.final_state import is_change, read_of_kept_key
from lab.load.workloads.load_clock import LoadClock
from lab.load.workloads.recorded_calls import KEEP, EndedCall, kept_key, key_pattern
from lab.systems.system_files.api import Node
from lab.systems.system_files.calls.connection import Reply
from lab.systems.system_files.calls.operations import Operations
from lab.systems.system_files.calls.process import CallProcess
from lab.systems.system_files.calls.values import json_copy
from lab.systems.system_files.present_brokers import present_brokers

MIN_PERIOD_S: Final = 0.5
PERIOD_SHARE: Final = 1 / 200
"""In a long run, the time between two kept keys is this share of the elapsed time, which bounds the final reads."""
MAX_STEPS: Final = 8
MAX_PAUSE_S: Final = 1.0
MAX_EXAMPLES: Final = 200


def _successful_call(operation: Operation, reply: Reply) -> EndedCall:
    recorded = replace(operation, value=json_copy(operation.value))
    return EndedCall(recorded, node="", time=0, mode="", round=0, outcome="ok", result=reply.result)


class KeyKeeper:
    """Runs the first steps of the workload's generator on chosen keys. ``start`` makes one for a `Process.key`."""

    def __init__(self, process: CallProcess, model: ModelTraits, start: Callable[[str], Operations]) -> None:
        self._process = process
        self._model = model
        self._start = start
        self._is_lock = model.name == "mutex"
        self._is_unsuitable = False  # the generator has failed, or has used a key that the clients may use as well
        self._uses_process_key = False
        self._is_decided = asyncio.Event()  # a client has used `Process.key`, or all have ended
        self._examples: list[EndedCall] = []  # the clients' first successful calls
        self._needs_trial_read = model.kept_keys_may_expire

    def note_first_operation(self, operation: Operation) -> None:
        """Learn from a client whether its generator begins with `Process.key`. The keeper starts none before that,
        since it must send every operation that it draws."""
        has_process_key = key_pattern(self._process.context.run).search(self._named_keys(operation))
        if has_process_key and (not self._is_lock or is_change(operation, self._model)):
            self._uses_process_key = True
            self._is_decided.set()

    def note_reply(self, operation: Operation, reply: Reply) -> None:
        """Learn from a client's call how the workload reads a key."""
        if self._needs_trial_read and reply.is_ok and len(self._examples) < MAX_EXAMPLES:
            self._examples.append(_successful_call(operation, reply))

    def note_end_of_clients(self) -> None:
        """Stop waiting for a client that uses `Process.key`."""
        self._is_decided.set()

    async def keep_keys(self, nodes: Sequence[Node], clock: LoadClock, is_loading: Callable[[], bool]) -> None:
        """Change one new key after the other until the load ends, at the node that served the last change."""
        model = self._model
        if not model.has_kept_keys or not is_loading():
            return
        if model.name == "bank" or not model.can_read_back:
            return  # one transfer fits any balances, and an unread key shows nothing
        await self._is_decided.wait()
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
        last = await self._run(node, key, round_number, until_change=False) if self._uses_process_key else None
        return last is not None and last[1].is_served

    async def _change(self, node: Node, key: str) -> bool:
        """Work on a new key until one change has succeeded, and return whether it has."""
        last = await self._run(node, key, None, until_change=True)
        if last is not None and self._has_changed(*last):
            if self._needs_trial_read:
                await self._try_read(node, key, _successful_call(*last))
            return True
        self._process.retire()  # the generator may let only processes with certain numbers write
        return False

    async def _try_read(self, node: Node, key: str, change: EndedCall) -> None:
        """Read one kept key as the final reads will, which shows whether that works before any fault."""
        if read := read_of_kept_key(key, [*self._examples, change], self._model, self._process.context.run):
            self._needs_trial_read = False
            await self._process.call(node, read, mode=KEEP)

    def _has_changed(self, operation: Operation, reply: Reply) -> bool:
        return reply.is_ok and reply.result is not False and is_change(operation, self._model)

    async def _run(
        self, node: Node, key: str, round_number: int | None, *, until_change: bool
    ) -> tuple[Operation, Reply] | None:
        """Carry out the first steps of a new generator, and return the last operation on the key with its reply."""
        generator = self._start(key)
        last = None
        for _ in range(MAX_STEPS):
            step = self._next_step(generator)
            if step is None:
                break
            if isinstance(step, Pause):
                await asyncio.sleep(step.seconds)
                continue
            reply = await self._process.call(node, step, round_number=round_number, mode=None if round_number else KEEP)
            generator.outcome = Outcome(reply.is_ok, reply.result)
            if key not in self._named_keys(step):
                self._is_unsuitable = True
                if reply.is_definite and is_change(step, self._model):
                    continue  # the clients may use this key, so the generator must get to release it
                break
            last = (step, reply)
            if self._is_lock:
                self._process.retire()  # the next request must come from another owner and connection
                break
            if not reply.is_definite or (until_change and self._has_changed(step, reply)):
                break
        return last

    def _next_step(self, generator: Operations) -> Operation | Pause | None:
        """Return the generator's next step; None if it has none, or pauses for long."""
        try:
            step = generator.next_step()
        except SetupError:  # it may expect only the plan's clients, which report any real mistake
            self._is_unsuitable = True
            return None
        return None if isinstance(step, Pause) and step.seconds > MAX_PAUSE_S else step

    def _named_keys(self, operation: Operation) -> str:
        """Return as text the parts of an operation that may have a `Process.key`."""
        return json.dumps(operation.key if self._is_lock else [operation.key, operation.value])
