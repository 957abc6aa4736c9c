"""The background process: it runs one cluster, and carries out the commands that arrive at its control socket.

However the process ends, nothing of the cluster is left behind. It also ends with its owner, if it has one.
"""

import asyncio
import json
import os
import signal
import socket
import time
from collections.abc import Awaitable, Callable, Collection, Mapping
from dataclasses import asdict, replace
from functools import partial
from pathlib import Path
from typing import Any, Final

import msgspec

from checkers.text.passwords import masked_text, secrets_in
from lab.background.cluster_reset import ClusterReset
from lab.background.control_socket import LINE_MAX, peer_uid, short_path, takes_long
from lab.background.fault_reach import FaultReach, proof_text
from lab.background.hosted_programs import HostedPrograms
from lab.background.known_topics import KnownTopics
from lab.background.masters import Masters
from lab.background.played_faults import PlayedFaults
from lab.background.stored_topics import is_unknown, other_topics, send_message, store_doubts
from lab.cluster.cleanup.manifest import start_ticks
from lab.cluster.processes.machines import Machines
from lab.errors import LabError, SetupError
from lab.generator.faults import FaultPlan
from lab.plan_checks.checked_plan import check_tables
from lab.plan_checks.rolls import checked_change
from lab.plans.mistakes import Source
from lab.plans.planfile import read_plan
from lab.plans.topology import NAMESRV_PORT
from lab.recording.event import LAB
from lab.recording.journal import Journal
from lab.recording.rundir import RunDir
from lab.run.fault_scheduler import FaultRecorder, FaultScheduler, make_fault
from lab.run.local_infrastructure import PRELOAD, LocalInfrastructure
from lab.run.meta_event import meta_value
from lab.run.testcluster import TestCluster
from lab.systems.interface.programs import ProgramGuide
from lab.systems.registry import product_of
from nemesis.catalogue import CatalogueError, parse
from nemesis.fault import Fault, Record
from nemesis.world import LeverError, Role
from nodes.pidfd import open_pidfd

Answer = dict[str, Any]
ENDS: Final[Answer] = {"error": "the cluster is stopping: it was taken down meanwhile"}
SHARED_HOSTS: Final = (
    "the hosts share their processes and folders with this machine: `mqshutdown` on one of them stops the brokers of "
    "all and your own, and programs of `lab exec` outlive `lab down` (`lab doctor` says why)"
)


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
    cluster = TestCluster(checked, folder, may=may)
    try:
        asyncio.run(Server(cluster, folder, owner).run())
    finally:
        folder.socket.unlink(missing_ok=True)


class Server:
    """Carries out commands that change the cluster one after the other, and queries at once."""

    def __init__(self, cluster: TestCluster, folder: RunDir, owner: str | None = None) -> None:
        self._cluster = cluster
        self._topics = KnownTopics(cluster)
        self._folder = folder
        self._owner = owner
        self._journal = Journal(folder.journal("lab"), time.monotonic_ns())
        self._fault_scheduler: FaultScheduler | None = None
        self._programs = HostedPrograms(cluster)
        self._masters = Masters(cluster)
        self._reset = ClusterReset(cluster, self._masters)
        self._fault_count = 0
        self._reach = FaultReach(cluster)
        self._played: PlayedFaults | None = None
        self._program_faults: dict[str, Fault] = {}  # by id, until they are injected
        self._end = asyncio.Event()
        self._change_lock = asyncio.Lock()
        self._running_commands: set[asyncio.Future[Any]] = set()
        self._changes: Final[Mapping[str, Callable[[Mapping[str, Any]], Awaitable[Answer]]]] = {
            "hurt": lambda command: self._inject_fault(str(command["fault"])),
            "hurt-programs": self._inject_program_fault,
            "play": self._play,
            "heal": lambda command: self._heal(command.get("id")),
            "start": self._programs.start,
            "end": self._programs.end,
            "topics": self._create_topics,
            "remember": self._reset.remember,
            "empty": self._empty,
            "follow": self._follow,
            "stores": self._doubt_stores,
            "record": self._restart_recording,
        }
        self._queries: Final[Mapping[str, Callable[[Mapping[str, Any]], Awaitable[Answer]]]] = {
            "status": lambda _: self._status(),
            "where": self._describe_host,
            "read": self._read,
            "other-topics": self._other_topics,
            "habits": self._programs.habits,
            "send": self._send,
            "program": self._programs.state,
            "playing": self._exchange_with_play,
            "down": self._down,
        }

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
            await self._cluster.close()
            self._journal.close()
            if watched is not None:
                os.close(watched)

    async def _open(self) -> None:
        """Start the cluster, unless the process is asked to end before that is done."""
        opening = asyncio.ensure_future(self._cluster.open())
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
        world = self._cluster.world(self._journal.now)
        self._cluster.restarts.record = partial(self._journal.write, LAB, "info")
        self._fault_scheduler = FaultScheduler(
            (),
            world,
            FaultRecorder(self._journal, self._folder.faults),
            make=lambda fault: self._program_faults.pop(fault.id, None) or make_fault(fault),
        )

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
        self._check_host(host)
        host_socket = self._cluster.hosts.socket_in(host, socket.SOCK_STREAM)
        with host_socket, writer.get_extra_info("socket").dup() as link:
            socket.send_fds(link, [b"{}\n"], [host_socket.fileno()])

    def _check_host(self, host: str) -> None:
        names = self._cluster.hosts.names()
        if host not in names:
            raise ValueError(f"no host is called {host}; known: {', '.join(names)}")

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
        return await self._topics.read(str(command["topic"]), self._open_specs, whole=bool(command.get("whole")))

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
        record = partial(self._journal.write, LAB, "info", "stores")
        return {"doubts": await store_doubts(self._cluster, self._reach.store_faults, record)}

    async def _describe_host(self, command: Mapping[str, Any]) -> Answer:
        """Return what is needed to enter a host, and what a program there needs to know of the cluster."""
        cluster, host = self._cluster, str(command["host"])
        self._check_host(host)
        process_folder = f"/proc/{os.getpid()}"
        abilities, brokers = cluster.system.abilities, [cluster.address_of(node) for node in cluster.topology.brokers]
        addresses = {"BROKERS": ",".join(brokers), **cluster.system.environment()}
        environment = {**(abilities.guide().environment if abilities.guide else {}), **addresses}
        return {
            "namespace": f"{process_folder}/fd/{cluster.hosts.fd(host)}",
            "user": f"{process_folder}/ns/user",
            "init": None if self._machines is None else await self._machines.init_pid(host),
            "warnings": self._sharing_warnings(),
            "name_servers": [f"{cluster.hosts.address(node)}:{NAMESRV_PORT}" for node in cluster.topology.namesrvs],
            "brokers": brokers,
            "endpoints": environment.get("ROCKETMQ_ENDPOINTS", ""),
            "environment": {name: value for name, value in environment.items() if value},
            "has_routes": abilities.routes is not None,
            "sends": abilities.sending is not None,
            "empties": abilities.emptying is not None,
            "clients": list(cluster.topology.clients),
            "pid": os.getpid(),
        }

    @property
    def _open_specs(self) -> tuple[str, ...]:
        return self._fault_scheduler.open_specs if self._fault_scheduler is not None else ()

    @property
    def _machines(self) -> Machines | None:
        infrastructure = self._cluster.infrastructure
        return infrastructure.machines if isinstance(infrastructure, LocalInfrastructure) else None

    def _sharing_warnings(self) -> list[str]:
        """Return a sentence for each thing that the hosts share with the user, although each should have its own."""
        if self._machines is None:
            return [SHARED_HOSTS]
        return [f"the hosts share {path} with you, since {reason}" for path, reason in self._machines.shared.items()]

    async def _restart_recording(self, command: Mapping[str, Any]) -> Answer:
        """Forget all recorded faults, since a test takes over the cluster in the state of its start. Returns when the
        new recording begins, and the meta event that describes the cluster."""
        self._journal.restart()
        self._reach.store_faults.clear()
        self._folder.faults.unlink(missing_ok=True)
        meta = meta_value(self._cluster, "", self._cluster.plan.seed or 0, 0)
        self._programs.connections.close()
        guide = guide_of() if (guide_of := self._cluster.system.abilities.guide) else ProgramGuide()
        return {"start_ns": self._journal.start_ns, "meta": meta, "guide": asdict(replace(guide, environment={}))}

    async def _down(self, command: Mapping[str, Any]) -> Answer:
        self._end.set()
        return {"said": f"stopped; its folder stays: {self._folder.path}", "pid": os.getpid()}

    async def _status(self) -> Answer:
        cluster = self._cluster
        reports = await cluster.roles.reports()
        words = cluster.system.declaration.words
        titles = {Role.MASTER.value: words.leader, Role.SLAVE.value: words.follower}
        if not cluster.system.has_leaders:
            titles = dict.fromkeys(titles, cluster.topology.broker_role)
        own_words: Answer = {"own_words": titles}
        if cluster.system.abilities.routes is None:  # else the screen agrees with the name servers, which say master
            own_words |= {"titles": titles, "term": words.term}
        nodes = []
        for name, report in reports.items():
            if name in cluster.topology.clients:
                continue
            ends = [view.amount if view.end is None else view.end for view in cluster.roles.last.get(name, {}).values()]
            nodes.append(
                {
                    "node": name,
                    "role": report.kind if report.role is Role.OTHER else report.role.value,
                    "state": cluster.supervisor.state(name).value,
                    "address": cluster.address_of(name),
                    "epoch": report.epoch,
                    "kind": report.kind,
                    "groups": {part.group: part.role.value for part in report.parts},
                    "end": None if None in ends or not ends else sum(end or 0 for end in ends),
                }
            )
        open_faults = self._fault_scheduler.open if self._fault_scheduler is not None else ()
        return {"folder": str(self._folder.path), "nodes": nodes, "clients": list(cluster.topology.clients),
                "faults": list(open_faults), "broken": list(self._open_specs), **own_words}  # fmt: skip

    async def _inject_fault(self, spec: str) -> Answer:
        if self._fault_scheduler is None:
            return {"error": "the cluster has not started yet"}
        parsed = parse(spec)
        topology = self._cluster.topology
        if refusal := self._cluster.system.declaration.fault_refusal(spec):
            return {"error": refusal}
        parsed.check_names(topology.hosts, topology.target_names)
        if parsed.change:
            checked_change(self._cluster.restarts.newest_plan, parsed.change)
        await self._topics.look()
        self._fault_count += 1
        record = await self._fault_scheduler.inject_now(FaultPlan(f"f{self._fault_count}", spec, 0, None))
        if record.kind == "promote":
            await self._cluster.operator.replace_destroyed(self._fault_scheduler.open)
        return {**self._injection_answer(masked_text(spec), record), **self._reach.of_injection(spec, record)}

    async def _play(self, command: Mapping[str, Any]) -> Answer:
        """Begin the faults of a plan. Their scheduler takes the place of the one for single faults."""
        describe = partial(self._reach.half_of, start_ns=self._journal.start_ns)
        self._played = PlayedFaults(self._cluster, self._programs, self._journal, command, self._topics.look, describe)
        self._fault_scheduler = self._played.scheduler
        self._running_commands.add(self._played.task)
        return {}

    async def _exchange_with_play(self, command: Mapping[str, Any]) -> Answer:
        if self._played is None:
            return {"error": "no faults are being played"}
        state: Answer = msgspec.to_builtins(self._played.exchange(command))
        return state

    async def _inject_program_fault(self, command: Mapping[str, Any]) -> Answer:
        if self._fault_scheduler is None:
            return {"error": "the cluster has not started yet"}
        fault = self._programs.fault(str(command["fault"]), command["names"])
        self._fault_count += 1
        planned = FaultPlan(f"f{self._fault_count}", f"{fault.kind}:{fault.asked}", 0, None)
        self._program_faults[planned.id] = fault
        record = await self._fault_scheduler.inject_now(planned)
        return {**self._injection_answer(planned.spec, record), "killed": fault.killed}

    def _injection_answer(self, spec: str, record: Record) -> Answer:
        proven, proof = record.verified.value is True, proof_text(record)
        return {"said": f"{record.id} {spec}: {record.done} ({proof})", "proven": proven, "spec": spec,
                **self._fault_answer(record)}  # fmt: skip

    async def _heal(self, fault_id: str | None) -> Answer:
        if self._fault_scheduler is None:
            return {"error": "the cluster has not started yet"}
        await self._topics.look()
        if fault_id is None:
            records = await self._fault_scheduler.heal_all()
        else:
            record = await self._fault_scheduler.heal_now(fault_id)
            if record is None:
                open_faults = ", ".join(self._fault_scheduler.open) or "none"
                return {"error": f"no open fault is called {fault_id}; open: {open_faults}"}
            records = [record]
        lines = [f"{record.id}: {record.done} ({proof_text(record)})" for record in records]
        no_effects = [f"{r.kind}:{r.asked} has tested nothing: {r.no_effect}" for r in records if r.no_effect]
        proven = all(record.verified.value is True for record in records) and not no_effects
        return {"said": "\n".join(lines + no_effects) or "nothing to heal", "proven": proven,
                **({"no_effect": "; ".join(no_effects)} if no_effects else {}),
                "healed": [self._fault_answer(record) for record in records]}  # fmt: skip

    def _fault_answer(self, record: Record) -> Answer:
        """Return what a test needs to know of an injected or healed fault. Times are of the machine's monotonic
        clock."""
        return {"id": record.id, "done": record.done, "targets": list(record.targets), "lasts": record.permanent,
                "t_ns": self._journal.start_ns + record.t_done_ns}  # fmt: skip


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
