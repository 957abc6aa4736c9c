"""Presents a workload without messages to the run."""

import asyncio
import itertools
from collections import Counter, deque
from collections.abc import Awaitable, Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Final

from lab.errors import LabBugError
from lab.load.workloads.api import Operation, Outcome, Pause
from lab.load.workloads.client_process import ClientProcess
from lab.load.workloads.clients import Clients, ClientsFactory, Clocks, Host, Work
from lab.load.workloads.draining import RETRY_PAUSE_S
from lab.load.workloads.pacing import due_operations
from lab.load.workloads.recorded_calls import KEEP, FinalReads, QueueDrain, Unread
from lab.plan.plan import Plan
from lab.plan.schedules.operations import Op, send_schedule
from lab.plan.schedules.randomness import random_stream
from lab.plan.schedules.threads import Kind, Thread
from lab.systems.system_files.api import Node
from lab.systems.system_files.calls.connection import NodeConnection, Reply
from lab.systems.system_files.calls.operations import LogicalProcess, Operations
from lab.systems.system_files.calls.process import CallProcess
from lab.systems.system_files.calls.workload import FileWorkload
from lab.systems.system_files.present_brokers import present_brokers
from lab.systems.system_files.system_file import SystemFile
lazy from lab.systems.system_files.calls.kept_keys import KeyKeeper


class FileCalls:
    """Implements `contract.Calls`. ``brokers`` returns them with the spares, and ``enter`` moves a thread into the
    network of a client host."""

    def __init__(
        self,
        workload: FileWorkload,
        file: SystemFile,
        plan: Plan,
        brokers: Callable[[], Sequence[Node]],
        enter: Callable[[], None],
    ) -> None:
        """Prepare the calls of a key-value ``workload`` that the user's system ``file`` defines.

        ``brokers`` returns the nodes to call. ``enter`` moves the calling thread into a client host's network
        namespace.
        """
        self.workload = workload
        self.settings = file.workload_settings(plan)
        self.traits = workload.traits(self.settings)  # what the checks must know, such as its consistency model
        self._timeout_s = plan.load.operation_timeout.s
        self._brokers = brokers
        self._enter_client_network = enter

    def clients(self) -> ClientsFactory:
        """Return the factory that creates this workload's clients on each client host."""
        return ClientsFactory(partial(CallClients, workload=self.workload, nodes=self._nodes()))

    def connection(self, name: str) -> NodeConnection:
        """Return a new client of a broker on a client host. The caller has to close it."""
        node = next(node for node in self._nodes() if node.name == name)
        return NodeConnection(self.workload, node, self._enter_client_network)

    async def call(self, node: str, operation: Operation) -> Outcome:
        """Carry out one operation through a new connection to a node, and return its outcome."""
        connection = self.connection(node)
        try:
            reply = await connection.invoke(operation, self._timeout_s)
        finally:
            await connection.close()
        return Outcome(reply.is_ok, reply.result)

    def _nodes(self) -> list[Node]:
        """Return a copy of each broker's `Node` that carries the workload's settings."""
        return [replace(node, settings=self.settings) for node in self._brokers()]


# --- The clients of one host in a workload without messages: their load, the kept keys, and the final reads.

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


# --- Reads the final state of a workload without messages, as `lab.load.workloads.final_state` has planned it.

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
