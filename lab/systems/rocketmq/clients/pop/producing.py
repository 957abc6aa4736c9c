"""Sends normal, ordered, delayed and transactional messages, and answers check-backs.

Each message is one `send` of the history. A library may repeat a failed request by itself, so a failed send may
have happened. A transaction is ok if its half message was stored and its local transaction committed,
whatever `commit()` did; if the half message got no answer it is rolled back, and has failed. A transaction that is
rolled back on purpose is the operation `rollback`, since a failed send would count against the cluster.
"""

import asyncio
import math
from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable, Iterable, Iterator
from contextlib import AbstractContextManager, nullcontext
from itertools import takewhile, tee
from typing import Final

from lab.generator.operations import Op
from lab.plans.plan import NOISE
from lab.recording.event import LAB
from lab.recording.randomness import random_stream
from lab.systems.rocketmq.clients.classify import UNKNOWN_BROKER, Completion
from lab.systems.rocketmq.clients.grpc.shared_state import Mark, SharedState
from lab.workload_catalogue.declaration import SendOptions
from lab.workloads.client_process import ClientProcess, WorkerContext
from lab.workloads.flaws import TIMER_EXCESS_S, ClientFlaw
from lab.workloads.load_clock import LoadClock
from lab.workloads.pacing import due_operations
from lab.workloads.sending import count_send
from lab.workloads.values import body_of, value_in, value_of

ROLLBACK_SHARE: Final = 0.1
SILENT_SHARE: Final = 0.1
"""The share of transactions whose producer says nothing, so that the broker has to ask."""


class PopProducing(ABC):
    """The producer that all sending clients of one worker share. Each client library has a subclass, whose methods
    raise what the library raises."""

    attempts: int
    """How often the library may have tried one send."""

    def __init__(self, context: WorkerContext, state: SharedState) -> None:
        self._context = context
        self._load = context.plan.load
        self._state = state
        self._loop = asyncio.get_running_loop()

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

    def decision_about(self, body: bytes) -> str:
        """Record and return the answer to a check-back: commit, rollback, or unknown while the local transaction has
        not ended. Any thread may call this."""
        value, answer = value_in(body) or "", "unknown"
        if self._state.has(Mark.PROMISED, value):
            answer = "commit"
        elif self._state.has(Mark.ROLLED_BACK, value):
            answer = "rollback"
        if ClientFlaw.CONTRARY_CHECK_BACK in self._context.plan.client_flaws:  # planted: CONTRARY_CHECK_BACK
            answer = {"commit": "rollback", "rollback": "commit"}.get(answer, answer)
        note = {"value": value, "answer": answer}
        self._loop.call_soon_threadsafe(self._context.journal.write, LAB, "info", "check-back", note)
        return answer

    async def send_loop(self, process: ClientProcess, clock: LoadClock, schedule: Iterator[Op], zero_ns: int) -> None:
        """Send the messages of the schedule until it ends or the load is stopped. ``zero_ns`` is the beginning of the
        load, in the run's time."""
        context = self._context
        rng = random_stream(context.seed, "transactions", process.thread)
        earlier, schedule = tee(schedule)
        self._roll_back_abandoned(process.thread, takewhile(lambda op: op.at_ns < clock.joined_ns, earlier))
        del earlier  # it would keep every later operation in memory
        async for op in due_operations(clock, schedule, context.tally):
            value = value_of(context.run, process.thread, op.counter)
            is_transaction = self._load.traits.in_transactions
            f = "rollback" if is_transaction and rng.random() < ROLLBACK_SHARE else "send"
            process.invoke(f, value, queue=str(op.queue), intended=zero_ns + op.at_ns)
            with self._operation():
                if is_transaction:
                    is_silent = rng.random() < SILENT_SHARE
                    completion = await self._transact(value, commits=f == "send", is_silent=is_silent)
                else:
                    completion = await self._send(value, op.options)
            process.complete(f, value, completion, queue=str(op.queue), attempts=self.attempts)
            if f == "send":
                count_send(context, completion, op.queue)

    def _roll_back_abandoned(self, thread: int, ops: Iterable[Op]) -> None:
        """Roll back the local transactions that a killed worker may have left open in these operations, as an
        application's database would. Otherwise no producer could ever answer their check-backs."""
        for op in ops if self._load.traits.in_transactions else ():
            value = value_of(self._context.run, thread, op.counter)
            if not self._state.has(Mark.PROMISED, value) and not self._state.has(Mark.ROLLED_BACK, value):
                self._state.add(Mark.ROLLED_BACK, value)

    async def _send(self, value: str, options: SendOptions) -> Completion:
        due_s = None
        if options.delay_s:  # the official client takes whole seconds
            due_s = math.ceil(self._context.journal.clock.time() + options.delay_s)
            if ClientFlaw.LATE_TIMER in self._context.plan.client_flaws:  # planted: LATE_TIMER
                due_s += TIMER_EXCESS_S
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

    async def _transact(self, value: str, *, commits: bool, is_silent: bool) -> Completion:
        try:
            end = await self._store_half(self._body(value))
        except Exception as error:
            self._state.add(Mark.ROLLED_BACK, value)
            return Completion("fail", {"error": self._error_of(error)}, self._is_refusal(error))
        await asyncio.sleep(self._load.transaction_time.s)
        completion = self._promised() if commits else Completion("ok")
        self._state.add(Mark.PROMISED if commits else Mark.ROLLED_BACK, value)
        if not is_silent:
            try:
                await end(commits)
            except Exception as error:
                self._context.journal.write(LAB, "info", "end-failed", {"value": value, **self._error_of(error)})
        return completion

    def _body(self, value: str) -> bytes:
        return body_of(value, self._load.message_bytes, noise=self._load.bodies == NOISE)

    def _promised(self) -> Completion:
        """Return the completion of a successful send. The client does not learn which broker answered, so the weakest
        guarantee of all brokers is recorded."""
        guarantees = list(self._context.guarantees.values()) or [UNKNOWN_BROKER]
        level = "replicated" if all(guarantee.copies >= 2 for guarantee in guarantees) else "local"
        flushed = all(guarantee.flushed for guarantee in guarantees)
        return Completion("ok", {"status": "SEND_OK", "ack": level, "flushed": flushed})
