"""Transactions of two messages: those of a producer, and those of a pipeline, which reads, processes and writes.

Both messages of a transaction are open until it ends, so each is the operation of a process of its own. They are ok if
the commit succeeded, and have failed only if no commit was asked for or the system says so. A transaction that is
aborted on purpose has the operation `rollback`. The event `transaction` says which messages belong together. If no
transaction can begin, the messages that were due are failed sends, so that the refusal counts as an outage.
"""

import asyncio
import contextlib
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Final, Protocol

from lab.load.workloads.client_process import ClientProcess
from lab.load.workloads.flaws import FLAWED_EVERY, ClientFlaw
from lab.load.workloads.load_clock import LoadClock
from lab.load.workloads.outcomes import TIMEOUT, Completion
from lab.load.workloads.pacing import due_operations
from lab.load.workloads.sending import count_send
from lab.load.workloads.values import Ending, body_of, ending_of, value_of
from lab.plan.plan import NOISE, Plan
from lab.plan.schedules.operations import Op
from lab.plan.schedules.randomness import random_stream
from lab.plan.topology import Queue
from lab.recording.event import LAB, fault_text

MESSAGES: Final = 2
ABORT_SHARE: Final = 0.5
"""A late request shows only where it ends a transaction otherwise than that one's producer does."""
LATE_END_S: Final = 1.0
"""Readers wait behind an open transaction, so a longer time would stall them for much of the run."""
RETRY_PAUSE_S: Final = 0.2
SPARE_INPUTS_S: Final = 60
"""A pipeline has inputs for so long after the time limit, since faults may prolong the load."""
INPUTS_MAX: Final = 5_000


class TransactionError(Exception):
    """A call of a transactor has failed. With ``is_certain`` its transaction is not committed, and never will be.

    ``code`` names the error in the history; with ``is_refusal`` a server has answered with it.
    """

    def __init__(self, text: str, *, is_certain: bool = False, code: str = TIMEOUT, is_refusal: bool = False) -> None:
        super().__init__(text)
        self.is_certain = is_certain
        self.code = code
        self.is_refusal = is_refusal


class Transactor(Protocol):
    """A producer of transactions under one name. All methods but `drop` raise TransactionError."""

    name: str

    async def open(self) -> None:
        """Make the producer unless there is one. That aborts what an earlier one with this name has left open."""

    async def begin(self) -> None:
        """Begin a transaction."""

    async def send(self, queue: Queue, body: bytes) -> int | None:
        """Add a message to the transaction, and return its position."""

    async def consumed(self, position: int) -> None:
        """Add to the transaction that all inputs below this position are processed."""

    async def commit(self) -> None:
        """Commit the transaction."""

    async def abort(self) -> None:
        """Abort the transaction."""

    async def progress(self) -> int:
        """Return the position below which all inputs are processed, by the committed transactions."""

    async def inputs(self, position: int) -> list[int]:
        """Read the inputs from a position on, and return the positions of the next ones."""

    def drop(self) -> None:
        """Close the producer in the background; `open` makes a new one."""


def input_topic(plan: Plan) -> str:
    """Return the topic that the stages of a pipeline read. Each reads all of it, for a consumer group of its own."""
    return f"{plan.load.topic}-inputs"


def input_count(plan: Plan) -> int:
    """Return how many inputs a stage of the pipeline can process in a run."""
    return MESSAGES * (1 + int((plan.time_limit.s + SPARE_INPUTS_S) * plan.load.rate / plan.load.clients))


@dataclass(slots=True)
class _Message:
    """One message of the open transaction."""

    process: ClientProcess
    queue: Queue
    value: str
    is_invoked: bool = False
    position: int | None = None


class TransactionLoop:
    """The transactions of one transactor. ``acknowledgement`` returns the fields of a committed message's event."""

    def __init__(
        self,
        transactor: Transactor,
        processes: Sequence[ClientProcess],
        queues: Sequence[Queue],
        acknowledgement: Callable[[], Mapping[str, object]],
    ) -> None:
        self._transactor = transactor
        self._processes = processes
        self._queues = queues
        self._acknowledgement = acknowledgement
        self._context = context = processes[0].context
        self._load = context.plan.load
        self._rng = random_stream(context.seed, "transactions", processes[0].thread)
        self._count = 0
        self._unprocessed: list[int] | None = None  # the next inputs; None until the committed progress is known
        self._next_input = 0
        self._preparing: asyncio.Future[list[int] | None] | None = None

    async def run(self, clock: LoadClock, schedule: Iterator[Op], zero_ns: int) -> None:
        """Begin a transaction at each time of the schedule, until it ends or the load is stopped. The last one then
        has the time of two requests."""
        working = asyncio.ensure_future(self._work(clock, schedule, zero_ns))
        stopped = asyncio.ensure_future(clock.stopped.wait())
        try:
            await asyncio.wait((working, stopped), return_when=asyncio.FIRST_COMPLETED)
            await asyncio.wait((working,), timeout=2 * self._load.operation_timeout.s)
        finally:
            stopped.cancel()
            working.cancel()
            if self._preparing is not None:
                self._preparing.cancel()
                await asyncio.gather(self._preparing, return_exceptions=True)
            with contextlib.suppress(asyncio.CancelledError):
                await working
            self._transactor.drop()

    async def _work(self, clock: LoadClock, schedule: Iterator[Op], zero_ns: int) -> None:
        async for op in due_operations(clock, schedule, self._context.tally, len(self._processes)):
            try:
                inputs = await self._prepared()
            except TimeoutError:
                self._refuse(op, zero_ns, fault_text("NOT_SENT", "before-append", "the transactor is not ready"))
                continue
            except TransactionError as error:
                note = fault_text("NOT_SENT", "before-append", str(error))
                self._context.journal.write(LAB, "info", "begin-failed", {"name": self._transactor.name, **note})
                self._refuse(op, zero_ns, note)
                self._start_anew()
                await clock.sleep_unless_stopped(RETRY_PAUSE_S)
                continue
            if inputs == []:
                return
            await self._transact(op, inputs, clock, zero_ns + op.at_ns)

    async def _prepared(self) -> list[int] | None:
        """Make the transactor, and return the next inputs of a pipeline. Raises TransactionError, and TimeoutError
        after the time of one operation; the work then goes on, and later calls do not wait for it."""
        if self._preparing is None:
            self._preparing = asyncio.ensure_future(self._prepare())
            await asyncio.wait((self._preparing,), timeout=self._load.operation_timeout.s)
        elif not self._load.rate:  # no schedule spaces the attempts
            await asyncio.wait((self._preparing,), timeout=RETRY_PAUSE_S)
        if not self._preparing.done():
            raise TimeoutError
        preparation = self._preparing
        self._preparing = None
        return preparation.result()

    async def _prepare(self) -> list[int] | None:
        await self._transactor.open()
        return await self._inputs() if self._load.traits.processes_inputs else None

    def _refuse(self, op: Op, zero_ns: int, error: Mapping[str, str]) -> None:
        """Record the messages of a transaction that could not begin as failed sends."""
        for message in self._messages(op):
            message.process.invoke("send", message.value, queue=str(message.queue), intended=zero_ns + op.at_ns)
            self._complete(message, "send", "fail", error)

    def _messages(self, op: Op) -> list[_Message]:
        queues = self._queues
        first = self._queues.index(op.queue)
        return [
            _Message(one, queues[(first + n) % len(queues)], value_of(self._context.run, one.thread, op.counter))
            for n, one in enumerate(self._processes)
        ]

    async def _inputs(self) -> list[int]:
        """Return the positions of the inputs for the next transaction; none if all are processed."""
        if self._unprocessed is None:
            self._next_input = await self._transactor.progress()
            self._unprocessed = []
        if not self._unprocessed:
            self._unprocessed = await self._transactor.inputs(self._next_input)
        if self._shows(ClientFlaw.SKIP_INPUT):  # planted: SKIP_INPUT
            del self._unprocessed[:1]
        inputs = self._unprocessed[: len(self._processes)]
        self._unprocessed = self._unprocessed[len(self._processes) :]
        self._next_input = inputs[-1] + 1 if inputs else self._next_input
        return inputs

    async def _transact(self, op: Op, inputs: list[int] | None, clock: LoadClock, intended_ns: int) -> None:
        """Carry out one transaction, and record how it ended."""
        context = self._context
        transactor = self._transactor
        messages = self._messages(op) if inputs is None else self._messages(op)[: len(inputs)]
        ending = ending_of(messages[0].value, self._load.undecided_share)
        aborts = inputs is None and self._rng.random() < ABORT_SHARE
        f = "rollback" if aborts or ending is Ending.NEVER else "send"
        together: dict[str, object] = {"name": transactor.name, "values": [message.value for message in messages]}
        if ending is Ending.LATE:
            together["pause_s"] = LATE_END_S
        context.journal.write(LAB, "info", "transaction", together if inputs is None else together | {"inputs": inputs})
        tears = f == "send" and self._shows(ClientFlaw.COMMIT_HALF)
        asked_commit = tears
        kind = "ok"
        error = {}
        is_refusal = False
        try:
            for message in messages:
                message.process.invoke(f, message.value, queue=str(message.queue), intended=intended_ns)
                message.is_invoked = True
                if message is messages[0]:
                    await transactor.begin()
                elif tears:  # planted: COMMIT_HALF
                    await transactor.commit()
                    raise TransactionError("the commit got no answer")
                body = body_of(message.value, self._load.message_bytes, noise=self._load.bodies == NOISE)
                message.position = await transactor.send(message.queue, body)
                if inputs and message is messages[-1] and not self._shows(ClientFlaw.FORGET_PROGRESS):
                    await transactor.consumed(inputs[-1] + 1)
                await clock.sleep_unless_stopped(self._load.transaction_time.s / len(messages))
            if ending is Ending.NEVER:
                self._start_anew()  # the next producer with this name aborts the transaction
                return
            if ending is Ending.LATE:
                await clock.sleep_unless_stopped(LATE_END_S)
            asked_commit = f == "send"
            await (transactor.commit() if self._commits(f) else transactor.abort())
            if self._shows(ClientFlaw.FORGET_PROGRESS):  # planted: FORGET_PROGRESS
                self._start_anew()
        except TransactionError as failure:
            kind = "info" if asked_commit and not failure.is_certain else "fail"
            error = fault_text(failure.code if kind == "info" else "ABORTED", "transaction", str(failure))
            is_refusal = failure.is_refusal
            self._start_anew()
        except BaseException:
            kind = "info" if asked_commit else "fail"
            error = fault_text("CANCELLED", "lab", "the load has ended")
            raise
        finally:
            self._count += 1
            for message in (message for message in messages if message.is_invoked):
                self._complete(message, f, kind, error, is_refusal=is_refusal)

    def _commits(self, f: str) -> bool:
        if f == "send":
            return not self._shows(ClientFlaw.ABORT_FOR_COMMIT)  # planted: ABORT_FOR_COMMIT
        return ClientFlaw.COMMIT_FOR_ABORT in self._context.plan.client_flaws  # planted: COMMIT_FOR_ABORT

    def _complete(
        self, message: _Message, f: str, kind: str, error: Mapping[str, str], *, is_refusal: bool = False
    ) -> None:
        extras: dict[str, object] = {"error": error} if error else {}
        if f == "send" and kind == "ok":
            extras = {**self._acknowledgement(), "offset": message.position}
        completion = Completion(kind, extras | {"attempts": 1}, is_refusal)
        message.process.complete(f, message.value, completion, queue=str(message.queue))
        if f == "send":
            count_send(self._context, completion, message.queue)

    def _start_anew(self) -> None:
        """Go on with a new producer, from the committed progress."""
        self._transactor.drop()
        self._unprocessed = None

    def _shows(self, flaw: ClientFlaw) -> bool:
        """Return whether a planted flaw acts on the present transaction."""
        return flaw in self._context.plan.client_flaws and self._count % FLAWED_EVERY == FLAWED_EVERY - 1
