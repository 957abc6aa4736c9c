"""The background process: it runs one cluster, and carries out the commands that arrive at its control socket.

However the process ends, nothing of the cluster is left behind. It also ends with its owner, if it has one.
"""

import asyncio
import json
import os
import signal
import socket
from collections.abc import Awaitable, Callable, Collection, Mapping
from dataclasses import asdict, replace
from functools import partial
from pathlib import Path
from typing import Any, Final

import msgspec

from checkers.text.passwords import masked_text, secrets_in
from lab.cluster.cleanup.manifest import start_ticks
from lab.cluster_server.cluster_queries import check_host, describe_host, describe_nodes, find_node
from lab.cluster_server.cluster_reset import ClusterReset
from lab.cluster_server.control_socket import LINE_MAX, OF_LOAD, peer_uid, short_path, takes_long
from lab.cluster_server.driven_commands import DrivenCommands
from lab.cluster_server.driven_run import DrivenRun
from lab.cluster_server.known_topics import KnownTopics
from lab.cluster_server.masters import Masters
from lab.cluster_server.stored_topics import is_unknown, other_topics, send_message, store_doubts
from lab.errors import LabBugError, LabError, SetupError
from lab.plan_checks.checked_plan import check_tables
from lab.plans.mistakes import Source
from lab.plans.planfile import read_plan
from lab.programs.hosted_programs import HostedPrograms
from lab.programs.played_faults import PlayedFaults
from lab.recording.rundir import RunDir
from lab.run.fault_scheduler import FaultScheduler
from lab.run.local_infrastructure import PRELOAD
from lab.run.testcluster import TestCluster
from lab.systems.interface.programs import ProgramGuide
from lab.systems.registry import product_of
from lab.workers.pool import WorkerPool
from nemesis.catalogue import CatalogueError
from nemesis.world import LeverError
from nodes.pidfd import open_pidfd

Answer = dict[str, Any]
Handlers = Mapping[str, Callable[[Mapping[str, Any]], Awaitable[Answer]]]
ENDS: Final[Answer] = {"error": "the cluster is stopping: it was taken down meanwhile"}


def serve_folder(path: Path, owner: str | None = None, may: Collection[str] = (), plan: Path | None = None) -> None:
    """Run the cluster of this folder until the command to stop, or until its owner has ended. ``owner`` is the owner's
    process id and start time, as in ``pid-start``.

    ``may`` names abilities of the machine that faults may need although the plan does not mention them. Without a
    ``plan``, the one in the folder is read.
    """
    folder = RunDir(path)
    tables = read_plan(plan or folder.plan)
    checked = check_tables(tables, Source(str(folder.plan)))  # the file may have been edited
    if not product_of(checked.plan).can_shift_clocks(checked.plan):
        may = set(may) - {PRELOAD}
    server = Server(TestCluster(checked, folder, may=may), folder, owner)
    server.prepare_workers()
    try:
        asyncio.run(server.run())
    finally:
        folder.socket.unlink(missing_ok=True)


class Server:
    """Carries out commands that change the cluster one after the other, and queries at once."""

    def __init__(
        self, cluster: TestCluster, folder: RunDir, owner: str | None = None, pool: WorkerPool | None = None
    ) -> None:
        self._cluster = cluster
        self._topics = KnownTopics(cluster)
        self._folder = folder
        self._owner = owner
        self._run = run = DrivenRun(cluster, pool or WorkerPool(cluster.clock), self._topics.look)
        self._programs = HostedPrograms(cluster)
        self._commands = DrivenCommands(cluster, lambda: run.faults, self._programs.start, self._programs.state)
        self._masters = Masters(cluster)
        self._reset = ClusterReset(cluster, self._masters)
        self._played: PlayedFaults | None = None
        self._end = asyncio.Event()
        self._change_lock = asyncio.Lock()
        self._running_commands: set[asyncio.Future[Any]] = set()
        self._faults: Final[Handlers] = {
            "hurt": lambda command: run.faults.inject(str(command["fault"])),
            "arm": lambda command: run.faults.arm(str(command["fault"])),
            "hurt-programs": self._inject_program_fault,
            "play": self._play,
            "exec": self._commands.begin_exec,
        }
        self._changes: Final[Handlers] = {
            **self._faults,
            "heal": self._heal,
            "load": run.begin_load,
            "recovery": run.await_recovery,
            "stop-load": run.stop_load,
            "start": self._start_program,
            "end": self._programs.end,
            "topics": self._create_topics,
            "remember": self._reset.remember,
            "empty": self._empty,
            "follow": self._follow,
            "stores": self._doubt_stores,
            "record": self._restart_recording,
        }
        self._queries: Final[Handlers] = {
            "status": lambda _: self._status(),
            "where": lambda command: describe_host(cluster, str(command["host"])),
            "node": lambda command: find_node(cluster, str(command["word"])),
            "armed": lambda command: run.faults.await_injection(str(command["id"])),
            "disarm": self._disarm,
            "exec-end": self._commands.end_exec,
            "tools": self._commands.find_tools,
            "sends": run.count_sends,
            "drain": run.drain,
            "read": self._read,
            "other-topics": self._other_topics,
            "habits": self._programs.habits,
            "pending": self._programs.pending,
            "send": self._send,
            "program": self._commands.state,
            "playing": self._exchange_with_play,
            "down": self._down,
        }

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
            self._programs.close()
            await self._run.close()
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
        """Raise SetupError if a broker runs with other settings than the plan has."""
        system = self._cluster.system
        if system.declaration.takes_settings_literally and (odd_settings := system.abilities.odd_settings):
            for node in self._cluster.topology.brokers:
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
            command: dict[str, Any] = {}
            try:
                _refuse_others(writer.get_extra_info("socket"))
                command = json.loads(line)
                if command.get("do") == "socket":
                    self._send_host_socket(str(command["host"]), writer)
                    return
                answer = await self._run_command(command)
            except (LabError, CatalogueError, LeverError, OSError, ValueError) as error:
                answer = {"error": masked_text(str(error), secrets_in(command))}
                if isinstance(error, SetupError) and command.get("do") in (*OF_LOAD, "sends"):
                    answer["is_setup_error"] = True
            except LabBugError as error:
                answer = {"error": masked_text(str(error), secrets_in(command)), "is_lab_bug": True}
            writer.write(json.dumps(answer).encode() + b"\n")
            await writer.drain()
        finally:
            writer.close()

    async def _run_command(self, command: Mapping[str, Any]) -> Answer:
        if self._end.is_set() and command.get("do") != "down":
            return ENDS
        doing = asyncio.ensure_future(self._answer(command))
        self._running_commands.add(doing)
        doing.add_done_callback(self._running_commands.discard)
        await asyncio.wait({doing})
        return ENDS if doing.cancelled() else doing.result()

    async def _answer(self, command: Mapping[str, Any]) -> Answer:
        word = str(command.get("do"))
        if word in self._queries:
            return await self._queries[word](command)
        if word in self._faults:
            self._run.refuse_after_drain()
        if takes_long(command):
            return await self._changes[word](command)
        if word in self._changes:
            async with self._change_lock:
                return await self._changes[word](command)
        return {"error": f"unknown command {word!r}"}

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

    async def _start_program(self, command: Mapping[str, Any]) -> Answer:
        """Start a user's program, or an operator's command if the request describes it as a ``step``."""
        if "step" not in command:
            return await self._programs.start(command)
        self._run.refuse_after_drain()
        return await self._commands.spawn(command)

    async def _create_topics(self, command: Mapping[str, Any]) -> Answer:
        answer = await self._masters.create_topics(command)
        self._topics.created.update(answer["made"])
        return answer

    async def _empty(self, command: Mapping[str, Any]) -> Answer:
        self._topics.follow_first()
        await self._reset.empty({*self._topics.created, *command["names"]}, command["names"])
        self._topics.reset(command["names"])
        return {}

    async def _follow(self, command: Mapping[str, Any]) -> Answer:
        return {"exists": await self._topics.follow(str(command["topic"]))}

    async def _read(self, command: Mapping[str, Any]) -> Answer:
        return await self._topics.read(
            str(command["topic"]), self._scheduler.open_specs, whole=bool(command.get("whole"))
        )

    async def _other_topics(self, command: Mapping[str, Any]) -> Answer:
        known = {*self._topics.created, *self._topics.incomplete()}
        return await other_topics(self._cluster, known, str(command["topic"]))

    async def _send(self, command: Mapping[str, Any]) -> Answer:
        """Send a test's message. A topic that does not exist is created at its first use."""
        topic = str(command["topic"])
        created = (*self._topics.created, self._cluster.plan.load.topic)
        if topic not in created and await is_unknown(self._cluster, topic):
            await self._create_topics({"names": [topic]})
        return await send_message(self._cluster, command)

    async def _doubt_stores(self, command: Mapping[str, Any]) -> Answer:
        recording = self._run.recording

        def record(evidence: object) -> None:
            recording.record.note("stores", evidence)

        recording.ignore_exits()  # the proof may stop all nodes
        try:
            return {"doubts": await store_doubts(self._cluster, self._run.faults.reach.store_faults, record)}
        finally:
            recording.follow_nodes()

    @property
    def _scheduler(self) -> FaultScheduler:
        """That of a plan's faults, once they are played; until then that of single faults."""
        return self._run.faults.scheduler if self._played is None else self._played.scheduler

    async def _restart_recording(self, command: Mapping[str, Any]) -> Answer:
        """Forget all recorded faults, since a test takes over the cluster in the state of its start. Returns when the
        new recording begins, and the meta event that describes the cluster."""
        meta = self._run.begin_recording()
        self._programs.connections.close()
        guide = guide_of() if (guide_of := self._cluster.system.abilities.guide) else ProgramGuide()
        start_ns = self._run.recording.journal.start_ns
        return {"start_ns": start_ns, "meta": meta, "guide": asdict(replace(guide, environment={}))}

    async def _down(self, command: Mapping[str, Any]) -> Answer:
        self._end.set()
        return {"said": f"stopped; its folder stays: {self._folder.path}", "pid": os.getpid()}

    async def _status(self) -> Answer:
        return {
            "folder": str(self._folder.path),
            **await describe_nodes(self._cluster),
            "faults": list(self._scheduler.open),
            "broken": list(self._scheduler.open_specs),
            **({"load": self._run.progress} if self._run.has_load else {}),
        }

    async def _play(self, command: Mapping[str, Any]) -> Answer:
        """Begin the faults of a plan."""
        journal = self._run.recording.journal
        describe = partial(self._run.faults.reach.half_of, start_ns=journal.start_ns)
        self._played = PlayedFaults(self._cluster, self._programs, journal, command, self._topics.look, describe)
        self._running_commands.add(self._played.task)
        return {}

    async def _heal(self, command: Mapping[str, Any]) -> Answer:
        if self._played is None:
            return await self._run.faults.heal(command.get("id"))
        await self._topics.look()
        return self._run.faults.healing_answer(await self._played.scheduler.heal_all())

    async def _disarm(self, command: Mapping[str, Any]) -> Answer:
        await self._run.faults.end_waiting()
        return {}

    async def _exchange_with_play(self, command: Mapping[str, Any]) -> Answer:
        if self._played is None:
            return {"error": "no faults are being played"}
        state: Answer = msgspec.to_builtins(self._played.exchange(command))
        return state

    async def _inject_program_fault(self, command: Mapping[str, Any]) -> Answer:
        fault = self._programs.fault(str(command["fault"]), command["names"])
        return {**await self._run.faults.inject_made(fault), "killed": fault.killed}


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
