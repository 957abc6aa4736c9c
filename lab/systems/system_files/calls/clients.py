"""The clients of one host in a workload without messages: their load, and the final reads."""

import asyncio
import itertools
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from lab.errors import LabBugError
from lab.generator.operations import Op, send_schedule
from lab.generator.threads import Kind, Thread
from lab.recording.randomness import random_stream
from lab.systems.system_files.api import Node
from lab.systems.system_files.calls.operations import LogicalProcess, Operations
from lab.systems.system_files.calls.process import CallProcess
from lab.systems.system_files.calls.workload import FileWorkload
from lab.systems.system_files.present_brokers import present_brokers
from lab.workloads.api import Outcome, Pause
from lab.workloads.client_process import ClientProcess
from lab.workloads.clients import Clients, Clocks, Host, Work
from lab.workloads.draining import RETRY_PAUSE_S
from lab.workloads.pacing import due_operations
from lab.workloads.recorded_calls import FinalReads, Unread

MEMBERS_NS: Final = 1_000_000_000
"""How often a client looks whether brokers were added or removed."""


@dataclass(slots=True)
class _Pauses:
    """Leaves out the turns of a client that waits, so that they do not count as missed."""

    until_ns: int = 0
    turns: int = 0  # left out since the client's last operation

    def remaining(self, schedule: Iterable[Op]) -> Iterator[Op]:
        """Yield the scheduled turns that are not within a pause, and count the others."""
        for turn in schedule:
            if turn.at_ns < self.until_ns:
                self.turns += 1
            else:
                yield turn


class CallClients(Clients):
    """Gives the threads to the brokers in turn. If the workload has reads, every second client of a broker only reads:
    a client that writes to an isolated node spends its time waiting, and would miss that node's stale answers."""

    def __init__(self, host: Host, workload: FileWorkload, nodes: Sequence[Node]) -> None:
        super().__init__(host)
        self._workload = workload
        self._nodes = nodes
        served: set[str] = set()
        self._processes = {thread: CallProcess(self.context, thread, workload, served) for thread in self.threads}

    def process(self, thread: Thread) -> ClientProcess:
        """Raise LabBugError: only workloads with messages have processes that send or read them."""
        raise LabBugError("a workload without messages has no thread that sends or reads them")

    async def close(self) -> None:
        """Close the connection of each client thread."""
        for process in self._processes.values():
            process.drop_client()

    def load(self, clocks: Clocks) -> list[Work]:
        """Return a coroutine for each thread that calls operations during the load."""
        return [self._call_loop(thread, clocks) for thread in self.threads if thread.kind is Kind.CALL]

    async def read_keys(self, reads: FinalReads) -> Unread:
        """Make the final reads at each broker, if this host has the thread for them. Return how many no broker
        answered."""
        for thread, process in self._processes.items():
            if thread.kind is Kind.FINAL_READ:
                nodes = [node for node in present_brokers(self._nodes) if node.name not in reads.excluded]
                return await _read_all(process, nodes, reads)
        return Unread()

    async def _call_loop(self, thread: Thread, clocks: Clocks) -> None:
        """Run one client thread: at each scheduled turn, carry out the workload's next operation or pause.

        After an unknown outcome, the workload's generator starts again as a new logical process.
        """
        context = self.context
        process = self._processes[thread]
        unique_numbers = self._unique_numbers(thread, clocks)
        pauses = _Pauses()
        schedule = pauses.remaining(send_schedule(context.plan, context.seed, thread, self._overtime_ns))
        operations: Operations | None = None
        next_node_choice_ns = 0
        async for turn in due_operations(clocks.load, schedule, context.tally):
            if turn.at_ns >= next_node_choice_ns:  # brokers may have been added or removed
                node = present_brokers(self._nodes, thread.number)[0]
                next_node_choice_ns = turn.at_ns + MEMBERS_NS
            if operations is None:
                operations = self._operations(process, clocks, unique_numbers)
            step = operations.next_step()
            if step is None:
                return
            if isinstance(step, Pause):
                pauses.until_ns = clocks.load.now() + int(step.seconds * 1e9)
                pauses.turns += 1
                continue
            reply = await process.call(node, step, intended=clocks.zero_ns + turn.at_ns, paused=pauses.turns or None)
            pauses.turns = 0
            operations.outcome = Outcome(reply.is_ok, reply.result)
            if reply.completion.unknown:
                operations = None

    def _unique_numbers(self, thread: Thread, clocks: Clocks) -> Iterator[int]:
        """Return endless numbers that no other thread gets: with 3 threads, the first one gets 1, 4, 7 and so on.

        A restarted worker begins above the numbers of the killed one, which took less than one in a microsecond.
        """
        thread_count = self.context.threads
        joined_us = clocks.load.joined_ns // 1000
        return itertools.count(start=joined_us * thread_count + thread.number + 1, step=thread_count)

    def _operations(self, process: CallProcess, clocks: Clocks, numbers: Iterator[int]) -> Operations:
        """Start the workload's generator of operations for a new logical process. If the workload has reads, every
        second client of a broker only reads."""
        rank_at_node = process.thread // len(present_brokers(self._nodes))
        logical_process = LogicalProcess(
            number=process.number,
            random=random_stream(self.context.seed, "call", process.number),
            only_reads=bool(self._workload.reads) and rank_at_node % 2 == 1,
            settings=self._nodes[0].settings,
            run=self.context.run,
            clock=clocks.load,
            unused_numbers=numbers,
        )
        return Operations(self._workload, logical_process)


async def _read_all(process: CallProcess, nodes: Sequence[Node], reads: FinalReads) -> Unread:
    """Make the final reads through each node, and repeat unanswered ones until the deadline. Return how many no node
    has answered, with the last error."""
    unread = set(range(len(reads.operations)))
    error = ""
    while unread and nodes:
        wanted = sorted(unread)
        for node in nodes:
            for index in wanted:
                if process.context.journal.monotonic() >= reads.deadline_ns:
                    return Unread(len(unread), error)
                reply = await process.call(node, reads.operations[index], round_number=reads.round)
                if reply.is_ok:
                    unread.discard(index)
                    continue
                error = reply.completion.extras["error"]["text"]
                has_answered = reply.is_served or reply.completion.is_refusal
                if not has_answered:
                    break  # a silent node must not use up the time of the others
        if unread:
            await asyncio.sleep(RETRY_PAUSE_S)
    return Unread(len(unread), error)
