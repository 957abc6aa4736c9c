"""Connects a key-value workload, such as a register or a lock, to a test run: makes its clients and runs single calls.

The run sees it as `contract.Calls`.
"""

from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial

from lab.load.workloads.api import Operation, Outcome
from lab.load.workloads.clients import ClientsFactory
from lab.plan.plan import Plan
from lab.systems.system_files.api import Node
from lab.systems.system_files.calls.clients import CallClients
from lab.systems.system_files.calls.connection import NodeConnection
from lab.systems.system_files.calls.workload import FileWorkload
from lab.systems.system_files.system_file import SystemFile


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
