"""Runs the faults that users have written as Python files against the hosts of a real cluster."""

import asyncio
import itertools
from collections.abc import Callable
from functools import partial

from lab.errors import PlanError
from lab.stages.extensions.faults import FileFault, Node
from lab.stages.extensions.loading import files_of
from lab.stages.tested_cluster.testcluster import TestCluster
from nemesis.injectors.custom_injectors import Command, CommandResult, Commands
from nemesis.world import InjectorError, NodeState


class ClusterUserFaults:
    """Implements `nemesis.injectors.custom_injectors.UserFaults`. ``say`` prints a line of the run's progress."""

    def __init__(self, cluster: TestCluster, commands: Commands, say: Callable[[str], None]) -> None:
        self._cluster = cluster
        self._commands = commands
        self._say = say
        self._loop = asyncio.get_running_loop()
        self._files = files_of(cluster.plan)
        self._title_by_fault: dict[FileFault, str] = {}
        self._command_numbers = itertools.count(1)

    def code_for(self, file_name: str, node: str) -> FileFault:
        """Return a new instance of a file's fault. Raises InjectorError."""
        if node in self._cluster.topology.clients:
            raise InjectorError(f"the target of {file_name} must be a server, and {node} is a host of clients")
        enter_host = partial(self._cluster.hosts.enter, node)
        try:
            fault = FileFault(self._files[file_name], partial(self._present_node, node), enter_host)
        except PlanError as error:
            raise InjectorError(str(error)) from None
        self._title_by_fault[fault] = f"{file_name} on {node}"
        return fault

    async def heal_remaining(self) -> None:
        """Heal the faults of a run that ends abruptly, the newest first. Unlike those of the lab, they may have changed
        something that outlives the cluster."""
        for fault, title in reversed(list(self._title_by_fault.items())):
            if fault.needs_healing:
                self._say(f"healing {title}")
                try:
                    await fault.heal()
                except InjectorError as error:
                    self._say(f"{title} is NOT healed: {error}")

    def _present_node(self, name: str) -> Node:
        cluster = self._cluster
        address, _, port = cluster.address_of(name).rpartition(":")
        has_process = cluster.supervisor.state(name) in (NodeState.RUNNING, NodeState.PAUSED)
        pid = cluster.supervisor.pid(name) if has_process else None  # an old one may belong to another program by now
        store = cluster.system.store_of(name).absolute()
        return Node(name, address, int(port), pid, store, partial(self._run_from_thread, name))

    def _run_from_thread(self, node: str, command: Command) -> CommandResult:
        running = self._commands.run(f"{node}@{next(self._command_numbers)}", command, node)
        return asyncio.run_coroutine_threadsafe(running, self._loop).result()
