"""Starts, monitors and ends users' programs on the hosts of a background cluster. The cluster's supervisor runs them
like nodes, so that none outlives the cluster.
"""

import asyncio
import contextlib
import os
import re
import select
import termios
import time
import tty
from collections.abc import Iterator, Sequence
from functools import lru_cache
from pathlib import Path
from typing import Final

from lab.apps.control.program_requests import (
    EndProgram,
    GetHabits,
    Held,
    HoldOutput,
    ProcessEnd,
    ProgramRun,
    ProgramState,
    RunProgram,
    StartedProgram,
    StartProgram,
    StepBeforeSignal,
    Supervision,
)
from lab.apps.program_faults.program_faults import ProgramFault
from lab.apps.program_faults.program_targets import PROCESS_SPECS
from lab.apps.programs.host_connections import peer_addresses, program_with_port
from lab.apps.programs.program_connections import (
    CONNECTIONS_MAX,
    ProgramConnections,
    joins_topic,
    relevant_texts,
    with_program,
)
from lab.apps.programs.program_output import decode_line, keys_in
from lab.infrastructure import NodeSpec
from lab.stages.tested_cluster.testcluster import TestCluster
from lab.systems.interface.programs import Habit
from nemesis.world import LeverError, NodeState

RESTART_S: Final = 1.0
"""So long after its exit a supervised program is started again."""
POLL_S: Final = 0.1
BY_OPERATOR: Final = "operator-restart"
OPERATOR_GRACE_S: Final = 5.0
STEPS_BEFORE_SIGNAL: Final = 8
ALIVE: Final = (NodeState.RUNNING, NodeState.PAUSED)


class HostedPrograms:
    """The programs that were started in this cluster, each with a unique name."""

    def __init__(self, cluster: TestCluster) -> None:
        self._cluster = cluster
        self._known: dict[str, StartProgram] = {}
        self._supervising: list[asyncio.Task[None]] = []
        self._retired: set[str] = set()  # ended by the test, so that no healing starts them again
        self._terminals: dict[str, Terminal] = {}  # of the consumers that print their keys
        self._steps: dict[str, StepBeforeSignal] = {}
        self.played_kills: set[str] = set()
        """The ids of a plan's faults that are under way, whose healing gives any program a new process."""
        self.connections = ProgramConnections(self._program_with_port)
        self._parse = lru_cache(CONNECTIONS_MAX)(self._habits_of)  # most connections are unchanged when asked again

    async def start(self, request: StartProgram) -> StartedProgram:
        """Start a program. Raises LeverError, and ValueError for a wrong host or name."""
        name = request.name
        host = request.host
        if host not in self._cluster.topology.clients and request.step is None:
            clients = ", ".join(self._cluster.topology.clients)
            raise ValueError(f"programs run on the hosts of clients: {clients}; {host} is none")
        if name in self._known or name in self._cluster.hosts.names():
            raise ValueError(f"the name {name} is already in use: give the program another name")
        folder = self._cluster.folder.programs / name
        if request.handled is not None:
            self._terminals[name] = Terminal(folder / "stderr", re.compile(*request.handled))
        spec = NodeSpec(
            name=name,
            host=host,
            argv=tuple(request.argv),
            port=0,
            folder=folder,
            env=dict(request.env),
            whole_env=True,
            cwd=Path(request.cwd),
            is_program=True,
            output_fd=self._terminals[name].fd if name in self._terminals else None,
        )
        if self._cluster.system.abilities.habits is not None:
            self.connections.watch(host, self._cluster.hosts.fd(host))
        pid = await self._cluster.supervisor.spawn(spec)
        self._known[name] = request
        if request.supervision is Supervision.EXITS:
            self._supervising.append(asyncio.create_task(self._restart_after_exits(name)))
        return StartedProgram(pid, str(folder / "stderr"))

    async def end(self, request: EndProgram) -> ProgramState:
        """End a program for good, unless it has ended already, and return its state."""
        supervisor = self._cluster.supervisor
        name = self._known_name(request.name)
        self._retired.add(name)
        if terminal := self._terminals.get(name):
            terminal.release()
        if supervisor.state(name) in ALIVE:
            if request.grace_s is None:
                await supervisor.kill(name, "program")
            else:
                await supervisor.terminate(name, request.grace_s)
        return self.state(name)

    def state(self, name: str) -> ProgramState:
        """Return whether a program is running, and how its processes have ended."""
        supervisor = self._cluster.supervisor
        running = supervisor.state(self._known_name(name)) in ALIVE
        exits = [ended for ended in supervisor.exits if ended.node == name]
        last = exits[-1] if exits and not running else None
        supervision = self._known[name].supervision
        fault = None if last is None else last.fault
        is_held = fault is not None and (supervision is Supervision.FAULTS or fault in self.played_kills)
        if not running and name in self._terminals:
            self._terminals[name].drain()
            if name in self._retired:
                self._terminals.pop(name).close()
        return ProgramState(
            running=running,
            pid=supervisor.pid(name),
            code=None if last is None else last.code,
            signal=None if last is None else last.signal,
            returns=name not in self._retired and (is_held or supervision is Supervision.EXITS),
            ends=[ProcessEnd(ended.t_ns, ended.code, ended.signal, is_own=not ended.expected) for ended in exits],
        )

    async def hold_output(self, request: HoldOutput) -> Held:
        """Stop a consumer's terminal, and return whether the consumer waits there to print a key."""
        terminal = self._terminals.get(request.name)
        if terminal is None or not terminal.hold():
            return Held(is_waiting=False)
        if request.passes_line or not terminal.expects_key:
            terminal.pass_line()
            return Held(is_waiting=False)
        return Held(is_waiting=True)

    async def run(self, request: RunProgram) -> ProgramRun:
        """Let a consumer go on for some time, and return when it has printed keys. One that has ended does nothing."""
        supervisor = self._cluster.supervisor
        name = self._known_name(request.name)
        if request.seconds is None:
            self._steps.pop(name, None)
        await asyncio.sleep(max(0.0, request.at_s - self._cluster.clock.monotonic()))
        times_s: list[float] = []
        if terminal := self._terminals.get(name):
            terminal.read()
            terminal.release()
            times_s = terminal.key_times_s = []
        began_s = self._cluster.clock.monotonic()
        with contextlib.suppress(LeverError):
            if supervisor.state(name) is NodeState.PAUSED and request.seconds != 0:
                await supervisor.resume(name)
            if request.seconds is not None:
                await asyncio.sleep(request.seconds)
                await supervisor.pause(name)
        ran_s = self._cluster.clock.monotonic() - began_s
        if terminal:
            terminal.read()
        return ProgramRun(ran_s, [time_s - began_s for time_s in times_s])

    async def note_step(self, request: StepBeforeSignal) -> None:
        """Keep a step for the next SIGTERM of a frozen consumer. It is dropped if the consumer is released first."""
        self._steps[self._known_name(request.name)] = request

    async def _step_before_signal(self, name: str) -> None:
        if (step := self._steps.pop(name, None)) is None:
            return
        for _ in range(STEPS_BEFORE_SIGNAL):
            run = await self.run(RunProgram(name, step.seconds))
            is_in_work = run.key_lines_s and run.silence_s > step.silence_s and run.ran_s < step.longest_s
            if is_in_work or name not in self._terminals:
                return
            await asyncio.sleep(max(POLL_S, step.longest_s))

    async def end_sessions(self, stopped: Sequence[str]) -> None:
        """Have the brokers forget the members of the topic's groups, if a consumer was ``stopped``, and no other
        program that may be a member still runs."""
        cluster = self._cluster
        joins = {program for program, _ in await self.joins(cluster.roles.topic)}
        is_alone = all(name in stopped or (name and not self.state(name).running) for name in joins)
        if (end := cluster.system.abilities.end_sessions) and is_alone and not joins.isdisjoint(stopped):
            await end(cluster.roles.topic)

    async def stop_for_operator(self, names: Sequence[str]) -> list[str]:
        """Stop those of these programs that run, and return their names for a new start. Raises LeverError."""
        supervisor = self._cluster.supervisor
        self.played_kills.add(BY_OPERATOR)
        running = [name for name in names if supervisor.state(name) in ALIVE]
        await asyncio.gather(*(supervisor.terminate(name, OPERATOR_GRACE_S, BY_OPERATOR) for name in running))
        return running

    async def habits(self, request: GetHabits) -> dict[str, list[str]]:
        """Return, by kind, what the programs' connections show about the ``topics`` and the acknowledged ``keys``.
        With ``programs``, those that are known to belong to others are left out."""
        wanted = {"", *(request.programs or self._known)}
        habits = (with_program(habit, program) for program, habit in self._habits() if program in wanted)
        return await asyncio.to_thread(relevant_texts, habits, request.topics, request.keys)

    async def joins(self, topic: str) -> list[tuple[str, Habit]]:
        """Return the habits that show a consumer group of a topic, each with its program if that is known."""
        joins = ((program, habit) for program, habit in self._habits() if joins_topic(habit, topic))
        return await asyncio.to_thread(list, joins)

    def fault(self, spec: str, names: Sequence[str]) -> ProgramFault:
        """Return a fault of the processes of these programs, which is not injected yet. Raises ValueError."""
        if spec not in PROCESS_SPECS:
            raise ValueError(f"{spec} is not a fault of a program's process")
        kind, _, signal_option = spec.partition(",")
        return ProgramFault(
            kind,
            [self._known_name(name) for name in names],
            self._cluster.supervisor,
            is_graceful=bool(signal_option),
            is_retired=self._retired.__contains__,
            approach=self._step_before_signal,
            release=lambda name: self.run(RunProgram(name, None)),
        )

    def connected_brokers(self, name: str) -> list[str]:
        """Return the brokers to which a program is connected now."""
        cluster = self._cluster
        pid = self._cluster.supervisor.running_pids().get(name)
        addresses = set() if pid is None else peer_addresses(pid)
        return [node for node in cluster.topology.brokers if cluster.hosts.address(node) in addresses]

    def close(self) -> None:
        """Start no program again, and watch no connection any more."""
        for task in self._supervising:
            task.cancel()
        self.connections.close()
        while self._terminals:
            self._terminals.popitem()[1].close()

    def _habits(self) -> Iterator[tuple[str, Habit]]:
        """Return the habits that the connections show until now, each with its program. They are parsed on demand."""
        beginnings = self.connections.beginnings()
        return ((program, habit) for program, sent, received in beginnings for habit in self._parse(sent, received))

    def _habits_of(self, sent: bytes, received: bytes) -> Sequence[Habit]:
        habits_of = self._cluster.system.abilities.habits
        return () if habits_of is None else habits_of(sent, received)

    async def _restart_after_exits(self, name: str) -> None:
        """Start a program again whenever it has ended by itself. After a fault, the healing does that."""
        supervisor = self._cluster.supervisor
        while name not in self._retired:
            await asyncio.sleep(POLL_S)
            if supervisor.state(name) in ALIVE:
                continue
            if not next(ended for ended in reversed(supervisor.exits) if ended.node == name).expected:
                await asyncio.sleep(RESTART_S)
                if name not in self._retired:
                    with contextlib.suppress(LeverError):  # it then shows as a program that does not go on
                        await supervisor.start(name)

    def _program_with_port(self, host: str, port: int) -> str:
        supervisor = self._cluster.supervisor
        names = [name for name in self._known if supervisor.spec(name).host == host]
        if len(names) == 1:  # it may have ended already
            return names[0]
        return program_with_port({name: pid for name, pid in supervisor.running_pids().items() if name in names}, port)

    def _known_name(self, name: str) -> str:
        if name not in self._known:
            raise ValueError(f"no program is called {name}")
        return name


# --- Gives a consumer a terminal as its output, so that the lab can keep it in the call that prints a key.
#
# A stopped terminal blocks the thread that writes, while the client's timers and other threads go on. A pipe would not
# do, since Node queues what it cannot write to one.

CHUNK_BYTES: Final = 65_536
LINE_S: Final = 0.05
"""So long `pass_line` waits for the end of a line."""


class Terminal:
    """Copies what is written to `fd` into ``file``, in the running event loop. ``handled`` finds keys in its lines."""

    def __init__(self, file: Path, handled: re.Pattern[str]) -> None:
        self._handled = handled
        self._unfinished = b""
        self._other_lines = 0  # since the last line with a key
        self._other_lines_before_key = 0
        self.key_times_s: list[float] = []
        """When each line with a key was read, by the monotonic clock."""
        self._open(file)

    def _open(self, file: Path) -> None:
        file.parent.mkdir(parents=True, exist_ok=True)
        self._file = file.open("ab", buffering=0)
        self._reader, self.fd = os.openpty()
        self._probe = os.open(os.ttyname(self.fd), os.O_WRONLY | os.O_NONBLOCK | os.O_NOCTTY)
        tty.setraw(self.fd)
        os.set_blocking(self._reader, False)
        asyncio.get_running_loop().add_reader(self._reader, self.read)

    @property
    def expects_key(self) -> bool:
        """Whether as many other lines have followed the last key as had preceded it."""
        return self._other_lines == self._other_lines_before_key

    def hold(self) -> bool:
        """Stop the output, and return whether a thread of the program now waits in a write."""
        termios.tcflow(self.fd, termios.TCOOFF)
        self.read()
        try:
            os.write(self._probe, b"")  # Linux admits one writer at a time
        except BlockingIOError:
            return True
        return False

    def release(self) -> None:
        """Let the output flow."""
        termios.tcflow(self.fd, termios.TCOON)

    def pass_line(self) -> None:
        """Let the waiting line through, and stop the output again. A fast program may print some more meanwhile."""
        self.release()
        deadline_s = time.monotonic() + LINE_S
        while select.select([self._reader], [], [], max(0.0, deadline_s - time.monotonic()))[0] and not self.read():
            pass
        self.hold()

    def read(self) -> int:
        """Copy what has been written until now, and return how many lines that has completed."""
        try:
            data = os.read(self._reader, CHUNK_BYTES)
        except BlockingIOError:
            return 0
        self._file.write(data)
        *lines, self._unfinished = (self._unfinished + data).split(b"\n")
        for line in lines:
            self._note_line(decode_line(line))
        return len(lines)

    def _note_line(self, line: str) -> None:
        if any(keys_in(self._handled, line)):
            self.key_times_s.append(time.monotonic())
            self._other_lines_before_key, self._other_lines = self._other_lines, 0
        else:
            self._other_lines += 1

    def drain(self) -> None:
        """Copy the last output of a process that has ended."""
        with contextlib.suppress(BlockingIOError):
            while True:
                self._file.write(os.read(self._reader, CHUNK_BYTES))
        self._unfinished = b""

    def close(self) -> None:
        """Copy the rest of the output, and close the terminal and the file."""
        asyncio.get_running_loop().remove_reader(self._reader)
        self.drain()
        for descriptor in (self._probe, self.fd, self._reader):
            os.close(descriptor)
        self._file.close()
