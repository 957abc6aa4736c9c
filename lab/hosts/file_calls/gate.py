"""Starts nodes and users' applications under a seccomp filter, and lets a fault wait for one of their system calls.

Implements `nemesis.timing.file_moments.FileWatch` and `nemesis.timing.write_orders.WriteGate`. A helper process
(`gate_process`) intercepts the calls. Each order to it has a number, which its answer repeats. A trap has that of the
order that armed it.
"""

import asyncio
import base64
import contextlib
import itertools
import json
import marshal
import os
import socket
import subprocess
import sys
from collections import Counter
from collections.abc import Collection, Iterable, Mapping
from pathlib import Path
from typing import Any, Final

import msgspec

from lab.hosts.file_calls import launcher
from lab.hosts.file_calls.system_calls import (
    ARCHITECTURES,
    SYNCFS,
    WRITES_AND_SENDS,
    Architecture,
    SystemCall,
    filter_program,
)
from lab.hosts.kernel.death_signal import with_death_signal
from lab.hosts.kernel.parent_thread import ParentThread
from lab.infrastructure import NodeSpec
from lab.interpreter import UTF8_OPTIONS, python_command
from nemesis.timing.file_moments import WRITES, FileMoment, FileOperation
from nemesis.timing.write_orders import WriteOrder, WriteState
from nemesis.world import InjectorError

ANSWER_S: Final = 60.0
LINE_BYTES: Final = 4 << 20
ENDED: Final = "the process that watches system calls has ended"


def this_architecture() -> Architecture:
    """Return the kind of this machine's processor. Raises InjectorError for an unknown one."""
    if (architecture := ARCHITECTURES.get(os.uname().machine)) is None:
        raise InjectorError(f"file operations can be watched only on {' and '.join(ARCHITECTURES)}")
    return architecture


def launcher_command(
    descriptor: int, node: Mapping[str, object], argv: list[str], env: dict[str, str], calls: Collection[SystemCall]
) -> tuple[list[str], dict[str, str]]:
    """Return the command line and the environment that run ``argv`` under the seccomp filter for these calls.

    The launcher sends the filter's listener and the description ``node`` to the socket with this descriptor.
    """
    architecture = this_architecture()
    program = filter_program(architecture, calls)
    variables = {f"{name}": f"{value}" for name, value in env.items()}  # marshal takes no subclass of str
    fields = {"seccomp": architecture.seccomp, "program": program, "node": json.dumps(node).encode(), "env": variables}
    request = base64.b64encode(marshal.dumps(fields)).decode()
    isolated_python = [sys.executable, "-I", *UTF8_OPTIONS, "-S"]  # it starts sooner without other modules
    return [*isolated_python, launcher.__file__, str(descriptor), *argv], {**os.environ, launcher.REQUEST: request}


class FileGate:
    """Controls the helper process (the gate) that intercepts the file operations of a cluster's nodes, and can hold a
    node at one.

    ``roles`` has the role of each node to watch. ``crashed_at`` names the kinds of operations at which earlier runs
    have crashed a node, so that they do not count as new. Raises InjectorError for an unknown processor.
    """

    def __init__(
        self, roles: Mapping[str, str], calls: Collection[SystemCall], *, crashed_at: Iterable[str] = ()
    ) -> None:
        this_architecture()
        self._roles = roles
        self._calls = calls
        self.syncfs_callers: set[str] = set()  # the nodes that have called syncfs(2)
        self._crashed_before = frozenset(crashed_at)
        self.crashes: Counter[str] = Counter()  # by kind
        self.has_failed = False
        """Whether the process has ended early. From then on, all file operations of the nodes fail."""
        self._numbers = itertools.count()
        self._answers: dict[int, asyncio.Future[Any]] = {}
        self._traps: dict[int, _Trap] = {}
        self._programs: dict[str, Mapping[str, object]] = {}  # those to filter, each with its description

    async def open(self, parent_thread: ParentThread) -> None:
        """Start the gate's process, which ends with the lab. Raises OSError."""
        order_socket, child_orders = socket.socketpair()
        self._launchers, child_launchers = socket.socketpair(type=socket.SOCK_SEQPACKET)
        with child_orders, child_launchers:
            descriptors = (child_orders.fileno(), child_launchers.fileno())
            command = python_command("lab.hosts.file_calls.gate_process", *map(str, descriptors))
            self._process = await parent_thread.run(
                lambda: subprocess.Popen(
                    with_death_signal(command),
                    stdin=subprocess.DEVNULL,
                    stdout=subprocess.DEVNULL,
                    start_new_session=True,
                    pass_fds=descriptors,
                )
            )
        reader, self._writer = await asyncio.open_unix_connection(sock=order_socket, limit=LINE_BYTES)
        self._reading = asyncio.ensure_future(self._read_messages(reader))

    async def close(self) -> None:
        """End the gate's process; the nodes must have ended."""
        self._reading.cancel()
        self._writer.close()
        self._launchers.close()
        self._process.kill()
        with contextlib.suppress(subprocess.TimeoutExpired):  # a thread of it may wait for a hung disk
            await asyncio.to_thread(self._process.wait, ANSWER_S)

    # --- for the supervisor

    def filtered_command(
        self, spec: NodeSpec, incarnation: int, argv: list[str], env: dict[str, str]
    ) -> tuple[list[str], dict[str, str], tuple[int, ...]]:
        """Return the command line and the environment that run a node's command with the filter, and the descriptors
        that it must inherit. Other programs, and nodes without a store, get no filter. That of a container has only
        syncfs(2)."""
        descriptor = self._launchers.fileno()
        if program := self._programs.get(spec.name):
            return *launcher_command(descriptor, program, argv, env, WRITES_AND_SENDS), (descriptor,)
        if spec.name not in self._roles or spec.store is None:
            return argv, env, ()
        store_paths = [str(spec.store.parent.resolve() / spec.store.name), str(spec.store)]  # its disk may hang
        node = {"name": spec.name, "role": self._roles[spec.name], "incarnation": incarnation}
        description = {**node, "store_paths": store_paths}
        calls = self._calls if spec.container is None else [SYNCFS]
        command, environment = launcher_command(descriptor, description, argv, env, calls)
        return command, environment, (descriptor,)

    def holds(self, node: str) -> bool:
        """Return whether a thread of the node is held at a call."""
        return any(trap.held is not None and trap.held.node == node for trap in self._traps.values())

    # --- for users' programs

    def add_program(self, name: str, output: Path, servers: Collection[str], send_pattern: str) -> None:
        """See `WriteGate`."""
        self._programs[name] = {
            "name": name,
            "output": str(output.resolve()),
            "servers": [*servers],
            "sends": send_pattern,
        }

    async def order(self, name: str, order: WriteOrder) -> WriteState:
        """See `WriteGate`."""
        message = {"do": "writes", "program": name, "order": msgspec.to_builtins(order)}
        return msgspec.convert(await self._ask(next(self._numbers), message), WriteState)

    # --- for faults and results

    async def arm(self, moment: FileMoment, nodes: Collection[str]) -> _Trap:
        """Begin to wait for a file operation of one of ``nodes``, or of any if that is empty, and return the trap that
        will hold the node there.

        Raises InjectorError if such operations or these nodes are not watched.
        """
        if moment.calls & WRITES and all(watched.call not in WRITES for watched in self._calls):
            raise InjectorError("the nodes' writes are not watched; start the cluster with cluster.file_moments = true")
        if nodes and self._roles.keys().isdisjoint(nodes):
            raise InjectorError("only the cluster's own nodes can be held at a file operation")
        number = next(self._numbers)
        trap = self._traps[number] = _Trap(self, number)
        order = {"do": "arm", "calls": sorted(moment.calls), "pattern": moment.pattern, "nth": moment.nth}
        crashed_at = sorted(self._crashed_before.union(self.crashes)) if moment.nth is None else []
        try:
            await self._ask(number, {**order, "nodes": list(nodes), "crashed_at": crashed_at})
        except BaseException:
            trap.release()
            raise
        return trap

    def release(self, number: int) -> None:
        """Stop waiting for the file operation of the trap with this number, and let a node that it holds go on."""
        if self._traps.pop(number, None) is not None and not self.has_failed:
            self._send(next(self._numbers), {"do": "release", "trap": number})

    async def take_counts(self) -> dict[str, int]:
        """Return how often each kind of operation has come since the last call. Raises InjectorError."""
        return dict(await self._ask(next(self._numbers), {"do": "count"}))

    # --- inside

    def _send(self, number: int, order: Mapping[str, object]) -> None:
        """Write an order to the gate's process, as one line of JSON with its number."""
        self._writer.write(json.dumps({**order, "number": number}).encode() + b"\n")

    async def _ask(self, number: int, order: Mapping[str, object]) -> Any:
        """Send an order to the gate's process, and return its answer. Raises InjectorError if it has ended or does not
        answer."""
        if self.has_failed:
            raise InjectorError(ENDED)
        answer = self._answers[number] = asyncio.get_running_loop().create_future()
        self._send(number, order)
        try:
            async with asyncio.timeout(ANSWER_S):
                return await answer
        except TimeoutError:
            raise InjectorError("the process that watches system calls does not answer") from None
        finally:
            del self._answers[number]

    async def _read_messages(self, reader: asyncio.StreamReader) -> None:
        """Handle the messages of the gate's process until it ends; then fail all who wait for an answer or a trap."""
        with contextlib.suppress(ConnectionError):
            while (line := await reader.readline()).endswith(b"\n"):
                self._handle_message(json.loads(line))
        self.has_failed = True
        for answer in self._answers.values():
            if not answer.done():
                answer.set_exception(InjectorError(ENDED))
        for trap in self._traps.values():
            trap.is_decided.set()

    def _handle_message(self, message: Mapping[str, Any]) -> None:
        """Handle one message of the process that intercepts file operations: it reports that a node is held at an
        awaited operation or has called syncfs(2), or answers a request."""
        if "syncfs" in message:
            self.syncfs_callers.add(message["syncfs"])
        elif "trap" in message:
            if (trap := self._traps.get(message["trap"])) is not None:
                trap.held = msgspec.convert(message["operation"], FileOperation)
                trap.is_decided.set()
        elif (answer := self._answers.get(message["answers"])) is not None and not answer.done():
            answer.set_result(message["value"])


class _Trap:
    """Implements `nemesis.timing.file_moments.FileTrap`, where the methods are documented."""

    def __init__(self, gate: FileGate, number: int) -> None:
        self._gate = gate
        self._number = number
        self.held: FileOperation | None = None
        self.is_decided = asyncio.Event()  # a node is held, or the gate's process has ended

    async def operation(self) -> FileOperation:
        """Wait until a node is held, and return its file operation. Raises InjectorError if the gate's process has
        ended."""
        await self.is_decided.wait()
        if self.held is None:
            raise InjectorError(ENDED)
        return self.held

    def note_crash(self, operation: FileOperation) -> None:
        """Count a crash at this operation, so that its kind is not new any more."""
        self._gate.crashes[operation.kind.text] += 1

    def release(self) -> None:
        """End the wait, and let a node that is held go on."""
        self._gate.release(self._number)
