"""The test clients (Jepsen processes) that send and read through a broker's Python adapter, and record each outcome."""

import asyncio
import contextlib
from collections import Counter
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from functools import partial
from typing import Final

from lab.errors import SetupError
from lab.load.workloads.client_process import RESUME_AFTER, Batch, ClientProcess, Entries, Sentinel, WorkerContext
from lab.load.workloads.clients import Clients, Clocks, ConsumerWork, Host
from lab.load.workloads.outcomes import Completion
from lab.load.workloads.reading import value_text
from lab.plan.load_routes import routes_of
from lab.plan.schedules.threads import Kind, Thread
from lab.plan.topology import Queue
from lab.recording.event import fault_text
from lab.systems.system_files.api import Node, NotStored
from lab.systems.system_files.error_kinds import is_answer
from lab.systems.system_files.load_clients.connection import READ_S, Connection, Entry
from lab.systems.system_files.load_clients.consumers import FileConsumer
from lab.systems.system_files.load_clients.hung_calls import record_if_hung
from lab.systems.system_files.system_file import CallFailedError, SystemFile

ANY_NODE: Final = ""
"""Stands for the address of the node that answered, which the client of a system file does not tell."""
JOIN_S: Final = 30.0  # for a new consumer group, which may need a coordinator and a rebalance
GUARD_S: Final = 5.0  # a read may have to connect first
MIN_ATTEMPT_NS: Final = 1_000_000_000  # for a final read that begins at its deadline
STALE_NS: Final = 3_000_000_000
"""A reader whose partition has not grown for this long takes a new client. A deposed leader may go on answering with
its old end, and a library may ask for the new leader only minutes later."""
MEMBERS: Final = (Kind.PULL, Kind.PUSH)
"""The kinds of threads that are members of the consumer group; load.consume makes no difference here."""

Numbers = dict[tuple[str, int], int]
"""The number that stands for a position, by a message's value and by which copy of that value it is."""


def numbered(values: Iterable[str], sentinel: str, numbers: Numbers) -> list[tuple[int, str]]:
    """Return the values of one complete read of a queue without positions, each with a number in place of one.

    ``numbers`` is kept from read to read, so that two reads differ only if the second lacks a message. Their order
    does not count, and neither does a message that an abandoned send stored between them: it gets a number after the
    sentinel's. A message that an earlier read had several times keeps all its numbers, since a queue may merge copies.
    """
    copies = Counter(values)
    keys = [(value, copy) for value, count in copies.items() for copy in range(count)]
    for key in sorted(keys, key=lambda key: key[0] == sentinel):
        numbers.setdefault(key, len(numbers))
    return sorted((number, value) for (value, _), number in numbers.items() if value in copies)


def acknowledgement(context: WorkerContext) -> dict[str, object]:
    """Return the fields of an acknowledged send that say what it promises."""
    guarantee = context.guarantees[ANY_NODE]
    return {"ack": guarantee.level, "flushed": guarantee.flushed}


class FileClients(Clients):
    """The clients of one host. ``partitions`` has the number of each group's partition."""

    def __init__(self, host: Host, file: SystemFile, nodes: Sequence[Node], partitions: Mapping[str, int]) -> None:
        super().__init__(host)
        self._arguments = file, nodes, partitions
        self._members: list[FileConsumer] = []

    async def start(self) -> None:
        """Make and close one client if the library runs in a JVM, whose start would look like a slow cluster. What
        fails here fails again in the load, which records it."""
        if self.context.plan.load.client == "java":
            file, nodes, _ = self._arguments
            connection = Connection(file, nodes, 0)
            with contextlib.suppress(CallFailedError):
                await connection.open()
            await connection.close()

    def process(self, thread: Thread) -> FileProcess:
        """See `Clients`."""
        process = FileProcess(self.context, thread.number, *self._arguments)
        if thread.kind is Kind.DRAIN:  # an end marker must reach its queue, whatever the bindings are by then
            process.unlabelled_topics = routes_of(self.context.plan.load).bound
        return process

    def consumers(self, clocks: Clocks) -> list[ConsumerWork]:
        """See `Clients`."""
        self._members = [self._consumer(thread) for thread in self.threads if thread.kind in MEMBERS]
        return [ConsumerWork(member, member.process, partial(member.run, clocks.consuming)) for member in self._members]

    def _consumer(self, thread: Thread) -> FileConsumer:
        file, nodes, _ = self._arguments
        process = self.process(thread)
        process.subscriptions = thread.subscriptions
        return FileConsumer(process, file, nodes, thread.queues)

    async def await_consumers(self) -> None:
        """See `Clients`."""
        spares = {thread.number for thread in self.threads if thread.is_spare}
        for member in self._members:
            if member.process.thread not in spares:
                await member.is_ready.wait()

    async def suspend_consumers(self) -> None:
        """See `Clients`."""
        await asyncio.gather(*(member.suspend() for member in self._members))

    def resume_consumers(self) -> None:
        """See `Clients`."""
        for member in self._members:
            member.resume()


class FileProcess(ClientProcess):
    """A process of the history with the client of a system file."""

    guard_s = GUARD_S + READ_S  # until the first messages have shown how long the file's read() takes
    unlabelled_topics: tuple[str, ...] = ()  # it sends to these directly, and not through their exchange

    def __init__(
        self,
        context: WorkerContext,
        thread: int,
        file: SystemFile,
        nodes: Sequence[Node],
        partitions: Mapping[str, int],
    ) -> None:
        super().__init__(context, thread)
        self._file = file
        self._nodes = tuple(nodes)
        self._partitions = partitions
        self._connection: Connection | None = None
        self._connections_made = 0
        self._ends: dict[int, tuple[int, int]] = {}  # by partition: its end for this client, and since when
        self._mistake: CallFailedError | None = None
        self._numbers: Numbers = {}  # kept after a restart of all nodes, too: another number would be a duplicate

    async def send(self, queue: Queue, body: bytes, *, roaming: bool, is_late: bool) -> Completion:
        """See `ClientProcess`."""
        timeout_s = self.context.plan.load.operation_timeout.s
        partition = self._partitions[queue.group]
        label = "" if queue.topic in self.unlabelled_topics else self.label_of(queue.topic, body)
        return await self._attempt(lambda connection: connection.send(queue.topic, body, timeout_s, partition, label))

    async def send_batch(self, queue: Queue, bodies: Sequence[bytes], *, roaming: bool) -> Completion:
        """See `ClientProcess`."""
        timeout_s = self.context.plan.load.operation_timeout.s
        partition = self._partitions[queue.group]
        return await self._attempt(lambda connection: connection.send_batch(queue.topic, bodies, timeout_s, partition))

    async def _attempt(self, send: Callable[[Connection], Awaitable[object]]) -> Completion:
        """Send once. That has certainly failed only if no client could be made, or if the file says so."""
        connection = self._connect()
        try:
            await connection.open()
        except CallFailedError as failure:
            self._note_failure(failure)
            return self._failed_send("fail", fault_text("NOT_SENT", "before-append", str(failure)), is_refusal=False)
        try:
            position = await send(connection)
        except NotStored as refusal:
            error = fault_text("NOT_SENT", "before-append", self._file.error_text(refusal, "send"))
            return self._failed_send("fail", error, is_refusal=is_answer(refusal.__cause__ or refusal))
        except CallFailedError as failure:
            self._note_failure(failure)
            error = fault_text(failure.code, "request", str(failure))
            return self._failed_send("info", error, is_refusal=failure.is_refusal)
        return Completion("ok", {**acknowledgement(self.context), "offset": position, "attempts": 1})

    def _failed_send(self, kind: str, error: Mapping[str, str], *, is_refusal: bool) -> Completion:
        """Return the completion of a send that was not acknowledged, and go on with a new client."""
        self.drop_client()
        return Completion(kind, {"error": error, "attempts": 1}, is_refusal)

    async def read(self, queue: Queue, offset: int) -> Batch:
        """Ask for the ends first, because a file's read() is only called between them."""
        connection = self._connect()
        partition = self._partitions[queue.group]
        began_ns = self.context.journal.monotonic()
        first, end = await connection.ends(queue.topic, partition)
        position = max(offset, first)
        size = self.context.plan.load.message_bytes
        entries = await connection.read(queue.topic, position, partition, size) if position < end else []
        if entries and self.guard_s == FileProcess.guard_s:
            self.guard_s = GUARD_S + (self.context.journal.monotonic() - began_ns) / 1e9
        known_end, since_ns = self._ends.get(partition, (-1, began_ns))
        if end != known_end:
            self._ends[partition] = end, began_ns
        elif began_ns - since_ns > STALE_NS:
            self.drop_client()
        # read() need not stop at an open transaction, so a message that it leaves out may be committed later
        extras: dict[str, object] = {"filtered": True} if self.context.plan.load.traits.in_transactions else {}
        if position >= end:  # an empty read() below the end may have timed out, and says nothing about the log
            extras["positions"] = {str(queue): end}
        return Batch(self._values(entries), entries[-1][0] + 1 if entries else min(offset, end), end, extras)

    async def end(self, queue: Queue) -> int:
        """See `ClientProcess`."""
        return (await self._connect().ends(queue.topic, self._partitions[queue.group]))[1]

    async def read_to(self, sentinel: Sentinel, deadline_ns: int) -> tuple[Entries, dict[str, object]]:
        """Read all that lies between the partition's ends; the sentinel is recognised by its value."""
        extras = dict[str, object]()
        rows: Entries = []
        while True:
            count_before = len(rows)
            try:
                await self._read_on(rows, sentinel, deadline_ns)
            except (CallFailedError, TimeoutError) as failure:
                if isinstance(failure, CallFailedError):
                    if failure.is_mistake:
                        self._mistake = failure
                    elif self._file.has_positions and len(rows) >= count_before + RESUME_AFTER:
                        continue
                extras["error"] = fault_text(type(failure).__name__, "client", str(failure))
                rows = []
            break
        extras["complete"] = is_complete = any(value == sentinel.value for _, value in rows)
        if not self._file.has_positions:
            values = [str(value) for _, value in rows] if is_complete else []
            rows = [list(row) for row in numbered(values, sentinel.value, self._numbers)]
        return rows, extras

    async def _read_on(self, rows: Entries, sentinel: Sentinel, deadline_ns: int) -> None:
        """Append the rest of a partition to ``rows``, and close the client. Raises CallFailedError or TimeoutError."""
        load = self.context.plan.load
        progress = self.context.read_progress
        now_ns = self.context.journal.monotonic
        queue = sentinel.queue
        start = int(str(rows[-1][0])) + 1 if rows else 0
        last = sentinel.offset if load.traits.in_transactions else None
        deadline_ns = max(deadline_ns, now_ns() + MIN_ATTEMPT_NS)
        connection = self._connect()
        batches = connection.batches(queue.topic, self._partitions[queue.group], load.message_bytes, last, start)
        try:
            while True:
                async with asyncio.timeout((progress.attempt_deadline_ns(deadline_ns) - now_ns()) / 1e9):
                    batch = await anext(batches, None)
                if batch is None:
                    return
                rows += self._values(batch)
                progress.note(queue, len(rows), now_ns())
        finally:
            self._connection = None
            await connection.close()  # a queue gives its messages to the next reader only after this

    def failed_read(self, error: Exception) -> Completion:
        """Return a certain failure, since a read changes nothing, and go on with a new client."""
        self.drop_client()
        text = str(error) or "the client library did not answer"
        return Completion("fail", {"error": fault_text(type(error).__name__, "client", text), "reads": True})

    def complete(self, f: str, value: object, completion: Completion, **extras: object) -> None:
        """Record how an operation ended. Raises SetupError after a mistake in the system file, which ends the run."""
        super().complete(f, value, completion, **extras)
        if self._mistake is not None:
            raise SetupError(str(self._mistake))

    def drop_client(self) -> None:
        """See `ClientProcess`."""
        old = self._connection
        self._connection = None
        self._ends.clear()
        if old is not None:
            self.context.close_in_background(old.close())

    def _note_failure(self, failure: CallFailedError) -> None:
        record_if_hung(self.context, f"producer-{self.thread}", failure)
        if failure.is_mistake and not self.context.tally.ok:  # later it may follow from a fault
            self._mistake = failure

    def _values(self, entries: Iterable[Entry]) -> Entries:
        return [[position, value_text(body, self.context.plan.load.message_bytes)] for position, body in entries]

    def _connect(self) -> Connection:
        """Return the present client. Each new one begins with another node, so that a dead node stops no client."""
        if self._connection is None:
            self._connection = Connection(self._file, self._nodes, self.thread + self._connections_made)
            self._connections_made += 1
        return self._connection
