"""The background process: it runs one cluster, and carries out the commands that arrive at its control socket.

However the process ends, nothing of the cluster is left behind. It also ends with its owner, if it has one.
"""

import asyncio
import json
import os
import signal
import socket
from collections.abc import Collection
from pathlib import Path
from typing import Any, Final

import msgspec

from checkers.text.passwords import masked_text, secrets_in
from lab.apps.background.cluster_queries import check_host
from lab.apps.background.request_handlers import RequestHandlers
from lab.apps.control.cluster_requests import OpenSocket, StopCluster
from lab.apps.control.control_socket import LINE_MAX, peer_uid, short_path
from lab.apps.control.request import Failure, Request, decoded_request
from lab.errors import LabBugError, LabError, SetupError
from lab.hosts.manifest import start_ticks
from lab.load.workers.pool import WorkerPool
from lab.plan.mistakes import ParsedToml
from lab.plan.planfile import read_plan
from lab.recording.rundir import RunDir
from lab.stages.checking.checked_plan import check_tables
from lab.stages.tested_cluster.local_infrastructure import PRELOAD
from lab.stages.tested_cluster.testcluster import TestCluster
from lab.systems.registry import driver_of
from nemesis.catalogue import CatalogueError
from nemesis.world import InjectorError
from nodes.pidfd import open_pidfd

STOPPING: Final = Failure("the cluster is stopping: it was taken down meanwhile")


def serve_folder(
    path: Path, owner: str | None = None, may: Collection[str] = (), plan: Path | None = None, typed: str = ""
) -> None:
    """Run the cluster of this folder until the command to stop, or until its owner has ended. ``owner`` is the owner's
    process id and start time, as in ``pid-start``.

    ``may`` names abilities of the machine that faults may need although the plan does not mention them. Without a
    ``plan``, the one in the folder is read. ``typed`` is the command `lab up` that has started the cluster, if any.
    That command owns the cluster only during its start.
    """
    folder = RunDir(path)
    tables = read_plan(plan or folder.plan)
    checked = check_tables(tables, ParsedToml(str(folder.plan)))  # the file may have been edited
    if not driver_of(checked.plan).can_shift_clocks(checked.plan):
        may = set(may) - {PRELOAD}
    server = Server(TestCluster(checked, folder, may=may), folder, owner, typed=typed)
    server.prepare_workers()
    try:
        asyncio.run(server.run())
    finally:
        folder.socket.unlink(missing_ok=True)


class Server:
    """Starts a cluster, passes the requests from its control socket to `RequestHandlers`, and stops it."""

    def __init__(
        self,
        cluster: TestCluster,
        folder: RunDir,
        owner: str | None = None,
        pool: WorkerPool | None = None,
        typed: str = "",
    ) -> None:
        self._cluster = cluster
        self._folder = folder
        self._owner = owner
        self._outlives_owner = bool(typed)
        self._end = asyncio.Event()
        self._handlers = RequestHandlers(cluster, pool or WorkerPool(cluster.clock), self._end.set, typed)
        self._run = self._handlers.run
        self._running_commands: set[asyncio.Future[Any]] = set()

    def prepare_workers(self) -> None:
        """Make a later load possible. Call this before there is an event loop or a thread."""
        self._run.prepare_workers()

    async def run(self) -> None:
        """Run the cluster until the command `down`, SIGTERM, SIGINT or the end of the owner."""
        loop = asyncio.get_running_loop()
        for number in (signal.SIGTERM, signal.SIGINT):
            loop.add_signal_handler(number, self._end.set)
        watched = self._watch_owner(loop)
        try:
            await self._open()
            if watched is not None and self._outlives_owner:
                loop.remove_reader(watched)
            beside = self._folder.socket.with_suffix(".new")
            with short_path(self._folder) as folder:
                listening = _private_socket(f"{folder}/{beside.name}")
                server = await asyncio.start_unix_server(self._handle_connection, sock=listening, limit=LINE_MAX)
            beside.rename(
                self._folder.socket
            )  # clients wait for this name, so it appears only now that the cluster serves requests
            async with server:
                await self._end.wait()
                await self._cancel_running_commands()
        finally:
            await self._handlers.close()
            await self._cluster.close()
            self._run.recording.journal.close()
            if watched is not None:
                os.close(watched)

    async def _open(self) -> None:
        """Start the cluster, unless the process is asked to end before that is done."""
        opening = asyncio.ensure_future(self._run.start())
        ending = asyncio.ensure_future(self._end.wait())
        await asyncio.wait({opening, ending}, return_when=asyncio.FIRST_COMPLETED)
        ending.cancel()
        if not opening.done():
            opening.cancel()
            await asyncio.wait({opening})
            return
        await opening
        await self._refuse_odd_settings()
        replicas = {group.name: group.nodes for group in self._cluster.topology.groups}
        if replicas and (differences := self._cluster.system.claims(replicas).differences):
            raise SetupError(" ".join(differences))  # a test would pass on another cluster than the user's

    async def _refuse_odd_settings(self) -> None:
        """Raise SetupError if a broker or a name server runs with other settings than the plan has."""
        topology = self._cluster.topology
        if odd_settings := self._cluster.system.abilities.odd_settings:
            for node in (*topology.brokers, *topology.namesrvs):
                if differences := await odd_settings(node):
                    raise SetupError("; ".join(differences))

    def _watch_owner(self, loop: asyncio.AbstractEventLoop) -> int | None:
        """End the cluster when the owner ends, even if it is killed. The start time tells the owner from a later
        process with the same id."""
        if self._owner is None:
            return None
        pid, _, ticks = self._owner.partition("-")
        try:
            watched = open_pidfd(int(pid))
        except ProcessLookupError:
            self._end.set()
            return None
        if str(start_ticks(int(pid))) != ticks:
            self._end.set()

        def gone() -> None:
            loop.remove_reader(watched)
            self._end.set()

        loop.add_reader(watched, gone)
        return watched

    async def _handle_connection(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            line = await reader.readline()
            if not line:
                return
            if (answer := await self._answer_to_line(line, writer)) is not None:
                writer.write(json.dumps(msgspec.to_builtins(answer)).encode() + b"\n")
                await writer.drain()
        finally:
            writer.close()

    async def _answer_to_line(self, line: bytes, writer: asyncio.StreamWriter) -> object:
        """Carry out the request in this line. Returns its answer or a `Failure`; None if the answer is sent already."""
        value = {}
        concerns_load = False
        try:
            _refuse_others(writer.get_extra_info("socket"))
            value = json.loads(line)
            request = decoded_request(value, [OpenSocket, *self._handlers.known])
            concerns_load = request.concerns_load
            if isinstance(request, OpenSocket):
                self._send_host_socket(request.host, writer)
                return None
            return await self._answer_unless_stopped(request)
        except (LabError, LabBugError, CatalogueError, InjectorError, OSError, ValueError) as error:
            return Failure(
                masked_text(str(error), secrets_in(value)),
                is_setup_error=concerns_load and isinstance(error, SetupError),
                is_lab_bug=isinstance(error, LabBugError),
            )

    async def _answer_unless_stopped(self, request: Request[Any]) -> object:
        if self._end.is_set() and not isinstance(request, StopCluster):
            return STOPPING
        doing = asyncio.ensure_future(self._handlers.answer(request))
        self._running_commands.add(doing)
        doing.add_done_callback(self._running_commands.discard)
        await asyncio.wait({doing})
        return STOPPING if doing.cancelled() else doing.result()

    async def _cancel_running_commands(self) -> None:
        """Cancel running commands. A fault may wait for an election for a long time, and must not start a node after
        the cluster was stopped."""
        if under_way := set(self._running_commands):
            for doing in under_way:
                doing.cancel()
            await asyncio.wait(under_way)

    def _send_host_socket(self, host: str, writer: asyncio.StreamWriter) -> None:
        """Create a socket in the network of this host, and pass it on with the answer."""
        check_host(self._cluster, host)
        host_socket = self._cluster.hosts.socket_in(host, socket.SOCK_STREAM)
        with host_socket, writer.get_extra_info("socket").dup() as link:
            socket.send_fds(link, [b"{}\n"], [host_socket.fileno()])


def _private_socket(path: str) -> socket.socket:
    """Create a unix socket at this path. Only its user can connect to it, from the first moment on and whatever the
    umask is."""
    server_socket = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    try:
        os.fchmod(server_socket.fileno(), 0o600)  # Linux gives the file the mode that the socket has
        server_socket.bind(path)
    except BaseException:
        server_socket.close()
        raise
    return server_socket


def _refuse_others(link: socket.socket) -> None:
    """Raise ValueError unless the process at the other end belongs to this user or to root."""
    uid = peer_uid(link)
    if uid not in (0, os.geteuid()):
        raise ValueError(
            f"this cluster takes commands from its own user and from root, not from the user with the id {uid}"
        )
