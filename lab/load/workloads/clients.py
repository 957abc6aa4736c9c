"""The interfaces through which a broker's driver provides the producers and consumers of one client host."""

import asyncio
from abc import ABC, abstractmethod
from collections.abc import Callable, Coroutine, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Protocol

from lab.load.workloads.client_process import ClientProcess, WorkerContext
from lab.load.workloads.final_read_types import FinalReads, Unread
from lab.load.workloads.load_clock import LoadClock
from lab.load.workloads.log_workload import log_loop
from lab.load.workloads.reading import read_loop
from lab.load.workloads.sending import send_late, send_loop
from lab.plan.schedules.operations import Op, log_schedule, send_schedule
from lab.plan.schedules.threads import Kind, Thread
from lab.plan.topology import Queue

Work = Coroutine[Any, Any, None]


class GroupConsumer(Protocol):
    """A member of the consumer group. It goes on after the load, until it has reached the sentinels."""

    reached: asyncio.Event

    def aim(self, goal: dict[Queue, int]) -> None:
        """Set ``reached`` as soon as everything below these offsets is consumed."""
        ...

    def behind(self) -> dict[str, int]:
        """Return how many messages are missing up to the goal, for queues that have not reached it."""
        ...


@dataclass(frozen=True, slots=True)
class ConsumerWork:
    """A consumer with the process that records its polls. `run` consumes while the `Membership` of that process lasts,
    and then leaves the group. It is called again for each later one."""

    consumer: GroupConsumer
    process: ClientProcess
    run: Callable[[], Work]


@dataclass(frozen=True, slots=True)
class Host:
    """What the clients of one host are made with."""

    context: WorkerContext
    threads: Sequence[Thread]
    folder: Path  # for the logs of client libraries; it may not exist yet
    spawn: Callable[[Work], None]  # runs work in the background until the worker ends
    report_crash: Callable[[str], None]  # ends the run with this reason
    overtime_ns: int = 0  # how long the schedules go on after the time limit, unless the run stops them


@dataclass(frozen=True, slots=True)
class Clocks:
    """The clocks of one worker. Both count from the beginning of the load, which is ``zero_ns`` in the run's time."""

    load: LoadClock
    consuming: LoadClock  # stopped only at the end of the drain
    zero_ns: int


class Clients(ABC):
    """Makes the client processes of one host, and says what each thread does."""

    def __init__(self, host: Host) -> None:
        self.context = host.context
        self.threads = host.threads
        self._overtime_ns = host.overtime_ns

    async def start(self) -> None:  # noqa: B027 - most libraries need no start
        """Prepare the library before the load begins. Raises SetupError."""

    async def close(self) -> None:  # noqa: B027
        """End what `start` has started."""

    def follow_routes(self, groups: tuple[str, ...]) -> None:  # noqa: B027 - most systems have no routes
        """From now on use the queues of these groups of brokers only while the routes list them."""

    @abstractmethod
    def process(self, thread: Thread) -> ClientProcess:
        """Return a new process for a thread."""

    def load(self, clocks: Clocks) -> list[Work]:
        """Return the work of all threads that end with the load."""
        plan = self.context.plan
        seed = self.context.seed
        work: list[Work] = []
        for thread in self.threads:
            if thread.kind is Kind.SEND:
                schedule = send_schedule(plan, seed, thread, self._overtime_ns)
                work.append(self.sending(thread, clocks, schedule))
            elif thread.kind is Kind.LOG:
                schedule = log_schedule(plan, seed, thread, self._overtime_ns)
                work.append(log_loop(self.process(thread), clocks.load, schedule, clocks.zero_ns))
            elif thread.kind is Kind.READ:
                work.append(read_loop(self.process(thread), clocks.load, thread.queues[0]))
            elif thread.kind is Kind.LATE:
                work.append(send_late(self.process(thread), clocks.load, thread.queues[0]))
        return work

    def sending(self, thread: Thread, clocks: Clocks, schedule: Iterator[Op]) -> Work:
        """Return the work of a thread that sends the messages of a schedule."""
        return send_loop(self.process(thread), clocks.load, schedule, clocks.zero_ns)

    async def read_keys(self, reads: FinalReads) -> Unread:
        """Make the final reads of a workload without messages, if their thread runs on this host."""
        return Unread()

    def consumers(self, clocks: Clocks) -> list[ConsumerWork]:
        """Return the members of the consumer group with their work; a system without consumer groups has none."""
        return []

    async def await_consumers(self) -> None:  # noqa: B027 - see `ClientsFactory.join_s`
        """Return when every consumer is a member of its group, and would get a message that is sent now."""

    async def suspend_consumers(self) -> None:  # noqa: B027 - only consumers that remove messages need it
        """Return when every consumer has handled what it could get, and has left its group."""

    def resume_consumers(self) -> None:  # noqa: B027
        """Let the suspended consumers join their group again."""


@dataclass(frozen=True, slots=True)
class ClientsFactory:
    """Makes the clients in the worker of each host."""

    make: Callable[[Host], Clients]
    start_s: float = 0.0  # how long `Clients.start` may take
    join_s: float = 0.0
    """How long the load waits for `Clients.await_consumers`. With 0 the consumers begin together with the load, which
    is only for those that always read a log from its first message."""
