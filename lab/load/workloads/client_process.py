"""One logical client of any system: its process number in the history, and what its client library must do.

A process has one operation at a time. After an unknown outcome it is retired: its thread continues as ``process + n``
with a new connection and new client state.
"""

import asyncio
from abc import ABC, abstractmethod
from collections.abc import Coroutine, Hashable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, ClassVar, Final

from checkers.declarations.workload_routes import Subscription
from lab.load.workloads.load_clock import LoadClock
from lab.load.workloads.outcomes import Completion, Guarantee, Refusals, broken
from lab.load.workloads.values import value_in
from lab.plan.load_routes import routes_of
from lab.plan.plan import Plan
from lab.plan.topology import Queue
from lab.recording.event import Event, fault_text
from lab.recording.journal import Journal

RESUME_AFTER: Final = 10_000
"""An attempt that has read so many messages since its last failed request repeats that request. If it began anew
instead, one timeout in a minute would keep a long queue from ever being read to its end."""


class ReadProgress:
    """What one worker has read in one round of the final read. After progress it gets ``renewal_ns`` more; with 0,
    its deadline stays. Times are those of the monotonic clock.

    The queues of a worker share their deadline, since they may have to take turns.
    """

    def __init__(self, renewal_ns: int = 0) -> None:
        self._renewal_ns = renewal_ns
        self._counts: dict[Hashable, int] = {}
        self._highest_counts: dict[Hashable, int] = {}
        self.last_batch_ns = 0
        self._retries_until_ns = 0

    @property
    def count(self) -> int:
        """How many messages the newest attempts have read, all together."""
        return sum(self._counts.values())

    def note(self, queue: Hashable, count: int, now_ns: int) -> None:
        """Take note that the present attempt at a queue has got further, and has now read ``count`` messages."""
        self._counts[queue] = count
        self.last_batch_ns = now_ns
        if count > self._highest_counts.get(queue, 0):
            self._highest_counts[queue] = count
            self._retries_until_ns = now_ns + self._renewal_ns

    def attempt_deadline_ns(self, first_deadline_ns: int) -> int:
        """Return when an attempt is given up unless it gets further."""
        return max(first_deadline_ns, self.last_batch_ns + self._renewal_ns)

    def retry_deadline_ns(self, first_deadline_ns: int) -> int:
        """Return until when a failed attempt is repeated. Only an attempt that gets further than all earlier ones
        moves this, so the read of a queue that always breaks off at one place comes to an end."""
        return max(first_deadline_ns, self._retries_until_ns)


Entries = list[list[object]]
"""The messages of one queue as the history has them: [[offset, value], ...]."""


@dataclass(slots=True)
class Tally:
    """Counts for the status line: the results of one worker's sends, and the messages it has read."""

    ok: int = 0  # of which `weak` had an answer that promises nothing
    fail: int = 0
    info: int = 0
    weak: int = 0
    polled: int = 0
    skipped: int = 0
    first_ack_ns: int | None = None
    acknowledged: dict[str, int] = field(default_factory=dict)  # by queue, without weak answers
    received: dict[str, int] = field(default_factory=dict)  # by queue: what members of the consumer group have got
    refusals: Refusals = field(default_factory=Refusals)
    rejected: int = 0  # operations of a workload without messages to which the server has answered no


@dataclass(slots=True)
class WorkerContext:
    """What all client processes of one worker share."""

    plan: Plan
    run: str
    seed: int
    threads: int
    name_servers: tuple[str, ...]  # their addresses, if the system has any
    address: str  # of the client host
    journal: Journal
    guarantees: dict[str, Guarantee] = field(default_factory=dict)
    tally: Tally = field(default_factory=Tally)
    routes: Mapping[str, object] | None = None  # in a system with routes: the newest ones that a client has cached
    routes_at_s: float | None = None  # when a name server returned them, by the event loop's clock
    closing: set[asyncio.Task[None]] = field(default_factory=set)
    clock: Any = field(default=None, kw_only=True)  # the wall clock of a simulated host; None: that of the machine
    first_process: int = field(default=0, kw_only=True)  # the process number with which thread 0 would begin
    is_load_stopped: bool = field(default=False, kw_only=True)
    read_progress: ReadProgress = field(default_factory=ReadProgress, kw_only=True)  # of the final read's present round

    def close_in_background(self, closing: Coroutine[Any, Any, None]) -> None:
        """Let a dropped client close without holding up its process."""
        task = asyncio.get_running_loop().create_task(closing)
        self.closing.add(task)
        task.add_done_callback(self.closing.discard)


@dataclass(frozen=True, slots=True)
class Batch:
    """The answer to one read from an offset."""

    entries: Entries
    next_offset: int
    end: int  # one more than the queue's highest offset
    extras: dict[str, object] = field(default_factory=dict)  # for the event of the completion


@dataclass(frozen=True, slots=True)
class Sentinel:
    """The last message of a queue: all messages that were acknowledged before it have smaller offsets."""

    queue: Queue
    value: str
    offset: int | None  # None in a system without offsets
    ack: str


class RecordedProcess(ABC):
    """A logical, single-threaded client (a *process* in Jepsen's terms).

    ``number`` is its present process number in the history.
    """

    keeps_client: ClassVar[bool] = False
    """Whether the client outlives an unknown outcome with what it knows of the cluster, as in an application."""

    def __init__(self, context: WorkerContext, thread: int) -> None:
        self.context = context
        self.thread = thread
        self.number = context.first_process + thread
        self.retired = 0
        self.subscriptions: tuple[Subscription, ...] = ()  # of a consumer: the present ones, all of one group
        self.membership = Membership()  # likewise
        self._labelled_topics = {topic.name: topic for topic in routes_of(context.plan.load).topics if topic.labels}

    @property
    def group(self) -> str:
        """The consumer group for which this process reads."""
        return self.subscriptions[0].group if self.subscriptions else self.context.plan.load.group

    def label_of(self, topic: str, body: bytes) -> str:
        """Return the label with which a message must be sent; empty if its topic has none."""
        labelled = self._labelled_topics.get(topic)
        return "" if labelled is None else labelled.label_of(value_in(body) or "")

    def filter_of(self, topic: str) -> tuple[str, ...]:
        """Return the labels that this process asks for in a topic; none if it takes all messages."""
        return next((one.labels for one in self.subscriptions if one.topic == topic), ())

    @abstractmethod
    def drop_client(self) -> None:
        """Close the client in the background; the next operation makes a new one."""

    def invoke(self, f: str, value: object, **extras: object) -> Event:
        """Record an invocation; call this before the first byte is sent."""
        return self.context.journal.write(self.number, "invoke", f, value, **extras)

    def complete(self, f: str, value: object, completion: Completion, **extras: object) -> None:
        """Record how the operation ended, and retire the process if the outcome is unknown."""
        self.context.journal.write(self.number, completion.kind, f, value, **{**extras, **completion.extras})
        if f == "poll" and isinstance(value, dict):
            received = self.context.tally.received
            for queue, entries in value.items():
                received[queue] = received.get(queue, 0) + len(entries)
        if completion.unknown:
            self.retire()

    def retire(self) -> None:
        """Drop the client, unless it is kept; the thread's next operation belongs to its next process number."""
        self.number += self.context.threads
        self.retired += 1
        if not self.keeps_client:
            self.drop_client()


class ClientProcess(RecordedProcess):
    """A process that sends and reads messages. Each client library has a subclass."""

    guard_s: float = 2.0
    """How long after its timeout an operation is given up, in case the library does not end it."""
    roams: bool = False
    """Whether the library chooses the queue of each attempt."""
    hides_attempts: ClassVar[bool] = False
    """Whether it may then make more attempts than it reports."""
    max_parallel_drains: ClassVar[int | None] = None
    """How many queues of one worker are read back at a time, if the library's new clients are costly."""

    async def routed_queue(self, planned: Queue) -> Queue:
        """Return the queue to which a send goes: the planned one, unless a fault has taken its group out of service."""
        return planned

    @abstractmethod
    async def send(self, queue: Queue, body: bytes, *, roaming: bool, is_late: bool) -> Completion:
        """Send one message, and return how that ended. With ``roaming`` the library chooses the queue; a client that
        ``is_late`` knows nothing of the cluster yet."""

    async def send_batch(self, queue: Queue, bodies: Sequence[bytes], *, roaming: bool) -> Completion:
        """Send several messages at once. The outcome holds for all of them, and its ``offset`` is a list. A library
        that meets `ClientNeed.BATCHES` overrides this."""
        return Completion("fail", {"error": fault_text("NO_BATCHES", "local", "this library cannot send a batch")})

    async def send_delayed(self, queue: Queue, body: bytes, delay_s: int) -> Completion:
        """Send one message that is due after a delay. A library that meets `ClientNeed.DELAYS` overrides this."""
        return Completion("fail", {"error": fault_text("NO_DELAYS", "local", "this library cannot delay a message")})

    @abstractmethod
    async def read(self, queue: Queue, offset: int) -> Batch:
        """Return the next messages from an offset on, without changing anything."""

    @abstractmethod
    async def end(self, queue: Queue) -> int:
        """Return one more than the queue's highest offset."""

    @abstractmethod
    async def read_to(self, sentinel: Sentinel, deadline_ns: int) -> tuple[Entries, dict[str, object]]:
        """Read a queue from its first message up to the sentinel. Return what was read, also after a failure, and the
        fields of the drain's event; ``complete`` says whether the sentinel was read. Each batch is noted in the
        context's ``read_progress``, which may move the deadline."""

    def failed_read(self, error: Exception) -> Completion:
        """Return the completion of a call other than a send that raised this exception."""
        return broken(error, "client")


# --- The signals between a consumer and the worker that starts and stops it.


@dataclass(slots=True)
class Membership:
    """One stay of a consumer in its group, or the time between two of them."""

    is_absence: bool = False
    leaving: asyncio.Event = field(default_factory=asyncio.Event)  # it shall finish its messages and leave
    has_joined: bool = False  # a broker has answered it
    must_rebind: bool = False  # the bindings of its queue may still be those of an earlier filter

    def lasts(self, clock: LoadClock) -> bool:
        """Return whether the consumer should keep polling: it was not told to leave, and the load still runs."""
        return not (self.leaving.is_set() or clock.stopped.is_set())

    async def await_end(self, clock: LoadClock) -> None:
        """Wait until the consumer is told to leave its group, or the load is stopped."""
        waits = [asyncio.ensure_future(event.wait()) for event in (self.leaving, clock.stopped)]
        try:
            await asyncio.wait(waits, return_when=asyncio.FIRST_COMPLETED)
        finally:
            for wait in waits:
                wait.cancel()
