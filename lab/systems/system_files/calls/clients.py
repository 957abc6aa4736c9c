"""Runs one host's clients of a key-value workload, such as a register or a lock: their load and their final reads."""

import itertools
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Final

from lab.errors import LabBugError
from lab.load.workloads.api import Operation, Outcome, Pause
from lab.load.workloads.client_process import ClientProcess
from lab.load.workloads.clients import Clients, Clocks, Host, Work
from lab.load.workloads.final_read_types import FinalReads, Unread
from lab.load.workloads.pacing import due_operations
from lab.load.workloads.recorded_calls import KEEP
from lab.plan.schedules.operations import Op, send_schedule
from lab.plan.schedules.randomness import random_stream
from lab.plan.schedules.threads import Kind, Thread
from lab.systems.system_files.api import Node
from lab.systems.system_files.calls.final_reader import FinalReader
from lab.systems.system_files.calls.operations import LogicalProcess, Operations
from lab.systems.system_files.calls.process import CallProcess
from lab.systems.system_files.calls.workload import FileWorkload
from lab.systems.system_files.present_brokers import present_brokers
lazy from lab.systems.system_files.calls.kept_keys import KeyKeeper

MEMBERSHIP_REFRESH_NS: Final = 1_000_000_000
"""How often a client looks whether brokers were added or removed."""


@dataclass(slots=True)
class _Pauses:
    """Leaves out the turns of a client that waits, so that they do not count as missed."""

    until_ns: int = 0
    turns: int = 0  # left out since the client's last operation

    def remaining(self, schedule: Iterable[Op]) -> Iterator[Op]:
        """Yield the scheduled operations (turns) that are due after the client's pause, and count the skipped ones."""
        for turn in schedule:
            if turn.at_ns < self.until_ns:
                self.turns += 1
            else:
                yield turn

    def begin(self, pause: Pause, now_ns: int) -> None:
        """Begin a client's pause: its scheduled operations (`turns`) are skipped until the end, including this one."""
        self.until_ns = now_ns + int(pause.seconds * 1e9)
        self.turns += 1


class _BrokerChoice:
    """The broker that one client thread calls."""

    def __init__(self, nodes: Sequence[Node], thread_number: int) -> None:
        """Prepare to choose which of the ``nodes`` a client thread calls. Its number spreads the threads over them."""
        self._nodes = nodes
        self._thread_number = thread_number
        self._broker: Node | None = None
        self._expires_ns = 0  # when the broker is chosen anew

    def at(self, now_ns: int) -> Node:
        """Return the thread's broker. It is chosen anew periodically, since brokers may join or leave."""
        if self._broker is None or now_ns >= self._expires_ns:
            brokers_by_preference = present_brokers(self._nodes, self._thread_number)
            self._broker = brokers_by_preference[0]
            self._expires_ns = now_ns + MEMBERSHIP_REFRESH_NS
        return self._broker


class CallClients(Clients):
    """Gives the threads to the brokers in turn. If the workload has reads, every second client of a broker only reads:
    a client that writes to an isolated node spends its time waiting, and would miss that node's stale answers."""

    def __init__(self, host: Host, workload: FileWorkload, nodes: Sequence[Node]) -> None:
        """Give each client thread of a host a process, in Jepsen's sense, that makes and records its calls."""
        super().__init__(host)
        self._workload = workload
        self._nodes = nodes
        served: set[str] = set()  # shared by all: the names of the operations that have worked at least once
        self._processes = {thread: CallProcess(self.context, thread, workload, served) for thread in self.threads}
        self._own_thread = next((thread for thread in self.threads if thread.kind is Kind.FINAL_READ), None)
        self._keeper = None if self._own_thread is None else self._new_keeper(self._own_thread)
        self._own_process: LogicalProcess | None = None  # known once the load has begun
        self._running_threads: set[Thread] = set()

    def process(self, thread: Thread) -> ClientProcess:
        """Raise LabBugError: only workloads with messages have processes that send or read them."""
        raise LabBugError("a workload without messages has no thread that sends or reads them")

    async def close(self) -> None:
        """Close the connection of each client thread."""
        for process in self._processes.values():
            process.drop_client()

    def load(self, clocks: Clocks) -> list[Work]:
        """Return a coroutine for each thread that calls operations during the load."""
        calling = [thread for thread in self.threads if thread.kind is Kind.CALL]
        self._running_threads.update(calling)
        work: list[Work] = [self._call_loop(thread, clocks) for thread in calling]
        if self._own_thread and self._keeper:
            numbers = self._unique_numbers(self._own_thread, clocks)
            self._own_process = self._logical_process(self._processes[self._own_thread], clocks, numbers)
            work.append(self._keeper.keep_keys(self._nodes, clocks.load, lambda: bool(self._running_threads)))
        return work

    async def read_keys(self, reads: FinalReads) -> Unread:
        """Read the final state, and return how many keys are unread. A host without the lab's thread does nothing."""
        if self._own_thread is None or self._keeper is None:
            return Unread()
        nodes = [node for node in present_brokers(self._nodes) if node.name not in reads.excluded]
        reader = FinalReader(self._processes[self._own_thread], self._workload, nodes, reads)
        await reader.revisit_keys(self._keeper.revisit)
        return await reader.read_all()

    def _new_keeper(self, thread: Thread) -> KeyKeeper:
        """Return the keeper of keys, which makes its calls in this thread."""
        process = self._processes[thread]

        def start(key: str) -> Operations:
            assert self._own_process is not None, "the load has begun"
            own = replace(self._own_process, number=process.number, only_reads=False, fixed_key=key)
            if self._workload.model == "mutex":  # a generator that draws one of several locks must draw it again
                own.random = random_stream(self.context.seed, "keep", key)
            return Operations.of_client(self._workload, own)

        return KeyKeeper(process, self._workload.model_traits, start)

    async def _call_loop(self, thread: Thread, clocks: Clocks) -> None:
        """Run one client thread: at each scheduled time (`turn`), take the next step from the workload's generator.

        A step is a pause, or an operation to call on a broker.
        """
        context = self.context
        process = self._processes[thread]
        unique_numbers = self._unique_numbers(thread, clocks)
        pauses = _Pauses()
        schedule = pauses.remaining(send_schedule(context.plan, context.seed, thread, self._overtime_ns))
        generator: Operations | None = None  # None: start a new one
        broker_choice = _BrokerChoice(self._nodes, thread.number)
        last_read: Operation | None = None
        was_unreachable = False
        is_first = True  # of the generator's operations
        async for turn in due_operations(clocks.load, schedule, context.tally):
            node = broker_choice.at(turn.at_ns)
            if generator is None:
                generator = Operations.of_client(self._workload, self._logical_process(process, clocks, unique_numbers))
            step = generator.next_step()
            if step is None:  # the generator has ended
                break
            if isinstance(step, Pause):
                pauses.begin(step, clocks.load.now())  # the schedule now skips the turns within it
                continue
            if is_first and self._keeper:
                self._keeper.note_first_operation(step)
            if step.name in self._workload.reads:
                last_read = None if self.context.run in repr(step) else step  # the lab keeps those of `process.key`
            elif was_unreachable and last_read and last_read.key == step.key:
                await process.call(node, last_read, mode=KEEP)  # or this write would hide what a restart has lost
            # The history gets the scheduled time, and how many turns were skipped in pauses since the last call.
            reply = await process.call(node, step, intended=clocks.zero_ns + turn.at_ns, paused=pauses.turns or None)
            pauses.turns = 0
            if self._keeper:
                self._keeper.note_reply(step, reply)
            is_first = reply.completion.unknown
            was_unreachable = reply.is_unsent
            generator.outcome = Outcome(reply.is_ok, reply.result)  # the generator gets it at its next step
            if reply.completion.unknown:  # it may still take effect, so a new process takes over, as in Jepsen
                generator = None
        self._running_threads.remove(thread)
        if self._keeper and not self._running_threads:
            self._keeper.note_end_of_clients()

    def _unique_numbers(self, thread: Thread, clocks: Clocks) -> Iterator[int]:
        """Return endless numbers that no other thread gets: with 3 threads, the first one gets 1, 4, 7 and so on.

        A restarted thread must not repeat its numbers. So it skips one for each microsecond that the load had run when
        it joined, which is more than it can have used.
        """
        thread_count = self.context.threads
        joined_us = clocks.load.joined_ns // 1000
        return itertools.count(start=joined_us * thread_count + thread.number + 1, step=thread_count)

    def _logical_process(self, process: CallProcess, clocks: Clocks, unique_numbers: Iterator[int]) -> LogicalProcess:
        """Return a thread's present process. If the workload has reads, every second client of a broker only reads."""
        index_at_broker = process.thread // len(present_brokers(self._nodes))  # threads go to the brokers round-robin
        return LogicalProcess(
            number=process.number,
            random=random_stream(self.context.seed, "call", process.number),
            only_reads=bool(self._workload.reads) and index_at_broker % 2 == 1,
            settings=self._nodes[0].settings,
            run=self.context.run,
            clock=clocks.load,
            unused_numbers=unique_numbers,
        )
