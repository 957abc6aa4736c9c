"""Wraps the transactional producer of a broker's Python adapter, with a time limit and a result check for each call."""

import asyncio
import contextlib
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final

from checkers.facts.service.hung_clients import CLIENT_HUNG
from lab.errors import SetupError
from lab.load.workloads.client_process import WorkerContext
from lab.load.workloads.transactions import RETRY_PAUSE_S, TransactionError, input_count, input_topic
from lab.load.workloads.values import body_of
from lab.plan.plan import Plan
from lab.plan.topology import Queue
from lab.recording.event import LAB
from lab.systems.system_files.api import Node, NotStored
from lab.systems.system_files.load_clients.call_thread import CallThread, NoReturnError, call_name
from lab.systems.system_files.load_clients.connection import CLOSE_S, Connection, is_position
from lab.systems.system_files.method_signatures import PIPELINE_METHODS, TRANSACTOR_METHODS
from lab.systems.system_files.present_brokers import present_brokers
from lab.systems.system_files.system_file import CallFailedError, SystemFile

CALL_S: Final = 90.0
"""A call repeats its requests, so it may last as long as a fault. After this time the lab makes a new transactor."""
HANG_S: Final = 15.0
"""A call hangs if all partitions have answered another client for so long, and for `HANG_TIMEOUTS` of its requests."""
HANG_TIMEOUTS: Final = 5
PROBE_PAUSE_S: Final = 3.0
INPUT_S: Final = 10.0


class FileTransactor:
    """Implements `lab.load.workloads.transactions.Transactor`. Its methods raise SetupError for a mistake in the
    file."""

    def __init__(
        self, context: WorkerContext, name: str, file: SystemFile, nodes: Sequence[Node], partitions: Mapping[str, int]
    ) -> None:
        self.name = name
        self._context = context
        self._file = file
        self._nodes = tuple(nodes)
        self._partitions = partitions
        self._inputs = input_topic(context.plan)
        self._thread: CallThread | None = None
        self._own: Any = None  # the file's transactor

    async def open(self) -> None:
        """See `Transactor`."""
        if self._own is not None:
            return
        load = self._context.plan.load
        system = self._file.system
        make = getattr(system, "transactor")  # noqa: B009 - it is optional
        self._own = await self._call(make, present_brokers(self._nodes), self.name, load.operation_timeout.s)
        methods = {**TRANSACTOR_METHODS, **(PIPELINE_METHODS if load.traits.processes_inputs else {})}
        if mistakes := self._file.method_mistakes(self._own, methods, {}):
            raise SetupError("; ".join(mistakes))

    async def begin(self) -> None:
        """See `Transactor`."""
        await self._call(self._own.begin)

    async def send(self, queue: Queue, body: bytes) -> int | None:
        """See `Transactor`."""
        partition = self._file.partition_argument(self._partitions[queue.group])
        position = await self._call(self._own.send, queue.topic, body, *partition)
        return self._checked(self._own.send, position) if self._file.has_positions else None

    async def consumed(self, position: int) -> None:
        """See `Transactor`."""
        await self._call(self._own.consumed, self._inputs, position)

    async def commit(self) -> None:
        """See `Transactor`."""
        await self._call(self._own.commit)

    async def abort(self) -> None:
        """See `Transactor`."""
        await self._call(self._own.abort)

    async def progress(self) -> int:
        """See `Transactor`."""
        return self._checked(self._own.progress, await self._call(self._own.progress, self._inputs))

    async def inputs(self, position: int) -> list[int]:
        """See `Transactor`."""
        connection = Connection(self._file, self._nodes, position)
        try:
            first, end = await connection.ends(self._inputs)
            entries = await connection.read(self._inputs, max(first, position)) if position < end else []
        except CallFailedError as failure:
            raise TransactionError(str(failure)) from None
        finally:
            self._context.close_in_background(connection.close())
        if position < end and not entries:
            raise TransactionError(f"{self._inputs} ends at {end}, and nothing was read at {position}")
        return [place for place, _ in entries]

    def drop(self) -> None:
        """See `Transactor`."""
        thread = self._thread
        own = self._own
        self._thread = None
        self._own = None

        async def close(thread: CallThread) -> None:
            with contextlib.closing(thread), contextlib.suppress(Exception):
                await thread.call(own.close, CLOSE_S)

        if thread is not None:
            self._context.close_in_background(close(thread))

    async def finish(self) -> None:
        """End what the load has left open under this name, and record the progress of a pipeline. Tries until that
        succeeds. An open transaction would hide all later messages from the final read."""
        while True:
            try:
                await self.open()
                if self._context.plan.load.traits.processes_inputs:
                    position = await self.progress()
                    inputs = await self.inputs(0)
                    while inputs and inputs[-1] + 1 < position and (further := await self.inputs(inputs[-1] + 1)):
                        inputs += further
                    progress = {"name": self.name, "inputs": [one for one in inputs if one < position]}
                    self._context.journal.write(LAB, "info", "pipeline-progress", progress)
            except TransactionError:
                await asyncio.sleep(RETRY_PAUSE_S)
            else:
                return
            finally:
                self.drop()

    async def _call(self, method: Callable[..., Any], *arguments: object) -> Any:
        try:
            return await self._result_unless_hung(method, arguments)
        except Exception as error:
            failure = self._file.failure(error, method)
            if failure.is_mistake and not self._context.tally.ok:  # later it may follow from a fault
                raise SetupError(str(failure)) from None
            raise TransactionError(
                str(failure), is_certain=isinstance(error, NotStored), code=failure.code, is_refusal=failure.is_refusal
            ) from None

    async def _result_unless_hung(self, method: Callable[..., Any], arguments: Sequence[object]) -> Any:
        """Return the result of a call. If it hangs while the cluster answers, record that and raise NoReturnError."""
        self._thread = self._thread or CallThread()
        call = self._thread.call(lambda: method(*arguments), CALL_S)
        if self._own is None:  # a transactor that is still being made could later fence its successor
            return await call
        answered_since: list[int] = []
        try:
            async with asyncio.timeout(None) as limit:

                async def end_hung_call() -> None:
                    answered_since.append(await self._await_steady_answers())
                    limit.reschedule(0)

                watch = asyncio.ensure_future(end_hung_call())
                try:
                    return await call
                finally:
                    watch.cancel()
        except TimeoutError:
            if not limit.expired():
                raise
        hang = {"name": self.name, "call": call_name(method), "t_since": answered_since[0], "probed": True}
        self._context.journal.write(LAB, "info", CLIENT_HUNG, hang)
        raise NoReturnError("it did not return, although the cluster answered other requests")

    async def _await_steady_answers(self) -> int:
        """Wait until the cluster has answered for so long that an open call hangs, and return when that began."""
        wanted_s = max(HANG_S, HANG_TIMEOUTS * self._context.plan.load.operation_timeout.s)
        times: list[int] = []
        while (len(times) - 1) * PROBE_PAUSE_S < wanted_s:
            await asyncio.sleep(PROBE_PAUSE_S)
            times = [*times, self._context.journal.now()] if await self._do_partitions_answer() else []
        return times[0]

    async def _do_partitions_answer(self) -> bool:
        """Return whether a new client learns the ends of all partitions, or can connect if they have no positions."""
        connection = Connection(self._file, self._nodes, 0)
        try:
            async with asyncio.timeout(PROBE_PAUSE_S):
                await connection.open()
                for partition in self._partitions.values() if self._file.has_positions else ():
                    await connection.ends(self._context.plan.load.topic, partition)
        except CallFailedError, TimeoutError:
            return False
        finally:
            self._context.close_in_background(connection.close())
        return True

    def _checked(self, method: Callable[..., Any], position: Any) -> int:
        if not is_position(position):
            raise SetupError(str(self._file.wrong_number(method, position, "a position")))
        return int(position)


async def write_inputs(connection: Connection, plan: Plan) -> None:
    """Fill the topic that a pipeline reads, and close the connection. Raises CallFailedError and NotStored; another
    call goes on."""
    topic = input_topic(plan)
    try:
        first, end = await connection.ends(topic)
        for number in range(end - first, input_count(plan)):
            await connection.send(topic, body_of(f"input-{number}", plan.load.message_bytes), INPUT_S)
    finally:
        await connection.close()
