"""The base class of a RocketMQ test producer: sends normal, ordered, delayed and transactional messages.

It also answers the broker's check-backs about open transactions.

Each message is one `send` of the history. A library may repeat a failed request by itself, so a failed send may
have happened.
"""

from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable, Iterator
from contextlib import AbstractContextManager, nullcontext

from lab.load.workloads.client_process import ClientProcess, WorkerContext
from lab.load.workloads.clients import Clocks
from lab.load.workloads.load_clock import LoadClock
from lab.load.workloads.pacing import due_operations
from lab.load.workloads.sending import count_send
from lab.load.workloads.values import body_of, value_of
from lab.plan.plan import NOISE
from lab.plan.schedules.operations import Op
from lab.plan.topology import Queue
from lab.plan.workload_catalogue import SendOptions
from lab.systems.rocketmq.clients.classify import UNKNOWN_BROKER, Completion
from lab.systems.rocketmq.clients.configs import timer_due_s
from lab.systems.rocketmq.clients.shared_state import Mark, SharedState
from lab.systems.rocketmq.clients.transactions import LocalTransactions, OpenTransaction, TransactionCalls


class PopProducing(ABC):
    """The producer that all sending clients of one worker share. Each client library has a subclass, whose methods
    raise what the library raises."""

    attempts: int
    """How often the library may have tried one send."""

    def __init__(self, context: WorkerContext, state: SharedState) -> None:
        self._context = context
        self._load = context.plan.load
        self._state = state
        self._transactions = LocalTransactions(context, state)

    @abstractmethod
    async def start(self) -> None:
        """Start the library's producer."""

    @abstractmethod
    async def keep_reachable(self, clock: LoadClock) -> None:
        """Make sure, until the clock is stopped, that brokers can ask this producer about transactions."""

    @abstractmethod
    async def _store(self, body: bytes, message_group: str, due_s: int | None) -> int:
        """Send a message, perhaps of a message group or for a time of the wall clock; return its queue offset."""

    @abstractmethod
    async def _store_half(self, body: bytes) -> Callable[[bool], Awaitable[None]]:
        """Send a half message; return the function that commits it, or else rolls it back."""

    @abstractmethod
    def _weak_status(self, error: Exception) -> str:
        """Return the status of a send that has stored its message less safely than promised; empty for other errors."""

    @abstractmethod
    def _error_of(self, error: Exception) -> dict[str, str]:
        """Return an exception of the library as the field ``error`` of an event."""

    @abstractmethod
    def _is_refusal(self, error: Exception) -> bool:
        """Return whether an exception of the library is the answer of a server."""

    def _operation(self) -> AbstractContextManager[None]:
        """Return the context in which one message is sent, with the end of its transaction."""
        return nullcontext()

    async def send_loop(self, process: ClientProcess, clocks: Clocks, schedule: Iterator[Op]) -> None:
        """Send the messages of the schedule until it ends or the load is stopped."""
        if self._load.traits.in_transactions:
            calls = TransactionCalls(
                begin=self._begin, error_of=self._error_of, attempts=self.attempts, context=self._operation
            )
            await self._transactions.send_loop(process, calls, clocks, schedule)
            return
        context = self._context
        async for op in due_operations(clocks.load, schedule, context.tally):
            value = value_of(context.run, process.thread, op.counter)
            process.invoke("send", value, queue=str(op.queue), intended=clocks.zero_ns + op.at_ns)
            with self._operation():
                completion = await self._send(value, op.options)
            process.complete("send", value, completion, queue=str(op.queue), attempts=self.attempts)
            count_send(context, completion, op.queue)

    async def _send(self, value: str, options: SendOptions) -> Completion:
        due_s = timer_due_s(self._context, options.delay_s) if options.delay_s else None
        try:
            offset = await self._store(self._body(value), options.ordering_key, due_s)
        except Exception as error:
            if status := self._weak_status(error):
                return Completion("ok", {"status": status, "ack": "weak", "flushed": False})
            return Completion("info", {"error": self._error_of(error)}, self._is_refusal(error))
        self._state.add(Mark.PROMISED, value)
        completion = self._promised()
        if not options.delay_s:  # a delayed message gets its offset only when it is due
            completion.extras["offset"] = offset
        return completion

    async def _begin(self, _queue: Queue, body: bytes) -> OpenTransaction | Completion:
        try:
            end = await self._store_half(body)
        except Exception as error:
            return Completion("fail", {"error": self._error_of(error)}, self._is_refusal(error))
        return OpenTransaction(self._promised(), end)

    def _body(self, value: str) -> bytes:
        return body_of(value, self._load.message_bytes, noise=self._load.bodies == NOISE)

    def _promised(self) -> Completion:
        """Return the completion of a successful send. The client does not learn which broker answered, so the weakest
        guarantee of all brokers is recorded."""
        guarantees = list(self._context.guarantees.values()) or [UNKNOWN_BROKER]
        level = "replicated" if all(guarantee.copies >= 2 for guarantee in guarantees) else "local"
        flushed = all(guarantee.flushed for guarantee in guarantees)
        return Completion("ok", {"status": "SEND_OK", "ack": level, "flushed": flushed})
