"""Runs the vendor's documented repair for a broker that refuses to start after a crash, as an operator would."""

import asyncio
import contextlib
from dataclasses import replace
from typing import Final

import msgspec

from checkers.facts.faults.crashes import REPAIR, RepairRun
from checkers.text.escaping import clipped
from lab.infrastructure import REPAIR_EXIT_CODE, REPAIR_OUTPUT, NodeExit, NodeSpec
from lab.permissions import read_file
from lab.stages.operations.restarts import NodeRestarts
from nemesis.world import InjectorError, NodeState
lazy from lab.stages.tested_cluster.running_cluster import RunningCluster

POLL_S: Final = 0.02
MAX_OUTPUT_LINES: Final = 8


class NodeRepairs:
    """Repairs a node at most once after each crash, if the plan asks for that."""

    def __init__(self, cluster: RunningCluster, restarts: NodeRestarts) -> None:
        self._cluster = cluster
        self._restarts = restarts
        self._repaired: set[tuple[str, str]] = set()  # nodes with the faults that had crashed them

    def begin(self, ended: NodeExit) -> asyncio.Task[None] | None:
        """Start a task that runs the vendor's repair command on an exited node, and return it; None if none applies.

        The node must have failed to start after a crash, with an error that has such a command. The failed start is
        recorded, and each crash gets only one repair.
        """
        if not self._cluster.plan.cluster.repair:
            return None
        fault_id = self._restarts.crash_before(ended)
        if not fault_id:  # it was not recovering from a crash
            return None
        node = ended.node
        known_error = self._repairable_error(node)
        if known_error is None or (node, fault_id) in self._repaired:
            return None
        self._repaired.add((node, fault_id))
        self._restarts.report_failed_start(node, fault_id)
        self._restarts.awaiting_repair.add(node)
        return asyncio.get_running_loop().create_task(self._repair(node, fault_id, known_error))

    def _repairable_error(self, node: str) -> str | None:
        """Return the known error text in a failed node's log for which a repair command exists; None if there is
        none."""
        error_line = self._restarts.complaint(node)
        commands_by_error = self._cluster.supervisor.spec(node).repairs
        return next((error for error in commands_by_error if error in error_line), None)

    async def _repair(self, node: str, fault_id: str, known_error: str) -> None:
        """Run the repair command for an error that a node has logged, and record its exit code and output."""
        spec = self._cluster.supervisor.spec(node)
        if not await self._start_with_repair(node, spec, known_error):
            return
        exit_code = await self._await_repair_exit_code(spec)
        if exit_code is not None:
            run = RepairRun(
                node=node, fault=fault_id, sign=known_error, exit_code=exit_code, output=self._repair_output(spec)
            )
            self._restarts.record(REPAIR, msgspec.to_builtins(run))

    async def _start_with_repair(self, node: str, spec: NodeSpec, known_error: str) -> bool:
        """Start a node with the command line that repairs ``known_error``, and return whether it was started.

        Later starts use the usual ``spec`` again. The repair runs as a start because only the node sees its store.
        """
        supervisor = self._cluster.supervisor
        repair_spec = replace(spec, argv=spec.repairs[known_error])
        try:
            (spec.folder / REPAIR_EXIT_CODE).unlink(missing_ok=True)  # the result file of an earlier repair
            supervisor.declare(repair_spec)  # sets how the node is started
            await supervisor.start(node)
        except InjectorError, OSError:
            return False
        finally:
            self._restarts.awaiting_repair.discard(node)  # no longer pending, whether or not it has started
            if supervisor.spec(node) is repair_spec:  # nothing else has changed the spec meanwhile
                supervisor.declare(spec)
        return True

    async def _await_repair_exit_code(self, spec: NodeSpec) -> int | None:
        """Wait for the end of a node's repair command, and return its exit code; None if the node ends before that."""
        supervisor = self._cluster.supervisor
        incarnation = supervisor.incarnation(spec.name)
        while True:
            with contextlib.suppress(OSError, ValueError):  # it is not written yet
                return int(read_file(spec.folder / REPAIR_EXIT_CODE))
            is_alive = supervisor.state(spec.name) in (NodeState.RUNNING, NodeState.PAUSED)
            if not is_alive or supervisor.incarnation(spec.name) != incarnation:  # it has ended, or was restarted
                return None
            await asyncio.sleep(POLL_S)

    def _repair_output(self, spec: NodeSpec) -> tuple[str, ...]:
        """Return the last lines that a node's repair command has printed, without passwords."""
        try:
            lines = read_file(spec.folder / REPAIR_OUTPUT).splitlines()
        except OSError:
            return ()
        return tuple(clipped(self._restarts.masked(spec.name, line)) for line in lines[-MAX_OUTPUT_LINES:])
