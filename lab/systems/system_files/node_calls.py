"""Runs the methods of a broker's Python adapter (system file) that query or change one node, in that node's network."""

import inspect
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any, Final

from lab.infrastructure import Hosts
from lab.plan.plan import Plan
from lab.recording.rundir import RunDir
from lab.systems.interface.node_plans import plan_of_node
from lab.systems.system_files.api import Node, NoSuchTopic
from lab.systems.system_files.failure_texts import FileSource
from lab.systems.system_files.kept_connections import close_connections, keep_connections
from lab.systems.system_files.load_clients.call_thread import CallThread
from lab.systems.system_files.load_clients.connection import as_list
from lab.systems.system_files.programs import node_of
from lab.systems.system_files.system_file import CallFailedError, SystemFile

CALLS_MAX: Final = 16
"""How many calls about one node may be under way. Calls without a timeout of their own hang while it is paused."""
POLLS: Final = ("status", "leads")


class NodeCalls:
    """Runs each call in a thread in the node's own host, where no partition lies between them.

    The thread of a poll that has succeeded serves the next poll, with its `kept_connections`. Every other call gets a
    new thread, and so does a coroutine, whose library may leave tasks that only the thread's end cancels.
    """

    def __init__(self, file: SystemFile, plan: Plan, folder: RunDir, hosts: Hosts) -> None:
        self._file = file
        self._plan = plan
        self._folder = folder
        self._hosts = hosts
        self._nodes: dict[str, Node] = {}
        self._changed_plans: dict[str, Plan] = {}
        self._threads: dict[str, list[CallThread]] = {}
        self._idle_pollers: dict[str, CallThread] = {}
        self._is_closed = False

    def node(self, name: str) -> Node:
        """Return a node as the file gets it."""
        if name not in self._nodes:
            plan = self.plan_of(name)
            folder = self._folder.node(name)
            self._nodes[name] = node_of(self._file, plan, name, self._hosts.address, folder)
        return self._nodes[name]

    def plan_of(self, name: str) -> Plan:
        """Return the plan that has a node's present version and settings."""
        return plan_of_node(self._changed_plans.get(name, self._plan), name, self._file.declared)

    def use(self, name: str, plan: Plan) -> None:
        """Give a node the version and the settings of this plan from now on."""
        self._changed_plans[name] = plan
        self._nodes.pop(name, None)

    async def call(
        self, name: str, store: Path, method_name: str, timeout_s: float, *arguments: object, partitions: int = 0
    ) -> Any:
        """Return the result of a method whose first argument is this node, with ``store`` as the lab sees it. Raises
        CallFailedError, and NoSuchTopic from status()."""
        node = replace(self.node(name), store=store, partitions=partitions or self._plan.load.queues)
        if not self._file.has(method_name):
            raise CallFailedError(f"{self._file.name} has no method {method_name}()", is_mistake=False)
        return await self._call(self._file, self._file.system, method_name, node, timeout_s, *arguments)

    async def create(self, name: str, store: Path, timeout_s: float, topic: str, partitions: int) -> None:
        """Create a topic through a node: that of the load with the workload's method, if it has one. A system without
        messages may have nothing to create. Raises CallFailedError."""
        workload = self._file.workload(self._plan)
        if workload is not None and workload.has("create") and topic == self._plan.load.topic:
            node = replace(self.node(name), store=store, settings=self._file.workload_settings(self._plan))
            await self._call(workload.file, workload.instance, "create", node, timeout_s, topic)
        elif self._file.has("create"):
            await self.call(name, store, "create", timeout_s, topic, partitions=partitions)

    def close(self) -> None:
        """End the threads that wait for a poll, since they keep their hosts' networks alive."""
        self._is_closed = True
        while self._idle_pollers:
            _end(self._idle_pollers.popitem()[1])

    async def _call(
        self, file: FileSource, owner: object, method_name: str, node: Node, timeout_s: float, *arguments: object
    ) -> Any:
        name = node.name
        method: Callable[..., Any] = getattr(owner, method_name)
        is_poll = method_name in POLLS and not inspect.iscoroutinefunction(method)
        if not is_poll or (thread := self._idle_pollers.pop(name, None)) is None:
            threads = self._threads[name] = [thread for thread in self._threads.get(name, ()) if thread.alive]
            if len(threads) >= CALLS_MAX:
                text = f"{file.place(method)}: {CALLS_MAX} calls about {name} have not returned; give them a timeout"
                raise CallFailedError(text, is_mistake=False)
            threads.append(thread := CallThread(partial(self._enter, name, keeps_connections=is_poll)))
        try:
            if method_name == "replica":
                return await thread.call(lambda: as_list(method(node, *arguments)), timeout_s)
            result = await thread.call(lambda: method(node, *arguments), timeout_s)
            if is_poll and not self._is_closed:
                self._idle_pollers.setdefault(name, thread)
            return result
        except Exception as error:
            if isinstance(error, NoSuchTopic) and method_name == "status":
                raise
            raise file.failure(error, method) from None
        finally:
            if self._idle_pollers.get(name) is not thread:
                _end(thread)

    def _enter(self, host: str, *, keeps_connections: bool) -> None:
        self._hosts.enter(host)
        if keeps_connections:
            keep_connections()


def _end(thread: CallThread) -> None:
    thread.submit(close_connections)
    thread.close()
