"""Makes the final reads of a key-value workload, such as a register or a lock, at every node after the faults.

`lab.load.workloads.final_state` plans them.
"""

import asyncio
from collections import Counter, deque
from collections.abc import Awaitable, Callable, Sequence
from typing import Final

from lab.load.workloads.api import Operation, Outcome, Pause
from lab.load.workloads.draining import RETRY_PAUSE_S
from lab.load.workloads.final_read_types import FinalReads, QueueDrain, Unread
from lab.systems.system_files.api import Node
from lab.systems.system_files.calls.connection import Reply
from lab.systems.system_files.calls.operations import Operations
from lab.systems.system_files.calls.process import CallProcess
from lab.systems.system_files.calls.workload import FileWorkload

MAX_UNANSWERED: Final = 3
"""After so many tries at each node without an answer, the lab gives up operations that may change a key."""


def _is_answer(failed: Reply) -> bool:
    """Return whether a failure may be the answer for a missing key: a rejection, or an exception such as KeyError."""
    return failed.is_served or not (failed.is_definite or failed.is_unsent)


class FinalReader:
    """Makes reads at every node. Operations that change a key go to one node, and to the next only after a failure."""

    def __init__(self, process: CallProcess, workload: FileWorkload, nodes: Sequence[Node], reads: FinalReads) -> None:
        self._process = process
        self._workload = workload
        self._nodes = deque(sorted(nodes, key=lambda node: node.name != reads.first_node))
        self._reads = reads
        self._last_error = ""
        self._unknown_outcomes = 0

    async def read_all(self) -> Unread:
        """Read the keys and empty the queues; return how many were not read to their end, with the last error."""
        await self._make_control_calls()
        unread = await self._read_at_all_nodes(self._reads.operations)
        unread += await self._read_at_all_nodes(self._reads.kept_reads, may_fail=True)
        for queue in self._reads.queues:
            unread += not await self._empty(queue)
        for key in self._reads.own_keys:
            unread += not await self._run_final_operations(key)
        return Unread(unread, self._last_error)

    async def revisit_keys(self, revisit: Callable[[Node, str, int], Awaitable[bool]]) -> None:
        """Work once more on the keys that have no read. The check of the faults' risk says whether that was enough."""
        unanswered = 0
        for key in self._reads.process_keys:
            for _ in range(len(self._nodes)):
                if not self._can_call() or unanswered >= MAX_UNANSWERED * len(self._nodes):
                    return
                if await revisit(self._nodes[0], key, self._reads.round):
                    self._note_progress()
                    unanswered = 0
                    break
                unanswered += 1
                self._nodes.rotate(-1)

    async def _make_control_calls(self) -> None:
        """Make each call on a control key, at the next node only if it has certainly not been carried out."""
        for operation in self._reads.control_calls:
            for _ in range(len(self._nodes)):
                if not self._can_call():
                    return
                reply = await self._call(self._nodes[0], operation)
                if reply.is_served or reply.completion.unknown:
                    break
                self._nodes.rotate(-1)

    async def _read_at_all_nodes(self, operations: Sequence[Operation], *, may_fail: bool = False) -> int:
        """Make the reads, and repeat those that have failed at all nodes. Return how many are still to be made when the
        time is over. A read that ``may_fail`` is given up after a few prompt failures at each node."""
        unread = dict(enumerate(operations))
        failures: Counter[int] = Counter()
        context = self._process.context
        while unread and self._can_call():
            reads = list(unread.items())  # every node gets all of them, so that their results can be compared
            for node in self._nodes:
                for index, read in reads:
                    if not self._can_call():
                        return len(unread)
                    timeout_ns = context.journal.monotonic() + context.plan.load.operation_timeout.ns
                    reply = await self._call(node, read)
                    if reply.is_ok:
                        self._note_progress()
                        unread.pop(index, None)
                    elif may_fail and _is_answer(reply) and context.journal.monotonic() < timeout_ns:
                        failures[index] += 1
                        if failures[index] >= MAX_UNANSWERED * len(self._nodes):
                            unread.pop(index, None)
                    elif not (reply.is_served or reply.completion.is_refusal):
                        break  # a silent node must not use up the time of the others
            if unread:
                await asyncio.sleep(RETRY_PAUSE_S)
        return len(unread)

    async def _empty(self, queue: QueueDrain) -> bool:
        """Take items until the queue is empty, and return whether that shows what became of all acknowledged ones."""
        taken = 0
        while taken < queue.at_most and self._can_change():
            reply = await self._call(self._nodes[0], queue.operation)
            if reply.is_ok:
                self._note_progress()
            if reply.is_ok and reply.result in (None, []):
                return True
            if reply.is_ok and reply.result is not False:
                taken += len(reply.result) if isinstance(reply.result, list) else 1
            elif taken >= queue.at_least:  # some clients raise an exception for an empty queue
                return True
            elif reply.is_served:
                self._last_error = f"{queue.operation.name} was rejected; it must return None for an empty queue"
                return queue.may_have_expired and not taken
            else:
                await self._change_node(reply)
        return taken >= queue.at_least

    async def _run_final_operations(self, key: str | int | None) -> bool:
        """Run the workload's final_operations(key), anew after each failure; return whether it came to its end."""
        generator = Operations.final(self._workload, key)
        while self._can_change():
            step = generator.next_step()
            if step is None:
                self._note_progress()
                return True
            if isinstance(step, Pause):
                await asyncio.sleep(min(step.seconds, self._seconds_left()))
                continue
            reply = await self._call(self._nodes[0], step)
            generator.outcome = Outcome(reply.is_ok, reply.result)
            if not reply.is_served:
                await self._change_node(reply)
                generator = Operations.final(self._workload, key)
        return False

    async def _call(self, node: Node, operation: Operation) -> Reply:
        reply = await self._process.call(node, operation, round_number=self._reads.round)
        if not reply.is_ok:
            self._last_error = reply.completion.extras["error"]["text"]
        return reply

    async def _change_node(self, failed: Reply) -> None:
        self._unknown_outcomes += failed.completion.unknown
        self._nodes.rotate(-1)
        await asyncio.sleep(RETRY_PAUSE_S)

    def _note_progress(self) -> None:
        context = self._process.context
        context.read_progress.note("keys", context.read_progress.count + 1, context.journal.monotonic())

    def _seconds_left(self) -> float:
        context = self._process.context
        return (context.read_progress.retry_deadline_ns(self._reads.deadline_ns) - context.journal.monotonic()) / 1e9

    def _can_call(self) -> bool:
        return bool(self._nodes) and self._seconds_left() > 0

    def _can_change(self) -> bool:
        """Each change with an unknown outcome may hide one lost item, so there must be few of them."""
        return self._can_call() and self._unknown_outcomes < MAX_UNANSWERED * len(self._nodes)
