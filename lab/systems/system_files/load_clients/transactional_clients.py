"""Creates one host's test clients for the workloads `transactions` and `pipeline`, from the broker's Python adapter."""

import asyncio
import contextlib
from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Final

from lab.load.workloads.client_process import Entries, Sentinel
from lab.load.workloads.clients import Clocks, Host, Work
from lab.load.workloads.reading import read_loop
from lab.load.workloads.sending import send_late
from lab.load.workloads.transactions import MESSAGES, TransactionError, TransactionLoop
from lab.plan.schedules.operations import send_schedule
from lab.plan.schedules.threads import Kind, Thread, Threads
from lab.systems.system_files.api import Node
from lab.systems.system_files.load_clients.clients import FileClients, FileProcess, acknowledgement
from lab.systems.system_files.load_clients.transactors import FileTransactor
from lab.systems.system_files.system_file import SystemFile

OPEN_S: Final = 20.0


class TransactionalClients(FileClients):
    """The clients of one host. Every two of its sending threads share a transactor."""

    def __init__(
        self, host: Host, file: SystemFile, nodes: Sequence[Node], partitions: Mapping[str, int], all_threads: Threads
    ) -> None:
        super().__init__(host, file, nodes, partitions)
        self._all_threads = all_threads
        self._has_finished = False
        self._transactors = [(self._transactor(threads[0]), threads) for threads in _by_transactor(self.threads)]

    async def start(self) -> None:
        """Make the transactors, since the first ones wait until the cluster has set up its transactions. What fails
        here fails again in the load, which records it."""
        await super().start()

        async def open_or_drop(transactor: FileTransactor) -> None:
            try:
                async with asyncio.timeout(OPEN_S):
                    await transactor.open()
            except TimeoutError, TransactionError:
                transactor.drop()

        await asyncio.gather(*(open_or_drop(transactor) for transactor, _ in self._transactors))

    def load(self, clocks: Clocks) -> list[Work]:
        """See `Clients`."""
        context = self.context
        late = [thread for thread in self.threads if thread.kind is Kind.LATE]
        work: list[Work] = [send_late(self.process(thread), clocks.load, thread.queues[0]) for thread in late]
        readers = [thread for thread in self.threads if thread.kind is Kind.READ]
        work += [read_loop(self.process(thread), clocks.load, thread.queues[0]) for thread in readers]
        for transactor, threads in self._transactors:
            processes = list(map(self.process, threads))
            first = threads[0]
            loop = TransactionLoop(transactor, processes, first.queues, lambda: acknowledgement(context))
            schedule = send_schedule(context.plan, context.seed, first, self._overtime_ns)
            work.append(loop.run(clocks.load, schedule, clocks.zero_ns))
        return work

    def process(self, thread: Thread) -> FileProcess:
        """See `Clients`. The first thread of the drain ends the open transactions of all hosts."""
        if thread != self._all_threads.of(Kind.DRAIN)[0]:
            return super().process(thread)
        process = _FinishingProcess(self.context, thread.number, *self._arguments)
        process.finish = self._finish
        return process

    async def _finish(self) -> None:
        if not self._has_finished:
            hosts = dict.fromkeys(thread.host for thread in self._all_threads.all)
            firsts = [threads[0] for host in hosts for threads in _by_transactor(self._all_threads.on(host))]
            await asyncio.gather(*(self._transactor(first).finish() for first in firsts))
            self._has_finished = True

    def _transactor(self, first: Thread) -> FileTransactor:
        return FileTransactor(self.context, f"transactor-{first.number}", *self._arguments)


class _FinishingProcess(FileProcess):
    """A process of the drain that calls ``finish`` before it reads."""

    finish: Callable[[], Awaitable[None]]

    async def read_to(self, sentinel: Sentinel, deadline_ns: int) -> tuple[Entries, dict[str, object]]:
        """See `ClientProcess`. It reads even if not all transactions were ended in half of the time that is left."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout((deadline_ns - self.context.journal.monotonic()) / 2e9):
                await self.finish()
        return await super().read_to(sentinel, deadline_ns)


def _by_transactor(threads: Sequence[Thread]) -> list[list[Thread]]:
    """Return the sending threads of one host in groups that share a transactor."""
    senders = [thread for thread in threads if thread.kind is Kind.SEND]
    return [senders[at : at + MESSAGES] for at in range(0, len(senders), MESSAGES)]
