"""Runs operators' commands on the hosts of a real cluster. The nodes' supervisor starts them, so none outlives it."""

import contextlib
import itertools
import os
import shlex
import shutil
import sys
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Final

from checkers.text.escaping import visible_line
from checkers.text.passwords import command_secrets, masked_program_arguments, masked_text, secrets_in
from lab.errors import PlanError
from lab.hosts.processes.sleeping import SleepState, sleep_state
from lab.infrastructure import NodeExit, NodeSpec
from lab.plan.planfile import plan_tables
from lab.plan.schedules.faults import FaultPlan
from lab.stages.operations.output_pipe import OutputPipe
from lab.stages.tested_cluster.local_infrastructure import LocalInfrastructure
from lab.stages.tested_cluster.program_variables import Invocation, StartedCluster, invocation
from nemesis.command_step import TARGET_HOST
from nemesis.injectors.custom_injectors import Command, CommandResult
from nemesis.vocabulary import target_of
from nemesis.world import InjectorError

OUTPUT_BYTES: Final = 8192
"""So much of the end of a command's output is recorded."""


class HostCommands:
    """Implements `nemesis.injectors.custom_injectors.Commands`. ``folder`` gets a script for each of the vendor's
    tools."""

    def __init__(self, cluster: StartedCluster, infrastructure: LocalInfrastructure, folder: Path) -> None:
        self._cluster = cluster
        self._infrastructure = infrastructure
        self._folder = folder.absolute()
        self._numbers = itertools.count(1)
        self._pids: dict[str, int] = {}  # of the running commands, by the id of the step

    def check(self, faults: Iterable[FaultPlan]) -> None:
        """Validate the admin commands among these fault steps, without running them.

        Raises PlanError if a command uses a variable that the cluster lacks (found by `invocation`), or its program is
        missing (found by `_executable`).
        """
        for fault in faults:
            if fault.command is not None:
                placeholder_target = self._cluster.topology.brokers[0] if target_of(fault.spec) else ""
                try:
                    self._executable(invocation(self._cluster, fault.command.argv, placeholder_target).argv[0])
                except PlanError as error:
                    raise PlanError(visible_line(f"the command {fault.id}: {error}")) from None

    def search_path(self) -> str:
        """Return PATH for commands: the vendor's tools of the release under test, the user's PATH, and the lab's own
        commands.

        The first call writes a small script for each of the vendor's tools.
        """
        guide = self._cluster.system.abilities.guide
        tools = guide().tools if guide else {}
        for name, argv in tools.items():
            script = self._folder / name
            if not script.exists():
                self._folder.mkdir(exist_ok=True)
                script.write_text(f'#!/bin/sh\nexec {shlex.join(argv)} "$@"\n', "utf-8")
                script.chmod(0o700)
        return os.pathsep.join((str(self._folder), os.environ.get("PATH", os.defpath), os.path.dirname(sys.executable)))

    async def run(self, step_id: str, command: Command, target_node: str) -> CommandResult:
        """Run a command on its host until it ends or its time is over, and return its result with all secrets masked.

        Raises InjectorError if it cannot be started.
        """
        try:
            call = invocation(self._cluster, command.argv, target_node)
            executable = self._executable(call.argv[0])
        except PlanError as error:
            raise InjectorError(str(error)) from None
        host = self._host_of_command(command, target_node)
        with OutputPipe(OUTPUT_BYTES) as output:
            spec = self._process_spec(call, executable, host, output.write_fd)
            ended = await self._run_process(spec, step_id, command.timeout_s)
        return self._masked_result(call, host, ended, output)

    def _process_spec(self, call: Invocation, executable: str, host: str, output_fd: int) -> NodeSpec:
        """Describe a command's process for the supervisor, which starts it as it starts nodes."""
        return NodeSpec(
            name=f"command@{next(self._numbers)}",
            host=host,
            argv=(executable, *call.argv[1:]),
            port=0,  # it serves none
            folder=self._folder,
            env={**os.environ, **call.variables, "PATH": self.search_path()},
            whole_env=True,  # nothing is added to `env`
            is_program=True,  # its exit is no failure of a node
            output_fd=output_fd,
        )

    def _masked_result(self, call: Invocation, host: str, ended: NodeExit | None, output: OutputPipe) -> CommandResult:
        """Return a command's result with all secrets masked. ``ended`` is None if it was killed at its time limit."""
        secrets = self._secrets_to_mask(call)
        return CommandResult(
            argv=tuple(masked_program_arguments(call.argv, secrets)),
            host=host,
            exit_code=None if ended is None else ended.code,
            signal="SIGKILL" if ended is None else ended.signal or "",
            timed_out=ended is None,
            output=masked_text(output.text, secrets),
            omitted_bytes=output.omitted_bytes,
        )

    @contextlib.contextmanager
    def watching(self, step_id: str, pid: int) -> Iterator[None]:
        """Include the process of a step in `sleep_states` while the block runs."""
        self._pids[step_id] = pid
        try:
            yield
        finally:
            del self._pids[step_id]

    def sleep_states(self) -> dict[str, SleepState]:
        """Return the state of each running command whose process sleeps and has no socket, so that it cannot be acting
        on the cluster. The keys are the ids of the plan's steps."""
        states = {step_id: sleep_state(pid) for step_id, pid in self._pids.items()}
        return {step_id: state for step_id, state in states.items() if state is not None}

    async def _run_process(self, spec: NodeSpec, step_id: str, timeout_s: float) -> NodeExit | None:
        """Start a process, wait for it, and return how it has ended; None if it was killed at its time limit."""
        supervisor = self._infrastructure.processes
        try:
            with self.watching(step_id, await supervisor.spawn(spec)):
                return await supervisor.wait_exit(spec.name, timeout_s)
        except TimeoutError:
            return None
        finally:
            with contextlib.suppress(InjectorError):  # it has ended by itself
                await supervisor.kill(spec.name, step_id)

    def _host_of_command(self, command: Command, target_node: str) -> str:
        """Return the host on which a command runs: the one that it names, its target's, or the first client host.
        Raises InjectorError."""
        requested_host = command.host or self._cluster.topology.clients[0]
        host = target_node if command.host == TARGET_HOST else requested_host
        if host not in self._cluster.hosts.names():
            raise InjectorError(f"no host is called {host or command.host}")
        return host

    def _executable(self, program: str) -> str:
        """Return the absolute path of a command's program. Raises PlanError, with the tools that the lab has, if there
        is none."""
        executable = shutil.which(program, path=self.search_path())
        if executable is None:
            tools = ", ".join(sorted(script.name for script in self._folder.glob("*")))
            hint = f"; the lab has {tools}" if tools and os.sep not in program else ""
            raise PlanError(f"no executable program is called {program}{hint}")
        return os.path.abspath(executable)

    def _secrets_to_mask(self, call: Invocation) -> set[str]:
        """Return the secrets to mask in a command's record: those in its arguments, in its variables, and in the
        plan."""
        return command_secrets(call.argv) | secrets_in(call.variables) | secrets_in(plan_tables(self._cluster.plan))
