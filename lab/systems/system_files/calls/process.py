"""Records in the history, and counts, the operations of one client of a key-value workload, such as a register."""

import asyncio

from lab.errors import SetupError
from lab.load.workloads.api import Operation
from lab.load.workloads.client_process import RecordedProcess, WorkerContext
from lab.load.workloads.outcomes import Completion
from lab.load.workloads.recorded_calls import CALL
from lab.plan.schedules.threads import Thread
from lab.recording.event import fault_text
from lab.systems.system_files.api import Node
from lab.systems.system_files.calls.connection import NodeConnection, Reply
from lab.systems.system_files.calls.values import json_copy
from lab.systems.system_files.calls.workload import FileWorkload


def _event_fields(node: Node, operation: Operation, round_number: int | None) -> dict[str, object]:
    """Return the fields that the invocation and the completion of a call both have in the history."""
    fields: dict[str, object] = {"node": node.name, "round": round_number}
    if operation.key is not None:
        fields["key"] = str(operation.key)
    if isinstance(operation.key, int):
        fields["key_is_number"] = True
    return fields


class CallProcess(RecordedProcess):
    """A process of the history with the client of a workload.

    ``served`` has the names of the operations that have worked in this worker. An exception in one of these may follow
    from a fault, and is not taken for a mistake in the file.
    """

    def __init__(self, context: WorkerContext, thread: Thread, workload: FileWorkload, served: set[str]) -> None:
        """`served` has the names of the operations that have worked so far. All threads of a worker share it."""
        super().__init__(context, thread.number)
        # Progress is counted by queue, even without messages.
        self._queue_names = [str(queue) for queue in thread.queues]
        self._workload = workload
        self._working_operations = served
        self._connection: NodeConnection | None = None

    async def call(
        self,
        node: Node,
        operation: Operation,
        *,
        round_number: int | None = None,
        mode: str | None = None,
        **schedule: int | None,
    ) -> Reply:
        """Run an operation on a node, and write its beginning and its end to the history.

        The lab's own calls have a ``mode``, or the ``round_number`` of the final reads, and do not count as load.
        ``schedule`` has timing fields for the first event, such as the `intended` start. Raises SetupError for a bug in
        the user's workload.
        """
        connection = self._connection_to(node)
        fields = _event_fields(node, operation, round_number) | {"mode": mode}
        event_value = [operation.name, json_copy(operation.value)]
        self.invoke(CALL, event_value, **fields, **schedule)  # only records the beginning
        try:
            reply = await connection.invoke(operation, self.context.plan.load.operation_timeout.s)
        except asyncio.CancelledError:  # recorded as "info": the outcome is unknown
            error = fault_text("CANCELLED", "lab", "the run was stopped")
            self.complete(CALL, event_value, Completion("info", {"error": error}), **fields)
            raise
        is_read = operation.name in self._workload.reads
        if reply.is_ok and (is_read or reply.result is not None):
            event_value = [operation.name, reply.result]  # the result replaces the argument; a read may return None
        self.complete(CALL, event_value, reply.completion, **fields)
        if not (round_number or mode):
            self._count(reply, is_read=is_read)
        self._check_reply(operation, reply)
        return reply

    def _connection_to(self, node: Node) -> NodeConnection:
        """Return the present connection if it leads to this node; otherwise replace it with a new one."""
        if self._connection is None or self._connection.node is not node:
            self.drop_client()
            self._connection = NodeConnection(self._workload, node)
        return self._connection

    def _check_reply(self, operation: Operation, reply: Reply) -> None:
        """Note that an operation works, or drop the connection after a failure.

        Raises SetupError if the user's workload is to blame: it has returned an invalid result (`breaks_contract`), or
        has raised an error such as NameError (`is_mistake`) in an operation that has never worked.
        """
        if reply.failure is None:
            self._working_operations.add(operation.name)
            return
        self.drop_client()
        has_ever_worked = operation.name in self._working_operations
        if reply.breaks_contract or (reply.failure.is_mistake and not has_ever_worked):
            raise SetupError(str(reply.failure))

    def drop_client(self) -> None:
        """Close the connection in the background, so that the next call opens a new one."""
        if self._connection is not None:
            self.context.close_in_background(self._connection.close())
        self._connection = None

    def _count(self, reply: Reply, *, is_read: bool) -> None:
        """Count a reply in the worker's statistics, by its outcome."""
        tally = self.context.tally
        if reply.completion.is_refusal:  # the servers' error messages are collected, whatever the outcome
            tally.refusals = tally.refusals.including(reply.completion)
        if reply.completion.unknown:
            tally.info += 1
        elif not reply.is_served:  # an error, such as a refused connection
            tally.fail += 1
        elif not reply.is_ok:  # a regular "no", such as for a lock that is held
            tally.rejected += 1
        elif is_read:
            tally.polled += 1
        else:
            self._count_successful_write()

    def _count_successful_write(self) -> None:
        """Count a successful key-value write, and note the time of the first one.

        The lab measures availability in acknowledged sends by queue, so the write counts for each queue of the thread.
        """
        tally = self.context.tally
        tally.ok += 1
        for queue in self._queue_names:
            tally.acknowledged[queue] = tally.acknowledged.get(queue, 0) + 1
        if tally.first_ack_ns is None:
            tally.first_ack_ns = self.context.journal.now()
