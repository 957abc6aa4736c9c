"""Lets the nemesis kill, pause and observe the load-generating client processes in the same way as nodes.

This module also stops and resumes the producers, for a test plan's step idle.
"""

import asyncio
import contextlib
from collections import defaultdict
from collections.abc import Callable, Sequence
from typing import Final

from lab.load.workers.messages import SetIdle
from lab.load.workers.pool import WorkerPool
from lab.load.workers.worker import Restart, WorkerSpec
from lab.load.workloads.client_process import Tally
from lab.plan.plan import GRPC, Plan
from lab.recording.journal import Journal
from lab.recording.killed_journal import end_as_unknown, read_remains
from nemesis.world import InjectorError, NodeState, PortState, Processes

SIGNAL_S: Final = 20.0
"""How long a signal may take to end or stop a worker on a busy machine."""
POLL_S: Final = 0.002
GRPC_ATTEMPTS: Final = 3


class NodesAndWorkers:
    """Implements `nemesis.world.Processes`, where the methods are documented. A worker has the name of its host; all
    other names go to ``nodes``. The pipe to the lab takes the place of a worker's port."""

    def __init__(self, nodes: Processes, pool: WorkerPool) -> None:
        self._nodes = nodes
        self._pool = pool
        self._incarnations = dict.fromkeys(pool.hosts, 1)
        self._journal_sizes = dict.fromkeys(pool.hosts, 0)  # when the present incarnation began
        self._first_processes = dict.fromkeys(pool.hosts, 0)
        self._locks: defaultdict[str, asyncio.Lock] = defaultdict(asyncio.Lock)

    # --- observations

    def nodes(self) -> Sequence[str]:
        """Return the names of all nodes, then those of all workers."""
        return (*self._nodes.nodes(), *self._incarnations)

    def state(self, node: str) -> NodeState:
        """Return the state that the injectors have left."""
        return self._pool.state(node) if node in self._incarnations else self._nodes.state(node)

    def pid(self, node: str) -> int | None:
        """Return the process id of the newest incarnation."""
        return self._pool.processes[node].pid if node in self._incarnations else self._nodes.pid(node)

    def incarnation(self, node: str) -> int:
        """Return how often it has been started."""
        return self._incarnations.get(node) or self._nodes.incarnation(node)

    async def gone(self, pid: int) -> bool:
        """Return whether the process has ended; a worker's own children must have ended, too."""
        worker = next((process for process in self._pool.processes.values() if process.pid == pid), None)
        return await self._nodes.gone(pid) if worker is None else worker.is_gone()

    async def stopped(self, node: str) -> bool:
        """Return whether all its threads are frozen."""
        if node not in self._incarnations:
            return await self._nodes.stopped(node)
        return self._pool.processes[node].is_stopped()

    async def port(self, node: str, timeout_s: float) -> PortState:
        """Ask it something simple."""
        return await (self._pool.ping if node in self._incarnations else self._nodes.port)(node, timeout_s)

    async def store_gone(self, node: str) -> bool:
        """Return whether a node's store is missing."""
        return await self._nodes.store_gone(node)

    # --- injectors

    async def kill(self, node: str, fault_id: str) -> str:
        """Kill it. The open operations of a worker get an unknown outcome."""
        if node not in self._incarnations:
            return await self._nodes.kill(node, fault_id)
        async with self._locks[node]:
            self._require(node, NodeState.RUNNING, NodeState.PAUSED)
            process = self._pool.processes[node]
            self._pool.expect_end(node)
            process.kill()
            if not await _becomes_true(process.is_gone):
                raise InjectorError(f"{node} pid {process.pid} did not end within {SIGNAL_S:g} s after SIGKILL")
            count = await self._complete_journal(self._pool.specs[node], fault_id)
        return f"SIGKILL {node} pid {process.pid} with {count} open operation{'' if count == 1 else 's'}"

    async def start(self, node: str) -> str:
        """Start it again. A new worker continues the counts and the schedule, with process numbers of its own."""
        if node not in self._incarnations:
            return await self._nodes.start(node)
        async with self._locks[node]:
            self._require(node, NodeState.DEAD)
            if not self._pool.processes[node].is_gone():
                raise InjectorError(f"the killed worker on {node} has not ended")
            tally = Tally()
            if last := self._pool.progress.get(node):
                tally = Tally(last.ok, last.fail, last.info, last.weak, last.polled, last.skipped, last.first_ack_ns)
                tally.acknowledged = dict(last.acknowledged)
                tally.received = dict(last.received)
                tally.refusals = last.refusals
                tally.rejected = last.rejected
            try:
                await self._pool.start_again(node, Restart(self._first_processes[node], tally))
            except (OSError, EOFError) as error:
                raise InjectorError(f"{node} could not be started again: {error!r}") from None
            self._incarnations[node] += 1
        return f"started {node} again (pid {self.pid(node)})"

    async def destroy(self, node: str, fault_id: str) -> str:
        """Kill a node and delete its store."""
        return await self._nodes.destroy(node, fault_id)

    async def pause(self, node: str) -> str:
        """Stop all its threads."""
        if node not in self._incarnations:
            return await self._nodes.pause(node)
        async with self._locks[node]:
            self._require(node, NodeState.RUNNING)
            process = self._pool.processes[node]
            self._pool.paused.add(node)
            process.pause()
            await _becomes_true(process.is_stopped)  # the proof reports it if not
        return f"SIGSTOP {node} pid {process.pid}"

    async def resume(self, node: str) -> str:
        """Undo `pause`."""
        if node not in self._incarnations:
            return await self._nodes.resume(node)
        async with self._locks[node]:
            await asyncio.sleep(POLL_S)  # in virtual time, too, the worker goes on after the healing has begun
            self._require(node, NodeState.PAUSED)
            self._pool.processes[node].resume()
            self._pool.paused.remove(node)
        return f"SIGCONT {node} pid {self.pid(node)}"

    def _require(self, host: str, *states: NodeState) -> None:
        if (state := self._pool.state(host)) not in states:
            raise InjectorError(f"{host} is {state.value}")

    async def _complete_journal(self, spec: WorkerSpec, fault_id: str) -> int:
        """End the open operations of a killed worker in its journal; return their number."""
        host = spec.host
        path = spec.folder.journal(spec.host)
        threads = len(spec.threads)
        remains = await asyncio.to_thread(read_remains, path, self._journal_sizes[host])
        with contextlib.closing(Journal(path, spec.start_ns, spec.clock)) as journal:
            for invocation in remains.open_invocations:
                end_as_unknown(journal, invocation, fault_id, _attempts_max(spec.plan))
            self._journal_sizes[host] = journal.size
        unused = (remains.highest_process // threads + 1) * threads
        self._first_processes[host] = max(unused, self._first_processes[host] + threads)
        return len(remains.open_invocations)


def _attempts_max(plan: Plan) -> int:
    """Return how often a client library may have tried one send."""
    if plan.load.client == GRPC:
        return max(GRPC_ATTEMPTS, int(plan.proxy.get("grpcClientProducerMaxAttempts", 0)))
    return 1 + plan.load.retries


async def _becomes_true(condition: Callable[[], bool]) -> bool:
    """Wait until a signal has had its effect; return False if it has none in time."""
    loop = asyncio.get_running_loop()
    deadline = loop.time() + SIGNAL_S
    while True:
        await asyncio.sleep(POLL_S)
        if condition() or loop.time() > deadline:
            return condition()


# --- The client workers as the step idle stops and resumes them.

PING_S: Final = 1.0
PINGS: Final = 20


class WorkerProducers:
    """Implements `nemesis.world.Producers`, where the methods are documented."""

    def __init__(self, pool: WorkerPool) -> None:
        self._pool = pool
        self._step_ids: set[str] = set()

    def stop(self, step_id: str) -> Sequence[str]:
        """Tell the workers to leave out their sends for an idle step, and return their hosts."""
        self._step_ids.add(step_id)
        self._pool.send(SetIdle(is_idle=True))
        return self._pool.hosts

    def resume(self, step_id: str) -> Sequence[str]:
        """End an idle step. If it was the last one, tell the workers to send again, and return their hosts; else return
        none."""
        self._step_ids.discard(step_id)
        if self._step_ids:
            return ()
        self._pool.send(SetIdle(is_idle=False))
        return self._pool.hosts

    async def silent_hosts(self) -> Sequence[str]:
        """Return the hosts whose running worker has not confirmed the last order to stop or resume, which a ping tests.

        A worker reads its pipe in order, so its answer to a ping shows that it has obeyed the order before. One that is
        paused finds the order when it goes on, and a new one gets it with its start.
        """
        hosts = self._pool.hosts
        answers = await asyncio.gather(*map(self._is_silent, hosts))
        return [host for host, is_silent in zip(hosts, answers, strict=True) if is_silent]

    async def _is_silent(self, host: str) -> bool:
        """Return whether a worker runs and answers no ping. It is asked again and again, since a fault may kill or
        pause it while a ping is under way."""
        for _ in range(PINGS):
            if self._pool.state(host) is not NodeState.RUNNING:
                return False
            if await self._pool.ping(host, PING_S) is not PortState.SILENT:
                return False
        return True
